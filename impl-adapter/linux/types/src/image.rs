//! Reads an unpacked container image.
//!
//! Each regular file and each directory is one real file, whose name is a number. That of a directory lists its entries
//! with their owners, permissions and times. So no name or link of an image ever becomes part of a real path, and
//! unpacking needs no privileges.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, Error};
use std::path::{Path, PathBuf};

/// The number of symbolic links that Linux follows in one path.
const LINKS_MAX: usize = 40;
/// The number of a listing whose only entry is the root, with an empty name.
const TOP: u64 = 0;

/// The entries of a directory, by their names.
pub type Listing = BTreeMap<Vec<u8>, ImageFile>;

/// The real folder of an unpacked image.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct ImageRoot(pub PathBuf);

/// A file of any kind; see inode(7).
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ImageFile {
    /// From 1. Hard links have the same.
    pub number: u64,
    /// Its kind and its permissions.
    pub mode: u32,
    /// Its owner.
    pub user: u32,
    /// Its group.
    pub group: u32,
    /// In bytes.
    pub size: u64,
    /// In seconds since 1970.
    pub modified: u64,
    /// The number of its names.
    pub links: u32,
    /// Empty unless it is a symbolic link.
    #[serde(with = "serde_bytes")]
    pub target: Vec<u8>,
}

impl ImageFile {
    /// The bits of a mode that hold the kind.
    pub const KIND: u32 = 0o170_000;
    /// The kind of a regular file.
    pub const REGULAR: u32 = 0o100_000;
    /// The kind of a directory.
    pub const DIRECTORY: u32 = 0o040_000;
    /// The kind of a symbolic link.
    pub const LINK: u32 = 0o120_000;
    /// The kind of a named pipe.
    pub const FIFO: u32 = 0o010_000;

    /// One of the kinds above.
    #[must_use]
    pub const fn kind(&self) -> u32 {
        self.mode & ImageFile::KIND
    }
}

/// Follows the links and the dots of a path, and returns its names. No path leads above the root. `find_link` returns
/// the target of the link with these names, if there is one.
///
/// # Errors
/// The links form a cycle, or the error of `find_link`.
pub fn follow_links(
    path: &[u8],
    mut find_link: impl FnMut(&[Vec<u8>]) -> io::Result<Option<Vec<u8>>>,
) -> io::Result<Vec<Vec<u8>>> {
    let reversed = |path: &[u8]| Vec::from_iter(path.rsplit(|byte| *byte == b'/').map(Vec::from));
    let (mut done, mut left, mut links) = (Vec::new(), reversed(path), 0);
    while let Some(name) = left.pop() {
        match &name[..] {
            b"" | b"." => continue,
            b".." => {
                done.pop();
                continue;
            }
            _ => done.push(name),
        }
        let Some(target) = find_link(&done)? else { continue };
        links += 1;
        if links > LINKS_MAX {
            return Err(Error::other(format!("`{}` has a cycle of links", path.escape_ascii())));
        }
        done.truncate(if target.starts_with(b"/") { 0 } else { done.len() - 1 });
        left.extend(reversed(&target));
    }
    Ok(done)
}

impl ImageRoot {
    /// The real file with the content of a regular file, or with the listing of a directory.
    #[must_use]
    pub fn content(&self, number: u64) -> PathBuf {
        self.0.join(number.to_string())
    }

    /// The entries of the directory with this number.
    ///
    /// # Errors
    /// The folder is damaged or gone.
    pub fn list(&self, number: u64) -> io::Result<Listing> {
        postcard::from_bytes(&std::fs::read(self.content(number))?).map_err(Error::other)
    }

    /// Stores the entries of a directory.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_listing(&self, number: u64, listing: &Listing) -> io::Result<()> {
        std::fs::write(self.content(number), postcard::to_vec(listing).map_err(Error::other)?)
    }

    /// Stores the attributes of the root directory.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_root(&self, root: ImageFile) -> io::Result<()> {
        self.write_listing(TOP, &Listing::from([(Vec::new(), root)]))
    }

    /// The file at the end of these names, without following a link. `look_up` searches the directory with a number.
    ///
    /// # Errors
    /// The error of `look_up`.
    pub fn walk<'a>(
        names: impl Iterator<Item = &'a [u8]>,
        mut look_up: impl FnMut(u64, &[u8]) -> io::Result<Option<ImageFile>>,
    ) -> io::Result<Option<ImageFile>> {
        let mut file = look_up(TOP, b"")?;
        for name in names {
            let Some(directory) = file.filter(|it| it.kind() == ImageFile::DIRECTORY) else {
                return Ok(None);
            };
            file = look_up(directory.number, name)?;
        }
        Ok(file)
    }

    /// The canonical form of an absolute path, and its file if that exists. The root is the empty path.
    ///
    /// # Errors
    /// The links form a cycle, or the folder is damaged.
    pub fn resolve(&self, path: &str) -> io::Result<(String, Option<ImageFile>)> {
        let find = |names: &[Vec<u8>]| {
            let look_up = |number, name: &[u8]| Ok(self.list(number)?.remove(name));
            ImageRoot::walk(names.iter().map(Vec::as_slice), look_up)
        };
        let names = follow_links(path.as_bytes(), |names| {
            Ok(find(names)?.filter(|it| it.kind() == ImageFile::LINK).map(|it| it.target))
        })?;
        let path = names.iter().map(|name| format!("/{}", String::from_utf8_lossy(name)));
        Ok((path.collect(), find(&names)?))
    }

    /// The real file with the content of the regular file at an absolute path.
    #[must_use]
    pub fn find_content(&self, path: &Path) -> Option<PathBuf> {
        let file = self.resolve(path.to_str()?).ok()?.1?;
        (file.kind() == ImageFile::REGULAR).then(|| self.content(file.number))
    }
}
