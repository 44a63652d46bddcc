//! Starts in an empty folder with only the command: runs what `init` writes and what `show` prints.

use crate::support::Folder;
use std::fs;
use std::path::Path;
use std::process::Command;

const SCHISM: &str = env!("CARGO_BIN_EXE_schism");

/// Runs a script with `schism` in its path. Returns its exit code and all output.
fn shell(folder: &Folder, script: &str) -> (i32, String) {
    let programs = Path::new(SCHISM).parent().expect("it is in a folder").display().to_string();
    let script = format!("PATH={}:$PATH\n{script}", schism_core::quote::shell(&programs));
    let ran = Command::new("sh").args(["-ec", &script]).current_dir(&folder.0).output();
    let ran = ran.expect("there is a shell");
    let output = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
    (ran.status.code().expect("it was not killed"), output)
}

#[track_caller]
pub(crate) fn expect(folder: &Folder, script: &str, code: i32, text: &str) -> String {
    let (ended, output) = shell(folder, script);
    assert!(ended == code && output.contains(text), "{script}\nended with {ended}:\n{output}");
    output
}

/// Writes the files of a kind, and returns the command that `init` suggests.
fn init(folder: &Folder, words: &str) -> String {
    let output = expect(folder, &format!("schism init {words}"), 0, "  written   ");
    output
        .lines()
        .find_map(|line| line.strip_prefix("  next      "))
        .expect("it has one")
        .to_owned()
}

fn read(folder: &Folder, name: &str) -> String {
    fs::read_to_string(folder.0.join(name)).expect("it was written")
}

#[test]
fn a_scenario_and_a_history_run_as_they_are_written() {
    let folder = Folder::new("init-files");
    expect(&folder, &init(&folder, "scenario"), 0, "passed, 4 of 4 expectations came true");
    expect(&folder, "cat target/schism/runs/latest/history.txt", 0, "\tc0\tn1\tput ");
    expect(&folder, &init(&folder, "history 'a b'"), 1, "stale read");
}

#[test]
fn nothing_is_overwritten() {
    let folder = Folder::new("init-twice");
    folder.file("store.py", "mine");
    expect(&folder, "schism init system", 2, "store.py exists already, so nothing was written");
    assert_eq!(
        (read(&folder, "store.py").as_str(), folder.0.join("system.toml").exists()),
        ("mine", false)
    );
    expect(&folder, "schism init sytem", 2, "did you mean `system`?");
    expect(&folder, "schism init node --from .", 2, ". is no clone of Schism");
}

#[test]
fn shipped_files_can_be_copied() {
    let folder = Folder::new("show");
    expect(
        &folder,
        "schism show lease-read >a.schedule; schism replay a.schedule",
        1,
        "stale read",
    );
    expect(
        &folder,
        "schism show scenario:raft-rs/leader-crash >b.schedule; schism check b.schedule",
        0,
        "passed",
    );
    #[cfg(target_os = "linux")]
    expect(
        &folder,
        "schism show redis-wait >c.toml; schism list c.toml",
        0,
        "c.toml: a target file",
    );
    expect(&folder, "schism list scenario:leader-crash", 0, "@5s");
    expect(&folder, "schism show raft-rs", 2, "raft-rs has no file to show");
}

#[test]
fn help_and_completions_know_all_commands() {
    let folder = Folder::new("help");
    let help = expect(&folder, "schism help check", 0, "\nMany machines:\n");
    let first_group =
        help.split("\n\n").find(|group| group.starts_with("Options:")).expect("it has one");
    assert!(
        first_group.matches("  --").count() <= 8 && first_group.contains("--seconds"),
        "{help}"
    );
    expect(&folder, "schism help serve", 0, "--disks");
    let script = expect(&folder, "schism completions bash", 0, "--shard");
    assert!(
        ["mutant:lease-read", "--disks", "kubernetes"].iter().all(|word| script.contains(word))
    );
    for shell in ["zsh", "fish", "powershell", "elvish"] {
        expect(&folder, &format!("schism completions {shell}"), 0, "junit");
    }
}

#[test]
fn the_short_help_has_groups_and_names_each_option() {
    let folder = Folder::new("short-help");
    let help = expect(&folder, "schism -h", 0, "\n\nFind bugs:\n  check        Search for faults");
    let (_, others) = help.split_once("Other commands:\n").expect("it has this group");
    let others = others.lines().map_while(|line| line.split_whitespace().next());
    assert_eq!(others.collect::<Vec<&str>>(), ["completions", "run", "help"]);
    for command in ["check", "replay", "matrix", "history", "explore", "inspect", "confirm"] {
        let short = expect(&folder, &format!("schism {command} -h"), 0, "which --help explains");
        assert!(short.lines().count() <= 45, "{short}");
        assert!(short.lines().all(|line| line.chars().count() <= 80), "{short}");
        let long = expect(&folder, &format!("schism {command} --help"), 0, "");
        let named: Vec<&str> = short.split([' ', '\n', '[']).collect();
        for line in long.lines().filter(|line| line.starts_with("      --")) {
            let option = line.trim().split([' ', '[']).next().expect("it has a name");
            assert!(named.contains(&option), "{option} is not in\n{short}");
        }
    }
}

#[test]
fn a_program_prints_its_own_version() {
    let (program, mut out) = (schism_commands::cli().version("2.1.0 (94f1047)"), Vec::new());
    let code = program.main_with(&["schism", "--version"], &mut out, &mut Vec::new());
    assert_eq!((code, &*String::from_utf8_lossy(&out)), (0, "schism 2.1.0 (94f1047)\n"));
}

#[test]
fn a_new_target_file_points_to_the_schema_beside_it() {
    let folder = Folder::new("init-schema");
    init(&folder, "system store");
    let file = read(&folder, "store/system.toml");
    let schema = file.lines().next().and_then(|line| line.strip_prefix("#:schema "));
    let schema = read(&folder, &format!("store/{}", schema.expect("it names one")));
    assert_eq!(schema, expect(&folder, "schism show schema", 0, "\"client-timeout-ms\""));
}

#[test]
fn runs_at_the_same_time_lose_nothing() {
    let folder = Folder::new("at-once");
    let script = "for seed in 1 2 3 4; do schism check raft-rs --cases 5 --seed $seed & done; wait";
    expect(&folder, script, 0, "--cases 50 searches longer");
    expect(&folder, "schism report", 0, "raft-rs: passed   4 runs, 20 cases");
    expect(&folder, "cat target/schism/report.html", 0, "<h1>no failure in 4 runs</h1>");
}

/// A search that finds the same failure in each shard.
const SEARCH: &str = "-- schism check mutant:follower-local-read --faults 0 --operations 12";

/// The block of text that begins after the first `|` behind a mark.
fn block_after(yaml: &str, mark: &str) -> String {
    let (_, rest) = yaml.split_once(mark).expect("it has the mark");
    let (_, rest) = rest.split_once("|\n").expect("a block follows");
    let indent = " ".repeat(rest.len() - rest.trim_start().len());
    let lines = rest.lines().filter(|line| !line.is_empty());
    lines.map_while(|line| Some(format!("{}\n", line.strip_prefix(&indent)?))).collect()
}

#[test]
fn the_commands_of_the_workflow_join_three_shards() {
    let folder = Folder::new("github");
    init(&folder, &format!("github {SEARCH}"));
    let workflow = read(&folder, ".github/workflows/schism.yml");
    let (_, step) = workflow.split_once("name: Search\n        env:\n").expect("it has this step");
    let variables = step
        .lines()
        .map_while(|line| line.trim().split_once(": ").filter(|(name, _)| *name != "run"));
    let variables: String =
        variables.map(|(name, value)| format!("export {name}=\"{value}\"\n")).collect();
    for shard in 1..=3 {
        let values = [
            ("matrix.shard", &*shard.to_string()),
            ("strategy.job-total", "3"),
            ("github.workspace", "$PWD"),
            ("github.run_number", "7"),
        ]
        .iter()
        .fold(variables.clone(), |text, (name, value)| {
            text.replace(&format!("${{{{ {name} }}}}"), value)
        });
        // Each shard has a machine of its own. Its artifact has copies in place of links.
        let search = block_after(&workflow, "name: Search");
        expect(&folder, &format!("mkdir {shard}; cd {shard}\n{values}{search}"), 1, "FAILED");
        expect(&folder, &format!("mkdir -p runs; cp -RL {shard}/runs runs/runs-{shard}"), 0, "");
    }
    let report = block_after(&workflow, "name: Report");
    expect(&folder, &report, 1, "  shards    all 3 of seed 7\n");
    expect(&folder, &report, 1, "total: FAILED, 1 failure in 3 runs, 0 new\n");
    assert_eq!(read(&folder, "report.html").matches("<h1>stale read").count(), 1);
    assert!(read(&folder, "report.xml").contains(r#"tests="1" failures="1""#));

    let complete = read(&folder, "nightly/report.json");
    expect(&folder, &format!("rm -r runs/runs-2\n{report}"), 1, "1 failure in 2 runs");
    assert_eq!(read(&folder, "nightly/report.json"), complete);
}

/// Makes a repository with the release `v1` and a later commit, and a `cargo` that installs its arguments.
const REPOSITORY: &str = r#"
    git init -q -b main schism.git
    git() { command git -C schism.git -c user.name=test -c user.email=test@localhost "$@"; }
    git commit -q --allow-empty -m first; git tag -a -m first v1; git rev-parse HEAD >first
    git commit -q --allow-empty -m second; git tag v2; git rev-parse HEAD >second
    mkdir -p schism/releases/download/v1 schism-1-x86_64-linux .cargo/bin bin
    echo 'echo downloaded' >schism-1-x86_64-linux/schism
    echo 'echo "echo $*" >~/.cargo/bin/schism; chmod +x ~/.cargo/bin/schism' >bin/cargo
    chmod +x bin/cargo
    cd schism/releases/download/v1
    tar -czf schism-1-x86_64-linux.tar.gz -C ../../../.. schism-1-x86_64-linux
    sha256sum *.gz >schism-1-x86_64-linux.tar.gz.sha256"#;

#[test]
#[ignore = "needs git and curl"]
#[cfg(target_os = "linux")]
fn soak_the_workflow_downloads_a_release_and_compiles_other_commits() {
    let folder = Folder::new("github-install");
    init(&folder, &format!("github {SEARCH}"));
    let workflow = read(&folder, ".github/workflows/schism.yml");
    folder.file("find", &block_after(&workflow, "name: Find the commit"));
    folder.file("install", &block_after(&workflow, "name: Download or compile"));
    expect(&folder, REPOSITORY, 0, "");
    let job = |name: &str| {
        format!(
            "export HOME=$PWD PATH=$PWD/bin:$PATH SCHISM_GIT=file://$PWD/schism.git SCHISM_REF={name}
             rm -f output; GITHUB_OUTPUT=output bash -e ./find; . ./output; echo found $commit
             COMMIT=$commit bash -e ./install"
        )
    };
    let [first, second] = ["first", "second"].map(|name| read(&folder, name).trim().to_owned());
    assert!(expect(&folder, &job("v1"), 0, "\ndownloaded\n").contains(&format!("found {first}")));
    for (name, commit) in [("HEAD", &second), ("main", &second), ("v2", &second), (&first, &first)]
    {
        expect(&folder, &job(name), 0, &format!("schism.git --rev {commit} schism-cli\n"));
    }
    expect(&folder, &job("v3"), 1, "schism.git has no v3");
    let damage = "echo >>schism/releases/download/v1/schism-1-x86_64-linux.tar.gz";
    expect(&folder, &format!("{damage}\n{}", job("v1")), 1, "did NOT match");
}

/// The script of one pod of a search with two shards. Pod 2 writes the report.
fn pod_script(folder: &Folder, index: u32) -> String {
    let script = block_after(&read(folder, "schism-search.yaml"), "args:");
    let job = "RESULTS=$PWD SHARDS=2 WAIT_SECONDS=0 JOB_NAME=night JOB_UID=6f1c";
    format!("{job}; export JOB_COMPLETION_INDEX={index}; mkdir -p {index}; cd {index}\n{script}")
}

#[test]
fn a_command_stays_text_in_the_workflow_and_in_the_cron_job() {
    let words = [
        "$$",
        "$$$",
        "$(SHARDS)",
        "$$(SHARDS)",
        "${{ github.token }}",
        "$'",
        "a: #b",
        "`id`",
        "",
        "@FROM@",
    ];
    let search = format!(
        "-- 'A=b c' printf '[%s]' {}",
        schism_core::quote::shell_words(&words.map(str::to_owned))
    );
    let folder = Folder::new("init-text");
    init(&folder, &format!("github --from 'https://a/${{{{b}}}}/@SEARCH@' {search}"));
    init(&folder, &format!("kubernetes {search}"));
    let workflow = read(&folder, ".github/workflows/schism.yml");
    assert!(workflow.contains(r#"SCHISM_GIT: "https://a/${{ '${{' }}b}}/@SEARCH@""#), "{workflow}");
    for script in [block_after(&workflow, "name: Search"), pod_script(&folder, 0)] {
        // GitHub or Kubernetes would replace these.
        assert!(!["${{", "$$", "$(SHARDS)"].iter().any(|it| script.contains(it)), "{script}");
        assert_eq!(expect(&folder, &script, 0, ""), format!("[{}]", words.join("][")));
    }
    expect(&folder, "schism init kubernetes new -- echo 'a\u{2028}b'", 2, "control character");
    expect(&folder, "schism init github new --from=--upload-pack=a:// -- true", 2, "git address");
}

#[test]
fn a_manual_search_does_not_change_the_inputs_of_a_running_night() {
    let folder = Folder::new("kubernetes-overlap");
    let search = r#"echo corpus: $(ls "$SCHISM_CORPUS").; schism check raft-rs --cases 40"#;
    init(&folder, &format!("kubernetes -- sh -c '{search}'"));
    let pod = |job: &str, index: u32| {
        pod_script(&folder, index).replace("JOB_NAME=night", &format!("JOB_NAME={job}"))
    };
    expect(&folder, &pod("night", 0), 0, "corpus: .");
    for (index, text) in [(0, "corpus: ."), (1, "corpus: ."), (2, "written to corpus")] {
        expect(&folder, &pod("manual", index), 0, text);
    }
    expect(&folder, &pod("night", 1), 0, "corpus: .");
    let output = expect(&folder, &pod("night", 2), 0, "  shards    all 2 of seed ");
    assert!(output.contains("so nothing is compared"), "{output}");
    assert!(read(&folder, "latest").starts_with("schism-nights/night-"));
    expect(&folder, &pod("next", 0), 0, "corpus: raft-rs.");
}

#[test]
fn the_cron_job_of_release_0_1_6_still_completes_a_night() {
    let folder = Folder::new("kubernetes-released");
    let released =
        include_str!("../../../../tests/released/files/37143d7d/generated/schism-search.yaml");
    folder.file("schism-search.yaml", released);
    for (index, text) in [(0, "passed"), (1, "passed"), (2, "written to corpus")] {
        expect(&folder, &pod_script(&folder, index), 0, text);
    }
    assert!(read(&folder, "report.json").contains(r#""verdict": "pass""#));
}

#[test]
fn a_night_does_not_pass_if_a_command_fails_after_its_search() {
    let folder = Folder::new("kubernetes-exit-code");
    let search = "schism check raft-rs --cases 20 && test $JOB_COMPLETION_INDEX = 0";
    init(&folder, &format!("kubernetes -- sh -c '{search}'"));
    let pod = |index: u32| pod_script(&folder, index);
    expect(&folder, &pod(0), 0, "passed");
    expect(&folder, &pod(1), 1, "passed");
    let output = expect(&folder, &pod(2), 3, "shard 2 ended with exit code 1");
    assert!(output.contains("total: UNKNOWN") && output.contains("\nINCOMPLETE: "), "{output}");
    assert!(!folder.0.join("report.json").exists());
}

#[test]
fn a_shard_that_was_killed_can_complete_its_night_later() {
    let folder = Folder::new("kubernetes-late-shard");
    let search = "test -e killed && exit 137; schism check raft-rs --cases 40";
    init(&folder, &format!("kubernetes -- sh -c '{search}'"));
    let pod = |index: u32| pod_script(&folder, index);
    expect(&folder, &pod(0), 0, "passed");
    expect(&folder, &format!("mkdir 1; touch 1/killed; {}", pod(1)), 137, "");
    expect(&folder, &pod(2), 3, "\nINCOMPLETE: ");
    expect(&folder, &format!("rm 1/killed; {}", pod(1)), 0, "passed");
    // The report's pod can run twice, and the first night has no earlier one.
    for _ in 0..2 {
        let output = expect(&folder, &pod(2), 0, "written to corpus");
        assert!(output.contains("so nothing is compared"), "{output}");
    }
}

#[test]
fn the_pods_of_the_cron_job_keep_only_a_complete_report() {
    let folder = Folder::new("kubernetes");
    let next = init(&folder, &format!("kubernetes {SEARCH}"));
    assert_eq!(next, "kubectl apply -f schism-volume.yaml -f schism-search.yaml");
    let pod = |index: u32| pod_script(&folder, index);
    expect(&folder, &pod(0), 1, "FAILED");
    expect(&folder, &pod(2), 1, "\nINCOMPLETE: ");
    assert!(!folder.0.join("report.json").exists());
    expect(&folder, &pod(1), 1, "FAILED");
    let output = expect(&folder, &pod(2), 1, "  shards    all 2 of seed ");
    assert!(output.contains("total: FAILED, 1 failure in 2 runs\n"), "{output}");
    assert!(!output.contains("INCOMPLETE"), "{output}");
    let night = r#"cd "$(cat latest)"; cmp report.json ../../report.json; ls regressions/*/*"#;
    expect(&folder, night, 0, ".schedule");
}

#[test]
#[ignore = "needs real time and python3"]
#[cfg(target_os = "linux")]
fn soak_the_programs_in_python_show_their_planted_bugs() {
    let folder = Folder::new("init-python");
    let quick = "--seed 1 --shrink-seconds 10ms";
    expect(&folder, &format!("{} {quick}", init(&folder, "system")), 1, "lost acknowledged write");
    expect(&folder, "cat target/schism/runs/latest/history.jsonl", 0, "\"invoke\"");
    // The failure that was saved above runs first.
    let fixed =
        "sed -i 's/py --buffered/py/' system.toml; schism check system.toml --cases 3 --seed 1";
    expect(&folder, fixed, 0, "system.toml: passed");
    let maelstrom = init(&folder, "maelstrom").replace(" -- ", &format!(" {quick} -- "));
    // The cache still returns the old value when the run ends.
    expect(&folder, &maelstrom, 1, "the nodes differ: read");
}

#[test]
#[ignore = "needs real time, PostgreSQL, redis-server, python3 and curl"]
#[cfg(simulated_kernel)]
fn soak_the_shop_loses_an_order_only_without_its_outbox() {
    let folder = Folder::new("init-shop");
    let check = format!("PATH=/usr/bin:$PATH; {} --seed 1", init(&folder, "shop"));
    let report = expect(&folder, &check, 1, "the assertion `each order is shipped` failed");
    let steps = report.lines().filter(|line| line.trim_start().starts_with('@'));
    assert!((2..=4).contains(&steps.count()), "{report}");
    let fixed = format!("sed -i 's/\"no\"/\"yes\"/' system.toml; {check} --cases 10");
    expect(&folder, &fixed, 0, "system.toml: passed");
}

#[test]
#[ignore = "needs real time, cargo, a registry and many minutes"]
#[cfg(simulated_kernel)]
fn soak_the_packages_pass_their_tests() {
    let folder = Folder::new("init-rust");
    for kind in ["node", "model", "tokio", "openraft"] {
        let next = init(&folder, kind);
        let output =
            expect(&folder, &format!("export CI=1 CARGO_TARGET_DIR=$PWD/target\n{next}"), 0, "");
        let ran = |line: &str| line.starts_with("test result: ok.") && !line.contains(" 0 passed");
        assert!(output.lines().any(ran), "{kind}:\n{output}");
    }
}
