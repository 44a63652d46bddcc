//! The text and the page on a failure of programs show their requests, their traffic and their output.

use super::{LOST_WRITE, command};
use serde_json::Value;
use std::fs;
use std::process::Command;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

struct Reports {
    text: String,
    /// The events that `--log` prints.
    log: String,
    page: String,
    folder: tempfile::TempDir,
}

impl Reports {
    /// Replays a schedule that fails.
    fn new(time: &str, schedule: &str, target: &[&str]) -> Reports {
        let folder = tempfile::tempdir().expect("there is room");
        let mut words = vec!["replay", "steps", "--log", "--html", "page.html"];
        let header = if time == "virtual" { "# time virtual\n" } else { "" };
        fs::write(folder.path().join("steps"), format!("{header}{schedule}"))
            .expect("there is room");
        if time == "real" {
            words.extend(["--time", "real", "--runs", "1"]);
        }
        let mut command = command(&words, folder.path());
        // This ends the runs that only explain a failure.
        command.env("PROPTEST_MAX_SHRINK_TIME", "1").arg("--target").args(target);
        let output = command.output().expect("it runs");
        let log = String::from_utf8(output.stdout).expect("it is valid text");
        assert_eq!(output.status.code(), Some(1), "{log}");
        let text = log[log.rfind(": FAILED, ").expect("there is a report")..].to_owned();
        let page = fs::read_to_string(folder.path().join("page.html")).expect("it was written");
        Reports { text, log, page, folder }
    }

    fn of_noisy_nodes(time: &str) -> Reports {
        let steps = "nodes 3 quiet; @0ms c0 -> n1 write k2 6; @+0ms c1 -> n2 write k2 7; @+0ms c0 -> n1 read k2";
        let wrapper = format!("{ROOT}/tests/command/systems/noisy_node.py");
        let node = format!("{ROOT}/../../docs/howto/maelstrom/kv.py");
        // The `python3` of a version manager is a script that starts many processes.
        let python =
            Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
        let python = String::from_utf8(python.expect("python3 should be installed").stdout);
        let python = python.expect("it is a path");
        let target = ["maelstrom:lin-kv", "--", python.trim(), "-S", &wrapper, &node, "--cache"];
        Reports::new(time, steps, &target)
    }

    /// The timeline and the sections below it.
    fn rows(&self) -> Vec<&str> {
        let lines = self.text.lines().skip_while(|line| !line.starts_with("     time"));
        lines.take_while(|line| !line.starts_with("  rule")).collect()
    }

    #[track_caller]
    fn assert_rows_in_order(&self, texts: &[&str]) {
        let mut rows = self.rows().into_iter();
        for text in texts {
            assert!(rows.any(|row| row.contains(text)), "`{text}` in {}", self.text);
        }
    }

    /// The values of a field in the lines of the page's diagram.
    fn drawn(&self, field: &str) -> Vec<Value> {
        let (_, rest) = self.page.split_once("class=\"data\">").expect("the page has data");
        let (data, _) = rest.split_once("</script>").expect("the data ends");
        let data: Value = serde_json::from_str(data).expect("it is JSON");
        let lines = data["lines"].as_array().expect("it has a diagram");
        lines.iter().filter_map(|line| line.get(field).cloned()).collect()
    }

    /// The columns of the arrows of requests and answers; 0 is that of the clients.
    fn arrows(&self) -> String {
        Value::from(self.drawn("arrow")).to_string()
    }

    #[track_caller]
    fn assert_harmless(&self) {
        for text in [&self.log, &self.page] {
            assert!(!text.contains(['\x1b', '\x07', '\u{202e}']), "{}", self.text);
        }
        assert!(!self.page.contains("<img"));
        assert!(self.page.len() < 100_000, "{} bytes", self.page.len());
        assert!(self.rows().iter().all(|row| row.chars().count() <= 80), "{}", self.text);
    }
}

#[test]
#[ignore = "needs redis-server"]
fn a_write_that_redis_loses_in_virtual_time_is_shown_with_its_packets_and_the_log() {
    let reports = Reports::new("virtual", LOST_WRITE, &["redis"]);
    let lost = "n1 ─✗ n2 (cut off) TCP Redis: SET k1 1 (20100>";
    reports.assert_rows_in_order(&["c0 put k1 1 ─", "✗ crashes", "c0 get k1 ─", "  sent  "]);
    let sent = ["c0 to n1: SET k1 1 ⇒ +OK", "c0 to n2: GET k1 ⇒ $-1", "  recorded  ", lost];
    reports.assert_rows_in_order(&sent);
    assert!(reports.rows().len() <= 30, "{}", reports.text);
    assert_eq!(reports.arrows(), "[[0,1],[1,0],[0,2],[2,0]]");
    assert!(reports.page.contains("MASTER MODE enabled"));
}

#[test]
#[ignore = "needs real time and redis-server"]
fn a_report_in_real_time_shows_what_the_proxy_saw_and_concludes_nothing_from_it() {
    let steps = "nodes 3 quiet survives crashes partitions down:1; @0ms isolate n1
        @+0ms c0 -> n1 put k1 1; @+300ms crash n1; @+100ms c0 -> leader get k1";
    let reports = Reports::new("real", steps, &["redis"]);
    let held = "n1 ─✗ n2 (held back) TCP Redis:";
    reports.assert_rows_in_order(&[
        "c0 put k1 1 ─",
        "✗ crashes",
        "c0 get k1 ─",
        "SET k1 1 ⇒ +OK",
        held,
    ]);
    assert!(reports.arrows().starts_with("[[0,1],[1,0],[0,"), "{}", reports.arrows());
    assert!(reports.page.contains("MASTER MODE enabled"));
    for text in [&reports.text, &reports.page] {
        assert!(text.contains("Traffic is shown only if and when the proxy saw it."), "{text}");
        assert!(!text.contains("cannot have it"), "{text}");
    }
}

#[test]
#[ignore = "needs redis-server"]
fn soak_the_node_to_which_a_client_was_redirected_may_have_its_write() {
    let steps = "nodes 6 quiet survives partitions; @0ms isolate leader
        @+0ms c0 -> follower put k1 1; @+5s c0 -> leader get k1";
    let reports = Reports::new("virtual", steps, &["redis-cluster"]);
    assert!(reports.text.contains("only n1 and n2 can have had it"), "{}", reports.text);
    assert!(reports.arrows().starts_with("[[0,2],[1,0],"), "{}", reports.arrows());
}

#[test]
#[ignore = "needs python3"]
fn heartbeats_and_floods_of_maelstrom_nodes_are_folded() {
    let reports = Reports::of_noisy_nodes("virtual");
    let expected = include_str!("noisy_node.txt");
    assert_eq!(reports.rows().join("\n").trim_end(), expected.trim_end(), "{}", reports.text);
    // The last node answers the writes that the others pass on.
    assert_eq!(reports.arrows(), "[[0,1],[3,0],[0,2],[3,0],[0,1],[1,0]]");
    assert!(reports.log.contains("┆ retry 2999\n"));
    reports.assert_harmless();
}

#[test]
#[ignore = "needs real time and python3"]
fn a_record_in_real_time_says_where_a_flood_of_output_was_cut_off() {
    let reports = Reports::of_noisy_nodes("real");
    reports.assert_rows_in_order(&["n1 ─▶ n3 write key=2 value=6", "n2 ┆ lost leader id=8291…"]);
    assert_eq!(reports.arrows(), "[[0,1],[3,0],[0,2],[3,0],[0,1],[1,0]]");
    assert!(reports.page.contains("it was read. n2 printed too much: its lines end at "));
    assert_eq!(reports.log.matches("      ┆ ").count(), 2_000);
    reports.assert_harmless();
}

#[test]
#[ignore = "needs chromium and python3"]
fn a_browser_draws_the_story_and_filters_the_log_as_text() {
    let reports = Reports::of_noisy_nodes("virtual");
    fs::write(reports.folder.path().join("page.html"), reports.page.clone() + FILTER_LOG)
        .expect("there is room");
    let folder = reports.folder.path().display();
    // Chromium's sandbox does not work for root.
    let is_root = Command::new("id").arg("-u").output().is_ok_and(|id| id.stdout == b"0\n");
    let output = Command::new("chromium")
        .args(["--headless", "--disable-gpu", "--no-first-run", "--disable-sync", "--dump-dom"])
        .args(["--disable-background-networking", "--disable-component-update"])
        .args(is_root.then_some("--no-sandbox"))
        .args([format!("--user-data-dir={folder}/profile"), format!("file://{folder}/page.html")])
        .output()
        .expect("chromium should be installed");
    let page = String::from_utf8_lossy(&output.stdout);
    let (_, diagram) = page.split_once("<svg ").expect("the diagram was drawn");
    let (diagram, _) = diagram.split_once("</svg>").expect("it ends");
    assert_eq!(diagram.matches("<path class=\"message\"").count(), 6, "{diagram}");
    let (_, title) = page.split_once("<title>").expect("the page has a title");
    let expected = "n2 ┆ retry 2999|n2 ┆ retry 2998||n2 ┆ 2030/01/01 00:00:00.123 red";
    assert!(title.starts_with(expected), "{}", title.lines().next().unwrap_or_default());
    assert!(page.contains("&lt;/script&gt;&lt;img") && !page.contains("<img"));
}

/// Uses the filters of the list of events, and puts what they find into the title.
const FILTER_LOG: &str = r#"<script>
const found = [["n2", "RETRY 2999"], ["", "retry 2998"], ["n1", "retry"], ["", "img"]].map(([node, words]) => {
  const [choice, search] = ["select", "input"].map((name) => document.querySelector(`.filters ${name}`));
  [choice.value, search.value] = [node, words];
  search.dispatchEvent(new Event("input"));
  return [...document.querySelectorAll(".record dd")].map((row) => row.textContent).join();
});
document.title = found.join("|");
</script>"#;
