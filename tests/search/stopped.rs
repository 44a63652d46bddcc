//! Tests of checks that are stopped early. A failure found by then is reported and saved, and a
//! search without a failure does not pass.

use crate::bad_input::TempFolder;
use crate::isolated_check;
use crate::nodes::{Store, no_quirk, store};
use schism::check::CheckVerdict;
use schism::judge::Property;
use schism::observation::Observation;
use schism::verdict::{Failure, Violation};
use schism::{Time, Verdict};
use schism_core::campaign::StopFlag;

/// Fails every run with operations, and requests the stop as soon as shrinking has left only a few.
struct StopWhileShrinking(StopFlag);

const STOP_AT_OPERATIONS: usize = 9;

impl Property<Store> for StopWhileShrinking {
    fn name(&self) -> &str {
        "impatient"
    }

    fn judge(&self, observation: &Observation<'_, Store>) -> Verdict {
        let asked = observation.history.operations.iter().filter(|operation| !operation.is_probe());
        let asked = asked.count();
        if asked == 0 {
            return Verdict::Pass;
        }
        if asked <= STOP_AT_OPERATIONS {
            self.0.request();
        }
        Verdict::Fail(Violation {
            failure: Failure { property: "impatient".into(), clause: "asked".into() },
            headline: "something was asked".into(),
            explanation: "It was asked for something.".into(),
            rule: "nothing is to be asked".into(),
            at: Time::ZERO,
            nodes: Vec::new(),
            operations: Vec::new(),
        })
    }
}

#[test]
fn a_failure_is_reported_and_saved_if_shrinking_is_stopped() {
    let folder = TempFolder::new("stopped");
    let mut check = isolated_check(store(no_quirk), "stopped", 10).nodes(1).operations(40..=40);
    check.settings().save = Some(folder.0.clone());
    let stop = check.settings().stop.clone();
    let checked =
        check.property(StopWhileShrinking(stop)).try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(checked.verdict, CheckVerdict::Fail);
    assert!(checked.report.contains("\n  evidence  may not be minimal"), "{}", checked.report);
    let brief = checked.counterexample.expect("there is one");
    assert!((2..=STOP_AT_OPERATIONS).contains(&brief.steps), "{}", brief.schedule);
    let saved = brief.file.and_then(|file| std::fs::read_to_string(file).ok());
    assert!(saved.is_some_and(|text| text.contains(brief.schedule.trim_end())), "it is saved");
}

#[test]
fn a_stopped_hunt_does_not_pass() {
    let mut check =
        isolated_check(store(no_quirk), "stopped", 1_000_000).nodes(1).reaches("never", |_| false);
    check.settings().stop.request();
    let checked = check.try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!((checked.verdict, checked.tally.stopped), (CheckVerdict::Unknown, true));
    assert!(checked.report.starts_with("stopped: STOPPED, unknown   "), "{}", checked.report);
    assert_eq!(checked.vacuous, [""; 0], "too little was tried to say so");
}
