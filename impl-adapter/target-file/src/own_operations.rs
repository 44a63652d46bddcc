//! The operations that a target file defines for its client command, such as `write token={acquire} value={unique}`.
//!
//! A `Pattern` of the file generates an [`OwnOp`] for a schedule. That may still refer to its client and to earlier
//! answers, which are filled in when it is sent. So a step stays valid if the shrinker removes others.

use schism::history::History;
use schism::seed::{Draws, Seed};
use schism::{ClientId, Spec};
use schism_core::schedule::nearest_word;
use serde_json::{Map, Value};
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// The fields that each request has already.
const RESERVED_FIELDS: [&str; 4] = ["op", "node", "host", "port"];
/// Largest number of final reads from one pattern.
const FINAL_READS_MAX: usize = 32;

/// The specification of a target file's own operations. Only a judge knows what they do.
pub struct OwnOperations;

/// An operation with named fields.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Call<Field> {
    name: String,
    /// Its name is written with a question mark, so a schedule shows this without the target file.
    is_read: bool,
    fields: Vec<(String, Field)>,
}

pub type OwnOp = Call<Argument>;
type Pattern = Call<Vec<Choice>>;

/// The value of a field in an operation.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Argument {
    /// Valid JSON.
    Json(String),
    /// The name of the client that sends it.
    Client,
    /// The client's last answer to an operation, or a field of that: `acquire`, `acquire.token`.
    Answer(String),
}

/// One of the values that a pattern allows for a field.
#[derive(Clone, Debug)]
enum Choice {
    Fixed(Argument),
    Range(RangeInclusive<u32>),
    Unique,
}

/// The keys `operations` and `probe`.
#[derive(Clone, Default, Debug)]
pub struct Patterns {
    /// Empty if a specification in Rust generates the operations.
    all: Vec<Pattern>,
    probe: Option<Pattern>,
}

fn is_name(word: &str) -> bool {
    word.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && word.chars().all(|c| c.is_alphanumeric() || "_-".contains(c))
}

/// Parses the choice with which a text begins, and returns the rest.
fn parse_choice(text: &str) -> Result<(Choice, &str), String> {
    if text.starts_with(['"', '[']) || text.starts_with("{\"") || text.starts_with("{}") {
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
        let Some(Ok(value)) = values.next() else {
            return Err(format!("expected JSON, found `{text}`"));
        };
        let rest = &text[values.byte_offset()..];
        return Ok((Choice::Fixed(Argument::Json(value.to_string())), rest));
    }
    let end = text.find(|c: char| c.is_whitespace() || c == '|').unwrap_or(text.len());
    let (word, rest) = text.split_at(end);
    let placeholder = word.strip_prefix('{').and_then(|word| word.strip_suffix('}'));
    let choice = match (placeholder, word.split_once("..")) {
        (Some("unique"), _) => Choice::Unique,
        (Some("client"), _) => Choice::Fixed(Argument::Client),
        (Some(path), _) if path.split('.').all(is_name) => {
            Choice::Fixed(Argument::Answer(path.to_owned()))
        }
        _ if word.is_empty() || word.contains(['{', '}', '\'']) || word.ends_with(',') => {
            return Err(format!(
                "expected a value such as 5, \"a b\", 1..3, red|green or {{unique}}, found `{word}`"
            ));
        }
        (_, Some((least, most))) => {
            let ends = least.parse().ok().zip(most.trim_start_matches('=').parse().ok());
            let range = ends.map(|(least, most)| least..=most).filter(|range| !range.is_empty());
            Choice::Range(range.ok_or(format!("expected a range such as 1..3, found `{word}`"))?)
        }
        _ => {
            let value = serde_json::from_str(word).unwrap_or_else(|_| Value::from(word));
            Choice::Fixed(Argument::Json(value.to_string()))
        }
    };
    Ok((choice, rest))
}

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Pattern, String> {
        let text = text.trim();
        let (word, mut rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let name = word.strip_suffix('?').unwrap_or(word);
        if !is_name(name) {
            return Err(format!("expected the name of an operation, found `{word}`"));
        }
        let mut fields: Vec<(String, Vec<Choice>)> = Vec::new();
        while let Some(next) = rest.split_whitespace().next() {
            let parts = rest.split_once('=').map(|(field, values)| (field.trim(), values));
            let Some((field, mut values)) = parts.filter(|(field, _)| is_name(field)) else {
                return Err(format!("expected a field such as `value=5`, found `{next}`"));
            };
            if RESERVED_FIELDS.contains(&field) || fields.iter().any(|(other, _)| other == field) {
                return Err(format!("the request has a field `{field}` already"));
            }
            let mut choices = Vec::new();
            loop {
                let (choice, after) = parse_choice(values.trim_start())?;
                choices.push(choice);
                rest = after;
                let Some(more) = after.trim_start().strip_prefix('|') else { break };
                values = more;
            }
            fields.push((field.to_owned(), choices));
        }
        Ok(Call { name: name.to_owned(), is_read: word.ends_with('?'), fields })
    }
}

impl<Field> Call<Field> {
    fn with_fields<Other>(&self, fields: Vec<(String, Other)>) -> Call<Other> {
        Call { name: self.name.clone(), is_read: self.is_read, fields }
    }
}

impl Choice {
    /// Its value with this index, counted in a circle.
    fn value(&self, index: u64, unique: u64) -> Argument {
        match self {
            Choice::Fixed(argument) => argument.clone(),
            Choice::Range(range) => {
                Argument::Json((u64::from(*range.start()) + index % self.count()).to_string())
            }
            Choice::Unique => Argument::Json(unique.to_string()),
        }
    }

    fn count(&self) -> u64 {
        match self {
            Choice::Range(range) => u64::from(range.end() - range.start()) + 1,
            _ => 1,
        }
    }
}

impl Pattern {
    /// The operations whose answers it may use.
    fn sources(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().flat_map(|(_, choices)| choices).filter_map(|choice| match choice {
            Choice::Fixed(Argument::Answer(path)) => path.split('.').next(),
            _ => None,
        })
    }

    fn needs_no_answer(&self) -> bool {
        self.sources().next().is_none()
    }

    fn generate(&self, draws: &mut Draws, unique: u64) -> OwnOp {
        let fields = self.fields.iter().map(|(name, choices)| {
            let choice = &choices[draws.below(choices.len() as u64) as usize];
            (name.clone(), choice.value(draws.below(choice.count()), unique))
        });
        self.with_fields(fields.collect())
    }

    /// The first [`FINAL_READS_MAX`] of its operations.
    fn expand(&self) -> Vec<OwnOp> {
        let mut all = vec![Vec::new()];
        for (name, choices) in &self.fields {
            let values = || choices.iter().flat_map(|it| (0..it.count()).map(|n| it.value(n, 0)));
            let longer = all.iter().flat_map(|fields: &Vec<_>| {
                values().map(move |value| [&fields[..], &[(name.clone(), value)]].concat())
            });
            all = longer.take(FINAL_READS_MAX).collect();
        }
        all.into_iter().map(|fields| self.with_fields(fields)).collect()
    }
}

impl Patterns {
    /// Parses the values of `operations` and `probe`. An error has the key, and what is wrong with it.
    pub fn parse(
        texts: &[String],
        probe: Option<&str>,
    ) -> Result<Patterns, (&'static str, String)> {
        let parse = |key, text: &str| {
            text.parse::<Pattern>().map_err(|error| (key, format!("in `{text}`: {error}")))
        };
        let all: Vec<Pattern> =
            texts.iter().map(|text| parse("operations", text)).collect::<Result<_, _>>()?;
        let names: Vec<&str> =
            all.iter().map(|pattern| &*pattern.name).chain(["client", "unique"]).collect();
        if let Some(unknown) = all.iter().flat_map(Pattern::sources).find(|it| !names.contains(it))
        {
            let near = nearest_word(unknown, &names);
            let near = near.map(|near| format!("; did you mean `{near}`?")).unwrap_or_default();
            return Err(("operations", format!("{{{unknown}}} names no operation{near}")));
        }
        let free = || all.iter().filter(|pattern| pattern.needs_no_answer());
        let probe = match probe {
            Some(text) => Some(parse("probe", text)?),
            None => free().find(|pattern| !pattern.is_read).or(free().next()).cloned(),
        };
        if !all.is_empty() && free().next().is_none() {
            return Err(("operations", "expected one that needs no earlier answer".to_owned()));
        }
        if probe.as_ref().is_some_and(|probe| !probe.needs_no_answer()) {
            return Err(("probe", "it cannot use an earlier answer".to_owned()));
        }
        Ok(Patterns { all, probe })
    }

    pub fn generate(&self, draws: &mut Draws, unique: u64) -> Option<OwnOp> {
        draws.pick(&self.all).map(|pattern| pattern.generate(draws, unique))
    }

    /// The operation that must succeed after all faults have ended.
    pub fn probe(&self, unique: u64) -> Option<OwnOp> {
        self.probe.as_ref().map(|probe| probe.generate(&mut Seed(unique).draws(), unique))
    }

    /// The probe with the fields of `op`, if it is the same operation and has a key. A key is a field of this name, or
    /// one with several values beside a `{unique}` one.
    pub fn write_again(&self, op: &OwnOp, unique: u64) -> Option<OwnOp> {
        let probe = self.probe.as_ref().filter(|it| it.name == op.name && !it.is_read)?;
        let is_unique = |choices: &[Choice]| choices.iter().any(|it| matches!(it, Choice::Unique));
        let has_value = probe.fields.iter().any(|(_, choices)| is_unique(choices));
        let mut has_key = false;
        let mut fields = Vec::new();
        for (name, choices) in &probe.fields {
            let varies = choices.iter().map(Choice::count).sum::<u64>() > 1 && !is_unique(choices);
            let used = op.fields.iter().find(|(other, _)| other == name);
            let key = used.filter(|_| name == "key" && !is_unique(choices) || varies && has_value);
            has_key |= key.is_some();
            fields
                .push(key.cloned().unwrap_or_else(|| (name.clone(), choices[0].value(0, unique))));
        }
        has_key.then(|| probe.with_fields(fields))
    }

    /// Whether the answer `false` to the probe is no recovery. If there is another kind of write, such as the release
    /// of a lock, the probe may depend on that.
    pub fn needs_granted_probe(&self) -> bool {
        let probe = self.probe.as_ref().filter(|probe| !probe.is_read);
        probe.is_some_and(|probe| self.all.iter().all(|it| it.is_read || it.name == probe.name))
    }

    /// The reads that need no earlier answer.
    pub fn reads(&self) -> Vec<OwnOp> {
        let reads = self.all.iter().filter(|it| it.is_read && it.needs_no_answer());
        reads.flat_map(Pattern::expand).collect()
    }
}

impl OwnOp {
    /// The request for the client command. The error names an answer that has not been filled in.
    pub fn to_json(&self) -> Result<Value, String> {
        let mut request = Map::from_iter([("op".to_owned(), self.name.clone().into())]);
        for (name, argument) in &self.fields {
            let Argument::Json(text) = argument else { return Err(argument.to_string()) };
            request.insert(name.clone(), serde_json::from_str(text).unwrap_or_default());
        }
        Ok(request.into())
    }
}

impl FromStr for OwnOp {
    type Err = String;

    fn from_str(text: &str) -> Result<OwnOp, String> {
        let pattern: Pattern = text.parse()?;
        let fields = pattern.fields.iter().map(|(name, choices)| match &choices[..] {
            [Choice::Fixed(argument)] => Ok((name.clone(), argument.clone())),
            _ => Err(format!("expected one value for `{name}`")),
        });
        Ok(pattern.with_fields(fields.collect::<Result<_, _>>()?))
    }
}

impl fmt::Display for Argument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Argument::Client => f.write_str("{client}"),
            Argument::Answer(path) => write!(f, "{{{path}}}"),
            Argument::Json(text) => {
                match text.strip_prefix('"').and_then(|text| text.strip_suffix('"')) {
                    Some(word) if is_name(word) && !["true", "false", "null"].contains(&word) => {
                        f.write_str(word)
                    }
                    // In a schedule, these end a step.
                    _ => f.write_str(&text.replace(';', "\\u003b").replace('#', "\\u0023")),
                }
            }
        }
    }
}

impl fmt::Display for OwnOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.name, if self.is_read { "?" } else { "" })?;
        self.fields.iter().try_for_each(|(name, argument)| write!(f, " {name}={argument}"))
    }
}

/// The last answer of a client that has a value at this path. `false` and `null` say that it got nothing.
fn find_answer(path: &str, client: ClientId, history: &History<OwnOperations>) -> Option<Value> {
    let mut parts = path.split('.');
    let name = parts.next()?;
    history.answers_of(client).filter(|(op, _)| op.name == name).find_map(|(_, answer)| {
        let value = parts.clone().fold(answer, |value, field| &value[field]);
        (!value.is_null() && *value != false).then(|| value.clone())
    })
}

impl Spec for OwnOperations {
    type Op = OwnOp;
    type Ret = Value;
    type State = ();

    const HAS_MODEL: bool = false;

    fn init() {}

    fn apply((): &mut (), _: &OwnOp) -> Value {
        Value::Null
    }

    fn is_read(op: &OwnOp) -> bool {
        op.is_read
    }

    fn fill_in(mut op: OwnOp, client: ClientId, history: &History<Self>) -> OwnOp {
        for (_, argument) in &mut op.fields {
            let value = match argument {
                Argument::Json(_) => None,
                Argument::Client => Some(client.to_string().into()),
                Argument::Answer(path) => find_answer(path, client, history),
            };
            if let Some(value) = value {
                *argument = Argument::Json(value.to_string());
            }
        }
        op
    }

    fn generate(_: &mut Draws, unique: u64) -> OwnOp {
        OwnOperations::probe(unique)
    }

    /// Only the target file has real operations. This one is never sent, since its answer does not exist.
    fn probe(_: u64) -> OwnOp {
        let fields = vec![("after".to_owned(), Argument::Answer("nothing".to_owned()))];
        Call { name: "nothing".to_owned(), is_read: false, fields }
    }

    fn read_back(_: &OwnOp) -> Option<OwnOp> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism::RequestId;
    use schism::history::{Moment, Operation, Outcome};
    use serde_json::json;

    fn parse(texts: &[&str]) -> Result<Patterns, (&'static str, String)> {
        Patterns::parse(&texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>(), None)
    }

    #[test]
    fn generated_operations_read_back_from_a_schedule() {
        let texts =
            [r#"a? n=1..3 w = red | "a; #b"|"true"|[1, {"x": 2}]"#, "b id={unique} t={a.x}"];
        let (patterns, mut draws) = (parse(&texts).expect("they are valid"), Seed(1).draws());
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..200 {
            let op = patterns.generate(&mut draws, 7).expect("there are patterns");
            let text = format!("nodes 1 quiet; @0ms c0 -> n1 {op}");
            let schedule: schism::Schedule<OwnOp> = text.parse().expect(&text);
            assert!(
                matches!(&schedule.steps[0].action, schism_core::schedule::Action::Request { op: read, .. } if *read == op)
            );
            seen.insert(op.to_string());
        }
        assert!(seen.contains("a? n=3 w=red") && seen.contains("b id=7 t={a.x}"), "{seen:?}");
        assert_eq!((seen.len(), patterns.reads().len()), (13, 12));
    }

    #[test]
    fn a_client_uses_its_own_last_answer_that_has_a_value() {
        let op = |text: &str| text.parse::<OwnOp>().expect(text);
        let mut history = History::default();
        for (client, answer) in
            [(0, json!({"t": 1})), (0, json!({"t": 2})), (1, json!({"t": 3})), (0, json!(false))]
        {
            let request = RequestId { client: ClientId(client), number: 0 };
            let pending = Operation::pending(request, op("lock"), Moment::default());
            history.operations.push(Operation { outcome: Outcome::Ok(answer), ..pending });
        }
        let sent = |client| {
            let write = op("write token={lock.t} by={client}");
            OwnOperations::fill_in(write, ClientId(client), &history).to_json()
        };
        assert_eq!(sent(0), Ok(json!({"op": "write", "token": 2, "by": "c0"})));
        assert_eq!(sent(2), Err("{lock.t}".to_owned()));
    }

    #[test]
    fn a_mistake_in_a_pattern_is_named() {
        for (text, expected) in [
            ("acquire 1", "expected a field such as `value=5`, found `1`"),
            ("acquire n=3..1", "expected a range such as 1..3, found `3..1`"),
            ("acquire key=k{unique}", "found `k{unique}`"),
            ("acquire a=1, b=2", "found `1,`"),
            ("acquire port=1", "has a field `port` already"),
            ("acquire t={aquire}", "{aquire} names no operation; did you mean `acquire`?"),
            ("acquire t={acquire}", "expected one that needs no earlier answer"),
        ] {
            let (_, error) = parse(&[text]).expect_err(text);
            assert!(error.ends_with(expected), "{error}");
        }
    }
}
