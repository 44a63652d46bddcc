//! Lists the points and the processes of a recorded machine, and chooses those at which debugging begins.

use crate::linux::debug::debug_protocol::{LogEntry, Point, PointKind, Traps};
use crate::linux::debug::recording::Recording;
use crate::linux::host::instance::Instance;
use crate::{Crash, Output};
use std::{fmt, io};

/// The microseconds within which a report notices a crash.
const NOTICE_TIME: i64 = 10_000;
/// The number of characters of a command line that are printed.
const COMMAND_MAX: usize = 100;

/// A process from its `fork` or `exec` to its end or its next `exec`.
pub(super) struct ProcessSpan {
    pub id: i32,
    pub name: String,
    pub command: String,
    is_tool: bool,
    /// The numbers of the first and the last point at which it exists.
    pub first: usize,
    pub last: usize,
}

impl ProcessSpan {
    const fn exists_at(&self, point: usize) -> bool {
        self.first <= point && point <= self.last
    }
}

impl fmt::Display for ProcessSpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:.COMMAND_MAX$}", self.id, self.command.replace(char::is_control, " "))
    }
}

fn crash_name(kind: PointKind) -> Option<&'static str> {
    match kind {
        PointKind::Panic => Some("a panic"),
        PointKind::Signal(signal) => crate::crash_signal_name(signal.into()),
        _ => None,
    }
}

pub(super) struct Timeline<'a> {
    pub points: Vec<Point>,
    /// In the order of their starts.
    processes: Vec<ProcessSpan>,
    /// For each event, the number of points up to its end, and its time.
    ends: Vec<usize>,
    times: &'a [i64],
}

impl<'a> Timeline<'a> {
    /// Replays the events that have a time.
    pub(super) fn survey(recording: &Recording, times: &'a [i64]) -> io::Result<Timeline<'a>> {
        let mut timeline =
            Timeline { points: Vec::new(), processes: Vec::new(), ends: Vec::new(), times };
        let mut instance = Instance::start(&recording.start)?;
        instance.attach(Traps::default())?;
        for index in 0..times.len() {
            let step = instance.request(&recording.request(index)?)?;
            recording.verify(index, &step)?;
            instance.debug_log.drain(..).for_each(|entry| timeline.add(entry));
            for output in &step.outputs {
                if let Output::Crashed(crash) = output {
                    timeline.mark_fatal_fault(crash);
                }
            }
            timeline.ends.push(timeline.points.len());
        }
        for process in &mut timeline.processes {
            process.last = process.last.min(timeline.points.len() - 1);
        }
        Ok(timeline)
    }

    fn add(&mut self, entry: LogEntry) {
        match entry {
            LogEntry::Point(point) => self.points.push(point),
            LogEntry::Started { process: id, name, command, is_tool } => {
                let (first, last) = (self.points.len(), usize::MAX);
                self.processes.push(ProcessSpan { id, name, command, is_tool, first, last });
            }
            LogEntry::Ended(id) => {
                if let Some(process) = self.processes.iter_mut().rfind(|it| it.id == id) {
                    process.last = self.points.len() - 1;
                }
            }
        }
    }

    /// Lets the fault whose handler has ended a process count as its crash. A handler that has returned was not that one.
    fn mark_fatal_fault(&mut self, crash: &Crash) {
        let own = self.points.iter_mut().rev().filter(|it| it.thread == crash.thread);
        let mut last =
            own.take_while(|it| it.kind != PointKind::Call(libc::SYS_rt_sigreturn as u16));
        if let Some(fault) = last.find(|it| it.kind == PointKind::Fault(crash.signal as u8)) {
            fault.kind = PointKind::Signal(crash.signal as u8);
        }
    }

    /// Whether a replay that has reached this point still follows the first one.
    pub(super) fn has(&self, number: usize, point: Point) -> bool {
        let marked = match point.kind {
            PointKind::Fault(signal) => Point { kind: PointKind::Signal(signal), ..point },
            _ => point,
        };
        self.points.get(number).is_some_and(|known| [point, marked].contains(known))
    }

    /// The index of the event that has this point.
    pub(super) fn event_of(&self, point: usize) -> usize {
        self.ends.partition_point(|end| *end <= point)
    }

    /// The number of points up to a time.
    fn count_until(&self, time: i64) -> usize {
        self.ends[..self.times.partition_point(|it| *it <= time)].last().copied().unwrap_or(0)
    }

    pub(super) fn running_at(&self, point: usize) -> impl Iterator<Item = &ProcessSpan> {
        self.processes.iter().filter(move |process| process.exists_at(point) && !process.is_tool)
    }

    /// The last point of a process's own threads, up to this one.
    pub(super) fn last_own(&self, process: &ProcessSpan, point: usize) -> Point {
        let own = self.points[..=point].iter().rfind(|it| it.process == process.id);
        *own.unwrap_or(&self.points[process.first])
    }

    /// The next point after this one at which a process crashes or ends.
    pub(super) fn next_halt(&self, process: &ProcessSpan, point: usize) -> usize {
        let is_crash = |it: &Point| it.process == process.id && crash_name(it.kind).is_some();
        (point + 1..process.last).find(|at| is_crash(&self.points[*at])).unwrap_or(process.last)
    }

    pub(super) fn describe(&self, point: usize) -> String {
        let milliseconds = (self.times[self.event_of(point)] + 500).div_euclid(1_000);
        let time = format!("at {:.3} s", milliseconds as f64 / 1e3);
        let Point { kind, thread, .. } = self.points[point];
        match (kind, crash_name(kind)) {
            (_, Some(name)) => format!("{time}, by {name} in thread {thread}"),
            (PointKind::Signal(signal), _) => format!("{time}, before signal {signal} ends it"),
            (PointKind::Exit(status), _) => format!("{time}, before it exits with status {status}"),
            (PointKind::Idle, _) => format!("after its event {time}"),
            _ => time,
        }
    }

    /// The processes with this id or name, or else with this text in their command lines.
    fn find(&self, wanted: Option<&str>) -> io::Result<Vec<&ProcessSpan>> {
        let own: Vec<&ProcessSpan> = self.processes.iter().filter(|it| !it.is_tool).collect();
        let Some(wanted) = wanted.filter(|_| !own.is_empty()) else { return Ok(own) };
        let is_named = |it: &&ProcessSpan| it.id.to_string() == wanted || it.name == wanted;
        let mut found: Vec<&ProcessSpan> = self.processes.iter().filter(is_named).collect();
        if found.is_empty() && wanted.parse::<u32>().is_err() {
            found.extend(self.processes.iter().filter(|it| it.command.contains(wanted)));
        }
        if found.is_empty() {
            let list: String = own.iter().map(|process| format!("\n  {process}")).collect();
            return Err(io::Error::other(format!("no process is `{wanted}`. These ran:{list}")));
        }
        Ok(found)
    }

    /// Whether a process only waits for its children, as a shell script or an init process does.
    fn is_wrapper(&self, process: &ProcessSpan, point: usize) -> bool {
        use libc::{SYS_rt_sigsuspend, SYS_rt_sigtimedwait, SYS_wait4, SYS_waitid};
        let waits = [SYS_wait4, SYS_waitid, SYS_rt_sigsuspend, SYS_rt_sigtimedwait];
        let kind = self.last_own(process, point).kind;
        matches!(kind, PointKind::Call(number) if waits.contains(&number.into()))
    }

    /// Chooses a process and a point for a time. The first that exists wins: a crash right before that time, an exit with
    /// an error that has ended the node, a running process, the end of the last process, and the start of the first one.
    pub(super) fn select(
        &self,
        wanted: Option<&str>,
        at: i64,
    ) -> io::Result<Option<(&ProcessSpan, usize)>> {
        let found = self.find(wanted)?;
        let count = self.count_until(at);
        let now = count.saturating_sub(1);
        let first_since = |time: i64, is_sought: &dyn Fn(PointKind) -> bool| {
            let points = self.count_until(time)..count;
            points.filter(|point| is_sought(self.points[*point].kind)).find_map(|point| {
                let id = self.points[point].process;
                Some((*found.iter().find(|it| it.id == id && it.exists_at(point))?, point))
            })
        };
        let mut running = found.iter().copied().filter(|it| count > 0 && it.exists_at(now));
        let server =
            running.clone().find(|it| !self.is_wrapper(it, now)).or_else(|| running.next());
        let ended = found.iter().copied().filter(|it| it.last < now).max_by_key(|it| it.last);
        let ended_at =
            ended.filter(|_| server.is_none()).map(|it| self.times[self.event_of(it.last)]);
        let since = ended_at.unwrap_or(at).saturating_sub(NOTICE_TIME);
        let is_error = |kind| matches!(kind, PointKind::Exit(1..));
        let is_over = server.is_none() || count == self.points.len();
        Ok(first_since(since, &|kind| crash_name(kind).is_some())
            .or_else(|| first_since(since, &is_error).filter(|_| is_over))
            .or(server.map(|process| (process, now)))
            .or(ended.map(|process| (process, process.last)))
            .or(found.first().map(|process| (*process, process.first))))
    }
}
