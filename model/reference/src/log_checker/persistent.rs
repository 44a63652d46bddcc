//! The two kinds of lists in which the reference can store what nodes reported.
//!
//! A hunt processes many thousands of facts and needs only the final state: plain vectors, changed
//! in place, are fastest. The timeline and the search through a model keep the state after every
//! fact: persistent vectors share what two states have in common. The checking code is the same for
//! both.

use std::fmt::Debug;
use std::ops::IndexMut;

/// Selects the type of all growing lists.
pub trait ListKind: Clone + Debug + 'static {
    /// The list type for items of type `T`.
    type List<T: Clone + Debug + 'static>: GrowableList<T>;
}

/// The list operations that the reference needs.
pub trait GrowableList<T>: Clone + Debug + Default + IndexMut<usize, Output = T> {
    /// Number of items.
    fn len(&self) -> usize;
    /// The item at `index`, or `None` beyond the end.
    fn get(&self, index: usize) -> Option<&T>;
    /// Iterates over all items, from the first.
    fn iter<'a>(&'a self) -> impl DoubleEndedIterator<Item = &'a T> + ExactSizeIterator
    where
        T: 'a;
    /// Adds an item at the end.
    fn push(&mut self, item: T);
    /// Inserts an item at `index`.
    fn insert(&mut self, index: usize, item: T);
    /// Keeps only the first `len` items. Does nothing if there are fewer.
    fn truncate(&mut self, len: usize);

    /// Whether the list is empty.
    #[inline]
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The last item.
    #[inline]
    fn last(&self) -> Option<&T> {
        self.get(self.len().wrapping_sub(1))
    }

    /// The start of the longest suffix whose items all satisfy `is_later`. It finds a recent item of a sorted list quickly.
    #[inline]
    fn position_from_end(&self, is_later: impl Fn(&T) -> bool) -> usize {
        self.iter().rposition(|item| !is_later(item)).map_or(0, |earlier| earlier + 1)
    }

    /// Appends copies of `item` until the list has `len` items.
    #[inline]
    fn grow_to(&mut self, len: usize, item: &T)
    where
        T: Clone,
    {
        while self.len() < len {
            self.push(item.clone());
        }
    }
}

/// Stores lists as [`Vec`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct VecLists;

/// Stores lists as persistent vectors, which are cheap to clone and a little slower to change.
#[cfg(feature = "explorer")]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PersistentLists;

impl ListKind for VecLists {
    type List<T: Clone + Debug + 'static> = Vec<T>;
}

#[cfg(feature = "explorer")]
impl ListKind for PersistentLists {
    type List<T: Clone + Debug + 'static> = im::Vector<T>;
}

impl<T: Clone + Debug> GrowableList<T> for Vec<T> {
    #[inline]
    fn len(&self) -> usize {
        Vec::len(self)
    }

    #[inline]
    fn get(&self, index: usize) -> Option<&T> {
        <[T]>::get(self, index)
    }

    #[inline]
    fn iter<'a>(&'a self) -> impl DoubleEndedIterator<Item = &'a T> + ExactSizeIterator
    where
        T: 'a,
    {
        <[T]>::iter(self)
    }

    #[inline]
    fn push(&mut self, item: T) {
        Vec::push(self, item);
    }

    #[inline]
    fn insert(&mut self, index: usize, item: T) {
        Vec::insert(self, index, item);
    }

    #[inline]
    fn truncate(&mut self, len: usize) {
        Vec::truncate(self, len);
    }
}

#[cfg(feature = "explorer")]
impl<T: Clone + Debug> GrowableList<T> for im::Vector<T> {
    fn len(&self) -> usize {
        im::Vector::len(self)
    }

    fn get(&self, index: usize) -> Option<&T> {
        im::Vector::get(self, index)
    }

    fn iter<'a>(&'a self) -> impl DoubleEndedIterator<Item = &'a T> + ExactSizeIterator
    where
        T: 'a,
    {
        im::Vector::iter(self)
    }

    fn push(&mut self, item: T) {
        self.push_back(item);
    }

    fn insert(&mut self, index: usize, item: T) {
        im::Vector::insert(self, index, item);
    }

    fn truncate(&mut self, len: usize) {
        // `im::Vector::truncate` panics if the vector is shorter than `len`.
        if len < self.len() {
            im::Vector::truncate(self, len);
        }
    }
}
