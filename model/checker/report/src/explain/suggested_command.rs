//! A command line that a report suggests. Its parts stay separate until it is printed, so that a report can derive
//! other commands from it, whatever the path of the program contains.

use schism_core::quote;
use std::fmt;

/// A command for a POSIX shell.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SuggestedCommand {
    /// The shell words before the subcommand, such as `cargo run --`.
    program: String,
    subcommand: &'static str,
    /// Shell words, which are quoted already.
    arguments: Vec<String>,
}

impl SuggestedCommand {
    /// `program` must be quoted for a shell.
    #[must_use]
    pub fn new(program: &str, subcommand: &'static str) -> SuggestedCommand {
        SuggestedCommand { program: program.to_owned(), subcommand, arguments: Vec::new() }
    }

    /// Appends arguments, and quotes them.
    #[must_use]
    pub fn with_arguments(mut self, arguments: impl IntoIterator<Item: AsRef<str>>) -> Self {
        self.arguments.extend(arguments.into_iter().map(|it| quote::shell(it.as_ref())));
        self
    }

    /// Appends text that is quoted for a shell already, unless it is empty.
    #[must_use]
    pub fn with_shell_words(mut self, words: &str) -> Self {
        let words = words.trim_start();
        self.arguments.extend((!words.is_empty()).then(|| words.to_owned()));
        self
    }

    /// The command with another subcommand, and with `flags` before its arguments.
    #[must_use]
    pub fn for_subcommand(&self, subcommand: &'static str, flags: &[&str]) -> Self {
        let mut other = SuggestedCommand::new(&self.program, subcommand).with_arguments(flags);
        other.arguments.extend_from_slice(&self.arguments);
        other
    }

    /// The quoted arguments after the first use of an option; `None` if the command lacks the option.
    #[must_use]
    pub fn arguments_after(&self, option: &str) -> Option<&[String]> {
        let position = self.arguments.iter().position(|argument| argument == option)?;
        Some(&self.arguments[position + 1..])
    }

    /// Whether an argument is this option, such as `--target`.
    #[must_use]
    pub fn has_option(&self, option: &str) -> bool {
        self.arguments_after(option).is_some()
    }
}

impl fmt::Display for SuggestedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.program, self.subcommand)?;
        self.arguments.iter().try_for_each(|word| write!(f, " {word}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_subcommand_keeps_the_program_and_the_arguments() {
        let replay = SuggestedCommand::new("cargo run --bin replay --", "replay")
            .with_arguments(["--target", "my replay"]);
        assert_eq!(
            replay.for_subcommand("shrink", &["--refresh"]).to_string(),
            "cargo run --bin replay -- shrink --refresh --target 'my replay'"
        );
    }
}
