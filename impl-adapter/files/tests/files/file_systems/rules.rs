//! Brings about each rule of a power loss on each file system for which reports call it known.

use super::image::{FileSystem, sync_all, write_page};
use super::{describe, record};
use schism_files_core::{Keeping, PAGE, Rule};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Result, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Changes of the name `d/f` or `d/old`. A loss may need a commit of the journal at a `;`.
const CHANGES: [&str; 8] = [
    "create d/f",
    "link d/old d/f",
    "rename d/old d/f",
    "rename e/old d/f",
    "remove d/old",
    "write d/new 0 9, fsync d/new; rename d/new d/f",
    "write d/new 0 9, fsync d/new; rename d/new d/old",
    "mkdir d/new, write d/new/f 0 9, fsync d/new/f; rename d/new d/f",
];

/// Calls that follow one of those changes. Each leaves nothing of its own unsynced.
const SYNCS: [&str; 20] = [
    "",
    "fsync d/f",
    "fdatasync d/f",
    "write d/f 9 9, fdatasync d/f",
    "fsync d",
    "fsync .",
    "fsync d/other",
    "write d/other 0 9, fdatasync d/other",
    "write d/other 0 9, fsync d/other",
    "write d/other 12288 9, fdatasync d/other",
    "write d/more 0 9, fsync d/more",
    "create g/more, fsync g",
    "fdatasync d/f, fsync .",
    "fdatasync d/f, write d/other 12288 9, fsync d/other",
    "create g/more, rename g/more g/moved, fsync g/moved",
    "create d/more, rename d/more d/moved, fsync d/moved",
    "write d/more 0 9, fsync d/more, rename d/more d/moved, fsync d/moved",
    "mkdir g/more, fsync g/more",
    "write d/other 0 9, fsync d/other, rename d/other d/moved, fsync d/moved",
    "rename d/other d/moved, fsync d/moved",
];

/// A loss that the model lacks: if btrfs saves the new folder of this file, the file can keep its old name, too.
const HALF_RENAME: &str = "rename e/old d/f";

/// Makes calls in a folder with some synced files. `kernel` gets each `;`, and all that is no call.
fn run(folder: &Path, calls: &str, kernel: &dyn Fn(&[&str])) -> Result<()> {
    for name in ["d", "e", "g"] {
        fs::create_dir(folder.join(name))?;
    }
    for name in ["d/old", "e/old", "d/other"] {
        // A longer write would get a larger unit of the cache, which is written back as a whole.
        let mut file = File::create(folder.join(name))?;
        (0..3).try_for_each(|_| file.write_all(&[b'-'; PAGE]))?;
    }
    fs::write(folder.join("d/short"), b"short")?;
    sync_all(folder);
    for call in calls.replace(';', ", ;,").split(',') {
        let open = |name| File::open(folder.join(name));
        let number = |word: &str| word.parse::<u64>().expect("it is a number");
        match call.split_whitespace().collect::<Vec<&str>>()[..] {
            [] => {}
            ["create", name] => drop(File::create(folder.join(name))?),
            ["mkdir", name] => fs::create_dir(folder.join(name))?,
            ["link", from, to] => fs::hard_link(folder.join(from), folder.join(to))?,
            ["rename", from, to] => fs::rename(folder.join(from), folder.join(to))?,
            ["remove", name] => fs::remove_file(folder.join(name))?,
            ["fsync", name] => open(name)?.sync_all()?,
            ["fdatasync", name] => open(name)?.sync_data()?,
            ["cut", name, length] => {
                File::options().write(true).open(folder.join(name))?.set_len(number(length))?;
            }
            ["write", name, offset, length] => {
                let file = File::options()
                    .write(true)
                    .create(true)
                    .truncate(false)
                    .open(folder.join(name));
                file?.write_all_at(&vec![b'x'; number(length) as usize], number(offset))?;
            }
            ref words => kernel(words),
        }
    }
    Ok(())
}

/// Checks that the file systems of the rule leave the same files as the model. Without a loss, all must.
/// Returns the rule.
fn compare(
    systems: &[FileSystem],
    calls: &str,
    keeping: Keeping,
    failures: &mut Vec<String>,
) -> Option<Rule> {
    let (disk, ()) = record(&|folder| run(folder, calls, &|_| ()).expect("the calls are valid"));
    let loss = disk.lose_power(keeping);
    let rule = loss.rules.0.keys().max().copied();
    let is_named =
        |it: &&FileSystem| rule.is_none_or(|rule| rule.file_systems().contains(&it.name));
    for system in systems.iter().filter(is_named) {
        let leave = |commits: bool| {
            system.lose_power_after(&|folder| {
                let kernel = |words: &[&str]| match words {
                    [";"] if !commits => {}
                    [";" | "commit"] => system.commit(),
                    ["page", name, page] => {
                        write_page(&folder.join(name), page.parse().expect("it is a number"));
                    }
                    _ => panic!("unknown call {words:?}"),
                };
                run(folder, calls, &kernel).expect("the calls are valid");
            })
        };
        let (expected, mut real) = (loss.image.files(), leave(false));
        if system.name == "btrfs" && calls.starts_with(HALF_RENAME) && rule.is_none() {
            real.remove(Path::new("e/old"));
        }
        if real != expected && !(rule.is_some() && calls.contains(';') && leave(true) == expected) {
            let [real, expected] = [&real, &expected].map(describe);
            failures.push(format!(
                "{calls}: {rule:?}\n{} left:{real}\nthe model:{expected}",
                system.name
            ));
        }
    }
    rule
}

#[test]
#[ignore = "needs root, a loop device, and mkfs for ext4, XFS and btrfs"]
fn soak_file_systems_lose_the_names_that_the_model_loses() {
    let (systems, mut failures, mut rules) = (FileSystem::all(), Vec::new(), BTreeSet::new());
    for change in CHANGES {
        let has_file = change.ends_with("d/f") && !change.starts_with("mkdir");
        for sync in SYNCS.iter().filter(|sync| has_file || !sync.contains("d/f")) {
            let calls = format!("{change}, {sync}");
            rules.insert(compare(&systems, &calls, Keeping::Percent(0), &mut failures));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    let expected = [
        Rule::UnsyncedName,
        Rule::NameAfterEmptySync,
        Rule::NameAfterOtherSync,
        Rule::NameAfterDataSync,
    ];
    assert_eq!(rules, expected.map(Some).into_iter().chain([None]).collect());
}

#[test]
#[ignore = "needs root, a loop device, and mkfs for ext4, XFS and btrfs"]
fn soak_file_systems_lose_the_data_that_the_model_loses() {
    let second = Keeping::Pages { keeps: &|page| page == 1, leaves_zeros: false };
    let zeros = Keeping::Pages { keeps: &|_| false, leaves_zeros: true };
    let cases = [
        ("write d/old 0 9", Keeping::Percent(0), Rule::UnsyncedData),
        ("write d/old 12288 9", Keeping::Percent(0), Rule::UnsyncedData),
        ("write d/f 0 9, commit", second, Rule::UnsyncedData),
        (
            "write d/old 0 9, page d/old 0, commit, write d/old 9 9",
            Keeping::Percent(50),
            Rule::UnsyncedData,
        ),
        ("write d/new 0 9, rename d/new d/old, commit", second, Rule::NameBeforeData),
        ("write d/old 12288 8000, page d/old 3, commit", Keeping::Percent(70), Rule::TornAppend),
        ("write d/old 0 8192, page d/old 0, commit", Keeping::Percent(50), Rule::PagesInAnyOrder),
        (
            "write d/old 0 9, write d/old 8192 9, page d/old 2, commit",
            second,
            Rule::PagesInAnyOrder,
        ),
        ("write d/short 5 9, commit", zeros, Rule::Zeros),
        (
            "cut d/old 5000, write d/old 5000 100, page d/old 1",
            Keeping::TornTruncations { leaves_zeros: false },
            Rule::TornTruncation,
        ),
    ];
    let (systems, mut failures) = (FileSystem::all(), Vec::new());
    for (calls, keeping, rule) in cases {
        assert_eq!(compare(&systems, calls, keeping, &mut failures), Some(rule), "{calls}");
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
