//! Checks logs to which clients append messages, and which they poll from an offset on, as in the
//! Kafka workloads of Jepsen and Maelstrom. Offsets may be sparse, and a poll may lag behind.
//!
//! ```
//! use schism_history::anomaly::{Finding, Indices};
//! use schism_history::history::Outcome;
//! use schism_history::kafka::{Logs, Start};
//!
//! let mut logs = Logs::default();
//! logs.add_send(0, None, 1, 81, Outcome::Ok(Some(5)));
//! logs.add_poll(1, 1, Start::At(0), vec![(5, 81)]);
//! assert_eq!(logs.check(&Indices), Finding::Holds);
//! ```

pub mod delivery;

use crate::anomaly::{Anomaly, Finding, Names, join_some};
use crate::history::Outcome;
use std::collections::{BTreeMap, BTreeSet};

/// The rule that [`Logs::check`] applies.
pub const RULE: &str = "each acknowledged message is polled at its offset and at no other, and polls \
                        return only messages that were sent before, in order and without leaving one out";

/// Where a poll had to begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Start {
    /// At the offset that it asked for. A poll that asks for 0 may begin anywhere, but not beyond a
    /// message that was acknowledged before it began.
    At(u64),
    /// After the message that an earlier poll of its client returned last.
    After {
        /// The earlier poll.
        operation: usize,
        /// The offset of that message.
        offset: u64,
    },
    /// At the first message of the log.
    Beginning,
    /// At the committed offset, which is not beyond the messages that were polled.
    Committed,
}

impl Start {
    /// The lowest offset that the poll may return.
    const fn offset(self) -> u64 {
        match self {
            Start::At(offset) => offset,
            Start::After { offset, .. } => offset.saturating_add(1),
            Start::Beginning | Start::Committed => 0,
        }
    }
}

#[derive(Clone, Debug)]
struct Send {
    operation: usize,
    client: Option<u64>,
    key: u64,
    message: i64,
    outcome: Outcome<Option<u64>>,
    /// Number of polls that were added before it.
    earlier_polls: usize,
}

#[derive(Clone, Debug)]
struct Poll {
    operation: usize,
    key: u64,
    start: Start,
    messages: Vec<(u64, i64)>,
}

/// A message at an offset, and an operation that shows it there.
#[derive(Clone, Copy)]
struct Entry {
    operation: usize,
    key: u64,
    offset: u64,
    message: i64,
}

/// The observations of the clients of some logs. Each `operation` is an index that the caller chooses, and
/// that explanations use. Add the operations of a client, and the steps of an operation, in their order.
#[derive(Clone, Default, Debug)]
pub struct Logs {
    sends: Vec<Send>,
    polls: Vec<Poll>,
    /// The operation, the key and the offset of each read of a committed offset.
    committed: Vec<(usize, u64, u64)>,
    /// The name of each final reader, and its polls.
    final_reads: Vec<(String, BTreeSet<usize>)>,
    has_unanswered_poll: bool,
}

fn anomaly(name: &'static str, sentence: String, operations: Vec<usize>) -> Option<Box<Anomaly>> {
    Some(Anomaly::new(name, RULE, sentence, operations))
}

impl Logs {
    /// Adds a request to append a message. Its answer is the offset, if the client got to know it.
    /// The offsets of one `client` must rise.
    pub fn add_send(
        &mut self,
        operation: usize,
        client: Option<u64>,
        key: u64,
        message: i64,
        outcome: Outcome<Option<u64>>,
    ) {
        let earlier_polls = self.polls.len();
        self.sends.push(Send { operation, client, key, message, outcome, earlier_polls });
    }

    /// Adds the offsets and messages that a poll returned for one key.
    pub fn add_poll(
        &mut self,
        operation: usize,
        key: u64,
        start: Start,
        messages: Vec<(u64, i64)>,
    ) {
        self.polls.push(Poll { operation, key, start, messages });
    }

    /// Records that a poll may have committed an offset although its messages are not known.
    pub const fn add_unanswered_poll(&mut self) {
        self.has_unanswered_poll = true;
    }

    /// Adds a read of the committed offset of a key.
    pub fn add_committed_offset(&mut self, operation: usize, key: u64, offset: u64) {
        self.committed.push((operation, key, offset));
    }

    /// Demands that these polls together return each acknowledged message, because they went on
    /// after all faults had ended. `reader` is the subject of the explanation.
    pub fn add_final_read(&mut self, reader: String, polls: BTreeSet<usize>) {
        self.final_reads.push((reader, polls));
    }

    /// The keys and offsets of the acknowledged messages that no poll has returned.
    #[must_use]
    pub fn unpolled_offsets(&self) -> BTreeSet<(u64, u64)> {
        self.missing(|_| true).map(|entry| (entry.key, entry.offset)).collect()
    }

    /// Checks the [`RULE`]. The result is unknown unless messages were acknowledged, and all of
    /// them were polled. Use [`Logs::check_in_order`] if it is known when operations ran.
    #[must_use]
    pub fn check(&self, names: &dyn Names) -> Finding {
        self.check_in_order(&|_, _| false, names)
    }

    /// Like [`Logs::check`], and also compares the polls with the sends before and after them.
    /// `precedes` says whether one operation is known to have ended before another began.
    #[must_use]
    pub fn check_in_order(
        &self,
        precedes: &dyn Fn(usize, usize) -> bool,
        names: &dyn Names,
    ) -> Finding {
        let checks = [
            Logs::find_contradiction,
            Logs::find_unpolled_commit,
            Logs::find_falling_poll,
            Logs::find_missing_at_end,
            Logs::find_skip,
            |logs: &Logs, names: &dyn Names| logs.find_extra_copy(false, names),
            Logs::find_lost,
            Logs::find_falling_send,
        ];
        let anomaly = checks.into_iter().find_map(|check| check(self, names));
        if let Some(anomaly) = anomaly
            .or_else(|| self.find_skipped_beginning(precedes, names))
            .or_else(|| self.find_early_poll(precedes, names))
        {
            return Finding::Violated(anomaly);
        }
        let polled: BTreeSet<(u64, i64)> =
            self.polled().map(|entry| (entry.key, entry.message)).collect();
        let acknowledged =
            || self.sends.iter().filter(|send| matches!(send.outcome, Outcome::Ok(_)));
        match acknowledged().find(|send| !polled.contains(&(send.key, send.message))) {
            Some(send) => Finding::Unknown(format!(
                "no poll returned the message {} of {}, which {} acknowledges",
                names.value(send.message),
                names.key(send.key),
                names.operation(send.operation)
            )),
            None if acknowledged().next().is_none() => {
                Finding::Unknown("no message was acknowledged".to_owned())
            }
            None => Finding::Holds,
        }
    }

    /// The sends and polls of an operation, with their answers.
    #[must_use]
    pub fn describe(&self, operation: usize, names: &dyn Names) -> String {
        let sends = self.sends.iter().filter(|send| send.operation == operation).map(|send| {
            let answer = match send.outcome {
                Outcome::Ok(Some(offset)) => format!("offset {offset}"),
                Outcome::Ok(None) => "ok".to_owned(),
                Outcome::Refused => "failed".to_owned(),
                Outcome::Unknown => "no answer".to_owned(),
            };
            format!("send {} {} -> {answer}", names.key(send.key), names.value(send.message))
        });
        let polls = self.polls.iter().filter(|poll| poll.operation == operation).map(|poll| {
            let text =
                |(offset, message): &(u64, i64)| format!("{offset}:{}", names.value(*message));
            format!("poll {} -> {}", names.key(poll.key), join_some(poll.messages.iter().map(text)))
        });
        let steps: Vec<String> = sends.chain(polls).collect();
        if steps.is_empty() { "poll -> nothing".to_owned() } else { steps.join("; ") }
    }

    fn acknowledged(&self) -> impl Iterator<Item = Entry> {
        self.sends.iter().filter_map(|&Send { operation, key, message, ref outcome, .. }| {
            let Outcome::Ok(Some(offset)) = *outcome else { return None };
            Some(Entry { operation, key, offset, message })
        })
    }

    fn polled(&self) -> impl Iterator<Item = Entry> {
        self.polls.iter().flat_map(|&Poll { operation, key, ref messages, .. }| {
            messages.iter().map(move |&(offset, message)| Entry { operation, key, offset, message })
        })
    }

    /// The acknowledged messages that none of the chosen polls returned.
    fn missing(&self, is_chosen: impl Fn(usize) -> bool) -> impl Iterator<Item = Entry> {
        let chosen = self.polled().filter(|entry| is_chosen(entry.operation));
        let returned: BTreeSet<(u64, u64)> =
            chosen.map(|entry| (entry.key, entry.offset)).collect();
        self.acknowledged().filter(move |entry| !returned.contains(&(entry.key, entry.offset)))
    }

    /// Checks that each offset has one message, which a client has sent to this key.
    fn find_contradiction(&self, names: &dyn Names) -> Option<Box<Anomaly>> {
        let sent: BTreeSet<(u64, i64)> =
            self.sends.iter().map(|send| (send.key, send.message)).collect();
        let mut known: BTreeMap<(u64, u64), Entry> = BTreeMap::new();
        for entry in self.acknowledged().chain(self.polled()) {
            let Entry { operation, key, offset, message } = entry;
            let first = *known.entry((key, offset)).or_insert(entry);
            if first.message != message {
                let sentence = format!(
                    "Offset {offset} of {} has the messages {} and {}.",
                    names.key(key),
                    names.value(first.message),
                    names.value(message)
                );
                let operations = vec![first.operation, operation];
                return anomaly("two messages have one offset", sentence, operations);
            }
            if !sent.contains(&(key, message)) {
                let sentence = format!(
                    "A poll of {} returned {}, which no client had sent there.",
                    names.key(key),
                    names.value(message)
                );
                return anomaly("a message was never sent", sentence, vec![operation]);
            }
        }
        None
    }

    /// Checks that each polled message has a send that can have come before the poll.
    fn find_early_poll(
        &self,
        precedes: &dyn Fn(usize, usize) -> bool,
        names: &dyn Names,
    ) -> Option<Box<Anomaly>> {
        let mut sends: BTreeMap<(u64, i64), Vec<&Send>> = BTreeMap::new();
        for send in self.sends.iter().filter(|send| send.outcome != Outcome::Refused) {
            sends.entry((send.key, send.message)).or_default().push(send);
        }
        self.polls.iter().enumerate().find_map(|(number, poll)| {
            let is_later = |send: &&Send| {
                precedes(poll.operation, send.operation)
                    || (poll.operation == send.operation && number < send.earlier_polls)
            };
            let send = poll.messages.iter().find_map(|(_, message)| {
                let all = sends.get(&(poll.key, *message))?;
                all.iter().all(is_later).then(|| all[0])
            })?;
            let sentence = format!(
                "A poll of {} returned {}, and had ended before a client began to send it.",
                names.key(poll.key),
                names.value(send.message)
            );
            let mut operations = vec![send.operation, poll.operation];
            operations.dedup();
            anomaly("a message was polled before it was sent", sentence, operations)
        })
    }

    /// Checks that committed offsets were polled. Some systems return 0 before the first commit, and
    /// some the offset after the committed one.
    fn find_unpolled_commit(&self, names: &dyn Names) -> Option<Box<Anomaly>> {
        let mut highest: BTreeMap<u64, u64> = BTreeMap::new();
        for entry in self.polled() {
            let offset = highest.entry(entry.key).or_default();
            *offset = entry.offset.saturating_add(1).max(*offset);
        }
        let is_beyond =
            |(_, key, offset): &&(usize, u64, u64)| offset > highest.get(key).unwrap_or(&0);
        let (operation, key, offset) = *self.committed.iter().find(is_beyond)?;
        let sentence = format!(
            "Offset {offset} of {} is committed, but no poll has returned it to a client.",
            names.key(key)
        );
        anomaly("an offset was never committed", sentence, vec![operation])
    }

    /// Checks that the offsets of each poll rise from its start on.
    fn find_falling_poll(&self, names: &dyn Names) -> Option<Box<Anomaly>> {
        self.polls.iter().find_map(|poll| {
            let first = poll.start.offset();
            let mut operations = vec![poll.operation];
            let found = match (poll.messages.first()?, poll.start) {
                ((lowest, _), start) if *lowest < first => {
                    if let Start::After { operation, .. } = start {
                        operations.insert(0, operation);
                    }
                    format!("from offset {first} on began with offset {lowest}")
                }
                _ => {
                    let pair = poll.messages.windows(2).find(|pair| pair[0].0 >= pair[1].0)?;
                    format!("returned offset {} after offset {}", pair[1].0, pair[0].0)
                }
            };
            let sentence = format!("A poll of {} {found}.", names.key(poll.key));
            anomaly("the offsets of a poll do not rise", sentence, operations)
        })
    }

    fn find_missing_at_end(&self, names: &dyn Names) -> Option<Box<Anomaly>> {
        self.final_reads.iter().find_map(|(reader, polls)| {
            let missing = self.missing(|operation| polls.contains(&operation));
            let Entry { operation, key, offset, message } =
                missing.min_by_key(|entry| (entry.key, entry.offset))?;
            let sentence = format!(
                "{reader} still did not return the message {} of {} after all faults had ended, \
                 though it was acknowledged with offset {offset}.",
                names.value(message),
                names.key(key)
            );
            anomaly("an acknowledged message is missing", sentence, vec![operation, *polls.last()?])
        })
    }

    /// Checks that no poll jumps over an offset that has a message. Expects rising offsets.
    fn find_skip(&self, names: &dyn Names) -> Option<Box<Anomaly>> {
        let all = self.polled().chain(self.acknowledged());
        let mut known: BTreeMap<(u64, u64), usize> = BTreeMap::new();
        known.extend(all.map(|entry| ((entry.key, entry.offset), entry.operation)));
        for &Poll { operation, key, start, ref messages } in &self.polls {
            let mut next = start.offset();
            for (offset, _) in messages {
                if (1..*offset).contains(&next)
                    && let Some(((_, skipped), other)) =
                        known.range((key, next)..(key, *offset)).next()
                {
                    let sentence = format!(
                        "A poll of {} went on with offset {offset}, and left out the message at \
                         offset {skipped}.",
                        names.key(key)
                    );
                    let operations = match start {
                        Start::After { operation: earlier, .. } if next == start.offset() => {
                            vec![*other, earlier, operation]
                        }
                        _ => vec![*other, operation],
                    };
                    return anomaly("a poll skips a message", sentence, operations);
                }
                next = offset.saturating_add(1);
            }
        }
        None
    }

    /// Checks that no client begins to poll beyond a message that nobody has polled.
    fn find_lost(&self, names: &dyn Names) -> Option<Box<Anomaly>> {
        let missing: BTreeMap<(u64, u64), Entry> =
            self.missing(|_| true).map(|entry| ((entry.key, entry.offset), entry)).collect();
        self.polls.iter().find_map(|poll| {
            let is_conclusive = poll.start == Start::Beginning
                || (poll.start == Start::Committed && !self.has_unanswered_poll);
            let (first, _) = *poll.messages.first().filter(|_| is_conclusive)?;
            let (_, lost) = missing.range((poll.key, 0)..(poll.key, first)).next()?;
            let sentence = format!(
                "The message {} of {} was acknowledged with offset {}, but no poll returned that \
                 offset, and one began beyond it, with offset {first}.",
                names.value(lost.message),
                names.key(poll.key),
                lost.offset
            );
            anomaly(
                "an acknowledged message is lost",
                sentence,
                vec![lost.operation, poll.operation],
            )
        })
    }

    /// Checks that a poll from the beginning starts with the lowest offset that is known.
    fn find_skipped_beginning(
        &self,
        precedes: &dyn Fn(usize, usize) -> bool,
        names: &dyn Names,
    ) -> Option<Box<Anomaly>> {
        let mut lowest: BTreeMap<u64, Entry> = BTreeMap::new();
        for entry in self.acknowledged().chain(self.polled()) {
            let known = lowest.entry(entry.key).or_insert(entry);
            *known = if entry.offset < known.offset { entry } else { *known };
        }
        self.polls.iter().find_map(|poll| {
            let (first, _) = *poll.messages.first()?;
            let skipped = lowest.get(&poll.key).filter(|entry| match poll.start {
                _ if entry.offset >= first => false,
                Start::At(0) => precedes(entry.operation, poll.operation),
                start => start == Start::Beginning,
            })?;
            let sentence = format!(
                "A poll of {} from the beginning started with offset {first}, and left out the \
                 message at offset {}.",
                names.key(poll.key),
                skipped.offset
            );
            anomaly("a poll skips a message", sentence, vec![skipped.operation, poll.operation])
        })
    }

    /// Checks that no message has more offsets than requests that may have appended it. With
    /// `allows_copies`, one such request explains any number of offsets.
    fn find_extra_copy(&self, allows_copies: bool, names: &dyn Names) -> Option<Box<Anomaly>> {
        let mut sends: BTreeMap<(u64, i64), (usize, usize)> = BTreeMap::new();
        for send in &self.sends {
            let (_, count) = sends.entry((send.key, send.message)).or_insert((send.operation, 0));
            *count += usize::from(send.outcome != Outcome::Refused);
        }
        let mut known: BTreeMap<(u64, i64), BTreeMap<u64, usize>> = BTreeMap::new();
        self.acknowledged().chain(self.polled()).find_map(|entry| {
            let Entry { operation, key, offset, message } = entry;
            let offsets = known.entry((key, message)).or_default();
            offsets.entry(offset).or_insert(operation);
            let (sent, count) = *sends.get(&(key, message))?;
            if offsets.len() <= count || (allows_copies && count > 0) {
                return None;
            }
            let (name, fact, witness) = match offsets.iter().find(|(other, _)| **other != offset) {
                None => {
                    ("a refused message was appended", "its request was refused".to_owned(), sent)
                }
                Some((other, witness)) => {
                    ("a message has two offsets", format!("it has offset {other} too"), *witness)
                }
            };
            let sentence = format!(
                "A poll returned {} at offset {offset} of {}, but {fact}.",
                names.value(message),
                names.key(key)
            );
            anomaly(name, sentence, vec![sent, witness, operation])
        })
    }

    /// Checks that each client's messages get rising offsets.
    fn find_falling_send(&self, names: &dyn Names) -> Option<Box<Anomaly>> {
        let mut latest: BTreeMap<(u64, u64), (usize, u64)> = BTreeMap::new();
        self.sends.iter().find_map(|send| {
            let Outcome::Ok(Some(offset)) = send.outcome else { return None };
            let previous = latest.insert((send.client?, send.key), (send.operation, offset));
            let (earlier, higher) = previous.filter(|(_, previous)| *previous > offset)?;
            let sentence = format!(
                "A client's message to {} got offset {offset}, although its previous one had got \
                 offset {higher}.",
                names.key(send.key)
            );
            anomaly("the offsets of sends do not rise", sentence, vec![earlier, send.operation])
        })
    }
}
