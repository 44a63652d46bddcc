//! Checks chitchat, over its own UDP transport, against the membership model.

use chitchat::transport::UdpTransport;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, ProtocolVersion,
};
use schism::check::{Check, CheckVerdict};
use schism::fact::{MemberFact, MemberStatus};
use schism::judge::Membership;
use schism::judge::membership::MembershipBounds;
use schism::schedule::Timing;
use schism::spec::group::{Group, Op, Ret};
use schism::{Nemesis, NodeId};
use schism_tokio::{ClientError, Host, Service, Setup};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::Duration;

const PORT: u16 = 7280;
const PERIOD: Duration = Duration::from_millis(200);
const PHI_THRESHOLD: u32 = 4;

static MEMBER: OnceLock<ChitchatHandle> = OnceLock::new();

fn node_of(id: &ChitchatId) -> NodeId {
    NodeId(id.node_id.parse().expect("ids are numbers"))
}

async fn start(host: Host) -> anyhow::Result<()> {
    let (address, generation) = ((host.address(), PORT).into(), host.incarnation().into());
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(host.id().0.to_string(), generation, address),
        cluster_id: "test".to_owned(),
        gossip_interval: PERIOD,
        listen_addr: address,
        seed_nodes: host.names().iter().map(|name| format!("{name}:{PORT}")).collect(),
        failure_detector_config: FailureDetectorConfig {
            phi_threshold: host.env("PHI_THRESHOLD").unwrap_or_default().parse()?,
            initial_interval: PERIOD,
            max_interval: 2 * PERIOD,
            ..FailureDetectorConfig::default()
        },
        marked_for_deletion_grace_period: Duration::from_secs(3600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V0,
    };
    host.record_member_fact(MemberFact::Joined { generation });
    let member = chitchat::spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
    let state = member.chitchat();
    let _subscription = state.lock().await.subscribe_event("", move |event| {
        let value = event.key.parse().expect("keys are numbers");
        host.record_member_fact(MemberFact::ReceivedBroadcast { value });
    });
    let mut live = state.lock().await.live_nodes_watcher();
    MEMBER.get_or_init(|| member);
    let mut beliefs = BTreeMap::new();
    loop {
        let members =
            live.borrow_and_update().keys().map(|id| (node_of(id), id.generation_id)).collect();
        report_beliefs(host, &members, &mut beliefs);
        live.changed().await?;
    }
}

/// Reports changes of the belief about the newest generation of each node that was ever alive.
fn report_beliefs(
    host: Host,
    live: &BTreeSet<(NodeId, u64)>,
    beliefs: &mut BTreeMap<NodeId, (u64, MemberStatus)>,
) {
    for of in host.nodes().into_iter().filter(|node| *node != host.id()) {
        let alive = live.iter().filter(|(node, _)| *node == of).map(|member| member.1).max();
        let Some(generation) = alive.max(beliefs.get(&of).map(|belief| belief.0)) else { continue };
        let standing =
            if alive == Some(generation) { MemberStatus::Alive } else { MemberStatus::Down };
        if beliefs.insert(of, (generation, standing)) != Some((generation, standing)) {
            let fact = MemberFact::Believes { of, generation, standing, incarnation: 0 };
            host.record_member_fact(fact);
        }
    }
}

async fn client(_: Host, op: Op) -> Result<Ret, ClientError> {
    let state = MEMBER.get().ok_or(ClientError::Refused)?.chitchat();
    let mut state = state.lock().await;
    match op {
        Op::Join => Ok(Ret::Done),
        // A member of chitchat leaves only by stopping.
        Op::Leave => Err(ClientError::Refused),
        Op::Broadcast(value) => {
            state.self_node_state().set(value, "");
            Ok(Ret::Done)
        }
        Op::Members => {
            let members: BTreeSet<NodeId> = state.live_nodes().map(node_of).collect();
            Ok(Ret::Members(members.into_iter().collect()))
        }
    }
}

fn check(phi_threshold: f64) -> Check<Service<Group>> {
    let bounds = MembershipBounds {
        period: PERIOD,
        // Phi is the time without a heartbeat, divided by a mean interval of two periods at most.
        suspicion: PHI_THRESHOLD * 2 * PERIOD,
        spread_time: 2 * PERIOD,
        fanout: 3,
        // The members do not report the number of their messages.
        max_messages: u64::MAX,
    };
    let setup = Setup::new().env("PHI_THRESHOLD", phi_threshold);
    let mut check = setup
        .check::<Group>(start, client)
        .survives(Nemesis::new().crashes().pauses().partitions().loss().delays().doubles())
        .timing(Timing { linger: bounds.detection_time(3) + PERIOD, ..Timing::DEFAULT })
        .property(Membership::within(bounds).with_local_detection())
        .operations(2..=16)
        .cases(2_000)
        .seed(1);
    check.settings().save = None;
    check
}

#[test]
fn chitchat_follows_the_membership_model() {
    check(PHI_THRESHOLD.into()).run();
}

#[test]
fn a_detector_that_is_too_patient_is_found() {
    let mut check = check(1_000.0).named("gossip");
    let crash = "nodes 3  quiet  linger 5s  survives crashes; @1500ms crash n2";
    check.settings().replay = Some(crash.to_owned());
    let result = check.try_run(&mut |_| {}).expect("the check is valid");
    assert_eq!(result.verdict, CheckVerdict::Fail, "{}", result.report);
    assert!(result.report.contains("was not declared down"), "{}", result.report);
}
