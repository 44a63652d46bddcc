//! A store that makes no progress fails, unless the host stalled while the checker waited for it.

use crate::support::Folder;
use std::process::Command;

const STORE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../programs/src/processes/cluster/tests/odd_store.py");
/// Runs a command, and freezes it for two thirds of the time.
const STARVED: &str = r#"(while kill -STOP $$; do sleep 0.1; kill -CONT $$; sleep 0.05; done) >/dev/null 2>&1 & exec "$@""#;

fn replay(script: &str) -> (Option<i32>, String) {
    let folder = Folder::new("stalls");
    let target = format!(
        "nodes = 1\nstart = 'python3 -S \"{STORE}\" jams {{id}} {{port}}'\nclient = 'http /{{key}}'\n\
         promise = 'linearizable'\nclient-timeout = '5s'\nsettle = '500ms'"
    );
    std::fs::create_dir_all(&folder.0).expect("the folder should be created");
    for (name, text) in
        [("s.toml", &*target), ("s.schedule", "nodes 1 quiet; @0ms c0 -> n1 put k1 1")]
    {
        std::fs::write(folder.0.join(name), text).expect("the file should be written");
    }
    let output = Command::new("sh")
        .args([
            "-c",
            script,
            "sh",
            env!("CARGO_BIN_EXE_schism"),
            "replay",
            "s.schedule",
            "--target",
            "s.toml",
            "--time=real",
        ])
        .current_dir(&folder.0)
        .output()
        .expect("the command should start");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
#[ignore = "needs real time and python3"]
fn a_missed_settle_time_is_inconclusive_if_the_host_stalled() {
    let (code, report) = replay(STARVED);
    assert!(code == Some(3) && report.contains("but the host stalled"), "{report}");
    let decided = (0..10).map(|_| replay(r#"exec "$@""#)).find(|(code, _)| *code != Some(3));
    let (code, report) = decided.expect("the host should not stall in each run");
    assert!(code == Some(1) && report.contains("no progress after the faults ended"), "{report}");
}
