//! Runs the cases of the baseline on the service of docs/howto, so that `impl-adapter/benches/openraft.sh`
//! can time them. The argument is the number of cases.

use planned::plan::Plan;
use raftkv::{Request, open_storage};
use schism::spec::kv::{Get, Put};

#[path = "../../../benches/planned.rs"]
mod planned;

/// The same allocator as in the `schism` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let cases = std::env::args().skip(1).find_map(|word| word.parse().ok()).unwrap_or(100);
    let check = schism_openraft::check(|folder| async move { open_storage(&folder).await })
        .config(openraft::Config::default())
        .write(|key, value| Request::Set { key: key.to_string(), value: value.to_string() })
        .read(|machine, key| machine.get(&key.to_string())?.parse().ok());
    println!("{}", planned::run(check, Plan::new(3), cases, Put, Get));
}
