//! Chooses the date at which the simulated clocks start, so that the certificates of a system are valid. The date
//! depends only on files, and never on the real clock. So a run repeats exactly, even after they have expired.

use super::errors::KeyErrors;
use super::keys::SystemKeys;
use super::{Topology, invalid};
use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::civil::date;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use schism_linux_types::{ImageFile, ImageRoot, START_DATE};
use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

const DAY: u64 = 86_400;
/// A certificate that has expired before 2026 is taken for a test fixture that is meant to be invalid.
const EXPIRY_MIN: u64 = 1_767_225_600;
const ENDINGS: [&str; 6] = ["cer", "cert", "crt", "der", "jks", "pem"];
/// A larger file is a bundle of public authorities.
const FILE_SIZE_MAX: u64 = 32 << 10;
/// The number of directories that are searched in one tree, from the top down.
const FOLDERS_MAX: usize = 500;
/// The directories of libraries, of public authorities and of results.
const SKIPPED: &str = "ca-certificates ca-trust include lib lib64 node_modules proptest-regressions share \
    site-packages target vendor";

/// The seconds since 1970 for a date or a time of RFC 3339, to the minute. Without an offset, it is in UTC.
fn parse_date(text: &str) -> Option<u64> {
    let pieces = Pieces::parse(text).ok()?;
    let time = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    // A `Timestamp` ends before the last day of 9999, on which many certificates expire.
    let seconds = time.duration_since(date(1970, 1, 1).into()).as_secs();
    let ahead = pieces.to_numeric_offset().map_or(0, Offset::seconds);
    u64::try_from(seconds - i64::from(ahead)).ok().map(|seconds| seconds - seconds % 60)
}

/// Reads a `Time` of RFC 5280, section 4.1.2.5, to the minute. Also returns the bytes after it.
fn read_time(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (century, (text, rest)) = match bytes {
        [0x17, 13, b'0'..=b'4', ..] => ("20", bytes[2..].split_at_checked(13)?),
        [0x17, 13, rest @ ..] => ("19", rest.split_at_checked(13)?),
        [0x18, 15, rest @ ..] => ("", rest.split_at_checked(15)?),
        _ => return None,
    };
    let text = format!("{century}{}", str::from_utf8(text).ok()?);
    Some((parse_date(&format!("{}T{}", text.get(..8)?, text.get(8..12)?))?, rest))
}

/// The validity of each certificate in a file: a sequence of two times, in PEM or anywhere in binary data.
fn read_validities(file: &Path) -> Vec<Range<u64>> {
    let is_small = file.metadata().is_ok_and(|it| it.is_file() && it.len() <= FILE_SIZE_MAX);
    let mut bytes = if is_small { fs::read(file).unwrap_or_default() } else { Vec::new() };
    let text = String::from_utf8_lossy(&bytes).into_owned();
    for block in text.split("-----BEGIN CERTIFICATE-----").skip(1) {
        let block: String = block.split('-').take(1).flat_map(str::split_whitespace).collect();
        bytes.extend(BASE64_STANDARD.decode(block).unwrap_or_default());
    }
    let read = |at: usize| {
        let [0x30, 30 | 32 | 34, times @ ..] = &bytes[at..] else { return None };
        let (start, rest) = read_time(times)?;
        Some(start..read_time(rest)?.0)
    };
    (0..bytes.len()).filter_map(read).filter(|valid| valid.end >= EXPIRY_MIN).collect()
}

/// The files of a tree that are named like certificates. `list` returns each name of a directory, with the entry and
/// whether that is a directory.
fn find_certificates<T>(top: T, list: impl Fn(&T) -> Vec<(String, T, bool)>) -> Vec<T> {
    let (mut folders, mut found) = (VecDeque::from([top]), Vec::new());
    for _ in 0..FOLDERS_MAX {
        let Some(folder) = folders.pop_front() else { break };
        for (name, entry, is_folder) in list(&folder) {
            if !is_folder {
                let ending = name.rsplit('.').next().unwrap_or_default();
                found.extend(ENDINGS.contains(&ending).then_some(entry));
            } else if !name.starts_with('.') && SKIPPED.split_whitespace().all(|it| it != name) {
                folders.push_back(entry);
            }
        }
    }
    found
}

fn find_on_host(top: &Path) -> Vec<PathBuf> {
    if top.is_file() {
        return vec![top.to_owned()];
    }
    find_certificates(top.to_owned(), |folder| {
        let describe = |entry: fs::DirEntry| {
            let is_folder = entry.file_type().is_ok_and(|kind| kind.is_dir());
            (entry.file_name().display().to_string(), entry.path(), is_folder)
        };
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        Vec::from_iter(entries.map(describe).collect::<BTreeSet<_>>())
    })
}

fn find_in_image(image: &ImageRoot) -> Vec<PathBuf> {
    let Ok((_, Some(top))) = image.resolve("/") else { return Vec::new() };
    let found = find_certificates(top.number, |number| {
        let describe = |(name, file): (Vec<u8>, ImageFile)| {
            let is_folder = file.kind() == ImageFile::DIRECTORY;
            (is_folder || file.kind() == ImageFile::REGULAR)
                .then(|| (String::from_utf8_lossy(&name).into_owned(), file.number, is_folder))
        };
        image.list(*number).into_iter().flatten().filter_map(describe).collect()
    });
    found.into_iter().map(|number| image.content(number)).collect()
}

/// A time soon after the newest certificate was made, unless the usual date suits all that were valid then.
fn choose_date(validities: &[Range<u64>]) -> Option<u64> {
    let newest = validities.iter().map(|valid| valid.start).max()?;
    let end = validities.iter().map(|valid| valid.end).filter(|end| *end > newest).min()?;
    (newest > START_DATE || end < START_DATE + DAY).then(|| newest + DAY.min((end - newest) / 4))
}

impl SystemKeys {
    /// The value of `date`, in seconds since 1970.
    pub(super) fn date(&self) -> Result<Option<u64>, KeyErrors> {
        /// Programs count nanoseconds in 63 bits, which end in 2262.
        const YEAR_2200: u64 = 7_258_118_400;
        let parse = |text: &String| {
            let expected = "expected a date from 1970 to 2199, such as 2027-01-31";
            let date = parse_date(text.trim()).filter(|date| *date < YEAR_2200);
            date.ok_or_else(|| invalid("date", format!("{expected}, found {text:?}")))
        };
        self.date.as_ref().map(parse).transpose()
    }
}

impl Topology {
    /// The certificates in bind mounts and among the tests, and those below a `{here}` that the target file uses.
    pub fn certificate_files(&self) -> Vec<PathBuf> {
        let bound =
            self.bound_files().filter(|it| !it.starts_with("/etc") && !it.starts_with("/usr"));
        let mut tops: BTreeSet<PathBuf> = bound.cloned().collect();
        tops.extend(self.tests().filter(|it| it.is_on_host()).map(super::TestFolder::folder));
        for spec in self.specs() {
            let keys = &spec.source.keys;
            let mut texts =
                keys.commands.iter().chain(keys.env.values()).chain(keys.files.values());
            if texts.any(|text| text.contains("{here}")) {
                tops.extend([keys.scope.here.clone().into(), keys.scope_of("start").here.into()]);
            }
            tops.extend(spec.source.template_files.iter().cloned());
        }
        let files = tops.iter().flat_map(|top| find_on_host(top));
        files.filter(|file| !read_validities(file).is_empty()).collect()
    }

    /// The seconds since 1970 at the start of a run; `None` for the usual date.
    pub fn start_date(&self) -> Option<u64> {
        let written = self.source.keys.date().ok().flatten();
        if written.is_some() {
            return written;
        }
        let images = BTreeSet::from_iter(self.containers().into_iter().map(|it| &it.image.root));
        let files = images.into_iter().flat_map(find_in_image).chain(self.certificate_files());
        choose_date(&Vec::from_iter(files.flat_map(|file| read_validities(&file))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_those_of_gnu_date() {
        assert_eq!(parse_date("2030-01-01"), Some(START_DATE));
        assert_eq!(parse_date("2028-02-29T13:30:00+01:00"), Some(1_835_440_200));
        assert_eq!(parse_date("2028-02-29 12:30:59Z"), Some(1_835_440_200));
        assert_eq!(parse_date("2027-02-29"), None);
        assert_eq!(parse_date("1969-12-31"), None);
    }

    #[test]
    fn both_kinds_of_certificate_times_are_read() {
        for bytes in [&b"\x17\x0d280229123059Z"[..], b"\x18\x0f20280229123059Z"] {
            assert_eq!(read_time(bytes), Some((1_835_440_200, &[][..])));
        }
        // RFC 5280 gives this time to a certificate that never expires.
        assert!(read_time(b"\x18\x0f99991231235959Z").is_some_and(|(end, _)| end > EXPIRY_MIN));
    }

    #[test]
    fn the_date_moves_only_for_a_certificate_that_needs_it() {
        let days = |range: Range<u64>| EXPIRY_MIN + range.start * DAY..EXPIRY_MIN + range.end * DAY;
        assert_eq!(choose_date(&[days(0..3650), days(0..30), days(90..3650)]), None);
        assert_eq!(choose_date(&[days(0..3650), days(90..120)]), Some(EXPIRY_MIN + 91 * DAY));
        assert_eq!(choose_date(&[days(0..3650), days(0..1)]), Some(EXPIRY_MIN + DAY / 4));
    }
}
