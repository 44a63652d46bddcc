//! Generates the schedules with which a search begins: the few that a tester would write first, as
//! far as the claim allows them. A slow system gets little more than these.

use super::faults::random_node;
use super::focus::route_requests;
use super::script::{BLACKOUTS, Script, allows_down, end_of_outage, hits_any_node, outage};
use super::timeouts::Timeouts;
use super::{CaseSource, CaseStyle, Shape};
use schism_core::fault::{DiskFault, Fault, FaultKind, Target};
use schism_core::schedule::{Anchor, Schedule, When};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use std::time::Duration;

/// A schedule that finds bugs in many systems.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Classic {
    /// The leader is lost, clients write to it and to its successor, and read from all nodes.
    Failover,
    /// All nodes go down as soon as a write is acknowledged.
    Blackout,
    /// The same while the disks are slow, so that an answer can overtake its sync.
    SlowDisk,
    /// The leader is paused until it has a successor, and finds a read when it continues.
    Pause,
    /// Like `Failover`, but beyond the longest timeout.
    LongOutage,
}

/// The kinds of fault that take a node away, the most useful first.
pub(super) const OUTAGES: [FaultKind; 5] = [
    FaultKind::Partitions,
    FaultKind::Crashes,
    FaultKind::PowerLoss,
    FaultKind::Stops,
    FaultKind::Pauses,
];
/// A run in real time waits only a few seconds for an election. Slower ones get a fixed time.
const AWAITED_ELECTION_MAX: Duration = Duration::from_millis(2_500);

/// The first of these kinds that may hit any node.
fn first_claimed(shape: &Shape, kinds: &[FaultKind]) -> Option<FaultKind> {
    kinds.iter().copied().find(|kind| hits_any_node(shape, *kind))
}

impl Classic {
    /// Maximum number of classics in a search.
    pub const MAX: u64 = 5;

    /// The classics that fit a claim, in the order in which they run.
    pub fn list(shape: &Shape, timeouts: &Timeouts) -> Vec<Classic> {
        let has = |kinds: &[FaultKind]| first_claimed(shape, kinds).is_some();
        let has_outage = shape.nodes > 1 && has(&OUTAGES);
        let outlasts_failover = timeouts.failover.is_some_and(|failover| {
            timeouts.longest().is_some_and(|longest| longest > failover * 2)
        });
        let all = [
            (Classic::Failover, has_outage),
            (Classic::Blackout, has(&BLACKOUTS)),
            (Classic::SlowDisk, has(&BLACKOUTS) && has(&[FaultKind::Slowness])),
            (Classic::Pause, shape.nodes > 1 && has(&[FaultKind::Pauses])),
            (Classic::LongOutage, has_outage && outlasts_failover),
        ];
        all.into_iter().filter(|(_, fits)| *fits).map(|(classic, _)| classic).collect()
    }

    /// Generates the schedule. It repeats its faults and adds requests until it has as many as the shape
    /// demands. `None` if it then has too many, or a fault that the runner cannot apply.
    pub fn generate<Op: Clone>(
        self,
        source: &CaseSource<'_, Op>,
        shape: &Shape,
        timeouts: &Timeouts,
        seed: Seed,
    ) -> Option<Schedule<Op>> {
        let write = |more| Plot::new(source, shape, timeouts, seed).write_classic(self, more);
        let missing = shape.operations.start().saturating_sub(write(0).script.operations);
        let Plot { script, longest_wait, .. } = write(missing);
        let mut steps = script.finish()?;
        if let CaseStyle::Focused(focus) = source.style {
            route_requests(&mut steps, (focus, source.operations.is_read), shape.nodes);
        }
        let mut schedule = source.without_noise(shape, seed, steps);
        if timeouts.are_long() {
            schedule.timing.settle += Duration::from_secs(longest_wait.as_secs());
        }
        super::ask_application(shape, &mut schedule);
        Some(schedule)
    }
}

/// A classic while it is written.
struct Plot<'a, Op> {
    script: Script<'a, Op>,
    timeouts: &'a Timeouts,
    /// The role that accepts writes, if the nodes have one.
    main_role: Option<&'static str>,
    /// The node that faults hit if there is no such role.
    victim: NodeId,
    longest_wait: Duration,
}

impl<'a, Op: Clone> Plot<'a, Op> {
    fn new(
        source: &'a CaseSource<'a, Op>,
        shape: &'a Shape,
        timeouts: &'a Timeouts,
        seed: Seed,
    ) -> Plot<'a, Op> {
        let main_role = source.main_role(shape);
        let when = match source.style {
            CaseStyle::Varied if main_role.is_some() => {
                When::On(Anchor::Elected(None), shape.timing.latency * 4)
            }
            CaseStyle::Varied => When::After(shape.timing.linger.min(Duration::from_millis(300))),
            _ => When::After(Duration::ZERO),
        };
        let mut script = Script::new(source, shape, seed.fork(1).draws());
        script.when = when;
        Plot { script, timeouts, main_role, victim: NodeId(1), longest_wait: Duration::ZERO }
    }

    /// Adds all steps. They begin with `more_requests` that the classic does not need.
    fn write_classic(mut self, classic: Classic, more_requests: u32) -> Self {
        for _ in 0..more_requests {
            let op = self.script.draw_operation();
            let to = random_node(self.script.shape.nodes, &mut self.script.draws).into();
            self.script.request(to, op);
            self.script.await_answer();
        }
        loop {
            self.write_and_read();
            match classic {
                Classic::Failover => self.failover(false),
                Classic::LongOutage => self.failover(true),
                Classic::Blackout => self.blackout(false),
                Classic::SlowDisk => self.blackout(true),
                Classic::Pause => self.pause(),
            }
            if self.script.faults >= *self.script.shape.faults.start() {
                return self;
            }
            self.script.when = When::After(self.recovery_time());
            self.victim = random_node(self.script.shape.nodes, &mut self.script.draws);
        }
    }

    fn failover(&mut self, is_long: bool) {
        let Some(kind) = first_claimed(self.script.shape, &OUTAGES) else { return };
        let node = self.target();
        self.script.begin([outage(kind, node.clone())]);
        if kind == FaultKind::Partitions {
            // The node may acknowledge this, and lose it later.
            self.script.write(node.clone());
        }
        // An operator replaces only a leader that is down.
        let has_operator = matches!(self.script.source.style,
            CaseStyle::Focused(focus) if focus.main_role.is_some() && !focus.holds_elections);
        let is_isolated = kind == FaultKind::Partitions && !is_long;
        if has_operator
            && is_isolated
            && self.script.faults < *self.script.shape.faults.end()
            && let Some(down) = first_claimed(self.script.shape, &BLACKOUTS)
        {
            self.script.await_answer();
            self.script.begin([outage(down, node)]);
            self.script.read_everywhere();
            self.script.await_answer();
            self.end(down);
            return self.end(kind);
        }
        self.await_successor(is_long);
        self.write_elsewhere();
        self.script.read_everywhere();
        self.script.when = When::After(self.round_trips());
        self.end(kind);
    }

    fn blackout(&mut self, has_slow_disks: bool) {
        let Some(kind) = first_claimed(self.script.shape, &BLACKOUTS) else { return };
        let may_hit_all = allows_down(self.script.shape, self.script.shape.nodes);
        let nodes = if may_hit_all { self.script.all_nodes() } else { vec![self.target()] };
        if has_slow_disks {
            let timeout = self.script.shape.timing.client_timeout;
            // In real time, it takes a while to end a node.
            let by = match self.script.source.style {
                CaseStyle::Varied => self.round_trips(),
                _ => Duration::from_millis(300),
            };
            let what = DiskFault::Slow { by: by.min(timeout / 5), lasts: timeout };
            self.script.begin(nodes.iter().map(|node| Fault::Disk { node: node.clone(), what }));
        }
        self.script.write(self.target());
        self.script.await_answer();
        self.script.begin(nodes.into_iter().map(|node| outage(kind, node)));
        // Messages that are on their way must not repair the loss.
        self.script.when = When::After(self.round_trips());
        self.end(kind);
    }

    fn pause(&mut self) {
        // A leader that is cut off does not hear of its successor before it handles the read.
        let isolates = first_claimed(self.script.shape, &[FaultKind::Partitions]).is_some()
            && self.script.faults + 2 <= *self.script.shape.faults.end();
        if isolates {
            self.script.begin([Fault::Isolate { node: self.target() }]);
        }
        self.script.begin([Fault::Pause { node: self.target() }]);
        self.await_successor(false);
        self.write_elsewhere();
        self.script.read_everywhere();
        self.script.when = When::After(self.round_trips());
        self.end(FaultKind::Pauses);
        if isolates {
            self.script.when = When::After(self.round_trips());
            self.end(FaultKind::Partitions);
        }
    }

    /// Waits for the next leader. If none is expected, or if `is_long`, waits beyond the longest timeout.
    fn await_successor(&mut self, is_long: bool) {
        let is_awaited = |time| !self.script.source.is_real_time || time <= AWAITED_ELECTION_MAX;
        let wait = match (self.timeouts.failover, self.timeouts.longest()) {
            (Some(failover), _) if !is_long && is_awaited(failover) => {
                self.longest_wait = self.longest_wait.max(failover);
                self.script.when = When::On(Anchor::Elected(None), self.round_trips());
                return;
            }
            (_, Some(longest)) => Duration::from_millis(longest.as_millis() as u64 * 3 / 2),
            (_, None) => self.recovery_time(),
        };
        self.longest_wait = self.longest_wait.max(wait);
        self.script.when = When::After(wait);
    }

    /// About the time that the cluster needs to notice a fault, or to recover from one.
    fn recovery_time(&self) -> Duration {
        let least = match self.script.source.style {
            CaseStyle::Focused(focus) => focus.longest_pause,
            _ => self.script.shape.timing.linger,
        };
        least.max(self.timeouts.main.unwrap_or_default() * 2).max(self.timeouts.startup)
    }

    /// The time for a few messages in a row.
    fn round_trips(&self) -> Duration {
        (self.script.shape.timing.latency * 6).max(Duration::from_millis(10))
    }

    /// Adds requests that succeed in a healthy cluster. They are evidence, and leave data to lose.
    fn write_and_read(&mut self) {
        self.script.write(self.target());
        self.script.await_answer();
        if !self.script.reads.is_empty() {
            self.script.read(self.target());
            self.script.await_answer();
        }
    }

    /// Adds a write for a node that has no fault.
    fn write_elsewhere(&mut self) {
        let next = NodeId(self.victim.0 % self.script.shape.nodes + 1);
        self.script.write(self.main_role.map_or(next.into(), |role| Target::Role(role.to_owned())));
        if self.timeouts.failover.is_some() || !self.script.source.is_real_time {
            self.script.await_answer();
        } else {
            // The write may get no answer, and its timeout is not worth waiting for.
            self.script.when = When::After(self.round_trips());
        }
    }

    /// Ends an outage. It is unknown which node had a role, so the steps name all nodes.
    fn end(&mut self, kind: FaultKind) {
        let nodes = self.script.all_nodes().into_iter();
        let mut ends: Vec<Fault> = nodes.map(|node| end_of_outage(kind, node)).collect();
        ends.dedup();
        ends.into_iter().for_each(|end| self.script.add(end));
    }

    fn target(&self) -> Target {
        self.main_role.map_or(self.victim.into(), |role| Target::Role(role.to_owned()))
    }
}
