//! Reads the key `warnings`.

use super::errors::{KeyErrors, invalid};
use schism::warning::{WarningKind, WarningLevel};
use std::collections::BTreeMap;

/// The name that stands for each kind without an entry of its own.
const ALL: &str = "all";

/// The level of each kind. The table of keys has checked the words for the levels.
pub(super) fn warning_levels(
    entries: &BTreeMap<String, String>,
) -> Result<Vec<(WarningKind, WarningLevel)>, KeyErrors> {
    for name in entries.keys().filter(|name| *name != ALL) {
        name.parse::<WarningKind>()
            .map_err(|error| invalid("warnings", format!("{error}, or `{ALL}`")))?;
    }
    // A correct protocol may break a rule of Raft, and tests may only read, so a file must name these to deny them.
    let of_all = |kind: WarningKind| {
        let may_be_intended = kind.is_about_protocol() || kind == WarningKind::WeakChecks;
        entries.get(ALL).filter(|it| *it != "deny" || !may_be_intended)
    };
    let level = |kind: WarningKind| match entries
        .get(kind.word())
        .or_else(|| of_all(kind))
        .map(String::as_str)
    {
        Some("allow") => WarningLevel::Allow,
        Some("deny") => WarningLevel::Deny,
        _ => WarningLevel::Warn,
    };
    Ok(WarningKind::ALL.iter().map(|kind| (*kind, level(*kind))).collect())
}
