//! `schism show`: prints the file of a system, a scenario or a mutant that comes with the program, or the
//! schema of target files. For a target file of the user, it prints the resolved form or all errors.

use crate::console::{CliError, Console, Exit};
use crate::json::{JsonOutput, VERSION};
use crate::program::Program;
use crate::scenario::{PREFIX, RegisteredScenario};
use crate::{Cli, is_target_file};
use schism::Error;
use schism_core::schedule::with_version;
use schism_search::saved_failure::SavedFailure;
use std::path::Path;

/// Returns the resolved form of a target file or its errors, and a JSON object that describes either.
pub(crate) type Resolver = fn(&Path) -> (Result<String, Error>, serde_json::Value);

impl Cli {
    /// Sets the function with which `show` validates a target file.
    pub fn target_file_resolver(mut self, resolve: Resolver) -> Cli {
        self.target_file_resolver = Some(resolve);
        self
    }

    /// Sets the text that `show` prints for the last target: the target file of a system, or a failing
    /// schedule of a mutant.
    pub fn with_file(mut self, text: &str) -> Cli {
        self.files.extend(self.entries.last().map(|entry| (entry.name.clone(), text.to_owned())));
        self
    }

    /// The text that `show` prints for the target with this name.
    pub(crate) fn file_of(&self, name: &str) -> Option<&str> {
        self.files.iter().find(|(target, _)| target == name).map(|(_, text)| text.as_str())
    }
}

pub(crate) fn show(
    cli: &Cli,
    name: &str,
    json: Option<&Path>,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    if let Some(resolve) = cli.target_file_resolver.filter(|_| is_target_file(name)) {
        let (text, mut result) = resolve(Path::new(name));
        result["version"] = VERSION.into();
        result["valid"] = text.is_ok().into();
        JsonOutput::open(json, console)?.write(&result, console);
        console.print(&text.map_err(|error| error.with_context(name))?)?;
        return Ok(Exit::Passed);
    }
    if json.is_some() {
        return Err(CliError::new("--json needs the path of a target file"));
    }
    let entry = cli.entry(name).or_else(|| cli.entry(&format!("mutant:{name}")));
    if let Some(schema) = cli.target_file_schema.filter(|_| entry.is_none() && name == "schema") {
        console.print_json(&schema())?;
        return Ok(Exit::Passed);
    }
    let short_name = name.strip_prefix(PREFIX).unwrap_or(name);
    let is_scenario = name != short_name || cli.scenarios_called(name).next().is_some();
    if entry.is_none() && is_scenario {
        let scenarios = cli.registered_scenarios(short_name, program)?;
        let [scenario] = scenarios[..] else {
            let names: Vec<String> = scenarios.iter().map(|found| found.full_name()).collect();
            return Err(CliError::new(format!("choose one of: {}", names.join(", "))));
        };
        console.print(&with_version(&scenario.to_file()))?;
        return Ok(Exit::Passed);
    }
    let entry = entry.map_or_else(|| cli.find(name, program), Ok)?;
    let text = cli.file_of(&entry.name).ok_or_else(|| {
        let details = program.command(&format!("list {}", schism_core::quote::shell(&entry.name)));
        CliError::new(format!(
            "{} has no file to show\nTo see what it checks: {details}",
            entry.name
        ))
    })?;
    match entry.mutant {
        Some(_) => console.print(&with_version(&with_target(text, &entry.name)))?,
        None => console.print(text)?,
    }
    Ok(Exit::Passed)
}

impl RegisteredScenario {
    /// The scenario as a file that runs without further options.
    pub(crate) fn to_file(&self) -> String {
        with_target(&self.text, &self.target)
    }
}

/// The schedule with a comment that names its target, unless it has one.
fn with_target(schedule: &str, target: &str) -> String {
    match SavedFailure::parse(schedule).target {
        Some(_) => schedule.to_owned(),
        None => format!("# target {target}\n{schedule}"),
    }
}
