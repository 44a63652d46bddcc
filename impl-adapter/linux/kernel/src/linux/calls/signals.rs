//! Sends, blocks and accepts signals; see signal(7). A thread takes them only when it returns from a call
//! or is suspended in a loop.

use super::arguments::flags;
use super::clock::Timespec;
use super::credentials::USER;
use super::descriptors::{Body, Descriptor, OpenFlags};
use super::poll::READABLE;
use super::processes::{Change, Id};
use super::signal_handlers::SignalStack;
use super::threads::{Thread, Wait};
use crate::linux::{CallResult, Kernel, NEVER, fail};
use libc::{EINVAL, ESRCH, SIGCHLD, SIGCONT, SIGKILL, SIGSTOP};
use schism_base::invariant;
use schism_linux_trap::{Errno, Plain, Pointer, plain_struct};

/// Bit 0 stands for signal 1.
pub(crate) type SignalSet = u64;

pub(crate) const fn bit(signal: i32) -> SignalSet {
    1 << (signal - 1)
}

const SIGNALS: i32 = 64;
/// Signals from this one on are queued, and the others are pending at most once.
const FIRST_QUEUED: i32 = 32;
const UNBLOCKABLE: SignalSet = bit(SIGKILL) | bit(SIGSTOP);
const IGNORED: SignalSet = bit(SIGCHLD) | bit(SIGCONT) | bit(libc::SIGURG) | bit(libc::SIGWINCH);
const STOPPING: SignalSet =
    bit(SIGSTOP) | bit(libc::SIGTSTP) | bit(libc::SIGTTIN) | bit(libc::SIGTTOU);

flags!(ActionFlags {
    NO_CHILD_STOP = libc::SA_NOCLDSTOP,
    NO_CHILD_WAIT = libc::SA_NOCLDWAIT,
    ON_STACK = libc::SA_ONSTACK,
    RESTART = libc::SA_RESTART,
    NO_DEFER = libc::SA_NODEFER,
    RESET = libc::SA_RESETHAND,
});

plain_struct! {
    /// The `struct sigaction` of the system call.
    pub(crate) struct Action { handler: u64, flags: u64, restorer: u64, mask: SignalSet }
}

plain_struct! {
    /// `siginfo_t`. Faults and timers use the fields after `padding` differently.
    pub(crate) struct SignalInfo {
        signal: i32,
        error: i32,
        code: i32,
        padding: i32,
        sender: Id,
        user: u32,
        value: u64,
        rest: [u64; 12],
    }
}

impl SignalInfo {
    pub(crate) const fn new(signal: i32, code: i32, sender: Id) -> SignalInfo {
        SignalInfo { signal, code, sender, user: USER, ..Plain::ZERO }
    }

    /// The `struct signalfd_siginfo`.
    fn for_descriptor(self) -> [u32; 32] {
        let mut fields = [0; 32];
        fields[..5].copy_from_slice(&[
            self.signal as u32,
            0,
            self.code as u32,
            self.sender as u32,
            self.user,
        ]);
        if self.signal == SIGCHLD {
            fields[10] = self.value as u32;
        } else {
            fields[11..14].copy_from_slice(&[
                self.value as u32,
                self.value as u32,
                (self.value >> 32) as u32,
            ]);
        }
        fields
    }
}

/// The effect of a signal on a process.
#[derive(PartialEq, Eq)]
pub(crate) enum Effect {
    Nothing,
    Stop,
    Kill,
    Handler,
}

impl Action {
    pub(crate) const fn has(&self, flag: ActionFlags) -> bool {
        ActionFlags(self.flags as i32).has(flag)
    }

    const fn is_ignore(&self) -> bool {
        self.handler == libc::SIG_IGN as u64
    }
}

#[derive(Default)]
struct Queue(Vec<SignalInfo>);

impl Queue {
    fn set(&self) -> SignalSet {
        self.0.iter().fold(0, |set, info| set | bit(info.signal))
    }

    fn push(&mut self, info: SignalInfo) {
        invariant!((1..=SIGNALS).contains(&info.signal), "an unknown signal is pending");
        invariant!(UNBLOCKABLE & bit(info.signal) == 0, "SIGKILL or SIGSTOP is deferred");
        if info.signal >= FIRST_QUEUED || self.set() & bit(info.signal) == 0 {
            self.0.push(info);
        }
    }

    /// The position of the lowest signal of a set.
    fn find(&self, set: SignalSet) -> Option<usize> {
        let positions = (0..self.0.len()).filter(|index| set & bit(self.0[*index].signal) != 0);
        positions.min_by_key(|index| self.0[*index].signal)
    }

    fn peek(&self, set: SignalSet) -> Option<i32> {
        Some(self.0[self.find(set)?].signal)
    }

    fn take(&mut self, set: SignalSet) -> Option<SignalInfo> {
        Some(self.0.remove(self.find(set)?))
    }

    fn discard(&mut self, set: SignalSet) {
        self.0.retain(|info| set & bit(info.signal) == 0);
    }
}

pub(crate) struct ProcessSignals {
    actions: Box<[Action; SIGNALS as usize]>,
    pending: Queue,
    /// Whether it is process 1, which ignores the signals for which it has no handler; see pid_namespaces(7).
    pub is_init: bool,
}

impl Default for ProcessSignals {
    fn default() -> ProcessSignals {
        ProcessSignals { actions: Box::new(Plain::ZERO), pending: Queue::default(), is_init: false }
    }
}

impl ProcessSignals {
    pub(crate) fn for_child(&self) -> ProcessSignals {
        ProcessSignals { actions: self.actions.clone(), ..ProcessSignals::default() }
    }

    pub(crate) fn copy_actions(&mut self, other: &ProcessSignals) {
        self.actions.clone_from(&other.actions);
    }

    pub(crate) fn action(&mut self, signal: i32) -> &mut Action {
        &mut self.actions[signal as usize - 1]
    }

    pub(crate) fn effect(&self, signal: i32) -> Effect {
        match self.actions[signal as usize - 1].handler as usize {
            libc::SIG_IGN => Effect::Nothing,
            libc::SIG_DFL if self.is_init && signal != SIGKILL => Effect::Nothing,
            libc::SIG_DFL if IGNORED & bit(signal) != 0 => Effect::Nothing,
            libc::SIG_DFL if STOPPING & bit(signal) != 0 => Effect::Stop,
            libc::SIG_DFL => Effect::Kill,
            _ => Effect::Handler,
        }
    }

    /// The signals that the program ignores, and those for which it has handlers.
    pub(crate) fn ignored_and_caught(&self) -> [SignalSet; 2] {
        let mut sets = [0; 2];
        for (signal, action) in (1..).zip(self.actions.iter()) {
            if action.handler != libc::SIG_DFL as u64 {
                sets[usize::from(!action.is_ignore())] |= bit(signal);
            }
        }
        sets
    }

    /// After `execve`, only ignored signals keep their actions.
    pub(crate) fn reset_handlers(&mut self) {
        for action in &mut *self.actions {
            *action = Action { handler: action.is_ignore().into(), ..Plain::ZERO };
        }
    }

    pub(crate) fn ignores_ended_children(&self) -> bool {
        let action = &self.actions[SIGCHLD as usize - 1];
        action.is_ignore() || action.has(ActionFlags::NO_CHILD_WAIT)
    }

    pub(crate) fn ignores_stopped_children(&self) -> bool {
        self.actions[SIGCHLD as usize - 1].has(ActionFlags::NO_CHILD_STOP)
    }
}

#[derive(Default)]
pub(crate) struct ThreadSignals {
    mask: SignalSet,
    /// The mask that returns after a call such as `ppoll`.
    pub saved_mask: Option<SignalSet>,
    pending: Queue,
    /// Whether the thread looks for pending signals before it goes on.
    pub is_alerted: bool,
    /// The signal that ends its process at the next turn.
    pub fatal: Option<i32>,
    pub stack: Option<SignalStack>,
}

impl ThreadSignals {
    pub(crate) fn for_child(&self, keeps_stack: bool) -> ThreadSignals {
        let stack = self.stack.filter(|_| keeps_stack);
        ThreadSignals { mask: self.mask, stack, ..ThreadSignals::default() }
    }

    pub(crate) fn after_exec(self) -> ThreadSignals {
        ThreadSignals { stack: None, is_alerted: true, ..self }
    }

    pub(crate) const fn mask(&self) -> SignalSet {
        self.mask
    }

    pub(crate) const fn set_mask(&mut self, mask: SignalSet) {
        self.mask = mask & !UNBLOCKABLE;
        self.is_alerted = true;
    }
}

const fn check_signal(signal: i32) -> Result<i32, Errno> {
    if matches!(signal, 0..=SIGNALS) { Ok(signal) } else { Err(EINVAL) }
}

impl Kernel {
    /// Sends a signal from the kernel to a process. 0 is no signal.
    pub(crate) fn raise(&mut self, process: Id, signal: i32) {
        self.send_signal(
            process,
            None,
            SignalInfo { signal, code: libc::SI_KERNEL, ..Plain::ZERO },
        );
    }

    /// Sends a signal to the running thread, because of its call.
    pub(crate) fn raise_in_thread(&mut self, signal: i32) {
        let Thread { id, process, .. } = *self.threads.current();
        self.send_signal(process, Some(id), SignalInfo::new(signal, libc::SI_USER, process));
    }

    /// Sends a signal to a process, or to one of its threads.
    pub(crate) fn send_signal(&mut self, id: Id, thread: Option<Id>, info: SignalInfo) {
        let signal @ 1..=SIGNALS = info.signal else { return };
        self.note_signal(id, info);
        if signal == SIGCONT {
            self.discard_signals(id, STOPPING);
            self.set_stopped(id, Change::Continued);
        } else if STOPPING & bit(signal) != 0 {
            self.discard_signals(id, bit(SIGCONT));
        }
        let Some(process) = self.processes.all.get_mut(&id) else { return };
        if process.signals.is_init && signal == SIGKILL && info.code != libc::SI_KERNEL {
            return;
        }
        let is_blocked = |thread: &Thread| thread.signals.mask & bit(signal) != 0;
        let candidates = self.threads.of(id).filter(|it| thread.is_none_or(|id| id == it.id));
        let Some(taker) = candidates.min_by_key(|thread| is_blocked(thread)) else { return };
        invariant!(taker.signals.mask & UNBLOCKABLE == 0, "a thread blocks SIGKILL or SIGSTOP");
        let effect = (!is_blocked(taker)).then(|| process.signals.effect(signal));
        match effect {
            Some(Effect::Nothing) => {}
            Some(Effect::Stop) => self.set_stopped(id, Change::Stopped(signal)),
            Some(Effect::Kill) if signal == SIGKILL || !taker.is_stopped => {
                for thread in self.threads.of(id) {
                    thread.signals.fatal.get_or_insert(signal);
                    thread.wait = None;
                    thread.is_stopped = false;
                }
            }
            _ => {
                let own = &mut taker.signals.pending;
                thread.map_or(&mut process.signals.pending, |_| own).push(info);
                if effect.is_some() {
                    taker.signals.is_alerted = true;
                    taker.wait = None;
                } else {
                    self.threads.wake(Wait::Signal);
                    self.descriptors
                        .signal_readers(id)
                        .into_iter()
                        .for_each(|it| self.notify(it, READABLE));
                }
            }
        }
    }

    /// Stops or continues a process.
    pub(crate) fn set_stopped(&mut self, id: Id, change: Change) {
        let is_stopped = change != Change::Continued;
        let mut has_changed = false;
        for thread in self.threads.of(id).filter(|thread| thread.signals.fatal.is_none()) {
            has_changed |= std::mem::replace(&mut thread.is_stopped, is_stopped) != is_stopped;
            if is_stopped {
                thread.interrupt_by_stop();
            }
        }
        if has_changed {
            self.announce_change(id, change);
        }
    }

    fn discard_signals(&mut self, id: Id, set: SignalSet) {
        self.threads.of(id).for_each(|thread| thread.signals.pending.discard(set));
        if let Ok(process) = self.processes.find(id) {
            process.signals.pending.discard(set);
        }
    }

    /// The signals that are pending for the running thread.
    pub(crate) fn pending_signals(&self) -> SignalSet {
        let Some(thread) = self.threads.running() else { return 0 };
        let process = self.processes.all.get(&thread.process);
        thread.signals.pending.set() | process.map_or(0, |process| process.signals.pending.set())
    }

    pub(crate) fn take_signal(&mut self, set: SignalSet) -> Option<SignalInfo> {
        let own = self.threads.current().signals.pending.take(set);
        own.or_else(|| self.processes.current().signals.pending.take(set))
    }

    /// The signal that the running thread takes after its call.
    fn next_signal(&mut self) -> Option<i32> {
        let thread = Some(&self.threads.current().signals).filter(|it| it.is_alerted)?;
        let process = &self.processes.current().signals;
        let ignored = (1..=SIGNALS).filter(|signal| process.effect(*signal) == Effect::Nothing);
        let set = ignored.fold(!thread.mask, |set, signal| set & !bit(signal));
        thread.pending.peek(set).or_else(|| process.pending.peek(set))
    }

    pub(crate) fn has_signal(&mut self) -> bool {
        self.pending_signals() != 0 && self.next_signal().is_some()
    }

    /// Whether the call that a signal has interrupted is made again after the handler.
    pub(crate) fn restarts_call(&mut self) -> bool {
        let Some(signal) = self.next_signal() else { return true };
        let signals = &mut self.processes.current().signals;
        signals.effect(signal) != Effect::Handler
            || signals.action(signal).has(ActionFlags::RESTART)
    }

    /// Replaces the mask of the thread until the current call has ended, unless the pointer is null.
    pub(crate) fn mask_during_call(&mut self, mask: Pointer<SignalSet>) -> CallResult {
        if let Some(mask) = self.memory.read_optional(mask)? {
            let signals = &mut self.threads.current().signals;
            signals.saved_mask.get_or_insert(signals.mask);
            signals.set_mask(mask);
        }
        Ok(())
    }

    /// rt_sigaction(2).
    pub(crate) fn sys_rt_sigaction(
        &mut self,
        signal: i32,
        new: Pointer<Action>,
        old: Pointer<Action>,
    ) -> CallResult {
        let new = self.memory.read_optional(new)?;
        if check_signal(signal)? == 0 || (new.is_some() && UNBLOCKABLE & bit(signal) != 0) {
            return fail(EINVAL);
        }
        let process = self.processes.current();
        let action = process.signals.action(signal);
        let previous = std::mem::replace(action, new.unwrap_or(*action));
        if new.is_some() && process.signals.effect(signal) == Effect::Nothing {
            let id = process.id;
            self.discard_signals(id, bit(signal));
        }
        Ok(self.memory.write_optional(old, previous)?)
    }

    /// rt_sigprocmask(2).
    pub(crate) fn sys_rt_sigprocmask(
        &mut self,
        how: i32,
        new: Pointer<SignalSet>,
        old: Pointer<SignalSet>,
    ) -> CallResult {
        let signals = &mut self.threads.current().signals;
        let previous = signals.mask;
        match (how, self.memory.read_optional(new)?) {
            (_, None) => {}
            (libc::SIG_BLOCK, Some(set)) => signals.set_mask(previous | set),
            (libc::SIG_UNBLOCK, Some(set)) => signals.set_mask(previous & !set),
            (libc::SIG_SETMASK, Some(set)) => signals.set_mask(set),
            _ => return fail(EINVAL),
        }
        Ok(self.memory.write_optional(old, previous)?)
    }

    /// rt_sigpending(2).
    pub(crate) fn sys_rt_sigpending(&mut self, result: Pointer<SignalSet>) -> CallResult {
        let blocked = self.pending_signals() & self.threads.current().signals.mask;
        Ok(self.memory.write(result, blocked)?)
    }

    /// rt_sigsuspend(2), and pause(2) without a mask.
    pub(crate) fn sys_rt_sigsuspend(&mut self, mask: Pointer<SignalSet>) -> CallResult {
        self.mask_during_call(mask)?;
        self.wait(Wait::Time, NEVER)
    }

    /// rt_sigtimedwait(2).
    pub(crate) fn sys_rt_sigtimedwait(
        &mut self,
        set: Pointer<SignalSet>,
        result: Pointer<SignalInfo>,
        timeout: Pointer<Timespec>,
    ) -> CallResult<i32> {
        let timeout = self.read_timeout(timeout, None)?;
        let Some(info) = self.take_signal(self.memory.read(set)? & !UNBLOCKABLE) else {
            self.wait(Wait::Signal, timeout)?;
            return fail(libc::EAGAIN);
        };
        self.memory.write_optional(result, info)?;
        Ok(info.signal)
    }

    /// signalfd(2).
    pub(crate) fn sys_signalfd4(
        &mut self,
        descriptor: Descriptor,
        set: Pointer<SignalSet>,
        _size: usize,
        flags: OpenFlags,
    ) -> CallResult<Descriptor> {
        let set = self.memory.read(set)? & !UNBLOCKABLE;
        if descriptor.0 == -1 {
            return Ok(self.descriptors.create(Body::Signals(set), flags));
        }
        let id = self.descriptors.find(descriptor)?;
        let Body::Signals(old) = &mut self.descriptors[id].body else { return fail(EINVAL) };
        *old = set;
        self.notify(id, READABLE);
        Ok(descriptor)
    }

    /// The pending signals of a set as a `signalfd` returns them, in at most `size` bytes.
    pub(crate) fn read_signals(&mut self, set: SignalSet, size: usize) -> Result<Vec<u8>, Errno> {
        let count @ 1.. = size / size_of::<SignalInfo>() else { return Err(EINVAL) };
        let signals = (0..count).map_while(|_| self.take_signal(set));
        Ok(signals.flat_map(SignalInfo::for_descriptor).flat_map(u32::to_ne_bytes).collect())
    }

    /// kill(2).
    pub(crate) fn sys_kill(&mut self, target: Id, signal: i32) -> CallResult {
        let sender = self.processes.current();
        let info = SignalInfo::new(check_signal(signal)?, libc::SI_USER, sender.id);
        let info = SignalInfo { user: sender.settings.credentials.users[0], ..info };
        let own_group = sender.group;
        // The id of a thread stands for its process.
        let target = self.threads.find(target).map_or(target, |thread| thread.process);
        let receivers = self.processes.all.values().filter(|process| match target {
            -1 => process.id != info.sender && !process.signals.is_init,
            0 => process.group == own_group,
            ..-1 => process.group == target.wrapping_neg(),
            _ => process.id == target,
        });
        let receivers: Vec<Id> = receivers.map(|process| process.id).collect();
        if receivers.is_empty() {
            return fail(if self.is_unseen_init(target) { libc::EPERM } else { ESRCH });
        }
        receivers.into_iter().for_each(|id| self.send_signal(id, None, info));
        Ok(())
    }

    /// tgkill(2), and `tkill` without a process.
    pub(crate) fn kill_thread(
        &mut self,
        process: Option<Id>,
        thread: Id,
        signal: i32,
    ) -> CallResult {
        let info =
            SignalInfo::new(check_signal(signal)?, libc::SI_TKILL, self.processes.current().id);
        self.send_to_thread(process, thread, info)
    }

    fn send_to_thread(&mut self, process: Option<Id>, thread: Id, info: SignalInfo) -> CallResult {
        let owner = self.threads.find(thread).map(|thread| thread.process);
        let owner = owner.filter(|owner| process.is_none_or(|id| id == *owner)).ok_or(ESRCH)?;
        self.check_queue(owner, info.signal)?;
        self.send_signal(owner, Some(thread), info);
        Ok(())
    }

    /// Fails if a signal would be queued beyond the receiver's `RLIMIT_SIGPENDING`.
    fn check_queue(&mut self, receiver: Id, signal: i32) -> CallResult {
        let limit =
            self.processes.find(receiver)?.settings.limits[libc::RLIMIT_SIGPENDING as usize];
        if signal < FIRST_QUEUED {
            return Ok(());
        }
        let of_threads = self.threads.all.iter().map(|it| &it.signals.pending);
        let queues = of_threads.chain(self.processes.all.values().map(|it| &it.signals.pending));
        let count: usize = queues.map(|queue| queue.0.len()).sum();
        if count as u64 >= limit.soft { fail(libc::EAGAIN) } else { Ok(()) }
    }

    /// rt_sigqueueinfo(2), and `rt_tgsigqueueinfo` with a thread.
    pub(crate) fn queue_signal(
        &mut self,
        process: Id,
        thread: Option<Id>,
        signal: i32,
        info: Pointer<SignalInfo>,
    ) -> CallResult {
        let info = SignalInfo { signal: check_signal(signal)?, ..self.memory.read(info)? };
        // Only a signal to oneself may claim to come from the kernel or from `kill`.
        let is_forged = info.code >= 0 || info.code == libc::SI_TKILL;
        if is_forged && thread.unwrap_or(process) != self.threads.current().id {
            return fail(libc::EPERM);
        } else if let Some(thread) = thread {
            return self.send_to_thread(Some(process), thread, info);
        }
        let process = self.threads.find(process).map_or(process, |thread| thread.process);
        self.processes.all.get(&process).ok_or(ESRCH)?;
        self.check_queue(process, signal)?;
        self.send_signal(process, None, info);
        Ok(())
    }
}
