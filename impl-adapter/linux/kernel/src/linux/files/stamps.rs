//! Notes the state of the files at which a process has looked, to find out later whether one has changed.

use super::paths::{Follow, Location, as_path};
use crate::linux::calls::descriptors::Descriptor;
use crate::linux::{Interruption, Kernel};
use schism_linux_trap::Errno;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;

/// A larger file of the machine counts as changed.
const CONTENT_MAX: u64 = 1 << 18;

/// Real times and inodes differ between runs, so a stamp has the content.
#[derive(PartialEq, Eq)]
enum Stamp {
    /// A real file that the machine cannot change.
    Constant,
    Missing(Errno),
    /// A real file at this canonical path. For a folder that is opened, also the machine's own names in it.
    Real(Vec<u8>, Vec<Vec<u8>>),
    /// The mode of one of the machine's files, and its content or its names.
    Own(u32, Vec<Vec<u8>>),
}

/// By absolute paths, and whether the file was opened.
#[derive(Default)]
pub(crate) struct Stamps(BTreeMap<(Vec<u8>, bool), Stamp>);

fn own_stamp(real: &[u8], opens: bool) -> Option<Stamp> {
    let data = match fs::symlink_metadata(as_path(real)) {
        Ok(data) => data,
        Err(error) => return error.raw_os_error().map(Stamp::Missing),
    };
    let mut content = Vec::new();
    if data.is_file() && data.len() <= CONTENT_MAX {
        content.push(fs::read(as_path(real)).ok()?);
    } else if !data.is_dir() {
        return None;
    } else if opens {
        let entries = fs::read_dir(as_path(real)).ok()?.flatten();
        content.extend(entries.map(|entry| entry.file_name().into_vec()));
        content.sort();
    }
    Some(Stamp::Own(data.mode(), content))
}

impl Kernel {
    /// `None` if the state of the file cannot be compared.
    fn stamp(&mut self, path: &[u8], opens: bool) -> Option<Stamp> {
        let place = match self.resolve_for_kernel(path, Follow::Always) {
            Ok(place) => place,
            Err(Interruption::Error(error)) => return Some(Stamp::Missing(error)),
            Err(_) => return None,
        };
        let paths = &self.files.paths;
        let is_fixed = place.path == path
            && paths.aliases.real_path(path).is_none()
            && !paths.may_claim(path)
            && !self
                .boot
                .view
                .private_folders
                .iter()
                .any(|folder| as_path(path).starts_with(folder));
        match place.location {
            // A container gets its own copy before any change.
            Location::Base(_) => Some(Stamp::Real(place.path, Vec::new())),
            Location::Own(real) => own_stamp(&real, opens),
            Location::Host | Location::Special(_) if is_fixed => Some(Stamp::Constant),
            Location::Host | Location::Special(_) => {
                let mut entries = Vec::new();
                if opens {
                    paths.merge_names(&place.path, &mut entries);
                }
                let mut names: Vec<Vec<u8>> = entries.into_iter().map(|(name, ..)| name).collect();
                names.sort();
                Some(Stamp::Real(place.path, names))
            }
            Location::Object(_) => None,
        }
    }

    /// Notes a look of the running process. Returns `false` if that is impossible, or the file has changed since an
    /// earlier one.
    pub(crate) fn add_stamp(
        &mut self,
        stamps: &mut Stamps,
        directory: Descriptor,
        path: &[u8],
        opens: bool,
    ) -> bool {
        let path = match (path, self.start_of(directory)) {
            ([b'/', ..], _) => path.to_vec(),
            (_, Ok(start)) => [&start, &b"/"[..], path].concat(),
            (_, Err(_)) => return false,
        };
        let Some(stamp) = self.stamp(&path, opens) else { return false };
        let key = (path, opens);
        if let Some(earlier) = stamps.0.get(&key) {
            return *earlier == stamp;
        }
        if stamp != Stamp::Constant {
            stamps.0.insert(key, stamp);
        }
        true
    }

    /// Whether all these files are as they were.
    pub(crate) fn are_current(&mut self, stamps: &Stamps) -> bool {
        stamps.0.iter().all(|((path, opens), old)| self.stamp(path, *opens).as_ref() == Some(old))
    }
}
