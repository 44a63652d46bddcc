//! Keeps the table in the README of this package equal to what the other tests assert.

use super::WAYS;
use super::rows::{Expected, ROWS};
use std::fs;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/README.md");

fn table() -> String {
    let mut table = format!("| behaviour | {} |\n", WAYS.map(|(_, name)| name).join(" | "));
    table += &format!("|---|{}\n", "---|".repeat(WAYS.len()));
    for row in ROWS {
        let cells = WAYS.map(|(way, _)| match row.expected_in(way) {
            Some(Expected::Pass) => "pass",
            Some(Expected::Failure(_)) => "fail",
            Some(Expected::Unchecked(_)) => "**unchecked**",
            Some(Expected::Unknown(_)) => "no verdict",
            Some(Expected::Refused(_)) => "error",
            None => "–",
        });
        table += &format!("| {} | {} |\n", row.title, cells.join(" | "));
    }
    table
}

#[test]
fn the_manual_shows_the_matrix() {
    let page = fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once("| behaviour |").unwrap();
    let expected = format!("{before}{}\n{}", table(), rest.split_once("\n\n").unwrap().1);
    if std::env::var_os("UPDATE").is_some() {
        fs::write(PAGE, &expected).unwrap();
    }
    assert_eq!(fs::read_to_string(PAGE).unwrap(), expected, "`UPDATE=1` rewrites the table");
}
