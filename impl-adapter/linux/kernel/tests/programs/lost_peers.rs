//! Compares what a client sees when its server disappears: in two machines, and in two network namespaces of Linux.

use super::compile;
use schism_linux_kernel::{Boot, Clocks, Command, Input, Machine, Nanoseconds, Output};
use schism_linux_types::FOLDER;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;

const FAULTS: [&str; 4] = ["crash", "power-loss", "partition", "brief-partition"];
/// The fault comes before the request, at its arrival, when the server has read it, or 100 ms after that.
const MOMENTS: [&str; 4] = ["before", "unread", "read", "late"];
/// The connection has had no request, has just had some, or has been idle since then.
const HISTORIES: [&str; 3] = ["new", "busy", "idle"];
const LATENCY: Nanoseconds = 100_000;
const CLIENT: usize = 0;
const SERVER: usize = 1;

type Scenario = [&'static str; 3];

fn scenarios() -> Vec<Scenario> {
    let with_fault = |fault| MOMENTS.map(|moment| HISTORIES.map(|it| [fault, moment, it]));
    FAULTS.map(with_fault).as_flattened().as_flattened().to_vec()
}

fn start(program: &Path, side: usize, scenario: Scenario, seed: u64) -> Machine {
    let words = [program.to_str().unwrap(), ["client", "server"][side]];
    let arguments = words.into_iter().chain(scenario).map(Into::into).collect();
    let boot = Boot { node: side as u8 + 1, seed, ..Boot::default() };
    Machine::start_command(&boot, &Command { arguments, directory: FOLDER.into() }).unwrap()
}

/// The line that the client prints.
fn simulated(program: &Path, scenario: Scenario, seed: u64) -> String {
    let mut machines = [CLIENT, SERVER].map(|side| start(program, side, scenario, seed));
    let mut timers = [Some(10_000_000), Some(0)];
    let mut arrivals = std::collections::VecDeque::<(Nanoseconds, usize, Input)>::new();
    let (mut is_cut, mut has_crashed) = (false, false);
    loop {
        let timer = [CLIENT, SERVER].into_iter().filter_map(|it| Some((timers[it]?, it))).min();
        let is_next =
            arrivals.front().is_some_and(|(at, ..)| timer.is_none_or(|(due, _)| *at <= due));
        let arrival = is_next.then(|| arrivals.pop_front()).flatten();
        let (now, side, input) = match (arrival, timer) {
            (Some((at, side, input)), _) => (at, side, Some(input)),
            (None, Some((due, side))) => (due, side, None),
            (None, None) => panic!("{scenario:?}: the client has stopped"),
        };
        if side == SERVER && (is_cut || has_crashed) && input.is_some() {
            if let (Some(Input::Packet(packet)), true) = (input, has_crashed) {
                arrivals
                    .extend(packet.refusal().map(|it| (now + LATENCY, CLIENT, Input::Packet(it))));
            }
            continue;
        }
        let clocks = Clocks { now, jumped: 0 };
        let step = machines[side].step(clocks, input.as_slice());
        timers[side] = step.wake_at;
        for output in step.outputs {
            match output {
                Output::Log(line) if side == CLIENT => return line,
                Output::Log(line) => is_cut = line == "cut",
                Output::Packet(packet) if side == CLIENT || !is_cut => {
                    arrivals.push_back((now + LATENCY, 1 - side, Input::Packet(packet)));
                }
                _ => {}
            }
        }
        if step.ending.is_some() {
            let last = machines[side].step(clocks, &[Input::End { written_before: u64::MAX }]);
            let packet = |it| if let Output::Packet(packet) = it { Some(packet) } else { None };
            let remains = last.outputs.into_iter().filter_map(packet).collect();
            arrivals.push_back((
                now + LATENCY,
                CLIENT,
                Input::PeerExited { node: 2, life: 0, remains },
            ));
            (has_crashed, timers[side]) = (true, None);
        }
    }
}

/// Runs the scenarios side by side.
fn real(program: &Path, scenarios: &[Scenario]) -> Vec<String> {
    let spawn = |scenario| {
        let mut command = std::process::Command::new("unshare");
        command.args(["--user", "--map-root-user"]).arg(program).arg("both").args(scenario);
        command.env("PATH", "/usr/bin:/bin:/usr/sbin:/sbin").stdout(Stdio::piped()).spawn().unwrap()
    };
    let children: Vec<_> = scenarios.iter().map(spawn).collect();
    let outputs = children.into_iter().map(|child| child.wait_with_output().unwrap().stdout);
    outputs.map(|bytes| String::from_utf8(bytes).unwrap().trim().to_owned()).collect()
}

#[test]
#[ignore = "needs iproute2, user namespaces and real time"]
fn a_client_whose_server_disappears_sees_what_it_sees_in_linux() {
    let (_folder, program) = compile("lost_peers.c", "-pie");
    let mut expected = Vec::new();
    for scenario in scenarios() {
        let outcomes = BTreeSet::from([1, 2, 3].map(|seed| simulated(&program, scenario, seed)));
        expected.push((scenario, Vec::from_iter(outcomes).join(" or "), String::new()));
    }
    let all: BTreeSet<&str> = expected.iter().map(|(_, outcome, _)| outcome.as_str()).collect();
    assert_eq!(all, ["end of stream", "reply", "reset", "timeout", "waits forever"].into());
    // On a busy computer, a server can miss the 40 ms before an acknowledgement.
    for _ in 0..3 {
        let left: Vec<Scenario> = expected.iter().map(|(scenario, ..)| *scenario).collect();
        expected.iter_mut().zip(real(&program, &left)).for_each(|(it, outcome)| it.2 = outcome);
        expected.retain(|(_, simulated, real)| simulated != real);
    }
    assert_eq!(expected, [], "the scenario, its simulated outcome and its real one");
}
