//! The error of a case that hangs names the code that is to blame.

use super::test_node::Mute;
use crate::check::check;
use schism_core::campaign::{CaseTimeout, Effort, StopFlag, run_with_timeout};
use schism_core::node::Io;
use schism_history::verdict::Verdict;
use schism_properties::judge::Property;
use schism_recording::observation::Observation;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The error if one case hangs in `code`.
fn error_of_hanging(code: impl Fn(fn()) + Send + Sync + 'static) -> String {
    static HANGS: AtomicBool = AtomicBool::new(false);
    HANGS.store(false, Ordering::SeqCst);
    let hang = || {
        HANGS.store(true, Ordering::SeqCst);
        loop {
            std::thread::park();
        }
    };
    // Holds back the first poll, however long the case takes to get there.
    let wait_for_hang = &mut |_| {
        while !HANGS.load(Ordering::SeqCst) {
            std::thread::yield_now();
        }
    };
    let case = move |(): &mut (), _: u64| {
        code(hang);
        false
    };
    let timeout = CaseTimeout { limit: Duration::from_millis(1), ..CaseTimeout::new(true) };
    let one = Effort { cases: 1, time: None, jobs: 1 };
    let stop = StopFlag::default();
    let result = run_with_timeout(&one, &stop, &timeout, || (), case, wait_for_hang);
    result.err().map(|error| error.to_string()).expect("the case hangs")
}

#[test]
fn a_slow_property_is_not_reported_as_a_node_that_hangs() {
    struct Slow(fn());
    impl Property<Mute> for Slow {
        fn name(&self) -> &str {
            "slow"
        }
        fn judge(&self, _: &Observation<'_, Mute>) -> Verdict {
            (self.0)();
            Verdict::Pass
        }
    }
    let judge = |hang| {
        let cases = check(Mute::boot).property(Slow(hang)).into_cases().expect("it is valid");
        let _ = cases.judge(&cases.schedule(1));
    };
    let error = error_of_hanging(judge);
    assert!(error.contains("but the property `slow` is still judging the run"), "{error}");
    let hangs = |hang: fn()| {
        let boot = move |io: &mut Io<Mute>| {
            hang();
            Mute::boot(io)
        };
        let _ = check(boot).into_cases();
    };
    let error = error_of_hanging(hangs);
    assert!(error.contains("a node does not return from handling an event"), "{error}");
    let error = error_of_hanging(|hang| hang());
    assert!(error.contains("no node hangs"), "{error}");
}
