//! A simple model of the store, as a user would write it. The judge and the test commands share it.

use crate::client::parse_request;
use crate::replica::{Access, Request};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// A request that was not refused.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Operation {
    pub request: Request,
    pub node: String,
    pub invoked: u64,
    /// `None` if the outcome is unknown.
    pub completed: Option<u64>,
    pub result: Option<i64>,
    /// Whether it was sent after all faults had ended.
    pub is_final: bool,
}

impl Operation {
    fn precedes(&self, other: &Operation) -> bool {
        self.completed.is_some_and(|time| time < other.invoked)
    }
}

/// Runs as a judge: checks the events on the standard input.
pub fn judge_input(promise: &str) -> Result<(), String> {
    let lines = std::io::stdin().lines().map_while(Result::ok);
    let events = lines.map(|line| serde_json::from_str(&line).expect("an event is JSON"));
    let operations = events.filter_map(|event: Value| {
        Some(Operation {
            request: parse_request(&event["name"], &event["fields"])?,
            node: event["node"].to_string(),
            invoked: event["invoke"].as_u64().filter(|_| event["type"] != "refused")?,
            completed: event["event"].as_u64().filter(|_| event["type"] == "ok"),
            result: event["result"].as_i64(),
            is_final: event["client"] == "probe",
        })
    });
    check(promise, &Vec::from_iter(operations))
}

/// Checks all reads of a `linearizable` store. Otherwise it checks the last final read of each key at each node.
pub(crate) fn check(promise: &str, history: &[Operation]) -> Result<(), String> {
    let mut last_reads = BTreeMap::new();
    for read in history.iter().filter(|it| it.request.1 == Access::Read && it.completed.is_some()) {
        if promise == "linearizable" {
            check_read(read, history, &Operation::precedes)?;
        } else if read.is_final {
            last_reads.insert((read.request.0, &read.node), read);
        }
    }
    let mut values = BTreeMap::new();
    for ((key, _), read) in last_reads {
        // With many writers, only the writes at one node are ordered.
        check_read(read, history, &|old, new| {
            old.precedes(new) && (promise == "keeps-writes" || old.node == new.node)
        })?;
        if *values.entry(key).or_insert(read.result) != read.result {
            return Err(format!("the model rejects different values of k{key}"));
        }
    }
    Ok(())
}

fn check_read(
    read: &Operation,
    history: &[Operation],
    is_replaced_by: &dyn Fn(&Operation, &Operation) -> bool,
) -> Result<(), String> {
    let is_write = |it: &&Operation| it.request.0 == read.request.0 && it.request.1 != Access::Read;
    let possible = || history.iter().filter(is_write).filter(|write| !read.precedes(write));
    let certain = || possible().filter(|write| write.precedes(read));
    let amount = |it: &Operation| if let Access::Add(amount) = it.request.1 { amount } else { 0 };
    let (least, most): (i64, i64) = (certain().map(amount).sum(), possible().map(amount).sum());
    let is_valid = match read.result {
        value if most > 0 => (least..=most).contains(&value.unwrap_or(0)),
        None | Some(0) if certain().next().is_none() => true,
        value => possible().any(|write| {
            Some(write.request.1) == value.map(Access::Put)
                && !certain().any(|later| is_replaced_by(write, later))
        }),
    };
    if is_valid { Ok(()) } else { Err(format!("the model rejects a read\n{read:?}")) }
}
