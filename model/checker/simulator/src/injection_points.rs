//! Lists the effects of a run as [injection points](InjectionPoint), from which a search enumerates its small cases.
//! It needs nothing from the nodes, so it serves Rust nodes, tokio services and programs alike.

use super::Simulator;
use super::programs::may_be_torn;
use schism_core::disk::SeenCall;
use schism_core::fault::{
    CrashPoint, DiskCall, FaultKind, FileCall, Segment, ServerError, without_numbers,
};
use schism_core::group::GroupReport;
use schism_core::node::{Effect, Node};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_recording::injection_point::{InjectionPoint, PointEffect};
use schism_reference::Fact;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::net::SocketAddr;
use std::time::Duration;

/// Later effects of a run are not listed. A run without faults has shown its kinds long before.
const POINTS_MAX: usize = 50_000;
/// The first operations of one instant on a file are kinds of their own, such as the header and the body of a record.
const DISTINCT_OPERATIONS: u32 = 4;
/// The first calls of one instant that can fail are kinds of their own, such as the reads of a header and of a body.
const DISTINCT_CALLS: u32 = 3;
/// Timers that expire sooner after an event mostly belong to the work on that event.
const QUIET_TIME_MIN: Duration = Duration::from_millis(250);
/// The kind of each [`PointEffect::Ownership`].
const OWNERSHIP_KIND: u64 = 6;

/// The state that a run needs to list its points.
#[derive(Default)]
pub(super) struct PointRecorder {
    /// A digest of the variant of the message that is being handled, with the order number of its event.
    pub message: (u64, u64),
    /// The order number of the latest event of a timer.
    pub timer: Option<u64>,
    /// The time of the latest event of each node, and of its latest input.
    last_events: BTreeMap<NodeId, [Time; 2]>,
    /// The time of the effects in `earlier`.
    instant: Time,
    /// The numbers of effects of all nodes at that time. A step runs before them, so it has to count them.
    earlier: BTreeMap<(NodeId, Counted), u32>,
    /// For each direction of a connection, the time of its latest data, and the index of the point of that data.
    last_data: BTreeMap<[SocketAddr; 2], (Time, usize)>,
    /// The logs of the real files that were cut inside a page since their last sync.
    cut_files: BTreeSet<(NodeId, usize)>,
}

/// The things that steps count or wait for.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Counted {
    Event,
    /// The number of an `EffectKind`.
    Effect(u8),
    Packet(NodeId),
    Reply(NodeId),
    /// The requests of one kind that arrive from a caller.
    Request(NodeId, String),
    /// The operations on the files of one pattern, or on all files.
    File(FileCall, Option<String>),
    /// Likewise, for the calls that can fail.
    Call(DiskCall, Option<String>),
}

impl PointRecorder {
    fn advance_to(&mut self, now: Time) {
        if std::mem::replace(&mut self.instant, now) != now {
            self.earlier.clear();
        }
    }

    /// Returns the number of such things of this node at this instant, from 1.
    fn count(&mut self, node: NodeId, what: Counted) -> u32 {
        *self.earlier.entry((node, what)).and_modify(|count| *count += 1).or_insert(1)
    }
}

fn reports_ownership<N: Node>(effect: &Effect<N>) -> bool {
    match effect {
        Effect::RecordFact(fact) => matches!(fact, Fact::Owns { .. }),
        Effect::ReportInGroup(report) => matches!(report.1, GroupReport::Fact(Fact::Owns { .. })),
        Effect::ReportFact(line) => {
            (**line).as_ref().is_ok_and(|line| line.name == "owns" && line.definition().is_some())
        }
        _ => false,
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Lists the effects of a node's event, before any of them is carried out.
    #[cold]
    pub(super) fn list_points(&mut self, node: NodeId) {
        let is_over = self.has_all_points();
        let calls = self.process(node).io.stored_files.seen_calls.as_mut().map(std::mem::take);
        let Some(mut recorder) = self.recorders.points.take_if(|_| !is_over) else { return };
        recorder.advance_to(self.now);
        let effects = std::mem::take(&mut self.process(node).io.effects);
        if self.process(node).io.host.is_simulated {
            self.list_timer(&mut recorder, node, &effects);
        }
        if effects.iter().any(reports_ownership) {
            let (role, at, effect) =
                (self.process(node).reported.role.name, self.now, PointEffect::Ownership);
            let point =
                InjectionPoint { node, role, at, effect, kind: OWNERSHIP_KIND, crash_point: None };
            self.trace.remarks.feedback.injection_points.push(point);
        }
        calls.into_iter().flatten().for_each(|call| self.list_call(&mut recorder, node, call));
        let mut is_first_event = false;
        for (done, effect) in (0..).zip(effects.iter().filter(|it| !it.is_detail())) {
            if done == 0 {
                is_first_event = recorder.count(node, Counted::Event) == 1;
            }
            let first_of_kind = self
                .effect_kind(effect)
                .filter(|kind| recorder.count(node, Counted::Effect(*kind as u8)) == 1);
            let crash_point = first_of_kind
                .map(CrashPoint::Before)
                .or(is_first_event.then_some(CrashPoint::AfterEffect(done)));
            let mut points = self.classify(&mut recorder, node, effect);
            let is_output = matches!(effect, Effect::Send { .. } | Effect::Answer { .. });
            if is_output && !points.is_empty() && self.has_unsynced_cut(&recorder, node) {
                points.push((PointEffect::UnsyncedCut, Seed(5)));
            }
            for (effect, kind) in points {
                let (role, at) = (self.process(node).reported.role.name, self.now);
                let point = InjectionPoint { node, role, at, effect, kind: kind.0, crash_point };
                self.trace.remarks.feedback.injection_points.push(point);
            }
        }
        self.process(node).io.effects = effects;
        self.recorders.points = Some(recorder);
    }

    /// Makes the run list its points. Calls on files are among them only if they may fail.
    pub(super) fn begin_listing_points(&mut self) {
        self.recorders.points = Some(Box::default());
        if self.schedule.claim.includes(FaultKind::DiskErrors) {
            for process in &mut self.processes {
                process.io.stored_files.seen_calls = Some(Vec::new());
            }
        }
    }

    fn list_call(&mut self, recorder: &mut PointRecorder, node: NodeId, seen: SeenCall) {
        let SeenCall { call, file, can_be_short } = seen;
        let nth = recorder.count(node, Counted::Call(call, None));
        let Some(name) = file.map(|name| without_numbers(&name)) else { return };
        let kind = Seed(7).fork_by_hash((call, &name, can_be_short));
        if let nth_of_file @ ..=DISTINCT_CALLS =
            recorder.count(node, Counted::Call(call, Some(name)))
        {
            self.trace.remarks.feedback.injection_points.push(InjectionPoint {
                node,
                role: self.processes[node.index()].reported.role.name,
                at: self.now,
                effect: PointEffect::Call { call, nth, can_be_short },
                kind: kind.fork(nth_of_file.into()).0,
                crash_point: None,
            });
        }
    }

    fn has_all_points(&self) -> bool {
        self.phase.quiesce.is_some()
            || self.phase.checks_availability
            || self.trace.remarks.feedback.injection_points.len() >= POINTS_MAX
    }

    /// Lists a request that has just arrived at a server, and that can get these errors.
    pub(super) fn list_request(
        &mut self,
        [node, caller]: [NodeId; 2],
        request: &str,
        errors: &[ServerError],
    ) {
        let is_wanted = !self.has_all_points() && !errors.is_empty();
        let Some(recorder) = self.recorders.points.as_mut().filter(|_| is_wanted) else { return };
        recorder.advance_to(self.now);
        let effect = PointEffect::Request {
            caller: (caller.index() < self.processes.len()).then_some(caller),
            request: request.to_owned(),
            nth: recorder.count(node, Counted::Request(caller, request.to_owned())),
            errors: errors.to_vec(),
        };
        let (role, at) = (self.processes[node.index()].reported.role.name, self.now);
        let kind = Seed(8).fork_by_hash((request, errors)).0;
        let point = InjectionPoint { node, role, at, effect, kind, crash_point: None };
        self.trace.remarks.feedback.injection_points.push(point);
    }

    fn has_unsynced_cut(&self, recorder: &PointRecorder, node: NodeId) -> bool {
        recorder.cut_files.iter().any(|(own, _)| *own == node)
            || self.processes[node.index()].io.stored_files.has_tearable_cut(true)
    }

    /// Lists the event of a program if it is a timer's. The times for which the program has waited tell its timers apart.
    fn list_timer(&mut self, recorder: &mut PointRecorder, node: NodeId, effects: &[Effect<N>]) {
        let [last_event, last_input] = recorder.last_events.entry(node).or_default();
        let quiet = self.now.since(std::mem::replace(last_event, self.now));
        if recorder.timer != Some(self.order) {
            *last_input = self.now;
            return;
        }
        let closes = effects.iter().find_map(|effect| match effect {
            Effect::Send { to, body } if to.index() < self.processes.len() => {
                N::tcp_segment(body).filter(|segment| segment.closes).map(|_| *to)
            }
            _ => None,
        });
        let closes = closes.filter(|_| self.now.since(*last_input) >= QUIET_TIME_MIN / 10);
        if closes.is_some() || quiet >= QUIET_TIME_MIN {
            let scale = closes.is_none().then(|| quiet.as_millis().ilog2());
            self.trace.remarks.feedback.injection_points.push(InjectionPoint {
                node,
                role: self.processes[node.index()].reported.role.name,
                at: self.now,
                effect: PointEffect::Timer { closes },
                kind: Seed(4).fork_by_hash(scale).0,
                crash_point: None,
            });
        }
    }

    /// The points of one effect, each with the digest of its kind.
    fn classify(
        &mut self,
        recorder: &mut PointRecorder,
        node: NodeId,
        effect: &Effect<N>,
    ) -> Vec<(PointEffect, Seed)> {
        let (order, variant) = recorder.message;
        let cause = Seed(if order == self.order { variant } else { 0 }).fork_by_hash(self.cause);
        let (call, file) = match *effect {
            Effect::Send { to, ref body } => {
                let nth = recorder.count(node, Counted::Packet(to));
                let point = match N::tcp_segment(body) {
                    Some(segment) => {
                        self.classify_segment(recorder, [node, to], (body, segment), nth)
                    }
                    None => (to.0 > 0 && to.index() < self.processes.len()).then(|| {
                        (PointEffect::Message { to, nth }, cause.fork_by_hash(discriminant(body)))
                    }),
                };
                return Vec::from_iter(point);
            }
            Effect::Answer { ref outcome, .. } => {
                return vec![(
                    PointEffect::Answer,
                    cause.fork(1).fork_by_hash(discriminant(outcome)),
                )];
            }
            Effect::Write { file, .. } => (FileCall::Writes, file),
            Effect::Sync { file, .. } => (FileCall::Syncs, file),
            _ => return Vec::new(),
        };
        self.classify_disk_effect(recorder, node, (effect, call, file), cause)
    }

    /// The points of a write to the log with the index `file`, or of a sync of it.
    fn classify_disk_effect(
        &self,
        recorder: &mut PointRecorder,
        node: NodeId,
        (effect, call, file): (&Effect<N>, FileCall, usize),
        cause: Seed,
    ) -> Vec<(PointEffect, Seed)> {
        let files = &self.processes[node.index()].io.stored_files;
        let operations = self.file_operations(node, effect);
        if operations.iter().any(may_be_torn) {
            recorder.cut_files.insert((node, file));
        }
        let has_cut = call == FileCall::Syncs
            && (recorder.cut_files.remove(&(node, file)) || files.has_tearable_cut(false));
        let mut point = |call, file: Option<String>| {
            let nth_of_disk = recorder.count(node, Counted::File(call, None));
            let name = file.clone().map(|name| Counted::File(call, Some(name)));
            let nth_of_file = name.map_or(1, |name| recorder.count(node, name));
            (PointEffect::Disk { call, file, nth_of_file, nth_of_disk, has_cut }, nth_of_file)
        };
        let with_cut = |kind: Seed| if has_cut { kind.fork_by_hash("cut") } else { kind };
        if !files.records_real_files() {
            let kind = cause.fork_by_hash((call, without_numbers(files.name(file))));
            return vec![(point(call, None).0, with_cut(kind))];
        }
        let operations = operations.iter().filter_map(|it| it.call(self.schedule.kernel()));
        let mut names =
            Vec::from_iter(operations.map(|(call, name)| (call, without_numbers(name))));
        // No crash separates the operations of one effect.
        names.dedup();
        let points = names.into_iter().map(|(call, name)| {
            let kind = with_cut(Seed(0).fork_by_hash((call, &name)));
            let (effect, nth) = point(call, Some(name));
            (effect, kind.fork(nth.min(DISTINCT_OPERATIONS).into()))
        });
        points.collect()
    }

    /// Only the first segment of a connection, a request, a reply or another message is a point.
    fn classify_segment(
        &mut self,
        recorder: &mut PointRecorder,
        link @ [node, to]: [NodeId; 2],
        (body, segment): (&N::Message, Segment),
        nth: u32,
    ) -> Option<(PointEffect, Seed)> {
        let peer = (to.index() < self.processes.len()).then_some(to);
        let index = self.trace.remarks.feedback.injection_points.len();
        if segment.opens {
            return Some((PointEffect::Connection { to: peer? }, Seed(3)));
        }
        let size = segment.size.checked_ilog2()?;
        if !self.is_reply(link, body, segment) {
            let last = recorder.last_data.get(&segment.ends);
            let to = peer.filter(|_| last.is_none_or(|(at, _)| *at < self.now))?;
            recorder.last_data.insert(segment.ends, (self.now, index));
            return Some((PointEffect::Message { to, nth }, Seed(1).fork(size.into())));
        }
        let request = self.kind_of_request(link, body);
        let kind = match &request {
            Some(request) => Seed(2).fork_by_hash(request),
            None => Seed(2).fork_by_hash(super::lost_replies::shape_of_reply(segment)),
        };
        // The caller's latest data turns out to be a request.
        let [server, caller] = segment.ends;
        if let Some((_, index)) = recorder.last_data.remove(&[caller, server])
            && let Some(point) = self.trace.remarks.feedback.injection_points.get_mut(index)
            && matches!(point.effect, PointEffect::Message { .. })
        {
            point.kind = kind.fork(1).0;
        }
        recorder.last_data.insert(segment.ends, (self.now, index));
        let nth = recorder.count(node, Counted::Reply(to));
        let is_editable = self.editor().is_some();
        Some((PointEffect::Reply { caller: peer, request, nth, is_editable }, kind))
    }
}
