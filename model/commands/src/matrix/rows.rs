//! The rows of the matrix: one without faults, one for each kind of fault that a target claims to
//! survive, and one for each of its scenarios.

use crate::Cli;
use crate::args;
use crate::console::CliError;
use crate::options::limit_arguments;
use crate::program::Program;
use crate::run_store::Presentation;
use crate::target::{CaseRunner, Entry, RunSource, Target};
use schism::error::Error;
use schism_core::campaign::StopFlag;
use schism_core::fault::{FaultKind, Nemesis};
use schism_core::quote;
use schism_report::explain::SuggestedCommand;

/// The groups of rows, in the order in which they are listed.
pub(super) const GROUPS: [&str; 10] = [
    "network",
    "resources",
    "time",
    "dependencies",
    "processes",
    "files",
    "databases",
    "races",
    "throughput",
    "recovery",
];

/// Name of the row without faults.
pub(super) const NO_FAULTS: &str = "no-faults";

/// The group of a kind of fault for a target with this claim.
fn group_of(kind: FaultKind, claim: &Nemesis) -> &'static str {
    if claim.roles(kind).any(|role| role == "database") {
        return "databases";
    }
    let own = claim.disturbances();
    match kind {
        FaultKind::Partitions
        | FaultKind::Holds
        | FaultKind::Loss
        | FaultKind::Delays
        | FaultKind::Congestion
        | FaultKind::Corruption => "network",
        FaultKind::Slowness => "resources",
        FaultKind::Hurry | FaultKind::Clocks => "time",
        // A dependency fails for some time. Other disturbances are mostly steps of an administrator.
        FaultKind::Disturbances if own.iter().any(|own| own.is_lasting) => "dependencies",
        FaultKind::Crashes | FaultKind::Stops | FaultKind::Pauses | FaultKind::Disturbances => {
            "processes"
        }
        FaultKind::PowerLoss | FaultKind::DiskErrors | FaultKind::DiskLies | FaultKind::Damage => {
            "files"
        }
        // Doubles, overtaking and retries change the order of events.
        _ => "races",
    }
}

/// Describes a kind of fault for a target with this claim.
fn describe(kind: FaultKind, claim: &Nemesis) -> String {
    let (text, roles) = (kind.description(), claim.roles(kind).collect::<Vec<&str>>());
    let names = claim.disturbances().iter().map(|own| own.name.as_str()).collect::<Vec<&str>>();
    match kind {
        FaultKind::Disturbances if !names.is_empty() => format!("{text}: {}", names.join(", ")),
        _ if roles.is_empty() => text.to_owned(),
        _ => format!("only the {}: {text}", roles.join(" and the ")),
    }
}

/// A row whose runs are still to come.
pub(super) struct PlannedRow<'a> {
    pub entry: &'a Entry,
    pub name: String,
    pub sentence: String,
    pub group: &'static str,
    pub is_scenario: bool,
    pub runs: u64,
    pub run: CaseRunner,
    /// The command that repeats these runs.
    pub command: String,
}

/// Plans the rows of a target, without those that `--only` leaves out.
pub(super) fn plan_rows<'a>(
    cli: &'a Cli,
    entry: &'a Entry,
    args: &args::Matrix,
    program: &Program,
) -> Result<Vec<PlannedRow<'a>>, CliError> {
    let mut rows = vec![plan_faults(entry, None, args, program)?];
    let claim = entry.target.claim();
    for kind in claim.kinds() {
        if is_selected(args, kind.word(), group_of(kind, &claim)) {
            rows.push(plan_faults(entry, Some(kind), args, program)?);
        }
    }
    for scenario in cli.scenarios.iter().filter(|scenario| scenario.target == entry.name) {
        let name = scenario.full_name();
        let describe = |error: Error| CliError::from(error.with_context(&name));
        let source = RunSource::Scenario(&scenario.text);
        let prepared = measured(entry, args, None).prepare_runs(&source).map_err(describe)?;
        let group = if prepared.is_experiment {
            "recovery"
        } else {
            prepared.fault_kinds.first().map_or("throughput", |kind| group_of(*kind, &claim))
        };
        if is_selected(args, &scenario.name, group) {
            let limits = args.time.argument() + &limit_arguments(&args.limits);
            rows.push(PlannedRow {
                entry,
                name: scenario.name.clone(),
                sentence: scenario.description().to_owned(),
                group,
                is_scenario: true,
                runs: 1,
                run: prepared.run,
                command: program.command(&format!("check {}{limits}", quote::shell(&name))),
            });
        }
    }
    Ok(rows)
}

/// The row for one kind of fault, or the one without faults.
fn plan_faults<'a>(
    entry: &'a Entry,
    kind: Option<FaultKind>,
    args: &args::Matrix,
    program: &Program,
) -> Result<PlannedRow<'a>, CliError> {
    let claim = entry.target.claim();
    let others = claim.kinds().filter(|other| Some(*other) != kind);
    let nemesis = others.fold(claim.clone(), Nemesis::without);
    let words = match kind {
        Some(_) => nemesis.to_string().replace(' ', ","),
        None => "nothing".to_owned(),
    };
    let nemesis = if kind.is_some() { nemesis } else { Nemesis::NONE };
    let prepared = measured(entry, args, Some(nemesis)).prepare_runs(&RunSource::Generated);
    let prepared = prepared.map_err(|error| CliError::from(error.with_context(&entry.name)))?;
    let command = format!(
        "check {} --nemesis {} --cases {} --seed {} --measure --no-save{}",
        quote::shell(&entry.name),
        quote::shell(&words),
        args.cases,
        args.seed,
        args.time.argument() + &limit_arguments(&args.limits)
    );
    Ok(PlannedRow {
        entry,
        name: kind.map_or(NO_FAULTS, FaultKind::word).to_owned(),
        sentence: kind.map_or("nothing goes wrong".to_owned(), |kind| describe(kind, &claim)),
        group: kind.map_or("throughput", |kind| group_of(kind, &claim)),
        is_scenario: false,
        runs: args.cases,
        run: prepared.run,
        command: program.command(&command),
    })
}

/// The check of all runs, with another fault model if there is a `claim`.
pub(super) fn measured(entry: &Entry, args: &args::Matrix, claim: Option<Nemesis>) -> Target {
    let mut target = entry
        .target
        .for_cases(
            &SuggestedCommand::new("schism", "replay"),
            Presentation::default(),
            &StopFlag::default(),
        )
        .with_cases(Some(args.cases), Some(args.seed))
        .with_limits(&args.limits)
        .with_claim(claim);
    target.0.subject.recorded.records_measures = true;
    target
}

fn is_selected(args: &args::Matrix, name: &str, group: &str) -> bool {
    args.only.is_empty() || args.only.iter().any(|word| word == name || word == group)
}

/// Returns an error if `--only` contains a word that selects nothing in any target.
pub(super) fn check_selection(cli: &Cli, args: &args::Matrix) -> Result<(), CliError> {
    let kinds = FaultKind::ALL.iter().map(|kind| kind.word());
    let scenarios = cli.scenarios.iter().map(|scenario| scenario.name.as_str());
    let groups = GROUPS.into_iter().chain([NO_FAULTS]);
    let known: Vec<&str> = groups.chain(kinds).chain(scenarios).collect();
    let unknown = args.only.iter().find(|word| !known.contains(&word.as_str()));
    let Some(word) = unknown else { return Ok(()) };
    let near = schism_core::schedule::nearest_word(word, &known);
    let near = near.map(|near| format!(": did you mean `{near}`?")).unwrap_or_default();
    Err(CliError::new(format!(
        "--only knows no `{}`{near}\nthe groups are {}; kinds of fault and scenarios work too",
        word.escape_debug(),
        GROUPS.join(", ")
    )))
}
