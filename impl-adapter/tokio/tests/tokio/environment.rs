//! Tests what a node sees of clocks, threads and randomness, and what it can report.

use crate::{forever, lines, program, run, sleep};
use schism::fact::{Fact, MemberFact};
use schism_tokio::Host;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::io::Read;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime};

#[test]
fn a_jump_moves_only_the_wall_clock() {
    let check = program(async |_| {
        let (start, date) = (Instant::now(), SystemTime::now());
        sleep(2000).await;
        std::thread::sleep(Duration::from_secs(1));
        while start.elapsed() < Duration::from_millis(3050) {}
        println!("{} {}", start.elapsed().as_secs(), date.elapsed().unwrap().as_secs());
        forever().await;
    });
    assert_eq!(
        lines(&check, "nodes 1 quiet survives hurry; @1s hurry n1 60s; @4s heal"),
        ["n1 3 63"]
    );
}

#[test]
fn each_life_has_fresh_statics_and_its_own_random_numbers() {
    static STARTS: AtomicU64 = AtomicU64::new(0);
    STARTS.store(9, Relaxed);
    let check = program(async |_| {
        assert_eq!(STARTS.fetch_add(1, Relaxed), 0);
        let mut bytes = [0; 9];
        std::fs::File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
        println!("{bytes:?}\n{}", RandomState::new().hash_one(0));
        forever().await;
    });
    let schedule = "nodes 2 quiet survives crashes; @1s crash n1";
    let first = lines(&check, schedule);
    assert_eq!(first.iter().map(|line| &line[3..]).collect::<BTreeSet<_>>().len(), 6);
    assert_eq!(first, lines(&check, schedule));
}

#[test]
fn the_seed_decides_the_order_of_threads() {
    let check = program(async |_| {
        std::thread::scope(|scope| (0..3).for_each(|id| _ = scope.spawn(move || println!("{id}"))));
        forever().await;
    });
    let orders: BTreeSet<_> =
        (1..=40).map(|seed| lines(&check, &format!("nodes 1 seed {seed}"))).collect();
    assert_eq!(orders.len(), 6);
}

#[test]
fn a_node_reports_its_state_and_takes_disturbances() {
    static QUEUE: AtomicU64 = AtomicU64::new(0);
    let check = program(async |host: Host| {
        host.record_member_fact(MemberFact::Joined { generation: 4 });
        host.on_disturbance("flood", |length| QUEUE.store(length, Relaxed));
        host.after_each_event(move || {
            host.gauge("queue", QUEUE.load(Relaxed));
            host.set_state(&[QUEUE.load(Relaxed)]);
        });
        forever().await;
    });
    let trace = run(
        &check,
        "nodes 1 quiet survives disturbances; @1s disturb n1 flood 17; @2s disturb n1 other 1",
    );
    let last = &trace.views.last().unwrap().view;
    assert_eq!((trace.views[0].view.gauges["queue"], last.gauges["queue"]), (0, 17));
    assert_eq!(last.state[0], 17);
    assert_eq!(trace.facts[0].fact, Fact::Member(MemberFact::Joined { generation: 4 }));
    assert!(trace.steps[0].took_effect && !trace.steps[1].took_effect);
}

#[test]
fn a_timer_descriptor_and_the_processor_s_counter_follow_virtual_time() {
    use rustix::time::*;
    let check = program(async |_| {
        let counter = quanta::Clock::new();
        let timer = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::empty()).unwrap();
        let period = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
        let setting = Itimerspec { it_interval: period, it_value: period };
        timerfd_settime(&timer, TimerfdTimerFlags::empty(), &setting).unwrap();
        let (start, mut timer, mut count) = (counter.now(), std::fs::File::from(timer), [0; 8]);
        sleep(320).await;
        for _ in 0..2 {
            timer.read_exact(&mut count).unwrap();
            println!("{} {:.1}", count[0], (counter.now() - start).as_secs_f64());
        }
        forever().await;
    });
    assert_eq!(lines(&check, "nodes 1 quiet; @2s heal"), ["n1 3 0.3", "n1 1 0.4"]);
}

#[test]
fn a_batch_of_datagrams_arrives_one_by_one() {
    use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, sendmmsg};
    let check = program(async |host: Host| {
        let socket = std::net::UdpSocket::bind((host.address(), 7000)).unwrap();
        socket.connect((host.address(), 7000)).unwrap();
        let data = ["a", "bcd"].map(|text| [std::io::IoSlice::new(text.as_bytes())]);
        let [mut first, mut second] = [(); 2].map(|()| SendAncillaryBuffer::default());
        let mut batch = [MMsgHdr::new(&data[0], &mut first), MMsgHdr::new(&data[1], &mut second)];
        assert_eq!(sendmmsg(&socket, &mut batch, SendFlags::empty()), Ok(2));
        for message in &batch {
            println!("{} {}", message.bytes_sent(), socket.recv(&mut [0; 9]).unwrap());
        }
        forever().await;
    });
    assert_eq!(lines(&check, "nodes 1 quiet"), ["n1 1 1", "n1 3 3"]);
}
