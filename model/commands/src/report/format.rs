//! Formats joined runs as text, as the articles of a page, and as test cases.

use super::failure_name::FailureName;
use super::join::{FailureGroup, GoneFailure, JoinedRuns, TargetResult, Totals};
use crate::console::verdict_label;
use crate::junit::TestCase;
use schism::check::CheckVerdict;
use schism_recording::behaviour::Topic;
use schism_report::explain::{format_count, format_number, labelled};
use schism_report::html_report::Article;

/// Sentences, each with its label.
type Facts = Vec<(&'static str, String)>;

/// The whole report: the targets, each failure once, and the total.
pub(super) fn text(joined: &JoinedRuns) -> String {
    let targets = joined.targets.iter().map(target_text).collect::<Vec<String>>().join("\n");
    let failures = joined.failures.iter().map(failure_text);
    let total = format!("total: {}, {}", verdict_label(joined.verdict), headline(joined));
    let total = block(&total, &total_facts(joined));
    let parts: Vec<String> = [targets].into_iter().chain(failures).chain([total]).collect();
    parts.join("\n\n")
}

/// A first line and facts below it. Text from files cannot control the terminal.
fn block(first: &str, facts: &Facts) -> String {
    let lines = facts.iter().flat_map(|(label, text)| labelled(label, text, usize::MAX));
    [printable(first)].into_iter().chain(lines).collect::<Vec<String>>().join("\n")
}

fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn headline(joined: &JoinedRuns) -> String {
    let runs = format_count(joined.totals.runs, "run");
    let new = joined.failures.iter().filter(|group| group.new == Some(true)).count();
    let is_compared = joined.failures.iter().any(|group| group.new.is_some());
    let new = if is_compared { format!(", {new} new") } else { String::new() };
    let new = match joined.failures.iter().filter(|group| group.is_fixed()).count() {
        0 => new,
        fixed => format!("{new}, {fixed} fixed"),
    };
    let searches = joined.targets.iter().flat_map(|target| &target.searches);
    let missing = match searches.map(|search| search.missing.len() as u64).sum() {
        0 => String::new(),
        count => format!(", {} missing", format_count(count, "shard")),
    };
    match joined.failures.len() {
        0 => format!("no failure in {runs}{missing}"),
        count => format!("{} in {runs}{new}{missing}", format_count(count as u64, "failure")),
    }
}

fn tried(totals: &Totals) -> String {
    let faults = format_count(totals.faults_took_hold, "fault");
    format!("{}, {faults} took effect", format_count(totals.cases, "case"))
}

fn total_facts(joined: &JoinedRuns) -> Facts {
    let faults = joined.totals.faults.iter();
    let faults = faults.map(|(kind, count)| format!("{kind} {}", format_number(*count)));
    let mut facts = vec![("tried", tried(&joined.totals))];
    facts.push(("faults", faults.collect::<Vec<String>>().join(" · ")));
    facts.extend(joined.gone.iter().map(gone_fact));
    facts.extend(joined.problems.iter().map(|problem| ("problem", problem.clone())));
    facts
}

fn gone_fact(gone: &GoneFailure) -> (&'static str, String) {
    let name = format!("{}, {}", gone.name.target, failure_words(&gone.name));
    match gone.verdict {
        Some(_) if !gone.untried_faults.is_empty() => {
            let faults = gone.untried_faults.join(" ");
            ("not tried", format!("{name}: it needs `{faults}`, which these runs lacked"))
        }
        Some("pass") => ("gone", format!("{name}: these cases did not show it")),
        Some("fail") => ("gone", format!("{name}: not seen, but another failure ended a search")),
        Some(_) => ("gone", format!("{name}: not seen, but its target has no verdict")),
        None => ("not run", name),
    }
}

fn target_text(result: &TargetResult) -> String {
    let first =
        format!("{}: {}   {}", result.target, verdict_label(result.verdict), target_totals(result));
    block(&first, &target_facts(result))
}

fn target_totals(result: &TargetResult) -> String {
    format!("{}, {}", format_count(result.totals.runs, "run"), tried(&result.totals))
}

fn target_facts(result: &TargetResult) -> Facts {
    let mut facts = Vec::new();
    for search in &result.searches {
        let of = |shards: &[u32]| {
            let plural = if shards.len() == 1 { "" } else { "s" };
            format!(
                "shard{plural} {} of {}, with seed {}",
                ranges(shards),
                search.shards,
                search.seed
            )
        };
        if search.missing.is_empty() {
            facts.push(("shards", format!("all {} of seed {}", search.shards, search.seed)));
        } else {
            facts.push(("missing", of(&search.missing)));
        }
        if !search.out_of_time.is_empty() {
            facts.push((
                "time",
                format!("ended before the last case in {}", of(&search.out_of_time)),
            ));
        }
    }
    let incomplete = || result.searches.iter().filter(|search| !search.missing.is_empty());
    if incomplete().count() > 1 {
        let text = "shards form one search only with the same seed, options and corpus";
        facts.push(("note", text.to_owned()));
    }
    if result.verdict == CheckVerdict::Pass {
        facts.extend(result.account.describe_small_cases().map(|text| ("covered", text)));
        facts.extend(
            schism_report::explain::fact_notes(&result.account)
                .iter()
                .map(schism_report::explain::Note::to_fact),
        );
        facts.extend(
            schism_report::explain::gap_notes(&result.account, |topic| topic != Topic::Clause)
                .iter()
                .map(schism_report::explain::Note::to_fact),
        );
    }
    facts.extend(result.unknown.iter().map(|text| ("unknown", text.clone())));
    facts
}

/// Sorted numbers in short: `1, 4 to 9`.
fn ranges(numbers: &[u32]) -> String {
    let parts = numbers.chunk_by(|one, next| one + 1 == *next).map(|part| match part {
        [first, _, .., last] => format!("{first} to {last}"),
        _ => part.iter().map(u32::to_string).collect::<Vec<String>>().join(", "),
    });
    parts.collect::<Vec<String>>().join(", ")
}

fn failure_words(name: &FailureName) -> String {
    let cause = name.cause.as_ref().map(|cause| format!(", after `{cause}`")).unwrap_or_default();
    let detail = name.detail.as_ref().map(|detail| format!(" [{detail}]")).unwrap_or_default();
    let service = name.service.as_ref().map(|service| format!(" (service {service})"));
    let group = name.group.as_ref().map(|group| format!(" (group {group})"));
    let scope = service.or(group).unwrap_or_default();
    format!("{}: {}{cause}{detail}{scope}", name.property, name.clause)
}

fn failure_facts(group: &FailureGroup) -> Facts {
    let since = match group.new {
        Some(true) => "; it is NEW since the earlier report",
        Some(false) => ", and in the earlier report",
        None => "",
    };
    let mut facts = vec![("seen", format!("in {}{since}", format_count(group.runs, "run")))];
    facts.extend(group.difference.clone().map(|text| ("differs", text)));
    if group.newer_passes > 0 {
        let passes = format_count(group.newer_passes, "run");
        let hint = match group.replayed {
            Some(_) => "",
            None => "; `--replay` shows whether it is fixed",
        };
        let time = readable_time(&group.last_seen);
        facts.push(("older", format!("than {passes} that passed: last seen {time}{hint}")));
    }
    facts.extend(group.replayed.as_ref().map(|replayed| ("replayed", replayed.text.clone())));
    facts
}

/// Turns `20260131-235959.000001` into `2026-01-31 23:59 UTC`.
fn readable_time(stamp: &str) -> String {
    match [0..4, 4..6, 6..8, 9..11, 11..13].map(|range| stamp.get(range)) {
        [Some(year), Some(month), Some(day), Some(hour), Some(minute)] => {
            format!("{year}-{month}-{day} {hour}:{minute} UTC")
        }
        _ => stamp.to_owned(),
    }
}

fn failure_text(group: &FailureGroup) -> String {
    let verdict = if group.is_fixed() { "FIXED" } else { "FAILED" };
    let first = format!("{}: {verdict}, {}", group.name.target, failure_words(&group.name));
    let mut facts = failure_facts(group);
    let paragraphs = group.article.iter().flat_map(|article| &article.paragraphs);
    facts.push(("why", paragraphs.map(String::as_str).collect::<Vec<&str>>().join(" ")));
    let mut text = block(&first, &facts);
    let Some(smallest) = &group.smallest else { return text };
    let steps = smallest.schedule.lines().enumerate();
    let steps = steps.map(|(number, line)| (if number == 0 { "smallest" } else { "" }, line));
    let last =
        smallest.replay.as_deref().map_or(("schedule", &*smallest.file), |text| ("replay", text));
    // Steps and commands are never wrapped.
    for (label, line) in steps.chain([last]) {
        text.push_str(&format!("\n  {label:<10}{}", printable(line)));
    }
    text
}

/// The total, each failure once, and one run without a verdict for each target that has any.
pub(super) fn articles(joined: &JoinedRuns) -> Vec<Article> {
    let mut facts = total_facts(joined);
    facts.retain(|(label, _)| *label != "faults");
    for result in &joined.targets {
        let label = verdict_label(result.verdict);
        facts.push((label, format!("{}: {}", result.target, target_totals(result))));
        facts.extend(target_facts(result));
    }
    let bars = joined.totals.faults.iter();
    let bars = bars.map(|(kind, count)| serde_json::json!({ "label": kind, "value": count }));
    let total = Article {
        name: "all runs".to_owned(),
        verdict: joined.verdict.past_word(),
        headline: headline(joined),
        facts,
        data: serde_json::json!({ "fault_counts": bars.collect::<Vec<_>>() }).to_string(),
        report: text(joined),
        ..Article::default()
    };
    let failures = joined.failures.iter().map(|group| {
        let mut article = group.article.clone().unwrap_or_else(|| Article {
            name: group.name.target.clone(),
            verdict: CheckVerdict::Fail.past_word(),
            headline: failure_words(&group.name),
            report: failure_text(group),
            ..Article::default()
        });
        article.facts.splice(0..0, failure_facts(group));
        article
    });
    let unknown = joined.targets.iter().filter_map(|result| result.unknown_article.clone());
    [total].into_iter().chain(failures).chain(unknown).collect()
}

/// A test case for each failure and each unreadable file, and one for each target that they do not cover.
pub(super) fn test_cases(joined: &JoinedRuns) -> Vec<TestCase> {
    let mut cases = Vec::new();
    for result in &joined.targets {
        let groups = joined.failures.iter().filter(|group| group.name.target == result.target);
        let groups = groups.filter(|group| !group.is_fixed());
        let mut seconds = result.totals.seconds;
        let mut add = |name: String, verdict, message, details| {
            let seconds = std::mem::take(&mut seconds);
            cases.push(TestCase {
                target: result.target.clone(),
                name,
                seconds,
                verdict,
                message,
                details,
            });
        };
        for group in groups.clone() {
            let words = failure_words(&group.name);
            add(words.clone(), CheckVerdict::Fail, words, failure_text(group));
        }
        let facts = target_facts(result);
        let gap = facts.iter().find(|(label, _)| matches!(*label, "missing" | "unknown"));
        let verdict = match gap {
            _ if groups.count() == 0 => result.verdict,
            Some(_) => CheckVerdict::Unknown,
            None => continue,
        };
        let message = gap.map(|(label, text)| format!("{label}: {text}")).unwrap_or_default();
        add(result.target.clone(), verdict, message, target_text(result));
    }
    cases.extend(joined.problems.iter().map(|problem| TestCase {
        target: "folders".to_owned(),
        name: problem.clone(),
        seconds: 0.0,
        verdict: CheckVerdict::Unknown,
        message: problem.clone(),
        details: String::new(),
    }));
    cases
}

#[cfg(test)]
mod tests {
    #[test]
    fn three_or_more_consecutive_shards_become_a_range() {
        assert_eq!(super::ranges(&[1, 3, 4, 6, 7, 8]), "1, 3, 4, 6 to 8");
    }
}
