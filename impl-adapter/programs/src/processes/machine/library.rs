//! Unpacks the library that replaces the clock functions of libc, and checks that a program uses it.

use crate::platform;
use crate::processes::program::Launcher;
use crate::processes::watchdog::Watchdog;
use schism_real_time::new_folder_in;
use std::fs;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};

const NAME: &str = "libschism_clock.so";
/// The library as `build.rs` has compiled it. It is empty if that was impossible.
static LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/clock.so"));
/// Every program in Go contains this text, aligned to 16 bytes. `go version` finds it, too.
const GO_BUILD_INFO: &[u8] = b"\xff Go buildinf:";

/// Writes the library into a new folder, which the watchdog deletes, and returns the path of the file.
///
/// The folder of the cluster would not do: containers mount `/dev/shm` with `noexec`.
pub(in super::super) fn unpack_library(
    launcher: &Launcher,
    watchdog: &mut Watchdog,
) -> Result<PathBuf> {
    if LIBRARY.is_empty() {
        let unsupported = "it needs a build of Schism for 64-bit Linux with glibc";
        return Err(Error::other(option_env!("PRELOAD_ERROR").unwrap_or(unsupported)));
    }
    let mut places =
        vec![std::path::absolute(std::env::temp_dir())?, "/tmp".into(), "/var/tmp".into()];
    places.extend(std::env::current_exe().ok().and_then(|own| Some(own.parent()?.to_owned())));
    let Some(parent) = places.iter().find(|place| can_preload_from(place)) else {
        return Err(Error::other(
            "it needs a temporary folder that is not mounted with `noexec` and has no space or \
             colon in its path; name one in `TMPDIR`",
        ));
    };
    let folder = new_folder_in(parent);
    watchdog.create_folder(&folder)?;
    fs::write(folder.join(NAME), LIBRARY)?;
    launcher.give(&folder)?;
    Ok(folder.join(NAME))
}

fn can_preload_from(folder: &Path) -> bool {
    // These characters separate the paths in `LD_PRELOAD`, and can't be escaped.
    !folder.to_string_lossy().contains([' ', ':']) && platform::can_hold_code(folder)
}

/// Checks that a program calls libc, as far as its file shows that.
pub(in super::super) fn verify_program_file(program: &Path) -> Result<()> {
    let bytes = fs::read(program)?;
    if bytes.chunks(16).any(|part| part.starts_with(GO_BUILD_INFO)) {
        let name = program.file_name().unwrap_or_default().display();
        return Err(Error::other(format!(
            "`{name}` is written in Go, and programs in Go look up names and read the clock without libc"
        )));
    }
    Ok(())
}

/// Checks that a process has loaded the library, and calls it.
pub(super) fn verify_process(process: u32, library: &Path) -> Result<()> {
    let Ok(program) = fs::read_link(format!("/proc/{process}/exe")) else {
        // It has ended.
        return Ok(());
    };
    verify_program_file(&program)?;
    let name = program.file_name().unwrap_or_default().display();
    let maps = fs::read_to_string(format!("/proc/{process}/maps"))?;
    let library = library.canonicalize()?.display().to_string();
    if !maps.lines().any(|line| line.ends_with(&library)) {
        return Err(Error::other(format!(
            "`{name}` did not load `{library}`: it is linked statically, has lost the variable `LD_PRELOAD`, \
             or may not read the file"
        )));
    }
    Ok(())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    #[test]
    fn folders_from_which_nothing_can_be_preloaded_are_passed_over() {
        let parent = tempfile::tempdir().expect("the folder is created");
        for name in ["a b", "a:b"] {
            fs::create_dir(parent.path().join(name)).expect("the folder is created");
            assert!(!can_preload_from(&parent.path().join(name)));
        }
        assert!(!can_preload_from(&parent.path().join("missing")));
    }

    #[test]
    #[cfg(all(target_env = "gnu", target_pointer_width = "64"))]
    fn the_embedded_library_changes_the_clock_of_a_program_and_is_deleted() -> Result<()> {
        use schism_files_core::WallClock;
        let mut watchdog = Watchdog::default();
        let library = unpack_library(&Launcher::new(String::new(), None)?, &mut watchdog)?;
        let clock = library.with_file_name("clock");
        let shown = std::time::Duration::from_secs(1234);
        WallClock { shown, percent: 0, ..WallClock::REAL }.write_to(&clock)?;
        let mut date = Command::new("date");
        date.arg("+%s").env("LD_PRELOAD", &library).env("SCHISM_FILES_CLOCK", clock);
        assert_eq!(String::from_utf8_lossy(&date.output()?.stdout), "1234\n");
        drop(watchdog);
        assert!(!library.exists());
        Ok(())
    }

    #[test]
    #[ignore = "needs python3"]
    #[cfg(all(target_env = "gnu", target_pointer_width = "64"))]
    fn a_wait_until_a_time_of_the_wrong_clock_takes_as_long_as_the_program_wants() -> Result<()> {
        use schism_files_core::WallClock;
        let mut watchdog = Watchdog::default();
        let library = unpack_library(&Launcher::new(String::new(), None)?, &mut watchdog)?;
        let clock = library.with_file_name("clock");
        // Clocks that stand in 2001 and in 2096.
        for seconds in [1_000_000_000, 4_000_000_000] {
            let shown = std::time::Duration::from_secs(seconds);
            WallClock { shown, percent: 0, ..WallClock::REAL }.write_to(&clock)?;
            let mut python = Command::new("python3");
            python.args(["-S", "-c", include_str!("deadlines.py")]);
            let output =
                python.env("LD_PRELOAD", &library).env("SCHISM_FILES_CLOCK", &clock).output()?;
            let text =
                String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            assert!(output.status.success(), "{text}");
        }
        Ok(())
    }

    #[test]
    fn programs_that_do_not_call_the_library_are_named() {
        let own = std::env::current_exe().expect("it runs");
        let mut other = Command::new("cat").stdin(Stdio::piped()).spawn().expect("there is `cat`");
        let error = verify_process(other.id(), &own).expect_err("it does not load this program");
        assert!(error.to_string().contains("did not load"), "{error}");
        drop(other.stdin.take());
        other.wait().expect("it ends");
        let program = own.with_extension("go");
        fs::write(&program, [&[0; 32], GO_BUILD_INFO].concat()).expect("there is room");
        let error = verify_program_file(&program).expect_err("it looks like a program in Go");
        assert!(error.to_string().ends_with("read the clock without libc"), "{error}");
        fs::remove_file(&program).expect("it was written");
    }
}
