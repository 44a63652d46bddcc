//! Reads the fields of a reported fact. Each error names the field and what it needs.

use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_reference::fact::{
    Entry, Fact, Field, MemberFact, MemberStatus, ProtocolMessage, is_key,
};

/// Maximum number of characters of a program's text in a report.
const QUOTE_MAX: usize = 200;

#[derive(Clone, Copy)]
pub(super) struct Fields<'a>(pub &'a [(String, Field)]);

/// The start of a program's text, on one line.
pub fn shorten(text: &str) -> String {
    schism_core::quote::shorten(text, QUOTE_MAX).replace(char::is_control, " ")
}

/// Some languages print each number with a fraction.
fn parse_number(text: &str) -> Option<u64> {
    let text = text.trim();
    match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.strip_suffix(".0").unwrap_or(text).parse().ok(),
    }
}

impl<'a> Fields<'a> {
    pub(super) fn get(self, key: &str) -> Option<&'a Field> {
        self.0.iter().find(|(other, _)| is_key(other, key)).map(|(_, value)| value)
    }

    /// `None` if the field is missing or null.
    pub(super) fn optional<T>(
        self,
        key: &str,
        read: fn(Fields<'a>, &str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        self.get(key).filter(|value| **value != Field::Null).map(|_| read(self, key)).transpose()
    }

    pub(super) fn text(self, key: &str) -> Result<&'a str, String> {
        match self.get(key) {
            Some(Field::Text(text)) => Ok(text),
            Some(_) => Err(format!("`{key}` must be a text or a number")),
            None => Err(format!("`{key}` is missing")),
        }
    }

    pub(super) fn number(self, key: &str) -> Result<u64, String> {
        let number = parse_number(self.text(key)?).filter(|number| *number != Entry::UNKNOWN);
        number.ok_or_else(|| format!("`{key}` must be a whole number from 0 on"))
    }

    /// The index of an entry.
    pub(super) fn index(self) -> Result<u64, String> {
        Some(self.number("index")?)
            .filter(|index| *index > 0)
            .ok_or("indexes begin at 1".to_owned())
    }

    pub(super) fn flag(self, key: &str) -> Result<bool, String> {
        match &*self.text(key)?.to_lowercase() {
            "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            _ => Err(format!("`{key}` must be true or false")),
        }
    }

    /// `None` for the usual ways to name no node, unless a node `has` that name.
    pub(super) fn node_name(
        self,
        key: &str,
        has: impl Fn(&str) -> bool,
    ) -> Result<Option<&'a str>, String> {
        let name = self.optional(key, Fields::text)?;
        Ok(name.filter(|name| has(name) || !["", "0", "-1"].contains(name)))
    }

    /// The items of an array, or the words of a text.
    pub(super) fn list(self, key: &str) -> Vec<&'a str> {
        match self.get(key) {
            Some(Field::List(items)) => items.iter().map(String::as_str).collect(),
            Some(Field::Text(text)) => text.split([',', ' ']).filter(|it| !it.is_empty()).collect(),
            Some(Field::Null) | None => Vec::new(),
        }
    }

    pub(super) fn digest(self, key: &str) -> u64 {
        match self.get(key) {
            Some(Field::Text(text)) => {
                parse_number(text).unwrap_or_else(|| Seed(0).fork_by_hash(text).0)
            }
            Some(Field::List(items)) => Seed(0).fork_by_hash(items).0,
            Some(Field::Null) | None => Entry::UNKNOWN,
        }
    }

    /// The values of a [`Fact::Custom`](schism_reference::fact::Fact::Custom).
    pub(super) fn first_numbers(self) -> [u64; 3] {
        let mut numbers = self.0.iter().filter_map(|(_, value)| match value {
            Field::Text(text) => parse_number(text),
            _ => None,
        });
        [(); 3].map(|()| numbers.next().unwrap_or(0))
    }

    pub(super) fn status(self) -> Result<MemberStatus, String> {
        match &*self.text("status")?.to_lowercase() {
            "alive" => Ok(MemberStatus::Alive),
            "suspect" => Ok(MemberStatus::Suspect),
            "down" | "dead" => Ok(MemberStatus::Down),
            _ => Err("`status` must be alive, suspect or down".to_owned()),
        }
    }

    /// The fact of a member about itself with this name; `None` if there is none.
    pub(super) fn member_fact(self, name: &str) -> Result<Option<MemberFact>, String> {
        Ok(Some(match name {
            "joined" => MemberFact::Joined { generation: self.number("generation")? },
            "left" => MemberFact::Left,
            "refutes" => MemberFact::Refutes { incarnation: self.number("incarnation")? },
            "heard" => MemberFact::ReceivedBroadcast { value: self.number("value")? },
            "load" => MemberFact::Sent {
                messages: self.number("messages")?,
                within_ms: self.number("within_ms")?,
            },
            _ => return Ok(None),
        }))
    }

    /// The fact of a slot or a lease with this name; `None` if there is none.
    pub(super) fn slot_fact(self, name: &str) -> Result<Option<Fact>, String> {
        let optional = |key| self.optional(key, Fields::number);
        let slot = || {
            Some(self.number("slot")?).filter(|slot| *slot > 0).ok_or("slots begin at 1".to_owned())
        };
        // A no-op is often `null`.
        let value = match self.get("value") {
            Some(Field::Null) => Seed(0).fork_by_hash("null").0,
            _ => self.digest("value"),
        };
        Ok(Some(match name {
            "recovering" => Fact::Recovering { after: optional("after")?.unwrap_or(0) },
            "promised" => Fact::Promised { epoch: self.number("epoch")? },
            "accepted" => Fact::Accepted { slot: slot()?, epoch: self.number("epoch")?, value },
            "chosen" => Fact::Chosen { slot: slot()?, value },
            "owns" => {
                Fact::Owns { token: optional("token")?, until: optional("until_us")?.map(Time) }
            }
            "released" => Fact::Released,
            _ => return Ok(None),
        }))
    }

    pub(super) fn message(self) -> Result<ProtocolMessage, String> {
        let number = |key| self.number(key);
        let or_zero = |key| self.optional(key, Fields::number).map(Option::unwrap_or_default);
        Ok(match self.text("message")? {
            "vote-request" => ProtocolMessage::VoteRequest {
                last: number("last")?,
                last_term: number("last_term")?,
                commit: or_zero("commit")?,
                commit_term: or_zero("commit_term")?,
            },
            "vote-response" => ProtocolMessage::VoteResponse {
                granted: self.flag("granted")?,
                commit: or_zero("commit")?,
                commit_term: or_zero("commit_term")?,
            },
            "append" => ProtocolMessage::Append {
                prev: number("prev")?,
                prev_term: number("prev_term")?,
                count: number("count")?,
                commit: number("commit")?,
            },
            "heartbeat" => ProtocolMessage::Heartbeat { commit: number("commit")? },
            "append-accepted" => ProtocolMessage::AppendAccepted { upto: number("upto")? },
            "append-rejected" => ProtocolMessage::AppendRejected { prev: number("prev")? },
            "snapshot" => {
                ProtocolMessage::Snapshot { index: number("index")?, term: number("index_term")? }
            }
            "committed" => {
                ProtocolMessage::Committed { index: number("index")?, term: number("index_term")? }
            }
            "term-only" => ProtocolMessage::TermOnly,
            _ => {
                return Err("`message` must be vote-request, vote-response, append, heartbeat, \
                            append-accepted, append-rejected, snapshot, committed or term-only"
                    .to_owned());
            }
        })
    }
}
