//! Describes everything that weakens a pass, under two labels: `untested` for things that no run has exercised, and
//! `caution` for things that went wrong without breaking a property.
//!
//! An `untested` text names the thing first, and gives the reason in a clause that a short report can omit.

use super::describe::format_count;
use schism_recording::behaviour::{Account, Topic};

pub(super) const UNTESTED: &str = "untested";

/// A noun, given as its singular and its plural, followed by the names.
pub(super) fn name_all([one, many]: [&str; 2], names: &[&str]) -> String {
    format!("the {} `{}`", if names.len() == 1 { one } else { many }, names.join("`, `"))
}

fn describe_untried(topic: Topic, names: &[&str]) -> String {
    let list = names.join(", ");
    match topic {
        Topic::Fault => name_all(["fault", "faults"], names) + ", which never took effect",
        Topic::Command => name_all(["test", "tests"], names) + ", which never ran",
        Topic::Operation => {
            name_all(["operation", "operations"], names) + ", which never succeeded"
        }
        Topic::Setting => name_all(["setting", "settings"], names) + ", which no case used",
        Topic::Property => {
            name_all(["property", "properties"], names) + ", which had nothing to check"
        }
        Topic::Size => format!("values of {list}, which no client sent"),
        Topic::Role => format!("faults aimed at {list}, since none took effect"),
        Topic::Name => {
            format!("facts about {}", name_all(["unknown node", "unknown nodes"], names))
        }
        Topic::Pattern => {
            let mut facts: Vec<&str> =
                names.iter().filter_map(|it| it.split(" = ").next()).collect();
            facts.dedup();
            let patterns = format_count(names.len() as u64, "log pattern");
            format!("{patterns} ({}), which matched no line: {list}", facts.join(", "))
        }
        Topic::Clause => {
            let rules = format_count(names.len() as u64, "replication rule");
            format!("{rules}, since the nodes report too few events: {}", names.join(" · "))
        }
        _ => list,
    }
}

/// The things of the wanted topics that never happened, followed by all warnings. Each text has a label.
#[must_use]
pub fn gap_notes(
    account: &Account,
    is_wanted: impl Fn(Topic) -> bool,
) -> Vec<(&'static str, String)> {
    let untried = account.untried_names(is_wanted);
    let untried = untried.chunk_by(|one, next| one.0 == next.0).map(|group| {
        let names: Vec<&str> = group.iter().map(|(_, name)| *name).collect();
        (UNTESTED, describe_untried(group[0].0, &names))
    });
    // The labels of an account are part of its API.
    let warnings = account.warnings().into_iter().map(|(label, text)| match label {
        "left out" | "unchecked" => (UNTESTED, text),
        "killed" => ("caution", format!("killed the unfinished test {text}")),
        "unread" | "late" | "failed" | "died" | "restarts" | "unused" | "outside" | "unserved" => {
            ("caution", text)
        }
        _ => (label, text),
    });
    let mut notes: Vec<(&str, String)> = untried.chain(warnings).collect();
    notes.sort_by_key(|(label, _)| *label != UNTESTED);
    notes
}
