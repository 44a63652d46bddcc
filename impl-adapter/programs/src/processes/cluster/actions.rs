//! Plays the operator who performs the actions of a target file, and undoes them. The commands run in the
//! background, so faults can hit them. [`member_changes`](super::member_changes) has the stages of leaves and joins.
//!
//! The command of an action runs once, and may fail. An undo is repeated until it succeeds, also after a command that
//! has failed, since that may have had its effect.

use super::{Change, ClusterEvent, Hosts, ProcessCluster};
use crate::Task;
use crate::processes::action_state::{ActionState, ChosenContact, Instruction};
use crate::processes::command_result::within_time_limit;
use crate::processes::system::OperatorAction;
use schism::NodeId;
use schism_core::fault::{ACTION_NOTE, ActionTraits};
use schism_real_time::runner::backend::Backend;
use schism_recording::behaviour::{Account, Entry, Topic};
use schism_recording::fault_timeline::recorder::ObservedCluster;
use schism_recording::flushes::FLUSH_ACTION;
use schism_recording::trace::EventKind;
use schism_search::any_node::AnyNode;
use schism_target_file::template::Template;
use std::io::Result;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Time until a command that has failed is repeated.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The runs of the commands of one action.
#[derive(Default)]
pub(super) struct Attempts {
    command: Option<Task>,
    /// Chooses the contact of the next command.
    pub turn: usize,
    /// Replaces that contact in the first attempt.
    pub contact: Option<ChosenContact>,
    not_before: Option<Instant>,
    pub last_error: Option<String>,
}

impl Attempts {
    pub(super) fn is_due(&self) -> bool {
        self.command.is_none() && self.not_before.is_none_or(|at| at <= Instant::now())
    }

    pub(super) fn begin(&mut self, command: Task) {
        self.command = Some(command);
        self.turn += 1;
    }

    /// Lets the next command wait.
    pub(super) fn pause(&mut self) {
        self.not_before = Some(Instant::now() + RETRY_PAUSE);
    }

    /// Notes the end of a command whose result does not count.
    pub(super) fn release(&mut self) {
        self.command = None;
    }

    /// Notes the end of a command. Returns its error, unless the one before it has failed, too.
    pub(super) fn end(&mut self, error: Option<String>) -> Option<String> {
        (self.command, self.contact) = (None, None);
        if error.is_some() {
            self.pause();
        }
        let earlier = std::mem::replace(&mut self.last_error, error.clone());
        error.filter(|_| earlier.is_none())
    }

    pub(super) fn describe_failure(&self, what: &str) -> String {
        let error = self.last_error.as_deref().unwrap_or("it has not ended");
        format!("{what} did not succeed: {error}")
    }
}

/// A command of an action that is to run now.
#[derive(Clone, Copy)]
pub(super) struct ActionCommand<'a> {
    pub template: &'a Template,
    /// The node whose placeholders it has, and the one on whose machine it runs.
    pub node: NodeId,
    pub machine: NodeId,
    pub contact: Option<NodeId>,
    /// Whether it is ended after the settle time, because nothing depends on its success.
    pub may_fail: bool,
    /// The number of its action; `None` if that changes the members.
    pub action: Option<usize>,
}

/// An action that changes no members, from its step until it is over.
pub(super) struct OpenAction {
    action: Arc<OperatorAction>,
    /// Counts the actions of a run.
    number: usize,
    /// Whether its `command` has ended.
    is_in_force: bool,
    is_to_be_undone: bool,
    attempts: Attempts,
}

impl OpenAction {
    /// Whether it stands for the `setup` of a cluster that forms under faults. That is repeated like an undo.
    fn is_set_up(&self) -> bool {
        self.action.command.is_none()
    }
}

/// Counts an action that has come to its end.
pub(in crate::processes) fn count_action(account: &mut Account, name: &str, error: Option<String>) {
    let counts = Entry::once(error.is_none());
    account.add(Topic::Action, name, &Entry { note: error, ..counts });
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    pub(super) fn action_state(&self, node: NodeId) -> ActionState {
        let process = &self.nodes[node.index()];
        let mut state = process.member.action_state();
        for OpenAction { action, is_to_be_undone, .. } in &process.actions {
            state.is_away |= action.traits.is_away;
            state
                .open
                .push((action.traits.name.clone(), action.undo.is_some() && !is_to_be_undone));
        }
        state
    }

    /// Reports the effects of the actions to the state.
    pub(super) fn update_standings(&mut self) {
        for node in self.state.ids() {
            let (standing, process) =
                (self.action_state(node).standing(), &self.nodes[node.index()]);
            let state = &mut self.state.nodes[node.index()];
            state.has_action = !process.actions.is_empty() || process.member.is_changing();
            if std::mem::replace(&mut state.standing, standing) != standing {
                self.state.record_changes();
            }
        }
    }

    /// Begins an action that has been admitted.
    pub(super) fn begin_action(&mut self, node: NodeId, name: &str) {
        let versions = [self.spec_of(node), &self.role_of(node).spec];
        let action = versions.into_iter().find_map(|spec| spec.actions.get(name));
        let action = Arc::clone(action.expect("the action was admitted"));
        let contact = self.actions.next_contact.take();
        if name == FLUSH_ACTION {
            let at = self.state.recorder.next_moment(self.state.now());
            self.state.recorder.trace.remarks.clients.flushes.begin(at);
        }
        if action.traits.change.is_some() {
            self.nodes[node.index()].member.begin(action, contact);
        } else if let Some(template) = &action.command {
            self.actions.begun += 1;
            let number = self.actions.begun;
            let mut attempts = Attempts { turn: number, contact, ..Attempts::default() };
            attempts.begin(self.spawn_at_node(node, template, &attempts, (number, true)));
            let open =
                OpenAction { action, number, is_in_force: false, is_to_be_undone: false, attempts };
            self.nodes[node.index()].actions.push(open);
        }
        self.update_standings();
    }

    /// Repeats the command `setup` beside the steps, until it succeeds.
    pub(super) fn begin_set_up_command(&mut self, node: NodeId, setup: Template) {
        let (name, nodes) = ("setup".to_owned(), Vec::new());
        let traits =
            ActionTraits { name, role: None, nodes, has_undo: true, is_away: false, change: None };
        let action = OperatorAction { traits, command: None, undo: Some(setup), finish: None };
        self.actions.begun += 1;
        self.nodes[node.index()].actions.push(OpenAction {
            action: Arc::new(action),
            number: self.actions.begun,
            is_in_force: true,
            is_to_be_undone: true,
            attempts: Attempts::default(),
        });
    }

    pub(super) fn follow_instruction(&mut self, instruction: Instruction) {
        match instruction {
            Instruction::Contact(contact) => self.actions.next_contact = Some(contact),
            Instruction::Revive(node) => self.revive(NodeId(node)),
        }
    }

    /// Lets this action of a node be undone as soon as that is possible, or else all.
    pub(super) fn undo_actions(&mut self, node: NodeId, name: Option<&str>) {
        let is_meant = |action: &OperatorAction| name.is_none_or(|it| it == action.traits.name);
        let process = &mut self.nodes[node.index()];
        process.actions.iter_mut().for_each(|open| open.is_to_be_undone |= is_meant(&open.action));
        process.member.call_back(is_meant);
    }

    pub(super) fn undo_all_actions(&mut self) {
        self.state.ids().for_each(|node| self.undo_actions(node, None));
        self.end_revivals();
    }

    /// Starts the commands that are due.
    pub(super) async fn advance_actions(&mut self) -> Result<()> {
        for node in self.state.ids() {
            for index in 0..self.nodes[node.index()].actions.len() {
                let OpenAction { action, number, is_in_force, is_to_be_undone, attempts } =
                    &self.nodes[node.index()].actions[index];
                let is_due = *is_in_force && *is_to_be_undone && attempts.is_due();
                if let Some(undo) = action.undo.as_ref().filter(|_| is_due)
                    && self.state.is_running(node)
                {
                    let command = self.spawn_at_node(node, undo, attempts, (*number, false));
                    self.nodes[node.index()].actions[index].attempts.begin(command);
                }
            }
            self.advance_member_change(node).await?;
        }
        self.update_standings();
        Ok(())
    }

    /// A running member that a command is to ask, other than this node. They take turns, unless a step has chosen one.
    pub(super) fn contact(&self, node: NodeId, attempts: &Attempts) -> Option<NodeId> {
        let serves = |other: &NodeId| {
            *other != node
                && self.state.is_running(*other)
                && self.state.node(*other).is_ready
                && !self.nodes[other.index()].member.is_changing()
        };
        let is_changing = self.nodes[node.index()].member.is_changing();
        let others: Vec<NodeId> = match is_changing {
            true => self.replicas_of(node).filter(serves).collect(),
            false => self.nodes_of(self.system.group_of(node)).filter(serves).collect(),
        };
        // The `finish` of a change runs on the machine of its contact.
        let chosen = attempts.contact.filter(|it| {
            others.contains(&NodeId(it.node)) || it.may_be_down && !is_changing && it.node != node.0
        });
        let in_turn = || others.get(attempts.turn.checked_rem(others.len())?).copied();
        chosen.map(|it| NodeId(it.node)).or_else(in_turn)
    }

    fn spawn_at_node(
        &self,
        node: NodeId,
        template: &Template,
        attempts: &Attempts,
        (number, may_fail): (usize, bool),
    ) -> Task {
        let (contact, action) = (self.contact(node, attempts), Some(number));
        self.spawn_command(ActionCommand {
            template,
            node,
            machine: node,
            contact,
            may_fail,
            action,
        })
    }

    pub(super) fn spawn_command(&self, command: ActionCommand<'_>) -> Task {
        let ActionCommand { template, node, machine, contact, may_fail, action } = command;
        let words = self.fill_with(template, node, &|name| match name {
            "contact" => self.client_address(contact.unwrap_or(node)).to_string(),
            _ => self.value(name, node),
        });
        let (shell, sender) = (self.hosts.shell(machine), self.sender.clone());
        let limit = self.state.timing.settle;
        Task::spawn(async move {
            let result = match may_fail {
                true => within_time_limit(&words, limit, shell.run(&words)).await.and_then(|it| it),
                false => shell.run(&words).await,
            };
            let error = result.err().map(|error| error.to_string());
            // Ignore errors: the receiver is only gone when the cluster ends.
            let _ = sender.send(ClusterEvent::ActionCommandEnded { node, action, error });
        })
    }

    /// Handles the end of the command of an action, or of its undo.
    pub(super) fn end_action_command(
        &mut self,
        node: NodeId,
        number: usize,
        error: Option<String>,
    ) {
        let all = &mut self.nodes[node.index()].actions;
        let Some(index) = all.iter().position(|open| open.number == number) else { return };
        let open = &mut all[index];
        let name = &open.action.traits.name.clone();
        if std::mem::replace(&mut open.is_in_force, true) {
            let goal = if open.is_set_up() { "complete" } else { "undone" };
            if let Some(error) = open.attempts.end(error.clone()) {
                self.note_action(node, name, &format!("is not {goal} yet: {error}"));
            } else if error.is_none() {
                all.remove(index);
                self.note_action(node, name, &format!("is {goal}"));
                self.state.last_action_end = Some(Instant::now());
            }
            return;
        }
        open.attempts.release();
        if open.action.undo.is_none() {
            all.remove(index);
        }
        let text = error.as_ref().map_or("has succeeded".to_owned(), |it| format!("failed: {it}"));
        self.note_action(node, name, &text);
        self.end_action(name, error);
    }

    /// Counts an action whose commands have ended, with the error of one that has never succeeded.
    pub(super) fn end_action(&mut self, name: &str, error: Option<String>) {
        self.state.last_action_end = Some(Instant::now());
        self.hosts.publish(Change::Action(name, error.as_deref()));
        if name == FLUSH_ACTION {
            let at = self.state.recorder.next_moment(self.state.now());
            self.state.recorder.trace.remarks.clients.flushes.end(at, error.is_none());
        }
        count_action(&mut self.state.recorder.trace.remarks.account, name, error);
    }

    pub(super) fn note_action(&mut self, node: NodeId, name: &str, text: &str) {
        self.state.record_event(Some(node), EventKind::Note(format!("{ACTION_NOTE}{name} {text}")));
    }

    /// See [`Backend::unfinished_action`].
    pub(super) fn action_doubt(&self, has_written: bool) -> Option<String> {
        let are_ready = self.present().all(|node| self.state.node(node).is_ready);
        self.state.ids().find_map(|node| {
            let process = &self.nodes[node.index()];
            let of_action = process.actions.first().map(|open| {
                let (part, name) =
                    (if open.is_in_force { "undo" } else { "command" }, &open.action.traits.name);
                let what = format!("the `{part}` of `{name}`");
                open.attempts.describe_failure(if open.is_set_up() { "`setup`" } else { &what })
            });
            // Members must take writes also while one of them tries to leave.
            let is_excused = are_ready && (has_written || !process.member.is_leaving());
            let why = of_action.or(process.member.obstacle().filter(|_| is_excused))?;
            Some(format!("an action at {node} was not over after all faults had ended; {why}"))
        })
    }
}
