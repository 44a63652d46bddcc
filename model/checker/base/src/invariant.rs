//! Asserts Schism's own invariants, in all builds. A broken one is a panic whose message has a fixed prefix. Code that
//! catches panics must [pass it on](pass_on), so that it never becomes a verdict on the user's system.

use std::any::Any;
use std::fmt::Display;
use std::panic::{Location, resume_unwind};

const PREFIX: &str = "a bug in Schism: ";

/// Like `assert!`, for a condition that holds whatever the user's system does. The message says what has happened
/// instead, in one line.
#[macro_export]
macro_rules! invariant {
    ($holds:expr, $($message:tt)+) => {{
        let holds: bool = $holds;
        if !holds {
            $crate::invariant::broken(&format_args!($($message)+));
        }
    }};
}

/// Reports a broken invariant.
#[cold]
#[inline(never)]
#[track_caller]
pub fn broken(what: &dyn Display) -> ! {
    panic!("{} ({})", label(what), Location::caller())
}

/// The message for a panic that reports this as a bug in Schism.
pub fn label(what: &dyn Display) -> String {
    format!("{PREFIX}{what}")
}

/// The message of a panic, if a broken invariant has caused it.
pub fn message_of(payload: &(dyn Any + Send)) -> Option<&str> {
    payload.downcast_ref::<String>().map(String::as_str).filter(|text| text.starts_with(PREFIX))
}

/// Continues a caught panic if a broken invariant has caused it. Returns any other panic.
pub fn pass_on(payload: Box<dyn Any + Send>) -> Box<dyn Any + Send> {
    if message_of(&*payload).is_some() {
        resume_unwind(payload);
    }
    payload
}
