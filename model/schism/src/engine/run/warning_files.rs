//! Writes the schedule of each warning of a search to a file. These are no regressions, so they go to the directory
//! of the check's reports.

use crate::engine::execute::Engine;
use crate::engine::explain::node_arguments;
use crate::engine::explain::run_record::file_of_schedule;
use crate::engine::subject::work_folder;
use schism_history::seed::Seed;
use schism_recording::behaviour::Account;
use std::fs;

pub(super) fn save_warnings(engine: &Engine, account: &mut Account) {
    let (subject, settings) = (&engine.subject, &engine.settings);
    for ((kind, cause), summary) in &mut account.raised.summaries {
        let folder = work_folder(subject).join("warnings");
        let path =
            folder.join(format!("{kind}-{:08x}.schedule", Seed(0).fork_by_hash(cause).0 >> 32));
        let text = file_of_schedule(subject, settings, &summary.schedule);
        summary.schedule = subject.pin_version(std::mem::take(&mut summary.schedule));
        let written = fs::create_dir_all(&folder).and_then(|()| fs::write(&path, text));
        let file = schism_core::quote::shell(&path.display().to_string());
        summary.file = written.is_ok().then_some(path);
        summary.replay = Some(match (written, &settings.command) {
            (Err(error), _) => ("not saved", format!("{file}: {error}")),
            (Ok(()), Some(command)) => {
                ("replay", format!("{command} {file}{}", node_arguments(settings)))
            }
            (Ok(()), None) => ("file", file),
        });
    }
}
