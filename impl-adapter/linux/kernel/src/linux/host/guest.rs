//! Functions for the test's own code in a machine, and the calls with which the kernel answers them.

use crate::Output;
use crate::linux::calls::loader::{Executable, Invocation};
use crate::linux::calls::threads::Wait;
use crate::linux::{CallResult, Kernel, NEVER, fail};
use schism_linux_trap::{Pointer, guest};
use std::collections::VecDeque;
use std::os::unix::ffi::OsStrExt;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::path::Path;
use std::rc::Rc;

// The topics of messages to the kernel.
const OUTPUT: u32 = 0;
const WAIT_UNTIL_IDLE: u32 = 1;
const SPARE_THREAD: u32 = 2;
const SHOW_PANIC: u32 = 3;
const MESSAGE: u32 = 4;

/// Adds an output to the current event.
pub fn emit(output: &Output) {
    guest::send(OUTPUT, &postcard::to_vec(output).expect("outputs are plain data"));
}

/// Adds an [`Output::Message`] to the current event. It does not allocate.
pub fn send(message: &[u8]) {
    guest::send(MESSAGE, message);
}

/// Waits for the next [`Input::Message`](crate::Input::Message).
#[must_use]
pub fn receive() -> Vec<u8> {
    guest::receive()
}

/// Waits until the other threads have run and wait again. That happens at most once in an event.
pub fn wait_until_idle() {
    guest::send(WAIT_UNTIL_IDLE, &[]);
}

/// Marks this thread, and those that it starts, as part of the test and not of the service.
pub fn spare_thread() {
    guest::send(SPARE_THREAD, &[]);
}

/// Lets gdb see this thread, if the node is debugged.
pub fn show_panic() {
    guest::send(SHOW_PANIC, &[]);
}

/// Sets the functions that report failures; see [`guest::Reporter`].
pub fn report_failures(panic: fn(&PanicHookInfo<'_>), lost_hook: fn()) {
    guest::report_failures(guest::Reporter { panic, lost_hook });
}

/// Runs `main` on a thread with the name and the stack size that it would have in a Rust program.
pub(crate) fn launch(main: impl Fn() + Send + 'static) {
    let run = move || {
        let result = catch_unwind(AssertUnwindSafe(main));
        std::process::exit(if result.is_ok() { 0 } else { 101 });
    };
    let builder = std::thread::Builder::new().name("main".to_owned()).stack_size(8 << 20);
    match builder.spawn::<_, ()>(run) {
        Ok(thread) => drop(thread.join()),
        Err(error) => emit(&Output::Unsupported(format!("cannot start its main thread: {error}"))),
    }
}

/// The state of a program that is a function of the test.
#[derive(Default)]
pub(crate) struct Guest {
    /// Whether the program has reached the point from which lives start.
    is_loaded: bool,
    /// Stands for its function.
    main: Option<u64>,
    messages: VecDeque<Vec<u8>>,
}

impl Guest {
    pub(crate) const fn is_running(&self) -> bool {
        self.main.is_some()
    }
}

impl Kernel {
    /// Starts the running executable, and runs it as far as all nodes are equal.
    pub(crate) fn load_guest(&mut self) -> Result<(), String> {
        self.create_first_process(Path::new("/"));
        let mut environment = self.environment();
        let libraries = std::env::var_os("LD_LIBRARY_PATH");
        environment.extend(libraries.map(|path| [b"LD_LIBRARY_PATH=", path.as_bytes()].concat()));
        // Each life would repeat the lazy binding.
        environment.push(b"LD_BIND_NOW=1".to_vec());
        let name = guest::PROGRAM_NAME.as_bytes();
        let invocation =
            Invocation { path: name.into(), arguments: vec![name.into()], environment };
        self.open_own_executable()
            .and_then(|(file, source)| Executable::parse(Rc::new(file), source))
            .and_then(|executable| self.replace_program(&executable, &invocation))
            .map_err(|_| "cannot load the executable of the test")?;
        let mut due = 0;
        while !self.host.guest.is_loaded && due != NEVER {
            due = self.handle_event(crate::Clocks { now: due, jumped: 0 }, Vec::new());
        }
        if self.host.guest.is_loaded {
            // Without shortcuts, the calls are only slower.
            let _ = self.shorten_calls_of_libc();
            return Ok(());
        }
        let lines = crate::linux::OUTPUTS.take().into_iter().filter_map(|output| match output {
            Output::Log(line) | Output::Unsupported(line) => Some(line),
            _ => None,
        });
        Err(format!("its libraries do not start: {}", lines.collect::<Vec<_>>().join("; ")))
    }

    /// Lets the loaded program call this function at the first event.
    pub(crate) fn start_guest(&mut self, main: u64) {
        self.adopt_first_process(Path::new(schism_linux_types::FOLDER));
        self.host.guest.main = Some(main);
        self.deliver_message(self.environment().join(&0));
    }

    pub(crate) fn deliver_message(&mut self, bytes: Vec<u8>) {
        self.host.guest.messages.push_back(bytes);
        self.threads.wake(Wait::Message);
    }

    /// [`guest::START`]. It fails in a program that a node has started.
    pub(crate) fn wait_for_start(&mut self) -> CallResult<u64> {
        if !self.threads.current().has_waited()
            && std::mem::replace(&mut self.host.guest.is_loaded, true)
        {
            return fail(libc::ENOSYS);
        }
        self.host
            .guest
            .main
            .map_or_else(|| self.wait_despite_signals(Wait::Message, NEVER).and(Ok(0)), Ok)
    }

    /// [`guest::RECEIVE`].
    pub(crate) fn pass_message(
        &mut self,
        buffer: Pointer<u8>,
        capacity: usize,
    ) -> CallResult<usize> {
        let Some(size) = self.host.guest.messages.front().map(Vec::len) else {
            return self.wait_restartably(Wait::Message, NEVER).and(Ok(0));
        };
        if size <= capacity {
            self.memory
                .write_bytes(buffer, &self.host.guest.messages.pop_front().unwrap_or_default())?;
        }
        Ok(size)
    }

    /// [`guest::SEND`].
    pub(crate) fn take_message(
        &mut self,
        topic: u32,
        buffer: Pointer<u8>,
        size: usize,
    ) -> CallResult {
        let thread = self.threads.current();
        match topic {
            SPARE_THREAD => {
                thread.is_spared = true;
                self.descriptors.is_spared = true;
            }
            SHOW_PANIC => self.show_panic(),
            MESSAGE => crate::linux::emit(Output::Message(self.memory.read_bytes(buffer, size)?)),
            WAIT_UNTIL_IDLE if thread.has_waited() => {}
            WAIT_UNTIL_IDLE => self.wait_despite_signals(Wait::Idle, NEVER)?,
            _ => {
                let bytes = self.memory.read_bytes(buffer, size)?;
                crate::linux::emit(postcard::from_bytes(&bytes).map_err(|_| libc::EINVAL)?);
            }
        }
        Ok(())
    }
}
