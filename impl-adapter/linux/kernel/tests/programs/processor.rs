//! Runs the parts of `processor.c`: what a program does between its calls must repeat, too.

use super::{Run, compile, finish, shell};
use schism_linux_kernel::{
    Boot, Command, Ending, Limits, Machine, count_exhaustions, find_difference,
};
use schism_linux_types::FOLDER;
use std::cell::Cell;
use std::io::Write;

/// Runs a part with each seed.
fn simulate_part<const N: usize>(part: &str, limits: Limits, seeds: [u64; N]) -> [Run; N] {
    let (_folder, program) = compile("processor.c", "-pie");
    let command =
        Command { arguments: vec![program.into(), part.into()], directory: FOLDER.into() };
    seeds.map(|seed| {
        let boot = Boot { node: 1, seed, limits, ..Boot::default() };
        finish(Machine::start_command(&boot, &command).unwrap())
    })
}

fn short_computing() -> Limits {
    Limits { computing: 100_000_000, ..Limits::default() }
}

#[test]
fn the_random_numbers_of_the_processor_follow_the_seed() {
    let [one, same, other] =
        simulate_part("random", Limits::default(), [1, 1, 2]).map(|run| run.lines);
    let fixed = if cfg!(target_arch = "x86_64") { "1 0 ffffffffffff f0c70f" } else { "1 d53b2400" };
    assert_eq!(one[0], fixed);
    assert_eq!(one, same);
    assert_ne!(one, other);
}

#[test]
fn a_loop_that_counts_while_it_waits_makes_the_same_rounds_in_each_run() {
    let [first, second] = simulate_part("waits", short_computing(), [1, 1]);
    assert_eq!((first.ending, first.lines.len()), (Some(Ending::Status(0)), 1), "{first:?}");
    assert_eq!(first.lines, second.lines);
}

#[test]
fn a_loop_that_nobody_ends_is_named() {
    let [run] = simulate_part("endless", short_computing(), [1]);
    assert!(run.unsupported[0].ends_with("in `count_until_done` of `probe`"), "{run:?}");
}

#[test]
fn a_loop_that_watches_the_clock_makes_as_many_rounds_as_its_instructions_allow() {
    let [run] = simulate_part("timed", Limits::default(), [1]);
    // 20 ms have room for 3,300, and the first 1,024 take no time.
    assert!((2_500..5_000).contains(&run.lines[0].parse::<u32>().unwrap()), "{run:?}");
}

#[test]
fn a_benchmark_with_long_rounds_takes_time_on_each_clock() {
    for part in ["benchmark", "cpu-benchmark", "counter-benchmark"] {
        let [run] = simulate_part(part, Limits::default(), [1]);
        // 50 rounds fit, and a few take no time while the kind of count changes.
        assert!((50..60).contains(&run.lines[0].parse::<u32>().unwrap()), "{part}: {run:?}");
    }
}

#[test]
fn a_loop_that_times_itself_ends_when_its_instructions_have_taken_the_time() {
    // At three instructions in a nanosecond, 50 µs are 75,000 iterations.
    for (part, power) in [
        ("timed-50us", 11),
        ("timed-between-calls", 11),
        ("timed-by-counter", 11),
        ("timed-100ms", 18),
    ] {
        let [run] = simulate_part(part, Limits::default(), [1]);
        assert_eq!(run.lines, [3_u64.pow(power).to_string()], "{part}: {run:?}");
    }
    let [run] = simulate_part("extrapolates", Limits::default(), [1]);
    assert!((14_000..20_000).contains(&run.lines[0].parse::<u32>().unwrap()), "{run:?}");
}

#[test]
fn counted_instructions_have_their_native_results() {
    let (_folder, program) = compile("processor.c", "-pie");
    let native = std::process::Command::new(program).arg("varied").output().unwrap().stdout;
    let [run] = simulate_part("varied", Limits::default(), [1]);
    assert_eq!(String::from_utf8(native).unwrap().lines().next(), Some(&*run.lines[0]));
    assert!(run.lines[1].parse::<u32>().unwrap() > 2_000, "nothing was counted: {run:?}");
}

#[test]
fn counted_instructions_follow_the_changes_of_their_code() {
    let [run] = simulate_part("rewrites", Limits::default(), [1]);
    assert_eq!(run.lines, ["0 wrong results"], "{run:?}");
}

#[test]
#[cfg(target_arch = "x86_64")]
fn threads_that_share_the_trap_of_cpuid_can_still_use_it() {
    let features = || std::arch::x86_64::__cpuid(1).ecx;
    let before = features();
    schism_linux_trap::share_traps(true);
    let inherited = std::thread::scope(|scope| scope.spawn(features).join().unwrap());
    assert_eq!([features(), inherited], [before; 2]);
}

#[test]
fn a_thread_that_shares_the_trap_of_rdtsc_can_read_it_and_start_processes() {
    schism_linux_trap::allow_counter_traps();
    schism_linux_trap::share_traps(true);
    let mut pipe = schism_linux_trap::MachinePipe(tempfile::tempfile().unwrap());
    pipe.write_all(b"request").unwrap();
    // The vDSO reads the counter.
    assert!(std::time::UNIX_EPOCH.elapsed().is_ok());
    pipe.write_all(b"request").unwrap();
    assert!(std::process::Command::new("true").status().unwrap().success());
    schism_linux_trap::share_traps(false);
}

#[test]
fn a_process_that_uses_up_the_memory_is_killed() {
    let earlier = count_exhaustions();
    let [run] = simulate_part("grows", Limits { memory: 64 << 20, ..Limits::default() }, [1]);
    assert_eq!(run.lines, ["ERROR out of memory: the machine has 64 MiB, so `probe` is killed"]);
    assert_eq!(run.ending, Some(Ending::Signal(9)));
    assert!(count_exhaustions() > earlier);
    let [run] = simulate_part("grows", Limits { memory: 160 << 20, ..Limits::default() }, [1]);
    assert_eq!(run.ending, Some(Ending::Status(0)));
}

#[test]
fn a_difference_between_two_runs_is_traced_to_the_file_that_has_changed() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let read = || drop(shell(&format!("read line < {}; echo $line", file.path().display())));
    assert_eq!(find_difference(&read), None);
    let length = Cell::new(0);
    let found = find_difference(&|| {
        std::fs::write(&file, "a".repeat(length.replace(1))).unwrap();
        read();
    });
    let found = found.unwrap();
    assert!(found.contains("in one it called `read(0x0, "), "{found}");
    assert!(found.ends_with(&format!("`{}` keeps changing", file.path().display())), "{found}");
}
