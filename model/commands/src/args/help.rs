//! Arranges the commands, and the options of long commands, in groups, and writes the completions for shells.

use crate::Cli;
use crate::console::{CliError, Console, Exit};
use clap::builder::PossibleValuesParser;
use clap::{Arg, Command};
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
            ("Output", "verbose hand_over store json history openmetrics perfetto"),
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
    ("confirm", &[("Output", "verbose save no_save store json"), MAELSTROM]),
];

/// Headings, each with the names of its commands. All other commands come last.
const COMMAND_GROUPS: [(&str, &str); 5] = [
    ("Start", "init list show docs"),
    ("Find bugs", "check report history explore"),
    ("Work on a failure", "replay inspect shrink confirm"),
    ("Measure", "matrix calibrate"),
    ("Run on real sockets", "serve fault resilience"),
];

/// Lets the help of the program list its commands below headings, which clap cannot do.
pub(super) fn group_commands(program: Command) -> Command {
    let describe = |command: &Command| {
        let about = command.get_about().map(ToString::to_string);
        (command.get_name().to_owned(), about.unwrap_or_default())
    };
    let mut left: Vec<(String, String)> = program.get_subcommands().map(describe).collect();
    left.push(("help".to_owned(), "Print all options of a command".to_owned()));
    let width = left.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
    let line = |(name, about): (String, String)| format!("\n  {name:width$}  {about}");
    let mut groups = Vec::new();
    for (heading, names) in COMMAND_GROUPS {
        let take = |name| Some(left.remove(left.iter().position(|(other, _)| other == name)?));
        let lines: String = names.split(' ').filter_map(take).map(line).collect();
        groups.extend((!lines.is_empty()).then(|| format!("{heading}:{lines}")));
    }
    groups.push(format!("Other commands:{}", left.into_iter().map(line).collect::<String>()));
    let template =
        "{about-with-newline}\n{usage-heading} {usage}{after-help}\n\nOptions:\n{options}";
    program.after_help(groups.join("\n\n")).help_template(template)
}

/// For `-h`: explains only the options that are in no group, and names the others. With clap's
/// `hide_short_help`, `--help` would become twice as long.
pub(super) fn abridge_options(program: Command) -> Command {
    GROUPS.iter().fold(program, |program, (name, groups)| {
        program.mut_subcommand(name, |command| {
            let mut lines = vec!["More options, which --help explains:".to_owned()];
            for (heading, _) in *groups {
                let options =
                    command.get_arguments().filter(|it| it.get_help_heading() == Some(heading));
                lines.extend(name_options(heading, options.filter_map(Arg::get_long)));
            }
            let hide = |option: Arg| match option.get_help_heading() {
                Some(_) => option.hide(true),
                None => option,
            };
            command.mut_args(hide).after_help(lines.join("\n"))
        })
    })
}

/// The heading and the names of its options, in lines of at most 80 columns; no line without options.
fn name_options<'a>(heading: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for option in names.map(|name| format!(" --{name}")) {
        match lines.last_mut() {
            None => lines.push(format!("  {heading}:{option}")),
            Some(line) if line.len() + option.len() <= 80 => line.push_str(&option),
            Some(_) => lines.push(format!("   {option}")),
        }
    }
    lines
}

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
    let is_plain = |name: &String| schism_core::quote::shell(name) == *name;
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
        let values = PossibleValuesParser::new(values.iter().copied());
        program = program.mut_subcommand(command, |command| {
            command.mut_args(|argument| match argument.get_id() == id {
                true => argument.value_parser(values.clone()),
                false => argument,
            })
        });
    }
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program, name, &mut script);
    console.print(&String::from_utf8_lossy(&script))?;
    Ok(Exit::Passed)
}
