//! Takes the power from a folder that a program wrote to with `LD_PRELOAD`.

use schism_files::{Disk, Guarantees, Kept, Unsynced, read_journal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs, io};

const HELP: &str = "\
Shows what a power loss does to the files of a program.

Start the program like this. It must not run any more when you cut its power:
  SCHISM_FILES_FOLDER=data SCHISM_FILES_JOURNAL=journal LD_PRELOAD=libschism_files_preload.so program

Usage: cut-power <FOLDER> <JOURNAL> [KEEP] [--strict]
       cut-power <FOLDER> <JOURNAL> --verify

  KEEP      Unsynced changes that reach the disk: nothing (default), all, a share such as 70%,
            pages 1 3 of every 4, or a number that selects some of them. The same number selects
            the same ones.
  --strict  Keep only what POSIX promises. New files then need a sync of their folder
  --verify  Change nothing, and check that the journal explains all files. Do this once, after the
            program ended by itself: it fails if the program bypasses libc

The exit code is 3, and nothing changes, if the program may have synced unseen, as with io_uring.
";

/// The arguments of the command.
struct Options {
    folder: PathBuf,
    journal: PathBuf,
    keep: Keep,
    guarantees: Guarantees,
    verify: bool,
}

/// The selection of unsynced changes.
enum Keep {
    All(Kept),
    Some(u64),
    Percent(u8),
    /// The pages with these numbers, from 1, in each group of this size.
    Pages {
        pages: Vec<usize>,
        group: usize,
        leaves_zeros: bool,
    },
}

fn main() -> ExitCode {
    let Some(options) = parse(env::args().skip(1)) else {
        eprint!("{HELP}");
        return ExitCode::from(2);
    };
    match run(&options) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("cut-power: {error}");
            ExitCode::FAILURE
        }
    }
}

fn parse(arguments: impl Iterator<Item = String>) -> Option<Options> {
    let (flags, values): (Vec<_>, Vec<_>) = arguments.partition(|value| value.starts_with("--"));
    let mut options = Options {
        folder: values.first()?.into(),
        journal: values.get(1)?.into(),
        keep: parse_keep(&values.get(2..)?.join(" "))?,
        guarantees: Guarantees::Usual,
        verify: false,
    };
    for flag in flags {
        match flag.as_str() {
            "--strict" => options.guarantees = Guarantees::Strict,
            "--verify" => options.verify = true,
            _ => return None,
        }
    }
    Some(options)
}

fn parse_keep(text: &str) -> Option<Keep> {
    let without_zeros = text.strip_suffix(" and zeros").filter(|text| text.starts_with("page"));
    Some(match &without_zeros.unwrap_or(text).split_whitespace().collect::<Vec<&str>>()[..] {
        [] | ["nothing"] => Keep::All(Kept::Nothing),
        ["all"] => Keep::All(Kept::All),
        [number] => match number.strip_suffix('%') {
            Some(percent) => Keep::Percent(percent.parse().ok().filter(|percent| *percent <= 100)?),
            None => Keep::Some(number.parse().ok()?),
        },
        ["page" | "pages", pages @ .., "of", "every", group] if !pages.is_empty() => {
            let group: usize = group.parse().ok()?;
            let page = |word: &&str| word.parse().ok().filter(|page| (1..=group).contains(page));
            let pages = pages.iter().map(page).collect::<Option<_>>()?;
            Keep::Pages { pages, group, leaves_zeros: without_zeros.is_some() }
        }
        _ => return None,
    })
}

fn run(options: &Options) -> io::Result<ExitCode> {
    let Options { folder, journal, .. } = options;
    let mut disk = Disk::new(options.guarantees).with_unordered_syncs();
    read_journal(journal)?.iter().for_each(|operation| disk.apply(operation));
    if let Some(doubt) = doubt(&disk, journal) {
        eprintln!("cut-power: inconclusive, so the files stay as they are: {doubt}");
        return Ok(ExitCode::from(3));
    }
    if options.verify {
        disk.after_crash().verify(folder)?;
        println!("The journal explains all files in {}.", folder.display());
        return Ok(ExitCode::SUCCESS);
    }
    // Not an error: a program that is killed between a call and its record also leaves a difference.
    if let Some(path) = disk.current().find_difference(folder)? {
        let path = path.display();
        eprintln!("cut-power: `{path}` differs from the journal, so a loss in it is inconclusive");
    }
    let mut changes = 0;
    disk.after_power_loss(&mut |place| {
        changes += count_changes(place);
        Kept::Nothing
    });
    let image = match options.keep {
        Keep::All(kept) => disk.after_power_loss(&mut |_| kept),
        Keep::Some(mut seed) => disk.after_power_loss(&mut |place| {
            seed = seed.wrapping_add(1);
            select(seed, count_changes(place))
        }),
        Keep::Percent(percent) => disk.after_power_loss_keeping(percent),
        Keep::Pages { ref pages, group, leaves_zeros } => disk.after_writeback(
            &|_| usize::MAX,
            &|page| pages.contains(&(page % group + 1)),
            leaves_zeros,
        ),
    };
    image.write_to(folder)?;
    // The next program describes the folder as it is now in a new journal.
    fs::remove_file(journal)?;
    println!("{} lost its power. Unsynced changes: {changes}", folder.display());
    Ok(ExitCode::SUCCESS)
}

const fn count_changes(place: Unsynced) -> usize {
    let (Unsynced::Names { changes } | Unsynced::File { changes, .. }) = place;
    changes
}

/// The reason why a change that seems unsynced may have been synced.
fn doubt(disk: &Disk, journal: &Path) -> Option<String> {
    let mut gap = journal.canonicalize().ok()?.into_os_string();
    gap.push(".gap");
    let gap = fs::read_to_string(gap).ok()?;
    let (before, after) =
        (disk.current().paths(), disk.after_power_loss(&mut |_| Kept::Nothing).paths());
    let mut files = before.iter().chain(&after);
    let (path, _) = files
        .find(|(path, file)| before.get(*path) != after.get(*path) || !disk.is_synced(**file))?;
    Some(format!("`{}` seems unsynced, but {gap}", path.display()))
}

/// Selects a part of some changes. It depends on nothing but the seed.
fn select(seed: u64, changes: usize) -> Kept {
    // The finalizer of SplitMix64 distributes the bits of the seed.
    let mut bits = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    let count = (bits >> 8) as usize % (changes + 1);
    match bits % 5 {
        0 => Kept::Nothing,
        1 => Kept::All,
        2 => Kept::First(count),
        3 => Kept::Torn { changes: count, percent: (bits >> 40) as u8 % 100 },
        _ => Kept::Only(count),
    }
}
