//! Tests the shortest run that breaks each clause that [`Group`] checks, and runs that break none.

use super::{Clause, Group};
use crate::fact::{Fact, FactRecord};
use schism_history::id::NodeId;
use schism_history::time::Time;

/// Processes lines such as `n1 joins as generation 0`. In `n1' joins as generation 9` the
/// apostrophe stands for a restart.
fn process(text: &str) -> Result<Group, (Clause, u64)> {
    let mut group = Group::new(3);
    for (place, line) in (1..).zip(text.lines().map(str::trim).filter(|line| !line.is_empty())) {
        let (node, fact_text) = line.split_once(' ').expect("a line has a node");
        let restarts = node.matches('\'').count() as u32;
        let number = node.trim_matches(['n', '\'']).parse().expect("a node has a number");
        let fact = Fact::Member(fact_text.parse().expect(fact_text));
        let (time, order) = (Time::millis(place), place);
        let record = FactRecord { time, order, node: NodeId(number), incarnation: restarts, fact };
        group.check_fact(&record).map_err(|refusal| (refusal.clause, refusal.earlier))?;
    }
    Ok(group)
}

const TWO: &str = "
    n1 joins as generation 0
    n2 joins as generation 0
    n1 believes n2.0 alive (incarnation 0)";

fn refused(more: &str) -> (Clause, u64) {
    process(&format!("{TWO}\n{more}")).expect_err("it must be refused")
}

#[test]
fn a_member_may_be_suspected_refute_it_go_down_and_come_back() {
    let story = "
        n1 believes n2.0 suspect (incarnation 0)
        n2 refutes with incarnation 1
        n1 believes n2.0 alive (incarnation 1)
        n1 believes n2.0 down (incarnation 0)
        n2 joins as generation 1
        n1 believes n2.1 alive (incarnation 0)
        n2' joins as generation 1000
        n1 believes n2.1000 alive (incarnation 0)
        n1' joins as generation 1000
        n1' believes n2.1 alive (incarnation 0)";
    assert!(process(&format!("{TWO}\n{story}")).is_ok());
}

#[test]
fn each_clause_of_the_group_is_broken_by_its_example() {
    let stories = [
        (Clause::GenerationIsNew, 0, "n2' joins as generation 0"),
        (
            Clause::BeliefsMoveForward,
            1,
            "n2 joins as generation 1
             n1 believes n2.1 alive (incarnation 0)
             n1 believes n2.0 alive (incarnation 0)",
        ),
        (
            Clause::BeliefsMoveForward,
            1,
            "n2 refutes with incarnation 1
             n1 believes n2.0 alive (incarnation 1)
             n1 believes n2.0 suspect (incarnation 0)",
        ),
        (Clause::OwnIncarnation, 0, "n1 believes n2.0 alive (incarnation 1)"),
        (Clause::OwnIncarnation, 0, "n1 believes n2.1 alive (incarnation 0)"),
        (
            Clause::RefutesHigher,
            0,
            "n1 believes n2.0 suspect (incarnation 0)
             n1 believes n2.0 alive (incarnation 0)",
        ),
        (Clause::RefutesHigher, 0, "n2 refutes with incarnation 0"),
        (
            Clause::DownStaysDown,
            0,
            "n1 believes n2.0 down (incarnation 0)
             n1 believes n2.0 alive (incarnation 0)",
        ),
    ];
    for (clause, before, story) in stories {
        assert_eq!(refused(story), (clause, before), "{story}");
    }
}

#[test]
fn members_agree_if_their_beliefs_are_correct() {
    let pair = |story: &str| {
        let mut group = process(&format!("{TWO}\n{story}")).expect("nothing is refused");
        let dissenters: Vec<u32> = group.dissenters().map(|node| node.0).collect();
        (group.disagreement().map(|(member, of)| (member.0, of.0)), dissenters)
    };
    assert_eq!(pair(""), (Some((2, 1)), vec![2]));
    let both = "n2 believes n1.0 alive (incarnation 0)";
    assert_eq!(pair(both), (None, vec![]));
    // A suspect is still a member, but not with an old generation.
    let suspect = format!("{both}\n n1 believes n2.0 suspect (incarnation 0)");
    assert_eq!(pair(&suspect), (None, vec![]));
    let renamed = format!("{both}\n n2 joins as generation 1");
    assert_eq!(pair(&renamed), (Some((1, 2)), vec![1]));
    // The others must consider a node that left down; the node itself has no beliefs.
    let left = format!(
        "{both}\n n3 joins as generation 0\n n1 believes n3.0 alive (incarnation 0)
         n3 believes n1.0 alive (incarnation 0)\n n2 leaves"
    );
    assert_eq!(pair(&left), (Some((1, 2)), vec![1]));
    let known = format!("{left}\n n1 believes n2.0 down (incarnation 0)");
    assert_eq!(pair(&known), (None, vec![]));
    // The only member left may believe anything.
    assert_eq!(pair(&format!("{left}\n n3 leaves")), (None, vec![]));
}

#[test]
fn every_clause_has_a_unique_name_and_a_source() {
    let mut names: Vec<&str> = Clause::ALL.iter().map(|clause| clause.name()).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), Clause::ALL.len());
    for clause in Clause::ALL {
        assert!(clause.source().contains("SWIM"), "{}", clause.name());
        assert!(!clause.statement().ends_with('.'));
    }
}

#[test]
fn generations_and_incarnations_have_64_bits() {
    let story = "
        n2 joins as generation 4294967295
        n1 believes n2.4294967295 alive (incarnation 0)
        n2 joins as generation 4294967296
        n1 believes n2.4294967296 alive (incarnation 0)
        n1 believes n2.4294967296 suspect (incarnation 0)
        n2 refutes with incarnation 4294967296
        n1 believes n2.4294967296 alive (incarnation 4294967296)";
    let group = process(&format!("{TWO}\n{story}")).expect("all beliefs move forward");
    assert!(group.considers_member(NodeId(1), NodeId(2)));
    assert_eq!(
        refused("n1 believes n2.4294967296 alive (incarnation 0)"),
        (Clause::OwnIncarnation, 0)
    );
}
