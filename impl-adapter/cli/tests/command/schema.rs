//! Checks the JSON Schema of target files against the reader, and with a validator against real files.

use crate::support::Folder;
use schism_live::processes::System;
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;

const FILE: &str = "start = 'store'\nclient = 'redis'\npromise = 'recovers'\n";

fn error_of(keys: &str) -> Option<String> {
    let nodes = if keys.starts_with("nodes") { "" } else { "nodes = 1\n" };
    System::parse(&format!("{FILE}{nodes}{keys}"), &[]).err().map(|error| error.to_string())
}

#[test]
fn the_schema_describes_each_key_of_the_reader() {
    let schema: Value = serde_json::from_str(&System::json_schema()).expect("it is JSON");
    let error = error_of("nothing-like-any-key = 1").expect("the key is unknown");
    let (_, expected) = error.split_once("expected one of").expect(&error);
    let keys = schema["definitions"].as_object().expect("it has definitions");
    assert_eq!(
        keys.keys().map(String::as_str).collect::<BTreeSet<&str>>(),
        expected.split('`').skip(1).step_by(2).collect()
    );
    assert_eq!(keys["actions"]["description"], "The actions of an operator.");
    let probe = keys["probe"]["description"].as_str().expect("it is text");
    assert!(probe.ends_with("Setting `operations` discards any inherited value of this key."));
}

/// Prints each file that breaks the schema, which is the first argument.
const VALIDATOR: &str = "
import json, jsonschema, sys, tomllib
schema = json.load(open(sys.argv[1]))
jsonschema.Draft7Validator.check_schema(schema)
for path in sys.argv[2:]:
    if not jsonschema.Draft7Validator(schema).is_valid(tomllib.load(open(path, 'rb'))):
        print(path)";

/// The reader refuses each of these lines.
const WRONG: [&str; 17] = [
    "nodes = 0",
    "nodes = 65",
    "nodes = 'three'",
    "strat = 'store'",
    "after = 'db'",
    "network = 'udp'",
    "workload = 'put-gut'",
    "settle = 5",
    "sync-setup = 'perhaps'",
    "env = 'A=1'",
    "settings = { size = { small = 1 } }",
    "roles.db = { survives = 'crashes' }",
    "roles.db = { prot = 5432 }",
    "upgraded = { nodes = 2 }",
    "actions.compact = { command = 'true', on = 'voter' }",
    "actions.compact = { comand = 'true' }",
    "membership = { period = '1s', suspicion = '1s', spread = '1s', fan = 1 }",
];

/// The reader accepts each of these lines.
const RIGHT: [&str; 10] = [
    "digest = false",
    "settle-ms = 800",
    "survives = ['crashes', 'down:1']",
    "ready = ['sleep', 1]",
    "restart = true",
    "facts = false",
    "facts.token = ['a', 'b']",
    "actions.compact = 'true'",
    "roles = { db = {}, side = { client = false, upgraded = { start = 'new' } } }",
    "membership = { period = '1s', suspicion = '1s', spread = '1s', local-detection = true }",
];

#[test]
#[ignore = "needs Debian's python3-jsonschema"]
fn soak_a_validator_accepts_all_shipped_files_and_refuses_wrong_ones() {
    let folder = Folder::new("schema");
    let find = "find docs impl-adapter model tests -name target -prune -o -name '*.toml' \
                -exec grep -lE '^(extends|start) *=' {} +";
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let found = Command::new("sh").args(["-c", find]).current_dir(root).output().expect("it runs");
    let shipped = String::from_utf8(found.stdout).expect("the paths are text");
    assert!(shipped.lines().count() > 60, "{shipped}");
    let write = |(keys, is_right): (&str, bool)| {
        assert_eq!(error_of(keys).is_none(), is_right, "{keys}: {:?}", error_of(keys));
        folder.file(keys, &format!("{FILE}{keys}")).display().to_string()
    };
    let wrong = WRONG.map(|keys| write((keys, false)));
    let mut validator = Command::new("/usr/bin/python3");
    validator.args(["-c", VALIDATOR]).arg(folder.file("schema.json", &System::json_schema()));
    validator.args(shipped.lines()).args(RIGHT.map(|keys| write((keys, true)))).args(&wrong);
    let ran = validator.current_dir(root).output().expect("python3 is installed");
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    assert_eq!(String::from_utf8_lossy(&ran.stdout).lines().collect::<Vec<&str>>(), wrong);
}
