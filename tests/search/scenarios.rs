//! The shipped scenarios: each passes on the target that it was written for, and fails on targets
//! that break one of its expectations.

use crate::cli::schism;
use schism::check;
use schism::check::CheckVerdict;
use serde_json::Value;

fn schism_json(words: &[&str]) -> (u8, Value) {
    let (code, out, err) = schism(&[words, &["--json"]].concat());
    let value = serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error}:\n{out}{err}"));
    (code, value)
}

#[test]
fn each_scenario_passes_on_its_target_and_reports_each_expectation() {
    for scenario in schism_cli::scenarios() {
        let name = format!("scenario:{}/{}", scenario.target, scenario.name);
        let (code, report) = schism_json(&["check", &name]);
        assert_eq!((code, report["verdict"].as_str()), (0, Some("pass")), "{name}: {report}");
        let report = &report["scenario"];
        let expected = scenario.text.matches(" expect ").count();
        let answers = report["expectations"].as_array().expect("a list");
        assert_eq!(answers.len(), expected, "{name}");
        assert!(answers.iter().all(|answer| answer["held"] == true), "{name}: {answers:?}");
        assert_eq!(report["idle"].as_array().map(Vec::len), Some(0), "{name}: {}", report["idle"]);
    }
}

#[test]
fn variations_of_scenarios_raise_no_false_alarms() {
    let step = schism_test_scale::by_scale(60, 6, 1);
    for scenario in schism_cli::scenarios().step_by(step) {
        let name = format!("scenario:{}/{}", scenario.target, scenario.name);
        let words = ["check", &name, "--vary", "--cases", "60", "--seed", "11", "--no-save"];
        let (code, report) = schism_json(&words);
        assert_eq!((code, report["verdict"].as_str()), (0, Some("pass")), "{name}: {report}");
        let kept = &report["scenario"]["kept"];
        assert_eq!(kept["cases"], 60);
        let whole = kept["cases_with_all"].as_u64().unwrap_or(0);
        assert!((20..=45).contains(&whole), "{name}: {whole}");
    }
}

#[test]
#[ignore = "needs some seconds"]
fn soak_a_mutant_fails_the_expectation_that_it_breaks() {
    for (scenario, target, clause) in [
        // Without check-quorum, an isolated leader does not step down.
        ("leader-isolation", "raft-rs-plain", "the leader steps down"),
        ("minority-partition", "mutant:SM19", "writes are acknowledged"),
        ("follower-isolation", "mutant:PM13", "writes are acknowledged"),
    ] {
        let name = format!("scenario:raft-rs/{scenario}");
        let (code, report) = schism_json(&["check", &name, "--on", target, "--no-save"]);
        assert_eq!(code, 1, "{scenario} on {target}: {report}");
        assert_eq!(report["property"], "scenario", "{scenario} on {target}: {report}");
        assert_eq!(report["clause"], clause, "{scenario} on {target}");
        assert_eq!(report["target"], format!("scenario:{target}/{scenario}"));
    }
}

#[test]
fn congestion_reveals_each_mutant_of_foca() {
    // The last one floods the network, which takes seconds.
    let mutants =
        ["refuted-too-weakly", "dead-forgotten", "updates-not-sent", "down-notice-ignored"];
    for mutant in mutants.into_iter().take(schism_test_scale::by_scale(1, 3, 4)) {
        let on = format!("mutant:{mutant}");
        let (code, out, _) =
            schism(&["check", "scenario:foca/network-congestion", "--on", &on, "--no-save"]);
        assert_eq!(code, 1, "{out}");
    }
}

#[test]
#[ignore = "needs some seconds"]
fn soak_members_that_never_contact_lost_ones_stay_separated() {
    let healthy = schism_foca::Config::default();
    // Members announce themselves to lost ones only every 1,000 s, which is longer than the
    // scenario.
    let idle = schism_foca::Config { announce_to_down_every: 10_000, ..healthy };
    let scenario = schism_cli::find_scenario("foca", "clean-partition").expect("it is shipped");
    let stage =
        |config| check(schism_foca::member::boot(config)).run_scenario("cut", scenario.text);
    let staged = stage(healthy).expect("it can be read");
    assert_eq!(staged.checked.verdict, CheckVerdict::Pass, "{}", staged.checked.report);
    let staged = stage(idle).expect("it can be read");
    let held: Vec<_> = staged.answers.iter().map(|answer| answer.met).collect();
    assert_eq!(
        held,
        [Some(true), Some(true), Some(true), Some(false)],
        "{}",
        staged.checked.report
    );
    assert_eq!(staged.checked.clause.as_deref(), Some("membership view"));
}

#[test]
fn scenarios_are_found_by_name_and_typos_are_reported() {
    let (code, out, _) = schism(&["check", "scenario:flapping-partition"]);
    assert_eq!(code, 0, "{out}");
    for words in [
        ": passed, 6 of 6 expectations came true",
        "✓ all follow one leader within 5s",
        " follow n",
        "\n  rate      ",
        "\n  latency   ",
        "\n  recovery  ",
    ] {
        assert!(out.contains(words), "{words}:\n{out}");
    }
    for (words, report) in [
        (&["check", "scenario:leader-crush"][..], "did you mean `scenario:leader-crash`?"),
        (&["check", "scenario:"], "unknown scenario ``"),
        (&["check", "raft-rs", "--vary"], "--vary is for scenarios, such as scenario:all"),
        (&["check", "scenario:leader-crash", "--on", "raft"], "unknown target `raft`"),
    ] {
        let (code, _, err) = schism(words);
        assert!(code == 2 && err.contains(report), "{words:?}: {code} {err}");
    }
    let (_, list) = schism_json(&["list"]);
    let listed = list["scenarios"].as_array().map(Vec::len);
    let known = schism_cli::scenarios().chain(schism_cli::experiments());
    assert_eq!(listed, Some(known.count()));
}

#[test]
fn a_scenario_whose_faults_did_nothing_is_unknown() {
    let stage = |steps: &str| {
        let text = format!(
            "nodes 3  quiet  survives crashes disturb:brownout:1..9\n{steps}\n\
             @+100ms  expect all follow one leader within 5s"
        );
        let check = check(schism_raft::raft_rs::boot(schism_raft::Config::default()));
        check.run_scenario("brownout", &text).expect("it can be read").checked
    };
    assert_eq!(stage("@elected  crash leader").verdict, CheckVerdict::Pass);
    // The nodes don't know this fault, and the claim doesn't name the other one.
    for (step, reason) in [
        ("@elected  disturb n2 brownout 3", "disturb n2 brownout 3: n2 knows no fault brownout"),
        ("@elected  isolate leader", "isolate leader: the fault model does not name partitions"),
    ] {
        let checked = stage(step);
        assert_eq!(checked.verdict, CheckVerdict::Unknown, "{}", checked.report);
        assert!(checked.report.contains(reason), "{}", checked.report);
        assert!(checked.report.contains("unknown   step 1, "), "{}", checked.report);
        assert_eq!(checked.tally.effective_faults(), 0);
    }
}
