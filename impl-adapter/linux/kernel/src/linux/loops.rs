//! Ends the turn of a thread that spins without calls, deterministically and without a performance counter.
//!
//! A thread that computes for long is run in single steps. If its registers repeat, and a further round
//! leaves all memory as it was, the number of rounds so far makes no difference. The thread then stops at
//! a place in the loop that does not depend on where the timer has hit it.

use super::threads::Wait;
use super::{Kernel, MICROSECOND, MILLISECOND, SECOND};
use schism_linux_trap::{PAGE, Pages, Pointer, Registers, TICK_MILLISECONDS, Trap};

/// The number of instructions in the longest loop that is found.
const PERIOD_MAX: usize = 1024;
/// The number of pages to which one round may write.
const PAGES_MAX: usize = 16;

/// The general registers, and the vector registers.
type State = (Registers, Vec<u8>);

/// Why the search for a loop has ended without one.
enum NoLoop {
    Progress,
    Trap(Trap),
}

impl Kernel {
    /// Runs the current thread until it needs the kernel. Returns `None` if it loses its turn instead.
    pub(super) fn resume_thread(&mut self) -> Option<Trap> {
        let mut ticks: u64 = 0;
        let mut examines = self.threads.current().spin_time > 0;
        loop {
            let trap = match std::mem::take(&mut examines).then(|| self.find_loop()) {
                Some(Ok(())) => {
                    self.suspend_loop();
                    return None;
                }
                Some(Err(NoLoop::Trap(trap))) => trap,
                _ => self.resume_or_step(),
            };
            match trap {
                _ if self.stops_for_debugger(trap) => {}
                Trap::Step => {}
                Trap::Tick => {
                    ticks += 1;
                    examines = ticks > 1 && ticks.is_power_of_two();
                    let limit = self.boot.limits.computing;
                    if ticks * TICK_MILLISECONDS * MILLISECOND > limit {
                        let seconds = limit as f64 / SECOND as f64;
                        self.give_up(format!(
                            "spins: a thread computed for {seconds} CPU seconds without a call"
                        ));
                        return None;
                    }
                }
                _ => {
                    self.threads.current().spin_time = 0;
                    return Some(trap);
                }
            }
        }
    }

    /// Lets other threads and time go on. The pauses grow, since each look at the loop is slow.
    fn suspend_loop(&mut self) {
        let thread = self.threads.current();
        let pause = MICROSECOND.max(thread.spin_time / 2);
        thread.spin_time += pause;
        thread.wait = Some(Wait::Time);
        thread.deadline = Some(self.clocks.now + pause);
        self.calls += 1;
        if thread.spin_time - pause >= self.boot.limits.busy / 2 {
            self.give_up("spins: a thread computed in a loop that no other one ended".to_owned());
        }
    }

    fn state(&mut self) -> State {
        let context = &self.threads.current().context;
        let mut vectors = context.vectors().to_vec();
        // The header only says which registers the processor knows to be unused.
        vectors[512] = 0;
        (context.registers, vectors)
    }

    fn step_thread(&mut self) -> Result<(), NoLoop> {
        match self.threads.current().context.step() {
            Trap::Step => Ok(()),
            trap => Err(NoLoop::Trap(trap)),
        }
    }

    /// Succeeds if the current thread is in a loop that it can't leave by itself.
    fn find_loop(&mut self) -> Result<(), NoLoop> {
        // A signal has then saved the state, in the same way as for all later steps.
        self.step_thread()?;
        let first = self.state();
        let mut round = vec![first.0];
        loop {
            self.step_thread()?;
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
        (0..start).try_for_each(|_| self.step_thread())?;

        let writable = self.space.writable_pages();
        self.protect_all(&writable, !libc::PROT_WRITE);
        let result = self.repeat_round(&rotation(&start), &writable);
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
        round: &[Registers],
        writable: &[(Pages, i32)],
    ) -> Result<(), NoLoop> {
        let first = self.state();
        let mut written: Vec<(Pointer<u8>, Vec<u8>)> = Vec::new();
        let memory = self.memory;
        let read = |page| memory.read_bytes(page, PAGE as usize).unwrap_or_default();
        for registers in round {
            if self.threads.current().context.registers != *registers {
                return Err(NoLoop::Progress);
            }
            while let Err(end) = self.step_thread() {
                let NoLoop::Trap(Trap::Fault(fault)) = end else { return Err(end) };
                // After any other fault, the instruction fails again without the protection.
                let start = fault.address.address() / PAGE * PAGE;
                let page = Pages::new(start, PAGE).map_err(|_| NoLoop::Progress)?;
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
