//! The parts that the baselines share. They use nothing of Schism, so that a change in Schism cannot
//! move both sides of a ratio.

use plan::Step;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

pub mod plan;

/// The arguments of the program. Prints `usage` and exits unless they are `N` positive numbers.
pub fn arguments<const N: usize>(usage: &str) -> [u64; N] {
    let parse = |word: String| word.parse().ok().filter(|number| *number > 0);
    let numbers: Option<Vec<u64>> = std::env::args().skip(1).map(parse).collect();
    numbers.and_then(|numbers| numbers.try_into().ok()).unwrap_or_else(|| {
        eprintln!("usage: {usage}");
        std::process::exit(2)
    })
}

/// The links that are cut.
#[derive(Default)]
pub struct Cuts {
    isolated: Option<usize>,
    link: Option<(usize, usize)>,
}

impl Cuts {
    /// Carries out a step if it concerns links.
    pub fn apply(&mut self, step: Step) {
        match step {
            Step::Isolate(node) => self.isolated = Some(node),
            Step::Cut(from, to) => self.link = Some((from, to)),
            Step::Heal => *self = Cuts::default(),
            _ => {}
        }
    }

    /// Whether a message is lost.
    #[inline]
    pub fn contains(&self, from: usize, to: usize) -> bool {
        self.isolated.is_some_and(|node| node == from || node == to)
            || self.link == Some((from, to))
    }
}

/// Events in the order of their virtual time. They stay outside the heap, which moves only indices.
pub struct Queue<E> {
    /// The time of the last event, in microseconds.
    pub now: u64,
    pushed: u64,
    heap: BinaryHeap<Reverse<(u64, u64, usize)>>,
    slots: Vec<Option<E>>,
    free: Vec<usize>,
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Queue { now: 0, pushed: 0, heap: BinaryHeap::new(), slots: Vec::new(), free: Vec::new() }
    }
}

impl<E> Queue<E> {
    /// Adds an event that happens `delay` microseconds from now.
    pub fn after(&mut self, delay: u64, event: E) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(event);
        self.pushed += 1;
        self.heap.push(Reverse((self.now + delay, self.pushed, slot)));
    }

    /// Advances the time to the next event, and returns it.
    pub fn pop(&mut self) -> Option<E> {
        let Reverse((time, _, slot)) = self.heap.pop()?;
        self.now = time;
        self.free.push(slot);
        self.slots[slot].take()
    }
}
