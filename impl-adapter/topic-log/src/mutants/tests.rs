//! Tests that each mutant fails its known schedule, and that the healthy log passes it.

use super::all;
use crate::broker::{Broker, boot};
use crate::spec::Op;
use crate::targets::topic_log_check;
use schism::check::RunVerdict;
use schism::{Io, Schedule};
use schism_search::saved_failure::SavedFailure;

fn verdict(
    boot: impl Fn(&mut Io<Broker>) -> Broker + Send + Sync + 'static,
    schedule: &Schedule<Op>,
) -> RunVerdict {
    topic_log_check(boot).into_cases().expect("the check is valid").judge(schedule)
}

#[test]
fn every_mutant_fails_its_known_schedule_and_the_healthy_log_passes_it() {
    for mutant in all() {
        let id = mutant.info.id;
        let schedule: Schedule<Op> =
            mutant.info.known_schedule.parse().expect("the schedule is well-formed");
        assert_eq!(schedule.steps.len(), mutant.info.known_steps, "{id}");
        let RunVerdict::Broken(found) = verdict(mutant.boot(), &schedule) else {
            panic!("{id} does not fail")
        };
        let known = SavedFailure::parse(mutant.info.known_schedule).failure;
        assert_eq!(Some(&found.failure), known.as_ref(), "{id}");
        assert!(mutant.info.is_revealed_by(&found.failure), "{id}: {}", found.failure);
        assert_eq!(verdict(boot, &schedule), RunVerdict::Held, "{id}");
    }
}
