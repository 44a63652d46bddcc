//! The files of a node lose what was not synced, meet disk faults, and look the same in every run.

use schism::check::{Check, CheckVerdict, CheckVerdict::*};
use schism::spec::kv::{Answer, Op, PutGet};
use schism_tokio::{ClientError, Host, Service, Setup};
use std::fs::{self, File};
use std::io::{Result, Write};
use std::os::unix::fs::{DirEntryExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

const O_DSYNC: i32 = 0o10_000;

/// A store with one file for each key, which ends a while after an error.
fn store(mode: &str) -> Check<Service<PutGet>> {
    let client = async |host: Host, op| -> std::result::Result<Answer, ClientError> {
        let (Op::Put(key, _) | Op::Get(key)) = op;
        let path = host.folder().join(key.to_string());
        let Op::Put(_, value) = op else {
            let mut bytes = [0; 8];
            let found = File::open(path).and_then(|file| file.read_exact_at(&mut bytes, 8));
            return Ok(Answer(
                found.ok().map(|()| u64::from_be_bytes(bytes)).filter(|value| *value > 0),
            ));
        };
        if let Err(error) = put(&host.env("MODE").unwrap_or_default(), &path, &value.to_be_bytes())
        {
            tokio::time::sleep(Duration::from_millis(5)).await;
            panic!("{error}");
        }
        Ok(Answer(None))
    };
    let main = async |_: Host| std::future::pending::<()>().await;
    Setup::new().env("MODE", mode).check::<PutGet>(main, client).linearizable()
}

fn put(mode: &str, path: &Path, value: &[u8]) -> Result<()> {
    let open = |path: &Path, flags| {
        File::options().write(true).create(true).truncate(false).custom_flags(flags).open(path)
    };
    let write = |flags, offset| open(path, flags)?.write_all_at(value, offset);
    let sync = |path: &Path| File::open(path)?.sync_all();
    match mode {
        "sync" => write(0, 8).and_then(|()| sync(path)),
        "ignores errors" => write(0, 8).and_then(|()| sync(path)).or(Ok(())),
        "no sync" => write(0, 8),
        "dsync" => write(0, 8_192).and(write(O_DSYNC, 8)),
        "dsync elsewhere" => write(0, 8).and(write(O_DSYNC, 8_192)),
        "outside" => fs::write(concat!(env!("CARGO_TARGET_TMPDIR"), "/shared-by-nodes"), value),
        _ => {
            open("new".as_ref(), O_DSYNC)?.write_all_at(value, 8)?;
            fs::rename("new", path)?;
            if mode == "rename" { sync(".".as_ref()) } else { Ok(()) }
        }
    }
}

#[track_caller]
fn replay(mut check: Check<Service<PutGet>>, steps: &str, expected: CheckVerdict) -> String {
    let claim = "crashes power-loss disk-errors disk-lies damage damaged:1";
    let steps = steps.replace("put", "c0 -> n1 put k1").replace("; ", "\n@+20ms ");
    check.settings().save = None;
    check.settings().replay = Some(format!("nodes 1 quiet survives {claim}\n@+20ms {steps}"));
    let report = check.try_run(&mut |_| {}).expect("the schedule is valid");
    assert_eq!(report.verdict, expected, "{steps}\n{}", report.report);
    report.report.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_power_loss_takes_exactly_the_unsynced_changes() {
    for mode in ["sync", "dsync", "rename"] {
        replay(store(mode), "put 1; put 2; power-loss n1", Pass);
        replay(store(mode), "put 1; put 2; put 3; power-loss n1 keeping 60%", Pass);
    }
    for (mode, change) in [
        ("no sync", "the write of bytes 8..16"),
        ("dsync elsewhere", "the write of bytes 8..16"),
        ("rename without a sync", "the rename from `new`"),
    ] {
        replay(store(mode), "put 1; put 2; crash n1", Pass);
        let report = replay(store(mode), "put 1; put 2; crash n1; restart n1; power-loss n1", Fail);
        assert!(report.contains("lost acknowledged write"), "{report}");
        assert!(report.contains(&format!("unsynced n1 `1`: {change}")), "{report}");
    }
}

#[test]
fn a_store_may_end_after_a_disk_error_but_not_ignore_it() {
    for fault in ["fails its next write keeping 50%", "fails its next sync", "is full for 30ms"] {
        let steps = format!("put 1; disk n1 {fault}; put 2; power-loss n1");
        replay(store("sync"), &steps, Pass);
        replay(store("ignores errors"), &steps, Fail);
    }
}

#[test]
fn silent_faults_change_the_data() {
    for steps in [
        "disk n1 lies for 1s; put 2; power-loss n1",
        "disk n1 tears its next write; put 2",
        "disk n1 misdirects its next write; put 2",
        "disk n1 flips bit 320; crash n1",
        "disk n1 loses file 2",
        "wipe n1",
        "revert n1",
    ] {
        let report = replay(store("sync"), &format!("put 1; {steps}"), Fail);
        assert!(!report.contains("panic"), "{report}");
    }
}

#[test]
fn a_write_outside_of_the_folder_has_no_verdict() {
    let report = replay(store("outside"), "put 1", Unknown);
    assert!(report.contains("shared-by-nodes`, which all nodes would share"), "{report}");
    assert!(!Path::new(env!("CARGO_TARGET_TMPDIR")).join("shared-by-nodes").exists());
}

/// Creates files in its first life, and ends the second one with a description of them.
async fn describe_files(host: Host) -> Result<()> {
    let temporary = std::env::temp_dir().join("scratch");
    File::create(&temporary)?.write_all(b"not on the disk")?;
    if host.incarnation() == 0 {
        fs::create_dir_all(host.folder().join("many/more"))?;
        (0..300).try_for_each(|number| fs::write(format!("many/{number:0200}"), ""))?;
        assert_eq!(fs::read_dir("many")?.count(), 301);
        fs::remove_dir_all("many")?;
        for name in ["a", "b", "c"] {
            tokio::time::sleep(Duration::from_millis(10)).await;
            fs::copy(&temporary, name)?;
        }
        File::open("c")?.set_modified(UNIX_EPOCH + Duration::from_secs(7))?;
        return std::future::pending().await;
    }
    let [a, b, c] = [fs::metadata("a")?, fs::metadata("b")?, fs::metadata("c")?];
    let age = b.modified()?.duration_since(a.modified()?).expect("it is newer");
    assert_eq!((age.as_millis() / 5, c.mtime(), a.len()), (2, 7, 15));
    let entries: Vec<_> =
        fs::read_dir(".")?.flatten().map(|entry| (entry.file_name(), entry.ino())).collect();
    panic!("{:?} {} {entries:?}", fs::canonicalize("a")?, a.ino());
}

#[test]
fn paths_inodes_times_and_the_order_of_names_are_fixed() {
    let check = schism_tokio::check::<PutGet>(describe_files, async |_, _| Ok(Answer(None)));
    let report = replay(check, "put 1; put 2; put 3; crash n1", Fail);
    let expected = r#""/schism/data/a" 305 [("c", 307), ("b", 306), ("a", 305)]"#;
    assert!(report.contains(expected), "{report}");
}
