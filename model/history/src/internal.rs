//! For the other crates of Schism. Any release may change it.

pub mod allowance;
pub mod bounds;
pub mod durability;
pub mod failure_name;
pub mod hasher;
pub mod kv_counter;
pub mod masks;
pub mod read_back;
pub mod sorting;
pub mod testing;
pub mod text;
