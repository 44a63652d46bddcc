//! Completes violations and errors with what the programs have printed, without the secrets of the target file.

use super::system::Topology;
use crate::output::{cause_of_end, keep_logs};
use schism::verdict::Violation;
use std::io::Error;
use std::path::Path;
use std::process::ExitStatus;

/// The same violation, told apart from other ends of nodes by what this one has `printed`.
pub(super) fn with_cause(
    system: &Topology,
    end: Violation,
    printed: &str,
    status: ExitStatus,
) -> Violation {
    let mut cause = cause_of_end(printed, status);
    system.secrets().hide_in_message(&mut cause);
    Violation { failure: end.failure.with_cause(&cause), ..end }
}

/// Completes the error of a cluster that has not formed, and keeps the logs in its folder.
pub(super) fn explain_failed_set_up(system: &Topology, folder: &Path, error: &Error) -> Error {
    let error = Error::new(error.kind(), system.with_advice(error.to_string()));
    keep_logs(folder, &error, &system.secrets())
}
