//! # raft-io 1.0.0: a stale read, if a `ReadProbe` from before a restart arrives late
//!
//! **Steps.** Three nodes. Node 1 leads term 1.
//!
//! 1. A client reads at node 1. The probe for node 2 is late.
//! 2. Node 1 restarts with its log, and leads term 2. Now node 2 gets the old probe, and answers it.
//! 3. Node 1 is cut off. Node 2 leads term 3 and commits a write.
//! 4. A client reads at node 1.
//!
//! **Expected.** Node 1 does not confirm that read, because no node has answered it since the read began.
//!
//! **Observed.** It confirms the read at once, with an index before the write.
//!
//! **Cause.** `handle_read_probe` answers a probe of an old term with the follower's present term and the probe's
//! `seq`. So `handle_read_probe_reply` takes it for an answer in term 2. `read_seq` starts at 0 after a restart, so
//! the old number confirms later reads. The answer to a probe of an old term must not carry its `seq`.

use raft_io::{Action, Event, MemoryLog, Message, RaftConfig, RaftNode};
use std::collections::VecDeque;

struct Cluster {
    nodes: [RaftNode<MemoryLog>; 3],
    /// This node gets no messages, and its own are lost.
    isolated: Option<u64>,
}

fn start(id: u64, log: MemoryLog) -> RaftNode<MemoryLog> {
    RaftNode::with_log(RaftConfig::new(id, [1, 2, 3]), log)
}

impl Cluster {
    fn node(&mut self, id: u64) -> &mut RaftNode<MemoryLog> {
        &mut self.nodes[id as usize - 1]
    }

    /// Handles the event, and all messages that follow from it.
    fn run(&mut self, id: u64, event: Event) {
        let mut events = VecDeque::from([(id, event)]);
        while let Some((id, event)) = events.pop_front() {
            for action in self.node(id).step(event).expect("the log works") {
                if let Action::Send { to, message } = action
                    && self.isolated.is_none_or(|it| it != id && it != to)
                {
                    events.push_back((to, Event::Message(message)));
                }
            }
        }
    }

    /// Lets time pass at the others, whose messages are lost, and then at this node until it leads.
    fn elect(&mut self, id: u64) {
        for other in [1, 2, 3].into_iter().filter(|it| *it != id) {
            for _ in 0..100 {
                self.node(other).step(Event::Tick).expect("the log works");
            }
        }
        for _ in 0..100 {
            self.run(id, Event::Tick);
        }
        assert!(self.node(id).is_leader());
    }
}

#[test]
fn a_replaced_leader_confirms_a_read_with_an_answer_to_its_earlier_life() {
    let nodes = [1, 2, 3].map(|id| start(id, MemoryLog::new()));
    let mut cluster = Cluster { nodes, isolated: None };
    cluster.elect(1);
    cluster.run(1, Event::Propose(b"old".to_vec()));
    let actions = cluster.node(1).step(Event::Read { id: 1 }).expect("it leads");
    let probe = actions.into_iter().find_map(|action| match action {
        Action::Send { to: 2, message: probe @ Message::ReadProbe(_) } => Some(probe),
        _ => None,
    });

    *cluster.node(1) = start(1, cluster.node(1).log().clone());
    cluster.elect(1);
    cluster.run(2, Event::Message(probe.expect("it sends one")));

    cluster.isolated = Some(1);
    cluster.elect(2);
    let index = cluster.node(2).commit_index();
    cluster.run(2, Event::Propose(b"new".to_vec()));
    assert_eq!(cluster.nodes.each_ref().map(RaftNode::term), [2, 3, 3]);
    assert_eq!(cluster.node(2).commit_index(), index + 1);

    let actions = cluster.node(1).step(Event::Read { id: 2 }).expect("it still leads");
    let is_stale =
        |it: &Action| matches!(it, Action::ReadReady { id: 2, index: read } if *read <= index);
    assert!(actions.iter().any(is_stale), "the bug is fixed");
}
