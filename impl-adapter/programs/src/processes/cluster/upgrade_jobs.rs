//! Runs the jobs that have a table `upgraded` at an upgrade, once in a run and in the order of the first start.
//!
//! A job comes before the new version of the roles that wait for it, and after that of the roles for which it
//! waits. Steps wait for its end, so that a migration is not cut in half. A job that fails is repeated.

use super::{Change, Hosts, ProcessCluster};
use crate::processes::system::Role;
use schism::NodeId;
use schism_history::internal::failure_name::UPGRADE_JOB_FAILS;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::state::Clause;
use schism_recording::trace::EventKind;
use schism_search::any_node::AnyNode;
use std::time::Duration;
use tokio::time::Instant;

const JOB_FAILS: Clause = Clause {
    property: "converges",
    name: UPGRADE_JOB_FAILS,
    rule: "after all faults have ended, each job of an upgrade succeeds",
};

/// The time until a job is repeated grows by this with each attempt.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A job that has not succeeded yet.
pub(super) struct UpgradeJob {
    /// The index of its role.
    role: usize,
    attempts: u32,
    retries_at: Option<Instant>,
    last_error: Option<String>,
}

impl UpgradeJob {
    pub(super) fn of_roles(roles: &[Role]) -> Vec<UpgradeJob> {
        let runs_again = |index: &usize| roles[*index].is_job() && roles[*index].upgraded.is_some();
        let job = |role| UpgradeJob { role, attempts: 0, retries_at: None, last_error: None };
        (0..roles.len()).filter(runs_again).map(job).collect()
    }
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Whether a role waits for another one, directly or through further ones.
    fn comes_after(&self, later: &Role, earlier: usize) -> bool {
        later.after.iter().any(|&it| it == earlier || self.comes_after(&self.roles[it], earlier))
    }

    /// The nodes of the roles for which a role waits.
    fn nodes_before(&self, role: &Role) -> Vec<NodeId> {
        let earlier = (0..self.roles.len()).filter(|index| self.comes_after(role, *index));
        earlier.flat_map(|index| self.roles[index].nodes()).collect()
    }

    fn has_job_before(&self, role: &Role) -> bool {
        self.upgrade_jobs.iter().any(|job| self.comes_after(role, job.role))
    }

    /// Whether the new version of a node must not start yet.
    pub(super) fn awaits_job(&self, node: NodeId) -> bool {
        self.nodes[node.index()].will_be_upgraded && self.has_job_before(self.role_of(node))
    }

    /// Whether the steps have upgraded the nodes that call for the job of this role.
    fn is_job_wanted(&self, index: usize) -> bool {
        let role = &self.roles[index];
        let has_version = |node: &NodeId| self.role_of(*node).upgraded.is_some();
        let is_upgraded = |node: &NodeId| self.nodes[node.index()].will_be_upgraded;
        let versioned: Vec<NodeId> = self.state.ids().filter(has_version).collect();
        let is_later = |node: &&NodeId| self.comes_after(self.role_of(**node), index);
        let mut earlier_jobs =
            self.upgrade_jobs.iter().filter(|it| self.comes_after(role, it.role));
        if versioned.iter().any(|node| is_later(&node)) {
            return versioned.iter().filter(is_later).any(is_upgraded);
        }
        versioned.iter().any(is_upgraded)
            && self.nodes_before(role).iter().filter(|node| has_version(node)).all(is_upgraded)
            && earlier_jobs.all(|job| self.is_job_wanted(job.role))
    }

    pub(super) fn has_wanted_job(&self) -> bool {
        self.upgrade_jobs.iter().any(|job| self.is_job_wanted(job.role))
    }

    fn is_job_due(&self, job: &UpgradeJob, is_machine_up: impl Fn(NodeId) -> bool) -> bool {
        let role = &self.roles[job.role];
        let will_stay = |node: NodeId| {
            let (process, state) = (&self.nodes[node.index()], self.state.node(node));
            !state.is_paused && (!state.is_up || process.is_upgraded == process.will_be_upgraded)
        };
        let serves = |node: NodeId| will_stay(node) && self.state.node(node).is_ready;
        self.is_job_wanted(job.role)
            && job.retries_at.is_none_or(|at| at <= Instant::now())
            && !self.has_job_before(role)
            && is_machine_up(role.host)
            && will_stay(role.host)
            && self.nodes_before(role).into_iter().all(serves)
    }

    /// The position of a job that is to run now.
    pub(super) fn due_job(&self, is_machine_up: impl Fn(NodeId) -> bool) -> Option<usize> {
        self.upgrade_jobs.iter().position(|job| self.is_job_due(job, &is_machine_up))
    }

    pub(super) async fn run_upgrade_job(&mut self, position: usize) {
        let role = self.roles[self.upgrade_jobs[position].role].clone();
        self.hosts.publish(Change::Blocked);
        let note = match self.run_job(&role, true).await {
            Ok(()) => {
                self.upgrade_jobs.remove(position);
                format!("the job {} has run for the upgrade", role.name)
            }
            Err(error) => {
                let job = &mut self.upgrade_jobs[position];
                job.attempts += 1;
                job.retries_at = Some(Instant::now() + RETRY_PAUSE * job.attempts);
                job.last_error.insert(error.to_string()).clone()
            }
        };
        self.state.record_event(Some(role.host), EventKind::Note(note));
    }

    /// Forgets the attempts that faults may have spoiled.
    pub(super) fn reset_job_attempts(&mut self) {
        for job in &mut self.upgrade_jobs {
            (job.attempts, job.retries_at, job.last_error) = (0, None, None);
        }
    }

    /// Ends the run if a job has only failed since all faults have ended. One that could not start leaves a doubt.
    pub(super) fn judge_upgrade_jobs(&mut self) {
        let Some(job) = self.upgrade_jobs.iter().find(|job| self.is_job_wanted(job.role)) else {
            return;
        };
        let (role, settle) = (&self.roles[job.role], self.state.timing.settle);
        let text = format!("did not succeed within {settle:?} after all faults had ended");
        if let Some(error) = &job.last_error {
            self.state.fail(&JOB_FAILS, vec![role.host], format!("The upgrade {text}: {error}"));
        } else {
            let doubt =
                format!("the job {} {text}, since the nodes before it were not ready", role.name);
            self.state.recorder.trace.remarks.doubts.push(doubt);
        }
    }
}
