//! A register with a mirror: a client gets its answer when both nodes have the write. The file
//! contains a model of this protocol, which is explored completely, and a server that is checked
//! against the model.
use schism::check::{Check, CheckVerdict};
use schism::fact::{Fact, FactRecord};
use schism::{Event, Io, Nemesis, Node, NodeId, RequestId, check, spec::kv};
use schism_protocols::CustomModel;
use schism_protocols::refinement::RefinementModel;
use schism_protocols::search::{PropertyResult, explore};
use stateright::{Model, Property};
use std::collections::BTreeMap;
use std::time::Duration;

/// The model. The number of writes is limited to `most`; the length of a run is not limited.
#[derive(Clone)]
struct Mirror {
    most: u64,
}

/// Number of writes that the first node has taken, that the second node has stored, and that
/// clients got an answer to.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct State {
    taken: u64,
    stored: u64,
    answered: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    Take,
    Store,
    Answer,
}

impl Mirror {
    /// The guard that forbids a step in this state, if any. No other code repeats these conditions.
    fn forbids(&self, state: &State, step: Step) -> Option<&'static str> {
        let (allowed, guard) = match step {
            Step::Take => (state.taken < self.most, "no more writes are asked for"),
            Step::Store => (state.stored < state.taken, "only what was taken is stored"),
            Step::Answer => (state.answered < state.stored, "only what is stored is answered"),
        };
        (!allowed).then_some(guard)
    }
}

impl Model for Mirror {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State { taken: 0, stored: 0, answered: 0 }]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        let all = [Step::Take, Step::Store, Step::Answer];
        steps.extend(all.into_iter().filter(|step| self.forbids(state, *step).is_none()));
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        let mut next = *state;
        match step {
            Step::Take => next.taken += 1,
            Step::Store => next.stored += 1,
            Step::Answer => next.answered += 1,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Mirror>> {
        vec![
            Property::always("answered writes are stored", |_, s: &State| s.answered <= s.stored),
            Property::sometimes("all writes are answered", |m, s: &State| s.answered == m.most),
        ]
    }
}

/// Matches the facts that a server reports with the steps of the model.
impl RefinementModel for Mirror {
    const NAME: &'static str = "mirror";

    fn matches_fact(&self, before: &State, step: &Step, record: &FactRecord) -> bool {
        match (step, record.fact) {
            (Step::Take, Fact::Custom { name: "took", values: [n, ..] }) => n == before.taken + 1,
            (Step::Store, Fact::Custom { name: "stored", values: [n, ..] }) => {
                n == before.stored + 1
            }
            (Step::Answer, Fact::Custom { name: "answered", values: [n, ..] }) => {
                n == before.answered + 1
            }
            _ => false,
        }
    }

    fn guard(&self, state: &State, record: &FactRecord) -> Option<&'static str> {
        match record.fact {
            Fact::Custom { name: "took", .. } => self.forbids(state, Step::Take),
            Fact::Custom { name: "stored", .. } => self.forbids(state, Step::Store),
            Fact::Custom { name: "answered", .. } => self.forbids(state, Step::Answer),
            _ => None,
        }
    }
}

/// The server: n1 serves clients, n2 is the mirror. Writes are numbered from 1.
#[derive(Default)]
struct Server {
    writes: Vec<(Option<RequestId>, u64, u64)>,
    map: BTreeMap<u64, u64>,
    answered: usize,
    /// A planted bug: the server answers before the mirror has the write.
    answers_early: bool,
}

#[derive(Clone, Debug)]
enum Message {
    Copy { number: u64, key: u64, value: u64 },
    Stored { number: u64 },
}

const RETRY_INTERVAL: Duration = Duration::from_millis(20);

fn custom_fact(name: &'static str, number: u64) -> Fact {
    Fact::Custom { name, values: [number, 0, 0] }
}

impl Server {
    fn store(&mut self, request: Option<RequestId>, key: u64, value: u64) -> u64 {
        self.writes.push((request, key, value));
        self.map.insert(key, value);
        self.writes.len() as u64
    }

    fn copy(&self, io: &mut Io<Server>) {
        if let Some(&(_, key, value)) = self.writes.get(self.answered) {
            io.send(NodeId(2), Message::Copy { number: self.answered as u64 + 1, key, value });
        }
    }

    fn answer(&mut self, number: u64, io: &mut Io<Server>) {
        while (self.answered as u64) < number {
            let (request, ..) = self.writes[self.answered];
            self.answered += 1;
            io.record_fact(custom_fact("answered", self.answered as u64));
            io.ok(request.expect("only the first node answers"), None);
        }
    }
}

impl Node for Server {
    type Spec = kv::PutGet;
    type Message = Message;
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Server>, io: &mut Io<Server>) {
        match event {
            Event::Request { id, .. } if io.id() != NodeId(1) => io.refused(id),
            Event::Request { id, op: kv::Get(key) } => io.ok(id, self.map.get(&key).copied()),
            Event::Request { id, op: kv::Put(key, value) } => {
                let number = self.store(Some(id), key, value);
                io.record_fact(custom_fact("took", number));
                if self.answers_early {
                    self.answer(number, io);
                }
            }
            Event::Message { body: Message::Copy { number, key, value }, from } => {
                if number == self.writes.len() as u64 + 1 {
                    self.store(None, key, value);
                    io.record_fact(custom_fact("stored", number));
                }
                if number <= self.writes.len() as u64 {
                    io.send(from, Message::Stored { number });
                }
            }
            Event::Message { body: Message::Stored { number }, .. } => self.answer(number, io),
            _ => {}
        }
        if io.id() == NodeId(1) {
            self.copy(io);
        }
    }

    fn view(&self) {}
}

fn cluster(answers_early: bool) -> Check<Server> {
    check(move |io: &mut Io<Server>| {
        io.every(RETRY_INTERVAL, ());
        Server { answers_early, ..Server::default() }
    })
    .named("mirror")
    .nodes(2)
    .survives(Nemesis::new().partitions().loss().delays().doubles())
    .linearizable()
}

#[test]
fn answered_writes_are_stored_in_every_state_of_the_model() {
    let found = explore(Mirror { most: 3 }).run(&mut |_| {});
    assert_eq!(found.findings[0].1, PropertyResult::Holds);
    assert!(matches!(found.findings[1].1, PropertyResult::Reached(_)));
    assert_eq!((found.progress.distinct, found.progress.generated), (20, 31));
}

#[test]
fn the_server_takes_only_steps_of_the_model() {
    cluster(false).refines(CustomModel(Mirror { most: u64::MAX })).cases(1_000).run();
}

#[test]
fn the_model_refuses_an_early_answer_that_no_client_notices() {
    let hunt = |mut check: Check<Server>| {
        check.settings().save = None;
        check.seed(1).cases(1_000).try_run(&mut |_| {}).expect("it can be checked")
    };
    assert_eq!(hunt(cluster(true)).verdict, CheckVerdict::Pass);
    let found = hunt(cluster(true).refines(CustomModel(Mirror { most: u64::MAX })));
    println!("{}", found.report);
    assert_eq!(found.property.as_deref(), Some("refines(mirror)"));
    assert_eq!(found.clause.as_deref(), Some("only what is stored is answered"));
}
