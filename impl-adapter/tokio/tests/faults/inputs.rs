//! Bugs of tokio services that need two inputs at once, or a lost reply.

use schism::NodeId;
use schism::check::RunVerdict;
use schism::spec::kv::{Answer, Get, Op, Put, PutGet};
use schism_tokio::{ClientError, Host, Setup};
use std::collections::BTreeMap;
use std::io::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Duration, timeout};

/// Writes a key at node 1, or only reads it if the value is 0.
async fn call(key: u64, value: u64) -> Result<u64> {
    let mut stream = TcpStream::connect(("n1", 80)).await?;
    stream.write_u128(u128::from(key) << 64 | u128::from(value)).await?;
    timeout(Duration::from_millis(300), stream.read_u64()).await?
}

/// Handles requests in batches. In the mode `lossy`, it stores only the first write of each.
async fn serve(host: Host) -> Result<()> {
    let listener = TcpListener::bind((host.address(), 80)).await?;
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let sender = sender.clone();
            tokio::spawn(async move {
                if let (Ok(key), Ok(value)) = (stream.read_u64().await, stream.read_u64().await) {
                    _ = sender.send((stream, key, value));
                }
            });
        }
    });
    let is_lossy = host.env("MODE").unwrap_or_default() == "lossy";
    let (mut data, mut batch) = (BTreeMap::new(), Vec::new());
    while receiver.recv_many(&mut batch, 16).await > 0 {
        for (index, (mut stream, key, value)) in batch.drain(..).enumerate() {
            data.extend((value != 0 && (index == 0 || !is_lossy)).then_some((key, value)));
            _ = stream.write_u64(data.get(&key).copied().unwrap_or(0)).await;
        }
    }
    Ok(())
}

/// In the mode `repeats`, it sends a write again after an error.
async fn client(host: Host, op: Op) -> std::result::Result<Answer, ClientError> {
    Ok(Answer(match op {
        Put(key, value) => match call(key, value).await {
            Err(_) if host.env("MODE").unwrap_or_default() == "repeats" => {
                tokio::time::sleep(Duration::from_millis(200)).await;
                call(key, value).await.map(|_| None)?
            }
            result => result.map(|_| None)?,
        },
        Get(key) => Some(call(key, 0).await?).filter(|value| *value != 0),
    }))
}

/// Checks that these steps break the mode, but not the correct service.
#[track_caller]
fn assert_breaks(mode: &str, steps: &str) {
    let [broken, correct] = [mode, "correct"].map(|mode| {
        let setup = Setup::new().env("MODE", mode).workers(0).without_clients(NodeId(1));
        let check = setup.check::<PutGet>(serve, client).nodes(3).linearizable();
        check.subject.run_and_judge(&format!("nodes 3 {steps}").parse().expect(steps)).1
    });
    assert!(matches!(broken, RunVerdict::Broken(_)), "{steps}: {broken:?}");
    assert!(matches!(correct, RunVerdict::Held), "{steps}: {correct:?}");
}

#[test]
fn requests_are_ready_together() {
    let puts = "@100ms c0 -> n2 put k1 1; @101ms c1 -> n3 put k2 2";
    assert_breaks("lossy", &format!("; @0ms wake n1 late by 2ms for 1s; {puts}"));
    assert_breaks("lossy", &format!("survives pauses; @50ms pause n1; {puts}; @200ms resume n1"));
}

#[test]
fn a_write_that_is_repeated_after_a_lost_reply_overwrites_a_later_one() {
    for (claim, loss) in [("link-resets", "reset"), ("partitions", "cut for 10s")] {
        let steps = format!(
            "survives {claim}; @0ms intercept the 1st reply and {loss}; @10ms c0 -> n2 put k1 1
            @50ms c1 -> n3 get k1; @100ms c1 -> n3 put k1 2; @900ms c1 -> n3 get k1"
        );
        assert_breaks("repeats", &steps);
    }
}
