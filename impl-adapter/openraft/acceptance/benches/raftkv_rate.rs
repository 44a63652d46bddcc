//! Runs a search in the service of docs/howto on one thread, so that `impl-adapter/benches/openraft.sh`
//! can time it. The argument is the number of cases.

use raftkv::{Request, open_storage};
use schism::Nemesis;
use schism::check::CheckVerdict;

/// The same allocator as in the `schism` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let cases = std::env::args().skip(1).find_map(|word| word.parse().ok()).unwrap_or(100);
    let mut check = schism_openraft::check(|folder| async move { open_storage(&folder).await })
        .write(|key, value| Request::Set { key: key.to_string(), value: value.to_string() })
        .read(|machine, key| machine.get(&key.to_string())?.parse().ok())
        .survives(Nemesis::new().power_loss().partitions())
        .linearizable()
        .named("search_rate")
        .nodes(3)
        .operations(50..=50)
        .faults(10..=10)
        .seed(1);
    let settings = check.settings();
    settings.effort.cases = cases;
    settings.effort.jobs = 1;
    settings.save = None;
    let checked = check.try_run(&mut |_| {}).expect("these are sizes that can be meant");
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    println!("cases {}  events {}", checked.tally.cases, checked.tally.events);
}
