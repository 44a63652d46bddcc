//! Records what nodes report after each of their events: role, view, status, facts and gauges.

use super::Simulator;
use super::claim_guard::resolve_group;
use schism_core::expectation::{ClusterView, NodeStatus, StatusChange};
use schism_core::group::{GroupReport, escape};
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_recording::trace::{EventKind, ViewRecord};
use schism_reference::fact::{Fact, FactRecord};

impl<N: Node> Simulator<'_, N> {
    /// Records the role, view and status of a node after an event.
    #[inline]
    pub(crate) fn record_node_state(&mut self, id: NodeId) {
        let at = self.moment();
        let views = self.trace.recording.views;
        let Some(node) = &self.processes[id.index()].node else { return };
        let role = self.reported_role(id, node.role());
        let process = &mut self.processes[id.index()];
        let Some(node) = &process.node else { return };
        let recovering = node.is_recovering();
        let role = self.trace.remarks.groups.plain_role(id, role, &process.reported.group_roles);
        self.recorders.behaviours.end_event(id, role, &self.trace);
        if views {
            let (incarnation, view) = (process.io.incarnation, node.view());
            self.trace.views.push(ViewRecord { at, node: id, incarnation, view });
        }
        let cluster_view = if self.recorders.has_expectations {
            node.cluster_view()
        } else {
            ClusterView::default()
        };
        if role != process.reported.role {
            let elected = role.leads()
                && !(process.reported.role.leads() && process.reported.role.term == role.term);
            process.reported.role = role;
            self.recorders.timeline.mark_changed();
            self.trace.record_role(role.name);
            self.record(None, Some(id), || EventKind::Role(role));
            if self.process(id).io.host.is_watched {
                self.note_abstract_state(id);
            }
            if elected {
                let awaits = |step| self.schedule.awaited_group(step).is_none();
                self.plan.leader_elected(id, at.time, &awaits);
            }
        }
        self.update_recovering(id, recovering);
        if self.recorders.has_expectations {
            let leading_term = role.leads().then_some(role.term);
            self.record_status(id, NodeStatus { up: true, leading_term, cluster_view });
        }
    }

    /// Records the leaders and the last output. Call it at the end of the run.
    pub(super) fn record_last_activity(&mut self) {
        let remarks = &mut self.trace.remarks;
        let activity = &mut remarks.ending.last_activity;
        activity.healed_for = self.now.since(remarks.ending.quiesced_at.unwrap_or(self.now));
        let leaders =
            self.processes.iter().filter(|it| it.reported.role.leads()).map(|it| it.io.id);
        activity.leaders = self.trace.roles.contains(&"leader").then(|| leaders.collect());
        for process in self.processes.iter_mut().filter(|it| !it.io.host.recent_output.is_empty()) {
            let id = process.io.id;
            let lines = process.io.take_output(process.clock.reading_at(self.now));
            activity.output.extend(lines.map(|(age, line)| (id, age, line)));
        }
    }

    /// Records whether a node is recovering if that has changed.
    #[inline]
    pub(crate) fn update_recovering(&mut self, id: NodeId, recovering: bool) {
        if std::mem::replace(&mut self.process(id).reported.recovering, recovering) != recovering {
            self.recorders.timeline.mark_changed();
            let cause = Some(self.order);
            self.record(cause, Some(id), || EventKind::Recovering(recovering));
        }
    }

    /// Records a node's status if it has changed and the schedule has expectations.
    pub(crate) fn record_status(&mut self, id: NodeId, status: NodeStatus) {
        let last = &mut self.processes[id.index()].reported.status;
        if self.recorders.has_expectations && *last != status {
            *last = status;
            let at = self.moment();
            self.trace.expectations.status_changes.push(StatusChange { at, node: id, status });
        }
    }

    /// Records a fact and updates everything that depends on it.
    pub(crate) fn record_fact(&mut self, node: NodeId, fact: Fact) {
        if fact.is_detail() {
            // Detailed facts don't count as events and are not hashed, so recording them does not
            // change the run.
            let is_wanted = match fact {
                // Schedules of format 8 and earlier were saved without it. The check that it turns on would rename
                // their failures.
                Fact::FixedMembers => self.run_options().has_progress_rules(),
                _ => self.trace.recording.detailed_facts || !fact.is_model_step(),
            };
            if is_wanted {
                self.push_fact(node, fact);
            }
            return;
        }
        let record = self.record_event_of_fact(node, fact);
        let has_new_voters = self.recorders.configurations.observe(&self.trace.facts);
        if has_new_voters {
            self.recorders.timeline.mark_changed();
        }
        match fact {
            Fact::Applied { .. } | Fact::Booted { .. } => self.check_settled(),
            Fact::Configured { .. } if has_new_voters => self.check_settled(),
            Fact::Member(_) => self.update_membership(&record),
            _ => {}
        }
    }

    /// Records a report about a replication group. A fact is an event of its own, as it is without a group.
    #[cold]
    pub(super) fn report_in_group(&mut self, id: NodeId, group: &str, report: GroupReport) {
        let (cause, events) = (self.order, self.trace.events.len());
        let report = match report {
            GroupReport::Fact(fact) => GroupReport::Fact(self.note_lease(id, Some(group), fact)),
            other => other,
        };
        match report {
            GroupReport::Fact(Fact::Program { .. }) => {}
            GroupReport::Fact(fact) if !fact.is_detail() => {
                self.order += 1;
                std::hash::Hash::hash(&fact, &mut self.recorders.digest);
            }
            GroupReport::Role(_) if self.process(id).is_down() => return,
            _ => {}
        }
        if matches!(report, GroupReport::Fact(Fact::Configured { .. })) {
            self.recorders.timeline.mark_changed();
        }
        let (at, process) = (self.moment(), &mut self.processes[id.index()]);
        let (node, roles) = ((id, process.io.incarnation), &mut process.reported.group_roles);
        if self.trace.record_in_group(at, node, roles, group, report) {
            let is_this = |awaited| resolve_group(&self.processes, awaited) == escape(group);
            let awaits = |step| self.schedule.awaited_group(step).is_some_and(is_this);
            self.plan.leader_elected(id, at.time, &awaits);
        }
        self.trace.events[events..].iter_mut().for_each(|event| event.cause = Some(cause));
        self.check_settled();
    }

    /// Records a fact as an event of its own.
    #[inline]
    pub(super) fn record_event_of_fact(&mut self, node: NodeId, fact: Fact) -> FactRecord {
        let (cause, fact) = (self.order, self.note_lease(node, None, fact));
        self.order += 1;
        std::hash::Hash::hash(&fact, &mut self.recorders.digest);
        let record = self.push_fact(node, fact);
        self.record(Some(cause), Some(node), || EventKind::Fact(fact));
        record
    }

    /// Records the value of a gauge. Like detailed facts, gauges do not change the run.
    pub(crate) fn record_gauge(&mut self, node: NodeId, name: &'static str, value: u64) {
        if self.trace.gauges.set(self.moment(), node, name, value) {
            self.record(Some(self.order), Some(node), || EventKind::Gauge(name, value));
        }
    }

    pub(super) fn push_fact(&mut self, node: NodeId, fact: Fact) -> FactRecord {
        let incarnation = self.process(node).io.incarnation;
        let record = FactRecord { time: self.now, order: self.order, node, incarnation, fact };
        self.trace.facts.push(record);
        record
    }
}
