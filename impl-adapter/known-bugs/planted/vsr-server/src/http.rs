//! The interface for clients: each node takes `PUT /KEY` and `GET /KEY`, with a thread for each
//! connection. After the status 503, a write may or may not take effect.

use crate::bugs::Bug;
use crate::log::{Entry, RequestId};
use crate::replica::Event;
use crate::store::Store;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{channel, Sender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

const LINE_BYTES: u64 = 8 << 10;
const VALUE_BYTES: usize = 1 << 20;
const ATTEMPTS: u32 = 10;
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

const OK: &str = "200 OK";
const UNAVAILABLE: &str = "503 Service Unavailable";

struct Request {
    method: String,
    path: String,
    body: Vec<u8>,
}

#[derive(Default)]
struct Sessions {
    created: u64,
    idle: Vec<u64>,
}

struct Frontend {
    node: u64,
    boot: u64,
    serial: AtomicU64,
    sessions: Mutex<Sessions>,
    store: Arc<Store>,
    events: Sender<Event>,
}

pub fn start(
    node: u64,
    boot: u64,
    listener: TcpListener,
    store: Arc<Store>,
    events: Sender<Event>,
) {
    let boot = if Bug::REQUEST_IDS_REUSED.is_on() { 0 } else { boot };
    let (serial, sessions) = (AtomicU64::new(1), Mutex::default());
    let frontend = Arc::new(Frontend { node, boot, serial, sessions, store, events });
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let frontend = frontend.clone();
            thread::spawn(move || frontend.serve(&stream));
        }
    });
}

impl Frontend {
    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        let mut input = BufReader::new(stream);
        loop {
            let request = match read_request(&mut input) {
                Err(error) if error.kind() == ErrorKind::InvalidData => {
                    return stream.write_all(&response("400 Bad Request", &[]));
                }
                result => result?,
            };
            stream.write_all(&match request.method.as_str() {
                "GET" => self.get(request.path.as_bytes()),
                "PUT" => self.put(request.path.into(), request.body),
                _ => response("405 Method Not Allowed", &[]),
            })?;
        }
    }

    fn next_id(&self) -> RequestId {
        RequestId { boot: self.boot, serial: self.serial.fetch_add(1, Relaxed) }
    }

    fn get(&self, key: &[u8]) -> Vec<u8> {
        let (id, (reply, replies)) = (self.next_id(), channel());
        let op = (0..ATTEMPTS).find_map(|_| {
            let _ = self.events.send(Event::Read(id, reply.clone()));
            replies.recv_timeout(RETRY_INTERVAL).ok()
        });
        match op.and_then(|op| self.store.read(key, op, ATTEMPTS * RETRY_INTERVAL)) {
            Some(Some(value)) => response(OK, &value),
            Some(None) => response("404 Not Found", &[]),
            None => response(UNAVAILABLE, &[]),
        }
    }

    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Vec<u8> {
        let session = self.take_session();
        let id = self.next_id();
        let mut entry = Entry { session, id, key, value };
        let is_applied = (0..ATTEMPTS).any(|attempt| {
            if attempt > 0 && Bug::RETRY_GETS_NEW_ID.is_on() {
                entry.id = self.next_id();
            }
            let _ = self.events.send(Event::Write(entry.clone()));
            self.store.wait_for_write(session, id, RETRY_INTERVAL)
        });
        self.sessions.lock().unwrap().idle.push(session);
        response(if is_applied { OK } else { UNAVAILABLE }, &[])
    }

    /// The lowest byte of a session's number is its node.
    fn take_session(&self) -> u64 {
        let mut sessions = self.sessions.lock().unwrap();
        sessions.idle.pop().unwrap_or_else(|| {
            sessions.created += 1;
            sessions.created << 8 | self.node
        })
    }
}

fn response(status: &str, body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

/// Fails with `InvalidData` if the request is malformed, chunked or too large.
fn read_request(input: &mut impl BufRead) -> io::Result<Request> {
    let first = read_line(input)?;
    let [method, path, _version] = first.split(' ').collect::<Vec<_>>()[..] else {
        return Err(ErrorKind::InvalidData.into());
    };
    let mut length = Some(0);
    while let Some((name, value)) = read_line(input)?.split_once(':') {
        if name.eq_ignore_ascii_case("content-length") {
            length = value.trim().parse().ok().filter(|length| *length <= VALUE_BYTES);
        } else if name.eq_ignore_ascii_case("transfer-encoding") {
            return Err(ErrorKind::InvalidData.into());
        }
    }
    let mut body = vec![0; length.ok_or(ErrorKind::InvalidData)?];
    input.read_exact(&mut body)?;
    Ok(Request { method: method.into(), path: path.into(), body })
}

fn read_line(input: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    match input.take(LINE_BYTES).read_line(&mut line)? {
        0 => Err(ErrorKind::UnexpectedEof.into()),
        _ if line.ends_with('\n') => Ok(line.trim_end().into()),
        _ => Err(ErrorKind::InvalidData.into()),
    }
}
