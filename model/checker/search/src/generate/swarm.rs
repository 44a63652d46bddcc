//! Narrows a wide fault model for single cases, as in swarm testing (Groce and others, ISSTA 2012). Otherwise each
//! further word would make the others rarer.

use super::Shape;
use schism_core::fault::{
    ActionTraits, BAD_REPLIES, Fault, FaultKind, LINK_RESETS, Nemesis, word_of_action,
};
use schism_history::seed::Draws;

/// A fault model with more features is narrowed in a third of the walks, and one with twice as many in two thirds.
const NARROW_FEATURES_MAX: usize = 6;

/// A part of a fault model that a case can have or lack.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Feature {
    Kind(FaultKind),
    /// Holds the word of an action, of a fault of a host, or of another disturbance.
    Disturbance(String),
}

impl Feature {
    pub(crate) fn of(fault: &Fault) -> Option<Feature> {
        Some(match fault {
            Fault::Disturb { name, .. } => Feature::Disturbance(name.clone()),
            Fault::Act { name, .. } => Feature::Disturbance(word_of_action(name)),
            Fault::ResetLink { .. } => Feature::Disturbance(LINK_RESETS.to_owned()),
            Fault::Intercept(what) if what.loss.words() == [BAD_REPLIES] => {
                Feature::Disturbance(BAD_REPLIES.to_owned())
            }
            _ => Feature::Kind(fault.kind()?),
        })
    }

    pub(crate) const fn kind(&self) -> FaultKind {
        match self {
            Feature::Kind(kind) => *kind,
            Feature::Disturbance(_) => FaultKind::Disturbances,
        }
    }

    pub fn word(&self) -> &str {
        match self {
            Feature::Kind(kind) => kind.word(),
            Feature::Disturbance(word) => word,
        }
    }
}

pub(crate) const fn takes_down(kind: FaultKind) -> bool {
    use FaultKind::{Crashes, DiskErrors, PowerLoss, Stops};
    matches!(kind, Crashes | PowerLoss | Stops | DiskErrors)
}

const fn needs_links(kind: FaultKind) -> bool {
    use FaultKind::{Clocks, Damage, DiskLies, Disturbances, Hurry, Pauses, Retries, Slowness};
    !takes_down(kind)
        && !matches!(
            kind,
            Clocks | Damage | DiskLies | Disturbances | Hurry | Pauses | Retries | Slowness
        )
}

/// The claimed kinds of fault that can act on a cluster of this shape. Links need a second node.
pub(crate) fn usable_kinds(shape: &Shape) -> Vec<FaultKind> {
    shape.claim.kinds().filter(|kind| shape.nodes > 1 || !needs_links(*kind)).collect()
}

/// The features that can act on a cluster of this shape.
pub fn features(shape: &Shape) -> Vec<Feature> {
    let named = shape.claim.disturbances();
    let kinds = usable_kinds(shape).into_iter();
    let kinds = kinds.filter(|kind| *kind != FaultKind::Disturbances || named.is_empty());
    let named = named.iter().map(|it| Feature::Disturbance(it.name.clone()));
    kinds.map(Feature::Kind).chain(named).collect()
}

/// The same shape with only these features.
pub(crate) fn restrict(shape: &Shape, kept: &[Feature]) -> Shape {
    let unused = shape.claim.kinds().filter(|kind| kept.iter().all(|it| it.kind() != *kind));
    let claim = unused.fold(shape.claim.clone(), Nemesis::without);
    let claim = claim.retain_disturbances(|word| kept.iter().any(|it| it.word() == word));
    Shape { claim, ..shape.clone() }
}

/// The shape for the walk with this number, and its main feature; `None` if the walk has the whole fault model. The
/// features take turns in being the main one.
pub fn narrow(shape: &Shape, walk: u64, draws: &mut Draws) -> Option<(Shape, Feature)> {
    let all = features(shape);
    let thirds = (all.len().saturating_sub(1) / NARROW_FEATURES_MAX).min(2) as u64;
    if walk % 3 >= thirds {
        return None;
    }
    let main = all[((walk / 3 * thirds + walk % 3) % all.len() as u64) as usize].clone();
    let mut kept = vec![main.clone()];
    // Most bugs also need a restart or a change of the leader.
    let classes: [fn(FaultKind) -> bool; 4] = [
        |kind| matches!(kind, FaultKind::Crashes | FaultKind::PowerLoss),
        |kind| kind == FaultKind::Partitions,
        |_| true,
        |_| true,
    ];
    for includes in classes {
        let class: Vec<&Feature> = all.iter().filter(|it| includes(it.kind())).collect();
        kept.extend(draws.pick(&class).filter(|_| draws.chance(3, 4)).map(|it| (*it).clone()));
    }
    // A node must leave before it can join, and the other way round.
    let feature_of = |action: &ActionTraits| Feature::Disturbance(word_of_action(&action.name));
    for directions in [[true, false], [false, true]] {
        let [given, needed] = directions.map(|joins| {
            let changes = shape.claim.claimed_actions().filter(|it| it.change.is_some());
            changes.filter(|it| it.joins() == joins).map(feature_of).collect::<Vec<Feature>>()
        });
        if given.iter().any(|it| kept.contains(it)) && !needed.iter().any(|it| kept.contains(it)) {
            kept.extend(draws.pick(&needed).cloned());
        }
    }
    // One action often stores or discards what another has changed.
    let routine = shape.claim.claimed_actions().filter(|it| it.change.is_none());
    let routine: Vec<Feature> = routine.map(feature_of).collect();
    if routine.contains(&main) {
        kept.extend(routine);
    }
    Some((restrict(shape, &kept), main))
}
