//! Formats the summary of a test that passed, of measurements, and of a scenario's results.
//!
//! A pass is worth only as much as was tried, so the summary points out situations that were never
//! reached and faults that never took effect.

use super::describe::{format_count, format_duration, format_number};
use super::entries::{Note, Report};
use super::gaps::{CAUTION, gap_notes, name_all, untested};
use super::layout::{WIDTH, join_lines, labelled, wrap};
use super::topic::ReportTopic::{self, Other};
use schism_core::availability::{AVAILABLE, Availability};
use schism_core::expectation::ExpectationResult;
use schism_core::fault::{FaultKind, Nemesis, REMOVE_MEMBER, is_action_word, is_version_change};
use schism_history::time::micros;
use schism_properties::measurements::{DurationHistogram, GroupMeasurements, Measurements};
use schism_recording::behaviour::{Account, Entry, Topic};
use schism_recording::fact_reader::UNUSED_EXACT;
use schism_recording::trace::LossCause;
use schism_reference::Clause;
use schism_reference::internal::Needs;
use schism_search::counterexample::{PathStats, Tally};
use std::time::Duration;

/// Formats what was tried: cases, situations that they reached, and faults that took effect.
/// `claim` holds the faults that the system says it survives; only these are listed. `vacuous`
/// holds the reasons why the pass shows nothing, if there are any.
#[must_use]
pub fn pass_report(name: &str, tally: &Tally, claim: &Nemesis, vacuous: &[String]) -> String {
    pass_entries(name, tally, claim, vacuous, tally.never_reached().next().is_some()).to_string()
}

/// The entries of [`pass_report`]. `misses_condition` says whether a condition that the user required is among the
/// reasons. That fails a check; the other reasons only leave it without a verdict.
#[must_use]
pub fn pass_entries(
    name: &str,
    tally: &Tally,
    claim: &Nemesis,
    vacuous: &[String],
    misses_condition: bool,
) -> Report {
    let verdict = match (tally.stopped, vacuous.is_empty()) {
        (true, _) => "STOPPED, unknown",
        (false, false) if misses_condition => "VACUOUS",
        (false, false) => "INCONCLUSIVE",
        (false, true) if tally.undecided() > 0 => "UNKNOWN",
        (false, true) => "passed",
    };
    let attempts = headline(tally);
    let first_line = format!("{name}: {verdict}   {attempts}");
    let mut report = Report::new(&first_line);
    if first_line.chars().count() > WIDTH {
        report = Report::new(&format!("{name}: {verdict}"));
        report.add_labelled(Other("tried"), &attempts, 2);
    }
    report.add_notes(control_note(tally.account()).as_slice());
    for reason in vacuous {
        report.add_labelled(Other("reason"), reason, usize::MAX);
    }
    add_counts(
        &mut report,
        ReportTopic::Reached,
        reached_conditions(tally),
        &tally.never_reached().map(str::to_owned).collect::<Vec<_>>(),
    );
    let kinds = FaultKind::ALL.into_iter().zip(tally.injected.faults);
    let effective = kinds.filter(|(kind, n)| claim.includes(*kind) && *n > 0);
    let effective = effective
        .map(|(kind, n)| format!("{} {}", word_of(kind, claim), format_number(n)))
        .collect();
    let account = tally.account();
    let missing = account.untried(|topic| topic == Topic::Fault);
    add_counts(&mut report, Other("faults"), effective, &missing);
    report.add_labelled(Other("faults"), &longest_fault(tally), 1);
    report.add_labelled(Other("actions"), &successful_actions(account), usize::MAX);
    let commands = account.of(Topic::Command).filter(|(_, entry)| entry.completed > 0);
    let commands =
        commands.map(|(name, entry)| format!("{name} {}", format_number(entry.completed)));
    let missing = account.untried(|topic| topic == Topic::Command);
    add_counts(&mut report, Other("tests"), commands.collect(), &missing);
    // For programs, the lines on facts say which clauses were checked.
    let has_facts = account.of(Topic::Fact).next().is_some();
    add_gaps(&mut report, tally, vacuous, |topic| match topic {
        Topic::Clause => !has_facts,
        _ => ![Topic::Fault, Topic::Command].contains(&topic),
    });
    report.add_labelled(Other("recovery"), &recovery(account), 3);
    report.add_notes(&fact_notes(account));
    report.add_labelled(Other("covered"), &covered_cases(account), 3);
    report.add_labelled(ReportTopic::Coverage, &new_behaviour(tally), 2);
    add_code_coverage(&mut report, tally);
    report.add_labelled(Other("sabotage"), &sabotage_results(tally), usize::MAX);
    report.add_labelled(Other("messages"), &messages(tally), 4);
    if tally.operations != [0; 3]
        || tally.evidence.commands + tally.evidence.assertions + tally.evidence.healthy_nodes == 0
    {
        report.add_labelled(Other("clients"), &operations(tally), 2);
    }
    report.add_labelled(Other("length"), &longest_case(account), 1);
    report.add_labelled(Other("unknown"), &unknown(tally), usize::MAX);
    report.add_labelled(ReportTopic::Evidence, &tally.evidence.to_string(), 2);
    add_judge(&mut report, judge_entry(account));
    add_reruns(&mut report, tally);
    report
}

/// Says whether the checks have noticed the control cases, if there were any.
fn control_note(account: &Account) -> Option<Note> {
    account.control().map(|control| Note::new(Other("control"), control.to_string()))
}

/// The notes at the top of the page of a pass: the result of the control cases, the warnings, and what is untested.
#[must_use]
pub fn top_notes(account: &Account) -> Vec<Note> {
    let gaps = gap_notes(account, |topic| topic != Topic::Clause).into_iter();
    let is_shown =
        |note: &Note| [ReportTopic::of_key("warning"), ReportTopic::Untested].contains(&note.topic);
    control_note(account).into_iter().chain(gaps.filter(is_shown)).collect()
}

/// The account has an entry for a sabotage if its result is unknown.
fn sabotage_results(tally: &Tally) -> String {
    let texts = tally.sabotage.iter().map(|result| {
        let name = result.sabotage.description();
        let is_unknown = tally.account().of(Topic::Property).any(|(other, _)| other == name);
        if is_unknown { format!("{name}: unknown") } else { result.to_string() }
    });
    texts.collect::<Vec<String>>().join(" · ")
}

/// Adds the lines about cases that ran twice, and about saved failures.
fn add_reruns(report: &mut Report, tally: &Tally) {
    if tally.repeated_cases > 0 {
        let text = format!(
            "{} ran twice, with the same traces",
            format_count(tally.repeated_cases, "case")
        );
        report.add_labelled(ReportTopic::Continuation, &text, 2);
    }
    if tally.saved.passing_saved_failures > 0 {
        let text = format!(
            "{} ran first and passed",
            format_count(tally.saved.passing_saved_failures, "saved failure")
        );
        report.add_labelled(Other("saved"), &text, 2);
    }
}

fn longest_case(account: &Account) -> String {
    match account.longest_case {
        0 => String::new(),
        length => format!("the longest case had {}", format_count(length, "operation")),
    }
}

/// The advice for a check whose histories take long to judge.
pub const SPLIT_ADVICE: &str = "checking the histories took long. If the model has independent keys, \
                                implement `Spec::part` or `Responses::part`, so that each is checked alone";

fn successful_actions(account: &Account) -> String {
    let actions = account.of(Topic::Action).filter(|(_, entry)| entry.completed > 0);
    let counts = actions.map(|(name, entry)| {
        format!("{name} {} of {}", format_number(entry.completed), format_number(entry.tried))
    });
    counts.collect::<Vec<String>>().join(" · ")
}

/// The clauses of the reference model that the facts of programs have let it check, and what to report next.
#[must_use]
pub fn fact_notes(account: &Account) -> Vec<Note> {
    let reported = || account.of(Topic::Fact).map(|(name, _)| name);
    let needs = Needs::named(reported());
    let own: Vec<&str> = reported().filter(|name| needs.names().all(|it| it != *name)).collect();
    let mut notes = Vec::from_iter(
        (!own.is_empty()).then(|| Note::new(ReportTopic::OwnFacts, own.join(" · "))),
    );
    if needs == Needs::default() {
        return notes;
    }
    let is_checked = |clause: &Clause| {
        account.of(Topic::Clause).any(|(name, entry)| name == clause.name() && entry.completed > 0)
    };
    let names = |clauses: Vec<Clause>| {
        clauses.into_iter().map(Clause::name).collect::<Vec<&str>>().join(" · ")
    };
    let checked: Vec<Clause> = needs.clauses().filter(is_checked).collect();
    let all = needs.clauses().count();
    let coverage = |text: String| Note::new(ReportTopic::Coverage, text);
    notes.push(match checked.len() {
        0 => coverage("no replication rule was checked".to_owned())
            .with_reason(", since the nodes report too few events"),
        count if count == all => coverage(format!("all {all} replication rules were checked")),
        count => coverage(format!("{count} of {all} replication rules were checked"))
            .with_reason(format!(": {}", names(checked))),
    });
    let may_be_exact = account.of(Topic::Name).all(|(name, _)| name != UNUSED_EXACT);
    if let Some((added, clauses)) = needs.best_addition(may_be_exact) {
        let added = added.names().collect::<Vec<&str>>().join(", ");
        notes.push(Note::new(
            ReportTopic::AddNext,
            format!("{added}, to check: {}", names(clauses)),
        ));
    }
    notes
}

fn covered_cases(account: &Account) -> String {
    let startups = Some(account.startups.len() as u64).filter(|count| *count > 0);
    let startups = startups.map(|count| format_count(count, "startup"));
    let parts = Vec::from_iter(account.describe_small_cases().into_iter().chain(startups));
    parts.join("; ")
}

/// All that limits what the pass of a single run shows.
#[must_use]
pub fn limits_of_run(account: &Account) -> Vec<Note> {
    let is_wanted = |topic| [Topic::Pattern, Topic::Name, Topic::Property].contains(&topic);
    [fact_notes(account), gap_notes(account, is_wanted)].concat()
}

/// Adds all that weakens the pass of a search, unless it is `printed` already. Things that never happened are listed
/// only for the wanted topics.
fn add_gaps(
    report: &mut Report,
    tally: &Tally,
    printed: &[String],
    is_wanted: impl Fn(Topic) -> bool,
) {
    let (account, reach) = (tally.account(), tally.injected.fault_reach);
    let mut notes = Vec::new();
    if reach.hit_cluster && account.recoveries().is_some() && availability_checks(account).is_none()
    {
        notes.push(untested("progress during faults", ", which only `available` checks"));
    }
    if reach.hit_cluster && !reach.caused_change && !longest_fault(tally).is_empty() {
        notes.push(if reach.had_leader {
            untested("failover", ", since no fault caused a reported change of leader or members")
        } else {
            let reason = ", since none reported a leader or a change of members";
            untested("whether nodes notice faults", reason)
        });
    }
    notes.extend(gap_notes(account, is_wanted));
    notes.extend(account.has_slow_history.then(|| Note::new(Other("slow"), SPLIT_ADVICE)));
    for note in notes.iter().filter(|note| !printed.contains(&note.text())) {
        match note.topic {
            // A command must stay in one line.
            ReportTopic::Replay | ReportTopic::File => report.add_line(note.topic, &note.text()),
            _ => report.add_note(note, usize::MAX),
        }
    }
}

/// Each condition that was reached, with its number of cases.
fn reached_conditions(tally: &Tally) -> Vec<String> {
    let reached = tally.reached.iter().filter(|(_, cases)| *cases > 0);
    reached.map(|(name, cases)| format!("{name} {}", format_number(*cases))).collect()
}

/// Formats a passed test in a few lines: what was tried, what was not, and which sabotage went
/// unnoticed. `longer` says how to search longer.
#[must_use]
pub fn summary(name: &str, tally: &Tally, claim: &Nemesis, seed: u64, longer: &str) -> String {
    summary_entries(name, tally, claim, seed, longer).to_string()
}

/// The entries of [`summary`].
#[must_use]
pub fn summary_entries(
    name: &str,
    tally: &Tally,
    claim: &Nemesis,
    seed: u64,
    longer: &str,
) -> Report {
    let from = if tally.paths.is_some() { String::new() } else { format!(", seed {seed}") };
    let attempts = format!("{} in {}{from}", cases(tally), format_duration(tally.elapsed));
    let mut report = Report::new(&format!("{name}: passed   {attempts}"));
    report.add_notes(control_note(tally.account()).as_slice());
    let faults = format_count(tally.effective_faults(), "fault");
    report.add_labelled(ReportTopic::Evidence, &format!("{}, {faults}", tally.evidence), 2);
    let judge = judge_entry(tally.account()).filter(|entry| entry.completed < entry.tried);
    add_judge(&mut report, judge);
    report.add_labelled(Other("length"), &longest_case(tally.account()), 1);
    report.add_labelled(Other("faults"), &longest_fault(tally), 1);
    if tally.evidence.assertions > 0 {
        report.add_labelled(
            ReportTopic::Reached,
            &reached_conditions(tally).join(" · "),
            usize::MAX,
        );
    }
    report.add_notes(&fact_notes(tally.account()));
    report.add_labelled(Other("covered"), &covered_cases(tally.account()), 3);
    let new = new_behaviour(tally);
    if is_unfinished(tally) && !new.is_empty() {
        let note = Note::new(ReportTopic::Coverage, new).with_reason(format!("; {longer}"));
        report.add_note(&note, 2);
    }
    add_code_coverage(&mut report, tally);
    let missing: Vec<&str> = tally.never_reached().collect();
    if !missing.is_empty() {
        let conditions = name_all(["condition", "conditions"], &missing);
        report.add_note(&untested(conditions, ", which no case reached"), usize::MAX);
    }
    // Nodes need not report every kind of fact.
    add_gaps(&mut report, tally, &[], |topic| topic != Topic::Clause);
    let unnoticed = tally.sabotage.iter().filter(|result| result.is_unnoticed());
    let unnoticed: Vec<&str> = unnoticed.map(|result| result.sabotage.description()).collect();
    if !unnoticed.is_empty() {
        let text = format!("the test missed these planted bugs: {}", unnoticed.join(", "));
        report.add_labelled(CAUTION, &text, usize::MAX);
    }
    report.add_labelled(CAUTION, &duplicate_advice(tally, claim), usize::MAX);
    report
}

/// Real networks duplicate messages, so a failure under that sabotage is a bug of the system.
fn duplicate_advice(tally: &Tally, claim: &Nemesis) -> String {
    let mut caught = tally.sabotage.iter().filter(|result| result.first_failing_case.is_some());
    if !caught.any(|result| result.sabotage == schism_core::sabotage::Sabotage::EveryMessageTwice) {
        return String::new();
    }
    let advice = if claim.includes(schism_core::fault::FaultKind::Doubles) {
        "search longer"
    } else {
        "add `doubles` to the fault model"
    };
    format!("a case failed when messages arrived twice; {advice} to find the bug")
}

fn judge_entry(account: &Account) -> Option<&Entry> {
    let mut properties = account.of(Topic::Property);
    properties
        .find(|(name, _)| *name == schism_recording::trace::JUDGE_PROPERTY)
        .map(|(_, entry)| entry)
}

fn add_judge(report: &mut Report, entry: Option<&Entry>) {
    let Some(entry) = entry else { return };
    let [judged, all] = [format_number(entry.completed), format_count(entry.tried, "case")];
    let text = format!("your `judge` checked {judged} of {all}");
    report.add_labelled(ReportTopic::Continuation, &text, 1);
}

fn add_code_coverage(report: &mut Report, tally: &Tally) {
    code_facts(tally, 4).iter().for_each(|note| report.add_note(note, 4));
}

/// Says how much of a program ran, and names its largest areas that did not.
pub fn code_facts(tally: &Tally, areas_max: usize) -> Vec<Note> {
    let files = tally.behaviours.code.iter().chain(&tally.behaviours.libraries);
    files.flat_map(|code| facts_of_file(code, tally, areas_max)).collect()
}

fn facts_of_file(
    code: &schism_recording::sighting::CodeReach,
    tally: &Tally,
    areas_max: usize,
) -> Vec<Note> {
    if code.notices_probes {
        let reason = "it behaves differently with them, and may check its own code";
        return vec![Note::new(
            CAUTION,
            format!("{} ran without coverage breakpoints and preemption: {reason}", code.program),
        )];
    }
    let [reached, all] = [code.reached(), code.functions()];
    let growth = match code.last_growth {
        _ if reached == 0 => "no case has used it".to_owned(),
        0 => "all of them before the first case".to_owned(),
        case if 2 * case > tally.cases => {
            format!("that still grew in case {}", format_number(case))
        }
        case => format!("no more after case {}", format_number(case)),
    };
    let text = format!(
        "{} of {} of {} ran ({}%)",
        format_number(reached),
        format_count(all, "function"),
        code.program,
        100 * reached / all.max(1)
    );
    let areas = code.unreached_areas().into_iter().take(areas_max);
    let areas: Vec<String> =
        areas.map(|area| format!("{} ({})", area.name, area.functions)).collect();
    let mut notes = vec![Note::new(ReportTopic::Coverage, text).with_reason(format!("; {growth}"))];
    notes.extend((!areas.is_empty()).then(|| Note::new(ReportTopic::NeverRan, areas.join(" · "))));
    notes
}

fn longest_fault(tally: &Tally) -> String {
    let longest = tally.injected.fault_reach.longest;
    if longest.is_zero() || tally.paths.is_some() {
        return String::new();
    }
    let format = if longest.as_millis() == 0 { format_precise_duration } else { format_duration };
    format!("the longest lasted {}", format(longest))
}

/// How often the system served clients while a node was away; `None` if it need not.
fn availability_checks(account: &Account) -> Option<u64> {
    let wanted = format!("{AVAILABLE} {}", Availability::WITH_A_NODE_AWAY);
    account.of(Topic::Property).find(|(name, _)| *name == wanted).map(|(_, it)| it.completed)
}

/// Gives the median and the longest time until a write succeeded again.
fn recovery(account: &Account) -> String {
    let Some(times) = account.recoveries() else { return String::new() };
    let [median, longest] = times.map(format_precise_duration);
    let served = availability_checks(account).filter(|count| *count > 0).map(|count| {
        format!("; it served clients {} with a node away", format_count(count, "time"))
    });
    let served = served.unwrap_or_default();
    format!("first write after the faults: median {median}, max {longest}{served}")
}

/// If more than one case in this many did something that no other case did, a longer hunt is worth
/// it.
const UNUSUAL_CASES_MAX: u64 = 1_000;

/// Whether a longer hunt would probably show much that is new.
fn is_unfinished(tally: &Tally) -> bool {
    tally.behaviours.unique_cases() * UNUSUAL_CASES_MAX > tally.cases
}

/// Says how many cases did something that no other case did. The next case does something new with
/// about this probability.
fn new_behaviour(tally: &Tally) -> String {
    if tally.cases < 2 || tally.paths.is_some() {
        return String::new();
    }
    match tally.behaviours.unique_cases() {
        0 => "each behaviour occurred in more than one case".to_owned(),
        all if all == tally.cases => "each case showed new behaviour".to_owned(),
        unusual => {
            let every = format_number(tally.cases.div_ceil(unusual));
            format!("1 case in {every} showed new behaviour")
        }
    }
}

fn cases(tally: &Tally) -> String {
    format_count(tally.cases, if tally.paths.is_some() { "path" } else { "case" })
}

fn headline(tally: &Tally) -> String {
    let faults = format_count(tally.effective_faults(), "fault");
    format!("{}, {}, {faults} took effect", cases(tally), format_duration(tally.elapsed))
}

/// The word for a kind of fault, as the claim has it.
fn word_of(kind: FaultKind, claim: &Nemesis) -> &'static str {
    let own = claim.disturbances();
    let has_only_versions = !own.is_empty() && own.iter().all(|it| is_version_change(&it.name));
    let has_only_actions = own.iter().any(|it| is_action_word(&it.name))
        && own.iter().all(|it| is_action_word(&it.name) || it.name == REMOVE_MEMBER);
    match own.len() {
        _ if kind == FaultKind::Disturbances && has_only_actions => "actions",
        _ if kind != FaultKind::Disturbances || !has_only_versions => kind.word(),
        1 => "upgrades",
        _ => "upgrades and downgrades",
    }
}

/// Lists counts, and the names of what never happened.
fn add_counts(report: &mut Report, topic: ReportTopic, mut parts: Vec<String>, missing: &[String]) {
    if !missing.is_empty() {
        parts.push(format!("never happened: {}", missing.join(", ")));
    }
    report.add_labelled(topic, &parts.join(" · "), usize::MAX);
}

fn messages(tally: &Tally) -> String {
    if tally.traffic.sent == 0 {
        return String::new();
    }
    let lost = LossCause::ALL.into_iter().zip(tally.traffic.lost).filter(|(_, n)| *n > 0);
    let lost: String =
        lost.map(|(cause, n)| format!(" · {} {}", format_number(n), cause.label())).collect();
    format!("{} sent{lost}", format_number(tally.traffic.sent))
}

fn operations(tally: &Tally) -> String {
    let [ok, refused, unknown] = tally.operations;
    let all = format_count(ok + refused + unknown, "operation");
    format!(
        "{all}: {} ok · {} refused · {} unknown",
        format_number(ok),
        format_number(refused),
        format_number(unknown)
    )
}

fn unknown(tally: &Tally) -> String {
    let cases = format_count(tally.unknown, "case");
    let earliest = tally.account().undecided_case.as_ref().map(|case| &case.reason);
    match (earliest.or(tally.unknown_reason.as_ref()), tally.unknown) {
        (Some(reason), 1..) => format!("{cases} without a verdict, the first: {reason}"),
        _ => format!("{cases} without a verdict"),
    }
}

/// Formats measurements. `kind` says which time they are in: `virtual` or `real`.
#[must_use]
pub fn measurements_report(measurements: &Measurements, kind: &str) -> String {
    let runs = format_count(measurements.runs, "run");
    let all = format_precise_duration(Duration::from_micros(measurements.time_us));
    let mut lines = labelled("measured", &format!("{runs}, {all} of {kind} time"), 2);
    let ok = format_count(measurements.latency.count(), "operation");
    let latency = if measurements.latency.count() == 0 {
        String::new()
    } else {
        format!(": {}", percentiles(&measurements.latency))
    };
    lines.extend(labelled("latency", &format!("{ok} ok{latency}"), 2));
    let outcome = format!(
        "{} of the clients' operations refused · {} unknown",
        format_percent(measurements.refused_share()),
        format_percent(measurements.unknown_share()),
    );
    lines.extend(labelled("outcome", &outcome, 2));
    let leader = match (measurements.leaderless_share(), &measurements.group) {
        (Some(share), _) => Some(format!(
            "none for {} of the time · {} at the longest",
            format_percent(share),
            format_precise_duration(measurements.leaderless_max)
        )),
        (None, None) => Some("no node ever reported that it leads".to_owned()),
        // Members of a group have no leader.
        (None, Some(_)) => None,
    };
    lines.extend(leader.into_iter().flat_map(|text| labelled("leader", &text, 2)));
    lines.extend(measurements.group.iter().flat_map(group_lines));
    if measurements.outages.count() > 0 {
        let times = percentiles(&measurements.outages);
        let text = format!("longest time without a write, for each fault: {times}");
        lines.extend(labelled("outage", &text, 2));
    }
    if let Some(writes) = measurements.acked_writes.filter(|writes| writes.lost > 0) {
        let [lost, acked] = [writes.lost, writes.acked].map(format_number);
        lines.extend(labelled("lost", &format!("{lost} of {acked} acknowledged writes"), 2));
    }
    lines.extend(measurements.gauges.iter().flat_map(|(name, gauge)| {
        let [min, median, max] = [gauge.min, gauge.median(), gauge.max].map(format_number);
        labelled("gauge", &format!("{name}: min {min} · median {median} · max {max}"), 2)
    }));
    lines.extend(recovery_table(measurements));
    join_lines(&lines)
}

/// How fast members learned of broadcasts and deaths, and how often they were mistaken.
fn group_lines(group: &GroupMeasurements) -> Vec<String> {
    let frequency = |histogram: &DurationHistogram| match histogram.count() {
        0 => "none".to_owned(),
        n => format!("{}, after {}", format_count(n, "time"), percentiles(histogram)),
    };
    let lines = [
        ("news", format!("broadcasts heard by another member: {}", frequency(&group.broadcasts))),
        ("deaths", format!("detected by another member: {}", frequency(&group.failure_detection))),
        (
            "mistaken",
            format!(
                "members that were up: {} suspected, {} believed down",
                format_count(group.false_suspicions, "time"),
                format_count(group.false_deaths, "time")
            ),
        ),
    ];
    lines.iter().flat_map(|(label, text)| labelled(label, text, 2)).collect()
}

/// A table with the recovery times for each kind of fault. Not every recovery can be measured.
fn recovery_table(measurements: &Measurements) -> Vec<String> {
    if measurements.recovery.is_empty() {
        return Vec::new();
    }
    let row = |label: &str, cells: [&str; 6]| {
        let [kind, faults, recovered, p50, p99, max] = cells;
        let text =
            format!("  {label:<10}{kind:<12}{faults:>9}{recovered:>10}{p50:>10}{p99:>10}{max:>10}");
        text.trim_end().to_owned()
    };
    let mut lines = vec![row("recovery", ["after", "faults", "measured", "p50", "p99", "max"])];
    for (kind, recoveries) in &measurements.recovery {
        let histogram = &recoveries.durations;
        let [p50, p99, max] =
            [histogram.percentile(50.0), histogram.percentile(99.0), histogram.max()].map(|time| {
                if histogram.count() == 0 { "-".to_owned() } else { format_precise_duration(time) }
            });
        let (faults, recovered) =
            (format_number(recoveries.faults), format_number(histogram.count()));
        lines.push(row("", [kind.word(), &faults, &recovered, &p50, &p99, &max]));
    }
    lines
}

fn percentiles(histogram: &DurationHistogram) -> String {
    let text = |(name, percent)| {
        format!("{name} {}", format_precise_duration(histogram.percentile(percent)))
    };
    let mut parts =
        [("p50", 50.0), ("p90", 90.0), ("p99", 99.0), ("p99.9", 99.9)].map(text).to_vec();
    parts.push(format!("max {}", format_precise_duration(histogram.max())));
    parts.join(" · ")
}

/// A duration with three significant digits: `840 us`, `20.1 ms`, `1.30 s`.
pub(crate) fn format_precise_duration(span: Duration) -> String {
    let us = micros(span);
    match us {
        0..1_000 => format!("{us} us"),
        1_000..99_950 => decimals(us as f64 / 1e3, "ms"),
        99_950..999_500 => format!("{} ms", (us + 500) / 1_000),
        999_500..100_000_000 => decimals(us as f64 / 1e6, "s"),
        _ => format!("{} s", format_number((us + 500_000) / 1_000_000)),
    }
}

fn decimals(value: f64, unit: &str) -> String {
    if value < 9.995 { format!("{value:.2} {unit}") } else { format!("{value:.1} {unit}") }
}

/// A share as a percentage: `0.12%`, `12.3%`.
pub(crate) fn format_percent(share: f64) -> String {
    let percent = share * 100.0;
    if percent < 9.995 { format!("{percent:.2}%") } else { format!("{percent:.1}%") }
}

/// Column at which the text of an expectation begins.
const MARGIN: usize = 14;

/// Lists each expectation with what was observed. `not_reached` are expectations whose time did
/// not come, and `ineffective` are steps without effect, each with its reason.
#[must_use]
pub fn expectation_entries(
    results: &[ExpectationResult],
    not_reached: &[String],
    ineffective: &[String],
) -> Report {
    let mut report = Report::default();
    let mut entry = |time: &str, (mark, topic), words: &str, below: &str| {
        let room = WIDTH - MARGIN;
        let mut words = wrap(words, room).into_iter();
        let mut lines = vec![format!("  {time:>9} {mark} {}", words.next().unwrap_or_default())];
        lines.extend(words.chain(wrap(below, room)).map(|line| format!("{:MARGIN$}{line}", "")));
        report.add(topic, lines);
    };
    for result in results {
        let mark = match result.met {
            Some(true) => ('✓', ReportTopic::MetExpectations),
            Some(false) => ('✗', ReportTopic::Text),
            None => ('?', ReportTopic::Text),
        };
        entry(&result.at.to_string(), mark, &result.expected, &result.observed);
    }
    for words in not_reached {
        entry(
            "never",
            ('?', ReportTopic::Text),
            words,
            "the event that it waited for did not happen",
        );
    }
    for words in ineffective {
        entry("", ('!', ReportTopic::Text), words, "");
    }
    report
}

/// Formats the measurements of a scenario: throughput, share of failed operations, slowest
/// recovery, then all that a run measures. `kind` says which time they are in: `virtual` or `real`.
#[must_use]
pub fn scenario_measurements_report(measurements: &Measurements, kind: &str) -> String {
    let [ok, refused, unknown] = measurements.operations;
    let seconds = Duration::from_micros(measurements.time_us).as_secs_f64();
    let rate = if seconds > 0.0 { ok as f64 / seconds } else { 0.0 };
    let all = format_number(ok + refused + unknown);
    let failed = format_percent(measurements.refused_share() + measurements.unknown_share());
    let slowest = measurements.recovery.values().map(|times| times.durations.max()).max();
    let recovered = match slowest {
        Some(time) if !time.is_zero() => {
            format!(" · slowest recovery {}", format_precise_duration(time))
        }
        _ => String::new(),
    };
    let text = format!("{rate:.1} ok a second · {failed} of {all} failed{recovered}");
    join_lines(&labelled("rate", &text, 2)) + &measurements_report(measurements, kind)
}

/// Summarizes how many paths and steps real nodes followed, and why the other paths stopped.
#[must_use]
pub fn model_paths_report(paths: &PathStats) -> String {
    let of = |some: usize, all: usize| {
        format!("{} of {}", format_number(some as u64), format_number(all as u64))
    };
    let followed = format!(
        "{} followed to the end, {} edge for edge; {} steps taken; {} edges taken",
        of(paths.followed, paths.planned),
        format_number(paths.followed_exactly as u64),
        of(paths.steps_taken, paths.steps),
        of(paths.edges_taken, paths.edges),
    );
    let mut lines = labelled("paths", &followed, 3);
    for stopped in &paths.stops {
        let (path, step) = stopped.first;
        let text = format!(
            "{}: {}; the first is path {path} at step {step}, {}",
            format_count(stopped.paths as u64, "path"),
            stopped.reason,
            stopped.step
        );
        lines.extend(labelled("stopped", &text, 3));
    }
    join_lines(&lines)
}
