//! Properties of the workloads in [`spec::workload`](schism_history::spec::workload): an isolation level, or
//! the invariants of a set, a counter, a bank or a lock; and the delivery guarantee of a stream.
//! `schism-history` decides all of them.

use super::Property;
use super::final_reads::judge_final;
use schism_core::node::Node;
use schism_history::anomaly::{Finding, Names};
use schism_history::history::{History, Outcome};
use schism_history::id::NodeId;
use schism_history::internal::failure_name::{NODES_DIFFER, STALE_READ};
use schism_history::spec::Spec;
use schism_history::spec::stream;
use schism_history::spec::workload::{ACCOUNTS, AnyWorkload, INITIAL_BALANCE, Op, Ret, Workload};
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_history::{invariants, isolation};
use schism_recording::observation::Observation;
use schism_recording::trace::End;
use std::any::Any;
use std::collections::BTreeMap;

pub use schism_history::invariants::Options;
pub use schism_history::isolation::{Isolation, Level, Order};
pub use schism_history::kafka::delivery::Delivery;

/// The property that transactions satisfy an isolation level. It has the name of the level.
#[derive(Clone, Copy, Debug)]
pub struct Isolated {
    /// The promised level.
    pub level: Level,
}

impl Isolated {
    /// Creates the property for this level.
    #[must_use]
    pub const fn new(level: Level) -> Isolated {
        Isolated { level }
    }
}

impl<N: Node<Spec: Spec<Op = Op, Ret = Ret>>> Property<N> for Isolated {
    fn name(&self) -> &str {
        self.level.name()
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        Isolation::from(self.level).judge(observation)
    }
}

impl<N: Node<Spec: Spec<Op = Op, Ret = Ret>>> Property<N> for Isolation {
    fn name(&self) -> &str {
        Isolation::name(*self)
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let history = observation.history.map(Op::clone, Ret::clone);
        judge_final(&history, &[], &|history| {
            verdict(Isolation::name(*self), history, |names| self.check(history, names))
        })
    }
}

/// A copy of a history if it consists of the transactions of a workload. The functions return an
/// operation or an answer in its original type.
pub fn as_transactions<S: Spec>(
    history: &History<S>,
    op: fn(&S::Op) -> &dyn Any,
    ret: fn(&S::Ret) -> &dyn Any,
) -> Option<History<AnyWorkload>> {
    let fits = history.operations.iter().all(|operation| {
        matches!(op(&operation.op).downcast_ref(), Some(Op::Txn(_)))
            && !matches!(&operation.outcome, Outcome::Ok(answer) if !ret(answer).is::<Ret>())
    });
    const CHECKED: &str = "the types were checked";
    (fits && !history.operations.is_empty()).then(|| {
        history.map(
            |any| op(any).downcast_ref::<Op>().expect(CHECKED).clone(),
            |any| ret(any).downcast_ref::<Ret>().expect(CHECKED).clone(),
        )
    })
}

/// Whether the final reads of a run lack an acknowledged commit.
pub fn loses_commits(history: &History<AnyWorkload>) -> bool {
    let first = history.operations[..history.final_writes_start()].iter();
    let kept = first.zip(history.superseded_reads()).filter(|(_, is_superseded)| !is_superseded);
    let history = &History { operations: kept.map(|(it, _)| it.clone()).collect() };
    isolation::hint_at_lost_writes(history, &StepNames(history)).is_some()
}

/// The property that a workload keeps its invariants. It has the name of the workload.
#[derive(Clone, Copy, Debug)]
pub struct KeepsInvariants {
    /// The workload of all operations.
    pub workload: Workload,
    /// Adjusts the invariants.
    pub options: Options,
}

impl KeepsInvariants {
    /// Creates the property. It allows no stale reads, and expects the initial total of the bank.
    #[must_use]
    pub const fn new(workload: Workload) -> KeepsInvariants {
        let total = Some(ACCOUNTS as i64 * INITIAL_BALANCE);
        KeepsInvariants {
            workload,
            options: Options { total, stale_reads: false, negative_balances: false },
        }
    }
}

impl<N: Node<Spec: Spec<Op = Op, Ret = Ret>>> Property<N> for KeepsInvariants {
    fn name(&self) -> &str {
        self.workload.name()
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let history = observation.history.map(Op::clone, Ret::clone);
        let polls =
            if self.options.stale_reads { observation.superseded_reads() } else { Vec::new() };
        judge_final(&history, &polls, &|history| {
            let found = verdict(self.workload.name(), history, |names| {
                invariants::check(history, self.workload, &self.options, names)
            });
            if self.options.stale_reads { blame_differing_nodes(found, history) } else { found }
        })
    }

    fn allows_stale_reads(&self) -> bool {
        self.options.stale_reads
    }
}

impl<N: Node<Spec: Spec<Op = stream::Op, Ret = stream::Answer>>> Property<N> for Delivery {
    fn name(&self) -> &str {
        Delivery::name(*self)
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let history = observation.history.map(stream::Op::clone, stream::Answer::clone);
        let (name, names) = (Delivery::name(*self), StepNames(&history));
        match (to_verdict(name, &history, self.check_responses(&history, &names)), observation.end)
        {
            (Verdict::Pass, End::Settled { .. }) => {}
            // After any other end, `converges` does not pass.
            (found, _) => return found,
        }
        let found = to_verdict(name, &history, self.check_drain(&history, &names));
        let Verdict::Fail(violation) = &found else { return found };
        let mut unreadable =
            observation.remarks.iter().flat_map(|it| &it.clients.unreadable_answers);
        if let Some((_, text)) = unreadable.find(|it| history.operations[it.0].is_probe()) {
            return Verdict::Unknown(format!("the final drain could not read a response: {text}"));
        }
        let began = observation.remarks.and_then(|it| it.ending.quiesced_at).unwrap_or_default();
        let stall = observation.stall_before(violation.at, violation.at.since(began));
        stall.map_or(found, Verdict::Unknown)
    }
}

/// Renames a stale read for a property that allows those. Its nodes had the time to catch up before the final reads,
/// so one that still lacks a write differs from the others for good.
pub(super) fn blame_differing_nodes<S: Spec>(mut found: Verdict, history: &History<S>) -> Verdict {
    if let Verdict::Fail(violation) = &mut found
        && violation.failure.clause == STALE_READ
        && let Some(wrong) = violation.operations.last().map(|index| &history.operations[*index])
        && let Some(node) = wrong.node.filter(|_| wrong.is_probe())
    {
        let answered = history.operations.iter().filter(|it| matches!(it.outcome, Outcome::Ok(_)));
        let finals = answered.filter(|it| it.is_probe() && it.op == wrong.op);
        let last: BTreeMap<NodeId, _> =
            finals.filter_map(|it| Some((it.node?, &it.outcome))).collect();
        if last.get(&node) == Some(&&wrong.outcome) && last.values().any(|it| **it != wrong.outcome)
        {
            NODES_DIFFER.clone_into(&mut violation.failure.clause);
            violation.headline = format!("{NODES_DIFFER}: {} at {node}", wrong.op);
        }
    }
    found
}

/// Runs a checker of `history`, and turns its finding into the verdict of the property.
pub fn verdict(
    property: &str,
    history: &History<AnyWorkload>,
    check: impl FnOnce(&dyn Names) -> Finding,
) -> Verdict {
    to_verdict(property, history, check(&StepNames(history)))
}

fn to_verdict<S: Spec>(property: &str, history: &History<S>, finding: Finding) -> Verdict {
    let anomaly = match finding {
        Finding::Holds => return Verdict::Pass,
        Finding::Unknown(reason) => return Verdict::Unknown(reason),
        Finding::Violated(anomaly) => *anomaly,
    };
    let operations = || anomaly.operations.iter().map(|index| &history.operations[*index]);
    let mut nodes: Vec<_> = operations().filter_map(|operation| operation.node).collect();
    nodes.sort_unstable();
    nodes.dedup();
    let capitalise = |text: &String| match text.split_once(' ') {
        Some(("step", rest)) => format!("Step {rest}"),
        Some(("the", rest)) => format!("The {rest}"),
        _ => text.clone(),
    };
    Verdict::Fail(Violation {
        failure: Failure { property: property.to_owned(), clause: anomaly.name.to_owned() },
        headline: anomaly.headline,
        explanation: anomaly.sentences.iter().map(capitalise).collect::<Vec<_>>().join(" "),
        rule: anomaly.rule.to_owned(),
        at: operations().map(|operation| operation.completed.time).max().unwrap_or_default(),
        nodes,
        operations: anomaly.operations,
    })
}

/// Names an operation by the number of its step in the schedule, as a final read, or else by its
/// client and start.
struct StepNames<'a, S: Spec>(&'a History<S>);

impl<S: Spec> Names for StepNames<'_, S> {
    fn operation(&self, index: usize) -> String {
        let operation = &self.0.operations[index];
        let same_step = self.0.operations.iter().filter(|other| other.step == operation.step);
        match (operation.step, operation.node) {
            (Some(step), _) if same_step.count() == 1 => format!("step {}", step + 1),
            (_, Some(node)) if operation.is_probe() && S::is_read(&operation.op) => {
                format!("{} at {node}", operation.request.client)
            }
            _ => format!("{} (at {})", operation.request.client, operation.invoked.time),
        }
    }
}
