//! Starts gdb on the user's terminal, or waits for it on a port, and carries its packets to the [`Stub`].

use super::cursor::Cursor;
use super::libraries::thread_storage;
use super::stub::Stub;
use crate::linux::host::affinity;
use gdbstub::conn::Connection;
use gdbstub::stub::GdbStub;
use gdbstub::stub::state_machine::GdbStubStateMachine as State;
use std::fs::Permissions;
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tempfile::TempDir;

const SETTINGS: &str = "
# The stub names the real path of each file.
set sysroot /
set remotetimeout 600
set print thread-events off
# Without the debug information of libc, gdb does not know this type.
macro define errno ((int) errno)
# Otherwise gdb would step through one thread, and blame it for the writes of the others.
define hook-watch
set can-use-hw-watchpoints 1
end
";
const PACKET_SIZE: usize = 1 << 16;

/// A directory for the socket and for copies of libraries, which no other user can enter.
fn create_directory() -> io::Result<TempDir> {
    tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir()
}

/// Returns when gdb exits. `SCHISM_GDB_COMMANDS` may name a file of commands, after which it does.
pub(super) fn start(cursor: Cursor<'_>) -> io::Result<()> {
    let directory = create_directory()?;
    let mut stub = Stub::new(cursor, directory.path())?;
    let socket = directory.path().join("socket");
    let listener = UnixListener::bind(&socket)?;
    let mut gdb = spawn(&socket)?;
    // The terminal sends Ctrl-C to both processes, and it is meant for gdb.
    schism_linux_trap::ignoring_interrupts(|| {
        let result = accept(&listener, &mut gdb)
            .and_then(|stream| serve(&mut stub, &stream, &|| stream.shutdown(Shutdown::Both)));
        gdb.wait().and(result)
    })
}

fn spawn(socket: &Path) -> io::Result<Child> {
    let mut command = Command::new("gdb");
    let settings = socket.with_file_name("settings.gdb");
    std::fs::write(&settings, SETTINGS)?;
    command.args(["--quiet", "-x"]).arg(settings);
    command.args(["-ex", &format!("target remote {}", socket.display())]);
    if let Some(file) = std::env::var_os("SCHISM_GDB_COMMANDS") {
        std::fs::metadata(&file).map_err(|error| {
            io::Error::other(format!("SCHISM_GDB_COMMANDS: {}: {error}", file.display()))
        })?;
        command.args(["--batch", "-x"]).arg(file);
    }
    affinity::release_thread();
    command.spawn().map_err(|error| match error.kind() {
        ErrorKind::NotFound => io::Error::other("gdb is not installed, or is not in PATH"),
        _ => io::Error::other(format!("cannot start gdb: {error}")),
    })
}

#[expect(clippy::disallowed_methods, reason = "gdb starts in real time")]
fn accept(listener: &UnixListener, gdb: &mut Child) -> io::Result<UnixStream> {
    listener.set_nonblocking(true)?;
    loop {
        match listener.accept() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            result => return result.map(|(stream, _)| stream),
        }
        if let Some(status) = gdb.try_wait()? {
            return Err(io::Error::other(format!("gdb ended before it connected ({status})")));
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Serves the first debugger that connects to a port of the loopback interface.
pub(super) fn listen(cursor: Cursor<'_>, port: u16, print: &mut dyn FnMut(&str)) -> io::Result<()> {
    let directory = create_directory()?;
    let mut stub = Stub::new(cursor, directory.path())?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .map_err(|error| io::Error::other(format!("cannot listen on port {port}: {error}")))?;
    let address = listener.local_addr()?;
    print(&format!("  connect   gdb -ex 'set sysroot /' -ex 'target remote {address}'"));
    let (stream, _) = listener.accept()?;
    drop(listener);
    stream.set_nodelay(true)?;
    serve(&mut stub, &stream, &|| stream.shutdown(Shutdown::Both))
}

/// Another thread reads the stream, so that Ctrl-C can interrupt a motion. `close` must end its read.
fn serve(
    stub: &mut Stub<'_>,
    mut stream: impl Read + Write + Copy + Send,
    close: &dyn Fn() -> io::Result<()>,
) -> io::Result<()> {
    let interrupt = Arc::clone(&stub.cursor.get_mut().interrupt);
    let (sender, packets) = mpsc::channel();
    std::thread::scope(|scope| {
        let mut reader = BufReader::new(stream);
        scope.spawn(move || {
            let mut packets = std::iter::from_fn(|| read_packet(&mut reader, &interrupt).ok());
            packets.try_for_each(|packet| sender.send(packet))
        });
        let result = respond(stub, &packets, Responses(BufWriter::new(&mut stream)));
        // Ignore errors: gdb may have closed the connection.
        let _ = close();
        result
    })
}

fn read_packet(reader: &mut impl BufRead, interrupt: &AtomicBool) -> io::Result<Vec<u8>> {
    const CTRL_C: u8 = 3;
    let mut packet = vec![0];
    while packet != b"$" {
        reader.read_exact(&mut packet)?;
        interrupt.store(packet == [CTRL_C], Relaxed);
    }
    reader.take(PACKET_SIZE as u64).read_until(b'#', &mut packet)?;
    reader.take(2).read_to_end(&mut packet)?;
    Ok(packet)
}

struct Responses<'a>(BufWriter<&'a mut dyn Write>);

impl Responses<'_> {
    /// Sends a packet for which `gdbstub` has no interface.
    fn send(&mut self, text: &str) -> io::Result<()> {
        write!(self.0, "${text}#{:02x}", text.bytes().fold(0, u8::wrapping_add))?;
        self.0.flush()
    }

    /// Prints a text in gdb while the process runs. After an error, the next response fails, too.
    fn print(&mut self, text: &str) {
        let digits: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
        let _ = self.send(&format!("O{digits}"));
    }
}

impl Connection for Responses<'_> {
    type Error = io::Error;

    fn write(&mut self, byte: u8) -> io::Result<()> {
        self.0.write_all(&[byte])
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// The response to `qGetTLSAddr:pPROCESS.THREAD,OFFSET,LIBRARY`, which asks for the address of a thread-local variable.
fn locate_thread_local(stub: &mut Stub<'_>, arguments: &[u8]) -> Option<String> {
    let fields = str::from_utf8(arguments).ok()?.rsplit('.').next()?.split([',', '#']);
    let mut numbers = fields.map(|field| u64::from_str_radix(field, 16).ok());
    let (thread, offset, library) = (numbers.next()??, numbers.next()??, numbers.next()??);
    let start = thread_storage(stub.cursor.get_mut(), thread as i32, library)?;
    Some(format!("{:016x}", start.wrapping_add(offset)))
}

fn respond(
    stub: &mut Stub<'_>,
    packets: &mpsc::Receiver<Vec<u8>>,
    responses: Responses<'_>,
) -> io::Result<()> {
    let server = GdbStub::builder(responses).packet_buffer_size(PACKET_SIZE).build();
    let mut state = server.map_err(io::Error::other)?.run_state_machine(stub);
    let mut unread = Vec::new().into_iter();
    loop {
        state = match (state.map_err(io::Error::other)?, unread.next()) {
            (State::Idle(server), Some(byte)) => server.incoming_data(stub, byte),
            (State::Idle(mut server), None) => {
                let Ok(packet) = packets.recv() else { return Ok(()) };
                if let Some(arguments) = packet.strip_prefix(b"$qGetTLSAddr:") {
                    let address = locate_thread_local(stub, arguments);
                    server.borrow_conn().send(address.as_deref().unwrap_or("E01"))?;
                } else if packet.starts_with(b"$vKill") {
                    // `gdbstub` would leave without the response that gdb waits for.
                    return server.borrow_conn().send("OK");
                } else {
                    unread = packet.into_iter();
                }
                Ok(server.into())
            }
            (State::Running(mut server), _) => {
                let reason = stub.run(&mut |text| server.borrow_conn().print(text))?;
                server.report_stop(stub, reason)
            }
            (State::CtrlCInterrupt(_) | State::Disconnected(_), _) => return Ok(()),
        };
    }
}
