//! Sets `cfg(recording)` on the systems whose libc this crate can replace. There it also passes the
//! path of the source to the build script of `schism-live`, which compiles it with `cfg(embedded)`.

fn main() -> std::io::Result<()> {
    let source = std::env::current_dir()?;
    // The absolute path makes Cargo run this again if the checkout has moved.
    println!("cargo::rerun-if-changed={}", source.join("build.rs").display());
    println!("cargo::rustc-check-cfg=cfg(recording, embedded)");
    let target =
        |key: &str| std::env::var_os(format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default();
    if target("OS") == "linux" && target("ENV") == "gnu" && target("POINTER_WIDTH") == "64" {
        println!("cargo::rustc-cfg=recording");
        println!("cargo::metadata=source={}", source.display());
    }
    Ok(())
}
