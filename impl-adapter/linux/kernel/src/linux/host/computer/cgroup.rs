//! Finds the limits that cgroups set to the memory of this process, as in a container. `/proc/meminfo` does not show
//! them. See cgroups(7), and the pages on the memory controller in Linux's admin guide.

use std::path::{Path, PathBuf};

/// The names in one version of cgroups.
struct Version {
    limits: &'static [&'static str],
    usage: &'static str,
    /// The keys in `memory.stat` of the cached files, which Linux drops before it kills. They do not count tmpfs.
    caches: [&'static str; 2],
}

const V1: Version = Version {
    limits: &["memory.limit_in_bytes"],
    usage: "memory.usage_in_bytes",
    caches: ["total_active_file", "total_inactive_file"],
};

const V2: Version = Version {
    limits: &["memory.max", "memory.high"],
    usage: "memory.current",
    caches: ["active_file", "inactive_file"],
};

/// A cgroup that limits the memory of all processes in and below it.
pub(super) struct Limit {
    folder: PathBuf,
    version: &'static Version,
    pub bytes: u64,
}

/// The text of a file; empty if it cannot be read.
pub(super) fn read(path: impl AsRef<Path>) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

/// `None` also for `max`.
fn read_number(folder: &Path, name: &str) -> Option<u64> {
    read(folder.join(name)).trim().parse().ok()
}

fn statistic(statistics: &str, key: &str) -> Option<u64> {
    statistics.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' ')?.parse().ok())
}

impl Limit {
    fn of(folder: &Path, version: &'static Version) -> Option<Limit> {
        let own = version.limits.iter().filter_map(|name| read_number(folder, name));
        // Version 1 also names the limits of the cgroups above, which a container does not see.
        let above = statistic(&read(folder.join("memory.stat")), "hierarchical_memory_limit");
        Some(Limit { folder: folder.to_owned(), version, bytes: own.chain(above).min()? })
    }

    pub(super) fn available(&self) -> Option<u64> {
        let usage = read_number(&self.folder, self.version.usage)?;
        let statistics = read(self.folder.join("memory.stat"));
        let cached = self.version.caches.iter().filter_map(|key| statistic(&statistics, key)).sum();
        Some(self.bytes.saturating_sub(usage.saturating_sub(cached)))
    }
}

/// The limits of a process's cgroups and of those above them. Takes its files `cgroup` and `mountinfo` in `/proc`.
pub(super) fn find_limits(groups: &str, mounts: &str) -> Vec<Limit> {
    let has_memory = |list: &str| list.split(',').any(|word| word == "memory");
    let limits_in = |mount: &str| -> Option<Vec<Limit>> {
        let (place, system) = mount.split_once(" - ")?;
        let mut paths =
            place.split(' ').skip(3).map(|it| it.replace("\\040", " ").replace("\\134", "\\"));
        let (root, point) = (paths.next()?, PathBuf::from(paths.next()?));
        let (version, is_own): (_, &dyn Fn(&str) -> bool) =
            match system.split(' ').collect::<Vec<_>>()[..] {
                ["cgroup2", ..] => (&V2, &str::is_empty),
                ["cgroup", _, options] if has_memory(options) => (&V1, &has_memory),
                _ => return None,
            };
        let mut lines = groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let (_, group) = lines.find(|(controllers, _)| is_own(controllers))?;
        let below = Path::new(group).strip_prefix(root).ok()?;
        Some(below.ancestors().filter_map(|it| Limit::of(&point.join(it), version)).collect())
    };
    mounts.lines().filter_map(limits_in).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size of each limit, and what it has left. `mount` ends a line of `mountinfo`.
    fn limits(group: &str, mount: (&str, &str), files: &[(&str, &str)]) -> Vec<(u64, Option<u64>)> {
        let folder = tempfile::tempdir().expect("there is room");
        for (name, text) in files {
            let path = folder.path().join("a b").join(name);
            std::fs::create_dir_all(path.parent().expect("it is in a folder"))
                .expect("there is room");
            std::fs::write(path, format!("{text}\n")).expect("there is room");
        }
        let (point, (root, system)) = (folder.path().display(), mount);
        let mounts = format!(
            "7 1 0:3 / {point}/a\\040b rw - cgroup cgroup rw,cpu\n8 1 0:4 {root} {point}/a\\040b rw shared:2 - {system}\n"
        );
        let found = find_limits(&format!("5:cpu,cpuacct:/other\n{group}\n"), &mounts);
        found.iter().map(|limit| (limit.bytes, limit.available())).collect()
    }

    #[test]
    fn each_cgroup_above_a_process_limits_it_and_caches_are_free() {
        let files = [
            ("pod/memory.max", "1000"),
            ("pod/memory.current", "950"),
            ("pod/memory.stat", "file 700\nshmem 600\ninactive_file 70\nactive_file 30"),
            ("pod/job/memory.max", "max"),
            ("pod/job/step/memory.max", "900"),
            ("pod/job/step/memory.high", "800"),
            ("pod/job/step/memory.current", "100"),
        ];
        let mount = ("/", "cgroup2 cgroup2 rw");
        assert_eq!(
            limits("0::/pod/job/step", mount, &files),
            [(800, Some(700)), (1000, Some(150))]
        );
        assert_eq!(limits("0::/", mount, &files), []);
    }

    #[test]
    fn a_container_of_version_1_sees_its_cgroup_as_the_root() {
        let files = [
            ("memory.limit_in_bytes", "9223372036854771712"),
            ("memory.usage_in_bytes", "600"),
            (
                "memory.stat",
                "inactive_file 1\nhierarchical_memory_limit 1000\ntotal_inactive_file 50",
            ),
        ];
        let mount = ("/docker/1", "cgroup cgroup rw,memory");
        assert_eq!(limits("4:memory:/docker/1\n0::/", mount, &files), [(1000, Some(450))]);
        assert_eq!(limits("4:memory:/docker/2", mount, &files), []);
    }
}
