//! Lets the clients and tests in Python and Node skip their imports, which take far longer than their work.
//!
//! The kernel *watches* the first start of such a command. Just before the first call whose result or effect could
//! differ between two uses, it keeps an *image* of the process. A later start with the same words and variables is a
//! copy of that image, and begins with this call. Images belong to the state of the machine, so a replay has the same.
//!
//! An interpreter draws random numbers and reads clocks for itself, too. So it first loads a small *hook*, until which
//! its draws are trusted. The hook postpones the seeding of generators to their first use, and reports the uses of
//! the monotonic clock. Without a hook, there is no image.
//!
//! A *rehearsal* is a start that only serves to make images. It is killed before it has any effect.

mod image;
mod uses;

use crate::linux::calls::arguments::Call;
use crate::linux::calls::credentials::Credentials;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId};
use crate::linux::calls::io::Device;
use crate::linux::calls::loader::{Executable, Invocation};
use crate::linux::calls::processes::Id;
use crate::linux::calls::signals::SignalSet;
use crate::linux::files::Stamps;
use crate::linux::{Kernel, MILLISECOND, Random};
use crate::{Ending, Nanoseconds, START_VARIABLE, Stream};
use image::Image;
use schism_base::kernel_version::KernelBehaviour;
use schism_linux_trap::bytes_of;
use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use uses::Use;

/// The folder of the hooks. They report to the kernel by asking for other names in it.
pub(crate) const HOOK_FOLDER: &str = "/usr/lib/schism";
/// The name and the text of each hook.
pub(crate) const HOOKS: [(&str, &str); 2] = [
    ("encodings.py", include_str!("warm_starts/encodings.py")),
    ("start.cjs", include_str!("warm_starts/start.cjs")),
];
/// A machine drops the image that it has not used for the longest time if it has more.
const IMAGES_MAX: usize = 24;
/// A rehearsal with more CPU time probably waits for something in a loop.
const REHEARSAL_MAX: Nanoseconds = 300 * MILLISECOND;

/// A program for which there is a hook.
struct Interpreter {
    /// The start of the name of its file.
    name: &'static str,
    /// The variable that loads the hook, and the text that comes before its value.
    variable: &'static str,
    prefix: &'static str,
    /// It gets no hook if an argument or the variable has one of these texts.
    obstacles: &'static [&'static str],
    /// Whether it starts threads and asks for its pid all the time, but not for the user's code before a draw.
    has_own_ids: bool,
}

const INTERPRETERS: [Interpreter; 2] = [
    Interpreter {
        name: "python3",
        variable: "PYTHONPATH=",
        prefix: "/usr/lib/schism:",
        obstacles: &[],
        has_own_ids: false,
    },
    Interpreter {
        name: "node",
        variable: "NODE_OPTIONS=",
        prefix: "--require=/usr/lib/schism/start.cjs ",
        obstacles: &["-permission", "-policy", "-random", "-frozen", "-snapshot"],
        has_own_ids: true,
    },
];

/// How a process and its descendants start programs; see [`START_VARIABLE`].
#[derive(Clone, Copy, Default)]
pub(crate) struct StartMode {
    pub is_warm: bool,
    /// The first process of its rehearsal.
    pub rehearsal: Option<Id>,
    /// The age of its image when its program started, or 0. A hook reads this in the file `delay`.
    pub delay: Nanoseconds,
}

/// All that a program inherits. Two starts share an image only if this is equal.
#[derive(PartialEq, Eq)]
struct Inheritance {
    /// The number of the program's file.
    program: u64,
    invocation: Invocation,
    directory: PathBuf,
    /// The stream of each descriptor if it has one, whether it is a pipe, and its flags.
    descriptors: Vec<(Descriptor, Option<Stream>, bool, i32)>,
    ignored_and_blocked: [SignalSet; 2],
    limits: Vec<u8>,
    umask: u32,
    container: Option<usize>,
    credentials: Credentials,
}

/// A start that has done nothing so far that depends on its use.
struct Watch {
    inheritance: Inheritance,
    inherited: Vec<ObjectId>,
    stamps: Stamps,
    has_own_ids: bool,
    has_hook: bool,
    is_trusted: bool,
    /// The seed that a test has from its image on, so that it draws the same numbers in a copy.
    seed: Option<u64>,
}

#[derive(Default)]
pub(crate) struct WarmStarts {
    /// In the order of their last use.
    images: Vec<Image>,
    watches: BTreeMap<Id, Watch>,
    /// Whether a process has ever been allowed a warm start, or was a rehearsal.
    is_used: bool,
}

impl WarmStarts {
    /// Leaves a process without an image.
    pub(crate) fn forget(&mut self, process: Id) {
        self.watches.remove(&process);
    }

    /// Notes a draw by an instruction, after which it is too late for an image.
    pub(crate) fn note_draw(&mut self, process: Id) {
        if self.watches.get(&process).is_some_and(|watch| !watch.is_trusted) {
            self.forget(process);
        }
    }
}

/// Removes a variable, whose name is given with its `=`, and returns its value.
fn take_variable(invocation: &mut Invocation, name: &str) -> Option<Vec<u8>> {
    let position = invocation.environment.iter().position(|it| it.starts_with(name.as_bytes()))?;
    Some(invocation.environment.remove(position).split_off(name.len()))
}

impl Interpreter {
    fn fits(&self, executable: &Executable, invocation: &Invocation) -> bool {
        let name = executable.source.path.file_name().unwrap_or_default().as_bytes();
        let is_version =
            |rest: &[u8]| rest == b"js" || rest.iter().all(|it| b".0123456789".contains(it));
        let own =
            invocation.environment.iter().filter(|it| it.starts_with(self.variable.as_bytes()));
        let mut texts =
            invocation.arguments.iter().chain(own).map(|it| String::from_utf8_lossy(it));
        name.strip_prefix(self.name.as_bytes()).is_some_and(is_version)
            && !texts.any(|text| self.obstacles.iter().any(|obstacle| text.contains(obstacle)))
    }

    fn add_hook(&self, invocation: &mut Invocation) {
        let old = take_variable(invocation, self.variable).unwrap_or_default();
        // An empty entry of a path would stand for the current folder.
        let prefix = &self.prefix[..self.prefix.len() - usize::from(old.is_empty())];
        invocation.environment.push([self.variable, prefix].concat().bytes().chain(old).collect());
    }
}

impl Kernel {
    /// Like [`Kernel::replace_program`], but the process continues from an image if it may.
    pub(crate) fn start_program(
        &mut self,
        executable: &Executable,
        mut invocation: Invocation,
    ) -> crate::linux::CallResult {
        let process = self.processes.current();
        let (id, mode) = (process.id, &mut process.start_mode);
        match take_variable(&mut invocation, &format!("{START_VARIABLE}=")).as_deref() {
            Some(b"rehearsal") => (mode.is_warm, mode.rehearsal) = (true, Some(id)),
            Some(value) => mode.is_warm = value == b"warm",
            None => {}
        }
        self.host.warm_starts.is_used |= mode.is_warm;
        let is_warm = mode.is_warm && self.boot.has(KernelBehaviour::WarmStarts);
        let interpreter =
            INTERPRETERS.iter().find(|it| is_warm && it.fits(executable, &invocation));
        interpreter.into_iter().for_each(|it| it.add_hook(&mut invocation));
        self.replace_program(executable, &invocation)?;
        self.processes.current().start_mode.delay = 0;
        if let Some(watch) = interpreter.and_then(|it| self.new_watch(it, executable, invocation)) {
            match self.take_image(&watch.inheritance) {
                Some(image) => {
                    self.reseed_test(&watch);
                    self.continue_from(&image)?;
                    self.host.warm_starts.images.push(image);
                }
                None => _ = self.host.warm_starts.watches.insert(id, watch),
            }
        }
        Ok(())
    }

    /// `None` if the running process has inherited an object whose state could matter.
    fn new_watch(
        &mut self,
        interpreter: &Interpreter,
        executable: &Executable,
        invocation: Invocation,
    ) -> Option<Watch> {
        let id = self.processes.current().id;
        let describe = |(descriptor, object): (Descriptor, ObjectId)| {
            let object = &self.descriptors[object];
            match object.body {
                Body::Console(stream) => Some((descriptor, Some(stream), false, object.flags.0)),
                Body::Pipe(_) => Some((descriptor, None, true, object.flags.0)),
                Body::Device(Device::Null) => Some((descriptor, None, false, object.flags.0)),
                _ => None,
            }
        };
        let descriptors = self.descriptors.list(id).map(describe).collect::<Option<_>>()?;
        let blocked = self.threads.of(id).next()?.signals.mask();
        let process = self.processes.current();
        Some(Watch {
            inheritance: Inheritance {
                program: executable.source.number,
                invocation,
                directory: process.directory.clone(),
                descriptors,
                ignored_and_blocked: [process.signals.ignored_and_caught()[0], blocked],
                limits: bytes_of(&process.settings.limits).to_vec(),
                umask: process.settings.umask,
                container: process.container,
                credentials: process.settings.credentials.clone(),
            },
            inherited: self.descriptors.list(id).map(|(_, object)| object).collect(),
            stamps: Stamps::default(),
            has_own_ids: interpreter.has_own_ids,
            has_hook: false,
            is_trusted: true,
            seed: process.entropy.as_mut().map(Random::next),
        })
    }

    fn reseed_test(&mut self, watch: &Watch) {
        self.processes.current().entropy = watch.seed.map(Random);
    }

    /// Removes the image of a start from the list. It is dropped if a file has changed at which it has looked.
    fn take_image(&mut self, inheritance: &Inheritance) -> Option<Image> {
        let images = &mut self.host.warm_starts.images;
        let image = images.remove(images.iter().position(|it| it.inheritance == *inheritance)?);
        if self.are_current(&image.stamps) {
            return Some(image);
        }
        self.drop_image(&image);
        None
    }

    /// Looks at a call of the running thread before it is made. Returns `None` if the process has ended instead.
    pub(crate) fn watch_call(&mut self, call: &mut Call) -> Option<()> {
        if !self.host.warm_starts.is_used {
            return Some(());
        }
        let process = self.processes.current();
        let (id, mode) = (process.id, process.start_mode);
        let is_overdue = process.times.cpu_time + process.times.children_cpu_time > REHEARSAL_MAX;
        self.translate_thread_id(call);
        if mode.rehearsal.is_none() && !self.host.warm_starts.watches.contains_key(&id) {
            return Some(());
        }
        let used = self.classify(call);
        let mut is_done = is_overdue || used == Use::Effect;
        if let Some(mut watch) = self.host.warm_starts.watches.remove(&id) {
            if self.continues(&mut watch, &used) {
                if call.number == libc::SYS_getpid && watch.has_own_ids && !watch.has_hook {
                    // OpenSSL takes a new seed if the pid has changed. So its first draw for the user is a call.
                    call.number = libc::SYS_getppid;
                }
                self.host.warm_starts.watches.insert(id, watch);
            } else if watch.has_hook && used != Use::Signal {
                is_done = true;
                self.reseed_test(&watch);
                self.keep_image(watch, *call);
            }
        }
        match mode.rehearsal {
            Some(first) if is_done => self.end_rehearsal(first),
            _ => return Some(()),
        }
        None
    }

    /// Whether a call is the same in each use.
    fn continues(&mut self, watch: &mut Watch, used: &Use) -> bool {
        match used {
            Use::Private => true,
            Use::Draw => watch.is_trusted,
            Use::Id => watch.is_trusted || watch.has_own_ids,
            Use::Objects(objects) => !objects.iter().any(|it| watch.inherited.contains(it)),
            Use::Path { directory, path, opens } => {
                self.add_stamp(&mut watch.stamps, *directory, path, *opens)
            }
            Use::Hook { is_trusted } => {
                (watch.has_hook, watch.is_trusted) = (true, *is_trusted);
                true
            }
            Use::Family | Use::Signal | Use::Effect => false,
        }
    }

    fn keep_image(&mut self, watch: Watch, call: Call) {
        let images = &self.host.warm_starts.images;
        // Another process may have been faster.
        if images.iter().all(|image| image.inheritance != watch.inheritance)
            && let Some(image) = self.make_image(watch, call)
        {
            self.host.warm_starts.images.push(image);
        }
        if self.host.warm_starts.images.len() > IMAGES_MAX {
            let oldest = self.host.warm_starts.images.remove(0);
            self.drop_image(&oldest);
        }
    }

    fn end_rehearsal(&mut self, first: Id) {
        if let Some(job) = self.processes.current().job {
            self.processes.jobs.denials.remove(&job);
        }
        self.end_process(Ending::Signal(libc::SIGKILL));
        let all = self.processes.all.values();
        let others = all.filter(|it| it.start_mode.rehearsal == Some(first) && !it.has_ended());
        for id in others.map(|process| process.id).collect::<Vec<Id>>() {
            self.raise(id, libc::SIGKILL);
        }
    }
}
