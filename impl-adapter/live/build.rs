//! Compiles `schism-files` into a shared library, which this crate embeds for `LD_PRELOAD`.
//!
//! Stable Cargo can't hand the shared library of a dependency to a crate, so this script runs Cargo
//! itself. That needs no network: the outer build has downloaded `libc`, the only other package.

use std::env::var_os;
use std::fs;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

fn main() -> Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    let out = PathBuf::from(variable("OUT_DIR")?);
    // An empty library makes the crate refuse the faults that need it. Everything else works.
    let mut library = Vec::new();
    // `schism-files` announces its source only on the systems that it supports.
    if let Ok(source) = variable("DEP_SCHISM_FILES_SOURCE") {
        match compile(&source, &out) {
            Ok(bytes) => library = bytes,
            Err(error) => {
                let reason = error.to_string().replace('\n', " ");
                println!(
                    "cargo::warning=running systems can't have disk or clock faults: {reason}"
                );
                println!("cargo::rustc-env=PRELOAD_ERROR=its library did not compile: {reason}");
            }
        }
    }
    fs::write(out.join("preload.so"), library)
}

fn compile(source: &str, out: &Path) -> Result<Vec<u8>> {
    let core = variable("DEP_SCHISM_FILES_CORE_SOURCE")?;
    println!("cargo::rerun-if-changed={source}/src");
    println!("cargo::rerun-if-changed={core}/src");
    fs::write(out.join("Cargo.toml"), manifest(source, &core))?;
    let target = variable("TARGET")?;
    let mut cargo = Command::new(variable("CARGO")?);
    cargo.current_dir(out).args(["rustc", "--quiet", "--offline", "--profile=preload"]);
    // The outer build has locked its own folders.
    cargo.args(["--target", &target, "--target-dir=target"]);
    cargo.env("CARGO_BUILD_BUILD_DIR", out.join("target"));
    // Flags for coverage, sanitizers or static linking must not reach other people's programs.
    cargo.env("CARGO_ENCODED_RUSTFLAGS", "").env_remove("RUSTC_WORKSPACE_WRAPPER");
    cargo.args(["--", "--cfg=recording", "--cfg=embedded", "--cap-lints=allow"]);
    cargo.args(variable("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    let output = cargo.output()?;
    if !output.status.success() {
        return Err(Error::other(String::from_utf8_lossy(&output.stderr)));
    }
    fs::read(out.join("target").join(target).join("preload/libpreload.so"))
}

fn manifest(source: &str, core: &str) -> String {
    let [source, core] = [source, core].map(|path| path.replace('\\', r"\\").replace('"', "\\\""));
    format!(
        r#"
        workspace = {{}}
        package = {{ name = "preload", edition = "2024" }}
        lib = {{ path = "{source}/src/lib.rs", crate-type = ["cdylib"] }}
        dependencies = {{ libc = "0.2", schism-files-core.path = "{core}" }}
        profile.preload = {{ inherits = "release", opt-level = 1, lto = "off", strip = true }}
        "#
    )
}

fn variable(name: &str) -> Result<String> {
    let value = var_os(name).and_then(|value| value.into_string().ok());
    value.ok_or_else(|| Error::other(format!("`{name}` is not set, or is not UTF-8")))
}
