//! Sets `FULL_VERSION`, the text of `--version`: the number of the package, and the commit that it is built from.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// The root of the repository, seen from this package.
const ROOT: &str = "../..";

#[expect(clippy::disallowed_methods, reason = "cargo passes its settings in variables")]
fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let number = env::var("CARGO_PKG_VERSION").unwrap_or_default();
    // Other profiles name no commit, because each new one would compile the command and its tests again.
    let commit = match env::var("PROFILE").as_deref() {
        Ok("release") => packaged_commit().or_else(checked_out_commit),
        _ => None,
    };
    match commit.as_deref().and_then(|commit| commit.get(..7)) {
        Some(commit) => println!("cargo::rustc-env=FULL_VERSION={number} ({commit})"),
        None => println!("cargo::rustc-env=FULL_VERSION={number}"),
    }
}

/// The commit that `cargo package` has recorded.
fn packaged_commit() -> Option<String> {
    let record = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(record.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned())
}

fn checked_out_commit() -> Option<String> {
    // A copy of this package may lie in the repository of another project.
    if ![".git", "model/schism"].iter().all(|name| Path::new(ROOT).join(name).exists()) {
        return None;
    }
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = Path::new(ROOT).join(git(&["rev-parse", "--git-path", name])?);
        // Cargo would take a missing file for a change in each build.
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).current_dir(ROOT).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
