//! Reads the code of programs, sets breakpoints in it, and replays a recorded machine under gdb.

pub(super) mod breakpoints;
pub(super) mod code_writer;
pub(super) mod comparison;
pub(super) mod debug_protocol;
pub(super) mod debugger;
pub(super) mod functions;
pub(super) mod monitors;
pub(super) mod program_code;
pub(super) mod recording;
pub(super) mod replay;
