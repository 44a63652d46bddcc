//! Counts what a check has asked for, and how much of it happened. A test that never ended breaks no property, so
//! a pass needs this account besides the verdicts. Runs, workers and shards add theirs up.

mod control;
mod escape;
mod gaps;
mod services;

pub use control::{Control, ControlResult, DENIED_CONTROL};
pub use escape::Escape;
pub use gaps::Scope;
pub use services::CLIENTS;

use schism_core::availability::AVAILABLE;
use schism_core::schedule::parse_duration;
use schism_history::internal::text::DurationText;
use schism_history::numbers::{format_count, format_number};
use schism_history::time::micros;
use std::collections::BTreeMap;
use std::time::Duration;

/// The entry of [`Topic::Detection`] for the runs of a target file that expects facts.
const EXPECTED_FACTS: &str = "expected facts";
/// The entry of [`Topic::Detection`] for a search whose trials for denied leaks or traffic were cut short.
pub const DENIED_GROWTH: &str = "denied leaks and traffic";
/// The entry of [`Topic::Detection`] for a search whose time ended during the base runs of its small cases.
pub const BASE_RUNS: &str = "base runs";
/// The entry of [`Topic::Detection`] for runs with a power loss in which a node has kept data in real files. It is
/// completed if a node has used the simulated disk, too.
pub const DATA_ON_DISK: &str = "data on the simulated disk";
/// Number of words by which errors are told apart.
const ERROR_WORDS_MAX: usize = 12;

/// The kinds of things that an [`Account`] counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Topic {
    /// A kind of fault, or a disturbance. It is completed when it takes effect, and skipped by a search whose time
    /// ran out before that.
    Fault,
    /// A test command. It is completed when it ends by itself, and incomplete if it is killed.
    Command,
    /// A kind of operation. It is completed when it succeeds, and incomplete if its answer cannot be read.
    Operation,
    /// A setting with one of its values. It is completed by a case with a verdict.
    Setting,
    /// A size of values, rounded down to a power of ten. It is completed when clients begin to use it.
    Size,
    /// A role. It is completed by a fault that is aimed at one of its nodes.
    Role,
    /// A property. It is completed by a case that has something for it to judge. A step `available` is incomplete
    /// if it is met late.
    Property,
    /// A clause of the reference model. It is completed by a case with the facts that it needs.
    Clause,
    /// A role or a node that has ended by itself, and was started again.
    Restart,
    /// A failure that is marked as known. It is completed by a run that has it, and its note is the reason.
    Known,
    /// A kind of fact that programs have reported, or a quality of such facts.
    Fact,
    /// A pattern for the output of a program. It is completed by a run in which it matches.
    Pattern,
    /// A name by which a fact refers to an unknown node. It is completed if a node takes that name later.
    Name,
    /// A time from the end of faults to the first write that succeeded, rounded up to two digits.
    Recovery,
    /// An action of a target file. It is completed when its command succeeds.
    Action,
    /// A kind of [warning](schism_core::warning) with its cause. It is completed by a run that has it.
    Warning,
    /// A kind of bug. It is completed by a run that would have shown it. Otherwise its note says what is unchecked.
    Detection,
    /// An error of clients, without its numbers. Its note is an example.
    Error,
    /// A service and the status of its responses, as in `api 500`.
    Response,
    /// A service. It is completed by a run in which it gets a request.
    Service,
    /// A host outside of the system that a program has called.
    Host,
    /// A test command. It is completed by a successful response that counts as evidence, incomplete if its requests
    /// get none, and skipped if it connects to no service.
    Reach,
    /// A kind of request that tests send to a service, as in `POST /orders/* at api`. It is completed by a successful
    /// response, incomplete if it gets a server error before any fault, and skipped if it gets another error.
    Request,
    /// A [result](ControlResult) of control cases. It is completed by each case that has it.
    Control,
    /// An [`Escape`] of a simulated node, which its note describes. It is completed if the check allows it.
    Escape,
    /// A role that has replied to another role. It is completed by a run in which it returns an injected error, and
    /// skipped by a run in which Schism has decoded no request that can get one.
    Dependency,
}

impl Topic {
    const WORDS: [(Topic, &str); 26] = [
        (Topic::Fault, "fault"),
        (Topic::Command, "command"),
        (Topic::Operation, "operation"),
        (Topic::Setting, "setting"),
        (Topic::Size, "size"),
        (Topic::Role, "role"),
        (Topic::Property, "property"),
        (Topic::Clause, "clause"),
        (Topic::Restart, "restart"),
        (Topic::Known, "known"),
        (Topic::Fact, "fact"),
        (Topic::Pattern, "pattern"),
        (Topic::Name, "name"),
        (Topic::Recovery, "recovery"),
        (Topic::Action, "action"),
        (Topic::Warning, "warning"),
        (Topic::Detection, "detection"),
        (Topic::Error, "error"),
        (Topic::Response, "response"),
        (Topic::Service, "service"),
        (Topic::Host, "host"),
        (Topic::Reach, "reach"),
        (Topic::Request, "request"),
        (Topic::Control, "control"),
        (Topic::Escape, "escape"),
        (Topic::Dependency, "dependency"),
    ];

    /// Its name in JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        Topic::WORDS[self as usize].1
    }

    /// The topic with this name in JSON.
    #[must_use]
    pub fn parse(word: &str) -> Option<Topic> {
        Topic::WORDS.into_iter().find(|(_, own)| *own == word).map(|(topic, _)| topic)
    }
}

/// The counts of one thing; see [`Topic`].
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Entry {
    /// Number of times that it was begun.
    pub tried: u64,
    /// Number of these that showed something.
    pub completed: u64,
    /// Number of these that may hide a failure.
    pub incomplete: u64,
    /// Number of final commands that were left out, or of operations that were refused.
    pub skipped: u64,
    /// Why it was not completed, for one of the times. If it was never tried, a sentence that says why it cannot be.
    pub note: Option<String>,
}

impl Entry {
    /// One try.
    #[must_use]
    pub fn once(is_completed: bool) -> Entry {
        Entry { tried: 1, completed: is_completed.into(), ..Entry::default() }
    }

    fn add(&mut self, other: &Entry) {
        // The choice must not depend on the order in which the workers are added.
        let rank = |it: &Entry| (it.note.is_none(), it.incomplete == 0);
        if (rank(other), &other.note) < (rank(self), &self.note) {
            self.note.clone_from(&other.note);
        }
        self.tried = self.tried.saturating_add(other.tried);
        self.completed = self.completed.saturating_add(other.completed);
        self.incomplete = self.incomplete.saturating_add(other.incomplete);
        self.skipped = self.skipped.saturating_add(other.skipped);
    }

    fn with_note(&self, text: String, separator: &str) -> String {
        match &self.note {
            Some(note) => format!("{text}{separator}{note}"),
            None => text,
        }
    }

    fn describe_unreadable(&self, kind: &str) -> String {
        let all = format_count(self.completed.saturating_add(self.incomplete), "answer");
        let count = format_number(self.incomplete);
        self.with_note(format!("{count} of {all} to `{kind}` could not be read"), ": ")
    }

    fn describe_late(&self) -> String {
        let (count, all) = (format_number(self.incomplete), format_count(self.tried, "check"));
        format!("{count} of {all} of `{AVAILABLE}` took longer than claimed")
    }

    /// Says that the command with this name was killed.
    pub fn describe_kills(&self, name: &str) -> String {
        let text = match self.completed {
            0 => format!("the test {name} never ended"),
            _ => format!("the test {name} did not always end"),
        };
        self.with_note(text, ": ")
    }
}

/// A case of a search that has no verdict.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct UndecidedCase {
    pub number: u64,
    pub reason: String,
    pub schedule: String,
}

/// The counts of some runs. A thing that was asked for and never happened has an entry with zeros.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Account {
    entries: BTreeMap<Topic, BTreeMap<String, Entry>>,
    /// Whether the runs are of a target file without a `client`.
    pub lacks_client: bool,
    /// The examples of [`Topic::Warning`]. An account that was read from JSON has none.
    pub raised: super::warning_tally::WarningTally,
    /// The earliest one.
    pub undecided_case: Option<UndecidedCase>,
    pub small_cases: super::injection_point::SmallCaseCoverage,
    /// The seeds with which several programs were started together. An account that was read from JSON has none.
    pub startups: std::collections::BTreeSet<u64>,
    /// The largest number of operations in a case, if they come from a state machine. An account that was read from
    /// JSON has 0.
    pub longest_case: u64,
    /// Whether a history without independent parts took long to check.
    pub has_slow_history: bool,
}

impl Account {
    /// The line of a report on the small cases; `None` if the search had none.
    pub fn describe_small_cases(&self) -> Option<String> {
        self.small_cases.describe_search(self.undecided_case.is_some())
    }

    /// The start of the error of an operation whose client command has died. Stored results have it in the name of an
    /// entry of [`Topic::Error`], so it must not change.
    pub const CLIENT_ENDED: &str = "the client ended without an answer";

    /// Adds to the counts of a thing.
    pub fn add(&mut self, topic: Topic, name: &str, counts: &Entry) {
        let entries = self.entries.entry(topic).or_default();
        match entries.get_mut(name) {
            Some(entry) => entry.add(counts),
            None => _ = entries.insert(name.to_owned(), counts.clone()),
        }
    }

    /// Records that a thing was asked for.
    pub fn declare(&mut self, topic: Topic, name: &str) {
        self.add(topic, name, &Entry::default());
    }

    /// Records that no run can have a thing. The sentence names it, and says why.
    pub fn leave_out(&mut self, topic: Topic, name: &str, sentence: String) {
        self.add(topic, name, &Entry { note: Some(sentence), ..Entry::default() });
    }

    /// Counts whether a run would have shown a kind of bug. If no run would, a pass prints `unchecked`.
    pub fn count_detection(&mut self, name: &str, is_detected: bool, unchecked: &str) {
        let note = (!is_detected).then(|| unchecked.to_owned());
        self.add(Topic::Detection, name, &Entry { note, ..Entry::once(is_detected) });
    }

    /// Counts a run of a target that expects facts. There is no pass if they arrive in no run.
    pub fn expect_facts(&mut self, have_arrived: bool) {
        self.add(Topic::Detection, EXPECTED_FACTS, &Entry::once(have_arrived));
    }

    pub fn add_error(&mut self, error: &str) {
        let words = error.split(|c: char| !c.is_alphanumeric());
        let words = words.filter(|word| !word.is_empty() && !word.contains(char::is_numeric));
        let name = words.take(ERROR_WORDS_MAX).collect::<Vec<&str>>().join(" ");
        self.add(Topic::Error, &name, &Entry { note: Some(error.to_owned()), ..Entry::once(true) });
    }

    /// Quotes the most frequent error of the servers, and each way in which a client command died.
    fn error_warnings(&self) -> impl Iterator<Item = (&'static str, String)> {
        let (deaths, errors): (Vec<_>, Vec<_>) =
            self.of(Topic::Error).partition(|(name, _)| name.starts_with(Self::CLIENT_ENDED));
        let all = errors.iter().fold(0, |sum, (_, entry)| entry.tried.saturating_add(sum));
        let usual = errors.iter().max_by_key(|(_, entry)| entry.tried).map(|(_, entry)| {
            let [count, all] = [entry.tried, all].map(format_number);
            ("errors", entry.with_note(format!("the most frequent, {count} of {all}"), ": "))
        });
        let describe =
            |(_, it): (_, &Entry)| ("died", it.with_note(format_count(it.tried, "time"), ", "));
        deaths.into_iter().map(describe).chain(usual)
    }

    pub fn add_recovery(&mut self, time: Duration) {
        let unit = 10_u64.pow(micros(time).max(1).ilog10().saturating_sub(1));
        let name = DurationText(micros(time).next_multiple_of(unit)).to_string();
        self.add(Topic::Recovery, &name, &Entry::once(true));
    }

    /// The median and the longest of the recoveries.
    pub fn recoveries(&self) -> Option<[Duration; 2]> {
        let counts = self.of(Topic::Recovery);
        let counts = counts.filter_map(|(name, it)| Some((parse_duration(name).ok()?, it.tried)));
        let counts: BTreeMap<Duration, u64> = counts.collect();
        let mut left = counts.values().sum::<u64>().div_ceil(2);
        let is_median = |(_, count): &(&Duration, &u64)| {
            left = left.saturating_sub(**count);
            left == 0
        };
        Some([*counts.iter().find(is_median)?.0, *counts.last_key_value()?.0])
    }

    pub fn remove(&mut self, topic: Topic) {
        self.entries.remove(&topic);
    }

    /// Adds the counts of other runs.
    pub fn merge(&mut self, other: &Account) {
        other.entries().for_each(|(topic, name, entry)| self.add(topic, name, entry));
        self.lacks_client |= other.lacks_client;
        self.longest_case = self.longest_case.max(other.longest_case);
        self.has_slow_history |= other.has_slow_history;
        self.raised.merge(&other.raised);
        self.small_cases.add(&other.small_cases);
        self.startups.extend(&other.startups);
        other.undecided_case.iter().for_each(|case| self.add_undecided_case(case.clone()));
    }

    pub fn add_undecided_case(&mut self, case: UndecidedCase) {
        self.undecided_case = self.undecided_case.take().into_iter().chain([case]).min();
    }

    /// All entries, sorted by topic and name.
    pub fn entries(&self) -> impl Iterator<Item = (Topic, &str, &Entry)> {
        let topics = self.entries.keys();
        topics.flat_map(|topic| self.of(*topic).map(|(name, entry)| (*topic, name, entry)))
    }

    /// The entries of a topic, sorted by name.
    pub fn of(&self, topic: Topic) -> impl Iterator<Item = (&str, &Entry)> {
        self.entries.get(&topic).into_iter().flatten().map(|(name, entry)| (name.as_str(), entry))
    }

    /// The texts that may quote a program.
    pub fn notes_mut(&mut self) -> impl Iterator<Item = (Topic, &mut String)> {
        self.entries.iter_mut().flat_map(|(topic, entries)| {
            entries.values_mut().filter_map(|entry| Some((*topic, entry.note.as_mut()?)))
        })
    }

    /// The things of the wanted topics that were asked for and never happened.
    pub fn untried_names(&self, is_wanted: impl Fn(Topic) -> bool) -> Vec<(Topic, &str)> {
        let is_untried = |entry: &Entry| {
            let is_left_out = entry.tried == 0 && entry.note.is_some();
            entry.completed == 0 && entry.incomplete == 0 && !is_left_out
        };
        // These are warnings.
        let is_wanted = |topic: Topic| {
            use Topic::{Action, Dependency, Detection, Escape, Reach, Request, Service};
            ![Action, Dependency, Detection, Escape, Service, Reach, Request].contains(&topic)
                && is_wanted(topic)
        };
        let untried = self.entries().filter(|(topic, _, it)| is_wanted(*topic) && is_untried(it));
        untried.map(|(topic, name, _)| (topic, name)).collect()
    }

    /// The things of the wanted topics that were asked for and never happened, each in a few words.
    #[must_use]
    pub fn untried(&self, is_wanted: impl Fn(Topic) -> bool) -> Vec<String> {
        let describe = |(topic, name): (Topic, &str)| match topic {
            Topic::Pattern => format!("a line that matches {name}"),
            Topic::Name => format!("a node with the name `{name}`, which facts use"),
            Topic::Operation => format!("a successful `{name}`"),
            Topic::Setting => format!("the setting {name}"),
            Topic::Size => format!("values of {name}"),
            Topic::Role => format!("a fault aimed at {name}"),
            Topic::Property => format!("a check of `{name}`"),
            _ => name.to_owned(),
        };
        self.untried_names(is_wanted).into_iter().map(describe).collect()
    }

    /// The facts that weaken a pass, each with its label: commands that were killed, answers that could not be read,
    /// programs that ended, and things that no run can have.
    #[must_use]
    pub fn warnings(&self) -> Vec<(&'static str, String)> {
        let warning = |(topic, name, entry): (Topic, &str, &Entry)| match (topic, entry) {
            (Topic::Known, Entry { tried: 0, .. }) => {
                Some(("known", format!("{name} no longer occurs; if it is fixed, remove its mark")))
            }
            (Topic::Known, _) => {
                let runs = format_count(entry.tried, "run");
                Some(("known", entry.with_note(format!("{name} in {runs}"), ": ")))
            }
            (_, Entry { tried: 0, note: Some(note), .. }) => Some(("left out", note.clone())),
            (Topic::Command, Entry { incomplete: 1.., .. }) => {
                let (count, all) =
                    (format_number(entry.incomplete), format_count(entry.tried, "run"));
                Some(("killed", format!("{name} in {count} of its {all}")))
            }
            (Topic::Operation, Entry { incomplete: 1.., .. }) => {
                Some(("unread", entry.describe_unreadable(name)))
            }
            (Topic::Property, Entry { incomplete: 1.., .. }) => {
                Some(("late", entry.describe_late()))
            }
            (Topic::Action, Entry { completed: 0, .. }) => {
                let runs = format_count(entry.tried, "run");
                let text = format!("the action {name} never succeeded in {runs}");
                Some(("failed", entry.with_note(text, ": ")))
            }
            (Topic::Warning, Entry { note: Some(note), .. })
                if self.raised.summaries.is_empty() =>
            {
                Some(("warning", note.clone()))
            }
            (Topic::Detection, _) if name == DENIED_CONTROL => None,
            (Topic::Detection, Entry { completed: 0, note: Some(note), .. }) => {
                Some(("unchecked", note.clone()))
            }
            (Topic::Escape, Entry { completed: 1.., note: Some(note), .. }) => {
                Some(("outside", note.clone()))
            }
            (Topic::Restart, _) => {
                let times = format_count(entry.tried, "time");
                Some(("restarts", format!("{name} ended by itself {times}, and was started again")))
            }
            _ => None,
        };
        self.entries()
            .filter_map(warning)
            .chain(self.raised.lines())
            .chain(self.error_warnings())
            .chain(self.service_notes())
            .chain(self.dependency_notes())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(topic: Topic, [tried, completed, incomplete, skipped]: [u64; 4]) -> Account {
        let note = (tried > completed).then(|| format!("note {incomplete}"));
        let mut account = Account::default();
        account.add(topic, "x", &Entry { tried, completed, incomplete, skipped, note });
        account
    }

    #[test]
    fn a_pass_needs_commands_that_ended_and_answers_that_were_read() {
        for (topic, counts, gap) in [
            (Topic::Command, [3, 0, 3, 0], "the test x never ended: note 3"),
            (
                Topic::Command,
                [0, 0, 0, 2],
                "the test x never ran, since another command was killed",
            ),
            (Topic::Command, [3, 1, 2, 4], ""),
            (Topic::Command, [0, 0, 0, 0], ""),
            (Topic::Operation, [10, 9, 1, 0], "1 of 10 answers to `x` could not be read: note 1"),
            (Topic::Operation, [99, 98, 1, 0], "1 of 99 answers to `x` could not be read: note 1"),
            (
                Topic::Operation,
                [10, 0, 0, 0],
                "`x` never succeeded in 10 requests; one error was note 0",
            ),
            (Topic::Operation, [10, 0, 0, 1], ""),
            (
                Topic::Request,
                [4, 0, 1, 0],
                "`x` always got a server error, even without faults: note 1; if that is \
                intended, list the request in `expected-errors`",
            ),
            (Topic::Request, [4, 1, 1, 0], ""),
            (Topic::Request, [4, 0, 0, 0], ""),
            (
                Topic::Fault,
                [0, 0, 0, 1],
                "the time ran out before the fault `x` took effect; search longer, or set the \
                number of cases",
            ),
            (Topic::Fault, [1, 1, 0, 1], ""),
        ] {
            assert_eq!(account(topic, counts).gaps().concat(), gap, "{counts:?}");
        }
    }

    #[test]
    fn the_sum_of_two_accounts_does_not_depend_on_their_order() {
        let parts = [[50, 40, 0, 0], [2, 0, 2, 0]].map(|counts| account(Topic::Operation, counts));
        let [mut one, mut other] = parts.clone();
        one.merge(&parts[1]);
        other.merge(&parts[0]);
        assert_eq!(one, other);

        let text = "2 of 42 answers to `x` could not be read: note 2";
        assert_eq!(one.gaps(), [text]);
        assert_eq!(one.warnings(), [("unread", text.to_owned())]);
    }
}
