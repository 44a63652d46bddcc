//! Recognises the kind of an existing file, by its beginning and by its name.

use crate::is_target_file;
use crate::scenario::is_schedule_file;
use schism::internal::run_folder::{ARTICLE_FILE, RUN_FILE};
use schism_history::formats::{self, HistoryReader, Options, Outline, Source};
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Number of bytes that are read of a file.
const BEGINNING_MAX: u64 = 1 << 16;

/// The beginnings of results, without white space.
const RESULT_STARTS: [&str; 8] = [
    r#"{"version":"#,
    r#"[{"version":"#,
    r#"[{"file":"#,
    r#"{"traceEvents":"#,
    "<!doctypehtml>",
    "<?xml",
    "<svg",
    "#HELP",
];

/// A program can import such files without naming them in a target file.
const SOURCE_EXTENSIONS: [&str; 12] =
    ["c", "go", "jar", "java", "js", "lua", "mjs", "py", "rb", "rs", "sh", "ts"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Content {
    /// Any output may replace it.
    Result,
    TargetFile,
    Schedule,
    History,
    Program,
    /// The files of a run directory that `report` reads.
    RunRecord,
    /// Markdown with a place for generated tables.
    Page,
}

impl Content {
    /// `None` if the file is empty, unreadable or of no known kind.
    pub(super) fn of(path: &Path) -> Option<Content> {
        let mut bytes = Vec::new();
        File::open(path).ok()?.take(BEGINNING_MAX).read_to_end(&mut bytes).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let text = schism_base::text::without_mark(&text);
        let start: String = text.split_whitespace().take(4).collect();
        let name = path.file_name()?.to_string_lossy().to_lowercase();
        let (_, extension) = name.trim_end_matches(".gz").rsplit_once('.').unwrap_or_default();
        let is_in_run = path.with_file_name("report.txt").exists();
        Some(match extension {
            _ if start.is_empty() => return None,
            _ if is_in_run && [RUN_FILE, ARTICLE_FILE].contains(&&*name) => Content::RunRecord,
            // A Compose file in JSON can begin like a result, but its version is a string.
            _ if start.starts_with(r#"{"version":""#) && is_target_file(&name) => {
                Content::TargetFile
            }
            _ if RESULT_STARTS.iter().any(|known| start.starts_with(known)) => Content::Result,
            // A core file, and a packet capture.
            _ if bytes.starts_with(b"\x7fELF") && bytes.get(16) == Some(&4) => Content::Result,
            _ if bytes.starts_with(b"\n\r\r\n") => Content::Result,
            _ if text.contains(": from here -->") => Content::Page,
            _ if has_schedule_header(text) => Content::Schedule,
            _ if is_target_file(&name) || has_target_keys(text) => Content::TargetFile,
            _ if is_schedule_file(&name) => Content::Schedule,
            _ if SOURCE_EXTENSIONS.contains(&extension) => Content::Program,
            _ if text.starts_with("#!") || text.starts_with("\x7fELF") => Content::Program,
            _ if text.starts_with("sent\tended\tclient\t") => Content::History,
            "edn" | "hist" | "jsonl" => Content::History,
            _ if has_events(text) || is_readable_history(path) => Content::History,
            _ => return None,
        })
    }

    pub(super) const fn description(self) -> &'static str {
        match self {
            Content::Result => "a result",
            Content::TargetFile => "a target file",
            Content::Schedule => "a schedule",
            Content::History => "a history",
            Content::Program => "a program",
            Content::RunRecord => "the record of a run",
            Content::Page => "a Markdown page",
        }
    }
}

/// Whether the first lines have words such as `nodes 3`. A schedule with a mistake in a step counts, too.
fn has_schedule_header(text: &str) -> bool {
    let lines = text.lines().filter_map(|line| line.split('#').next());
    let header = lines.filter(|line| !line.trim().is_empty()).take(2);
    let header = header.take_while(|line| line.trim_start().starts_with(char::is_alphabetic));
    let words: Vec<&str> =
        header.filter(|line| !line.contains(['"', '\''])).flat_map(str::split_whitespace).collect();
    words.windows(2).any(|pair| pair[0] == "nodes" && pair[1].starts_with(char::is_numeric))
}

fn has_target_keys(text: &str) -> bool {
    let mut keys = text.lines().filter_map(|line| Some(line.split_once('=')?.0.trim()));
    keys.any(|key| ["start", "extends", "image"].contains(&key))
}

/// Whether the text has Jepsen's events, of any workload.
fn has_events(text: &str) -> bool {
    text.contains(":invoke") || text.contains(r#""invoke""#)
}

fn is_readable_history(path: &Path) -> bool {
    let (Ok(source), options) = (Source::open(path), Options::default()) else { return false };
    formats::outline(&source, &options) != Outline::default()
        || HistoryReader::new(source, &options).is_ok_and(|mut reader| {
            // The operations before an invalid line count.
            while reader.operations() == 0 && matches!(reader.read_piece(), Ok(1..)) {}
            reader.operations() > 0
        })
}
