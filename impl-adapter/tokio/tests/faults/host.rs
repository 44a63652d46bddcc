//! Each fault of the operating system, on a gateway that handles its errors and on one that does not.

use schism::NodeId;
use schism::check::RunVerdict;
use schism::spec::kv::{Answer, Get, Op, Put, PutGet};
use schism_tokio::{ClientError, Host, Setup};
use std::collections::BTreeMap;
use std::io::{Error, ErrorKind, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Duration, sleep, timeout};

/// Writes a key, or only reads it if the value is 0. Returns its value.
async fn call(server: &str, key: u64, value: u64) -> Result<u64> {
    let mut stream = TcpStream::connect((server, 80)).await?;
    stream.write_u128(u128::from(key) << 64 | u128::from(value)).await?;
    stream.read_u64().await
}

/// Node 1 stores the data, and node 2 forwards requests to it.
async fn serve(host: Host) -> Result<()> {
    let listener = TcpListener::bind((host.address(), 80)).await?;
    let (mode, mut data) = (host.env("MODE").unwrap_or_default(), BTreeMap::new());
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            sleep(Duration::from_millis(50)).await;
            continue;
        };
        let (Ok(key), Ok(value)) = (stream.read_u64().await, stream.read_u64().await) else {
            continue;
        };
        let result = if host.id() == NodeId(1) {
            data.extend((value != 0).then_some((key, value)));
            Ok(data.get(&key).copied().unwrap_or(0))
        } else {
            forward(key, value).await
        };
        match (result, &*mode) {
            (Ok(value), _) => _ = stream.write_u64(value).await,
            (Err(error), "careless") => {
                println!("WARN {error}");
                _ = stream.write_u64(value).await;
            }
            (Err(error), "exits") => return Err(error),
            (Err(error), "panics") => _ = tokio::spawn(async move { panic!("{error}") }),
            _ => {}
        }
    }
}

async fn forward(key: u64, value: u64) -> Result<u64> {
    let mut buffer: Vec<u8> = Vec::new();
    buffer.try_reserve(64 << 20).map_err(|_| Error::from(ErrorKind::OutOfMemory))?;
    drop(std::hint::black_box(buffer));
    timeout(Duration::from_millis(300), call("n1", key, value)).await?
}

async fn client(host: Host, op: Op) -> std::result::Result<Answer, ClientError> {
    Ok(Answer(match op {
        Put(key, value) => call(&host.name(), key, value).await.map(|_| None)?,
        Get(key) => Some(call(&host.name(), key, 0).await?).filter(|value| *value != 0),
    }))
}

/// Runs these steps and a write at 500 ms. Checks that all take effect, and that the run has a failure
/// with this text, or none.
#[track_caller]
fn assert_run(mode: &str, claim: &str, steps: &str, failure: Option<&str>) {
    let setup = Setup::new().env("MODE", mode).workers(0).without_clients(NodeId(1));
    let check = setup.check::<PutGet>(serve, client).nodes(2).linearizable();
    let puts = "@0ms c0 -> n2 put k1 1; @500ms c0 -> n2 put k1 2";
    let text = format!("nodes 2 survives disturbances {claim}; {puts}; {steps}");
    let (trace, verdict) = check.subject.run_and_judge(&text.parse().expect(&text));
    let record = format!("{mode}, {steps}: {verdict:?} {:?}", trace.steps);
    match (verdict, failure) {
        (RunVerdict::Held, None) => {
            assert!(trace.steps.iter().all(|step| step.took_effect), "{record}");
        }
        (RunVerdict::Broken(_), Some(text)) => assert!(record.contains(text), "{record}"),
        _ => panic!("{record}"),
    }
}

#[test]
fn each_fault_causes_its_error() {
    for (steps, error) in [
        ("@100ms disturb n2 lookups-fail", "Temporary failure"),
        ("@100ms disturb n2 lookups-slow 400", "timed out"),
        ("@100ms disturb n1 new-address; @+0ms disturb n2 lookups-stale", "timed out"),
        ("@100ms disturb n1 refuse-connections", "Connection refused"),
        ("@512ms disturb n1 reset-connections", "Connection reset"),
        ("@100ms disturb n2 open-files 87", "Too many open files"),
        ("@100ms disturb n2 memory 95", "out of memory"),
        ("@100ms disturb n2 memory-mb 60", "out of memory"),
        ("@100ms disturb n2 memory-mb 70; @+0ms disturb n2 memory-leak 25", "out of memory"),
    ] {
        assert_run("careless", "", steps, Some("lost acknowledged write"));
        assert_run("correct", "", steps, None);
        assert_run("panics", "", steps, Some(error));
    }
}

#[test]
fn the_reset_of_a_link_hits_a_request_in_transit() {
    let reset = "@512ms reset n1 -- n2";
    assert_run("careless", "link-resets", reset, Some("lost acknowledged write"));
    assert_run("correct", "link-resets", reset, None);
    assert_run("panics", "link-resets", reset, Some("Connection reset"));
}

#[test]
fn a_mild_or_past_fault_causes_no_error() {
    for steps in [
        "@100ms disturb n2 lookups-slow 200",
        "@100ms disturb n1 new-address; @+0ms disturb n2 new-address",
        "@100ms disturb n2 descriptors 20",
        "@100ms disturb n2 memory-mb 70",
        "@100ms disturb n2 memory-mb 1 for 100ms",
    ] {
        assert_run("panics", "", steps, None);
    }
}

#[test]
fn a_claim_excuses_the_panic_of_a_task_and_a_limit_excuses_an_exit() {
    let (lookups, memory) = ("@100ms disturb n2 lookups-fail", "@100ms disturb n2 memory-mb 1");
    assert_run("panics", "task-panics", lookups, None);
    assert_run("exits", "task-panics", lookups, Some("status 1"));
    assert_run("exits", "", memory, None);
}
