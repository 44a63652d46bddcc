//! The JSON Schema of target files, with which editors complete and check keys. It knows only their usual spelling.

use super::keys::{Key, Kind, Level, Rule};
use regex::Regex;
use schism_reference::fact::ReportedFact;
use serde_json::{Map, Value, json};
use std::sync::LazyLock;

/// Editors cannot follow the links into the manual.
static LINK: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\[([^\]]+)\]\([^)]+\)").expect("it is valid"));

#[must_use]
pub fn json_schema() -> String {
    let mut schema = of_kind(&Kind::Overrides(Level::Top));
    schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    schema["title"] = "A target file of Schism".into();
    schema["definitions"] = Key::all().map(|key| (&key.name, of_key(key))).collect();
    format!("{schema:#}\n")
}

fn of_key(key: &Key) -> Value {
    let mut forms = vec![of_kind(&key.kind), json!({ "const": false })];
    if key.rules.iter().any(|rule| matches!(rule, Rule::Spelling(true, _))) {
        forms.push(json!({ "const": true }));
    }
    let mut schema = json!({ "anyOf": forms, "description": describe(key) });
    if let Some(default) = key.default() {
        schema["default"] = default.into();
    }
    schema
}

fn describe(key: &Key) -> String {
    let text = LINK.replace_all(key.description, "$1");
    let resets = key.rules.iter().filter_map(|rule| match rule {
        Rule::ResetBy(other) => Some(*other),
        _ => None,
    });
    match Vec::from_iter(resets).join("` or `").as_str() {
        "" => text.into_owned(),
        others => format!("{text} Setting `{others}` discards any inherited value of this key."),
    }
}

fn of_table<'a>(keys: impl Iterator<Item = &'a Key>, schema_of: fn(&Key) -> Value) -> Value {
    let mut properties = Map::new();
    for key in keys {
        properties.insert(key.name.clone(), schema_of(key));
        if matches!(key.kind, Kind::Time) {
            let description = format!("`{}` in milliseconds.", key.name);
            let number = json!({ "type": "number", "minimum": 0, "description": description });
            properties.insert(format!("{}-ms", key.name), number);
        }
    }
    json!({ "type": "object", "properties": properties, "additionalProperties": false })
}

fn of_entries(kind: &Kind) -> Value {
    let mut forms = vec![of_kind(kind), json!({ "const": false })];
    if let Kind::Record(keys) = kind {
        forms.push(of_kind(&keys[0].kind));
    }
    let entry = json!({ "anyOf": forms });
    let mut schema = json!({ "type": "object", "additionalProperties": entry });
    if matches!(kind, Kind::Patterns) {
        schema["type"] = json!(["object", "boolean"]);
        schema["properties"] = ReportedFact::known().map(|it| (it.0, entry.clone())).collect();
    }
    schema
}

fn of_kind(kind: &Kind) -> Value {
    let scalar = json!({ "type": ["string", "number", "boolean"] });
    match kind {
        Kind::Text => json!({ "type": ["string", "integer"] }),
        Kind::Time => json!({ "type": "string" }),
        Kind::Words
        | Kind::Command
        | Kind::List(_)
        | Kind::Names
        | Kind::Lines
        | Kind::Patterns => {
            json!({ "type": ["string", "array"], "items": { "type": ["string", "number"] } })
        }
        Kind::Choice(words) => json!({ "enum": words }),
        Kind::SuchAs(words) => json!({ "anyOf": [{ "enum": words }, { "type": "string" }] }),
        Kind::Integer(min, max) => json!({ "type": "integer", "minimum": min, "maximum": max }),
        Kind::Flag => json!({ "type": "boolean" }),
        Kind::Scalar => scalar,
        Kind::Scalars => json!({ "anyOf": [scalar, { "type": "array", "items": scalar }] }),
        Kind::Headers => json!({ "type": "object", "additionalProperties": { "type": "string" } }),
        Kind::Record(keys) => of_table(keys.iter(), of_key),
        Kind::Entries(kind) => of_entries(kind),
        Kind::Overrides(level) => {
            let keys = Key::all().filter(|key| key.misplacement(*level).is_none());
            of_table(keys, |key| json!({ "$ref": format!("#/definitions/{}", key.name) }))
        }
    }
}
