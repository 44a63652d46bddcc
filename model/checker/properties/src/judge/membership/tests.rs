//! Tests each clause with a time limit: one run breaks it, and the same run passes if a fault,
//! noise or a shorter time excuses it.

use super::{Membership, MembershipBounds};
use crate::judge::Property;
use crate::judge::test_support::Run;
use schism_core::fault::FaultKind;
use schism_history::id::NodeId;
use schism_history::spec::group::Group;
use schism_history::time::Time;
use schism_history::verdict::Verdict;
use schism_recording::fault_timeline::{FaultInterval, FaultTimeline, Span};
use schism_recording::trace::End;
use schism_reference::fact::{Fact, FactRecord};
use std::time::Duration;

/// Limits for a period of 100 ms.
const BOUNDS: MembershipBounds = MembershipBounds {
    period: Duration::from_millis(100),
    suspicion: Duration::from_millis(400),
    spread_time: Duration::from_millis(200),
    fanout: 2,
    max_messages: 30,
};

/// Parses a run with lines such as `500 n1 believes n2.0 alive (incarnation 0)`; the first number
/// is the time in ms. Three members know each other from the start.
fn run(text: &str) -> Run<Group> {
    run_with(3, text)
}

/// Like [`run`], with this number of members.
fn run_with(nodes: u32, text: &str) -> Run<Group> {
    let all: Vec<u32> = (1..=nodes).collect();
    let joins = all.iter().map(|who| format!("0 n{who} joins as generation 0"));
    let knows = all.iter().flat_map(|who| {
        let others = all.iter().filter(move |of| *of != who);
        others.map(move |of| format!("10 n{who} believes n{of}.0 alive (incarnation 0)"))
    });
    let lines = text.lines().map(|line| line.trim().to_owned()).filter(|line| !line.is_empty());
    let told = |(order, line): (u64, String)| {
        let mut words = line.splitn(3, ' ');
        let mut next = || words.next().expect("a line has a time, a node and what it says");
        let time = Time::millis(next().parse().expect("a time is a number"));
        let node = NodeId(next().trim_start_matches('n').parse().expect("a node has a number"));
        let fact = Fact::Member(next().parse().expect("it can be said"));
        FactRecord { time, order, node, incarnation: 0, fact }
    };
    let facts = (1..).zip(joins.chain(knows).chain(lines)).map(told).collect();
    Run { nodes, facts, ..Run::new() }
}

fn span(from: u64, until: u64) -> Span {
    Span { from: Time::millis(from), until: Time::millis(until) }
}

fn judge(run: &Run<Group>) -> Option<(String, Vec<u32>)> {
    match Membership::within(BOUNDS).judge(&run.seen()) {
        Verdict::Pass => None,
        Verdict::Fail(violation) => {
            let nodes = violation.nodes.iter().map(|node| node.0).collect();
            Some((violation.failure.clause, nodes))
        }
        Verdict::Unknown(why) => panic!("{why}"),
    }
}

/// Checks that the run breaks this clause, and that a partition or noise at the time `at` excuses
/// it.
fn assert_breaks(clause: &str, nodes: &[u32], text: &str, at: u64, more: &FaultTimeline) {
    let with = |timeline: FaultTimeline| judge(&Run { timeline, ..run(text) });
    assert_eq!(with(more.clone()), Some((clause.to_owned(), nodes.to_vec())));
    let hold = FaultInterval { step: 0, kind: FaultKind::Partitions, span: span(at, at + 1) };
    let mut excused = more.clone();
    excused.faults.push(hold);
    assert_eq!(with(excused), None, "{clause}");
    assert_eq!(
        with(FaultTimeline { noise: vec![Time::millis(at)], ..more.clone() }),
        None,
        "{clause}"
    );
}

/// The timeline of a run in which one node is down for some time.
fn node_down(node: u32, from: u64, until: u64) -> FaultTimeline {
    let hold = FaultInterval { step: 3, kind: FaultKind::Crashes, span: span(from, until) };
    let downs = vec![(NodeId(node), span(from, until))];
    FaultTimeline { faults: vec![hold], downtimes: downs, ..FaultTimeline::default() }
}

#[test]
fn a_quiet_group_passes() {
    assert_eq!(judge(&run("")), None);
}

#[test]
fn a_refuted_suspicion_ends_in_time() {
    let story = "
        2000 n1 believes n2.0 suspect (incarnation 0)
        2010 n2 refutes with incarnation 1";
    let clause = "a refuted suspicion ends";
    assert_breaks(clause, &[1, 2], story, 2_100, &FaultTimeline::default());
    let heard = format!("{story}\n 2205 n1 believes n2.0 alive (incarnation 1)");
    assert_eq!(judge(&run(&heard)), None);
}

#[test]
fn a_live_member_is_not_declared_down() {
    let story = "
        2000 n1 believes n2.0 suspect (incarnation 0)
        2400 n1 believes n2.0 down (incarnation 0)
        2405 n3 believes n2.0 down (incarnation 0)";
    let clause = "a responsive member is not declared down";
    assert_breaks(clause, &[1, 2], story, 1_800, &FaultTimeline::default());
    // A node that left, has a new generation or is down does not count as a live member.
    assert_eq!(judge(&run(&format!("1990 n2 leaves\n{story}"))), None);
    assert_eq!(judge(&run(&format!("1990 n2 joins as generation 1\n{story}"))), None);
    assert_eq!(judge(&Run { timeline: node_down(2, 1_500, 20_000), ..run(story) }), None);
}

#[test]
fn a_failed_member_is_declared_down_by_all() {
    let clause = "a failed member is declared down";
    let story = "2400 n1 believes n2.0 down (incarnation 0)";
    let known = "2410 n3 believes n2.0 down (incarnation 0)";
    // Without any news of the death, and with news that did not spread.
    assert_breaks(clause, &[1, 2], "", 2_500, &node_down(2, 2_000, 20_000));
    assert_breaks(
        "news of a failure spreads",
        &[1, 3, 2],
        story,
        2_500,
        &node_down(2, 2_000, 20_000),
    );
    let both = format!("{story}\n{known}");
    assert_eq!(judge(&Run { timeline: node_down(2, 2_000, 20_000), ..run(&both) }), None);
    assert_breaks(clause, &[1, 2], "2000 n2 leaves", 2_500, &FaultTimeline::default());
    // The limit is 1.6 s: twelve periods and the suspicion time.
    assert_eq!(judge(&Run { timeline: node_down(2, 2_000, 3_599), ..run("") }), None);
    // n3 is the only member left, so no other can tell it that n2 left.
    let alone = "1000 n1 leaves
                 1010 n3 believes n1.0 down (incarnation 0)
                 1010 n2 believes n1.0 down (incarnation 0)
                 2000 n2 leaves";
    assert_eq!(judge(&run(alone)), None);
}

#[test]
fn a_broadcast_reaches_all_connected_members() {
    let story = "2000 n1 hears 81\n2020 n2 hears 81";
    let clause = "broadcasts reach all connected members";
    assert_breaks(clause, &[1, 3], story, 2_100, &FaultTimeline::default());
    assert_eq!(judge(&run(&format!("{story}\n2199 n3 hears 81"))), None);
    // The clause applies only while all members know each other.
    let apart = format!("1990 n3 believes n2.0 suspect (incarnation 0)\n{story}");
    assert_eq!(judge(&run(&apart)).map(|(clause, _)| clause), Some(clause.to_owned()));
    let new = format!("1990 n3 joins as generation 1\n{story}");
    assert_eq!(judge(&run(&new)), None);
    assert_eq!(judge(&Run { timeline: node_down(1, 2_001, 3_000), ..run(story) }), None);
    // A message to a member that is down is lost, and the sender does not repeat it for ever.
    let down = FaultTimeline {
        downtimes: vec![(NodeId(2), span(1_900, 3_000))],
        ..FaultTimeline::default()
    };
    assert_eq!(judge(&Run { timeline: down, ..run("2000 n1 hears 81") }), None);
    // If news goes to only some members at a time, chance decides who receives it, so one member
    // or fewer than half may miss it.
    let lucky = MembershipBounds { fanout: 1, ..BOUNDS };
    let by_chance = |text: &str| Membership::within(lucky).judge(&run(text).seen());
    assert_eq!(by_chance(story), Verdict::Pass);
    assert!(matches!(by_chance("2000 n1 hears 81\n2300 n2 hears 81"), Verdict::Fail(_)));
    // Two of four receivers are half of them, and two of five are fewer.
    let half = |nodes, text: &str| judge(&run_with(nodes, text));
    let two_of_four = "2000 n1 hears 81\n2010 n2 hears 81\n2010 n3 hears 81";
    assert_eq!(half(5, two_of_four), Some((clause.to_owned(), vec![1, 4])));
    assert_eq!(half(6, &format!("{two_of_four}\n2010 n4 hears 81")), None);
    // A member that leaves may not have passed on all news, even if it rejoins with a new
    // generation.
    let left = format!(
        "{story}\n2021 n1 leaves
        2030 n2 believes n1.0 down (incarnation 0)\n2030 n3 believes n1.0 down (incarnation 0)"
    );
    assert_eq!(judge(&run(&left)), None);
    assert_eq!(judge(&run(&format!("{left}\n2050 n1 joins as generation 1"))), None);
}

#[test]
fn no_member_floods_the_network() {
    let sent = |messages| {
        format!("2000 n1 sent 30 messages in 100 ms\n2110 n1 sent {messages} messages in 100 ms")
    };
    assert_breaks(
        "no member floods the network",
        &[1],
        &sent(31),
        2_050,
        &FaultTimeline::default(),
    );
    assert_eq!(judge(&run(&sent(30))), None);
    // Messages that were held back arrive all at once, and each is answered. Messages that were cut
    // off are lost.
    let after = |kind| {
        let hold = FaultInterval { step: 0, kind, span: span(1_000, 1_990) };
        judge(&Run {
            timeline: FaultTimeline { faults: vec![hold], ..FaultTimeline::default() },
            ..run(&sent(31))
        })
    };
    assert_eq!([FaultKind::Holds, FaultKind::Pauses].map(after), [None, None]);
    assert!(after(FaultKind::Partitions).is_some());
}

#[test]
fn members_that_do_not_agree_in_the_end_are_named() {
    let behind = |nodes: &[u32]| {
        let behind = nodes.iter().copied().map(NodeId).collect();
        let lagging = Vec::new();
        End::Settled { node: NodeId(1), lagging, disagreeing: behind, unanswered_read: None }
    };
    let story = "19900 n2 joins as generation 1\n19950 n1 believes n2.1 alive (incarnation 0)";
    let named = Some(("all members agree in the end".to_owned(), vec![3, 2]));
    assert_eq!(judge(&Run { end: behind(&[3]), ..run(story) }), named);
    assert_eq!(judge(&Run { end: behind(&[]), ..run(story) }), None);
}

#[test]
fn contradictions_have_the_clause_of_the_reference_model() {
    let story = "2000 n1 believes n2.0 alive (incarnation 7)";
    let found = Some(("only a member raises its incarnation".to_owned(), vec![1, 2]));
    assert_eq!(judge(&run(story)), found);
}

#[test]
fn local_detection_may_revise_a_belief_but_needs_a_reason_for_each() {
    let clause = |text: &str, property: &Membership| {
        let timeline = FaultTimeline { noise: vec![Time::millis(1_900)], ..Default::default() };
        match property.judge(&Run { timeline, ..run(text) }.seen()) {
            Verdict::Fail(violation) => Some(violation.failure.clause),
            _ => None,
        }
    };
    let swim = Membership::within(BOUNDS);
    let local = swim.clone().with_local_detection();
    let story = "
        2000 n1 believes n2.0 down (incarnation 0)
        2100 n1 believes n2.0 alive (incarnation 0)";
    assert_eq!(clause(story, &swim).as_deref(), Some("a member that is down stays down"));
    assert_eq!(clause(story, &local), None);
    let again = format!("{story}\n 5000 n1 believes n2.0 down (incarnation 0)");
    assert_eq!(clause(&again, &local).as_deref(), Some("a responsive member is not declared down"));
}

/// The explanation of a failure in a group with indirect probes, in which these links are cut for the time `cut`.
fn explain_with_cuts(run: Run<Group>, links: &[(u32, u32)], cut: Span) -> Option<String> {
    let links = links.iter().map(|&(from, to)| (NodeId(from), NodeId(to))).collect();
    let timeline = FaultTimeline {
        faults: vec![FaultInterval { step: 0, kind: FaultKind::Partitions, span: cut }],
        faulty_links: vec![(cut.from, links), (cut.until, Vec::new())],
        ..FaultTimeline::default()
    };
    match Membership::within(BOUNDS).with_indirect_probes(2).judge(&Run { timeline, ..run }.seen())
    {
        Verdict::Fail(violation) => Some(violation.explanation),
        _ => None,
    }
}

const SUSPICION: &str = "2000 n1 believes n2.0 suspect (incarnation 0)";

#[test]
fn a_member_is_not_suspected_while_a_helper_reaches_it() {
    let explain = |nodes, links: &[(u32, u32)]| {
        explain_with_cuts(run_with(nodes, SUSPICION), links, span(1_000, 3_000))
    };
    let reachable = |route| {
        let start = "n1 suspected n2.0 at 2.000 s, though it was up, and reachable";
        Some(format!("{start} {route} since 1.700 s."))
    };
    assert_eq!(explain(3, &[(1, 3)]), reachable("directly"));
    assert_eq!(explain(3, &[(2, 1)]), reachable("through n3"));
    assert_eq!(explain(3, &[(2, 1), (3, 2)]), None);
    assert_eq!(explain(5, &[(2, 1), (3, 2)]), reachable("through n4"));
    // n1 may have asked n3 and n4.
    assert_eq!(explain(5, &[(2, 1), (3, 2), (1, 4)]), None);
    assert_eq!(judge(&run(SUSPICION)), None, "the group claims no indirect probes");
}

#[test]
fn a_wrong_suspicion_is_refuted_once_the_links_work() {
    let explain =
        |text: &str, healed| explain_with_cuts(run(text), &[(1, 2), (3, 2)], span(1_000, healed));
    let missed = "n1 suspected n2.0 at 2.000 s; n2 had not refuted that at 2.200 s, though no \
                  message was lost in between.";
    assert_eq!(explain(SUSPICION, 1_990).as_deref(), Some(missed));
    assert_eq!(explain(SUSPICION, 2_010), None);
    let refuted = "2020 n2 refutes with incarnation 1\n2030 n1 believes n2.0 alive (incarnation 1)";
    assert_eq!(explain(&format!("{SUSPICION}\n{refuted}"), 1_990), None);
}
