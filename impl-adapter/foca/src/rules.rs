//! Compares single steps of the library with the rules of SWIM that no belief shows. A broken one rarely leads to a wrong
//! belief within a short run, so a gauge reports it at once. The sections are those of the paper.

use crate::codec::{self, MemberId};
use foca::{Header, Member, Message, State, Timer};
use std::collections::{BTreeMap, BTreeSet};

type Rule = fn(&mut Monitor, &Step) -> bool;

/// Each rule, with the gauge that becomes 1 if a step breaks it.
pub(crate) const RULES: [(&str, Rule); 7] = [
    ("wrong-recipients", |monitor, step| monitor.chooses_recipients(step)),
    ("misjudged-probes", Monitor::judges_probe),
    ("misjudged-suspicions", |_, step| step.spares_refuted_member()),
    ("unprobed-members", Monitor::probes_in_turn),
    ("wrong-gossip", Monitor::spreads_news),
    ("wrong-timers", Monitor::keeps_tasks),
    ("effects-of-stale-packets", |_, step| step.ignores_stale_packet()),
];

/// The state of a member, as far as the rules need it.
#[derive(Clone)]
pub(crate) struct Snapshot {
    pub id: MemberId,
    pub members: Vec<Member<MemberId>>,
    /// Number of broadcasts that it has received.
    pub broadcasts: usize,
    /// Number of updates and broadcasts that it still has to spread.
    pub backlog: usize,
}

impl Snapshot {
    fn list(&self, is_down: bool) -> impl Iterator<Item = MemberId> {
        let members = self.members.iter().filter(move |it| (it.state() == State::Down) == is_down);
        members.map(|it| *it.id())
    }

    fn is_active(&self, id: MemberId) -> bool {
        self.list(false).any(|it| it == id)
    }

    fn find(&self, address: u16) -> Option<&Member<MemberId>> {
        self.members.iter().find(|it| it.id().address() == address)
    }
}

/// The cause of a step.
pub(crate) enum Input {
    Packet(Header<MemberId>),
    Timer(Timer<MemberId>),
    Call,
}

/// A decoded packet.
pub(crate) struct Sent {
    header: Header<MemberId>,
    updates: Vec<Member<MemberId>>,
    broadcasts: Vec<u64>,
}

impl Sent {
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Sent> {
        let header = codec::read_header(&mut bytes).ok()?;
        let (count, mut bytes) = bytes.split_first_chunk().unwrap_or((&[0; 2], &[]));
        let updates = (0..u16::from_be_bytes(*count)).map(|_| codec::read_member(&mut bytes).ok());
        let updates = updates.collect::<Option<_>>()?;
        // A broadcast follows two bytes with its length.
        let items = bytes.as_chunks::<10>().0.iter();
        let broadcasts = items.map(|[_, _, value @ ..]| u64::from_le_bytes(*value)).collect();
        Some(Sent { header, updates, broadcasts })
    }
}

/// The effects of a step.
#[derive(Default)]
pub(crate) struct Output {
    pub sent: Vec<Sent>,
    pub timers: Vec<Timer<MemberId>>,
}

/// One step of the library.
pub(crate) struct Step {
    pub before: Snapshot,
    pub input: Input,
    pub output: Output,
    pub after: Snapshot,
}

impl Step {
    fn recipients(&self, is_wanted: fn(&Message<MemberId>) -> bool) -> Vec<MemberId> {
        let headers = self.output.sent.iter().map(|it| &it.header);
        headers.filter(|it| is_wanted(&it.message)).map(|it| it.dst).collect()
    }

    /// The target and the number of the probe that begins.
    fn ping(&self) -> Option<(MemberId, u8)> {
        self.output.sent.iter().find_map(|it| match it.header.message {
            Message::Ping(number) => Some((it.header.dst, number)),
            _ => None,
        })
    }

    /// Whether all packets go to different candidates, and to `wanted` of them if there are enough.
    fn sends_to(&self, wanted: usize, candidates: impl Iterator<Item = MemberId>) -> bool {
        let (candidates, recipients): (Vec<_>, _) =
            (candidates.collect(), self.recipients(|_| true));
        let reached = candidates.iter().filter(|it| recipients.contains(it)).count();
        reached == recipients.len() && reached == wanted.min(candidates.len())
    }

    /// The end of a suspicion affects only the incarnation that was suspected (4.2).
    fn spares_refuted_member(&self) -> bool {
        let Input::Timer(Timer::ChangeSuspectToDown { member_id, incarnation, .. }) = self.input
        else {
            return true;
        };
        let suspect = Member::new(member_id, incarnation, State::Suspect);
        self.before.members.iter().all(|it| *it == suspect || self.after.members.contains(it))
    }

    /// A packet for another identity has no effect. One from a member that is down only gets a notice of that (4.2).
    fn ignores_stale_packet(&self) -> bool {
        let Input::Packet(Header { src, dst, message, .. }) = &self.input else { return true };
        let keeps_members = self.after.members == self.before.members;
        if *dst != self.before.id && *message != Message::Announce {
            return keeps_members && self.output.sent.is_empty();
        }
        let is_down = self.before.find(src.address()).is_some_and(|known| {
            known.id().generation() > src.generation()
                || known.id() == src && known.state() == State::Down
        });
        !is_down || keeps_members && self.recipients(|it| *it == Message::TurnUndead) == [*src]
    }
}

/// The probe of the current period.
struct Probe {
    target: Member<MemberId>,
    number: u8,
    /// The timer at which others are asked to help.
    timeout: Option<Timer<MemberId>>,
    has_timed_out: bool,
    helpers: Vec<MemberId>,
    is_answered: bool,
}

/// The state that the rules keep between the steps of one member.
pub(crate) struct Monitor {
    config: foca::Config,
    probe: Option<Probe>,
    /// For each active member, the number of probes since its last one.
    waiting: BTreeMap<u16, usize>,
    /// For each address, the last update about it and the number of packets that have carried that.
    updates: BTreeMap<u16, (Member<MemberId>, usize)>,
    /// For each broadcast, the number of packets that have carried it.
    broadcasts: BTreeMap<u64, usize>,
    /// Number of broadcasts that the library has received.
    received: usize,
    /// The running timers of periodic tasks.
    tasks: Vec<Timer<MemberId>>,
}

impl Monitor {
    pub(crate) fn new(config: foca::Config) -> Monitor {
        let (probe, waiting, updates, broadcasts, received, tasks) = Default::default();
        Monitor { config, probe, waiting, updates, broadcasts, received, tasks }
    }

    /// Probes and gossip go to active members, and each task reaches as many members as is configured (3.1 and 4.1).
    fn chooses_recipients(&self, step: &Step) -> bool {
        let Step { before, input, output, after } = step;
        let config = &self.config;
        let sends = |task: &Option<foca::PeriodicParams>, is_down| {
            let wanted = task.as_ref().map_or(0, |it| it.num_members.get());
            output.timers.is_empty() || step.sends_to(wanted, before.list(is_down))
        };
        let unanswered = self.probe.as_ref().filter(|it| !it.is_answered);
        let reaches_enough = match input {
            Input::Timer(Timer::PeriodicAnnounce(_)) => sends(&config.periodic_announce, false),
            Input::Timer(Timer::PeriodicAnnounceDown(_)) => {
                sends(&config.periodic_announce_to_down_members, true)
            }
            Input::Timer(Timer::PeriodicGossip(_)) => {
                before.backlog == 0 || sends(&config.periodic_gossip, false)
            }
            Input::Timer(timer @ Timer::SendIndirectProbe { probed_id, .. })
                if unanswered.is_some_and(|it| it.timeout.as_ref() == Some(timer))
                    && before.is_active(*probed_id) =>
            {
                let others = before.list(false).filter(|it| it != probed_id);
                step.sends_to(config.num_indirect_probes.get(), others)
            }
            _ => true,
        };
        let chosen = step.recipients(|it| {
            matches!(it, Message::Ping(_) | Message::PingReq { .. } | Message::Gossip)
        });
        reaches_enough && chosen.into_iter().all(|it| before.is_active(it) || after.is_active(it))
    }

    /// At the end of a period, a member is suspected exactly if others were asked and no acknowledgement has arrived (3.1).
    fn judges_probe(&mut self, step: &Step) -> bool {
        let Step { before, output, after, .. } = step;
        if after.id != before.id || after.list(false).next().is_none() {
            self.probe = None;
        }
        let Some((target, number)) = step.ping() else {
            self.probe.iter_mut().for_each(|probe| probe.advance(step));
            return true;
        };
        let next = after.find(target.address()).map(|target| Probe {
            target: target.clone(),
            number,
            timeout: output
                .timers
                .iter()
                .find(|it| matches!(it, Timer::SendIndirectProbe { .. }))
                .cloned(),
            has_timed_out: false,
            helpers: Vec::new(),
            is_answered: false,
        });
        // Only its number tells a late acknowledgement from that of the next probe.
        let is_new = self.probe.as_ref().is_none_or(|last| last.number != number);
        let failed = std::mem::replace(&mut self.probe, next).filter(|it| !it.is_answered);
        is_new
            && before.members.iter().filter(|it| it.state() == State::Alive).all(|member| {
                let is_suspected = !after.members.contains(member);
                match failed.as_ref().filter(|it| it.target == *member) {
                    Some(probe) => is_suspected == probe.has_timed_out,
                    None => !is_suspected,
                }
            })
    }

    /// Members are probed in rounds, so each waits for less than two of those (4.3).
    fn probes_in_turn(&mut self, step: &Step) -> bool {
        let active: BTreeSet<u16> = step.after.list(false).map(MemberId::address).collect();
        self.waiting.retain(|address, _| active.contains(address));
        if let Some((target, _)) = step.ping() {
            active.into_iter().for_each(|it| *self.waiting.entry(it).or_default() += 1);
            self.waiting.insert(target.address(), 0);
        }
        self.waiting.values().all(|probes| *probes <= 2 * step.after.members.len())
    }

    /// A member spreads all its latest news and no others, each as often as is configured (4.1). A feed lists the active members.
    fn spreads_news(&mut self, step: &Step) -> bool {
        let Step { before, output, after, .. } = step;
        let mut is_current = true;
        for Sent { header, updates, broadcasts } in &output.sent {
            broadcasts.iter().for_each(|it| *self.broadcasts.entry(*it).or_default() += 1);
            if header.message == Message::Feed {
                let mut others = after.list(false).filter(|it| *it != header.dst);
                is_current &= others.all(|id| updates.iter().any(|it| *it.id() == id));
                continue;
            }
            // The library may spread the end of its own identity twice.
            for update in updates.iter().filter(|it| it.id().address() != after.id.address()) {
                let address = update.id().address();
                is_current &= before.members != after.members
                    || after.find(address).is_none_or(|known| known == update);
                let last = self.updates.get(&address).filter(|(last, _)| last == update);
                self.updates.insert(address, (update.clone(), last.map_or(1, |it| it.1 + 1)));
            }
        }
        self.updates.retain(|address, _| after.find(*address).is_some());
        self.received += after.broadcasts - before.broadcasts;
        let limit = usize::from(self.config.max_transmissions.get());
        let others = after.members.iter().filter(|it| it.id().address() != after.id.address());
        let is_spread = |member: &&Member<_>| {
            self.updates.values().any(|(last, count)| last == *member && *count >= limit)
        };
        let spread = others.clone().filter(is_spread).count()
            + self.broadcasts.values().filter(|it| **it >= limit).count();
        let mut counts =
            self.updates.values().map(|(_, count)| count).chain(self.broadcasts.values());
        is_current
            && others.count() + self.received <= spread + after.backlog
            && counts.all(|it| *it <= limit)
    }

    /// While a member probes, each periodic task has exactly one timer.
    fn keeps_tasks(&mut self, step: &Step) -> bool {
        if let Input::Timer(fired) = &step.input
            && let Some(at) = self.tasks.iter().position(|it| it == fired)
        {
            self.tasks.swap_remove(at);
        }
        let is_once =
            |it: &&Timer<_>| matches!(it, Timer::ChangeSuspectToDown { .. } | Timer::RemoveDown(_));
        self.tasks.extend(step.output.timers.iter().filter(|it| !is_once(it)).cloned());
        let (Input::Timer(Timer::ProbeRandomMember(_)), Some(&Timer::ProbeRandomMember(token))) =
            (&step.input, step.output.timers.last())
        else {
            return true;
        };
        let tasks: [fn(u8) -> Timer<MemberId>; _] = [
            Timer::ProbeRandomMember,
            Timer::PeriodicAnnounce,
            Timer::PeriodicAnnounceDown,
            Timer::PeriodicGossip,
        ];
        tasks.iter().all(|task| self.tasks.iter().filter(|it| **it == task(token)).count() == 1)
    }
}

impl Probe {
    fn advance(&mut self, step: &Step) {
        self.helpers.extend(step.recipients(|it| matches!(it, Message::PingReq { .. })));
        match &step.input {
            // A late timer of the previous probe has the same effect.
            Input::Timer(Timer::SendIndirectProbe { token, .. }) => {
                self.has_timed_out |= matches!(self.timeout, Some(Timer::SendIndirectProbe { token: own, .. }) if own == *token);
            }
            Input::Packet(Header { src, dst, message, .. })
                if *dst == step.before.id && step.after.is_active(*src) =>
            {
                self.is_answered |= match *message {
                    Message::Ack(number) => number == self.number && src == self.target.id(),
                    Message::ForwardedAck { probe_number, .. } => {
                        probe_number == self.number && self.helpers.contains(src)
                    }
                    _ => false,
                };
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::library_config;

    const fn id(address: u16) -> MemberId {
        MemberId::new(address, 0)
    }

    fn header(from: u16, to: u16, message: Message<MemberId>) -> Header<MemberId> {
        Header { src: id(from), src_incarnation: 0, dst: id(to), message }
    }

    /// A step of n1 that changes nothing: n2 and n3 are alive, and n4 is down.
    fn step(input: Input, sent: &[(u16, Message<MemberId>)]) -> Step {
        let members = vec![Member::alive(id(2)), Member::alive(id(3)), Member::down(id(4))];
        let before = Snapshot { id: id(1), members, broadcasts: 0, backlog: 3 };
        let sent = sent.iter().map(|(to, message)| Sent {
            header: header(1, *to, message.clone()),
            updates: Vec::new(),
            broadcasts: Vec::new(),
        });
        let output = Output { sent: sent.collect(), timers: Vec::new() };
        Step { after: before.clone(), before, input, output }
    }

    fn broken(steps: impl IntoIterator<Item = Step>) -> String {
        let mut monitor = Monitor::new(library_config(crate::Config::default(), 4));
        let mut names = String::new();
        for step in steps {
            names.extend(
                RULES.iter().filter(|(_, holds)| !holds(&mut monitor, &step)).map(|it| it.0),
            );
        }
        names
    }

    const TIMEOUT: Timer<MemberId> = Timer::SendIndirectProbe { probed_id: id(2), token: 0 };

    fn ping(to: u16, number: u8) -> Step {
        let mut step = step(Input::Call, &[(to, Message::Ping(number))]);
        step.output.timers.push(TIMEOUT);
        step
    }

    #[test]
    fn only_the_acknowledgement_of_a_probe_prevents_a_suspicion() {
        let probe = |helper, from, number| {
            let request = Message::PingReq { target: id(2), probe_number: 7 };
            let answer = step(Input::Packet(header(from, 1, Message::Ack(number))), &[]);
            broken([
                ping(2, 7),
                step(Input::Timer(TIMEOUT), &[(helper, request)]),
                answer,
                ping(3, 8),
            ])
        };
        assert_eq!(probe(3, 2, 7), "");
        assert_eq!(probe(3, 2, 6), "misjudged-probes");
        assert_eq!(probe(3, 3, 7), "misjudged-probes");
        assert_eq!(probe(4, 2, 7), "wrong-recipients");
        assert_eq!(broken([ping(2, 7), ping(3, 7)]), "misjudged-probes");
    }

    #[test]
    fn a_refuted_suspicion_declares_nobody_down() {
        let expire = |incarnation, state| {
            let timer = Timer::ChangeSuspectToDown { member_id: id(2), incarnation: 0, token: 0 };
            let mut step = step(Input::Timer(timer), &[]);
            step.before.members[0] = Member::new(id(2), incarnation, state);
            step.after.members[0] = Member::down(id(2));
            broken([step])
        };
        assert_eq!(expire(0, State::Suspect), "");
        assert_eq!(expire(1, State::Alive), "misjudged-suspicions");
    }

    #[test]
    fn a_member_waits_for_at_most_two_rounds() {
        assert_eq!(broken((0..6).map(|it| ping(2, it))), "");
        assert_eq!(broken((0..7).map(|it| ping(2, it))), "unprobed-members");
    }

    #[test]
    fn news_are_spread_as_often_as_is_configured() {
        let gossip = |backlog| {
            let mut step = step(Input::Call, &[(2, Message::Gossip)]);
            (step.output.sent[0].broadcasts, step.after.backlog) = (vec![81], backlog);
            step
        };
        assert_eq!(broken((0..10).map(|_| gossip(4))), "");
        assert_eq!(broken((0..11).map(|_| gossip(4))), "wrong-gossip");
        let mut dropped = gossip(3);
        dropped.after.broadcasts = 1;
        assert_eq!(broken([dropped]), "wrong-gossip");
    }

    #[test]
    fn each_task_has_one_timer() {
        let probe = |gossip_timers| {
            let mut step = step(Input::Timer(Timer::ProbeRandomMember(0)), &[]);
            step.output.timers = vec![Timer::PeriodicGossip(0); gossip_timers];
            let others = [Timer::PeriodicAnnounce(0), Timer::PeriodicAnnounceDown(0)];
            step.output.timers.extend(others.into_iter().chain([Timer::ProbeRandomMember(0)]));
            broken([step])
        };
        assert_eq!([0, 1, 2].map(probe), ["wrong-timers", "", "wrong-timers"]);
    }

    #[test]
    fn a_member_that_is_down_gets_only_a_notice() {
        let answer = |it| broken([step(Input::Packet(header(4, 1, Message::Ping(1))), &[(4, it)])]);
        assert_eq!(answer(Message::TurnUndead), "");
        assert_eq!(answer(Message::Ack(1)), "effects-of-stale-packets");
    }
}
