//! Files of facts: their verdicts and explanations, and that no damage to a correct run gives an alarm.

use super::{run_on, unwrapped};
use runs::{Bug, Event, SYSTEMS};
use schism::seed::Seed;
use schism_test_scale::cases;

mod runs;

/// Turns `a term term=1 vote="b"; ...` into JSON lines.
fn lines(facts: &str) -> String {
    let line = |fact: &str| {
        let words = Vec::from_iter(fact.split_whitespace());
        let fields = words[2..].iter().map(|it| format!(",\"{}", it.replacen('=', "\":", 1)));
        let fields: String = fields.collect();
        format!("{{\"node\":\"{}\",\"fact\":\"{}\"{fields}}}\n", words[0], words[1])
    };
    facts.split(';').map(line).collect()
}

/// Each paragraph has facts, options, the exit code and a part of the report.
fn assert_verdicts(table: &str) {
    for row in table.trim().split("\n\n") {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let (code, out) = run_on(&lines(cells[0]), &Vec::from_iter(cells[1].split_whitespace()));
        let is_right = code.to_string() == cells[2] && unwrapped(&out).contains(cells[3]);
        assert!(is_right, "{row}\n{code}: {out}");
    }
}

#[test]
fn contradictions_that_hold_in_any_order_fail_without_further_fields() {
    assert_verdicts(
        r#"
        n2 elected term=3; 7 elected term=3
        | | 1 | n2 and node 7 were both elected leader of term 3: n2 at line 1, node 7 at line 2.

        a chosen slot=9000000000 value=1 group="g"; b chosen slot=9000000000 value=2 group="g"
        | | 1 | group g: two values chosen for slot 9000000000

        a chosen slot=1 value=1 group="g"; b chosen slot=1 value=2 group="h"
        | | 0 | Checked: one entry at one index.

        a owns token=4 seq=90; b owns token=4 seq=7 | | 1 | two owners of token 4

        a quorums voters=["a","b","c"] elect=1 commit=2 | | 1 | 1 of a, b and c elect and 2 commit

        a appended index=70 term=2 digest=1; b appended index=70 term=2 digest=2
        | | 1 | at index 70

        a term term=1 vote=8; a term term=2; a term term=1 vote=9; b name name=8; c name name=9
        | | 1 | a voted for b in term 1 at line 1 and voted for c in the same term at line 3.

        a term term=1 vote="n2"; b term term=1; a elected term=1 | | 0 | facts that name `n2`
        "#,
    );
}

#[test]
fn a_contradiction_that_depends_on_the_order_needs_evidence_of_it() {
    assert_verdicts(
        r#"
        a term term=2; a term term=1 | | 3 | Number the lines in the field `seq`, or pass --line-order

        a term term=2; a term term=1 | --line-order | 1 | in term 2 at line 1 and was in term 1 at line 2

        a term term=2 time_us=5; a term term=1 time_us=6 | | 1 | a went back to an older term

        a term term=2 time_us=5; a term term=1 time_us=5 | | 3 | Suspected: a went back

        a term term=2 time_us=6; a term term=1 time_us=5 | | 3 | line 2 is older than an earlier one

        a term term=2 seq=1 life=1; a term term=1 seq=1 life=2 | | 1 | at line 1, restarted, and

        a term term=2 seq=1 life=2; a term term=1 seq=1 life=1 | | 3 | the `seq` of line 2 shows

        a committed index=9 seq=1; a committed index=4 seq=2 | | 3 | Add the field `life`.

        a committed index=9 seq=1 life=0; a committed index=4 seq=2 life=0
        | | 1 | the commit index 4 at line 2, after 9.

        s promised epoch=2 seq=71; s accepted slot=5000000 epoch=1 value=1 seq=72
        | --protocol lease | 1 | s accepted a write with an old token

        s accepted slot=1 epoch=2 value=1 seq=71; s accepted slot=2 epoch=1 value=1 seq=72
        | --protocol lease | 3 | the file begins only at `seq` 71

        a exact time_us=1; b exact time_us=1; a owns until_us=9000 time_us=2; b owns until_us=20000 time_us=3000
        | --line-order | 1 | b became the owner at line 4, until after the last line

        a exact time_us=1; b exact time_us=1; a owns token=5 until_us=9000 time_us=2; b owns token=3 until_us=90000 time_us=50000
        | --line-order | 1 | b relies on a lease that a later one has replaced

        s accepted slot=1 epoch=2; s accepted slot=2 epoch=1 | --line-order --protocol lease | 1 | with an old token

        s accepted slot=1 epoch=2 value=1; t accepted slot=1 epoch=2 value=2 | --protocol lease | 0 | an old token

        s accepted slot=1 epoch=2 value=1; t accepted slot=1 epoch=2 value=2 | | 1 | two values for slot 1

        a exact; a applied index=2; a applied index=1 | --line-order --protocol paxos | 1 | a applied out of order

        a exact; a quorums voters="a,b,c"; a quorums voters="a,d,e"; b exact; c exact; d exact; e exact
        | --line-order --protocol paxos | 1 | no configuration limits the new voters to later slots

        a exact; a quorums voters="a,b,c"; a configured index=4 voters="a,d,e"; a quorums voters="a,d,e"; b exact; c exact;
        d exact; e exact | --line-order --protocol paxos | 0 | quorums intersect

        a term term=1; b term term=1; a elected; b elected | --line-order --protocol chain | 1 | two leaders in term 1

        a term term=1; b term term=1; a elected; b elected | --protocol chain | 0 | the facts `elected`

        a exact; a owns token=1 until_us=9000 time_us=2 | --line-order | 0 | Not checked: the ends of leases

        a elected term=1; a configured index=0 voters="x,y" | | 0 | facts that name `x`

        a protocol name="raft"; b protocol name="chain" | | 2 | an earlier line has declared `raft`

        a exact time_us=1; b exact time_us=1; a owns until_us=9000 time_us=2; b owns until_us=20000 time_us=9000
        | --line-order | 0 | Checked: one owner at a time.
        "#,
    );
}

#[test]
fn a_file_without_a_verdict_says_why() {
    assert_verdicts(
        r#"
        a started; a owns token=1 level="info" | | 3 | not enough to check any rule. Not checked: the facts `owns`, `started`

        a elected term=1; a elected term=2 } | | 3 | line 2 is no complete JSON object

        a elected term=1; a term term="x" | | 2 | standard input:2: `term` must be a whole number

        a elected term=1 seq=0 | | 2 | `seq` must count from 1

        s accepted slot=1 epoch=34 value=1; s accepted slot=2 epoch=33 value=1; a owns token=34
        | --line-order | 3 | Declare yours: add, for example, `--protocol lease`.

        a elected term=1 | --witness | 2 | do not apply to a file of facts

        a applied index=1 term=1 digest=5; b applied index=1 term=2 digest=5
        | | 3 | Declare yours: add, for example, `--protocol raft`.

        a applied index=1 term=1 digest=5; b applied index=1 term=2 digest=5; b protocol name="paxos"
        | | 0 | keeps the reference model, 3 facts
        "#,
    );
    let long = lines(&vec!["a elected term=1"; 4_000].join(";"));
    let (code, out) = run_on(&long, &["--memory", "1"]);
    assert!(code == 3 && unwrapped(&out).contains("line 3276 need a larger --memory"), "{out}");
}

#[test]
fn a_step_that_only_raft_forbids_needs_a_declaration() {
    let facts = r#"a exact; a booted applied=50 last=50; a appended index=51 term=1
        ; b exact; b booted applied=50 last=50; b appended index=51 term=1; b appended index=52 term=1
        ; a term term=2 vote="a"; b term term=2 vote="a"; a term term=3"#;
    assert_verdicts(&format!(
        "{facts} | --line-order --protocol raft | 1 | At line 9, b voted for a in term 2, although the \
         candidate's log ends at index 51 of term 1 and its own ends at index 52 of term 1.\n\n\
         {facts} | --line-order | 3 | `--protocol raft`\n\n\
         {facts} | --protocol raft | 3 | pass --line-order\n\n\
         {facts} | --line-order --protocol zab | 0 | keeps"
    ));
}

/// The fields that say where a line belongs.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Style {
    Bare,
    Timed,
    FileNumbers,
    ProcessNumbers,
}

const STYLES: [Style; 4] = [Style::Bare, Style::Timed, Style::FileNumbers, Style::ProcessNumbers];

/// Each line with its node.
fn write(events: &[Event], style: Style) -> Vec<(usize, String)> {
    let line = |(number, event): (u64, &Event)| {
        let Event { node, life, seq, time_us, fields } = event;
        let position = match style {
            Style::Bare => String::new(),
            Style::Timed => format!(r#""life":{life},"time_us":{time_us},"#),
            Style::FileNumbers => format!(r#""seq":{number},"time_us":{time_us},"#),
            Style::ProcessNumbers => format!(r#""life":{life},"seq":{seq},"#),
        };
        (*node, format!("{{\"node\":\"s{node}\",{position}{fields}}}\n"))
    };
    (1..).zip(events).map(line).collect()
}

fn judge(lines: &[(usize, String)], options: &[&str]) -> (u8, String) {
    run_on(&String::from_iter(lines.iter().map(|(_, text)| text.as_str())), options)
}

fn damage(lines: &mut Vec<(usize, String)>, seed: Seed) {
    let draw = |name: u64, limit: usize| (seed.fork(name).0 % limit as u64) as usize;
    let (one, other) = (draw(1, lines.len()), draw(2, lines.len()));
    let (low, high) = (one.min(other), one.max(other));
    match draw(0, 8) {
        0 => _ = lines.drain(..low),
        1 => lines.truncate(high + 1),
        2 => _ = lines.drain(low..high),
        3 => lines[low..high].sort_by_key(|line| seed.fork_by_hash(line).0),
        4 => lines.retain(|line| !seed.fork_by_hash(line).0.is_multiple_of(10)),
        5 => _ = lines.splice(one..one, lines[low..high].to_vec()),
        6 => lines.rotate_left(one),
        _ => lines.sort_by_key(|(node, _)| seed.fork(*node as u64).0),
    }
}

#[test]
fn a_correct_run_passes_and_no_damage_makes_it_fail() {
    for (seed, (protocol, system)) in
        (0..cases(40)).flat_map(|seed| SYSTEMS.map(|it| (Seed(seed), it)))
    {
        let events = system(seed, 40, Bug::None);
        let declared = ["--protocol", protocol];
        for (number, style) in (0..).zip(STYLES) {
            let mut lines = write(&events, style);
            let (code, out) = judge(&lines, &declared);
            assert_eq!(code, 0, "{protocol} {seed:?} {style:?}: {out}");
            for round in 0..3 {
                damage(&mut lines, seed.fork(number).fork(round));
                let (code, out) = judge(&lines, if round == 1 { &[] } else { &declared });
                assert_ne!(code, 1, "{protocol} {seed:?} {style:?} {round}: {out}");
            }
        }
        let mut lines = write(&events, Style::ProcessNumbers);
        lines.sort_by_key(|(node, _)| *node);
        let (code, out) = judge(&lines, &declared);
        assert_eq!(code, 0, "concatenated {protocol} {seed:?}: {out}");
    }
}

#[test]
fn an_intact_run_with_a_bug_fails() {
    for ((protocol, system), bug) in
        SYSTEMS.into_iter().flat_map(|it| [(it, Bug::Forgets), (it, Bug::SkipsCheck)])
    {
        let events = system(Seed(1), 150, bug);
        let verdict = |style, options: &[&str]| {
            judge(&write(&events, style), &[&["--protocol", protocol], options].concat()).0
        };
        assert_eq!(verdict(Style::FileNumbers, &[]), 1, "{protocol} {bug:?}");
        assert_eq!(verdict(Style::ProcessNumbers, &[]), 1, "{protocol} {bug:?}");
        assert_eq!(verdict(Style::Bare, &["--line-order"]), 1, "{protocol} {bug:?}");
        assert_ne!(verdict(Style::Bare, &[]), 0, "{protocol} {bug:?}");
    }
}

#[test]
#[ignore = "takes a minute"]
fn soak_a_million_facts_pass_within_the_default_memory() {
    for (protocol, system) in SYSTEMS {
        let events = system(Seed(1), 1_500_000, Bug::None);
        let lines = write(&events[..1_000_000], Style::FileNumbers);
        let (code, out) = judge(&lines, &["--protocol", protocol]);
        assert!(code == 0 && out.contains("1,000,000 facts"), "{out}");
    }
}
