//! Finds programs in the folders of a search path, as a shell does with `PATH`.

use std::path::{Path, PathBuf};

/// The folders that each simulated machine searches.
pub const STANDARD_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Replaces a folder such as `/usr/lib/db/*/bin` in a search path by all that match, the highest version first.
pub fn expand_versions(path: &str) -> String {
    let expand = |folder: &str| {
        let Some((parent, rest)) = folder.split_once("/*/") else { return vec![folder.to_owned()] };
        let entries = std::fs::read_dir(parent).into_iter().flatten().flatten();
        let mut names: Vec<String> =
            entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.sort_by_key(|name| {
            name.split('.').map(|part| part.parse::<u32>().ok()).collect::<Vec<_>>()
        });
        if names.is_empty() {
            // An empty entry would mean the current folder.
            return vec![folder.to_owned()];
        }
        names.iter().rev().map(|name| format!("{parent}/{name}/{rest}")).collect()
    };
    path.split(':').flat_map(expand).collect::<Vec<String>>().join(":")
}

/// Whether a shell would find this program.
pub fn is_installed(program: &str, path: &str) -> bool {
    // A placeholder stands for a path that is not known yet.
    (program.contains('/') && program.contains('{')) || find_program(program, path).is_some()
}

/// The file that a shell would start for this program.
pub fn find_program(program: &str, path: &str) -> Option<PathBuf> {
    if program.contains('/') {
        return Some(PathBuf::from(program)).filter(|program| program.exists());
    }
    std::env::split_paths(path).map(|folder| folder.join(program)).find(|program| program.is_file())
}

/// Like [`find_program`], but skips the files that are not executable.
pub fn find_executable(program: &str, path: &str) -> Option<PathBuf> {
    path.split(':').filter_map(|folder| find_program(program, folder)).find(|it| is_executable(it))
}

#[cfg(unix)]
pub fn is_executable(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    path.metadata().is_ok_and(|data| data.permissions().mode() & 0o111 != 0)
}

/// Other systems have no such permission.
#[cfg(not(unix))]
pub fn is_executable(path: &Path) -> bool {
    path.is_file()
}
