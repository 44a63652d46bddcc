//! Lists the real files that the runs of a target file have needed, so that a failure can be handed over.

use super::compose::{self, is_compose_file};
use super::document::Base;
use super::{NodeSpec, Topology, invalid};
use crate::images::Store;
use crate::judge_files;
use crate::search_path::find_program;
use crate::sources::{self, is_below, path_to, with_mentioned_neighbours};
use crate::template::Template;
use schism::Error;
use schism::internal::{SourceFiles, Sources, env_var};
use schism_search::saved_failure::conditions::SystemDigests;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

impl NodeSpec {
    /// Parses a command that the user runs inside a run.
    pub fn parse_user_command(&self, text: &str) -> Result<Template, Error> {
        let command = self.source.keys.required_template("--run", text)?;
        if command.mentions("rejoins") {
            return Err(invalid("--run", "only the target file can contain {rejoins}").into());
        }
        Ok(command)
    }
}

impl Topology {
    pub fn compose_files(&self) -> impl Iterator<Item = &PathBuf> {
        self.source.extended.iter().filter_map(|base| match base {
            Base::File(path) if is_compose_file(path) => Some(path),
            _ => None,
        })
    }

    /// The programs in `PATH` whose names occur in commands.
    fn mentioned_programs(&self) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for part in self.specs() {
            let path = part.program_path();
            let names = part.host_commands().flat_map(Template::names);
            let names = names.filter(|name| !name.contains('/'));
            files.extend(names.filter_map(|name| find_program(name, &path)));
        }
        let interpreters = self.tests().into_iter().flat_map(|tests| &tests.interpreters);
        files.extend(interpreters.filter_map(|name| find_program(name, &self.program_path())));
        files
    }
}

impl Sources for Topology {
    fn list(&self, is_virtual: bool) -> SourceFiles {
        let (mut bases, mut built_in) = (Vec::new(), Vec::new());
        for base in self.source.extended.iter().cloned() {
            match base {
                Base::File(path) => bases.push(path),
                Base::BuiltIn(name) => built_in.push(name),
            }
        }
        let here = Path::new(self.source.here());
        let folders: Vec<&Path> = bases.iter().filter_map(|it| it.parent()).chain([here]).collect();
        let on_path = sources::path_folders();
        // A folder of `PATH` can lie below that of the target file, as in a home folder.
        let is_own = |file: &PathBuf| {
            file.is_relative()
                || (is_below(file, &folders)
                    && !on_path.iter().any(|folder| file.parent() == Some(folder)))
        };
        judge_files::record_files(&folders);
        let used = schism_linux_kernel::used_files();
        let mut named = self.mentioned_programs();
        named.retain(|file| {
            !is_virtual || used.iter().any(|(it, _)| it.file_name() == file.file_name())
        });
        let readers = bases.iter().flat_map(|base| compose::programs_for(base));
        let path = env_var("PATH").unwrap_or_default();
        named.extend(readers.filter_map(|name| find_program(name, &path)));
        let (mut own, programs): (Vec<PathBuf>, Vec<PathBuf>) =
            self.program_files().into_iter().chain(named).partition(is_own);
        // Only the simulated kernel records which files a program opens.
        let mut unrecorded = if is_virtual { self.judge_files() } else { own.clone() };
        unrecorded.retain(is_own);
        own.extend(with_mentioned_neighbours(unrecorded));
        own.extend(bases.iter().cloned());
        let mut variables = BTreeMap::new();
        for (files, values) in self.compose_files().map(|file| compose::inputs_of(file)) {
            own.extend(files);
            variables.extend(values);
        }
        // These must exist, or decide the date, even if no program reads them.
        own.extend(self.bound_files().filter(|file| is_own(file)).cloned());
        own.extend(self.certificate_files());
        own.extend(self.image_files());
        own.extend(self.specs().flat_map(|part| part.source.template_files.clone()));
        let mut libraries = Vec::new();
        for (file, is_below_alias) in used {
            if is_below_alias { &mut own } else { &mut libraries }.push(file);
        }
        own.retain(|file| !Store::is_kept_text(file));
        let programs: BTreeSet<PathBuf> = programs.into_iter().collect();
        SourceFiles {
            variables,
            exports: self.containers().iter().filter_map(|own| own.image.export.clone()).collect(),
            own: sources::existing(own),
            built_in,
            path: path_to(&programs),
            programs: programs.into_iter().collect(),
            libraries: libraries.into_iter().filter(|file| file.is_file()).collect(),
            needs_whole_path: !is_virtual,
        }
    }

    fn digests(&self, is_virtual: bool) -> Option<SystemDigests> {
        Some(self.system_digests(is_virtual))
    }

    fn is_fatal_line(&self, service: Option<&str>, line: &str) -> bool {
        let mut roles =
            self.roles.iter().filter(|role| service.is_none_or(|it| it == role.name)).peekable();
        roles.peek().is_some() && roles.all(|role| role.spec.fatal_log.matches(line))
    }

    fn find_passwords(&self, folder: &Path, scripts: &[PathBuf]) -> Vec<PathBuf> {
        let mut found = sources::find_passwords(&|texts| self.secrets_with(texts), folder, scripts);
        let secrets = self.secret_files();
        let is_secret =
            |copy: &&PathBuf| secrets.iter().any(|it| it.file_name() == copy.file_name());
        found.extend(scripts.iter().filter(is_secret).cloned());
        found.sort();
        found.dedup();
        found
    }
}
