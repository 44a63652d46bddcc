//! TCP connections between replicas, one per direction, each with a thread at both ends. Messages
//! are dropped if their connection fails.

use crate::bugs::Bug;
use crate::codec::{read_frame, Decoder, Encoder};
use crate::message::Message;
use crate::replica::Event;
use std::collections::BTreeMap;
use std::io::{self, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{channel, Receiver, Sender};
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// The newest incoming connection of each peer. Its thread owns it.
type Incoming = Mutex<BTreeMap<u64, Weak<TcpStream>>>;

pub struct Network {
    peers: BTreeMap<u64, Sender<Message>>,
    events: Sender<Event>,
}

impl Network {
    pub fn replicas(&self) -> u64 {
        self.peers.len() as u64 + 1
    }

    /// Never blocks. A replica can also send to itself.
    pub fn send(&self, to: u64, message: Message) {
        match self.peers.get(&to) {
            Some(queue) => _ = queue.send(message),
            None => _ = self.events.send(Event::Message(message)),
        }
    }
}

pub fn start(
    id: u64,
    listener: TcpListener,
    members: &[SocketAddr],
    events: Sender<Event>,
) -> Network {
    let mut network = Network { peers: BTreeMap::new(), events: events.clone() };
    for (peer, &address) in (1..).zip(members).filter(|(peer, _)| *peer != id) {
        let (queue, messages) = channel();
        thread::spawn(move || send_all(id, address, &messages));
        network.peers.insert(peer, queue);
    }
    thread::spawn(move || {
        let incoming = Arc::new(Incoming::default());
        for stream in listener.incoming().flatten() {
            let (incoming, events) = (incoming.clone(), events.clone());
            thread::spawn(move || receive_all(&Arc::new(stream), &incoming, &events));
        }
    });
    network
}

fn receive_all(
    stream: &Arc<TcpStream>,
    incoming: &Incoming,
    events: &Sender<Event>,
) -> io::Result<()> {
    let mut input = BufReader::new(&**stream);
    let peer = Decoder(&read_frame(&mut input)?).number();
    {
        let mut incoming = incoming.lock().unwrap();
        if let Some(previous) = incoming.get(&peer).and_then(Weak::upgrade) {
            if Bug::SECOND_CONNECTION_REFUSED.is_on() {
                return Ok(());
            }
            let _ = previous.shutdown(Shutdown::Both);
        }
        incoming.insert(peer, Arc::downgrade(stream));
    }
    loop {
        let message = Message::decode(&mut Decoder(&read_frame(&mut input)?));
        let _ = events.send(Event::Message(message));
    }
}

fn send_all(id: u64, address: SocketAddr, messages: &Receiver<Message>) {
    let mut connection = None;
    for first in messages {
        let waiting = [first].into_iter().chain(messages.try_iter());
        let frames: Vec<u8> = waiting.flat_map(|message| message.frame()).collect();
        // The open connection can be left from the peer's previous run, so try a new one, too.
        let write = |mut stream: &TcpStream| stream.write_all(&frames).is_ok();
        connection = connection.filter(write).or_else(|| connect(id, address).ok().filter(write));
    }
}

fn connect(id: u64, address: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
    stream.write_all(&Encoder::default().number(id).frame())?;
    Ok(stream)
}
