//! Plants five bugs into the service of docs/howto/counters. A search must find each.
#![cfg(test)]

use schism::Nemesis;
use schism::check::{CheckReport, CheckVerdict};
use schism::spec::counter::{Add, Counter, Op, Total};
use schism_tokio::{ClientError, Host, Setup};
use std::sync::{LazyLock, OnceLock};
use std::time::{Duration, UNIX_EPOCH};
use tokio::time::Instant;

include!(concat!(env!("OUT_DIR"), "/with_bugs.rs"));

#[derive(Clone, Copy, Debug)]
enum Bug {
    None,
    /// The journal is written, but not synced.
    MissingSync,
    /// A follower reads its copy without looking at its lease.
    LocalRead,
    /// The primary does not recognise an addition that a follower sends again.
    RetryAppliedTwice,
    /// If its client disconnects, an addition forgets a lease that it has not ended yet.
    CancelledHandler,
    /// The primary measures leases with the wall clock.
    WallClockLease,
}

/// The name of the bug in this node's process.
static PLANTED: OnceLock<String> = OnceLock::new();

impl Bug {
    fn is_on(self) -> bool {
        PLANTED.get() == Some(&format!("{self:?}"))
    }
}

/// Takes the place of `Instant` in the primary.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
struct LeaseTime(Duration);

impl LeaseTime {
    fn now() -> LeaseTime {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        if Bug::WallClockLease.is_on() {
            LeaseTime(UNIX_EPOCH.elapsed().expect("it is after 1970"))
        } else {
            LeaseTime(START.elapsed())
        }
    }
}

impl std::ops::Add<Duration> for LeaseTime {
    type Output = LeaseTime;

    fn add(self, duration: Duration) -> LeaseTime {
        LeaseTime(self.0 + duration)
    }
}

async fn start(host: Host) -> std::io::Result<()> {
    PLANTED.get_or_init(|| host.env("BUG").expect("`search` sets it"));
    let address = |node| (host.address_of(node), 7000).into();
    let members: Vec<_> = host.nodes().into_iter().map(address).collect();
    with_bugs::serve(address(host.id()), &members, &host.folder()).await
}

async fn client(host: Host, op: Op) -> Result<u64, ClientError> {
    let member = (host.address(), 7000).into();
    match op {
        Add(key, amount) => Ok(with_bugs::add(member, key, amount).await?),
        Total(key) => Ok(with_bugs::total(member, key).await?),
    }
}

fn search(bug: Bug, claim: Nemesis) -> CheckReport {
    let check = Setup::new().env("BUG", format!("{bug:?}")).check::<Counter>(start, client);
    let mut check = check.survives(claim).linearizable().operations(10..=24).cases(3_000).seed(1);
    check.settings().save = None;
    let result = check.try_run(&mut |_| {}).expect("the check is valid");
    println!("{}", result.report);
    result
}

fn page_claim() -> Nemesis {
    Nemesis::new().power_loss().partitions().hurry()
}

fn assert_found(bug: Bug) {
    let result = search(bug, page_claim());
    assert_eq!(result.property.as_deref(), Some("linearizable"));
    assert!(result.counterexample.is_some_and(|shrunk| shrunk.steps <= 6));
}

#[test]
fn the_correct_service_passes() {
    let wider = page_claim().crashes().stops().pauses().loss().delays().doubles().overtaking();
    for claim in [page_claim(), wider] {
        assert_eq!(search(Bug::None, claim).verdict, CheckVerdict::Pass);
    }
}

#[test]
fn a_missing_sync_is_found() {
    assert_found(Bug::MissingSync);
}

#[test]
fn a_local_read_is_found() {
    assert_found(Bug::LocalRead);
}

#[test]
fn a_retry_that_is_applied_twice_is_found() {
    assert_found(Bug::RetryAppliedTwice);
}

#[test]
fn a_cancelled_handler_is_found() {
    assert_found(Bug::CancelledHandler);
}

#[test]
fn a_lease_on_the_wall_clock_is_found() {
    assert_found(Bug::WallClockLease);
}
