//! The messages between the simulator and the operator, which runs on a simulated machine. Nodes are named by
//! their numbers, and operations by their texts.

use crate::processes::action_state::ActionState;
use crate::processes::system::Source;
use crate::processes::workload::ClientRet;
use schism::history::Outcome;
use schism::spec::workload::Ret;
use schism::verdict::{Failure, Violation};
use schism::{Node, NodeId, Time};
use schism_linux_kernel::{Ending, JobId, Output, guest};
use schism_recording::behaviour::Topic;
use schism_recording::scrape::Scrape;
use schism_recording::trace::{ClientError, ClientErrorKind, DataDigest, End, Trace};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::time::Duration;
use std::{fmt, io};

pub(in crate::processes) fn encode(message: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(message).expect("messages are plain data")
}

pub(in crate::processes) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    postcard::from_bytes(bytes).expect("both processes run the same executable")
}

/// The first message to the operator. It says nothing of the steps, so that runs can share their start.
#[derive(Serialize, Deserialize)]
pub(in crate::processes) struct Start {
    pub source: Source,
    /// The folder from which relative paths count.
    pub directory: String,
    pub nodes: u32,
    pub client_timeout: Duration,
    pub settle: Duration,
    /// The number of the kernel's version.
    pub kernel: u8,
    /// The index of the backup with which the cluster begins, and the node at which it was taken.
    pub backup: Option<(usize, u32)>,
    /// The nodes that serve clients without faults. If it is `None`, the operator asks them and reports that.
    pub serving: Option<Vec<u32>>,
    /// Whether the steps begin before the cluster has formed.
    pub is_unformed: bool,
    /// Whether the setup leaves the first write to the steps.
    pub skips_write: bool,
    /// The nodes that are already known to leave their optional port closed.
    pub unused_ports: Vec<u32>,
}

/// A later message to the operator.
#[derive(Serialize, Deserialize)]
pub(in crate::processes) enum ToOperator {
    Order(Order),
    /// A command has ended; without a result if its machine went down.
    Ended(JobId, Option<Printed>),
    /// The answer to [`Notice::AsksJudge`].
    Judged {
        is_rejected: bool,
    },
    /// A step has replaced a server's reply to a client by an error. This message precedes that error.
    ReplyReplaced,
}

/// A message that the operator handles in order.
#[derive(Serialize, Deserialize)]
pub(in crate::processes) enum Order {
    /// The machine of a node waits for its program.
    Up {
        node: u32,
        life: u32,
        is_empty: bool,
        is_prepared: bool,
    },
    Down {
        node: u32,
        has_exited: bool,
    },
    Paused {
        node: u32,
        is_paused: bool,
    },
    Request {
        client: u32,
        node: u32,
        op: String,
    },
    BackUp {
        node: u32,
    },
    /// An action has been admitted. If it kills its node, that goes down next.
    Act {
        node: u32,
        name: String,
    },
    Undo {
        node: u32,
        name: String,
    },
    UndoAll,
    Follow(super::action_state::Instruction),
    /// The answer to [`Notice::Kill`]: the node's machine is down.
    Killed(u32),
    /// The next life of the node has this version.
    Version {
        node: u32,
        is_upgraded: bool,
    },
    /// Clients pad their values to this size.
    Pad(u32),
    /// The facts of a node have named another leader or term.
    Leadership {
        node: u32,
        leader: Option<u32>,
        term: u64,
    },
    /// Asks a node for its members.
    ListMembers(u32),
    /// A fault has taken effect, so another node may soon lead.
    Fault,
    Enter(Stage),
}

/// A part of a run after the cluster has formed.
#[derive(Serialize, Deserialize)]
pub(in crate::processes) enum Stage {
    Steps {
        tries_digest: bool,
        samples_metrics: bool,
    },
    Quiesce {
        idle: Option<Duration>,
        compares_data: bool,
    },
    /// The reads that show what a backup has restored.
    Read(Vec<String>),
    /// The part of `Quiesce` before its first request.
    Recover,
}

/// The result of a command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::processes) struct Printed {
    pub ending: Ending,
    pub output: Vec<u8>,
    pub errors: Vec<u8>,
}

/// Something that the operator wants from the machine of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::processes) enum Request {
    Run {
        job: JobId,
        words: Vec<String>,
        place: Place,
        transfer: Option<Transfer>,
    },
    Cancel(JobId),
    /// Fills the empty folder with the result of this command, which runs only once.
    CopyPrepared(Vec<String>),
    Launch {
        program: Vec<String>,
        sidecar: Option<Vec<String>>,
    },
    /// The program has accepted a connection at this port.
    Listens(u16),
    SyncFiles,
}

/// Where on the machine of a node a command runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::processes) enum Place {
    /// Beside the node's program, and so in its container if it has one.
    Node,
    /// Outside of any container, because it needs the usual tools.
    Machine,
    /// It is the job of this role, and has its container.
    Job { role: String, is_upgraded: bool },
}

/// A backup that passes through the standard streams of a command, as an archive.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::processes) enum Transfer {
    /// The output is the backup with this index.
    Export(usize),
    /// The input is the backup with which the cluster begins.
    Import,
}

/// Why the operator has given up.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::processes) struct OperatorError {
    pub text: String,
    /// Whether the nodes kept refusing a request of the set-up.
    pub is_refusal: bool,
}

impl From<io::Error> for OperatorError {
    fn from(error: io::Error) -> OperatorError {
        let other = |error: io::Error| OperatorError { text: error.to_string(), is_refusal: false };
        error.downcast().unwrap_or_else(other)
    }
}

impl fmt::Display for OperatorError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for OperatorError {}

/// A [`ClientError`] in a message. The crate of that type does not depend on serde.
#[derive(Serialize, Deserialize)]
pub(in crate::processes) struct OperationError(#[serde(with = "ErrorFields")] pub ClientError);

#[derive(Serialize, Deserialize)]
#[serde(remote = "ClientError")]
struct ErrorFields {
    #[serde(with = "ErrorKinds")]
    kind: ClientErrorKind,
    text: String,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "ClientErrorKind")]
enum ErrorKinds {
    NotSent,
    NodeDown,
    ClientEnded,
    TimedOut,
    Other,
}

/// A message of the operator.
#[derive(Serialize, Deserialize)]
pub(in crate::processes) enum Notice {
    /// The operator waits for the opinion of the judge on the run so far, with the operations that have these indices.
    AsksJudge(Vec<usize>),
    Request {
        node: u32,
        life: u32,
        request: Request,
    },
    /// The words before the path of each test command, and the folder of the commands.
    Tests {
        prefix: Vec<String>,
        folder: String,
    },
    /// The answer of a node to [`Order::ListMembers`], if it has given one.
    Members(u32, Vec<String>),
    /// The setup has waited for some time, for the reason in this text.
    Waiting(String),
    /// The setup has stopped waiting for the optional port of this node.
    UnusedPort(u32),
    /// The cluster serves clients.
    Formed,
    /// Up to here, the run that finds the serving nodes is like the set-up of any other.
    SeeksServing,
    /// These nodes serve clients before the first fault.
    Serving(Vec<u32>),
    /// The time of the steps begins.
    Begun,
    /// [`Stage::Recover`] is over, and these nodes belong to the cluster.
    Recovered(Vec<u32>),
    /// The number of orders so far that it has handled, and whether steps have to wait all the same.
    Progress {
        handled: u64,
        is_busy: bool,
    },
    Status {
        node: u32,
        status: Status,
    },
    /// Whether a node leads the named group with this index, and in which term.
    GroupRole {
        node: u32,
        life: u32,
        group: usize,
        role: (bool, u64),
    },
    /// A node leads the group with this index in this term, by its own report.
    Elected {
        node: u32,
        group: usize,
        term: u64,
    },
    /// A request with this index in the history is about to be sent, in the session `client`.
    Invoked {
        operation: usize,
        client: u32,
        number: u32,
        node: u32,
        op: String,
    },
    Completed {
        operation: usize,
        node: u32,
        outcome: Answer,
        error: Option<OperationError>,
        /// The fields of each [`Exchange`](schism::trace::Exchange).
        exchanges: Vec<(u64, u32, String, Option<String>)>,
    },
    /// The moment with this order number in the operator's own record is now.
    Moment(u64),
    Scrape(u32, Scrape),
    ActionState(u32, ActionState),
    /// The commands of the action with this name have ended, with this error if they failed.
    ActionEnded(String, Option<String>),
    /// The node has left its cluster.
    Kill(u32),
    /// The node is to join, and needs its machine.
    Start(u32),
    Note(Option<u32>, String),
    /// The run is over, or it cannot go on for this reason.
    Finished(Result<Box<Findings>, OperatorError>),
}

impl Notice {
    pub(in crate::processes) fn send(&self) {
        guest::emit(&Output::Message(encode(self)));
    }
}

/// Stands for the last output of a node in the operator's texts. Only the simulator has that.
pub(in crate::processes) fn output_mark(node: NodeId) -> String {
    format!("\0{node}\0")
}

/// The operator's knowledge of one life of a node.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::processes) struct Status {
    pub life: u32,
    pub is_ready: bool,
    /// Whether it leads, and in which term, if nodes have roles.
    pub role: Option<(bool, u64)>,
    /// The leader that it follows.
    pub leader: Option<u32>,
}

/// The outcome of an operation.
#[derive(Serialize, Deserialize)]
pub(in crate::processes) enum Answer {
    Refused,
    Unknown,
    Done,
    Flag(bool),
    Value(Option<i64>),
    Values(Vec<i64>),
    Reads(Vec<Vec<i64>>),
    /// The result of an own operation.
    Json(String),
}

impl Answer {
    pub(in crate::processes) fn new<R>(outcome: &Outcome<R>, answer: Option<ClientRet>) -> Answer {
        let answer = match (outcome, answer) {
            (Outcome::Ok(_), Some(ClientRet::BuiltIn(answer))) => answer,
            (Outcome::Ok(_), Some(ClientRet::Own(result))) => {
                return Answer::Json(result.to_string());
            }
            (Outcome::Refused, _) => return Answer::Refused,
            _ => return Answer::Unknown,
        };
        match answer {
            Ret::Done => Answer::Done,
            Ret::Flag(flag) => Answer::Flag(flag),
            Ret::Value(value) => Answer::Value(value),
            Ret::Values(values) => Answer::Values(values),
            Ret::Reads(reads) => Answer::Reads(reads),
        }
    }

    pub(super) fn into_outcome<R>(self, read: impl Fn(&ClientRet) -> Option<R>) -> Outcome<R> {
        let outcome = |answer| read(&answer).map_or(Outcome::Unknown, Outcome::Ok);
        outcome(ClientRet::BuiltIn(match self {
            Answer::Json(text) => {
                return outcome(ClientRet::Own(serde_json::from_str(&text).unwrap_or_default()));
            }
            Answer::Refused => return Outcome::Refused,
            Answer::Unknown => return Outcome::Unknown,
            Answer::Done => Ret::Done,
            Answer::Flag(flag) => Ret::Flag(flag),
            Answer::Value(value) => Ret::Value(value),
            Answer::Values(values) => Ret::Values(values),
            Answer::Reads(reads) => Ret::Reads(reads),
        }))
    }
}

/// The parts of the operator's record that it reports at the end.
#[derive(Serialize, Deserialize)]
pub(in crate::processes) struct Findings {
    end: Conclusion,
    violation: Option<SeenFailure>,
    unconverged: Option<SeenFailure>,
    check_error: Option<String>,
    has_uncompared_answers: bool,
    repeated_reads: Vec<usize>,
    doubts: Vec<String>,
    unreadable_answers: Vec<(usize, String)>,
    digests: Vec<(u32, String)>,
    /// The kinds of bug that its checks could show, each with a sentence if they could not.
    detections: Vec<(String, Option<String>)>,
    pub backups: Vec<CompleteBackup>,
    /// The number of nodes whose health checks have succeeded after the faults.
    pub healthy_nodes: u64,
}

#[derive(Serialize, Deserialize)]
enum Conclusion {
    Settled { node: u32, unanswered_read: Option<usize> },
    Unsettled { waited: Duration },
    Open,
}

/// A [`Violation`].
#[derive(Serialize, Deserialize)]
struct SeenFailure {
    /// The property, the clause, the headline, the explanation and the rule.
    texts: [String; 5],
    at: u64,
    nodes: Vec<u32>,
    operations: Vec<usize>,
}

/// A backup, with the order numbers of its [moments](Notice::Moment).
#[derive(Serialize, Deserialize)]
pub(in crate::processes) struct CompleteBackup {
    pub number: usize,
    pub node: u32,
    pub began: u64,
    pub ended: u64,
    /// The reads that show what it holds.
    pub reads: Vec<String>,
}

impl Findings {
    pub(in crate::processes) fn new<N: Node>(
        trace: &Trace<N>,
        backups: Vec<CompleteBackup>,
    ) -> Findings {
        let end = match trace.end {
            End::Settled { node, unanswered_read, .. } => {
                Conclusion::Settled { node: node.0, unanswered_read }
            }
            End::Unsettled { waited } => Conclusion::Unsettled { waited },
            _ => Conclusion::Open,
        };
        let convert = |found: Violation| SeenFailure {
            texts: [
                found.failure.property,
                found.failure.clause,
                found.headline,
                found.explanation,
                found.rule,
            ],
            at: found.at.0,
            nodes: found.nodes.iter().map(|node| node.0).collect(),
            operations: found.operations,
        };
        let violation = trace.remarks.violation.clone().map(convert);
        let unconverged = trace.remarks.ending.unconverged.clone().map(convert);
        let digests = trace.data_digests.iter().map(|it| (it.node.0, it.text.clone())).collect();
        let doubts = trace.remarks.doubts.clone();
        let unreadable_answers = trace.remarks.clients.unreadable_answers.clone();
        let detections = trace.remarks.account.of(Topic::Detection);
        let detections = detections
            .map(|(name, it)| (name.to_owned(), it.note.clone().filter(|_| it.completed == 0)));
        Findings {
            end,
            violation,
            unconverged,
            check_error: trace.remarks.ending.check_error.clone(),
            has_uncompared_answers: trace.remarks.ending.has_uncompared_answers,
            repeated_reads: trace.remarks.ending.repeated_reads.clone(),
            doubts,
            unreadable_answers,
            digests,
            detections: detections.collect(),
            backups,
            healthy_nodes: 0,
        }
    }

    /// Adds all but the backups to the simulator's record, and returns the end of the run.
    pub(super) fn add_to<N: Node>(&self, trace: &mut Trace<N>) -> End {
        trace.remarks.doubts.extend_from_slice(&self.doubts);
        trace.remarks.clients.unreadable_answers.extend_from_slice(&self.unreadable_answers);
        for (name, lack) in &self.detections {
            trace.remarks.account.count_detection(
                name,
                lack.is_none(),
                lack.as_deref().unwrap_or_default(),
            );
        }
        let digest =
            |(node, text): &(u32, String)| DataDigest { node: NodeId(*node), text: text.clone() };
        trace.data_digests = self.digests.iter().map(digest).collect();
        let convert = |found: &SeenFailure| {
            let [property, clause, headline, explanation, rule] = found.texts.clone();
            Violation {
                failure: Failure { property, clause },
                headline,
                explanation,
                rule,
                at: Time(found.at),
                nodes: found.nodes.iter().copied().map(NodeId).collect(),
                operations: found.operations.clone(),
            }
        };
        trace.remarks.violation = self.violation.as_ref().map(convert);
        trace.remarks.ending.unconverged = self.unconverged.as_ref().map(convert);
        trace.remarks.ending.check_error.clone_from(&self.check_error);
        trace.remarks.ending.has_uncompared_answers = self.has_uncompared_answers;
        trace.remarks.ending.repeated_reads.clone_from(&self.repeated_reads);
        match self.end {
            Conclusion::Settled { node, unanswered_read } => End::Settled {
                node: NodeId(node),
                lagging: Vec::new(),
                disagreeing: Vec::new(),
                unanswered_read,
            },
            Conclusion::Unsettled { waited } => End::Unsettled { waited },
            Conclusion::Open => End::Open,
        }
    }
}
