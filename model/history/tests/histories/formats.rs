//! Tests the readers of files through the verdicts on what they read.

use schism_history::anomaly::{Finding, Names};
use schism_history::consistency::{self, ConsistencyFinding, ConsistencyModel};
use schism_history::formats::{self, Options, RecordedWorkload, Source};
use schism_history::history::Outcome;
use schism_history::invariants;
use schism_history::isolation::{self, Level};
use schism_history::spec::object::Value;
use schism_history::spec::workload::Workload;

mod coarse_clocks;
mod messages;

fn source(text: &str) -> Source<'_> {
    Source::new(text.as_bytes(), "f").expect("memory can be read").in_pieces_of(37)
}

/// Writes events such as `0 ok txn [[:r :x]] :final? true`, separated by `;`, as EDN.
fn edn(events: &str) -> String {
    let event = |event: &str| {
        let words: Vec<&str> = event.trim().splitn(4, ' ').collect();
        format!(
            "{{:process {} :type :{} :f :{} :value {}}}\n",
            words[0], words[1], words[2], words[3]
        )
    };
    events.split(';').map(event).collect()
}

fn workload_with(text: &str, options: &Options) -> Result<RecordedWorkload, String> {
    let workload = formats::recognise_workload(&source(text), options).ok_or("no workload")?;
    formats::read_workload(source(text), workload, options).map_err(|error| error.to_string())
}

fn workload(text: &str) -> RecordedWorkload {
    workload_with(text, &Options::default()).expect(text)
}

fn refusal(text: &str) -> String {
    workload_with(text, &Options::default()).err().expect(text)
}

/// `holds`, `unknown`, or the name of the anomaly.
fn name(finding: &Finding) -> &'static str {
    match finding {
        Finding::Holds => "holds",
        Finding::Unknown(_) => "unknown",
        Finding::Violated(anomaly) => anomaly.name,
    }
}

fn holds(text: &str, level: Level) -> Option<bool> {
    let read = workload(text);
    match read.qualify(isolation::check(&read.recorded.history, level, &read)) {
        Finding::Holds => Some(true),
        Finding::Violated(_) => Some(false),
        Finding::Unknown(_) => None,
    }
}

/// Each operation with its client and its outcome.
fn listing(read: &RecordedWorkload) -> Vec<String> {
    let operations = read.recorded.history.operations.iter();
    let line = operations.map(|operation| match &operation.outcome {
        Outcome::Ok(answer) => format!("{} {} -> {answer}", operation.request.client, operation.op),
        other => format!("{} {} -> {other:?}", operation.request.client, operation.op),
    });
    line.collect()
}

#[test]
fn every_spelling_of_a_file_of_sessions_has_the_same_transactions() {
    let expected = ["c0 txn w k1 5 r k2 -> []", "c1 txn r k1 w k2 6 -> [5]", "c0 txn r k2 -> [6]"];
    for text in [
        "w(1,5,7,0)\nr(2,0,7,0)\nr(1,5,3,1)\nw(2,6,3,1)\nr(2,6,7,2)\n",
        "w(1,5,7,9)\r\nr(1,5,3,4)\r\nr(2,0,7,9)\r\nr(2,6,7,5)\r\nw(2,6,3,4)",
        "# run 1\n W (1, 5, 7, 0) \n\nR(2,0,7,0)\rr(1,5,3,1)\nr(9,9,3,-1)\nw(2,6,3,1)\nr(2,6,7,2)",
        "w(1,5,7,0)\nr(2,0,7,0)\nr(1,5,3,1)\nw(2,6,3,1)\nr(2,6,7,2)\nw(1,0,8,3)\nw(2,0,8,4)\n",
    ] {
        let read = workload(text);
        assert_eq!(listing(&read), expected, "{text}");
        assert!(!read.recorded.history.has_real_time());
    }
    let read = workload("w 1 5\nr 2 nil\n-----\nr 2 6\n=====\nR 1 5\r\nw  2 6");
    assert_eq!(listing(&read), [expected[0], expected[2], expected[1]]);
    assert_eq!(read.recorded.lines, [1, 4, 6]);
}

#[test]
fn plume_files_show_aborted_reads_and_the_order_of_sessions() {
    assert_eq!(holds("w(1,5,0,-1)\nr(1,5,1,0)\n", Level::ReadCommitted), Some(false));
    assert_eq!(holds("w(1,5,0,0)\nr(1,0,0,1)\n", Level::Causal), Some(false));
    assert_eq!(holds("w(1,5,0,0)\nr(1,0,1,1)\nr(1,5,1,2)\n", Level::Causal), Some(true));
    let read = workload("w(18446744073709551615,18446744073709551614,0,0)\n");
    assert_eq!(read.key(u64::MAX), "k18446744073709551615");
    assert_eq!(read.value(-2), "18446744073709551614");
}

#[test]
fn ambiguous_plume_files_are_refused() {
    let reset = "w(1,5,0,0)\nw(1,0,0,1)\nr(1,0,0,2)\n";
    for (text, why) in [
        ("w(1,5,0,0)\nr(1,5,1,0)\n", "f:2: transaction 0 is in another session on line 1"),
        ("w(1,5,0,0)\nr(1,,1,1)\n", "f:2: expected `r(key,value,session,transaction)`"),
        ("w(1,5,0,0)\nr(1,5,1,1", "f:2: expected `r(key,value,session,transaction)`"),
        ("r(1,18446744073709551616,0,0)\n", "f:1: expected `r(key"),
        (reset, "f:2: isolation cannot be checked if a transaction writes"),
    ] {
        assert!(refusal(text).starts_with(why), "{}", refusal(text));
    }
    let mut options = Options::default();
    options.init = Some(Value::Nil);
    assert_eq!(listing(&workload_with(reset, &options).expect(reset))[2], "c0 txn r k1 -> [0]");
}

#[test]
fn answers_without_calls_have_sessions_but_no_real_time() {
    let skew = edn("0 ok txn [[:r :x] [:append :y 1]]; 1 ok txn [[:r :y] [:append :x 2]]");
    assert_eq!(holds(&skew, Level::Serializable), Some(false));
    let stale = |reader| {
        edn(&format!("0 ok txn [[:w 1 5]]; {reader} ok txn [[:r 1]]; 2 ok txn [[:r 1 5]]"))
    };
    assert!(!workload(&stale(1)).recorded.history.has_real_time());
    assert_eq!(holds(&stale(1), Level::Causal), Some(true));
    assert_eq!(holds(&stale(0), Level::Causal), Some(false));
    assert_eq!(holds(&stale(0).replace(":process 0", ""), Level::Causal), Some(true));
    let cut = edn("0 ok txn [[:r 1]]; 0 invoke txn [[:r 1]]");
    assert!(refusal(&cut).starts_with("f:2: this is a call, but the answer on line 1 has none"));
}

#[test]
fn the_sessions_of_registers_follow_the_lines_or_the_times_of_their_answers() {
    for (events, is_sequential) in [
        ("0 ok write 1; 0 ok write 2; 1 ok read 1; 1 ok read 2", true),
        ("0 ok write 1; 0 ok write 2; 1 ok read 2; 1 ok read 1", false),
        (
            "0 ok write 1 :time 1; 0 ok write 2 :time 2; 1 ok read 2 :time 9; 1 ok read 1 :time 8",
            true,
        ),
    ] {
        let recorded = formats::read(source(&edn(events)), &Options::default()).expect(events);
        let model = ConsistencyModel::Sequential;
        let finding = consistency::check_with_initial(&recorded.history, &[], model, 10_000);
        assert_eq!(matches!(finding, ConsistencyFinding::Satisfied), is_sequential, "{events}");
    }
}

#[test]
fn an_answer_completes_the_steps_of_its_call() {
    for call in ["nil", "[]", "[[:r 1]]", "[[:r 1 nil] [:w 2 nil]]", "[[:r nil nil] [:w nil 6]]"] {
        let text = edn(&format!("0 invoke txn {call}; 0 ok txn [[:r 1 nil] [:w 2 6]]"));
        assert_eq!(listing(&workload(&text)), ["c0 txn r k1 w k2 6 -> []"], "{call}");
    }
    for (call, answer, why) in [
        ("[[:w 1 5]]", "[[:w 1 6]]", "other steps"),
        ("[[:r 1] [:w 1 nil]]", "[[:r 1 5]]", "other steps"),
        ("[[:append 1 nil]]", "[[:append 1 nil]]", "appends no value"),
        ("nil", "nil", "expected a list of steps"),
    ] {
        let why_not = refusal(&edn(&format!("0 invoke txn {call}; 0 ok txn {answer}")));
        assert!(why_not.contains(why), "{why_not}");
    }
}

#[test]
fn a_transaction_without_an_answer_may_have_written_what_its_call_leaves_open() {
    let start = "0 invoke txn [[:w 1 nil]]; 0 ok txn [[:w 1 1]]";
    let read = |found| format!("9 invoke txn nil; 9 ok txn {found}");
    for (calls, reads, expected) in [
        ("1 invoke txn [[:w 1 nil]]", &["[[:r 1 2]]"][..], Some(true)),
        ("1 invoke txn nil; 1 info txn nil", &["[[:r 1 2]]"], Some(true)),
        ("1 invoke txn [[:w 1 nil]]; 1 fail txn nil", &["[[:r 1 2]]"], Some(false)),
        ("1 invoke txn [[:w 1 nil]]; 1 info txn [[:w 1 3]]", &["[[:r 1 2]]"], Some(false)),
        ("1 invoke txn [[:w 2 nil]]", &["[[:r 1 2]]"], Some(false)),
        ("1 invoke txn [[:w 1 nil]]", &["[[:r 1 2]]", "[[:r 1 3]]"], Some(false)),
        // Either transaction may have written 2, and only one of them also wrote the second key.
        (
            "1 invoke txn [[:w 1 nil]]; 2 invoke txn [[:w 1 nil] [:w 2 7]]",
            &["[[:r 1 2] [:r 2]]"],
            None,
        ),
    ] {
        let reads: Vec<String> = reads.iter().map(read).collect();
        let text = edn(&format!("{start}; {calls}; {}", reads.join(";")));
        assert_eq!(holds(&text, Level::StrictSerializable), expected, "{text}");
    }
}

#[test]
fn the_answer_of_an_object_may_name_what_it_stored() {
    let read = |events| formats::read(source(&edn(events)), &Options::default());
    let recorded = read("0 invoke write nil; 0 ok write 5").expect("valid");
    assert_eq!(recorded.history.operations[0].op.to_string(), "write k0 5");
    assert!(read("0 invoke write nil; 0 ok write nil; 0 invoke write nil").is_ok());
    let error =
        read("0 invoke write nil; 1 invoke write nil; 1 ok write 5").err().expect("unknown");
    assert!(error.to_string().starts_with("f:1: the operation on line 1 has no answer"), "{error}");
}

#[test]
fn only_the_shape_of_the_long_fork_test_is_taken_for_it() {
    for (events, expected) in [
        ("0 ok write [[:w 1 1]]; 1 ok read [[:r 1 1] [:r 2]]", Workload::LongFork),
        ("0 ok read [[:r 1]]; 0 ok write [[:w 1 1] [:w 2 1]]", Workload::RwRegister),
        ("0 ok write [[:w 1 1]]; 0 ok write [[:w 1 2]]", Workload::RwRegister),
        ("0 ok read [[:r 1]]; 0 ok txn [[:r 1] [:w 1 1]]", Workload::RwRegister),
    ] {
        assert_eq!(workload(&edn(events)).workload, expected, "{events}");
    }
}

#[test]
fn nothing_in_place_of_a_number_or_an_incomplete_final_read_is_no_pass() {
    let add = "0 invoke add 3; 0 ok add 3";
    let read = |found: &str| format!("1 invoke read nil; 1 ok read {found}");
    for (first, found, stale_reads) in [
        (read("{0 9, 1 0}"), ["{0 9, 1 nil}", "{0 9, 1 0}"], false),
        (read("{0 9, 1 0}"), ["nil", "{0 9, 1 0}"], false),
        (add.to_owned(), ["nil", "3"], false),
        (add.to_owned(), ["nil", "#{3}"], false),
        (add.to_owned(), ["0 :final? true", "3 :final? true"], true),
    ] {
        let options = invariants::Options { stale_reads, ..invariants::Options::default() };
        for (second, is_right) in [(found[0], false), (found[1], true)] {
            let text = edn(&format!("{first}; {}; {}", read(second), read(found[1])));
            let read = workload(&text);
            let finding = invariants::check(&read.recorded.history, read.workload, &options, &read);
            assert_eq!(matches!(finding, Finding::Violated(_)), !is_right, "{text}");
        }
    }
}

/// The line and the operation of each row of a table, or the error.
fn rows(bytes: &[u8]) -> Result<Vec<String>, String> {
    let source = Source::new(bytes, "f").map_err(|error| error.to_string())?.in_pieces_of(9);
    let recorded = formats::read(source, &Options::default()).map_err(|error| error.to_string())?;
    let operations = recorded.lines.iter().zip(&recorded.history.operations);
    Ok(operations.map(|(line, operation)| format!("{line} {}", operation.op)).collect())
}

#[test]
fn tables_are_read_as_spreadsheets_save_them() {
    for (bytes, first, second) in [
        (&b"op,value,start,end,note\nwrite,1,1,2,\"a,\n\"\"b\"\"\n\"\nread,1,3,4,\n"[..], 2, 5),
        (b"sep=;\r\nOp;Value;Start;End;;\r\nwrite;1;0,5;1,25;;\r\n;;;;;\r\nread;1;2;3;;", 3, 5),
        (b"op, value, start, end, \"a\nb\"\nwrite, \"1\" , 1, 2, \"x,y\"\n# a,\"b\nread, 1, 3, 4\n", 3, 5),
        (b"Run\rop,value,start,end\rwrite,1,1,2\r\rread,1,3,4\r", 3, 5),
        (b"op,value,start,end,size\nwrite,1,1,2,5\" disk\nread,1,3,4,\n", 2, 3),
    ] {
        let expected = vec![format!("{first} write k0 1"), format!("{second} read k0")];
        assert_eq!(rows(bytes), Ok(expected), "{}", bytes.escape_ascii());
    }
}

#[test]
fn text_that_cannot_be_decoded_exactly_is_refused() {
    let latin1 = rows(b"op,value,start,end\nwrite,\xe9,1,2\n");
    assert_eq!(latin1, Err("f:2: it is not UTF-8 text; save it as UTF-8".to_owned()));
    let table = |value: &[u16]| -> Vec<u8> {
        let start = "\u{feff}op,value,start,end\nwrite,".encode_utf16();
        let units = start.chain(value.iter().copied()).chain(",1,2\n".encode_utf16());
        units.flat_map(u16::to_be_bytes).collect()
    };
    assert_eq!(rows(&table(&[0x31])), Ok(vec!["2 write k0 1".to_owned()]));
    assert_eq!(rows(&table(&[0xd800])), Err("f:1: it is invalid UTF-16 text".to_owned()));
}

#[test]
fn a_table_that_may_have_lost_rows_or_digits_is_refused() {
    for (body, why) in [
        ("write,1,1,2,\"cut\nread,2,3,4,\n", "f:2: a quote in this row is not closed"),
        (
            "write,1,1,2,\"a\nread,2,3,4,\"b\nread,1,5,6,\n",
            "f:2: a quote in this row is not closed",
        ),
        ("write,1,1,2,\nread,2,3,4,\"cut", "f:3: a quote in this row is not closed"),
        ("write,1,1.70123E+18,1.70123E+18,\n", "f:2: `1.70123E+18` looks like a long number"),
    ] {
        let error = rows(format!("op,value,start,end,note\n{body}").as_bytes()).expect_err(body);
        assert!(error.starts_with(why), "{error}");
    }
    let error =
        rows(b"op;value;start;end\nwrite;1;998;999\nread;1;1.000;1.001\n").expect_err("a point");
    assert!(error.starts_with("f:3: the point in `1.000` may separate thousands"), "{error}");
}
