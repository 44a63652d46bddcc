//! Follows what each node is and has through a fully recorded run: its role and term, its log, its
//! files and its view. Beside that, the log that the reference model considers committed.

use super::json::{Json, object};
use crate::explain::reported_logs::ReportedLog;
use schism_core::fault::Fault;
use schism_core::group::GroupReport;
use schism_core::node::Op;
use schism_core::node::{Node, Role};
use schism_core::schedule::{Action, Schedule};
use schism_history::history::Outcome;
use schism_history::id::{NodeId, RequestId};
use schism_history::spec::Spec;
use schism_properties::judge::replication::Log;
use schism_recording::trace::{EventKind, Trace};
use schism_reference::FastLogChecker;
use schism_reference::fact::{Entry, Fact, FactRecord};
use std::collections::{BTreeMap, BTreeSet};

/// The state of all nodes, which advances through a run.
pub(crate) struct NodeStates<'a, N: Node> {
    schedule: &'a Schedule<Op<N>>,
    trace: &'a Trace<N>,
    log: Log<'a>,
    /// Number of events, facts and views that have been taken.
    events: usize,
    facts: usize,
    views: usize,
    nodes: BTreeMap<NodeId, NodeState>,
    reference: ReferenceLog,
    entries: EntryList,
    /// The states and lists that were returned last.
    returned: BTreeMap<NodeId, Json>,
    returned_lists: [Json; 2],
}

impl<'a, N: Node> NodeStates<'a, N> {
    pub(crate) fn new(
        schedule: &'a Schedule<Op<N>>,
        trace: &'a Trace<N>,
        nodes: impl IntoIterator<Item = NodeId>,
    ) -> NodeStates<'a, N> {
        NodeStates {
            schedule,
            trace,
            log: Log::of_trace(trace),
            events: 0,
            facts: 0,
            views: 0,
            nodes: nodes.into_iter().map(|node| (node, NodeState::default())).collect(),
            reference: ReferenceLog::new(schedule.nodes),
            entries: EntryList::default(),
            returned: BTreeMap::new(),
            returned_lists: [Json::Null, Json::Null],
        }
    }

    /// Shows this log, and the roles in its group.
    pub(crate) fn with_log(mut self, log: Log<'a>) -> NodeStates<'a, N> {
        self.reference.checker = Some(log.new_checker(self.schedule.nodes));
        NodeStates { log, ..self }
    }

    /// Advances to the event with this order number, and returns what has changed since the last
    /// call. `exited` are nodes that are down by then, although no event says so.
    pub(crate) fn advance(&mut self, last: u64, exited: &[NodeId]) -> Json {
        let trace = self.trace;
        while let Some(record) = trace.events.get(self.events).filter(|r| r.at.order <= last) {
            self.events += 1;
            match (&record.kind, self.log.group) {
                // For programs, these are no files, but the simulator's records of changes.
                (EventKind::Wrote(..), _) if trace.remarks.programs.is_some() => {}
                (EventKind::Role(_), Some(_)) => {}
                (EventKind::InGroup(name, GroupReport::Role(role)), Some(group))
                    if *name == group.name =>
                {
                    self.take_event(record.node, &EventKind::Role(*role));
                }
                (kind, _) => self.take_event(record.node, kind),
            }
        }
        while let Some(record) = self.log.facts.get(self.facts).filter(|r| r.order <= last) {
            self.facts += 1;
            self.take_fact(record);
        }
        while let Some(record) = trace.views.get(self.views).filter(|r| r.at.order <= last) {
            self.views += 1;
            if let Some(node) = self.nodes.get_mut(&record.node) {
                node.view = Some(format!("{:?}", record.view));
            }
        }
        for (_, node) in self.nodes.iter_mut().filter(|(id, _)| exited.contains(id)) {
            node.go_down();
        }
        let acknowledged = self.acknowledged_writes(last);
        let mut changes = Vec::new();
        for (id, node) in &self.nodes {
            let lacking = node.lacking_entries(&self.entries, &acknowledged);
            let knows_term = trace.remarks.knows_term(node.is_leader());
            let state = node.to_json(&self.reference.committed, &self.entries, lacking, knows_term);
            if self.returned.get(id) != Some(&state) {
                changes.push(object! { node: id.to_string(), state: state.clone() });
                self.returned.insert(*id, state);
            }
        }
        let committed = (1..).zip(&self.reference.committed);
        let committed = committed.filter_map(|(index, entry)| self.entries.get(index, (*entry)?));
        let is_acknowledged = |(_, (_, entry)): &(usize, &(u64, Entry))| {
            entry.request.is_some_and(|request| acknowledged.contains(&request))
        };
        let entries = self.entries.list.iter().enumerate().filter(is_acknowledged);
        let lists = [Json::list(committed), Json::list(entries.map(|(position, _)| position))];
        let old = std::mem::replace(&mut self.returned_lists, lists.clone());
        let [committed, acknowledged] = lists;
        object! {
            nodes: Json::List(changes),
            committed: (committed != old[0]).then_some(committed),
            acknowledged: (acknowledged != old[1]).then_some(acknowledged),
        }
    }

    /// The entries of all logs. States refer to them by their positions in this list.
    pub(crate) fn entries_json(&self, operation: impl Fn(RequestId) -> Option<String>) -> Json {
        Json::list(self.entries.list.iter().map(|(index, entry)| {
            let text = entry.request.and_then(&operation);
            object! { index: *index, term: entry.term, text: text }
        }))
    }

    /// The writes that a client was told have succeeded, up to this event.
    fn acknowledged_writes(&self, last: u64) -> BTreeSet<RequestId> {
        let operations = self.trace.history.operations.iter().filter(|operation| {
            matches!(operation.outcome, Outcome::Ok(_))
                && !N::Spec::is_read(&operation.op)
                && operation.completed.order <= last
        });
        operations.map(|operation| operation.request).collect()
    }

    fn take_event(&mut self, node: Option<NodeId>, kind: &EventKind) {
        match kind {
            EventKind::Quiesce => self.nodes.values_mut().for_each(|node| node.is_paused = false),
            EventKind::Step(step) => self.take_step(*step),
            _ => {
                if let Some(node) = node.and_then(|node| self.nodes.get_mut(&node)) {
                    node.take_event(kind);
                }
            }
        }
    }

    /// Pausing is a fault of the process, which the node itself does not notice.
    fn take_step(&mut self, place: usize) {
        let (Some(step), Some(record)) =
            (self.schedule.steps.get(place), self.trace.steps.get(place))
        else {
            return;
        };
        let node = record.node.filter(|_| record.took_effect);
        let Some(node) = node.and_then(|node| self.nodes.get_mut(&node)) else { return };
        match step.action {
            Action::Fault(Fault::Pause { .. }) => node.is_paused = true,
            Action::Fault(Fault::Resume { .. }) => node.is_paused = false,
            _ => {}
        }
    }

    fn take_fact(&mut self, record: &FactRecord) {
        if let Fact::Appended { index, entry } = record.fact {
            self.entries.add(index, entry);
        }
        self.reference.take_fact(record);
        if let Some(node) = self.nodes.get_mut(&record.node) {
            node.take_fact(&record.fact);
        }
    }
}

/// The state of one node.
#[derive(Default)]
struct NodeState {
    is_up: bool,
    is_paused: bool,
    is_recovering: bool,
    role: Option<Role>,
    term: u64,
    vote: Option<NodeId>,
    /// The last term in which it was elected, if it reports that.
    elected: Option<u64>,
    log: ReportedLog,
    commit: Option<u64>,
    applied: Option<u64>,
    /// The files that it wrote, each with the number of bytes written since the last sync.
    files: BTreeMap<String, usize>,
    gauges: BTreeMap<&'static str, u64>,
    view: Option<String>,
}

impl NodeState {
    fn take_event(&mut self, kind: &EventKind) {
        match kind {
            EventKind::Up(_) => (self.is_up, self.is_paused) = (true, false),
            EventKind::Down(_) => self.go_down(),
            EventKind::Recovering(recovering) => self.is_recovering = *recovering,
            EventKind::Role(role) => {
                self.role = Some(*role);
                self.term = self.term.max(role.term);
            }
            EventKind::Gauge(name, value) => {
                self.gauges.insert(name, *value);
            }
            EventKind::Wrote(file, bytes) => {
                *self.files.entry(file.clone()).or_default() += bytes;
            }
            EventKind::Synced(file) => {
                // A node can sync a file that it never wrote.
                if let Some(unsynced) = self.files.get_mut(file) {
                    *unsynced = 0;
                }
            }
            _ => {}
        }
    }

    fn go_down(&mut self) {
        (self.is_up, self.is_paused, self.is_recovering) = (false, false, false);
        (self.role, self.elected, self.view) = (None, None, None);
        self.gauges.clear();
        // Whatever was not synced has either survived or is gone by now.
        self.files.values_mut().for_each(|unsynced| *unsynced = 0);
    }

    fn take_fact(&mut self, fact: &Fact) {
        self.log.record(fact);
        match *fact {
            Fact::Booted { applied, .. } => (self.commit, self.applied) = (None, Some(applied)),
            Fact::Term { term, vote } => (self.term, self.vote) = (term, vote),
            Fact::Promised { epoch } => self.term = epoch,
            Fact::Elected { term } => {
                (self.term, self.elected) = (self.term.max(term), Some(term));
            }
            Fact::Committed { index } => self.commit = Some(index),
            Fact::Applied { index, .. } => self.applied = Some(index),
            _ => {}
        }
    }

    fn is_leader(&self) -> bool {
        match self.role {
            Some(role) => role.leads(),
            None => self.elected.is_some_and(|elected| elected == self.term),
        }
    }

    /// The acknowledged writes of earlier terms that a leader lacks, as positions in the list of
    /// entries.
    fn lacking_entries(
        &self,
        entries: &EntryList,
        acknowledged: &BTreeSet<RequestId>,
    ) -> Vec<usize> {
        if !self.is_leader() || self.log.first_index() != 1 || self.log.is_being_restored() {
            return Vec::new();
        }
        let has = |request| self.log.entries().any(|(_, entry)| entry.request == Some(request));
        let entries = entries.list.iter().enumerate().filter(|(_, (_, entry))| {
            let request = entry.request.filter(|request| acknowledged.contains(request));
            entry.term < self.term && request.is_some_and(|request| !has(request))
        });
        entries.map(|(position, _)| position).collect()
    }

    fn to_json(
        &self,
        committed: &[Option<Entry>],
        entries: &EntryList,
        lacking: Vec<usize>,
        knows_term: bool,
    ) -> Json {
        let status = match (self.is_up, self.is_paused, self.is_recovering) {
            (false, ..) => Some("down"),
            (_, true, _) => Some("paused"),
            (.., true) => Some("recovering"),
            _ => None,
        };
        let differs = |(index, entry): &(u64, Entry)| {
            let expected = committed.get(*index as usize - 1).copied().flatten();
            expected.is_some_and(|expected| expected != *entry)
        };
        let different = self.log.entries().filter(differs);
        let different: Vec<usize> =
            different.filter_map(|(index, entry)| entries.get(index, entry)).collect();
        let log = self.log.entries().filter_map(|(index, entry)| entries.get(index, entry));
        let files = self.files.iter();
        let files =
            files.map(|(name, unsynced)| object! { name: name.as_str(), unsynced: *unsynced });
        let gauges = self.gauges.iter().map(|(name, value)| (*name, Json::from(*value)));
        let role = self.role.map(|role| role.name).filter(|name| !name.is_empty());
        let leads = (role.is_none() && self.is_leader()).then_some("leader");
        object! {
            status: status,
            role: role.or(leads),
            term: (knows_term && self.term > 0).then_some(self.term),
            vote: self.vote.map(|vote| vote.to_string()),
            earlier: (self.log.first_index() > 1).then(|| self.log.first_index() - 1),
            log: self.log.is_known().then(|| Json::list(log)),
            commit: self.commit,
            applied: self.applied,
            differs: (!different.is_empty()).then_some(different),
            lacks: (!lacking.is_empty()).then_some(lacking),
            files: Json::list(files),
            gauges: Json::object(gauges.collect()),
            view: self.view.as_deref(),
        }
    }
}

/// The distinct entries of all logs, in the order in which they were first reported.
#[derive(Default)]
struct EntryList {
    list: Vec<(u64, Entry)>,
    positions: BTreeMap<(u64, u64, u64), usize>,
}

impl EntryList {
    fn add(&mut self, index: u64, entry: Entry) {
        let next = self.list.len();
        let position = self.positions.entry((index, entry.term, entry.digest)).or_insert(next);
        if *position == next {
            self.list.push((index, entry));
        }
    }

    fn get(&self, index: u64, entry: Entry) -> Option<usize> {
        self.positions.get(&(index, entry.term, entry.digest)).copied()
    }
}

/// The committed log according to the reference model.
struct ReferenceLog {
    /// `None` after it has refused a fact, because it cannot be used then.
    checker: Option<FastLogChecker>,
    /// By index, from 1. `None` for an entry that no node has reported.
    committed: Vec<Option<Entry>>,
}

impl ReferenceLog {
    fn new(nodes: u32) -> ReferenceLog {
        ReferenceLog { checker: Some(FastLogChecker::new(nodes)), committed: Vec::new() }
    }

    fn take_fact(&mut self, record: &FactRecord) {
        let Some(checker) = &mut self.checker else { return };
        if checker.check_fact(record).is_err() {
            self.checker = None;
        } else if matches!(record.fact, Fact::Committed { .. } | Fact::Applied { .. }) {
            self.committed = checker.committed_entries().collect();
        }
    }
}
