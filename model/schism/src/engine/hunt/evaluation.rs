//! Runs many cases without stopping at failures, and adds up what they measured and which
//! properties held. Tables that compare faults or versions are made from this.

use crate::engine::evidence::earlier_versions::doubt_version;
use crate::engine::evidence::missing_evidence;
use crate::engine::execute::Engine;
use crate::engine::subject::Subject;
use crate::engine::trials::cases::{generate_schedule, take_turns};
use schism_core::expectation::Load;
use schism_core::fault::{Fault, FaultKind, LinkFault, Nemesis, Target};
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::error::Error;
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Ratio;
use schism_history::time::Time;
use schism_history::verdict::Verdict;
use schism_properties::experiment::{Experiment, RunProfile};
use schism_properties::measurements::{Measurements, add_run};
use schism_recording::behaviour::Scope;
use schism_recording::observation::observe;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::generate::whole_system::lets_tests_end;
use std::time::Duration;

/// The results of some runs. Evaluations of different runs can be merged in any order.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Evaluation {
    /// Number of runs.
    pub runs: u64,
    /// Number of faults that took effect.
    pub faults: u64,
    /// The figures of all runs.
    pub measures: Measurements,
    /// The properties, in the order in which they are judged.
    pub properties: Vec<PropertyTally>,
    /// The phases of the experiment, if the run was one.
    pub experiment: Option<Experiment>,
}

/// How often a property held. Runs without any evidence for it are not counted.
#[derive(Clone, PartialEq, Debug)]
pub struct PropertyTally {
    /// Name of the property.
    pub name: String,
    /// Whether a violation is final, so that no later event can make the property hold again.
    pub is_safety: bool,
    /// Number of runs in which it held.
    pub held: u64,
    /// Number of runs in which it was broken.
    pub broken: u64,
    /// Number of runs without a verdict.
    pub unknown: u64,
    /// The first run in which it was broken, and the clause.
    pub first_broken: Option<(u64, String)>,
    /// The first run without a verdict, and the reason.
    pub first_unknown: Option<(u64, String)>,
}

impl Evaluation {
    /// Adds the results of other runs of the same target.
    pub fn merge(&mut self, other: &Evaluation) {
        self.runs += other.runs;
        self.faults += other.faults;
        self.measures.merge(&other.measures);
        self.experiment = self.experiment.or(other.experiment);
        if self.properties.is_empty() {
            self.properties.clone_from(&other.properties);
            return;
        }
        for (sum, property) in self.properties.iter_mut().zip(&other.properties) {
            sum.held += property.held;
            sum.broken += property.broken;
            sum.unknown += property.unknown;
            keep_first(&mut sum.first_broken, &property.first_broken);
            keep_first(&mut sum.first_unknown, &property.first_unknown);
        }
    }
}

fn keep_first(first: &mut Option<(u64, String)>, other: &Option<(u64, String)>) {
    if let Some(other) = other
        && first.as_ref().is_none_or(|first| other.0 < first.0)
    {
        *first = Some(other.clone());
    }
}

impl PropertyTally {
    fn add(&mut self, number: u64, verdict: Verdict) {
        match verdict {
            Verdict::Pass => self.held += 1,
            Verdict::Fail(violation) => {
                self.broken += 1;
                keep_first(&mut self.first_broken, &Some((number, violation.failure.clause)));
            }
            Verdict::Unknown(reason) => {
                self.unknown += 1;
                keep_first(&mut self.first_unknown, &Some((number, reason)));
            }
        }
    }
}

pub(crate) fn evaluate(engine: &Engine, number: u64, evaluation: &mut Evaluation) {
    let seed = engine.settings.base_seed().fork(number);
    let mut schedule = generate_schedule(engine, seed);
    take_turns(&engine.subject, &mut schedule, number);
    evaluate_schedule(&engine.subject, &schedule, number, evaluation);
}

pub(crate) fn evaluate_schedule(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    number: u64,
    evaluation: &mut Evaluation,
) {
    let (mut trace, verdicts) = subject.run_and_judge_each(schedule);
    let has_failed = verdicts.iter().any(|it| matches!(it, Some(Verdict::Fail(_))));
    let is_written_pass = schedule.has_expectations() && !has_failed;
    let outdated = is_written_pass.then(|| doubt_version(subject, schedule, &mut trace)).flatten();
    evaluation.runs += 1;
    evaluation.faults += trace.counts.faults.iter().sum::<u64>();
    add_run(&mut evaluation.measures, &trace);
    let observation = observe(&trace, schedule.nodes);
    evaluation.experiment = evaluation.experiment.or_else(|| Experiment::of_run(&observation));
    let is_one_experiment = evaluation.runs == 1 && evaluation.experiment.is_some();
    evaluation.measures.profile =
        is_one_experiment.then(|| RunProfile::of_run(&observation).into());
    if evaluation.properties.is_empty() {
        let tally = |(name, is_safety)| PropertyTally {
            name,
            is_safety,
            held: 0,
            broken: 0,
            unknown: 0,
            first_broken: None,
            first_unknown: None,
        };
        let kinds = subject.property_kinds().into_iter();
        evaluation.properties = kinds.map(tally).collect();
    }
    let missing = match schedule.has_expectations() {
        true => outdated.or_else(|| missing_evidence(subject, (schedule, &trace), Scope::Scenario)),
        false => {
            let scope = Scope::Case { lets_tests_end: lets_tests_end(schedule) };
            missing_evidence(subject, (schedule, &trace), scope)
        }
    };
    let doubt = trace.remarks.doubts.first().or(missing.as_ref());
    for (property, verdict) in evaluation.properties.iter_mut().zip(verdicts) {
        let verdict = match (verdict, doubt) {
            (Some(Verdict::Pass), Some(doubt)) => Some(Verdict::Unknown(doubt.clone())),
            (verdict, _) => verdict,
        };
        if let Some(verdict) = verdict {
            property.add(number, verdict);
        }
    }
}

pub(crate) fn steady_load(
    subject: &Subject<AnyNode>,
    clients: u32,
    fault: Option<ConstantFault>,
) -> Schedule<AnyOp> {
    let shape = &subject.shape;
    let mut schedule = Schedule::new(shape.nodes);
    schedule.timing = shape.timing;
    let mut step = |action| schedule.steps.push(Step { when: When::At(LOAD_START), action });
    let nodes = || (1..=shape.nodes).map(|node| Target::Node(NodeId(node)));
    match fault {
        Some(ConstantFault::Links(what)) => {
            for (from, to) in nodes().flat_map(|from| nodes().map(move |to| (from.clone(), to))) {
                if from != to {
                    step(Action::Fault(Fault::Link { from, to, what, lasts: LOAD_DURATION }));
                }
            }
        }
        Some(ConstantFault::SlowNodes(by)) => {
            for node in nodes() {
                step(Action::Fault(Fault::Slow { node, by, lasts: LOAD_DURATION }));
            }
        }
        None => {}
    }
    // Without a leader, the clients take turns with the nodes.
    let has_leader = shape.roles.contains(&"leader");
    for client in 0..clients {
        let to = if has_leader {
            Target::Role("leader".to_owned())
        } else {
            Target::Node(NodeId(1 + client % shape.nodes))
        };
        let (every, lasts) = (LOAD_INTERVAL, LOAD_DURATION);
        step(Action::Load(Load { client: ClientId(client), to, every, lasts }));
    }
    schedule.claim =
        fault.iter().map(|fault| fault.kind()).fold(shape.claim.without_faults(), Nemesis::with);
    schedule
}

/// When the clients of a steady load begin: after the first election.
const LOAD_START: Time = Time::millis(1_000);
/// How long the load of [`Cases::steady_load`](crate::check::Cases::steady_load) lasts.
pub const LOAD_DURATION: Duration = Duration::from_secs(10);
/// Time between two requests of each client of a steady load.
const LOAD_INTERVAL: Duration = Duration::from_millis(50);

/// A fault that affects the whole cluster all the time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConstantFault {
    /// The fault of every link between two nodes.
    Links(LinkFault),
    /// The extra time that every node needs for each event.
    SlowNodes(Duration),
}

impl ConstantFault {
    /// The faults that can be constant, each with an example of its strength.
    pub const EXAMPLES: [(FaultKind, &str); 3] =
        [(FaultKind::Loss, "20%"), (FaultKind::Delays, "50ms"), (FaultKind::Slowness, "1ms")];

    /// The kind of this fault.
    #[must_use]
    pub const fn kind(self) -> FaultKind {
        match self {
            ConstantFault::Links(fault) => fault.kind(),
            ConstantFault::SlowNodes(_) => FaultKind::Slowness,
        }
    }

    /// Parses the strength of a fault of this kind, such as `20%` of the messages that are lost.
    /// Returns `None` for a strength of zero, which is no fault.
    ///
    /// # Errors
    /// The kind cannot be constant, or the strength cannot be parsed.
    pub fn parse(kind: FaultKind, strength: &str) -> Result<Option<ConstantFault>, Error> {
        let Some((_, example)) = ConstantFault::EXAMPLES.iter().find(|(known, _)| *known == kind)
        else {
            let known = ConstantFault::EXAMPLES.map(|(kind, _)| kind.word()).join(", ");
            let text = format!("{} has no strength; expected one of {known}", kind.word());
            return Err(Error::new(text));
        };
        let wrong = || {
            let strength = strength.escape_debug();
            Error::new(format!("expected a strength such as {example}, found `{strength}`"))
        };
        if kind == FaultKind::Loss {
            let percent = strength.strip_suffix('%').and_then(|percent| percent.parse().ok());
            let percent: u64 = percent.filter(|percent| *percent <= 100).ok_or_else(wrong)?;
            let ratio = Ratio::new(percent, 100);
            let fault = ConstantFault::Links(LinkFault::Loses { ratio });
            return Ok((percent > 0).then_some(fault));
        }
        let us = schism_core::schedule::parse_micros(strength).map_err(|_| wrong())?;
        let by = Duration::from_micros(us);
        let fault = match kind {
            FaultKind::Delays => ConstantFault::Links(LinkFault::Late { by }),
            _ => ConstantFault::SlowNodes(by),
        };
        Ok((us > 0).then_some(fault))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::check;
    use crate::engine::test_node::Mute;
    use schism_history::verdict::{Failure, Violation};
    use schism_properties::judge::Property;
    use schism_recording::observation::Observation;

    /// Fails in runs with an even number of operations.
    struct Odd(&'static str);

    impl Property<Mute> for Odd {
        fn name(&self) -> &str {
            self.0
        }

        fn judge(&self, observation: &Observation<'_, Mute>) -> Verdict {
            if !observation.history.operations.len().is_multiple_of(2) {
                return Verdict::Pass;
            }
            let clause = observation.history.operations.len().to_string();
            Verdict::Fail(Violation {
                failure: Failure { property: self.0.to_owned(), clause },
                headline: String::new(),
                explanation: String::new(),
                rule: String::new(),
                at: observation.ended.time,
                nodes: Vec::new(),
                operations: Vec::new(),
            })
        }
    }

    #[test]
    fn all_properties_are_judged_and_the_order_of_the_runs_does_not_matter() {
        let check = check(Mute::boot).property(Odd("one")).property(Odd("two")).seed(1);
        let cases = check.into_cases().expect("it is valid");
        let evaluate = |numbers: &mut dyn Iterator<Item = u64>| {
            let mut sum = Evaluation::default();
            for number in numbers {
                let mut one = Evaluation::default();
                cases.evaluate(number, &mut one);
                sum.merge(&one);
            }
            sum
        };
        let upwards = evaluate(&mut (0..40));
        assert_eq!(upwards, evaluate(&mut (0..40).rev()));
        let tally = |name: &str| {
            let found = upwards.properties.iter().find(|property| property.name == name);
            found.expect("it was judged").clone()
        };
        let (one, two) = (tally("one"), tally("two"));
        assert_eq!((one.held + one.broken, one.unknown), (40, 0));
        assert!(one.broken > 0 && one.held > 0, "{one:?}");
        assert_eq!((one.broken, &one.first_broken), (two.broken, &two.first_broken));
        // The node never answers, so the cluster does not converge either.
        assert_eq!(tally("converges").broken, 40);
        // There are no facts about a log, and no expectations.
        let silent = ["reference", "scenario"].map(tally);
        assert!(silent.iter().all(|tally| tally.held + tally.broken + tally.unknown == 0));
    }

    #[test]
    fn the_strength_of_a_fault_has_the_unit_of_its_kind() {
        let parse = |kind, text| ConstantFault::parse(kind, text).map_err(|e| e.to_string());
        assert_eq!(parse(FaultKind::Loss, "0%"), Ok(None));
        let slow = ConstantFault::SlowNodes(Duration::from_millis(1));
        assert_eq!(parse(FaultKind::Slowness, "1ms"), Ok(Some(slow)));
        for (kind, text, why) in [
            (FaultKind::Loss, "101%", "expected a strength such as 20%, found `101%`"),
            (FaultKind::Delays, "5%", "expected a strength such as 50ms, found `5%`"),
            (FaultKind::Crashes, "1", "crashes has no strength; expected one of loss, delays"),
        ] {
            let error = parse(kind, text).expect_err(text);
            assert!(error.starts_with(why), "{error}");
        }
    }
}
