//! Moves the end of each lease from its owner's clock to virtual time, so that the reference model can compare owners.

use super::Simulator;
use schism_core::group::GroupReport;
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_reference::fact::Fact;

/// A program reads its clock a little after its event has begun, and may round the end of its lease, in microseconds.
const CLOCK_ERROR: u64 = 1_000;
/// A lease that ends further than this from now, in microseconds, has another unit or another clock.
const DISTANCE_MAX: u64 = 365 * 86_400 * 1_000_000;

impl<N: Node> Simulator<'_, N> {
    /// Moves the end of a program's lease from its wall clock to the clock of its node.
    pub(super) fn read_lease_end(&mut self, id: NodeId, fact: &mut Fact, is_logged: bool) {
        let Fact::Owns { until, .. } = fact else { return };
        let process = &self.processes[id.index()];
        let (origin, now) =
            (process.io.host.facts.date * 1_000_000, process.clock.reading_at(self.now));
        until.take_if(|_| is_logged);
        if until.take_if(|it| it.0.abs_diff(origin.saturating_add(now.0)) > DISTANCE_MAX).is_some()
            && self.trace.remarks.doubts.is_empty()
        {
            let doubt = format!("`until_us` of {id} must be in microseconds since 1970");
            self.trace.remarks.doubts.push(doubt);
        }
        *until = until.map(|it| Time(it.0.saturating_sub(origin + CLOCK_ERROR)));
    }

    /// Returns a fact with the end of its lease in virtual time, and remembers the owner.
    #[inline]
    pub(super) fn note_lease(&mut self, id: NodeId, group: Option<&str>, fact: Fact) -> Fact {
        let Fact::Owns { token, until: Some(until) } = fact else { return fact };
        self.recorders.owners.insert((id, group.map(str::to_owned)));
        Fact::Owns { token, until: self.processes[id.index()].clock.time_of_reading(until.0) }
    }

    /// Ends the leases of a node that goes down, or whose clock changes. It is unknown for how long it relies on them.
    pub(super) fn end_leases(&mut self, id: NodeId) {
        let own = Vec::from_iter(self.recorders.owners.extract_if(.., |(owner, _)| *owner == id));
        for (_, group) in own {
            let Some(group) = group else {
                self.push_fact(id, Fact::Released);
                continue;
            };
            let (at, process) = (self.moment(), &mut self.processes[id.index()]);
            let (node, roles) = ((id, process.io.incarnation), &mut process.reported.group_roles);
            self.trace.record_in_group(at, node, roles, &group, GroupReport::Fact(Fact::Released));
        }
    }
}
