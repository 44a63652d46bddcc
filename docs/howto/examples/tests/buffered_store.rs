//! A model of proptest-state-machine as the specification of a store that buffers its writes.

use proptest::prelude::*;
use proptest_state_machine::ReferenceStateMachine;
use schism::check::state_machine::{Concurrent, Responses};
use schism::saved_failure::SavedFailure;
use schism::{Check, Event, Io, Nemesis, Node, check};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Transition {
    Add(u16),
    Flush,
    Sum,
}

/// The state is a sum, which starts at a drawn value.
struct Model<const DRAWS: bool>;

impl<const DRAWS: bool> ReferenceStateMachine for Model<DRAWS> {
    type State = u64;
    type Transition = Transition;

    fn init_state() -> BoxedStrategy<u64> {
        (1..=4_u64).boxed()
    }

    fn transitions(_: &u64) -> BoxedStrategy<Transition> {
        let add = (1..1000_u16).prop_map(Transition::Add);
        prop_oneof![4 => add, 1 => Just(Transition::Flush), 1 => Just(Transition::Sum)].boxed()
    }

    fn apply(sum: u64, transition: &Transition) -> u64 {
        if let Transition::Add(value) = transition { sum + u64::from(*value) } else { sum }
    }
}

impl<const DRAWS: bool> Responses for Model<DRAWS> {
    type Response = Option<u64>;
    const DRAWS_INITIAL_STATE: bool = DRAWS;

    fn response(sum: &u64, transition: &Transition) -> Option<u64> {
        matches!(transition, Transition::Sum).then_some(*sum)
    }

    fn is_read(transition: &Transition) -> bool {
        !matches!(transition, Transition::Add(_))
    }

    fn read_back(_: &Transition) -> Option<Transition> {
        Some(Transition::Sum)
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    NeverSyncs,
    DropsLargeValues,
    DropsAllButOnes,
    DropsAllIfStartedAt(u64),
}

struct Store {
    initial: u64,
    bug: Bug,
}

impl Node for Store {
    type Spec = Concurrent<Model<true>>;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let Event::Request { id, op } = event else { return };
        let stored = io.disk().get("sum").and_then(|it| it.try_into().ok());
        let sum = stored.map_or(self.initial, u64::from_le_bytes);
        match (op.as_inner(), self.bug) {
            (Transition::Sum, _) => return io.ok(id, Some(sum)),
            (Transition::Flush, Bug::NeverSyncs)
            | (Transition::Add(500..), Bug::DropsLargeValues)
            | (Transition::Add(2..), Bug::DropsAllButOnes) => {}
            (Transition::Flush, _) => io.disk().sync("sum"),
            (_, Bug::DropsAllIfStartedAt(initial)) if initial == self.initial => {}
            (Transition::Add(value), _) => {
                io.disk().put("sum", &(sum + u64::from(*value)).to_le_bytes());
            }
        }
        io.ok(id, None);
    }

    fn view(&self) {}
}

fn store(bug: Bug) -> Check<Store> {
    check(move |io| Store { initial: Concurrent::<Model<true>>::initial_state_of(io), bug })
        .nodes(1)
        .seed(1)
        .cases(200)
}

fn report(mut check: Check<Store>) -> String {
    check.settings().save = None;
    let report = check.try_run(&mut |_| {}).expect("it can run").report;
    Vec::from_iter(report.split_whitespace()).join(" ")
}

fn with_power_loss(bug: Bug) -> Check<Store> {
    store(bug).survives(Nemesis::new().power_loss())
}

#[test]
fn a_store_may_lose_only_what_it_has_not_flushed() {
    let durable = |bug| {
        report(
            with_power_loss(bug)
                .durable_after_flush(|op| matches!(op.as_inner(), Transition::Flush)),
        )
    };
    let (correct, broken) = (durable(Bug::None), durable(Bug::NeverSyncs));
    assert!(correct.contains(": passed") && correct.contains("the longest case had"), "{correct}");
    assert!(broken.contains("FAILED, lost flushed write"), "{broken}");
}

#[test]
fn there_is_no_pass_without_a_flush() {
    let report = report(with_power_loss(Bug::NeverSyncs).cases(20).durable_after_flush(|_| false));
    assert!(
        report.contains("INCONCLUSIVE") && report.contains("after a successful flush"),
        "{report}"
    );
}

#[test]
fn a_failing_value_stays_in_the_steps_and_shrinks() {
    let report = report(store(Bug::DropsLargeValues).linearizable());
    assert!(report.contains("n1 Add 500 "), "{report}");
}

#[test]
fn cases_draw_each_initial_state() {
    for initial in 1..=4 {
        let report = report(store(Bug::DropsAllIfStartedAt(initial)).linearizable());
        assert!(
            report.contains("FAILED") && report.contains(&format!("initially {initial} ")),
            "{report}"
        );
    }
}

#[test]
fn a_model_that_does_not_draw_them_leaves_other_states_untested() {
    use schism::Spec;
    assert_eq!(Concurrent::<Model<true>>::untested_states(), None);
    assert!(
        Concurrent::<Model<false>>::untested_states()
            .is_some_and(|it| it.contains("initial state"))
    );
}

#[test]
fn a_saved_failure_keeps_the_probe_of_its_release() {
    let fails = |format| {
        let text = format!("# format {format}\nnodes 1");
        let check = store(Bug::DropsAllButOnes).linearizable();
        let report = check.replay(&SavedFailure::parse(&text), None, "a test").expect("it parses");
        report.report.contains("FAILED")
    };
    assert_eq!([8, 9].map(fails), [true, false]);
}
