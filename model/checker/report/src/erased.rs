//! The report and the article on a failure of an erased check, and the states that they show. These functions are not
//! generic, so their code is compiled in this crate, without optimisation.

use crate::explain::failure_context::FailureContext;
use crate::explain::{self, NextCommands, Report};
use crate::html_report::{self, Article};
use schism_properties::judge::replication::Log;
use schism_reference::internal::Timeline;
use schism_search::any_node::AnyNode;
use schism_search::counterexample::DecisiveMoment;

/// See [`explain::report_of_context`].
pub fn failure_report(
    context: &FailureContext<'_, AnyNode>,
    decisive: Option<&DecisiveMoment>,
    next: &NextCommands,
    columns: usize,
) -> Report {
    explain::failure_report::report_entries(context, decisive, next, columns)
}

/// See [`html_report::failure_article`].
pub fn failure_article(
    context: &FailureContext<'_, AnyNode>,
    decisive: Option<&DecisiveMoment>,
    next: &NextCommands,
) -> Article {
    html_report::failure_article(context, decisive, next)
}

/// See [`Timeline::from_facts`].
pub fn reference_timeline(nodes: u32, log: Log<'_>) -> Timeline {
    Timeline::from_facts(nodes, log.protocol, log.facts)
}
