//! Lists the guarantees that the simulator can break on purpose, to see whether a test would
//! notice.

use crate::fault::{FaultKind, Nemesis};
use std::fmt;

/// A guarantee that the simulator breaks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Sabotage {
    /// A sync reports success, but makes nothing durable.
    NoSync,
    /// Messages and answers do not wait for the sync before them, which is completed a while later.
    EarlyAnswers,
    /// A node that went down finds its files as they were when it last came up.
    StaleDisk,
    /// The first node starts with an empty disk each time.
    EmptyDisk,
    /// Each message arrives twice.
    EveryMessageTwice,
    /// No timer ever fires.
    TimersNeverFire,
}

impl Sabotage {
    /// All kinds of sabotage, in the order in which they are reported.
    pub const ALL: [Sabotage; 6] = [
        Sabotage::NoSync,
        Sabotage::EarlyAnswers,
        Sabotage::StaleDisk,
        Sabotage::EmptyDisk,
        Sabotage::EveryMessageTwice,
        Sabotage::TimersNeverFire,
    ];

    /// A description of a few words: `sync does nothing`.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Sabotage::NoSync => "sync does nothing",
            Sabotage::EarlyAnswers => "answers before the sync",
            Sabotage::StaleDisk => "old files after a restart",
            Sabotage::EmptyDisk => "one node forgets all",
            Sabotage::EveryMessageTwice => "every message twice",
            Sabotage::TimersNeverFire => "timers never fire",
        }
    }

    /// Whether a system needs this guarantee to survive this claim. If it does not, a test has
    /// nothing to notice.
    #[must_use]
    pub fn affects_claim(self, claim: &Nemesis) -> bool {
        let any = |kinds: &[FaultKind]| kinds.iter().any(|kind| claim.includes(*kind));
        match self {
            Sabotage::NoSync | Sabotage::EarlyAnswers => claim.includes(FaultKind::PowerLoss),
            Sabotage::StaleDisk | Sabotage::EmptyDisk => any(&[
                FaultKind::PowerLoss,
                FaultKind::Crashes,
                FaultKind::Stops,
                FaultKind::DiskErrors,
            ]),
            // No network guarantees that messages arrive only once, so no claim relies on it.
            Sabotage::EveryMessageTwice => false,
            Sabotage::TimersNeverFire => true,
        }
    }

    /// The reason why there is nothing to break in a system.
    const fn not_applicable_reason(self) -> &'static str {
        match self {
            Sabotage::NoSync | Sabotage::EarlyAnswers => "no node syncs",
            Sabotage::StaleDisk | Sabotage::EmptyDisk => "no node that went down had files",
            Sabotage::TimersNeverFire => "no node has timers",
            Sabotage::EveryMessageTwice => "no node sends messages",
        }
    }

    /// The faults that a claim must name so that it relies on this guarantee.
    #[must_use]
    pub const fn required_faults(self) -> &'static str {
        match self {
            Sabotage::NoSync | Sabotage::EarlyAnswers => "power loss",
            Sabotage::StaleDisk | Sabotage::EmptyDisk => "restarts",
            Sabotage::EveryMessageTwice | Sabotage::TimersNeverFire => "nothing",
        }
    }
}

/// Number of cases without a failure after which a sabotage counts as not noticed. If one case in 33
/// noticed it, this many cases would all miss it with a probability below 5%.
const CASES_MIN: u64 = 100;

/// Whether a test noticed one sabotage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SabotageResult {
    /// The sabotage that was tested.
    pub sabotage: Sabotage,
    /// Whether the claim relies on the broken guarantee.
    pub affects_claim: bool,
    /// The first case that failed, from 1; `None` if none did.
    pub first_failing_case: Option<u64>,
    /// Number of cases in which there was something to break, if none of them failed. For example, a
    /// node without files never syncs.
    pub affected_cases: u64,
    /// Number of cases that were planned. Fewer were run if one of them failed.
    pub tried: u64,
}

impl SabotageResult {
    /// The result before any case has run.
    #[must_use]
    pub fn new(sabotage: Sabotage, claim: &Nemesis) -> SabotageResult {
        SabotageResult {
            sabotage,
            affects_claim: sabotage.affects_claim(claim),
            first_failing_case: None,
            affected_cases: 0,
            tried: 0,
        }
    }

    /// Whether no case had anything to break.
    #[must_use]
    pub const fn is_not_applicable(&self) -> bool {
        self.first_failing_case.is_none() && self.affected_cases == 0
    }

    /// Whether the test would miss a bug against which the claim relies on this guarantee. False as
    /// long as too few cases were tried to tell.
    #[must_use]
    pub const fn is_unnoticed(&self) -> bool {
        self.affects_claim && self.first_failing_case.is_none() && self.affected_cases >= CASES_MIN
    }
}

impl fmt::Display for SabotageResult {
    /// Formats it as in `sync does nothing: caught, case 3`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self.sabotage.description();
        match (self.first_failing_case, self.affects_claim, self.sabotage) {
            (Some(case), _, _) => write!(f, "{words}: caught, case {case}"),
            (None, true, sabotage) | (None, _, sabotage @ Sabotage::EveryMessageTwice)
                if self.is_not_applicable() =>
            {
                write!(f, "{words}: nothing to break, {}", sabotage.not_applicable_reason())
            }
            (None, true, _) if self.is_unnoticed() => {
                write!(f, "{words}: NOT NOTICED in {} cases", self.tried)
            }
            (None, true, _) => {
                write!(f, "{words}: not noticed yet, {} cases are too few to tell", self.tried)
            }
            (None, false, Sabotage::EveryMessageTwice) => write!(f, "{words}: survived"),
            (None, false, sabotage) => {
                write!(
                    f,
                    "{words}: NOT NOTICED, the fault model leaves {} out",
                    sabotage.required_faults()
                )
            }
        }
    }
}
