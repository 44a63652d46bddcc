//! The facts about a node's files that their bytes and the [directory](super::directory) do not show, such as that an
//! empty log exists. Only renames and the syncs of names depend on them, so most files have no record here.

/// The record of one stored file.
#[derive(Clone, Hash, Debug)]
pub(super) struct Creation {
    stored_name: String,
    /// The total length of all files when it was created. A crash that loses one of those writes came before it.
    earlier_writes: usize,
    /// The last unsynced rename of a synced file before it. A sync of this file covers that rename.
    pub earlier_rename: Option<String>,
    /// Whether the file exists after any power loss.
    pub is_durable: bool,
    /// Whether the node has ever synced the file.
    pub is_synced: bool,
}

#[derive(Clone, Default, Debug)]
pub(super) struct Creations(pub Vec<Creation>);

impl Creations {
    pub(super) fn get(&self, stored_name: &str) -> Option<&Creation> {
        self.0.iter().find(|it| it.stored_name == stored_name)
    }

    /// The record of a file, which is added if it has none.
    pub(super) fn entry(&mut self, stored_name: &str, earlier_writes: usize) -> &mut Creation {
        let index = self.0.iter().position(|it| it.stored_name == stored_name);
        let index = index.unwrap_or_else(|| {
            self.0.push(Creation {
                stored_name: stored_name.to_owned(),
                earlier_writes,
                earlier_rename: None,
                is_durable: false,
                is_synced: false,
            });
            self.0.len() - 1
        });
        &mut self.0[index]
    }

    /// Forgets the files that the node had not created yet when it crashed with this total length of all files.
    pub(super) fn crash(&mut self, written: usize) {
        self.0.retain(|it| it.earlier_writes <= written);
        self.0.iter_mut().for_each(|it| it.earlier_writes = 0);
    }

    pub(super) fn lose_power(&mut self, keeps_unsynced: bool) {
        self.0.retain(|it| it.is_durable || keeps_unsynced);
        for creation in &mut self.0 {
            (creation.is_durable, creation.earlier_rename) = (true, None);
        }
    }
}
