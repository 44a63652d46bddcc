//! A correct store whose reads lag passes under each promise that allows lag, and one that loses a write does not.

use schism::check::{Check, CheckVerdict, check};
use schism::fact::{Config, NodeSet};
use schism::judge::consistency::ConsistencyModel;
use schism::spec::kv::PutGet;
use schism::spec::kv_delete::PutGetDelete;
use schism::spec::workload::{ListAppend, Set, Workload};
use schism::{ClientId, Event, Fact, Io, Nemesis, Node, NodeId, Spec, Time};
use schism_search::saved_failure::SavedFailure;
use schism_test_scale::cases;
use std::time::Duration;

const PRIMARY: NodeId = NodeId(1);

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// All reads lag.
    Lags,
    /// Only the checker's reads lag, so that the sessions of other clients are linearizable.
    KeepsSessions,
    /// Like `Lags`, but the first acknowledged write of a client is never shown.
    Loses,
    /// Like `Lags` with a lag of seconds, but no delete is ever shown.
    LosesDeletes,
}

#[derive(Clone, Debug)]
enum Timer {
    Gossip,
    /// The last node stops being a voter, so it gets no further final reads.
    Leave,
}

/// A primary that sends its log to the others. Each node shows a write after a lag, which the seed of the run decides.
struct Lagging<S: Spec> {
    kind: Kind,
    log: Vec<(Time, S::Op)>,
    has_lost: bool,
    lag: Duration,
    serves_clients: bool,
}

impl<S: Spec> Lagging<S> {
    fn boot(kind: Kind, io: &mut Io<Self>) -> Self {
        if io.id() == PRIMARY {
            io.every(Duration::from_millis(200), Timer::Gossip);
            if io.peers().len() > 1 {
                io.after(Duration::from_millis(io.draw("leave") % 6_000), Timer::Leave);
            }
        }
        let lag = Duration::from_millis(1 << (io.draw("lag") % 12));
        let lag = if kind == Kind::LosesDeletes { Duration::from_secs(8) } else { lag };
        let serves_clients = io.id() == PRIMARY || io.draw("serves").is_multiple_of(2);
        Lagging { kind, log: Vec::new(), has_lost: false, lag, serves_clients }
    }

    /// The answer to an operation after the writes up to a time.
    fn answer(&self, op: &S::Op, is_shown: impl Fn(Time) -> bool) -> S::Ret {
        let mut parts = std::collections::BTreeMap::new();
        let mut apply = |op| S::apply(parts.entry(S::part(op)).or_insert_with(S::init), op);
        self.log.iter().filter(|(at, _)| is_shown(*at)).for_each(|(_, write)| _ = apply(write));
        apply(op)
    }
}

impl<S: Spec> Node for Lagging<S> {
    type Spec = S;
    type Message = Vec<(Time, S::Op)>;
    type Timer = Timer;
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } => {
                let is_probe = id.client == ClientId::PROBE;
                let may_lag = S::is_read(&op) && (is_probe || self.kind != Kind::KeepsSessions);
                if !self.serves_clients || !may_lag && io.id() != PRIMARY {
                    return io.refused(id);
                }
                let answer = self.answer(&op, |at| !may_lag || at + self.lag <= io.now());
                let times_out = io.draw(id).is_multiple_of(5);
                if !S::is_read(&op) {
                    let loses =
                        self.kind == Kind::Loses && !self.has_lost && !is_probe && !times_out;
                    self.has_lost |= loses;
                    let is_delete = op.to_string().starts_with("delete");
                    let loses = loses || (self.kind == Kind::LosesDeletes && is_delete);
                    self.log.extend((!loses).then_some((io.now(), op)));
                }
                if !times_out {
                    io.ok(id, answer);
                }
            }
            Event::Timer(Timer::Gossip) => {
                io.send_all(io.peers().into_iter().map(|peer| (peer, self.log.clone())));
            }
            Event::Timer(Timer::Leave) => {
                let config =
                    Config { voters: NodeSet((1 << io.peers().len()) - 1), ..Config::default() };
                io.record_fact(Fact::Configured { index: 1, config });
            }
            Event::Message { body, .. } if body.len() > self.log.len() => self.log = body,
            _ => {}
        }
    }

    fn view(&self) {}
}

fn store<S: Spec>(kind: Kind) -> Check<Lagging<S>> {
    check(move |io| Lagging::boot(kind, io))
}

/// The text of the failure, if a search finds one.
fn search<N: Node>(check: Check<N>) -> Option<String> {
    let check = check.nodes(1..=3).survives(Nemesis::new().pauses()).operations(1..=12);
    let mut check = check.cases(cases(600)).seed(1);
    check.settings().save = None;
    let found = check.try_run(&mut |_| {}).expect("a valid check");
    match found.verdict {
        CheckVerdict::Pass => None,
        _ => Some(found.report),
    }
}

#[track_caller]
fn assert_passes<N: Node>(check: Check<N>) {
    if let Some(report) = search(check) {
        panic!("{report}");
    }
}

#[test]
fn a_lagging_register_passes() {
    assert_passes(store::<PutGet>(Kind::Lags).keeps_writes());
    assert_passes(store::<PutGet>(Kind::Lags).eventually_consistent());
}

#[test]
fn lagging_final_reads_break_no_session_guarantee() {
    for name in ["sequential", "session", "read-your-writes", "monotonic-reads"] {
        let model: ConsistencyModel = name.parse().expect("a model");
        assert_passes(store::<PutGet>(Kind::KeepsSessions).consistent(model));
    }
}

#[test]
fn lagging_sets_and_lists_pass() {
    assert_passes(store::<Set>(Kind::Lags).eventual_invariants(Workload::Set));
    assert_passes(store::<Set>(Kind::Lags).eventually_consistent());
    assert_passes(store::<ListAppend>(Kind::Lags).keeps_writes());
}

#[test]
fn the_wait_does_not_hide_a_loss() {
    let report =
        search(store::<PutGet>(Kind::Loses).named("store").keeps_writes()).expect("a failure");
    assert!(report.contains("FAILED, lost acknowledged write"), "{report}");
}

#[test]
fn an_answer_from_before_a_put_does_not_pass_for_its_delete() {
    assert_passes(store::<PutGetDelete>(Kind::Lags).keeps_writes());
    let steps = "nodes 1 quiet\n@0ms c0 -> n1 put k1 1\n@+200ms c0 -> n1 delete k1\n";
    let fails = |kind| {
        let store = store::<PutGetDelete>(kind).keeps_writes();
        let verdicts = (0..20).map(|seed| {
            let schedule = steps.replace("quiet", &format!("seed {seed} quiet"));
            let saved = SavedFailure::parse(&schedule);
            store.replay(&saved, None, "test").expect("a valid schedule").verdict
        });
        verdicts.filter(|it| *it == CheckVerdict::Fail).count()
    };
    // A delete that times out may be lost.
    assert!(fails(Kind::Lags) == 0 && fails(Kind::LosesDeletes) >= 10);
}
