//! Tests how nodes start: at once, late, and through a supervisor.

use crate::{EVERYTHING, forever, hunt, lines, program, program_with, replay, run, sleep};
use schism::check::CheckVerdict;
use schism::trace::{End, EventKind};
use schism::{Nemesis, Node, NodeId, Trace};
use schism_tokio::{Host, Setup};
use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

fn supervised() -> Setup {
    Setup::new().restart_after(Duration::from_millis(100))
}

/// The times of a node's starts, in milliseconds.
fn starts<N: Node>(trace: &Trace<N>, node: u32) -> Vec<u64> {
    let events = trace.events.iter().filter(|event| event.node == Some(NodeId(node)));
    let starts = events.filter(|event| matches!(event.kind, EventKind::Up(_)));
    starts.map(|event| event.at.time.0 / 1000).collect()
}

#[test]
fn nodes_that_start_at_once_read_different_times_and_process_ids() {
    let check = program(async |_| {
        println!("{}\n{}", UNIX_EPOCH.elapsed().unwrap().as_micros(), std::process::id());
        forever().await;
    });
    let lines = lines(&check, "nodes 3 quiet survives crashes; @1s restart-all");
    assert_eq!(lines.iter().map(|line| &line[3..]).collect::<BTreeSet<_>>().len(), 12, "{lines:?}");
}

#[test]
fn more_than_254_nodes_are_refused() {
    let result = hunt(program(async |_| forever().await).nodes(257), 1);
    assert_eq!(result.verdict, CheckVerdict::Unknown);
    assert!(result.report.contains("257 nodes are too many"), "{}", result.report);
    assert!(std::panic::catch_unwind(|| Setup::new().alias("database", NodeId(257))).is_err());
}

async fn exit_in_three_lives(host: Host) -> Result<(), &'static str> {
    if host.id().0 == 2 && host.incarnation() < 3 {
        return Err("no leader to join yet");
    }
    std::future::pending().await
}

#[test]
fn a_supervisor_restarts_a_node_that_exits_with_growing_delays() {
    let check = program_with(supervised(), exit_in_three_lives);
    let trace = run(&check, "nodes 2 quiet linger 1s");
    assert_eq!(starts(&trace, 2), [0, 100, 300, 700]);
    assert!(matches!(trace.end, End::Settled { .. }), "{:?}", trace.end);
    let claim = Nemesis::new().crashes().pauses().down_at_most(1);
    assert_eq!(hunt(check.survives(claim), 10).verdict, CheckVerdict::Pass);
    assert_eq!(hunt(program(exit_in_three_lives), 1).verdict, CheckVerdict::Fail);
}

#[test]
fn the_other_nodes_do_not_hide_one_that_keeps_exiting() {
    let check = program_with(supervised(), async |host: Host| {
        if host.id().0 == 2 {
            sleep(400).await;
            return Err("corrupt log");
        }
        std::future::pending::<Result<(), _>>().await
    });
    let End::Panicked(panic) = run(&check, "nodes 2 quiet settle 5s").end else { panic!() };
    assert_eq!(panic.node, NodeId(2));
    assert!(panic.message.starts_with("its supervisor gave up after "), "{}", panic.message);
    assert!(panic.message.ends_with("Error: \"corrupt log\""), "{}", panic.message);
}

#[test]
fn a_supervisor_excuses_no_crash_and_only_a_claimed_panic() {
    let check = program_with(supervised(), async |host: Host| {
        assert!(host.incarnation() > 0, "not yet");
        if host.id().0 == 2 {
            std::process::abort();
        }
        forever().await;
    });
    let failure = |schedule| match run(&check, schedule).end {
        End::Panicked(panic) => Some(panic.message),
        _ => None,
    };
    assert_eq!(failure("nodes 1 quiet").unwrap(), "not yet");
    assert_eq!(failure("nodes 1 quiet survives task-panics"), None);
    assert_eq!(failure("nodes 2 quiet survives task-panics").unwrap(), "the process aborted");
}

#[test]
fn a_node_that_joins_late_is_down_until_then() {
    let setup = Setup::new().start_at(NodeId(3), Duration::from_secs(4));
    let check = program_with(setup, async |host: Host| {
        assert_eq!(host.incarnation(), 0);
        forever().await;
    });
    let text =
        "nodes 3 quiet survives crashes down:1; @1s restart n3; @2s crash n1; @3s c0 -> n3 get k1";
    let trace = check.subject.run(&check.subject.parse(text).unwrap(), EVERYTHING);
    assert_eq!(starts(&trace, 3), [4000]);
    let notes = [0, 1].map(|step| trace.steps[step].note.clone().unwrap());
    assert_eq!(notes, ["n3 joins later", "the fault model allows 1 down at once"]);
    assert_eq!(trace.history.operations[0].outcome, schism::history::Outcome::Refused);
    assert!(matches!(trace.end, End::Settled { .. }), "{:?}", trace.end);
}

#[test]
fn a_member_that_greets_only_once_misses_a_node_that_joins_late() {
    async fn main(host: Host) -> std::io::Result<()> {
        let socket = tokio::net::UdpSocket::bind((host.address(), 9)).await?;
        if host.id().0 == 2 {
            tokio::time::timeout(Duration::from_millis(300), socket.recv(&mut [0; 5])).await??;
        }
        for _ in 0..host.env("GREETINGS").unwrap().parse().unwrap() {
            socket.send_to(b"hello", (host.address_of(NodeId(2)), 9)).await?;
            sleep(100).await;
        }
        std::future::pending().await
    }
    let verdicts = [(1, 0), (1, 2), (30, 2)].map(|(greetings, seconds)| {
        let setup = Setup::new().env("GREETINGS", greetings);
        let setup = setup.start_at(NodeId(2), Duration::from_secs(seconds));
        replay(program_with(setup, main), "nodes 2 quiet; @10ms c0 -> n1 get k1").verdict
    });
    assert_eq!(verdicts, [CheckVerdict::Pass, CheckVerdict::Fail, CheckVerdict::Pass]);
}
