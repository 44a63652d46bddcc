//! Checks that a run refines a protocol model: each fact that the nodes report must match a step
//! that the model allows. The failure names the first fact that does not.

use super::Property;
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::observation::Observation;
use schism_recording::trace::GroupRecord;
use schism_reference::fact::{Fact, FactLine, FactRecord};

/// A model to compare runs with.
pub trait Model: Send + Sync {
    /// Name of the protocol: `raft`.
    fn name(&self) -> &str;

    /// Checks whether the model allows all facts that a cluster of `nodes` nodes reported, in their
    /// order.
    fn check_facts(&self, nodes: u32, facts: &[FactRecord]) -> RefinementResult;

    /// Like [`Model::check_facts`], for a model that also reads the [lines](Observation::fact_lines) in
    /// which programs have reported their facts.
    fn check_facts_and_lines(
        &self,
        nodes: u32,
        facts: &[FactRecord],
        _lines: &[FactLine],
    ) -> RefinementResult {
        self.check_facts(nodes, facts)
    }
}

/// The result of comparing a run with a model.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RefinementResult {
    /// The model allows all facts.
    Conforms,
    /// The model does not allow this fact.
    Diverges(Box<Divergence>),
    /// The run cannot be compared with the model, for this reason.
    Unknown(String),
}

/// The first fact that a model does not allow, with an explanation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Divergence {
    /// The fact.
    pub record: FactRecord,
    /// The rule that forbids the fact, in a few words. It identifies the failure, so it must be the
    /// same for each fact that breaks the rule.
    pub guard: String,
    /// Source of the rule, such as a section of a paper.
    pub source: String,
    /// Headline for the report: `n2 commits to 3`.
    pub headline: String,
    /// Sentences that explain the failure.
    pub why: String,
    /// Lines that compare the model with the implementation and list the steps that the model
    /// allows. They are printed as they are, to keep their columns.
    pub table: Vec<String>,
    /// The nodes that are involved.
    pub nodes: Vec<NodeId>,
}

/// A sentence about the number of facts that the model allowed before.
#[must_use]
pub fn describe_accepted(accepted: usize) -> String {
    match accepted {
        0 => "It is the first fact of the run.".to_owned(),
        1 => "It allows the one fact before.".to_owned(),
        many => format!("It allows all {many} facts before."),
    }
}

/// The property that a model allows everything that the nodes do: `refines(raft)`.
#[derive(Debug)]
pub struct Refines<M> {
    name: String,
    model: M,
}

impl<M: Model> Refines<M> {
    /// Compares each run with this model.
    #[must_use]
    pub fn new(model: M) -> Refines<M> {
        Refines { name: format!("refines({})", model.name()), model }
    }
}

impl<N: Node, M: Model> Property<N> for Refines<M> {
    fn name(&self) -> &str {
        &self.name
    }

    fn judges_responses(&self) -> bool {
        false
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let facts = observation.detailed_facts();
        let has_details =
            |group: &&GroupRecord| group.facts.iter().any(|it| it.fact.is_model_step());
        let groups = observation.groups().iter().filter(has_details);
        let mut verdicts: Vec<_> = groups.map(|it| self.judge_group(observation, it)).collect();
        if verdicts.is_empty() || facts.iter().any(is_of_node) {
            verdicts.push(self.judge_facts(observation, facts));
        }
        let rank = |it: &Verdict| (!matches!(it, Verdict::Fail(_)), matches!(it, Verdict::Pass));
        verdicts.into_iter().min_by_key(rank).expect("there is at least one")
    }
}

/// The simulator itself records acknowledgements.
const fn is_of_node(record: &FactRecord) -> bool {
    !matches!(record.fact, Fact::Acked { .. })
}

impl<M: Model> Refines<M> {
    /// A model knows only the number of nodes, so it would count the quorums of a smaller group wrongly.
    fn judge_group<N: Node>(
        &self,
        observation: &Observation<'_, N>,
        group: &GroupRecord,
    ) -> Verdict {
        let (name, reporters) = (group.name, group.facts.iter().map(|record| record.node));
        if group.members.unwrap_or_else(|| reporters.collect()).len() != observation.nodes {
            return Verdict::Unknown(format!("the model needs all nodes in group {name}"));
        }
        let mut verdict = self.judge_facts(observation, &group.facts);
        if let Verdict::Fail(Violation { headline: text, .. }) | Verdict::Unknown(text) =
            &mut verdict
        {
            *text = format!("group {name}: {text}");
        }
        verdict
    }

    fn judge_facts<N: Node>(
        &self,
        observation: &Observation<'_, N>,
        facts: &[FactRecord],
    ) -> Verdict {
        let lines = observation.fact_lines();
        let divergence = match self.model.check_facts_and_lines(observation.nodes, facts, lines) {
            RefinementResult::Conforms if facts.iter().any(is_of_node) => return Verdict::Pass,
            RefinementResult::Conforms => {
                return Verdict::Unknown("no node reports a fact".to_owned());
            }
            RefinementResult::Unknown(why) => return Verdict::Unknown(why),
            RefinementResult::Diverges(divergence) => *divergence,
        };
        let operation = match divergence.record.fact {
            Fact::Appended { entry, .. } | Fact::Applied { entry, .. } => entry.request,
            _ => None,
        };
        let position = |request| {
            observation.history.operations.iter().position(|operation| operation.request == request)
        };
        let mut why = divergence.why;
        for line in &divergence.table {
            why.push('\n');
            why.push_str(line);
        }
        Verdict::Fail(Violation {
            failure: Failure { property: self.name.clone(), clause: divergence.guard.clone() },
            headline: divergence.headline,
            explanation: why,
            rule: format!("{} ({})", divergence.guard, divergence.source),
            at: divergence.record.time,
            nodes: divergence.nodes,
            operations: operation.and_then(position).into_iter().collect(),
        })
    }
}
