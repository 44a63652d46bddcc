//! Checks hiqlite: SQLite on openraft 0.9, with TLS and a log in mapped files.

#[expect(dead_code, reason = "this test replays no schedule")]
mod common;

use published_services::on_hiqlite::Member;
use schism::Nemesis;
use schism::schedule::Timing;
use schism::spec::counter::{Add, Counter, Op, Total};
use schism_tokio::{ClientError, Host};
use std::sync::OnceLock;
use std::time::Duration;

static MEMBER: OnceLock<Member> = OnceLock::new();

async fn start(host: Host) -> anyhow::Result<()> {
    common::start_logging(host)?;
    let hosts: Vec<_> = host.nodes().into_iter().map(|node| host.address_of(node)).collect();
    let member = Member::start(host.id().index(), &hosts, &host.folder()).await?;
    let member = MEMBER.get_or_init(|| member);
    host.after_each_event(move || common::report_role(host, member.leadership()));
    while member.create_table().await.is_err() {
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    std::future::pending().await
}

async fn client(_: Host, op: Op) -> Result<u64, ClientError> {
    let member = MEMBER.get().ok_or(ClientError::Refused)?;
    match op {
        Add(key, amount) => Ok(member.add(key, amount).await?),
        Total(key) => Ok(member.total(key).await?),
    }
}

/// Its openraft allows several leaders in a term, so that is not checked.
fn check() -> common::CounterCheck {
    common::with_properties(common::setup().check::<Counter>(start, client))
        .timing(Timing { settle: Duration::from_secs(60), ..Timing::DEFAULT })
        .warm_up(Duration::from_secs(8))
}

#[test]
fn it_survives_partitions_and_pauses() {
    check().survives(Nemesis::new().partitions().pauses()).run();
}

/// docs/FINDINGS.md has the cause. The percentage counts bytes, as that kernel does; the test of the finding
/// shows the same with whole pages.
#[test]
fn a_power_loss_during_an_append_leaves_a_node_that_cannot_start() {
    let schedule = "nodes 3  quiet  settle 60s  kernel 2  survives power-loss; \
                    @elected power-loss n1 keeping 32%; @8100ms c2 -> n3 add k1 1";
    let report = common::replay(check(), schedule);
    assert!(report.contains("Attempt to read non-existent data of length 0"), "{report}");
}
