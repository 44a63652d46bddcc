//! Splits the JSON object of a fact into its name and its fields.

use schism_reference::fact::{Field, ReportedFact};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use std::fmt;

/// An object whose members keep their order.
pub struct Members(pub Vec<(String, Value)>);

impl<'de> Deserialize<'de> for Members {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Members, D::Error> {
        deserializer.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members {
    type Value = Members;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Members, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

/// A string without its quotes, or another value as JSON.
#[must_use]
pub fn to_text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

/// The fact that an object with these members stands for. `text` is the object as JSON.
///
/// # Errors
/// The object is no valid fact. The error has the reason and `text`.
pub fn fact_of_object(
    mut members: Vec<(String, Value)>,
    text: String,
    is_logged: bool,
) -> Result<ReportedFact, (&'static str, String)> {
    let name = members
        .iter()
        .position(|(key, _)| key.eq_ignore_ascii_case("fact"))
        .map(|index| members.remove(index).1);
    let Some(Value::String(name)) = name else {
        return Err(("`fact` must be its name", text));
    };
    // The parser has rounded it, so different digests could look equal.
    let is_rounded =
        |value: &Value| value.is_f64() && value.as_f64().is_some_and(|it| it.abs() > 9e15);
    let has_value = ["accepted", "chosen"].contains(&&*name);
    let is_digest = |key: &str| {
        key.eq_ignore_ascii_case("digest") || has_value && key.eq_ignore_ascii_case("value")
    };
    if members.iter().any(|(key, value)| is_digest(key) && is_rounded(value)) {
        return Err(("a digest of more than 64 bits must be a text", text));
    }
    let field = |value| match value {
        Value::Null => Field::Null,
        Value::Array(items) => Field::List(items.into_iter().map(to_text).collect()),
        other => Field::Text(to_text(other)),
    };
    let fields = members.into_iter().map(|(key, value)| (key, field(value))).collect();
    Ok(ReportedFact { name, fields, text, is_logged })
}
