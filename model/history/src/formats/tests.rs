//! Writes generated histories in every form that the readers accept, and compares the results.

use super::syntax::plain_decimal;
use super::timestamps::parse_date_time;
use super::{Options, Source, read, read_workload, recognise_workload};
use crate::anomaly::Finding;
use crate::history::{History, Moment, Operation, Outcome};
use crate::isolation::{self, Level};
use crate::linearizability::is_linearizable;
use crate::seed::{Draws, Seed};
use crate::spec::object::{Object, Op, Ret, Value};
use crate::{ClientId, RequestId, Time};

/// The time, process, type, operation, key and value of an event.
type Event = (u64, u64, &'static str, &'static str, u64, Option<i64>);

/// A history of two registers with a few wrong answers, and its events.
fn generate(draws: &mut Draws) -> (History<Object>, Vec<Event>) {
    let (mut history, mut events) = (History::<Object>::default(), Vec::new());
    let (mut registers, mut running) = ([None; 2], [None; 3]);
    let as_value = |value: Option<i64>| value.map_or(Value::Nil, Value::Number);
    for time in 0..24 {
        let (process, now) = (draws.below(3), Moment { order: time, time: Time(time) });
        let Some((index, f, key, written)) = running[process as usize].take() else {
            let (key, written) = (draws.below(2), draws.chance(1, 2).then_some(time as i64 % 5));
            let (f, op) = written
                .map_or(("read", Op::Read(key)), |_| ("write", Op::Write(key, as_value(written))));
            running[process as usize] = Some((history.operations.len(), f, key, written));
            let request = RequestId { client: ClientId(process as u32), number: time as u32 };
            history.operations.push(Operation::pending(request, op, now));
            events.push((time, process, "invoke", f, key, written));
            continue;
        };
        let kind = ["ok", "info", "fail"][draws.weighted(&[8, 1, 1])];
        let value = written.or(registers[key as usize].filter(|_| draws.chance(2, 3)));
        registers[key as usize] = value;
        let operation: &mut Operation<Object> = &mut history.operations[index];
        operation.completed = now;
        operation.outcome = match kind {
            "ok" => Outcome::Ok(written.map_or(Ret::Value(as_value(value)), |_| Ret::Done)),
            "fail" => Outcome::Refused,
            _ => Outcome::Unknown,
        };
        events.push((time, process, kind, f, key, value));
    }
    (history, events)
}

/// The text before the events, an event, the text after them, and two spellings of one value.
const FORMS: [[&str; 5]; 14] = [
    ["", r#"{"process": $p, "type": "$t", "f": "$f", "key": $k, "value": $v}"#, "", "$", "$.0"],
    ["[", r#"{"Process":"c$p","Type":"$T","F":":$f","Key":"k$k","Value":$v},"#, "]", "$", "\"$\""],
    [
        "// a\n",
        "{\n \"client\": -1$p,\n \"type\": \"$t\", \"op\": \"$f\",\n \"key\": \"0$k\", \"val\": $v\n}",
        "",
        r#"{"a": $, "b": []}"#,
        r#"{"b":[],"a":$}"#,
    ],
    [
        "",
        r#"{"process":$p,"type":"$t","f":"$f","key":[$k],"value":$v,"time":1.$s}"#,
        "",
        "\"😀$\"",
        r#""\ud83d\ude00$""#,
    ],
    [
        "",
        r#"{"process":$p,"type":"$t","f":"$f","key":$k,"value":$v,"ts":"$s ms"}"#,
        "",
        "$.5",
        "$.50",
    ],
    ["; a\n(", "{:process $p, :type :$t, :f :$f, :value [$k $v], :time 1$s}", ")", "$", "$N"],
    [
        "",
        "#_{:process 9} #a.Op{:process :c$p :type :$T :f :$f :key :k$k :value $v}",
        "",
        "#{$ :a}",
        "#{:a $}",
    ],
    [
        "",
        r#"^:m {:process $p :type :$t :f :$f :key "$k" :value $v :e [\] \" ##NaN 1/2 #"\d" #_ #_ 1 2 #:a{:b #o[0x1f]} #'v]}"#,
        "",
        "1844674407370955161$",
        "1844674407370955161$N",
    ],
    [
        "",
        r#"{:process $p :type :$t :f :$f :key $k :value $v :time #inst "2026-01-01T10:00:$sZ"}"#,
        "",
        "[1 $]",
        "(1 $)",
    ],
    [":nemesis\t:info\t:start\tnil\n", "$p\t:$t\t:$f\t[$k $v]", "", "\"a  $\"", "\"a  $\""],
    ["", "INFO  jepsen.util - $p :$t :$f [$k $v]", "", "$", "$"],
    [
        "Setting up\n",
        "2026-01-01 10:00:$s,000{GMT}\tINFO\t[jepsen worker 1] jepsen.util: $p\t:$t\t:$f\t[$k $v]",
        " {:op {:process 1,\n  :type :ok :f :read}}",
        "$",
        "$",
    ],
    ["process,type,f,key,value\n", "$p,$t,$f,$k,$v", ",,,,", "\"a,\"\"$\"", " \"a,\"\"$\" "],
    ["Run 1\nTime;Client;Type;Op;Key;Value\n", "10:00:$s; c$p ;$T;$f;$k;$v", "", "$", "$.00"],
];

fn write(events: &[Event], [before, template, after, written, found]: [&str; 5]) -> String {
    let nil = if template.contains(":$f") && !template.contains("\":$f") { "nil" } else { "null" };
    let line = |&(time, process, kind, f, key, value): &Event| {
        let spelling = if f == "write" { written } else { found };
        let fields = [
            ("$s", format!("{time:02}")),
            ("$p", process.to_string()),
            ("$t", kind.to_owned()),
            ("$T", kind.to_uppercase()),
            ("$f", f.to_owned()),
            ("$k", key.to_string()),
            ("$v", value.map_or(nil.to_owned(), |value| spelling.replace('$', &value.to_string()))),
        ];
        fields.iter().fold(format!("{template}\n"), |line, (mark, text)| line.replace(mark, text))
    };
    [before, &events.iter().map(line).collect::<String>(), after].concat()
}

fn verdict(bytes: &[u8], piece: u64) -> Result<(Option<bool>, usize), crate::Error> {
    let options = Options { checks_nil_reads: true, ..Options::default() };
    let recorded = read(Source::new(bytes, "f")?.in_pieces_of(piece as usize), &options)?;
    Ok((is_linearizable(&recorded.history, 100_000), recorded.operations))
}

#[test]
fn every_form_of_a_history_gets_its_verdict() {
    let mut passes = 0;
    for case in 0..120 {
        let draws = &mut Seed(29).fork(case).draws();
        let (history, events) = generate(draws);
        let expected = is_linearizable(&history, 100_000);
        passes += u32::from(expected == Some(true));
        for form in FORMS {
            let mut events = events.clone();
            // With timestamps, the logs of the clients may follow each other.
            if form[1].contains("$s") && draws.chance(1, 2) {
                events.sort_by_key(|event| event.1);
            }
            let text = write(&events, form);
            let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let bytes = match draws.below(4) {
                0 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                1 => marked.into_bytes(),
                _ => text.clone().into_bytes(),
            };
            let found = verdict(&bytes, draws.between(1, 300));
            assert_eq!(found, Ok((expected, history.operations.len())), "{case}:\n{text}");
        }
    }
    assert!((20..100).contains(&passes), "{passes}");
}

#[test]
fn whole_operations_may_stand_in_any_order() {
    for case in 0..200 {
        let (history, events) = generate(&mut Seed(30).fork(case).draws());
        let mut text = "f,key,value,start,end,status\n".to_owned();
        for &(start, process, _, f, key, written) in
            events.iter().rev().filter(|event| event.2 == "invoke")
        {
            let answer = events.iter().find(|event| event.0 > start && event.1 == process);
            let value = answer.map_or(written, |answer| answer.5).map(|value| value.to_string());
            let end = answer.map_or(",".to_owned(), |answer| format!("{},{}", answer.0, answer.2));
            text += &format!("{f},{key},{},{start},{end}\n", value.unwrap_or_default());
        }
        let expected = (is_linearizable(&history, 100_000), history.operations.len());
        assert_eq!(verdict(text.as_bytes(), 99), Ok(expected), "{text}");
    }
}

#[test]
fn both_readers_of_transactions_lead_to_the_same_verdict() {
    let mut passes = 0;
    for case in 0..300 {
        let (mut draws, mut text) = (Seed(31).fork(case).draws(), String::new());
        let mut lists = [String::new(), String::new()];
        for element in 0..4 {
            let (seen, changed) = (draws.below(2) as usize, draws.below(2) as usize);
            let found =
                if draws.chance(1, 3) { "nil".to_owned() } else { format!("[{}]", lists[seen]) };
            for (kind, found) in [("invoke", "nil"), ("ok", &found)] {
                text += &format!(
                    "0 :{kind} :txn [[:r :k{seen} {found}] [:append :k{changed} :e{element}]]\n"
                );
            }
            lists[changed] += &format!(" :e{element}");
        }
        let (source, options) =
            (Source::new(text.as_bytes(), "f").expect("text"), Options::default());
        let workload = recognise_workload(&source, &options).expect("transactions");
        let read = read_workload(source.in_pieces_of(40), workload, &options).expect("valid");
        let holds = isolation::check(&read.recorded.history, Level::StrictSerializable, &read)
            == Finding::Holds;
        assert_eq!(verdict(text.as_bytes(), 40), Ok((Some(holds), 4)), "{text}");
        passes += u32::from(holds);
    }
    assert!((50..250).contains(&passes), "{passes}");
}

#[test]
fn no_mutation_of_any_form_makes_a_reader_panic_or_depend_on_its_pieces() {
    for case in 0..3_000 {
        let draws = &mut Seed(32).fork(case).draws();
        let form = FORMS[case as usize % FORMS.len()];
        let mut chars: Vec<char> = write(&generate(draws).1[..3], form).chars().collect();
        for _ in 0..draws.between(1, 3) {
            let [from, to] = [(); 2].map(|()| draws.below(chars.len() as u64) as usize);
            chars[to] = [chars[from], 'é', '\u{a0}', '#', '\\'][draws.weighted(&[6, 1, 1, 1, 1])];
        }
        let text = String::from_iter(chars);
        assert_eq!(
            verdict(text.as_bytes(), draws.between(1, 90)),
            verdict(text.as_bytes(), 9_999),
            "{text}"
        );
    }
}

#[test]
fn transactions_without_times_overlap() {
    assert_eq!(
        verdict(b"r 0 1\nr x a\n=====\nw 0 1\nw x a\n-----\nr 1 nil", 7),
        Ok((Some(true), 3))
    );
    assert_eq!(verdict(b"r 0 1\nr x nil\n=====\nw 0 1\nw x a\n", 7), Ok((Some(false), 2)));
}

#[test]
fn decimals_and_dates_are_exact() {
    for (text, plain) in [("1.50e1M", "15"), ("-0.0", "0"), ("25E-3", "0.025"), ("-1e2", "-100")] {
        assert_eq!(plain_decimal(text).as_deref(), Some(plain));
    }
    for (text, millis) in [
        ("1970-01-01T00:00:00Z", 0),
        ("2024-02-29 23:59:59,5", 1_709_251_199_500),
        ("2024-03-01T05:30:00+05:30", 1_709_251_200_000),
        ("2024-02-29 16:00:00 -0800 PST", 1_709_251_200_000),
    ] {
        assert_eq!(parse_date_time(text), Some(millis * 1_000_000), "{text}");
    }
    assert_eq!(parse_date_time("2023-02-29 10:00:00"), None);
}
