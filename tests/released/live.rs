//! Programs that use the crate `schism-live`.

use super::stored_texts;
use schism::seed::Ratio;
use schism::{NodeId, Seed};
use schism_live::processes::System;
use schism_live::resilience::{
    Operation, Policy, SERVER, Service, TestedClient, WriteResult, client_trials, table, trials,
};
use schism_live::{
    Direction, FaultyTransport, LineTransport, LinkFaults, MemoryTransport, Transport,
};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

struct CustomTransport(MemoryTransport);

impl Transport for CustomTransport {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> io::Result<()> {
        self.0.send(to, frame).await
    }

    async fn receive(&self) -> io::Result<(NodeId, Vec<u8>)> {
        self.0.receive().await
    }
}

#[tokio::test]
async fn faults_are_injected_into_a_custom_transport() -> io::Result<()> {
    let (from, to) = (NodeId(1), NodeId(2));
    let mut peers = MemoryTransport::network([from, to], Duration::ZERO);
    let net = FaultyTransport::new(CustomTransport(peers.remove(0)), Seed(42));
    net.partition([to]);
    net.send(to, vec![1]).await?;
    net.heal();
    net.set_faults(Direction::To(to), LinkFaults::NONE.loss(Ratio::new(1, 1)));
    net.send(to, vec![2]).await?;
    net.clear_faults();
    net.send(to, vec![3]).await?;
    assert_eq!(peers[0].receive().await?, (from, vec![3]));
    assert_eq!(net.counters().values().sent_while_cut, 1);
    Ok(())
}

#[test]
fn target_files_are_read() {
    let mut files = stored_texts("targets");
    // A file can extend only earlier ones, whose names are shorter.
    files.sort_by_key(|(path, _)| path.as_os_str().len());
    let known: Vec<(&str, &str)> = files
        .iter()
        .map(|(path, text)| {
            (path.file_stem().and_then(|name| name.to_str()).expect("a name"), text.as_str())
        })
        .collect();
    for (name, text) in &known {
        let system = System::parse(text, &known).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(text.contains(&system.description), "{name}");
    }
}

/// These programs need servers and real time, so they are only type-checked.
#[expect(dead_code, reason = "unused functions cost no code generation")]
mod type_checked {
    use super::*;

    struct Server(SocketAddr);

    impl Service for Server {
        type Transport = LineTransport;

        fn name(&self) -> &'static str {
            "server"
        }

        async fn connect(&self) -> io::Result<LineTransport> {
            Ok(LineTransport::new(SERVER, self.0))
        }

        fn request(&self, id: u64, _: Operation) -> Vec<u8> {
            id.to_string().into_bytes()
        }

        fn answer(&self, _: &[u8]) -> Option<(u64, Result<String, String>)> {
            None
        }

        fn expected(&self, operation: Operation) -> String {
            let (Operation::Write(key) | Operation::Read(key)) = operation;
            key.to_string()
        }
    }

    struct Client;

    impl TestedClient for Client {
        async fn write(&self, _: u64) -> WriteResult {
            WriteResult::Stored
        }

        async fn read(&self, number: u64) -> Result<String, String> {
            Ok(number.to_string())
        }

        fn expected(&self, number: u64) -> String {
            number.to_string()
        }
    }

    async fn run_trials(address: SocketAddr, folder: &Path) {
        let report = trials(Server(address), 42, Policy::default()).await;
        report.save(folder).expect("it can be written");
        let report =
            client_trials("ours", address, 42, Duration::from_secs(2), |_| async { Ok(Client) })
                .await;
        assert!(report.passed(), "{}", table(&report));
    }
}
