//! The key `path`: the folders in which commands find their programs, and which of them come before `PATH`.

use super::{RoleKeys, Topology};
use crate::search_path::{expand_versions, find_executable, find_program};
use crate::template::Template;
use schism::internal::env_var;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The folders of `path` that are searched before `PATH`.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum FirstFolders {
    /// Roles and versions differ in their programs.
    All,
    /// All but those of the system's packages, so that `PATH` can choose another version of a server.
    #[default]
    Own,
    /// For old target files.
    None,
}

/// Whether packages put programs there that are not in each `PATH`.
pub(super) fn is_package_folder(folder: &str) -> bool {
    ["/sbin", "/usr/sbin", "/usr/bin", "/usr/lib"]
        .iter()
        .any(|it| Path::new(folder).starts_with(it))
}

/// Makes the relative folders of a `path` absolute, because commands run in the folders of their nodes. They count
/// from the current folder if they exist there, and else from `here`.
pub(super) fn anchor_folders(path: &str, here: &str) -> String {
    let anchor = |folder: &str| {
        if folder.is_empty() || folder.starts_with(['/', '{']) {
            return folder.to_owned();
        }
        let beside_file = Path::new(here).join(folder).canonicalize().ok();
        match Path::new(folder).canonicalize() {
            Ok(found) if Some(&found) != beside_file.as_ref() => found.display().to_string(),
            _ => format!("{{here}}/{folder}"),
        }
    };
    path.split(':').map(anchor).collect::<Vec<String>>().join(":")
}

/// The folders of a `path` in a file in the folder `here`.
pub(super) fn expand_folders(path: &str, here: &str) -> String {
    expand_versions(path).replace("{here}", here)
}

/// The variable that lets a command search these folders first.
pub(super) fn path_variable(first: &str) -> Template {
    Template::literal(format!("PATH={first}:{}", env_var("PATH").unwrap_or_default()))
}

impl RoleKeys {
    pub(super) fn search_path(&self) -> SearchPath {
        SearchPath { folders: self.path_folders(), first: self.first_path() }
    }

    fn path_folders(&self) -> Option<String> {
        Some(expand_folders(self.path.as_ref()?, &self.scope_of("path").here))
    }

    /// The part of `path` that is searched before `PATH`.
    pub(super) fn first_path(&self) -> Option<String> {
        let is_first = |folder: &&str| match self.first_folders {
            FirstFolders::All => true,
            FirstFolders::Own => !folder.is_empty() && !is_package_folder(folder),
            FirstFolders::None => false,
        };
        let path = self.path_folders().filter(|_| !self.scope.has_image)?;
        let first: Vec<&str> = path.split(':').filter(is_first).collect();
        (!first.is_empty()).then(|| first.join(":"))
    }

    /// Whether each name in the folders of the two `path`s leads both versions to the same file.
    pub(super) fn finds_the_programs_of(&self, other: &RoleKeys) -> bool {
        !self.scope.has_image
            && find_equal_programs(&[self, other].map(RoleKeys::path_folders), |_| true)
    }
}

/// Whether two lists of directories, each followed by `PATH`, lead all names that `counts` accepts to the same files.
fn find_equal_programs(paths: &[Option<String>; 2], counts: impl Fn(&String) -> bool) -> bool {
    let find = |name: &str, path: &Option<String>| {
        let file = find_executable(name, &join_path(path.as_ref(), None));
        file.and_then(|file| file.canonicalize().ok())
    };
    let folders = paths.iter().flatten().flat_map(|path| path.split(':'));
    let entries = folders.filter_map(|folder| std::fs::read_dir(folder).ok()).flatten();
    let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(counts).all(|name| find(&name, &paths[0]) == find(&name, &paths[1]))
}

/// `PATH` with directories before and after it.
fn join_path(first: Option<&String>, last: Option<&String>) -> String {
    let parts = [first.cloned(), env_var("PATH"), last.cloned()];
    parts.into_iter().flatten().collect::<Vec<String>>().join(":")
}

/// The key `path` of a role.
#[derive(Clone, Debug)]
pub struct SearchPath {
    /// Folders that are searched for programs besides those of `PATH`.
    pub folders: Option<String>,
    /// Those of them that are searched before `PATH`.
    pub first: Option<String>,
}

impl SearchPath {
    /// The value of `PATH` for the programs.
    pub fn variable(&self) -> String {
        join_path(self.first.as_ref(), self.folders.as_ref())
    }
}

impl Topology {
    /// The words of all commands and `#!` lines that could name a program in `PATH`, and in no folder before it.
    pub fn possible_programs(&self) -> Vec<&str> {
        let has = |path: Option<&String>, name: &str| {
            path.and_then(|it| find_program(name, it)).is_some()
        };
        let mut names = Vec::new();
        for part in self.specs() {
            let own = part.host_commands().flat_map(Template::names);
            names.extend(own.filter(|name| !has(part.path.first.as_ref(), name)));
        }
        let test_path = self.test_path();
        let interpreters = self.tests().into_iter().flat_map(|tests| &tests.interpreters);
        names
            .extend(interpreters.map(String::as_str).filter(|name| !has(test_path.as_ref(), name)));
        names.retain(|name| !name.contains('/'));
        names
    }

    /// Whether `path` hides a program of `PATH`, in a file without roles and upgrades.
    pub(super) fn shadows_programs(&self) -> bool {
        let path = join_path(None, None);
        let is_in_path = |name: &String| find_executable(name, &path).is_some();
        self.source.client_keys().first_folders == FirstFolders::Own
            && !find_equal_programs(&[self.path.first.clone(), None], is_in_path)
    }

    /// The folders that test commands search first.
    pub(super) fn test_path(&self) -> Option<String> {
        self.source.test_path.as_ref().map(|(path, here)| expand_folders(path, here))
    }
}
