//! Describes the mutants and scenarios that adapters ship, so that an adapter needs no command line to list them.
//!
//! A mutant is a variant of a target with a planted bug, which tests whether the properties find it. The ids `PM..`
//! come from a public list of mutants for Raft and similar protocols, so that results can be compared. `SM..` are
//! mistakes that are easy to make in adapters like these.

use schism_history::verdict::Failure;

/// Description of a mutant.
#[derive(Clone, Copy, Debug)]
pub struct MutantInfo {
    /// Its number in a list of mutants: `PM01`. The command line understands it as well.
    pub id: &'static str,
    /// Its name, which says what is broken: `vote-forgotten`.
    pub name: &'static str,
    /// The bug, in a few words.
    pub description: &'static str,
    /// The failures that can reveal it, the most likely one first: a property, or a property with
    /// its clause as in `reference: one leader in a term`.
    pub caught_by: &'static [&'static str],
    /// The smallest number of nodes with which the bug has an effect.
    pub nodes: u32,
    /// Number of steps in the shortest known failing schedule. Elections without a step and the
    /// quiesce phase don't count.
    pub known_steps: usize,
    /// That schedule, in the format of a saved failure.
    pub known_schedule: &'static str,
}

impl MutantInfo {
    /// Whether `word` is the mutant's name or its number.
    #[must_use]
    pub fn is_called(&self, word: &str) -> bool {
        self.name == word || self.id == word
    }

    /// Whether this failure is one of those that can reveal the mutant.
    #[must_use]
    pub fn is_revealed_by(&self, failure: &Failure) -> bool {
        is_listed(failure, self.caught_by.iter().copied())
    }
}

/// A table of mutants, one `Mutant` in each row. Expects a struct of that name with the fields `info`
/// and `hooks`. The known schedule of a mutant is the file `../known/ID.schedule`.
#[macro_export]
macro_rules! mutants {
    ($(
        $id:literal $name:literal: $description:literal,
        bug: $bug:expr, nodes: $nodes:literal, known_steps: $known_steps:literal,
        caught_by: [$($caught_by:literal),+];
    )+) => {
        &[$(Mutant {
            info: $crate::built_in::MutantInfo {
                id: $id,
                name: $name,
                description: $description,
                caught_by: &[$($caught_by),+],
                nodes: $nodes,
                known_steps: $known_steps,
                known_schedule: include_str!(concat!("../known/", $id, ".schedule")),
            },
            hooks: || Box::new($bug),
        }),+]
    };
}

/// Whether the names include this failure, or its property.
pub fn is_listed<'a>(failure: &Failure, mut names: impl Iterator<Item = &'a str>) -> bool {
    let full = failure.without_detail().to_string();
    names.any(|name| name == failure.property || name == full)
}

/// A scenario for one target.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// Name of the target.
    pub target: &'static str,
    /// Name of the scenario.
    pub name: &'static str,
    /// The schedule, with a comment at its start that describes it.
    pub text: &'static str,
}

/// Lists the scenarios of a target and includes their files, from the folder `scenarios` of the
/// package.
#[macro_export]
macro_rules! scenarios {
    ($target:literal: $($name:literal),+ $(,)?) => {
        &[$($crate::built_in::Scenario {
            target: $target,
            name: $name,
            text: include_str!(concat!("../scenarios/", $name, ".schedule")),
        }),+]
    };
}
