//! Jepsen's workloads: transactions, sets, counters, a bank, a lock and others. All share one type
//! of operation, so that one client and one reader of files serve them all.

use super::access::{CounterAccess, Hints};
use super::kv::{key, number};
use super::{RegisterAccess, Spec};
use crate::linearizability::instances::{self, Checker};
use crate::seed::Draws;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// Number of accounts of the bank. Their keys begin at 0.
pub const ACCOUNTS: u64 = 4;
/// The balance of an account that was never written.
pub const INITIAL_BALANCE: i64 = 10;
/// Few keys, so that operations often touch the same one. Key 0 is reserved for probes.
const KEYS: u64 = 3;

/// One operation inside a transaction. The first field is the key.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Access {
    /// Reads a register or a whole list: `r k1`.
    Read(u64),
    /// Writes a register: `w k1 5`.
    Write(u64, i64),
    /// Appends to a list: `append k1 5`.
    Append(u64, i64),
}

impl Access {
    /// The key that is read or changed.
    #[must_use]
    pub const fn key(self) -> u64 {
        let (Access::Read(key) | Access::Write(key, _) | Access::Append(key, _)) = self;
        key
    }

    /// Whether this is an [`Access::Read`].
    #[must_use]
    pub const fn is_read(self) -> bool {
        matches!(self, Access::Read(_))
    }
}

/// An operation of any workload. Unless stated otherwise, the first field is a key and the answer
/// is [`Ret::Done`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// A transaction, answered by [`Ret::Reads`]. If it was rolled back, it counts as refused.
    Txn(Vec<Access>),
    /// Reads a register, answered by [`Ret::Value`].
    Get(u64),
    /// Writes a register.
    Put(u64, i64),
    /// Replaces the first value by the second. [`Ret::Flag`] says whether the register held the
    /// first.
    Cas(u64, i64, i64),
    /// Adds an element to a set.
    Insert(u64, i64),
    /// Reads a set, answered by [`Ret::Values`] in any order.
    Members(u64),
    /// Adds a number to a counter.
    Add(u64, i64),
    /// Reads a counter, answered by [`Ret::Value`]. No value counts as 0.
    Count(u64),
    /// Moves money. [`Ret::Flag`] says whether there was enough.
    Transfer {
        /// The account that pays.
        from: u64,
        /// The account that receives.
        to: u64,
        /// A positive amount.
        amount: i64,
    },
    /// Reads all accounts, answered by [`Ret::Values`] in the order of their keys.
    Balances,
    /// Tries to take the only lock for this owner. [`Ret::Flag`] says whether the owner has it now.
    /// For [`invariants`](crate::invariants), a [`Ret::Value`] also grants it, with this fencing token.
    Acquire(u64),
    /// Frees the lock if this owner holds it.
    Release(u64),
    /// Asks for an id that nobody else gets, answered by [`Ret::Value`].
    NewId,
    /// Adds an element to a queue.
    Enqueue(u64, i64),
    /// Takes an element from a queue, answered by [`Ret::Value`].
    Dequeue(u64),
    /// Takes all elements from a queue, answered by [`Ret::Values`].
    Drain(u64),
}

/// The answer to an [`Op`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Ret {
    /// The operation took effect.
    Done,
    /// Whether a conditional operation succeeded.
    Flag(bool),
    /// One value, if there was one.
    Value(Option<i64>),
    /// Elements or balances.
    Values(Vec<i64>),
    /// The result of each read of a transaction, in order. A register has at most one element.
    Reads(Vec<Vec<i64>>),
}

/// A family of operations that are generated and checked together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Workload {
    /// Transactions that read lists and append to them.
    ListAppend,
    /// Transactions that read and write registers.
    RwRegister,
    /// Registers with compare-and-set.
    Cas,
    /// Sets that only grow.
    Set,
    /// Counters.
    Counter,
    /// Transfers between accounts.
    Bank,
    /// One lock.
    Lock,
    /// A generator of ids.
    UniqueIds,
    /// Queues that are drained at the end.
    Queue,
    /// Transactions that write a key once, or read several keys.
    LongFork,
}

impl Workload {
    /// All workloads.
    pub const ALL: [Workload; 10] = [
        Workload::ListAppend,
        Workload::RwRegister,
        Workload::Cas,
        Workload::Set,
        Workload::Counter,
        Workload::Bank,
        Workload::Lock,
        Workload::UniqueIds,
        Workload::Queue,
        Workload::LongFork,
    ];

    /// The name in files and flags: `list-append`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Workload::ListAppend => "list-append",
            Workload::RwRegister => "rw-register",
            Workload::Cas => "cas",
            Workload::Set => "set",
            Workload::Counter => "counter",
            Workload::Bank => "bank",
            Workload::Lock => "lock",
            Workload::UniqueIds => "unique-ids",
            Workload::Queue => "queue",
            Workload::LongFork => "long-fork",
        }
    }

    /// The workload of an operation. A transaction that only reads counts as list-append.
    #[must_use]
    pub fn of(op: &Op) -> Workload {
        match op {
            Op::Txn(all) if all.iter().any(|a| matches!(a, Access::Write(..))) => {
                Workload::RwRegister
            }
            Op::Txn(_) => Workload::ListAppend,
            Op::Get(_) | Op::Put(..) | Op::Cas(..) => Workload::Cas,
            Op::Insert(..) | Op::Members(_) => Workload::Set,
            Op::Add(..) | Op::Count(_) => Workload::Counter,
            Op::Transfer { .. } | Op::Balances => Workload::Bank,
            Op::Acquire(_) | Op::Release(_) => Workload::Lock,
            Op::NewId => Workload::UniqueIds,
            Op::Enqueue(..) | Op::Dequeue(_) | Op::Drain(_) => Workload::Queue,
        }
    }

    /// Whether the operations are [`Op::Txn`], so that isolation levels apply.
    #[must_use]
    pub const fn has_transactions(self) -> bool {
        matches!(self, Workload::ListAppend | Workload::RwRegister | Workload::LongFork)
    }

    /// Generates a random operation; see [`Spec::generate`].
    pub fn generate(self, draws: &mut Draws, unique: u64) -> Op {
        let (reads, value) = (draws.chance(1, 3), unique as i64);
        let small = draws.between(1, 3) as i64;
        match self {
            Workload::ListAppend => transaction(draws, unique, Access::Append),
            Workload::RwRegister => transaction(draws, unique, Access::Write),
            Workload::Cas if reads => Op::Get(1),
            Workload::Cas if draws.chance(1, 2) => Op::Put(1, value),
            // Unique values are fast to judge, and a recent one is likely to be still there.
            Workload::Cas => Op::Cas(1, value.saturating_sub(small).max(0), value),
            Workload::Set if reads => Op::Members(1),
            Workload::Set => Op::Insert(1, value),
            Workload::Counter if reads => Op::Count(1),
            Workload::Counter => Op::Add(1, small),
            Workload::Bank if reads => Op::Balances,
            Workload::Bank => {
                let from = draws.below(ACCOUNTS);
                let to = (from + draws.between(1, ACCOUNTS - 1)) % ACCOUNTS;
                Op::Transfer { from, to, amount: draws.between(1, INITIAL_BALANCE as u64) as i64 }
            }
            Workload::Lock if reads => Op::Release(draws.between(1, 2)),
            Workload::Lock => Op::Acquire(draws.between(1, 2)),
            Workload::UniqueIds => Op::NewId,
            Workload::Queue if reads => Op::Dequeue(1),
            Workload::Queue => Op::Enqueue(1, value),
            Workload::LongFork if reads => {
                Op::Txn((unique.saturating_sub(4)..=unique).map(Access::Read).collect())
            }
            Workload::LongFork => self.probe(unique),
        }
    }

    /// A write that must succeed after all faults have ended; see [`Spec::probe`].
    #[must_use]
    pub fn probe(self, unique: u64) -> Op {
        let value = unique as i64;
        match self {
            Workload::ListAppend => Op::Txn(vec![Access::Append(0, value)]),
            Workload::RwRegister => Op::Txn(vec![Access::Write(0, value)]),
            Workload::Cas => Op::Put(0, value),
            Workload::Set => Op::Insert(0, value),
            Workload::Counter => Op::Add(0, 1),
            Workload::Bank => Op::Transfer { from: 0, to: 1, amount: 1 },
            Workload::Lock => Op::Release(0),
            Workload::UniqueIds => Op::NewId,
            Workload::Queue => Op::Enqueue(0, value),
            Workload::LongFork => Op::Txn(vec![Access::Write(unique, 1)]),
        }
    }

    /// A new write to each key that `op` changes; see [`Spec::write_again`].
    #[must_use]
    pub fn write_again(self, op: &Op, unique: u64) -> Vec<Op> {
        let value = unique as i64;
        let transaction = |access: &Access| match *access {
            Access::Read(_) => None,
            Access::Write(key, _) => Some(Op::Txn(vec![Access::Write(key, value)])),
            Access::Append(key, _) => Some(Op::Txn(vec![Access::Append(key, value)])),
        };
        match *op {
            // Each key is written only once.
            _ if self == Workload::LongFork => Vec::new(),
            Op::Txn(ref accesses) => accesses.iter().filter_map(transaction).collect(),
            Op::Put(key, _) | Op::Cas(key, ..) => vec![Op::Put(key, value)],
            Op::Insert(key, _) => vec![Op::Insert(key, value)],
            Op::Add(key, _) => vec![Op::Add(key, 1)],
            Op::Enqueue(key, _) => vec![Op::Enqueue(key, value)],
            Op::Transfer { from, to, .. } => vec![Op::Transfer { from, to, amount: 1 }],
            _ => Vec::new(),
        }
    }
}

fn transaction(draws: &mut Draws, unique: u64, write: fn(u64, i64) -> Access) -> Op {
    let accesses = (0..draws.between(1, 4)).map(|position| {
        let key = draws.between(1, KEYS);
        let value = unique.wrapping_mul(10).wrapping_add(position) as i64;
        if draws.chance(1, 2) { Access::Read(key) } else { write(key, value) }
    });
    Op::Txn(accesses.collect())
}

/// The elements under each key. A register, a counter, an account and the lock have at most one.
pub type State = BTreeMap<u64, Vec<i64>>;

fn apply(state: &mut State, op: &Op) -> Ret {
    let get = |state: &State, key: u64| state.get(&key).and_then(|all| all.first().copied());
    let balance = |state: &State, key: u64| get(state, key).unwrap_or(INITIAL_BALANCE);
    let put = |state: &mut State, key: u64, value: i64, answer: Ret| {
        state.insert(key, vec![value]);
        answer
    };
    match *op {
        Op::Txn(ref accesses) => apply_transaction(state, accesses),
        Op::Get(key) => Ret::Value(get(state, key)),
        Op::Put(key, value) => put(state, key, value, Ret::Done),
        Op::Cas(key, old, new) if get(state, key) == Some(old) => {
            put(state, key, new, Ret::Flag(true))
        }
        Op::Insert(key, element) => {
            let set = state.entry(key).or_default();
            if let Err(position) = set.binary_search(&element) {
                set.insert(position, element);
            }
            Ret::Done
        }
        Op::Members(key) => Ret::Values(state.get(&key).cloned().unwrap_or_default()),
        Op::Add(key, delta) => {
            let sum = get(state, key).unwrap_or(0).wrapping_add(delta);
            put(state, key, sum, Ret::Done)
        }
        Op::Count(key) => Ret::Value(get(state, key).or(Some(0))),
        Op::Transfer { from, to, amount } if balance(state, from) >= amount => {
            state.insert(from, vec![balance(state, from).wrapping_sub(amount)]);
            state.insert(to, vec![balance(state, to).wrapping_add(amount)]);
            Ret::Flag(true)
        }
        Op::Balances => Ret::Values((0..ACCOUNTS).map(|key| balance(state, key)).collect()),
        Op::Acquire(owner) if get(state, 0).is_none_or(|holder| holder == owner as i64) => {
            put(state, 0, owner as i64, Ret::Flag(true))
        }
        Op::Cas(..) | Op::Transfer { .. } | Op::Acquire(_) => Ret::Flag(false),
        Op::Release(owner) => {
            if get(state, 0) == Some(owner as i64) {
                state.remove(&0);
            }
            Ret::Done
        }
        Op::NewId => {
            let id = get(state, 0).unwrap_or(0) + 1;
            put(state, 0, id, Ret::Value(Some(id)))
        }
        Op::Enqueue(key, element) => {
            state.entry(key).or_default().push(element);
            Ret::Done
        }
        Op::Dequeue(key) => {
            let queue = state.get_mut(&key).filter(|queue| !queue.is_empty());
            Ret::Value(queue.map(|queue| queue.remove(0)))
        }
        Op::Drain(key) => Ret::Values(state.remove(&key).unwrap_or_default()),
    }
}

fn apply_transaction(state: &mut State, accesses: &[Access]) -> Ret {
    let mut reads = Vec::new();
    for access in accesses {
        match *access {
            Access::Read(key) => reads.push(state.get(&key).cloned().unwrap_or_default()),
            Access::Write(key, value) => *state.entry(key).or_default() = vec![value],
            Access::Append(key, value) => state.entry(key).or_default().push(value),
        }
    }
    Ret::Reads(reads)
}

fn part(op: &Op) -> Option<u64> {
    match *op {
        Op::Get(key)
        | Op::Put(key, _)
        | Op::Cas(key, ..)
        | Op::Insert(key, _)
        | Op::Members(key)
        | Op::Add(key, _)
        | Op::Count(key)
        | Op::Enqueue(key, _)
        | Op::Dequeue(key)
        | Op::Drain(key) => Some(key),
        _ => None,
    }
}

fn register_access(op: &Op, ret: Option<&Ret>) -> Option<RegisterAccess> {
    let stored = |value: &i64| Some(value.cast_unsigned());
    Some(match (op, ret) {
        (Op::Put(_, value), None | Some(Ret::Done)) => RegisterAccess::Write(stored(value)),
        (Op::Get(_), Some(Ret::Value(found))) => {
            RegisterAccess::Read(found.as_ref().and_then(stored))
        }
        (Op::Cas(_, old, new), None | Some(Ret::Flag(true))) => {
            RegisterAccess::Swap(stored(old), stored(new))
        }
        (Op::Cas(_, old, _), Some(Ret::Flag(false))) => RegisterAccess::FailedSwap(stored(old)),
        _ => return None,
    })
}

fn is_read(op: &Op) -> bool {
    match op {
        Op::Txn(accesses) => accesses.iter().all(|access| access.is_read()),
        _ => matches!(op, Op::Get(_) | Op::Members(_) | Op::Count(_) | Op::Balances),
    }
}

fn read_back(op: &Op) -> Option<Op> {
    match *op {
        Op::Txn(ref accesses) => {
            let mut keys: Vec<u64> = accesses.iter().map(|access| access.key()).collect();
            keys.sort_unstable();
            keys.dedup();
            Some(Op::Txn(keys.into_iter().map(Access::Read).collect()))
        }
        Op::Get(key) | Op::Put(key, _) | Op::Cas(key, ..) => Some(Op::Get(key)),
        Op::Insert(key, _) | Op::Members(key) => Some(Op::Members(key)),
        Op::Add(key, _) | Op::Count(key) => Some(Op::Count(key)),
        Op::Transfer { .. } | Op::Balances => Some(Op::Balances),
        Op::Enqueue(key, _) | Op::Dequeue(key) | Op::Drain(key) => Some(Op::Drain(key)),
        Op::Acquire(_) | Op::Release(_) | Op::NewId => None,
    }
}

fn answers_agree(read: &Op, one: &Ret, other: &Ret) -> bool {
    match (read, one, other) {
        (Op::Members(_), Ret::Values(one), Ret::Values(other)) => {
            let elements = std::collections::BTreeSet::<&i64>::from_iter;
            elements(one) == elements(other)
        }
        _ => is_same_answer(read, one, other),
    }
}

fn is_same_answer(op: &Op, one: &Ret, other: &Ret) -> bool {
    let sorted = |elements: &[i64]| {
        let mut elements = elements.to_vec();
        elements.sort_unstable();
        elements
    };
    match (op, one, other) {
        (Op::Members(_), Ret::Values(one), Ret::Values(other)) => {
            one == other || one.len() == other.len() && sorted(one) == sorted(other)
        }
        (Op::Count(_), Ret::Value(one), Ret::Value(other)) => {
            one.unwrap_or(0) == other.unwrap_or(0)
        }
        _ => one == other,
    }
}

fn counter_access(op: &Op, ret: Option<&Ret>) -> Option<CounterAccess> {
    match (op, ret) {
        (Op::Add(_, amount), None | Some(Ret::Done)) => Some(CounterAccess::Add(*amount)),
        (Op::Count(_), Some(Ret::Value(sum))) => Some(CounterAccess::Read(sum.unwrap_or(0))),
        _ => None,
    }
}

fn simplify(op: &Op) -> Vec<Op> {
    match *op {
        Op::Txn(ref all) if all.len() > 1 => {
            (0..all.len()).map(|gap| Op::Txn([&all[..gap], &all[gap + 1..]].concat())).collect()
        }
        Op::Add(key, delta) if delta.unsigned_abs() > 1 => vec![Op::Add(key, delta.signum())],
        Op::Transfer { from, to, amount } if amount > 1 => {
            vec![Op::Transfer { from, to, amount: 1 }]
        }
        _ => Vec::new(),
    }
}

macro_rules! specs {
    ($($(#[$doc:meta])* $name:ident generates $workload:ident with $checker:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug)]
        pub struct $name;

        impl Spec for $name {
            type Op = Op;
            type Ret = Ret;
            type State = State;

            const CHECKER: Checker<Self> = instances::$checker();
            const HINTS: Hints<$name> = Hints { register_access, ..Hints::NONE };

            fn init() -> State { State::new() }
            fn apply(state: &mut State, op: &Op) -> Ret { apply(state, op) }
            fn is_same_answer(op: &Op, one: &Ret, other: &Ret) -> bool {
                is_same_answer(op, one, other)
            }
            fn part(op: &Op) -> Option<u64> { part(op) }
            fn is_read(op: &Op) -> bool { is_read(op) }
            fn counter_access(op: &Op, ret: Option<&Ret>) -> Option<CounterAccess> {
                counter_access(op, ret)
            }
            fn read_back(op: &Op) -> Option<Op> { read_back(op) }
            fn simplify(op: &Op) -> Vec<Op> { simplify(op) }
            fn probe(unique: u64) -> Op { Workload::$workload.probe(unique) }
            fn write_again(op: &Op, unique: u64) -> Vec<Op> {
                Workload::$workload.write_again(op, unique)
            }
            fn answers_agree(read: &Op, one: &Ret, other: &Ret) -> bool {
                answers_agree(read, one, other)
            }
            fn generate(draws: &mut Draws, unique: u64) -> Op {
                Workload::$workload.generate(draws, unique)
            }
        }
    )*};
}

specs! {
    /// The specification for a workload that is chosen at run time. It generates list-append.
    AnyWorkload generates ListAppend with compiled;
    /// The specification of [`Workload::ListAppend`].
    ListAppend generates ListAppend with workload;
    /// The specification of [`Workload::RwRegister`].
    RwRegister generates RwRegister with workload;
    /// The specification of [`Workload::Cas`].
    Cas generates Cas with workload;
    /// The specification of [`Workload::Set`].
    Set generates Set with workload;
    /// The specification of [`Workload::Counter`].
    Counter generates Counter with workload;
    /// The specification of [`Workload::Bank`].
    Bank generates Bank with workload;
    /// The specification of [`Workload::Lock`].
    Lock generates Lock with workload;
    /// The specification of [`Workload::UniqueIds`].
    UniqueIds generates UniqueIds with workload;
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Workload {
    type Err = String;
    fn from_str(text: &str) -> Result<Workload, String> {
        let names = Workload::ALL.map(Workload::name);
        find_name(text, &names, "workload").map(|index| Workload::ALL[index])
    }
}

/// Finds a name that may be written in any case, and with spaces or underscores for hyphens.
pub(crate) fn find_name(text: &str, names: &[&str], noun: &str) -> Result<usize, String> {
    let wanted = text.trim().to_lowercase().replace([' ', '_'], "-");
    let index = names.iter().position(|name| *name == wanted);
    index.ok_or_else(|| format!("unknown {noun} `{text}`; expected one of {}", names.join(", ")))
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Access::Read(key) => write!(f, "r k{key}"),
            Access::Write(key, value) => write!(f, "w k{key} {value}"),
            Access::Append(key, value) => write!(f, "append k{key} {value}"),
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Txn(accesses) => {
                f.write_str("txn")?;
                accesses.iter().try_for_each(|access| write!(f, " {access}"))
            }
            Op::Get(key) => write!(f, "get k{key}"),
            Op::Put(key, value) => write!(f, "put k{key} {value}"),
            Op::Cas(key, old, new) => write!(f, "cas k{key} {old} {new}"),
            Op::Insert(key, element) => write!(f, "insert k{key} {element}"),
            Op::Members(key) => write!(f, "members k{key}"),
            Op::Add(key, delta) => write!(f, "add k{key} {delta}"),
            Op::Count(key) => write!(f, "count k{key}"),
            Op::Transfer { from, to, amount } => write!(f, "transfer k{from} k{to} {amount}"),
            Op::Balances => f.write_str("balances"),
            Op::Acquire(owner) => write!(f, "acquire {owner}"),
            Op::Release(owner) => write!(f, "release {owner}"),
            Op::NewId => f.write_str("new-id"),
            Op::Enqueue(key, element) => write!(f, "enqueue k{key} {element}"),
            Op::Dequeue(key) => write!(f, "dequeue k{key}"),
            Op::Drain(key) => write!(f, "drain k{key}"),
        }
    }
}

impl FromStr for Op {
    type Err = String;
    fn from_str(text: &str) -> Result<Op, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        Ok(match words[..] {
            ["txn", ref accesses @ ..] => Op::Txn(parse_accesses(accesses)?),
            ["get", k] => Op::Get(key(k)?),
            ["put", k, value] => Op::Put(key(k)?, signed(value)?),
            ["cas", k, old, new] => Op::Cas(key(k)?, signed(old)?, signed(new)?),
            ["insert", k, element] => Op::Insert(key(k)?, signed(element)?),
            ["members", k] => Op::Members(key(k)?),
            ["add", k, delta] => Op::Add(key(k)?, signed(delta)?),
            ["count", k] => Op::Count(key(k)?),
            ["transfer", from, to, amount] => {
                let (from, to, amount) = (key(from)?, key(to)?, signed(amount)?);
                if from.max(to) >= ACCOUNTS || from == to || amount < 1 {
                    let last = ACCOUNTS - 1;
                    return Err(format!(
                        "expected two accounts from k0 to k{last}, and a positive amount"
                    ));
                }
                Op::Transfer { from, to, amount }
            }
            ["balances"] => Op::Balances,
            ["acquire", owner] => Op::Acquire(number(owner)?),
            ["release", owner] => Op::Release(number(owner)?),
            ["new-id"] => Op::NewId,
            ["enqueue", k, element] => Op::Enqueue(key(k)?, signed(element)?),
            ["dequeue", k] => Op::Dequeue(key(k)?),
            ["drain", k] => Op::Drain(key(k)?),
            _ => return Err(EXPECTED_OPERATION.to_owned()),
        })
    }
}

const EXPECTED_OPERATION: &str = "expected an operation such as `put k1 81`, `get k1`, \
    `cas k1 1 2`, `txn r k1 append k2 5`, `insert k1 5`, `add k1 2`, `transfer k0 k1 3` or `acquire 1`";

fn parse_accesses(mut words: &[&str]) -> Result<Vec<Access>, String> {
    let mut accesses = Vec::new();
    loop {
        let (access, rest) = match words {
            [] if !accesses.is_empty() => return Ok(accesses),
            ["r", k, rest @ ..] => (Access::Read(key(k)?), rest),
            ["w", k, value, rest @ ..] => (Access::Write(key(k)?, signed(value)?), rest),
            ["append", k, value, rest @ ..] => (Access::Append(key(k)?, signed(value)?), rest),
            _ => return Err("expected `r k1`, `w k1 5` or `append k1 5` after `txn`".to_owned()),
        };
        accesses.push(access);
        words = rest;
    }
}

fn signed(word: &str) -> Result<i64, String> {
    word.parse().map_err(|_| format!("expected a number, found `{word}`"))
}

impl fmt::Display for Ret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ret::Flag(flag) => write!(f, "{flag}"),
            Ret::Value(Some(value)) => write!(f, "{value}"),
            Ret::Value(None) => f.write_str("nothing"),
            Ret::Values(values) => write!(f, "{values:?}"),
            Ret::Reads(reads) if !reads.is_empty() => {
                write!(f, "{:?}", reads[0])?;
                reads[1..].iter().try_for_each(|read| write!(f, " {read:?}"))
            }
            Ret::Done | Ret::Reads(_) => f.write_str("ok"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_read_back_as_they_are_written() {
        let mut draws = crate::Seed(1).draws();
        for workload in Workload::ALL {
            assert_eq!(workload.name().to_uppercase().parse(), Ok(workload));
            for unique in 1..50 {
                let op = workload.generate(&mut draws, unique);
                for op in simplify(&op).into_iter().chain(read_back(&op)).chain([op]) {
                    assert_eq!(op.to_string().parse(), Ok(op));
                }
            }
        }
        for text in ["txn", "txn w k1", "transfer k0 k9 1", "transfer k0 k1 -1"] {
            assert!(text.parse::<Op>().is_err(), "{text}");
        }
    }
}
