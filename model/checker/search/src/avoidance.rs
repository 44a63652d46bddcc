//! Finds the features of a fault model that mostly lead to a failure which is listed already. A search that goes on
//! after failures seldom draws them, because such a failure ends its case and hides all others.

use crate::generate::Shape;
use crate::generate::swarm::{Feature, features, restrict};
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use std::collections::{BTreeMap, BTreeSet};

/// No feature is blamed for a failure with fewer cases.
const CASES_MIN: u64 = 3;
/// One of this many cases may still have all features, so that wrong blame is corrected.
const UNRESTRICTED_EVERY: u64 = 8;

/// The number of some cases, and of those in which each feature took effect.
#[derive(Default)]
struct Counts {
    cases: u64,
    with: BTreeMap<Feature, u64>,
}

impl Counts {
    fn add(&mut self, features: &BTreeSet<Feature>) {
        self.cases += 1;
        features.iter().for_each(|it| *self.with.entry(it.clone()).or_default() += 1);
    }
}

/// The features of all cases, and of those with each failure.
#[derive(Default)]
pub struct Avoidance {
    all: Counts,
    failing: Vec<(Failure, Counts)>,
}

impl Avoidance {
    pub(crate) fn add(&mut self, features: &BTreeSet<Feature>, failures: &[Failure]) {
        self.all.add(features);
        for failure in failures {
            let known = self.failing.iter().position(|(other, _)| other == failure);
            let index = known.unwrap_or(self.failing.len());
            self.failing.extend(known.is_none().then(|| (failure.clone(), Counts::default())));
            self.failing[index].1.add(features);
        }
    }

    /// At most one feature for each failure. Nine in ten cases with the failure have it, and at least half of its own
    /// cases fail in that way.
    pub fn blamed(&self) -> BTreeSet<Feature> {
        let blame = |failing: &Counts| {
            let needed = failing.with.iter().filter(|(_, cases)| 10 * **cases >= 9 * failing.cases);
            let (percent, feature) =
                needed.map(|(it, cases)| (100 * cases / self.all.with[it], it)).max()?;
            (failing.cases >= CASES_MIN && percent >= 50).then(|| feature.clone())
        };
        self.failing.iter().filter_map(|(_, failing)| blame(failing)).collect()
    }
}

/// The shape for the case with this seed. It lacks the blamed features, unless there are no others.
pub fn avoid(shape: &Shape, blamed: &BTreeSet<Feature>, seed: Seed) -> Shape {
    let mut kept = features(shape);
    kept.retain(|feature| !blamed.contains(feature));
    let is_free = seed.fork_by_hash("avoid").draws().chance(1, UNRESTRICTED_EVERY);
    if is_free || blamed.is_empty() || kept.is_empty() {
        shape.clone()
    } else {
        restrict(shape, &kept)
    }
}
