//! All calls that only Linux has. Other systems get functions with the same signatures that return
//! an error, so no other module needs `#[cfg]`.

#[cfg_attr(target_os = "linux", path = "platform/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "platform/unsupported.rs")]
mod calls;

pub(crate) use calls::*;

/// A signal for a process.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Signal {
    Stop,
    Continue,
    Terminate,
    Kill,
}

/// A resource limit of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Limit {
    Data,
    OpenFiles,
    Processes,
}

/// Refuses a feature by its name, unless this system is Linux.
pub(crate) fn require_linux(feature: &str) -> Result<(), schism::Error> {
    require_linux_on(std::env::consts::OS, feature)
}

fn require_linux_on(system: &str, feature: &str) -> Result<(), schism::Error> {
    if system == "linux" {
        return Ok(());
    }
    Err(schism::Error::new(format!("{feature} needs Linux, and this system is `{system}`")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_the_feature_and_the_system() {
        assert!(require_linux_on("linux", "tracing").is_ok());
        let error = require_linux_on("macos", "tracing").expect_err("macOS is refused");
        assert_eq!(error.to_string(), "tracing needs Linux, and this system is `macos`");
    }
}
