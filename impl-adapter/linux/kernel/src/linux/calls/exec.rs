//! Starts programs and scripts; see execve(2).

use super::descriptors::Descriptor;
use super::loader::{Executable, Invocation, STACK_SIZE};
use super::threads::{Thread, Wait};
use crate::linux::files::{AtFlags, WORKING_DIRECTORY};
use crate::linux::{CallResult, Interruption, Kernel, emit, fail};
use crate::{Command, Ending, Output};
use schism_linux_trap::{Errno, Pointer};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

/// The number of scripts that may name each other as their interpreters.
const SCRIPTS_MAX: usize = 4;
const TEXT_SIZE_MAX: usize = 1 << 17;

/// A list of C strings that ends with a null pointer.
type Texts = Pointer<Pointer<u8>>;

/// The interpreter of a script, and its argument if it has one.
fn parse_script(start: &[u8]) -> Option<Vec<Vec<u8>>> {
    let line = start.strip_prefix(b"#!")?.split(|byte| matches!(byte, b'\n' | 0)).next()?;
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
    let trim = |text: &[u8]| {
        let start = text.iter().take_while(|byte| is_blank(byte)).count();
        let rest = text[start..].iter().rev().take_while(|byte| is_blank(byte)).count();
        text[start..text.len() - rest].to_vec()
    };
    Some(trim(line).splitn(2, is_blank).map(trim).collect())
}

/// Does the work of each `env NAME=VALUE` at the start of a command, and returns the rest. An image may lack `env`.
fn take_variables<'a>(mut words: &'a [Vec<u8>], environment: &mut Vec<Vec<u8>>) -> &'a [Vec<u8>] {
    while let [first, rest @ ..] = words
        && first == b"env"
        && let count =
            rest.iter().take_while(|word| word.contains(&b'=') && !word.starts_with(b"-")).count()
        && rest.get(count).is_some_and(|program| !program.starts_with(b"-"))
    {
        for variable in &rest[..count] {
            let name = variable.split_inclusive(|byte| *byte == b'=').next().unwrap_or_default();
            environment.retain(|old| !old.starts_with(name));
            environment.push(variable.clone());
        }
        words = &rest[count..];
    }
    words
}

impl Kernel {
    /// The variables of the node, after those that keep programs deterministic.
    pub(crate) fn environment(&self) -> Vec<Vec<u8>> {
        /// A container has its own, or none.
        const OF_MACHINE: [&str; 3] = ["TMPDIR", "TZ", "USER"];
        const DEFAULTS: [(&str, &str); 4] = [
            ("TZ", "UTC0"),
            ("TMPDIR", "/schism/tmp"),
            // Keeps OpenSSL and AWS-LC from using `rdrand` and `rdseed`, which cannot be trapped.
            ("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000"),
            // Python would write its caches beside the installed files.
            ("PYTHONDONTWRITEBYTECODE", "1"),
        ];
        let own = self.boot.environment.iter().map(|(name, value)| (&**name, &**value));
        let mut variables: std::collections::BTreeMap<&str, &str> =
            DEFAULTS.into_iter().chain(own).collect();
        let container = self.files.containers.current.map(|index| self.files.containers.get(index));
        let host_name = self.host_name();
        if let Some(container) = &container {
            variables.retain(|name, _| !OF_MACHINE.contains(name));
            variables.insert("HOSTNAME", &host_name);
            variables.extend(container.environment.iter().map(|(name, value)| (&**name, &**value)));
        }
        variables.iter().map(|(name, value)| format!("{name}={value}").into_bytes()).collect()
    }

    /// Starts the first process, if the command has a program.
    pub(crate) fn start_command(&mut self, command: &Command) {
        if command.arguments.is_empty() {
            return;
        }
        self.create_first_process(&command.directory);
        let arguments: Vec<_> = command.arguments.iter().map(|it| it.as_bytes().to_vec()).collect();
        if let Err((status, message)) = self.execute_from_path(&arguments) {
            emit(Output::Log(format!("ERROR {message}")));
            self.ending = Some(Ending::Status(status));
        }
    }

    /// Gives a new process its program, which is looked up in `PATH`.
    ///
    /// # Errors
    /// The status 127 or 126, as from a shell, and the reason.
    pub(crate) fn execute_from_path(
        &mut self,
        mut arguments: &[Vec<u8>],
    ) -> Result<(), (i32, String)> {
        let mut environment = self.environment();
        if self.files.containers.current.is_some() {
            arguments = take_variables(arguments, &mut environment);
        }
        let name = arguments.first().cloned().unwrap_or_default();
        let folders = environment.iter().find_map(|variable| variable.strip_prefix(b"PATH="));
        let paths: Vec<Vec<u8>> = match folders.filter(|_| !name.contains(&b'/')) {
            Some(folders) => {
                let folders = folders.split(|byte| *byte == b':').filter(|it| !it.is_empty());
                folders.map(|folder| [folder, b"/", &name].concat()).collect()
            }
            None => vec![name.clone()],
        };
        let name = String::from_utf8_lossy(&name);
        let mut error = libc::ENOENT;
        for path in paths {
            let invocation = Invocation {
                path,
                arguments: arguments.to_vec(),
                environment: environment.clone(),
            };
            match self.execute(invocation) {
                Err(Interruption::Error(libc::ENOENT | libc::ENOTDIR)) => {}
                Err(Interruption::Error(other)) => error = other,
                Err(Interruption::Unsupported(detail)) => {
                    self.give_up(super::explain_missing(libc::SYS_execve, &detail));
                    return Ok(());
                }
                _ => return Ok(()),
            }
        }
        let reason = std::io::Error::from_raw_os_error(error);
        let status = if error == libc::ENOENT { 127 } else { 126 };
        Err((status, format!("cannot start `{name}`: {reason}")))
    }

    fn read_texts(&self, list: Texts) -> Result<Vec<Vec<u8>>, Errno> {
        let mut texts = Vec::new();
        let mut size = 0;
        while !list.is_null() {
            let next = self.memory.read(list.at(texts.len()))?;
            if next.is_null() {
                break;
            }
            let text = self.memory.read_text(next, TEXT_SIZE_MAX);
            let text =
                text.map_err(|error| if error == libc::EFAULT { error } else { libc::E2BIG })?;
            size += text.len() as u64 + 9;
            if size > STACK_SIZE / 4 {
                return Err(libc::E2BIG);
            }
            texts.push(text);
        }
        Ok(texts)
    }

    /// execveat(2).
    pub(crate) fn sys_execveat(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        arguments: Texts,
        environment: Texts,
        flags: AtFlags,
    ) -> CallResult {
        let mut path = self.read_path(path)?;
        if directory != WORKING_DIRECTORY && !path.starts_with(b"/") {
            self.descriptors.find(directory)?;
            let separator =
                if path.is_empty() && flags.has(AtFlags::EMPTY_PATH) { "" } else { "/" };
            path.splice(..0, format!("/dev/fd/{}{separator}", directory.0).into_bytes());
        }
        let arguments = self.read_texts(arguments)?;
        self.execute(Invocation { path, arguments, environment: self.read_texts(environment)? })
    }

    /// Never returns `Ok`.
    fn execute(&mut self, mut invocation: Invocation) -> CallResult {
        let mut path = invocation.path.clone();
        if path == crate::STOP_FAULTS_PROGRAM.as_bytes() {
            return self.run_stop_faults(&invocation.arguments);
        }
        if invocation.arguments.is_empty() {
            invocation.arguments.push(Vec::new());
        }
        for _ in 0..=SCRIPTS_MAX {
            let (file, source) = self.open_executable(&path)?;
            let mut start = [0; 256];
            file.read_at(&mut start, 0)?;
            let Some(words) = parse_script(&start) else {
                let executable = Executable::parse(file, source)?;
                self.start_program(&executable, invocation)?;
                // Go takes its random numbers from the kernel.
                let (id, hides) = (self.processes.current().id, !executable.is_go());
                self.threads.of(id).for_each(|it| it.context.hides_random_instructions = hides);
                return Err(Interruption::Gone);
            };
            let script = std::mem::replace(&mut path, words[0].clone());
            if path.is_empty() {
                return fail(libc::ENOEXEC);
            }
            invocation.arguments.splice(..1, words.into_iter().chain([script]));
        }
        fail(libc::ELOOP)
    }

    /// Replaces the memory and the threads of the running process.
    pub(crate) fn replace_program(
        &mut self,
        executable: &Executable,
        invocation: &Invocation,
    ) -> CallResult {
        let interpreter = match executable.interpreter()? {
            Some(path) => {
                let (file, source) = self.open_executable(&path)?;
                Some(Executable::parse(file, source)?)
            }
            None => None,
        };
        self.release_threads();
        self.leave_borrowed_memory()?;
        let process = self.processes.current();
        process.program.executable = Some(Rc::clone(&executable.source));
        process.program.arguments = invocation.arguments.clone().into();
        process.program.environment = invocation.environment.clone().into();
        process.signals.reset_handlers();
        process.timers.remove_posix_timers();
        process.settings.reset_at_exec();
        process.has_executed = true;
        let id = process.id;
        let parent = process.parent;
        self.threads.wake(Wait::Child(parent));
        self.close_descriptors_on_exec();
        let Ok(context) = self.load(executable, interpreter.as_ref(), invocation) else {
            self.end_process(Ending::Signal(libc::SIGSEGV));
            return Err(Interruption::Gone);
        };
        let mut name = [0; 16];
        let last = invocation.path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        name.iter_mut().take(15).zip(last).for_each(|(place, byte)| *place = *byte);
        let mut thread = Thread::new(context, id, id, name);
        if self.threads.of(id).next().is_some() {
            let old = self.threads.remove_current();
            thread.signals = old.signals.after_exec();
            thread.is_spared = old.is_spared;
            thread.scheduling = old.scheduling;
        }
        self.threads.all.retain(|thread| thread.process != id);
        self.threads.all.push(thread);
        Ok(())
    }
}
