//! Says in words which operations on real files a change of a log stands for, and which a power loss took.

use crate::names::STATES;
use crate::{NAMES, range_log, without_life};
use schism_files_core::{ContainerMark, Operation};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The number of changes of one kind that a report names for one power loss.
const NAMED_CHANGES_MAX: usize = 4;

/// The operations in the bytes that are appended to a log; without bytes, the sync of that log. Data belongs to
/// the first name of its file.
pub(crate) fn describe_operations(log: &str, bytes: Option<&[u8]>) -> Vec<String> {
    let file = log.rsplit_once('#').map(|(name, _)| name);
    let Some(mut bytes) = bytes else {
        return match file {
            Some(file) => vec![format!("syncs `{file}`")],
            None if log.starts_with(NAMES) => vec!["syncs the names of its files".to_owned()],
            None => Vec::new(),
        };
    };
    // These logs only say which earlier changes are durable.
    if log.ends_with(&range_log("")) || without_life(log) == STATES {
        return Vec::new();
    }
    let operations = std::iter::from_fn(|| Operation::decode(&mut bytes));
    operations.filter_map(|operation| describe(&operation, file.unwrap_or_default())).collect()
}

/// The path on the disk of one that a container sees.
fn relative(path: &[u8]) -> PathBuf {
    String::from_utf8_lossy(path).trim_start_matches('/').into()
}

fn describe(operation: &Operation, file: &str) -> Option<String> {
    match ContainerMark::of(operation).map(|(_, mark)| mark) {
        Some(ContainerMark::Owner(_)) => return Some("changes an owner".to_owned()),
        Some(ContainerMark::Hides(path)) => {
            return Some(format!("removes `{}` of its image", relative(&path).display()));
        }
        Some(ContainerMark::Version(_)) => return None,
        None => {}
    }
    Some(match operation {
        _ if operation.marked_time().is_some() => return None,
        _ if operation.marked_mode().is_some() => "changes permissions".to_owned(),
        Operation::Write { offset, bytes, .. } => {
            let end = offset.saturating_add(bytes.len() as u64);
            format!("writes bytes {offset}..{end} of `{file}`")
        }
        Operation::SetLength { length: 0, .. } => format!("empties `{file}`"),
        Operation::SetLength { length, .. } => format!("sets the length of `{file}` to {length}"),
        Operation::Create { name, .. } => format!("creates `{}`", name.display()),
        Operation::MakeDirectory { name, .. } => format!("creates the folder `{}`", name.display()),
        Operation::Symlink { name, .. } | Operation::Link { name, .. } => {
            format!("creates the link `{}`", name.display())
        }
        Operation::Unlink { name, .. } => format!("removes `{}`", name.display()),
        Operation::Rename { from, to, .. } => {
            format!("renames `{}` to `{}`", from.display(), to.display())
        }
        Operation::Exchange { from, to, .. } => {
            format!("exchanges `{}` and `{}`", from.display(), to.display())
        }
        _ => return None,
    })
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
        assert_eq!(describe_operations("wal#3~1", Some(&bytes)), ["writes bytes 8..12 of `wal`"]);
        assert_eq!(describe_operations("wal#3~1:ranges", None), ["syncs `wal`"]);
        let unlink = Operation::Unlink { directory: 0, name: "wal".into() }.encode();
        assert_eq!(describe_operations("names~1", Some(&unlink)), ["removes `wal`"]);
    }
}
