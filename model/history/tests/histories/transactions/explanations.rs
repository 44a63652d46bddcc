//! Checks an explanation against the history alone, without the checker's graphs.

use super::{Txn, accesses, is_ok, named, reads, written};
use schism_history::anomaly::{Anomaly, Edge, Finding, Indices};
use schism_history::history::{History, Operation, Outcome};
use schism_history::internal::testing::at;
use schism_history::isolation::{Isolation, Step, Survey};
use schism_history::spec::workload::{Access, AnyWorkload, Op, Ret};
use schism_history::{ClientId, RequestId};

/// The weakest level that forbids an anomaly.
pub(super) fn weakest_level(name: &str) -> Isolation {
    let (prefix, name) = match (name.strip_suffix("-process"), name.strip_suffix("-realtime")) {
        (Some(name), _) => ("strong-session-", name),
        (_, Some(name)) => ("strong-", name),
        _ => ("", name),
    };
    let level = match name {
        "garbage read" | "duplicate read" => "read-uncommitted",
        // Read uncommitted allows a G0 through a transaction without an answer.
        "G0" | "incompatible order" | "G1a" | "G1b" | "G1c" | "internal" => "read-committed",
        "fractured read" | "session violation" => "read-atomic",
        "causality violation" => "causal",
        "real-time violation" => "strong-causal",
        "lost update" | "G-single" | "G-nonadjacent" => "snapshot-isolation",
        "G2-item" => "serializable",
        _ => panic!("unknown anomaly {name}"),
    };
    named(&format!("{prefix}{level}"))
}

/// The listed steps alone. Each value that they read from elsewhere is written by a transaction
/// without an answer, which may take effect at any time. Read uncommitted ignores such transactions,
/// so there an acknowledged write stays acknowledged.
fn listed_alone(
    all: &[Txn],
    level: Isolation,
    anomaly: &Anomaly,
    steps: &[Step],
) -> History<AnyWorkload> {
    let mut indices = anomaly.operations.clone();
    indices.sort_unstable();
    let cut = |&index: &usize| {
        let positions = steps.iter().filter(|step| step.operation == index).map(|s| s.position);
        let positions: Vec<usize> = positions.collect();
        let mut txn = all[index].clone();
        if is_ok(&txn) {
            let kept = reads(&all[index]).into_iter().filter(|read| positions.contains(&read.0));
            txn.outcome = Outcome::Ok(Ret::Reads(kept.map(|read| read.2.clone()).collect()));
        }
        txn.op = Op::Txn(positions.iter().map(|at| accesses(&all[index])[*at]).collect());
        txn
    };
    let listed: Vec<Txn> = indices.iter().map(cut).collect();
    let seen: Vec<_> = listed.iter().flat_map(reads).collect();
    let is_needed = |access: &&Access| {
        written(**access)
            .is_some_and(|(key, value)| seen.iter().any(|r| r.1 == key && r.2.contains(&value)))
            && !listed.iter().any(|txn| accesses(txn).contains(access))
    };
    let sources = (1_000..).zip(all.iter().flat_map(accesses).filter(is_needed));
    let source = |(client, access): (u32, &Access)| {
        let request = RequestId { client: ClientId(client), number: 0 };
        let is_acknowledged = !level.implies(named("read-committed"))
            && all.iter().any(|txn| is_ok(txn) && accesses(txn).contains(access));
        Operation {
            step: all[0].step,
            outcome: if is_acknowledged { Outcome::Ok(Ret::Done) } else { Outcome::Unknown },
            completed: at(1 << 30),
            ..Operation::pending(request, Op::Txn(vec![*access]), at(0))
        }
    };
    History { operations: sources.map(source).chain(listed.iter().cloned()).collect() }
}

struct Listed<'a> {
    all: &'a [Txn],
    steps: &'a [Step],
    text: String,
}

impl Listed<'_> {
    fn writes(&self, txn: usize, key: Option<u64>) -> Vec<i64> {
        let own = self.steps.iter().filter(|step| step.operation == txn);
        let writes = own.filter_map(|step| written(accesses(&self.all[txn])[step.position]));
        writes.filter(|write| key.is_none_or(|key| key == write.0)).map(|write| write.1).collect()
    }

    /// The listed reads of a key, each with its result.
    fn reads(&self, key: Option<u64>) -> impl Iterator<Item = (&Step, &Vec<i64>)> {
        self.steps.iter().filter_map(move |step| {
            let mut all = reads(&self.all[step.operation]).into_iter();
            let read = all.find(|r| r.0 == step.position && key.is_none_or(|key| key == r.1))?;
            Some((step, read.2))
        })
    }

    fn is_true(&self, edge: &Edge) -> bool {
        let (from, to) = (&self.all[edge.from], &self.all[edge.to]);
        let (olds, news) = (self.writes(edge.from, edge.key), self.writes(edge.to, edge.key));
        let mut reads = self.reads(edge.key);
        let is_list =
            accesses(to).iter().any(|a| matches!(a, Access::Append(k, _) if Some(*k) == edge.key));
        let is_argued = |old: i64, new: i64| {
            let order =
                format!(" is older than the {new} of T{} in k{}", edge.to, edge.key.unwrap_or(0));
            self.text
                .match_indices(&order)
                .any(|(end, _)| self.text[..end].rsplit(' ').nth(2) == Some(&old.to_string()))
        };
        match edge.kind {
            "real-time" => from.precedes(to),
            "session" => {
                is_ok(from) && from.request.client == to.request.client && edge.from < edge.to
            }
            "wr" => reads.any(|(step, found)| {
                step.operation == edge.to
                    && olds.iter().any(|old| shows(step, *old) && found.contains(old))
            }),
            "rw" => reads.filter(|(step, _)| step.operation == edge.from).any(|(_, found)| {
                let is_replaced =
                    self.reads(edge.key).any(|(s, other)| s.operation == edge.to && other == found);
                news.iter().any(|new| {
                    !found.contains(new)
                        && (is_list || found.is_empty() || is_replaced || is_argued(found[0], *new))
                })
            }),
            "ww" => {
                let mut pairs =
                    olds.iter().flat_map(|old| news.iter().map(move |new| (*old, *new)));
                pairs.any(|(old, new)| {
                    is_argued(old, new)
                        || self.reads(edge.key).any(|read| proves_order(edge, read, old, new))
                })
            }
            _ => false,
        }
    }
}

fn shows(step: &Step, value: i64) -> bool {
    step.text.split([' ', '[', ']']).any(|word| word == value.to_string())
}

/// Whether the sentence of an edge names this read, and the read puts `old` before `new`.
fn proves_order(edge: &Edge, (step, found): (&Step, &Vec<i64>), old: i64, new: i64) -> bool {
    let reader = step.operation;
    if edge.sentence.contains(&format!("because T{reader} depends on T{}", edge.from)) {
        return found[..] == [new];
    }
    let place = |value: i64| found.iter().position(|other| *other == value);
    edge.sentence.contains(&format!("T{reader} read ["))
        && place(old).is_some_and(|first| place(new).is_none_or(|second| first < second))
        && shows(step, old)
        && shows(step, new) == place(new).is_some()
}

/// Adya's name of a cycle, with Elle's suffix.
fn cycle_name(cycle: &[Edge]) -> String {
    let count = |kind: &str| cycle.iter().filter(|edge| edge.kind == kind).count();
    let mut neighbours = cycle.iter().zip(cycle.iter().cycle().skip(1));
    let name = match count("rw") {
        0 if count("wr") == 0 => "G0",
        0 => "G1c",
        1 => "G-single",
        _ if neighbours.any(|(a, b)| (a.kind, b.kind) == ("rw", "rw")) => "G2-item",
        _ => "G-nonadjacent",
    };
    let suffix = match (count("real-time"), count("session")) {
        (0, 0) => "",
        (0, _) => "-process",
        _ => "-realtime",
    };
    format!("{name}{suffix}")
}

/// Panics unless the explanation of a broken level follows from the steps that it lists.
pub(super) fn verify(history: &History<AnyWorkload>, level: Isolation, survey: &Survey) {
    let Finding::Violated(anomaly) = &survey.finding else { panic!("{level}: {survey:?}") };
    let all = &history.operations[..];
    let listed = Listed { all, steps: &survey.steps, text: anomaly.sentences.join(" ") };
    let shown = if all.len() < 20 { all } else { &[] };
    let context = || format!("{level}: {survey:#?} for {shown:#?}");

    let words = listed.text.split([' ', '.', ',', ':']);
    let mut mentioned: Vec<usize> =
        words.filter_map(|w| w.strip_prefix('T')?.parse().ok()).collect();
    mentioned.sort_unstable();
    mentioned.dedup();
    let mut operations = anomaly.operations.clone();
    operations.sort_unstable();
    assert_eq!(mentioned, operations, "{}", context());

    let next = anomaly.cycle.iter().cycle().skip(1);
    for (edge, next) in anomaly.cycle.iter().zip(next) {
        assert!(edge.to == next.from && edge.from != edge.to, "{}", context());
        assert!(listed.is_true(edge), "{edge:?} is not proven; {}", context());
    }
    if !anomaly.cycle.is_empty()
        && anomaly.name.starts_with('G')
        && !listed.text.contains("older than")
    {
        assert_eq!(anomaly.name, cycle_name(&anomaly.cycle), "{}", context());
    }
    let named_level = weakest_level(anomaly.name);
    assert!(!survey.strongest.iter().any(|holds| holds.implies(named_level)), "{}", context());

    if anomaly.headline.contains("(seen as") {
        let last = *anomaly.operations.last().expect("a reader");
        let is_missing = |writer: &usize| {
            let mut found = listed.reads(None).filter(|(step, _)| step.operation == last);
            is_ok(&all[*writer])
                && all[*writer].precedes(&all[last])
                && found.any(|(_, found)| {
                    listed.writes(*writer, None).iter().any(|v| !found.contains(v))
                })
        };
        assert!(anomaly.operations.iter().any(is_missing), "{}", context());
    }
    if !listed.text.contains("through other operations") {
        let alone = listed_alone(all, level, anomaly, &survey.steps);
        for level in [level, named_level] {
            let finding = level.check(&alone, &Indices);
            assert!(
                matches!(finding, Finding::Violated(_)),
                "{alone:#?} keeps {level}; {}",
                context()
            );
        }
    }
}
