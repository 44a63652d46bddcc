//! The program in the process of a node: the service, its client, and their messages to and from the test.

use crate::failures::{self, NodePanic};
use crate::journal::{BadRecovery, Progress};
use crate::status::Change;
use crate::{Host, Main, host};
use schism::history::Outcome;
use schism::spec::Spec;
use schism::{NodeId, RequestId};
use schism_linux_kernel::{Output, guest};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::cell::Cell;
use std::fmt::Display;
use std::process::{ExitCode, Termination};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::{LocalSet, spawn_local};

/// Why a client has no answer. `?` turns any error into [`ClientError::Unknown`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClientError {
    /// The operation did not take effect and never will. Use it only if that is certain.
    Refused,
    /// The operation may have taken effect, or still may. Reports show the text.
    Unknown(String),
}

impl<E: Display> From<E> for ClientError {
    fn from(error: E) -> ClientError {
        ClientError::Unknown(format!("{error:#}"))
    }
}

/// The first message to a node.
#[derive(Serialize, Deserialize)]
pub(crate) struct Start {
    pub id: NodeId,
    pub nodes: u32,
    pub incarnation: u32,
    pub workers: usize,
}

/// A later message to a node.
#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    /// An operation in its text form.
    Request(RequestId, String),
    Disturb(String, u64),
    /// A request of the quiesce phase of a crash test, after which the test tears its store down.
    LastRequest(RequestId, String),
}

/// A message from a node.
#[derive(Serialize, Deserialize)]
pub(crate) enum Notice {
    /// The outcome is in JSON, which works with all attributes of serde.
    Answer(RequestId, String),
    Change(Change),
    MemberFact(String),
    GroupRole {
        group: String,
        role: String,
        term: u64,
    },
    GroupMembers(String, Vec<schism::NodeId>),
    KnowsDisturbance(String),
    Panicked(NodePanic),
    Progress(Progress),
    /// With its explanation.
    BadRecovery(BadRecovery, String),
}

impl Notice {
    pub(crate) fn send(&self) {
        guest::send(&encode(self));
    }
}

pub(crate) fn encode(message: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(message).expect("messages are plain data")
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    postcard::from_bytes(bytes).expect("both processes run the same executable")
}

pub(crate) fn run<S: Spec<Ret: Serialize>>(
    main: impl Main,
    client: impl AsyncFn(Host, S::Op) -> Result<S::Ret, ClientError> + Copy + Send + 'static,
) {
    failures::begin_reports();
    let start: Start = decode(&guest::receive());
    let host = Host::new(&start);
    spawn_spared(move || {
        let mut requests = None;
        loop {
            match decode(&guest::receive()) {
                Command::Disturb(name, argument) => host::disturb(&name, argument),
                Command::Request(id, op) | Command::LastRequest(id, op) => {
                    let requests = requests.get_or_insert_with(|| {
                        let (sender, receiver) = unbounded_channel();
                        spawn_spared(move || serve_requests::<S>(host, client, receiver));
                        sender
                    });
                    requests.send((id, op)).expect("the thread of the client never ends");
                }
            }
        }
    });
    let runtime = runtime(start.workers);
    let exit = runtime.block_on(main(host));
    failures::ignore_later_panics();
    let code = exit.report();
    drop(runtime);
    let status = (0..=u8::MAX).find(|status| ExitCode::from(*status) == code);
    std::process::exit(status.map_or(1, i32::from));
}

fn runtime(workers: usize) -> Runtime {
    let mut builder =
        if workers == 0 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    builder.worker_threads(workers.max(1)).enable_all().build().expect("cannot build a runtime")
}

thread_local! {
    static IS_IN_TEST: Cell<bool> = const { Cell::new(false) };
}

/// Whether the running thread belongs to the test.
pub(crate) fn is_in_test() -> bool {
    IS_IN_TEST.get()
}

/// Starts a thread that belongs to the test.
pub(crate) fn spawn_spared(code: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().spawn(|| {
        guest::spare_thread();
        IS_IN_TEST.set(true);
        code();
    });
    thread.expect("cannot start a thread");
}

fn serve_requests<S: Spec<Ret: Serialize>>(
    host: Host,
    client: impl AsyncFn(Host, S::Op) -> Result<S::Ret, ClientError> + Copy + 'static,
    mut requests: UnboundedReceiver<(RequestId, String)>,
) {
    let answer = move |id, text: String| async move {
        let op = text
            .parse()
            .map_err(|error| format!("cannot parse the operation `{text}`: {error}"))?;
        let outcome = match client(host.for_request(id), op).await {
            Ok(answer) => Outcome::Ok(answer),
            Err(ClientError::Refused) => Outcome::Refused,
            Err(ClientError::Unknown(error)) => {
                guest::emit(&Output::Log(format!("INFO client: `{text}` failed: {error}")));
                Outcome::Unknown
            }
        };
        serde_json::to_string(&outcome).map_err(|error| format!("cannot encode an answer: {error}"))
    };
    LocalSet::new().block_on(&runtime(0), async {
        while let Some((id, op)) = requests.recv().await {
            spawn_local(async move {
                match answer(id, op).await {
                    Ok(outcome) => Notice::Answer(id, outcome).send(),
                    Err(reason) => guest::emit(&Output::Unsupported(reason)),
                }
            });
        }
    });
}
