//! The output of nodes and commands, as reports and errors show it.

pub(crate) mod abnormal_ends;
pub(crate) mod real_defects;
mod telling_lines;

use crate::platform::{exit_status, signal_of};
use crate::{lock, printable};
use schism::internal::env_var;
use schism_core::secrets::Secrets;
use schism_linux_node::{Defect, OutputScanner};
use schism_real_time::runner::program_watch::START_MARK;
use schism_target_file::system::FatalLog;
use std::fs::{self, File};
use std::io::{Error, Read, Result, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::Mutex;

/// Of a longer output, a run keeps only the beginning and the end.
const WHOLE_MAX: usize = 32 << 20;
/// The size of the end of an output, in which the reason for an exit is looked for.
const END_MAX: usize = 1 << 18;

/// Opens the log of a node whose program is about to start, and marks that start.
pub(crate) fn open_for_start(log: &Path) -> Result<File> {
    let mut file = File::options().create(true).append(true).open(log)?;
    if file.metadata()?.len() > 0 {
        file.write_all(format!("\n{START_MARK}\n").as_bytes())?;
    }
    Ok(file)
}

/// Like [`open_for_start`], for a log in memory.
pub(crate) fn mark_start(log: &mut String) {
    if !log.is_empty() {
        log.extend(["\n", START_MARK, "\n"]);
    }
}

/// Adds a line to a log in memory. Unless the run `is_shown`, it keeps only the end.
pub(crate) fn keep_line(log: &mut String, line: &str, is_shown: bool) {
    log.extend([line, "\n"]);
    if log.len() <= 2 * END_MAX {
        return;
    }
    let is_kept = is_shown || schism_linux_node::is_logging();
    if !is_kept || log.len() > WHOLE_MAX {
        let boundary = |from: usize| (from..).find(|at| log.is_char_boundary(*at)).unwrap_or(from);
        let beginning = if is_kept { boundary(WHOLE_MAX / 2) } else { 0 };
        let end = boundary(log.len() - END_MAX);
        log.replace_range(beginning..end, "\n(output is left out here)\n");
    }
}

/// The output of a node from its first start; empty if it cannot be read.
pub(crate) fn read_whole(log: &Path) -> String {
    read_ends(log, WHOLE_MAX / 2, WHOLE_MAX / 2).unwrap_or_default()
}

/// The end of a node's output; empty if it cannot be read.
pub(crate) fn read_end(log: &Path) -> String {
    read_ends(log, 0, END_MAX).unwrap_or_default()
}

/// Reads at most these numbers of bytes from the beginning and from the end of a file.
fn read_ends(log: &Path, first: usize, last: usize) -> Result<String> {
    let mut file = File::open(log)?;
    let mut bytes = Vec::new();
    let read = (&file).take(first as u64).read_to_end(&mut bytes)? as u64;
    let skipped = file.metadata()?.len().saturating_sub(read + last as u64);
    if skipped > 0 {
        file.seek(SeekFrom::Start(read + skipped))?;
        write!(bytes, "\n({skipped} bytes are left out here)\n")?;
    }
    file.take(last as u64).read_to_end(&mut bytes)?;
    Ok(printable(&String::from_utf8_lossy(&bytes)))
}

/// Whether a node has printed anything in any of its lives.
pub(crate) fn has_output(log: &str) -> bool {
    log.split(START_MARK).any(|life| !life.trim().is_empty())
}

/// The output since the last start of a node.
fn last_life(text: &str) -> &str {
    text.rsplit(START_MARK).next().unwrap_or_default()
}

/// The scanner for one life of a node.
pub(crate) fn scanner_of(patterns: &FatalLog) -> OutputScanner {
    let patterns = patterns.clone();
    OutputScanner::with_fatal_lines(move |line| patterns.matches(line))
}

/// The lines since the last start of a node that say most about its end.
pub(crate) fn last_lines(log: &Path) -> String {
    last_lines_of(&read_end(log))
}

/// Like [`last_lines`], for output in memory.
pub(crate) fn last_lines_of(text: &str) -> String {
    telling_lines::telling_lines(last_life(text))
}

/// The last line since the last start that announces an error.
pub(crate) fn last_error_of(text: &str) -> Option<&str> {
    telling_lines::last_error(last_life(text))
}

/// The name of the signal that has ended a process, such as `SIGILL`.
pub(crate) fn signal_name(status: ExitStatus) -> Option<String> {
    // The standard library shows its table of names only in a text like `signal: 4 (SIGILL)`.
    status.to_string().split(['(', ')']).find(|word| word.starts_with("SIG")).map(str::to_owned)
}

/// The message with which a node has ended, if a line of its last life seems to be that.
pub(crate) fn last_words_of(printed: &str, is_by_signal: bool) -> Option<String> {
    let output = last_life(printed);
    // The runs of a search keep no more, and a replay must find the same cause.
    let end = &output[output.ceil_char_boundary(output.len().saturating_sub(END_MAX / 2))..];
    telling_lines::last_words(end, is_by_signal)
}

/// The text that tells the end of a node apart from others: its last words, or else the signal in its status.
pub(crate) fn cause_of_end(printed: &str, status: ExitStatus) -> String {
    let words = last_words_of(printed, signal_of(status).is_some());
    words.or_else(|| signal_name(status)).unwrap_or_default()
}

/// Lets the message before an abort name it, since many assertions can share one stack.
pub(crate) fn with_abort_message(mut defect: Defect) -> Defect {
    if let Some(message) = telling_lines::last_words(&printable(&defect.last_output), true) {
        defect.cause = message;
    }
    defect
}

/// A sentence on a defect, with its stack and with the lines before an abort.
pub(crate) fn describe_defect(node: impl std::fmt::Display, defect: &Defect) -> String {
    let printed = last_lines_of(&printable(&defect.last_output));
    let before = if printed.is_empty() { "" } else { "\nJust before, the process printed:\n" };
    printable(&format!("{}{before}{printed}", defect.describe(node)))
}

/// The crash that the status of a real process shows. A shell adds 128 to the signal that has killed its command.
pub(crate) fn crash_of_status(status: ExitStatus, printed: &str) -> Option<Defect> {
    let signal = signal_of(status).or_else(|| Some(status.code()? - 128))?;
    let mut crash = Defect::of_signal(signal)?;
    crash.cause = cause_of_end(printed, exit_status(signal));
    crash.lines = last_lines_of(printed).lines().map(str::to_owned).collect();
    Some(crash)
}

/// Copies the logs of a cluster that did not start out of its folder, and names their place in the error. Hides the
/// secrets in both.
pub(crate) fn keep_logs(cluster_folder: &Path, error: &Error, secrets: &Secrets) -> Error {
    /// Each failed start replaces the logs of the last one.
    static TURN: Mutex<()> = Mutex::new(());
    let mut text = error.to_string();
    secrets.hide_in_sentence(&mut text);
    let error = Error::new(error.kind(), text);
    let files = fs::read_dir(cluster_folder).into_iter().flatten().flatten();
    let has_output = |file: &fs::DirEntry| {
        file.path().extension().is_some_and(|ending| ending == "log")
            && file.metadata().is_ok_and(|data| data.len() > 0)
    };
    let mut names: Vec<_> = files.filter(has_output).map(|file| file.file_name()).collect();
    names.sort();
    if names.is_empty() {
        return error;
    }
    let target = PathBuf::from(env_var("CARGO_TARGET_DIR").unwrap_or_else(|| "target".to_owned()));
    let kept = target.join("schism/failed-start");
    let _turn = lock(&TURN);
    // Ignore errors: there may be no earlier logs.
    let _ = fs::remove_dir_all(&kept);
    let copy = |name| {
        fs::create_dir_all(&kept)?;
        fs::write(kept.join(name), secrets.hidden(read_whole(&cluster_folder.join(name))))?;
        Ok(kept.join(name).display().to_string())
    };
    let place = match names.iter().map(copy).collect::<Result<Vec<String>>>() {
        Ok(paths) => format!("The whole output is in {}", paths.join(", ")),
        Err(cause) => format!("The whole output cannot be kept in {}: {cause}", kept.display()),
    };
    Error::new(error.kind(), format!("{error}\n{place}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_errors_of_an_earlier_life_do_not_explain_an_exit() {
        let mut log = String::new();
        for line in ["ERROR first", "second"] {
            mark_start(&mut log);
            keep_line(&mut log, line, false);
        }
        assert_eq!(log, format!("ERROR first\n\n{START_MARK}\nsecond\n"));
        assert_eq!(last_lines_of(&log), "second");
    }
}
