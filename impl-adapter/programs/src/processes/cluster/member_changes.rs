//! The actions that let a node leave its cluster or join it. Their commands are repeated until they succeed, because
//! otherwise it would be unknown who is a member.
//!
//! A node that has left is killed. It joins when its machine is up again and no other node changes. A step can
//! *revive* it: its program then runs with the old data, while the operator still counts it as down and outside.

use super::actions::{ActionCommand, Attempts};
use super::{Change, Hosts, Launch, ProcessCluster};
use crate::processes::action_state::{ActionState, ChosenContact, Place};
use crate::processes::command_result::is_cut_short;
use crate::processes::system::OperatorAction;
use schism::NodeId;
use schism_core::fault::{MemberChange, REMOVE_MEMBER};
use schism_real_time::runner::backend::Backend;
use schism_recording::fault_timeline::recorder::ObservedCluster;
use schism_search::any_node::AnyNode;
use std::io::Result;
use std::sync::Arc;
use tokio::time::Instant;

/// The stages of a node, in their order.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    #[default]
    Inside,
    /// The `command` of the leave is due. It takes turns with `finish`, since a node may forget that it is to leave.
    Asking,
    Confirming,
    /// The node has to be killed.
    Left,
    /// It is being killed.
    Ending,
    Outside,
    /// The command that lets it join is due.
    Preparing,
    /// Its program may start, and the `finish` of the join is due.
    Finishing,
    /// Its program may start, and is not ready yet.
    Starting,
}

/// The stages of a node that runs although it is outside.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Revival {
    /// Its machine is to start.
    Booting,
    Launched,
}

/// The membership of one node.
#[derive(Default)]
pub(super) struct Member {
    stage: Stage,
    revival: Option<Revival>,
    /// The action by which it leaves or has left, until it is inside again.
    leave: Option<Arc<OperatorAction>>,
    /// The action by which it returns: a join, or a leave with an undo.
    join: Option<Arc<OperatorAction>>,
    /// Whether its machine is to start as soon as it is outside.
    is_called_back: bool,
    /// Whether its machine is up, and waits for its program.
    pub is_wanted: bool,
    /// Whether it has never had a folder.
    is_new: bool,
    /// Whether its machine went down while its first directory was being filled.
    pub is_half_prepared: bool,
    /// Why the `command` of the leave has not succeeded so far.
    asking_error: Option<String>,
    /// Whether the files that the command of its join has written must be synced before it starts.
    pub has_new_files: bool,
    /// Number of times that it has joined.
    pub rejoins: u32,
    attempts: Attempts,
}

impl Member {
    pub(super) fn new(is_inside: bool) -> Member {
        let stage = if is_inside { Stage::Inside } else { Stage::Left };
        Member { stage, is_new: !is_inside, ..Member::default() }
    }

    fn leaves_by(&self, change: MemberChange) -> bool {
        self.leave.as_ref().is_some_and(|action| action.traits.change == Some(change))
    }

    /// Whether it counts as a member that is down while it is out.
    fn keeps_place(&self) -> bool {
        self.leave.as_ref().is_some_and(|action| action.traits.is_away)
    }

    /// Whether the cluster counts on it.
    pub(super) fn is_present(&self) -> bool {
        !(Stage::Left..=Stage::Outside).contains(&self.stage) || self.keeps_place()
    }

    pub(super) fn is_leaving(&self) -> bool {
        matches!(self.stage, Stage::Asking | Stage::Confirming)
    }

    /// Whether the operator has work left with it.
    pub(super) fn is_changing(&self) -> bool {
        self.stage != Stage::Inside && (self.stage != Stage::Outside || self.join.is_some())
    }

    /// Whether its program must not start.
    pub(super) fn is_outside(&self) -> bool {
        (Stage::Left..=Stage::Preparing).contains(&self.stage)
            || self.is_leaving() && self.leaves_by(MemberChange::Remove)
    }

    /// Whether it has joined, and its machine waits for its program.
    pub(super) fn awaits_program(&self) -> bool {
        self.is_wanted && self.stage > Stage::Preparing
    }

    pub(super) fn may_exit(&self) -> bool {
        self.leaves_by(MemberChange::Leave) && self.stage <= Stage::Preparing
            || self.revival.is_some()
    }

    /// Whether it has to be killed now. [`ProcessCluster::note_killed`] must follow.
    pub(super) fn take_kill(&mut self) -> bool {
        let is_due = self.stage == Stage::Left;
        if is_due {
            self.stage = Stage::Ending;
        }
        is_due
    }

    pub(super) fn action_state(&self) -> ActionState {
        let is_wanted = self.is_wanted && self.revival != Some(Revival::Booting);
        let is_queued = self.join.is_some() && (is_wanted || self.is_called_back);
        let place = match self.stage {
            Stage::Inside => Place::Inside,
            Stage::Asking | Stage::Confirming | Stage::Left | Stage::Ending => Place::Leaving,
            Stage::Outside if !is_queued => Place::Outside,
            _ => Place::Joining,
        };
        let undone = self.join.iter().filter(|it| it.traits.leaves() && place != Place::Joining);
        ActionState {
            place,
            is_away: self.keeps_place(),
            can_return: self.join.is_some(),
            may_exit: self.may_exit(),
            can_be_revived: place == Place::Outside && !self.is_new && self.revival.is_none(),
            rejoins: self.rejoins,
            open: undone.map(|it| (it.traits.name.clone(), !self.is_called_back)).collect(),
        }
    }

    /// Begins a leave, or lets a join follow as soon as the node is outside.
    pub(super) fn begin(&mut self, action: Arc<OperatorAction>, contact: Option<ChosenContact>) {
        self.is_called_back = action.traits.joins();
        self.join = (action.traits.joins() || action.traits.has_undo).then(|| Arc::clone(&action));
        if action.traits.leaves() {
            self.asking_error = action.command.as_ref().map(|_| "its node was down".to_owned());
            (self.stage, self.attempts) = (Stage::Asking, Attempts::default());
            self.leave = Some(action);
        }
        self.attempts.contact = contact;
    }

    /// Lets the node return, if `is_meant` selects the action that does so.
    pub(super) fn call_back(&mut self, is_meant: impl Fn(&OperatorAction) -> bool) {
        self.is_called_back |=
            self.stage <= Stage::Outside && self.join.as_deref().is_some_and(is_meant);
    }

    /// The command that does not succeed, and why.
    pub(super) fn obstacle(&self) -> Option<String> {
        let action = if self.is_leaving() { &self.leave } else { &self.join };
        let traits = &action.as_ref()?.traits;
        let key = match self.stage {
            Stage::Asking | Stage::Confirming | Stage::Finishing => "finish",
            Stage::Preparing if traits.leaves() => "undo",
            Stage::Preparing => "command",
            _ => return None,
        };
        let what = match (&*traits.name, key) {
            (REMOVE_MEMBER, "undo") => "`add-member`".to_owned(),
            (REMOVE_MEMBER, _) => "`remove-member`".to_owned(),
            (name, _) => format!("the `{key}` of `{name}`"),
        };
        let before =
            self.asking_error.as_ref().map(|error| format!("; nor did its `command`: {error}"));
        Some(self.attempts.describe_failure(&what) + &before.unwrap_or_default())
    }
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// The nodes on which the cluster counts.
    pub(super) fn present(&self) -> impl Iterator<Item = NodeId> {
        self.state.ids().filter(|node| self.is_present(*node))
    }

    pub(super) fn is_present(&self, node: NodeId) -> bool {
        self.nodes[node.index()].member.is_present()
    }

    /// Whether the program of a node must not start before it has joined.
    pub(super) fn is_outside(&self, node: NodeId) -> bool {
        self.nodes[node.index()].member.is_outside()
    }

    /// Notes that the machine of a node that has left is down.
    pub(super) fn note_killed(&mut self, node: NodeId) {
        let process = &mut self.nodes[node.index()];
        (process.member.stage, process.member.is_wanted) = (Stage::Outside, false);
        (process.has_exited, process.member.revival) = (false, None);
        self.state.nodes[node.index()].late_exits = 0;
    }

    /// Starts a node that has left, with its old data.
    pub(super) fn revive(&mut self, node: NodeId) {
        let member = &mut self.nodes[node.index()].member;
        (member.revival, member.is_wanted) = (Some(Revival::Booting), !H::IS_SIMULATED);
        self.hosts.publish(Change::Start(node));
    }

    /// Lets the revived nodes be killed again.
    pub(super) fn end_revivals(&mut self) {
        for node in self.state.ids() {
            let member = &mut self.nodes[node.index()].member;
            if member.revival.is_some() && member.stage == Stage::Outside {
                member.stage = Stage::Left;
                self.update_standings();
            }
        }
    }

    /// Launches the program of a revived node when its machine is up. It is killed before the node joins again.
    fn advance_revival(&mut self, node: NodeId) -> Result<()> {
        let member = &mut self.nodes[node.index()].member;
        if member.revival == Some(Revival::Booting) && member.is_wanted {
            (member.revival, member.is_wanted) = (Some(Revival::Launched), false);
            let spec = self.spec_of(node);
            let sidecar = spec.sidecar.as_ref().map(|sidecar| self.fill(sidecar, node));
            let program = self.fill(&spec.start, node);
            self.hosts.launch(node, Launch { program, sidecar, has_new_files: false })?;
        } else if member.join.is_some() && (member.is_called_back || member.is_wanted) {
            (member.stage, member.is_called_back) = (Stage::Left, true);
        }
        Ok(())
    }

    /// Whether a node is the next to join. One that is being replaced comes first, since the others count on it.
    fn may_join(&self, node: NodeId) -> bool {
        let others = self.replicas_of(node).filter(|other| *other != node);
        others.map(|other| &self.nodes[other.index()].member).all(|other| {
            matches!(other.stage, Stage::Inside | Stage::Outside) && !other.keeps_place()
        })
    }

    /// Takes the next step of a node's change, if one is due.
    pub(super) async fn advance_member_change(&mut self, node: NodeId) -> Result<()> {
        let (may_join, is_ready) = (self.may_join(node), self.state.node(node).is_ready);
        let member = &mut self.nodes[node.index()].member;
        match (member.stage, member.join.clone()) {
            (Stage::Outside, _) if member.revival.is_some() => return self.advance_revival(node),
            (Stage::Outside, Some(_)) => {
                if std::mem::take(&mut member.is_called_back) {
                    // A simulated machine reports its start later, and the steps wait for that.
                    member.is_wanted |= !H::IS_SIMULATED;
                    self.hosts.publish(Change::Start(node));
                }
                if member.is_wanted && may_join {
                    member.stage = Stage::Preparing;
                }
            }
            (Stage::Starting, Some(action)) if is_ready => {
                *member = Member { rejoins: member.rejoins, ..Member::default() };
                self.note_action(node, &action.traits.name, "has added the node");
                self.state.last_action_end = Some(Instant::now());
                if action.traits.joins() {
                    self.end_action(&action.traits.name, None);
                }
            }
            _ => {}
        }
        let member = &self.nodes[node.index()].member;
        let is_machine_up = member.is_wanted && !self.state.node(node).is_paused;
        if member.is_new && member.stage == Stage::Preparing && is_machine_up {
            self.hosts.publish(Change::Blocked);
            let result = self.prepare_new_member(node).await;
            let member = &mut self.nodes[node.index()].member;
            match result {
                Ok(()) => (member.is_new, member.is_half_prepared) = (false, false),
                // The operator begins again when the machine is back.
                Err(error) if H::IS_SIMULATED && is_cut_short(&error) => {
                    (member.is_wanted, member.is_half_prepared) = (false, true);
                }
                Err(error) => return Err(error),
            }
        }
        self.start_member_command(node);
        Ok(())
    }

    /// `prepare` may rely on an empty directory, so this removes the files of an interrupted attempt.
    async fn prepare_new_member(&mut self, node: NodeId) -> Result<()> {
        let spec = self.spec_of(node);
        let runs_prepare = spec.preparation.command.is_some() && !spec.preparation.runs_once;
        if runs_prepare && self.nodes[node.index()].member.is_half_prepared {
            let directory = self.hosts.folder(node).display().to_string();
            let words = ["find", &directory, "-mindepth", "1", "-delete"].map(str::to_owned);
            self.hosts.shell(node).run(&words).await?;
        }
        self.fill_folder(node).await.map(drop)
    }

    fn start_member_command(&mut self, node: NodeId) {
        let is_running = self.state.is_running(node);
        let contact = self.contact(node, &self.nodes[node.index()].member.attempts);
        let member = &mut self.nodes[node.index()].member;
        let action = if member.is_leaving() { &member.leave } else { &member.join };
        let Some(action) = action.clone().filter(|_| member.attempts.is_due()) else { return };
        let can_ask = is_running && action.command.is_some();
        match (member.stage, contact) {
            (Stage::Asking, _) if !can_ask => member.stage = Stage::Confirming,
            (Stage::Confirming, None) if can_ask => {
                member.stage = Stage::Asking;
                return member.attempts.pause();
            }
            _ => {}
        }
        let (template, machine) = match member.stage {
            Stage::Asking => (&action.command, Some(node)),
            Stage::Confirming => (&action.finish, contact),
            Stage::Preparing if member.is_wanted && !member.is_new && contact.is_some() => {
                (if action.traits.joins() { &action.command } else { &action.undo }, Some(node))
            }
            Stage::Finishing if is_running => (&action.finish, contact),
            _ => return,
        };
        let Some((template, machine)) = template.as_ref().zip(machine) else { return };
        let may_fail = member.stage == Stage::Asking;
        let command = ActionCommand { template, node, machine, contact, may_fail, action: None };
        let command = self.spawn_command(command);
        let attempts = &mut self.nodes[node.index()].member.attempts;
        attempts.begin(command);
        // Otherwise `finish` could always get the same one of two contacts.
        attempts.turn -= usize::from(may_fail);
    }

    pub(super) fn end_member_command(&mut self, node: NodeId, error: Option<String>) {
        let member = &mut self.nodes[node.index()].member;
        let action = if member.is_leaving() { &member.leave } else { &member.join };
        let Some(action) = action.clone() else { return };
        let name = &action.traits.name;
        if member.stage == Stage::Asking {
            member.asking_error = member.asking_error.take().and(error);
            member.stage = Stage::Confirming;
            return member.attempts.release();
        }
        let has_failed = error.is_some();
        if let Some(error) = member.attempts.end(error) {
            self.note_action(node, name, &format!("is not complete yet: {error}"));
        }
        let member = &mut self.nodes[node.index()].member;
        match member.stage {
            Stage::Confirming if has_failed => member.stage = Stage::Asking,
            _ if has_failed => {}
            Stage::Confirming => {
                // The machine of a node that was killed before may be up again, and waits for the undo.
                let is_killed = member.leaves_by(MemberChange::Remove) && member.join.is_some();
                member.stage = if is_killed { Stage::Outside } else { Stage::Left };
                let error = member.asking_error.take();
                self.note_action(node, name, "has removed the node");
                self.end_action(name, error);
            }
            Stage::Preparing => {
                let has_finish = action.traits.joins() && action.finish.is_some();
                member.stage = if has_finish { Stage::Finishing } else { Stage::Starting };
                member.rejoins += 1;
                // A sync would change the timing on which older saved failures depend.
                member.has_new_files = name != REMOVE_MEMBER;
                self.note_action(node, name, "lets the node start");
            }
            _ => member.stage = Stage::Starting,
        }
    }
}
