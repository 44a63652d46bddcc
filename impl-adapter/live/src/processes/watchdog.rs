//! Ends the processes of a cluster and deletes its files even if this process is killed.
//!
//! A shell reads from a pipe that only this process has open for writing. When the pipe closes, for
//! whatever reason, the shell kills every process group that it was told of and has not ended.

use crate::platform;
use std::io::{Result, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The shell. Dropping this ends the process groups that are left, and deletes the folders.
pub(crate) struct Watchdog {
    shell: Child,
}

/// Each line on standard input is a word and a value.
const SCRIPT: &str = r#"
trap '' HUP INT TERM
groups=
while read -r word value; do
  case $word in
    group) groups="$groups $value" ;;
    ended)
      left=
      for group in $groups; do [ "$group" = "$value" ] || left="$left $group"; done
      groups=$left ;;
    folder) set -- "$@" "$value" ;;
  esac
done
for group in $groups; do kill -s KILL -- "-$group" 2>/dev/null; done
for folder; do
  for attempt in 1 2 3 4 5; do rm -rf -- "$folder" 2>/dev/null && break; sleep 0.1; done
done
"#;

impl Watchdog {
    pub(crate) fn start() -> Result<Watchdog> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SCRIPT, "schism-watchdog"]).stdin(Stdio::piped());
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

    /// Kills this process group at the end.
    pub(crate) fn kill_group(&mut self, group: u32) -> Result<()> {
        self.tell("group", &group.to_string())
    }

    /// Forgets a process group that has ended, because its number may be used again.
    pub(crate) fn forget_group(&mut self, group: u32) -> Result<()> {
        self.tell("ended", &group.to_string())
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
