//! Mutants: variants of a target with planted bugs, to test whether the properties find them. Each
//! has a [`MutantInfo`], which describes the bug and lists the properties that may detect it.
//! `schism calibrate` measures how fast each one is found.
//!
//! The ids `PM..` come from a public list of mutants for Raft and similar protocols, so that
//! results can be compared. `SM..` are mistakes that are easy to make in adapters like these.

use crate::Cli;
use schism::Node;
use schism::check::Check;
use schism::verdict::Failure;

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
            info: $crate::mutant::MutantInfo {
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

/// Adds a mutant to a command line.
pub fn register_mutant<N: Node>(cli: Cli, info: MutantInfo, check: Check<N>) -> Cli {
    let check = check.nodes(info.nodes);
    cli.mutant(info.name, info.description, info.caught_by, info.known_steps, check)
        .with_file(info.known_schedule)
        .alias(&format!("mutant:{}", info.id), &format!("mutant:{}", info.name))
}

/// A mutant that is registered on a command line.
pub(crate) struct Mutant {
    pub(crate) id: String,
    pub(crate) caught_by: Vec<String>,
    pub(crate) known_steps: usize,
}

impl Mutant {
    /// Whether the mutant is expected to cause this failure.
    pub(crate) fn is_revealed_by(&self, failure: &Failure) -> bool {
        is_listed(failure, self.caught_by.iter().map(String::as_str))
    }
}

/// Whether the names include this failure, or its property.
fn is_listed<'a>(failure: &Failure, mut names: impl Iterator<Item = &'a str>) -> bool {
    let full = failure.without_detail().to_string();
    names.any(|name| name == failure.property || name == full)
}
