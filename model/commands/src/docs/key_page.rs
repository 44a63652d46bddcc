//! The page `keys` of `schism docs`, which is made from the JSON Schema of target files.

use serde_json::Value;

/// The path that the page has among the files of the manual.
pub(super) const PATH: &str = "reference/keys.md";

const INTRODUCTION: &str = "# Keys of target files

[The reference](target-files.md#keys) says where you can write each key.

| key | meaning |
|---|---|
";

pub(super) fn from_schema(schema: &str) -> String {
    let schema: Value = serde_json::from_str(schema).unwrap_or_default();
    let rows = schema["definitions"].as_object().into_iter().flatten().map(|(name, key)| {
        let description = key["description"].as_str().unwrap_or_default();
        let default = key["default"].as_str().map(|it| format!(" The default is `{it}`."));
        format!("| `{name}` | {description}{} |\n", default.unwrap_or_default())
    });
    [INTRODUCTION.to_owned()].into_iter().chain(rows).collect()
}
