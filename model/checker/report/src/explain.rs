//! Formats the report on a counterexample, and summaries of runs that passed. Nothing here runs,
//! judges or writes anything.

mod abridge;
pub mod comparison;
mod decisive_moment;
mod describe;
mod entries;
pub(crate) mod exchanges;
pub mod failure_context;
pub(crate) mod failure_report;
pub mod full_run;
mod gaps;
pub mod late_messages;
mod layout;
pub(crate) mod log_line;
mod lost_write;
mod message_chain;
mod program_activity;
pub(crate) mod program_sections;
pub(crate) mod reported_logs;
mod request_spread;
pub(crate) mod select_events;
pub(crate) mod sequence;
mod split_writes;
pub(crate) mod stalled_threads;
mod stuck_log;
mod suggested_command;
mod summary;
pub mod symptoms;
pub(crate) mod timeline;
mod topic;

#[cfg(test)]
pub(crate) mod sample_failures;
#[cfg(test)]
pub mod test_trace;
#[cfg(test)]
mod tests;

pub(crate) use decisive_moment::{decisive_moments, describe_change};
pub(crate) use describe::describe_outcome;
pub use describe::{format_count, format_duration, format_number, passes};
pub use entries::{Note, Report};
pub use failure_report::{NextCommands, failure_report, ineffective_steps};
pub use failure_report::{failure_headline, report_of_context};
pub use full_run::full_run;
pub use full_run::{history_table, logs_by_node, node_logs};
pub use gaps::gap_notes;
pub use layout::{join_lines, labelled, line_start, printable, wrap as wrapped};
pub use schism_core::quote::shell as shell_quoted;
pub use suggested_command::SuggestedCommand;
pub use summary::{SPLIT_ADVICE, code_facts, top_notes};
pub use summary::{expectation_entries, pass_entries, summary_entries};
pub use summary::{
    fact_notes, limits_of_run, measurements_report, model_paths_report, pass_report,
    scenario_measurements_report, summary,
};
pub use topic::ReportTopic;
