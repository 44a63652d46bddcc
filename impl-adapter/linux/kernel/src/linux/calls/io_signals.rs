//! Sends `SIGIO` to the owner of a pipe or a socket that becomes ready; see `O_ASYNC` in fcntl(2). As in Linux, a
//! signal may find nothing to do.

use super::descriptors::{Body, ObjectId, OpenFlags};
use super::poll::{Events, WRITABLE};
use super::processes::Id;
use crate::linux::{CallResult, Kernel, fail, unsupported};
use schism_linux_trap::Pointer;

pub(crate) const SET_SIGNAL: i32 = 10;
pub(crate) const GET_SIGNAL: i32 = 11;
pub(crate) const SET_OWNER_EX: i32 = 15;
pub(crate) const GET_OWNER_EX: i32 = 16;

/// The kinds of owner in `struct f_owner_ex`.
const THREAD: i32 = 0;
const PROCESS: i32 = 1;
const GROUP: i32 = 2;

/// The state of an object for these signals.
#[derive(Default)]
pub(crate) struct IoSignals {
    /// A process, a group if it is negative, or nobody if it is 0.
    owner: Id,
    /// Whether a write has found no room since the last signal.
    pub awaits_room: bool,
}

impl Kernel {
    /// Sets or clears `O_ASYNC`, and returns whether the object has that flag at all.
    pub(crate) fn set_signalling(&mut self, id: ObjectId, is_set: bool) -> bool {
        let object = &mut self.descriptors[id];
        let can_signal = matches!(
            object.body,
            Body::Pipe(_) | Body::Socket(_) | Body::Unix(_) | Body::Watcher(_)
        );
        object.flags = object.flags.with(OpenFlags::SIGNALLING, is_set && can_signal);
        can_signal
    }

    /// The commands of fcntl(2) that set or return the owner.
    pub(crate) fn control_owner(
        &mut self,
        id: ObjectId,
        command: i32,
        argument: u64,
    ) -> CallResult<i32> {
        let owner = &mut self.descriptors[id].signals.owner;
        let place = Pointer::<[i32; 2]>::new(argument);
        match command {
            libc::F_GETOWN => return Ok(*owner),
            libc::F_SETOWN => *owner = argument as Id,
            GET_OWNER_EX => {
                let kind = if *owner < 0 { GROUP } else { PROCESS };
                self.memory.write(place, [kind, owner.wrapping_abs()])?;
            }
            _ => match self.memory.read(place)? {
                [PROCESS, process @ (0..)] => *owner = process,
                [GROUP, group @ (0..)] => *owner = -group,
                [THREAD, _] => return unsupported("to send `SIGIO` to one thread"),
                _ => return fail(libc::EINVAL),
            },
        }
        Ok(0)
    }

    /// Signals these events of an object, if it asks for that.
    pub(crate) fn signal_owner(&mut self, id: ObjectId, events: Events) {
        let object = &mut self.descriptors[id];
        if !object.flags.has(OpenFlags::SIGNALLING) {
            return;
        }
        let always_signals_room = match &object.body {
            Body::Socket(socket) => socket.is_stream(),
            body => matches!(body, Body::Pipe(_)),
        };
        let has_awaited_room = events & WRITABLE != 0
            && (std::mem::take(&mut object.signals.awaits_room) || always_signals_room);
        if has_awaited_room || events & !WRITABLE != 0 {
            let owner = object.signals.owner;
            let all = self.processes.all.values();
            let receivers = all.filter(|it| it.id == owner || -it.group == owner);
            let receivers: Vec<Id> = receivers.map(|process| process.id).collect();
            receivers.into_iter().for_each(|process| self.raise(process, libc::SIGIO));
        }
    }
}
