//! Futexes, on which locks and condition variables wait; see futex(2).

use super::clock::{Clock, Timespec};
use super::processes::Id;
use super::threads::{Thread, Wait};
use crate::linux::{CallResult, Kernel, fail, unsupported};
use schism_linux_trap::{Errno, Host, Pointer};

const ALL_BITS: u32 = u32::MAX;

/// Identifies a futex, whichever process uses it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Futex {
    Private { host: Host, address: u64 },
    Shared { file: u64, offset: u64 },
}

impl Kernel {
    fn futex_at(&self, word: Pointer<u32>) -> Futex {
        let address = word.address();
        let region = self.space.region_at(word.cast()).filter(|region| region.is_shared);
        match region.and_then(|region| Some((region, region.source.as_ref()?))) {
            Some((region, source)) => {
                let offset = region.offset + (address - region.pages.start());
                Futex::Shared { file: source.number, offset }
            }
            None => Futex::Private { host: self.runner.host(), address },
        }
    }

    /// The thread that has waited longest for one of these bits.
    fn first_waiter(&mut self, futex: Futex, bits: u32) -> Option<&mut Thread> {
        let waits = |thread: &&mut Thread| matches!(thread.wait, Some(Wait::Futex(own, wanted)) if own == futex && wanted & bits != 0);
        self.threads.all.iter_mut().filter(waits).min_by_key(|thread| thread.ticket)
    }

    /// Returns the number of threads that it has woken.
    fn wake_futex(&mut self, word: Pointer<u32>, limit: u32, bits: u32) -> u32 {
        let futex = self.futex_at(word);
        for count in 0..limit {
            let Some(thread) = self.first_waiter(futex, bits) else { return count };
            thread.finish_call(0);
        }
        limit
    }

    /// `timeout` holds a second count for the operations that have none.
    pub(crate) fn sys_futex(
        &mut self,
        word: Pointer<u32>,
        operation: i32,
        value: u32,
        timeout: Pointer<Timespec>,
        other: Pointer<u32>,
        third: u32,
    ) -> CallResult<u32> {
        let is_wall = operation & libc::FUTEX_CLOCK_REALTIME != 0;
        let clock = if is_wall { Clock::Wall } else { Clock::Monotonic };
        let second_count = timeout.address() as u32;
        match operation & libc::FUTEX_CMD_MASK {
            _ if !word.address().is_multiple_of(4) => fail(libc::EINVAL),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if third == 0 => fail(libc::EINVAL),
            libc::FUTEX_WAKE => Ok(self.wake_futex(word, value.max(1), ALL_BITS)),
            libc::FUTEX_WAKE_BITSET => Ok(self.wake_futex(word, value.max(1), third)),
            libc::FUTEX_WAIT => self.wait_for_futex(word, value, ALL_BITS, timeout, None),
            libc::FUTEX_WAIT_BITSET => {
                self.wait_for_futex(word, value, third, timeout, Some(clock))
            }
            libc::FUTEX_CMP_REQUEUE if self.memory.read(word)? != third => fail(libc::EAGAIN),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                Ok(self.wake_futex(word, value, ALL_BITS) + self.requeue(word, other, second_count))
            }
            libc::FUTEX_WAKE_OP => unsupported("with FUTEX_WAKE_OP"),
            _ => self.deny("a lock with priority inheritance".to_owned(), libc::ENOSYS),
        }
    }

    fn wait_for_futex(
        &mut self,
        word: Pointer<u32>,
        expected: u32,
        bits: u32,
        timeout: Pointer<Timespec>,
        clock: Option<Clock>,
    ) -> CallResult<u32> {
        if !self.threads.current().has_waited() {
            if self.memory.read(word)? != expected {
                return fail(libc::EAGAIN);
            }
        } else if self.time_left() > 0 && !self.has_signal() {
            // Another thread has taken the signal that woke this one, which may have missed a wake-up since.
            return Ok(0);
        }
        let timeout = self.read_timeout(timeout, clock)?;
        self.threads.current().progress.follows_wall_clock = clock == Some(Clock::Wall);
        self.wait_restartably(Wait::Futex(self.futex_at(word), bits), timeout)?;
        fail(libc::ETIMEDOUT)
    }

    fn requeue(&mut self, from: Pointer<u32>, to: Pointer<u32>, limit: u32) -> u32 {
        let [from, to] = [from, to].map(|word| self.futex_at(word));
        for count in 0..limit {
            let waiter = self.first_waiter(from, ALL_BITS).filter(|_| from != to);
            let Some(thread) = waiter else { return count };
            thread.wait = Some(Wait::Futex(to, ALL_BITS));
        }
        limit
    }

    /// set_tid_address(2).
    pub(crate) fn sys_set_tid_address(&mut self, word: Pointer<u32>) -> CallResult<Id> {
        self.threads.current().words.exit_futex = word;
        Ok(self.threads.current().id)
    }

    /// set_robust_list(2).
    pub(crate) fn sys_set_robust_list(&mut self, head: Pointer<u64>) -> CallResult {
        self.threads.current().words.robust_list = head;
        Ok(())
    }

    /// Wakes the threads that wait for one which has ended, or for its robust locks.
    pub(crate) fn release_futexes(&mut self, thread: &Thread) {
        self.release_robust_locks(thread.id, thread.words.robust_list);
        if self.memory.write(thread.words.exit_futex, 0).is_ok() {
            self.wake_futex(thread.words.exit_futex, 1, ALL_BITS);
        }
    }

    pub(crate) fn release_robust_locks(&mut self, owner: Id, head: Pointer<u64>) {
        // Linux ignores invalid addresses, too.
        let _ = self.mark_robust_locks(owner, head);
    }

    fn mark_robust_locks(&mut self, owner: Id, head: Pointer<u64>) -> Result<(), Errno> {
        const LOCKS_MAX: usize = 2048;
        let [mut next, offset]: [u64; 2] = self.memory.read(head.cast())?;
        for _ in 0..LOCKS_MAX {
            // The lowest bit marks a lock with priority inheritance.
            let entry = Pointer::<u64>::new(next & !1);
            if entry.address() == head.address() {
                break;
            }
            let word = entry.field::<u32>(offset as usize);
            let value = self.memory.read(word)?;
            next = self.memory.read(entry)?;
            if value & libc::FUTEX_TID_MASK == owner as u32 {
                self.memory.write(word, value & libc::FUTEX_WAITERS | libc::FUTEX_OWNER_DIED)?;
                self.wake_futex(word, 1, ALL_BITS);
            }
        }
        Ok(())
    }
}
