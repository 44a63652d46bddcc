//! Checks that a service serves while a minority is away.

use crate::{forever, hunt};
use schism::Nemesis;
use schism::check::{CheckReport, CheckVerdict};
use schism::spec::kv::{Answer, Op, PutGet};
use schism_tokio::{ClientError, Host, Setup};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

async fn listen(_: Host) {
    let _listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
    forever().await;
}

/// Succeeds if a majority of the nodes is reached. With the bug, it has no timeout for a node that is silent.
async fn reach_majority(host: Host, _: Op) -> Result<Answer, ClientError> {
    let patience = Duration::from_millis(if host.env("BUG").is_some() { 3_600_000 } else { 100 });
    let mut reached = 0;
    for name in host.names() {
        let connection = tokio::time::timeout(patience, TcpStream::connect((name, 80))).await;
        reached += usize::from(matches!(connection, Ok(Ok(_))));
    }
    if reached < 2 {
        return Err(std::io::Error::other("no majority").into());
    }
    Ok(Answer(None))
}

fn search(setup: Setup, claim: Option<&str>) -> CheckReport {
    let check = setup.check::<PutGet>(listen, reach_majority);
    let check = check.survives(Nemesis::new().partitions()).operations(4..=8).faults(1..=2);
    let mut check = check.longest_timeout(Duration::from_millis(100));
    check.settings.shrink_runs_max = Some(1);
    hunt(claim.into_iter().fold(check, |check, it| check.availability(it.parse().unwrap())), 8)
}

#[test]
fn only_the_claim_sees_that_a_request_waits_for_a_silent_node() {
    let (claim, buggy) = (Some("majority within 2s"), || Setup::new().env("BUG", 1));
    for passed in [search(Setup::new(), claim), search(buggy(), None)] {
        assert_eq!(passed.verdict, CheckVerdict::Pass, "{}", passed.report);
    }
    let found = search(buggy(), claim);
    assert_eq!(
        found.clause.as_deref(),
        Some("the healthy nodes take no writes"),
        "{}",
        found.report
    );
}
