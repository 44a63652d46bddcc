//! Runs target files that have no `version`. `member` and `path` changed their meaning before that key existed, so a
//! trial decides which meaning such a file expects.

use super::{OlderMeaning, System};
use schism::check::Check;
use schism::internal::TimeRequest;
use schism::{Nemesis, Schedule};
use schism_recording::trace::End;
use schism_search::any_node::AnyNode;
use schism_search::saved_failure::TimeKind;
use schism_simulator::Recording;
use std::io::Write;

impl System {
    /// The same file under an older version, if it has none, and only that one gets through the setup. `None` as the
    /// time allows both kinds. Prints the line that pins the version, and the warnings of the file.
    #[doc(hidden)]
    #[must_use]
    pub fn fall_back(&self, time: Option<TimeKind>) -> Option<System> {
        // Ignore errors: stderr may be closed.
        let warn = |text: &String| _ = writeln!(std::io::stderr(), "warning: {text}");
        self.topology.source.warnings.iter().for_each(warn);
        let meaning = self.topology.older_meaning()?;
        let time = time.or(self.topology.time);
        let error = self.try_setup(time).err()?;
        let older = System { topology: meaning.resolve()?, ..self.clone() };
        older.try_setup(time).ok()?;
        let OlderMeaning { version, difference, .. } = meaning;
        warn(&format!(
            "the target file has no version, and runs as version {version}, in which {difference}.\n\
             With the latest version, {}\n\
             To pin the older one, add this line at the top of the file:\n  version = {version}",
            error.lines().next().unwrap_or_default()
        ));
        Some(older)
    }

    pub(in crate::processes) fn with_working_version(self, time: TimeKind) -> System {
        self.fall_back(Some(time)).unwrap_or(self)
    }

    /// Starts a cluster without faults.
    fn try_setup(&self, time: Option<TimeKind>) -> Result<(), String> {
        let check = self.clone().check_in_both_times();
        let mut check = check.survives(Nemesis::NONE);
        let run = |check: &mut Check<AnyNode>| {
            check.subject.clone().prepare().map_err(|error| error.to_string())?;
            let quiet = Schedule::new(self.topology.nodes);
            match check.subject.run(&quiet, Recording::default()).end {
                End::Unreliable { reason } => Err(reason),
                _ => Ok(()),
            }
        };
        check.set_time(time.unwrap_or(TimeKind::Virtual));
        match run(&mut check) {
            // The programs may only need real time.
            Err(_) if time.is_none() && check.choose_time(TimeRequest::default()).is_ok() => {
                run(&mut check)
            }
            result => result,
        }
    }
}
