//! Answers [`Input::Survey`](crate::Input::Survey): counts resources, and finds out which thread waits for which.
//! A survey only reads, so it changes no run.

use crate::Nanoseconds;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId};
use crate::linux::calls::futex::Futex;
use crate::linux::calls::processes::Id;
use crate::linux::calls::threads::{Thread, Wait};
use crate::linux::network::tcp::Phase;
use crate::linux::{Kernel, MILLISECOND, NEVER, arch};
use crate::survey::{Blocker, PeerWait, Resources, Survey, SurveyScope, ThreadState};
use schism_linux_trap::{Plain, Pointer};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// A shorter wait for a mutex is ordinary contention.
const LONG_WAIT: Nanoseconds = 250 * MILLISECOND;
/// The number of threads whose stacks a survey of all threads has, besides those that hold or want a mutex.
const THREADS_MAX: usize = 100;
/// The value of a mutex of glibc that is locked and has waiters.
const CONTENDED: u32 = 2;

/// The owner in a `pthread_mutex_t` of glibc that has waiters. Its `struct __pthread_mutex_s` has the lock, the
/// recursion count, the owner, the number of users, the kind, two counters, and two pointers for robust mutexes.
fn mutex_owner(words: [u32; 10]) -> Option<Id> {
    /// The bits for the four plain types, for sharing between processes and for lock elision.
    const KINDS: u32 = 0x383;
    let [CONTENDED, 0..0x1000, owner @ 1..0x40_0000, 1..0x4000, kind, _, 0, 0, 0, 0] = words else {
        return None;
    };
    (kind & !KINDS == 0).then_some(owner as Id)
}

fn awaited_futex(thread: &Thread) -> Option<Futex> {
    match thread.wait {
        Some(Wait::Futex(futex, _)) if thread.progress.deadline == Some(NEVER) => Some(futex),
        _ => None,
    }
}

/// The cycle through this thread, if the thread has the lowest id in it.
fn cycle_from(first: Id, blockers: &BTreeMap<Id, Blocker>) -> Option<Vec<Id>> {
    let mut cycle = vec![first];
    loop {
        match blockers.get(cycle.last()?)?.thread() {
            next if next == first => return Some(cycle),
            next if next < first || cycle.contains(&next) => return None,
            next => cycle.push(next),
        }
    }
}

fn list_files(directory: &Path, prefix: &str, files: &mut Vec<String>) {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = format!("{prefix}{}", entry.file_name().display());
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            list_files(&entry.path(), &format!("{path}/"), files);
        }
        files.push(path);
    }
}

impl Kernel {
    pub(crate) fn survey(&mut self, scope: SurveyScope) -> Survey {
        let mut survey = Survey::default();
        if scope == SurveyScope::Resources {
            return Survey { resources: Some(self.count_resources()), ..survey };
        }
        survey.busy_loops.clone_from(&self.pacing.busy.loops);
        if self.ending.is_some() {
            return survey;
        }
        survey.listens = self.all_sockets().any(|(_, socket)| socket.is_listening());
        survey.busy_for = self.busy_time();
        self.count_workers(&mut survey);
        survey.drops_stop_signal = self.drops_stop_signal();
        let connections = self.all_sockets().filter_map(|(_, socket)| socket.connection());
        survey
            .connections
            .extend(connections.filter(|it| it.phase != Phase::Closed).map(|it| it.tag));
        survey.peer_waits =
            (0..self.threads.all.len()).filter_map(|index| self.peer_wait(index)).collect();
        let own = || self.threads.all.iter().filter(|thread| !thread.is_spared);
        let blockers: BTreeMap<Id, Blocker> =
            own().filter_map(|thread| Some((thread.id, self.awaited_thread(thread)?))).collect();
        survey.deadlocks.extend(blockers.keys().filter_map(|id| cycle_from(*id, &blockers)));
        let (mut shown, mut ended) = (BTreeSet::new(), BTreeSet::new());
        for thread in own() {
            let Some(Blocker::Owner(owner)) = blockers.get(&thread.id).copied() else { continue };
            let is_long =
                self.clocks.now.saturating_sub(thread.pacing.activity.waits_since) >= LONG_WAIT;
            if is_long && self.threads.all.iter().all(|it| it.id != owner) && ended.insert(owner) {
                survey.deadlocks.push(vec![thread.id]);
            }
            if scope == SurveyScope::Threads || (scope == SurveyScope::Locks && is_long) {
                shown.extend([thread.id, owner]);
            }
        }
        shown.extend(survey.deadlocks.iter().flatten());
        if scope == SurveyScope::Threads {
            shown.extend(own().take(THREADS_MAX).map(|thread| thread.id));
        }
        for id in shown {
            let Some(thread) = self.threads.find(id) else { continue };
            let call = thread.call.and_then(|call| syscalls::Sysno::new(call.number as usize));
            let state = ThreadState {
                call: call.map(|call| call.name().to_owned()),
                awaits_futex: awaited_futex(thread).is_some(),
                blocker: blockers.get(&id).copied(),
                stack: self.stack_of(id),
            };
            survey.threads.insert(id, state);
        }
        survey
    }

    fn awaited_thread(&self, thread: &Thread) -> Option<Blocker> {
        let futex = awaited_futex(thread)?;
        let [address, _, expected, ..] = thread.call?.arguments;
        let siblings = || self.threads.all.iter().filter(|it| it.process == thread.process);
        if let Some(joined) = siblings().find(|it| it.words.exit_futex.address() == address) {
            // musl gives all threads the same address.
            return (expected as Id == joined.id).then_some(Blocker::Joined(joined.id));
        } else if expected as u32 != CONTENDED {
            return None;
        }
        let owner = mutex_owner(self.read_memory_of(thread, address)?)?;
        let copy = siblings().find(|it| it.former_id == Some(owner));
        let copy = copy.filter(|_| matches!(futex, Futex::Private { .. }));
        Some(Blocker::Owner(copy.map_or(owner, |it| it.id)))
    }

    fn read_memory_of<T: Plain>(&self, thread: &Thread, address: u64) -> Option<T> {
        let running = self.runner.host();
        self.runner.enter(self.processes.all.get(&thread.process)?.host);
        let value = self.memory.read(Pointer::<T>::new(address));
        self.runner.enter(running);
        value.ok()
    }

    /// The descriptor in a call of `poll` or `select` that has only one.
    fn polled_descriptor(&self, thread: &Thread) -> Option<Descriptor> {
        let call = thread.call?;
        match (call.number, call.arguments) {
            (arch::SYS_poll | libc::SYS_ppoll, [list, 1, ..]) => {
                self.read_memory_of(thread, list).map(Descriptor)
            }
            (arch::SYS_select | libc::SYS_pselect6, [limit, reading, ..]) => {
                let is_set = |bit: &u64| {
                    let word = self.read_memory_of::<u64>(thread, reading + bit / 64 * 8);
                    word.is_some_and(|word| word >> (bit % 64) & 1 != 0)
                };
                let mut set = (0..limit.min(libc::FD_SETSIZE as u64)).filter(is_set);
                set.next().filter(|_| set.next().is_none()).map(|it| Descriptor(it as i32))
            }
            _ => None,
        }
    }

    /// The only object that can end the wait of a thread.
    fn awaited_object(&self, thread: &Thread) -> Option<ObjectId> {
        let has_alarm = self.processes.all.get(&thread.process)?.timers.has_alarm();
        match thread.wait.filter(|_| thread.progress.deadline == Some(NEVER) && !has_alarm)? {
            Wait::Object(id) => Some(id),
            Wait::AnyObject => {
                let polled = self.polled_descriptor(thread)?;
                self.descriptors.list(thread.process).find(|it| it.0 == polled).map(|it| it.1)
            }
            _ => None,
        }
    }

    /// A thread that reads on behalf of others does not count: their next write shows whether the peer is gone.
    fn peer_wait(&mut self, index: usize) -> Option<PeerWait> {
        let thread = self.threads.all.get(index).filter(|it| !it.is_spared)?;
        let Body::Socket(socket) = &self.descriptors[self.awaited_object(thread)?].body else {
            return None;
        };
        let connection = socket.connection().filter(|it| it.depends_on_server())?;
        let is_alone =
            || self.threads.all.iter().filter(|it| it.process == thread.process).count() == 1;
        let is_only_user = connection.writer.map_or_else(is_alone, |writer| writer == thread.id);
        let (thread, peer, connection) = (thread.id, connection.peer, connection.peer_tag);
        let stack = if is_only_user { self.stack_of(thread) } else { crate::Stack::default() };
        Some(PeerWait { thread, stack, peer, connection, is_only_user })
    }

    fn count_resources(&self) -> Resources {
        let own = || self.threads.all.iter().filter(|thread| !thread.is_spared);
        let mut resources = Resources { threads: own().count() as u64, ..Resources::default() };
        for process in own().map(|thread| thread.process).collect::<BTreeSet<Id>>() {
            resources.memory += self.space_of(process).data_size();
            for object in self.descriptors.of_service(process) {
                match self.descriptors[object].body {
                    Body::Socket(_) | Body::Unix(_) => resources.sockets += 1,
                    _ => resources.other_descriptors += 1,
                }
            }
        }
        for mount in std::fs::read_dir(&self.boot.folder).into_iter().flatten().flatten() {
            list_files(&mount.path(), "", &mut resources.files);
        }
        resources.files.sort_unstable();
        resources
    }
}
