//! Replaces many requests of a costly schedule by loads. A failure that needs a long log, but no particular write,
//! would otherwise keep them all, and cost a run for each.

use super::costly::filter_in_place;
use super::{Cursor, Offer, Part, PassContext};
use schism_core::expectation::Load;
use schism_core::fault::Target;
use schism_core::schedule::{Action, Schedule};
use schism_history::time::Time;
use std::time::Duration;

/// Fewer requests stay, since they say more than a load.
const REQUESTS_MIN: usize = 5;

/// Keeps only the last two requests, if the failure names none. Otherwise, all of them become one load, or each row of
/// them does. It goes to the leader, or to the node of its last request.
pub(super) fn replace_requests_by_loads<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let Some((failure, variant)) = context.failure.as_ref().zip(cursor.next_below(5)) else {
        return Offer::Done;
    };
    let observed = context.observed_steps.iter().enumerate();
    let observed =
        observed.filter(|(step, _)| matches!(failure.parts[*step], Part::Request { .. }));
    let requests: Vec<(usize, Time)> =
        observed.filter_map(|(step, (time, _))| Some((step, (*time)?))).collect();
    let mut named = best.steps.iter().zip(&failure.parts).filter(|(_, part)| **part == Part::Named);
    let names_request = named.any(|(step, _)| !matches!(step.action, Action::Fault(_)));
    if requests.len() < REQUESTS_MIN || names_request {
        return Offer::Done;
    }
    let (mut schedule, mut keep) = (best.clone(), vec![true; best.steps.len()]);
    if variant == 0 {
        requests.iter().rev().skip(2).for_each(|(step, _)| keep[*step] = false);
        return Offer::Try(filter_in_place(best, context, &keep));
    }
    for row in requests.chunk_by(|one, next| variant <= 2 || one.0 + 1 == next.0) {
        let [(first, from), _, .., (last, until)] = *row else { continue };
        let Action::Request { client, to, .. } = best.steps[last].action.clone() else { continue };
        let to = if variant % 2 == 1 { Target::Role("leader".to_owned()) } else { to };
        // A load has reads, too.
        let count = 3 * row.len() as u32;
        let every =
            Duration::from_millis(1 + (until.max(from).since(from) / count).as_millis() as u64);
        schedule.steps[first].action =
            Action::Load(Load { client, to, every, lasts: every * count });
        row[1..].iter().for_each(|(step, _)| keep[*step] = false);
    }
    Offer::Try(filter_in_place(&schedule, context, &keep))
}
