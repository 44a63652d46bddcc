//! Compiles `preload/clock.rs` into a shared library, which this crate embeds for clock faults. Stable
//! Cargo can't hand the shared library of a dependency to a crate.

use std::env::var_os;
use std::fs;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

const SOURCE: &str = "preload/clock.rs";

fn main() -> Result<()> {
    println!("cargo::rerun-if-changed=preload");
    let library = PathBuf::from(variable("OUT_DIR")?).join("clock.so");
    let target = |key| variable(&format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default();
    if ["OS", "ENV", "POINTER_WIDTH"].map(target) == ["linux", "gnu", "64"] {
        let Err(error) = compile(&library) else { return Ok(()) };
        let reason = error.to_string().replace('\n', " ");
        println!("cargo::warning=running systems can't have clock faults: {reason}");
        println!("cargo::rustc-env=PRELOAD_ERROR=its library did not compile: {reason}");
    }
    // An empty library makes the crate refuse clock faults. Everything else works.
    fs::write(library, [])
}

/// Passes on no `RUSTFLAGS`: coverage, sanitizers or static linking must not reach other people's programs.
fn compile(library: &Path) -> Result<()> {
    let mut rustc = Command::new(variable("RUSTC")?);
    rustc.args([
        SOURCE,
        "--edition=2024",
        "--crate-type=cdylib",
        "-Copt-level=1",
        "-Cstrip=symbols",
    ]);
    rustc.args(["--target", &variable("TARGET")?, "-o"]).arg(library);
    rustc.args(variable("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    let output = rustc.output()?;
    if !output.status.success() {
        return Err(Error::other(String::from_utf8_lossy(&output.stderr)));
    }
    Ok(())
}

fn variable(name: &str) -> Result<String> {
    let value = var_os(name).and_then(|value| value.into_string().ok());
    value.ok_or_else(|| Error::other(format!("`{name}` is not set, or is not UTF-8")))
}
