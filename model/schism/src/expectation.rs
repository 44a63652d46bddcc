//! Expectations in scenarios, such as "within 2 s all nodes follow one leader", and what a run
//! records so that they can be checked.
//!
//! An expectation is a step of the schedule with a time like any other. Running it only records
//! when it starts, so it is saved, replayed and shrunk together with the faults that give it its
//! meaning.

pub use schism_core::expectation::{
    ActiveExpectation, ClusterView, Expectation, ExpectationLog, ExpectationResult,
    ExpectationWindow, ExpectedCondition, GaugeRange, Load, NodeStatus, StatusChange,
};
