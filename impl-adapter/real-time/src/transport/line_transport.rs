//! Connections on which each frame is one line, and a TCP client of a line-based server.

use crate::transport::{transport_closed, unknown_peer};
use crate::{Task, Transport, lock};
use schism::NodeId;
use std::io::{Error, ErrorKind, Result};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// A TCP client of a line-based server. It connects when a frame is sent, and reconnects with the
/// next one after the connection was lost.
pub struct LineTransport {
    server: NodeId,
    address: SocketAddr,
    connection: std::sync::Mutex<Option<LineConnection<OwnedWriteHalf>>>,
    arrived: UnboundedSender<Vec<u8>>,
    inbox: Mutex<UnboundedReceiver<Vec<u8>>>,
}

impl LineTransport {
    /// A client of the server at this address. It connects when the first frame is sent.
    pub fn new(server: NodeId, address: SocketAddr) -> LineTransport {
        let (arrived, inbox) = unbounded_channel();
        let connection = std::sync::Mutex::default();
        LineTransport { server, address, connection, arrived, inbox: Mutex::new(inbox) }
    }

    async fn connect(&self) -> Result<LineWriter<OwnedWriteHalf>> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let (reader, writer) = stream.into_split();
        let (connection, writer) = LineConnection::new(reader, writer, self.arrived.clone());
        *lock(&self.connection) = Some(connection);
        Ok(writer)
    }
}

impl Transport for LineTransport {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        if to != self.server {
            return Err(unknown_peer(to));
        }
        check_line(&frame)?;
        let open = lock(&self.connection).as_ref().and_then(LineConnection::usable_writer);
        let writer = match open {
            Some(writer) => writer,
            None => self.connect().await?,
        };
        write_lines(&writer, [frame]).await
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        let frame = self.inbox.lock().await.recv().await.ok_or_else(transport_closed)?;
        Ok((self.server, frame))
    }

    fn is_connection_oriented(&self) -> bool {
        true
    }

    fn disconnect(&self, peer: NodeId) {
        if peer == self.server {
            *lock(&self.connection) = None;
        }
    }
}

/// A connection on which each frame is one line. Dropping it ends the task that reads.
pub(crate) struct LineConnection<W> {
    writer: LineWriter<W>,
    _reader: Task,
}

/// The writing half of a connection. It is taken out while lines are written, so a write that is
/// cancelled halfway leaves `None`, and the connection is not used again.
pub(crate) type LineWriter<W> = Arc<Mutex<Option<W>>>;

impl<W: Send + 'static> LineConnection<W> {
    /// Passes each line that arrives to `arrived`. Also returns the writer of the connection.
    pub(crate) fn new(
        reader: impl AsyncRead + Unpin + Send + 'static,
        writer: W,
        arrived: UnboundedSender<Vec<u8>>,
    ) -> (LineConnection<W>, LineWriter<W>) {
        let writer = Arc::new(Mutex::new(Some(writer)));
        let own = Arc::downgrade(&writer);
        let _reader = Task::spawn(async move {
            read_lines(reader, &arrived).await;
            // The other side hung up, so the next frame needs a new connection.
            if let Some(writer) = own.upgrade() {
                writer.lock().await.take();
            }
        });
        (LineConnection { writer: Arc::clone(&writer), _reader }, writer)
    }

    /// The writer, if the connection can still be used.
    pub(crate) fn usable_writer(&self) -> Option<LineWriter<W>> {
        let usable = self.writer.try_lock().map_or(true, |writer| writer.is_some());
        usable.then(|| Arc::clone(&self.writer))
    }
}

/// Longest accepted line, in bytes; a longer one ends the connection. This bounds memory.
const LINE_MAX: u64 = 1 << 20;

/// Passes on each line until the connection ends.
async fn read_lines(reader: impl AsyncRead + Unpin, arrived: &UnboundedSender<Vec<u8>>) {
    let mut lines = BufReader::new(reader);
    loop {
        let mut line = Vec::new();
        let read = (&mut lines).take(LINE_MAX).read_until(b'\n', &mut line).await;
        // A last line without its newline is incomplete and dropped.
        if read.is_err() || line.pop() != Some(b'\n') || arrived.send(line).is_err() {
            return;
        }
    }
}

/// Returns an error if a frame is not a single line.
pub(crate) fn check_line(frame: &[u8]) -> Result<()> {
    if frame.contains(&b'\n') {
        return Err(Error::new(ErrorKind::InvalidInput, "a frame must not contain a newline"));
    }
    Ok(())
}

/// Writes each frame as a line.
pub(crate) async fn write_lines<W: AsyncWrite + Unpin>(
    writer: &LineWriter<W>,
    frames: impl IntoIterator<Item = Vec<u8>>,
) -> Result<()> {
    let mut bytes = Vec::new();
    for frame in frames {
        bytes.extend(frame);
        bytes.push(b'\n');
    }
    let mut slot = writer.lock().await;
    let mut open = slot.take().ok_or_else(transport_closed)?;
    open.write_all(&bytes).await?;
    open.flush().await?;
    *slot = Some(open);
    Ok(())
}
