//! # memberlist panics after it has forgotten a dead member
//!
//! **Steps:** start two members, stop one, and wait until `gossip_to_the_dead_time` has passed. Then look up the
//! other one by its id. It depends on the order of the list, so it happens in about half of all tries.
//!
//! **Expected:** its state. **Observed:** "index out of bounds". In a larger group, the task that handles the next
//! message about a moved member panics in the same way.
//!
//! **Cause:** `move_dead_nodes` in memberlist-core swaps entries of `nodes`, and `reset_nodes` leaves their old
//! positions in `node_map`. The shuffle that follows writes all positions anew but the first, which it only
//! writes if it draws it.
//!
//! Version: memberlist 0.8.5.

use memberlist::delegate::VoidDelegate;
use memberlist::net::NetTransportOptions;
use memberlist::proto::MaybeResolvedAddress;
use memberlist::tokio::{TokioSocketAddrResolver, TokioTcpMemberlist};
use memberlist::{Memberlist, Options};
use std::net::SocketAddr;
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(50);

type Member = TokioTcpMemberlist<u32, TokioSocketAddrResolver, VoidDelegate<u32, SocketAddr>>;

async fn start(id: u32) -> anyhow::Result<Member> {
    let mut transport = NetTransportOptions::new(id);
    transport.add_bind_address(SocketAddr::from(([127, 0, 0, 1], 0)));
    let options = Options::local()
        .with_probe_interval(PERIOD)
        .with_probe_timeout(PERIOD / 2)
        .with_gossip_to_the_dead_time(PERIOD);
    Ok(Memberlist::new(transport, options).await?)
}

/// Returns a member that has forgotten the only other one.
async fn survivor() -> anyhow::Result<Member> {
    let (first, second) = (start(1).await?, start(2).await?);
    first.join(MaybeResolvedAddress::Resolved(*second.advertise_address())).await?;
    second.shutdown().await?;
    while first.num_members().await > 1 {
        tokio::time::sleep(PERIOD).await;
    }
    Ok(first)
}

#[tokio::test]
#[should_panic(expected = "index out of bounds: the len is 1 but the index is 1")]
async fn a_member_cannot_look_itself_up() {
    for _ in 0..40 {
        let member = survivor().await.expect("two members start and meet");
        member.by_id(&1).await;
        member.shutdown().await.expect("a member stops");
    }
}
