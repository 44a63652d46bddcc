//! Tests of the adapter in the simulator, with the library bugs that it revealed.

use crate::Config;
use crate::member::{Member, boot};
use crate::targets::{bounds, load, membership};
use schism::spec::group::Op;
use schism::verdict::{Failure, Verdict};
use schism::{NodeId, Schedule, Trace};
use schism_properties::judge::{Converges, Property};
use schism_recording::observation::observe;
use schism_reference::fact::{Fact, MemberFact as Says, MemberStatus};
use schism_simulator::{Boot, Recording, execute};

const RECORDING: Recording = Recording {
    views: true,
    stable_leaders: false,
    fault_timeline: true,
    detailed_facts: false,
    gauges: false,
    events: false,
};

fn run(text: &str, config: Config) -> Trace<Member> {
    let schedule: Schedule<Op> = text.parse().expect("the schedule is well-formed");
    execute(&schedule, &boot(config), RECORDING)
}

/// The failure of the first violated property of a group, if any.
pub(crate) fn failure(schedule: &Schedule<Op>, boot: Boot<'_, Member>) -> Option<Failure> {
    let trace = execute(schedule, boot, RECORDING);
    let seen = observe(&trace, schedule.nodes);
    let membership = membership(Config::default());
    match (membership.judge(&seen), Converges.judge(&seen)) {
        (Verdict::Fail(violation), _) | (_, Verdict::Fail(violation)) => Some(violation.failure),
        _ => None,
    }
}

/// For each node, the members that it knew at the end.
fn seen(trace: &Trace<Member>, nodes: u32) -> Vec<Vec<u32>> {
    let last =
        |node| trace.views.iter().rfind(|shown| shown.node == node).map(|at| at.view.members);
    let names = |node| last(NodeId(node)).map_or(vec![], |seen| seen.iter().map(|n| n.0).collect());
    (1..=nodes).map(names).collect()
}

/// The last state of `subject` that `reporter` reported, with its generation.
fn last_belief(trace: &Trace<Member>, reporter: u32, subject: u32) -> Option<(u64, MemberStatus)> {
    trace.facts.iter().rev().find_map(|told| match told.fact {
        Fact::Member(Says::Believes { of, generation, standing, .. })
            if told.node == NodeId(reporter) && of == NodeId(subject) =>
        {
            Some((generation, standing))
        }
        _ => None,
    })
}

#[test]
fn members_join_and_report_each_other() {
    let trace = run("nodes 3\n@1s c0 -> n1 members", Config::default());
    assert_eq!(seen(&trace, 3), [vec![2, 3], vec![1, 3], vec![1, 2]]);
    let first = &trace.history.operations[0];
    assert_eq!(format!("{:?}", first.outcome), "Ok(Members([NodeId(1), NodeId(2), NodeId(3)]))");
}

#[test]
fn a_cut_that_a_check_of_availability_prolongs_is_still_a_fault() {
    for text in [
        "nodes 3 quiet linger 2s survives partitions
         @7700ms cut n2 -- n1 for 1ms\n@+0ms available majority within 2s for 1s",
        "nodes 5 quiet linger 2s survives partitions
         @50ms cut n3 | n4 n1 for 1ms\n@+0ms available majority within 2s for 0ms",
    ] {
        let schedule = text.parse().expect("the schedule is well-formed");
        assert_eq!(failure(&schedule, &boot(Config::default())), None, "{text}");
    }
}

#[test]
fn reported_members_match_the_library() {
    let text = "nodes 4  noise 0x1 1/20  linger 2s  survives crashes partitions loss
                @300ms crash n2\n@600ms restart n2\n@700ms isolate n3\n@1500ms heal
                @1600ms c0 -> n4 leave\n@2s c0 -> n4 join";
    let trace = run(text, Config::default());
    for shown in &trace.views {
        assert_eq!(
            shown.view.member_count,
            shown.view.members.len(),
            "{:?} at {:?}",
            shown.view,
            shown.at
        );
    }
    // Each has returned with a new generation, one after a crash and one after leaving.
    assert_eq!(last_belief(&trace, 1, 2), Some((1_001, MemberStatus::Alive)));
    assert_eq!(last_belief(&trace, 1, 4), Some((1, MemberStatus::Alive)));
    assert_eq!(seen(&trace, 4), [vec![2, 3, 4], vec![1, 3, 4], vec![1, 2, 4], vec![1, 2, 3]]);
}

#[test]
fn each_member_receives_a_broadcast_once() {
    let trace = run("nodes 3  linger 2s\n@1s c0 -> n2 broadcast 81", Config::default());
    let heard = |told: &&schism_reference::fact::FactRecord| {
        told.fact == Fact::Member(Says::ReceivedBroadcast { value: 81 })
    };
    let mut who: Vec<u32> = trace.facts.iter().filter(heard).map(|told| told.node.0).collect();
    who.sort_unstable();
    assert_eq!(who, [1, 2, 3]);
}

#[test]
fn a_member_that_leaves_after_a_broadcast_is_not_blamed() {
    let text = "nodes 3  quiet  linger 2s  survives partitions
                @478ms flap n1 | n2 n3 every 262ms for 250ms
                @986ms c2 -> n1 broadcast 12\n@1006ms c0 -> n1 leave";
    let schedule: Schedule<Op> = text.parse().expect("the schedule is well-formed");
    assert_eq!(failure(&schedule, &boot(Config::default())), None);
}

#[test]
fn a_node_joins_only_on_request() {
    let config = Config { joins_at_start: false, ..Config::default() };
    let trace = run("nodes 2\n@1s c0 -> n2 broadcast 5\n@1s c0 -> n2 members", config);
    let outcomes = trace.history.operations.iter().filter(|operation| !operation.is_probe());
    let outcomes: Vec<String> = outcomes.map(|asked| format!("{:?}", asked.outcome)).collect();
    assert_eq!(outcomes, ["Refused", "Refused"]);
}

#[test]
fn a_suspicion_survives_a_renewed_identity() {
    let found = include_str!("../found/held-suspicion.schedule");
    let trace = run(found, Config::default());
    assert_eq!(last_belief(&trace, 1, 2), Some((0, MemberStatus::Suspect)));
    let schedule = found.parse().expect("the schedule is well-formed");
    // All members still consider it a member.
    assert_eq!(failure(&schedule, &boot(Config::default())), None);
}

#[test]
fn a_member_that_is_alone_after_renewing_its_identity_stays_alone() {
    let found = include_str!("../found/alone-after-renewal.schedule");
    let trace = run(found, Config::default());
    assert_eq!(last_belief(&trace, 1, 2), Some((0, MemberStatus::Alive)));
    let last = trace.views.iter().rfind(|shown| shown.node == NodeId(1)).expect("it showed itself");
    assert_eq!((last.view.generation, last.view.connected), (1, false));
}

#[test]
fn limits_scale_with_the_group_size() {
    let config = Config::default();
    assert_eq!([2, 3, 5].map(|nodes| load(config, nodes)), [52, 100, 182]);
    let suspicions = [3, 10, 100].map(|nodes| bounds(config, nodes).suspicion.as_millis());
    assert_eq!(suspicions, [400, 400, 800]);
}

#[test]
fn a_group_can_grow_from_zero_members() {
    let config = Config { joins_at_start: false, contacts: u32::MAX, ..Config::default() };
    let text = "nodes 4  linger 2s\n@500ms c0 -> n4 join\n@1s c0 -> n2 join
                @1500ms c0 -> n4 leave\n@2s c0 -> n3 join\n@2500ms c0 -> n1 join";
    let trace = run(text, config);
    assert_eq!(seen(&trace, 3), [vec![2, 3], vec![1, 3], vec![1, 2]]);
    assert_eq!(failure(&text.parse().expect("it is well-formed"), &boot(config)), None);
}
