//! Parses and writes the schedule steps `expect` and `load`, such as `expect all follow one
//! leader`.

use super::lexer::{Line, Result};
use super::parse_step::{client, duration, percent, target};
use super::write::duration_text;
use crate::expectation::{Expectation, ExpectationWindow, ExpectedCondition, GaugeRange, Load};
use crate::fault::Target;
use schism_history::time::micros;
use std::fmt;

/// The verbs of expectations about nodes, in the plural form.
const VERBS: [&str; 4] = ["see", "follow", "take", "catch"];

/// The words that can follow the name of a gauge and its nodes.
const RANGES: [&str; 4] = ["is", "below", "above", "back"];

/// Words with a meaning of their own in expectations, so a role with such a name cannot be used
/// there.
const RESERVED: [&str; 4] = ["all", "each", "no", "among"];

/// Parses the words after `load`: `c0 -> leader every 100ms for 10s`.
pub(crate) fn load(line: &mut Line) -> Result<Load> {
    let client = client(line)?.ok_or_else(|| line.expected("a client such as c0"))?;
    line.expect(&["->"])?;
    let to = target(line)?;
    line.expect(&["every"])?;
    let every = duration(line)?;
    if micros(every) == 0 {
        return Err(line.error("a load needs at least 1us between its requests"));
    }
    line.expect(&["for"])?;
    let lasts = duration(line)?;
    if micros(lasts) / micros(every) >= Load::REQUESTS_MAX {
        return Err(line.error(format!("a load has at most {} requests", Load::REQUESTS_MAX)));
    }
    Ok(Load { client, to, every, lasts })
}

/// Parses the words after `expect`.
pub(super) fn expectation(line: &mut Line) -> Result<Expectation> {
    let condition = condition(line)?;
    let window = match line.peek() {
        "within" => {
            line.take("within");
            let span = duration(line)?;
            if line.take_if("or") {
                line.expect(&["abort"])?;
                ExpectationWindow::WithinOrAbort(span)
            } else {
                ExpectationWindow::Within(span)
            }
        }
        "for" => {
            line.take("for");
            ExpectationWindow::For(duration(line)?)
        }
        _ => ExpectationWindow::Now,
    };
    Ok(Expectation { condition, window })
}

fn condition(line: &mut Line) -> Result<ExpectedCondition> {
    let words: Vec<&str> = line.rest().split_whitespace().take(3).collect();
    match words[..] {
        ["a", "new", "leader"] => {
            line.expect(&["a", "new", "leader"])?;
            return Ok(ExpectedCondition::NewLeader);
        }
        ["the", "leader", "steps"] => {
            line.expect(&["the", "leader", "steps", "down"])?;
            return Ok(ExpectedCondition::LeaderStepsDown);
        }
        ["the", "baseline", ..] => {
            line.expect(&["the", "baseline"])?;
            return Ok(ExpectedCondition::Baseline);
        }
        [word @ ("a" | "no"), "leader", ..] => {
            line.expect(&[word, "leader"])?;
            let nodes = if line.take_if("among") { nodes_or_all(line)? } else { Vec::new() };
            return Ok(ExpectedCondition::Leads { nodes, expected: word == "a" });
        }
        [share, "of", "writes"] if share.ends_with('%') => {
            let percent = percent(line, 100)?;
            line.expect(&["of", "writes"])?;
            return Ok(ExpectedCondition::WriteShare { percent });
        }
        [_, word, ..] if word == "of" || RANGES.contains(&word) => return gauge(line),
        _ => {}
    }
    let nodes = nodes_or_all(line)?;
    let verb = line.peek();
    let Some(known) = VERBS.into_iter().find(|known| verb == *known || is_singular(verb, known))
    else {
        if RANGES.contains(&verb) {
            return Err(line.error("expected `of` after a gauge, as in `queue of n2 below 100`"));
        }
        return Err(line.unknown("expectation", &VERBS));
    };
    line.take(verb);
    Ok(match known {
        "see" if line.take_if("each") => {
            line.expect(&["other"])?;
            ExpectedCondition::SeeMembers { nodes, members: Vec::new() }
        }
        "see" => ExpectedCondition::SeeMembers { nodes, members: target_list(line)? },
        "follow" if line.take_if("nobody") => ExpectedCondition::NoLeader { nodes },
        "follow" => {
            line.expect(&["one", "leader"])?;
            ExpectedCondition::OneLeader { nodes }
        }
        "take" => {
            let expected = !line.take_if("no");
            line.expect(&["writes"])?;
            ExpectedCondition::Writes { nodes, expected }
        }
        _ => {
            line.expect(&["up"])?;
            ExpectedCondition::CatchUp { nodes }
        }
    })
}

/// Parses `queue of n2 below 100`.
fn gauge(line: &mut Line) -> Result<ExpectedCondition> {
    let name = line.peek_plain().to_owned();
    line.take(&name);
    let nodes = if line.take_if("of") { target_list(line)? } else { Vec::new() };
    let word = line.peek();
    if !RANGES.contains(&word) {
        return Err(line.unknown("range of a gauge", &RANGES));
    }
    line.take(word);
    let mut number = || line.number("a number such as 3", u64::MAX);
    let expected = match word {
        "is" => GaugeRange::Is(number()?),
        "below" => GaugeRange::Below(number()?),
        "above" => GaugeRange::Above(number()?),
        _ => GaugeRange::Back,
    };
    Ok(ExpectedCondition::Gauge { name, nodes, expected })
}

/// Whether `word` is the singular form of `verb`: `sees` for `see`, `catches` for `catch`.
fn is_singular(word: &str, verb: &str) -> bool {
    word.strip_prefix(verb).is_some_and(|rest| matches!(rest, "s" | "es"))
}

/// Parses `all`, which gives an empty list, or a list of names.
fn nodes_or_all(line: &mut Line) -> Result<Vec<Target>> {
    if line.take_if("all") { Ok(Vec::new()) } else { target_list(line) }
}

/// Parses one or more names, up to a word that ends the list.
fn target_list(line: &mut Line) -> Result<Vec<Target>> {
    let mut targets = Vec::new();
    while targets.is_empty() || !ends_list(line.peek()) {
        let target = target(line)?;
        if let Target::Role(word) = &target
            && (ends_list(word) || RESERVED.contains(&word.as_str()))
        {
            return Err(line.error(format!("`{word}` cannot name a role in an expectation")));
        }
        targets.push(target);
    }
    Ok(targets)
}

/// Whether a word ends a list of names. Such a word cannot be a role's name here.
fn ends_list(word: &str) -> bool {
    let verb = |verb: &&str| word == *verb || is_singular(word, verb);
    word.is_empty()
        || matches!(word, "within" | "for")
        || RANGES.contains(&word)
        || VERBS.iter().any(verb)
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Load { client, to, every, lasts } = self;
        let (every, lasts) = (duration_text(*every), duration_text(*lasts));
        write!(f, "load {client} -> {to} every {every} for {lasts}")
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.condition)?;
        match self.window {
            ExpectationWindow::Now => Ok(()),
            ExpectationWindow::Within(span) => write!(f, " within {}", duration_text(span)),
            ExpectationWindow::WithinOrAbort(span) => {
                write!(f, " within {} or abort", duration_text(span))
            }
            ExpectationWindow::For(span) => write!(f, " for {}", duration_text(span)),
        }
    }
}

impl fmt::Display for ExpectedCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExpectedCondition::SeeMembers { nodes, members } if members.is_empty() => {
                write!(f, "{} each other", SubjectVerb(nodes, "see", "s"))
            }
            ExpectedCondition::SeeMembers { nodes, members } => {
                write!(f, "{}{}", SubjectVerb(nodes, "see", "s"), Names(members))
            }
            ExpectedCondition::OneLeader { nodes } => {
                write!(f, "{} one leader", SubjectVerb(nodes, "follow", "s"))
            }
            ExpectedCondition::NoLeader { nodes } => {
                write!(f, "{} nobody", SubjectVerb(nodes, "follow", "s"))
            }
            ExpectedCondition::Leads { nodes, expected } => {
                f.write_str(if *expected { "a leader" } else { "no leader" })?;
                if nodes.is_empty() { Ok(()) } else { write!(f, " among{}", Names(nodes)) }
            }
            ExpectedCondition::NewLeader => f.write_str("a new leader"),
            ExpectedCondition::LeaderStepsDown => f.write_str("the leader steps down"),
            ExpectedCondition::Baseline => f.write_str("the baseline"),
            ExpectedCondition::Writes { nodes, expected: true } => {
                write!(f, "{} writes", SubjectVerb(nodes, "take", "s"))
            }
            ExpectedCondition::Writes { nodes, expected: false } => {
                write!(f, "{} no writes", SubjectVerb(nodes, "take", "s"))
            }
            ExpectedCondition::WriteShare { percent } => write!(f, "{percent}% of writes"),
            ExpectedCondition::Gauge { name, nodes, expected } => {
                f.write_str(name)?;
                if !nodes.is_empty() {
                    write!(f, " of{}", Names(nodes))?;
                }
                match expected {
                    GaugeRange::Is(value) => write!(f, " is {value}"),
                    GaugeRange::Below(limit) => write!(f, " below {limit}"),
                    GaugeRange::Above(limit) => write!(f, " above {limit}"),
                    GaugeRange::Back => f.write_str(" back"),
                }
            }
            ExpectedCondition::CatchUp { nodes } => {
                write!(f, "{} up", SubjectVerb(nodes, "catch", "es"))
            }
        }
    }
}

/// Writes the subject and the verb of an expectation: names or `all`, the plural verb, and the
/// singular ending for a single name.
struct SubjectVerb<'a>(&'a [Target], &'static str, &'static str);

impl fmt::Display for SubjectVerb<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SubjectVerb(nodes, verb, ending) = self;
        match nodes {
            [] => write!(f, "all {verb}"),
            [node] => write!(f, "{node} {verb}{ending}"),
            [first, others @ ..] => write!(f, "{first}{} {verb}", Names(others)),
        }
    }
}

/// Writes names, each with a space before it.
struct Names<'a>(&'a [Target]);

impl fmt::Display for Names<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|target| write!(f, " {target}"))
    }
}
