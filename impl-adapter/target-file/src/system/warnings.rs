//! Reads the key `warnings`.

use super::Promise;
use super::errors::{KeyErrors, invalid};
use schism::warning::{WarningKind, WarningLevel};
use std::collections::BTreeMap;

/// The name that stands for each kind without an entry of its own.
const ALL: &str = "all";

/// The level of each kind. The table of keys has checked the words for the levels.
pub(super) fn warning_levels(
    entries: &BTreeMap<String, String>,
    promise: Option<Promise>,
) -> Result<Vec<(WarningKind, WarningLevel)>, KeyErrors> {
    for name in entries.keys().filter(|name| *name != ALL) {
        name.parse::<WarningKind>()
            .map_err(|error| invalid("warnings", format!("{error}, or `{ALL}`")))?;
    }
    let word = |kind: WarningKind| entries.get(kind.word()).or_else(|| entries.get(ALL));
    let level = |kind: WarningKind| match word(kind).map(String::as_str) {
        Some("allow") => WarningLevel::Allow,
        Some("warn") => WarningLevel::Warn,
        Some("deny") => WarningLevel::Deny,
        // The total of a bank is the same after all transfers are lost, but its check can still fail.
        _ if kind == WarningKind::WeakChecks && matches!(promise, Some(Promise::Invariants)) => {
            WarningLevel::Warn
        }
        _ => WarningLevel::Auto,
    };
    Ok(WarningKind::ALL.iter().map(|kind| (*kind, level(*kind))).collect())
}
