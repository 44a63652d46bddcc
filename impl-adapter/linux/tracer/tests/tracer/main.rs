//! Runs real programs under the tracer, and checks what they see and what a power loss leaves.
#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![expect(clippy::disallowed_methods, reason = "the programs run in real time")]

use schism_files_core::CallError;
use schism_files_tracer::{CallFault, Damage, PowerLoss, TracedFolder, TracedProgram};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

static PROBE: LazyLock<String> = LazyLock::new(|| compile("probe"));

/// Compiles a program with `cc`, which Rust needs for linking anyway.
fn compile(name: &str) -> String {
    let program = format!("{}/{name}", env!("CARGO_TARGET_TMPDIR"));
    let new = format!("{program}-{}", std::process::id());
    let source = format!("{}/tests/tracer/{name}.c", env!("CARGO_MANIFEST_DIR"));
    let status =
        Command::new("cc").args([&source, "-w", "-o", &new, "-pthread", "-lrt", "-ldl"]).status();
    assert!(status.expect("there is a C compiler").success());
    fs::rename(new, &program).expect("it was written");
    program
}

fn wait_until(condition: &dyn Fn() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < Duration::from_secs(60), "the program hangs");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// A traced folder `data`, whose file `f` contains `old`.
struct Machine {
    parent: tempfile::TempDir,
    disk: TracedFolder,
}

impl Machine {
    fn new(fault: Option<CallFault>) -> Machine {
        let parent = tempfile::tempdir().expect("there is room");
        fs::create_dir(parent.path().join("data")).expect("there is room");
        fs::write(parent.path().join("data/f"), "old").expect("there is room");
        let disk =
            TracedFolder::new(parent.path().join("data"), fault.is_some()).expect("this is Linux");
        fault.into_iter().for_each(|fault| disk.begin_fault(0, fault));
        Machine { parent, disk }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.parent.path().join(name)
    }

    /// The beginning of a file, which is empty if the file is missing.
    fn read(&self, name: &str) -> String {
        let mut text = String::new();
        if let Ok(file) = File::open(self.path(name)) {
            file.take(1 << 16).read_to_string(&mut text).expect("it is text");
        }
        text
    }

    fn command(&self, words: &[&str]) -> Command {
        let output = File::create(self.path("output")).expect("there is room");
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).current_dir(&self.parent);
        command.stdout(output.try_clone().expect("it is open")).stderr(output);
        command
    }

    fn start(&self, words: &[&str]) -> TracedProgram {
        self.disk.spawn(self.command(words), &Command::spawn).expect("it starts")
    }

    fn run(&self, words: &[&str]) -> (Option<i32>, String) {
        let program = self.start(words);
        wait_until(&|| program.exit_status().is_some());
        (program.exit_status().and_then(|status| status.code()), self.read("output"))
    }

    fn run_untraced(&self, words: &[&str]) -> (Option<i32>, String) {
        (self.command(words).status().expect("it starts").code(), self.read("output"))
    }

    fn shell(&self, script: &str) {
        assert_eq!(self.run(&["sh", "-ec", script]), (Some(0), String::new()));
    }

    #[track_caller]
    fn assert_inconclusive(&self, expected: &str) {
        let result = self.disk.lose_power(0).expect("the folder can be read");
        assert!(
            matches!(&result, PowerLoss::Inconclusive(reason) if reason.starts_with(expected)),
            "{result:?}"
        );
        assert_eq!(self.read("data/f"), "NEW");
    }

    #[track_caller]
    fn lose_power(&self, kept_percent: u8) -> Vec<String> {
        match self.disk.lose_power(kept_percent).expect("the folder can be written") {
            PowerLoss::Lost(calls) => calls,
            PowerLoss::Inconclusive(reason) => panic!("{reason}"),
        }
    }
}

#[test]
fn each_way_of_writing_runs_unchanged_and_is_durable_only_if_it_syncs() {
    let durable = "fsync dsync append pwritev2 dup fork exec exec-stdout fallocate msync mprotect fopen \
        fdopen dprintf rename mkstemp tmpfile copy_file_range sendfile splice syscall-fsync aio_fsync \
        dsync-truncated renamed-fsync renamed-osync renamed-longer created-fdatasync";
    let unsynced = "nosync msync-async msync-other-page dsync-other-page fopen-unsynced \
        rename-nodirsync reused-descriptor sync_file_range renamed-fdatasync renamed-dsync renamed-unsynced";
    let no_write =
        "fopen-many pthread_exit cancel-sleep cancel-read blocked-cputime blocked-dlopen";
    for (modes, expected) in
        [(durable, "NEW"), (unsynced, "old"), (no_write, "old"), ("opendir-twice", "")]
    {
        for mode in modes.split(' ') {
            let machine = Machine::new(None);
            assert_eq!(machine.run(&[&PROBE, mode]), (Some(0), String::new()), "{mode}");
            let lost = machine.lose_power(0);
            assert_eq!(machine.read("data/f").split('\0').next(), Some(expected), "{mode}");
            let is_named = lost.iter().any(|call| call.starts_with("`f`"));
            assert_eq!(is_named, modes == unsynced, "{mode}: {lost:?}");
        }
    }
}

#[test]
fn a_loss_names_the_file_and_the_call() {
    for (mode, fault, expected) in [
        ("dsync-other-page", None, "`write` of bytes 0..3 was never synced"),
        ("msync-async", None, "a change through `mmap` was never synced"),
        (
            "rename-nodirsync",
            None,
            "a change through `rename` was never followed by a sync of the directory",
        ),
        (
            "dsync",
            Some(CallFault::Lies),
            "`write` of bytes 0..3 was lost, because the disk ignored a sync",
        ),
    ] {
        let machine = Machine::new(fault);
        machine.run(&[&PROBE, mode]);
        assert_eq!(machine.lose_power(0)[0], format!("`f`: {expected}"));
    }
}

#[test]
fn an_incomplete_record_takes_nothing_away() {
    let machine = Machine::new(None);
    machine.shell("true");
    fs::write(machine.path("data/f"), "NEW").expect("there is room");
    machine.assert_inconclusive("`f` differs from the record");
}

#[test]
#[ignore = "needs io_uring, which containers often refuse"]
fn a_ring_leaves_a_doubt_only_if_it_may_sync_a_file() {
    for mode in ["uring-fsync", "uring-polled", "uring-pipe"] {
        let machine = Machine::new(None);
        assert_eq!(machine.run(&[&PROBE, mode]), (Some(0), String::new()), "{mode}");
        if mode == "uring-pipe" {
            machine.lose_power(0);
            assert_eq!(machine.read("data/f"), "old");
        } else {
            machine
                .assert_inconclusive("`f` seems unsynced, but the program calls `io_uring_setup`");
        }
    }
}

/// A file `f` of three pages of `-`, to which this script writes without a sync.
fn after_writing(script: &str) -> Machine {
    let machine = Machine::new(None);
    fs::write(machine.path("data/f"), "-".repeat(12_288)).expect("there is room");
    fs::write(machine.path("new"), "+".repeat(12_288)).expect("there is room");
    machine.shell(&script.replace("dd", "dd status=none conv=notrunc if=new of=data/f count=1"));
    machine
}

/// The runs of equal characters, as in `512+ 100-`.
fn runs(text: &str) -> String {
    let runs = text.as_bytes().chunk_by(|one, other| one == other);
    runs.map(|run| format!("{}{}", run.len(), run[0] as char)).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_large_write_tears_but_a_sector_does_not() {
    for (script, percent, expected) in [
        ("dd bs=12k seek=1", 70, "12288- 8192+"),
        ("dd bs=12k", 70, "8192+ 4096-"),
        ("dd bs=12k", 10, "1024+ 11264-"),
        ("dd bs=512", 99, "12288-"),
        // Whole calls count as they always did.
        ("dd bs=4 seek=3072; dd bs=12292 seek=1", 50, "12288- 4+"),
        ("dd bs=4; truncate -s 1 data/f", 99, "4+ 12284-"),
    ] {
        let machine = after_writing(script);
        machine.lose_power(percent);
        assert_eq!(runs(&machine.read("data/f")), expected, "{script}");
    }
    let lost = after_writing("dd bs=12k seek=1").lose_power(70);
    let kept = "unsynced data reached the disk in bytes 12288..20480, but not in 20480..24576";
    assert_eq!(lost, [format!("`f`: `write` of bytes 12288..24576 was never synced; {kept}")]);
}

#[test]
fn pages_reach_the_disk_in_any_order_but_a_file_grows_only_with_its_data() {
    for (script, lost_page, expected) in [
        ("dd bs=4k seek=2; dd bs=5", 1, "5+ 12283-"),
        ("dd bs=12k", 1, "4096+ 4096- 4096+"),
        ("dd bs=12k seek=1; dd bs=5", 1, "5+ 12283-"),
        ("dd bs=12k seek=1", 1, "12288- 4096+"),
        ("dd bs=12k; sync data/f", 0, "12288+"),
    ] {
        let machine = after_writing(script);
        let loss = machine.disk.lose_power_keeping_pages(&|page| page != lost_page, false);
        assert!(matches!(loss, Ok(PowerLoss::Lost(_))), "{loss:?}");
        assert_eq!(runs(&machine.read("data/f")), expected, "{script}");
    }
}

/// The first four results were measured on ext4 and XFS.
#[test]
fn only_an_unsynced_cut_inside_a_page_is_torn() {
    for (script, expected) in [
        ("truncate -s 5000 data/f", "5000- 3192\0 4096-"),
        ("truncate -s 5000 data/f; dd bs=100 seek=50", "5000- 100+ 3092\0 4096-"),
        ("truncate -s 5000 data/f; dd bs=5000 seek=1", "5000- 3192+ 4096-"),
        (
            "truncate -s 3000 data/f; sync data/f; truncate -s 1000 data/f; dd bs=100 seek=10",
            "1000- 100+ 1900\0",
        ),
        ("truncate -s 3000 data/f; sync data/f; truncate -s 1000 data/f; dd bs=5000", "3000+"),
        ("truncate -s 5000 data/f; dd bs=5", "5+ 4995- 3192\0 4096-"),
        ("truncate -s 4096 data/f; dd bs=4096 seek=1", "4096- 4096+"),
        ("truncate -s 5000 data/f; truncate -s 0 data/f; dd bs=100", "100+"),
        ("truncate -s 5000 data/f; sync data/f; dd bs=100 seek=50", "5000- 100+"),
    ] {
        let machine = after_writing(script);
        let loss = machine.disk.lose_power_tearing_truncations(true);
        assert!(matches!(loss, Ok(PowerLoss::Lost(_))), "{loss:?}");
        assert_eq!(runs(&machine.read("data/f")), expected, "{script}");
    }
}

#[test]
fn a_lost_new_page_can_leave_zeros() {
    let machine = after_writing("dd bs=12k seek=1");
    machine
        .disk
        .lose_power_keeping_pages(&|page| page != 1, true)
        .expect("the folder can be written");
    assert_eq!(runs(&machine.read("data/f")), "12288- 4096+ 4096\0 4096+");
}

#[test]
fn damage_hits_only_the_selected_files_and_names_its_place() {
    let machine = Machine::new(None);
    let is_log = |path: &Path| path == Path::new("log");
    machine.disk.begin_fault_in(0, CallFault::Tear, Box::new(is_log));
    machine.shell("printf NEW > data/f; printf abcd > data/log");
    for damage in [Damage::FlipBit(13), Damage::EmptyFile(0)] {
        assert!(machine.disk.damage_in(damage, &is_log).expect("the folder can be written"));
    }
    assert!(!machine.disk.damage_in(Damage::FlipBit(0), &is_log).expect("the folder can be read"));
    assert_eq!(machine.read("data/f"), "NEW");
    let expected = [
        "`log`: the write of bytes 0..4 left zeros from offset 2 on",
        "`log`: bit 5 of the byte at offset 1 was flipped",
        "`log`: bytes 0..4 were lost",
    ];
    assert_eq!(machine.disk.take_damages(), expected);
}

#[test]
fn a_restart_leaves_unsynced_data_unsynced() {
    for (after_restart, expected) in [("true", "old"), ("sync data/f", "old+"), ("sync", "old+")] {
        let machine = Machine::new(None);
        machine.shell("printf + >> data/f; chmod +x data/f");
        machine.shell(after_restart);
        machine.lose_power(0);
        assert_eq!(machine.read("data/f"), expected);
        machine.shell("test -x data/f");
    }
}

#[test]
fn random_calls_get_their_usual_results_and_the_record_rebuilds_the_folder() {
    let program = compile("random_calls");
    let seeds = schism_test_scale::by_scale(2, 20, 1_000);
    for seed in 1..=seeds {
        let (traced, plain) = (Machine::new(None), Machine::new(None));
        let words = [&program, &seed.to_string(), "200"];
        assert_eq!(traced.run(&words), plain.run_untraced(&words), "seed {seed}");
        // A restart would adopt a folder that differs, so the sync belongs to the same run.
        let rebuilt = Machine::new(None);
        rebuilt.shell(&format!("'{program}' {seed} 200 > /dev/null; sync; echo > data/lost"));
        assert_eq!(rebuilt.lose_power(0).len(), 1, "seed {seed}");
        let other = rebuilt.path("data").display().to_string();
        let difference = plain.run_untraced(&["diff", "-r", "--no-dereference", "data", &other]);
        assert_eq!(difference, (Some(0), String::new()), "seed {seed}");
        traced.lose_power(50);
        traced.run(&words);
        traced.lose_power(0);
    }
}

#[test]
fn the_record_is_complete_whenever_concurrent_writers_are_killed() {
    let script =
        "cd data; for n in 1 2 3; do while :; do echo $n >> f; echo $n > $n; done & done; wait";
    for _ in 0..20 {
        let machine = Machine::new(None);
        let program = machine.start(&["sh", "-c", script]);
        wait_until(&|| machine.read("data/f").len() > 50);
        drop(program);
        machine.lose_power(0);
        assert_eq!(machine.read("data/f"), "old");
    }
}

#[test]
fn a_stopped_program_stands_still_until_it_is_continued() {
    let machine = Machine::new(None);
    let program =
        machine.start(&["sh", "-c", "printf 1 > data/f; kill -STOP $$; printf 2 > data/f"]);
    wait_until(&|| machine.read("data/f") == "1");
    std::thread::sleep(Duration::from_millis(50));
    assert_eq!(machine.read("data/f"), "1");
    wait_until(&|| {
        machine.run_untraced(&["sh", "-c", &format!("kill -CONT {}", program.id())]);
        machine.read("data/f") == "2"
    });
}

#[test]
fn a_daemon_ends_with_its_program_and_a_missing_program_is_an_error() {
    let machine = Machine::new(None);
    let (_, id) = machine.run(&["sh", "-c", "setsid sleep 100 & printf $!"]);
    assert!(!Path::new(&format!("/proc/{id}/cwd")).exists());
    let error = machine.disk.spawn(machine.command(&["./missing"]), &Command::spawn).err();
    assert_eq!(error.map(|error| error.kind()), Some(std::io::ErrorKind::NotFound));
}

#[test]
fn each_fault_gives_its_error_and_leaves_its_data() {
    let always = |error| CallFault::Error(error, 100);
    for (fault, error, seen, durable) in [
        (CallFault::FailWrite(0), "Input/output", "old", "old"),
        (CallFault::FailWrite(25), "Input/output", "NEd", "old"),
        (CallFault::FailSync(25), "Input/output", "NEW DATA", "NEd"),
        (CallFault::Full(75), "No space", "NEW DA", "old"),
        (CallFault::Capacity(7), "No space", "old", "old"),
        (CallFault::Capacity(8), "", "NEW DATA", "NEW DATA"),
        (CallFault::Slow(Duration::from_millis(200)), "", "NEW DATA", "NEW DATA"),
        (CallFault::Lies, "", "NEW DATA", "old"),
        (CallFault::Tear, "", "NEW \0\0\0\0", "NEW \0\0\0\0"),
        (always(CallError::Denied), "Permission denied", "old", "old"),
        (always(CallError::Missing), "No such file", "old", "old"),
        (always(CallError::TooManyFiles), "Too many open files", "old", "old"),
        (always(CallError::ReadOnly), "Read-only", "old", "old"),
        (always(CallError::Locked), "temporarily unavailable", "old", "old"),
    ] {
        let machine = Machine::new(Some(fault));
        let (code, output) = machine.run(&[&PROBE, "checked"]);
        assert!(
            output.contains(error) && (code == Some(0)) == error.is_empty(),
            "{fault:?}: {output}"
        );
        assert_eq!(machine.disk.was_met(0), fault != CallFault::Capacity(8), "{fault:?}");
        assert_eq!(machine.read("data/f"), seen, "{fault:?}");
        machine.lose_power(0);
        assert_eq!(machine.read("data/f"), durable, "{fault:?}");
    }
}

#[test]
fn errors_come_at_their_rate_and_a_write_can_be_misdirected() {
    for (fault, expected) in [
        (CallFault::Error(CallError::Io, 25), "old234678"),
        (CallFault::Misdirect, "o1d\x002345678"),
    ] {
        let machine = Machine::new(Some(fault));
        machine.run(&["sh", "-c", "for n in 1 2 3 4 5 6 7 8; do env printf $n >> data/f; done"]);
        machine.lose_power(100);
        assert_eq!(machine.read("data/f"), expected);
    }
}

#[test]
fn a_slow_sync_makes_nothing_durable_before_it_ends() {
    let machine = Machine::new(Some(CallFault::Slow(Duration::from_secs(1_000))));
    let program = machine.start(&[&PROBE, "fsync"]);
    wait_until(&|| machine.disk.was_met(0));
    drop(program);
    machine.lose_power(0);
    assert_eq!(machine.read("data/f"), "old");
}

#[test]
fn damage_outlasts_a_power_loss() {
    for (damage, expected) in
        [(Damage::FlipBit(24 + 13), "NeW"), (Damage::EmptyFile(3), ""), (Damage::Revert, "old")]
    {
        let machine = Machine::new(None);
        machine.run(&[&PROBE, "fsync"]);
        assert!(machine.disk.damage(damage).expect("the folder can be written"));
        machine.lose_power(0);
        assert_eq!(machine.read("data/f"), expected);
    }
}
