//! Reads a file of facts in two passes. The first finds the nodes, and the evidence that the lines are complete and in
//! order. The second gives the lines to the same reader as those of running programs.

use super::Options;
use schism_core::group::GroupReport;
use schism_history::spec::object::Object;
use schism_history::{History, NodeId, Time};
use schism_recording::fact_reader::json::{Members, fact_of_object};
use schism_recording::fact_reader::{FactReader, Record, shorten};
use schism_recording::trace::Remarks;
use schism_reference::fact::{Accuracy, Fact, FactRecord, Field, ReportedFact, is_key};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek};

/// The reference model keeps sets of nodes in 64 bits.
const NODES_MAX: usize = 64;
const LINE_BYTES_MAX: u64 = 4 << 20;
/// The memory for one line: its record, its place in a sorted list, and its share of a checker.
const BYTES_PER_LINE: u64 = 320;
/// A program may round the end of its lease, in microseconds.
const CLOCK_ERROR: u64 = 1_000;
/// A lease that ends further than this from its line, in microseconds, has another unit or another clock.
const LEASE_MAX: u64 = 365 * 86_400 * 1_000_000;

/// A line, and what is wrong with it.
pub(super) type Problem = (u64, String);

/// The time of a line's records, so that a refusal identifies the lines on both of its sides.
pub(super) const fn time_of_line(line: u64) -> Time {
    Time::millis(line * 1_000)
}

pub(super) const fn line_of_time(time: Time) -> u64 {
    time.0 / time_of_line(1).0
}

/// How much of the order of its lines a file proves.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Order {
    /// The lines may be incomplete and in any order.
    #[default]
    Unproven,
    /// Each node's lines are in order, and each place where some are missing is known.
    OfNodes,
    /// The file has all lines from the start, in their true order.
    Total,
}

/// The fields that say where a line belongs.
#[derive(Clone, Copy, Default)]
struct Position {
    life: Option<u64>,
    seq: Option<u64>,
    time_us: Option<u64>,
}

impl Position {
    /// Whether the numbers of a node's processes show no gap between its `previous` line and this one.
    fn continues(self, previous: Option<Position>) -> bool {
        match previous {
            Some(it) if it.life == self.life => it.seq == self.seq.map(|seq| seq - 1),
            _ => self.seq == Some(1) && previous.is_none_or(|it| it.life < self.life),
        }
    }
}

struct Line {
    node: String,
    position: Position,
    fact: ReportedFact,
}

impl Line {
    /// `None` if the text is no JSON object, as when a crash has torn it.
    fn parse(text: &str) -> Result<Option<Line>, String> {
        let Ok(Members(members)) = serde_json::from_str(text) else { return Ok(None) };
        let mut fact = fact_of_object(members, text.to_owned(), false).map_err(|(why, _)| why)?;
        let mut take = |key: &str| {
            let index = fact.fields.iter().position(|(written, _)| is_key(written, key))?;
            match fact.fields.remove(index).1 {
                Field::Text(text) => Some(text),
                Field::Null | Field::List(_) => None,
            }
        };
        let node = take("node").filter(|name| !name.is_empty() && name.trim() == name);
        let node = node.ok_or("`node` must be a number, or a name without spaces around it")?;
        // A request names an operation of a client, and the file has none of those.
        take("request");
        let [life, seq, time_us] = ["life", "seq", "time_us"].map(|key| {
            let number = take(key).map(|text| text.strip_suffix(".0").unwrap_or(&text).parse());
            number.transpose().map_err(|_| format!("`{key}` must be a whole number from 0 on"))
        });
        let position = Position { life: life?, seq: seq?, time_us: time_us? };
        if position.seq == Some(0) {
            return Err("`seq` must count from 1".to_owned());
        }
        Ok(Some(Line { node, position, fact }))
    }
}

/// Calls `visit` with the number and the text of each line up to `last`, unless it is empty. Returns whether there are
/// more lines.
pub(super) fn visit_lines(
    mut file: &File,
    last: u64,
    visit: &mut dyn FnMut(u64, &str) -> Result<(), String>,
) -> Result<bool, Problem> {
    file.rewind().map_err(|error| (1, error.to_string()))?;
    let (mut input, mut text) = (BufReader::new(file), String::new());
    for number in 1..=last {
        text.clear();
        match (&mut input).take(LINE_BYTES_MAX).read_line(&mut text).map(|bytes| bytes as u64) {
            Ok(0) => return Ok(false),
            Ok(LINE_BYTES_MAX) => Err("the line is longer than 4 MiB".to_owned()),
            Ok(_) if text.trim().is_empty() => Ok(()),
            Ok(_) => visit(number, text.trim()),
            Err(error) => Err(error.to_string()),
        }
        .map_err(|why| (number, why))?;
    }
    Ok(input.fill_buf().is_ok_and(|rest| !rest.is_empty()))
}

/// The result of the first pass. Each `Option<u64>` is the first line of which something is true.
#[derive(Default)]
struct Survey {
    names: Vec<String>,
    /// The last line of each of those nodes.
    latest: Vec<Option<Position>>,
    /// The facts `name`. They are read first, since other nodes' lines may precede them.
    naming: BTreeMap<(usize, String), ReportedFact>,
    /// The names in those lists of voters that include their reporter.
    voters: BTreeSet<String>,
    first: Option<Position>,
    previous: Position,
    last_line: u64,
    torn: Option<u64>,
    /// Its `seq` does not follow that of the file's previous line.
    file_gap: Option<u64>,
    /// Its `seq` does not follow that of its process's previous line.
    process_gap: Option<u64>,
    /// Its time or its life is before that of its node's previous line.
    inversion: Option<u64>,
    has_seq: bool,
    lacks_seq: bool,
    lacks_life: bool,
    lacks_time: bool,
    /// The `time_us` of each line; 0 for none.
    times: Vec<u64>,
}

impl Survey {
    fn add_node(&mut self, name: &str) -> Result<usize, String> {
        if let Some(node) = self.names.iter().position(|known| known == name) {
            return Ok(node);
        } else if self.names.len() == NODES_MAX {
            return Err(format!("a file has at most {NODES_MAX} nodes"));
        }
        self.names.push(name.to_owned());
        self.latest.push(None);
        Ok(self.names.len() - 1)
    }

    fn add_line(&mut self, number: u64, text: &str) -> Result<(), String> {
        let Some(Line { node: name, position, fact }) = Line::parse(text)? else {
            self.torn.get_or_insert(number);
            return Ok(());
        };
        let node = self.add_node(&name)?;
        let Position { life, seq, time_us } = position;
        let own = self.latest[node].replace(position);
        if self.first.is_some() && self.previous.seq != seq.map(|seq| seq - 1) {
            self.file_gap.get_or_insert(number);
        }
        if !position.continues(own) {
            self.process_gap.get_or_insert(number);
        }
        let is_before = |new: Option<u64>, old: Option<u64>| new.is_some() && new < old;
        if own.is_some_and(|own| is_before(time_us, own.time_us) || is_before(life, own.life)) {
            self.inversion.get_or_insert(number);
        }
        self.first.get_or_insert(position);
        self.has_seq |= seq.is_some();
        self.lacks_seq |= seq.is_none();
        self.lacks_life |= life.is_none();
        self.lacks_time |= time_us.is_none();
        self.times.resize(number as usize - 1, self.previous.time_us.unwrap_or(0));
        self.times.push(time_us.unwrap_or(0));
        (self.previous, self.last_line) = (position, number);
        for (key, value) in &fact.fields {
            if let Field::List(voters) = value
                && is_key(key, "voters")
                && voters.contains(&name)
            {
                self.voters.extend(voters.iter().cloned());
            }
        }
        if fact.name == "name" {
            self.naming.insert((node, format!("{:?}", fact.fields)), fact);
        }
        Ok(())
    }

    /// Whether `seq` counts the lines of each process, and not those of the file.
    const fn counts_processes(&self) -> bool {
        self.file_gap.is_some() && !self.lacks_seq && !self.lacks_life
    }

    /// The order that the file proves, and the first sign that it has lost or moved lines.
    fn order(&self, trusts_lines: bool) -> (Order, Option<String>) {
        let torn = self.torn.map(|line| format!("line {line} is no complete JSON object"));
        let gap = self.file_gap.max(self.process_gap).map(|line| {
            format!("the `seq` of line {line} shows that lines are missing, repeated or reordered")
        });
        let is_whole = self.torn.is_none_or(|line| line > self.last_line);
        let (order, damage) = match self.first.and_then(|first| first.seq) {
            _ if self.counts_processes() && self.process_gap.is_some() => (Order::OfNodes, gap),
            _ if self.counts_processes() && trusts_lines && is_whole => (Order::Total, None),
            _ if self.counts_processes() => (Order::OfNodes, None),
            _ if self.has_seq && (self.file_gap.is_some() || self.lacks_seq) => {
                let advice =
                    ", or that `seq` counts the lines of each process and `life` is missing";
                (Order::Unproven, gap.map(|gap| gap + advice))
            }
            Some(1) => (Order::Total, None),
            Some(seq) => (Order::OfNodes, Some(format!("the file begins only at `seq` {seq}"))),
            None if trusts_lines && is_whole => (Order::Total, None),
            None => {
                let describe =
                    |line| format!("line {line} is older than an earlier one of its node");
                (Order::Unproven, self.inversion.map(describe))
            }
        };
        (order, torn.or(damage))
    }
}

/// The facts of a file.
#[derive(Default)]
pub(super) struct FactFile {
    /// The name of each node, by its index.
    pub names: Vec<String>,
    /// The facts of each replication group. The `order` of a record is its line.
    pub logs: BTreeMap<Option<&'static str>, Vec<FactRecord>>,
    pub facts: u64,
    pub last_line: u64,
    pub order: Order,
    /// Why the file is not the complete record of a run.
    pub damage: Option<String>,
    /// Number of places at which the lines of a node do not continue.
    pub gaps: u64,
    /// Whether all lines have a `life`.
    pub has_lives: bool,
    /// The `time_us` of each line, if all have one and those of no node go back.
    pub times: Vec<u64>,
    /// Whether leases have ends that cannot be compared.
    pub lacks_clock: bool,
    /// The names of the facts that no rule is about.
    pub ignored: BTreeSet<String>,
    pub remarks: Remarks,
}

/// The knowledge about one node in the second pass.
#[derive(Clone, Copy, Default)]
struct NodeState {
    latest: Option<Position>,
    incarnation: u32,
    has_said_exact: bool,
}

/// The state of the second pass.
struct Translator {
    file: FactFile,
    reader: FactReader,
    nodes: Vec<NodeState>,
    counts_processes: bool,
    /// Whether the lines of different nodes may be in their true order.
    may_be_exact: bool,
    /// Whether the times of all lines are in order, so that they can come from one clock.
    has_one_clock: bool,
}

impl FactFile {
    pub(super) fn read(input: &File, options: Options) -> Result<FactFile, Problem> {
        let mut survey = Survey::default();
        let lines_max = options.memory / BYTES_PER_LINE;
        let is_too_long = visit_lines(input, lines_max, &mut |at, text| survey.add_line(at, text))?;
        if survey.first.is_none() {
            return Err((1, "no line is a JSON object".to_owned()));
        }
        // A voter that is down all the time has no lines.
        if survey.naming.is_empty() {
            for name in std::mem::take(&mut survey.voters) {
                survey.add_node(&name).map_err(|why| (1, why))?;
            }
        }
        let (order, damage) = survey.order(options.trusts_lines);
        let too_long = format!("the lines after line {lines_max} need a larger --memory");
        let has_times = !survey.lacks_time && survey.inversion.is_none();
        let has_one_clock = has_times && survey.times.is_sorted();
        let may_be_exact = match order {
            Order::Total => true,
            Order::OfNodes => false,
            Order::Unproven => has_one_clock || survey.lacks_time,
        };
        let mut translator = Translator {
            reader: FactReader::with_names(&survey.names, Accuracy::Exact),
            may_be_exact,
            nodes: vec![NodeState::default(); survey.names.len()],
            counts_processes: survey.counts_processes(),
            has_one_clock,
            file: FactFile {
                names: survey.names,
                last_line: survey.last_line,
                order,
                damage: is_too_long.then_some(too_long).or(damage),
                has_lives: !survey.lacks_life,
                times: if has_times { survey.times } else { Vec::new() },
                ..FactFile::default()
            },
        };
        for ((node, _), fact) in &survey.naming {
            // The second pass finds the line of one that is wrong.
            let record =
                Record::<Object> { history: &History::default(), remarks: &mut Remarks::default() };
            translator.reader.read_line(NodeId::from_index(*node), Ok(fact), record);
        }
        visit_lines(input, survey.last_line, &mut |at, text| translator.add_line(at, text))?;
        translator.reader.leave_out_unknown_names(&mut translator.file.remarks);
        Ok(translator.file)
    }
}

impl Translator {
    fn add_line(&mut self, number: u64, text: &str) -> Result<(), String> {
        let Some(line) = Line::parse(text)? else { return Ok(()) };
        let index = self.file.names.iter().position(|name| *name == line.node);
        let node = NodeId::from_index(index.expect("the first pass has found each node"));
        self.file.facts += 1;
        self.follow_life(node, &line);
        // The line before it may be that of another term.
        let has_term =
            line.fact.fields.iter().any(|(key, it)| is_key(key, "term") && *it != Field::Null);
        if self.file.order == Order::Unproven && line.fact.name == "elected" && !has_term {
            self.file.ignored.insert(line.fact.name.clone());
            return Ok(());
        }
        if line.fact.name == "exact" && !self.may_be_exact {
            return Ok(());
        }
        let mut record =
            Record::<Object> { history: &History::default(), remarks: &mut self.file.remarks };
        let reading = self.reader.try_read(node, &line.fact, &mut record);
        let reading = reading.map_err(|why| format!("{why}: {}", shorten(text)))?;
        let in_groups = reading.of_groups.into_iter().filter_map(|(group, report)| match report {
            GroupReport::Fact(fact) => Some((Some(group), fact)),
            _ => None,
        });
        for (group, mut fact) in reading.facts.into_iter().map(|it| (None, it)).chain(in_groups) {
            match &mut fact {
                Fact::Owns { until, .. } => {
                    self.file.lacks_clock |= until.is_some() && !self.has_one_clock;
                    *until = self.end_of_lease(*until, line.position)?;
                }
                // The voter's own lines may come at any other place.
                Fact::VoteGranted { incarnation, .. } if self.file.order != Order::Total => {
                    *incarnation = u32::MAX;
                }
                Fact::Custom { .. } | Fact::Member(_) => {
                    self.file.ignored.insert(line.fact.name.clone());
                    continue;
                }
                _ => {}
            }
            let (time, incarnation) = (time_of_line(number), self.nodes[node.index()].incarnation);
            let record = FactRecord { time, order: number, node, incarnation, fact };
            let log = self.file.logs.entry(group).or_default();
            log.extend((!fact.is_model_step()).then_some(record));
            // After a gap, the node may be listing its old votes.
            if matches!(fact, Fact::Program { is_replaced: true, .. }) {
                log.push(FactRecord { fact: Fact::Recovering { after: u64::MAX }, ..record });
            }
        }
        Ok(())
    }

    /// Notes a restart. After a gap, the reference model must forget the node, since anything may have happened to it.
    fn follow_life(&mut self, id: NodeId, line: &Line) {
        let node = &mut self.nodes[id.index()];
        let previous = node.latest.replace(line.position);
        let is_gap = self.file.order == Order::OfNodes
            && match self.counts_processes {
                true => !line.position.continues(previous),
                false => previous.is_none(),
            };
        // Each process says that once.
        let is_exact_again =
            line.fact.name == "exact" && std::mem::replace(&mut node.has_said_exact, true);
        let has_restarted = match self.file.has_lives {
            true => previous.is_some_and(|it| it.life != line.position.life),
            false => is_exact_again,
        };
        if is_gap {
            self.file.gaps += 1;
            self.reader.replace_node(id);
        }
        if is_gap || has_restarted {
            node.incarnation += 1;
            self.reader.begin_life(id, node.incarnation, false);
        }
    }

    /// The time of the first line at which a lease has ended, if the file shows it.
    fn end_of_lease(&self, until: Option<Time>, at: Position) -> Result<Option<Time>, String> {
        let Some((Time(until), now)) = until.zip(at.time_us) else { return Ok(None) };
        if until.abs_diff(now) > LEASE_MAX {
            return Err("`until_us` must be a time on the clock of `time_us`".to_owned());
        }
        let lines = self.file.times.partition_point(|it| it.saturating_add(CLOCK_ERROR) < until);
        Ok(self.has_one_clock.then_some(time_of_line(lines as u64 + 1)))
    }
}
