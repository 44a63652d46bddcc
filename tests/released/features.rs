//! The names of packages and features that users write in their manifests.

use serde_json::Value;
use std::process::Command;

/// Each package, followed by its features.
const PACKAGES: [&str; 13] = [
    "schism explorer state-machine",
    "schism-cli topic-log",
    "schism-commands",
    "schism-files",
    "schism-files-core",
    "schism-files-preload",
    "schism-foca",
    "schism-history",
    "schism-live",
    "schism-openraft default generic-snapshot-data serde single-term-leader singlethreaded storage-v2",
    "schism-protocols",
    "schism-raft",
    "schism-topic-log",
];

#[test]
fn packages_keep_their_names_and_features() {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version=1"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("cargo runs");
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("it prints JSON");
    let packages = metadata["packages"].as_array().expect("a list");
    for line in PACKAGES {
        let words: Vec<&str> = line.split(' ').collect();
        let package = packages.iter().find(|package| package["name"] == words[0]).expect(line);
        for feature in &words[1..] {
            assert!(package["features"][feature].is_array(), "{}/{feature}", words[0]);
        }
    }
}
