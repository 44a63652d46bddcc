//! A counterexample with the trace of its run, and the lookups in them that reports need.

use super::comparison::Comparison;
use super::late_messages::LateMessage;
use super::lost_write::LostWrite;
use schism_core::fault::{Fault, Target};
use schism_core::gauge::GaugeRecord;
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::history::{Moment, Operation, Outcome};
use schism_history::id::{NodeId, RequestId};
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_history::verdict::{Failure, Violation};
use schism_properties::judge::convergence::DIFFERENT_DATA;
use schism_properties::judge::replication::{Log, first_refusal};
use schism_recording::observation::observe;
use schism_recording::trace::{End, EventKind, EventRecord, TEST_PROPERTY, Trace};
use schism_reference::fact::{Entry, Fact};
use schism_reference::internal::fact_advice;
use schism_reference::{Clause, Contradiction, Refusal, SkippedClauses};
use schism_search::counterexample::Counterexample;
use std::collections::{BTreeMap, BTreeSet};

/// The type of the operations that clients of this node request.
pub(crate) type OpOf<N> = <<N as Node>::Spec as Spec>::Op;

/// Whether a failure is one of a model, which only the facts of the nodes show.
pub fn is_about_facts(failure: &Failure) -> bool {
    ["reference", "membership"].contains(&&*failure.property)
        || failure.property.starts_with("refines(")
}

/// Whether clients or tests can observe a failure.
pub fn is_seen_by_clients(violation: &Violation) -> bool {
    let is_of_requests = !violation.operations.is_empty() && !is_about_facts(&violation.failure);
    is_of_requests
        || ["converges", "keeps writes", TEST_PROPERTY].contains(&&*violation.failure.property)
}

/// Whether a thread that waits forever could cause a failure.
pub fn may_be_hang(failure: &Failure) -> bool {
    (failure.is_about_progress() && failure.wide_clause() != DIFFERENT_DATA)
        || failure.property == TEST_PROPERTY
}

/// A counterexample with the trace of its run.
pub struct FailureContext<'a, N: Node> {
    pub counterexample: &'a Counterexample<OpOf<N>>,
    pub trace: &'a Trace<N>,
    /// The log that the reference model has refused, or else the one without a group.
    pub log: Log<'a>,
    /// The node that panicked or whose fact the reference model has refused, and the order number of that.
    pub(crate) broken_event: Option<(NodeId, u64)>,
    /// The operations that the timeline shows, as indices in the history.
    pub shown_operations: BTreeSet<usize>,
    operations_by_request: BTreeMap<RequestId, usize>,
    /// How a write was lost, if the failure is about that and more is known than the failure says.
    pub lost_write: Option<LostWrite>,
    /// The differences from a similar run that passes, if one was found.
    pub comparison: Option<Comparison>,
    /// The late and repeated messages without which the failure vanishes.
    pub needed_messages: Vec<LateMessage>,
    /// A paragraph, if further runs have shown that unsynced files of the set-up cause the failure.
    pub set_up_cause: Option<String>,
    /// A sentence on whether clients can see a failure that only facts have shown.
    pub harm: Option<String>,
    /// Whether a client sees harm in this run or in a continuation of it.
    pub has_harmful_continuation: bool,
    /// A line for each program and script that was tested, with its label.
    pub programs: Vec<(&'static str, String)>,
    /// The other properties that the run breaks.
    pub also_broken: Vec<Violation>,
}

impl<'a, N: Node> FailureContext<'a, N> {
    pub fn new(
        counterexample: &'a Counterexample<OpOf<N>>,
        trace: &'a Trace<N>,
    ) -> FailureContext<'a, N> {
        let operations = &trace.history.operations;
        let requests = operations.iter().enumerate();
        let requests = requests.map(|(place, operation)| (operation.request, place)).collect();
        let mut shown_operations: BTreeSet<usize> =
            counterexample.violation.operations.iter().copied().collect();
        shown_operations
            .extend((0..operations.len()).filter(|place| operations[*place].step.is_some()));
        if matches!(trace.end, End::Unsettled { .. }) {
            // No write succeeds any more: the first and the last probe are enough to show it.
            let probes = || (0..operations.len()).filter(|place| operations[*place].is_probe());
            shown_operations.extend(probes().next());
            shown_operations.extend(probes().next_back());
        }
        shown_operations.retain(|place| *place < operations.len());
        let observation = observe(trace, counterexample.schedule.nodes);
        let refused = Clause::of_failure(&counterexample.violation.failure)
            .and_then(|clause| first_refusal(&observation, None, SkippedClauses::all_but(clause)))
            .map(|it| (it.log, it.refusal));
        let broken_event = match (&refused, &trace.end) {
            (Some((_, refusal)), _) => Some((refusal.record.node, refusal.record.order)),
            (None, End::Panicked(panic))
                if counterexample.violation.failure.panic_file().is_some() =>
            {
                Some((panic.node, panic.at.order))
            }
            _ => None,
        };
        let refused = refused.filter(|_| trace.remarks.groups.have_facts());
        let mut context = FailureContext {
            broken_event,
            log: refused.map_or(Log::of_trace(trace), |(log, _)| log),
            counterexample,
            trace,
            shown_operations,
            operations_by_request: requests,
            lost_write: None,
            comparison: None,
            needed_messages: Vec::new(),
            set_up_cause: None,
            harm: None,
            has_harmful_continuation: false,
            programs: Vec::new(),
            also_broken: Vec::new(),
        };
        context.lost_write = LostWrite::find(&context);
        let shown = context.shown_operations.iter().copied();
        context.shown_operations = shown.filter(|place| !context.is_only_load(*place)).collect();
        context
    }

    /// Whether the operation belongs to a load and not to the failure. One row stands for all of these.
    fn is_only_load(&self, place: usize) -> bool {
        let steps = &self.counterexample.schedule.steps;
        let step = self.operation(place).step.and_then(|step| steps.get(step));
        let is_lost = self.lost_write.as_ref().is_some_and(|lost| lost.operation == Some(place));
        step.is_some_and(|step| {
            matches!(step.action, Action::Load(_) | Action::Fault(Fault::Available { .. }))
        }) && !self.is_accused(place)
            && !is_lost
    }

    /// The time at which the failure was certain. Later events are not shown.
    pub const fn failure_time(&self) -> Time {
        self.counterexample.violation.at
    }

    /// The operation at this index of the history.
    pub(crate) fn operation(&self, place: usize) -> &Operation<N::Spec> {
        &self.trace.history.operations[place]
    }

    /// When the client got an answer or gave up.
    pub(crate) fn completed_at(&self, place: usize) -> Option<Time> {
        self.trace.history.operations.get(place).map(|operation| operation.completed.time)
    }

    /// The operation that belongs to a request, as an index in the history.
    pub(crate) fn operation_index(&self, request: Option<RequestId>) -> Option<usize> {
        self.operations_by_request.get(&request?).copied()
    }

    /// The operation that belongs to a request, as text.
    pub(crate) fn operation_text(&self, request: RequestId) -> Option<String> {
        self.operation_index(Some(request)).map(|place| self.operation(place).op.to_string())
    }

    /// Whether the failure names this operation.
    pub(crate) fn is_accused(&self, place: usize) -> bool {
        self.counterexample.violation.operations.contains(&place)
    }

    /// Whether the failure's headline or clause contains one of these words, given in lower case.
    pub(crate) fn mentions(&self, words: &[&str]) -> bool {
        let violation = &self.counterexample.violation;
        let texts = [&violation.headline, &violation.failure.clause];
        texts.iter().any(|text| words.iter().any(|word| text.to_lowercase().contains(word)))
    }

    /// Whether an expectation about this gauge was not met, or a limit for it was exceeded.
    pub(crate) fn is_about_gauge(&self, name: &str) -> bool {
        let Failure { property, clause } = &self.counterexample.violation.failure;
        let ends_with = |text: &str, before: &str| text.strip_prefix(before) == Some(name);
        ends_with(clause, "gauge ") || ends_with(property, "within gauge.")
    }

    /// The changes of gauges until the failure was certain.
    pub(crate) fn gauges_until_failure(&self) -> impl Iterator<Item = &'a GaugeRecord> {
        let until = self.failure_time();
        self.trace.gauges.records.iter().take_while(move |record| record.at.time <= until)
    }

    /// Whether the failure is about leadership, so that each vote matters.
    pub(crate) fn is_about_leadership(&self) -> bool {
        self.lost_write.is_none() && self.mentions(&["leader", "vote", "elect", "term"])
    }

    /// The elections of the run: when, the leader and its term. They come from facts, or from the
    /// roles of the nodes if there are no such facts.
    pub(crate) fn elections(&self) -> Vec<(Moment, NodeId, u64)> {
        let facts = self.log.facts.iter().filter_map(|record| match record.fact {
            Fact::Elected { term } => {
                Some((Moment { order: record.order, time: record.time }, record.node, term))
            }
            _ => None,
        });
        let elections: Vec<(Moment, NodeId, u64)> = facts.collect();
        // The plain roles may be those of another group.
        if !elections.is_empty()
            || self.log.group.is_some()
            || self.trace.remarks.groups.main().is_some_and(|it| !it.roles.is_empty())
        {
            return elections;
        }
        let roles = self.records().filter_map(|record| match record.kind {
            EventKind::Role(role) if role.leads() => Some((record.at, record.node?, role.term)),
            _ => None,
        });
        roles.collect()
    }

    /// The words for a node that leads: `leads t2`, or only `leads` if its term is unknown.
    pub(crate) fn describe_leader(&self, term: u64) -> String {
        if self.trace.remarks.knows_term(true) || self.log.group.is_some() {
            format!("leads t{term}")
        } else {
            "leads".to_owned()
        }
    }

    /// Returns whether a record is a line that the explanation quotes, or one that its node has printed together
    /// with its last line, such as the rest of a backtrace.
    pub(crate) fn last_output_filter(&self) -> impl Fn(&EventRecord) -> bool + use<'a, N> {
        let violation = &self.counterexample.violation;
        let (_, quote) = violation.explanation.split_once('\n').unwrap_or_default();
        let is_quoted = move |record: &EventRecord| match &record.kind {
            EventKind::Log { text, .. } => !quote.is_empty() && quote.contains(text.trim()),
            _ => false,
        };
        let is_line = |record: &EventRecord| matches!(record.kind, EventKind::Log { .. });
        let last_line = |node: &NodeId| {
            let mut records = self.trace.events.iter().filter(|it| it.at.time <= violation.at);
            let last = records.rfind(|it| it.node == Some(*node) && is_line(it))?;
            Some((last.node, last.at.time))
        };
        let has_quote = self.records().any(is_quoted);
        let ends = violation.nodes.iter().filter(|_| has_quote).filter_map(last_line);
        let ends: BTreeSet<(Option<NodeId>, Time)> = ends.collect();
        move |record| {
            is_quoted(record) || (is_line(record) && ends.contains(&(record.node, record.at.time)))
        }
    }

    /// The reference model's refusal of a fact, if that is the failure.
    pub(crate) fn refusal(&self) -> Option<Box<Refusal>> {
        let clause = Clause::of_failure(&self.counterexample.violation.failure)?;
        let mut checker = self
            .log
            .new_checker(self.counterexample.schedule.nodes)
            .without(SkippedClauses::all_but(clause));
        self.log.facts.iter().find_map(|record| checker.check_fact(record).err())
    }

    /// See [`fact_advice`]. If a client sees harm, in this run or in another case of the search, wrong facts are
    /// unlikely to be the cause.
    pub(crate) fn fact_advice(&self) -> Option<String> {
        let mut others = self.counterexample.cost.other_failures.iter();
        let has_harmful_case = others.any(|(it, _)| {
            ["linearizable", "keeps writes", TEST_PROPERTY].contains(&&*it.property)
        });
        if has_harmful_case
            || self.has_harmful_continuation
            || self.also_broken.iter().any(is_seen_by_clients)
        {
            return None;
        }
        fact_advice(&self.counterexample.violation.failure, self.trace.remarks.programs.is_some())
    }

    /// The committed entry that a node lacks, with its index, if the failure is about that.
    pub(crate) fn missing_entry(&self) -> Option<(u64, Entry)> {
        match self.refusal()?.contradiction {
            Contradiction::Committed { index, entry, .. } => Some((index, entry?)),
            _ => None,
        }
    }

    /// Whether the failure names this node and became certain at this time.
    pub(crate) fn is_failure_point(&self, node: NodeId, time: Time) -> bool {
        time == self.counterexample.violation.at
            && self.counterexample.violation.nodes.contains(&node)
    }

    /// All records of the run; none for a fast run.
    pub(crate) fn records(&self) -> impl Iterator<Item = &'a EventRecord> + use<'a, N> {
        self.trace.events.iter()
    }

    /// Whether the request reached a node that was down. Always `false` for a fast run.
    pub(crate) fn reached_down_node(&self, place: usize) -> bool {
        let node = self.operation(place).node;
        let mut down = false;
        for record in self.records().filter(|record| record.node == node) {
            match record.kind {
                EventKind::Down(_) => down = true,
                EventKind::Up(_) => down = false,
                EventKind::Request(of) if of == place => return down,
                _ => {}
            }
        }
        false
    }

    /// The node that did something wrong, and when: the node that panicked, or the one that handled
    /// the last operation that the failure names.
    pub(crate) fn failing_event(&self) -> Option<(NodeId, Time)> {
        if let End::Panicked(panic) = &self.trace.end {
            return Some((panic.node, panic.at.time));
        }
        let operation = *self.counterexample.violation.operations.last()?;
        let mut records = self.records();
        let request =
            records.find(|record| matches!(record.kind, EventKind::Request(of) if of == operation));
        request.and_then(|record| Some((record.node?, record.at.time)))
    }

    /// Whether a node answered while the client was still waiting.
    pub(crate) fn answered_in_time(&self, place: usize) -> bool {
        self.records().any(|record| {
            matches!(record.kind, EventKind::Answer { operation, accepted: true, .. } if operation == place)
        })
    }

    /// Whether the operation had no answer yet when the run ended.
    pub(crate) fn is_unanswered(&self, place: usize) -> bool {
        let operation = self.operation(place);
        matches!(operation.outcome, Outcome::Unknown)
            && operation.completed.time >= self.trace.ended.time
    }

    /// Index of the last entry in a node's log when the node came up; 0 for an empty log.
    pub(crate) fn log_at_boot(&self, node: NodeId, incarnation: u32) -> Option<u64> {
        self.log.facts.iter().find_map(|record| match record.fact {
            Fact::Booted { log_last, .. }
                if record.node == node && record.incarnation == incarnation =>
            {
                Some(log_last)
            }
            _ => None,
        })
    }

    /// When the first step happened.
    pub(crate) fn first_step(&self) -> Option<Moment> {
        self.trace.steps.iter().filter_map(|step| step.ran_at).min()
    }

    /// All nodes, including those that joined during the run.
    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        let mut nodes: BTreeSet<NodeId> =
            (1..=self.counterexample.schedule.nodes).map(NodeId).collect();
        nodes.extend(self.log.facts.iter().map(|record| record.node));
        nodes
    }

    /// The nodes that the failure names, and those that handled the operations that it names.
    pub(crate) fn involved_nodes(&self) -> BTreeSet<NodeId> {
        let mut nodes: BTreeSet<NodeId> =
            self.counterexample.violation.nodes.iter().copied().collect();
        let operations = self.counterexample.violation.operations.iter();
        nodes.extend(operations.filter_map(|of| self.trace.history.operations.get(*of)?.node));
        nodes
    }

    /// The nodes at which the failure shows. For a lack of progress or a failed test, these are the nodes that got the
    /// last request of a client or of a test, with the others of their roles.
    pub(crate) fn failing_nodes(&self) -> BTreeSet<NodeId> {
        let (violation, named) =
            (&self.counterexample.violation, &self.counterexample.schedule.claim.named_nodes);
        let calls = self.trace.remarks.processes.traffic.calls.iter();
        let of_test =
            calls.filter(|call| call.test.is_some() && call.request.sent.time <= violation.at);
        // A message of a server has the tests as its receiver, and their machine follows the nodes.
        let of_test = of_test.map(|call| call.client.min(call.server)).next_back();
        let operations = self.trace.history.operations.iter();
        let of_client = operations.rev().find(|it| it.invoked.time <= violation.at);
        let of_client = of_client.filter(|_| violation.failure.property != TEST_PROPERTY);
        let last = of_client.and_then(|it| it.node).or(of_test);
        let role_of = |node: NodeId| named.get(node.index()).map(|it| &it.role);
        let mut nodes = self.involved_nodes();
        if let Some(role) = last.filter(|_| may_be_hang(&violation.failure)).and_then(role_of) {
            // A missed claim names all healthy nodes.
            nodes.retain(|_| self.trace.remarks.ending.missed_claim.is_none());
            nodes.extend(self.nodes().into_iter().filter(|node| role_of(*node) == Some(role)));
        }
        nodes
    }

    /// Whether a node belongs to another role than the `failing` ones.
    pub(crate) fn is_dependency(&self, node: NodeId, failing: &BTreeSet<NodeId>) -> bool {
        let named = &self.counterexample.schedule.claim.named_nodes;
        let role_of = |node: NodeId| named.get(node.index()).map(|it| &it.role);
        !failing.is_empty() && failing.iter().all(|other| role_of(*other) != role_of(node))
    }

    /// The nodes that steps are addressed to.
    pub(crate) fn step_targets(&self) -> BTreeSet<NodeId> {
        let mut nodes: BTreeSet<NodeId> =
            self.trace.steps.iter().filter_map(|step| step.node).collect();
        for step in &self.counterexample.schedule.steps {
            nodes.extend(step.action.targets().into_iter().filter_map(|target| match target {
                Target::Node(node) => Some(*node),
                Target::Role(_) => None,
            }));
        }
        nodes
    }
}
