//! Draws single faults of each kind, with the steps that end them.

use super::{Shape, random_client};
use schism_core::dependency::is_dependency_fault;
use schism_core::fault::{BAD_REPLIES, Caller, Interception, ReplyLoss, ReplyPart, ServerError};
use schism_core::fault::{
    ClockFault, CrashPoint, DamageKind, DiskCall, DiskFault, Disturbance, EffectKind, Fault,
    FaultKind, HostFault, KeptPages, LINK_RESETS, LinkFault, Overflow, Target, action_of_word,
};
use schism_history::id::NodeId;
use schism_history::seed::{Draws, Ratio};
use std::time::Duration;

/// The ranges from which the lengths of faults are drawn, in milliseconds.
struct Lengths {
    /// How long a fault lasts. One of the ranges is chosen.
    faults: [(u64, u64); 3],
    /// How much slower a node or its disk is. One of the ranges is chosen.
    slowdowns: [(u64, u64); 3],
    /// How late a message is.
    delays: (u64, u64),
    /// How far a clock jumps, in units of 10 ms.
    clock_jumps: (u64, u64),
}

impl Lengths {
    /// Faults last less than an election, about as long, or several times as long.
    const VARIED: Lengths = Lengths {
        faults: [(5, 80), (80, 400), (400, 1_200)],
        slowdowns: [(1, 5), (5, 40), (40, 300)],
        delays: (5, 400),
        clock_jumps: (2, 40),
    };

    /// For runs that have to wait for their faults. Jumps cost no time, and move only the wall clock of
    /// an unchanged program, so they are large.
    const SHORT: Lengths = Lengths {
        faults: [(50, 100), (100, 150), (150, 200)],
        slowdowns: [(5, 15), (15, 30), (30, 50)],
        delays: (10, 200),
        clock_jumps: (100, 360_000),
    };
}

/// Number of draws in which a fault has to come out in a form that the runner can apply.
const FORM_TRIES: u32 = 64;

/// The choice of faults for one schedule.
pub(crate) struct FaultPlanner<'a> {
    shape: &'a Shape,
    draws: &'a mut Draws,
    /// The disturbances that can happen in this schedule.
    disturbances: Vec<&'a Disturbance>,
    can_apply: fn(&Fault) -> bool,
    lengths: Lengths,
    /// Whether the faults that find the most bugs are preferred to a wide variety.
    is_aimed: bool,
    /// The role that most faults hit.
    main_role: Option<&'static str>,
}

impl<'a> FaultPlanner<'a> {
    pub(crate) fn new(shape: &'a Shape, draws: &'a mut Draws) -> FaultPlanner<'a> {
        // Half of the disturbances are left out, so that a schedule has more of the others.
        let all = shape.claim.disturbances();
        let is_limited = has_many_disturbances(shape);
        // A walk plans actions itself.
        let own = all.iter().filter(|own| action_of_word(&own.name).is_none());
        let mut disturbances: Vec<&Disturbance> =
            own.clone().filter(|_| !is_limited || draws.chance(1, 2)).collect();
        if disturbances.is_empty() {
            disturbances = own.collect();
        }
        if disturbances.is_empty() {
            disturbances = all.iter().collect();
        }
        FaultPlanner {
            shape,
            draws,
            disturbances,
            can_apply: |_| true,
            lengths: Lengths::VARIED,
            is_aimed: false,
            main_role: None,
        }
    }

    /// Draws faults only in the forms that a runner can apply.
    pub(super) fn limited_to(self, can_apply: fn(&Fault) -> bool) -> FaultPlanner<'a> {
        FaultPlanner { can_apply, ..self }
    }

    /// Draws faults that keep a run in real time short.
    pub(super) fn short(self) -> FaultPlanner<'a> {
        FaultPlanner { lengths: Lengths::SHORT, ..self }
    }

    /// Prefers faults that cut off a whole node, and faults of this role.
    pub(super) fn aimed_at(self, main_role: Option<&'static str>) -> FaultPlanner<'a> {
        FaultPlanner { is_aimed: true, main_role, ..self }
    }

    /// Picks how long a fault lasts, in milliseconds.
    fn random_duration_ms(&mut self) -> u64 {
        self.draw_from_one_of(self.lengths.faults)
    }

    fn draw_from_one_of(&mut self, ranges: [(u64, u64); 3]) -> u64 {
        let (low, high) = ranges[self.draws.below(3) as usize];
        self.draws.between(low, high)
    }

    /// Generates a fault of this kind, and the steps that end it.
    /// It is unknown which node had a role, so they name all nodes.
    pub(super) fn single_fault(&mut self, kind: FaultKind) -> (Fault, Vec<Fault>) {
        let (mut fault, mut end) = self.fault(kind);
        if let Some(role) = self.main_role
            && self.shape.claim.roles(kind).next().is_none()
            && self.draws.chance(2, 3)
        {
            for step in [Some(&mut fault), end.as_mut()].into_iter().flatten() {
                set_sender(step, Target::Role(role.to_owned()));
            }
        }
        let Some(end) = end else { return (fault, Vec::new()) };
        if end.targets().is_empty() || !matches!(fault.targets()[..], [Target::Role(_), ..]) {
            return (fault, vec![end]);
        }
        let end_at = |id| {
            let mut end = end.clone();
            *end.targets_mut()[0] = Target::Node(NodeId(id));
            end
        };
        (fault, (1..=self.shape.nodes).map(end_at).collect())
    }

    /// Draws until a fault has a form that the runner can apply. If the kind has no such form, the step will have no
    /// effect.
    fn fault(&mut self, kind: FaultKind) -> (Fault, Option<Fault>) {
        for _ in 1..FORM_TRIES {
            let drawn = self.draw_fault(kind);
            if (self.can_apply)(&drawn.0) {
                return drawn;
            }
        }
        self.draw_fault(kind)
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn draw_fault(&mut self, kind: FaultKind) -> (Fault, Option<Fault>) {
        let node = self.fault_target(kind);
        match kind {
            FaultKind::Crashes => {
                let restart = Fault::Restart { node: self.end_target(&node) };
                (Fault::Crash { node, point: self.random_crash_point() }, Some(restart))
            }
            FaultKind::PowerLoss => {
                let restart = Fault::Restart { node: self.end_target(&node) };
                let point = self.random_crash_point();
                let kept_percent = match self.draws.weighted(&[5, 1, 2]) {
                    0 => 0,
                    1 => 100,
                    _ => self.draws.between(1, 99) as u8,
                };
                (Fault::PowerLoss { node, point, kept_percent }, Some(restart))
            }
            FaultKind::Stops => {
                let restart = Fault::Restart { node: self.end_target(&node) };
                (Fault::Stop { node }, Some(restart))
            }
            FaultKind::Pauses => {
                let resume = Fault::Resume { node: self.end_target(&node) };
                (Fault::Pause { node }, Some(resume))
            }
            FaultKind::Partitions => (self.partition(node), Some(Fault::Heal)),
            FaultKind::Holds => {
                let (from, to) = self.random_link();
                let release = Fault::Release { from: from.clone(), to: to.clone() };
                (Fault::Hold { from, to }, Some(release))
            }
            FaultKind::Loss => (self.loss(), None),
            FaultKind::Delays => (self.delay(), None),
            FaultKind::Doubles => (self.double(), None),
            FaultKind::Overtaking => (self.swap(), None),
            FaultKind::Congestion => (self.congestion(), None),
            FaultKind::Corruption => (self.corruption(), None),
            FaultKind::Retries => (self.double_request(), None),
            FaultKind::Hurry => (self.clock_jump(node), None),
            FaultKind::Slowness => (self.slowness(node), None),
            FaultKind::DiskErrors => {
                let restart = Fault::Restart { node: self.end_target(&node) };
                (self.disk_error(node), Some(restart))
            }
            FaultKind::Clocks => (self.clock(node), None),
            FaultKind::DiskLies => (self.disk_lie(node), None),
            FaultKind::Damage => {
                let restart = Fault::Restart { node: self.end_target(&node) };
                (self.damage(node), Some(restart))
            }
            FaultKind::Disturbances => {
                let fault = self.disturbance(node.clone());
                let removes = fault.removes_member();
                (fault, removes.then(|| Fault::Restart { node: self.end_target(&node) }))
            }
            _ => unreachable!(),
        }
    }

    /// Picks the node that a fault of this kind hits.
    pub(super) fn fault_target(&mut self, kind: FaultKind) -> Target {
        let roles: Vec<&str> = self.shape.claim.roles(kind).collect();
        if roles.is_empty() {
            return match self.main_role {
                Some(role) if self.draws.chance(3, 4) => Target::Role(role.to_owned()),
                Some(_) => Target::Node(random_node(self.shape.nodes, self.draws)),
                None => random_target(self.shape, self.draws, 2),
            };
        }
        let role = self.draws.pick(&roles).copied().unwrap_or_default();
        if let nodes @ [_, ..] = &self.shape.claim.nodes_called(role)[..] {
            return nodes[self.draws.below(nodes.len() as u64) as usize].into();
        }
        // A dependency that is down has no role, and the step that ends the fault must find it.
        let dependency = self.shape.dependencies.iter().find(|(_, name)| *name == role);
        dependency.map_or_else(|| Target::Role(role.to_owned()), |(node, _)| Target::Node(*node))
    }

    /// The target of the step that ends a fault. Another node may hold the role by then, so a role
    /// is replaced by a random node.
    fn end_target(&mut self, node: &Target) -> Target {
        match node {
            Target::Node(id) => Target::Node(*id),
            Target::Role(_) => Target::Node(random_node(self.shape.nodes, self.draws)),
        }
    }

    pub(super) fn random_crash_point(&mut self) -> Option<CrashPoint> {
        match self.draws.weighted(&[5, 2, 1, 1, 2]) {
            0 => None,
            1 => Some(CrashPoint::Before(EffectKind::Sync)),
            2 => Some(CrashPoint::Before(EffectKind::Send)),
            3 => Some(CrashPoint::Before(EffectKind::Answer)),
            _ => Some(CrashPoint::AfterEffect(self.draws.between(0, 6) as u32)),
        }
    }

    fn random_link(&mut self) -> (Target, Target) {
        let nodes = u64::from(self.shape.nodes);
        let from = self.draws.below(nodes);
        let to = (from + 1 + self.draws.below(nodes.saturating_sub(1))) % nodes;
        let end = |index: u64| Target::Node(NodeId::from_index(index as usize));
        (end(from), end(to))
    }

    pub(super) fn disturbance(&mut self, node: Target) -> Fault {
        let own = self.draws.pick(&self.disturbances);
        // A claim can name the kind alone, and a step without a name could not be read again.
        let (name, argument) = own.map_or(("unnamed".to_owned(), 0), |own| {
            let (low, high) = (*own.arguments.start(), *own.arguments.end());
            (own.name.clone(), self.draws.between(low, high))
        });
        if let Some(name) = action_of_word(&name) {
            return Fault::Act { node, name: name.to_owned() };
        }
        if name == LINK_RESETS {
            return link_reset(self.shape, node, self.draws);
        }
        if name == BAD_REPLIES {
            return bad_reply(self.draws);
        }
        let node = match &self.shape.dependencies[..] {
            [_, ..] if is_dependency_fault(&name) => {
                let dependency = self.draws.pick(&self.shape.dependencies);
                dependency.map_or(node, |(dependency, _)| Target::Node(*dependency))
            }
            _ => node,
        };
        let is_lasting = own.is_some_and(|own| own.is_lasting);
        let lasts = if is_lasting { Some(self.random_duration(2)) } else { None };
        Fault::Disturb { node, name, argument, lasts }
    }
}

/// Changes one of the next replies between any two nodes. An error waits for a request that can get it.
fn bad_reply(draws: &mut Draws) -> Fault {
    let others = [ReplyLoss::Close, ReplyLoss::Close, ReplyLoss::Reset, ReplyLoss::BYTE_BY_BYTE];
    let all = Vec::from_iter(ServerError::ALL.map(ReplyLoss::Error).into_iter().chain(others));
    let loss = all[draws.below(all.len() as u64) as usize];
    let mut what = Interception::new(draws.between(1, 4) as u32, None, Caller::AnyNode, None, loss);
    what.part = loss.can_follow_part().then_some(ReplyPart::Midway);
    Fault::Intercept(Box::new(what))
}

/// Resets the link between a node and another one.
pub(super) fn link_reset(shape: &Shape, from: Target, draws: &mut Draws) -> Fault {
    let mut others = shuffled_nodes(shape.nodes, draws).into_iter().map(Target::Node);
    let to = others.find(|other| *other != from).unwrap_or_else(|| from.clone());
    Fault::ResetLink { from, to }
}

/// Changes the sender in a fault of a link or of its messages. Other faults stay as they are.
fn set_sender(fault: &mut Fault, sender: Target) {
    if !matches!(fault, Fault::Partition { .. } | Fault::Ring { .. })
        && let [from, _] = &mut fault.targets_mut()[..]
    {
        **from = sender;
    }
}

/// Whether the nodes define several disturbances that happen at a moment. These are mostly steps of
/// an administrator.
pub(super) fn has_many_disturbances(shape: &Shape) -> bool {
    let all = shape
        .claim
        .disturbances()
        .iter()
        .filter(|own| ![LINK_RESETS, BAD_REPLIES].contains(&&*own.name));
    all.filter(|own| !own.is_lasting && !HostFault::has_no_argument(&own.name)).count() > 1
}

/// Faults of single nodes: speed, disks and clocks.
impl FaultPlanner<'_> {
    fn slowness(&mut self, node: Target) -> Fault {
        let by = Duration::from_millis(self.draw_from_one_of(self.lengths.slowdowns));
        let lasts = self.random_duration(2);
        if self.draws.chance(1, 2) {
            Fault::Slow { node, by, lasts }
        } else {
            Fault::Disk { node, what: DiskFault::Slow { by, lasts } }
        }
    }

    fn disk_error(&mut self, node: Target) -> Fault {
        let kept_percent = match self.draws.below(3) {
            0 => 0,
            1 => 100,
            _ => self.draws.between(1, 99) as u8,
        };
        let what = match self.draws.below(3) {
            0 => DiskFault::Full { lasts: self.random_duration(1), kept_percent },
            1 => DiskFault::Fails { call: DiskCall::Write, kept_percent },
            _ => DiskFault::Fails { call: DiskCall::Sync, kept_percent: 0 },
        };
        Fault::Disk { node, what }
    }

    fn disk_lie(&mut self, node: Target) -> Fault {
        Fault::Disk { node, what: DiskFault::Lies { lasts: self.random_duration(2) } }
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn damage(&mut self, node: Target) -> Fault {
        let (kind, files) = match &self.shape.claim.damages[..] {
            [] => (DamageKind::ALL[self.draws.below(6) as usize], None),
            claimed => claimed[self.draws.below(claimed.len() as u64) as usize].clone(),
        };
        // The files that somebody names are worth searching to their ends.
        let bits = if files.is_some() { 1 << 30 } else { 1 << 16 };
        let what = match kind {
            DamageKind::Tears => DiskFault::Tears,
            DamageKind::Misdirects => DiskFault::Misdirects,
            DamageKind::Flips => DiskFault::Flips { bit: self.draws.below(bits) },
            DamageKind::Loses => DiskFault::Loses { file: self.draws.between(1, 4) as u32 },
            DamageKind::Wipe => DiskFault::Wiped,
            DamageKind::Revert => DiskFault::Reverted,
            _ => unreachable!(),
        };
        match files {
            Some(files) => Fault::FileDamage { node, what, files },
            None => Fault::Disk { node, what },
        }
    }

    fn clock(&mut self, node: Target) -> Fault {
        let swing = *self.draws.pick(&[5, 20, 50, 90]).unwrap_or(&20);
        let what = match self.draws.below(4) {
            0 => {
                let drifts = [-90, -50, -20, -5, 5, 20, 100, 300];
                let percent = self.draws.pick(&drifts).copied().unwrap_or(5);
                ClockFault::Drifts { percent }
            }
            1 => ClockFault::Wobbles { percent: swing, every: self.random_duration(1) },
            2 => ClockFault::Jitters { percent: swing },
            _ => ClockFault::Freezes { lasts: self.random_duration(2) },
        };
        Fault::Clock { node, what }
    }

    fn clock_jump(&mut self, node: Target) -> Fault {
        let (low, high) = self.lengths.clock_jumps;
        let by = Duration::from_millis(10 * self.draws.between(low, high));
        Fault::Hurry { node, by }
    }

    /// Picks how long something lasts: up to `times` times as long as other faults.
    pub(super) fn random_duration(&mut self, times: u64) -> Duration {
        let longer = self.draws.between(1, times);
        Duration::from_millis(self.random_duration_ms() * longer)
    }
}

/// Faults of links, messages and requests.
impl FaultPlanner<'_> {
    fn partition(&mut self, node: Target) -> Fault {
        let split = if self.shape.nodes > 3 { 8 } else { 0 };
        let isolation = if self.is_aimed { 36 } else { 12 };
        match self.draws.weighted(&[isolation, split, 4, 4, 1, 1, 2]) {
            0 => Fault::Isolate { node },
            1 => Fault::Partition { groups: vec![random_group(self.shape.nodes, self.draws)] },
            2 | 3 => {
                let (from, to) = self.random_link();
                Fault::Cut { from, to, both: self.draws.chance(1, 2) }
            }
            4 => Fault::Ring { order: self.random_order() },
            5 => Fault::Bridge { node },
            _ => self.flap(),
        }
    }

    /// A random order of the nodes. An empty list stands for the order of their numbers.
    fn random_order(&mut self) -> Vec<Target> {
        if self.shape.nodes <= 3 && self.draws.chance(1, 2) {
            return Vec::new();
        }
        shuffled_nodes(self.shape.nodes, self.draws).into_iter().map(Target::Node).collect()
    }

    fn flap(&mut self) -> Fault {
        let groups = if self.shape.nodes > 3 && self.draws.chance(1, 2) {
            let group = random_group(self.shape.nodes, self.draws);
            let nodes = (0..self.shape.nodes as usize).map(NodeId::from_index).map(Target::Node);
            let rest = nodes.filter(|target| !group.contains(target)).collect();
            vec![group, rest]
        } else {
            let (from, to) = self.random_link();
            vec![vec![from], vec![to]]
        };
        let every = Duration::from_millis(self.draws.between(5, 200));
        Fault::Flap { groups, every, lasts: self.random_duration(2) }
    }

    fn loss(&mut self) -> Fault {
        let (from, to) = self.random_link();
        if self.draws.chance(3, 4) {
            return Fault::Drop { nth: self.draws.between(1, 6) as u32, from, to };
        }
        // A ratio of 1 loses all messages for a short while: a burst.
        let denominator = self.draws.pick(&[1, 2, 3, 10]).copied().unwrap_or(2);
        let what = LinkFault::Loses { ratio: Ratio::new(1, denominator) };
        Fault::Link { from, to, what, lasts: self.random_duration(1) }
    }

    fn delay(&mut self) -> Fault {
        let (from, to) = self.random_link();
        let (low, high) = self.lengths.delays;
        let by = Duration::from_millis(self.draws.between(low, high));
        if self.draws.chance(3, 4) {
            return Fault::Delay { nth: self.draws.between(1, 6) as u32, from, to, by };
        }
        Fault::Link { from, to, what: LinkFault::Late { by }, lasts: self.random_duration(1) }
    }

    fn double(&mut self) -> Fault {
        let (from, to) = self.random_link();
        let nth = self.draws.between(1, 6) as u32;
        Fault::Double { nth, from, to, by: self.random_copy_delay() }
    }

    fn swap(&mut self) -> Fault {
        let (from, to) = self.random_link();
        Fault::Swap { nth: self.draws.between(1, 6) as u32, from, to }
    }

    fn congestion(&mut self) -> Fault {
        let (from, to) = self.random_link();
        let per_second = self.draws.pick(&[5, 20, 50, 200]).copied().unwrap_or(50);
        let overflow = self.draws.pick(&Overflow::ALL).copied().unwrap_or(Overflow::DropNewest);
        let queue = self.draws.between(0, 8) as u32;
        let what = LinkFault::Narrow { per_second, queue, overflow };
        Fault::Link { from, to, what, lasts: self.random_duration(2) }
    }

    fn corruption(&mut self) -> Fault {
        let (from, to) = self.random_link();
        let nth = self.draws.between(1, 6) as u32;
        Fault::Corrupt { nth, from, to, bit: self.draws.below(1 << 12) }
    }

    /// Sends one of the next requests of some client twice.
    fn double_request(&mut self) -> Fault {
        let client = random_client(self.shape, self.draws);
        let nth = self.draws.between(1, 3) as u32;
        Fault::DoubleRequest { nth, client, by: self.random_copy_delay() }
    }

    /// Picks the time between two copies of a message or request.
    fn random_copy_delay(&mut self) -> Duration {
        let ms = if self.draws.chance(1, 3) { 0 } else { self.random_duration_ms() };
        Duration::from_millis(ms)
    }
}

/// Picks the target of a step: a role with a chance of 1 in `of`, if any role is known, and
/// otherwise a node.
fn random_target(shape: &Shape, draws: &mut Draws, of: u64) -> Target {
    if !shape.roles.is_empty() && draws.chance(1, of) {
        // Faults of the leader find the most bugs.
        let role = if draws.chance(3, 4) && shape.roles.contains(&"leader") {
            "leader"
        } else {
            draws.pick(&shape.roles).copied().unwrap_or("leader")
        };
        return Target::Role(role.to_owned());
    }
    Target::Node(random_node(shape.nodes, draws))
}

/// A header is mostly the first page of its file, so the first page often differs from all others.
pub(super) fn random_pages(draws: &mut Draws) -> Option<KeptPages> {
    match draws.weighted(&[3, 2, 1, 1, 3]) {
        0 => KeptPages::new(0b1, KeptPages::EVERY_MAX),
        1 => KeptPages::new(0b01, 2),
        2 => KeptPages::new(0b10, 2),
        3 => KeptPages::new(!0b1, 8),
        _ => {
            let every = draws.between(2, 8) as u8;
            KeptPages::new(draws.between(1, (1 << every) - 2), every)
        }
    }
}

/// Picks one of `nodes` nodes.
pub fn random_node(nodes: u32, draws: &mut Draws) -> NodeId {
    NodeId::from_index(draws.below(nodes.into()) as usize)
}

/// Some of `nodes` nodes, but neither none nor all. There must be at least two.
fn random_group(nodes: u32, draws: &mut Draws) -> Vec<Target> {
    let mut group = shuffled_nodes(nodes, draws);
    group.truncate(draws.between(1, u64::from(nodes) - 1) as usize);
    group.sort_unstable();
    group.into_iter().map(Target::Node).collect()
}

/// All of `nodes` nodes in a random order.
pub(crate) fn shuffled_nodes(nodes: u32, draws: &mut Draws) -> Vec<NodeId> {
    let mut order: Vec<NodeId> = (0..nodes as usize).map(NodeId::from_index).collect();
    for last in (1..order.len()).rev() {
        order.swap(last, draws.below(last as u64 + 1) as usize);
    }
    order
}
