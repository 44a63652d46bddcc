//! Tests which nodes lag or disagree at the end of a run, with a log that n1 sends to the others.

use crate::nodes::{Behaviour, Payload, Store};
use schism::check::{RunVerdict, check};
use schism::fact::{Entry, Fact};
use schism::id::NodeId;
use schism::node::{Event, Io};
use schism::schedule::Schedule;
use schism::trace::End;
use schism_simulator::{Recording, execute};
use std::time::Duration;

/// A mistake of n3, if not said otherwise.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mistake {
    None,
    /// No mistake: n1 acknowledges writes, and appends them to the log later.
    AppendsLater,
    /// It ignores all log entries.
    IgnoresLog,
    /// n1 acknowledges writes, but never appends anything to the log after them.
    LosesWrites,
    /// It believes that n2 is no member.
    MissesMember,
}

impl Mistake {
    /// Whether it says how n1 handles writes.
    fn concerns_writes(self) -> bool {
        matches!(self, Mistake::AppendsLater | Mistake::LosesWrites)
    }
}

/// A node that applies each entry of the log at once, and reports that without the request.
struct LogNode {
    last: u64,
    mistake: Mistake,
}

impl LogNode {
    fn boot(mistake: Mistake, io: &mut Io<Store>) -> Store {
        io.every(Duration::from_millis(300), 0);
        let is_n3 = io.id() == NodeId(3) || mistake.concerns_writes();
        let mistake = if is_n3 { mistake } else { Mistake::None };
        let mut known = io.peers();
        known.retain(|other| *other != NodeId(2) || mistake != Mistake::MissesMember);
        let beliefs = known.iter().map(|other| format!("believes {other}.0 alive (incarnation 0)"));
        for text in std::iter::once("joins as generation 0".to_owned()).chain(beliefs) {
            io.record_fact(Fact::Member(text.parse().expect("a fact about members")));
        }
        Store::new(LogNode { last: 0, mistake })
    }

    fn append(&mut self, io: &mut Io<Store>) {
        self.apply(self.last + 1, io);
        io.send_all(io.peers().into_iter().map(|peer| (peer, Payload::new(self.last))));
    }

    fn apply(&mut self, index: u64, io: &mut Io<Store>) {
        self.last = index;
        let entry = Entry { term: 1, digest: index, request: None };
        io.record_fact(Fact::Applied { index, entry, effective: true });
    }
}

impl Behaviour for LogNode {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, .. } if io.id() == NodeId(1) => {
                if !self.mistake.concerns_writes() {
                    self.append(io);
                }
                io.ok(id, None);
            }
            Event::Timer(_)
                if io.id() == NodeId(1)
                    && (self.mistake != Mistake::LosesWrites || self.last == 0) =>
            {
                self.append(io);
            }
            Event::Request { id, .. } => io.refused(id),
            Event::Message { body, .. } if self.mistake != Mistake::IgnoresLog => {
                self.apply(body.get(), io);
            }
            _ => {}
        }
    }
}

/// The verdict on a run without steps, and the nodes that lagged or disagreed at its end.
fn end(mistake: Mistake) -> (String, Vec<NodeId>, Vec<NodeId>) {
    let schedule = Schedule::new(3);
    let boot = move |io: &mut Io<Store>| LogNode::boot(mistake, io);
    let trace = execute(&schedule, &boot, Recording::default());
    let End::Settled { lagging, disagreeing, .. } = trace.end else { panic!("{:?}", trace.end) };
    let verdict = match check(boot).into_cases().expect("a valid check").judge(&schedule) {
        RunVerdict::Held => "held".to_owned(),
        RunVerdict::Broken(violation) => violation.failure.to_string(),
        RunVerdict::Unknown(reason) => reason,
    };
    (verdict, lagging, disagreeing)
}

#[test]
fn a_log_without_request_ids_reaches_all_voters() {
    assert_eq!(end(Mistake::None), ("held".to_owned(), vec![], vec![]));
    assert_eq!(end(Mistake::AppendsLater), ("held".to_owned(), vec![], vec![]));
    let lagging = "converges: a voter stays behind".to_owned();
    assert_eq!(end(Mistake::IgnoresLog), (lagging.clone(), vec![NodeId(3)], vec![]));
    let all = vec![NodeId(1), NodeId(2), NodeId(3)];
    assert_eq!(end(Mistake::LosesWrites), (lagging, all, vec![]));
}

#[test]
fn members_that_disagree_are_found_if_nodes_also_report_a_log() {
    let disagreeing = "converges: the members disagree".to_owned();
    assert_eq!(end(Mistake::MissesMember), (disagreeing, vec![], vec![NodeId(3)]));
}
