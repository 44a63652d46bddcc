//! The property of a store that buffers its writes until a flush. `schism-history` decides it.

use super::Property;
use super::consistency::{Linearizable, without_model};
use schism_core::node::{Node, Op};
use schism_history::internal::durability::{BufferedHistory, PROPERTY};
use schism_history::spec::Spec;
use schism_history::verdict::Verdict;
use schism_recording::observation::Observation;
use schism_recording::trace::LifeChange;

/// It takes a few seconds if it is used up.
const BUDGET: u64 = 1 << 19;

/// Linearizability, except that a node that goes down may undo the last operations since a flush. The function says
/// which operations flush.
pub struct DurableAfterFlush<IsFlush>(pub IsFlush);

fn buffered_history<'a, N: Node>(
    observation: &Observation<'a, N>,
    is_flush: &'a dyn Fn(&Op<N>) -> bool,
) -> BufferedHistory<'a, N::Spec> {
    let changes = observation.life_changes();
    // In a cluster, other nodes may hide a loss for any time.
    let restart = |crash: &LifeChange| {
        let next =
            changes.iter().find(|it| it.down.is_none() && it.incarnation > crash.incarnation);
        next.filter(|_| observation.nodes == 1).map(|it| it.at)
    };
    BufferedHistory {
        history: observation.history,
        is_flush,
        flushes: observation.remarks.map_or(&[], |remarks| &remarks.clients.flushes.completed),
        crashes: changes
            .iter()
            .filter(|it| it.down.is_some())
            .map(|it| (it.at, restart(it)))
            .collect(),
    }
}

impl<N: Node, IsFlush: Fn(&Op<N>) -> bool + Send + Sync> Property<N>
    for DurableAfterFlush<IsFlush>
{
    fn name(&self) -> &str {
        PROPERTY
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn has_evidence(&self, observation: &Observation<'_, N>) -> bool {
        buffered_history(observation, &self.0).tests_durability()
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        if !N::Spec::HAS_MODEL {
            return without_model();
        }
        let history = buffered_history(observation, &self.0);
        if !history.crashes.is_empty() {
            return history.judge(BUDGET);
        }
        // That checker explains more. It would apply a flush without a part to the state of all parts.
        let mut operations = observation.history.operations.iter();
        let has_parts = operations.clone().any(|it| N::Spec::part(&it.op).is_some());
        if has_parts && operations.any(|it| N::Spec::part(&it.op).is_none()) {
            return history.judge(BUDGET);
        }
        let mut verdict = Linearizable::default().judge(observation);
        if let Verdict::Fail(violation) = &mut verdict {
            PROPERTY.clone_into(&mut violation.failure.property);
        }
        verdict
    }
}
