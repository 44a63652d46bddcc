//! Sets `FULL_VERSION`, the text of `--version`: the number of the package, and the commit that it is built from.
//! Also lists the files of the manual, which the command embeds, and sets `cfg(simulated_kernel)` on the platform
//! that has one.

use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

/// The root of the repository, seen from this package.
const ROOT: &str = "../..";

#[expect(clippy::disallowed_methods, reason = "cargo passes its settings in variables")]
fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(simulated_kernel)");
    let target = ["OS", "ARCH", "ENV"]
        .map(|key| env::var(format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default());
    if matches!(target.each_ref().map(String::as_str), ["linux", "x86_64" | "aarch64", "gnu"]) {
        println!("cargo::rustc-cfg=simulated_kernel");
    }
    let manual = manual_source().expect("the manual can be read");
    let out = env::var("OUT_DIR").expect("cargo sets it");
    fs::write(Path::new(&out).join("manual.rs"), manual).expect("OUT_DIR can be written");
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

/// A Rust expression with the path and the text of each page and example file.
fn manual_source() -> io::Result<String> {
    // Without symbolic links, git checks the link `manual` out as a file.
    let root =
        if Path::new("manual").is_dir() { "manual".to_owned() } else { format!("{ROOT}/docs") };
    let mut paths = example_files(Path::new(&root))?;
    paths.push("SUMMARY.md".to_owned());
    // The compiler tracks the pages. Running this script for each edit would compile the whole package again.
    for path in &paths {
        println!("cargo::rerun-if-changed={root}/{path}");
    }
    let contents = fs::read_to_string(format!("{root}/SUMMARY.md"))?;
    let pages = contents.lines().filter_map(|line| line.split_once("](")?.1.strip_suffix(')'));
    paths.extend(pages.filter(|page| !page.starts_with("../")).map(str::to_owned));
    let row = |path: &String| {
        let file = format!("/{root}/{path}");
        format!("({path:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {file:?}))),\n")
    };
    Ok(format!("&[{}]", paths.iter().map(row).collect::<String>()))
}

/// The text files in the directories of `howto`, except for Rust packages, which `cargo package` leaves out.
fn example_files(root: &Path) -> io::Result<Vec<String>> {
    let mut paths = Vec::new();
    for example in fs::read_dir(root.join("howto"))? {
        let example = example?;
        if !example.path().is_dir() || example.path().join("Cargo.toml").exists() {
            continue;
        }
        for file in fs::read_dir(example.path())? {
            let path =
                format!("howto/{}/{}", example.file_name().display(), file?.file_name().display());
            if fs::read_to_string(root.join(&path)).is_ok() {
                paths.push(path);
            }
        }
    }
    paths.sort();
    Ok(paths)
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
