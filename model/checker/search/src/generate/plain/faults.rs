//! Draws the faults of a [`Plain`] case, in each form that a schedule can have.

use super::Plain;
use crate::generate::episodes::{end_of, set_duration, spread};
use crate::generate::faults::{FaultPlanner, random_node, random_pages};
use crate::generate::simple_faults::hits_any_node;
use schism_core::expectation::Load;
use schism_core::fault::{Caller, DiskCall, DiskFault, Fault, FaultKind, FileCall, FilePattern};
use schism_core::fault::{FilePoint, Hazard, Interception, KeptData, OperatorStep, PointKind};
use schism_core::fault::{Points, Preemption, ReplyLoss, Selection, Target};
use schism_core::schedule::{Action, Anchor, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Seed;
use std::time::Duration;

/// The highest number of a call, a reply or a lock that a step waits for.
const NTH_MAX: u64 = 12;
/// A case pads its values to at most this share of the largest size, because it may write hundreds of them.
const PADDING_PARTS: u32 = 64;
/// The number of requests of a load.
const LOAD_REQUESTS: u32 = 16;

impl<Op: Clone> Plain<'_, Op> {
    /// Begins a fault, or takes another step that every fault model allows. Returns the affected node.
    pub(super) fn begin_fault(&mut self) -> NodeId {
        let node = self.draws.pick(&self.subsets.victims).copied().unwrap_or(NodeId(1));
        let kind =
            self.draws.pick(&self.subsets.kinds).copied().filter(|_| self.draws.chance(5, 6));
        let mut forms = self.aimed_forms(node);
        forms.extend(self.forms_of_programs(node));
        forms.extend(self.forms_of_operator(node));
        forms.retain(|it| it.kind() == kind && (self.source.can_apply)(it));
        forms.retain(|_| kind.is_none_or(|kind| hits_any_node(self.shape, kind)));
        let aimed = self.draws.pick(&forms).cloned();
        let (fault, ends) = match kind.filter(|_| aimed.is_none() || self.draws.chance(3, 5)) {
            Some(kind) => self.draw_usual_form(kind, node),
            None if kind.is_none() && self.sometimes_add_load(node) => return node,
            None => {
                let Some(fault) = aimed else { return node };
                let ends = Vec::from_iter(end_of(&fault, node.into()));
                (fault, ends)
            }
        };
        // Most requests are over before a step with a fixed delay could hit them.
        if let Some(Action::Request { .. }) = self.steps.last().map(|step| &step.action)
            && self.draws.chance(1, 4)
        {
            self.when = When::On(Anchor::Answered(self.steps.len() - 1), Duration::ZERO);
        }
        self.add_fault(fault);
        self.open.extend(Some(ends).filter(|ends| !ends.is_empty()));
        node
    }

    /// A fault in a form that walks have too, and the steps that end it.
    fn draw_usual_form(&mut self, kind: FaultKind, node: NodeId) -> (Fault, Vec<Fault>) {
        let mut draws = Seed(self.draws.bits()).draws();
        let planner = FaultPlanner::new(self.shape, &mut draws);
        let (mut fault, mut ends) = planner.limited_to(self.source.can_apply).single_fault(kind);
        set_duration(&mut fault, self.draw_time());
        if let Fault::Delay { by, .. } | Fault::Double { by, .. } = &mut fault {
            *by = self.draw_time();
        }
        let may_move = kind != FaultKind::Disturbances && hits_any_node(self.shape, kind);
        if may_move && let [Target::Node(drawn)] = &mut fault.targets_mut()[..] {
            *drawn = node;
            ends.iter_mut().flat_map(Fault::targets_mut).for_each(|target| *target = node.into());
        }
        (self.source.tear_truncations(fault), ends)
    }

    fn draw_nth(&mut self) -> u32 {
        spread(&mut self.draws, 1, NTH_MAX) as u32
    }

    /// The further forms that all kinds of node can have.
    fn aimed_forms(&mut self, id: NodeId) -> Vec<Fault> {
        let (node, time) = (Target::Node(id), self.draw_time());
        let other = Target::Node(random_node(self.shape.nodes, &mut self.draws));
        let client = ClientId(self.draws.below(self.clients) as u32);
        let call = if self.draws.chance(1, 2) { DiskCall::Write } else { DiskCall::Sync };
        let mut forms = vec![
            Fault::CrashLoop { node: node.clone(), times: 2, every: time },
            Fault::RestartAll,
            Fault::RollingRestart { every: time },
            Fault::Retry { client, to: node.clone() },
            Fault::Mend { node: node.clone() },
        ];
        if self.source.has_kernel || !self.source.has_files {
            let what = DiskFault::failure(self.draw_nth(), call, 0);
            forms.push(Fault::Disk { node: node.clone(), what });
        }
        if self.source.has_kernel && self.shape.claim.includes(FaultKind::DiskErrors) {
            let call = DiskCall::ALL[self.draws.below(DiskCall::ALL.len() as u64) as usize];
            let nth = self.draw_nth();
            let is_short = DiskCall::TRANSFERS.contains(&call) && self.draws.chance(1, 2);
            let what = if is_short {
                DiskFault::Short { nth, call }
            } else {
                DiskFault::failure(nth, call, 0)
            };
            forms.push(Fault::Disk { node: node.clone(), what });
        }
        if other != node {
            forms.push(Fault::Echo { from: other.clone(), to: node.clone() });
            forms.push(Fault::Clear { from: other, to: node });
        }
        forms
    }

    /// The forms that need real files or a kernel.
    fn forms_of_programs(&mut self, id: NodeId) -> Vec<Fault> {
        let (node, time, nth) = (Target::Node(id), self.draw_time(), self.draw_nth());
        let mut forms = Vec::new();
        if self.source.has_files {
            let call = FileCall::ALL[self.draws.weighted(&[4, 4, 1, 1, 1, 1])];
            let point = FilePoint::new(self.draws.chance(1, 2), call, FilePattern::new("*"));
            for kept in [None, Some(KeptData::Percent(self.draws.below(100) as u8))] {
                let point = point.clone().at_nth(nth);
                forms.push(Fault::AtFile { node: node.clone(), point, kept });
            }
            forms.extend(random_pages(&mut self.draws).map(|pages| Fault::PowerLossKeepingPages {
                node: node.clone(),
                point: None,
                pages,
            }));
            forms.push(Fault::WriteBack { node: node.clone() });
        }
        if self.source.has_kernel {
            // A request wakes its node many times, and must not come near a timeout.
            let by = Duration::from_micros(spread(&mut self.draws, 100, 2_000));
            forms.push(Fault::WakeLate { node: node.clone(), by, lasts: time });
            let is_for_client = self.parts.is_some() && self.draws.chance(1, 3);
            for loss in ReplyLoss::claimed(&self.shape.claim, is_for_client, time) {
                let caller = if is_for_client { Caller::Clients } else { Caller::AnyNode };
                let what = Interception::new(nth, Some(node.clone()), caller, None, loss);
                forms.push(Fault::Intercept(Box::new(what)));
            }
        }
        if let Some(threads) = self.scales.threads {
            let (every, by, lasts) = (nth + self.draw_nth(), self.draw_time(), time);
            let points =
                Points { kind: PointKind::Call, selection: Selection::Share { nth, every } };
            forms.push(Fault::preempt(node.clone(), Preemption::at(points), by, lasts));
            forms.extend(threads.has_locks.then_some(Fault::Stall { node, nth, every, by, lasts }));
        }
        forms
    }

    /// The steps that only a target file has.
    fn forms_of_operator(&mut self, id: NodeId) -> Vec<Fault> {
        let (node, claim) = (Target::Node(id), &self.shape.claim);
        let actions = claim.claimed_actions();
        let mut forms = Vec::from_iter(
            actions.map(|it| Fault::Act { node: node.clone(), name: it.name.clone() }),
        );
        if !forms.is_empty() {
            forms.push(Fault::Operator(OperatorStep::Contact(node.clone())));
        }
        if claim.has_hazard(Hazard::FormerMembers) {
            forms.push(Fault::Operator(OperatorStep::Revive(node)));
        }
        if self.scales.value_size_max > 0 {
            let most = self.scales.value_size_max / PADDING_PARTS;
            let bytes = spread(&mut self.draws, 8, most.into()) as u32;
            forms.push(Fault::PadValues { bytes: bytes.min(self.scales.value_size_max) });
        }
        if let Some(role) = self.scales.focus.main_role.filter(|_| self.scales.focus.takes_backups)
        {
            forms.push(Fault::Backup { node: Target::Role(role.to_owned()) });
        }
        forms
    }

    /// Lets a client send requests beside the next steps. Returns whether it does.
    fn sometimes_add_load(&mut self, node: NodeId) -> bool {
        let has_loads = self.parts.is_some_and(|it| it.has_loads && !it.lacks_client);
        // Two loads could write the same values.
        let is_first = !self.steps.iter().any(|step| matches!(step.action, Action::Load(_)));
        if !has_loads || !is_first || self.draws.chance(3, 4) {
            return false;
        }
        let every = self.draw_time().min(self.longest_wait / LOAD_REQUESTS);
        let every = Duration::from_millis(1 + every.as_millis() as u64);
        let (client, lasts) = (ClientId(node.0 - 1), every * LOAD_REQUESTS);
        self.add(Action::Load(Load { client, to: node.into(), every, lasts }));
        true
    }
}
