//! Applies a target file to generated cases and to given schedules.

use super::Topology;
use crate::template::Template;
use schism::Error;
use schism_core::expectation::ExpectedCondition;
use schism_core::schedule::{Action, Schedule, Timing};
use schism_search::generate::{CaseStyle, Focus, Routing};

impl Topology {
    pub fn case_style(&self) -> CaseStyle {
        // A session is a process of the client command, which may know only one node.
        let has_fixed_sessions = self.claims.promise.judges_sessions()
            && self.clients.kind.command().is_some_and(Template::names_node);
        let routing = match (self.clients.requests_go_to_leader, has_fixed_sessions) {
            (true, _) => Routing::MainRole,
            (false, true) => Routing::OwnNode,
            (false, false) => Routing::AnyNode,
        };
        CaseStyle::Focused(Focus {
            main_role: (self.has_leader() || self.has_further_leaders()).then_some("leader"),
            holds_elections: self.elects_leaders() || self.has_further_leaders(),
            longest_pause: self.times.longest_pause,
            routing,
            overlaps_requests: self.has_other_operations(),
            takes_backups: self.specs().any(|spec| spec.backup.is_some() && spec.has_client())
                && self.clients.requests_go_to_leader,
        })
    }

    /// Checks that the nodes report enough to decide the expectations of a schedule.
    pub fn verify_expectations<Op>(&self, schedule: &Schedule<Op>) -> Result<(), Error> {
        unreported_status(schedule, self).map_or(Ok(()), |reason| Err(Error::new(reason)))
    }

    /// The timing of a run. The target file sets the times that the schedule leaves at their defaults.
    pub fn complete_timing(&self, mut timing: Timing) -> Timing {
        if timing.client_timeout == Timing::DEFAULT.client_timeout && self.times.sets_client_timeout
        {
            timing.client_timeout = self.times.client_timeout;
        }
        if timing.settle == Timing::DEFAULT.settle {
            timing.settle = self.times.settle;
        }
        timing
    }
}

/// Why the nodes of a system don't report enough to decide the expectations of a schedule; `None` if they
/// do.
fn unreported_status<Op>(schedule: &Schedule<Op>, system: &Topology) -> Option<String> {
    schedule.steps.iter().find_map(|step| {
        let Action::Expect(expectation) = &step.action else { return None };
        let missing = match expectation.condition {
            ExpectedCondition::OneLeader { .. } | ExpectedCondition::NoLeader { .. }
                if !system.reports_followers() =>
            {
                "which leader they follow"
            }
            ExpectedCondition::Leads { .. }
            | ExpectedCondition::NewLeader
            | ExpectedCondition::LeaderStepsDown
                if !system.has_leader() && !system.has_further_leaders() =>
            {
                "which node leads; `leads` in a target file is a command that succeeds at the leader"
            }
            _ => return None,
        };
        Some(format!("`expect {expectation}` is undecided: the nodes do not report {missing}"))
    })
}
