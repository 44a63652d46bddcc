//! A small replicated key-value server: Viewstamped Replication with a write-ahead log,
//! checkpoints, client sessions and a read lease.
//!
//!     kv ID HTTP_PORT PEER_PORT DIR MEMBER...    (a member is HOST:PORT, in the order of ids)
//!
//! `BUG=name` switches on a planted bug. Without it, the server is meant to be correct.

#![allow(clippy::disallowed_methods, reason = "a real program has threads and clocks")]

mod bugs;
mod checkpoint;
mod codec;
mod http;
mod log;
mod message;
mod net;
mod replica;
mod store;
mod transfer;
mod wal;

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::sync::mpsc::channel;
use std::{env, error::Error, fmt::Display, fs::File, io::Write, panic, process, sync::OnceLock};

fn main() {
    // A panic in any thread ends the whole process.
    panic::set_hook(Box::new(|info| {
        eprintln!("{info}");
        process::exit(101);
    }));
    if let Err(error) = serve(&env::args().skip(1).collect::<Vec<_>>()) {
        eprintln!("error: {error}");
        process::exit(1);
    }
}

/// Appends a fact to the file `$SCHISM_FACTS`, if there is one. `fact` is its name and its fields.
/// Views are terms. Entries have no view, so the log is not reported.
fn report(fact: impl Display) {
    static FILE: OnceLock<Option<File>> = OnceLock::new();
    let open = || File::options().append(true).open(env::var_os("SCHISM_FACTS")?).ok();
    if let Some(mut file) = FILE.get_or_init(open).as_ref() {
        file.write_all(format!("{{\"fact\":{fact}}}\n").as_bytes()).expect("the fact is written");
    }
}

fn serve(args: &[String]) -> Result<(), Box<dyn Error>> {
    let [id, http_port, peer_port, dir, members @ ..] = args else {
        return Err("usage: kv ID HTTP_PORT PEER_PORT DIR MEMBER...".into());
    };
    bugs::select(&env::var("BUG").unwrap_or_default())?;
    let (id, dir): (u64, _) = (id.parse()?, Path::new(dir));
    let members: Vec<SocketAddr> = members.iter().map(|m| m.parse()).collect::<Result<_, _>>()?;
    if !(1..=members.len() as u64).contains(&id) {
        return Err("ID must be the position of a member, counted from 1".into());
    }

    let (events, inbox) = channel();
    let checkpoint = checkpoint::load_newest(dir)?;
    let (disk, recovered) = wal::open(dir, checkpoint.op, events.clone())?;
    report(r#""exact""#);
    report(format!(r#""booted","applied":{},"last":{}"#, checkpoint.op, recovered.log.last()));
    report(format!(r#""snapshot","index":{}"#, checkpoint.op));
    let (store, applier) = store::start(dir, &checkpoint, events.clone());

    let peer_listener = TcpListener::bind((Ipv4Addr::LOCALHOST, peer_port.parse()?))?;
    let http_listener = TcpListener::bind((Ipv4Addr::LOCALHOST, http_port.parse()?))?;
    let network = net::start(id, peer_listener, &members, events.clone());
    http::start(id, recovered.boot, http_listener, store, events);
    replica::Replica::new(id, recovered, checkpoint, network, disk, applier).run(&inbox);
    Ok(())
}
