//! `beside_turmoil schism|turmoil GAP CASES` runs the same cases on the service of docs/howto/counters in
//! either simulator, on one thread. `GAP` is the time between two operations, in milliseconds.

use planned::plan::{CLIENT_TIMEOUT, Counts, KEYS, LATENCY, Plan, Step};
use schism::spec::counter::{Add, Counter, Op, Total};
use schism_tokio::{ClientError, Host, Setup};
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::spawn_local;
use tokio::time::timeout;
use turmoil::Sim;

#[path = "../../../../benches/planned.rs"]
mod planned;

include!(concat!(env!("OUT_DIR"), "/unchanged.rs"));
include!(concat!(env!("OUT_DIR"), "/for_turmoil.rs"));

async fn start(host: Host) -> std::io::Result<()> {
    let address = |node| (host.address_of(node), 7000).into();
    let members: Vec<_> = host.nodes().into_iter().map(address).collect();
    unchanged::serve(address(host.id()), &members, &host.folder()).await
}

async fn client(host: Host, op: Op) -> Result<u64, ClientError> {
    let member = (host.address(), 7000).into();
    match op {
        Add(key, amount) => Ok(unchanged::add(member, key, amount).await?),
        Total(key) => Ok(unchanged::total(member, key).await?),
    }
}

/// The client on a host of turmoil. As in Schism, it runs beside the member that it asks, and crashes with it.
#[derive(Default)]
struct Client {
    requests: RefCell<Option<UnboundedSender<Op>>>,
    acknowledged: Cell<u64>,
}

impl Client {
    fn start(self: Rc<Self>, member: SocketAddr) {
        let (sender, mut requests) = unbounded_channel();
        self.requests.replace(Some(sender));
        spawn_local(async move {
            while let Some(op) = requests.recv().await {
                spawn_local(self.clone().ask(member, op));
            }
        });
    }

    async fn ask(self: Rc<Self>, member: SocketAddr, op: Op) {
        let answer = timeout(Duration::from_millis(CLIENT_TIMEOUT), async {
            match op {
                Add(key, amount) => for_turmoil::add(member, key, amount).await,
                Total(key) => for_turmoil::total(member, key).await,
            }
        });
        if let Ok(Ok(_)) = answer.await {
            self.acknowledged.set(self.acknowledged.get() + 1);
        }
    }

    fn send(&self, op: Op) {
        // A host that is down refuses the request.
        let _ = self.requests.borrow().as_ref().map(|requests| requests.send(op));
    }
}

const HOSTS: [&str; 3] = ["n1", "n2", "n3"];

fn run_until(sim: &mut Sim<'_>, milliseconds: u64) -> turmoil::Result {
    while sim.elapsed() < Duration::from_millis(milliseconds) {
        sim.step()?;
    }
    Ok(())
}

fn run_in_turmoil(plan: Plan, seed: u64, counts: &mut Counts) -> turmoil::Result {
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .min_message_latency(Duration::from_millis(LATENCY))
        .max_message_latency(Duration::from_millis(LATENCY))
        .simulation_duration(Duration::MAX)
        .build();
    let members = HOSTS.map(|name| SocketAddr::new(sim.lookup(name), 7000));
    let clients: [Rc<Client>; 3] = Default::default();
    for (address, client) in members.into_iter().zip(clients.clone()) {
        sim.host(address.ip(), move || {
            let client = client.clone();
            async move {
                client.start(address);
                Ok(for_turmoil::serve(address, &members, "/".as_ref()).await?)
            }
        });
    }
    let others = |node: usize| HOSTS.into_iter().filter(move |other| *other != HOSTS[node]);
    // The service reports no entries, so Schism reads the key of the last write, too.
    let (steps, end) = plan.with_ending(seed, 0..=KEYS);
    for (at, step) in steps {
        run_until(&mut sim, at)?;
        counts.add_step(step);
        match step {
            Step::Write { node, key, value } => clients[node].send(Add(key, value)),
            Step::Read { node, key } => clients[node].send(Total(key)),
            Step::Isolate(node) => others(node).for_each(|other| sim.partition(HOSTS[node], other)),
            Step::Cut(from, to) => sim.partition_oneway(HOSTS[from], HOSTS[to]),
            Step::Heal => (0..3).for_each(|node| sim.repair(HOSTS[node], HOSTS[(node + 1) % 3])),
            Step::Crash(node) => sim.crash(HOSTS[node]),
            Step::Restart(node) => sim.bounce(HOSTS[node]),
        }
    }
    run_until(&mut sim, end)?;
    counts.acknowledged += clients.iter().map(|client| client.acknowledged.get()).sum::<u64>();
    Ok(())
}

fn main() -> turmoil::Result {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [simulator, gap, cases, ..] = arguments.as_slice() else {
        return Err("expected: beside_turmoil schism|turmoil GAP CASES".into());
    };
    let (plan, cases) = (Plan { nodes: HOSTS.len(), gap: gap.parse()? }, cases.parse()?);
    let mut counts = Counts { cases, ..Counts::default() };
    match simulator.as_str() {
        "schism" => {
            // turmoil has only runtimes with one thread.
            let check = Setup::new().workers(0).check::<Counter>(start, client);
            // turmoil does not count its packets.
            counts = Counts { messages: 0, ..planned::run(check, plan, cases, Add, Total) };
        }
        "turmoil" => (0..cases).try_for_each(|seed| run_in_turmoil(plan, seed, &mut counts))?,
        _ => return Err(format!("expected schism or turmoil, found `{simulator}`").into()),
    }
    println!("{counts}");
    Ok(())
}
