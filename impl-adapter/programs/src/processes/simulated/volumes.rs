//! Puts the changes to shared volumes into one order, and passes them to the machines that mount these volumes.

use crate::processes::system::RoleContainer;
use schism::NodeId;
use schism_linux_kernel::{Input, VolumeChange};
use std::collections::{BTreeMap, BTreeSet};

/// The limit for all changes of one run. A node that restarts repeats them.
const SIZE_MAX: usize = 256 << 20;

/// The changes of one run.
#[derive(Default)]
pub(super) struct VolumeJournal {
    /// The sources of the mounts that the containers share in this run. Each has its own copy of the others.
    pub shared: BTreeSet<String>,
    /// The further ones that this run would have needed.
    pub missing: BTreeSet<String>,
    changes: Vec<VolumeChange>,
    size: usize,
    readers: BTreeMap<NodeId, Reader>,
}

/// One life of a machine.
struct Reader {
    sources: BTreeSet<String>,
    /// The indices of the changes that it has yet to get.
    unread: Vec<usize>,
    is_notified: bool,
}

impl Reader {
    fn offer(&mut self, index: usize, change: &VolumeChange) {
        if self.sources.iter().any(|source| change.affects(source)) {
            self.unread.push(index);
        }
    }
}

impl VolumeJournal {
    /// Adds a new machine, on which these containers can run. It replaces the node's earlier one.
    pub(super) fn subscribe(&mut self, node: NodeId, containers: &[&RoleContainer]) {
        let mounts = containers.iter().flat_map(|it| &it.container.mounts);
        let sources = mounts
            .filter_map(|mount| mount.shared_as.clone())
            .filter(|it| self.shared.contains(it))
            .collect();
        let mut reader = Reader { sources, unread: Vec::new(), is_notified: false };
        self.changes.iter().enumerate().for_each(|(index, change)| reader.offer(index, change));
        self.readers.insert(node, reader);
    }

    /// Adds a change that the machine of `author` has already applied.
    pub(super) fn append(&mut self, author: Option<NodeId>, change: VolumeChange) {
        for (_, reader) in self.readers.iter_mut().filter(|(node, _)| Some(**node) != author) {
            reader.offer(self.changes.len(), &change);
        }
        self.size += change.size();
        self.changes.push(change);
    }

    /// Releases the locks of a node that has gone down.
    pub(super) fn end_life(&mut self, node: NodeId) {
        if !self.changes.is_empty() {
            self.append(None, VolumeChange::end_of_life(node.0 as u8));
        }
    }

    /// The input that a machine needs before its next event.
    pub(super) fn take_unread(&mut self, node: NodeId) -> Option<Input> {
        let reader = self.readers.get_mut(&node).filter(|it| !it.unread.is_empty())?;
        reader.is_notified = false;
        Some(Input::Volume(
            reader.unread.drain(..).map(|index| self.changes[index].clone()).collect(),
        ))
    }

    /// The machines that need an event, because a program may wait for a change or for a lock.
    pub(super) fn take_unnotified(&mut self) -> Vec<NodeId> {
        let behind = self.readers.iter_mut().filter(|(_, it)| !it.unread.is_empty());
        behind
            .filter_map(|(node, it)| {
                (!std::mem::replace(&mut it.is_notified, true)).then_some(*node)
            })
            .collect()
    }

    /// Whether a container has changed a shared volume.
    pub(super) const fn is_used(&self) -> bool {
        !self.changes.is_empty()
    }

    /// The reason why the run has no verdict, if the changes exceed their limit.
    pub(super) fn overflow(&self) -> Option<String> {
        (self.size > SIZE_MAX).then(|| {
            format!(
                "the containers have written more than {} MiB to shared volumes; if they need not share a volume, give each its own",
                SIZE_MAX >> 20
            )
        })
    }
}
