//! The content of a folder at one moment, which can be written to a real folder.

use crate::content::Content;
use crate::operation::ROOT;
use crate::platform;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

/// The entries of all directories: the number of the directory and the name lead to a file.
pub(crate) type Names = BTreeMap<(u64, OsString), u64>;

/// A file, a directory or a symbolic link. The modes contain permissions only.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Node {
    File { mode: u32, content: Content },
    Directory { mode: u32 },
    Symlink { target: OsString },
}

/// The files and directories that a program finds when it starts.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Image {
    pub(crate) names: Names,
    pub(crate) nodes: BTreeMap<u64, Node>,
    /// The lowest number that no file of this disk has had.
    pub(crate) next: u64,
}

impl Image {
    /// The content of each regular file, by its path relative to the folder.
    pub fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        self.visit(&mut |path, _, node| {
            if let Node::File { content, .. } = node {
                files.insert(path.to_owned(), content.to_vec());
            }
            Ok(())
        })
        .unwrap_or_else(|error| unreachable!("no file is read or written: {error}"));
        files
    }

    /// The number of each file, directory and symbolic link, by its path relative to the folder.
    pub fn paths(&self) -> BTreeMap<PathBuf, u64> {
        let mut paths = BTreeMap::new();
        self.visit(&mut |path, number, _| {
            paths.insert(path.to_owned(), number);
            Ok(())
        })
        .unwrap_or_else(|error| unreachable!("no file is read or written: {error}"));
        paths
    }

    /// The content of the regular file with this number.
    pub fn content(&self, file: u64) -> Option<&Content> {
        match self.nodes.get(&file)? {
            Node::File { content, .. } => Some(content),
            _ => None,
        }
    }

    /// Whether a file, a directory or a symbolic link has this number.
    pub fn has_number(&self, number: u64) -> bool {
        number == ROOT || self.nodes.contains_key(&number)
    }

    /// Whether a directory has this number.
    pub fn is_directory(&self, number: u64) -> bool {
        number == ROOT || matches!(self.nodes.get(&number), Some(Node::Directory { .. }))
    }

    /// The lowest number that no file of this disk has had.
    pub fn next_number(&self) -> u64 {
        self.next
    }

    /// Replaces everything below `folder` by this image.
    pub fn write_to(&self, folder: &Path) -> io::Result<()> {
        self.write_with(folder, &mut |_, _| ())
    }

    /// Like [`write_to`](Image::write_to), and reports the inode and the number of each new file.
    pub fn write_with(&self, folder: &Path, created: &mut dyn FnMut(u64, u64)) -> io::Result<()> {
        platform::require_unix()?;
        clear(folder)?;
        let mut written: BTreeMap<u64, PathBuf> = BTreeMap::new();
        self.visit(&mut |path, number, node| {
            let path = folder.join(path);
            if let Some(first) = written.get(&number) {
                return fs::hard_link(first, &path);
            }
            let metadata = match node {
                Node::File { mode, content } => {
                    let file = platform::create_file(&path, *mode)?;
                    write_content(&file, content)?;
                    file.metadata()?
                }
                Node::Directory { mode } => {
                    fs::create_dir(&path)?;
                    platform::set_mode(&path, *mode)?;
                    fs::metadata(&path)?
                }
                Node::Symlink { target } => {
                    platform::symlink(target, &path)?;
                    fs::symlink_metadata(&path)?
                }
            };
            created(platform::inode(&metadata)?, number);
            written.insert(number, path);
            Ok(())
        })
    }

    /// Checks that a folder contains exactly this. An error names a file that differs.
    pub fn verify(&self, folder: &Path) -> io::Result<()> {
        self.find_difference(folder)?.map_or(Ok(()), |path| Err(unseen(&path)))
    }

    /// A file in the folder that differs from this, if there is one.
    pub fn find_difference(&self, folder: &Path) -> io::Result<Option<PathBuf>> {
        self.find_difference_with(folder, is_content)
    }

    /// Like [`find_difference`](Image::find_difference), with a faster way to compare one file.
    pub fn find_difference_with(
        &self,
        folder: &Path,
        is_content: fn(&File, &Content) -> io::Result<bool>,
    ) -> io::Result<Option<PathBuf>> {
        let mut expected = BTreeMap::new();
        self.visit(&mut |path, _, node| {
            expected.insert(folder.join(path), node);
            Ok(())
        })?;
        let mut pending = vec![folder.to_owned()];
        while let Some(directory) = pending.pop() {
            for entry in fs::read_dir(&directory)? {
                let path = entry?.path();
                let kind = fs::symlink_metadata(&path)?.file_type();
                let is_equal = match expected.remove(&path) {
                    Some(Node::Directory { .. }) => kind.is_dir(),
                    Some(Node::Symlink { target }) => {
                        kind.is_symlink() && fs::read_link(&path)? == **target
                    }
                    Some(Node::File { content, .. }) => {
                        kind.is_file() && is_content(&File::open(&path)?, content)?
                    }
                    // Sockets and pipes are not recorded.
                    None => !kind.is_dir() && !kind.is_symlink() && !kind.is_file(),
                };
                if !is_equal {
                    return Ok(Some(path));
                }
                if kind.is_dir() {
                    pending.push(path);
                }
            }
        }
        Ok(expected.into_keys().next())
    }

    /// Calls `act` for everything in the folder, directories before their entries.
    fn visit<'a>(
        &'a self,
        act: &mut dyn FnMut(&Path, u64, &'a Node) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut pending = vec![(PathBuf::new(), ROOT)];
        while let Some((path, directory)) = pending.pop() {
            for (name, number) in entries(&self.names, directory) {
                let Some(node) = self.nodes.get(&number) else { continue };
                let path = path.join(name);
                act(&path, number, node)?;
                if matches!(node, Node::Directory { .. }) {
                    pending.push((path, number));
                }
            }
        }
        Ok(())
    }
}

/// The names in a directory, and the files that they lead to.
pub(crate) fn entries(names: &Names, directory: u64) -> impl Iterator<Item = (&OsStr, u64)> {
    let range = names.range((directory, OsString::new())..);
    let inside = range.take_while(move |((parent, _), _)| *parent == directory);
    inside.map(|((_, name), number)| (name.as_os_str(), *number))
}

fn unseen(path: &Path) -> io::Error {
    let path = path.display();
    io::Error::other(format!(
        "`{path}` is not what was recorded: something changed it past libc's functions. Programs \
         that use `rustix` need its feature `use-libc`"
    ))
}

/// Removes everything below the folder.
fn clear(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn write_content(file: &File, content: &Content) -> io::Result<()> {
    let mut end = 0;
    content.visit_runs(&mut |offset, run| {
        end = offset + run.len() as u64;
        platform::write_at(file, run, offset)
    })?;
    // The end of the file may be a hole.
    if end < content.length() { file.set_len(content.length()) } else { Ok(()) }
}

fn is_content(mut file: &File, content: &Content) -> io::Result<bool> {
    if file.metadata()?.len() != content.length() {
        return Ok(false);
    }
    let mut buffer = vec![0; 1 << 16];
    let mut offset = 0;
    while offset < content.length() {
        let count = match file.read(&mut buffer) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            result => result?,
        };
        if count == 0 || !content.equals(offset, &buffer[..count]) {
            return Ok(false);
        }
        offset += count as u64;
    }
    Ok(true)
}
