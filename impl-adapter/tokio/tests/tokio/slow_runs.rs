//! Tests the time limits of cases.

use crate::{forever, hunt, program, program_with};
use schism::check::CheckVerdict;
use schism::warning::{WarningKind, WarningLevel};
use schism_tokio::Setup;
use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

#[test]
#[ignore = "needs real time"]
fn the_limit_of_a_case_counts_cpu_time_and_can_be_set() {
    static HAS_ENDED: AtomicBool = AtomicBool::new(false);
    let search = |work: fn()| {
        let start = Instant::now();
        let check = program(async |_| forever().await).nodes(1).always("slow", move |_| {
            while start.elapsed() < Duration::from_secs(2) && !HAS_ENDED.load(Relaxed) {
                work();
            }
            true
        });
        let mut check = check.case_timeout(Duration::from_millis(500)).cases(1).seed(1);
        check.settings.save = None;
        check.try_run(&mut |_| {}).map(|result| result.verdict).map_err(|error| error.to_string())
    };
    assert_eq!(search(|| std::thread::sleep(Duration::from_millis(20))), Ok(CheckVerdict::Pass));
    let error = search(|| {
        while !HAS_ENDED.load(Relaxed) {
            std::hint::spin_loop();
        }
    })
    .unwrap_err();
    HAS_ENDED.store(true, Relaxed);
    assert!(error.starts_with("case 1 has not ended after 0.5 s of CPU time"), "{error}");
    assert!(
        error.contains("`.case_timeout(..)`") && error.contains("PROPTEST_RNG_SEED=1"),
        "{error}"
    );
}

#[test]
fn the_limit_for_computing_can_be_set() {
    let setup = || Setup::new().computing_limit(Duration::from_millis(100));
    let main = async |_| (0..u64::MAX).for_each(|step| _ = black_box(step));
    let accepting = program_with(setup(), main).warning(WarningKind::BusyLoop, WarningLevel::Warn);
    let result = hunt(accepting, 1);
    assert_eq!(result.verdict, CheckVerdict::Pass);
    assert!(result.report.contains("busy-loop: n1"), "{}", result.report);

    let silent = async |_, _| {
        crate::forever().await;
        Ok(None.into())
    };
    let check = setup().check::<crate::PutGet>(main, silent);
    let end = format!("{:?}", crate::run(&check, "nodes 1 quiet settle 1s").end);
    assert!(end.starts_with("Unreliable") && end.contains("for 0.1 CPU seconds"), "{end}");
}
