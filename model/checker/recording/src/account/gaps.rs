//! The rule of evidence for all commands: a pass needs a success of each thing that the runs were meant to exercise.

use super::services::shortfall;
use super::{
    Account, BASE_RUNS, DATA_ON_DISK, DENIED_CONTROL, DENIED_GROWTH, EXPECTED_FACTS, Entry, Topic,
};
use crate::trace::JUDGE_PROPERTY;
use schism_core::fault::{TestKind, is_action_word};
use schism_history::internal::durability;
use schism_history::numbers::format_count;

/// One kind of operation prevents a pass if it has ended in this number of errors, and never succeeded.
const FAILED_OPERATIONS_MAX: u64 = 10;
/// There is no pass if this number of checks of availability are met late, and also this share of all, as 1 in 50.
const LATE_MIN: u64 = 3;
const LATE_ONE_IN: u64 = 50;

/// The runs that an account is about. That decides which things they were meant to exercise.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scope {
    /// All cases of a search, or of one of its shards.
    Search,
    /// One generated case. Other cases may exercise what it leaves out.
    Case {
        /// Whether its test commands had their whole time.
        lets_tests_end: bool,
    },
    /// A schedule that somebody wrote.
    Written,
    /// A written schedule with expectations. It can expect that requests fail.
    Scenario,
    /// A saved failure. It has only the steps that the failure needed, so some kinds of fact may not occur.
    Regression,
}

impl Scope {
    /// Whether the runs were meant to complete all things of this topic that they tried.
    const fn demands(self, topic: Topic) -> bool {
        match (self, topic) {
            (Scope::Case { lets_tests_end }, Topic::Command) => lets_tests_end,
            (Scope::Case { .. }, _)
            | (Scope::Scenario, Topic::Operation | Topic::Request)
            | (Scope::Regression, Topic::Detection) => false,
            (scope, Topic::Fault | Topic::Action) => matches!(scope, Scope::Search),
            _ => true,
        }
    }
}

impl Account {
    /// Why a search with these counts has no pass; empty if it can have one.
    #[must_use]
    pub fn gaps(&self) -> Vec<String> {
        self.gaps_in(Scope::Search)
    }

    /// Why runs with these counts have no pass, although they broke no property.
    #[must_use]
    pub fn gaps_in(&self, scope: Scope) -> Vec<String> {
        let is_lacking = |(topic, _, entry): &(Topic, &str, &Entry)| {
            entry.completed == 0 && scope.demands(*topic)
        };
        let lacking = self.entries().filter(is_lacking);
        let lacking = lacking.filter_map(|(topic, name, it)| self.describe_lack(topic, name, it));
        let unread = self.of(Topic::Operation).filter(|(_, entry)| entry.incomplete > 0);
        let unread = unread.map(|(kind, entry)| entry.describe_unreadable(kind));
        let is_often_late = |it: &Entry| it.incomplete >= LATE_MIN.max(it.tried / LATE_ONE_IN);
        let late = self.of(Topic::Property).filter(|(_, it)| is_often_late(it));
        let late = late.map(|(_, entry)| entry.describe_late() + ", which is too often for chance");
        let reach = self.reach_gap(scope).filter(|_| scope.demands(Topic::Reach));
        let actions = self.action_gap().filter(|_| scope.demands(Topic::Action));
        let flushes = self.flush_gap().filter(|_| scope == Scope::Search);
        let escapes = self.escape_gaps().into_iter();
        escapes
            .chain(unread)
            .chain(reach)
            .chain(lacking)
            .chain(actions)
            .chain(flushes)
            .chain(late)
            .collect()
    }

    fn flush_gap(&self) -> Option<String> {
        let mut properties = self.of(Topic::Property);
        let is_idle =
            properties.any(|(name, it)| name == durability::PROPERTY && it.completed == 0);
        (is_idle && self.undecided_case.is_none()).then(|| {
            "no node went down after a successful flush, so durability was not tested".to_owned()
        })
    }

    /// The sentence for a thing that never succeeded. `None` if it was not due.
    fn describe_lack(&self, topic: Topic, name: &str, entry: &Entry) -> Option<String> {
        Some(match (topic, entry) {
            (Topic::Fault, Entry { skipped: 1.., .. }) => format!(
                "the time ran out before the fault `{name}` took effect; search longer, or set the number of cases"
            ),
            (Topic::Command, Entry { incomplete: 1.., .. }) => entry.describe_kills(name),
            (Topic::Command, Entry { skipped: 1.., .. }) => {
                format!("the test {name} never ran, since another command was killed")
            }
            // A refusal counts as skipped, since a node may not implement an operation.
            (Topic::Operation, Entry { tried, skipped, incomplete: 0, .. })
                if tried.saturating_sub(*skipped) >= FAILED_OPERATIONS_MAX =>
            {
                let text =
                    format!("`{name}` never succeeded in {}", format_count(*tried, "request"));
                entry.with_note(text, "; one error was ")
            }
            (Topic::Request, Entry { incomplete: 1.., .. }) => {
                let text = format!("`{name}` always got a server error, even without faults");
                entry.with_note(text, ": ")
                    + "; if that is intended, list the request in `expected-errors`"
            }
            (Topic::Property, _) if name == JUDGE_PROPERTY && self.undecided_case.is_none() => {
                "the `judge` had nothing to judge".to_owned()
            }
            (Topic::Detection, _) if name == DENIED_GROWTH => {
                "the time ran out before the trials for the denied leaks or traffic had ended; search longer".to_owned()
            }
            (Topic::Detection, _) if name == DENIED_CONTROL => {
                let text = "the checks cannot show a loss of data, since no control case has failed";
                entry.with_note(text.to_owned(), ": ")
                    + "; if they need not, add `warnings = { weak-checks = \"warn\" }` to the target file"
            }
            (Topic::Detection, _) if name == BASE_RUNS => {
                "the time ran out before the first small case; search longer, or set the number of cases".to_owned()
            }
            (Topic::Detection, _) if name == DATA_ON_DISK => {
                "the nodes keep all their data in real files, so no power loss tested anything".to_owned()
            }
            (Topic::Detection, _) if name == EXPECTED_FACTS => self.describe_missing_facts(),
            _ => return None,
        })
    }

    fn describe_missing_facts(&self) -> String {
        match self.of(Topic::Pattern).find(|(_, entry)| entry.tried > 0) {
            Some((name, _)) => format!(
                "no fact arrived: no line matched a pattern of `facts`, such as {name}; check the patterns, and that \
                 the program flushes its output"
            ),
            None => "no fact arrived, although `membership` needs them".to_owned(),
        }
    }

    /// The tests count as one thing, and so do the drivers. Without their requests, the others check an idle system.
    fn reach_gap(&self, scope: Scope) -> Option<String> {
        let gap = |subject: &str, is_included: fn(TestKind) -> bool| {
            let sum = self.reach_of(is_included);
            let advice = match sum.incomplete {
                0 => "check their programs, hosts and ports",
                _ => "see the output of the services",
            };
            Some(format!("the {subject} {}; {advice}", shortfall(&sum)?))
        };
        // A written schedule may run its drivers only while they cannot succeed.
        let needs_drivers = matches!(scope, Scope::Search | Scope::Regression);
        gap("tests", |_| true)
            .or_else(|| gap("drivers", TestKind::is_driver).filter(|_| needs_drivers))
    }

    /// A sentence if actions were the only faults, and none succeeded.
    fn action_gap(&self) -> Option<String> {
        let (name, entry) = self.of(Topic::Action).next()?;
        let has_faults = self.of(Topic::Action).any(|(_, it)| it.completed > 0)
            || self.of(Topic::Fault).any(|(word, it)| it.completed > 0 && !is_action_word(word));
        let text = format!("no fault took effect, since the action {name} never succeeded");
        (!has_faults).then(|| entry.with_note(text, ": "))
    }
}
