//! Waits for several objects; see epoll(7), poll(2) and select(2). As in Linux, a change of an object queues it, and its events are
//! computed when the program fetches them.

use super::clock::{Timespec, Timeval};
use super::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use super::processes::Process;
use super::signals::SignalSet;
use super::threads::Wait;
use crate::Nanoseconds;
use crate::linux::arch::EPOLL_PADDING;
use crate::linux::{CallResult, Interruption, Kernel, MILLISECOND, NEVER, fail};
use schism_linux_trap::{Errno, Pointer, plain_struct};
use std::collections::VecDeque;

/// A set of events. `poll` and `epoll` use the same bits.
pub(crate) type Events = u32;

pub(crate) const READABLE: Events = (libc::EPOLLIN | libc::EPOLLRDNORM) as Events;
pub(crate) const WRITABLE: Events = (libc::EPOLLOUT | libc::EPOLLWRNORM) as Events;
pub(crate) const READ_CLOSED: Events = libc::EPOLLRDHUP as Events;
pub(crate) const CLOSED: Events = libc::EPOLLHUP as Events;
pub(crate) const FAILED: Events = libc::EPOLLERR as Events;
pub(crate) const ANY_EVENT: Events = READABLE | WRITABLE | READ_CLOSED | CLOSED | FAILED;

pub(crate) const fn events_if(condition: bool, events: Events) -> Events {
    if condition { events } else { 0 }
}

plain_struct! {
    /// `struct epoll_event`.
    pub(crate) struct EpollEvent { events: Events, padding: [u32; EPOLL_PADDING], data: [u32; 2] }
}

plain_struct! {
    /// `struct pollfd`.
    pub(crate) struct PollEntry { descriptor: i32, interest: u16, events: u16 }
}

/// The registration of an object in an `epoll`.
#[derive(Clone, Copy)]
pub(crate) struct Watch {
    epoll: ObjectId,
    descriptor: Descriptor,
    interest: Events,
    data: [u32; 2],
}

impl Watch {
    /// The same registration in the renamed `epoll`.
    pub(crate) fn copy(self, rename: &dyn Fn(ObjectId) -> Option<ObjectId>) -> Option<Watch> {
        Some(Watch { epoll: rename(self.epoll)?, ..self })
    }
}

/// A negative timeout means none.
pub(crate) const fn milliseconds(timeout: i32) -> Nanoseconds {
    if timeout < 0 { NEVER } else { timeout as u64 * MILLISECOND }
}

impl Kernel {
    pub(crate) fn events(&self, id: ObjectId) -> Events {
        match &self.descriptors[id].body {
            Body::Console(_) | Body::Device(_) | Body::File(_) => READABLE | WRITABLE,
            Body::Pipe(end) => end.events(self.descriptors[id].flags),
            Body::Signals(set) => events_if(self.pending_signals() & set != 0, READABLE),
            Body::Unix(socket) => self.unix_events(socket),
            Body::Counter { value, .. } => {
                events_if(*value > 0, READABLE) | events_if(*value < u64::MAX - 1, WRITABLE)
            }
            Body::Timer(timer) => events_if(timer.expirations > 0, READABLE),
            Body::Epoll(queue) => {
                let is_ready = |&(object, descriptor): &(ObjectId, Descriptor)| {
                    self.find_watch(id, object, descriptor).is_some_and(|index| {
                        self.descriptors[object].watches[index].interest & self.events(object) != 0
                    })
                };
                events_if(queue.iter().any(is_ready), READABLE)
            }
            Body::Socket(socket) => socket.events(),
            Body::Watcher(watcher) => events_if(watcher.has_events(), READABLE),
            Body::Process(id) => {
                events_if(self.processes.all.get(id).is_none_or(Process::has_ended), READABLE)
            }
            Body::Closed => 0,
        }
    }

    fn find_watch(
        &self,
        epoll: ObjectId,
        object: ObjectId,
        descriptor: Descriptor,
    ) -> Option<usize> {
        let mut watches = self.descriptors[object].watches.iter();
        watches.position(|watch| watch.epoll == epoll && watch.descriptor == descriptor)
    }

    fn queue(&mut self, epoll: ObjectId) -> Result<&mut VecDeque<(ObjectId, Descriptor)>, Errno> {
        if let Body::Epoll(queue) = &mut self.descriptors[epoll].body {
            Ok(queue)
        } else {
            Err(libc::EINVAL)
        }
    }

    /// Wakes whatever waits for these events of an object.
    pub(crate) fn notify(&mut self, id: ObjectId, events: Events) {
        self.threads.wake(Wait::Object(id));
        self.signal_owner(id, events);
        for index in 0..self.descriptors[id].watches.len() {
            self.trigger(id, self.descriptors[id].watches[index], events);
        }
    }

    fn trigger(&mut self, id: ObjectId, watch: Watch, events: Events) {
        // Linux handles connections on several processors, so inputs that pile up have no fixed order.
        let draw = self.event.defers_threads.then(|| self.choices.next() as usize);
        if watch.interest & events != 0
            && let Ok(queue) = self.queue(watch.epoll)
        {
            if !queue.contains(&(id, watch.descriptor)) {
                let place = draw.map_or(queue.len(), |draw| draw % (queue.len() + 1));
                queue.insert(place, (id, watch.descriptor));
            }
            self.notify(watch.epoll, READABLE);
        }
    }

    /// epoll_create1(2).
    pub(crate) fn sys_epoll_create1(&mut self, flags: OpenFlags) -> CallResult<Descriptor> {
        if flags.with(OpenFlags::CLOSE_ON_EXEC, false) != OpenFlags::NONE {
            return fail(libc::EINVAL);
        }
        Ok(self.descriptors.create(Body::Epoll(VecDeque::new()), flags))
    }

    /// Whether an `epoll` is this object, or watches it directly or through others.
    fn contains(&self, epoll: ObjectId, id: ObjectId) -> bool {
        id == epoll || self.descriptors[id].watches.iter().any(|it| self.contains(epoll, it.epoll))
    }

    /// The number of objects in the longest chain that starts with this one, in which each is watched by the next.
    /// The chain must end with `top` if there is one.
    fn chain_length(&self, id: ObjectId, top: Option<ObjectId>) -> Option<usize> {
        let epolls = self.descriptors[id].watches.iter().map(|watch| watch.epoll);
        let open = epolls.filter(|epoll| matches!(self.descriptors[*epoll].body, Body::Epoll(_)));
        let longer = open.filter_map(|epoll| Some(1 + self.chain_length(epoll, top)?)).max();
        longer.or(top.is_none_or(|top| top == id).then_some(1))
    }

    /// Whether watching an object would nest more `epoll`s than Linux allows.
    fn nests_too_deep(&self, epoll: ObjectId, id: ObjectId) -> bool {
        const CHAIN_MAX: usize = 5;
        let is_epoll = |id: &ObjectId| matches!(self.descriptors[*id].body, Body::Epoll(_));
        is_epoll(&id) && {
            let epolls = self.descriptors.open_objects().into_iter().filter(is_epoll);
            let below = epolls.filter_map(|lowest| self.chain_length(lowest, Some(id))).max();
            below.unwrap_or(1) + self.chain_length(epoll, None).unwrap_or(1) > CHAIN_MAX
        }
    }

    /// epoll_ctl(2).
    pub(crate) fn sys_epoll_ctl(
        &mut self,
        epoll: Descriptor,
        operation: i32,
        descriptor: Descriptor,
        event: Pointer<EpollEvent>,
    ) -> CallResult {
        let event =
            (operation != libc::EPOLL_CTL_DEL).then(|| self.memory.read(event)).transpose()?;
        let epoll = self.descriptors.find(epoll)?;
        let id = self.descriptors.find(descriptor)?;
        if matches!(self.descriptors[id].body, Body::File(_) | Body::Device(_)) {
            return fail(libc::EPERM);
        } else if self.queue(epoll).is_err() || id == epoll {
            return fail(libc::EINVAL);
        }
        match (operation, self.find_watch(epoll, id, descriptor)) {
            (libc::EPOLL_CTL_ADD, None)
                if self.contains(id, epoll) || self.nests_too_deep(epoll, id) =>
            {
                return fail(libc::ELOOP);
            }
            (libc::EPOLL_CTL_ADD, None) => {}
            (libc::EPOLL_CTL_ADD, Some(_)) => return fail(libc::EEXIST),
            (libc::EPOLL_CTL_MOD | libc::EPOLL_CTL_DEL, index) => {
                self.descriptors[id].watches.remove(index.ok_or(libc::ENOENT)?);
            }
            _ => return fail(libc::EINVAL),
        }
        if let Some(EpollEvent { events, data, .. }) = event {
            let watch = Watch { epoll, descriptor, interest: events | CLOSED | FAILED, data };
            self.descriptors[id].watches.push(watch);
            self.trigger(id, watch, self.events(id));
        } else {
            self.queue(epoll)?.retain(|entry| *entry != (id, descriptor));
        }
        Ok(())
    }

    /// epoll_wait(2) and its relatives.
    pub(crate) fn wait_for_epoll(
        &mut self,
        epoll: Descriptor,
        list: Pointer<EpollEvent>,
        capacity: i32,
        timeout: Nanoseconds,
        mask: Pointer<SignalSet>,
    ) -> CallResult<usize> {
        self.memory.read_optional(mask)?;
        let epoll = self.descriptors.find(epoll)?;
        if capacity <= 0 {
            return fail(libc::EINVAL);
        }
        let mut count = 0;
        for _ in 0..self.queue(epoll)?.len() {
            let Some((id, descriptor)) = self.queue(epoll)?.pop_front() else { break };
            let Some(index) = self.find_watch(epoll, id, descriptor) else { continue };
            let Watch { interest, data, .. } = self.descriptors[id].watches[index];
            let events @ 1.. = self.events(id) & interest else { continue };
            self.memory.write(list.at(count), EpollEvent { events, padding: [0; _], data })?;
            if interest & libc::EPOLLONESHOT as Events != 0 {
                self.descriptors[id].watches[index].interest = 0;
            } else if interest & libc::EPOLLET as Events == 0 {
                self.queue(epoll)?.push_back((id, descriptor));
            }
            count += 1;
            if count == capacity as usize {
                break;
            }
        }
        if count == 0 {
            self.mask_during_call(mask)?;
            self.wait(Wait::Object(epoll), timeout)?;
        }
        Ok(count)
    }

    /// poll(2) and `ppoll`.
    pub(crate) fn poll(
        &mut self,
        list: Pointer<PollEntry>,
        length: u32,
        timeout: Nanoseconds,
        mask: Pointer<SignalSet>,
    ) -> CallResult<u32> {
        self.memory.read_optional(mask)?;
        if u64::from(length) > self.descriptor_limit() {
            return fail(libc::EINVAL);
        }
        let mut count = 0;
        for place in (0..length as usize).map(|index| list.at(index)) {
            let entry = self.memory.read(place)?;
            let events = match self.descriptors.find(Descriptor(entry.descriptor)) {
                Ok(id) => self.events(id) & (Events::from(entry.interest) | CLOSED | FAILED),
                Err(_) => events_if(entry.descriptor >= 0, libc::POLLNVAL as Events),
            };
            self.memory.write(place, PollEntry { events: events as u16, ..entry })?;
            count += u32::from(events != 0);
        }
        if count == 0 {
            self.mask_during_call(mask)?;
            self.wait(Wait::AnyObject, timeout)?;
        }
        Ok(count)
    }

    /// The time that is left of a timeout, unless the call goes on waiting.
    fn rest_of<T>(&mut self, timeout: Nanoseconds, result: &CallResult<T>) -> Option<Nanoseconds> {
        let rest = if self.threads.current().has_waited() { self.time_left() } else { timeout };
        (timeout != NEVER && !matches!(result, Err(Interruption::Wait(_)))).then_some(rest)
    }

    /// select(2).
    pub(crate) fn sys_select(
        &mut self,
        limit: i32,
        reading: Pointer<u64>,
        writing: Pointer<u64>,
        urgent: Pointer<u64>,
        time: Pointer<Timeval>,
    ) -> CallResult<u32> {
        let timeout = self.memory.read_optional(time)?.map(Timeval::to_timespec);
        let timeout = timeout.map_or(Ok(NEVER), Timespec::to_nanoseconds)?;
        let result = self.select(limit, [reading, writing, urgent], timeout, Pointer::NULL);
        if let Some(rest) = self.rest_of(timeout, &result) {
            // Linux ignores a timeout in read-only memory, too.
            let _ = self.memory.write(time, Timeval::new(rest));
        }
        result
    }

    /// `pselect6`; see select(2).
    pub(crate) fn sys_pselect6(
        &mut self,
        limit: i32,
        reading: Pointer<u64>,
        writing: Pointer<u64>,
        urgent: Pointer<u64>,
        time: Pointer<Timespec>,
        mask: Pointer<Pointer<SignalSet>>,
    ) -> CallResult<u32> {
        let timeout = self.read_timeout(time, None)?;
        let mask = self.memory.read_optional(mask)?.unwrap_or(Pointer::NULL);
        let result = self.select(limit, [reading, writing, urgent], timeout, mask);
        if let Some(rest) = self.rest_of(timeout, &result) {
            // Linux ignores a timeout in read-only memory, too.
            let _ = self.memory.write(time, Timespec::new(rest));
        }
        result
    }

    fn select(
        &mut self,
        limit: i32,
        sets: [Pointer<u64>; 3],
        timeout: Nanoseconds,
        mask: Pointer<SignalSet>,
    ) -> CallResult<u32> {
        let limit =
            u64::try_from(limit).map_err(|_| libc::EINVAL)?.min(self.descriptor_limit()) as i32;
        let interests = [READABLE | CLOSED | FAILED, WRITABLE | FAILED, 0];
        let mut results = Vec::new();
        for (set, interest) in sets.into_iter().zip(interests).filter(|(set, _)| !set.is_null()) {
            for first in (0..limit).step_by(64) {
                let word = set.at(first as usize / 64);
                let wanted = self.memory.read(word)?;
                let mut ready = 0;
                for bit in (0..64.min(limit - first)).filter(|bit| wanted >> bit & 1 != 0) {
                    let id = self.descriptors.find(Descriptor(first + bit))?;
                    ready |= u64::from(self.events(id) & interest != 0) << bit;
                }
                results.push((word, ready));
            }
        }
        let count = results.iter().map(|(_, ready)| ready.count_ones()).sum();
        if count == 0 {
            self.mask_during_call(mask)?;
            self.wait(if results.is_empty() { Wait::Time } else { Wait::AnyObject }, timeout)?;
        }
        results.into_iter().try_for_each(|(word, ready)| self.memory.write(word, ready))?;
        Ok(count)
    }
}
