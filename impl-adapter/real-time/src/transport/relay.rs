//! Accepts TCP connections and passes their data on, as far as faults allow. The links between
//! processes and [`TcpProxy`](super::TcpProxy) only decide which faults a connection has.

use crate::Task;
use schism::seed::Ratio;
use std::collections::VecDeque;
use std::io::{ErrorKind, Result};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// How one direction of a link treats its data.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct LinkSetting {
    pub is_cut: bool,
    pub delay: Duration,
    /// The share of the packets that are lost. Only namespaces have packets.
    pub loss: Option<Ratio>,
}

/// A direction of a connection.
#[derive(Clone, Copy)]
pub enum Stream {
    Requests,
    Answers,
}

/// Learns of the data of a connection.
pub trait RelayObserver: Sync {
    /// A piece of data was read. Returns a number for it, if its delivery is of interest.
    fn note_piece(&self, stream: Stream, bytes: &[u8], is_held: bool) -> Option<usize>;

    /// The piece with this number was written to its receiver.
    fn note_delivery(&self, piece: usize);
}

/// Listens on loopback, and runs `serve` for each connection. All of them end with the returned task.
pub async fn listen<F: Future<Output = ()> + Send + 'static>(
    serve: impl Fn(TcpStream) -> F + Send + 'static,
) -> Result<(SocketAddr, Task)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    let task = Task::spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => {
                    let Ok((client, _)) = accepted else { continue };
                    connections.spawn(serve(client));
                }
                Some(_) = connections.join_next() => {}
            }
        }
    });
    Ok((address, task))
}

/// Connects a client with a server, and passes data until both sides have ended. `links` has the link
/// to the server and the one back. The connection ends if `loses` is true for a piece of data.
/// It is reset at both ends if `reset` completes.
pub async fn relay(
    mut client: TcpStream,
    server: SocketAddr,
    links: Option<[watch::Receiver<LinkSetting>; 2]>,
    loses: &(dyn Fn(Stream) -> bool + Sync),
    observer: Option<&dyn RelayObserver>,
    reset: impl Future<Output = ()>,
) {
    let clear = || watch::Sender::new(LinkSetting::default()).subscribe();
    let [mut there, mut back] = links.unwrap_or_else(|| [clear(), clear()]);
    // A connection needs packets in both directions.
    wait_until_restored(&mut there).await;
    wait_until_restored(&mut back).await;
    let Ok(mut server) = TcpStream::connect(server).await else { return };
    // Small messages must not wait for others. If this fails, they are only slower.
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    // An error only serves to end both directions.
    let both = async {
        tokio::try_join!(
            pass(from_client, to_server, there, Stream::Requests, loses, observer),
            pass(from_server, to_client, back, Stream::Answers, loses, observer),
        )
    };
    tokio::select! {
        biased;
        () = reset => {}
        _ = both => return,
    }
    // If this fails, they are only closed.
    let _ = (client.set_zero_linger(), server.set_zero_linger());
}

async fn wait_until_restored(link: &mut watch::Receiver<LinkSetting>) {
    // An error means that nobody can cut the link any more.
    let _ = link.wait_for(|state| !state.is_cut).await;
}

/// Number of pieces that can be under way on a slow link.
const PIECES_MAX: usize = 256;

/// Passes the data of one direction. The end of the data is held back by a cut like the data.
async fn pass(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    mut link: watch::Receiver<LinkSetting>,
    stream: Stream,
    loses: &(dyn Fn(Stream) -> bool + Sync),
    observer: Option<&dyn RelayObserver>,
) -> Result<()> {
    let mut pieces: VecDeque<(Instant, Vec<u8>, Option<usize>)> = VecDeque::new();
    let mut buffer = vec![0; 1 << 16];
    let mut has_ended = false;
    while !has_ended || !pieces.is_empty() {
        let due = pieces.front().map(|(due, ..)| *due);
        // A cut link still takes a little data, so that an observer learns what it holds back.
        let size = || pieces.iter().map(|(_, piece, _)| piece.len()).sum::<usize>();
        let is_full =
            pieces.len() >= PIECES_MAX || (link.borrow().is_cut && size() >= buffer.len());
        let has_room = !has_ended && !is_full;
        let turn = async {
            sleep_until(due.unwrap_or_else(Instant::now)).await;
            wait_until_restored(&mut link).await;
        };
        tokio::select! {
            read = from.read(&mut buffer), if has_room => {
                let LinkSetting { delay, is_cut, .. } = *link.borrow();
                match read {
                    Ok(1..) if loses(stream) => return Err(ErrorKind::ConnectionAborted.into()),
                    Ok(length @ 1..) => {
                        let piece = &buffer[..length];
                        let number = observer.and_then(|it| it.note_piece(stream, piece, is_cut));
                        pieces.push_back((Instant::now() + delay, piece.to_vec(), number));
                    }
                    Ok(0) | Err(_) => has_ended = true,
                }
            }
            () = turn, if due.is_some() => {
                let Some((_, piece, number)) = pieces.pop_front() else { continue };
                if to.write_all(&piece).await.is_err() {
                    return Ok(());
                }
                if let Some((observer, number)) = observer.zip(number) {
                    observer.note_delivery(number);
                }
            }
        }
    }
    wait_until_restored(&mut link).await;
    // Ignore errors: the receiver may be gone.
    let _ = to.shutdown().await;
    Ok(())
}
