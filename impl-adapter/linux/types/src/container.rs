//! Describes a container: the files, the user and the variables that its processes have in place of the machine's.

use crate::ImageRoot;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The surroundings of some processes of a machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Container {
    /// Jobs whose containers have the same name share their files.
    pub name: String,
    /// The first one is the root. A mount comes after those in which it lies.
    pub mounts: Vec<Mount>,
    /// They replace the machine's variables of the same names.
    pub environment: Vec<(String, String)>,
    /// Further lines of `/etc/hosts`.
    pub hosts: Vec<String>,
    /// The working directory, as a canonical path. It is created if it is missing.
    pub directory: String,
    /// The user with which its jobs start.
    pub user: User,
    /// The signal that asks its server to end.
    pub stop_signal: i32,
    /// Whether another process would be process 1, pass signals on to the server, and wait for orphans.
    pub has_init: bool,
    /// Whether the standard input of its server stays open, and empty.
    pub keeps_input_open: bool,
    /// Whether it is the second version of its node. A change of the version keeps only the files in other mounts than
    /// the root.
    pub is_upgraded: bool,
}

/// The ids of a user and of its groups.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct User {
    /// 0 is root.
    pub id: u32,
    /// The main group.
    pub group: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
}

/// A file system of a container. Changes go to the node's disk, and never to its [`Base`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Mount {
    /// A canonical path. That of the root is empty.
    pub path: String,
    /// The files that it has at first.
    pub base: Base,
    /// Whether all changes are refused.
    pub is_read_only: bool,
    /// Whether its changes end with the life of the node.
    pub is_temporary: bool,
    /// Its source, if other containers have it, too.
    pub shared_as: Option<String>,
    /// Whether a process needs permission to open its files and to change its directories.
    pub checks_permissions: bool,
    /// The user and the group of the files of a [`Base::Host`], if they are not those of the container.
    pub owner: [Option<u32>; 2],
}

/// The first content of a [`Mount`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Base {
    /// An empty folder.
    Empty,
    /// The folder at this canonical path of an image.
    Image(ImageRoot, String),
    /// A file or a folder of the real machine.
    Host(PathBuf),
}

/// The container in which a job runs.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub enum JobRoot {
    /// None: it sees the files of the real machine.
    #[default]
    Machine,
    /// The node's own container, if there is one.
    Node,
    /// Another one, whose files end with the life of the node.
    Other(Box<Container>),
}

/// A use of a volume that several containers mount. The uses show whether it must pass changes from one container
/// to the others.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct SharedUse {
    /// [`Mount::shared_as`], and then the path within the mount.
    pub path: String,
    /// The way in which it was used.
    pub kind: SharedUseKind,
    /// [`Container::name`].
    pub container: String,
}

/// The kinds of [`SharedUse`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum SharedUseKind {
    /// The name was looked up.
    Lookup,
    /// The names in the folder were read.
    Listing,
    /// The folder was created.
    NewFolder,
    /// The file was created, opened for writing, removed or renamed.
    Change,
}
