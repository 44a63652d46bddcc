//! Opens the runs of programs in gdb, as core files and as packet captures.

use crate::support::Folder;
use std::path::Path;
use std::process::Command;

const SCHISM: &str = env!("CARGO_BIN_EXE_schism");
const HOW_TO: &str = include_str!("../../../../docs/howto/debugging.md");
/// The setup takes over a second, so the nodes' clocks differ from that of the report.
const TARGET: &str = "survives = 'crashes partitions'\nsettle = '2s'\n[roles.app]\nnodes = 2\nhealth = 'sleep 0.1'\n";
const HEADER: &str = "# target my.toml\n# time virtual\n";
const BUILD: &str = "cc -g -shared -fPIC -o libtwice.so library.c
    cc -g -pthread -o ticker ticker.c -L. -ltwice -Wl,-rpath,'$ORIGIN'";

/// Runs a script that finds `schism` in its `PATH`. Returns the exit code, and both streams together.
fn shell(folder: &Folder, script: &str) -> (i32, String) {
    let directory = Path::new(SCHISM).parent().expect("it is a file");
    let mut command = Command::new("sh");
    command.args(["-c", &format!("exec 2>&1; PATH=$0:$PATH\n{script}")]).arg(directory);
    command.current_dir(&folder.0).env_remove("CARGO_TARGET_DIR").env("SCHISM_VERBOSE", "1");
    let output = command.env("SCHISM_GDB_COMMANDS", "commands").output().expect("sh runs");
    (output.status.code().unwrap_or(-1), String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The script must print the `expected` texts in this order.
#[track_caller]
fn assert_prints(folder: &Folder, script: &str, code: i32, expected: &[&str]) {
    let (actual, output) = shell(folder, script);
    let mut rest = output.as_str();
    for text in expected {
        let Some((_, after)) = rest.split_once(text) else { panic!("no `{text}` in:\n{output}") };
        rest = after;
    }
    assert_eq!(actual, code, "{output}");
}

/// Each pair has commands of gdb, separated by `;`, and a text that they print.
#[track_caller]
fn assert_session(folder: &Folder, options: &str, session: &[(&str, &str)]) {
    let (commands, expected): (Vec<&str>, Vec<&str>) = session.iter().copied().unzip();
    folder.file("commands", &commands.join(";").replace(';', "\n"));
    assert_prints(folder, &format!("schism inspect steps --gdb {options}"), 0, &expected);
}

fn ticker(test: &str, schedule: &str) -> Folder {
    let folder = Folder::new(test);
    folder.file("ticker.c", include_str!("debugging/ticker.c"));
    folder.file("library.c", include_str!("debugging/library.c"));
    folder.file("my.toml", &format!("{TARGET}start = '{{here}}/ticker'"));
    folder.file("steps", &format!("{HEADER}{schedule}"));
    assert_prints(&folder, BUILD, 0, &[]);
    folder
}

fn code_blocks(language: &str) -> impl Iterator<Item = &'static str> {
    HOW_TO.split("```").filter_map(move |block| block.strip_prefix(language)).map(str::trim)
}

#[test]
#[ignore = "needs cc, gdb and tshark"]
fn the_how_to_reaches_the_corrupting_line_in_five_commands() {
    let folder = Folder::new("debugging-how-to");
    folder.file("server.c", include_str!("../../../../docs/howto/overflow/server.c"));
    folder.file("server.toml", include_str!("../../../../docs/howto/overflow/server.toml"));
    let [script, commands] = ["sh", "gdb"].map(|it| code_blocks(it).next().expect("it has one"));
    assert_eq!(script.lines().chain(commands.lines()).count(), 5);
    folder.file("commands", commands);
    let mut expected = vec!["  debug     schism inspect --gdb proptest-regressions/", "by SIGSEGV"];
    expected.extend(code_blocks("text"));
    assert_prints(&folder, &script.replace(" check ", " check --seed 1 --jobs 1 "), 0, &expected);

    let script = "schism inspect proptest-regressions/*/*.schedule --pcap packets
        tshark -r packets -o tcp.check_checksum:true -z expert,warn";
    let (_, packets) = shell(&folder, script);
    assert!(["[SYN, ACK]", "PUT /k", "200 OK"].iter().all(|it| packets.contains(it)), "{packets}");
    let complaints = ["Errors (", "not captured", "unseen", "Retransmission", "Out-Of-Order"];
    assert!(!complaints.iter().any(|it| packets.contains(it)), "{packets}");
}

#[test]
#[ignore = "needs cc and gdb"]
fn gdb_runs_a_crashed_child_backwards_and_forwards() {
    let folder = ticker("debugging-motions", "nodes 2 quiet linger 9s");
    let session = [
        ("frame", "*pointer = 1;"),
        ("printf \"<%d %d %d>\", own, in_library, errno", "<10 5 42>"),
        ("thread 2;printf \"<%d>\", own;thread 1", "<0>"),
        ("printf \"<%d>\", twice(21)", "<42>"),
        ("watch pointer;reverse-continue;backtrace", "in overwrite ()"),
        ("delete;break twice;reverse-continue", "twice (number=3) at library.c:5"),
        ("reverse-continue", "twice (number=2)"),
        ("delete;reverse-finish", "tick (half=0.5)"),
        ("reverse-next;reverse-next", "ticks++;"),
        ("print $xmm0.v2_double[0]", "= 0.5"),
        ("next;next", "constant = 7;"),
        ("set can-use-hw-watchpoints 0;watch ticks;continue", "Old value = 2\nNew value = 3"),
        ("reverse-continue", "Old value = 3\nNew value = 2"),
        // Later writes store the same value.
        ("delete;watch constant;reverse-continue;printf \"<%d>\", ticks", "<1>"),
        ("delete;reverse-continue", "No more reverse-execution history"),
        ("break twice if number == 4;continue", "twice (number=4)"),
        ("delete;set var ticks = 0;continue", "behaves differently"),
        ("rwatch pointer;continue", "Value = (int *) 0x0"),
        ("delete;continue", "received signal SIGSEGV"),
    ];
    assert_session(&folder, "", &session);
}

#[test]
#[ignore = "needs cc and gdb"]
fn logs_and_debuggers_use_the_clock_of_the_report() {
    let schedule = "nodes 2 quiet linger 9s survives crashes; @2200ms crash n1; @2500ms restart n1";
    let folder = ticker("debugging-moments", schedule);
    let (_, report) = shell(&folder, "schism replay steps --log");
    let (_, output) = report.split_once("Output of n1:\n").expect("it has printed");
    assert!(output.trim_start().starts_with('-'), "{output}");
    let time = output.lines().find_map(|line| line.trim().strip_suffix(" s  tick 3"));
    let time: f64 = time.and_then(|time| time.parse().ok()).expect("the line has a time");
    assert_session(
        &folder,
        "--node n1 --at 2.1s",
        &[("watch ticks;reverse-continue;monitor when", &format!("\nat {time:.3} s"))],
    );
    // The last one is in the next incarnation.
    for (at, ticks) in [(time - 0.001, 2), (time, 3), (3.0, 0)] {
        let options = format!("--node n1 --at {at:.3}s");
        assert_session(&folder, &options, &[("p ticks", &format!("$1 = {ticks}"))]);
    }
    assert_prints(&folder, "SCHISM_GDB=n1@4s schism replay steps", 1, &["$1 = 1", "FAILED"]);
    assert_prints(&folder, "SCHISM_GDB=n2 schism replay steps", 1, &["$1 = 5", "FAILED"]);
    let script = "schism inspect steps --gdb --node n1 --at 2.4s";
    assert_prints(&folder, script, 0, &["app-1 is down", "$1 = 3"]);
    let (_, output) = shell(&folder, "schism inspect steps --core core");
    assert!(output.contains("app-2 is ") && output.contains("by SIGSEGV"), "{output}");
    let parent = output.split("  other ").nth(1).and_then(|it| it.split_whitespace().next());
    let options = format!("--at 3s --process {}", parent.expect("it is listed"));
    assert_session(&folder, &options, &[("backtrace", "in main () at ticker.c:40")]);
}

#[test]
#[ignore = "needs cc"]
fn a_debugger_that_cannot_start_is_an_error() {
    let folder = ticker("debugging-errors", "nodes 2 quiet linger 10ms");
    folder.file("commands", "");
    folder.file("broken/gdb", "#!/bin/sh\nexit 7");
    for (script, code, error) in [
        ("schism inspect steps --gdb --node n7", 2, "n7"),
        ("schism inspect steps --gdb --node n1,n2", 2, "need a single --node: app-1 or app-2"),
        ("schism inspect steps --gdb --process nobody", 2, "no process is `nobody`"),
        ("schism inspect steps --gdb --at 99s", 2, "the run ends at"),
        ("SCHISM_GDB=n7@1s schism replay steps", 3, "SCHISM_GDB is `n7@1s`"),
        (
            "sed -i 's,{here}/ticker,sleep 99,' my.toml; SCHISM_GDB=n1 schism replay steps",
            0,
            "this run does not fail",
        ),
        ("PATH=$0 schism run --gdb 0 ./ticker", 2, "gdb is not installed"),
        (
            "chmod +x broken/gdb; PATH=$0:broken schism run --gdb 0 ./ticker",
            2,
            "before it connected",
        ),
    ] {
        assert_prints(&folder, script, code, &[error]);
    }
}

#[test]
#[ignore = "needs cc and gdb"]
fn libraries_have_symbols_in_sessions_and_core_files_also_in_a_container() {
    let folder = ticker("debugging-symbols", "nodes 2 quiet linger 9s");
    for is_container in [false, true] {
        if is_container {
            folder.file("my.toml", &format!("{TARGET}image = 'small:1'\nstart = '/app/ticker'"));
            let image = include_str!("systems/small_image.sh");
            let script = format!("mkdir -p root/app; mv ticker libtwice.so root/app\n{image}");
            assert_prints(&folder, &script, 0, &[]);
        }
        let session = [("info line twice", "\"library.c\""), ("p in_library", "$1 = 5")];
        assert_session(&folder, "--core core", &session);
        let program = if is_container { "core.files/app/ticker" } else { "ticker" };
        let script = format!(
            "gdb --batch {program} core -ex 'info line twice' -ex 'p ticks' -ex 'thread apply all bt'"
        );
        let expected = ["SIGSEGV", "*pointer = 1;", "\"library.c\"", "$1 = 5", "in main ()"];
        assert_prints(&folder, &script, 0, &expected);
    }
}

#[test]
#[ignore = "needs cc and tshark"]
fn a_capture_marks_faults_and_lost_packets() {
    let schedule =
        "nodes 2 quiet linger 9s survives partitions; @1200ms cut n1 -> n2; @2200ms heal";
    let folder = ticker("debugging-packets", schedule);
    let script = "schism inspect steps --pcap packets --at 3.2s 2>/dev/null
        tshark -r packets -Y 'frame.time_relative > 1.1' -T fields -e frame.time_relative -e ip.src -e frame.comment 2>/dev/null";
    let (_, output) = shell(&folder, script);
    let rows: Vec<(&str, &str)> = output.lines().filter_map(|it| it.split_once('\t')).collect();
    let expected = [
        "0.0.0.0\tfault: step 1: @1200ms cut app-1 -> app-2",
        "198.18.0.1\tlost: cut off",
        "0.0.0.0\tfault: step 2: @2200ms heal",
        "198.18.0.1\t",
    ];
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.1)), expected, "{output}");
    assert_eq!(rows[0].0, "1.200000000");
}

#[test]
#[ignore = "needs cc and gdb"]
fn a_watchpoint_names_another_process_that_writes_to_shared_memory() {
    let folder = Folder::new("debugging-shared");
    let source = "#include <sys/mman.h>\n#include <unistd.h>\nint *shared;\nint main(void) {
        shared = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
        if (fork()) sleep(2); else sleep(1), *shared = 4;\n}";
    folder.file("shared.c", source);
    folder.file("commands", "watch -l *shared\nreverse-continue\ncontinue\ncontinue\nmonitor when");
    let other = "another process makes this write";
    let expected = [other, "New value = 0", other, "New value = 4", "at 2.000 s, before it exits"];
    assert_prints(&folder, "cc -g shared.c; schism run --gdb 1.5 ./a.out", 0, &expected);
}

#[test]
fn a_limit_on_file_sizes_does_not_stop_a_fork() {
    let script = "ulimit -f 2000000; schism run -- sh -c 'echo piped | cat'";
    assert_prints(&Folder::new("debugging-limit"), script, 0, &["piped"]);
}

/// The program must sleep in a function `linger`, which `reader` must find in the file `core` of `$program`.
fn assert_core_opens((name, source): (&str, &str), [build, start, reader]: [&str; 3]) {
    let folder = Folder::new(&format!("debugging-{name}"));
    folder.file(name, source);
    folder.file("my.toml", &format!("{TARGET}start = '{start}'"));
    folder.file("steps", &format!("{HEADER}nodes 2 quiet"));
    let script = format!(
        "{build}; schism inspect steps --core core 2>&1 | tee printed
         program=$(sed -n 's/^  program  *//p' printed); {reader}"
    );
    assert_prints(&folder, &script, 0, &["  core ", "linger"]);
}

#[test]
#[ignore = "needs go and Delve"]
fn soak_delve_opens_a_core_file() {
    let source = "package main\nimport \"time\"\nfunc linger() { time.Sleep(time.Hour) }\nfunc main() { linger() }";
    let reader = "echo 'goroutines -t' | dlv core --allow-non-terminal-interactive --check-go-version=false $program core";
    assert_core_opens(("idle.go", source), ["go build idle.go", "{here}/idle", reader]);
}

#[test]
#[ignore = "needs pystack"]
fn soak_pystack_opens_a_core_file() {
    let source = "import time\ndef linger() -> None: time.sleep(3600)\nlinger()";
    let commands = ["true", "/usr/bin/python3 {here}/idle.py", "pystack core core $program"];
    assert_core_opens(("idle.py", source), commands);
}

#[test]
#[ignore = "needs a JDK"]
fn soak_jhsdb_opens_a_core_file() {
    let source = "class Idle { static void linger() throws Exception { Thread.sleep(3600000); }
        public static void main(String[] words) throws Exception { linger(); } }";
    let commands =
        ["javac Idle.java", "java -cp {here} Idle", "jhsdb jstack --exe $program --core core"];
    assert_core_opens(("Idle.java", source), commands);
}
