//! Keeps the places at which a run has first reached some code, printed a kind of line or had a kind of effect, until
//! each has had its [endings](crate::generate::endings).
//!
//! Such a run has often executed faulty code, and has passed only because its later steps repaired the damage.

use crate::generate::Shape;
use crate::generate::endings::Ending;
use crate::places::Place;
use schism_core::fault::Seen;
use schism_core::schedule::Action;

/// Each list keeps this number of cases. Those of the oldest runs are dropped.
const WAITING_MAX: usize = 4_096;

/// The cases that wait for their turn, the next one last. A late novelty is a rare one, so it comes first.
pub struct Novelties<Op> {
    /// Those of code, lines and files, and those of messages, whose sizes often differ by chance.
    waiting: [Vec<(Place<Op>, Ending)>; 2],
}

impl<Op> Default for Novelties<Op> {
    fn default() -> Novelties<Op> {
        Novelties { waiting: [Vec::new(), Vec::new()] }
    }
}

/// The numbers of faults and of all steps that have run up to a place.
fn steps_before<Op>(place: &Place<Op>) -> (usize, usize) {
    let steps = place.steps();
    let faults = steps.clone().filter(|(step, record)| {
        record.took_effect && matches!(&step.action, Action::Fault(it) if it.kind().is_some())
    });
    (faults.count(), steps.count())
}

impl<Op> Novelties<Op> {
    /// Takes the new places of one run, in the order of their times. The first one after a fault has the freshest
    /// damage, and the last one has the most steps before it. These two get the endings.
    pub(crate) fn add(&mut self, places: &[Place<Op>], shape: &Shape) {
        let list_of = |place: &Place<Op>| match place.what {
            Seen::Code(_) | Seen::Log(_) | Seen::File(..) | Seen::Timer(_) => Some(0),
            Seen::Message(..) | Seen::Reply(_) => Some(1),
            Seen::Pages(..) | Seen::Cut(_) | Seen::State(..) | Seen::Rivals(..) => None,
        };
        let Some(list) = places.iter().filter_map(list_of).min() else { return };
        let mut places = places.iter().filter(|place| list_of(place) == Some(list));
        let last = places.clone().next_back();
        let first = places.find(|place| steps_before(place).0 > 0);
        let last = last.filter(|it| first.map(steps_before) != Some(steps_before(it)));
        let waiting = &mut self.waiting[list];
        for place in last.into_iter().chain(first) {
            let shape = Shape { nodes: place.case.schedule.nodes, ..shape.clone() };
            let endings = Ending::possible(&shape, place.node).into_iter().rev();
            waiting.extend(endings.map(|ending| (place.clone(), ending)));
        }
        waiting.drain(..waiting.len().saturating_sub(WAITING_MAX));
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.iter().all(Vec::is_empty)
    }

    /// The place and the ending of the next case.
    pub fn take(&mut self) -> Option<(Place<Op>, Ending)> {
        self.waiting.iter_mut().find_map(Vec::pop)
    }
}
