//! Names a cycle of dependencies, and describes each of its edges in a sentence.

use super::dependencies::{Cause, Dependencies, Link, Rules};
use super::graph::{Graph, NONE, PathSearch};
use super::versions::{Read, Versions};
use crate::anomaly::{Anomaly, Edge, Names, join_some};
use std::collections::BTreeSet;

/// The result of a read as text. Of a long list, only the end is shown.
pub(super) fn list_text(names: &dyn Names, values: &[i64], is_list: bool) -> String {
    let hidden = values.len().saturating_sub(8);
    let end: Vec<String> = values[hidden..].iter().map(|value| names.value(*value)).collect();
    match &end[..] {
        [] if !is_list => "nothing".to_owned(),
        [value] if !is_list => value.clone(),
        _ => format!("[{}{}]", if hidden > 0 { "..., " } else { "" }, end.join(", ")),
    }
}

/// Explains a graph that has a cycle.
pub(super) fn shortest_cycle(dependencies: &Dependencies<'_>, graph: &Graph) -> Box<Anomaly> {
    let is_free =
        |from, to| dependencies.txn(from).is_none_or(|txn| dependencies.txn(to) == Some(txn));
    let links = dependencies.links(&graph.shortest_cycle(&is_free));
    let versions = dependencies.versions;
    let mut anomaly = describe(versions, classify(dependencies.rules, &links), &links);
    for link in &links {
        if let Cause::Visible(read, _) = link.cause {
            for step in flow_path(dependencies, link.from, read.reader) {
                let sentence = edge(versions, &step).sentence;
                if !anomaly.sentences.contains(&sentence) {
                    anomaly.sentences.insert(anomaly.sentences.len() - links.len() - 1, sentence);
                }
                mention(&mut anomaly, step.to);
            }
        }
    }
    anomaly
}

/// Explains that every order of some pairs of versions has a cycle, by that of the likeliest order.
pub(super) fn no_write_order(
    mut dependencies: Dependencies<'_>,
    pairs: &[(u32, u32)],
) -> Box<Anomaly> {
    let versions = dependencies.versions;
    let graph = dependencies.graph();
    let positions = graph.positions(&dependencies.likely_order(&graph));
    let position = |version: u32| positions[versions.writer(version) as usize];
    let pairs: BTreeSet<(u32, u32)> = pairs
        .iter()
        .map(|&(a, b)| if position(a) < position(b) { (a, b) } else { (b, a) })
        .collect();
    let readers = versions.readers();
    dependencies.inferred =
        pairs.iter().flat_map(|pair| dependencies.order_edges(*pair, readers.of(pair.0))).collect();
    let mut anomaly = shortest_cycle(&dependencies, &dependencies.graph());
    let write = |version: u32| {
        format!("{} ({})", value(versions, version), versions.name(versions.writer(version)))
    };
    let orders = join_some(pairs.iter().map(|&(old, new)| {
        mention(&mut anomaly, versions.writer(old));
        mention(&mut anomaly, versions.writer(new));
        format!("{} before {} in {}", write(old), write(new), key_name(versions, old))
    }));
    anomaly.sentences.push(format!(
        "This cycle puts {orders}. Any other order of these writes also leads to a cycle."
    ));
    anomaly
}

/// Explains a read that returned a version before `visible`.
pub(super) fn missed_write(
    dependencies: &Dependencies<'_>,
    read: Read,
    visible: u32,
) -> Box<Anomaly> {
    let writer = dependencies.versions.writer(visible);
    let mut links = flow_path(dependencies, writer, read.reader);
    links.push(Link { from: read.reader, to: writer, cause: Cause::ReadWrite(read, visible) });
    describe(dependencies.versions, classify(dependencies.rules, &links), &links)
}

pub(super) fn lost_update(versions: &Versions<'_>, [a, b]: [(Read, u32); 2]) -> Box<Anomaly> {
    let links = [(a.0, b.1), (b.0, a.1)].map(|(read, missed)| Link {
        from: read.reader,
        to: versions.writer(missed),
        cause: Cause::ReadWrite(read, missed),
    });
    let mut anomaly = describe(versions, "lost update", &links);
    let key = key_name(versions, a.1);
    anomaly.sentences[2] = format!("Both changed {key} from the same state, and both committed.");
    anomaly
}

/// The reads and sessions through which `to` depends on `from`.
fn flow_path(dependencies: &Dependencies<'_>, from: u32, to: u32) -> Vec<Link> {
    let versions = dependencies.versions;
    let is_direct = |read: &&Read| read.reader == to && versions.writer(read.version) == from;
    if let Some(read) = versions.reads.iter().find(is_direct) {
        return vec![Link { from, to, cause: Cause::WriteRead(*read) }];
    }
    let flow = Dependencies::new(versions, Rules::Flow);
    let path = PathSearch::new(&flow.graph()).find(from, to, NONE, &|_, _| Some(1));
    flow.links(&path.expect("a write is visible only through reads and sessions").1)
}

fn mention(anomaly: &mut Anomaly, txn: u32) {
    if !anomaly.operations.contains(&(txn as usize)) {
        anomaly.operations.insert(0, txn as usize);
    }
}

fn classify(rules: Rules, links: &[Link]) -> &'static str {
    let is_miss = |index: &usize| matches!(links[index % links.len()].cause, Cause::ReadWrite(..));
    let has = |test: fn(Cause) -> bool| links.iter().any(|link| test(link.cause));
    let misses: Vec<usize> = (0..links.len()).filter(is_miss).collect();
    let [plain, process, real_time] = match misses.len() {
        _ if rules == Rules::Atomic => return "fractured read",
        _ if rules == Rules::SessionAtomic => return "session violation",
        _ if rules == Rules::Causal => return "causality violation",
        0 if has(|cause| matches!(cause, Cause::WriteRead(_))) => {
            ["G1c", "G1c-process", "G1c-realtime"]
        }
        0 => ["G0", "G0-process", "G0-realtime"],
        1 => ["G-single", "G-single-process", "G-single-realtime"],
        _ if misses.iter().any(|index| is_miss(&(index + 1))) => {
            ["G2-item", "G2-item-process", "G2-item-realtime"]
        }
        _ => ["G-nonadjacent", "G-nonadjacent-process", "G-nonadjacent-realtime"],
    };
    if has(|cause| cause == Cause::RealTime) {
        real_time
    } else if has(|cause| cause == Cause::Session) {
        process
    } else {
        plain
    }
}

fn rule(name: &str) -> &'static str {
    match name {
        "G0" => "the writes of two transactions have the same order in all keys (Adya 1999)",
        "G1c" | "G1c-process" => "no transaction depends on one that depends on it (Adya 1999)",
        "fractured read" => "a transaction sees all writes of another or none of them",
        "causality violation" => {
            "a transaction follows all that precedes it through reads and sessions"
        }
        "session violation" => "a transaction follows the earlier transactions of its client",
        "lost update" => {
            "of two transactions that read and change one version, at most one commits"
        }
        "G-single" | "G-nonadjacent" => {
            "each transaction reads one snapshot of a single order of commits"
        }
        "G2-item" => "some serial order of the transactions explains every read (Adya 1999)",
        _ => "transactions take effect one at a time, each between its start and its end",
    }
}

fn describe(versions: &Versions<'_>, name: &'static str, links: &[Link]) -> Box<Anomaly> {
    let mut links = links.to_vec();
    // End with a read that missed a write, because reports mark the last operation as wrong.
    let last_miss = links.iter().rposition(|link| matches!(link.cause, Cause::ReadWrite(..)));
    links.rotate_left(last_miss.map_or(0, |index| index + 1));
    let cycle: Vec<Edge> = links.iter().map(|link| edge(versions, link)).collect();
    let conclusion =
        format!("So {} would have to come before itself.", versions.name(links[0].from));
    let mut anomaly =
        Anomaly::new(name, rule(name), conclusion, cycle.iter().map(|e| e.from).collect());
    anomaly.sentences.splice(..0, cycle.iter().map(|edge| edge.sentence.clone()));
    if name == "G-single" && cycle.iter().all(|edge| edge.kind != "wr") {
        "G-single (write after a missed write)".clone_into(&mut anomaly.headline);
    }
    anomaly.cycle = cycle;
    anomaly
}

fn value(versions: &Versions<'_>, version: u32) -> String {
    versions.names.value(versions.all[version as usize].value)
}

fn key_name(versions: &Versions<'_>, version: u32) -> String {
    versions.names.key(versions.key(version).name)
}

fn edge(versions: &Versions<'_>, link: &Link) -> Edge {
    let (from, to) = (versions.name(link.from), versions.name(link.to));
    let value = |version: u32| value(versions, version);
    let verb = |version: u32| if versions.key(version).is_list { "appended" } else { "wrote" };
    let write = |v: u32| format!("{from} {} {} to {}", verb(v), value(v), key_name(versions, v));
    let (kind, version, sentence) = match link.cause {
        Cause::WriteRead(Read { version, .. }) => {
            ("wr", Some(version), format!("{}, and {to} read it.", write(version)))
        }
        Cause::WriteWrite(old, new) => (
            "ww",
            Some(old),
            format!("{}, and {to} {} {} after it.", write(old), verb(new), value(new)),
        ),
        Cause::ReadWrite(Read { version, .. }, new) => {
            let key = key_name(versions, version);
            let read = match versions.key(version).is_list {
                _ if versions.writer(version) == NONE => format!("read the initial state of {key}"),
                true => format!("read {key} up to {}", value(version)),
                false => format!("read {} from {key}", value(version)),
            };
            (
                "rw",
                Some(new),
                format!("{from} {read}, and missed the {} that {to} {}.", value(new), verb(new)),
            )
        }
        Cause::Visible(read, old) => {
            let (reader, new) = (versions.name(read.reader), value(read.version));
            let reason = format!("{reader} depends on {from} and still read {new}");
            ("ww", Some(old), format!("{} before {to} wrote {new}, because {reason}.", write(old)))
        }
        Cause::Session => ("session", None, format!("{from} came before {to} in the same client.")),
        Cause::RealTime => ("real-time", None, format!("{from} ended before {to} began.")),
        Cause::Missed(_) | Cause::Continuation => unreachable!("joined with the edge before it"),
    };
    let key = version.map(|version| versions.key(version).name);
    Edge { from: link.from as usize, to: link.to as usize, kind, key, sentence }
}
