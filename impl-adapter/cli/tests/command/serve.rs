//! Tests of `schism serve` and `schism fault` as processes: a real cluster is broken from another
//! process, recovers, and is judged.

use std::fs;
use std::io::{BufRead, BufReader, Lines};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Output, Stdio};

use crate::support::Folder;

const SCHISM: &str = env!("CARGO_BIN_EXE_schism");

fn schism(words: &[&str]) -> (Option<i32>, String, String) {
    let ran = Command::new(SCHISM).args(words).output();
    let Output { status, stdout, stderr } = ran.expect("the command was built");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (status.code(), text(&stdout), text(&stderr))
}

/// A running cluster.
struct Served {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    #[cfg_attr(not(unix), expect(dead_code, reason = "the tests that send faults need signals"))]
    control: String,
}

impl Served {
    fn start(folder: &Folder, words: &[&str]) -> Served {
        let (control, temporary) = (folder.path("control"), folder.path("tmp"));
        fs::create_dir_all(&temporary).expect("a temporary folder can be made");
        let mut process = Command::new(SCHISM)
            .args([&["serve"], words, &["--control", &control]].concat())
            .env("TMPDIR", temporary)
            .stdout(Stdio::piped())
            .spawn()
            .expect("the command was built");
        let out = process.stdout.take().expect("a pipe was asked for");
        Served { process, lines: BufReader::new(out).lines(), control }
    }

    /// Reads lines until one contains `wanted`, and returns it.
    fn until(&mut self, wanted: &str) -> String {
        let mut read = String::new();
        for line in &mut self.lines {
            let line = line.expect("it writes text");
            if line.contains(wanted) {
                return line;
            }
            read.push_str(&line);
            read.push('\n');
        }
        panic!("it never said `{wanted}`:\n{read}")
    }

    #[cfg(unix)]
    fn fault(&self, words: &[&str]) -> (Option<i32>, String) {
        let (code, out, err) = schism(&[&["fault", "--control", &self.control], words].concat());
        assert_eq!(err, "", "{words:?}");
        (code, out)
    }

    #[cfg(unix)]
    fn end_by(&self, signal: &str) {
        let kill = Command::new("kill").args([signal, &self.process.id().to_string()]).status();
        assert!(kill.is_ok_and(|status| status.success()));
    }

    fn code(mut self) -> Option<i32> {
        self.process.wait().expect("it ends").code()
    }
}

#[cfg(unix)]
#[test]
#[ignore = "needs real time"]
fn another_terminal_can_break_and_repair_a_served_cluster() {
    let folder = Folder::new("serve");
    let mut served = Served::start(&folder, &["raft-rs", "--nodes", "5"]);
    served.until("== all 5 follow ");
    let (code, said) = served.fault(&["partition", "0,1", "2,3,4"]);
    assert_eq!((code, said.as_str()), (Some(0), "partition n1 n2 | n3 n4 n5\n"));
    served.until("** partition n1 n2 | n3 n4 n5");
    // Both nodes lose contact with the leader, or one of them was the leader and steps down.
    served.until("knows no leader");
    let (_, status) = served.fault(&["status"]);
    assert_eq!(status.lines().count(), 5, "{status}");
    assert_eq!(served.fault(&["heal"]), (Some(0), "healed\n".to_owned()));
    served.until("== all 5 follow ");
    assert_eq!(served.fault(&["crash", "n3"]), (Some(0), "n3 is down\n".to_owned()));
    served.until("n3  down");
    assert_eq!(served.fault(&["restart", "2"]), (Some(0), "n3 is up\n".to_owned()));
    served.until("== all 5 follow ");
    for (words, why) in [
        (&["partition", "0,9"][..], "refused: unknown node `9`; expected 0 to 4, or n1 to n5\n"),
        (&["partition", "0", "0"], "refused: a node can be in only one group\n"),
        (&["loss", "101"], "refused: expected a percentage from 0 to 100\n"),
        (&["delay", "9", "1"], "refused: the first number must not exceed the second\n"),
        (&["partition"], "refused: usage: partition 0,1 2,3,4\n"),
        (&["partition", "0,1,2,3,4"], "refused: all nodes are in one group, so nothing is cut\n"),
        (&["loss", "-5"], "refused: expected a percentage from 0 to 100\n"),
        (&["loss", "5", "0"], "refused: usage: loss 20, or loss 20 0 1\n"),
        (&["bandwidth", "0"], "refused: expected a number of bytes per second, at least 1\n"),
        (&["cut", "0", "0"], "refused: a node cannot be cut off from itself\n"),
        (&["crash", "n6"], "refused: unknown node `n6`; expected 0 to 4, or n1 to n5\n"),
        (&["restart", "0"], "refused: n1 is up already\n"),
    ] {
        let why = why.strip_prefix("refused: ").expect("each is refused");
        assert_eq!(served.fault(words), (Some(1), why.to_owned()), "{words:?}");
    }
    let (_, said) = served.fault(&["dance"]);
    assert!(
        said.starts_with("unknown fault `dance`; expected one of partition, heal, cut, "),
        "{said}"
    );
    for (words, done) in [
        (&["duplicate", "20"][..], "20% of all messages are delivered twice\n"),
        (
            &["reorder", "20", "0", "1"],
            "n1 -> n2: 20% of all messages are overtaken by the next one\n",
        ),
        (&["bandwidth", "100000"], "each link carries at most 100000 bytes per second\n"),
        (&["delay", "1", "2"], "each message is delayed by 1 to 2 ms\n"),
        (&["cut", "0", "1"], "cut n1 -> n2\n"),
        (&["heal"], "healed\n"),
    ] {
        assert_eq!(served.fault(words), (Some(0), done.to_owned()), "{words:?}");
    }
    // A second cluster with the same control file is refused.
    let (code, _, err) = schism(&["serve", "foca", "--seconds", "1", "--control", &served.control]);
    assert_eq!(code, Some(2), "{err}");
    assert!(err.contains("another cluster is running"), "{err}");
    assert_eq!(served.fault(&["status"]).1.lines().count(), 5);
    served.end_by("-INT");
    let verdict = served.until("raft-rs: ");
    let ran = served.until("  ran ");
    let control = served.control.clone();
    match served.code() {
        Some(0) => assert_eq!(verdict, "raft-rs: passed until it was stopped", "{ran}"),
        code => {
            assert_eq!(code, Some(3), "{verdict}");
            assert!(verdict.starts_with("raft-rs: unknown: the host stalled: "), "{verdict}");
        }
    }
    assert!(!PathBuf::from(control).exists(), "what says where it listens goes with it");
}

#[cfg(unix)]
#[test]
#[ignore = "needs real time"]
fn sigterm_prints_a_verdict_and_cleans_up() {
    let folder = Folder::new("serve-terminated");
    // A control file that others can read, from an earlier cluster.
    let control = folder.file("control", "127.0.0.1:1 secret\n");
    let mut served = Served::start(&folder, &["foca", "--rate", "0"]);
    served.until("== all 3 see each other");
    let mode = |path: &std::path::Path| {
        let permissions = fs::metadata(path).expect("it was made").permissions();
        std::os::unix::fs::PermissionsExt::mode(&permissions) & 0o777
    };
    let entries = || fs::read_dir(folder.path("tmp")).expect("it was made");
    let own: Vec<PathBuf> = entries().map(|entry| entry.expect("it can be read").path()).collect();
    assert_eq!((own.len(), mode(&own[0]), mode(&control)), (1, 0o700, 0o600), "{own:?}");
    served.end_by("-TERM");
    assert_eq!(served.until("foca: "), "foca: passed until it was stopped");
    assert_eq!(served.code(), Some(0));
    assert!(!control.exists() && entries().next().is_none());
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs real time"]
fn data_from_strangers_on_its_ports_is_ignored() {
    let folder = Folder::new("serve-strangers");
    for over in ["udp", "tcp"] {
        let mut served = Served::start(&folder, &["raft-rs", "--over", over, "--rate", "0"]);
        served.until("== all 3 follow ");
        let (tcp, udp) = crate::support::ports(served.process.id());
        assert!(tcp.len() + udp.len() >= 4, "three nodes and what listens for faults");
        // None of these is a handshake with the right secret.
        let frames =
            [&b"\x01\0\0\0\0\0\0\0"[..], b"\x01\0\0\0\xff\xff\xff\xff", b"\xff", &[7; 9000]];
        for port in tcp {
            for frame in frames {
                let mut stream =
                    std::net::TcpStream::connect(("127.0.0.1", port)).expect("it listens");
                std::io::Write::write_all(&mut stream, frame).expect("nobody has hung up yet");
            }
        }
        let stranger = std::net::UdpSocket::bind("127.0.0.1:0").expect("there is a loopback");
        for frame in udp.iter().flat_map(|port| frames.map(|frame| (*port, frame))) {
            stranger.send_to(frame.1, ("127.0.0.1", frame.0)).expect("it can be sent");
        }
        assert_eq!(served.fault(&["status"]).1.matches("term 1").count(), 3);
        served.end_by("-INT");
        assert_eq!(served.until("raft-rs: "), "raft-rs: passed until it was stopped");
        assert_eq!(served.code(), Some(0));
    }
}

#[test]
fn a_disk_that_cannot_be_written_is_named() {
    let folder = Folder::new("serve-disk");
    let file = folder.path("no-folder");
    fs::write(&file, "").expect("it can be written");
    let control = folder.path("control");
    let (code, _, err) =
        schism(&["serve", "raft-rs", "--seconds", "1", "--disks", &file, "--control", &control]);
    assert_eq!(code, Some(2), "{err}");
    let place = format!("cannot make a node's files in {file}/n1: ");
    assert!(err.starts_with("error: ") && err.contains(&place), "{err}");
}

#[test]
#[ignore = "needs real time"]
fn a_served_cluster_passes_and_keeps_its_files_in_the_given_folders() {
    let folder = Folder::new("serve-ends");
    let (disks, control) = (folder.path("disks"), folder.path("control"));
    for over in ["udp", "tcp"] {
        let words = ["serve", "raft-rs", "--over", over, "--seconds", "1.5", "--rate", "20"];
        let (code, out, err) =
            schism(&[&words[..], &["--disks", &disks, "--control", &control]].concat());
        let verdict = out.lines().find(|line| line.starts_with("raft-rs: ")).unwrap_or_default();
        match code {
            Some(0) => assert_eq!(verdict, "raft-rs: passed", "{out}{err}"),
            _ => assert!(code == Some(3) && verdict.contains("the host stalled"), "{out}{err}"),
        }
        let logs = fs::read_dir(PathBuf::from(&disks).join("n1")).expect("it was made");
        assert!(logs.count() > 0);
        fs::remove_dir_all(&disks).expect("it was made");
    }
}

#[test]
fn invalid_arguments_are_refused() {
    for (words, says) in [
        (&["serve"][..], "required arguments were not provided"),
        (&["serve", "raft"], "a similar value exists: 'raft-rs'"),
        (&["serve", "raft-rs", "--nodes", "0"], "0 is not in 1..=64"),
        (&["serve", "raft-rs", "--seconds", "0"], "expected a number of seconds above 0"),
        (&["fault"], "required arguments were not provided"),
        (
            &["fault", "heal", "--control", "/nowhere/x"],
            "error: cannot reach a cluster: no cluster",
        ),
        (&["fault", "heal", "--control", SCHISM], "error: cannot reach a cluster: "),
    ] {
        let (code, out, err) = schism(words);
        assert_eq!((code, out.as_str()), (Some(2), ""), "{words:?}: {err}");
        assert!(err.contains(says), "{words:?}: {err}");
    }
}
