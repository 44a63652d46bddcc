//! Ordinary programs lose their power.
#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]

use schism_files_core::WallClock;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

/// The latest build of the shared library. Cargo gives it a folder `HASH/out` beside that of this test.
fn library() -> PathBuf {
    let test = std::env::current_exe().expect("it is running");
    let units = fs::read_dir(test.ancestors().nth(3).expect("it is in the folder of its package"));
    let files = units
        .expect("it can be listed")
        .flatten()
        .map(|it| it.path().join("out/libschism_files_preload.so"));
    let built = files.filter_map(|file| Some((file.metadata().ok()?.modified().ok()?, file)));
    built.max().expect("it was built").1
}

/// A program's folder, and the journal beside it.
struct Machine(tempfile::TempDir);

impl Machine {
    fn new() -> Machine {
        let machine = Machine(tempfile::tempdir().expect("a folder can be created"));
        fs::create_dir(machine.folder()).expect("it can be created");
        machine
    }

    fn folder(&self) -> PathBuf {
        self.0.path().join("data")
    }

    /// A program that is recorded and starts in the folder.
    fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command.args(arguments).current_dir(self.folder());
        command.env("SCHISM_FILES_FOLDER", self.folder());
        command.env("SCHISM_FILES_JOURNAL", self.0.path().join("journal"));
        command.env("LD_PRELOAD", library());
        command
    }

    /// Runs a program, which must succeed.
    fn run(&self, program: &str, arguments: &[&str]) -> Output {
        let mut command = self.command(program, arguments);
        let output = command
            .stderr(Stdio::inherit())
            .output()
            .unwrap_or_else(|error| panic!("{program}: {error}"));
        assert!(output.status.success(), "{program}: {output:?}");
        output
    }

    fn cut_power(&self, keep: &str) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_cut-power"));
        command.arg(self.folder()).arg(self.0.path().join("journal")).arg(keep);
        let output = command.output().expect("it was built");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("it is text")
    }

    fn read(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.folder().join(name)).ok()
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn a_program_in_python_loses_what_it_did_not_sync() {
    let machine = Machine::new();
    fs::write(machine.folder().join("old"), "old").expect("it can be written");
    let program = "
import os, subprocess
with open('synced', 'w') as file:
    file.write('1'); file.flush(); os.fsync(file.fileno()); file.write('2')
with open('lost', 'w') as file: file.write('3')
subprocess.run(['sh', '-c', 'echo 4 > child'], check=True)
os.remove('old')
";
    machine.run("python3", &["-c", program]);
    assert!(machine.cut_power("--verify").starts_with("The journal explains all files"));
    machine.cut_power("nothing");
    let names = ["synced", "lost", "child", "old"];
    assert_eq!(
        names.map(|name| machine.read(name)),
        [Some("1"), None, None, Some("old")].map(|text| text.map(str::to_owned))
    );
}

#[test]
fn a_change_that_the_journal_lacks_is_named() {
    let machine = Machine::new();
    machine.run("true", &[]);
    fs::write(machine.folder().join("unseen"), "x").expect("it can be written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_cut-power"));
    let output = command.args(["data", "journal"]).current_dir(&machine.0).output();
    let errors = String::from_utf8(output.expect("it was built").stderr).expect("it is text");
    assert!(errors.contains("`data/unseen` differs from the journal"), "{errors}");
}

#[test]
fn each_way_of_writing_runs_unchanged_and_is_judged_right_or_not_at_all() {
    let probe = format!("{}/preloaded-probe", env!("CARGO_TARGET_TMPDIR"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../../linux/tracer/tests/tracer/probe.c");
    let compiled =
        Command::new("cc").args([source, "-w", "-o", &probe, "-pthread", "-lrt", "-ldl"]).status();
    assert!(compiled.expect("there is a C compiler").success());
    let durable = "fsync dsync append pwritev2 dup fork exec exec-stdout fallocate msync mprotect fopen \
        fdopen rename mkstemp tmpfile copy_file_range sendfile syscall-fsync aio_fsync dsync-truncated \
        renamed-fsync renamed-osync renamed-longer created-fdatasync";
    let lost = "nosync dsync-other-page rename-nodirsync reused-descriptor sync_file_range fopen-many \
        pthread_exit cancel-sleep cancel-read blocked-cputime blocked-dlopen renamed-fdatasync renamed-dsync \
        uring-pipe";
    let differs = "`data/f` differs from the journal";
    for (modes, content, doubt) in [
        (durable, "NEW", ""),
        (lost, "old", ""),
        ("opendir-twice", "", ""),
        ("dprintf fopen-unsynced msync-async msync-other-page", "old", differs),
        ("uring-fsync", "NEW", "`f` seems unsynced, but the program calls `io_uring_setup`"),
    ] {
        for mode in modes.split(' ') {
            let machine = Machine::new();
            fs::write(machine.folder().join("f"), "old").expect("there is room");
            let status = machine.command(&probe, &[mode]).current_dir(&machine.0).status();
            // Containers often refuse io_uring. Then the write is simply unsynced.
            let has_run = status.expect("it starts").success();
            assert!(has_run || mode.starts_with("uring"), "{mode}");
            let (content, doubt) = if has_run { (content, doubt) } else { ("old", "") };
            let mut command = Command::new(env!("CARGO_BIN_EXE_cut-power"));
            let output = command.args(["data", "journal"]).current_dir(&machine.0).output();
            let errors =
                String::from_utf8(output.expect("it was built").stderr).expect("it is text");
            assert!(
                errors.contains(doubt) && errors.is_empty() == doubt.is_empty(),
                "{mode}: {errors}"
            );
            let mut found = String::new();
            if let Ok(file) = fs::File::open(machine.folder().join("f")) {
                file.take(3).read_to_string(&mut found).expect("it is text");
            }
            assert_eq!(found, content, "{mode}");
        }
    }
}

/// Inserts a row after each power loss. Returns the rows that are there at the end.
fn insert_rows(pragma: &str) -> String {
    let machine = Machine::new();
    let sql = |sql: &str| machine.run("sqlite3", &["database", &format!("{pragma}; {sql}")]);
    sql("create table t(a);");
    assert!(machine.cut_power("--verify").starts_with("The journal explains all files"));
    for number in 1..10 {
        sql(&format!("insert into t values ({number});"));
        machine.cut_power("nothing");
    }
    let rows = sql("select group_concat(a) from t;").stdout;
    String::from_utf8(rows).expect("it is text").trim().to_owned()
}

#[test]
#[ignore = "needs real time and sqlite3"]
fn sqlite_keeps_its_transactions_as_documented() {
    let rows = insert_rows("pragma synchronous = extra");
    assert_eq!(rows, "1,2,3,4,5,6,7,8,9");
    // By default, SQLite does not sync the removal of its journal, and rolls back after a power
    // loss.
    assert_eq!(insert_rows("pragma synchronous = full"), "");
}

/// Writes numbers to a database and prints each one when it is committed.
const INSERT_FOREVER: &str = "
import sqlite3, threading, subprocess
database = sqlite3.connect('database', isolation_level=None)
database.execute('pragma journal_mode = wal')
database.execute('pragma synchronous = full')
database.execute('create table if not exists t(a integer primary key)')
def start_processes():
    while True: subprocess.run(['sh', '-c', 'echo x > other'])
threading.Thread(target=start_processes, daemon=True).start()
while True:
    row = database.execute('insert into t values (null)').lastrowid
    print(row, flush=True)
";

#[test]
#[ignore = "needs real time and python3"]
fn a_killed_program_keeps_what_it_acknowledged() {
    let machine = Machine::new();
    let mut acknowledged = 0;
    for round in 0..4 {
        let mut command = machine.command("python3", &["-c", INSERT_FOREVER]);
        let mut child = command.stdout(Stdio::piped()).spawn().expect("python3 is installed");
        let output = BufReader::new(child.stdout.take().expect("it is a pipe"));
        let mut rows = output.lines().map_while(|line| line.ok()?.parse::<u32>().ok());
        let first = rows.next().expect("it prints rows");
        // The program may have been killed between a commit and its acknowledgement.
        assert!([1, 2].contains(&(first - acknowledged)), "{first} after {acknowledged}");
        let before = rows.by_ref().nth(20 + round).expect("it prints rows");
        child.kill().expect("it runs");
        child.wait().expect("it was killed");
        acknowledged = rows.last().unwrap_or(before);
        machine.cut_power(&round.to_string());
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn programs_meet_faults() {
    let machine = Machine::new();
    let program = "
import errno, os, time
folder = '../journal.faults'
os.mkdir(folder)
def attempt(fault, act):
    path = folder + '/' + fault
    open(path, 'w').close()
    try: act()
    except OSError as error: print(errno.errorcode[error.errno], os.path.exists(path))
    if os.path.exists(path): os.remove(path)
file = os.open('a', os.O_CREAT | os.O_RDWR)
attempt('fail_write=50', lambda: os.write(file, b'1234'))
os.write(file, b'ab')
attempt('disk_full', lambda: os.write(file, b'1234'))
attempt('fail_reads', lambda: os.pread(file, 1, 0))
attempt('fail_sync=0', lambda: os.fsync(file))
began = time.monotonic()
attempt('sync_delay_ms=30', lambda: os.fsync(os.open('.', os.O_RDONLY)))
print(time.monotonic() - began >= 0.03)
open(folder + '/lying_syncs', 'w').close()
os.write(file, b'cd')
os.fsync(file)
";
    let output = machine.run("python3", &["-c", program]);
    let output = String::from_utf8(output.stdout).expect("it is text");
    assert_eq!(output, "EIO False\nENOSPC True\nEIO True\nEIO False\nTrue\n");
    assert_eq!(machine.read("a").as_deref(), Some("abcd"));
    machine.cut_power("nothing");
    assert_eq!(machine.read("a").as_deref(), Some(""));
}

#[test]
#[ignore = "needs real time and python3"]
fn a_program_sees_the_wall_clock_of_its_test() {
    let machine = Machine::new();
    let path = machine.0.path().join("clock");
    let hour = Duration::from_secs(3_600);
    let clock = WallClock { since: Duration::ZERO, shown: hour, percent: 100 };
    clock.write_to(&path).expect("there is room");
    let program = "
import threading, time
real = float(open('/proc/uptime').read().split()[0]) - time.monotonic()
print(round((time.time() - START) / 3600), abs(real) < 60)
# Waits take as long as the program asks for.
began = time.monotonic()
print(threading.Event().wait(0.01), time.monotonic() - began < 60)
";
    let now = std::fs::metadata(&path).and_then(|data| data.modified()).expect("it was written");
    let now = now.duration_since(std::time::UNIX_EPOCH).expect("it is later").as_secs();
    let program = program.replace("START", &now.to_string());
    let mut command = machine.command("python3", &["-c", &program]);
    let output = command.env("SCHISM_FILES_CLOCK", &path).output().expect("python3 is installed");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "1 True\nFalse True\n", "{output:?}");
}

#[test]
fn cut_power_tears_and_reorders_like_a_schedule() {
    for (keep, expected) in [("70%", *b"++-"), ("pages 1 3 of every 4", *b"+-+")] {
        let machine = Machine::new();
        fs::write(machine.folder().join("f"), [b'-'; 12_288]).expect("there is room");
        fs::write(machine.0.path().join("new"), [b'+'; 12_288]).expect("there is room");
        let words = ["if=new", "of=data/f", "bs=12k", "conv=notrunc", "status=none"];
        let status = machine.command("dd", &words).current_dir(&machine.0).status();
        assert!(status.expect("it starts").success());
        let mut command = Command::new(env!("CARGO_BIN_EXE_cut-power"));
        command.args(["data", "journal"]).args(keep.split(' ')).current_dir(&machine.0);
        assert!(command.output().expect("it was built").status.success());
        let left = fs::read(machine.folder().join("f")).expect("it exists");
        assert!(left == expected.map(|byte| [byte; 4_096]).concat(), "{keep}");
    }
}
