//! Names the programs and scripts of a check for its report, each with its version and a hash.

use super::Subject;
use crate::engine::settings::Settings;
use schism_search::any_node::AnyNode;
use schism_search::saved_failure::conditions::ProgramFile;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};

/// The command of the nodes, if the command line names it, and a line for each file, with their labels. The
/// hash is the one that saved failures record.
pub(crate) fn describe_programs(
    subject: &Subject<AnyNode>,
    settings: &Settings,
) -> Vec<(&'static str, String)> {
    let files = subject.programs.as_ref().map_or(&[][..], |programs| programs.files());
    // The question can take a second.
    let asked = files.iter().filter(|_| !settings.stop.is_requested());
    let packages = debian_packages(asked.map(|file| Path::new(&file.path)));
    let files = files.iter().enumerate().map(|(nth, file)| {
        (if nth == 0 { "programs" } else { "" }, describe_program(file, &packages))
    });
    let command = settings.invocation.node_command.clone();
    command.map(|command| ("start", command)).into_iter().chain(files).collect()
}

pub(crate) fn describe_program(file: &ProgramFile, packages: &BTreeMap<&Path, String>) -> String {
    let package = packages.get(Path::new(&file.path));
    let package = package.map(|package| format!("{package}, ")).unwrap_or_default();
    format!("{} ({package}hash {})", file.path, file.digest)
}

/// The name and the version of the package that has installed each file. The programs themselves are not asked: a
/// server that knows no `--version` would start.
pub(crate) fn debian_packages<'a>(
    files: impl Iterator<Item = &'a Path>,
) -> BTreeMap<&'a Path, String> {
    let in_usr = |file: &'a Path| {
        let real = file.canonicalize().ok()?;
        Some((file, real.to_str()?.strip_prefix("/usr/")?.to_owned()))
    };
    let files: Vec<(&Path, String)> = files.filter_map(in_usr).collect();
    // Some packages have `/usr/bin` and `/usr/lib` under their old names.
    let names = |path: &str| [format!("/usr/{path}"), format!("/{path}")];
    let owners = query(&["--search"], files.iter().flat_map(|(_, path)| names(path)));
    let owners = owners.lines().filter_map(|line| line.split_once(": "));
    let owners = owners.filter(|(package, _)| !package.contains(' '));
    let owners: BTreeMap<&str, &str> = owners.map(|(package, file)| (file, package)).collect();
    let format = "--showformat=${binary:Package}\t${Package} ${Version}\n";
    let versions = query(&["--show", format], owners.values().map(|it| (*it).to_owned()));
    let versions: BTreeMap<&str, &str> =
        versions.lines().filter_map(|line| line.split_once('\t')).collect();
    let package_of = |(file, path): &(&'a Path, String)| {
        let owner = names(path).into_iter().find_map(|name| owners.get(&*name))?;
        Some((*file, (*versions.get(owner)?).to_owned()))
    };
    files.iter().filter_map(package_of).collect()
}

/// The answers of `dpkg-query` for those names that it knows.
fn query(options: &[&str], names: impl Iterator<Item = String>) -> String {
    let names: BTreeSet<String> = names.collect();
    let mut command = Command::new("dpkg-query");
    command.args(options).args(&names).stdin(Stdio::null());
    let output = (!names.is_empty()).then(|| command.output().ok()).flatten();
    output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default()
}
