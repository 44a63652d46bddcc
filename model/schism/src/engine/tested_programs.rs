//! Names the programs and scripts of a check for its report, each with its version and a hash.

use super::Engine;
use std::path::Path;
use std::process::{Command, Stdio};

impl Engine {
    /// The command of the nodes, if the command line names it, and a line for each file, with their labels. The
    /// hash is the one that saved failures record.
    pub(super) fn describe_programs(&self) -> Vec<(&'static str, String)> {
        let files = self.subject.programs.iter().flat_map(|programs| programs.files());
        let files = files.enumerate().map(|(nth, file)| {
            // The question can take a second.
            let is_awaited = !self.settings.stop.is_requested();
            let package = is_awaited.then(|| debian_package(Path::new(&file.path))).flatten();
            let package = package.map(|package| format!("{package}, ")).unwrap_or_default();
            let label = if nth == 0 { "programs" } else { "" };
            (label, format!("{} ({package}hash {})", file.path, file.digest))
        });
        let command = self.settings.node_command.clone();
        command.map(|command| ("start", command)).into_iter().chain(files).collect()
    }
}

/// The name and the version of the package that has installed a file. The program itself is not asked: a server
/// that knows no `--version` would start.
fn debian_package(file: &Path) -> Option<String> {
    let file = file.canonicalize().ok().filter(|file| file.starts_with("/usr"))?;
    let query = |arguments: &[&str]| {
        let output = Command::new("dpkg-query").args(arguments).stdin(Stdio::null()).output().ok();
        String::from_utf8(output.filter(|output| output.status.success())?.stdout).ok()
    };
    let file = file.to_str()?;
    let owners = query(&["--search", file])?;
    let mut owners = owners.lines().filter_map(|line| line.strip_suffix(file)?.strip_suffix(": "));
    let package = owners.find(|package| !package.contains(' '))?;
    query(&["--show", "--showformat=${Package} ${Version}", package])
}
