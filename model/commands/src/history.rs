//! `schism history`: checks recorded histories. Files are checked in parallel and reported in the
//! order of the command line, so that the number of threads changes only the time.

use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::html::HtmlOutput;
use crate::json::JsonOutput;
use check_file::{FIRST_BUDGET, check_file};
use report::HistoryResult;
use schism::error::Error;
use schism_analyses::streaming::ReadOptions;
use schism_base::text::read_text;
use schism_core::campaign;
use schism_core::campaign::{CaseTimeout, Effort, StopFlag};
use schism_history::consistency::ConsistencyModel;
use schism_history::formats::{self, Source, parse_initial_value};
use schism_history::invariants;
use schism_history::isolation::Isolation;
use schism_history::spec::workload::Workload;
use schism_reference::Protocol;
use schism_report::explain::format_number;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use write::WriteFormat;

pub(crate) mod args;
mod check_file;
mod facts;
mod messages;
mod report;
mod svg;
#[cfg(test)]
mod tests;
mod untimed;
mod workload;
pub(crate) mod write;

pub(crate) fn history(
    args: &args::History,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let files = Arc::new(files_to_check(args)?);
    let json = JsonOutput::open(args.json.file(), console)?;
    let html = HtmlOutput::open(args.html.file())?;
    let results = check_files(&files, args.jobs, console)?;
    let mut counts = VerdictCounts::default();
    for (file, result) in files.iter().zip(&results) {
        counts.add(file, result);
        // When comparing with a table, print only the differences.
        if file.expected.is_none() || file.expected != result.holds() {
            console.print(&result.report(file.expected))?;
        }
    }
    if args.expect.is_some() {
        console.print(&counts.report())?;
    }
    json.write(&results, console);
    html.write("schism history", results.iter().map(HistoryResult::article), console);
    Ok(counts.exit(args.expect.is_some()))
}

/// A file to check, with its options.
#[derive(Clone, Default)]
struct HistoryFile {
    path: PathBuf,
    read: ReadOptions,
    budget: u64,
    /// The expected verdict from a table: whether it is linearizable.
    expected: Option<bool>,
    /// Whether to print an order that proves linearizability.
    witness: bool,
    /// The guarantee to check instead of linearizability.
    consistency: Option<ConsistencyModel>,
    isolation: Option<Isolation>,
    /// The workload that the user named.
    workload: Option<Workload>,
    invariants: invariants::Options,
    /// The file to write the history to, and its format.
    write: Option<(PathBuf, WriteFormat)>,
    /// The SVG file for a contradiction.
    svg: Option<PathBuf>,
    /// Whether the result is drawn on a page.
    has_page: bool,
    /// Whether the user says that it has facts instead of operations.
    has_facts: bool,
    protocol: Option<Protocol>,
}

impl HistoryFile {
    /// Opens the file. The bar shows how many MiB were read.
    fn open<'a>(&self, bar: Option<&'a ProgressBar>) -> Result<Source<'a>, Error> {
        Ok(with_bar(Source::open(&self.path)?, bar))
    }

    fn is_stdin(&self) -> bool {
        self.path == Path::new("-") && self.expected.is_none()
    }

    fn name(&self) -> String {
        if self.is_stdin() { "standard input".to_owned() } else { self.path.display().to_string() }
    }

    /// Why the whole history has to be in memory, as the end of an error message.
    fn needs_whole_history(&self) -> Option<&'static str> {
        if self.write.is_some() {
            Some("only a history in memory can be written")
        } else if self.consistency.is_some() {
            Some("only linearizability can be checked while reading")
        } else {
            self.witness.then_some("an order can be printed only for a history in memory")
        }
    }
}

fn with_bar<'a>(source: Source<'a>, bar: Option<&'a ProgressBar>) -> Source<'a> {
    source.with_progress(move |bytes| bar.into_iter().for_each(|bar| bar.set_count(bytes >> 20)))
}

/// The files of the command line and of the table.
fn files_to_check(args: &args::History) -> Result<Vec<HistoryFile>, CliError> {
    let mut reader = formats::Options::default();
    let mut format = args.format.as_deref();
    let has_facts = format.take_if(|name| name.eq_ignore_ascii_case(facts::FORMAT)).is_some();
    let unknown = |why| CliError::new(format!("{why}, {}", facts::FORMAT));
    reader.format = format.map(str::parse).transpose().map_err(unknown)?;
    reader.kind = args
        .spec
        .as_deref()
        .map(|name| name.to_lowercase().parse())
        .transpose()
        .map_err(CliError::new)?;
    reader.init =
        args.init.as_deref().map(parse_initial_value).transpose().map_err(CliError::new)?;
    reader.memory = Some(args.memory << 20);
    (reader.uses_line_order, reader.checks_nil_reads) = (args.line_order, args.check_nil_reads);
    let args::History { budget, isolation, workload, .. } = *args;
    let args::InvariantOptions { stale_reads, total, negative_balances } = args.invariants;
    let read = ReadOptions { reader, budget: budget.min(FIRST_BUDGET) };
    let invariants = invariants::Options { stale_reads, total, negative_balances };
    let common =
        HistoryFile { read, budget, isolation, workload, invariants, ..HistoryFile::default() };
    let consistency = args.consistency.as_deref().map(str::parse).transpose();
    let consistency = consistency.map_err(CliError::new)?;
    let file = |path: &PathBuf| HistoryFile {
        witness: args.witness,
        consistency,
        has_page: args.html.file().is_some(),
        has_facts,
        protocol: args.protocol,
        path: path.clone(),
        ..common.clone()
    };
    let mut files: Vec<HistoryFile> = args.files.iter().map(file).collect();
    if files.iter().filter(|file| file.is_stdin()).count() > 1 {
        return Err(CliError::new("standard input can be read once"));
    }
    if args.write.is_some() || args.svg.is_some() {
        let [file] = &mut files[..] else {
            return Err(CliError::new("--write and --svg take one history: name one file"));
        };
        if let Some(path) = &args.write {
            let format = WriteFormat::from_extension(path).map_err(CliError::new)?;
            file.write = Some((path.clone(), format));
        }
        file.svg.clone_from(&args.svg);
    }
    if let Some(table) = &args.expect {
        files.extend(read_expected_verdicts(table, &common)?);
    }
    Ok(files)
}

/// The histories that a table of `--expect` names. Empty if it is invalid, or a pipe that only the command may read.
pub(crate) fn listed_files(table: &Path) -> Vec<PathBuf> {
    let rows = table.is_file().then(|| read_expected_verdicts(table, &HistoryFile::default()));
    rows.into_iter().flatten().flatten().map(|file| file.path).collect()
}

/// Reads a table of files with their expected verdicts. Columns are found by the names in the first
/// line, and files relative to the table.
fn read_expected_verdicts(
    table: &Path,
    common: &HistoryFile,
) -> Result<Vec<HistoryFile>, CliError> {
    let name = table.display();
    let text =
        read_text(table).map_err(|error| CliError::new(format!("cannot read {name}: {error}")))?;
    let mut lines = text.lines();
    let heads: Vec<&str> = lines.next().unwrap_or_default().split('\t').map(str::trim).collect();
    let column = |head: &str| {
        let column = heads.iter().position(|known| *known == head);
        column.ok_or_else(|| CliError::new(format!("{name}:1: there is no column `{head}`")))
    };
    let (path, format) = (column("path")?, column("format")?);
    let (init, verdict) = (column("init")?, column("verdict")?);
    let model = column("model").ok();
    let folder = table.parent().unwrap_or(Path::new(""));
    let mut files = Vec::new();
    for (line, content) in (2..).zip(lines).filter(|(_, content)| !content.trim().is_empty()) {
        let invalid = |why: String| CliError::new(format!("{name}:{line}: {why}"));
        let cells: Vec<&str> = content.split('\t').collect();
        let cell = |column: usize| cells.get(column).map_or("", |cell| cell.trim());
        let expected = match cell(verdict) {
            "Ok" => true,
            "Illegal" => false,
            other => return Err(invalid(format!("`{}` is no verdict", other.escape_debug()))),
        };
        let mut file = HistoryFile {
            path: folder.join(cell(path)),
            expected: Some(expected),
            ..common.clone()
        };
        file.read.reader.format = Some(cell(format).parse().map_err(invalid)?);
        // An empty cell names no value. The empty string is `""`.
        if !cell(init).is_empty() {
            file.read.reader.init = Some(parse_initial_value(cell(init)).map_err(invalid)?);
        }
        file.read.reader.kind = None;
        let level = model.and_then(|model| cell(model).rsplit(' ').next()?.parse().ok());
        file.isolation = level.or(file.isolation);
        files.push(file);
    }
    if files.is_empty() {
        return Err(CliError::new(format!("{name} lists no history")));
    }
    Ok(files)
}

/// Checks all files in parallel. Standard input is read first, in this thread.
fn check_files(
    files: &Arc<Vec<HistoryFile>>,
    jobs: Option<u32>,
    console: &mut Console<'_, '_>,
) -> Result<Vec<HistoryResult>, CliError> {
    let mut results: Vec<Option<HistoryResult>> = Vec::new();
    for file in files.iter() {
        results.push(
            file.is_stdin()
                .then(|| check_file(file, Source::new(console.input(), &file.name()), None)),
        );
    }
    let rest: Vec<usize> = (0..files.len()).filter(|index| results[*index].is_none()).collect();
    if let [index] = rest[..] {
        let file = &files[index];
        let source = Source::open(&file.path);
        let length = source.as_ref().ok().and_then(Source::length);
        let length = length.map(|bytes| (bytes >> 20).max(1));
        let bar = ProgressBar::new(console.is_terminal(), "history", length, None).with_unit("MiB");
        let source = source.map(|source| with_bar(source, Some(&bar)));
        results[index] = Some(check_file(file, source, Some(&bar)));
        bar.finish();
    } else if !rest.is_empty() {
        let jobs = jobs.unwrap_or_default() as usize;
        let effort = Effort { cases: rest.len() as u64, time: None, jobs };
        let bar = ProgressBar::new(console.is_terminal(), "histories", effort.limit(), None)
            .with_unit("files");
        let files = files.clone();
        let work = move |done: &mut Vec<(usize, HistoryResult)>, number: u64| {
            let index = rest[number as usize];
            let file = &files[index];
            done.push((index, check_file(file, Source::open(&file.path), None)));
            false
        };
        let (stop, progress) = (StopFlag::default(), &mut |done| bar.set_count(done));
        let outcome =
            campaign::run_with_timeout(&effort, &stop, &NO_TIMEOUT, Vec::new, work, progress);
        bar.finish();
        for (index, result) in outcome?.0.into_iter().flatten() {
            results[index] = Some(result);
        }
    }
    Ok(results.into_iter().flatten().collect())
}

/// The budget of search steps ends the work, not the time.
const NO_TIMEOUT: CaseTimeout = CaseTimeout {
    limit: Duration::from_secs(u32::MAX as u64),
    error: |_, _, _| Error::new("a history is still being judged"),
};

/// Number of files by result.
#[derive(Default)]
struct VerdictCounts {
    as_expected: u64,
    different: u64,
    refuted: u64,
    unknown: u64,
    unread: u64,
}

impl VerdictCounts {
    fn add(&mut self, file: &HistoryFile, result: &HistoryResult) {
        match (result.holds(), file.expected) {
            _ if result.error.is_some() => self.unread += 1,
            (None, _) => self.unknown += 1,
            (Some(holds), Some(expected)) if holds == expected => self.as_expected += 1,
            (Some(_), Some(_)) => self.different += 1,
            (Some(holds), None) => self.refuted += u64::from(!holds),
        }
    }

    fn report(&self) -> String {
        let counts = [self.as_expected, self.different, self.unknown, self.unread];
        let [as_expected, different, unknown, unread] = counts.map(format_number);
        format!(
            "{as_expected} as expected, {different} different, {unknown} unknown, {unread} not read"
        )
    }

    /// A wrong verdict outweighs files that cannot be read.
    const fn exit(&self, has_table: bool) -> Exit {
        match self {
            VerdictCounts { different: 1.., .. } => Exit::Failed,
            VerdictCounts { unread: 1.., .. } => Exit::Misuse,
            VerdictCounts { refuted: 1.., .. } => Exit::Failed,
            VerdictCounts { unknown: 1.., .. } if has_table => Exit::Failed,
            VerdictCounts { unknown: 1.., .. } => Exit::Inconclusive,
            _ => Exit::Passed,
        }
    }
}
