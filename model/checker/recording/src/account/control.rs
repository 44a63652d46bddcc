//! The part of an account that says whether the checks can fail: the results of the control cases, in which services
//! forget their data, and whether the requests of tests had any effect.

use super::{Account, Entry, Topic};
use schism_history::numbers::format_count;
use std::fmt;

/// The entry of [`Topic::Detection`] for a search that must show that its checks can fail.
pub const DENIED_CONTROL: &str = "denied weak checks";
/// The entry of [`Topic::Detection`] that is completed by a run in which a request of a test has an effect.
const EFFECT: &str = "effect of requests";

/// The result of a control case.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ControlResult {
    /// A check failed.
    Noticed,
    /// All checks passed.
    Unnoticed,
    /// The services did not recover, for example.
    Undecided,
}

impl ControlResult {
    /// One case with an earlier result outweighs all cases with later ones.
    const ALL: [ControlResult; 3] =
        [ControlResult::Noticed, ControlResult::Unnoticed, ControlResult::Undecided];

    /// Its name in JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            ControlResult::Noticed => "noticed",
            ControlResult::Unnoticed => "unnoticed",
            ControlResult::Undecided => "unknown",
        }
    }
}

/// The result of all control cases of a search.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Control<'a> {
    pub result: ControlResult,
    /// Number of cases with that result.
    pub cases: u64,
    /// The failure that a check has reported, or else the reason for the result.
    pub reason: &'a str,
}

impl fmt::Display for Control<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cases, reason) = (format_count(self.cases, "control case"), self.reason);
        match self.result {
            ControlResult::Noticed => {
                write!(f, "the checks noticed when the services forgot their data (`{reason}`)")
            }
            ControlResult::Unnoticed => {
                write!(
                    f,
                    "the checks did NOT notice when the services forgot their data in {cases}"
                )
            }
            ControlResult::Undecided => {
                write!(f, "unknown whether the checks can fail; {cases} had no verdict: {reason}")
            }
        }
    }
}

impl Account {
    /// Counts a control case. If the checks have noticed, requests have an effect even if the kernel sees none.
    pub fn add_control(&mut self, result: ControlResult, reason: String) {
        self.add(Topic::Control, result.word(), &Entry { note: Some(reason), ..Entry::once(true) });
        if result == ControlResult::Noticed && self.has_effect() == Some(false) {
            self.add(Topic::Detection, EFFECT, &Entry::once(true));
        }
    }

    /// `None` if no control case has run.
    #[must_use]
    pub fn control(&self) -> Option<Control<'_>> {
        ControlResult::ALL.into_iter().find_map(|result| {
            let (_, entry) = self.of(Topic::Control).find(|(name, _)| *name == result.word())?;
            let reason = entry.note.as_deref().unwrap_or_default();
            Some(Control { result, cases: entry.tried, reason })
        })
    }

    /// Counts a run whose tests have sent requests. `is_decoded` says whether all their responses could be read.
    pub fn count_effect(&mut self, has_effect: bool, is_decoded: bool) {
        let text = format!(
            "whether the tests can fail: no service wrote a file or called another service while it handled \
             their requests{}",
            if is_decoded { "" } else { ", and their protocol could not be decoded" }
        );
        self.count_detection(EFFECT, has_effect, &text);
    }

    /// Whether any request of a test had an effect. `None` if no test has sent one.
    #[must_use]
    pub fn has_effect(&self) -> Option<bool> {
        let entry = self.of(Topic::Detection).find(|(name, _)| *name == EFFECT);
        entry.map(|(_, entry)| entry.completed > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_case_that_is_noticed_outweighs_the_others_and_shows_an_effect() {
        let mut account = Account::default();
        account.count_effect(false, true);
        for (result, expected) in [
            (ControlResult::Undecided, (ControlResult::Undecided, 1, false)),
            (ControlResult::Unnoticed, (ControlResult::Unnoticed, 1, false)),
            (ControlResult::Unnoticed, (ControlResult::Unnoticed, 2, false)),
            (ControlResult::Noticed, (ControlResult::Noticed, 1, true)),
        ] {
            account.add_control(result, String::new());
            let control = account.control().expect("a case has run");
            assert_eq!((control.result, control.cases, account.warnings().is_empty()), expected);
        }
    }
}
