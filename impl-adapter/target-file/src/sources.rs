//! Finds the real files behind programs, and the passwords in them, so that a failure can be handed over.

use crate::search_path::STANDARD_PATH;
use schism::internal::{SourceFiles, Sources, env_var};
use schism_core::secrets::Secrets;
use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

/// A larger file is no script and no configuration.
const TEXT_SIZE_MAX: u64 = 1 << 20;

/// The files that the command of Maelstrom nodes names.
pub struct CommandFiles(pub Box<dyn Fn() -> Vec<PathBuf> + Send + Sync>);

impl Sources for CommandFiles {
    fn list(&self, _: bool) -> SourceFiles {
        let (own, programs): (Vec<PathBuf>, Vec<PathBuf>) =
            self.0().into_iter().partition(|file| file.is_relative());
        SourceFiles {
            own: existing(with_mentioned_neighbours(own)),
            path: path_to(&programs.iter().cloned().collect()),
            programs,
            needs_whole_path: true,
            ..SourceFiles::default()
        }
    }

    fn find_passwords(&self, folder: &Path, scripts: &[PathBuf]) -> Vec<PathBuf> {
        find_passwords(&|texts| Secrets::new(&[], texts, &[]), folder, scripts)
    }
}

/// The content of a small file, if it is text.
pub fn read_text(file: &Path) -> Option<String> {
    let is_small = fs::metadata(file).is_ok_and(|it| it.is_file() && it.len() <= TEXT_SIZE_MAX);
    is_small.then(|| fs::read_to_string(file).ok()).flatten().filter(|text| !text.contains('\0'))
}

/// The regular files in a folder and its subfolders, sorted.
pub fn files_below(folder: &Path) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => files.extend(files_below(&entry.path())),
            Ok(kind) if kind.is_file() => _ = files.insert(entry.path()),
            _ => {}
        }
    }
    files
}

/// Whether a path begins with one of these folders. The root does not count.
pub fn is_below(file: &Path, folders: &[&Path]) -> bool {
    folders.iter().any(|folder| folder.parent().is_some() && file.starts_with(folder))
}

/// Those of the paths that exist, sorted, and with the real paths of their folders. A link stays a link.
pub fn existing(paths: Vec<PathBuf>) -> Vec<PathBuf> {
    let resolve = |path: PathBuf| {
        let path = std::path::absolute(path).ok()?;
        let path = path.parent()?.canonicalize().ok()?.join(path.file_name()?);
        path.symlink_metadata().is_ok().then_some(path)
    };
    Vec::from_iter(paths.into_iter().filter_map(resolve).collect::<BTreeSet<PathBuf>>())
}

/// Adds the files that these scripts may open or import: those beside them whose names they contain. The ending
/// can be missing if it is that of the script.
pub fn with_mentioned_neighbours(mut files: Vec<PathBuf>) -> Vec<PathBuf> {
    let mut next = 0;
    while let Some(script) = files.get(next).cloned() {
        next += 1;
        let Some(text) = read_text(&script) else { continue };
        let is_letter = |letter: char| letter.is_alphanumeric() || "_-.".contains(letter);
        let folder = script.with_file_name("");
        for word in text.split(|letter| !is_letter(letter)).collect::<BTreeSet<&str>>() {
            let module = script.extension().map(|ending| folder.join(word).with_extension(ending));
            for file in module.into_iter().chain([folder.join(word)]) {
                if file.is_file() && !files.contains(&file) {
                    files.push(file);
                }
            }
        }
    }
    files
}

/// The folders of the user's `PATH`.
pub fn path_folders() -> Vec<PathBuf> {
    let path = env_var("PATH").unwrap_or_default();
    std::env::split_paths(&path).filter_map(|folder| std::path::absolute(folder).ok()).collect()
}

/// The folders of `PATH` that hold one of these programs, and then the other standard ones.
pub fn path_to(programs: &BTreeSet<PathBuf>) -> String {
    let mut folders = path_folders();
    folders.retain(|folder| programs.iter().any(|program| program.parent() == Some(folder)));
    let standard = std::env::split_paths(STANDARD_PATH).filter(|it| !folders.contains(it));
    let all = folders.iter().cloned().chain(standard);
    all.map(|folder| folder.display().to_string()).collect::<Vec<String>>().join(":")
}

/// Reads a file in overlapping pieces, since an image can be larger than the memory.
fn holds_secret(secrets: &Secrets, file: &Path) -> bool {
    const OVERLAP: usize = 16 << 10;
    let Ok(file) = fs::File::open(file) else { return false };
    let mut piece = Vec::new();
    loop {
        piece.drain(..piece.len().saturating_sub(OVERLAP));
        let mut added = 0;
        let is_found = secrets.occur_in(|| {
            added = (&file).take(TEXT_SIZE_MAX).read_to_end(&mut piece).unwrap_or(0);
            String::from_utf8_lossy(&piece).into_owned()
        });
        if is_found || added == 0 {
            return is_found;
        }
    }
}

/// See [`Sources::find_passwords`]. The function returns the secrets of the system and of some texts.
pub fn find_passwords(
    secrets_with: &dyn Fn(&[&str]) -> Secrets,
    folder: &Path,
    scripts: &[PathBuf],
) -> Vec<PathBuf> {
    let texts: Vec<String> = scripts.iter().filter_map(|file| read_text(file)).collect();
    let secrets = secrets_with(&Vec::from_iter(texts.iter().map(String::as_str)));
    let holds_one = |file: &PathBuf| {
        let text = read_text(file);
        let is_named = |text: &String| {
            text.contains("PRIVATE KEY-----")
                || (scripts.contains(file) && Secrets::are_named_in(text))
        };
        text.as_ref().is_some_and(is_named) || holds_secret(&secrets, file)
    };
    files_below(folder).into_iter().filter(holds_one).collect()
}
