//! Follows the dealings of each thread with connections, so that its errors can be told from those of its surroundings.
//! Nothing here changes a run.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

use crate::linux::calls::arguments::Call;
use crate::linux::calls::descriptors::{Body, Descriptor};
use crate::linux::{Kernel, MILLISECOND, arch};
use crate::survey::Survey;
use crate::{Circumstances, Nanoseconds};
use libc::*;

/// Within this time after a call, a runtime has printed its exception, or started a thread for its connection.
const REACTION_TIME: Nanoseconds = 250 * MILLISECOND;
/// The errors that a fault or another node can cause.
const FAILURES: [i32; 13] = [
    ECONNREFUSED,
    ECONNRESET,
    ECONNABORTED,
    ENOTCONN,
    EPIPE,
    ETIMEDOUT,
    EHOSTUNREACH,
    ENETUNREACH,
    EIO,
    ENOSPC,
    EROFS,
    EMFILE,
    ENOMEM,
];

#[derive(Default)]
pub(crate) struct Dealings {
    /// When a call has failed, or may have. Data from a connection clears it.
    failed_at: Option<Nanoseconds>,
    /// When the thread has accepted a connection that it has neither read nor handed to a new thread.
    accepted_at: Option<Nanoseconds>,
    serves_connection: bool,
}

impl Dealings {
    pub(crate) fn for_child(&mut self, now: Nanoseconds) -> Dealings {
        let serves_connection = self.accepted_at.take().is_some_and(|at| now <= at + REACTION_TIME);
        Dealings { serves_connection, ..Dealings::default() }
    }
}

fn may_have_failed(call: &Call, result: i64) -> bool {
    match call.number {
        // A connection without blocking tells its failure through an option of the socket.
        SYS_connect => true,
        SYS_getsockopt => call.arguments[2] as i32 == SO_ERROR,
        // Runtimes enforce the timeout of a socket in this way.
        arch::SYS_poll | SYS_ppoll => result == 0 && call.arguments[1] == 1,
        _ => result < 0 && FAILURES.contains(&(-result as i32)),
    }
}

impl Kernel {
    fn is_connection(&self, call: &Call) -> bool {
        self.descriptors.find(Descriptor(call.arguments[0] as i32)).is_ok_and(|id| {
            matches!(&self.descriptors[id].body, Body::Socket(it) if it.connection().is_some())
        })
    }

    /// Looks at a call of the current thread that has ended.
    pub(crate) fn note_dealings(&mut self, call: &Call, result: i64) {
        let is_read = matches!(call.number, SYS_read | SYS_readv | SYS_recvfrom | SYS_recvmsg)
            && self.is_connection(call);
        let (now, thread) = (self.clocks.now, self.threads.current());
        let dealings = &mut thread.dealings;
        dealings.accepted_at.take_if(|_| is_read);
        if matches!(call.number, SYS_accept | SYS_accept4) && result >= 0 {
            dealings.accepted_at = Some(now);
        } else if is_read {
            dealings.failed_at = (result <= 0).then_some(now);
        } else if may_have_failed(call, result) {
            dealings.failed_at = Some(now);
        }
    }

    /// Those of the running thread.
    pub(crate) fn circumstances(&self) -> Circumstances {
        let Some(dealings) = self.threads.running().map(|thread| &thread.dealings) else {
            return Circumstances::default();
        };
        Circumstances {
            follows_failure: dealings
                .failed_at
                .is_some_and(|at| self.clocks.now <= at + REACTION_TIME),
            serves_connection: dealings.serves_connection,
        }
    }

    /// Called when the running thread prints.
    pub(crate) fn note_printer(&mut self) {
        let (new, known) = (self.circumstances(), &mut self.processes.printer);
        known.follows_failure |= new.follows_failure;
        known.serves_connection |= new.serves_connection;
    }

    pub(crate) fn count_workers(&self, survey: &mut Survey) {
        let threads = self.threads.all.iter();
        for thread in threads.filter(|it| !it.is_spared && !it.dealings.serves_connection) {
            survey.standing_threads += 1;
            survey.standing_processes += u64::from(thread.id == thread.process);
        }
    }
}
