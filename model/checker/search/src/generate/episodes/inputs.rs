//! Generates the accidents of input and output that only nodes with a kernel have: inputs that are ready together, and
//! replies that are lost.

use super::traffic::{AT_ACKNOWLEDGEMENT, READERS_MAX};
use super::{Limits, Walk, spread, succession};
use crate::generate::faults::shuffled_nodes;
use crate::generate::{Routing, Stage};
use schism_core::fault::{Caller, Fault, Interception, ReplyKind, ReplyLoss};
use schism_core::schedule::{Action, When};
use schism_history::id::ClientId;
use schism_history::time::{Time, micros};
use std::time::Duration;

/// The longest cut for programs. It outlasts the usual timeouts of up to a minute.
const CUT_MAX: Duration = Duration::from_secs(70);
/// The longest delay of a wake-up in a walk.
const WAKE_DELAY_MAX: Duration = Duration::from_millis(5);
/// Maximum number of clients that write at once.
const WRITERS_MAX: u32 = 4;

impl<Op: Clone> Walk<'_, Op> {
    /// Sometimes adds late wake-ups to a finished walk, unless it needs its exact sizes or times.
    pub(super) fn sometimes_wake_late(&mut self) {
        let is_fixed = self.is_bounded
            || self.source.is_measured
            || self.scales.limits != Limits::default()
            || self.start != self.scales.start
            || self.episodes.contains(&succession::NAME);
        if is_fixed || !self.source.has_kernel {
            return;
        }
        if self.stage == Stage::Opening(1) || self.draws.chance(1, 4) {
            self.wake_late();
        }
    }

    /// Lets nodes wake late during the faults or only after them, and lets requests arrive within one delay.
    fn wake_late(&mut self) {
        self.note("late wake-ups");
        // A request wakes nodes many times, and must not come near a timeout.
        let timeouts = self.scales.timeouts.iter().copied();
        let most = timeouts.fold(self.shape.timing.client_timeout, Duration::min) / 100;
        let most = micros(most.min(WAKE_DELAY_MAX));
        let by = Duration::from_micros(spread(&mut self.draws, most / 8, most));
        let begins = if self.draws.chance(1, 2) { self.draw_time_so_far() } else { self.now };
        for _ in 0..self.draws.between(2, 3) {
            self.now = self.now + self.tick * 50 + by * 10;
            self.write_together(self.now);
        }
        let lasts = self.now.since(begins) + self.tick * 50 + by * 10;
        let mut nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
        nodes.sort_by_key(|node| *node != self.nodes.centre);
        for node in nodes.into_iter().take(1 + READERS_MAX) {
            self.add_fault(begins, Fault::WakeLate { node: node.into(), by, lasts });
        }
    }

    /// Lets several clients write at the centre at once, and read their values back.
    fn write_together(&mut self, at: Time) {
        let has_one_key = self.draws.chance(1, 4);
        for turn in 0..self.shape.clients.min(WRITERS_MAX) {
            let (write, read) = self.draw_write_of(if has_one_key { 1 } else { self.rare_key() });
            let mut chain = vec![self.request(When::At(at), self.nodes.centre, write)];
            chain
                .extend(read.map(|read| self.request(AT_ACKNOWLEDGEMENT, self.nodes.centre, read)));
            for step in &mut chain {
                if let Action::Request { client, .. } = &mut step.action
                    && self.scales.focus.routing != Routing::OwnNode
                {
                    *client = ClientId(turn);
                }
            }
            self.chains.push((at, chain));
        }
    }

    fn claimed_losses(&self, is_for_client: bool) -> Vec<ReplyLoss> {
        // A node that backs off during the cut may need as long to recover.
        let longest = if self.scales.is_cheap { self.shape.timing.settle } else { CUT_MAX };
        let cut = longest.max(self.timeout * 2);
        ReplyLoss::claimed(&self.shape.claim, is_for_client, cut).collect()
    }

    /// Loses the reply that the centre sends now. The tries of a kind of reply take the claimed losses in turn.
    pub(crate) fn lose_reply(&mut self, kind: &ReplyKind, tries: u64) {
        let losses = self.claimed_losses(kind.caller.is_none());
        let Some(&loss) = losses.get(tries as usize % losses.len().max(1)) else { return };
        let caller = kind.caller.map_or(Caller::Clients, |node| Caller::Node(node.into()));
        let (server, request) = (Some(self.nodes.centre.into()), kind.request.clone());
        let what = Interception::new(1, server, caller, request, loss);
        self.add_fault(self.now, Fault::Intercept(Box::new(what)));
        if loss == ReplyLoss::Crash {
            // The caller's next attempts should find the server again.
            self.now = self.now + self.draw_short(self.timeout / 50);
            self.add_fault(self.now, Fault::Restart { node: self.nodes.centre.into() });
        }
    }
}
