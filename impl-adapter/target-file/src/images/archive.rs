//! Reads the manifests and the blobs of a file from `docker save`, or of an OCI layout in a folder or a file.

use super::compression::{decompress, is_compressed};
use super::layers::{SIZE_MAX, too_large};
use super::sha256;
use schism_linux_types::follow_links;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// The file by which a folder is known as an OCI layout.
pub(super) const LAYOUT_FILE: &str = "oci-layout";
/// The limits for a manifest or a configuration, for the files in an archive, and for the manifests in its indexes.
const TEXT_SIZE_MAX: u64 = 8 << 20;
const MEMBERS_MAX: usize = 100_000;
const MANIFESTS_MAX: usize = 1_000;
/// The annotations with the name of an image.
const NAME_KEYS: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];

/// The identity of an image in an archive.
#[derive(Serialize, Deserialize)]
pub(super) struct Summary {
    /// Its names, and the digests of the manifests that lead to it.
    pub tags: Vec<String>,
    pub digest: String,
}

/// An entry of Docker's `manifest.json`. Those of an OCI layout are converted to it.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Manifest {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

/// An index or a manifest of OCI.
#[derive(Deserialize)]
struct Document {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<BTreeMap<String, serde_json::Value>>,
    annotations: Option<BTreeMap<String, String>>,
}

impl Descriptor {
    fn path(&self) -> String {
        format!("blobs/{}", self.digest.replacen(':', "/", 1))
    }

    /// The level of the processor that it needs, such as `v3`.
    fn variant(&self) -> &str {
        self.platform
            .as_ref()
            .and_then(|it| it.get("variant")?.as_str())
            .unwrap_or(super::PROCESSOR[2])
    }

    fn fits_platform(&self) -> bool {
        let is = |key: &str, wanted: &str| {
            self.platform.as_ref().and_then(|it| it.get(key)).is_none_or(|found| found == wanted)
        };
        is("os", "linux") && is("architecture", super::PROCESSOR[0])
    }
}

pub(super) enum Member {
    Bytes { offset: u64, size: u64 },
    Link(Vec<u8>),
}

pub(super) enum Archive {
    Folder(PathBuf),
    /// A plain tar file, and its members by the names on their paths.
    File(File, BTreeMap<Vec<Vec<u8>>, Member>),
}

fn names_of(path: &[u8]) -> Result<Vec<Vec<u8>>> {
    follow_links(path, |_| Ok(None))
}

fn no_image(cause: impl std::fmt::Display) -> Error {
    Error::other(format!("expected a file of `docker save`, or an OCI layout: {cause}"))
}

impl Archive {
    /// A compressed file is copied to a file without a name in `scratch`.
    pub(super) fn open(path: &Path, scratch: &Path) -> Result<Archive> {
        if path.is_dir() {
            return Ok(Archive::Folder(path.to_owned()));
        } else if !path.is_file() {
            return Err(Error::new(ErrorKind::NotFound, "there is no such file"));
        }
        let (mut file, mut start) = (File::open(path)?, Vec::new());
        (&file).take(8).read_to_end(&mut start)?;
        file.rewind()?;
        if is_compressed(&start) {
            let mut plain = tempfile::tempfile_in(scratch)?;
            if std::io::copy(&mut decompress(file)?.take(SIZE_MAX), &mut plain)? == SIZE_MAX {
                return Err(too_large());
            }
            file = plain;
            file.rewind()?;
        }
        let (mut members, length) = (BTreeMap::new(), file.metadata()?.len());
        let unreadable = |_| no_image("it is no tar file, or it is incomplete");
        for entry in tar::Archive::new(&file).entries_with_seek()? {
            let entry = entry.map_err(unreadable)?;
            let (offset, size) = (entry.raw_file_position(), entry.size());
            if offset.saturating_add(size) > length {
                return Err(no_image("it is incomplete"));
            } else if members.len() == MEMBERS_MAX {
                return Err(no_image(format!("it has more than {MEMBERS_MAX} files")));
            }
            let member = match entry.link_name_bytes() {
                Some(target) if entry.header().entry_type().is_hard_link() => {
                    Member::Link([b"/", &*target].concat())
                }
                Some(target) => Member::Link(target.into_owned()),
                None => Member::Bytes { offset, size },
            };
            members.insert(names_of(&entry.path_bytes())?, member);
        }
        Ok(Archive::File(file, members))
    }

    /// The bytes of a file in the archive. Only one reader may be in use at a time.
    pub(super) fn read(&self, path: &str) -> Result<Box<dyn Read + '_>> {
        let missing =
            || Error::new(ErrorKind::NotFound, format!("it lacks `{}`", path.escape_debug()));
        match self {
            Archive::Folder(folder) => {
                let names = names_of(path.as_bytes())?;
                let file = folder.join(&*String::from_utf8_lossy(&names.join(&b'/')));
                if file.is_file() { Ok(Box::new(File::open(file)?)) } else { Err(missing()) }
            }
            Archive::File(file, members) => {
                let names = follow_links(path.as_bytes(), |names| match members.get(names) {
                    Some(Member::Link(target)) => Ok(Some(target.clone())),
                    _ => Ok(None),
                })?;
                let Some(&Member::Bytes { offset, size }) = members.get(&names) else {
                    return Err(missing());
                };
                let mut file: &File = file;
                file.seek(SeekFrom::Start(offset))?;
                Ok(Box::new(file.take(size)))
            }
        }
    }

    fn read_text(&self, path: &str) -> Result<Vec<u8>> {
        let mut text = Vec::new();
        if self.read(path)?.take(TEXT_SIZE_MAX).read_to_end(&mut text)? as u64 == TEXT_SIZE_MAX {
            return Err(no_image(format!("`{}` has more than 8 MiB", path.escape_debug())));
        }
        Ok(text)
    }

    /// `None` if the file is missing.
    fn read_json<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        match self.read_text(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            text => serde_json::from_slice(&text?)
                .map_err(|it| no_image(format!("`{}`: {it}", path.escape_debug()))),
        }
    }

    /// There is at least one.
    fn manifests(&self) -> Result<Vec<Manifest>> {
        let mut found: Vec<Manifest> = self.read_json("manifest.json")?.unwrap_or_default();
        // Docker writes both since version 25. Only the index has the digests by which a name can be pinned.
        let mut open = vec![("index.json".to_owned(), Vec::new())];
        let mut has_other_platform = false;
        for _ in 0..MANIFESTS_MAX {
            let Some((path, tags)) = open.pop() else { break };
            // An index names all platforms, also if only one was pulled.
            let Some(document) = self.read_json::<Document>(&path)? else { continue };
            if let Some(config) = document.config {
                let layers = document.layers.map(|all| all.iter().map(Descriptor::path).collect());
                found.push(Manifest { config: config.path(), repo_tags: Some(tags), layers });
                continue;
            }
            let all = document.manifests.unwrap_or_default();
            // Of the variants of one image, the lowest runs on any processor.
            let usable =
                all.iter().filter(|it| it.fits_platform() && self.read(&it.path()).is_ok());
            let lowest = usable.map(Descriptor::variant).min();
            for inner in &all {
                let names =
                    NAME_KEYS.iter().filter_map(|key| inner.annotations.as_ref()?.get(*key));
                // Without a repository, the annotation is only a version.
                let names = names.filter(|name| name.contains([':', '/'])).chain([&inner.digest]);
                let is_wanted = lowest == Some(inner.variant()) || names.clone().count() > 1;
                let tags = tags.iter().chain(names).cloned().collect();
                has_other_platform |= !inner.fits_platform();
                open.extend((inner.fits_platform() && is_wanted).then(|| (inner.path(), tags)));
            }
        }
        match (found.is_empty(), has_other_platform) {
            (true, true) => {
                Err(Error::other(format!("it has no image for linux/{}", super::PROCESSOR[0])))
            }
            (true, false) => {
                Err(no_image("it has no manifest of an image, as after `docker export`"))
            }
            (false, _) => Ok(found),
        }
    }

    /// There is at least one. An image can occur several times.
    pub(super) fn summaries(&self) -> Result<Vec<Summary>> {
        let summarize = |manifest: Manifest| {
            let digest = sha256(&self.read_text(&manifest.config)?);
            Ok(Summary { tags: manifest.repo_tags.unwrap_or_default(), digest })
        };
        self.manifests()?.into_iter().map(summarize).collect()
    }

    /// The configuration of an image, and the paths of its layers.
    pub(super) fn parts(&self, digest: &str) -> Result<(Vec<u8>, Vec<String>)> {
        for manifest in self.manifests()? {
            let text = self.read_text(&manifest.config)?;
            if sha256(&text) == digest {
                return Ok((text, manifest.layers.unwrap_or_default()));
            }
        }
        Err(Error::other("it has changed while it was read"))
    }
}
