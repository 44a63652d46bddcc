//! Tests of `schism run`.

use crate::support::Folder;
use std::collections::BTreeSet;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

const SCHISM: &str = env!("CARGO_BIN_EXE_schism");
const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/command/run");

/// The exit code, the output and the errors of a command that gets this input.
fn finish(command: &mut Command, input: &str) -> (i32, String, String) {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the program is installed");
    child.stdin.take().expect("it is piped").write_all(input.as_bytes()).expect("it fits");
    let output = child.wait_with_output().expect("it has started");
    let text = |bytes| String::from_utf8(bytes).expect("it is text");
    (output.status.code().expect("no signal ends it"), text(output.stdout), text(output.stderr))
}

fn shell(options: &[&str], script: &str, input: &str) -> (i32, String, String) {
    finish(Command::new(SCHISM).arg("run").args(options).args(["--", "sh", "-c", script]), input)
}

#[test]
fn a_program_has_its_streams_and_its_status_in_virtual_time() {
    let script = "sleep 86400; tr a-z A-Z; date +%F$NAME >&2; exit 7";
    let expected = (7, "HELLO".to_owned(), "2030-01-02!\n".to_owned());
    assert_eq!(shell(&["--env", "NAME=!"], script, "hello"), expected);
}

#[test]
fn a_run_that_does_not_end_well_says_why() {
    for (options, script, code, reason) in [
        (&[][..], "kill -ABRT $$", 134, "signal 6 killed the program"),
        (&[], "mkfifo /schism/tmp/fifo; cat /schism/tmp/fifo", 3, "can never happen here"),
        (&["--time-limit", "5"], "sleep 6", 3, "still runs after 5 virtual seconds"),
        (&[], "unshare --user true", 1, "asked for `unshare`, which is not simulated"),
        (&[], "ipcmk -Q", 1, "called `msgget` for a message queue, which is not simulated"),
        (&["--env", "=1"], "true", 2, "`--env =1` has no name"),
    ] {
        let (found, _, errors) = shell(options, script, "");
        assert!(found == code && errors.contains(reason), "{script}: {found} {errors}");
    }
}

#[test]
fn new_temporary_files_do_not_reach_the_real_machine() {
    let path = format!("/tmp/schism-run-{}", std::process::id());
    assert_eq!(shell(&[], &format!("echo new > {path}; cat {path}"), "").1, "new\n");
    assert!(!Path::new(&path).exists());
}

/// A folder with the sources, in which a compiler has run.
fn build(name: &str, compiler: &[&str]) -> Folder {
    let folder = Folder::new(name);
    for entry in std::fs::read_dir(SOURCES).expect("it is in the repository").flatten() {
        std::fs::copy(entry.path(), folder.0.join(entry.file_name())).expect("it can be copied");
    }
    let mut command = Command::new(compiler[0]);
    command.args(&compiler[1..]).current_dir(&folder.0).env("CGO_ENABLED", "0");
    let (code, _, errors) = finish(&mut command, "");
    assert_eq!(code, 0, "{errors}");
    folder
}

/// Runs each seed twice. If the test runs as root, an ordinary user makes the second run.
fn assert_repeats(name: &str, compiler: &[&str], program: &[&str]) {
    const NOBODY: u32 = 65_534;
    let seeds = schism_test_scale::by_scale(3, 10, 100);
    let folder = build(name, compiler);
    // That user may not be able to reach the original.
    let schism = folder.0.join("schism");
    assert_eq!(finish(Command::new("cp").arg(SCHISM).arg(&schism), "").0, 0);
    let is_root = schism.metadata().expect("it was copied").uid() == 0;
    let mut outputs = BTreeSet::new();
    for seed in 1..=seeds {
        let mut command = Command::new(&schism);
        command
            .args(["run", "--seed", &seed.to_string(), "--"])
            .args(program)
            .current_dir(&folder.0);
        command.env("PATH", "/usr/bin:/bin");
        let first = finish(&mut command, "");
        assert!(first.0 == 0 && first.1.ends_with("done\n"), "seed {seed}: {first:?}");
        if is_root {
            command.uid(NOBODY).gid(NOBODY);
        }
        assert_eq!(finish(&mut command, ""), first, "seed {seed}");
        outputs.insert(first.1);
    }
    assert!(outputs.len() > seeds / 2, "the seed must matter: {outputs:?}");
}

#[test]
fn a_c_program_repeats() {
    assert_repeats("run-c", &["cc", "-pthread", "tour.c", "-o", "tour"], &["./tour"]);
}

#[test]
#[ignore = "needs python3"]
fn a_python_program_repeats() {
    assert_repeats("run-python", &["true"], &["python3", "tour.py"]);
}

#[test]
#[ignore = "needs go"]
fn soak_a_go_program_repeats() {
    assert_repeats("run-go", &["go", "build", "tour.go"], &["./tour"]);
}

#[test]
#[ignore = "needs node"]
fn soak_a_node_program_repeats() {
    assert_repeats("run-node", &["true"], &["node", "tour.js"]);
}

#[test]
#[ignore = "needs a JDK"]
fn soak_a_java_program_repeats() {
    assert_repeats("run-java", &["javac", "Tour.java"], &["java", "Tour"]);
}

#[test]
#[ignore = "needs gdb"]
fn gdb_stops_at_a_virtual_time_at_a_breakpoint_and_at_a_crash() {
    let folder = Folder::new("run-gdb");
    let source = "#include <unistd.h>\nint turns;\nvoid tick(void) { turns++; }\n\
                  int main(void) { while (turns < 9) { sleep(1); tick(); } return *(volatile int *)0; }\n";
    folder.file("ticks.c", source);
    let commands =
        "print turns\nbreak tick\ncontinue\ncontinue\nprint turns\ndelete\ncontinue\nbacktrace\n";
    let mut compiler = Command::new("cc");
    assert_eq!(finish(compiler.args(["-g", "ticks.c"]).current_dir(&folder.0), "").0, 0);
    let mut command = Command::new(SCHISM);
    command.args(["run", "--gdb", "3.5", "./a.out"]).current_dir(&folder.0);
    let (code, output, errors) =
        finish(command.env("SCHISM_GDB_COMMANDS", folder.file("commands", commands)), "");
    for expected in
        ["$1 = 3", "Breakpoint 1, tick ()", "$2 = 4", "SIGSEGV", "in main () at ticks.c:4"]
    {
        assert!(output.contains(expected), "{expected}: {output} {errors}");
    }
    assert_eq!(code, 139);
}
