//! Finds the programs and scripts of this machine that a target file runs.

use super::{Base, NodeSpec, TestFolder, Topology, invalid, is_compose_file, search_order};
use crate::search_path::{find_program, is_installed};
use crate::sources::is_below;
use crate::template::Template;
use schism::Error;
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

    /// Those that run the programs of this machine.
    pub fn host_commands(&self) -> impl Iterator<Item = &Template> {
        self.commands().filter(|command| !command.is_in_image)
    }

    /// The files of those commands that are wanted, and the templates.
    pub(super) fn own_program_files(&self, is_wanted: &dyn Fn(&Template) -> bool) -> Vec<PathBuf> {
        let path = self.path.variable();
        let client = self.client.command().filter(|it| is_wanted(it));
        let main = [Some(&self.start), self.sidecar.as_ref(), client];
        let main = || main.into_iter().flatten().filter(|it| !it.is_in_image && is_wanted(it));
        let programs = main()
            .flat_map(|command| command.executed_programs().chain([command.program()]))
            .filter_map(|name| find_program(name, &path));
        let files = main().flat_map(Template::paths).filter(|file| file.is_absolute());
        // Only a client runs in the current folder.
        let of_client = client.into_iter().flat_map(Template::paths);
        // Of the other commands, the tools of the system would only lengthen the list.
        let own_folders = self.path.first.as_deref();
        let others = self.host_commands().filter(|it| is_wanted(it)).flat_map(|command| {
            let names = command.paths().into_iter().map(|it| it.display().to_string());
            let names = names.filter(|name| name.starts_with('/') || !name.contains('/'));
            let found = names.filter_map(|name| find_program(&name, own_folders.unwrap_or("/")));
            found.chain(
                find_program(command.program(), &path).filter(|_| command.program().contains('/')),
            )
        });
        let is_of_system = |file: &PathBuf| {
            let folders = ["/bin", "/etc", "/proc", "/sys"];
            folders.iter().any(|it| file.starts_with(it))
                || file.to_str().is_some_and(search_order::is_package_folder)
        };
        let others = others.filter(|file| !is_of_system(file));
        let templates = self.source.template_files.iter().cloned();
        let in_image =
            self.commands().filter(|command| command.is_in_image).flat_map(Template::paths);
        let in_image =
            in_image.filter(|file| is_below(file, &[Path::new(&self.source.keys.scope.here)]));
        programs
            .chain(files)
            .chain(of_client)
            .chain(others)
            .chain(templates)
            .chain(in_image)
            .collect()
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
    pub fn mentioned_programs(&self) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for part in self.specs() {
            let path = part.path.variable();
            let names = part.host_commands().flat_map(Template::names);
            let names = names.filter(|name| !name.contains('/'));
            files.extend(names.filter_map(|name| find_program(name, &path)));
        }
        let interpreters = self.tests().into_iter().flat_map(|tests| &tests.interpreters);
        files.extend(interpreters.filter_map(|name| find_program(name, &self.path.variable())));
        files
    }

    /// The first program of the target file that is not installed.
    pub fn missing_program(&self) -> Option<&str> {
        self.specs().find_map(|part| {
            let path = part.path.variable();
            part.host_commands()
                .map(Template::program)
                .find(|program| !is_installed(program, &path))
        })
    }

    /// The programs of the nodes and the clients, the scripts and files that any command names, the templates and
    /// the tests.
    pub fn program_files(&self) -> Vec<PathBuf> {
        let folder = self.tests().filter(|tests| tests.is_on_host()).map(TestFolder::folder);
        let entries = folder.into_iter().flat_map(std::fs::read_dir).flatten().flatten();
        let is_helper =
            |it: &std::fs::DirEntry| it.file_name().to_string_lossy().starts_with("helper_");
        let helpers = entries.filter(is_helper).map(|entry| entry.path());
        let own = self.specs().flat_map(|spec| spec.own_program_files(&|_| true));
        let all = own.chain(self.test_files()).chain(helpers).chain(self.judge_files());
        all.filter(|file| file.is_file()).collect()
    }
}
