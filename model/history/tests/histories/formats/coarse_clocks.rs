//! Property tests: a coarser clock invents no violation, and hides none that follows from the order
//! of one client.

use super::source;
use schism_history::anomaly::Finding;
use schism_history::consistency::{self, ConsistencyFinding, ConsistencyModel};
use schism_history::formats::{self, Options};
use schism_history::isolation::Isolation;
use schism_history::seed::{Draws, Seed};
use schism_history::spec::workload::Workload;
use schism_history::{eventual, invariants, linearizability};
use schism_test_scale::cases;

const CLIENTS: usize = 3;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Subject {
    Register,
    Stack,
    Queue,
    Set,
    Counter,
    Lists,
    Registers,
    Log,
}

#[derive(Clone, Debug)]
struct Row {
    client: usize,
    key: usize,
    /// The value of a write; `None` for a read.
    written: Option<usize>,
    /// The values that the key had when a read took effect, unless its answer is wrong.
    found: Vec<usize>,
    is_answered: bool,
    start: u64,
    end: u64,
}

/// A history with distinct times. If `has_errors`, some reads miss a write or see a later one.
fn generate(subject: Subject, has_errors: bool, draws: &mut Draws) -> Vec<Row> {
    let takes = matches!(subject, Subject::Stack | Subject::Queue);
    let count = 3 + draws.below(6) as usize;
    let (mut rows, mut keys) = (Vec::<Row>::new(), [Vec::new(), Vec::new()]);
    let mut running: [Option<usize>; CLIENTS] = [None; CLIENTS];
    for now in 1.. {
        let client = draws.below(CLIENTS as u64) as usize;
        if let Some(index) = running[client].take() {
            let row = &mut rows[index];
            row.end = now;
            let values = &mut keys[row.key];
            row.found.clone_from(values);
            match (row.written, subject) {
                (Some(value), _) => values.push(value),
                (None, Subject::Stack) => drop(values.pop()),
                (None, Subject::Queue) => drop(values.drain(..values.len().min(1))),
                (None, _) => {}
            }
            match draws.below(6) {
                0 | 1 if has_errors => drop(row.found.pop()),
                2 if has_errors => row.found.push(index + 2),
                _ => {}
            }
        } else if rows.len() < count {
            running[client] = Some(rows.len());
            let key = usize::from(!takes && draws.chance(1, 4));
            let written = draws.chance(1, 2).then_some(rows.len() + 1);
            let is_answered = !draws.chance(1, 8);
            let found = Vec::new();
            rows.push(Row { client, key, written, found, is_answered, start: now, end: now });
        } else if running.iter().all(Option::is_none) {
            break;
        }
    }
    rows
}

/// The operation and its value, as JSON.
fn describe(subject: Subject, row: &Row) -> (&'static str, String) {
    let Row { key, found, .. } = row;
    let text = |value: Option<&usize>| value.map_or("null".to_owned(), usize::to_string);
    let last = text(found.last());
    match (subject, row.written) {
        (Subject::Register, Some(value)) => ("write", value.to_string()),
        (Subject::Register, None) => ("read", last),
        (Subject::Stack, Some(value)) => ("push", value.to_string()),
        (Subject::Stack, None) => ("pop", last),
        (Subject::Queue, Some(value)) => ("enqueue", value.to_string()),
        (Subject::Queue, None) => ("dequeue", text(found.first())),
        (Subject::Set | Subject::Counter, Some(value)) => ("add", value.to_string()),
        (Subject::Set, None) => ("read", format!("{found:?}")),
        (Subject::Counter, None) => ("read", found.iter().sum::<usize>().to_string()),
        (Subject::Lists, Some(value)) => ("txn", format!(r#"[["append", {key}, {value}]]"#)),
        (Subject::Lists, None) => ("txn", format!(r#"[["r", {key}, {found:?}]]"#)),
        (Subject::Registers, Some(value)) => ("txn", format!(r#"[["w", {key}, {value}]]"#)),
        (Subject::Registers, None) => ("txn", format!(r#"[["r", {key}, {last}]]"#)),
        (Subject::Log, Some(value)) => ("send", format!(r#"[["send", {key}, {value}]]"#)),
        (Subject::Log, None) => {
            let messages: Vec<[usize; 2]> = (0..).zip(found).map(|(at, it)| [at, *it]).collect();
            let messages = if row.is_answered { &messages[..] } else { &[] };
            ("poll", format!(r#"[["poll", {{"{key}": {messages:?}}}]]"#))
        }
    }
}

/// One record for each operation, or else the joined logs of the clients with a line for each event.
fn file(subject: Subject, rows: &[Row], is_joined: bool) -> String {
    let mut rows = rows.to_vec();
    if is_joined {
        rows.sort_by_key(|row| row.client);
    }
    let lines = rows.iter().map(|row| {
        let (Row { client, key, start, end, .. }, (f, value)) = (row, describe(subject, row));
        let kind = if row.is_answered { "ok" } else { "info" };
        let key = if f == "txn" { String::new() } else { format!(r#""key": {key}, "#) };
        let head = format!(r#"{{"process": {client}, {key}"f": "{f}", "value": {value}, "type":"#);
        if is_joined {
            format!(
                "{head} \"invoke\", \"time\": {start}}}\n{head} \"{kind}\", \"time\": {end}}}\n"
            )
        } else {
            format!("{head} \"{kind}\", \"start\": {start}, \"end\": {end}}}\n")
        }
    });
    lines.collect()
}

/// The names of the checks that find a violation.
fn violations(subject: Subject, text: &str) -> Vec<String> {
    let options = Options::default();
    let is_violated = |finding: Finding| matches!(finding, Finding::Violated(_));
    let read = |workload| formats::read_workload(source(text), workload, &options).expect(text);
    let mut results: Vec<(String, bool)> = Vec::new();
    if let Subject::Register | Subject::Stack | Subject::Queue = subject {
        let history = formats::read(source(text), &options).expect(text).history;
        let holds = linearizability::is_linearizable(&history, 100_000).expect(text);
        assert_eq!(linearizability::witness(&history, 100_000).is_some(), holds, "{text}");
        results.push(("linearizable".to_owned(), !holds));
        for model in ["sequential", "session", "read-your-writes", "monotonic-reads"] {
            let parsed: ConsistencyModel = model.parse().expect("a model");
            let finding = consistency::check(&history, parsed, 100_000);
            results.push((model.to_owned(), matches!(finding, ConsistencyFinding::Violated(_))));
        }
    }
    let workload = match subject {
        Subject::Set => Some(Workload::Set),
        Subject::Counter => Some(Workload::Counter),
        Subject::Queue => Some(Workload::Queue),
        _ => None,
    };
    if let Some(read) = workload.map(read) {
        let (history, options) = (&read.recorded.history, invariants::Options::default());
        let finding = invariants::check(history, read.workload, &options, &read);
        results.push(("invariants".to_owned(), is_violated(finding)));
        if subject == Subject::Set {
            let is_first = |index: &usize| read.recorded.lines[*index] <= 4;
            let finals: Vec<usize> = (0..history.operations.len()).filter(is_first).collect();
            let finding = eventual::check(history, &answered_reads(history, finals), &read);
            results.push(("eventual".to_owned(), is_violated(finding)));
        }
    }
    if let Subject::Lists | Subject::Registers = subject {
        let read = read(Workload::RwRegister);
        let check = |level: Isolation| is_violated(level.check(&read.recorded.history, &read));
        results.extend(Isolation::all().map(|level| (level.to_string(), check(level))));
    }
    if subject == Subject::Log {
        let finding = formats::read_logs(source(text), &options).expect(text).check();
        results.push(("kafka".to_owned(), is_violated(finding)));
    }
    results.into_iter().filter(|(_, is_violated)| *is_violated).map(|(name, _)| name).collect()
}

fn answered_reads<S: schism_history::Spec>(
    history: &schism_history::History<S>,
    mut indices: Vec<usize>,
) -> Vec<usize> {
    indices.retain(|index| {
        let operation = &history.operations[*index];
        S::is_read(&operation.op) && operation.outcome != schism_history::history::Outcome::Unknown
    });
    indices
}

fn coarsen(rows: &[Row], tick: u64) -> Vec<Row> {
    rows.iter()
        .map(|row| Row { start: row.start / tick, end: row.end / tick, ..row.clone() })
        .collect()
}

/// Widens the operations of the other clients to whole ticks. No call has the time of an answer.
fn widen_others(rows: &[Row], tick: u64, client: usize) -> Vec<Row> {
    let widen = |row: &Row| {
        let (start, end) = if row.client == client {
            (4 * row.start + 1, 4 * row.end + 2)
        } else {
            (4 * (row.start / tick * tick), 4 * (row.end / tick + 1) * tick - 1)
        };
        Row { start, end, ..row.clone() }
    };
    rows.iter().map(widen).collect()
}

#[test]
fn a_coarser_clock_hides_no_violation_of_one_client_and_invents_none() {
    use Subject::{Counter, Lists, Log, Queue, Register, Registers, Set, Stack};
    for subject in [Register, Stack, Queue, Set, Counter, Lists, Registers, Log] {
        let mut kept = 0;
        for case in 0..cases(300) {
            let mut draws = Seed(subject as u64).fork(case).draws();
            let rows = generate(subject, case % 4 > 0, &mut draws);
            let tick = 2 + draws.below(12);
            let text = file(subject, &coarsen(&rows, tick), false);
            let coarse = violations(subject, &text);
            let exact = violations(subject, &file(subject, &rows, false));
            assert!(coarse.iter().all(|it| exact.contains(it)), "{coarse:?} {exact:?}\n{text}");
            let client = draws.below(CLIENTS as u64) as usize;
            let own =
                violations(subject, &file(subject, &widen_others(&rows, tick, client), false));
            assert!(own.iter().all(|it| coarse.contains(it)), "{own:?} {coarse:?}\n{text}");
            kept += u64::from(!own.is_empty());
        }
        assert!(kept > cases(300) / 20, "{subject:?}: {kept}");
    }
}

/// Whether some order of the operations on registers keeps real time and the order of each client.
fn has_order(rest: &[(usize, &Row)], values: [Option<usize>; 2]) -> bool {
    let precedes = |(early_line, early): (usize, &Row), (late_line, late): (usize, &Row)| {
        let is_own = early.client == late.client && early_line < late_line;
        early.is_answered && (early.end < late.start || is_own)
    };
    rest.iter().all(|(_, row)| !row.is_answered)
        || (0..rest.len()).any(|at| {
            let (mut others, mut values) = (rest.to_vec(), values);
            let (line, next) = others.remove(at);
            values[next.key] = next.written.or(values[next.key]);
            (next.written.is_some() || values[next.key] == next.found.last().copied())
                && !others.iter().any(|other| precedes(*other, (line, next)))
                && has_order(&others, values)
        })
}

#[test]
fn registers_keep_the_order_of_all_clients_at_once() {
    for case in 0..cases(2_000) {
        let mut draws = Seed(9).fork(case).draws();
        let rows = generate(Subject::Register, true, &mut draws);
        let rows = coarsen(&rows, 3 + draws.below(20));
        let expected = has_order(&rows.iter().enumerate().collect::<Vec<_>>(), [None; 2]);
        for is_joined in [false, true] {
            let text = file(Subject::Register, &rows, is_joined);
            let recorded = formats::read(source(&text), &Options::default()).expect(&text);
            // If no time contradicts the lines, they also order the events of different clients.
            if !is_joined || !expected {
                let holds = linearizability::is_linearizable(&recorded.history, 100_000);
                assert_eq!(holds, Some(expected), "{text}");
            }
        }
    }
}

#[test]
fn only_a_client_that_waits_for_its_answers_has_an_order() {
    for (rows, expected) in [
        ("a,put,x,1,10,11 b,put,x,2,10,11 a,get,x,2,11,12 b,get,x,1,11,12", false),
        ("a,put,x,1,10,11 b,put,y,1,10,11 a,get,y,null,11,12 b,get,x,null,11,12", false),
        ("a,get,x,1,12,13 a,put,x,2,11,12 a,put,x,1,10,11", false),
        ("a,put,x,1,10,11 b,put,x,2,11,12 c,get,x,1,12,13", true),
        // The write of 2 has no answer, so it may take effect after the read.
        ("a,put,x,1,10,11 a,put,x,2,11, a,get,x,1,12,13", true),
        // Several threads share the name.
        ("a,put,x,1,8,11 a,put,x,2,11,12 a,get,x,1,12,13 a,get,y,null,9,10", true),
        // The rows are not in order, so they do not decide between two operations of one tick.
        ("a,get,x,1,5,5 a,put,x,1,5,5 a,get,x,null,1,2", true),
        ("a,get,x,null,1,2 a,get,x,1,5,5 a,put,x,1,5,5", false),
    ] {
        let text = format!("client,op,key,value,start,end\n{}\n", rows.replace(' ', "\n"));
        let recorded = formats::read(source(&text), &Options::default()).expect(rows);
        let holds = linearizability::is_linearizable(&recorded.history, 100_000);
        assert_eq!(holds, Some(expected), "{rows}");
    }
}

#[test]
fn a_final_read_follows_the_writes_of_its_client() {
    let text = "client,op,value,start,end,final\na,add,1,1,2,\nb,add,2,1,2,\n\
                a,read,[2],2,3,true\nb,read,\"[1,2]\",2,3,true\n";
    let read = super::workload(text);
    let history = &read.recorded.history;
    let finding = eventual::check(history, &eventual::final_reads(history), &read);
    assert_eq!(super::name(&finding), "stale read");
}
