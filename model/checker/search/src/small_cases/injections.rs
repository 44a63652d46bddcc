//! Lists the faults that fit an injection point. It knows the kinds of effect and of fault, but no protocol.
//!
//! Each entry has a *tier*. A search tries lower tiers first, so those have the faults that lose the most.

use super::base_runs::Point;
use super::cluster::{Cluster, node_of};
use super::failing_calls::{faults_of_call, misleads_node, time_before};
use super::injection_name::Name;
use super::lengths::Span::{self, Brief, Late, Long, Longest};
use crate::generate::episodes::end_of;
use crate::generate::simple_faults::{BLACKOUTS, allows_down, outage};
use crate::mutate::{FileFault, file_faults};
use schism_core::dependency::is_dependency_fault;
use schism_core::fault::FaultKind::{Crashes, Damage, Partitions, Pauses, PowerLoss, Stops};
use schism_core::fault::{Caller, ClockFault, DOWNGRADES, DamageKind, DiskCall, DiskFault, Fault};
use schism_core::fault::{FaultKind, FileCall, FilePattern, FilePoint, Interception, LINK_RESETS};
use schism_core::fault::{KeptData, KeptPages};
use schism_core::fault::{
    LinkFault, Overflow, RegionFault, ReplyLoss, Seen, Target, UPGRADES, action_of_word,
};
use schism_core::schedule::When;
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Ratio;
use schism_history::time::Time;
use schism_recording::injection_point::PointEffect;
use std::time::Duration;

/// A node that works on a request for longer is interrupted this long before it responds.
const BEFORE_RESPONSE: Duration = Duration::from_millis(2);
/// A fault of a link that lasts this long hits only the messages of one event.
const MOMENT: Duration = Duration::from_millis(1);
/// A thread waits this long at a lock, and reads arrive at the same interval.
pub(super) const THREAD_DELAY: Duration = Duration::from_millis(2);
/// The numbers of intervals that a read needs to pass its own locks, and of reads that follow the write.
pub(super) const READ_INTERVALS: u32 = 24;
pub(super) const OVERTAKERS: u32 = 30;
/// The locks of a program are divided into this number of groups, and each case delays one group.
const LOCK_GROUPS: u32 = 4;
/// TCP has acknowledged a request after this time, even if no thread has read it.
const UNTIL_ACKNOWLEDGED: Duration = Duration::from_millis(70);
/// A request arrives up to this long before a timer, and its node wakes only after that timer.
const BEFORE_TIMER: Duration = Duration::from_millis(90);
/// The news that a connection is closed takes this many times as long as a few messages, so that a request can cross it.
const CLOSE_FACTOR: u32 = 30;
/// Maximum number of links of one node that get a fault together.
const LINKS_MAX: usize = 8;

/// One fault at one point.
#[derive(Clone)]
pub(super) struct Injection {
    /// Equal for the same fault at other points of this type.
    pub name: Name,
    pub tier: u8,
    pub base: usize,
    pub when: When,
    /// The steps that begin it together, and those that end it.
    pub faults: Vec<Fault>,
    pub ends: Vec<Fault>,
    pub span: Span,
    /// The node that it affects the most, and the other end of its link.
    pub victim: Target,
    pub peer: Option<NodeId>,
    /// Whether it begins while no request is running.
    pub is_at_rest: bool,
    /// Whether no write follows until its node has returned. Reads then show what the fault has left behind.
    pub is_quiet: bool,
    /// Whether it delays a write that still completes, while other nodes write only other data.
    pub is_overtaken: bool,
    /// Whether its point occurs only after many writes or a restart. Such faults take turns of their own.
    pub is_in_upkeep: bool,
    /// For a [power loss before replies](Table::before_replies), the time between the requests and the fault.
    pub unanswered_for: Option<Duration>,
    /// A node that wakes only after the fault, so that its next system call meets that.
    pub late_node: Option<NodeId>,
    /// For a fault that lets a request cross a timer, the time between its start and its end.
    pub crosses_timer_for: Option<Duration>,
}

impl Injection {
    pub(super) fn kind(&self) -> Option<FaultKind> {
        self.faults.first().and_then(Fault::kind)
    }

    /// The node whose data an ending tests. In real time, that may be known only by its role.
    pub(super) fn affected_node(&self) -> NodeId {
        node_of(&self.victim).unwrap_or(NodeId(1))
    }

    pub(super) fn is_thread_delay(&self) -> bool {
        matches!(self.faults[..], [Fault::Stall { .. }])
    }

    pub(super) fn has_own_requests(&self) -> bool {
        self.is_thread_delay()
            || self.is_overtaken
            || self.unanswered_for.or(self.crosses_timer_for).is_some()
    }

    /// The same fault for a write that is to be overtaken, if it only delays the request of a `caller`. A conflicting
    /// write would hide the order in which the two take effect.
    pub(super) fn overtaken(&self, caller: NodeId) -> Option<Injection> {
        let delays = match self.kind() {
            Some(Pauses) => self.victim == Target::Node(caller),
            _ => self.span == Late,
        };
        let name = Name::OvertakenWrite;
        delays.then(|| Injection { name, span: Late, is_overtaken: true, ..self.clone() })
    }

    /// The step that also loses the reply to the caller's next attempt, if this one loses a reply and lets it try again.
    pub(super) fn at_retry(&self) -> Option<Fault> {
        let [Fault::Intercept(first)] = &self.faults[..] else { return None };
        let mut second = first.clone();
        second.nth += 1;
        let is_retried = self.peer.is_some() && first.loss != ReplyLoss::Crash && self.span != Late;
        let lasts = matches!(first.loss, ReplyLoss::LastingError(..));
        (is_retried && !lasts).then_some(Fault::Intercept(second))
    }

    /// The longest faults are too costly for a pair.
    pub(super) fn can_be_in_pair(&self) -> bool {
        self.span != Longest && !self.has_own_requests()
    }

    /// Whether its node surely has no process.
    pub(super) fn is_down(&self) -> bool {
        matches!(self.kind(), Some(Crashes | PowerLoss | Stops))
    }
}

/// The injections at one point, while they are listed.
pub(super) struct Table<'a, Op> {
    cluster: &'a Cluster<Op>,
    /// The fields that the next entries have.
    base: usize,
    when: When,
    victim: Target,
    peer: Option<NodeId>,
    is_at_rest: bool,
    tier: u8,
    entries: Vec<Injection>,
}

/// The actions and the other disturbances that the fault model allows at a node.
pub(super) fn actions_at<Op>(cluster: &Cluster<Op>, node: &Target) -> Vec<Fault> {
    let (claim, id) = (&cluster.shape.claim, node_of(node));
    let is_member = id.is_none_or(|id| cluster.is_member(id));
    let mut faults = Vec::new();
    for action in claim.claimed_actions().filter(|it| it.name != schism_core::fault::REMOVE_MEMBER)
    {
        let fits = action.role.is_none_or(|role| role == cluster.role_of(node))
            && (action.nodes.is_empty() || id.is_none_or(|id| action.nodes.contains(&id)));
        if fits && action.joins() != is_member {
            faults.push(Fault::Act { node: node.clone(), name: action.name.clone() });
        }
    }
    let is_dependency = cluster.shape.dependencies.iter().any(|(other, _)| Some(*other) == id);
    let has_upgrade =
        id.and_then(|id| claim.named_nodes.get(id.index())).is_none_or(|it| it.has_upgrade);
    for own in claim.disturbances().iter().filter(|_| is_member) {
        let fits = match own.name.as_str() {
            LINK_RESETS | DOWNGRADES | schism_core::fault::BAD_REPLIES => false,
            UPGRADES => has_upgrade,
            name => action_of_word(name).is_none() && (is_dependency || !is_dependency_fault(name)),
        };
        let mut arguments = vec![*own.arguments.start(), *own.arguments.end()];
        arguments.dedup();
        for argument in arguments.into_iter().filter(|_| fits) {
            let lasts = own.is_lasting.then(|| cluster.lengths.with_requests(Long));
            faults.push(Fault::Disturb {
                node: node.clone(),
                name: own.name.clone(),
                argument,
                lasts,
            });
        }
    }
    faults.retain(|fault| cluster.allows(fault));
    faults
}

impl<'a, Op> Table<'a, Op> {
    fn new(cluster: &'a Cluster<Op>, (base, when): (usize, When), victim: Target) -> Table<'a, Op> {
        Table {
            cluster,
            base,
            when,
            victim,
            peer: None,
            is_at_rest: false,
            tier: 0,
            entries: Vec::new(),
        }
    }

    /// The faults of a node while no request is running.
    pub(super) fn at_rest(cluster: &'a Cluster<Op>, when: When, node: &Target) -> Vec<Injection> {
        let mut table = Table { is_at_rest: true, ..Table::new(cluster, (0, when), node.clone()) };
        if node_of(node).is_none_or(|id| cluster.is_member(id)) {
            table.add_outages();
            table.tier = u8::from(cluster.representatives.first() != Some(node));
            table.add_machine_faults();
            table.add_thread_delays();
            table.add_link_faults();
            table.add_faults_of_one_link();
            table.add_damage();
        }
        for action in actions_at(cluster, node) {
            table.add(Name::Action, 0, Long, action);
        }
        table.entries
    }

    /// The faults that lose a write as soon as it is acknowledged.
    pub(super) fn at_acknowledgement(
        cluster: &'a Cluster<Op>,
        (base, when): (usize, When),
        node: &Target,
    ) -> Vec<Injection> {
        let mut table = Table::new(cluster, (base, when), node.clone());
        let has_room = cluster.shape.nodes > 1 && allows_down(&cluster.shape, cluster.shape.nodes);
        for (tier, kind) in
            (0..).zip(BLACKOUTS.into_iter().filter(|it| cluster.shape.claim.includes(*it)))
        {
            let all: Vec<Fault> = cluster.members().map(|id| outage(kind, id.into())).collect();
            let hits_all = has_room && all.iter().all(|fault| cluster.allows(fault));
            if hits_all {
                table.add_together(Name::AllNodesGoDown, tier, Brief, all);
            }
            table.add_outage(Name::OutageAfterWrite, tier + u8::from(hits_all), Brief, kind);
            table.add_outage(Name::LongOutageAfterWrite, tier + 1, Long, kind);
        }
        table.add_outage(Name::StopAfterWrite, 1, Brief, Stops);
        table.add_outage(Name::IsolationAfterWrite, 1, Long, Partitions);
        table.entries
    }

    /// A power loss of the server of this reply, after its TCP has acknowledged further such requests. Their callers have
    /// nothing to retransmit, so only a timeout tells them that the server is gone.
    pub(super) fn before_replies(
        cluster: &'a Cluster<Op>,
        point: &Point,
        when: When,
    ) -> Vec<Injection> {
        let mut table = Table::new(cluster, (point.base, when), point.seen.node.into());
        table.add_outage(Name::PowerLossBeforeReplies, 0, Brief, PowerLoss);
        let time = point.seen.at.since(point.began) + UNTIL_ACKNOWLEDGED;
        table.entries.iter_mut().for_each(|entry| entry.unanswered_for = Some(time));
        table.entries
    }

    /// The faults that hit one effect of a node.
    pub(super) fn at_point(cluster: &'a Cluster<Op>, point: &Point) -> Vec<Injection> {
        let seen = &point.seen;
        let mut table = Table::new(cluster, (point.base, When::At(seen.at)), seen.node.into());
        (table.peer, table.tier) =
            (seen.effect.peer(), u8::from(point.is_repeated && !point.is_commit()));
        match &seen.effect {
            // The other faults are those of the first message.
            PointEffect::Message { .. } if point.is_midway => {
                table.add_crashes_before(point, Name::CrashInBroadcast, 0);
            }
            PointEffect::Message { to, nth } => table.add_message_faults(point, *to, *nth),
            PointEffect::Request { .. } => table.add_bad_replies(point),
            PointEffect::Reply { caller, request, nth, .. } => {
                match caller {
                    Some(caller) => table.add_caller_faults(point, *caller),
                    None => table.add_interruptions(point),
                }
                (table.victim, table.peer, table.when) =
                    (seen.node.into(), *caller, When::At(seen.at));
                // With a kind of request, the step would count only the replies to those.
                table.add_lost_replies(*caller, request.as_deref().filter(|_| *nth == 1), *nth);
                table.add_bad_replies(point);
            }
            PointEffect::Answer => {
                table.add_crashes_before(point, Name::CrashBeforeResponse, 1);
                let to = cluster.servers().find(|it| *it != seen.node).unwrap_or(seen.node).into();
                table.add(Name::Retry, 0, Brief, Fault::Retry { client: ClientId(0), to });
                table.add_interruptions(point);
            }
            PointEffect::Disk { call, file, nth_of_file, nth_of_disk, has_cut } => {
                if *has_cut {
                    table.add_torn_truncation(point, file.as_deref(), *nth_of_file);
                }
                table.add_outages_at_disk(point, *call, file.as_deref(), *nth_of_file);
                table.add_disk_errors(*call, *nth_of_disk);
            }
            &PointEffect::Call { call, nth, can_be_short } => {
                table.add_call_faults(point, faults_of_call(call, nth, can_be_short));
            }
            PointEffect::UnsyncedCut => {
                table.when = When::At(seen.at + Duration::from_micros(1));
                let (node, pages) = (table.victim.clone(), KeptPages::TORN_TRUNCATIONS.and_zeros());
                let fault = Fault::PowerLossKeepingPages { node, point: None, pages };
                table.add(Name::TornTruncation, 1, Brief, fault);
            }
            PointEffect::Ownership => {
                // The grant waits for the node, and meanwhile others can take over.
                table.add_outage(Name::PauseOfOwner, 0, Long, Pauses);
                if cluster.lengths.of(Longest) > cluster.lengths.of(Long) {
                    table.add_outage(Name::PauseOfOwner, 0, Longest, Pauses);
                }
            }
            PointEffect::Connection { to } => table.add_connection_faults(seen.node, *to),
            PointEffect::Timer { closes } => table.add_timer_faults(point, *closes),
        }
        if let Some(base) = point.longer_base {
            table.add_lags(base);
        }
        let is_in_upkeep = point.longer_base.is_some() || point.is_in_recovery;
        table.entries.iter_mut().for_each(|entry| entry.is_in_upkeep = is_in_upkeep);
        table.entries
    }

    /// A power loss or a crash of the sender, right after this message.
    pub(super) fn after_message(cluster: &'a Cluster<Op>, point: &Point) -> Vec<Injection> {
        let seen = &point.seen;
        let mut table = Table::new(cluster, (point.base, When::At(seen.at)), seen.node.into());
        table.add_crashes_after(seen.at, 0);
        table.entries.truncate(1);
        table.entries
    }

    fn add(&mut self, name: Name, tier: u8, span: Span, fault: Fault) {
        self.add_together(name, tier, span, vec![fault]);
    }

    fn add_outage(&mut self, name: Name, tier: u8, span: Span, kind: FaultKind) {
        if kind != Partitions || self.cluster.shape.nodes > 1 {
            self.add(name, tier, span, outage(kind, self.victim.clone()));
        }
    }

    /// Adds faults that begin together, if the fault model allows all of them.
    fn add_together(&mut self, name: Name, tier: u8, span: Span, faults: Vec<Fault>) {
        if faults.is_empty() || !faults.iter().all(|fault| self.cluster.allows(fault)) {
            return;
        }
        let mut ends = Vec::new();
        for end in faults.iter().flat_map(|fault| self.ends_of(fault)) {
            if !ends.contains(&end) {
                ends.push(end);
            }
        }
        let Table { base, when, peer, is_at_rest, .. } = *self;
        let (tier, victim) = (self.tier + tier, self.victim.clone());
        let mut entry = Injection {
            name,
            tier,
            base,
            when,
            faults,
            ends,
            span,
            victim,
            peer,
            is_at_rest,
            is_quiet: false,
            is_overtaken: false,
            is_in_upkeep: false,
            unanswered_for: None,
            late_node: None,
            crosses_timer_for: None,
        };
        // A supervisor restarts a program at once.
        entry.is_quiet = entry.is_down() && span == Brief;
        self.entries.push(entry);
    }

    /// The steps that end a fault. After a fault of its disk, a node restarts before a snapshot can repair its files.
    fn ends_of(&self, fault: &Fault) -> Vec<Fault> {
        let cluster = self.cluster;
        let claim = &cluster.shape.claim;
        let node = fault.targets().first().map_or(self.victim.clone(), |it| (*it).clone());
        // It is unknown which node had a role.
        let nodes = node_of(&node).map_or_else(|| cluster.nodes().collect(), |id| vec![id]);
        let at_each = |end: &dyn Fn(Target) -> Option<Fault>| -> Vec<Fault> {
            nodes.iter().filter_map(|id| end((*id).into())).collect()
        };
        match fault {
            Fault::Disk { .. } | Fault::FileDamage { .. } => {
                // A failed write is missing anyway, and a power loss could undo the node's reaction to the error.
                let kinds = match fault {
                    Fault::Disk { what, .. } if what.aimed_call() == Some(DiskCall::Write) => {
                        [Crashes, PowerLoss, Stops]
                    }
                    _ => [PowerLoss, Crashes, Stops],
                };
                let outages = kinds.map(|kind| outage(kind, node.clone()));
                let is_allowed = |it: &Fault| cluster.allows(it) && *cluster.shape.faults.end() > 1;
                let down = outages.into_iter().find(is_allowed).filter(|_| node == self.victim);
                [
                    at_each(&|node| Some(Fault::Mend { node })),
                    Vec::from_iter(down),
                    at_each(&|node| Some(Fault::Restart { node })),
                ]
                .concat()
            }
            Fault::Region { what: RegionFault::Crash | RegionFault::PowerLoss, .. } => {
                at_each(&|node| Some(Fault::Region { node, what: RegionFault::Restart }))
            }
            Fault::Act { name, .. } if claim.action(name).is_none_or(|it| !it.has_undo) => {
                Vec::new()
            }
            _ if fault.as_version_change().is_some()
                && claim.disturbances().iter().any(|it| it.name == DOWNGRADES) =>
            {
                vec![Fault::version_change(node, false)]
            }
            _ => at_each(&|node| end_of(fault, node)),
        }
    }

    fn add_outages(&mut self) {
        let lengths = &self.cluster.lengths;
        self.add_outage(Name::Isolation, 0, Long, Partitions);
        for (name, kind) in [
            (Name::LongCrash, Crashes),
            (Name::LongPowerLoss, PowerLoss),
            (Name::Pause, Pauses),
            (Name::LongStop, Stops),
        ] {
            let is_first = self.cluster.representatives.first() == Some(&self.victim);
            self.add_outage(name, u8::from(!is_first && kind != Crashes), Long, kind);
        }
        if lengths.of(Longest) > lengths.of(Long) {
            for (tier, kind) in
                [(0, Partitions), (1, Crashes), (1, Pauses), (2, PowerLoss), (2, Stops)]
            {
                self.add_outage(Name::LongestOutage, tier, Longest, kind);
            }
        }
        self.add_outage(Name::BriefIsolation, 1, Brief, Partitions);
        for (name, kind) in [
            (Name::Restart, Crashes),
            (Name::Reboot, PowerLoss),
            (Name::Stop, Stops),
            (Name::BriefPause, Pauses),
        ] {
            self.add_outage(name, 1, Brief, kind);
        }
        if !self.cluster.shape.claim.regions.sizes.is_empty() {
            for what in [RegionFault::Isolate, RegionFault::Crash, RegionFault::PowerLoss] {
                self.add(
                    Name::OutageOfRegion,
                    0,
                    Long,
                    Fault::Region { node: self.victim.clone(), what },
                );
            }
        }
    }

    fn add_machine_faults(&mut self) {
        let (cluster, node) = (self.cluster, self.victim.clone());
        let (long, lasts) = (cluster.lengths.of(Long), cluster.lengths.with_requests(Long));
        let disk = |what| Fault::Disk { node: node.clone(), what };
        self.add(Name::SlowDisk, 0, Long, disk(DiskFault::Slow { by: lasts, lasts }));
        if cluster.representatives.first() == Some(&node) {
            // A response can overtake these syncs.
            let by = (cluster.shape.timing.client_timeout / 5).min(cluster.lengths.soon * 6);
            let what = DiskFault::Slow { by, lasts };
            let all =
                cluster.members().take(LINKS_MAX).map(|id| Fault::Disk { node: id.into(), what });
            self.add_together(Name::SlowDisks, 1, Brief, all.collect());
        }
        self.add(
            Name::SlowNode,
            1,
            Long,
            Fault::Slow { node: node.clone(), by: cluster.lengths.soon, lasts },
        );
        self.add(Name::FullDisk, 0, Brief, disk(DiskFault::Full { lasts, kept_percent: 0 }));
        self.add(Name::LyingDisk, 0, Brief, disk(DiskFault::Lies { lasts }));
        self.add(Name::ClockJump, 0, Brief, Fault::Hurry { node: node.clone(), by: long });
        let clocks = [
            ClockFault::Drifts { percent: 300 },
            ClockFault::Drifts { percent: -90 },
            ClockFault::Freezes { lasts },
        ];
        for (tier, what) in [0, 1, 1].into_iter().zip(clocks) {
            self.add(Name::WrongClock, tier, Long, Fault::Clock { node: node.clone(), what });
        }
        if cluster.serves(&node) {
            for (tier, by) in [(0, Duration::ZERO), (1, cluster.lengths.soon * 4)] {
                self.add(
                    Name::DoubledRequest,
                    tier,
                    Brief,
                    Fault::DoubleRequest { nth: 1, client: ClientId(0), by },
                );
            }
        }
    }

    fn add_thread_delays(&mut self) {
        let (by, every) = (THREAD_DELAY, LOCK_GROUPS);
        let lasts = by * (4 * READ_INTERVALS + 2 * OVERTAKERS);
        let applies = self.cluster.has_locks && self.cluster.serves(&self.victim);
        for nth in (1..=every).filter(|_| applies) {
            let fault = Fault::Stall { node: self.victim.clone(), nth, every, by, lasts };
            self.add(Name::ThreadDelay, 0, Brief, fault);
        }
    }

    fn peers(&self) -> Vec<Target> {
        let members = self.cluster.members().map(Target::Node);
        members.filter(|it| *it != self.victim).take(LINKS_MAX).collect()
    }

    /// Adds faults of the node's links in one direction.
    fn add_link_faults(&mut self) {
        let (cluster, node, peers) = (self.cluster, self.victim.clone(), self.peers());
        let lasts = cluster.lengths.with_requests(Long);
        for (tier, is_outgoing) in [(0, true), (1, false)] {
            let each = |fault: &dyn Fn(Target, Target) -> Fault| -> Vec<Fault> {
                let link = |peer: &Target| {
                    if is_outgoing {
                        fault(node.clone(), peer.clone())
                    } else {
                        fault(peer.clone(), node.clone())
                    }
                };
                peers.iter().map(link).collect()
            };
            self.add_together(
                Name::OneWayIsolation,
                1,
                Long,
                each(&|from, to| Fault::Cut { from, to, both: false }),
            );
            self.add_together(
                Name::HeldLinks,
                tier,
                Long,
                each(&|from, to| Fault::Hold { from, to }),
            );
            // Such a fault acts only on a link with traffic, so it hits one link.
            let Some((from, to)) = peers.first().map(|peer| {
                if is_outgoing {
                    (node.clone(), peer.clone())
                } else {
                    (peer.clone(), node.clone())
                }
            }) else {
                return;
            };
            for (name, what) in [
                (Name::LossyLink, LinkFault::Loses { ratio: Ratio::new(1, 2) }),
                (Name::LateLink, LinkFault::Late { by: cluster.lengths.of(Late) }),
                (
                    Name::CongestedLink,
                    LinkFault::Narrow { per_second: 5, queue: 2, overflow: Overflow::DropNewest },
                ),
            ] {
                self.add(
                    name,
                    tier,
                    Long,
                    Fault::Link { from: from.clone(), to: to.clone(), what, lasts },
                );
            }
        }
    }

    /// Adds faults of the node's link to one node of each class.
    fn add_faults_of_one_link(&mut self) {
        let (cluster, node, peers) = (self.cluster, self.victim.clone(), self.peers());
        let mut known = std::collections::BTreeSet::new();
        for to in peers
            .iter()
            .filter(|it| known.insert(node_of(it).map(|id| cluster.classes.get(id.index()))))
        {
            let (from, to) = (node.clone(), to.clone());
            if peers.len() > 1 {
                self.add(
                    Name::CutLink,
                    1,
                    Brief,
                    Fault::Cut { from: from.clone(), to: to.clone(), both: false },
                );
                self.add(
                    Name::LongCutLink,
                    1,
                    Long,
                    Fault::Cut { from: from.clone(), to: to.clone(), both: true },
                );
            }
            self.add(
                Name::OldMessages,
                1,
                Brief,
                Fault::Echo { from: from.clone(), to: to.clone() },
            );
            if cluster.shape.claim.has_link_resets() {
                self.add(Name::ResetLink, 0, Brief, Fault::ResetLink { from, to });
            }
        }
    }

    fn add_damage(&mut self) {
        let claim = &self.cluster.shape.claim;
        let all = DamageKind::ALL.map(|kind| (kind, None));
        let damages = if claim.damages.is_empty() { &all[..] } else { &claim.damages };
        for (kind, files) in damages.iter().filter(|_| claim.includes(Damage)) {
            let forms = [
                DiskFault::Wiped,
                DiskFault::Reverted,
                DiskFault::Tears,
                DiskFault::Misdirects,
                DiskFault::Loses { file: 1 },
                DiskFault::Loses { file: 2 },
                DiskFault::Flips { bit: 100 },
            ];
            for what in forms.into_iter().filter(|it| DamageKind::of(*it) == Some(*kind)) {
                let node = self.victim.clone();
                self.add(
                    Name::Damage,
                    0,
                    Brief,
                    match files.clone() {
                        Some(files) => Fault::FileDamage { node, what, files },
                        None => Fault::Disk { node, what },
                    },
                );
            }
        }
    }

    fn add_crashes_before(&mut self, point: &Point, name: Name, tier: u8) {
        let Some(crash_point) = point.seen.crash_point else { return };
        let (node, point) = (self.victim.clone(), Some(crash_point));
        self.add(name, tier, Brief, Fault::Crash { node: node.clone(), point });
        self.add(
            Name::LongCrashAtEffect,
            tier + 1,
            Long,
            Fault::Crash { node: node.clone(), point },
        );
        self.add(
            Name::PowerLossAtEffect,
            tier + 1,
            Brief,
            Fault::PowerLoss { node, point, kept_percent: 0 },
        );
    }

    /// Takes the node down once it has sent something that others rely on.
    fn add_crashes_after(&mut self, at: Time, tier: u8) {
        let when = std::mem::replace(&mut self.when, When::At(at + Duration::from_micros(1)));
        self.add_outage(Name::PowerLossAfterMessage, tier, Brief, PowerLoss);
        self.add_outage(Name::CrashAfterMessage, tier + 1, Brief, Crashes);
        self.when = when;
    }

    fn add_message_faults(&mut self, point: &Point, receiver: NodeId, nth: u32) {
        let lengths = &self.cluster.lengths;
        let (from, to) = (self.victim.clone(), Target::Node(receiver));
        let link = || (from.clone(), to.clone());
        self.add_crashes_before(point, Name::CrashBeforeMessage, 1);
        self.add_crashes_after(point.seen.at, 1);
        // The node has got the input that causes the message, and the message is lost on its way.
        let sent = When::At(point.seen.at + Duration::from_micros(1));
        let (entries, when) = (self.entries.len(), std::mem::replace(&mut self.when, sent));
        self.add_outage(Name::QuietIsolationAtMessage, 0, Long, Partitions);
        self.when = when;
        self.entries[entries..].iter_mut().for_each(|entry| entry.is_quiet = true);
        self.add_outage(Name::IsolationAtMessage, 1, Long, Partitions);
        self.add_outage(Name::PauseBeforeMessage, 2, Long, Pauses);
        // TCP hides most faults of single packets.
        let tier = if self.cluster.has_kernel { 3 } else { 0 };
        let single = |fault: &dyn Fn(Target, Target) -> Fault| fault(from.clone(), to.clone());
        self.add(Name::LostMessage, tier, Brief, single(&|from, to| Fault::Drop { nth, from, to }));
        for (tier, span) in [(tier, Brief), (tier + 1, Long)] {
            let by = lengths.with_requests(span);
            self.add(
                Name::LateMessage,
                tier,
                span,
                single(&|from, to| Fault::Delay { nth, from, to, by }),
            );
            self.add(
                Name::DoubledMessage,
                tier,
                span,
                single(&|from, to| Fault::Double { nth, from, to, by }),
            );
        }
        self.add(
            Name::OvertakenMessage,
            tier,
            Brief,
            single(&|from, to| Fault::Swap { nth, from, to }),
        );
        self.add(
            Name::CorruptMessage,
            tier,
            Brief,
            single(&|from, to| Fault::Corrupt { nth, from, to, bit: 100 }),
        );
        self.add(Name::HeldMessage, 1, Long, single(&|from, to| Fault::Hold { from, to }));
        self.add(
            Name::CutAtMessage,
            2,
            Long,
            single(&|from, to| Fault::Cut { from, to, both: false }),
        );
        if self.cluster.has_kernel && self.cluster.shape.claim.has_link_resets() {
            let (from, to) = link();
            self.add(Name::ResetAtMessage, 1, Brief, Fault::ResetLink { from, to });
        }
        (self.victim, self.peer) = (to.clone(), Some(point.seen.node));
        self.add_outage(Name::CrashOfReceiver, 1, Brief, Crashes);
        self.add_outage(Name::PauseOfReceiver, 2, Long, Pauses);
        self.add_outage(Name::StopOfReceiver, 2, Brief, Stops);
    }

    fn add_lost_replies(&mut self, caller: Option<NodeId>, request: Option<&str>, nth: u32) {
        let (cluster, server) = (self.cluster, self.victim.clone());
        let lose = |loss| {
            let caller = caller.map_or(Caller::Clients, |node| Caller::Node(node.into()));
            Fault::Intercept(Box::new(Interception::new(
                nth,
                Some(server.clone()),
                caller,
                request.map(str::to_owned),
                loss,
            )))
        };
        let tier = u8::from(caller.is_none());
        for loss in ReplyLoss::claimed(&cluster.shape.claim, caller.is_none(), Duration::ZERO) {
            let block_for = |time: Duration| {
                let mut loss = loss;
                loss.blocks_for().into_iter().for_each(|lasts| *lasts = time);
                lose(loss)
            };
            let lengths = &cluster.lengths;
            match loss {
                ReplyLoss::Crash => {
                    self.add(Name::CrashOfServer, tier, Brief, lose(loss));
                    self.add(Name::LongCrashOfServer, 2, Long, lose(loss));
                }
                ReplyLoss::Reset => self.add(Name::ResetAtReply, tier, Brief, lose(loss)),
                _ if caller.is_some() => {
                    self.add(Name::LostReply, 0, Long, block_for(lengths.patience));
                    self.add(Name::LateReply, 1, Late, block_for(lengths.with_requests(Late)));
                }
                _ => self.add(Name::LostResponse, 2, Late, block_for(lengths.with_requests(Long))),
            }
        }
    }

    fn add_bad_replies(&mut self, point: &Point) {
        for (name, tier, span, fault) in super::bad_replies::list(self.cluster, point) {
            self.add(name, tier, span, fault);
        }
    }

    /// The server has done its work, and the caller never acts on the reply, or much later.
    fn add_caller_faults(&mut self, point: &Point, caller: NodeId) {
        self.add_crashes_after(point.seen.at, 1);
        (self.victim, self.peer) = (caller.into(), Some(point.seen.node));
        self.add_outage(Name::CrashOfCaller, 0, Brief, Crashes);
        self.add_outage(Name::PauseOfCaller, 0, Long, Pauses);
        self.add_outage(Name::PowerLossOfCaller, 1, Brief, PowerLoss);
        self.add_outage(Name::StopOfCaller, 1, Brief, Stops);
        self.add_outage(Name::LongCrashOfCaller, 2, Long, Crashes);
        let lengths = &self.cluster.lengths;
        if lengths.of(Longest) > lengths.of(Long) {
            self.add_outage(Name::LongestPauseOfCaller, 1, Longest, Pauses);
        }
        // The link is only late for a moment, so the effects of a conflicting write arrive first.
        let (from, to) = (point.seen.node.into(), caller.into());
        let what = LinkFault::Late { by: lengths.with_requests(Brief) };
        self.add(Name::OvertakenReply, 1, Brief, Fault::Link { from, to, what, lasts: MOMENT });
    }

    /// Stops or pauses a node that is about to respond to a client.
    fn add_interruptions(&mut self, point: &Point) {
        let at = point.seen.at;
        if self.cluster.has_kernel && at.since(point.began) > BEFORE_RESPONSE * 2 {
            self.when = When::At(Time::ZERO + at.since(Time::ZERO + BEFORE_RESPONSE));
        }
        self.add_outage(Name::StopDuringRequest, 0, Brief, Stops);
        self.add_outage(Name::PauseDuringRequest, 1, Long, Pauses);
    }

    /// Lets the node fall behind while the writes of this base go on, so that it may need a snapshot.
    fn add_lags(&mut self, base: usize) {
        let (lasts, entries) = (self.cluster.lengths.with_requests(Long), self.entries.len());
        let what = DiskFault::Slow { by: self.cluster.lengths.of(Long) / 5, lasts };
        self.base = base;
        self.add(Name::LaggingDisk, 0, Long, Fault::Disk { node: self.victim.clone(), what });
        // The node must catch up without the help of a restart.
        self.entries[entries..].iter_mut().for_each(|entry| entry.ends.clear());
        // The writes go to the main node, so that one must stay up.
        if self.cluster.serves(&self.victim)
            && self.cluster.representatives.first() != Some(&self.victim)
        {
            self.add_outage(Name::LaggingNode, 0, Long, Crashes);
        }
        self.add_outage(Name::LaggingNode, 1, Long, Partitions);
    }

    /// Ends a new connection before the first system call of one of its ends.
    fn add_connection_faults(&mut self, client: NodeId, server: NodeId) {
        for (late, other) in [(server, client), (client, server)] {
            let entries = self.entries.len();
            (self.victim, self.peer) = (other.into(), Some(late));
            match self.cluster.shape.claim.has_link_resets() {
                true => {
                    let reset = Fault::ResetLink { from: other.into(), to: late.into() };
                    self.add(Name::ResetOfNewConnection, 1, Brief, reset);
                }
                false => self.add_outage(Name::ResetOfNewConnection, 2, Brief, Crashes),
            }
            self.entries[entries..].iter_mut().for_each(|entry| entry.late_node = Some(late));
        }
    }

    /// Lets a request arrive just as a timer expires. If that closes a connection, its other end learns of it too late.
    fn add_timer_faults(&mut self, point: &Point, closes: Option<NodeId>) {
        let (node, time) = (self.victim.clone(), self.cluster.lengths.soon * CLOSE_FACTOR);
        if let Some(peer) = closes {
            let (from, to, what) = (node.clone(), Target::Node(peer), LinkFault::Late { by: time });
            self.add(
                Name::RequestAtClose,
                0,
                Brief,
                Fault::Link { from: from.clone(), to: to.clone(), what, lasts: MOMENT },
            );
            self.add(Name::RequestAtClose, 0, Brief, Fault::Hold { from, to });
        }
        if point.seen.at.since(point.began) > BEFORE_TIMER {
            self.when = When::At(Time::ZERO + point.seen.at.since(Time::ZERO + BEFORE_TIMER));
            let late = Fault::WakeLate { node, by: BEFORE_TIMER + MOMENT, lasts: BEFORE_TIMER * 2 };
            self.add(Name::RequestAtTimer, 1 + u8::from(closes.is_none()), Brief, late);
        }
        self.entries.iter_mut().for_each(|entry| entry.crosses_timer_for = Some(time));
    }

    /// The power fails just before this sync.
    fn add_torn_truncation(&mut self, point: &Point, file: Option<&str>, nth: u32) {
        let (node, pages) = (self.victim.clone(), KeptPages::TORN_TRUNCATIONS);
        let fault = match (file, point.seen.crash_point) {
            (Some(name), _) => {
                let point =
                    FilePoint::new(false, FileCall::Syncs, FilePattern::new(name)).at_nth(nth);
                Fault::AtFile { node, point, kept: Some(KeptData::Pages(pages)) }
            }
            (None, None) => return,
            (None, point) => Fault::PowerLossKeepingPages { node, point, pages },
        };
        self.add(Name::TornTruncation, 0, Brief, fault);
    }

    fn add_outages_at_disk(&mut self, point: &Point, call: FileCall, file: Option<&str>, nth: u32) {
        let node = self.victim.clone();
        if let Some(name) = file {
            let faults = file_faults(&Seen::File(call, name.to_owned()), &self.cluster.shape, 90);
            for (index, fault) in faults.into_iter().enumerate() {
                if let FileFault::Outage(is_after, kept) = fault {
                    let point = FilePoint::new(is_after, call, FilePattern::new(name)).at_nth(nth);
                    let tier = u8::from(call != FileCall::Syncs) + index.min(2) as u8;
                    self.add(
                        Name::OutageAtFile,
                        tier,
                        Brief,
                        Fault::AtFile { node: node.clone(), point, kept },
                    );
                }
            }
        } else if let Some(crash_point) = point.seen.crash_point {
            self.add_crashes_before(point, Name::CrashAtDisk, u8::from(call == FileCall::Writes));
            // A write that lacks only its end is most easily taken for a whole one.
            for kept_percent in [99, 50].into_iter().filter(|_| call == FileCall::Syncs) {
                self.add(
                    Name::TornWrite,
                    1,
                    Brief,
                    Fault::PowerLoss { node: node.clone(), point: Some(crash_point), kept_percent },
                );
            }
        }
    }

    /// A later write can repair the files, and a restart the node's memory. So each fault has a case without either.
    fn add_call_faults(&mut self, point: &Point, faults: Vec<(Name, DiskFault)>) {
        self.when = time_before(point);
        for (name, what) in faults {
            self.add_call_fault((name, 0), what, true);
            self.add_call_fault((name, 1), what, false);
        }
    }

    fn add_call_fault(&mut self, (name, tier): (Name, u8), what: DiskFault, is_quiet: bool) {
        let earlier = self.entries.len();
        self.add(name, tier, Brief, Fault::Disk { node: self.victim.clone(), what });
        for entry in &mut self.entries[earlier..] {
            entry.is_quiet = is_quiet;
            entry.ends.retain(|end| end.kind().is_none() || is_quiet != misleads_node(what));
        }
    }

    /// `nth` counts the calls of this kind at the instant of the step.
    fn add_disk_errors(&mut self, call: FileCall, nth: u32) {
        let call = match call {
            FileCall::Writes => DiskCall::Write,
            FileCall::Syncs => DiskCall::Sync,
            _ => return,
        };
        let node = self.victim.clone();
        let disk = |what| Fault::Disk { node: node.clone(), what };
        self.add(Name::DiskError, 0, Brief, disk(DiskFault::failure(nth, call, 0)));
        if call == DiskCall::Write {
            self.add(Name::PartialWrite, 1, Brief, disk(DiskFault::failure(nth, call, 50)));
        } else {
            let lasts = self.cluster.lengths.with_requests(Long);
            self.add(Name::SlowSync, 1, Long, disk(DiskFault::Slow { by: lasts, lasts }));
            if self.cluster.has_kernel {
                self.add_call_fault(
                    (Name::FailedCall(call), 0),
                    DiskFault::failure(nth, call, 0),
                    true,
                );
            }
        }
    }
}
