//! Parses one step of a schedule. Each function parses the part of a step that it is named after.
//!
//! A step starts with its time, `@...`, which may have several words. The action begins at the
//! first word that cannot belong to the time: no action starts with a node's name, a number or a
//! `+`.

use super::expectation_text::{expectation, load};
use super::interception_text::interception;
use super::lexer::{
    ACTIONS, ARTICLES, EVENTS, Line, Result, digits, excerpt, is_role, ordinal, parse_micros,
    parse_numbered_name, parse_size, shortened, unit_micros,
};
use super::parse::ParseOp;
use crate::availability::{AVAILABLE, Availability};
use crate::fault::{
    ClockFault, CrashPoint, DamageKind, DiskCall, DiskFault, EffectKind, Endpoint, Fault, FileCall,
    FilePattern, FilePoint, HostFault, KeptData, KeptPages, LinkFault, ManualStep, OperatorStep,
    Overflow, RegionFault, Target,
};
use crate::fault::{PointKind, Points, Preemption, Selection};
use crate::group::{escape, position_of, role_target, split_role};
use crate::schedule::RUN_TIME_MAX;
use crate::schedule::{Action, Anchor, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Ratio;
use schism_history::time::Time;
use std::time::Duration;

/// Parses a step. `earlier` is the number of steps before it.
pub(crate) fn step<Op>(line: &mut Line, earlier: usize, parse_op: ParseOp<Op>) -> Result<Step<Op>> {
    let when = when(line, earlier)?;
    let action = match client(line)? {
        Some(client) if line.take_if("again") => Action::Fault(retry(line, client)?),
        Some(client) => request(line, client, parse_op)?,
        None if line.take_if("expect") => Action::Expect(expectation(line)?),
        None if line.take_if("load") => Action::Load(load(line)?),
        None if line.take_if(AVAILABLE) => Action::Fault(available(line)?),
        None => Action::Fault(fault(line)?),
    };
    line.expect_end()?;
    Ok(Step { when, action })
}

fn when(line: &mut Line, earlier: usize) -> Result<When> {
    let word = line.peek();
    let Some(text) = word.strip_prefix('@') else {
        return Err(line.expected("the time of the step, such as `@20ms` or `@+20ms`"));
    };
    if let Some(text) = text.strip_prefix('+') {
        return Ok(When::After(take_duration(line, word, text)?));
    }
    if !text.starts_with(|c: char| c.is_ascii_alphabetic()) {
        let (word, text) = with_unit(line, word, text);
        let time = parse_micros(text).map_err(|what| line.error(what))?;
        if Duration::from_micros(time) > RUN_TIME_MAX {
            let (late, max) = (excerpt(text), RUN_TIME_MAX.as_secs());
            return Err(line.error(format!("`{late}` is too late: a run lasts at most {max}s")));
        }
        line.take(word);
        return Ok(When::At(Time(time)));
    }
    if !EVENTS.contains(&word) {
        return Err(line.unknown("event", &EVENTS));
    }
    line.take(word);
    let anchor = match text {
        "elected" => Anchor::Elected(match parse_numbered_name('n', line.peek()) {
            Some(_) => Some(node(line)?),
            None => None,
        }),
        "acked" => Anchor::Acked(reference(line, earlier)?),
        "answered" => Anchor::Answered(reference(line, earlier)?),
        _ => Anchor::Down(node(line)?),
    };
    let word = line.peek();
    match word.strip_prefix('+') {
        Some(text) => Ok(When::On(anchor, take_duration(line, word, text)?)),
        None => Ok(When::On(anchor, Duration::ZERO)),
    }
}

/// Parses a reference to an earlier step. The text counts steps from 1, the result from 0.
fn reference(line: &mut Line, earlier: usize) -> Result<usize> {
    let word = line.peek();
    let number = digits(word).ok_or_else(|| line.expected("the number of a step, such as 2"))?;
    if number == 0 {
        return Err(line.error("there is no step 0: steps are counted from 1"));
    }
    match usize::try_from(number).ok().filter(|number| *number <= earlier) {
        Some(number) => {
            line.take(word);
            Ok(number - 1)
        }
        None => Err(line.error(format!(
            "step {} can only wait for an earlier step, not for step {}",
            earlier + 1,
            excerpt(word)
        ))),
    }
}

fn request<Op>(line: &mut Line, client: ClientId, parse_op: ParseOp<Op>) -> Result<Action<Op>> {
    line.expect(&["->"])?;
    let to = target(line)?;
    if line.is_empty() {
        return Err(line.expected("an operation"));
    }
    let text = line.as_written(line.rest());
    let op = parse_op(text).or_else(|error| parse_op(&lower_case_names(text)).map_err(|_| error));
    let op = op.map_err(|error| {
        // Shorten the error, because it may quote input of any length.
        let reason = shortened(&error, 200);
        line.error(format!("cannot read the operation `{}`: {reason}", excerpt(text)))
    })?;
    line.take(text);
    Ok(Action::Request { client, to, op })
}

/// An operation with its first word and keys such as `K1` in lower case. Other words may be data.
fn lower_case_names(operation: &str) -> String {
    let words = operation.split_inclusive(char::is_whitespace).enumerate().map(|(index, word)| {
        let is_name = index == 0 || parse_numbered_name('K', word.trim_end()).is_some();
        if is_name { word.to_ascii_lowercase() } else { word.to_owned() }
    });
    words.collect()
}

fn fault(line: &mut Line) -> Result<Fault> {
    let word = line.peek();
    if !ACTIONS.contains(&word) {
        return Err(if line.is_empty() {
            line.expected("an action such as `crash n2` or `c0 -> n1  get k1`")
        } else {
            line.unknown("step", &ACTIONS)
        });
    }
    line.take(word);
    if let Some(what) = RegionFault::ALL.into_iter().find(|what| what.word() == word)
        && take_region_of(line)
    {
        return Ok(Fault::Region { node: target(line)?, what });
    }
    Ok(match word {
        "crash" => crash(line)?,
        "power-loss" => power_loss(line)?,
        "stop" => Fault::Stop { node: target(line)? },
        "restart" => Fault::Restart { node: target(line)? },
        "pause" => Fault::Pause { node: target(line)? },
        "resume" => Fault::Resume { node: target(line)? },
        "partition" => Fault::Partition { groups: groups(line, "")? },
        "isolate" => Fault::Isolate { node: target(line)? },
        "cut" => cut(line)?,
        "heal" => Fault::Heal,
        "mend" => Fault::Mend { node: target(line)? },
        "backup" => Fault::Backup { node: target(line)? },
        "hold" | "release" | "echo" | "clear" => {
            let (from, to) = link(line)?;
            match word {
                "hold" => Fault::Hold { from, to },
                "release" => Fault::Release { from, to },
                "echo" => Fault::Echo { from, to },
                _ => Fault::Clear { from, to },
            }
        }
        "drop" => {
            let (nth, from, to) = message(line)?;
            Fault::Drop { nth, from, to }
        }
        "delay" => {
            let (nth, from, to) = message(line)?;
            line.expect(&["by"])?;
            Fault::Delay { nth, from, to, by: duration(line)? }
        }
        "hurry" => Fault::Hurry { node: target(line)?, by: duration(line)? },
        "disturb" => disturb(line)?,
        "run" => run(line)?,
        "wake" => wake_late(line)?,
        "intercept" => interception(line)?,
        "act" => Fault::Act { node: target(line)?, name: action_name(line)? },
        "undo" => Fault::Undo { node: target(line)?, name: action_name(line)? },
        "contact" => Fault::Operator(OperatorStep::Contact(target(line)?)),
        "revive" => Fault::Operator(OperatorStep::Revive(target(line)?)),
        "form" => Fault::Operator(OperatorStep::Form),
        "skip-setup-write" => Fault::Operator(OperatorStep::SkipSetupWrite),
        "upgrade" | "downgrade" => Fault::version_change(target(line)?, word == "upgrade"),
        _ if MANUAL_STEPS.contains(&word) => Fault::Manual(manual_step(word, line)?),
        _ if NETWORK_FAULTS.contains(&word) => network_fault(word, line)?,
        _ => machine_fault(word, line)?,
    })
}

/// Parses the `majority within 10s for 3s` after `available`. By default, the step lasts for the claimed time.
fn available(line: &mut Line) -> Result<Fault> {
    let text = line.rest().split(" for ").next().unwrap_or_default().trim_end();
    let claim: Availability = text.parse().map_err(|error| line.error(format!("{error}")))?;
    line.take(text);
    let lasts = if line.is_empty() { claim.within } else { duration_after(line, "for")? };
    Ok(Fault::Available { claim, lasts })
}

/// Skips `the region of`, if these words follow. Without `of`, `region` is the name of a role.
fn take_region_of(line: &mut Line) -> bool {
    let words = line.rest().split_whitespace().skip_while(|word| *word == "the");
    if words.take(2).ne(["region", "of"]) {
        return false;
    }
    line.take_if("the");
    line.take_if("region") && line.take_if("of")
}

fn crash(line: &mut Line) -> Result<Fault> {
    let node = target(line)?;
    if let Some(point) = file_point(line)? {
        return Ok(Fault::AtFile { node, point, kept: None });
    }
    if digits(line.peek()).is_none() {
        return Ok(Fault::Crash { node, point: point(line)? });
    }
    let times = line.number("a number of crashes, such as 3", u64::from(Fault::TIMES_MAX))? as u32;
    line.expect(&["times", "every"])?;
    Ok(Fault::CrashLoop { node, times, every: duration(line)? })
}

fn power_loss(line: &mut Line) -> Result<Fault> {
    let node = target(line)?;
    if let Some(point) = file_point(line)? {
        return Ok(Fault::AtFile { node, point, kept: Some(kept_data(line)?) });
    }
    let point = point(line)?;
    Ok(match kept_data(line)? {
        KeptData::Percent(kept_percent) => Fault::PowerLoss { node, point, kept_percent },
        KeptData::Pages(pages) => Fault::PowerLossKeepingPages { node, point, pages },
    })
}

fn kept_data(line: &mut Line) -> Result<KeptData> {
    Ok(if !line.take_if("keeping") {
        KeptData::Percent(0)
    } else if line.take_if("page") || line.take_if("pages") {
        KeptData::Pages(kept_pages(line)?)
    } else if line.take_if("torn") {
        line.expect(&["truncations"])?;
        KeptData::Pages(with_zeros(line, KeptPages::TORN_TRUNCATIONS)?)
    } else {
        KeptData::Percent(percent(line, 100)?)
    })
}

/// Parses `before it syncs *.wal`, if such words follow.
fn file_point(line: &mut Line) -> Result<Option<FilePoint>> {
    let words: Vec<&str> = line.rest().split_whitespace().take(2).collect();
    let [order @ ("before" | "after"), "it"] = words[..] else { return Ok(None) };
    line.expect(&words)?;
    let call = FileCall::ALL.into_iter().find(|call| line.take_if(call.word()));
    let call = call.ok_or_else(|| line.unknown("operation", &FileCall::ALL.map(FileCall::word)))?;
    let mut point = FilePoint::new(order == "after", call, file_pattern(line)?);
    if line.take_if("for") {
        point.nth = nth_of(line, "call")?;
        line.expect(&["time"])?;
    }
    Ok(Some(point))
}

fn file_pattern(line: &mut Line) -> Result<FilePattern> {
    let files = line.peek_plain();
    if files.is_empty() {
        return Err(line.expected("a pattern of files, such as *.wal"));
    }
    line.take(files);
    Ok(FilePattern::new(files))
}

/// Parses the `n2 at lock 3 of every 8 by 5ms for 1s` after `stall`.
fn stall(line: &mut Line) -> Result<Fault> {
    let node = target(line)?;
    line.expect(&["at"])?;
    if !line.take_if("lock") {
        let (plan, by) = (preemption(line)?, duration_after(line, "by")?);
        return Ok(Fault::Preempt { node, plan, by, lasts: duration_after(line, "for")? });
    }
    let outside = line.error("the lock must be one of its group, counted from 1");
    let nth = line.number("the number of a lock, such as 3", u32::MAX.into())? as u32;
    line.expect(&["of", "every"])?;
    let every = line.number("a number of locks, such as 8", u32::MAX.into())? as u32;
    if !(1..=every).contains(&nth) {
        return Err(outside);
    }
    let by = duration_after(line, "by")?;
    Ok(Fault::Stall { node, nth, every, by, lasts: duration_after(line, "for")? })
}

/// Parses `block 3 of every 8 on visit 2 after line 77 unless reached within 1s`. Only the first two words are needed.
fn preemption(line: &mut Line) -> Result<Preemption> {
    let mut plan = Preemption::at(thread_points(line)?);
    if line.take_if("on") {
        line.expect(&["visit"])?;
        let zero = line.error("visits are counted from 1");
        let visit = line.number("the number of a visit, such as 2", u16::MAX.into())? as u32;
        plan.visit = Some(visit).filter(|visit| *visit > 0).ok_or(zero)?;
    }
    if line.take_if("after") {
        plan.trigger = Some(thread_points(line)?);
    }
    if line.take_if("unless") {
        line.expect(&["reached"])?;
        plan.warm_up = duration_after(line, "within")?;
    }
    Ok(plan)
}

fn thread_points(line: &mut Line) -> Result<Points> {
    let kind = PointKind::ALL.into_iter().find(|kind| line.take_if(kind.word()));
    let kind = kind.ok_or_else(|| line.unknown("point", &PointKind::ALL.map(PointKind::word)))?;
    let outside = line.error("the point must be one of its group, counted from 1");
    let nth = line.number("the number of a point, such as 3", u32::MAX.into())? as u32;
    if !line.take_if("of") {
        return Ok(Points { kind, selection: Selection::One(nth) });
    }
    line.expect(&["every"])?;
    let every = line.number("a number of points, such as 8", u32::MAX.into())? as u32;
    let points = Points { kind, selection: Selection::Share { nth, every } };
    (1..=every).contains(&nth).then_some(points).ok_or(outside)
}

fn action_name(line: &mut Line) -> Result<String> {
    let name = line.peek_plain();
    if name.is_empty() {
        return Err(line.expected("the name of an action, such as compact"));
    }
    line.take(name);
    Ok(name.to_ascii_lowercase().replace('_', "-"))
}

/// Parses the `parallel_driver_order seed 7` after `run`.
fn run(line: &mut Line) -> Result<Fault> {
    let command = line.peek_plain();
    if command.is_empty() {
        return Err(line.expected("the name of a test command"));
    }
    line.take(command);
    let seed = line.take_if("seed").then(|| line.number("a seed, such as 7", u64::MAX));
    Ok(Fault::Run { command: command.to_owned(), seed: seed.transpose()? })
}

/// Parses the `n2 late by 2ms for 1s` after `wake`.
fn wake_late(line: &mut Line) -> Result<Fault> {
    let node = target(line)?;
    line.expect(&["late", "by"])?;
    let most = Fault::WAKE_DELAY_MAX;
    let too_long = line.error(format!("a node wakes at most {most:?} late; use `pause`"));
    let by = Some(duration(line)?).filter(|by| *by <= most).ok_or(too_long)?;
    Ok(Fault::WakeLate { node, by, lasts: duration_after(line, "for")? })
}

/// Parses the `values to 100kB` after `pad`.
fn pad(line: &mut Line) -> Result<Fault> {
    line.expect(&["values", "to"])?;
    let bytes = parse_size(line.rest()).ok_or_else(|| line.expected("a size such as 100kB"))?;
    let bytes = line.at_most(bytes.into(), Fault::VALUE_SIZE_MAX.into())? as u32;
    line.take(line.rest());
    Ok(Fault::PadValues { bytes })
}

/// Parses the `1 3 of every 4` of `keeping pages 1 3 of every 4`.
fn kept_pages(line: &mut Line) -> Result<KeptPages> {
    let max = u64::from(KeptPages::EVERY_MAX);
    let mut mask = 0_u64;
    while mask == 0 || !(line.is_empty() || line.peek() == "of") {
        if digits(line.peek()) == Some(0) {
            return Err(line.error("there is no page 0: pages are counted from 1"));
        }
        mask |= 1 << (line.number("the number of a page, as in `pages 1 3 of every 4`", max)? - 1);
    }
    line.expect(&["of", "every"])?;
    let last = mask.ilog2() + 1;
    let too_few = line.error(format!("page {last} needs a group of at least {last} pages"));
    let every = line.number("a number of pages, such as 4", max)? as u8;
    let pages = KeptPages::new(mask, every).filter(|_| u32::from(every) >= last).ok_or(too_few)?;
    with_zeros(line, pages)
}

/// Parses `and zeros`, if that follows.
fn with_zeros(line: &mut Line, pages: KeptPages) -> Result<KeptPages> {
    if line.take_if("and") {
        line.expect(&["zeros"]).map(|()| pages.and_zeros())
    } else {
        Ok(pages)
    }
}

/// Parses what follows `disk`. Damage can end with its files: `in *.wal`.
fn disk(line: &mut Line) -> Result<Fault> {
    let node = target(line)?;
    if line.take_if("writes") {
        line.expect(&["back"])?;
        return Ok(Fault::WriteBack { node });
    }
    let what = disk_fault(line)?;
    if DamageKind::of(what).is_none() || !line.take_if("in") {
        return Ok(Fault::Disk { node, what });
    }
    Ok(Fault::FileDamage { node, what, files: file_pattern(line)? })
}

fn cut(line: &mut Line) -> Result<Fault> {
    let words: Vec<&str> = line.rest().split_whitespace().collect();
    let has_duration = words
        .windows(2)
        .any(|pair| pair[0] == "for" && pair[1].starts_with(|c: char| c.is_ascii_digit()));
    if has_duration && !line.rest().contains("->") {
        // A cut that ends by itself is a flap with one interval.
        let groups = groups(line, "for")?;
        if groups.len() < 2 {
            return Err(line.expected("`--` or `|`, and the other side"));
        }
        let lasts = duration_after(line, "for")?;
        return Ok(Fault::Flap { groups, every: lasts, lasts });
    }
    let from = target(line)?;
    let both = line.take_if("--");
    if !both && !line.take_if("->") {
        return Err(line.expected("`->` (one way) or `--` (both ways)"));
    }
    Ok(Fault::Cut { from, to: target(line)?, both })
}

fn disturb(line: &mut Line) -> Result<Fault> {
    let node = target(line)?;
    let name = line.peek_plain();
    if name.is_empty() {
        return Err(line.expected("the name of a disturbance, such as spike-storm"));
    }
    line.take(name);
    let has_no_argument = HostFault::has_no_argument(name) || name == crate::fault::REMOVE_MEMBER;
    let is_omitted = line.peek() == "for" || (line.is_empty() && has_no_argument);
    let argument = if is_omitted { 1 } else { line.number("an argument such as 10000", u64::MAX)? };
    let lasts = if line.take_if("for") { Some(duration(line)?) } else { None };
    Ok(Fault::Disturb { node, name: name.to_owned(), argument, lasts })
}

/// The first words of the steps that [`network_fault`] parses.
const NETWORK_FAULTS: [&str; 10] =
    ["ring", "bridge", "flap", "double", "swap", "corrupt", "lose", "latency", "congest", "reset"];

/// Parses a fault of the network or of single messages, after its first word.
fn network_fault(word: &str, line: &mut Line) -> Result<Fault> {
    Ok(match word {
        "ring" => {
            let mut order = Vec::new();
            while !line.is_empty() {
                order.push(target(line)?);
            }
            Fault::Ring { order }
        }
        "bridge" => Fault::Bridge { node: target(line)? },
        "reset" => {
            let from = target(line)?;
            line.expect(&["--"])?;
            Fault::ResetLink { from, to: target(line)? }
        }
        "flap" => {
            let groups = groups(line, "every")?;
            Fault::Flap {
                groups,
                every: duration_after(line, "every")?,
                lasts: duration_after(line, "for")?,
            }
        }
        "double" => double(line)?,
        "swap" => {
            let (nth, from, to) = message(line)?;
            Fault::Swap { nth, from, to }
        }
        "corrupt" => {
            let (nth, from, to) = message(line)?;
            line.expect(&["bit"])?;
            let bit = line.number("the number of a bit, such as 12345", u64::MAX)?;
            Fault::Corrupt { nth, from, to, bit }
        }
        // `lose 1 in 3` is a link fault; without a number it is the manual step that loses one
        // message.
        "lose" if digits(line.peek()).is_none() => Fault::Manual(manual_step(word, line)?),
        _ => {
            let what = if word == "lose" { Some(loss_ratio(line)?) } else { None };
            let (from, to) = link(line)?;
            let what = match what {
                Some(what) => what,
                None if word == "latency" => LinkFault::Late { by: duration_after(line, "by")? },
                None => congestion(line)?,
            };
            Fault::Link { from, to, what, lasts: duration_after(line, "for")? }
        }
    })
}

/// Parses the words after `c0 again`.
fn retry(line: &mut Line, client: ClientId) -> Result<Fault> {
    line.expect(&["->"])?;
    Ok(Fault::Retry { client, to: target(line)? })
}

/// Parses `the 2nd n1 -> n3 from here` or `the 2nd request of c0 from here`, with an optional
/// delay.
fn double(line: &mut Line) -> Result<Fault> {
    let nth = nth(line)?;
    // `request` may also be the name of a role, but no link has the word `of`.
    let mut words = line.rest().split_whitespace();
    if (words.next(), words.next()) == (Some("request"), Some("of")) {
        line.expect(&["request", "of"])?;
        let client = client(line)?.ok_or_else(|| line.expected("a client such as c0"))?;
        line.expect(&["from", "here"])?;
        return Ok(Fault::DoubleRequest { nth, client, by: optional_delay(line)? });
    }
    let (from, to) = link(line)?;
    line.expect(&["from", "here"])?;
    Ok(Fault::Double { nth, from, to, by: optional_delay(line)? })
}

/// Parses `by 5ms`; without it, the delay is zero.
fn optional_delay(line: &mut Line) -> Result<Duration> {
    if line.take_if("by") { duration(line) } else { Ok(Duration::ZERO) }
}

/// Parses `1 in 3`.
fn loss_ratio(line: &mut Line) -> Result<LinkFault> {
    let part = line.number("a share such as `1 in 3`", u64::MAX)?;
    line.expect(&["in"])?;
    let word = line.peek();
    if digits(word).is_some_and(|of| of == 0 || u128::from(part) > of) {
        let found = excerpt(word);
        return Err(line.error(format!("{part} in {found} is more than all messages")));
    }
    let of = line.number("a share such as `1 in 3`", u64::MAX)?;
    Ok(LinkFault::Loses { ratio: Ratio::new(part, of) })
}

/// Parses `to 100/s queue 4 drop-newest`.
fn congestion(line: &mut Line) -> Result<LinkFault> {
    line.expect(&["to"])?;
    let word = line.peek();
    let rate = word.strip_suffix("/s").and_then(digits).filter(|rate| *rate > 0);
    let rate =
        rate.ok_or_else(|| line.expected("a number of messages per second, such as 100/s"))?;
    let per_second = line.at_most(rate, u64::from(u32::MAX))? as u32;
    line.take(word);
    line.expect(&["queue"])?;
    let queue = line.number("the length of the queue, such as 4", u64::from(u32::MAX))? as u32;
    let word = line.peek();
    let Some(overflow) = Overflow::ALL.into_iter().find(|overflow| overflow.word() == word) else {
        return Err(line.unknown("overflow", &Overflow::ALL.map(Overflow::word)));
    };
    line.take(word);
    Ok(LinkFault::Narrow { per_second, queue, overflow })
}

/// Parses a fault of a machine or a restart of all processes, after its first word.
fn machine_fault(word: &str, line: &mut Line) -> Result<Fault> {
    Ok(match word {
        "restart-all" => Fault::RestartAll,
        "rolling-restart" => Fault::RollingRestart { every: duration_after(line, "every")? },
        "slow" => {
            let node = target(line)?;
            Fault::Slow {
                node,
                by: duration_after(line, "by")?,
                lasts: duration_after(line, "for")?,
            }
        }
        "disk" => disk(line)?,
        "stall" => stall(line)?,
        "pad" => pad(line)?,
        "wipe" => Fault::Disk { node: target(line)?, what: DiskFault::Wiped },
        "revert" => Fault::Disk { node: target(line)?, what: DiskFault::Reverted },
        _ => {
            let node = target(line)?;
            let what = match word {
                "drift" => ClockFault::Drifts { percent: drift(line)? },
                "wobble" => {
                    let percent = percent(line, ClockFault::SWING_MAX)?;
                    ClockFault::Wobbles { percent, every: duration_after(line, "every")? }
                }
                "jitter" => ClockFault::Jitters { percent: percent(line, ClockFault::SWING_MAX)? },
                _ => ClockFault::Freezes { lasts: duration_after(line, "for")? },
            };
            Fault::Clock { node, what }
        }
    })
}

/// The words that can follow `disk n2`.
const DISK_FAULTS: [&str; 9] =
    ["fails", "shortens", "is", "lies", "tears", "misdirects", "flips", "loses", "writes"];

/// Parses `its next read` or `its 2nd read`.
fn counted_call(line: &mut Line, calls: &[DiskCall]) -> Result<(u32, DiskCall)> {
    line.expect(&["its"])?;
    let nth = match ordinal(line.peek()) {
        Some(_) => nth_of(line, "call")?,
        None => line.expect(&["next"]).map(|()| 1)?,
    };
    match calls.iter().find(|call| line.take_if(call.word())) {
        Some(call) => Ok((nth, *call)),
        None => Err(line.unknown("call", &Vec::from_iter(calls.iter().map(|call| call.word())))),
    }
}

fn disk_fault(line: &mut Line) -> Result<DiskFault> {
    let word = line.peek();
    if !DISK_FAULTS.contains(&word) {
        return Err(line.unknown("disk fault", &DISK_FAULTS));
    }
    line.take(word);
    Ok(match word {
        "fails" => {
            let (nth, call) = counted_call(line, &DiskCall::ALL)?;
            DiskFault::failure(nth, call, if call.stores_data() { kept_percent(line)? } else { 0 })
        }
        "shortens" => {
            let (nth, call) = counted_call(line, &DiskCall::TRANSFERS)?;
            DiskFault::Short { nth, call }
        }
        "is" if line.take_if("full") => DiskFault::Full {
            lasts: duration_after(line, "for")?,
            kept_percent: kept_percent(line)?,
        },
        "is" if line.take_if("slow") => {
            DiskFault::Slow { by: duration_after(line, "by")?, lasts: duration_after(line, "for")? }
        }
        "is" => return Err(line.unknown("state", &["full", "slow"])),
        "lies" => DiskFault::Lies { lasts: duration_after(line, "for")? },
        "tears" | "misdirects" => {
            line.expect(&["its", "next", "write"])?;
            if word == "tears" { DiskFault::Tears } else { DiskFault::Misdirects }
        }
        "flips" => {
            line.expect(&["bit"])?;
            DiskFault::Flips { bit: line.number("the number of a bit, such as 12345", u64::MAX)? }
        }
        _ => {
            line.expect(&["file"])?;
            let file = line.number("the number of a file, such as 1", u64::from(u32::MAX))?;
            DiskFault::Loses { file: file as u32 }
        }
    })
}

/// Parses a drift such as `+5%` or `-5%`.
fn drift(line: &mut Line) -> Result<i16> {
    let word = line.peek();
    let (min, max) = (ClockFault::SLOWEST, ClockFault::FASTEST);
    let body = word.strip_suffix('%').unwrap_or_default();
    let (sign, amount) = match (body.strip_prefix('+'), body.strip_prefix('-')) {
        (Some(amount), _) => (1, amount),
        (_, Some(amount)) => (-1, amount),
        _ => (1, body),
    };
    let amount = digits(amount).ok_or_else(|| line.expected("a drift such as +5%"))?;
    let percent = i16::try_from(amount).ok().map(|amount| sign * amount);
    let percent = percent.filter(|percent| (min..=max).contains(percent)).ok_or_else(|| {
        line.error(format!("`{}` is out of range: from {min}% to +{max}%", excerpt(word)))
    })?;
    line.take(word);
    Ok(percent)
}

/// The first words of manual steps, except `lose`, which also starts a link fault.
const MANUAL_STEPS: [&str; 8] =
    ["by-hand", "let-go", "next", "deliver", "repeat", "fire", "synced", "give-up"];

/// Parses a manual step, after its first word.
fn manual_step(word: &str, line: &mut Line) -> Result<ManualStep> {
    Ok(match word {
        "by-hand" => ManualStep::Begin,
        "let-go" => ManualStep::End,
        "next" => {
            let max = u64::from(ManualStep::NEXT_MAX);
            let events = if line.is_empty() { 1 } else { line.number("a number of events", max)? };
            ManualStep::Next { events: events as u32 }
        }
        "deliver" => {
            let nth = optional_ordinal(line)?;
            let from = endpoint(line)?;
            line.expect(&["->"])?;
            ManualStep::Deliver { nth, from, to: endpoint(line)? }
        }
        "repeat" | "lose" => {
            let nth = optional_ordinal(line)?;
            let (from, to) = link(line)?;
            if word == "lose" {
                ManualStep::Lose { nth, from, to }
            } else {
                ManualStep::Repeat { nth, from, to }
            }
        }
        "fire" => {
            let nth = optional_ordinal(line)?;
            // `timer` may also be the name of a role.
            let mut words = line.rest().split_whitespace();
            if (words.next(), words.next()) == (Some("timer"), Some("of")) {
                line.expect(&["timer", "of"])?;
            }
            ManualStep::Fire { nth, node: target(line)? }
        }
        "synced" => ManualStep::Sync { node: target(line)? },
        _ => {
            let client = client(line)?.ok_or_else(|| line.expected("a client such as c0"))?;
            ManualStep::GiveUp { client }
        }
    })
}

/// Parses `the 2nd`. Without an ordinal, the first is meant.
fn optional_ordinal(line: &mut Line) -> Result<u32> {
    let mut words = line.rest().split_whitespace();
    let first = words.next().unwrap_or_default();
    let word = if first == "the" { words.next().unwrap_or_default() } else { first };
    if ordinal(word).is_some() { nth(line) } else { Ok(1) }
}

fn endpoint(line: &mut Line) -> Result<Endpoint> {
    Ok(match client(line)? {
        Some(client) => Endpoint::Client(client),
        None => Endpoint::Node(target(line)?),
    })
}

/// Parses the node or role that a step is about. It skips an article, and the node's name in
/// brackets that reports add to a role: `the leader (n2)`.
pub(crate) fn target(line: &mut Line) -> Result<Target> {
    let article = line.peek();
    if ARTICLES.contains(&article) {
        line.take(article);
    }
    let word = line.peek();
    if parse_numbered_name('n', word).is_some() {
        return node(line).map(Target::Node);
    }
    let (role, group) = (split_role(word).0, split_role(line.as_written(word)).1);
    if !is_role(role) {
        return Err(line.expected("a node such as n2 or a role such as leader"));
    }
    if group.is_some_and(|group| position_of(group).is_none() && escape(group) != group) {
        return Err(line.expected("a role in a group, such as leader@orders or leader@#2"));
    }
    line.take(word);
    let holder = line.peek();
    let name = holder.strip_prefix('(').and_then(|holder| holder.strip_suffix(')'));
    if name.is_some_and(|holder| parse_numbered_name('n', holder).is_some()) {
        line.take(holder);
    }
    Ok(role_target(role, group))
}

fn node(line: &mut Line) -> Result<NodeId> {
    let word = line.peek();
    let number =
        parse_numbered_name('n', word).ok_or_else(|| line.expected("a node such as n2"))?;
    if number == 0 {
        return Err(line.error("there is no node n0: nodes are counted from n1"));
    }
    let number = line.at_most(number, u64::from(u32::MAX))?;
    line.take(word);
    Ok(NodeId(number as u32))
}

pub(crate) fn client(line: &mut Line) -> Result<Option<ClientId>> {
    let word = line.peek();
    let client = match parse_numbered_name('c', word) {
        Some(number) => ClientId(line.at_most(number, u64::from(u32::MAX))? as u32),
        None if word == ClientId::PROBE.to_string() => ClientId::PROBE,
        None => return Ok(None),
    };
    line.take(word);
    Ok(Some(client))
}

fn point(line: &mut Line) -> Result<Option<CrashPoint>> {
    if line.take_if("before") {
        line.expect(&["its", "next"])?;
        let word = line.peek();
        let kind = match word {
            "sync" => EffectKind::Sync,
            "send" => EffectKind::Send,
            "answer" => EffectKind::Answer,
            _ => return Err(line.unknown("effect", &["sync", "send", "answer"])),
        };
        line.take(word);
        return Ok(Some(CrashPoint::Before(kind)));
    }
    if line.take_if("after") {
        line.expect(&["effect"])?;
        let effects = line.number("a number of effects, such as 3", u64::from(u32::MAX))?;
        line.expect(&["of", "its", "next", "event"])?;
        return Ok(Some(CrashPoint::AfterEffect(effects as u32)));
    }
    Ok(None)
}

/// Parses groups of nodes, up to the end of the line or to the word `end` followed by a duration.
/// If `end` is not empty, `n1 -- n2` is another way to write `n1 | n2`.
pub(crate) fn groups(line: &mut Line, end: &str) -> Result<Vec<Vec<Target>>> {
    let mut groups = Vec::new();
    let is_end = |line: &Line| {
        // A role may have the same name as the word `end`, so check that a duration follows.
        let next = || line.rest().split_whitespace().nth(1).unwrap_or("");
        let duration_follows = || next().starts_with(|c: char| c.is_ascii_digit());
        line.is_empty() || (line.peek() == end && duration_follows())
    };
    if is_end(line) {
        return Ok(groups);
    }
    let mut group = Vec::new();
    while !is_end(line) {
        if line.take_if("|") || (!end.is_empty() && line.take_if("--")) {
            groups.push(std::mem::take(&mut group));
        } else {
            group.push(target(line)?);
        }
    }
    groups.push(group);
    Ok(groups)
}

pub(crate) fn link(line: &mut Line) -> Result<(Target, Target)> {
    let from = target(line)?;
    line.expect(&["->"])?;
    Ok((from, target(line)?))
}

/// Parses `the 2nd n1 -> n3 from here`.
pub(crate) fn message(line: &mut Line) -> Result<(u32, Target, Target)> {
    let nth = nth(line)?;
    let (from, to) = link(line)?;
    line.expect(&["from", "here"])?;
    Ok((nth, from, to))
}

/// Parses `the 2nd`.
pub(crate) fn nth(line: &mut Line) -> Result<u32> {
    nth_of(line, "message")
}

fn nth_of(line: &mut Line, noun: &str) -> Result<u32> {
    line.take_if("the");
    let word = line.peek();
    let nth = ordinal(word)
        .ok_or_else(|| line.expected(&format!("the number of a {noun}, such as `the 2nd`")))?;
    if nth == 0 {
        return Err(line.error(format!("there is no 0th {noun}: {noun}s are counted from the 1st")));
    }
    let nth = line.at_most(nth, u64::from(u32::MAX))? as u32;
    line.take(word);
    Ok(nth)
}

pub(crate) fn duration(line: &mut Line) -> Result<Duration> {
    if line.is_empty() {
        return Err(line.expected("a time such as 20ms"));
    }
    let word = line.peek();
    take_duration(line, word, word)
}

/// Parses `text`, the duration part of the next word, and skips that word.
fn take_duration(line: &mut Line, word: &str, text: &str) -> Result<Duration> {
    let (word, text) = with_unit(line, word, text);
    let micros = parse_micros(text).map_err(|what| line.error(what))?;
    line.take(word);
    Ok(Duration::from_micros(micros))
}

/// Extends the next word and `text`, its duration part, by a unit that stands apart: `5 s`.
fn with_unit<'a>(line: &Line<'a>, word: &str, text: &str) -> (&'a str, &'a str) {
    let rest = line.rest();
    let after = rest[word.len()..].trim_start();
    let unit = after.split_whitespace().next().unwrap_or("");
    let is_apart = text.ends_with(|c: char| c.is_ascii_digit()) && unit_micros(unit).is_some();
    let end = if is_apart { rest.len() - after.len() + unit.len() } else { word.len() };
    (&rest[..end], &rest[word.len() - text.len()..end])
}

/// Parses a duration after a given word: `for 500ms`.
pub(super) fn duration_after(line: &mut Line, word: &str) -> Result<Duration> {
    line.expect(&[word])?;
    duration(line)
}

/// Parses a percentage up to `max`.
pub(crate) fn percent(line: &mut Line, max: u8) -> Result<u8> {
    let word = line.peek();
    let percent = word.strip_suffix('%').and_then(digits);
    let percent = percent.ok_or_else(|| line.expected("a percentage such as 40%"))?;
    let percent = u8::try_from(percent)
        .ok()
        .filter(|percent| *percent <= max)
        .ok_or_else(|| line.error(format!("`{}` is too large: at most {max}%", excerpt(word))))?;
    line.take(word);
    Ok(percent)
}

/// Parses `keeping 40%`; without it, the percentage is 0.
fn kept_percent(line: &mut Line) -> Result<u8> {
    if line.take_if("keeping") { percent(line, 100) } else { Ok(0) }
}
