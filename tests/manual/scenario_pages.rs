//! Runs every command on the pages about scenarios. Each must have the exit code that its page
//! promises, and begin with the output that is shown.

use schism_commands::Streams;

const PAGES: [(&str, &str); 2] = [
    ("howto", include_str!("../../docs/howto/write-a-scenario.md")),
    ("failure modes", include_str!("../../docs/reference/failure-modes.md")),
];

/// On the pages, this follows a command whose exit code is not 0.
const EXIT_CODE_MARK: &str = "   # ends with ";

/// Runs a command. Returns its exit code and standard output.
fn schism(words: &str) -> (u8, String) {
    let root = env!("CARGO_MANIFEST_DIR");
    let words = words.split_whitespace().map(|word| match word.strip_prefix("impl-adapter/") {
        Some(file) => format!("{root}/impl-adapter/{file}"),
        None => word.to_owned(),
    });
    let mut words: Vec<String> = words.collect();
    if words[1] == "check" && !words.iter().any(|word| word == "--no-save") {
        words.push("--no-save".to_owned());
    }
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut input = std::io::empty();
    let mut streams = Streams { input: &mut input, out: &mut out, err: &mut err, terminal: false };
    let cli = schism_cli::command();
    let code = cli.run(&words, &mut streams);
    (code, String::from_utf8(out).expect("all that is printed is text"))
}

/// The commands of a page, each with its exit code and the output that is shown below it, if any.
fn commands(page: &'static str) -> Vec<(&'static str, u8, Option<&'static str>)> {
    let mut commands = Vec::new();
    for block in page.split("```console\n").skip(1) {
        let (block, below) = block.split_once("```").expect("a block ends");
        let shown = below.trim_start().strip_prefix("```text\n");
        let shown = shown.and_then(|shown| shown.split("```").next());
        for line in block.lines().filter_map(|line| line.strip_prefix("$ ")) {
            let (words, code) = line.split_once(EXIT_CODE_MARK).unwrap_or((line, "0"));
            let code = code.parse().expect("an exit code");
            commands.push((words, code, shown.filter(|_| block.lines().count() == 1)));
        }
    }
    commands
}

#[test]
fn each_command_has_the_exit_code_and_output_of_its_page() {
    let shown = run_commands(|words| !is_slow(words));
    assert_eq!(shown, 1, "pages that show what is printed");
}

#[test]
#[ignore = "needs real time and minutes"]
fn soak_each_slow_command_has_the_exit_code_of_its_page() {
    run_commands(is_slow);
}

fn is_slow(words: &str) -> bool {
    words.contains(" --vary") || words.contains(" --live")
}

/// Runs the selected commands of all pages. Returns the number of those whose output is shown.
fn run_commands(is_selected: fn(&str) -> bool) -> usize {
    let mut shown = 0;
    for (page, text) in PAGES {
        let commands = commands(text);
        assert!(!commands.is_empty(), "{page} shows no command");
        for (words, code, output) in commands {
            if !is_selected(words) {
                continue;
            }
            let (ended, out) = schism(words);
            // If the host stalled, a live run has no verdict.
            let stalled = words.contains(" --live") && out.contains("the host stalled");
            let code = if stalled { 3 } else { code };
            assert_eq!(ended, code, "{page}: {words}\n{out}");
            if let Some(output) = output {
                assert!(out.starts_with(output), "{page}: {words}\n{out}");
                shown += 1;
            }
        }
    }
    shown
}

#[test]
#[ignore = "needs some seconds"]
fn soak_a_scenario_that_fails_names_the_expectation_that_was_not_met() {
    for (words, clause) in [
        ("scenario:raft-rs/leader-isolation --on raft-rs-plain", "the leader steps down"),
        (
            "scenario:raft-rs/minority-partition --on mutant:conflict-kept",
            "writes are acknowledged",
        ),
        (
            "scenario:raft-rs/follower-isolation --on mutant:ack-off-by-one",
            "writes are acknowledged",
        ),
    ] {
        let (code, out) = schism(&format!("schism check {words} --no-save --json"));
        let report: serde_json::Value = serde_json::from_str(&out).expect("it is JSON");
        assert_eq!((code, report["clause"].as_str()), (1, Some(clause)), "{words}");
    }
}

#[test]
fn the_schedule_of_the_howto_passes() {
    let text = include_str!("../../model/commands/starts/my.schedule");
    let check = schism::check(schism_raft::raft_rs::boot(Default::default()));
    let staged = check.run_scenario("isolation", text).expect("it can be read");
    assert_eq!(
        staged.checked.verdict,
        schism::check::CheckVerdict::Pass,
        "{}",
        staged.checked.report
    );
    assert_eq!(
        (staged.answers.len(), staged.idle_expectations.len(), staged.idle_steps.len()),
        (4, 0, 0)
    );
}
