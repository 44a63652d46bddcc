//! Writes schedules and their parts as text that can be parsed again.
//!
//! Fields of a line are separated by two spaces, and in a whole schedule the actions are aligned,
//! because people read this text when a test has failed.

use super::lexer::{ordinal_ending, size_text};
use crate::fault::{
    ClockFault, CrashPoint, DiskFault, Fault, HostFault, KeptData, LinkFault, ManualStep, Target,
};
use crate::schedule::{Action, Anchor, Schedule, Step, Timing, When};
use schism_history::internal::text::DurationText;
use schism_history::time::micros;
use std::fmt::{self, Display, Write};
use std::time::Duration;

impl<Op: Display> Display for Schedule<Op> {
    /// Writes the header, then one line for each step, without a line break at the end.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut when = String::new();
        let mut width = 0;
        for step in &self.steps {
            when.clear();
            write!(when, "{}", step.when)?;
            width = width.max(when.len());
        }
        f.write_str(&self.header())?;
        for step in &self.steps {
            when.clear();
            write!(when, "{}", step.when)?;
            write!(f, "\n  {when:width$}  {}", self.with_names(&step.action))?;
        }
        Ok(())
    }
}

impl<Op: Display> Schedule<Op> {
    /// Writes the schedule on one line, for an environment variable or a message. It can be parsed
    /// again, because `;` ends a line just as a line break does.
    ///
    /// ```
    /// use schism::{Schedule, spec::kv};
    /// let text = "nodes 3  quiet; @elected  crash leader; @+5ms  c0 -> n2  get k1";
    /// let schedule: Schedule<kv::Op> = text.parse()?;
    /// assert_eq!(schedule.one_line(), text);
    /// # Ok::<(), schism::Error>(())
    /// ```
    #[must_use]
    pub fn one_line(&self) -> String {
        let mut text = self.header();
        for step in &self.steps {
            // Writing to a string fails only if the operation's own `Display` does. The reader then
            // reports the truncated text.
            let _ = write!(
                text,
                "; {}",
                Step { when: step.when, action: self.with_names(&step.action) }
            );
        }
        text
    }
}

#[doc(hidden)]
impl<Op: Display> Schedule<Op> {
    /// An action with the names that a target file gives its nodes.
    pub fn with_names<'a>(&self, action: &'a Action<Op>) -> Action<&'a Op> {
        let mut action = match action {
            Action::Request { client, to, op } => {
                Action::Request { client: *client, to: to.clone(), op }
            }
            Action::Fault(fault) => Action::Fault(fault.clone()),
            Action::Expect(expectation) => Action::Expect(expectation.clone()),
            Action::Load(load) => Action::Load(load.clone()),
        };
        action.targets_mut().into_iter().for_each(|target| *target = self.claim.with_name(target));
        action
    }
}

impl<Op> Schedule<Op> {
    /// The first line of the schedule's text: `nodes 3  quiet  survives partitions`.
    #[must_use]
    pub fn header(&self) -> String {
        let mut fields = vec![format!("nodes {}", self.nodes)];
        if self.seed.0 != 0 {
            fields.push(format!("seed {}", self.seed));
        }
        match self.noise {
            None => fields.push("quiet".to_owned()),
            Some(noise) => fields.push(format!("noise {} {}", noise.seed, noise.rate)),
        }
        let defaults = timing_words(&Timing::DEFAULT);
        for ((word, span), (_, default)) in timing_words(&self.timing).into_iter().zip(defaults) {
            if micros(span) != micros(default) {
                fields.push(format!("{word} {}", duration_text(span)));
            }
        }
        fields.extend(self.header.idle.map(|time| format!("idle {}", duration_text(time))));
        if let Some(version) = self.header.version {
            // The releases that have only these versions know only this word.
            let word = if version.number() <= 3 { "kernel" } else { "version" };
            fields.push(format!("{word} {}", version.number()));
        }
        if !self.header.settings.is_empty() {
            let values =
                self.header.settings.iter().map(|(name, value)| format!(" {name}={value}"));
            fields.push(format!("settings{}", values.collect::<String>()));
        }
        let claim = self.claim.to_string();
        if !claim.is_empty() {
            fields.push(format!("survives {claim}"));
        }
        fields.join("  ")
    }
}

const fn timing_words(timing: &Timing) -> [(&'static str, Duration); 5] {
    [
        ("latency", timing.latency),
        ("client-latency", timing.client_latency),
        ("client-timeout", timing.client_timeout),
        ("linger", timing.linger),
        ("settle", timing.settle),
    ]
}

impl<Op: Display> Display for Step<Op> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}  {}", self.when, self.action)
    }
}

impl Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            When::At(time) => write!(f, "@{}", DurationText(time.0)),
            When::After(span) => write!(f, "@+{}", duration_text(span)),
            When::On(anchor, span) if micros(span) == 0 => write!(f, "{anchor}"),
            When::On(anchor, span) => write!(f, "{anchor} +{}", duration_text(span)),
        }
    }
}

impl Display for Anchor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Anchor::Elected(None) => f.write_str("@elected"),
            Anchor::Elected(Some(node)) => write!(f, "@elected {node}"),
            Anchor::Acked(step) => write!(f, "@acked {}", step.saturating_add(1)),
            Anchor::Answered(step) => write!(f, "@answered {}", step.saturating_add(1)),
            Anchor::Down(node) => write!(f, "@down {node}"),
        }
    }
}

impl<Op: Display> Display for Action<Op> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Request { client, to, op } => write!(f, "{client} -> {to}  {op}"),
            Action::Fault(fault) => write!(f, "{fault}"),
            Action::Expect(expect) => write!(f, "expect {expect}"),
            Action::Load(load) => write!(f, "{load}"),
        }
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Crash { node, point } => {
                write!(f, "crash {node}")?;
                write_point(f, *point)
            }
            Fault::PowerLoss { node, point, kept_percent } => {
                write_power_loss(f, node, *point, KeptData::Percent(*kept_percent))
            }
            Fault::PowerLossKeepingPages { node, point, pages } => {
                write_power_loss(f, node, *point, KeptData::Pages(*pages))
            }
            Fault::FileDamage { node, what, files } => write!(f, "disk {node} {what} in {files}"),
            Fault::Stop { node } => write!(f, "stop {node}"),
            Fault::Restart { node } => write!(f, "restart {node}"),
            Fault::Pause { node } => write!(f, "pause {node}"),
            Fault::Resume { node } => write!(f, "resume {node}"),
            Fault::Partition { groups } => write_groups(f, "partition", groups),
            Fault::Isolate { node } => write!(f, "isolate {node}"),
            Fault::Cut { from, to, both: false } => write!(f, "cut {from} -> {to}"),
            Fault::Cut { from, to, both: true } => write!(f, "cut {from} -- {to}"),
            Fault::Heal => f.write_str("heal"),
            Fault::Hold { from, to } => write!(f, "hold {from} -> {to}"),
            Fault::Release { from, to } => write!(f, "release {from} -> {to}"),
            Fault::Drop { nth, from, to } => {
                write!(f, "drop the {nth}{} {from} -> {to} from here", ordinal_ending(*nth))
            }
            Fault::Hurry { node, by } => write!(f, "hurry {node} {}", duration_text(*by)),
            Fault::CrashLoop { node, times, every } => {
                write!(f, "crash {node} {times} times every {}", duration_text(*every))
            }
            Fault::RestartAll => f.write_str("restart-all"),
            Fault::RollingRestart { every } => {
                write!(f, "rolling-restart every {}", duration_text(*every))
            }
            Fault::Slow { node, by, lasts } => {
                write!(f, "slow {node} by {} for {}", duration_text(*by), duration_text(*lasts))
            }
            Fault::Disk { node, what } => write_disk_fault(f, node, *what),
            Fault::Clock { node, what } => write_clock(f, node, *what),
            Fault::Manual(step) => write_manual_step(f, step),
            Fault::Mend { node } => write!(f, "mend {node}"),
            Fault::Region { node, what } => write!(f, "{} the region of {node}", what.word()),
            Fault::WriteBack { node } => write!(f, "disk {node} writes back"),
            Fault::Backup { node } => write!(f, "backup {node}"),
            Fault::Echo { from, to } => write!(f, "echo {from} -> {to}"),
            Fault::Clear { from, to } => write!(f, "clear {from} -> {to}"),
            Fault::AtFile { .. }
            | Fault::Stall { .. }
            | Fault::Preempt { .. }
            | Fault::PadValues { .. }
            | Fault::Disturb { .. }
            | Fault::Available { .. }
            | Fault::Act { .. }
            | Fault::Operator(_)
            | Fault::Undo { .. }
            | Fault::WakeLate { .. }
            | Fault::Intercept(_)
            | Fault::Run { .. } => write_program_step(f, self),
            Fault::Ring { .. }
            | Fault::Bridge { .. }
            | Fault::ResetLink { .. }
            | Fault::Flap { .. }
            | Fault::Delay { .. }
            | Fault::Double { .. }
            | Fault::Swap { .. }
            | Fault::Corrupt { .. }
            | Fault::Link { .. }
            | Fault::Retry { .. }
            | Fault::DoubleRequest { .. } => write_network(f, self),
        }
    }
}

fn write_disk_fault(f: &mut fmt::Formatter<'_>, node: &Target, what: DiskFault) -> fmt::Result {
    match what {
        DiskFault::Wiped => write!(f, "wipe {node}"),
        DiskFault::Reverted => write!(f, "revert {node}"),
        _ => write!(f, "disk {node} {what}"),
    }
}

fn write_power_loss(
    f: &mut fmt::Formatter<'_>,
    node: &Target,
    point: Option<CrashPoint>,
    kept: KeptData,
) -> fmt::Result {
    write!(f, "power-loss {node}")?;
    write_point(f, point)?;
    write_kept(f, kept)
}

/// Writes a step that depends on the system: on its programs, its operator or its claims.
fn write_program_step(f: &mut fmt::Formatter<'_>, fault: &Fault) -> fmt::Result {
    match fault {
        Fault::AtFile { node, point, kept: None } => write!(f, "crash {node} {point}"),
        Fault::AtFile { node, point, kept: Some(kept) } => {
            write!(f, "power-loss {node} {point}")?;
            write_kept(f, *kept)
        }
        Fault::Stall { node, nth, every, by, lasts } => {
            let [by, lasts] = [*by, *lasts].map(duration_text);
            write!(f, "stall {node} at lock {nth} of every {every} by {by} for {lasts}")
        }
        Fault::Preempt { node, plan, by, lasts } => {
            let [by, lasts] = [*by, *lasts].map(duration_text);
            write!(f, "stall {node} at {plan} by {by} for {lasts}")
        }
        Fault::PadValues { bytes } => write!(f, "pad values to {}", size_text(*bytes)),
        Fault::Disturb { node, name, argument, lasts } => match fault.as_version_change() {
            Some(true) => write!(f, "upgrade {node}"),
            Some(false) => write!(f, "downgrade {node}"),
            None => write_disturbance(f, node, (name, *argument), *lasts),
        },
        Fault::Available { claim, lasts } => {
            write!(f, "available {claim} for {}", duration_text(*lasts))
        }
        Fault::WakeLate { node, by, lasts } => {
            write!(f, "wake {node} late by {} for {}", duration_text(*by), duration_text(*lasts))
        }
        Fault::Intercept(what) => write!(f, "{what}"),
        Fault::Act { node, name } => write!(f, "act {node} {name}"),
        Fault::Operator(step) => write!(f, "{step}"),
        Fault::Undo { node, name } => write!(f, "undo {node} {name}"),
        Fault::Run { command, seed: None } => write!(f, "run {command}"),
        Fault::Run { command, seed: Some(seed) } => write!(f, "run {command} seed {seed}"),
        // The caller writes all other faults.
        _ => Ok(()),
    }
}

fn write_kept(f: &mut fmt::Formatter<'_>, kept: KeptData) -> fmt::Result {
    match kept {
        KeptData::Percent(0) => Ok(()),
        KeptData::Percent(percent) => write!(f, " keeping {percent}%"),
        KeptData::Pages(pages) => write!(f, " keeping {pages}"),
    }
}

fn write_disturbance(
    f: &mut fmt::Formatter<'_>,
    node: &Target,
    (name, argument): (&str, u64),
    lasts: Option<Duration>,
) -> fmt::Result {
    write!(f, "disturb {node} {name}")?;
    let has_no_argument = HostFault::has_no_argument(name) || name == crate::fault::REMOVE_MEMBER;
    if argument != 1 || (lasts.is_none() && !has_no_argument) {
        write!(f, " {argument}")?;
    }
    lasts.map_or(Ok(()), |lasts| write!(f, " for {}", duration_text(lasts)))
}

/// Writes a fault of the network, of single messages or of client requests.
fn write_network(f: &mut fmt::Formatter<'_>, fault: &Fault) -> fmt::Result {
    match fault {
        Fault::Ring { order } => {
            f.write_str("ring")?;
            order.iter().try_for_each(|node| write!(f, " {node}"))
        }
        Fault::Bridge { node } => write!(f, "bridge {node}"),
        Fault::ResetLink { from, to } => write!(f, "reset {from} -- {to}"),
        Fault::Flap { groups, every, lasts } => {
            let is_cut = every == lasts && groups.len() > 1;
            let word = if is_cut { "cut" } else { "flap" };
            match &groups[..] {
                [a, b] if a.len() == 1 && b.len() == 1 => {
                    write!(f, "{word} {} -- {}", a[0], b[0])?;
                }
                _ => write_groups(f, word, groups)?,
            }
            if !is_cut {
                write!(f, " every {}", duration_text(*every))?;
            }
            write!(f, " for {}", duration_text(*lasts))
        }
        Fault::Delay { nth, from, to, by } => {
            let (ending, by) = (ordinal_ending(*nth), duration_text(*by));
            write!(f, "delay the {nth}{ending} {from} -> {to} from here by {by}")
        }
        Fault::Double { nth, from, to, by } => {
            write!(f, "double the {nth}{} {from} -> {to} from here", ordinal_ending(*nth))?;
            write_by(f, *by)
        }
        Fault::Swap { nth, from, to } => {
            write!(f, "swap the {nth}{} {from} -> {to} from here", ordinal_ending(*nth))
        }
        Fault::Corrupt { nth, from, to, bit } => {
            let ending = ordinal_ending(*nth);
            write!(f, "corrupt the {nth}{ending} {from} -> {to} from here bit {bit}")
        }
        Fault::Link { from, to, what, lasts } => write_link(f, (from, to), *what, *lasts),
        Fault::Retry { client, to } => write!(f, "{client} again -> {to}"),
        Fault::DoubleRequest { nth, client, by } => {
            let ending = ordinal_ending(*nth);
            write!(f, "double the {nth}{ending} request of {client} from here")?;
            write_by(f, *by)
        }
        // The caller writes all other faults.
        _ => Ok(()),
    }
}

/// Writes a manual step.
fn write_manual_step(f: &mut fmt::Formatter<'_>, step: &ManualStep) -> fmt::Result {
    match step {
        ManualStep::Begin => f.write_str("by-hand"),
        ManualStep::End => f.write_str("let-go"),
        ManualStep::Next { events: 1 } => f.write_str("next"),
        ManualStep::Next { events } => write!(f, "next {events}"),
        ManualStep::Deliver { nth, from, to } => {
            write!(f, "deliver {}{from} -> {to}", OrdinalPrefix(*nth))
        }
        ManualStep::Repeat { nth, from, to } => {
            write!(f, "repeat {}{from} -> {to}", OrdinalPrefix(*nth))
        }
        ManualStep::Lose { nth, from, to } => {
            write!(f, "lose {}{from} -> {to}", OrdinalPrefix(*nth))
        }
        ManualStep::Fire { nth: 1, node } => write!(f, "fire {node}"),
        ManualStep::Fire { nth, node } => write!(f, "fire {}timer of {node}", OrdinalPrefix(*nth)),
        ManualStep::Sync { node } => write!(f, "synced {node}"),
        ManualStep::GiveUp { client } => write!(f, "give-up {client}"),
    }
}

fn write_clock(f: &mut fmt::Formatter<'_>, node: &Target, what: ClockFault) -> fmt::Result {
    match what {
        ClockFault::Drifts { percent } => write!(f, "drift {node} {percent:+}%"),
        ClockFault::Wobbles { percent, every } => {
            write!(f, "wobble {node} {percent}% every {}", duration_text(every))
        }
        ClockFault::Jitters { percent } => write!(f, "jitter {node} {percent}%"),
        ClockFault::Freezes { lasts } => write!(f, "freeze {node} for {}", duration_text(lasts)),
    }
}

fn write_point(f: &mut fmt::Formatter<'_>, point: Option<CrashPoint>) -> fmt::Result {
    match point {
        Some(point) => write!(f, " {point}"),
        None => Ok(()),
    }
}

fn write_link(
    f: &mut fmt::Formatter<'_>,
    (from, to): (&Target, &Target),
    what: LinkFault,
    lasts: Duration,
) -> fmt::Result {
    match what {
        LinkFault::Loses { ratio } => {
            write!(f, "lose {} in {} {from} -> {to}", ratio.numerator, ratio.denominator)?;
        }
        LinkFault::Late { by } => write!(f, "latency {from} -> {to} by {}", duration_text(by))?,
        LinkFault::Narrow { per_second, queue, overflow } => {
            let overflow = overflow.word();
            write!(f, "congest {from} -> {to} to {per_second}/s queue {queue} {overflow}")?;
        }
    }
    write!(f, " for {}", duration_text(lasts))
}

fn write_groups(f: &mut fmt::Formatter<'_>, word: &str, groups: &[Vec<Target>]) -> fmt::Result {
    f.write_str(word)?;
    for (position, group) in groups.iter().enumerate() {
        if position > 0 {
            f.write_str(" |")?;
        }
        for node in group {
            write!(f, " {node}")?;
        }
    }
    Ok(())
}

/// Writes the delay of a second copy; nothing if it is zero.
fn write_by(f: &mut fmt::Formatter<'_>, by: Duration) -> fmt::Result {
    if micros(by) == 0 { Ok(()) } else { write!(f, " by {}", duration_text(by)) }
}

/// Writes `the 2nd `, and nothing for the first.
struct OrdinalPrefix(u32);

impl fmt::Display for OrdinalPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            1 => Ok(()),
            nth => write!(f, "the {nth}{} ", ordinal_ending(nth)),
        }
    }
}

/// Formats a duration, rounded down to microseconds, the unit of virtual time.
pub(crate) const fn duration_text(span: Duration) -> DurationText {
    DurationText(micros(span))
}
