//! The keys `[facts]` and `[membership]`: patterns that find facts in the output of an unchanged program, and the limits
//! by which the facts of members are judged.

use super::errors::KeyErrors;
use super::{NodeSpec, RoleKeys, SystemKeys, Topology, invalid};
use regex::Regex;
use schism_core::schedule::{nearest_word, parse_duration};
use schism_linux_types::without_colours;
use schism_properties::judge::membership::{Membership, MembershipBounds};
use schism_recording::behaviour::{Entry, Topic};
use schism_recording::fact_reader::json::fact_of_object;
use schism_recording::trace::Remarks;
use schism_reference::fact::ReportedFact;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// The value of `leads` for a program that reports its role to `$SCHISM_FACTS`.
pub(super) const LEADS_BY_FACTS: &str = "facts";
const GROUP_CAPTURE: &str = "<group>";

/// The patterns of one role and version.
#[derive(Clone, Default)]
pub struct FactPatterns {
    /// Each with the name of its fact, in the order in which the facts of one line are reported.
    texts: Vec<(String, String)>,
    /// The process of the operator reads the target file too, and never needs these.
    compiled: Arc<OnceLock<Vec<Regex>>>,
}

/// The sources of facts that the nodes have used in a run. Patterns have their names in the account.
#[derive(Clone, Default)]
pub struct MatchedPatterns {
    matched: BTreeSet<String>,
    /// The patterns of which a match was dropped; see [`cuts_number`].
    cut: BTreeSet<String>,
    /// Whether a node has opened `$SCHISM_FACTS`.
    pub has_opened_file: bool,
}

impl std::fmt::Debug for FactPatterns {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.texts.fmt(f)
    }
}

/// Compiles each text only once. Every start of the command reads all built-in systems, which share most patterns.
fn compile(text: &str) -> Result<Regex, regex::Error> {
    static COMPILED: Mutex<BTreeMap<String, Regex>> = Mutex::new(BTreeMap::new());
    let mut compiled = COMPILED.lock().unwrap_or_else(PoisonError::into_inner);
    if !compiled.contains_key(text) {
        compiled.insert(text.to_owned(), Regex::new(text)?);
    }
    Ok(compiled[text].clone())
}

fn group_names(pattern: &Regex) -> Vec<&str> {
    pattern.capture_names().flatten().collect()
}

/// Checks an entry of `[facts]`. Returns the name of its fact, and its patterns as an array.
pub(super) fn read_entry(
    written: &str,
    value: toml::Value,
) -> Result<(String, toml::Value), String> {
    let usual = written.trim().to_lowercase().replace('_', "-");
    let first = value.as_array().map_or(Some(&value), |patterns| patterns.first());
    let known = match first.and_then(toml::Value::as_str).and_then(|text| compile(text).ok()) {
        Some(pattern) => ReportedFact::define(&usual, group_names(&pattern), true),
        None => ReportedFact::known().find(|(name, ..)| *name == usual),
    };
    let name = known.map_or(written, |(name, ..)| name);
    if name.is_empty() || name.contains(|c: char| c.is_whitespace() || c == '.') {
        return Err("the name of a fact is one word".to_owned());
    }
    let patterns = match value {
        toml::Value::Array(patterns) => patterns,
        toml::Value::Boolean(false) => Vec::new(),
        pattern => vec![pattern],
    };
    for pattern in &patterns {
        let text = pattern.as_str().ok_or("expected a pattern in quotes, or an array of them")?;
        let pattern = compile(text).map_err(|error| error.to_string())?;
        if pattern.is_match("") || text.contains('\n') {
            return Err(format!(
                "a pattern must match a part of one line, unlike `{}`",
                text.escape_debug()
            ));
        }
        let groups = group_names(&pattern);
        let Some((_, required, optional)) = known else { continue };
        let fields = [required, optional].concat();
        if let Some(group) = groups.iter().find(|group| !fields.contains(group)) {
            let near = nearest_word(group, &fields).map(|near| format!("; did you mean `{near}`?"));
            return Err(format!("this fact has no field `{group}`{}", near.unwrap_or_default()));
        }
        if let Some(field) = required.iter().find(|field| !groups.contains(field)) {
            return Err(format!("`{text}` needs the group (?<{field}>...)"));
        }
    }
    Ok((name.to_owned(), patterns.into()))
}

impl FactPatterns {
    pub(super) fn new(table: &BTreeMap<String, Vec<String>>) -> FactPatterns {
        let of_fact = |(name, patterns): (&String, &Vec<String>)| {
            patterns.iter().map(|pattern| (name.clone(), pattern.clone())).collect::<Vec<_>>()
        };
        let mut texts: Vec<(String, String)> = table.iter().flat_map(of_fact).collect();
        texts.sort_by_key(|(name, _)| {
            ReportedFact::known().position(|it| it.0 == name).unwrap_or(usize::MAX)
        });
        FactPatterns { texts, compiled: Arc::default() }
    }

    pub const fn is_empty(&self) -> bool {
        self.texts.is_empty()
    }

    /// Whether the reference model gets facts from them.
    pub fn are_judged(&self) -> bool {
        self.texts.iter().any(|(name, text)| {
            let pattern = compile(text).expect("`read_entry` has compiled it");
            ReportedFact::define(name, group_names(&pattern), true)
                .is_some_and(ReportedFact::is_judged)
        })
    }

    /// Whether a pattern for `elected` captures the name of a replication group.
    pub fn elect_in_groups(&self) -> bool {
        self.has("elected", GROUP_CAPTURE)
    }

    fn has(&self, fact: &str, part: &str) -> bool {
        self.texts.iter().any(|(name, pattern)| name == fact && pattern.contains(part))
    }

    /// The facts in a line. Of the patterns for one fact, only the first that matches counts.
    pub fn find(&self, line: &str, matched: &mut MatchedPatterns) -> Vec<ReportedFact> {
        let mut facts: Vec<ReportedFact> = Vec::new();
        if self.is_empty() {
            return facts;
        }
        let of_text =
            |(_, text): &(String, String)| compile(text).expect("`read_entry` has compiled it");
        let patterns = self.compiled.get_or_init(|| self.texts.iter().map(of_text).collect());
        let line = without_colours(line);
        for (text, pattern) in self.texts.iter().zip(patterns) {
            let Some(groups) = pattern.captures(&line) else { continue };
            let (start, rest) = line.split_at(groups.get(0).map_or(0, |whole| whole.end()));
            if cuts_number(start, rest) {
                matched.cut.insert(label(text));
                continue;
            }
            matched.matched.insert(label(text));
            if facts.last().is_some_and(|fact| fact.name == text.0) {
                continue;
            }
            let member =
                |name: &str| Some((name.to_owned(), to_value(groups.name(name)?.as_str())));
            let mut members = vec![("fact".to_owned(), Value::from(&*text.0))];
            members.extend(pattern.capture_names().flatten().filter_map(member));
            let json =
                members.iter().map(|(key, value)| format!("{}:{value}", Value::from(&**key)));
            let json = format!("{{{}}}", json.collect::<Vec<String>>().join(","));
            facts.extend(fact_of_object(members, json, true));
        }
        facts
    }
}

/// Whether a match may end within a number, because another write has come between its digits. A unit, as in `15ms`,
/// is one short word, or the last one of its line.
fn cuts_number(start: &str, rest: &str) -> bool {
    const SHORT_UNIT_MAX: usize = 3;
    let word = rest.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
    let is_unit = word.chars().all(char::is_alphabetic)
        && (word.len() <= SHORT_UNIT_MAX || word == rest.trim_end());
    start.ends_with(|c: char| c.is_ascii_digit())
        && rest.starts_with(char::is_alphabetic)
        && !is_unit
}

fn label((name, pattern): &(String, String)) -> String {
    format!("{name} = '{pattern}'")
}

/// A group becomes a number if that is printed in the same way.
fn to_value(text: &str) -> Value {
    let number = text.parse::<u64>().ok().filter(|number| number.to_string() == text);
    number.map_or_else(|| text.into(), Value::from)
}

/// The limits of a group, whether each member detects failures alone, and whether members return under their names.
#[derive(Clone, Copy, Debug)]
pub struct MembershipClaim(MembershipBounds, bool, bool, u32);

impl MembershipClaim {
    pub fn property(self) -> Membership {
        let MembershipClaim(bounds, detects_locally, keeps_names, helpers) = self;
        let property = Membership::within(bounds).with_indirect_probes(helpers);
        let property = if detects_locally { property.with_local_detection() } else { property };
        if keeps_names { property.with_returning_members() } else { property }
    }
}

impl SystemKeys {
    pub(super) fn membership(&self) -> Result<Option<MembershipClaim>, KeyErrors> {
        let Some(keys) = &self.membership else { return Ok(None) };
        let time = |key: &str, text: &str| match parse_duration(text) {
            Ok(time) if !time.is_zero() => Ok(time),
            Ok(_) => Err(invalid(key, "expected a time above zero")),
            Err(error) => Err(invalid(key, error)),
        };
        let bounds = MembershipBounds {
            period: time("membership.period", &keys.period)?,
            suspicion: time("membership.suspicion", &keys.suspicion)?,
            spread_time: time("membership.spread", &keys.spread)?,
            fanout: keys.fanout.unwrap_or(1).min(super::NODES_MAX),
            max_messages: keys.max_messages.unwrap_or(u64::MAX),
        };
        let helpers = keys.indirect_probes.unwrap_or(0);
        Ok(Some(MembershipClaim(bounds, keys.local_detection, keys.returning_members, helpers)))
    }
}

impl RoleKeys {
    pub(super) fn leads_by_facts(&self) -> bool {
        self.leads.as_deref().is_some_and(|leads| leads.trim().eq_ignore_ascii_case(LEADS_BY_FACTS))
    }

    /// Whether facts say which node leads the group of its role.
    pub(super) fn has_role_facts(&self) -> bool {
        let mut patterns = self.facts.get("elected").into_iter().flatten();
        self.promote.is_none()
            && (self.leads_by_facts() || patterns.any(|it| !it.contains(GROUP_CAPTURE)))
    }
}

impl NodeSpec {
    /// Why a cluster that has formed may show no leader.
    pub const fn missing_leader(&self) -> &'static str {
        match self.has_role_facts {
            true => {
                "none reports the fact `elected` (if facts name their groups, name one in the key `group`)"
            }
            false => "none reports that it `leads`",
        }
    }

    /// Whether facts may say which leader a node follows.
    pub fn has_follower_facts(&self) -> bool {
        self.source.keys.leads_by_facts() || self.facts.has("follows", "<leader>")
    }
}

impl Topology {
    /// Adds each source of facts to the account of a run.
    pub fn count_patterns(&self, matched: &MatchedPatterns, remarks: &mut Remarks) {
        let (account, has_facts) = (&mut remarks.account, !remarks.fact_lines.is_empty());
        if matched.has_opened_file {
            let text =
                "facts: a node opened `$SCHISM_FACTS`, but none arrived; flush after each one";
            account.count_detection("wrong facts", has_facts, text);
        }
        for name in &matched.cut {
            let text = format!("lines in which {name} ends between a digit and a letter");
            account.leave_out(Topic::Pattern, &format!("cut {name}"), text);
        }
        let all: BTreeSet<String> =
            self.specs().flat_map(|part| &part.facts.texts).map(label).collect();
        if self.source.has_dropped_patterns {
            let sentence = "the patterns of the file in `extends`, since this one starts or asks its nodes in its \
                            own way; say `facts = true` or `facts = false`";
            account.leave_out(Topic::Pattern, "inherited", sentence.to_owned());
        }
        if !all.is_empty() || self.claims.membership.is_some() {
            account.expect_facts(has_facts || !matched.matched.is_empty());
        }
        for name in all {
            account.add(Topic::Pattern, &name, &Entry::once(matched.matched.contains(&name)));
        }
    }
}
