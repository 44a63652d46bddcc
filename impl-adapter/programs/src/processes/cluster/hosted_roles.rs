//! Runs the roles that have no nodes of their own, and applies their restart policies: jobs, and services that are
//! attached to another role with `network-of`. An attached service starts again with each incarnation of its host.

use super::background::{Background, without_time_limit};
use super::restarts::{DELAY_PARTS, EXITS_MIN, KEEPS_DYING, STABLE_TIME};
use super::{Hosts, ProcessCluster};
use crate::processes::command_result::is_cut_short;
use crate::processes::exit::EXIT;
use crate::processes::operator_protocol::Place;
use crate::processes::system::Role;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::run_for;
use schism_recording::trace::EventKind;
use schism_search::any_node::AnyNode;
use std::io::{Error, Result};
use std::time::Duration;
use tokio::time::Instant;

/// A role whose program has been started, and has not completed.
pub(super) struct HostedRole {
    role: Role,
    program: Option<Background<Result<String>>>,
    first_start: Instant,
    /// The start of the running program, or else of the next one.
    start: Instant,
    restarts: u32,
    /// The number of failures since the program last ran for [`STABLE_TIME`].
    failures: u32,
    last_exit: String,
}

impl HostedRole {
    pub(super) fn new(role: &Role) -> HostedRole {
        let (program, restarts, failures, last_exit) = Default::default();
        let (role, start) = (role.clone(), Instant::now());
        HostedRole { role, program, first_start: start, start, restarts, failures, last_exit }
    }

    fn is_unstable(&self) -> bool {
        self.failures > 0 && self.start.elapsed() < STABLE_TIME
    }
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Whether a role that was started has yet to complete.
    pub(super) fn is_hosting(&self, role: &Role) -> bool {
        self.hosted.iter().any(|hosted| hosted.role.name == role.name)
    }

    /// Handles the programs that have ended, and starts those that are due.
    pub(super) fn supervise_hosted_roles(&mut self) -> Result<()> {
        for mut hosted in std::mem::take(&mut self.hosted) {
            if let Some(result) = hosted.program.as_mut().and_then(Background::take)
                && !self.plan_restart(&mut hosted, result)?
            {
                continue;
            }
            let Role { name, spec, host, .. } = &hosted.role;
            let has_host = !spec.is_attached() || self.state.node(*host).is_up;
            if hosted.program.is_none() && has_host && hosted.start <= Instant::now() {
                let (words, shell) = (self.fill(&spec.start, *host), self.hosts.shell(*host));
                let shell = if spec.is_attached() { without_time_limit(shell) } else { shell };
                let place = Place::Job { role: name.clone(), is_upgraded: false };
                let program = Background::spawn(async move { shell.run_in(place, &words).await });
                (hosted.program, hosted.start) = (Some(program), Instant::now());
            }
            self.hosted.push(hosted);
        }
        Ok(())
    }

    /// Takes the end of a program. Returns whether it starts again.
    fn plan_restart(&mut self, hosted: &mut HostedRole, result: Result<String>) -> Result<bool> {
        let Role { name, spec, host, .. } = &hosted.role;
        hosted.program = None;
        if result.as_ref().is_err_and(is_cut_short) {
            hosted.start = Instant::now() + super::READY_POLL;
            return Ok(true);
        }
        let (has_failed, has_begun) = (result.is_err(), self.state.has_begun);
        let earlier = if hosted.is_unstable() { hosted.failures } else { 0 };
        hosted.failures = if has_failed { earlier + 1 } else { 0 };
        hosted.last_exit = match result {
            Ok(_) => {
                format!("{name} exited with 0; a role that is meant to end needs `once = true`")
            }
            Err(error) if spec.is_attached() => format!("{name} ended by itself: {error}"),
            Err(error) => format!("the job {name}: {error}"),
        };
        let is_overdue = !has_begun
            && has_failed
            && hosted.restarts >= EXITS_MIN
            && hosted.first_start.elapsed() >= self.system.times.start_timeout;
        match spec.restart.filter(|it| it.applies(has_failed, hosted.restarts) && !is_overdue) {
            Some(policy) => {
                let delay = policy.delay_after(earlier, self.state.timing.settle / DELAY_PARTS);
                (hosted.start, hosted.restarts) = (Instant::now() + delay, hosted.restarts + 1);
                let note = format!("{name} has ended by itself, and starts again in {delay:?}");
                self.state.record_event(Some(*host), EventKind::Note(note));
                return Ok(true);
            }
            None if has_begun => {
                self.state.fail(&EXIT, vec![*host], hosted.last_exit.clone()).headline =
                    format!("{name} ends by itself");
            }
            None if has_failed && self.system.is_optional(name) => {
                self.state.record_event(Some(*host), EventKind::Note(hosted.last_exit.clone()));
            }
            None if has_failed => return Err(Error::other(hosted.last_exit.clone())),
            None => {}
        }
        Ok(false)
    }

    /// Ends the run with a failure if an attached service does not stay up within the settle time.
    pub(super) async fn judge_attached_roles(&mut self) -> Result<()> {
        let mut deadline = None;
        while let Some(hosted) = self.hosted.iter().find(|it| it.is_unstable() && !self.is_over()) {
            let settle = self.state.timing.settle;
            let deadline = *deadline.get_or_insert(Instant::now() + settle);
            if hosted.start > deadline && hosted.failures >= EXITS_MIN {
                let (Role { name, host, .. }, last) = (&hosted.role, &hosted.last_exit);
                let text =
                    format!("{name} keeps dying, {settle:?} after all faults. At last, {last}");
                self.state.fail(&KEEPS_DYING, vec![*host], text).headline =
                    format!("{name} keeps dying");
                break;
            }
            run_for(self, Duration::from_secs(1)).await?;
        }
        Ok(())
    }
}
