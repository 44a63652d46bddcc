//! Tests of what searches and scenarios try, and of what they find.

#[cfg(unix)]
mod aborts;
mod canaries;
mod determinism;
mod generated_cases;
mod leases;
mod matrix;
mod power;
mod scenarios;
mod searches;
mod shrinking;
mod small_cases;
mod stopped;
mod timeouts;
