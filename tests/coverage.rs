//! The documentation shows how much of the Raft model is covered by runs. These tests compare its
//! figures with those of `--coverage`.

use schism_commands::Streams;

const PAGE: &str = include_str!("../docs/explanation/reference-model.md");

/// Runs a command and returns the rows of its coverage table as Markdown. The columns are the step,
/// its states, its edges, and the edges beyond the bounds of the model.
fn coverage_rows(words: &str) -> Vec<String> {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut input = std::io::empty();
    let mut streams = Streams { input: &mut input, out: &mut out, err: &mut err, terminal: false };
    let words: Vec<&str> = words.split(' ').chain(["--no-save"]).collect();
    let code = schism_cli::targets().run(&words, &mut streams);
    let out = String::from_utf8(out).expect("all that is printed is text");
    assert_eq!(code, 0, "{out}");
    let (_, table) = out.split_once("  coverage  ").expect("coverage was asked for");
    let rows = table.lines().skip(1).take_while(|row| row.starts_with("            "));
    rows.map(|row| {
        let cells = row.trim().split("  ").map(str::trim).filter(|cell| !cell.is_empty());
        format!("| {} |", cells.collect::<Vec<_>>().join(" | "))
    })
    .collect()
}

#[test]
#[ignore = "needs some seconds"]
fn soak_the_page_shows_the_coverage_of_random_runs() {
    let (_, section) = PAGE.split_once("## Coverage of the model").expect("it is there");
    let (command, _) = section.split_once("\n```\n").expect("it begins with a command");
    let (_, command) = command.split_once("```sh\n").expect("it is one of the shell");
    let (section, _) = section.split_once("\n## ").expect("another section follows");
    let shown: Vec<&str> = section.lines().filter(|row| row.contains(" of ")).collect();
    let shown: Vec<&str> = shown.into_iter().filter(|row| row.starts_with("| ")).collect();
    assert_eq!(coverage_rows(command), shown);
}

#[test]
#[ignore = "needs a minute"]
fn soak_the_page_shows_the_coverage_with_snapshots_and_member_changes() {
    let all = |target: &str| {
        let rows =
            coverage_rows(&format!("schism check {target} --cases 2000 --seed 1 --coverage"));
        let cells: Vec<&str> = rows.last().expect("there are rows").split(" | ").collect();
        cells[2].to_owned()
    };
    for target in ["raft-rs-compacts", "raft-rs-members"] {
        let edges = all(target);
        assert!(PAGE.contains(&edges), "{target}: {edges}");
    }
}
