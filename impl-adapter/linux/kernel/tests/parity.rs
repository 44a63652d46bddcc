//! Runs the same generated socket programs on the real loopback and in a machine, and compares the
//! result of each call. The module `files` does the same for file calls.

#![cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu"
))]
#![expect(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test of real calls")]

#[path = "parity/files.rs"]
mod files;

use rustix::event::{PollFd, PollFlags, Timespec, epoll, poll};
use rustix::net::{RecvFlags, recv};
use schism_linux_kernel::{Boot, Clocks, Ending, Machine, Output};
use socket2::{Domain, Socket, Type};
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{IoSlice, IoSliceMut, Read};
use std::net::{Shutdown, SocketAddr};
use std::os::fd::OwnedFd;
use std::time::Duration;

const NO_WAIT: Option<&Timespec> = Some(&Timespec { tv_sec: 0, tv_nsec: 0 });

fn show(name: &str, result: impl Debug) -> String {
    format!("{name} {result:?}")
}

fn bound(kind: Type) -> Socket {
    let socket = Socket::new(Domain::IPV4, kind, None).unwrap();
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    socket
}

/// The sockets of a program, and one that only keeps its port reserved.
fn sockets(seed: u64) -> (Vec<Socket>, Socket) {
    let server = bound(Type::STREAM);
    let (client, address) = (bound(Type::STREAM), server.local_addr().unwrap());
    client.set_tcp_nodelay(true).unwrap();
    server.set_tcp_nodelay(true).unwrap();
    let sockets = match seed % 8 {
        0 => {
            let pair = vec![bound(Type::DGRAM), bound(Type::DGRAM)];
            (0..2).for_each(|own| pair[own].connect(&pair[1 - own].local_addr().unwrap()).unwrap());
            pair
        }
        1 => {
            client.set_nonblocking(true).unwrap();
            assert_eq!(
                client.connect(&address).unwrap_err().raw_os_error(),
                Some(libc::EINPROGRESS)
            );
            vec![client]
        }
        kind => {
            server.listen(1).unwrap();
            client.connect(&address).unwrap();
            if kind == 2 {
                server.shutdown(Shutdown::Both).unwrap();
                vec![client]
            } else {
                vec![client, server.accept().unwrap().0]
            }
        }
    };
    (sockets, server)
}

fn fetch(epoll: &OwnedFd) -> Vec<epoll::EventFlags> {
    let mut events = Vec::with_capacity(4);
    epoll::wait(epoll, rustix::buffer::spare_capacity(&mut events), NO_WAIT).unwrap();
    events.iter().map(|event| event.flags).collect()
}

/// Makes one call. Returns `None` if the socket is to be closed.
fn call(mut socket: &Socket, epoll: &OwnedFd, draw: u64) -> Option<String> {
    let is_stream = socket.r#type().unwrap() == Type::STREAM;
    let bytes = &draw.to_le_bytes()[..(draw >> 16) as usize % 8];
    let mut buffer = vec![0; 1 + (draw >> 24) as usize % 12];
    let text = match (draw >> 32) % 20 {
        0..=2 => show("send", socket.send(bytes)),
        3 => show("sendmsg", socket.send_vectored(&[IoSlice::new(bytes), IoSlice::new(b"end")])),
        4 | 5 => show("read", socket.read(&mut buffer)),
        6 => show("peek", recv(socket, &mut buffer[..], RecvFlags::PEEK)),
        7 => {
            let mut parts: Vec<_> = buffer.chunks_mut(3).map(IoSliceMut::new).collect();
            show("recvmsg", socket.read_vectored(&mut parts))
        }
        8 => show("error", socket.take_error()),
        9 => show("unread", rustix::io::ioctl_fionread(socket)),
        10 => show("linger", (socket.set_linger(Some(Duration::ZERO)), socket.linger())),
        11 => show("peer", socket.peer_addr().map(drop)),
        12 if is_stream => show("shutdown write", socket.shutdown(Shutdown::Write)),
        13 if is_stream => {
            let how = if bytes.len() < 4 { Shutdown::Read } else { Shutdown::Both };
            show("shutdown", (how, socket.shutdown(how)))
        }
        14 if is_stream => return None,
        15 | 16 => show("epoll", fetch(epoll)),
        _ => {
            let mut entry =
                [PollFd::new(socket, PollFlags::IN | PollFlags::OUT | PollFlags::RDHUP)];
            show("poll", (poll(&mut entry, NO_WAIT), entry[0].revents()))
        }
    };
    Some(format!("{text} {buffer:x?}"))
}

/// Runs a program, with a pause before each call.
fn program(seed: u64, pause: Duration) -> Vec<String> {
    let watch = |socket: Socket| {
        use epoll::EventFlags as Flags;
        socket.set_nonblocking(true).unwrap();
        let mode = [Flags::empty(), Flags::ET, Flags::ONESHOT][seed as usize % 3];
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC).unwrap();
        let flags = Flags::IN | Flags::OUT | Flags::RDHUP | mode;
        epoll::add(&epoll, &socket, epoll::EventData::new_u64(0), flags).unwrap();
        Some((socket, epoll))
    };
    let (sockets, _reserved) = sockets(seed);
    let mut ends: Vec<_> = sockets.into_iter().map(watch).collect();
    let step = |number: u32| {
        let mut hasher = DefaultHasher::new();
        (seed, number).hash(&mut hasher);
        let end = hasher.finish() as usize % ends.len();
        let (socket, epoll) = ends[end].take()?;
        std::thread::sleep(pause);
        let text = call(&socket, &epoll, hasher.finish());
        ends[end] = text.is_some().then_some((socket, epoll));
        Some(format!("{end}: {}", text.as_deref().unwrap_or("close")))
    };
    (0..24).filter_map(step).collect()
}

fn simulated(seed: u64) -> Vec<String> {
    let environment = vec![("SEED".to_owned(), seed.to_string())];
    let boot = Boot { node: 1, environment, ..Boot::default() };
    let main = || {
        let seed = std::env::var("SEED").unwrap().parse().unwrap();
        println!("{}", program(seed, Duration::ZERO).join("\n"));
    };
    let step = Machine::start(&boot, main).unwrap().step(Clocks::default(), &[]);
    assert_eq!(step.ending, Some(Ending::Status(0)), "{step:?}");
    let line = |output| if let Output::Log(line) = output { Some(line) } else { None };
    step.outputs.into_iter().filter_map(line).collect()
}

fn compare(programs: u64) {
    let difference = |seed| {
        let (simulated, mut real) = (simulated(seed), Vec::new());
        // Linux may defer packets and acknowledgements. The pause lets them arrive.
        for pause in [0, 0, 60] {
            real = program(seed, Duration::from_millis(pause));
            if real == simulated {
                return None;
            }
        }
        let equal = real.iter().zip(&simulated).take_while(|(real, other)| real == other).count();
        Some(format!(
            "seed {seed}\n{}\nbut simulated {}",
            real[..=equal].join("\n"),
            simulated[equal]
        ))
    };
    let differences: Vec<String> = (0..programs).filter_map(difference).take(6).collect();
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

#[test]
fn sockets_behave_as_in_linux() {
    compare(300);
}

#[test]
#[ignore = "takes a minute"]
fn soak_sockets_behave_as_in_linux() {
    compare(5_000);
}
