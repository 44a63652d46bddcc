//! Knows the versions of target files. Each difference between them is a named option of [`Dialect`], so that no other
//! code compares a version number.

use super::document::{Keys, split_table};
use super::errors::{KeyErrors, invalid};
use super::search_order::FirstFolders;
use super::values::{REMOVED, to_text};
use super::{Source, Topology};
use toml::{Table, Value};

/// The latest version of the format. A key can change its meaning only under a new one.
pub(super) const VERSION: u32 = 6;
/// The version of a file that declares none. The key `version` did not exist before version 6.
const UNDECLARED: u32 = 5;
/// The version that such a file gets instead, if only that one lets its programs start.
const FALLBACK: u32 = 4;

/// The rules by which a file is read. In the latest version, all options are false.
#[derive(Clone, Copy)]
pub(super) struct Dialect {
    /// A `prepare` without placeholders runs only once.
    pub shares_constant_preparation: bool,
    /// `member` always loses its quotes.
    pub unquotes_member: bool,
    /// `path` is searched after `PATH` by tests, and in a file without roles and upgrades.
    pub searches_path_last: bool,
    /// `false` in a role removes no inherited entries, and in the role's `[upgraded]` it does not unset the key. A
    /// `false` that removes nothing is only a warning.
    pub has_weak_removal: bool,
    /// `mixed` is not inherited from a built-in file, because the user's server may have no counters.
    pub ignores_built_in_mixed: bool,
}

impl Dialect {
    fn of(version: Option<i64>) -> Dialect {
        let version = version.unwrap_or(UNDECLARED.into());
        Dialect {
            shares_constant_preparation: version <= 2,
            unquotes_member: version <= 4,
            searches_path_last: version <= 4,
            has_weak_removal: version <= 5,
            ignores_built_in_mixed: version <= 5,
        }
    }

    /// The dialect of one file, before its keys are validated.
    ///
    /// # Errors
    /// The file needs a later release. Errors in its other keys would then only mislead.
    pub(super) fn of_file(written: &Table) -> Result<Dialect, KeyErrors> {
        let version = written.iter().find(|(key, _)| key.eq_ignore_ascii_case("version"));
        match version.and_then(|(_, value)| to_text(value)?.trim().parse::<i64>().ok()) {
            Some(newer) if newer > VERSION.into() => {
                let text = format!(
                    "the file has version {newer}, but this Schism reads only versions up to {VERSION}; install a newer Schism"
                );
                Err(invalid("version", text))
            }
            version => Ok(Dialect::of(version)),
        }
    }
}

impl Keys {
    fn version(&self) -> Option<i64> {
        self.values.get("version")?.as_integer()
    }

    pub(super) fn dialect(&self) -> Dialect {
        Dialect::of(self.version())
    }

    /// Checks that the version of an extending file does not change the meaning of these keys.
    pub(super) fn verify_version_of(&self, own: &Keys) -> Result<(), KeyErrors> {
        let Some((base, _)) = self.version().zip(own.version()) else { return Ok(()) };
        let (old, new) = (self.dialect(), own.dialect());
        let changes = |path: &&String| match split_table(path).1 {
            "member" => old.unquotes_member != new.unquotes_member,
            "path" => old.searches_path_last != new.searches_path_last,
            _ => false,
        };
        let mut inherited = self.values.keys().filter(|path| !own.values.contains_key(*path));
        let Some(path) = inherited.find(changes) else { return Ok(()) };
        let text = format!(
            "`{path}` comes from a file of version {base}, in which it has another meaning; use one version"
        );
        Err(invalid("version", text))
    }

    /// Removes the version of resolved keys. If they have none, returns the latest one that keeps their meaning.
    pub(super) fn take_version(&mut self) -> Value {
        let needs_weak_removal =
            self.values.iter().any(|(path, it)| path.contains(".upgraded.") && *it == REMOVED);
        let latest = if needs_weak_removal { UNDECLARED } else { VERSION };
        self.values.remove("version").unwrap_or(latest.into())
    }
}

impl Source {
    pub(super) fn dialect(&self) -> Dialect {
        Dialect::of(self.keys.version.map(i64::from))
    }

    /// Orders the search for programs as the dialect requires.
    pub(super) fn migrate_path(&mut self) {
        if self.dialect().searches_path_last {
            self.test_path = None;
            for keys in self.role_keys_mut().filter(|it| it.first_folders == FirstFolders::Own) {
                keys.first_folders = FirstFolders::None;
            }
        }
    }
}

/// The other possible meaning of a file without a version. Only a run can show which one the file expects.
pub struct OlderMeaning {
    /// The number that a file declares to get this meaning.
    pub version: u32,
    /// A clause that describes it, such as "`member` loses its quotes".
    pub difference: String,
    source: Source,
    network_obstacle: Option<schism::Error>,
}

impl OlderMeaning {
    /// The system with this meaning; `None` if the file is then invalid.
    pub fn resolve(&self) -> Option<Topology> {
        let network_obstacle = self.network_obstacle.clone();
        Some(Topology { network_obstacle, ..Topology::from_source(&self.source).ok()? })
    }
}

impl Topology {
    /// `None` if the file has a version, or means the same in both versions that it may have been written for.
    pub fn older_meaning(&self) -> Option<OlderMeaning> {
        if self.source.keys.version.is_some() {
            return None;
        }
        let has_quotes = self.specs().any(|spec| spec.replication.quoted_member.is_some());
        let changes = [
            has_quotes.then_some("`member` loses its quotes"),
            self.shadows_programs().then_some("`path` is searched after PATH"),
        ];
        let difference = Vec::from_iter(changes.into_iter().flatten()).join(" and ");
        if difference.is_empty() {
            return None;
        }
        let (mut source, network_obstacle) = (self.source.clone(), self.network_obstacle.clone());
        source.keys.version = Some(FALLBACK);
        source.migrate_path();
        Some(OlderMeaning { version: FALLBACK, difference, source, network_obstacle })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::NoTools;
    use std::path::Path;

    /// The fixtures differ only in their versions, and have each key whose meaning has changed.
    #[test]
    fn each_version_keeps_its_meaning() {
        let base = "nodes = 3\nstart = 'db {port}'\nclient = 'redis'\npromise = 'linearizable'\nmixed = true\n\
                    roles.db.env.A = 'b'";
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released/files");
        let read = |name: &str| {
            let path = folder.join(format!("target-versions/{name}.toml"));
            Topology::read(&path, &[("base", base)], &NoTools).expect(name)
        };
        let (yes, no) = (true, false);
        for (name, expected) in [
            ("1", [yes, yes, yes, yes, yes]),
            ("2", [yes, yes, yes, yes, yes]),
            ("3", [no, yes, yes, yes, yes]),
            ("4", [no, yes, yes, yes, yes]),
            ("5", [no, no, no, yes, yes]),
            ("none", [no, no, no, yes, yes]),
            ("6", [no, no, no, no, no]),
        ] {
            let system = read(name);
            let spec = &system.roles[0].spec;
            let old_rules = [
                spec.preparation.runs_once,
                spec.replication.quoted_member.is_none(),
                system.test_path().is_none(),
                spec.source.keys.env.contains_key("A"),
                !system.mixes_counters(),
            ];
            assert_eq!(old_rules, expected, "version {name}");
            assert_eq!(system.older_meaning().is_some(), name == "none");
        }
        let older = read("none").older_meaning().and_then(|it| it.resolve());
        assert!(older.is_some_and(|it| it.roles[0].spec.replication.quoted_member.is_none()));
    }
}
