//! Tests the accounts and directories that packaged daemons expect.

use super::shell;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// A real directory in `parent` whose owner is wanted. Not every computer has one.
fn find_directory(parent: &str, is_wanted: impl Fn(u32) -> bool) -> Option<PathBuf> {
    let entries = fs::read_dir(parent).ok()?.flatten();
    let found =
        entries.filter(|it| it.metadata().is_ok_and(|it| it.is_dir() && is_wanted(it.uid())));
    found.map(|entry| entry.path()).min()
}

#[test]
fn a_daemon_can_switch_to_its_account_and_give_it_files() {
    let script = "touch file; chown daemon:nogroup file 2>/dev/null; echo $?
        setpriv --reuid=daemon --regid=daemon --clear-groups id -un 2>/dev/null || echo refused
        setpriv --groups=0 true 2>/dev/null || echo refused";
    assert_eq!(shell(script).lines, ["0", "schism", "refused"]);
}

#[test]
fn a_log_directory_is_private_and_starts_empty() {
    let Some(folder) = find_directory("/var/log", |_| true) else { return };
    let script = format!(
        "cd '{}'; echo new >> schism.log; find . -type f; cat schism.log",
        folder.display()
    );
    let run = shell(&script);
    assert_eq!(run.lines, ["./schism.log", "new"]);
    assert_eq!(run.unsupported, [""; 0]);
    assert!(!folder.join("schism.log").exists());
}

#[test]
fn a_state_directory_is_private_and_shows_its_real_files() {
    let own = fs::metadata("/proc/self").unwrap().uid();
    let is_service = |owner| (1..1000).contains(&owner) && owner != own;
    let mut parents = ["/var/cache", "/var/lib", "/var/spool"].into_iter();
    let Some(folder) = parents.find_map(|it| find_directory(it, is_service)) else { return };
    let count = fs::read_dir(&folder).map_or(0, Iterator::count);
    let run = shell(&format!("cd '{}'; echo new > schism.db; ls -A | wc -l", folder.display()));
    assert_eq!(run.lines, [(count + 1).to_string()]);
    assert!(!folder.join("schism.db").exists());
}

#[test]
fn a_refused_chroot_is_named() {
    let run = shell("/usr/sbin/chroot /usr true");
    assert!(run.hidden.contains(&"`chroot`".to_owned()), "{run:?}");
}
