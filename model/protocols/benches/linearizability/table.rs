//! The rows of the benchmark: generates each history, and measures the CPU time that a verdict
//! takes.

use crate::hist_files;
use crate::histories::{
    ETCD_CLIENTS, HistoryShape, OBJECTS, flag, generate_history, generate_history_from, number,
    of_set, put_get, stale_read_after_open_writes, stale_store, store, swaps,
};
use cpu_time::ThreadTime;
use schism_history::history::{History, Outcome};
use schism_history::linearizability::{Finding, check};
use schism_history::seed::Seed;
use schism_history::spec::object::Object;
use schism_history::spec::{Spec, kv, map};
use schism_report::explain::format_number;
use std::fs;

/// Which rows are printed, and in which format.
struct Table<'a> {
    wanted: Option<&'a String>,
    markdown: bool,
}

const SIZES: [(u64, u64); 5] = [(3, 1_000), (3, 5_000), (5, 10_000), (5, 100_000), (5, 1_000_000)];
const MILLION: u64 = 1_000_000;

const fn history_shape(clients: u64, length: u64, bad: bool) -> HistoryShape {
    HistoryShape {
        clients,
        length,
        keys: 1,
        unanswered_one_in: 0,
        stale_read: bad,
        all_return_state: false,
    }
}

const HUNT: HistoryShape = HistoryShape {
    clients: 3,
    length: 200,
    keys: 4,
    unanswered_one_in: 20,
    stale_read: false,
    all_return_state: false,
};

/// Prints the rows whose names contain `wanted`, or all rows.
pub(super) fn print(wanted: Option<&String>, markdown: bool) {
    let table = Table { wanted, markdown };
    table.head();
    table.row("a search's store, put and get", || {
        generate_history::<kv::PutGet>(&HUNT, put_get, kv::Answer)
    });
    table.row("a search's map, all operations", || {
        generate_history::<map::Map>(&HUNT, swaps, map::Ret::Value)
    });
    for open in [20, 60] {
        table.row(&format!("{open} writes without an end, then a stale read"), || {
            stale_read_after_open_writes(open)
        });
    }
    for (clients, length) in SIZES {
        table.row_pair(&format!("register, unique values, {clients} clients"), |bad| {
            generate_history::<kv::PutGet>(
                &history_shape(clients, length, bad),
                put_get,
                kv::Answer,
            )
        });
    }
    table.row_pair("1,000 registers, unique values, 8 clients", |bad| {
        let shape = HistoryShape { keys: 1_000, ..history_shape(8, MILLION, bad) };
        generate_history::<kv::PutGet>(&shape, put_get, kv::Answer)
    });
    table.row_pair("register, 5 values, swaps, 5 clients", |bad| {
        generate_history::<map::Map>(&history_shape(5, MILLION, bad), swaps, map::Ret::Value)
    });
    table.row_pair("set, unique values, 5 clients", |bad| {
        generate_history::<Object>(&history_shape(5, MILLION, bad), of_set, flag)
    });
    for (name, any) in OBJECTS {
        table.row_pair(name, |bad| {
            generate_history::<Object>(
                &HistoryShape { all_return_state: true, ..history_shape(5, MILLION, bad) },
                any,
                number,
            )
        });
    }
    table.hundred_stores();
}

/// Writes the histories to files that other checkers can read.
pub(super) fn write(folder: &str) {
    let suffix = |bad| if bad { "-stale" } else { "" };
    for bad in [false, true] {
        for (clients, length) in SIZES {
            let history = generate_history::<kv::PutGet>(
                &history_shape(clients, length, bad),
                put_get,
                kv::Answer,
            );
            hist_files::write(
                folder,
                &format!("register-{clients}-{length}{}", suffix(bad)),
                &history,
            );
            let history = generate_history::<map::Map>(
                &history_shape(clients, length, bad),
                swaps,
                map::Ret::Value,
            );
            hist_files::write(
                folder,
                &format!("swaps-{clients}-{length}{}", suffix(bad)),
                &history,
            );
        }
    }
    let history =
        generate_history::<kv::PutGet>(&history_shape(5, MILLION, false), put_get, kv::Answer);
    hist_files::write_logs(folder, "formats", &history);
    let (_, queue) = OBJECTS[0];
    let history = generate_history::<Object>(
        &HistoryShape { all_return_state: true, ..history_shape(5, MILLION, false) },
        queue,
        number,
    );
    hist_files::write_rows(folder, "formats", &history);
    for open in [10, 20, 60] {
        hist_files::write(folder, &format!("unread-{open}"), &stale_read_after_open_writes(open));
    }
}

impl Table<'_> {
    fn head(&self) {
        if self.markdown {
            println!("| history | operations | verdict | time | memory |\n|---|---|---|---|---|");
        } else {
            println!(
                "{:60} {:>9} {:>16} {:>10} {:>6} {:>7}",
                "history", "ops", "verdict", "median", "ns/op", "MB"
            );
        }
    }

    fn wants(&self, name: &str) -> bool {
        self.wanted.is_none_or(|part| name.contains(part.as_str()))
    }

    /// Measures a linearizable history, and one with a stale read.
    fn row_pair<S: Spec>(&self, name: &str, history: impl Fn(bool) -> History<S>) {
        for bad in [false, true] {
            let suffix = if bad { ", one stale read" } else { "" };
            self.row(&format!("{name}{suffix}"), || history(bad));
        }
    }

    fn row<S: Spec>(&self, name: &str, history: impl Fn() -> History<S>) {
        if self.wants(name) {
            let history = history();
            let (verdict, median, megabytes) = measure_verdict(&history);
            self.print_row(name, history.operations.len(), verdict, median, megabytes);
        }
    }

    fn print_row(&self, name: &str, operations: usize, verdict: &str, median: f64, megabytes: u64) {
        let shown = shown(median);
        if self.markdown {
            let operations = format_number(operations as u64);
            let memory =
                if megabytes == 0 { "under 1 MB".to_owned() } else { format!("{megabytes} MB") };
            println!("| {name} | {operations} | {verdict} | {shown} | {memory} |");
        } else {
            let each = median * 1e9 / operations as f64;
            println!(
                "{name:60} {operations:>9} {verdict:>16} {shown:>10} {each:>6.0} {megabytes:>7}"
            );
        }
    }

    /// Measures a hundred histories, and prints the mean and the slowest.
    fn hundred_stores(&self) {
        let name = "etcd's store, 12 clients, 10 failures left pending";
        if !self.wants(name) {
            return;
        }
        let shape =
            HistoryShape { unanswered_one_in: 300, ..history_shape(ETCD_CLIENTS, 2_000, false) };
        let (mut slowest, mut all, mut unknown, mut open) = (0.0_f64, 0.0, 0, 0);
        let mut most = 0;
        let stale = || {
            let mut history = generate_history_from::<Object>(Seed(0), &shape, store, number);
            stale_store(&mut history);
            history
        };
        self.row(&format!("{name}, one stale read"), stale);
        for seed in 0..100 {
            let history = generate_history_from::<Object>(Seed(seed), &shape, store, number);
            open += history
                .operations
                .iter()
                .filter(|operation| operation.outcome == Outcome::Unknown)
                .count();
            let began = ThreadTime::now();
            let (finding, megabytes) = measure_memory(|| check(&history, 1 << 24));
            let seconds = began.elapsed().as_secs_f64();
            unknown += u32::from(finding != Finding::Linearizable);
            (slowest, all, most) = (slowest.max(seconds), all + seconds, most.max(megabytes));
        }
        let verdict = if unknown == 0 { "linearizable" } else { "UNKNOWN, some" };
        self.print_row(&format!("{name} (mean of 100)"), 2_000, verdict, all / 100.0, most);
        self.print_row(&format!("{name} (slowest of 100)"), 2_000, verdict, slowest, most);
        assert!(open > 500, "{open} failures were left");
    }
}

/// Returns the verdict, the median time in seconds, and the memory in MB. Measures for at least a
/// second. Reading the clock takes time itself, so several quick checks are measured together.
fn measure_verdict<S: Spec>(history: &History<S>) -> (&'static str, f64, u64) {
    let mut times = Vec::new();
    let (mut spent, mut together) = (0.0, 1);
    let (finding, megabytes) = measure_memory(|| check(history, 1 << 24));
    let verdict = match finding {
        Finding::Linearizable => "linearizable",
        Finding::Refuted(_) => "not linearizable",
        Finding::Unknown => "unknown",
    };
    while times.len() < 3 || spent < 1.0 {
        let began = ThreadTime::now();
        for _ in 0..together {
            std::hint::black_box(check(history, 1 << 24));
        }
        let seconds = began.elapsed().as_secs_f64();
        spent += seconds;
        if seconds < 2e-3 {
            together *= 2;
        } else {
            times.push(seconds / f64::from(together));
        }
    }
    times.sort_by(f64::total_cmp);
    (verdict, times[times.len() / 2], megabytes)
}

/// Returns the result of a call, and the additional memory in MB that it needed. The memory is 0 on
/// systems other than Linux.
fn measure_memory<T>(call: impl FnOnce() -> T) -> (T, u64) {
    // Reset the recorded peak to the memory that is held now.
    let _ = fs::write("/proc/self/clear_refs", "5");
    let before = kilobytes("VmRSS:");
    let answer = call();
    (answer, kilobytes("VmHWM:").saturating_sub(before) / 1_000)
}

pub(super) fn kilobytes(field: &str) -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).unwrap_or(0)
}

fn shown(seconds: f64) -> String {
    match seconds {
        ..1e-3 => format!("{:.3} ms", seconds * 1e3),
        ..1e-1 => format!("{:.1} ms", seconds * 1e3),
        _ => format!("{seconds:.2} s"),
    }
}
