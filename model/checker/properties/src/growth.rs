//! Compares the idle periods of a run, to find traffic that stays high and resources that leak.
//!
//! A short run can only raise a suspicion, since pools fill up and timeouts free resources late. A warning needs many
//! repetitions, or a long wait.

use schism_core::warning::{Warning, WarningKind, Weight};
use schism_history::id::NodeId;
use schism_history::numbers::format_number;
use schism_recording::idle_periods::{IdlePeriod, REPETITIONS_MIN};
use schism_recording::trace::Remarks;
use std::collections::BTreeSet;
use std::time::Duration;

/// The length of an idle period that shows normal traffic, and of one that confirms high traffic.
pub const TRAFFIC_IDLE: Duration = Duration::from_secs(8);
const TRAFFIC_CONFIRMATION: Duration = Duration::from_secs(30);
/// High traffic exceeds the earlier rate by this factor, and also by this number of messages per second.
const TRAFFIC_FACTOR: u64 = 2;
const TRAFFIC_MARGIN: u64 = 10;
/// The number of repetitions that confirms a leak, and the idle time after the last.
pub const LEAK_REPETITIONS: usize = 6;
/// Pools fill up within this number of repetitions, so growth in all of them is a bug unless it is freed later.
pub const POOL_REPETITIONS: usize = 20;
const LEAK_CONFIRMATION: Duration = Duration::from_secs(60);

/// Adds the warnings that the idle periods show, and notes which kinds they have checked.
pub fn compare_idle_periods(remarks: &mut Remarks) {
    let periods = std::mem::take(&mut remarks.symptoms.idle.periods);
    compare_traffic(&periods, remarks);
    let outages = periods.chunk_by(|one, next| one.outage == next.outage);
    let outages: Vec<&[IdlePeriod]> = outages.filter(|it| !it[0].resources.is_empty()).collect();
    for repetitions in outages.chunk_by(|one, next| fault_before(&one[0]) == fault_before(&next[0]))
    {
        if repetitions.len() >= REPETITIONS_MIN {
            compare_resources(repetitions, remarks);
        }
    }
}

fn fault_before(period: &IdlePeriod) -> &str {
    period.outage.as_ref().map_or("", |outage| &outage.text)
}

fn mean(counts: &[u64]) -> u64 {
    counts.iter().sum::<u64>().div_ceil(counts.len().max(1) as u64)
}

fn compare_traffic(periods: &[IdlePeriod], remarks: &mut Remarks) {
    let length = |period: &IdlePeriod| period.until.since(period.from);
    let before = periods.iter().rfind(|it| it.outage.is_none());
    let after = periods.iter().rfind(|it| it.outage.is_some() && length(it) >= TRAFFIC_IDLE);
    let Some((before, after)) = before.zip(after) else { return };
    let usual = mean(&before.messages);
    if !before.has_formed && (after.writes > 0 || usual == 0) {
        // The cluster may not have formed yet, or had nothing to replicate.
        return;
    }
    // Gossip may grow with the data.
    let expected = usual * (after.writes as u64 + 1) / (before.writes as u64 + 1);
    let limit = (expected * TRAFFIC_FACTOR).max(expected + TRAFFIC_MARGIN);
    let late = &after.messages[after.messages.len() / 2..];
    if late.iter().all(|count| *count > limit) {
        if length(after) < TRAFFIC_CONFIRMATION {
            remarks.symptoms.suspected_warnings.insert(WarningKind::Traffic);
            return;
        }
        let text = format!(
            "and its peers still send {} messages per second after {} s without faults and requests; \
             before the first fault they sent {}",
            format_number(mean(late)),
            length(after).as_secs(),
            format_number(usual)
        );
        let warning = Warning::new(WarningKind::Traffic, after.busiest_node, "", text);
        remarks.warnings.push(warning.with_weight(Weight::Suspicion).at(after.until));
    }
    remarks.symptoms.checked_warnings.insert(WarningKind::Traffic);
}

/// `repetitions` has the idle periods after each repetition of one fault.
fn compare_resources(repetitions: &[&[IdlePeriod]], remarks: &mut Remarks) {
    let samples: Vec<&IdlePeriod> = repetitions.iter().filter_map(|it| it.last()).collect();
    let (first, last) = (samples[0], samples[samples.len() - 1]);
    let idle = last.until.since(repetitions[repetitions.len() - 1][0].from);
    let is_conclusive = samples.len() >= LEAK_REPETITIONS && idle >= LEAK_CONFIRMATION;
    let holds_data = |kind| matches!(kind, WarningKind::MemoryLeak | WarningKind::FileLeak);
    let is_comparable = |kind: WarningKind| !holds_data(kind) || first.writes == last.writes;
    let mut growing = BTreeSet::new();
    for resource @ (kind, _) in last.resources.keys().filter(|(kind, _)| is_comparable(*kind)) {
        // Each thread has a stack.
        if *kind == WarningKind::MemoryLeak && growing.contains(&WarningKind::ThreadLeak) {
            growing.insert(*kind);
        } else if let Some(leak) = find_leak(&samples, resource, is_conclusive) {
            growing.insert(*kind);
            remarks.warnings.extend(is_conclusive.then_some(leak));
        }
    }
    for kind in WarningKind::ALL.iter().filter(|kind| kind.is_leak() && is_comparable(**kind)) {
        match growing.contains(kind) {
            true => remarks.symptoms.suspected_warnings.insert(*kind),
            false => remarks.symptoms.checked_warnings.insert(*kind),
        };
    }
}

/// If the samples end with a long wait, growth that goes on during that wait is no leak.
fn find_leak(
    samples: &[&IdlePeriod],
    resource: &(WarningKind, String),
    has_waited: bool,
) -> Option<Warning> {
    let (last, (kind, sort)) = (samples.len() - 1, resource);
    let amounts = |node: Option<NodeId>| -> Vec<u64> {
        let amount = |sample: &&IdlePeriod| {
            let holders = sample.resources.get(resource).into_iter().flatten();
            holders.filter(|(id, _)| node.is_none_or(|it| it == **id)).map(|(_, it)| it).sum()
        };
        samples.iter().map(amount).collect()
    };
    let grows = |amounts: &[u64]| {
        let rate = |from: usize, to: usize| {
            let time = samples[to].until.since(samples[from].until);
            (amounts[to] - amounts[from]) as f64 / time.as_secs_f64()
        };
        amounts.is_sorted_by(|one, next| one < next)
            && (!has_waited || rate(last - 1, last) < rate(0, last - 1) / 2.0)
    };
    let holders = samples[last].resources[resource].keys().rev();
    let (node, own) = holders
        .map(|node| (*node, amounts(Some(*node))))
        .max_by_key(|(_, own)| (grows(own), own[last].saturating_sub(own[0])))?;
    // A fault that aims at a role hits another node each time.
    let (verb, amounts) =
        if grows(&own) { ("has", own) } else { ("and its peers have", amounts(None)) };
    let amount = |index: usize| match kind {
        WarningKind::MemoryLeak => format!("{} KiB", format_number(amounts[index] / 1024)),
        _ => format_number(amounts[index]),
    };
    grows(&amounts).then(|| {
        let text = format!(
            "{verb} more {sort} after each `{}`: {} after the first, and {} after {} repetitions",
            fault_before(samples[0]),
            amount(0),
            amount(last),
            samples.len()
        );
        let weight =
            if samples.len() < POOL_REPETITIONS { Weight::Harmless } else { Weight::Suspicion };
        Warning::new(*kind, node, sort, text).with_weight(weight).at(samples[last].until)
    })
}
