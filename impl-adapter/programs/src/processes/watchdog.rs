//! Deletes the files of a cluster even if this process is killed.
//!
//! For each folder, a shell reads from a pipe that only this process has open for writing. When the pipe closes, for
//! whatever reason, the shell waits until the supervisors have ended their programs, and deletes the folder.

use crate::platform;
use std::io::{Result, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The shells. Dropping this deletes their folders.
#[derive(Default)]
pub(crate) struct Watchdog {
    shells: Vec<Child>,
    supervisors: Vec<u32>,
}

/// The folder is an argument, so no character of its path has a meaning. Each line of input is the id of a supervisor.
const SCRIPT: &str = r#"
trap '' HUP INT TERM
name=$1 folder=$2 supervisors=
while read -r id; do supervisors="$supervisors $id"; done
waits=0
for id in $supervisors; do
  while read -r _ found state _ <"/proc/$id/stat" && [ "$found" = "($name)" ] && [ "$state" != Z ]; do
    [ $((waits += 1)) -le 500 ] && sleep 0.01 || break
  done
done
for attempt in 1 2 3 4 5; do rm -rf -- "$folder" 2>/dev/null && break; sleep 0.1; done
"#;

fn announce(shell: &mut Child, supervisor: u32) -> Result<()> {
    shell.stdin.iter_mut().try_for_each(|pipe| pipe.write_all(format!("{supervisor}\n").as_bytes()))
}

impl Watchdog {
    /// Creates this folder, which only its user can open, and deletes it at the end. Its name must be new.
    pub(crate) fn create_folder(&mut self, folder: &Path) -> Result<()> {
        let mut command = Command::new("/bin/sh");
        command.args([
            "-c",
            SCRIPT,
            "schism-watchdog",
            &platform::SUPERVISOR_NAME.to_string_lossy(),
        ]);
        command.arg(folder).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        // Ctrl-C in a terminal goes to the whole process group of the command.
        platform::use_new_process_group(&mut command);
        // The shell starts before the folder exists, so it never misses one.
        let mut shell = command.spawn()?;
        let announced = self.supervisors.iter().try_for_each(|id| announce(&mut shell, *id));
        self.shells.push(shell);
        announced.and_then(|()| platform::create_private_folder(folder))
    }

    /// Deletes nothing before this supervisor has ended, because its program could create files again.
    pub(super) fn wait_for(&mut self, supervisor: u32) -> Result<()> {
        self.supervisors.push(supervisor);
        self.shells.iter_mut().try_for_each(|shell| announce(shell, supervisor))
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.shells.iter_mut().for_each(|shell| drop(shell.stdin.take()));
        for shell in &mut self.shells {
            // Ignore errors: the shell ends by itself.
            let _ = shell.wait();
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::ffi::OsStr;
    use std::fs;
    use std::os::unix::ffi::OsStrExt;

    #[test]
    fn only_the_folder_is_deleted_whatever_its_name() -> Result<()> {
        let parent = tempfile::tempdir()?;
        let others = ["a", "a\u{fffd}"].map(|name| parent.path().join(name));
        others.iter().try_for_each(fs::create_dir)?;
        let mut watchdog = Watchdog::default();
        for name in [&b"a\nb"[..], b"a ", b"a\t", b"a*", b"a\xff", b"a\\", b"$(echo a)"] {
            watchdog.create_folder(&parent.path().join(OsStr::from_bytes(name)))?;
        }
        drop(watchdog);
        assert!(others.iter().all(|other| other.is_dir()));
        assert_eq!(fs::read_dir(parent.path())?.count(), others.len());
        Ok(())
    }
}
