//! The kinds of fault, and the claim: which kinds a system says it survives, and on how many nodes.
//! The simulator applies no fault that exceeds the claim.

use super::region::Regions;
use super::{ActionSet, Hazard, is_action_word};
use super::{
    DamageKind, DiskFault, FilePattern, HostFault, LINK_RESETS, NamedNode, is_version_change,
};
use schism_history::id::NodeId;
use schism_history::internal::text::DurationText;
use schism_history::time::micros;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

/// A claim: the system survives these kinds of fault, on at most this number of nodes at once.
/// Faults that are not claimed are not injected.
///
/// ```
/// use schism::Nemesis;
/// let claim = Nemesis::new().power_loss().partitions().down_at_most(1);
/// assert_eq!(claim.to_string(), "power-loss partitions down:1");
/// ```
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
pub struct Nemesis {
    kinds: u32,
    down_at_most: Option<u32>,
    damaged_at_most: Option<u32>,
    disturbances: Vec<Disturbance>,
    /// The roles to which some kinds are limited.
    roles: Vec<(FaultKind, String)>,
    /// The kinds and files to which damage is limited, if there are any.
    #[doc(hidden)]
    pub damages: Vec<(DamageKind, Option<FilePattern>)>,
    #[doc(hidden)]
    pub regions: Regions,
    #[doc(hidden)]
    pub survives_task_panics: bool,
    pub hazards: BTreeSet<Hazard>,
    /// The nodes of a target file with roles. Texts have their names in place of their numbers.
    #[doc(hidden)]
    pub named_nodes: Vec<NamedNode>,
    /// The actions that a target file has, whether they are claimed or not.
    #[doc(hidden)]
    pub actions: ActionSet,
}

impl Nemesis {
    /// The claim to survive no faults at all.
    pub const NONE: Nemesis = Nemesis {
        kinds: 0,
        down_at_most: None,
        damaged_at_most: None,
        disturbances: Vec::new(),
        roles: Vec::new(),
        damages: Vec::new(),
        regions: Regions::NONE,
        survives_task_panics: false,
        hazards: BTreeSet::new(),
        named_nodes: Vec::new(),
        actions: ActionSet { all: Vec::new(), initial_members: None, outsiders: Vec::new() },
    };

    /// An empty claim, to which kinds can be added.
    #[must_use]
    pub const fn new() -> Nemesis {
        Nemesis::NONE
    }

    /// Claims every kind of fault that an asynchronous system must survive if it recovers from
    /// crashes with honest disks, protects its messages with checksums and does not rely on clocks.
    ///
    /// [`FaultKind::DiskLies`], [`FaultKind::Damage`] and [`FaultKind::Corruption`] are left out
    /// because only a system with its own checksums survives them, [`FaultKind::Retries`] because
    /// it needs sessions that execute a request once, and [`FaultKind::Disturbances`] because they
    /// are the node's own. Add these one by one.
    #[must_use]
    pub fn everything() -> Nemesis {
        let all = FaultKind::ALL.into_iter().filter(|kind| kind.is_general());
        all.fold(Nemesis::new(), Nemesis::with)
    }

    /// Adds a kind to the claim.
    #[must_use]
    pub const fn with(mut self, kind: FaultKind) -> Nemesis {
        self.kinds |= kind.bit();
        self
    }

    /// Removes a kind from the claim.
    #[must_use]
    pub fn without(mut self, kind: FaultKind) -> Nemesis {
        self.kinds &= !kind.bit();
        self.roles.retain(|(limited, _)| *limited != kind);
        if kind == FaultKind::Disturbances {
            self.disturbances.clear();
        }
        if kind == FaultKind::Damage {
            self.damages.clear();
        }
        self
    }

    /// A claim without faults, which keeps the regions and [`Nemesis::task_panics`].
    #[must_use]
    pub fn without_faults(&self) -> Nemesis {
        let Nemesis { regions, survives_task_panics, named_nodes, .. } = self.clone();
        Nemesis { regions, survives_task_panics, named_nodes, ..Nemesis::NONE }
    }

    /// Adds a kind to the claim, but only for nodes with this role:
    /// `.only_of("gateway", FaultKind::Crashes)`. Call it again for further roles.
    #[must_use]
    pub fn only_of(mut self, role: &str, kind: FaultKind) -> Nemesis {
        self.roles.push((kind, one_word(role)));
        self.with(kind)
    }

    /// Claims that the system survives crashes between any two effects; what was written stays.
    #[must_use]
    #[doc(alias("kill", "bounce"))]
    pub const fn crashes(self) -> Nemesis {
        self.with(FaultKind::Crashes)
    }

    /// Claims that the system survives power loss, which leaves only a prefix of unsynced data.
    #[must_use]
    #[doc(alias("power_failure", "torn_write"))]
    pub const fn power_loss(self) -> Nemesis {
        self.with(FaultKind::PowerLoss)
    }

    /// Claims that the system survives requests to stop a process.
    #[must_use]
    pub const fn stops(self) -> Nemesis {
        self.with(FaultKind::Stops)
    }

    /// Claims that the system survives processes that freeze for some time.
    #[must_use]
    #[doc(alias("sigstop", "gc_pause"))]
    pub const fn pauses(self) -> Nemesis {
        self.with(FaultKind::Pauses)
    }

    /// Claims that the system survives cuts between groups, nodes, links and single directions.
    #[must_use]
    #[doc(alias("split_brain", "netsplit"))]
    pub const fn partitions(self) -> Nemesis {
        self.with(FaultKind::Partitions)
    }

    /// Claims that the system survives links that hold messages back and deliver them later.
    #[must_use]
    pub const fn holds(self) -> Nemesis {
        self.with(FaultKind::Holds)
    }

    /// Claims that the system survives lost messages.
    #[must_use]
    #[doc(alias("drop", "packet_loss"))]
    pub const fn loss(self) -> Nemesis {
        self.with(FaultKind::Loss)
    }

    /// Claims that the system survives late messages, which others overtake.
    #[must_use]
    pub const fn delays(self) -> Nemesis {
        self.with(FaultKind::Delays)
    }

    /// Claims that the system survives messages that arrive twice.
    #[must_use]
    #[doc(alias("duplicate", "duplication"))]
    pub const fn doubles(self) -> Nemesis {
        self.with(FaultKind::Doubles)
    }

    /// Claims that the system survives messages that wait until the next one has passed.
    #[must_use]
    #[doc(alias("reorder", "reordering"))]
    pub const fn overtaking(self) -> Nemesis {
        self.with(FaultKind::Overtaking)
    }

    /// Claims that the system survives links with little bandwidth, whose queues overflow.
    #[must_use]
    pub const fn congestion(self) -> Nemesis {
        self.with(FaultKind::Congestion)
    }

    /// Claims that the system survives messages with flipped bits. A message is lost if the codec
    /// notices; see [`Node::corrupt`](crate::node::Node::corrupt).
    #[must_use]
    pub const fn corruption(self) -> Nemesis {
        self.with(FaultKind::Corruption)
    }

    /// Claims that the system executes each request once, even if clients send it again, to other
    /// nodes too, or it arrives twice.
    #[must_use]
    pub const fn retries(self) -> Nemesis {
        self.with(FaultKind::Retries)
    }

    /// Claims that the system survives clocks that jump ahead, so that timers fire early.
    #[must_use]
    #[doc(alias("clock_jump", "clock_skew"))]
    pub const fn hurry(self) -> Nemesis {
        self.with(FaultKind::Hurry)
    }

    /// Claims that the system survives nodes and disks that are slow for some time.
    #[must_use]
    pub const fn slowness(self) -> Nemesis {
        self.with(FaultKind::Slowness)
    }

    /// Claims that the system survives failed writes and syncs, and full disks.
    #[must_use]
    pub const fn disk_errors(self) -> Nemesis {
        self.with(FaultKind::DiskErrors)
    }

    /// Claims that the system survives clocks that run at wrong speeds or stop.
    #[must_use]
    pub const fn clocks(self) -> Nemesis {
        self.with(FaultKind::Clocks)
    }

    /// Claims that the system survives disks that report data as durable that is not, on at most
    /// `nodes` nodes per run. This sets [`Nemesis::damaged_at_most`].
    #[must_use]
    pub const fn disk_lies(self, nodes: u32) -> Nemesis {
        self.with(FaultKind::DiskLies).damaged_at_most(nodes)
    }

    /// Claims that the system survives disks that lose or corrupt durable data, on at most `nodes`
    /// nodes per run. This sets [`Nemesis::damaged_at_most`].
    #[must_use]
    #[doc(alias("bit_rot", "disk_corruption"))]
    pub const fn damage(self, nodes: u32) -> Nemesis {
        self.with(FaultKind::Damage).damaged_at_most(nodes)
    }

    /// Claims damage, but only of this kind, and only in the files that match a [`FilePattern`], if there is
    /// one. Call it again for further kinds. Wiping and reverting always concern all files.
    #[must_use]
    pub fn only_damage(mut self, kind: DamageKind, files: Option<&str>) -> Nemesis {
        let damage = (kind, files.filter(|_| kind.hits_one_file()).map(FilePattern::new));
        if !self.damages.contains(&damage) {
            self.damages.push(damage);
        }
        self.with(FaultKind::Damage)
    }

    /// Limits the number of nodes per run whose disks may lie, or lose or corrupt durable data. The
    /// default is the largest minority.
    #[must_use]
    pub const fn damaged_at_most(mut self, nodes: u32) -> Nemesis {
        self.damaged_at_most = Some(nodes);
        self
    }

    /// Adds a disturbance that the node under test implements, with the range of arguments to
    /// choose from.
    #[must_use]
    #[doc(alias("custom_fault", "buggify"))]
    pub fn disturbance(mut self, name: &str, arguments: RangeInclusive<u64>) -> Nemesis {
        self.disturbances.push(Disturbance { name: one_word(name), arguments, is_lasting: false });
        self.with(FaultKind::Disturbances)
    }

    /// Adds a disturbance that lasts for some time. When it ends,
    /// [`Node::disturb`](crate::node::Node::disturb) is called with the argument 0, so the arguments start
    /// at 1.
    #[must_use]
    pub fn lasting_disturbance(self, name: &str, arguments: RangeInclusive<u64>) -> Nemesis {
        let (low, high) = (*arguments.start(), *arguments.end());
        let mut claim = self.disturbance(name, low.max(1)..=high.max(1));
        if let Some(new) = claim.disturbances.last_mut() {
            new.is_lasting = true;
        }
        claim
    }

    /// Adds a fault of the operating system, with the range of arguments to choose from:
    /// `.host_fault(HostFault::MemoryMb, 8..=64)`. Only tokio services and running systems have these.
    #[must_use]
    pub fn host_fault(self, fault: HostFault, arguments: RangeInclusive<u64>) -> Nemesis {
        let claim = self.retain_disturbances(|name| name != fault.name());
        if fault.is_lasting() {
            claim.lasting_disturbance(fault.name(), arguments)
        } else {
            claim.disturbance(fault.name(), arguments)
        }
    }

    /// Claims that the system survives name lookups that fail or take up to two seconds.
    #[must_use]
    pub fn lookups(self) -> Nemesis {
        self.host_fault(HostFault::LookupsFail, 1..=1).host_fault(HostFault::LookupsSlow, 1..=2_000)
    }

    /// Claims that the system survives nodes that move to new addresses, and lookups that return the
    /// old ones for some time.
    #[must_use]
    pub fn moves(self) -> Nemesis {
        self.host_fault(HostFault::NewAddress, 1..=1).host_fault(HostFault::LookupsStale, 1..=1)
    }

    /// Claims that the system survives connections that are refused or reset.
    #[must_use]
    pub fn connections(self) -> Nemesis {
        self.host_fault(HostFault::RefuseConnections, 1..=1)
            .host_fault(HostFault::ResetConnections, 1..=1)
    }

    /// Claims that the system survives the reset of the connections between two nodes, while all others stay.
    #[must_use]
    pub fn link_resets(self) -> Nemesis {
        self.retain_disturbances(|name| name != LINK_RESETS).disturbance(LINK_RESETS, 1..=1)
    }

    /// Claims that a tokio service survives a panic that ends only a task or a thread. Without this,
    /// any panic fails the run.
    #[must_use]
    pub const fn task_panics(mut self) -> Nemesis {
        self.survives_task_panics = true;
        self
    }

    /// Groups the nodes into regions of these sizes, from `n1` on; further nodes form one more.
    /// Messages between regions take `latency` longer. Crashes, power losses and isolations can then
    /// hit a whole region, and [`Nemesis::down_at_most`] counts regions instead of nodes.
    #[must_use]
    pub fn regions(mut self, sizes: &[u32], latency: Duration) -> Nemesis {
        let sizes: Vec<u32> = sizes.iter().copied().filter(|size| *size > 0).collect();
        self.regions = if sizes.is_empty() { Regions::NONE } else { Regions { sizes, latency } };
        self
    }

    /// The latency that a message has in addition because its nodes are in different regions.
    #[inline]
    #[must_use]
    pub fn region_latency(&self, from: NodeId, to: NodeId) -> Duration {
        let is_near = self.regions.sizes.is_empty() || self.regions.are_together(from, to);
        if is_near { Duration::ZERO } else { self.regions.latency }
    }

    /// Limits the number of nodes that may be down at once: crashed, stopped, without power or
    /// paused. The default is no limit.
    #[must_use]
    pub const fn down_at_most(mut self, nodes: u32) -> Nemesis {
        self.down_at_most = Some(nodes);
        self
    }

    /// Whether the claim names this kind.
    #[must_use]
    pub const fn includes(&self, kind: FaultKind) -> bool {
        self.kinds & kind.bit() != 0
    }

    /// The roles to which this kind is limited; none if it may hit all nodes.
    pub fn roles(&self, kind: FaultKind) -> impl Iterator<Item = &str> {
        let limited = self.roles.iter().filter(move |(limited, _)| *limited == kind);
        limited.map(|(_, role)| role.as_str())
    }

    /// Number of nodes that may be down at once; `None` means no limit.
    #[must_use]
    pub const fn down_limit(&self) -> Option<u32> {
        self.down_at_most
    }

    /// Number of nodes per run whose disks may lie, or lose or corrupt data; `None` means the
    /// default, the largest minority.
    #[must_use]
    pub const fn damage_limit(&self) -> Option<u32> {
        self.damaged_at_most
    }

    /// The smallest cluster for which the claim makes sense. If at most `k` nodes may be down or
    /// damaged, these must be a minority, so it has `2k + 1` nodes. Without a limit, all nodes may
    /// be down at once, and one node is enough.
    #[must_use]
    pub fn smallest_cluster(&self) -> u32 {
        let limit = self.down_at_most.max(self.damaged_at_most).unwrap_or(0);
        limit.saturating_mul(2).saturating_add(1)
    }

    /// The disturbances that the node under test implements.
    #[must_use]
    pub fn disturbances(&self) -> &[Disturbance] {
        &self.disturbances
    }

    /// The kinds that the claim names, in the order of [`FaultKind::ALL`].
    pub fn kinds(&self) -> impl Iterator<Item = FaultKind> + '_ {
        FaultKind::ALL.into_iter().filter(|kind| self.includes(*kind))
    }
}

#[doc(hidden)]
impl Nemesis {
    /// Removes the disturbances that `is_needed` does not select by their names.
    pub fn retain_disturbances(mut self, is_needed: impl Fn(&str) -> bool) -> Nemesis {
        self.disturbances.retain(|disturbance| is_needed(&disturbance.name));
        self
    }

    /// Whether damage is not limited to other kinds or files.
    pub fn allows_damage(&self, what: DiskFault, files: Option<&FilePattern>) -> bool {
        let allows = |(kind, claimed): &(DamageKind, Option<FilePattern>)| {
            DamageKind::of(what) == Some(*kind) && (claimed.is_none() || claimed.as_ref() == files)
        };
        self.damages.is_empty() || self.damages.iter().any(allows)
    }

    /// The words that limit damage, such as `damage:flips:*.wal`.
    pub fn damage_words(&self) -> Vec<String> {
        let word = |(kind, files): &(DamageKind, Option<FilePattern>)| match files {
            Some(files) => format!("damage:{}:{files}", kind.word()),
            None => format!("damage:{}", kind.word()),
        };
        self.damages.iter().map(word).collect()
    }

    /// Whether the claim has [`Nemesis::link_resets`].
    pub fn has_link_resets(&self) -> bool {
        self.disturbances.iter().any(|own| own.name == LINK_RESETS)
    }
}

impl fmt::Display for Nemesis {
    /// Writes the words that follow `survives` in a schedule's header; nothing if the claim is
    /// empty.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words: Vec<String> = Vec::new();
        // Each disturbance is written as `disturb:...`; the plain word is needed only if there is
        // none.
        let is_redundant =
            |kind: &FaultKind| *kind == FaultKind::Disturbances && !self.disturbances.is_empty();
        for kind in self.kinds().filter(|kind| !is_redundant(kind)) {
            let is_limited = kind == FaultKind::Damage && !self.damages.is_empty();
            if self.roles(kind).next().is_none() && !is_limited {
                words.push(kind.word().to_owned());
            }
            words.extend(self.roles(kind).map(|role| format!("{} of {role}", kind.word())));
        }
        words.extend(self.damage_words());
        for disturbance in &self.disturbances {
            let (low, high) = (disturbance.arguments.start(), disturbance.arguments.end());
            let lasting = if disturbance.is_lasting { ":lasting" } else { "" };
            let name = &disturbance.name;
            let is_plain = |fault: HostFault| {
                fault.is_lasting() == disturbance.is_lasting
                    && (fault.arguments(), *low, *high) == (1..=1, 1, 1)
            };
            let has_word = (is_version_change(name)
                || is_action_word(name)
                || [LINK_RESETS, super::BAD_REPLIES].contains(&&**name))
                && (*low, *high, lasting) == (1, 1, "");
            words.push(if has_word || HostFault::parse(name).is_some_and(is_plain) {
                name.clone()
            } else {
                format!("disturb:{name}:{low}..{high}{lasting}")
            });
        }
        words.extend(self.hazards.iter().map(|hazard| hazard.word().to_owned()));
        if self.survives_task_panics {
            words.push("task-panics".to_owned());
        }
        if !self.regions.sizes.is_empty() {
            let sizes: Vec<String> = self.regions.sizes.iter().map(u32::to_string).collect();
            words.push(match micros(self.regions.latency) {
                0 => format!("regions:{}", sizes.join("+")),
                latency => format!("regions:{}:{}", sizes.join("+"), DurationText(latency)),
            });
        }
        if let Some(limit) = self.down_at_most {
            words.push(format!("down:{limit}"));
        }
        if let Some(limit) = self.damaged_at_most {
            words.push(format!("damaged:{limit}"));
        }
        f.write_str(&words.join(" "))
    }
}

/// The words of a claim that name no [`FaultKind`] and no [`HostFault`], each with its meaning. Numbers are
/// examples.
pub const OTHER_CLAIM_WORDS: [(&str, &str); 19] = [
    ("lookups", "lookups-fail, and lookups-slow by up to 2 seconds"),
    ("moves", "new-address and lookups-stale"),
    ("connections", "refuse-connections and reset-connections"),
    ("link-resets", "the connections between two nodes are reset"),
    ("bad-replies", "a dependency answers with an error, slowly, or only in part"),
    ("actions", "an operator performs the actions of a target file"),
    ("action:compact", "only the action with this name"),
    ("remove-member", "a node of a target file is removed from its cluster, and added again"),
    ("upgrades", "a node of a target file starts again with the keys of [upgraded]"),
    ("downgrades", "an upgraded node goes back to its first version"),
    ("careless-actions", "actions also overlap, or name a node that is down"),
    ("former-members", "a node that has left starts again with its old data"),
    ("startup-faults", "faults also hit the cluster of a target file while it forms"),
    ("task-panics", "a tokio service survives a panic that ends only a task"),
    ("regions:2+1", "the nodes in each region; regions:2+1:40ms adds the latency between regions"),
    ("down:1", "at most this number of nodes is down at once"),
    ("damaged:1", "at most this number of nodes has a disk that lies or is damaged"),
    ("everything", "all faults that need no checksums, sessions or code of the node"),
    ("nothing", "no fault"),
];

/// Makes a name a single word, as schedules need it: `spike-storm` for `spike storm`.
pub(crate) fn one_word(name: &str) -> String {
    let is_separator = |c: char| c.is_whitespace() || matches!(c, ',' | ';' | '#');
    let words: Vec<&str> = name.split(is_separator).filter(|word| !word.is_empty()).collect();
    words.join("-")
}

/// A kind of fault that a claim can name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum FaultKind {
    /// Processes die.
    Crashes,
    /// Machines lose power.
    PowerLoss,
    /// Processes are asked to stop and exit.
    Stops,
    /// Processes freeze for some time.
    Pauses,
    /// Nodes cannot reach each other.
    Partitions,
    /// Links hold messages back and deliver them later, in order.
    Holds,
    /// Messages are lost.
    Loss,
    /// Messages are late.
    Delays,
    /// Messages arrive twice.
    Doubles,
    /// Messages wait until the next one on their link has passed.
    Overtaking,
    /// Links have little bandwidth, and their queues overflow.
    Congestion,
    /// Clocks jump ahead, so timers fire early.
    Hurry,
    /// Nodes or their disks are slow.
    Slowness,
    /// Disks report errors: a write or sync fails, or no space is left.
    DiskErrors,
    /// Clocks run at wrong speeds or stop.
    Clocks,
    /// Disks report data as durable that is not.
    DiskLies,
    /// Disks lose or corrupt durable data.
    Damage,
    /// Bits of messages are flipped in transit.
    Corruption,
    /// Client requests arrive more than once.
    Retries,
    /// Disturbances that the node under test implements itself.
    Disturbances,
}

impl FaultKind {
    /// All kinds, in the order that all listings use.
    pub const ALL: [FaultKind; 20] = [
        FaultKind::Crashes,
        FaultKind::PowerLoss,
        FaultKind::Stops,
        FaultKind::Pauses,
        FaultKind::Partitions,
        FaultKind::Holds,
        FaultKind::Loss,
        FaultKind::Delays,
        FaultKind::Doubles,
        FaultKind::Overtaking,
        FaultKind::Congestion,
        FaultKind::Hurry,
        FaultKind::Slowness,
        FaultKind::DiskErrors,
        FaultKind::Clocks,
        FaultKind::DiskLies,
        FaultKind::Damage,
        FaultKind::Corruption,
        FaultKind::Retries,
        FaultKind::Disturbances,
    ];

    /// The kinds that random noise uses, if the claim names them.
    pub const NOISE: [FaultKind; 4] =
        [FaultKind::Loss, FaultKind::Delays, FaultKind::Doubles, FaultKind::Overtaking];

    /// The word for this kind in schedules and on the command line.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            FaultKind::Crashes => "crashes",
            FaultKind::PowerLoss => "power-loss",
            FaultKind::Stops => "stops",
            FaultKind::Pauses => "pauses",
            FaultKind::Partitions => "partitions",
            FaultKind::Holds => "holds",
            FaultKind::Loss => "loss",
            FaultKind::Delays => "delays",
            FaultKind::Doubles => "doubles",
            FaultKind::Overtaking => "overtaking",
            FaultKind::Congestion => "congestion",
            FaultKind::Hurry => "hurry",
            FaultKind::Slowness => "slowness",
            FaultKind::DiskErrors => "disk-errors",
            FaultKind::Clocks => "clocks",
            FaultKind::DiskLies => "disk-lies",
            FaultKind::Damage => "damage",
            FaultKind::Corruption => "corruption",
            FaultKind::Retries => "retries",
            FaultKind::Disturbances => "disturbances",
        }
    }

    /// A one-sentence description of the real-world event behind this kind.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            FaultKind::Crashes => "a process crashes at any point; what it wrote stays",
            FaultKind::PowerLoss => "a machine loses power, and with it data that was not synced",
            FaultKind::Stops => "a process is asked to stop, and shuts down cleanly",
            FaultKind::Pauses => "a process pauses with its connections open, then resumes",
            FaultKind::Partitions => {
                "the network splits, in one or both directions, for good or on and off"
            }
            FaultKind::Holds => "a link holds its messages back and delivers them later, in order",
            FaultKind::Loss => "single messages, bursts, or a share of all messages are lost",
            FaultKind::Delays => "messages are delayed, and others overtake them",
            FaultKind::Doubles => "single messages arrive twice",
            FaultKind::Overtaking => "single messages are overtaken by the next one on their link",
            FaultKind::Congestion => "a link is congested: messages queue up, or are dropped",
            FaultKind::Hurry => "a node's clock jumps ahead, so its timers fire early",
            FaultKind::Slowness => "a node or its disk is slow",
            FaultKind::DiskErrors => "a call on a file fails or is short, or the disk is full",
            FaultKind::Clocks => "a node's clock runs fast, slow or unevenly, or stops",
            FaultKind::DiskLies => "a disk reports data as durable, but loses it with the power",
            FaultKind::Damage => {
                "a disk loses or corrupts durable data: torn, flipped, lost, wiped"
            }
            FaultKind::Corruption => {
                "a bit of a message flips; if a checksum notices, the message is lost"
            }
            FaultKind::Retries => "a client repeats a request, or a request arrives twice",
            FaultKind::Disturbances => "a fault that the tested node defines itself",
        }
    }

    /// Whether a system can survive this kind on any number of nodes at once without special
    /// protection. [`Nemesis::everything`](super::Nemesis::everything) consists of these kinds.
    #[must_use]
    pub const fn is_general(self) -> bool {
        !matches!(
            self,
            FaultKind::DiskLies
                | FaultKind::Damage
                | FaultKind::Corruption
                | FaultKind::Retries
                | FaultKind::Disturbances
        )
    }

    pub(crate) const fn bit(self) -> u32 {
        1 << self as u32
    }
}

/// A disturbance that the node under test implements, with the range of arguments that the
/// generator may choose.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Disturbance {
    /// The word in `disturb n2 spike-storm 10000`. [`Nemesis::disturbance`] replaces white space
    /// and `,`, `;` and `#`, which have a meaning in schedules, by `-`.
    pub name: String,
    /// The range of arguments to choose from.
    pub arguments: RangeInclusive<u64>,
    /// Whether it lasts for some time, and the node is told when it ends.
    pub is_lasting: bool,
}
