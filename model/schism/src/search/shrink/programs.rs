//! Shrinks what only the schedules of programs have: settings, stalls and padded values.

use super::simplify_faults::with_fault;
use super::{Cursor, Offer, PassContext};
use crate::fault::Fault;
use crate::schedule::{Action, Schedule};

/// A program has fewer locks that it reaches.
const LOCK_GROUP_MAX: u32 = 1 << 14;

/// Gives each setting its first value.
pub(super) fn remove_settings<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let Some(index) = cursor.next_below(best.settings().len()) else { return Offer::Done };
    let mut schedule = best.clone();
    schedule.claim.settings.remove(index);
    Offer::Try(schedule)
}

/// Selects half of the locks of a stall, and makes padded values smaller.
pub(super) fn reduce_program_steps<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    /// Each variant halves once, and a pair of them is one step of a bisection.
    const VARIANTS: usize = 2 * LOCK_GROUP_MAX.ilog2() as usize;
    let Some(n) = cursor.next_below(best.steps.len() * VARIANTS) else { return Offer::Done };
    let Action::Fault(mut fault) = best.steps[n / VARIANTS].action.clone() else {
        return Offer::Skip;
    };
    match &mut fault {
        Fault::Stall { nth, every: every @ ..LOCK_GROUP_MAX, .. } => {
            *nth += if n % 2 == 1 { *every } else { 0 };
            *every *= 2;
        }
        Fault::PadValues { bytes: bytes @ 100.. } => {
            let unit = 10_u32.pow((*bytes / 2).ilog10());
            *bytes = *bytes / 2 / unit * unit;
        }
        _ => return Offer::Skip,
    }
    Offer::Try(with_fault(best, n / VARIANTS, fault))
}
