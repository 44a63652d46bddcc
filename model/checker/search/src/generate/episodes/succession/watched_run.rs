//! Runs steps as soon as a generator chooses them, and writes them into a schedule that repeats the run.
//! A step that follows an event waits for that event if schedules can name it, because such a step
//! survives the removal of earlier ones.

use schism_core::fault::{Fault, Target};
use schism_core::node::Role;
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::time::Time;
use schism_recording::landmark::DiskWrite;
use schism_simulator::open_run::OpenRunWith;
use std::time::Duration;

/// The effects of one event that a generator can wait for.
#[derive(Default)]
pub(super) struct Sight {
    pub elected: Option<NodeId>,
    pub went_down: Option<NodeId>,
    pub disk_write: Option<DiskWrite>,
}

pub(super) struct WatchedRun<'a, Op> {
    open: &'a mut dyn OpenRunWith<Op>,
    schedule: &'a mut Schedule<Op>,
    /// The role of each node; `None` while it is down.
    roles: Vec<Option<Role>>,
    paused: Vec<NodeId>,
    last_step: Time,
    /// The index of the last step that is a request.
    last_request: usize,
    /// The event since the last step from which the next one counts, and its time.
    anchor: Option<(Anchor, Time)>,
    /// Whether a leader was elected since the last step.
    had_election: bool,
    /// Whether a step that follows a request without a delay would wait for the answer.
    awaits_answers: bool,
}

impl<'a, Op: Clone> WatchedRun<'a, Op> {
    pub(super) fn new(
        open: &'a mut dyn OpenRunWith<Op>,
        schedule: &'a mut Schedule<Op>,
        awaits_answers: bool,
    ) -> WatchedRun<'a, Op> {
        let mut watched = WatchedRun {
            open,
            roles: vec![None; schedule.nodes as usize],
            schedule,
            paused: Vec::new(),
            last_step: Time::ZERO,
            last_request: 0,
            anchor: None,
            had_election: false,
            awaits_answers,
        };
        watched.look();
        watched
    }

    pub(super) fn role(&self, node: NodeId) -> Option<Role> {
        self.roles[node.index()]
    }

    pub(super) fn is_paused(&self, node: NodeId) -> bool {
        self.paused.contains(&node)
    }

    /// Adds a fault or the end of one, unless it has no effect. Returns whether it has.
    pub(super) fn fault(&mut self, fault: Fault) -> bool {
        self.await_operator();
        if !self.open.run().apply(&fault) {
            return false;
        }
        match &fault {
            Fault::Pause { node: Target::Node(node) } => self.paused.push(*node),
            Fault::Resume { node } => self.paused.retain(|paused| *node != (*paused).into()),
            _ => {}
        }
        self.add(Action::Fault(fault));
        true
    }

    pub(super) fn request(&mut self, client: ClientId, to: NodeId, op: &Op) {
        self.await_operator();
        if !self.open.run().is_over() {
            self.open.request(client, to, op);
            self.last_request = self.schedule.steps.len();
            self.add(Action::Request { client, to: to.into(), op: op.clone() });
            if self.awaits_answers {
                self.wait(Duration::from_micros(1));
            }
        }
    }

    /// Waits as a step does while the operator of programs is busy, such as with the start of a node.
    fn await_operator(&mut self) {
        let until = self.open.run().now() + self.schedule.timing.settle;
        while self.open.run().is_busy() && self.open.run().handle_event(until) {
            self.had_election |= self.look().elected.is_some();
        }
    }

    pub(super) fn wait(&mut self, time: Duration) {
        self.wait_for(time, |_| false);
    }

    /// Runs until an event is the one that `is_seen` waits for, or until `limit` has passed. Returns whether
    /// the event came.
    pub(super) fn wait_for(
        &mut self,
        limit: Duration,
        mut is_seen: impl FnMut(&Sight) -> bool,
    ) -> bool {
        let until = self.open.run().now() + limit;
        while !self.open.run().is_over() && self.open.run().handle_event(until) {
            let sight = self.look();
            let is_first_election = sight.elected.is_some() && !self.had_election;
            self.had_election |= sight.elected.is_some();
            if is_seen(&sight) {
                let anchor = match sight {
                    Sight { went_down: Some(node), .. } => Some(Anchor::Down(node)),
                    _ if is_first_election => Some(Anchor::Elected(None)),
                    _ => None,
                };
                self.continue_from(anchor);
                return true;
            }
        }
        false
    }

    /// Waits for the outcome of the last request. Returns whether it was acknowledged.
    pub(super) fn await_acknowledgement(&mut self, limit: Duration) -> bool {
        let until = self.open.run().now() + limit;
        let was_waiting = self.open.run().last_outcome().is_none();
        while self.open.run().last_outcome().is_none() && !self.open.run().is_over() {
            if !self.open.run().handle_event(until) {
                return false;
            }
            self.had_election |= self.look().elected.is_some();
        }
        if was_waiting {
            self.continue_from(Some(Anchor::Answered(self.last_request)));
        }
        self.open.run().last_outcome() == Some(true)
    }

    /// Adds a last step, so that the faults last as long as they did in this run. Returns the time after it.
    pub(super) fn finish(mut self) -> Time {
        if self.open.run().is_over() {
            // Steps run before the events of their time.
            let wait = self.open.run().now().since(self.last_step) + Duration::from_millis(1);
            let action = Action::Fault(Fault::Heal);
            self.schedule.steps.push(Step { when: When::After(wait), action });
        } else {
            self.add(Action::Fault(Fault::Heal));
        }
        self.open.run().now() + Duration::from_millis(2)
    }

    /// Lets the next step count from the event that has just happened. If no step can wait for that event,
    /// the next one has to come after all events of this time.
    fn continue_from(&mut self, anchor: Option<Anchor>) {
        let timing = self.schedule.timing;
        let now = self.open.run().now();
        let is_in_time = now.since(self.last_step) < timing.linger.max(timing.client_timeout * 2);
        match anchor.filter(|_| is_in_time) {
            Some(anchor) => self.anchor = Some((anchor, now)),
            None => self.wait(Duration::from_micros(1)),
        }
    }

    fn add(&mut self, action: Action<Op>) {
        let now = self.open.run().now();
        let when = match self.anchor.take() {
            Some((anchor, time)) => When::On(anchor, now.since(time)),
            None => When::After(now.since(self.last_step)),
        };
        self.schedule.steps.push(Step { when, action });
        self.last_step = now;
        self.had_election = false;
        self.look();
    }

    /// Finds out what has changed since the last call.
    fn look(&mut self) -> Sight {
        let mut sight = Sight { disk_write: self.open.run().take_disk_write(), ..Sight::default() };
        for (node, known) in (1..).map(NodeId).zip(&mut self.roles) {
            let role = self.open.run().role(node);
            if std::mem::replace(known, role) == role {
                continue;
            }
            match role {
                None => {
                    sight.went_down = Some(node);
                    self.paused.retain(|paused| *paused != node);
                }
                Some(role) if role.leads() => sight.elected = Some(node),
                Some(_) => {}
            }
        }
        sight
    }
}
