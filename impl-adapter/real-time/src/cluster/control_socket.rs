//! The control socket of a served cluster: it accepts one command line per connection on loopback
//! and sends a reply. The address and a secret are in a file that only its owner can read, so other
//! users of the machine cannot send commands.

use crate::{Task, random_secret};
use std::fs;
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Longest accepted command line, in bytes.
const LINE_MAX: u64 = 1 << 12;
/// Timeout for a command line and for its reply.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(10);

/// A received command line and the channel for its reply.
pub struct ControlRequest {
    /// The command, without its line break.
    pub line: String,
    /// Takes the text to send back.
    pub reply: oneshot::Sender<String>,
}

/// A listening control socket. Dropping it deletes its file.
pub struct ControlSocket {
    requests: Receiver<ControlRequest>,
    file: PathBuf,
    /// The content of `file`.
    file_text: String,
    _listener: Task,
}

impl ControlSocket {
    /// Listens on a free port of loopback and writes its address and secret to `file`. Fails if a
    /// running cluster already listens there.
    pub async fn open(file: &Path) -> Result<ControlSocket> {
        if send_command(file, "status").is_ok() {
            let text = format!(
                "another cluster is running, and its control file is {}; use --control to choose \
                 another file",
                file.display()
            );
            return Err(Error::new(ErrorKind::AddrInUse, text));
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, secret) =
            (listener.local_addr()?, format!("{:016x}{:016x}", random_secret(), random_secret()));
        if let Some(folder) = file.parent() {
            fs::create_dir_all(folder)?;
        }
        let text = format!("{address} {secret}\n");
        write_private_file(file, &text)?;
        let (sender, asked) = channel(16);
        let _listener = Task::spawn(listen(listener, secret, sender));
        Ok(ControlSocket { requests: asked, file: file.to_owned(), file_text: text, _listener })
    }

    /// Waits for the next command. Cancelling this future loses none.
    pub async fn next(&mut self) -> Option<ControlRequest> {
        self.requests.recv().await
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        if fs::read_to_string(&self.file).is_ok_and(|text| text == self.file_text) {
            // Ignore errors: nobody listens at the address in a stale file, and the next cluster
            // overwrites it.
            let _ = fs::remove_file(&self.file);
        }
    }
}

/// Writes a file that only its owner can read, on Unix. It replaces an existing file, because that
/// could be readable by others, or be open already.
fn write_private_file(file: &Path, text: &str) -> Result<()> {
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    let mut private = tempfile::NamedTempFile::new_in(folder.unwrap_or(Path::new(".")))?;
    private.write_all(text.as_bytes())?;
    private.persist(file)?;
    Ok(())
}

async fn listen(listener: TcpListener, secret: String, asked: Sender<ControlRequest>) {
    let mut talks = tokio::task::JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                if let Ok((stream, _)) = accepted {
                    talks.spawn(timeout(CONTROL_TIMEOUT, handle_connection(stream, secret.clone(), asked.clone())));
                }
            }
            Some(_) = talks.join_next() => {}
        }
    }
}

/// Reads one command line, passes it on, and sends the reply.
async fn handle_connection(
    mut stream: tokio::net::TcpStream,
    secret: String,
    asked: Sender<ControlRequest>,
) -> Option<()> {
    let (reader, mut writer) = stream.split();
    let mut line = String::new();
    BufReader::new(reader.take(LINE_MAX)).read_line(&mut line).await.ok()?;
    // Without the right secret the connection is closed without a reply.
    let line = line.strip_prefix(secret.as_str())?.trim().to_owned();
    let (reply, heard) = oneshot::channel();
    asked.send(ControlRequest { line, reply }).await.ok()?;
    let reply = heard.await.ok()?;
    writer.write_all(reply.as_bytes()).await.ok()
}

/// Sends a command to the cluster that wrote `file`, and returns its reply.
pub fn send_command(file: &Path, line: &str) -> Result<String> {
    let nobody = || Error::new(ErrorKind::NotFound, "no cluster is running");
    let text = fs::read_to_string(file).map_err(|error| match error.kind() {
        ErrorKind::NotFound => nobody(),
        _ => error,
    })?;
    let (address, secret) = text.trim().split_once(' ').ok_or_else(nobody)?;
    let address: SocketAddr = address.parse().map_err(|_| nobody())?;
    if !address.ip().is_loopback() {
        return Err(nobody());
    }
    // If the connection is refused, the file is left over from an earlier cluster.
    let mut stream = TcpStream::connect_timeout(&address, CONTROL_TIMEOUT).map_err(|_| nobody())?;
    stream.set_read_timeout(Some(CONTROL_TIMEOUT))?;
    stream.write_all(format!("{secret} {line}\n").as_bytes())?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply)?;
    if reply.is_empty() {
        return Err(Error::new(ErrorKind::UnexpectedEof, "the cluster closed the connection"));
    }
    Ok(reply)
}
