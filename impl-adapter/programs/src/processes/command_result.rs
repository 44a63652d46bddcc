//! The results and the time limit of the operator's commands, which are the same in both kinds of time.

use crate::output::last_error_of;
use crate::printable;
use schism_target_file::template::is_assignment;
use std::io::{Error, ErrorKind, Result};
use std::time::Duration;
use tokio::time::timeout;

/// A command as a shell would read it.
pub(super) fn describe_command(words: &[String]) -> String {
    schism_core::quote::shell_words(without_variables(words))
}

/// The words of a command without its variables, which may hold passwords.
pub(super) fn without_variables(words: &[String]) -> &[String] {
    let mut rest = words;
    while let [first, others @ ..] = rest
        && (first == "env" || first.starts_with("--chdir=") || is_assignment(first))
        && !others.is_empty()
    {
        rest = others;
    }
    rest
}

/// The error of a command whose simulated machine went down.
pub(super) fn cut_short(words: &[String]) -> Error {
    let text = format!("`{}` ended with its node", describe_command(words));
    Error::new(ErrorKind::ConnectionAborted, text)
}

/// Whether an error is that of [`cut_short`].
pub(super) fn is_cut_short(error: &Error) -> bool {
    error.kind() == ErrorKind::ConnectionAborted
}

/// The error of a command that has not ended within its limit.
pub(super) fn too_long(words: &[String], limit: Duration) -> Error {
    let text = format!("`{}` did not end in {} s", describe_command(words), limit.as_secs());
    Error::new(ErrorKind::TimedOut, text)
}

/// Waits for the end of a command.
pub(super) async fn within_time_limit<T>(
    words: &[String],
    limit: Duration,
    end: impl Future<Output = T>,
) -> Result<T> {
    timeout(limit, end).await.map_err(|_| too_long(words, limit))
}

/// The output of a command that has succeeded, or an error with the line that says most about its failure.
pub(super) fn command_result(
    words: &[String],
    has_succeeded: bool,
    output: &[u8],
    errors: &[u8],
) -> Result<String> {
    let text = String::from_utf8_lossy(output).into_owned();
    if has_succeeded {
        return Ok(text);
    }
    let errors = String::from_utf8_lossy(errors);
    let last = |text: &str| {
        printable(last_error_of(text).or(text.trim_end().lines().last()).unwrap_or_default())
    };
    let said = if errors.trim().is_empty() { last(&text) } else { last(&errors) };
    let said = Some(said.trim()).filter(|said| !said.is_empty()).unwrap_or("it printed nothing");
    Err(Error::other(format!("`{}` failed: {said}", describe_command(words))))
}
