//! Operations, answers and views of any type. Searching, shrinking and reporting work on these, so
//! that they are compiled once and not for each type of node.

use crate::generate::{OperationSet, is_increment};
use schism_core::node::{Event, Io, Node};
use schism_core::schedule::Schedule;
use schism_history::history::History;
use schism_history::id::ClientId;
use schism_history::internal::kv_counter::WithCounters;
use schism_history::seed::Draws;
use schism_history::spec::access::Hints;
use schism_history::spec::kv::PutGet;
use schism_history::spec::kv_delete::PutGetDelete;
use schism_history::spec::workload::AnyWorkload;
use schism_history::spec::{RegisterAccess, Spec};
use schism_properties::judge::workload;
use schism_recording::trace::{BackupRecord, Trace, ViewRecord};
use std::any::{Any, TypeId};
use std::cell::RefCell;
use std::fmt::{self, Debug, Display};
use std::hash::{Hash, Hasher};
use std::rc::Rc;
use std::str::FromStr;
use std::sync::Arc;

/// The node type of a check after `Check::erase`. It has no values:
/// the nodes of the original type still do the work.
pub enum AnyNode {}

impl Node for AnyNode {
    type Spec = AnySpec;
    type Message = ();
    type Timer = ();
    type View = AnyView;

    fn step(&mut self, _: Event<Self>, _: &mut Io<Self>) {
        match *self {}
    }

    fn view(&self) -> AnyView {
        match *self {}
    }
}

/// Answers questions about an existing [`AnyOp`].
///
/// # Panics
/// It cannot create or apply operations, because it does not know their type. Create them with the
/// check's [`OperationSet`], and add properties that apply them before the check is erased.
pub struct AnySpec;

const NEEDS_TYPE: &str = "an erased check cannot do this without the type of its operations";
const IDEMPOTENT_NAMES: [&str; 5] = ["put", "delete", "insert", "acquire", "release"];
const ONE_TYPE: &str = "all values of an erased check come from one type of node";

impl Spec for AnySpec {
    type Op = AnyOp;
    type Ret = AnyRet;
    type State = ();

    const HAS_MODEL: bool = false;
    const HINTS: Hints<Self> =
        Hints { register_access: |op, ret| op.0.register_access(ret), ..Hints::NONE };

    fn init() {}

    fn apply((): &mut (), _: &AnyOp) -> AnyRet {
        panic!("{NEEDS_TYPE}")
    }

    fn part(op: &AnyOp) -> Option<u64> {
        op.0.part()
    }

    fn is_read(op: &AnyOp) -> bool {
        op.0.is_read()
    }

    fn generate(_: &mut Draws, _: u64) -> AnyOp {
        panic!("{NEEDS_TYPE}")
    }

    fn fill_in(op: AnyOp, client: ClientId, history: &History<AnySpec>) -> AnyOp {
        op.0.fill_in(client, history).unwrap_or(op)
    }

    fn probe(_: u64) -> AnyOp {
        panic!("{NEEDS_TYPE}")
    }

    fn read_back(op: &AnyOp) -> Option<AnyOp> {
        op.0.read_back()
    }

    fn write_again(op: &AnyOp, unique: u64) -> Vec<AnyOp> {
        op.0.write_again(unique)
    }

    fn answers_agree(read: &AnyOp, one: &AnyRet, other: &AnyRet) -> bool {
        read.0.answers_agree(one, other)
    }

    fn answer_recurs(read: &AnyOp, answer: &AnyRet, writes: &[&AnyOp]) -> bool {
        read.0.answer_recurs(answer, writes)
    }

    fn next_drain(history: &History<AnySpec>) -> Option<AnyOp> {
        history.operations.first()?.op.0.next_drain(history)
    }

    fn describe_states(history: &History<AnySpec>) -> Vec<String> {
        history
            .operations
            .first()
            .map(|first| first.op.0.describe_states(history))
            .unwrap_or_default()
    }

    fn delete_of(op: &AnyOp) -> Option<AnyOp> {
        op.0.delete_of()
    }

    fn simplify(op: &AnyOp) -> Vec<AnyOp> {
        op.0.simplify()
    }
}

/// The traits that operations and answers have in common, in an object-safe form.
trait Value: Any + Debug + Display + Send + Sync {
    fn equals(&self, other: &dyn Any) -> bool;
    fn hash_into(&self, hasher: &mut dyn Hasher);
}

impl<T: Any + Debug + Display + Send + Sync + PartialEq + Hash> Value for T {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }

    fn hash_into(&self, mut hasher: &mut dyn Hasher) {
        self.hash(&mut hasher);
    }
}

/// An operation together with the functions of its [`Spec`].
trait SpecifiedOp: Send + Sync {
    fn value(&self) -> &dyn Value;
    fn part(&self) -> Option<u64>;
    fn is_read(&self) -> bool;
    fn read_back(&self) -> Option<AnyOp>;
    fn write_again(&self, unique: u64) -> Vec<AnyOp>;
    fn answers_agree(&self, one: &AnyRet, other: &AnyRet) -> bool;
    fn answer_recurs(&self, answer: &AnyRet, writes: &[&AnyOp]) -> bool;
    fn next_drain(&self, history: &History<AnySpec>) -> Option<AnyOp>;
    fn describe_states(&self, history: &History<AnySpec>) -> Vec<String>;
    fn delete_of(&self) -> Option<AnyOp>;
    /// `None` if the operation is complete.
    fn fill_in(&self, client: ClientId, history: &History<AnySpec>) -> Option<AnyOp>;
    fn simplify(&self) -> Vec<AnyOp>;
    fn register_access(&self, ret: Option<&AnyRet>) -> Option<RegisterAccess>;
    fn is_idempotent(&self) -> Option<bool>;
}

struct OpOf<S: Spec>(S::Op);

impl<S: Spec> SpecifiedOp for OpOf<S> {
    fn value(&self) -> &dyn Value {
        &self.0
    }

    fn part(&self) -> Option<u64> {
        S::part(&self.0)
    }

    fn is_read(&self) -> bool {
        S::is_read(&self.0)
    }

    fn read_back(&self) -> Option<AnyOp> {
        S::read_back(&self.0).map(AnyOp::new::<S>)
    }

    fn write_again(&self, unique: u64) -> Vec<AnyOp> {
        S::write_again(&self.0, unique).into_iter().map(AnyOp::new::<S>).collect()
    }

    fn answers_agree(&self, one: &AnyRet, other: &AnyRet) -> bool {
        S::answers_agree(&self.0, downcast(one.value()), downcast(other.value()))
    }

    fn answer_recurs(&self, answer: &AnyRet, writes: &[&AnyOp]) -> bool {
        let writes: Vec<&S::Op> = writes.iter().map(|it| downcast(it.0.value())).collect();
        S::answer_recurs(&self.0, downcast(answer.value()), &writes)
    }

    fn next_drain(&self, history: &History<AnySpec>) -> Option<AnyOp> {
        S::next_drain(&restore::<S>().history(history)).map(AnyOp::new::<S>)
    }

    fn describe_states(&self, history: &History<AnySpec>) -> Vec<String> {
        S::describe_states(&restore::<S>().history(history))
    }

    fn delete_of(&self) -> Option<AnyOp> {
        S::delete_of(&self.0).map(AnyOp::new::<S>)
    }

    fn fill_in(&self, client: ClientId, history: &History<AnySpec>) -> Option<AnyOp> {
        // Bursts and loads make long histories, which would be copied for each request.
        let complete = [
            TypeId::of::<PutGet>(),
            TypeId::of::<PutGetDelete>(),
            TypeId::of::<WithCounters<false>>(),
            TypeId::of::<WithCounters<true>>(),
            TypeId::of::<AnyWorkload>(),
        ];
        (!complete.contains(&TypeId::of::<S>())).then(|| {
            AnyOp::new::<S>(S::fill_in(self.0.clone(), client, &restore::<S>().history(history)))
        })
    }

    fn simplify(&self) -> Vec<AnyOp> {
        S::simplify(&self.0).into_iter().map(AnyOp::new::<S>).collect()
    }

    fn register_access(&self, ret: Option<&AnyRet>) -> Option<RegisterAccess> {
        (S::HINTS.register_access)(&self.0, ret.map(|ret| downcast(ret.value())))
    }

    fn is_idempotent(&self) -> Option<bool> {
        if self.register_access(None).is_some() {
            return Some(true);
        }
        if !S::HAS_MODEL {
            // The name that the user gave the operation is the only hint of what it does.
            let text = self.0.to_string();
            return Some(
                text.split(' ').next().is_some_and(|name| IDEMPOTENT_NAMES.contains(&name)),
            );
        }
        let mut once = S::init();
        S::apply(&mut once, &self.0);
        let mut twice = once.clone();
        S::apply(&mut twice, &self.0);
        (once != S::init()).then(|| once == twice)
    }
}

fn downcast<T: Any>(value: &dyn Any) -> &T {
    value.downcast_ref().expect(ONE_TYPE)
}

/// An operation of any [`Spec`]. It prints, compares and hashes like the original.
#[derive(Clone)]
pub struct AnyOp(Arc<dyn SpecifiedOp>);

impl AnyOp {
    fn new<S: Spec>(op: S::Op) -> AnyOp {
        AnyOp(Arc::new(OpOf::<S>(op)))
    }

    fn value(&self) -> &dyn Value {
        self.0.value()
    }
}

impl FromStr for AnyOp {
    type Err = &'static str;

    /// Always fails; use `Subject::parse`.
    fn from_str(_: &str) -> Result<AnyOp, &'static str> {
        Err(NEEDS_TYPE)
    }
}

/// An answer of any [`Spec`]. It prints, compares and hashes like the original.
#[derive(Clone)]
pub struct AnyRet(Arc<dyn Value>);

impl AnySpec {
    /// Whether a write is known to leave the same state if it is applied twice in a row. `None` if it does not
    /// change the initial state, as with a removal from an empty queue.
    pub fn is_idempotent(op: &AnyOp) -> Option<bool> {
        op.0.is_idempotent()
    }

    /// Whether a history has transactions, and its final reads lack an acknowledged commit.
    pub fn loses_commits(history: &History<AnySpec>) -> bool {
        let transactions = workload::as_transactions(history, |op| op.value(), |ret| ret.value());
        transactions.is_some_and(|history| workload::loses_commits(&history))
    }
}

impl AnyRet {
    fn value(&self) -> &dyn Value {
        &*self.0
    }
}

macro_rules! forward_to_value {
    ($name:ty) => {
        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.value().equals(other.value())
            }
        }

        impl Hash for $name {
            fn hash<H: Hasher>(&self, hasher: &mut H) {
                self.value().hash_into(hasher);
            }
        }

        impl Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                Debug::fmt(self.value(), f)
            }
        }

        impl Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                Display::fmt(self.value(), f)
            }
        }
    };
}

forward_to_value!(AnyOp);
forward_to_value!(AnyRet);

/// The original views of a run. Views need not be `Clone`, so they stay in one list.
type Views<View> = RefCell<Vec<ViewRecord<View>>>;

trait ViewList: Any {
    fn print(&self, index: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result;
}

impl<View: Debug + 'static> ViewList for Views<View> {
    fn print(&self, index: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.borrow()[index].view.fmt(f)
    }
}

/// A view of any node. It prints like the original.
#[derive(Clone)]
pub struct AnyView {
    list: Rc<dyn ViewList>,
    index: usize,
}

impl AnyView {
    /// Whether the original view satisfies `condition`.
    pub fn satisfies<View: 'static>(&self, condition: &dyn Fn(&View) -> bool) -> bool {
        condition(&downcast::<Views<View>>(&*self.list).borrow()[self.index].view)
    }
}

impl Debug for AnyView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.list.print(self.index, f)
    }
}

/// The original views of the run to which these belong; `None` if it has none.
pub fn original_views<View: 'static>(views: &[ViewRecord<AnyView>]) -> Option<&Views<View>> {
    views.first().map(|record| downcast(&*record.view.list))
}

/// Converts values with the operations and answers of one [`Spec`] to those of another.
pub struct Conversion<From: Spec, To: Spec> {
    /// Converts an operation.
    pub op: fn(&From::Op) -> To::Op,
    /// Converts an answer.
    pub ret: fn(&From::Ret) -> To::Ret,
}

/// A copy of a value that has the wanted type already, as those of an erased check do.
fn unchanged<T: Any + Clone>(value: &dyn Any) -> Option<T> {
    value.downcast_ref().cloned()
}

/// The conversion that hides the types of `S`.
pub fn erase<S: Spec>() -> Conversion<S, AnySpec> {
    Conversion {
        op: |op| unchanged(op).unwrap_or_else(|| AnyOp::new::<S>(op.clone())),
        ret: |ret| unchanged(ret).unwrap_or_else(|| AnyRet(Arc::new(ret.clone()))),
    }
}

/// The inverse of [`erase`].
pub fn restore<S: Spec>() -> Conversion<AnySpec, S> {
    Conversion {
        op: |op| unchanged(op).unwrap_or_else(|| downcast::<S::Op>(op.value()).clone()),
        ret: |ret| unchanged(ret).unwrap_or_else(|| downcast::<S::Ret>(ret.value()).clone()),
    }
}

type Backups<S> = Vec<BackupRecord<<S as Spec>::Op, <S as Spec>::Ret>>;

impl<From: Spec, To: Spec> Conversion<From, To> {
    /// Converts a schedule.
    pub fn schedule(&self, schedule: &Schedule<From::Op>) -> Schedule<To::Op> {
        schedule.map_operations(self.op)
    }

    /// Converts a history.
    pub fn history(&self, history: &History<From>) -> History<To> {
        history.map(self.op, self.ret)
    }

    pub fn backups(&self, backups: &[BackupRecord<From::Op, From::Ret>]) -> Backups<To> {
        let mut converted = Vec::new();
        for BackupRecord { node, began, ended, restored } in backups {
            let mut answers = Vec::new();
            for (op, ret) in restored.as_deref().unwrap_or_default() {
                answers.push(((self.op)(op), (self.ret)(ret)));
            }
            let restored = restored.as_ref().map(|_| answers).map_err(String::clone);
            converted.push(BackupRecord { node: *node, began: *began, ended: *ended, restored });
        }
        converted
    }
}

/// The functions that create operations of `S`, with the type of their results hidden.
pub fn erased_operations<S: Spec>() -> OperationSet<AnyOp> {
    OperationSet {
        parse: |text| (OperationSet::of::<S>().parse)(text).map(AnyOp::new::<S>),
        generate: |draws, unique| AnyOp::new::<S>(S::generate(draws, unique)),
        probe: |unique| AnyOp::new::<S>(S::probe(unique)),
        is_increment: |op| is_increment::<S>(&(restore::<S>().op)(op)),
        make_sequence: S::MAKE_SEQUENCE.and(Some(make_erased_sequence::<S>)),
        ..OperationSet::of::<AnySpec>()
    }
}

fn make_erased_sequence<S: Spec>(erased: &mut [AnyOp], seed: schism_history::Seed) {
    let Some(make_sequence) = S::MAKE_SEQUENCE else { return };
    let mut operations: Vec<S::Op> = erased.iter().map(restore::<S>().op).collect();
    make_sequence(&mut operations, seed);
    erased.iter_mut().zip(operations).for_each(|(place, op)| *place = AnyOp::new::<S>(op));
}

/// Hides the types in a trace.
pub fn erase_trace<N: Node>(mut trace: Trace<N>) -> Trace<AnyNode> {
    let list: Rc<Views<N::View>> = Rc::new(RefCell::new(std::mem::take(&mut trace.views)));
    let mut views = Vec::with_capacity(list.borrow().len());
    for &ViewRecord { at, node, incarnation, .. } in &*list.borrow() {
        let view = AnyView { list: list.clone(), index: views.len() };
        views.push(ViewRecord { at, node, incarnation, view });
    }
    let erase = erase::<N::Spec>();
    let (history, backups) = (erase.history(&trace.history), erase.backups(&trace.backups));
    trace.with_values(history, backups, views)
}

/// A copy of a trace with its types hidden. It has no views, since they need not be `Clone`.
pub fn erase_without_views<N: Node>(trace: &Trace<N>) -> Trace<AnyNode> {
    let erase = erase::<N::Spec>();
    trace.copy_with_values(erase.history(&trace.history), erase.backups(&trace.backups), Vec::new())
}

/// The trace from which this one was erased. Other copies of the erased trace lose their views.
pub fn restore_trace<N: Node>(trace: Trace<AnyNode>) -> Trace<N> {
    let restore = restore::<N::Spec>();
    let (history, backups) = (restore.history(&trace.history), restore.backups(&trace.backups));
    let views = original_views(&trace.views).map(RefCell::take).unwrap_or_default();
    trace.with_values(history, backups, views)
}

/// Calls `read` with the trace from which this one was erased.
pub fn with_original_trace<N: Node>(trace: &Trace<AnyNode>, read: &mut dyn FnMut(&Trace<N>)) {
    let original = restore_trace(copy_of(trace));
    read(&original);
    if let Some(list) = original_views(&trace.views) {
        list.replace(original.views);
    }
}

/// Not generic, so that the code which clones a trace is compiled once.
fn copy_of(trace: &Trace<AnyNode>) -> Trace<AnyNode> {
    trace.clone()
}
