//! Tests that each mutant fails its known schedule, and that the correct member passes it.

use super::all;
use crate::Config;
use crate::member::{Member, boot};
use crate::tests::failure;
use schism::Schedule;
use schism::spec::group::Op;
use schism::verdict::Failure;
use schism_search::saved_failure::SavedFailure;
use schism_simulator::Boot;

fn failure_of(text: &str, boot: Boot<'_, Member>) -> Option<Failure> {
    let schedule: Schedule<Op> = text.parse().expect("the schedule is well-formed");
    failure(&schedule, boot)
}

#[test]
fn every_mutant_shows_in_a_schedule_of_its_known_length() {
    for mutant in all() {
        let schedule: Schedule<Op> =
            mutant.info.known_schedule.parse().expect("the schedule is well-formed");
        assert_eq!(schedule.steps.len(), mutant.info.known_steps, "{}", mutant.info.id);
        let shown = failure_of(mutant.info.known_schedule, &mutant.boot(Config::default()));
        let known = SavedFailure::parse(mutant.info.known_schedule)
            .failure
            .expect("the file says how it fails");
        assert!(mutant.info.is_revealed_by(&known), "{}", mutant.info.id);
        assert_eq!(shown, Some(known), "{}", mutant.info.id);
    }
}

#[test]
fn the_correct_member_passes_the_schedules_of_all_mutants() {
    for mutant in all() {
        assert_eq!(
            failure_of(mutant.info.known_schedule, &boot(Config::default())),
            None,
            "{}",
            mutant.info.id
        );
    }
}

#[test]
fn mutants_are_listed_in_order() {
    assert!(all().windows(2).all(|pair| pair[0].info.id < pair[1].info.id));
}
