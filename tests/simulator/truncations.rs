//! A search finds the stores that rely on an unsynced truncation, and passes those that sync it.

use crate::isolated_check;
use crate::nodes::{Behaviour, Store};
use schism::check::{Check, CheckReport, CheckVerdict};
use schism::spec::kv::{Get, Put};
use schism::{Event, Io, Nemesis};

type AfterCut = fn(&mut Io<Store>, &str);

const SYNC_FILE: AfterCut = |io, file| io.disk().sync(file);
const SYNC_DIRECTORY: AfterCut = |io, _| io.disk().sync_directory();

/// Odd values go to a key's journal, which overrides its cell. Even values go to the cell, and empty the journal.
struct Journals(AfterCut);

impl Behaviour for Journals {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        let Event::Request { id, op: op @ (Put(key, _) | Get(key)) } = event else { return };
        let (cell, journal) = (format!("cell{key}"), format!("journal{key}"));
        let records = io.disk().read(&journal).as_chunks::<8>().0.to_vec();
        let Put(_, value) = op else {
            let bytes = records.last().copied().or_else(|| io.disk().get(&cell)?.try_into().ok());
            return io.ok(id, bytes.map(u64::from_le_bytes));
        };
        if value % 2 == 1 {
            // Drops a torn record.
            io.disk().truncate(&journal, records.len() * 8);
            io.disk().append(&journal, &value.to_le_bytes());
            io.disk().sync(&journal);
        } else {
            io.disk().put(&cell, &value.to_le_bytes());
            io.disk().sync(&cell);
            io.disk().truncate(&journal, 0);
            self.0(io, &journal);
        }
        io.ok(id, None);
    }
}

const HEADER: &str = "header\n";
const END: &str = "end\n";

/// Keeps its rows in two files, the newest first, and rewrites one after the other. A file with an end mark is whole.
struct Copies(AfterCut, Vec<(u64, u64)>);

impl Copies {
    fn open(after_cut: AfterCut, io: &mut Io<Store>) -> Store {
        let mut load = |file| {
            let text = str::from_utf8(io.disk().read(file)).ok()?;
            let rows = text.strip_prefix(HEADER)?.strip_suffix(END)?.lines();
            let parse =
                |(key, value): (&str, &str)| key.parse().ok().zip(value.trim().parse().ok());
            rows.map(|row| parse(row.split_once(' ')?)).collect::<Option<Vec<(u64, u64)>>>()
        };
        let (first, second) = (load("first"), load("second"));
        let other = if first.is_some() { "second" } else { "first" };
        let copies = Copies(after_cut, first.or(second).unwrap_or_default());
        copies.rewrite(other, io);
        Store::new(copies)
    }

    fn rewrite(&self, file: &str, io: &mut Io<Store>) {
        if io.disk().read(file).len() < HEADER.len() {
            io.disk().truncate(file, 0);
            io.disk().append(file, HEADER.as_bytes());
        }
        io.disk().truncate(file, HEADER.len());
        self.0(io, file);
        // The first row ends with the first page.
        let width = 4_096 - HEADER.len() - 1;
        let rows =
            self.1.iter().map(|(key, value)| format!("{:width$}\n", format!("{key} {value}")));
        io.disk().append(file, (rows.collect::<String>() + END).as_bytes());
        io.disk().sync(file);
    }
}

impl Behaviour for Copies {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Put(key, value) } => {
                self.1.retain(|row| row.0 != key);
                self.1.insert(0, (key, value));
                ["first", "second"].into_iter().for_each(|file| self.rewrite(file, io));
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => {
                io.ok(id, self.1.iter().find(|row| row.0 == key).map(|row| row.1));
            }
            _ => {}
        }
    }
}

fn check_of(
    boot: impl Fn(&mut Io<Store>) -> Store + Send + Sync + 'static,
    cases: u64,
) -> Check<Store> {
    isolated_check(boot, "truncations", cases)
        .nodes(1)
        .survives(Nemesis::new().power_loss())
        .linearizable()
}

#[track_caller]
fn assert_verdict(check: Check<Store>, verdict: CheckVerdict) -> CheckReport {
    let checked = check.try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(checked.verdict, verdict, "{}", checked.report);
    checked
}

#[test]
fn only_a_sync_of_the_log_makes_its_truncation_durable() {
    let journals = |after_cut: AfterCut| check_of(move |_| Store::new(Journals(after_cut)), 1_000);
    assert_verdict(journals(SYNC_FILE), CheckVerdict::Pass);
    assert_verdict(journals(|_, _| {}), CheckVerdict::Fail);
    assert_verdict(journals(SYNC_DIRECTORY), CheckVerdict::Fail);
}

#[test]
fn a_failure_of_format_9_keeps_the_truncations_that_a_directory_saved() {
    for (format, verdict) in [(9, CheckVerdict::Pass), (11, CheckVerdict::Fail)] {
        let mut check = check_of(|_| Store::new(Journals(SYNC_DIRECTORY)), 1);
        check.settings().replay = Some(format!(
            "# format {format}\nnodes 1 quiet survives power-loss\n@0ms c0 -> n1 put k1 1\n\
             @acked 1 c0 -> n1 put k1 2\n@acked 2 power-loss n1"
        ));
        assert_verdict(check, verdict);
    }
}

#[test]
fn a_search_tears_a_truncation_that_is_synced_with_the_new_data() {
    for seed in 1..=3 {
        let check = check_of(|io| Copies::open(|_, _| {}, io), 1_000).seed(seed);
        let report = assert_verdict(check, CheckVerdict::Fail).report;
        assert!(report.contains("keeping torn truncations"), "{report}");
    }
    assert_verdict(check_of(|io| Copies::open(SYNC_FILE, io), 200), CheckVerdict::Pass);
}
