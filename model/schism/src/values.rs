//! Wrappers that make ordinary types the operations and the responses of a [`Spec`](crate::Spec).
//!
//! | Wrapper | Gives a type |
//! |---|---|
//! | [`Sampled`] | values from a proptest strategy, which also shrinks them |
//! | `Json` (feature `serde`) | the text form that regression files need, in place of `Display` and `FromStr` |
//! | [`Response`] | the `Display` that reports need, as for `Option<u64>` |
//!
//! Each dereferences to its value, and `op.as_inner()` returns that of a `Sampled<Json<T>>`.
//! `schism docs proptest-state-machine` prints an example with all three.

#[cfg(feature = "serde")]
mod json;
pub(crate) mod sampled;

#[cfg(feature = "serde")]
pub use json::Json;
pub use sampled::Sampled;

use std::fmt::{self, Debug, Display};
use std::ops::Deref;

/// A response that reports print with `Debug`. [`Io::ok`](crate::Io::ok) wraps a value by itself.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(transparent))]
pub struct Response<T>(pub T);

impl<T> From<T> for Response<T> {
    fn from(value: T) -> Response<T> {
        Response(value)
    }
}

impl<T> Deref for Response<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Debug> Display for Response<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}
