//! Moves a replayed machine forwards and backwards.
//!
//! A [`Position`] is a point and the moves after it. Going back replays the machine from a snapshot or from its start: once
//! to find the last hit before the present position, and once more to stop there.

use super::timeline::{ProcessSpan, Timeline};
use crate::linux::debug::debug_protocol::{
    Point, PointKind, ProcessState, Query, Stop, StopCause, Traps, Watch,
};
use crate::linux::debug::recording::{Recording, divergence};
use crate::linux::host::instance::Progress;
use crate::linux::host::lives;
use crate::linux::host::lives::Processes;
use schism_linux_trap::{Plain, from_bytes};
use serde::de::DeserializeOwned;
use std::collections::{BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Traps slow a replay down. So a backward search covers this number of points first, and then this many times more.
const SEARCH_GROWTH: usize = 32;

#[derive(Clone, Copy)]
enum Move {
    /// Runs this number of instructions, which is not 0.
    Steps(u64),
    /// Runs until the thread next arrives at this address.
    Reach(u64),
    /// Runs until the next instruction accesses this range, which may be the case already.
    Access(Watch),
}

impl Move {
    fn arm(self, traps: &mut Traps, thread: i32) {
        match self {
            Move::Steps(count) => _ = traps.steps.get_or_insert((thread, count)),
            Move::Reach(address) => _ = traps.breakpoints.insert(address),
            Move::Access(watch) => traps.watches.push(watch),
        }
    }

    /// The part of this move that is left after a stop.
    fn rest(self, stop: &Stop) -> Option<Move> {
        match (self, &stop.cause) {
            (Move::Steps(count), _) => {
                (count > stop.steps).then(|| Move::Steps(count - stop.steps))
            }
            (Move::Reach(address), _) if stop.address == Some(address) => None,
            (Move::Access(watch), StopCause::Access(watches)) if watches.contains(&watch) => None,
            _ => Some(self),
        }
    }
}

#[derive(Clone)]
pub(super) struct Position {
    pub point: usize,
    moves: Vec<Move>,
}

impl Position {
    const fn at(point: usize) -> Position {
        Position { point, moves: Vec::new() }
    }

    fn add_steps(&mut self, count: u64) {
        if count > 0 {
            self.moves.push(Move::Steps(count));
        }
    }

    fn follow(&mut self, stop: &Stop) {
        if stop.point != self.point {
            *self = Position::at(stop.point);
        }
        match &stop.cause {
            StopCause::Point => {}
            _ if stop.steps > 0 => self.add_steps(stop.steps),
            StopCause::Instruction => self.moves.extend(stop.address.map(Move::Reach)),
            StopCause::Access(watches) => self.moves.push(Move::Access(watches[0])),
        }
    }
}

/// The breakpoints and the watchpoints of the user.
#[derive(Default)]
pub(super) struct UserTraps {
    pub breakpoints: BTreeSet<u64>,
    pub watches: Vec<Watch>,
}

/// The reason why a motion has ended.
#[derive(Clone, Copy)]
pub(super) enum Halt {
    Step,
    Breakpoint,
    Watch(Watch),
    Signal(i32),
    /// The process has no earlier instruction, or no later one.
    Start,
    End,
}

/// Watched ranges with their content.
type Contents = Vec<(Watch, Vec<u8>)>;

/// A machine that has stopped, and one of its processes.
pub(super) struct Cursor<'a> {
    recording: &'a Recording,
    pub timeline: &'a Timeline<'a>,
    pub process: &'a ProcessSpan,
    pub position: Position,
    /// Ends the current motion with [`ErrorKind::Interrupted`].
    pub interrupt: Arc<AtomicBool>,
    machine: Processes,
    /// The index of the event that the machine handles, or gets next.
    event: usize,
    /// `None` between two events.
    stop: Option<Stop>,
    /// Whether the user has changed memory or registers, so that the current event may never end.
    is_modified: bool,
    state: Option<Rc<ProcessState>>,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(
        recording: &'a Recording,
        timeline: &'a Timeline<'a>,
        process: &'a ProcessSpan,
        point: usize,
    ) -> io::Result<Cursor<'a>> {
        let mut cursor = Cursor {
            recording,
            timeline,
            process,
            position: Position::at(point),
            interrupt: Arc::default(),
            machine: Processes::start(&recording.start)?,
            event: 0,
            stop: None,
            is_modified: false,
            state: None,
        };
        cursor.run_to_point(point)?;
        Ok(cursor)
    }

    fn query<T: DeserializeOwned>(&mut self, query: &Query) -> io::Result<T> {
        self.machine.instance.query(query)
    }

    /// Sends a query that changes the process, and returns whether it has succeeded. Going back undoes the change.
    pub(super) fn modify(&mut self, query: &Query) -> io::Result<bool> {
        (self.is_modified, self.state) = (true, None);
        self.query(query)
    }

    /// The threads and the mappings of the process. The thread that has run last comes first.
    pub(super) fn state(&mut self) -> io::Result<Rc<ProcessState>> {
        if let Some(state) = &self.state {
            return Ok(Rc::clone(state));
        }
        let mut state: ProcessState = self.query(&Query::Describe)?;
        let last = self.timeline.last_own(self.process, self.position.point).thread;
        state.threads.sort_by_key(|thread| thread.id != last);
        Ok(Rc::clone(self.state.insert(Rc::new(state))))
    }

    /// The result is shorter if a page is not readable.
    pub(super) fn read(&mut self, address: u64, length: usize) -> io::Result<Vec<u8>> {
        self.query(&Query::Read(address, length)).map(serde_bytes::ByteBuf::into_vec)
    }

    pub(super) fn read_value<T: Plain>(&mut self, address: u64) -> Option<T> {
        from_bytes(&self.read(address, size_of::<T>()).ok()?)
    }

    pub(super) fn point(&self) -> Point {
        self.timeline.points[self.position.point]
    }

    /// The signal that ends the process here. A panic counts as `SIGTRAP`.
    pub(super) fn signal(&self) -> Option<i32> {
        match self.point().kind {
            _ if self.point().process != self.process.id => None,
            PointKind::Signal(signal) => Some(signal.into()),
            PointKind::Panic => Some(libc::SIGTRAP),
            _ => None,
        }
    }

    /// The other process that has caused the hit of a watchpoint here, through shared memory.
    pub(super) fn other_writer(&self, is_backward: bool) -> Option<i32> {
        let is_after = !is_backward && self.stop.as_ref()?.changed.is_some();
        let writer = self.timeline.points[self.position.point - usize::from(is_after)].process;
        Some(writer).filter(|writer| ![0, self.process.id].contains(writer))
    }

    fn traps(&self, user: &UserTraps, point: usize) -> Traps {
        Traps {
            process: Some(self.process.id),
            point: Some(point),
            breakpoints: user.breakpoints.clone(),
            watches: user.watches.clone(),
            steps: None,
        }
    }

    /// Runs the machine to its next stop.
    fn advance(&mut self, traps: Traps) -> io::Result<Stop> {
        self.state = None;
        let instance = &mut self.machine.instance;
        if self.stop.take().is_some() {
            instance.proceed(traps)?;
        } else {
            instance.attach(traps)?;
            instance.send_request(&self.recording.request(self.event)?)?;
        }
        while !self.interrupt.swap(false, Relaxed) {
            match instance.wait_for_progress()? {
                Progress::Stopped(stop) => {
                    if stop.reached.is_some_and(|point| !self.timeline.has(stop.point, point)) {
                        return Err(divergence());
                    }
                    self.position.follow(&stop);
                    return Ok(self.stop.insert(stop).clone());
                }
                Progress::Done(step) => self.recording.verify(self.event, &step)?,
            }
            self.event += 1;
            instance.send_request(&self.recording.request(self.event)?)?;
        }
        Err(ErrorKind::Interrupted.into())
    }

    /// Continues from between two events to a point, and takes snapshots on the way if they pay.
    fn run_to_point(&mut self, point: usize) -> io::Result<()> {
        let traps = self.traps(&UserTraps::default(), point);
        let goal = self.timeline.event_of(point);
        self.machine.instance.attach(traps.clone())?;
        for end in [goal - (goal - self.event) / 4, goal] {
            let began = lives::now();
            while self.event < end {
                let step = self.machine.instance.request(&self.recording.request(self.event)?)?;
                self.recording.verify(self.event, &step)?;
                self.event += 1;
            }
            if self.machine.is_worth_freezing(began.elapsed()) {
                self.machine.freeze(end)?;
            }
        }
        self.position = Position::at(point);
        self.advance(traps).map(drop)
    }

    /// Goes back to the last snapshot before a point. Returns `None` if the machine must start anew instead.
    fn restore(&mut self, point: usize) -> Option<()> {
        self.stop.take().filter(|_| !self.is_modified && self.machine.frozen_at() > 0)?;
        let traps = Traps { process: Some(self.process.id), ..Traps::default() };
        let instance = &mut self.machine.instance;
        instance.proceed(traps).ok()?;
        instance.wait_for_progress().ok()?;
        instance.stop().ok()?;
        self.machine.resume(self.timeline.event_of(point))?;
        self.event = self.machine.frozen_at();
        self.run_to_point(point).ok()
    }

    pub(super) fn seek(&mut self, goal: &Position) -> io::Result<()> {
        if self.restore(goal.point).is_none() {
            self.machine = Processes::start(&self.recording.start)?;
            (self.event, self.is_modified) = (0, false);
            self.run_to_point(goal.point)?;
        }
        self.scan(goal, &UserTraps::default()).map(drop)
    }

    fn read_contents(&mut self, watches: &[Watch]) -> io::Result<Contents> {
        watches.iter().map(|it| Ok((*it, self.read(it.address, it.length as usize)?))).collect()
    }

    /// The first of these ranges whose access counts. A write must have changed it.
    fn find_hit(&mut self, accessed: Contents) -> io::Result<Option<Watch>> {
        for (watch, old) in accessed {
            if watch.on_read || self.read(watch.address, watch.length as usize)? != old {
                return Ok(Some(watch));
            }
        }
        Ok(None)
    }

    fn is_at_breakpoint(&self, user: &UserTraps) -> bool {
        let address = self.stop.as_ref().and_then(|stop| stop.address);
        address.is_some_and(|address| user.breakpoints.contains(&address))
    }

    /// Runs from a point to a position, and returns the last hit on the way. That of a watchpoint is before its access.
    fn scan(&mut self, goal: &Position, user: &UserTraps) -> io::Result<Option<(Position, Halt)>> {
        let mut moves = VecDeque::from(goal.moves.clone());
        let mut accessed = Contents::new();
        let mut last = None;
        // A spin loop can have fewer rounds than before, so the next point ends the moves.
        while self.position.point < goal.point + usize::from(!moves.is_empty()) {
            if self.is_at_breakpoint(user) {
                last = Some((self.position.clone(), Halt::Breakpoint));
            }
            let next = if self.position.point == goal.point { moves.pop_front() } else { None };
            let mut traps = self.traps(user, goal.point + usize::from(next.is_some()));
            let before = (!accessed.is_empty()).then(|| self.position.clone());
            if before.is_some() {
                (traps.watches, traps.steps) = (Vec::new(), Some((self.point().thread, 1)));
            }
            next.into_iter().for_each(|next| next.arm(&mut traps, self.point().thread));
            let stop = self.advance(traps)?;
            next.and_then(|next| next.rest(&stop)).into_iter().for_each(|it| moves.push_front(it));
            if let StopCause::Access(mut watches) = stop.cause {
                watches.retain(|watch| user.watches.contains(watch));
                accessed.extend(self.read_contents(&watches)?);
            } else if let Some(watch) = self.find_hit(std::mem::take(&mut accessed))? {
                last = before.map(|before| (before, Halt::Watch(watch)));
            } else if let Some(watch) = stop.changed {
                last = Some((Position::at(stop.point - 1), Halt::Watch(watch)));
            }
        }
        Ok(last)
    }

    /// Continues to the next hit or crash, or until the thread `stepping` has run one instruction.
    pub(super) fn run_forward(
        &mut self,
        user: &UserTraps,
        stepping: Option<i32>,
    ) -> io::Result<Halt> {
        let limit = self.timeline.next_halt(self.process, self.position.point);
        if self.position.point >= limit {
            return Ok(Halt::End);
        }
        loop {
            let steps = stepping.map(|thread| (thread, 1));
            let stop = self.advance(Traps { steps, ..self.traps(user, limit) })?;
            let mut hit = stop.changed;
            if let StopCause::Access(watches) = &stop.cause {
                let accessed = self.read_contents(watches)?;
                let steps = Some((self.point().thread, 1));
                self.advance(Traps { steps, ..self.traps(&UserTraps::default(), limit) })?;
                hit = self.find_hit(accessed)?;
            }
            if self.position.point >= limit {
                let halt = self.signal().map(Halt::Signal).or(hit.map(Halt::Watch));
                return Ok(halt.unwrap_or(Halt::End));
            } else if let Some(watch) = hit {
                return Ok(Halt::Watch(watch));
            } else if stepping == Some(self.point().thread) {
                return Ok(Halt::Step);
            } else if self.is_at_breakpoint(user) {
                return Ok(Halt::Breakpoint);
            }
        }
    }

    pub(super) fn run_backward(&mut self, user: &UserTraps) -> io::Result<Halt> {
        let (mut end, mut length) = (self.position.clone(), SEARCH_GROWTH);
        loop {
            let start = Position::at(end.point.saturating_sub(length).max(self.process.first));
            self.seek(&start)?;
            if let Some((position, halt)) = self.scan(&end, user)? {
                return self.seek(&position).and(Ok(halt));
            } else if start.point == self.process.first {
                return self.seek(&start).and(Ok(Halt::Start));
            }
            (end, length) = (start, length * SEARCH_GROWTH);
        }
    }

    /// The number of instructions from a position to the end of a move, or else to the next point.
    fn count_steps(&mut self, from: &Position, next: Option<Move>) -> io::Result<u64> {
        /// The user can interrupt the count after this number of steps.
        const BATCH: u64 = 10_000;
        self.seek(from)?;
        let thread = self.point().thread;
        let mut traps = self.traps(&UserTraps::default(), from.point + 1);
        next.into_iter().chain([Move::Steps(BATCH)]).for_each(|it| it.arm(&mut traps, thread));
        let mut count = 0;
        loop {
            let stop = self.advance(traps.clone())?;
            count += stop.steps;
            if stop.point > from.point || next.is_some_and(|next| next.rest(&stop).is_none()) {
                return Ok(count);
            }
        }
    }

    /// The position before the last instruction or system call of a thread; `None` if it has had none.
    fn find_previous(&mut self, thread: i32) -> io::Result<Option<Position>> {
        let mut goal = self.position.clone();
        let is_running = self.point().thread == thread;
        while is_running && let Some(last) = goal.moves.pop() {
            let count = match last {
                Move::Steps(count) => count,
                _ => self.count_steps(&goal, Some(last))?,
            };
            if count > 0 {
                goal.add_steps(count - 1);
                return Ok(Some(goal));
            }
        }
        let points = &self.timeline.points;
        let is_own =
            |at: &usize| points[*at].thread == thread && points[*at].kind == PointKind::Code;
        let Some(point) = (self.process.first..goal.point).rfind(is_own) else { return Ok(None) };
        let mut goal = Position::at(point);
        goal.add_steps(self.count_steps(&goal, None)?);
        Ok(Some(goal))
    }

    pub(super) fn step_backward(&mut self, user: &UserTraps, thread: i32) -> io::Result<Halt> {
        let mut contents = self.read_contents(&user.watches)?;
        contents.retain(|(watch, _)| !watch.on_read);
        let Some(previous) = self.find_previous(thread)? else { return Ok(Halt::Start) };
        self.seek(&previous)?;
        Ok(self.find_hit(contents)?.map_or(Halt::Step, Halt::Watch))
    }
}
