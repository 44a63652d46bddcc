//! The target `database-client`: servers that keep all data in a database. It measures what a failing
//! dependency costs the clients of a service.

use schism::history::Outcome;
use schism::spec::kv::{Op, PutGet};
use schism::{Event, Io, Nemesis, Node, NodeId, RequestId, check};
use schism_commands::Cli;
use schism_core::dependency::{Call, dependency};
use schism_core::fault::FaultKind;
use std::collections::BTreeMap;
use std::time::Duration;

/// Adds the target to a command line.
pub(crate) fn register(cli: Cli) -> Cli {
    let claim = Nemesis::new().dependency_faults().partitions().loss().delays().doubles();
    let claim = claim
        .only_of("database", FaultKind::Crashes)
        .only_of("database", FaultKind::PowerLoss)
        .only_of("database", FaultKind::Pauses);
    let boot = dependency(PutGet).named("database").of(|_| Server::default());
    let about = "2 servers that keep their data in one database";
    cli.check("database-client", about, check(boot).survives(claim).linearizable())
}

/// The node that is the database.
const DATABASE: NodeId = NodeId(1);

/// A server repeats a request to the database after this time without an answer.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A server. It answers a client when the database has carried out the operation.
#[derive(Default)]
struct Server {
    /// The operations without an answer, by the idempotency key of their requests to the database.
    open: BTreeMap<u64, (RequestId, Op)>,
}

impl Server {
    fn request(&self, key: u64, io: &mut Io<Server>) {
        if let Some((_, op)) = self.open.get(&key) {
            io.send(DATABASE, Call::Request { key, op: *op });
            io.after(RETRY_INTERVAL, key);
        }
    }
}

impl Node for Server {
    type Spec = PutGet;
    type Message = Call<PutGet>;
    type Timer = u64;
    type View = usize;

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Server>, io: &mut Io<Server>) {
        match event {
            Event::Request { id, op } => {
                let key = id.into();
                self.open.insert(key, (id, op));
                self.request(key, io);
            }
            Event::Timer(key) => self.request(key, io),
            Event::Message { body: Call::Answer { key, outcome: Outcome::Ok(value) }, .. } => {
                if let Some((id, _)) = self.open.remove(&key) {
                    io.ok(id, value);
                }
            }
            // An earlier attempt may have succeeded, so a refusal is no answer for the client.
            _ => {}
        }
    }

    /// Number of operations without an answer.
    fn view(&self) -> usize {
        self.open.len()
    }
}
