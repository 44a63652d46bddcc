//! The keys of a target file that concern the terms of leaders and the members of the cluster.

use super::{System, TargetFile, invalid};
use crate::processes::template::Template;
use schism::Error;
use schism::fault::{Fault, FaultKind, Nemesis, REMOVE_MEMBER};
use schism::schedule::{Action, Schedule};
use schism::scrape::{Scrape, sum_of};

/// How to read something from a node.
#[derive(Clone, Debug)]
pub(in crate::processes) enum Query {
    Command(Template),
    /// The name of a metric, which may have labels.
    Metric(String),
}

impl Query {
    pub(super) const fn command(&self) -> Option<&Template> {
        match self {
            Query::Command(command) => Some(command),
            Query::Metric(_) => None,
        }
    }
}

/// The commands with which an operator changes the members.
#[derive(Clone, Debug)]
pub(in crate::processes) struct MemberCommands {
    pub remove: Template,
    pub add: Template,
}

impl TargetFile {
    pub(super) fn query(&self, key: &str, text: &Option<String>) -> Result<Option<Query>, Error> {
        let Some(text) = text else { return Ok(None) };
        let selector = match text.trim().split_once(char::is_whitespace) {
            Some((word, selector)) if word.eq_ignore_ascii_case("metric") => selector.trim(),
            _ => return Ok(Some(Query::Command(self.required_template(key, text)?))),
        };
        if self.metrics.is_none() {
            return Err(invalid(key, "a metric needs the key `metrics`"));
        }
        sum_of(&Scrape::new(), selector).map_err(|error| invalid(key, error))?;
        Ok(Some(Query::Metric(selector.to_owned())))
    }

    pub(super) fn member_commands(&self) -> Result<Option<MemberCommands>, Error> {
        let remove = self.template("remove-member", &self.remove_member)?;
        match (remove, self.template("add-member", &self.add_member)?) {
            (Some(remove), Some(add)) => Ok(Some(MemberCommands { remove, add })),
            (None, None) => Ok(None),
            (Some(_), None) => Err(invalid("remove-member", "it needs `add-member`")),
            (None, Some(_)) => Err(invalid("add-member", "it needs `remove-member`")),
        }
    }
}

impl System {
    /// Checks that the file has the commands for the changes of members that a claim names.
    pub(in crate::processes) fn verify_member_claim(&self, claim: &Nemesis) -> Result<(), Error> {
        let mut removals = claim.disturbances().iter().filter(|own| own.name == REMOVE_MEMBER);
        removals.try_for_each(|own| self.verify_removal(own.is_lasting))
    }

    /// The same for the steps of a schedule.
    pub(in crate::processes) fn verify_member_steps<Op>(
        &self,
        schedule: &Schedule<Op>,
    ) -> Result<(), Error> {
        let is_claimed = schedule.claim.includes(FaultKind::Disturbances);
        schedule.steps.iter().try_for_each(|step| match &step.action {
            Action::Fault(fault @ Fault::Disturb { lasts, .. })
                if is_claimed && fault.removes_member() =>
            {
                self.verify_removal(lasts.is_some())
            }
            _ => Ok(()),
        })
    }

    fn verify_removal(&self, has_length: bool) -> Result<(), Error> {
        if self.member_commands.is_none() {
            let text = "the fault `remove-member` needs the keys `remove-member` and `add-member`";
            return Err(Error::new(text));
        }
        if has_length {
            return Err(Error::new("`remove-member` has no length; `restart` adds the node again"));
        }
        Ok(())
    }
}
