//! Prints a target file in its resolved form, for `schism show`: with all inherited keys and defaults, in their
//! canonical spelling, and without secrets.

use super::document::{Document, Keys, Lookup, split_table};
use super::errors::{KeyErrors, invalid};
use super::keys::SYSTEM_KEYS;
use super::search_order::anchor_folders;
use super::{OlderMeaning, Topology, absolute_folder};
use crate::tools::ContainerTools;
use schism::Error;
use schism_core::quote;
use schism_core::secrets::{Secrets, is_secret_name};
use serde_json::json;
use std::path::Path;
use toml::Value;

/// Returns the resolved file as TOML, or all errors; and the same as a JSON object with `keys`, `errors` and `warnings`.
/// `availability_problem` says why the claim `available` cannot be checked, which only a check knows.
pub fn show(
    path: &Path,
    known: &[(&str, &str)],
    tools: &dyn ContainerTools,
    availability_problem: fn(Topology) -> Option<String>,
) -> (Result<String, Error>, serde_json::Value) {
    let folder = path.parent().unwrap_or(path);
    let lookup = Lookup { known, folder, chain: &[], tools };
    let result = lookup.read_file(path).and_then(|mut document| {
        let topology = Topology::from_document(&mut document, lookup)?;
        if let Some(problem) = availability_problem(topology.clone()) {
            return Err(document.locate(&invalid("available", problem)));
        }
        // A check verifies this only later, since a flag or a schedule can replace the fault model.
        let claim = &topology.claims.survives;
        let possible =
            topology.verify_claimed_actions(claim).and(topology.verify_parts_of_claim(claim));
        possible.map_err(|error| document.locate(&invalid("survives", error)))?;
        Ok(print(document, &topology, folder))
    });
    let (text, keys, errors, warnings) = match result {
        Ok((text, keys, warnings)) => (Ok(text), Some(keys), KeyErrors::default(), warnings),
        Err(errors) => (Err(errors.clone().into()), None, errors, KeyErrors::default()),
    };
    (text, json!({ "keys": keys, "errors": errors.to_json(), "warnings": warnings.to_json() }))
}

/// Returns the text, its values, and the warnings that it has as comments.
fn print(mut document: Document, topology: &Topology, folder: &Path) -> (String, Value, KeyErrors) {
    let mut warnings = document.locate(&document.warnings);
    let mut warn = |text: String| warnings.add(KeyErrors::new("", text));
    if let Some(OlderMeaning { version, difference, .. }) = topology.older_meaning() {
        warn(format!(
            "the file has no version; write `version = {version}` if it expects that {difference}"
        ));
    }
    if let Err(error) = topology.verify_installed() {
        warn(error.to_string());
    }
    if !document.left_out.is_empty() {
        warn(format!("left out from Compose: {}", document.left_out.join(", ")));
    }
    let mut bases = document
        .keys
        .files
        .values()
        .filter_map(|file| file.strip_prefix(folder).unwrap_or(file).parent()?.to_str());
    if let Some(base) = bases.find(|base| base.contains([' ', '"', '\''])) {
        warn(format!("before you run this file, quote `{base}` in its commands"));
    }
    let keys = &mut document.keys;
    keys.add_defaults(SYSTEM_KEYS.iter());
    keys.rebase_paths(folder);
    let version = keys.take_version();
    let (written, mut values) = (keys.nested(), keys.nested());
    let secrets = topology.secrets_with(&[]);
    values.iter_mut().for_each(|(name, value)| hide(name, value, &secrets));
    if values != written {
        warn("`***` replaces values that look like secrets".to_owned());
    }
    let comments = Error::from(warnings.clone()).to_string();
    let comments: String =
        comments.lines().map(|line| format!("# {}\n", crate::printable(line))).collect();
    let text = format!("{comments}version = {version}\n{values}");
    values.insert("version".to_owned(), version);
    (text, values.into(), warnings)
}

fn hide(name: &str, value: &mut Value, secrets: &Secrets) {
    match value {
        // Patterns describe values, and contain none.
        _ if matches!(name, "facts" | "operations" | "probe") => {}
        Value::String(text) if is_secret_name(name) => "***".clone_into(text),
        Value::String(text) => secrets.hide(text),
        Value::Array(items) => items.iter_mut().for_each(|item| hide(name, item, secrets)),
        Value::Table(table) => table.iter_mut().for_each(|(name, it)| hide(name, it, secrets)),
        _ => {}
    }
}

impl Keys {
    /// Rewrites the paths of keys from files in other directories, so that they are relative to this one.
    fn rebase_paths(&mut self, folder: &Path) {
        for (path, value) in &mut self.values {
            let Some(base) = self.files.get(path).and_then(|file| file.parent()) else { continue };
            let here = match base.strip_prefix(folder) {
                _ if absolute_folder(base) == absolute_folder(folder) => continue,
                Ok(relative) => Path::new("{here}").join(relative),
                Err(_) => base.to_owned(),
            };
            let anchor = |word: &str| {
                let exists = base.join(word.split(':').next().unwrap_or(word)).exists();
                if exists {
                    Path::new("{here}").join(word).display().to_string()
                } else {
                    word.to_owned()
                }
            };
            let rebase = |text: &str| match split_table(path).1.split('.').next() {
                Some("files" | "tests" | "image" | "tests-image") => anchor(text),
                Some("path") => anchor_folders(text, &absolute_folder(base)),
                Some("volumes") => {
                    let mounts = shlex::split(text).into_iter().flatten();
                    let mounts =
                        mounts.map(|it| if it.starts_with('.') { anchor(&it) } else { it });
                    quote::shell_words(&Vec::from_iter(mounts))
                }
                _ => text.to_owned(),
            };
            let values = match value {
                Value::Table(record) => record.iter_mut().map(|(_, value)| value).collect(),
                value => vec![value],
            };
            for value in values {
                if let Value::String(text) = value {
                    *text = rebase(text).replace("{here}", &here.display().to_string());
                }
            }
        }
    }
}
