//! Compares the checker with definitions that use no graph: they execute the transactions of a small
//! history in every order, for every choice of those with an unknown outcome.

use super::explanations::{verify, weakest_level};
use super::{Txn, accesses, cases, is_ok, named, reads, survey};
use schism_history::anomaly::{Finding, Indices};
use schism_history::history::{History, Operation, Outcome};
use schism_history::internal::testing::at;
use schism_history::isolation::{Isolation, Level, Order, report};
use schism_history::spec::workload::{Access, AnyWorkload, Op, Ret, State};
use schism_history::{ClientId, RequestId, Seed, Spec};

const ORDERS: [Order; 3] = [Order::Any, Order::Sessions, Order::RealTime];

/// For two positions in an order of commits, whether the first must precede the second.
type Relation = [[bool; 8]; 8];

fn writes(txn: &Txn, key: u64) -> bool {
    accesses(txn).iter().any(|access| !access.is_read() && access.key() == key)
}

/// The content of a key after these transactions and accesses.
fn content(before: &[&Txn], own: &[Access], key: u64) -> Vec<i64> {
    let mut content = vec![];
    for access in before.iter().flat_map(|txn| accesses(txn)).chain(own) {
        match *access {
            Access::Write(k, value) if k == key => content = vec![value],
            Access::Append(k, value) if k == key => content.push(value),
            _ => {}
        }
    }
    content
}

fn is_read_uncommitted(order: &[&Txn]) -> bool {
    order.iter().all(|txn| {
        let is_own = |key, value: i64| accesses(txn).contains(&Access::Append(key, value));
        let is_list = |key| {
            order
                .iter()
                .flat_map(|t| accesses(t))
                .any(|a| matches!(a, Access::Append(k, _) if *k == key))
        };
        is_ok(txn)
            && reads(txn).into_iter().filter(|read| is_list(read.1)).all(|(_, key, answer)| {
                let all = content(order, &[], key);
                let mut seen: Vec<i64> =
                    answer.iter().copied().filter(|v| all.contains(v)).collect();
                while seen.pop_if(|value| is_own(key, *value)).is_some() {}
                all.starts_with(&seen)
            })
    })
}

fn pairs(count: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..count).flat_map(move |a| (0..count).map(move |b| (a, b)))
}

fn relation(count: usize, holds: impl Fn(usize, usize) -> bool) -> Relation {
    let mut relation = Relation::default();
    pairs(count).for_each(|(a, b)| relation[a][b] = holds(a, b));
    relation
}

fn closure(count: usize, mut relation: Relation) -> Relation {
    for via in 0..count {
        pairs(count).for_each(|(a, b)| relation[a][b] |= relation[a][via] && relation[via][b]);
    }
    relation
}

/// The relation that each of [`ORDERS`] demands.
fn demands(order: &[&Txn], has_real_time: bool) -> [Relation; 3] {
    let sessions = relation(order.len(), |a, b| {
        let (first, second) = (order[a].request, order[b].request);
        is_ok(order[a])
            && first.client == second.client
            && if has_real_time { order[a].precedes(order[b]) } else { first < second }
    });
    let times = relation(order.len(), |a, b| order[a].precedes(order[b]));
    [Relation::default(), sessions, if has_real_time { times } else { sessions }]
}

/// Adds the levels that this order of commits satisfies.
fn add_levels(
    order: &[&Txn],
    has_real_time: bool,
    add: &mut dyn FnMut(Level, Order),
) -> Option<()> {
    let count = order.len();
    let demands = demands(order, has_real_time);
    let is_forward = |relation: &Relation| pairs(count).all(|(a, b)| a < b || !relation[a][b]);
    let kept = || ORDERS.into_iter().zip(&demands).filter(|(_, demand)| is_forward(demand));
    if is_read_uncommitted(order) {
        kept().for_each(|(kind, _)| add(Level::ReadUncommitted, kind));
    }
    let all = || 0..order.len();
    let explains = |t: usize, state: usize, (position, key, answer): (usize, u64, &Vec<i64>)| {
        content(&order[..state], &accesses(order[t])[..position], key) == *answer
    };
    // Each read of another's write as reader, key and the first state that explains it.
    let mut sources = vec![];
    let mut flow = Relation::default();
    for t in all() {
        for read in reads(order[t]) {
            let state = (0..=t).find(|state| explains(t, *state, read))?;
            if !accesses(order[t])[..read.0]
                .iter()
                .any(|a| matches!(a, Access::Write(k, _) if *k == read.1))
            {
                sources.push((t, read.1, state));
            }
            state.checked_sub(1).into_iter().for_each(|writer| flow[writer][t] = true);
        }
    }
    let with_flow = |demand: &Relation| relation(count, |a, b| flow[a][b] || demand[a][b]);
    let causes = closure(count, with_flow(&demands[1]));
    if all().any(|t| causes[t][t]) {
        return None;
    }
    let sees = |visible: Relation| {
        sources
            .iter()
            .all(|&(t, key, state)| (state..t).all(|w| !(visible[w][t] && writes(order[w], key))))
    };
    let is_snapshot = |t: usize, state: usize| {
        reads(order[t]).into_iter().all(|read| explains(t, state, read))
            && (state..t)
                .all(|w| (0..3).all(|key| !(writes(order[w], key) && writes(order[t], key))))
    };
    for (kind, demand) in kept() {
        let earliest = |t: usize| (0..t).rfind(|a| demand[*a][t]).map_or(0, |a| a + 1);
        let serial = all().all(|t| is_snapshot(t, t));
        let levels = [
            (Level::ReadCommitted, true),
            (Level::ReadAtomic, kind != Order::Any && sees(with_flow(demand))),
            (Level::Causal, kind != Order::Any && sees(closure(count, with_flow(demand)))),
            (Level::SnapshotIsolation, all().all(|t| (earliest(t)..=t).any(|s| is_snapshot(t, s)))),
            (Level::RepeatableRead, serial),
            (Level::Serializable, serial),
        ];
        levels.into_iter().filter(|(_, holds)| *holds).for_each(|(level, _)| add(level, kind));
    }
    Some(())
}

/// The levels that a history keeps by their definitions.
fn kept_levels(history: &History<AnyWorkload>, has_real_time: bool) -> Vec<Isolation> {
    let mut answers = history.operations.iter().flat_map(reads).map(|read| read.2);
    let mut kept = Vec::new();
    if answers.all(|list| (0..list.len()).all(|i| !list[..i].contains(&list[i]))) {
        each_order(&mut vec![], &history.operations, &mut |order| {
            add_levels(order, has_real_time, &mut |level, order| {
                let level = Isolation::new(level, order);
                kept.extend((!kept.contains(&level)).then_some(level));
            });
        });
    }
    kept
}

fn each_order<'a>(order: &mut Vec<&'a Txn>, rest: &'a [Txn], visit: &mut dyn FnMut(&[&Txn])) {
    let [next, rest @ ..] = rest else { return visit(order) };
    if !is_ok(next) {
        each_order(order, rest, visit);
    }
    for position in (0..=order.len()).filter(|_| next.outcome != Outcome::Refused) {
        order.insert(position, next);
        each_order(order, rest, visit);
        order.remove(position);
    }
}

/// Transactions read the effects of a prefix or of a random subset of the others.
/// Registers get at most `values` distinct values.
fn random_history(seed: u64, size: u64, has_real_time: bool, values: i64) -> History<AnyWorkload> {
    let mut draws = Seed(seed).draws();
    let (keys, lists, disorder) = (draws.between(2, 3), draws.below(3).pow(2), draws.below(5));
    let (mut txns, mut free, mut value) = (Vec::<Txn>::new(), [0; 3], 0);
    for number in 0..draws.between(3, size) {
        let accesses = (0..draws.between(1, 3)).map(|_| {
            value += 1;
            match draws.below(keys) {
                key if draws.chance(1, 2) => Access::Read(key),
                key if key < lists => Access::Append(key, value),
                key => Access::Write(key, value % values),
            }
        });
        let op = Op::Txn(accesses.collect());
        let client = draws.below(3) as usize;
        let start = free[client] + draws.between(1, 3);
        free[client] = start + draws.between(1, 5);
        let (start, end) = if has_real_time { (start, free[client]) } else { (start, 100) };
        // In some histories, the transactions of a client overlap.
        let client = if seed % 4 == 1 { client / 2 } else { client };
        let request = RequestId { client: ClientId(client as u32), number: number as u32 };
        let step = has_real_time.then_some(number as usize);
        txns.push(Operation {
            step,
            completed: at(end),
            ..Operation::pending(request, op, at(start))
        });
    }
    for index in 0..txns.len() {
        let mut answers = vec![];
        let mut state = State::new();
        for (position, access) in accesses(&txns[index]).iter().enumerate() {
            if position == 0 || disorder >= 3 {
                state.clear();
                let end = if disorder == 4 {
                    txns.len()
                } else {
                    index - draws.below(3).min(index as u64) as usize
                };
                let shift = if disorder == 4 { draws.below(3) as usize } else { 0 };
                for other in (0..end).filter(|_| disorder == 0 || draws.chance(2, 3)) {
                    AnyWorkload::apply(&mut state, &txns[(other + shift) % end].op);
                }
            }
            if access.is_read() {
                let op = Op::Txn(accesses(&txns[index])[..=position].to_vec());
                let Ret::Reads(mut all) = AnyWorkload::apply(&mut state.clone(), &op) else {
                    unreachable!()
                };
                answers.extend(all.pop());
            }
        }
        txns[index].outcome = match draws.below(20) {
            0 => Outcome::Refused,
            1..=3 => Outcome::Unknown,
            _ => Outcome::Ok(Ret::Reads(answers)),
        };
    }
    txns.sort_by_key(|txn| txn.invoked);
    History { operations: txns }
}

fn compare(cases: u64, size: u64) {
    // Pairs of levels, and how often the first held while the second did not.
    let mut separated = [
        ["read-uncommitted", "read-committed"],
        ["read-committed", "read-atomic"],
        ["read-atomic", "causal"],
        ["causal", "snapshot-isolation"],
        ["snapshot-isolation", "serializable"],
        ["serializable", "causal"],
        ["read-uncommitted", "strong-read-uncommitted"],
        ["read-committed", "strong-read-committed"],
        ["causal", "strong-causal"],
        ["snapshot-isolation", "strong-session-snapshot-isolation"],
        ["strong-session-snapshot-isolation", "strong-snapshot-isolation"],
        ["strong-session-serializable", "strict-serializable"],
    ]
    .map(|pair| (pair.map(named), 0));
    for seed in 0..cases {
        let has_real_time = seed % 4 != 0;
        let history = random_history(seed, size, has_real_time, i64::MAX);
        let kept = kept_levels(&history, has_real_time);
        for level in Isolation::all() {
            match level.check(&history, &Indices) {
                Finding::Holds if kept.contains(&level) => {}
                Finding::Violated(anomaly) if !kept.contains(&level) => {
                    let weakest = weakest_level(anomaly.name);
                    assert!(!kept.contains(&weakest), "seed {seed}, {level}: {anomaly:#?}");
                    if Seed(seed).fork(level.name().len() as u64).draws().chance(1, 4) {
                        verify(&history, level, &survey(&history, level));
                    }
                }
                wrong => panic!("seed {seed}, {level}: {wrong:?} for {history:#?}"),
            }
            assert_eq!(kept.iter().any(|other| other.implies(level)), kept.contains(&level));
        }
        let strongest = report(&history, Level::Causal, &Indices).strongest;
        for level in Level::ALL {
            let is_claimed = strongest.iter().any(|stronger| stronger.implies(level));
            assert_eq!(is_claimed, kept.contains(&level.into()), "seed {seed}, {level}");
        }
        for ([weak, strong], count) in &mut separated {
            *count += u32::from(kept.contains(weak) && !kept.contains(strong));
        }
    }
    assert!(separated.iter().all(|(_, count)| *count >= 2), "{separated:?}");
}

#[test]
fn every_level_agrees_with_its_definition() {
    compare(cases(1_500, 10_000), 5);
}

#[test]
fn repeated_values_get_the_verdict_of_the_definition() {
    let mut repeated = [0; 2];
    for seed in 0..cases(500, 5_000) {
        let history = random_history(seed, 5, true, 2);
        let kept = kept_levels(&history, true);
        for level in ["strong-session-snapshot-isolation", "strong-serializable"].map(named) {
            let survey = survey(&history, level);
            let holds = match level.check(&history, &Indices) {
                Finding::Unknown(reason) => panic!("seed {seed}, {level}: {reason}"),
                finding => finding == Finding::Holds,
            };
            assert_eq!(holds, kept.contains(&level), "seed {seed}, {level}: {history:#?}");
            repeated[usize::from(holds)] += u32::from(survey.has_repeated_values);
        }
    }
    assert!(repeated.iter().all(|count| *count >= 10), "{repeated:?}");
}

#[test]
#[ignore = "takes minutes"]
fn soak_every_level_agrees_with_its_definition() {
    compare(100_000, 6);
}
