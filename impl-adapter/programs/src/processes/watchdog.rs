//! Deletes the files of a cluster even if this process is killed.
//!
//! A shell reads from a pipe that only this process has open for writing. When the pipe closes, for
//! whatever reason, the shell waits until the supervisors have ended their programs, and deletes the folders.

use crate::platform;
use std::io::{Result, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The shell. Dropping this deletes the folders.
pub(crate) struct Watchdog {
    shell: Child,
}

/// Each line on standard input is a word and a value.
const SCRIPT: &str = r#"
trap '' HUP INT TERM
name=$1 supervisors=
shift
while read -r word value; do
  case $word in
    supervisor) supervisors="$supervisors $value" ;;
    folder) set -- "$@" "$value" ;;
  esac
done
waits=0
for id in $supervisors; do
  while read -r _ found state _ <"/proc/$id/stat" && [ "$found" = "($name)" ] && [ "$state" != Z ]; do
    [ $((waits += 1)) -le 500 ] && sleep 0.01 || break
  done
done
for folder; do
  for attempt in 1 2 3 4 5; do rm -rf -- "$folder" 2>/dev/null && break; sleep 0.1; done
done
"#;

impl Watchdog {
    pub(crate) fn start() -> Result<Watchdog> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SCRIPT, "schism-watchdog", &platform::SUPERVISOR_NAME.to_string_lossy()]);
        shell.stdin(Stdio::piped());
        shell.stdout(Stdio::null()).stderr(Stdio::null());
        // Ctrl-C in a terminal goes to the whole process group of the command.
        platform::use_new_process_group(&mut shell);
        Ok(Watchdog { shell: shell.spawn()? })
    }

    /// Creates this folder, which only its user can open, and deletes it at the end. Its name must be new.
    pub(crate) fn create_folder(&mut self, folder: &Path) -> Result<()> {
        // The shell knows the folder before it exists, so it never misses one.
        self.tell("folder", &folder.display().to_string())?;
        platform::create_private_folder(folder)
    }

    /// Deletes nothing before this supervisor has ended, because its program could create files again.
    pub(super) fn wait_for(&mut self, supervisor: u32) -> Result<()> {
        self.tell("supervisor", &supervisor.to_string())
    }

    fn tell(&mut self, word: &str, value: &str) -> Result<()> {
        match &mut self.shell.stdin {
            Some(pipe) => pipe.write_all(format!("{word} {value}\n").as_bytes()),
            None => Ok(()),
        }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        drop(self.shell.stdin.take());
        // Ignore errors: the shell ends by itself.
        let _ = self.shell.wait();
    }
}
