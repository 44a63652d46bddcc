//! Finds out how this program was started, so that the commands it prints work when pasted.

use schism::internal::env_var;
use schism_core::quote;
use schism_report::explain::SuggestedCommand;
use std::ffi::OsString;
use std::path::Path;

/// How the user started this program.
pub(crate) struct Program {
    /// Its name: `schism`.
    pub name: String,
    /// Its number, and the commit if that is known: `0.1.0 (94f1047)`.
    pub version: &'static str,
    /// The text before the arguments, such as `schism` or `cargo run --release --`.
    words: String,
}

impl Program {
    /// Derives it from the program's path and cargo's environment variables.
    pub(crate) fn of(first: Option<&OsString>) -> Program {
        let cargo = env_var("CARGO").is_some();
        Program::new(first.map(Path::new), cargo, env_var("CARGO_PKG_NAME").as_deref())
    }

    fn new(path: Option<&Path>, cargo: bool, package: Option<&str>) -> Program {
        let name = path.and_then(Path::file_stem).map(|name| name.to_string_lossy().into_owned());
        let name = name.filter(|name| !name.is_empty()).unwrap_or_else(|| "schism".to_owned());
        let folder = path.and_then(Path::parent);
        // Cargo runs programs from its own target folders. Others may inherit its variables.
        let target_folder =
            folder.and_then(Path::file_name).filter(|_| cargo).and_then(|name| name.to_str());
        let is_release =
            folder.is_some_and(|it| it.ends_with("release") || it.ends_with("release/examples"));
        let profile = if is_release { " --release" } else { "" };
        let quoted = quote::shell(&name);
        let words = match target_folder {
            Some("examples") => format!("cargo run{profile} --example {quoted} --"),
            Some("debug" | "release") if name == "schism" || package == Some(&name) => {
                format!("cargo run{profile} --")
            }
            Some("debug" | "release") => format!("cargo run{profile} --bin {quoted} --"),
            _ => typed_path(path).unwrap_or(quoted),
        };
        Program { name, version: env!("CARGO_PKG_VERSION"), words }
    }

    pub(crate) fn with_version(self, version: &'static str) -> Program {
        Program { version, ..self }
    }

    /// The start of a command that replays a schedule.
    pub(crate) fn replay(&self) -> SuggestedCommand {
        SuggestedCommand::new(&self.words, "replay")
    }

    /// The command with these arguments.
    pub(crate) fn command(&self, arguments: &str) -> String {
        format!("{} {arguments}", self.words)
    }
}

/// The path of the program as it was typed, if it contains a slash. Otherwise its name is enough.
fn typed_path(path: Option<&Path>) -> Option<String> {
    let called = path?.to_str()?;
    called.contains('/').then(|| quote::shell(called))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_commands_start_the_program_as_it_was_started() {
        let words = |path: &str, cargo, package| {
            Program::new(Some(Path::new(path)), cargo, Some(package)).command("list")
        };
        let cargo = |rest: &str| format!("cargo run{rest} -- list");
        assert_eq!(words("target/release/schism", true, "schism-adapters"), cargo(" --release"));
        assert_eq!(words("target/debug/mystore", true, "mystore"), cargo(""));
        assert_eq!(words("target/debug/sim", true, "mystore"), cargo(" --bin sim"));
        assert_eq!(words("/t/debug/examples/sim", true, "x"), cargo(" --example sim"));
        assert_eq!(words("schism", false, ""), "schism list");
        assert_eq!(words("schism", true, ""), "schism list");
        assert_eq!(words("./target/release/schism", false, ""), "./target/release/schism list");
        assert_eq!(Program::new(None, false, None).command("list"), "schism list");
    }
}
