//! The output of nodes and commands, as reports and errors show it.

use crate::{lock, printable};
use schism::check::env_var;
use std::fs::{self, File};
use std::io::{Error, Read, Result, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The end of a node's output; empty if it cannot be read.
pub(crate) fn read_end(log: &Path) -> String {
    const BYTES_MAX: u64 = 1 << 18;
    let read = || -> Result<String> {
        let mut file = File::open(log)?;
        let skipped =
            file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(BYTES_MAX)))?;
        let mut bytes = Vec::new();
        file.take(BYTES_MAX).read_to_end(&mut bytes)?;
        let text = printable(&String::from_utf8_lossy(&bytes));
        Ok(if skipped == 0 {
            text
        } else {
            format!("({skipped} earlier bytes are left out)\n{text}")
        })
    };
    read().unwrap_or_default()
}

/// The last lines of a node's output. Servers report their shutdown after its cause, so a line shortly
/// before them is included if it looks like an error.
pub(crate) fn last_lines(log: &Path) -> String {
    last_lines_of(&read_end(log))
}

/// Like [`last_lines`], for output in memory.
pub(crate) fn last_lines_of(text: &str) -> String {
    const LINES_MAX: usize = 5;
    const SEARCHED_MAX: usize = 100;
    let lines: Vec<&str> = text.lines().collect();
    let (earlier, last) = lines.split_at(lines.len().saturating_sub(LINES_MAX));
    let is_error =
        |line: &&&str| ["ERROR", "FATAL", "PANIC"].iter().any(|word| line.contains(word));
    let error = earlier.iter().rev().take(SEARCHED_MAX).find(is_error);
    error.map(|line| format!("{line}\n...\n")).unwrap_or_default() + &last.join("\n")
}

/// Copies the logs of a cluster that did not start out of its folder, and names their place in the error.
pub(crate) fn keep_logs(cluster_folder: &Path, error: Error) -> Error {
    /// Each failed start replaces the logs of the last one.
    static TURN: Mutex<()> = Mutex::new(());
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
        fs::copy(cluster_folder.join(name), kept.join(name))?;
        Ok(kept.join(name).display().to_string())
    };
    let place = match names.iter().map(copy).collect::<Result<Vec<String>>>() {
        Ok(paths) => format!("The whole output is in {}", paths.join(", ")),
        Err(cause) => format!("The whole output cannot be kept in {}: {cause}", kept.display()),
    };
    Error::new(error.kind(), format!("{error}\n{place}"))
}
