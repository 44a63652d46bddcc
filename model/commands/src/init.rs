//! `schism init`: writes files to start from. Those that the manual explains are links from `starts/` to
//! its examples, so that each exists once.

use crate::Cli;
use crate::args;
use crate::console::{CliError, Console, Exit};
use crate::list::push_section;
use crate::program::Program;
use schism_core::quote;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

/// The path and the content of each of these files in a folder of `starts/`.
macro_rules! files {
    ($folder:literal: $($path:literal),+) => {
        &[$(($path, include_str!(concat!("../starts/", $folder, $path)))),+]
    };
}

/// Files that work together.
struct Start {
    name: &'static str,
    summary: &'static str,
    files: &'static [(&'static str, &'static str)],
    /// For Rust: the package that the files form.
    package: Option<Package>,
    /// The next step. `schism` at its beginning stands for this program.
    next: &'static str,
}

struct Package {
    name: &'static str,
    /// Lines for the tables `dependencies` and `dev-dependencies`.
    dependencies: [&'static str; 2],
    /// The name and the folder of each package of Schism that its tests need.
    schism_packages: &'static [(&'static str, &'static str)],
}

const LIBRARY: (&str, &str) = ("schism", "model/schism");

/// The file for the JSON Schema, beside a target file.
const SCHEMA: &str = "target-file.schema.json";

const STARTS: [Start; 13] = [
    Start {
        name: "node",
        summary: "a Rust core behind the trait `Node`, and its test",
        files: files!("mystore/": "src/lib.rs", "src/log.rs", "tests/faults.rs"),
        package: Some(Package {
            name: "mystore",
            dependencies: ["", ""],
            schism_packages: &[LIBRARY],
        }),
        next: "cargo test",
    },
    Start {
        name: "openraft",
        summary: "a service on openraft, with tests of it and of its storage",
        files: files!("raftkv/": "src/lib.rs", "src/main.rs", "src/http.rs", "src/log_store.rs",
            "src/state_machine.rs", "tests/faults.rs", "tests/storage.rs"),
        package: Some(Package {
            name: "raftkv",
            dependencies: [
                r#"http-body-util = "0.1"
hyper = { version = "1", features = ["client", "http1", "server"] }
hyper-util = { version = "0.1", features = ["tokio"] }
openraft = { version = "0.9.12", features = ["serde", "storage-v2"] }
serde = { version = "1", features = ["derive"] }
serde_json = "1"
tokio = { version = "1", features = ["macros", "net", "rt-multi-thread"] }
"#,
                "",
            ],
            schism_packages: &[LIBRARY, ("schism-openraft", "impl-adapter/openraft")],
        }),
        next: "cargo test",
    },
    Start {
        name: "tokio",
        summary: "a tokio service, and its test in virtual time",
        files: files!("counters/": "src/lib.rs", "src/main.rs", "src/follower.rs", "src/http.rs",
            "src/journal.rs", "src/primary.rs", "tests/faults.rs"),
        package: Some(Package {
            name: "counters",
            dependencies: [
                r#"getrandom = { version = "0.4", features = ["std"] }
http-body-util = "0.1"
hyper = { version = "1", features = ["client", "http1", "server"] }
hyper-util = { version = "0.1", features = ["tokio"] }
serde = { version = "1", features = ["derive"] }
serde_json = "1"
tokio = { version = "1", features = ["full"] }
"#,
                "",
            ],
            schism_packages: &[LIBRARY, ("schism-tokio", "impl-adapter/tokio")],
        }),
        next: "cargo test",
    },
    Start {
        name: "system",
        summary: "a target file and a client, for a store in Python with a planted bug",
        files: files!("system/": "system.toml", "client.py", "store.py"),
        package: None,
        next: "schism check system.toml",
    },
    Start {
        name: "shop",
        summary: "a service with PostgreSQL and Redis, its tests, and a planted bug",
        files: files!("shop/": "system.toml", "api.py", "access.conf",
            "tests/parallel_driver_order", "tests/eventually_all_shipped"),
        package: None,
        next: "schism check system.toml",
    },
    Start {
        name: "compose",
        summary: "a target file for the Compose file in the folder",
        files: &[("system.toml", include_str!("../starts/compose.toml"))],
        package: None,
        next: "schism check system.toml",
    },
    Start {
        name: "maelstrom",
        summary: "a node for Maelstrom in Python; --cache is its planted bug",
        files: files!("": "kv.py"),
        package: None,
        next: "schism check maelstrom:lin-kv -- python3 kv.py --cache",
    },
    Start {
        name: "history",
        summary: "a recorded history with a stale read",
        files: files!("": "history.jsonl"),
        package: None,
        next: "schism history history.jsonl",
    },
    Start {
        name: "model",
        summary: "a model of a protocol, and a server that is checked against it",
        files: files!("mirror/": "tests/model.rs"),
        package: Some(Package {
            name: "mirror",
            dependencies: ["", "stateright = \"0.31\"\n"],
            schism_packages: &[LIBRARY, ("schism-protocols", "model/protocols")],
        }),
        next: "cargo test",
    },
    Start {
        name: "scenario",
        summary: "a scenario: faults at fixed times, with expectations",
        files: files!("": "my.schedule"),
        package: None,
        next: "schism check my.schedule",
    },
    Start {
        name: "github",
        summary: "a workflow that searches on eight machines each night",
        files: &[(".github/workflows/schism.yml", include_str!("../starts/github.yml"))],
        package: None,
        next: "git add .github/workflows/schism.yml",
    },
    Start {
        name: "kubernetes",
        summary: "a CronJob that searches in eight pods each night, and its image",
        files: files!("kubernetes/": "schism.Dockerfile", "schism-volume.yaml",
            "schism-search.yaml"),
        package: None,
        next: "kubectl apply -f schism-volume.yaml -f schism-search.yaml",
    },
    Start {
        name: "skill",
        summary: "instructions for coding agents",
        files: files!("": "SKILL.md"),
        package: None,
        next: "git add SKILL.md",
    },
];

/// The starts that this program can run.
fn starts(cli: &Cli) -> impl Iterator<Item = &'static Start> {
    STARTS.iter().filter(|start| match start.name {
        "system" | "shop" | "compose" => cli.target_files.is_some(),
        "skill" => cli.has_manual,
        "maelstrom" => cli.entry("maelstrom:lin-kv").is_some(),
        _ => true,
    })
}

/// The words that `init` takes.
pub(crate) fn kinds(cli: &Cli) -> Vec<&'static str> {
    starts(cli).map(|start| start.name).collect()
}

pub(crate) fn init(
    cli: &Cli,
    args: &args::Init,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let Some(kind) = &args.kind else {
        let rows = starts(cli).map(|start| [start.name, start.summary].map(str::to_owned));
        let mut text = String::new();
        let title = format!("Files to start from: {}", program.command("init KIND"));
        push_section(&mut text, &title, &rows.collect::<Vec<_>>());
        console.print(&text)?;
        return Ok(Exit::Passed);
    };
    let start = starts(cli).find(|start| start.name == kind).ok_or_else(|| {
        let kinds = kinds(cli);
        let near = schism_core::schedule::nearest_word(kind, &kinds);
        let near = near.map(|near| format!(": did you mean `{near}`?")).unwrap_or_default();
        let (kind, kinds) = (kind.escape_debug(), kinds.join(", "));
        CliError::new(format!("unknown kind `{kind}`{near}\nknown words are {kinds}"))
    })?;
    start.refuse_unused_options(args)?;
    let default_folder = match &start.package {
        Some(package) => package.name,
        None if start.name == "skill" => ".agents/skills/schism",
        None => "",
    };
    let folder = args.folder.clone().unwrap_or_else(|| default_folder.into());
    let files = start.contents(cli, args, &folder, program)?;
    write_new_files(&files)?;
    for (path, _) in &files {
        console.print(&format!("  written   {}", path.display()))?;
    }
    if start.name == "github" && args.from.is_none() {
        let text = "set the repository variable SCHISM_GIT to the git address of Schism";
        console.print(&format!("  first     {text}"))?;
    }
    if start.name == "kubernetes" {
        let text = "build and push schism.Dockerfile, and name the image in schism-search.yaml";
        console.print(&format!("  first     {text}"))?;
    }
    console.print(&format!("  next      {}", start.next_step(&folder, program)))?;
    Ok(Exit::Passed)
}

impl Start {
    fn refuse_unused_options(&self, args: &args::Init) -> Result<(), CliError> {
        let is_search = matches!(self.name, "github" | "kubernetes");
        let needs_source = self.package.is_some() || self.name == "github";
        let unused = [
            (args.on.is_some() && self.name != "scenario", "--on"),
            (args.from.is_some() && !needs_source, "--from"),
            (!args.search.is_empty() && !is_search, "command after `--`"),
        ];
        match unused.iter().find(|(is_unused, _)| *is_unused) {
            Some((_, option)) => Err(CliError::new(format!("`{}` takes no {option}", self.name))),
            None => Ok(()),
        }
    }

    /// The path and the content of each file.
    fn contents(
        &self,
        cli: &Cli,
        args: &args::Init,
        folder: &Path,
        program: &Program,
    ) -> Result<Vec<(PathBuf, String)>, CliError> {
        let mut files = Vec::new();
        if let Some(package) = &self.package {
            let source = Source::find(args.from.as_deref())?;
            files.push((folder.join("Cargo.toml"), package.manifest(&source)));
            files.push((
                folder.join("tests/regressions.rs"),
                include_str!("../starts/regressions.rs").to_owned(),
            ));
        }
        for (path, text) in self.files {
            // Without symbolic links, git checks a link out as a file that contains its path.
            if text.starts_with("../") {
                return Err(CliError::new(
                    "this program was built without these files: enable git's core.symlinks, \
                     and build it again",
                ));
            }
            let text = match self.name {
                "scenario" => format!("# target {}\n{text}", scenario_target(cli, args, program)?),
                "github" => workflow(text, &search_command(args, folder)?, args.from.as_deref())?,
                "compose" => text.replace("@FILE@", find_compose_file(folder)?),
                "kubernetes" => text.replace("@SEARCH@", &search_command(args, folder)?),
                _ => (*text).to_owned(),
            };
            match cli.target_file_schema.filter(|_| path.ends_with(".toml")) {
                // Editors that use Taplo follow this comment.
                Some(schema) => files.extend([
                    (folder.join(path), format!("#:schema ./{SCHEMA}\n\n{text}")),
                    (folder.join(SCHEMA), schema()),
                ]),
                None => files.push((folder.join(path), text)),
            }
        }
        Ok(files)
    }

    fn next_step(&self, folder: &Path, program: &Program) -> String {
        let command = self.next.strip_prefix("schism ").map(|words| program.command(words));
        let command = command.unwrap_or_else(|| self.next.to_owned());
        match &*folder.to_string_lossy() {
            "" | "." => command,
            folder => format!("cd {} && {command}", quote::shell(folder)),
        }
    }
}

/// The place from which a package gets the libraries of Schism.
#[derive(PartialEq, Debug)]
enum Source {
    Git(String),
    Clone(PathBuf),
    /// The version of this program, which was itself built from a registry.
    Registry,
}

impl Source {
    /// The value of `--from`, or else the place from which this program was built.
    fn find(from: Option<&str>) -> Result<Source, CliError> {
        if let Some(address) = from.filter(|from| from.contains("://")) {
            return Ok(Source::Git(address.to_owned()));
        }
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        if from.is_none() && is_from_registry(package) {
            return Ok(Source::Registry);
        }
        let folder = from.map_or_else(|| package.join("../.."), PathBuf::from);
        Source::in_folder(&folder).ok_or_else(|| {
            let problem = match from {
                Some(from) => format!("{} is no clone of Schism", from.escape_debug()),
                None => "the package needs the source of Schism's libraries".to_owned(),
            };
            CliError::new(format!("{problem}\nName a git address or a clone with --from"))
        })
    }

    /// Cargo deletes its own checkouts after a while, so these count as the address that it fetched.
    fn in_folder(folder: &Path) -> Option<Source> {
        let clone = fs::canonicalize(folder).ok()?;
        if !clone.join(LIBRARY.1).join("Cargo.toml").is_file() {
            return None;
        }
        if !clone.join(".cargo-ok").exists() {
            return Some(Source::Clone(clone));
        }
        // `git/checkouts/NAME/COMMIT` comes from the repository `git/db/NAME`.
        let repository = clone.join("../../../db").join(clone.parent()?.file_name()?);
        let fetched = fs::read_to_string(repository.join("FETCH_HEAD")).ok()?;
        let address = fetched.split_whitespace().find(|word| word.contains("://"))?;
        Some(Source::Git(address.to_owned()))
    }
}

/// Whether Cargo has unpacked this package from a registry, as `registry/src/INDEX/PACKAGE`.
fn is_from_registry(package: &Path) -> bool {
    package.ancestors().nth(2).is_some_and(|folder| folder.ends_with("registry/src"))
}

/// A string in double quotes, which TOML and YAML read as JSON does.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

impl Package {
    fn manifest(&self, source: &Source) -> String {
        let Package { name, dependencies: [dependencies, for_tests], schism_packages } = self;
        let dependency = |(name, folder): &(&str, &str)| match source {
            Source::Git(address) => format!("{name} = {{ git = {} }}\n", quoted(address)),
            Source::Registry => format!("{name} = {}\n", quoted(env!("CARGO_PKG_VERSION"))),
            Source::Clone(clone) => {
                format!("{name} = {{ path = {} }}\n", quoted(&clone.join(folder).to_string_lossy()))
            }
        };
        let schism: String = schism_packages.iter().map(dependency).collect();
        format!(
            r#"[package]
name = "{name}"
version = "0.1.0"
edition = "2024"

[dependencies]
{dependencies}
[dev-dependencies]
{schism}{for_tests}
# Without optimisation, a search takes several times as long. The other settings shorten builds.
[profile.dev]
opt-level = 2
lto = "off"
debug = "line-tables-only"

[profile.dev.package]
"*" = {{ opt-level = 1, debug = false, incremental = false, codegen-units = 4 }}
schism = {{ opt-level = 0, debug-assertions = false }}
schism-report = {{ opt-level = 0, debug-assertions = false }}
schism-history = {{ debug-assertions = false }}

# Remove this table to make the package a member of a workspace around it.
[workspace]
"#
        )
    }
}

/// The file that Compose would take, or else an exported one.
fn find_compose_file(folder: &Path) -> Result<&'static str, CliError> {
    let names = [
        "compose.yaml",
        "compose.yml",
        "docker-compose.yml",
        "docker-compose.yaml",
        "compose.json",
    ];
    names.into_iter().find(|name| folder.join(name).is_file()).ok_or_else(|| {
        CliError::new(format!(
            "there is no Compose file: {}\nName its folder after the kind",
            names.join(", ")
        ))
    })
}

/// The target of `--on`, or else the first correct one.
fn scenario_target(cli: &Cli, args: &args::Init, program: &Program) -> Result<String, CliError> {
    let entry = match &args.on {
        Some(name) => Some(cli.find(name, program)?),
        None => cli.entries.iter().find(|entry| entry.is_healthy()),
    };
    let entry = entry.ok_or_else(|| CliError::new("choose the scenario's target with --on"))?;
    Ok(entry.name.clone())
}

/// Whether a character ends a line in YAML 1.1, or is not allowed in YAML.
fn breaks_yaml(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// The command that each machine runs: the one after `--`, or one that fits the files in the folder.
fn search_command(args: &args::Init, folder: &Path) -> Result<String, CliError> {
    let command = quote::shell_words(&args.search);
    if command.contains(breaks_yaml) {
        Err(CliError::new("the command after `--` contains a control character"))
    } else if !command.is_empty() {
        // Kubernetes expands `$$` and `$(NAME)`, and GitHub expands `${{`, before the shell starts. Each `$` is
        // between single quotes here, so two more quotes hide these from both, and the shell removes the quotes.
        let separated =
            |text: String, next: &str| text.replace(&format!("${next}"), &format!("$''{next}"));
        // A match cannot overlap the one before, so a run of `$` needs two passes.
        Ok(["$", "$", "(", "{{"].into_iter().fold(command, separated))
    } else if folder.join("system.toml").is_file() {
        Ok("schism check system.toml --seconds 1800".to_owned())
    } else if folder.join("Cargo.toml").is_file() {
        Ok("PROPTEST_CASES=1000000 cargo test --release --no-fail-fast".to_owned())
    } else {
        Err(CliError::new(
            "there is neither a system.toml nor a Cargo.toml to search in\n\
             Add the command, as in: -- schism check redis --seconds 1800",
        ))
    }
}

fn workflow(template: &str, search: &str, from: Option<&str>) -> Result<String, CliError> {
    let is_address =
        |from: &str| from.contains("://") && !from.starts_with('-') && !from.contains(breaks_yaml);
    if !from.is_none_or(is_address) {
        return Err(CliError::new(
            "a workflow needs a git address for --from, such as https://...",
        ));
    }
    let as_text = |from: &str| quoted(&from.replace("${{", "${{ '${{' }}"));
    let from = from.map_or_else(|| "${{ vars.SCHISM_GIT }}".to_owned(), as_text);
    // Either value may contain the placeholder of the other.
    let parts: Vec<String> =
        template.split("@SEARCH@").map(|part| part.replace("@FROM@", &from)).collect();
    Ok(parts.join(search))
}

/// Writes all files, or none if one of them exists or cannot be written.
fn write_new_files(files: &[(PathBuf, String)]) -> Result<(), CliError> {
    if let Some((path, _)) = files.iter().find(|(path, _)| path.symlink_metadata().is_ok()) {
        return Err(CliError::new(format!(
            "{} exists already, so nothing was written\nName another folder after the kind",
            path.display()
        )));
    }
    let mut created = Vec::new();
    for (path, text) in files {
        let mut options = File::options();
        options.write(true).create_new(true);
        #[cfg(unix)]
        if text.starts_with("#!") {
            std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o777);
        }
        let written = fs::create_dir_all(path.parent().unwrap_or(Path::new(""))).and_then(|()| {
            options.open(path).inspect(|_| created.push(path))?.write_all(text.as_bytes())
        });
        if let Err(error) = written {
            // Ignore these errors: the first one is reported.
            created.into_iter().for_each(|path| _ = fs::remove_file(path));
            return Err(CliError::cannot_write(path, &error));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_from_a_registry_takes_its_libraries_from_there() {
        assert!(is_from_registry(Path::new("/a/.cargo/registry/src/index/schism-commands-0.1.0")));
        assert!(!is_from_registry(Path::new("/registry/src/schism/model/commands")));
        let package = STARTS[0].package.as_ref().expect("it is for Rust");
        let line = format!("\nschism = \"{}\"\n", env!("CARGO_PKG_VERSION"));
        assert!(package.manifest(&Source::Registry).contains(&line));
    }

    #[test]
    fn a_checkout_of_cargo_stands_for_its_git_address() {
        let home = crate::create_temp_folder().expect("there is room");
        let write = |path: PathBuf, text: &str| {
            assert!(write_new_files(&[(path, text.to_owned())]).is_ok());
        };
        let checkout = home.path().join("git/checkouts/schism-9b64/9aca698");
        write(checkout.join("model/schism/Cargo.toml"), "");
        let clone = fs::canonicalize(&checkout).expect("it exists");
        assert_eq!(Source::in_folder(&checkout), Some(Source::Clone(clone)));
        write(checkout.join(".cargo-ok"), "");
        assert_eq!(Source::in_folder(&checkout), None);
        let fetched = "9aca698\t\tbranch 'main' of https://example.org/schism\n";
        write(home.path().join("git/db/schism-9b64/FETCH_HEAD"), fetched);
        let address = "https://example.org/schism".to_owned();
        assert_eq!(Source::in_folder(&checkout), Some(Source::Git(address)));
    }
}
