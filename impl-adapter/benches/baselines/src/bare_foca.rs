//! Runs foca in a minimal simulation, and prints its CPU time. All nodes join in the first second,
//! one message in twenty is lost, and one node in ten crashes halfway.

mod foca_member;

use cpu_time::ProcessTime;
use foca::Timer;
use foca_member::{Effects, FIRST, Id, new_member};
use rand::rngs::SmallRng;
use rand::{Rng, RngExt, SeedableRng};
use schism_baselines::{Queue, arguments};

const SECOND: u64 = 1_000_000;

enum Event {
    Message(Box<[u8]>),
    Timer(Timer<Id>),
    Join,
    Crash,
}

fn main() {
    let [size, seconds, seed] = arguments("bare-foca NODES SECONDS SEED");
    let size = u16::try_from(size).expect("addresses have 16 bits");
    let start = ProcessTime::now();
    let mut random = SmallRng::seed_from_u64(seed);
    let mut nodes: Vec<_> =
        (0..size).map(|at| Some(new_member(at, size, seed ^ random.next_u64()))).collect();
    let mut queue = Queue::default();
    for at in 1..size {
        queue.after(random.random_range(0..SECOND), (at, Event::Join));
    }
    for at in size - (size / 10).max(1)..size {
        queue.after(seconds * SECOND / 2, (at, Event::Crash));
    }
    let (mut effects, mut events) = (Effects::default(), 0_u64);
    while let Some((at, event)) = queue.pop().filter(|_| queue.now <= seconds * SECOND) {
        events += 1;
        let Some(node) = &mut nodes[usize::from(at)] else { continue };
        // The library returns errors for outdated messages and timers, which are normal here.
        match event {
            Event::Message(bytes) => _ = node.handle_data(&bytes, &mut effects),
            Event::Timer(timer) => _ = node.handle_timer(timer, &mut effects),
            Event::Join if node.num_members() > 0 => {}
            Event::Join => {
                node.announce(FIRST, &mut effects).expect("it fits into a packet");
                queue.after(SECOND, (at, Event::Join));
            }
            Event::Crash => nodes[usize::from(at)] = None,
        }
        for (to, bytes) in effects.messages.drain(..) {
            if random.random_range(0..1_000_u32) >= 50 {
                queue.after(random.random_range(1_000..10_000), (to, Event::Message(bytes)));
            }
        }
        for (timer, delay) in effects.timers.drain(..) {
            queue.after(delay.as_micros() as u64, (at, Event::Timer(timer)));
        }
    }
    println!("events={events} cpu_s={:.6}", start.elapsed().as_secs_f64());
}
