//! The examples for proptest in check-your-own-system.md, and tests that they find their bugs.

use schism::check::CheckReport;

// ANCHOR: strategy
use proptest::prelude::*;
use schism::values::{Json, Response, Sampled};
use schism::{Event, Io, Nemesis, Node, Spec, check, seed::Draws};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Op {
    Push(u64),
    Pop,
    Peek,
}

fn operations() -> impl Strategy<Value = Op> {
    prop_oneof![(0..1000_u64).prop_map(Op::Push), Just(Op::Pop), Just(Op::Peek)]
}

struct Queue;

impl Spec for Queue {
    type Op = Sampled<Json<Op>>;
    type Ret = Response<Option<u64>>;
    type State = VecDeque<u64>;

    fn init() -> VecDeque<u64> {
        VecDeque::new()
    }

    fn apply(queue: &mut VecDeque<u64>, op: &Self::Op) -> Self::Ret {
        Response(match *op.as_inner() {
            Op::Push(value) => {
                queue.push_back(value);
                None
            }
            Op::Pop => queue.pop_front(),
            Op::Peek => queue.front().copied(),
        })
    }

    fn generate(draws: &mut Draws, _: u64) -> Self::Op {
        Sampled::draw(|| operations().prop_map(Json::new), draws)
    }

    fn simplify(op: &Self::Op) -> Vec<Self::Op> {
        op.simplify()
    }

    fn is_read(op: &Self::Op) -> bool {
        matches!(op.as_inner(), Op::Peek)
    }

    fn probe(unique: u64) -> Self::Op {
        Json::new(Op::Push(unique % 100)).into()
    }

    fn read_back(_: &Self::Op) -> Option<Self::Op> {
        Some(Json::new(Op::Peek).into())
    }
}
// ANCHOR_END: strategy

/// Drops the values from 500 on.
struct LossyQueue(VecDeque<u64>);

impl Node for LossyQueue {
    type Spec = Queue;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } if matches!(op.as_inner(), Op::Push(500..)) => {
                io.ok(id, None);
            }
            Event::Request { id, op } => io.ok(id, Queue::apply(&mut self.0, &op)),
            _ => {}
        }
    }

    fn view(&self) {}
}

fn run<N: Node>(mut check: schism::Check<N>) -> CheckReport {
    check.settings().save = None;
    check.nodes(1).linearizable().seed(1).cases(100).try_run(&mut |_| {}).expect("it can run")
}

#[test]
fn a_value_shrinks_through_its_strategy() {
    let report = run(check(|_| LossyQueue(VecDeque::new()))).report;
    assert!(report.contains("n1  Push 500\n"), "{report}");
}

/// A model with preconditions, as a test of proptest-state-machine would have it.
struct Accounts;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Transition {
    Open(u32),
    Deposit(u32, u8),
    Balance(u32),
}

impl proptest_state_machine::ReferenceStateMachine for Accounts {
    type State = BTreeMap<u32, u64>;
    type Transition = Transition;

    fn init_state() -> BoxedStrategy<Self::State> {
        Just(BTreeMap::new()).boxed()
    }

    fn transitions(state: &Self::State) -> BoxedStrategy<Transition> {
        let open = any::<u32>().prop_map(Transition::Open);
        if state.is_empty() {
            return open.boxed();
        }
        let account = proptest::sample::select(Vec::from_iter(state.keys().copied()));
        let deposit = (account.clone(), 1..9_u8).prop_map(|(id, sum)| Transition::Deposit(id, sum));
        prop_oneof![open, deposit, account.prop_map(Transition::Balance)].boxed()
    }

    fn preconditions(state: &Self::State, transition: &Transition) -> bool {
        match transition {
            Transition::Open(id) => !state.contains_key(id),
            Transition::Deposit(id, _) | Transition::Balance(id) => state.contains_key(id),
        }
    }

    fn apply(mut state: Self::State, transition: &Transition) -> Self::State {
        match *transition {
            Transition::Open(id) => _ = state.insert(id, 0),
            Transition::Deposit(id, sum) => *state.entry(id).or_default() += u64::from(sum),
            Transition::Balance(_) => {}
        }
        state
    }
}

use std::collections::BTreeMap;

// ANCHOR: responses
use schism::check::state_machine::{Concurrent, Reply, Responses};

impl Responses for Accounts {
    type Response = Option<u64>;

    fn response(state: &Self::State, transition: &Transition) -> Option<u64> {
        if let Transition::Balance(id) = transition { Some(state[id]) } else { None }
    }

    fn is_read(transition: &Transition) -> bool {
        matches!(transition, Transition::Balance(_))
    }

    fn read_back(transition: &Transition) -> Option<Transition> {
        let (Transition::Open(id) | Transition::Deposit(id, _) | Transition::Balance(id)) =
            transition;
        Some(Transition::Balance(*id))
    }

    fn part(transition: &Transition) -> Option<u64> {
        let (Transition::Open(id) | Transition::Deposit(id, _) | Transition::Balance(id)) =
            transition;
        Some((*id).into())
    }
}

/// Keeps each account in a file.
struct Bank {
    syncs_deposits: bool,
}

impl Node for Bank {
    type Spec = Concurrent<Accounts>;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let Event::Request { id: request, op } = event else { return };
        let (Transition::Open(id) | Transition::Deposit(id, _) | Transition::Balance(id)) =
            *op.as_inner();
        let file = id.to_string();
        let balance =
            io.disk().get(&file).and_then(|it| it.try_into().ok()).map(u64::from_le_bytes);
        let new = match (op.as_inner(), balance) {
            (Transition::Open(_), None) => 0,
            (Transition::Deposit(_, sum), Some(balance)) => balance + u64::from(*sum),
            (Transition::Balance(_), Some(_)) => return io.ok(request, balance),
            _ => return io.ok(request, Reply::Rejected),
        };
        io.disk().put(&file, &new.to_le_bytes());
        if new == 0 || self.syncs_deposits {
            io.disk().sync(&file);
        }
        io.ok(request, None);
    }

    fn view(&self) {}
}
// ANCHOR_END: responses

#[test]
fn transitions_that_depend_on_the_state_run_under_faults() {
    let bank = |syncs_deposits| {
        run(check(move |_| Bank { syncs_deposits }).survives(Nemesis::new().power_loss())).report
    };
    let (correct, broken) = (bank(true), bank(false));
    assert!(correct.contains(": passed"), "{correct}");
    assert!(broken.contains(": FAILED") && broken.contains(",1]\n"), "{broken}");
}

#[test]
fn the_pages_show_the_code_that_runs() {
    let page = include_str!("../../check-your-own-system.md");
    for name in ["strategy", "responses"] {
        let (start, end) = (format!("// ANCHOR: {name}\n"), format!("// ANCHOR_END: {name}"));
        let rest = include_str!("strategies.rs").split(&start).nth(1).expect("it has the anchor");
        assert!(page.contains(rest.split(&end).next().expect("it has a part")), "{name}");
    }
    let adapter: String = include_str!("consensus.rs").split_whitespace().collect();
    for block in include_str!("../../../reference/facts.md").split("```rust\n").skip(1) {
        let code = block.split("```").next().expect("it has a part");
        assert!(adapter.contains(&code.split_whitespace().collect::<String>()), "{code}");
    }
}
