//! Programs that the test starts on a running machine. A job is such a program with all processes that
//! come from it.

use super::credentials::Credentials;
use super::descriptors::{Body, OpenFlags};
use super::processes::{Id, Process};
use crate::linux::{Kernel, Random, emit};
use crate::{Ending, Job, JobExit, JobId, JobKind, Output, Stream};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

#[derive(Default)]
pub(crate) struct Jobs {
    /// The first process and the kind of each job that still has a process.
    running: BTreeMap<JobId, (Id, JobKind)>,
    /// The processes that have got `SIGTERM`; `None` before [`Input::Terminate`](crate::Input::Terminate).
    terminated: Option<BTreeSet<Id>>,
    /// The last request that each test was [denied](Kernel::deny) in this event.
    pub denials: BTreeMap<JobId, String>,
}

impl Kernel {
    /// The signal that asks the first process to end.
    fn stop_signal(&self) -> i32 {
        let of_container = self.boot.container.as_ref().map(|it| it.stop_signal);
        of_container.or(self.boot.stop_signal).unwrap_or(libc::SIGTERM)
    }

    pub(crate) fn drops_stop_signal(&self) -> bool {
        self.processes.all.get(&self.processes.first).is_some_and(|first| {
            first.signals.is_init
                && first.signals.effect(self.stop_signal()) == super::signals::Effect::Nothing
        })
    }

    pub(crate) fn spawn(&mut self, job: Job) {
        let Ok(index) = self.open_container(&job.root) else {
            return self.give_up("cannot prepare the files of its container".to_owned());
        };
        let container = index.map(|index| self.files.containers.get(index));
        let directory = container.as_ref().map_or(schism_linux_types::FOLDER, |it| &it.directory);
        let directory = Path::new("/").join(directory);
        if let JobKind::Test(seed) = job.kind {
            self.processes.skip_ids(seed);
        }
        let is_server = job.kind == JobKind::Server;
        // A restart must not make the changes of an earlier life durable.
        if is_server && self.boot.view.has_overlay && self.files.started_at.is_none() {
            self.files.started_at = Some(self.read_clock(super::clock::Clock::Wall));
        }
        let Some(id) = self.create_process(&directory, job.id, is_server) else { return };
        if let Some(container) = &container {
            self.processes.current().container = index;
            *self.credentials() = Credentials::in_container(&container.user);
            self.enter(id);
        }
        self.processes.jobs.running.insert(job.id, (id, job.kind));
        match job.kind {
            JobKind::Server => self.processes.first = id,
            JobKind::Test(seed) => {
                let process = self.processes.current();
                process.entropy = Some(Random(seed));
                process.start_mode.is_warm = true;
            }
            JobKind::Sidecar | JobKind::Tool => {}
        }
        self.descriptors.is_spared = job.kind == JobKind::Tool;
        if is_server && container.is_some_and(|it| it.keeps_input_open) {
            self.open_outer_pipe();
        } else {
            self.open_filled_pipe(job.input);
        }
        for stream in [Stream::Output, Stream::Error] {
            self.descriptors.create(Body::Console(stream), OpenFlags::NONE);
        }
        let arguments: Vec<Vec<u8>> = job.arguments.into_iter().map(String::into_bytes).collect();
        if let Err((status, message)) = self.execute_from_path(&arguments) {
            self.print(Stream::Error, format!("{message}\n").into_bytes());
            self.end_process(Ending::Status(status));
        }
        self.threads.of(id).for_each(|thread| thread.is_spared = job.kind == JobKind::Tool);
    }

    /// The job of the running process, if that is a tool.
    pub(crate) fn current_tool(&mut self) -> Option<JobId> {
        let job = self.processes.find(0).ok()?.job?;
        self.processes.jobs.running.get(&job).filter(|it| it.1 == JobKind::Tool).and(Some(job))
    }

    /// The job of the running process, if that is a test.
    pub(crate) fn current_test(&mut self) -> Option<JobId> {
        let process = self.processes.find(0).ok()?;
        process.job.filter(|_| process.entropy.is_some())
    }

    /// The source of random numbers for the running process.
    pub(crate) fn entropy(&mut self) -> &mut Random {
        let own = self.processes.find(0).ok().and_then(|process| process.entropy.as_mut());
        own.unwrap_or(&mut self.entropy)
    }

    fn processes_of(&self, job: JobId) -> impl Iterator<Item = &Process> {
        self.processes.all.values().filter(move |it| it.job == Some(job) && !it.has_ended())
    }

    pub(crate) fn kill_job(&mut self, job: JobId) {
        let ids: Vec<Id> = self.processes_of(job).map(|process| process.id).collect();
        ids.into_iter().for_each(|id| self.raise(id, libc::SIGKILL));
    }

    /// Asks the first process to end, and after it each process of a server or a sidecar that has no parent.
    pub(crate) fn terminate(&mut self) {
        let (first, outer) = (self.processes.first, self.outer_process());
        let next: Vec<(Id, i32)> = if self.processes.all.contains_key(&first) {
            vec![(first, self.stop_signal())]
        } else {
            let jobs = self.processes.jobs.running.iter().filter(|(_, it)| it.1 != JobKind::Tool);
            let orphans = jobs.flat_map(|(job, (_, kind))| {
                // A server that has daemonised is no longer the first process.
                let own = self.boot.stop_signal.filter(|_| *kind == JobKind::Server);
                let orphans = self.processes_of(*job).filter(move |it| it.parent == outer);
                orphans.map(move |process| (process.id, own.unwrap_or(libc::SIGTERM)))
            });
            orphans.collect()
        };
        for (id, signal) in next {
            if self.processes.jobs.terminated.get_or_insert_default().insert(id) {
                self.raise(id, signal);
            }
        }
    }

    /// Reports the end of a process that had no parent.
    pub(crate) fn report_job_exit(&mut self, job: JobId, process: Id, ending: Ending) {
        let Some((first, kind)) = self.processes.jobs.running.get(&job).copied() else { return };
        let is_last = self.processes_of(job).next().is_none();
        if is_last {
            self.processes.jobs.running.remove(&job);
        }
        if (kind, process) == (JobKind::Server, first) && self.boot.container.is_some() {
            // A container ends with its first process.
            self.kill_job(job);
        }
        if kind != JobKind::Tool {
            self.console.flush();
        }
        if process == first
            && ending != Ending::Status(0)
            && let Some(request) = self.processes.jobs.denials.remove(&job)
        {
            self.report_unsupported(format!(
                "failed right after it asked for {request}, which is not simulated"
            ));
        }
        let port = |id: &usize| match &self.descriptors[*id].body {
            Body::Socket(socket) if socket.is_listening() => Some(socket.local.port()),
            _ => None,
        };
        let open_ports = self.network.sockets.iter().filter_map(port).collect();
        emit(Output::Exited(JobExit {
            job,
            ending,
            is_first: process == first,
            is_last,
            open_ports,
        }));
        if self.processes.jobs.terminated.is_some() {
            self.terminate();
        }
    }
}
