//! The public type of a target file. The crate `schism-target-file` reads the file.

mod fallback;
mod tools;
mod used_files;

pub(super) use schism_target_file::system::*;
pub(super) use used_files::UsedFiles;

use super::links::{self, NetworkKind};
use schism::Error;
use schism_search::saved_failure::TimeKind;
use std::path::Path;
use tools::InstalledTools;

/// A system whose nodes are processes, as a target file describes it.
#[derive(Clone, Debug)]
pub struct System {
    /// A description of the system in a few words.
    pub description: String,
    /// The packages that contain its programs, as the system's package manager calls them.
    pub install: Option<String>,
    pub(super) topology: Topology,
}

impl System {
    /// Parses the content of a target file. It can extend one of the `known` files, which are given with
    /// their names. Each of those can extend the ones before it. Any other name in `extends` is a path.
    /// Known files with names such as `checks/anytime_ping` form a folder that `tests` can name.
    ///
    /// # Errors
    /// It is no valid TOML, or a value is invalid. The error lists all mistakes, each with its key and its line.
    pub fn parse(text: &str, known: &[(&str, &str)]) -> Result<System, Error> {
        System::parse_in(Path::new("."), text, known)
    }

    /// Like [`System::parse`], for a file in this folder, which commands can name as `{here}`.
    ///
    /// # Errors
    /// As for [`System::parse`].
    pub fn parse_in(folder: &Path, text: &str, known: &[(&str, &str)]) -> Result<System, Error> {
        Topology::parse_in(folder, text, known, &InstalledTools).map(System::new)
    }

    fn new(topology: Topology) -> System {
        let (description, install) = (topology.description().to_owned(), topology.install.clone());
        System { description, install, topology }
    }

    /// Like [`System::parse_in`], for the file at this path. A Compose file counts as a target file that only extends it.
    ///
    /// # Errors
    /// It cannot be read, or as for [`System::parse`].
    pub fn read(path: impl AsRef<Path>, known: &[(&str, &str)]) -> Result<System, Error> {
        Topology::read(path.as_ref(), known, &InstalledTools).map(System::new)
    }

    /// A JSON Schema (draft 7) of target files, for editors. It refers to no other document.
    ///
    /// It checks the names of keys, their tables and the types of their values. A file that it accepts can still be
    /// invalid, for example if it lacks `start`.
    #[must_use]
    pub fn json_schema() -> String {
        json_schema()
    }

    /// The first program of the target file that is not installed.
    #[must_use]
    pub fn missing_program(&self) -> Option<&str> {
        self.topology.missing_program()
    }

    pub(super) fn into_topology(self) -> Topology {
        Topology { install: self.install, ..self.topology }
    }
}

/// Only for the command line.
#[doc(hidden)]
impl System {
    /// Validates a target file without starting its programs. Returns the resolved file as TOML, or all errors; and
    /// the same as a JSON object with `keys`, `errors` and `warnings`.
    pub fn resolve(
        path: &Path,
        known: &[(&str, &str)],
    ) -> (Result<String, Error>, serde_json::Value) {
        show(path, known, &InstalledTools, |topology| {
            let mut check = System::new(topology).check_in_both_times();
            check.set_time(TimeKind::Virtual);
            check.subject.availability_problem()
        })
    }

    /// Reads a target file for a command line. If the file needs namespaces, this may start the process again with
    /// more rights.
    ///
    /// # Errors
    /// As for [`System::read`].
    pub fn read_with_rights(path: &Path, known: &[(&str, &str)]) -> Result<System, Error> {
        let mut system = System::read(path, known)?;
        // Only real time needs the rights and the tools for namespaces.
        system.topology.network_obstacle = system.restart_with_rights().err();
        Ok(system)
    }

    /// Starts this command again, with the rights of root in a user namespace, if the network of the system
    /// needs rights that it lacks. Returns if it has them already.
    ///
    /// # Errors
    /// This machine does not allow such a network, or a program for it is missing.
    fn restart_with_rights(&self) -> Result<(), Error> {
        match self.topology.network {
            NetworkKind::Proxy => Ok(()),
            NetworkKind::Namespaces if self.topology.real_time_obstacle().is_some() => Ok(()),
            // The simulator needs no rights. They only keep real time possible.
            NetworkKind::Namespaces if self.topology.time == Some(TimeKind::Virtual) => {
                links::restart_with_rights().or(Ok(()))
            }
            NetworkKind::Namespaces => links::restart_with_rights(),
        }
    }
}
