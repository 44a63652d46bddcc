//! The kernel's side of a snapshot. The hosts and the files of that moment are frozen, and the node goes on
//! in copies of them. To go back, the kernel drops the copies, restores its own state, and makes new ones.
//! A copy can be frozen again.

use crate::linux::Kernel;
use crate::linux::arch::BREAKPOINT;
use crate::linux::calls::address_space::{AddressSpace, Region};
use crate::linux::calls::futex::Futex;
use crate::linux::calls::threads::Wait;
use crate::linux::files::remove_folder;
use schism_base::invariant;
use schism_linux_trap::{Backing, Checkpoint, Errno, Host, Memory, Pages, Pointer, page_size};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The place of the files of a node's snapshot. The path is no longer than that of its folder.
pub(crate) fn frozen_folder(folder: &Path, index: usize) -> PathBuf {
    folder.with_extension(format!("{index:03}"))
}

/// A frozen state of the kernel, of the hosts and of the files.
pub(crate) struct Snapshot {
    checkpoint: &'static Checkpoint,
    hosts: Vec<Host>,
    folder: PathBuf,
}

impl Snapshot {
    /// Continues in [`Kernel::freeze`].
    pub(crate) fn restore(&self) -> ! {
        self.checkpoint.restore()
    }
}

/// Whether a private mapping may show later writes to its file. A frozen file gets none. Libraries count as
/// constant, and so does the shadow memory that ThreadSanitizer maps for them.
fn maps_changing_file(space: &AddressSpace) -> bool {
    let number = |region: &Region| region.source.as_ref().map(|source| source.number);
    let is_library = |region: &Region| {
        let mut code = space.regions().filter(|it| it.protection & libc::PROT_EXEC != 0);
        code.any(|it| number(it) == number(region))
            || region.source.as_ref().is_some_and(|it| it.file_name().starts_with("tsan.rodata."))
    };
    space.regions().any(|it| it.own_file.is_some() && !it.is_shared && !is_library(it))
}

fn advise_wiped_pages(memory: Memory, space: &AddressSpace, advice: i32) -> Result<(), Errno> {
    let mut regions = space.regions().filter(|region| region.is_wiped_by_fork);
    regions.try_for_each(|region| memory.advise(region.pages, advice))
}

/// Lets a new host use the copies of the files and of the shared memory.
fn adopt_copies(memory: Memory, space: &AddressSpace) -> Result<(), Errno> {
    for region in space.regions().filter(|region| region.is_shared) {
        if let Some(file) = &region.own_file {
            let backing = Backing { file: Some((file.as_fd(), region.offset)), is_shared: true };
            memory.map(region.pages, region.protection, backing)?;
        }
    }
    advise_wiped_pages(memory, space, libc::MADV_WIPEONFORK)
}

/// Drops the private copy of a page of code, if it differs from its file only by the probes that it has passed.
fn share_page(memory: Memory, start: u64, protection: i32) -> Result<(), Errno> {
    let (page, pointer) = (Pages::new(start, page_size())?, Pointer::new(start));
    let private = memory.read_bytes(pointer, page_size() as usize)?;
    memory.advise(page, libc::MADV_DONTNEED)?;
    let shared = memory.read_bytes(pointer, page_size() as usize)?;
    if shared.iter().zip(&private).any(|(shared, own)| shared != own && *shared != BREAKPOINT) {
        memory.protect(page, protection | libc::PROT_WRITE)?;
        memory.write_code(pointer, &private)?;
        memory.protect(page, protection)?;
    }
    Ok(())
}

impl Kernel {
    /// Lets the pages in which probes were passed follow their file again. The test removes known probes only from that
    /// file, so each run from a snapshot would otherwise meet all other probes in these pages.
    pub(crate) fn share_probed_pages(&self) -> io::Result<()> {
        /// proc_pid_pagemap(5): the highest bits of an entry say that a page is present, swapped, and part of a file.
        const PRIVATE: u8 = 0b100;
        let may_have_probes = |region: &&Region| {
            self.boot.probes.is_some()
                && region.protection == libc::PROT_READ | libc::PROT_EXEC
                && region.source.is_some()
                && region.own_file.is_none()
        };
        let running = self.runner.host();
        for (host, space) in self.hosts() {
            for region in space.regions().filter(may_have_probes) {
                self.runner.enter(host);
                let mut entries = vec![0; (region.pages.size() / page_size() * 8) as usize];
                let page_map = File::open("/proc/self/pagemap")?;
                page_map.read_exact_at(&mut entries, region.pages.start() / page_size() * 8)?;
                let pages =
                    (region.pages.start()..).step_by(page_size() as usize).zip(entries.chunks(8));
                for (start, _) in pages.filter(|(_, entry)| entry[7] >> 5 == PRIVATE) {
                    share_page(self.memory, start, region.protection)
                        .map_err(io::Error::from_raw_os_error)?;
                }
            }
        }
        self.runner.enter(running);
        Ok(())
    }
    /// Each host with its address space. The running one is the last.
    pub(crate) fn hosts(&self) -> Vec<(Host, &AddressSpace)> {
        let others = self.processes.spaces.iter().map(|(host, space)| (*host, space));
        others.chain([(self.runner.host(), &self.space)]).collect()
    }

    pub(crate) fn can_freeze(&self) -> bool {
        !self.hosts().iter().any(|(_, space)| maps_changing_file(space))
    }

    /// Takes a snapshot between two events. Returns once now, and once after each [`Snapshot::restore`].
    /// After an error, the machine must end.
    pub(crate) fn freeze(&mut self, earlier: &[Snapshot]) -> io::Result<Snapshot> {
        invariant!(self.descriptors.held.is_none(), "a snapshot is taken during a call");
        for space in self.processes.spaces.values_mut().chain([&mut self.space]) {
            space.page_map = None;
        }
        self.code.code_writer.close();
        for (host, space) in self.hosts() {
            self.runner.enter(host);
            advise_wiped_pages(self.memory, space, libc::MADV_KEEPONFORK)
                .map_err(io::Error::from_raw_os_error)?;
        }
        let hosts = self.hosts().into_iter().map(|(host, _)| host).collect();
        let folder = frozen_folder(&self.boot.folder, earlier.len());
        std::fs::rename(&self.boot.folder, &folder)?;
        let checkpoint = Checkpoint::save(self.runner, earlier.last().map(|it| it.checkpoint))?;
        self.files.continue_in_copy(&folder, &self.boot.folder, checkpoint)?;
        self.continue_in_new_hosts()?;
        Ok(Snapshot { checkpoint, hosts, folder })
    }

    fn continue_in_new_hosts(&mut self) -> io::Result<()> {
        let mut copies: BTreeMap<Host, Host> = BTreeMap::new();
        for (host, space) in self.hosts() {
            self.runner.enter(host);
            let copy = self.runner.fork()?;
            self.runner.enter(copy);
            adopt_copies(self.memory, space).map_err(io::Error::from_raw_os_error)?;
            invariant!(!copies.contains_key(&host), "a snapshot has a host twice");
            copies.insert(host, copy);
        }
        // A process that has ended has no host any more.
        let rename = |host: &mut Host| *host = copies.get(host).copied().unwrap_or(*host);
        self.processes.all.values_mut().for_each(|process| rename(&mut process.host));
        for thread in &mut self.threads.all {
            if let Some(Wait::Futex(Futex::Private { host, .. }, _)) = &mut thread.wait {
                rename(host);
            }
        }
        let spaces = std::mem::take(&mut self.processes.spaces).into_iter();
        self.processes.spaces = spaces.map(|(host, space)| (copies[&host], space)).collect();
        Ok(())
    }

    /// Ends the hosts and the files that came after the last snapshot, and returns the ids of the hosts. No event may
    /// follow.
    pub(crate) fn end_copies(&self, last: &Snapshot) -> Vec<i32> {
        let hosts: Vec<Host> = self.hosts().into_iter().map(|(host, _)| host).collect();
        remove_folder(&self.boot.folder);
        self.kill_from(last, &hosts)
    }

    /// Ends the snapshots that came after the one that is to be restored, and returns the ids of their hosts.
    pub(crate) fn end_snapshots(&self, chosen: &Snapshot, later: &[Snapshot]) -> Vec<i32> {
        later.iter().for_each(|snapshot| remove_folder(&snapshot.folder));
        later.iter().flat_map(|snapshot| self.kill_from(chosen, &snapshot.hosts)).collect()
    }

    fn kill_from(&self, snapshot: &Snapshot, hosts: &[Host]) -> Vec<i32> {
        self.runner.enter(snapshot.checkpoint.host());
        hosts.iter().copied().filter(|host| self.runner.kill(*host)).map(Host::id).collect()
    }
}
