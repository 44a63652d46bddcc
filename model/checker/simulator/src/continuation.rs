//! Repeats a run up to one of its events, and continues it from there with other random numbers and
//! without further faults or requests.
//!
//! If nearly all such continuations fail, the failure was decided by then, although it may have
//! shown only much later.

use super::{Boot, Nodes, Op, Recording, RunMode, Simulator};
use schism_core::node::Node;
use schism_core::schedule::Schedule;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::micros;
use schism_recording::trace::Trace;

/// Runs a schedule up to and including the event with the order number `last`, then ends all faults
/// and starts the quiesce phase. From there on, latencies and the nodes' random numbers depend on
/// `seed`.
pub fn execute_continuation<N: Node>(
    schedule: &Schedule<Op<N>>,
    boot: Boot<'_, N>,
    recording: Recording,
    last: u64,
    seed: Seed,
) -> Trace<N> {
    Nodes::of(boot).execute(schedule, recording, RunMode::Continuation { last, seed })
}

impl<N: Node> Simulator<'_, N> {
    pub(super) fn continue_after(mut self, last: u64, seed: Seed) -> Trace<N> {
        self.start_all_nodes();
        while self.end.is_none() && self.phase.quiesce.is_none() && self.order < last {
            self.advance();
            self.update_timeline();
        }
        self.replace_randomness(seed);
        if self.end.is_none() && self.phase.quiesce.is_none() {
            self.begin_quiesce();
        }
        self.run_to_end()
    }

    pub(crate) fn replace_randomness(&mut self, seed: Seed) {
        self.mode.extra_latency = Some(seed.fork(1));
        self.reseed(seed);
    }

    /// Gives all nodes other random numbers from now on.
    pub(super) fn reseed(&mut self, seed: Seed) {
        self.seed = seed;
        for process in &mut self.processes {
            process.io.seed = seed.fork_by_hash((process.io.id.0, process.io.incarnation));
        }
    }

    /// The additional latency of a link, in microseconds: up to the normal latency. It is the same
    /// for all messages of the link, so that none overtakes another.
    pub(crate) fn extra_latency(&self, from: NodeId, to: NodeId) -> u64 {
        self.mode.extra_latency.map_or(0, |seed| {
            let mut draws = seed.fork_by_hash((from.0, to.0)).draws();
            draws.below(micros(self.schedule.timing.latency) + 1)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_core::node::{Event, Io};
    use schism_history::spec::kv::PutGet;

    struct Mute;

    impl Node for Mute {
        type Spec = PutGet;
        type Message = ();
        type Timer = ();
        type View = ();

        fn step(&mut self, _: Event<Self>, _: &mut Io<Self>) {}

        fn view(&self) {}
    }

    #[test]
    fn the_seed_decides_the_latency_of_each_link() {
        let schedule = Schedule::new(3);
        let latencies = |seed: Option<u64>| {
            let mut simulator = Simulator::new(&schedule, &|_| Mute, Recording::default());
            if let Some(seed) = seed {
                simulator.replace_randomness(Seed(seed));
            }
            [(1, 2), (2, 1), (1, 3)]
                .map(|(from, to)| simulator.extra_latency(NodeId(from), NodeId(to)))
        };
        assert_eq!(latencies(None), [0; 3]);
        assert_eq!(latencies(Some(1)), latencies(Some(1)));
        assert_ne!(latencies(Some(1)), latencies(Some(2)));
        assert_ne!(latencies(Some(1))[0], latencies(Some(1))[1]);
        let most = micros(schedule.timing.latency);
        assert!((0..100).all(|seed| latencies(Some(seed)).iter().all(|extra| *extra <= most)));
    }
}
