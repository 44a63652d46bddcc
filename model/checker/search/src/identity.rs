//! Decides whether two failing runs show the same bug. Marks, `--keep-going` and `report --compare` all ask
//! [`Identity::covers`].
//!
//! The name of a failure holds all that must stay the same during shrinking. An identity adds what may change then.

use schism_core::fault::{Fault, FaultKind, Nemesis, Target};
use schism_core::node::Node;
use schism_core::schedule::{Action, Schedule};
use schism_history::id::NodeId;
use schism_history::internal::failure_name::message_pattern;
use schism_history::seed::Seed;
use schism_history::verdict::{Failure, Violation};
use schism_recording::trace::{FaultHit, MessageFault, StepRecord, TEST_PROPERTY, Trace};
use std::collections::BTreeSet;

/// A node sees each of these only as a message that is late or missing, so one bug usually follows any of them.
const TIMING_FAULTS: [FaultKind; 9] = [
    FaultKind::Partitions,
    FaultKind::Holds,
    FaultKind::Loss,
    FaultKind::Delays,
    FaultKind::Overtaking,
    FaultKind::Congestion,
    FaultKind::Slowness,
    FaultKind::Pauses,
    FaultKind::Hurry,
];

/// Whether a fault of the kind `present` can have the same effect as one that is `needed`.
fn can_replace(present: FaultKind, needed: FaultKind) -> bool {
    present == needed
        || (present, needed) == (FaultKind::PowerLoss, FaultKind::Crashes)
        || (TIMING_FAULTS.contains(&present) && TIMING_FAULTS.contains(&needed))
}

/// The action of a fault, or else the roles of its nodes if there are several roles. `node` is the one that it has hit.
fn hit_of(fault: &Fault, claim: &Nemesis, node: Option<NodeId>) -> Option<FaultHit> {
    let kind = fault.kind()?;
    if let Fault::Act { name, .. } = fault {
        return Some(FaultHit { kind, targets: [format!("the action {name}")].into() });
    }
    let named = &claim.named_nodes;
    let nodes_of = |target: &Target| match target {
        Target::Node(node) => vec![*node],
        Target::Role(name) => claim.nodes_called(name),
    };
    let nodes = fault.targets().into_iter().flat_map(nodes_of).chain(node);
    let roles = nodes.filter_map(|node| Some(named.get(node.index())?.role.clone()));
    let has_roles = named.iter().any(|it| it.role != named[0].role);
    Some(FaultHit { kind, targets: roles.filter(|_| has_roles).collect() })
}

/// Nothing tells hits apart if none has a target.
fn unless_untargeted(hits: impl Iterator<Item = FaultHit>) -> BTreeSet<FaultHit> {
    let hits: BTreeSet<FaultHit> = hits.collect();
    if hits.iter().all(|hit| hit.targets.is_empty()) { BTreeSet::new() } else { hits }
}

/// The value of [`SearchRemarks::fault_hits`](schism_recording::trace::SearchRemarks::fault_hits) for a run of a schedule.
pub fn fault_hits<Op>(schedule: &Schedule<Op>, records: &[StepRecord]) -> BTreeSet<FaultHit> {
    let effective = schedule.steps.iter().zip(records).filter(|(_, record)| record.took_effect);
    unless_untargeted(effective.filter_map(|(step, record)| match &step.action {
        Action::Fault(fault) => hit_of(fault, &schedule.claim, record.node),
        _ => None,
    }))
}

/// The kinds of fault in a run or a schedule, and what they hit. If that was shrunk, its failure needs them all.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct FaultKinds {
    kinds: BTreeSet<FaultKind>,
    /// A kind without an entry can hit anything.
    hits: BTreeSet<FaultHit>,
}

impl FaultKinds {
    /// The kinds that took effect in a run, including its random noise.
    pub fn of_run<N: Node>(trace: &Trace<N>) -> FaultKinds {
        let counts = FaultKind::ALL.into_iter().zip(trace.counts.faults);
        let of_steps = counts.filter(|(_, count)| *count > 0).map(|(kind, _)| kind);
        let of_noise = trace.noise_faults.iter().map(|noise| match noise.fault {
            MessageFault::Duplicated(_) => FaultKind::Doubles,
            MessageFault::Corrupted(_) => FaultKind::Corruption,
            MessageFault::Lost => FaultKind::Loss,
            MessageFault::Reordered => FaultKind::Overtaking,
            _ => FaultKind::Delays,
        });
        let kinds = of_steps.chain(of_noise).collect();
        FaultKinds { kinds, hits: trace.remarks.feedback.fault_hits.clone() }
    }

    /// The kinds that the steps of a schedule name.
    pub fn of_schedule<Op>(schedule: &Schedule<Op>) -> FaultKinds {
        let faults = schedule.steps.iter().filter_map(|step| match &step.action {
            Action::Fault(fault) => Some(fault),
            _ => None,
        });
        FaultKinds {
            kinds: faults.clone().filter_map(Fault::kind).collect(),
            hits: unless_untargeted(faults.filter_map(|it| hit_of(it, &schedule.claim, None))),
        }
    }

    /// The inverse of [`FaultKinds::words`]. Unknown words are left out.
    #[must_use]
    pub fn from_words(words: &[String]) -> FaultKinds {
        let is_named = |kind: &FaultKind| words.iter().any(|word| word == kind.word());
        let kinds = FaultKind::ALL.into_iter().filter(is_named).collect();
        FaultKinds { kinds, hits: BTreeSet::new() }
    }

    /// The same kinds with these hits.
    #[must_use]
    pub fn with_hits(self, hits: impl IntoIterator<Item = FaultHit>) -> FaultKinds {
        FaultKinds { hits: hits.into_iter().collect(), ..self }
    }

    /// Empty if no fault has a role or an action.
    #[must_use]
    pub const fn hits(&self) -> &BTreeSet<FaultHit> {
        &self.hits
    }

    /// The kinds as a fault model spells them.
    #[must_use]
    pub fn words(&self) -> Vec<&'static str> {
        self.kinds.iter().map(|kind| kind.word()).collect()
    }

    /// Whether a mark of format 7 or earlier with these kinds covers a `run`. Those releases asked only for any fault.
    /// A power loss is the exception: shrinking replaces it by a crash if that suffices, so its bug needs it.
    #[must_use]
    pub fn occur_roughly_in(&self, run: &FaultKinds) -> bool {
        let has_power_loss = |kinds: &FaultKinds| kinds.kinds.contains(&FaultKind::PowerLoss);
        (self.kinds.is_empty() || !run.kinds.is_empty())
            && (!has_power_loss(self) || has_power_loss(run))
    }

    /// Whether each of these faults, or one that can have the same effect on the same target, is among those of a `run`.
    #[must_use]
    pub fn occur_in(&self, run: &FaultKinds) -> bool {
        let occurs = |kind: FaultKind, targets: &BTreeSet<String>| {
            let is_same = |hit: &FaultHit| {
                hit.targets.is_empty() || targets.is_empty() || !hit.targets.is_disjoint(targets)
            };
            run.kinds.iter().filter(|present| can_replace(**present, kind)).any(|present| {
                let mut hits = run.hits.iter().filter(|hit| hit.kind == *present).peekable();
                hits.peek().is_none() || hits.any(is_same)
            })
        };
        self.kinds.iter().all(|kind| occurs(*kind, &BTreeSet::new()))
            && self.hits.iter().all(|hit| occurs(hit.kind, &hit.targets))
    }
}

impl std::fmt::Display for FaultKinds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let targets = BTreeSet::from_iter(self.hits.iter().flat_map(|hit| &hit.targets));
        let targets = Vec::from_iter(targets.into_iter().map(String::as_str)).join(", ");
        match &self.words()[..] {
            [] => f.write_str("no fault"),
            words if targets.is_empty() => write!(f, "`{}`", words.join(" ")),
            words => write!(f, "`{}` ({targets})", words.join(" ")),
        }
    }
}

/// All that tells one failure from another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    /// The name: the rule, the message of an exit, the functions or the test, and the service or the group.
    pub failure: Failure,
    pub faults: FaultKinds,
    /// See [`message_digest`].
    pub message: Option<u64>,
}

impl Identity {
    #[must_use]
    pub fn new(violation: &Violation, faults: FaultKinds) -> Identity {
        Identity { failure: violation.failure.clone(), faults, message: message_digest(violation) }
    }

    pub fn of_run<N: Node>(violation: &Violation, trace: &Trace<N>) -> Identity {
        Identity::new(violation, FaultKinds::of_run(trace))
    }

    /// Whether this shrunk failure explains that of a `run`, which may have further faults.
    #[must_use]
    pub fn covers(&self, run: &Identity) -> bool {
        run.failure.is_named_by(&self.failure)
            && self.faults.occur_in(&run.faults)
            && (self.message == run.message || !lacks_test_name(&self.failure))
    }

    /// Whether this is an `earlier` panic with the same message, at another line of the same function. Without debug
    /// information, only the file is known.
    #[must_use]
    pub fn is_moved_panic(&self, earlier: &Identity) -> bool {
        let file = self.failure.panic_file();
        let functions = self.failure.detail().zip(earlier.failure.detail());
        file.is_some()
            && functions.is_none_or(|(own, other)| own == other)
            && file == earlier.failure.panic_file()
            && self.failure != earlier.failure
            && self.message.is_some()
            && self.message == earlier.message
    }
}

/// Whether a test command has failed without naming a test.
#[must_use]
pub fn lacks_test_name(failure: &Failure) -> bool {
    failure.property == TEST_PROPERTY && failure.detail().is_none()
}

/// A digest of the message, for the failures whose names say too little: a Rust panic has only its line, and a test
/// command may name no test. Files store the digest, because the message may contain a secret.
#[must_use]
pub fn message_digest(violation: &Violation) -> Option<u64> {
    let failure = &violation.failure;
    (lacks_test_name(failure) || failure.panic_file().is_some())
        .then(|| digest_of_headline(&violation.headline))
}

/// Only the set of words counts, so that a list in a message can have any length. Stored digests depend on this.
pub(crate) fn digest_of_headline(headline: &str) -> u64 {
    digest_without_word(headline, "")
}

/// The digest of a headline in which a word was masked.
pub(crate) fn digest_without_word(headline: &str, masked: &str) -> u64 {
    let pattern = message_pattern(headline);
    let words = pattern.split(|letter: char| !letter.is_alphabetic());
    let words: BTreeSet<&str> = words.filter(|word| !["", masked].contains(word)).collect();
    Seed(0).fork_by_hash(Vec::from_iter(words).join(" ")).0
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::time::Time;

    fn kinds(words: &str) -> FaultKinds {
        FaultKinds::from_words(&Vec::from_iter(words.split(' ').map(str::to_owned)))
    }

    fn identity(property: &str, clause: &str, headline: &str) -> Identity {
        let violation = Violation::new(property, clause, Time::ZERO, "");
        Identity::new(&Violation { headline: headline.to_owned(), ..violation }, kinds(""))
    }

    #[test]
    fn a_run_needs_each_kind_of_fault_or_one_with_the_same_effect() {
        for (needed, present, expected) in [
            ("", "crashes", true),
            ("crashes", "", false),
            ("crashes", "power-loss partitions", true),
            ("power-loss", "crashes", false),
            ("stops", "crashes", false),
            ("partitions", "pauses", true),
            ("partitions", "crashes", false),
            ("crashes partitions", "crashes", false),
        ] {
            assert_eq!(kinds(needed).occur_in(&kinds(present)), expected, "{needed}; {present}");
        }
    }

    #[test]
    fn a_needed_fault_must_hit_the_same_role_or_be_the_same_action() {
        let faults = |word: &str, targets: &[&str]| {
            let kind = FaultKind::ALL.into_iter().find(|it| it.word() == word).expect("it exists");
            let targets = targets.iter().map(|it| (*it).to_owned()).collect();
            kinds(word).with_hits([FaultHit { kind, targets }])
        };
        for (needed, present, expected) in [
            (faults("crashes", &["billing"]), faults("crashes", &["desk"]), false),
            (faults("crashes", &["billing"]), faults("power-loss", &["billing"]), true),
            (faults("crashes", &["billing"]), faults("crashes", &[]), true),
            (faults("crashes", &["billing"]), kinds("crashes"), true),
            (kinds("crashes"), faults("crashes", &["desk"]), true),
            (faults("partitions", &["billing", "desk"]), faults("pauses", &["desk"]), true),
            (faults("partitions", &["billing", "desk"]), faults("pauses", &["mail"]), false),
        ] {
            assert_eq!(needed.occur_in(&present), expected, "{needed}; {present}");
        }
    }

    #[test]
    fn a_test_without_a_name_differs_by_the_words_of_its_message() {
        let [one, same, other] = ["lost orders [1]", "lost orders [7, 12]", "wrong total 3"]
            .map(|message| identity(TEST_PROPERTY, "a fails", message));
        assert!(one.covers(&same) && !one.covers(&other));
    }

    #[test]
    fn a_panic_in_another_function_has_not_moved() {
        let [earlier, same, other, unknown] =
            ["log.rs:7 [in read]", "log.rs:9 [in read]", "log.rs:9 [in write]", "log.rs:9"]
                .map(|clause| identity("no panic", clause, "panic: it is `None`"));
        assert_eq!(
            [same, other, unknown].map(|it| it.is_moved_panic(&earlier)),
            [true, false, true]
        );
    }

    #[test]
    fn a_panic_has_moved_only_if_its_file_and_its_message_stay() {
        let earlier = identity("no panic", "log.rs:7", "panic: index 3");
        for (clause, headline, expected) in [
            ("log.rs:9", "panic: index 4", true),
            ("log.rs:9", "panic: no vote", false),
            ("vote.rs:9", "panic: index 3", false),
        ] {
            let now = identity("no panic", clause, headline);
            assert_eq!((now.is_moved_panic(&earlier), earlier.covers(&now)), (expected, false));
        }
    }
}
