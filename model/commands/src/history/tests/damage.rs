//! Damages a small history of each workload and object, in each format: damage is never a pass.

use super::run_on;
use crate::history::messages::Messaging;
use schism::spec::object::ObjectKind;
use schism_history::formats::Format;
use schism_history::spec::workload::Workload;
use std::collections::BTreeSet;

/// The formats of Jepsen's events, which hold any workload.
const EVENTS: &[Format] = &[Format::Edn, Format::JsonLines, Format::JepsenLog, Format::Csv];

/// Operations are written as `f call -> answer` with JSON values, and are separated by `;`.
struct Subject {
    /// The workloads and objects that it stands for.
    names: &'static [&'static str],
    formats: &'static [Format],
    options: &'static str,
    writes: [&'static str; 2],
    /// The right reads after both writes.
    reads: &'static str,
    /// Wrong reads after both writes: a lost, invented, repeated or reordered value.
    wrong_reads: &'static [&'static str],
    /// The exit code of the right history.
    code: u8,
    /// Whether the reads are wrong if they come before the second write, or if it was refused.
    is_read_back: [bool; 2],
}

const fn subject(
    names: &'static [&'static str],
    writes: [&'static str; 2],
    reads: &'static str,
    wrong_reads: &'static [&'static str],
) -> Subject {
    let (formats, is_read_back) = (EVENTS, [true; 2]);
    Subject { names, formats, options: "", writes, reads, wrong_reads, code: 0, is_read_back }
}

impl Subject {
    const fn with(self, options: &'static str) -> Subject {
        Subject { options, ..self }
    }

    const fn only_in(self, formats: &'static [Format]) -> Subject {
        Subject { formats, ..self }
    }

    const fn without_order(self) -> Subject {
        Subject { is_read_back: [false; 2], ..self }
    }
}

const REGISTER: Subject = subject(
    &["register", "cas"],
    ["write 1", "write 2"],
    "read null -> 2",
    &["read null -> 1", "read null -> 9", "read null -> 2; read null -> 1", "cas [1,3]"],
);
const SET: Subject = subject(
    &["set"],
    ["add 1", "add 2"],
    "read null -> [1,2]",
    &["read null -> [1]", "read null -> [1,2,9]", "read null -> [1,2,2]"],
);
const COUNTER: Subject = subject(
    &["counter"],
    ["add 1", "add 2"],
    "read null -> 3",
    &["read null -> 1", "read null -> 5"],
);
const LISTS: Subject = subject(
    &["list-append"],
    [r#"txn [["append",1,1]]"#, r#"txn [["append",1,2]]"#],
    r#"txn [["r",1,null]] -> [["r",1,[1,2]]]"#,
    &[
        r#"txn [["r",1,null]] -> [["r",1,[1]]]"#,
        r#"txn [["r",1,null]] -> [["r",1,[2,1]]]"#,
        r#"txn [["r",1,null]] -> [["r",1,[1,2,2]]]"#,
        r#"txn [["r",1,null]] -> [["r",1,[1,2,9]]]"#,
    ],
);
const KAFKA: Subject = subject(
    &["kafka"],
    [
        r#"send [["send",1,7]] -> [["send",1,[0,7]]]"#,
        r#"send [["send",1,8]] -> [["send",1,[1,8]]]"#,
    ],
    r#"poll [["poll"]] -> [["poll",{"1":[[0,7],[1,8]]}]]"#,
    &[
        r#"poll [["poll"]] -> [["poll",{"1":[[1,8]]}]]"#,
        r#"poll [["poll"]] -> [["poll",{"1":[[1,8],[0,7]]}]]"#,
        r#"poll [["poll"]] -> [["poll",{"1":[[0,7],[1,8],[2,8]]}]]"#,
        r#"poll [["poll"]] -> [["poll",{"1":[[0,7],[1,8],[2,9]]}]]"#,
    ],
);

const SUBJECTS: &[Subject] = &[
    REGISTER,
    Subject {
        wrong_reads: &["read null -> 1", "read null -> 9"],
        ..REGISTER.with("--consistency session")
    },
    REGISTER.with("--consistency sequential"),
    SET,
    SET.with("--workload set"),
    SET.with("--stale-reads"),
    COUNTER,
    COUNTER.with("--workload counter"),
    LISTS,
    LISTS.with("--isolation strong-session-snapshot-isolation"),
    LISTS.with("--isolation causal"),
    KAFKA,
    // The isolation of Kafka's transactions is not checked, so they never pass.
    Subject {
        names: &["kafka transactions"],
        writes: [
            r#"txn [["send",1,7]] -> [["send",1,[0,7]]]"#,
            r#"txn [["poll"],["send",1,8]] -> [["poll"],["send",1,[1,8]]]"#,
        ],
        reads: r#"txn [["poll"],["poll"]] -> [["poll",{"1":[[0,7]]}],["poll",{"1":[[1,8]]}]]"#,
        wrong_reads: &[
            r#"txn [["poll"],["poll"]] -> [["poll",{"1":[[1,8]]}],["poll"]]"#,
            r#"txn [["poll"],["poll"]] -> [["poll",{"1":[[0,7],[1,8]]}],["poll",{"1":[[1,8]]}]]"#,
            r#"txn [["poll"],["send",1,9]] -> [["poll",{"1":[[0,7],[1,8],[2,9]]}],["send",1,[2,9]]]"#,
        ],
        code: 3,
        ..KAFKA
    },
    Subject {
        names: &["broadcast"],
        writes: ["broadcast 1", "broadcast 2"],
        wrong_reads: &["read null -> [1]", "read null -> [1,2,9]"],
        ..SET
    },
    subject(
        &["rw-register", "multi-register"],
        [r#"txn [["w",1,1],["w",2,1]]"#, r#"txn [["w",1,2],["w",2,2]]"#],
        r#"txn [["r",1,2],["r",2,2]]"#,
        &[r#"txn [["r",1,1],["r",2,1]]"#, r#"txn [["r",1,2],["r",2,1]]"#, r#"txn [["r",1,9]]"#],
    ),
    subject(
        &["long-fork"],
        [r#"write [["w",1,1]]"#, r#"write [["w",2,1]]"#],
        r#"read [["r",1,1],["r",2,1]]"#,
        &[r#"read [["r",1,1],["r",2,null]]; read [["r",1,null],["r",2,1]]"#],
    )
    .without_order(),
    subject(
        &["bank"],
        [r#"read null -> {"0":5,"1":5}"#, r#"transfer {"from":0,"to":1,"amount":2}"#],
        r#"read null -> {"0":3,"1":7}"#,
        &[r#"read null -> {"0":3,"1":5}"#, r#"read null -> {"0":-1,"1":11}"#],
    )
    .without_order(),
    subject(
        &["unique-ids"],
        ["generate null -> 1", "generate null -> 2"],
        "generate null -> 3",
        &["generate null -> 1"],
    )
    .without_order(),
    subject(
        &["queue"],
        ["enqueue 1", "enqueue 2"],
        "dequeue null -> 1; dequeue null -> 2",
        &["dequeue null -> 2", "dequeue null -> 9", "dequeue null -> 1; dequeue null -> 1"],
    ),
    subject(
        &["queue"],
        ["enqueue 1", "enqueue 2"],
        "drain null -> [1,2]",
        &["drain null -> [1]", "drain null -> [1,2,9]", "drain null -> [1,2,2]"],
    ),
    subject(
        &["stack"],
        ["push 1", "push 2"],
        "pop null -> 2; pop null -> 1; pop null",
        &["pop null -> 1", "pop null -> 9", "pop null", "pop null -> 2; pop null -> 2"],
    ),
    subject(
        &["priority-queue"],
        ["offer 2", "offer 1"],
        "poll null -> 1; poll null -> 2",
        &["poll null -> 2", "poll null -> 0", "poll null -> 1; poll null -> 1"],
    ),
    subject(
        &["log"],
        ["publish 7 -> 0", "publish 8 -> 1"],
        "fetch 1 -> 8",
        &["fetch 1 -> 7", "fetch 1 -> null", "fetch 2 -> 8", "publish 9 -> 1"],
    )
    .only_in(&[Format::Edn, Format::JsonLines, Format::JepsenLog]),
    subject(&["lock"], ["acquire null", "release null"], "acquire null", &["release null"]),
    subject(&["semaphore"], ["acquire 1", "release 1"], "acquire 1", &["acquire 1; acquire 1"])
        .with("--spec semaphore --init 1"),
    subject(
        &["etcd"],
        [r#"put ["a","1"] -> [2,null]"#, r#"put ["a","2"] -> [3,null]"#],
        r#"range ["a"] -> [3,[1,[["a","2",3]]]]"#,
        &[r#"range ["a"] -> [2,[1,[["a","1",2]]]]"#, r#"range ["a"] -> [3,[1,[["a","9",3]]]]"#],
    )
    .with("--spec etcd"),
    subject(&[], [r#"put "a""#, r#"append "b""#], r#"get null -> "ab""#, &[r#"get null -> "a""#])
        .only_in(&[Format::PorcupineKv]),
    subject(&[], ["w 1", "w 2"], "r 0 -> 2", &["r 0 -> 1", "r 0 -> 9"]).only_in(&[Format::Hist]),
    subject(&[], ["push 1", "push 2"], "pop 2; pop 1", &["pop 1", "pop 9", "pop 2; pop 2"])
        .only_in(&[Format::Rows]),
    subject(&[], ["w 1", "w 2"], "r 2", &["r 1", "r 9", "r 2; r 1"])
        .only_in(&[Format::Awdit, Format::Plume]),
];

/// The type of the answer, and the operation.
type Step = (&'static str, &'static str);

fn steps(kind: &'static str, operations: &[&'static str]) -> Vec<Step> {
    operations.iter().flat_map(|text| text.split("; ")).map(|step| (kind, step)).collect()
}

/// The lines of an operation that takes the time from `start` to `end`.
fn lines(format: Format, client: u32, (kind, step): Step, [start, end]: [usize; 2]) -> String {
    let (f, values) = step.split_once(' ').expect("a name and a value");
    let (call, answer) = values.split_once(" -> ").unwrap_or((values, values));
    let answer = if kind == "ok" { answer } else { call };
    let edn = |json: &str| json.replace(':', " ").replace("null", "nil");
    let events = |line: &dyn Fn(&str, &str) -> String| line("invoke", call) + &line(kind, answer);
    match format {
        Format::Edn | Format::PorcupineKv => events(&|kind, value| {
            format!("{{:process {client} :type :{kind} :f :{f} :value {}}}\n", edn(value))
        }),
        Format::JsonLines => events(&|kind, value| {
            format!(
                "{{\"process\":{client},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n"
            )
        }),
        Format::JepsenLog => {
            events(&|kind, value| format!("{client} :{kind} :{f} {}\n", edn(value)))
        }
        Format::Csv => {
            let [call, answer] = [call, answer].map(|value| value.replace('"', "\"\""));
            format!("{client},{kind},{f},\"{call}\",\"{answer}\",{start},{end}\n")
        }
        Format::Hist => format!("I 0 {start} {f} 0 {call} 0\nR 0 {start} {answer}\n"),
        Format::Rows => format!("{step} {start} {end}\n"),
        Format::Awdit => format!("{f} 1 {call}\n-----\n"),
        Format::Plume => format!("{f}(1,{call},0,{start})\n"),
        _ => panic!("no lines for {format}"),
    }
}

/// The files of a history. In a table, it also gets a coarse clock, and another client whose refused
/// writes have the same times.
fn files(subject: &Subject, format: Format, steps: &[Step]) -> Vec<String> {
    let refused = subject.writes[usize::from(subject.writes[0].starts_with("read"))];
    let file = |clients: u32, times: fn(usize) -> [usize; 2]| {
        let header =
            if format == Format::Csv { "client,type,f,value,result,start,end\n" } else { "" };
        let all = steps.iter().enumerate().flat_map(|(index, step)| {
            let own = (0..clients).zip([*step, ("fail", refused)]);
            own.map(move |(client, step)| lines(format, client, step, times(index)))
        });
        header.to_owned() + &all.collect::<String>()
    };
    let mut files = vec![file(1, |index| [2 * index, 2 * index + 1])];
    for clients in (1..=2).filter(|_| format == Format::Csv) {
        files.extend([file(clients, |index| [index, index + 1]), file(clients, |_| [5, 5])]);
    }
    files
}

/// Each history of a subject with its exit code.
fn histories(subject: &Subject, format: Format) -> Vec<(Vec<Step>, u8)> {
    let Subject { writes: [first, second], reads, .. } = *subject;
    let mut histories = vec![(steps("ok", &[first, second, reads]), subject.code)];
    histories.extend(subject.wrong_reads.iter().map(|it| (steps("ok", &[first, second, it]), 1)));
    if subject.is_read_back[0] {
        histories.push((steps("ok", &[first, reads, second]), 1));
    }
    if !matches!(format, Format::Hist | Format::Rows | Format::Awdit | Format::Plume) {
        if subject.is_read_back[1] {
            let refused = [steps("ok", &[first]), steps("fail", &[second]), steps("ok", &[reads])];
            histories.push((refused.concat(), 1));
        }
        histories.push((steps("info", &[first, second]), 3));
    }
    histories
}

#[test]
#[ignore = "needs some seconds"]
fn damage_is_found_in_each_workload_and_format() {
    let mut wrong = Vec::new();
    for (subject, &format) in SUBJECTS.iter().flat_map(|it| it.formats.iter().map(move |f| (it, f)))
    {
        let options = format!("--format {format} {}", subject.options);
        for (steps, expected) in histories(subject, format) {
            for text in files(subject, format, &steps) {
                let (code, report) = run_on(&text, &Vec::from_iter(options.split_whitespace()));
                wrong.extend((code != expected).then(|| format!("{options}\n{text}{report}")));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The names that the error about an unknown one offers.
fn offered<T: std::str::FromStr<Err = String>>() -> Vec<String> {
    let error = "?".parse::<T>().err().expect("an unknown name");
    let words = error.split([' ', ',', '`', ':']).filter(|word| word.parse::<T>().is_ok());
    words.map(str::to_owned).collect()
}

#[test]
fn no_workload_object_or_format_lacks_a_subject() {
    let names: BTreeSet<&str> = SUBJECTS.iter().flat_map(|it| it.names).copied().collect();
    let kinds = offered::<ObjectKind>().into_iter();
    let kinds = kinds.map(|name| name.parse::<ObjectKind>().expect("a kind").to_string());
    let mut wanted: BTreeSet<String> = kinds.collect();
    wanted.extend(Workload::ALL.map(|workload| workload.name().to_owned()));
    wanted.extend(Messaging::ALL.map(|workload| workload.name().to_owned()));
    wanted.insert("kafka transactions".to_owned());
    assert_eq!(names, wanted.iter().map(String::as_str).collect());
    let formats = SUBJECTS.iter().flat_map(|it| it.formats).map(Format::to_string);
    assert_eq!(formats.collect::<BTreeSet<_>>(), offered::<Format>().into_iter().collect());
}
