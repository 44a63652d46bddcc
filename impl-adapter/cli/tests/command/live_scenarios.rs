//! Tests that scenarios on real sockets and timers end with the same verdict as in the simulator. A
//! run is inconclusive if the host stalled; for membership groups, which need no disk, that must be
//! rare.
//!
//! All scenarios run in parallel, each on its own thread that is mostly idle. So the whole test
//! takes as long as the longest one.

use schism::check::{Check, CheckVerdict, RunVerdict};
use schism::{NodeId, Schedule, check};
use schism_cli::live_scenarios::run_scenarios;
use schism_commands::{LiveOptions, LiveScenario};
use schism_core::built_in::Scenario;
use schism_core::campaign::StopFlag;
use schism_foca::Config;
use schism_foca::member::{Member, boot};
use schism_live::MemoryTransport;
use schism_live::cluster::{LiveCluster, Settings, unsupported_reason};
use schism_simulator::{Op, Recording, execute};
use std::time::Duration;

type Script = Schedule<Op<Member>>;

fn members() -> Check<Member> {
    check(boot(Config::default())).nondeterministic()
}

fn script(scenario: &Scenario) -> Script {
    let script: Script = scenario.text.parse().expect("it is shipped");
    assert_eq!(unsupported_reason(&script), None, "{}", scenario.name);
    script
}

/// The verdict of the simulator for a scenario.
fn simulated(script: &Script) -> RunVerdict {
    let recording = Recording { fault_timeline: true, ..Recording::default() };
    let trace = execute(script, &boot(Config::default()), recording);
    members().judge(&trace, script.nodes, true)
}

fn all(target: &str) -> Vec<&'static Scenario> {
    let all: Vec<_> =
        schism_cli::scenarios().filter(|scenario| scenario.target == target).collect();
    assert!(all.len() >= 10);
    all
}

/// Runs these scenarios in parallel and returns the inconclusive ones, in which the host stalled.
/// The others must pass, as they do in the simulator.
fn on_sockets(
    scenarios: &[(&'static Scenario, usize)],
    over: &str,
    speed: f64,
) -> Vec<(&'static Scenario, usize)> {
    let plays: Vec<LiveScenario> = scenarios
        .iter()
        .map(|(scenario, nth)| LiveScenario {
            target: scenario.target.to_owned(),
            name: format!("live:{}/{} {nth}", scenario.target, scenario.name),
            text: scenario.text.to_owned(),
        })
        .collect();
    let live = LiveOptions {
        over: over.to_owned(),
        speed,
        jobs: plays.len(),
        save: None,
        limits: Vec::new(),
        refines: false,
        stop: StopFlag::default(),
    };
    let mut unknown = Vec::new();
    run_scenarios(&plays, &live, &mut |place, result| {
        let seen = result.unwrap_or_else(|error| panic!("{}: {error}", plays[place].name));
        let checked = &seen.scenario.checked;
        match checked.verdict {
            CheckVerdict::Unknown if checked.report.contains("the host stalled") => {
                println!("{}: {:?} late", plays[place].name, seen.longest_delay);
                unknown.push(scenarios[place]);
            }
            outcome => assert_eq!(outcome, CheckVerdict::Pass, "{}", checked.report),
        }
        assert!(!seen.scenario.answers.is_empty(), "{}", checked.report);
    });
    unknown
}

#[test]
#[ignore = "needs real time and a minute"]
fn soak_scenarios_on_real_sockets_end_as_in_the_simulation() {
    let twice: Vec<_> =
        all("foca").into_iter().flat_map(|scenario| [(scenario, 1), (scenario, 2)]).collect();
    for (scenario, _) in &twice {
        assert_eq!(simulated(&script(scenario)), RunVerdict::Held, "{}", scenario.name);
    }
    let runs = twice.len();
    let mut unknown = on_sockets(&twice, "udp", 1.0);
    if unknown.len() * 20 > runs {
        // The machine was busy, so repeat the inconclusive ones.
        unknown = on_sockets(&unknown, "udp", 1.0);
    }
    let names: Vec<_> = unknown.iter().map(|(scenario, _)| scenario.name).collect();
    assert!(unknown.len() * 20 <= runs, "the host stalled in more than 1 of 20: {names:?}");
}

#[test]
#[ignore = "needs real time and a minute"]
fn soak_scenarios_with_real_disks_pass_or_are_inconclusive() {
    let once: Vec<_> = all("raft-rs").into_iter().map(|scenario| (scenario, 1)).collect();
    // The speed of the disk is not under test, so the number of inconclusive runs doesn't matter.
    on_sockets(&once, "tcp", 1.5);
}

#[tokio::test(start_paused = true)]
async fn scenarios_in_memory_end_as_in_the_simulation_and_take_no_time() {
    for scenario in all("foca") {
        let script = script(scenario);
        let ids = (1..=script.nodes).map(NodeId);
        let ends = MemoryTransport::network(ids, Duration::from_millis(5));
        let folder = std::env::temp_dir().join(format!("schism-memory-{}", std::process::id()));
        let cluster = LiveCluster::start(members(), ends, &folder, Settings::default());
        let mut cluster = cluster.expect("it can be started");
        cluster.run_schedule(&script).await.expect("its files can be written");
        let (trace, ruling) = cluster.finish();
        // Members store nothing on disk, so the folder contains only empty directories.
        std::fs::remove_dir_all(folder).expect("it was made");
        assert_eq!(
            (ruling, simulated(&script)),
            (RunVerdict::Held, RunVerdict::Held),
            "{}",
            scenario.name
        );
        let expects = |step: &&schism_core::schedule::Step<_>| {
            matches!(step.action, schism_core::schedule::Action::Expect(_))
        };
        // All expectations of the scenario were judged, and every step had an effect.
        assert_eq!(trace.expectations.entries.len(), script.steps.iter().filter(expects).count());
        assert!(trace.steps.iter().all(|step| step.took_effect), "{}", scenario.name);
    }
}
