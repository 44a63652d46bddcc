//! Sabotage: the simulator breaks one of its own guarantees, for example that synced data survives
//! a power loss. A check of a real system must notice this for each guarantee that its claim relies
//! on.

use crate::nodes::{Payload, Quirk, Store, no_quirk, store};
use schism::check::{Check, CheckVerdict, RunVerdict};
use schism::internal::Thoroughness;
use schism::judge::Property;
use schism::observation::Observation;
use schism::verdict::Verdict;
use schism::warning::{WarningKind, WarningLevel};
use schism::{Event, Io, Nemesis, Node, check};
use schism_core::sabotage::Sabotage;
use schism_core::sabotage::SabotageResult;
use schism_raft::{Config, raft_rs};

fn sabotage_raft(claim: Nemesis) -> Vec<SabotageResult> {
    let check = check(raft_rs::boot(Config::default())).survives(claim);
    sabotage_results(check.linearizable().cases(1_000).named("raft-rs"))
}

fn sabotage_results<N: Node>(check: Check<N>) -> Vec<SabotageResult> {
    let mut check = check.seed(1);
    check.settings().save = None;
    check.settings().sabotage = Thoroughness::Full;
    check.try_run(&mut |_| {}).expect("it can be checked").tally.sabotage
}

#[test]
#[ignore = "needs some seconds"]
fn soak_each_broken_guarantee_is_noticed_and_doubled_messages_are_survived() {
    let all = sabotage_raft(Nemesis::everything());
    assert_eq!(all.len(), Sabotage::ALL.len());
    for one in all {
        assert_eq!(one.first_failing_case.is_some(), one.affects_claim, "{one}");
        assert_eq!(one.affects_claim, one.sabotage != Sabotage::EveryMessageTwice, "{one}");
    }
}

#[test]
#[ignore = "needs some seconds"]
fn soak_without_power_loss_a_claim_does_not_rely_on_syncs() {
    for one in sabotage_raft(Nemesis::everything().without(schism::fault::FaultKind::PowerLoss)) {
        let syncs = matches!(one.sabotage, Sabotage::NoSync | Sabotage::EarlyAnswers);
        assert!(!(syncs && one.affects_claim), "{one}");
        assert_eq!(one.first_failing_case.is_some(), one.affects_claim, "{one}");
    }
}

#[test]
fn disk_sabotage_does_not_apply_to_systems_without_files() {
    let group = check(schism_foca::member::boot(schism_foca::Config::default()))
        .survives(schism_foca::targets::group_claim());
    let all = sabotage_results(group.cases(200).named("foca"));
    let said: Vec<String> = all.iter().take(4).map(ToString::to_string).collect();
    let expected = [
        "sync does nothing: nothing to break, no node syncs",
        "answers before the sync: nothing to break, no node syncs",
        "old files after a restart: nothing to break, no node that went down had files",
        "one node forgets all: nothing to break, no node that went down had files",
    ];
    assert_eq!(said, expected);
    assert!(all.iter().skip(4).all(|one| !one.is_not_applicable()), "{all:?}");
}

#[test]
fn a_check_is_inconclusive_if_its_only_node_can_lose_its_files_unnoticed() {
    let writes: Quirk = |_, io| io.disk().put("cell", b"data");
    for (level, verdict) in
        [(WarningLevel::Deny, CheckVerdict::Unknown), (WarningLevel::Allow, CheckVerdict::Pass)]
    {
        let check = crate::isolated_check(store(writes), "weak", 500).cases(500).nodes(1);
        let mut check =
            check.survives(Nemesis::new().crashes()).warning(WarningKind::WeakChecks, level);
        check.settings().sabotage = Thoroughness::Short;
        let checked = check.try_run(&mut |_| {}).expect("it can be checked");
        assert_eq!(checked.verdict, verdict, "{}", checked.report);
        let has_advice = checked.report.contains("`.warning(WarningKind::WeakChecks,");
        assert_eq!(has_advice, verdict == CheckVerdict::Unknown, "{}", checked.report);
    }
}

/// Lets each request start a chain of messages, in which each node responds to the previous one.
fn exchange<const HOPS: u64>(event: &Event<Store>, io: &mut Io<Store>) {
    let hops = match event {
        Event::Request { .. } => HOPS,
        Event::Message { body, .. } => body.get(),
        _ => 0,
    };
    if hops > 0 {
        io.send(io.id(), Payload::new(hops - 1));
    }
}

#[test]
fn responses_to_duplicates_are_no_failure() {
    let verdict = |quirk: Quirk, latency: &str| {
        let text = format!("nodes 1 latency {latency}; @0ms c0 -> n1 put k1 1");
        let schedule = text.parse().expect("it is valid");
        check(store(quirk)).subject.judge_sabotaged(&schedule, Sabotage::EveryMessageTwice).0
    };
    assert_eq!(verdict(exchange::<40>, "5ms"), RunVerdict::Held);
    let flood = "the duplicates flooded the network: 500000 events happened within 1 s";
    assert_eq!(verdict(exchange::<50_000>, "10us"), RunVerdict::Unknown(flood.to_owned()));
}

#[test]
fn a_short_pass_names_a_failure_under_duplicates() {
    let summary = |quirk: Quirk, claim: Nemesis| {
        let mut check = check(store(quirk)).nodes(1).cases(3).seed(1);
        check.settings().save = None;
        check.settings().sabotage = Thoroughness::Full;
        let tally = check.try_run(&mut |_| {}).expect("it can be checked").tally;
        let text = schism_report::explain::summary("store", &tally, &claim, 1, "");
        Vec::from_iter(text.split_whitespace()).join(" ")
    };
    let fragile: Quirk = |event, io| {
        exchange::<1>(event, io);
        let open = io.notes::<i64>();
        *open += if matches!(event, Event::Request { .. }) { 1 } else { -1 };
        assert!(*open >= 0, "more responses than requests");
    };
    let caution = "a case failed when messages arrived twice; ";
    for (claim, advice) in
        [(Nemesis::new(), "add `doubles`"), (Nemesis::new().doubles(), "search longer")]
    {
        let text = summary(fragile, claim);
        assert!(text.contains(&format!("{caution}{advice}")), "{text}");
    }
    assert!(!summary(exchange::<1>, Nemesis::new()).contains(caution));
}

/// Has no verdict on a run in which a node sets a gauge.
struct NoGauges;

impl Property<Store> for NoGauges {
    fn name(&self) -> &str {
        "no gauges"
    }

    fn judge(&self, run: &Observation<'_, Store>) -> Verdict {
        if run.gauges().is_empty() { Verdict::Pass } else { Verdict::Unknown("a gauge".to_owned()) }
    }
}

#[test]
fn duplicates_are_survived_only_if_there_were_some_and_all_cases_passed() {
    let undecided: Quirk = |event, io| {
        exchange::<1>(event, io);
        *io.notes::<i64>() += if matches!(event, Event::Request { .. }) { 1 } else { -1 };
        if *io.notes::<i64>() < 0 {
            io.gauge("duplicates", 1);
        }
    };
    for (quirk, result) in
        [(undecided, "unknown"), (exchange::<1>, "survived"), (no_quirk, "nothing to break")]
    {
        let mut check = check(store(quirk)).property(NoGauges).nodes(1).cases(3).seed(1);
        check.settings().save = None;
        check.settings().sabotage = Thoroughness::Full;
        let checked = check.try_run(&mut |_| {}).expect("it can be checked");
        let report = Vec::from_iter(checked.report.split_whitespace()).join(" ");
        assert!(report.contains(&format!("every message twice: {result}")), "{report}");
        assert_eq!(checked.summary.contains("duplicating every"), result == "unknown", "{report}");
    }
}
