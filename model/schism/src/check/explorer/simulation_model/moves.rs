//! Lists what can happen next in a state: turns of the recording, pending messages and timers,
//! faults that the claim allows and what ends them, requests, and the quiesce phase.
//!
//! The Explorer computes the state after each entry, which takes a run. So only the most common
//! faults are offered at once. The others are in menus, with one or two sizes or durations of each
//! kind.

use super::{RunPath, SimulationModel};
use schism_core::fault::{
    ClockFault, CrashPoint, DiskCall, DiskFault, EffectKind, Fault, FaultKind, LinkFault,
    ManualStep, Nemesis, Overflow, Target,
};
use schism_core::node::Node;
use schism_core::schedule::{Action, Step, When};
use schism_history::history::Outcome;
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Ratio;
use schism_history::spec::Spec;
use schism_simulator::{NodeState, Op, RunState};
use std::time::Duration;

/// Something that can happen next.
#[derive(Clone, PartialEq, Debug)]
pub struct Move<Op> {
    pub kind: MoveKind<Op>,
    pub label: String,
}

#[derive(Clone, PartialEq, Debug)]
pub enum MoveKind<Op> {
    /// Follows the recording up to this turn.
    Follow(usize),
    /// Adds this step to the schedule and runs it.
    Choose(Action<Op>),
    /// Opens a menu. Nothing happens in the run.
    Open(Menu),
    /// Follows the quiesce phase up to this number of events.
    FollowQuiesce(usize),
    /// Runs the quiesce phase to its end.
    Quiesce,
}

/// Number of clients that can send requests.
const CLIENTS: u32 = 3;

impl<Op: Clone> Move<Op> {
    /// Returns the path extended by this move.
    pub fn extend_path(&self, path: &RunPath<Op>) -> RunPath<Op> {
        let mut path = path.clone();
        path.open_menu = None;
        match &self.kind {
            MoveKind::Follow(to) => path.followed_turns = *to,
            MoveKind::Choose(action) => {
                let when = When::After(Duration::ZERO);
                path.chosen_steps.push(Step { when, action: action.clone() });
            }
            MoveKind::Open(menu) => path.open_menu = Some(*menu),
            MoveKind::FollowQuiesce(to) => (path.quiesces, path.quiesce_events) = (true, Some(*to)),
            MoveKind::Quiesce => (path.quiesces, path.quiesce_events) = (true, None),
        }
        path
    }
}

impl<N: Node> SimulationModel<N> {
    /// All moves that are possible at the end of a path.
    pub fn moves(&self, path: &RunPath<Op<N>>, run: &RunState<N>) -> Vec<Move<Op<N>>> {
        let mut moves = Vec::new();
        let mut choose = |action, label| moves.push(Move { kind: MoveKind::Choose(action), label });
        if let Some(menu) = path.open_menu {
            for fault in menu.faults(&self.recorded_run.recorded_schedule.claim, run) {
                let label = describe_step(&fault);
                choose(Action::Fault(fault), label);
            }
            return moves;
        }
        for choice in &run.choices {
            choose(Action::Fault(choice.fault()), choice.description.clone());
        }
        let targets = match path.chosen_steps.is_empty() {
            true => self.recorded_run.follow_targets(path.followed_turns),
            false => Vec::new(),
        };
        // Along the recording, following it already does the same.
        if let Some((events, label)) = run.next.as_ref().filter(|_| targets.is_empty()) {
            let next = Fault::Manual(ManualStep::Next { events: *events });
            choose(Action::Fault(next), label.clone());
        }
        for action in self.requests(run) {
            let label = action.to_string();
            choose(action, format!("ask: {label}"));
        }
        for fault in [self.retries(run), self.common_faults(run), fault_ends(run)].concat() {
            let label = describe_step(&fault);
            choose(Action::Fault(fault), label);
        }
        for menu in Menu::all(&run.nodes) {
            let faults = menu.faults(&self.recorded_run.recorded_schedule.claim, run);
            if !faults.is_empty() {
                moves.push(Move { kind: MoveKind::Open(menu), label: menu.title(&faults) });
            }
        }
        let follow = |(to, label)| Move { kind: MoveKind::Follow(to), label };
        moves.splice(0..0, targets.into_iter().map(follow));
        let label = "quiesce: all faults end, and the cluster must recover".to_owned();
        moves.push(Move { kind: MoveKind::Quiesce, label });
        let label = "end all faults, and follow the recovery event by event".to_owned();
        moves.push(Move { kind: MoveKind::FollowQuiesce(0), label });
        moves
    }

    /// The most common faults: those that the claim allows and that would have an effect.
    fn common_faults(&self, run: &RunState<N>) -> Vec<Fault> {
        let claim = &self.recorded_run.recorded_schedule.claim;
        let mut faults = Vec::new();
        for NodeState { node, is_down, is_paused, .. } in &run.nodes {
            let node = || NodeId::into(*node);
            if *is_down {
                faults.push(Fault::Restart { node: node() });
                continue;
            }
            let faults_by_kind = [
                (FaultKind::Crashes, Fault::Crash { node: node(), point: None }),
                (
                    FaultKind::PowerLoss,
                    Fault::PowerLoss { node: node(), point: None, kept_percent: 0 },
                ),
                (FaultKind::Partitions, Fault::Isolate { node: node() }),
            ];
            let is_claimed = faults_by_kind.into_iter().filter(|(kind, _)| claim.includes(*kind));
            faults.extend(is_claimed.map(|(_, fault)| fault));
            if *is_paused {
                faults.push(Fault::Resume { node: node() });
            } else if claim.includes(FaultKind::Pauses) {
                faults.push(Fault::Pause { node: node() });
            }
        }
        faults.retain(|fault| !is_cut_already(fault, run));
        faults
    }

    /// Retries: the first client that waits sends its request again, to any running node, or the
    /// next request of a free client arrives twice.
    fn retries(&self, run: &RunState<N>) -> Vec<Fault> {
        if !self.recorded_run.recorded_schedule.claim.includes(FaultKind::Retries) {
            return Vec::new();
        }
        let waiting = (0..CLIENTS).map(ClientId).find(|client| is_waiting(run, *client));
        let running = run.nodes.iter().filter(|state| !state.is_down);
        let retry_at = |client: ClientId| {
            running.map(move |state| Fault::Retry { client, to: state.node.into() }).collect()
        };
        let mut all: Vec<Fault> = waiting.map_or_else(Vec::new, retry_at);
        if let Some(client) = (0..CLIENTS).map(ClientId).find(|client| !is_waiting(run, *client)) {
            all.push(Fault::DoubleRequest { nth: 1, client, by: Duration::ZERO });
        }
        all
    }

    /// A write and a read of each key of the recorded run, at each node that is up. The first free client sends them.
    fn requests(&self, run: &RunState<N>) -> Vec<Action<Op<N>>> {
        let Some(client) = (0..CLIENTS).map(ClientId).find(|client| !is_waiting(run, *client))
        else {
            return Vec::new();
        };
        let operations = self.operations(1 + run.trace.history.operations.len() as u64);
        let nodes = run.nodes.iter().filter(|state| !state.is_down);
        let at_each = nodes.flat_map(|state| operations.iter().map(|op| (state.node, op.clone())));
        at_each.map(|(node, op)| Action::Request { client, to: NodeId::into(node), op }).collect()
    }

    /// The operations on the first keys of the recorded run, or else on the key of a probe. Writes have this value.
    fn operations(&self, unique: u64) -> Vec<Op<N>> {
        const OPERATIONS_MAX: usize = 6;
        let mut all = Vec::new();
        for step in &self.recorded_run.recorded_schedule.steps {
            let Action::Request { op, .. } = &step.action else { continue };
            let mut writes = N::Spec::write_again(op, unique);
            if writes.is_empty() {
                writes.push(op.clone());
            }
            for op in writes
                .into_iter()
                .flat_map(|write| [N::Spec::read_back(&write), Some(write)].into_iter().rev())
                .flatten()
            {
                if !all.contains(&op) && all.len() < OPERATIONS_MAX {
                    all.push(op);
                }
            }
        }
        if all.iter().all(N::Spec::is_read) {
            let write = (self.subject.operations.probe)(unique);
            let read = N::Spec::read_back(&write).filter(|read| !all.contains(read));
            all.extend([write].into_iter().chain(read));
        }
        all
    }
}

/// Whether a client waits for an answer.
fn is_waiting<N: Node>(run: &RunState<N>, client: ClientId) -> bool {
    let open = |operation: &&schism_history::history::Operation<N::Spec>| {
        matches!(operation.outcome, Outcome::Unknown)
            && operation.completed.order == operation.invoked.order
    };
    let history = &run.trace.history.operations;
    history.iter().filter(open).any(|operation| operation.request.client == client)
}

/// The steps that end the faults in effect, without duplicates.
fn fault_ends<N: Node>(run: &RunState<N>) -> Vec<Fault> {
    let mut all: Vec<Fault> = Vec::new();
    for end in run.active_faults.iter().filter_map(|fault| fault.ended_by.as_ref()) {
        if !all.contains(end) {
            all.push(end.clone());
        }
    }
    all
}

/// A menu that can be opened.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Menu {
    /// Faults of the network, and of all nodes at once.
    Cluster,
    /// Faults of the messages that a node sends.
    Links(NodeId),
    /// Faults of a node's process, disk and clock.
    Machine(NodeId),
    /// Custom faults, which the claim defines for this system.
    CustomFaults(NodeId),
}

/// Maximum number of network partitions that are offered, the most even ones first.
const SPLITS_MAX: usize = 12;
/// Maximum number of sizes that are offered for a custom fault.
const SIZES_MAX: u64 = 6;
/// In clusters with more nodes than this, a link has fewer entries.
const FULL_MENU_NODES_MAX: u32 = 5;
/// Duration of short faults and delays.
const SHORT: Duration = Duration::from_millis(20);
/// Duration of long faults.
const LONG: Duration = Duration::from_secs(1);

impl Menu {
    /// All menus of a cluster.
    pub fn all(nodes: &[NodeState]) -> Vec<Menu> {
        let mut all = vec![Menu::Cluster];
        for state in nodes {
            let lists =
                [Menu::Links, Menu::Machine, Menu::CustomFaults].map(|list| list(state.node));
            all.extend(lists);
        }
        all
    }

    /// The menu's title, with the kinds of steps that it contains.
    pub fn title(self, faults: &[Fault]) -> String {
        let mut steps: Vec<String> = Vec::new();
        for fault in faults {
            let text = fault.to_string();
            let words: Vec<&str> = text.split(' ').collect();
            // A custom fault is listed by its own name.
            let word = if let Fault::Disturb { name, .. } = fault { name } else { words[0] };
            if steps.iter().all(|other| other != word) {
                steps.push(word.to_owned());
            }
        }
        let whose = match self {
            Menu::Cluster => "the whole cluster".to_owned(),
            Menu::Links(node) => format!("what {node} sends"),
            Menu::Machine(node) => format!("{node}'s machine"),
            Menu::CustomFaults(node) => format!("{node} itself"),
        };
        format!("+ more for {whose}: {}", steps.join(", "))
    }

    /// The faults of this menu that the claim allows and that would have an effect.
    pub fn faults<N: Node>(self, claim: &Nemesis, run: &RunState<N>) -> Vec<Fault> {
        let nodes = &run.nodes[..];
        let state_of = |id: NodeId| nodes.iter().find(|state| state.node == id);
        let runs = |id| state_of(id).is_some_and(|state| !state.is_down);
        let all = match self {
            Menu::Cluster => cluster_faults(nodes),
            Menu::Links(node) => link_faults(node, nodes),
            Menu::Machine(node) if runs(node) => machine_faults(node),
            Menu::Machine(node) => offline_disk_faults(node),
            Menu::CustomFaults(node) if runs(node) => custom_faults(node, claim),
            Menu::CustomFaults(_) => Vec::new(),
        };
        let is_claimed = |fault: &Fault| fault.kind().is_none_or(|kind| claim.includes(kind));
        all.into_iter().filter(|fault| is_claimed(fault) && !is_cut_already(fault, run)).collect()
    }
}

/// Whether a fault would only cut links that are already cut.
pub(crate) fn is_cut_already<N: Node>(fault: &Fault, run: &RunState<N>) -> bool {
    let id = |target: &Target| match target {
        Target::Node(id) => Some(*id),
        Target::Role(_) => None,
    };
    let cut = |from, to| run.cuts.contains(&(from, to));
    match fault {
        Fault::Cut { from, to, both } => {
            id(from).zip(id(to)).is_some_and(|(from, to)| cut(from, to) && (!both || cut(to, from)))
        }
        Fault::Isolate { node } => id(node).is_some_and(|node| {
            let mut others = run.nodes.iter().map(|state| state.node).filter(|id| *id != node);
            others.all(|other| cut(node, other) && cut(other, node))
        }),
        _ => false,
    }
}

/// Partitions with at least two nodes on each side, rings, bridges, and a restart of all nodes.
fn cluster_faults(nodes: &[NodeState]) -> Vec<Fault> {
    let ids: Vec<NodeId> = nodes.iter().map(|state| state.node).collect();
    let mut faults = Vec::new();
    for size in (2..=ids.len() / 2).rev() {
        for chosen in subsets(ids.len(), size) {
            // Two equal halves would be listed twice: take the half with the first node.
            if 2 * size == ids.len() && !chosen.contains(&0) {
                continue;
            }
            let side = |is_chosen: bool| {
                let on = ids.iter().enumerate().filter(|(at, _)| chosen.contains(at) == is_chosen);
                on.map(|(_, id)| Target::Node(*id)).collect()
            };
            faults.push(Fault::Partition { groups: vec![side(true), side(false)] });
            if faults.len() == SPLITS_MAX {
                break;
            }
        }
        if faults.len() == SPLITS_MAX {
            break;
        }
    }
    if ids.len() > 2 {
        faults.push(Fault::Ring { order: Vec::new() });
    }
    // With three nodes, a bridge is the same as a link that is cut.
    if ids.len() > 3 {
        faults.extend(ids.iter().map(|id| Fault::Bridge { node: (*id).into() }));
    }
    faults.push(Fault::RestartAll);
    faults
}

/// The subsets of `0..limit` with `size` elements, in lexicographic order. A long list is
/// truncated, because only a few partitions are offered.
fn subsets(limit: usize, size: usize) -> Vec<Vec<usize>> {
    let mut subsets: Vec<Vec<usize>> = vec![Vec::new()];
    for _ in 0..size {
        let longer = |set: &Vec<usize>| {
            let from = set.last().map_or(0, |last| last + 1);
            let set = set.clone();
            (from..limit).map(move |next| [&set[..], &[next]].concat())
        };
        subsets = subsets.iter().flat_map(longer).collect();
        subsets.truncate(limit * SPLITS_MAX);
    }
    subsets
}

/// The faults that can hit the messages from a node to each other node.
fn link_faults(from: NodeId, nodes: &[NodeState]) -> Vec<Fault> {
    let mut faults = Vec::new();
    for to in nodes.iter().map(|state| state.node).filter(|node| *node != from) {
        let ends = || (Target::from(from), Target::from(to));
        let (a, b) = ends();
        faults.push(Fault::Cut { from: a.clone(), to: b.clone(), both: true });
        faults.push(Fault::Cut { from: a.clone(), to: b.clone(), both: false });
        faults.push(Fault::Hold { from: a.clone(), to: b.clone() });
        faults.push(Fault::Drop { nth: 1, from: a, to: b });
        if nodes.len() as u32 > FULL_MENU_NODES_MAX {
            continue;
        }
        let (from, to) = ends();
        faults.push(Fault::Double { nth: 1, from, to, by: Duration::ZERO });
        let (from, to) = ends();
        faults.push(Fault::Swap { nth: 1, from, to });
        let (from, to) = ends();
        faults.push(Fault::Delay { nth: 1, from, to, by: SHORT });
        let (from, to) = ends();
        faults.push(Fault::Corrupt { nth: 1, from, to, bit: 0 });
        let narrow = LinkFault::Narrow { per_second: 10, queue: 1, overflow: Overflow::DropNewest };
        let lossy = LinkFault::Loses { ratio: Ratio::new(1, 2) };
        for what in [lossy, LinkFault::Late { by: SHORT }, narrow] {
            let (from, to) = ends();
            faults.push(Fault::Link { from, to, what, lasts: LONG });
        }
    }
    faults
}

/// The faults that can hit a machine that is running.
fn machine_faults(id: NodeId) -> Vec<Fault> {
    let node = || Target::from(id);
    let power = |point, kept_percent| Fault::PowerLoss { node: node(), point, kept_percent };
    let mut faults = vec![Fault::Stop { node: node() }];
    for kind in [EffectKind::Sync, EffectKind::Send, EffectKind::Answer] {
        faults.push(Fault::Crash { node: node(), point: Some(CrashPoint::Before(kind)) });
    }
    faults.push(power(Some(CrashPoint::Before(EffectKind::Sync)), 0));
    faults.push(power(None, 50));
    faults.push(Fault::Slow { node: node(), by: SHORT, lasts: LONG });
    let fails = |call, kept_percent| DiskFault::Fails { call, kept_percent };
    let disk_faults = [
        fails(DiskCall::Write, 0),
        fails(DiskCall::Write, 50),
        fails(DiskCall::Sync, 0),
        DiskFault::Full { lasts: LONG, kept_percent: 0 },
        DiskFault::Slow { by: SHORT, lasts: LONG },
        DiskFault::Lies { lasts: LONG },
        DiskFault::Tears,
        DiskFault::Misdirects,
        DiskFault::Flips { bit: 0 },
    ];
    faults.extend(disk_faults.map(|what| Fault::Disk { node: node(), what }));
    faults.extend(offline_disk_faults(id));
    faults.push(Fault::Hurry { node: node(), by: LONG });
    let clocks = [
        ClockFault::Drifts { percent: 50 },
        ClockFault::Drifts { percent: -50 },
        ClockFault::Wobbles { percent: 50, every: SHORT },
        ClockFault::Jitters { percent: 50 },
        ClockFault::Freezes { lasts: LONG },
    ];
    faults.extend(clocks.map(|what| Fault::Clock { node: node(), what }));
    faults
}

/// The faults that can hit a disk even while its node is down.
fn offline_disk_faults(node: NodeId) -> Vec<Fault> {
    let faults = [DiskFault::Loses { file: 1 }, DiskFault::Wiped, DiskFault::Reverted];
    faults.map(|what| Fault::Disk { node: node.into(), what }).to_vec()
}

/// The custom faults of the claim, each in some sizes from the smallest to the largest.
fn custom_faults(id: NodeId, claim: &Nemesis) -> Vec<Fault> {
    let mut all = Vec::new();
    for custom in claim.disturbances() {
        let (low, high) = (*custom.arguments.start(), *custom.arguments.end());
        let width = high.saturating_sub(low);
        let sizes = width.min(SIZES_MAX - 1);
        for size in 0..=sizes {
            let along = u128::from(width) * u128::from(size) / u128::from(sizes.max(1));
            let argument = low + along as u64;
            let (node, name) = (id.into(), custom.name.clone());
            all.push(Fault::Disturb { node, name, argument, lasts: None });
        }
    }
    all
}

/// A fault as an entry of the page: its step, and what that means.
pub(crate) fn describe_step(fault: &Fault) -> String {
    match explain_fault(fault) {
        meaning if meaning.is_empty() => fault.to_string(),
        meaning => format!("{fault}: {meaning}"),
    }
}

fn explain_fault(fault: &Fault) -> String {
    let owned = |text: &str| text.to_owned();
    match fault {
        Fault::Crash { point: None, .. } => owned("the process dies, the disk keeps all data"),
        Fault::Crash { .. } => owned("the process dies at that point"),
        Fault::PowerLoss { point: Some(_), .. } => owned("the machine loses power at that point"),
        Fault::PowerLoss { kept_percent: 0, .. } => {
            owned("the machine loses power and all unsynced data")
        }
        Fault::PowerLoss { .. } => owned("the machine loses power and a part of the unsynced data"),
        Fault::Stop { .. } => owned("the process is asked to stop, and stops"),
        Fault::Restart { .. } => owned("the process starts again from its disk"),
        Fault::Pause { .. } => owned("the process freezes, and its messages wait"),
        Fault::Resume { .. } => owned("the process continues"),
        Fault::Partition { .. } => owned("the two sides cannot reach each other"),
        Fault::Isolate { .. } => owned("no messages reach or leave the node"),
        Fault::Cut { both: true, .. } => owned("no messages arrive in either direction"),
        Fault::Cut { from, to, .. } => format!("messages from {from} do not reach {to}"),
        Fault::Ring { .. } => owned("each node reaches a different majority"),
        Fault::Bridge { node } => format!("two halves reach {node}, but not each other"),
        Fault::Heal => owned("all links work again"),
        Fault::Hold { .. } => owned("messages sent from now on are held back"),
        Fault::Release { .. } => owned("the held messages are delivered"),
        Fault::Drop { .. } => owned("the next message is lost"),
        Fault::Delay { .. } => owned("the next message arrives late"),
        Fault::Double { .. } => owned("the next message arrives twice"),
        Fault::Swap { .. } => owned("the next message is overtaken by the one after it"),
        Fault::Corrupt { .. } => owned("a bit of the next message is flipped"),
        Fault::Link { what: LinkFault::Loses { .. }, .. } => {
            owned("a share of the messages is lost")
        }
        Fault::Link { what: LinkFault::Late { .. }, .. } => owned("all messages arrive late"),
        Fault::Link { .. } => owned("few messages arrive; the others wait or are lost"),
        Fault::Hurry { .. } => owned("its clock jumps ahead"),
        Fault::Slow { .. } => owned("each event takes the node that much longer"),
        Fault::Disk { what, .. } => owned(explain_disk_fault(*what)),
        Fault::Clock { what, .. } => owned(explain_clock_fault(*what)),
        Fault::RestartAll => owned("all nodes crash and restart"),
        Fault::Mend { .. } => {
            owned("its disk and clock work normally again, and no crash is pending")
        }
        Fault::Clear { .. } => owned("the link works normally again"),
        Fault::Retry { .. } => owned("the client sends its unanswered request again"),
        Fault::DoubleRequest { .. } => owned("the next request of the client arrives twice"),
        _ => String::new(),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
const fn explain_disk_fault(what: DiskFault) -> &'static str {
    match what {
        DiskFault::Fails { call: DiskCall::Sync, .. } => "a sync fails, and the node gets an error",
        DiskFault::Fails { call, .. } if !call.stores_data() => {
            "a call fails, and the node gets an error"
        }
        DiskFault::Short { .. } => "a call transfers only half of its bytes",
        DiskFault::Fails { kept_percent: 0, .. } => "a write fails, and nothing is written",
        DiskFault::Fails { .. } => "a write fails after a part of it is written",
        DiskFault::FailsLater { .. } => "a later call fails, and the node gets an error",
        DiskFault::Full { .. } => "each write fails",
        DiskFault::Slow { .. } => "each sync takes longer",
        DiskFault::Lies { .. } => "syncs report success but do nothing",
        DiskFault::Tears => "half of a write becomes zeros, without an error",
        DiskFault::Misdirects => "a write lands elsewhere in its file",
        DiskFault::Flips { .. } => "a bit of durable data is flipped",
        DiskFault::Loses { .. } => "a whole file is missing after the next start",
        DiskFault::Wiped => "the disk is empty after the next start",
        DiskFault::Reverted => "the disk has an older state after the next start",
        _ => unreachable!(),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
const fn explain_clock_fault(what: ClockFault) -> &'static str {
    match what {
        ClockFault::Drifts { percent: 0.. } => "its clock runs fast",
        ClockFault::Drifts { .. } => "its clock runs slow",
        ClockFault::Wobbles { .. } => "its clock alternates between fast and slow",
        ClockFault::Jitters { .. } => "its clock runs at changing speeds",
        ClockFault::Freezes { .. } => "its clock stops",
        _ => unreachable!(),
    }
}
