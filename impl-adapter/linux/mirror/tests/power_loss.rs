//! A power loss of a simulated node leaves the same files as the model of a disk, which processes use.

#[path = "power_loss/operations.rs"]
mod operations;

use schism::seed::Draws;
use schism::spec::kv::PutGet;
use schism::{Event, Io, Node, Seed, Trace};
use schism_base::kernel_version::KernelVersion;
use schism_core::fault::KeptPages;
use schism_files_core::{Disk, Guarantees, Image, Keeping, Kept, Operation, ROOT};
use schism_files_mirror::Mirror;
use schism_simulator::{Recording, execute};
use std::ffi::OsString;
use std::sync::{Arc, Mutex};

const LATEST: u8 = KernelVersion::LATEST.number();

struct Idle;

impl Node for Idle {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, _: Event<Self>, _: &mut Io<Self>) {}

    fn view(&self) {}
}

/// The files and the notes after a node has made these changes in two lives, and lost its power.
fn mirrored(lives: [Vec<Operation>; 2], keeping: &str) -> (Image, Vec<String>) {
    after_faults(lives, "crash n1", &format!("power-loss n1 keeping {keeping}"))
}

/// The same with any faults that end the two lives.
fn after_faults(lives: [Vec<Operation>; 2], first: &str, second: &str) -> (Image, Vec<String>) {
    after_steps(
        &Vec::from(lives),
        LATEST,
        &format!("@1ms {first}; @2ms restart n1; @3ms {second}; @4ms restart n1"),
    )
}

/// The same for any lives and steps, on a version of the kernel.
fn after_steps(lives: &[Vec<Operation>], kernel: u8, steps: &str) -> (Image, Vec<String>) {
    let (image, trace) = run_steps(lives, kernel, steps);
    (image, trace.remarks.notes.into_iter().map(|(_, note)| note).collect())
}

/// The files after steps that must all take effect.
fn after_effective_steps(lives: &[Vec<Operation>], kernel: u8, steps: &str) -> Image {
    let (image, trace) = run_steps(lives, kernel, steps);
    for (index, step) in trace.steps.iter().enumerate() {
        assert!(step.took_effect, "step {index} had no effect: {:?}", step.note);
    }
    image
}

fn run_steps(lives: &[Vec<Operation>], kernel: u8, steps: &str) -> (Image, Trace<Idle>) {
    let lives = lives.to_vec();
    let found = Arc::new(Mutex::new(Image::default()));
    let shared = found.clone();
    let boot = move |io: &mut Io<Idle>| {
        let mut replayed = Vec::new();
        let (mut mirror, disk) = Mirror::restore(io, &mut |it| replayed.push(it.clone()));
        let blocks = Mirror::restore_blocks(io).1;
        let decoded = blocks.iter().map(Vec::as_slice);
        let decoded =
            decoded.flat_map(|mut rest| std::iter::from_fn(move || Operation::decode(&mut rest)));
        assert!(decoded.eq(replayed));
        *shared.lock().expect("nothing panics") = disk.after_crash();
        for operation in lives.get(io.incarnation() as usize).into_iter().flatten() {
            mirror.repeat(std::slice::from_ref(operation), false, io);
        }
        Idle
    };
    let text = format!(
        "nodes 1 quiet settle 1ms kernel {kernel} survives crashes power-loss disk-errors damage damaged:1; {steps}"
    );
    let recording = Recording { events: true, ..Recording::default() };
    let trace = execute(&text.parse().expect("it is valid"), &boot, recording);
    let image = found.lock().expect("nothing panics").clone();
    (image, trace)
}

fn create(name: &str, file: u64) -> Operation {
    Operation::Create { directory: ROOT, name: name.into(), file, mode: 0o600 }
}

fn write(offset: u64, bytes: &[u8]) -> Operation {
    Operation::Write { file: 1, offset, bytes: bytes.to_vec() }
}

#[test]
fn random_changes_leave_the_same_data() {
    for seed in 0..100 {
        let mut draws = Seed(seed).draws();
        let mut disk = Disk::default();
        let mut lives = [vec![create("f", 1)], Vec::new()];
        disk.apply(&lives[0][0]);
        // After a restart, the mirror syncs the whole file instead of a range.
        let mut syncs_ranges = true;
        for life in &mut lives {
            for _ in 0..draws.below(8) {
                let offset = draws.below(16_000);
                let operations = match draws.below(10) {
                    0 => vec![Operation::SyncFile { file: 1 }],
                    1 => vec![Operation::SetLength { file: 1, length: offset }],
                    2 | 3 if syncs_ranges => disk.range_sync(1, offset..offset + 1),
                    _ => {
                        let byte = draws.between(1, 255) as u8;
                        vec![write(offset, &vec![byte; draws.between(1, 9_000) as usize])]
                    }
                };
                operations.iter().for_each(|operation| disk.apply(operation));
                life.extend(operations);
            }
            syncs_ranges = false;
        }
        let pages = KeptPages::new(draws.between(1, 15), 4).expect("it keeps a page");
        let pages = if draws.chance(1, 3) { pages.and_zeros() } else { pages };
        let expected =
            disk.after_writeback(&|_| usize::MAX, &|page| pages.keeps(page), pages.leaves_zeros());
        let files = mirrored(lives.clone(), &pages.to_string()).0.files();
        assert!(files == expected.files(), "seed {seed}");
        let torn = disk.lose_power(Keeping::TornTruncations { leaves_zeros: true }).image.files();
        assert!(
            mirrored(lives.clone(), "torn truncations and zeros").0.files() == torn,
            "seed {seed}"
        );
        let percent = draws.below(101) as u8;
        let expected = disk.after_power_loss_keeping(percent).files();
        assert!(mirrored(lives, &format!("{percent}%")).0.files() == expected, "seed {seed}");
    }
}

#[test]
fn the_appends_of_two_lives_keep_their_order() {
    let mut lengths = std::collections::BTreeSet::new();
    for percent in 0..=100 {
        let first = vec![create("f~1", 1), Operation::SyncFile { file: 1 }, write(0, &[1; 100])];
        let (image, _) = mirrored([first, vec![write(100, &[1; 100])]], &format!("{percent}%"));
        let bytes = image.content(1).map_or(Vec::new(), |_| bytes_of(&image, 1));
        assert!(!bytes.contains(&0), "{percent}%: {bytes:?}");
        lengths.insert(bytes.len());
    }
    assert_eq!(Vec::from_iter(lengths), [0, 100, 200]);
}

#[test]
fn the_names_of_two_lives_keep_their_order() {
    for percent in 0..=100 {
        let lives = [vec![create("a", 1), create("b", 2)], vec![create("c", 3), create("d", 4)]];
        let files = mirrored(lives, &format!("{percent}%")).0.files();
        let names: String = files.keys().filter_map(|path| path.to_str()).collect();
        assert!("abcd".starts_with(&names), "{percent}%: {names}");
    }
}

#[test]
fn a_note_says_which_bytes_were_kept() {
    let synced = vec![create("f", 1), write(0, &[0; 12_288]), Operation::SyncFile { file: 1 }];
    let (_, notes) =
        mirrored([synced, vec![write(8_192, b"entry"), write(0, b"head")]], "page 1 of every 2");
    let kept = "unsynced data reached the disk in bytes 0..4, but not in 8192..8197";
    let lost = format!("n1 `f`: the change of bytes 8192..8197 was not durable; {kept}");
    let rule =
        "n1 `f`: the unsynced pages of a file reach the disk in any order (known for ext4 and XFS)";
    assert_eq!(notes, [&lost, rule]);
}

#[test]
fn a_sync_of_data_includes_a_rename_only_if_the_file_has_grown_since() {
    for (offset, name) in [(0, "new"), (3, "state")] {
        let rename = Operation::Rename {
            from_directory: ROOT,
            from: "new".into(),
            to_directory: ROOT,
            to: "state".into(),
        };
        let mut operations = vec![create("new", 1), write(0, b"abc"), rename, write(offset, b"d")];
        let mut disk = Disk::default();
        operations.iter().for_each(|operation| disk.apply(operation));
        for operation in disk.data_sync_mark(1).into_iter().chain([Operation::SyncFile { file: 1 }])
        {
            disk.apply(&operation);
            operations.push(operation);
        }
        let files = mirrored([operations, Vec::new()], "0%").0.files();
        assert_eq!(Vec::from_iter(files.keys().map(|path| path.to_str())), [Some(name)]);
        assert_eq!(files, disk.after_power_loss(&mut |_| Kept::Nothing).files());
    }
}

fn bytes_of(image: &Image, file: u64) -> Vec<u8> {
    let content = image.content(file).expect("the file exists");
    (0..content.length()).map(|offset| content.byte(offset)).collect()
}

#[test]
fn a_flip_hits_only_data_that_a_file_still_has() {
    let first = vec![
        create("f", 1),
        write(0, b"older"),
        Operation::SetLength { file: 1, length: 2 },
        create("gone", 2),
        Operation::Write { file: 2, offset: 0, bytes: b"gone".to_vec() },
        Operation::Unlink { directory: ROOT, name: "gone".into() },
    ];
    for (byte, offset) in [(0, 0), (1, 1), (2, 4), (3, 0)] {
        let flip = format!("disk n1 flips bit {}; @3ms crash n1", byte * 8 + 5);
        let second = vec![write(1, b"k"), write(4, b"x")];
        let (image, notes) = after_faults([first.clone(), second], "crash n1", &flip);
        let mut expected = b"ok\0\0x".to_vec();
        expected[offset] ^= 32;
        assert_eq!(bytes_of(&image, 1), expected);
        assert_eq!(notes, [format!("n1 `f`: bit 5 of the byte at offset {offset} was flipped")]);
    }
}

#[test]
fn a_flip_survives_a_power_loss_and_syncs_nothing() {
    let first = vec![create("f", 1), write(0, b"old"), Operation::SyncFile { file: 1 }];
    let faults = "disk n1 flips bit 5; @3ms power-loss n1";
    let (image, _) = after_faults([first, vec![write(0, b"newer")]], "crash n1", faults);
    assert_eq!(bytes_of(&image, 1), b"Old");
}

#[test]
fn damage_keeps_to_its_files() {
    let other = Operation::Write { file: 2, offset: 0, bytes: b"two".to_vec() };
    let first = vec![create("a.log", 1), write(0, b"one"), create("b.snap", 2), other];
    for (fault, left) in [
        ("disk n1 flips bit 5 in *.snap", ["one", "Two"]),
        ("disk n1 flips bit 5 in *.wal", ["one!", "two"]),
        ("disk n1 loses file 1", ["", "two"]),
        ("disk n1 loses file 1 in *.snap", ["one", ""]),
    ] {
        let second = if left[0] == "one" { Vec::new() } else { vec![write(3, b"!")] };
        let faults = format!("{fault}; @3ms crash n1");
        let (image, _) = after_faults([first.clone(), second], "crash n1", &faults);
        assert_eq!([1, 2].map(|file| bytes_of(&image, file)), left.map(str::as_bytes), "{fault}");
    }
}

#[test]
fn a_sync_that_takes_time_covers_only_the_changes_before_its_start() {
    let [start, end] = [Operation::sync_start_mark(7), Operation::sync_end_mark(7)];
    for sync in [Operation::SyncFile { file: 1 }, Operation::SyncAll] {
        let early = [create("early", 1), write(0, b"ab"), start.clone()];
        let changes = [early, [write(2, b"cd"), create("late", 2), end.clone()]].concat();
        let changes = [changes, vec![sync]].concat();
        let mut disk = Disk::default();
        changes.iter().for_each(|change| disk.apply(change));
        let expected = [("early".into(), b"ab".to_vec())].into();
        assert_eq!(disk.after_power_loss(&mut |_| Kept::Nothing).files(), expected);
        assert_eq!(mirrored([changes, Vec::new()], "0%").0.files(), expected);
    }
}

#[test]
fn an_append_is_torn_only_at_a_page_unless_the_kernel_is_old() {
    let changes = [
        create("f", 1),
        write(0, &[1; 4_000]),
        Operation::SyncFile { file: 1 },
        write(4_000, &[2; 200]),
    ];
    let lost = "n1 `f`: the write of bytes 4000..4200 was not durable";
    for (kernel, percent, length, rule) in [
        (LATEST, 40, 4_000, "unsynced data can be lost (known for ext4, XFS and btrfs)"),
        (
            LATEST,
            70,
            4_096,
            "an append can be torn at a page of 4,096 bytes (known for ext4 and XFS)",
        ),
        (2, 70, 4_138, "(not seen on ext4, XFS or btrfs)"),
    ] {
        let steps = format!("@1ms power-loss n1 keeping {percent}%; @2ms restart n1");
        let (image, notes) = after_steps(&[changes.to_vec()], kernel, &steps);
        assert_eq!(bytes_of(&image, 1).len(), length);
        let kept = format!(
            "; unsynced data reached the disk in bytes 4000..{length}, but not in {length}..4200"
        );
        assert_eq!(
            notes[0],
            if length > 4_000 { format!("{lost}{kept}") } else { lost.to_owned() }
        );
        assert!(notes[1].ends_with(rule), "{notes:?}");
    }
}

#[test]
fn the_time_of_a_write_does_not_widen_the_sync_of_its_range() {
    let time = Operation::time_mark(5);
    let boot = [create("f", 1), write(0, b"lost"), write(8_192, b"kept"), Operation::range_mark(1)];
    let changes = [&boot[..], &[time, write(8_192, b"kept"), Operation::SyncFile { file: 1 }]];
    let bytes = bytes_of(&mirrored([changes.concat(), Vec::new()], "0%").0, 1);
    assert_eq!((&bytes[..4], &bytes[8_192..]), (&[0; 4][..], &b"kept"[..]));
}

/// A random change of names, a write or a sync, as a recorder reports it. It may be none.
fn random_call(disk: &Disk, draws: &mut Draws) -> Vec<Operation> {
    let paths = disk.current().paths();
    let numbers: Vec<u64> = paths.values().copied().chain([ROOT]).collect();
    let (folders, files): (Vec<u64>, Vec<u64>) =
        numbers.iter().partition(|it| disk.current().is_directory(**it));
    let mut pick =
        |among: &[u64]| among.get(draws.below(among.len().max(1) as u64) as usize).copied();
    let (Some(directory), Some(to_directory), old) = (pick(&folders), pick(&folders), pick(&files))
    else {
        return Vec::new();
    };
    let [name, to] = [(); 2].map(|()| OsString::from(["a", "b", "c"][draws.below(3) as usize]));
    let folder =
        paths.iter().find(|(_, number)| **number == directory).map(|(path, _)| path.clone());
    let exists = paths.contains_key(&folder.unwrap_or_default().join(&name));
    let file = disk.current().next_number();
    match (draws.below(12), old, exists) {
        (0..=3, _, false) => vec![Operation::Create { directory, name, file, mode: 0o600 }],
        (0, _, true) => vec![Operation::Unlink { directory, name }],
        (1..=3, _, true) => {
            vec![Operation::Rename { from_directory: directory, from: name, to_directory, to }]
        }
        (4, ..) => vec![Operation::MakeDirectory {
            directory,
            name: format!("d{file}").into(),
            file,
            mode: 0o700,
        }],
        (5, Some(file), false) => vec![Operation::Link { directory, name, file }],
        (6 | 7, Some(file), _) => {
            vec![Operation::Write { file, offset: draws.below(2), bytes: vec![file as u8] }]
        }
        (8, Some(file), _) => vec![Operation::SyncFile { file }],
        (9, Some(file), _) => {
            disk.data_sync_mark(file).into_iter().chain([Operation::SyncFile { file }]).collect()
        }
        (10, ..) => vec![Operation::SyncDirectory { directory }],
        _ => Vec::new(),
    }
}

#[test]
fn random_changes_of_names_leave_the_same_files_and_need_the_same_rules() {
    let mut rules = std::collections::BTreeSet::new();
    for seed in 0..200 {
        let mut draws = Seed(seed).draws();
        let mut disk = Disk::default().with_unordered_syncs();
        let (mut lives, mut steps, mut notes) = (Vec::new(), Vec::new(), Vec::new());
        for life in 0..2 {
            let mut operations = Vec::new();
            for _ in 0..draws.below(40) {
                let call = random_call(&disk, &mut draws);
                call.iter().for_each(|operation| disk.apply(operation));
                operations.extend(call);
            }
            lives.push(operations);
            let percent = draws.below(3) as u8 * 40;
            // A crash in between changes nothing.
            let time = 4 * life + 1;
            lives.push(Vec::new());
            steps.push(format!(
                "@{time}ms crash n1; @+1ms restart n1; @+1ms power-loss n1 keeping {percent}%; @+1ms restart n1"
            ));
            let loss = disk.lose_power(Keeping::Percent(percent));
            notes.extend(loss.rules.describe().iter().map(|rule| format!("n1 {rule}")));
            rules.extend(loss.rules.0.into_keys());
            disk = Disk::from_image(&loss.image, Guarantees::Usual).with_unordered_syncs();
        }
        let (image, mut found) = after_steps(&lives, LATEST, &steps.join("; "));
        assert_eq!(image.paths(), disk.current().paths(), "seed {seed}");
        assert_eq!(image.files(), disk.current().files(), "seed {seed}");
        for notes in [&mut found, &mut notes] {
            notes.retain(|note| note.contains(" name"));
        }
        assert_eq!(found, notes, "seed {seed}");
    }
    assert_eq!(rules.len(), 6, "{rules:?}");
}
