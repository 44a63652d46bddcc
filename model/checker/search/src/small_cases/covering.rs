//! Lists the *covering design*: the single faults in which each kind of request meets each long fault and each point of a
//! recovery, under each value of each setting.
//!
//! The other single faults hold all that fixed: they have the default settings, and only the usual write and read meet
//! a fault at rest. Reads overwrite nothing, so each row has all kinds of them, and one kind of write.

use super::base_runs::{Base, BaseRuns};
use super::cluster::{Cluster, node_of};
use super::injection_name::Name;
use super::injections::Injection;
use super::lengths::Span;
use super::script::Script;
use super::workload::{Requests, Sampler};
use super::{Observe, ObservedRun, Survey};
use schism_core::campaign::is_cancelled;
use schism_core::fault::TestKind;
use schism_history::id::NodeId;
use schism_history::time::Time;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::OnceLock;
use std::time::Duration;

/// Maximum number of points of a recovery that get requests in one row. Two rows share the points of each recovery.
pub(super) const POINTS_PER_ROW: usize = 4;
/// A recovery may have the same kind of effect many times. This many count.
const OCCURRENCES_MAX: u32 = 2;
/// This number of cases of level 1 come before the first row.
const FIRST_POSITION: usize = 24;
/// One in this many cases is a row of the first stage. Each later stage is rarer.
const FIRST_STRIDE: usize = 3;

/// The circumstances in which a write meets a fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Variant {
    /// Whether it goes to the affected node, and not to another one.
    pub is_near: bool,
    /// Whether it comes after the timeouts have expired, and not as the fault begins.
    pub is_late: bool,
    /// Whether many other writes meet the fault too, so that the recovery may need a snapshot.
    pub is_busy: bool,
}

/// An orthogonal array: it has each pair of values of any two fields.
const VARIANTS: [Variant; 4] = [
    Variant { is_near: false, is_late: false, is_busy: true },
    Variant { is_near: true, is_late: true, is_busy: true },
    Variant { is_near: false, is_late: true, is_busy: false },
    Variant { is_near: true, is_late: false, is_busy: false },
];

/// One case of the design.
#[derive(Clone, Copy)]
struct Row {
    /// Rows of lower stages run earlier.
    stage: usize,
    /// Indexes into the lists of the [`Design`].
    base: usize,
    kind: usize,
    fault: usize,
    variant: Variant,
    /// The index of its recovery, if that gets requests.
    recovery: Option<usize>,
}

/// The rows in their order, and the values of their columns.
pub(super) struct Design<Op> {
    rows: Vec<Row>,
    /// The first base, with each choice of settings.
    bases: Vec<Base<Op>>,
    kinds: Vec<Requests<Op>>,
    faults: Vec<Injection>,
    /// For each outage, choice of settings and load, the times of the requests after the outage, once they are known.
    recoveries: Vec<OnceLock<Vec<Duration>>>,
}

impl<Op: Clone + PartialEq + Display> Design<Op> {
    /// Has no rows unless a case [may have more requests](Survey::may_add_requests), as for most target files.
    pub(super) fn new(
        survey: &Survey<'_, Op>,
        cluster: &Cluster<Op>,
        (runs, singles): (&BaseRuns<Op>, &[Injection]),
    ) -> Design<Op> {
        let mut kinds = Vec::new();
        if survey.may_add_requests {
            let parts = &survey.parts;
            if !parts.lacks_client {
                kinds = Sampler::new(survey.source).each_kind();
            }
            let drivers = parts.commands(|it| matches!(it, TestKind::Parallel | TestKind::Serial));
            kinds.extend(drivers.iter().map(|it| Requests::of_driver(parts, it)));
        }
        let with_settings = |settings: &Vec<(String, String)>| {
            let mut base = runs.bases[0].clone();
            base.header.insert(cluster.header.clone()).header.settings.clone_from(settings);
            base
        };
        let bases = survey.settings.iter().map(with_settings).chain([runs.bases[0].clone()]);
        let faults = singles.iter().filter(|it| it.is_at_rest && it.span >= Span::Long);
        let mut design = Design {
            rows: Vec::new(),
            bases: bases.collect(),
            kinds,
            faults: faults.cloned().collect(),
            recoveries: Vec::new(),
        };
        (0..design.faults.len()).for_each(|fault| design.add_rows(fault));
        // The other single faults already have the usual write and the default settings, which come last here.
        design.rows.sort_by_key(|row| (row.stage, row.base + row.kind, row.base));
        design
    }

    /// An outage gets each variant and requests during its recovery, unless an earlier one ends with the same steps. Any
    /// other fault gets the first variant.
    fn add_rows(&mut self, fault: usize) {
        use Name::{Isolation, LongCrash, LongPowerLoss, LongStop, Pause};
        let is_outage = |it: &Injection| {
            [Isolation, LongCrash, LongPowerLoss, LongStop, Pause].contains(&it.name)
        };
        let own = &self.faults[fault];
        let is_alike =
            |it: &Injection| is_outage(it) && it.victim == own.victim && it.ends == own.ends;
        let has_recovery = is_outage(own) && !self.faults[..fault].iter().any(is_alike);
        let (variants, first_stage) = match has_recovery {
            true => (&VARIANTS[..], 0),
            false => (&VARIANTS[..1], usize::from(own.tier.max(1))),
        };
        for base in 0..self.bases.len() {
            let first_recovery = self.recoveries.len();
            self.recoveries.extend([OnceLock::new(), OnceLock::new()]);
            for (stage, &variant) in (first_stage..).zip(variants) {
                let recovery = has_recovery.then(|| first_recovery + usize::from(variant.is_busy));
                let row = |kind| Row { stage, base, kind, fault, variant, recovery };
                self.rows.extend((0..self.kinds.len()).map(row));
            }
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.rows.len()
    }

    /// For each row, its position in a level 1 that is long enough.
    pub(super) fn positions(&self) -> impl Iterator<Item = usize> {
        self.rows.iter().scan(FIRST_POSITION, |next, row| {
            Some(std::mem::replace(next, *next + FIRST_STRIDE + row.stage))
        })
    }

    /// Writes the steps of a row. The first row of a recovery needs a `run` that shows its points.
    pub(super) fn write<'a>(
        &'a self,
        cluster: &'a Cluster<Op>,
        index: usize,
        run: Option<Observe<'_, Op>>,
    ) -> Script<'a, Op> {
        let row = self.rows[index];
        let mut times = Vec::new();
        if let Some(recovery) = row.recovery {
            let known = &self.recoveries[recovery];
            let all = known.get().cloned().unwrap_or_else(|| self.time_recovery(cluster, row, run));
            // A run that was cut short has shown too few points.
            if !is_cancelled() {
                known.get_or_init(|| all.clone());
            }
            times.extend(all.iter().skip(usize::from(row.variant.is_near)).step_by(2));
        }
        let mut script = self.write_fault(cluster, row);
        script.meet_recovery(&self.faults[row.fault], &self.kinds[row.kind], &times);
        script
    }

    fn write_fault<'a>(&'a self, cluster: &'a Cluster<Op>, row: Row) -> Script<'a, Op> {
        let mut script = Script::new(cluster, &self.bases[row.base]);
        script.meet_fault(&self.faults[row.fault], &self.kinds[row.kind], row.variant);
        script
    }

    /// The times after the outage of this row at which requests are sent, the most promising first.
    fn time_recovery(
        &self,
        cluster: &Cluster<Op>,
        row: Row,
        run: Option<Observe<'_, Op>>,
    ) -> Vec<Duration> {
        let lengths = &cluster.lengths;
        let mut times = Vec::new();
        if let Some((run, node)) = run.zip(node_of(&self.faults[row.fault].victim)) {
            // The result must not depend on which of the rows of this recovery asks first.
            let variant = Variant { is_busy: row.variant.is_busy, ..VARIANTS[0] };
            let script = self.write_fault(cluster, Row { kind: 0, variant, ..row });
            let mut schedule = cluster.schedule(script.base.header.as_ref(), script.steps);
            // A peer may back off for a part of the outage before it tries again.
            let linger = lengths.recovery.max(lengths.of(Span::Long) / 2);
            (schedule.timing.linger, schedule.timing.settle) = (linger, Duration::from_millis(1));
            times = times_before_points(cluster, &run(&schedule), (node, linger));
        }
        // A recovery can also be busy without any effect.
        let blind = [2, 10, 1, 50].map(|halves| lengths.soon * halves / 2);
        times.extend(blind.into_iter().skip(times.len()));
        times
    }
}

/// For each point of a node within `linger` after the last step of a run, the time after that step at which a request
/// must be sent to arrive just before the point. The points that end the longest intervals come first, because the
/// node's state is unfinished for longest there.
fn times_before_points<Op>(
    cluster: &Cluster<Op>,
    run: &ObservedRun,
    (node, linger): (NodeId, Duration),
) -> Vec<Duration> {
    let Some(began) = run.steps.last().and_then(|step| Some(step.ran_at?.time)) else {
        return Vec::new();
    };
    let (mut counts, mut instants) = (BTreeMap::new(), BTreeMap::<Time, bool>::new());
    for point in run.points.iter().filter(|it| it.at > began && it.at <= began + linger) {
        if point.node == node || point.effect.peer() == Some(node) {
            let count = counts.entry(cluster.kind_of(point)).or_insert(0);
            *count += 1;
            *instants.entry(point.at).or_default() |= *count <= OCCURRENCES_MAX;
        }
    }
    let (mut previous, mut found) = (began, Vec::new());
    for (at, is_new) in instants {
        let interval = at.since(std::mem::replace(&mut previous, at));
        let lead = (interval / 2 + cluster.shape.timing.client_latency).min(cluster.lengths.soon);
        let time = at.since(began).saturating_sub(lead).max(Duration::from_micros(1));
        found.extend(is_new.then_some((Reverse(interval), time)));
    }
    found.sort_unstable();
    let micros = |time: Duration| Duration::from_micros(time.as_micros() as u64);
    found.into_iter().take(2 * POINTS_PER_ROW).map(|(_, time)| micros(time)).collect()
}

#[cfg(test)]
mod tests;
