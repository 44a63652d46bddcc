//! Tests of shrinking if the nodes flood the network, so that each run has very many events.

use super::with_short_runs;
use crate::check::{Check, CheckVerdict, check};
use crate::engine::execute::Engine;
use crate::engine::execute::repeats::find_violation;
use schism_core::fault::Nemesis;
use schism_core::node::{Event, Io, Node};
use schism_history::spec::kv::PutGet;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_properties::judge::Property;
use schism_recording::observation::Observation;
use schism_recording::trace::End;

/// A node that sends each message back. It answers requests without doing anything.
struct Echo {
    has_restarted: bool,
}

/// Number of messages that each node sends when it starts.
const MESSAGES: usize = 50;

fn boot(io: &mut Io<Echo>) -> Echo {
    let peers = io.peers();
    io.send_all(peers.iter().cycle().take(MESSAGES).map(|peer| (*peer, ())));
    Echo { has_restarted: io.incarnation() > 0 }
}

impl Node for Echo {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = bool;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Message { from, .. } => io.send(from, ()),
            Event::Request { id, .. } => io.ok(id, None),
            _ => {}
        }
    }

    fn view(&self) -> bool {
        self.has_restarted
    }
}

/// Fails only in a run that is cut off.
struct NotCutOff;

impl Property<Echo> for NotCutOff {
    fn name(&self) -> &str {
        "not cut off"
    }

    fn judge(&self, observation: &Observation<'_, Echo>) -> Verdict {
        if !matches!(observation.end, End::LimitReached { .. }) {
            return Verdict::Pass;
        }
        Verdict::Fail(Violation {
            failure: Failure { property: "not cut off".to_owned(), clause: String::new() },
            headline: String::new(),
            explanation: String::new(),
            rule: String::new(),
            at: observation.ended.time,
            nodes: Vec::new(),
            operations: Vec::new(),
        })
    }
}

fn echo() -> Check<Echo> {
    let mut check = check(boot)
        .survives(Nemesis::new().crashes())
        .always("never restarts", |has_restarted| !has_restarted)
        .property(NotCutOff)
        .cases(100)
        .seed(1)
        .named("echo");
    check.settings().save = None;
    check
}

#[test]
fn runs_end_soon_after_the_failure_while_a_schedule_is_shrunk() {
    let engine = echo().engine();
    let schedule = engine
        .subject
        .parse(
            "nodes 3 survives crashes
        @10ms crash n1; @20ms restart n1; @3s crash n2",
        )
        .expect("a schedule");
    let violation = find_violation(&engine, &schedule).expect("n1 restarts");
    let short_runs = with_short_runs(&engine, &schedule, &violation.failure).expect("a long run");
    let events = |engine: &Engine| {
        engine.subject.run(&schedule, engine.subject.fast_recording()).counts.events
    };
    assert!(events(&short_runs) < events(&engine) / 2, "{}", events(&engine));
    assert_eq!(find_violation(&short_runs, &schedule), Some(violation));
}

#[test]
#[ignore = "needs real time: its cases are long"]
fn a_failure_that_only_a_short_run_shows_is_not_reported() {
    let report = echo().try_run(&mut |_| {}).expect("a check that can be done");
    assert_eq!(report.verdict, CheckVerdict::Fail, "{}", report.report);
    assert_eq!(report.property.as_deref(), Some("always"));
    assert_eq!(report.counterexample.map(|found| found.steps), Some(1), "{}", report.report);
}
