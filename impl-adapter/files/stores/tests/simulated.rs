//! SQLite, redb and a mapped file in the simulated kernel: each survives faults if it syncs, loses writes if
//! it does not, and runs the same way twice.
#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"), target_env = "gnu"))]

use rusqlite::OptionalExtension;
use schism::Nemesis;
use schism::check::{Check, CheckVerdict};
use schism::spec::kv::{Answer, Op, PutGet};
use schism_tokio::{Host, Service, Setup};
use std::cell::RefCell;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::Path;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
type Store = Box<dyn FnMut(Op) -> Result<Option<u64>>>;

fn sqlite(path: &Path, syncs: bool) -> Result<Store> {
    let database = rusqlite::Connection::open(path)?;
    let level = if syncs { "extra" } else { "normal" };
    database.execute_batch(&format!(
        "pragma synchronous = {level}; pragma journal_mode = wal;
         create table if not exists t(k integer primary key, v)"
    ))?;
    Ok(Box::new(move |op| match op {
        Op::Put(key, value) => {
            database.execute("replace into t values (?, ?)", [key as i64, value as i64])?;
            Ok(None)
        }
        Op::Get(key) => {
            let row =
                database.query_row("select v from t where k = ?", [key as i64], |row| row.get(0));
            Ok(row.optional()?.map(|value: i64| value as u64))
        }
    }))
}

fn redb(path: &Path, syncs: bool) -> Result<Store> {
    use redb::{Database, Durability, ReadableTable, TableDefinition};
    // redb cannot open a file whose creation was interrupted.
    if !path.exists() {
        File::create("new")?;
        Database::create("new")?;
        fs::rename("new", path)?;
    }
    let database = Database::open(path)?;
    Ok(Box::new(move |op| {
        let mut transaction = database.begin_write()?;
        transaction.set_durability(if syncs { Durability::Immediate } else { Durability::None });
        let mut table = transaction.open_table(TableDefinition::<u64, u64>::new("t"))?;
        match op {
            Op::Get(key) => return Ok(table.get(key)?.map(|value| value.value())),
            Op::Put(key, value) => table.insert(key, value)?,
        };
        drop(table);
        transaction.commit()?;
        Ok(None)
    }))
}

/// Each key has a page. Without `syncs`, a put syncs the wrong page.
fn mapped(path: &Path, syncs: bool) -> Result<Store> {
    const PAGES: usize = 1_001;
    let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    file.set_len(4_096 * PAGES as u64)?;
    file.sync_all()?;
    let access = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: the file has this size, only this store uses it, and it stays mapped.
    let pages: &mut [[u64; 512]; PAGES] = unsafe {
        let start = libc::mmap(
            std::ptr::null_mut(),
            4_096 * PAGES,
            access,
            libc::MAP_SHARED,
            file.as_raw_fd(),
            0,
        );
        assert_ne!(start, libc::MAP_FAILED);
        &mut *start.cast()
    };
    Ok(Box::new(move |op| {
        let (Op::Put(key, _) | Op::Get(key)) = op;
        let page = key as usize % 997;
        let Op::Put(_, value) = op else { return Ok(pages[page][0].checked_sub(1)) };
        pages[page][0] = value + 1;
        let synced = pages[if syncs { page } else { PAGES - 1 }].as_mut_ptr();
        // SAFETY: the page is mapped.
        let result = unsafe { libc::msync(synced.cast(), 4_096, libc::MS_SYNC) };
        if result == 0 { Ok(None) } else { Err(std::io::Error::last_os_error().into()) }
    }))
}

fn check(name: &str, syncs: bool, claim: Nemesis) -> Check<Service<PutGet>> {
    thread_local!(static STORE: RefCell<Option<Store>> = const { RefCell::new(None) });
    let client = async |host: Host, op| {
        let open = match host.env("STORE").as_deref() {
            Some("sqlite") => sqlite,
            Some("redb") => redb,
            _ => mapped,
        };
        let syncs = host.env("SYNCS").as_deref() == Some("true");
        let open = || open(&host.folder().join("store"), syncs).expect("the store opens");
        Ok(Answer(
            STORE
                .with_borrow_mut(|store| store.get_or_insert_with(open)(op))
                .expect("the disk works"),
        ))
    };
    let main = async |_: Host| std::future::pending::<()>().await;
    let check = Setup::new().env("STORE", name).env("SYNCS", syncs).check::<PutGet>(main, client);
    let mut check =
        check.nodes(1).operations(5..=15).survives(claim).linearizable().cases(25).seed(1);
    check.settings().save = None;
    check.settings().shrink_runs_max = Some(20);
    check
}

fn is_durable_only_with_syncs(name: &str) {
    let power_loss = || Nemesis::new().power_loss();
    for (syncs, claim, expected) in [
        (true, power_loss(), CheckVerdict::Pass),
        (true, Nemesis::new().crashes().disk_errors(), CheckVerdict::Pass),
        (false, power_loss(), CheckVerdict::Fail),
    ] {
        let report = check(name, syncs, claim).try_run(&mut |_| {}).expect("the check is valid");
        println!("{}", report.report);
        assert_eq!(report.verdict, expected);
        assert_eq!(report.report.contains("lost acknowledged write"), !syncs);
    }
    let cases = check(name, true, power_loss()).into_cases().expect("the check is valid");
    for schedule in (0..5).map(|seed| cases.schedule(seed)) {
        assert_eq!(cases.digest(&schedule), cases.digest(&schedule), "{schedule}");
    }
}

#[test]
fn sqlite_is_durable_only_with_syncs() {
    is_durable_only_with_syncs("sqlite");
}

#[test]
fn redb_is_durable_only_with_syncs() {
    is_durable_only_with_syncs("redb");
}

#[test]
fn a_mapped_file_is_durable_only_with_syncs_but_survives_crashes_without() {
    is_durable_only_with_syncs("mapped");
    check("mapped", false, Nemesis::new().crashes()).run();
}
