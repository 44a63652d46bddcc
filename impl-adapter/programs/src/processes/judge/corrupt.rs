//! Makes copies of a run with wrong answers and facts. A judge that accepts all of them may be unable to fail.

use serde_json::Value;
use std::collections::BTreeMap;

/// Larger than the numbers that clients write.
const UNUSED_NUMBER: i64 = 2_000_000_000;

/// A change of all results and all fields of facts. The values keep their types, so that the judge can read them.
#[derive(Clone, Copy)]
enum Corruption {
    /// Numbers and texts that nobody wrote, in descending order; opposite flags, and duplicates in lists.
    Invent,
    /// Each value equals the last one of its kind that is neither `null` nor `false`.
    Repeat,
    /// The values of each kind come in the opposite order.
    Reverse,
    /// Negative numbers and empty lists.
    Lose,
}

/// The corrupted copies of a judge's input.
pub(super) fn corrupted_runs(input: &str) -> impl Iterator<Item = String> {
    let all = [Corruption::Invent, Corruption::Repeat, Corruption::Reverse, Corruption::Lose];
    all.into_iter().map(|corruption| corruption.apply_to_run(input)).filter(move |it| it != input)
}

impl Corruption {
    fn apply_to_run(self, input: &str) -> String {
        let mut lines: Vec<String> = input.lines().map(|line| format!("{line}\n")).collect();
        let mut kinds: BTreeMap<(&str, String), Vec<(usize, Value)>> = BTreeMap::new();
        for (index, line) in lines.iter().enumerate() {
            let event: Value = serde_json::from_str(line).unwrap_or_default();
            let field = match event["type"].as_str() {
                Some("ok") => "result",
                Some("fact") => "fields",
                _ => continue,
            };
            let kind = kinds.entry((field, event["name"].to_string())).or_default();
            kind.push((index, event[field].clone()));
        }
        for ((field, _), values) in &kinds {
            let last = values.iter().map(|(_, it)| it).rfind(|it| !it.is_null() && **it != false);
            for ((index, old), (_, mirrored)) in values.iter().zip(values.iter().rev()) {
                let new = match self {
                    Corruption::Repeat => last.unwrap_or(old).clone(),
                    Corruption::Reverse => mirrored.clone(),
                    _ => self.apply_to_value(old, UNUSED_NUMBER - *index as i64),
                };
                // A judge in a shell may depend on the order of the members.
                let [old, new] = [old, &new].map(|value| format!("\"{field}\":{value}"));
                lines[*index] = lines[*index].replacen(&old, &new, 1);
            }
        }
        lines.concat()
    }

    fn apply_to_value(self, value: &Value, unused: i64) -> Value {
        let apply = |inner| self.apply_to_value(inner, unused);
        match (self, value) {
            (_, Value::Null) => Value::Null,
            (_, Value::Object(members)) => {
                members.iter().map(|(name, inner)| (name.clone(), apply(inner))).collect()
            }
            (Corruption::Lose, Value::Number(_)) => (-1).into(),
            (Corruption::Lose, Value::Array(_)) => Value::Array(Vec::new()),
            (Corruption::Lose, _) => value.clone(),
            (_, Value::Bool(flag)) => (!flag).into(),
            (_, Value::Number(_)) => unused.into(),
            (_, Value::String(_)) => unused.to_string().into(),
            (_, Value::Array(items)) => items.iter().chain(items.last()).map(apply).collect(),
        }
    }
}
