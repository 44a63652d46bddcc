//! The write-ahead log and the thread that writes it. The log consists of segments `wal-N`; each
//! run begins a new one, so nothing is ever written behind a torn record.

use crate::bugs::Bug;
use crate::checkpoint::{self, numbered_files, Checkpoint};
use crate::codec::{read_frame, Decoder, Encoder};
use crate::log::{Entry, Log};
use crate::replica::Event;
use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{channel, Receiver, Sender};
use std::{process, thread};

const PREFIX: &str = "wal-";
/// A segment ends with the record that reaches this size.
const SEGMENT_BYTES: usize = 256;

#[derive(Clone, Copy, Default)]
pub struct Views {
    /// The replica takes no part in earlier views.
    pub view: u64,
    /// The last view in which the replica took over the primary's log.
    pub log_view: u64,
}

/// An atomic change. A suffix replaces all entries after its base.
pub struct Record {
    pub views: Views,
    pub suffix: Option<Log>,
}

impl Record {
    fn frame(&self) -> Vec<u8> {
        let mut out = Encoder::default();
        out.number(self.views.view).number(self.views.log_view);
        if let Some(suffix) = &self.suffix {
            suffix.encode(&mut out);
        }
        out.frame()
    }

    fn decode(input: &mut Decoder) -> Self {
        let views = Views { view: input.number(), log_view: input.number() };
        Self { views, suffix: (!input.0.is_empty()).then(|| Log::decode(input)) }
    }

    fn last_op(&self) -> u64 {
        self.suffix.as_ref().map_or(0, Log::last)
    }
}

pub enum Job {
    Append(Record),
    /// Makes the earlier jobs durable before the next one begins.
    Sync,
    /// Saves another replica's checkpoint.
    Install(Checkpoint),
    /// Removes the files that the durable checkpoint at this op replaces.
    Prune(u64),
}

pub struct Recovered {
    /// A number that is greater in each run.
    pub boot: u64,
    pub views: Views,
    /// The entries after the checkpoint.
    pub log: Log,
}

struct Segment {
    number: u64,
    highest_op: u64,
}

struct Wal {
    dir: PathBuf,
    closed: VecDeque<Segment>,
    current: Segment,
    file: File,
    bytes: usize,
    views: Views,
}

/// Replays the segments and starts the thread, which reports its progress as `Event::Durable`.
pub fn open(
    dir: &Path,
    checkpoint_op: u64,
    events: Sender<Event>,
) -> io::Result<(Sender<Job>, Recovered)> {
    let (mut views, mut entries, mut closed) = (Views::default(), BTreeMap::new(), VecDeque::new());
    for (number, path) in numbered_files(dir, PREFIX)? {
        let highest_op = replay(&path, &mut views, &mut entries)?;
        closed.push_back(Segment { number, highest_op });
    }
    // Entries up to the checkpoint can be from an abandoned view, so none of them is kept.
    let mut log = Log::empty(checkpoint_op);
    for (op, entry) in entries.split_off(&(checkpoint_op + 1)) {
        assert!(op == log.last() + 1, "the log has a gap between {} and {op}", log.last());
        log.entries.push(entry);
    }
    eprintln!("recovered view {}, checkpoint {checkpoint_op}, log to {}", views.view, log.last());

    let boot = closed.back().map_or(1, |segment| segment.number + 1);
    let file = create_segment(dir, boot, views)?;
    let current = Segment { number: boot, highest_op: 0 };
    let mut wal = Wal { dir: dir.into(), closed, current, file, bytes: 0, views };
    let (jobs, queue) = channel();
    thread::spawn(move || {
        if let Err(error) = wal.run(&queue, &events) {
            eprintln!("fatal: cannot write the log: {error}");
            process::exit(1);
        }
    });
    Ok((jobs, Recovered { boot, views, log }))
}

/// Applies a segment's records up to the first torn one, and returns their highest op.
fn replay(path: &Path, views: &mut Views, entries: &mut BTreeMap<u64, Entry>) -> io::Result<u64> {
    // After a crash, the file can have records that a power loss would still take.
    File::open(path)?.sync_all()?;
    let bytes = fs::read(path)?;
    if Bug::EMPTY_SEGMENT_FATAL.is_on() {
        read_frame(&mut &bytes[..]).expect("a segment begins with a header");
    }
    let (mut rest, mut highest_op) = (&bytes[..], 0);
    while let Ok(content) = read_frame(&mut rest) {
        let record = Record::decode(&mut Decoder(&content));
        highest_op = highest_op.max(record.last_op());
        *views = record.views;
        if let Some(suffix) = record.suffix {
            entries.split_off(&(suffix.base + 1));
            entries.extend((suffix.base + 1..).zip(suffix.entries));
        }
    }
    Ok(highest_op)
}

fn segment_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{PREFIX}{number}"))
}

/// The header repeats the views, because earlier segments will be removed.
fn create_segment(dir: &Path, number: u64, views: Views) -> io::Result<File> {
    let mut file = File::create(segment_path(dir, number))?;
    file.write_all(&Record { views, suffix: None }.frame())?;
    file.sync_all()?;
    File::open(dir)?.sync_all()?;
    Ok(file)
}

impl Wal {
    /// Does all waiting jobs, and then syncs once for them.
    fn run(&mut self, queue: &Receiver<Job>, events: &Sender<Event>) -> io::Result<()> {
        let mut done = 0;
        for first in queue {
            for job in [first].into_iter().chain(queue.try_iter()).collect::<Vec<_>>() {
                match job {
                    Job::Append(record) => self.append(&record)?,
                    Job::Sync => self.file.sync_data()?,
                    Job::Install(checkpoint) => checkpoint.save(&self.dir)?,
                    Job::Prune(op) => self.prune(op)?,
                }
                done += 1;
            }
            self.file.sync_data()?;
            let _ = events.send(Event::Durable { jobs: done });
        }
        Ok(())
    }

    fn append(&mut self, record: &Record) -> io::Result<()> {
        if self.bytes >= SEGMENT_BYTES {
            self.roll_over()?;
        }
        let frame = record.frame();
        self.file.write_all(&frame)?;
        self.bytes += frame.len();
        self.views = record.views;
        self.current.highest_op = self.current.highest_op.max(record.last_op());
        Ok(())
    }

    fn roll_over(&mut self) -> io::Result<()> {
        if !Bug::ROLL_OVER_SKIPS_SYNC.is_on() {
            self.file.sync_data()?;
        }
        let next = Segment { number: self.current.number + 1, highest_op: 0 };
        self.file = create_segment(&self.dir, next.number, self.views)?;
        self.closed.push_back(std::mem::replace(&mut self.current, next));
        self.bytes = 0;
        Ok(())
    }

    fn prune(&mut self, op: u64) -> io::Result<()> {
        while let Some(oldest) = self.closed.front().filter(|oldest| oldest.highest_op <= op) {
            fs::remove_file(segment_path(&self.dir, oldest.number))?;
            self.closed.pop_front();
        }
        checkpoint::remove_older(&self.dir, op)
    }
}
