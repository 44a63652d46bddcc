//! Volumes that several containers mount. The Compose specification ("Volumes top-level element") lets services reuse
//! a named volume, and Moby's local driver binds one directory of the host into each container.

use super::containers::with_image;
use super::whole_systems::Target;

/// Two nodes that run these scripts in a common volume, with the programs of this machine.
fn pair(first: &str, second: &str) -> Target {
    let role = |name: &str| {
        format!(
            "[roles.{name}]\nstart = '/node'\nworkdir = '/{name}'
            volumes = 'both:/{name} ./{name}:/node:ro /usr:/usr:ro /usr/lib:/lib:ro'\n"
        )
    };
    let keys = format!(
        "image = 'small:1'\nsurvives = 'crashes power-loss'\nhealth = 'id'\n{}{}",
        role("first"),
        role("second")
    );
    with_image(
        &keys,
        &[("first", &format!("{first}\nsleep 9999")), ("second", &format!("{second}\nsleep 9999"))],
        "",
    )
}

#[test]
fn a_container_sees_each_kind_of_change_of_another() {
    let writer = "sleep 1; mkdir d gone; echo one >d/new; echo two >>d/new; mv d e; ln e/new hard; ln -s hard soft
        rmdir gone; echo longer >cut; truncate -s 4 cut; chown 70:71 cut; chmod 640 cut; touch -d @1000 cut";
    let reader =
        "sleep 2; echo sees * $(cat soft cut) $(stat -c '%u:%g %a %Y' cut) $(stat -c %h hard)";
    let target = pair(writer, reader);
    let expected = "sees cut e hard soft one two long 70:71 640 1000 2";
    let steps =
        "nodes 2 quiet version 4 linger 5s survives power-loss; @3s power-loss n2; @4s restart n2";
    let report = target.replay(steps, 0, expected);
    assert!(report.matches(expected).count() >= 2, "{report}");
}

#[test]
fn updates_are_lost_only_without_a_lock() {
    for (lock, expected) in [("flock lock", "total 10."), ("", "total 5.")] {
        let add = "n=$(cat n || echo 0); sleep 0.1; echo $((n + 1)) >n; sleep 0.1";
        let node = format!(
            "for i in 1 2 3 4 5; do {lock} sh -c '{add}'; done; sleep 3; echo total $(cat n)."
        );
        pair(&node, &node).replay("nodes 2 quiet version 4 linger 8s", 0, expected);
    }
}

#[test]
fn a_crash_releases_a_lock() {
    let waiter = "sleep 1; flock -n lock true || flock lock echo waited for $(cat owner)";
    let target = pair("[ -e owner ] || flock lock sh -c 'echo a >owner; sleep 9999'", waiter);
    target.replay("nodes 2 quiet version 4 survives crashes; @3s crash n1", 0, "waited for a");
}

#[test]
fn a_watcher_wakes_at_the_write_of_another_container() {
    let target = pair(">log; sleep 2; echo line $((6 * 7)) >>log", "sleep 1; tail -s 9999 -f log");
    target.replay("nodes 2 quiet version 4 linger 5s", 0, "line 42");
}

#[test]
fn two_containers_share_an_sqlite_database_with_its_mapped_index() {
    let node = r#"/usr/bin/python3 -c "
import sqlite3, time
db = sqlite3.connect('db', timeout=30, isolation_level=None)
db.executescript('pragma journal_mode=wal; create table if not exists t(n)')
for _ in range(20):
    db.executescript('begin immediate; insert into t select count(*) from t')
    time.sleep(0.03)
    db.execute('commit')
    time.sleep(0.02)
time.sleep(3)
print('rows', *db.execute('select count(distinct n) from t').fetchone())""#;
    pair(node, &format!("sleep 0.3; {node}")).replay(
        "nodes 2 quiet version 4 linger 9s",
        0,
        "rows 40",
    );
}

#[test]
fn a_power_loss_spares_a_volume_only_if_containers_exchange_files_in_it() {
    let writer = "if [ -e /began ]; then echo kept: $(cat note).; else >/began; sync; sleep 5; echo 7 >note; fi";
    for (reader, expected) in [("sleep 6; cat other", "kept: ."), ("sleep 6; cat note", "kept: 7.")]
    {
        pair(writer, reader).replay(
            "nodes 2 quiet version 4 survives power-loss; @8s power-loss n1",
            0,
            expected,
        );
    }
    let target = pair("echo 7 >note", "cat note");
    target.expect("check my.toml --seed 1 --jobs 1 --cases 3", 0, "disk faults in shared volumes");
}

#[test]
fn a_fifo_between_containers_gives_no_verdict() {
    let target = pair("mkfifo pipe; cat pipe", "sleep 1; echo 1 >pipe");
    target.expect("check my.toml --cases 1", 2, "another container");
}
