//! The facts that each clause needs, so that a pass can say which clauses it has checked and what would add more.

use super::Clause;
use crate::fact::{Accuracy, Entry, Fact, FactRecord, come_from_programs};

/// A set of kinds and qualities of facts.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Needs(u32);

const ELECTED: u32 = 1;
const TERM: u32 = 1 << 1;
const VOTE: u32 = 1 << 2;
const GRANTED: u32 = 1 << 3;
const COMMITTED: u32 = 1 << 4;
const APPLIED: u32 = 1 << 5;
const CONTENT: u32 = 1 << 6;
const REQUEST: u32 = 1 << 7;
const APPENDED: u32 = 1 << 8;
const BOOTED: u32 = 1 << 9;
const CONFIGURED: u32 = 1 << 10;
const SNAPSHOT: u32 = 1 << 11;
const DURABLE: u32 = 1 << 12;
const EXACT: u32 = 1 << 13;
const MATCHED: u32 = 1 << 14;
/// Rust nodes promise to report their configuration if it changes, and their term before their election.
const NO_PROGRAM: u32 = 1 << 15;
/// With several logs, only `appended` and its request show which of them should have a write.
const GROUPS: u32 = 1 << 16;
const FIXED_MEMBERS: u32 = 1 << 17;
const LOG: u32 = APPENDED | BOOTED | DURABLE;
/// Advice names more facts only if no fewer add a clause.
const PARTS_MAX: u32 = 2;

/// The name of each bit in an account, from the lowest. Those without a space are names of facts.
const NAMES: [&str; 15] = [
    "elected",
    "term",
    "term with vote",
    "granted",
    "committed",
    "applied",
    "applied with term or digest",
    "applied with request",
    "appended",
    "booted",
    "configured",
    "snapshot",
    "facts from $SCHISM_FACTS",
    "the fact exact",
    "follower-matched",
];

impl Clause {
    /// The sets of which any one lets the model check the whole clause.
    const fn needs(self) -> &'static [u32] {
        match self {
            Clause::OneLeader => &[ELECTED],
            Clause::TermNeverGoesBack => &[TERM | GRANTED, TERM | DURABLE, ELECTED | NO_PROGRAM],
            Clause::VoteNeverChanges => &[VOTE | GRANTED, VOTE | DURABLE, TERM | NO_PROGRAM],
            Clause::LeaderOnlyAppends => &[LOG | ELECTED | TERM],
            Clause::LogsMatch => &[LOG],
            Clause::LeaderIsComplete => &[LOG | ELECTED | COMMITTED | TERM],
            Clause::CommitNeedsQuorum => {
                &[LOG | COMMITTED | CONFIGURED | EXACT, LOG | COMMITTED | NO_PROGRAM]
            }
            Clause::DurableEntriesStay => &[LOG | COMMITTED | TERM],
            Clause::CommitNeverGoesBack => &[COMMITTED],
            Clause::OnlyCommittedIsApplied => &[COMMITTED | APPLIED | EXACT],
            Clause::AppliedInOrder => &[APPLIED | BOOTED | EXACT],
            Clause::OneEntryAtAnIndex => &[CONTENT, LOG | COMMITTED],
            Clause::ExecutedOnce => &[REQUEST, APPLIED | NO_PROGRAM],
            Clause::NoAcknowledgedWriteIsLost => {
                &[REQUEST | COMMITTED | BOOTED | EXACT, APPLIED | NO_PROGRAM]
            }
            Clause::ElectionNeedsQuorum => {
                &[ELECTED | VOTE | CONFIGURED | EXACT, ELECTED | VOTE | FIXED_MEMBERS | NO_PROGRAM]
            }
            Clause::OneConfiguration => {
                &[CONFIGURED | COMMITTED, CONFIGURED | APPLIED, CONFIGURED | NO_PROGRAM]
            }
            Clause::QuorumsIntersect => &[CONFIGURED | BOOTED | EXACT],
            Clause::SnapshotIsApplied => &[SNAPSHOT],
            Clause::TermsNeverFall => &[LOG | EXACT],
            Clause::MatchedIsStored => &[LOG | ELECTED | TERM | MATCHED | EXACT],
        }
    }
}

impl Needs {
    /// The needs that the best reported log of a run meets. Facts of different groups do not add up.
    pub fn of_logs<'a>(
        without_group: &[FactRecord],
        groups: impl Iterator<Item = &'a [FactRecord]>,
    ) -> Option<Needs> {
        let own = Needs::met_by(without_group);
        let groups: Vec<&[FactRecord]> = groups.filter(|facts| !facts.is_empty()).collect();
        if groups.is_empty() {
            return own;
        }
        let all = groups.into_iter().filter_map(Needs::met_by).chain(own);
        let clauses =
            |needs: &Needs| Clause::ALL.into_iter().filter(|it| needs.checks(*it)).count();
        all.map(|needs| Needs(needs.0 | GROUPS)).max_by_key(clauses)
    }

    /// The needs that the facts of a run meet. `None` if they say too little about a log.
    pub(crate) fn met_by(facts: &[FactRecord]) -> Option<Needs> {
        let (mut kinds, mut least) = (0, Accuracy::Exact);
        for record in facts {
            kinds |= match record.fact {
                Fact::Booted { .. } => BOOTED,
                Fact::Term { vote, .. } => TERM | if vote.is_some() { VOTE } else { 0 },
                Fact::VoteGranted { .. } => GRANTED,
                Fact::Appended { .. } => APPENDED,
                Fact::Elected { .. } => ELECTED,
                Fact::Committed { .. } => COMMITTED,
                Fact::Applied { entry: Entry { term, digest, request }, .. } => {
                    let content = if term & digest == Entry::UNKNOWN { 0 } else { CONTENT };
                    APPLIED | content | if request.is_some() { REQUEST } else { 0 }
                }
                Fact::Configured { .. } => CONFIGURED,
                Fact::Snapshot { .. } => SNAPSHOT,
                Fact::Matched { .. } => MATCHED,
                Fact::FixedMembers => FIXED_MEMBERS,
                Fact::Program { accuracy, .. } => {
                    least = least.min(accuracy);
                    0
                }
                _ => 0,
            };
        }
        if !come_from_programs(facts) {
            let implied = BOOTED | DURABLE | EXACT | NO_PROGRAM;
            return (kinds & (TERM | APPENDED | COMMITTED | APPLIED) != 0)
                .then_some(Needs(kinds | implied));
        }
        let met = match least {
            Accuracy::Logged => kinds,
            Accuracy::Durable => kinds | DURABLE,
            Accuracy::Exact => kinds | DURABLE | EXACT,
        };
        (kinds != 0).then_some(Needs(met))
    }

    /// The names of what programs have reported; none for other nodes.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let names = NAMES.into_iter().enumerate();
        let is_met = move |bit: usize| self.0 >> bit & 1 == 1 && self.0 & NO_PROGRAM == 0;
        names.filter_map(move |(bit, name)| is_met(bit).then_some(name))
    }

    /// The inverse of [`Needs::names`]. Other names are ignored.
    pub fn named<'a>(names: impl Iterator<Item = &'a str>) -> Needs {
        let bits = names.filter_map(|name| NAMES.iter().position(|known| *known == name));
        Needs(bits.fold(0, |set, bit| set | 1 << bit))
    }

    /// Whether these facts are enough to check a clause.
    pub fn checks(self, clause: Clause) -> bool {
        let is_routed = clause == Clause::NoAcknowledgedWriteIsLost && self.0 & GROUPS != 0;
        let further = if is_routed { APPENDED | REQUEST } else { 0 };
        clause.needs().iter().any(|needed| (needed | further) & !self.0 == 0)
    }

    /// The addition that gives the most clauses for each of its parts, with those clauses. `None` if all are checked.
    pub fn best_addition(self, may_be_exact: bool) -> Option<(Needs, Vec<Clause>)> {
        let open = || Clause::ALL.into_iter().filter(move |clause| !self.checks(*clause));
        let impossible = if may_be_exact { NO_PROGRAM } else { NO_PROGRAM | EXACT };
        let missing = open().flat_map(Clause::needs).filter(|needed| *needed & impossible == 0);
        let additions = missing.map(|needed| {
            let added = needed & !self.0;
            let implied = [(VOTE, TERM), (CONTENT | REQUEST, APPLIED), (EXACT, DURABLE)];
            let implied = implied.iter().filter(|(bits, _)| added & bits != 0);
            let implied = implied.fold(0, |set, (_, bits)| set | bits);
            let sum = Needs(self.0 | added | implied);
            (Needs(added & !implied), open().filter(|clause| sum.checks(*clause)).collect())
        });
        // A pattern is easier to add than a change of the program.
        additions.min_by_key(|(added, clauses): &(Needs, Vec<Clause>)| {
            let cost = added.0.count_ones()
                + 2 * (added.0 & (DURABLE | EXACT) & !self.0).count_ones()
                    * u32::from(self.0 & DURABLE == 0);
            (added.0.count_ones() > PARTS_MAX, cost as usize * 1_000 / clauses.len().max(1))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(names: &[&str]) -> Option<(Vec<&'static str>, usize)> {
        let (added, clauses) = Needs::named(names.iter().copied()).best_addition(true)?;
        Some((added.names().collect(), clauses.len()))
    }

    #[test]
    fn the_advice_names_the_fact_that_adds_the_most() {
        assert_eq!(advice(&[]), Some((vec!["elected"], 1)));
        assert_eq!(advice(&["elected", "term", "term with vote"]), Some((vec!["granted"], 2)));
        assert_eq!(
            advice(&["elected", "term", "term with vote", "granted"]),
            Some((vec!["committed"], 1))
        );
        let all_but =
            |missing: &str| NAMES.into_iter().filter(|it| *it != missing).collect::<Vec<_>>();
        assert_eq!(advice(&all_but("the fact exact")), Some((vec!["the fact exact"], 8)));
        assert_eq!(advice(&all_but("appended")), Some((vec!["appended"], 7)));
        assert_eq!(advice(&NAMES), None);
    }
}
