//! Looks inside a run, and says which files somebody else needs to repeat it.

use super::Subject;
use super::tested_programs::{debian_packages, describe_program};
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_recording::trace::Recording;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::saved_failure::conditions::{ProgramFile, SystemDigests};
use schism_simulator::{InspectedNode, Inspection, InspectionResult, RunMode};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Knows the real files behind the programs of a check.
pub trait Sources: Send + Sync {
    /// The files that the runs so far have needed.
    fn list(&self, is_virtual: bool) -> SourceFiles;

    /// The files below a folder that hold a password or a private key. Passwords are known from the target file, and from their
    /// names in the `scripts`, which are among the files.
    fn find_passwords(&self, folder: &Path, scripts: &[PathBuf]) -> Vec<PathBuf>;

    /// The digests for a saved failure, if the system can be told from its checks. Call it after a run.
    fn digests(&self, _is_virtual: bool) -> Option<SystemDigests> {
        None
    }

    /// Whether a line is declared fatal for a service, or for all if there is none.
    fn is_fatal_line(&self, _service: Option<&str>, _line: &str) -> bool {
        false
    }
}

/// The real files behind the programs of a check. All paths are absolute.
#[derive(Clone, Default, Debug)]
pub struct SourceFiles {
    /// The user's files, links and folders, which commands find from the target file or the current folder.
    pub own: Vec<PathBuf>,
    /// The names of the built-in systems that the target file extends.
    pub built_in: Vec<String>,
    /// The other programs and files that commands name.
    pub programs: Vec<PathBuf>,
    /// All other files that the programs have used, such as libraries.
    pub libraries: Vec<PathBuf>,
    /// A value of `PATH` that leads to the same programs.
    pub path: String,
    /// Whether the programs may need further folders of `PATH`.
    pub needs_whole_path: bool,
    /// The variables on which the meaning of the user's files depends.
    pub variables: std::collections::BTreeMap<String, String>,
    /// Further files that another machine needs, each with a command that prints it.
    pub exports: std::collections::BTreeMap<PathBuf, Vec<String>>,
}

impl SourceFiles {
    /// A line for each program with its version and hash, and one for each Debian package with a used file.
    #[must_use]
    pub fn versions(&self) -> (Vec<String>, Vec<String>) {
        let all = self.programs.iter().chain(&self.libraries);
        let packages = debian_packages(all.map(PathBuf::as_path));
        let files = self.programs.iter().filter_map(|path| ProgramFile::read(path));
        let programs = files.map(|file| describe_program(&file, &packages)).collect();
        (programs, Vec::from_iter(BTreeSet::from_iter(packages.into_values())))
    }
}

impl Subject<AnyNode> {
    /// Repeats the run of a schedule up to the moment of an inspection, and carries that out.
    ///
    /// # Errors
    /// The runs do not repeat, a node is unknown, a folder cannot be written, or the command cannot run.
    pub fn inspect(
        &self,
        schedule: &Schedule<AnyOp>,
        inspection: &Inspection,
    ) -> Result<Vec<InspectedNode>, Error> {
        let capabilities = self.capabilities();
        if !capabilities.repeats || !capabilities.controls_events() {
            return Err(Error::new("its runs do not repeat, so none can be stopped at a moment"));
        }
        let mut subject = self.clone();
        subject.options.shares_events = true;
        let result = InspectionResult::new();
        let mode = RunMode::Inspected(inspection, &result);
        subject.run_unjudged(schedule, Recording::default(), mode);
        result.into_inner().expect("the simulator carries it out").map_err(Error::new)
    }

    /// `None` unless the nodes are programs.
    #[must_use]
    pub fn sources(&self) -> Option<&dyn Sources> {
        self.programs.as_ref()?.sources.as_deref()
    }

    /// See [`Sources::digests`].
    pub(crate) fn digests(&self) -> Option<SystemDigests> {
        self.sources()?.digests(!self.capabilities().is_real_time)
    }
}

impl<N: schism_core::node::Node> Subject<N> {
    /// Does nothing unless the nodes are programs.
    pub fn set_sources(&mut self, sources: impl Sources + 'static) {
        if let Some(programs) = &mut self.programs {
            Arc::make_mut(programs).sources = Some(Arc::new(sources));
        }
    }
}
