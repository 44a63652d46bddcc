//! A TCP proxy that breaks the network between any client and any server, without changing either.
//!
//! A stream cannot lose data and go on, so a connection whose data is lost ends, as it would after
//! the retransmissions of a real one.

use crate::{Task, lock};
use schism::Seed;
use schism::seed::Ratio;
use std::io::Result;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// A proxy in front of one server. Dropping it closes all of its connections.
pub struct TcpProxy {
    address: SocketAddr,
    faults: Arc<Faults>,
    _listener: Task,
}

/// The faults that all connections of a proxy share.
struct Faults {
    seed: Seed,
    /// Whether the server is cut off. Connections end when this becomes true.
    cut: watch::Sender<bool>,
    /// For requests and answers: the share that is lost, and the number of pieces so far.
    losses: [Mutex<(Ratio, u64)>; 2],
}

/// The direction of data that can be lost.
#[derive(Clone, Copy)]
enum Stream {
    Requests,
    Answers,
}

const NOTHING: Ratio = Ratio { numerator: 0, denominator: 1 };

impl TcpProxy {
    /// Starts a proxy on loopback for the server at this address.
    ///
    /// # Errors
    /// Loopback is unavailable, or no port is free.
    pub async fn start(server: SocketAddr, seed: Seed) -> Result<TcpProxy> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let losses = [Mutex::new((NOTHING, 0)), Mutex::new((NOTHING, 0))];
        let faults = Arc::new(Faults { seed, cut: watch::Sender::new(false), losses });
        let _listener = Task::spawn(accept_clients(listener, server, Arc::clone(&faults)));
        Ok(TcpProxy { address, faults, _listener })
    }

    /// The address to which clients connect.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Cuts the server off: all connections end, and new ones are closed at once.
    pub fn cut(&self) {
        self.faults.cut.send_replace(true);
    }

    /// Whether the server is cut off.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        *self.faults.cut.borrow()
    }

    /// Loses this share of the requests, each with its connection.
    pub fn lose_requests(&self, share: Ratio) {
        lock(&self.faults.losses[Stream::Requests as usize]).0 = share;
    }

    /// Loses this share of the answers, each with its connection. The server has done the work.
    pub fn lose_answers(&self, share: Ratio) {
        lock(&self.faults.losses[Stream::Answers as usize]).0 = share;
    }

    /// Ends all faults. Clients must connect again.
    pub fn heal(&self) {
        self.faults.cut.send_replace(false);
        self.lose_requests(NOTHING);
        self.lose_answers(NOTHING);
    }
}

async fn accept_clients(listener: TcpListener, server: SocketAddr, faults: Arc<Faults>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((client, _)) = accepted else { continue };
                connections.spawn(connect(client, server, Arc::clone(&faults)));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Passes data in both directions until one side hangs up or a fault ends the connection.
async fn connect(client: TcpStream, server: SocketAddr, faults: Arc<Faults>) {
    let mut cut = faults.cut.subscribe();
    if *cut.borrow_and_update() {
        return;
    }
    let Ok(server) = TcpStream::connect(server).await else { return };
    // Small messages must not wait for others. If this fails, they are only slower.
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    tokio::select! {
        () = pass(from_client, to_server, &faults, Stream::Requests) => {}
        () = pass(from_server, to_client, &faults, Stream::Answers) => {}
        _ = cut.changed() => {}
    }
}

async fn pass(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    faults: &Faults,
    stream: Stream,
) {
    let mut piece = vec![0; 1 << 16];
    while let Ok(length @ 1..) = from.read(&mut piece).await {
        if faults.loses_next(stream) || to.write_all(&piece[..length]).await.is_err() {
            return;
        }
    }
}

impl Faults {
    fn loses_next(&self, stream: Stream) -> bool {
        let mut losses = lock(&self.losses[stream as usize]);
        losses.1 += 1;
        self.seed.fork(stream as u64).fork(losses.1).is_hit(losses.0)
    }
}
