//! Checks the values of one file against the table of keys, and converts other spellings to the canonical one. Values
//! that are inherited separately get whole paths, such as `roles.db.env.PGPORT`.

use super::errors::{KeyErrors, did_you_mean, invalid, missing};
use super::facts;
use super::groups::is_group_name;
use super::key_aliases::main_key_name;
use super::keys::{GROUP_KEYS, Key, Kind, Level, Rule};
use super::role_names::RESERVED_NAMES;
use schism_core::fault::REMOVE_MEMBER;
use schism_core::quote;
use schism_core::schedule::is_role;
use toml::{Table, Value};

/// The value that removes an inherited key.
pub(super) const REMOVED: Value = Value::Boolean(false);

/// The canonical form of a table. It lacks the values that have errors.
#[derive(Default)]
pub(super) struct Canonical {
    pub values: Table,
    pub errors: KeyErrors,
    /// The errors for unknown keys that a role sets to `false`. Files before version 6 can have those.
    pub idle_removals: KeyErrors,
}

pub(super) fn canonical_name(name: &str) -> String {
    name.to_lowercase().replace('_', "-")
}

/// Finds the key with this name. If that ends in `-ms`, the value gets its unit.
fn find_key<'a>(keys: &[&'a Key], name: &str, value: &mut Value) -> Result<&'a Key, KeyErrors> {
    let name = canonical_name(name);
    if let Some(key) = keys.iter().find(|key| key.name == name) {
        return Ok(key);
    }
    if let Some(key) = keys.iter().find(|key| key.name == main_key_name(&name)) {
        // In the roles of older files, `false` under such a name has no effect, and must not get one.
        if *value == REMOVED {
            return Err(invalid(
                &name,
                format!("an alias removes no key; write `{} = false`", key.name),
            ));
        }
        return Ok(key);
    }
    let times = keys.iter().filter(|key| matches!(key.kind, Kind::Time));
    let in_ms: Vec<(String, &Key)> = times.map(|key| (format!("{}-ms", key.name), *key)).collect();
    if let Some((_, key)) = in_ms.iter().find(|(other, _)| *other == name) {
        if let Some(number) = to_text(value).filter(|text| text.trim().parse::<f64>().is_ok()) {
            *value = format!("{}ms", number.trim()).into();
        }
        return Ok(key);
    }
    let names = keys.iter().map(|key| &key.name).chain(in_ms.iter().map(|(name, _)| name));
    let names: Vec<&str> = names.map(String::as_str).collect();
    let mut advice = did_you_mean(&name, &names);
    if advice.is_empty() {
        advice = format!(", expected one of `{}`", names[..keys.len()].join("`, `"));
    }
    Err(KeyErrors::new(&name, format!("unknown field `{}`{advice}", name.escape_debug())))
}

/// The errors for required keys that a table lacks, and for keys that need one which it lacks.
pub(super) fn find_missing<'a>(keys: impl Iterator<Item = &'a Key>, values: &Table) -> KeyErrors {
    let has = |name: &str| values.get(name).is_some_and(|value| *value != REMOVED);
    let mut errors = KeyErrors::default();
    for key in keys {
        for rule in key.rules {
            match rule {
                Rule::Required if !has(&key.name) => errors.add(missing(&key.name)),
                Rule::Needs(other) if has(&key.name) && !has(other) => {
                    errors.add(invalid(&key.name, format!("it needs `{other}`")));
                }
                _ => {}
            }
        }
    }
    errors
}

impl Canonical {
    pub(super) fn of_file(written: Table) -> Canonical {
        let mut file = Canonical::default();
        file.add_table("", &Vec::from_iter(Key::all()), Level::Top, written);
        file
    }

    fn add_table(&mut self, table: &str, keys: &[&Key], level: Level, written: Table) {
        for (name, mut value) in written {
            let result = match find_key(keys, &name, &mut value) {
                Err(error) if level == Level::Role && value == REMOVED => {
                    self.idle_removals.add(error.within(table));
                    continue;
                }
                key => key.and_then(|key| self.add_key(table, key, level, value)),
            };
            self.errors.check(result.map_err(|errors| errors.within(table)));
        }
    }

    fn add_key(
        &mut self,
        table: &str,
        key: &Key,
        level: Level,
        value: Value,
    ) -> Result<(), KeyErrors> {
        if let Some(reason) = key.misplacement(level) {
            return Err(invalid(&key.name, reason));
        }
        let spelled = key.rules.iter().find_map(|rule| match *rule {
            Rule::Spelling(flag, text) if value.as_bool() == Some(flag) => Some(text.into()),
            _ => None,
        });
        let kind = match &*key.name {
            "facts" if level == Level::Top && value.is_bool() => &Kind::Flag,
            // No shell reads the path of this client.
            "client" if value.get(0).and_then(Value::as_str) == Some("http") => &Kind::List(" "),
            _ => &key.kind,
        };
        self.add_value(table, &key.name, kind, spelled.unwrap_or(value))
    }

    fn add_value(
        &mut self,
        table: &str,
        name: &str,
        kind: &Kind,
        value: Value,
    ) -> Result<(), KeyErrors> {
        let path = format!("{table}{name}");
        let value = match (kind, value) {
            (Kind::Entries(kind), Value::Table(entries)) => {
                for (entry, value) in entries {
                    let result = read_entry(kind, &entry, value)
                        .map_err(|why| invalid(&format!("{name}.{}", entry.escape_debug()), why))
                        .and_then(|(entry, value)| {
                            self.add_value(table, &format!("{name}.{entry}"), kind, value)
                        });
                    self.errors.check(result.map_err(|errors| errors.within(table)));
                }
                return Ok(());
            }
            (Kind::Overrides(level), Value::Table(keys)) => {
                // This marks that the table exists. An empty `upgraded` lets a job run again.
                if *level == Level::Role || keys.is_empty() {
                    self.values.insert(format!("{path}."), true.into());
                }
                self.add_table(&format!("{path}."), &Vec::from_iter(Key::all()), *level, keys);
                return Ok(());
            }
            (Kind::Record(keys), Value::Table(written)) => {
                let mut record = Canonical::default();
                record.add_table("", &Vec::from_iter(*keys), Level::Top, written);
                record.values.retain(|_, value| *value != REMOVED);
                record.errors.add(find_missing(keys.iter(), &record.values));
                record.errors.within(&format!("{name}.")).finish(record.values.into())?
            }
            (kind, value) => {
                kind.convert(&value).ok_or_else(|| invalid(name, kind.mismatch(&value)))?
            }
        };
        match self.values.insert(path, value) {
            Some(_) => Err(invalid(name, "it is set twice, in different spellings")),
            None => Ok(()),
        }
    }
}

/// Checks the name of a fact, a role or an action, and returns its canonical form with the value.
fn read_entry(kind: &Kind, written: &str, value: Value) -> Result<(String, Value), String> {
    let (role, action) = (written.replace('_', "-"), canonical_name(written));
    let reason = match kind {
        Kind::Patterns => return facts::read_entry(written, value),
        Kind::Overrides(_) if RESERVED_NAMES.contains(&&*role) => {
            "the name has another meaning; choose a new one"
        }
        Kind::Overrides(_) if role.len() > 63 => "a host name has at most 63 characters",
        Kind::Overrides(_) if !is_role(&role) || role.ends_with('-') => {
            "expected a host name in lowercase letters, such as `db`, and unlike `n1` or `c1`"
        }
        Kind::Overrides(_) => return Ok((role, value)),
        // Facts and steps name a group exactly as it is written.
        Kind::Record(keys) if std::ptr::eq(*keys, &**GROUP_KEYS) => match is_group_name(written) {
            true if value.is_table() || value == REMOVED => return Ok((written.to_owned(), value)),
            true => "expected a table",
            false => "expected a name of letters, digits, `_` and `-`, such as `shard-a`",
        },
        Kind::Record(_) if action == REMOVE_MEMBER => {
            "this name belongs to the key `remove-member`"
        }
        Kind::Record(_) if !is_role(&action) => {
            "expected a name of letters, digits and `-`, such as `compact`"
        }
        Kind::Record(_) if value.is_table() || value == REMOVED => return Ok((action, value)),
        // The value of its first key can stand for a table.
        Kind::Record(keys) => {
            return Ok((action, Table::from_iter([(keys[0].name.clone(), value)]).into()));
        }
        _ => return Ok((written.to_owned(), value)),
    };
    Err(reason.to_owned())
}

impl Kind {
    /// The canonical form of a value; `None` if it has another type.
    fn convert(&self, value: &Value) -> Option<Value> {
        let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        let words = || items.iter().map(to_text).collect::<Option<Vec<String>>>();
        let scalar = |value: &Value| to_text(value).or(value.as_bool().map(|it| it.to_string()));
        let phrase = || Some(canonical_name(words()?.join(" ").trim()).replace(' ', "-"));
        Some(match (self, value) {
            (Kind::Scalar, _) => scalar(value)?.into(),
            (Kind::Scalars, _) => items.iter().map(scalar).collect::<Option<Vec<String>>>()?.into(),
            (Kind::Flag, _) => Value::Boolean(scalar(value)?.trim().to_lowercase().parse().ok()?),
            (_, Value::Boolean(false)) => REMOVED,
            (Kind::Integer(least, most), _) => {
                let number = to_text(value)?.trim().parse().ok();
                Value::Integer(number.filter(|number| (*least..=*most).contains(number))?)
            }
            (Kind::Choice(known), _) => phrase().filter(|word| known.contains(&&**word))?.into(),
            (Kind::SuchAs(_), _) => phrase()?.into(),
            (Kind::List(separator), _) => words()?.join(separator).into(),
            (Kind::Names, _) => canonical_name(&words()?.join(" ")).into(),
            (Kind::Lines, Value::String(text)) => {
                Vec::from_iter(text.lines().map(str::trim).filter(|line| !line.is_empty())).into()
            }
            (Kind::Lines | Kind::Patterns, _) => words()?.into(),
            (Kind::Headers, Value::Table(all)) if all.values().all(Value::is_str) => value.clone(),
            (Kind::Headers | Kind::Record(_) | Kind::Entries(_) | Kind::Overrides(_), _) => {
                return None;
            }
            (_, Value::Array(_)) => quote::shell_words(&words()?).into(),
            _ => to_text(value)?.into(),
        })
    }

    /// Describes a value that does not fit. It quotes none that could be a secret.
    fn mismatch(&self, value: &Value) -> String {
        let found = to_text(value).unwrap_or_else(|| value.to_string());
        let expected = match self {
            Kind::Integer(least, most) => &format!("{least} to {most}, found {value}"),
            Kind::Choice(known) => {
                let near = did_you_mean(&found, known);
                &format!("one of {}, found `{}`{near}", known.join(", "), found.escape_debug())
            }
            Kind::Flag => "`true` or `false`",
            Kind::Time => "a time with a unit, such as \"5s\"",
            Kind::Headers => "a table of texts",
            Kind::Record(_) | Kind::Entries(_) | Kind::Overrides(_) => "a table",
            Kind::Text | Kind::Scalar | Kind::SuchAs(_) => "a text",
            _ => "a text, or an array of texts",
        };
        format!("expected {expected}")
    }
}

pub(super) fn to_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Float(number) => Some(number.to_string()),
        Value::Datetime(date) => Some(date.to_string()),
        _ => None,
    }
}
