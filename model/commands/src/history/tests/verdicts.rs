//! Small files with their right verdicts: unusual and ambiguous forms, and Jepsen's workloads.

use super::{run, run_on, unwrapped};

/// Turns `f call -> answer; ...` into EDN events of one client. Without an arrow, both are equal.
fn edn(operations: &str) -> String {
    let events = |operation: &str| {
        let (f, values) = operation.split_once(' ').expect("a name and a value");
        let (call, answer) = values.split_once(" -> ").unwrap_or((values, values));
        let kind = if answer == "?" { "info" } else { "ok" };
        format!(
            "{{:process 0 :type :invoke :f :{f} :value {call}}}\n{{:process 0 :type :{kind} :f :{f} :value {answer}}}\n"
        )
    };
    operations.split("; ").map(events).collect()
}

/// Each row has operations, options, the exit code and a part of the report.
fn assert_verdicts(table: &str) {
    for row in table.trim().lines() {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let (code, out) = run_on(&edn(cells[0]), &Vec::from_iter(cells[1].split_whitespace()));
        assert!(
            code.to_string() == cells[2] && unwrapped(&out).contains(cells[3]),
            "{row}\n{code}: {out}"
        );
    }
}

#[test]
fn unusual_files_get_the_right_verdict_or_an_error_with_the_cause() {
    assert_verdicts(
        r#"
        write 1; read nil -> 1 | | 0 | 1 write acknowledged, 1 read answered
        write 1 -> ?; read nil -> ? | | 3 | none of 2 operations succeeded
        write 1 -> ? | --consistency session | 3 | did not succeed
        write 1; read nil | | 3 | use --check-nil-reads
        write 1; read nil | --check-nil-reads | 1 | had to be 1
        write 1 :key "007"; write 2 :key "7"; read 1 :key "007" | | 0 | linearizable
        read nil :key "a"; write "x" :key "a" | | 0 | 1 read answered
        read nil :key :a -> 1 :key :b | | 2 | names the key `:b`
        read [1 nil] -> [2 5] | | 2 | names the key `2`
        write [1 2]; read nil -> [1 2] | | 2 | looks like [key value]
        write true; read nil -> 1 | | 1 | was answered 1 on
        write 2; read nil -> "2" | | 0 | with and without quotes
        write "2"; write 2; read nil -> "2" | | 1 | stale read
        write {:a 1}; read nil -> {:a "1"} | | 1 | never written
        push 1 :key 1; push 2 :key 2 | | 2 | one stack at a time
        write 1 :time 1; write 2 :time 5; read 1 :time 3 | | 0 | sorted by their times
        write 1 :time 1; write 2 :time 5; read 1 :time 3 | --line-order | 1 | stale read
        write 1 :time 1; read 1 :time 5; write 2 :time 3 | | 1 | sorted by their times
        write 1 :time 2 -> 1 :time 1 | | 2 | ends before it starts
        write 1 :time "noon"; read 1 | | 0 | the order of the lines was used
        write 1 | --format jepsen-log | 2 | no line holds an event
    "#,
    );
}

#[test]
fn a_pass_holds_for_both_meanings_of_nil() {
    let directory = tempfile::tempdir().expect("it is writable");
    let path = directory.path().join("history.edn");
    for (operations, code, text) in [
        ("read nil; write 1; read 1", 0, "2 reads answered"),
        ("write 1; read 1; read nil", 3, "only if the reads of nil have unknown results"),
        ("write 1; read nil; write 2; read 1", 1, "stale read"),
    ] {
        std::fs::write(&path, edn(operations)).expect("it is writable");
        let (found, out) = run(&[&path.display().to_string()]);
        assert!(found == code && unwrapped(&out).contains(text), "{operations}\n{found}: {out}");
    }
    assert_verdicts("write 1; read 1; read nil | | 3 | the reads of nil may hide one");
}

#[test]
fn workloads_are_recognised_and_checked() {
    assert_verdicts(
        "
        txn [[:r 1 []] [:append 1 7]] | | 0 | strict-serializable
        txn [[:r 1 []] [:append 1 7]] | --witness | 0 | linearizable
        txn [[:w :x :a]]; txn [[:r :x nil]] | | 1 | w :x :a
        txn [[:w :x :a]]; txn [[:r :x nil]] | --isolation serializable | 0 | keeps serializable
        txn [[:w 1 1]]; txn [[:w 1 1]]; txn [[:r 1 1]] | | 0 | linearizable
        txn [[:w 1 [2]]]; txn [[:r 1 [2]]] | | 0 | linearizable
        txn [[:r 1 0] [:w 1 1]] | --init 0 --isolation causal | 0 | keeps causal
        write 1 | --isolation causal | 2 | no operation of the workload
        add [0 1]; add [1 2]; read [0 nil] -> [0 #{1}] | --spec set | 3 | write of k1 was never read back
        add [0 1]; read [0 nil] -> [0 #{1}] | --spec set | 0 | keeps set invariants
        write [0 1]; write [1 2]; read [0 nil] -> [0 1] | | 0 | Not checked: the writes of k1
        write :a; write :b; read nil -> :c | | 1 | never written
        write 1 -> ?; write 2 -> ?; write 3 -> ?; write 4 -> ?; write 5 -> ?; read nil -> 5 | | 0 | Warning: only 0 of 5 writes
        add 1; read nil -> #{1} | --spec set | 0 | : linearizable
        add :a; add :b; read nil -> #{:a} | | 1 | :b
        add 1; read nil -> []; read nil -> [1] | --stale-reads | 0 | final reads
        add 1 | | 3 | never read
        add 1; remove 1 | | 2 | --spec set
        add 1; remove 1; contains 1 | --spec set | 2 | :6: expected true or false
        transfer {:from 1 :to 0 :amount 2}; read {0 7, 1 -2} | | 1 | [7 -2]
        read 0; add 5; add -2; read 3 | | 0 | keeps counter invariants
        add 5; add -2; read 4 | | 1 | not linearizable
        add 5; read 15 | --init 10 | 0 | keeps counter
        enqueue 1; drain nil -> [1] | | 0 | keeps queue invariants
        enqueue 1; enqueue 2; drain nil -> [1] | | 1 | enqueue k0 2
        enqueue 1; enqueue 2; dequeue 2 | | 1 | not linearizable
        enqueue 1; enqueue 2; dequeue 2; drain [1] | --workload queue | 0 | in any order
        read {:a 5}; transfer {:from :a :to :b :amount 2}; read {:b 2 :a 3} | | 0 | same total
        read {0 5, 1 5}; read {0 5, 1 4} | | 1 | wrong total
        read {0 5, 1 5} | --total 9 | 1 | wrong total
        read {0 5, 1 -1} | | 1 | negative balance
        read {0 5, 1 -1} | --negative-balances --total 4 | 0 | keeps bank
        read {0 5, 1 5} | | 3 | use --total
        add 1 | --total 9 | 2 | history of a bank
        generate nil -> [:n1 1]; generate nil -> [:n2 1] | | 0 | no id
        generate nil -> [:n1 1]; generate nil -> [:n1 1] | | 1 | [:n1 1]
        read [[:r 0 1] [:r 1 nil]]; read [[:r 0 nil] [:r 1 1]] | | 1 | long fork
    ",
    );
}

#[test]
fn a_cycle_is_reported_with_its_lines_and_drawn() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let page = folder.path().join("a.html").display().to_string();
    let skew = "r x nil\nw <y> 1\n=====\nr <y> nil\nw x 1\n";
    assert_eq!(run_on(skew, &["--isolation", "snapshot-isolation"]).0, 0);
    let (code, out) = run_on(skew, &["--isolation", "Serializable", "--html", &page, "--json"]);
    let json: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!((code, &json[0]["clause"]), (1, &"G2-item".into()));
    assert_eq!(json[0]["strongest_levels"][0], "snapshot-isolation");
    let edge = |edge: &serde_json::Value| {
        format!("{} {} {}", edge["from_line"], edge["key"], edge["to_line"])
    };
    let mut edges = [0, 1].map(|index| edge(&json[0]["cycle"][index]));
    edges.sort();
    assert_eq!(edges, ["1 \"x\" 4", "4 \"<y>\" 1"]);
    let page = std::fs::read_to_string(page).expect("the page");
    assert!(page.contains("\"edge\":\"rw x\"") && !page.contains("<y>"));
}

#[test]
fn timestamps_count_in_files_that_are_checked_while_they_are_read() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("a.edn").display().to_string();
    let read = |time| edn(&format!("read 1 :time {time} :padding \"{:99}\"", ""));
    let reads: String = (10..5_000).map(read).collect();
    for (first, last, code) in [("2 :time 1", "1 :time 2", 0), ("1 :time 1", "2 :time 2", 1)] {
        let [first, last] =
            [first, last].map(|value| edn(&format!("write {value}; write {value}")));
        std::fs::write(&path, first + &reads + &last).expect("a temporary file");
        assert_eq!(run(&[&path]).0, code);
        let (code, out) = run(&[&path, "--memory", "1"]);
        assert!(code == 2 && out.contains("contradicts the order of the lines"), "{out}");
    }
}

#[test]
fn a_whole_operation_with_an_error_may_have_had_no_effect() {
    for (column, cell, code) in [
        ("result", "ok", 1),
        ("result", "timeout", 0),
        ("result", "broken pipe", 2),
        ("error", "EOF", 0),
        ("ok", "false", 0),
    ] {
        let table = format!("op,value,start,end,{column}\nput,1,1,2\nput,2,3,4,{cell}\nget,1,5,6");
        assert_eq!(run_on(&table, &[]).0, code, "{table}");
    }
}

#[test]
fn a_set_with_many_timeouts_passes_by_its_invariants() {
    let adds: String =
        (0..30).map(|element| format!("add {element} -> ?; add 1{element:02}; ")).collect();
    let found: String =
        (0..30).step_by(2).chain(100..130).map(|element| format!("{element} ")).collect();
    assert_verdicts(&format!(
        "{adds}read nil -> [{found}] | --spec set --budget 1000 | 0 | Linearizability is undecided"
    ));
}

#[test]
fn a_log_skips_no_event_silently() {
    let start = "0\t:invoke\t:cas\t[nil 1]\n0\t:ok\t:cas\t[nil 1]\n0\t:invoke\t:cas\t[1 2]\n";
    for (end, code, part) in [
        ("0\t:fail\t:cas\t[1 2]\t:no-leader", 0, "linearizable"),
        ("Tearing down", 0, "hold no event: 1, from line 4"),
        ("0\t:done\t:cas\t[1 2]", 2, ":4: unknown type `done`"),
        ("0\t:ok", 2, "cut off"),
        ("c1\t:ok\t:read\t1", 2, "c1 has no running operation"),
    ] {
        let found = run_on(&format!("{start}{end}"), &[]);
        assert!(found.0 == code && found.1.contains(part), "{end}: {found:?}");
    }
}

#[test]
fn broadcasts_and_logs_have_their_own_checkers() {
    assert_verdicts(
        r#"
        broadcast 1; read nil -> []; read nil -> [1] | | 0 | keeps broadcast invariants
        broadcast 1; read nil -> []; read nil -> [1] | --workload set | 0 | keeps broadcast invariants
        broadcast 1; read nil -> [1]; read nil -> [] | | 1 | lost element
        broadcast 1; read nil -> ? | | 3 | no final read
        send [[:send "a" 7]] -> [[:send "a" [0 7]]]; poll [[:poll]] -> [[:poll {"a" [[0 7]]}]] | | 0 | keeps kafka invariants
        send [[:send "a" 7]] -> [[:send "a" [0 7]]]; poll [[:poll]] -> [[:poll {"a" [[0 8]]}]] | | 1 | line 4: poll a -> 0:8
        send [[:send "a" 7]] -> [[:send "a" [0 7]]] | | 3 | no poll returned the message 7
        send [[:send "a" 7]] -> [[:send "a" [0 7]]] | --witness | 2 | do not apply
        "#,
    );
}

#[test]
fn answers_without_calls_never_pass_a_promise_about_real_time() {
    for (answers, options, expected) in [
        ("0 :ok :write 1\n1 :ok :read 1", "", 3),
        ("0 :ok :write 1\n0 :ok :write 2\n1 :ok :read 1", "", 3),
        ("0 :ok :write 1\n0 :ok :write 2\n0 :ok :read 1", "", 1),
        ("0 :ok :write 1\n1 :ok :read 1", "--witness", 3),
        ("0 :ok :write 1\n1 :ok :read 1", "--consistency sequential", 0),
        ("0 :ok :add 1\n1 :ok :read #{1}", "", 3),
        ("0 :ok :add 1\n1 :ok :read #{1}", "--workload set", 3),
        ("0 :ok :add 1\n1 :ok :read #{2}", "", 1),
        ("0 :ok :add 1\n1 :ok :read 0", "", 3),
        ("0 :ok :enqueue 1\n1 :ok :drain [1]", "", 3),
        ("0 :ok :broadcast 1\n1 :ok :read []", "", 3),
        ("0 :ok :generate 1\n1 :ok :generate 2", "", 0),
    ] {
        let (code, out) = run_on(answers, &Vec::from_iter(options.split_whitespace()));
        assert_eq!(code, expected, "{answers} {options}\n{out}");
    }
}

#[test]
fn a_pass_needs_a_write_and_a_read_that_the_check_restricts() {
    assert_verdicts(
        r#"
        add 1 -> ?; read nil -> [] | | 3 | no write was acknowledged, and no read shows one
        add 1 -> ?; read nil -> [1] | | 0 | 0 writes acknowledged
        write 1 -> ?; read nil | --check-nil-reads | 3 | no read shows one
        txn [[:w 1 1]] -> ?; txn [[:r 1 nil]] | | 3 | no read shows one
        txn [[:w 1 4] [:w 1 5]]; txn [[:r 1 4]] | --isolation read-uncommitted | 3 | uncommitted values
        txn [[:w 1 4] [:w 1 5]]; txn [[:r 1 4]]; txn [[:r 1 5]] | --isolation read-uncommitted | 0 | keeps
    "#,
    );
    let aborted =
        "0 :fail :txn [[:append 1 4]]\n0 :ok :txn [[:append 2 4]]\n1 :ok :txn [[:r 1 [4]]]\n";
    assert_eq!(run_on(aborted, &["--isolation", "read-uncommitted"]).0, 3);
}

#[test]
fn initial_values_and_several_counters_get_true_sentences() {
    assert_verdicts(
        r#"
        txn [[:w 1 1] [:w 2 1]]; txn [[:r 1 1] [:r 2 0]] | --init 0 | 1 | G-single
        txn [[:w 1 1] [:w 2 1]]; txn [[:r 1 1] [:r 2 0]] | --init 0 --witness | 1 | no order explains:
        txn [[:w 1 1] [:w 2 1]]; txn [[:r 1 1] [:r 2 9]] | --init 0 --witness | 1 | never written
        inc [1] -> {1 1} | | 2 | several counters at once
        inc [1 2]; read {1 nil 2 nil} -> {1 1 2 1} | | 2 | several counters at once
        inc [1 2]; read [1 nil] -> [1 2] | | 0 | linearizable
    "#,
    );
}
