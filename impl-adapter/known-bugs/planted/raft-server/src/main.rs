//! A small replicated key-value server: Raft, a write-ahead log, snapshots, sessions and leases.
//!
//!     kv serve ID HTTP_PORT RAFT_PORT DIR MEMBER...   (a member is HOST:PORT, in the order of ids)
//!     kv ask HTTP_PORT PATH                           (prints the answer; succeeds on 200)
//!
//! `BUG=name` switches on one of the bugs in `bugs/tuning.rs`. Without it, the server is meant to
//! be correct.
//! `SNAPSHOT_EVERY=n` sets the number of entries between snapshots.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a real program has threads, clocks and randomness"
)]

mod bugs;
mod codec;
mod disk;
mod http;
mod log;
mod message;
mod net;
mod raft;
mod reads;
mod store;

use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::mpsc::channel;
use std::{env, io, panic, process};

fn main() {
    // A panic in any thread ends the whole process.
    panic::set_hook(Box::new(|info| {
        eprintln!("{info}");
        process::exit(101);
    }));
    let args: Vec<String> = env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let result = match args[..] {
        ["serve", id, http_port, raft_port, dir, ref members @ ..] => {
            serve(id.parse().expect("ID is a number"), http_port, raft_port, dir.into(), members)
        }
        ["ask", port, path] => http::ask(port, path),
        _ => Err(io::Error::other(
            "usage: kv serve ID HTTP_PORT RAFT_PORT DIR MEMBER... | kv ask HTTP_PORT PATH",
        )),
    };
    if let Err(error) = result {
        eprintln!("error: {error}");
        process::exit(1);
    }
}

fn serve(
    id: usize,
    http_port: &str,
    raft_port: &str,
    dir: PathBuf,
    members: &[&str],
) -> io::Result<()> {
    let snapshot_every =
        env::var("SNAPSHOT_EVERY").map_or(16, |n| n.parse().expect("SNAPSHOT_EVERY is a number"));
    let (events, inbox) = channel();
    let (disk, recovered) = disk::open(&dir, events.clone())?;
    let (store, applier) = store::start(dir, &recovered.snapshot, snapshot_every, events.clone());
    let peers = net::start(
        id,
        TcpListener::bind(format!("127.0.0.1:{raft_port}"))?,
        members,
        events.clone(),
    );
    http::start(
        id,
        recovered.boot,
        TcpListener::bind(format!("127.0.0.1:{http_port}"))?,
        store,
        events,
    );
    raft::Raft::new(id, members.len(), recovered, snapshot_every / 4, disk, peers, applier)
        .run(inbox);
    Ok(())
}
