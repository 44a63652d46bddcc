//! The conformance matrix: each row is a bug or a correct behaviour of the store, and each column is a way to
//! connect it. A cell must give the verdict of its row, or say that it does not check this.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#![expect(clippy::unwrap_used, reason = "a broken fixture should fail its test")]

mod broken_setups;
mod in_process;
mod metamorphic;
mod page;
mod rows;
mod target_file;

use rows::{Expected, Row};
use schism::check::CheckVerdict;
use target_file::Layout;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Way {
    Node,
    Cluster,
    Tokio,
    BuiltInClient,
    ClientCommand,
    Judge,
    Tests,
    SecondRole,
    Container,
    RealTime,
}

const WAYS: [(Way, &str); 10] = [
    (Way::Node, "`Node`"),
    (Way::Cluster, "`Cluster`"),
    (Way::Tokio, "tokio"),
    (Way::BuiltInClient, "built-in client"),
    (Way::ClientCommand, "client command"),
    (Way::Judge, "judge"),
    (Way::Tests, "tests"),
    (Way::SecondRole, "second role"),
    (Way::Container, "container"),
    (Way::RealTime, "real time"),
];

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    /// Runs the schedule of the row.
    Replay,
    /// Generates this number of cases.
    Search(u64),
}

struct Outcome {
    /// `None` if the check was refused.
    verdict: Option<CheckVerdict>,
    report: String,
}

impl Outcome {
    fn meets(&self, expected: Expected) -> bool {
        let report = Vec::from_iter(self.report.split_whitespace()).join(" ");
        let says = |choices: &str| choices.split('|').any(|words| report.contains(words));
        match (expected, self.verdict) {
            (Expected::Pass, Some(CheckVerdict::Pass)) => !says(" warning "),
            (Expected::Failure(words), Some(CheckVerdict::Fail))
            | (Expected::Unknown(words), Some(CheckVerdict::Unknown))
            | (Expected::Refused(words), None)
            | (
                Expected::Unchecked(words),
                Some(CheckVerdict::Pass | CheckVerdict::Unknown) | None,
            ) => says(words),
            _ => false,
        }
    }
}

fn assert_cells(row: &Row, mode: Mode, is_selected: fn(Way) -> bool) {
    let mut wrong = Vec::new();
    for (way, _) in WAYS.into_iter().filter(|(way, _)| is_selected(*way)) {
        let Some(expected) = row.expected_in(way) else { continue };
        // Real time need not wait for something that it cannot see.
        let skips_waits = way == Way::RealTime && matches!(expected, Expected::Unchecked(_));
        let row = &Row { skips_waits, ..*row };
        let outcome = match way {
            Way::Node | Way::Cluster | Way::Tokio => in_process::run(row, way, mode),
            _ => target_file::run(row, way, mode, &Layout::of(way)),
        };
        let expected = match (mode, expected) {
            // A search can reach a bug in several ways, each with another report.
            (Mode::Search(_), Expected::Failure(_)) => Expected::Failure("FAILED"),
            _ => expected,
        };
        if !outcome.meets(expected) {
            let Outcome { verdict, report } = outcome;
            println!("wrong cell: {}, {way:?}: {verdict:?}, not {expected:?}\n{report}", row.title);
            wrong.push(way);
        }
    }
    assert_eq!(wrong, []);
}
