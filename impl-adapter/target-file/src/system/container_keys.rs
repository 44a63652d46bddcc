//! The values that images and Compose files give the keys of a container.

use crate::template::escape;
use schism_core::quote;

/// The value of `health` that removes the check of an image.
pub(super) const NO_CHECK: &str = "none";
/// The folder in which a container finds its secrets.
pub(super) const SECRETS_FOLDER: &str = "/run/secrets";

/// The text of a key for these words, in which nothing is a placeholder.
pub(super) fn literal_command(words: &[String]) -> String {
    escape(&quote::shell_words(words))
}

/// The value of `health` for the `test` of a health check, as images and Compose files have it.
pub(super) fn health_command(test: &[String]) -> Option<String> {
    match test {
        [kind, words @ ..] if kind == "CMD" && !words.is_empty() => Some(literal_command(words)),
        [kind, script @ ..] if kind == "CMD-SHELL" => {
            Some(literal_command(&["/bin/sh".to_owned(), "-c".to_owned(), script.join(" ")]))
        }
        [kind, ..] if kind == "NONE" => Some(NO_CHECK.to_owned()),
        _ => None,
    }
}
