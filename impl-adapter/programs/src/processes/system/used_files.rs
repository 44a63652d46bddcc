//! Lists the real files that the runs of a target file have needed, so that a failure can be handed over.

use super::tools::{inputs_of, programs_for};
use super::{Base, Topology};
use crate::processes::judge_files::record_files;
use schism::internal::{SourceFiles, Sources, env_var};
use schism_search::saved_failure::conditions::SystemDigests;
use schism_target_file::images::Store;
use schism_target_file::search_path::find_program;
use schism_target_file::sources::{self, is_below, path_to, with_mentioned_neighbours};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The files that a system names, and those that its runs have opened.
pub(in crate::processes) struct UsedFiles(pub Topology);

impl Sources for UsedFiles {
    fn list(&self, is_virtual: bool) -> SourceFiles {
        let system = &self.0;
        let (mut bases, mut built_in) = (Vec::new(), Vec::new());
        for base in system.source.extended.iter().cloned() {
            match base {
                Base::File(path) => bases.push(path),
                Base::BuiltIn(name) => built_in.push(name),
            }
        }
        let here = Path::new(system.source.here());
        let folders: Vec<&Path> = bases.iter().filter_map(|it| it.parent()).chain([here]).collect();
        let on_path = sources::path_folders();
        // A folder of `PATH` can lie below that of the target file, as in a home folder.
        let is_own = |file: &PathBuf| {
            file.is_relative()
                || (is_below(file, &folders)
                    && !on_path.iter().any(|folder| file.parent() == Some(folder)))
        };
        record_files(&folders);
        let used = schism_linux_kernel::used_files();
        let mut named = system.mentioned_programs();
        named.retain(|file| {
            !is_virtual || used.iter().any(|(it, _)| it.file_name() == file.file_name())
        });
        let readers = bases.iter().flat_map(|base| programs_for(base));
        let path = env_var("PATH").unwrap_or_default();
        named.extend(readers.filter_map(|name| find_program(name, &path)));
        let (mut own, programs): (Vec<PathBuf>, Vec<PathBuf>) =
            system.program_files().into_iter().chain(named).partition(is_own);
        // Only the simulated kernel records which files a program opens.
        let mut unrecorded = if is_virtual { system.judge_files() } else { own.clone() };
        unrecorded.retain(is_own);
        own.extend(with_mentioned_neighbours(unrecorded));
        own.extend(bases.iter().cloned());
        let mut variables = BTreeMap::new();
        for (files, values) in system.compose_files().map(|file| inputs_of(file)) {
            own.extend(files);
            variables.extend(values);
        }
        // These must exist, or decide the date, even if no program reads them.
        own.extend(system.bound_files().filter(|file| is_own(file)).cloned());
        own.extend(system.certificate_files());
        own.extend(system.image_files());
        own.extend(system.specs().flat_map(|part| part.source.template_files.clone()));
        let mut libraries = Vec::new();
        for (file, is_below_alias) in used {
            if is_below_alias { &mut own } else { &mut libraries }.push(file);
        }
        own.retain(|file| !Store::is_kept_text(file));
        let programs: BTreeSet<PathBuf> = programs.into_iter().collect();
        SourceFiles {
            variables,
            exports: system
                .containers()
                .iter()
                .filter_map(|own| own.image.export.clone())
                .collect(),
            own: sources::existing(own),
            built_in,
            path: path_to(&programs),
            programs: programs.into_iter().collect(),
            libraries: libraries.into_iter().filter(|file| file.is_file()).collect(),
            needs_whole_path: !is_virtual,
        }
    }

    fn digests(&self, is_virtual: bool) -> Option<SystemDigests> {
        let setup_files = is_virtual.then(schism_linux_kernel::setup_files);
        Some(self.0.system_digests(setup_files.into_iter().flatten()))
    }

    fn is_fatal_line(&self, service: Option<&str>, line: &str) -> bool {
        let mut roles =
            self.0.roles.iter().filter(|role| service.is_none_or(|it| it == role.name)).peekable();
        roles.peek().is_some() && roles.all(|role| role.spec.monitoring.fatal_log.matches(line))
    }

    fn find_passwords(&self, folder: &Path, scripts: &[PathBuf]) -> Vec<PathBuf> {
        let mut found =
            sources::find_passwords(&|texts| self.0.secrets_with(texts), folder, scripts);
        let secrets = self.0.secret_files();
        let is_secret =
            |copy: &&PathBuf| secrets.iter().any(|it| it.file_name() == copy.file_name());
        found.extend(scripts.iter().filter(is_secret).cloned());
        found.sort();
        found.dedup();
        found
    }
}
