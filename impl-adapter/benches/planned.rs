//! Runs the cases of a [`Plan`] in Schism. The benchmarks of raft-rs, openraft and tokio share this file.

use plan::{CLIENT_TIMEOUT, Counts, LATENCY, LINGER, Plan, Step};
use schism::check::{Check, RunVerdict};
use schism::history::Outcome;
use schism::node::Op;
use schism::{ClientId, Nemesis, Node, NodeId, Schedule, Seed, Time};
use schism_core::fault::{Fault, Target};
use schism_core::schedule;
use schism_core::schedule::{Action, When};
use std::time::Duration;

#[path = "baselines/src/plan.rs"]
#[allow(dead_code, unreachable_pub, reason = "the baselines use the rest")]
pub(crate) mod plan;

/// Runs and judges each case, with the standard properties and linearizability.
pub(crate) fn run<N: Node>(
    check: Check<N>,
    plan: Plan,
    cases: u64,
    write: fn(u64, u64) -> Op<N>,
    read: fn(u64) -> Op<N>,
) -> Counts {
    let claim = Nemesis::new().crashes().partitions();
    let mut subject = check.nodes(plan.nodes as u32).survives(claim.clone()).linearizable().subject;
    subject.prepare().expect("the system works without faults");
    let mut schedule = Schedule { claim, ..Schedule::new(plan.nodes as u32) };
    schedule.timing.latency = Duration::from_millis(LATENCY);
    schedule.timing.client_timeout = Duration::from_millis(CLIENT_TIMEOUT);
    schedule.timing.linger = Duration::from_millis(LINGER);
    let mut counts = Counts { cases, ..Counts::default() };
    for seed in 0..cases {
        let convert = |(client, (at, step))| schedule::Step {
            when: When::At(Time::millis(at)),
            action: action(step, ClientId(client), write, read),
        };
        schedule.seed = Seed(seed);
        schedule.steps = (0..).zip(plan.steps(seed)).map(convert).collect();
        let (trace, verdict) = subject.run_and_judge(&schedule);
        assert_eq!(verdict, RunVerdict::Held, "seed {seed}");
        for operation in &trace.history.operations {
            counts.operations += 1;
            counts.acknowledged += u64::from(matches!(operation.outcome, Outcome::Ok(_)));
        }
        counts.faults += trace.counts.faults.iter().sum::<u64>();
        counts.messages += trace.counts.sent;
    }
    counts
}

fn action<O>(
    step: Step,
    client: ClientId,
    write: fn(u64, u64) -> O,
    read: fn(u64) -> O,
) -> Action<O> {
    let target = |node| Target::Node(NodeId::from_index(node));
    let request = |node, op| Action::Request { client, to: target(node), op };
    Action::Fault(match step {
        Step::Write { node, key, value } => return request(node, write(key, value)),
        Step::Read { node, key } => return request(node, read(key)),
        Step::Isolate(node) => Fault::Isolate { node: target(node) },
        Step::Cut(from, to) => Fault::Cut { from: target(from), to: target(to), both: false },
        Step::Heal => Fault::Heal,
        Step::Crash(node) => Fault::Crash { node: target(node), point: None },
        Step::Restart(node) => Fault::Restart { node: target(node) },
    })
}
