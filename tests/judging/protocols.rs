//! The declaration of a protocol, and the leases of Rust nodes, with nodes that report scripted facts.

use crate::nodes::{Behaviour, Store};
use schism::check::{RunVerdict, check};
use schism::{Event, Fact, Io, NodeId, Protocol, Time};
use std::time::Duration;

/// A time in milliseconds, a node, and its fact.
type Script = Vec<(u64, u32, Fact)>;

struct Scripted {
    script: Script,
    group: Option<&'static str>,
}

impl Behaviour for Scripted {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match (event, self.group) {
            (Event::Request { id, .. }, _) => io.ok(id, None),
            (Event::Timer(step), None) => io.record_fact(self.script[step as usize].2),
            (Event::Timer(step), Some(it)) => {
                io.group(it).record_fact(self.script[step as usize].2);
            }
            _ => {}
        }
    }
}

/// The headline of the failure or the reason for an unknown verdict; empty for a pass.
fn result(
    protocol: Option<Protocol>,
    group: Option<&'static str>,
    script: Script,
    steps: &str,
) -> String {
    let check = check(move |io: &mut Io<Store>| {
        for (step, &(at, node, _)) in (0..).zip(&script) {
            if io.id() == NodeId(node) && io.incarnation() == 0 {
                io.after(Duration::from_millis(at), step);
            }
        }
        Store::new(Scripted { script: script.clone(), group })
    });
    let check = protocol.into_iter().fold(check, schism::Check::protocol);
    let text = format!(
        "nodes 3 quiet linger 3s survives crashes clocks hurry; @0ms c0 -> n1 get k1; {steps}"
    );
    match check.into_cases().expect("a valid check").judge(&text.parse().expect("a valid schedule"))
    {
        RunVerdict::Held => String::new(),
        RunVerdict::Broken(found) => found.headline,
        RunVerdict::Unknown(reason) => format!("unknown: {reason}"),
    }
}

#[test]
fn the_protocol_decides_whether_a_rotating_leader_is_a_bug() {
    let elections =
        || Vec::from_iter((1..=6).map(|term| (1_000 + term, 1, Fact::Elected { term })));
    let under = |protocol| result(protocol, None, elections(), "");
    assert_eq!(under(Some(Protocol::Paxos)), "");
    assert_eq!(under(Some(Protocol::Zab)), "n1 is elected again and again without a fault");
    assert_eq!(
        under(None),
        "unknown: n1 won the last of 6 elections in 3 s without a fault. That is a bug in raft, \
         viewstamped, zab, in-sync, chain, but not in paxos, lease. Declare yours: add, for example, \
         `.protocol(Protocol::Raft)` to the check"
    );
}

#[test]
fn a_lease_ends_by_the_clock_of_its_owner_or_with_the_owner() {
    let owns = |token, ms| Fact::Owns { token: Some(token), until: Some(Time::millis(ms)) };
    for group in [None, Some("jobs")] {
        let after = |steps| {
            let script = vec![(100, 1, owns(1, 600)), (400, 2, owns(2, 900))];
            result(Some(Protocol::Lease), group, script, steps)
        };
        assert!(after("").ends_with("two owners at one time"));
        assert!(after("@200ms crash n3").ends_with("two owners at one time"));
        assert_eq!(after("@200ms crash n1"), "");
        // The clock of n1 shows the end of the lease at 300 ms.
        assert_eq!(after("@10ms hurry n1 300ms"), "");
        assert_eq!(after("@200ms hurry n1 300ms"), "");
    }
}
