//! Sets `cfg(recording)` on the systems whose libc this crate can replace.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(recording)");
    let target =
        |key: &str| std::env::var_os(format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default();
    if target("OS") == "linux" && target("ENV") == "gnu" && target("POINTER_WIDTH") == "64" {
        println!("cargo::rustc-cfg=recording");
    }
}
