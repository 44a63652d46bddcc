//! Writes the schedule of each warning of a search to a file. These are no regressions, so they go to the directory
//! of the check's reports.

use crate::engine::execute::Engine;
use crate::engine::execute::schedule_files::write_schedule;
use schism_history::seed::Seed;
use schism_recording::behaviour::Account;

pub(super) fn save_warnings(engine: &Engine, account: &mut Account) {
    let (subject, settings) = (&engine.subject, &engine.settings);
    let summaries = account.raised.summaries.iter_mut();
    // A warning about the whole search has no schedule.
    for ((kind, cause), summary) in summaries.filter(|(_, it)| !it.schedule.is_empty()) {
        let name = format!("{kind}-{:08x}", Seed(0).fork_by_hash(cause).0 >> 32);
        let (file, line) =
            write_schedule(subject, settings, ("warnings", &name), &summary.schedule);
        summary.schedule = subject.pin_version(std::mem::take(&mut summary.schedule));
        (summary.file, summary.replay) = (file, Some(line));
    }
}
