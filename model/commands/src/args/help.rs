//! Arranges the options of long commands in groups, and writes the completions for shells.

use crate::Cli;
use crate::console::{CliError, Console, Exit};
use clap::Command;
use clap::builder::PossibleValuesParser;
use clap_complete::Shell;

/// Headings, each with the ids of its options. The options that most people need are in none of them, so
/// they come first.
type Groups = &'static [(&'static str, &'static str)];

const MAELSTROM: (&str, &str) = (
    super::node_program::HEADING,
    "first_node topology latency_dist availability consistency_models time_limit rate \
     nemesis_interval latency",
);

const GROUPS: [(&str, Groups); 7] = [
    (
        "check",
        &[
            ("Cases", "clients operations faults paths"),
            ("Further checks", "available within refines sabotage measure coverage"),
            ("Failures", "keep_going shrink_seconds save no_save no_neighbours"),
            ("Scenarios", "on vary runs live over speed"),
            ("Many machines", "jobs shard corpus"),
            ("Output", "verbose store json junit openmetrics"),
            MAELSTROM,
        ],
    ),
    (
        "replay",
        &[
            ("Further checks", "within refines measure against bisect no_neighbours"),
            ("Output", "hand_over store json history openmetrics perfetto"),
            MAELSTROM,
        ],
    ),
    (
        "matrix",
        &[
            ("Curves", "sweep clients"),
            ("Further checks", "score within refines compare tolerance"),
            ("Output", "store json junit markdown"),
        ],
    ),
    (
        "history",
        &[
            ("Reading the files", "format spec init line_order check_nil_reads"),
            ("Workloads", "workload stale_reads total negative_balances"),
            ("Limits", "budget memory jobs"),
            ("Output", "witness json svg write"),
        ],
    ),
    (
        "explore",
        &[("Models", "liveness bounds bug no_symmetry seconds states levels jobs json"), MAELSTROM],
    ),
    ("inspect", &[MAELSTROM]),
    ("confirm", &[("Output", "save no_save store json"), MAELSTROM]),
];

/// Puts the options of the subcommands below their headings.
pub(super) fn group_options(program: Command) -> Command {
    GROUPS.iter().fold(program, |program, (name, groups)| {
        // A changed subcommand or option moves to the end, which gives the headings their order.
        program.mut_subcommand(name, |mut command| {
            for (heading, ids) in *groups {
                for id in ids.split_whitespace() {
                    if command.get_arguments().any(|option| option.get_id() == id) {
                        command = command.mut_arg(id, |option| option.help_heading(*heading));
                    }
                }
            }
            command
        })
    })
}

/// `schism completions`: prints a script that completes commands, options and the names of targets.
pub(crate) fn completions(
    cli: &Cli,
    shell: Shell,
    name: &str,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let scenarios = cli.scenarios.iter().map(crate::scenario::RegisteredScenario::full_name);
    let names = cli.entries.iter().map(|entry| entry.name.clone()).chain(scenarios);
    // The script would run other characters as code. A command ends soon, so the names stay until then.
    let is_plain = |name: &String| schism::quote::shell(name) == *name;
    let names: Vec<&'static str> = names.filter(is_plain).map(|name| &*name.leak()).collect();
    let mut program = super::command(name, &cli.subcommands);
    let kinds = crate::init::kinds(cli);
    let values = [
        ("check", "targets", &names),
        ("check", "on", &names),
        ("replay", "target", &names),
        ("show", "name", &names),
        ("init", "kind", &kinds),
    ];
    for (command, id, values) in values {
        if cli.subcommands.iter().all(|added| added.name != command) {
            let values = PossibleValuesParser::new(values.iter().copied());
            program = program.mut_subcommand(command, |command| {
                command.mut_args(|argument| match argument.get_id() == id {
                    true => argument.value_parser(values.clone()),
                    false => argument,
                })
            });
        }
    }
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program, name, &mut script);
    console.print(&String::from_utf8_lossy(&script))?;
    Ok(Exit::Passed)
}
