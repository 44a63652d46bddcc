//! One life of a node, and how it continues from earlier ones.
//!
//! A machine is a function of its start and its requests. So a machine with the start of an earlier life takes its
//! results from the record of that, as long as its requests are equal. It then continues in the last snapshot of
//! those requests, repeats the rest of them, and takes further snapshots on the way. The caller needs no copy of its
//! own state.

use super::instance::{
    FirstProgram, Request, Start, add_endless_loop, count_endless_loops, encode,
};
use super::lives::{self, Lead, Processes, Record};
use super::{affinity, guest};
use crate::linux::debug::comparison;
use crate::linux::debug::recording::{Recording, outline};
use crate::{Boot, Clocks, Command, Ending, Input, Nanoseconds, Output, Step};
use schism_base::invariant;
use schism_linux_types::Alias;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU64, Ordering};

/// A longer record ends here. Its life is then not repeated to interrupt a loop.
const RECORD_SIZE_MAX: usize = 512 << 20;
/// The number of new loops for which one event repeats a life.
const REPEATS_MAX: usize = 4;

static EXHAUSTIONS: AtomicU64 = AtomicU64::new(0);

/// The number of times that a program on any machine of this process has taken memory or processes without end.
#[must_use]
pub fn count_exhaustions() -> u64 {
    EXHAUSTIONS.load(Ordering::Relaxed)
}

/// Handles the outputs that only this crate knows. Returns whether the caller of a machine gets the output.
fn prepare_for_caller(output: &mut Output) -> bool {
    match output {
        Output::Call { origin, text } => *output = Output::Log(format!("TRACE {origin} {text}")),
        Output::Exhaustion => {
            EXHAUSTIONS.fetch_add(1, Ordering::Relaxed);
            return false;
        }
        _ => {}
    }
    true
}

fn decode(step: &[u8]) -> io::Result<Step> {
    postcard::from_bytes(step).map_err(io::Error::other)
}

#[expect(clippy::large_enum_variant, reason = "a machine has one, and mostly runs")]
enum Stage {
    /// No process runs yet. The requests so far are the first `done` of each of these records.
    Following {
        leads: Vec<Lead>,
        done: usize,
    },
    Running(Processes),
    Lost,
}

/// The snapshots that a machine may take.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Freezing {
    Never,
    AtMark,
    Anywhere,
}

/// One life of a node. Dropping it kills its processes, so no destructor of a program runs, and removes its
/// files. Without a [`SnapshotUse::family`](crate::SnapshotUse::family), the processes are also killed when the thread ends that started it.
pub struct Machine {
    start: Start,
    stage: Stage,
    aliases: Vec<Alias>,
    /// For messages. Only the machine of the clients has none in the name server.
    name: String,
    /// Empty while it follows others.
    record: Record,
    /// The number of requests before its mark.
    mark: Option<usize>,
    freezing: Freezing,
    /// The number of endless loops that were known at its start; `None` if its life is not kept.
    kept_with_loops: Option<usize>,
    /// See [`Machine::run_ahead`].
    quiet_until: Nanoseconds,
    recording: Option<Recording>,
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
            .map_err(|error| format!("cannot start the simulated kernel: {error}"))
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
        let is_kept = boot.snapshots.keeps_snapshot
            && !is_compared
            && lives::may_freeze(boot.node)
            && std::env::var_os("SCHISM_SNAPSHOTS").is_none_or(|value| value != "off");
        let leads =
            if is_kept { lives::find(&start, boot.snapshots.shares_events) } else { Vec::new() };
        let freezing = if is_kept && boot.snapshots.shares_events {
            Freezing::Anywhere
        } else if start.is_first_life && (!leads.is_empty() || is_kept && lives::is_cold()) {
            // So a single run pays nothing, and two runs of one schedule show whether its start repeats.
            Freezing::AtMark
        } else {
            Freezing::Never
        };
        let stage = if leads.iter().any(|(_, length)| *length > 0) {
            Stage::Following { leads, done: 0 }
        } else {
            Stage::Running(Processes::start(&start)?)
        };
        let own = boot.network.names.iter().find(|(_, node)| *node == boot.node);
        Ok(Machine {
            start,
            stage,
            aliases: boot.view.aliases.clone(),
            name: own.map_or("a client", |(name, _)| name).to_owned(),
            record: Record::default(),
            mark: None,
            freezing,
            kept_with_loops: is_kept.then(count_endless_loops),
            quiet_until: 0,
            recording: None,
        })
    }

    /// Keeps all events for a debugger. It must come before the first one.
    pub fn start_recording(&mut self) -> Recording {
        self.recording.insert(Recording::new(self.start.clone())).clone()
    }

    /// Ends the set-up with a snapshot, if [`SnapshotUse::keeps_snapshot`](crate::SnapshotUse::keeps_snapshot) is set and this thread has seen the same start
    /// before. Later machines of this thread with that start and the same events skip the work up to here. Their
    /// results are those of a cold start. Only the first mark counts.
    pub fn mark(&mut self) {
        let position = match &self.stage {
            _ if self.mark.is_some() || !self.has_whole_record() => return,
            Stage::Following { done, .. } => *done,
            Stage::Running(_) | Stage::Lost => self.record.len(),
        };
        self.mark = Some(position);
        if self.freezing != Freezing::Never {
            self.freeze(position);
        }
    }

    /// Takes a snapshot, because the next machine will probably leave this one's events here. No result depends on that.
    pub fn expect_branch(&mut self) {
        let has_room = matches!(&self.stage, Stage::Running(it) if it.has_room_to_freeze());
        if has_room && self.freezing == Freezing::Anywhere && self.has_whole_record() {
            self.freeze(self.record.len());
        }
    }

    fn freeze(&mut self, position: usize) {
        if let Stage::Running(processes) = &mut self.stage
            && processes.freeze(position).is_err()
        {
            self.stage = Stage::Lost;
            self.stage = self.replay_without_snapshots().map_or(Stage::Lost, Stage::Running);
        }
    }

    const fn is_interrupted(&self) -> bool {
        matches!(&self.stage, Stage::Running(processes) if processes.instance.is_interrupted)
    }

    const fn has_whole_record(&self) -> bool {
        self.record.size() <= RECORD_SIZE_MAX
    }

    /// Brings processes from their last snapshot to the end of the record. The next machine often leaves the
    /// record somewhat earlier, so there are more snapshots near the end.
    fn replay(&self, mut processes: Processes) -> io::Result<Processes> {
        let (first, end) = (processes.frozen_at(), self.record.len());
        invariant!(first <= end, "a snapshot lies beyond the events of its machine");
        let stops = [end - (end - first) / 2, end - (end - first) / 5, end];
        let mut since = lives::now();
        for position in first..=end {
            let is_due = match (self.freezing, self.mark) {
                (Freezing::Never, _) => false,
                (_, Some(mark)) if position <= mark => position == mark,
                (Freezing::AtMark, _) => false,
                _ => stops.contains(&position) && processes.is_worth_freezing(since.elapsed()),
            };
            if is_due {
                processes.freeze(position)?;
                since = lives::now();
            }
            let Some((request, expected)) = self.record.get(position) else { continue };
            let step = processes.instance.request(request)?;
            if encode(&step)? != expected {
                if processes.instance.is_interrupted {
                    break;
                }
                return Err(comparison::error_of_steps(&decode(expected)?, &step));
            }
        }
        Ok(processes)
    }

    fn replay_without_snapshots(&mut self) -> io::Result<Processes> {
        lives::never_freeze(self.start.node);
        self.freezing = Freezing::Never;
        self.replay(Processes::start(&self.start)?)
    }

    /// Replaces [`Boot::seed`] for all later events.
    pub fn reseed(&mut self, seed: u64) {
        if encode(&Request::Reseed(seed)).and_then(|request| self.request(&request)).is_err() {
            self.stage = Stage::Lost;
        }
    }

    /// The places of the [probes](Boot::probes) that were reached since the last call. A start from a snapshot
    /// reaches none.
    pub fn take_reached(&mut self) -> Vec<u32> {
        match &mut self.stage {
            Stage::Running(processes) => std::mem::take(&mut processes.instance.reached),
            Stage::Following { .. } | Stage::Lost => Vec::new(),
        }
    }

    /// Handles one event.
    pub fn step(&mut self, clocks: Clocks, inputs: &[Input]) -> Step {
        self.run_until(clocks, inputs, 0)
    }

    /// Says that, if the next event has no output, only the machine's [timers](Step::timer_due) follow before this time.
    /// Its processes then handle these at once, which saves hand-overs. No result depends on that: after a wrong
    /// forecast, the life is repeated.
    pub const fn run_ahead(&mut self, until: Nanoseconds) {
        self.quiet_until = until;
    }

    /// Handles one event. Until there is an output, it may go on with those that it asks for before `horizon`.
    pub fn run_until(&mut self, clocks: Clocks, inputs: &[Input], horizon: Nanoseconds) -> Step {
        let request = encode(&Request::Step(clocks, inputs.into(), horizon));
        let mut step = request.and_then(|request| self.request(&request)).unwrap_or_else(|error| {
            self.stage = Stage::Lost;
            super::panics::report(&error);
            let reason = match error.kind() {
                ErrorKind::InvalidData => {
                    format!("behaved differently in two starts with the same events, {error}")
                }
                _ => "lost its simulated kernel, which has crashed or was killed".to_owned(),
            };
            let outputs = vec![Output::Unsupported(reason)];
            Step { now: clocks.now, outputs, ending: Some(Ending::GaveUp), ..Step::default() }
        });
        for output in &mut step.outputs {
            if let Output::Log(text)
            | Output::Call { text, .. }
            | Output::Unsupported(text)
            | Output::RealFile(text, _) = output
            {
                Alias::resolve_in(&self.aliases, text);
            } else if let Output::ErrorExit(exit) = output {
                Alias::resolve_in(&self.aliases, &mut exit.last_output);
            }
        }
        comparison::add_step(&self.name, &mut step);
        step.outputs.retain_mut(prepare_for_caller);
        step
    }

    fn request(&mut self, request: &[u8]) -> io::Result<Step> {
        let step = self.follow_or_run(request)?;
        self.recording.iter().for_each(|recording| recording.push(request, &step));
        Ok(step)
    }

    fn follow_or_run(&mut self, request: &[u8]) -> io::Result<Step> {
        let quiet_until = std::mem::take(&mut self.quiet_until);
        if let Stage::Following { leads, done } = &mut self.stage {
            let fits = |(record, length): &Lead| {
                *done < *length && record.get(*done).is_some_and(|(known, _)| known == request)
            };
            if leads.iter().any(fits) {
                leads.retain(fits);
                *done += 1;
                return decode(leads[0].0.get(*done - 1).unwrap_or_default().1);
            }
            let (record, resumed) = lives::take(&self.start, leads, *done);
            self.record = record;
            let processes = resumed.map_or_else(|| Processes::start(&self.start), Ok)?;
            let processes = self.replay(processes).or_else(|_| self.replay_without_snapshots())?;
            self.stage = Stage::Running(processes);
        }
        if !self.is_interrupted()
            && matches!(&self.stage, Stage::Running(it) if it.instance.has_run_past(request))
        {
            self.stage = Stage::Lost;
            self.stage = Stage::Running(self.replay(Processes::start(&self.start)?)?);
        }
        // The record must have room for all steps, to repeat them.
        let may_run_ahead = self.record.size() < RECORD_SIZE_MAX / 2;
        let mut step = Step::default();
        if !self.is_interrupted() {
            step = self.run_request(request, if may_run_ahead { quiet_until } else { 0 })?;
        }
        if self.is_interrupted() {
            step.outputs.push(Output::Unsupported("was stopped".to_owned()));
            step.ending = Some(Ending::GaveUp);
        } else if self.has_whole_record() {
            self.record.push(request, &step)?;
        }
        Ok(step)
    }

    /// Passes a request to the processes. If the kernel gives up at a loop that it did not know, the life is repeated.
    fn run_request(&mut self, request: &[u8], quiet_until: Nanoseconds) -> io::Result<Step> {
        let Stage::Running(processes) = &mut self.stage else {
            return Err(ErrorKind::BrokenPipe.into());
        };
        let mut step = processes.instance.request_ahead(request, quiet_until)?;
        for _ in 0..REPEATS_MAX {
            let found = step.outputs.iter().find_map(|output| match output {
                Output::Endless(found) => Some(found),
                _ => None,
            });
            let Some(found) = found.filter(|_| self.has_whole_record()) else { break };
            add_endless_loop(found);
            self.stage = Stage::Lost;
            let mut processes = Processes::start(&self.start)?;
            for (request, expected) in (0..).map_while(|position| self.record.get(position)) {
                let (expected, step) = (decode(expected)?, processes.instance.request(request)?);
                if outline(&step) != outline(&expected) {
                    return Err(comparison::error_of_steps(&expected, &step));
                }
            }
            step = processes.instance.request(request)?;
            self.stage = Stage::Running(processes);
        }
        Ok(step)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Stage::Running(processes) = std::mem::replace(&mut self.stage, Stage::Lost)
            && let Some(loops) = self.kept_with_loops.filter(|_| self.record.len() > 0)
        {
            let record = (std::mem::take(&mut self.record), self.mark);
            lives::keep(self.start.clone(), record, processes, loops);
        }
        affinity::release_thread();
    }
}
