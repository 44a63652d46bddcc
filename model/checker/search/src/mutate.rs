//! Makes cases from earlier ones. A *branch* repeats a case up to a place, has a fault there, and walks on. A
//! *variation* changes a few steps of a schedule, and needs to know nothing about its run.

use super::case::{Case, Parent};
use super::neighbours::Neighbourhood;
use super::places::{Place, Places, kind_of};
use crate::generate::Shape;
use crate::generate::endings::Ending;
use crate::generate::episodes::{Limits, Sizes, Walk, spread};
use crate::generate::simple_faults::{allows_down, hits_any_node, outage};
use schism_core::fault::{DiskCall, DiskFault, Fault, FaultKind, FileCall, FilePattern, FilePoint};
use schism_core::fault::{KeptData, KeptPages, Seen, Target};
use schism_core::schedule::{Schedule, Step, When};
use schism_history::id::NodeId;
use schism_history::seed::{Draws, Seed};
use schism_history::time::Time;
use schism_recording::trace::StepRecord;
use std::sync::Arc;
use std::time::Duration;

/// All crash states of at most this number of unsynced pages are tried.
const ENUMERATED_PAGES_MAX: u8 = 4;
/// A place is deep if this number of steps leads to it. The next branches then start from the same snapshot.
const DEEP_STEPS_MIN: usize = 16;

/// No generated case writes this number of values.
const UNUSED_VALUES_FROM: u64 = 50_000;

/// A fault at an operation on a file.
#[derive(Clone, Copy)]
pub(crate) enum FileFault {
    /// Holds whether the operation still happens, and what a power loss keeps.
    Outage(bool, Option<KeptData>),
    Error(DiskCall),
}

/// The faults that are tried at each kind of operation in turn, the most telling first.
pub(crate) fn file_faults(what: &Seen, shape: &Shape, percent: u8) -> Vec<FileFault> {
    use FileFault::{Error, Outage};
    let (before, after, crash) = (false, true, None);
    let nothing = Some(KeptData::Percent(0));
    let part = Some(KeptData::Percent(percent));
    let pages = |mask, every| KeptPages::new(mask, every).map(KeptData::Pages);
    // Pages come with all changes of names, so the last selection keeps names without data.
    let [first, later, names] = [pages(1, 64), pages(!1, 64), pages(1 << 63, 64)];
    let mut faults = match *what {
        Seen::Pages(count, _) => {
            page_masks(count).into_iter().map(|mask| Outage(before, pages(mask, 64))).collect()
        }
        Seen::Cut(_) => vec![Outage(before, Some(KeptData::Pages(KeptPages::TORN_TRUNCATIONS)))],
        Seen::File(FileCall::Syncs, _) => vec![
            Outage(after, nothing),
            Outage(before, part),
            Outage(before, later),
            Outage(before, first),
            Error(DiskCall::Sync),
            Outage(before, crash),
            Outage(before, nothing),
        ],
        Seen::File(FileCall::Writes, _) => vec![
            Outage(after, part),
            Outage(before, crash),
            Error(DiskCall::Write),
            Outage(after, first),
            Outage(after, later),
        ],
        Seen::File(..) => vec![
            Outage(after, names),
            Outage(before, crash),
            Outage(after, crash),
            Outage(after, nothing),
        ],
        _ => Vec::new(),
    };
    faults.extend(match *what {
        Seen::File(FileCall::Renames, _) => Some(Error(DiskCall::Rename)),
        Seen::File(FileCall::Truncates, _) => Some(Error(DiskCall::Truncation)),
        Seen::File(FileCall::Removes, _) => Some(Error(DiskCall::Removal)),
        _ => None,
    });
    faults.retain(|fault| match fault {
        Outage(_, None) => hits_any_node(shape, FaultKind::Crashes),
        Outage(..) => hits_any_node(shape, FaultKind::PowerLoss),
        Error(_) => hits_any_node(shape, FaultKind::DiskErrors),
    });
    faults
}

/// The selections of this number of pages that keep some but not all. A header is mostly the first page or the last, so
/// these come first, alone or missing. Only a few pages get the other selections, too.
fn page_masks(count: u8) -> Vec<u64> {
    let count = count.clamp(2, KeptPages::EVERY_MAX);
    let (all, last) = (u64::MAX >> (KeptPages::EVERY_MAX - count), 1 << (count - 1));
    let others = 1..if count <= ENUMERATED_PAGES_MAX { all } else { 1 };
    let mut masks = Vec::new();
    for mask in [1, last, all ^ 1, all ^ last].into_iter().chain(others) {
        masks.extend(Some(mask).filter(|mask| !masks.contains(mask)));
    }
    masks
}

impl<Op> Place<Op> {
    fn has_run(&self, record: &StepRecord) -> bool {
        record.ran_at.is_some_and(|at| at.time <= self.at)
    }

    /// The steps that lead to it.
    pub(crate) fn steps(&self) -> impl Iterator<Item = (&Step<Op>, &StepRecord)> + Clone {
        let steps = self.case.schedule.steps.iter().zip(&self.case.steps);
        steps.filter(|(_, record)| self.has_run(record))
    }

    /// Its case without the later steps.
    fn schedule(&self) -> Schedule<Op>
    where
        Op: Clone,
    {
        let have_run = Vec::from_iter(self.case.steps.iter().map(|record| self.has_run(record)));
        self.case.schedule.filter_steps(&have_run)
    }

    /// Whether the next branches should start here or later in the same case.
    pub fn is_deep(&self) -> bool {
        self.steps().count() >= DEEP_STEPS_MIN
    }
}

/// Draws the place for a branch, and returns it with the number of earlier tries of its kind. If there is a `base`, the
/// place has at least its steps. `set_up` is that of the latest walks.
pub fn draw_place<Op>(
    places: &mut Places<Op>,
    (shape, limits): (&Shape, &Limits),
    (base, set_up): (Option<&Place<Op>>, u64),
    seed: Seed,
) -> Option<(Place<Op>, u64)> {
    let is_wanted = |place: &Place<Op>| {
        base.is_none_or(|base| Arc::ptr_eq(&base.case, &place.case) && base.at <= place.at)
            && limits.leave_room(|| Sizes::of(place.steps()))
    };
    let faults = |what: &Seen| file_faults(what, shape, 0).len() as u64;
    places.draw(is_wanted, faults, set_up, &mut seed.fork_by_hash("place").draws())
}

/// Generates a branch at a place whose kind has had this number of tries. A short one ends soon after its fault.
pub fn branch<Op: Clone>(
    mut walk: Walk<'_, Op>,
    shape: &Shape,
    (place, tries): (&Place<Op>, u64),
    is_short: bool,
) -> Case<Op> {
    let (parent, node) = (&place.case, place.node);
    walk.resume(place.steps(), (node, place.at), parent.unique);
    let faults = file_faults(&place.what, shape, walk.draws.between(50, 95) as u8);
    let fault = faults.get(tries as usize % faults.len().max(1)).copied();
    walk.note(match place.what {
        Seen::File(..) => "branch at a file",
        Seen::Pages(..) => "branch at unsynced pages",
        Seen::Cut(_) => "branch at a truncation",
        Seen::State(..) => "branch at a rare state",
        Seen::Rivals(..) => "branch at two leaders",
        Seen::Code(_) => "branch at new code",
        Seen::Log(_) => "branch at a log line",
        Seen::Reply(_) => "branch at a reply",
        Seen::Message(..) => "branch at a message",
        Seen::Timer(_) => "branch at a timer",
    });
    match (&place.what, fault) {
        _ if tries as usize >= faults.len() && walk.preempt_at(&place.what) => {}
        (Seen::File(call, name), Some(fault)) => {
            begin_at_file(&mut walk, shape, node, fault, (*call, name));
        }
        (Seen::Pages(_, name) | Seen::Cut(name), Some(fault)) => {
            begin_at_file(&mut walk, shape, node, fault, (FileCall::Syncs, name));
        }
        (Seen::Reply(kind), _) => walk.lose_reply(kind, tries),
        (Seen::Message(_, to), _) if walk.draws.chance(2, 3) => {
            hit_message(&mut walk, shape, node, *to);
        }
        (Seen::State(_, leader), _) => walk.stack_faults(*leader),
        (Seen::Rivals(_, newer), _) => walk.meet_rivals(*newer),
        (Seen::Timer(_), _) => walk.meet_timer(),
        // The state itself may be what is rare.
        _ if walk.draws.chance(1, 4) => {}
        _ => walk.begin_any(),
    }
    walk.wait();
    let eighths = match fault {
        None => 1,
        Some(FileFault::Outage(_, None | Some(KeptData::Percent(0)))) => 4,
        // The node may now have a part of a record, and the others would hide what follows from that.
        Some(_) => 7,
    };
    let hands_over = walk.draws.chance(eighths, 8);
    if hands_over {
        walk.depend_on_centre();
    }
    let changes = if hands_over { 0 } else { walk.draws.between(1, if is_short { 1 } else { 4 }) };
    // Further faults would mostly hit the caller before its timeout.
    let awaits_retry = matches!(place.what, Seen::Reply(_)) && tries < 3;
    walk.walk_within_limits(if awaits_retry { 0 } else { changes });
    Case {
        parent: Some(parent.name),
        target: Some(kind_of(&place.what)),
        ..walk.into_case(place.schedule())
    }
}

/// Repeats a case up to a place, and goes on with an ending instead of its later steps.
pub fn with_ending<Op: Clone>(
    mut walk: Walk<'_, Op>,
    place: &Place<Op>,
    ending: Ending,
) -> Case<Op> {
    let parent = &place.case;
    walk.resume(place.steps(), (place.node, place.at), parent.unique);
    // The node finishes what it has begun at the place.
    walk.pause_briefly();
    walk.add_ending(ending);
    Case { parent: Some(parent.name), ..walk.into_case(place.schedule()) }
}

/// Continues a schedule whose steps had these results from a moment on, with further faults around a node.
pub fn continuation<Op: Clone>(
    mut walk: Walk<'_, Op>,
    (schedule, records): (&Schedule<Op>, &[StepRecord]),
    (node, at): (NodeId, Time),
) -> Schedule<Op> {
    let last_step = records.iter().filter_map(|record| Some(record.ran_at?.time)).max();
    let steps = schedule.steps.iter().zip(records);
    walk.resume(steps, (node, last_step.map_or(at, |last| last.max(at))), UNUSED_VALUES_FROM);
    walk.wait();
    let hands_over = walk.draws.chance(1, 2);
    if hands_over {
        walk.depend_on_centre();
    }
    let changes = walk.draws.between(u64::from(!hands_over), 4);
    walk.walk_within_limits(changes);
    walk.into_case(schedule.clone()).schedule
}

fn begin_at_file<Op: Clone>(
    walk: &mut Walk<'_, Op>,
    shape: &Shape,
    id: NodeId,
    fault: FileFault,
    (call, name): (FileCall, &str),
) {
    let point = |is_after| FilePoint::new(is_after, call, FilePattern::new(name));
    let node = Target::Node(id);
    match fault {
        FileFault::Error(call) => {
            let kept_percent = if !call.stores_data() || walk.draws.chance(1, 2) { 0 } else { 50 };
            walk.begin(vec![Fault::Disk { node, what: DiskFault::Fails { call, kept_percent } }]);
        }
        FileFault::Outage(is_after, kept) => {
            // Otherwise the other nodes hide what this one loses.
            let hits_all = allows_down(shape, shape.nodes) && walk.draws.chance(1, 4);
            let kind = if kept.is_some() { FaultKind::PowerLoss } else { FaultKind::Crashes };
            let others = (1..=shape.nodes).map(NodeId).filter(|other| hits_all && *other != id);
            let others = others.map(|other| outage(kind, other.into())).collect();
            walk.begin_together(Fault::AtFile { node, point: point(is_after), kept }, others);
        }
    }
}

/// Holds, loses or repeats the next messages of a link, or resets it, as far as the claim allows that.
fn hit_message<Op: Clone>(walk: &mut Walk<'_, Op>, shape: &Shape, from: NodeId, to: NodeId) {
    if walk.draws.chance(1, 2) && walk.outlive_sender(from, to) {
        return;
    }
    let (from, to) = (Target::Node(from), Target::Node(to));
    let by = Duration::from_millis(spread(&mut walk.draws, 1, 2_000));
    let mut faults = vec![
        Fault::Hold { from: from.clone(), to: to.clone() },
        Fault::Cut { from: from.clone(), to: to.clone(), both: false },
        Fault::Delay { nth: 1, from: from.clone(), to: to.clone(), by },
        Fault::Double { nth: 1, from: from.clone(), to: to.clone(), by },
    ];
    faults.extend(shape.claim.has_link_resets().then_some(Fault::ResetLink { from, to }));
    faults.retain(|fault| fault.kind().is_some_and(|kind| hits_any_node(shape, kind)));
    match walk.draws.pick(&faults).cloned() {
        Some(fault) => walk.begin(vec![fault]),
        None => walk.begin_any(),
    }
}

/// Changes one to three steps of a schedule, or continues its beginning with the steps of a new one.
pub fn variation<Op: Clone + PartialEq>(
    parent: &Schedule<Op>,
    shape: &Shape,
    seed: Seed,
    generate: impl FnOnce(Seed) -> Schedule<Op>,
) -> Case<Op> {
    let mut draws = seed.draws();
    let case = if draws.chance(1, 3) {
        Case::new(crossover(parent, &generate(seed.fork(1)), &mut draws), "crossover")
    } else {
        let mut changed = parent.clone();
        for key in 0..draws.between(1, 3) {
            let neighbourhood = Neighbourhood { centre: changed, roles: shape.roles.clone() };
            changed = neighbourhood.with_changed_steps(draws.below(1 << 32), seed.fork(2 + key));
        }
        Case::new(changed, "variation")
    };
    Case { parent: Some(Parent::Corpus), ..case }
}

/// Joins the beginning of one schedule with those steps of another that come later.
fn crossover<Op: Clone>(
    first: &Schedule<Op>,
    second: &Schedule<Op>,
    draws: &mut Draws,
) -> Schedule<Op> {
    let length = draws.below(first.steps.len() as u64 + 1) as usize;
    let keep: Vec<bool> = (0..first.steps.len()).map(|step| step < length).collect();
    let mut joined = first.filter_steps(&keep);
    let until = joined.steps.iter().rev().find_map(|step| step.when.absolute_time());
    let later = second.steps.iter().filter(|step| match step.when {
        When::At(time) => until.is_none_or(|until| time > until),
        _ => false,
    });
    joined.steps.extend(later.cloned());
    joined
}

#[cfg(test)]
mod tests {
    use super::page_masks;

    #[test]
    fn all_crash_states_of_a_few_pages_are_tried() {
        assert_eq!(page_masks(2), [0b01, 0b10]);
        assert_eq!(page_masks(3), [0b001, 0b100, 0b110, 0b011, 0b010, 0b101]);
        assert_eq!(page_masks(4).len(), 14);
        assert_eq!(page_masks(5), [0b00001, 0b10000, 0b11110, 0b01111]);
    }
}
