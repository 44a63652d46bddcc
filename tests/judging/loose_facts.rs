//! The facts of a program may be missing, late or early. Correct runs of raft-rs are reported as such lines here, and the
//! reference model must accept them all.

use schism::check::{Check, CheckReport, CheckVerdict};
use schism::fact::{Entry, Fact, FactRecord, NodeSet, ProtocolMessage};
use schism::observation::Observation;
use schism::seed::{Draws, Seed};
use schism::trace::Recording;
use schism::{Property, Trace, Verdict};
use schism_properties::judge::refines::{Model, RefinementResult};
use schism_properties::judge::replication::Reference;
use schism_protocols::Raft;
use schism_raft::raft_rs::Server;
use schism_raft::{Config, targets};
use schism_recording::fact_reader::{FactReader, Record};
use schism_recording::observation::observe;
use schism_recording::trace::Remarks;
use schism_reference::fact::{Accuracy, Field, ReportedFact};
use schism_test_scale::cases;

const KINDS: [&str; 9] = [
    "booted",
    "term",
    "granted",
    "appended",
    "elected",
    "committed",
    "applied",
    "configured",
    "snapshot",
];

/// A line, with the position in the run at which it is read.
#[derive(Clone)]
struct Line {
    order: u64,
    record: FactRecord,
    /// Such as `term term=3 vote=n2`. A `_` in a value stands for a space.
    text: String,
}

fn message_fields(message: ProtocolMessage) -> String {
    use ProtocolMessage::*;
    match message {
        VoteRequest { last, last_term, commit, commit_term } => {
            format!(
                "vote-request last={last} last_term={last_term} commit={commit} commit_term={commit_term}"
            )
        }
        VoteResponse { granted, commit, commit_term } => {
            format!("vote-response granted={granted} commit={commit} commit_term={commit_term}")
        }
        Append { prev, prev_term, count, commit } => {
            format!("append prev={prev} prev_term={prev_term} count={count} commit={commit}")
        }
        Heartbeat { commit } => format!("heartbeat commit={commit}"),
        AppendAccepted { upto } => format!("append-accepted upto={upto}"),
        AppendRejected { prev } => format!("append-rejected prev={prev}"),
        Snapshot { index, term } => format!("snapshot index={index} index_term={term}"),
        Committed { index, term } => format!("committed index={index} index_term={term}"),
        TermOnly => "term-only".to_owned(),
    }
}

fn to_text(fact: Fact, run: &Observation<'_, Server>) -> Option<String> {
    let list = |nodes: NodeSet| nodes.iter().map(|it| it.to_string()).collect::<Vec<_>>().join(",");
    let fields = |index: u64, Entry { term, digest, request }| {
        let operation = run.history.operations.iter().find(|it| Some(it.request) == request);
        let request =
            operation.map(|it| format!(" request={}", it.op.to_string().replace(' ', "_")));
        format!("index={index} term={term} digest={digest}{}", request.unwrap_or_default())
    };
    Some(match fact {
        Fact::Booted { applied, log_last } => format!("booted applied={applied} last={log_last}"),
        Fact::Term { term, vote } => format!("term term={term} vote={}", vote.map_or(0, |it| it.0)),
        Fact::Appended { index, entry } => format!("appended {}", fields(index, entry)),
        Fact::Elected { term } => format!("elected term={term}"),
        Fact::Committed { index } => format!("committed index={index}"),
        Fact::Applied { index, entry, effective } => {
            format!("applied {} effective={effective}", fields(index, entry))
        }
        Fact::Configured { index, config } => {
            let [voters, outgoing, learners] =
                [config.voters, config.outgoing, config.learners].map(list);
            format!(
                "configured index={index} voters={voters} outgoing={outgoing} learners={learners}"
            )
        }
        Fact::Snapshot { index, term, digest } => {
            format!("snapshot index={index} term={term} digest={digest}")
        }
        Fact::BecameCandidate { term } => format!("candidate term={term}"),
        Fact::LeaderAppended { index, entry } => {
            format!("leader-appended {}", fields(index, entry))
        }
        Fact::Sent { to, term, message } => {
            format!("sent to={to} term={term} message={}", message_fields(message))
        }
        Fact::Handled { from, term, message } => {
            format!("handled from={from} term={term} message={}", message_fields(message))
        }
        _ => return None,
    })
}

/// The lines of a run, with a `granted` for each vote that a candidate has handled.
fn lines_of(run: &Observation<'_, Server>, has_details: bool) -> Vec<Line> {
    let mut lines = Vec::new();
    for &record in run.detailed_facts() {
        let text = match record.fact {
            _ if has_details || !record.fact.is_detail() => to_text(record.fact, run),
            Fact::Handled {
                from,
                term,
                message: ProtocolMessage::VoteResponse { granted: true, .. },
            } => Some(format!("granted from={from} term={term}")),
            _ => None,
        };
        lines.extend(text.map(|text| Line { order: record.order, record, text }));
    }
    lines
}

fn kind_of(line: &Line) -> &str {
    line.text.split(' ').next().unwrap_or_default()
}

/// Drops kinds and fields, and does all else to the lines that their accuracy allows.
fn loosen(mut lines: Vec<Line>, accuracy: Accuracy, draws: &mut Draws) -> Vec<Line> {
    let all = lines.clone();
    let dropped: Vec<&str> = KINDS.into_iter().filter(|_| draws.chance(1, 4)).collect();
    lines.retain(|line| !dropped.contains(&kind_of(line)));
    for (kind, field) in [
        ("applied", "term="),
        ("applied", "digest="),
        ("appended", "digest="),
        ("term", "vote="),
        ("snapshot", "term="),
    ] {
        if draws.chance(1, 6) {
            for line in lines.iter_mut().filter(|line| kind_of(line) == kind) {
                line.text = line
                    .text
                    .split(' ')
                    .filter(|word| !word.starts_with(field))
                    .collect::<Vec<_>>()
                    .join(" ");
            }
        }
    }
    if accuracy == Accuracy::Exact {
        return lines;
    }
    let is_logged = accuracy == Accuracy::Logged;
    let seed = Seed(draws.below(1 << 32));
    let life_of = |line: &Line| (line.record.node, line.record.incarnation);
    let end_of = |line: &Line| {
        let is_later = |it: &&Line| {
            it.record.node == line.record.node && it.record.incarnation > line.record.incarnation
        };
        all.iter().find(is_later).map_or(u64::MAX, |next| next.order)
    };
    // A log may have a buffer for each kind. A crash takes what is in it.
    lines.retain_mut(|line| {
        let buffer = (life_of(line), if is_logged { kind_of(line) } else { "" });
        line.order +=
            *seed.fork_by_hash(buffer).draws().pick(&[0, 0, 3, 30, 300]).expect("there are some");
        line.order < end_of(line) && !(is_logged && draws.chance(1, 10))
    });
    // The node prints a vote, an entry and a configuration that a crash then keeps from its disk.
    for last in all.iter().filter(|_| is_logged) {
        let end = end_of(last);
        if end != u64::MAX
            && all.iter().rfind(|it| life_of(it) == life_of(last)).expect("it is one").order
                == last.order
        {
            let terms =
                all.iter().filter(|it| it.order < end).filter_map(|it| match it.record.fact {
                    Fact::Term { term, .. } => Some(term),
                    _ => None,
                });
            let (term, index) = (terms.max().unwrap_or(0) + 1, 10_000 + draws.below(2));
            let vote = format!("term term={term} vote={}", draws.between(1, 3));
            let entry = format!(
                "appended index={} term={term} digest={}",
                draws.between(1, 5),
                draws.below(9)
            );
            let voters = format!("configured index={index} voters={}", draws.between(1, 3));
            lines.extend([vote, entry, voters].map(|text| Line {
                order: end - 1,
                record: last.record,
                text,
            }));
        }
    }
    lines.sort_by_key(|line| line.order);
    lines
}

/// The facts that a reader makes of these lines.
fn read(lines: &[Line], accuracy: Accuracy, run: &Observation<'_, Server>) -> Vec<FactRecord> {
    let is_logged = accuracy == Accuracy::Logged;
    let mut reader = FactReader::new((0..run.nodes).map(|_| None), &[], Accuracy::Exact);
    let (mut facts, mut remarks) = (Vec::new(), Remarks::default());
    let mut lives = vec![None; run.nodes as usize];
    let mut events = run.facts.iter().peekable();
    for line in lines {
        let mut texts = Vec::new();
        // The reader learns of each start in time, whatever the node prints.
        while let Some(&record) = events.next_if(|record| record.order <= line.order) {
            if let Fact::Acked { .. } = record.fact {
                facts.push(record);
            } else if lives[record.node.index()].replace(record.incarnation)
                != Some(record.incarnation)
            {
                reader.begin_life(record.node, record.incarnation, is_logged);
                texts.extend((accuracy == Accuracy::Exact).then_some((record, "exact")));
            }
        }
        for (record, text) in texts.into_iter().chain([(line.record, &*line.text)]) {
            let (name, fields) = text.split_once(' ').unwrap_or((text, ""));
            let fields = fields.split(' ').filter_map(|word| word.split_once('='));
            let fields =
                fields.map(|(key, value)| (key.to_owned(), Field::Text(value.replace('_', " "))));
            let reported = ReportedFact {
                name: name.to_owned(),
                fields: fields.collect(),
                text: text.to_owned(),
                is_logged,
            };
            let new = reader
                .read_line(
                    record.node,
                    Ok(&reported),
                    Record { history: run.history, remarks: &mut remarks },
                )
                .facts;
            facts.extend(new.into_iter().map(|fact| FactRecord { fact, ..record }));
        }
    }
    assert_eq!((remarks.doubts, remarks.account.untried(|_| true)), (vec![], vec![]));
    facts
}

fn judge_lines(lines: &[Line], accuracy: Accuracy, run: &Observation<'_, Server>) -> Verdict {
    let mut trace: Trace<Server> = Trace::new(Recording::ALL);
    (trace.facts, trace.history) = (read(lines, accuracy, run), run.history.clone());
    trace.end = run.end.clone();
    Reference.judge(&observe(&trace, run.nodes))
}

/// Judges each run in several loose forms.
struct LooseFacts(&'static [Accuracy]);

impl Property<Server> for LooseFacts {
    fn name(&self) -> &str {
        "loose facts"
    }

    fn judge(&self, run: &Observation<'_, Server>) -> Verdict {
        let lines = lines_of(run, false);
        for (turn, &accuracy) in self.0.iter().cycle().take(6).enumerate() {
            let draws = &mut Seed(run.ended.time.0)
                .fork_by_hash((turn, run.history.operations.len()))
                .draws();
            let lines = loosen(lines.clone(), accuracy, draws);
            if let Verdict::Fail(mut violation) = judge_lines(&lines, accuracy, run) {
                let kinds: Vec<&str> = KINDS
                    .into_iter()
                    .filter(|kind| lines.iter().any(|it| kind_of(it) == *kind))
                    .collect();
                violation.failure.property = format!("loose facts ({accuracy:?}: {kinds:?})");
                return Verdict::Fail(violation);
            }
        }
        Verdict::Pass
    }
}

fn search(mut check: Check<Server>, count: u64) -> CheckReport {
    let settings = check.settings();
    (settings.save, settings.replay, settings.time_min) = (None, None, std::time::Duration::ZERO);
    check.cases(cases(count)).seed(7).try_run(&mut |_| {}).expect("the settings are valid")
}

#[test]
fn correct_runs_raise_no_alarm_however_loosely_they_are_reported() {
    let all = &[Accuracy::Logged, Accuracy::Durable, Accuracy::Exact];
    let compacts = Config { snapshot_every: Some(8), ..Config::default() };
    let lags = Config { max_sync_delay: Some(targets::MAX_SYNC_DELAY), ..compacts };
    let grows = Config { initial_voters: Some(1), ..lags };
    for check in [
        targets::raft_check(compacts),
        targets::raft_check(lags),
        targets::membership_change_check(grows),
    ] {
        let result = search(check.property(LooseFacts(all)), 1_000);
        assert_eq!(result.clause, None, "{}", result.report);
    }
}

/// Judges lines as if they were more accurate than they are.
struct Overrated(Accuracy, Accuracy);

impl Property<Server> for Overrated {
    fn name(&self) -> &str {
        "overrated"
    }

    fn judge(&self, run: &Observation<'_, Server>) -> Verdict {
        let lines = loosen(lines_of(run, false), self.0, &mut Seed(run.ended.time.0).draws());
        judge_lines(&lines, self.1, run)
    }
}

#[test]
fn the_same_lines_raise_an_alarm_if_they_claim_too_much() {
    for property in [
        Overrated(Accuracy::Logged, Accuracy::Durable),
        Overrated(Accuracy::Durable, Accuracy::Exact),
    ] {
        // Only then do the nodes report their configuration.
        let config = Config { initial_voters: Some(3), ..Config::default() };
        let mut check = targets::raft_check(config).property(property);
        check.settings().shrink_runs_max = Some(0);
        assert_eq!(search(check, 2_000).property.as_deref(), Some("reference"));
    }
}

/// Compares the exact lines of each run with the model of Raft.
struct ExactLines;

impl Property<Server> for ExactLines {
    fn name(&self) -> &str {
        "exact lines"
    }

    fn judge(&self, run: &Observation<'_, Server>) -> Verdict {
        let lines = lines_of(run, true);
        if !lines.iter().any(|line| kind_of(line) == "sent") {
            // The run is repeated with its details.
            return Verdict::Unknown("no messages".to_owned());
        }
        let judge = |accuracy| Raft.check_facts(run.nodes, &read(&lines, accuracy, run));
        assert_eq!(judge(Accuracy::Exact), RefinementResult::Conforms);
        assert!(matches!(judge(Accuracy::Durable), RefinementResult::Unknown(_)));
        Verdict::Pass
    }
}

#[test]
fn exact_lines_refine_raft() {
    let result = search(targets::raft_check(Config::default()).property(ExactLines), 300);
    assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
}
