//! Tests of `schism-tokio` as its users see it.

#![cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu"
))]
#![expect(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the services use clocks, threads and hash maps, as real ones do"
)]

mod availability;
mod connections;
mod crashes;
mod endings;
mod environment;
mod gdb;
mod panics;
#[path = "../../../../tests/released/release_22b530b/tokio.rs"]
mod released;
mod reports;
mod slow_runs;
mod starts;
mod store;

use schism::check::{Check, CheckReport};
use schism::spec::kv::{Answer, Op, PutGet};
use schism::trace::{End, EventKind, Recording};
use schism::{Node, Trace};
use schism_tokio::{ClientError, Host, Main, Service, Setup};

// Many services replace the allocator. The tests in `faults` keep that of the system.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const EVERYTHING: Recording = Recording { events: true, ..Recording::ALL };

/// A check of a program that stores nothing.
fn program(main: impl Main) -> Check<Service<PutGet>> {
    program_with(Setup::new(), main)
}

fn program_with(setup: Setup, main: impl Main) -> Check<Service<PutGet>> {
    async fn client(_: Host, _: Op) -> Result<Answer, ClientError> {
        Ok(Answer(None))
    }
    setup.check(main, client)
}

async fn forever() {
    std::future::pending::<()>().await;
}

async fn sleep(milliseconds: u64) {
    tokio::time::sleep(std::time::Duration::from_millis(milliseconds)).await;
}

fn run<N: Node>(check: &Check<N>, schedule: &str) -> Trace<N> {
    check.subject.run(&check.subject.parse(schedule).unwrap(), EVERYTHING)
}

/// The log lines of a run that must not end early, each after its node.
fn lines<N: Node>(check: &Check<N>, schedule: &str) -> Vec<String> {
    let trace = run(check, schedule);
    assert!(!matches!(trace.end, End::Panicked(_) | End::Unreliable { .. }), "{:?}", trace.end);
    let lines = trace.events.iter().filter_map(|event| match &event.kind {
        EventKind::Log { text, .. } => Some(format!("{} {text}", event.node?)),
        _ => None,
    });
    lines.collect()
}

fn replay<N: Node>(mut check: Check<N>, schedule: &str) -> CheckReport {
    check.settings.replay = Some(schedule.to_owned());
    hunt(check, 1)
}

fn hunt<N: Node>(check: Check<N>, cases: u64) -> CheckReport {
    let mut check = check.cases(cases).seed(1);
    (check.settings.save, check.settings.corpus, check.settings.invocation.page) =
        (None, None, None);
    let mut result = check.try_run(&mut |_| {}).unwrap();
    // Undo the wrapping of lines.
    result.report = result.report.split_whitespace().collect::<Vec<_>>().join(" ");
    result
}
