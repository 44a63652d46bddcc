//! Turns a denied kind of warning into a property.

use super::Property;
use schism_core::node::Node;
use schism_core::warning::WarningKind;
use schism_history::verdict::{DENIED_WARNING, Failure, Verdict, Violation};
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
        let failure = Failure { property: self.name.clone(), clause: DENIED_WARNING.to_owned() };
        let details: String = warning.details.iter().map(|line| format!("; {line}")).collect();
        Verdict::Fail(Violation {
            failure: failure.with_detail(&warning.cause),
            headline: format!("{} has the denied warning `{}`", warning.node_name, self.kind),
            explanation: format!("{warning}{details}."),
            rule: format!("this check denies the warning `{}`", self.kind),
            at: warning.at.unwrap_or(observation.ended.time),
            nodes: vec![warning.node],
            operations: Vec::new(),
        })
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
