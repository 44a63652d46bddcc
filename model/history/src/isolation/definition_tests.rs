//! Compares the checker with definitions that use no graph: they execute the transactions of a small
//! history in every order, for every choice of those with an unknown outcome.

use super::{Level, check, report};
use crate::anomaly::{Finding, Indices};
use crate::history::{History, Operation, Outcome};
use crate::spec::workload::{Access, AnyWorkload, Op, Ret, State};
use crate::testing::at;
use crate::{ClientId, RequestId, Seed, Spec};

type Txn = Operation<AnyWorkload>;

fn accesses(txn: &Txn) -> &[Access] {
    let Op::Txn(accesses) = &txn.op else { unreachable!() };
    accesses
}

fn is_ok(txn: &Txn) -> bool {
    matches!(txn.outcome, Outcome::Ok(_))
}

fn writes(txn: &Txn, key: u64) -> bool {
    accesses(txn).iter().any(|access| !access.is_read() && access.key() == key)
}

/// Each read with its position in the transaction, its key and its answer.
fn reads(txn: &Txn) -> Vec<(usize, u64, &Vec<i64>)> {
    let Outcome::Ok(Ret::Reads(answers)) = &txn.outcome else { return vec![] };
    let reads = accesses(txn).iter().enumerate().filter(|(_, access)| access.is_read());
    reads
        .zip(answers)
        .map(|((position, access), answer)| (position, access.key(), answer))
        .collect()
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

/// The levels from read committed on, as in [`Level::ALL`], that this order of commits satisfies.
fn stronger_levels(order: &[&Txn], has_real_time: bool) -> Option<[bool; 7]> {
    let all = || 0..order.len();
    let explains = |t: usize, state: usize, (position, key, answer): (usize, u64, &Vec<i64>)| {
        content(&order[..state], &accesses(order[t])[..position], key) == *answer
    };
    // Each read of another's write as reader, key and the first state that explains it.
    let mut sources = vec![];
    let mut causes = [[false; 8]; 8];
    for t in all() {
        for read in reads(order[t]) {
            let state = (0..=t).find(|state| explains(t, *state, read))?;
            if !accesses(order[t])[..read.0]
                .iter()
                .any(|a| matches!(a, Access::Write(k, _) if *k == read.1))
            {
                sources.push((t, read.1, state));
            }
            state.checked_sub(1).into_iter().for_each(|writer| causes[writer][t] = true);
        }
    }
    let pairs = || all().flat_map(|a| all().map(move |b| (a, b)));

    for (a, b) in pairs() {
        let (first, second) = (order[a].request, order[b].request);
        causes[a][b] |= is_ok(order[a])
            && first.client == second.client
            && if has_real_time { order[a].precedes(order[b]) } else { first < second };
    }
    let direct_causes = causes;
    for via in all() {
        pairs().for_each(|(a, b)| causes[a][b] |= causes[a][via] && causes[via][b]);
    }
    if all().any(|t| causes[t][t]) {
        return None;
    }
    let sees = |visible: [[bool; 8]; 8]| {
        pairs().all(|(a, b)| a < b || !visible[a][b])
            && sources.iter().all(|&(t, key, state)| {
                (state..t).all(|w| !(visible[w][t] && writes(order[w], key)))
            })
    };
    let is_snapshot = |t: usize, state: usize| {
        reads(order[t]).into_iter().all(|read| explains(t, state, read))
            && (state..t)
                .all(|w| (0..3).all(|key| !(writes(order[w], key) && writes(order[t], key))))
    };
    let snapshot = all().all(|t| (0..=t).any(|state| is_snapshot(t, state)));
    let serial = all().all(|t| is_snapshot(t, t));
    let in_time = pairs().all(|(a, b)| {
        a < b || !if has_real_time { order[a].precedes(order[b]) } else { causes[a][b] }
    });
    Some([true, sees(direct_causes), sees(causes), serial, snapshot, serial, serial && in_time])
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
fn random_history(seed: u64, size: u64, has_real_time: bool) -> History<AnyWorkload> {
    let mut draws = Seed(seed).draws();
    let (keys, lists, disorder) = (draws.between(2, 3), draws.below(3).pow(2), draws.below(5));
    let (mut txns, mut free, mut value) = (Vec::<Txn>::new(), [0; 3], 0);
    for number in 0..draws.between(3, size) {
        let accesses = (0..draws.between(1, 3)).map(|_| {
            value += 1;
            match draws.below(keys) {
                key if draws.chance(1, 2) => Access::Read(key),
                key if key < lists => Access::Append(key, value),
                key => Access::Write(key, value),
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
    // How often one level held while another did not.
    let mut separated = [[0; 8]; 8];
    for seed in 0..cases {
        let has_real_time = seed % 4 != 0;
        let history = random_history(seed, size, has_real_time);
        let mut holds = [false; 8];
        each_order(&mut vec![], &history.operations, &mut |order| {
            holds[0] = holds[0] || is_read_uncommitted(order);
            let levels = stronger_levels(order, has_real_time).unwrap_or_default();
            (0..7).for_each(|level| holds[level + 1] |= levels[level]);
        });
        let mut answers = history.operations.iter().flat_map(reads).map(|read| read.2);
        holds[0] &= answers.all(|list| (0..list.len()).all(|i| !list[..i].contains(&list[i])));
        let strongest = report(&history, Level::Causal, &Indices).strongest;
        for (index, level) in Level::ALL.into_iter().enumerate() {
            match check(&history, level, &Indices) {
                Finding::Holds if holds[index] => {}
                Finding::Violated(anomaly) if !holds[index] => {
                    let next = anomaly.cycle.iter().cycle().skip(1);
                    assert!(
                        anomaly
                            .cycle
                            .iter()
                            .zip(next)
                            .all(|(a, b)| a.to == b.from && a.from != a.to),
                        "{anomaly:?}"
                    );
                }
                wrong => panic!("seed {seed}, {level}: {wrong:?} for {history:#?}"),
            }
            assert_eq!(strongest.iter().any(|s| s.implies(level)), holds[index], "seed {seed}");
            (0..8).for_each(|other| {
                separated[index][other] += u32::from(holds[index] && !holds[other]);
            });
        }
    }
    for (weak, strong) in [(0, 1), (1, 2), (2, 3), (3, 5), (5, 6), (6, 3), (6, 7)] {
        assert!(separated[weak][strong] >= 10, "{separated:?}");
    }
}

#[test]
fn every_level_agrees_with_its_definition() {
    compare(4_000, 5);
}

#[test]
#[ignore = "takes minutes"]
fn soak_every_level_agrees_with_its_definition() {
    compare(100_000, 6);
}
