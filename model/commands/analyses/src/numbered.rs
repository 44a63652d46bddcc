//! Replaces the values of a register, queue or stack by numbers. These objects only compare their
//! values, and the methods that need no search work on numbers.

use schism::history::{History, Outcome};
use schism::spec::object::{Object, Op, Ret, Value};
use schism_history::linearizability::Refutation;
use std::collections::BTreeMap;

/// A history with the same operations at the same indices, and only numbers or nil as values.
pub struct NumberedHistory {
    pub history: History<Object>,
    /// The value that each number stands for.
    values: Vec<Value>,
}

impl NumberedHistory {
    /// `None` if all values are numbers already, or if the object does more than compare them.
    pub fn new(original: &History<Object>) -> Option<NumberedHistory> {
        let mut has_other_values = false;
        for operation in &original.operations {
            let found = match &operation.outcome {
                Outcome::Ok(Ret::Value(found)) => found,
                _ => &Value::Nil,
            };
            let values = match &operation.op {
                Op::Read(_) | Op::Dequeue | Op::Pop => [found, found],
                Op::Write(_, value) | Op::Enqueue(value) | Op::Push(value) => [value, value],
                Op::Cas(_, expected, value) => [expected, value],
                _ => return None,
            };
            has_other_values |=
                values.iter().any(|it| matches!(it, Value::Text(_) | Value::List(_)));
        }
        has_other_values.then(|| NumberedHistory::replace_values(original.clone()))
    }

    fn replace_values(mut history: History<Object>) -> NumberedHistory {
        let mut numbers: BTreeMap<Value, i64> = BTreeMap::new();
        let mut values = Vec::new();
        let mut replace = |value: &mut Value| {
            if *value != Value::Nil {
                let number = numbers.entry(value.clone()).or_insert_with(|| {
                    values.push(value.clone());
                    values.len() as i64 - 1
                });
                *value = Value::Number(*number);
            }
        };
        for operation in &mut history.operations {
            match &mut operation.op {
                Op::Write(_, value) | Op::Enqueue(value) | Op::Push(value) => replace(value),
                Op::Cas(_, expected, value) => [expected, value].into_iter().for_each(&mut replace),
                _ => {}
            }
            if let Outcome::Ok(Ret::Value(found)) = &mut operation.outcome {
                replace(found);
            }
        }
        NumberedHistory { history, values }
    }

    /// Writes the right answers of a refutation with the original values.
    pub fn restore_answers(&self, refutation: &mut Refutation) {
        for answer in &mut refutation.right_answers {
            if let Some(value) = answer.parse().ok().and_then(|at: usize| self.values.get(at)) {
                *answer = value.to_string();
            }
        }
    }
}
