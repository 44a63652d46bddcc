//! The facts that each clause needs, so that a pass can say which clauses it has checked and what would add more.

use super::Clause;
use crate::fact::{Accuracy, Entry, Fact, FactRecord, come_from_programs};
use crate::protocol::{CommitRule, Protocol};

/// A set of kinds and qualities of facts, and the protocol that they belong to.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Needs(u32, Option<Protocol>);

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
const PROMISED: u32 = 1 << 15;
const ACCEPTED: u32 = 1 << 16;
const CHOSEN: u32 = 1 << 17;
const RECOVERING: u32 = 1 << 18;
const QUORUMS: u32 = 1 << 19;
const OWNS: u32 = 1 << 20;
/// Rust nodes promise to report their configuration if it changes, and their term before their election.
const NO_PROGRAM: u32 = 1 << 21;
/// With several logs, only `appended` and its request show which of them should have a write.
const GROUPS: u32 = 1 << 22;
const FIXED_MEMBERS: u32 = 1 << 23;
/// The protocol is declared, and works by majorities.
const MAJORITY: u32 = 1 << 24;
const LOG: u32 = APPENDED | BOOTED | DURABLE;
const OF_LOGS: u32 = TERM | VOTE | GRANTED | APPENDED | MATCHED;
const OF_SLOTS: u32 = PROMISED | ACCEPTED | CHOSEN | RECOVERING | QUORUMS;
/// Advice names more facts only if no fewer add a clause.
const PARTS_MAX: u32 = 2;

/// The name of each bit in an account, from the lowest. Those without a space are names of facts.
const NAMES: [&str; 21] = [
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
    "promised",
    "accepted",
    "chosen",
    "recovering",
    "quorums",
    "owns",
];
/// The name of each of [`Protocol::ALL`] in an account.
const PROTOCOLS: [&str; Protocol::ALL.len()] = [
    "protocol raft",
    "protocol paxos",
    "protocol viewstamped",
    "protocol zab",
    "protocol in-sync",
    "protocol chain",
    "protocol lease",
];

impl Clause {
    /// The sets of which any one lets the model check the whole clause.
    const fn needs(self) -> &'static [u32] {
        match self {
            Clause::OneLeader => &[ELECTED],
            Clause::TermNeverGoesBack => {
                &[TERM | GRANTED, TERM | DURABLE, PROMISED | DURABLE, ELECTED | NO_PROGRAM]
            }
            Clause::VoteNeverChanges => &[VOTE | GRANTED, VOTE | DURABLE, TERM | NO_PROGRAM],
            Clause::LeaderOnlyAppends => &[LOG | ELECTED | TERM],
            Clause::LogsMatch => &[LOG],
            Clause::LeaderIsComplete => &[LOG | ELECTED | COMMITTED | TERM],
            Clause::CommitNeedsQuorum => &[
                LOG | COMMITTED | CONFIGURED | EXACT,
                LOG | COMMITTED | NO_PROGRAM,
                ACCEPTED | RECOVERING | CHOSEN | QUORUMS | EXACT,
            ],
            Clause::DurableEntriesStay => {
                &[LOG | COMMITTED | TERM, ACCEPTED | RECOVERING | PROMISED | DURABLE]
            }
            Clause::CommitNeverGoesBack => &[COMMITTED],
            Clause::OnlyCommittedIsApplied => &[COMMITTED | APPLIED | EXACT],
            Clause::AppliedInOrder => &[APPLIED | BOOTED | EXACT],
            Clause::OneEntryAtAnIndex => &[CONTENT, LOG | COMMITTED, CHOSEN],
            Clause::ExecutedOnce => &[REQUEST, APPLIED | NO_PROGRAM],
            Clause::NoAcknowledgedWriteIsLost => {
                &[REQUEST | COMMITTED | BOOTED | EXACT, APPLIED | NO_PROGRAM]
            }
            Clause::ElectionNeedsQuorum => &[
                ELECTED | VOTE | CONFIGURED | EXACT,
                ELECTED | VOTE | FIXED_MEMBERS | NO_PROGRAM,
                ELECTED | TERM | CONFIGURED | EXACT | MAJORITY,
                ELECTED | PROMISED | QUORUMS | EXACT,
            ],
            Clause::OneConfiguration => {
                &[CONFIGURED | COMMITTED, CONFIGURED | APPLIED, CONFIGURED | NO_PROGRAM]
            }
            Clause::QuorumsIntersect => &[CONFIGURED | BOOTED | EXACT, QUORUMS],
            Clause::SnapshotIsApplied => &[SNAPSHOT],
            Clause::TermsNeverFall => &[LOG | EXACT],
            Clause::MatchedIsStored => &[LOG | ELECTED | TERM | MATCHED | EXACT],
            Clause::PromiseIsKept => &[ACCEPTED | PROMISED | DURABLE, ACCEPTED | TERM | DURABLE],
            Clause::OneValueInAnEpoch => &[ACCEPTED | DURABLE],
            Clause::ChosenValueStays => &[LOG | COMMITTED | TERM, ACCEPTED | QUORUMS | DURABLE],
            Clause::InSyncIsComplete => &[LOG | COMMITTED | CONFIGURED | EXACT],
            Clause::OneOwner => &[OWNS | EXACT],
            Clause::NoOldToken => &[ACCEPTED],
        }
    }
}

impl Needs {
    /// The needs that the best reported log of a run meets. Facts of different groups do not add up.
    pub fn of_logs<'a>(
        declared: Option<Protocol>,
        without_group: &[FactRecord],
        groups: impl Iterator<Item = &'a [FactRecord]>,
    ) -> Option<Needs> {
        let own = Needs::met_by(declared, without_group);
        let groups: Vec<&[FactRecord]> = groups.filter(|facts| !facts.is_empty()).collect();
        if groups.is_empty() {
            return own;
        }
        let all = groups.into_iter().filter_map(|facts| Needs::met_by(declared, facts)).chain(own);
        let clauses =
            |needs: &Needs| Clause::ALL.into_iter().filter(|it| needs.checks(*it)).count();
        all.map(|needs| Needs(needs.0 | GROUPS, needs.1)).max_by_key(clauses)
    }

    /// The needs that the facts of a run meet. `None` if they say too little about a log.
    pub(crate) fn met_by(mut protocol: Option<Protocol>, facts: &[FactRecord]) -> Option<Needs> {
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
                Fact::Promised { .. } => PROMISED,
                Fact::Accepted { .. } => ACCEPTED,
                Fact::Chosen { .. } => CHOSEN,
                Fact::Recovering { .. } => RECOVERING,
                Fact::Quorums(_) => QUORUMS,
                Fact::Owns { .. } => OWNS,
                Fact::Protocol(reported) => {
                    protocol.get_or_insert(reported);
                    0
                }
                Fact::Program { accuracy, .. } => {
                    least = least.min(accuracy);
                    0
                }
                _ => 0,
            };
        }
        if !come_from_programs(facts) {
            let implied = BOOTED | DURABLE | EXACT | NO_PROGRAM;
            return (kinds & (TERM | APPENDED | COMMITTED | APPLIED | OF_SLOTS | OWNS) != 0)
                .then_some(Needs(kinds | implied, protocol));
        }
        let met = match least {
            Accuracy::Logged => kinds,
            Accuracy::Durable => kinds | DURABLE,
            Accuracy::Exact => kinds | DURABLE | EXACT,
        };
        (kinds != 0).then_some(Needs(met, protocol))
    }

    /// The names of what programs have reported; none for other nodes.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let names = NAMES.into_iter().enumerate();
        let is_met = move |bit: usize| self.0 >> bit & 1 == 1 && self.0 & NO_PROGRAM == 0;
        let protocol = self.1.filter(|_| self.0 & NO_PROGRAM == 0).map(|it| PROTOCOLS[it as usize]);
        names.filter_map(move |(bit, name)| is_met(bit).then_some(name)).chain(protocol)
    }

    /// The inverse of [`Needs::names`]. Other names are ignored.
    pub fn named<'a>(names: impl Iterator<Item = &'a str>) -> Needs {
        names.fold(Needs::default(), |Needs(bits, protocol), name| {
            let bit = NAMES.iter().position(|known| *known == name).map_or(0, |bit| 1 << bit);
            let named = PROTOCOLS.iter().position(|known| *known == name);
            Needs(bits | bit, protocol.or(named.map(|it| Protocol::ALL[it])))
        })
    }

    fn is_by_slot(self) -> bool {
        self.0 & (ACCEPTED | CHOSEN) != 0 || self.1.is_some_and(Protocol::has_holes)
    }

    /// The clauses that a system of this kind could let the model check.
    pub fn clauses(self) -> impl Iterator<Item = Clause> {
        Clause::ALL.into_iter().filter(move |clause| self.checks(*clause) || self.is_usual(*clause))
    }

    fn is_usual(self, clause: Clause) -> bool {
        let is_of_lease = matches!(clause, Clause::OneOwner | Clause::NoOldToken);
        match self.1 {
            Some(Protocol::Lease) => is_of_lease || clause == Clause::TermNeverGoesBack,
            _ => !is_of_lease && self.ways(clause).any(|needed| needed & self.foreign() == 0),
        }
    }

    /// The kinds of facts that belong to the other way of replicating.
    fn foreign(self) -> u32 {
        if self.is_by_slot() { OF_LOGS } else { OF_SLOTS }
    }

    /// Those of [`Clause::needs`] that count for this protocol.
    fn ways(self, clause: Clause) -> impl Iterator<Item = u32> {
        let (protocol, is_by_slot) = (self.1.unwrap_or(Protocol::Raft), self.is_by_slot());
        let rule = protocol.commit_rule();
        let has_votes = protocol == Protocol::Raft || self.0 & (VOTE | GRANTED) != 0;
        let applies = match clause {
            Clause::NoOldToken if self.1.is_none() => self.0 & OWNS != 0,
            Clause::PromiseIsKept | Clause::OneValueInAnEpoch => protocol != Protocol::Lease,
            Clause::ChosenValueStays => {
                is_by_slot || !protocol.has_clause(Clause::LeaderIsComplete)
            }
            Clause::VoteNeverChanges => has_votes,
            Clause::ElectionNeedsQuorum => rule != CommitRule::AllVoters,
            _ => protocol.has_clause(clause),
        };
        let is_majority = self.1.is_some() && rule == CommitRule::Majority;
        let ways = clause.needs().iter().filter(move |needed| {
            let is_of_raft = clause == Clause::QuorumsIntersect && *needed & CONFIGURED != 0;
            applies
                && (has_votes || *needed & (VOTE | GRANTED) == 0)
                && !(is_by_slot && *needed & APPENDED != 0)
                && !(is_of_raft && (is_by_slot || protocol != Protocol::Raft))
                && (is_majority || *needed & MAJORITY == 0)
        });
        ways.map(|needed| needed & !MAJORITY)
    }

    /// Whether these facts are enough to check a clause.
    pub fn checks(self, clause: Clause) -> bool {
        let is_routed = clause == Clause::NoAcknowledgedWriteIsLost && self.0 & GROUPS != 0;
        let further = if is_routed { APPENDED | REQUEST } else { 0 };
        self.ways(clause).any(|needed| (needed | further) & !self.0 == 0)
    }

    /// The addition that gives the most clauses for each of its parts, with those clauses. `None` if all are checked.
    pub fn best_addition(self, may_be_exact: bool) -> Option<(Needs, Vec<Clause>)> {
        let open = || self.clauses().filter(move |clause| !self.checks(*clause));
        let impossible = if may_be_exact { NO_PROGRAM } else { NO_PROGRAM | EXACT };
        let impossible = impossible | self.foreign() & !self.0;
        let missing = open().flat_map(|it| self.ways(it)).filter(|needed| needed & impossible == 0);
        let additions = missing.map(|needed| {
            let added = needed & !self.0;
            let implied = [(VOTE, TERM), (CONTENT | REQUEST, APPLIED), (EXACT, DURABLE)];
            let implied = implied.iter().filter(|(bits, _)| added & bits != 0);
            let implied = implied.fold(0, |set, (_, bits)| set | bits);
            let sum = Needs(self.0 | added | implied, self.1);
            (Needs(added & !implied, None), open().filter(|clause| sum.checks(*clause)).collect())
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
        let all_but = |missing: &str| {
            NAMES[..15].iter().copied().filter(|it| *it != missing).collect::<Vec<_>>()
        };
        assert_eq!(advice(&all_but("the fact exact")), Some((vec!["the fact exact"], 8)));
        assert_eq!(advice(&all_but("appended")), Some((vec!["appended"], 7)));
        assert_eq!(advice(&NAMES[..15]), None);
    }

    #[test]
    fn each_protocol_has_its_own_clauses_and_advice() {
        let count = |name| Needs::named([name].into_iter()).clauses().count();
        assert_eq!(PROTOCOLS.map(count), [20, 17, 17, 17, 18, 17, 3]);
        for (protocol, name) in Protocol::ALL.iter().zip(PROTOCOLS) {
            assert_eq!(name, format!("protocol {protocol}"));
        }
        let paxos = ["protocol paxos", "elected", "promised", "facts from $SCHISM_FACTS"];
        assert_eq!(advice(&paxos), Some((vec!["accepted"], 2)));
    }
}
