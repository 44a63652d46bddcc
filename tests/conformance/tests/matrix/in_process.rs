//! Connects the store as a `Node`, through a `Cluster`, and as a tokio service.

use super::{Mode, Outcome, Row, Way};
use schism::check::{Check, CheckVerdict, Cluster, RunVerdict};
use schism::fact::Entry;
use schism::fact::{Config, Quorums};
use schism::spec::{kv, workload};
use schism::warning::WarningLevel;
use schism::{Event, Fact, Io, Node, NodeId, RequestId, Spec};
use schism_conformance::replica::{
    Effect, Input, Message, NODES, Replica, Request, Response, Switch, TICK,
};
use schism_conformance::story::LogFact;
use schism_conformance::{client, server};
use schism_core::fault::Target;
use schism_core::schedule::{Action, When};
use schism_tokio::{ClientError, Host, Setup};
use serde::{Serialize, de::DeserializeOwned};
use std::time::Duration;

trait StoreSpec: Spec<Ret: Serialize + DeserializeOwned> {
    fn answer(op: &Self::Op, value: Option<i64>) -> Self::Ret;

    fn request(op: &Self::Op) -> Request {
        Request::parse(&op.to_string()).unwrap()
    }
}

impl StoreSpec for kv::PutGet {
    fn answer(op: &kv::Op, value: Option<i64>) -> kv::Answer {
        kv::Answer(value.filter(|_| Self::is_read(op)).map(i64::cast_unsigned))
    }
}

impl StoreSpec for workload::Counter {
    fn answer(op: &workload::Op, value: Option<i64>) -> workload::Ret {
        if Self::is_read(op) {
            workload::Ret::Value(value.or(Some(0)))
        } else {
            workload::Ret::Done
        }
    }
}

struct Store<S: Spec> {
    replica: Replica,
    requests: Vec<(RequestId, S::Op)>,
    /// The argument of the last `configure` that it has carried out.
    setting: u64,
}

impl<S: StoreSpec> Store<S> {
    fn boot(switches: &[Switch], io: &mut Io<Self>) -> Self {
        io.every(TICK, ());
        if switches.contains(&Switch::ReadsRealClock) {
            #[expect(clippy::disallowed_methods, reason = "this is the bug")]
            std::hint::black_box(std::time::Instant::now());
        }
        let replica = Replica::recover(io.id().0, switches.to_vec(), io.disk().read("data"));
        let mut store = Store { replica, requests: Vec::new(), setting: 0 };
        store.apply_effects(io);
        store
    }

    fn apply_effects(&mut self, io: &mut Io<Self>) {
        for effect in self.replica.effects.drain(..) {
            match effect {
                Effect::Append(text) => io.disk().append("data", text.as_bytes()),
                Effect::Sync => io.disk().sync("data"),
                Effect::Cut(count) => {
                    let length = io.disk().read("data").len() - count;
                    io.disk().truncate("data", length);
                    io.disk().sync_directory();
                }
                Effect::Send(to, message) => io.send(NodeId(to), message),
                Effect::Respond(id, Response::Value(value)) => {
                    let (request, op) = &self.requests[id];
                    io.ok(*request, S::answer(op, value));
                }
                Effect::Respond(id, _) => io.refused(self.requests[id].0),
                Effect::Elected(None, term) => io.record_fact(Fact::Elected { term }),
                Effect::Elected(Some(group), term) => {
                    io.group(group).record_fact(Fact::Elected { term });
                }
                Effect::Report(fact) => io.record_fact(to_fact(fact)),
                Effect::Crash => panic!("the replica crashes"),
            }
        }
    }
}

fn to_fact(fact: LogFact) -> Fact {
    match fact {
        LogFact::Start => Fact::Booted { applied: 0, log_last: 0 },
        LogFact::Vote(term, node) => Fact::Term { term, vote: Some(NodeId(node)) },
        LogFact::Lead(term) => Fact::Elected { term },
        LogFact::Append(index, term) => {
            Fact::Appended { index, entry: Entry { term, digest: 0, request: None } }
        }
        LogFact::Commit(index) => Fact::Committed { index },
        LogFact::Match(node, index) => Fact::Matched { follower: NodeId(node), index },
        LogFact::Change(index) => Fact::ChangeProposed { index },
        LogFact::Declare(name) => Fact::Protocol(name.parse().unwrap()),
        LogFact::Promise(epoch) => Fact::Promised { epoch },
        LogFact::Accept(slot, epoch, value) => Fact::Accepted { slot, epoch, value },
        LogFact::Sizes(elect, commit) => {
            Fact::Quorums(Quorums { voters: (1..=3).map(NodeId).collect(), elect, commit })
        }
        LogFact::InSync(index, last) => {
            let config = Config { voters: (1..=last).map(NodeId).collect(), ..Config::default() };
            Fact::Configured { index, config }
        }
        LogFact::Own(token) => Fact::Owns { token: Some(token), until: None },
    }
}

impl<S: StoreSpec> Node for Store<S> {
    type Spec = S;
    type Message = Message;
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } => {
                self.replica.handle(Input::Request(self.requests.len(), S::request(&op)));
                self.requests.push((id, op));
            }
            Event::Message { from, body } => self.replica.handle(Input::Message(from.0, body)),
            Event::Timer(()) => self.replica.handle(Input::Tick),
            Event::Stop => self.replica.handle(Input::Stop),
            _ => {}
        }
        self.apply_effects(io);
    }

    fn view(&self) {}

    fn disturb(&mut self, name: &str, argument: u64, _: &mut Io<Self>) -> bool {
        if name == "configure" && !self.replica.has(Switch::IgnoresAdministrator) {
            self.setting = argument;
        }
        name == "configure"
    }

    fn has_carried_out(&self, name: &str, argument: u64) -> Option<bool> {
        (name == "configure").then_some(self.setting == argument)
    }

    fn answers_reads_as_follower(&self) -> bool {
        !self.replica.has(Switch::Redirects)
    }
}

async fn serve(host: Host) -> std::io::Result<()> {
    let addresses = host.nodes().into_iter().map(|node| host.address_of(node));
    let members = Vec::from_iter(addresses.map(|it| format!("{it}:7000/{it}:7001")));
    let (clients, peers) = members[host.id().index()].split_once('/').unwrap();
    server::serve(host.id().0, clients, peers, &members.join(",")).await
}

async fn request<S: StoreSpec>(host: Host, op: S::Op) -> Result<S::Ret, ClientError> {
    match client::send(&format!("{}:7000", host.address()), S::request(&op)).await {
        Some(Response::Value(value)) => Ok(S::answer(&op, value)),
        Some(_) => Err(ClientError::Refused),
        None => Err("no response".into()),
    }
}

pub(crate) fn run(row: &Row, way: Way, mode: Mode) -> Outcome {
    if row.has_counters() {
        run_with::<workload::Counter>(row, way, mode)
    } else {
        run_with::<kv::PutGet>(row, way, mode)
    }
}

fn run_with<S: StoreSpec>(row: &Row, way: Way, mode: Mode) -> Outcome {
    if way == Way::Tokio {
        let setup = Setup::new().workers(0).env("SWITCHES", row.switches_as_json());
        let setup = setup.fatal_log("checksum mismatch");
        // Otherwise each panic of a service is a failure.
        let row = &Row { survives: format!("task-panics {}", row.survives).leak(), ..*row };
        return run_check(configure(setup.check::<S>(serve, request::<S>), row), row, mode);
    }
    let switches = row.switches;
    let check = configure(schism::check(move |io| Store::<S>::boot(switches, io)), row);
    if way == Way::Cluster { run_by_hand(check, row) } else { run_check(check, row, mode) }
}

fn configure<N: Node>(check: Check<N>, row: &Row) -> Check<N> {
    let mut check = check.nodes(NODES).survives(row.survives.parse().unwrap());
    if let Some(claim) = row.available {
        check = check.availability(claim.parse().unwrap());
    }
    if let Some(kind) = row.denies {
        check = check.warning(kind, WarningLevel::Deny);
    }
    match row.promise {
        "linearizable" => check.linearizable(),
        "keeps-writes" => check.keeps_writes(),
        "durable-after-flush" => {
            check.durable_after_flush(|op| op.to_string().starts_with("put k3 "))
        }
        _ => check.eventually_consistent(),
    }
}

fn run_check<N: Node>(mut check: Check<N>, row: &Row, mode: Mode) -> Outcome {
    match mode {
        Mode::Replay => check.settings().replay = Some(row.schedule(NODES as usize, str::to_owned)),
        Mode::Search(cases) => check = check.cases(cases).seed(1),
    }
    let settings = check.settings();
    (settings.save, settings.corpus, settings.invocation.page) = (None, None, None);
    settings.shrink_time_max = Some(Duration::from_millis(1));
    match check.try_run(&mut |_| {}) {
        Ok(result) => Outcome { verdict: Some(result.verdict), report: result.report },
        Err(error) => Outcome { verdict: None, report: error.to_string() },
    }
}

fn run_by_hand<N: Node>(check: Check<N>, row: &Row) -> Outcome {
    let schedule = check.subject.parse(&row.schedule(NODES as usize, str::to_owned)).unwrap();
    let mut cluster = Cluster::from_check(check.timing(schedule.timing), NODES);
    for step in schedule.steps {
        let When::After(delay) = step.when else { panic!("rows have relative times") };
        cluster.advance(delay);
        match step.action {
            Action::Request { client, to: Target::Node(node), op } => {
                cluster.request(client.0, node, op);
            }
            Action::Fault(fault) => cluster.inject(fault),
            other => panic!("rows have no step like {other:?}"),
        }
    }
    let judged = cluster.judge().unwrap();
    let warnings: String =
        cluster.warnings().iter().map(|it| format!(" warning {}: ", it.kind.word())).collect();
    let verdict = match judged {
        RunVerdict::Held => CheckVerdict::Pass,
        RunVerdict::Broken(_) => CheckVerdict::Fail,
        RunVerdict::Unknown(_) => CheckVerdict::Unknown,
    };
    Outcome { verdict: Some(verdict), report: format!("{judged:?}{warnings}") }
}
