//! Writes the steps of a small case: its base run, its faults, and the requests that show their effects.

use super::base_runs::{Base, LATER_REQUESTS, step_of};
use super::cluster::{Cluster, node_of};
use super::covering::{POINTS_PER_ROW, Variant};
use super::injections::{Injection, OVERTAKERS, READ_INTERVALS, THREAD_DELAY};
use super::lengths::Span;
use super::workload::{Requests, Work};
use crate::generate::Routing;
use crate::generate::endings::{Ending, Move};
use crate::generate::episodes::set_duration;
use crate::generate::simple_faults::allows_down;
use crate::generate::swarm::takes_down;
use schism_core::fault::{Fault, FaultKind, OLDEST_LEADER, ReplyLoss, Target, TestKind};
use schism_core::schedule::{Action, Anchor, Step, When};
use std::time::Duration;

/// For programs, a step without a delay waits for the answer to the request before it.
const AT_ONCE: When = When::After(Duration::ZERO);
/// The time between steps that do not wait for each other.
const NEXT: When = When::After(Duration::from_millis(1));
/// The time between requests that are to arrive together.
const INSTANT: Duration = Duration::from_micros(1);
/// Maximum number of nodes that get a conflicting write, and the read after it.
const WRITERS_MAX: usize = 2;
const READERS_MAX: usize = 3;
/// Number of concurrent requests that occupy a pool of connections. Most pools have at most ten by default.
const CROWD: usize = 12;

/// A small case while it is written.
pub(super) struct Script<'a, Op> {
    cluster: &'a Cluster<Op>,
    pub base: &'a Base<Op>,
    pub steps: Vec<Step<Op>>,
    /// The steps that must act if the case is to count as covered.
    pub planned: Vec<usize>,
    /// When the next step happens.
    when: When,
    /// The writes that are left.
    conflicts: std::slice::Iter<'a, Work<Op>>,
    unrelated: std::slice::Iter<'a, Work<Op>>,
    /// The writes that a fault has met, each as the read that shows it, with its client and its node.
    own_reads: Vec<(Work<Op>, u32, Target)>,
}

impl<'a, Op: Clone> Script<'a, Op> {
    pub(super) fn new(cluster: &'a Cluster<Op>, base: &'a Base<Op>) -> Script<'a, Op> {
        let (conflicts, unrelated) =
            (base.workload.conflicts.iter(), base.workload.unrelated.iter());
        Script {
            cluster,
            base,
            steps: base.steps.clone(),
            planned: Vec::new(),
            when: AT_ONCE,
            conflicts,
            unrelated,
            own_reads: Vec::new(),
        }
    }

    /// Adds one fault at its point. After an earlier fault, its steps run beside those of that one.
    pub(super) fn single(&mut self, fault: &Injection, checks_availability: bool) {
        self.when = fault.when;
        self.begin(fault, Duration::ZERO);
        if let Some(time) = fault.crosses_timer_for {
            return self.cross_timer(fault, time);
        }
        self.give_work(fault);
        self.overwrite_unanswered_request(fault);
        match fault.is_overtaken {
            true => self.write_other_data(fault),
            false => self.conflict(fault),
        }
        if let Some(claim) = self.cluster.availability.clone().filter(|_| checks_availability) {
            self.push(Action::Fault(Fault::Available { claim, lasts: Duration::ZERO }));
            self.when = NEXT;
        }
        self.end(fault);
        self.ask_returned_node(fault);
    }

    /// Adds a long fault that a write and each kind of read meet. No step waits for a response, so the fault ends at about
    /// the same time whatever the kind and the variant of the write.
    pub(super) fn meet_fault(&mut self, fault: &Injection, all: &Requests<Op>, variant: Variant) {
        let lengths = &self.cluster.lengths;
        let (first, later) = (&all.writes[0], &all.writes[1..]);
        let (near, far) = (self.nearest_server(fault), self.other_servers(&fault.victim).remove(0));
        let is_up = !fault.is_down() || near != fault.victim;
        let to = if variant.is_near && is_up { self.nearest_writer(fault) } else { far.clone() };
        self.when = fault.when;
        self.send_then_wait(first.preparation.as_ref(), (0, &self.base.server), lengths.rest);
        // These reads fill the caches of the node.
        self.send_reads(all, (1, &near), lengths.soon);
        let load = if variant.is_busy { &all.load[..] } else { &[] };
        let lead = if self.cluster.focus.holds_elections { lengths.recovery } else { lengths.soon };
        // If no other node could take the requests, they come just before the fault.
        let is_alone = self.stops_only_server(fault);
        let span = lengths.of(fault.span);
        if !is_alone {
            let writes = (1 + load.len() + POINTS_PER_ROW) as u32;
            self.begin(fault, lead + lengths.soon * writes + lengths.recovery);
            self.when = When::After(lead);
        }
        self.send_then_wait((!variant.is_late).then_some(&first.work), (0, &to), lengths.soon);
        load.iter().for_each(|it| self.send_then_wait(Some(it), (2, &far), lengths.soon));
        for write in later {
            self.send_then_wait(write.preparation.as_ref(), (0, &far), lengths.soon);
        }
        self.wait(if is_alone { Duration::ZERO } else { span });
        self.send_then_wait(variant.is_late.then_some(&first.work), (0, &to), lengths.recovery);
        // A session guarantee concerns only the client that has written.
        self.send_reads(all, (0, &to), lengths.soon);
        if is_alone {
            self.begin(fault, Duration::ZERO);
            self.when = When::After(span);
        } else if is_up {
            let other = if to == far { self.as_affected(&near) } else { far };
            self.send_reads(all, (1, &other), lengths.soon);
        }
        self.end(fault);
    }

    /// Sends a write and each kind of read at each of these times after a fault, and reads again when all is over. The
    /// first writes have data of their own, so the most promising times come first.
    pub(super) fn meet_recovery(
        &mut self,
        fault: &Injection,
        all: &Requests<Op>,
        times: &[Duration],
    ) {
        let (near, to) =
            (self.as_affected(&self.nearest_server(fault)), self.nearest_writer(fault));
        let mut writes = Vec::from_iter(times.iter().zip(&all.writes[1..]));
        writes.sort_by_key(|(time, _)| **time);
        let mut elapsed = Duration::ZERO;
        for (time, write) in writes {
            let delay = time.saturating_sub(elapsed).max(INSTANT);
            self.when = When::After(delay);
            self.send_then_wait(Some(&write.work), (0, &to), INSTANT);
            self.send_reads(all, (1, &near), INSTANT);
            elapsed += delay + INSTANT * all.reads.len() as u32;
        }
        self.wait(self.cluster.lengths.recovery);
        self.send_reads(all, (0, &near), INSTANT);
    }

    fn send_reads(&mut self, all: &Requests<Op>, route: (u32, &Target), time: Duration) {
        all.reads.iter().for_each(|read| self.send_then_wait(Some(read), route, time));
    }

    /// Adds a request beyond the usual number of a case. The time passes with or without it.
    fn send_then_wait(
        &mut self,
        work: Option<&Work<Op>>,
        (client, to): (u32, &Target),
        time: Duration,
    ) {
        if let Some(work) = work {
            self.push_request(work, client, to.clone());
            self.when = AT_ONCE;
        }
        self.wait(time);
    }

    /// Postpones the next step.
    fn wait(&mut self, time: Duration) {
        match &mut self.when {
            When::At(at) => *at = *at + time,
            When::After(delay) | When::On(_, delay) => *delay += time,
        }
    }

    /// Gives the test commands after the base run their own random choices. Otherwise all cases would share a few.
    pub(super) fn seed_commands(&mut self, number: u64) {
        for step in &mut self.steps[self.base.steps.len()..] {
            if let Action::Fault(Fault::Run { seed, .. }) = &mut step.action {
                *seed = Some(number);
            }
        }
    }

    /// Sends a request while the node's timer expires, and reads afterwards.
    fn cross_timer(&mut self, fault: &Injection, time: Duration) {
        let (write, server) = (self.conflicts.next(), self.nearest_server(fault));
        self.when = NEXT;
        self.send(write.or(self.base.workload.read.as_ref()), 0, server.clone());
        self.when = When::After(time);
        self.end(fault);
        self.send(self.base.workload.read.as_ref(), 0, server);
    }

    /// Adds a fault that no request repairs, and then an ending.
    pub(super) fn with_ending(&mut self, fault: &Injection, ending: Ending) {
        let lengths = &self.cluster.lengths;
        self.when = fault.when;
        self.begin(fault, Duration::ZERO);
        self.give_work(fault);
        self.when = When::After(lengths.of(fault.span));
        // The restart after a fault of a disk is left to the ending.
        let ends = fault.ends.iter().filter(|end| end.kind().is_none());
        ends.for_each(|end| self.push(Action::Fault(end.clone())));
        let mut waited = Duration::ZERO;
        for step in ending.moves(&self.cluster.shape, fault.affected_node(), lengths.pace()) {
            if !waited.is_zero() {
                self.when = When::After(waited);
            }
            waited = match step {
                Move::Wait(time) => waited + time,
                Move::Write(_) => {
                    let write = self.unrelated.next();
                    if self.send(write, 0, self.nearest_server(fault)) {
                        Duration::ZERO
                    } else {
                        waited
                    }
                }
                Move::Fault(fault) => {
                    self.planned.extend(fault.kind().map(|_| self.steps.len()));
                    self.push(Action::Fault(fault));
                    Duration::ZERO
                }
            };
        }
    }

    /// Delays the threads of a node, and reads there while it applies a write that another node has acknowledged.
    /// Each lock delays only one thread, so the first reads use up the locks of readers.
    pub(super) fn overtake(&mut self, fault: &Injection) {
        let read = self.base.workload.read.as_ref();
        self.when = fault.when;
        self.begin(fault, Duration::ZERO);
        self.when = NEXT;
        for _ in 0..2 {
            self.send(read, 1, fault.victim.clone());
            self.when = When::After(THREAD_DELAY * READ_INTERVALS);
        }
        let (write, writer) = (self.conflicts.next(), self.other_servers(&fault.victim).remove(0));
        // A node that handles the write itself acknowledges it after its delays.
        let is_own = writer == fault.victim;
        if self.send(write, 0, writer) && !is_own {
            self.when = When::On(Anchor::Acked(self.steps.len() - 1), Duration::ZERO);
        }
        for client in 1..=OVERTAKERS {
            self.send(read, client, fault.victim.clone());
            self.when = When::After(THREAD_DELAY);
        }
    }

    /// Lets a server wake so late that a fault hits it before it answers a crowd of requests. An earlier crowd opens the
    /// connections of a pool, and spares them the check that a pool makes after an idle time.
    pub(super) fn leave_unanswered(&mut self, fault: &Injection, time: Duration) {
        let workload = &self.base.workload;
        let writes = Vec::from_iter(workload.conflicts.iter().chain(&workload.unrelated));
        let reads = Vec::from_iter(workload.read.iter().cycle().take(CROWD));
        let is_read = matches!(self.base.steps.last().map(|step| &step.action),
            Some(Action::Request { op, .. }) if (self.cluster.is_read)(op));
        let [earlier, unanswered]: [&[&Work<Op>]; 2] = match fault.base {
            // This base has the periodic requests, which need no client.
            0 => [&[], &[]],
            _ if self.has_commands() => [&writes, &writes],
            _ => [&reads, if is_read { &reads } else { &writes }],
        };
        self.when = fault.when;
        self.send_crowd(earlier);
        if !earlier.is_empty() {
            self.await_answer();
        }
        let (node, by) = (fault.victim.clone(), Fault::WAKE_DELAY_MAX);
        self.push(Action::Fault(Fault::WakeLate { node, by, lasts: time + by }));
        self.send_crowd(unanswered);
        self.when = When::After(time);
        self.begin(fault, Duration::ZERO);
        self.when = When::After(self.cluster.lengths.of(fault.span));
        self.end(fault);
    }

    /// Sends requests at once, each from another client. Only one serial test command can run at a time.
    fn send_crowd(&mut self, works: &[&Work<Op>]) {
        for (client, work) in (0..).zip(works.iter().take(CROWD)) {
            let when = std::mem::replace(&mut self.when, When::After(INSTANT));
            self.steps.push(step_of(when, work, (client, self.base.server.clone())));
            if matches!(work, Work::Command(it) if TestKind::of(it) != Some(TestKind::Parallel)) {
                return;
            }
        }
    }

    /// Adds a fault, and a second one while it lasts. If they cannot overlap, the second begins as the first ends. A
    /// quiet pair has no request between them.
    pub(super) fn pair(&mut self, first: &Injection, second: &Injection, is_quiet: bool) {
        let lengths = &self.cluster.lengths;
        let is_away = |it: &Injection| {
            it.kind().is_some_and(|kind| takes_down(kind) || kind == FaultKind::Pauses)
        };
        let is_same_node =
            first.victim == second.victim || first.faults.len() > 1 && first.is_down();
        let overlaps = match is_same_node {
            true => !first.is_down() && first.kind() != second.kind(),
            false => !is_away(first) || !is_away(second) || allows_down(&self.cluster.shape, 2),
        };
        self.when = first.when;
        self.begin(
            first,
            if overlaps { lengths.with_requests(second.span) } else { Duration::ZERO },
        );
        if !is_quiet {
            self.give_work(first);
        }
        if !overlaps {
            match is_quiet {
                true => self.when = When::After(lengths.of(first.span)),
                false => self.conflict(first),
            }
            self.end(first);
            if first.is_quiet && !first.is_down() && self.read_at_returned_node(first) {
                return self.add_second(first, second, false);
            }
        } else if !is_quiet && second.is_down() && self.cuts_off_appointed_leader(first) {
            // The leader may stop waiting for its followers, and acknowledge or show writes that it is about to lose.
            self.conflict(first);
        }
        // A write that a brief fault has only delayed gets its answer first.
        let awaits_write = overlaps && (first.span == Span::Brief || self.cluster.is_real_time);
        if !(awaits_write && first.is_at_rest && !is_quiet && self.await_answer()) {
            self.when = When::After(lengths.soon);
        }
        self.add_second(first, second, overlaps);
    }

    /// Adds the second fault of a pair. If it `overlaps` with the first, that ends afterwards.
    fn add_second(&mut self, first: &Injection, second: &Injection, overlaps: bool) {
        self.begin(second, Duration::ZERO);
        self.give_work(second);
        self.conflict(second);
        self.end(second);
        if overlaps {
            self.when = When::After(self.cluster.lengths.soon);
            self.end(first);
        }
        self.ask_returned_node(second);
    }

    /// Faults that end by themselves last `longer` than usual.
    fn begin(&mut self, injection: &Injection, longer: Duration) {
        if let Some(node) = injection.late_node {
            let soon = self.cluster.lengths.soon;
            self.push(Action::Fault(Fault::WakeLate {
                node: node.into(),
                by: soon * 2,
                lasts: soon,
            }));
            self.when = When::After(soon);
        }
        for mut fault in injection.faults.iter().cloned() {
            if !longer.is_zero() {
                set_duration(
                    &mut fault,
                    self.cluster.lengths.with_requests(injection.span) + longer,
                );
            }
            self.planned.push(self.steps.len());
            self.push(Action::Fault(fault));
        }
    }

    fn end(&mut self, injection: &Injection) {
        injection.ends.iter().for_each(|end| self.push(Action::Fault(end.clone())));
    }

    /// Sends the writes that a fault at rest is to meet. The affected node may acknowledge one, and lose it later.
    fn give_work(&mut self, fault: &Injection) {
        if !fault.is_at_rest || fault.is_quiet || self.stops_only_server(fault) {
            return;
        }
        let own =
            Some(fault.victim.clone()).filter(|it| self.cluster.serves(it) && !fault.is_down());
        let other = match fault.victim == self.base.server {
            true => self.other_servers(&fault.victim).into_iter().next().filter(|_| own.is_none()),
            false => Some(self.base.server.clone()),
        };
        for (client, to) in [0, 2].into_iter().zip(self.fan_out(own.into_iter().chain(other))) {
            let write = self.unrelated.next();
            if self.send(write, client, to.clone())
                && let Some(Work::Request(write)) = write
                && let Some(read) = (self.cluster.read_back)(write)
            {
                self.own_reads.push((Work::Request(read), client, to));
            }
        }
    }

    /// Reads and overwrites a value while the node that forwarded it still waits for the reply. Only then can a later
    /// read show that the node has repeated the request.
    fn overwrite_unanswered_request(&mut self, fault: &Injection) {
        let loses_reply = fault.span == Span::Long
            && matches!(&fault.faults[..], [Fault::Intercept(it)] if !matches!(it.loss, ReplyLoss::Reset | ReplyLoss::Crash | ReplyLoss::Pause(_)));
        let is_forwarded = fault.peer.is_some()
            && fault.peer == node_of(&self.base.server)
            && self.cluster.focus.routing != Routing::MainRole;
        if !loses_reply || !is_forwarded || self.has_commands() {
            return;
        }
        let other = match self.cluster.serves(&fault.victim) {
            true => fault.victim.clone(),
            false => self.other_servers(&self.base.server).remove(0),
        };
        let (read, write) = (self.base.workload.read.as_ref(), self.conflicts.next());
        // The node's timeout is not known, so neither request waits longer than it must.
        self.when = NEXT;
        self.send_and_await(read, 1, other.clone());
        self.send(write, 2, other);
    }

    /// Sends an unrelated write to another node, and waits for the span of a fault.
    fn write_other_data(&mut self, fault: &Injection) {
        let (lengths, write) = (&self.cluster.lengths, self.unrelated.next());
        self.when = When::After(lengths.soon);
        self.send(write, 1, self.other_servers(&self.base.server).remove(0));
        self.when = When::After(lengths.of(fault.span));
    }

    /// Waits for the span of a fault. Other nodes then get requests that conflict with that of the base run.
    fn conflict(&mut self, fault: &Injection) {
        let (lengths, read) = (&self.cluster.lengths, self.base.workload.read.as_ref());
        self.when = When::After(lengths.of(fault.span));
        if fault.is_quiet || self.stops_only_server(fault) {
            return;
        }
        // A session guarantee concerns only the client that has written.
        for (read, client, to) in std::mem::take(&mut self.own_reads) {
            self.send((fault.span != Span::Brief).then_some(&read), client, to);
        }
        let others = self.other_servers(&fault.victim);
        // The write would hide what the fault has lost.
        if let Some(to) = others.first().filter(|_| !self.has_commands()) {
            self.send_and_await(read, 1, to.clone());
        }
        let writes =
            if self.cluster.is_real_time || fault.span == Span::Brief { 1 } else { WRITERS_MAX };
        for to in self.fan_out(others.iter().cycle().take(writes).cloned()) {
            let write = self.conflicts.next();
            self.send_and_await(write, 1, to);
        }
        let affected = (self.cluster.serves(&fault.victim) && !fault.is_down())
            .then_some(self.as_affected(&fault.victim));
        let rest = self.cluster.servers().map(Target::Node).filter(|it| *it != fault.victim);
        let readers = if self.cluster.focus.routing == Routing::MainRole { 1 } else { READERS_MAX };
        for (client, to) in (1..).zip(self.fan_out(affected.into_iter().chain(rest).take(readers)))
        {
            self.send(read, client, to);
        }
        self.when = When::After(lengths.soon);
    }

    /// Sends a read to a node as it returns, and a write when it has had time to catch up.
    fn ask_returned_node(&mut self, fault: &Injection) {
        let (lengths, read) = (&self.cluster.lengths, self.base.workload.read.as_ref());
        // The messages of a late link may still be on their way.
        let is_of_link = matches!(fault.faults.first(), Some(Fault::Link { .. }));
        if fault.ends.is_empty() && fault.span == Span::Brief && !is_of_link {
            return;
        }
        let to = &self.nearest_server(fault);
        if self.read_at_returned_node(fault) {
            // The nodes may still disagree about the last write.
            let compares = fault.is_quiet && self.cluster.focus.routing != Routing::MainRole;
            let others = self.cluster.servers().map(Target::Node).filter(|it| compares && it != to);
            others.take(READERS_MAX - 1).for_each(|node| self.send_and_await(read, 1, node));
        }
        self.when = When::After(lengths.recovery);
        if self.cluster.has_kernel && !self.has_commands() && fault.is_down() {
            // The program may have refused the first read while it started.
            self.send_and_await(read, 1, to.clone());
        }
        let write = self.unrelated.next().or(read);
        self.send(write, 0, to.clone());
    }

    /// Returns `false` if the case has test commands, which choose their nodes themselves.
    fn read_at_returned_node(&mut self, fault: &Injection) -> bool {
        if self.has_commands() {
            return false;
        }
        let (to, soon) = (self.as_affected(&self.nearest_server(fault)), self.cluster.lengths.soon);
        self.when = if self.cluster.has_kernel { When::After(soon) } else { NEXT };
        self.send_and_await(self.base.workload.read.as_ref(), 1, to);
        true
    }

    /// The affected node, unless it takes no requests.
    fn nearest_server(&self, fault: &Injection) -> Target {
        if self.cluster.serves(&fault.victim) { &fault.victim } else { &self.base.server }.clone()
    }

    /// The nearest server, unless only others accept writes.
    fn nearest_writer(&self, fault: &Injection) -> Target {
        let (near, writers) = (self.nearest_server(fault), &self.cluster.writers);
        match writers.is_empty() || node_of(&near).is_none_or(|it| writers.contains(&it)) {
            true => self.as_affected(&near),
            false => self.base.server.clone(),
        }
    }

    /// The leader may have a successor by now.
    fn as_affected(&self, node: &Target) -> Target {
        let is_leader =
            self.cluster.role_of(node) == "leader" && self.cluster.focus.holds_elections;
        let is_named_by_role =
            node_of(node).is_none() || self.cluster.focus.routing == Routing::MainRole;
        if is_leader && is_named_by_role {
            Target::Role(OLDEST_LEADER.to_owned())
        } else {
            node.clone()
        }
    }

    /// The nodes that should get requests while this one has a fault, the best first.
    fn other_servers(&self, affected: &Target) -> Vec<Target> {
        let mut nodes: Vec<_> =
            self.cluster.servers().filter(|it| Some(*it) != node_of(affected)).collect();
        nodes.sort_by_key(|it| {
            (!self.cluster.writers.contains(it), Some(*it) == node_of(&self.base.server))
        });
        let mut all: Vec<Target> = self
            .cluster
            .main_role()
            .into_iter()
            .chain(nodes.into_iter().map(Target::Node))
            .collect();
        all.truncate(WRITERS_MAX);
        if all.is_empty() { vec![self.base.server.clone()] } else { all }
    }

    /// Whether a fault cuts the links of a leader that is not elected, and so keeps its role until it goes down.
    fn cuts_off_appointed_leader(&self, fault: &Injection) -> bool {
        let focus = self.cluster.focus;
        fault.kind() == Some(FaultKind::Partitions)
            && focus.main_role.is_some()
            && !focus.holds_elections
            && self.cluster.representatives.first() == Some(&fault.victim)
    }

    /// Whether no node is left that could take a request.
    fn stops_only_server(&self, fault: &Injection) -> bool {
        fault.is_down() && self.cluster.servers().all(|it| Target::Node(it) == fault.victim)
    }

    fn has_commands(&self) -> bool {
        let workload = &self.base.workload;
        matches!(workload.conflicts.first().or(workload.read.as_ref()), Some(Work::Command(_)))
    }

    /// A test command chooses its node itself, so one run stands for all requests.
    fn fan_out(&self, nodes: impl Iterator<Item = Target>) -> Vec<Target> {
        match self.has_commands() {
            true => vec![self.base.server.clone()],
            false => nodes.collect(),
        }
    }

    /// Adds a request unless the case has enough, and returns whether it did. The next step does not wait for it.
    fn send(&mut self, work: Option<&Work<Op>>, client: u32, to: Target) -> bool {
        let shape = &self.cluster.shape;
        let [requests, in_base] = [&self.steps, &self.base.steps].map(|steps| {
            steps.iter().filter(|it| matches!(it.action, Action::Request { .. })).count() as u32
        });
        // Only a base with many writes may exceed the usual number.
        let later = if in_base > 2 { LATER_REQUESTS } else { 0 };
        let limit = (in_base + later).max(*shape.operations.end());
        let work = work.filter(|_| requests < limit);
        work.inspect(|work| self.push_request(work, client, to)).is_some()
    }

    fn push_request(&mut self, work: &Work<Op>, client: u32, to: Target) {
        let shape = &self.cluster.shape;
        let own = node_of(&to).filter(|_| self.cluster.focus.routing == Routing::OwnNode);
        let client = own.map_or(client % shape.clients.max(1), |node| node.0 - 1);
        self.steps.push(step_of(std::mem::replace(&mut self.when, NEXT), work, (client, to)));
    }

    fn send_and_await(&mut self, work: Option<&Work<Op>>, client: u32, to: Target) {
        if self.send(work, client, to) && !self.await_answer() {
            self.when = When::After(self.cluster.lengths.soon);
        }
    }

    /// Lets the next step wait for the outcome of the last one, if that surely has one.
    fn await_answer(&mut self) -> bool {
        let has_outcome = match self.steps.last().map(|step| &step.action) {
            Some(Action::Request { to, .. }) => {
                self.cluster.answers_all_requests || node_of(to).is_some()
            }
            last => matches!(last, Some(Action::Fault(Fault::Run { .. }))),
        };
        if has_outcome {
            self.when = When::On(Anchor::Answered(self.steps.len() - 1), Duration::ZERO);
        }
        has_outcome
    }

    fn push(&mut self, action: Action<Op>) {
        self.steps.push(Step { when: std::mem::replace(&mut self.when, AT_ONCE), action });
    }
}
