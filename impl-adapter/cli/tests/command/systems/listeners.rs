//! Starts each system that comes with the command, and checks that it listens only on loopback.

use super::{network_of, processes_of, schism, text, wait_ms};
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// The TCP and UDP addresses on which the processes of this folder listen in the host's network.
fn listening_addresses(folder: &Path) -> Vec<String> {
    let on_host = processes_of(folder).into_iter().filter(|(path, _)| network_of(path).is_none());
    let descriptors = on_host.filter_map(|(path, _)| fs::read_dir(path.join("fd")).ok()).flatten();
    let open: BTreeSet<_> =
        descriptors.filter_map(|fd| fs::read_link(fd.ok()?.path()).ok()).collect();
    let sockets = Command::new("ss").arg("-Hlntue").output().expect("ss should be installed");
    let address = |line: &str| {
        let inode = line.split_whitespace().find_map(|word| word.strip_prefix("ino:"))?;
        open.get(Path::new(&format!("socket:[{inode}]")))?;
        line.split_whitespace().nth(4).map(str::to_owned)
    };
    text(&sockets).lines().filter_map(address).collect()
}

/// Whether the servers of a target file use the network of the host. Test commands run only in virtual time.
fn uses_host(path: &Path) -> bool {
    let Ok(text) = fs::read_to_string(path) else { return false };
    let is_apart = |line: &str| line.starts_with("tests ") || line.ends_with("= \"namespaces\"");
    let base = text.lines().find_map(|line| line.strip_prefix("extends ")?.split('"').nth(1));
    !text.lines().any(is_apart)
        && base.is_none_or(|name| uses_host(&path.with_file_name(format!("{name}.toml"))))
}

/// The systems whose servers use the network of the host.
fn shipped_systems() -> Vec<String> {
    let files = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/systems"));
    let paths = files.expect("the folder should exist").flatten().map(|file| file.path());
    paths
        .filter(|path| uses_host(path))
        .filter_map(|path| Some(path.file_stem()?.to_str()?.to_owned()))
        .collect()
}

fn assert_only_loopback(is_selected: fn(&str) -> bool) {
    let systems: Vec<String> = shipped_systems().into_iter().filter(|s| is_selected(s)).collect();
    assert!(!systems.is_empty());
    let listed = schism(&["list", "--json"], Path::new(".")).output().expect("it runs");
    let listed: serde_json::Value = serde_json::from_slice(&listed.stdout).expect("it is JSON");
    let targets = listed["targets"].as_array().expect("targets should be a list");
    for system in systems {
        let target = targets.iter().find(|target| target["name"] == *system);
        let nodes = target.and_then(|target| target["nodes"].as_u64()).expect("it is listed");
        let folder = tempfile::tempdir().expect("there is room");
        // Some servers run as another user.
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).expect("we own it");
        let steps = format!("nodes {nodes}  quiet\n@1s  load c0 -> n1 every 10ms for 10ms\n");
        fs::write(folder.path().join("steps.schedule"), steps).expect("there is room");
        let arguments = ["replay", "steps.schedule", "--target", &system, "--runs", "1"];
        let mut command = schism(&arguments, folder.path());
        let mut running = command.stdout(Stdio::null()).spawn().expect("it runs");
        let mut addresses = BTreeSet::new();
        while running.try_wait().expect("it was started").is_none() {
            addresses.extend(listening_addresses(folder.path()));
            wait_ms(250);
        }
        assert!(addresses.len() as u64 >= nodes, "{system} did not start: {addresses:?}");
        let is_loopback = |a: &String| a.starts_with("127.") || a.starts_with("[::1]:");
        assert!(addresses.iter().all(is_loopback), "{system} listens on {addresses:?}");
    }
}

#[test]
#[ignore = "needs real time, redis-server and ss"]
fn redis_and_its_sentinels_listen_only_on_loopback() {
    assert_only_loopback(|name| name.starts_with("redis"));
}

#[test]
#[ignore = "needs real time, the servers of all shipped systems, and ss"]
fn soak_all_other_systems_listen_only_on_loopback() {
    assert_only_loopback(|name| !name.starts_with("redis"));
}
