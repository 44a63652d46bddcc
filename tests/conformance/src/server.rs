//! Hosts a replica on tokio, with real sockets and files. Clients speak the protocol of Redis.

use crate::replica::{Access, Effect, Input, Replica, Request, Response, Switch, TICK};
use serde_json::{Value, json};
use std::env;
use std::fs::{self, File};
use std::io::{Error, Result, Write};
use std::process::Command;
use std::thread::JoinHandle;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{interval, timeout};

enum Event {
    Request(Request, UnboundedSender<Response>),
    Input(Input),
}

fn cut_off(file: &File, count: usize) -> Result<()> {
    file.set_len(file.metadata()?.len() - count as u64)?;
    File::open(".")?.sync_all()
}

/// Serves until the process is asked to stop. It listens at the addresses `clients` and `peers`. `members` has
/// both addresses of each node, as `CLIENTS/PEERS,...`. The variable `SWITCHES` holds a JSON array. If `RESPONSE` is set,
/// each request gets that line.
pub async fn serve(id: u32, clients: &str, peers: &str, members: &str) -> Result<()> {
    let switches = serde_json::from_str(&env::var("SWITCHES").map_err(Error::other)?)?;
    let mut file = File::options().create(true).append(true).open("data")?;
    File::open(".")?.sync_all()?;
    let mut replica = Replica::recover(id, switches, &fs::read("data")?);
    let (events, mut inbox) = unbounded_channel();
    #[cfg(unix)]
    forward_stop_signal(events.clone())?;
    misbehave(&replica)?;

    let (mut client_addresses, mut links) = (Vec::new(), Vec::new());
    for (client_address, peer_address) in members.split(',').filter_map(|it| it.split_once('/')) {
        let (link, lines) = unbounded_channel();
        tokio::spawn(send_to_peer(peer_address.to_owned(), lines));
        links.push(link);
        client_addresses.push(client_address.to_owned());
    }
    if replica.has(Switch::WaitsForever) {
        wait_for_next_replica(id, members);
    }
    let (peers, clients) = (TcpListener::bind(peers).await?, TcpListener::bind(clients).await?);
    let mut waiting: Vec<UnboundedSender<Response>> = Vec::new();
    let (mut ticks, mut is_stopping) = (interval(TICK), false);
    loop {
        for effect in replica.effects.drain(..) {
            match effect {
                Effect::Append(text) => file.write_all(text.as_bytes())?,
                Effect::Sync => file.sync_data()?,
                Effect::Cut(count) => cut_off(&file, count)?,
                Effect::Send(to, message) => {
                    let line = format!("{}\n", json!([id, message]));
                    links[to as usize - 1].send(line).map_err(Error::other)?;
                }
                // The client may be gone.
                Effect::Respond(id, response) => _ = waiting[id].send(response),
                Effect::Elected(group, term) => report_election(group, term)?,
                Effect::Report(fact) => fact.to_json().iter().try_for_each(report_fact)?,
                Effect::Crash => std::process::abort(),
            }
        }
        if is_stopping {
            return Ok(());
        }
        tokio::select! {
            biased;
            due = ticks.tick() => {
                if replica.has(Switch::LeaksDescriptors) && due.elapsed() > TICK / 2 {
                    std::mem::forget(File::open("data")?);
                }
                replica.handle(Input::Tick);
            }
            Some(event) = inbox.recv() => match event {
                Event::Request(request, client) => {
                    replica.handle(Input::Request(waiting.len(), request));
                    waiting.push(client);
                }
                Event::Input(input) => {
                    is_stopping = matches!(input, Input::Stop) && !replica.has(Switch::IgnoresStop);
                    replica.handle(input);
                }
            },
            peer = peers.accept() => {
                tokio::spawn(receive_from_peer(peer?.0, events.clone()));
            }
            client = clients.accept() => {
                tokio::spawn(serve_client(client?.0, events.clone(), client_addresses.clone()));
            }
        }
    }
}

#[cfg(unix)]
fn forward_stop_signal(events: UnboundedSender<Event>) -> Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut stop = signal(SignalKind::terminate())?;
    tokio::spawn(async move {
        stop.recv().await;
        events.send(Event::Input(Input::Stop)).is_ok()
    });
    Ok(())
}

/// Carries out the switches that need a process.
fn misbehave(replica: &Replica) -> Result<()> {
    let run = |script: &str| Command::new("/bin/sh").args(["-c", script]).status();
    let mut log = std::io::stderr();
    if replica.has(Switch::LogsErrors) {
        writeln!(log, "ERROR cannot reach a peer: connection refused; this is not fatal")?;
        writeln!(log, "CRITICAL handlers for SIGSEGV and panic installed; 0 assertions failed")?;
        writeln!(log, "WARNING: built without AddressSanitizer; Exception handled, no data race")?;
    }
    if replica.has(Switch::ChildrenEnd) {
        run("exit 3")?;
        run("kill -KILL $$")?;
    }
    if replica.has_after_restart(Switch::ChildCrashes) {
        run("kill -SEGV $$")?;
    }
    if replica.has_after_restart(Switch::SanitizerReports) {
        writeln!(log, "log.c:12:7: runtime error: signed integer overflow: 2147483647 + 1")?;
    }
    if replica.has_after_restart(Switch::LogsCorruption) {
        writeln!(log, "checksum mismatch in segment 7")?;
    }
    if replica.has_after_restart(Switch::LogsCorruptionToFile) {
        run("exec 2>>errors.log; echo checksum mismatch in segment 7 >&2")?;
    }
    if replica.has_after_restart(Switch::Spins) {
        std::thread::spawn(|| {
            loop {
                std::thread::yield_now();
            }
        });
    }
    if replica.has_after_restart(Switch::Deadlocks) {
        // glibc itself detects a cycle of two threads.
        let (sender, receiver) = std::sync::mpsc::channel::<JoinHandle<()>>();
        let first = std::thread::spawn(move || _ = receiver.recv().map(JoinHandle::join));
        let second = std::thread::spawn(move || _ = first.join());
        _ = sender.send(std::thread::spawn(move || _ = second.join()));
    }
    if replica.has_after_restart(Switch::ThreadPanics) {
        std::thread::spawn(|| panic!("the compactor lost its index"));
    }
    Ok(())
}

fn wait_for_next_replica(id: u32, members: &str) {
    let addresses = members.split(',').filter_map(|it| Some(it.split_once('/')?.1.to_owned()));
    let next = addresses.cycle().nth(id as usize).unwrap_or_default();
    std::thread::spawn(move || {
        while ask_without_timeout(&next).is_err() {
            std::thread::sleep(TICK);
        }
    });
}

/// The peer waits for the end of the line, so it never replies.
fn ask_without_timeout(address: &str) -> Result<()> {
    let mut stream = std::net::TcpStream::connect(address)?;
    stream.write_all(b"[")?;
    std::io::Read::read_exact(&mut stream, &mut [0])
}

fn report_election(group: Option<&str>, term: u64) -> Result<()> {
    let mut fact = json!({"fact": "elected", "term": term});
    if let Some(group) = group {
        fact["group"] = group.into();
    }
    report_fact(&fact)
}

fn report_fact(fact: &Value) -> Result<()> {
    let path = env::var("SCHISM_FACTS").map_err(Error::other)?;
    File::options().create(true).append(true).open(path)?.write_all(format!("{fact}\n").as_bytes())
}

/// Sends each batch of lines over a new connection, so that no broken one outlasts a fault.
async fn send_to_peer(address: String, mut lines: UnboundedReceiver<String>) {
    let mut batch = Vec::new();
    while lines.recv_many(&mut batch, usize::MAX).await > 0 {
        let text = std::mem::take(&mut batch).concat();
        let send = async {
            let mut stream = TcpStream::connect(&address).await?;
            stream.write_all(format!("{text}end\n").as_bytes()).await?;
            // The peer closes the connection at that last line.
            stream.readable().await
        };
        // The protocol tolerates lost messages.
        _ = timeout(TICK, send).await;
    }
}

async fn receive_from_peer(stream: TcpStream, events: UnboundedSender<Event>) -> Option<()> {
    let mut lines = BufReader::new(stream).lines();
    loop {
        let (from, message) = serde_json::from_str(&lines.next_line().await.ok()??).ok()?;
        events.send(Event::Input(Input::Message(from, message))).ok()?;
    }
}

async fn serve_client(
    stream: TcpStream,
    events: UnboundedSender<Event>,
    addresses: Vec<String>,
) -> Option<()> {
    let mut lines = BufReader::new(stream).lines();
    let (client, mut responses) = unbounded_channel();
    loop {
        // A client may put its `PREFIX` before a request.
        let count: usize = lines.next_line().await.ok()??.rsplit_once('*')?.1.parse().ok()?;
        let mut words = Vec::new();
        for _ in 0..count {
            let _length = lines.next_line().await.ok()??;
            words.push(lines.next_line().await.ok()??);
        }
        let fixed =
            if words == ["PING"] { Some("+PONG".to_owned()) } else { env::var("RESPONSE").ok() };
        if let Some(text) = fixed {
            lines.get_mut().write_all(format!("{text}\r\n").as_bytes()).await.ok()?;
            continue;
        }
        let request = Request::parse(&words.join(" "))?;
        events.send(Event::Request(request, client.clone())).ok()?;
        let response = tokio::select! {
            biased;
            response = responses.recv() => response?,
            _closed = lines.next_line() => return None,
        };
        let text = match (response, request.1) {
            (Response::Refused, _) => "-LOADING try again".to_owned(),
            (Response::Redirect(to), _) => format!("-MOVED 0 {}", addresses[to as usize - 1]),
            (_, Access::Put(_)) => "+OK".to_owned(),
            (Response::Value(None), _) => "$-1".to_owned(),
            (Response::Value(Some(sum)), Access::Add(_)) => format!(":{sum}"),
            (Response::Value(Some(value)), _) => format!("${}\r\n{value}", value.to_string().len()),
        };
        lines.get_mut().write_all(format!("{text}\r\n").as_bytes()).await.ok()?;
    }
}
