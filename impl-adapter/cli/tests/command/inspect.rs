//! Looks inside the failures of programs, and hands them over.

use crate::support::Folder;
use std::fs;
use std::path::Path;
use std::process::Command;

const SCHISM: &str = env!("CARGO_BIN_EXE_schism");

/// Two stores that never talk to each other, and don't sync the names of their files.
const FILES: [(&str, &str); 6] = [
    (
        "base.toml",
        "nodes = 2\nclient = 'http /{key}'\npromise = 'keeps-writes'\nsurvives = 'crashes pauses'\nsettle = '2s'",
    ),
    ("own/my.toml", "extends = '../base.toml'\nstart = 'sh {here}/start.sh {here} {port} {dir}'"),
    (
        "own/start.sh",
        r#"test -e place && { echo "again in $3 and $(cat place)"; test -n "$NATIVE" && exit; }
           . "$1/login.sh"; echo "$3" >place; echo $PASSWORD >login; exec "$1/store" "$2" unsynced"#,
    ),
    ("own/login.sh", "PASSWORD=swordfish"),
    ("own/store.c", include_str!("every_option/store.c")),
    (
        "steps",
        "# target own/my.toml\n# time virtual\nnodes 2 quiet survives crashes pauses
         @1s c0 -> n1 put k1 7\n@2s crash n1\n@2s pause n2\n@3s restart n1",
    ),
];

fn stores(test: &str) -> Folder {
    let folder = Folder::new(test);
    FILES.iter().for_each(|(name, text)| _ = folder.file(name, text));
    let built = run(Command::new("cc").args(["-o", "own/store", "own/store.c"]), &folder.0);
    assert_eq!(built.0, 0, "{}", built.2);
    folder
}

/// Returns the exit code, the output and the errors.
fn run(command: &mut Command, folder: &Path) -> (i32, String, String) {
    command.current_dir(folder).env_remove("CARGO_TARGET_DIR");
    let output = command.output().expect("it is installed");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code().unwrap_or(-1), text(&output.stdout), text(&output.stderr))
}

fn inspect(folder: &Folder, options: &[&str]) -> (i32, String, String) {
    run(Command::new(SCHISM).args(["inspect", "steps"]).args(options), &folder.0)
}

#[test]
#[ignore = "needs cc"]
fn a_command_runs_on_nodes_that_are_up_down_or_paused() {
    let folder = stores("inspect-run");
    let ask = r#"bash -c 'exec 3<>/dev/tcp/{host}/{port}; printf "GET /k1 HTTP/1.0\r\n\r\n" >&3; tail -1 <&3'"#;
    for (at, expected) in [("0.999s", ""), ("1.5s", "7")] {
        let (code, out, errors) = inspect(&folder, &["--at", at, "--node", "n1", "--run", ask]);
        assert_eq!((code, out.trim()), (0, expected), "{errors}");
    }
    let (code, out, errors) = inspect(&folder, &["--at", "2.5s", "--run", "cat k1"]);
    let expected = "n1 is down\n7\nn2 is paused, and goes on for the command\n";
    assert_eq!((code, out.as_str()), (1, expected), "{errors}");
    assert!(errors.ends_with("n2: the command ended with status 1\n"), "{errors}");
    let (code, _, errors) = inspect(&folder, &["--node", "n2", "--run", "sleep 1000"]);
    assert!(code == 1 && errors.contains("was killed after 60 s"), "{errors}");
}

#[test]
#[ignore = "needs cc"]
fn the_real_program_starts_on_the_files_that_a_power_loss_leaves() {
    let folder = stores("inspect-data");
    let (code, _, errors) = inspect(&folder, &["--at", "1.5s", "--data", "whole"]);
    assert_eq!(fs::read_to_string(folder.path("whole/n1/k1")).ok().as_deref(), Some("7"));
    assert!(code == 0 && !folder.0.join("whole/n2/k1").exists(), "{errors}");
    let (_, out, _) = inspect(&folder, &["--at", "1.5s", "--power-loss", "--data", "a b"]);
    assert!(out.contains("`k1`: the rename from `new` was not durable"), "{out}");
    assert!(folder.0.join("a b/n1/new").exists() && !folder.0.join("a b/n1/k1").exists());
    let mut start = Command::new(folder.path("a b/start-n1.sh"));
    let (_, out, errors) = run(start.env("NATIVE", "1"), &folder.0);
    assert_eq!(out, format!("again in {0} and {0}\n", folder.path("a b/n1")), "{errors}");
}

#[test]
#[ignore = "needs cc"]
fn a_hand_over_folder_replays_in_another_place_with_another_path() {
    let (folder, other) = (stores("hand-over"), Folder::new("handed-over"));
    let mut replay = Command::new(SCHISM);
    let (code, out, errors) =
        run(replay.args(["replay", "steps", "--hand-over", "out"]), &folder.0);
    let words = out.split_whitespace().collect::<Vec<&str>>().join(" ");
    assert_eq!(code, 1, "{errors}");
    for expected in [
        "FAILED, the nodes differ: get k1 at n2 probe read nothing at n2",
        "copied files/base.toml files/own/login.sh files/own/my.toml files/own/start.sh files/own/store data",
        "tried a copy in another place fails in the same way passwords data/n1/login data/n2/login files/own/login.sh",
    ] {
        assert!(words.contains(expected), "`{expected}` in {out}");
    }
    for name in ["report.md", "page.html", "run.schedule", "replay.sh", "data/start-n1.sh"] {
        let text = fs::read_to_string(folder.0.join("out").join(name)).expect(name);
        assert!(!text.contains(&folder.path("own")) && !text.contains("swordfish"), "{text}");
    }
    fs::rename(folder.path("out"), other.path("a b")).expect("both are temporary folders");
    drop(folder);
    let mut script = Command::new("/bin/sh");
    script.arg("a b/replay.sh").env_clear().env("PATH", "/nowhere").env("SCHISM_COMMAND", SCHISM);
    // Only the full report compares the digests.
    script.env("SCHISM_VERBOSE", "1");
    let (code, out, errors) = run(&mut script, &other.0);
    assert!(code == 1 && out.contains("as when it was saved"), "{out}{errors}");
    assert!(errors.contains("a b/files") && errors.contains("run: sh a b/replay.sh"), "{errors}");
    let (_, out, errors) = run(script.args(["inspect", "--node=n1", "--run=cat k1"]), &other.0);
    assert_eq!(out, "7\n", "{errors}");
}

#[test]
#[ignore = "needs cc"]
fn files_that_a_client_has_only_listed_are_not_handed_over() {
    let folder = stores("hand-over-listed");
    // Python lists the current folder in the same way.
    let client = r#"ls . "$1" >/dev/null
        while read -r line; do case $line in *get*) echo '{"ok":1}';; *) echo '{"ok":null}';; esac; done"#;
    folder.file("own/client.sh", client);
    folder
        .file("own/my.toml", &format!("{}\nclient = 'sh {{here}}/client.sh {{here}}'", FILES[1].1));
    let mut replay = Command::new(SCHISM);
    let (_, out, errors) = run(replay.args(["replay", "steps", "--hand-over", "out"]), &folder.0);
    assert!(
        out.contains("files/own/client.sh") && out.contains("place fails in the same way"),
        "{out}{errors}"
    );
    assert!(!out.contains("files/own/store.c") && !out.contains("files/steps"), "{out}");
}

/// Exports the files of a node when a finding fails, starts the real server on them, and returns its output.
fn start_on_finding(name: &str, node: &str) -> String {
    let folder = Folder::new(name);
    let root = env!("CARGO_MANIFEST_DIR");
    let schedule =
        fs::read_to_string(format!("{root}/../known-bugs/servers/found/{name}.schedule"));
    folder.file("steps", &schedule.expect("it exists"));
    let (code, _, errors) = inspect(&folder, &["--node", node, "--data", "data"]);
    assert_eq!(code, 0, "{errors}");
    let script = format!(
        "ip link set lo up; ip address add 198.18.0.1/15 dev lo; exec timeout 60 data/start-{node}.sh 2>&1"
    );
    let (code, out, errors) =
        run(Command::new("unshare").args(["-rn", "sh", "-c", &script]), &folder.0);
    assert_eq!(code, 1, "{out}{errors}");
    out
}

#[test]
#[ignore = "needs real time, namespaces, python3 and dqlite-demo"]
fn soak_the_real_dqlite_refuses_the_files_of_its_finding() {
    let output = start_on_finding("dqlite-truncation", "n1");
    assert!(output.contains("unexpected closed segment"), "{output}");
}

#[test]
#[ignore = "needs real time, namespaces and ZooKeeper"]
fn soak_the_real_zookeeper_refuses_the_files_of_its_finding() {
    let output = start_on_finding("zookeeper-epoch", "n3");
    assert!(output.contains("is older than the last zxid"), "{output}");
}
