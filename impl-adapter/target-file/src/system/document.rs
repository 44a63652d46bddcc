//! Reads a target file and those that it extends into one document, in which each value keeps its file and line.

use super::errors::{KeyError, KeyErrors, Location, did_you_mean, invalid};
use super::key_aliases::main_key_name;
use super::keys::{Key, Kind, Rule, Scope, rules_of};
use super::migrate::Dialect;
use super::role_names::role_name;
use super::values::{Canonical, REMOVED, canonical_name, to_text};
use super::{PUT_GET_DELETE, absolute_folder, compose};
use crate::tools::ContainerTools;
use schism_base::text::without_mark;
use schism_core::secrets::Secrets;
use serde::de::{Deserialize, DeserializeOwned, IntoDeserializer};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use toml::de::DeTable;
use toml::{Table, Value};

/// The canonical values of a table, by their paths.
#[derive(Clone, Default)]
pub(super) struct Keys {
    pub values: Table,
    /// The user's other file from which a key was taken.
    pub files: BTreeMap<String, PathBuf>,
}

/// A target file, merged with those that it extends.
#[derive(Default)]
pub(super) struct Document {
    pub keys: Keys,
    /// By the [`location_path`] of each key and table. The empty path has the file itself.
    locations: BTreeMap<String, Location>,
    /// The errors that did not prevent further reading.
    pub errors: KeyErrors,
    pub warnings: KeyErrors,
    /// Whether a file has not inherited patterns, and has not asked for that.
    pub has_dropped_patterns: bool,
    /// The files that were extended.
    pub extended: Vec<Base>,
    /// The settings of a Compose file that are not simulated.
    pub left_out: Vec<String>,
    /// The real files of the `secrets` of a Compose file, wherever they are mounted.
    pub secret_files: Vec<PathBuf>,
}

/// A file that `extends` names.
#[derive(Clone)]
pub enum Base {
    BuiltIn(String),
    File(PathBuf),
}

/// The places in which `extends` finds a file.
#[derive(Clone, Copy)]
pub(super) struct Lookup<'a> {
    /// The names and texts of built-in files.
    pub known: &'a [(&'a str, &'a str)],
    pub folder: &'a Path,
    /// The files that have been extended so far.
    pub chain: &'a [PathBuf],
    pub tools: &'a dyn ContainerTools,
}

/// Whether a path is this key, or lies in its table.
fn is_within(path: &str, key: &str) -> bool {
    path.strip_prefix(key).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The form of a path that all its spellings share.
fn location_path(path: &str) -> String {
    let path = canonical_name(path);
    let (table, name) = split_table(path.trim_end_matches('.').trim_end_matches("-ms"));
    let (key, entry) = name.split_at(name.find('.').unwrap_or(name.len()));
    format!("{table}{}{entry}", main_key_name(key))
}

impl Lookup<'_> {
    /// Reads a target file or a Compose file.
    pub(super) fn read_file(self, path: &Path) -> Result<Document, KeyErrors> {
        let file = Location { file: path.display().to_string(), line: None };
        let unreadable = |text: String| KeyErrors::new("", text).at(&file);
        if compose::is_compose_file(path) && path.is_file() {
            let compose::Translation {
                keys,
                left_out,
                secret_files,
                errors: of_services,
                warnings,
            } = compose::read(path, self.tools).map_err(|it| it.at(&file))?;
            let Canonical { values, mut errors, .. } = Canonical::of_file(keys);
            errors.add(of_services.at(&file));
            let paths = values.keys().map(|path| location_path(path)).chain([String::new()]);
            let locations = paths.map(|path| (path, file.clone())).collect();
            let keys = Keys { values, ..Keys::default() };
            return Ok(Document {
                keys,
                locations,
                errors,
                warnings: warnings.at(&file),
                left_out,
                secret_files,
                ..Document::default()
            }
            .into_base(path));
        }
        let text = std::fs::read_to_string(path).map_err(|error| match error.kind() {
            std::io::ErrorKind::InvalidData => {
                unreadable("it is not UTF-8 text: save it as UTF-8".into())
            }
            _ => unreadable(format!("cannot be read: {error}")),
        })?;
        let document =
            Lookup { folder: path.parent().unwrap_or(path), ..self }.read(&file.file, &text)?;
        Ok(if self.chain.is_empty() { document } else { document.into_base(path) })
    }

    /// Reads the text of a target file. Errors call it by this name.
    pub(super) fn read(self, name: &str, text: &str) -> Result<Document, KeyErrors> {
        let mut own = Document::parse(name, text)?;
        let base = match own.keys.values.remove("extends") {
            Some(Value::String(name)) => self.read_base(name.trim()),
            _ => Ok(Document::default()),
        };
        match own.errors.check(base) {
            Some(base) => Ok(base.extended_by(own)),
            None => Err(own.locate(&own.errors)),
        }
    }

    fn read_base(self, name: &str) -> Result<Document, KeyErrors> {
        let Lookup { known, folder, chain, .. } = self;
        if let Some(index) = known.iter().position(|(other, _)| other.eq_ignore_ascii_case(name)) {
            let (name, text) = known[index];
            // Such a file can extend only those before it, so this ends.
            let mut base = Lookup { known: &known[..index], ..self }.read(name, text)?;
            // A release replaces the built-in files, so their version says nothing about the user's keys.
            base.keys.values.remove("version");
            base.extended.push(Base::BuiltIn(name.to_owned()));
            return Ok(base);
        }
        let written = name.strip_prefix("{here}/").unwrap_or(name);
        let paths = [folder.join(written), folder.join(format!("{written}.toml"))];
        let Some(path) = paths.iter().find(|path| path.is_file()) else {
            if name.contains('/')
                || name.ends_with(".toml")
                || compose::is_compose_file(name.as_ref())
            {
                return Err(invalid("extends", format!("there is no file {}", paths[0].display())));
            }
            let names: Vec<&str> =
                known.iter().map(|(name, _)| *name).filter(|name| !name.contains('/')).collect();
            let near = did_you_mean(name, &names);
            let text = format!("there is no system `{name}`; known are {}{near}", names.join(", "));
            return Err(invalid("extends", text));
        };
        let unreadable = |error| invalid("extends", format!("{}: {error}", path.display()));
        let longer = [chain, &[path.canonicalize().map_err(unreadable)?]].concat();
        if let Some(first) = chain.iter().position(|file| Some(file) == longer.last()) {
            let files: Vec<_> = longer[first..].iter().map(|it| it.display().to_string()).collect();
            let text = format!("the files extend each other in a cycle: {}", files.join(" -> "));
            return Err(invalid("extends", text));
        }
        Lookup { chain: &longer, ..self }.read_file(path)
    }
}

impl Document {
    /// Reads one file, without following `extends`.
    fn parse(name: &str, text: &str) -> Result<Document, KeyErrors> {
        // A carriage return in a string of several lines would become part of a command.
        let mut text = without_mark(text).replace("\r\n", "\n").replace('\r', "\n");
        // Text that was copied from a page may have non-breaking spaces around its keys.
        if text.contains('\u{a0}') && DeTable::parse(&text).is_err() {
            text = with_plain_spaces(&text);
        }
        let line_ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
        let locate = |offset: Option<usize>| Location {
            file: name.to_owned(),
            line: offset.map(|offset| line_ends.partition_point(|end| *end < offset) + 1),
        };
        let syntax_error = |error: toml::de::Error| {
            // It quotes the line.
            let mut quoted = error.to_string().trim_end().to_owned();
            Secrets::new(&[], &[&text], &[]).hide(&mut quoted);
            KeyErrors::new("", quoted).at(&locate(error.span().map(|span| span.start)))
        };
        let spanned = DeTable::parse(&text).map_err(syntax_error)?;
        let mut locations = BTreeMap::from([(String::new(), locate(None))]);
        let mut tables = vec![(String::new(), spanned.get_ref())];
        while let Some((prefix, table)) = tables.pop() {
            for (key, value) in table {
                let path = format!("{prefix}{}", key.get_ref());
                locations.insert(location_path(&path), locate(Some(key.span().start)));
                tables.extend(value.get_ref().as_table().map(|inner| (path + ".", inner)));
            }
        }
        let written = Table::deserialize(spanned.into_deserializer()).map_err(syntax_error)?;
        let dialect = Dialect::of_file(&written).map_err(|it| it.at(&locations["version"]))?;
        let Canonical { values, mut errors, idle_removals: mut warnings } =
            Canonical::of_file(written);
        if !dialect.has_weak_removal {
            errors.add(std::mem::take(&mut warnings));
        }
        let keys = Keys { values, ..Keys::default() };
        Ok(Document { keys, locations, errors, warnings, ..Document::default() })
    }

    /// Records that the keys come from this other file of the user.
    fn into_base(mut self, path: &Path) -> Document {
        for key in self.keys.values.keys() {
            self.keys.files.entry(key.clone()).or_insert_with(|| path.to_owned());
        }
        self.extended.push(Base::File(absolute_folder(path).into()));
        self
    }

    fn extended_by(mut self, mut own: Document) -> Document {
        let is_replaced = |path: &str| own.keys.values.keys().any(|key| is_within(path, key));
        self.errors.0.retain(|error| !is_replaced(&error.path()));
        self.errors.check(self.keys.verify_version_of(&own.keys));
        self.apply_resets(&mut own.keys.values);
        for (path, value) in &own.keys.values {
            match (split_table(path), path.strip_prefix("roles.")) {
                (("", _), Some(role)) if *value == REMOVED => self.forget_role(role),
                ((table, "after"), _) => self.keys.remove(table, "depends-on"),
                ((_, "once"), Some(role)) if *value == REMOVED => {
                    self.forget_condition(role.trim_end_matches(".once"));
                }
                _ => {}
            }
        }
        let is_built_in = matches!(self.extended.last(), Some(Base::BuiltIn(_)));
        let dialect = own.keys.dialect();
        if is_built_in && dialect.ignores_built_in_mixed {
            self.keys.values.remove("mixed");
        }
        for path in own.keys.removed_paths() {
            let (table, name) = split_table(&path);
            if table.is_empty() || !dialect.has_weak_removal {
                // The keys of the system that need this one stay if a role sets it again.
                let is_set_again = own
                    .keys
                    .values
                    .iter()
                    .any(|(other, it)| split_table(other).1 == name && *it != REMOVED);
                let mut kept = self.keys.values.clone();
                kept.retain(|path, _| {
                    is_set_again
                        && split_table(path).0.is_empty()
                        && Key::of(path).is_some_and(|key| key.scope == Scope::System)
                });
                self.keys.remove(table, name);
                self.keys.values.extend(kept);
            }
            // An inner table still needs the value, to remove the default of the top level.
            if table.is_empty() && !Key::of(name).is_some_and(|key| matches!(key.kind, Kind::Flag))
            {
                own.keys.values.remove(name);
            }
        }
        self.keys.files.retain(|key, _| !own.keys.values.contains_key(key));
        self.keys.values.extend(own.keys.values);
        self.locations.extend(own.locations);
        self.errors.add(own.errors);
        self.warnings.add(own.warnings);
        self
    }

    /// Removes the entries of `depends-on` for a role.
    fn forget_condition(&mut self, role: &str) {
        self.keys
            .values
            .retain(|path, _| split_table(path).1.strip_prefix("depends-on.") != Some(role));
    }

    /// Removes the errors of a role that an extending file leaves out, and lets no other role wait for it.
    fn forget_role(&mut self, role: &str) {
        let is_own =
            |key: &str| key.strip_prefix("services.").is_some_and(|it| role_name(it) == role);
        self.errors.0.retain(|error| !is_own(&error.key));
        self.forget_condition(role);
        for (path, value) in &mut self.keys.values {
            if let ("after", Value::String(names)) = (split_table(path).1, value) {
                *names = Vec::from_iter(names.split([' ', ',']).filter(|it| *it != role)).join(" ");
            }
        }
        match self.keys.files.get(&format!("roles.{role}.")) {
            Some(file) if compose::is_compose_file(file) => {
                self.left_out.push(format!("the service {role}"));
            }
            None if !self.keys.is_set(&format!("roles.{role}.")) => {
                self.warnings
                    .add(invalid(&format!("roles.{role}"), "there is no such role to leave out"));
            }
            _ => {}
        }
    }

    /// Removes the keys that may not fit those of an extending file; see [`Rule::ResetBy`].
    fn apply_resets(&mut self, own: &mut Table) {
        let keeps_patterns = own.remove("facts").and_then(|keeps| keeps.as_bool());
        // Backups can also be judged with deletes.
        let resets = |value: &Value| *value != REMOVED && value.as_str() != Some(PUT_GET_DELETE);
        let applies =
            |rule: &Rule| matches!(rule, Rule::ResetBy(key) if own.get(*key).is_some_and(resets));
        let is_reset = |path: &str| rules_of(path).iter().any(applies);
        // The command of a role or an upgrade may print other lines, too.
        let has_start = own.keys().any(|path| split_table(path).1 == "start");
        if !keeps_patterns.unwrap_or(!has_start && !is_reset("facts")) {
            self.has_dropped_patterns |= !self.keys.split_off("facts.").values.is_empty();
            let has_own = own.keys().any(|path| is_within(path, "facts"));
            self.has_dropped_patterns &= keeps_patterns.is_none() && !has_own;
        }
        self.keys.values.retain(|path, _| is_within(path, "facts") || !is_reset(path));
    }

    /// Adds the locations, and sorts by them. A value keeps only its first error, even if several roles inherit it.
    pub(super) fn locate(&self, errors: &KeyErrors) -> KeyErrors {
        let (mut located, mut seen) = (Vec::<KeyError>::new(), BTreeSet::new());
        for mut error in errors.0.iter().cloned() {
            let role = error.table.strip_suffix("upgraded.").unwrap_or(&error.table);
            let tables = [&error.table, &error.table[role.len()..], role, ""];
            let paths = tables.map(|table| location_path(&format!("{table}{}", error.key)));
            let written = paths.iter().find(|path| self.locations.contains_key(*path));
            // An error that involves several roles has no table.
            let in_role = self
                .locations
                .keys()
                .find(|path| role.is_empty() && split_table(path).1 == error.key);
            let nearest = written.or(in_role).cloned().unwrap_or_else(|| location_path(role));
            let location = self.locations.get(&nearest).or(self.locations.get(""));
            if error.location.is_none() && !seen.insert(written.unwrap_or(&paths[2]).clone()) {
                continue;
            }
            error.location = error.location.or(location.cloned());
            if written == Some(&error.key)
                && Key::of(&error.key).is_some_and(|key| key.scope == Scope::System)
            {
                error.table.clear();
            }
            located.push(error);
        }
        located.sort_by_key(|error| {
            error.location.clone().map(|at| (at.line.is_none(), at.file, at.line))
        });
        KeyErrors(located)
    }
}

/// Splits a path after the tables of its role and its upgrade: `roles.db.` and `env.HOME`.
pub(super) fn split_table(path: &str) -> (&str, &str) {
    let in_role = path.strip_prefix("roles.").and_then(|rest| rest.split_once('.'));
    let name = in_role.map_or(path, |(_, name)| name);
    path.split_at(path.len() - name.strip_prefix("upgraded.").unwrap_or(name).len())
}

impl Keys {
    pub(super) fn is_set(&self, path: &str) -> bool {
        self.values.get(path).is_some_and(|value| *value != REMOVED)
    }

    /// Whether the top level or any role names a key.
    pub(super) fn has_anywhere(&self, key: &str) -> bool {
        self.values.keys().any(|path| split_table(path).1 == key)
    }

    pub(super) fn removed_paths(&self) -> Vec<String> {
        let removed = self.values.iter().filter(|(_, value)| **value == REMOVED);
        removed.map(|(path, _)| path.clone()).collect()
    }

    /// Removes a key of a table, with its entries and with the keys that need it.
    pub(super) fn remove(&mut self, table: &str, name: &str) {
        let needs_it = |rule: &Rule| matches!(rule, Rule::Needs(other) | Rule::RemovedWith(other) if *other == name);
        let is_removed = |path: &str| is_within(path, name) || rules_of(path).iter().any(needs_it);
        self.values.retain(|path, _| !path.strip_prefix(table).is_some_and(is_removed));
    }

    /// Removes the keys that begin with this prefix, and returns them without it.
    pub(super) fn split_off(&mut self, prefix: &str) -> Keys {
        let mut inner = Keys::default();
        for (key, value) in std::mem::take(&mut self.values) {
            if let Some(rest) = key.strip_prefix(prefix) {
                inner.values.insert(rest.to_owned(), value);
                inner.files.extend(self.files.remove(&key).map(|file| (rest.to_owned(), file)));
            } else {
                self.values.insert(key, value);
            }
        }
        inner
    }

    /// These keys as the defaults of others.
    pub(super) fn overridden_by(&self, own: &Keys) -> Keys {
        let mut keys = self.clone();
        own.removed_paths().iter().for_each(|path| keys.remove("", path));
        keys.values.extend(own.values.clone().into_iter().filter(|(_, value)| *value != REMOVED));
        keys.files.retain(|key, _| !own.values.contains_key(key));
        keys.files.extend(own.files.clone());
        keys
    }

    /// The values as the tables of a TOML file.
    pub(super) fn nested(&self) -> Table {
        let mut root = Table::new();
        for (path, value) in &self.values {
            let (table, name) = split_table(path);
            let mut names: Vec<&str> =
                table.split_terminator('.').chain(name.splitn(2, '.')).collect();
            let last = names.pop().filter(|_| !name.is_empty());
            let table = names.into_iter().fold(&mut root, |table, name| {
                let inner = table.entry(name).or_insert(REMOVED);
                if !inner.is_table() {
                    *inner = Table::new().into();
                }
                inner.as_table_mut().expect("it has just become a table")
            });
            table.extend(last.map(|name| (name.to_owned(), value.clone())));
        }
        root
    }

    pub(super) fn add_defaults<'a>(&mut self, keys: impl Iterator<Item = &'a Key>) {
        for (key, default) in keys.filter_map(|key| Some((key, key.default()?))) {
            self.values.entry(&key.name).or_insert(default.into());
        }
    }

    /// The values that are commands, also within the tables of actions and groups.
    pub(super) fn commands(&self) -> Vec<String> {
        let mut commands = Vec::new();
        for (path, value) in &self.values {
            match (Key::of(path).map(|key| &key.kind), value) {
                (Some(Kind::Command), _) => commands.push(value),
                (Some(Kind::Entries(_)), Value::Table(record)) => commands.extend(record.values()),
                _ => {}
            }
        }
        commands.into_iter().filter_map(to_text).collect()
    }

    /// Fills a struct of the table of keys.
    pub(super) fn deserialize<T: DeserializeOwned>(&self) -> T {
        let mut keys = self.clone();
        keys.add_defaults(Key::all());
        keys.nested().try_into().expect("the kind of each key fits the type of its field")
    }
}

/// Replaces the non-breaking spaces before the first quote of each line.
fn with_plain_spaces(text: &str) -> String {
    let plain = |line: &str| {
        let (start, rest) = line.split_at(line.find(['"', '\'']).unwrap_or(line.len()));
        start.replace('\u{a0}', " ") + rest
    };
    text.split_inclusive('\n').map(plain).collect()
}
