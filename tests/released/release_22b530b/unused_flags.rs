//! Command lines that 0.1.0 accepted although one of their flags has no effect. They run, and warn.

use super::super::store::{Store, correct};
use super::run;
use schism::check::ScheduleOf;
use schism::internal::Runner;
use schism::trace::Recording;
use schism::{Error, Nemesis, Trace};
use schism_commands::{Cli, cli};
use serde_json::Value;

/// Runs the store as if it were a system outside of the simulator.
struct Outside;

impl Runner<Store> for Outside {
    fn validate(&self, _: &Nemesis) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, schedule: &ScheduleOf<Store>) -> Trace<Store> {
        correct().subject.run(schedule, Recording::ALL)
    }
}

fn command() -> Cli {
    let steps = "nodes 1 quiet\n@20ms c0 -> n1 put k1 1\n@40ms c0 -> n1 get k1\n\
                 @60ms expect ready is 1 within 1s\n";
    cli()
        .check("store", "syncs its writes", correct())
        .system("outside", "has a runner", correct().run_on(Outside))
        .scenario("store", "write", steps)
}

/// The exit code, the fields of the JSON that repeat, and the warnings.
fn outcome(cli: &Cli, line: &str) -> (u8, Vec<Value>, Vec<String>) {
    let (code, out, err) = run(cli, &format!("{line} --json -"));
    let json: Value = serde_json::from_str(&out).unwrap_or_else(|_| panic!("{line}: {err}"));
    let keys = ["verdict", "cases", "nodes", "operations", "scenario", "schedule", "groups"];
    let warnings = err.lines().filter(|line| line.starts_with("warning: ")).map(str::to_owned);
    (code, keys.map(|key| json[key].clone()).into(), warnings.collect())
}

/// Each of the flags, which commas separate, gives one warning and changes nothing else.
fn assert_unused(cli: &Cli, line: &str, flags: &str) {
    let (code, fields, warnings) = outcome(cli, line);
    assert_eq!((code, warnings), (0, Vec::new()), "{line}");
    for flag in flags.split(", ") {
        let line = format!("{line} {flag}");
        let (code, other_fields, warnings) = outcome(cli, &line);
        assert_eq!((code, &other_fields, warnings.len()), (0, &fields, 1), "{line}: {warnings:?}");
        let name = flag.split([' ', '=']).next().unwrap_or(flag);
        assert!(warnings[0].starts_with(&format!("warning: {name} has no effect")), "{warnings:?}");
    }
}

const SHAPE: &str =
    "--nodes 5, --clients 7, --operations 9, --faults 2, --paths=terms:1, --coverage";

#[test]
fn a_scenario_runs_with_the_flags_of_a_search() {
    let search = "--cases 3, --seed 1, --seconds 1, --nemesis loss, --sabotage, --guided";
    assert_unused(&command(), "check scenario:write --no-save", &format!("{SHAPE}, {search}"));
}

#[test]
fn variations_run_with_the_flags_of_generated_cases() {
    // `--paths` has never been accepted together with `--seed`.
    let flags = SHAPE.replace(" --paths=terms:1,", "");
    let line = "check scenario:write --vary --cases 9 --seed 1 --jobs 1 --no-save";
    assert_unused(&command(), line, &flags);
    let (code, _, warnings) = outcome(&command(), &format!("{line} --faults 0"));
    assert_eq!((code, warnings), (0, Vec::new()));
}

#[test]
fn a_search_runs_with_flags_that_its_target_cannot_use() {
    let options = "--cases 30 --seed 1 --jobs 1 --no-save";
    assert_unused(&command(), &format!("check outside {options}"), "--sabotage, --guided");
    let line = format!("check store {options} --nemesis nothing --faults 2");
    let (code, _, warnings) = outcome(&command(), &line);
    let warning =
        "warning: --faults has no effect without a kind of fault; name one with --nemesis";
    assert_eq!((code, warnings), (0, vec![warning.to_owned()]));
}

#[test]
fn shrink_and_matrix_run_with_a_flag_that_belongs_to_another() {
    assert_unused(&command(), "matrix store --only power-loss --cases 30", "--tolerance 5%");
    let line = "shrink FILES/format-1/PM22.schedule --out TEMP/small.schedule";
    assert_unused(&schism_cli::command(), line, "--cases 5");
}
