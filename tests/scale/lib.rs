//! Chooses how much work a test does: little in `cargo test` and in CI, more if the environment
//! variable `SOAK` is `short`, and most if it is `1`.

/// Returns the value for this run of the tests.
pub fn by_scale<T>(quick: T, short_soak: T, full_soak: T) -> T {
    let soak = std::env::var_os("SOAK").unwrap_or_default();
    match soak.to_string_lossy().to_lowercase().as_str() {
        "" | "0" | "false" | "no" | "off" => quick,
        "short" => short_soak,
        _ => full_soak,
    }
}

/// Returns `full` in a soak, and otherwise a tenth of it, rounded up.
#[must_use]
pub fn cases(full: u64) -> u64 {
    by_scale(full.div_ceil(10), full, full)
}
