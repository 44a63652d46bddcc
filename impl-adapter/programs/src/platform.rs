//! All calls that only Linux has. Other systems get functions with the same signatures that return
//! an error, so no other module needs `#[cfg]`.

#[cfg_attr(target_os = "linux", path = "platform/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "platform/unsupported.rs")]
mod calls;
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "std cannot run code between `fork` and `exec` safely")]
mod supervisor;

pub(crate) use calls::*;
#[cfg(target_os = "linux")]
pub(crate) use supervisor::supervise;

/// The name in `ps` of the parent of a program. It differs from ours, so that `pkill` leaves it to clean up.
pub(crate) const SUPERVISOR_NAME: &std::ffi::CStr = c"subreaper";

/// A signal for a process.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Signal {
    Stop,
    Continue,
    Terminate,
    Kill,
}

/// The size of a file system, and how much of it is left.
pub(crate) struct Room {
    /// It is 0 if the file system has no limit.
    pub total_bytes: u64,
    pub free_bytes: u64,
    pub has_free_inodes: bool,
}

/// A resource limit of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Limit {
    Data,
    OpenFiles,
    Processes,
}

/// Something that a process has done to a file of a `FileWatch`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux reports events"))]
pub(crate) enum FileEvent {
    Opened,
    Changed,
    Closed,
    /// Events of any file were dropped, because there were too many.
    Missed,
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
