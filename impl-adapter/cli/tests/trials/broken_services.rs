//! Servers with one bug each, on real sockets. Each must fail the trial that is about its bug, and
//! the correct server must pass all trials.

use schism::Seed;
use schism_live::LineTransport;
use schism_live::resilience::{
    Operation, Policy, Report, SERVER, Service, TrialKind, TrialResult, run_trial, table, trials,
    wait_for_cleanup,
};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Result;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, sleep_until};

/// The bug of a server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Bug {
    None,
    /// Each connection after the second one is served late.
    SlowRecovery,
    /// Every other connection after the second one is accepted and never served.
    HalfDead,
    /// Each write takes longer than clients wait.
    Slow,
    /// Recognises repeated requests only on the same connection.
    KnowsIdOfConnection,
    /// Acknowledges writes on later connections without storing them.
    StoresNoMore,
    /// Adds to the old value instead of replacing it.
    Appends,
    /// Acknowledges a write before it is stored.
    AcksEarly,
    /// Stops serving everybody for two seconds when a client disconnects.
    GlobalLock,
    /// Never closes the connections of clients that are gone.
    Leaks,
}

struct Store(SocketAddr);

impl Service for Store {
    type Transport = LineTransport;

    fn name(&self) -> &'static str {
        "store"
    }

    async fn connect(&self) -> Result<LineTransport> {
        Ok(LineTransport::new(SERVER, self.0))
    }

    fn request(&self, id: u64, operation: Operation) -> Vec<u8> {
        match operation {
            Operation::Write(key) => format!("{id} put {key} v{key}").into_bytes(),
            Operation::Read(key) => format!("{id} get {key}").into_bytes(),
        }
    }

    fn answer(&self, line: &[u8]) -> Option<(u64, std::result::Result<String, String>)> {
        let (id, text) = std::str::from_utf8(line).ok()?.split_once(' ')?;
        Some((id.parse().ok()?, Ok(text.to_owned())))
    }

    fn expected(&self, operation: Operation) -> String {
        match operation {
            Operation::Write(_) => "done".to_owned(),
            Operation::Read(key) => format!("v{key}"),
        }
    }
}

#[derive(Default)]
struct State {
    values: BTreeMap<String, String>,
    seen: BTreeSet<String>,
    blocked_until: Option<Instant>,
}

type Shared = Arc<Mutex<State>>;

fn lock(state: &Shared) -> std::sync::MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn serve(bug: Bug) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("there is a loopback");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        let state = Shared::default();
        let mut unserved = Vec::new();
        for number in 1.. {
            let Ok((stream, _)) = listener.accept().await else { return };
            if bug == Bug::SlowRecovery && number > 2 {
                sleep(Duration::from_millis(120)).await;
            }
            if bug == Bug::HalfDead && number > 2 && number % 2 == 1 {
                unserved.push(stream);
                continue;
            }
            tokio::spawn(serve_client(stream, Arc::clone(&state), bug, number));
        }
    });
    address
}

async fn serve_client(stream: TcpStream, state: Shared, bug: Bug, number: u32) {
    let (reader, mut writer) = stream.into_split();
    let mut lines = BufReader::new(reader).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let blocked_until = lock(&state).blocked_until;
        if let Some(until) = blocked_until {
            sleep_until(until).await;
        }
        let words: Vec<&str> = line.split(' ').collect();
        let answer = match words[..] {
            [id, "put", key, value] => {
                if bug == Bug::Slow {
                    sleep(Duration::from_millis(200)).await;
                }
                store(&state, bug, number, [id, key, value]);
                format!("{id} done\n")
            }
            [id, "get", key] => {
                let state = lock(&state);
                format!("{id} {}\n", state.values.get(key).map_or("nothing", String::as_str))
            }
            _ => return,
        };
        if writer.write_all(answer.as_bytes()).await.is_err() {
            return;
        }
    }
    if bug == Bug::GlobalLock {
        lock(&state).blocked_until = Some(Instant::now() + Duration::from_secs(2));
    }
    if bug == Bug::Leaks {
        std::mem::forget((lines, writer));
    }
}

fn store(state: &Shared, bug: Bug, connection: u32, [id, key, value]: [&str; 3]) {
    let mut all = lock(state);
    let (key, value) = (key.to_owned(), value.to_owned());
    match bug {
        Bug::KnowsIdOfConnection => {
            if all.seen.insert(format!("{connection}/{id}")) {
                all.values.entry(key).or_default().push_str(&value);
            }
        }
        Bug::Appends => all.values.entry(key).or_default().push_str(&value),
        Bug::StoresNoMore if connection > 3 => {}
        Bug::AcksEarly => {
            let state = Arc::clone(state);
            tokio::spawn(async move {
                sleep(Duration::from_millis(30)).await;
                lock(&state).values.insert(key, value);
            });
        }
        _ => {
            all.values.insert(key, value);
        }
    }
}

async fn run(bug: Bug, kind: TrialKind) -> TrialResult {
    let store = Arc::new(Store(serve(bug).await));
    let result = run_trial(&store, kind, Seed(42), Policy::default(), None).await;
    wait_for_cleanup().await;
    result
}

#[test]
#[ignore = "needs real time"]
fn soak_each_broken_server_fails_its_trial_and_a_correct_one_passes_all() {
    crate::run_alone(async {
        let report = trials(Store(serve(Bug::None).await), 42, Policy::default()).await;
        assert!(report.passed(), "{}", table(&report));
        let mut wrong = Vec::new();
        for (bug, kind, why) in [
            (Bug::SlowRecovery, TrialKind::Reconnect, "the fastest of 10 reconnects took 1"),
            (Bug::HalfDead, TrialKind::Reconnect, "not graceful degradation"),
            (Bug::Slow, TrialKind::Loss, "no answer within 150 ms"),
            (Bug::KnowsIdOfConnection, TrialKind::LostAnswers, "data lost: "),
            (Bug::StoresNoMore, TrialKind::Reconnect, "reads `nothing`, not "),
            (Bug::Appends, TrialKind::LostAnswers, "data lost: "),
            (Bug::AcksEarly, TrialKind::Loss, "reads `nothing`, not "),
            (Bug::GlobalLock, TrialKind::Cascade, "cascading failure: "),
            (Bug::Leaks, TrialKind::Reconnect, "left behind: "),
        ] {
            let result = run(bug, kind).await;
            let error = result.error.as_deref().unwrap_or("it passed");
            if !error.contains(why) {
                wrong.push(format!("{bug:?}: expected `{why}` in `{error}`"));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

#[test]
#[ignore = "needs real time"]
fn a_stalled_host_excuses_a_missed_time_limit_but_no_lost_write() {
    crate::run_alone(async {
        tokio::spawn(async {
            loop {
                let frozen_at = Instant::now();
                while frozen_at.elapsed() < Duration::from_millis(60) {}
                sleep(Duration::from_millis(40)).await;
            }
        });
        let late = run(Bug::SlowRecovery, TrialKind::Reconnect).await;
        let lost = run(Bug::StoresNoMore, TrialKind::Reconnect).await;
        let text = |tests| table(&Report::new(String::new(), 0, Duration::ZERO, tests));
        let (alone, both) = (text(vec![late.clone()]), text(vec![late, lost]));
        assert!(alone.starts_with("resilience: UNKNOWN") && !alone.contains("FAILED"), "{alone}");
        assert!(both.starts_with("resilience: FAILED"), "{both}");
    });
}

#[test]
#[ignore = "needs real time"]
fn a_steady_load_on_all_processors_excuses_a_slow_reconnect() {
    crate::run_alone(async {
        let running = Arc::new(());
        for _ in 0..2 * std::thread::available_parallelism().expect("it is known").get() {
            let running = Arc::downgrade(&running);
            #[expect(clippy::disallowed_methods, reason = "this stands for another program")]
            std::thread::spawn(move || while running.strong_count() > 0 {});
        }
        let late = run(Bug::SlowRecovery, TrialKind::Reconnect).await;
        assert!(late.is_inconclusive(), "{:?}", late.error);
    });
}
