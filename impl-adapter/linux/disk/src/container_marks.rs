//! The marks with which the disk of a container records what its files and names do not show.

use crate::operation::{CONTAINER_MARK, Operation, ROOT};
use crate::platform;

/// The owner and the permissions that a container sees for a file. The real file has others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ownership {
    /// The id of its owner.
    pub user: u32,
    /// The id of its group.
    pub group: u32,
    /// Its mode without its kind.
    pub permissions: u32,
}

/// A change that concerns one file or directory. Like a [mode mark](Operation::mode_mark), it becomes durable in
/// order with the other changes of that file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ContainerMark {
    /// The file has a new user and group.
    Owner([u32; 2]),
    /// The image's file or directory at this absolute path is gone.
    Hides(Vec<u8>),
    /// The files outside of volumes belong to the version with this number from now on.
    Version(u8),
}

impl ContainerMark {
    /// The operation that records this for a file.
    pub fn to_operation(&self, file: u64) -> Operation {
        let (kind, text) = match self {
            ContainerMark::Owner([user, group]) => (0, format!("{user}:{group}").into_bytes()),
            ContainerMark::Hides(path) => (1, path.clone()),
            ContainerMark::Version(number) => (2, number.to_string().into_bytes()),
        };
        let name = platform::file_name(&[format!("{file} ").as_bytes(), &text].concat());
        Operation::Unlink { directory: CONTAINER_MARK + kind, name: name.unwrap_or_default() }
    }

    /// The inverse of [`ContainerMark::to_operation`].
    pub fn of(operation: &Operation) -> Option<(u64, ContainerMark)> {
        let Operation::Unlink { directory, name } = operation else { return None };
        let kind = directory.checked_sub(CONTAINER_MARK)?;
        let mut parts = name.as_encoded_bytes().splitn(2, |byte| *byte == b' ');
        let (file, text) = (str::from_utf8(parts.next()?).ok()?.parse().ok()?, parts.next()?);
        let mark = match kind {
            0 => {
                let (user, group) = str::from_utf8(text).ok()?.split_once(':')?;
                ContainerMark::Owner([user.parse().ok()?, group.parse().ok()?])
            }
            1 => ContainerMark::Hides(text.to_vec()),
            2 => ContainerMark::Version(str::from_utf8(text).ok()?.parse().ok()?),
            _ => return None,
        };
        Some((file, mark))
    }
}

impl Ownership {
    /// A [time mark](Operation::time_mark) that also gives this to the file which the next operation names. So no
    /// power loss can keep a new file without its owner. `is_durable` says that no power loss can take the name.
    pub fn to_time_mark(self, nanoseconds: u64, is_durable: bool) -> Operation {
        let numbers = [self.user, self.group, self.permissions, is_durable.into()];
        let bytes = numbers.map(u32::to_le_bytes).concat();
        Operation::Write { file: ROOT, offset: nanoseconds, bytes }
    }

    /// The inverse of [`Ownership::to_time_mark`].
    pub fn of_time_mark(operation: &Operation) -> Option<(Ownership, bool)> {
        let Operation::Write { file: ROOT, bytes, .. } = operation else { return None };
        let numbers: [[u8; 4]; 4] = bytes.as_chunks().0.try_into().ok()?;
        let [user, group, permissions, is_durable] = numbers.map(u32::from_le_bytes);
        Some((Ownership { user, group, permissions }, is_durable != 0))
    }
}
