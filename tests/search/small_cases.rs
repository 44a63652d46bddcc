//! A search enumerates single faults and pairs before its random cases, and says truly how many it has covered.

use crate::isolated_check;
use schism::check::{Check, CheckReport, CheckVerdict};
use schism::spec::kv::{Get, Put, PutGet};
use schism::{Event, Io, Nemesis, Node, Seed};
use schism_recording::behaviour::{LevelCoverage, SmallCaseCoverage};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// A crash between two writes of one request loses the old value.
    NoJournal,
    /// Only a second crash, during the recovery from that one, loses it.
    ClearsJournalFirst,
}

/// Erases a value before it writes the next one, and keeps a journal to repair that after a crash.
struct Journalled {
    bug: Bug,
    is_ready: bool,
}

impl Journalled {
    fn recover(&mut self, io: &mut Io<Self>) {
        if let Some(&[key, ref value @ ..]) =
            io.disk().get("journal").map(<[u8]>::to_vec).as_deref()
        {
            if self.bug == Bug::ClearsJournalFirst {
                io.disk().put("journal", &[]);
            }
            io.disk().put(&format!("k{key}"), value);
            io.disk().put("journal", &[]);
        }
        self.is_ready = true;
    }
}

impl Node for Journalled {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Timer(()) => self.recover(io),
            Event::Request { id, .. } if !self.is_ready => io.refused(id),
            Event::Request { id, op: Put(key, value) } => {
                let (key, value) = (key as u8, value.to_le_bytes());
                if self.bug != Bug::NoJournal {
                    io.disk().put("journal", &[&[key][..], &value].concat());
                }
                io.disk().put(&format!("k{key}"), &[]);
                io.disk().put(&format!("k{key}"), &value);
                io.disk().put("journal", &[]);
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => {
                let bytes =
                    io.disk().get(&format!("k{}", key as u8)).and_then(|it| it.try_into().ok());
                io.ok(id, bytes.map(u64::from_le_bytes));
            }
            _ => {}
        }
    }

    fn view(&self) {}
}

fn store(bug: Bug, cases: u64) -> Check<Journalled> {
    let boot = move |io: &mut Io<Journalled>| {
        io.after(Duration::from_micros(300), ());
        Journalled { bug, is_ready: false }
    };
    isolated_check(boot, "journalled", cases)
        .nodes(1)
        .linearizable()
        .survives(Nemesis::new().crashes())
}

fn run(check: Check<Journalled>) -> CheckReport {
    check.try_run(&mut |_| {}).expect("it can be checked")
}

fn coverage(checked: &CheckReport) -> SmallCaseCoverage {
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    checked.tally.account().small_cases
}

/// The parts of the generator that wrote the first failing case, and its number.
fn first_failure(checked: &CheckReport) -> (Vec<&'static str>, Option<u64>) {
    let first = checked.statistics().failures.first().and_then(|it| it.first_case.clone());
    first.map(|it| (it.episodes, it.number)).expect(&checked.report)
}

#[test]
fn a_single_fault_at_a_narrow_point_is_found_in_the_same_case_with_any_seed() {
    let [first, second] = [1, 2].map(|seed| {
        let mut check = store(Bug::NoJournal, 100);
        check.settings.seed = Some(Seed(seed));
        run(check)
    });
    assert_eq!(first_failure(&first).0, ["single fault"]);
    assert_eq!(first_failure(&first), first_failure(&second));
}

#[test]
fn a_second_fault_hits_the_points_of_the_recovery_from_the_first() {
    let checked = run(store(Bug::ClearsJournalFirst, 2_000));
    assert_eq!(first_failure(&checked).0, ["pair of faults"], "{}", checked.report);
    let schedule = checked.counterexample.expect("it has failed").schedule;
    assert_eq!(schedule.matches("crash n1").count(), 2, "{schedule}");
}

/// Has a file for each key, and moves the values into a checkpoint after every tenth write.
struct Checkpointing {
    writes: u64,
}

impl Node for Checkpointing {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let Event::Request { id, op } = event else { return };
        let (Put(key, _) | Get(key)) = op;
        let files = [format!("k{key}"), format!("checkpoint-k{key}")];
        if let Put(_, value) = op {
            io.disk().put(&files[0], &value.to_le_bytes());
            self.writes += 1;
            if self.writes.is_multiple_of(10) {
                // The bug: it removes the value before the checkpoint has it.
                io.disk().put(&files[1], &[]);
                io.disk().put(&files[0], &[]);
                io.disk().put(&files[1], &value.to_le_bytes());
            }
            return io.ok(id, None);
        }
        let bytes = files.iter().find_map(|file| io.disk().get(file)?.try_into().ok());
        io.ok(id, bytes.map(u64::from_le_bytes));
    }

    fn view(&self) {}
}

#[test]
fn a_single_fault_hits_a_checkpoint_that_only_many_writes_cause() {
    let check = isolated_check(|_: &mut Io<_>| Checkpointing { writes: 0 }, "checkpointing", 100);
    let check = check.nodes(1).linearizable().survives(Nemesis::new().crashes());
    let checked = check.try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(first_failure(&checked).0, ["single fault"], "{}", checked.report);
}

#[test]
fn a_correct_system_finishes_both_levels_on_any_number_of_threads() {
    let [one, four] = [1, 4].map(|jobs| {
        let mut check = store(Bug::None, 2_000);
        check.settings.effort.jobs = jobs;
        run(check)
    });
    let SmallCaseCoverage { points, single_faults, pairs } = coverage(&one);
    assert_eq!(coverage(&four), coverage(&one));
    assert_eq!((single_faults.covered, pairs.tried), (single_faults.total, pairs.total));
    assert!(pairs.total > single_faults.total && single_faults.total > points, "{}", one.report);
    let line = format!("all {} single faults at {points} points;", single_faults.total);
    assert!(one.summary.contains(&line) && one.report.contains(&line), "{}", one.summary);
}

#[test]
fn a_fault_that_does_not_act_is_not_covered() {
    // The store never syncs, so a slow disk changes nothing.
    let checked = run(store(Bug::None, 200).survives(Nemesis::new().crashes().slowness()));
    let LevelCoverage { total, tried, covered } = coverage(&checked).single_faults;
    assert_eq!((tried, covered), (total, total - 2));
    assert!(checked.summary.contains("(the other 2 did not act)"), "{}", checked.summary);
}

#[test]
fn shards_divide_the_single_faults() {
    let whole = coverage(&run(store(Bug::None, 300))).single_faults;
    let mut sum = SmallCaseCoverage::default();
    for shard in ["1/3", "2/3", "3/3"] {
        let mut check = store(Bug::None, 300);
        check.settings.set_shard(shard.parse().expect("it is a shard"));
        sum.add(&coverage(&run(check)));
    }
    assert_eq!((sum.single_faults, whole.covered), (whole, whole.total));
}

#[test]
fn a_search_goes_on_where_its_corpus_says() {
    let folder = tempfile::tempdir().expect("there is room");
    let search = || {
        // Only the first of these cases is a small one.
        let mut check = store(Bug::None, 2);
        (check.settings.corpus, check.settings.time_min) =
            (Some(folder.path().to_owned()), Duration::ZERO);
        run(check)
    };
    let progress = || {
        let text = std::fs::read_to_string(folder.path().join("00.schedule")).expect("it is kept");
        text.lines().find(|line| line.starts_with("# small-cases")).map(str::to_owned)
    };
    search();
    assert_eq!(progress().as_deref(), Some("# small-cases 1 0"));
    search();
    assert_eq!(progress().as_deref(), Some("# small-cases 2 0"));
}

#[test]
fn a_pass_says_if_the_chosen_sizes_leave_no_small_cases() {
    let checked = run(store(Bug::None, 20).operations(30..=40));
    assert_eq!(coverage(&checked), SmallCaseCoverage::default());
    assert!(checked.summary.contains("small cases"), "{}", checked.summary);
}
