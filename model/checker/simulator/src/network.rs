//! The state of the simulated network: which links are cut, which hold their messages back, and
//! which single messages a step has marked for a fault. The module `link_faults` has the temporary
//! faults of links, and [`LinkState`] decides which links are cut or held.

use super::LinkState;
use schism_base::invariant;
use schism_core::fault::{FaultKind, LinkFault};
use schism_core::schedule::{Noise, Timing};
use schism_history::id::NodeId;
use schism_history::internal::sorting::{sort, sort_by_key};
use schism_history::seed::Seed;
use schism_history::time::{Time, micros};
use schism_recording::trace::{LinkCount, LossCause, MessageFault};
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::time::Duration;

mod link_faults;

pub(crate) use link_faults::{Admission, LinkFaultState};

pub(crate) struct Network<T> {
    nodes: usize,
    pub links: LinkState,
    /// [`COUNTS`] numbers for each link.
    counts: Vec<u32>,
    /// Messages of held links, by link. A map, because clusters have many links and few of them are
    /// held.
    held: BTreeMap<usize, Vec<T>>,
    marks: Vec<Mark>,
    /// Messages that wait to be overtaken by the next message on their link.
    overtaken: Vec<(usize, T)>,
    /// Active temporary faults of links, in the order in which they apply to a message.
    pub link_faults: Vec<LinkFaultState<T>>,
    /// Number of messages sent on each link at the current time. Counted only while there is random
    /// noise.
    sent_now: (Time, Vec<u32>),
    /// The links with a nonzero count in `sent_now`, so that only those have to be reset.
    used_now: Vec<usize>,
}

/// Numbers kept for each link: messages sent, then messages lost by each cause.
const COUNTS: usize = 1 + LossCause::ALL.len();

/// A step that waits for one message: the nth on its link after the step.
struct Mark {
    link: usize,
    left: u32,
    fault: MessageFault,
    step: usize,
}

/// The fate of a message that is sent.
pub(crate) enum Fate {
    Passes,
    Cut,
    Held,
    Hit(MessageFault),
}

impl<T> Network<T> {
    pub(crate) fn new(nodes: u32) -> Network<T> {
        let nodes = nodes as usize;
        Network {
            nodes,
            links: LinkState::new(nodes),
            counts: vec![0; nodes * nodes * COUNTS],
            held: BTreeMap::new(),
            marks: Vec::new(),
            overtaken: Vec::new(),
            link_faults: Vec::new(),
            sent_now: (Time::ZERO, vec![0; nodes * nodes]),
            used_now: Vec::new(),
        }
    }

    pub(crate) fn link(&self, from: NodeId, to: NodeId) -> usize {
        from.index() * self.nodes + to.index()
    }

    /// Whether a link delivers every message with the normal latency.
    pub(crate) fn is_clear(&self, from: NodeId, to: NodeId) -> bool {
        let link = self.link(from, to);
        self.links.is_clear(from, to) && self.link_faults.iter().all(|state| state.link != link)
    }

    /// Whether a step waits for a message, or a message waits to be overtaken.
    pub(crate) const fn has_pending(&self) -> bool {
        !self.marks.is_empty() || !self.overtaken.is_empty()
    }

    /// Whether a link has a temporary fault, a step that waits for one of its messages, or a
    /// message that waits to be overtaken.
    pub(crate) fn has_faults(&self, from: NodeId, to: NodeId) -> bool {
        let link = self.link(from, to);
        self.link_faults.iter().any(|state| state.link == link)
            || self.marks.iter().any(|mark| mark.link == link)
            || self.overtaken.iter().any(|(on, _)| *on == link)
    }

    /// Cancels the steps that wait for messages of a link.
    pub(crate) fn unmark(&mut self, link: usize) {
        self.marks.retain(|mark| mark.link != link);
    }

    /// Removes and returns, in order, the messages that a link has held back.
    pub(crate) fn take_held(&mut self, from: NodeId, to: NodeId) -> Vec<T> {
        invariant!(!self.links.is_held(from, to), "a link that is held lets its messages go");
        self.held.remove(&self.link(from, to)).unwrap_or_default()
    }

    fn held_messages(&self) -> impl Iterator<Item = (&usize, &[T])> {
        self.links
            .held
            .iter()
            .map(|link| (link, self.held.get(link).map_or(&[][..], Vec::as_slice)))
    }

    /// Stores a message of a held link.
    pub(crate) fn hold_message(&mut self, from: NodeId, to: NodeId, message: T) {
        invariant!(self.links.is_held(from, to), "a link that is not held keeps a message");
        let link = self.link(from, to);
        self.held.entry(link).or_default().push(message);
    }

    /// Whether any message waits to be overtaken.
    #[inline]
    pub(crate) const fn has_overtaken(&self) -> bool {
        !self.overtaken.is_empty()
    }

    /// Stores a message until the next one on its link has been sent.
    pub(crate) fn hold_until_overtaken(&mut self, from: NodeId, to: NodeId, message: T) {
        invariant!(!self.links.is_cut(from, to), "a link that is cut keeps a message");
        self.overtaken.push((self.link(from, to), message));
    }

    /// Removes and returns, in order, the messages that waited to be overtaken on this link.
    pub(crate) fn take_overtaken(&mut self, from: NodeId, to: NodeId) -> Vec<T> {
        let link = self.link(from, to);
        self.overtaken.extract_if(.., |(on, _)| *on == link).map(|(_, message)| message).collect()
    }

    /// Registers a fault for the nth message on a link from now on.
    pub(crate) fn mark(
        &mut self,
        (from, to): (NodeId, NodeId),
        nth: u32,
        fault: MessageFault,
        step: usize,
    ) {
        let link = self.link(from, to);
        self.marks.push(Mark { link, left: nth.max(1), fault, step });
    }

    /// Ends all network faults for the quiesce phase and returns all messages that were held back:
    /// those of held links, then those that waited to be overtaken, then those in queues.
    pub(crate) fn end_all_faults(&mut self) -> Vec<T> {
        self.marks.clear();
        invariant!(
            self.held.keys().all(|link| self.links.held.contains(link)),
            "a released link has kept its messages"
        );
        self.links.end_all_faults();
        let held = std::mem::take(&mut self.held);
        let mut messages: Vec<T> = held.into_values().flatten().collect();
        messages.extend(self.overtaken.drain(..).map(|(_, message)| message));
        for state in self.link_faults.drain(..) {
            messages.extend(state.into_queue().into_iter().map(|(message, _)| message));
        }
        messages
    }

    /// Counts a message and decides what happens to it. The second value is the step that caused
    /// it, if one did.
    #[inline]
    pub(crate) fn fate(&mut self, from: NodeId, to: NodeId) -> (Fate, Option<usize>) {
        let link = self.link(from, to);
        self.counts[link * COUNTS] += 1;
        if self.links.cut[link] != 0 {
            // Steps that wait for the nth message do not count those that a cut loses.
            return (Fate::Cut, None);
        }
        let marked = if self.marks.is_empty() { None } else { self.take_mark(link) };
        match marked {
            Some((fault, step)) => (Fate::Hit(fault), Some(step)),
            None if self.links.is_held(from, to) => (Fate::Held, None),
            None => (Fate::Passes, None),
        }
    }

    /// Whether no link has a temporary fault.
    #[inline]
    pub(crate) const fn has_no_link_faults(&self) -> bool {
        self.link_faults.is_empty()
    }

    /// Counts a message that will not arrive.
    pub(crate) fn count_lost(&mut self, from: NodeId, to: NodeId, cause: LossCause) {
        let link = self.link(from, to);
        self.counts[link * COUNTS + 1 + cause as usize] += 1;
    }

    /// The counts of each link that was used.
    pub(crate) fn counts(&self) -> Vec<LinkCount> {
        let links = self.counts.as_chunks().0.iter().enumerate();
        let count = |(link, counts): (usize, &[u32; COUNTS])| LinkCount {
            from: NodeId::from_index(link / self.nodes),
            to: NodeId::from_index(link % self.nodes),
            sent: counts[0].into(),
            lost: std::array::from_fn(|cause| counts[1 + cause].into()),
        };
        links.filter(|(_, counts)| counts[0] > 0).map(count).collect()
    }

    /// The links that are cut.
    pub(crate) fn cuts(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.links
            .cut
            .iter()
            .enumerate()
            .filter(|(_, cut)| **cut != 0)
            .map(|(link, _)| self.ends(link))
    }

    /// The links that hold back messages, with the number of messages held.
    pub(crate) fn holds(&self) -> impl Iterator<Item = (NodeId, NodeId, usize)> {
        self.held_messages().map(|(link, messages)| {
            let (from, to) = self.ends(*link);
            (from, to, messages.len())
        })
    }

    /// The temporary faults of links, the steps that wait for a message, and the messages that wait
    /// to be overtaken. Each has its link, the step that caused it and the number of messages in
    /// its queue.
    pub(crate) fn pending_faults(&self) -> Vec<(NodeId, NodeId, Option<usize>, usize)> {
        let mut all = Vec::new();
        for link in 0..self.links.cut.len() {
            let (from, to) = self.ends(link);
            let is_on_link = |state: &&LinkFaultState<T>| state.link == link;
            let states = self.link_faults.iter().filter(is_on_link);
            all.extend(states.map(|state| (from, to, Some(state.step), state.waiting())));
            let marks = self.marks.iter().filter(|mark| mark.link == link);
            all.extend(marks.map(|mark| (from, to, Some(mark.step), 0)));
            let overtaken = self.overtaken.iter().filter(|(on, _)| *on == link);
            all.extend(overtaken.map(|_| (from, to, None, 0)));
        }
        all
    }

    fn ends(&self, link: usize) -> (NodeId, NodeId) {
        (NodeId::from_index(link / self.nodes), NodeId::from_index(link % self.nodes))
    }

    /// Whether any link loses a random share of its messages. Their fate then depends on their
    /// keys.
    pub(crate) fn has_random_loss(&self) -> bool {
        let share = |ratio: schism_history::seed::Ratio| {
            0 < ratio.numerator && ratio.numerator < ratio.denominator
        };
        self.link_faults
            .iter()
            .any(|state| matches!(state.what, LinkFault::Loses { ratio } if share(ratio)))
    }

    /// Hashes everything that can affect future messages, independently of the order in which
    /// faults began on different links. `identity` returns the identity of a message, and `key`
    /// that of a step.
    pub(crate) fn hash_into(
        &self,
        hasher: &mut impl Hasher,
        now: Time,
        identity: impl Fn(&T) -> u64,
        key: impl Fn(usize) -> u64,
    ) {
        self.links.cut.hash(hasher);
        for (link, messages) in self.held_messages() {
            (link, messages.iter().map(&identity).collect::<Vec<_>>()).hash(hasher);
        }
        let mut marks: Vec<_> =
            self.marks.iter().map(|mark| (mark.link, mark.left, key(mark.step))).collect();
        sort_by_key(&mut marks, |(link, ..)| *link);
        marks.hash(hasher);
        let mut overtaken: Vec<_> =
            self.overtaken.iter().map(|(link, message)| (*link, identity(message))).collect();
        sort_by_key(&mut overtaken, |(link, _)| *link);
        overtaken.hash(hasher);
        let fingerprint = |state: &LinkFaultState<T>| {
            (state.link, key(state.step), state.fingerprint(now, &identity))
        };
        let mut link_faults: Vec<_> = self.link_faults.iter().map(fingerprint).collect();
        sort_by_key(&mut link_faults, |(link, ..)| *link);
        link_faults.hash(hasher);
        let mut flaps: Vec<_> =
            self.links.flaps.iter().map(|flap| (key(flap.step()), flap.is_down())).collect();
        sort(&mut flaps);
        flaps.hash(hasher);
    }

    /// Counts a message on its link and returns its position among those sent at the current time,
    /// from 1.
    pub(crate) fn count_sent_now(&mut self, from: NodeId, to: NodeId, now: Time) -> u32 {
        let link = self.link(from, to);
        if self.sent_now.0 != now {
            invariant!(
                self.sent_now.0 < now,
                "a message is sent at an earlier time than the last one"
            );
            self.sent_now.0 = now;
            for link in self.used_now.drain(..) {
                self.sent_now.1[link] = 0;
            }
        }
        if self.sent_now.1[link] == 0 {
            self.used_now.push(link);
        }
        self.sent_now.1[link] += 1;
        self.sent_now.1[link]
    }

    /// Counts a message against the steps that wait on its link, and returns the fault and step
    /// that apply to it.
    fn take_mark(&mut self, link: usize) -> Option<(MessageFault, usize)> {
        let mut fault = None;
        self.marks.retain_mut(|mark| {
            if mark.link != link {
                return true;
            }
            invariant!(mark.left > 0, "a step still waits for a message that it has hit");
            mark.left -= 1;
            if mark.left == 0 {
                fault.get_or_insert((mark.fault, mark.step));
            }
            mark.left > 0
        });
        fault
    }
}

/// Decides which messages the noise hits and how.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NoiseSource {
    noise: Noise,
    /// The kinds of faults that the claim allows. Only the first `named` entries are used.
    kinds: [FaultKind; FaultKind::NOISE.len()],
    named: usize,
    late_max: u64,
}

impl NoiseSource {
    /// Returns `None` if the schedule has no noise, or if the claim allows no faults on single
    /// messages.
    pub(crate) fn new(
        noise: Option<Noise>,
        names: impl Fn(FaultKind) -> bool,
        timing: &Timing,
    ) -> Option<NoiseSource> {
        let mut kinds = FaultKind::NOISE;
        let mut named = 0;
        for kind in FaultKind::NOISE.into_iter().filter(|kind| names(*kind)) {
            kinds[named] = kind;
            named += 1;
        }
        let late_max = micros(timing.latency) * 12;
        (named > 0).then_some(())?;
        Some(NoiseSource { noise: noise?, kinds, named, late_max })
    }

    /// The fault for the message with this key; usually `None`.
    #[inline]
    pub(crate) fn fault_for(&self, cause: u64) -> Option<MessageFault> {
        let seed = self.noise.seed.fork(cause);
        seed.is_hit(self.noise.rate).then(|| self.draw_fault(seed))
    }

    fn draw_fault(&self, seed: Seed) -> MessageFault {
        let mut draws = seed.fork(1).draws();
        let kinds = &self.kinds[..self.named];
        let kind = if kinds.len() > 1 { draws.pick(kinds) } else { kinds.first() };
        invariant!(
            kind.is_some(),
            "noise hits a message, but the fault model allows no such fault"
        );
        // Whole milliseconds, so that the fault is easy to read when it is written as a step.
        match kind {
            Some(FaultKind::Delays) => {
                MessageFault::Delayed(Duration::from_millis(1 + draws.below(self.late_max / 1_000)))
            }
            Some(FaultKind::Doubles) => {
                MessageFault::Duplicated(Duration::from_millis(draws.below(self.late_max / 1_000)))
            }
            Some(FaultKind::Overtaking) => MessageFault::Reordered,
            _ => MessageFault::Lost,
        }
    }
}
