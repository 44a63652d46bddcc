//! Compares the history checkers with definitions and with other checkers.

mod corpus;
mod soundness;
