//! One recorded change of a folder, and its compact encoding.

use crate::platform;
use std::ffi::OsString;

/// The number of the recorded folder itself.
pub const ROOT: u64 = 0;

// No directory has a number from `FIRST_MARK` on, so marks can use them. Each kind of mark holds a `u32`.
const DATA_SYNC_MARK: u64 = u64::MAX - u32::MAX as u64;
const SYNC_START_MARK: u64 = DATA_SYNC_MARK - (1 << 32);
const SYNC_END_MARK: u64 = SYNC_START_MARK - (1 << 32);
const MODE_MARK: u64 = SYNC_END_MARK - (1 << 32);
pub(crate) const CONTAINER_MARK: u64 = MODE_MARK - (1 << 32);
const FIRST_MARK: u64 = CONTAINER_MARK;

/// A change to a file or to a name.
///
/// Files, directories and symbolic links have numbers, as inodes do. A name is an entry of a
/// directory, and a file can have several names or none.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[expect(missing_docs, reason = "the fields are named after the arguments of the system calls")]
pub enum Operation {
    /// Data was written. The file grows if the data ends behind it.
    Write { file: u64, offset: u64, bytes: Vec<u8> },
    /// The file was cut off, or extended with zeros. For an unknown file, this also creates it: it
    /// has no name yet (`O_TMPFILE`).
    SetLength { file: u64, length: u64 },
    /// All data and the length of the file are durable, unless a [range mark](Operation::range_mark)
    /// limits this.
    SyncFile { file: u64 },
    /// A sync failed after this percentage of the unsynced data. The kernel does not write the rest
    /// again, even if a later sync succeeds.
    FailedSync { file: u64, percent: u8 },
    /// Everything is durable (`sync`, `syncfs`).
    SyncAll,
    /// A new, empty file. `mode` contains its permissions.
    Create { directory: u64, name: OsString, file: u64, mode: u32 },
    /// A new directory.
    MakeDirectory { directory: u64, name: OsString, file: u64, mode: u32 },
    /// A new symbolic link.
    Symlink { directory: u64, name: OsString, file: u64, target: OsString },
    /// Another name for a file.
    Link { directory: u64, name: OsString, file: u64 },
    /// The name of a file or of an empty directory was removed.
    Unlink { directory: u64, name: OsString },
    /// A name was replaced by another, which may have existed before.
    Rename { from_directory: u64, from: OsString, to_directory: u64, to: OsString },
    /// Two names were exchanged (`RENAME_EXCHANGE`).
    Exchange { from_directory: u64, from: OsString, to_directory: u64, to: OsString },
    /// The names in the directory are durable.
    SyncDirectory { directory: u64 },
}

impl Operation {
    /// Limits the next sync of the file to the writes between this mark and that sync, for `O_DSYNC`
    /// and `msync`. The mark is an empty write, and those writes repeat data that the file has already.
    /// So a reader that knows no marks sees a sync of the whole file.
    pub fn range_mark(file: u64) -> Operation {
        Operation::Write { file, offset: u64::MAX, bytes: Vec::new() }
    }

    /// Whether this is a [range mark](Operation::range_mark).
    pub fn is_range_mark(&self) -> bool {
        matches!(self, Operation::Write { offset: u64::MAX, bytes, .. } if bytes.is_empty())
    }

    /// Says that the next sync of a file is one of its data only, and leaves this number of the latest
    /// changes of names unsynced. The mark is a sync of a directory that does not exist. So a reader that
    /// knows no marks sees an `fsync`.
    pub fn data_sync_mark(unsynced_names: u32) -> Operation {
        Operation::SyncDirectory { directory: DATA_SYNC_MARK + u64::from(unsynced_names) }
    }

    /// The number in a [mark of a data sync](Operation::data_sync_mark).
    pub fn marked_unsynced_names(&self) -> Option<usize> {
        self.marked_number(DATA_SYNC_MARK).map(|count| count as usize)
    }

    /// The start of a sync that takes time. No other running sync may have the same id. Like its
    /// [end](Operation::sync_end_mark), the mark is a sync of a directory that does not exist.
    pub fn sync_start_mark(id: u32) -> Operation {
        Operation::SyncDirectory { directory: SYNC_START_MARK + u64::from(id) }
    }

    /// The id in the [mark of a sync's start](Operation::sync_start_mark).
    pub fn marked_sync_start(&self) -> Option<u32> {
        self.marked_number(SYNC_START_MARK)
    }

    /// Limits the next sync to the changes before the [start](Operation::sync_start_mark) with this id.
    pub fn sync_end_mark(id: u32) -> Operation {
        Operation::SyncDirectory { directory: SYNC_END_MARK + u64::from(id) }
    }

    /// The id in the [mark of a sync's end](Operation::sync_end_mark).
    pub fn marked_sync_end(&self) -> Option<u32> {
        self.marked_number(SYNC_END_MARK)
    }

    fn marked_number(&self, kind: u64) -> Option<u32> {
        let Operation::SyncDirectory { directory } = self else { return None };
        directory.checked_sub(kind)?.try_into().ok()
    }

    /// New permissions of a file or a directory. The mark removes a name from a directory that does not exist,
    /// so it becomes durable in order with the changes of names, as in a journal.
    pub fn mode_mark(file: u64, mode: u32) -> Operation {
        Operation::Unlink { directory: MODE_MARK + u64::from(mode), name: file.to_string().into() }
    }

    /// The file and the permissions of a [mode mark](Operation::mode_mark).
    pub fn marked_mode(&self) -> Option<(u64, u32)> {
        let Operation::Unlink { directory, name } = self else { return None };
        let mode = directory.checked_sub(MODE_MARK)?.try_into().ok()?;
        Some((name.to_str()?.parse().ok()?, mode))
    }

    /// Dates the next operation, in nanoseconds since 1970. The mark is an empty write to the folder itself,
    /// which changes nothing.
    pub fn time_mark(nanoseconds: u64) -> Operation {
        Operation::Write { file: ROOT, offset: nanoseconds, bytes: Vec::new() }
    }

    /// The time of a [time mark](Operation::time_mark).
    pub fn marked_time(&self) -> Option<u64> {
        let Operation::Write { file: ROOT, offset, .. } = self else { return None };
        Some(*offset)
    }

    /// Calls `replace` for the number of each file and directory, and says whether this creates it.
    pub fn renumber(&mut self, replace: &mut dyn FnMut(&mut u64, bool)) {
        match self {
            Operation::Write { file, .. }
            | Operation::SetLength { file, .. }
            | Operation::SyncFile { file }
            | Operation::FailedSync { file, .. } => replace(file, false),
            Operation::SyncAll | Operation::SyncDirectory { directory: FIRST_MARK.. } => {}
            Operation::Create { directory, file, .. }
            | Operation::MakeDirectory { directory, file, .. }
            | Operation::Symlink { directory, file, .. } => {
                replace(directory, false);
                replace(file, true);
            }
            Operation::Link { directory, file, .. } => {
                replace(directory, false);
                replace(file, false);
            }
            Operation::Unlink { directory, .. } | Operation::SyncDirectory { directory } => {
                replace(directory, false);
            }
            Operation::Rename { from_directory, to_directory, .. }
            | Operation::Exchange { from_directory, to_directory, .. } => {
                replace(from_directory, false);
                replace(to_directory, false);
            }
        }
    }

    /// The operation as bytes. Encoded operations can follow each other without a separator.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Operation::Write { file, offset, bytes } => encoded(0, &[*file, *offset], &[bytes]),
            Operation::SetLength { file, length } => encoded(1, &[*file, *length], &[]),
            Operation::SyncFile { file } => encoded(2, &[*file], &[]),
            Operation::FailedSync { file, percent } => {
                encoded(3, &[*file, u64::from(*percent)], &[])
            }
            Operation::SyncAll => encoded(4, &[], &[]),
            Operation::SyncDirectory { directory } => encoded(5, &[*directory], &[]),
            Operation::Create { directory, name, file, mode } => {
                encoded(6, &[*directory, *file, u64::from(*mode)], &[name.as_encoded_bytes()])
            }
            Operation::MakeDirectory { directory, name, file, mode } => {
                encoded(7, &[*directory, *file, u64::from(*mode)], &[name.as_encoded_bytes()])
            }
            Operation::Symlink { directory, name, file, target } => encoded(
                8,
                &[*directory, *file],
                &[name.as_encoded_bytes(), target.as_encoded_bytes()],
            ),
            Operation::Link { directory, name, file } => {
                encoded(9, &[*directory, *file], &[name.as_encoded_bytes()])
            }
            Operation::Unlink { directory, name } => {
                encoded(10, &[*directory], &[name.as_encoded_bytes()])
            }
            Operation::Rename { from_directory, from, to_directory, to } => encoded(
                11,
                &[*from_directory, *to_directory],
                &[from.as_encoded_bytes(), to.as_encoded_bytes()],
            ),
            Operation::Exchange { from_directory, from, to_directory, to } => encoded(
                12,
                &[*from_directory, *to_directory],
                &[from.as_encoded_bytes(), to.as_encoded_bytes()],
            ),
        }
    }

    /// Reads one operation from the start of `input`, which then begins after it.
    ///
    /// If `input` ends within the data of a write, the result is the beginning of that write. Any
    /// other incomplete or unknown operation gives `None`.
    pub fn decode(input: &mut &[u8]) -> Option<Operation> {
        if let Some((file, offset, bytes)) = Operation::decode_write(input) {
            return Some(Operation::Write { file, offset, bytes: bytes.to_vec() });
        }
        let (tag, rest) = input.split_first()?;
        let mut rest = rest;
        let from = &mut rest;
        let operation = match tag {
            1 => Operation::SetLength { file: read_number(from)?, length: read_number(from)? },
            2 => Operation::SyncFile { file: read_number(from)? },
            3 => Operation::FailedSync {
                file: read_number(from)?,
                percent: read_number(from)?.try_into().ok()?,
            },
            4 => Operation::SyncAll,
            5 => Operation::SyncDirectory { directory: read_number(from)? },
            6 | 7 => {
                let (directory, file) = (read_number(from)?, read_number(from)?);
                let mode = read_number(from)?.try_into().ok()?;
                let name = read_name(from)?;
                if *tag == 6 {
                    Operation::Create { directory, name, file, mode }
                } else {
                    Operation::MakeDirectory { directory, name, file, mode }
                }
            }
            8 => {
                let (directory, file) = (read_number(from)?, read_number(from)?);
                let (name, target) = (read_name(from)?, read_name(from)?);
                Operation::Symlink { directory, name, file, target }
            }
            9 => {
                let (directory, file) = (read_number(from)?, read_number(from)?);
                Operation::Link { directory, name: read_name(from)?, file }
            }
            10 => Operation::Unlink { directory: read_number(from)?, name: read_name(from)? },
            11 | 12 => {
                let (from_directory, to_directory) = (read_number(from)?, read_number(from)?);
                let (from, to) = (read_name(from)?, read_name(from)?);
                if *tag == 11 {
                    Operation::Rename { from_directory, from, to_directory, to }
                } else {
                    Operation::Exchange { from_directory, from, to_directory, to }
                }
            }
            _ => return None,
        };
        *input = rest;
        Some(operation)
    }

    /// Like [`Operation::decode`], but only for a write, whose file, offset and data it returns without a copy.
    pub fn decode_write<'a>(input: &mut &'a [u8]) -> Option<(u64, u64, &'a [u8])> {
        let from = &mut input.strip_prefix(&[0])?;
        let (file, offset) = (read_number(from)?, read_number(from)?);
        let length = read_number(from)?.min(from.len() as u64) as usize;
        let (bytes, rest) = from.split_at(length);
        *input = rest;
        Some((file, offset, bytes))
    }
}

fn encoded(tag: u8, numbers: &[u64], texts: &[&[u8]]) -> Vec<u8> {
    let length: usize = texts.iter().map(|text| text.len()).sum();
    let mut out = Vec::with_capacity(length + 24);
    out.push(tag);
    numbers.iter().for_each(|number| write_number(&mut out, *number));
    for text in texts {
        write_number(&mut out, text.len() as u64);
        out.extend_from_slice(text);
    }
    out
}

/// Seven bits in each byte, the lowest first. The last byte is below 128.
fn write_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 128 {
        out.push(number as u8 | 128);
        number >>= 7;
    }
    out.push(number as u8);
}

fn read_number(input: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = input.split_first()?;
        *input = rest;
        number |= u64::from(byte & 127) << shift;
        if *byte < 128 {
            return Some(number);
        }
    }
    None
}

fn read_name(input: &mut &[u8]) -> Option<OsString> {
    let length = read_number(input)?.try_into().ok()?;
    let (name, rest) = input.split_at_checked(length)?;
    *input = rest;
    platform::file_name(name)
}
