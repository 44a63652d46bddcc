//! Searches, shrinks, confirms and evaluates, for every kind of target.
//!
//! This code has no type parameter, so a user's test does not compile it again. Its modules are stages, each of which
//! uses only [`settings`] and the stages before it:
//!
//! 1. [`subject`]: the system under test and its runner.
//! 2. [`execute`]: runs within limits, and the results that they share.
//! 3. [`trials`]: measures the system, and generates cases that fit it.
//! 4. [`evidence`]: counts what a run has tested.
//! 5. [`shrink`]: makes a failing schedule smaller.
//! 6. [`hunt`]: runs cases until one fails, and has it shrunk.
//! 7. [`explain`]: the report on a failure.
//! 8. [`saved`]: saves and replays failures.
//! 9. [`run`]: a whole check or scenario.

pub(crate) mod evidence;
pub(crate) mod execute;
pub(crate) mod explain;
pub(crate) mod hunt;
pub(crate) mod run;
pub(crate) mod saved;
pub(crate) mod settings;
pub(crate) mod shrink;
pub(crate) mod subject;
pub(crate) mod trials;

#[cfg(test)]
mod hang_tests;
#[cfg(test)]
mod test_node;
