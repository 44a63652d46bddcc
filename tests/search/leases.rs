//! A search pauses a node that acquires a lease, although its first requests all fall into one lease.

use crate::isolated_check;
use crate::nodes::{Behaviour, Payload, Store};
use schism::check::{CheckReport, CheckVerdict};
use schism::{Event, Fact, Io, Nemesis, NodeId, Protocol, Time};
use std::time::Duration;

const LEASE: Duration = Duration::from_secs(2);
const GRANTOR: NodeId = NodeId(3);

#[derive(Clone, Debug)]
enum Message {
    Acquire { asked_at: Time },
    Grant { token: u64, asked_at: Time },
}

/// The grantor, or a worker that acquires the lease when it gets a request.
#[derive(Default)]
struct Member {
    counts_from_arrival: bool,
    token: u64,
    until: Time,
}

impl Behaviour for Member {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        let is_over = io.now() >= self.until;
        match event {
            Event::Request { id, .. } => {
                if is_over && io.id() != GRANTOR {
                    io.send(GRANTOR, Payload::new(Message::Acquire { asked_at: io.now() }));
                }
                io.ok(id, None);
            }
            Event::Message { from, body } => match body.get() {
                Message::Acquire { asked_at } if is_over => {
                    (self.token, self.until) = (self.token + 1, io.now() + LEASE);
                    io.send(from, Payload::new(Message::Grant { token: self.token, asked_at }));
                }
                Message::Acquire { .. } => {}
                Message::Grant { token, asked_at } => {
                    self.until = if self.counts_from_arrival { io.now() } else { asked_at } + LEASE;
                    io.record_fact(Fact::Owns { token: Some(token), until: Some(self.until) });
                }
            },
            _ => {}
        }
    }
}

fn search(counts_from_arrival: bool) -> CheckReport {
    let boot =
        move |_: &mut Io<Store>| Store::new(Member { counts_from_arrival, ..Member::default() });
    let check = isolated_check(boot, "leases", 6).nodes(3).protocol(Protocol::Lease);
    check.survives(Nemesis::new().pauses()).try_run(&mut |_| {}).expect("it can be checked")
}

#[test]
fn a_lease_that_is_counted_from_the_arrival_of_its_grant_fails_in_a_small_case() {
    let checked = search(true);
    assert!(checked.report.contains("two owners at one time"), "{}", checked.report);
    let first = checked.statistics().failures[0].first_case.clone().expect("a search found it");
    assert_eq!(first.episodes, ["single fault"]);
}

#[test]
fn a_lease_that_is_counted_from_its_request_passes() {
    let checked = search(false);
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
}
