//! User-defined checks of the views that nodes show: the properties [`Agree`] and [`Always`], and
//! [`Reach`], which a whole search must satisfy at least once.

use super::Property;
use schism_core::node::Node;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::observation::Observation;
use schism_recording::trace::ViewRecord;
use std::collections::BTreeMap;
use std::fmt::{self, Debug};

/// The property that there is one value for each key over the whole run: `agree("leader of a term",
/// ...)`.
///
/// It covers nodes that have crashed since. A predicate over a snapshot of the cluster would miss
/// two leaders of one term that were never up at the same time, and both may have committed
/// something.
pub struct Agree<View, Key, Value> {
    name: String,
    read: Box<ReadPair<View, Key, Value>>,
}

type ReadPair<View, Key, Value> = dyn Fn(&View) -> Option<(Key, Value)> + Send + Sync;

impl<View, Key: Ord + Debug, Value: PartialEq + Debug> Agree<View, Key, Value> {
    /// All nodes that ever show a value for a key must show the same one. `read` extracts the key
    /// and the value from a view; `None` skips the view.
    pub fn new(
        name: impl Into<String>,
        read: impl Fn(&View) -> Option<(Key, Value)> + Send + Sync + 'static,
    ) -> Self {
        Agree { name: name.into(), read: Box::new(read) }
    }
}

impl<View, Key, Value> Debug for Agree<View, Key, Value> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Agree").field("name", &self.name).finish_non_exhaustive()
    }
}

impl<N, Key, Value> Property<N> for Agree<N::View, Key, Value>
where
    N: Node,
    Key: Ord + Debug,
    Value: PartialEq + Debug,
{
    fn name(&self) -> &str {
        &self.name
    }

    fn judges_responses(&self) -> bool {
        false
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let mut known: BTreeMap<Key, (Value, &ViewRecord<N::View>)> = BTreeMap::new();
        for record in observation.views() {
            let Some((key, value)) = (self.read)(&record.view) else { continue };
            match known.get(&key) {
                None => {
                    known.insert(key, (value, record));
                }
                Some((first, _)) if *first == value => {}
                Some((first, earlier)) => {
                    let why = format!(
                        "for {key:?}, {} showed {first:?} at {}, and {} showed {value:?} at {}; \
                         all nodes must always show the same value.",
                        describe_node(earlier),
                        earlier.at.time,
                        describe_node(record),
                        record.at.time
                    );
                    return Verdict::Fail(Violation {
                        failure: failure("agree", &self.name),
                        headline: format!("two values for {}", self.name),
                        explanation: why,
                        rule: format!("{}: one value for each key, over the whole run", self.name),
                        at: record.at.time,
                        nodes: if earlier.node == record.node {
                            vec![earlier.node]
                        } else {
                            vec![earlier.node, record.node]
                        },
                        operations: Vec::new(),
                    });
                }
            }
        }
        Verdict::Pass
    }
}

/// The property that a condition holds for every node after each of its events.
pub struct Always<View> {
    name: String,
    holds: Box<dyn Fn(&View) -> bool + Send + Sync>,
}

impl<View> Always<View> {
    /// `holds` must be true for each view of each node.
    pub fn new(
        name: impl Into<String>,
        holds: impl Fn(&View) -> bool + Send + Sync + 'static,
    ) -> Self {
        Always { name: name.into(), holds: Box::new(holds) }
    }
}

impl<View> Debug for Always<View> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Always").field("name", &self.name).finish_non_exhaustive()
    }
}

impl<N: Node> Property<N> for Always<N::View> {
    fn name(&self) -> &str {
        &self.name
    }

    fn judges_responses(&self) -> bool {
        false
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let Some(record) = observation.views().iter().find(|record| !(self.holds)(&record.view))
        else {
            return Verdict::Pass;
        };
        Verdict::Fail(Violation {
            failure: failure("always", &self.name),
            headline: format!("not always: {}", self.name),
            explanation: format!(
                "{} showed {:?} at {}.",
                describe_node(record),
                record.view,
                record.at.time
            ),
            rule: format!("{}: for every node, after each of its events", self.name),
            at: record.at.time,
            nodes: vec![record.node],
            operations: Vec::new(),
        })
    }
}

/// A state that a search should reach at least once: `reaches("a leader loses office", ...)`.
pub struct Reach<View> {
    /// Description of the state.
    pub name: String,
    pub predicate: Box<dyn Fn(&View) -> bool + Send + Sync>,
}

impl<View> Reach<View> {
    /// The state is reached if the view of any node satisfies `predicate`.
    pub fn new(
        name: impl Into<String>,
        predicate: impl Fn(&View) -> bool + Send + Sync + 'static,
    ) -> Self {
        Reach { name: name.into(), predicate: Box::new(predicate) }
    }

    /// Whether a run reached the state. The run must have been recorded with views.
    pub fn reached<N: Node<View = View>>(&self, observation: &Observation<'_, N>) -> bool {
        observation.views().iter().any(|record| (self.predicate)(&record.view))
    }
}

impl<View> Debug for Reach<View> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reach").field("name", &self.name).finish_non_exhaustive()
    }
}

fn failure(property: &str, clause: &str) -> Failure {
    Failure { property: property.to_owned(), clause: clause.to_owned() }
}

/// The node that showed a view, and how often it had restarted by then.
fn describe_node<View>(record: &ViewRecord<View>) -> String {
    match record.incarnation {
        0 => record.node.to_string(),
        1 => format!("{} (restarted)", record.node),
        n => format!("{} (restarted {n} times)", record.node),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::test_support::{Leads, Mute, Run};
    use schism_history::id::NodeId;
    use schism_history::spec::kv::PutGet;

    fn leader_of_a_term() -> Agree<Leads, u64, u64> {
        Agree::new("leader of a term", |view: &Leads| view.leads.then_some((view.term, view.id)))
    }

    fn violation<P: Property<Mute<PutGet>>>(property: &P, run: &Run<PutGet>) -> Violation {
        match property.judge(&run.seen()) {
            Verdict::Fail(violation) => violation,
            other => panic!("{other:?}"),
        }
    }

    const fn leads(term: u64, id: u64) -> Leads {
        Leads { term, id, leads: true }
    }

    const fn follows(term: u64, id: u64) -> Leads {
        Leads { term, id, leads: false }
    }

    #[test]
    fn two_leaders_of_one_term_disagree_even_if_never_up_at_the_same_time() {
        let run = Run::new()
            .shows(1_300, 1, 0, leads(3, 1))
            .shows(1_400, 1, 1, follows(3, 1))
            .shows(5_000, 2, 2, leads(3, 2));
        let found = violation(&leader_of_a_term(), &run);
        assert_eq!(found.failure.to_string(), "agree: leader of a term");
        assert_eq!(found.headline, "two values for leader of a term");
        assert_eq!(
            found.explanation,
            "for 3, n1 showed 1 at 1.300 s, and n2 (restarted 2 times) showed 2 at 5.000 s; all \
             nodes must always show the same value."
        );
        assert_eq!(found.nodes, [NodeId(1), NodeId(2)]);
    }

    #[test]
    fn leaders_of_different_terms_agree() {
        let run = Run::<PutGet>::new()
            .shows(1_300, 1, 0, leads(3, 1))
            .shows(1_400, 2, 0, leads(4, 2))
            .shows(1_500, 1, 0, leads(3, 1));
        assert_eq!(leader_of_a_term().judge(&run.seen()), Verdict::Pass);
    }

    #[test]
    fn always_names_the_first_node_that_breaks_the_condition() {
        let below = Always::new("terms stay below 5", |view: &Leads| view.term < 5);
        let run = Run::new().shows(100, 1, 0, follows(4, 1)).shows(200, 2, 1, follows(5, 2)).shows(
            300,
            3,
            0,
            follows(6, 3),
        );
        let found = violation(&below, &run);
        assert_eq!(found.failure.to_string(), "always: terms stay below 5");
        assert_eq!(
            found.explanation,
            "n2 (restarted) showed Leads { term: 5, id: 2, leads: false } at 0.200 s."
        );
        assert_eq!((found.at, found.nodes), (run.views[1].at.time, vec![NodeId(2)]));
    }

    #[test]
    fn a_condition_is_reached_if_one_view_of_one_node_meets_it() {
        let third_term = Reach::new("a third term", |view: &Leads| view.term == 3);
        let before = Run::<PutGet>::new().shows(10, 1, 0, Leads { term: 2, id: 1, leads: true });
        assert!(!third_term.reached(&before.seen()));
        let after = before.shows(20, 2, 0, Leads { term: 3, id: 2, leads: false }).shows(
            30,
            2,
            0,
            Leads { term: 4, id: 2, leads: false },
        );
        assert!(third_term.reached(&after.seen()));
    }
}
