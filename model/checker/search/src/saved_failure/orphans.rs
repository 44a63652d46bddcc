//! Finds the saved failures that nothing replays any more, because their test or target file was renamed or removed.

use super::owner::{
    self, GENERATED_NAME, LEVELS, Owner, ROOT, file_name, is_target_file, subdirectories,
};
use super::test_sources::{Binary, Package};
use super::{SavedFailure, folder_name, list_files, read_regular};
use schism_core::quote;
use std::cell::LazyCell;
use std::path::{Path, PathBuf};

/// The regression files in the `proptest-regressions` of a package and of its workspace.
///
/// A check replays the files that are stored under its name, so renaming a test leaves them behind. Call this in a test
/// of its own to notice that:
///
/// ```no_run
/// # use schism_search::saved_failure::orphans as schism;
/// schism::Regressions::of_package().assert_replayed();
/// ```
///
/// Tests are looked up in the sources, so the result does not depend on which of them are built or run.
#[derive(Clone, Debug)]
#[must_use]
pub struct Regressions {
    package: PathBuf,
    targets: Option<Vec<String>>,
}

impl Regressions {
    /// The regression files of the package under test.
    pub fn of_package() -> Regressions {
        Regressions::of_directory(owner::package_directory())
    }

    /// The regression files of the package or workspace in this directory.
    pub fn of_directory(directory: impl Into<PathBuf>) -> Regressions {
        Regressions { package: directory.into(), targets: None }
    }

    /// Names all built-in targets that a command checks, such as `etcd`. Without this list, any name that does not look
    /// like that of a test counts as such a target.
    pub fn targets(mut self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Regressions {
        self.targets
            .get_or_insert_default()
            .extend(names.into_iter().map(|it| folder_name(it.as_ref())));
        self
    }

    /// A message for each file that nothing replays, with the command that moves it.
    #[must_use]
    pub fn orphans(&self) -> Vec<String> {
        owner::roots_above(&self.package).iter().flat_map(|root| self.orphans_in(root)).collect()
    }

    /// Requires that each file belongs to an existing test or target.
    ///
    /// # Panics
    /// There are [orphans](Regressions::orphans).
    #[track_caller]
    pub fn assert_replayed(&self) {
        let orphans = self.orphans();
        assert!(orphans.is_empty(), "{}", orphans.join("\n"));
    }

    fn orphans_in(&self, root: &Path) -> Vec<String> {
        let packages = LazyCell::new(|| packages_of(root));
        let mut orphans = Vec::new();
        for directory in owner::source_directories(root, LEVELS).iter().skip(1) {
            let place = directory.strip_prefix(root).unwrap_or(directory);
            let place: Vec<&str> = place.iter().filter_map(|part| part.to_str()).collect();
            for (file, saved) in read_files(directory) {
                let is_replayed = match place[..] {
                    [name] if is_target_file(name) => {
                        if owner::find_target_file(&file, Some(&saved), None).is_none() {
                            let reason = "its target file does not exist. If that was renamed";
                            orphans.push(describe(&file, reason, &root.join("NEW-NAME.toml")));
                        }
                        continue;
                    }
                    [name] => {
                        let has_name =
                            |binary: &Binary| binary.has(name) || binary.literals.contains(name);
                        self.is_target(name, &saved)
                            || packages.iter().flat_map(|it| it.binaries().values()).any(has_name)
                    }
                    [package, binary, name] => {
                        packages.iter().filter(|it| it.name == package).any(|it| {
                            it.has(binary, name)
                                || saved.text.contains(GENERATED_NAME)
                                    && it.binaries().contains_key(binary)
                        })
                    }
                    _ => false,
                };
                // Tests can run on a machine without their sources.
                if !is_replayed && !packages.is_empty() {
                    let new = likely_successor(root, &place, &packages);
                    let [old_name, new_name] =
                        [&place[..], &new].map(|it| it.join("::").replace('.', "::"));
                    let reason = format!("there is no test {old_name}. If it is now {new_name}");
                    orphans.push(describe(&file, &reason, &root.join(new.join("/"))));
                }
            }
        }
        orphans
    }

    fn is_target(&self, name: &str, saved: &SavedFailure) -> bool {
        let is_of_programs = super::fields(&saved.text, "time").next().is_some();
        match &self.targets {
            Some(targets) => targets.iter().any(|target| target == name),
            None => name.contains('-') || is_of_programs && !name.contains(['_', '.']),
        }
    }
}

/// A message for each saved failure near a target file that belongs to no existing one, or that its check leaves out.
#[must_use]
pub fn orphans_near(target: &str, root: &Path) -> Vec<(PathBuf, String)> {
    let owner = Owner::new(target, false);
    let Owner::TargetFile { path, .. } = &owner else { return Vec::new() };
    let (own, (home, name)) = (owner.read_saved(root), owner.home(root));
    let home = home.join(folder_name(&name));
    let directories =
        owner::roots_near(path, root).into_iter().flat_map(|root| subdirectories(&root));
    let files =
        directories.filter(|it| is_target_file(&file_name(it))).flat_map(|it| read_files(&it));
    let message = |file: &Path, saved: SavedFailure| match owner::find_target_file(
        file,
        Some(&saved),
        Some(path),
    ) {
        Some(other) => file.starts_with(&home).then(|| {
            format!("{} is not replayed: it belongs to {}", file.display(), other.display())
        }),
        None => {
            let old = saved.target.filter(|it| !Path::new(it).exists());
            let old = old.as_deref().unwrap_or("its target file").escape_debug();
            Some(describe(file, &format!("{old} does not exist. If it is now {target}"), &home))
        }
    };
    let others = files.filter(|(file, _)| own.iter().all(|(own, _)| own != file));
    others.filter_map(|(file, saved)| message(&file, saved).map(|it| (file, it))).collect()
}

/// A message if a file of an earlier release can belong to a test of the same name in another binary.
pub fn describe_namesake(owner: &Owner, file: &Path) -> Option<String> {
    let Owner::Test { package, binary, .. } = owner else { return None };
    let name = file_name(file.parent()?);
    let root = file.parent()?.parent().filter(|root| root.ends_with(ROOT))?;
    packages_of(root).iter().find_map(|other| {
        let mut binaries =
            other.binaries().keys().filter(|it| (&other.name, *it) != (package, binary));
        let binary = binaries.find(|it| other.has(it, &name))?;
        let reason = format!(
            "this test cannot parse it. If it belongs to the test of the same name in {}::{binary}",
            other.name
        );
        Some(describe(file, &reason, &root.join(&other.name).join(binary).join(&name)))
    })
}

/// The packages whose tests can use a root.
fn packages_of(root: &Path) -> Vec<Package> {
    let directories = owner::source_directories(root.parent().unwrap_or(root), LEVELS);
    directories.iter().filter_map(|directory| Package::read(directory)).collect()
}

/// A file that cannot be read counts as one without comments.
fn read_files(directory: &Path) -> Vec<(PathBuf, SavedFailure)> {
    let read = |file: &Path| read_regular(file).unwrap_or_else(|_| SavedFailure::parse(""));
    list_files(directory).into_iter().flatten().map(|file| (file.clone(), read(&file))).collect()
}

/// The package, the binary and the name of the test that is most likely to have had the `old` ones.
fn likely_successor<'a>(root: &Path, old: &[&str], packages: &'a [Package]) -> [&'a str; 3] {
    let old_name = old.last().copied().unwrap_or_default();
    let mut candidates = Vec::new();
    for package in packages {
        for (binary, sources) in package.binaries() {
            for (name, runs_check) in &sources.tests {
                let new = [package.name.as_str(), binary, name];
                let is_same_function = name.rsplit('.').next() == old_name.rsplit('.').next();
                let same_parts = old.iter().zip(new).filter(|(old, new)| *old == new).count();
                let has_no_files = !root.join(new.join("/")).exists();
                let same_words =
                    name.split(['_', '.']).filter(|word| old_name.contains(word)).count();
                let is_same_package = old.first() == new.first();
                candidates.push((
                    (
                        is_same_package,
                        is_same_function,
                        same_parts,
                        runs_check,
                        has_no_files,
                        same_words,
                    ),
                    new,
                ));
            }
        }
    }
    // No function has such a name, so it was that of a target or of a named check.
    candidates
        .into_iter()
        .max()
        .filter(|_| !old_name.contains('-'))
        .map_or(["PACKAGE", "BINARY", "TEST"], |(_, new)| new)
}

fn describe(file: &Path, reason: &str, new: &Path) -> String {
    let [file, new] = [file, new].map(|path| quote::shell(&path.display().to_string()));
    format!("{file} is not replayed: {reason}, run:\n  mkdir -p {new} && mv {file} {new}")
}
