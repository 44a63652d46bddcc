//! The names that a role can have.

use schism_core::schedule::is_role;

/// Words that have another meaning in schedules or in lookups.
pub(super) const RESERVED_NAMES: [&str; 14] = [
    "all",
    "baseline",
    "every",
    "follower",
    "for",
    "leader",
    "localhost",
    "new",
    "no",
    "of",
    "one",
    "probe",
    "region",
    "upgraded",
];

/// The role for a service of a Compose file, whose name may have other characters, or another meaning.
pub(super) fn role_name(service: &str) -> String {
    let name = service.to_lowercase().replace(['_', '.'], "-").trim_end_matches('-').to_owned();
    if is_role(&name) && !RESERVED_NAMES.contains(&&*name) {
        name
    } else {
        format!("service-{name}")
    }
}
