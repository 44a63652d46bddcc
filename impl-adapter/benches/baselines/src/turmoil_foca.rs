//! Runs foca over turmoil's simulated UDP, with one task for each host, and prints its CPU time.

mod foca_member;

use cpu_time::ProcessTime;
use foca_member::{Effects, FIRST, new_member};
use schism_baselines::{Random, arguments};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use turmoil::net::UdpSocket;

const PORT: u16 = 7_000;
static MESSAGES: AtomicU64 = AtomicU64::new(0);

async fn run_member(at: u16, addresses: Rc<[IpAddr]>) -> turmoil::Result {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let mut member = new_member(at, addresses.len() as u16, at.into());
    let mut join = Instant::now() + Duration::from_micros(Random(at.into()).below(1_000_000));
    let (mut timers, mut timer_count) = (BTreeMap::new(), 0_u64);
    let (mut effects, mut buffer) = (Effects::default(), [0; 2_048]);
    loop {
        let next = timers.keys().next().map(|(time, _)| *time);
        // The library returns errors for outdated messages and timers, which are normal here.
        tokio::select! {
            biased;
            received = socket.recv_from(&mut buffer) => {
                MESSAGES.fetch_add(1, Relaxed);
                let _ = member.handle_data(&buffer[..received?.0], &mut effects);
            }
            () = sleep_until(join), if at > 0 && member.num_members() == 0 => {
                join = Instant::now() + Duration::from_secs(1);
                member.announce(FIRST, &mut effects)?;
            }
            () = sleep_until(next.unwrap_or(join)), if next.is_some() => {
                let (_, timer) = timers.pop_first().expect("one is due");
                let _ = member.handle_timer(timer, &mut effects);
            }
        }
        for (to, bytes) in effects.messages.drain(..) {
            socket.try_send_to(&bytes, (addresses[usize::from(to)], PORT))?;
        }
        for (timer, delay) in effects.timers.drain(..) {
            timer_count += 1;
            timers.insert((Instant::now() + delay, timer_count), timer);
        }
    }
}

fn main() -> turmoil::Result {
    let [size, seconds, tick] = arguments("turmoil-foca NODES SECONDS TICK_MS");
    let start = ProcessTime::now();
    let mut simulation = turmoil::Builder::new()
        .simulation_duration(Duration::from_secs(seconds + 1))
        .tick_duration(Duration::from_millis(tick))
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(10))
        .udp_capacity(100_000)
        .fail_rate(0.05)
        .repair_rate(1.0)
        .rng_seed(7)
        .build();
    let addresses: Rc<[IpAddr]> = (0..size).map(|at| simulation.lookup(format!("n{at}"))).collect();
    for at in 0..u16::try_from(size)? {
        let addresses = addresses.clone();
        simulation.host(format!("n{at}"), move || run_member(at, addresses.clone()));
    }
    for _ in 0..seconds * 1_000 / tick {
        simulation.step()?;
    }
    println!("messages={} cpu_s={:.6}", MESSAGES.load(Relaxed), start.elapsed().as_secs_f64());
    Ok(())
}
