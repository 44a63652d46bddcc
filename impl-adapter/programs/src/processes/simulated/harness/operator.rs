//! The part of the harness that the simulator sees as the operator: it carries out steps, and acts after each event.

use super::{ServerRun, SystemHarness, Transit};
use crate::processes::action_state::admit_action;
use crate::processes::operator_protocol::Order;
use crate::processes::simulated::LATENCY;
use crate::processes::simulated::server::{Message, Server};
use schism::seed::Seed;
use schism::{NodeId, Time};
use schism_core::campaign::is_cancelled;
use schism_core::fault::{ActionTraits, OperatorStep, Standing};
use schism_linux_node::packet;
use schism_recording::trace::End;
use schism_simulator::Operator;
use std::time::Duration;

impl Operator<Server> for SystemHarness {
    fn receive(&self, from: NodeId, message: Message, now: Time) {
        if let Message::Volume(change) = message {
            return self.observations.volumes.borrow_mut().append(Some(from), *change);
        }
        self.state.borrow_mut().send(now, Transit::From(from, message));
    }

    fn update(&self, run: &mut ServerRun<'_, '_>) {
        if run.trace().counts.events.is_multiple_of(16) && is_cancelled() {
            return run.end(End::Unreliable { reason: "it was stopped".to_owned() });
        }
        self.report_slow_set_up(run);
        crate::slow_trials::poll_at(|| self.describe_stage(run));
        self.judge_defects(run);
        self.announce_replaced_reply();
        self.deliver(run);
        self.watch_nodes(run);
        self.watch_facts(run);
        self.watch_abort(run);
        let (outputs, has_ended) = self.step_machine(run.now());
        for output in outputs {
            if !run.is_over() {
                self.handle_output(run, output);
            }
        }
        if has_ended && !run.is_over() {
            let reason = format!(
                "the machine of the clients has ended:{}",
                self.state.borrow().operator.last_line
            );
            self.give_up(run, &reason);
        }
        self.watch_quiet_period(run);
        self.watch_containers(run);
        self.update_own_checks(run);
        self.announce_volume_changes(run);
        let state = &mut *self.state.borrow_mut();
        let now = run.now() + state.operator.offset;
        let next = state
            .operator
            .transits
            .front()
            .map(|(at, _)| *at)
            .into_iter()
            .chain(state.operator.due)
            .min();
        if let Some(next) = next
            && state.operator.wake.is_none_or(|wake| wake <= now || next < wake)
        {
            state.operator.wake = Some(next);
            run.wake_at(run.now() + next.since(now));
        }
    }

    fn is_busy(&self) -> bool {
        let state = self.state.borrow();
        state.orders.is_busy || state.orders.handled < state.orders.sent
    }

    fn latency_min(&self) -> Duration {
        LATENCY.min(self.header.timing.latency)
    }

    fn is_answer(&self, message: &Message) -> bool {
        let Message::Link(message) = message else { return false };
        let has_data = packet(message).is_some_and(|it| it.has_data() && !it.is_of_tool());
        has_data && (self.state.borrow().orders.open_requests > 0 || self.has_open_test())
    }

    fn admit_action(&self, node: NodeId, name: &str) -> Result<ActionTraits, String> {
        admit_action((&self.system.system, &self.claim), &self.state.borrow().actions, node, name)
    }

    fn take_step(&self, step: &OperatorStep, node: Option<NodeId>) -> Result<(), String> {
        self.instruct(step, node)
    }

    fn act(&self, node: NodeId, name: &str) {
        self.state.borrow_mut().order(Order::Act { node: node.0, name: name.to_owned() });
    }

    fn undo(&self, node: NodeId, name: &str) -> Result<(), String> {
        let state = &mut *self.state.borrow_mut();
        state.actions[node.index()].may_undo(node, name)?;
        state.order(Order::Undo { node: node.0, name: name.to_owned() });
        Ok(())
    }

    fn standing(&self, node: NodeId) -> Standing {
        self.state.borrow().actions[node.index()].standing()
    }

    fn pad_values(&self, bytes: u32) -> Result<(), String> {
        self.system.system.verify_padding(bytes)?;
        self.state.borrow_mut().order(Order::Pad(bytes));
        Ok(())
    }

    fn run_test(&self, step: usize, command: &str, seed: Seed) -> Result<(), String> {
        self.add_test(step, command, seed)
    }

    fn has_open_test(&self) -> bool {
        self.state.borrow().tests.is_open()
    }

    fn change_version(&self, node: NodeId, is_upgraded: bool) -> Result<(), String> {
        let (system, state) = (&self.system.system, &mut *self.state.borrow_mut());
        let name = system.name_of(node);
        system
            .role_of(node)
            .upgraded
            .as_ref()
            .ok_or_else(|| format!("{name} has no other version"))?;
        let upgraded = &mut *self.upgraded.borrow_mut();
        if !if is_upgraded { upgraded.insert(node) } else { upgraded.remove(&node) } {
            return Err(format!("{name} has this version already"));
        }
        state.order(Order::Version { node: node.0, is_upgraded });
        Ok(())
    }

    fn back_up(&self, node: NodeId) -> Result<(), String> {
        self.system
            .system
            .spec_of(node)
            .backup
            .as_ref()
            .ok_or("its target file has no command `backup`")?;
        self.state.borrow_mut().order(Order::BackUp { node: node.0 });
        Ok(())
    }
}
