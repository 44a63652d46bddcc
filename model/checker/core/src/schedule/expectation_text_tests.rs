//! Tests the steps of scenarios: random ones survive writing and parsing, and errors are as
//! expected.

use super::tests::{Steps, read};
use crate::expectation::{Expectation, ExpectationWindow, ExpectedCondition, GaugeRange, Load};
use crate::fault::Target;
use crate::schedule::Action;
use proptest::collection::vec;
use proptest::prelude::*;
use schism_history::id::{ClientId, NodeId};
use std::time::Duration;

fn target() -> BoxedStrategy<Target> {
    let role = prop::sample::select(vec!["leader", "follower", "new", "one", "steps", "nobody"]);
    let node = (1..=u32::MAX).prop_map(|node| Target::Node(NodeId(node)));
    prop_oneof![3 => node, 1 => role.prop_map(|role| Target::Role(role.to_owned()))].boxed()
}

fn gauge_name() -> BoxedStrategy<String> {
    let names =
        ["in-sync", "queue", "all", "n1", "leader", "is", "of", "no", "see", "a--b", "p->q"];
    prop::sample::select(names.to_vec()).prop_map(str::to_owned).boxed()
}

fn gauge_range() -> BoxedStrategy<GaugeRange> {
    prop_oneof![
        any::<u64>().prop_map(GaugeRange::Is),
        any::<u64>().prop_map(GaugeRange::Below),
        any::<u64>().prop_map(GaugeRange::Above),
        Just(GaugeRange::Back),
    ]
    .boxed()
}

fn wish() -> BoxedStrategy<ExpectedCondition> {
    let who = || vec(target(), 0..4);
    prop_oneof![
        (who(), who())
            .prop_map(|(nodes, members)| ExpectedCondition::SeeMembers { nodes, members }),
        who().prop_map(|nodes| ExpectedCondition::OneLeader { nodes }),
        who().prop_map(|nodes| ExpectedCondition::NoLeader { nodes }),
        (who(), any::<bool>())
            .prop_map(|(nodes, expected)| ExpectedCondition::Leads { nodes, expected }),
        Just(ExpectedCondition::NewLeader),
        Just(ExpectedCondition::LeaderStepsDown),
        (who(), any::<bool>())
            .prop_map(|(nodes, expected)| ExpectedCondition::Writes { nodes, expected }),
        who().prop_map(|nodes| ExpectedCondition::CatchUp { nodes }),
        Just(ExpectedCondition::Baseline),
        (0..=100_u8).prop_map(|percent| ExpectedCondition::WriteShare { percent }),
        (gauge_name(), who(), gauge_range())
            .prop_map(|(name, nodes, expected)| ExpectedCondition::Gauge { name, nodes, expected }),
    ]
    .boxed()
}

/// A random expectation.
pub(super) fn expect() -> BoxedStrategy<Action<schism_history::spec::kv::Op>> {
    let span = || any::<u64>().prop_map(Duration::from_micros);
    let lasting = prop_oneof![
        Just(ExpectationWindow::Now),
        span().prop_map(ExpectationWindow::Within),
        span().prop_map(ExpectationWindow::For),
        span().prop_map(ExpectationWindow::WithinOrAbort)
    ];
    (wish(), lasting)
        .prop_map(|(wish, lasting)| {
            Action::Expect(Expectation { condition: wish, window: lasting })
        })
        .boxed()
}

/// A random load.
pub(super) fn load() -> BoxedStrategy<Action<schism_history::spec::kv::Op>> {
    let times = (1..1_u64 << 40, 0..Load::REQUESTS_MAX);
    (any::<u32>(), target(), times)
        .prop_map(|(client, to, (every, requests))| {
            let lasts = Duration::from_micros(every * requests);
            let every = Duration::from_micros(every);
            Action::Load(Load { client: ClientId(client), to, every, lasts })
        })
        .boxed()
}

#[test]
fn expectations_have_one_written_form() {
    for (said, written) in [
        ("expect n1 see each other within 1000ms", "expect n1 sees each other within 1s"),
        ("expect n1 n2 sees n3", "expect n1 n2 see n3"),
        ("expect all catches up", "expect all catch up"),
        ("expect the leader follow nobody", "expect leader follows nobody"),
        ("expect no leader among all for 2s", "expect no leader for 2s"),
        ("expect queue of the leader below 007 for 2s", "expect queue of leader below 7 for 2s"),
    ] {
        let step = read(&format!("nodes 3; @0ms {said}")).steps[0].clone();
        assert_eq!(step.action.to_string(), written);
    }
}

#[test]
fn expectation_errors_have_a_column() {
    for (text, why) in [
        (
            "expect",
            "column 21: expected a node such as n2 or a role such as leader, found the end \
                    of the line",
        ),
        (
            "expect n1 leads",
            "column 30: expected one of see, follow, take, catch, found the end of",
        ),
        ("expect all sees each", "column 35: expected `other`"),
        ("expect n1 a see follow nobody", "column 31: `see` cannot name a role in an expectation"),
        ("expect a all follow nobody", "column 28: `all` cannot name a role in an expectation"),
        ("expect a leader within", "column 37: expected a time such as 20ms"),
        ("expect a leader within 1s or", "column 43: expected `abort`"),
        (
            "expect queue of n1 100",
            "column 34: expected a node such as n2 or a role such as leader",
        ),
        ("expect queue n1 below 100", "column 31: expected `of` after a gauge, as in"),
        ("expect queue below", "column 33: expected a number such as 3, found the end of"),
        ("expect 101% of writes", "column 22: `101%` is too large: at most 100%"),
        ("expect a leader soon", "column 31: expected the end of the line, found `soon`"),
        (
            "load c0 -> n1 every 0ms for 1s",
            "column 39: a load needs at least 1us between its requests",
        ),
        ("load c0 -> n1 every 1us for 1s", "column 45: a load has at most 100000 requests"),
        ("load n1 -> n1 every 1s for 1s", "column 20: expected a client such as c0, found `n1`"),
    ] {
        let error = format!("nodes 3; @0ms {text}").parse::<Steps>().expect_err(text);
        let error = error.to_string();
        assert!(error.starts_with(&format!("line 1, {why}")), "{text}: {error}");
    }
}
