//! The documentation shows how much of the Raft model is covered by runs. These tests compare its
//! figures with those of `--coverage`.

use schism_commands::Streams;

const PAGE: &str = include_str!("../../model/protocols/models.md");

/// Runs a search with `--coverage`, and returns the edges of the row `all`, such as `649 of 1,804`.
fn covered_edges(target: &str) -> String {
    let words = format!("schism check {target} --cases 2000 --seed 1 --coverage");
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut input = std::io::empty();
    let mut streams = Streams { input: &mut input, out: &mut out, err: &mut err, terminal: false };
    let words: Vec<&str> = words.split(' ').chain(["--no-save"]).collect();
    let code = schism_cli::targets().run(&words, &mut streams);
    let out = String::from_utf8(out).expect("all that is printed is text");
    assert_eq!(code, 0, "{out}");
    let (_, table) = out.split_once("  coverage  step ").expect("coverage was asked for");
    let rows = table.lines().skip(1).take_while(|row| row.starts_with("            "));
    let all = rows.last().expect("there are rows");
    let mut cells = all.split("  ").map(str::trim).filter(|cell| !cell.is_empty());
    cells.nth(2).expect("the third column has the edges").to_owned()
}

#[test]
#[ignore = "needs a minute"]
fn soak_the_page_shows_the_coverage_of_random_runs() {
    let edges = covered_edges("raft-rs");
    assert!(PAGE.contains(&format!(" {edges}")), "{edges}");
}
