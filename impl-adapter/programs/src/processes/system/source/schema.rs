//! The JSON Schema of target files, with which editors complete and check keys. It takes the keys from the types that
//! the reader fills, so it knows only their usual spelling.

use super::{ROLE_KEYS, SYSTEM_KEYS, VERSION_KEYS};
use crate::processes::system::actions::ActionKeys;
use crate::processes::system::container_keys::CONTAINER_KEYS;
use crate::processes::system::facts::MembershipKeys;
use crate::processes::system::table::{READ_BEFORE, TIMES};
use crate::processes::system::{
    KEY_VALUE_WORKLOADS, NODES_MAX, SUPPORTED, System, TargetFile, WRITERS_MAX,
};
use schism::fact::ReportedFact;
use schism::spec::workload::Workload;
use serde::de::{self, DeserializeOwned, Visitor};
use serde_json::{Map, Value, json};

/// One line for each key, with the text that editors show. The keys of inner tables have their path.
const DESCRIPTIONS: &str = include_str!("key_descriptions.txt");

impl System {
    /// A JSON Schema (draft 7) of target files, for editors. It refers to no other document.
    ///
    /// It checks the names of keys, their tables and the types of their values. A file that it accepts can still be
    /// invalid, for example if it lacks `start`.
    #[must_use]
    pub fn json_schema() -> String {
        let keys = [field_names::<TargetFile>(), &READ_BEFORE, &CONTAINER_KEYS].concat();
        let definitions: Map<String, Value> =
            keys.iter().map(|key| ((*key).to_owned(), schema_of(key))).collect();
        let mut top = references(|key| !ROLE_KEYS.contains(&key), &keys);
        for time in TIMES {
            let description = format!("`{time}` in milliseconds.");
            let number = json!({ "type": "number", "minimum": 0, "description": description });
            top.insert(format!("{time}-ms"), number);
        }
        let mut schema = table(top);
        schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
        schema["title"] = "A target file of Schism".into();
        schema["definitions"] = definitions.into();
        format!("{schema:#}\n")
    }
}

/// The properties of a table that has some of these keys of the top level.
fn references(is_allowed: impl Fn(&str) -> bool, keys: &[&str]) -> Map<String, Value> {
    let reference = |key| json!({ "$ref": format!("#/definitions/{key}") });
    let allowed = keys.iter().filter(|key| is_allowed(key));
    allowed.map(|key| ((*key).to_owned(), reference(key))).collect()
}

/// The table of a role or version, in which `false` removes a key of the top level.
fn overriding_table(is_allowed: impl Fn(&str) -> bool) -> Value {
    let keys = [field_names::<TargetFile>(), &["upgraded"], &CONTAINER_KEYS].concat();
    let mut properties = references(is_allowed, &keys);
    for schema in properties.values_mut() {
        *schema = json!({ "anyOf": [schema.take(), { "const": false }] });
    }
    table(properties)
}

fn table(properties: Map<String, Value>) -> Value {
    json!({ "type": "object", "properties": Value::Object(properties), "additionalProperties": false })
}

/// A table whose keys the user chooses.
fn table_of(values: &Value) -> Value {
    json!({ "type": "object", "additionalProperties": values })
}

/// The table that the reader turns into `T`.
fn inner_table<T: DeserializeOwned>(path: &str) -> Value {
    let property = |key: &&str| ((*key).to_owned(), schema_of(&format!("{path}.{key}")));
    table(field_names::<T>().iter().map(property).collect())
}

fn integer(least: u32, most: u32) -> Value {
    json!({ "type": "integer", "minimum": least, "maximum": most })
}

/// Any text. Editors suggest these.
fn text_such_as(words: &[&str]) -> Value {
    json!({ "anyOf": [{ "enum": words }, { "type": "string" }] })
}

fn schema_of(path: &str) -> Value {
    let mut schema = values_of(path);
    let description =
        DESCRIPTIONS.lines().find_map(|line| line.strip_prefix(path)?.strip_prefix(": "));
    if let Some(description) = description {
        schema["description"] = description.into();
    }
    schema
}

/// The values that a key can have.
fn values_of(path: &str) -> Value {
    let words = json!({ "type": ["string", "array"], "items": { "type": ["string", "number"] } });
    let scalar = json!({ "type": ["string", "number", "boolean"] });
    match path {
        "nodes" | "initial-members" | "min-members" => integer(1, NODES_MAX),
        "writers" => integer(0, WRITERS_MAX),
        "port" => integer(1, u16::MAX.into()),
        "membership.fanout" | "membership.max-messages" => {
            json!({ "type": "integer", "minimum": 0 })
        }
        "sync-setup"
        | "prepare-once"
        | "once"
        | "init"
        | "read-only"
        | "stdin-open"
        | "judge-stays-alive"
        | "actions.away"
        | "membership.local-detection"
        | "membership.returning-members" => {
            json!({ "type": "boolean" })
        }
        "network" => json!({ "enum": ["proxy", "namespaces"] }),
        "time" => json!({ "enum": ["virtual", "real"] }),
        "requests" => json!({ "enum": ["any", "leader"] }),
        "actions.on" => json!({ "enum": ["any", "leader", "follower"] }),
        "actions.change" => json!({ "enum": ["leave", "remove", "join"] }),
        "workload" => {
            let names = [&KEY_VALUE_WORKLOADS[..], &SUPPORTED.map(Workload::name)].concat();
            json!({ "enum": names })
        }
        "promise" => {
            text_such_as(&["linearizable", "keeps-writes", "sequential", "invariants", "recovers"])
        }
        "restart" => json!({ "type": ["string", "boolean"] }),
        "largest-value" | "client-user" | "client-password" | "client-database" | "user"
        | "image-user" | "stop-signal" => {
            json!({ "type": ["string", "integer"] })
        }
        "env" => table_of(&scalar),
        "files" | "client-headers" => table_of(&json!({ "type": "string" })),
        "settings" => table_of(&json!({ "anyOf": [scalar, { "type": "array", "items": scalar }] })),
        "facts" => facts(),
        "membership" => inner_table::<MembershipKeys>(path),
        "actions" => table_of(&json!({ "anyOf": [inner_table::<ActionKeys>(path), words] })),
        "roles" => table_of(&overriding_table(|key| !SYSTEM_KEYS.contains(&key))),
        "upgraded" => overriding_table(|key| VERSION_KEYS.contains(&key)),
        "extends" | "hostname" | "image" | "stop-timeout" | "tests-image" | "workdir" => {
            json!({ "type": "string" })
        }
        _ if TIMES.contains(&path) || path.starts_with("membership.") => {
            json!({ "type": "string" })
        }
        _ => words,
    }
}

/// The table `[facts]`. A judge can have facts with other names than the known ones.
fn facts() -> Value {
    let patterns = json!({ "type": ["string", "array", "boolean"], "items": { "type": "string" } });
    let known = ReportedFact::known().map(|(name, ..)| (name.to_owned(), patterns.clone()));
    let known: Map<String, Value> = known.collect();
    json!({ "type": ["object", "boolean"], "properties": known, "additionalProperties": patterns })
}

/// The keys from which serde fills a struct.
fn field_names<T: DeserializeOwned>() -> &'static [&'static str] {
    let mut names: &[&str] = &[];
    // The reader has no values, so this is always an error.
    let _ = T::deserialize(FieldNameReader(&mut names));
    names
}

/// Records the fields that a struct asks for.
struct FieldNameReader<'a>(&'a mut &'static [&'static str]);

impl<'de> de::Deserializer<'de> for FieldNameReader<'_> {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("there are no values"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        *self.0 = fields;
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
