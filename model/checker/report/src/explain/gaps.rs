//! Describes everything that weakens a pass, under two labels: `untested` for things that no run has exercised, and
//! `caution` for things that went wrong without breaking a property.
//!
//! An `untested` text names the thing first, and gives the reason in a clause that a short report can omit.

use super::describe::format_count;
use super::entries::Note;
use super::topic::ReportTopic;
use schism_recording::behaviour::{Account, Topic};

pub(super) const CAUTION: ReportTopic = ReportTopic::Other("caution");

/// A note on something that no run has exercised. `reason` starts with its punctuation.
pub(super) fn untested(thing: impl Into<String>, reason: &str) -> Note {
    Note::new(ReportTopic::Untested, thing).with_reason(reason)
}

/// A noun, given as its singular and its plural, followed by the names.
pub(super) fn name_all([one, many]: [&str; 2], names: &[&str]) -> String {
    format!("the {} `{}`", if names.len() == 1 { one } else { many }, names.join("`, `"))
}

fn describe_untried(topic: Topic, names: &[&str]) -> Note {
    let list = names.join(", ");
    match topic {
        Topic::Fault => untested(name_all(["fault", "faults"], names), ", which never took effect"),
        Topic::Command => untested(name_all(["test", "tests"], names), ", which never ran"),
        Topic::Operation => {
            untested(name_all(["operation", "operations"], names), ", which never succeeded")
        }
        Topic::Setting => {
            untested(name_all(["setting", "settings"], names), ", which no case used")
        }
        Topic::Property => {
            untested(name_all(["property", "properties"], names), ", which had nothing to check")
        }
        Topic::Size => untested(format!("values of {list}"), ", which no client sent"),
        Topic::Role => untested(format!("faults aimed at {list}"), ", since none took effect"),
        Topic::Name => {
            let nodes = name_all(["unknown node", "unknown nodes"], names);
            untested(format!("facts about {nodes}"), "")
        }
        Topic::Pattern => {
            let mut facts: Vec<&str> =
                names.iter().filter_map(|it| it.split(" = ").next()).collect();
            facts.dedup();
            let patterns = format_count(names.len() as u64, "log pattern");
            let reason = format!(", which matched no line: {list}");
            untested(format!("{patterns} ({})", facts.join(", ")), &reason)
        }
        Topic::Clause => {
            let rules = format_count(names.len() as u64, "replication rule");
            let names = names.join(" · ");
            untested(rules, &format!(", since the nodes report too few events: {names}"))
        }
        _ => untested(list, ""),
    }
}

/// The things of the wanted topics that never happened, followed by all warnings.
#[must_use]
pub fn gap_notes(account: &Account, is_wanted: impl Fn(Topic) -> bool) -> Vec<Note> {
    let untried = account.untried_names(is_wanted);
    let untried = untried.chunk_by(|one, next| one.0 == next.0).map(|group| {
        let names: Vec<&str> = group.iter().map(|(_, name)| *name).collect();
        describe_untried(group[0].0, &names)
    });
    // The labels of an account are part of its API.
    let warnings = account.warnings().into_iter().map(|(label, text)| match label {
        "left out" | "unchecked" => {
            let (thing, reason) = text.split_at(main_clause_length(&text));
            untested(thing, reason)
        }
        "killed" => Note::new(CAUTION, format!("killed the unfinished test {text}")),
        "unread" | "late" | "failed" | "died" | "restarts" | "unused" | "outside" | "unserved" => {
            Note::new(CAUTION, text)
        }
        _ => Note::new(ReportTopic::of_key(label), text),
    });
    let mut notes: Vec<Note> = untried.chain(warnings).collect();
    notes.sort_by_key(|note| note.topic != ReportTopic::Untested);
    notes
}

/// The length of an account's note up to the words that introduce a reason or advice. An account has each note as one
/// string, which result files store. The correction of a typo is never omitted.
fn main_clause_length(note: &str) -> usize {
    let ends = ["; ", ", since ", ", which ", ", for lack ", ". To "].map(|end| note.find(end));
    ends.into_iter()
        .flatten()
        .min()
        .filter(|_| !note.contains("did you mean"))
        .unwrap_or(note.len())
}
