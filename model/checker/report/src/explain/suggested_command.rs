//! A command line that a report suggests. Its parts stay separate until it is printed, so that a report can derive
//! other commands from it, whatever the path of the program contains.

use schism_core::quote;
use std::fmt;

/// A command for a POSIX shell.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct SuggestedCommand {
    /// The shell words before the subcommand, such as `cargo run --`.
    program: String,
    /// `None` for a command of the user's in which no subcommand was recognised.
    subcommand: Option<&'static str>,
    /// Shell words, which are quoted already.
    arguments: Vec<String>,
}

impl SuggestedCommand {
    /// `program` must be quoted for a shell.
    #[must_use]
    pub fn new(program: &str, subcommand: &'static str) -> SuggestedCommand {
        let (program, subcommand) = (program.to_owned(), Some(subcommand));
        SuggestedCommand { program, subcommand, arguments: Vec::new() }
    }

    /// Reads the `replay` command that a user has given as a string. The result prints as the same string.
    #[must_use]
    pub fn parse_replay(text: &str) -> SuggestedCommand {
        let words = Vec::from_iter(text.split(' '));
        let is_subcommand = |at: &usize| words[*at] == "replay" && words[at - 1] != "--target";
        match (1..words.len()).rfind(is_subcommand) {
            Some(at) => SuggestedCommand {
                arguments: words[at + 1..].iter().map(|word| (*word).to_owned()).collect(),
                ..SuggestedCommand::new(&words[..at].join(" "), "replay")
            },
            None => SuggestedCommand { program: text.to_owned(), ..SuggestedCommand::default() },
        }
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

    /// The command with another subcommand, and with `flags` before its arguments. `None` if it has no subcommand.
    #[must_use]
    pub fn for_subcommand(&self, subcommand: &'static str, flags: &[&str]) -> Option<Self> {
        self.subcommand?;
        let mut other = SuggestedCommand::new(&self.program, subcommand).with_arguments(flags);
        other.arguments.extend_from_slice(&self.arguments);
        Some(other)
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
        f.write_str(&self.program)?;
        let mut words =
            self.subcommand.into_iter().chain(self.arguments.iter().map(String::as_str));
        words.try_for_each(|word| write!(f, " {word}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_of_the_user_keeps_its_text_and_changes_only_its_subcommand() {
        for (text, shrink) in [
            ("schism replay", Some("schism shrink --refresh")),
            ("'/my replay dir/x' replay", Some("'/my replay dir/x' shrink --refresh")),
            (
                "cargo run --bin replay -- replay --target replay",
                Some("cargo run --bin replay -- shrink --refresh --target replay"),
            ),
            ("./again.sh  --fast", None),
            ("", None),
        ] {
            let command = SuggestedCommand::parse_replay(text);
            assert_eq!(command.to_string(), text);
            let derived = command.for_subcommand("shrink", &["--refresh"]);
            assert_eq!(derived.map(|it| it.to_string()).as_deref(), shrink);
        }
    }
}
