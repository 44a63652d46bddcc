//! Traits that exist only to improve the errors of the compiler about an implementation of [`Spec`].

#[cfg(doc)]
use crate::spec::Spec;
use std::fmt::Display;
use std::hash::Hash;
use std::str::FromStr;

/// Repeats bounds of [`Spec::Op`], so that the compiler names the wrapper that meets them.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be an operation: it needs `Display`, `FromStr`, `PartialEq` and `Hash`",
    label = "use `schism::values::Json<{Self}>`",
    note = "`Json` needs Schism's feature `serde`, and `Serialize` and `Deserialize` for `{Self}`",
    note = "use `Sampled<Json<{Self}>>` if a proptest strategy generates the operations"
)]
pub trait OperationHint: Display + FromStr + PartialEq + Hash {}

#[diagnostic::do_not_recommend]
impl<T: Display + FromStr + PartialEq + Hash> OperationHint for T {}

/// Repeats a bound of [`Spec::Ret`], so that the compiler names the wrapper that meets it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be a response: it needs `Display`",
    label = "use `schism::values::Response<{Self}>`, which prints with `Debug`"
)]
pub trait ResponseHint: Display {}

#[diagnostic::do_not_recommend]
impl<T: Display> ResponseHint for T {}
