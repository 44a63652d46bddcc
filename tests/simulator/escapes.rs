//! A node that uses real clocks, files, sockets or threads makes its check inconclusive. Logging and other threads do not count.

#![expect(clippy::disallowed_methods, reason = "these nodes escape on purpose")]

use crate::nodes::{Behaviour, Store};
use schism::check::{Check, CheckVerdict, RunVerdict};
use schism::spec::kv::{Get, Put};
use schism::{Escape, Event, Io, Nemesis, check};
use std::hint::black_box;
use std::path::{Path, PathBuf};
use std::sync::{Barrier, mpsc};
use std::time::{Instant, SystemTime};

/// Keeps its values on the simulated disk, and calls a function for each event.
struct DiskStore<F>(F);

impl<F: Fn() + 'static> Behaviour for DiskStore<F> {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        self.0();
        match event {
            Event::Request { id, op: Put(key, value) } => {
                io.disk().put(&key.to_string(), &value.to_le_bytes());
                io.disk().sync(&key.to_string());
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => {
                let bytes = io.disk().get(&key.to_string()).and_then(|it| it.try_into().ok());
                io.ok(id, bytes.map(u64::from_le_bytes));
            }
            _ => {}
        }
    }
}

fn check_of(boot: impl Fn(&mut Io<Store>) -> Store + Send + Sync + 'static) -> Check<Store> {
    let mut check = check(boot).nodes(1).survives(Nemesis::new().power_loss()).seed(1).cases(20);
    (check.settings().save, check.settings().effort.jobs) = (None, 1);
    check.linearizable()
}

/// The check of a correct store that also calls this function.
fn check_with(escape: impl Fn() + Clone + Send + Sync + 'static) -> Check<Store> {
    check_of(move |_| Store::new(DiskStore(escape.clone())))
}

#[track_caller]
fn report_of(check: Check<Store>, verdict: CheckVerdict) -> String {
    let checked = check.try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(checked.verdict, verdict, "{}", checked.report);
    Vec::from_iter(checked.report.split_whitespace()).join(" ")
}

fn pass_with(escape: impl Fn() + Clone + Send + Sync + 'static) -> String {
    report_of(check_with(escape), CheckVerdict::Pass)
}

#[test]
fn each_kind_of_escape_prevents_a_pass_until_it_is_allowed() {
    let escapes: [(fn(), Escape, &str); 5] = [
        (|| _ = black_box(Instant::now()), Escape::Clock, "use `io.now()`"),
        (|| _ = black_box(SystemTime::now()), Escape::Clock, "use `io.now()`"),
        (|| _ = std::fs::read(file!()), Escape::Files, "use `io.disk()`"),
        (|| _ = std::os::unix::net::UnixDatagram::unbound(), Escape::Sockets, "use `io.send`"),
        (|| _ = std::thread::spawn(|| {}).join(), Escape::Threads, "starts a real thread"),
    ];
    for (call, escape, advice) in escapes {
        let report =
            report_of(check_with(call).allow_escape(Escape::Undetected), CheckVerdict::Unknown);
        assert!(
            report.contains(&format!("`.allow_escape(schism::Escape::{escape:?})`")),
            "{report}"
        );
        assert_eq!(report.matches(advice).count(), 1, "{report}");
        assert!(report.contains("in `tests::simulator::escapes::each_kind"), "{report}");

        let report = report_of(check_with(call).allow_escape(escape), CheckVerdict::Pass);
        assert_eq!(report.matches("caution a node").count(), 1, "{report}");
    }
}

#[test]
fn a_single_run_with_an_escape_has_no_verdict() {
    let text = "nodes 1; @0ms c0 -> n1 put k1 1; @acked 1 c0 -> n1 get k1";
    let check = check_with(|| _ = black_box(Instant::now()));
    for (mut check, verdict) in [
        (check.clone(), CheckVerdict::Unknown),
        (check.allow_escape(Escape::Clock), CheckVerdict::Pass),
    ] {
        let cases = check.clone().into_cases().expect("it is valid");
        let judged = cases.judge(&text.parse().expect("it is valid"));
        assert_eq!(judged == RunVerdict::Held, verdict == CheckVerdict::Pass, "{judged:?}");
        check.settings().replay = Some(text.to_owned());
        report_of(check, verdict);
    }
}

#[test]
fn a_failure_names_the_real_clock() {
    let check = check_with(|| panic!("{}", Instant::now().elapsed().as_secs() / 999));
    let report = report_of(check, CheckVerdict::Fail);
    assert!(report.contains("caution a node reads a real clock"), "{report}");
}

#[test]
fn logging_does_not_count() {
    struct Logger(PathBuf);
    impl slog::Drain for Logger {
        type Ok = ();
        type Err = slog::Never;
        fn log(&self, _: &slog::Record<'_>, _: &slog::OwnedKVList) -> Result<(), slog::Never> {
            std::fs::write(&self.0, format!("{:?}", SystemTime::now())).expect("it can be written");
            Ok(())
        }
    }
    let directory = tempfile::tempdir().expect("it can be created");
    let (log, trace) = (directory.path().join("log"), directory.path().join("trace"));
    let logger = slog::Logger::root(Logger(log.clone()), slog::o!());
    let report = pass_with(move || {
        slog::error!(logger, "an event");
        std::fs::write(&trace, "an event").expect("it can be written");
        black_box(std::fs::read("/proc/self/stat")).expect("it can be read");
    });
    assert!(log.exists() && !report.contains("caution"), "{report}");
}

#[test]
fn another_thread_does_not_count() {
    static HAS_READ: Barrier = Barrier::new(2);
    let (requests, inbox) = mpsc::channel();
    std::thread::spawn(move || {
        for () in inbox {
            black_box(Instant::now());
            HAS_READ.wait();
        }
    });
    let report = pass_with(move || {
        requests.send(()).expect("the thread runs");
        HAS_READ.wait();
    });
    assert!(!report.contains("caution"), "{report}");
}

/// Keeps its values in real files, and never syncs them.
struct FileStore(PathBuf);

impl Behaviour for FileStore {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        let Event::Request { id, op: op @ (Put(key, _) | Get(key)) } = event else { return };
        let path = self.0.join(key.to_string());
        if let Put(_, value) = op {
            std::fs::write(path, value.to_string()).expect("it can be written");
            return io.ok(id, None);
        }
        io.ok(id, std::fs::read_to_string(path).ok().and_then(|text| text.parse().ok()));
    }
}

#[test]
fn power_losses_are_no_evidence_if_all_data_is_in_real_files() {
    let directory = tempfile::tempdir().expect("it can be created");
    let root = Path::to_owned(directory.path());
    let check = check_of(move |io| {
        let path = root.join(format!("{:?}", std::thread::current().id()));
        if io.incarnation() == 0 {
            _ = std::fs::remove_dir_all(&path);
            std::fs::create_dir(&path).expect("it can be created");
        }
        Store::new(FileStore(path))
    });
    let report = report_of(check.allow_escape(Escape::Files), CheckVerdict::Unknown);
    assert!(report.contains("so no power loss tested anything"), "{report}");
}
