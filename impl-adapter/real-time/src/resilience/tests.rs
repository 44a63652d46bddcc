//! Tests of the trials with a service in memory on tokio's paused clock, so that all counts are
//! exact. Real files and processes are tested with the subcommand.

use super::services::HttpTools;
use super::services::tools::Tools;
use super::*;
use crate::Task;
use crate::{Direction, FaultyTransport, LinkFaults, MemoryTransport, Transport};
use schism::seed::Ratio;
use schism::{NodeId, Seed};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const ME: NodeId = NodeId(2);

/// An echo service in memory, with one server per connection.
struct Echo {
    /// Whether its answers are correct.
    honest: bool,
}

struct Ended {
    mine: MemoryTransport,
    _server: Task,
}

impl Transport for Ended {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        self.mine.send(to, frame).await
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        self.mine.receive().await
    }

    fn is_connection_oriented(&self) -> bool {
        true
    }
}

impl Service for Echo {
    type Transport = Ended;

    fn name(&self) -> &'static str {
        "memory"
    }

    async fn connect(&self) -> Result<Ended> {
        let mut ends = MemoryTransport::network([SERVER, ME], Duration::from_millis(1)).into_iter();
        let server = ends.next().expect("there are two");
        let mine = ends.next().expect("there are two");
        let _server = Task::spawn(async move {
            while let Ok((from, frame)) = server.receive().await {
                server.send(from, frame).await.expect("it is in memory");
            }
        });
        Ok(Ended { mine, _server })
    }

    fn request(&self, id: u64, operation: Operation) -> Vec<u8> {
        [&id.to_be_bytes()[..], format!("{operation:?}").as_bytes()].concat()
    }

    fn answer(&self, frame: &[u8]) -> Option<(u64, std::result::Result<String, String>)> {
        let (id, text) = frame.split_first_chunk()?;
        let text =
            if self.honest { String::from_utf8_lossy(text).into_owned() } else { "no".into() };
        Some((u64::from_be_bytes(*id), Ok(text)))
    }

    fn expected(&self, operation: Operation) -> String {
        format!("{operation:?}")
    }
}

async fn tried(kind: TrialKind, flaw: Option<Flaw>) -> TrialResult {
    let service = Arc::new(Echo { honest: true });
    let trial = async move { run_trial(&service, kind, Seed(42), Policy::default(), flaw).await };
    tokio::spawn(trial).await.expect("the trial should not panic")
}

const fn calls(ok: u64, failed: u64) -> Calls {
    Calls { requests: ok + failed, ok, failed }
}

#[tokio::test(start_paused = true)]
async fn a_resilient_service_shows_the_expected_flags() {
    let seen = tried(TrialKind::Loss, None).await;
    assert_eq!(seen.error, None);
    assert_eq!((seen.passed, seen.flags), (true, TrialKind::Loss.expected()));
    let [before, during, after] = [calls(5, 0), calls(0, 10), calls(5, 0)];
    assert_eq!(seen.metrics, CallsByPhase { before, during, after });
    // Ten calls with three retries each; all ten are queued and delivered later.
    assert_eq!((seen.retries, seen.queued, seen.delivered, seen.cached), (30, 10, 10, 5));
    let seen = tried(TrialKind::Recovery, None).await;
    let [before, during, after] = [calls(5, 0), calls(0, 5), calls(5, 0)];
    assert_eq!((seen.passed, seen.metrics), (true, CallsByPhase { before, during, after }));
    let seen = tried(TrialKind::Cascade, None).await;
    let [before, during, after] = [calls(6, 0), calls(5, 5), calls(2, 0)];
    assert_eq!((seen.passed, seen.metrics), (true, CallsByPhase { before, during, after }));
}

#[tokio::test(start_paused = true)]
async fn a_result_has_the_time_of_the_loss_and_of_the_recovery() {
    let recovery = |result| {
        serde_json::to_value::<TrialResult>(result).expect("it is plain data")["recovery"].take()
    };
    // A call takes 2 ms. Five writes and five reads come before the cut, and five writes are queued in it.
    let back = serde_json::json!({"lost_at_ms": 20.0, "recovery_ms": 10.0, "attempts": 1});
    assert_eq!(recovery(tried(TrialKind::Recovery, None).await), back);
    // The delivery and five calls fail, with four attempts each.
    let never = serde_json::json!({"lost_at_ms": 20.0, "recovery_ms": null, "attempts": 24});
    assert_eq!(recovery(tried(TrialKind::Recovery, Some(Flaw::NeverReconnects)).await), never);
}

#[tokio::test(start_paused = true)]
async fn lost_requests_depend_only_on_the_seed() {
    for kind in [TrialKind::Intermittent, TrialKind::Partial] {
        let (once, again) = (tried(kind, None).await, tried(kind, None).await);
        assert!(once.passed && once.retries > 0, "{once:?}");
        assert_eq!(once, again);
    }
}

#[tokio::test(start_paused = true)]
async fn each_flaw_fails_its_own_flag() {
    let flags = |seen: TrialResult| {
        assert!(!seen.passed && seen.error.is_some(), "{seen:?}");
        let pairs = seen.flags.named().into_iter().zip(seen.expected.named());
        let wrong: Vec<_> =
            pairs.filter(|(seen, expected)| seen != expected).map(|(seen, _)| seen.0).collect();
        wrong.join(", ")
    };
    let never = tried(TrialKind::Loss, Some(Flaw::NeverReconnects)).await;
    assert_eq!(flags(never), "recovered, data lost");
    assert_eq!(flags(tried(TrialKind::Loss, Some(Flaw::LosesQueued)).await), "data lost");
    assert_eq!(flags(tried(TrialKind::Cascade, Some(Flaw::Couples)).await), "cascading failure");
    assert!(tried(TrialKind::Intermittent, Some(Flaw::Couples)).await.passed);
}

#[tokio::test(start_paused = true)]
async fn many_clients_are_served_while_others_are_cut_off() {
    let seen = tried(TrialKind::ManyClients, None).await;
    assert_eq!(seen.error, None, "{seen:?}");
    let CallsByPhase { before, during, .. } = seen.metrics;
    assert!(before.failed == 0 && during.failed > 0, "{seen:?}");
    assert!(seen.throughput.len() >= 12 && seen.throughput[..12].iter().all(|calls| *calls > 0));
    assert_eq!(seen.throughput.iter().sum::<u64>(), before.ok + during.ok, "{seen:?}");
    assert!(!tried(TrialKind::ManyClients, Some(Flaw::Couples)).await.passed);
}

/// An echo service that keeps the id of each request.
struct KeepsIds(Echo, std::sync::Mutex<Vec<u64>>);

impl Service for KeepsIds {
    type Transport = Ended;

    fn name(&self) -> &'static str {
        "ids"
    }

    async fn connect(&self) -> Result<Ended> {
        self.0.connect().await
    }

    fn request(&self, id: u64, operation: Operation) -> Vec<u8> {
        crate::lock(&self.1).push(id);
        self.0.request(id, operation)
    }

    fn answer(&self, frame: &[u8]) -> Option<(u64, std::result::Result<String, String>)> {
        self.0.answer(frame)
    }

    fn expected(&self, operation: Operation) -> String {
        self.0.expected(operation)
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeated_request_keeps_its_id_and_no_other_has_it() {
    let service = Arc::new(KeepsIds(Echo { honest: true }, std::sync::Mutex::default()));
    let mut clients = Vec::new();
    for _ in 0..2 {
        let end = service.connect().await.expect("it is in memory");
        let transport = Arc::new(FaultyTransport::new(end, Seed(1)));
        transport.set_faults(Direction::From(SERVER), LinkFaults::NONE.loss(Ratio::new(1, 1)));
        let client = Client::new(Arc::clone(&service), Arc::clone(&transport), Policy::default());
        assert!(client.call_or_queue(Operation::Write(1)).await.is_err());
        transport.clear_faults();
        // All four attempts reached the service. The delivery repeats the same request.
        assert_eq!(client.deliver_queued().await, Ok(()));
        clients.push(client);
    }
    let ids = crate::lock(&service.1).clone();
    assert_eq!(ids.len(), 10);
    assert!(ids[..5].iter().all(|id| *id == ids[0]) && ids[5..].iter().all(|id| *id == ids[5]));
    assert_ne!(ids[0], ids[5]);
}

#[tokio::test(start_paused = true)]
async fn wrong_answers_are_no_answers() {
    let service = Arc::new(Echo { honest: false });
    let seen = run_trial(&service, TrialKind::Partial, Seed(1), Policy::default(), None).await;
    assert!(!seen.passed);
    // This is the 16th write of the trial: 3 came before the failure, 10 during it, and 2 on the
    // other connection.
    let why = "not recovered: expected the answer `Write(20016)` and got `no`";
    assert_eq!(seen.error.as_deref(), Some(why));
}

#[tokio::test(start_paused = true)]
async fn a_client_tries_again_keeps_and_remembers() {
    let service = Arc::new(Echo { honest: true });
    let end = service.connect().await.expect("it is in memory");
    let transport = Arc::new(FaultyTransport::new(end, Seed(1)));
    let client = Client::new(service, Arc::clone(&transport), Policy::default());
    assert_eq!(client.call(Operation::Read(1)).await, Ok("Read(1)".to_owned()));
    transport.set_faults(Direction::To(SERVER), LinkFaults::NONE.loss(Ratio::new(1, 1)));
    let refused = client.call_or_queue(Operation::Write(2)).await;
    let silence = "unreachable: no answer within 150 ms";
    assert_eq!(refused.map_err(|refusal| refusal.to_string()), Err(silence.to_owned()));
    assert_eq!(client.cached_answer(Operation::Read(1)), Some("Read(1)".to_owned()));
    assert_eq!(client.cached_answer(Operation::Read(2)), None);
    assert!(client.deliver_queued().await.is_err());
    transport.clear_faults();
    assert_eq!(client.deliver_queued().await, Ok(()));
    assert_eq!(
        client.counters(),
        ClientCounters { retries: 6, queued: 1, delivered: 1, cached: 1 }
    );
}

#[tokio::test(start_paused = true)]
async fn a_report_reads_back_and_its_table_names_what_failed() {
    let tests = vec![
        tried(TrialKind::Loss, None).await,
        tried(TrialKind::Loss, Some(Flaw::LosesQueued)).await,
    ];
    let report = Report::new("20260131_235959".to_owned(), 42, Duration::from_secs(2), tests);
    assert!(!report.passed() && !report.target_met);
    let text = serde_json::to_string(&report).expect("it is plain data");
    let back: Report = serde_json::from_str(&text).expect("it was written above");
    assert_eq!(back, report);
    let table = table(&report);
    assert!(table.contains("resilience: FAILED, 1 of 2 trials, 2.0 s, seed 0x2a\n"), "{table}");
    assert!(table.contains("data lost: 0 of 10 queued operations were delivered\n"), "{table}");
    assert!(table.contains("graceful degradation: 50%, the target of 85% is NOT met\n"), "{table}");
    assert!(table.lines().all(|line| line.len() <= 90), "{table}");
}

#[test]
fn the_tools_server_speaks_json_rpc() {
    let mut tools = Tools::default();
    let mut ask = |line: &str| tools.handle(line.as_bytes());
    let call = |name: &str, arguments: &str| {
        let params = format!(r#"{{"name":"{name}","arguments":{arguments}}}"#);
        format!(r#"{{"jsonrpc":"2.0","id":7,"method":"tools/call","params":{params}}}"#)
    };
    let note = call("remember", r#"{"key":"a","text":"b"}"#);
    for _ in 0..2 {
        let answer = ask(&note).expect("it has an id");
        assert!(answer.contains(r#""text":"a is b, 1 time(s)""#), "{answer}");
    }
    for (line, code) in [
        ("{", -32_700),
        ("[]", -32_600),
        (r#"{"id":1}"#, -32_600),
        (r#"{"jsonrpc":"2.0","id":null,"method":"ping"}"#, -32_600),
        (r#"{"jsonrpc":"2.0","id":1,"method":"fly"}"#, -32_601),
        (&call("fly", "{}"), -32_602),
        (&call("recall", "{}"), -32_602),
        (&call("recall", r#"{"key":1}"#), -32_602),
    ] {
        let answer = ask(line).expect("it is refused");
        assert!(answer.contains(&format!("\"code\":{code}")), "{line}: {answer}");
    }
    assert_eq!(ask(r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#), None);
}

#[tokio::test]
async fn http_serves_only_posts_to_its_path() {
    let server = HttpTools::start().await.expect("there is a loopback");
    let ask = async |head: &str| {
        let mut stream =
            tokio::net::TcpStream::connect(server.address()).await.expect("it listens");
        let text =
            format!("{head}\r\nHost: x\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{{}}");
        stream.write_all(text.as_bytes()).await.expect("it reads");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.expect("it answers");
        answer.split(' ').nth(1).map(str::to_owned)
    };
    assert_eq!(ask("POST /mcp HTTP/1.1").await.as_deref(), Some("200"));
    assert_eq!(ask("GET /mcp HTTP/1.1").await.as_deref(), Some("405"));
    assert_eq!(ask("POST / HTTP/1.1").await.as_deref(), Some("404"));
    assert_eq!(ask("POST /mcp HTTP/1.1\r\nOrigin: http://x").await.as_deref(), Some("403"));
    assert_eq!(ask("nonsense").await.as_deref(), Some("400"));
}
