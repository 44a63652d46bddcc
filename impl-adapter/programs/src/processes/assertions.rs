//! Reads the assertions of programs: JSON messages in the protocol of Antithesis's SDKs, version 1.1.
//!
//! *Always* and *unreachable* can fail a run. *Sometimes* and *reachable* are conditions that some run of a search
//! must reach, and so is an *always* that must be hit. A message with `hit: false` only declares its assertion.

use crate::printable;
use schism::trace::{ASSERTION_PROPERTY, OwnChecks};
use schism::verdict::{Failure, Violation};
use schism::{NodeId, Time};
use serde::Deserialize;
use serde_json::{Deserializer, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;

const KEY: &str = "antithesis_assert";
const FILE_NAME: &str = "sdk.jsonl";
/// A message that has not ended after this number of bytes never will.
const MESSAGE_SIZE_MAX: usize = 4 << 20;
/// Maximum number of characters of a name, and of details.
const NAME_MAX: usize = 200;
const DETAILS_MAX: usize = 1_500;

/// The variables that lead SDKs and scripts to the file for assertions in this folder.
pub(super) fn assertion_variables(folder: &Path) -> Vec<(&'static str, OsString)> {
    vec![
        ("ANTITHESIS_OUTPUT_DIR", folder.into()),
        ("ANTITHESIS_SDK_LOCAL_OUTPUT", folder.join(FILE_NAME).into()),
    ]
}

/// Fails if real processes have opened the file for assertions. They truncate each other's messages, so a run could pass
/// although an assertion has failed.
pub(super) fn refuse_assertions(folder: &Path) -> std::io::Result<()> {
    if !folder.join(FILE_NAME).exists() {
        return Ok(());
    }
    Err(std::io::Error::other(
        "the programs have assertions, and only virtual time sees all of them; to ignore them, add \
         `env = { ANTITHESIS_SDK_LOCAL_OUTPUT = \"/dev/null\" }` to the target file",
    ))
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

/// The fields of a message that matter here. A script may leave out those that are optional.
#[derive(Deserialize)]
struct Assertion {
    assert_type: AssertType,
    message: String,
    id: Option<String>,
    hit: Option<bool>,
    must_hit: Option<bool>,
    condition: Option<bool>,
    #[serde(default)]
    details: Value,
    #[serde(default)]
    location: Value,
}

/// A process that writes messages.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Author {
    /// The name of its node or its test, for people.
    pub name: String,
    /// Its node and the life of that; `None` on the machine of the clients.
    pub node: Option<(NodeId, u32)>,
    pub process: i32,
}

/// The assertions of one run.
#[derive(Default)]
pub(super) struct Assertions {
    /// The start of the next message of each process.
    unfinished: BTreeMap<Author, Vec<u8>>,
    conditions: BTreeMap<String, bool>,
    held: BTreeSet<String>,
    /// The conditions that were reached since they were last taken, each with its node.
    pub newly_reached: Vec<(Option<NodeId>, String)>,
    /// The first failure. Its time is not set.
    failure: Option<Violation>,
    /// Why the first assertion that could not be read may have failed unnoticed.
    doubt: Option<String>,
}

/// Foreign text on one line of at most this number of characters.
fn shorten(text: &str, length: usize) -> String {
    let line = printable(text).split_whitespace().collect::<Vec<&str>>().join(" ");
    match line.char_indices().nth(length) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

impl Assertion {
    fn violation(&self, author: &Author, id: String) -> Violation {
        let message = shorten(&self.message, NAME_MAX);
        let (verb, rule) = match self.assert_type {
            AssertType::Reachability => {
                ("was reached", "no program reaches code that it has marked as unreachable")
            }
            _ => ("failed", "an assertion of the kind always holds each time that it is evaluated"),
        };
        let file = self.location["file"].as_str().filter(|file| !file.is_empty());
        let place = match (file, self.location["begin_line"].as_u64()) {
            (Some(file), Some(line @ 1..)) => format!(", at {}:{line}", shorten(file, NAME_MAX)),
            (Some(file), _) => format!(", in {}", shorten(file, NAME_MAX)),
            (None, _) => String::new(),
        };
        let mut explanation =
            format!("The assertion `{message}` {verb} in {}{place}.", author.name);
        if !self.details.is_null() && self.details.as_object().is_none_or(|it| !it.is_empty()) {
            explanation +=
                &format!(" Its details:\n{}", shorten(&self.details.to_string(), DETAILS_MAX));
        }
        Violation {
            failure: Failure { property: ASSERTION_PROPERTY.to_owned(), clause: id },
            headline: format!("the assertion `{message}` {verb}"),
            explanation,
            rule: rule.to_owned(),
            at: Time::ZERO,
            nodes: author.node.iter().map(|(node, _)| *node).collect(),
            operations: Vec::new(),
        }
    }
}

impl Assertions {
    /// Takes the next bytes of a process. A message can come in pieces, and can have several lines.
    pub(super) fn add(&mut self, author: Author, bytes: &[u8]) {
        let mut all = self.unfinished.remove(&author).unwrap_or_default();
        all.extend_from_slice(bytes);
        let mut rest = all.trim_ascii_start();
        loop {
            let mut messages = Deserializer::from_slice(rest).into_iter::<Value>();
            let end = match messages.next() {
                None => return,
                Some(Ok(message)) => {
                    if let Some(Err(reason)) = message.get(KEY).map(|it| self.record(&author, it)) {
                        self.note_unreadable(&author, &rest[..messages.byte_offset()], &reason);
                    }
                    messages.byte_offset()
                }
                Some(Err(error))
                    if rest.len() < MESSAGE_SIZE_MAX
                        && (error.is_eof() || !rest.contains(&b'\n')) =>
                {
                    self.unfinished.insert(author, rest.to_vec());
                    return;
                }
                Some(Err(error)) => {
                    let end = rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
                    self.note_unreadable(&author, &rest[..end], &error.to_string());
                    end
                }
            };
            rest = rest[end..].trim_ascii_start();
        }
    }

    fn note_unreadable(&mut self, author: &Author, bytes: &[u8], reason: &str) {
        let text = String::from_utf8_lossy(bytes);
        if self.doubt.is_none() && text.contains(KEY) {
            let text = shorten(&text, NAME_MAX);
            let name = &author.name;
            self.doubt =
                Some(format!("an assertion of {name} cannot be read: {reason}, in `{text}`"));
        }
    }

    fn record(&mut self, author: &Author, message: &Value) -> Result<(), String> {
        let assertion = Assertion::deserialize(message).map_err(|error| error.to_string())?;
        let is_hit = assertion.hit.unwrap_or(true);
        let must_hit = assertion.must_hit.unwrap_or(true);
        let is_true = || match assertion.condition {
            None if is_hit => Err("missing field `condition`"),
            condition => Ok(is_hit && condition == Some(true)),
        };
        let (has_held, has_failed) = match assertion.assert_type {
            AssertType::Always => (is_true()?, is_hit && !is_true()?),
            AssertType::Sometimes => (is_true()?, false),
            AssertType::Reachability => (is_hit && must_hit, is_hit && !must_hit),
        };
        let id = assertion.id.as_ref().filter(|id| !id.trim().is_empty());
        let id = shorten(id.unwrap_or(&assertion.message), NAME_MAX);
        if id.is_empty() {
            return Err("its `message` is empty".to_owned());
        }
        if must_hit {
            *self.conditions.entry(id.clone()).or_default() |= has_held || has_failed;
        }
        if has_failed {
            self.failure.get_or_insert_with(|| assertion.violation(author, id));
        } else if has_held && self.held.insert(id.clone()) {
            self.newly_reached.push((author.node.map(|(node, _)| node), id));
        }
        Ok(())
    }

    /// The first failure, as if it happened now.
    pub(super) fn violation(&self, at: Time) -> Option<Violation> {
        self.failure.clone().map(|violation| Violation { at, ..violation })
    }

    /// The results of the run, and why it cannot pass if an assertion was unreadable.
    pub(super) fn finish(mut self) -> (OwnChecks, Option<String>) {
        for (author, bytes) in std::mem::take(&mut self.unfinished) {
            // A process that was killed in the middle of a message is not to blame.
            let error = serde_json::from_slice::<Value>(&bytes).err();
            if let Some(error) = error.filter(|error| !error.is_eof() || bytes.ends_with(b"\n")) {
                self.note_unreadable(&author, &bytes, &error.to_string());
            }
        }
        let assertions = self.held.len() as u64;
        (OwnChecks { conditions: self.conditions, assertions, commands: 0 }, self.doubt)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn author(process: i32) -> Author {
        Author { name: "api".to_owned(), node: Some((NodeId(2), 0)), process }
    }

    fn line(fields: &str) -> String {
        format!("{{\"antithesis_assert\":{{\"message\":\"m\",{fields}}}}}\n").replace('\'', "\"")
    }

    #[test]
    fn each_kind_of_assertion_follows_its_rule() {
        for (fields, fails, condition) in [
            ("'assert_type':'always','condition':true", false, Some(true)),
            ("'assert_type':'always','condition':false", true, Some(true)),
            ("'assert_type':'always','condition':false,'hit':false", false, Some(false)),
            ("'assert_type':'always','condition':false,'must_hit':false", true, None),
            ("'assert_type':'always','condition':false,'must_hit':false,'hit':false", false, None),
            ("'assert_type':'sometimes','condition':true", false, Some(true)),
            ("'assert_type':'sometimes','condition':false", false, Some(false)),
            ("'assert_type':'reachability'", false, Some(true)),
            ("'assert_type':'reachability','condition':true,'hit':false", false, Some(false)),
            ("'assert_type':'reachability','condition':false,'must_hit':false", true, None),
            ("'assert_type':'reachability','condition':true,'must_hit':false", true, None),
            ("'assert_type':'reachability','must_hit':false,'hit':false", false, None),
        ] {
            let mut assertions = Assertions::default();
            assertions.add(author(1), line(fields).as_bytes());
            assert_eq!(assertions.violation(Time::ZERO).is_some(), fails, "{fields}");
            let (checks, doubt) = assertions.finish();
            assert_eq!((checks.conditions.get("m").copied(), doubt), (condition, None), "{fields}");
        }
    }

    #[test]
    fn messages_of_several_processes_can_come_in_pieces() {
        let failed = line(
            "'assert_type':'always','condition':false,'id':'i','details':{'n':1},
             'location':{'file':'a.c','begin_line':7}",
        );
        let mut assertions = Assertions::default();
        for byte in failed.bytes() {
            assertions.add(author(1), &[byte]);
            assertions.add(author(2), b"{\"event\":{}}\nno message\n");
        }
        let found = assertions.violation(Time::ZERO).expect("it has failed");
        assert_eq!(found.failure.to_string(), "always: i");
        assert_eq!(
            found.explanation,
            "The assertion `m` failed in api, at a.c:7. Its details:\n{\"n\":1}"
        );
        assert_eq!(assertions.finish().1, None);
    }

    #[test]
    fn an_unreadable_assertion_leaves_a_doubt() {
        for (fields, reason) in [
            ("'assert_type':'always'", "missing field `condition`"),
            ("'assert_type':'never','condition':true", "unknown variant `never`"),
            ("'assert_type':'always','condition':False", "expected value"),
            ("'assert_type':'always','condition':false,'details':{", "EOF while parsing"),
        ] {
            let mut assertions = Assertions::default();
            assertions.add(author(1), line(fields).as_bytes());
            let doubt = assertions.finish().1.expect(fields);
            assert!(doubt.contains(reason), "{doubt}");
        }
    }
}
