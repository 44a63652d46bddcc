//! The steps of the in-sync-replica model: which of them are possible in a state, the state that
//! each leads to, and the facts that the replica reports.

use std::fmt;

use super::{Body, Bug, Entry, Isr, Message, Replica, State};
use crate::path_drawing::DrawnAction;
use crate::protocol_model::{add_message, distinct_messages, remove_message};
use schism_reference::fact;
use schism_reference::fact::Fact;
use schism_reference::internal::request;

/// A step of the model. Replicas are numbered from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// A client sends a write to a leader.
    Request(u8),
    /// A follower asks the leader for the entries after its log.
    Fetch(u8),
    /// A message arrives.
    Deliver(Message),
    /// A message is lost.
    Lose(Message),
    /// A leader removes a replica from the in-sync set: the leader, then the replica.
    Shrink(u8, u8),
    /// The controller considers the leader dead, rightly or not.
    RemoveLeader,
    /// The controller makes a replica the leader of a new epoch.
    Elect(u8),
    /// A replica learns the controller's latest decision.
    LearnDecision(u8),
    /// A replica crashes and restarts with its whole log.
    Restart(u8),
    /// A replica loses power and restarts with this number of entries in its log.
    LosePower(u8, u8),
}

impl Isr {
    /// Adds all steps that are possible within the bounds, in a fixed order.
    pub(super) fn add_possible_actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.broken_clause.is_some() {
            return;
        }
        let (bounds, controller) = (&self.bounds, &state.controller);
        let room = state.network.len() < bounds.messages as usize;
        for (node, replica) in (0_u8..).zip(state.replicas.iter()) {
            let current = replica.epoch == controller.epoch;
            if replica.is_leader && state.requests < bounds.requests {
                actions.push(Action::Request(node));
            }
            if replica.is_leader && current && controller.leader == node + 1 {
                let others = (0..bounds.nodes).filter(|other| *other != node);
                let lags = others.filter(|other| controller.in_sync >> other & 1 == 1);
                actions.extend(lags.map(|other| Action::Shrink(node, other)));
            }
            let leader = state.checker_state.leader(replica.epoch);
            if !replica.is_leader && leader > 0 && leader != node + 1 && room {
                actions.push(Action::Fetch(node));
            }
            if !current && controller.leader > 0 {
                actions.push(Action::LearnDecision(node));
            }
            if state.restarts < bounds.restarts {
                actions.push(Action::Restart(node));
            }
            if state.losses < bounds.losses {
                actions.extend((0..replica.end()).map(|kept| Action::LosePower(node, kept)));
            }
        }
        if controller.epoch < bounds.epochs {
            match controller.leader {
                0 => actions.extend(self.candidates(state).map(Action::Elect)),
                _ => actions.push(Action::RemoveLeader),
            }
        }
        for message in distinct_messages(&state.network) {
            actions.extend([Action::Deliver(*message), Action::Lose(*message)]);
        }
    }

    /// The replicas that may become leader: those in sync or, if there are none, those that are
    /// eligible.
    pub(super) fn candidates<const LOG: usize>(
        &self,
        state: &State<LOG>,
    ) -> impl Iterator<Item = u8> {
        let controller = &state.controller;
        let sound = match controller.in_sync {
            0 => controller.eligible,
            in_sync => in_sync,
        };
        let anybody = self.bug == Some(Bug::UncleanElection);
        (0..self.bounds.nodes).filter(move |node| anybody || sound >> node & 1 == 1)
    }
}

impl Action {
    /// For the drawing: the replica that acts, and the message that arrives or is lost.
    pub(super) fn for_drawing(self) -> DrawnAction<Message> {
        match self {
            Action::Deliver(message) => (Some(message.to), Some((message, false))),
            Action::Lose(message) => (None, Some((message, true))),
            Action::RemoveLeader => (None, None),
            Action::Request(node)
            | Action::Fetch(node)
            | Action::Shrink(node, _)
            | Action::Elect(node)
            | Action::LearnDecision(node)
            | Action::Restart(node)
            | Action::LosePower(node, _) => (Some(node), None),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Request(node) => write!(f, "a client asks n{}", node + 1),
            Action::Fetch(node) => write!(f, "n{} fetches", node + 1),
            Action::Deliver(message) => write!(f, "{message:?}: arrives"),
            Action::Lose(message) => write!(f, "{message:?}: is lost"),
            Action::Shrink(node, other) => {
                write!(f, "n{} removes n{} from the in-sync set", node + 1, other + 1)
            }
            Action::RemoveLeader => write!(f, "the controller considers the leader dead"),
            Action::Elect(node) => write!(f, "the controller makes n{} leader", node + 1),
            Action::LearnDecision(node) => write!(f, "n{} hears from the controller", node + 1),
            Action::Restart(node) => write!(f, "n{} crashes and restarts", node + 1),
            Action::LosePower(node, kept) => {
                write!(f, "n{} loses power and keeps {kept} of its log", node + 1)
            }
        }
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A step in progress.
pub(super) struct StepExecution<'a, const LOG: usize> {
    isr: &'a Isr,
    pub(super) state: State<LOG>,
    /// The replica that acts. `facts` are what it reports.
    pub(super) actor: u8,
    pub(super) facts: Vec<Fact>,
}

impl<'a, const LOG: usize> StepExecution<'a, LOG> {
    /// Takes the step, which must be possible.
    pub(super) fn execute(
        isr: &'a Isr,
        state: &State<LOG>,
        action: Action,
    ) -> StepExecution<'a, LOG> {
        let mut execution = StepExecution { isr, state: *state, actor: 0, facts: Vec::new() };
        match action {
            Action::Request(node) => execution.with_actor(node).append_request(),
            Action::Fetch(node) => execution.with_actor(node).send_fetch(),
            Action::Deliver(message) => {
                remove_message(&mut execution.state.network, message);
                execution.with_actor(message.to).handle_message(message);
            }
            Action::Lose(message) => remove_message(&mut execution.state.network, message),
            Action::Shrink(node, other) => execution.with_actor(node).shrink_in_sync(other),
            Action::RemoveLeader => execution.remove_leader(),
            Action::Elect(node) => execution.elect(node),
            Action::LearnDecision(node) => execution.with_actor(node).learn_decision(),
            Action::Restart(node) => {
                execution.state.restarts += 1;
                execution.with_actor(node).restart(None);
            }
            Action::LosePower(node, kept) => {
                execution.state.losses += 1;
                execution.with_actor(node).restart(Some(kept));
            }
        }
        execution
    }

    /// The state after a leader has learned the in-sync set, for leaders that learn it late.
    pub(super) fn learn_in_sync(
        isr: &'a Isr,
        state: &State<LOG>,
        leader: u8,
        in_sync: u8,
    ) -> State<LOG> {
        let facts = Vec::new();
        let mut execution = StepExecution { isr, state: *state, actor: leader, facts };
        execution.me().in_sync = in_sync;
        execution.commit_synced_entries();
        execution.state
    }

    fn with_actor(&mut self, node: u8) -> &mut Self {
        self.actor = node;
        self
    }

    fn me(&mut self) -> &mut Replica<LOG> {
        &mut self.state.replicas[self.actor as usize]
    }

    fn has_bug(&self, bug: Bug) -> bool {
        self.isr.bug == Some(bug)
    }

    fn send(&mut self, to: u8, body: Body) {
        let message = Message { from: self.actor, to, epoch: self.me().epoch, body };
        add_message(&mut self.state.network, message);
    }

    /// Whether a set of replicas is large enough to commit.
    fn is_majority(&self, nodes: u8) -> bool {
        2 * nodes.count_ones() > u32::from(self.isr.bounds.nodes)
    }

    fn append_request(&mut self) {
        self.state.requests += 1;
        let number = self.state.requests;
        let me = self.me();
        me.log.push(Entry { epoch: me.epoch, request: number });
        if self.has_bug(Bug::AckedAlone) {
            self.facts.push(Fact::Acked { request: request(number), read: false });
        }
        self.commit_synced_entries();
    }

    fn send_fetch(&mut self) {
        // A replica learns the leader of an epoch together with the epoch.
        let epoch = self.me().epoch;
        let leader = self.state.checker_state.leader(epoch);
        let me = self.me();
        let end = me.end();
        let last_epoch = me.epoch_at(end);
        self.send(leader - 1, Body::Fetch { end, last_epoch });
    }

    fn handle_message(&mut self, message: Message) {
        let me = self.me();
        if message.epoch != me.epoch {
            return;
        }
        match message.body {
            Body::Fetch { end, last_epoch } if me.is_leader => {
                self.handle_fetch(message.from, end, last_epoch);
            }
            Body::Records { base, entry, watermark } if !me.is_leader && base == me.end() => {
                me.log = me.log.iter().copied().chain(entry).collect();
                let upto = watermark.min(me.end());
                self.raise_watermark(upto);
            }
            Body::Diverged { end } if !me.is_leader => me.log.truncate(end as usize),
            _ => {}
        }
    }

    fn handle_fetch(&mut self, from: u8, end: u8, last_epoch: u8) {
        let me = self.me();
        if end > me.end() || me.epoch_at(end) != last_epoch {
            let same = me.log[..me.log.len().min(end as usize)].iter();
            let below = same.filter(|entry| entry.epoch <= last_epoch).count() as u8;
            // The follower must remove at least one entry, or it would repeat the same fetch for
            // ever.
            let below = if below == end { end - 1 } else { below };
            return self.send(from, Body::Diverged { end: below });
        }
        me.matched[from as usize] = end;
        let of_older_epochs = me.log.iter().filter(|entry| entry.epoch < me.epoch).count() as u8;
        let caught_up = end >= me.watermark && end >= of_older_epochs;
        let epoch = me.epoch;
        let taken_back = !self.has_bug(Bug::OutForGood);
        let controller = &mut self.state.controller;
        if caught_up
            && taken_back
            && controller.epoch == epoch
            && controller.leader == self.actor + 1
        {
            controller.in_sync |= 1 << from;
            let in_sync = controller.in_sync;
            if self.is_majority(in_sync) {
                self.state.controller.eligible = 0;
            }
            self.me().in_sync = in_sync;
        }
        self.commit_synced_entries();
        let me = self.me();
        let entry = me.log.get(end as usize).copied();
        let watermark = me.watermark;
        self.send(from, Body::Records { base: end, entry, watermark });
    }

    fn shrink_in_sync(&mut self, other: u8) {
        self.remove_from_sync(other);
        self.me().in_sync = self.state.controller.in_sync;
        self.commit_synced_entries();
    }

    /// Removes a replica from the in-sync set. If too few are left to commit anything, the removed
    /// replica still has everything that is committed and stays eligible.
    fn remove_from_sync(&mut self, node: u8) {
        let last_stays = self.has_bug(Bug::LastReplica);
        let left = self.state.controller.in_sync & !(1 << node);
        if left == 0 && last_stays {
            return;
        }
        let eligible = !self.is_majority(left) && !last_stays;
        let was = self.state.controller.in_sync >> node & 1;
        let controller = &mut self.state.controller;
        controller.in_sync = left;
        if eligible {
            controller.eligible |= was << node;
        }
    }

    fn remove_leader(&mut self) {
        let leader = self.state.controller.leader - 1;
        self.state.controller.leader = 0;
        self.remove_from_sync(leader);
    }

    fn elect(&mut self, node: u8) {
        let controller = &mut self.state.controller;
        controller.epoch += 1;
        controller.leader = node + 1;
        if controller.in_sync >> node & 1 == 0 {
            controller.in_sync = 1 << node;
            controller.eligible &= !(1 << node);
        }
    }

    fn learn_decision(&mut self) {
        let controller = self.state.controller;
        let own_watermark = self.has_bug(Bug::TruncatedToWatermark);
        let leads = controller.leader == self.actor + 1;
        let me = self.me();
        (me.epoch, me.is_leader) = (controller.epoch, leads);
        me.matched = Default::default();
        me.in_sync = if leads { controller.in_sync } else { 0 };
        if own_watermark && !leads {
            me.log.truncate(me.watermark as usize);
        }
        let term = me.epoch.into();
        self.facts.push(Fact::Term { term, vote: None });
        if leads {
            self.facts.push(Fact::Elected { term });
            self.commit_synced_entries();
        }
    }

    fn restart(&mut self, kept: Option<u8>) {
        let node = self.actor;
        let forgets = self.has_bug(Bug::TruncatedToWatermark);
        // Its connections are closed, so the messages that it sent are lost.
        let others = self.state.network.iter().filter(|message| message.from != node);
        self.state.network = others.copied().collect();
        let me = self.me();
        let Replica { epoch, mut log, mut watermark, .. } = *me;
        if let Some(kept) = kept {
            log.truncate(kept as usize);
            watermark = watermark.min(kept);
        }
        if forgets {
            log.truncate(watermark as usize);
        }
        *me = Replica { epoch, log, watermark, ..Replica::default() };
        let log_last = log.len() as u64;
        self.facts.push(Fact::Booted { applied: watermark.into(), log_last });
        self.facts.push(Fact::Term { term: epoch.into(), vote: None });
        let controller = &mut self.state.controller;
        if controller.leader == node + 1 {
            controller.leader = 0;
        }
        if kept.is_some() && self.isr.bug != Some(Bug::LastReplica) {
            // The replica reports the loss when it starts: it may lack committed entries.
            controller.in_sync &= !(1 << node);
            controller.eligible &= !(1 << node);
        }
    }

    /// If this replica is the leader and the in-sync set is a majority, commits the entries that
    /// every replica of the set has.
    fn commit_synced_entries(&mut self) {
        let node = self.actor;
        let me = *self.me();
        if !me.is_leader || !self.is_majority(me.in_sync) {
            return;
        }
        let others = (0..self.isr.bounds.nodes).filter(|other| *other != node);
        let in_sync = others.filter(|other| me.in_sync >> other & 1 == 1);
        let upto = in_sync.map(|other| me.matched[other as usize]).fold(me.end(), u8::min);
        self.raise_watermark(upto);
    }

    /// Raises the high watermark to `upto` and applies the new entries. A leader also acknowledges
    /// them.
    fn raise_watermark(&mut self, upto: u8) {
        let early = self.has_bug(Bug::AckedAlone);
        let me = self.me();
        let before = me.watermark;
        if upto <= before {
            return;
        }
        me.watermark = upto;
        let me = *me;
        self.facts.push(Fact::Committed { index: upto.into() });
        let applied = &me.log[before as usize..upto as usize];
        for (index, entry) in (u64::from(before) + 1..).zip(applied) {
            self.facts.push(Fact::Applied { index, entry: fact_entry(*entry), effective: true });
        }
        for entry in
            applied.iter().filter(|entry| entry.epoch == me.epoch && me.is_leader && !early)
        {
            self.facts.push(Fact::Acked { request: request(entry.request), read: false });
        }
    }
}

/// Converts an entry to its form in facts. The request number is its whole content.
fn fact_entry(entry: Entry) -> fact::Entry {
    let request = Some(request(entry.request));
    fact::Entry { term: entry.epoch.into(), digest: entry.request.into(), request }
}
