//! The conditions under which programs failed: the kind of time, the architecture, and the files that ran. They are
//! comments of the saved file, so versions that do not know them can still read it.

use super::SavedFailure;
use super::migrate::FIRST_ARCHITECTURE;
use schism_base::kernel_version::KernelVersion;
use schism_core::schedule::with_given_version;
use schism_history::error::Error;
use schism_history::internal::hasher::StableHasher;
use schism_recording::trace::Digest;
use std::env::consts::ARCH;
use std::fmt::{self, Write as _};
use std::fs::File;
use std::hash::Hasher;
use std::io::Read;
use std::path::Path;
use std::str::FromStr;

/// The time in which programs run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimeKind {
    /// In the simulator, where a schedule always gives the same run.
    Virtual,
    /// As real processes.
    Real,
}

impl TimeKind {
    /// `virtual` or `real`.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            TimeKind::Virtual => "virtual",
            TimeKind::Real => "real",
        }
    }
}

impl fmt::Display for TimeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

impl FromStr for TimeKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<TimeKind, &'static str> {
        let is_named = |kind: &TimeKind| text.trim().eq_ignore_ascii_case(kind.word());
        let kind = [TimeKind::Virtual, TimeKind::Real].into_iter().find(is_named);
        kind.ok_or("expected `virtual` or `real`")
    }
}

/// A program or script that the nodes run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProgramFile {
    /// Without control characters. A path from a saved file is only compared and printed.
    pub path: String,
    /// Of the content. It shows changes, and is no protection against forgery.
    pub digest: Digest,
}

impl ProgramFile {
    /// `None` if the file cannot be read.
    pub fn read(path: &Path) -> Option<ProgramFile> {
        const PIECE: u64 = 1 << 20;
        let file = File::open(path).ok()?;
        let mut hasher = StableHasher::new(0);
        let mut bytes = Vec::new();
        while (&file).take(PIECE).read_to_end(&mut bytes).ok()? > 0 {
            hasher.write(&bytes);
            bytes.clear();
        }
        Some(ProgramFile::new(&path.display().to_string(), Digest(hasher.finish())))
    }

    pub fn new(path: &str, digest: Digest) -> ProgramFile {
        ProgramFile { path: path.replace(char::is_control, "?").trim().to_owned(), digest }
    }

    fn parse(text: &str) -> Option<ProgramFile> {
        let (digest, path) = text.split_once(' ').filter(|(digest, _)| digest.len() == 16)?;
        Some(ProgramFile::new(path, Digest(u64::from_str_radix(digest, 16).ok()?)))
    }
}

/// The file name of an absolute path, and any other name as it is. A committed file names no directory of a computer.
pub fn without_directory(name: &str) -> &str {
    // For Windows, a path from Linux is not absolute, because it has no drive.
    let file = Some(Path::new(name)).filter(|path| path.has_root()).and_then(Path::file_name);
    file.and_then(|file| file.to_str()).unwrap_or(name)
}

/// The comments that record these conditions.
pub fn comments(time: TimeKind, programs: &[ProgramFile]) -> String {
    let mut text = format!("# time   {time}\n");
    for ProgramFile { path, digest } in programs {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "# runs   {digest} {}", without_directory(path));
    }
    text
}

/// The comment that records the architecture of this process.
#[must_use]
pub fn architecture_comment() -> String {
    format!("# arch   {ARCH}\n")
}

/// The digests of a system under test, and of all that checks it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SystemDigests {
    /// Of the programs and files of the services, and of the keys that start them.
    pub system: Digest,
    /// Of the tests, the clients and the judge, and of the keys that configure checks.
    pub checks: Digest,
}

impl SystemDigests {
    /// The comments that record them.
    #[must_use]
    pub fn comments(self) -> String {
        format!("# system {}\n# checks {}\n", self.system, self.checks)
    }
}

impl SavedFailure {
    fn digest_of(&self, name: &str) -> Option<Digest> {
        let mut values = super::fields(&self.text, name).filter(|hex| hex.len() == 16);
        values.find_map(|hex| u64::from_str_radix(hex, 16).ok()).map(Digest)
    }

    /// Whether a release that records [`SystemDigests`] has saved the file. Users may delete that of the system.
    #[must_use]
    pub fn has_digests(&self) -> bool {
        self.digest_of("checks").is_some()
    }

    /// `None` unless the file has both.
    #[must_use]
    pub fn digests(&self) -> Option<SystemDigests> {
        Some(SystemDigests { system: self.digest_of("system")?, checks: self.digest_of("checks")? })
    }

    /// The kind of time that the file asks for, if its target has both. A failure that names none was saved
    /// when there was only real time. `None` for a schedule that somebody wrote.
    #[must_use]
    pub fn time(&self) -> Option<TimeKind> {
        let named = super::fields(&self.text, "time").find_map(|word| word.parse().ok());
        named.or((self.failure.is_some() || self.digest.is_some()).then_some(TimeKind::Real))
    }

    /// The architectures that a failure of the simulated kernel names, unless this process has one of them. The first
    /// is the one on which it was saved, and a user can add more.
    #[must_use]
    pub fn other_architectures(&self) -> Option<Vec<&str>> {
        // The explanation at the top of a file can have a line that begins with the same word.
        let lines = super::fields(&self.text, "arch").filter(|line| !line.contains(':'));
        let words = lines.flat_map(|line| line.split([' ', '\t', ',']));
        let mut names = Vec::from_iter(words.filter(|word| !word.is_empty()));
        if names.is_empty() {
            names.push(FIRST_ARCHITECTURE);
        }
        (self.failure.is_some() && !names.contains(&ARCH)).then_some(names)
    }

    /// The version of the kernel on which the file was saved. The latest for a schedule that somebody wrote.
    pub fn kernel(&self) -> Result<KernelVersion, Error> {
        Ok(self.migrate()?.kernel)
    }

    /// Whether its comments determine its version, as they do if a run has written them.
    pub fn has_version(&self) -> bool {
        let saved = SavedFailure::parse(&self.text);
        self.migration().is_numbered || saved.failure.is_some() || saved.digest.is_some()
    }

    /// The schedule without its comments. If those determine its version, the header names it instead.
    #[must_use]
    pub fn bare_schedule(&self) -> String {
        let lines =
            self.text.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty());
        let text: String = lines.flat_map(|line| [line, "\n"]).collect();
        match self.migrate() {
            Ok(file) if file.is_numbered || self.time() == Some(TimeKind::Virtual) => {
                with_given_version(&text, file.kernel)
            }
            _ => text,
        }
    }

    /// The names of the programs of the failure that are not among these.
    pub fn changed_programs(&self, current: &[ProgramFile]) -> Vec<String> {
        let saved = super::fields(&self.text, "runs").filter_map(ProgramFile::parse);
        let changed = saved.filter(|saved| current.iter().all(|now| now.digest != saved.digest));
        changed.map(|file| file.path).collect()
    }

    /// The program that has the name of a [changed](SavedFailure::changed_programs) one, and new content. A program that
    /// is only missing may never have run, so only a replacement shows a change.
    pub fn find_replacement<'a>(
        &self,
        name: &str,
        current: &'a [ProgramFile],
    ) -> Option<&'a ProgramFile> {
        let is_named = |now: &&ProgramFile| without_directory(&now.path) == without_directory(name);
        let is_unsaved = |now: &&ProgramFile| !self.text.contains(&now.digest.to_string());
        current.iter().filter(is_unsaved).find(is_named)
    }

    /// A sentence for each program of the failure that is not among these.
    pub fn missing_programs(&self, current: &[ProgramFile]) -> Vec<String> {
        let describe = |path: String| match self.find_replacement(&path, current) {
            Some(now) => format!("{} has changed since the failure was saved", now.path),
            None => {
                format!("the failure was saved with {path}, and no program of this run equals it")
            }
        };
        self.changed_programs(current).into_iter().map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_without_a_kind_of_time_were_saved_in_real_time() {
        let time = |text: &str| SavedFailure::parse(text).time();
        assert_eq!(time("# fails  a: b\nnodes 1"), Some(TimeKind::Real));
        assert_eq!(
            time("# time passes\r\n# fails  a: b\r\n# time   virtual\r\n"),
            Some(TimeKind::Virtual)
        );
        assert_eq!(time("# target redis\nnodes 1"), None);
    }

    #[test]
    fn a_failure_holds_for_the_architectures_that_it_names() {
        let others = |comments: &str| {
            let saved = SavedFailure::parse(&format!("# fails  a: b\n{comments}\nnodes 1"));
            saved.other_architectures().map(|names| names.join("+"))
        };
        assert_eq!(others(&architecture_comment()), None);
        assert_eq!(others("# arch   s390x  sparc\r").as_deref(), Some("s390x+sparc"));
        assert_eq!(others(&format!("# arch   s390x, {ARCH}")), None);
        for unnamed in ["", "# arch test: a node ends"] {
            assert_eq!(others(unnamed), others("# arch   x86_64"));
        }
        assert_eq!(SavedFailure::parse("# arch   s390x\nnodes 1").other_architectures(), None);
    }

    #[test]
    fn a_schedule_keeps_its_version_without_its_comments() {
        for (comment, expected) in [
            ("# format 6", "nodes 1  version 3\n"),
            ("# time   virtual", "nodes 1  version 1\n"),
            ("# time   real", "nodes 1\n"),
        ] {
            let saved = SavedFailure::parse(&format!("# fails  a: b\n{comment}\nnodes 1"));
            assert_eq!(saved.bare_schedule(), expected);
        }
    }

    #[test]
    fn a_program_is_known_by_its_content() {
        let file = |path, digest| ProgramFile::new(path, Digest(digest));
        let programs = [file("/bin/a b", 1), file("/bin/moved", 2), file("/bin/\x1bgone", 3)];
        let saved = SavedFailure::parse(&comments(TimeKind::Real, &programs));
        assert_eq!(saved.missing_programs(&programs), [""; 0]);
        assert_eq!(
            saved.missing_programs(&[file("/bin/a b", 4), file("/opt/moved", 2)]),
            [
                "/bin/a b has changed since the failure was saved",
                "the failure was saved with ?gone, and no program of this run equals it"
            ]
        );
    }
}
