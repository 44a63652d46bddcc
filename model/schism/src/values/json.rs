//! Gives any type that implements serde's traits the text form of an operation.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt::{self, Debug, Display, Write};
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::str::FromStr;
use std::sync::Arc;

/// An operation whose text is its JSON. The variant of an enum comes first, as in `Push 7` or `Put ["a",1]`.
///
/// A regression file has this text, so it replays even after the generator has changed. Operations compare and hash by
/// their texts. Use `BTreeSet` in place of `HashSet`, whose text differs from run to run.
pub struct Json<T>(Arc<(T, String)>);

impl<T: Serialize + DeserializeOwned> Json<T> {
    /// Wraps a value as a replay will read it. For example, JSON turns `Some(None)` into `None`.
    ///
    /// # Panics
    /// JSON cannot express the value, such as a NaN or a map whose keys are tuples.
    #[must_use]
    pub fn new(value: T) -> Json<T> {
        let json = serde_json::to_value(value).and_then(|json| Json::of_json(&json));
        json.unwrap_or_else(|error| {
            panic!("a value of `{}` has no JSON form: {error}", std::any::type_name::<T>())
        })
    }

    fn of_json(json: &Value) -> serde_json::Result<Json<T>> {
        let value = T::deserialize(json)?;
        let text = to_text(&serde_json::to_value(&value)?);
        Ok(Json(Arc::new((value, text))))
    }
}

/// Whether a word can stand without quotes.
fn is_name(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && word.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-".contains(letter))
        && !["true", "false", "null"].contains(&word)
}

fn to_text(json: &Value) -> String {
    let only_field = json.as_object().filter(|it| it.len() == 1).and_then(|it| it.iter().next());
    let plain = match (json, only_field) {
        (Value::String(name), _) if is_name(name) => name.clone(),
        (_, Some((name, content))) if is_name(name) => format!("{name} {content}"),
        _ => json.to_string(),
    };
    // In a schedule, `;` ends a step and `#` begins a comment. JSON has these only within strings.
    let mut text = String::new();
    for letter in plain.chars() {
        if (letter.is_ascii_graphic() && !";#".contains(letter))
            || (letter == ' ' && !text.ends_with(' '))
        {
            text.push(letter);
        } else {
            // Writing to a string cannot fail.
            letter
                .encode_utf16(&mut [0; 2])
                .iter()
                .for_each(|unit| _ = write!(text, "\\u{unit:04x}"));
        }
    }
    text
}

impl<T: Serialize + DeserializeOwned> FromStr for Json<T> {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> serde_json::Result<Json<T>> {
        let text = text.trim();
        Json::of_json(&match text.split_once(char::is_whitespace) {
            None if is_name(text) => Value::from(text),
            Some((name, content)) if is_name(name) => {
                Value::from_iter([(name, serde_json::from_str::<Value>(content)?)])
            }
            _ => serde_json::from_str(text)?,
        })
    }
}

impl<T> Json<T> {
    /// The wrapped value. `Sampled<Json<T>>` has this method too, so `match op.as_inner()` works for both.
    #[must_use]
    pub fn as_inner(&self) -> &T {
        &self.0.0
    }
}

impl<T> Deref for Json<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.0
    }
}

impl<T> Clone for Json<T> {
    fn clone(&self) -> Json<T> {
        Json(Arc::clone(&self.0))
    }
}

impl<T> PartialEq for Json<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.1 == other.0.1
    }
}

impl<T> Eq for Json<T> {}

impl<T> Hash for Json<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.1.hash(hasher);
    }
}

impl<T> Display for Json<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0.1)
    }
}

impl<T: Debug> Debug for Json<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Schedule;
    use schism_core::schedule::Action;

    #[derive(Clone, PartialEq, Debug, Serialize, serde::Deserialize)]
    enum Op {
        Pop,
        Push(i32),
        Put { key: String, value: Option<u8> },
    }

    #[test]
    fn an_operation_survives_a_schedule() {
        let key = "a;  #b\n→ 𝄞 \"".to_owned();
        for op in [Op::Pop, Op::Push(-7), Op::Put { key, value: None }] {
            let text = format!("nodes 1\n@0ms c0 -> n1 {}", Json::new(op.clone()));
            let schedule: Schedule<Json<Op>> = text.parse().expect(&text);
            let again: Schedule<Json<Op>> = schedule.one_line().parse().expect(&text);
            assert!(
                matches!(&again.steps[0].action, Action::Request { op: read, .. } if **read == op)
            );
        }
        assert_eq!(Json::new(Op::Push(7)).to_string(), "Push 7");
        assert!("Shove 7".parse::<Json<Op>>().is_err_and(|it| it.to_string().contains("Shove")));
    }
}
