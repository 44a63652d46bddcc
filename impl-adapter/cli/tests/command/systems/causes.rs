//! The report on a failure of programs shows its cause.

use super::command;
use std::fs;
use std::process::Command;

const PUT_AND_CRASH: &str = "survives crashes; @0ms c0 -> n1 put k1 1; @+0ms crash n1";
const TIMES: [&str; 2] = ["virtual", "real"];

/// The results of a replay on `fragile_store.py` that fails.
struct Failure {
    /// The report, with single spaces between its words.
    report: String,
    folder: tempfile::TempDir,
}

impl Failure {
    /// `arguments` are those of the store. In the `keys` of the target file, `STORE` stands for its command.
    fn new(time: &str, arguments: &str, keys: &str, steps: &str) -> Failure {
        let folder = tempfile::tempdir().expect("there is room");
        // The `python3` of a version manager is a script that starts many processes.
        let python =
            Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
        let python = String::from_utf8(python.expect("python3 should be installed").stdout);
        let store = format!("{} -S -u {{here}}/store.py", python.expect("it is a path").trim());
        let base = format!(
            "nodes = 1\nstart = '{store} {{port}} {arguments}'\nclient = 'http /{{key}}'
             promise = 'keeps-writes'\nclient-timeout = '10s'"
        );
        let files = [
            ("store.py", include_str!("fragile_store.py")),
            ("base.toml", &base),
            ("my.toml", &format!("extends = 'base.toml'\n{}", keys.replace("STORE", &store))),
            ("steps", &format!("nodes 1 quiet {steps}")),
        ];
        for (name, content) in files {
            fs::write(folder.path().join(name), content).expect("there is room");
        }
        let mut words = vec!["replay", "steps", "--target", "my.toml", "--time", time];
        words.extend(if time == "real" { &["--runs", "1"][..] } else { &["--explain"] });
        // This ends each series of runs that only explains a failure after its first run.
        let output = command(&words, folder.path()).env("PROPTEST_MAX_SHRINK_TIME", "1").output();
        let output = output.expect("it runs");
        assert_eq!(output.status.code(), Some(1), "{}", super::text(&output));
        let report = String::from_utf8_lossy(&output.stdout);
        Failure { report: report.split_whitespace().collect::<Vec<&str>>().join(" "), folder }
    }

    fn file(&self, name: &str) -> String {
        let path = self.folder.path().join("target/schism/runs/latest").join(name);
        fs::read_to_string(path).expect("the run has this file")
    }

    #[track_caller]
    fn assert_says(&self, text: &str) {
        assert!(self.report.contains(text), "`{text}` in {}", self.report);
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn the_reason_of_an_exit_is_uncut_and_the_log_is_whole() {
    for time in TIMES {
        let failure = Failure::new(time, "dies", "", PUT_AND_CRASH);
        let reason = "the store cannot be opened: ".repeat(5) + "the identity file is empty";
        failure.assert_says(&format!("FATAL {reason} #0 0x55 in recover+0 #1"));
        failure.assert_says("#5 0x55 in recover+5 ... time");
        failure.assert_says("/store.py (hash ");
        assert!(failure.file("page.html").contains(&format!("{reason}\n#0 ")));
        // The node is down after its crash, and again at the failure.
        assert_eq!(failure.file("page.html").matches(r#""status":"down""#).count(), 2, "{time}");
        let log = failure.file("n1.log");
        assert!(log.starts_with("starting with\nfirst start\n"), "{time}");
        assert_eq!(log.lines().filter(|line| line.len() == 999).count(), 600, "{time}");
        assert!(log.ends_with("recover+299\n"), "{time}");
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn the_error_of_a_client_command_is_quoted() {
    for time in TIMES {
        let keys = "client = 'STORE 0 client'\nsettle = '1s'";
        let failure = Failure::new(time, "refuses", keys, PUT_AND_CRASH);
        failure.assert_says(r#"⇒ {"unknown": true, "error": "quorum is missing"}"#);
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn requests_are_quoted_without_passwords() {
    let keys = "client = 'http /{key}?token=sesame1'\nclient-password = 'hunter22'";
    for time in TIMES {
        let failure = Failure::new(time, "dies hunter22 --secret=swordfish", keys, PUT_AND_CRASH);
        failure.assert_says("sent c0 to n1: PUT /k1?token=*** 1 ⇒ 200 OK 1");
        failure.assert_says(
            "{port} dies *** --secret=*** client http /{key}?token=***; with a password",
        );
        let files = ["report.txt", "page.html", "n1.log", "run.schedule", "result.json"];
        for text in files.map(|name| failure.file(name)) {
            assert!(
                !["sesame1", "hunter22", "swordfish"].iter().any(|it| text.contains(it)),
                "{text}"
            );
        }
    }
}

#[test]
#[ignore = "needs python3"]
fn the_lines_and_file_operations_that_a_passing_run_lacks_are_marked() {
    // If the crash comes after the second write, the store forgets nothing.
    let steps =
        "survives crashes; @0ms c0 -> n1 put k1 1; @500ms crash n1; @600ms c0 -> n1 put k2 2";
    let failure = Failure::new("virtual", "forgets", "", steps);
    failure.assert_says("The run passes if step 2 (crash n1) comes 200 ms later.");
    failure.assert_says("only the failing run has 1 log line and 1 file operation.");
    let page = failure.file("page.html");
    let marked = [r#""log","┆ discarding the log",true]"#, r#""file","empties `log`",true]"#];
    assert!(marked.iter().all(|event| page.contains(event)), "{}", failure.report);
    assert!(page.contains(r#""log","┆ starting with"]"#));
    assert!(!failure.report.contains("✓ reads"), "{}", failure.report);
}

#[test]
#[ignore = "needs real time and python3"]
fn only_a_failure_that_the_set_up_causes_names_sync_setup() {
    let steps = "survives power-loss; @0ms c0 -> n1 put k1 1; @+0ms power-loss n1";
    let of_set_up = Failure::new("virtual", "identity", "", steps);
    of_set_up.assert_says("The cause lies in the set-up");
    of_set_up.assert_says("(n1 `identity`: the write of bytes 0..2 was not durable; n1 `other`: ");
    of_set_up.assert_says("add `sync-setup = true`");
    let in_real_time = Failure::new("real", "identity", "", steps);
    in_real_time
        .assert_says("`write` of bytes 0..2 was never synced; this call was part of the set-up");
    in_real_time.assert_says("`sync-setup = true`");
    let of_a_step = Failure::new("virtual", "stamp", "", steps);
    of_a_step.assert_says("the file stamp is empty");
    assert!(!of_a_step.report.contains("sync-setup"), "{}", of_a_step.report);
}
