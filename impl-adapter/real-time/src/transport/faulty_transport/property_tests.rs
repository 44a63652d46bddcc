//! Property tests of [`FaultyTransport`]: random faults and frames on tokio's paused clock. A
//! failure prints the seed that shows it.

use crate::{Direction, FaultyTransport, LinkFaults, MemoryTransport, PartitionState, Transport};
use schism::seed::{Draws, Ratio};
use schism::{NodeId, Seed};
use std::num::NonZeroU64;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);
const C: NodeId = NodeId(3);
const LATENCY: Duration = Duration::from_millis(1);
const SILENCE: Duration = Duration::from_secs(90);
/// Number of random cases per test.
const DRAWS: u64 = 40;

fn draws() -> impl Iterator<Item = (u64, Draws)> {
    (0..DRAWS).map(|seed| (seed, Seed(seed).fork_by_hash("laws").draws()))
}

/// The wrapped endpoint of A, and those of B and C.
fn three(seed: u64) -> (FaultyTransport<MemoryTransport>, MemoryTransport, MemoryTransport) {
    let mut ends = MemoryTransport::network([A, B, C], LATENCY).into_iter();
    let mut end = || ends.next().expect("there are three");
    (FaultyTransport::new(end(), Seed(seed)), end(), end())
}

/// Sends frames of these lengths (at least 2), each beginning with its number.
async fn send(end: &impl Transport, to: NodeId, lengths: &[usize]) {
    for (number, length) in lengths.iter().enumerate() {
        let mut frame = vec![0; (*length).max(2)];
        frame[..2].copy_from_slice(&(number as u16).to_le_bytes());
        end.send(to, frame).await.expect("nobody is told of what is lost in memory");
    }
}

/// The numbers of all frames that arrive until nothing comes for a while, each with its time.
async fn all(end: &impl Transport, since: Instant) -> Vec<(usize, Duration)> {
    let mut frames = Vec::new();
    while let Ok(received) = timeout(SILENCE, end.receive()).await {
        let (_, frame) = received.expect("it is open");
        frames.push((usize::from(u16::from_le_bytes([frame[0], frame[1]])), since.elapsed()));
    }
    frames
}

fn numbers(frames: &[(usize, Duration)]) -> Vec<usize> {
    frames.iter().map(|(number, _)| *number).collect()
}

fn share(draws: &mut Draws) -> Ratio {
    Ratio::new(draws.below(60), 100)
}

fn trouble(draws: &mut Draws) -> LinkFaults {
    let late = |draws: &mut Draws| Duration::from_millis(draws.below(40));
    let (least, more) = (late(draws), late(draws));
    let mut trouble = LinkFaults::NONE.loss(share(draws)).duplicate(share(draws));
    if draws.below(2) == 0 {
        trouble = trouble.delay(least..=least + more);
    }
    if draws.below(2) == 0 {
        trouble = trouble.reorder(share(draws), late(draws));
    }
    if draws.below(2) == 0 {
        let rate = NonZeroU64::new(draws.between(500, 50_000)).expect("it is more than zero");
        trouble = trouble.bandwidth(rate);
    }
    trouble
}

#[tokio::test(start_paused = true)]
async fn faults_affect_only_their_direction_and_depend_on_the_seed() {
    for (seed, mut draws) in draws() {
        let trouble = trouble(&mut draws);
        let lengths: Vec<usize> = (0..50).map(|_| draws.between(2, 400) as usize).collect();
        let mut fates = Vec::new();
        for _ in 0..2 {
            let (a, b, c) = three(seed);
            a.set_faults(Direction::To(B), trouble.clone());
            let began = Instant::now();
            send(&a, B, &lengths).await;
            send(&a, C, &lengths).await;
            send(&b, A, &lengths).await;
            let whole: Vec<_> = (0..lengths.len()).map(|number| (number, LATENCY)).collect();
            assert_eq!(all(&c, began).await, whole, "draw {seed}: to another");
            assert_eq!(numbers(&all(&a, began).await), numbers(&whole), "draw {seed}: back");
            fates.push(all(&b, began).await);
        }
        // Compare only the order of arrival: each run has its own clock, and timers are rounded up
        // to 1 ms.
        assert_eq!(numbers(&fates[0]), numbers(&fates[1]), "draw {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_frame_is_lost_or_comes_once_or_twice_and_all_are_counted() {
    for (seed, mut draws) in draws() {
        let (a, b, _c) = three(seed);
        a.set_faults(Direction::To(B), trouble(&mut draws));
        let lengths = vec![20; 100];
        send(&a, B, &lengths).await;
        let got = numbers(&all(&b, Instant::now()).await);
        let times = |number| got.iter().filter(|other| **other == number).count();
        let [lost, once, twice] = [0, 1, 2].map(|n| (0..100).filter(|i| times(*i) == n).count());
        assert_eq!(lost + once + twice, 100, "draw {seed}: {got:?}");
        let figures = a.counters().values();
        assert_eq!(figures.lost, lost as u64, "draw {seed}");
        assert_eq!((figures.requests, figures.failed), ([100, 0, 0], 0), "draw {seed}");
        assert!(figures.queued >= 2 * twice as u64, "draw {seed}: each double waited");
    }
}

#[tokio::test(start_paused = true)]
async fn no_more_than_its_bandwidth_passes_a_narrow_way_and_no_less() {
    for (seed, mut draws) in draws() {
        let (a, b, _c) = three(seed);
        let rate = NonZeroU64::new(draws.between(500, 50_000)).expect("it is more than zero");
        a.set_faults(Direction::To(B), LinkFaults::NONE.bandwidth(rate));
        let lengths: Vec<usize> = (0..50).map(|_| draws.between(2, 400) as usize).collect();
        let began = Instant::now();
        send(&a, B, &lengths).await;
        let got = all(&b, began).await;
        assert_eq!(numbers(&got), (0..50).collect::<Vec<_>>(), "draw {seed}: in order");
        let mut bytes = 0;
        for (number, at) in got {
            bytes += lengths[number] as u64;
            let takes = Duration::from_nanos(bytes * 1_000_000_000 / rate) + LATENCY;
            // Timers are rounded up to 1 ms, and each frame waits for two.
            let latest = takes + Duration::from_millis(2);
            assert!(takes <= at + Duration::from_nanos(50) && at <= latest, "draw {seed}: {at:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn frames_above_the_rate_wait_or_are_lost() {
    for (seed, mut draws) in draws() {
        let (a, b, _c) = three(seed);
        let (rate, queue) = (draws.between(1, 20) as u32, draws.below(30) as u32);
        a.set_faults(Direction::To(B), LinkFaults::NONE.frame_rate(rate, Some(queue)));
        let began = Instant::now();
        send(&a, B, &[10; 50]).await;
        let got = all(&b, began).await;
        // One frame is being transmitted and `queue` others wait.
        let left = (queue as usize + 1).min(50);
        assert_eq!(numbers(&got), (0..left).collect::<Vec<_>>(), "draw {seed}");
        for (number, at) in got {
            let takes = Duration::from_secs(1) / rate * (number as u32 + 1) + LATENCY;
            assert!(takes <= at && at <= takes + Duration::from_millis(2), "draw {seed}: {at:?}");
        }
        assert_eq!(a.counters().values().lost, 50 - left as u64, "draw {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn reordered_frames_are_overtaken_by_one_frame_at_the_given_rate() {
    let (mut aside, mut all_of) = (0, 0);
    for (seed, _) in draws() {
        let (a, b, _c) = three(seed);
        a.set_faults(Direction::To(B), LinkFaults::NONE.reorder(Ratio::new(1, 4), SILENCE / 2));
        let began = Instant::now();
        send(&a, B, &[10; 100]).await;
        let got = numbers(&all(&b, began).await);
        assert_eq!(got.len(), 100, "draw {seed}");
        let place = |number: usize| got.iter().position(|other| *other == number);
        for number in 0..99 {
            let by = (number + 1..100).filter(|later| place(*later) < place(number)).count();
            assert!(by <= 1, "draw {seed}: {number} was overtaken by {by} in {got:?}");
            aside += by;
        }
        all_of += 99;
    }
    let percent = aside * 100 / all_of;
    assert!((21..=29).contains(&percent), "25 of 100 are expected: {percent}");
}

#[tokio::test(start_paused = true)]
async fn a_wrapper_is_idle_again_after_all_faults() {
    for (seed, mut draws) in draws() {
        let (a, b, _c) = three(seed);
        for _ in 0..draws.between(1, 6) {
            let ways = [Direction::To(B), Direction::From(B), Direction::To(C), Direction::From(C)];
            let way = *draws.pick(&ways).expect("there are four");
            match draws.below(3) {
                0 => a.cut(way),
                1 => a.partition([way.peer()]),
                _ => a.set_faults(way, trouble(&mut draws)),
            }
            send(&a, B, &[10; 5]).await;
            send(&b, A, &[10; 5]).await;
        }
        let cut = Direction::both(B).into_iter().chain(Direction::both(C)).any(|way| a.is_cut(way));
        assert_eq!(a.state() == PartitionState::Partitioned, cut, "draw {seed}");
        a.heal();
        a.clear_faults();
        assert_eq!(
            a.state(),
            if cut { PartitionState::Recovering } else { PartitionState::Connected },
            "{seed}"
        );
        // Frames still in flight arrive or are lost.
        all(&a, Instant::now()).await;
        all(&b, Instant::now()).await;
        send(&b, A, &[10; 1]).await;
        all(&a, Instant::now()).await;
        assert_eq!(a.state(), PartitionState::Connected, "draw {seed}");
        let queued = a.counters().values().queued;
        let began = Instant::now();
        send(&a, B, &[10; 20]).await;
        let whole: Vec<_> = (0..20).map(|number| (number, LATENCY)).collect();
        assert_eq!(all(&b, began).await, whole, "draw {seed}");
        assert_eq!(a.counters().values().queued, queued, "draw {seed}: none waited");
        for way in Direction::both(B) {
            assert!(a.is_clear(way) && !a.is_cut(way), "draw {seed}");
        }
    }
}
