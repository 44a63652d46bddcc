//! Keeps all inputs of a machine beyond its end, so that a debugger can replay it.

use crate::linux::host::instance::Start;
use crate::{Nanoseconds, Step};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

type Outline = (Nanoseconds, Option<Nanoseconds>, usize);

/// The parts of a [`Step`] that show whether a life is the same if the kernel knows more loops.
pub(crate) const fn outline(step: &Step) -> Outline {
    (step.now, step.wake_at, step.outputs.len())
}

struct Event {
    request: Vec<u8>,
    result: Outline,
}

/// The events of one [`Machine`](crate::Machine), which adds to them as long as it runs.
#[derive(Clone)]
pub struct Recording {
    pub(crate) start: Start,
    events: Arc<Mutex<Vec<Event>>>,
}

impl Recording {
    pub(crate) fn new(start: Start) -> Recording {
        Recording { start, events: Arc::default() }
    }

    fn events(&self) -> MutexGuard<'_, Vec<Event>> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of events so far.
    #[must_use]
    pub fn count_events(&self) -> usize {
        self.events().len()
    }

    pub(crate) fn push(&self, request: &[u8], step: &Step) {
        self.events().push(Event { request: request.to_vec(), result: outline(step) });
    }

    /// The encoded request of an event. A replay that asks for one after the last has missed its goal.
    pub(crate) fn request(&self, index: usize) -> io::Result<Vec<u8>> {
        self.events().get(index).map(|event| event.request.clone()).ok_or_else(divergence)
    }

    /// Fails unless a replayed event has had its recorded result.
    pub(crate) fn verify(&self, index: usize, step: &Step) -> io::Result<()> {
        if self.events()[index].result == outline(step) { Ok(()) } else { Err(divergence()) }
    }
}

pub(crate) fn divergence() -> io::Error {
    io::Error::other("the program behaves differently than in the recorded run")
}
