//! Connects the store through a target file, and runs the command on it in an empty directory.

use super::{Mode, Outcome, Row, Way};
use schism::check::CheckVerdict;
use schism_base::kernel_version::KernelVersion;
use schism_conformance::replica::{NODES, Switch};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

const STORE: &str = env!("CARGO_BIN_EXE_conformance-store");
const SMALL_IMAGE: &str =
    include_str!("../../../../impl-adapter/cli/tests/command/systems/small_image.sh");

/// Details of a target that must not affect its verdict.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    /// The path of the target file.
    pub file: &'static str,
    /// The name of the store's role, if the file has roles.
    pub role: Option<&'static str>,
    /// The names of idle roles above and below that role.
    pub idle_roles: [Option<&'static str>; 2],
    /// The name of a test that always passes.
    pub idle_test: Option<&'static str>,
    /// Is added to the number of each key in the steps. A multiple of 4 keeps the shards.
    pub key_offset: usize,
    pub reverses_lines: bool,
    /// Whether the keys are in a second file, which the target extends.
    pub extends: bool,
}

impl Layout {
    pub(crate) fn of(way: Way) -> Layout {
        let plain = Layout { file: "store.toml", ..Layout::default() };
        match way {
            Way::SecondRole => {
                Layout { role: Some("store"), idle_roles: [Some("idle"), None], ..plain }
            }
            _ => plain,
        }
    }

    /// The number of idle nodes before the store. Nodes are numbered in the alphabetical order of their roles.
    fn earlier_nodes(&self) -> usize {
        self.idle_roles.iter().flatten().filter(|it| Some(**it) < self.role).count()
    }

    /// Gives the nodes and the keys of a step their numbers in this layout.
    fn renumber(&self, step: &str) -> String {
        let earlier = self.earlier_nodes();
        let words = step.split(' ').map(|word| match (&word[..1], word[1..].parse::<usize>()) {
            ("n", Ok(node)) => format!("n{}", node + earlier),
            ("k", Ok(key)) => format!("k{}", key + self.key_offset),
            _ => word.to_owned(),
        });
        let step = Vec::from_iter(words).join(" ");
        match self.role {
            Some(role) => step.replace("majority", &format!("without a minority of {role}")),
            None => step,
        }
    }
}

fn fault_model(row: &Row) -> String {
    let flush = if row.promise == "durable-after-flush" { " action:flush" } else { "" };
    format!("{}{flush}", row.survives)
}

fn system_keys(row: &Row, way: Way, layout: &Layout) -> Vec<String> {
    let mut keys = vec![format!("survives = '{}'", fault_model(row))];
    keys.extend(row.available.map(|claim| format!("available = '{}'", layout.renumber(claim))));
    keys.extend(row.denies.map(|kind| format!("warnings.{} = 'deny'", kind.word())));
    keys.extend(
        row.switches
            .iter()
            .any(|it| matches!(it, Switch::LogsCorruption | Switch::LogsCorruptionToFile))
            .then(|| "fatal-log = 'checksum mismatch'".to_owned()),
    );
    if way == Way::Tests || layout.idle_test.or(row.broken_test).is_some() {
        keys.push("tests = 'tests'".to_owned());
    }
    if way == Way::Judge {
        let key = layout.renumber("k1 k2").replace(' ', "|");
        let (write, value, read) =
            if row.has_counters() { ("add", "1..3", "count") } else { ("put", "{unique}", "get") };
        keys.push(format!("operations = ['{write} key={key} value={value}', '{read}? key={key}']"));
        keys.push(format!("judge = ['{STORE}', 'judge', '{}']", row.promise));
    } else if way != Way::Tests {
        keys.push(format!("promise = '{}'", row.promise));
        let workload =
            if row.has_counters() { "workload = 'counter'" } else { "largest-value = 0" };
        keys.push(workload.to_owned());
    }
    keys
}

fn role_keys(row: &Row, way: Way) -> Vec<String> {
    let program = if way == Way::Container { "/store" } else { STORE };
    let arguments = "'serve', '{id}', '{host}:{port}', '{host}:{peer_port}', '{members}'";
    let mut keys = vec![
        format!("nodes = {NODES}"),
        format!("start = ['{program}', {arguments}]"),
        "member = '{host}:{port}/{host}:{public_port}'".to_owned(),
        format!("env.SWITCHES = '{}'", row.switches_as_json()),
    ];
    if row.promise == "durable-after-flush" {
        keys.push(format!("actions.flush.command = ['{program}', 'flush', '{{host}}:{{port}}']"));
    }
    if row.switches.contains(&Switch::CrashesOnce) {
        keys.push("restart = 'always'".to_owned());
    }
    match way {
        Way::ClientCommand | Way::Judge => {
            keys.push(format!("client = ['{STORE}', 'client', '{{host}}:{{port}}']"));
        }
        Way::Tests => {}
        _ => keys.push("client = 'redis'".to_owned()),
    }
    if way == Way::Container {
        keys.push("image = 'small:1'".to_owned());
        // Process 1 would ignore its own SIGABRT.
        keys.push("init = true".to_owned());
        keys.push("stop-signal = 'SIGTERM'".to_owned());
        keys.push(format!("volumes = ['{STORE}:/store:ro']"));
    }
    keys
}

fn target_text(row: &Row, way: Way, layout: &Layout) -> String {
    let [system, role] = [system_keys(row, way, layout), role_keys(row, way)].map(|mut keys| {
        if layout.reverses_lines {
            keys.reverse();
        }
        keys.join("\n")
    });
    let header = |name: &str| format!("[roles.{name}]\n");
    let [above, below] = layout
        .idle_roles
        .map(|name| name.map_or(String::new(), |name| header(name) + "start = 'sleep 99999'\n"));
    format!("{system}\n{above}{}{role}\n{below}", layout.role.map(header).unwrap_or_default())
}

pub(crate) fn write_test(directory: &Path, name: &str, command: &str) {
    let path = directory.join("tests").join(name);
    fs::write(&path, format!("#!/bin/sh\n{command}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// The script of a test. Without a `client`, `SCHISM_NODES` also lists the idle roles.
fn store_command(layout: &Layout, arguments: &str) -> String {
    let skip = "SCHISM_NODES=${SCHISM_NODES#*,}\n".repeat(layout.earlier_nodes());
    format!("{skip}exec '{STORE}' {arguments}")
}

/// Rewrites a step for this way. With tests, a request becomes a driver.
fn translate(step: &str, way: Way, layout: &Layout, directory: &Path) -> String {
    let renumbered = layout.renumber(step);
    match (way, &Vec::from_iter(renumbered.split(' '))[..]) {
        (_, [_, "->", node, ..]) if step.ends_with("put k3 3") => format!("act {node} flush"),
        (Way::Judge, [client, "->", node, name, key, value @ ..]) => {
            let value = value.first().map(|value| format!(" value={value}")).unwrap_or_default();
            format!("{client} -> {node} {name} key={key}{value}")
        }
        (Way::Tests, [_, "->", _, request @ ..]) => {
            let id = &step.split(' ').nth(2).unwrap()[1..];
            let name = format!("serial_driver_{}_at_{id}", request.join("_"));
            let command = store_command(layout, &format!("drive {id} '{}'", request.join(" ")));
            write_test(directory, &name, &command);
            format!("run {name}")
        }
        _ => renumbered,
    }
}

/// Writes all files of the target, and returns its schedule.
fn write_target(row: &Row, way: Way, layout: &Layout, file: &Path) -> String {
    let directory = file.parent().unwrap();
    fs::create_dir_all(directory.join("tests")).unwrap();
    fs::write(file, target_text(row, way, layout)).unwrap();
    if layout.extends {
        fs::rename(file, directory.join("base.toml")).unwrap();
        fs::write(file, "extends = 'base.toml'\n").unwrap();
    }
    if let Some(name) = layout.idle_test {
        write_test(directory, name, "true");
    }
    if way == Way::Tests {
        write_test(
            directory,
            "finally_verify",
            &store_command(layout, &format!("verify {}", row.promise)),
        );
        if row.available.is_some() {
            write_test(directory, "available_shards", &store_command(layout, "available"));
        }
    }
    if way == Way::Container {
        let libraries = format!("ldd '{STORE}' | grep -o '/[^ ]*' | xargs cp -L --parents -t root");
        let script = format!("mkdir root; {libraries}\n{SMALL_IMAGE}");
        let status = Command::new("sh").args(["-ec", &script]).current_dir(directory).status();
        assert!(status.unwrap().success());
    }
    let nodes = NODES as usize + layout.idle_roles.iter().flatten().count();
    let row = &Row { survives: fault_model(row).leak(), ..*row };
    let schedule = row.schedule(nodes, |step| translate(step, way, layout, directory));
    if let Some(script) = row.broken_test {
        write_test(directory, "finally_verify", script);
        for test in fs::read_dir(directory.join("tests")).unwrap() {
            write_test(directory, test.unwrap().file_name().to_str().unwrap(), script);
        }
    }
    schedule
}

/// Writes the target and its file `row.schedule` into a new directory.
pub(crate) fn prepare(row: &Row, way: Way, layout: &Layout) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let schedule = write_target(row, way, layout, &root.join(layout.file));
    // Without a version, a schedule that passes would also run on each earlier one.
    let version = format!(" version {} survives ", KernelVersion::LATEST.number());
    fs::write(root.join("row.schedule"), schedule.replacen(" survives ", &version, 1)).unwrap();
    directory
}

/// The `schism` command, to be run in this directory.
pub(crate) fn schism(root: &Path) -> Command {
    // The soak names its own build of the command.
    let own_build = env!("CARGO_BIN_EXE_conformance-schism");
    let mut command = Command::new(std::env::var_os("BINARY").unwrap_or(own_build.into()));
    // This ends the runs that only shrink and explain a failure.
    command.env("PROPTEST_MAX_SHRINK_TIME", "1").env("SCHISM_VERBOSE", "1");
    command.env("XDG_CACHE_HOME", root.join("cache")).current_dir(root);
    command
}

pub(crate) fn run(row: &Row, way: Way, mode: Mode, layout: &Layout) -> Outcome {
    let directory = prepare(row, way, layout);
    let mut command = schism(directory.path());
    match mode {
        Mode::Replay => command.args(["replay", "row.schedule", "--target", layout.file]),
        Mode::Search(cases) => command
            .args(["check", layout.file, "--seed", "1", "--jobs", "1", "--no-save"])
            .args(["--cases", &cases.to_string()]),
    };
    command.args(["--time", if way == Way::RealTime { "real" } else { "virtual" }]);
    if way == Way::RealTime && mode == Mode::Replay {
        command.args(["--runs", "1"]);
    }
    let output = command.output().unwrap();
    let verdict = match output.status.code() {
        Some(0) => Some(CheckVerdict::Pass),
        Some(1) => Some(CheckVerdict::Fail),
        Some(3) => Some(CheckVerdict::Unknown),
        _ => None,
    };
    let mut report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if std::env::var_os("KEEP_TARGETS").is_some() {
        report += &format!("{command:?}\nkept {}\n", directory.keep().display());
    }
    Outcome { verdict, report }
}
