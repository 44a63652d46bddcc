//! The claim that a system serves while some of its nodes are away, and its text.

use crate::schedule::{excerpt, is_role, parse_duration, unknown_word};
use schism_history::error::Error;
use schism_history::internal::text::DurationText;
use schism_history::time::micros;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// The claim that writes succeed within a time while some nodes are away. By default, these nodes are down,
/// paused or fully cut off, and all others are healthy and connected.
///
/// ```
/// use schism::availability::{Adversity, Availability};
/// use std::time::Duration;
///
/// let claim = Availability::majority_within(Duration::from_secs(10)).despite(Adversity::HungDisks);
/// assert_eq!("majority within 10s despite hung-disks".parse(), Ok(claim));
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Availability {
    /// The nodes that may be away. Without a role, they are taken from all members.
    #[doc(hidden)]
    pub away: Vec<(Amount, Option<String>)>,
    #[doc(hidden)]
    pub within: Duration,
    /// Sorted.
    #[doc(hidden)]
    pub adversities: Vec<Adversity>,
    /// Sorted.
    #[doc(hidden)]
    pub guarantees: Vec<Guarantee>,
}

/// A number of nodes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Amount {
    Minority,
    Count(usize),
    All,
}

impl Amount {
    pub fn of(self, nodes: usize) -> usize {
        match self {
            Amount::Minority => nodes.saturating_sub(1) / 2,
            Amount::Count(count) => count.min(nodes),
            Amount::All => nodes,
        }
    }
}

/// A partial failure that a system can tolerate while it stays available.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Adversity {
    /// A node is cut off from only some of the others.
    PartialCuts,
    /// A link works in one direction only.
    OneWayCuts,
    /// A node runs, but its syncs take at least the claimed time.
    HungDisks,
    /// A node that was cut off returns, and the leader stays.
    Returns,
}

impl Adversity {
    const ALL: [Adversity; 4] =
        [Adversity::PartialCuts, Adversity::OneWayCuts, Adversity::HungDisks, Adversity::Returns];

    /// Its word in a claim.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Adversity::PartialCuts => "partial-cuts",
            Adversity::OneWayCuts => "one-way-cuts",
            Adversity::HungDisks => "hung-disks",
            Adversity::Returns => "returns",
        }
    }
}

#[doc(hidden)]
impl Adversity {
    pub fn check(self) -> String {
        format!("despite {}", self.word())
    }
}

/// A further condition that a system can claim to meet within the time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Guarantee {
    /// Each healthy node takes writes, as in systems whose followers pass them on.
    EachNode,
    /// A leader that is cut off steps down.
    OneLeader,
    /// The healthy nodes know the same members, and at least as many as they are.
    SameMembers,
    /// They also have dropped the nodes that are away.
    LiveMembers,
}

impl Guarantee {
    const ALL: [Guarantee; 4] =
        [Guarantee::EachNode, Guarantee::OneLeader, Guarantee::SameMembers, Guarantee::LiveMembers];

    /// Its word in a claim.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Guarantee::EachNode => "each-node",
            Guarantee::OneLeader => "one-leader",
            Guarantee::SameMembers => "same-members",
            Guarantee::LiveMembers => "live-members",
        }
    }
}

#[doc(hidden)]
impl Guarantee {
    pub fn check(self) -> String {
        format!("with {}", self.word())
    }
}

/// The name of the property, and of the step that checks it.
pub const AVAILABLE: &str = "available";
/// A run lasts at most a day, and may have to wait for this time several times.
const WITHIN_MAX: Duration = Duration::from_secs(3_600);

impl Availability {
    /// Any majority of the members takes writes within this time. The time is at least 1 ms, and at most an hour.
    #[must_use]
    pub fn majority_within(time: Duration) -> Availability {
        let within =
            Duration::from_micros(micros(time.clamp(Duration::from_millis(1), WITHIN_MAX)));
        Availability {
            away: vec![(Amount::Minority, None)],
            within,
            adversities: vec![],
            guarantees: vec![],
        }
    }

    /// Claims the same for another way of being away.
    #[must_use]
    pub fn despite(mut self, adversity: Adversity) -> Availability {
        if let Err(position) = self.adversities.binary_search(&adversity) {
            self.adversities.insert(position, adversity);
        }
        self
    }

    /// Claims a further condition.
    #[must_use]
    pub fn with(mut self, guarantee: Guarantee) -> Availability {
        if let Err(position) = self.guarantees.binary_search(&guarantee) {
            self.guarantees.insert(position, guarantee);
        }
        self
    }
}

#[doc(hidden)]
impl Availability {
    pub fn roles(&self) -> impl Iterator<Item = &str> {
        self.away.iter().filter_map(|(_, role)| role.as_deref())
    }

    /// Whether the claim lets all nodes of a cluster without roles be away.
    pub fn leaves_none_of(&self, nodes: u32) -> bool {
        matches!(self.away[..], [(Amount::Count(count), None)] if count >= nodes as usize)
    }

    pub fn bears(&self, adversity: Adversity) -> bool {
        self.adversities.contains(&adversity)
    }

    pub const WITH_A_NODE_AWAY: &str = "with a node away";

    /// The parts of the claim that a search should put to the test, in words that follow `available`.
    pub fn checks(&self) -> impl Iterator<Item = String> {
        let named = self
            .adversities
            .iter()
            .map(|it| it.check())
            .chain(self.guarantees.iter().map(|it| it.check()));
        named.chain([Availability::WITH_A_NODE_AWAY.to_owned()])
    }
}

impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.away == [(Amount::Minority, None)] {
            f.write_str("majority")?;
        } else {
            for (position, (amount, role)) in self.away.iter().enumerate() {
                f.write_str(if position == 0 { "without " } else { " and " })?;
                match amount {
                    Amount::Minority => f.write_str("a minority")?,
                    Amount::Count(count) => write!(f, "{count}")?,
                    Amount::All => f.write_str("all")?,
                }
                role.iter().try_for_each(|role| write!(f, " of {role}"))?;
            }
        }
        write!(f, " within {}", DurationText(micros(self.within)))?;
        f.write_str(if self.adversities.is_empty() { "" } else { " despite" })?;
        self.adversities.iter().try_for_each(|it| write!(f, " {}", it.word()))?;
        f.write_str(if self.guarantees.is_empty() { "" } else { " with" })?;
        self.guarantees.iter().try_for_each(|it| write!(f, " {}", it.word()))
    }
}

impl FromStr for Availability {
    type Err = Error;

    /// Parses a text such as `majority within 10s despite partial-cuts with same-members`, or
    /// `without 1 of app and a minority of db within 30s`.
    fn from_str(text: &str) -> Result<Availability, Error> {
        parse(&text.to_ascii_lowercase()).map_err(Error::new)
    }
}

/// Splits words at the first of some keywords, with which the second part then begins.
fn split_before<'a, 'w>(words: &'a [&'w str], keywords: &[&str]) -> (&'a [&'w str], &'a [&'w str]) {
    words.split_at(words.iter().position(|word| keywords.contains(word)).unwrap_or(words.len()))
}

fn parse(text: &str) -> Result<Availability, String> {
    let words = text.split(|c: char| c == ',' || c.is_whitespace());
    let words: Vec<&str> = words.filter(|word| !["", "and"].contains(word)).collect();
    let (who, rest) = split_before(&words, &["within"]);
    let (time, rest) = split_before(rest, &["despite", "with"]);
    let expected =
        || format!("expected a claim such as `majority within 10s`, found `{}`", excerpt(text));
    let ["within", time @ ..] = time else { return Err(expected()) };
    let within = parse_duration(&time.join(" "))?;
    let mut claim = Availability::majority_within(within);
    if claim.within != within {
        return Err("the time must be at least 1 ms, and at most an hour".to_owned());
    }
    match who {
        ["majority"] | ["a" | "any", "majority"] => {}
        ["without", away @ ..] if !away.is_empty() => claim.away = parse_away(away)?,
        _ => return Err(expected()),
    }
    if let [.., last @ ("despite" | "with")] = rest {
        return Err(format!("expected a word after `{last}`"));
    }
    for word in rest.iter().filter(|word| !["despite", "with"].contains(word)) {
        if let Some(adversity) = Adversity::ALL.into_iter().find(|it| it.word() == *word) {
            claim = claim.despite(adversity);
        } else if let Some(guarantee) = Guarantee::ALL.into_iter().find(|it| it.word() == *word) {
            claim = claim.with(guarantee);
        } else {
            let known =
                [&Adversity::ALL.map(Adversity::word)[..], &Guarantee::ALL.map(Guarantee::word)];
            return Err(unknown_word("word", word, &known.concat()));
        }
    }
    Ok(claim)
}

/// Parses the `1 of app a minority of db` after `without`.
fn parse_away(mut words: &[&str]) -> Result<Vec<(Amount, Option<String>)>, String> {
    let mut away: Vec<(Amount, Option<String>)> = Vec::new();
    while let ["a", first @ "minority", rest @ ..] | [first, rest @ ..] = words {
        let amount = match (*first, first.parse()) {
            ("minority", _) => Amount::Minority,
            ("all", _) => Amount::All,
            (_, Ok(count @ 1..)) => Amount::Count(count),
            _ => {
                let found = excerpt(first);
                return Err(format!(
                    "expected `1 of ROLE`, `a minority of ROLE` or `all of ROLE`, found `{found}`"
                ));
            }
        };
        let role = match rest {
            ["of", role, rest @ ..] if is_role(role) => {
                words = rest;
                Some((*role).to_owned())
            }
            [] if away.is_empty() && amount != Amount::All => return Ok(vec![(amount, None)]),
            _ => return Err(format!("expected `of` and a role after `{}`", excerpt(first))),
        };
        if away.iter().any(|(_, other)| *other == role) {
            return Err(format!("`{}` appears twice", role.unwrap_or_default()));
        }
        away.push((amount, role));
    }
    Ok(away)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_is_read_as_people_type_it_and_written_in_one_form() {
        for (typed, written) in [
            ("A majority within 10 s", "majority within 10s"),
            ("without 2 within 1 min", "without 2 within 60s"),
            (
                "majority within 2s, despite returns, partial-cuts and hung-disks with live-members",
                "majority within 2s despite partial-cuts hung-disks returns with live-members",
            ),
            (
                "without 1 of app, minority of db and all of cache within 30s",
                "without 1 of app and a minority of db and all of cache within 30s",
            ),
        ] {
            let claim: Availability = typed.parse().expect(typed);
            assert_eq!(claim.to_string(), written);
            assert_eq!(written.parse(), Ok(claim));
        }
    }

    #[test]
    fn an_error_names_the_word_that_is_wrong() {
        for (text, error) in [
            ("10s", "expected a claim such as `majority within 10s`, found `10s`"),
            (
                "most within 1s",
                "expected a claim such as `majority within 10s`, found `most within 1s`",
            ),
            ("majority within 0s", "the time must be at least 1 ms, and at most an hour"),
            ("majority within 1s despite", "expected a word after `despite`"),
            (
                "majority within 1s despite hung-disk",
                "unknown word `hung-disk`: did you mean `hung-disks`?",
            ),
            ("without all within 1s", "expected `of` and a role after `all`"),
            ("without 1 of db and 2 of db within 1s", "`db` appears twice"),
        ] {
            assert_eq!(text.parse::<Availability>(), Err(Error::new(error)));
        }
    }
}
