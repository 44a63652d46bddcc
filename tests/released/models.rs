//! Programs that use the crate `schism-protocols` and the HTTP routes of the Explorer.

use super::command_line::assert_matches;
use super::store::{Store, correct};
use schism::check::ScheduleOf;
use schism::fact::{Fact, FactRecord};
use schism_protocols::refinement::RefinementModel;
use schism_protocols::search::{ExplorationEnd, PropertyResult, explore};
use schism_protocols::{CustomModel, InSync, Raft};
use serde_json::json;
use stateright::{Model, Property};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

/// Counts up to a limit.
struct Counter(u8);

impl Model for Counter {
    type State = u8;
    type Action = ();

    fn init_states(&self) -> Vec<u8> {
        vec![0]
    }

    fn actions(&self, _: &u8, actions: &mut Vec<()>) {
        actions.push(());
    }

    fn next_state(&self, count: &u8, (): ()) -> Option<u8> {
        (*count < self.0).then_some(count + 1)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("below 4", |_, count| *count < 4)]
    }
}

impl RefinementModel for Counter {
    const NAME: &'static str = "counter";

    fn matches_fact(&self, _: &u8, (): &(), record: &FactRecord) -> bool {
        matches!(record.fact, Fact::Custom { .. })
    }
}

#[test]
fn a_custom_model_is_searched() {
    let found = explore(Counter(3)).jobs(1).states_max(100).run(&mut |_| {});
    assert_eq!((found.progress.distinct, found.end), (4, ExplorationEnd::Complete));
    assert_eq!(found.findings, [("below 4", PropertyResult::Holds)]);
    let found = explore(Counter(9)).run(&mut |_| {});
    assert!(matches!(&found.findings[0].1, PropertyResult::Violated(path) if *path.last() == 4));
}

#[test]
fn nodes_that_report_no_steps_refine_no_model() {
    let custom = correct().refines(CustomModel(Counter(3)));
    for check in [custom, correct().refines(Raft), correct().refines(InSync)] {
        assert_ne!(super::checks::report(check).verdict.word(), "pass");
    }
}

fn get(port: u16, path: &str) -> String {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("it listens");
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers");
    assert!(answer.starts_with("HTTP/1.1 200"), "{path}: {answer}");
    answer.split_once("\r\n\r\n").expect("it has a body").1.to_owned()
}

#[test]
fn the_explorer_serves_its_routes() {
    let (explorer, _) = correct().open_explorer(None, Some(2), 0).expect("a port is free");
    let port = explorer.port().expect("it listens");
    #[expect(clippy::disallowed_methods, reason = "it serves until the process ends")]
    std::thread::spawn(move || explorer.serve());
    assert!(get(port, "/").contains("<html"));
    assert!(get(port, "/.schedule/0/0").parse::<ScheduleOf<Store>>().is_ok());
    for (path, expected) in [
        ("/.status", json!({"done": "<boolean>", "model": "<string>", "properties": []})),
        ("/.states", json!([{"state": "<string>", "properties": []}])),
        ("/.states/0", json!([{"action": "<string>", "state": "<string>"}])),
    ] {
        let answer = serde_json::from_str(&get(port, path)).expect("it is JSON");
        assert_matches(&answer, &expected, path);
    }
}
