//! Fills the [`Account`] of a search: counts what each case did, and adds what the check has asked for.

use super::detection::{count_detection, name_misspelled_facts, try_judge};
use super::warnings::{count_warnings, leave_out_unchecked_warnings};
use crate::engine::execute::Engine;
use crate::engine::subject::watched_system::ProgramTraits;
use crate::engine::subject::{Judge, RunVerdict, Subject};
use crate::engine::trials::cases::{checks_availability, fits_cases, with_case_source};
use crate::engine::trials::small_cases::has_unfinished_base_runs;
use schism_core::availability::AVAILABLE;
use schism_core::fault::{
    Fault, FaultKind, LINK_RESETS, Nemesis, REMOVE_MEMBER, Target, word_of_action,
};
use schism_core::schedule::{Action, Schedule, size_text};
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_properties::judge::membership::unprovable_clauses;
use schism_recording::account::BASE_RUNS;
use schism_recording::behaviour::{Account, Entry, Topic, UndecidedCase};
use schism_recording::observation::observe;
use schism_recording::trace::{ClientErrorKind, StepRecord, Trace};
use schism_reference::fact::{Fact, FactRecord, are_exact};
use schism_reference::internal::Needs;
use schism_reference::{SkippedClauses, membership};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::Tally;
use schism_search::failures::{DistinctFailure, FailureStatus};
use std::collections::BTreeSet;
use std::fmt::{self, Write};

/// Number of operations that are drawn to find the kinds of a workload.
const SAMPLES: u64 = 200;
/// The operations of a user's specification may begin with any letters, so further kinds share one entry.
const KINDS_MAX: usize = 32;

/// Takes the letters with which a text begins, and then stops its formatting.
struct FirstWord<'a>(&'a mut String);

impl Write for FirstWord<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = text.find(|c: char| !(c.is_alphabetic() || c == '-' || c == '_'));
        self.0.push_str(&text[..end.unwrap_or(text.len())]);
        end.map_or(Ok(()), |_| Err(fmt::Error))
    }
}

/// The kind of an operation is the first word of its text.
pub(super) fn kind_of<'a>(op: &AnyOp, buffer: &'a mut String) -> &'a str {
    buffer.clear();
    let _ = write!(FirstWord(buffer), "{op}");
    if buffer.is_empty() { "operation" } else { buffer }
}

/// The needs of the reference model that the facts of a run meet.
pub(super) fn needs_of_run(trace: &Trace<AnyNode>) -> Option<Needs> {
    let groups = &trace.remarks.groups;
    Needs::of_logs(groups.protocol, &trace.facts, groups.all.iter().map(|group| &*group.facts))
}

/// Counts the test commands and the operations of one run. The checker repeats its own requests until they succeed,
/// so those that got no answer do not count.
pub(crate) fn count_run(trace: &Trace<AnyNode>, account: &mut Account) {
    let remarks = &trace.remarks;
    account.merge(&remarks.account);
    remarks
        .processes
        .restarts
        .iter()
        .for_each(|name| account.add(Topic::Restart, name, &Entry::once(true)));
    for (index, error) in &remarks.clients.errors {
        let is_of_client = trace.history.operations.get(*index).is_some_and(|it| !it.is_probe());
        let was_sent = !matches!(error.kind, ClientErrorKind::NodeDown | ClientErrorKind::NotSent);
        if is_of_client && was_sent || error.kind == ClientErrorKind::ClientEnded {
            account.add_error(&error.text);
        }
    }
    let mut buffer = String::new();
    let mut kinds = account.of(Topic::Operation).count();
    for (index, operation) in trace.history.operations.iter().enumerate() {
        let error = || remarks.clients.errors.iter().find(|it| it.0 == index).map(|it| &it.1);
        let unreadable = remarks.clients.unreadable_answers.iter().find(|it| it.0 == index);
        let counts = match (&operation.outcome, unreadable.map(|(_, text)| text.clone())) {
            // A lock that never has a holder shows nothing.
            (Outcome::Ok(answer), _)
                if kind_of(&operation.op, &mut buffer) == "acquire"
                    && answer.to_string() == "false" =>
            {
                Entry { note: Some("the answer `false`".to_owned()), ..Entry::once(false) }
            }
            (Outcome::Ok(_), _) => Entry::once(true),
            (_, note @ Some(_)) => Entry { incomplete: 1, note, ..Entry::once(false) },
            _ if operation.is_probe() => continue,
            // An operation that always lacks its earlier answer is a mistake in the target file.
            (Outcome::Refused, _) => {
                match error().filter(|it| it.kind == ClientErrorKind::NotSent) {
                    None => Entry { skipped: 1, ..Entry::once(false) },
                    Some(error) => Entry { note: Some(error.text.clone()), ..Entry::once(false) },
                }
            }
            (Outcome::Unknown, _) => {
                Entry { note: error().map(|it| it.text.clone()), ..Entry::once(false) }
            }
        };
        let mut kind = kind_of(&operation.op, &mut buffer);
        if !account.of(Topic::Operation).any(|(known, _)| known == kind) {
            kinds += 1;
            kind = if kinds > KINDS_MAX { "operation" } else { kind };
        }
        account.add(Topic::Operation, kind, &counts);
    }
}

/// The account of one run.
pub(crate) fn run_account(trace: &Trace<AnyNode>) -> Account {
    let mut account = Account::default();
    count_run(trace, &mut account);
    account
}

/// The name of the entry for values of this size: the power of ten at or below it. Smaller values have none.
fn size_name(bytes: u32) -> Option<String> {
    (bytes >= 1_000).then(|| size_text(10_u32.pow(bytes.ilog10())))
}

/// Counts the facts of programs, and the clauses of the reference model that have the facts which they need.
/// Returns the needs that the facts meet.
pub(crate) fn count_facts(
    trace: &Trace<AnyNode>,
    skipped: SkippedClauses,
    account: &mut Account,
) -> Option<Needs> {
    let needs = needs_of_run(trace);
    let mut names: BTreeSet<&str> = needs.into_iter().flat_map(Needs::names).collect();
    if !trace.remarks.fact_lines.is_empty() {
        names.extend(trace.facts.iter().filter_map(|record| match record.fact {
            Fact::Custom { name, .. } => Some(name),
            _ => None,
        }));
    }
    names.iter().for_each(|name| account.add(Topic::Fact, name, &Entry::once(true)));
    for (needs, clause) in
        needs.into_iter().flat_map(|needs| needs.clauses().map(move |it| (needs, it)))
    {
        if !skipped.contains(clause) {
            account.add(Topic::Clause, clause.name(), &Entry::once(needs.checks(clause)));
        }
    }
    needs
}

/// Counts the time from the end of all faults to the first write that succeeded. Test commands may delay the writes.
fn count_recovery(trace: &Trace<AnyNode>, account: &mut Account) {
    let mut probes = trace.history.operations.iter().filter(|it| it.is_probe()).peekable();
    let has_tests = trace.remarks.account.of(Topic::Command).next().is_some();
    let first_probe = probes.peek().map(|probe| probe.invoked.time);
    let began = trace.remarks.ending.quiesced_at.filter(|_| !has_tests).or(first_probe);
    let served = probes.find(|it| {
        matches!(it.outcome, Outcome::Ok(_))
            && !<schism_search::any_node::AnySpec as schism_history::Spec>::is_read(&it.op)
    });
    if let Some((began, probe)) =
        began.zip(served).filter(|_| trace.counts.faults.iter().any(|it| *it > 0))
    {
        account.add_recovery(probe.completed.time.since(began));
    }
}

fn name_unclaimed_actions(claim: &Nemesis, account: &mut Account) {
    // Careless actions are counted with the others.
    let hazards =
        claim.hazards.iter().filter(|it| **it != schism_core::fault::Hazard::CarelessActions);
    hazards.for_each(|hazard| account.declare(Topic::Fault, hazard.word()));
    let actions = claim.actions.all.iter().map(|action| action.name.as_str());
    let unclaimed: Vec<&str> =
        actions.filter(|name| *name != REMOVE_MEMBER && !claim.allows_action(name)).collect();
    if !unclaimed.is_empty() {
        let text =
            format!("the actions that the fault model does not name: {}", unclaimed.join(", "));
        account.leave_out(Topic::Fault, "unclaimed actions", text);
    }
}

fn add_known_failures(failures: &[DistinctFailure], account: &mut Account) {
    for known in failures {
        let DistinctFailure { failure, status, cases, file_fails, .. } = known;
        if let FailureStatus::Known(reason) = status {
            let doubt = match &known.marked_faults {
                _ if !file_fails => {
                    "; its marked schedule does not fail now, so this may be another bug".to_owned()
                }
                Some(faults) if known.has_other_targets => format!(
                    "; it also occurred without {faults}, so that may be another bug. `schism shrink` \
                     saves the file again, and its mark then covers only those faults"
                ),
                _ => String::new(),
            };
            let note = Some(format!("{reason}{doubt}"));
            let runs = cases + u64::from(*file_fails);
            let entry = Entry { tried: runs, completed: runs, note, ..Entry::default() };
            account.add(Topic::Known, &format!("`{failure}`"), &entry);
        }
    }
}

fn name_unexplored_races(subject: &Subject<AnyNode>, account: &mut Account) {
    let has_pauses = subject.shape.claim.includes(FaultKind::Pauses);
    let races = match subject.active_runner().watcher() {
        Some(watcher) if has_pauses => watcher.thread_traits().unexplored_races(),
        Some(_) => Some("thread preemption, which needs `pauses`"),
        // Linux still preempts them at times.
        None => has_pauses.then_some("thread delays, which need virtual time"),
    };
    races.into_iter().for_each(|it| account.leave_out(Topic::Property, "races", it.to_owned()));
}

/// The facts of a target file, also if it runs in real time.
fn program_traits(subject: &Subject<AnyNode>) -> Option<ProgramTraits> {
    let simulated = subject.runner_choice().map(|choice| &*choice.simulated);
    simulated.unwrap_or(&**subject.active_runner()).watcher().map(|watcher| watcher.traits())
}

/// Adds the case with this number to the account of a tally.
pub(crate) fn add_to_account(
    subject: &Subject<AnyNode>,
    (schedule, trace, verdict): (&Schedule<AnyOp>, &Trace<AnyNode>, &RunVerdict),
    number: u64,
    tally: &mut Tally,
) {
    let account = tally.account_mut();
    count_run(trace, account);
    if subject.operations.make_sequence.is_some() {
        let sent = trace
            .history
            .operations
            .iter()
            .filter(|it| !it.is_probe() && it.outcome != Outcome::Refused);
        account.longest_case = account.longest_case.max(sent.count() as u64);
    }
    for (step, record) in schedule.steps.iter().zip(&trace.steps) {
        if let Action::Fault(fault) = &step.action {
            count_step(subject, fault, record, account);
        }
    }
    let is_decided = !matches!(verdict, RunVerdict::Unknown(_));
    for (name, values) in program_traits(subject).into_iter().flat_map(|it| it.settings) {
        let chosen = schedule.header.settings.iter().find(|(other, _)| *other == name);
        if let Some(value) = chosen.map(|(_, value)| value).or(values.first()) {
            account.add(Topic::Setting, &format!("{name}={value}"), &Entry::once(is_decided));
        }
    }
    count_properties(subject, (trace, schedule.nodes), is_decided, account);
    account.merge(&subject.promises.unchecked);
    let needs = count_facts(trace, subject.skipped_clauses(), account);
    count_warnings(
        subject.promises.warning_levels,
        &trace.remarks,
        &|| schedule.to_string(),
        account,
    );
    count_detection(subject, trace, needs, account);
    // Each trial starts the judge several times.
    if number == 0 || number.is_power_of_two() {
        try_judge(subject, trace, schedule.nodes, account);
    }
    count_recovery(trace, account);
    count_membership(subject, trace, account);
    if let RunVerdict::Unknown(reason) = verdict
        && account.undecided_case.as_ref().is_none_or(|first| number < first.number)
    {
        let (reason, schedule) = (reason.clone(), schedule.to_string());
        account.add_undecided_case(UndecidedCase { number, reason, schedule });
    }
}

/// Counts for each property of the user whether the run has something for it to judge.
pub(super) fn count_properties(
    subject: &Subject<AnyNode>,
    (trace, nodes): (&Trace<AnyNode>, u32),
    is_decided: bool,
    account: &mut Account,
) {
    let observation = observe(trace, nodes);
    for property in subject.properties.iter().filter(|it| matches!(it, Judge::Added(_))) {
        let is_judged = is_decided && property.has_evidence(&observation);
        account.add(Topic::Property, property.name(), &Entry::once(is_judged));
    }
}

/// Counts the clauses of membership that the facts of programs can break.
fn count_membership(subject: &Subject<AnyNode>, trace: &Trace<AnyNode>, account: &mut Account) {
    let is_of_member = |record: &FactRecord| matches!(record.fact, Fact::Member(_));
    let is_claimed = subject.properties.iter().any(|it| it.name() == "membership");
    let is_of_programs = trace.remarks.programs.is_some() || !trace.remarks.fact_lines.is_empty();
    let left_out = match (is_claimed, trace.facts.iter().any(is_of_member)) {
        _ if !is_of_programs => return,
        (false, false) => return,
        (true, false) => "membership, since no node reports its facts",
        (false, true) => "the facts of members, since the check has no `membership`",
        (true, true) if !are_exact(&trace.facts) => {
            "most clauses of membership, since its facts are not `exact`"
        }
        (true, true) => {
            let skipped = unprovable_clauses(&trace.facts);
            for clause in
                membership::Clause::ALL.into_iter().filter(|it| !it.needs_indirect_probes())
            {
                let name = format!("membership: {}", clause.name());
                account.add(Topic::Property, &name, &Entry::once(!skipped.contains(&clause)));
            }
            return;
        }
    };
    account.leave_out(Topic::Property, "membership facts", left_out.to_owned());
}

/// The account of a run that a report is about.
pub(crate) fn account_of_run(
    subject: &Subject<AnyNode>,
    trace: &Trace<AnyNode>,
    nodes: u32,
) -> Account {
    let mut account = run_account(trace);
    count_warnings(subject.promises.warning_levels, &trace.remarks, &String::new, &mut account);
    leave_out_unchecked_warnings(subject.promises.warning_levels, &mut account);
    if !trace.remarks.fact_lines.is_empty() {
        count_facts(trace, subject.skipped_clauses(), &mut account);
    }
    account.merge(&subject.promises.unchecked);
    count_membership(subject, trace, &mut account);
    count_detection(subject, trace, needs_of_run(trace), &mut account);
    try_judge(subject, trace, nodes, &mut account);
    name_misspelled_facts(subject, &mut account);
    account
}

fn count_step(
    subject: &Subject<AnyNode>,
    fault: &Fault,
    record: &StepRecord,
    account: &mut Account,
) {
    let counts = Entry::once(record.took_effect);
    if let Fault::PadValues { bytes } = fault {
        size_name(*bytes).iter().for_each(|name| account.add(Topic::Size, name, &counts));
    }
    let claim = &subject.shape.claim;
    if let Fault::Operator(step) = fault {
        step.hazard().iter().for_each(|it| account.add(Topic::Fault, it.word(), &counts));
    }
    let Some(kind) = fault.kind().filter(|kind| claim.includes(*kind)) else { return };
    match fault {
        Fault::Disturb { name, .. } if !claim.disturbances().is_empty() => {
            account.add(Topic::Fault, name, &counts);
        }
        Fault::Act { name, .. } if !claim.disturbances().is_empty() => {
            account.add(Topic::Fault, &word_of_action(name), &counts);
        }
        Fault::ResetLink { .. } if claim.has_link_resets() => {
            account.add(Topic::Fault, LINK_RESETS, &counts);
        }
        Fault::Intercept(what) if kind == FaultKind::Disturbances => {
            let word = what.loss.word_in(claim);
            word.into_iter().for_each(|word| account.add(Topic::Fault, word, &counts));
        }
        // One step can have several effects, so the tally counts these.
        _ => account.add(Topic::Fault, kind.word(), &Entry::once(false)),
    }
    if claim.named_nodes.is_empty() || !record.took_effect {
        return;
    }
    let nodes_of = |target: &Target| match target {
        Target::Node(node) => vec![*node],
        Target::Role(name) => claim.nodes_called(name),
    };
    let nodes: Vec<NodeId> =
        fault.targets().into_iter().flat_map(nodes_of).chain(record.node).collect();
    // A fault without a target, such as a rolling restart, is for all nodes.
    let hit = (1..).map(NodeId).zip(&claim.named_nodes);
    let hit = hit.filter(|(id, _)| nodes.is_empty() || nodes.contains(id));
    hit.for_each(|(_, node)| account.add(Topic::Role, &node.role, &counts));
}

/// Marks the claimed kinds of fault that can apply, and that a search had no time for. Its small cases show which
/// kinds can apply.
pub(crate) fn skip_late_faults(engine: &Engine, tally: &mut Tally) {
    let (subject, effort) = (&engine.subject, engine.settings.own_effort());
    let has_chosen_end = !engine.settings.has_default_limit() && tally.cases >= effort.cases;
    let singles = tally.account().small_cases.single_faults;
    let has_tried_all = singles.total > 0 && singles.tried >= singles.total;
    if effort.time.is_none() || has_chosen_end || has_tried_all || !fits_cases(subject) {
        return;
    }
    let kinds = match engine.small_cases.get().and_then(Option::as_ref) {
        Some(cases) => cases.kinds(),
        None if has_unfinished_base_runs(engine) => {
            tally.account_mut().add(Topic::Detection, BASE_RUNS, &Entry::once(false));
            subject.shape.claim.kinds().collect()
        }
        // With other numbers of faults or requests, it is unknown which kinds can apply.
        None if tally.effective_faults() > 0 || *subject.shape.faults.end() == 0 => return,
        None => subject.shape.claim.kinds().collect(),
    };
    for kind in kinds
        .into_iter()
        .filter(|kind| tally.injected.faults[*kind as usize] == 0)
        .collect::<Vec<_>>()
    {
        tally.account_mut().add(
            Topic::Fault,
            kind.word(),
            &Entry { skipped: 1, ..Entry::default() },
        );
    }
}

/// Completes the account after the last case with all that the search could have tried.
pub(crate) fn close_account(
    subject: &Subject<AnyNode>,
    tally: &mut Tally,
    failures: &[DistinctFailure],
) {
    add_known_failures(failures, tally.account_mut());
    leave_out_unchecked_warnings(subject.promises.warning_levels, tally.account_mut());
    // On the paths of a model, the model chooses the faults.
    if tally.paths.is_some() {
        tally.account_mut().remove(Topic::Fault);
        return;
    }
    let claim = &subject.shape.claim;
    tally.add_faults_to_account(claim);
    let account = tally.account_mut();
    match &subject.promises.availability {
        Some(claim) if checks_availability(subject) => {
            claim
                .checks()
                .for_each(|it| account.declare(Topic::Property, &format!("{AVAILABLE} {it}")));
        }
        Some(_) => {
            let text =
                "the claim `available`, which only an ordinary search in virtual time checks";
            account.leave_out(Topic::Property, "availability", text.to_owned());
        }
        None => {}
    }
    name_unclaimed_actions(claim, account);
    name_misspelled_facts(subject, account);
    for node in &claim.named_nodes {
        let may_be_hit = |kind: FaultKind| {
            let mut roles = claim.roles(kind).peekable();
            let is_allowed =
                roles.peek().is_none() || roles.any(|it| it == node.role || it == node.name);
            is_allowed && kind != FaultKind::Disturbances
        };
        if claim.kinds().any(may_be_hit) {
            account.declare(Topic::Role, &node.role);
        }
    }
    let Some(traits) = program_traits(subject).filter(|_| fits_cases(subject)) else { return };
    name_unexplored_races(subject, account);
    for (name, values) in &traits.settings {
        values.iter().for_each(|it| account.declare(Topic::Setting, &format!("{name}={it}")));
    }
    let mut losses =
        schism_core::fault::ReplyLoss::claimed(claim, false, std::time::Duration::ZERO);
    if subject.capabilities().is_real_time && losses.next().is_some() {
        let text = "faults aimed at replies, which only virtual time injects";
        account.leave_out(Topic::Fault, "lost replies", text.to_owned());
    }
    let without_large_values = match traits.value_size_max {
        Some(0) => traits.refuses_large_values.then_some("since `largest-value` is 0"),
        _ => subject.capabilities().is_real_time.then_some("which only virtual time sends"),
    };
    if let Some(reason) = without_large_values {
        account.leave_out(Topic::Size, "large values", format!("large values, {reason}"));
    } else if let Some(name) = traits.value_size_max.and_then(size_name) {
        account.declare(Topic::Size, &name);
    }
    if !traits.parts.lacks_client {
        let (mut draws, mut buffer) = (Seed(0).draws(), String::new());
        with_case_source(subject, |source| {
            for unique in 1..=SAMPLES {
                let op = (source.generate)(&mut draws, unique);
                account.declare(Topic::Operation, kind_of(&op, &mut buffer));
            }
        });
    }
}
