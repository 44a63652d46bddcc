//! Finds the files that a judge reads, for a hand-over. A judge runs as a real process, whose files nothing records.
//! So it judges some of its runs again in the simulated kernel, which records each path that a program looks up.

use crate::lock;
use schism_linux_kernel::{
    Boot, BootNetwork, Clocks, Command, FileView, Input, Machine, Output, StandardStreams,
};
use schism_linux_types::Alias;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

/// One use of a judge.
pub(super) struct Invocation {
    pub words: Vec<String>,
    /// The value of `PATH`.
    pub path: String,
    pub input: String,
    pub timeout: Duration,
}

/// By the words of a command and its verdict, since a judge may read other files for a run that it rejects. Like the
/// kernel's record of files, this belongs to the process.
static INVOCATIONS: Mutex<BTreeMap<(Vec<String>, bool), Invocation>> = Mutex::new(BTreeMap::new());

/// Adds the files that the judges have read to [`schism_linux_kernel::used_files`]. Those that they reach from the
/// current directory or from one of these `directories` count as the user's.
pub(super) fn record_files(directories: &[&Path]) {
    let invocations = std::mem::take(&mut *lock(&INVOCATIONS));
    for invocation in invocations.into_values() {
        // If a judge cannot be simulated, the trial replay of the hand-over reports whether files are missing.
        if let Ok(machine) = invocation.start(directories) {
            invocation.run_to_end(machine);
        }
    }
}

impl Invocation {
    /// Keeps the first one with each verdict.
    pub(super) fn remember(self, passed: bool) {
        lock(&INVOCATIONS).entry((self.words.clone(), passed)).or_insert(self);
    }

    fn start(&self, directories: &[&Path]) -> Result<Machine, String> {
        let mut aliases = vec![Alias::new("current", Path::new("."))];
        let (mut words, mut path) = (self.words.clone(), self.path.clone());
        let directories = directories.iter().filter(|it| it.is_absolute() && it.parent().is_some());
        for (number, directory) in directories.enumerate() {
            let alias = Alias::new(&format!("files{number}"), directory);
            for text in words.iter_mut().chain([&mut path]) {
                *text = replace_directory(text, &directory.to_string_lossy(), &alias.path());
            }
            aliases.push(alias);
        }
        aliases.iter_mut().for_each(|alias| alias.is_writable = true);
        let arguments = words.into_iter().map(Into::into).collect();
        let command = Command { arguments, directory: aliases[0].path().into() };
        let mut environment: BTreeMap<String, String> = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
            .collect();
        environment.insert("PATH".to_owned(), path);
        environment.remove("TMPDIR");
        let boot = Boot {
            node: 1,
            environment: environment.into_iter().collect(),
            network: BootNetwork { names: vec![("n1".to_owned(), 1)], ..BootNetwork::default() },
            view: FileView { private_folders: vec!["/tmp".into()], aliases, ..FileView::default() },
            streams: StandardStreams { has_raw_streams: true, ..StandardStreams::default() },
            ..Boot::default()
        };
        Machine::start_command(&boot, &command)
    }

    fn run_to_end(&self, mut machine: Machine) {
        const PIECE: usize = 1 << 16;
        let limit = u64::try_from(self.timeout.as_nanos()).unwrap_or(u64::MAX);
        // An empty piece is the end of the input.
        let mut pieces = self.input.as_bytes().chunks(PIECE).chain([&[][..]]);
        let (mut now, mut input) = (0, None);
        loop {
            let step = machine.run_until(Clocks { now, jumped: 0 }, input.as_slice(), limit);
            let reads = step.outputs.iter().any(|output| matches!(output, Output::NeedsInput));
            let spins = step.outputs.iter().any(|output| matches!(output, Output::Spins(_)));
            input = reads.then(|| pieces.next()).flatten().map(|it| Input::Read(it.to_vec()));
            match if input.is_some() { Some(step.now) } else { step.wake_at } {
                Some(next) if next < limit && step.ending.is_none() && !spins => now = next,
                _ => return,
            }
        }
    }
}

/// Replaces a directory in a word of a command, unless it is only a part of a longer name.
fn replace_directory(text: &str, old: &str, new: &str) -> String {
    let is_name = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
    let mut result = text.to_owned();
    for (at, _) in text.rmatch_indices(old) {
        if !text[..at].ends_with(is_name) && !text[at + old.len()..].starts_with(is_name) {
            result.replace_range(at..at + old.len(), new);
        }
    }
    result
}
