//! Compiles the shared libraries in `preload`, which this crate embeds for clock faults and for assertions. Stable
//! Cargo can't hand the shared library of a dependency to a crate.

use std::env::var_os;
use std::fs;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

fn main() -> Result<()> {
    println!("cargo::rerun-if-changed=preload");
    let folder = PathBuf::from(variable("OUT_DIR")?);
    let [clock, assertions] = ["clock.so", "assertions.so"].map(|name| folder.join(name));
    // With an empty library, the crate refuses clock faults, or lets SDKs write to a file. Everything else works.
    fs::write(&clock, [])?;
    fs::write(&assertions, [])?;
    let target = |key| variable(&format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default();
    if ["OS", "ENV", "POINTER_WIDTH"].map(target) != ["linux", "gnu", "64"] {
        return Ok(());
    }
    if let Err(error) = compile("preload/clock.rs", &clock, &[]) {
        let reason = error.to_string().replace('\n', " ");
        println!("cargo::warning=running systems can't have clock faults: {reason}");
        println!("cargo::rustc-env=PRELOAD_ERROR=its library did not compile: {reason}");
        fs::write(&clock, [])?;
    }
    let without_libc = ["-Cpanic=abort", "-Clink-arg=-nostdlib"];
    if matches!(&*target("ARCH"), "x86_64" | "aarch64")
        && let Err(error) = compile("preload/assertions.rs", &assertions, &without_libc)
    {
        let reason = error.to_string().replace('\n', " ");
        println!("cargo::warning=SDKs for assertions will draw their own random numbers: {reason}");
        fs::write(&assertions, [])?;
    }
    Ok(())
}

/// Passes on no `RUSTFLAGS`: coverage, sanitizers or static linking must not reach other people's programs.
fn compile(source: &str, library: &Path, options: &[&str]) -> Result<()> {
    let mut rustc = Command::new(variable("RUSTC")?);
    rustc.args([
        source,
        "--edition=2024",
        "--crate-type=cdylib",
        "-Copt-level=1",
        "-Cstrip=symbols",
    ]);
    rustc.args(options);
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
