//! The workloads that Maelstrom shares with the simulator and with running systems. Their operations
//! and checkers are those of [`schism::spec::workload`]; this module adds their messages.

use super::MaelstromNode;
use super::clients::OperationSource;
use super::eventual::{self, KEY, Translated};
use super::options::Options;
use super::runner::{BothTimes, build_check};
use super::workload::{CorrectAnswers, Workload, WrongAnswer, to_integer, to_list};
use schism::check::Check;
use schism::history::{History, Outcome};
use schism::seed::Draws;
use schism::spec::workload::{
    self, Access, AnyWorkload, ListAppend, Op, Ret, RwRegister, Set, UniqueIds,
};
use schism::verdict::Verdict;
use schism::{ClientId, Error, NodeId, Spec};
use schism_history::anomaly::Names;
use schism_history::invariants;
use schism_properties::judge::Property;
use schism_properties::judge::workload::verdict;
use schism_properties::judge::workload::{Isolation, Level};
use schism_recording::observation::Observation;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// A workload that is chosen at run time. All of them have this one type, which keeps the build short.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SharedWorkload {
    /// `unique-ids`: each `generate` returns another id.
    UniqueIds,
    /// `g-set`: an eventually consistent set that only grows.
    GSet,
    /// `pn-counter`: an eventually consistent counter that grows and shrinks.
    PnCounter,
    /// `txn-rw-register`: transactions that read and write registers.
    TxnRwRegister,
    /// `txn-list-append`: transactions that read lists and append to them.
    TxnListAppend,
}

/// The answer to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Answer {
    /// An id as JSON text. It may have any type.
    Id(String),
    /// The answer to any other operation.
    Other(Ret),
}

/// Number of transactions after which a new key replaces the oldest, so that lists stay short.
const TRANSACTIONS_PER_KEY: u64 = 16;

impl SharedWorkload {
    /// All of them.
    pub const ALL: &[Self] =
        &[Self::UniqueIds, Self::GSet, Self::PnCounter, Self::TxnRwRegister, Self::TxnListAppend];

    /// Its name in Maelstrom.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.source().name
    }

    /// The property that is checked, in one line.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::UniqueIds => "no id is given out twice",
            Self::GSet => "in the end, all nodes return each element that was added",
            Self::PnCounter => "in the end, all nodes return the sum of increments and decrements",
            Self::TxnRwRegister => "isolated transactions on registers",
            Self::TxnListAppend => "isolated transactions on lists",
        }
    }

    pub(super) fn build(
        self,
        command: &[String],
        options: &[(&str, &str)],
    ) -> Result<BothTimes<Self>, Error> {
        let options = Options::parse(self.name(), options)?;
        let properties: Vec<Arc<dyn Property<MaelstromNode<Self>>>> = match self {
            Self::UniqueIds => vec![Arc::new(DistinctIds)],
            Self::GSet | Self::PnCounter => vec![Arc::new(CorrectAnswers(self.name()))],
            _ if options.levels.is_empty() => {
                vec![Arc::new(KeepsLevel(Level::StrictSerializable.into()))]
            }
            _ => options.levels.iter().map(|level| Arc::new(KeepsLevel(*level)) as _).collect(),
        };
        // These workloads never had the legacy messages.
        let options =
            Options { counts_from_zero: options.counts_from_zero.or(Some(true)), ..options };
        Ok(build_check(self.source(), command, options, |_| Vec::new(), &|mut check| {
            properties.iter().for_each(|property| check.subject.add_for_clients(property.clone()));
            check
        }))
    }

    fn source(self) -> OperationSource<Op> {
        let source =
            |name, first_read, generate: fn(&mut Draws, u64) -> Op, probe: fn(u64) -> Op| {
                OperationSource { name, first_read, generate, probe }
            };
        match self {
            Self::UniqueIds => {
                source("unique-ids", Op::NewId, UniqueIds::generate, UniqueIds::probe)
            }
            Self::GSet => {
                source("g-set", Op::Members(KEY), Set::generate, |n| Op::Insert(KEY, n as i64))
            }
            Self::PnCounter => {
                source("pn-counter", Op::Count(KEY), signed_counter, |_| Op::Add(KEY, 1))
            }
            Self::TxnRwRegister => source(
                "txn-rw-register",
                Self::first_read(),
                transaction::<RwRegister>,
                RwRegister::probe,
            ),
            Self::TxnListAppend => {
                source(Self::NAME, Self::first_read(), Self::generate, Self::probe)
            }
        }
    }
}

fn signed_counter(draws: &mut Draws, unique: u64) -> Op {
    match workload::Counter::generate(draws, unique) {
        Op::Add(key, delta) if draws.chance(1, 2) => Op::Add(key, -delta),
        other => other,
    }
}

fn transaction<S: Spec<Op = Op>>(draws: &mut Draws, unique: u64) -> Op {
    let mut op = S::generate(draws, unique);
    if let Op::Txn(accesses) = &mut op {
        for Access::Read(key) | Access::Write(key, _) | Access::Append(key, _) in accesses {
            *key += unique / TRANSACTIONS_PER_KEY;
        }
    }
    op
}

/// Functions without an operation as their argument are those of `txn-list-append`.
impl Spec for SharedWorkload {
    type Op = Op;
    type Ret = Answer;
    type State = workload::State;

    fn init() -> Self::State {
        AnyWorkload::init()
    }

    fn apply(state: &mut Self::State, op: &Op) -> Answer {
        Answer::Other(AnyWorkload::apply(state, op))
    }

    fn is_read(op: &Op) -> bool {
        AnyWorkload::is_read(op)
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        transaction::<ListAppend>(draws, unique)
    }

    fn probe(unique: u64) -> Op {
        ListAppend::probe(unique)
    }

    fn read_back(op: &Op) -> Option<Op> {
        AnyWorkload::read_back(op)
    }

    fn simplify(op: &Op) -> Vec<Op> {
        AnyWorkload::simplify(op)
    }
}

impl Workload for SharedWorkload {
    const NAME: &'static str = "txn-list-append";
    const DESCRIPTION: &'static str = Self::TxnListAppend.description();
    const RULE: &'static str = "the final read of each node shows all acknowledged additions, and \
                                none that was never sent (Maelstrom, workloads g-set and pn-counter)";

    fn request(op: &Op, _: &History<Self>) -> Option<Value> {
        Some(match op {
            Op::NewId => json!({ "type": "generate" }),
            Op::Insert(KEY, element) => json!({ "type": "add", "element": element }),
            Op::Add(KEY, delta) => json!({ "type": "add", "delta": delta }),
            Op::Members(KEY) | Op::Count(KEY) => json!({ "type": "read" }),
            Op::Txn(all) => {
                let all: Vec<Value> = all.iter().map(|access| json!(fields(*access))).collect();
                json!({ "type": "txn", "txn": all })
            }
            _ => return None,
        })
    }

    fn answer(op: &Op, body: &Value) -> Result<Answer, String> {
        let field = |name: &str| body.get(name).ok_or_else(|| format!("it has no `{name}`"));
        Ok(Answer::Other(match op {
            Op::NewId => return Ok(Answer::Id(field("id")?.to_string())),
            Op::Members(_) => {
                let values = to_list(field("value")?, to_integer);
                let values = values.ok_or("`value` is no list of the numbers that clients add")?;
                Ret::Values(BTreeSet::from_iter(values).into_iter().collect())
            }
            Op::Count(_) => {
                Ret::Value(Some(to_integer(field("value")?).ok_or("`value` is no whole number")?))
            }
            Op::Txn(accesses) => Ret::Reads(read_transaction(accesses, field("txn")?)?),
            _ => Ret::Done,
        }))
    }

    fn is_eventual(read: &Op) -> bool {
        matches!(read, Op::Members(_) | Op::Count(_))
    }

    fn elements(op: &Op, answer: &Answer) -> Option<Vec<u64>> {
        match (op, answer) {
            (Op::Insert(_, value), _) => Some(vec![*value as u64]),
            (_, Answer::Other(Ret::Values(all))) => Some(all.iter().map(|v| *v as u64).collect()),
            _ => None,
        }
    }

    fn first_read() -> Op {
        Op::Txn(vec![Access::Read(0)])
    }

    fn next_final_read(history: &History<Self>, node: NodeId) -> Option<Op> {
        let read = Self::read_back(&history.operations.last()?.op)?;
        if Self::is_eventual(&read) {
            return (!eventual::is_complete(history, node)).then_some(read);
        }
        // Each node is asked once for the newest keys. Only a leader may be able to answer.
        let reads = history.operations.iter().filter(|o| o.is_probe() && Self::is_read(&o.op));
        let is_answered = reads.clone().any(|read| matches!(read.outcome, Outcome::Ok(_)));
        if is_answered && reads.clone().any(|read| read.node == Some(node)) {
            return None;
        }
        let mut keys = BTreeSet::new();
        for operation in &history.operations {
            if let Op::Txn(accesses) = &operation.op {
                keys.extend(accesses.iter().map(|access| access.key()));
            }
        }
        Some(Op::Txn(keys.into_iter().rev().take(8).map(Access::Read).collect()))
    }

    fn find_wrong_answer(
        history: &History<Self>,
        nodes: u32,
        has_settled: bool,
    ) -> Option<WrongAnswer> {
        eventual::find_wrong_answer(history, nodes, has_settled)
    }

    fn add_properties(mut check: Check<MaelstromNode<Self>>) -> Check<MaelstromNode<Self>> {
        check.subject.add_for_clients(Arc::new(KeepsLevel(Level::StrictSerializable.into())));
        check
    }
}

/// The function, the key and the value of an access in a request.
const fn fields(access: Access) -> (&'static str, u64, Option<i64>) {
    match access {
        Access::Read(key) => ("r", key, None),
        Access::Write(key, value) => ("w", key, Some(value)),
        Access::Append(key, value) => ("append", key, Some(value)),
    }
}

/// The results of the reads in the answer to a transaction.
fn read_transaction(accesses: &[Access], answer: &Value) -> Result<Vec<Vec<i64>>, String> {
    const DIFFERS: &str = "`txn` does not repeat the operations of the request";
    let answers = answer.as_array().filter(|all| all.len() == accesses.len()).ok_or(DIFFERS)?;
    let mut reads = Vec::new();
    for (access, answer) in accesses.iter().zip(answers) {
        let ((function, key, written), value) = (fields(*access), to_integer(&answer[2]));
        let has_key = to_integer(&answer[1]) == Some(key as i64);
        if answer[0] != function || !has_key || (written.is_some() && value != written) {
            return Err(DIFFERS.to_owned());
        }
        if access.is_read() {
            let found = value.map(|value| vec![value]).or_else(|| to_list(&answer[2], to_integer));
            reads.push(found.ok_or("a read returns none of the numbers that clients write")?);
        }
    }
    Ok(reads)
}

/// The ids in a history, sorted. An id is translated to its position.
fn ids(history: &History<SharedWorkload>) -> Vec<&String> {
    let ids = history.operations.iter().filter_map(|operation| match &operation.outcome {
        Outcome::Ok(Answer::Id(id)) => Some(id),
        _ => None,
    });
    ids.collect::<BTreeSet<_>>().into_iter().collect()
}

impl Translated for SharedWorkload {
    fn translate(history: &History<Self>) -> History<AnyWorkload> {
        let ids = ids(history);
        history.map(Op::clone, |answer| match answer {
            Answer::Id(id) => Ret::Value(ids.binary_search(&id).ok().map(|place| place as i64)),
            Answer::Other(answer) => answer.clone(),
        })
    }
}

/// The property that no id is given out twice.
struct DistinctIds;

struct IdNames<'a>(&'a dyn Names, Vec<&'a String>);

impl Names for IdNames<'_> {
    fn operation(&self, index: usize) -> String {
        self.0.operation(index)
    }

    fn value(&self, value: i64) -> String {
        self.1[value as usize].clone()
    }
}

impl Property<MaelstromNode<SharedWorkload>> for DistinctIds {
    fn name(&self) -> &str {
        SharedWorkload::UniqueIds.name()
    }

    fn judge(&self, observation: &Observation<'_, MaelstromNode<SharedWorkload>>) -> Verdict {
        let history = SharedWorkload::translate(observation.history);
        let (kind, options) = (workload::Workload::UniqueIds, invariants::Options::default());
        verdict(self.name(), &history, |names| {
            invariants::check(&history, kind, &options, &IdNames(names, ids(observation.history)))
        })
    }
}

/// The property that transactions keep an isolation level.
struct KeepsLevel(Isolation);

impl Property<MaelstromNode<SharedWorkload>> for KeepsLevel {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn judge(&self, observation: &Observation<'_, MaelstromNode<SharedWorkload>>) -> Verdict {
        let history = SharedWorkload::translate(observation.history);
        // Maelstrom's clients stay with one node, so only such requests form a session.
        let (mut by_session, mut sessions) = (history.clone(), BTreeMap::new());
        for operation in by_session.operations.iter_mut().filter(|o| !o.is_probe()) {
            let (client, new) = (&mut operation.request.client, ClientId(sessions.len() as u32));
            *client = *sessions.entry((*client, operation.node)).or_insert(new);
        }
        verdict(self.name(), &history, |names| self.0.check(&by_session, names))
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Id(id) => f.write_str(id),
            Answer::Other(answer) => answer.fmt(f),
        }
    }
}
