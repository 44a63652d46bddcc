//! Checks a file of facts for `schism history`, and puts the result into the form of a history's.

use super::HistoryFile;
use super::report::{HistoryResult, HistoryVerdict};
use schism::error::Error;
use schism_analyses::facts::{self, Conflict, Options};
use schism_history::formats::Source;

/// The value of `--format` for these files.
pub(super) const FORMAT: &str = "facts";

/// Whether the options or the first lines say that a file has facts.
pub(super) fn has_facts(file: &HistoryFile, source: &Source<'_>) -> bool {
    file.has_facts
        || file.read.reader.format.is_none() && facts::is_file_of_facts(source.beginning().0)
}

pub(super) fn check(file: &HistoryFile, source: Source<'_>) -> Result<HistoryResult, Error> {
    let reader = &file.read.reader;
    if file.needs_whole_history().is_some()
        || file.isolation.is_some()
        || file.workload.is_some()
        || file.svg.is_some()
        || reader.kind.is_some()
    {
        let why = "--consistency, --isolation, --spec, --svg, --witness, --workload and --write do not \
                   apply to a file of facts";
        return Err(Error::new(why).with_context(file.name()));
    }
    // The text is read several times, and may come from a pipe or still grow.
    let copy = tempfile::tempfile().and_then(|mut it| source.copy_to(&mut it).map(|()| it));
    let copy = copy.map_err(|error| Error::new(format!("cannot copy {}: {error}", file.name())))?;
    let (protocol, memory) = (file.protocol, file.read.memory());
    let options = Options { protocol, trusts_lines: reader.uses_line_order, memory };
    let judgement = facts::judge(&copy, options)
        .map_err(|(line, why)| Error::new(format!("{}:{line}: {why}", file.name())))?;

    let consistency = Some("the reference model".to_owned());
    let mut result = HistoryResult { consistency, ..HistoryResult::default() };
    result.contents.facts = Some(judgement.facts);
    match (judgement.conflict, judgement.shortfall) {
        (Some(conflict), _) if conflict.is_proven => add_conflict(conflict, &mut result),
        (Some(conflict), None) => add_conflict(conflict, &mut result),
        (_, shortfall) => {
            result.verdict =
                shortfall.as_ref().map_or(HistoryVerdict::Kept, |_| HistoryVerdict::Unknown);
            result.reason.why = shortfall.map(|it| format!("No violation is proven, but {it}."));
            let rules = judgement.checked.join("; ");
            let checked = (result.holds().is_some()).then(|| format!("Checked: {rules}."));
            result.contents.notes = checked.into_iter().chain(judgement.notes).collect();
            result.contents.rules = judgement.checked;
        }
    }
    Ok(result)
}

fn add_conflict(conflict: Conflict, result: &mut HistoryResult) {
    let Conflict { rule, headline, explanation, line, quotes, is_proven } = conflict;
    let reason = &mut result.reason;
    reason.offending = quotes;
    if !is_proven {
        reason.why = Some(format!("Suspected: {headline}. {explanation}"));
        return;
    }
    result.verdict = HistoryVerdict::Broken;
    reason.sentences = vec![format!("{headline}:"), explanation];
    reason.why = Some(reason.sentences.join(" "));
    (reason.clause, reason.headline) = (Some(rule.to_owned()), Some(headline));
    reason.refuted_on_line = line.try_into().ok();
}
