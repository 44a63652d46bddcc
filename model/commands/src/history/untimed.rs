//! Limits the verdict on a file that has neither calls nor times. Such a file can show a violation,
//! but it cannot show that a promise about real time was kept.

use super::HistoryFile;
use super::check_file::FIRST_BUDGET;
use super::report::{HistoryResult, HistoryVerdict, VerdictReason};
use schism::error::Error;
use schism_history::consistency::ConsistencyModel;
use schism_history::spec::workload::Workload;

const REASON: &str = "the file has neither calls nor times, so it does not show which operations \
                      had ended before others began";

/// Runs `check` with the options that fit such a file. `workload` is `None` for an object.
pub(super) fn check(
    file: &HistoryFile,
    workload: Option<Workload>,
    check: impl FnOnce(&HistoryFile) -> Result<HistoryResult, Error>,
) -> Result<HistoryResult, Error> {
    let mut changed = file.clone();
    let needs_real_time = file.consistency.is_none()
        && matches!(workload, None | Some(Workload::Set | Workload::Counter | Workload::Queue));
    if needs_real_time && workload.is_none() {
        changed.consistency = Some(ConsistencyModel::Sequential);
    } else if needs_real_time {
        // All operations overlap, so a long search is unlikely to end.
        changed.budget = file.budget.min(FIRST_BUDGET);
    }
    let result = check(&changed)?;
    Ok(match result.holds() {
        Some(false) => result,
        _ if needs_real_time || result.verdict == HistoryVerdict::Linearizable => HistoryResult {
            verdict: HistoryVerdict::Unknown,
            consistency: None,
            reason: VerdictReason::new(format!(
                "No violation was found, but {REASON}. --consistency checks the order of each \
                 client's operations."
            )),
            strongest_levels: None,
            witness: None,
            ..result
        },
        _ => result,
    })
}
