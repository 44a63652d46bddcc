//! Checks that the cluster recovers at the end of a run.

use super::{Property, join_nodes};
use schism_core::node::Node;
use schism_history::time::{Time, micros};
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::observation::Observation;
use schism_recording::trace::{DataDigest, End};
use std::time::Duration;

/// The property that after all faults have ended a write succeeds, every voter applies it, the data that
/// the run wrote can be read, and all nodes hold the same data. It also reports a step `available` that was missed,
/// since every check must do that.
#[derive(Clone, Copy, Default, Debug)]
pub struct Converges;

const PROPERTY: &str = "converges";

const RULE: &str = "a system makes progress once all its nodes are up and the network is stable (Dwork, \
                    Lynch and Stockmeyer 1988)";

pub const DIFFERENT_DATA: &str = "the nodes hold different data";
pub const SAME_DATA_RULE: &str = "without new writes, all replicas finally hold the same data (eventual consistency, Vogels 2009)";

impl<N: Node> Property<N> for Converges {
    fn name(&self) -> &str {
        PROPERTY
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        if let Some(missed) = observation.remarks.and_then(|it| it.ending.missed_claim.as_ref()) {
            return Verdict::Fail(super::missed_claim::violation(missed, observation));
        }
        if let Some(violation) = different_data(observation.data_digests, observation.ended.time) {
            return Verdict::Fail(violation);
        }
        let mut operations = Vec::new();
        let (clause, why, nodes) = match observation.end {
            End::Settled { node, lagging, .. } if !lagging.is_empty() => (
                "a voter stays behind",
                format!(
                    "{} never applied the write that succeeded through {node} after all faults had \
                     ended, though all nodes were up and connected.",
                    join_nodes(lagging.iter().copied())
                ),
                lagging.clone(),
            ),
            End::Settled { unanswered_read: Some(position), node, .. } => {
                operations.push(*position);
                let op = &observation.history.operations[*position].op;
                (
                    "no read succeeded after the faults ended",
                    format!(
                        "{op} was not answered after all faults had ended, though a write \
                         succeeded through {node} and all nodes were up and connected."
                    ),
                    Vec::new(),
                )
            }
            End::Settled { disagreeing, .. } if !disagreeing.is_empty() => (
                "the members disagree",
                format!(
                    "the view that {} had of the membership stayed wrong after all faults had \
                     ended, though all nodes were up and connected.",
                    join_nodes(disagreeing.iter().copied())
                ),
                disagreeing.clone(),
            ),
            End::Settled { .. } | End::Open => {
                let found =
                    observation.remarks.and_then(|remarks| remarks.ending.unconverged.clone());
                return found.map_or(Verdict::Pass, Verdict::Fail);
            }
            End::Unsettled { waited } => (
                "no progress after the faults ended",
                format!(
                    "no write succeeded in {} after all faults had ended, though all nodes were up \
                     and connected.",
                    format_settle_time(*waited)
                ),
                Vec::new(),
            ),
            End::Panicked(_)
            | End::Runaway { .. }
            | End::LimitReached { .. }
            | End::Unreliable { .. } => {
                return Verdict::Unknown("the run ended before the quiesce phase".to_owned());
            }
            _ => unreachable!(),
        };
        Verdict::Fail(Violation {
            failure: Failure { property: PROPERTY.to_owned(), clause: clause.to_owned() },
            headline: clause.to_owned(),
            explanation: why,
            rule: RULE.to_owned(),
            at: observation.ended.time,
            nodes,
            operations,
        })
    }
}

/// The failure of nodes whose digests differ; `None` if all are equal.
fn different_data(digests: &[DataDigest], at: Time) -> Option<Violation> {
    if digests.iter().all(|digest| digest.text == digests[0].text) {
        return None;
    }
    let clause = DIFFERENT_DATA;
    Some(Violation {
        failure: Failure { property: PROPERTY.to_owned(), clause: clause.to_owned() },
        headline: clause.to_owned(),
        explanation: format!(
            "the data of the nodes stayed different after all faults had ended, though all nodes were \
             up and connected. Its digest is {}.",
            describe_digests(digests)
        ),
        rule: SAME_DATA_RULE.to_owned(),
        at,
        nodes: digests.iter().map(|digest| digest.node).collect(),
        operations: Vec::new(),
    })
}

/// The distinct digests, each with its nodes: `hash 5 at n1 and n3, and hash 7 at n2`.
fn describe_digests(digests: &[DataDigest]) -> String {
    let mut distinct: Vec<&str> = Vec::new();
    for digest in digests {
        if !distinct.contains(&&*digest.text) {
            distinct.push(&digest.text);
        }
    }
    let describe = |text: &str| {
        let nodes = digests.iter().filter(|digest| digest.text == text).map(|digest| digest.node);
        format!("{text} at {}", join_nodes(nodes))
    };
    distinct.into_iter().map(describe).collect::<Vec<_>>().join(", and ")
}

/// A duration as text: `10 s`, `2.500 s`.
pub fn format_settle_time(span: Duration) -> String {
    if span.subsec_micros() == 0 {
        format!("{} s", span.as_secs())
    } else {
        Time(micros(span)).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::test_support::{Run, history};
    use schism_history::id::NodeId;
    use schism_history::spec::kv::PutGet;

    fn verdict(end: End) -> Verdict {
        let run = Run::<PutGet> { end, ..Run::new() };
        Converges.judge(&run.seen())
    }

    /// A run in which a write succeeded through n2, and these nodes stayed behind or disagreed.
    fn settled(lagging: &[u32], disagreeing: &[u32]) -> End {
        let nodes = |all: &[u32]| all.iter().copied().map(NodeId).collect();
        let (lagging, disagreeing) = (nodes(lagging), nodes(disagreeing));
        End::Settled { node: NodeId(2), lagging, disagreeing, unanswered_read: None }
    }

    fn violation(end: End) -> Violation {
        match verdict(end) {
            Verdict::Fail(violation) => violation,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_run_in_which_all_voters_catch_up_converges() {
        assert_eq!(verdict(settled(&[], &[])), Verdict::Pass);
    }

    #[test]
    fn a_lagging_voter_is_named() {
        let found = violation(settled(&[1, 3], &[]));
        assert_eq!(found.failure.to_string(), "converges: a voter stays behind");
        assert_eq!(
            found.explanation,
            "n1 and n3 never applied the write that succeeded through n2 after all faults had \
             ended, though all nodes were up and connected."
        );
        assert_eq!(found.nodes, [NodeId(1), NodeId(3)]);
    }

    #[test]
    fn members_that_disagree_are_named() {
        let found = violation(settled(&[], &[3]));
        assert_eq!(found.failure.to_string(), "converges: the members disagree");
        assert_eq!(
            found.explanation,
            "the view that n3 had of the membership stayed wrong after all faults had ended, \
             though all nodes were up and connected."
        );
        assert_eq!(found.nodes, [NodeId(3)]);
    }

    #[test]
    fn different_data_is_found_and_shown() {
        let judge = |texts: [&str; 3]| {
            let digest = |(node, text): (u32, &str)| DataDigest {
                node: NodeId(node),
                text: text.to_owned(),
            };
            let data_digests = (1..).zip(texts).map(digest).collect();
            let run = Run::<PutGet> { data_digests, ..Run::new() };
            Converges.judge(&run.seen())
        };
        assert_eq!(judge(["hash 5", "hash 5", "hash 5"]), Verdict::Pass);
        let Verdict::Fail(found) = judge(["hash 5", "hash 7", "hash 5"]) else {
            panic!("it must fail")
        };
        assert_eq!(found.failure.to_string(), "converges: the nodes hold different data");
        assert_eq!(
            found.explanation,
            "the data of the nodes stayed different after all faults had ended, though all nodes \
             were up and connected. Its digest is hash 5 at n1 and n3, and hash 7 at n2."
        );
        assert_eq!(found.nodes, [NodeId(1), NodeId(2), NodeId(3)]);
    }

    #[test]
    fn an_unanswered_read_fails() {
        let mut run =
            Run::<PutGet> { history: history("0..9 probe n1 get k1 -> unknown"), ..Run::new() };
        run.end = settled(&[], &[]);
        let End::Settled { unanswered_read, .. } = &mut run.end else { panic!("it settled") };
        *unanswered_read = Some(0);
        let Verdict::Fail(found) = Converges.judge(&run.seen()) else { panic!("it must fail") };
        assert_eq!(
            found.failure.to_string(),
            "converges: no read succeeded after the faults ended"
        );
        assert_eq!(
            found.explanation,
            "get k1 was not answered after all faults had ended, though a write succeeded through \
             n2 and all nodes were up and connected."
        );
    }

    #[test]
    fn a_quiesce_phase_without_a_write_fails() {
        let found = violation(End::Unsettled { waited: Duration::from_secs(10) });
        assert_eq!(found.failure.to_string(), "converges: no progress after the faults ended");
        assert_eq!(
            found.explanation,
            "no write succeeded in 10 s after all faults had ended, though all nodes were up and \
             connected."
        );
    }

    #[test]
    fn a_run_that_was_cut_short_is_unknown() {
        let end = End::Runaway { node: None, what: "the run had 1000000 events".to_owned() };
        assert!(matches!(verdict(end), Verdict::Unknown(_)));
    }
}
