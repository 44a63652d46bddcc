//! `member` and `path` changed their meaning before the key `version` existed.

use super::{NodeSpec, Topology};

impl Topology {
    /// Describes how [`UNQUOTED_VERSION`](super::UNQUOTED_VERSION) would run the file differently. `None` if the file has a version.
    pub fn older_meaning(&self) -> Option<String> {
        if self.source.keys.version.is_some() {
            return None;
        }
        let has_quotes = self.specs().any(|spec: &NodeSpec| spec.quoted_member.is_some());
        let changes = [
            has_quotes.then_some("`member` loses its quotes"),
            self.shadows_programs().then_some("`path` is searched after PATH"),
        ];
        Some(Vec::from_iter(changes.into_iter().flatten()).join(" and "))
            .filter(|it| !it.is_empty())
    }
}
