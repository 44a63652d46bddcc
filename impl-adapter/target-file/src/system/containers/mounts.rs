//! The keys `volumes` and `tmpfs`, which have the short forms of Compose.

use super::{ContainerKeys, words};
use crate::images::Image;
use crate::system::errors::KeyErrors;
use crate::system::invalid;
use schism_linux_types::{Base, Container, FOLDER, ImageFile, Mount};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The options of a mount that make no difference here.
const PLAIN_OPTIONS: [&str; 6] = ["rw", "z", "Z", "cached", "delegated", "consistent"];
/// The options that set the user and the group of the files of a bind mount.
const OWNER_OPTIONS: [&str; 2] = ["uid=", "gid="];
/// The folders whose content the simulated kernel provides.
const KERNEL_FOLDERS: [&str; 4] = ["/dev", "/proc", "/schism", "/sys"];
const SHARED_MEMORY: &str = "/dev/shm";

fn empty(path: &str, is_temporary: bool) -> Mount {
    Mount {
        path: path.to_owned(),
        base: Base::Empty,
        is_read_only: false,
        is_temporary,
        shared_as: None,
        checks_permissions: false,
        owner: [None; 2],
    }
}

/// The canonical form of the path at which something is mounted.
fn find_place(image: &Image, written: &str) -> Result<String, String> {
    let is_in =
        |path: &str| KERNEL_FOLDERS.iter().any(|folder| Path::new(path).starts_with(folder));
    if !written.starts_with('/') {
        return Err(format!("expected an absolute path in the container, found `{written}`"));
    }
    let (path, _) = image.root.resolve(written).map_err(|error| error.to_string())?;
    if path.is_empty() || (is_in(&path) && path != SHARED_MEMORY) {
        return Err(format!("nothing can be mounted at `{written}`"));
    }
    Ok(path)
}

/// A file or a folder of the real machine. An engine would create a missing one as a folder.
fn find_on_host(source: &str, here: &Path) -> Result<(Base, PathBuf), String> {
    let home = schism::internal::env_var("HOME").zip(source.strip_prefix("~/"));
    let path = match home {
        Some((home, rest)) => Path::new(&home).join(rest),
        None => here.join(
            source.strip_prefix("{here}").map_or(source, |rest| rest.trim_start_matches('/')),
        ),
    };
    let real = path.canonicalize().ok();
    let is_of_kernel = |path: &Path| {
        KERNEL_FOLDERS.iter().any(|folder| path.starts_with(folder))
            && !path.starts_with(SHARED_MEMORY)
    };
    if path.extension().is_some_and(|ending| ending == "sock")
        || is_of_kernel(&path)
        || real.as_ref().is_some_and(|real| !real.is_file() && !real.is_dir())
    {
        return Err(format!(
            "`{source}` is a socket or a part of the real system, which no simulated node can use. A target file can \
             replace `volumes`, or leave the service out with `roles.NAME = false`"
        ));
    }
    Ok(real.map_or((Base::Empty, path), |real| (Base::Host(real.clone()), real)))
}

/// Reads `[SOURCE:]PATH[:OPTIONS]`.
fn read_volume(text: &str, image: &Image, here: &Path) -> Result<Mount, String> {
    let (text, options) =
        text.rsplit_once(':').filter(|(_, last)| !last.starts_with('/')).unwrap_or((text, ""));
    let (source, target) = text.rsplit_once(':').unwrap_or(("", text));
    let options: Vec<&str> = options.split(',').filter(|option| !option.is_empty()).collect();
    let parse_id = |option: &str, key: &str| option.strip_prefix(key)?.parse::<u32>().ok();
    let is_bind = source.starts_with(['.', '/', '~', '{']) || source.contains('/');
    let is_known = |option: &str| {
        ["ro", "nocopy", "noperm"].contains(&option)
            || PLAIN_OPTIONS.contains(&option)
            || (is_bind && OWNER_OPTIONS.iter().any(|key| parse_id(option, key).is_some()))
    };
    if let Some(option) = options.iter().find(|option| !is_known(option)) {
        return Err(format!(
            "expected `SOURCE:/PATH`, and then perhaps `:ro`, found `{text}:{option}`"
        ));
    }
    let path = find_place(image, target)?;
    let (base, shared_as) = if is_bind {
        let (base, real) = find_on_host(source, here)?;
        (base, Some(real.display().to_string()))
    } else {
        // A new volume gets the files, the owner and the mode of the image's directory.
        let file = image.root.resolve(&path).map_err(|error| error.to_string())?.1;
        let is_filled = file.is_some_and(|it| it.kind() == ImageFile::DIRECTORY)
            && !options.contains(&"nocopy");
        let base =
            if is_filled { Base::Image(image.root.clone(), path.clone()) } else { Base::Empty };
        (base, (!source.is_empty()).then(|| source.to_owned()))
    };
    Ok(Mount {
        path,
        base,
        is_read_only: options.contains(&"ro"),
        is_temporary: false,
        shared_as,
        // The real owners of a bind mount differ between computers.
        checks_permissions: !is_bind && !options.contains(&"noperm"),
        owner: OWNER_OPTIONS.map(|key| options.iter().find_map(|it| parse_id(it, key))),
    })
}

/// The mounts of a container, in the order of their paths. `here` is the folder from which real paths count.
pub(super) fn read(
    keys: &ContainerKeys,
    image: &Image,
    here: &Path,
) -> Result<Vec<Mount>, KeyErrors> {
    let base = Base::Image(image.root.clone(), String::new());
    let root = Mount { base, is_read_only: keys.read_only, ..empty("", false) };
    let mut mounts = vec![root, empty(FOLDER, false)];
    for path in image.settings.volumes.iter().flat_map(BTreeMap::keys) {
        let path = Path::new("/").join(path).display().to_string();
        mounts.push(read_volume(&path, image, here).map_err(|error| invalid("image", error))?);
    }
    for text in words("volumes", &keys.volumes)? {
        mounts.push(read_volume(&text, image, here).map_err(|error| invalid("volumes", error))?);
    }
    for text in words("tmpfs", &keys.tmpfs)? {
        let written = text.strip_suffix(":ro").unwrap_or(&text);
        if written.contains(':') {
            return Err(invalid(
                "tmpfs",
                format!("expected a path, and then perhaps `:ro`, found `{text}`"),
            ));
        }
        let path = find_place(image, written).map_err(|error| invalid("tmpfs", error))?;
        mounts.push(Mount { is_read_only: written != text, ..empty(&path, true) });
    }
    mounts.push(empty(SHARED_MEMORY, true));
    // A later mount replaces an earlier one at the same place.
    let mounts: BTreeMap<String, Mount> =
        mounts.into_iter().map(|mount| (mount.path.clone(), mount)).collect();
    Ok(mounts.into_values().collect())
}

/// The real file that a container sees at a canonical path through a bind mount.
pub(super) fn bound_file(container: &Container, path: &str) -> Option<PathBuf> {
    let mount = container.mounts.iter().rfind(|mount| Path::new(path).starts_with(&mount.path))?;
    let Base::Host(real) = &mount.base else { return None };
    Some(PathBuf::from(format!("{}{}", real.display(), &path[mount.path.len()..])))
        .filter(|file| file.is_file())
}

fn has_files(base: &Base) -> bool {
    let Base::Image(root, path) = base else { return false };
    let folder = root.resolve(path).ok().and_then(|(_, file)| file);
    folder.and_then(|folder| root.list(folder.number).ok()).is_some_and(|names| !names.is_empty())
}

/// Chooses the base of a named volume among those that its containers would give it.
///
/// Docker copies a directory with its owner into the volume for as long as that is empty; see `copyExistingContents` in
/// Moby. Compose creates independent containers in any order, so among empty directories, one that does not belong to
/// root wins.
fn choose_base<'a>(bases: &[&'a Base]) -> Option<&'a Base> {
    let owned = bases.iter().filter_map(|base| {
        let Base::Image(root, path) = base else { return None };
        Some((*base, root.resolve(path).ok()?.1?.user))
    });
    let filled = bases.iter().copied().find(|base| has_files(base));
    filled.or_else(|| Some(owned.max_by_key(|(_, user)| *user != 0)?.0))
}

/// Takes the container of each role, that of its second version, and the number of its nodes.
///
/// All users of a named volume get the same [base](choose_base). A mount keeps its
/// [`shared_as`](Mount::shared_as) only if one container can change what another one sees.
pub(super) fn join(mut all: Vec<(&mut Container, Option<&mut Container>, u32)>) {
    let mounts = all
        .iter()
        .flat_map(|(container, _, nodes)| container.mounts.iter().map(move |it| (it, *nodes)));
    let named =
        mounts.filter_map(|(mount, nodes)| Some((mount.shared_as.clone()?, mount.clone(), nodes)));
    let named: Vec<(String, Mount, u32)> = named.collect();
    for (old, new, _) in &mut all {
        for mount in &mut old.mounts {
            let Some(name) = mount.shared_as.clone() else { continue };
            let bases = named.iter().filter(|(other, ..)| *other == name).map(|it| &it.1.base);
            if let Some(base) = choose_base(&Vec::from_iter(bases)) {
                mount.base = base.clone();
            }
            let overlaps = |other: &str| {
                Path::new(other).starts_with(&name) || Path::new(&name).starts_with(other)
            };
            let users = || named.iter().filter(|(other, ..)| overlaps(other));
            let is_shared = users().map(|(.., nodes)| nodes).sum::<u32>() > 1
                && users().any(|(_, it, _)| !it.is_read_only);
            mount.shared_as = is_shared.then_some(name);
        }
        if let Some(new) = new {
            // An upgrade keeps the volumes, with the files that the first image has given them.
            let kept =
                |mount: &Mount| old.mounts[1..].iter().find(|it| it.path == mount.path).cloned();
            new.mounts = new
                .mounts
                .iter()
                .map(|mount| kept(mount).unwrap_or_else(|| mount.clone()))
                .collect();
            (new.name, new.is_upgraded) = (old.name.clone(), true);
        }
    }
}
