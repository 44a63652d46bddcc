//! Holds the rules of a power loss against ext4, XFS and btrfs, in both directions. The same calls go to a
//! recorded folder and to a mounted image. A copy of that image is what a power loss would leave.
//!
//! The images have default options. After 1,000 random sequences of calls on Linux 7.3, the model explains each file in
//! all images of ext4, in 999 of XFS and in 993 of btrfs. In the others, truncated bytes or replaced files return, or a
//! rename loses both files. Unlike the model, btrfs can also keep an unsynced name without the earlier ones, and both
//! names of a file that has moved to another folder.

mod image;
mod rules;

use crate::random_calls::Random;
use crate::recorded::Recorded;
use image::{FileSystem, sync_all, write_page};
use schism_files::{Disk, Guarantees, Unsynced};
use schism_files_core::PAGE;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Result;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

type Files = BTreeMap<PathBuf, Vec<u8>>;

const NAMES: [&str; 4] = ["a", "b", "c", "d/a"];
const PAGES_MAX: u64 = 4;
const CALLS_MAX: u64 = 30;
/// The seeds whose images the model cannot leave, on Linux 7.3. With 594 and 102, bytes return that a truncation
/// had removed. With 971, a rename loses both files. With the others, a replaced or renamed file returns.
const BEYOND_THE_MODEL: [(&str, &[u64]); 2] =
    [("XFS", &[594]), ("btrfs", &[102, 179, 449, 451, 673, 971, 981])];

/// The model after a program has made these calls, and their result.
fn record<T>(calls: &dyn Fn(&Path) -> T) -> (Disk, T) {
    let mut recorded = Recorded::new(Guarantees::Usual);
    recorded.disk = Disk::default().with_unordered_syncs();
    let result = calls(recorded.folder.path());
    recorded.update();
    (recorded.disk, result)
}

/// Makes one random call, and describes it. Many fail, because a name does not exist.
fn call(folder: &Path, random: &mut Random) -> Result<String> {
    let [name, other] = [(); 2].map(|()| NAMES[random.below(4) as usize]);
    let path = folder.join(name);
    let offset = random.below(2 * PAGE as u64);
    let data = vec![1 + random.below(255) as u8; 1 + random.below(2 * PAGE as u64) as usize];
    let open = |flags| File::options().write(true).custom_flags(flags).open(&path);
    let write = |flags| open(flags)?.write_all_at(&data, offset);
    let (word, result) = match random.below(20) {
        0..=6 => ("write", write(libc::O_CREAT)),
        7 => ("O_DSYNC", write(libc::O_DSYNC)),
        8 => ("O_SYNC", write(libc::O_SYNC)),
        9 => ("truncate", open(0)?.set_len(offset)),
        10 | 11 => ("fsync", open(0)?.sync_all()),
        12 | 13 => ("fdatasync", open(0)?.sync_data()),
        14 => ("fsync of the directory", File::open(path.with_file_name(""))?.sync_all()),
        15 => ("rename", fs::rename(&path, folder.join(other))),
        16 => {
            let file = open(0)?;
            file.sync_all()?;
            fs::rename(&path, folder.join(other))?;
            ("fsync, rename, fdatasync", file.sync_data())
        }
        17 => ("link", fs::hard_link(&path, folder.join(other))),
        18 => ("unlink", fs::remove_file(&path)),
        _ => ("O_TRUNC", write(libc::O_TRUNC)),
    };
    result.map(|()| format!("{word} {name} {other} {offset}+{}", data.len()))
}

fn run_calls(folder: &Path, seed: u64) -> Vec<String> {
    let mut random = Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    fs::create_dir(folder.join("d")).expect("there is room");
    for name in &NAMES[..2] {
        fs::write(folder.join(name), [b'-'; PAGES_MAX as usize * PAGE]).expect("there is room");
        File::open(folder.join(name)).and_then(|file| file.sync_all()).expect("it exists");
    }
    if random.below(2) == 0 {
        sync_all(folder);
    }
    (0..=random.below(CALLS_MAX)).filter_map(|_| call(folder, &mut random).ok()).collect()
}

/// Lets the kernel write some pages, as it may at any time.
fn write_back(folder: &Path, random: &mut Random) {
    for path in NAMES.iter().map(|name| folder.join(name)).filter(|path| path.exists()) {
        (0..PAGES_MAX).filter(|_| random.below(2) == 0).for_each(|page| write_page(&path, page));
    }
}

/// The files that the model leaves after these numbers of changes, with this number of pages.
fn left(disk: &Disk, names: usize, data: usize, pages: usize, leaves_zeros: bool) -> Files {
    let changes = |place| if matches!(place, Unsynced::Names { .. }) { names } else { data };
    disk.after_writeback(&changes, &|page| page < pages, leaves_zeros).files()
}

/// Whether the model can leave these paths as they are, with each length and each page. The kernel writes the
/// pages of a file at different times, so each may come from another image.
fn can_leave(disk: &Disk, real: &Files, paths: &[&str]) -> bool {
    let counts = || 0..=2 * CALLS_MAX as usize;
    let has_names = |files: Files| {
        paths.iter().map(Path::new).all(|it| files.contains_key(it) == real.contains_key(it))
    };
    counts().filter(|names| has_names(left(disk, *names, 0, 0, false))).any(|names| {
        let choices = counts().flat_map(|data| (0..=PAGES_MAX).map(move |pages| (data, pages)));
        let with_and_without_zeros = |(data, pages)| {
            [false, true].map(|zeros| left(disk, names, data, pages as usize, zeros))
        };
        let images: Vec<Files> = choices.flat_map(with_and_without_zeros).collect();
        paths.iter().filter_map(|path| real.get_key_value(Path::new(path))).all(|(path, bytes)| {
            let has_page = |(index, page): (usize, &[u8])| {
                images.iter().any(|image| {
                    let padded = image[path].iter().chain(std::iter::repeat(&0));
                    padded.skip(index * PAGE).take(page.len()).eq(page)
                })
            };
            images.iter().any(|image| image[path].len() == bytes.len())
                && bytes.chunks(PAGE).enumerate().all(has_page)
        })
    })
}

fn describe(files: &Files) -> String {
    let runs = |bytes: &[u8]| -> Vec<(usize, u8)> {
        bytes.chunk_by(|one, other| one == other).map(|run| (run.len(), run[0])).collect()
    };
    files.iter().map(|(path, bytes)| format!("\n{path:?} {:?}", runs(bytes))).collect()
}

#[test]
#[ignore = "needs root, a loop device, and mkfs for ext4, XFS and btrfs"]
fn soak_the_model_can_lose_what_file_systems_lose() {
    let seeds = schism_test_scale::by_scale(100, 100, 1_000);
    let mut failures = Vec::new();
    for system in FileSystem::all() {
        let (mut lossy, mut partial) = (0, 0);
        for seed in 1..=seeds {
            let (disk, calls) = record(&|folder| run_calls(folder, seed));
            let real = system.lose_power_after(&|folder| {
                assert_eq!(run_calls(folder, seed), calls);
                if seed % 2 == 0 {
                    write_back(folder, &mut Random(seed << 20));
                    system.commit();
                }
            });
            // The model keeps the first unsynced changes of names. btrfs can keep others, and lose those.
            let together = if system.name == "btrfs" { 1 } else { NAMES.len() };
            let synced = left(&disk, 0, 0, 0, false);
            let is_known =
                BEYOND_THE_MODEL.iter().any(|it| it.0 == system.name && it.1.contains(&seed));
            if !is_known && !NAMES.chunks(together).all(|paths| can_leave(&disk, &real, paths)) {
                let [name, real, synced] =
                    [system.name, &describe(&real), &describe(&synced)].map(str::to_owned);
                failures
                    .push(format!("seed {seed}: {calls:#?}\n{name} left:{real}\nsynced:{synced}"));
            }
            let has_lost = real != disk.after_crash().files();
            lossy += u64::from(has_lost);
            partial += u64::from(has_lost && real != synced);
        }
        let name = system.name;
        println!(
            "{name}, {seeds} images: {lossy} lost changes, and {partial} of those kept others"
        );
        assert!(lossy > seeds / 4 && partial > seeds / 10, "the copies show too little");
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
