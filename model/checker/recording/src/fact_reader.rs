//! Turns the lines that programs report into [`Fact`]s and roles, in both kinds of time.
//!
//! The reader knows what a line leaves out: the names of nodes, the requests of clients, and what the node has said
//! before. It does not judge. A [`Fact::Program`] tells the reference model how far it may trust the rest.

mod fields;
#[cfg(feature = "json")]
pub mod json;
#[cfg(test)]
mod tests;

use crate::behaviour::{Entry as Counts, Topic};
use crate::trace::Remarks;
use fields::Fields;
pub use fields::shorten;
use schism_core::fault::NamedNode;
pub use schism_core::group::intern;
use schism_core::group::{GroupReport, name_of};
use schism_core::node::Role;
use schism_history::history::History;
use schism_history::id::{NodeId, RequestId};
use schism_history::spec::Spec;
use schism_reference::Protocol;
use schism_reference::fact::{
    Accuracy, Config, Definition, Entry, Fact, Field, MemberFact, NodeSet, Quorums, ReportedFact,
    is_key,
};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of different names of the user's own facts in one run, and of unknown names of nodes.
const NAMES_MAX: usize = 100;
const NAME_LENGTH_MAX: usize = 64;
const GROUPS_MAX: usize = 1_000;
const GROUP_LENGTH_MAX: usize = 255;
/// The name of the entry in an account which says that the fact `exact` had no effect.
pub const UNUSED_EXACT: &str = "exact in real time";

/// `None` stands for the facts without a replication group.
type GroupName = Option<&'static str>;

/// Reads the facts of all nodes in one run.
pub struct FactReader {
    nodes: Vec<Reporter>,
    /// The names that nodes have given themselves, in each group.
    own_names: BTreeMap<GroupName, BTreeMap<String, NodeId>>,
    /// The groups that lines have named, by the text in those lines.
    groups: BTreeMap<String, &'static str>,
    /// The group of the line that is being read.
    group: GroupName,
    protocols: BTreeMap<GroupName, Protocol>,
    unknown_names: BTreeSet<String>,
    own_facts: BTreeSet<&'static str>,
    /// The names of the reference model's facts that lines have had.
    known_facts: BTreeSet<&'static str>,
    /// The things that the account already names as left out.
    left_out: BTreeSet<String>,
    /// The index of the operation with each text; `None` if several have it.
    requests: BTreeMap<String, Option<usize>>,
    /// Number of operations that `requests` covers.
    operations: usize,
    /// The request of each index and text. It stays the same, also if a later operation has that text too.
    entries: BTreeMap<(GroupName, u64, String), Option<RequestId>>,
    highest_term: u64,
    /// Whether any fact without a group has named a leader.
    pub has_leaders: bool,
    accuracy_max: Accuracy,
}

/// One node, over all of its lives.
#[derive(Default)]
struct Reporter {
    /// Its host name and its address.
    aliases: Vec<String>,
    /// Its role in a target file.
    role: String,
    incarnation: u32,
    /// The accuracy of each source of its facts in this life.
    of_file: Option<Accuracy>,
    of_log: Option<Accuracy>,
    default_group: GroupName,
    was_replaced: bool,
    replicas: BTreeMap<GroupName, Replica>,
}

/// One node in one group.
#[derive(Default)]
struct Replica {
    is_replaced: bool,
    /// Its last term and vote.
    vote: Option<(u64, NodeId)>,
    life: Life,
}

impl Replica {
    /// Forgets a vote that may not have been durable, as the reference model does.
    fn note_boot(&mut self) {
        self.life.last_term = None;
        self.vote.take_if(|_| self.life.announced == Some(Accuracy::Logged));
    }
}

#[derive(Default)]
struct Life {
    /// Whether a fact was dropped, because it names an unknown node.
    has_gap: bool,
    /// The accuracy that the reference model knows.
    announced: Option<Accuracy>,
    /// A configuration that names a node which has not given its name yet.
    waiting: Option<ReportedFact>,
    is_configured: bool,
    leadership: Option<Leadership>,
    term: u64,
    /// Its last [`Fact::Term`] since it has booted.
    last_term: Option<Fact>,
    /// The term in which it is a candidate.
    candidacy: Option<u64>,
}

impl Life {
    /// The term of an election that names none. In a log, the line of the current term may be missing.
    fn term_of_election(&self) -> Option<u64> {
        let reports_terms = self.last_term.is_some() && self.announced > Some(Accuracy::Logged);
        self.candidacy.or(reports_terms.then_some(self.term))
    }
}

/// The leader of a node, by its own facts.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Leadership {
    /// It may be the node itself.
    pub leader: Option<NodeId>,
    /// The node's term. A leader that reports none gets a higher one than all before it.
    pub term: u64,
}

/// The data of a run that reading a line uses and changes.
pub struct Record<'a, S: Spec> {
    pub history: &'a History<S>,
    pub remarks: &'a mut Remarks,
}

/// The facts that one line stands for.
#[derive(Default)]
pub struct Reading {
    /// Those without a replication group.
    pub facts: Vec<Fact>,
    /// The facts and the roles in groups, each with the name of its group.
    pub of_groups: Vec<(&'static str, GroupReport)>,
}

impl Reading {
    fn add(&mut self, group: GroupName, fact: Fact) {
        match group {
            Some(group) => self.of_groups.push((group, GroupReport::Fact(fact))),
            None => self.facts.push(fact),
        }
    }
}

impl FactReader {
    /// `addresses` has an item for each node. No fact counts as more accurate than `accuracy_max`.
    pub fn new(
        addresses: impl Iterator<Item = Option<std::net::IpAddr>>,
        names: &[NamedNode],
        accuracy_max: Accuracy,
    ) -> FactReader {
        let reporter = |(index, address): (usize, Option<std::net::IpAddr>)| {
            let named = names.get(index);
            let address = address.filter(|it| !it.is_loopback()).map(|it| it.to_string());
            let aliases = [NodeId::from_index(index).to_string()].into_iter().chain(address);
            Reporter {
                aliases: aliases.chain(named.map(|it| it.name.clone())).collect(),
                role: named.map(|it| it.role.clone()).unwrap_or_default(),
                ..Reporter::default()
            }
        };
        FactReader {
            nodes: addresses.enumerate().map(reporter).collect(),
            own_names: BTreeMap::new(),
            groups: BTreeMap::new(),
            group: None,
            protocols: BTreeMap::new(),
            unknown_names: BTreeSet::new(),
            own_facts: BTreeSet::new(),
            known_facts: BTreeSet::new(),
            left_out: BTreeSet::new(),
            requests: BTreeMap::new(),
            operations: 0,
            entries: BTreeMap::new(),
            highest_term: 0,
            has_leaders: false,
            accuracy_max,
        }
    }

    /// A reader for nodes that have only these names, and those that they give themselves.
    #[must_use]
    pub fn with_names(names: &[String], accuracy_max: Accuracy) -> FactReader {
        let mut reader = FactReader::new(names.iter().map(|_| None), &[], accuracy_max);
        for (index, name) in names.iter().enumerate() {
            reader.nodes[index].aliases = vec![name.clone()];
            let own_names = reader.own_names.entry(None).or_default();
            own_names.insert(name.clone(), NodeId::from_index(index));
        }
        reader
    }

    /// Notes that a node starts. See [`FactSource::has_logged_facts`](schism_core::fault::FactSource::has_logged_facts).
    pub fn begin_life(&mut self, id: NodeId, incarnation: u32, has_logged_facts: bool) {
        let node = &mut self.nodes[id.index()];
        node.incarnation = incarnation;
        (node.of_file, node.of_log) = (None, has_logged_facts.then_some(Accuracy::Logged));
        for replica in node.replicas.values_mut() {
            replica.note_boot();
            replica.life = Life::default();
        }
    }

    /// Sets the replication group of a node's facts that name none.
    pub fn set_default_group(&mut self, id: NodeId, group: Option<&'static str>) {
        self.nodes[id.index()].default_group = group;
    }

    /// Notes that a node's next life begins without its data, and may do so.
    pub fn replace_node(&mut self, id: NodeId) {
        let node = &mut self.nodes[id.index()];
        node.was_replaced = true;
        for replica in node.replicas.values_mut() {
            (replica.is_replaced, replica.vote, replica.life.announced) = (true, None, None);
        }
    }

    /// The state of a node in the group of the current line.
    fn replica(&mut self, id: NodeId) -> &mut Replica {
        let node = &mut self.nodes[id.index()];
        let new = || Replica { is_replaced: node.was_replaced, ..Replica::default() };
        node.replicas.entry(self.group).or_insert_with(new)
    }

    fn life_in(&self, id: NodeId, group: GroupName) -> Option<&Life> {
        self.nodes[id.index()].replicas.get(&group).map(|replica| &replica.life)
    }

    /// Notes that the history begins anew.
    pub fn forget_requests(&mut self) {
        self.requests.clear();
        self.operations = 0;
    }

    /// The leader in the node's default group; `None` if no fact of its latest life shows it.
    #[must_use]
    pub fn leadership(&self, id: NodeId) -> Option<Leadership> {
        self.life_in(id, self.nodes[id.index()].default_group)?.leadership
    }

    /// The role that follows from the node's facts without a group.
    #[must_use]
    pub fn role(&self, id: NodeId) -> Option<Role> {
        self.role_in(id, None)
    }

    fn role_in(&self, id: NodeId, group: GroupName) -> Option<Role> {
        let Leadership { leader, term } = self.life_in(id, group)?.leadership?;
        Some(if leader == Some(id) { Role::leader(term) } else { Role::follower(term) })
    }

    /// Whether the latest life of a node reports exact facts without a group.
    #[must_use]
    pub fn is_exact(&self, id: NodeId) -> bool {
        self.life_in(id, None).is_some_and(|life| life.announced == Some(Accuracy::Exact))
    }

    /// The facts that a line stands for. A line that is wrong becomes a doubt about the run.
    pub fn read_line<S: Spec>(
        &mut self,
        id: NodeId,
        line: Result<&ReportedFact, &String>,
        mut record: Record<'_, S>,
    ) -> Reading {
        let result = line.map_err(Clone::clone).and_then(|line| {
            let in_line = |why| format!("{why}: {}", shorten(&line.text));
            self.try_read(id, line, &mut record).map_err(in_line)
        });
        result.unwrap_or_else(|why| {
            if record.remarks.doubts.is_empty() {
                record.remarks.doubts.push(format!("a fact of {id} cannot be read: {why}"));
            }
            // The gap that it leaves must not break a clause, in any group.
            let (node, mut reading) = (&mut self.nodes[id.index()], Reading::default());
            node.of_log = Some(Accuracy::Logged);
            for group in node.replicas.keys().copied().filter(Option::is_some).chain([None]) {
                reading
                    .add(group, Fact::Program { accuracy: Accuracy::Logged, is_replaced: false });
            }
            reading
        })
    }

    /// Like [`FactReader::read_line`], for a caller that stops at a wrong line.
    pub fn try_read<S: Spec>(
        &mut self,
        id: NodeId,
        line: &ReportedFact,
        record: &mut Record<'_, S>,
    ) -> Result<Reading, String> {
        let definition = self.define(line)?;
        if let Some(definition) = definition {
            self.note_unused_parts(line, definition, record.remarks);
        }
        let has_group = definition.is_some_and(|(.., optional)| optional.contains(&"group"));
        self.group = if has_group { self.group_of(id, line)? } else { None };
        let (is_judged, old_role) =
            (definition.is_some_and(ReportedFact::is_judged), self.role_in(id, self.group));
        let node = &mut self.nodes[id.index()];
        let source = if line.is_logged { &mut node.of_log } else { &mut node.of_file };
        match &*line.name {
            "exact" => *source = Some(Accuracy::Exact),
            _ if is_judged && !line.is_logged => _ = source.get_or_insert(Accuracy::Durable),
            _ => {}
        }
        let limit =
            [node.of_file, node.of_log].into_iter().flatten().fold(self.accuracy_max, Ord::min);
        let waiting = self.replica(id).life.waiting.take_if(|_| is_judged);
        let mut facts = Vec::new();
        for line in waiting.iter().chain(definition.and(Some(line))) {
            facts.extend(self.translate(id, line, record)?);
        }
        if definition.is_none() {
            facts.push(self.custom_fact(line)?);
        }
        let replica = self.replica(id);
        let accuracy = if replica.life.has_gap { limit.min(Accuracy::Durable) } else { limit };
        if is_judged && replica.life.announced.replace(accuracy) != Some(accuracy) {
            let is_replaced = std::mem::take(&mut replica.is_replaced);
            facts.insert(0, Fact::Program { accuracy, is_replaced });
        }
        let mut reading = Reading::default();
        facts.into_iter().for_each(|fact| reading.add(self.group, fact));
        let new_role = self.role_in(id, self.group).filter(|role| Some(*role) != old_role);
        reading.of_groups.extend(self.group.zip(new_role.map(GroupReport::Role)));
        Ok(reading)
    }

    /// See [`ReportedFact::define`]. A name has one meaning in a run, or a misspelled field would leave a gap.
    fn define(&mut self, line: &ReportedFact) -> Result<Option<Definition>, String> {
        let (name, definition) = (&*line.name, line.definition());
        let is_mixed = match definition {
            Some((name, ..)) => self.known_facts.insert(name) && self.own_facts.contains(name),
            None => self.known_facts.contains(name),
        };
        match is_mixed {
            true => Err(format!("only some lines have the fields of the fact `{name}`")),
            false => Ok(definition),
        }
    }

    /// The replication group of a line. A resource is one.
    fn group_of(&mut self, id: NodeId, line: &ReportedFact) -> Result<GroupName, String> {
        let text = |key| Fields(&line.fields).optional(key, Fields::text);
        let has_resource = ["promised", "accepted", "owns", "released"].contains(&&*line.name);
        let resource = if has_resource { text("resource")? } else { None };
        let written = resource.or(text("group")?).map(str::trim);
        let Some(written) = written.filter(|name| !name.is_empty()) else {
            return Ok(self.nodes[id.index()].default_group);
        };
        if !self.groups.contains_key(written) {
            if written.len() > GROUP_LENGTH_MAX {
                return Err(format!("`group` has more than {GROUP_LENGTH_MAX} bytes"));
            } else if self.groups.len() == GROUPS_MAX {
                return Err(format!("a run has at most {GROUPS_MAX} groups"));
            }
            self.groups.insert(written.to_owned(), name_of(written));
        }
        Ok(Some(self.groups[written]))
    }

    /// Lets a pass name the fields that mean nothing, and a promise that the kind of time cannot use.
    fn note_unused_parts(
        &mut self,
        line: &ReportedFact,
        (name, required, optional): Definition,
        remarks: &mut Remarks,
    ) {
        if name == "exact" && self.accuracy_max < Accuracy::Exact {
            let sentence =
                "the clauses that need `exact`, since only virtual time orders all facts";
            self.leave_out(UNUSED_EXACT, sentence.to_owned(), remarks);
        }
        let is_known = |key: &str| required.iter().chain(optional).any(|it| is_key(key, it));
        for (key, _) in line.fields.iter().filter(|(key, _)| !is_known(key)) {
            let key = shorten(key);
            let sentence = format!("the field `{key}`, which the fact `{name}` does not have");
            self.leave_out(&format!("{name}.{key}"), sentence, remarks);
        }
    }

    fn leave_out(&mut self, name: &str, sentence: String, remarks: &mut Remarks) {
        if self.left_out.len() < NAMES_MAX && self.left_out.insert(name.to_owned()) {
            remarks.account.leave_out(Topic::Name, name, sentence);
        }
    }

    fn translate<S: Spec>(
        &mut self,
        id: NodeId,
        line: &ReportedFact,
        record: &mut Record<'_, S>,
    ) -> Result<Option<Fact>, String> {
        let fields = Fields(&line.fields);
        let index = || fields.index();
        Ok(match &*line.name {
            "name" => self.add_name(id, fields.text("name")?, record.remarks).map(|()| None)?,
            "exact" => None,
            "booted" => {
                let (applied, log_last) = (fields.number("applied")?, fields.number("last")?);
                self.replica(id).note_boot();
                Some(Fact::Booted { applied, log_last })
            }
            "candidate" | "term" | "elected" | "follows" => {
                self.translate_role(id, line, record.remarks)?
            }
            "granted" => {
                let term = fields.number("term")?;
                // A candidate may count its own vote before that is durable.
                let from =
                    self.node(id, fields.text("from")?, record.remarks).filter(|it| *it != id);
                let incarnation = |from: NodeId| self.nodes[from.index()].incarnation;
                from.map(|from| Fact::VoteGranted { from, term, incarnation: incarnation(from) })
            }
            "appended" | "leader-appended" => {
                let term = fields.number("term")?;
                let (index, entry) =
                    (index()?, Entry { term, ..self.entry(fields, record.history)? });
                let is_durable = line.name == "appended";
                Some(if is_durable {
                    Fact::Appended { index, entry }
                } else {
                    Fact::LeaderAppended { index, entry }
                })
            }
            "log-truncated" => Some(Fact::Truncated { last: fields.number("last")? }),
            "change-proposed" => Some(Fact::ChangeProposed { index: index()? }),
            "follower-matched" => {
                let index = fields.number("index")?;
                let follower = self.node(id, fields.text("follower")?, record.remarks);
                follower.map(|follower| Fact::Matched { follower, index })
            }
            "committed" => Some(Fact::Committed { index: fields.number("index")? }),
            "applied" => Some(Fact::Applied {
                index: index()?,
                entry: self.entry(fields, record.history)?,
                effective: fields.optional("effective", Fields::flag)?.unwrap_or(true),
            }),
            "quorums" => self.quorums(id, fields, record.remarks)?,
            "configured" => self.configuration(id, line, record.remarks)?,
            "snapshot" => {
                let Entry { term, digest, .. } = self.entry(fields, record.history)?;
                Some(Fact::Snapshot { index: fields.number("index")?, term, digest })
            }
            "sent" | "handled" => self.translate_message(id, &line.name, fields, record.remarks)?,
            "believes" => {
                let (generation, incarnation) =
                    (fields.number("generation")?, fields.number("incarnation")?);
                let standing = fields.status()?;
                let of = self.needed_node(id, fields.text("of")?, record.remarks);
                of.map(|of| {
                    Fact::Member(MemberFact::Believes { of, generation, standing, incarnation })
                })
            }
            "protocol" => {
                let own: Protocol = fields.text("name")?.parse()?;
                match *self.protocols.entry(self.group).or_insert(own) {
                    first if first == own => Some(Fact::Protocol(own)),
                    first => return Err(format!("an earlier line has declared `{first}`")),
                }
            }
            name => fields.slot_fact(name)?.or(fields.member_fact(name)?.map(Fact::Member)),
        })
    }

    fn translate_message(
        &mut self,
        id: NodeId,
        name: &str,
        fields: Fields<'_>,
        remarks: &mut Remarks,
    ) -> Result<Option<Fact>, String> {
        let (term, message) = (fields.number("term")?, fields.message()?);
        let is_sent = name == "sent";
        let other =
            self.needed_node(id, fields.text(if is_sent { "to" } else { "from" })?, remarks);
        Ok(other.map(|other| match is_sent {
            true => Fact::Sent { to: other, term, message },
            false => Fact::Handled { from: other, term, message },
        }))
    }

    fn translate_role(
        &mut self,
        id: NodeId,
        line: &ReportedFact,
        remarks: &mut Remarks,
    ) -> Result<Option<Fact>, String> {
        let (name, fields) = (&*line.name, Fields(&line.fields));
        let life = &self.replica(id).life;
        let term = match name {
            "candidate" | "term" => Some(fields.number("term")?),
            "elected" => fields.optional("term", Fields::number)?.or(life.term_of_election()),
            _ => fields.optional("term", Fields::number)?,
        };
        let is_newer = term.is_some_and(|term| term > life.term);
        let is_stale = term.is_some_and(|term| term < life.term);
        let old = life.leadership.unwrap_or_default();
        let leader = match name {
            _ if is_stale => old.leader,
            "elected" => Some(id),
            "follows" if fields.get("leader").is_none() && !is_newer => {
                old.leader.filter(|it| *it != id)
            }
            "follows" => {
                let leader = fields.node_name("leader", |it| self.by_own_name(id, it).is_some())?;
                match leader.and_then(|leader| self.node(id, leader, remarks)) {
                    // Some servers print that they follow themselves when they lead.
                    Some(leader) if leader == id => old.leader,
                    leader => leader,
                }
            }
            "term" if !is_newer => old.leader,
            _ => None,
        };
        let (highest_term, life) = (self.highest_term, &mut self.replica(id).life);
        // A candidate may only ask whether it could win that term.
        life.term = life.term.max(term.filter(|_| name != "candidate").unwrap_or(0));
        life.candidacy = match name {
            "candidate" => term,
            "term" if !is_newer => life.candidacy,
            _ => None,
        };
        let shown_term = match term {
            None if leader == Some(id) && old.leader != leader => highest_term + 1,
            Some(_) if leader == Some(id) => life.term,
            _ => life.term.max(old.term),
        };
        life.leadership = Some(Leadership { leader, term: shown_term });
        self.highest_term = self.highest_term.max(shown_term);
        self.has_leaders |= leader.is_some() && self.group.is_none();
        Ok(match (name, term) {
            ("candidate", Some(term)) => Some(Fact::BecameCandidate { term }),
            ("elected", Some(term)) => Some(Fact::Elected { term }),
            ("elected", None) => {
                let sentence = "elections without a `term`, which give only a role".to_owned();
                self.leave_out("elected without term", sentence, remarks);
                None
            }
            ("term", Some(term)) => {
                let fact = Some(Fact::Term { term, vote: self.vote(id, term, fields, remarks)? });
                let last = std::mem::replace(&mut self.replica(id).life.last_term, fact);
                // A log repeats the term with each change of the role.
                fact.filter(|_| fact != last)
            }
            _ => None,
        })
    }

    /// The vote of a node in a term. If the line does not say, that is the last one which the node has reported.
    fn vote(
        &mut self,
        id: NodeId,
        term: u64,
        fields: Fields<'_>,
        remarks: &mut Remarks,
    ) -> Result<Option<NodeId>, String> {
        let earlier = self.replica(id).vote.filter(|it| it.0 == term).map(|it| it.1);
        let vote = match fields.node_name("vote", |it| self.by_own_name(id, it).is_some())? {
            Some(name) => self.needed_node(id, name, remarks).or(earlier),
            None if fields.get("vote").is_some() => None,
            None => earlier,
        };
        self.replica(id).vote = vote.map(|vote| (term, vote));
        Ok(vote)
    }

    fn configuration(
        &mut self,
        id: NodeId,
        line: &ReportedFact,
        remarks: &mut Remarks,
    ) -> Result<Option<Fact>, String> {
        let fields = Fields(&line.fields);
        let index = fields.number("index")?;
        fields.get("voters").ok_or("`voters` is missing")?;
        let [voters, outgoing, learners] = ["voters", "outgoing", "learners"].map(|key| {
            let nodes = fields.list(key).into_iter().map(|name| self.node(id, name, remarks));
            nodes.collect::<Option<NodeSet>>()
        });
        let life = &mut self.replica(id).life;
        let (Some(voters), Some(outgoing), Some(learners)) = (voters, outgoing, learners) else {
            // The first node may start before the others have given their names.
            life.has_gap |= life.is_configured;
            life.waiting = (!life.is_configured).then(|| line.clone());
            return Ok(None);
        };
        (life.is_configured, life.waiting) = (true, None);
        Ok(Some(Fact::Configured { index, config: Config { voters, outgoing, learners } }))
    }

    fn quorums(
        &mut self,
        id: NodeId,
        fields: Fields<'_>,
        remarks: &mut Remarks,
    ) -> Result<Option<Fact>, String> {
        let names = fields.list("voters").into_iter();
        let Some(voters) = names.map(|name| self.needed_node(id, name, remarks)).collect() else {
            return Ok(None);
        };
        let usual = Quorums::majorities(voters);
        let size = |key: &str, usual: u32| {
            let size = fields.optional(key, Fields::number)?.unwrap_or(usual.into());
            let size = u32::try_from(size).ok().filter(|size| (1..=voters.len()).contains(size));
            size.ok_or_else(|| format!("`{key}` must be between 1 and the number of voters"))
        };
        let (elect, commit) = (size("elect", usual.elect)?, size("commit", usual.commit)?);
        Ok(Some(Fact::Quorums(Quorums { voters, elect, commit })))
    }

    fn entry<S: Spec>(
        &mut self,
        fields: Fields<'_>,
        history: &History<S>,
    ) -> Result<Entry, String> {
        let term = fields.optional("term", Fields::number)?.unwrap_or(Entry::UNKNOWN);
        let mut request = None;
        if let Some(text) = fields.optional("request", Fields::text)? {
            let (key, now) = (
                (self.group, fields.number("index")?, text.to_owned()),
                self.request(text, history),
            );
            request = *self.entries.entry(key).or_insert(now);
        }
        Ok(Entry { term, digest: fields.digest("digest"), request })
    }

    /// The only operation with this text.
    fn request<S: Spec>(&mut self, text: &str, history: &History<S>) -> Option<RequestId> {
        for (index, operation) in history.operations.iter().enumerate().skip(self.operations) {
            let entry = self.requests.entry(operation.op.to_string());
            entry.and_modify(|known| *known = None).or_insert(Some(index));
        }
        self.operations = history.operations.len();
        // A padded value begins with its number.
        let unpadded = || self.requests.get(text.split(':').next()?.trim());
        let index = (*self.requests.get(text.trim()).or_else(unpadded)?)?;
        Some(history.operations[index].request)
    }

    fn custom_fact(&mut self, line: &ReportedFact) -> Result<Fact, String> {
        let values = Fields(&line.fields).first_numbers();
        Ok(Fact::Custom { name: self.own_fact(&line.name)?, values })
    }

    fn own_fact(&mut self, name: &str) -> Result<&'static str, String> {
        if let Some(known) = self.own_facts.get(name) {
            return Ok(known);
        }
        let is_foreign = |c: char| c.is_whitespace() || c.is_control();
        if name.is_empty() || name.len() > NAME_LENGTH_MAX || name.contains(is_foreign) {
            return Err(format!("its name must be one word of at most {NAME_LENGTH_MAX} bytes"));
        }
        if self.own_facts.len() == NAMES_MAX {
            return Err(format!("a run has at most {NAMES_MAX} different names of facts"));
        }
        let name = intern(name);
        self.own_facts.insert(name);
        Ok(name)
    }

    fn add_name(&mut self, id: NodeId, name: &str, remarks: &mut Remarks) -> Result<(), String> {
        let owner =
            *self.own_names.entry(self.group).or_default().entry(name.to_owned()).or_insert(id);
        if owner != id {
            return Err(format!("{owner} has the same name"));
        }
        if self.unknown_names.remove(name) {
            remarks.account.add(Topic::Name, &shorten(name), &Counts::once(true));
        }
        Ok(())
    }

    /// The names that count in the current line. Those of its own group come first.
    fn name_tables(&self, reporter: NodeId) -> impl Iterator<Item = &BTreeMap<String, NodeId>> {
        let groups = [self.group, self.nodes[reporter.index()].default_group, None];
        groups.into_iter().filter_map(|group| self.own_names.get(&group))
    }

    fn by_own_name(&self, reporter: NodeId, name: &str) -> Option<NodeId> {
        self.name_tables(reporter).find_map(|names| names.get(name)).copied()
    }

    /// The node that `reporter` calls by this name. A number counts within the reporter's role, unless nodes have names
    /// of their own: those may be other numbers.
    fn node(&mut self, reporter: NodeId, name: &str, remarks: &mut Remarks) -> Option<NodeId> {
        let ids = || (0..self.nodes.len()).map(NodeId::from_index);
        let by_alias = |name: &str| {
            ids().find(|id| self.nodes[id.index()].aliases.iter().any(|it| it == name))
        };
        let by_number = || {
            let number: usize =
                name.parse().ok().filter(|_| self.name_tables(reporter).next().is_none())?;
            let role = &self.nodes[reporter.index()].role;
            ids().filter(|id| self.nodes[id.index()].role == *role).nth(number.checked_sub(1)?)
        };
        let found = self
            .by_own_name(reporter, name)
            .or_else(|| by_alias(name))
            .or_else(|| by_alias(name.rsplit_once(':')?.0))
            .or_else(by_number);
        if found.is_none()
            && self.unknown_names.len() < NAMES_MAX
            && self.unknown_names.insert(name.to_owned())
        {
            remarks.account.add(Topic::Name, &shorten(name), &Counts::once(false));
        }
        found
    }

    /// Like [`FactReader::node`], for a fact whose absence would prove something.
    fn needed_node(
        &mut self,
        reporter: NodeId,
        name: &str,
        remarks: &mut Remarks,
    ) -> Option<NodeId> {
        let found = self.node(reporter, name, remarks);
        if found.is_none() {
            self.replica(reporter).life.has_gap = true;
            self.leave_out_name(name, remarks);
        }
        found
    }

    fn leave_out_name(&mut self, name: &str, remarks: &mut Remarks) {
        let name = shorten(name);
        let sentence = format!("facts that name `{name}` while no node has that name");
        self.leave_out(&format!("use of {name}"), sentence, remarks);
    }

    /// Notes each name that no node has given itself. Call it after the last line.
    pub fn leave_out_unknown_names(&mut self, remarks: &mut Remarks) {
        for name in std::mem::take(&mut self.unknown_names) {
            self.leave_out_name(&name, remarks);
        }
    }
}

/// A fact in a few words, such as `token owner=2 token=17`.
#[must_use]
pub fn describe_fact(fact: &ReportedFact) -> String {
    let field = |(key, value): &(String, Field)| match value {
        Field::Null => format!(" {key}=null"),
        Field::Text(text) => format!(" {key}={text}"),
        Field::List(items) => format!(" {key}=[{}]", items.join(",")),
    };
    shorten(&(fact.name.clone() + &fact.fields.iter().map(field).collect::<String>()))
}
