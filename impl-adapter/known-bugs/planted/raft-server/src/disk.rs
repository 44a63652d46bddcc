//! The files of a node, and the thread that writes its log.
//!
//! `wal` has sealed records, and is replaced as a whole when the log is compacted.
//! `snapshot-INDEX` are the two newest snapshots. `boots` counts the starts.

use crate::bugs::Bug;
use crate::codec::{seal, unseal, Reader, Writer};
use crate::log::{Entry, Log};
use crate::raft::Event;
use crate::store::Snapshot;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{channel, Receiver, Sender};
use std::{process, thread};

const BASE: u64 = 0;
const VOTE: u64 = 1;
const ENTRY: u64 = 2;

/// The current term, and the node that got this node's vote in it, or 0.
#[derive(Clone, Copy, Default)]
pub struct Ballot {
    pub term: u64,
    pub voted_for: usize,
}

pub struct Recovered {
    pub boot: u64,
    pub ballot: Ballot,
    pub log: Log,
    pub snapshot: Snapshot,
}

pub enum Job {
    Append(Vec<u8>),
    /// Replaces the log by these records.
    Compact(Vec<u8>),
    /// Saves a snapshot from the leader, and replaces the log.
    Install(Snapshot, Vec<u8>),
}

pub fn ballot_record(ballot: Ballot) -> Vec<u8> {
    seal(&Writer::default().numbers(&[VOTE, ballot.term, ballot.voted_for as u64]).0)
}

pub fn entry_record(index: u64, entry: &Entry) -> Vec<u8> {
    let mut out = Writer::default();
    entry.write(out.numbers(&[ENTRY, index]));
    seal(&out.0)
}

pub fn all_records(ballot: Ballot, log: &Log) -> Vec<u8> {
    let mut records = seal(&Writer::default().numbers(&[BASE, log.base, log.base_term]).0);
    records.extend(ballot_record(ballot));
    records.extend(
        log.after(log.base)
            .iter()
            .zip(log.base + 1..)
            .flat_map(|(entry, index)| entry_record(index, entry)),
    );
    records
}

/// Recovers, and starts the thread. It reports how many jobs are durable with `Event::Durable`.
pub fn open(dir: &Path, events: Sender<Event>) -> io::Result<(Sender<Job>, Recovered)> {
    let boot = 1 + unseal(&read_or_empty(&dir.join("boots"))?)
        .map_or(0, |(payload, _)| Reader(payload).number());
    replace(dir, "boots.tmp", "boots", &seal(&boot.to_le_bytes()))?;

    let snapshot = match snapshot_names(dir)?.last() {
        Some(name) => Snapshot::read(&mut Reader(
            unseal(&fs::read(dir.join(name))?).expect("the snapshot is intact").0,
        )),
        None => Snapshot::default(),
    };
    let bytes = read_or_empty(&dir.join("wal"))?;
    let (mut ballot, mut log, intact) = replay(&bytes);
    let mut wal = Wal {
        dir: dir.into(),
        file: OpenOptions::new().create(true).append(true).open(dir.join("wal"))?,
    };
    if intact < bytes.len() && !Bug::TornTailKept.is_on() {
        wal.file.set_len(intact as u64)?;
    }
    wal.file.sync_all()?;
    File::open(dir)?.sync_all()?;

    assert!(
        log.base <= snapshot.index,
        "the log starts after {}, but the snapshot ends at {}",
        log.base,
        snapshot.index
    );
    if log.term_at(snapshot.index) != Some(snapshot.term) {
        // The snapshot reached the disk before the log did.
        log = Log::starting_after(snapshot.index, snapshot.term);
        if ballot.term < snapshot.term {
            ballot = Ballot { term: snapshot.term, voted_for: 0 };
        }
        wal.rewrite(&all_records(ballot, &log))?;
    }
    eprintln!(
        "recovered term {}, snapshot {}, log to {}",
        ballot.term,
        snapshot.index,
        log.last_index()
    );

    report(r#""exact""#);
    report_job(&Job::Install(snapshot.clone(), all_records(ballot, &log)));
    let (jobs, queue) = channel();
    thread::spawn(move || {
        if let Err(error) = wal.work(queue, events) {
            eprintln!("fatal: cannot write the log: {error}");
            process::exit(1);
        }
    });
    Ok((jobs, Recovered { boot, ballot, log, snapshot }))
}

/// Reads records up to the first torn one. The number is the length of the intact part.
fn replay(bytes: &[u8]) -> (Ballot, Log, usize) {
    let (mut ballot, mut log, mut rest) = (Ballot::default(), Log::default(), bytes);
    while let Some((payload, later)) = unseal(rest) {
        if Bug::LargeRecordUnreadable.is_on() {
            assert!(payload.len() <= 64 << 10, "a record of the log exceeds the size limit");
        }
        let record = &mut Reader(payload);
        match record.number() {
            BASE => log = Log::starting_after(record.number(), record.number()),
            VOTE => ballot = Ballot { term: record.number(), voted_for: record.number() as usize },
            ENTRY => log.set(record.number(), Entry::read(record)),
            kind => panic!("unknown kind of record {kind}"),
        }
        rest = later;
    }
    (ballot, log, bytes.len() - rest.len())
}

/// Appends a fact to the file `$SCHISM_FACTS`, if there is one. `fact` is its name and its fields.
pub fn report(fact: impl std::fmt::Display) {
    static FILE: std::sync::OnceLock<Option<File>> = std::sync::OnceLock::new();
    let open = || File::options().append(true).open(std::env::var_os("SCHISM_FACTS")?).ok();
    if let Some(mut file) = FILE.get_or_init(open).as_ref() {
        file.write_all(format!("{{\"fact\":{fact}}}\n").as_bytes()).expect("the fact is written");
    }
}

/// Reports the changes that a job has made durable.
fn report_job(job: &Job) {
    let (Job::Append(records) | Job::Install(_, records)) = job else { return };
    if let Job::Install(Snapshot { index, .. }, _) = job {
        report(format!(r#""booted","applied":{index},"last":{}"#, replay(records).1.last_index()));
    }
    for (payload, _) in std::iter::successors(unseal(records), |(_, later)| unseal(later)) {
        let (mut record, sum) = (Reader(payload), crate::codec::checksum(payload));
        report(match (record.number(), record.number(), record.number()) {
            (VOTE, term, 0) => format!(r#""term","term":{term},"vote":null"#),
            (VOTE, term, vote) => format!(r#""term","term":{term},"vote":{vote}"#),
            (ENTRY, at, term) => format!(r#""appended","index":{at},"term":{term},"digest":{sum}"#),
            _ => continue,
        });
    }
}

struct Wal {
    dir: PathBuf,
    file: File,
}

impl Wal {
    /// Does all waiting jobs, and syncs once for them.
    fn work(&mut self, queue: Receiver<Job>, events: Sender<Event>) -> io::Result<()> {
        let mut done = 0;
        while let Ok(first) = queue.recv() {
            let jobs: Vec<Job> = [first].into_iter().chain(queue.try_iter()).collect();
            done += jobs.len() as u64;
            for job in &jobs {
                match job {
                    Job::Append(records) => self.append(&records)?,
                    Job::Compact(records) => self.rewrite(&records)?,
                    Job::Install(snapshot, records) => self.install(&snapshot, &records)?,
                }
            }
            self.file.sync_data()?;
            jobs.iter().for_each(report_job);
            let _ = events.send(Event::Durable(done));
        }
        Ok(())
    }

    fn append(&mut self, records: &[u8]) -> io::Result<()> {
        let result = self.file.write_all(records);
        if Bug::AppendErrorIgnored.is_on() {
            result.unwrap_or_else(|error| eprintln!("cannot append: {error}"));
            return Ok(());
        }
        result
    }

    fn install(&mut self, snapshot: &Snapshot, records: &[u8]) -> io::Result<()> {
        if Bug::InstallCutsLogFirst.is_on() {
            self.rewrite(records)?;
            return save_snapshot(&self.dir, "received.tmp", snapshot);
        }
        save_snapshot(&self.dir, "received.tmp", snapshot)?;
        self.rewrite(records)
    }

    fn rewrite(&mut self, records: &[u8]) -> io::Result<()> {
        self.file = replace(&self.dir, "wal.tmp", "wal", records)?;
        snapshot_names(&self.dir)?
            .iter()
            .rev()
            .skip(2)
            .try_for_each(|name| fs::remove_file(self.dir.join(name)))
    }
}

pub fn save_snapshot(dir: &Path, temporary: &str, snapshot: &Snapshot) -> io::Result<()> {
    let mut out = Writer::default();
    snapshot.write(&mut out);
    replace(dir, temporary, &format!("snapshot-{}", snapshot.index), &seal(&out.0)).map(drop)
}

/// The oldest comes first.
fn snapshot_names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for file in fs::read_dir(dir)? {
        names.extend(
            file?.file_name().into_string().ok().filter(|name| name.starts_with("snapshot-")),
        );
    }
    names.sort_by_key(|name| name["snapshot-".len()..].parse::<u64>().ok());
    if Bug::SnapshotsSortedAsText.is_on() {
        names.sort();
    }
    Ok(names)
}

/// Replaces a file atomically and durably. Writes to the result go to its end.
fn replace(dir: &Path, temporary: &str, name: &str, bytes: &[u8]) -> io::Result<File> {
    let mut file = File::create(dir.join(temporary))?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(dir.join(temporary), dir.join(name))?;
    File::open(dir)?.sync_all()?;
    Ok(file)
}

fn read_or_empty(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        result => result,
    }
}
