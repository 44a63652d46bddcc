//! Truncations, renames and deletions follow the rules that programs have for power losses.

use schism::check::RunVerdict;
use schism::trace::Recording;
use schism::{Event, Io, Node, Seed, check, spec::kv};
use schism_files_core::{Disk, Image, Keeping, Operation, ROOT};
use std::path::Path;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// The content of each of the [`NAMES`], if it exists.
type Files = [Option<String>; 3];

/// Runs its commands at its first request. Its view is the content of the files when it started.
struct Script(String, Files);

impl Node for Script {
    type Spec = kv::PutGet;
    type Message = ();
    type Timer = ();
    type View = Files;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let Event::Request { id, .. } = event else { return };
        for command in std::mem::take(&mut self.0).split_terminator("; ") {
            match Vec::from_iter(command.split(' '))[..] {
                ["append", file, text] => io.disk().append(file, text.as_bytes()),
                ["sync", file] => io.disk().sync(file),
                ["sync-later", file] => io.disk().sync_later(file, schism::SyncToken(1)),
                ["sync"] => io.disk().sync_directory(),
                ["rename", from, to] => io.disk().rename(from, to),
                ["delete", file] => io.disk().delete(file),
                ["truncate", file, size] => {
                    io.disk().truncate(file, size.parse().expect("a number"));
                }
                _ => panic!("{command}"),
            }
        }
        io.ok(id, None);
    }

    fn view(&self) -> Files {
        self.1.clone()
    }
}

/// Takes a file away. Only a rename tells an empty file from a missing one.
fn take_file(io: &mut Io<Script>, name: &str) -> Option<String> {
    io.disk().append("probe", b"missing");
    io.disk().rename(name, "probe");
    let bytes = io.disk().read("probe");
    (!bytes.ends_with(b"missing")).then(|| bytes.escape_ascii().to_string())
}

/// The files of a node after the commands and a fault. `ending` is the end of the schedule, from the time of that step on.
fn node_files(commands: &str, ending: &str) -> Files {
    files_on_version("", commands, ending)
}

/// The same with further words in the header.
fn files_on_version(version: &str, commands: &str, ending: &str) -> Files {
    let commands = commands.to_owned();
    let check = check(move |io: &mut Io<Script>| match io.incarnation() {
        0 => Script(commands.clone(), Files::default()),
        _ => Script(String::new(), NAMES.map(|name| take_file(io, name))),
    });
    let text = format!(
        "nodes 1 quiet {version} survives crashes power-loss; @0ms c0 -> n1 put k1 1; @{ending}"
    );
    let schedule = check.subject.parse(&text).expect("it is valid");
    let (trace, verdict) = check.subject.run_and_judge_recorded(&schedule, Recording::ALL);
    assert_eq!(verdict, RunVerdict::Held);
    trace.views.iter().find(|it| it.incarnation == 1).expect("it has restarted").view.clone()
}

fn files_after(commands: &str, fault: &str) -> String {
    node_files(commands, &format!("acked 1 {fault}")).map(Option::unwrap_or_default).join(",")
}

#[test]
fn a_change_of_a_name_is_durable_after_the_right_sync() {
    // The commands, and the files after a crash and after a power loss.
    for (commands, crashed, lost) in [
        ("append a 12; sync a; rename a b", ",12,", "12,,"),
        ("append a 12; sync a; rename a b; sync b", ",12,", ",12,"),
        ("append a 12; sync a; rename a b; sync", ",12,", ",12,"),
        ("append b 1; sync b; append a 2; rename a b; sync", ",2,", ",,"),
        ("append a 1; sync a; delete a", ",,", "1,,"),
        ("append a 1; sync a; delete a; append b 2; sync b", ",2,", "1,2,"),
        ("append a 1; sync a; delete a; append a 2; sync a", "2,,", "2,,"),
        ("append a 1; sync a; delete a; append b 2; rename b c; sync c", ",,2", "1,,2"),
        ("append a 1; sync a; rename a b; append a 2; rename a c; sync c", ",1,2", ",1,2"),
        ("append a 123; sync a; truncate a 1; append a 4", "14,,", "123,,"),
        ("append a 123; sync a; truncate a 1; append a 4; sync a", "14,,", "14,,"),
        ("append a 123; sync a; truncate a 0; sync a", ",,", ",,"),
        ("append a 1; sync a; delete a; sync a", ",,", "1,,"),
        ("append a 1; sync a; rename a b; sync a", ",1,", "1,,"),
        ("append a 1; append c 2; sync a; sync c; rename a b; truncate c 0; sync c", ",1,", "1,,"),
        ("append a 123; truncate a 2; sync", "12,,", ",,"),
        ("append a 12; sync a; append a 34; truncate a 3; sync", "123,,", "12,,"),
        ("append a 123; sync a; truncate a 1; sync", "1,,", "123,,"),
        ("append a 123; sync a; truncate a 1; rename a b; sync", ",1,", ",123,"),
        ("append a 123; sync a; truncate a 1; rename a b; sync b", ",1,", ",1,"),
        ("append a 123; sync a; truncate a 1; rename a b; append a 4; sync a", "4,1,", "4,123,"),
        ("append a 1; sync a; truncate a 2; sync", r"1\x00,,", "1,,"),
        ("append b 1; sync b; append a 2; truncate a 0; rename a b; sync", ",,", ",,"),
        ("append b 1; sync b; append a ; rename a b", ",,", ",1,"),
        ("append a 1; sync a; rename a b; append c 2; sync c", ",1,2", ",1,2"),
    ] {
        let found = ["crash n1", "power-loss n1"].map(|fault| files_after(commands, fault));
        assert_eq!(found, [crashed, lost], "{commands}");
    }
}

#[test]
fn a_power_loss_can_keep_the_first_changes() {
    let commands = "append a 1; append b 2; sync a; sync b; delete a; rename b c";
    for (kept, expected) in [("50%", ",2,"), ("100%", ",,2"), ("page 2 of every 2", ",,2")] {
        assert_eq!(files_after(commands, &format!("power-loss n1 keeping {kept}")), expected);
    }
}

#[test]
fn a_power_loss_can_keep_a_truncation_and_lose_the_new_data() {
    let commands = "append a 12; sync a; truncate a 0; append a 34";
    assert_eq!(files_after(commands, "power-loss n1 keeping 50%"), "3,,");
}

#[test]
fn a_power_loss_can_tear_a_cut_inside_a_page() {
    let page = "-".repeat(4_095);
    for (commands, expected) in [
        ("append a 1234; sync a; truncate a 1; append a 5", r"15\x00\x00,,".to_owned()),
        ("append a 1234; sync a; truncate a 1; sync a; append a 5", "15,,".to_owned()),
        ("append a 1234; sync a; truncate a 0; append a 5", "5,,".to_owned()),
        (
            &format!("append a {page}123; sync a; truncate a 4095; append a 4567"),
            format!("{page}423,,"),
        ),
        (
            &format!("append a {page}123; sync a; truncate a 4096; append a 4"),
            format!("{page}14,,"),
        ),
    ] {
        assert_eq!(files_after(commands, "power-loss n1 keeping torn truncations"), expected);
    }
}

#[test]
fn a_cut_without_new_data_is_torn_only_with_zeros() {
    let found = ["", "and zeros"].map(|zeros| {
        let fault = format!("power-loss n1 keeping torn truncations {zeros}");
        files_after("append a 123; sync a; truncate a 1", &fault)
    });
    assert_eq!(found, ["1,,", r"1\x00\x00,,"]);
}

#[test]
fn a_power_loss_does_not_split_the_zeros_of_a_truncation() {
    let commands = "append a 1; truncate a 3; append a 2";
    assert_eq!(files_after(commands, "power-loss n1 keeping 50%"), r"1\x00\x00,,");
}

#[test]
fn a_sync_that_ends_after_a_truncation_covers_the_earlier_bytes() {
    let commands = "append a 12; sync-later a; append a 34; truncate a 3; sync";
    assert_eq!(node_files(commands, "1s power-loss n1")[0].as_deref(), Some("12"));
}

#[test]
fn a_failure_that_0_1_6_saved_keeps_the_rules_of_that_release() {
    for (commands, then, now) in [
        ("append a 123; truncate a 2; sync", "12,,", ",,"),
        ("append a 1; sync a; rename a b; append c 2; sync c", "1,,2", ",1,2"),
    ] {
        let found = [8, 9]
            .map(|format| files_after(commands, &format!("power-loss n1\n# format {format}")));
        assert_eq!(found, [then, now], "{commands}");
    }
}

#[test]
fn before_version_7_a_sync_of_the_directory_saves_truncations() {
    let commands = "append a 123; sync a; truncate a 1; sync";
    let found = ["version 6", "version 7"]
        .map(|version| files_on_version(version, commands, "acked 1 power-loss n1")[0].clone());
    assert_eq!(found, ["1", "123"].map(|text| Some(text.to_owned())));
}

/// Makes the system calls for a command on the disk of programs. Each open creates a missing file.
fn run_as_program(disk: &mut Disk, command: &str) {
    let words = Vec::from_iter(command.split(' '));
    let Some(&name) = words.get(1) else {
        return disk.apply(&Operation::SyncDirectory { directory: ROOT });
    };
    let (directory, existing) = (ROOT, disk.current().paths().get(Path::new(name)).copied());
    let file = existing.unwrap_or(disk.current().next_number());
    match (existing, words[0]) {
        (None, "append" | "truncate") => {
            disk.apply(&Operation::Create { directory, name: name.into(), file, mode: 0o644 });
        }
        (None, _) => return,
        _ => {}
    }
    let end = disk.current().content(file).expect("it is a file").length();
    disk.apply(&match words[..] {
        ["append", _, ""] => return,
        ["append", _, text] => Operation::Write { file, offset: end, bytes: text.into() },
        ["truncate", _, size] => {
            Operation::SetLength { file, length: size.parse().expect("a number") }
        }
        ["rename", _, to] => Operation::Rename {
            from_directory: ROOT,
            from: name.into(),
            to_directory: ROOT,
            to: to.into(),
        },
        ["delete", _] => Operation::Unlink { directory, name: name.into() },
        _ => Operation::SyncFile { file },
    });
}

fn files_of(image: &Image) -> Files {
    let files = image.files();
    NAMES.map(|name| Some(files.get(Path::new(name))?.escape_ascii().to_string()))
}

/// Each append has a letter of its own.
fn random_commands(seed: u64) -> Vec<String> {
    let mut draws = Seed(seed).draws();
    let command = |letter: char| {
        let [name, other] = [(); 2].map(|()| NAMES[draws.below(3) as usize]);
        match draws.below(14) {
            0..=2 => format!("append {name} {letter}{letter}"),
            3 => format!("append {name} "),
            4..=6 => format!("truncate {name} {}", draws.below(5)),
            7..=9 => format!("rename {name} {other}"),
            10 => format!("delete {name}"),
            11 | 12 => format!("sync {name}"),
            _ => ["sync".to_owned(), format!("sync {name}")][draws.below(2) as usize].clone(),
        }
    };
    ('A'..='R').take(3 + seed as usize % 16).map(command).collect()
}

#[test]
fn nodes_and_programs_have_the_same_files_after_the_same_operations() {
    for seed in 0..schism_test_scale::cases(10_000) as u64 {
        let commands = random_commands(seed);
        let mut disk = Disk::default().with_unordered_syncs();
        commands.iter().for_each(|command| run_as_program(&mut disk, command));
        let script = commands.join("; ");
        for fault in ["crash n1", "power-loss n1 keeping 100%"] {
            let found = node_files(&script, &format!("acked 1 {fault}"));
            assert_eq!(found, files_of(&disk.after_crash()), "{script}; {fault}");
        }
        for (fault, keeping) in [
            ("power-loss n1", Keeping::Percent(0)),
            (
                "power-loss n1 keeping torn truncations",
                Keeping::TornTruncations { leaves_zeros: false },
            ),
            (
                "power-loss n1 keeping torn truncations and zeros",
                Keeping::TornTruncations { leaves_zeros: true },
            ),
        ] {
            let found = node_files(&script, &format!("acked 1 {fault}"));
            assert_eq!(found, files_of(&disk.lose_power(keeping).image), "{script}; {fault}");
        }
    }
}
