//! Opens a recorded machine in gdb, or as a core file.
//!
//! A machine is a function of its start and its requests, so it can run again without the simulator and the other nodes.
//! A first replay lists its processes and crashes (`timeline`). Further ones move to any instruction (`cursor`).

mod core_file;
mod cursor;
mod gdb;
mod libraries;
mod registers;
mod stub;
mod timeline;

use super::recording::Recording;
use crate::DebugOptions;
use crate::linux::host::affinity;
use cursor::Cursor;
use std::io;
use timeline::Timeline;

impl Recording {
    /// Replays the machine up to a moment, writes a core file, and serves gdb, as far as the options ask for that.
    /// Returns `false` if no program has ever run on the machine.
    ///
    /// # Errors
    /// There is no such process, the replay differs from the run, the file cannot be written, or gdb does not start.
    pub fn open(&self, options: &mut DebugOptions<'_>) -> Result<bool, String> {
        let result = open(self, options);
        affinity::release_thread();
        result.map_err(|error| error.to_string())
    }
}

fn open(recording: &Recording, options: &mut DebugOptions<'_>) -> io::Result<bool> {
    let timeline = Timeline::survey(recording, options.times)?;
    let Some((process, point)) = timeline.select(options.process, options.at)? else {
        return Ok(false);
    };
    (options.print)(&format!("  process   {process}"));
    (options.print)(&format!("  stopped   {}", timeline.describe(point)));
    for other in timeline.running_at(point).filter(|other| other.id != process.id) {
        (options.print)(&format!("  other     {other}"));
    }
    let mut cursor = Cursor::new(recording, &timeline, process, point)?;
    if let Some(path) = options.core {
        let program = core_file::write(&mut cursor, path)?;
        (options.print)(&format!("  program   {}", program.display()));
        (options.print)(&format!("  core      {}", path.display()));
    }
    if let Some(port) = options.port {
        gdb::listen(cursor, port, options.print)?;
    } else if options.starts_gdb {
        gdb::start(cursor)?;
    }
    Ok(true)
}
