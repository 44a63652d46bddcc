//! Makes the instructions invalid whose results would differ between runs and that Linux cannot trap, when their file is
//! mapped. `arch` finds them, and carries them out.

use super::address_space::Region;
use super::loader::Executable;
use crate::linux::Kernel;
use crate::linux::arch::random_instructions::{INVALID_OPCODE, find_places, prepare_decoder};
use schism_linux_trap::{Pointer, from_bytes};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::rc::Rc;

/// For each file by its number, the offsets of the bytes to replace.
pub(crate) struct Places(BTreeMap<u64, Rc<[u64]>>);

impl Places {
    /// A template calls this, so all of its machines inherit a decoder that is ready.
    pub(crate) fn new() -> Places {
        prepare_decoder();
        Places(BTreeMap::new())
    }
}

impl Kernel {
    /// Replaces the instructions in a new region of code.
    pub(crate) fn trap_random_instructions(&mut self, region: &Region, file: &File) {
        let Some(places) = self.random_places(region, file) else { return };
        for distance in places.iter().map(|place| place.wrapping_sub(region.offset)) {
            if distance < region.pages.size() {
                // After an error, two runs differ, which is reported.
                let _ = self
                    .write_code(Pointer::new(region.pages.start() + distance), &[INVALID_OPCODE]);
            }
        }
    }

    /// Searching a large program takes long, so the machines of a thread share the results in files.
    fn random_places(&mut self, region: &Region, file: &File) -> Option<Rc<[u64]>> {
        let source = region.source.as_ref()?;
        let search = || {
            Some(find_places(
                &Executable::parse(file.try_clone().ok()?.into(), Rc::clone(source)).ok()?,
            ))
        };
        if source.path.starts_with(schism_linux_types::FOLDER) || region.own_file.is_some() {
            return search().map(Rc::from);
        }
        if let Some(known) = self.code.random_places.0.get(&source.number) {
            return Some(Rc::clone(known));
        }
        let data = file.metadata().ok()?;
        let name =
            format!("random-{}-{}-{}-{}", data.dev(), data.ino(), data.ctime(), data.ctime_nsec());
        let shared = self.boot.folder.parent().map(|folder| folder.join(name));
        let places: Rc<[u64]> = match shared.as_ref().and_then(|path| fs::read(path).ok()) {
            Some(bytes) => bytes.chunks(8).filter_map(from_bytes).collect(),
            None => {
                let places = search().unwrap_or_default();
                let bytes: Vec<u8> = places.iter().flat_map(|place| place.to_ne_bytes()).collect();
                if let Some(path) = shared {
                    // Machines of other threads must never see a part of it. Errors only cost time.
                    let draft = path.with_extension(self.runner.host().id().to_string());
                    let _ = fs::write(&draft, bytes).and_then(|()| fs::rename(&draft, path));
                }
                places.into()
            }
        };
        self.code.random_places.0.insert(source.number, Rc::clone(&places));
        Some(places)
    }
}
