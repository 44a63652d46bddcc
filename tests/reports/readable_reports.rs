//! Reports that fit: failed scenarios, steps without effect, and the width of diagrams.

use crate::bad_input::TempFolder;
use crate::cli::{schism, schism_with_input};
use crate::nodes::{no_quirk, store};
use schism_search::saved_failure::SavedFailure;

#[test]
fn a_failed_scenario_names_its_cause_and_is_shrunk_and_saved() {
    let folder = TempFolder::new("failed-scenario");
    let [save, page] = ["saved", "page.html"].map(|name| folder.0.join(name).display().to_string());
    let scenario = "scenario:raft-rs/leader-isolation";
    let (code, out, _) =
        schism(&["check", scenario, "--on", "raft-rs-plain", "--save", &save, "--html", &page]);
    let words = out.split_whitespace().collect::<Vec<_>>().join(" ");
    let headline = "scenario:raft-rs-plain/leader-isolation: FAILED, expectation not met: the leader \
                    steps down within 2s 6 of 7 expectations came true";
    assert!(code == 1 && words.starts_with(headline), "{out}");
    assert!(out.contains("Shrunk to 2 of its 14 steps") && out.lines().count() < 75, "{out}");
    let page = std::fs::read_to_string(page).expect("it was written");
    assert!(
        ["\"expectations\":[", "\"chart\":{", "\"lines\":["].iter().all(|part| page.contains(part))
    );
    let mut unquoted = out.split_whitespace().map(|word| word.trim_matches('\''));
    let file = unquoted.find(|word| word.ends_with(".schedule")).expect("it is saved");
    let (code, replayed, _) = schism(&["replay", file]);
    assert!(code == 1 && replayed.contains("same failure, scenario: "), "{replayed}");
    let search = ["check", "raft-rs-plain", "--cases", "10", "--seed", "1", "--save", &save];
    assert_eq!(schism(&search).0, 0, "the expectation is no property of the target");
}

#[test]
fn one_row_stands_for_a_load() {
    let scenario = "nodes 3 quiet survives partitions
        @0ms load c0 -> n1 every 100ms for 3s
        @1s  expect the leader steps down within 1s
        @1s  cut leader | n1 n2 n3 for 1s";
    let (code, out, _) = schism_with_input(&["replay", "-", "--on", "raft-rs-plain"], scenario);
    assert!(code == 1 && !out.contains("c0 put"), "{out}");
    assert!(
        out.contains("┄ load c0 -> n1 every 100ms for 3s: ") && out.contains(" of 21 ok ┄"),
        "{out}"
    );
    assert!(out.contains("┄ links cut for 1s: leader | n1 n2 n3 ┄"), "{out}");
}

#[test]
fn the_late_and_the_repeated_message_that_a_failure_needs_are_named() {
    let (code, out, _) = schism(&["replay", "impl-adapter/raft/known/SM20.schedule"]);
    let words = out.split_whitespace().collect::<Vec<_>>().join(" ");
    let named = "repeated n3 ─▶ n2 ask read index arrived at 0.156 s, and again at 0.311 s. Without that copy, this \
                 failure vanishes late n3 ─▶ n2 heartbeat answer t1, for a read was sent at 0.161 s";
    assert!(code == 1 && words.contains(named), "{out}");
}

#[test]
fn a_step_without_effect_says_why() {
    let schedule = "nodes 3 quiet survives partitions
        @elected isolate leader
        @+0ms c0 -> leader put k1 81
        @acked 2 c1 -> n1 get k1";
    let (code, out, _) = schism_with_input(&["replay", "-", "--on", "raft-rs"], schedule);
    let words = out.split_whitespace().collect::<Vec<_>>().join(" ");
    let reason = "no effect step 3, `@acked 2 c1 -> n1 get k1`: the request that it waited for was not acknowledged in time";
    assert!(code == 0 && words.contains(reason), "{out}");
}

/// The diagram of two stores that do not replicate, with many reads that have nothing to do with that.
fn diagram(nodes: u32, columns: usize) -> Vec<String> {
    let reads = |from: u32| (from..from + 20).map(|n| format!("@{}ms c2 -> n1 get k9\n", n * 10));
    let failure = ["@305ms c0 -> n1 put k1 7\n@315ms c1 -> n2 get k1\n".to_owned()];
    let steps: String = reads(1).chain(failure).collect();
    let steps = steps
        + &(1..=20).map(|n| format!("@{}us c3 -> n1 get k8\n", 308_000 + n)).collect::<String>();
    let mut check = crate::isolated_check(store(no_quirk), "stores", 1).linearizable();
    check.settings().invocation.columns = columns;
    let saved = SavedFailure::parse(&format!("nodes {nodes} quiet\n{steps}"));
    let report = check.replay(&saved, None, "it").expect("it can be parsed").report;
    let lines = report.lines().skip_while(|line| !line.contains("time     clients"));
    lines.take_while(|line| !line.is_empty()).map(str::to_owned).collect()
}

#[test]
fn a_diagram_keeps_the_operations_at_fault() {
    let lines = diagram(2, 0).join("\n");
    assert!(
        lines.contains('⋮') && lines.contains("c0 put k1 7") && lines.contains("c1 get k1"),
        "{lines}"
    );
}

#[test]
fn a_wide_terminal_shows_more_nodes() {
    let [narrow, wide] = [80, 160].map(|columns| diagram(7, columns));
    assert!(
        narrow.iter().all(|line| line.chars().count() <= 80) && !narrow[0].contains("n7"),
        "{narrow:#?}"
    );
    assert!(
        wide.iter().all(|line| line.chars().count() <= 160) && wide[0].contains("n7"),
        "{wide:#?}"
    );
}

#[test]
fn a_test_prints_at_most_10_lines_for_a_pass_and_45_for_a_failure() {
    const NODES: &str = "NODES_OF_CHILD";
    if let Some(nodes) = std::env::var_os(NODES) {
        // The stores do not replicate, so only a single one is linearizable.
        let check = crate::isolated_check(store(no_quirk), "stores", 30).linearizable();
        return check.nodes(nodes.to_string_lossy().parse::<u32>().expect("it is a number")).run();
    }
    let (thread, folder) = (std::thread::current(), TempFolder::new("short-reports"));
    for (nodes, verdict, limit) in [("1", "stores: passed", 10), ("2", "stores: FAILED", 45)] {
        let mut child = crate::this_binary();
        child.args(["--exact", thread.name().expect("tests have names"), "--show-output"]);
        child.env(NODES, nodes).env("CARGO_TARGET_DIR", &folder.0).env_remove("SCHISM_VERBOSE");
        let out = String::from_utf8(child.output().expect("it runs").stdout).expect("it is text");
        let (report, rest) =
            out[out.find(verdict).expect(&out)..].split_once("  details   ").expect(&out);
        let full = std::fs::read_to_string(rest.lines().next().expect(&out)).expect(&out);
        let lines = report.lines().count();
        assert!(lines < limit && lines <= full.lines().count(), "{out}");
    }
}
