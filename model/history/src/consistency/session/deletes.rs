//! Session guarantees for keys with deletes. A read that finds no value does not show which write it saw: any
//! delete, or none. So the guarantees hold if they do for some choice of a source for each such read.

use super::super::{ConsistencyFinding, ConsistencyViolation, Sessions};
use super::access_of;
use crate::history::History;
use crate::spec::{RegisterAccess, Spec};
use std::collections::{BTreeMap, BTreeSet};

/// Limits of the choices that are tried, and of the operations that all tries look at.
const TRIES_MAX: usize = 1_000;
const WORK_MAX: usize = 1 << 24;

/// The sources that each read may have, by its place. The last is the present choice, and `None` is the initial state.
pub(super) type Sources = BTreeMap<usize, Vec<Option<usize>>>;

/// The places of the operations that may have removed the value of each key.
pub(super) struct Deletes(BTreeMap<u64, Vec<usize>>);

impl Deletes {
    pub(super) fn new<S: Spec>(history: &History<S>, initial: &[usize]) -> Deletes {
        let mut deletes: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (place, operation) in history.operations.iter().enumerate() {
            if let Some((key, RegisterAccess::Write(None) | RegisterAccess::Swap(_, None))) =
                access_of(operation)
                && !initial.contains(&place)
            {
                deletes.entry(key).or_default().push(place);
            }
        }
        Deletes(deletes)
    }

    pub(super) fn has_key(&self, key: u64) -> bool {
        self.0.contains_key(&key)
    }

    /// The sources of the reads that need a choice. The first access of a session to a key needs none, since the
    /// initial state fits it. Nor does a read that repeats the one before it.
    fn sources<S: Spec>(&self, history: &History<S>, initial: &[usize]) -> Sources {
        let mut sources = Sources::new();
        for session in Sessions::new(history, initial).0 {
            let mut changed_keys = BTreeSet::new();
            for place in session {
                let read = &history.operations[place];
                let Some((key, access)) = access_of(read) else { continue };
                let Some(deletes) = self.0.get(&key) else { continue };
                if let RegisterAccess::Read(None) | RegisterAccess::Swap(None, _) = access
                    && changed_keys.remove(&key)
                {
                    let mut choices: Vec<Option<usize>> = vec![None];
                    choices.extend(deletes.iter().filter(|it| **it != place).copied().map(Some));
                    // The likeliest is the last delete that began before the answer.
                    choices.sort_by_key(|choice| {
                        let call = choice.map(|delete| history.operations[delete].invoked.order);
                        (call < Some(read.completed.order), call)
                    });
                    sources.insert(place, choices);
                }
                if !matches!(access, RegisterAccess::Read(None) | RegisterAccess::FailedSwap(_)) {
                    changed_keys.insert(key);
                }
            }
        }
        sources
    }

    /// Looks for sources with which `judge` finds no violation. `None` if no read needs one.
    pub(super) fn choose_sources<S: Spec>(
        &self,
        history: &History<S>,
        initial: &[usize],
        judge: &dyn Fn(&Sources) -> ConsistencyFinding,
    ) -> Option<ConsistencyFinding> {
        let sources = (!self.0.is_empty()).then(|| self.sources(history, initial));
        let mut sources = sources.filter(|sources| !sources.is_empty())?;
        let mut tries = (WORK_MAX / history.operations.len()).clamp(1, TRIES_MAX);
        Some(match search(&mut sources, judge, &mut tries) {
            ConsistencyFinding::Violated(ConsistencyViolation {
                clause,
                why,
                mut operations,
                ..
            }) => {
                operations.sort_by_key(|place| (history.operations[*place].invoked.order, *place));
                operations.dedup();
                let why = format!(
                    "A read that found nothing saw a delete or the initial state, and each choice breaks a \
                     guarantee. For the likeliest one: {why}"
                );
                let violation = ConsistencyViolation { clause, why, operations, minimal: false };
                ConsistencyFinding::Violated(violation)
            }
            finding => finding,
        })
    }
}

/// Judges the present choices. A violation goes away only if one of its own reads has another source, so this tries
/// each of them in turn, while those before it keep theirs. The violation gets the operations of all tries.
fn search(
    sources: &mut Sources,
    judge: &dyn Fn(&Sources) -> ConsistencyFinding,
    tries: &mut usize,
) -> ConsistencyFinding {
    let Some(left) = tries.checked_sub(1) else {
        let why = "too many reads found nothing where several deletes could explain that";
        return ConsistencyFinding::Unknown(why.to_owned());
    };
    *tries = left;
    let mut violation = match judge(sources) {
        ConsistencyFinding::Violated(violation) => violation,
        finding => return finding,
    };
    let mut earlier = Sources::new();
    for read in violation.operations.clone() {
        let Some(all) = sources.get(&read).filter(|all| all.len() > 1).cloned() else { continue };
        let (others, present) = all.split_at(all.len() - 1);
        sources.insert(read, others.to_vec());
        match search(sources, judge, tries) {
            ConsistencyFinding::Violated(other) => violation.operations.extend(other.operations),
            finding => return finding,
        }
        sources.insert(read, present.to_vec());
        earlier.insert(read, all);
    }
    sources.extend(earlier);
    ConsistencyFinding::Violated(violation)
}
