//! Decides where the user's files go in a hand-over folder. They keep their places relative to each other and to
//! the current folder, so no path in them has to change.

use crate::console::CliError;
use crate::{Cli, is_target_file};
use schism::internal::SourceFiles;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The name of the folder with the copies.
pub(super) const FILES: &str = "files";

pub(super) struct Layout {
    /// The real folder for which [`FILES`] stands.
    root: PathBuf,
    /// The real folder that stands for the current one in a replay.
    current: PathBuf,
    /// The real files, links and folders to copy.
    own: BTreeSet<PathBuf>,
    /// See [`SourceFiles::exports`].
    exports: BTreeMap<PathBuf, Vec<String>>,
    /// The real path of the target file, if there is one.
    target_file: Option<PathBuf>,
    /// The name of the target in a replay.
    target: String,
    /// The name and the text of each built-in target file. They are only there to be read.
    built_in: Vec<(String, String)>,
}

fn is_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|data| data.is_dir())
}

/// The path that leads from a folder to a file. Both are absolute.
fn relative(file: &Path, folder: &Path) -> PathBuf {
    let common = folder.ancestors().enumerate().find(|(_, above)| file.starts_with(above));
    let Some((levels, above)) = common else { return file.to_owned() };
    PathBuf::from("../".repeat(levels)).join(file.strip_prefix(above).unwrap_or(file))
}

/// Copies a link as a link, and a file with its time, by which interpreters judge their caches.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    to.parent().map_or(Ok(()), fs::create_dir_all)?;
    #[cfg(unix)]
    if let Ok(target) = fs::read_link(from) {
        return std::os::unix::fs::symlink(target, to);
    }
    fs::copy(from, to)?;
    fs::File::open(to)?.set_modified(from.metadata()?.modified()?)
}

/// Streams the output of a command to a file.
fn export(words: &[String], to: &Path) -> io::Result<()> {
    to.parent().map_or(Ok(()), fs::create_dir_all)?;
    let mut command = Command::new(&words[0]);
    let output =
        command.args(&words[1..]).stdin(Stdio::null()).stdout(fs::File::create(to)?).output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    let failed = || io::Error::other(format!("`{}` failed: {}", words.join(" "), errors.trim()));
    output.status.success().then_some(()).ok_or_else(failed)
}

impl Layout {
    pub(super) fn new(cli: &Cli, name: &str, sources: &SourceFiles) -> Result<Layout, CliError> {
        let real = |folder: &Path| {
            let found = Path::new(".").join(folder).canonicalize();
            found.map_err(|error| {
                CliError::new(format!("cannot read {}: {error}", folder.display()))
            })
        };
        let file = Path::new(name);
        let parts = file.parent().zip(file.file_name()).filter(|_| is_target_file(name));
        let target_file =
            parts.map(|(folder, name)| real(folder).map(|it| it.join(name))).transpose()?;
        let mut own: BTreeSet<PathBuf> = sources.own.iter().chain(&target_file).cloned().collect();
        // Only the kernel has recorded where links lead.
        let links = own.iter().filter(|it| it.read_link().is_ok_and(|to| to.is_relative()));
        let ends: Vec<PathBuf> = links.filter_map(|link| link.canonicalize().ok()).collect();
        own.extend(ends);
        own.retain(|path| path.is_file() || path.is_dir() || path.is_symlink());
        let files: Vec<&PathBuf> = own.iter().filter(|path| !is_folder(path)).collect();
        let current = real(Path::new("."))?;
        let is_current_used = files.is_empty() || files.iter().any(|it| it.starts_with(&current));
        let first = if is_current_used { &current } else { files[0].parent().unwrap_or(&current) };
        let root = first.ancestors().find(|above| files.iter().all(|file| file.starts_with(above)));
        let root = root.unwrap_or(first).to_owned();
        let current = if is_current_used { current } else { root.clone() };
        own.retain(|path| path.starts_with(&root));
        let target =
            target_file.as_ref().map(|file| relative(file, &current).display().to_string());
        let names = sources.built_in.iter().map(String::as_str).chain([name]);
        let texts = names.filter_map(|name| Some((name, cli.file_of(name)?)));
        let texts = texts.filter(|(name, _)| cli.entry(name).is_some_and(|entry| entry.is_system));
        let built_in = texts.map(|(name, text)| (format!("built-in/{name}.toml"), text.to_owned()));
        let (target, built_in) = (target.unwrap_or_else(|| name.to_owned()), built_in.collect());
        let exports = sources.exports.clone();
        Ok(Layout { root, current, own, exports, target_file, target, built_in })
    }

    /// The place of a real path in the hand-over folder.
    fn place(&self, path: &Path) -> PathBuf {
        Path::new(FILES).join(relative(path, &self.root)).components().collect()
    }

    /// The folder from which a replay starts, in the hand-over folder.
    pub(super) fn current(&self) -> PathBuf {
        self.place(&self.current)
    }

    pub(super) fn target(&self) -> &str {
        &self.target
    }

    /// Copies all files, and returns their places.
    pub(super) fn copy_to(&self, folder: &Path) -> Result<Vec<PathBuf>, CliError> {
        let mut places = Vec::new();
        for path in &self.own {
            let to = folder.join(self.place(path));
            let copied = if is_folder(path) { fs::create_dir_all(&to) } else { copy(path, &to) };
            copied.map_err(|error| CliError::cannot_write(&to, &error))?;
            places.extend((!is_folder(path)).then(|| self.place(path)));
        }
        for (path, command) in &self.exports {
            let to = folder.join(self.place(path));
            // A copied link could lead back to the user's own folder.
            let is_linked =
                to.parent().and_then(|it| it.read_link().ok()).is_some_and(|it| it.is_absolute());
            let saved = if is_linked {
                Err(io::Error::other("its folder is a link"))
            } else {
                export(command, &to)
            };
            saved.map_err(|error| CliError::cannot_write(&to, &error))?;
            places.push(self.place(path));
        }
        for (name, text) in &self.built_in {
            let to = folder.join(name);
            let written = to.parent().map_or(Ok(()), fs::create_dir_all);
            let written = written.and_then(|()| fs::write(&to, text));
            written.map_err(|error| CliError::cannot_write(&to, &error))?;
            places.push(name.into());
        }
        Ok(places)
    }

    /// The real folders that hold copied files, the deepest first.
    fn folders(&self) -> Vec<&Path> {
        let files = self.own.iter().filter(|path| !is_folder(path));
        let folders: BTreeSet<&Path> = files.filter_map(|file| file.parent()).collect();
        // A folder such as `/tmp` also has other files.
        folders.into_iter().rev().filter(|folder| folder.components().count() > 2).collect()
    }

    /// Replaces the real paths of the copies in a text. `files` is the path of the folder with the copies.
    pub(super) fn shorten(&self, text: &str, files: &str) -> String {
        let is_name = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
        let mut text = text.to_owned();
        for folder in self.folders() {
            let short: PathBuf =
                Path::new(files).join(relative(folder, &self.root)).components().collect();
            let (real, short) = (folder.display().to_string(), short.display().to_string());
            let places: Vec<usize> = text.rmatch_indices(&real).map(|(at, _)| at).collect();
            for at in places {
                if !text[..at].ends_with(is_name) && !text[at + real.len()..].starts_with(is_name) {
                    text.replace_range(at..at + real.len(), &short);
                }
            }
        }
        text
    }

    /// A saved failure that names the copy of its target file.
    pub(super) fn with_copied_target(&self, saved: &str, name: &str) -> String {
        let Some(file) = &self.target_file else { return self.shorten(saved, FILES) };
        let line = |name: &str| format!("# target {name}\n");
        self.shorten(
            &saved.replacen(&line(name), &line(&self.place(file).display().to_string()), 1),
            FILES,
        )
    }

    /// A sentence for each copy that still leads to an original, which another machine lacks.
    pub(super) fn doubts(&self) -> Vec<String> {
        const TEXT_SIZE_MAX: u64 = 1 << 20;
        let doubt = |path: &PathBuf| {
            let text = match path.read_link() {
                Ok(target) => target.display().to_string(),
                Err(_) if path.metadata().ok()?.len() > TEXT_SIZE_MAX => return None,
                Err(_) => fs::read_to_string(path).ok()?,
            };
            let place = self.place(path);
            (self.shorten(&text, FILES) != text).then(|| {
                format!("{} names a folder of this machine by its absolute path", place.display())
            })
        };
        self.own.iter().filter_map(doubt).collect()
    }
}
