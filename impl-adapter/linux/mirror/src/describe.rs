//! Finds the operations on real files that a change of a log stands for. Describes them for reports, and also those
//! that a power loss took.

use crate::names::STATES;
use crate::{NAMES, range_log, without_life};
use schism_core::fault::FileOperation;
use schism_files_core::{ContainerMark, Operation};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The number of changes of one kind that a report names for one power loss.
const NAMED_CHANGES_MAX: usize = 4;

/// The operations in the bytes that are appended to a log; without bytes, the sync of that log. Data belongs to
/// the first name of its file.
pub(crate) fn decode_operations(log: &str, bytes: Option<&[u8]>) -> Vec<FileOperation> {
    let file = log.rsplit_once('#').map(|(name, _)| name);
    let Some(mut bytes) = bytes else {
        return match file {
            Some(file) => vec![FileOperation::Sync { file: file.to_owned() }],
            None if log.starts_with(NAMES) => vec![FileOperation::SyncNames],
            None => Vec::new(),
        };
    };
    // These logs only say which earlier changes are durable.
    if log.ends_with(&range_log("")) || without_life(log) == STATES {
        return Vec::new();
    }
    let operations = std::iter::from_fn(|| Operation::decode(&mut bytes));
    operations.filter_map(|operation| convert(&operation, file.unwrap_or_default())).collect()
}

/// The path on the disk of one that a container sees.
fn relative(path: &[u8]) -> PathBuf {
    String::from_utf8_lossy(path).trim_start_matches('/').into()
}

fn convert(operation: &Operation, file: &str) -> Option<FileOperation> {
    match ContainerMark::of(operation).map(|(_, mark)| mark) {
        Some(ContainerMark::Owner(_)) => return Some(FileOperation::ChangeOwner),
        Some(ContainerMark::Hides(path)) => {
            return Some(FileOperation::RemoveFromImage {
                path: relative(&path).display().to_string(),
            });
        }
        Some(ContainerMark::Version(_)) => return None,
        None => {}
    }
    let text = |name: &OsStr| name.to_string_lossy().into_owned();
    Some(match operation {
        _ if operation.marked_time().is_some() => return None,
        _ if operation.marked_mode().is_some() => FileOperation::ChangePermissions,
        Operation::Write { offset, bytes, .. } => {
            let bytes = *offset..offset.saturating_add(bytes.len() as u64);
            FileOperation::Write { file: file.to_owned(), bytes }
        }
        &Operation::SetLength { length, .. } => {
            FileOperation::SetLength { file: file.to_owned(), length }
        }
        Operation::Create { name, .. } => FileOperation::Create { name: text(name) },
        Operation::MakeDirectory { name, .. } => {
            FileOperation::CreateDirectory { name: text(name) }
        }
        Operation::Symlink { name, .. } | Operation::Link { name, .. } => {
            FileOperation::CreateLink { name: text(name) }
        }
        Operation::Unlink { name, .. } => FileOperation::Remove { name: text(name) },
        Operation::Rename { from, to, .. } => {
            FileOperation::Rename { from: text(from), to: text(to) }
        }
        Operation::Exchange { from, to, .. } => {
            FileOperation::Exchange { from: text(from), to: text(to) }
        }
        _ => return None,
    })
}

/// The text of an operation in a report.
pub(crate) fn describe_operation(operation: &FileOperation) -> String {
    match operation {
        FileOperation::Write { file, bytes } => format!("writes bytes {bytes:?} of `{file}`"),
        FileOperation::SetLength { file, length: 0 } => format!("empties `{file}`"),
        FileOperation::SetLength { file, length } => {
            format!("sets the length of `{file}` to {length}")
        }
        FileOperation::Sync { file } => format!("syncs `{file}`"),
        FileOperation::SyncNames => "syncs the names of its files".to_owned(),
        FileOperation::SyncDirectory => "syncs a directory".to_owned(),
        FileOperation::Create { name } => format!("creates `{name}`"),
        FileOperation::CreateDirectory { name } => format!("creates the folder `{name}`"),
        FileOperation::CreateLink { name } => format!("creates the link `{name}`"),
        FileOperation::Remove { name } => format!("removes `{name}`"),
        FileOperation::RemoveFromImage { path } => format!("removes `{path}` of its image"),
        FileOperation::Rename { from, to } => format!("renames `{from}` to `{to}`"),
        FileOperation::Exchange { from, to } => format!("exchanges `{from}` and `{to}`"),
        FileOperation::ChangeOwner => "changes an owner".to_owned(),
        FileOperation::ChangePermissions => "changes permissions".to_owned(),
    }
}

/// The path of a lost operation, and a sentence about it. `None` if its file has no name.
pub(crate) fn describe_lost(
    operation: &Operation,
    paths: &BTreeMap<u64, PathBuf>,
) -> Option<(PathBuf, String)> {
    if let Some((file, _)) = operation.marked_mode() {
        let path = paths.get(&file).cloned().unwrap_or_else(|| ".".into());
        let line = format!("`{}`: its new permissions were not durable", path.display());
        return Some((path, line));
    }
    let path = |file: &u64| paths.get(file).cloned();
    if let Some((file, mark)) = ContainerMark::of(operation) {
        let marked = path(&file).unwrap_or_default();
        let (path, change) = match mark {
            ContainerMark::Owner(_) => (marked, "its new owner"),
            // If the disk has a copy of the file, the removal of that is described.
            ContainerMark::Hides(hidden)
                if relative(&hidden).parent() == Some(Path::new(&marked)) =>
            {
                (relative(&hidden), "its removal")
            }
            _ => return None,
        };
        let line = format!("`{}`: {change} was not durable", path.display());
        return Some((path, line));
    }
    let entry = |directory: &u64, name: &OsStr| path(directory).unwrap_or_default().join(name);
    let (path, change) = match operation {
        Operation::Write { file, offset, bytes } => {
            let end = offset.saturating_add(bytes.len() as u64);
            (path(file)?, format!("the write of bytes {offset}..{end}"))
        }
        Operation::SetLength { file, length } => (path(file)?, format!("the new length {length}")),
        Operation::Create { directory, name, .. }
        | Operation::MakeDirectory { directory, name, .. }
        | Operation::Symlink { directory, name, .. }
        | Operation::Link { directory, name, .. } => {
            (entry(directory, name), "its creation".into())
        }
        Operation::Unlink { directory, name } => (entry(directory, name), "its removal".into()),
        Operation::Rename { to_directory, to, from, .. }
        | Operation::Exchange { to_directory, to, from, .. } => {
            (entry(to_directory, to), format!("the rename from `{}`", from.display()))
        }
        _ => return None,
    };
    let line = format!("`{}`: {change} was not durable", path.display());
    Some((path, line))
}

/// Replaces the end of a long list of lost changes by its length.
pub(crate) fn shorten(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > NAMED_CHANGES_MAX + 1 {
        let others = lines.split_off(NAMED_CHANGES_MAX).len();
        lines.push(format!("lost {others} more changes"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_named_without_the_number_and_the_life_of_its_log() {
        let write = Operation::Write { file: 3, offset: 8, bytes: vec![0; 4] };
        let bytes = [Operation::time_mark(5).encode(), write.encode()].concat();
        let wal = || "wal".to_owned();
        assert_eq!(
            decode_operations("wal#3~1", Some(&bytes)),
            [FileOperation::Write { file: wal(), bytes: 8..12 }]
        );
        assert_eq!(
            decode_operations("wal#3~1:ranges", None),
            [FileOperation::Sync { file: wal() }]
        );
        let unlink = Operation::Unlink { directory: 0, name: "wal".into() }.encode();
        assert_eq!(
            decode_operations("names~1", Some(&unlink)),
            [FileOperation::Remove { name: wal() }]
        );
    }
}
