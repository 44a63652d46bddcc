//! Records the facts that programs report as lines, and keeps their reader informed about the nodes.

use super::ending::commit_progress::CommitProgress;
use super::{Run, Simulator};
use schism_core::fault::Seen;
use schism_core::group::GroupReport;
use schism_core::node::{Node, Role};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_recording::fact_reader::describe_fact;
use schism_recording::fact_reader::{FactReader, Leadership, Reading, Record};
use schism_recording::trace::EventKind;
use schism_reference::fact::{Accuracy, Fact, FactLine, MemberFact, ReportedFact};
use std::hash::Hash;
use std::time::Duration;

impl<N: Node> Run<'_, '_, N> {
    /// The leader of a node that is up, by its own facts.
    pub fn leadership(&self, id: NodeId) -> Option<Leadership> {
        self.0
            .recorders
            .fact_reader
            .as_ref()?
            .leadership(id)
            .filter(|_| !self.0.processes[id.index()].is_down())
    }

    /// Whether the run may wait for members to agree, because they report their beliefs exactly.
    pub const fn reports_beliefs(&self) -> bool {
        self.0.recorders.reports_members
    }

    /// Whether some program reports its facts exactly.
    pub fn has_exact_programs(&self) -> bool {
        let reader = self.0.recorders.fact_reader.as_ref();
        reader.is_some_and(|reader| self.0.processes.iter().any(|it| reader.is_exact(it.io.id)))
    }

    /// Handles events until each of these programs has reached the commit index of its leader. Raises a warning if one
    /// has not after the time `limit`.
    pub fn await_followers(&mut self, nodes: &[NodeId], limit: Duration) {
        let (mut progress, deadline) = (CommitProgress::default(), self.now() + limit);
        let early_end = CommitProgress::early_end(self.now(), limit);
        // A program may count as ready before it has reported its start.
        while !self.is_over()
            && self.now() < early_end
            && nodes.iter().any(|id| self.0.owes_boot_fact(*id))
        {
            self.wait(early_end);
        }
        while !self.is_over() && progress.has_lag(self.trace(), nodes, self.now() < early_end) {
            if self.now() >= deadline {
                progress.warn(deadline, limit);
                break;
            }
            self.wait(if self.now() < early_end { early_end } else { deadline });
        }
        progress.add_findings(&mut self.0.trace.remarks);
    }

    /// See [`FactReader::replace_node`].
    pub fn replace_node(&mut self, id: NodeId) {
        self.0.replace_node(id);
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Reads a line of a program, and records its facts.
    #[cold]
    pub(super) fn report_fact(&mut self, id: NodeId, line: &Result<ReportedFact, String>) {
        let reader = self.recorders.fact_reader.take();
        let mut reader = reader.unwrap_or_else(|| self.new_fact_reader());
        let record = Record { history: &self.trace.history, remarks: &mut self.trace.remarks };
        let Reading { mut facts, mut of_groups } = reader.read_line(id, line.as_ref(), record);
        let is_exact = reader.is_exact(id);
        self.recorders.fact_reader = Some(reader);
        let Ok(line) = line else {
            of_groups.into_iter().for_each(|(group, it)| self.report_in_group(id, group, it));
            return facts.into_iter().for_each(|fact| _ = self.push_fact(id, fact));
        };
        let in_groups = of_groups.iter_mut().filter_map(|(_, report)| match report {
            GroupReport::Fact(fact) => Some(fact),
            _ => None,
        });
        in_groups.chain(&mut facts).for_each(|fact| self.read_lease_end(id, fact, line.is_logged));
        let cause = Some(self.order);
        self.order += 1;
        line.text.hash(&mut self.recorders.digest);
        let (at, incarnation) = (self.moment(), self.process(id).io.incarnation);
        self.trace.remarks.fact_lines.push(FactLine::new(at, id, incarnation, line));
        if self.process(id).io.host.is_watched {
            let has_vote = matches!(facts.last(), Some(Fact::Term { vote: Some(_), .. }));
            self.note_sighting(id, Seen::Log(Seed(2).fork_by_hash((&line.name, has_vote)).0));
        }
        of_groups.into_iter().for_each(|(group, it)| self.report_in_group(id, group, it));
        for fact in facts {
            match fact {
                Fact::Custom { .. } => {
                    self.push_fact(id, fact);
                    self.record(cause, Some(id), || EventKind::Note(describe_fact(line)));
                }
                Fact::Program { .. } => _ = self.push_fact(id, fact),
                // The end of a run must not wait for a fact that may never come.
                _ if !is_exact && !fact.is_detail() => _ = self.record_event_of_fact(id, fact),
                Fact::Member(MemberFact::Believes { .. }) => self.record_fact(id, fact),
                Fact::Member(_) if !self.recorders.reports_members => {
                    _ = self.record_event_of_fact(id, fact);
                }
                _ => self.record_fact(id, fact),
            }
        }
    }

    /// Whether a node has reported the start of an earlier life, but not that of the current one.
    fn owes_boot_fact(&self, id: NodeId) -> bool {
        let last = self
            .trace
            .facts
            .iter()
            .rfind(|it| it.node == id && matches!(it.fact, Fact::Booted { .. }));
        last.is_some_and(|record| record.incarnation < self.processes[id.index()].io.incarnation)
    }

    fn new_fact_reader(&self) -> Box<FactReader> {
        let addresses = self.processes.iter().map(|process| process.io.host.facts.address);
        let names = &self.schedule.claim.named_nodes;
        let mut reader = FactReader::new(addresses, names, Accuracy::Exact);
        for io in self.processes.iter().map(|process| &process.io) {
            reader.set_default_group(io.id, io.host.facts.default_group);
            reader.begin_life(io.id, io.incarnation, io.host.facts.has_logged_facts);
        }
        Box::new(reader)
    }

    /// Call it when a node has started.
    #[inline]
    pub(super) fn begin_reported_life(&mut self, id: NodeId) {
        if let Some(reader) = &mut self.recorders.fact_reader {
            let io = &self.processes[id.index()].io;
            reader.set_default_group(id, io.host.facts.default_group);
            reader.begin_life(id, io.incarnation, io.host.facts.has_logged_facts);
        }
    }

    pub(super) fn replace_node(&mut self, id: NodeId) {
        self.recorders.fact_reader.iter_mut().for_each(|reader| reader.replace_node(id));
    }

    /// The role of a node that names `own` itself.
    #[inline]
    pub(super) fn reported_role(&self, id: NodeId, own: Role) -> Role {
        let Some(reader) = &self.recorders.fact_reader else { return own };
        let host = &self.processes[id.index()].io.host;
        if host.facts.lacks_plain_role {
            return Role::NONE;
        }
        let replaces = reader.has_leaders && host.facts.has_role_facts;
        reader.role(id).filter(|_| own == Role::NONE || replaces).unwrap_or(own)
    }
}
