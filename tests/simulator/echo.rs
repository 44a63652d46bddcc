//! Tests of the step `echo`, with a node that shows what it has received.

use crate::nodes::{Behaviour, Payload, Store};
use schism::spec::kv::{Get, Put};
use schism::{Event, Io, NodeId};
use schism_simulator::{Recording, execute};

/// Sends the key of each request to n2, and shows the keys that it got.
struct Relay(Vec<u64>);

impl Behaviour for Relay {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Put(key, _) | Get(key) } => {
                if io.now().0 < 100_000 {
                    io.send(NodeId(2), Payload::new(key));
                }
                io.ok(id, None);
            }
            Event::Message { body, .. } => self.0.push(body.get()),
            _ => {}
        }
    }

    fn view(&self) -> Vec<u64> {
        self.0.clone()
    }
}

#[test]
fn the_last_message_of_each_kind_arrives_again_if_claim_and_link_allow_it() {
    let received = |claim: &str| {
        let text = format!(
            "nodes 2 quiet survives {claim}; @1ms c0 -> n1 get k1; @2ms c0 -> n1 put k2 1; \
             @3ms c0 -> n1 put k3 2; @20ms hold n1 -> n2; @30ms echo n1 -> n2"
        );
        let schedule = text.parse().expect("it is well-formed");
        let trace = execute(&schedule, &|_| Store::new(Relay(Vec::new())), Recording::ALL);
        trace.views.into_iter().rfind(|view| view.node == NodeId(2)).expect("n2 ran").view
    };
    assert_eq!(received("doubles"), [1, 2, 3, 1, 3]);
    assert_eq!(received("loss"), [1, 2, 3]);
    assert_eq!(received("doubles holds"), [1, 2, 3]);
}
