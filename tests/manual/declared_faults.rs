//! Tests that the manual and `list faults` say what the runners declare, and show each word of a claim.

use schism::Nemesis;
use schism::fault::FaultKind;
use schism::internal::{Capabilities, FaultSupport};
use schism_core::fault::HostFault;

// These crates take long to compile, and their declarations need nothing else of them.
#[path = "../../impl-adapter/openraft/src/faults.rs"]
mod openraft;
#[path = "../../impl-adapter/tokio/src/faults.rs"]
mod tokio;

/// The cells of a row, without the addresses of links.
fn cells(row: &str) -> Vec<String> {
    let mut text = row.replace('[', "");
    while let Some(start) = text.find("](") {
        let end = start + text[start..].find(')').expect("a link ends");
        text.replace_range(start..=end, "");
    }
    text.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect()
}

#[test]
fn the_table_of_possible_faults_has_what_each_runner_declares() {
    let page = include_str!("../../docs/reference/faults.md");
    let (_, section) = page.split_once("## Where faults are possible").expect("it has the section");
    let rows: Vec<_> = section.lines().filter(|line| line.starts_with("| ")).map(cells).collect();
    let mut columns = vec![
        ("tokio services", Capabilities::simulated().with_faults(tokio::fault_support)),
        ("openraft applications", Capabilities::simulated().with_faults(openraft::fault_support)),
    ];
    columns.extend(schism_live::declared_faults());
    let titles: Vec<&str> = rows[0][1..].iter().map(|title| title.trim_matches('`')).collect();
    assert_eq!(titles, columns.iter().map(|(name, _)| *name).collect::<Vec<_>>());
    for kind in FaultKind::ALL {
        let cell = |(_, declared): &(&str, Capabilities)| match declared.fault(kind) {
            FaultSupport::Full => "yes",
            FaultSupport::Partial(limit) => limit,
            _ => "no",
        };
        let word = format!("`{}`", kind.word());
        let written = rows.iter().filter(|row| row[0].contains(&word)).map(|row| &row[1..]);
        assert_eq!(
            written.collect::<Vec<_>>(),
            [columns.iter().map(cell).collect::<Vec<_>>()],
            "{word}"
        );
    }
}

#[test]
fn list_faults_shows_the_words_of_a_claim_and_the_faults_of_each_runner() {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    assert_eq!(
        schism_cli::command().main_with(&["schism", "list", "faults"], &mut out, &mut err),
        0
    );
    let text = String::from_utf8_lossy(&out);
    let (words, runners) = text.split_once("Faults that are possible").expect("it has the section");
    let rows = words.lines().filter_map(|line| line.strip_prefix("  ")?.split("  ").next());
    let words: Vec<&str> = rows.filter(|word| !word.is_empty()).collect();
    for word in &words {
        assert!(word.replace(":N", ":9").parse::<Nemesis>().is_ok(), "{word}");
    }
    let names: Vec<&str> = words.iter().filter_map(|word| word.split(':').next()).collect();
    let others = ["lookups", "moves", "connections", "regions", "down", "damaged", "disturb"];
    let host_faults = HostFault::ALL.iter().map(|fault| fault.name());
    for name in FaultKind::ALL.map(FaultKind::word).into_iter().chain(host_faults).chain(others) {
        assert!(names.contains(&name), "{name}");
    }
    let runners = runners.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        runners.contains("--live stops, partitions crashes: no crash points loss:"),
        "{runners}"
    );
}
