//! Checks ezraft: openraft 0.10 with actix-web, reqwest and files.

mod common;

use published_services::on_ezraft::Member;
use schism::Nemesis;
use schism::spec::counter::{Add, Counter, Op, Total};
use schism_tokio::{ClientError, Host, View};
use std::sync::OnceLock;
use std::time::Duration;

static MEMBER: OnceLock<Member> = OnceLock::new();

async fn start(host: Host) -> anyhow::Result<()> {
    common::start_logging(host)?;
    let member = Member::start(&format!("{}:8080", host.name()), "n1:8080", &host.folder()).await?;
    let member = MEMBER.get_or_init(|| member);
    host.after_each_event(move || common::report_role(host, member.leadership()));
    member.serve().await
}

async fn client(_: Host, op: Op) -> Result<u64, ClientError> {
    let member = MEMBER.get().ok_or(ClientError::Refused)?;
    match op {
        Add(key, amount) => Ok(member.add(key, amount).await?),
        Total(key) => member.total(key).await.map_err(|_| ClientError::Refused),
    }
}

fn check() -> common::CounterCheck {
    common::with_properties(common::setup().check::<Counter>(start, client))
        .agree("leader of a term", View::leader_of_term)
        .warm_up(Duration::from_millis(1_500))
}

#[test]
fn it_survives_partitions_and_pauses() {
    check().survives(Nemesis::new().partitions().pauses()).run();
}

/// `FileStorage::persist` replaces `meta.json` with `fs::write`, which first empties the file.
#[test]
fn a_crash_during_a_write_leaves_a_node_that_cannot_start() {
    let schedule = "nodes 3  quiet  survives crashes; @2030ms c0 -> n1 add k1 1; \
                    @2030ms crash n1 after effect 3 of its next event";
    let report = common::replay(check(), schedule);
    assert!(report.contains("EOF while parsing a value at line 1 column 0"), "{report}");
}
