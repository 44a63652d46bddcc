//! The names and identities of failures as run directories and reports store them, and their comparison with those of
//! an earlier report.

use schism::verdict::Failure;
use schism_core::fault::FaultKind;
use schism_recording::trace::FaultHit;
use schism_search::identity::{FaultKinds, Identity};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A report has one entry for each name.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FailureName {
    pub target: String,
    pub property: String,
    pub clause: String,
    /// The message with which a node has ended.
    pub cause: Option<String>,
    /// The stack, the symptoms or the test.
    pub detail: Option<String>,
    pub service: Option<String>,
    pub group: Option<String>,
}

impl FailureName {
    fn to_failure(&self) -> Failure {
        let failure = Failure { property: self.property.clone(), clause: self.clause.clone() };
        let [cause, detail, service, group] =
            [&self.cause, &self.detail, &self.service, &self.group]
                .map(|it| it.as_deref().unwrap_or_default());
        failure.with_cause(cause).with_detail(detail).with_service(service).with_group(group)
    }

    /// Whether this is the failure that an earlier report names. The parts that it lacks are ignored.
    fn matches(&self, earlier: &FailureName) -> bool {
        let own = FailureName {
            cause: earlier.cause.as_ref().and(self.cause.clone()),
            detail: earlier.detail.as_ref().and(self.detail.clone()),
            service: earlier.service.as_ref().and(self.service.clone()),
            group: earlier.group.as_ref().and(self.group.clone()),
            ..self.clone()
        };
        let (now, before) = (own.to_failure(), earlier.to_failure());
        *earlier == own
            || (own.target == earlier.target
                && (now.may_be_named_by(&before) || now.extends_test_name_of(&before)))
    }
}

/// The parts of an [`Identity`] that are not in the name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Variant {
    /// The kinds of fault.
    needs: Vec<String>,
    /// Empty if they were not recorded.
    hits: Vec<Hit>,
    /// A digest in hexadecimal digits.
    message: Option<String>,
}

/// A [`FaultHit`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Hit {
    fault: String,
    targets: BTreeSet<String>,
}

impl Variant {
    fn with_name(&self, name: &FailureName) -> Identity {
        let hits = self.hits.iter().filter_map(|Hit { fault, targets }| {
            let kind = FaultKind::ALL.into_iter().find(|kind| kind.word() == fault)?;
            Some(FaultHit { kind, targets: targets.clone() })
        });
        Identity {
            failure: name.to_failure(),
            faults: FaultKinds::from_words(&self.needs).with_hits(hits),
            message: self.message.as_ref().and_then(|hex| u64::from_str_radix(hex, 16).ok()),
        }
    }
}

/// An entry in the failures of a report.
#[derive(Deserialize)]
pub(crate) struct ListedFailure {
    #[serde(flatten)]
    pub name: FailureName,
    /// Empty if they were not recorded.
    pub identities: BTreeSet<Variant>,
}

impl ListedFailure {
    fn identities_as(&self, name: &FailureName) -> Vec<Identity> {
        self.identities.iter().map(|variant| variant.with_name(name)).collect()
    }

    /// The kinds of fault that it needs, unless runs with these counts of faults could have shown it.
    pub(super) fn untried_faults(&self, counts: &BTreeMap<String, u64>) -> Vec<&'static str> {
        let words = counts.iter().filter(|(_, count)| **count > 0).map(|(word, _)| word.clone());
        let tried = FaultKinds::from_words(&Vec::from_iter(words));
        let identities = self.identities_as(&self.name);
        let is_tried = identities.iter().any(|it| it.faults.occur_in(&tried));
        identities.first().filter(|_| !is_tried).map(|it| it.faults.words()).unwrap_or_default()
    }

    /// The `earlier` failures with its name, or else those of which it is the moved panic. `current` has all
    /// failures of its own report.
    pub(super) fn namesakes<'a>(
        &self,
        earlier: &'a [ListedFailure],
        current: &[ListedFailure],
    ) -> Vec<&'a ListedFailure> {
        let same: Vec<_> = earlier.iter().filter(|it| self.name.matches(&it.name)).collect();
        let own = self.identities_as(&self.name);
        let has_moved = |old: &&ListedFailure| {
            let mut before = old.identities_as(&old.name).into_iter();
            old.name.target == self.name.target
                && current.iter().all(|it| !it.name.matches(&old.name))
                && before.any(|before| own.iter().any(|now| now.is_moved_panic(&before)))
        };
        if same.is_empty() { earlier.iter().filter(has_moved).collect() } else { same }
    }

    /// How one of its runs differs from all those of its `namesakes`. `None` if they record only their names.
    pub(super) fn difference(&self, namesakes: &[&ListedFailure]) -> Option<String> {
        if namesakes.is_empty() || namesakes.iter().any(|it| it.identities.is_empty()) {
            return None;
        }
        let earlier: Vec<Identity> =
            namesakes.iter().flat_map(|it| it.identities_as(&self.name)).collect();
        let mut own = self.identities_as(&self.name).into_iter();
        let new = own.find(|now| !earlier.iter().any(|it| it.covers(now)))?;
        Some(match earlier.iter().any(|it| it.faults.occur_in(&new.faults)) {
            true => "the earlier report has this name, but with another message".to_owned(),
            false => format!(
                "the earlier report has this name with {}; now it occurs with {}",
                earlier.first()?.faults,
                new.faults
            ),
        })
    }
}
