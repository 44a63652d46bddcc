//! Hides the secrets in the record of a run. Reports, regression files, JSON, JUnit and pages are all computed from that
//! record, so none of them needs to hide anything.
//!
//! A text that is later compared or counted gets masks with digests, so that hiding changes no verdict.

use crate::behaviour::Topic;
use crate::missed_claim::Miss;
use crate::trace::{
    ASSERTION_PROPERTY, DataDigest, End, EventKind, OwnChecks, Remarks, TEST_PROPERTY, Trace,
};
use crate::trace::{
    ClientError, ClientErrorKind, ClientRemarks, EndingRemarks, ProcessRemarks, Symptoms,
};
use schism_core::node::Node;
use schism_core::secrets::{Secrets, without_digests};
use schism_history::seed::Seed;
use schism_history::verdict::{Failure, Violation};

#[doc(hidden)]
impl<N: Node> Trace<N> {
    /// Hides the secrets in all texts that come from programs. The history and the facts stay as they are, because
    /// properties compare them.
    pub fn hide_secrets(&mut self, secrets: &Secrets) {
        let hide = |text: &mut String| secrets.hide_in_sentence(text);
        hide_in_remarks(&mut self.remarks, secrets);
        self.data_digests.iter_mut().for_each(|digest| hide_in_digest(digest, secrets));
        self.steps.iter_mut().filter_map(|step| step.note.as_mut()).for_each(hide);
        self.backups.iter_mut().filter_map(|it| it.restored.as_mut().err()).for_each(hide);
        self.events.iter_mut().for_each(|record| hide_in_event(&mut record.kind, secrets));
        match &mut self.end {
            End::Panicked(panic) => hide(&mut panic.message),
            End::Runaway { what, .. } | End::LimitReached { what } => hide(what),
            End::Unreliable { reason } => hide(reason),
            End::Settled { .. } | End::Unsettled { .. } | End::Open => {}
        }
    }
}

fn hide_in_event(kind: &mut EventKind, secrets: &Secrets) {
    match kind {
        EventKind::Sent { text, .. }
        | EventKind::Delivered { text, .. }
        | EventKind::Answer { text, .. }
        | EventKind::Log { text, .. }
        | EventKind::Timer(text)
        | EventKind::Wrote(text, _)
        | EventKind::Synced(text)
        | EventKind::FileOperation(text) => secrets.hide(text),
        EventKind::Note(text) => secrets.hide_in_sentence(text),
        EventKind::Step(_)
        | EventKind::Quiesce
        | EventKind::Up(_)
        | EventKind::Recovering(_)
        | EventKind::Down(_)
        | EventKind::Lost { .. }
        | EventKind::Request(_)
        | EventKind::Fact(_)
        | EventKind::Role(_)
        | EventKind::Gauge(..)
        | EventKind::InGroup(..) => {}
    }
}

/// The patterns name each field, so that nobody can add one without deciding whether it quotes programs. Properties
/// compare `fact_lines`, `groups` and `scrapes`. The other ignored fields have only numbers, names of threads and
/// Schism's own words.
fn hide_in_remarks(remarks: &mut Remarks, secrets: &Secrets) {
    #[rustfmt::skip]
    let Remarks {
        doubts, violation, notes, warnings, logs, unsettled, programs, own_checks, account, failed_set_up,
        fact_lines: _, groups: _, stalls: _, link_latency: _, failing_header: _, feedback: _,
        clients: ClientRemarks {
            errors, error_messages, unreadable_answers, exchanges, evidence_without_faults: _, flushes: _,
        },
        processes: ProcessRemarks {
            end_messages, traffic, life_changes: _, exited: _, restarts: _, has_unprinted_defect: _, panic_function: _,
            output_times: _, system_calls: _, thread_delays: _, split_writes: _, scrapes: _, needless_crashes: _,
        },
        ending: EndingRemarks {
            unconverged, check_error, last_activity, waiting_threads, missed_claim, availability_notes,
            quiesced_at: _, has_forgotten_data: _, repeated_reads: _, has_uncompared_answers: _,
            has_failed_after_pause: _,
        },
        symptoms: Symptoms {
            suspicions, slowed_computation, checked_warnings: _, suspected_warnings: _, workers: _, idle: _,
        },
    } = remarks;
    let (mut quotes, mut sentences): (Vec<&mut String>, Vec<&mut String>) = Default::default();
    for (index, ClientError { kind, text: error }) in errors {
        use ClientErrorKind::{ClientEnded, NodeDown, TimedOut};
        if matches!(kind, ClientEnded | NodeDown | TimedOut) {
            sentences.push(error);
            continue;
        }
        let mut message = error.clone();
        secrets.hide_in_message(&mut message);
        if message != *error {
            *error = without_digests(&message);
            error_messages.insert(*index, message);
        }
    }
    quotes.extend(unreadable_answers.iter_mut().map(|(_, text)| text));
    sentences
        .extend(doubts.iter_mut().chain(slowed_computation).chain(unsettled).chain(check_error));
    sentences.extend(failed_set_up.iter_mut().map(|it| &mut it.cause));
    sentences.extend(notes.iter_mut().map(|(_, text)| text));
    sentences.extend(waiting_threads.iter_mut().map(|(_, text)| text));
    sentences.extend(availability_notes.iter_mut().map(|(_, text)| text));
    quotes.extend(logs.iter_mut().map(|(_, text)| text));
    quotes.extend(programs.iter_mut().flat_map(|it| &mut it.settings).map(|(_, text)| text));
    last_activity.output.iter_mut().for_each(|(.., line)| secrets.hide_in_message(line));
    end_messages.iter_mut().for_each(|message| secrets.hide_in_message(message));
    hide_in_checks(own_checks, secrets);
    for (topic, note) in account.notes_mut() {
        let is_quote = [Topic::Action, Topic::Error].contains(&topic);
        if is_quote { &mut quotes } else { &mut sentences }.push(note);
    }
    for warning in warnings.iter_mut().chain(suspicions) {
        secrets.hide_in_message(&mut warning.cause);
        sentences.push(&mut warning.text);
        quotes.extend(&mut warning.details);
    }
    for (_, exchange) in exchanges {
        quotes.extend([&mut exchange.sent].into_iter().chain(&mut exchange.received));
    }
    for call in &mut traffic.calls {
        quotes.extend([&mut call.kind, &mut call.request.content.text]);
        quotes.extend(call.response.as_mut().map(|leg| &mut leg.content.text));
    }
    if let Some(Miss::Test { last_failure: Some(text), .. }) =
        missed_claim.as_mut().map(|it| &mut it.miss)
    {
        secrets.hide_in_sentence_with_message(text, '\n');
    }
    quotes.into_iter().for_each(|text| secrets.hide(text));
    sentences.into_iter().for_each(|text| secrets.hide_in_sentence(text));
    violation.iter_mut().chain(unconverged).for_each(|it| hide_in_violation(it, secrets));
}

fn hide_in_checks(checks: &mut OwnChecks, secrets: &Secrets) {
    checks.failed_tests.iter_mut().for_each(|name| secrets.hide_in_name(name));
    for mut test in std::mem::take(&mut checks.listed_tests) {
        secrets.hide_in_name(&mut test.name);
        checks.listed_tests.insert(test);
    }
    for (mut name, is_reached) in std::mem::take(&mut checks.conditions) {
        secrets.hide_in_assertion(&mut name);
        checks.conditions.insert(name, is_reached);
    }
}

fn hide_in_violation(violation: &mut Violation, secrets: &Secrets) {
    let Violation { failure, headline, explanation, rule, .. } = violation;
    [explanation, rule].into_iter().for_each(|text| secrets.hide_in_sentence(text));
    if failure.property == TEST_PROPERTY {
        // The quoted message identifies the failure of a command that names no test.
        secrets.hide_in_sentence_with_message(headline, '`');
    } else {
        secrets.hide_in_sentence(headline);
    }
    if failure.property == ASSERTION_PROPERTY {
        return secrets.hide_in_assertion(&mut failure.clause);
    }
    // Each part is hidden alone, so that the punctuation between them stays. The wide clause quotes no program.
    let parts = [failure.cause(), failure.detail()].map(|it| it.unwrap_or_default().to_owned());
    let [mut cause, mut detail] = parts.clone();
    secrets.hide_in_message(&mut cause);
    secrets.hide_in_name(&mut detail);
    if cause != parts[0] || detail != parts[1] {
        let clause = failure.wide_clause().to_owned();
        let wide = Failure { property: failure.property.clone(), clause };
        *failure = wide.with_cause(&cause).with_detail(&detail);
    }
}

/// Digests are compared, so those that differ only in a secret must stay different.
fn hide_in_digest(digest: &mut DataDigest, secrets: &Secrets) {
    let hidden = secrets.hidden(digest.text.clone());
    if hidden != digest.text {
        digest.text = format!("(hash {:016x}) {hidden}", Seed(0).fork_by_hash(&digest.text).0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::id::NodeId;
    use schism_history::time::Time;

    #[test]
    fn digests_that_differ_in_a_secret_stay_different() {
        let [one, same, other] = ["token=a1", "token=a1", "token=b2"].map(|text| {
            let mut digest = DataDigest { node: NodeId(1), text: text.to_owned() };
            hide_in_digest(&mut digest, &Secrets::default());
            digest.text
        });
        assert!(one == same && one != other && one.ends_with(") token=***"), "{one} {other}");
    }

    #[test]
    fn a_hidden_name_keeps_its_parts_and_matches_the_name_that_was_saved() {
        let exit = Violation::new("no panic", "a node ends by itself", Time::ZERO, "");
        let saved = exit.failure.clone().with_cause("bad password: abc").with_detail("token=def");
        let mut now = Violation { failure: saved.clone(), ..exit };
        hide_in_violation(&mut now, &Secrets::default());
        let expected = "a node ends by itself, after `bad password: ***` [token=***]";
        assert_eq!(without_digests(&now.failure.clause), expected);
        assert!(now.failure.matches_saved(&saved));
        assert!(!now.failure.matches_saved(&saved.clone().with_detail("token=ghi")));
        assert!(!now.failure.matches_saved(&saved.with_detail("in main")));
    }

    /// The words of the messages and names, and the candidates for passwords.
    const WORDS: [&str; 7] =
        ["test", "password", "expired", "revoked", "swordfish", "failed", "node"];
    const FORMS: [&str; 6] = [
        "token=§",
        "rejects password: §",
        "user § is locked",
        "test_§",
        "db://me:§@host",
        "GET /secret/§",
    ];

    /// The texts from which the identities of failures are computed, for a run whose programs have printed `text`.
    fn identities(text: &str, secrets: Option<&Secrets>) -> [Failure; 3] {
        let exit = Violation::new("no panic", "a node ends by itself", Time::ZERO, "");
        let mut test = Violation::new(TEST_PROPERTY, "finally_test fails", Time::ZERO, "");
        test.headline = format!("the test finally_test failed, after `{text}`");
        let mut remarks = Remarks { violation: Some(test.clone()), ..Remarks::default() };
        remarks.own_checks.failed_tests.push(text.to_owned());
        let mut cause = format!("fatal: {text}");
        if let Some(secrets) = secrets {
            secrets.hide_in_message(&mut cause);
        }
        remarks.ending.unconverged =
            Some(Violation { failure: exit.failure.clone().with_cause(&cause), ..exit });
        if let Some(secrets) = secrets {
            hide_in_remarks(&mut remarks, secrets);
        }
        let [test, exit] =
            [remarks.violation, remarks.ending.unconverged].map(|it| it.expect("it was set"));
        assert!(test.headline.starts_with("the test finally_test failed, after `"), "{test:?}");
        let named = test.failure.clone().with_detail(&remarks.own_checks.failed_tests[0]);
        [named, test.failure.with_cause(&test.headline), exit.failure]
    }

    #[test]
    fn no_identity_depends_on_which_strings_are_secret() {
        for seed in 0..1_000 {
            let mut draws = Seed(seed).draws();
            let mut pick = |list: &[&'static str]| *draws.pick(list).expect("it is not empty");
            let known = ["A_PASSWORD", "B_PASSWORD", "C_TOKEN"].map(|name| (name, pick(&WORDS)));
            let mut known = known.to_vec();
            known.truncate(seed as usize % 4);
            let secrets = Secrets::new(&known, &[], &[]);
            let form = pick(&FORMS);
            let texts = [pick(&WORDS), pick(&WORDS)].map(|word| form.replace('§', word));
            let [one, other] = texts.each_ref().map(|text| identities(text, Some(&secrets)));
            let original = identities(&texts[0], None);
            for ((one, other), original) in one.iter().zip(&other).zip(&original) {
                let context = format!("seed {seed}: {one}; {other}; {known:?}");
                assert_eq!(one == other, texts[0] == texts[1], "{context}");
                assert_eq!(one.is_named_by(other), texts[0] == texts[1], "{context}");
                assert!(one.matches_saved(original), "{context}");
            }
        }
    }

    #[test]
    fn a_name_is_the_same_for_each_value_of_a_known_secret() {
        let [one, other] = ["swordfish", "9f8E7d6+x"].map(|value| {
            let secrets = Secrets::new(&[("DB_PASSWORD", value)], &[], &[]);
            identities(&format!("login {value} with token=a-{value}"), Some(&secrets))
        });
        assert_eq!(one, other);
    }
}
