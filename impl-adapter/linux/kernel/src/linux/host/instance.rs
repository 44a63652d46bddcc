//! Both ends of the pipes between a test and the kernel of a node.

mod ahead;
mod blocks;
pub(crate) mod samples;

use super::freeze::frozen_folder;
use super::{affinity, panics};
use crate::linux::debug::debug_protocol::{LogEntry, PointKind, Query, Stop, Traps};
use crate::linux::files::remove_folder;

use super::lives::SNAPSHOTS_MAX;
use super::used_files::{FileUse, add_uses};
use crate::linux::{Kernel, Random};
use crate::sampling::{IS_CANCELLED, SAMPLER, Sample};
use crate::{Boot, Clocks, Command, EndlessLoop, Input, Nanoseconds, Output, Step};
use ahead::EarlyStep;
use blocks::{Block, Segment};
use schism_files_tracer::MemoryFolder;
use schism_linux_trap::{MachinePipe, ProcessGroup, Runner, Template};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};

/// The template from which the machines of one thread are forked.
struct Origin {
    // The folder must go first: if the test is killed before that, the template removes it.
    folder: MemoryFolder,
    template: Mutex<Template>,
    /// Machines end with the thread that has spawned their template. If others may take them over, that is a thread of
    /// its own, which waits until this is dropped.
    _parent: Sender<()>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OriginKind {
    /// Whether the template has loaded the running executable.
    is_guest: bool,
    /// See [`SnapshotUse::family`](crate::SnapshotUse::family).
    has_family: bool,
}

impl Origin {
    fn of_this_thread(kind: OriginKind) -> io::Result<Arc<Origin>> {
        if let Some(origin) = ORIGINS.with_borrow(|origins| origins.get(&kind).cloned()) {
            return Ok(origin);
        }
        let folder = MemoryFolder::create()?;
        let kernel = if kind.is_guest { serve_guests } else { serve_commands };
        let (parent, dropped) = channel();
        let template = if kind.has_family {
            let ((sender, spawned), path) = (channel(), folder.path().to_owned());
            std::thread::Builder::new().spawn(move || {
                sender.send(Template::spawn(kernel, &path)).ok().and_then(|()| dropped.recv().ok())
            })?;
            spawned.recv().map_err(io::Error::other)?
        } else {
            Template::spawn(kernel, folder.path())
        };
        let origin = Arc::new(Origin { folder, template: Mutex::new(template?), _parent: parent });
        ORIGINS.with_borrow_mut(|origins| origins.insert(kind, Arc::clone(&origin)));
        Ok(origin)
    }
}

/// The loops that any machine of this process has reported.
static ENDLESS_LOOPS: Mutex<Vec<EndlessLoop>> = Mutex::new(Vec::new());

/// Tells all machines of a loop, before their next requests.
pub(crate) fn add_endless_loop(found: &EndlessLoop) {
    let mut loops = ENDLESS_LOOPS.lock().unwrap_or_else(PoisonError::into_inner);
    if !loops.contains(found) {
        loops.push(found.clone());
    }
}

pub(crate) fn count_endless_loops() -> usize {
    ENDLESS_LOOPS.lock().unwrap_or_else(PoisonError::into_inner).len()
}

thread_local! {
    static ORIGINS: RefCell<BTreeMap<OriginKind, Arc<Origin>>> = const { RefCell::new(BTreeMap::new()) };
}

#[derive(Serialize, Deserialize)]
pub(crate) enum FirstProgram {
    /// Holds the number that stands for the function.
    Guest(u64),
    Command(Command),
}

/// All that decides how a life begins.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Start {
    pub node: u8,
    pub is_first_life: bool,
    has_probes: bool,
    origin: OriginKind,
    /// The encoded [`Boot`], [`FirstProgram`] and blocks of the disk.
    message: Vec<u8>,
    /// The files with those blocks.
    segments: Vec<Arc<Segment>>,
}

impl Start {
    pub(crate) fn new(boot: &Boot, program: &FirstProgram) -> io::Result<Start> {
        let is_guest = matches!(program, FirstProgram::Guest(_));
        let origin = OriginKind { is_guest, has_family: boot.snapshots.family.is_some() };
        let (blocks, segments) = blocks::store(&boot.files, origin)?;
        let message = encode(&(boot, program, blocks))?;
        Ok(Start {
            node: boot.node,
            is_first_life: boot.life == 0,
            has_probes: boot.probes.is_some(),
            origin,
            message,
            segments,
        })
    }

    /// Whether other threads may follow its whole record. A record lacks the probes that were reached.
    pub(crate) const fn is_shared(&self) -> bool {
        self.origin.has_family && !self.has_probes
    }

    /// Whether other threads may continue from its setup.
    pub(crate) const fn is_transferable(&self) -> bool {
        self.is_first_life && self.origin.has_family
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Request<'a> {
    /// Also holds the horizon.
    Step(Clocks, Cow<'a, [Input]>, Nanoseconds),
    Reseed(u64),
    /// Replaces the list of endless loops, and is not answered.
    Loops(Vec<EndlessLoop>),
    /// Its step has an output if the snapshot is refused.
    Freeze,
    /// Ends all but the snapshots. The index of one follows later, and is answered twice.
    Stop,
    /// Binds the machine to this processor, and is not answered.
    Bind(usize),
    /// Lets the next step run ahead until this time, and is not answered.
    Ahead(Nanoseconds),
    /// Attaches a debugger, or replaces its traps, and is not answered.
    Attach(Traps),
    /// Turns samples on or off, and is not answered.
    Sampling(bool),
}

/// How far a machine has come with a request.
pub(crate) enum Progress {
    Done(Step),
    /// It takes [queries](Instance::query) until it may [proceed](Instance::proceed).
    Stopped(Stop),
}

#[derive(Serialize, Deserialize)]
enum Reply {
    /// Also holds the hosts that the kernel has killed, and the probes that were reached.
    Step(Step, Vec<i32>, Vec<u32>),
    /// Comes before the step that these follow.
    Ahead(Vec<EarlyStep>),
    Stopped(Stop),
    /// Comes before the step that has logged these entries.
    DebugLog(Vec<LogEntry>),
    /// Comes before the step that has made these uses. The flag says whether that belongs to the setup of a command.
    Files(Vec<FileUse>, bool),
    /// The test answers whether the step may go on.
    Sample(Option<Sample>),
}

pub(crate) fn encode(value: &impl Serialize) -> io::Result<Vec<u8>> {
    postcard::to_vec(value).map_err(io::Error::other)
}

/// The real files of a machine, which are removed on drop.
struct Folder {
    path: PathBuf,
    _origin: Arc<Origin>,
}

impl Drop for Folder {
    fn drop(&mut self) {
        remove_folder(&self.path);
        (0..SNAPSHOTS_MAX).for_each(|index| remove_folder(&frozen_folder(&self.path, index)));
    }
}

/// The real processes and files of a machine.
pub(crate) struct Instance {
    // The processes must end before their folder is removed.
    hosts: ProcessGroup,
    channel: Channel<MachinePipe, MachinePipe>,
    /// Empty unless a debugger is attached.
    pub debug_log: Vec<LogEntry>,
    /// The processor to which the machine is bound, if that is known.
    processor: Option<usize>,
    /// The number of endless loops that the kernel is known to have.
    loops: usize,
    /// The probes that were reached. They differ between equal runs, so they are no part of a [`Step`].
    pub reached: Vec<u32>,
    /// The steps that the processes have taken before their requests.
    early_steps: VecDeque<EarlyStep>,
    /// Whether the kernel sends samples, if that is known.
    is_sampled: Option<bool>,
    /// Whether the test has cancelled the machine. Its last step then does not follow from its requests.
    pub is_interrupted: bool,
    folder: Folder,
}

impl Instance {
    pub(crate) fn start(start: &Start) -> io::Result<Instance> {
        static MACHINES: AtomicU64 = AtomicU64::new(0);
        let origin = Origin::of_this_thread(start.origin)?;
        let forked = origin.template.lock().unwrap_or_else(PoisonError::into_inner).fork();
        // The next start gets a new template.
        let (hosts, reader, writer) =
            forked.inspect_err(|_| drop(ORIGINS.with_borrow_mut(|it| it.remove(&start.origin))))?;
        // All paths have the same length, since that limits the length of a program's paths.
        let path =
            origin.folder.path().join(format!("{:012x}.new", MACHINES.fetch_add(1, Relaxed)));
        let mut channel = Channel::new(MachinePipe(reader), MachinePipe(writer));
        channel.send(&path)?;
        channel.send_encoded(&start.message)?;
        let folder = Folder { path, _origin: origin };
        Ok(Instance {
            hosts,
            channel,
            debug_log: Vec::new(),
            processor: None,
            loops: 0,
            reached: Vec::new(),
            early_steps: VecDeque::new(),
            is_sampled: Some(false),
            is_interrupted: false,
            folder,
        })
    }

    /// Whether the processes have already handled another request in place of this one.
    pub(crate) fn has_run_past(&self, request: &[u8]) -> bool {
        self.early_steps.front().is_some_and(|early| early.request != request)
    }

    /// Like [`Instance::request`], but the processes may go on with their timers before `until`.
    pub(crate) fn request_ahead(&mut self, request: &[u8], until: Nanoseconds) -> io::Result<Step> {
        if let Some(EarlyStep { step, reached, .. }) = self.early_steps.pop_front() {
            self.reached.extend(reached);
            return Ok(step);
        }
        if until > 0 {
            self.channel.add(&Request::Ahead(until))?;
        }
        self.request(request)
    }

    /// Sends an encoded [`Request`], and waits for its result.
    pub(crate) fn request(&mut self, request: &[u8]) -> io::Result<Step> {
        self.send_request(request)?;
        self.wait()
    }

    pub(crate) fn send_request(&mut self, request: &[u8]) -> io::Result<()> {
        if let Some(processor) = affinity::bind_thread().filter(|it| self.processor != Some(*it)) {
            self.processor = Some(processor);
            self.channel.send(&Request::Bind(processor))?;
        }
        let loops = ENDLESS_LOOPS.lock().unwrap_or_else(PoisonError::into_inner);
        let news = (loops.len() != self.loops).then(|| loops.clone());
        drop(loops);
        if let Some(loops) = news {
            self.loops = loops.len();
            self.channel.send(&Request::Loops(loops))?;
        }
        let is_sampled = SAMPLER.get().is_some();
        if self.is_sampled.replace(is_sampled) != Some(is_sampled) {
            self.channel.add(&Request::Sampling(is_sampled))?;
        }
        self.channel.send_encoded(request)
    }

    /// Sets the traps of a debugger between two requests.
    pub(crate) fn attach(&mut self, traps: Traps) -> io::Result<()> {
        self.channel.add(&Request::Attach(traps))
    }

    pub(crate) fn query<T: DeserializeOwned>(&mut self, query: &Query) -> io::Result<T> {
        self.channel.send(query)?;
        self.channel.receive()
    }

    pub(crate) fn proceed(&mut self, traps: Traps) -> io::Result<()> {
        self.channel.send(&Query::Resume(traps))
    }

    /// Takes a snapshot, and returns whether that was possible.
    pub(crate) fn freeze(&mut self) -> io::Result<bool> {
        Ok(self.early_steps.is_empty()
            && !self.is_interrupted
            && schism_linux_trap::allows_checkpoints()
            && self.request(&encode(&Request::Freeze)?)?.outputs.is_empty())
    }

    /// Ends the processes that came after the last snapshot. Only [`Instance::resume`] may follow.
    pub(crate) fn stop(&mut self) -> io::Result<()> {
        self.request(&encode(&Request::Stop)?).map(drop)
    }

    /// Continues in copies of the snapshot with this index, and drops the later ones.
    pub(crate) fn resume(&mut self, index: usize) -> io::Result<()> {
        self.channel.send(&index)?;
        self.wait()?;
        self.wait()?;
        (self.processor, self.loops, self.is_sampled) = (None, 0, None);
        self.is_interrupted = false;
        self.reached.clear();
        self.early_steps.clear();
        Ok(())
    }

    /// The free bytes of the file system that has the machine's files.
    pub(crate) fn room_for_files(&self) -> Option<u64> {
        let disk = rustix::fs::statvfs(&self.folder.path).ok()?;
        Some(disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    /// Waits for the next result.
    fn wait(&mut self) -> io::Result<Step> {
        match self.wait_for_progress()? {
            Progress::Done(step) => Ok(step),
            Progress::Stopped(_) => Err(ErrorKind::InvalidData.into()),
        }
    }

    pub(crate) fn wait_for_progress(&mut self) -> io::Result<Progress> {
        loop {
            match self.channel.receive().map_err(|it| panics::explain(it, &self.folder.path))? {
                Reply::Step(step, killed_hosts, reached) => {
                    self.reached.extend(reached);
                    killed_hosts.into_iter().for_each(|host| self.hosts.reap(host));
                    return Ok(Progress::Done(step));
                }
                Reply::Ahead(steps) => self.early_steps = steps.into(),
                Reply::Files(uses, is_of_setup) => add_uses(uses, is_of_setup),
                Reply::Sample(sample) => {
                    self.is_interrupted |= match SAMPLER.get().zip(sample) {
                        Some((sampler, sample)) => sampler(sample).is_break(),
                        None => IS_CANCELLED.get().is_some_and(|is_cancelled| is_cancelled()),
                    };
                    self.channel.send(&!self.is_interrupted)?;
                }
                Reply::DebugLog(entries) => self.debug_log.extend(entries),
                Reply::Stopped(stop) => return Ok(Progress::Stopped(stop)),
            }
        }
    }
}

/// The kernel's end of the pipes while it has stopped for a debugger.
pub(crate) struct DebugChannel<R, W>(Channel<R, W>);

impl<R: Read, W: Write> DebugChannel<R, W> {
    pub(crate) fn report((reader, writer): (R, W), stop: Stop) -> io::Result<Self> {
        let mut channel = Channel::new(reader, writer);
        channel.send(&Reply::Stopped(stop))?;
        Ok(DebugChannel(channel))
    }

    pub(crate) fn receive(&mut self) -> io::Result<Query> {
        self.0.receive()
    }

    pub(crate) fn respond(&mut self, response: &impl Serialize) -> io::Result<()> {
        self.0.send(response)
    }
}

fn serve_guests(runner: Runner) {
    let mut kernel = Kernel::new(runner);
    kernel.load_guest().unwrap_or_else(|reason| runner.refuse(&reason));
    serve(kernel);
}

fn serve_commands(runner: Runner) {
    serve(Kernel::new(runner));
}

fn serve(mut kernel: Kernel) {
    kernel.runner.serve_forks(remove_folder);
    let (reader, writer) = kernel.runner.pipes();
    // Ignore errors: the test has ended, or notices the end of the pipes.
    let _ = serve_life(&mut kernel, &mut Channel::new(reader, writer));
}

fn serve_life(kernel: &mut Kernel, channel: &mut Channel<impl Read, impl Write>) -> io::Result<()> {
    let is_command = start_first_program(kernel, channel)?;
    let (mut snapshots, mut quiet_until, first_seed) = (Vec::new(), 0, kernel.boot.seed);
    let is_in_setup = |kernel: &Kernel| kernel.boot.life == 0 && kernel.boot.seed == first_seed;
    loop {
        let step = match channel.receive()? {
            Request::Step(clocks, inputs, horizon) => {
                let step = kernel.step(clocks, inputs.into_owned(), horizon);
                kernel.pass_point(PointKind::Idle);
                let until = std::mem::take(&mut quiet_until);
                let early_steps = kernel.run_ahead(&step, (clocks, horizon), until)?;
                if !early_steps.is_empty() {
                    channel.add(&Reply::Ahead(early_steps))?;
                }
                step
            }
            Request::Ahead(until) => {
                quiet_until = until;
                continue;
            }
            Request::Attach(traps) => {
                (kernel.code.debugger.is_attached, kernel.code.debugger.traps) = (true, traps);
                continue;
            }
            Request::Reseed(seed) => {
                kernel.boot.seed = seed;
                kernel.entropy = Random(seed);
                Step::default()
            }
            Request::Loops(loops) => {
                kernel.pacing.endless_loops = loops;
                continue;
            }
            Request::Freeze if !kernel.can_freeze() => {
                let refusal = Output::Unsupported("maps one of its files privately".to_owned());
                Step { outputs: vec![refusal], ..Step::default() }
            }
            Request::Sampling(is_sampled) => {
                kernel.set_sampling(is_sampled);
                continue;
            }
            Request::Freeze => {
                // After the setup, the code can have other breakpoints.
                if is_in_setup(kernel) {
                    kernel.share_probed_pages()?;
                }
                snapshots.push(kernel.freeze(&snapshots)?);
                Step::default()
            }
            Request::Bind(processor) => {
                kernel.bind_hosts(processor);
                continue;
            }
            Request::Stop => {
                let last = snapshots.last().ok_or(ErrorKind::InvalidInput)?;
                channel.send(&Reply::Step(Step::default(), kernel.end_copies(last), Vec::new()))?;
                let index: usize = channel.receive()?;
                let chosen = snapshots.get(index).ok_or(ErrorKind::InvalidInput)?;
                let killed = kernel.end_snapshots(chosen, &snapshots[index + 1..]);
                channel.send(&Reply::Step(Step::default(), killed, Vec::new()))?;
                chosen.restore()
            }
        };
        send_step(kernel, step, is_command && is_in_setup(kernel), channel)?;
    }
}

/// Returns whether the program is a command.
fn start_first_program(
    kernel: &mut Kernel,
    channel: &mut Channel<impl Read, impl Write>,
) -> io::Result<bool> {
    let folder: PathBuf = channel.receive()?;
    panics::save_messages(&folder);
    let (boot, program, blocks): (_, _, Vec<Block>) = channel.receive()?;
    kernel.begin_life(Boot { folder, files: blocks::load(blocks)?, ..boot });
    let is_command = matches!(program, FirstProgram::Command(_));
    match program {
        FirstProgram::Guest(main) => kernel.start_guest(main),
        FirstProgram::Command(command) => kernel.start_command(&command),
    }
    Ok(is_command)
}

fn send_step(
    kernel: &mut Kernel,
    step: Step,
    is_in_setup: bool,
    channel: &mut Channel<impl Read, impl Write>,
) -> io::Result<()> {
    let uses = kernel.files.take_uses();
    if !uses.is_empty() {
        channel.add(&Reply::Files(uses, is_in_setup))?;
    }
    if !kernel.code.debugger.log.is_empty() {
        channel.add(&Reply::DebugLog(std::mem::take(&mut kernel.code.debugger.log)))?;
    }
    let killed_hosts = std::mem::take(&mut kernel.processes.killed_hosts);
    channel.send(&Reply::Step(
        step,
        killed_hosts,
        std::mem::take(&mut kernel.code.breakpoints.reached),
    ))
}

/// Carries values, each after its length.
struct Channel<R, W> {
    reader: BufReader<R>,
    writer: W,
    buffer: Vec<u8>,
}

impl<R: Read, W: Write> Channel<R, W> {
    fn new(reader: R, writer: W) -> Self {
        Channel { reader: BufReader::new(reader), writer, buffer: Vec::new() }
    }

    /// The value leaves together with the next one that is sent.
    fn add(&mut self, value: &impl Serialize) -> io::Result<()> {
        let start = self.buffer.len() + 8;
        self.buffer.resize(start, 0);
        postcard::to_extend(value, &mut self.buffer).map_err(io::Error::other)?;
        let length = self.buffer.len() - start;
        self.buffer[start - 8..start].copy_from_slice(&length.to_ne_bytes());
        Ok(())
    }

    fn send(&mut self, value: &impl Serialize) -> io::Result<()> {
        self.add(value)?;
        self.flush()
    }

    fn send_encoded(&mut self, value: &[u8]) -> io::Result<()> {
        self.buffer.extend(value.len().to_ne_bytes());
        self.buffer.extend_from_slice(value);
        self.flush()
    }

    fn flush(&mut self) -> io::Result<()> {
        let result = self.writer.write_all(&self.buffer);
        self.buffer.clear();
        result
    }

    fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut length = [0; 8];
        self.reader.read_exact(&mut length)?;
        let length = usize::from_ne_bytes(length);
        let mut bytes = vec![0; length];
        self.reader.read_exact(&mut bytes)?;
        postcard::from_bytes(&bytes).map_err(io::Error::other)
    }
}
