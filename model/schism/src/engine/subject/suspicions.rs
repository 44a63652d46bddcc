//! Decides by further runs whether a warning shows a bug: it does if it needs no fault, or does not end by itself.
//!
//! The further runs follow from the schedule, so a replay comes to the same verdict. They change only the warnings of
//! the first run, unless one of them breaks a property and takes its place.

use super::simulation::RunMode;
use super::{RunVerdict, Subject};
use schism_core::fault::{Fault, FaultKind};
use schism_core::node::{Node, Op};
use schism_core::schedule::{Action, Schedule, Step};
use schism_core::warning::{Warning, WarningKind, WarningLevel, WarningLevels, Weight, Workers};
use schism_history::id::NodeId;
use schism_history::internal::failure_name::DENIED_WARNING;
use schism_history::time::Time;
use schism_recording::observation::observe;
use schism_recording::trace::{End, Recording, Trace};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Timeouts of ten minutes expire within this time.
const PATIENCE: Duration = Duration::from_secs(630);
/// Most suspicions end soon, and a short wait is cheap.
const WAITS: &[Duration] = &[Duration::from_secs(15), Duration::from_secs(135), PATIENCE];
/// Each second of a busy loop costs thousands of calls.
const BUSY_WAITS: &[Duration] = &[Duration::from_secs(4), Duration::from_secs(60)];
/// A node has closed the connections of work that has ended within this time.
const CLOSING_TIME: Duration = Duration::from_secs(5);

/// The work of a node at the end of a run without steps.
#[derive(Clone, Copy)]
pub(super) struct Activity {
    workers: Workers,
    /// Whether it keeps sending to other nodes.
    sends: bool,
}

/// The activity of each node, by the text of the schedule that has shown it.
pub(super) type UsualActivity = Arc<Mutex<BTreeMap<String, BTreeMap<NodeId, Activity>>>>;

/// The result of the further runs for one warning.
enum Outcome<N: Node> {
    Cleared,
    Proven(Warning),
    /// This longer run breaks a property.
    Harmful(Box<Trace<N>>),
    /// Holds the reason.
    Unknown(String),
}

/// The warnings of a run that a longer one can settle.
fn suspects<N: Node>(trace: &Trace<N>) -> impl Iterator<Item = &Warning> {
    let warnings = trace.remarks.warnings.iter().filter(|it| it.weight == Weight::Suspicion);
    warnings.chain(&trace.remarks.symptoms.suspicions)
}

const fn fault_kind<O>(step: &Step<O>) -> Option<FaultKind> {
    match &step.action {
        Action::Fault(fault) => fault.kind(),
        _ => None,
    }
}

/// Whether a step can excuse an error. A system that stores only numbers may reject a padded value in any way.
const fn provokes<O>(step: &Step<O>) -> bool {
    fault_kind(step).is_some() || matches!(step.action, Action::Fault(Fault::PadValues { .. }))
}

/// Whether a fault can have caused this warning.
fn follows_fault<N: Node>(warning: &Warning, schedule: &Schedule<Op<N>>, trace: &Trace<N>) -> bool {
    let is_earlier = |at: Time| warning.at.is_none_or(|noticed| at <= noticed);
    let mut faults = schedule.steps.iter().zip(&trace.steps).filter(|it| provokes(it.0));
    schedule.noise.is_some()
        || faults.any(|(_, record)| record.ran_at.is_some_and(|at| is_earlier(at.time)))
}

fn stop_of<O>(node: NodeId) -> Action<O> {
    Action::Fault(Fault::Stop { node: node.into() })
}

const fn is_rolling_restart<O>(step: &Step<O>) -> bool {
    matches!(step.action, Action::Fault(Fault::RollingRestart { .. }))
}

/// The steps up to a suspicion, if its node goes down later, which ends it.
fn before_restart<N: Node>(
    (schedule, trace): (&Schedule<Op<N>>, &Trace<N>),
    suspect: &Warning,
) -> Option<Schedule<Op<N>>> {
    let at = suspect
        .at
        .filter(|_| matches!(suspect.kind, WarningKind::Exception | WarningKind::BusyLoop))?;
    let downs = || trace.remarks.processes.life_changes.iter().filter(|it| it.down.is_some());
    downs().find(|it| it.node == suspect.node && it.at.time >= at)?;
    let times =
        || trace.steps.iter().map(|it| it.ran_at.map(|ran| ran.time).filter(|ran| *ran < at));
    let mut earlier = schedule.filter_steps(&Vec::from_iter(times().map(|it| it.is_some())));
    earlier.timing.linger += at.since(times().flatten().max().unwrap_or(Time::ZERO));
    // A rolling restart would go on to the node, so only its latest stop remains.
    let latest = downs().rfind(|it| it.at.time < at).map(|it| it.node);
    if let Some((step, node)) =
        earlier.steps.iter_mut().rfind(|it| is_rolling_restart(it)).zip(latest)
    {
        step.action = stop_of(node);
    }
    Some(earlier)
}

/// The schedule that gives a suspicion this much time to end. `None` if no schedule can settle it.
fn with_wait<N: Node>(
    (schedule, trace): (&Schedule<Op<N>>, &Trace<N>),
    suspect: &Warning,
    wait: Duration,
) -> Option<Schedule<Op<N>>> {
    let mut longer = before_restart((schedule, trace), suspect).unwrap_or_else(|| schedule.clone());
    match suspect.kind {
        // A node may wait for its peers before it ends, so its stop must be the only fault.
        WarningKind::ForcedStop => {
            let stop = schedule.steps.iter().zip(&trace.steps).position(|(step, record)| {
                let is_stop = fault_kind(step) == Some(FaultKind::Stops);
                is_rolling_restart(step) || (is_stop && record.node == Some(suspect.node))
            })?;
            let is_kept =
                |(index, step)| index == stop || (index < stop && fault_kind(step).is_none());
            let kept: Vec<bool> = schedule.steps.iter().enumerate().map(is_kept).collect();
            longer.steps[stop].action = stop_of(suspect.node);
            longer = Schedule { noise: None, ..longer.filter_steps(&kept) };
            longer.timing.settle += wait;
        }
        kind if kind == WarningKind::Traffic || kind.is_leak() => {
            longer.timing.linger = longer.timing.linger.max(wait);
        }
        _ => longer.header.idle = schedule.header.idle.max(Some(wait)),
    }
    Some(longer)
}

fn prove(suspect: &Warning, proof: &str) -> Warning {
    let mut warning = suspect.clone().with_weight(Weight::Proof);
    warning.text = format!("{}. {proof}", warning.text);
    warning
}

impl<N: Node> Subject<N> {
    /// Completes the warnings of a run, or returns a longer run of its steps that breaks a property.
    pub(super) fn settle_suspicions(
        &self,
        schedule: &Schedule<Op<N>>,
        (recording, mode): (Recording, RunMode<'_>),
        mut trace: Trace<N>,
    ) -> Trace<N> {
        if trace.remarks.warnings.is_empty() && trace.remarks.symptoms.suspicions.is_empty() {
            return trace;
        }
        for index in 0..trace.remarks.warnings.len() {
            let warning = &trace.remarks.warnings[index];
            if warning.weight == Weight::NeedsFault && !follows_fault(warning, schedule, &trace) {
                trace.remarks.warnings[index].weight = Weight::Proof;
            }
        }
        let mode = match mode {
            _ if !self.capabilities().controls_events() => return trace,
            RunMode::UpTo(_)
            | RunMode::Quiescing(_)
            | RunMode::Inspected(..)
            | RunMode::Captured(_) => {
                return trace;
            }
            RunMode::EndingEarly(_) => RunMode::Whole,
            _ => mode,
        };
        let needing_fault =
            trace.remarks.warnings.iter().filter(|it| it.weight == Weight::NeedsFault);
        let is_open = |it: &&Warning| {
            matches!(
                self.promises.warning_levels.of(it.kind),
                WarningLevel::Auto | WarningLevel::Deny
            )
        };
        let open: Vec<Warning> =
            needing_fault.chain(suspects(&trace)).filter(is_open).cloned().collect();
        if open.is_empty() || !self.can_still_fail(&trace, schedule.nodes) {
            return trace;
        }
        // A further run counts only if it breaks a property.
        let mut further = Subject { events_max: None, ..self.clone() };
        further.promises.warning_levels = WarningLevels::all(WarningLevel::Warn);
        let stuck = WarningKind::StuckFollower;
        further.promises.warning_levels.set(stuck, self.promises.warning_levels.of(stuck));
        for suspect in &open {
            let outcome = match suspect.weight {
                Weight::NeedsFault => further.try_without_faults(schedule, suspect),
                _ => further.wait_for_end((schedule, &trace), (recording, mode), suspect),
            };
            match outcome {
                Outcome::Cleared => {}
                Outcome::Proven(mut proof) => {
                    proof.at = suspect.at;
                    proof.add_to(&mut trace.remarks.warnings);
                    if !self.can_still_fail(&trace, schedule.nodes) {
                        break;
                    }
                }
                Outcome::Harmful(longer) => return *longer,
                Outcome::Unknown(reason) => trace.remarks.doubts.push(format!(
                    "{suspect}, and the run to see whether that is a bug has no verdict: {reason}"
                )),
            }
        }
        trace
    }

    /// Whether a further failure would change the verdict of a run.
    fn can_still_fail(&self, trace: &Trace<N>, nodes: u32) -> bool {
        match self.judge(&observe(trace, nodes), true) {
            RunVerdict::Broken(found) => self.is_passed_over(&found.failure),
            _ => !matches!(trace.end, End::Unreliable { .. }),
        }
    }

    fn try_without_faults(&self, schedule: &Schedule<Op<N>>, suspect: &Warning) -> Outcome<N> {
        let kept: Vec<bool> = schedule.steps.iter().map(|it| !provokes(it)).collect();
        let calm = Schedule { noise: None, ..schedule.filter_steps(&kept) };
        let trace = self.execute(&calm, self.fast_recording(), RunMode::Whole);
        let is_same = |it: &Warning| it.is_like(suspect) && it.weight >= Weight::NeedsFault;
        match trace.end {
            _ if trace.remarks.warnings.iter().any(is_same) => {
                Outcome::Proven(prove(suspect, "That also happens without any fault"))
            }
            End::Unreliable { reason } => Outcome::Unknown(reason),
            _ => Outcome::Cleared,
        }
    }

    /// Repeats a run with ever longer waits, for as long as it has the suspicion.
    fn wait_for_end(
        &self,
        (schedule, first): (&Schedule<Op<N>>, &Trace<N>),
        (recording, mode): (Recording, RunMode<'_>),
        suspect: &Warning,
    ) -> Outcome<N> {
        let is_cut = before_restart((schedule, first), suspect).is_some();
        let waits = match suspect.kind {
            WarningKind::BusyLoop => BUSY_WAITS,
            kind if kind == WarningKind::Traffic || kind.is_leak() => &[PATIENCE],
            WarningKind::Exception
                if !is_cut && self.lost_work(schedule, first, suspect).is_none() =>
            {
                return Outcome::Cleared;
            }
            _ => WAITS,
        };
        let (mut subject, mut outcome) = (self.clone(), Outcome::Cleared);
        for &wait in waits {
            let Some(longer) = with_wait((schedule, first), suspect, wait) else { break };
            let is_stop = suspect.kind == WarningKind::ForcedStop;
            subject.options.extra_grace = if is_stop { wait } else { Duration::ZERO };
            let trace = subject.execute(&longer, self.fast_recording(), mode);
            // Only a run with all steps can take the place of the first.
            if !is_stop && !is_cut && self.is_harmful(&trace, schedule.nodes) {
                return Outcome::Harmful(Box::new(subject.execute(&longer, recording, mode)));
            }
            if let End::Unreliable { reason } | End::LimitReached { what: reason } = &trace.end {
                return Outcome::Unknown(reason.clone());
            }
            let is_same = |it: &&Warning| it.kind == suspect.kind && it.node == suspect.node;
            let is_current =
                |it: &&Warning| it.kind != WarningKind::BusyLoop || it.at == Some(trace.ended.time);
            let found = suspects(&trace)
                .filter(is_same)
                .filter(is_current)
                .min_by_key(|it| !it.is_like(suspect));
            let state = match suspect.kind {
                WarningKind::Exception => self.lost_work(&longer, &trace, suspect),
                kind if kind.is_leak() => Some("nothing frees the surplus".to_owned()),
                _ => Some("that has not ended".to_owned()),
            };
            let Some((found, state)) = found.zip(state) else { return Outcome::Cleared };
            let proof = format!(
                "In a run that {}waits for {} s, {state}",
                if is_cut { "has no later step and " } else { "" },
                wait.as_secs()
            );
            outcome = match trace.ended.time.since(Time::ZERO) < wait {
                true => Outcome::Unknown("it had too many events to wait for so long".to_owned()),
                false => Outcome::Proven(prove(found, &proof)),
            };
        }
        outcome
    }

    /// Whether a further run has a failure that is no warning. The denied kinds have properties of their own.
    fn is_harmful(&self, trace: &Trace<N>, nodes: u32) -> bool {
        let violations = self.violations(&observe(trace, nodes));
        violations.iter().any(|it| {
            it.failure.wide_clause() != DENIED_WARNING && !self.is_passed_over(&it.failure)
        })
    }

    /// Describes what the node of an error no longer does at the end of a run, although it does so without steps.
    fn lost_work(
        &self,
        schedule: &Schedule<Op<N>>,
        trace: &Trace<N>,
        error: &Warning,
    ) -> Option<String> {
        let (workers, remarks) = (&trace.remarks.symptoms.workers, &trace.remarks);
        let count = |it: &Workers| if error.is_of_child { it.processes } else { it.threads };
        let own = count(workers.get(&error.node)?);
        let all = self.usual_activity(schedule);
        let usual = all.get(&error.node)?;
        let calm_since = error.at.max(remarks.ending.quiesced_at)? + CLOSING_TIME;
        let sends = |id: &NodeId| remarks.symptoms.idle.last_sent(*id) > calm_since;
        // Another node may have taken over a role, so the whole cluster must do less too.
        let cluster = || workers.keys().filter_map(|id| all.get(id));
        let has_fewer_workers =
            workers.values().map(count).sum::<u64>() < cluster().map(|it| count(&it.workers)).sum();
        let has_fewer_senders =
            workers.keys().filter(|id| sends(id)).count() < cluster().filter(|it| it.sends).count();
        let (noun, expected) =
            (if error.is_of_child { "processes" } else { "threads" }, count(&usual.workers));
        if own < expected && has_fewer_workers {
            Some(format!(
                "its {noun} stay at {own}, whereas it has {expected} in a run without steps"
            ))
        } else if usual.sends && !sends(&error.node) && has_fewer_senders {
            Some(
                "it sends nothing any more, whereas it keeps sending in a run without steps"
                    .to_owned(),
            )
        } else {
            None
        }
    }

    /// The activity at the end of a run with the settings and the idle time of this schedule, but without steps.
    fn usual_activity(&self, like: &Schedule<Op<N>>) -> BTreeMap<NodeId, Activity> {
        let mut quiet: Schedule<Op<N>> =
            Schedule { timing: self.shape.timing, ..Schedule::new(like.nodes) };
        quiet.timing.settle = quiet.timing.settle.max(like.timing.settle);
        quiet.header.version = like.header.version;
        quiet.header.settings = like.header.settings.clone();
        let idle = like.header.idle.unwrap_or_default().max(WAITS[0]);
        quiet.header.idle = Some(idle);
        let known = || self.usual_activity.lock().unwrap_or_else(PoisonError::into_inner);
        let key = quiet.to_string();
        if let Some(activity) = known().get(&key) {
            return activity.clone();
        }
        let trace = self.execute(&quiet, self.fast_recording(), RunMode::Whole);
        let middle = trace.remarks.ending.quiesced_at.unwrap_or(Time::ZERO) + idle / 2;
        let of_node = |(id, workers): (&NodeId, &Workers)| {
            (
                *id,
                Activity {
                    workers: *workers,
                    sends: trace.remarks.symptoms.idle.last_sent(*id) > middle,
                },
            )
        };
        let activity: BTreeMap<_, _> = trace.remarks.symptoms.workers.iter().map(of_node).collect();
        if !matches!(trace.end, End::Unreliable { .. }) {
            known().insert(key, activity.clone());
        }
        activity
    }
}
