//! Continues a run whose facts have broken a model, until a client sees harm. A broken clause is only an early sign, and
//! people who do not know the protocol want to know whether it matters.

use super::saved_failure_of_run;
use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::{begin_reruns, skips_reruns};
use crate::engine::subject::{Subject, work_folder};
use crate::engine::trials::cases::{complete_case, settle_of_cases, with_case_source};
use crate::engine::trials::timeouts::measured_timeouts;
use schism_core::schedule::Schedule;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::verdict::{Failure, Violation};
use schism_recording::observation::observe;
use schism_report::explain::failure_context::{FailureContext, is_about_facts, is_seen_by_clients};
use schism_report::explain::format_count;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::generate::Shape;
use schism_search::generate::episodes::{Scales, Walk};
use schism_search::mutate;
use std::path::PathBuf;

/// Maximum number of continuations.
const RUNS_MAX: u64 = 30;

/// Whether clients can see a failure that the facts of programs have shown.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Harm {
    /// A failure that clients see in the same run, or in a continuation of it.
    pub failure: Option<Failure>,
    /// The saved continuation.
    pub file: Option<PathBuf>,
    /// Number of continuations that were run.
    pub runs: u64,
    /// The same in words.
    pub(crate) text: String,
}

/// `None` if the failure is not about the facts of programs, or if there are no further runs.
pub(crate) fn find_harm(engine: &Engine, context: &FailureContext<'_, AnyNode>) -> Option<Harm> {
    let found = context.counterexample;
    if !is_about_facts(&found.violation.failure) || context.trace.remarks.fact_lines.is_empty() {
        return None;
    }
    if let Some(seen) = context.also_broken.iter().find(|other| is_seen_by_clients(other)) {
        let text = format!("clients see harm in this run: {}", seen.headline);
        return Some(Harm { failure: Some(seen.failure.clone()), file: None, runs: 0, text });
    }
    if !engine.capabilities().repeats || skips_reruns(&engine.subject, &engine.settings) {
        return None;
    }
    let mut reruns = begin_reruns(engine, "find harm that clients see");
    let mut runs = 0;
    while runs < RUNS_MAX
        && !engine.settings.stop.is_requested()
        && (runs == 0 || !reruns.is_out_of_time())
    {
        runs += 1;
        let schedule = continuation(engine, context, runs);
        let (trace, _) =
            engine.subject.run_and_judge_recorded(&schedule, engine.subject.fast_recording());
        if skips_reruns(&engine.subject, &engine.settings) {
            return None;
        }
        let all = engine.subject.violations(&observe(&trace, schedule.nodes));
        let is_same = |other: &Violation| other.failure == found.violation.failure;
        let seen =
            all.iter().find(|other| is_seen_by_clients(other) && other.at >= found.violation.at);
        if let Some(seen) = seen.filter(|_| all.iter().any(is_same)) {
            let text = saved_failure_of_run(
                &engine.subject,
                &engine.settings,
                &schedule,
                seen,
                &trace,
                "",
            )
            .to_text();
            let added = (schedule.steps.len().saturating_sub(found.schedule.steps.len())) as u64;
            return Some(save_harm(&engine.subject, seen, &text, (runs, added)));
        }
        reruns.count();
    }
    let text = format!(
        "no check of what clients see fails in this run, nor in {} of it; that does not rule out harm",
        format_count(runs, "continuation")
    );
    Some(Harm { failure: None, file: None, runs, text })
}

/// The failing schedule with further faults and requests after its failure.
fn continuation(
    engine: &Engine,
    context: &FailureContext<'_, AnyNode>,
    number: u64,
) -> Schedule<AnyOp> {
    let (schedule, violation) =
        (&context.counterexample.schedule, &context.counterexample.violation);
    let shape = &Shape { nodes: schedule.nodes, ..engine.subject.shape.clone() };
    let seed = Seed(0).fork_by_hash(("harm", number));
    let node = seed.draws().pick(&violation.nodes).copied().unwrap_or(NodeId(1));
    let mut continued = with_case_source(&engine.subject, |source| {
        let scales = Scales::new(source, shape, measured_timeouts(engine));
        let walk = Walk::new(source, shape, &scales, (seed, number));
        mutate::continuation(walk, (schedule, &context.trace.steps), (node, violation.at))
    });
    continued.timing.settle = continued.timing.settle.max(settle_of_cases(engine));
    complete_case(engine, continued, Some(schedule), seed)
}

fn save_harm(
    subject: &Subject<AnyNode>,
    seen: &Violation,
    saved: &str,
    (runs, added): (u64, u64),
) -> Harm {
    let folder = work_folder(subject);
    let path = folder.join("harm.schedule");
    let written = std::fs::create_dir_all(&folder)
        .and_then(|()| schism_base::result_file::write(&path, saved));
    let place = match &written {
        Ok(()) => format!("It is saved as {}", path.display()),
        Err(error) => format!("It could not be saved: {error}"),
    };
    let text = format!(
        "clients see harm if the run goes on with {}: {}. {place}",
        format_count(added, "more step"),
        seen.headline
    );
    Harm { failure: Some(seen.failure.clone()), file: written.ok().map(|()| path), runs, text }
}
