//! Joins two connections by a network that loses, repeats and reorders packets.

use super::acknowledgements::AckPolicy;
use super::{CLOSED, Connection, Keepalive, Phase, READ_CLOSED, READABLE, Settings, WRITABLE};
use crate::linux::{MILLISECOND, NEVER, Random, SECOND};
use crate::{Nanoseconds, Packet};
use schism_linux_types::address_of;

const BUFFER: usize = 8_000;
const CLIENT: usize = 0;
const SERVER: usize = 1;

struct Network {
    ends: [Connection; 2],
    /// Each packet with the time of its arrival and its receiver.
    packets: Vec<(Nanoseconds, usize, Packet)>,
    random: Random,
    /// The shares of packets that are lost and repeated, in percent.
    loss: u64,
    repeats: u64,
    latency_max: Nanoseconds,
}

impl Network {
    fn connect(seed: u64) -> Network {
        let [client, server] = [1, 2].map(|node| (address_of(node), 80).into());
        let mut ends =
            [Connection::new(client, server, 1, 0), Connection::new(server, client, 2, 1)];
        for end in &mut ends {
            end.settings =
                Settings { send_buffer: BUFFER, receive_buffer: BUFFER, ..Settings::default() };
            end.ack_policy = Some(AckPolicy::default());
            end.begin_handshake();
        }
        let mut network = Network {
            ends,
            packets: Vec::new(),
            random: Random(seed),
            loss: 0,
            repeats: 0,
            latency_max: 10 * MILLISECOND,
        };
        network.run_for(SECOND);
        assert!(network.ends.iter().all(|end| end.phase == Phase::Open));
        network
    }

    fn now(&self) -> Nanoseconds {
        self.ends[CLIENT].now
    }

    fn carry_packets(&mut self) {
        self.ends.iter().for_each(Connection::assert_invariants);
        for sender in [CLIENT, SERVER] {
            for packet in std::mem::take(&mut self.ends[sender].packets) {
                let is_lost = self.random.below(100) < self.loss;
                let copies =
                    if is_lost { 0 } else { 1 + u64::from(self.random.below(100) < self.repeats) };
                for _ in 0..copies {
                    let arrival = self.now() + 1 + self.random.below(self.latency_max);
                    self.packets.push((arrival, 1 - sender, packet.clone()));
                }
            }
        }
    }

    fn run_for(&mut self, duration: Nanoseconds) {
        let deadline = self.now() + duration;
        while self.now() < deadline {
            self.carry_packets();
            let arrivals = self.packets.iter().map(|(arrival, ..)| *arrival);
            let next = arrivals.chain(self.ends.iter().map(Connection::due)).min().unwrap_or(NEVER);
            let now = next.clamp(self.now(), deadline);
            self.ends.iter_mut().for_each(|end| end.now = now);
            for (_, receiver, packet) in
                self.packets.extract_if(.., |(arrival, ..)| *arrival <= now)
            {
                let end = &mut self.ends[receiver];
                if end.phase != Phase::Closed {
                    end.receive(packet.header.expect("it is a segment"), packet.bytes);
                }
            }
            self.ends.iter_mut().filter(|end| end.due() <= now).for_each(Connection::run_timers);
        }
    }

    fn write(&mut self, end: usize, bytes: &[u8]) -> Result<usize, i32> {
        let seed = self.random.next();
        self.ends[end].write(bytes, seed, &mut self.random)
    }

    fn read(&mut self, end: usize) -> Result<Vec<u8>, i32> {
        self.ends[end].read(BUFFER, false)
    }
}

#[test]
fn a_stream_arrives_whole_and_in_order_over_a_bad_network() {
    for seed in 0..100 {
        let mut network = Network::connect(seed);
        (network.loss, network.repeats) = (seed % 40, 20);
        let data = network.random.bytes(5 * BUFFER);
        let (mut written, mut received) = (0, Vec::new());
        loop {
            assert!(network.now() < 600 * SECOND, "seed {seed}: {} bytes arrived", received.len());
            if written < data.len() {
                let end = data.len().min(written + 1 + network.random.below(5_000) as usize);
                written += network.write(CLIENT, &data[written..end]).unwrap_or(0);
            } else {
                // Ignore errors: after the first time, the connection may have ended.
                let _ = network.ends[CLIENT].shut_down(false, true);
            }
            network.run_for(5 * MILLISECOND);
            match network.read(SERVER) {
                Ok(bytes) if bytes.is_empty() => break,
                Ok(bytes) => received.extend(bytes),
                Err(error) => assert_eq!(error, libc::EAGAIN, "seed {seed}"),
            }
        }
        assert!(received == data, "seed {seed}");
    }
}

#[test]
fn a_reader_that_stops_blocks_the_writer_after_both_buffers() {
    let mut network = Network::connect(1);
    let mut written = 0;
    while let Ok(count) = network.write(CLIENT, &[7; 1_000]) {
        written += count;
        network.run_for(SECOND);
    }
    assert_eq!((written, network.ends[CLIENT].events() & WRITABLE), (2 * BUFFER, 0));
    // A closed window is no reason for a timeout.
    network.run_for(2_000 * SECOND);
    assert_eq!(network.read(SERVER), Ok(vec![7; BUFFER]));
    network.run_for(SECOND);
    assert_eq!(network.ends[CLIENT].events(), WRITABLE);
}

#[test]
fn a_half_closed_connection_carries_data_the_other_way() {
    let mut network = Network::connect(1);
    assert_eq!(network.ends[CLIENT].shut_down(false, true), Ok(()));
    assert_eq!(network.write(CLIENT, b"a"), Err(libc::EPIPE));
    network.run_for(SECOND);
    assert_eq!(network.ends[SERVER].events(), READABLE | READ_CLOSED | WRITABLE);
    assert_eq!(network.write(SERVER, b"b"), Ok(1));
    network.ends[SERVER].close(false);
    network.run_for(SECOND);
    assert_eq!(network.ends[CLIENT].events() & CLOSED, CLOSED);
    assert_eq!([network.read(CLIENT), network.read(CLIENT)], [Ok(b"b".to_vec()), Ok(Vec::new())]);
}

#[test]
fn closing_with_unread_data_resets_the_peer_once() {
    let mut network = Network::connect(1);
    assert_eq!(network.write(CLIENT, b"a"), Ok(1));
    network.run_for(SECOND);
    network.ends[SERVER].close(false);
    network.run_for(SECOND);
    assert_eq!(
        [network.read(CLIENT), network.read(CLIENT)],
        [Err(libc::ECONNRESET), Ok(Vec::new())]
    );
    assert_eq!(network.write(CLIENT, b"a"), Err(libc::EPIPE));
}

#[test]
fn a_silent_peer_is_noticed_only_by_a_write_or_by_keepalive() {
    let keepalive = Some(Keepalive { idle: 10 * SECOND, interval: 2 * SECOND, probes: 3 });
    let seconds_until_timeout = |writes: bool, keepalive, user_timeout| {
        let mut network = Network::connect(1);
        network.loss = 100;
        let settings = &mut network.ends[CLIENT].settings;
        (settings.keepalive, settings.user_timeout) = (keepalive, user_timeout);
        if writes {
            assert_eq!(network.write(CLIENT, b"a"), Ok(1));
        }
        (1..1_000).find(|_| {
            network.run_for(SECOND);
            network.read(CLIENT) == Err(libc::ETIMEDOUT)
        })
    };
    assert_eq!(seconds_until_timeout(false, None, None), None);
    assert_eq!(seconds_until_timeout(false, keepalive, None), Some(16));
    assert_eq!(seconds_until_timeout(true, None, Some(5 * SECOND)), Some(6));
    assert_eq!(seconds_until_timeout(true, None, None), Some(925));
}

#[test]
fn an_unanswered_handshake_ends_at_the_earlier_of_its_two_limits() {
    let seconds_until_timeout = |syn_retries, user_timeout| {
        let [client, server] = [1, 2].map(|node| (address_of(node), 80).into());
        let mut end = Connection::new(client, server, 1, 0);
        end.settings = Settings { syn_retries, user_timeout, ..Settings::default() };
        end.begin_handshake();
        while end.error.is_none() {
            end.now = end.due();
            end.run_timers();
        }
        end.now / SECOND
    };
    assert_eq!([1, 2, 6, 8].map(|retries| seconds_until_timeout(retries, None)), [3, 7, 127, 367]);
    assert_eq!([1, 6].map(|retries| seconds_until_timeout(retries, Some(5 * SECOND))), [3, 5]);
}

#[test]
fn a_closed_socket_waits_for_its_peer_as_long_as_it_is_configured_to() {
    let phases_after = |orphan_timeout, time| {
        let mut network = Network::connect(1);
        network.ends[CLIENT].settings.orphan_timeout = orphan_timeout;
        network.ends[CLIENT].close(false);
        network.run_for(time);
        [CLIENT, SERVER].map(|end| network.ends[end].phase == Phase::Open)
    };
    assert_eq!(phases_after(5 * SECOND, 4 * SECOND), [true, true]);
    assert_eq!(phases_after(5 * SECOND, 6 * SECOND), [false, true]);
    assert_eq!(phases_after(0, SECOND), [false, false]);
}

#[test]
fn a_greeting_that_is_split_arrives_whole_on_a_later_connection() {
    let splits = |seed, attempt| super::choose_split(seed, attempt, 0, 35).is_some();
    let unlucky: Vec<u64> = (0..200).filter(|seed| splits(*seed, 0)).collect();
    assert!(!unlucky.is_empty());
    assert!(unlucky.iter().all(|seed| (1..8).any(|attempt| !splits(*seed, attempt))));
}

#[test]
fn only_the_first_data_of_a_final_response_is_a_reply() {
    let mut network = Network::connect(0);
    for (end, text, expected) in [
        (SERVER, "a greeting", 0),
        (CLIENT, "POST /", 0),
        (SERVER, "HTTP/1.1 100 Continue\r\n\r\n", 0),
        (SERVER, "HTTP/1.1 200 OK\r\n\r\n", 1),
        (SERVER, "its body", 0),
        (CLIENT, "GET /", 0),
        (SERVER, "anything", 2),
    ] {
        let sender = &mut network.ends[end];
        assert_eq!(sender.write(text.as_bytes(), 0, &mut Random(0)), Ok(text.len()));
        assert_eq!(sender.packets.iter().map(|it| it.reply).sum::<u32>(), expected, "{text}");
        network.run_for(SECOND);
    }
}

#[test]
fn only_writes_after_the_first_are_split_within_a_frame() {
    let is_split = |seed, writes| {
        let mut network = Network::connect(0);
        let sender = &mut network.ends[CLIENT];
        for _ in 0..writes {
            assert_eq!(sender.write(b"take", seed, &mut Random(0)), Ok(4));
        }
        let marked = sender.packets.iter().filter(|it| it.split_length == Some(4)).count();
        assert_eq!(sender.sender.outgoing.len(), writes + marked);
        marked > 0
    };
    assert!(!(0..200).any(|seed| is_split(seed, 1)));
    assert!((0..200).any(|seed| is_split(seed, 2)));
}

/// Runs a script, and returns how many milliseconds the client waits at each `?` for an acknowledgement. The client
/// sends a small (`q`), a medium (`M`) or a large request (`L`). The server reads (`r`), answers (`a`), and turns
/// `TCP_QUICKACK` on (`Q`) or off (`D`). `x` is a whole exchange, and `i` an idle time.
fn acknowledgement_delays(script: &str) -> Vec<u64> {
    let mut network = Network::connect(0);
    network.latency_max = 1;
    for end in &mut network.ends {
        end.configure(Settings { send_buffer: 1 << 20, receive_buffer: 1 << 20, ..end.settings });
    }
    let mut delays = Vec::new();
    for step in script.replace('x', "qra").chars() {
        let mut send = |end: usize, size| {
            assert_eq!(network.ends[end].write(&vec![0; size], 0, &mut Random(0)), Ok(size));
        };
        match step {
            'q' => send(CLIENT, 1),
            'M' => send(CLIENT, 600),
            'L' => send(CLIENT, 2 * super::SEGMENT_SIZE),
            'a' => send(SERVER, 1),
            'r' => assert!(network.read(SERVER).is_ok()),
            'Q' | 'D' => network.ends[SERVER].set_quick_acknowledgements(step == 'Q'),
            'i' => network.run_for(300 * MILLISECOND),
            _ => delays.extend((0..200).find(|_| {
                let is_acknowledged = network.ends[CLIENT].unacknowledged() == 0;
                network.run_for(MILLISECOND);
                is_acknowledged
            })),
        }
        network.run_for(1_000);
    }
    delays
}

/// The values were measured on Linux 7.3, where the delays were 43 or 44 ms.
#[test]
fn acknowledgements_are_delayed_when_linux_delays_them() {
    let after_quick_ones = format!("{}?q?iq?", "q".repeat(16));
    let read_at_once = format!("{}?", "qr".repeat(20));
    for (script, expected) in [
        ("q?", &[0][..]),
        ("xq?", &[44]),
        ("xqr?", &[44]),
        ("xiqr?", &[44]),
        ("xqr?aqr?", &[44, 0]),
        ("xqr?qr?", &[44, 0]),
        ("xqqr?", &[0]),
        ("xMr?", &[44]),
        ("xL?", &[0]),
        ("qriaqr?", &[0]),
        (&after_quick_ones, &[0, 44, 0]),
        (&read_at_once, &[0]),
        ("xQq?", &[0]),
        ("xqQ?", &[44]),
        ("xqrQ?", &[0]),
        ("Dq?", &[44]),
    ] {
        assert_eq!(acknowledgement_delays(script), expected, "{script}");
    }
}
