//! Turns a warning into a failure, and a denied kind into a property.

use super::Property;
use schism_core::node::Node;
use schism_core::warning::{Warning, WarningKind};
use schism_history::internal::failure_name::DENIED_WARNING;
use schism_history::time::Time;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::observation::Observation;

/// The property that no run has a warning of one kind.
pub struct DeniedWarning {
    kind: WarningKind,
    name: String,
}

impl DeniedWarning {
    pub fn new(kind: WarningKind) -> DeniedWarning {
        DeniedWarning { kind, name: kind.property() }
    }
}

/// The failure has the same name at each level, so that a saved one survives a change of the level.
fn violation(warning: &Warning, headline: &str, rule: String, end: Time) -> Violation {
    let failure = Failure { property: warning.kind.property(), clause: DENIED_WARNING.to_owned() };
    let details = warning.details.iter().filter(|line| !warning.text.contains(*line));
    let details: String = details.map(|line| format!("; {line}")).collect();
    Violation {
        failure: failure.with_detail(&warning.cause),
        headline: format!("{} {headline}", warning.node_name),
        explanation: format!("{warning}{details}."),
        rule,
        at: warning.at.unwrap_or(end),
        nodes: vec![warning.node],
        operations: Vec::new(),
    }
}

/// The failure for a warning that shows a bug, in a run that has ended at `end`.
pub fn proven_violation(warning: &Warning, acceptance: &str, end: Time) -> Violation {
    let headline = match warning.kind {
        WarningKind::Exception => "has an error that nothing handles",
        WarningKind::HiddenCrash => "crashes, although a restart hides that",
        WarningKind::ForcedStop => "does not finish its shutdown",
        WarningKind::BusyLoop => "does not stop spinning",
        WarningKind::Deadlock => "has a deadlock",
        WarningKind::HalfOpen => "keeps waiting on a dead connection",
        WarningKind::Traffic => "keeps sending more messages after a fault",
        WarningKind::StaleVote => "votes for a candidate with an older log",
        WarningKind::OldTermCommit => "commits an entry of an earlier term by counting replicas",
        WarningKind::OverlappingChange => {
            "begins a membership change before the last one is committed"
        }
        WarningKind::StuckFollower => "never learns of a commit",
        WarningKind::UnstableLeader => "is elected again and again without a fault",
        _ => "leaks a resource at each fault",
    };
    let reason = match warning.kind {
        WarningKind::StaleVote => "Raft forbids this (section 5.4.1)",
        WarningKind::OldTermCommit => "Raft forbids this (section 5.4.2 and figure 8)",
        WarningKind::OverlappingChange => "Raft forbids this (thesis, section 4.1)",
        WarningKind::StuckFollower => "Raft's heartbeats carry the commit index (figure 2)",
        WarningKind::UnstableLeader => "the declared protocol keeps a healthy leader",
        _ => "this is a bug",
    };
    violation(warning, headline, format!("{reason}; to accept it, {acceptance}"), end)
}

impl<N: Node> Property<N> for DeniedWarning {
    fn name(&self) -> &str {
        &self.name
    }

    fn judges_responses(&self) -> bool {
        false
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let mut warnings = observation.remarks.iter().flat_map(|remarks| &remarks.warnings);
        let Some(warning) = warnings.find(|it| it.kind == self.kind) else { return Verdict::Pass };
        let headline = format!("has the denied warning `{}`", self.kind);
        let rule = format!("this check denies the warning `{}`", self.kind);
        Verdict::Fail(violation(warning, &headline, rule, observation.ended.time))
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn has_evidence(&self, observation: &Observation<'_, N>) -> bool {
        observation.remarks.is_some_and(|remarks| remarks.has_checked(self.kind))
    }
}
