//! Checks histories of the [workload `stream`](crate::spec::stream). [`Logs`] checks what the offsets hold. This module
//! adds the rules of a consumer group, whose polls name no offset, and may repeat messages.

use super::{Logs, Start, anomaly};
use crate::anomaly::{Anomaly, Finding, Names};
use crate::history::{History, Operation, Outcome};
use crate::numbers::format_count;
use crate::spec::stream::{
    Answer, Drain, Indexed, Message, Op, Stream, messages_of, operations_on, used_keys,
};
use std::collections::BTreeMap;

/// The delivery guarantee of a broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Delivery {
    /// Each message keeps its offset, and is delivered until a client acknowledges it. First deliveries are in order.
    AtLeastOnce,
    /// In addition, no message is stored twice, or delivered after a confirmed acknowledgement.
    ExactlyOnce,
}

impl Delivery {
    /// The name in target files and reports: `at-least-once`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Delivery::AtLeastOnce => "at-least-once",
            Delivery::ExactlyOnce => "exactly-once",
        }
    }

    const fn rule(self) -> &'static str {
        match self {
            Delivery::AtLeastOnce => {
                "each stored message keeps its offset, is first delivered in order, and is \
                 redelivered until a client acknowledges it"
            }
            Delivery::ExactlyOnce => {
                "each message is stored once, keeps its offset, is first delivered in order, and is \
                 redelivered until a client acknowledges it, but not afterwards"
            }
        }
    }

    /// Checks the rules that no later operation can repair. They hold for each prefix of a correct history.
    #[must_use]
    pub fn check_responses(self, history: &History<Stream>, names: &dyn Names) -> Finding {
        let logs = to_logs(history);
        let operations = &history.operations;
        let precedes = |early: usize, late: usize| operations[early].precedes(&operations[late]);
        let allows_copies = self == Delivery::AtLeastOnce;
        let check_stream = |key| {
            let stream = Vec::from_iter(operations_on(history, key));
            find_reordered_send(&stream, names)
                .or_else(|| find_reordered_delivery(&stream, names))
                .or_else(|| find_copy_in_poll(&stream, names).filter(|_| !allows_copies))
                .or_else(|| find_delivery_after_ack(&stream, names).filter(|_| !allows_copies))
        };
        let found = find_wrong_type(history)
            .or_else(|| logs.find_contradiction(names))
            .or_else(|| logs.find_extra_copy(allows_copies, names))
            .or_else(|| logs.find_early_poll(&precedes, names))
            .or_else(|| used_keys(history).into_iter().find_map(check_stream));
        self.finding(found)
    }

    /// Checks that the final drain has received all messages. It must have ended or timed out.
    #[must_use]
    pub fn check_drain(self, history: &History<Stream>, names: &dyn Names) -> Finding {
        let Some(drain) = Drain::unfinished(history) else { return Finding::Holds };
        let key = names.key(drain.key);
        match find_failed_drain(&drain).or_else(|| find_owed(&drain, history, names)) {
            None if drain.marker.is_some() && !drain.has_confirmed_ack() => {
                Finding::Unknown(format!("no `ack` of the final drain of {key} succeeded"))
            }
            None => Finding::Unknown(format!("the final drain of {key} did not finish")),
            found => self.finding(found),
        }
    }

    fn finding(self, found: Option<Box<Anomaly>>) -> Finding {
        let Some(mut anomaly) = found else { return Finding::Holds };
        anomaly.rule = self.rule();
        Finding::Violated(anomaly)
    }
}

fn to_logs(history: &History<Stream>) -> Logs {
    let mut logs = Logs::default();
    for (index, operation) in history.operations.iter().enumerate() {
        match operation.op {
            Op::Send(key, value) => {
                let outcome = match operation.outcome {
                    Outcome::Ok(Answer::Offset(offset)) => Outcome::Ok(Some(offset)),
                    Outcome::Refused => Outcome::Refused,
                    _ => Outcome::Unknown,
                };
                logs.add_send(index, None, key, value.cast_signed(), outcome);
            }
            Op::Poll(key) => {
                let pair = |it: &Message| (it.offset, it.value.cast_signed());
                let messages = messages_of(operation).iter().map(pair).collect();
                logs.add_poll(index, key, Start::Committed, messages);
            }
            Op::Ack(..) => {}
        }
    }
    logs
}

fn find_wrong_type(history: &History<Stream>) -> Option<Box<Anomaly>> {
    history.operations.iter().enumerate().find_map(|(index, operation)| {
        let Outcome::Ok(answer) = &operation.outcome else { return None };
        let expected = match (&operation.op, answer) {
            (Op::Send(..), Answer::Offset(_))
            | (Op::Poll(_), Answer::Messages(_))
            | (Op::Ack(..), Answer::Done) => return None,
            (Op::Send(..), _) => "Offset",
            (Op::Poll(_), _) => "Messages",
            (Op::Ack(..), _) => "Done",
        };
        let sentence =
            format!("`{}` needs `Answer::{expected}`, but got `{answer}`.", operation.op);
        anomaly("a response has the wrong type", sentence, vec![index])
    })
}

/// Checks that a send gets a higher offset than all that had ended before it began.
fn find_reordered_send(stream: &[Indexed<'_>], names: &dyn Names) -> Option<Box<Anomaly>> {
    let sends = stream.iter().filter_map(|&(index, operation)| match operation.outcome {
        Outcome::Ok(Answer::Offset(offset)) => Some((offset, (index, operation))),
        _ => None,
    });
    let mut sends = BTreeMap::from_iter(sends).into_iter();
    // Of the sends with lower offsets, the one that began last.
    let mut latest = sends.next()?;
    for (offset, (index, send)) in sends {
        let (lower, (later_index, later)) = latest;
        if send.precedes(later) {
            let sentence = format!(
                "A message to {} got offset {lower}, although another had got offset {offset} \
                 before it was sent.",
                names.key(send.op.key())
            );
            return anomaly("the offsets of sends do not rise", sentence, vec![index, later_index]);
        }
        if index > later_index {
            latest = (offset, (index, send));
        }
    }
    None
}

/// A message in the response to a poll.
#[derive(Clone, Copy)]
struct Receipt<'a> {
    index: usize,
    poll: &'a Operation<Stream>,
    /// Its position in the response.
    position: usize,
    message: Message,
}

impl Receipt<'_> {
    fn precedes(&self, other: &Receipt<'_>) -> bool {
        self.poll.precedes(other.poll)
            || (self.index == other.index && self.position < other.position)
    }
}

/// The deliveries of each offset, in the order in which their polls began.
fn receipts<'a>(stream: &[Indexed<'a>]) -> BTreeMap<u64, Vec<Receipt<'a>>> {
    let mut all: BTreeMap<u64, Vec<Receipt<'a>>> = BTreeMap::new();
    for &(index, poll) in stream {
        for (position, &message) in messages_of(poll).iter().enumerate() {
            all.entry(message.offset).or_default().push(Receipt { index, poll, position, message });
        }
    }
    all
}

/// Checks that no message is first delivered after one with a higher offset.
fn find_reordered_delivery(stream: &[Indexed<'_>], names: &dyn Names) -> Option<Box<Anomaly>> {
    // Such a poll may take any messages unseen, at any later time. Their next delivery is then not the first.
    let unseen = stream.iter().map(|(_, it)| it).find(|it| {
        matches!(it.op, Op::Poll(_)) && (it.outcome == Outcome::Unknown || it.was_resent)
    });
    let mut first_of_higher: Option<Receipt<'_>> = None;
    for (offset, own) in receipts(stream).into_iter().rev() {
        if let Some(higher) = first_of_higher
            && unseen.is_none_or(|unseen| higher.poll.precedes(unseen))
            && own.iter().all(|it| higher.precedes(it))
            && own.iter().all(|it| !it.message.is_redelivered || own[0].precedes(it))
        {
            let sentence = format!(
                "Offset {} of {} was delivered before the first delivery of offset {offset}. No \
                 earlier poll can have taken that message unseen, since each got a response.",
                higher.message.offset,
                names.key(higher.poll.op.key())
            );
            let operations = vec![higher.index, own[0].index];
            return anomaly("messages are delivered out of order", sentence, operations);
        }
        let all = own.into_iter().chain(first_of_higher);
        first_of_higher = all.min_by_key(|it| (it.poll.completed, it.position));
    }
    None
}

/// Checks that no response repeats a message, which its client had no chance to acknowledge.
fn find_copy_in_poll(stream: &[Indexed<'_>], names: &dyn Names) -> Option<Box<Anomaly>> {
    receipts(stream).into_iter().find_map(|(offset, own)| {
        let copy = own
            .windows(2)
            .find(|it| it[0].index == it[1].index && !it[1].message.is_redelivered)?[1];
        let key = names.key(copy.poll.op.key());
        let sentence = format!("One poll of {key} returned the message at offset {offset} twice.");
        anomaly("a poll returns a message twice", sentence, vec![copy.index])
    })
}

fn find_delivery_after_ack(stream: &[Indexed<'_>], names: &dyn Names) -> Option<Box<Anomaly>> {
    let receipts = receipts(stream);
    stream.iter().find_map(|&(index, ack)| {
        let (Op::Ack(key, offsets), Outcome::Ok(_)) = (&ack.op, &ack.outcome) else { return None };
        let mut own = offsets.iter().filter_map(|offset| receipts.get(offset)).flatten();
        let late = own.find(|it| ack.precedes(it.poll))?;
        let sentence = format!(
            "The broker confirmed the acknowledgement of offset {} of {} at {}. A poll that began \
             afterwards returned its message {} again.",
            late.message.offset,
            names.key(*key),
            ack.completed.time,
            late.message.value
        );
        anomaly(
            "a message is redelivered after its acknowledgement",
            sentence,
            vec![index, late.index],
        )
    })
}

/// Checks whether errors have kept the drain from its end. It then says nothing about the messages.
fn find_failed_drain(drain: &Drain<'_>) -> Option<Box<Anomaly>> {
    let is_ok = |(_, it): &&Indexed<'_>| matches!(it.outcome, Outcome::Ok(_));
    let (first, last) = (drain.requests.first()?, drain.requests.last()?);
    let began = first.1.invoked.time;
    let length = last.1.completed.time.since(began);
    // Some nodes may refuse by design, so the last request alone does not decide.
    let last_success = drain.requests.iter().rfind(is_ok).map(|(_, it)| it.completed.time);
    let is_failing = !is_ok(&last) && last_success.is_none_or(|at| at.since(began) < length / 2);
    let last_ack = drain.requests.iter().rfind(|(_, it)| matches!(it.op, Op::Ack(..)));
    // The same `ack` is sent again only if its messages were redelivered.
    let keeps_failing = |ack: &Operation<Stream>| {
        let is_late = ack.completed.time.since(began) >= length / 2;
        drain.requests.iter().filter(|(_, it)| it.op == ack.op).count() > 1
            && (ack.outcome == Outcome::Refused || (is_late && !drain.has_confirmed_ack()))
    };
    let (index, request) = match last_ack {
        _ if is_failing => last,
        Some(ack) if keeps_failing(ack.1) => ack,
        _ => return None,
    };
    let name = match request.op {
        Op::Send(..) => "a stream takes no more messages",
        Op::Poll(_) => "a stream cannot be polled",
        Op::Ack(..) => "a message cannot be acknowledged",
    };
    let sentence = format!(
        "`{}` kept failing after all faults had ended, so the final drain gave up after {:.1} s.",
        request.op,
        length.as_secs_f64()
    );
    anomaly(name, sentence, vec![*index])
}

/// Explains the first message for which the drain has waited in vain.
fn find_owed(
    drain: &Drain<'_>,
    history: &History<Stream>,
    names: &dyn Names,
) -> Option<Box<Anomaly>> {
    let (&offset, &(value, source)) =
        drain.owed.first_key_value().filter(|_| !drain.is_endless())?;
    let is_poll = |(_, it): &&Indexed<'_>| matches!(it.outcome, Outcome::Ok(Answer::Messages(_)));
    let polls = Vec::from_iter(drain.requests.iter().filter(is_poll));
    let (first, last) = (polls.first()?, polls.last()?);
    let receipts = receipts(&Vec::from_iter(operations_on(history, drain.key)));
    let (name, fact, witness) = match receipts.range(offset..).next() {
        // It came again, but the drain had no time left to acknowledge it.
        Some((_, own)) if own[0].message.offset == offset && own.last()?.index == last.0 => {
            return None;
        }
        Some((&next, own)) if next == offset => (
            "an unacknowledged message is not redelivered",
            "A poll returned it, and no client acknowledged it, but it did not come again"
                .to_owned(),
            own.last()?.index,
        ),
        Some((next, later)) => (
            "a stored message is lost",
            format!("No poll returned it, although one returned offset {next}"),
            later[0].index,
        ),
        None => (
            "a message is never delivered",
            "No poll returned it, or any later message".to_owned(),
            last.0,
        ),
    };
    let mut sentence = format!(
        "The broker stored {value} at offset {offset} of {}. {fact}. After all faults had ended, {} \
         succeeded in {:.1} s.",
        names.key(drain.key),
        format_count(polls.len() as u64, "poll"),
        last.1.completed.time.since(first.1.invoked.time).as_secs_f64()
    );
    if drain.marker.is_some_and(|marker| drain.owed.contains_key(&marker)) {
        sentence.push_str(" If the broker may wait longer before a delivery, raise `settle`.");
    }
    anomaly(name, sentence, vec![source, witness, last.0])
}
