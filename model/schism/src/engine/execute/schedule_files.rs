//! Writes schedules that are no regression tests to the directory of the check's reports, and says how to replay them.

use crate::engine::settings::Settings;
use crate::engine::subject::{Subject, work_folder};
use schism_history::seed::Seed;
use schism_search::any_node::AnyNode;
use std::fs;
use std::path::PathBuf;

/// The end of a command line that starts the same nodes; empty if the target needs none.
pub(crate) fn node_arguments(settings: &Settings) -> String {
    let command = settings.invocation.node_command.as_ref();
    let options = &settings.invocation.node_options;
    command.map_or_else(String::new, |command| format!("{options} -- {command}"))
}

/// The text of a schedule with the comments that a replay needs.
pub(crate) fn file_of_schedule(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    schedule: &str,
) -> String {
    let target = subject.name.clone() + &node_arguments(settings);
    format!("# target {target}\n{}{schedule}", subject.conditions())
}

/// A file name that depends only on the text of a schedule.
pub(crate) fn digest_name(schedule: &str) -> String {
    format!("{:08x}", Seed(0).fork_by_hash(schedule).0 >> 32)
}

/// Writes a schedule to `FOLDER/NAME.schedule`. Returns its path, and the label and the text of a line for the report.
pub(crate) fn write_schedule(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    (folder, name): (&str, &str),
    schedule: &str,
) -> (Option<PathBuf>, (&'static str, String)) {
    let folder = work_folder(subject).join(folder);
    let path = folder.join(format!("{name}.schedule"));
    let text = file_of_schedule(subject, settings, schedule);
    let written =
        fs::create_dir_all(&folder).and_then(|()| schism_base::result_file::write(&path, text));
    let file = schism_core::quote::shell(&path.display().to_string());
    let path = written.is_ok().then_some(path);
    let line = match (written, &settings.invocation.command) {
        (Err(error), _) => ("not saved", format!("{file}: {error}")),
        (Ok(()), Some(command)) => {
            ("replay", format!("{command} {file}{}", node_arguments(settings)))
        }
        (Ok(()), None) => ("file", file),
    };
    (path, line)
}
