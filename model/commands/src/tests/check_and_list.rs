//! Tests of the demonstration, `list` and `check`.

use super::{Folder, Ran, Streams, cli, command, run};
use schism_core::fault::FaultKind;
use serde_json::Value;
use std::io::{Error, ErrorKind, Write};

fn json(ran: &Ran) -> Value {
    serde_json::from_str(&ran.out).unwrap_or_else(|error| panic!("{error}:\n{}", ran.out))
}

/// The line on standard error that comes before the report.
const FOUND: &str = "mutant:lazy: found linearizable: lost acknowledged write; shrinking ";

#[test]
fn the_tour_fits_on_one_screen() {
    let Ran { code, out, err } = run(&[]);
    assert_eq!((code, err.as_str()), (0, ""));
    assert!(out.contains("store: passed   2,000 cases"), "{out}");
    assert!(out.contains("mutant:lazy: FAILED, lost acknowledged write"), "{out}");
    assert!(out.contains("schism replay "), "{out}");
    assert!(out.contains(": schism init\n"), "{out}");
    assert!(out.ends_with(": schism list\n"), "{out}");
    assert!(out.lines().count() <= 41, "{out}");
}

#[test]
fn a_command_without_targets_says_how_to_add_one() {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    assert_eq!(cli().main_with(&["schism"], &mut out, &mut err), 2);
    let err = String::from_utf8_lossy(&err);
    assert!(err.contains("schism_commands::cli().target(name, boot)"), "{err}");
}

#[test]
fn everything_is_listed_in_columns_and_as_json() {
    for (words, line) in [
        ("list", "  store  a store on one machine\n"),
        ("list", "  list mutants     targets with one planted bug each (1)\n"),
        ("list targets", "  store  a store on one machine\n"),
        ("list mutants", "  lazy  what it acknowledges is not synced\n"),
        ("list faults", "  crashes       a process crashes at any point; what it wrote stays\n"),
        ("list properties", "                 one leader in a term\n"),
        ("list sabotage", "  timers never fire          no timer ever fires\n"),
        ("list models", "terms:3, the highest term\n"),
        ("list models", "  no-fencing: the store does not compare tokens\n"),
        ("list lazy", "  caught by linearizable\n"),
        ("list mutant:lazy", "mutant:lazy: what it acknowledges is not synced\n"),
    ] {
        let text = run(&words.split(' ').collect::<Vec<_>>());
        assert_eq!((text.code, text.err.as_str()), (0, ""));
        assert!(text.out.contains(line), "{line:?} is not in\n{}", text.out);
        assert!(text.out.lines().all(|line| line.chars().count() <= 80), "{}", text.out);
    }
    let list = json(&run(&["list", "--json"]));
    assert_eq!(list["version"], 1);
    assert_eq!(list["targets"][0]["survives"], "crashes power-loss");
    assert_eq!(list["mutants"][0]["target"], "mutant:lazy");
    assert_eq!(list["faults"].as_array().map(Vec::len), Some(FaultKind::ALL.len()));
    assert_eq!(list["properties"][2]["clauses"].as_array().map(Vec::len), Some(26));
}

#[test]
fn a_pass_exits_with_0_and_prints_the_seed() {
    let Ran { code, out, err } = run(&["check", "store", "--seed", "0x2a", "--no-save"]);
    assert_eq!((code, err.as_str()), (0, ""));
    assert!(out.starts_with("store: passed   200 cases in "), "{out}");
    assert!(out.lines().next().is_some_and(|line| line.ends_with(", seed 42")), "{out}");
    // The advice to search longer can take a second line.
    assert!(out.lines().count() <= 10, "{out}");
    let all = run(&["check", "store", "--seed", "0x2a", "--no-save", "--verbose"]).out;
    assert!(all.starts_with("store: passed   200 cases, "), "{all}");
    assert!(
        all.contains("\n  faults  ") && all.contains("\n  seed      42\n\n  episode "),
        "{all}"
    );
}

#[test]
fn a_failure_exits_with_1_and_prints_a_command_that_replays_it() {
    let folder = Folder::new("fails");
    let found = run(&["check", "mutant:lazy", "--save", folder.path()]);
    assert!(found.code == 1 && found.err.starts_with(FOUND), "{}", found.err);
    let again = found.out.lines().find_map(|line| line.strip_prefix("  replay "));
    let words = again.and_then(|command| command.split_once(" replay "));
    let file = words.map(|(_, file)| file).expect("a command is named");
    let replayed = run(&["replay", file]);
    assert_eq!(replayed.code, 1);
    assert!(
        replayed.out.contains("\n  verdict   same failure, linearizable: "),
        "{}",
        replayed.out
    );
    assert!(replayed.out.contains(", as when it was saved\n"), "{}", replayed.out);
}

#[test]
fn the_same_seed_gives_the_same_result_on_any_number_of_threads() {
    let result = |jobs: &str| {
        let words =
            ["check", "mutant:lazy", "--seed", "7", "--jobs", jobs, "--no-save", "--json", "-"];
        let ran = run(&words);
        assert!(ran.err.contains("\nmutant:lazy: FAILED"), "{}", ran.err);
        let all = json(&ran);
        let found = all["counterexample"].clone();
        (
            all["cases"].clone(),
            all["seed"].clone(),
            found["schedule"].clone(),
            found["digest"].clone(),
        )
    };
    assert_eq!(result("1"), result("4"));
    assert_eq!(result("1").1, 7);
}

#[test]
fn options_reach_the_hunt() {
    let told = |words: &str| {
        let words: Vec<&str> = words.split(' ').collect();
        json(&run(&[&["check", "store", "--no-save", "--json", "-"], &words[..]].concat()))
    };
    // The stores don't replicate, so with two nodes a read at one of them can miss a write at the
    // other.
    let two = told("--nodes 2 --clients 1 --operations 9 --faults 0 --seconds 60 --cases 500");
    assert_eq!((&two["verdict"], &two["faults_took_hold"]), (&"fail".into(), &0.into()));
    let calm = told("--cases 7 --operations 3..3 --nemesis nothing --jobs 1");
    let operations = calm["operations"].as_object().into_iter().flatten();
    let asked: Option<u64> = operations.map(|(_, n)| n.as_u64()).sum();
    assert_eq!((&calm["cases"], asked), (&7.into(), Some(21)));
    let crashes = told("--cases 50 --nemesis crashes");
    let kinds = crashes["faults"].as_object().into_iter().flatten().map(|(word, _)| word);
    assert_eq!(kinds.collect::<Vec<_>>(), ["crashes"]);
}

#[test]
#[ignore = "needs real time"]
fn a_search_with_a_time_limit_has_no_limit_on_its_cases() {
    let ran = run(&["check", "store", "--seconds", "1", "--no-save", "--json", "-"]);
    let timed: Value = serde_json::from_str(&ran.out).expect("it is JSON");
    assert!(timed["cases"].as_u64() > Some(200), "more than the target asks for: {timed}");
}

#[test]
fn the_exit_code_is_that_of_the_worst_target() {
    let words = ["check", "store", "mutant:lazy", "store", "--no-save", "--json", "-"];
    let ran = run(&words);
    let verdicts: Vec<Value> =
        json(&ran).as_array().into_iter().flatten().map(|one| one["verdict"].clone()).collect();
    assert_eq!((ran.code, verdicts), (1, vec!["pass".into(), "fail".into(), "pass".into()]));
}

#[test]
fn a_check_without_operations_is_inconclusive() {
    let words = ["check", "store", "--operations", "0..0", "--no-save", "--json", "-"];
    let ran = run(&words);
    assert_eq!(ran.code, 3);
    assert!(ran.err.starts_with("store: INCONCLUSIVE"), "{}", ran.err);
    assert_eq!(json(&ran)["vacuous"], true);
}

#[test]
fn a_failure_is_reported_even_if_it_cannot_be_saved() {
    let ran = run(&["check", "mutant:lazy", "--save", "/dev/null/x"]);
    assert_eq!(ran.code, 1);
    assert!(ran.out.contains("not saved  cannot make the folder /dev/null/x/"), "{}", ran.out);
    assert!(ran.out.contains("| schism replay - --target mutant:lazy\n"), "{}", ran.out);
}

#[test]
fn misuse_exits_with_2_and_says_what_was_expected() {
    for (words, said) in [
        ("check", "<TARGET>..."),
        ("chekc", "a similar subcommand exists: 'check'"),
        ("check stroe", "unknown target `stroe`: did you mean `store`?"),
        ("check lazy", "unknown target `lazy`: did you mean `mutant:lazy`?"),
        ("check xyz", "unknown target `xyz`\nTo see all targets: schism list"),
        ("check store --nodes 0", "expected a number of nodes from 1 to 2000"),
        ("check store --nodes 99999999999", "expected a number of nodes from 1 to 2000"),
        ("check store --clients 0", "expected a number of clients from 1 to 1000"),
        ("check store --jobs 0", "expected a number of jobs from 1 to 1024"),
        ("check store --cases 0", "expected at least 1 case"),
        ("check store --cases many", "expected a number of cases"),
        ("check store --seconds 0", "expected a number of seconds above 0"),
        ("check store --seconds -1", "expected a number of seconds above 0"),
        ("check store --seconds NaN", "expected a number of seconds above 0"),
        ("check store --seed 0xx", "in decimal such as 42 or in hex such as 0x2a"),
        ("check store --operations 9..3", "the range 9..3 is empty"),
        ("check store --faults 1..99999", "expected a range of faults"),
        ("check store --nemesis partitons", "did you mean `partitions`?\nknown words are crashes,"),
        ("check store --nemesis war", "unknown fault `war`\nknown words are crashes,"),
        ("check store --save x --no-save", "cannot be used with"),
        ("check store --no-save --json /dev/null/x", "cannot write /dev/null/x: "),
        ("list mutant", "cannot list `mutant`: did you mean `mutants`?\nknown words are targets,"),
    ] {
        let words: Vec<&str> = words.split(' ').collect();
        let Ran { code, out, err } = run(&words);
        assert_eq!((code, out.as_str()), (2, ""), "{words:?}");
        assert!(err.starts_with("error: ") && err.contains(said), "{words:?}:\n{err}");
    }
}

/// A stream whose writes fail.
struct Broken(ErrorKind);

impl Write for Broken {
    fn write(&mut self, _: &[u8]) -> Result<usize, Error> {
        Err(self.0.into())
    }

    fn flush(&mut self) -> Result<(), Error> {
        Err(self.0.into())
    }
}

#[test]
fn a_closed_pipe_is_ignored_and_a_full_disk_is_reported() {
    let result = |kind, words: &[&str]| {
        let (mut out, mut err, mut input) = (Broken(kind), Vec::new(), std::io::empty());
        let mut streams =
            Streams { input: &mut input, out: &mut out, err: &mut err, terminal: false };
        let code = command().run(&[&["schism"], words].concat(), &mut streams);
        (code, String::from_utf8(err).expect("text"))
    };
    let failing = ["check", "mutant:lazy", "--no-save"];
    assert_eq!(result(ErrorKind::BrokenPipe, &["list"]), (0, String::new()));
    assert_eq!(result(ErrorKind::BrokenPipe, &["--help"]), (0, String::new()));
    let (code, said) = result(ErrorKind::BrokenPipe, &failing);
    assert!(code == 1 && !said.contains("error"), "{code} {said}");
    let (code, said) = result(ErrorKind::StorageFull, &["list"]);
    assert!(code == 2 && said.starts_with("error: cannot write the results: "), "{code} {said}");
}

#[test]
fn a_full_disk_for_json_does_not_hide_a_failure() {
    let folder = Folder::new("full");
    let saved = run(&["check", "mutant:lazy", "--save", folder.path()]);
    let command_line = saved.out.split("schism replay ").nth(1).expect("it was saved");
    let schedule = command_line.split_whitespace().next().expect("the file is named");
    let bad = "I 0 0 w 0 5 0\nR 0 0 0\nI 1 1 r 0 0 0\nR 1 1 0\n";
    let bad = folder.file("bad.hist", bad);
    let good = folder.file("good.hist", "I 0 0 w 0 5 0\nR 0 0 0\n");
    for (words, expected) in [
        (&["check", "mutant:lazy", "--no-save"][..], 1),
        (&["check", "store", "--no-save"], 2),
        (&["replay", schedule], 1),
        (&["history", &bad], 1),
        (&["history", &good], 2),
    ] {
        let files = ["-", "/dev/full"].into_iter();
        for file in files.filter(|file| cfg!(target_os = "linux") || *file == "-") {
            let (mut out, mut err) = (Broken(ErrorKind::StorageFull), Vec::new());
            let words = [&["schism"], words, &["--json", file]].concat();
            let code = if file == "-" {
                command().main_with(&words, &mut out, &mut err)
            } else {
                command().main_with(&words, &mut Vec::new(), &mut err)
            };
            let said = String::from_utf8_lossy(&err);
            assert_eq!(code, expected, "{words:?}: {said}");
            assert!(said.contains("error: cannot write "), "{words:?}: {said}");
        }
    }
}

#[test]
fn a_program_can_add_its_own_commands() {
    let with = || {
        command().command("greet", "Say hello", |words, streams| {
            let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
            writeln!(streams.out, "{}", words.join("|")).expect("it is a buffer");
            7
        })
    };
    let run = |words: &[&str]| {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let code = with().main_with(&[&["./x/schism"], words].concat(), &mut out, &mut err);
        (code, String::from_utf8(out).expect("all that is printed is text"))
    };
    assert_eq!(run(&["greet", "--help", "-x"]), (7, "schism greet|--help|-x\n".to_owned()));
    let (code, help) = run(&["--help"]);
    assert!(code == 0 && help.contains("\n  greet        Say hello\n"), "{help}");
    assert_eq!(run(&["list"]).0, 0);
    assert_eq!(run(&["help", "greet"]), (7, "schism greet|--help\n".to_owned()));
    // Built-in commands cannot be replaced.
    let taken = std::panic::catch_unwind(|| with().command("greet", "", |_, _| 0));
    assert!(taken.is_err());
    let taken = std::panic::catch_unwind(|| with().command("check", "", |_, _| 0));
    assert!(taken.is_err());
}

#[test]
fn a_flag_that_does_not_apply_gets_a_warning() {
    let steps = "nodes 1 quiet\n@20ms c0 -> n1 put k1 1\n@40ms c0 -> n1 get k1\n";
    let cli = command().scenario("store", "write", steps);
    for (line, warning) in [
        ("check scenario:write --no-save --nodes 5", "--nodes has no effect on a scenario"),
        ("check scenario:write --no-save --keep-going", "--keep-going has no effect on a scenario"),
        ("check store --no-save --nemesis nothing --faults 2", "--faults has no effect without"),
        (
            "matrix store --only crashes --cases 3 --tolerance 5%",
            "--tolerance has no effect without",
        ),
    ] {
        let ran = super::run_of(&cli, &Vec::from_iter(line.split(' ')), "");
        assert!(ran.err.contains(&format!("warning: {warning}")), "{line}: {}", ran.err);
    }
}
