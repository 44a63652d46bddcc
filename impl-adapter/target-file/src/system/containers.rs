//! The key `image` of a target file, and those that go with it. They become the container of a role.

mod mounts;
mod network;

use super::container_keys::{SECRETS_FOLDER, health_command, literal_command};
use super::document::Keys;
use super::errors::KeyErrors;
use super::keys::ContainerKeys;
use super::{NodeSource, NodeSpec, Source, Topology, absolute_folder, invalid};
use crate::images::{Image, Store};
use crate::search_path::STANDARD_PATH;
use crate::sources::{files_below, read_text};
use crate::tools::ContainerTools;
use network::Endpoint;
use schism_linux_types::{Base, Container, ImageFile, User};
use std::path::{Path, PathBuf};

/// The names of the signals from 1 on; see signal(7).
const SIGNALS: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP \
                       TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";
/// The value of `SIGRTMIN` in glibc.
const FIRST_REAL_TIME_SIGNAL: i32 = 34;

/// The container of a role, of one of its versions, or of the tests.
#[derive(Clone, Debug)]
pub struct RoleContainer {
    pub image: Image,
    pub container: Container,
    pub host_name: Option<String>,
    endpoint: Endpoint,
}

fn words(key: &str, text: &Option<String>) -> Result<Vec<String>, KeyErrors> {
    shlex::split(text.as_deref().unwrap_or_default())
        .ok_or_else(|| invalid(key, "a quote is not closed"))
}

/// The number of the signal that a value of `stop-signal` names.
pub(super) fn parse_signal(written: &str) -> Result<i32, KeyErrors> {
    let text = written.trim().to_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    let named = SIGNALS.split(' ').position(|known| known == name).map(|index| index as i32 + 1);
    let real_time =
        || name.strip_prefix("RTMIN+")?.parse::<i32>().ok()?.checked_add(FIRST_REAL_TIME_SIGNAL);
    let number = named.or_else(real_time).or(name.parse().ok());
    number.filter(|number| (1..=64).contains(number)).ok_or_else(|| {
        invalid("stop-signal", format!("expected one such as SIGINT, found `{written}`"))
    })
}

/// The user that `USER` or `USER:GROUP` means in an image, and its home. Each part is a name or a number.
fn find_user(image: &Image, text: &str) -> Result<(User, String), String> {
    let table = |path: &str| {
        let text = image.root.find_content(Path::new(path)).and_then(|file| read_text(&file));
        let rows = text.iter().flat_map(|text| text.lines());
        rows.map(|row| row.split(':').map(str::to_owned).collect())
            .filter(|row: &Vec<String>| row.len() >= 4)
            .collect()
    };
    let [users, groups]: [Vec<Vec<String>>; 2] = ["/etc/passwd", "/etc/group"].map(table);
    let (user, group) = text.split_once(':').unwrap_or((text, ""));
    let user = if user.is_empty() { "0" } else { user };
    let row = users.iter().find(|row| row[0] == user || row[2] == user);
    let number = |name: &str, found: Option<&String>, what: &str| {
        let id = found.map_or(if name == "root" { "0" } else { name }, String::as_str);
        id.parse::<u32>().map_err(|_| format!("the image has no {what} `{}`", name.escape_debug()))
    };
    let id = number(user, row.map(|row| &row[2]), "user")?;
    let main = match group {
        "" => number("0", row.map(|row| &row[3]), "group")?,
        name => number(name, groups.iter().find(|row| row[0] == name).map(|row| &row[2]), "group")?,
    };
    // An engine adds the other groups of the user only if no group is named.
    let is_member = |of: &&Vec<String>| {
        group.is_empty() && row.is_some_and(|row| of[3].split(',').any(|it| it == row[0]))
    };
    let mut all: Vec<u32> = groups
        .iter()
        .filter(is_member)
        .filter_map(|row| row[2].parse().ok())
        .chain([main])
        .collect();
    all.sort_unstable();
    all.dedup();
    let home = row.and_then(|row| row.get(5)).map_or("/", String::as_str);
    Ok((User { id, group: main, groups: all }, home.to_owned()))
}

impl Keys {
    /// The folder from which the paths of a key count.
    pub(super) fn folder_of(&self, key: &str, folder: &Path) -> PathBuf {
        absolute_folder(self.files.get(key).and_then(|file| file.parent()).unwrap_or(folder)).into()
    }

    /// Fills in the commands that the keys leave to an image, by the rules of `docker run`.
    fn take_commands_from(&mut self, image: &Image) -> Result<(), KeyErrors> {
        let settings = &image.settings;
        let text =
            |words: &Option<Vec<String>>| literal_command(words.as_deref().unwrap_or_default());
        let own = |key: &str| self.values.get(key).and_then(toml::Value::as_str).map(str::to_owned);
        let command =
            own("start").or_else(|| own("entrypoint").is_none().then(|| text(&settings.cmd)));
        let entrypoint = own("entrypoint").unwrap_or_else(|| text(&settings.entrypoint));
        let (entrypoint, start) = match command.filter(|command| !command.trim().is_empty()) {
            Some(command) => (entrypoint, command),
            None if entrypoint.trim().is_empty() => {
                return Err(invalid("image", "it has no command, so `start` is needed"));
            }
            None => (String::new(), entrypoint),
        };
        let test = settings.healthcheck.as_ref().and_then(|check| check.test.as_deref());
        if let Some(check) =
            test.and_then(health_command).filter(|_| !self.is_set("once") && !self.is_set("health"))
        {
            self.values.insert("health".to_owned(), check.into());
            self.values.entry("health-timing").or_insert(toml::Table::new().into());
        }
        if let (Some(toml::Value::Table(own)), Some(check)) =
            (self.values.get_mut("health-timing"), &settings.healthcheck)
        {
            check.timing().for_each(|(key, value)| _ = own.entry(key).or_insert(value));
        }
        self.values.extend([
            ("entrypoint".to_owned(), entrypoint.into()),
            ("start".to_owned(), start.into()),
        ]);
        Ok(())
    }
}

impl RoleContainer {
    /// Reads the keys of a container, and completes the commands of its nodes. `None` if there is no `image`.
    pub(super) fn of_nodes(
        keys: &mut Keys,
        folder: &Path,
        tools: &dyn ContainerTools,
    ) -> Result<Option<RoleContainer>, KeyErrors> {
        let container = RoleContainer::read(keys, folder, tools)?;
        container.iter().try_for_each(|container| keys.take_commands_from(&container.image))?;
        Ok(container)
    }

    pub(super) fn read(
        keys: &Keys,
        folder: &Path,
        tools: &dyn ContainerTools,
    ) -> Result<Option<RoleContainer>, KeyErrors> {
        if !keys.values.contains_key("image") {
            return Ok(None);
        }
        let own: ContainerKeys = keys.deserialize();
        let image = Store::of_user().and_then(|store| {
            store.find(own.image.trim(), &keys.folder_of("image", folder), tools)
        });
        let image = image.map_err(|error| invalid("image", error))?;
        let settings = &image.settings;
        let chosen = |own: &Option<String>, of_image: &Option<String>, usual: &str| {
            own.iter()
                .chain(of_image)
                .find(|text| !text.is_empty())
                .map_or(usual, |text| text.trim())
                .to_owned()
        };
        let (user, home) = find_user(&image, &chosen(&own.image_user, &settings.user, ""))
            .map_err(|it| invalid("image-user", it))?;
        let mut environment =
            vec![("PATH".to_owned(), STANDARD_PATH.to_owned()), ("HOME".to_owned(), home)];
        let variables =
            settings.env.iter().flatten().filter_map(|variable| variable.split_once('='));
        let unset = words("unset-env", &own.unset_env)?;
        environment.extend(
            variables
                .filter(|(name, _)| !unset.iter().any(|it| it == name))
                .map(|(name, value)| (name.to_owned(), value.to_owned())),
        );
        let text = |key| keys.values.get(key).and_then(toml::Value::as_str).map(str::to_owned);
        let signal = chosen(&text("stop-signal"), &settings.stop_signal, "TERM");
        let directory = image.root.resolve(&chosen(&text("workdir"), &settings.working_dir, "/"));
        let container = Container {
            name: String::new(),
            mounts: mounts::read(&own, &image, &keys.folder_of("volumes", folder))?,
            environment,
            directory: directory.map_err(|error| invalid("workdir", error))?.0,
            user,
            stop_signal: parse_signal(&signal)?,
            hosts: network::extra_hosts(&own)?,
            has_init: own.init,
            keeps_input_open: own.stdin_open,
            is_upgraded: false,
        };
        if own.hostname.as_ref().is_some_and(|name| !(1..=64).contains(&name.len())) {
            return Err(invalid("hostname", "expected 1 to 64 characters"));
        }
        Ok(Some(RoleContainer {
            container,
            endpoint: Endpoint::read(&own)?,
            host_name: own.hostname,
            image,
        }))
    }

    /// The real file of a program that a shell in the container would start.
    pub fn find_program(&self, name: &str) -> Option<PathBuf> {
        let Container { environment, directory, .. } = &self.container;
        let path =
            environment.iter().rfind(|(name, _)| name == "PATH").map_or("", |(_, path)| path);
        let folders = if name.contains('/') { directory } else { path };
        folders.split(':').find_map(|folder| {
            let wanted = Path::new("/").join(folder).join(name);
            let (path, file) = self.image.root.resolve(wanted.to_str()?).ok()?;
            let of_image = file.filter(|file| file.kind() == ImageFile::REGULAR);
            mounts::bound_file(&self.container, &path)
                .or(of_image.map(|it| self.image.root.content(it.number)))
        })
    }
}

impl Source {
    /// Names the containers, and connects the volumes that several of them have.
    pub(super) fn join_containers(&mut self) -> Result<(), KeyErrors> {
        let mut all = Vec::new();
        for (name, NodeSource { keys, container, upgraded, .. }) in &mut self.roles {
            let new = upgraded.as_mut().map(|upgraded| &mut upgraded.container);
            if new.as_ref().is_some_and(|new| new.is_some() != container.is_some()) {
                return Err(invalid("upgraded", "both versions must have an `image`, or none"));
            }
            let Some(old) = container.as_mut().map(|it| &mut it.container) else { continue };
            // Without roles, a schedule can choose the number of nodes.
            // The volumes of an attached service outlast its host's incarnation only if they are shared.
            let users = if name.is_empty() || keys.network_of.is_some() { 2 } else { keys.nodes };
            old.name.clone_from(name);
            let new = new.and_then(|new| Some(&mut new.as_mut()?.container));
            all.push((old, new, users));
        }
        all.extend(self.test_container.as_mut().map(|tests| (&mut tests.container, None, 1)));
        mounts::join(all);
        Ok(())
    }
}

impl NodeSpec {
    pub fn container(&self) -> Option<&RoleContainer> {
        self.source.container.as_deref()
    }
}

impl Topology {
    pub fn test_container(&self) -> Option<&RoleContainer> {
        self.source.test_container.as_deref()
    }

    /// Those of all roles and versions, and that of the tests.
    pub fn containers(&self) -> Vec<&RoleContainer> {
        let of_nodes = self.specs().filter_map(NodeSpec::container);
        of_nodes.chain(self.test_container()).collect()
    }

    /// A description of each image, and the start of its digest.
    pub fn images(&self) -> Vec<(String, u64)> {
        let describe = |own: &RoleContainer| {
            let Image { name, digest, .. } = &own.image;
            (
                format!("image {name} sha256:{digest}"),
                u64::from_str_radix(&digest[..16], 16).unwrap_or(0),
            )
        };
        let mut images: Vec<(String, u64)> = self.containers().into_iter().map(describe).collect();
        images.sort();
        images.dedup();
        images
    }

    /// The archives of the images, the files of their layouts, and the links to their folders.
    pub fn image_files(&self) -> Vec<PathBuf> {
        let origins = self.containers().into_iter().filter_map(|own| own.image.origin.clone());
        let files = origins.flat_map(|origin| {
            let link = origin.parent().filter(|folder| folder.is_symlink()).map(Path::to_owned);
            files_below(&origin).into_iter().chain(link).chain([origin])
        });
        files.collect()
    }

    /// The sources of all bind mounts.
    pub fn bound_files(&self) -> impl Iterator<Item = &PathBuf> {
        let mounts = self.containers().into_iter().flat_map(|own| &own.container.mounts);
        mounts
            .filter_map(|mount| if let Base::Host(real) = &mount.base { Some(real) } else { None })
    }

    /// The real files that containers get as secrets.
    pub fn secret_files(&self) -> Vec<&Path> {
        let mounts = self.containers().into_iter().flat_map(|own| &own.container.mounts);
        let secrets = mounts.filter_map(|mount| match &mount.base {
            Base::Host(real) if mount.path.contains(SECRETS_FOLDER) => Some(real.as_path()),
            _ => None,
        });
        secrets.chain(self.source.secret_files.iter().map(|file| &**file)).collect()
    }
}
