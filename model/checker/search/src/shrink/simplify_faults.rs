//! Simplifies what remains: removes or reduces noise, replaces faults by weaker ones with smaller
//! numbers, lowers the seed, and narrows the claim to what is needed.

use super::{Cursor, Offer, PassContext};
use schism_core::fault::{
    ALL_ACTIONS, ClockFault, DiskCall, DiskFault, Fault, FaultKind, HostFault, KeptData,
    LINK_RESETS, LinkFault, ManualStep, Nemesis, Overflow, ReplyLoss, Target, word_of_action,
};
use schism_core::schedule::{Action, Anchor, Noise, Schedule, Step, When};
use schism_history::seed::{Ratio, Seed};
use schism_recording::trace::{MessageFault, NoiseFault};
use std::time::Duration;

/// Turns noise off.
pub(crate) fn remove_noise<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    if cursor.next_below(1).is_none() {
        return Offer::Done;
    }
    Offer::from_option(best.noise.map(|_| Schedule { noise: None, ..best.clone() }))
}

/// Noise that hits fewer than one message in this many affects hardly any run.
const RATE_OF_MAX: u64 = 10_000;

/// Halves the noise again and again. The messages that are still hit are a subset of those before.
pub(crate) fn halve_noise<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let halved = best.noise.filter(|noise| noise.rate.denominator < RATE_OF_MAX).map(|noise| {
        let rate = Ratio::new(noise.rate.numerator, noise.rate.denominator * 2);
        Noise { rate, ..noise }
    });
    match (halved, cursor.next_below(16)) {
        (Some(noise), Some(_)) => Offer::Try(Schedule { noise: Some(noise), ..best.clone() }),
        _ => Offer::Done,
    }
}

/// Replaces noise by steps that do the same: `@120ms drop the 2nd n1 -> n3 from here`. They come
/// before the other steps, in order of time.
pub(crate) fn replace_noise_by_steps<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    if cursor.next_below(1).is_none() || best.noise.is_none() || context.noise_hits.is_empty() {
        return Offer::Done;
    }
    let mut steps: Vec<Step<Op>> = context.noise_hits.iter().map(noise_to_step).collect();
    let added = steps.len();
    steps.extend(best.steps.iter().cloned().map(|mut step| {
        if let When::On(Anchor::Acked(index) | Anchor::Answered(index), _) = &mut step.when {
            *index += added;
        }
        step
    }));
    Offer::Try(Schedule { noise: None, steps, ..best.without_steps() })
}

/// The step with the same effect as noise had on one message.
#[deny(clippy::wildcard_enum_match_arm)]
fn noise_to_step<Op>(hit: &NoiseFault) -> Step<Op> {
    let (from, to) = (Target::Node(hit.from), Target::Node(hit.to));
    let nth = hit.nth;
    let fault = match hit.fault {
        MessageFault::Lost => Fault::Drop { nth, from, to },
        MessageFault::Delayed(by) => Fault::Delay { nth, from, to, by },
        MessageFault::Duplicated(by) => Fault::Double { nth, from, to, by },
        MessageFault::Reordered => Fault::Swap { nth, from, to },
        MessageFault::Corrupted(bit) => Fault::Corrupt { nth, from, to, bit },
        _ => unreachable!(),
    };
    Step { when: When::At(hit.sent), action: Action::Fault(fault) }
}

/// Replaces a fault by a weaker one: a crash at a certain point by a plain crash, a power loss by a
/// crash.
pub(crate) fn weaken_fault<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const VARIANTS: usize = 3;
    let Some(n) = cursor.next_below(best.steps.len() * VARIANTS) else { return Offer::Done };
    let Action::Fault(fault) = &best.steps[n / VARIANTS].action else { return Offer::Skip };
    let weaker = match (n % VARIANTS, fault.clone()) {
        (0, fault) if fault.without_power_loss().is_some() => fault.without_power_loss(),
        (1, Fault::AtFile { node, kept: None, .. } | Fault::Crash { node, point: Some(_) }) => {
            Some(Fault::Crash { node, point: None })
        }
        (1, Fault::AtFile { node, .. }) => {
            Some(Fault::PowerLoss { node, point: None, kept_percent: 0 })
        }
        (2, Fault::AtFile { node, point, kept: Some(_) }) => {
            Some(Fault::AtFile { node, point, kept: Some(KeptData::Percent(0)) })
        }
        (1, Fault::PowerLoss { node, point: Some(_), kept_percent }) => {
            Some(Fault::PowerLoss { node, point: None, kept_percent })
        }
        (1, Fault::PowerLossKeepingPages { node, point: Some(_), pages }) => {
            Some(Fault::PowerLossKeepingPages { node, point: None, pages })
        }
        (
            2,
            Fault::PowerLoss { node, point, kept_percent: 1.. }
            | Fault::PowerLossKeepingPages { node, point, .. },
        ) => Some(Fault::PowerLoss { node, point, kept_percent: 0 }),
        (variant, fault) => {
            weaken_network_fault(&fault, variant).or_else(|| weaken_node_fault(fault, variant))
        }
    };
    let weaker = weaker.filter(|weaker| weaker.kind().is_none_or(|kind| best.claim.includes(kind)));
    Offer::from_option(weaker.map(|fault| with_fault(best, n / VARIANTS, fault)))
}

/// Makes the numbers in faults smaller or rounder.
pub(crate) fn reduce_fault_numbers<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const VARIANTS: usize = 3;
    let Some(n) = cursor.next_below(best.steps.len() * VARIANTS) else { return Offer::Done };
    let Action::Fault(fault) = &best.steps[n / VARIANTS].action else { return Offer::Skip };
    let mut fault = fault.clone();
    let is_smaller = reduce_number(&mut fault, n % VARIANTS);
    Offer::from_option(is_smaller.then(|| with_fault(best, n / VARIANTS, fault)))
}

/// Tries the first few seeds: a failure that needs no particular seed should not name one.
pub(crate) fn lower_seed<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    match cursor.next_below(4) {
        Some(n) if (n as u64) < best.seed.0 => {
            Offer::Try(Schedule { seed: Seed(n as u64), ..best.clone() })
        }
        Some(_) => Offer::Skip,
        None => Offer::Done,
    }
}

/// Narrows the claim to what the steps and the noise need, which shows the weakest claim that is
/// broken.
pub(crate) fn narrow_claim<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    if cursor.next_below(1).is_none() {
        return Offer::Done;
    }
    let needs = |kind: FaultKind| {
        let written = best
            .steps
            .iter()
            .any(|step| matches!(&step.action, Action::Fault(fault) if fault.kind() == Some(kind)));
        written || (best.noise.is_some() && FaultKind::NOISE.contains(&kind))
    };
    let unneeded: Vec<FaultKind> = best.claim.kinds().filter(|kind| !needs(*kind)).collect();
    let claim = unneeded.into_iter().fold(best.claim.clone(), Nemesis::without);
    let is_used = |own: &str| {
        let is_own = |step: &Step<Op>| match &step.action {
            Action::Fault(Fault::Disturb { name, .. }) if name == own => true,
            Action::Fault(Fault::ResetLink { .. }) => own == LINK_RESETS,
            Action::Fault(Fault::Intercept(what)) => what.loss.word_in(&best.claim) == Some(own),
            Action::Fault(fault) => fault
                .action_name()
                .is_some_and(|name| own == ALL_ACTIONS || own == word_of_action(name)),
            _ => false,
        };
        best.steps.iter().any(is_own)
    };
    let claim = claim.retain_disturbances(is_used);
    Offer::from_option((claim != best.claim).then(|| Schedule { claim, ..best.clone() }))
}

/// A weaker fault of a link, a message or a request. `variant` selects one of three; `None` if this
/// fault has no such variant.
fn weaken_network_fault(fault: &Fault, variant: usize) -> Option<Fault> {
    match (variant, fault.clone()) {
        #[deny(clippy::wildcard_enum_match_arm)]
        (0, Fault::Link { from, to, what, .. }) => match what {
            LinkFault::Loses { .. } => Some(Fault::Drop { nth: 1, from, to }),
            LinkFault::Late { by } => Some(Fault::Delay { nth: 1, from, to, by }),
            LinkFault::Narrow { .. } => None,
            _ => unreachable!(),
        },
        (1, Fault::Link { from, to, what, lasts }) => {
            let what = match what {
                LinkFault::Loses { ratio } if ratio != Ratio::new(1, 1) => {
                    LinkFault::Loses { ratio: Ratio::new(1, 1) }
                }
                LinkFault::Narrow { per_second, queue, overflow: Overflow::DropOldest } => {
                    let overflow = Overflow::DropNewest;
                    LinkFault::Narrow { per_second, queue, overflow }
                }
                // A narrow link makes messages late, so a plain delay may be enough.
                LinkFault::Narrow { per_second, .. } => {
                    let by = 1_000 / u64::from(per_second.max(1));
                    LinkFault::Late { by: Duration::from_millis(by) }
                }
                _ => return None,
            };
            Some(Fault::Link { from, to, what, lasts })
        }
        (2, Fault::Link { from, to, what: LinkFault::Narrow { .. }, lasts }) => {
            let what = LinkFault::Loses { ratio: Ratio::new(1, 1) };
            Some(Fault::Link { from, to, what, lasts })
        }
        (0, Fault::Flap { groups, .. }) => Some(match &groups[..] {
            [one, other] if one.len() == 1 && other.len() == 1 => {
                Fault::Cut { from: one[0].clone(), to: other[0].clone(), both: true }
            }
            _ => Fault::Partition { groups },
        }),
        // The links may have to fail only once.
        (1, Fault::Flap { groups, every, lasts }) if every != lasts => {
            Some(Fault::Flap { groups, every: lasts, lasts })
        }
        (0, Fault::Ring { order }) if !order.is_empty() => Some(Fault::Ring { order: Vec::new() }),
        (0, Fault::Corrupt { nth, from, to, .. }) => Some(Fault::Drop { nth, from, to }),
        (0, Fault::Double { nth, from, to, by }) if !by.is_zero() => {
            Some(Fault::Double { nth, from, to, by: Duration::ZERO })
        }
        (0, Fault::DoubleRequest { nth, client, by }) if !by.is_zero() => {
            Some(Fault::DoubleRequest { nth, client, by: Duration::ZERO })
        }
        _ => None,
    }
}

/// A weaker fault of a single node. `variant` selects one of three; `None` if this fault has no
/// such variant.
fn weaken_node_fault(fault: Fault, variant: usize) -> Option<Fault> {
    match (variant, fault) {
        (0, Fault::Region { node, what }) => Some(what.of_node(node)),
        (0, Fault::CrashLoop { node, .. }) => Some(Fault::Crash { node, point: None }),
        (0, Fault::Disk { node, what }) => {
            let what = match what {
                DiskFault::Wiped => DiskFault::Reverted,
                DiskFault::Misdirects => DiskFault::Tears,
                DiskFault::FailsLater { nth, call, kept_percent } => {
                    DiskFault::failure(nth.saturating_sub(1), call, kept_percent)
                }
                DiskFault::Short { nth: nth @ 2.., call } => {
                    DiskFault::Short { nth: nth - 1, call }
                }
                DiskFault::Full { kept_percent, .. } => {
                    DiskFault::Fails { call: DiskCall::Write, kept_percent }
                }
                _ => return None,
            };
            Some(Fault::Disk { node, what })
        }
        (0, Fault::Clock { node, what }) => {
            let what = match what {
                ClockFault::Jitters { percent } | ClockFault::Wobbles { percent, .. } => {
                    ClockFault::Drifts { percent: percent.into() }
                }
                _ => return None,
            };
            Some(Fault::Clock { node, what })
        }
        (1, Fault::Clock { node, what }) => {
            let what = match what {
                ClockFault::Jitters { percent } | ClockFault::Wobbles { percent, .. } => {
                    ClockFault::Drifts { percent: -i16::from(percent) }
                }
                _ => return None,
            };
            Some(Fault::Clock { node, what })
        }
        // Data that is partly kept is one more thing to explain.
        (2, Fault::Disk { node, what }) => {
            let what = match what {
                DiskFault::FailsLater { nth, call, kept_percent: 1.. } => {
                    DiskFault::FailsLater { nth, call, kept_percent: 0 }
                }
                DiskFault::Fails { call, kept_percent: 1.. } => {
                    DiskFault::Fails { call, kept_percent: 0 }
                }
                DiskFault::Full { lasts, kept_percent: 1.. } => {
                    DiskFault::Full { lasts, kept_percent: 0 }
                }
                _ => return None,
            };
            Some(Fault::Disk { node, what })
        }
        _ => None,
    }
}

/// Makes a number of a fault smaller or rounder. `variant` selects one of three ways. Returns `false`
/// if this fault has no such variant.
fn reduce_number(fault: &mut Fault, variant: usize) -> bool {
    match fault {
        Fault::Drop { nth, .. }
        | Fault::Delay { nth, .. }
        | Fault::Double { nth, .. }
        | Fault::Swap { nth, .. }
        | Fault::Corrupt { nth, .. }
        | Fault::DoubleRequest { nth, .. }
        | Fault::CrashLoop { times: nth, .. }
            if variant == 0 && *nth > 1 =>
        {
            *nth -= 1;
        }
        // The argument 0 would end a disturbance that lasts.
        Fault::Disturb { name, argument, lasts, .. }
            if variant == 0
                && *argument > u64::from(lasts.is_some())
                && !HostFault::parse(name).is_some_and(HostFault::is_worse_if_smaller) =>
        {
            *argument /= 2;
        }
        Fault::Corrupt { bit, .. } if variant == 1 && *bit > 0 => *bit /= 2,
        Fault::Manual(ManualStep::Next { events }) if variant == 0 && *events > 1 => *events /= 2,
        Fault::Manual(ManualStep::Next { events }) if variant == 1 && *events > 1 => *events -= 1,
        Fault::Link { what, .. } if variant == 0 => return reduce_link_fault(what),
        Fault::Slow { by, .. } | Fault::WakeLate { by, .. } if variant == 0 => {
            return shorten(by, 1);
        }
        Fault::AtFile { point, .. } if variant == 0 && point.nth > 1 => point.nth = 1,
        Fault::AtFile { point, .. } if variant == 1 && point.nth > 2 => point.nth -= 1,
        Fault::Intercept(what) if variant == 0 && what.nth > 1 => what.nth = 1,
        Fault::Intercept(what) if variant == 1 && what.nth > 2 => what.nth -= 1,
        Fault::Intercept(what) if variant == 2 && what.part.is_some() => what.part = None,
        Fault::Intercept(what) if variant == 2 => {
            let ReplyLoss::LastingError(error, _) = what.loss else { return false };
            what.loss = ReplyLoss::Error(error);
        }
        Fault::Disk { what, .. } | Fault::FileDamage { what, .. } => {
            return reduce_disk_fault(what, variant);
        }
        Fault::PowerLossKeepingPages { pages, .. } => {
            let Some(simpler) = pages.simpler(variant) else { return false };
            *pages = simpler;
        }
        Fault::Clock { what, .. } => return reduce_clock_fault(what, variant),
        Fault::Delay { by: duration, .. }
        | Fault::Hurry { by: duration, .. }
        | Fault::Double { by: duration, .. }
        | Fault::DoubleRequest { by: duration, .. }
        | Fault::Flap { lasts: duration, .. }
        | Fault::Link { lasts: duration, .. }
        | Fault::Disturb { lasts: Some(duration), .. }
        | Fault::Slow { lasts: duration, .. }
        | Fault::WakeLate { lasts: duration, .. }
        | Fault::CrashLoop { every: duration, .. }
        | Fault::RollingRestart { every: duration } => return shorten(duration, variant),
        _ => return false,
    }
    true
}

fn reduce_link_fault(what: &mut LinkFault) -> bool {
    match what {
        LinkFault::Late { by } => return shorten(by, 1),
        LinkFault::Narrow { queue, .. } if *queue > 0 => *queue /= 2,
        _ => return false,
    }
    true
}

fn reduce_disk_fault(what: &mut DiskFault, variant: usize) -> bool {
    match what {
        DiskFault::Slow { by, .. } if variant == 0 => return shorten(by, 1),
        DiskFault::Slow { lasts, .. }
        | DiskFault::Lies { lasts }
        | DiskFault::Full { lasts, .. } => {
            return shorten(lasts, variant);
        }
        DiskFault::Flips { bit } if variant == 0 && *bit > 0 => *bit /= 2,
        DiskFault::Loses { file } if variant == 0 && *file > 1 => *file -= 1,
        _ => return false,
    }
    true
}

fn reduce_clock_fault(what: &mut ClockFault, variant: usize) -> bool {
    match what {
        ClockFault::Drifts { percent } if variant == 0 && *percent / 2 != 0 => *percent /= 2,
        ClockFault::Wobbles { percent, .. } | ClockFault::Jitters { percent }
            if variant == 0 && *percent > 1 =>
        {
            *percent /= 2;
        }
        ClockFault::Wobbles { every: duration, .. } | ClockFault::Freezes { lasts: duration } => {
            return shorten(duration, variant);
        }
        _ => return false,
    }
    true
}

/// Halves a duration, or rounds it down to 50 ms. Returns `false` if that leaves nothing or changes
/// nothing.
fn shorten(duration: &mut Duration, variant: usize) -> bool {
    let ms = duration.as_millis() as u64;
    let less = match variant {
        1 => ms / 2,
        _ => ms / 50 * 50,
    };
    let is_shorter = 0 < less && less < ms;
    if is_shorter {
        *duration = Duration::from_millis(less);
    }
    is_shorter
}

pub(super) fn with_fault<Op: Clone>(
    best: &Schedule<Op>,
    step: usize,
    fault: Fault,
) -> Schedule<Op> {
    let mut schedule = best.clone();
    schedule.steps[step].action = Action::Fault(fault);
    schedule
}
