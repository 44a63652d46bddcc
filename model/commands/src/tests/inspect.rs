//! Tests of `inspect` and `replay --hand-over` on nodes in the simulator.

use super::replay::LOST;
use super::{Folder, run, run_with};
use std::fs;

#[test]
fn the_files_of_a_moment_are_exported_with_and_without_a_power_loss() {
    let folder = Folder::new("inspect-files");
    let export = |name: &str, options: &[&str]| {
        let to = format!("{}/{name}", folder.path());
        let ran = run_with(&[&["inspect", "-", "--data", &to], options].concat(), LOST);
        assert_eq!(ran.code, 0, "{}", ran.err);
        fs::read(format!("{to}/n1/k1")).ok()
    };
    let value = Some(7_u64.to_be_bytes().to_vec());
    assert_eq!(export("before", &["--at", "50ms"]), None);
    assert_eq!(export("written", &["--at", "150ms"]), value);
    assert_eq!(export("lost", &["--at", "150ms", "--power-loss"]), None);
    assert_eq!(export("kept", &["--at", "150ms", "--power-loss=100%"]), value);
    assert_eq!(export("failed", &[]), None);
}

#[test]
fn wrong_requests_are_refused_and_nothing_is_overwritten() {
    let folder = Folder::new("inspect-errors");
    let (file, new) = (folder.file("mine", "text"), format!("{}/new", folder.path()));
    for (words, error) in [
        (&["inspect", "--data", folder.path()][..], "is not empty"),
        (&["replay", "--hand-over", folder.path()], "is not empty"),
        (&["inspect", "--data", &new, "--at", "1h"], "--at: the run ends at "),
        (&["inspect", "--data", &new, "--node", "n2"], "there is no n2"),
        (&["inspect", "--data", &new, "--power-loss=some"], "expected a share"),
        (&["inspect"], "needs at least one of --gdb, --core FILE"),
        (&["inspect", "--gdb"], "needs standard input"),
        (&["inspect", "--core", &new], "neither processes nor packets"),
        (&["inspect", "--run", "ls"], "only the nodes of a target file"),
        (&["replay", "--hand-over", &new, "--target", "store"], "has not failed"),
    ] {
        let ran = run_with(&[words, &["-"]].concat(), LOST);
        assert!(ran.code == 2 && ran.err.contains(error), "{words:?}: {} {}", ran.code, ran.err);
    }
    assert_eq!(fs::read_dir(folder.path()).map(Iterator::count).ok(), Some(1));
    assert_eq!(fs::read_to_string(file).ok().as_deref(), Some("text"));
}

#[test]
fn a_hand_over_folder_has_the_report_and_a_schedule_that_fails() {
    let folder = Folder::new("hand-over");
    let ran = run_with(&["replay", "-", "--hand-over", folder.path()], LOST);
    assert!(ran.code == 1 && ran.out.contains("\n  passwords none found"), "{}", ran.out);
    let read = |name: &str| fs::read_to_string(folder.0.join(name)).expect(name);
    assert!(read("report.md").starts_with("# mutant:lazy: lost acknowledged write: put k1 7\n"));
    assert!(read("page.html").contains("sh replay.sh") && read("n1.log").contains("kept"));
    assert!(read("versions.txt").starts_with("schism ") && folder.0.join("data/n1").is_dir());
    let again = run(&["replay", &format!("{}/run.schedule", folder.path())]);
    assert!(again.code == 1 && again.out.contains("same failure"), "{}", again.out);
}
