//! Says which process and moment of a [`Recording`](crate::Recording) to open, and in which tool.

use std::path::Path;

/// The arguments of [`Recording::open`](crate::Recording::open). Times are microseconds on the caller's clock.
pub struct DebugOptions<'a> {
    /// The time of each recorded event, in ascending order.
    pub times: &'a [i64],
    /// The events up to this time have happened. A crash right before it replaces it.
    pub at: i64,
    /// The id of a process, its name, or a part of its command line.
    pub process: Option<&'a str>,
    /// The core file to write.
    pub core: Option<&'a Path>,
    /// Whether to start gdb, and wait until it exits.
    pub starts_gdb: bool,
    /// A port of the loopback interface on which to wait for a debugger instead; 0 for a free one.
    pub port: Option<u16>,
    /// Prints a line for the user.
    pub print: &'a mut dyn FnMut(&str),
}
