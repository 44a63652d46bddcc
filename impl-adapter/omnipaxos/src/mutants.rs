//! Variants of the server with one mistake each in their storage or recovery.

use schism_core::built_in::MutantInfo;

/// A planted bug. [`MUTANTS`] describes each.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    PromiseNotSynced,
    RoundForgotten,
    BatchNotAtomic,
    CacheTrusted,
    TailKept,
    UndecidedDropped,
}

pub(crate) struct Mutant {
    pub info: MutantInfo,
    pub hooks: fn() -> Box<Bug>,
}

pub(crate) const MUTANTS: &[Mutant] = schism_core::mutants! {
    "OM01" "promise-not-synced": "a promise is written but not synced",
        bug: Bug::PromiseNotSynced, nodes: 3, known_steps: 1,
        caught_by: ["reference", "linearizable", "no panic", "converges"];
    "OM02" "round-forgotten": "a restart forgets in which round the log was accepted",
        bug: Bug::RoundForgotten, nodes: 3, known_steps: 2,
        caught_by: ["reference", "linearizable", "no panic", "converges"];
    "OM03" "batch-not-atomic": "the parts of an atomic write are saved one by one",
        bug: Bug::BatchNotAtomic, nodes: 3, known_steps: 2,
        caught_by: ["reference", "linearizable", "no panic", "converges"];
    "OM04" "cache-trusted": "a restart takes all that it can read for durable",
        bug: Bug::CacheTrusted, nodes: 3, known_steps: 4,
        caught_by: ["reference", "linearizable", "no panic", "converges"];
    "OM05" "tail-kept": "a log is not truncated if no new entries follow",
        bug: Bug::TailKept, nodes: 3, known_steps: 2,
        caught_by: ["reference", "linearizable", "no panic", "converges"];
    "OM06" "undecided-dropped": "a restart drops entries that are not known as decided",
        bug: Bug::UndecidedDropped, nodes: 3, known_steps: 2,
        caught_by: ["reference", "linearizable", "no panic", "converges"];
};

#[cfg(test)]
mod tests {
    use super::MUTANTS;
    use crate::cluster_check;
    use schism::check::RunVerdict;
    use schism_search::saved_failure::SavedFailure;

    #[test]
    fn each_mutant_fails_its_known_schedule_and_the_correct_server_passes_it() {
        for mutant in MUTANTS {
            let (name, text) = (mutant.info.name, mutant.info.known_schedule);
            let schedule = text.parse().expect("the schedule is well-formed");
            let judge =
                |bug| cluster_check(bug).into_cases().expect("it is valid").judge(&schedule);
            let RunVerdict::Broken(found) = judge(Some(*(mutant.hooks)())) else {
                panic!("{name} does not fail")
            };
            assert_eq!(Some(found.failure), SavedFailure::parse(text).failure, "{name}");
            assert_eq!(judge(None), RunVerdict::Held, "{name}");
            assert_eq!(schedule.steps.len(), mutant.info.known_steps, "{name}");
        }
    }

    #[test]
    fn a_node_that_the_library_leaves_out_rejoins() {
        for text in [
            include_str!("../found/higher-promise.schedule"),
            include_str!("../found/forgotten-promise.schedule"),
        ] {
            let cases = cluster_check(None).into_cases().expect("it is valid");
            assert_eq!(cases.judge(&text.parse().expect("it is well-formed")), RunVerdict::Held);
        }
    }
}
