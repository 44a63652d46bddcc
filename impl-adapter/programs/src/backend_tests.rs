//! Runs the same generated schedules in the simulator and on each backend. The nodes send each write once
//! to all others, so the answers to clients show which nodes are up and which links carry data.

use crate::maelstrom::LinKv;
use crate::maelstrom::runner::build_workload;
use crate::processes::{Process, System};
use schism::check::Check;
use schism::history::Outcome;
use schism::seed::Draws;
use schism::spec::kv::{Get, Put, PutGet};
use schism::{Event, Io, Node, NodeId, Role, Seed, Spec, Trace};
use schism_real_time::MemoryTransport;
use schism_real_time::cluster::{LiveCluster, Settings, Wire};
use schism_simulator::Recording;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

mod step_order;

const RELAY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/backend_tests/relay.py");

/// A client that writes this key or a higher one makes its node the leader, with the key as its term.
const FIRST_TERM: u64 = 900;

/// Holds the keys that were written, and its role. All values are 1.
struct Relay(BTreeSet<u64>, Role);

#[derive(Clone, Debug)]
struct Key(u64);

impl Wire for Key {
    fn encode(&self) -> Vec<u8> {
        self.0.to_le_bytes().into()
    }

    fn decode(bytes: &[u8]) -> Option<Key> {
        Some(Key(u64::from_le_bytes(bytes.try_into().ok()?)))
    }
}

impl Node for Relay {
    type Spec = PutGet;
    type Message = Key;
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op: Put(key, _) } => {
                self.0.insert(key);
                if key >= FIRST_TERM {
                    self.1 = Role::leader(key);
                }
                io.peers().into_iter().for_each(|peer| io.send(peer, Key(key)));
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => io.ok(id, self.0.contains(&key).then_some(1)),
            Event::Message { body, .. } => _ = self.0.insert(body.0),
            _ => {}
        }
    }

    fn view(&self) {}

    fn role(&self) -> Role {
        self.1
    }
}

fn relays() -> Check<Relay> {
    schism::check(|_| Relay(BTreeSet::new(), Role::NONE))
}

/// The faults of all backends, and then those that hosted nodes lack. `A` and `B` are different nodes.
const FAULTS: [&str; 21] = [
    "isolate A",
    "isolate A",
    "partition A B",
    "cut A -> B",
    "cut A -- B",
    "ring A B",
    "bridge A",
    "heal",
    "flap A -- B every 20ms for 50ms",
    "clear A -> B",
    "crash A",
    "crash leader",
    "stop A",
    "restart A",
    "restart B",
    "restart-all",
    "hold A -> B",
    "hold n1 -> n2",
    "release n1 -> n2",
    "pause A",
    "resume A",
];
const HOSTED_FAULTS: usize = 16;

fn pick<'a>(draws: &mut Draws, words: &[&'a str]) -> &'a str {
    words[draws.below(words.len() as u64) as usize]
}

/// Two rounds of faults. After each, every node gets a write, and then is asked for all of them. `pause`
/// is the time in milliseconds that a start or a message may take.
fn generate(seed: u64, faults: &[&str], pause: u64) -> String {
    let draws = &mut Seed(seed).draws();
    let claim = pick(draws, &["stops", "stops down:1", "down:2"]);
    let mut lines = vec![format!(
        "nodes 3 quiet client-timeout {pause}ms linger 0ms survives crashes pauses partitions holds {claim}"
    )];
    for round in 1..=2 {
        let mut wait = if round == 1 { 0 } else { pause + 20 };
        for _ in 0..3 {
            let (a, distance) = (draws.below(3), draws.between(1, 2));
            let name = |index| format!("n{}", index % 3 + 1);
            let fault =
                pick(draws, faults).replace('A', &name(a)).replace('B', &name(a + distance));
            lines.push(format!("@+{wait}ms {fault}"));
            wait = if fault.starts_with("restart") || fault.starts_with("flap") {
                2 * pause
            } else {
                1
            };
        }
        for node in 1..=3 {
            lines.push(format!(
                "@+{}ms c{node} -> n{node} put k{round}{node} 1",
                std::mem::replace(&mut wait, 1)
            ));
        }
        wait = pause;
        for (from, to) in (1..=3).flat_map(|from| (1..=3).map(move |to| (from, to))) {
            lines.push(format!(
                "@+{}ms c{from}{to} -> n{to} get k{round}{from}",
                std::mem::replace(&mut wait, 1)
            ));
        }
    }
    lines.push(format!("@+{}ms heal", pause + 20));
    lines.join("\n")
}

/// For each step: whether it took effect, why not, and the answer if it is a read.
fn observe<N: Node>(trace: &Trace<N>) -> Vec<String> {
    let mut steps: Vec<String> =
        trace.steps.iter().map(|step| format!("{} {:?}", step.took_effect, step.note)).collect();
    for read in trace.history.operations.iter().filter(|operation| N::Spec::is_read(&operation.op))
    {
        if let (Some(step), Outcome::Ok(answer)) = (read.step, &read.outcome) {
            steps[step] += if answer.to_string() == "1" { " arrived" } else { " missing" };
        }
    }
    steps
}

fn run<N: Node>(check: &Check<N>, text: &str) -> Trace<N> {
    let schedule = check.subject.parse(text).expect("the schedule should parse");
    check.subject.run(&schedule, Recording::ALL)
}

fn simulate(text: &str) -> Vec<String> {
    observe(&run(&relays(), text))
}

/// Like [`simulate`], but a new TCP connection needs both directions of its link.
fn simulate_tcp(text: &str) -> Vec<String> {
    let mut steps = simulate(text);
    for (first, _) in text.lines().skip(1).enumerate().filter(|(_, line)| line.contains("c11 ")) {
        let reads = &mut steps[first..first + 9];
        for link in 0..9 {
            if reads[link % 3 * 3 + link / 3].ends_with("missing") {
                reads[link] = reads[link].replace("arrived", "missing");
            }
        }
    }
    steps
}

/// On a busy machine a start or a message can be late, so a difference must persist with longer pauses.
fn assert_agrees<N: Node>(
    seeds: Range<u64>,
    faults: &[&str],
    expect: fn(&str) -> Vec<String>,
    backend: impl Fn(&str) -> Trace<N>,
) {
    let backend = |text: &str| observe(&backend(text));
    for seed in seeds {
        let agrees = |text: String| backend(&text) == expect(&text);
        if ![100, 600].into_iter().any(|pause| agrees(generate(seed, faults, pause))) {
            let text = generate(seed, faults, 3_000);
            assert_eq!(backend(&text), expect(&text), "seed {seed}:\n{text}");
        }
    }
}

fn on_processes(text: &str) -> Trace<Process> {
    on_processes_with("", "", text)
}

/// `argument` extends the command of a node, and `keys` the target file.
fn on_processes_with(argument: &str, keys: &str, text: &str) -> Trace<Process> {
    let file = format!(
        r#"nodes = 3
        start = "python3 -S '{RELAY}' {{port}} {{members}} {argument}"
        member = "{{public_port}}"
        client = "http /{{key}}"
        promise = "recovers"
        {keys}"#
    );
    run(&System::parse(&file, &[]).expect("the file should parse").check(|_| Vec::new()), text)
}

fn on_maelstrom(text: &str) -> Trace<impl Node + use<>> {
    let command = ["python3", "-S", RELAY].map(str::to_owned);
    let check =
        build_workload::<LinKv>(&command, &[], |_| Vec::new()).expect("it has no options").real;
    run(&check, &text.replace("put", "write").replace("get", "read"))
}

/// The clock is paused, so the result does not depend on the machine.
fn on_hosted_nodes(text: &str) -> Trace<Relay> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    runtime.expect("the runtime should start").block_on(async {
        let folder = tempfile::tempdir().expect("the folder should be created");
        let ends = MemoryTransport::network((1..=3).map(NodeId), Duration::from_millis(5));
        let cluster = LiveCluster::start(relays(), ends, folder.path(), Settings::default());
        let mut cluster = cluster.expect("the cluster should start");
        let schedule = text.parse().expect("the schedule should parse");
        cluster.run_schedule(&schedule).await.expect("the schedule should run");
        cluster.finish().0
    })
}

#[test]
fn hosted_nodes_have_the_faults_of_the_simulator() {
    assert_agrees(0..40, &FAULTS[..HOSTED_FAULTS], simulate, on_hosted_nodes);
}

#[test]
#[ignore = "needs real time and python3"]
fn processes_have_the_faults_of_the_simulator() {
    assert_agrees(0..3, &FAULTS, simulate_tcp, on_processes);
}

#[test]
#[ignore = "needs real time and python3"]
fn maelstrom_nodes_have_the_faults_of_the_simulator() {
    assert_agrees(0..3, &FAULTS, simulate, on_maelstrom);
}

#[test]
#[ignore = "needs real time, python3 and minutes"]
fn soak_all_backends_have_the_faults_of_the_simulator() {
    assert_agrees(3..40, &FAULTS, simulate_tcp, on_processes);
    assert_agrees(3..40, &FAULTS, simulate, on_maelstrom);
}
