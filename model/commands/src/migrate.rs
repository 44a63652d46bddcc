//! Reads the JSON files that this or an earlier release has stored. Each submodule knows one kind of file, and returns
//! today's type or the reason why it cannot. No other code of this crate tests a version or knows an earlier shape.

use schism::verdict::Failure;
use schism_base::text::without_mark;
use schism_search::saved_failure::current_clause;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::num::NonZeroU64;

pub(crate) mod baseline;
pub(crate) mod report;
pub(crate) mod run_directory;
#[cfg(test)]
mod tests;

/// Parses an object with a version up to `latest`, after `upgrade` has given it today's shape. `origin` names the
/// command that writes it.
///
/// The version is checked first, because the fields of another one may parse and mean something else.
fn parse_versioned<T: DeserializeOwned>(
    text: &str,
    latest: u32,
    origin: &str,
    upgrade: fn(&mut Value),
) -> Result<T, String> {
    #[derive(Deserialize)]
    struct Versioned {
        version: NonZeroU64,
    }
    let foreign = |error| format!("it was not written by {origin}: {error}");
    let mut object: Value = serde_json::from_str(without_mark(text)).map_err(foreign)?;
    let Versioned { version } = Versioned::deserialize(&object).map_err(foreign)?;
    if version.get() > latest.into() {
        return Err(format!("it has version {version}, which needs a later release of Schism"));
    }
    upgrade(&mut object);
    serde_json::from_value(object).map_err(foreign)
}

/// The elements of a list in an object. A value of another type has none, and fails to parse later.
fn elements<'a>(object: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    object.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten()
}

/// Gives an object an empty list in place of one that earlier releases did not write.
fn add_missing_list(object: &mut Value, key: &str) {
    if let Some(object) = object.as_object_mut() {
        object.entry(key).or_insert(Value::Array(Vec::new()));
    }
}

/// Earlier releases had other clauses, and wrote some causes and details into them.
fn upgrade_failure_name(object: &mut Value) {
    let text = |key| object.get(key).and_then(Value::as_str);
    let Some((property, clause)) = text("property").zip(text("clause")) else {
        return;
    };
    let failure =
        Failure { property: property.to_owned(), clause: current_clause(clause).to_owned() };
    object["clause"] = failure.wide_clause().into();
    for (key, part) in [("cause", failure.cause()), ("detail", failure.detail())] {
        if object.get(key).is_none_or(Value::is_null) {
            object[key] = part.into();
        }
    }
}

/// Earlier releases did not record which nodes the faults of a failure hit.
fn upgrade_identity(identity: &mut Value) {
    add_missing_list(identity, "hits");
}
