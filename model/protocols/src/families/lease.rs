//! A lease with fencing tokens, after Gray and Cheriton, Leases, 1989, and the sequencers of Burrows, Chubby, 2006.
//!
//! A lock service that never fails grants the lease. The last node is a store, and the others compete for the lease.
//! A holder may pause for any time, so a write with any token that was ever received may still reach the store.

use std::fmt;

use super::{Bug, Cluster, Family, Nodes, Settings, Step, require};
use super::{EPOCHS, LATE, NODES, NODES_MAX, PROGRAMS, RESTARTS};
use crate::protocol_model::bound;
use schism_reference::internal::InlineList;
use schism_reference::{Fact, Protocol, Time};

const COUNTED_FROM_REPLY: Bug =
    ("counted-from-reply", "a holder's lease begins when the grant arrives");
const TOKEN_REUSED: Bug = ("token-reused", "a new holder gets the token of the last one");
const NO_FENCING: Bug = ("no-fencing", "the store does not compare tokens");

pub(super) const LEASE: Family = Family {
    name: "lease",
    summary: "a lease with fencing tokens, and holders that pause",
    bounds: &[
        NODES,
        EPOCHS,
        bound("requests", "number of writes", 2, 0, WRITES_MAX),
        bound("ticks", "number of seconds; a lease lasts two", 3, 0, 9),
        RESTARTS,
        PROGRAMS,
        LATE,
    ],
    bugs: &[COUNTED_FROM_REPLY, TOKEN_REUSED, NO_FENCING],
    protocol: Protocol::Lease,
    start: |_| Cluster::Lease(Lease::default()),
};

const WRITES_MAX: usize = 4;
const DURATION: u8 = 2;

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Grant {
    node: u8,
    token: u8,
    until: u8,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Lease {
    now: u8,
    /// The last grant of the lock service.
    granted: Grant,
    /// The grant that is on its way to each node.
    replies: [Option<Grant>; NODES_MAX],
    /// The token of each node that has received a grant and has not released it.
    tokens: [Option<u8>; NODES_MAX],
    /// The tokens that any node has received, as a bit mask.
    received: u8,
    /// The token of each write in the store.
    writes: InlineList<u8, WRITES_MAX>,
}

impl Lease {
    fn highest_token(&self) -> u8 {
        self.writes.iter().copied().max().unwrap_or(0)
    }
}

fn accepted(slot: u64, token: u8) -> Fact {
    Fact::Accepted { slot, epoch: token.into(), value: slot }
}

impl Nodes for Lease {
    fn add_steps(&self, settings: &Settings, node: u8, steps: &mut Vec<Step>) {
        if node + 1 < settings.nodes {
            steps.extend([Step::Acquire, Step::ReceiveGrant, Step::Release]);
        } else {
            steps.push(Step::Tick);
            steps.extend((1..=settings.epochs).map(|token| Step::Write { token }));
        }
    }

    fn take(
        &mut self,
        settings: &Settings,
        node: u8,
        step: Step,
        facts: &mut Vec<Fact>,
    ) -> Option<()> {
        let (at, last) = (usize::from(node), self.granted);
        match step {
            Step::Tick => {
                require(self.now < settings.ticks)?;
                self.now += 1;
            }
            Step::Acquire => {
                let is_free = last.until <= self.now;
                let is_renewal =
                    self.tokens[at] == Some(last.token) && last.until < self.now + DURATION;
                require(self.replies[at].is_none() && (is_free || is_renewal))?;
                let token =
                    if settings.has(TOKEN_REUSED) { 1 } else { last.token + u8::from(is_free) };
                require(token <= settings.epochs)?;
                self.granted = Grant { node, token, until: self.now + DURATION };
                self.replies[at] = Some(self.granted);
            }
            Step::ReceiveGrant => {
                let Grant { token, until, .. } = self.replies[at].take()?;
                let until =
                    if settings.has(COUNTED_FROM_REPLY) { self.now + DURATION } else { until };
                self.tokens[at] = Some(token);
                self.received |= 1 << token;
                let until = Some(Time::millis(1_000 * u64::from(until)));
                facts.push(Fact::Owns { token: Some(token.into()), until });
            }
            Step::Release => {
                if (node, self.tokens[at].take()?) == (last.node, last.token) {
                    self.granted.until = 0;
                }
                self.replies[at] = None;
                facts.push(Fact::Released);
            }
            Step::Write { token } => {
                let highest = self.highest_token();
                require(
                    self.received >> token & 1 == 1 && self.writes.len() < settings.requests.into(),
                )?;
                require(token >= highest || settings.has(NO_FENCING))?;
                self.writes.push(token);
                facts.extend((token > highest).then_some(Fact::Promised { epoch: token.into() }));
                facts.push(accepted(self.writes.len() as u64, token));
            }
            _ => return None,
        }
        Some(())
    }

    fn start(&mut self, settings: &Settings, node: u8, facts: &mut Vec<Fact>) {
        (self.replies[usize::from(node)], self.tokens[usize::from(node)]) = (None, None);
        if node + 1 < settings.nodes {
            return;
        }
        facts.push(Fact::Recovering { after: 0 });
        facts.extend((1..).zip(self.writes.iter()).map(|(slot, token)| accepted(slot, *token)));
        facts.push(Fact::Promised { epoch: self.highest_token().into() });
    }

    fn now(&self) -> u8 {
        self.now
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Grant { node, token, until } = self.granted;
        writeln!(f, "the time is {} s", self.now)?;
        if until > self.now {
            writeln!(f, "n{} is granted token {token} until {until} s", node + 1)?;
        }
        writeln!(f, "the store has writes with the tokens {:?}", self.writes)
    }
}
