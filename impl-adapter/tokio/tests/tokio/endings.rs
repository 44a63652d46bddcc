//! Tests the verdicts for nodes that panic, exit, hang or leave the simulation.

use crate::{forever, hunt, lines, program, run};
use schism::check::CheckVerdict;
use schism::trace::End;
use schism_tokio::{Host, Main};
use std::hint::black_box;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

fn failure(main: impl Main) -> String {
    match run(&program(main), "nodes 1 quiet").end {
        End::Panicked(panic) => format!("{}: {}", panic.location, panic.message),
        other => panic!("{other:?}"),
    }
}

fn assert_inconclusive(main: impl Main, reason: &str) {
    let report = hunt(program(main), 20);
    assert_eq!(report.verdict, CheckVerdict::Unknown);
    assert!(report.report.contains(reason), "{}", report.report);
}

#[test]
fn a_panic_of_a_task_fails_with_its_place() {
    let text = failure(async |_| {
        tokio::spawn(async { panic!("no quorum") });
        forever().await;
    });
    assert_eq!(text, format!("endings.rs:{}: no quorum", line!() - 3));
}

#[test]
fn an_exit_fails_with_its_cause() {
    fn recurse(depth: u64) -> u64 {
        if black_box(true) { black_box(recurse(depth + 1)) } else { depth }
    }
    assert!(
        failure(async |_| Err::<(), _>("bad port"))
            .ends_with("status 1, after it printed: Error: \"bad port\"")
    );
    let report = hunt(program(async |_| ()).nodes(1), 1).report;
    assert!(report.contains("FAILED, n1 ended without being stopped n1 ended at"), "{report}");
    assert!(failure(async |_| -> () { std::process::abort() }).ends_with("aborted"));
    assert!(failure(async |_| _ = recurse(0)).ends_with("stack overflow"));
}

#[test]
fn an_unsupported_call_is_inconclusive_and_named() {
    assert_inconclusive(
        async |_| {
            let socket = std::net::UdpSocket::bind("127.0.0.1:7").unwrap();
            socket.connect("127.0.0.1:7").unwrap();
            let _ = rustix::net::send(&socket, b"a", rustix::net::SendFlags::MORE);
        },
        "called `sendto` to send a datagram in parts (`MSG_MORE`), which is not simulated",
    );
}

#[test]
fn a_hidden_feature_is_not_blamed_on_a_service_that_needs_it() {
    assert_inconclusive(
        async |_| rustix::fs::setxattr(".", "user.a", b"", rustix::fs::XattrFlags::empty()),
        "failed right after it asked for extended attributes of files",
    );
    assert_inconclusive(
        async |_| std::fs::read("/proc/pressure/cpu").map(drop),
        "failed right after it asked for the file `/proc/pressure/cpu`",
    );
}

#[test]
fn a_node_can_start_a_process() {
    let check = program(async |_| {
        let mut shell = tokio::process::Command::new("/bin/sh");
        let output = shell.args(["-c", "sleep 0.1; pwd; exit 3"]).output().await.unwrap();
        println!("{:?} {}", output.status.code(), String::from_utf8_lossy(&output.stdout));
        forever().await;
    });
    assert_eq!(lines(&check, "nodes 1 quiet"), ["n1 Some(3) /schism/data"]);
}

#[test]
fn a_thread_that_spins_is_a_warning() {
    fn assert_warns(main: impl Main) {
        let trace = run(&program(main), "nodes 1 quiet linger 1s");
        assert!(matches!(trace.end, End::Settled { .. }), "{:?}", trace.end);
        let kinds: Vec<&str> = trace.remarks.warnings.iter().map(|it| it.kind.word()).collect();
        assert_eq!(kinds, ["busy-loop"]);
    }
    assert_warns(async |_| {
        std::thread::spawn(|| while black_box(true) {});
        forever().await;
    });
    assert_warns(async |_| {
        std::thread::spawn(|| {
            while black_box(true) {
                std::thread::yield_now();
            }
        });
        forever().await;
    });
}

#[test]
fn a_deadlock_fails_and_is_named() {
    static LOCK: std::sync::Mutex<()> = std::sync::Mutex::new(());
    let main = async |_| drop((LOCK.lock(), LOCK.lock()));
    let client = async |_, _| Ok(LOCK.lock().map(|_| None.into())?);
    let check = schism_tokio::Setup::new().workers(0).check::<crate::PutGet>(main, client);
    assert!(lines(&check, "nodes 1 quiet")[0].starts_with("n1 deadlock"));
    assert_eq!(hunt(check.nodes(1), 1).verdict, CheckVerdict::Fail);
}

/// The processes that have not ended, each with its parent.
fn processes() -> Vec<(u32, u32)> {
    let parse = |entry: std::fs::DirEntry| {
        let status = std::fs::read_to_string(entry.path().join("stat")).ok()?;
        let mut fields = status.rsplit_once(") ")?.1.split(' ');
        fields.next().filter(|state| *state != "Z")?;
        Some((entry.file_name().to_str()?.parse().ok()?, fields.next()?.parse().ok()?))
    };
    std::fs::read_dir("/proc").unwrap().flatten().filter_map(parse).collect()
}

fn wait_for<T>(condition: impl Fn() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(result) = condition() {
            return result;
        }
        assert!(start.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn a_killed_test_leaves_no_process() {
    if std::env::var_os("IS_SECOND_PROCESS").is_some() {
        let main = async |host: Host| {
            while black_box(host.id().0 == 3) {}
            forever().await;
        };
        return drop(run(&program(main), "nodes 3 quiet"));
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.arg("a_killed_test_leaves_no_process").env("IS_SECOND_PROCESS", "1");
    let mut test = command.stdout(Stdio::null()).spawn().unwrap();
    // The template and three nodes.
    let children: [u32; 4] = wait_for(|| {
        let children = processes().into_iter().filter(|(_, parent)| *parent == test.id());
        children.map(|(id, _)| id).collect::<Vec<_>>().try_into().ok()
    });
    let variables = std::fs::read_to_string(format!("/proc/{}/environ", children[0])).unwrap();
    let folder = variables.split('\0').find_map(|it| it.strip_prefix("SCHISM_FOLDER=")).unwrap();
    assert!(std::fs::exists(folder).unwrap());
    test.kill().unwrap();
    test.wait().unwrap();
    wait_for(|| processes().iter().all(|(id, _)| !children.contains(id)).then_some(()));
    assert!(!std::fs::exists(folder).unwrap());
}

#[test]
fn an_error_exit_during_a_stop_is_a_warning() {
    let check = program(async |_| {
        let terminate = tokio::signal::unix::SignalKind::terminate();
        tokio::signal::unix::signal(terminate).unwrap().recv().await;
        Err::<(), _>("cannot flush")
    });
    let warnings = run(&check, "nodes 1 quiet survives stops; @10ms stop n1").remarks.warnings;
    let text = "ended (exit status: 1) while it was being stopped after `Error: \"cannot flush\"`";
    assert!(warnings.iter().any(|warning| warning.to_string().contains(text)), "{warnings:?}");
}
