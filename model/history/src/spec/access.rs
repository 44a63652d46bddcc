//! Describes what an operation did to an object, as far as its answer shows it. A checker that
//! knows this can judge a history without a search.

use super::Spec;

/// The effect of one operation on a register; see
/// [`Hints::register_access`]. Values are numbers; `None` is
/// an empty register.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RegisterAccess {
    /// The register holds this value afterwards, whatever it held before.
    Write(Option<u64>),
    /// The register holds this value and is left unchanged.
    Read(Option<u64>),
    /// The register held the first value before and holds the second one afterwards.
    Swap(Option<u64>, Option<u64>),
    /// The register holds any value except this one and is left unchanged, as after a failed
    /// compare-and-set.
    FailedSwap(Option<u64>),
}

/// The effect of an operation on a counter that begins at 0, or its possible effect if the answer is
/// unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CounterAccess {
    /// It added this number, and its answer does not depend on the sum.
    Add(i64),
    /// It found this sum.
    Read(i64),
}

/// Which of its values a collection returns first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RemovalOrder {
    /// The value that was put in first: a queue.
    Oldest,
    /// The value that was put in last: a stack.
    Newest,
    /// The smallest value: a priority queue.
    Smallest,
}

/// The effect of an operation on a collection, or its possible effect if the answer is unknown.
/// Values are numbers; a priority queue compares them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CollectionAccess {
    /// It put this value in.
    Put(u64),
    /// It took this value out.
    Take(u64),
    /// It found the collection empty.
    FoundEmpty,
    /// It may have taken a value out, or may still do so; the value is unknown.
    UnknownTake,
}

/// The effect of an operation on lists, or its possible effect if the answer is unknown. Lists and
/// values are identified by numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ListAccess<'r> {
    /// It appended a value to a list.
    Append {
        /// The list.
        list: u64,
        /// The value that was appended.
        value: u64,
        /// Length of the list after the append, if the answer reported it.
        length: Option<u64>,
    },
    /// It read the lists from `first` through `last` at one moment.
    Scan {
        /// The first list that was read.
        first: u64,
        /// The last list that was read.
        last: u64,
        /// Pairs of a list and one of its values, sorted by list; the values of a list are in its
        /// order.
        found: &'r [(u64, u64)],
    },
}

/// The position of an operation among the changes of the object, which are numbered from 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangePosition {
    /// It is the change with this number. No two operations share one.
    Change(u64),
    /// It changed nothing, and took effect after at least the first and at most the second number
    /// of changes.
    Between(u64, u64),
    /// It is a change that came after all numbered ones. Several such changes may come in any
    /// order.
    AfterNumbered,
    /// Its position is unknown: it may be any change that no other operation is, or none.
    Anywhere,
    /// Its position is unknown, and no answer depends on it.
    Irrelevant,
}

/// The positions of some operations.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ChangePositions {
    /// The position of each operation, in the order in which the operations were given.
    pub positions: Vec<ChangePosition>,
    /// Whether every order that respects these positions explains all answers. If not, the judge
    /// replays the operations to check their answers.
    pub explain_all_answers: bool,
}

/// An operation, and its answer if it has one.
pub type OpAndAnswer<'a, Op, Ret> = (&'a Op, Option<&'a Ret>);

/// The function type of [`Hints::collection_access`].
pub type CollectionHint<S> =
    fn(&<S as Spec>::Op, Option<&<S as Spec>::Ret>) -> Option<(RemovalOrder, CollectionAccess)>;

/// The function type of [`Hints::change_positions`].
pub type ChangePositionsHint<S> =
    for<'a> fn(&[OpAndAnswer<'a, <S as Spec>::Op, <S as Spec>::Ret>]) -> Option<ChangePositions>;

/// Functions that interpret the operations of an object, so that histories can be judged without a
/// search. Each must agree with [`Spec::apply`] and returns `None` if it does not apply.
///
/// An operation that was answered is interpreted with its answer: what did it do? One without an
/// answer (`None`): what may it still do?
pub struct Hints<S: Spec> {
    /// The effect of an operation on a register, if its part of the object is one. Before all
    /// operations a register holds `None`.
    pub register_access: fn(&S::Op, Option<&S::Ret>) -> Option<RegisterAccess>,
    /// The value that an operation put into or took out of a collection, if its part is one.
    pub collection_access: CollectionHint<S>,
    /// The effect of an operation on append-only lists, if its part consists of them.
    pub list_access: for<'r> fn(&S::Op, Option<&'r S::Ret>) -> Option<ListAccess<'r>>,
    /// The positions of a part's operations in the total order of its changes, if the answers show
    /// them: by revisions, offsets, or the length of what was read.
    pub change_positions: ChangePositionsHint<S>,
    /// The approximate number of bytes that a state takes on the heap. It must be fast. Checkers stop
    /// when all states that they have to remember take too much memory.
    pub heap_bytes: fn(&S::State) -> usize,
}

impl<S: Spec> Hints<S> {
    /// No hints: histories are judged by a search.
    pub const NONE: Hints<S> = Hints {
        register_access: |_, _| None,
        collection_access: |_, _| None,
        list_access: |_, _| None,
        change_positions: |_| None,
        heap_bytes: |_| 0,
    };
}

/// Calls the [`Hints`] of an object.
pub trait Hinted: Spec {
    /// See [`Hints::register_access`].
    #[inline]
    fn register_access(op: &Self::Op, ret: Option<&Self::Ret>) -> Option<RegisterAccess> {
        (Self::HINTS.register_access)(op, ret)
    }

    /// See [`Hints::collection_access`].
    #[inline]
    fn collection_access(
        op: &Self::Op,
        ret: Option<&Self::Ret>,
    ) -> Option<(RemovalOrder, CollectionAccess)> {
        (Self::HINTS.collection_access)(op, ret)
    }

    /// See [`Hints::list_access`].
    #[inline]
    fn list_access<'r>(op: &Self::Op, ret: Option<&'r Self::Ret>) -> Option<ListAccess<'r>> {
        (Self::HINTS.list_access)(op, ret)
    }

    /// See [`Hints::change_positions`].
    #[inline]
    fn change_positions(part: &[OpAndAnswer<'_, Self::Op, Self::Ret>]) -> Option<ChangePositions> {
        (Self::HINTS.change_positions)(part)
    }
}

impl<S: Spec> Hinted for S {}
