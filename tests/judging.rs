//! Tests of the properties, claims and workloads: each fails a broken system and passes a correct one.

mod availability;
mod available_keys;
mod claims;
mod eventual;
mod gauges;
mod large_groups;
mod library_facts;
mod loose_facts;
mod measures;
pub(crate) mod own_models;
mod properties;
mod protocol_rules;
mod protocols;
mod requests;
mod sabotage;
mod sabotaged_store;
mod streams;
mod warnings;
mod weaker;
mod workloads;
