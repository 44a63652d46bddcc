//! Writes the files that the logs of a node stand for into a real folder.

use crate::Mirror;
use schism::{Io, Node};
use schism_files_core::Operation;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The bits of a mode that mark a socket or a FIFO.
const KIND: u32 = 0o170_000;

/// Sockets and FIFOs are left out: they hold no data, and an image has empty files in their place.
pub(crate) fn write_files<N: Node>(io: &mut Io<N>, folder: &Path) -> std::io::Result<()> {
    let mut modes = BTreeMap::new();
    let (_, mut disk) = Mirror::restore(io, &mut |operation| match *operation {
        Operation::Create { file, mode, .. } | Operation::MakeDirectory { file, mode, .. } => {
            modes.insert(file, mode);
        }
        _ => {
            if let Some((file, mode)) = operation.marked_mode() {
                modes.entry(file).and_modify(|old| *old = *old & KIND | mode);
            }
        }
    });
    for (file, mode) in &modes {
        // No exported program may get the rights of its owner.
        disk.set_mode(*file, mode & 0o777);
    }
    let image = disk.after_crash();
    image.write_to(folder)?;
    let is_special = |file: &u64| modes.get(file).is_some_and(|mode| mode & KIND != 0);
    let mut specials = image.paths().into_iter().filter(|(_, file)| is_special(file));
    specials.try_for_each(|(path, _)| fs::remove_file(folder.join(path)))?;
    // Some servers refuse a folder that others can read.
    #[cfg(unix)]
    fs::set_permissions(folder, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
    Ok(())
}
