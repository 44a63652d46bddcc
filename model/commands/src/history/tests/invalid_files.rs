//! Tests with broken and malicious history files. Each is refused with its name, the line and the
//! reason, or is read in bounded memory.

use super::options;
use super::run;
use flate2::{Compression, write::GzEncoder};
use schism_analyses::streaming::{Loaded, load};
use schism_history::formats::Source;
use std::io::{Read, Write, repeat};

/// The number of operations in these bytes, or the error.
fn told(bytes: impl Read) -> Result<u64, String> {
    let source = Source::new(bytes, "f").map_err(|error| error.to_string())?;
    Ok(match load(source, &options(None, 1 << 20)).map_err(|error| error.to_string())? {
        Loaded::Whole(recorded) => recorded.operations as u64,
        Loaded::Streamed(followed) => followed.summary.operations,
    })
}

fn wrong(bytes: impl Read, why: &str) {
    assert_eq!(told(bytes), Err(why.to_owned()));
}

/// Like [`wrong`], if only the beginning of the message matters.
fn wrong_start(bytes: impl Read, start: &str) {
    let why = told(bytes).expect_err(start);
    assert!(why.starts_with(start), "{why}");
}

fn packed(text: &[u8]) -> Vec<u8> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    packer.write_all(text).expect("memory takes all");
    packer.finish().expect("memory takes all")
}

const GOOD: &[u8] = b"I 0 0 w 0 5 0\nR 0 0 0\nI 1 1 r 0 0 0\nR 1 1 5\n";

#[test]
fn a_compressed_file_is_decompressed() {
    let mut packed = packed(GOOD);
    assert_eq!(told(&packed[..]), Ok(2));
    let twice = [&packed[..], &packed[..]].concat();
    wrong(&twice[..0], "f:1: the file is empty");
    packed.truncate(packed.len() - 4);
    let why = told(&packed[..]).expect_err("half of it is not all of it");
    assert!(why.starts_with("f:1: it starts like a gzip file, but "), "{why}");
}

#[test]
fn a_compressed_file_may_have_several_parts() {
    let second = "I 0 2 r 0 0 0\nR 0 2 5\n".as_bytes();
    let both = [packed(GOOD), packed(second)].concat();
    assert_eq!(told(&both[..]), Ok(3));
}

#[test]
fn a_small_file_that_unpacks_to_more_than_any_memory_is_refused() {
    // Less than 1 MiB that unpacks to 80 MiB of zeros without a line break.
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    let zeros = vec![b'0'; 1 << 20];
    (0..80).for_each(|_| packer.write_all(&zeros).expect("memory takes all"));
    let bomb = packer.finish().expect("memory takes all");
    assert!(bomb.len() < 1 << 20, "{}", bomb.len());
    wrong_start(&bomb[..], "f:1: no known format: name one with --format (hist, edn, ");
    let named = options(Some(super::Format::Hist), 1 << 20);
    let source = Source::new(&bomb[..], "f").expect("memory can be read");
    let why = load(source, &named).err().map(|error| error.to_string());
    assert_eq!(why.as_deref(), Some("f:1: a line or event is longer than 64 MiB"));
}

#[test]
fn a_line_without_an_end_is_refused_whatever_its_length() {
    let endless = GOOD.chain(&b"I 0 9 w 0 "[..]).chain(repeat(b'7').take(1 << 30));
    wrong(endless, "f:5: a line or event is longer than 64 MiB");
    let edn = b"[{:process 0 :type :invoke :f :write :value \"".chain(repeat(b'x').take(1 << 30));
    wrong(edn, "f:1: a line or event is longer than 64 MiB");
}

#[test]
fn bytes_that_are_no_text_are_refused_with_their_line() {
    wrong(&b"\xff\xfeI"[..], "f:1: it is invalid UTF-16 text");
    wrong(&b"\xff\xffI\0"[..], "f:1: it is not UTF-8 text; save it as UTF-8");
    wrong(
        GOOD.chain(&b"I 0 9 w 0 \xc3\x28 0\n"[..]),
        "f:5: it is not UTF-8 text; save it as UTF-8",
    );
    // A character that is split between two pieces is read correctly.
    let umlauts = "{:process 0 :type :invoke :f :write :value \"ä\"}\n{:process 0 :type :ok \
                   :f :write :value \"ä\"}\n";
    assert_eq!(told(umlauts.repeat(30_000).as_bytes()), Ok(30_000));
    wrong(&"{:process 0 :f \"ä".as_bytes()[..17], "f:1: it is not UTF-8 text; save it as UTF-8");
}

#[test]
fn a_history_that_contradicts_itself_is_refused() {
    wrong_start(&b"R 0 7 0"[..], "f:1: 7 has no running operation: ");
    wrong(
        &b"I 0 0 r 0 0 0\nI 1 0 r 0 0 0"[..],
        "f:2: 0 starts again, but its operation since line 1 has no answer yet: give each client its \
         own number, and a new one after a timeout",
    );
    wrong_start(GOOD.chain(&b"R 1 1 5"[..]), "f:5: 1 has no running operation: ");
    assert_eq!(told(&b"# init=0\n\n"[..]), Ok(0));
    wrong(&b" \n\t\n"[..], "f:1: the file is empty");
    wrong_start(&b"enq 1 NaN 3"[..], "f:1: no known format: name one with --format (hist, edn, ");
    wrong(&b"# queue\nenq 1 NaN 3"[..], "f:2: expected a number, not `NaN`");
    wrong(
        &b"# queue\nenq 1 1 3\nenq 1 9999999999999999999 3"[..],
        "f:3: expected a number, not `9999999999999999999`",
    );
    let json = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"time\":now}";
    wrong(json.as_bytes(), "f:1: `now` is not JSON: texts need double quotes");
    let twice = "{\"process\":0,\"process\":1,\"type\":\"invoke\",\"f\":\"read\"}";
    wrong(twice.as_bytes(), "f:1: duplicate field `process`");
    wrong_start(
        &b"{\"process\":0,\"type\":\"ok\",\"f\":\"write\"}"[..],
        "f:1: the call of `write` has no value",
    );
    wrong(&b"{:process 0 :type :invoke}"[..], "f:1: the event has no :f");
    wrong(
        &b"[{:process 0 :type :invoke :f :read}"[..],
        "f:1: a bracket that opens here is not closed: expected `]`",
    );
    wrong_start(
        &b"{:process 0 :type :invoke :f :fly}"[..],
        "f:1: unknown operation `fly`: some are ",
    );
}

#[test]
fn deep_nesting_is_refused_and_does_not_exhaust_the_stack() {
    let deep = "{:process 0 :type :invoke :f :write :value ".to_owned();
    wrong(
        (deep + &"[".repeat(1_000_000)).as_bytes(),
        "f:1: more than 64 brackets inside each other",
    );
    let deep = "{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":".to_owned();
    wrong(
        (deep + &"[".repeat(1_000_000)).as_bytes(),
        "f:1: more than 64 brackets inside each other",
    );
}

#[test]
fn directories_and_missing_files_have_errors_of_their_own() {
    let folder = std::env::temp_dir();
    let folder = folder.display();
    let (code, said) = run(&[&folder.to_string()]);
    let why = format!("not read: cannot read {folder}: it is a directory; name the files in it\n");
    assert_eq!((code, said), (2, why));
    let (code, said) = run(&["/nowhere/at/all"]);
    assert_eq!(code, 2);
    assert!(said.starts_with("not read: cannot read /nowhere/at/all: "), "{said}");
    let mut nothing = std::io::empty();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut streams =
        crate::Streams { input: &mut nothing, out: &mut out, err: &mut err, terminal: false };
    let code = crate::cli().run(&["schism", "history", "-", "-"], &mut streams);
    let said = String::from_utf8_lossy(&err).into_owned();
    assert_eq!((code, &*said), (2, "error: standard input can be read once\n"));
}

/// A `hist` file in which client 0 writes `length` values and client 1 reads each of them. At the
/// end, client 2 reads `last`.
fn long(length: u64, last: u64) -> String {
    let mut text = String::from("# init=0\n");
    for n in 0..length {
        let (w, r) = (2 * n, 2 * n + 1);
        let n = n + 1;
        text += &format!("I 0 {w} w 0 {n} 0\nI 1 {r} r 0 0 0\nR 0 {w} 0\nR 1 {r} {n}\n");
    }
    text + &format!("I 2 {0} r 0 0 0\nR 2 {0} {last}\n", 2 * length)
}

#[test]
fn a_history_that_is_larger_than_its_memory_is_judged_as_it_is_read() {
    let length = 100_000;
    let file = std::env::temp_dir().join(format!("schism-large-{}.hist", std::process::id()));
    let name = file.display().to_string();
    std::fs::write(&file, long(length, length)).expect("the temporary folder can be written");
    let whole = run(&[&name]);
    assert!(whole.0 == 0 && whole.1.contains("linearizable, 200,001 operations"), "{whole:?}");

    assert_eq!(run(&[&name, "--memory", "1"]), whole);
    std::fs::write(&file, long(1_000, 999)).expect("the temporary folder can be written");
    // The explanation is the same, since the conflicting part is read again.
    let (whole, streamed) = (run(&[&name]), run(&[&name, "--memory", "1"]));
    assert_eq!(whole, streamed);
    assert_eq!(whole.0, 1);
    // If even the conflicting part exceeds the memory limit, only the wrong answer is reported.
    std::fs::write(&file, long(length, length - 1)).expect("the temporary folder can be written");
    let why = format!(
        "{name}: not linearizable, 200,001 operations\n  the answer on line 400003 contradicts \
         earlier ones\n    line 400002: read k0 -> 99999\n"
    );
    assert_eq!(run(&[&name, "--memory", "1"]), (1, why));
    // Options that need the whole history in memory give an error instead of being ignored.
    for (words, reason) in [
        (&["--witness"][..], "an order can be printed only for a history in memory"),
        (&["--consistency", "session"], "only linearizability can be checked while reading"),
        (&["--svg", "no.svg"], "cannot draw no.svg"),
    ] {
        let (code, told) = run(&[&[&*name, "--memory", "1"], words].concat());
        assert!(code == 2 && told.contains(reason), "{code}: {told}");
    }
    std::fs::remove_file(&file).expect("it is ours");
}

#[test]
fn mistakes_in_files_written_by_hand_get_advice() {
    let event = |process: &str, kind: &str, f: &str| {
        format!("{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":1}}\n")
    };
    let read = event("0", "invoke", "read");
    for (text, why) in [
        (
            "client 0 wrote 5\n".to_owned(),
            "f:1: no known format: name one with --format (hist, edn, porcupine-kv, json-lines, \
             jepsen-log, csv, interval-rows, awdit, plume), or write lines such as {\"process\": 0, \
             \"type\": \"invoke\", \"f\": \"read\", \"key\": \"x\"}",
        ),
        (
            event("1", "invoke", "read") + &event("0", "ok", "read"),
            "f:2: 0 has no running operation: the line that starts it is missing, or it has ended",
        ),
        (
            format!("{read}{read}"),
            "f:2: 0 starts again, but its operation since line 1 has no answer yet: give each client \
             its own number, and a new one after a timeout",
        ),
        (
            event("0", "error", "read"),
            "f:1: unknown type `error`: the types are invoke, ok, fail (certainly no effect) and \
             info (unknown outcome)",
        ),
        (
            event("0", "invoke", "fly"),
            "f:1: unknown operation `fly`: some are read, write, cas, delete, append, txn, add, \
             enqueue, dequeue, push, pop, acquire and release",
        ),
    ] {
        wrong(text.as_bytes(), why);
    }
}
