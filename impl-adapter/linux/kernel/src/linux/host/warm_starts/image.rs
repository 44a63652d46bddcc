//! Keeps a whole process, with its threads and its own pipes, and lets other processes become copies of it.

use super::{Inheritance, Watch};
use crate::Nanoseconds;
use crate::linux::calls::address_space::AddressSpace;
use crate::linux::calls::arguments::Call;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use crate::linux::calls::io::Device;
use crate::linux::calls::processes::Id;
use crate::linux::calls::signals::ProcessSignals;
use crate::linux::calls::system::Settings;
use crate::linux::calls::threads::{Thread, UserWords};
use crate::linux::files::Stamps;
use crate::linux::{CallResult, Kernel};
use schism_linux_trap::{Host, Pointer};
use std::collections::BTreeMap;

pub(super) struct Image {
    pub inheritance: Inheritance,
    pub stamps: Stamps,
    /// The process from which it was made. See [`AddressSpace::image`].
    process: Id,
    made_at: Nanoseconds,
    cpu_time: Nanoseconds,
    threads: Vec<Thread>,
    signals: ProcessSignals,
    settings: Settings,
    /// The flags of each inherited descriptor and of its object.
    inherited: Vec<[OpenFlags; 2]>,
    /// The other descriptors, with their flags. No process has these objects.
    own: Vec<(Descriptor, ObjectId, OpenFlags)>,
}

/// A thread that makes its present call from the beginning.
fn copy_thread(thread: &Thread, id: Id, process: Id) -> Thread {
    Thread {
        signals: thread.signals.for_child(true),
        scheduling: thread.scheduling,
        call: thread.call,
        words: UserWords { id_pointer: Pointer::NULL, ..thread.words },
        cpu_time: thread.cpu_time,
        former_id: Some(thread.id),
        ..Thread::new(thread.context.clone(), id, process, thread.name)
    }
}

impl Kernel {
    /// The image of the running process, whose running thread is about to make a call. `None` if the process has
    /// something that cannot be copied.
    pub(super) fn make_image(&mut self, watch: Watch, call: Call) -> Option<Image> {
        if self.space.regions().any(|region| region.own_file.is_some()) {
            return None;
        }
        let id = self.processes.current().id;
        let (mut inherited, mut own) = (Vec::new(), Vec::new());
        for (descriptor, object) in self.descriptors.list(id).collect::<Vec<_>>() {
            let closes = self.sys_fcntl(descriptor, libc::F_GETFD, 0).ok()? != 0;
            let flags = OpenFlags::NONE.with(OpenFlags::CLOSE_ON_EXEC, closes);
            match self.descriptors[object].body {
                _ if watch.inherited.contains(&object) => {
                    inherited.push([flags, self.descriptors[object].flags]);
                }
                Body::Pipe(_)
                | Body::Counter { .. }
                | Body::Epoll(_)
                | Body::Device(Device::Null) => {
                    own.push((descriptor, object, flags));
                }
                _ => return None,
            }
        }
        let host = self.fork_host().ok()?;
        self.processes.spaces.get_mut(&host)?.image = Some(id);
        self.threads.current().call = Some(call);
        let threads = self.threads.of(id).map(|it| copy_thread(it, it.id, id)).collect();
        self.threads.current().call = None;
        let own = self.copy_objects(&own);
        let process = self.processes.current();
        Some(Image {
            inheritance: watch.inheritance,
            stamps: watch.stamps,
            process: id,
            made_at: self.clocks.now,
            cpu_time: process.times.cpu_time,
            threads,
            signals: process.signals.for_child(),
            settings: process.settings.clone(),
            inherited,
            own,
        })
    }

    /// The same descriptors with new objects, which refer to each other as the old ones do.
    fn copy_objects(
        &mut self,
        descriptors: &[(Descriptor, ObjectId, OpenFlags)],
    ) -> Vec<(Descriptor, ObjectId, OpenFlags)> {
        let copies: BTreeMap<ObjectId, ObjectId> = descriptors
            .iter()
            .map(|(_, old, _)| (*old, self.descriptors.add(Body::Closed)))
            .collect();
        let rename = |old: ObjectId| copies.get(&old).copied();
        let mut pipes = BTreeMap::new();
        for (&old, &new) in &copies {
            let old = &self.descriptors[old];
            let body = match &old.body {
                Body::Pipe(end) => {
                    let copy = || end.copy_pipe(self.files.new_number(), &rename);
                    Body::Pipe(pipes.entry(end.number()).or_insert_with(copy).clone())
                }
                &Body::Counter { value, is_semaphore } => Body::Counter { value, is_semaphore },
                Body::Epoll(queue) => {
                    Body::Epoll(queue.iter().filter_map(|it| Some((rename(it.0)?, it.1))).collect())
                }
                _ => Body::Device(Device::Null),
            };
            let watches = old.watches.iter().filter_map(|watch| watch.copy(&rename)).collect();
            let (flags, new) = (old.flags, &mut self.descriptors[new]);
            (new.body, new.flags, new.watches) = (body, flags, watches);
        }
        descriptors
            .iter()
            .map(|(descriptor, old, flags)| (*descriptor, copies[old], *flags))
            .collect()
    }

    fn host_of(&self, image: &Image) -> Host {
        let mut spaces = self.processes.spaces.iter();
        *spaces.find(|(_, it)| it.image == Some(image.process)).expect("an image has a host").0
    }

    pub(super) fn drop_image(&mut self, image: &Image) {
        let host = self.host_of(image);
        self.processes.spaces.remove(&host);
        self.kill_host(host);
    }

    /// Turns the running process, which has just got its program, into a copy of an image.
    pub(super) fn continue_from(&mut self, image: &Image) -> CallResult {
        self.space = AddressSpace::default();
        self.space.is_unused = true;
        self.enter_host(self.host_of(image));
        let host = self.fork_host()?;
        self.enter_host(host);
        let process = self.processes.current();
        process.host = host;
        process.times.cpu_time = image.cpu_time;
        process.start_mode.delay = self.clocks.now - image.made_at;
        process.signals.copy_actions(&image.signals);
        process.settings = image.settings.clone();
        let id = process.id;
        let inherited: Vec<_> = self.descriptors.list(id).collect();
        for ((descriptor, object), [own, shared]) in inherited.into_iter().zip(&image.inherited) {
            self.sys_fcntl(descriptor, libc::F_SETFD, own.has(OpenFlags::CLOSE_ON_EXEC).into())?;
            self.descriptors[object].flags = *shared;
        }
        for (descriptor, object, flags) in self.copy_objects(&image.own) {
            self.descriptors.open_from(object, flags, descriptor.0 as usize);
        }
        let is_spared = self.threads.of(id).any(|thread| thread.is_spared);
        self.threads.all.retain(|thread| thread.process != id);
        for thread in &image.threads {
            let own = if thread.id == image.process { id } else { self.processes.new_id() };
            self.threads.all.push(Thread { is_spared, ..copy_thread(thread, own, id) });
        }
        Ok(())
    }

    /// The libc of a copy knows its threads by their ids in the image, which its locks hold, too. So calls that name a
    /// thread get the new id.
    pub(super) fn translate_thread_id(&mut self, call: &mut Call) {
        let index = match call.number {
            libc::SYS_tgkill | libc::SYS_rt_tgsigqueueinfo => 1,
            libc::SYS_tkill
            | libc::SYS_sched_getaffinity
            | libc::SYS_sched_setaffinity
            | libc::SYS_sched_getparam
            | libc::SYS_sched_setparam
            | libc::SYS_sched_getscheduler
            | libc::SYS_sched_setscheduler => 0,
            _ => return,
        };
        let (process, named) = (self.threads.current().process, call.arguments[index] as Id);
        if let Some(thread) = self.threads.of(process).find(|it| it.former_id == Some(named)) {
            call.arguments[index] = thread.id as u64;
        }
    }
}
