//! Crash points, injection points and reports see the operations on real files as data.

use super::{LATEST, after_effective_steps, create, write};
use schism::spec::kv::PutGet;
use schism::{Event, Io, Node, Trace};
use schism_core::fault::FileOperation;
use schism_files_core::{Content, Operation, ROOT};
use schism_files_mirror::Mirror;
use schism_recording::trace::EventKind;
use schism_simulator::{Nodes, Recording, RunMode};

const SYNC_FILE: Operation = Operation::SyncFile { file: 1 };
const SYNC_DIRECTORY: Operation = Operation::SyncDirectory { directory: ROOT };

/// Runs a node that makes these changes while this fault is pending.
fn run(
    changes: &[Operation],
    (version, fault): (u8, &str),
    wording: Option<fn(&FileOperation) -> String>,
) -> Trace<Changer> {
    let boot = |io: &mut Io<Changer>| {
        let (mirror, _) = Mirror::restore(io, &mut |_| {});
        wording.into_iter().for_each(|wording| io.disk().describe_operations_with(wording));
        io.host.is_watched = true;
        if io.incarnation() == 0 {
            io.after(std::time::Duration::from_millis(5), ());
        }
        Changer { mirror, changes: changes.to_vec() }
    };
    let text = format!(
        "nodes 1 quiet version {version} survives crashes disk-errors; @1ms {fault}; @9ms heal"
    );
    let mut nodes = Nodes::of(&boot);
    nodes.options.lists_points = true;
    let recording = Recording { events: true, ..Recording::default() };
    nodes.execute(&text.parse().expect("it is valid"), recording, RunMode::Whole)
}

/// Makes its changes when its timer fires.
struct Changer {
    mirror: Mirror,
    changes: Vec<Operation>,
}

impl Node for Changer {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        if matches!(event, Event::Timer(())) {
            for change in &self.changes {
                self.mirror.repeat(std::slice::from_ref(change), false, io);
            }
        }
    }

    fn view(&self) {}
}

fn descriptions(trace: &Trace<Changer>) -> Vec<&str> {
    let texts = trace.events.iter().filter_map(|event| match &event.kind {
        EventKind::FileOperation(text) => Some(text.as_str()),
        _ => None,
    });
    texts.collect()
}

#[test]
fn rewording_the_operations_changes_nothing_but_their_text() {
    let unlink = Operation::Unlink { directory: ROOT, name: "wal".into() };
    let changes = [
        create("wal", 1),
        write(8, &[1; 4]),
        write(9_000, &[2]),
        SYNC_FILE,
        unlink,
        SYNC_DIRECTORY,
    ];
    let all = [
        "creates `wal`",
        "writes bytes 8..12 of `wal`",
        "writes bytes 9000..9001 of `wal`",
        "syncs `wal`",
        "syncs the names of its files",
        "removes `wal`",
        "syncs a directory",
    ];
    let points =
        [("after it writes wal", 2), ("before it removes wal", 5), ("after it syncs .", 7)];
    for (point, count) in points {
        let fault = format!("crash n1 {point}");
        let usual = run(&changes, (LATEST, &fault), None);
        assert_eq!(descriptions(&usual), all[..count], "{point}");
        let reworded = run(&changes, (LATEST, &fault), Some(|_| "removes `wal`".to_owned()));
        assert_eq!(descriptions(&reworded), vec!["removes `wal`"; count], "{point}");
        let [usual, reworded] = [usual, reworded].map(|trace| {
            let (points, sightings) =
                (trace.remarks.feedback.injection_points, trace.remarks.feedback.sightings);
            assert!(!points.is_empty() && !sightings.is_empty());
            format!("{:?} {:?} {points:?} {sightings:?}", trace.digest, trace.ended)
        });
        assert_eq!(usual, reworded, "{point}");
    }
}

#[test]
fn a_file_may_have_a_backtick_in_its_name() {
    let trace =
        run(&[create("a`b", 1), create("a", 2)], (LATEST, "crash n1 before it creates a"), None);
    assert_eq!(descriptions(&trace), ["creates `a`b`"]);
}

#[test]
fn the_sync_of_a_new_file_is_no_sync_of_a_directory() {
    let changes =
        [create("a", 1), write(0, b"x"), SYNC_FILE, write(1, b"y"), SYNC_DIRECTORY, create("b", 2)];
    let last = |version| {
        let trace = run(&changes, (version, "crash n1 after it syncs ."), None);
        descriptions(&trace).last().map(|text| (*text).to_owned())
    };
    assert_eq!(last(LATEST).as_deref(), Some("syncs a directory"));
    assert_eq!(last(5).as_deref(), Some("syncs the names of its files"));
}

#[test]
fn a_crash_after_the_sync_of_a_new_file_follows_the_sync_of_its_name() {
    let changes = [create("a", 1), write(0, b"x"), SYNC_FILE, create("b", 2)];
    let last = |version| {
        let trace = run(&changes, (version, "crash n1 after it syncs a"), None);
        descriptions(&trace).last().map(|text| (*text).to_owned())
    };
    assert_eq!(last(LATEST).as_deref(), Some("syncs the names of its files"));
    assert_eq!(last(5).as_deref(), Some("syncs `a`"));
}

#[test]
fn a_search_aims_at_a_directory_only_if_the_program_syncs_one() {
    let has_point = |changes: &[Operation]| {
        let points = run(changes, (LATEST, "heal"), None).remarks.feedback.injection_points;
        let sync = r#"Disk { call: Syncs, file: Some("."),"#;
        points.iter().any(|point| format!("{:?}", point.effect).starts_with(sync))
    };
    assert!(!has_point(&[create("a", 1), write(0, b"x"), SYNC_FILE]));
    assert!(has_point(&[create("a", 1), write(0, b"x"), SYNC_FILE, SYNC_DIRECTORY]));
}

#[test]
fn a_repeated_sync_saves_the_data_of_a_failed_one_only_after_another_write() {
    let steps = "@1ms disk n1 fails its next sync; @2ms crash n1; @3ms restart n1; \
                 @4ms power-loss n1; @5ms restart n1";
    let length_after = |version, between: &[Operation]| {
        let failed =
            [create("a", 1), write(0, b"x"), Operation::FailedSync { file: 1, percent: 0 }];
        let life = [&failed, between, &[SYNC_FILE]].concat();
        after_effective_steps(&[Vec::new(), life], version, steps).content(1).map(Content::length)
    };
    assert_eq!(length_after(LATEST, &[]), Some(0));
    assert_eq!(length_after(LATEST, &[write(1, b"y")]), Some(2));
    assert_eq!(length_after(6, &[]), Some(1));
}

#[test]
fn a_failed_sync_of_a_file_makes_no_other_name_durable() {
    let steps = "@1ms disk n1 fails its next sync keeping 100%; @2ms crash n1; @3ms restart n1; \
                 @4ms power-loss n1; @5ms restart n1";
    let count_files = |version, file| {
        let life = vec![create("a", 1), Operation::FailedSync { file, percent: 100 }];
        after_effective_steps(&[Vec::new(), life], version, steps).files().len()
    };
    // The file 2 has no name and no data, as after `O_TMPFILE`.
    assert_eq!([count_files(LATEST, 2), count_files(LATEST, ROOT)], [0, 1]);
    assert_eq!(count_files(5, 2), 1);
}
