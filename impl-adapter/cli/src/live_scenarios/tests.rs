//! Tests that planted bugs are found on real sockets by the properties that they name, and that
//! correct clusters pass under the same faults. Runs on a stalled host are inconclusive, and a bug
//! may stay hidden by chance, so each bug is tested with several scenarios in parallel.

use super::*;
use crate::find_scenario;
use schism::check::CheckVerdict;
use schism_core::campaign::StopFlag;

fn live() -> LiveOptions {
    LiveOptions {
        over: "udp".to_owned(),
        speed: 2.0,
        jobs: 16,
        save: None,
        limits: Vec::new(),
        refines: false,
        stop: StopFlag::default(),
    }
}

fn on(target: &str, family: &str, scenes: &[&str]) -> Vec<LiveScenario> {
    let scenes = scenes.iter().map(|name| (name, find_scenario(family, name)));
    let play = |(name, scene): (&&str, Option<&schism_core::built_in::Scenario>)| LiveScenario {
        target: target.to_owned(),
        name: format!("test:{target}/{name}"),
        text: scene.expect("it is shipped").text.to_owned(),
    };
    scenes.map(play).collect()
}

/// Runs all scenarios and returns the results, except of those that failed because the host
/// stalled.
fn run_conclusive(plays: &[LiveScenario], live: &LiveOptions) -> Vec<LiveResult> {
    let mut told = Vec::new();
    run_scenarios(plays, live, &mut |place, result| {
        let seen = result.unwrap_or_else(|error| panic!("{}: {error}", plays[place].name));
        let report = &seen.scenario.checked.report;
        match seen.scenario.checked.verdict {
            CheckVerdict::Unknown if report.contains("the host stalled") => println!("{report}"),
            _ => told.push(seen),
        }
    });
    told
}

const CUTS: [&str; 4] =
    ["clean-partition", "minority-partition", "asymmetric-partition", "flapping-partition"];

#[test]
#[ignore = "needs real time"]
fn a_planted_bug_is_found_on_real_sockets_by_a_property_that_it_names() {
    let all = [("PM24", "foca"), ("PM10", "raft-rs"), ("PM16", "raft-rs")];
    let mut plays = Vec::new();
    for (id, family) in all {
        plays.extend(on(&format!("mutant:{id}"), family, &CUTS));
    }
    let told = run_conclusive(&plays, &live());
    for (id, _) in all {
        let of = |seen: &&LiveResult| seen.scenario.checked.name.contains(id);
        let found =
            told.iter().filter(of).filter_map(|seen| seen.scenario.checked.property.clone());
        let found: Vec<String> = found.collect();
        let named = |property: &String| {
            let names = caught_by(id).iter();
            names.map(|name| name.split(": ").next().unwrap_or_default()).any(|n| n == property)
        };
        assert!(
            found.iter().all(|property| named(property) || property == "scenario"),
            "{found:?}"
        );
        // Runs on a stalled host decide nothing, so require the bug only if all of them are
        // conclusive.
        let decided = told.iter().filter(of).count();
        assert!(decided < CUTS.len() || found.iter().any(named), "{id}: {found:?}");
    }
}

fn caught_by(id: &str) -> &'static [&'static str] {
    crate::mutants().find(|card| card.id == id).expect("it is known").caught_by
}

#[test]
#[ignore = "needs real time"]
fn soak_a_correct_cluster_passes_on_udp_and_tcp() {
    let healthy = [on("foca", "foca", &CUTS[..1]), on("raft-rs", "raft-rs", &CUTS[..1])].concat();
    for over in ["udp", "tcp"] {
        let folder = std::env::temp_dir().join(format!("schism-{over}-{}", std::process::id()));
        let save = Some(folder.clone());
        let told = run_conclusive(&healthy, &LiveOptions { over: over.to_owned(), save, ..live() });
        for seen in told {
            let checked = &seen.scenario.checked;
            assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
            assert!(seen.scenario.answers.iter().all(|answer| answer.met == Some(true)));
            assert!(seen.scenario.answers.len() >= 4 && checked.tally.effective_faults() > 0);
            assert!(seen.messages[1] > 100);
            let [(_, schedule), rest @ ..] = &seen.files[..] else { panic!("it is saved") };
            let text = fs::read_to_string(schedule).expect("it was written");
            assert!(text.contains("# target  ") && text.contains("expect all"), "{text}");
            // A membership group has no registers, so no history is saved.
            assert_eq!(rest.len(), usize::from(checked.name.contains("raft-rs")));
        }
        fs::remove_dir_all(folder).expect("something was told");
    }
}

#[test]
#[ignore = "needs real time"]
fn a_request_to_stop_ends_the_faults_first() {
    let live = live();
    let stop = live.stop.clone();
    #[expect(clippy::disallowed_methods, reason = "this stands for the user, who presses Ctrl-C")]
    let user = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_secs(1));
        stop.request();
    });
    let text = "nodes 3  quiet  survives partitions
  @0ms    isolate n1
  @100s   expect a leader";
    let (target, name) = ("raft-rs".to_owned(), "test".to_owned());
    let play = LiveScenario { target, name, text: text.to_owned() };
    let seen = run_scenario(&play, &live).expect("it runs");
    user.join().expect("it does not panic");
    // The run ended before its last step.
    assert_eq!(seen.scenario.answers.len(), 0, "{:?}", seen.scenario.answers);
    // The cluster was healed and had to recover, so the properties of the end of a run are judged.
    let report = &seen.scenario.checked.report;
    assert!(!report.contains("the run did not end"), "{report}");
}

#[test]
fn unsupported_scenarios_are_refused_before_they_start() {
    let play = |target: &str, steps: &str| LiveScenario {
        target: target.to_owned(),
        name: "test".to_owned(),
        text: format!("nodes 3  quiet  survives everything\n  @0ms expect a leader\n{steps}"),
    };
    for (target, steps, why) in [
        ("raft-rs", "  @1s power-loss n1\n", "step 2 is not supported on a real cluster"),
        ("raft-rs-grows", "", "raft-rs-grows cannot be run on real sockets"),
        ("mutant:XX", "", "mutant:XX cannot be run on real sockets"),
    ] {
        let error =
            run_scenario(&play(target, steps), &live()).expect_err("it is refused").to_string();
        assert!(error.contains(why), "{error}");
    }
}
