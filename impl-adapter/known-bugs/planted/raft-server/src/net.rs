//! One TCP connection to each peer, with a thread at each end. Messages may be lost, but never
//! repeated.

use crate::codec::Writer;
use crate::message::Message;
use crate::raft::Event;
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{sync_channel, Receiver, Sender, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

const QUEUE: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(1);
/// A connection that was idle for this long is checked before it is used.
const IDLE: Duration = Duration::from_millis(250);

pub struct Peers(Vec<Option<SyncSender<Message>>>);

impl Peers {
    /// Drops the message if the peer's queue is full.
    pub fn send(&self, to: usize, message: Message) {
        if let Some(queue) = &self.0[to - 1] {
            let _ = queue.try_send(message);
        }
    }
}

pub fn start(id: usize, listener: TcpListener, members: &[&str], events: Sender<Event>) -> Peers {
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let events = events.clone();
            thread::spawn(move || receive(stream, events));
        }
    });
    let start_sender = |address: &str| {
        let address = address.parse().expect("a member is HOST:PORT");
        let (queue, messages) = sync_channel(QUEUE);
        thread::spawn(move || send(address, messages));
        queue
    };
    Peers(
        members
            .iter()
            .zip(1..)
            .map(|(address, peer)| (peer != id).then(|| start_sender(address)))
            .collect(),
    )
}

fn receive(stream: TcpStream, events: Sender<Event>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut length = [0; 8];
        stream.read_exact(&mut length)?;
        let mut bytes = vec![0; u64::from_le_bytes(length) as usize];
        stream.read_exact(&mut bytes)?;
        let _ = events.send(Event::Message(Message::decode(&bytes)));
    }
}

fn send(address: SocketAddr, messages: Receiver<Message>) {
    let mut connection: Option<TcpStream> = None;
    let mut used = Instant::now();
    while let Ok(first) = messages.recv() {
        let mut batch = Writer::default();
        for message in [first].into_iter().chain(messages.try_iter()) {
            batch.bytes(&message.encode());
        }
        let now = Instant::now();
        connection = connection
            .filter(|stream| now - used < IDLE || is_open(stream))
            .or_else(|| connect(address).ok())
            .filter(|mut stream| stream.write_all(&batch.0).is_ok());
        used = now;
    }
}

fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

fn is_open(stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).is_ok()
        && stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
        && stream.set_nonblocking(false).is_ok()
}
