//! Checks memberlist, over its own UDP and TCP, against the membership model. It listens on `0.0.0.0`, and
//! finds its own address among the interfaces.

mod whole_headers;

use memberlist::delegate::{CompositeDelegate, EventDelegate, NodeDelegate, VoidDelegate};
use memberlist::net::{NetTransportOptions, TokioNetTransport};
use memberlist::proto::{MaybeResolvedAddress, NodeState};
use memberlist::tokio::{TokioSocketAddrResolver, TokioTcp};
use memberlist::{Memberlist, Options};
use schism::check::{Check, CheckVerdict};
use schism::fact::{MemberFact, MemberStatus};
use schism::judge::Membership;
use schism::judge::membership::MembershipBounds;
use schism::schedule::Timing;
use schism::spec::group::{Group, Op, Ret};
use schism::{Nemesis, NodeId};
use schism_tokio::{ClientError, Host, Service, Setup};
use std::borrow::Cow;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use whole_headers::WholeHeaders;

const PORT: u16 = 7946;
const PERIOD: Duration = Duration::from_millis(200);
/// The time from a suspicion to its end, in periods.
const SUSPICION: u32 = 3;

type Void = VoidDelegate<u32, SocketAddr>;
type Delegate = CompositeDelegate<u32, SocketAddr, Void, Void, Reporter, Void, Reporter>;
type Transport = TokioNetTransport<u32, TokioSocketAddrResolver, WholeHeaders<TokioTcp>>;
type Member = Memberlist<Transport, Delegate>;

static MEMBER: OnceLock<Member> = OnceLock::new();

/// Reports the events of a member. They show neither suspicions nor incarnations.
struct Reporter(Host);

impl Reporter {
    fn believe(&self, node: &NodeState<u32, SocketAddr>, standing: MemberStatus) {
        let of = NodeId(*node.id());
        if of != self.0.id() {
            let fact = MemberFact::Believes { of, generation: 0, standing, incarnation: 0 };
            self.0.record_member_fact(fact);
        }
    }
}

impl EventDelegate for Reporter {
    type Id = u32;
    type Address = SocketAddr;

    async fn notify_join(&self, node: Arc<NodeState<u32, SocketAddr>>) {
        self.believe(&node, MemberStatus::Alive);
    }

    async fn notify_leave(&self, node: Arc<NodeState<u32, SocketAddr>>) {
        self.believe(&node, MemberStatus::Down);
    }

    async fn notify_update(&self, _: Arc<NodeState<u32, SocketAddr>>) {}
}

impl NodeDelegate for Reporter {
    async fn notify_message(&self, message: Cow<'_, [u8]>) {
        let value = u64::from_be_bytes((*message).try_into().expect("a message is one number"));
        self.0.record_member_fact(MemberFact::ReceivedBroadcast { value });
    }
}

async fn start(host: Host) -> anyhow::Result<()> {
    let mut transport = NetTransportOptions::new(host.id().0);
    transport.add_bind_address(SocketAddr::from((Ipv4Addr::UNSPECIFIED, PORT)));
    let options = Options::local()
        .with_probe_interval(PERIOD)
        .with_probe_timeout(PERIOD / 2)
        .with_gossip_interval(PERIOD / 2)
        .with_push_pull_interval(10 * PERIOD)
        // Longer than any case, because of `memberlist_index_report.rs`.
        .with_gossip_to_the_dead_time(Duration::from_secs(3_600))
        // A member that is in doubt about its own health probes half as often at most.
        .with_awareness_max_multiplier(2)
        .with_suspicion_mult(host.env("SUSPICION").unwrap_or_default().parse()?)
        .with_suspicion_max_timeout_mult(1);
    let delegate = CompositeDelegate::new()
        .with_event_delegate(Reporter(host))
        .with_node_delegate(Reporter(host));
    host.record_member_fact(MemberFact::Joined { generation: 0 });
    let member: Member = Memberlist::with_delegate(delegate, transport, options).await?;
    assert_eq!(member.advertise_address().ip(), host.address());
    let member = MEMBER.get_or_init(|| member);
    // memberlist leaves it to its user to contact members again that it has declared down.
    loop {
        let online = member.online_members().await;
        let is_missing = |node: &NodeId| online.iter().all(|known| *known.id() != node.0);
        for node in host.nodes().into_iter().filter(is_missing) {
            let address = MaybeResolvedAddress::Resolved((host.address_of(node), PORT).into());
            tokio::spawn(member.join(address));
        }
        tokio::time::sleep(5 * PERIOD).await;
    }
}

async fn client(host: Host, op: Op) -> Result<Ret, ClientError> {
    let member = MEMBER.get().ok_or(ClientError::Refused)?;
    let online = member.online_members().await;
    match op {
        Op::Join => Ok(Ret::Done),
        // A member that has left cannot join again without a restart.
        Op::Leave => Err(ClientError::Refused),
        Op::Broadcast(value) => {
            host.record_member_fact(MemberFact::ReceivedBroadcast { value });
            let others = online.iter().filter(|other| other.id() != member.local_id());
            let message = || value.to_be_bytes().to_vec().into();
            let sends = others.map(|other| member.send_reliable(other.address(), message()));
            futures_util::future::join_all(sends).await.into_iter().collect::<Result<(), _>>()?;
            Ok(Ret::Done)
        }
        Op::Members => {
            let mut members: Vec<NodeId> = online.iter().map(|other| NodeId(*other.id())).collect();
            members.sort_unstable();
            Ok(Ret::Members(members.into_iter().collect()))
        }
    }
}

fn check(suspicion: u32) -> Check<Service<Group>> {
    let bounds = MembershipBounds {
        period: 2 * PERIOD,
        suspicion: SUSPICION * PERIOD,
        // A member that gets no gossip about a death finds it out itself.
        spread_time: 10 * PERIOD,
        fanout: 3,
        // The members do not report the number of their messages.
        max_messages: u64::MAX,
    };
    let mut check = Setup::new()
        .env("SUSPICION", suspicion)
        .check::<Group>(start, client)
        .survives(Nemesis::new().crashes().pauses().partitions().loss().delays().doubles())
        .timing(Timing { linger: 2 * bounds.detection_time(3) + PERIOD, ..Timing::DEFAULT })
        .property(Membership::within(bounds).with_returning_members())
        .operations(2..=16)
        .cases(100)
        .seed(1);
    check.settings().save = None;
    check
}

#[test]
fn memberlist_follows_the_membership_model() {
    check(SUSPICION).run();
}

#[test]
fn a_suspicion_that_lasts_too_long_is_found() {
    let mut check = check(1_000).named("gossip");
    let crash = "nodes 3  quiet  linger 12s  survives crashes; @3s crash n2";
    check.settings().replay = Some(crash.to_owned());
    let result = check.try_run(&mut |_| {}).expect("the check is valid");
    assert_eq!(result.verdict, CheckVerdict::Fail, "{}", result.report);
    assert!(result.report.contains("was not declared down"), "{}", result.report);
}
