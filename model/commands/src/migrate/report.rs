//! Reads a result of `report --json`, with which `report --compare` compares its failures.

use super::{add_missing_list, elements, parse_versioned, upgrade_failure_name, upgrade_identity};
use crate::json::VERSION;
use crate::report::failure_name::ListedFailure;
use serde::Deserialize;
use serde_json::Value;

/// The failures that a report lists.
pub(crate) fn parse(text: &str) -> Result<Vec<ListedFailure>, String> {
    #[derive(Deserialize)]
    struct Report {
        failures: Vec<ListedFailure>,
        /// The results of other commands lack this field.
        #[serde(rename = "gone")]
        _gone: serde::de::IgnoredAny,
    }
    parse_versioned(text, VERSION, "`report --json`", upgrade).map(|it: Report| it.failures)
}

fn upgrade(report: &mut Value) {
    for failure in elements(report, "failures") {
        upgrade_failure_name(failure);
        add_missing_list(failure, "identities");
        elements(failure, "identities").for_each(upgrade_identity);
    }
}
