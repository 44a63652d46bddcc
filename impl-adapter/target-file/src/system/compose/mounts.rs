//! Translates the volumes, secrets and configs of a service to the keys `volumes` and `tmpfs`.

use super::project::{Grant, Mount, Resource};
use super::{Service, is_set};
use crate::images::Store;
use crate::system::container_keys::SECRETS_FOLDER;
use serde_json::Value;
use std::path::Path;

/// A real path in the form that tells it from the name of a volume.
fn on_host(path: &str) -> String {
    if path.starts_with(['/', '.', '~']) { path.to_owned() } else { format!("./{path}") }
}

impl Service<'_> {
    /// The source of a bind mount or a volume, in the short form.
    fn source_of(&mut self, mount: &Mount) -> String {
        let (source, volumes) = (&mount.source, &self.project.volumes);
        if mount.r#type == "bind" {
            if mount.bind.create_host_path == Some(false) && !self.folder.join(source).exists() {
                self.errors.push(format!("`volumes`: {source} does not exist"));
            }
            return on_host(source);
        } else if mount.r#type != "volume" {
            self.errors.push(format!("`volumes` of the type {:?} are not supported", mount.r#type));
        }
        self.sort_keys(&mount.volume.others, "volumes.volume.", "labels", "");
        let Some(Some(volume)) = volumes.get(source) else { return source.clone() };
        let option = |name: &str| volume.others.get("driver_opts")?.get(name)?.as_str();
        let is_bound = option("o").is_some_and(|all| all.split(',').any(|it| it.ends_with("bind")));
        if let Some(device) = option("device").filter(|_| is_bound) {
            return on_host(device);
        }
        let is_local = volume.others.get("driver").is_some_and(|it| it == "local");
        let known = if is_local { "driver external labels" } else { "external labels" };
        self.sort_keys(&volume.others, "volumes.", known, "driver driver_opts");
        if volume.others.get("external").is_some_and(is_set) {
            self.left_out.push(format!("the content of the volume `{source}`"));
        }
        // Several entries can name one volume.
        let first = volumes.iter().find(|(_, other)| {
            volume.name.is_some() && other.as_ref().is_some_and(|it| it.name == volume.name)
        });
        first.map_or(source, |(key, _)| key).clone()
    }

    /// The mounts that `volumes_from` takes from other services.
    fn borrowed_mounts(&mut self) -> Vec<Mount> {
        let mut mounts = Vec::new();
        for entry in &self.keys.volumes_from {
            let (name, mode) = entry.split_once(':').unwrap_or((entry, ""));
            let other = self.project.services.get(name).filter(|it| it.volumes_from.is_empty());
            let all = other.into_iter().flat_map(|other| &other.volumes);
            let all: Vec<&Mount> = all.filter(|mount| mount.r#type != "tmpfs").collect();
            if all.is_empty() || all.iter().any(|mount| mount.source.is_empty()) {
                self.errors
                    .push(format!("`volumes_from`: `{name}` needs named volumes of its own"));
            }
            let borrow =
                |it: &Mount| Mount { read_only: it.read_only || mode == "ro", ..it.clone() };
            mounts.extend(all.into_iter().map(borrow));
        }
        mounts
    }

    /// The values of `volumes` and of `tmpfs`.
    pub(super) fn mounts(&mut self) -> (Vec<String>, Vec<String>) {
        let (mut volumes, mut tmpfs) = (Vec::new(), Vec::new());
        let mut has_options = false;
        for mount in &self.keys.tmpfs {
            let (path, options) = mount.split_once(':').unwrap_or((mount, ""));
            let is_read_only = options.split(',').any(|option| option == "ro");
            has_options |= options.split(',').any(|option| !["", "ro", "rw"].contains(&option));
            tmpfs.push(if is_read_only { format!("{path}:ro") } else { path.to_owned() });
        }
        for mount in self.borrowed_mounts().iter().chain(&self.keys.volumes) {
            let target = mount.target.clone();
            if mount.r#type == "tmpfs" {
                has_options |= mount.tmpfs.values().any(is_set);
                tmpfs.push(if mount.read_only { format!("{target}:ro") } else { target });
                continue;
            }
            let source = self.source_of(mount);
            // Compose takes a name of one letter for a drive.
            if !target.starts_with('/') || target.contains(':') {
                self.errors.push(format!("`volumes`: `{target}` is no path in a container"));
                continue;
            }
            let options =
                [mount.read_only.then_some("ro"), mount.volume.nocopy.then_some("nocopy")];
            let options: Vec<&str> = options.into_iter().flatten().collect();
            volumes.push(format!("{source}:{target}:{}", options.join(",")));
        }

        self.left_out
            .extend(has_options.then(|| format!("the options of `tmpfs` of {}", self.name)));
        for (kind, folder, grants, definitions) in [
            ("secrets", SECRETS_FOLDER, &self.keys.secrets, &self.project.secrets),
            ("configs", "/", &self.keys.configs, &self.project.configs),
        ] {
            for grant in grants {
                let (name, target, mode) = match grant {
                    Grant::Short(name) => (name, name, None),
                    Grant::Long { source, target, mode } => {
                        (source, target.as_ref().unwrap_or(source), mode.as_ref())
                    }
                };
                let target = Path::new(folder).join(target);
                let file = definitions.get(name).ok_or_else(|| "it is not defined".to_owned());
                match file.and_then(|definition| self.file_of(kind, definition, mode)) {
                    Ok(file) => {
                        self.secret_files
                            .extend((kind == "secrets").then(|| self.folder.join(&file)));
                        volumes.push(format!("{file}:{}:ro", target.display()));
                    }
                    Err(reason) => self.errors.push(format!("`{kind}.{name}`: {reason}")),
                }
            }
        }
        (volumes, tmpfs)
    }

    /// The real file of a secret or a config. Compose applies `mode` only to one that has no file of its own.
    fn file_of(
        &mut self,
        kind: &str,
        definition: &Resource,
        mode: Option<&Value>,
    ) -> Result<String, String> {
        self.sort_keys(&definition.others, &format!("{kind}."), "labels", "");
        if let Some(content) = &definition.content {
            let mode = mode
                .and_then(|it| it.as_u64().or_else(|| u64::from_str_radix(it.as_str()?, 8).ok()));
            let file =
                Store::of_user().and_then(|it| it.keep_text(content, mode.unwrap_or(0o444) as u32));
            return file.map(|file| file.display().to_string()).map_err(|error| error.to_string());
        } else if let Some(name) = &definition.environment {
            return Err(format!("the variable {name} is not set"));
        }
        let file = definition.file.as_deref().map(on_host);
        file.filter(|file| self.folder.join(file).exists())
            .ok_or_else(|| "its file does not exist".to_owned())
    }
}
