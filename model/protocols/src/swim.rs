//! The SWIM failure detector: a protocol model for exhaustive search.
//!
//! Members tell each other what they believe: that a member is alive, suspect or down, and in which
//! incarnation. A member that hears of a suspicion against itself refutes it with a higher
//! incarnation, which only it may raise (Das, Gupta and Motivala, "SWIM", DSN 2002, section 4.2). A
//! failed probe, direct and through other members, is a single step: which members it goes through
//! changes how often probes fail, but not what happens then.
//!
//! The model has no clock, so the timeout of a suspicion is replaced by a condition. A suspicion
//! expires only if the suspect has crashed, or if the suspect's answer to it has arrived and the
//! suspect was not cleared by it. This assumes that the timeout is longer than a round trip, and
//! that the answer is not lost for ever.
//!
//! The three safety properties are clauses of [`Group`](schism_reference::membership::Group),
//! which checks what real members report. Here they are checked on the model's states.

use std::fmt;

use stateright::{Model, Path, Property};

use crate::bit_packing::{BitPack, BitReader, BitWriter};
use crate::path_drawing::{DrawnAction, PathView, draw_path};
use crate::protocol_model::{
    Bound, ProtocolModel, StateCodec, add_message, bound, distinct_messages, remove_message,
};
use crate::raft::{MESSAGES_MAX, NODES_MAX};
use crate::search::{Fairness, LivenessProperty};
use crate::symmetry::{NodePermutation, RenameNodes};
use schism_reference::internal::InlineList;
use schism_reference::membership::Clause;

/// The model, with its bounds and an optional bug.
#[derive(Clone, Debug)]
pub struct Swim {
    /// Limits on the model's states.
    pub bounds: Bounds,
    /// The known bug that is built in, if any.
    pub bug: Option<Bug>,
}

/// Limits on the model's states. The length of a run is not limited.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bounds {
    /// Number of members.
    pub nodes: u8,
    /// Number of failed probes of members that are up.
    pub suspicions: u8,
    /// Maximum number of messages in transit.
    pub messages: u8,
    /// Number of members that crash.
    pub crashes: u8,
}

/// A known bug that can be built into the model.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Bug {
    /// A member refutes a suspicion without raising its incarnation.
    RefutedWithoutNewIncarnation,
    /// Members forget that another is down, and believe old messages that say it is alive.
    DownForgotten,
    /// An old message that a member is alive ends the suspicion against it. No live member is
    /// declared down because of this, but a crashed one may never be either.
    OldNewsBelieved,
}

impl Bug {
    /// All known bugs, in the order of [`ProtocolModel::BUGS`].
    pub const ALL: [Bug; 3] =
        [Bug::RefutedWithoutNewIncarnation, Bug::DownForgotten, Bug::OldNewsBelieved];
}

/// A state of all members and the network.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct State {
    /// The members.
    pub members: InlineList<Member, NODES_MAX>,
    /// The messages in transit, sorted.
    pub network: InlineList<Message, MESSAGES_MAX>,
    /// Number of times that a live member was suspected.
    pub suspicions: u8,
    /// Number of members that have crashed.
    pub crashes: u8,
    /// Whether some member believed another to be alive again after it was down.
    pub revived: bool,
}

/// One member.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    /// Whether it has crashed, for good.
    pub crashed: bool,
    /// Its own incarnation. Only the member itself may raise it.
    pub incarnation: u8,
    /// Its belief about each member.
    pub views: [View; NODES_MAX],
}

/// The belief of a member about another one.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct View {
    /// Whether the other is alive, suspect or down.
    pub status: Status,
    /// The incarnation that the belief refers to.
    pub incarnation: u8,
    /// Whether the other member's answer to this suspicion has arrived.
    pub answered: bool,
}

/// The status that a member is believed to have.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Status {
    /// It answers probes.
    #[default]
    Alive,
    /// It did not answer, neither directly nor through other members.
    Suspect,
    /// It did not refute the suspicion in time.
    Down,
}

/// A message in transit: what the sender believes of a member.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    /// The sender's index.
    pub from: u8,
    /// The receiver's index.
    pub to: u8,
    /// The index of the member that the message is about.
    pub about: u8,
    /// The believed status of that member.
    pub status: Status,
    /// The incarnation that the status refers to.
    pub incarnation: u8,
    /// For an answer, the incarnation of the suspicion that it answers, plus 1; 0 for other
    /// messages.
    pub answers: u8,
}

/// A step of the model. Members are numbered from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// A member's probe of another fails, directly and through other members.
    Suspect(u8, u8),
    /// A member tells another what it believes of a third.
    Gossip(u8, u8, u8),
    /// A message arrives.
    Deliver(Message),
    /// A message is lost.
    Lose(Message),
    /// A member's suspicion of another was not refuted in time.
    Expire(u8, u8),
    /// A member crashes for good. If it came back, it would be a new member.
    Crash(u8),
}

impl Model for Swim {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let members = (0..self.bounds.nodes).map(|_| Member::default()).collect();
        let network = Default::default();
        vec![State { members, network, suspicions: 0, crashes: 0, revived: false }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let bounds = &self.bounds;
        for (node, subject, view) in state.beliefs() {
            let crashed = state.members[subject as usize].crashed;
            match view.status {
                Status::Alive if crashed || state.suspicions < bounds.suspicions => {
                    actions.push(Action::Suspect(node, subject));
                }
                Status::Suspect if crashed || view.answered => {
                    actions.push(Action::Expire(node, subject));
                }
                _ => {}
            }
        }
        for (node, member) in (0..bounds.nodes).zip(state.members.iter()) {
            if member.crashed {
                continue;
            }
            if state.crashes < bounds.crashes {
                actions.push(Action::Crash(node));
            }
            // An answer takes the place of the message that it answers, so it needs no check of
            // this bound.
            if state.network.len() < bounds.messages as usize {
                let others = (0..bounds.nodes).filter(|other| *other != node);
                let listening = others.filter(|other| !state.members[*other as usize].crashed);
                let all =
                    |to| (0..bounds.nodes).map(move |subject| Action::Gossip(node, to, subject));
                actions.extend(listening.flat_map(all));
            }
        }
        for message in distinct_messages(&state.network) {
            actions.extend([Action::Deliver(*message), Action::Lose(*message)]);
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = *state;
        match action {
            Action::Suspect(node, subject) => {
                next.suspicions += u8::from(!state.members[subject as usize].crashed);
                let view = &mut next.members[node as usize].views[subject as usize];
                (view.status, view.answered) = (Status::Suspect, false);
            }
            Action::Gossip(from, to, about) => {
                let View { status, incarnation, .. } =
                    state.members[from as usize].views[about as usize];
                let message = Message { from, to, about, status, incarnation, answers: 0 };
                add_message(&mut next.network, message);
            }
            Action::Deliver(message) => {
                remove_message(&mut next.network, message);
                self.handle_message(&mut next, message);
            }
            Action::Lose(message) => remove_message(&mut next.network, message),
            Action::Expire(node, subject) => {
                let view = &mut next.members[node as usize].views[subject as usize];
                (view.status, view.answered) = (Status::Down, false);
            }
            Action::Crash(node) => {
                next.crashes += 1;
                let incarnation = state.members[node as usize].incarnation;
                // A crashed member has no beliefs.
                next.members[node as usize] =
                    Member { crashed: true, incarnation, ..Member::default() };
            }
        }
        Some(next)
    }

    fn as_svg(&self, path: Path<State, Action>) -> Option<String> {
        let view = PathView {
            action: Action::for_drawing,
            network: |state: &State| &state.network,
            endpoints: |message: &Message| (message.from, message.to),
        };
        Some(draw_path(self, self.bounds.nodes, path, &view))
    }

    fn properties(&self) -> Vec<Property<Swim>> {
        vec![
            Property::always(LIVE_MEMBER_IS_NOT_DOWN, |_, state: &State| {
                let dead = |subject: u8| state.members[subject as usize].crashed;
                state
                    .beliefs()
                    .all(|(_, subject, view)| view.status != Status::Down || dead(subject))
            }),
            Property::always(DOWN_STAYS_DOWN, |_, state: &State| !state.revived),
            Property::always(OWN_INCARNATION, |_, state: &State| {
                let own = |subject: u8| state.members[subject as usize].incarnation;
                state.beliefs().all(|(_, subject, view)| view.incarnation <= own(subject))
            }),
            Property::sometimes("a suspicion is refuted", |_, state: &State| {
                state
                    .beliefs()
                    .any(|(_, _, view)| view.status == Status::Alive && view.incarnation > 0)
            }),
            Property::sometimes("all know of a crash", |_, state: &State| {
                state.crashes > 0
                    && state.beliefs().all(|(_, subject, view)| {
                        let crashed = state.members[subject as usize].crashed;
                        crashed == (view.status == Status::Down)
                    })
            }),
        ]
    }
}

impl Swim {
    fn handle_message(&self, state: &mut State, message: Message) {
        let Message { from, to, about, status, incarnation, answers } = message;
        let me = &mut state.members[to as usize];
        if me.crashed {
            return;
        }
        if about == to {
            if status == Status::Suspect && incarnation >= me.incarnation {
                if self.bug != Some(Bug::RefutedWithoutNewIncarnation) {
                    me.incarnation = incarnation + 1;
                }
                me.views[to as usize].incarnation = me.incarnation;
                let answer = Message {
                    from: to,
                    to: from,
                    about,
                    status: Status::Alive,
                    incarnation: me.incarnation,
                    answers: incarnation + 1,
                };
                add_message(&mut state.network, answer);
            }
            return;
        }
        let view = &mut me.views[about as usize];
        let newer = match (status, view.status) {
            (_, Status::Down) => {
                let revived = self.bug == Some(Bug::DownForgotten) && status == Status::Alive;
                state.revived |= revived;
                revived
            }
            (Status::Down, _) => true,
            (Status::Suspect, Status::Alive) => incarnation >= view.incarnation,
            (Status::Alive, Status::Suspect) if self.bug == Some(Bug::OldNewsBelieved) => {
                incarnation >= view.incarnation
            }
            _ => incarnation > view.incarnation,
        };
        if newer {
            *view = View { status, incarnation, answered: false };
        } else if answers == view.incarnation + 1 && view.status == Status::Suspect {
            view.answered = true;
        }
    }
}

impl State {
    /// The beliefs of all members that are up about every other member: the believing member, the
    /// other member, and the belief.
    fn beliefs(&self) -> impl Iterator<Item = (u8, u8, View)> {
        let up = (0..).zip(self.members.iter()).filter(|(_, member)| !member.crashed);
        up.flat_map(|(node, member)| {
            let views = (0..).zip(member.views).take(self.members.len());
            views
                .filter(move |(subject, _)| *subject != node)
                .map(move |(subject, view)| (node, subject, view))
        })
    }
}

impl ProtocolModel for Swim {
    const NAME: &'static str = "swim";
    const SUMMARY: &'static str = "SWIM group membership: suspicion, refutation and failure";
    const BOUNDS: &'static [Bound] = &[
        bound("nodes", "number of members", 3, 2, NODES_MAX),
        bound("suspicions", "number of failed probes of healthy members", 1, 0, 9),
        bound("messages", "number of messages in flight at once", 2, 1, MESSAGES_MAX),
        bound("crashes", "number of members that crash", 1, 0, NODES_MAX),
    ];
    const BUGS: &'static [(&'static str, &'static str)] = &[
        ("refuted-alike", "a suspicion is refuted without a higher incarnation"),
        ("down-forgotten", "an outdated message can revive a member that is down"),
        (
            "old-news-believed",
            "a suspicion ends with news of the same incarnation (see --liveness)",
        ),
    ];

    fn new(bounds: &[u8], bug: Option<usize>) -> Swim {
        let [nodes, suspicions, messages, crashes] = bounds[..] else {
            panic!("each bound has a number");
        };
        let bounds = Bounds { nodes, suspicions, messages, crashes };
        Swim { bounds, bug: bug.map(|index| Bug::ALL[index]) }
    }

    fn codec() -> Option<StateCodec<State>> {
        Some((BitPack::pack, BitPack::unpack))
    }

    fn liveness() -> Option<LivenessProperty<Swim>> {
        Some(LIVENESS)
    }

    fn rule(property: &str) -> Option<(&'static str, &'static str)> {
        Some(match property {
            LIVE_MEMBER_IS_NOT_DOWN => {
                ("A member that refutes a suspicion in time stays", "SWIM, section 4.2")
            }
            DOWN_STAYS_DOWN => {
                ("A member that was declared down never comes back", "SWIM, section 4.2")
            }
            OWN_INCARNATION => {
                ("Nobody but a member itself raises its incarnation", "SWIM, section 4.2")
            }
            _ => return None,
        })
    }
}

const LIVE_MEMBER_IS_NOT_DOWN: &str = Clause::LiveMemberIsNotDown.name();
const DOWN_STAYS_DOWN: &str = Clause::DownStaysDown.name();
const OWN_INCARNATION: &str = Clause::OwnIncarnation.name();

const LIVENESS: LivenessProperty<Swim> = LivenessProperty {
    name: "all learn of each crash",
    assumption: "whoever is up probes the others again and again, and a suspicion that stands runs \
              out",
    holds,
    fairness,
};

fn holds(_: &Swim, state: &State) -> bool {
    let crashed = |subject: u8| state.members[subject as usize].crashed;
    state.beliefs().all(|(_, subject, view)| !crashed(subject) || view.status == Status::Down)
}

/// A probe of a live member may always succeed, so fairness is assumed only for probes of crashed
/// members.
fn fairness(_: &Swim, state: &State, action: &Action) -> Fairness {
    let crashed = |subject: u8| state.members[subject as usize].crashed;
    match *action {
        Action::Suspect(node, subject) if crashed(subject) => {
            Fairness::Weakly(u64::from(node * 8 + subject))
        }
        Action::Expire(node, subject) => Fairness::Weakly(u64::from(64 + node * 8 + subject)),
        _ => Fairness::Unfair,
    }
}

impl RenameNodes for State {
    fn node_count(&self) -> usize {
        self.members.len()
    }

    fn renamed(&self, names: &NodePermutation) -> State {
        let mut state = *self;
        for (member, name) in self.members.iter().zip(names) {
            let mut new = *member;
            for (view, name) in member.views.iter().zip(names).take(self.members.len()) {
                new.views[*name as usize] = *view;
            }
            state.members[*name as usize] = new;
        }
        for (message, old) in state.network.iter_mut().zip(self.network.iter()) {
            let name = |index: u8| names[index as usize];
            let (from, to, about) = (name(old.from), name(old.to), name(old.about));
            *message = Message { from, to, about, ..*old };
        }
        state.network.sort_unstable();
        state
    }
}

impl Action {
    /// For the drawing: the member that acts, and the message that arrives or is lost.
    fn for_drawing(self) -> DrawnAction<Message> {
        match self {
            Action::Deliver(message) => (Some(message.to), Some((message, false))),
            Action::Lose(message) => (None, Some((message, true))),
            Action::Suspect(node, _)
            | Action::Gossip(node, _, _)
            | Action::Expire(node, _)
            | Action::Crash(node) => (Some(node), None),
        }
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |index: &u8| format!("n{}", index + 1);
        match self {
            Action::Suspect(node, subject) => {
                write!(f, "{}'s probes of {} fail: it is suspect", name(node), name(subject))
            }
            Action::Gossip(node, to, subject) => {
                write!(f, "{} tells {} of {}", name(node), name(to), name(subject))
            }
            Action::Deliver(message) => write!(f, "{message:?}: arrives"),
            Action::Lose(message) => write!(f, "{message:?}: is lost"),
            Action::Expire(node, subject) => {
                write!(f, "{}'s suspicion of {} runs out: it is down", name(node), name(subject))
            }
            Action::Crash(node) => write!(f, "{} crashes", name(node)),
        }
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Message { from, to, about, status, incarnation, answers } = self;
        write!(f, "n{} -> n{}: n{} is {status:?}", from + 1, to + 1, about + 1)?;
        write!(f, " in its incarnation {incarnation}")?;
        if *answers > 0 { write!(f, ", as an answer") } else { Ok(()) }
    }
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let answered = if self.answered { " answered" } else { "" };
        write!(f, "{:?} {}{answered}", self.status, self.incarnation)
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut map = f.debug_map();
        for (index, member) in self.members.iter().enumerate() {
            let up = if member.crashed { " crashed" } else { "" };
            let views = &member.views[..self.members.len()];
            let name = index + 1;
            map.entry(
                &format_args!("n{name}"),
                &format_args!("incarnation {}{up} believes {views:?}", member.incarnation),
            );
        }
        for message in self.network.iter() {
            map.entry(&format_args!("in transit"), message);
        }
        map.entry(&format_args!("suspected though up"), &self.suspicions);
        map.finish()
    }
}

/// Bits for a member's index.
const NODE: u32 = 3;
/// Bits for an incarnation. Only a suspicion raises it, and there are at most nine.
const INCARNATION: u32 = 4;

impl BitPack for State {
    fn write(&self, to: &mut BitWriter<'_>) {
        let State { members, network, suspicions, crashes, revived } = self;
        let nodes = members.len();
        to.list(members, |to, member| member.write(to, nodes));
        to.list(network, |to, message| message.write(to));
        to.write_bits(*suspicions, 4);
        to.write_bits(*crashes, 3);
        to.write_bits(*revived, 1);
    }

    fn read(from: &mut BitReader<'_>) -> State {
        let nodes = from.read_u8(4) as usize;
        let members: InlineList<Member, NODES_MAX> =
            (0..nodes).map(|_| Member::read(from, nodes)).collect();
        let network = from.list(Message::read);
        let (suspicions, crashes, revived) = (from.read_u8(4), from.read_u8(3), from.read_bool());
        State { members, network, suspicions, crashes, revived }
    }
}

impl Member {
    fn write(&self, to: &mut BitWriter<'_>, nodes: usize) {
        to.write_bits(self.crashed, 1);
        to.write_bits(self.incarnation, INCARNATION);
        if !self.crashed {
            for view in &self.views[..nodes] {
                to.write_bits(view.status as u8, 2);
                to.write_bits(view.incarnation, INCARNATION);
                to.write_bits(view.answered, 1);
            }
        }
    }

    fn read(from: &mut BitReader<'_>, nodes: usize) -> Member {
        let (crashed, incarnation) = (from.read_bool(), from.read_u8(INCARNATION));
        let mut member = Member { crashed, incarnation, ..Member::default() };
        if !crashed {
            for view in &mut member.views[..nodes] {
                let (status, incarnation) = (status(from.read_u8(2)), from.read_u8(INCARNATION));
                *view = View { status, incarnation, answered: from.read_bool() };
            }
        }
        member
    }
}

fn status(number: u8) -> Status {
    [Status::Alive, Status::Suspect, Status::Down][number as usize]
}

impl BitPack for Message {
    fn write(&self, to: &mut BitWriter<'_>) {
        to.write_bits(self.from, NODE);
        to.write_bits(self.to, NODE);
        to.write_bits(self.about, NODE);
        to.write_bits(self.status as u8, 2);
        to.write_bits(self.incarnation, INCARNATION);
        to.write_bits(self.answers, INCARNATION);
    }

    fn read(from: &mut BitReader<'_>) -> Message {
        let (sender, to, about) = (from.read_u8(NODE), from.read_u8(NODE), from.read_u8(NODE));
        let (status, incarnation) = (status(from.read_u8(2)), from.read_u8(INCARNATION));
        let answers = from.read_u8(INCARNATION);
        Message { from: sender, to, about, status, incarnation, answers }
    }
}
