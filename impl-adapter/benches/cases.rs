//! Benchmarks of the parts of a search: whole cases, case generation alone, shrinking, and the
//! event loop with idle nodes. All use one thread. The settings of the whole cases are those in
//! `docs/explanation/performance.md`.

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use schism::check::{Cases, Check, RunVerdict};
use schism::spec::kv::PutGet;
use schism::{Event, Io, Nemesis, Node, Schedule, check};
use schism_raft::{Config, raft_rs};
use schism_search::shrink::Shrinker;
use schism_simulator::{Recording, execute};
use std::hint::black_box;
use std::time::Duration;

/// The same allocator as in the `schism` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Number of cases per sample. They differ in cost, so each sample runs the same ones.
const CASES: u64 = 100;

/// Cases with exactly 50 operations and 10 faults of all kinds, checked for every property.
fn full<N: Node>(check: Check<N>, nodes: u32) -> Cases<N> {
    let check = check.nodes(nodes).operations(50..=50).faults(10..=10);
    let check = check.survives(Nemesis::everything()).linearizable();
    check.into_cases().expect("these are sizes that can be meant")
}

fn healthy(nodes: u32) -> Cases<raft_rs::Server> {
    full(check(raft_rs::boot(Config::default())), nodes)
}

fn whole_cases(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("case");
    group.throughput(Throughput::Elements(CASES)).sample_size(20);
    for nodes in [3, 5] {
        let cases = healthy(nodes);
        group.bench_function(BenchmarkId::new("whole", nodes), |bencher| {
            bencher.iter(|| {
                for seed in 0..CASES {
                    let ruling = cases.judge(&cases.schedule(seed));
                    assert_eq!(ruling, RunVerdict::Held, "seed {seed}");
                }
            });
        });
    }
    let cases = healthy(3);
    group.bench_function("generation alone", |bencher| {
        bencher.iter(|| {
            for seed in 0..CASES {
                black_box(cases.schedule(seed));
            }
        });
    });
    group.finish();
}

/// Shrinks a failing schedule completely and returns the number of candidates that were run.
fn shrink<N: Node>(cases: &Cases<N>, start: &schism::check::ScheduleOf<N>) -> u64 {
    let RunVerdict::Broken(first) = cases.judge(start) else {
        unreachable!("it was chosen to fail")
    };
    let mut shrinker = Shrinker::new(start.clone());
    while let Some(candidate) = shrinker.candidate() {
        let ruling = cases.judge(candidate);
        let same = matches!(ruling, RunVerdict::Broken(found) if found.failure == first.failure);
        shrinker.answer(same);
    }
    shrinker.offered()
}

fn candidates(criterion: &mut Criterion) {
    let mutant = schism_raft::mutants::find("PM16").expect("it is in the list");
    let cases = full(check(mutant.boot(Config::default())), 3);
    let start = (0..)
        .map(|seed| cases.schedule(seed))
        .find(|schedule| matches!(cases.judge(schedule), RunVerdict::Broken(_)))
        .expect("a mutant fails before the numbers end");
    let mut group = criterion.benchmark_group("shrink");
    group.throughput(Throughput::Elements(shrink(&cases, &start))).sample_size(20);
    group.bench_function("candidates", |bencher| bencher.iter(|| shrink(&cases, &start)));
    group.finish();
}

/// A node that answers requests and otherwise only handles timers.
struct Idle;

impl Node for Idle {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        if let Event::Request { id, .. } = event {
            io.ok(id, None);
        }
    }

    fn view(&self) {}
}

fn event_loop(criterion: &mut Criterion) {
    let boot = |io: &mut Io<Idle>| {
        io.every(Duration::from_millis(1), ());
        Idle
    };
    let mut schedule = Schedule::new(3);
    schedule.timing.linger = Duration::from_secs(10);
    let run = || execute(&schedule, &boot, Recording::default());
    let mut group = criterion.benchmark_group("events");
    group.throughput(Throughput::Elements(run().counts.events));
    group.bench_function("of nodes that do nothing", |bencher| bencher.iter(run));
    group.finish();
}

criterion_group!(benches, whole_cases, candidates, event_loop);
criterion_main!(benches);
