//! Decides which thread stalls at which [point](StallPoints), and records the threads that overtake it.
//!
//! A preempted thread is like one that Linux gives no processor: signals stay pending, unless they kill it.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

use crate::linux::calls::arguments::Call;
use crate::linux::calls::descriptors::{Body, Descriptor};
use crate::linux::calls::processes::Id;
use crate::linux::calls::threads::Thread;
use crate::linux::{Kernel, OUTPUTS, arch, calls, emit};
use crate::{Nanoseconds, Output, Stack, Stall, StallPoints, Stalls, kind_of_line, point_digest};
use libc::*;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// The numbers of visits to monitors that count: between two calls of a thread, and in all. Each costs two signals.
const MONITORS_IN_A_ROW_MAX: u32 = 256;
const MONITORS_MAX: u32 = 20_000;
/// The depth of a stack tells callers apart. The JVM shifts the stack of each thread by a multiple of this.
const STACK_SHIFT: u64 = 128;
const QUOTED_CHARACTERS_MAX: usize = 160;

#[derive(Default)]
pub(crate) struct StallState {
    plan: Stalls,
    /// How often the points have changed.
    pub changes: u32,
    began_at: Nanoseconds,
    /// By the numbers of the points.
    visits: BTreeMap<u32, u32>,
    preempted: Option<Preempted>,
    /// The threads that have stalled without being preempted, each with its deadline.
    sleepers: BTreeMap<Id, Nanoseconds>,
    /// The number of monitors that each thread has passed since its last call, and that all have passed.
    monitors_in_a_row: BTreeMap<Id, u32>,
    monitors: u32,
    /// The number of outputs before the current call.
    earlier_outputs: usize,
}

struct Preempted {
    thread: Id,
    until: Nanoseconds,
    overtakers: BTreeMap<Id, String>,
}

/// The result of a thread's visit to a point.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visit {
    Stalls,
    /// A later visit may stall.
    Counted,
    /// The point rests for now.
    Ignored,
    /// The point will not act any more.
    Spent,
    /// Other points act from now on.
    Triggers,
}

impl StallState {
    /// The points that are watched now.
    pub(crate) fn points(&self) -> &StallPoints {
        let trigger = self.plan.preemption.as_ref().and_then(|rules| rules.trigger.as_ref());
        trigger.unwrap_or(&self.plan.points)
    }

    fn visit(&mut self, point: u32, now: Nanoseconds) -> Visit {
        let Some(rules) = &mut self.plan.preemption else { return Visit::Stalls };
        if self.preempted.is_some() {
            return Visit::Ignored;
        } else if rules.trigger.take().is_some() {
            self.changes += 1;
            return Visit::Triggers;
        }
        let visits = self.visits.entry(point).or_default();
        let is_frequent = now < self.began_at.saturating_add(rules.warm_up);
        *visits = if is_frequent { u32::MAX } else { visits.saturating_add(1) };
        match (*visits).cmp(&rules.visit) {
            Ordering::Less => Visit::Counted,
            Ordering::Equal => Visit::Stalls,
            Ordering::Greater => Visit::Spent,
        }
    }
}

fn describe_thread(thread: &Thread) -> String {
    let name = thread.name.split(|byte| *byte == 0).next().unwrap_or_default();
    format!("{} `{}`", thread.id, String::from_utf8_lossy(name))
}

/// The number of a point. It is the same for all threads of a pool, whose names differ only in their digits.
fn point_of(thread: &Thread, parts: &[u64]) -> u32 {
    let name =
        thread.name.into_iter().take_while(|byte| *byte != 0).filter(u8::is_ascii_alphabetic);
    point_digest(name.chain(parts.iter().flat_map(|part| part.to_le_bytes())))
}

const fn is_sync(call: &Call) -> bool {
    matches!(call.number, SYS_fsync | SYS_fdatasync | SYS_msync | SYS_sync_file_range)
}

impl Kernel {
    /// Replaces the stalls. Stalled threads go on at once.
    pub(crate) fn set_stalls(&mut self, plan: Stalls) {
        for (id, until) in &self.code.breakpoints.stalls.sleepers {
            let is_asleep =
                |it: &&mut Thread| it.call.is_none() && it.progress.deadline == Some(*until);
            self.threads.find(*id).into_iter().filter(is_asleep).for_each(|it| it.wait = None);
        }
        self.end_preemption();
        let (changes, began_at) = (self.code.breakpoints.stalls.changes + 1, self.clocks.now);
        self.code.breakpoints.stalls =
            StallState { plan, changes, began_at, ..StallState::default() };
    }

    fn end_preemption(&mut self) {
        let Some(Preempted { thread, overtakers, .. }) =
            self.code.breakpoints.stalls.preempted.take()
        else {
            return;
        };
        self.threads
            .find(thread)
            .into_iter()
            .for_each(|thread| thread.pacing.preempted_until = None);
        emit(Output::Resumed(overtakers.into_values().collect()));
    }

    /// Ends a preemption whose time is over. Otherwise records that the current thread overtakes, and returns `true`.
    pub(crate) fn note_running_thread(&mut self) -> bool {
        let Some(preempted) = &mut self.code.breakpoints.stalls.preempted else { return false };
        if preempted.until <= self.clocks.now {
            self.end_preemption();
            return false;
        }
        let thread = self.threads.current();
        preempted.overtakers.entry(thread.id).or_insert_with(|| describe_thread(thread));
        true
    }

    /// The current thread must lose its turn afterwards.
    pub(crate) fn stall_thread(&mut self, point: u32, position: Option<String>) {
        let (state, thread) = (&mut self.code.breakpoints.stalls, self.threads.current());
        let (id, until) = (thread.id, self.clocks.now.saturating_add(state.plan.delay));
        if state.plan.preemption.is_some() {
            thread.pacing.preempted_until = Some(until);
            state.preempted = Some(Preempted { thread: id, until, overtakers: BTreeMap::new() });
        } else {
            thread.sleep_until(until);
            state.sleepers.insert(id, until);
        }
        let thread = describe_thread(thread);
        let wants_stack = state.plan.preemption.as_ref().is_some_and(|rules| rules.wants_stack);
        let stack = if wants_stack { self.stack_of(id) } else { Stack::default() };
        self.event.calls += 1;
        emit(Output::Stalled(Box::new(Stall { thread, point, position, stack })));
    }

    /// Counts a visit of the current thread to a breakpoint.
    ///
    /// An interpreter has one instruction for the locks of all methods. So a point in generated code also depends on
    /// the number of monitors since the thread's last call.
    pub(crate) fn visit_code(&mut self, address: u64, place: Option<u32>) -> Visit {
        let (state, thread) = (&mut self.code.breakpoints.stalls, self.threads.current());
        let residue = match (place, state.points()) {
            (Some(place), _) => return state.visit(place, self.clocks.now),
            (None, StallPoints::Monitors(residue)) if state.monitors < MONITORS_MAX => *residue,
            _ => return Visit::Spent,
        };
        let passed = state.monitors_in_a_row.get(&thread.id).copied().unwrap_or(0);
        if state.preempted.is_some() || passed >= MONITORS_IN_A_ROW_MAX {
            return Visit::Ignored;
        }
        let point = point_of(thread, &[address, passed.into()]);
        match residue.contains(point).then(|| state.visit(point, self.clocks.now)) {
            // After its stall, the thread visits the same point again.
            Some(visit @ (Visit::Stalls | Visit::Triggers)) => visit,
            _ => {
                state.monitors += 1;
                state.monitors_in_a_row.insert(thread.id, passed + 1);
                Visit::Counted
            }
        }
    }

    pub(crate) fn stall_at_monitor(&mut self, address: u64) {
        let thread = self.threads.current();
        let passed =
            self.code.breakpoints.stalls.monitors_in_a_row.get(&thread.id).copied().unwrap_or(0);
        let point = point_of(thread, &[address, passed.into()]);
        let position = format!(
            "in generated code, before lock operation {} since its last system call",
            passed + 1
        );
        self.stall_thread(point, Some(position));
    }

    /// Returns whether the current thread stalls before a new call. It then makes the call when it goes on.
    pub(crate) fn stalls_before(&mut self, call: &Call) -> bool {
        let state = &mut self.code.breakpoints.stalls;
        if state.plan.preemption.is_none() {
            return false;
        }
        state.monitors_in_a_row.remove(&self.threads.current().id);
        state.earlier_outputs = OUTPUTS.with_borrow(Vec::len);
        let stalls = self.stalls_at_call(call, false);
        self.threads.current().call = stalls.then_some(*call);
        stalls
    }

    /// Returns whether the current thread stalls after a call that has returned this result.
    pub(crate) fn stalls_after(&mut self, call: &Call, result: i64) -> bool {
        self.code.breakpoints.stalls.plan.preemption.is_some()
            && result >= 0
            && self.stalls_at_call(call, true)
    }

    fn stalls_at_call(&mut self, call: &Call, is_after: bool) -> bool {
        if self.threads.current().is_spared || self.note_running_thread() {
            return false;
        }
        let (residue, points) = match *self.code.breakpoints.stalls.points() {
            StallPoints::Lines(residue) if is_after => (residue, self.printed_lines(call)),
            StallPoints::Calls(residue) => {
                (residue, Vec::from_iter(self.call_point(call, is_after)))
            }
            StallPoints::Syncs(residue) if is_sync(call) => {
                (residue, Vec::from_iter(self.call_point(call, is_after)))
            }
            _ => return false,
        };
        for (point, position) in points.into_iter().filter(|(point, _)| residue.contains(*point)) {
            match self.code.breakpoints.stalls.visit(point, self.clocks.now) {
                Visit::Stalls => {
                    self.stall_thread(point, Some(position));
                    return true;
                }
                Visit::Triggers => break,
                _ => {}
            }
        }
        false
    }

    /// The object whose descriptor is the first argument.
    fn object_of(&self, call: &Call) -> Option<&Body> {
        Some(
            &self.descriptors[self.descriptors.find(Descriptor(call.arguments[0] as i32)).ok()?]
                .body,
        )
    }

    /// The number and the description of the point after each line that a call has completed.
    fn printed_lines(&self, call: &Call) -> Vec<(u32, String)> {
        if !matches!(
            (call.number, self.object_of(call)),
            (SYS_write | SYS_writev, Some(Body::Console(_)))
        ) {
            return Vec::new();
        }
        let point = |output: &Output| {
            let Output::Log(line) = output else { return None };
            let start: String = line.chars().take(QUOTED_CHARACTERS_MAX).collect();
            Some((kind_of_line(line), format!("after printing `{start}`")))
        };
        let earlier = self.code.breakpoints.stalls.earlier_outputs;
        OUTPUTS.with_borrow(|outputs| outputs.iter().skip(earlier).filter_map(point).collect())
    }

    /// The number and the description of the point at a call. There is none before a printed line or a fact, because
    /// properties rely on their order.
    fn call_point(&mut self, call: &Call, is_after: bool) -> Option<(u32, String)> {
        let object = match call.number {
            SYS_read | SYS_readv | SYS_pread64 | SYS_recvfrom | SYS_recvmsg | SYS_write
            | SYS_writev | SYS_pwrite64 | SYS_pwritev | SYS_sendto | SYS_sendmsg | SYS_sendfile
            | SYS_ftruncate | SYS_connect | SYS_accept | SYS_accept4 | SYS_close | SYS_flock => {
                match self.object_of(call)? {
                    Body::File(_) => " on a file",
                    Body::Socket(_) | Body::Unix(_) => " on a socket",
                    Body::Pipe(_) | Body::Counter { .. } if is_after => "",
                    _ => return None,
                }
            }
            arch::SYS_open
            | SYS_openat
            | arch::SYS_rename
            | SYS_renameat
            | SYS_renameat2
            | arch::SYS_unlink
            | SYS_unlinkat => "",
            SYS_futex if is_after => "",
            _ if is_sync(call) => "",
            _ => return None,
        };
        let order = if is_after { "after" } else { "before" };
        let position = format!("{order} `{}`{object}", calls::name_of(call.number));
        let thread = self.threads.current();
        let parts = [
            call.number as u64,
            is_after.into(),
            object.len() as u64,
            thread.context.registers.sp() % STACK_SHIFT,
        ];
        Some((point_of(thread, &parts), position))
    }
}
