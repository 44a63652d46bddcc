//! `replay --hand-over`: writes a folder with all that somebody else needs to read a failure, to replay it, and to
//! start the real programs on its data.

mod layout;
mod markdown;

use crate::Cli;
use crate::args::Replay;
use crate::console::{CliError, Console};
use crate::inspect::{write_script, write_start_scripts};
use crate::options::limit_arguments;
use crate::program::Program;
use crate::target::{Entry, ReplayOutput};
use layout::{FILES, Layout};
use schism::check::ReplayResult;
use schism::internal::SourceFiles;
use schism::internal::run_folder::FinishedRun;
use schism::time::Time;
use schism_core::quote;
use schism_core::secrets::{Secrets, is_secret_name};
use schism_report::explain::{Report, ReportTopic};
use schism_report::html_report;
use schism_report::html_report::Article;
use schism_search::saved_failure::SavedFailure;
use schism_search::saved_failure::TimeKind;
use schism_simulator::Inspection;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const SCHEDULE: &str = "run.schedule";
const SCRIPT: &str = "replay.sh";
/// The script prints this, with its current folder and its own path.
const FOLDER_NOTE: &str = "Paths in the report start at %s. In place of its commands, run: sh %s [explore|shrink] [OPTION...]";
const DATA: &str = "data";
/// The entries of a report that name files and commands of this machine.
const LOCAL_TOPICS: [ReportTopic; 10] = [
    ReportTopic::Replay,
    ReportTopic::Debug,
    ReportTopic::Reproduce,
    ReportTopic::Explore,
    ReportTopic::Log,
    ReportTopic::Page,
    ReportTopic::Explain,
    ReportTopic::Shrink,
    ReportTopic::Output,
    ReportTopic::History,
];

/// A failure that was just replayed.
pub(crate) struct HandOver<'a> {
    pub cli: &'a Cli,
    pub args: &'a Replay,
    pub program: &'a Program,
    pub entry: &'a Entry,
    pub saved: &'a SavedFailure,
    pub output: &'a ReplayOutput,
    /// The full report.
    pub report: &'a Report,
}

/// The facts about a folder that its report and the command state.
struct Contents {
    /// The programs, and the packages of all used files.
    versions: (Vec<String>, Vec<String>),
    /// The copied files, by their paths in the folder.
    copied: Vec<String>,
    /// The files with passwords, likewise.
    with_passwords: Vec<String>,
    /// The files and folders in which nothing is redacted.
    verbatim: Vec<String>,
    /// A sentence on the data folders.
    data: String,
    /// Sentences on whether the folder replays.
    replay: Vec<String>,
}

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    fs::write(path, text).map_err(|error| CliError::cannot_write(path, &error))
}

fn temporary_folder() -> Result<tempfile::TempDir, CliError> {
    tempfile::tempdir().map_err(|error| CliError::cannot_write(&std::env::temp_dir(), &error))
}

impl HandOver<'_> {
    /// Writes the folder if one was requested, and prints what it holds. An error changes no verdict.
    pub(crate) fn write(&self, console: &mut Console<'_, '_>) -> Result<(), CliError> {
        let Some(folder) = &self.args.hand_over else { return Ok(()) };
        match self.write_folder(folder) {
            Ok(contents) => console.print(&contents.summary(folder)),
            Err(error) => {
                console.report_write_error(&error);
                Ok(())
            }
        }
    }

    fn write_folder(&self, folder: &Path) -> Result<Contents, CliError> {
        let (ReplayResult::SameFailure(violation) | ReplayResult::OtherFailure(violation)) =
            &self.output.replayed
        else {
            return Err(CliError::new(
                "--hand-over: the schedule has not failed, so nothing was written",
            ));
        };
        let subject = &self.entry.target.0.subject;
        let is_virtual = self.entry.target.time() == TimeKind::Virtual;
        let sources = subject.sources().map(|it| it.list(is_virtual)).unwrap_or_default();
        let layout = Layout::new(self.cli, &self.entry.name, &sources)?;
        // This runs the schedule again, so it comes before any new file that a program could see.
        let data = self.write_data(&folder.join(DATA), violation.at, &layout)?;
        fs::create_dir_all(folder).map_err(|error| CliError::cannot_write(folder, &error))?;
        let article = self.write_run_files(folder, &layout)?;
        let copied = self.write_replay(folder, &layout, &sources)?;
        let mut replay = layout.doubts();
        replay.splice(..0, self.try_replay(folder, &layout, &sources)?);
        let scripts: Vec<PathBuf> = copied.iter().map(|file| folder.join(file)).collect();
        let scripts = [scripts, vec![folder.join(SCRIPT)]].concat();
        let found = subject.sources().map(|it| it.find_passwords(folder, &scripts));
        let inside =
            |file: &PathBuf| file.strip_prefix(folder).unwrap_or(file).display().to_string();
        let mut with_passwords: Vec<String> = found.iter().flatten().map(inside).collect();
        // The page has the same texts.
        let is_quoted = with_passwords.iter().any(|file| file == "page.html");
        with_passwords.extend(is_quoted.then(|| "report.md".to_owned()));
        let copied = copied.iter().map(|file| file.display().to_string()).collect();
        let verbatim = [FILES, DATA, SCRIPT, "history.jsonl"].map(str::to_owned);
        let verbatim = verbatim.into_iter().filter(|name| folder.join(name).exists()).collect();
        let versions = sources.versions();
        let contents = Contents { versions, copied, with_passwords, verbatim, data, replay };
        write(&folder.join("versions.txt"), &contents.versions_text(self.program))?;
        let events = self.portable_report().starting_at(ReportTopic::Timeline);
        let events = layout.shorten(&events.text(), FILES);
        write(
            &folder.join("report.md"),
            &markdown::report(&article, &events, &contents, self.program),
        )?;
        Ok(contents)
    }

    /// Writes the files of each node at the moment of the failure, and returns a sentence about them.
    fn write_data(&self, folder: &Path, at: Time, layout: &Layout) -> Result<String, CliError> {
        if !self.entry.target.repeats() {
            return Ok("none, since a run in real time does not keep its files".to_owned());
        }
        let subject = &self.entry.target.0.subject;
        let inspection =
            Inspection { at, folder: Some(folder.to_owned()), ..Inspection::default() };
        let saved = subject.schedule_of(self.saved)?;
        let neighbours = self.output.checked.neighbours().first();
        let neighbour = neighbours.and_then(|(_, it)| subject.failing_variation(&saved, it));
        let nodes = subject.inspect(&neighbour.unwrap_or(saved), &inspection)?;
        write_start_scripts(folder, &nodes, &|text| {
            layout.shorten(text, &format!("../../{FILES}"))
        })?;
        let has_scripts = nodes.iter().any(|node| node.start_script.is_some());
        let start =
            if has_scripts { ", and scripts that start the real programs on them" } else { "" };
        Ok(format!("`{DATA}` has the files of each node at {at}{start}"))
    }

    /// The report without the entries that are of use only on this machine.
    fn portable_report(&self) -> Report {
        let mut report = self.report.clone();
        LOCAL_TOPICS.into_iter().for_each(|topic| report.remove(topic));
        report
    }

    /// Writes the schedule, the logs, the history and the page, as a run folder has them.
    fn write_run_files(&self, folder: &Path, layout: &Layout) -> Result<Article, CliError> {
        let checked = &self.output.checked;
        let mut article = checked.article();
        article.report = layout.shorten(&self.portable_report().text(), FILES);
        article.commands = vec![("replay", format!("sh {SCRIPT}"))];
        article.paragraphs.iter_mut().for_each(|text| *text = layout.shorten(text, FILES));
        article.data = layout.shorten(&article.data, FILES);
        article.name = layout.shorten(&article.name, FILES);
        let store = temporary_folder()?;
        let run = FinishedRun { command: "replay", checked, article: &article, files: &[] };
        for entry in fs::read_dir(run.write(store.path())?).into_iter().flatten().flatten() {
            let (name, path) =
                (entry.file_name().display().to_string(), folder.join(entry.file_name()));
            if name == SCHEDULE {
                let text = fs::read_to_string(entry.path()).unwrap_or_default();
                write(&path, &layout.with_copied_target(&text, &self.entry.name))?;
            } else if name.ends_with(".log") || name.starts_with("history.") {
                fs::copy(entry.path(), &path)
                    .map_err(|error| CliError::cannot_write(&path, &error))?;
            }
        }
        let page = html_report::page(&article.name, std::slice::from_ref(&article));
        write(&folder.join("page.html"), &page).map(|()| article)
    }

    /// Copies the user's files, and writes the script that replays the schedule. Returns the copies.
    fn write_replay(
        &self,
        folder: &Path,
        layout: &Layout,
        sources: &SourceFiles,
    ) -> Result<Vec<PathBuf>, CliError> {
        let copied = layout.copy_to(folder)?;
        let name = quote::shell(&self.program.name);
        let mut lines = vec![
            "#!/bin/sh".to_owned(),
            "# Replays the failure, and passes on options such as --log. A first word can name another command:\n\
             # confirm, explore, inspect or shrink. SCHISM_COMMAND is the path of Schism, unless PATH has it."
                .to_owned(),
            format!("schism=$(command -v \"${{SCHISM_COMMAND:-{name}}}\") ||"),
            format!("  {{ echo {name} is not installed: set SCHISM_COMMAND >&2; exit 2; }}"),
            "case $schism in /*) ;; *) schism=$PWD/$schism;; esac".to_owned(),
            "command=replay\ncase ${1:-} in confirm|explore|inspect|shrink) command=$1; shift;; esac".to_owned(),
            format!("case $0 in */*) cd \"${{0%/*}}\" || exit 2;; esac\nschedule=$PWD/{SCHEDULE}"),
        ];
        if self.entry.is_system {
            lines.extend(path_lines(sources));
            lines.extend(sources.variables.iter().map(|(name, value)| variable_line(name, value)));
            let current = quote::shell(&layout.current().display().to_string());
            lines.push(format!("mkdir -p {current} && cd {current} || exit 2"));
        }
        lines.push(format!("printf '{FOLDER_NOTE}\\n' \"$PWD\" \"$0\" >&2"));
        let nodes = &self.args.schedule.node_command.command;
        let nodes = if nodes.is_empty() {
            String::new()
        } else {
            format!(" -- {}", quote::shell_words(nodes))
        };
        let (target, limits) = (quote::shell(layout.target()), limit_arguments(&self.args.limits));
        lines.push(format!(
            "exec \"$schism\" \"$command\" \"$schedule\" --target {target}{limits} \"$@\"{nodes}\n"
        ));
        write_script(&folder.join(SCRIPT), &lines.join("\n")).map(|()| copied)
    }

    /// Replays another copy in another place, and returns a sentence on the result. Other nodes than programs
    /// depend on no file.
    fn try_replay(
        &self,
        folder: &Path,
        layout: &Layout,
        sources: &SourceFiles,
    ) -> Result<Option<String>, CliError> {
        let own = std::env::current_exe().ok().filter(|_| self.cli.is_process);
        let Some(own) = own.filter(|_| self.entry.is_system) else { return Ok(None) };
        let copy = temporary_folder()?;
        self.write_replay(copy.path(), layout, sources)?;
        let schedule = fs::read_to_string(folder.join(SCHEDULE)).unwrap_or_default();
        write(&copy.path().join(SCHEDULE), &schedule)?;
        let mut command = Command::new("/bin/sh");
        command.arg(copy.path().join(SCRIPT)).arg("--json=-").env("SCHISM_COMMAND", own);
        command.env_remove("SCHISM_STORE").env_remove("PROGRAMS").stdin(Stdio::null());
        let output =
            command.output().map_err(|error| CliError::new(format!("cannot run sh: {error}")))?;
        let result: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let is_same_run =
            !self.entry.target.repeats() || result["digest"] == *self.output.run.digest;
        let errors = String::from_utf8_lossy(&output.stderr);
        let is_cause = |line: &&str| line.starts_with("error: ") || line.contains(": UNKNOWN");
        let cause =
            errors.lines().find(is_cause).or(result["replay"].as_str()).unwrap_or("no result");
        Ok(Some(match result["replay"].as_str() {
            Some("same failure") if is_same_run => {
                "a copy in another place fails in the same way".to_owned()
            }
            Some("same failure") => {
                "a copy in another place fails in the same way, with another trace".to_owned()
            }
            _ => format!("a copy in another place does NOT fail in the same way ({cause})"),
        }))
    }
}

/// The line of a script that sets a variable. If that holds a secret, the line only asks for it.
fn variable_line(name: &str, value: &str) -> String {
    if is_secret_name(name) || Secrets::default().hidden(value.to_owned()) != value {
        format!(
            "[ -n \"${{{name}+set}}\" ] || echo 'warning: {name} held a secret, so you must set it' >&2"
        )
    } else {
        format!("export {name}={}", quote::shell(value))
    }
}

/// The lines of a script that let it find the same programs, whatever the `PATH` of its caller.
fn path_lines(sources: &SourceFiles) -> Vec<String> {
    let path = quote::shell(&sources.path);
    let mut lines = vec!["# The folders of PROGRAMS come first, for other builds.".to_owned()];
    if sources.needs_whole_path {
        lines.push(format!("path={path}:$PATH"));
    } else {
        let programs: Vec<String> =
            sources.programs.iter().map(|it| it.display().to_string()).collect();
        lines.push(format!("path={path}"));
        lines.push(format!("for program in {}; do", quote::shell_words(&programs)));
        lines.push("  [ -e \"$program\" ] || { path=$path:$PATH; break; }\ndone".to_owned());
    }
    lines.push("export PATH=\"${PROGRAMS:+$PROGRAMS:}$path\"".to_owned());
    lines
}

impl Contents {
    /// The lines below the report.
    fn summary(&self, folder: &Path) -> String {
        let none = ["none found".to_owned()];
        let passwords =
            if self.with_passwords.is_empty() { &none[..] } else { &self.with_passwords };
        let verbatim = [format!("{}: these may hold other secrets", self.verbatim.join(", "))];
        let groups = [
            ("hand-over", &[folder.display().to_string()][..]),
            ("copied", &self.copied),
            ("data", std::slice::from_ref(&self.data)),
            ("tried", &self.replay),
            ("passwords", passwords),
            ("verbatim", &verbatim),
        ];
        let lines = groups.iter().filter(|(_, lines)| !lines.is_empty());
        let lines =
            lines.map(|(label, lines)| format!("\n  {label:<10}{}", lines.join("\n            ")));
        lines.collect()
    }

    fn versions_text(&self, program: &Program) -> String {
        let mut lines = vec![tool_version(program)];
        let cpu = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let cpu = cpu.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
        lines.extend(cpu.map(|(_, name)| format!("processor {name}")));
        for (title, items) in [("programs", &self.versions.0), ("packages", &self.versions.1)] {
            lines.extend((!items.is_empty()).then(|| format!("\n{title}")));
            lines.extend(items.iter().map(|item| format!("  {item}")));
        }
        lines.join("\n") + "\n"
    }
}

fn tool_version(program: &Program) -> String {
    let (system, processor) = (std::env::consts::OS, std::env::consts::ARCH);
    format!("{} {} on {system} {processor}", program.name, program.version)
}
