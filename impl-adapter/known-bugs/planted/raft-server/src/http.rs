//! The interface for clients, with a thread for each connection.
//!
//! Any node takes `PUT /KEY` and `GET /KEY`. `GET /-/leads` succeeds at the leader, and `GET
//! /-/digest` hashes the data.

use crate::log::Put;
use crate::raft::Event;
use crate::store::Store;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::mpsc::{channel, Sender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

const LARGEST_VALUE: usize = 1 << 20;
const READ_TIMEOUT: Duration = Duration::from_secs(3);
const WRITE_ATTEMPTS: u32 = 6;
const WRITE_RETRY: Duration = Duration::from_millis(500);

struct Server {
    boot: u64,
    store: Arc<Store>,
    events: Sender<Event>,
    /// A session has one write under way, which it proposes until it is applied.
    idle_sessions: Mutex<Vec<u64>>,
    next_session: AtomicU64,
    next_write: AtomicU64,
}

type Answer = (&'static str, Vec<u8>);
const OK: &str = "200 OK";
const UNAVAILABLE: Answer = ("503 Service Unavailable", Vec::new());

pub fn start(
    id: usize,
    boot: u64,
    listener: TcpListener,
    store: Arc<Store>,
    events: Sender<Event>,
) {
    let next_session = AtomicU64::new((id as u64) << 32);
    let server = Arc::new(Server {
        boot,
        store,
        events,
        idle_sessions: Mutex::default(),
        next_session,
        next_write: 1.into(),
    });
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let server = server.clone();
            thread::spawn(move || server.converse(&stream));
        }
    });
}

impl Server {
    fn converse(&self, mut stream: &TcpStream) -> io::Result<()> {
        let mut input = BufReader::new(stream);
        while let Some((line, body)) = read_message(&mut input)? {
            let (status, body) = match line.split(' ').collect::<Vec<_>>()[..] {
                ["GET", "/-/leads", _] => self.leads(),
                ["GET", "/-/digest", _] => (OK, format!("{:016x}\n", self.store.digest()).into()),
                ["GET", key, _] => self.get(key.as_bytes()),
                ["PUT", key, _] => self.put(key.into(), body),
                _ => ("400 Bad Request", Vec::new()),
            };
            let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n", body.len());
            stream.write_all(&[head.as_bytes(), &body].concat())?;
        }
        Ok(())
    }

    fn leads(&self) -> Answer {
        let (reply, answer) = channel();
        let _ = self.events.send(Event::Leads(reply));
        if answer.recv() == Ok(true) {
            (OK, Vec::new())
        } else {
            UNAVAILABLE
        }
    }

    fn get(&self, key: &[u8]) -> Answer {
        let (reply, index) = channel();
        let _ = self.events.send(Event::Read(reply));
        match index
            .recv_timeout(READ_TIMEOUT)
            .ok()
            .and_then(|index| self.store.read(key, index, READ_TIMEOUT))
        {
            Some(Some(value)) => (OK, value),
            Some(None) => ("404 Not Found", Vec::new()),
            None => UNAVAILABLE,
        }
    }

    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Answer {
        let session = self
            .idle_sessions
            .lock()
            .unwrap()
            .pop()
            .unwrap_or_else(|| self.next_session.fetch_add(1, SeqCst));
        let put =
            Put { session, serial: (self.boot, self.next_write.fetch_add(1, SeqCst)), key, value };
        let applied = (0..WRITE_ATTEMPTS).any(|_| {
            let _ = self.events.send(Event::Propose(put.clone()));
            self.store.await_write(session, put.serial, WRITE_RETRY)
        });
        self.idle_sessions.lock().unwrap().push(session);
        if applied {
            (OK, Vec::new())
        } else {
            UNAVAILABLE
        }
    }
}

/// The first line and the body of a request or an answer, or `None` at the end of the stream.
fn read_message(input: &mut impl BufRead) -> io::Result<Option<(String, Vec<u8>)>> {
    let mut lines = input.by_ref().lines();
    let Some(first) = lines.next().transpose()? else { return Ok(None) };
    let mut length = 0;
    loop {
        let Some(line) = lines.next().transpose()? else { return Ok(None) };
        if line.is_empty() {
            break;
        }
        if let Some(number) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = number
                .trim()
                .parse()
                .ok()
                .filter(|&n| n <= LARGEST_VALUE)
                .ok_or(io::ErrorKind::InvalidData)?;
        }
    }
    let mut body = vec![0; length];
    Read::read_exact(input, &mut body)?;
    Ok(Some((first, body)))
}

/// The command `kv ask`.
pub fn ask(port: &str, path: &str) -> io::Result<()> {
    let mut stream = TcpStream::connect(format!("127.0.0.1:{port}"))?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\n\r\n").as_bytes())?;
    match read_message(&mut BufReader::new(stream))? {
        Some((line, body)) if line.ends_with(OK) => io::stdout().write_all(&body),
        Some((line, _)) => Err(io::Error::other(line)),
        None => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}
