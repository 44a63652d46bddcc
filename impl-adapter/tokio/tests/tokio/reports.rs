//! Tests the facts and states that nodes report, and the properties that read them.

use crate::{forever, program, program_with, replay, run, sleep};
use schism::check::CheckVerdict;
use schism::fact::NodeSet;
use schism::judge::Membership;
use schism::judge::membership::MembershipBounds;
use schism::{ClusterView, NodeId};
use schism_tokio::{Host, Setup};
use std::time::{Duration, UNIX_EPOCH};

/// The detection time is 1.5 s for two nodes.
fn membership() -> Membership {
    let [period, suspicion, spread_time] = [100, 500, 500].map(Duration::from_millis);
    Membership::within(MembershipBounds {
        period,
        suspicion,
        spread_time,
        fanout: 1,
        max_messages: 9,
    })
}

/// Reports the facts of a script at their times. Its lines are like `500 n1 leaves`.
async fn follow_script(host: Host) {
    let now = || UNIX_EPOCH.elapsed().unwrap().as_millis() as u64 % 100_000;
    let start = now();
    for line in host.env("SCRIPT").unwrap().split(';') {
        let [time, node, fact] = line.trim().splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!()
        };
        let time: u64 = time.parse().unwrap();
        if node == host.name() && time >= start {
            sleep(time.saturating_sub(now())).await;
            host.record_member_fact(fact.parse().unwrap());
        }
    }
    forever().await;
}

/// The clause that two members break, which know each other from the start.
fn broken_clause(
    property: Membership,
    generation: u64,
    script: &str,
    steps: &str,
) -> Option<String> {
    let script = format!(
        "0 n1 joins as generation 0; 0 n2 joins as generation {generation}; \
         10 n1 believes n2.{generation} alive (incarnation 0); \
         10 n2 believes n1.0 alive (incarnation 0){script}"
    );
    let check = program_with(Setup::new().env("SCRIPT", script), follow_script);
    let schedule =
        format!("nodes 2 quiet survives partitions crashes; {steps}; @7s c0 -> n1 get k1");
    let result = replay(check.property(property), &schedule);
    assert_ne!(result.verdict, CheckVerdict::Unknown, "{}", result.report);
    result.clause
}

#[test]
fn a_generation_may_be_a_timestamp() {
    const NOW: u64 = 1_893_456_000_000;
    let clause = |script: &str| broken_clause(membership(), NOW, script, "@1s c0 -> n1 get k1");
    assert_eq!(clause(""), None);
    let older = format!("; 20 n1 believes n2.{} alive (incarnation 0)", NOW - (1 << 32));
    assert_eq!(clause(&older).unwrap(), "incarnations never go back");
}

#[test]
fn a_member_may_return_under_its_name_if_the_group_allows_it() {
    let cut_off = "; 1000 n1 believes n2.0 down (incarnation 0); 2100 n2 refutes with incarnation 1; \
                   2110 n1 believes n2.0 alive (incarnation 1)";
    let restarted = format!(
        "{cut_off}; 3000 n2 joins as generation 0; 3005 n1 believes n2.0 suspect (incarnation 1); \
         3010 n2 refutes with incarnation 2; 3010 n2 believes n1.0 alive (incarnation 0); \
         3020 n1 believes n2.0 alive (incarnation 2)"
    );
    let steps = "@100ms isolate n2; @2s heal";
    let returning = || membership().with_returning_members();
    let strict = broken_clause(membership(), 0, cut_off, steps);
    assert_eq!(strict.unwrap(), "a member that is down stays down");
    assert_eq!(broken_clause(returning(), 0, cut_off, steps), None);
    let restart = format!("{steps}; @2900ms crash n2; @2950ms restart n2");
    assert_eq!(broken_clause(returning(), 0, &restarted, &restart), None);

    let invented = cut_off.replace("alive (incarnation 1)", "alive (incarnation 2)");
    let clause = broken_clause(returning(), 0, &invented, steps);
    assert_eq!(clause.unwrap(), "only a member raises its incarnation");
    let again = format!("{cut_off}; 5000 n1 believes n2.0 down (incarnation 1)");
    let clause = broken_clause(returning(), 0, &again, steps);
    assert_eq!(clause.unwrap(), "a responsive member is not declared down");
}

#[test]
fn only_late_news_may_bring_back_a_member_that_is_gone() {
    let clause = |time: u64| {
        let script = format!(
            "; 1000 n1 believes n2.0 down (incarnation 0); {time} n1 believes n2.0 alive (incarnation 0); \
             {} n1 believes n2.0 down (incarnation 0); 6100 n2 joins as generation 0; \
             6110 n2 believes n1.0 alive (incarnation 0); 6110 n1 believes n2.0 alive (incarnation 0)",
            time + 500
        );
        broken_clause(
            membership().with_returning_members(),
            0,
            &script,
            "@100ms crash n2; @6s restart n2",
        )
    };
    assert_eq!(clause(1_200), None);
    assert_eq!(clause(5_000).unwrap(), "a member that is down stays down");
}

#[test]
fn expectations_read_the_cluster_view() {
    let check = program(async |host: Host| {
        let leader = Some(NodeId(1));
        host.set_cluster_view(ClusterView { leader, members: Some(NodeSet(0)) });
        sleep(1000).await;
        host.set_cluster_view(ClusterView {
            leader,
            members: Some(host.nodes().into_iter().collect()),
        });
        forever().await;
    });
    let verdicts = ["500ms", "2s"].map(|time| {
        let text = format!(
            "nodes 3 quiet; @10ms c0 -> n1 get k1; @20ms expect all see each other within {time}"
        );
        check.clone().run_scenario("view", &text).unwrap().checked.verdict
    });
    assert_eq!(verdicts, [CheckVerdict::Fail, CheckVerdict::Pass]);
    assert_eq!(run(&check, "nodes 3 quiet").views[0].view.cluster.leader, Some(NodeId(1)));
}

#[test]
fn a_node_that_recovers_counts_as_down() {
    let check = program(async |host: Host| {
        host.set_recovering(host.id().0 == 2);
        sleep(1000).await;
        host.set_recovering(false);
        forever().await;
    });
    let trace =
        run(&check, "nodes 3 quiet survives crashes down:1; @500ms crash n1; @1500ms crash n1");
    let note = "the fault model allows 1 down at once, and n2 is still recovering";
    assert_eq!(trace.steps[0].note.as_deref(), Some(note));
    assert!(trace.steps[1].took_effect);
}

#[test]
fn a_service_reports_facts_through_its_file() {
    let verdict = |term_of_n2: u64| {
        let setup = Setup::new().env("TERM_OF_N2", term_of_n2.to_string());
        let check = program_with(setup, async |host: Host| {
            let term =
                if host.name() == "n1" { "1".to_owned() } else { host.env("TERM_OF_N2").unwrap() };
            let line = format!("{{\"fact\":\"elected\",\"term\":{term}}}\n");
            std::fs::write(host.env("SCHISM_FACTS").unwrap(), line).unwrap();
            forever().await;
        });
        let result = replay(check, "nodes 2 quiet; @1s c0 -> leader get k1");
        (result.verdict, result.clause)
    };
    assert_eq!(verdict(1), (CheckVerdict::Fail, Some("one leader in a term".to_owned())));
    assert_eq!(verdict(2), (CheckVerdict::Pass, None));
}

#[test]
fn a_service_reports_roles_and_facts_in_groups() {
    let check = program_with(Setup::new(), async |host: Host| {
        let group = if host.name() == "n1" { "a" } else { "b" };
        let line = format!("{{\"fact\":\"elected\",\"term\":1,\"group\":\"{group}\"}}\n");
        std::fs::write(host.env("SCHISM_FACTS").unwrap(), line).unwrap();
        host.set_group_members("c", [schism::NodeId(2)]);
        host.set_group_role("c", schism::Role::named("owner", 1));
        forever().await;
    });
    let result =
        replay(check, "nodes 2 quiet; @1s c0 -> leader@b get k1; @1s c0 -> owner@c get k1");
    assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
}
