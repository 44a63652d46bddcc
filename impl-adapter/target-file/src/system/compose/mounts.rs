//! Translates the volumes, secrets and configs of a service to the keys `volumes` and `tmpfs`.

use super::Service;
use super::keys::{self, Level, Treatment};
use super::project::{Grant, LongGrant, Mount, Resource};
use crate::images::Store;
use crate::system::container_keys::SECRETS_FOLDER;
use serde_json::Value;
use std::path::Path;

/// A real path in the form that tells it from the name of a volume.
fn on_host(path: &str) -> String {
    if path.starts_with(['/', '.', '~']) { path.to_owned() } else { format!("./{path}") }
}

/// The options of the local driver for a volume that stands for a real directory, and that directory.
fn bound_device(volume: &Resource) -> Option<(Vec<&str>, &str)> {
    let option = |name: &str| volume.others.get("driver_opts")?.get(name)?.as_str();
    let options: Vec<&str> = option("o")?.split(',').collect();
    let device = option("device").filter(|_| options.iter().any(|it| it.ends_with("bind")))?;
    Some((options, device))
}

/// Reads a number, or a text with a number in this base.
fn parse_number(value: &Value, radix: u32) -> Option<u32> {
    match value.as_str() {
        Some(text) => u32::from_str_radix(text.trim_start_matches("0o"), radix).ok(),
        None => value.as_u64()?.try_into().ok(),
    }
}

impl Service<'_> {
    /// The source of a bind mount or a volume, in the short form.
    fn source_of(&mut self, mount: &Mount) -> String {
        let (source, volumes) = (&mount.source, &self.project.volumes);
        if mount.r#type == "bind" {
            self.check_keys(&keys::BIND_OPTIONS, &mount.bind.others);
            if mount.bind.create_host_path == Some(false) && !self.folder.join(source).exists() {
                self.errors.push(format!("`volumes`: {source} does not exist"));
            }
            return on_host(source);
        } else if mount.r#type != "volume" {
            self.errors.push(format!("`volumes` of the type {:?} are not supported", mount.r#type));
        }
        self.check_keys(&keys::VOLUME_OPTIONS, &mount.volume.others);
        let Some(Some(volume)) = volumes.get(source) else { return source.clone() };
        if let Some((options, device)) = bound_device(volume) {
            let mut others = volume.others.clone();
            if options.iter().all(|it| ["bind", "rbind", "rw"].contains(it)) {
                others.remove("driver_opts");
            }
            self.check_keys(&keys::VOLUME, &others);
            return on_host(device);
        }
        self.check_keys(&keys::VOLUME, &volume.others);
        // Several entries can name one volume.
        let first = volumes.iter().find(|(_, other)| {
            volume.name.is_some() && other.as_ref().is_some_and(|it| it.name == volume.name)
        });
        first.map_or(source, |(key, _)| key).clone()
    }

    /// Whether a key that is left out could give the service more access to a volume than it has here.
    fn has_unknown_permissions(&self, mount: &Mount) -> bool {
        let has = |key: &str| self.keys.others.get(key).is_some_and(keys::is_set);
        let volume = self.project.volumes.get(&mount.source).and_then(Option::as_ref);
        let is_special =
            |it: &Resource| !keys::VOLUME.select(&it.others, Treatment::LeftOut).is_empty();
        mount.r#type == "volume" && (has("group_add") || volume.is_some_and(is_special))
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
            // Like Compose, this reads only the options of the mount's own type.
            self.check_keys(&keys::MOUNT, &mount.others);
            if mount.r#type == "tmpfs" {
                self.check_keys(&keys::TMPFS_OPTIONS, &mount.tmpfs);
                tmpfs.push(if mount.read_only { format!("{target}:ro") } else { target });
                continue;
            }
            let source = self.source_of(mount);
            // Compose takes a name of one letter for a drive.
            if !target.starts_with('/') || target.contains(':') {
                self.errors.push(format!("`volumes`: `{target}` is no path in a container"));
                continue;
            }
            let options = [
                mount.read_only.then_some("ro"),
                mount.volume.nocopy.then_some("nocopy"),
                self.has_unknown_permissions(mount).then_some("noperm"),
            ];
            let options: Vec<&str> = options.into_iter().flatten().collect();
            volumes.push(format!("{source}:{target}:{}", options.join(",")));
        }

        self.left_out
            .extend(has_options.then(|| format!("the options of `tmpfs` of {}", self.name)));
        volumes.extend(self.granted_files());
        (volumes, tmpfs)
    }

    /// The mounts for the secrets and the configs.
    fn granted_files(&mut self) -> Vec<String> {
        let (own, project, mut volumes) = (self.keys, self.project, Vec::new());
        for (folder, grants, definitions, of_grant, of_definition) in [
            (SECRETS_FOLDER, &own.secrets, &project.secrets, &keys::SECRET_GRANT, &keys::SECRET),
            ("/", &own.configs, &project.configs, &keys::CONFIG_GRANT, &keys::CONFIG),
        ] {
            for grant in grants.iter().map(Grant::to_long) {
                let (prefix, name) = (of_grant.prefix, &grant.source);
                let Some(definition) = definitions.get(name) else {
                    self.errors.push(format!("`{prefix}{name}`: it is not defined"));
                    continue;
                };
                self.check_keys(of_grant, &grant.others);
                self.check_keys(of_definition, &definition.others);
                let [mode, user, group] = self.attributes_of(of_grant, &grant, definition);
                let owner = [("uid", user), ("gid", group)]
                    .map(|(key, id)| id.map(|id| format!(",{key}={id}")).unwrap_or_default());
                let target = Path::new(folder).join(grant.target.as_ref().unwrap_or(name));
                match self.file_of(definition, mode) {
                    Ok(file) => {
                        self.secret_files
                            .extend((folder == SECRETS_FOLDER).then(|| self.folder.join(&file)));
                        volumes.push(format!("{file}:{}:ro{}", target.display(), owner.concat()));
                    }
                    Err(reason) => self.errors.push(format!("`{prefix}{name}`: {reason}")),
                }
            }
        }
        volumes
    }

    /// The `mode`, `uid` and `gid` of a secret or a config. Compose applies them only to one that has no file of its
    /// own, and otherwise warns.
    fn attributes_of(
        &mut self,
        level: &Level,
        grant: &LongGrant,
        definition: &Resource,
    ) -> [Option<u32>; 3] {
        let attributes =
            [("mode", &grant.mode, 8), ("uid", &grant.uid, 10), ("gid", &grant.gid, 10)];
        attributes.map(|(key, value, radix)| {
            let number =
                parse_number(value.as_ref()?, radix).filter(|_| definition.content.is_some());
            if number.is_none() {
                self.leave_out(&format!("{}{key}", level.prefix));
            }
            number
        })
    }

    /// The real file of a secret or a config.
    fn file_of(&self, definition: &Resource, mode: Option<u32>) -> Result<String, String> {
        if let Some(content) = &definition.content {
            let file = Store::of_user().and_then(|it| it.keep_text(content, mode.unwrap_or(0o444)));
            return file.map(|file| file.display().to_string()).map_err(|error| error.to_string());
        } else if let Some(name) = &definition.environment {
            return Err(format!("the variable {name} is not set"));
        }
        let file = definition.file.as_deref().map(on_host);
        file.filter(|file| self.folder.join(file).exists())
            .ok_or_else(|| "its file does not exist".to_owned())
    }
}
