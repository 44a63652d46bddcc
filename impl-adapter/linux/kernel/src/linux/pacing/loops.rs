//! Ends the turn of a thread that spins without calls, deterministically and without a performance counter.
//!
//! A thread that computes for long is run in single steps. If its registers repeat, and a further round
//! leaves all memory as it was, the number of rounds so far makes no difference. The thread then stops at
//! a place in the loop that does not depend on where the timer has hit it. `endless_loops.rs` handles the others.

use super::busy_loops::LOOP_TIME_MIN;
use crate::linux::pacing::stepper::Stepper;
use crate::linux::{Kernel, MICROSECOND, MILLISECOND, SECOND, arch, emit};
use crate::{Nanoseconds, Output};
use schism_linux_trap::{Pages, Pointer, Registers, TICK_MILLISECONDS, Trap, page_size};
use std::collections::BTreeSet;

/// The number of instructions in the longest loop that is found.
const PERIOD_MAX: usize = 1024;
/// The most ticks before the first search for a loop.
const PATIENCE_MAX: u64 = 8;
/// The number of pages to which one round may write.
const PAGES_MAX: usize = 16;
/// The number of rounds of a known loop before its first pause, and between later ones.
const FIRST_ROUNDS: u32 = 256;
const LATER_ROUNDS: u32 = 8;
/// The longest pause of a known loop.
const PAUSE_MAX: Nanoseconds = 10 * MILLISECOND;

/// The longest pause of any other loop, once it has outlasted the limit.
const LATE_PAUSE_MAX: Nanoseconds = 200 * MILLISECOND;

/// The general registers, and the vector registers.
type State = (Registers, Vec<u8>);

/// Why the search for a loop has ended without one.
pub(crate) enum NoLoop {
    Progress,
    Trap(Trap),
}

impl Kernel {
    /// Runs the current thread until it needs the kernel. Returns `None` if it loses its turn instead.
    pub(crate) fn resume_thread(&mut self) -> Option<Trap> {
        self.show_code();
        self.arm_stalls();
        let known = self.expected_loops();
        let has_spun = self.threads.current().pacing.spin_time > 0;
        let mut rounds_left = if has_spun { LATER_ROUNDS } else { FIRST_ROUNDS };
        let mut ticks: u64 = 0;
        // Its steps would pass the places of known loops without counting them.
        let mut examines = has_spun && known.is_empty();
        loop {
            self.send_due_sample()?;
            let examine = || {
                // Most threads that a tick interrupts are in no such loop.
                if ticks > 0 {
                    self.with_stepper(Kernel::find_repeated_registers)?;
                    self.pacing.futile_ticks = ticks;
                }
                self.find_loop()
            };
            let trap = match std::mem::take(&mut examines).then(examine) {
                Some(Ok(())) => {
                    self.pacing.futile_ticks = 0;
                    return self.suspend_loop(false);
                }
                Some(Err(NoLoop::Trap(trap))) => trap,
                _ => match self.resume_until(&known) {
                    Some(trap) => trap,
                    None if rounds_left == 0 => return self.suspend_loop(true),
                    None => {
                        rounds_left -= 1;
                        continue;
                    }
                },
            };
            match trap {
                _ if self.stalls_at(trap) => return None,
                Trap::Step => {}
                Trap::Tick => {
                    self.enforce_memory()?;
                    ticks += 1;
                    // A search can take almost a tick, and some programs often compute for a few.
                    let patience = (2 * self.pacing.futile_ticks).clamp(2, PATIENCE_MAX);
                    examines = ticks >= patience && ticks.is_power_of_two() && known.is_empty();
                    if ticks * TICK_MILLISECONDS * MILLISECOND > self.boot.limits.computing {
                        return self.give_up_computing();
                    }
                }
                _ => {
                    let thread = self.threads.current();
                    thread.pacing.spin_time = 0;
                    thread.pacing.origin = None;
                    return Some(trap);
                }
            }
        }
    }

    fn give_up_computing(&mut self) -> Option<Trap> {
        let mut place = self.threads.current().context.registers.pc();
        if let Ok(found) = self.find_endless_loop() {
            place = found.place;
            if !self.pacing.endless_loops.contains(&found) {
                emit(Output::Endless(found));
            }
        }
        let reason = self.describe_computing(place);
        self.give_up(reason);
        None
    }

    fn describe_computing(&mut self, place: u64) -> String {
        let seconds = self.boot.limits.computing as f64 / SECOND as f64;
        let place = self.describe_code(place);
        format!("spins: a thread computed for {seconds} CPU seconds without a call, in {place}")
    }

    /// Names the thread that has run last and its place, after a comma. It is empty if that thread has ended.
    pub(crate) fn describe_running_thread(&mut self) -> String {
        let running = self.processes.find(0).map(|process| process.id);
        let thread = self.threads.running().filter(|thread| Ok(thread.process) == running);
        let Some((name, place)) = thread.map(|it| (it.name, it.context.registers.pc())) else {
            return String::new();
        };
        let name = String::from_utf8_lossy(&name).replace('\0', "");
        format!(", last the thread `{name}` in {}", self.describe_code(place))
    }

    /// Lets other threads and time go on. The pauses grow, since each look at the loop is slow.
    fn suspend_loop(&mut self, is_known: bool) -> Option<Trap> {
        let thread = self.threads.current();
        let before = thread.pacing.spin_time;
        let patience = self.boot.limits.busy / 2;
        let late = if before >= patience { LATE_PAUSE_MAX } else { u64::MAX };
        let pause = MICROSECOND.max(before / 2).min(if is_known { PAUSE_MAX } else { late });
        thread.pacing.spin_time += pause;
        thread.sleep_until(self.clocks.now + pause);
        let place = thread.context.registers.pc();
        let is_tolerated = self.boot.tolerates_busy_loops && !thread.is_spared;
        self.event.calls += 1;
        // The thread was still in its loop after this time.
        let time = LOOP_TIME_MIN.min(patience);
        if before >= time && !std::mem::replace(&mut thread.pacing.activity.has_spun, true) {
            let id = thread.id;
            self.record_busy_loop(id, time);
        }
        if is_known && (before..before + pause).contains(&patience) {
            emit(Output::Spins(self.describe_computing(place)));
        } else if !is_known && !is_tolerated && before >= patience {
            let place = self.describe_code(place);
            self.give_up(format!(
                "spins: a thread computed in a loop that no other one ended, in {place}"
            ));
        }
        None
    }

    fn state(&mut self) -> State {
        let context = &self.threads.current().context;
        (context.registers, arch::comparable_vectors(context))
    }

    pub(crate) fn step_thread(&mut self) -> Result<(), NoLoop> {
        match self.run_code(true, &[]) {
            Trap::Step => Ok(()),
            trap => Err(NoLoop::Trap(trap)),
        }
    }

    /// Like [`Kernel::step_thread`], but mostly without a signal.
    fn step_with(&mut self, stepper: &mut Stepper) -> Result<(), NoLoop> {
        let (_, trap) = self.run_steps(stepper, 1, &[]);
        trap.map_or(Ok(()), |trap| Err(NoLoop::Trap(trap)))
    }

    /// A quick test that each loop of [`Kernel::find_loop`] passes.
    fn find_repeated_registers(&mut self, stepper: &mut Stepper) -> Result<(), NoLoop> {
        let mut seen = BTreeSet::new();
        let (period, mut done) = (PERIOD_MAX as u32, 0);
        while done < 3 * period {
            match self.run_steps(stepper, period, &[]) {
                (steps, None) => done += steps.all,
                (_, Some(trap)) => return Err(NoLoop::Trap(trap)),
            }
            // In the first round, the thread may stop at other places than in the later ones.
            if seen.insert(self.threads.current().context.registers) && done > 2 * period {
                return Err(NoLoop::Progress);
            }
        }
        Ok(())
    }

    /// Succeeds if the current thread is in a loop that it can't leave by itself.
    fn find_loop(&mut self) -> Result<(), NoLoop> {
        // A signal has then saved the state, in the same way as for all later steps.
        self.step_thread()?;
        let first = self.state();
        let (mut round, stepper) = (vec![first.0], &mut self.single_stepper());
        loop {
            self.step_with(stepper)?;
            let registers = self.threads.current().context.registers;
            if registers == first.0 && self.state() == first {
                break;
            }
            if round.len() == PERIOD_MAX {
                return Err(NoLoop::Progress);
            }
            round.push(registers);
        }
        let rotation = |start: &usize| [&round[*start..], &round[..*start]].concat();
        let lowest = round.iter().min();
        let candidates = (0..round.len()).filter(|index| Some(&round[*index]) == lowest);
        let start = candidates.min_by_key(rotation).unwrap_or(0);
        (0..start).try_for_each(|_| self.step_with(stepper))?;

        let writable = self.space.writable_pages();
        self.protect_all(&writable, !libc::PROT_WRITE);
        let result = self.repeat_round(stepper, &rotation(&start), &writable);
        self.protect_all(&writable, !0);
        result
    }

    fn protect_all(&self, regions: &[(Pages, i32)], mask: i32) {
        for (pages, protection) in regions {
            self.memory.protect(*pages, protection & mask).expect("the pages are mapped");
        }
    }

    /// Succeeds if one more round has these registers, and changes nothing. Memory must be protected.
    fn repeat_round(
        &mut self,
        stepper: &mut Stepper,
        round: &[Registers],
        writable: &[(Pages, i32)],
    ) -> Result<(), NoLoop> {
        let first = self.state();
        let mut written: Vec<(Pointer<u8>, Vec<u8>)> = Vec::new();
        let memory = self.memory;
        let read = |page| memory.read_bytes(page, page_size() as usize).unwrap_or_default();
        for registers in round {
            if self.threads.current().context.registers != *registers {
                return Err(NoLoop::Progress);
            }
            while let Err(end) = self.step_with(stepper) {
                let NoLoop::Trap(Trap::Fault(fault)) = end else { return Err(end) };
                // After any other fault, the instruction fails again without the protection.
                let start = fault.address.address() / page_size() * page_size();
                let page = Pages::new(start, page_size()).map_err(|_| NoLoop::Progress)?;
                let region = writable.iter().find(|(pages, _)| pages.overlap(page).is_some());
                let (_, protection) =
                    region.filter(|_| written.len() < PAGES_MAX).ok_or(NoLoop::Progress)?;
                written.push((Pointer::new(start), read(Pointer::new(start))));
                memory.protect(page, *protection).map_err(|_| NoLoop::Progress)?;
            }
        }
        let is_unchanged = written.iter().all(|(page, old)| read(*page) == *old);
        if is_unchanged && self.state() == first { Ok(()) } else { Err(NoLoop::Progress) }
    }
}
