//! Checks the configurations that nodes report, and that elections and commits had a majority of
//! voters.
//!
//! Nodes apply a configuration change at different times, so they use different configurations for
//! a while. A quorum is judged by the configuration of the node that needed it. A configuration is
//! replicated state like any other: after the same log index it is the same on every node (Raft
//! thesis, chapter 4).

use super::node_log::EntryId;
use super::persistent::{GrowableList, ListKind};
use super::{INDEX_MAX, LogChecker, NodeRecord};
use crate::clause::{CheckResult, Clause, Contradiction};
use crate::fact::{Config, FactRecord, NodeSet};
use crate::protocol::{CommitRule, Protocol};
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use schism_history::time::Time;
use std::hash::Hash;

/// A configuration, with the node that reported it first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConfigRecord {
    index: u64,
    config: Config,
    /// The entry that introduced it, if known.
    entry: EntryId,
    /// Whether another entry at this index has introduced it too.
    has_other_entries: bool,
    /// Whether no node that reported it had applied it. Another entry may still replace it.
    not_applied: bool,
    node: NodeId,
    time: Time,
}

/// The votes that a candidate got in a term.
#[derive(Clone, Copy, Debug)]
struct CandidateVotes {
    term: u64,
    candidate: NodeId,
    voters: u64,
}

/// All reported configurations and votes. Empty if nodes don't report configurations; all nodes
/// vote then.
#[derive(Clone, Debug)]
pub(crate) struct Configurations<K: ListKind> {
    /// Ordered by index.
    records: K::List<ConfigRecord>,
    /// Ordered by term.
    votes: K::List<CandidateVotes>,
    /// The highest term of any node when the first configuration was reported. Votes up to this
    /// term were not recorded.
    votes_unrecorded_until: u64,
}

/// The configuration that a node uses, and which ones it may have used before.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConfigUsage {
    /// The current configuration with its index. `None` if the node has not reported one since it
    /// started or installed a snapshot.
    pub(super) current: Option<(u64, Config)>,
    /// The index of the node's configuration at its last commit. The next commit may use this
    /// configuration, or any that the node has used since.
    pub(super) index_at_commit: u64,
    /// The index of the node's configuration when its latest term began. Its election may use this
    /// one, or any later one.
    index_at_term: u64,
    /// The last index that the node had applied before its current event, which happened at time
    /// `event`. Within one event, a node may report a configuration change after later entries that
    /// it applied.
    applied_before_event: u64,
    event: Time,
    /// Whether the node ever reported a configuration.
    reports_configurations: bool,
    /// Whether the node ever reported a vote.
    reports_votes: bool,
}

impl ConfigUsage {
    /// Restores a node that has used `config` since index `since` and reports all of its votes.
    pub fn restored(since: u64, config: Config) -> ConfigUsage {
        ConfigUsage {
            current: Some((since, config)),
            index_at_commit: since,
            index_at_term: since,
            reports_configurations: true,
            reports_votes: true,
            ..ConfigUsage::default()
        }
    }

    /// Forgets the configuration after a start, or after a snapshot of another node was installed.
    /// The state machine is at index `applied`.
    pub fn restart(&mut self, applied: u64, event: Time) {
        (self.current, self.index_at_commit) = (None, 0);
        (self.applied_before_event, self.event) = (applied, event);
    }

    /// Hashes everything that can influence how later facts of the node are judged.
    pub fn hash_into(&self, hasher: &mut StableHasher) {
        (self.current, self.index_at_commit, self.index_at_term, self.applied_before_event)
            .hash(hasher);
        (self.reports_configurations, self.reports_votes).hash(hasher);
    }

    /// Updates `applied_before_event` if this is the node's first report in a new event.
    #[inline]
    fn begin_event(&mut self, applied: Option<u64>, event: Time) {
        if self.event != event {
            (self.applied_before_event, self.event) = (applied.unwrap_or(0), event);
        }
    }
}

impl<K: ListKind> Default for Configurations<K> {
    fn default() -> Self {
        Configurations {
            records: K::List::default(),
            votes: K::List::default(),
            votes_unrecorded_until: 0,
        }
    }
}

impl<K: ListKind> Configurations<K> {
    /// Hashes everything that can influence how later facts are judged.
    pub(crate) fn hash_into(&self, hasher: &mut StableHasher, term_of: impl Fn(EntryId) -> u64) {
        for record in self.records.iter() {
            (record.index, record.config, term_of(record.entry)).hash(hasher);
            (record.has_other_entries, record.not_applied).hash(hasher);
        }
        let ballots = self.votes.iter().map(|one| (one.term, one.candidate, one.voters));
        let mut ballots: Vec<_> = ballots.collect();
        ballots.sort_unstable();
        (ballots, self.votes_unrecorded_until).hash(hasher);
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The configurations from an index on, the newest first.
    pub(super) fn since(&self, index: u64) -> impl Iterator<Item = Config> {
        self.records.iter().rev().take_while(move |it| it.index >= index).map(|it| it.config)
    }

    /// A different configuration that was applied at an index above `low` and up to `high`.
    fn find_skipped(&self, low: u64, high: u64, config: Config) -> Option<&ConfigRecord> {
        self.between(low + 1, high).find(|other| !other.not_applied && other.config != config)
    }

    /// The configurations from index `low` up to `high`.
    fn between(&self, low: u64, high: u64) -> impl Iterator<Item = &ConfigRecord> {
        let first = self.records.position_from_end(|other| other.index >= low);
        self.records.iter().skip(first).take_while(move |other| other.index <= high)
    }

    /// Adds voters to those of a candidate.
    fn add_votes(&mut self, new: CandidateVotes) {
        let first = self.votes.position_from_end(|votes| votes.term >= new.term);
        let is_same = |it: &CandidateVotes| (it.term, it.candidate) == (new.term, new.candidate);
        let known = self.votes.iter().skip(first).position(is_same);
        match known {
            Some(offset) => self.votes[first + offset].voters |= new.voters,
            None => self.votes.insert(first, new),
        }
    }

    /// A conflicting configuration at the same index: from the same entry, or if both were applied.
    fn find_conflicting(&self, new: &ConfigRecord) -> Option<&ConfigRecord> {
        let same_entry = |other: &ConfigRecord| new.entry.is_known() && other.entry == new.entry;
        let both =
            |other: &&ConfigRecord| same_entry(other) || !(other.not_applied || new.not_applied);
        let mut at = self.between(new.index, new.index);
        at.find(|other| other.config != new.config && both(other))
    }

    /// Adds a configuration. If it is known already, this only removes its `not_applied` mark, and
    /// only if the reporting node has applied it.
    fn insert(&mut self, new: ConfigRecord) {
        // Search from the end: there are few, and the newest are reported last.
        let first = self.records.iter().rposition(|other| other.index < new.index);
        let first = first.map_or(0, |below| below + 1);
        let mut at = self.records.iter().skip(first).take_while(|other| other.index == new.index);
        let known = at.position(|other| other.config == new.config);
        drop(at);
        match known {
            Some(id) => {
                let known = &mut self.records[first + id];
                known.not_applied &= new.not_applied;
                known.has_other_entries |= new.entry.is_known() && new.entry != known.entry;
            }
            None => self.records.insert(first, new),
        }
    }
}

impl<K: ListKind> LogChecker<K> {
    pub(crate) fn check_configuration(
        &mut self,
        node: usize,
        record: &FactRecord,
        index: u64,
        config: Config,
    ) -> CheckResult {
        if index > INDEX_MAX {
            return Ok(());
        }
        let is_in_log = self.has_configurations_in_log();
        let is_gapless = self.is_gapless(node) && is_in_log;
        if config.voters.is_empty() {
            // The node is not part of the cluster yet, unless it has applied a configuration.
            let applied = self.nodes[node].applied.filter(|_| is_gapless).unwrap_or(0);
            return self.check_conflict(record, self.configs.find_skipped(index, applied, config));
        }
        let NodeRecord { applied, commit, log, reports_applied, .. } = &self.nodes[node];
        let id = if index == 0 || !is_in_log { EntryId::ROOT } else { log.id_at(index) };
        let not_applied = match self.is_program(node) {
            true => applied.max(commit).unwrap_or(0) < index,
            // If the node reports neither its log nor what it applies, it may have applied this
            // already.
            false => (id.is_known() || *reports_applied) && applied.is_some_and(|it| it < index),
        };
        let new = ConfigRecord {
            index,
            config,
            entry: id,
            has_other_entries: false,
            not_applied: not_applied && is_in_log,
            node: record.node,
            time: record.time,
        };
        self.check_conflict(record, self.configs.find_conflicting(&new))?;
        if self.configs.records.last().is_some_and(|newest| newest.index < index) {
            self.check_in_sync(record, config)?;
        }
        if self.configs.is_empty() {
            self.configs.votes_unrecorded_until =
                self.nodes.iter().map(|m| m.highest_term).max().unwrap_or(0);
        }
        // The node must not have applied a later configuration already.
        let member = &mut self.nodes[node];
        member.config_usage.begin_event(member.applied, record.time);
        let applied_before = if is_gapless { member.config_usage.applied_before_event } else { 0 };
        self.check_conflict(record, self.configs.find_skipped(index, applied_before, config))?;
        // Compare only with a predecessor: a configuration at the same or a higher index was in the
        // log but never applied, and is replaced by this one. Protocols other than Raft finish with
        // the old voters before they use the new ones, so those may be any nodes.
        let before = self.nodes[node].config_usage.current;
        // A node that lags may get several changes at once, and use only the last.
        let has_missed_step = |before: u64| {
            self.configs
                .between(before + 1, index - 1)
                .any(|it| quorums_overlap(&it.config, &config))
        };
        if let Some((before, old)) = before.filter(|(before, _)| *before < index && is_gapless)
            && self.protocol.is_none_or(|it| it == Protocol::Raft)
            && self.commit_rule() == CommitRule::Majority
            && !quorums_overlap(&old, &config)
            && !has_missed_step(before)
        {
            let contradiction =
                Contradiction::Configuration { index: before, config: old, first: None };
            self.skipped.refuse(Clause::QuorumsIntersect, record, contradiction)?;
        }
        self.configs.insert(new);
        let usage = &mut self.nodes[node].config_usage;
        if usage.current.is_none() {
            usage.index_at_commit = index;
        }
        usage.index_at_commit = usage.index_at_commit.min(index);
        usage.index_at_term = usage.index_at_term.min(index);
        usage.current = Some((index, config));
        usage.reports_configurations = true;
        Ok(())
    }

    /// Whether the index of a configuration is one of the log. Otherwise a controller numbers them.
    #[inline]
    fn has_configurations_in_log(&self) -> bool {
        self.commit_rule() != CommitRule::AllVoters
    }

    fn check_conflict(&self, record: &FactRecord, other: Option<&ConfigRecord>) -> CheckResult {
        other.map(Contradiction::configuration).map_or(Ok(()), |contradiction| {
            self.skipped.refuse(Clause::OneConfiguration, record, contradiction)
        })
    }

    /// Called before a node writes `new` at `index`. If that removes the entry of its configuration, the node falls back
    /// to the previous one in its log (Raft thesis 4.1). If the facts leave a doubt, its configuration is unknown until
    /// it reports one.
    #[inline]
    pub(super) fn roll_back_configuration(&mut self, node: usize, index: u64, new: EntryId) {
        let NodeRecord { log, applied, config_usage, .. } = &self.nodes[node];
        let Some((since, config)) = config_usage.current else { return };
        let old = log.id_at(index);
        if index > since || *applied >= Some(since) || !old.is_known() || old == new {
            return;
        }
        if !self.has_configurations_in_log() {
            return;
        }
        // `None` if it is not certain.
        let is_in_log = |it: &ConfigRecord| {
            let own = log.id_at(it.index);
            (own.is_known() && it.entry.is_known() && !it.has_other_entries)
                .then_some(own == it.entry)
        };
        let records = || self.configs.records.iter().rev();
        let used = records().find(|it| (it.index, it.config) == (since, config));
        let previous = records()
            .find(|it| it.index < index && is_in_log(it) != Some(false))
            .filter(|it| is_in_log(it).unwrap_or(!it.not_applied))
            .filter(|_| used.and_then(is_in_log) == Some(true))
            .map(|it| (it.index, it.config));
        let since = previous.map_or(0, |(since, _)| since);
        let usage = &mut self.nodes[node].config_usage;
        usage.current = previous;
        usage.index_at_commit = usage.index_at_commit.min(since);
        usage.index_at_term = usage.index_at_term.min(since);
    }

    /// Restores what a node reported: the configuration that it uses now, and the set of nodes that
    /// voted for it.
    pub fn restore_configuration(&mut self, node: usize, voters: u8) {
        let member = &self.nodes[node];
        let Some((index, config)) = member.config_usage.current else { return };
        let (candidate, term) = (NodeId::from_index(node), member.highest_term);
        self.configs.insert(ConfigRecord {
            index,
            config,
            entry: EntryId::UNKNOWN,
            has_other_entries: false,
            not_applied: member.applied.is_some_and(|applied| applied < index),
            node: candidate,
            time: Time::ZERO,
        });
        if voters > 0 {
            let voters = voters.into();
            self.configs.add_votes(CandidateVotes { term, candidate, voters });
        }
    }

    /// Called when a node applies an entry. By then it must have reported all configuration changes
    /// that it applied in earlier events.
    #[inline]
    pub fn check_no_skipped_configuration(
        &mut self,
        node: usize,
        record: &FactRecord,
    ) -> CheckResult {
        let Some(last) = self.configs.records.last() else { return Ok(()) };
        let is_in_log = self.has_configurations_in_log();
        let member = &mut self.nodes[node];
        member.config_usage.begin_event(member.applied, record.time);
        let ConfigUsage { current, applied_before_event: applied, .. } = member.config_usage;
        let skipped = current.filter(|(since, _)| last.index > *since && is_in_log);
        let skipped = skipped.and_then(|(since, it)| self.configs.find_skipped(since, applied, it));
        self.check_conflict(record, skipped)
    }

    /// Whether node `node` may consider an entry committed if exactly `nodes` have it. A leader
    /// needs a quorum of a configuration that it has used since its last commit. For any other
    /// node, a quorum of any known configuration is enough, because it learns of the commit from a
    /// leader. If some node reports no configurations, the answer for such a node is always yes.
    pub fn is_possible_commit_quorum(&self, node: usize, leads: bool, nodes: u64) -> bool {
        let usage = &self.nodes[node].config_usage;
        match usage.current.filter(|_| leads) {
            Some((now, _)) => self.any_quorum_between(usage.index_at_commit, now, nodes),
            None if self
                .replicas()
                .all(|it| self.nodes[it].config_usage.reports_configurations) =>
            {
                self.any_quorum_between(0, u64::MAX, nodes)
            }
            None => true,
        }
    }

    /// Whether the node has reported a configuration since it started.
    pub(super) fn uses_configuration(&self, node: usize) -> bool {
        self.nodes[node].config_usage.current.is_some()
    }

    /// The configuration that a refused commit names: the node's own, or the newest.
    pub fn violated_configuration(&self, node: usize) -> Option<(u64, Config)> {
        let newest = self.configs.records.last().map(|last| (last.index, last.config));
        self.nodes[node].config_usage.current.or(newest)
    }

    fn any_quorum_between(&self, low: u64, high: u64, nodes: u64) -> bool {
        let within = |other: &&ConfigRecord| low <= other.index && other.index <= high;
        self.configs
            .records
            .iter()
            .rev()
            .filter(within)
            .any(|other| other.config.is_quorum(NodeSet(nodes)))
    }

    /// Records that the node reported a commit with its current configuration.
    #[inline]
    pub fn record_commit_configuration(&mut self, node: usize) {
        let usage = &mut self.nodes[node].config_usage;
        if let Some((now, _)) = usage.current {
            usage.index_at_commit = now;
        }
    }

    /// Records the node's configuration at the start of a new term.
    #[inline]
    pub fn record_term_configuration(&mut self, node: usize) {
        let usage = &mut self.nodes[node].config_usage;
        usage.index_at_term = usage.current.map_or(0, |(now, _)| now);
    }

    /// Records a vote. A node may report the same vote several times.
    pub fn record_vote(&mut self, node: usize, term: u64, candidate: NodeId) {
        self.nodes[node].config_usage.reports_votes = true;
        if self.configs.is_empty() && !self.has_fixed_members {
            return;
        }
        let bit = 1_u64.checked_shl(node as u32).unwrap_or(0);
        self.configs.add_votes(CandidateVotes { term, candidate, voters: bit });
    }

    /// The configuration of a cluster whose members never change, if this candidate has reported its own vote. A protocol
    /// without votes may choose its leaders in another way.
    fn fixed_configuration(&self, node: usize) -> Option<(u64, Config)> {
        let is_fixed =
            self.has_fixed_members && self.configs.is_empty() && self.nodes[node].vote_reported;
        let all = self.replicas().map(NodeId::from_index);
        is_fixed.then(|| {
            (0, Config { voters: self.first_voters.unwrap_or(all.collect()), ..Config::default() })
        })
    }

    /// Whether a node may vote in a later election: it is a voter in the last configuration that is known to be
    /// committed, or in any after that.
    pub(super) fn may_vote(&self, node: usize) -> bool {
        let (id, records) = (NodeId::from_index(node), &self.configs.records);
        if records.is_empty() {
            return self.first_voters.is_none_or(|voters| voters.contains(id));
        }
        let is_committed =
            |it: &&ConfigRecord| !it.not_applied && it.index <= self.committed.len() as u64;
        let since = records.iter().rev().find(is_committed).map_or(0, |it| it.index);
        let mut possible = records.iter().filter(|it| it.index >= since);
        possible.any(|it| it.config.voters.contains(id) || it.config.outgoing.contains(id))
    }

    /// The index of the configuration that a node uses, if it is known.
    pub(super) fn configuration_index(&self, node: usize) -> Option<u64> {
        self.nodes[node].config_usage.current.map(|(index, _)| index)
    }

    /// Checks that a quorum may have voted for the leader of a term. A node counts if it reported
    /// the vote. One that never reports votes counts unless a declared protocol needs its promise.
    pub fn check_election_quorum(
        &self,
        node: usize,
        record: &FactRecord,
        term: u64,
    ) -> CheckResult {
        let mut nodes = 1_u64.checked_shl(node as u32).unwrap_or(0);
        if !self.is_exact(node) {
            return Ok(());
        }
        if !self.quorums.all.is_empty() {
            let missing =
                self.missing_sized_quorum(nodes | self.possible_promisers(term), |it| it.elect);
            return missing
                .map_or(Ok(()), |it| self.skipped.refuse(Clause::ElectionNeedsQuorum, record, it));
        }
        let usage = &self.nodes[node].config_usage;
        let fixed = self.fixed_configuration(node);
        let is_by_majority = self.commit_rule() == CommitRule::Majority;
        let Some((now, config)) = usage.current.or(fixed).filter(|_| is_by_majority) else {
            return Ok(());
        };
        let promisers =
            if self.protocol.is_some() { self.possible_promisers(term) } else { u64::MAX };
        for (other, member) in self.nodes.iter().enumerate() {
            // One sync may have stored a vote in this term together with a later term.
            let is_beyond = fixed.is_some() && member.highest_term > term;
            let may_have_voted = match member.config_usage.reports_votes {
                true => !self.is_exact(other) || is_beyond,
                false => promisers.unbounded_shr(other as u32) & 1 == 1,
            };
            nodes |= u64::from(may_have_voted).unbounded_shl(other as u32);
        }
        let own = |votes: &&CandidateVotes| votes.term == term && votes.candidate == record.node;
        nodes |= self.configs.votes.iter().rev().find(own).map_or(0, |votes| votes.voters);
        let votes_unknown = term <= self.configs.votes_unrecorded_until || self.nodes.len() > 64;
        let is_quorum = match fixed {
            Some(_) => config.is_quorum(NodeSet(nodes)),
            None if self.is_by_slot => self.any_quorum_between(0, u64::MAX, nodes),
            None => self.any_quorum_between(usage.index_at_term, now, nodes),
        };
        if votes_unknown || is_quorum {
            return Ok(());
        }
        let contradiction =
            Contradiction::Voters { entry: None, holders: nodes, index: now, config };
        self.skipped.refuse(Clause::ElectionNeedsQuorum, record, contradiction)
    }
}

impl Contradiction {
    fn configuration(other: &ConfigRecord) -> Contradiction {
        let ConfigRecord { index, config, node, time, .. } = *other;
        Contradiction::Configuration { index, config, first: Some((node, time)) }
    }
}

/// Two configurations with more voters than this are not compared: the time doubles with every
/// voter.
const VOTERS_MAX: u32 = 12;

/// Whether every quorum of one configuration shares a node with every quorum of the other. Tries
/// every set of voters: none may be a quorum of `one` if the remaining voters are a quorum of
/// `other`.
fn quorums_overlap(one: &Config, other: &Config) -> bool {
    let voters_of = |config: &Config| config.voters.0 | config.outgoing.0;
    let all = voters_of(one) | voters_of(other);
    if all.count_ones() > VOTERS_MAX {
        return true;
    }
    let mut some = all;
    loop {
        if one.is_quorum(NodeSet(some)) && other.is_quorum(NodeSet(all & !some)) {
            return false;
        }
        if some == 0 {
            return true;
        }
        some = (some - 1) & all;
    }
}
