//! Says in words which operations on real files a change of a log stands for.

use crate::NAMES;
use schism_files_core::Operation;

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
    // Such a log repeats pages that were written before.
    if log.ends_with(&crate::range_log("")) {
        return Vec::new();
    }
    let operations = std::iter::from_fn(|| Operation::decode(&mut bytes));
    operations.filter_map(|operation| describe(&operation, file.unwrap_or_default())).collect()
}

fn describe(operation: &Operation, file: &str) -> Option<String> {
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
