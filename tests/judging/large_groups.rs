//! The views of groups with more members than a `ClusterView` can hold.

use schism::check::RunVerdict;
use schism_foca::{Config, member};

/// Judges a run of 100 members of foca, in which all must notice the crash of n90 within 5 s.
fn judge(config: Config) -> RunVerdict {
    let subject = schism::check(member::boot(config)).subject;
    let text = "nodes 100 quiet linger 0ms survives crashes
                @20s expect all see each other; @20s crash n90; @25s expect all see each other";
    subject.run_and_judge(&subject.parse(text).expect("it is a schedule")).1
}

#[test]
fn the_views_of_100_members_pass_unless_a_failure_is_detected_too_late() {
    let period = Config::default().period * 3;
    assert_eq!(judge(Config { period, ..Config::default() }), RunVerdict::Held);
    let verdict = judge(Config { period: period * 3, ..Config::default() });
    let RunVerdict::Broken(violation) = verdict else { panic!("{verdict:?}") };
    assert!(violation.explanation.contains("n1 sees 100, including n90"), "{violation:?}");
}
