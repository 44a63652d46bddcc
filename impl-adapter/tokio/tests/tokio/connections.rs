//! Tests what TCP and UDP between nodes show of each fault.

use crate::{forever, lines, program, sleep};
use schism_tokio::Host;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

/// Connects node 2 with node 1.
async fn connect(host: Host) -> TcpStream {
    if host.id().0 == 1 {
        return TcpListener::bind("0.0.0.0:80").await.unwrap().accept().await.unwrap().0;
    }
    TcpStream::connect("n1:80").await.unwrap()
}

/// Node 2 prints how its connection ends, and the result of a new one.
async fn watch(host: Host) {
    let mut stream = connect(host).await;
    if host.id().0 == 2 {
        let read = timeout(Duration::from_secs(5), stream.read(&mut [0])).await;
        let again = timeout(Duration::from_secs(1), connect_again()).await;
        println!("{:?} {:?}", read.ok().map(Result::unwrap), again.ok());
    }
    forever().await;
}

async fn connect_again() -> Result<(), std::io::ErrorKind> {
    TcpStream::connect("n1:80").await.map(drop).map_err(|error| error.kind())
}

#[test]
fn a_crash_closes_connections_and_a_power_loss_is_silent() {
    let see = |steps| {
        lines(
            &program(watch),
            &format!("nodes 2 quiet survives crashes power-loss partitions; {steps}; @8s heal"),
        )
    };
    assert_eq!(see("@1s crash n1"), ["n2 Some(0) Some(Err(ConnectionRefused))"]);
    assert_eq!(see("@1s power-loss n1"), ["n2 None None"]);
    assert_eq!(see("@1s power-loss n1; @2s restart n1"), ["n2 None Some(Ok(()))"]);
    assert_eq!(
        see("@1s isolate n1; @1s crash n1; @2s restart n1; @3s heal"),
        ["n2 Some(0) Some(Ok(()))"]
    );
}

/// After one second, node 1 writes `SIZE` bytes. Node 2 reads them later, and prints how the stream ends.
fn hand_over(size: usize, mode: &str, steps: &str) -> Vec<String> {
    let main = async |host: Host| {
        let mode = host.env("MODE").unwrap();
        if host.incarnation() > 0 {
            forever().await;
        }
        let mut stream = connect(host).await;
        if host.id().0 == 1 {
            if mode == "lingers 0" {
                socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
            }
            let mut stop = signal(SignalKind::terminate()).unwrap();
            _ = timeout(Duration::from_secs(1), stop.recv()).await;
            stream.write_all(&vec![1; host.env("SIZE").unwrap().parse().unwrap()]).await.unwrap();
            if mode == "exits" {
                return;
            }
        } else {
            stream.write_all(if mode == "unread" { b"request" } else { b"" }).await.unwrap();
            sleep(3000).await;
            let mut bytes = Vec::new();
            let result = stream.read_to_end(&mut bytes).await.map_err(|error| error.kind());
            println!("{} {:?}", bytes.len(), result.err());
        }
        forever().await;
    };
    let setup = schism_tokio::Setup::new().env("SIZE", size).env("MODE", mode);
    let check = setup.check::<crate::PutGet>(main, async |_, _| Ok(None.into()));
    lines(
        &check,
        &format!("nodes 2 quiet survives stops crashes loss delays partitions; {steps}; @9s heal"),
    )
}

#[test]
fn data_written_before_an_exit_or_a_crash_arrives() {
    for fault in [
        "drop the 1st n1 -> n2 from here",
        "delay the 1st n1 -> n2 from here by 200ms",
        "isolate n1; @2s heal; @2s restart n1",
    ] {
        let (fault, later) = fault.split_once(';').unwrap_or((fault, "@8s heal"));
        let steps = |end| format!("@500ms {fault}; {end}; {later}");
        assert_eq!(hand_over(100, "exits", &steps("@900ms stop n1")), ["n2 100 None"], "{fault}");
        assert_eq!(hand_over(100, "stays", &steps("@1100ms crash n1")), ["n2 100 None"], "{fault}");
    }
    assert_eq!(hand_over(1_500_000, "exits", "@900ms stop n1"), ["n2 1500000 None"]);
}

#[test]
fn data_that_a_crash_has_cut_off_does_not_arrive() {
    assert_eq!(hand_over(100, "stays", "@500ms crash n1 before its next send"), ["n2 0 None"]);
}

#[test]
fn a_crash_resets_a_connection_with_unread_data_or_without_lingering() {
    for mode in ["unread", "lingers 0"] {
        assert_eq!(hand_over(5, mode, "@2s crash n1"), ["n2 5 Some(ConnectionReset)"]);
    }
}

#[test]
fn keepalive_finds_a_dead_peer_and_spares_a_live_one() {
    let check = program(async |host| {
        let (mut stream, start, second) =
            (connect(host).await, Instant::now(), Duration::from_secs(1));
        let keepalive = socket2::TcpKeepalive::new().with_time(2 * second).with_interval(second);
        socket2::SockRef::from(&stream).set_tcp_keepalive(&keepalive.with_retries(3)).unwrap();
        let error = stream.read(&mut [0]).await.unwrap_err();
        println!("{:?} after {:.0} s", error.kind(), start.elapsed().as_secs_f32());
        forever().await;
    });
    let see =
        |steps| lines(&check, &format!("nodes 2 quiet survives power-loss; {steps}; @20s heal"));
    assert_eq!(see("@1s power-loss n1"), ["n2 TimedOut after 5 s"]);
    assert_eq!(see("@1s power-loss n1; @2500ms restart n1"), ["n2 ConnectionReset after 3 s"]);
    assert_eq!(see("@1s heal"), [""; 0]);
}

#[test]
fn a_stop_lets_the_shutdown_finish_within_the_grace_period() {
    let check = program(async |host: Host| {
        println!("starts");
        let mut stream = connect(host).await;
        if host.id().0 == 1 {
            signal(SignalKind::terminate()).unwrap().recv().await;
            stream.write_u8(7).await.unwrap();
            return println!("handed over {}", stream.read_u8().await.unwrap());
        }
        if let Ok(byte) = stream.read_u8().await {
            sleep(1000).await;
            stream.write_u8(byte).await.unwrap();
        }
        forever().await;
    });
    let see = |steps| {
        lines(&check, &format!("nodes 2 quiet survives stops partitions; {steps}; @9s heal"))
            .split_off(2)
    };
    assert_eq!(see("@1s stop n1; @+1ms restart n1"), ["n1 handed over 7", "n1 starts"]);
    assert!(see("@1s isolate n1; @1s stop n1")[0].contains("grace period"));
}

#[test]
fn megabytes_cross_a_bad_network_intact_and_a_slow_reader_blocks_the_writer() {
    let check = program(async |host: Host| {
        let (mut stream, start) = (connect(host).await, Instant::now());
        let data = (0..=250).collect::<Vec<u8>>().repeat(12_000);
        if host.id().0 == 1 {
            stream.write_all(&data).await.unwrap();
            println!("waited {}", start.elapsed().as_secs() >= 5);
        } else {
            sleep(20_000).await;
            let mut received = Vec::new();
            stream.read_to_end(&mut received).await.unwrap();
            println!("intact {}", received == data);
        }
        drop(stream);
        forever().await;
    });
    for seed in 1..=12 {
        let schedule = format!(
            "nodes 2 seed {seed} survives loss doubles delays overtaking
             @0s lose 1 in 3 n1 -> n2 for 30s; @0s lose 1 in 3 n2 -> n1 for 30s
             @0s double the {}th n1 -> n2 from here by 300ms; @20s swap the 4th n1 -> n2 from here; @40s heal",
            seed + 3
        );
        let mut printed = lines(&check, &schedule);
        // Some seeds merge segments, which the simulator notes in the log.
        printed.retain(|line| !line.ends_with("inputs ready at once"));
        assert_eq!(printed, ["n1 waited true", "n2 intact true"], "{schedule}");
    }
}

#[test]
fn a_repeated_handshake_does_not_repeat_a_request() {
    let check = program(async |host: Host| {
        let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
        if host.id().0 == 2 {
            sleep(100).await;
            connect(host).await.write_u8(7).await.unwrap();
        }
        while let Ok((mut stream, _)) = listener.accept().await {
            println!("{:?}", stream.read_u8().await);
        }
    });
    let schedule = "nodes 2 quiet survives doubles; @0s double the 1st n2 -> n1 from here by 1s
        @0s double the 2nd n2 -> n1 from here by 991ms; @3s heal";
    assert_eq!(lines(&check, schedule), ["n1 Ok(7)"]);
}

#[test]
fn a_node_cannot_reach_a_real_socket() {
    let real = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    real.set_nonblocking(true).unwrap();
    let main = async |host: Host| {
        println!("{:?}", TcpStream::connect(host.env("REAL").unwrap()).await.unwrap_err().kind());
        forever().await;
    };
    let setup = schism_tokio::Setup::new().env("REAL", real.local_addr().unwrap());
    let check = setup.check::<crate::PutGet>(main, async |_, _| Ok(None.into()));
    assert_eq!(lines(&check, "nodes 1 quiet"), ["n1 ConnectionRefused"]);
    assert_eq!(real.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}

#[test]
fn a_small_write_arrives_in_parts_for_some_seeds() {
    let check = program(async |host: Host| {
        let mut stream = connect(host).await;
        let mut is_whole = true;
        for _ in 0..20 {
            if host.id().0 == 2 {
                stream.write_u64(7).await.unwrap();
                stream.read_u8().await.unwrap();
            } else {
                let count = stream.read(&mut [0; 8]).await.unwrap();
                is_whole &= count == 8;
                stream.read_exact(&mut [0; 8][count..]).await.unwrap();
                stream.write_u8(1).await.unwrap();
            }
        }
        println!("{is_whole}");
        forever().await;
    });
    let splits = |seed| {
        lines(&check, &format!("nodes 2 seed {seed} quiet; @2s heal"))
            .contains(&"n1 false".to_owned())
    };
    assert!((1..=20).any(splits) && !(1..=20).all(splits));
}

#[test]
fn small_buffers_carry_much_data_quickly_and_close_can_linger() {
    let check = program(async |host: Host| {
        let mut stream = connect(host).await;
        let socket = socket2::SockRef::from(&stream);
        socket.set_send_buffer_size(4096).and(socket.set_recv_buffer_size(1)).unwrap();
        socket.set_linger(Some(Duration::from_secs(60))).unwrap();
        let data = (0..=250).collect::<Vec<u8>>().repeat(200);
        let start = Instant::now();
        sleep(100).await;
        if host.id().0 == 1 {
            let count = stream.write(&data).await.unwrap();
            stream.write_all(&data[count..]).await.unwrap();
            drop(stream);
            println!("wrote {count} at once, closed after {} s", start.elapsed().as_secs());
        } else {
            let mut received = vec![0; data.len() - 5000];
            stream.read_exact(&mut received).await.unwrap();
            sleep(3000).await;
            stream.read_to_end(&mut received).await.unwrap();
            assert!(received == data);
        }
        forever().await;
    });
    assert_eq!(
        lines(&check, "nodes 2 quiet; @9s heal"),
        ["n1 wrote 8192 at once, closed after 3 s"]
    );
}

#[test]
fn a_multicast_reaches_the_members_and_a_broadcast_all_nodes_that_are_not_cut_off() {
    let check = program(async |host: Host| {
        let group = Ipv4Addr::new(239, 1, 1, 1);
        let socket = UdpSocket::bind("0.0.0.0:9").await.unwrap();
        if host.id().0 != 3 {
            socket.join_multicast_v4(group, Ipv4Addr::UNSPECIFIED).unwrap();
        }
        if host.id().0 == 1 {
            sleep(100).await;
            socket.set_multicast_loop_v4(false).and(socket.set_broadcast(true)).unwrap();
            socket.send_to(b"m", (group, 9)).await.unwrap();
            socket.send_to(b"b", (Ipv4Addr::BROADCAST, 9)).await.unwrap();
        }
        let mut text = [0];
        while let Ok((_, sender)) = socket.recv_from(&mut text).await {
            println!("{} from {sender}", char::from(text[0]));
        }
    });
    let mut seen = lines(&check, "nodes 4 quiet survives partitions; @0s isolate n4; @1s heal");
    seen.sort();
    assert_eq!(seen, ["n1 b", "n2 b", "n2 m", "n3 b"].map(|it| format!("{it} from 198.18.0.1:9")));
}

#[test]
fn another_program_meets_the_faults_of_lookups() {
    let check = program(async |host: Host| {
        if host.id().0 == 1 {
            sleep(100).await;
            let start = Instant::now();
            let mut command = tokio::process::Command::new("/usr/bin/getent");
            let output = command.args(["ahosts", "n2"]).output().await.unwrap().stdout;
            let address = str::from_utf8(&output).unwrap().split(' ').next().unwrap();
            println!("[{address}] after {} s", start.elapsed().as_secs());
        }
        forever().await;
    });
    for (faults, expected) in [
        ("n2 new-address", "n1 [198.18.1.2] after 0 s"),
        ("n2 new-address; @+0ms disturb n1 lookups-stale", "n1 [198.18.0.2] after 0 s"),
        ("n1 lookups-slow 7000", "n1 [198.18.0.2] after 7 s"),
        ("n1 lookups-fail", "n1 [] after 0 s"),
    ] {
        let schedule =
            format!("nodes 2 quiet survives disturbances; @10ms disturb {faults}; @9s heal");
        assert_eq!(lines(&check, &schedule), [expected]);
    }
}
