//! `search_rate [search] NODES CASES` runs raft-rs on one thread, so that `ratio.sh` can time it: the cases
//! of the baseline, or a search. Under `cargo bench` it measures nothing, and only shows that it still works.

use planned::plan::{Counts, Plan};
use schism::check::{Check, CheckVerdict};
use schism::spec::map::{Get, Put};
use schism::{Nemesis, check};
use schism_raft::{Config, raft_rs};

mod planned;

/// The same allocator as in the `schism` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn search(check: Check<raft_rs::Server>, nodes: u32, cases: u64) -> Counts {
    let check = check.named("rate").nodes(nodes).operations(50..=50).faults(10..=10);
    let mut check = check.survives(Nemesis::everything()).linearizable().seed(1);
    let settings = check.settings();
    settings.effort.cases = cases;
    settings.effort.jobs = 1;
    settings.save = None;
    let checked = check.try_run(&mut |_| {}).expect("these are sizes that can be meant");
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    let tally = checked.tally;
    Counts {
        cases: tally.cases,
        operations: tally.operations.iter().sum(),
        acknowledged: tally.operations[0],
        faults: tally.injected.faults.iter().sum(),
        messages: tally.traffic.sent,
    }
}

fn main() {
    let numbers: Vec<u64> = std::env::args().skip(1).filter_map(|word| word.parse().ok()).collect();
    let [nodes, cases] = numbers.try_into().unwrap_or([3, 100]);
    let check = check(raft_rs::boot(Config::default()));
    let counts = if std::env::args().any(|word| word == "search") {
        search(check, nodes as u32, cases)
    } else {
        planned::run(check, Plan::new(nodes as usize), cases, Put, Get)
    };
    println!("{counts}");
}
