//! Reads the stored resilience reports of all releases. No other code knows their older forms.

use super::Report;
use serde::Deserialize;
use std::io::{Error, ErrorKind, Result};
use std::num::NonZeroU64;

/// Version of the JSON format. Increase it if the meaning of a field changes.
pub(super) const VERSION: u32 = 1;

/// Began the error of an inconclusive trial, before the key `inconclusive` existed.
const INCONCLUSIVE: &str = "inconclusive: ";

#[derive(Deserialize)]
struct Versioned {
    version: NonZeroU64,
}

/// Parses a report, and refuses one of a later release.
pub(super) fn parse(text: &str) -> Result<Report> {
    let invalid = |text: String| Error::new(ErrorKind::InvalidData, text);
    let foreign = |error| invalid(format!("this is not a resilience report: {error}"));
    // The fields of another version may parse and mean something else.
    let Versioned { version } = serde_json::from_str(text).map_err(foreign)?;
    if version.get() > VERSION.into() {
        let text = format!("it has version {version}, which needs a later release of Schism");
        return Err(invalid(text));
    }
    let mut report: Report = serde_json::from_str(text).map_err(foreign)?;
    for trial in &mut report.tests {
        if let Some(error) = trial.error.as_ref().and_then(|it| it.strip_prefix(INCONCLUSIVE)) {
            (trial.error, trial.is_inconclusive) = (Some(error.to_owned()), true);
        }
    }
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn stored() -> Value {
        let path = "/../../tests/released/files/22b530b/resilience.json";
        let text = std::fs::read_to_string(env!("CARGO_MANIFEST_DIR").to_owned() + path);
        text.expect("it is stored").parse().expect("it is JSON")
    }

    #[test]
    fn an_old_report_keeps_its_recoveries_and_its_inconclusive_trials() {
        let mut json = stored();
        json["tests"][0]["passed"] = json!(false);
        json["tests"][0]["error"] = json!("inconclusive: it was slow");
        let report = parse(&json.to_string()).expect("it is valid");
        assert!(report.is_inconclusive());
        assert_eq!(report.tests[0].error.as_deref(), Some("it was slow"));
        assert_eq!(report.tests[0].recovery.and_then(|it| it.recovery_ms), Some(14.9));
    }

    #[test]
    fn a_newer_report_is_refused() {
        let error = parse(r#"{"version": 2}"#).expect_err("it is newer");
        assert_eq!(error.to_string(), "it has version 2, which needs a later release of Schism");
    }
}
