//! The parts that the checks of ezraft and hiqlite share.

use futures_util::FutureExt;
use published_services::Pending;
use schism::check::Check;
use schism::spec::counter::Counter;
use schism::{Nemesis, Role};
use schism_tokio::{Host, Service, Setup};
use tracing_subscriber::filter::LevelFilter;

pub type CounterCheck = Check<Service<Counter>>;

pub fn setup() -> Setup {
    Setup::new()
        // OpenSSL would parse the machine's certificates for each HTTP client.
        .env("SSL_CERT_FILE", "/dev/null")
        .env("SSL_CERT_DIR", "/dev/null")
        // Without optimisation, hiqlite overflows the default stack, outside of Schism too.
        .env("RUST_MIN_STACK", "16777216")
        .env("LOG", std::env::var("LOG").unwrap_or_else(|_| "off".to_owned()))
}

pub fn start_logging(host: Host) -> anyhow::Result<()> {
    let level: LevelFilter = host.env("LOG").unwrap_or_default().parse()?;
    tracing_subscriber::fmt().without_time().with_max_level(level).init();
    Ok(())
}

pub fn report_role(host: Host, leadership: Pending<'_, (bool, u64)>) {
    if let Some(Ok((leads, term))) = leadership.now_or_never() {
        host.set_role(if leads { Role::leader(term) } else { Role::follower(term) });
    }
}

pub fn with_properties(mut check: CounterCheck) -> CounterCheck {
    check.settings().save = None;
    check.linearizable().operations(4..=16).cases(2_000).seed(1)
}

/// The report of a schedule, on one line.
pub fn replay(check: CounterCheck, schedule: &str) -> String {
    let mut check = check.survives(Nemesis::new().crashes().power_loss());
    check.settings().replay = Some(schedule.to_owned());
    let report = check.try_run(&mut |_| {}).expect("the check is valid").report;
    report.split_whitespace().collect::<Vec<_>>().join(" ")
}
