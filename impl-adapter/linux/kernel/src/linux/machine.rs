//! One life of a node, and the snapshots from which it can start.
//!
//! A machine is a function of its start and its requests. So a snapshot keeps the requests and the results
//! up to its moment. A later machine with the same start takes its results from there while its requests are
//! equal, and then continues in the snapshot's processes. The caller needs no copy of its own state.

use super::instance::{FirstProgram, Instance, Request, Start, add_endless_loop, encode};
use super::{affinity, comparison, guest};
use crate::{Alias, Boot, Clocks, Command, Ending, Input, Nanoseconds, Output, Step};
use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::thread::{self, ThreadId};

/// The number of snapshots that a thread keeps for each node.
const SNAPSHOTS_PER_NODE: usize = 2;
/// The number of starts that a thread remembers.
const STARTS_MAX: usize = 64;

/// A life whose requests have more bytes is not repeated to interrupt a loop.
const HISTORY_SIZE_MAX: usize = 256 << 20;
/// The number of new loops for which one event repeats a life.
const REPEATS_MAX: usize = 4;

/// The parts of a [`Step`] that show whether a repeated life is the same.
type Outline = (Nanoseconds, Option<Nanoseconds>, usize);

const fn outline(step: &Step) -> Outline {
    (step.now, step.wake_at, step.outputs.len())
}

/// An encoded request and its encoded [`Step`].
type Exchange = (Vec<u8>, Vec<u8>);

struct Snapshot {
    start: Start,
    record: Arc<[Exchange]>,
    instance: Instance,
    /// The thread with which its processes end.
    thread: ThreadId,
}

#[derive(Default)]
struct Cache {
    /// The snapshots that no machine uses, in the order of their last use.
    idle: Vec<Snapshot>,
    recent_starts: VecDeque<Start>,
    /// The nodes that could not be frozen.
    failed_nodes: BTreeSet<u8>,
}

thread_local! {
    static CACHE: RefCell<Cache> = RefCell::default();
}

impl Cache {
    fn records(&self, start: &Start) -> Vec<Arc<[Exchange]>> {
        let snapshots = self.idle.iter().filter(|snapshot| snapshot.start == *start);
        snapshots.map(|snapshot| Arc::clone(&snapshot.record)).collect()
    }

    /// Only a start that comes for the second time gets a snapshot. So a single run pays nothing, and two
    /// runs of one schedule show whether its start repeats.
    fn admits(&mut self, start: &Start) -> bool {
        let is_known = self.recent_starts.contains(start);
        if !is_known {
            self.recent_starts.truncate(STARTS_MAX - 1);
            self.recent_starts.push_front(start.clone());
        }
        is_known && !self.failed_nodes.contains(&start.node)
    }

    fn take(&mut self, record: &Arc<[Exchange]>) -> Option<Snapshot> {
        let index = self.idle.iter().position(|snapshot| Arc::ptr_eq(&snapshot.record, record))?;
        Some(self.idle.remove(index))
    }

    fn store(&mut self, snapshot: Snapshot) {
        let node = snapshot.start.node;
        self.idle.push(snapshot);
        let mut own = (0..self.idle.len()).rev().filter(|it| self.idle[*it].start.node == node);
        if let Some(oldest) = own.nth(SNAPSHOTS_PER_NODE) {
            self.idle.remove(oldest);
        }
    }
}

enum Stage {
    /// No process runs yet. The requests so far are the first `done` of each of these records.
    Following {
        records: Vec<Arc<[Exchange]>>,
        done: usize,
    },
    /// It waits for its mark.
    Recording(Instance, Vec<Exchange>),
    /// It runs in copies of the snapshot's processes.
    Resumed(Snapshot),
    /// It leaves no snapshot.
    Running(Instance),
    Lost,
}

/// One life of a node. Dropping it kills its processes, so no destructor of a program runs, and removes its
/// files. The processes are also killed when the thread ends that started it.
pub struct Machine {
    start: Start,
    stage: Stage,
    aliases: Vec<Alias>,
    /// For messages. Only the machine of the clients has none in the name server.
    name: String,
    /// All requests so far, unless their `history_size` is too large.
    history: Vec<(Vec<u8>, Outline)>,
    history_size: usize,
}

impl Machine {
    /// Starts a machine whose first event calls `main`, which must capture nothing. The program ends
    /// when `main` returns.
    ///
    /// # Errors
    /// The reason why this system cannot run the process.
    pub fn start(
        boot: &Boot,
        main: impl Fn() + Copy + Send + Sync + 'static,
    ) -> Result<Machine, String> {
        let main = schism_linux_trap::guest::identify(move || guest::launch(main));
        Machine::new(boot, &FirstProgram::Guest(main))
            .map_err(|error| format!("schism-tokio cannot start a node: {error}"))
    }

    /// Starts a machine whose first event runs a command.
    ///
    /// # Errors
    /// The reason why this system cannot run the process.
    pub fn start_command(boot: &Boot, command: &Command) -> Result<Machine, String> {
        Machine::new(boot, &FirstProgram::Command(command.clone()))
            .map_err(|error| format!("cannot start the simulated kernel: {error}"))
    }

    fn new(boot: &Boot, program: &FirstProgram) -> io::Result<Machine> {
        let is_compared = comparison::is_running();
        let logged = is_compared.then(|| Boot { logs_calls: true, ..boot.clone() });
        let start = Start::new(logged.as_ref().unwrap_or(boot), program)?;
        let keeps_snapshot = boot.keeps_snapshot
            && !is_compared
            && boot.debug_at.is_none()
            && std::env::var_os("SCHISM_SNAPSHOTS").is_none_or(|value| value != "off");
        let records = CACHE.with_borrow(|cache| cache.records(&start));
        let stage = if !records.is_empty() {
            Stage::Following { records, done: 0 }
        } else if keeps_snapshot && CACHE.with_borrow_mut(|cache| cache.admits(&start)) {
            Stage::Recording(Instance::start(&start)?, Vec::new())
        } else {
            Stage::Running(Instance::start(&start)?)
        };
        let own = boot.names.iter().find(|(_, node)| *node == boot.node);
        let name = own.map_or("a client", |(name, _)| name).to_owned();
        let aliases = boot.aliases.clone();
        Ok(Machine { start, stage, aliases, name, history: Vec::new(), history_size: 0 })
    }

    /// Takes a snapshot, if [`Boot::keeps_snapshot`] is set and this thread has seen the same start before.
    /// Later machines of this thread with that start and the same events skip the work up to here. Their
    /// results are those of a cold start. Only the first mark counts.
    pub fn mark(&mut self) {
        self.stage = match std::mem::replace(&mut self.stage, Stage::Lost) {
            Stage::Recording(instance, record) => self.freeze(instance, record),
            other => other,
        };
    }

    fn freeze(&self, mut instance: Instance, record: Vec<Exchange>) -> Stage {
        if encode(&Request::Freeze).and_then(|request| instance.request(&request)).is_ok() {
            let start = self.start.clone();
            let thread = thread::current().id();
            return Stage::Resumed(Snapshot { start, record: record.into(), instance, thread });
        }
        drop(instance);
        CACHE.with_borrow_mut(|cache| cache.failed_nodes.insert(self.start.node));
        self.repeat(&record).map_or(Stage::Lost, Stage::Running)
    }

    /// Starts cold, and brings the processes to the end of these exchanges.
    fn repeat(&self, exchanges: &[Exchange]) -> io::Result<Instance> {
        let mut instance = Instance::start(&self.start)?;
        for (request, step) in exchanges {
            if encode(&instance.request(request)?)? != *step {
                return Err(ErrorKind::InvalidData.into());
            }
        }
        Ok(instance)
    }

    /// Replaces [`Boot::seed`] for all later events.
    pub fn reseed(&mut self, seed: u64) {
        if encode(&Request::Reseed(seed)).and_then(|request| self.request(request)).is_err() {
            self.stage = Stage::Lost;
        }
    }

    /// The places of the [probes](Boot::probes) that were reached since the last call. A start from a snapshot
    /// reaches none.
    pub fn take_reached(&mut self) -> Vec<u32> {
        match &mut self.stage {
            Stage::Recording(instance, _)
            | Stage::Resumed(Snapshot { instance, .. })
            | Stage::Running(instance) => std::mem::take(&mut instance.reached),
            Stage::Following { .. } | Stage::Lost => Vec::new(),
        }
    }

    /// Handles one event.
    pub fn step(&mut self, clocks: Clocks, inputs: &[Input]) -> Step {
        self.run_until(clocks, inputs, 0)
    }

    /// Handles one event. Until there is an output, it may go on with those that it asks for before `horizon`.
    pub fn run_until(&mut self, clocks: Clocks, inputs: &[Input], horizon: Nanoseconds) -> Step {
        let request = encode(&Request::Step(clocks, inputs.into(), horizon));
        let mut step = request.and_then(|request| self.request(request)).unwrap_or_else(|error| {
            self.stage = Stage::Lost;
            let reason = match error.kind() {
                ErrorKind::NotFound => "cannot be debugged, because gdb is not installed",
                ErrorKind::InvalidData => "behaved differently in two starts with the same events",
                _ => "lost its simulated kernel, which has crashed or was killed",
            };
            let outputs = vec![Output::Unsupported(reason.to_owned())];
            Step { now: clocks.now, outputs, wake_at: None, ending: Some(Ending::GaveUp) }
        });
        for output in &mut step.outputs {
            if let Output::Log(text) | Output::Unsupported(text) | Output::RealFile(text, _) =
                output
            {
                Alias::resolve_in(&self.aliases, text);
            }
        }
        comparison::add_step(&self.name, &mut step);
        step
    }

    /// Makes a request. If the kernel gives up at a loop that it did not know, the life is repeated.
    fn request(&mut self, request: Vec<u8>) -> io::Result<Step> {
        let mut step = self.exchange(&request)?;
        for _ in 0..REPEATS_MAX {
            let found = step.outputs.iter().find_map(|output| match output {
                Output::Endless(found) => Some(found),
                _ => None,
            });
            let Some(found) = found.filter(|_| self.history_size <= HISTORY_SIZE_MAX) else {
                break;
            };
            add_endless_loop(found);
            self.stage = Stage::Lost;
            let mut instance = Instance::start(&self.start)?;
            for (request, expected) in &self.history {
                if outline(&instance.request(request)?) != *expected {
                    return Err(ErrorKind::InvalidData.into());
                }
            }
            self.stage = Stage::Running(instance);
            step = self.exchange(&request)?;
        }
        self.history_size += request.len() + size_of::<(Vec<u8>, Outline)>();
        if self.history_size <= HISTORY_SIZE_MAX {
            self.history.push((request, outline(&step)));
        }
        Ok(step)
    }

    fn exchange(&mut self, request: &[u8]) -> io::Result<Step> {
        match &mut self.stage {
            Stage::Following { records, done } => {
                let fits = |record: &Arc<[Exchange]>| {
                    record.get(*done).is_some_and(|(known, _)| *known == request)
                };
                if !records.iter().any(fits) {
                    let records = std::mem::take(records);
                    let done = *done;
                    self.stage = self.leave_records(&records, done)?;
                    return self.exchange(request);
                }
                records.retain(fits);
                *done += 1;
                postcard::from_bytes(&records[0][*done - 1].1).map_err(io::Error::other)
            }
            Stage::Recording(instance, record) => {
                let step = instance.request(request)?;
                record.push((request.to_vec(), encode(&step)?));
                Ok(step)
            }
            Stage::Resumed(Snapshot { instance, .. }) | Stage::Running(instance) => {
                instance.request(request)
            }
            Stage::Lost => Err(ErrorKind::BrokenPipe.into()),
        }
    }

    /// Finds processes that have handled the first `done` requests of the records.
    fn leave_records(&self, records: &[Arc<[Exchange]>], done: usize) -> io::Result<Stage> {
        let complete = records.iter().find(|record| record.len() == done);
        // Another machine may use the snapshot, and something may have killed it.
        if let Some(mut snapshot) = CACHE.with_borrow_mut(|cache| cache.take(complete?))
            && snapshot.instance.wait().is_ok()
        {
            return Ok(Stage::Resumed(snapshot));
        }
        let exchanges = &records[0][..done];
        let instance = self.repeat(exchanges)?;
        // After the end of a record, the mark has passed.
        Ok(match complete {
            Some(_) => self.freeze(instance, exchanges.to_vec()),
            None => Stage::Recording(instance, exchanges.to_vec()),
        })
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Stage::Resumed(mut snapshot) = std::mem::replace(&mut self.stage, Stage::Lost)
            && snapshot.thread == thread::current().id()
            && snapshot.instance.rewind().is_ok()
        {
            // After an error, the thread is ending.
            let _ = CACHE.try_with(|cache| cache.borrow_mut().store(snapshot));
        }
        affinity::release_thread();
    }
}
