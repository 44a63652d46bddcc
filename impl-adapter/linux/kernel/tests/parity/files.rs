//! Makes the same random file calls in a real directory and in a machine's overlay of an equal one.

use super::show;
use rustix::fs::{
    self as calls, AtFlags, CWD, FlockOperation, Mode, OFlags, RenameFlags, Stat, inotify,
};
use schism_linux_kernel::{Boot, Clocks, Ending, FileView, Machine, Output};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{Read, Seek, SeekFrom, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{DirEntryExt, FileExt};
use std::path::{Path, PathBuf};

/// The files that exist at the start. `h` is a hard link to `d/f`, and `l` a symbolic link to `f`.
const ORIGINALS: [&str; 9] = ["f", "g", "h", "l", "d", "d/f", "d/s", "d/s/f", "e"];
const OTHER_NAMES: [&str; 6] = ["n", "n/f", "n/s", "d/n", "e/f", "f/"];
/// The times that the setup and the calls set are before this one, in seconds. All clocks are after it.
const LAST_SET_TIME: i64 = 1_000;
const CALLS: u32 = 40;

/// The programs that share one machine.
const fn seeds(batch: u64) -> std::ops::Range<u64> {
    batch * 50..(batch + 1) * 50
}

fn set_time(path: &Path, seconds: i64) -> rustix::io::Result<()> {
    let time = calls::Timespec { tv_sec: seconds, tv_nsec: 0 };
    let times = calls::Timestamps { last_access: time, last_modification: time };
    calls::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)
}

fn create_originals(root: &Path) {
    for name in ["d/s", "e"] {
        fs::create_dir_all(root.join(name)).unwrap();
    }
    for name in ["f", "g", "d/f", "d/s/f"] {
        fs::write(root.join(name), format!("old {name}")).unwrap();
    }
    fs::hard_link(root.join("d/f"), root.join("h")).unwrap();
    std::os::unix::fs::symlink("f", root.join("l")).unwrap();
    ORIGINALS.into_iter().chain([""]).for_each(|name| set_time(&root.join(name), 1).unwrap());
}

struct Program<'a> {
    root: PathBuf,
    random: DefaultHasher,
    files: [Option<File>; 3],
    watcher: &'a OwnedFd,
    watches: Vec<i32>,
    /// By their inodes, until they lose their last name. Linux may then use an inode again.
    originals: BTreeMap<u64, &'static str>,
}

impl Program<'_> {
    fn below(&mut self, limit: usize) -> usize {
        limit.hash(&mut self.random);
        self.random.finish() as usize % limit
    }

    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.below(values.len())]
    }

    fn name(&mut self) -> &'static str {
        if self.below(4) == 0 { self.pick(&OTHER_NAMES) } else { self.pick(&ORIGINALS) }
    }

    /// Leaves out the size and the links of a directory, which differ between file systems.
    fn describe(&self, status: Stat) -> String {
        let is_directory = status.st_mode & libc::S_IFMT == libc::S_IFDIR;
        let size = (!is_directory).then_some((status.st_size, status.st_nlink));
        let time = Some(status.st_mtime).filter(|time| *time <= LAST_SET_TIME);
        let original = self.originals.get(&status.st_ino);
        // The other bits depend on the umask.
        format!("{original:?} {:o} {size:?} {time:?}", status.st_mode & !0o077)
    }

    fn list(&self, path: &Path) -> std::io::Result<Vec<String>> {
        let entries = fs::read_dir(path)?.map(Result::unwrap);
        let describe =
            |it: fs::DirEntry| format!("{:?} {:?}", it.file_name(), self.originals.get(&it.ino()));
        let mut names = Vec::from_iter(entries.map(describe));
        names.sort();
        Ok(names)
    }

    fn close(&mut self, slot: usize) {
        // A process that another test starts may hold the descriptor for a moment.
        if let Some(file) = self.files[slot].take() {
            calls::flock(&file, FlockOperation::Unlock).unwrap();
        }
    }

    fn open(&mut self) -> String {
        let (name, slot) = (self.name(), self.below(self.files.len()));
        let access = self.pick(&[OFlags::RDONLY, OFlags::RDONLY, OFlags::WRONLY, OFlags::RDWR]);
        let more = [
            OFlags::TRUNC,
            OFlags::APPEND,
            OFlags::CREATE,
            OFlags::CREATE | OFlags::EXCL,
            OFlags::NOFOLLOW,
        ];
        let flags = access | if self.below(2) == 0 { self.pick(&more) } else { OFlags::empty() };
        self.close(slot);
        let result =
            calls::open(self.root.join(name), flags | OFlags::CLOEXEC, Mode::RUSR | Mode::WUSR);
        let result = result.map(|file| self.files[slot] = Some(file.into()));
        show(&format!("open {name} {flags:?} as {slot}"), result)
    }

    /// Makes a call that may remove the last name of the file at `victim`.
    fn remove(
        &mut self,
        victim: &Path,
        call: &dyn Fn() -> rustix::io::Result<()>,
    ) -> rustix::io::Result<()> {
        let before = calls::lstat(victim);
        call()?;
        if let Ok(status) = before
            && (status.st_nlink == 1 || status.st_mode & libc::S_IFMT == libc::S_IFDIR)
            && !calls::lstat(victim).is_ok_and(|after| after.st_ino == status.st_ino)
        {
            self.originals.remove(&status.st_ino);
        }
        Ok(())
    }

    fn call_with_names(&mut self) -> String {
        let names = [self.name(), self.name()];
        let [path, other] = &names.map(|name| self.root.join(name));
        let rename = |flags| calls::renameat_with(CWD, path, CWD, other, flags);
        let text = match self.below(16) {
            0 | 1 => show("rename", self.remove(other, &|| rename(RenameFlags::empty()))),
            2 => show("rename to a new name", rename(RenameFlags::NOREPLACE)),
            3 => show("exchange", rename(RenameFlags::EXCHANGE)),
            4 => show("unlink", self.remove(path, &|| calls::unlink(path))),
            5 => show("rmdir", self.remove(path, &|| calls::rmdir(path))),
            6 => show("mkdir", calls::mkdir(path, Mode::RWXU)),
            7 => show("link", calls::link(path, other)),
            8 => show("symlink", calls::symlink("f", path)),
            9 => show("readlink", fs::read_link(path)),
            10 => show("chmod", calls::chmod(path, Mode::RWXU)),
            11 => show("set time", set_time(path, 2 + self.below(9) as i64)),
            12 => show("list", self.list(path)),
            13 => {
                use inotify::WatchFlags as Flags;
                let events =
                    Flags::MODIFY | Flags::CREATE | Flags::DELETE | Flags::MOVE | Flags::MOVE_SELF;
                let result = inotify::add_watch(self.watcher, path, events);
                show("watch", result.map(|watch| self.watches.push(watch)))
            }
            _ => show("stat", calls::stat(path).map(|status| self.describe(status))),
        };
        format!("{names:?} {text}")
    }

    fn call_with_file(&mut self, mut file: &File) -> String {
        let (place, mut buffer) = (self.below(12), [0; 5]);
        let bytes = &b"new"[..self.below(4)];
        let text = match self.below(14) {
            0 | 1 => show("read", file.read(&mut buffer)),
            2 | 3 => show("write", file.write(bytes)),
            4 => show("pwrite", file.write_at(bytes, place as u64)),
            5 if !file.metadata().unwrap().is_dir() => {
                show("seek", file.seek(SeekFrom::Start(place as u64)))
            }
            6 => show("ftruncate", file.set_len(place as u64)),
            7 => {
                use FlockOperation::{NonBlockingLockExclusive, NonBlockingLockShared};
                let kind = self.pick(&[NonBlockingLockShared, NonBlockingLockExclusive]);
                show(&format!("flock {kind:?}"), calls::flock(file, kind))
            }
            8 => show("fallocate", calls::fallocate(file, calls::FallocateFlags::empty(), 0, 20)),
            9 => show("reopen", fs::write(format!("/proc/self/fd/{}", file.as_raw_fd()), bytes)),
            10 => show("fchmod", calls::fchmod(file, Mode::RWXU)),
            11 => show(
                "fstatat",
                calls::statat(file, "f", AtFlags::empty()).map(|it| self.describe(it)),
            ),
            _ => show("fstat", calls::fstat(file).map(|status| self.describe(status))),
        };
        format!("{text} {}", buffer.escape_ascii())
    }

    fn take_events(&self) -> Vec<String> {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let (mut reader, mut events) =
            (inotify::Reader::new(self.watcher, &mut buffer), Vec::new());
        while let Ok(event) = reader.next() {
            let watch = self.watches.iter().position(|watch| *watch == event.wd());
            // Linux ends a watch when it frees the inode, which its caches can delay.
            if let Some(watch) = watch.filter(|_| event.events() != inotify::ReadFlags::IGNORED) {
                events.push(format!("{watch} {:?} {:?}", event.events(), event.file_name()));
            }
        }
        events
    }

    /// Makes one call, and also returns its effects on watches.
    fn step(&mut self) -> String {
        let slot = self.below(self.files.len());
        let text = match (self.below(5), self.files[slot].take()) {
            (0 | 1, Some(file)) => {
                let text = format!("{slot}: {}", self.call_with_file(&file));
                self.files[slot] = Some(file);
                text
            }
            (kind, file) => {
                self.files[slot] = file;
                if kind <= 2 { self.open() } else { self.call_with_names() }
            }
        };
        format!("{text} {:?}", self.take_events())
    }

    fn describe_tree(&self, name: &Path, lines: &mut Vec<String>) {
        let path = self.root.join(name);
        let status = self.describe(calls::lstat(&path).unwrap());
        let content = fs::read(&path).ok().map(|bytes| bytes.escape_ascii().to_string());
        lines.push(format!("{} {status} {content:?}", name.display()));
        if !path.is_symlink() {
            let entries = fs::read_dir(&path).into_iter().flatten();
            let mut names = Vec::from_iter(entries.map(|entry| entry.unwrap().file_name()));
            names.sort();
            names.iter().for_each(|inner| self.describe_tree(&name.join(inner), lines));
        }
    }
}

/// Runs each program of a batch in its directory in a folder. Its lines are those of its calls and of its final files.
fn run_programs(folder: &Path, batch: u64, calls: u32) -> Vec<String> {
    let watcher =
        inotify::init(inotify::CreateFlags::NONBLOCK | inotify::CreateFlags::CLOEXEC).unwrap();
    let run = |seed: u64| {
        let root = folder.join(seed.to_string());
        let original = |name| (calls::lstat(root.join(name)).unwrap().st_ino, name);
        let originals = ORIGINALS.map(original).into();
        let (random, files, watches) = Default::default();
        let mut program = Program { root, random, files, watcher: &watcher, watches, originals };
        seed.hash(&mut program.random);
        let mut lines = Vec::from_iter((0..calls).map(|_| program.step()));
        program.describe_tree(Path::new(""), &mut lines);
        lines.join("\n")
    };
    seeds(batch).map(run).collect()
}

fn simulated(folder: &Path, batch: u64) -> Vec<String> {
    let variables = [("FOLDER", folder.display().to_string()), ("BATCH", batch.to_string())];
    let environment = variables.map(|(name, value)| (name.to_owned(), value)).into();
    let boot = Boot {
        node: 1,
        environment,
        view: FileView { has_overlay: true, ..FileView::default() },
        ..Boot::default()
    };
    let main = || {
        let [folder, batch] = ["FOLDER", "BATCH"].map(|name| std::env::var(name).unwrap());
        for text in run_programs(Path::new(&folder), batch.parse().unwrap(), CALLS) {
            schism_linux_kernel::guest::send(text.as_bytes());
        }
    };
    let mut machine = Machine::start(&boot, main).unwrap();
    let (mut texts, mut ending, mut due) = (Vec::new(), None, Some(0));
    while let Some(now) = due.filter(|_| ending.is_none()) {
        let step = machine.step(Clocks { now, jumped: 0 }, &[]);
        for output in step.outputs {
            match output {
                Output::Message(bytes) => texts.push(String::from_utf8(bytes).unwrap()),
                Output::Log(text) | Output::Unsupported(text) => panic!("{text}"),
                _ => {}
            }
        }
        (ending, due) = (step.ending, step.wake_at);
    }
    assert_eq!((ending, texts.len()), (Some(Ending::Status(0)), seeds(batch).count()));
    texts
}

fn compare(batch: u64) {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    seeds(batch).for_each(|seed| create_originals(&folder.join(seed.to_string())));
    let before = run_programs(folder, batch, 0);
    let simulated = simulated(folder, batch);
    assert_eq!(run_programs(folder, batch, 0), before, "the real files must not change");
    let real = run_programs(folder, batch, CALLS);
    for (seed, (real, simulated)) in seeds(batch).zip(real.iter().zip(&simulated)) {
        let equal =
            real.lines().zip(simulated.lines()).take_while(|(one, other)| one == other).count();
        let lines = Vec::from_iter(real.lines().take(equal + 1)).join("\n");
        assert!(
            real == simulated,
            "seed {seed}\n{lines}\nbut simulated {:?}",
            simulated.lines().nth(equal)
        );
    }
}

#[test]
fn the_overlay_behaves_like_a_real_directory() {
    compare(0);
}

#[test]
#[ignore = "takes half a minute"]
fn soak_the_overlay_behaves_like_a_real_directory() {
    (1..40).for_each(compare);
}
