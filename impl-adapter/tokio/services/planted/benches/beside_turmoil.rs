//! `beside_turmoil schism|turmoil CASES` sends the same generated requests to the service of
//! docs/howto/counters in either simulator, without faults, on one thread.

use schism::check::{Cases, RunVerdict};
use schism::fault::Target;
use schism::schedule::{Action, When};
use schism::spec::counter::{Add, Counter, Op, Total};
use schism::{Nemesis, Schedule};
use schism_tokio::{ClientError, Host, Service, Setup};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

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

fn run_in_schism(cases: &Cases<Service<Counter>>, schedule: &Schedule<Op>) {
    let verdict = cases.judge(schedule);
    assert!(matches!(verdict, RunVerdict::Held), "{verdict:?}");
}

/// Unlike Schism, it neither reads the counters back at the end nor judges the history.
fn run_in_turmoil(seed: u64, schedule: Schedule<Op>) -> turmoil::Result {
    let timing = schedule.timing;
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .min_message_latency(timing.latency)
        .max_message_latency(timing.latency)
        .simulation_duration(Duration::from_secs(60))
        .build();
    let members = ["n1", "n2", "n3"].map(|name| SocketAddr::new(sim.lookup(name), 7000));
    for address in members {
        sim.host(address.ip(), move || async move {
            Ok(for_turmoil::serve(address, &members, "/".as_ref()).await?)
        });
    }
    sim.client("clients", async move {
        let (mut requests, mut last) = (JoinSet::new(), Duration::ZERO);
        for step in schedule.steps {
            let (When::At(at), Action::Request { to: Target::Node(node), op, .. }) =
                (step.when, step.action)
            else {
                return Err("expected only requests to named nodes".into());
            };
            last = Duration::from_micros(at.0);
            requests.spawn(async move {
                sleep(last).await;
                match op {
                    Add(key, amount) => for_turmoil::add(members[node.index()], key, amount).await,
                    Total(key) => for_turmoil::total(members[node.index()], key).await,
                }
            });
        }
        sleep(last + timing.linger).await;
        for answer in requests.join_all().await {
            answer?;
        }
        Ok(())
    });
    sim.run()
}

fn main() -> turmoil::Result {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [simulator, count, ..] = arguments.as_slice() else {
        return Err("expected: beside_turmoil schism|turmoil CASES".into());
    };
    // turmoil has only runtimes with one thread.
    let check = Setup::new().workers(0).check::<Counter>(start, client);
    let cases = check.survives(Nemesis::NONE).linearizable().into_cases()?;
    for seed in 0..count.parse()? {
        let mut schedule = cases.schedule(seed);
        // The clients in turmoil cannot wait for each other's answers.
        schedule.steps.retain(|step| step.when.absolute_time().is_some());
        match simulator.as_str() {
            "schism" => run_in_schism(&cases, &schedule),
            "turmoil" => run_in_turmoil(seed, schedule)?,
            _ => return Err(format!("expected schism or turmoil, found `{simulator}`").into()),
        }
    }
    Ok(())
}
