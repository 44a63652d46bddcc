//! Reads the key `warnings`.

use super::Promise;
use super::errors::{KeyErrors, invalid};
use schism_core::warning::{WarningKind, WarningLevel};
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
    // These promises hold in a system that has lost everything, but their checks can still fail.
    let allows_loss = matches!(
        promise,
        Some(
            Promise::Invariants
                | Promise::Consistent(_)
                | Promise::Isolated { keeps_writes: false, .. }
        )
    );
    let word = |kind: WarningKind| entries.get(kind.word()).or_else(|| entries.get(ALL));
    let level = |kind: WarningKind| match word(kind).map(String::as_str) {
        Some("allow") => WarningLevel::Allow,
        Some("warn") => WarningLevel::Warn,
        Some("deny") => WarningLevel::Deny,
        _ if kind == WarningKind::WeakChecks && allows_loss => WarningLevel::Warn,
        _ => WarningLevel::Auto,
    };
    Ok(WarningKind::ALL.iter().map(|kind| (*kind, level(*kind))).collect())
}
