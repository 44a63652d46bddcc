//! Passes the path of the source to the build script of `schism-live`, which compiles it into the
//! library for `LD_PRELOAD`.

fn main() -> std::io::Result<()> {
    let source = std::env::current_dir()?;
    // The absolute path makes Cargo run this again if the checkout has moved.
    println!("cargo::rerun-if-changed={}", source.join("build.rs").display());
    println!("cargo::metadata=source={}", source.display());
    Ok(())
}
