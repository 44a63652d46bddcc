//! Parses a whole schedule or a claim, up to the first error.
//!
//! The parser makes one pass over the text and copies only names, so the cost is linear even for
//! hostile input.

use super::lexer::{
    HEADER, Line, digits, excerpt, is_role, is_setting_value, nearest_word, parse_duration,
    parse_seed, unknown_word,
};
use super::parse_step::{duration, step};
use crate::fault::{
    DamageKind, FaultKind, HostFault, Nemesis, is_action_word, is_version_change, main_fault_name,
};
use crate::group::{role_target, split_role};
use crate::schedule::{Noise, Schedule};
use schism_base::kernel_version::KernelVersion;
use schism_history::error::Error;
use schism_history::seed::{Ratio, Seed};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

impl<Op: FromStr<Err: Display>> FromStr for Schedule<Op> {
    type Err = Error;

    /// Parses a schedule in the form in which it is displayed. Comments (`#`), blank lines and any
    /// amount of white space are accepted, and `;` ends a line as a line break does.
    ///
    /// # Errors
    ///
    /// Describes the first place that cannot be read: its line and column, what was found and what
    /// was expected.
    fn from_str(text: &str) -> Result<Schedule<Op>, Error> {
        Schedule::parse_with(text, parse_operation)
    }
}

/// Parses an operation, or says why the text is none.
pub(crate) type ParseOp<Op> = fn(&str) -> Result<Op, String>;

pub fn parse_operation<Op: FromStr<Err: Display>>(text: &str) -> Result<Op, String> {
    text.parse().map_err(|error: Op::Err| error.to_string())
}

#[doc(hidden)]
impl<Op> Schedule<Op> {
    pub fn parse_with(text: &str, parse_op: ParseOp<Op>) -> Result<Schedule<Op>, Error> {
        // Some editors put a byte order mark at the start of a file.
        let text = schism_base::text::without_mark(text);
        let mut schedule: Option<Schedule<Op>> = None;
        let mut line_number = 0;
        for (index, full_line) in text.split('\n').enumerate() {
            line_number = index + 1;
            let lower = full_line.to_ascii_lowercase();
            let mut at = 0;
            for part in without_comment(full_line).split(';') {
                let mut line = Line::new(full_line, &lower, line_number, at, at + part.len());
                at += part.len() + 1;
                if line.is_empty() {
                    continue;
                }
                match &mut schedule {
                    None => schedule = Some(header(&mut line)?),
                    Some(schedule) => {
                        let step = step(&mut line, schedule.steps.len(), parse_op)?;
                        schedule.steps.push(step);
                    }
                }
            }
        }
        schedule.ok_or_else(|| {
            Error::new(format!(
                "line {line_number}, column 1: {EXPECTED_HEADER}, found the end of the text"
            ))
        })
    }
}

fn header<Op>(line: &mut Line) -> Result<Schedule<Op>, Error> {
    if line.peek() != "nodes" {
        let found = excerpt(line.peek());
        return Err(line.error(format!("{EXPECTED_HEADER}, found `{found}`")));
    }
    line.take("nodes");
    let mut schedule = Schedule::new(nodes(line)?);
    let mut seen = vec!["nodes"];
    while !line.is_empty() {
        let Some(word) = HEADER.into_iter().find(|word| *word == line.peek()) else {
            return Err(line.unknown("word in the header", &HEADER));
        };
        if seen.contains(&word) {
            return Err(line.error(format!("`{word}` appears twice")));
        }
        seen.push(word);
        if seen.contains(&"quiet") && seen.contains(&"noise") {
            return Err(line.error("a schedule is either `quiet` or has `noise`"));
        }
        if seen.contains(&"version") && seen.contains(&"kernel") {
            return Err(line.error("`kernel` is another word for `version`; keep only one"));
        }
        line.take(word);
        match word {
            "seed" => schedule.seed = take_seed(line)?,
            "quiet" => {}
            "noise" => schedule.noise = Some(noise(line)?),
            "latency" => schedule.timing.latency = duration(line)?,
            "client-latency" => schedule.timing.client_latency = duration(line)?,
            "client-timeout" => schedule.timing.client_timeout = duration(line)?,
            "linger" => schedule.timing.linger = duration(line)?,
            "settle" => schedule.timing.settle = duration(line)?,
            "idle" => schedule.header.idle = Some(duration(line)?),
            "version" | "kernel" => schedule.header.version = Some(kernel(line)?),
            "settings" => schedule.header.settings = settings(line)?,
            _ => schedule.claim = claim(line)?,
        }
    }
    Ok(schedule)
}

fn kernel(line: &mut Line) -> Result<KernelVersion, Error> {
    let version = KernelVersion::all().find(|it| line.take_if(&it.number().to_string()));
    let latest = KernelVersion::LATEST.number();
    version.ok_or_else(|| match digits(line.peek()) {
        Some(later) if later > latest.into() => line.error(format!(
            "version {} needs a later release of Schism; this one has 1 to {latest}",
            excerpt(line.peek())
        )),
        _ => line.expected(&format!("a version from 1 to {latest}")),
    })
}

/// Adds the latest version to the header in the text of a schedule, and keeps its layout and its comments. A text that
/// has a version, or that a run has saved, stays as it is.
#[must_use]
pub fn with_version(text: &str) -> String {
    with_given_version(text, KernelVersion::LATEST)
}

/// Like [`with_version`], for any version.
pub fn with_given_version(text: &str, version: KernelVersion) -> String {
    let is_saved = |line: &str| line.starts_with("# format ") || line.starts_with("# trace ");
    let mut start = 0;
    for line in text.split_inclusive('\n').take_while(|line| !is_saved(line)) {
        let part = without_comment(line).split(';').next().unwrap_or_default().trim_end();
        let lower = part.to_ascii_lowercase();
        if let Ok(schedule) = header::<()>(&mut Line::new(part, &lower, 1, 0, part.len())) {
            if schedule.header.version.is_some() {
                break;
            }
            let before_claim = lower.split(" survives ").next().unwrap_or_default().trim_end();
            let (before, after) = text.split_at(start + before_claim.len());
            return format!("{before}  version {}{after}", version.number());
        }
        start += line.len();
    }
    text.to_owned()
}

/// Parses `snapshot_count=5 retention=1s`.
fn settings(line: &mut Line) -> Result<Vec<(String, String)>, Error> {
    let mut settings: Vec<(String, String)> = Vec::new();
    while settings.is_empty() || line.peek_plain().contains('=') {
        let word = line.peek_plain();
        let pair = word.split_once('=');
        let pair = pair.filter(|(name, value)| is_setting_value(name) && is_setting_value(value));
        let (name, value) =
            pair.ok_or_else(|| line.expected("a setting such as snapshot_count=5"))?;
        if settings.iter().any(|(other, _)| other == name) {
            return Err(line.error(format!("`{}` appears twice", excerpt(name))));
        }
        settings.push((name.to_owned(), value.to_owned()));
        line.take(word);
    }
    Ok(settings)
}

fn nodes(line: &mut Line) -> Result<u32, Error> {
    if digits(line.peek()) == Some(0) {
        return Err(line.error("a cluster has at least 1 node"));
    }
    let nodes = line.number("a number of nodes, such as 3", NODES_MAX)?;
    Ok(nodes as u32)
}

fn take_seed(line: &mut Line) -> Result<Seed, Error> {
    let word = line.peek();
    let seed = parse_seed(word).ok_or_else(|| line.expected("a seed of 64 bits, such as 0x2a"))?;
    line.take(word);
    Ok(Seed(seed))
}

fn noise(line: &mut Line) -> Result<Noise, Error> {
    let seed = take_seed(line)?;
    let word = line.peek();
    let rate = word
        .split_once('/')
        .and_then(|(numerator, denominator)| Some((digits(numerator)?, digits(denominator)?)));
    let (numerator, denominator) = rate
        .filter(|(_, denominator)| *denominator > 0)
        .ok_or_else(|| line.expected("the share of messages to hit, such as 1/20"))?;
    let (numerator, denominator) =
        (line.at_most(numerator, u64::MAX)?, line.at_most(denominator, u64::MAX)?);
    if u128::from(numerator) * NOISE_MIN_INTERVAL > u128::from(denominator) {
        let found = excerpt(word);
        return Err(
            line.error(format!("noise hits at most 1/{NOISE_MIN_INTERVAL}, found `{found}`"))
        );
    }
    line.take(word);
    Ok(Noise { seed, rate: Ratio::new(numerator, denominator) })
}

/// Parses a claim, which takes up the rest of the line.
fn claim(line: &mut Line) -> Result<Nemesis, Error> {
    let mut claim = Nemesis::new();
    if line.is_empty() {
        return Err(line.expected("the faults that the system survives, such as `crashes down:1`"));
    }
    while !line.is_empty() {
        let word = line.rest().split(is_separator).next().unwrap_or("");
        if word.is_empty() {
            line.take(",");
        } else {
            claim = add_word(claim, line.as_written(word)).map_err(|what| line.error(what))?;
            line.take(word);
            if line.take_if("of") {
                let role = line.rest().split(is_separator).next().unwrap_or("");
                claim = limit_to_role(claim, word, role).map_err(|what| line.error(what))?;
                line.take(role);
            }
        }
    }
    Ok(claim)
}

/// Removes the comment from a line. A `#` starts a comment only after white space, after `;` or at
/// the start of the line.
fn without_comment(line: &str) -> &str {
    let mut marks = line.match_indices('#').map(|(at, _)| &line[..at]);
    let starts = |before: &&str| {
        before.chars().next_back().is_none_or(|last| last == ';' || last.is_whitespace())
    };
    marks.find(starts).unwrap_or(line)
}

/// Largest number of nodes in a header. Anything above it is probably a typo.
const NODES_MAX: u64 = 2_000;

/// Noise must be sparse: it hits at most one message in this number.
const NOISE_MIN_INTERVAL: u128 = 20;

const EXPECTED_HEADER: &str = "expected a header such as `nodes 3  quiet`";

impl FromStr for Nemesis {
    type Err = Error;

    /// Parses the text that [`Nemesis`] displays, and also the words `everything` and `nothing`.
    /// Words are separated by commas or white space.
    ///
    /// ```
    /// use schism::Nemesis;
    /// let claim: Nemesis = "power-loss,partitions,down:1".parse()?;
    /// assert_eq!(claim, Nemesis::new().power_loss().partitions().down_at_most(1));
    /// # Ok::<(), schism::Error>(())
    /// ```
    fn from_str(text: &str) -> Result<Nemesis, Error> {
        let mut words = text.split(is_separator).filter(|word| !word.is_empty()).peekable();
        let mut claim = Nemesis::new();
        while let Some(word) = words.next() {
            claim = add_word(claim, word).map_err(Error::new)?;
            if words.next_if(|word| word.eq_ignore_ascii_case("of")).is_some() {
                let role = words.next().unwrap_or("");
                claim = limit_to_role(claim, word, role).map_err(Error::new)?;
            }
        }
        Ok(claim)
    }
}

/// Limits the kind that `word` names to nodes with a role, as in `crashes of gateway`.
fn limit_to_role(claim: Nemesis, word: &str, role: &str) -> Result<Nemesis, String> {
    let (role, group) = split_role(role);
    let (word, role) = (&*main_fault_name(word), &*role.to_ascii_lowercase());
    if !is_role(role) {
        return Err(format!(
            "expected a role such as leader after `of`, found `{}`",
            excerpt(role)
        ));
    }
    if group.is_some_and(|group| group.is_empty() || group.starts_with('#')) {
        return Err(format!("expected the name of a group after `{role}@`"));
    }
    match FaultKind::ALL.into_iter().find(|kind| kind.word() == word) {
        Some(kind) => Ok(claim.only_of(&role_target(role, group).to_string(), kind)),
        None => Err(format!("`{}` cannot be limited to a role", excerpt(word))),
    }
}

/// Adds one more word to a claim. The error describes the word that cannot be read.
pub(crate) fn add_word(claim: Nemesis, written: &str) -> Result<Nemesis, String> {
    let word = &*main_fault_name(written);
    if let Some(kind) = FaultKind::ALL.into_iter().find(|kind| kind.word() == word) {
        return Ok(claim.with(kind));
    }
    let (name, value) = word.split_once(':').unwrap_or((word, ""));
    match word {
        "nothing" => return Ok(claim),
        "lookups" => return Ok(claim.lookups()),
        "moves" => return Ok(claim.moves()),
        "connections" => return Ok(claim.connections()),
        crate::fault::LINK_RESETS => return Ok(claim.link_resets()),
        crate::fault::BAD_REPLIES => {
            return Ok(claim.retain_disturbances(|name| name != word).disturbance(word, 1..=1));
        }
        crate::fault::REMOVE_MEMBER => return Ok(claim.disturbance(word, 1..=1)),
        _ if is_version_change(word) || is_action_word(word) => {
            return Ok(claim.disturbance(word, 1..=1));
        }
        "task-panics" => return Ok(claim.task_panics()),
        _ if name == "damage" => return add_damage(claim, &written[written.len() - value.len()..]),
        _ if name == "regions" => return add_regions(claim, value),
        _ => {}
    }
    if let Some(fault) = HostFault::parse(name) {
        return Ok(claim.host_fault(fault, host_arguments(fault, value)?));
    }
    if let Some(hazard) = crate::fault::Hazard::parse(word) {
        return Ok(claim.with_hazard(hazard));
    }
    if word == "everything" {
        return Ok(Nemesis::everything().kinds().fold(claim, Nemesis::with));
    }
    if let Some(limit) = word.strip_prefix("down:") {
        return node_limit("down", limit, claim.down_limit())
            .map(|limit| claim.down_at_most(limit));
    }
    if let Some(limit) = word.strip_prefix("damaged:") {
        let limit = node_limit("damaged", limit, claim.damage_limit());
        return limit.map(|limit| claim.damaged_at_most(limit));
    }
    if let Some(text) = word.strip_prefix("disturb:") {
        let text = &written[written.len() - text.len()..];
        let lasting = text.strip_suffix(":lasting");
        let (name, arguments) = disturbance(lasting.unwrap_or(text)).ok_or_else(|| {
            format!("expected `disturb:spike-storm:1..10000`, found `{}`", excerpt(word))
        })?;
        return Ok(match lasting {
            Some(_) => claim.lasting_disturbance(name, arguments),
            None => claim.disturbance(name, arguments),
        });
    }
    let mut known: Vec<&str> = FaultKind::ALL.iter().map(|kind| kind.word()).collect();
    known.extend(crate::fault::OTHER_CLAIM_WORDS.map(|(word, _)| word));
    let host_faults: Vec<&str> = HostFault::ALL.iter().map(|fault| fault.name()).collect();
    if nearest_word(word, &known).is_none() && nearest_word(name, &host_faults).is_some() {
        return Err(unknown_word("fault", name, &host_faults));
    }
    Err(unknown_word("fault", word, &known))
}

/// Parses the `flips:*.wal` of `damage:flips:*.wal`. The files are optional.
fn add_damage(claim: Nemesis, text: &str) -> Result<Nemesis, String> {
    let (word, files) =
        text.split_once(':').map_or((text, None), |(word, files)| (word, Some(files)));
    let word = &*word.to_ascii_lowercase();
    if files == Some("") || word.is_empty() || word.contains(['*', '?', '.', '/']) {
        let found = excerpt(&format!("damage:{text}"));
        return Err(format!(
            "expected `damage:flips:*.wal` or `damage:any:*.wal`, found `{found}`"
        ));
    }
    let mut kinds = DamageKind::ALL.to_vec();
    kinds.retain(|kind| word == "any" || word == kind.word());
    if kinds.is_empty() {
        let known = [&DamageKind::ALL.map(DamageKind::word)[..], &["any"]].concat();
        return Err(unknown_word("kind of damage", word, &known));
    }
    kinds.retain(|kind| files.is_none() || kind.hits_one_file());
    if kinds.is_empty() {
        return Err(format!("`{word}` concerns the whole disk, and cannot be limited to files"));
    }
    Ok(kinds.into_iter().fold(claim, |claim, kind| claim.only_damage(kind, files)))
}

/// Parses the `8..64` of `memory-mb:8..64`. One number is a range, too.
fn host_arguments(fault: HostFault, text: &str) -> Result<RangeInclusive<u64>, String> {
    if text.is_empty() && fault.arguments() == (1..=1) {
        return Ok(1..=1);
    }
    let (low, high) = text.split_once("..").unwrap_or((text, text));
    match (low.parse(), high.parse()) {
        (Ok(low), Ok(high)) if low <= high => {
            fault.check_argument(low).and(fault.check_argument(high)).map(|()| low..=high)
        }
        _ => Err(format!("expected a number or a range, as in `{}:8..64`", fault.name())),
    }
}

/// Parses the `2+2+1:40ms` of `regions:2+2+1:40ms`. The latency is optional.
fn add_regions(claim: Nemesis, text: &str) -> Result<Nemesis, String> {
    if !claim.regions.sizes.is_empty() {
        return Err("`regions` appears twice".to_owned());
    }
    let (sizes, latency) = text.split_once(':').unwrap_or((text, "0ms"));
    let size = |text: &str| text.parse().ok().filter(|size| *size > 0);
    let sizes: Option<Vec<u32>> = sizes.split('+').map(size).collect();
    let sizes = sizes.ok_or("expected the nodes in each region, as in `regions:2+2+1:40ms`")?;
    Ok(claim.regions(&sizes, parse_duration(latency)?))
}

/// Parses `limit`, the number in a word such as `down:1`. `earlier` is the limit that the claim
/// already has.
fn node_limit(name: &str, limit: &str, earlier: Option<u32>) -> Result<u32, String> {
    if earlier.is_some() {
        return Err(format!("`{name}` appears twice"));
    }
    let number = digits(limit).and_then(|limit| u32::try_from(limit).ok());
    number.ok_or_else(|| {
        format!("expected `{name}:1`, found `{}`", excerpt(&format!("{name}:{limit}")))
    })
}

/// Parses a disturbance such as `spike-storm:1..10000` into its name and arguments.
fn disturbance(text: &str) -> Option<(&str, RangeInclusive<u64>)> {
    let (name, arguments) = text.rsplit_once(':').filter(|(name, _)| !name.is_empty())?;
    let (low, high) = arguments.split_once("..")?;
    let [low, high] = [low, high].map(|n| digits(n).and_then(|n| u64::try_from(n).ok()));
    Some((name, low?..=high?))
}

/// Whether a character separates the words of a claim.
pub(crate) const fn is_separator(c: char) -> bool {
    c == ',' || c.is_whitespace()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letter_case_and_the_spelling_of_units_do_not_matter() {
        let clean = "nodes 3 settle 60s survives crashes of leader disturb:GC:1..2
            @5s crash leader; @+20ms c0 -> n1 put k1 2; @elected n2 +1s slow n1 by 5ms for 90s
            @+1s disturb n1 GC 2; @+1s expect Queue of n2 below 3 within 2s";
        let typed = "Nodes 3 settle 1min survives Crashes OF Leader Disturb:GC:1..2\r
            @5 s Crash the Leader; @+20 MS C0->N1 PUT K1 2; @Elected N2 +1 sec slow N1 by 5 ms for 1.5 min
            @+1s DISTURB N1 GC 2; @+1s Expect Queue of N2 Below 3 within 2 seconds";
        let parse =
            |text: &str| text.parse::<Schedule<schism_history::spec::kv::Op>>().expect(text);
        assert_eq!(parse(typed), parse(clean));
        let written = parse(typed).to_string();
        assert!(written.matches("GC").count() == 2 && written.contains("Queue"), "{written}");
    }

    #[test]
    fn a_version_pins_the_kernel_under_either_word() {
        let parse = |text: &str| text.parse::<Schedule<schism_history::spec::kv::Op>>();
        let header = |text: &str| parse(text).map(|schedule| schedule.header());
        assert_eq!(header("nodes 1 version 2").as_deref(), Ok("nodes 1  quiet  kernel 2"));
        assert_eq!(header("nodes 1 Version 5").as_deref(), Ok("nodes 1  quiet  version 5"));
        for (text, error) in [
            ("nodes 1 version 99", "version 99 needs a later release"),
            ("nodes 1 version 0", "expected a version from 1"),
            ("nodes 1 version 2 kernel 3", "keep only one"),
        ] {
            assert!(parse(text).expect_err(text).to_string().contains(error), "{text}");
        }
    }

    #[test]
    fn a_text_gets_a_version_once_and_keeps_its_comments() {
        let version = format!("  version {}", KernelVersion::LATEST.number());
        for text in [
            "# nodes 2\r\n\r\nnodes 3  quiet^  survives crashes # survives all\r\n@1s heal",
            "nodes 3^; @1s heal",
            "nodes 3 kernel 1",
            "# format 5\nnodes 3",
            "# trace  0b89\nnodes 3",
        ] {
            let pinned = with_version(&text.replace('^', ""));
            assert_eq!(pinned, text.replace('^', &version));
            assert_eq!(with_version(&pinned), pinned);
        }
    }

    #[test]
    fn a_claim_round_trips_through_text() {
        let all = FaultKind::ALL.into_iter().fold(Nemesis::new(), Nemesis::with);
        let own = Nemesis::new()
            .disturbance("spike storm", 1..=10_000)
            .disturbance("a:b", 0..=0)
            .lasting_disturbance("brownout", 1..=9)
            .lookups()
            .moves()
            .connections()
            .task_panics()
            .regions(&[2, 1], std::time::Duration::from_millis(40))
            .only_of("gateway", FaultKind::Stops)
            .only_of("leader", FaultKind::Stops)
            .crashes();
        for claim in
            [Nemesis::new(), Nemesis::everything(), all.down_at_most(2).damaged_at_most(1), own]
        {
            assert_eq!(claim.to_string().parse(), Ok(claim));
        }
    }

    #[test]
    fn a_claim_accepts_commas_and_words_for_all_and_none() {
        assert_eq!("crashes, loss,,".parse(), Ok(Nemesis::new().crashes().loss()));
        assert_eq!("everything,down:1".parse(), Ok(Nemesis::everything().down_at_most(1)));
        assert_eq!("nothing".parse(), Ok(Nemesis::new()));
    }

    #[test]
    fn errors_say_what_a_claim_expects() {
        for (text, error) in [
            ("partitons", "unknown fault `partitons`: did you mean `partitions`?"),
            ("memory:100", "`memory` needs a number from 1 to 99"),
            ("memory-mb", "expected a number or a range, as in `memory-mb:8..64`"),
            ("descriptor:9", "unknown fault `descriptor`: did you mean `descriptors`?"),
            ("regions:2+0", "expected the nodes in each region, as in `regions:2+2+1:40ms`"),
            ("down:x", "expected `down:1`, found `down:x`"),
            ("down:4294967296", "expected `down:1`, found `down:4294967296`"),
            ("down:1 down:2", "`down` appears twice"),
            ("damaged:x", "expected `damaged:1`, found `damaged:x`"),
            ("damaged:1 damaged:1", "`damaged` appears twice"),
            ("crashes of", "expected a role such as leader after `of`, found ``"),
            ("down:1 of leader", "`down:1` cannot be limited to a role"),
            ("disturb:", "expected `disturb:spike-storm:1..10000`, found `disturb:`"),
            ("disturb::1..2", "expected `disturb:spike-storm:1..10000`, found `disturb::1..2`"),
            ("disturb:a:1", "expected `disturb:spike-storm:1..10000`, found `disturb:a:1`"),
            (
                "war",
                "unknown fault `war`: expected one of crashes, power-loss, stops, pauses, \
                 partitions, holds, loss, delays, doubles, overtaking, congestion, hurry, slowness, \
                 disk-errors, clocks, disk-lies, damage, corruption, retries, disturbances, lookups, \
                 moves, connections, link-resets, bad-replies, actions, action:compact, remove-member, \
                 upgrades, downgrades, careless-actions, former-members, startup-faults, \
                 task-panics, regions:2+1, down:1, damaged:1, everything, nothing",
            ),
        ] {
            assert_eq!(text.parse::<Nemesis>(), Err(Error::new(error)));
        }
    }
}
