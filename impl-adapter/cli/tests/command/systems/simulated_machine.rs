//! The disk and the machine of a node in virtual time, and their independence of the real computer.

use super::{command, text};
use std::fs;
use std::path::Path;
use std::process::Command;

/// The comments of a failure that was saved before the kernel had versions.
const OLD: &str = "# time virtual\n# trace 1\n";
const PUT: &str = "@0ms c0 -> n1 put k1 1";

/// Writes `my.toml`, whose node is `machine_store.py` with these flags.
fn write_target(folder: &Path, flags: &str, keys: &str) {
    let base = format!(
        "nodes = 1\nclient = 'http /{{key}}'\npromise = 'linearizable'
         start = '/usr/bin/python3 -S {{here}}/store.py {{port}} {flags}'"
    );
    let own = format!("extends = 'base.toml'\n{keys}");
    for (name, content) in
        [("store.py", include_str!("machine_store.py")), ("base.toml", &base), ("my.toml", &own)]
    {
        fs::write(folder.join(name), content).expect("there is room");
    }
}

/// Returns the exit code and the words of the output.
fn finish(command: &mut Command) -> (i32, String) {
    // This ends the runs that only explain a failure.
    let output = command.env("PROPTEST_MAX_SHRINK_TIME", "1").output().expect("it runs");
    let words = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    (output.status.code().expect("it exits"), words)
}

fn replay_in(folder: &Path, schedule: &str) -> (i32, String) {
    fs::write(folder.join("steps"), schedule).expect("there is room");
    finish(&mut command(
        &["replay", "steps", "--target", "my.toml", "--log", "--runs", "1"],
        folder,
    ))
}

fn schedule(comments: &str, steps: &str) -> String {
    format!("{comments}nodes 1 quiet survives crashes power-loss slowness disk-errors; {steps}")
}

#[track_caller]
fn assert_replay(flags: &str, keys: &str, schedule: &str, code: i32, expected: &str) -> String {
    let folder = tempfile::tempdir().expect("there is room");
    write_target(folder.path(), flags, keys);
    let (found, report) = replay_in(folder.path(), schedule);
    assert!(found == code && report.contains(expected), "{found}: {report}");
    report
}

#[track_caller]
fn assert_virtual(flags: &str, steps: &str, code: i32, expected: &str) -> String {
    assert_replay(flags, "", &schedule("# time virtual\n", steps), code, expected)
}

#[test]
#[ignore = "needs python3"]
fn a_sync_covers_only_what_was_written_before_it() {
    let steps = format!("{PUT}; @+100us c1 -> n1 put k2 2; @acked 2 power-loss n1");
    assert_virtual("", &steps, 0, "passed");
    assert_virtual("greedy", &steps, 1, "lost acknowledged write: put k2 2");
}

#[test]
#[ignore = "needs python3 and real time"]
fn soak_a_slow_real_sync_covers_only_what_was_written_before_it() {
    let steps = "@0ms disk n1 is slow by 1s for 20s; @+0ms c0 -> n1 put k1 1; \
                 @+400ms c1 -> n1 put k2 2; @acked 3 power-loss n1";
    let (keys, steps) = ("client-timeout = '10s'", schedule("# time real\n", steps));
    assert_replay("", keys, &steps, 0, "passed");
    assert_replay("greedy", keys, &steps, 1, "lost acknowledged write: put k2 2");
}

#[test]
#[ignore = "needs python3"]
fn a_slow_disk_blocks_only_the_thread_that_syncs_except_in_old_failures() {
    let steps =
        "@0ms disk n1 is slow by 300ms for 1s; @+1ms c0 -> n1 put k1 1; @+30ms c1 -> n1 get k2";
    for flags in ["", "dsync"] {
        let report = assert_virtual(flags, steps, 0, "0.032 s n1 answers c1");
        assert!(
            report.contains("0.302 s n1 answers c0") && report.contains("3 of its 3"),
            "{report}"
        );
    }
    let old = assert_replay("", "", &schedule(OLD, steps), 0, "n1 answers c1");
    assert!(!old.contains("0.032 s n1 answers c1"), "{old}");
}

#[test]
#[ignore = "needs python3"]
fn a_failing_write_leaves_its_share() {
    let steps = "@0ms disk n1 fails its next write keeping 50%; @+1ms c0 -> n1 put k1 1";
    assert_virtual("", steps, 0, "wrote 4 of 8");
}

#[test]
#[ignore = "needs python3"]
fn unsynced_data_stays_if_it_has_aged_or_belongs_to_a_synced_set_up() {
    assert_virtual("identity", "@0ms power-loss n1", 1, "a node ends by itself");
    assert_virtual("identity", "@0ms disk n1 writes back; @+0ms power-loss n1", 0, "passed");
    let steps = schedule("# time virtual\n", "@0ms power-loss n1");
    assert_replay("identity", "sync-setup = true", &steps, 0, "passed");
}

#[test]
#[ignore = "needs python3 and real time"]
fn a_crash_keeps_what_it_keeps_of_real_processes_and_a_power_loss_less() {
    let all = "kept: permissions fifo socket temporary boot_id clock only";
    for time in ["virtual", "real"] {
        let steps = schedule(&format!("# time {time}\n"), "@0ms crash n1");
        assert_replay("survey", "", &steps, 0, all);
    }
    assert_virtual("survey", "@0ms power-loss n1", 0, "kept: permissions fifo socket only");
}

#[test]
#[ignore = "needs python3"]
fn temporary_data_survives_a_crash_and_has_no_verdict_after_a_reboot_or_if_nodes_share_it() {
    // On version 1, a crash removes temporary files.
    let crash =
        format!("# time virtual\nnodes 1 quiet version 4 survives crashes; {PUT}; @+0ms crash n1");
    assert_replay("temporary", "", &crash, 0, "passed");
    assert_virtual(
        "temporary",
        &format!("{PUT}; @+0ms power-loss n1"),
        3,
        "n1 reads `/schism/tmp/log`",
    );
    assert_replay("temporary", "", "# time virtual\nnodes 2 quiet", 3, "uses `/schism/tmp/log`");
}

#[test]
#[ignore = "needs python3"]
fn the_folder_of_a_target_file_does_not_change_the_trace() {
    let top = tempfile::tempdir().expect("there is room");
    let digests = ["a".to_owned(), "long-".repeat(16)].map(|name| {
        let folder = top.path().join(name);
        fs::create_dir(&folder).expect("there is room");
        write_target(&folder, "by-address", "");
        let (_, report) = replay_in(&folder, &schedule("# time virtual\n", PUT));
        report.rsplit_once(" trace ").expect("it has a digest").1[..16].to_owned()
    });
    assert_eq!(digests[0], digests[1]);
}

#[test]
#[ignore = "needs python3"]
fn a_client_can_change_files_beside_its_script_without_changing_the_real_ones() {
    let client = "import http.client, json, os, sys
print('more', file=open(__file__ + '.old', 'a'), flush=True)
os.makedirs(__file__ + '.new/deeper', exist_ok=True)
assert open(__file__ + '.old').read().startswith('old\\nmore')
assert 'client.py.new' in os.listdir(os.path.dirname(__file__))
for request in map(json.loads, sys.stdin):
    server = http.client.HTTPConnection('127.0.0.1', int(sys.argv[1]))
    server.request(request['op'].upper(), '/' + request['key'], str(request.get('value', '')))
    print(json.dumps({'ok': json.loads(server.getresponse().read() or 'null')}), flush=True)";
    let folder = tempfile::tempdir().expect("there is room");
    let folder = folder.path();
    write_target(folder, "", "client = '/usr/bin/python3 -S {here}/client.py {port}'");
    fs::write(folder.join("client.py"), client).expect("there is room");
    fs::write(folder.join("client.py.old"), "old\n").expect("there is room");
    let (code, report) = replay_in(folder, &schedule("# time virtual\n", PUT));
    assert_eq!(code, 0, "{report}");
    assert_eq!(fs::read_to_string(folder.join("client.py.old")).expect("it exists"), "old\n");
    assert!(!folder.join("client.py.new").exists());
}

#[test]
fn the_real_limit_on_descriptors_is_named() {
    let open = "for n in $(seq 10 99); do eval \"exec $n> file$n\"; done";
    let script = "ulimit -n 64; exec \"$0\" run -- bash -c \"cd /schism/data; $1\"";
    let (_, report) =
        finish(Command::new("sh").args(["-c", script, env!("CARGO_BIN_EXE_schism"), open]));
    assert!(report.contains("raise `ulimit -Hn`, which is 64"), "{report}");
}

#[test]
#[ignore = "starts a thousand simulated processes"]
fn a_program_that_forks_without_end_is_not_started_in_real_time() {
    let folder = tempfile::tempdir().expect("there is room");
    // It forks only in the simulator, so that a mistake here harms nothing.
    let start = "start = \"sh -c '[ -d /schism/data ] || exit 9; while :; do sleep 99 & done'\"";
    write_target(folder.path(), "", start);
    let (code, report) = finish(&mut command(&["check", "my.toml"], folder.path()));
    assert!(code == 2 && report.contains("so none is started"), "{code}: {report}");
}

#[test]
#[ignore = "needs python3"]
fn nodes_share_only_the_temporary_files_that_have_names() {
    for (file, is_shared) in [("'/tmp', os.O_TMPFILE", false), ("'/tmp/lock', os.O_CREAT", true)] {
        let folder = tempfile::tempdir().expect("there is room");
        write_target(folder.path(), "", "nodes = 2");
        let opening = format!("import os\nos.open({file} | os.O_RDWR)\n");
        fs::write(folder.path().join("store.py"), opening + include_str!("machine_store.py"))
            .expect("there is room");
        let (_, report) = replay_in(folder.path(), "# time virtual\nnodes 2 quiet");
        assert_eq!(report.contains("simulated nodes share no files"), is_shared, "{report}");
        assert_eq!(report.contains("probe"), !is_shared, "{report}");
    }
}

#[test]
fn each_node_changes_its_own_copy_of_the_project_and_a_power_loss_keeps_what_was_prepared() {
    let keys = "survives = 'power-loss'\nfatal-log = ['^BUG']\ntests = 'tests'
        roles.api = { nodes = 2, workdir = '.', prepare = './build {id}', start = './api {id}' }";
    let api = r#"[ "$(cat built)" = "$1" ] || echo BUG; echo started >>log; sleep 9999"#;
    let scripts = [("build", "echo $1 >>built"), ("api", api), ("tests/finally_a", "")];
    let target = super::whole_systems::Target::new(keys, &scripts);
    target.write("steps", "nodes 2 quiet version 6 survives power-loss; @1s power-loss api-1");
    target.expect("replay steps --target my.toml", 0, "passed");
    assert!(!target.0.path().join("built").exists());
}

#[test]
fn a_restart_makes_no_change_to_the_project_durable() {
    let keys = "survives = 'crashes power-loss'\nfatal-log = ['^BUG']\ntests = 'tests'
        roles.api = { nodes = 1, workdir = '.', start = './api {dir}' }";
    // The first life writes a file without a sync. The second one has it, and the third must not.
    let api = r#"echo >>"$1/lives"; sync "$1/lives" "$1"
        case $(wc -l <"$1/lives") in
            1) sleep 0.1; echo 1 >data;;
            2) [ -e data ] || echo BUG;;
            *) [ ! -e data ] || echo BUG;;
        esac; sleep 9999"#;
    let target = super::whole_systems::Target::new(keys, &[("api", api), ("tests/finally_a", "")]);
    let steps = "@1s crash n1; @2s restart n1; @3s power-loss n1; @4s restart n1";
    target.write("steps", &format!("nodes 1 quiet version 6 survives crashes power-loss; {steps}"));
    target.expect("replay steps --target my.toml", 0, "passed");
}
