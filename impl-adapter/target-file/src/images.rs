//! Finds container images, and unpacks each once into a store that all checks of the user share.

mod archive;
mod compression;
mod layers;
mod names;
#[cfg(test)]
mod tests;

use crate::tools::ContainerTools;
use archive::{Archive, Summary};
use schism::internal::env_var;
use schism_linux_types::ImageRoot;
use serde::Deserialize;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs;
use std::io::{Error, Result, Write};
use std::path::{Path, PathBuf};

/// The name that images have for this computer's processor, the name that Linux has, and its variants from the oldest on.
pub(crate) const PROCESSOR: &[&str] = if cfg!(target_arch = "aarch64") {
    &["arm64", "aarch64", "v8"]
} else {
    &["amd64", "x86_64", "v1", "v2", "v3"]
};

/// The folder beside a target file in which names are looked up first.
pub const IMAGE_FOLDER: &str = "images";
/// The programs that can save an image.
const ENGINES: [&str; 2] = ["docker", "podman"];
/// The configuration of an unpacked image, beside its files.
const CONFIG_FILE: &str = "config.json";

/// The folder of the store for inline configs and secrets.
const TEXT_FOLDER: &str = "inline-files";

/// An unpacked image.
#[derive(Clone, Debug)]
pub struct Image {
    /// The name or the path by which the target file knows it.
    pub name: String,
    /// The SHA-256 of its configuration, in hex. Docker calls it the id of the image.
    pub digest: String,
    pub root: ImageRoot,
    pub settings: Settings,
    /// Its archive or its layout, unless it comes from an engine.
    pub origin: Option<PathBuf>,
    /// For an image of an engine: the place at which its archive would be found, and the command that prints that.
    pub export: Option<(PathBuf, Vec<String>)>,
}

/// The object `config` in the configuration of an image; see the OCI Image Format Specification.
#[derive(Clone, Default, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Settings {
    pub user: Option<String>,
    pub env: Option<Vec<String>>,
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    pub volumes: Option<BTreeMap<String, serde_json::Value>>,
    pub working_dir: Option<String>,
    pub stop_signal: Option<String>,
    pub healthcheck: Option<HealthCheck>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct HealthCheck {
    pub test: Option<Vec<String>>,
    retries: Option<u32>,
    /// All times are in nanoseconds.
    interval: Option<u64>,
    timeout: Option<u64>,
    start_period: Option<u64>,
    start_interval: Option<u64>,
}

impl HealthCheck {
    /// Its entries for the key `health-timing`.
    pub fn timing(&self) -> impl Iterator<Item = (&'static str, toml::Value)> {
        let times = [
            ("interval", self.interval),
            ("timeout", self.timeout),
            ("start-period", self.start_period),
            ("start-interval", self.start_interval),
        ];
        let times = times
            .into_iter()
            .filter_map(|(key, time)| Some((key, format!("{}ms", time? / 1_000_000).into())));
        times.chain(self.retries.map(|count| ("retries", count.into())))
    }
}

#[derive(Deserialize)]
struct Configuration {
    #[serde(default)]
    architecture: String,
    #[serde(default)]
    os: String,
    config: Option<Settings>,
    rootfs: RootFileSystem,
}

#[derive(Deserialize)]
struct RootFileSystem {
    /// The digest of each layer without compression.
    diff_ids: Option<Vec<String>>,
}

fn to_hex(hasher: Sha256) -> String {
    hasher.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

fn sha256(bytes: &[u8]) -> String {
    to_hex(Sha256::new_with_prefix(bytes))
}

fn with_path(path: &Path, error: &Error) -> Error {
    Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// The folder with the unpacked images, each under its digest.
pub struct Store(PathBuf);

impl Store {
    /// The store in the user's cache.
    pub fn of_user() -> Result<Store> {
        let absolute = |name| env_var(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let cache = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
        let cache = cache
            .ok_or_else(|| Error::other("set XDG_CACHE_HOME to a folder for unpacked images"))?;
        Store::at(cache.join("schism/images"))
    }

    fn at(folder: PathBuf) -> Result<Store> {
        fs::create_dir_all(&folder).map_err(|error| {
            Error::other(format!(
                "{}; XDG_CACHE_HOME can name another place",
                with_path(&folder, &error)
            ))
        })?;
        Ok(Store(folder))
    }

    /// A file with this content and these permissions, for a bind mount. Its folder is private, and its time is fixed.
    pub fn keep_text(&self, text: &str, mode: u32) -> Result<PathBuf> {
        let folder = self.0.join(TEXT_FOLDER);
        let path = folder.join(format!("{}-{mode:o}", sha256(text.as_bytes())));
        if !path.is_file() {
            fs::create_dir_all(&folder)?;
            let mut file = tempfile::NamedTempFile::new_in(&folder)?;
            #[cfg(unix)]
            for (path, mode) in [(&*folder, 0o700), (file.path(), mode & 0o777 | 0o400)] {
                fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode))?;
            }
            file.write_all(text.as_bytes())?;
            file.as_file().set_modified(std::time::UNIX_EPOCH)?;
            file.persist(&path)?;
        }
        Ok(path)
    }

    /// Whether a path is a result of [`Store::keep_text`].
    pub fn is_kept_text(path: &Path) -> bool {
        path.parent().is_some_and(|folder| folder.ends_with(Path::new("images").join(TEXT_FOLDER)))
    }

    /// The image that the key `image` names in a file in the folder `here`.
    pub fn find(&self, name: &str, here: &Path, tools: &dyn ContainerTools) -> Result<Image> {
        let path = here.join(name.strip_prefix("{here}/").unwrap_or(name));
        let mut export = None;
        let (origin, digest) = if names::is_path(name) || path.join(archive::LAYOUT_FILE).is_file()
        {
            let digest = self.only_image(&path)?;
            (Some(path), digest)
        } else if let Some((path, digest)) = self.find_in_folder(name, &here.join(IMAGE_FOLDER))? {
            (Some(path), digest)
        } else {
            let (digest, command) = self.save_from_engine(name, here, tools)?;
            let folder = here.canonicalize()?.join(IMAGE_FOLDER);
            export = Some((folder.join(names::file_name(name)), command));
            (None, digest)
        };
        if let Some(path) = origin.as_ref().filter(|_| !self.0.join(&digest).is_dir()) {
            let unpacked =
                Archive::open(path, &self.0).and_then(|it| self.unpack(&it, &digest, name));
            unpacked.map_err(|error| with_path(path, &error))?;
        }
        let folder = self.0.join(&digest);
        let text =
            fs::read(folder.join(CONFIG_FILE)).map_err(|error| with_path(&folder, &error))?;
        let settings = serde_json::from_slice::<Configuration>(&text)?.config.unwrap_or_default();
        Ok(Image {
            name: name.to_owned(),
            digest,
            root: ImageRoot(folder),
            settings,
            origin,
            export,
        })
    }

    /// Remembers a result that would take long to compute again.
    fn remember(
        &self,
        key: &str,
        compute: impl FnOnce() -> Result<Vec<Summary>>,
    ) -> Result<Vec<Summary>> {
        let file = self.0.join(format!("{}.json", sha256(key.as_bytes())));
        let known = fs::read(&file)
            .ok()
            .and_then(|text| serde_json::from_slice::<Vec<Summary>>(&text).ok());
        if let Some(known) = known {
            return Ok(known);
        }
        let found = compute()?;
        // Ignore errors: it is only computed again.
        let _ = fs::write(&file, serde_json::to_vec(&found)?);
        Ok(found)
    }

    /// The images in an archive or a layout.
    fn list(&self, path: &Path) -> Result<Vec<Summary>> {
        let read = || Archive::open(path, &self.0)?.summaries();
        let found = fs::metadata(path).and_then(|data| {
            if data.is_dir() {
                return read();
            }
            #[cfg(unix)]
            let changed = {
                use std::os::unix::fs::MetadataExt;
                (data.dev(), data.ino(), data.ctime(), data.ctime_nsec())
            };
            #[cfg(not(unix))]
            let changed = (path, data.modified()?);
            self.remember(&format!("{changed:?} {}", data.len()), read)
        });
        found.map_err(|error| with_path(path, &error))
    }

    fn only_image(&self, path: &Path) -> Result<String> {
        let mut all = self.list(path)?;
        let digest =
            all.pop().map(|it| it.digest).filter(|last| all.iter().all(|it| it.digest == *last));
        digest.ok_or_else(|| {
            let path = path.display();
            Error::other(format!(
                "{path} has several images; move it to the folder `{IMAGE_FOLDER}`, and name one"
            ))
        })
    }

    /// Looks for a file that is named after the image, and then for its tag in all files.
    fn find_in_folder(&self, name: &str, folder: &Path) -> Result<Option<(PathBuf, String)>> {
        let entries =
            fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        let is_archive = |path: &PathBuf| {
            names::stem(path).is_some() || path.join(archive::LAYOUT_FILE).is_file()
        };
        let mut paths: Vec<PathBuf> = entries.filter(is_archive).collect();
        paths.sort();
        let mut found: Vec<(PathBuf, String)> = Vec::new();
        for path in paths.iter().filter(|path| names::is_named_after(path, name)) {
            let tagged = self.list(path)?.into_iter().find(|it| names::has_tag(&it.tags, name));
            found.push((
                path.clone(),
                tagged.map_or_else(|| self.only_image(path), |it| Ok(it.digest))?,
            ));
        }
        let others = if found.is_empty() { paths } else { Vec::new() };
        for path in others {
            let tagged = self.list(&path)?.into_iter().filter(|it| names::has_tag(&it.tags, name));
            found.extend(tagged.map(|it| (path.clone(), it.digest)));
        }
        if let Some((other, _)) = found.iter().find(|(_, digest)| *digest != found[0].1) {
            let [one, other] = [&found[0].0, other].map(|path| path.display());
            return Err(Error::other(format!(
                "{one} and {other} have different images `{name}`; remove one"
            )));
        }
        Ok(found.into_iter().next())
    }

    /// Unpacks an image that Docker or Podman has, and returns its digest and the command that prints it. Nothing is pulled.
    fn save_from_engine(
        &self,
        name: &str,
        here: &Path,
        tools: &dyn ContainerTools,
    ) -> Result<(String, Vec<String>)> {
        if !names::is_valid(name) {
            return Err(Error::other(format!(
                "`{}` is neither a file nor the name of an image",
                name.escape_debug()
            )));
        }
        let mut answers = String::new();
        for engine in ENGINES {
            let id = match tools
                .ask_engine(engine, &["image", "inspect", "--format", "{{.Id}}", name])
            {
                Ok(id) => id,
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                Err(error) => {
                    answers += &format!("\n{engine} says: {error}");
                    continue;
                }
            };
            let save = || {
                let folder = tempfile::tempdir_in(&self.0)?;
                let file = folder.path().join("image.tar");
                let saved =
                    tools.ask_engine(engine, &["save", "--output", &file.to_string_lossy(), &id]);
                saved.map_err(|error| {
                    Error::other(format!("{engine} cannot save `{name}`: {error}"))
                })?;
                let archive = Archive::open(&file, &self.0)?;
                let found = archive.summaries()?;
                self.unpack(&archive, &found[0].digest, name).and(Ok(found))
            };
            // With Docker's store of containerd, the id is not the digest of the configuration.
            let digest = self.remember(&format!("{engine} {id}"), save)?.swap_remove(0).digest;
            let digest =
                if self.0.join(&digest).is_dir() { digest } else { save()?.swap_remove(0).digest };
            return Ok((digest, [engine, "save", &id].map(str::to_owned).into()));
        }
        let folder = here.join(IMAGE_FOLDER);
        let (folder, file) =
            (folder.strip_prefix(".").unwrap_or(&folder).display(), names::file_name(name));
        Err(Error::other(format!(
            "there is no image `{name}`. Build or pull it with Docker or Podman, or put the result of `docker save` \
             at {folder}/{file}{answers}"
        )))
    }

    /// A folder gets its name only when it is complete, so several processes may unpack at once.
    fn unpack(&self, archive: &Archive, digest: &str, name: &str) -> Result<()> {
        if self.0.join(digest).is_dir() {
            return Ok(());
        }
        let (text, layers) = archive.parts(digest)?;
        let Configuration { architecture, os, rootfs, .. } = serde_json::from_slice(&text)?;
        if ![PROCESSOR[0], ""].contains(&&*architecture) || !["linux", ""].contains(&&*os) {
            let found = crate::printable(&format!("{os}/{architecture}"));
            return Err(Error::other(format!(
                "the image is for {found}, and Schism needs linux/{}",
                PROCESSOR[0]
            )));
        }
        let digests = rootfs.diff_ids.unwrap_or_default();
        if digests.len() != layers.len() {
            return Err(Error::other("its manifest and its configuration name different layers"));
        }
        // Ignore errors: stderr may be closed.
        let _ = writeln!(
            std::io::stderr(),
            "  image     unpacking {} into {}",
            crate::printable(name),
            self.0.display()
        );
        let folder = tempfile::tempdir_in(&self.0)?;
        let mut tree = layers::Tree::new(ImageRoot(folder.path().to_owned()));
        for (number, (layer, expected)) in (1..).zip(layers.iter().zip(&digests)) {
            let applied = archive.read(layer).and_then(|reader| tree.apply(reader, expected));
            applied.map_err(|error| Error::other(format!("layer {number}: {error}")))?;
        }
        tree.finish()?;
        fs::write(folder.path().join(CONFIG_FILE), text)?;
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(fs::File::open(folder.path())?)?;
        match fs::rename(folder.path(), self.0.join(digest)) {
            Err(_) if self.0.join(digest).is_dir() => Ok(()),
            result => result,
        }
    }
}
