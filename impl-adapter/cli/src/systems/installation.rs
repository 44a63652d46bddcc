//! Finds out whether a built-in system is installed, and says how to install it. This also covers the libraries and
//! tools that its scripts use, which the commands of a target file do not show.

use schism::internal::env_var;
use schism_programs::processes::System;
use std::path::{Path, PathBuf};

/// The servers whose target files name no Debian package: each with its package in conda-forge, and the Debian
/// packages for its scripts.
const FROM_CONDA: [(&str, &str, &str); 4] = [
    ("consul", "consul", ""),
    ("minio", "minio-server", "curl"),
    ("mongodb", "mongodb", "python3-pymongo"),
    ("valkey", "valkey-server", ""),
];

/// The lines that `list systems` adds to the description of a system; empty if nothing is missing.
pub(super) fn describe_missing(name: &str, system: &System) -> String {
    let conda = FROM_CONDA.iter().find(|(server, ..)| name.starts_with(server));
    let packages = system.install.as_deref().or(conda.map(|(.., packages)| *packages));
    let mut packages: Vec<&str> = packages.unwrap_or_default().split_whitespace().collect();
    let lacks_program = system.missing_program().is_some();
    let mut commands = Vec::new();
    if let Some((_, package, _)) = conda.filter(|_| lacks_program) {
        commands.push(format!("\n    conda install -c conda-forge {package}"));
    }
    if conda.is_some() || !lacks_program {
        packages.retain(|package| is_missing_for_scripts(package));
    }
    if !packages.is_empty() {
        commands.push(format!("\n    apt-get install {}", packages.join(" ")));
    }
    if commands.is_empty() {
        return String::new();
    }
    format!("\n  not installed; try:{}", commands.concat())
}

/// Whether scripts use something from this Debian package that the machine lacks.
fn is_missing_for_scripts(package: &str) -> bool {
    match package {
        "curl" | "python3" => !has_program(package),
        "etcd-client" => !has_program("etcdctl"),
        "go-dqlite" => !has_program("dqlite-demo"),
        "openvswitch-common" => !has_program("ovsdb-tool"),
        "zookeeper" => !Path::new("/usr/share/java/zookeeper.jar").is_file(),
        _ => package.strip_prefix("python3-").is_some_and(|module| !has_python_module(module)),
    }
}

fn directories_in(variable: &str) -> Vec<PathBuf> {
    env_var(variable).iter().flat_map(std::env::split_paths).collect()
}

fn has_program(name: &str) -> bool {
    directories_in("PATH").iter().any(|directory| directory.join(name).is_file())
}

/// Looks in the directories of `/usr/bin/python3`. Asking Python itself would delay the start of each command.
fn has_python_module(name: &str) -> bool {
    let Ok(python) = std::fs::canonicalize("/usr/bin/python3") else { return false };
    let version = python.file_name().unwrap_or_default();
    let mut directories = directories_in("PYTHONPATH");
    directories.push("/usr/lib/python3/dist-packages".into());
    let system =
        ["/usr/lib", "/usr/lib64", "/usr/local/lib", "/usr/local/lib64"].map(PathBuf::from);
    let user = env_var("HOME").map(|home| Path::new(&home).join(".local/lib"));
    for root in system.into_iter().chain(user) {
        directories
            .extend(["dist-packages", "site-packages"].map(|it| root.join(version).join(it)));
    }
    directories.iter().any(|directory| directory.join(name).is_dir())
}
