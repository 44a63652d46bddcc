//! Checks the service under faults, in virtual time.
#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]

use schism::Nemesis;
use schism::spec::counter::{Add, Counter, Op, Total};
use schism_tokio::{ClientError, Host};

async fn start(host: Host) -> std::io::Result<()> {
    let address = |node| (host.address_of(node), 7000).into();
    let members: Vec<_> = host.nodes().into_iter().map(address).collect();
    counters::serve(address(host.id()), &members, &host.folder()).await
}

async fn client(host: Host, op: Op) -> Result<u64, ClientError> {
    let member = (host.address(), 7000).into();
    match op {
        Add(key, amount) => Ok(counters::add(member, key, amount).await?),
        Total(key) => Ok(counters::total(member, key).await?),
    }
}

#[test]
fn counters_are_linearizable() {
    let claim = Nemesis::new().power_loss().partitions().hurry();
    let check = schism_tokio::check::<Counter>(start, client).operations(10..=24);
    check.survives(claim).linearizable().run();
}
