//! Counts the kinds of bugs that a run could have shown, so that a pass can name those that no run could.

use crate::engine::subject::{Judge, Subject};
use schism_core::schedule::nearest_word;
use schism_history::history::Outcome;
use schism_history::kafka::delivery::Delivery;
use schism_history::spec::Spec;
use schism_properties::judge::EventuallyConsistent;
use schism_recording::behaviour::{Account, Topic};
use schism_recording::observation::observe;
use schism_recording::trace::{JUDGE_PROPERTY, Trace};
use schism_reference::Clause;
use schism_reference::fact::ReportedFact;
use schism_reference::internal::Needs;
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_simulator::catch_panic_text;

/// The properties that check the order in which a stream delivers its messages.
const DELIVERIES: [&str; 2] = [Delivery::AtLeastOnce.name(), Delivery::ExactlyOnce.name()];

/// Whether some of these writes change the state, and none does so again if it is applied twice.
fn are_idempotent<'a>(writes: impl Iterator<Item = &'a AnyOp>) -> bool {
    let mut known = writes.filter_map(AnySpec::is_idempotent);
    // The properties report a specification that panics.
    catch_panic_text(|| known.next() == Some(true) && known.all(|it| it)).unwrap_or(false)
}

/// Counts whether a run would have shown a wrong answer, and a write that is applied twice. Its facts meet `needs`.
pub(super) fn count_detection(
    subject: &Subject<AnyNode>,
    trace: &Trace<AnyNode>,
    needs: Option<Needs>,
    account: &mut Account,
) {
    super::ending_gaps::count_ending_gaps(trace, account);
    let answered =
        trace.history.operations.iter().filter(|it| matches!(it.outcome, Outcome::Ok(_)));
    let mut writes = answered.map(|it| &it.op).filter(|op| !AnySpec::is_read(op)).peekable();
    if writes.peek().is_none() {
        return;
    }
    let mut added = subject.properties.iter().filter(|it| matches!(it, Judge::Added(_)));
    if !added.any(|it| it.judges_responses()) && trace.expectations.entries.is_empty() {
        let text = match trace.remarks.programs {
            Some(_) => {
                "wrong answers, since the promise is only `recovers` and there is no `judge`"
            }
            None => {
                "wrong responses, since no property judges them; add one such as `linearizable`"
            }
        };
        account.count_detection("wrong answers", false, text);
    }
    if subject.properties.iter().any(|it| DELIVERIES.contains(&it.name())) {
        let mut polls =
            trace.history.operations.iter().filter(|it| it.op.to_string().starts_with("poll"));
        let text = "the order of deliveries after a poll without a response, which may have taken any messages";
        let is_checked = polls.all(|it| it.outcome != Outcome::Unknown && !it.was_resent);
        account.count_detection("order of deliveries", is_checked, text);
    }
    if subject.properties.iter().any(|it| it.name() == "eventual") {
        let text = "a write that lost to an earlier one; they count as concurrent, since no read \
                    shows that its node knew the earlier value";
        let is_excused = EventuallyConsistent::has_earlier_winner(&trace.history);
        account.count_detection("order of writes", !is_excused, text);
    }
    let is_checked_by_facts = needs.is_some_and(|it| it.checks(Clause::ExecutedOnce))
        && !subject.skipped_clauses().contains(Clause::ExecutedOnce);
    let is_detected = is_checked_by_facts || !are_idempotent(writes);
    let text = "a write that is applied twice; counters or appends would show it";
    account.count_detection("duplicate writes", is_detected, text);
}

/// Counts whether the `judge` of a target file rejects a corrupted copy of a run.
pub(super) fn try_judge(
    subject: &Subject<AnyNode>,
    trace: &Trace<AnyNode>,
    nodes: u32,
    account: &mut Account,
) {
    for judge in subject.properties.iter().filter(|it| it.name() == JUDGE_PROPERTY) {
        if let Some(is_detected) = judge.detects_corruption(&observe(trace, nodes)) {
            let text = "whether the `judge` can fail: it also accepted corrupted answers and facts";
            account.count_detection("corrupted answers", is_detected, text);
        }
    }
}

/// Names the user's own facts that resemble one of the reference model, unless a `judge` reads them.
pub(super) fn name_misspelled_facts(subject: &Subject<AnyNode>, account: &mut Account) {
    if subject.properties.iter().any(|it| it.name() == JUDGE_PROPERTY) {
        return;
    }
    let known: Vec<&str> = ReportedFact::known().map(|(name, ..)| name).collect();
    let is_own = |name: &&str| Needs::named([*name].into_iter()) == Needs::default();
    let own = account.of(Topic::Fact).map(|(name, _)| name).filter(is_own);
    for name in own.map(str::to_owned).collect::<Vec<String>>() {
        if let Some((_, required, _)) = ReportedFact::known().find(|known| known.0 == name) {
            let fields = if required.is_empty() {
                "other fields".to_owned()
            } else {
                format!("the fields {}", required.join(", "))
            };
            let text =
                format!("the fact `{name}`, which the reference model reads only with {fields}");
            account.leave_out(Topic::Name, &format!("fact {name}"), text);
        } else if let Some(near) = nearest_word(&name.to_lowercase(), &known) {
            let text = format!(
                "the fact `{name}`, which the reference model does not know; did you mean `{near}`?"
            );
            account.leave_out(Topic::Name, &format!("fact {name}"), text);
        }
    }
}
