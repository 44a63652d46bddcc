//! Collects the output of programs and the data that passes between them while a run goes on in real time,
//! so that its record has the same events as one in virtual time.

use crate::{Task, lock, printable};
use schism::history::Moment;
use schism::{NodeId, Time};
use schism_recording::trace::{EventKind, EventRecord};
use schism_report::explain::line_start;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{Read, Result, Seek, SeekFrom};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The line in the log of a node before the output of each start but the first.
pub const START_MARK: &str = "--- Schism starts the node again ---";
/// The time between two reads of the output if nothing else happens.
const READ_PAUSE: Duration = Duration::from_millis(5);
/// The shortest time between two reads, for each node. A busy run must not spend its time on them.
const READ_PAUSE_MIN: Duration = Duration::from_micros(200);
/// The limits of a node's output and of all traffic in one record. A search keeps many records.
const BYTES_MAX: usize = 1 << 18;
const LINES_MAX: usize = 2_000;
const PIECES_MAX: usize = 5_000;

/// Watches the programs of one run.
pub struct ProgramWatch {
    pub log: ObservationLog,
    /// For each piece of data, the position of its record among the events.
    pieces: Vec<usize>,
    _reader: Task,
}

/// The observations that are not in the record yet.
#[derive(Clone)]
pub struct ObservationLog(Arc<Mutex<State>>);

struct State {
    started_at: Instant,
    queue: VecDeque<(Time, Observation)>,
    outputs: Vec<NodeOutput>,
    read_at: Time,
    pieces: usize,
    /// A sentence for each limit that was reached.
    limits: Vec<String>,
}

enum Observation {
    Event(NodeId, EventKind),
    /// The piece of data with this number has reached its receiver.
    Delivery(usize),
}

struct NodeOutput {
    node: NodeId,
    file: File,
    /// The last line, until it is complete.
    rest: Vec<u8>,
    bytes_left: usize,
    lines_left: usize,
}

impl NodeOutput {
    /// The lines that are new.
    fn read_lines(&mut self) -> Vec<String> {
        let known = self.rest.len();
        // Ignore errors: the next read tries again.
        let _ = (&self.file).take(self.bytes_left as u64).read_to_end(&mut self.rest);
        self.bytes_left -= self.rest.len() - known;
        let end = match self.rest[known..].iter().rposition(|byte| *byte == b'\n') {
            _ if self.bytes_left == 0 => self.rest.len(),
            Some(last) => known + last + 1,
            None => return Vec::new(),
        };
        let text = String::from_utf8_lossy(&self.rest[..end]);
        let lines = text.lines().map(|line| printable(line_start(line)));
        let lines: Vec<String> = lines
            .filter(|line| !line.is_empty() && line != START_MARK)
            .take(self.lines_left)
            .collect();
        self.lines_left -= lines.len();
        self.rest.drain(..end);
        lines
    }
}

impl State {
    fn now(&self) -> Time {
        Time(self.started_at.elapsed().as_micros() as u64)
    }

    fn read_output(&mut self, now: Time) {
        self.read_at = now;
        self.outputs.retain_mut(|output| {
            let node = output.node;
            self.queue.extend(output.read_lines().into_iter().map(|text| {
                let line = EventKind::Log { level: "INFO", target: "output".to_owned(), text };
                (now, Observation::Event(node, line))
            }));
            let has_room = output.bytes_left > 0 && output.lines_left > 0;
            if !has_room {
                self.limits.push(format!("{node} printed too much: its lines end at {now}."));
            }
            has_room
        });
    }
}

impl ObservationLog {
    /// Notes a piece of data, and returns its number; `None` if there have been too many.
    pub fn add_piece(
        &self,
        (from, to): (NodeId, NodeId),
        is_held: bool,
        describe: impl FnOnce() -> String,
    ) -> Option<usize> {
        let state = &mut *lock(&self.0);
        let number = state.pieces;
        state.pieces += 1;
        if number == PIECES_MAX {
            state.limits.push(format!("There was too much traffic: it ends at {}.", state.now()));
        }
        (number < PIECES_MAX).then(|| {
            let sent =
                EventKind::Sent { to, text: describe(), lost: is_held.then_some("held back") };
            state.queue.push_back((state.now(), Observation::Event(from, sent)));
            number
        })
    }

    /// Notes that a piece was written to the socket of its receiver.
    pub fn add_delivery(&self, piece: usize) {
        let state = &mut *lock(&self.0);
        state.queue.push_back((state.now(), Observation::Delivery(piece)));
    }
}

impl ProgramWatch {
    /// Begins to read what the nodes append to these files.
    pub fn start(
        started_at: Instant,
        files: impl Iterator<Item = (NodeId, PathBuf)>,
    ) -> Result<ProgramWatch> {
        let open = |(node, path): (NodeId, PathBuf)| {
            let mut file = File::open(path)?;
            file.seek(SeekFrom::End(0))?;
            let rest = Vec::new();
            Ok(NodeOutput { node, file, rest, bytes_left: BYTES_MAX, lines_left: LINES_MAX })
        };
        let log = ObservationLog(Arc::new(Mutex::new(State {
            started_at,
            queue: VecDeque::new(),
            outputs: files.map(open).collect::<Result<_>>()?,
            read_at: Time::ZERO,
            pieces: 0,
            limits: Vec::new(),
        })));
        let shared = Arc::clone(&log.0);
        let _reader = Task::spawn(async move {
            loop {
                sleep(READ_PAUSE).await;
                let state = &mut *lock(&shared);
                state.read_output(state.now());
            }
        });
        Ok(ProgramWatch { log, pieces: Vec::new(), _reader })
    }

    /// Reads the output now.
    pub(super) fn read_output(&self, now: Time) {
        lock(&self.log.0).read_output(now);
    }

    /// Reads the output, unless that has just been done.
    pub(super) fn poll_output(&self, now: Time) {
        let state = &mut *lock(&self.log.0);
        if now >= state.read_at + READ_PAUSE_MIN * state.outputs.len() as u32 {
            state.read_output(now);
        }
    }

    /// Moves the observations up to this time to the record. `order` is its last order number.
    pub(super) fn record(&mut self, until: Time, order: &mut u64, events: &mut Vec<EventRecord>) {
        let queue = &mut lock(&self.log.0).queue;
        let due = queue.iter().take_while(|(time, _)| *time <= until).count();
        for (time, observation) in queue.drain(..due) {
            let (node, kind) = match observation {
                Observation::Event(node, kind) => (node, kind),
                Observation::Delivery(piece) => {
                    let record = &events[self.pieces[piece]];
                    let (EventKind::Sent { to, text, .. }, Some(from)) =
                        (&record.kind, record.node)
                    else {
                        unreachable!("each piece was recorded as sent")
                    };
                    (*to, EventKind::Delivered { from, sent: record.at.order, text: text.clone() })
                }
            };
            if matches!(kind, EventKind::Sent { .. }) {
                self.pieces.push(events.len());
            }
            *order += 1;
            let at = Moment { order: *order, time };
            events.push(EventRecord { at, cause: None, node: Some(node), kind });
        }
    }

    /// Sentences on what the record lacks.
    pub(super) fn into_caveats(self) -> Vec<String> {
        let limits = std::mem::take(&mut lock(&self.log.0).limits);
        ["A log line has the time at which it was read.".to_owned()]
            .into_iter()
            .chain(limits)
            .collect()
    }
}
