//! Splits a document into the keys of the system, and those of each role and version. The topology is built from
//! these, here and in the process of the operator.

use super::containers::RoleContainer;
use super::document::{Base, Document, Keys, Lookup, split_table};
use super::errors::{KeyError, KeyErrors, did_you_mean, invalid, missing, table_of};
use super::keys::{Key, RoleKeys, Rule, SYSTEM_KEYS, Scope, SystemKeys, rules_of};
use super::search_order::{FirstFolders, anchor_folders};
use super::test_folder::{TestFolder, TestImage};
use super::values::{REMOVED, find_missing};
use super::{absolute_folder, object_store};
use schism_linux_types::Alias;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::{Path, PathBuf};

/// The content of a file is an argument of a command, and Linux limits its size.
const FILE_SIZE_MAX: usize = 100_000;

/// The keys of a target file and of those that it extends, for another process.
#[derive(Clone, Serialize, Deserialize)]
pub struct Source {
    pub(super) keys: Box<SystemKeys>,
    /// Each comes after those that its `after` names. A file without `roles` has one, without a name.
    pub(super) roles: Vec<(String, NodeSource)>,
    pub tests: Option<TestFolder>,
    /// The `path` of the top level, with the folder of its file, if there are tests.
    pub(super) test_path: Option<(String, String)>,
    #[serde(skip)]
    pub(super) test_container: Option<Box<RoleContainer>>,
    /// See [`Document::has_dropped_patterns`].
    #[serde(skip)]
    pub(super) has_dropped_patterns: bool,
    #[serde(skip)]
    pub extended: Vec<Base>,
    /// See `Document::left_out`.
    #[serde(skip)]
    pub left_out: Vec<String>,
    /// See [`Document::secret_files`].
    #[serde(skip)]
    pub(super) secret_files: Vec<PathBuf>,
    #[serde(skip)]
    pub warnings: Vec<String>,
}

/// The keys of one version of a role.
#[derive(Clone, Serialize, Deserialize)]
pub struct NodeSource {
    pub(super) keys: Box<RoleKeys>,
    /// The files from which the texts of `files` were read.
    #[serde(skip)]
    pub template_files: Vec<PathBuf>,
    /// Only the simulator needs the containers. Their real paths would change the timing of the operator.
    #[serde(skip)]
    pub(super) container: Option<Box<RoleContainer>>,
    pub(super) upgraded: Option<Box<NodeSource>>,
    /// Whether `[upgraded]` changes only `path`, and that changes no program.
    #[serde(skip)]
    pub lacks_new_version: bool,
}

// Neither prints the spelling of the keys.
impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").finish_non_exhaustive()
    }
}

impl fmt::Debug for NodeSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeSource").finish_non_exhaustive()
    }
}

/// Replaces the path of each template by its text, and returns the paths.
fn read_templates(keys: &mut Keys, folder: &Path, errors: &mut KeyErrors) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for (key, value) in keys.values.iter_mut().filter(|(key, _)| key.starts_with("files.")) {
        let written = value.as_str().unwrap_or_default();
        let folder = keys.files.get(key).and_then(|file| file.parent()).unwrap_or(folder);
        let path = folder.join(written.strip_prefix("{here}/").unwrap_or(written));
        let unusable = |why: &dyn fmt::Display| invalid(key, format!("{}: {why}", path.display()));
        let text = errors.or_default(std::fs::read_to_string(&path).map_err(|it| unusable(&it)));
        if text.len() > FILE_SIZE_MAX || text.contains('\0') {
            errors.add(unusable(&"expected a text of at most 100 kB"));
        }
        *value = text.into();
        paths.push(absolute_folder(&path).into());
    }
    paths
}

/// Sorts roles so that each comes after those that it waits for.
fn in_order_of_start(
    mut left: Vec<(String, NodeSource)>,
    errors: &mut KeyErrors,
) -> Vec<(String, NodeSource)> {
    let names: Vec<&str> = left.iter().map(|(name, _)| name.as_str()).collect();
    for (name, role) in &left {
        if let Some(unknown) = role.keys.earlier_roles().find(|other| !names.contains(other)) {
            let text = format!("there is no role `{unknown}`{}", did_you_mean(unknown, &names));
            let key = if role.keys.network_of.as_deref() == Some(unknown) {
                "network-of"
            } else {
                "after"
            };
            errors.add(invalid(key, text).within(&table_of(name)));
        }
    }
    let mut sorted = Vec::new();
    while !left.is_empty() {
        let names: Vec<&str> = left.iter().map(|(name, _)| name.as_str()).collect();
        let is_left = |name: &str| names.contains(&name);
        match left.iter().position(|(_, role)| !role.keys.earlier_roles().any(is_left)) {
            Some(next) => sorted.push(left.remove(next)),
            None => {
                let text =
                    format!("{} cannot start, because they wait in a cycle", names.join(", "));
                errors.add(invalid("after", text).within(&table_of(names[0])));
                sorted.append(&mut left);
            }
        }
    }
    sorted
}

impl Document {
    /// The name and the keys of each role. Also adds the keys that a role inherits to its table in the document.
    fn split_roles(&mut self) -> Vec<(String, Keys)> {
        let mut top = self.keys.clone();
        let mut all = top.split_off("roles.");
        let names = all.values.keys().filter_map(|path| path.strip_suffix('.'));
        let names: Vec<String> = names.filter(|it| !it.contains('.')).map(str::to_owned).collect();
        let is_served = self.keys.has_anywhere("client");
        let mut roles = Vec::new();
        for name in names {
            let (table, mut own) = (table_of(&name), all.split_off(&format!("{name}.")));
            own.values.remove("");
            let mut keys = match own.is_set("once") || own.is_set("network-of") {
                _ if own.is_set(object_store::KEY) => {
                    object_store::keys_of_store(&top, &own, &table, &mut self.errors)
                }
                true => keys_of_job(&top, own, &table, &mut self.errors),
                false => keys_of_role(&top, &own, is_served),
            };
            for (path, value) in keys.values.iter().filter(|(_, value)| **value != REMOVED) {
                if Key::of(path).is_some_and(|key| key.scope != Scope::System) {
                    let inner = format!("{table}{path}");
                    self.keys
                        .files
                        .extend(keys.files.get(path).map(|it| (inner.clone(), it.clone())));
                    self.keys.values.insert(inner, value.clone());
                }
            }
            keys.values.entry("nodes").or_insert(1.into());
            roles.push((name, keys));
        }
        if roles.is_empty() { vec![(String::new(), top)] } else { roles }
    }

    /// Adds the defaults that depend on other keys, and reads the keys of the system.
    fn system_keys(&mut self, roles: &[(String, Keys)]) -> SystemKeys {
        let keys = &mut self.keys;
        if keys.has_anywhere("image") {
            // Entrypoints often leave their first files unsynced, and a real disk soon writes them.
            keys.values.entry("sync-setup").or_insert(true.into());
        }
        if keys.has_anywhere("image") || keys.has_anywhere("port") {
            // With one loopback for all nodes, the number of a port says which node has it.
            keys.values.entry("network").or_insert("namespaces".into());
        }
        let has_tests = keys.has_anywhere("tests") || keys.has_anywhere("tests-image");
        let client = roles.iter().find_map(|(_, keys)| keys.values.get("client"));
        match client {
            Some(_) if has_tests || keys.has_anywhere("judge") => {
                keys.values.entry("promise").or_insert("recovers".into());
            }
            Some(_) if !keys.has_anywhere("promise") && !keys.has_anywhere("operations") => {
                self.errors.add(missing("promise"));
            }
            None if roles[0].0.is_empty() && !has_tests => {
                let text = "missing field `client`; or name a folder of `tests`";
                self.errors.add(KeyErrors::new("client", text));
                keys.remove("", "client");
            }
            // Each role has removed it.
            None if keys.has_anywhere("client") => keys.remove("", "client"),
            _ => {}
        }
        let mut values = keys.values.clone();
        values.extend(client.map(|client| ("client".to_owned(), client.clone())));
        self.errors.add(find_missing(SYSTEM_KEYS.iter(), &values));
        let system: SystemKeys = keys.deserialize();
        self.errors.check(system.verify_own_model());
        system
    }

    /// Reads a role in both of its versions.
    fn read_role(
        &mut self,
        name: &str,
        mut keys: Keys,
        system: &SystemKeys,
        Lookup { folder, tools, .. }: Lookup<'_>,
    ) -> NodeSource {
        let dialect = self.keys.dialect();
        let mut changes = keys.split_off("upgraded.");
        changes.values.remove("");
        let has_parts = !name.is_empty() || !changes.values.is_empty();
        let mut read = |mut written: Keys, table: &str| {
            let mut errors = KeyErrors::default();
            let template_files = read_templates(&mut written, folder, &mut errors);
            let container = errors.check(RoleContainer::of_nodes(&mut written, folder, tools));
            if container.is_none() {
                // The image cannot be read, and may well have a command.
                written.values.entry("start").or_insert("true".into());
            }
            errors.add(find_missing(
                Key::all().filter(|key| key.scope != Scope::System),
                &written.values,
            ));
            let mut keys: Box<RoleKeys> = written.deserialize();
            keys.commands = written.commands();
            keys.is_port_from_compose =
                written.files.get("port").is_some_and(|file| super::compose::is_compose_file(file));
            keys.bases = written
                .files
                .into_iter()
                .map(|(key, it)| (key, it.display().to_string()))
                .collect();
            keys.first_folders = if has_parts { FirstFolders::All } else { FirstFolders::Own };
            keys.scope.here = absolute_folder(folder);
            keys.scope.has_roles = !name.is_empty();
            keys.scope.has_image = written.values.contains_key("image");
            keys.path =
                keys.path.as_ref().map(|it| anchor_folders(it, &keys.scope_of("path").here));
            errors.check(keys.define_ports());
            system.define_settings(&mut keys, &mut errors);
            if dialect.shares_constant_preparation {
                keys.prepare_once |= matches!(keys.prepare(), Ok(Some(it)) if it.is_constant());
            }
            self.warnings.add(errors.or_default(keys.resolve_shared_preparation()).within(table));
            self.errors.add(errors.within(table));
            let container = container.flatten().map(Box::new);
            NodeSource { keys, template_files, container, upgraded: None, lacks_new_version: false }
        };
        let mut role = read(keys.clone(), &table_of(name));
        if !changes.values.is_empty() {
            let upgraded = read(keys.overridden_by(&changes), &(table_of(name) + "upgraded."));
            role.lacks_new_version = changes.values.keys().all(|key| key == "path")
                && role.keys.finds_the_programs_of(&upgraded.keys);
            role.upgraded = Some(upgraded.into());
        }
        role
    }
}

impl Source {
    /// Adds all errors to the document. `None` if it has no nodes.
    pub(super) fn read(document: &mut Document, lookup: Lookup<'_>) -> Option<Source> {
        let Lookup { known, folder, tools, .. } = lookup;
        document.connect_object_store();
        let mut top = document.keys.clone();
        let of_roles = top.split_off("roles.");
        let tests = TestImage::read(&mut top, &of_roles, folder, tools).and_then(|image| {
            Ok((TestFolder::read(&mut top, known, folder, image.as_ref())?, image))
        });
        let (tests, test_image) = document.errors.or_default(tests);
        let test_path = top.values.get("path").and_then(toml::Value::as_str).map(|path| {
            let here = top.folder_of("path", folder).display().to_string();
            (anchor_folders(path, &here), here)
        });
        let roles = document.split_roles();
        if roles[0].0.is_empty() && document.errors.concern(&["roles"]) {
            return None;
        }
        let keys = document.system_keys(&roles);
        let read = |(name, own): (String, Keys)| {
            (name.clone(), document.read_role(&name, own, &keys, lookup))
        };
        let roles = in_order_of_start(roles.into_iter().map(read).collect(), &mut document.errors);
        if roles.iter().all(|(_, role)| role.keys.is_hosted()) {
            document.errors.add(invalid("roles", "expected one that does not run `once`"));
            return None;
        }
        let mut source = Source {
            keys: keys.into(),
            roles,
            test_path: test_path.filter(|_| tests.is_some() && test_image.is_none()),
            test_container: test_image.map(|image| image.container.into()),
            tests,
            has_dropped_patterns: document.has_dropped_patterns,
            extended: document.extended.clone(),
            left_out: document.left_out.clone(),
            secret_files: document.secret_files.clone(),
            warnings: document
                .locate(&document.warnings)
                .0
                .iter()
                .map(KeyError::to_string)
                .collect(),
        };
        source.migrate_path();
        if document.errors.0.is_empty() {
            document.errors.check(source.join_containers());
        }
        Some(source)
    }

    /// The keys that give client commands and the judge their variables and their `path`: those of the first role with a
    /// client, or else of the last one that has nodes.
    pub(super) fn client_keys(&self) -> &RoleKeys {
        let mut all =
            self.roles.iter().map(|(_, role)| &*role.keys).filter(|keys| !keys.is_hosted());
        let serving = all.clone().find(|keys| keys.client.is_some());
        serving.or(all.next_back()).expect("`read` has found a role with nodes")
    }

    /// The directory of the target file.
    pub fn here(&self) -> &str {
        &self.roles[0].1.keys.scope.here
    }

    /// The keys of each role and version.
    pub(super) fn role_keys_mut(&mut self) -> impl Iterator<Item = &mut RoleKeys> {
        self.roles.iter_mut().flat_map(|(_, role)| {
            std::iter::once(&mut *role.keys).chain(role.upgraded.as_mut().map(|it| &mut *it.keys))
        })
    }

    /// Replaces each folder that `{here}` stands for by an alias, and returns those.
    pub fn use_aliases(&mut self) -> Vec<Alias> {
        let mut folders: Vec<String> = Vec::new();
        let mut aliases: Vec<Alias> = Vec::new();
        let mut alias_of = |folder: String| {
            let index = folders.iter().position(|known| *known == folder).unwrap_or_else(|| {
                aliases
                    .push(Alias::new(&format!("files{}", folders.len() + 1), Path::new(&folder)));
                folders.push(folder);
                folders.len() - 1
            });
            aliases[index].path()
        };
        // Saved failures depend on the numbers of the aliases, and so on this order.
        let mut of_clients = self.client_keys().clone();
        for part in std::iter::once(&mut of_clients).chain(self.role_keys_mut()) {
            part.scope.here = alias_of(part.scope.here.clone());
            for file in part.bases.values_mut() {
                let folder = absolute_folder(Path::new(file).parent().unwrap_or(Path::new(".")));
                *file = format!("{}/base.toml", alias_of(folder));
            }
        }
        let of_tests = self.tests.iter_mut().flat_map(TestFolder::folders_mut);
        for here in of_tests.chain(self.test_path.iter_mut().map(|(_, here)| here)) {
            *here = alias_of(here.clone());
        }
        aliases
    }
}

/// The keys of a role with their defaults. `is_served` says whether any role has a client.
fn keys_of_role(top: &Keys, own: &Keys, is_served: bool) -> Keys {
    let mut defaults = top.clone();
    if is_served && !top.overridden_by(own).values.contains_key("client") {
        defaults.remove("", "client");
    }
    defaults.values.entry("nodes").or_insert(1.into());
    let mut keys = defaults.overridden_by(own);
    if !top.dialect().has_weak_removal {
        let at_upgrade = own.removed_paths().into_iter().filter(|it| it.starts_with("upgraded."));
        keys.values.extend(at_upgrade.map(|path| (path, REMOVED)));
    }
    keys
}

/// The keys of a role without nodes. A job runs again at an upgrade only if it has a table `upgraded` itself.
fn keys_of_job(top: &Keys, mut own: Keys, table: &str, errors: &mut KeyErrors) -> Keys {
    let is_foreign = |path: &str| !path.is_empty() && !rules_of(path).contains(&Rule::ForJobs);
    if own.values.get("restart").and_then(toml::Value::as_str) == Some("no") {
        own.values.remove("restart");
    }
    let (changes, is_once) = (own.clone().split_off("upgraded."), own.is_set("once"));
    own.values.retain(|path, value| {
        let is_refused = *value != REMOVED
            && match path {
                "restart" => {
                    is_once && !value.as_str().is_some_and(|it| it.starts_with("on-failure"))
                }
                "health" | "health-timing" => is_once,
                _ => is_foreign(split_table(path).1) || (!is_once && path.starts_with("upgraded.")),
            };
        // A Compose file sets `health-timing` for each health check, even one that a target file removes.
        if is_refused && path != "health-timing" {
            let kind = if is_once { "that runs `once`" } else { "with `network-of`" };
            errors.add(invalid(path, format!("a role {kind} cannot have it")).within(table));
        }
        !is_refused
    });
    let mut defaults = top.clone();
    defaults.values.retain(|key, _| match key.strip_prefix("upgraded.") {
        Some(key) => {
            !changes.values.is_empty()
                && matches!(key.split('.').next(), Some("env" | "image" | "path"))
        }
        None => !is_foreign(key),
    });
    if changes.values.contains_key("start") {
        // It has nothing to do before the upgrade.
        own.values.entry("start").or_insert("true".into());
    }
    let mut keys = defaults.overridden_by(&own);
    for key in ["start", "image"].into_iter().filter(|_| changes.values.contains_key("")) {
        let (Some(value), upgraded) = (keys.values.get(key).cloned(), format!("upgraded.{key}"))
        else {
            continue;
        };
        let file = keys.files.get(&upgraded).or(keys.files.get(key)).cloned();
        keys.values.entry(&upgraded).or_insert(value);
        keys.files.extend(file.map(|file| (upgraded, file)));
    }
    keys
}
