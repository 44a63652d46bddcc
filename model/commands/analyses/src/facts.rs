//! Judges a recorded file of facts with the reference model.
//!
//! A file may have lost lines, or have them in another order, and that must never look like a bug. So each log is judged
//! twice. The first check takes only the facts that contradict each other in any order. The second takes all facts, and
//! its refusal is a failure only if the file proves the order on which the refusal depends.

mod file;
mod indexes;

use file::{FactFile, Order, line_of_time, visit_lines};
use indexes::Indexes;
use schism_history::spec::object::Object;
use schism_history::{History, NodeId, Time};
use schism_properties::judge::replication::{
    Finding, Log, Names, RefusalExplainer, ask_to_declare, describe_departure, earlier_side,
    warning_kind,
};
use schism_recording::fact_reader::json::Members;
use schism_recording::fact_reader::shorten;
use schism_reference::fact::{Accuracy, Fact, FactRecord};
use schism_reference::internal::departures::{Departure, find_departures};
use schism_reference::internal::{INDEX_MAX, Needs};
use schism_reference::{Clause, Contradiction, Protocol, Refusal, SkippedClauses};
use std::collections::BTreeSet;
use std::fs::File;

/// Each gap makes the reference model start anew with a node, which takes time. With more, only pairs are checked.
const GAPS_MAX: u64 = 1_000;
/// The memory of a checker for each node and slot.
const BYTES_PER_SLOT: u64 = 16;
/// The part of [`Clause::OneOwner`] that needs no clock.
const ONE_OWNER_OF_A_TOKEN: &str = "one owner of a token";
const ASK_FOR_ORDER: &str = "That is a bug unless lines are missing or reordered. Number the lines in the \
                             field `seq`, or pass --line-order if the file is complete and in order.";
const ASK_FOR_LIVES: &str = "That is a bug unless the node has restarted. Add the field `life`.";

#[derive(Clone, Copy)]
pub struct Options {
    /// It overrides the facts `protocol`.
    pub protocol: Option<Protocol>,
    /// Whether the user promises that the file is complete and in order.
    pub trusts_lines: bool,
    /// In bytes.
    pub memory: u64,
}

/// Facts that contradict a rule.
pub struct Conflict {
    pub rule: &'static str,
    pub headline: String,
    pub explanation: String,
    /// The line of the refused fact.
    pub line: u64,
    /// The lines that the explanation names, each with its number and its text.
    pub quotes: Vec<String>,
    /// Whether the file proves a bug. Otherwise the explanation says what is missing.
    pub is_proven: bool,
}

#[derive(Default)]
pub struct Judgement {
    /// Number of lines with a fact.
    pub facts: u64,
    /// The first one that is proven, or else the first.
    pub conflict: Option<Conflict>,
    /// Why the file cannot pass, even without a conflict.
    pub shortfall: Option<String>,
    /// The names of the rules that the facts of any log were enough to check.
    pub checked: Vec<&'static str>,
    /// Sentences about what was not checked, and about the nodes.
    pub notes: Vec<String>,
}

/// Whether a file that begins with this text has facts, and not operations. Its first line may be torn.
#[must_use]
pub fn is_file_of_facts(beginning: &str) -> bool {
    let mut objects = beginning.lines().take(10).filter_map(|it| serde_json::from_str(it).ok());
    objects.next().is_some_and(|Members(members)| {
        let has = |name: &str| members.iter().any(|(key, _)| key.eq_ignore_ascii_case(name));
        has("fact") && !["f", "op", "operation"].into_iter().any(has)
    })
}

/// Judges a file of UTF-8 text.
///
/// # Errors
/// A line cannot be read. The error has its number.
pub fn judge(input: &File, options: Options) -> Result<Judgement, (u64, String)> {
    let mut file = FactFile::read(input, options)?;
    let mut result =
        Judgement { facts: file.facts, shortfall: file.damage.take(), ..Judgement::default() };
    let (mut conflicts, mut unchecked) = (Vec::new(), Vec::new());
    for (group, mut facts) in std::mem::take(&mut file.logs) {
        if !facts.iter().any(|it| matches!(it.fact, Fact::Accepted { .. })) {
            facts.retain(|it| it.fact != Fact::Recovering { after: u64::MAX });
        }
        let reported = facts.iter().find_map(|it| match it.fact {
            Fact::Protocol(protocol) => Some(protocol),
            _ => None,
        });
        let mut log = RecordedLog {
            file: &file,
            group,
            indexes: Indexes::renumber(&mut facts),
            facts,
            protocol: options.protocol.or(reported),
            skipped: SkippedClauses::default(),
            departures: Vec::new(),
        };
        let slots = log.indexes.last();
        let excess = if slots > INDEX_MAX {
            Some(format!("a log has more than {INDEX_MAX} different indexes: split the file"))
        } else {
            (slots * u64::from(log.nodes()) * BYTES_PER_SLOT > options.memory)
                .then(|| "the logs of all nodes need a larger --memory".to_owned())
        };
        let may_check_order = excess.is_none() && file.gaps <= GAPS_MAX;
        conflicts.extend(log.find_conflict(may_check_order));
        if may_check_order {
            log.list_rules(&mut result.checked, &mut unchecked);
        }
        result.shortfall = result.shortfall.or(excess);
    }
    let first = conflicts.into_iter().min_by_key(|(it, _)| (!it.is_proven, it.line));
    if let Some((mut conflict, lines)) = first {
        visit_lines(input, lines.last().copied().unwrap_or(0), &mut |line, text| {
            let quote = lines.contains(&line).then(|| format!("line {line}: {}", shorten(text)));
            conflict.quotes.extend(quote);
            Ok(())
        })?;
        result.conflict = Some(conflict);
    }
    if result.checked.is_empty() {
        result.shortfall.get_or_insert("the facts are not enough to check any rule".to_owned());
    }
    unchecked.retain(|rule| !result.checked.contains(rule));
    result.notes = describe_scope(&file, &unchecked);
    Ok(result)
}

fn describe_scope(file: &FactFile, rules: &[&str]) -> Vec<String> {
    let mut parts = Vec::from_iter((!rules.is_empty()).then(|| rules.join("; ")));
    if !file.ignored.is_empty() {
        let names = Vec::from_iter(file.ignored.iter().map(String::as_str)).join("`, `");
        parts.push(format!("the facts `{names}`, whose names or fields fit no rule"));
    }
    let of_leases = "the ends of leases, which need a `time_us` in each line that never goes back";
    parts.extend(file.lacks_clock.then(|| of_leases.to_owned()));
    parts.extend(file.remarks.account.entries().filter_map(|(.., entry)| entry.note.clone()));
    // A node whose name has two spellings counts twice.
    let nodes =
        format!("Nodes: {}.", Vec::from_iter(file.names.iter().map(|it| shorten(it))).join(", "));
    parts.into_iter().map(|part| format!("Not checked: {part}.")).chain([nodes]).collect()
}

impl Names for FactFile {
    fn node(&self, node: NodeId) -> String {
        let name = shorten(&self.names[node.index()]);
        if name.parse::<u64>().is_ok() { format!("node {name}") } else { name }
    }

    fn time(&self, time: Time) -> String {
        match line_of_time(time) {
            line if line > self.last_line => "after the last line".to_owned(),
            line => format!("line {line}"),
        }
    }
}

/// A conflict without its quotes, and the lines to quote.
type Found = (Conflict, BTreeSet<u64>);

/// The facts of one replication group.
struct RecordedLog<'a> {
    file: &'a FactFile,
    group: Option<&'static str>,
    facts: Vec<FactRecord>,
    indexes: Indexes,
    protocol: Option<Protocol>,
    skipped: SkippedClauses,
    /// The names of Raft's departures for which the facts had a step to check.
    departures: Vec<&'static str>,
}

/// The place of a fact in an order that no part of a correct run contradicts, if it has one. Epochs rise, and each entry
/// comes before the one below it, so that none has a predecessor.
fn place_among_pairs(fact: Fact) -> Option<(u8, u64)> {
    Some(match fact {
        Fact::Appended { index, .. } => (0, u64::MAX - index),
        Fact::Term { term, vote: Some(_) }
        | Fact::Elected { term }
        | Fact::VoteGranted { term, .. }
        | Fact::Accepted { epoch: term, .. } => (1, term),
        Fact::Owns { token, .. } => (2, token?),
        Fact::Chosen { .. } => (3, 0),
        Fact::Applied { .. } => (4, 0),
        Fact::Snapshot { index, .. } => (5, index),
        Fact::Quorums(_) => (6, 0),
        _ => return None,
    })
}

impl RecordedLog<'_> {
    const fn nodes(&self) -> u32 {
        self.file.names.len() as u32
    }

    fn log(&self) -> Log<'_> {
        Log { group: None, facts: &self.facts, protocol: self.protocol }
    }

    fn has_exact_facts(&self) -> bool {
        self.facts
            .iter()
            .any(|it| matches!(it.fact, Fact::Program { accuracy: Accuracy::Exact, .. }))
    }

    fn find_conflict(&mut self, may_check_order: bool) -> Option<Found> {
        let of_pairs = self.check_pairs().map(|finding| self.explain(&finding, None));
        if !may_check_order {
            return of_pairs;
        }
        let mut found = Vec::from_iter(of_pairs.into_iter().chain(self.check_in_order()));
        if found.iter().all(|(conflict, _)| !conflict.is_proven) {
            found.extend(self.check_departures());
        }
        found.into_iter().min_by_key(|(it, _)| (!it.is_proven, it.line))
    }

    /// Finds two facts that cannot both be true, whatever happened between them.
    fn check_pairs(&self) -> Option<Finding<'_>> {
        let places = self.facts.iter().enumerate();
        let mut places =
            Vec::from_iter(places.filter_map(|(at, it)| Some((place_among_pairs(it.fact)?, at))));
        places.sort_unstable();
        self.log().judge(|log| {
            let mut checker = log.new_checker(self.nodes());
            let start = [
                Fact::Program { accuracy: Accuracy::Durable, is_replaced: false },
                Fact::Booted { applied: 0, log_last: INDEX_MAX },
            ];
            for node in (1..=self.nodes()).map(NodeId) {
                let record =
                    |fact| FactRecord { time: Time::ZERO, order: 0, node, incarnation: 0, fact };
                start.into_iter().try_for_each(|fact| checker.check_fact(&record(fact)))?;
            }
            places.iter().map(|(_, at)| self.facts[*at]).try_for_each(|record| {
                // Within a life, quorums would be compared with the previous ones.
                let is_new_life = matches!(record.fact, Fact::Quorums(_));
                let incarnation = if is_new_life { record.order as u32 } else { 0 };
                checker.check_fact(&FactRecord { incarnation, ..record })
            })
        })
    }

    /// The positions of the facts in the order in which they are checked. Unless they are exact, only the order within a
    /// node counts. Nodes then advance together, also if their files were concatenated, which finds more and is faster.
    fn merge_nodes(&self) -> Vec<usize> {
        let mut positions = Vec::from_iter(0..self.facts.len());
        if self.has_exact_facts() {
            return positions;
        }
        let mut progress = vec![(0, 0); self.file.names.len()];
        positions.sort_by_cached_key(|at| {
            let record = &self.facts[*at];
            let (epoch, slot) = &mut progress[record.node.index()];
            match record.fact {
                Fact::Term { term, .. }
                | Fact::Elected { term }
                | Fact::Promised { epoch: term } => *epoch = term.max(*epoch),
                Fact::Appended { index, .. }
                | Fact::Applied { index, .. }
                | Fact::Snapshot { index, .. }
                | Fact::Accepted { slot: index, .. } => *slot = index.max(*slot),
                _ => {}
            }
            (*epoch, *slot)
        });
        positions
    }

    fn check_in_order(&mut self) -> Option<Found> {
        let finding = {
            let positions = self.merge_nodes();
            self.log().judge(|log| {
                let mut checker = log.new_checker(self.nodes()).without(self.skipped);
                let mut highest = (None, NodeId(0));
                positions.iter().map(|at| self.facts[*at]).try_for_each(|mut record| {
                    // The pairs have compared all tokens, and an old one is slow to insert. It shows more only with a
                    // lease that still lasts after another node got a later one.
                    if let Fact::Owns { token, until } = &mut record.fact {
                        highest = highest.max((*token, record.node));
                        let is_harmless = *until <= Some(record.time) || highest.1 == record.node;
                        token.take_if(|token| Some(*token) < highest.0 && is_harmless);
                    }
                    checker.check_fact(&record)
                })
            })?
        };
        let Refusal { clause, record, contradiction } = *finding.refusal;
        let is_same_index = matches!(
            (record.fact, contradiction),
            (Fact::Configured { index, .. }, Contradiction::Configuration { index: other, .. })
                if index == other
        );
        // A node may report a configuration at the end of its event, and a file does not show where an event ends.
        if clause == Clause::OneConfiguration && !is_same_index {
            self.skipped.insert(clause);
            return self.check_in_order();
        }
        Some(self.explain(&finding, self.find_missing_evidence(&finding.refusal)))
    }

    /// Asks for the evidence without which a refusal of [`RecordedLog::check_in_order`] proves nothing.
    fn find_missing_evidence(&self, refusal: &Refusal) -> Option<&'static str> {
        let Refusal { clause, record, contradiction } = *refusal;
        if self.file.order != Order::Unproven {
            let is_volatile = clause == Clause::CommitNeverGoesBack
                || matches!(contradiction, Contradiction::Disjoint { .. });
            let shows_start = |it: &FactRecord| {
                it.node == record.node
                    && matches!(
                        it.fact,
                        Fact::Booted { .. } | Fact::Program { accuracy: Accuracy::Exact, .. }
                    )
            };
            let shows_restarts = self.file.has_lives || self.facts.iter().any(shows_start);
            return (is_volatile && !shows_restarts).then_some(ASK_FOR_LIVES);
        }
        // No lost line can excuse these, so the times of their two lines are enough.
        let earlier = match (contradiction, record.fact) {
            (
                Contradiction::Term { time, .. } | Contradiction::Vote { time, .. },
                Fact::Term { .. } | Fact::Promised { .. },
            ) => time,
            // A node that has restarted may list its old votes.
            (Contradiction::Term { time, restarted: false, .. }, Fact::Accepted { .. })
                if self.file.has_lives =>
            {
                time
            }
            _ => return Some(ASK_FOR_ORDER),
        };
        let time_us = |time| self.file.times.get(line_of_time(time) as usize - 1);
        (time_us(earlier) >= time_us(record.time)).then_some(ASK_FOR_ORDER)
    }

    /// Finds a step that only Raft forbids. It changes the times of the facts.
    fn check_departures(&mut self) -> Option<Found> {
        if self.protocol.is_some_and(|it| it != Protocol::Raft) || !self.has_exact_facts() {
            return None;
        }
        // Consecutive lines of a node may belong to one event, and the file may end within its last event.
        let mut complete = 0;
        for at in 1..self.facts.len() {
            match self.facts[at].node == self.facts[at - 1].node {
                true => self.facts[at].time = self.facts[at - 1].time,
                false => complete = at,
            }
        }
        let checker = self.log().new_checker(self.nodes());
        let departures = find_departures(checker, &self.facts[..complete]);
        self.departures.extend(departures.checked.iter().map(|kind| warning_kind(*kind).word()));
        // Lines of other nodes can split an event in which a leader reports its commit one entry at a time.
        let is_whole = |(record, departure): &(FactRecord, Departure)| {
            let later =
                self.facts.iter().filter(|it| it.node == record.node && it.order > record.order);
            let next = later.map(|it| it.fact).find(|it| {
                !matches!(
                    it,
                    Fact::Applied { .. } | Fact::Configured { .. } | Fact::Snapshot { .. }
                )
            });
            !matches!(
                (departure, next),
                (Departure::OldTermCommit { .. }, None | Some(Fact::Committed { .. }))
            )
        };
        let (record, departure) = departures.found.into_iter().find(is_whole)?;
        let kind = warning_kind(departure.kind());
        let step = describe_departure(self.indexes.restore_departure(departure), self.file);
        let node = self.file.node(record.node);
        let evidence = format!("At line {}, {node} {step}.", record.order);
        let request = match (self.file.order, self.protocol) {
            (Order::Unproven, _) => Some(ASK_FOR_ORDER.to_owned()),
            (_, None) => Some(ask_for_protocol(|it| !kind.is_forbidden_by(it))),
            (_, Some(_)) => None,
        };
        let headline = format!("{node} broke a rule of Raft");
        Some(self.new_conflict((kind.word(), record.order), [headline, evidence], request))
    }

    fn explain(&self, finding: &Finding<'_>, missing: Option<&str>) -> Found {
        let refusal = self.indexes.restore_refusal(*finding.refusal);
        let history = &History::<Object>::default();
        let explainer =
            RefusalExplainer { history, facts: &self.facts, nodes: self.nodes(), names: self.file };
        let Finding { allowing, .. } = finding;
        let request = missing.map(str::to_owned).or_else(|| {
            (!allowing.is_empty()).then(|| ask_for_protocol(|it| allowing.contains(&it)))
        });
        let texts = [explainer.headline(&refusal), explainer.explain(&refusal)];
        let mut found =
            self.new_conflict((refusal.clause.name(), refusal.record.order), texts, request);
        found.1.extend(earlier_side(refusal.contradiction).1.map(line_of_time));
        found
    }

    /// `request` asks for the evidence that is missing.
    fn new_conflict(
        &self,
        (rule, line): (&'static str, u64),
        [headline, evidence]: [String; 2],
        request: Option<String>,
    ) -> Found {
        let group = self.group.map(|name| format!("group {name}: ")).unwrap_or_default();
        let conflict = Conflict {
            rule,
            headline: group + &headline,
            is_proven: request.is_none(),
            explanation: Vec::from_iter([evidence].into_iter().chain(request)).join(" "),
            line,
            quotes: Vec::new(),
        };
        (conflict, BTreeSet::from([line]))
    }

    /// Adds the rules that these facts were enough to check, and the other rules of their protocol.
    fn list_rules(&self, checked: &mut Vec<&'static str>, unchecked: &mut Vec<&'static str>) {
        let Some(needs) = Needs::of_logs(self.protocol, &self.facts, [].into_iter()) else {
            return;
        };
        let has = |fits: fn(Fact) -> bool| self.facts.iter().any(|it| fits(it.fact));
        let add = |list: &mut Vec<&'static str>, rule| {
            list.extend((!list.contains(&rule)).then_some(rule));
        };
        let has_leases = has(|it| matches!(it, Fact::Owns { until: Some(_), .. }));
        for clause in needs.clauses() {
            let is_checked = needs.checks(clause)
                && !self.skipped.contains(clause)
                && (clause != Clause::OneOwner || has_leases);
            add(if is_checked { &mut *checked } else { &mut *unchecked }, clause.name());
        }
        if has(|it| matches!(it, Fact::Owns { token: Some(_), .. })) {
            add(checked, ONE_OWNER_OF_A_TOKEN);
        }
        self.departures.iter().for_each(|rule| add(checked, rule));
    }
}

fn ask_for_protocol(allows: impl Fn(Protocol) -> bool) -> String {
    let sentences = ask_to_declare("", allows, |example| format!("`--protocol {example}`."));
    sentences.trim_start().to_owned()
}
