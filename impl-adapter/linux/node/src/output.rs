//! Passes the lines that a program prints to the report.

use schism_linux_types::without_colours;
use schism_recording::own_note::OwnNote;

/// Whether this run records the output of its nodes, as that of a report does.
#[must_use]
pub fn is_logging() -> bool {
    tracing::enabled!(target: "output", tracing::Level::ERROR)
}

/// Passes a printed line to the report. If one of its first words is a level, the line gets that level
/// and loses the time before it.
pub fn log(line: &str) {
    if !is_logging() {
        return;
    }
    let line = without_colours(schism_report::explain::line_start(line));
    let is_level = |word: &&str| ["ERROR", "WARN", "INFO", "DEBUG", "TRACE"].contains(word);
    let level = line.split_whitespace().take(3).find(is_level);
    let is_time = |text: &str| !text.contains(char::is_lowercase);
    let parts =
        level.and_then(|level| line.split_once(level)).filter(|(before, _)| is_time(before));
    let text = parts.map_or(&*line, |(_, after)| after.trim_start());
    match level {
        Some("ERROR") => tracing::error!(target: "output", "{text}"),
        Some("WARN") => tracing::warn!(target: "output", "{text}"),
        Some("DEBUG") => tracing::debug!(target: "output", "{text}"),
        Some("TRACE") => tracing::trace!(target: "output", "{text}"),
        _ => tracing::info!(target: "output", "{text}"),
    }
}

/// Adds a line of Schism to the log of the current node.
pub fn log_own(note: OwnNote, text: &str) {
    match note {
        OwnNote::Kernel => tracing::warn!(target: OwnNote::Kernel.target(), "{text}"),
        OwnNote::WakeUp => tracing::info!(target: OwnNote::WakeUp.target(), "{text}"),
        OwnNote::Stall => tracing::warn!(target: OwnNote::Stall.target(), "{text}"),
    }
}
