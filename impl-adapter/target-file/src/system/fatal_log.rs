//! The key `fatal-log`: patterns for the lines of a node's output that are failures.

use super::Topology;
use super::errors::{KeyErrors, invalid};
use regex::Regex;
use schism::NodeId;
use schism_recording::behaviour::Account;
use std::sync::Arc;

/// The patterns of one role.
#[derive(Clone, Default, Debug)]
pub struct FatalLog(Arc<[Regex]>);

impl FatalLog {
    pub(super) fn new(patterns: &Option<Vec<String>>) -> Result<FatalLog, KeyErrors> {
        let compile = |text: &String| match Regex::new(text) {
            Ok(pattern) if pattern.is_match("") || text.contains('\n') => Err(format!(
                "a pattern must match a part of one line, unlike `{}`",
                text.escape_debug()
            )),
            result => result.map_err(|error| error.to_string()),
        };
        let compiled = patterns.iter().flatten().map(compile).collect::<Result<_, String>>();
        compiled.map(FatalLog).map_err(|reason| invalid("fatal-log", reason))
    }

    pub(super) fn patterns(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(Regex::as_str)
    }

    pub fn matches(&self, line: &str) -> bool {
        self.0.iter().any(|it| it.is_match(line))
    }
}

impl Topology {
    /// Counts for each role with `fatal-log` whether a run had any output that its patterns could match.
    pub fn count_fatal_logs(
        &self,
        has_printed: impl Iterator<Item = (NodeId, bool)>,
        account: &mut Account,
    ) {
        for (node, has_printed) in has_printed
            .filter(|it| self.spec_of(it.0).monitoring.fatal_log.patterns().next().is_some())
        {
            let name =
                if self.named_roles().is_empty() { "the nodes" } else { &self.role_of(node).name };
            let text = format!(
                "`fatal-log`, since {name} printed nothing; it does not read log files, or output that is not flushed"
            );
            account.count_detection(&format!("fatal lines of {name}"), has_printed, &text);
        }
    }
}
