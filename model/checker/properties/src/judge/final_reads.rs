//! Selects the requests of the quiesce phase that a checker of histories sees.

use schism_history::history::History;
use schism_history::internal::allowance::try_within_steps;
use schism_history::spec::Spec;
use schism_history::verdict::Verdict;

/// The search for an earlier failure ends after this number of steps, if the verdict is already certain.
const EARLIER_FAILURE_STEPS: u64 = 1 << 20;

/// Judges a history without the `skipped` operations. If reads may be stale, those are the reads by which the checker
/// waited for the replicas.
///
/// If the part before the final writes fails alone, that failure is returned. Its last reads show what the run has left,
/// and so tell a lost write from a stale read.
pub(crate) fn judge_final<S: Spec>(
    history: &History<S>,
    skipped: &[bool],
    judge: &dyn Fn(&History<S>) -> Verdict,
) -> Verdict {
    let judge_first = |length: usize| {
        if length == history.operations.len() && !skipped.contains(&true) {
            return judge(history);
        }
        let kept: Vec<usize> = (0..length).filter(|it| skipped.get(*it) != Some(&true)).collect();
        let operations = kept.iter().map(|it| history.operations[*it].clone()).collect();
        let mut verdict = judge(&History { operations });
        if let Verdict::Fail(violation) = &mut verdict {
            violation.operations.iter_mut().for_each(|index| *index = kept[*index]);
        }
        verdict
    };
    let whole = judge_first(history.operations.len());
    if whole == Verdict::Pass || history.final_writes_start() == history.operations.len() {
        return whole;
    }
    let judge_earlier = || judge_first(history.final_writes_start());
    let earlier = match whole {
        Verdict::Fail(_) => try_within_steps(EARLIER_FAILURE_STEPS, judge_earlier),
        _ => (judge_earlier(), true),
    };
    match earlier {
        (earlier @ Verdict::Fail(_), true) => earlier,
        _ => whole,
    }
}
