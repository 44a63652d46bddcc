//! The operations and faults of each case, which both sides of a comparison carry out. Schism's side
//! compiles this file, too.

use std::fmt;
use std::ops::RangeInclusive;

/// Number of operations of a case, without those of its [ending](Plan::with_ending).
pub const OPERATIONS: u64 = 50;
/// Number of faults of a case. Each ends before the next one begins.
pub const FAULTS: u64 = 10;
/// Operations use the keys from 1 to this one. The last write uses 0.
pub const KEYS: u64 = 4;

/// Latency of each message between nodes. All times are in milliseconds.
pub const LATENCY: u64 = 5;
/// A later answer does not count.
pub const CLIENT_TIMEOUT: u64 = 1_000;
/// Time from the last step to the last write.
pub const LINGER: u64 = 500;
/// Time for the first election.
const START: u64 = 300;
/// Time for the last write, and then for the last reads.
const ROUND_TRIPS: u64 = 5 * LATENCY;

/// An action of a client or a fault. Nodes are numbered from 0.
#[derive(Clone, Copy)]
pub enum Step {
    /// The value is unique in its case.
    Write { node: usize, key: u64, value: u64 },
    /// A linearizable read.
    Read { node: usize, key: u64 },
    /// Cuts all links of a node.
    Isolate(usize),
    /// Cuts the link from the first node to the second.
    Cut(usize, usize),
    /// Repairs all links.
    Heal,
    /// The node loses its memory, and keeps its storage.
    Crash(usize),
    /// Starts a node that has crashed.
    Restart(usize),
}

/// The size and pace of the cases.
#[derive(Clone, Copy)]
pub struct Plan {
    /// At least 2.
    pub nodes: usize,
    /// Time between two operations. The faults last from a quarter to all of five gaps.
    pub gap: u64,
}

impl Plan {
    /// A plan whose cases of raft-rs send about as many messages as those of a search.
    pub const fn new(nodes: usize) -> Plan {
        Plan { nodes, gap: 80 }
    }

    /// The steps of a case with their times, in order.
    pub fn steps(self, seed: u64) -> Vec<(u64, Step)> {
        let mut random = Random(seed);
        let mut steps = Vec::new();
        for number in 0..OPERATIONS {
            let (node, key) = (random.below(self.nodes as u64) as usize, 1 + random.below(KEYS));
            let step = match random.below(2) {
                0 => Step::Write { node, key, value: number + 1 },
                _ => Step::Read { node, key },
            };
            steps.push((START + number * self.gap, step));
        }
        let window = OPERATIONS * self.gap / FAULTS;
        for number in 0..FAULTS {
            let node = random.below(self.nodes as u64) as usize;
            let other = (node + 1 + random.below(self.nodes as u64 - 1) as usize) % self.nodes;
            let (fault, end) = match random.below(3) {
                0 => (Step::Isolate(node), Step::Heal),
                1 => (Step::Cut(node, other), Step::Heal),
                _ => (Step::Crash(node), Step::Restart(node)),
            };
            let length = window / 4 + random.below(window - window / 4);
            let begin = START + number * window + random.below(window - length);
            steps.extend([(begin, fault), (begin + length, end)]);
        }
        steps.sort_by_key(|(at, _)| *at);
        steps
    }

    /// The steps of a baseline, and the time at which its case ends. They include the operations that Schism
    /// adds by itself: a write, and a read of each of these keys at each node.
    pub fn with_ending(self, seed: u64, keys: RangeInclusive<u64>) -> (Vec<(u64, Step)>, u64) {
        let mut steps = self.steps(seed);
        let at = steps.last().map_or(0, |(at, _)| *at) + LINGER;
        steps.push((at, Step::Write { node: 0, key: 0, value: OPERATIONS + 1 }));
        for key in keys {
            steps.extend((0..self.nodes).map(|node| (at + ROUND_TRIPS, Step::Read { node, key })));
        }
        (steps, at + 2 * ROUND_TRIPS)
    }
}

/// The work that one side has done. Its text has the means for one case.
#[derive(Clone, Copy, Default)]
pub struct Counts {
    /// Number of cases.
    pub cases: u64,
    /// Operations that clients sent.
    pub operations: u64,
    /// Operations that succeeded in time.
    pub acknowledged: u64,
    /// Faults that began.
    pub faults: u64,
    /// Messages that nodes sent; 0 if they are not counted.
    pub messages: u64,
}

impl Counts {
    /// Counts a step that is carried out.
    pub const fn add_step(&mut self, step: Step) {
        match step {
            Step::Write { .. } | Step::Read { .. } => self.operations += 1,
            Step::Isolate(_) | Step::Cut(..) | Step::Crash(_) => self.faults += 1,
            Step::Heal | Step::Restart(_) => {}
        }
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [operations, acknowledged, faults, messages] =
            [self.operations, self.acknowledged, self.faults, self.messages]
                .map(|sum| sum as f64 / self.cases as f64);
        write!(f, "{operations:.1} operations, {acknowledged:.1} succeeded, {faults:.1} faults")?;
        if self.messages > 0 { write!(f, ", {messages:.0} messages") } else { Ok(()) }
    }
}

/// The random number generator SplitMix64.
pub struct Random(pub u64);

impl Random {
    /// A number from 0 to `limit - 1`.
    #[inline]
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let bits = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((u128::from(bits ^ (bits >> 31)) * u128::from(limit)) >> 64) as u64
    }
}
