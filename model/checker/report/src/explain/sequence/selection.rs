//! Chooses the few calls of a run that belong to its failure: those with the id that the failure names, the calls that
//! caused them, and those that went wrong on their way.

use super::PUNCTUAL_MAX;
use schism_recording::traffic::{Call, LONG_ID_MIN, Leg, words};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of the words of a failure that are tried as its id.
const CANDIDATES_MAX: usize = 200;
/// Number of calls that are chosen if there is no id.
const FALLBACK_CALLS: usize = 3;

/// The chosen calls, as positions in the record.
pub(super) struct Selection {
    pub id: Option<String>,
    /// Whether the failure names the id. Otherwise it is from a request that went wrong.
    pub is_id_named: bool,
    pub calls: BTreeSet<usize>,
    /// For each repeated request, its first attempt.
    pub repeats: BTreeMap<usize, usize>,
    /// The calls in which different tests got the same data as the last one.
    pub equal_answers: BTreeSet<usize>,
}

fn is_long_id(word: &str) -> bool {
    word.len() >= LONG_ID_MIN && word.contains(char::is_numeric) && !word.contains(['.', '$'])
}

/// The word of a failure's message that most likely identifies the data at fault.
fn named_id<'a>(message: &'a str, calls: &[Call]) -> Option<&'a str> {
    let all = Vec::from_iter(words(message));
    let is_quoted = |word: &str| {
        ['\'', '"'].iter().any(|quote| {
            let quoted = format!("{quote}{word}{quote}");
            message.contains(&quoted) && !message.contains(&(quoted + ":"))
        })
    };
    let is_position = |at: usize| {
        at > 0 && (all[at - 1].contains('.') || ["line", "status", "signal"].contains(&all[at - 1]))
    };
    let candidates = all.iter().copied().enumerate().rev().filter(|(at, word)| {
        // A small number, such as 7 or 200, equals counts, statuses and other data by chance.
        let is_name = word.contains(char::is_alphabetic)
            && ((word.contains(char::is_numeric) && !is_position(*at)) || is_quoted(word));
        is_long_id(word) || is_name
    });
    let ranked = candidates.take(CANDIDATES_MAX).filter_map(|(at, word)| {
        let own = Vec::from_iter(calls.iter().filter(|call| call.has(word)));
        own.iter().find(|call| call.may_write() || is_long_id(word))?;
        // If the message compares two lists, a missing or a doubled id occurs an odd number of times.
        let is_odd = all.iter().filter(|other| **other == word).count() % 2 == 1;
        let has_failed = own.iter().any(|call| call.has_failed());
        Some(((is_long_id(word), is_odd, has_failed, std::cmp::Reverse(at)), word))
    });
    ranked.max().map(|(_, word)| word)
}

/// Whether the sender of two calls was serving one and the same request at both times, and no other.
fn have_same_cause(first: &Call, second: &Call, earlier: &[Call]) -> bool {
    let mut causes = earlier.iter().filter(|call| call.response.is_some() && call.encloses(second));
    causes.next().is_some_and(|cause| cause.encloses(first)) && causes.next().is_none()
}

/// Finds the requests that may write and equal an earlier one of the same sender. Without the id, that one must have
/// gone wrong: otherwise they are routine, like the polling of a queue.
fn find_repeats(calls: &[Call], id: Option<&str>) -> BTreeMap<usize, usize> {
    let mut attempts: BTreeMap<_, [usize; 2]> = BTreeMap::new();
    let (mut repeats, mut routine) = (BTreeMap::new(), BTreeSet::new());
    for (index, call) in calls.iter().enumerate().filter(|(_, call)| call.may_write()) {
        let content = &call.request.content;
        let has_id = id.is_some_and(|id| content.has(id));
        let key = (call.client, call.test, has_id, &content.text);
        let [first, last] = attempts.entry(key).or_insert([index; 2]);
        let earlier = &calls[*last];
        let is_one_way = !earlier.expects_response()
            && earlier.response.is_none()
            && earlier.connection == call.connection;
        let is_retry = !is_one_way && !earlier.has_succeeded_by(call.request.sent)
            && (earlier.has_failed() || words(&content.text).any(is_long_id))
            && earlier.request.content == *content
            // A request that has worked before is a retry only if both attempts serve the same call.
            && (!routine.contains(&key) || have_same_cause(earlier, call, &calls[..index]));
        routine.extend(earlier.has_succeeded_by(call.request.sent).then_some(key));
        // A message to several servers is a broadcast, unless the first attempt has failed.
        let is_same_work = earlier.server == call.server || earlier.has_failed();
        if *last != index && content.has_data() && is_same_work && (has_id || is_retry) {
            repeats.insert(index, *first);
        } else {
            *first = index;
        }
        *last = index;
    }
    repeats
}

/// The last pair of equal requests that both arrived, after the first had gone wrong.
fn doubled_request(calls: &[Call]) -> Option<Vec<usize>> {
    let mut pairs =
        find_repeats(calls, None).into_iter().map(|(repeat, first)| vec![first, repeat]);
    pairs.rfind(|pair| pair.iter().all(|index| calls[*index].request.arrived.is_some()))
}

/// The last calls of different kinds that failed, those with a lost response first.
fn failed_calls(calls: &[Call]) -> Vec<usize> {
    let mut seen = BTreeSet::new();
    let failed = (0..calls.len()).rev().filter(|index| calls[*index].has_failed());
    let mut failed = Vec::from_iter(failed.filter(|index| {
        let call = &calls[*index];
        seen.insert((call.client, call.server, &call.kind, call.has_lost_response()))
    }));
    failed.sort_by_key(|index| !(calls[*index].has_lost_response() && calls[*index].may_write()));
    failed.truncate(FALLBACK_CALLS);
    failed
}

/// The long id of a call that the fewest other calls have.
fn own_id<'a>(call: &'a Call, calls: &[Call]) -> Option<&'a str> {
    let ids = call.legs().flat_map(|(_, leg)| words(&leg.content.text));
    let ids = ids.filter(|word| is_long_id(word) && call.request.content.has(word));
    let of_tests =
        |id: &str| BTreeSet::from_iter(calls.iter().filter(|it| it.has(id)).map(|it| it.test));
    ids.min_by_key(|id| of_tests(id).len())
}

/// The message that a test has got in one of its calls. In some protocols, the server speaks first.
fn answer_to_test(call: &Call) -> Option<&Leg> {
    // The machine of the tests follows the nodes.
    if call.server > call.client { Some(&call.request) } else { call.response.as_ref() }
}

/// The first call that went wrong among those that a service made while it served this one. If there is none and
/// `takes_any` is set, the last of them.
fn inner_call(calls: &[Call], index: usize, takes_any: bool) -> Option<usize> {
    let outer = &calls[index];
    let inner: Vec<usize> = if outer.test.is_some() && outer.server > outer.client {
        // There was no request, so only the time says what led to the message.
        let is_recent =
            |call: &Call| outer.request.sent.time.since(call.request.sent.time) <= PUNCTUAL_MAX;
        let earlier = (0..index).rev().take_while(|it| is_recent(&calls[*it]));
        let own =
            earlier.filter(|it| calls[*it].client == outer.client && calls[*it].test.is_none());
        own.take(1).collect()
    } else {
        (index + 1..calls.len())
            .filter(|it| calls[*it].test.is_none() && outer.encloses(&calls[*it]))
            .collect()
    };
    let troubled = inner.iter().find(|it| calls[**it].is_troubled());
    troubled.or(inner.last().filter(|_| takes_any)).copied()
}

impl Selection {
    /// `message` is the output that the failure quotes. `blames_test` says that a test has noticed the failure.
    pub(super) fn new(calls: &[Call], message: &str, blames_test: bool) -> Selection {
        let named = named_id(message, calls);
        let suspects = match named {
            Some(id) if is_long_id(id) => Vec::new(),
            // A short name may occur in unrelated data.
            Some(_) => doubled_request(calls).unwrap_or_default(),
            None => doubled_request(calls).unwrap_or_else(|| failed_calls(calls)),
        };
        let id = named.or_else(|| own_id(&calls[*suspects.first()?], calls));
        let mut selection = Selection {
            id: id.map(str::to_owned),
            is_id_named: named.is_some(),
            calls: BTreeSet::from_iter(suspects),
            repeats: find_repeats(calls, id),
            equal_answers: BTreeSet::new(),
        };
        // Of equal reads, as those of a test that waits, the last one is enough.
        let mut reads = BTreeSet::new();
        let with_id =
            calls.iter().enumerate().rev().filter(|(_, call)| id.is_some_and(|id| call.has(id)));
        let with_id = with_id.filter(|(_, it)| {
            it.may_write() || reads.insert((it.client, &it.request.content.text))
        });
        selection.calls.extend(with_id.map(|(index, _)| index));
        if let Some(last) = selection.calls.iter().copied().rfind(|index| calls[*index].may_write())
        {
            selection.add_next_attempt(calls, last);
        }
        selection.calls.clone().into_iter().for_each(|index| selection.add_context(calls, index));
        if let Some(check) = calls.iter().rposition(|call| blames_test && call.test.is_some()) {
            selection.add_tests(calls, check);
        }
        selection.keep_shown_repeats();
        selection
    }

    /// Keeps all attempts of each request that is chosen twice, so that a report can count them, and chooses the second.
    fn keep_shown_repeats(&mut self) {
        let is_shown = |pair: &(&usize, &usize)| {
            [pair.0, pair.1].map(|it| self.calls.contains(it)) == [true; 2]
        };
        let mut firsts = BTreeSet::from_iter(self.repeats.iter().filter(is_shown).map(|it| *it.1));
        self.repeats.retain(|_, first| firsts.contains(first));
        let seconds = self.repeats.iter().filter(|(_, first)| firsts.remove(first));
        self.calls.extend(seconds.map(|(repeat, _)| *repeat));
    }

    /// Adds these interrupted calls, and their causes.
    pub(super) fn add_unfinished(&mut self, calls: &[Call], indices: impl Iterator<Item = usize>) {
        for index in indices {
            self.calls.insert(index);
            self.add_causes(calls, index);
        }
    }

    /// Adds the last call of a test, and those that its server has made for it. Without an id, also adds the last calls
    /// of earlier tests, since a shrunk schedule has only tests that the failure needs.
    fn add_tests(&mut self, calls: &[Call], check: usize) {
        let mut seen = BTreeSet::from([calls[check].test, None]);
        let earlier =
            (0..check).rev().filter(|it| self.id.is_none() && seen.insert(calls[*it].test));
        let answer = |index: usize| answer_to_test(&calls[index]).map(|leg| &leg.content);
        let is_equal = |index: &usize| {
            !calls[check].is_error() && answer(*index).is_some() && answer(*index) == answer(check)
        };
        let (equal, others): (Vec<usize>, Vec<usize>) = earlier.partition(is_equal);
        self.calls.extend(others.first().filter(|_| equal.is_empty()));
        self.equal_answers.extend(equal.first().into_iter().flat_map(|first| [*first, check]));
        for index in equal.into_iter().take(1).chain([check]) {
            let wants_all = self.id.is_none();
            let inner = |outer: &usize| inner_call(calls, *outer, wants_all);
            self.calls.extend(std::iter::successors(Some(index), inner).take(FALLBACK_CALLS));
        }
    }

    /// Adds the next call of the client after this one, if that went wrong. It may be why the data went no further.
    fn add_next_attempt(&mut self, calls: &[Call], index: usize) {
        let own = &calls[index];
        let Some(arrived) = own.response.as_ref().and_then(|leg| leg.arrived) else { return };
        let is_next = |call: &Call| {
            (call.client, call.test) == (own.client, own.test) && call.request.sent >= arrived
        };
        let next = (index + 1..calls.len()).filter(|next| is_next(&calls[*next]));
        let mut next = next.take_while(|next| calls[*next].kind != own.kind).take(FALLBACK_CALLS);
        self.calls.extend(next.find(|next| calls[*next].is_troubled()));
    }

    /// Adds the first error and the end of the call's transaction, the first call that failed while it was served, and its causes.
    fn add_context(&mut self, calls: &[Call], index: usize) {
        let own = &calls[index];
        let mut later = index + 1..calls.len();
        let is_failed_part =
            |call: &Call| own.response.is_some() && own.encloses(call) && call.has_failed();
        self.calls.extend(later.clone().find(|it| is_failed_part(&calls[*it])));
        let is_end =
            |call: &Call| ["COMMIT", "END", "ROLLBACK", "EXEC", "DISCARD"].contains(&call.verb());
        let is_boundary = |call: &Call| {
            call.connection == own.connection
                && (is_end(call) || ["BEGIN", "START", "MULTI"].contains(&call.verb()))
        };
        let boundary = later.find(|it| is_boundary(&calls[*it]));
        if let Some(end) =
            boundary.filter(|it| own.may_write() && !is_end(own) && is_end(&calls[*it]))
        {
            let start = calls[..index].iter().rposition(is_boundary).unwrap_or(index);
            let is_error = |call: &Call| call.connection == own.connection && call.is_error();
            self.calls
                .extend((start..end).find(|it| is_error(&calls[*it])).into_iter().chain([end]));
        }
        self.add_causes(calls, index);
    }

    /// Adds the call during which this one was made, and so on.
    fn add_causes(&mut self, calls: &[Call], index: usize) {
        // If the server worked on several calls, any of them may be the cause.
        let mut effect = index;
        while let [cause] =
            Vec::from_iter((0..effect).filter(|it| calls[*it].encloses(&calls[effect])))[..]
            && calls[cause].response.is_some()
            && self.calls.insert(cause)
        {
            effect = cause;
        }
    }
}
