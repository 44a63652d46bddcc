//! Checks that a recovered cluster carries out what its administrator asks, such as a change of members. During the
//! faults, a cluster may drop any such request, so only a repetition at the end of the run can show that it drops all.

use super::Simulator;
use super::ending::violation;
use schism_core::fault::Fault;
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_properties::judge::convergence::format_settle_time;
use schism_recording::trace::EventKind;
use std::time::Duration;

/// The shortest time between two repetitions.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// A step `disturb` whose result the cluster lacks.
#[derive(Clone, Copy)]
pub(super) struct OpenRequest {
    step: usize,
    first_repeated_at: Time,
}

/// A request as the leader sees it. Without a leader, the first node stands in.
struct Request<'a> {
    leader: NodeId,
    name: &'a str,
    argument: u64,
    is_carried_out: bool,
}

impl<'a, N: Node> Simulator<'a, N> {
    /// The last request of the schedule, if the leader lacks its result; see [`Node::has_carried_out`]. An earlier one
    /// may have been undone on purpose.
    pub(super) fn find_open_request(&self) -> Option<OpenRequest> {
        let mut steps = (0..self.schedule.steps.len()).rev();
        let (step, last) = steps.find_map(|step| Some((step, self.request_of(step)?)))?;
        (!last.is_carried_out).then_some(OpenRequest { step, first_repeated_at: self.now })
    }

    /// Repeats the request, and returns the time of the next attempt. `None` if it is carried out, or has failed the run.
    pub(super) fn repeat_request(&mut self, request: OpenRequest) -> Option<Time> {
        let Request { leader, name, argument, .. } =
            self.request_of(request.step).filter(|it| !it.is_carried_out)?;
        let (waited, settle) =
            (self.now.since(request.first_repeated_at), self.schedule.timing.settle);
        if waited >= settle {
            let text = format!(
                "after all faults had ended and a write had succeeded, `{name} {argument}` was repeated for {}, but \
                 {leader} still lacks its result.",
                format_settle_time(settle)
            );
            let rule = "a healthy cluster carries out the requests of its administrator";
            let mut found = violation("a request is never carried out", rule, text, self.now);
            found.headline = format!("`{name} {argument}` is never carried out");
            found.nodes.push(leader);
            self.trace.remarks.ending.unconverged = Some(found);
            return None;
        }
        if !self.process(leader).is_blocked() {
            self.record(None, Some(leader), || {
                EventKind::Note(format!("is asked again: {name} {argument}"))
            });
            self.disturb(
                leader,
                name,
                argument,
                Seed(self.plan.key(request.step)).fork(self.now.0).0,
            );
        }
        Some(self.now + PAUSE_MIN.max(waited / 3).min(settle - waited))
    }

    /// `None` if the step is no request that the leader should carry out now.
    fn request_of(&self, step: usize) -> Option<Request<'a>> {
        let Action::Fault(Fault::Disturb { name, argument, .. }) =
            &self.schedule.steps[step].action
        else {
            return None;
        };
        // Shrinking may have left the range of arguments that the node has to accept.
        let declared = self.schedule.claim.disturbances().iter().find(|it| it.name == *name);
        if declared.is_some_and(|it| !it.arguments.contains(argument)) {
            return None;
        }
        let leader = self.leaders().max_by_key(|(_, term)| *term).map_or(NodeId(1), |(id, _)| id);
        let node = self.processes[leader.index()].node.as_ref()?;
        let is_carried_out = node.has_carried_out(name, *argument)?;
        Some(Request { leader, name, argument: *argument, is_carried_out })
    }
}
