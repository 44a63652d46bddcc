//! Tests of systems whose nodes are in network namespaces.

use super::{LOST_WRITE, assert_nothing_is_left, require_redis, schism, text};
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;
use std::process::Command;

/// Fails unless this machine has everything that these tests need.
fn require_namespaces() {
    let script = "PATH=$PATH:/usr/sbin:/sbin
        user='unshare --user --map-current-user --keep-caps'
        [ $(id -u) = 0 ] && user=
        $user unshare --net sh -c 'ip link set lo up && nft add table bridge x' && python3 --version";
    let output = Command::new("sh").args(["-c", script]).output().expect("there is a shell");
    assert!(output.status.success(), "namespaces are impossible: {}", text(&output));
}

/// Writes the target file of the how-to, whose store gets these further arguments.
fn write_store(folder: &Path, arguments: &str) {
    let howto = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/howto/udpstore");
    let file = fs::read_to_string(format!("{howto}/system.toml")).expect("it exists");
    let file = file.replace("docs/howto/udpstore", howto);
    let file = file.replace("{each_member}", &format!("{{each_member}} {arguments}"));
    fs::write(folder.join("store.toml"), file).expect("there is room");
}

/// One node misses every packet for a while, and another one loses some.
const LOST_PACKETS: &str = "nodes 3  quiet  survives loss partitions
    @0ms   lose 1 in 1 n1 -> n2 for 150ms
    @0ms   lose 1 in 3 n3 -> n1 for 300ms
    @+0ms  c0 -> n1  put k1 1
    @+0ms  c0 -> n1  put k2 2
    @+0ms  isolate n3
    @+0ms  c0 -> n3  get k1
";

#[test]
#[ignore = "needs real time, network namespaces, ip, nft and python3"]
fn soak_a_store_must_send_lost_packets_again() {
    require_namespaces();
    let folder = tempfile::tempdir().expect("there is room");
    fs::write(folder.path().join("lost.schedule"), LOST_PACKETS).expect("there is room");
    let replay = |arguments| {
        write_store(folder.path(), arguments);
        let replay = ["replay", "lost.schedule", "--target", "store.toml"];
        schism(&replay, folder.path()).output().expect("it runs")
    };
    let output = replay("--send-once");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert!(text(&output).contains("the nodes differ: get k1"), "{}", text(&output));
    let output = replay("");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    // A partition would leave this store too few writes for a pass.
    let check = ["check", "store.toml", "--cases=5", "--seed=1", "--nemesis=loss", "--no-save"];
    let output = schism(&check, folder.path()).output().expect("it runs");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
}

#[test]
#[ignore = "needs real time, redis-server, network namespaces, ip, nft and python3"]
fn redis_loses_the_same_write_in_both_kinds_of_network() {
    require_redis();
    require_namespaces();
    let folder = tempfile::tempdir().expect("there is room");
    let write =
        |name: &str, text: &str| fs::write(folder.path().join(name), text).expect("there is room");
    write("redis.toml", "extends = 'redis'\nnetwork = 'namespaces'");
    write("lost.schedule", LOST_WRITE);
    write("slow.schedule", "nodes 3  survives holds\n@0ms  hold n1 -> n2\n");
    let replay = |schedule| {
        let replay = ["replay", schedule, "--target", "redis.toml"];
        schism(&replay, folder.path()).output().expect("it runs")
    };
    let output = replay("lost.schedule");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert!(text(&output).contains("lost acknowledged write: put k1 1"), "{}", text(&output));
    let output = replay("slow.schedule");
    assert!(output.status.code() > Some(1), "{}", text(&output));
    assert!(text(&output).contains("the fault `holds` is impossible here"), "{}", text(&output));
}

#[test]
#[ignore = "needs real time, network namespaces, ip, nft and python3"]
fn no_network_is_left_after_any_way_of_ending() {
    require_namespaces();
    let is_root = fs::metadata("/proc/self").expect("it exists").uid() == 0;
    let users: &[Option<u32>] = if is_root { &[None, Some(65_534)] } else { &[None] };
    for user in users {
        let mut networks = 0;
        let usual = [("KILL", 60), ("INT", 250), ("KILL", 500), ("TERM", 900), ("KILL", 1_500)];
        // On a busy machine, the networks may not exist yet at those times.
        let late = [("KILL", 3_000), ("KILL", 6_000)];
        for ending in usual.into_iter().chain(late) {
            if late.contains(&ending) && networks > 3 {
                break;
            }
            let folder = tempfile::tempdir().expect("there is room");
            write_store(folder.path(), "");
            let mut command = schism(&["check", "store.toml", "--no-save"], folder.path());
            if let Some(user) = *user {
                chown(folder.path(), Some(user), Some(user)).expect("root may do it");
                std::os::unix::process::CommandExt::uid(&mut command, user);
                std::os::unix::process::CommandExt::gid(&mut command, user);
            }
            networks += assert_nothing_is_left(command, folder.path(), ending);
        }
        assert!(networks > 3, "{networks} networks of {user:?} were seen");
    }
    let interfaces = fs::read_to_string("/proc/net/dev").expect("it exists");
    assert!(!interfaces.contains("hub:"), "{interfaces}");
    let tables = Command::new("sh").args(["-c", "PATH=$PATH:/usr/sbin nft list tables"]).output();
    assert!(!text(&tables.expect("there is a shell")).contains("schism"));
}
