//! Reads the TOML of a target file into one canonical table: follows `extends`, and accepts the usual
//! other spellings of keys and values. The keys of roles, of `upgraded`, `actions`, `env`, `facts` and `files` get whole paths, such as
//! `roles.db.env.PGPORT`, so that a file can replace each by itself.

use super::container_keys::{CONTAINER_KEYS, NO_CHECK};
use super::role_names::RESERVED_NAMES;
use super::{compose, facts, invalid};
use crate::processes::secrets::Secrets;
use schism::fault::REMOVE_MEMBER;
use schism::schedule::{is_role, nearest_word};
use schism::{Error, quote};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// Keys whose value is a time. Each has a second form that ends in `-ms` and takes a number.
pub(super) const TIMES: [&str; 6] = [
    "client-timeout",
    "judge-timeout",
    "longest-pause",
    "longest-timeout",
    "settle",
    "start-timeout",
];

/// Keys that are taken out of the table before it is deserialized.
pub(super) const READ_BEFORE: [&str; 5] = ["extends", "roles", "tests", "tests-image", "upgraded"];
/// The keys of a table `[actions.NAME]`.
const ACTION_KEYS: [&str; 6] = ["command", "on", "undo", "away", "change", "finish"];
/// Keys whose value is a table of texts.
const TEXT_TABLES: [&str; 2] = ["env", "files"];

/// The keys of a target file, and of the files that it extends.
#[derive(Clone, Default)]
pub(super) struct Keys {
    pub values: Table,
    /// The user's other file from which a key was taken.
    pub files: BTreeMap<String, PathBuf>,
    /// Whether a file has not inherited patterns, and has not asked for that.
    pub has_dropped_patterns: bool,
    /// The files that were extended.
    pub extended: Vec<Base>,
    /// The settings of a Compose file that are not simulated.
    pub left_out: Vec<String>,
}

/// A file that `extends` names.
#[derive(Clone)]
pub(super) enum Base {
    BuiltIn(String),
    File(PathBuf),
}

/// Reads a target file in this folder. If it has the key `extends`, all keys that it lacks come from the file
/// that the key names: one of `known`, or else a path that counts from the folder.
pub(super) fn read(text: &str, known: &[(&str, &str)], folder: &Path) -> Result<Keys, Error> {
    read_extending(text, known, folder, &[])
}

/// `chain` has the files that have been extended so far.
fn read_extending(
    text: &str,
    known: &[(&str, &str)],
    folder: &Path,
    chain: &[PathBuf],
) -> Result<Keys, Error> {
    let mut table = parse(text)?;
    let mut keys = match table.remove("extends") {
        Some(name) => read_base(name.as_str().unwrap_or_default().trim(), known, folder, chain)?,
        None => Keys::default(),
    };
    if table.contains_key("operations") {
        keys.values.retain(|key, _| !["workload", "promise", "probe"].contains(&key));
    }
    if table.contains_key("judge") {
        keys.values.remove("judge-stays-alive");
    }
    let workload = table.get("workload").filter(|it| it.as_str() != Some(super::PUT_GET_DELETE));
    if workload.is_some() || table.contains_key("operations") {
        // Only backups of puts and deletes can be judged.
        keys.values.retain(|key, _| key != "backup" && key != "restore");
    }
    if table.contains_key("client") || table.contains_key("start") {
        // Another program, or one with TLS, may not serve the same URL.
        keys.values.remove("metrics");
    }
    let has_own_start =
        table.keys().any(|key| key == "start" || key.ends_with(".start") && !key.contains("env."));
    let has_own_nodes = has_own_start || table.contains_key("leads") || table.contains_key("term");
    let keeps_patterns = table.remove("facts").and_then(|keeps| keeps.as_bool());
    if !keeps_patterns.unwrap_or(!has_own_nodes) {
        // Another command may print other lines, or none, and a file that polls wants to.
        let had_patterns = !keys.split_off("facts.").values.is_empty() || keys.has_dropped_patterns;
        let has_own = table.keys().any(|key| key.starts_with("facts."));
        keys.has_dropped_patterns = had_patterns && keeps_patterns.is_none() && !has_own;
    }
    if table.contains_key("prepare") {
        keys.values.remove("prepare-once");
    }
    if let (Some(Value::Table(own)), Some(Value::Table(base))) =
        (table.get_mut("settings"), keys.values.get("settings"))
    {
        // The inherited commands need theirs.
        base.iter()
            .for_each(|(name, values)| _ = own.entry(name).or_insert_with(|| values.clone()));
    }
    keys.files.retain(|key, _| !table.contains_key(key));
    keys.values.extend(table);
    Ok(keys)
}

/// Reads the file that `extends` names.
fn read_base(
    name: &str,
    known: &[(&str, &str)],
    folder: &Path,
    chain: &[PathBuf],
) -> Result<Keys, Error> {
    if let Some(place) = known.iter().position(|(other, _)| other.eq_ignore_ascii_case(name)) {
        // Such a file can extend only those before it, so this ends.
        let mut keys = read_extending(known[place].1, &known[..place], folder, chain)?;
        keys.extended.push(Base::BuiltIn(known[place].0.to_owned()));
        return Ok(keys);
    }
    let written = name.strip_prefix("{here}/").unwrap_or(name);
    let paths = [folder.join(written), folder.join(format!("{written}.toml"))];
    let Some(path) = paths.iter().find(|path| path.is_file()) else {
        if name.contains('/') || name.ends_with(".toml") || compose::is_compose_file(name.as_ref())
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
    let chain = [chain, &[path.canonicalize().map_err(unreadable)?]].concat();
    if let Some(first) = chain[..chain.len() - 1].iter().position(|file| Some(file) == chain.last())
    {
        let files: Vec<_> = chain[first..].iter().map(|file| file.display().to_string()).collect();
        let text = format!("the files extend each other in a cycle: {}", files.join(" -> "));
        return Err(invalid("extends", text));
    }
    let mut keys = if compose::is_compose_file(path) {
        read_compose_file(path)
            .map_err(|error| error.with_context(written.trim_start_matches("./").to_owned()))?
    } else {
        let text = std::fs::read_to_string(path).map_err(unreadable)?;
        read_extending(&text, known, path.parent().unwrap_or(folder), &chain)
            .map_err(|error| error.with_context(path.display().to_string()))?
    };
    for key in keys.values.keys() {
        keys.files.entry(key.clone()).or_insert_with(|| path.clone());
    }
    keys.extended.push(Base::File(super::absolute_folder(path).into()));
    Ok(keys)
}

fn read_compose_file(path: &Path) -> Result<Keys, Error> {
    let compose::Translation { keys: written, left_out } =
        compose::read(path).map_err(Error::new)?;
    let mut keys = Keys { left_out, ..Keys::default() };
    add_keys("", written, &mut keys.values)?;
    Ok(keys)
}

/// The end of an error about an unknown word; empty if no known one is similar.
pub(super) fn did_you_mean(word: &str, known: &[&str]) -> String {
    nearest_word(word, known).map(|near| format!("; did you mean `{near}`?")).unwrap_or_default()
}

impl Keys {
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

    /// These keys as the defaults of others. The value `false` only removes a default.
    pub(super) fn overridden_by(&self, own: &Keys) -> Keys {
        let mut keys = self.clone();
        for (key, value) in &own.values {
            keys.files.remove(key);
            if *value == Value::Boolean(false) {
                keys.values.remove(key);
                keys.split_off(&format!("{key}."));
            } else {
                keys.values.insert(key.clone(), value.clone());
            }
        }
        keys.files.extend(own.files.clone());
        keys
    }

    /// Converts the values. An error about an unknown key names a similar one, or else all.
    pub(super) fn deserialize<T: serde::de::DeserializeOwned>(&self) -> Result<T, Error> {
        let mut keys = self.clone();
        for name in TEXT_TABLES.into_iter().chain(["actions", "facts"]) {
            let entries = keys.split_off(&format!("{name}.")).values;
            keys.values.entry(name).or_insert(entries.into());
        }
        keys.values.try_into().map_err(|error: toml::de::Error| {
            let text = error.to_string().trim().replace('\n', " ");
            let mut quoted = text.split('`').skip(1).step_by(2);
            let Some(key) = quoted.next().filter(|_| text.starts_with("unknown field")) else {
                return Error::new(text);
            };
            let in_ms = TIMES.map(|time| format!("{time}-ms"));
            let others = in_ms.iter().map(String::as_str).chain(READ_BEFORE).chain(CONTAINER_KEYS);
            let error = match &*did_you_mean(key, &quoted.chain(others).collect::<Vec<&str>>()) {
                "" => {
                    let others = [&READ_BEFORE[..], &CONTAINER_KEYS].concat();
                    Error::new(format!("{text}, `{}`", others.join("`, `")))
                }
                near => Error::new(format!("unknown field `{key}`{near}")),
            };
            match self.files.get(key) {
                Some(file) => error.with_context(file.display().to_string()),
                None => error,
            }
        })
    }
}

fn parse(text: &str) -> Result<Table, Error> {
    // A carriage return in a string of several lines would become part of a command.
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    // Text that was copied from a page may have non-breaking spaces around its keys.
    let retry = |error| toml::from_str(&with_plain_spaces(&text)).map_err(|_| error);
    let written: Table = toml::from_str(&text).or_else(retry).map_err(|error| {
        // It quotes the line.
        let mut quoted = error.to_string().trim_end().to_owned();
        Secrets::new(&[], &[&text], &[]).hide(&mut quoted);
        Error::new(quoted)
    })?;
    let mut table = Table::new();
    add_keys("", written, &mut table)?;
    Ok(table)
}

/// Replaces the non-breaking spaces before the first quote of each line.
fn with_plain_spaces(text: &str) -> String {
    let plain = |line: &str| {
        let (start, rest) = line.split_at(line.find(['"', '\'']).unwrap_or(line.len()));
        start.replace('\u{a0}', " ") + rest
    };
    text.split_inclusive('\n').map(plain).collect()
}

/// Adds the keys of each role, and `roles.NAME.` to show that it exists.
fn add_roles(roles: Table, table: &mut Table) -> Result<(), Error> {
    for (name, keys) in roles {
        // As in the name of a service.
        let name = name.replace('_', "-");
        if RESERVED_NAMES.contains(&&*name) {
            return Err(invalid(
                "roles",
                format!("`{name}` has another meaning; choose a new name"),
            ));
        }
        if !is_role(&name) || name.len() > 40 || name.ends_with('-') {
            let expected =
                "expected a host name in lowercase letters, such as `db`, and unlike `n1` or `c1`";
            return Err(invalid("roles", format!("{expected}, found `{}`", name.escape_debug())));
        }
        let Value::Table(keys) = keys else {
            return Err(invalid("roles", format!("expected the table [roles.{name}]")));
        };
        let prefix = format!("roles.{name}.");
        add_keys(&prefix, keys, table)?;
        table.insert(prefix, true.into());
    }
    Ok(())
}

fn add_actions(path: &str, entries: Table, table: &mut Table) -> Result<(), Error> {
    for (name, keys) in entries {
        let key = format!("{path}.{}", name.escape_debug());
        let (name, keys) = read_action(&name, keys).map_err(|why| invalid(&key, why))?;
        if table.insert(format!("{path}.{name}"), keys).is_some() {
            return Err(invalid(&key, "it is set twice, in different spellings"));
        }
    }
    Ok(())
}

/// The canonical name and table of an action. A command alone can stand for its table.
fn read_action(name: &str, written: Value) -> Result<(String, Value), String> {
    let name = name.to_lowercase().replace('_', "-");
    if name == REMOVE_MEMBER {
        return Err("this name belongs to the key `remove-member`".to_owned());
    }
    if !is_role(&name) {
        return Err("expected a name of letters, digits and `-`, such as `compact`".to_owned());
    }
    let written = match written {
        Value::Table(keys) => keys,
        command => Table::from_iter([("command".to_owned(), command)]),
    };
    let mut keys = Table::new();
    for (key, value) in written {
        let key = key.to_lowercase();
        if !ACTION_KEYS.contains(&&*key) {
            let near = did_you_mean(&key, &ACTION_KEYS);
            return Err(format!("unknown key `{key}`; known are {}{near}", ACTION_KEYS.join(", ")));
        }
        let value = match (&*key, normalize(&key, &value).unwrap_or(value)) {
            ("away", value @ Value::Boolean(_)) => value,
            ("away", _) => return Err("expected `true` or `false` for `away`".to_owned()),
            ("on" | "change", Value::String(word)) => word.trim().to_lowercase().into(),
            (_, value @ Value::String(_)) => value,
            _ => return Err(format!("expected a text for `{key}`")),
        };
        keys.insert(key, value);
    }
    Ok((name, keys.into()))
}

fn add_keys(prefix: &str, written: Table, table: &mut Table) -> Result<(), Error> {
    for (name, mut value) in written {
        let mut key = name.to_lowercase().replace('_', "-");
        if let Some(time) = key.strip_suffix("-ms").filter(|time| TIMES.contains(time)) {
            key = time.to_owned();
            if let Some(number) = to_text(&value).filter(|text| text.trim().parse::<f64>().is_ok())
            {
                value = Value::String(format!("{}ms", number.trim()));
            }
        }
        let path = format!("{prefix}{key}");
        match (&*key, value) {
            ("roles", Value::Table(roles)) if prefix.is_empty() => add_roles(roles, table)?,
            // An empty table lets a job run again.
            ("upgraded", Value::Table(keys)) if keys.is_empty() => {
                table.insert(format!("{path}."), true.into());
            }
            ("upgraded", Value::Table(keys)) => add_keys(&format!("{path}."), keys, table)?,
            (key, Value::Table(texts)) if TEXT_TABLES.contains(&key) => {
                for (name, text) in texts {
                    let text = to_text(&text).or(text.as_bool().map(|flag| flag.to_string()));
                    let text = text
                        .ok_or_else(|| invalid(&path, format!("expected a text for `{name}`")))?;
                    table.insert(format!("{path}.{name}"), text.into());
                }
            }
            ("actions", Value::Table(entries)) => add_actions(&path, entries, table)?,
            ("facts", Value::Table(entries)) => {
                for (name, patterns) in entries {
                    let at_entry = |why| invalid(&format!("{path}.{name}"), why);
                    let (name, patterns) = facts::read_entry(&name, patterns).map_err(at_entry)?;
                    table.insert(format!("{path}.{name}"), patterns);
                }
            }
            ("facts", Value::Boolean(true)) if prefix.is_empty() => {
                table.insert(path, true.into());
            }
            ("roles" | "upgraded" | "actions" | "env" | "facts" | "files", value)
                if value.as_bool() != Some(false) =>
            {
                return Err(invalid(&path, "expected a table"));
            }
            ("facts", value) => _ = table.insert(path, value),
            (key, value) => {
                let value = normalize(key, &value).unwrap_or(value);
                if table.insert(path.clone(), value).is_some() {
                    return Err(invalid(&path, "it is set twice, in different spellings"));
                }
            }
        }
    }
    Ok(())
}

/// The canonical form of a value; `None` to leave it as it is.
pub(super) fn normalize(key: &str, value: &Value) -> Option<Value> {
    let words = || value.as_array()?.iter().map(to_text).collect::<Option<Vec<String>>>();
    Some(match (key, value) {
        ("nodes" | "writers" | "port" | "initial-members" | "min-members", _) => {
            Value::Integer(to_text(value)?.trim().parse().ok()?)
        }
        (
            "sync-setup" | "prepare-once" | "once" | "away" | "judge-stays-alive" | "init"
            | "read-only" | "stdin-open",
            Value::String(text),
        ) => Value::Boolean(text.trim().to_lowercase().parse().ok()?),
        ("restart", Value::Boolean(flag)) => if *flag { "always" } else { "no" }.into(),
        ("network" | "requests" | "promise" | "workload", _) => {
            value.as_str()?.trim().to_lowercase().replace([' ', '_'], "-").into()
        }
        ("after", Value::Array(_)) => words()?.join(" ").to_lowercase().replace('_', "-").into(),
        ("after", Value::String(names)) => names.to_lowercase().replace('_', "-").into(),
        ("health", Value::Boolean(false)) => NO_CHECK.into(),
        ("survives" | "ports" | "install", Value::Array(_)) => words()?.join(" ").into(),
        ("settings", Value::Table(settings)) => {
            let list = |values: &Value| {
                let values = values.as_array().map_or(std::slice::from_ref(values), Vec::as_slice);
                let text =
                    |value: &Value| to_text(value).or(value.as_bool().map(|it| it.to_string()));
                values.iter().map(text).collect::<Option<Vec<String>>>().map(Value::from)
            };
            let settings =
                settings.iter().map(|(name, values)| Some((name.clone(), list(values)?)));
            Value::Table(settings.collect::<Option<Table>>()?)
        }
        ("membership", Value::Table(keys)) => {
            let usual = |(key, value): (&String, &Value)| {
                (key.to_lowercase().replace('_', "-"), value.clone())
            };
            Value::Table(keys.iter().map(usual).collect())
        }
        ("operations", Value::Array(_)) => words()?.into(),
        ("operations", Value::String(text)) => {
            text.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().into()
        }
        ("path", Value::Array(_)) => words()?.join(":").into(),
        ("client", Value::Array(items)) if items.first()?.as_str() == Some("http") => {
            words()?.join(" ").into()
        }
        (_, Value::Array(_)) => quote::shell_words(&words()?).into(),
        _ => to_text(value)?.into(),
    })
}

fn to_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Float(number) => Some(number.to_string()),
        _ => None,
    }
}
