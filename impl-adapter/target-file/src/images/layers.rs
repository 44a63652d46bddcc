//! Applies the layers of an image to a tree in memory, as "Image Layer Filesystem Changeset" in the OCI Image Format
//! Specification says. Only numbered files are written, so no path or link in a layer can lead out of the store.

use super::compression::decompress;
use super::to_hex;
use schism_linux_types::{ImageFile, ImageRoot, Listing, follow_links};
use sha2::{Digest, Sha256};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Error, Read, Result};
use tar::EntryType;

/// The limits for the bytes and for the files in all layers of an image.
pub(super) const SIZE_MAX: u64 = 16 << 30;
const FILES_MAX: usize = 2_000_000;
/// The limit for the headers of one file, and for the padding at the end of a layer.
const HEADERS_MAX: u64 = 1 << 20;
const PATH_MAX: usize = 4096;

/// The start of a name that removes another one, and the name that removes all others in its directory.
const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..wh..opq";
/// The index of the root directory.
const ROOT: usize = 0;

pub(super) fn too_large() -> Error {
    Error::other(format!("an image may have {} GiB and {FILES_MAX} files", SIZE_MAX >> 30))
}

/// Computes the digest of a layer, and keeps the library from reading endless headers.
struct Checked<'a, R> {
    source: R,
    hasher: Sha256,
    allowed: &'a Cell<u64>,
}

impl<R: Read> Read for Checked<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        let count = self.source.read(buffer)?;
        let left = self.allowed.get().checked_sub(count as u64);
        self.allowed.set(left.ok_or_else(|| Error::other("a header has more than 1 MiB"))?);
        self.hasher.update(&buffer[..count]);
        Ok(count)
    }
}

/// An entry of a directory.
#[derive(Clone, Copy)]
struct Name {
    node: usize,
    /// The last layer that has named it or something in it.
    layer: usize,
}

struct Node {
    file: ImageFile,
    entries: BTreeMap<Vec<u8>, Name>,
}

/// The files of the layers so far.
pub(super) struct Tree {
    root: ImageRoot,
    /// The number of a file is its index plus 1. Removed files stay here.
    nodes: Vec<Node>,
    layer: usize,
    size: u64,
}

/// The directory and the last name of a path in a layer.
fn split(mut path: &[u8]) -> (&[u8], &[u8]) {
    while let [rest @ .., b'/'] = path {
        path = rest;
    }
    match path.split_at(path.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1)) {
        (_, b"." | b"..") => (path, b""),
        parts => parts,
    }
}

impl Tree {
    pub(super) fn new(root: ImageRoot) -> Tree {
        let file =
            ImageFile { number: 1, mode: ImageFile::DIRECTORY | 0o755, ..ImageFile::default() };
        Tree { root, nodes: vec![Node { file, entries: BTreeMap::new() }], layer: 0, size: 0 }
    }

    /// Adds a layer, whose plain bytes must have this digest.
    pub(super) fn apply(&mut self, layer: impl Read, digest: &str) -> Result<()> {
        self.layer += 1;
        let allowed = Cell::new(HEADERS_MAX);
        let source =
            Checked { source: decompress(layer)?, hasher: Sha256::new(), allowed: &allowed };
        let mut archive = tar::Archive::new(source);
        for entry in archive.entries()? {
            let mut entry =
                entry.map_err(|error| Error::other(crate::printable(&error.to_string())))?;
            self.size = self.size.saturating_add(entry.size()).saturating_add(512);
            if self.size > SIZE_MAX {
                return Err(too_large());
            }
            allowed.set(entry.size() + HEADERS_MAX);
            let path = entry.path_bytes().into_owned();
            let added = self.add(&path, &mut entry);
            let shown = &path[..path.len().min(200)];
            added.map_err(|error| Error::other(format!("`{}`: {error}", shown.escape_ascii())))?;
            std::io::copy(&mut entry, &mut std::io::sink())?;
            allowed.set(HEADERS_MAX);
        }
        let mut source = archive.into_inner();
        std::io::copy(&mut source, &mut std::io::sink())?;
        if digest.strip_prefix("sha256:") != Some(&to_hex(source.hasher)) {
            return Err(Error::other(
                "it does not have the digest that the image names, so it is damaged",
            ));
        }
        Ok(())
    }

    fn add(&mut self, path: &[u8], entry: &mut tar::Entry<'_, impl Read>) -> Result<()> {
        let target = entry.link_name_bytes().unwrap_or_default().into_owned();
        if path.len().max(target.len()) > PATH_MAX {
            return Err(Error::other(format!("a path may have {PATH_MAX} bytes")));
        }
        let header = entry.header();
        let (folder, name) = split(path);
        let kind = match header.entry_type() {
            EntryType::XGlobalHeader => return Ok(()),
            _ if name.starts_with(WHITEOUT) => return self.white_out(folder, name),
            EntryType::Link => return self.link(folder, name, &target),
            EntryType::Directory => ImageFile::DIRECTORY,
            EntryType::Regular if path.ends_with(b"/") => ImageFile::DIRECTORY,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => ImageFile::REGULAR,
            EntryType::Symlink => ImageFile::LINK,
            EntryType::Fifo => ImageFile::FIFO,
            // A container can open no device of its image.
            EntryType::Char | EntryType::Block => return Ok(()),
            _ => return Err(Error::other("it has an unknown kind")),
        };
        let permissions = if kind == ImageFile::LINK { 0o777 } else { header.mode()? & 0o7777 };
        let file = ImageFile {
            mode: kind | permissions,
            // Some tools leave these fields empty.
            user: header.uid().unwrap_or(0) as u32,
            group: header.gid().unwrap_or(0) as u32,
            modified: header.mtime().unwrap_or(0),
            size: if kind == ImageFile::LINK { target.len() as u64 } else { entry.size() },
            target: if kind == ImageFile::LINK { target } else { Vec::new() },
            ..ImageFile::default()
        };
        let node = self.put(folder, name, file)?;
        if kind == ImageFile::REGULAR {
            let file = &self.nodes[node].file;
            if std::io::copy(entry, &mut File::create(self.root.content(file.number))?)? < file.size
            {
                return Err(Error::other("it is incomplete"));
            }
        }
        Ok(())
    }

    /// Gives a name a new file, or its directory new attributes. Returns the index of that.
    fn put(&mut self, folder: &[u8], name: &[u8], file: ImageFile) -> Result<usize> {
        let directory = self.create_directories(folder)?;
        let old = if name.is_empty() { Some(directory) } else { self.entry(directory, name) };
        let node = match old
            .filter(|old| self.is_directory(*old) && file.kind() == ImageFile::DIRECTORY)
        {
            Some(old) => {
                self.nodes[old].file = ImageFile { number: old as u64 + 1, ..file };
                old
            }
            None if name.is_empty() => return Err(Error::other("it has no name")),
            None => self.new_node(file)?,
        };
        if !name.is_empty() {
            self.name(directory, name, node);
        }
        Ok(node)
    }

    fn link(&mut self, folder: &[u8], name: &[u8], target: &[u8]) -> Result<()> {
        let (old_folder, old_name) = split(target);
        let old = self.find(&self.resolve(old_folder)?).and_then(|it| self.entry(it, old_name));
        let old = old.filter(|node| !self.is_directory(*node) && !name.is_empty());
        let node = old.ok_or_else(|| Error::other("it is a hard link to no file"))?;
        let directory = self.create_directories(folder)?;
        self.name(directory, name, node);
        Ok(())
    }

    /// A whiteout removes only what the earlier layers have added.
    fn white_out(&mut self, folder: &[u8], name: &[u8]) -> Result<()> {
        let (directory, layer) = (self.create_directories(folder)?, self.layer);
        let mut open = vec![(directory, (name != OPAQUE).then_some(&name[WHITEOUT.len()..]))];
        while let Some((directory, only)) = open.pop() {
            let entries = &mut self.nodes[directory].entries;
            match only.map(|name| (name, entries.get(name).copied())) {
                Some((_, Some(own))) if own.layer == layer => open.push((own.node, None)),
                Some((name, _)) => _ = entries.remove(name),
                None => {
                    entries.retain(|_, entry| entry.layer == layer);
                    open.extend(entries.values().map(|entry| (entry.node, None)));
                }
            }
        }
        Ok(())
    }

    fn is_directory(&self, node: usize) -> bool {
        self.nodes[node].file.kind() == ImageFile::DIRECTORY
    }

    fn entry(&self, directory: usize, name: &[u8]) -> Option<usize> {
        self.nodes[directory].entries.get(name).map(|entry| entry.node)
    }

    fn name(&mut self, directory: usize, name: &[u8], node: usize) {
        self.nodes[directory].entries.insert(name.to_vec(), Name { node, layer: self.layer });
    }

    fn find(&self, names: &[Vec<u8>]) -> Option<usize> {
        names.iter().try_fold(ROOT, |directory, name| self.entry(directory, name))
    }

    fn resolve(&self, path: &[u8]) -> Result<Vec<Vec<u8>>> {
        follow_links(path, |names| {
            let file = self.find(names).map(|node| &self.nodes[node].file);
            Ok(file.filter(|file| file.kind() == ImageFile::LINK).map(|file| file.target.clone()))
        })
    }

    fn new_node(&mut self, file: ImageFile) -> Result<usize> {
        if self.nodes.len() > FILES_MAX {
            return Err(too_large());
        }
        let file = ImageFile { number: self.nodes.len() as u64 + 1, ..file };
        self.nodes.push(Node { file, entries: BTreeMap::new() });
        Ok(self.nodes.len() - 1)
    }

    /// The directory at a path. A layer need not name the directories of its files.
    fn create_directories(&mut self, path: &[u8]) -> Result<usize> {
        let mut directory = ROOT;
        for name in self.resolve(path)? {
            let node = match self.entry(directory, &name) {
                Some(node) if self.is_directory(node) => node,
                Some(_) => return Err(Error::other("a file is in the place of its directory")),
                None => self.new_node(ImageFile {
                    mode: ImageFile::DIRECTORY | 0o755,
                    ..ImageFile::default()
                })?,
            };
            self.name(directory, &name, node);
            directory = node;
        }
        Ok(directory)
    }

    /// Writes the directories, and removes the content of the files that have lost their names.
    pub(super) fn finish(mut self) -> Result<()> {
        let mut directories = vec![ROOT];
        self.nodes[ROOT].file.links = 1;
        let mut next = 0;
        while let Some(&directory) = directories.get(next) {
            next += 1;
            for node in Vec::from_iter(self.nodes[directory].entries.values().map(|it| it.node)) {
                self.nodes[node].file.links += 1;
                directories.extend(self.is_directory(node).then_some(node));
            }
        }
        for Node { file, entries } in directories.into_iter().map(|index| &self.nodes[index]) {
            let describe = |(name, entry): (&Vec<u8>, &Name)| {
                (name.clone(), self.nodes[entry.node].file.clone())
            };
            self.root
                .write_listing(file.number, &entries.iter().map(describe).collect::<Listing>())?;
        }
        for Node { file, .. } in &self.nodes {
            if file.links == 0 && file.kind() == ImageFile::REGULAR {
                fs::remove_file(self.root.content(file.number))?;
            }
        }
        self.root.write_root(self.nodes[ROOT].file.clone())
    }
}
