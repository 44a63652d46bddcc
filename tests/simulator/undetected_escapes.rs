//! If Schism cannot detect real clocks, files, sockets and threads on a platform, the verdict says so.

use crate::nodes::{no_quirk, store};
use crate::{isolated_check, this_binary};
use schism::Escape;
use schism::check::CheckVerdict;

const VARIABLE: &str = "SCHISM_ALLOW_UNDETECTED";

#[track_caller]
fn assert_verdict(allowed: Escape, verdict: CheckVerdict, text: &str) {
    let check = isolated_check(store(no_quirk), "undetected", 30).nodes(1).linearizable();
    let checked = check.allow_escape(allowed).try_run(&mut |_| {}).expect("it can be checked");
    let report = Vec::from_iter(checked.report.split_whitespace()).join(" ");
    assert_eq!(checked.verdict, verdict, "{report}");
    let actions = ["reads a real clock", "reads a real file", "a real socket", "a real thread"];
    assert!(report.contains(text) && actions.iter().all(|it| report.contains(it)), "{report}");
}

#[test]
fn a_check_is_inconclusive_until_the_test_or_the_environment_accepts_the_missing_guard() {
    let caution = "caution Schism cannot tell whether a node";
    assert_verdict(Escape::Undetected, CheckVerdict::Pass, caution);
    let value = schism::internal::env_var(VARIABLE);
    if value.as_deref() == Some("1") {
        assert_verdict(Escape::Clock, CheckVerdict::Pass, caution);
    } else {
        let advice = "add `.allow_escape(schism::Escape::Undetected)`";
        assert_verdict(Escape::Clock, CheckVerdict::Unknown, advice);
    }
    if std::env::var_os("IS_CHILD").is_none() {
        let thread = std::thread::current();
        let mut child = this_binary();
        child.args(["--exact", thread.name().expect("a test has a name")]).env("IS_CHILD", "1");
        child.env(VARIABLE, if value.as_deref() == Some("1") { "0" } else { "1" });
        let output = child.output().expect("it starts");
        assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    }
}
