//! `schism list`: shows the registered targets, and everything else that a command line can name.

use crate::Cli;
use crate::args;
use crate::console::{CliError, Console, Exit};
use crate::json::{JsonOutput, VERSION, json_object};
use crate::program::Program;
use crate::scenario::{PREFIX, RegisteredScenario};
use crate::target::Entry;
use schism::internal::{Capabilities, FaultSupport};
use schism_analyses::models::MODELS;
use schism_core::fault::{FAULT_ALIASES, FaultKind, HostFault, OTHER_CLAIM_WORDS};
use schism_core::metric::{METRIC_DESCRIPTIONS, MINIMUM_DESCRIPTIONS};
use schism_core::quote;
use schism_core::sabotage::Sabotage;
use schism_core::warning::WarningKind;
use schism_properties::judge::workload::Isolation;
use schism_reference::Clause;
use schism_report::explain::{format_count, labelled};
use serde::Serialize;
use std::path::Path;

/// The words that `list` understands, each with the title of its list and its line in the overview.
const TOPICS: [(&str, &str, &str); 9] = [
    ("targets", "Systems to check: `check NAME`", ""),
    (
        "systems",
        "Running systems to check: `check NAME`, or `check FILE.toml` for your own",
        "running systems, such as databases",
    ),
    (
        "mutants",
        "Targets with one planted bug each: `check mutant:NAME`",
        "targets with one planted bug each",
    ),
    (
        "scenarios",
        "Written runs with expected results: `check NAME`",
        "written runs with expected results",
    ),
    (
        "faults",
        "Faults that can be injected: `check TARGET --nemesis FAULT,FAULT`",
        "kinds of fault to inject",
    ),
    ("properties", "What is checked of each run", "properties that runs are checked for"),
    (
        "metrics",
        "Metrics that can have a limit: `check TARGET --within METRIC=LIMIT`",
        "metrics that can have a limit",
    ),
    (
        "sabotage",
        "Broken guarantees that a good test notices: `check TARGET --sabotage`",
        "broken guarantees that a good test notices",
    ),
    ("models", "Protocol models that `explore` searches completely", "protocol models to explore"),
];

impl Cli {
    /// Adds a kind of run to `list faults`, with the faults that it can have.
    pub fn declare_faults(mut self, name: &str, declared: Capabilities) -> Cli {
        self.declared_faults.push((name.to_owned(), declared));
        self
    }
}

pub(crate) fn list(
    cli: &Cli,
    args: &args::List,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    // `figures` is an earlier word for metrics.
    let what = args.what.as_deref().map(|what| if what == "figures" { "metrics" } else { what });
    let text = match what {
        None => overview(cli, program),
        Some(what) => match TOPICS.iter().find(|(topic, ..)| *topic == what) {
            Some((topic, title, _)) => {
                let mut text = String::new();
                push_section(&mut text, title, &rows(cli, topic));
                if *topic == "faults" {
                    push_fault_details(&mut text, cli);
                }
                text
            }
            None => match cli.entry(what).or_else(|| cli.entry(&format!("mutant:{what}"))) {
                Some(entry) => details(cli, entry, program),
                None => other_details(cli, what, program)?,
            },
        },
    };
    let json = JsonOutput::open(args.json.as_deref(), console)?;
    if args.json.as_deref() != Some(Path::new("-")) {
        console.print(&text)?;
    }
    json.write(&to_json(cli), console);
    Ok(Exit::Passed)
}

/// The steps of the scenarios with this name, or the details of a target file.
fn other_details(cli: &Cli, what: &str, program: &Program) -> Result<String, CliError> {
    let name = what.strip_prefix(PREFIX).unwrap_or(what);
    if name != what || cli.scenarios_called(name).next().is_some() {
        let scenarios = cli.registered_scenarios(name, program)?.into_iter();
        return Ok(scenarios.map(RegisteredScenario::to_file).collect::<Vec<String>>().join("\n"));
    }
    if crate::is_target_file(what) || what.starts_with("mutant:") {
        return Ok(details(cli, cli.find(what, program)?, program));
    }
    Err(cli.missing_target(what).unwrap_or_else(|| unknown_topic(what)))
}

fn unknown_topic(what: &str) -> CliError {
    let topics = TOPICS.map(|(topic, ..)| topic);
    let near = schism_core::schedule::nearest_word(what, &topics);
    let near = near.map(|near| format!(": did you mean `{near}`?")).unwrap_or_default();
    CliError::new(format!(
        "cannot list `{}`{near}\nknown words are {}, and the name of any target or scenario",
        what.escape_debug(),
        topics.join(", ")
    ))
}

/// All healthy targets, and how to list the rest.
fn overview(cli: &Cli, program: &Program) -> String {
    let mut text = String::new();
    push_section(&mut text, "Targets", &rows(cli, "targets"));
    let topics = TOPICS[1..].iter().map(|(topic, _, summary)| (topic, summary, rows(cli, topic)));
    let topics = topics.filter(|(.., rows)| !rows.is_empty()).map(|(topic, summary, rows)| {
        [format!("list {topic}"), format!("{summary} ({})", rows.len())]
    });
    push_section(&mut text, "More", &topics.collect::<Vec<_>>());
    if let Some(first) = cli.entries.iter().find(|entry| entry.is_healthy()) {
        let command = program.command(&format!("check {}", quote::shell(&first.name)));
        text.push_str(&format!("\nCheck one: {command}\n"));
    }
    text
}

/// Everything that is known about one target.
fn details(cli: &Cli, entry: &Entry, program: &Program) -> String {
    let mut lines = vec![format!("{}: {}", entry.name, *entry.description)];
    let mut line = |label: &str, text: &str| lines.extend(labelled(label, text, 12));
    line("aliases", &entry.aliases.join(", "));
    line("nodes", &entry.target.nodes().to_string());
    line("survives", &entry.target.claim().to_string());
    line("checked", &entry.target.properties().join(", "));
    if let Some(mutant) = &entry.mutant {
        line("caught by", &mutant.caught_by.join(", "));
        let steps = format_count(mutant.known_steps as u64, "step");
        line("shortest", &format!("{steps} in the shortest failing schedule known"));
    }
    if cli.file_of(&entry.name).is_some() {
        let command = program.command(&format!("show {}", quote::shell(&entry.name)));
        lines.push(format!("  its file  {command}"));
    }
    lines.join("\n")
}

/// The names and descriptions of one topic.
fn rows(cli: &Cli, topic: &str) -> Vec<[String; 2]> {
    let row = |name: &str, description: &str| [name.to_owned(), description.to_owned()];
    let entries = cli.entries.iter();
    match topic {
        "targets" => entries
            .filter(|entry| entry.is_healthy())
            .map(|entry| row(&entry.name, &entry.description))
            .collect(),
        "systems" => entries
            .filter(|entry| entry.is_system)
            .map(|entry| row(&entry.name, &entry.description))
            .collect(),
        "mutants" => entries
            .filter_map(|entry| Some(row(&entry.mutant.as_ref()?.id, &entry.description)))
            .collect(),
        "scenarios" => {
            let scenarios = cli.scenarios.iter();
            scenarios.map(|scenario| row(&scenario.full_name(), scenario.description())).collect()
        }
        "faults" => {
            FaultKind::ALL.iter().map(|kind| row(kind.word(), kind.description())).collect()
        }
        "properties" => property_names(cli)
            .into_iter()
            .map(|name| {
                let clauses = clauses(&name).iter().map(|clause| format!("\n  {}", clause.name()));
                let text = format!("{}{}", describe_property(&name), clauses.collect::<String>());
                [name, text]
            })
            .collect(),
        "metrics" => metrics().map(|(word, text)| row(word, text)).collect(),
        "sabotage" => Sabotage::ALL
            .iter()
            .map(|sabotage| row(sabotage.description(), sabotage_effect(*sabotage)))
            .collect(),
        _ => MODELS
            .iter()
            .map(|model| {
                let bounds = model.bounds.iter().map(|bound| {
                    format!("\n  {}:{}, {}", bound.name, bound.default_value, bound.description)
                });
                let bugs = model.bugs.iter().map(|(name, text)| format!("\n  {name}: {text}"));
                let text = format!(
                    "{}\n--bounds, with their defaults{}\n--bug, to plant a known mistake{}",
                    model.summary,
                    bounds.collect::<String>(),
                    bugs.collect::<String>()
                );
                [model.name.to_owned(), text]
            })
            .collect(),
    }
}

/// Appends the other words of a claim, and the faults that each kind of run can have.
fn push_fault_details(text: &mut String, cli: &Cli) {
    let host_fault = |fault: &HostFault| {
        let argument = if fault.arguments() == (1..=1) { "" } else { ":N" };
        [format!("{}{argument}", fault.name()), fault.description().to_owned()]
    };
    let title = "Faults of tokio services and running systems; N can be a range, such as 8..64";
    push_section(text, title, &HostFault::ALL.iter().map(host_fault).collect::<Vec<_>>());
    let patterns = [
        (
            "disturb:NAME:1..9",
            "a fault that the node defines, with its arguments; add :lasting if it lasts",
        ),
        ("crashes of leader", "any kind of fault, but only of the nodes with this role"),
    ];
    let words = OTHER_CLAIM_WORDS.into_iter().chain(patterns);
    let words: Vec<_> = words.map(|(word, meaning)| [word, meaning].map(str::to_owned)).collect();
    push_section(text, "Other words", &words);
    let aliases = FAULT_ALIASES.iter().map(|(name, all)| [(*name).to_owned(), all.join(", ")]);
    push_section(text, "Aliases", &aliases.collect::<Vec<_>>());
    let runners = cli.declared_faults.iter();
    let runners = runners.map(|(name, declared)| [name.clone(), possible_faults(declared)]);
    push_section(
        text,
        "Faults that are possible outside of the simulator",
        &runners.collect::<Vec<_>>(),
    );
}

/// The kinds that are possible in all forms, and a line for each that is possible in some.
fn possible_faults(declared: &Capabilities) -> String {
    let mut whole = Vec::new();
    let mut partial = String::new();
    for kind in FaultKind::ALL {
        match declared.fault(kind) {
            FaultSupport::Full => whole.push(kind.word()),
            FaultSupport::Partial(limit) => partial += &format!("\n  {}: {limit}", kind.word()),
            _ => {}
        }
    }
    whole.join(", ") + &partial
}

fn to_json(cli: &Cli) -> impl Serialize {
    let described = |(word, sentence): (&'static str, &'static str)| {
        json_object! { word: word, sentence: sentence }
    };
    let targets = cli.entries.iter().filter(|entry| entry.mutant.is_none()).map(|entry| {
        json_object! {
            name: &entry.name,
            sentence: &*entry.description,
            is_system: entry.is_system,
            nodes: entry.target.nodes(),
            survives: entry.target.claim().to_string(),
            properties: entry.target.properties(),
        }
    });
    let mutants = cli.entries.iter().filter_map(|entry| {
        let mutant = entry.mutant.as_ref()?;
        Some(json_object! {
            id: &mutant.id,
            aliases: &entry.aliases,
            target: &entry.name,
            sentence: &*entry.description,
            caught_by: &mutant.caught_by,
            known_steps: mutant.known_steps,
        })
    });
    let scenarios = cli.scenarios.iter().map(|scenario| {
        json_object! {
            name: scenario.full_name(),
            target: &scenario.target,
            sentence: scenario.description(),
        }
    });
    let properties = property_names(cli).into_iter().map(|name| {
        let sentence = describe_property(&name);
        let clauses = clauses(&name).iter().map(|clause| {
            json_object! {
                name: clause.name(),
                sentence: clause.statement(),
                source: clause.source(),
            }
        });
        json_object! { name: name, sentence: sentence, clauses: clauses.collect::<Vec<_>>() }
    });
    let faults = FaultKind::ALL.iter().map(|kind| described((kind.word(), kind.description())));
    let sabotage = Sabotage::ALL.iter();
    let sabotage =
        sabotage.map(|sabotage| described((sabotage.description(), sabotage_effect(*sabotage))));
    json_object! {
        version: VERSION,
        targets: targets.collect::<Vec<_>>(),
        mutants: mutants.collect::<Vec<_>>(),
        scenarios: scenarios.collect::<Vec<_>>(),
        faults: faults.collect::<Vec<_>>(),
        properties: properties.collect::<Vec<_>>(),
        // An earlier word for metrics. Fields are never renamed.
        figures: metrics().map(described).collect::<Vec<_>>(),
        sabotage: sabotage.collect::<Vec<_>>(),
        models: models_to_json(),
    }
}

/// The protocol models that `explore` knows.
fn models_to_json() -> Vec<impl Serialize> {
    let models = MODELS.iter().map(|model| {
        let bounds = model.bounds.iter().map(|bound| {
            json_object! {
                name: bound.name,
                sentence: bound.description,
                usual: bound.default_value,
                least: bound.min,
                most: bound.max,
            }
        });
        let bug = |(name, sentence): &(&'static str, &'static str)| {
            json_object! { name: *name, sentence: *sentence }
        };
        json_object! {
            name: model.name,
            sentence: model.summary,
            bounds: bounds.collect::<Vec<_>>(),
            bugs: model.bugs.iter().map(bug).collect::<Vec<_>>(),
        }
    });
    models.collect()
}

/// The properties of all targets, without duplicates.
fn property_names(cli: &Cli) -> Vec<String> {
    let mut names = Vec::new();
    for name in cli.entries.iter().flat_map(|entry| entry.target.properties()) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

fn clauses(property: &str) -> &'static [Clause] {
    if property == "reference" { &Clause::ALL } else { &[] }
}

fn describe_property(name: &str) -> &'static str {
    match name {
        "no panic" => "no node panics",
        "terminates" => "every event and every run ends",
        "reference" => "what nodes report obeys the rules of consensus and replication:",
        "linearizable" => "clients see results that a single copy of the data could give",
        "available" => "writes succeed in time, also while a minority is away",
        "scenario" => "every expectation that the schedule states comes true",
        "converges" => "after all faults end, a write succeeds and every node applies it",
        "membership" => "what members report about each other obeys the rules of SWIM",
        "keeps writes" => "every acknowledged write can be read after all faults end",
        "eventual" => "replicas finally agree, on a value that no write has knowingly replaced",
        "restores backups" => "a restored backup has the data of one moment while it was taken",
        "protocol" => "nodes send only messages that the Maelstrom protocol allows",
        "g-counter" | "pn-counter" => "final reads count every acknowledged addition",
        "broadcast" => "every acknowledged message reaches every node",
        "kafka" => "each offset has one message, and polls skip no acknowledged one",
        "echo" => "each answer repeats its request",
        "g-set" => "final reads contain every acknowledged element",
        "unique-ids" => "no id is given out twice",
        "lock" => "a lock has at most one owner at a time",
        "at-least-once" => "consumers get every acknowledged message",
        "exactly-once" => "consumers get every acknowledged message, and none is stored twice",
        "list-append" => "transactions on lists keep the promise of the target",
        "read-committed" => "transactions see only committed writes",
        "snapshot-isolation" => "each transaction reads one snapshot, and no update is lost",
        "serializable" => "transactions appear to run one after the other",
        "strict-serializable" => "transactions appear to run one after the other, in real time",
        _ if name.starts_with("strong-session-") && name.parse::<Isolation>().is_ok() => {
            "transactions keep this isolation level and the order of each client"
        }
        _ if name.parse::<Isolation>().is_ok() => "transactions keep this isolation level",
        _ if name.strip_prefix("no ").is_some_and(|it| it.parse::<WarningKind>().is_ok()) => {
            "no run has this warning"
        }
        _ if name.starts_with("refines(") => "every step is one that the protocol model allows",
        _ if name.starts_with("within ") => "this metric stays below its limit in every run",
        _ => "a property that the target defines itself",
    }
}

fn sabotage_effect(sabotage: Sabotage) -> &'static str {
    match sabotage {
        Sabotage::NoSync => "a disk reports a sync as done, and nothing is durable",
        Sabotage::EarlyAnswers => "messages and answers leave before the sync that they wait for",
        Sabotage::StaleDisk => "a node that restarts finds its files as they were one restart ago",
        Sabotage::EmptyDisk => "the first node finds an empty disk whenever it restarts",
        Sabotage::EveryMessageTwice => "the network delivers each message twice",
        Sabotage::TimersNeverFire => "no timer ever fires",
    }
}

/// Appends a title and its rows in two columns. The second one may have several lines.
pub(crate) fn push_section(text: &mut String, title: &str, rows: &[[String; 2]]) {
    if rows.is_empty() {
        return;
    }
    if !text.is_empty() {
        text.push('\n');
    }
    text.push_str(title);
    text.push('\n');
    let width = rows.iter().map(|[name, _]| name.chars().count()).max().unwrap_or(0);
    let start = 2 + width + 2;
    let indent = format!("\n{:start$}", "");
    for [name, description] in rows {
        let description = wrap_lines(description, WIDTH.saturating_sub(start));
        let line = format!("  {name:<width$}  {}", description.replace('\n', &indent));
        text.push_str(line.trim_end());
        text.push('\n');
    }
}

/// Columns of a standard terminal.
const WIDTH: usize = 80;

/// Wraps lines at `width` columns. Continuation lines keep the indentation of their line.
fn wrap_lines(text: &str, width: usize) -> String {
    let mut lines = Vec::new();
    for line in text.lines() {
        let indent = line.len() - line.trim_start().len();
        let wrapped =
            schism_report::explain::wrapped(line.trim_start(), width.saturating_sub(indent));
        lines.extend(wrapped.into_iter().map(|part| format!("{:indent$}{part}", "")));
    }
    lines.join("\n")
}

/// The name and the description of each metric.
fn metrics() -> impl Iterator<Item = (&'static str, &'static str)> {
    METRIC_DESCRIPTIONS.into_iter().chain(MINIMUM_DESCRIPTIONS)
}
