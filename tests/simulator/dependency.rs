//! Tests stand-ins for services with a frontend that passes requests on to its database.

use schism::check::{CheckVerdict, check};
use schism::dependency::{Call, WithDependency, dependency};
use schism::history::Outcome;
use schism::schedule::Schedule;
use schism::spec::kv::{Op, Put, PutGet};
use schism::time::Time;
use schism::trace::{End, Trace};
use schism::{Event, Io, Nemesis, Node, NodeId};
use schism_simulator::{Recording, execute};

/// Passes requests on, and waits for the answers.
struct Frontend {
    /// Acknowledges writes before the database does.
    is_hasty: bool,
}

impl Node for Frontend {
    type Spec = PutGet;
    type Message = Call<PutGet>;
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } => {
                if let (true, Put(..)) = (self.is_hasty, op) {
                    io.ok(id, None);
                }
                io.send(NodeId(1), Call::Request { key: id.into(), op });
            }
            Event::Message { body: Call::Answer { key, outcome }, .. } => io.answer(key, outcome),
            _ => {}
        }
    }

    fn view(&self) {}
}

type System = WithDependency<Frontend, PutGet>;

fn boot(is_hasty: bool) -> impl Fn(&mut Io<System>) -> System + Send + Sync {
    dependency(PutGet).named("database").of(move |_| Frontend { is_hasty })
}

fn run(claim: &str, steps: &str) -> Trace<System> {
    let text = format!("nodes 3  quiet  survives {claim}\n{steps}");
    let schedule: Schedule<Op> = text.parse().unwrap_or_else(|error| panic!("{error}"));
    execute(&schedule, &boot(false), Recording::default())
}

/// The outcomes of the clients' operations, each with its latency in milliseconds.
fn outcomes(trace: &Trace<System>) -> Vec<(String, u64)> {
    let clients = trace.history.operations.iter().filter(|operation| !operation.is_probe());
    let describe = |outcome: &Outcome<_>| match outcome {
        Outcome::Ok(ret) => format!("{ret}"),
        other => format!("{other:?}"),
    };
    let latency = |from: Time, until: Time| until.since(from).as_millis() as u64;
    clients.map(|o| (describe(&o.outcome), latency(o.invoked.time, o.completed.time))).collect()
}

#[test]
fn each_fault_of_a_dependency_has_its_effect_until_it_ends() {
    for (fault, write, read) in [
        ("refuse 0 for 400ms", ("nothing", 12), ("7", 12)),
        ("down for 400ms", ("Unknown", 1_000), ("Unknown", 1_000)),
        ("refuse for 400ms", ("Refused", 12), ("Refused", 12)),
        // The read overtakes a slow write, but not one whose answer is late.
        ("slow 100 for 20ms", ("nothing", 112), ("nothing", 12)),
        ("late 100 for 20ms", ("nothing", 112), ("7", 12)),
        ("twice for 400ms", ("nothing", 12), ("7", 12)),
        ("stale for 400ms", ("nothing", 12), ("nothing", 12)),
    ] {
        let steps = format!(
            "@0ms disturb database {fault}
             @1ms c0 -> n2 put k1 7
             @51ms c1 -> n3 get k1
             @2s c0 -> n3 put k2 8
             @+50ms c1 -> n2 get k2"
        );
        let trace = run("disturbances", &steps);
        let expected = [write, read, ("nothing", 12), ("8", 12)];
        let expected = expected.map(|(text, ms)| (text.to_owned(), ms));
        assert_eq!(outcomes(&trace), expected, "{fault}");
        assert!(matches!(trace.end, End::Settled { .. }), "{fault}: {:?}", trace.end);
    }
}

#[test]
fn a_dependency_keeps_its_writes_and_its_faults_end_before_the_last_check() {
    let trace = run(
        "crashes disturb:down:1..1:lasting",
        "@0ms c0 -> n2 put k1 7
         @50ms crash database
         @60ms restart n1
         @70ms c0 -> n2 get k1
         @100ms disturb database down 1",
    );
    assert_eq!(outcomes(&trace)[1].0, "7");
    assert!(matches!(trace.end, End::Settled { .. }), "{:?}", trace.end);
}

#[test]
fn a_write_that_a_power_loss_tore_damages_no_later_one() {
    for kept in [10, 50, 90, 99] {
        let steps = format!(
            "@0ms power-loss database before its next sync keeping {kept}%
             @0ms c0 -> n2 put k1 12345
             @50ms restart n1
             @60ms c1 -> n2 put k2 8
             @100ms crash database
             @110ms restart n1
             @120ms c1 -> n2 get k2
             @120ms c2 -> n2 get k1"
        );
        let results = outcomes(&run("crashes power-loss", &steps));
        let [torn, _, later, read] = &results[..] else { panic!("{results:?}") };
        assert_eq!((torn.0.as_str(), later.0.as_str()), ("Unknown", "8"), "{kept}: {results:?}");
        assert!(["nothing", "12345"].contains(&read.0.as_str()), "{kept}: {results:?}");
    }
}

#[test]
fn clients_ask_the_application_and_a_claim_can_name_the_dependency() {
    let trace = run(
        "crashes of database",
        "@0ms c0 -> database put k1 7
         @10ms crash n2
         @20ms crash n1",
    );
    assert_eq!(trace.history.operations[0].node, Some(NodeId(2)));
    assert_eq!(
        trace.steps[1].note.as_deref(),
        Some("the fault model names crashes only of database")
    );
    assert!(trace.steps[2].took_effect);
}

#[test]
fn a_failure_keeps_the_dependency_and_a_node_that_uses_it() {
    let claim = Nemesis::new().dependency_faults();
    let hunt = |is_hasty| {
        let mut check = check(boot(is_hasty)).survives(claim.clone()).linearizable();
        check.settings().save = None;
        check.settings().replay = None;
        check
            .nodes(2..=3)
            .cases(300)
            .seed(1)
            .named("frontend")
            .try_run(&mut |_| {})
            .expect("it can run")
    };
    let patient = hunt(false);
    assert_eq!(patient.verdict, CheckVerdict::Pass, "{}", patient.report);
    let hasty = hunt(true);
    let small = hasty.counterexample.expect("a write is lost while the database is down");
    assert_eq!((small.nodes, small.steps), (2, 2), "{}", hasty.report);
}
