//! # raft 0.7.0: with `batch_append`, a follower acknowledges entries that it does not have
//!
//! **Steps.** Set `batch_append`. Let the leader step two messages of a follower before it takes its `Ready`: one that makes
//! it send an empty append, and a delayed rejection that makes it send earlier entries again.
//!
//! **Expected.** The entries of each append follow the index that it names.
//!
//! **Observed.** The leader sends entry 2 in an append that names index 2. The follower acknowledges index 3, though its
//! log ends at 2. The leader then counts the follower for its next entry, and can commit an entry that no other node has.
//!
//! **Cause.** `RaftCore::try_batching` adds entries to a queued append if `util::is_continuous_ents` allows it. That
//! function returns true for any append without entries, and does not compare its `index`.

use raft::Config;
use raft::eraftpb::Message;
use raft_reports::{Cluster, config, handle_ready};

#[test]
fn entries_are_added_to_an_empty_append_that_they_do_not_follow() {
    let batching = |id| Config { batch_append: true, ..config(id) };
    let mut cluster = Cluster::new(&[batching(1), batching(2)], &[1, 2]);
    cluster.node(1).campaign().unwrap();
    cluster.connect(&[1, 2]);
    cluster.node(1).propose(vec![], vec![81]).unwrap();
    let append = handle_ready(cluster.node(1));
    cluster.node(1).ping();
    let heartbeat = handle_ready(cluster.node(1));
    let mut deliver = |to, messages: &[Message]| {
        messages.iter().for_each(|it| cluster.node(to).step(it.clone()).unwrap());
        handle_ready(cluster.node(to))
    };

    // A heartbeat and an empty append overtake entry 2, so the follower rejects the empty append.
    let heartbeat_response = deliver(2, &heartbeat);
    let empty_append = deliver(1, &heartbeat_response);
    let rejection = deliver(2, &empty_append);
    let next_heartbeat_response = deliver(2, &heartbeat);
    deliver(2, &append);

    let batch = deliver(1, &[next_heartbeat_response, rejection].concat());
    assert_eq!((batch[0].index, batch[0].entries[0].index), (2, 2));
    let response = deliver(2, &batch);
    deliver(1, &response);
    assert_eq!(cluster.node(1).raft.prs().get(2).unwrap().matched, 3);

    cluster.node(1).propose(vec![], vec![82]).unwrap();
    handle_ready(cluster.node(1));
    assert_eq!(cluster.node(1).raft.raft_log.committed, 3);
    assert_eq!(cluster.node(2).raft.raft_log.last_index(), 2);
}
