//! The key `fatal-log`: patterns for the lines of a node's output that are failures.

use super::errors::{KeyErrors, invalid};
use regex::Regex;
use schism_linux_node::OutputScanner;
use std::sync::Arc;

/// The patterns of one role.
#[derive(Default, Debug)]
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

    /// The scanner for one life of a node.
    pub fn scanner(&self) -> OutputScanner {
        let patterns = Arc::clone(&self.0);
        OutputScanner::with_fatal_lines(move |line| patterns.iter().any(|it| it.is_match(line)))
    }
}
