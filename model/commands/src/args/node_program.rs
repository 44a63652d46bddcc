//! The arguments of targets whose nodes are started by a command. Their options have the names that
//! Maelstrom uses; the target parses their values.

use schism::internal::Settings;
use schism_core::quote;
use schism_core::secrets::Secrets;
use schism_search::saved_failure::TimeKind;

pub(super) const HEADING: &str = "Options of Maelstrom targets";

// The command after `--`, and the options that a replay needs too. (clap would print a doc comment
// here as help.)
#[derive(clap::Args, Clone, Default, Debug)]
pub(crate) struct NodeCommand {
    /// Command that starts a node, for targets such as
    /// `maelstrom:lin-kv`
    #[arg(last = true, value_name = "COMMAND", verbatim_doc_comment)]
    pub command: Vec<String>,
    #[command(flatten)]
    pub time: TimeOption,
    /// Name of the first node: n0 (default) or n1
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    first_node: Option<String>,
    /// Neighbours in a broadcast: grid (default),
    /// line, tree2, tree3, tree4 or total
    #[arg(long, value_name = "KIND", help_heading = HEADING, verbatim_doc_comment)]
    topology: Option<String>,
    /// constant (default), uniform or exponential
    #[arg(long, value_name = "KIND", help_heading = HEADING)]
    latency_dist: Option<String>,
    /// Share of the requests that must succeed:
    /// `total`, or a number such as 0.9
    #[arg(long, value_name = "SHARE", help_heading = HEADING, verbatim_doc_comment)]
    availability: Option<String>,
    /// Isolation levels of transactions
    /// [default: strict-serializable]
    #[arg(long, value_name = "LIST", help_heading = HEADING, verbatim_doc_comment)]
    consistency_models: Option<String>,
    /// The options in a saved failure. Those of the command line replace them.
    #[arg(skip)]
    pub saved: Vec<(String, String)>,
    /// A copy of the options that only `check` has.
    #[arg(skip)]
    pub load: LoadOptions,
}

// `--time`.
#[derive(clap::Args, Clone, Copy, Default, Debug)]
pub(crate) struct TimeOption {
    /// `virtual` simulates programs, `real` does not
    /// [default: as saved, or virtual if that works]
    #[arg(long = "time", value_name = "KIND", verbatim_doc_comment)]
    #[arg(value_parser = |text: &str| text.parse::<TimeKind>())]
    pub wanted: Option<TimeKind>,
}

impl TimeOption {
    /// The option as text, for the commands that a report suggests.
    pub(crate) fn argument(self) -> String {
        self.wanted.map_or_else(String::new, |time| format!(" --time {time}"))
    }
}

// Options for generating cases. Their effect is written in each schedule.
#[derive(clap::Args, Clone, Default, Debug)]
pub(crate) struct LoadOptions {
    /// Run one case of S seconds under steady load
    #[arg(long, value_name = "S", help_heading = HEADING)]
    #[arg(conflicts_with_all = ["operations", "faults"])]
    time_limit: Option<String>,
    /// Requests per second in that case [default: 5]
    #[arg(long, value_name = "N", help_heading = HEADING)]
    #[arg(conflicts_with_all = ["operations", "faults"])]
    rate: Option<String>,
    /// Mean seconds that a fault lasts in that case,
    /// and between two faults [default: 10]
    #[arg(long, value_name = "S", requires = "nemesis")]
    #[arg(help_heading = HEADING, verbatim_doc_comment)]
    nemesis_interval: Option<String>,
    /// Mean latency of messages, in milliseconds
    #[arg(long, value_name = "MS", help_heading = HEADING)]
    latency: Option<String>,
}

impl LoadOptions {
    pub(crate) const fn is_steady(&self) -> bool {
        self.time_limit.is_some() || self.rate.is_some()
    }
}

impl NodeCommand {
    /// Makes saved failures and suggested commands start the same nodes in the same way.
    pub(crate) fn repeat_in_reports(&self, settings: &mut Settings) {
        let text = |(name, value)| format!(" --{name} {}", quote::shell(value));
        settings.invocation.node_options = self.run_options().into_iter().map(text).collect();
        let secrets = Secrets::of_command(&self.command);
        let mut words = self.command.clone();
        for index in 0..words.len() {
            // A secret that is too short to be known shows by the option before it.
            let option = index.checked_sub(1).map(|before| format!("{} ", words[before]));
            let option = option.unwrap_or_default();
            let pair = secrets.hidden(format!("{option}{}", words[index]));
            words[index] = pair
                .strip_prefix(&option)
                .map_or_else(|| secrets.hidden(words[index].clone()), str::to_owned);
        }
        settings.invocation.node_command = Some(quote::shell_words(&words));
    }

    /// The names and values of the options that a replay must repeat.
    fn run_options(&self) -> Vec<(&str, &str)> {
        let mut options = given(&[
            ("first-node", &self.first_node),
            ("topology", &self.topology),
            ("latency-dist", &self.latency_dist),
            ("availability", &self.availability),
            ("consistency-models", &self.consistency_models),
        ]);
        for (name, value) in &self.saved {
            if options.iter().all(|(other, _)| other != name) {
                options.push((name, value));
            }
        }
        options
    }

    /// The names and values of all options.
    pub(crate) fn options(&self) -> Vec<(&str, &str)> {
        let load = given(&[
            ("time-limit", &self.load.time_limit),
            ("rate", &self.load.rate),
            ("nemesis-interval", &self.load.nemesis_interval),
            ("latency", &self.load.latency),
        ]);
        [self.run_options(), load].concat()
    }
}

fn given<'a>(all: &[(&'a str, &'a Option<String>)]) -> Vec<(&'a str, &'a str)> {
    all.iter().filter_map(|&(name, value)| Some((name, value.as_deref()?))).collect()
}
