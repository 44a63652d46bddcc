//! The wall clock of a node, which can be wrong. Monotonic clocks and timeouts stay real, because the
//! kernel measures them.

use schism_files_core::WallClock;
use std::ffi::OsString;
use std::io::Result;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A wall clock in a file, which the program maps.
pub(super) struct NodeClock {
    path: PathBuf,
    clock: WallClock,
}

impl NodeClock {
    /// Creates the file of a clock that shows the real time.
    pub(super) fn create(path: PathBuf) -> Result<NodeClock> {
        WallClock::REAL.write_to(&path)?;
        Ok(NodeClock { path, clock: WallClock::REAL })
    }

    /// The variable that makes a program use this clock.
    pub(super) fn variable(&self) -> (&'static str, OsString) {
        ("SCHISM_FILES_CLOCK", self.path.clone().into())
    }

    /// Lets the clock jump ahead.
    pub(super) fn jump(&mut self, by: Duration) -> Result<()> {
        self.change(by, self.clock.percent)
    }

    /// Changes the speed, in percent of the real one. The clock keeps what it has gained or lost.
    pub(super) fn set_speed(&mut self, percent: u32) -> Result<()> {
        self.change(Duration::ZERO, percent)
    }

    fn change(&mut self, by: Duration, percent: u32) -> Result<()> {
        let now = real_time();
        self.clock = WallClock { since: now, shown: self.clock.at(now) + by, percent };
        self.clock.write_to(&self.path)
    }
}

fn real_time() -> Duration {
    #[expect(clippy::disallowed_methods, reason = "the program's clock counts from the real time")]
    let now = SystemTime::now();
    now.duration_since(UNIX_EPOCH).unwrap_or_default()
}
