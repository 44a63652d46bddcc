//! Tests that each mutant fails its known schedule, and that the correct adapter passes it.

use super::{Mutant, all, find};
use crate::Config;
use crate::raft_rs::{Server, boot};
use crate::tests::failures;
use schism::spec::map::Op;
use schism::verdict::{Failure, Verdict};
use schism::{Schedule, check};
use schism_core::warning::WarningKind;
use schism_properties::judge::Property;
use schism_properties::judge::refines::Refines;
use schism_protocols::Raft;
use schism_recording::observation::observe;
use schism_search::saved_failure::SavedFailure;
use schism_simulator::{Boot, Recording, execute};

fn parse(text: &str) -> Schedule<Op> {
    text.parse().expect("the schedule is well-formed")
}

/// All properties that a run of this schedule violates. `refines` adds the comparison with the Raft
/// model.
fn failures_of(schedule: &Schedule<Op>, boot: Boot<'_, Server>, refines: bool) -> Vec<Failure> {
    let recording =
        Recording { stable_leaders: true, detailed_facts: refines, ..Recording::default() };
    let trace = execute(schedule, boot, recording);
    let mut shown = failures(&trace, schedule.nodes);
    let seen = observe(&trace, schedule.nodes);
    if refines && let Verdict::Fail(violation) = Refines::new(Raft).judge(&seen) {
        shown.push(violation.failure);
    }
    shown
}

#[test]
fn every_mutant_shows_in_a_schedule_of_its_known_length() {
    for mutant in all() {
        let id = mutant.info.id;
        let schedule = parse(mutant.info.known_schedule);
        assert_eq!(schedule.steps.len(), mutant.info.known_steps, "{id}");
        let refined = mutant.needs_raft_model();
        let shown = failures_of(&schedule, &mutant.boot(Config::default()), refined);
        let failure = SavedFailure::parse(mutant.info.known_schedule)
            .failure
            .expect("the file says how it fails");
        assert!(shown.contains(&failure), "{id}: {shown:?}");
        assert!(shown.iter().all(|shown| mutant.info.is_revealed_by(shown)), "{id}: {shown:?}");
    }
}

#[test]
fn three_mutants_fail_only_the_raft_model() {
    let refined: Vec<&Mutant> = all().iter().filter(|mutant| mutant.needs_raft_model()).collect();
    assert_eq!(
        refined.iter().map(|mutant| mutant.info.id).collect::<Vec<_>>(),
        ["SM17", "SM18", "SM19"]
    );
    for mutant in refined {
        let schedule = parse(mutant.info.known_schedule);
        let shown = failures_of(&schedule, &mutant.boot(Config::default()), true);
        let failure = SavedFailure::parse(mutant.info.known_schedule)
            .failure
            .expect("the file says how it fails");
        assert_eq!(shown, [failure], "{}", mutant.info.id);
    }
}

#[test]
fn the_correct_adapter_passes_the_schedules_of_all_mutants() {
    for mutant in all() {
        let shown =
            failures_of(&parse(mutant.info.known_schedule), &boot(mutant.correct_config()), true);
        assert_eq!(shown, [], "{}", mutant.info.id);
    }
}

#[test]
fn protocol_warnings_notice_planted_bugs_and_not_the_correct_adapter() {
    let warnings = |schedule: &str, boot: Boot<'_, Server>| -> Vec<WarningKind> {
        let trace = execute(&parse(schedule), boot, Recording::default());
        trace.remarks.warnings.iter().map(|warning| warning.kind).collect()
    };
    let old_entries =
        "nodes 3 quiet survives crashes partitions; @0ms crash n3; @elected isolate n1
                       @+0ms c1 -> leader put k3 24; @+0ms c0 -> leader put k3 26
                       @+0ms c1 -> leader put k1 27; @+400ms heal";
    let two_changes = "nodes 5 quiet survives disturb:add-voter:1..5
                       @elected +50ms disturb leader add-voter 4; @+0ms disturb leader add-voter 5";
    let missed_entry =
        "nodes 3 quiet survives crashes; @elected +50ms crash n1; @+0ms c0 -> leader put k1 1";
    for (id, schedule, kind) in [
        ("PM12", None, WarningKind::StaleVote),
        ("SM18", Some(old_entries), WarningKind::OldTermCommit),
        ("SM08", Some(two_changes), WarningKind::OverlappingChange),
        ("PM19", Some(missed_entry), WarningKind::StuckFollower),
    ] {
        let mutant = find(id).expect("it is listed");
        let schedule = schedule.unwrap_or(mutant.info.known_schedule);
        let raised = warnings(schedule, &mutant.boot(Config::default()));
        assert!(raised.contains(&kind), "{id}: {raised:?}");
        assert_eq!(warnings(schedule, &boot(mutant.correct_config())), [], "{id}");
    }
}

#[test]
fn mutants_are_listed_once_and_in_order() {
    assert!(all().windows(2).all(|pair| pair[0].info.id < pair[1].info.id));
    let name = |word| find(word).map(|mutant| mutant.info.name);
    assert_eq!(name("PM09"), Some("leader-local-read"));
    assert_eq!(name("leader-local-read"), Some("leader-local-read"));
}

#[test]
fn a_refused_write_that_changes_nothing_does_not_survive_shrinking() {
    let schedule = parse(
        "nodes 3  quiet  survives partitions
         @10ms           c2 -> n1  delete k1
         @elected +15ms  isolate n2
         @elected        c0 -> leader  put k1 81
         @acked 3        c1 -> n2  get k1",
    );
    let mutant = find("leader-local-read").expect("it is listed");
    let cases = check(mutant.boot(Config::default())).linearizable().into_cases();
    let found = cases.expect("the check is valid").shrink(&schedule).expect("it fails");
    assert_eq!(found.violation.failure.to_string(), "linearizable: stale read");
    assert_eq!(found.schedule.steps.len(), 3, "{}", found.schedule);
}
