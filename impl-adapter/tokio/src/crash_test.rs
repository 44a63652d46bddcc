//! Runs a `StateMachineTest` on the simulated kernel, and compares the store with the model after each restart.

use crate::failures::{self, catch_quietly};
use crate::journal::{BadRecovery, Journal, Progress};
use crate::program::{Command, Notice, decode};
use crate::{Service, Setup};
use proptest_state_machine::{ReferenceStateMachine, StateMachineTest};
use schism::check::state_machine::transitions::{Operation, Transitions, digest_of_state};
use schism::history::Outcome;
use schism::seed::{Draws, Seed};
use schism::spec::{MakeSequence, Spec};
use schism::values::Json;
use schism::verdict::Verdict;
use schism::{Check, Nemesis, Property, RequestId};
use schism_history::internal::durability;
use schism_linux_kernel::{Machine, Output, guest};
use schism_linux_types::FOLDER;
use schism_recording::observation::Observation;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::error::Error;
use std::fmt;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

/// The number of older states with which a recovered store is compared, to see whether the test can tell them apart.
const RIVALS_MAX: usize = 32;
/// The number of characters of a panic's message that a report quotes.
const QUOTE_MAX: usize = 400;

type State<T> = <<T as StateMachineTest>::Reference as ReferenceStateMachine>::State;
type Transition<T> = <<T as StateMachineTest>::Reference as ReferenceStateMachine>::Transition;

/// The result of [`CrashTest::open`]. `?` converts any error.
pub type OpenResult<T> = Result<<T as StateMachineTest>::SystemUnderTest, Box<dyn Error>>;

/// Makes a test of `proptest-state-machine` a test of crashes, power losses and disk errors. The store keeps its real
/// files, memory maps and threads. `schism docs crash-test-a-storage-crate` prints an example.
///
/// Schism calls the test's own `apply` and `check_invariants` for each transition. They must panic if the store returns
/// an error; after an injected disk error, that counts as a crash. A failed `assert_eq!` in `check_invariants`
/// still fails the test, unless it shows an `Err`. A panic there with only a message of your own makes the case unknown.
///
/// After each crash, Schism opens the store again. It must then hold the state after some prefix of the transitions,
/// which includes all up to the last flush.
///
/// When all faults of a case have ended, Schism applies one more transition, and then calls the test's `teardown`.
///
/// The transitions must implement serde's `Serialize` and `Deserialize`, so that regression files can hold them.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not say how to open its store after a crash",
    label = "implement `schism_tokio::CrashTest` for the `StateMachineTest`"
)]
pub trait CrashTest:
    StateMachineTest<
        Reference: ReferenceStateMachine<
            State: Send + Sync,
            Transition: Serialize + DeserializeOwned + Send + Sync,
        > + 'static,
    > + Sized
    + 'static
{
    /// Opens the store in a directory, or creates it there. It replaces `init_test`, and runs again after each crash.
    ///
    /// `initial` is the value of `init_state` that the case has drawn. It may hold settings, but no data.
    fn open(directory: &Path, initial: &State<Self>) -> OpenResult<Self>;

    /// Panics unless the store holds exactly the data of this state. After a crash, Schism calls it with one state
    /// after the other, so it must not change the store. If `check_invariants` compares all data, call that.
    fn assert_holds(store: &Self::SystemUnderTest, state: &State<Self>);

    /// Whether a transition makes itself and all earlier ones durable. Return `true` for all writes if the store syncs
    /// each of them.
    fn is_flush(transition: &Transition<Self>) -> bool;

    /// Creates a check of one node that suffers crashes, power losses and disk errors. Each case has this number of
    /// transitions, like the range in `prop_state_machine!`. [`Check::survives`] chooses other faults.
    fn crash_test(transitions: RangeInclusive<u32>) -> Check<Service<TransitionsOf<Self>>> {
        let setup = Setup { is_crash_test: true, ..Setup::new() };
        let check = setup.check_program(|boot| Machine::start(boot, run::<Self>));
        let faults = Nemesis::new().crashes().power_loss().disk_errors();
        let evidence = Durability::<Self>(Self::is_flush);
        check.nodes(1).clients(1).operations(transitions).survives(faults).property(evidence)
    }
}

/// Says which runs have tested durability. The node itself compares the store with the model, and reports any failure.
struct Durability<T: CrashTest>(fn(&Transition<T>) -> bool);

impl<T: CrashTest> Property<Service<TransitionsOf<T>>> for Durability<T> {
    fn name(&self) -> &str {
        durability::PROPERTY
    }

    fn judge(&self, _: &Observation<'_, Service<TransitionsOf<T>>>) -> Verdict {
        Verdict::Pass
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn has_evidence(&self, run: &Observation<'_, Service<TransitionsOf<T>>>) -> bool {
        let operations = run.history.operations.iter();
        let mut applied = operations.filter(|it| it.outcome == Outcome::Ok(Completion::Applied));
        let flush = applied.find(|it| (self.0)(it.op.as_inner()));
        let crash = run.life_changes().iter().rfind(|it| it.down.is_some());
        flush.zip(crash).is_some_and(|(flush, crash)| flush.completed < crash.at)
    }
}

/// The [`Spec`] of a [`CrashTest`]. The test compares the store with its model, so it needs no further property.
#[derive(Debug)]
pub struct TransitionsOf<T>(PhantomData<fn() -> T>);

/// The response to a transition of a [`CrashTest`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Completion {
    /// The test has applied it, and its assertions held.
    Applied,
    /// Its precondition was false, because a crash or the shrinker has removed an earlier transition. Or it
    /// came after `teardown`.
    Skipped,
}

impl fmt::Display for Completion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Completion::Applied { "ok" } else { "skipped" })
    }
}

impl<T: CrashTest> Spec for TransitionsOf<T> {
    type Op = Operation<T::Reference>;
    type Ret = Completion;
    type State = ();

    const HAS_MODEL: bool = false;
    const MAKE_SEQUENCE: Option<MakeSequence<Self::Op>> = Some(|operations, seed| {
        Transitions::<T::Reference>::make_sequence(operations, seed, false);
    });

    fn init() {}

    fn apply((): &mut (), _: &Self::Op) -> Completion {
        Completion::Applied
    }

    fn is_read(_: &Self::Op) -> bool {
        false
    }

    fn generate(draws: &mut Draws, _: u64) -> Self::Op {
        Transitions::<T::Reference>::generate(draws)
    }

    fn probe(_: u64) -> Self::Op {
        Transitions::<T::Reference>::probe(|_| false)
    }

    fn read_back(_: &Self::Op) -> Option<Self::Op> {
        None
    }

    fn simplify(op: &Self::Op) -> Vec<Self::Op> {
        op.simplify()
    }

    fn describe_initial_state(seed: Seed) -> Option<String> {
        Some(format!("{:?}", Transitions::<T::Reference>::initial_state(seed)))
    }
}

/// One incarnation of the node.
fn run<T: CrashTest>() {
    failures::begin_reports();
    let (seed, is_first, journal): (u64, bool, Journal) = decode(&guest::receive());
    if journal.has_ended {
        skip_all_requests();
    }
    let initial = Transitions::<T::Reference>::initial_state(Seed(seed));
    // The first request opens the store, so that the faults of earlier steps can hit its creation and its recovery.
    let first = guest::receive();
    let mut store = T::open(Path::new(FOLDER), &initial)
        .unwrap_or_else(|error| fail(BadRecovery::CannotOpen, error.to_string()));
    if is_first && let Err(message) = catch_quietly(|| T::assert_holds(&store, &initial)) {
        let reason = format!("has a new store without the initial state: {message}");
        guest::emit(&Output::Unsupported(reason));
    }
    let mut state = recover::<T>(&store, initial, &journal);
    failures::compare(|| T::check_invariants(&store, &state));
    for message in std::iter::once(first).chain(std::iter::repeat_with(guest::receive)) {
        let Some((id, text, is_last)) = decode_request(&message) else { continue };
        let transition = parse::<T>(&text);
        let mut completion = Completion::Skipped;
        if T::Reference::preconditions(&state, &transition) {
            let is_flush = T::is_flush(&transition);
            Notice::Progress(Progress::Began(text)).send();
            state = T::Reference::apply(state, &transition);
            store = T::apply(store, &state, transition);
            if is_flush {
                report_completed(Progress::Flushed);
            }
            failures::compare(|| T::check_invariants(&store, &state));
            completion = Completion::Applied;
        }
        if is_last {
            // `teardown` may remove the files, so no later incarnation can be compared with the model.
            Notice::Progress(Progress::Ended).send();
            failures::compare(|| T::teardown(store, state));
            answer(id, completion);
            skip_all_requests();
        }
        answer(id, completion);
    }
}

/// The id and the text of a request, and whether it ends the case.
fn decode_request(message: &[u8]) -> Option<(RequestId, String, bool)> {
    match decode(message) {
        Command::Request(id, text) => Some((id, text, false)),
        Command::LastRequest(id, text) => Some((id, text, true)),
        Command::Disturb(..) => None,
    }
}

fn answer(id: RequestId, completion: Completion) {
    let outcome = serde_json::to_string(&Outcome::Ok(completion)).expect("it is plain data");
    Notice::Answer(id, outcome).send();
}

fn skip_all_requests() -> ! {
    loop {
        if let Some((id, ..)) = decode_request(&guest::receive()) {
            answer(id, Completion::Skipped);
        }
    }
}

fn parse<T: CrashTest>(text: &str) -> Transition<T> {
    let json: Json<Transition<T>> = text.parse().expect("the same executable has printed it");
    json.as_inner().clone()
}

/// Reports progress that depends on the files. The simulator applies the changes of an event only after the program has
/// handled it, and a crash can drop some of them. So the report waits for the next event.
#[expect(clippy::disallowed_methods, reason = "the kernel simulates it")]
fn report_completed(progress: Progress) {
    std::thread::sleep(Duration::from_micros(100));
    Notice::Progress(progress).send();
}

fn fail(reason: BadRecovery, explanation: String) -> ! {
    Notice::BadRecovery(reason, explanation).send();
    loop {
        drop(guest::receive());
    }
}

/// Finds the newest state that the store holds, among those that a crash may leave.
fn recover<T: CrashTest>(
    store: &T::SystemUnderTest,
    initial: State<T>,
    journal: &Journal,
) -> State<T> {
    let mut states = vec![initial];
    for text in &journal.transitions {
        states.push(T::Reference::apply(states[states.len() - 1].clone(), &parse::<T>(text)));
    }
    let compare = |count: usize| catch_quietly(|| T::assert_holds(store, &states[count]));
    let Some(kept) = (0..states.len()).rfind(|count| compare(*count).is_ok()) else {
        let message = compare(journal.durable).err().unwrap_or_default();
        let message = schism_core::quote::shorten(&message, QUOTE_MAX);
        let (durable, all) = (journal.durable, journal.transitions.len());
        let explanation = format!(
            "after the restart, the store holds the state after no prefix of the transitions ({all} begun, {durable} \
             flushed). For the flushed state, `assert_holds` says: {message}"
        );
        fail(BadRecovery::NoPrefix, explanation)
    };
    if kept < journal.durable {
        let explanation = format!(
            "after the restart, the store holds the state before `{}`, although `{}` had made that durable.",
            journal.transitions[kept],
            journal.transitions[journal.durable - 1]
        );
        fail(BadRecovery::LostFlushedWrite, explanation);
    }
    let digest = digest_of_state(&states[kept]);
    let rivals = (journal.durable..kept).rev().filter(|it| digest_of_state(&states[*it]) != digest);
    let is_ambiguous = rivals.take(RIVALS_MAX).any(|count| compare(count).is_ok());
    if let Some(lost) = journal.transitions.get(kept) {
        let line = format!(
            "INFO the store has lost the transitions from `{lost}` on, which no flush had covered"
        );
        guest::emit(&Output::Log(line));
    }
    report_completed(Progress::Recovered { kept, is_ambiguous });
    states.swap_remove(kept)
}
