//! The record of one run: what clients requested, what nodes reported, and how the run ended.
//! Properties and reports are computed from it.

pub use super::client_remarks::{ClientError, ClientErrorKind, ClientRemarks};
pub use super::group_record::GroupRecord;
pub use super::group_record::Groups;
pub use super::stalls::Stalls;
use crate::behaviour::BehaviourSet;
use crate::fault_timeline::FaultTimeline;
use schism_base::kernel_version::KernelVersion;
use schism_core::expectation::ExpectationLog;
use schism_core::fault::FaultKind;
use schism_core::gauge::GaugeLog;
use schism_core::node::{Node, Op, Ret, Role};
use schism_core::warning::{Warning, WarningKind};
use schism_history::history::{History, Moment, Operation, Outcome};
use schism_history::id::{NodeId, RequestId};
use schism_history::internal::failure_name::EXIT_LOCATION;
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_history::verdict::Violation;
use schism_reference::fact::{Fact, FactRecord, MemberFact};
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

pub use super::last_activity::LastActivity;

/// The record of one run.
pub struct Trace<N: Node> {
    /// A digest of the run: equal schedules give equal digests, on any machine.
    pub digest: Digest,
    /// Every operation of every client, with its outcome.
    pub history: History<N::Spec>,
    /// The facts that nodes reported without a [group](schism_core::group), in order.
    pub facts: Vec<FactRecord>,
    /// The changes of the gauges that nodes reported. Empty unless recording them was requested.
    pub gauges: GaugeLog,
    /// The view of a node after each of its events, in order. Empty unless recording views was
    /// requested.
    pub views: Vec<ViewRecord<N::View>>,
    /// The result of each step, in the order of the schedule.
    pub steps: Vec<StepRecord>,
    /// The messages that random noise hit.
    pub noise_faults: Vec<NoiseFault>,
    /// The intervals in which a leader was undisturbed, in order. Empty unless recording them was
    /// requested.
    pub stable_leaders: Vec<StableLeaderInterval>,
    /// When the cluster had no leader and when faults were active. Empty unless recording it was
    /// requested.
    pub fault_timeline: FaultTimeline,
    /// The expectations of the schedule and the status changes of nodes. Empty if the schedule
    /// expects nothing.
    pub expectations: ExpectationLog,
    /// Which optional data the run recorded.
    pub recording: Recording,
    /// How the run ended.
    pub end: End,
    /// When the run ended.
    pub ended: Moment,
    /// Event, message and fault counts.
    pub counts: Counts,
    /// The behaviours of the nodes, by which a hunt recognises runs that did something new.
    pub behaviours: BehaviourSet,
    /// Message counts of each link, by sender and receiver. Links without messages are left out.
    pub links: Vec<LinkCount>,
    /// The distinct names of all roles that nodes reported, such as `leader`.
    pub roles: Vec<&'static str>,
    /// The nodes that serve no clients, each with its role.
    pub dependencies: Vec<(NodeId, &'static str)>,
    /// The backups that were taken during the run, and what they restored.
    pub backups: Vec<BackupRecord<Op<N>, Ret<N>>>,
    /// A digest of the data of each node at the end of the run. Empty if nodes don't report it.
    pub data_digests: Vec<DataDigest>,
    /// Every event of a fully recorded run; empty in a fast run.
    pub events: Vec<EventRecord>,
    /// Observations that only runs outside of the simulator have.
    pub remarks: Remarks,
}

/// The observations of a `Runner` that no property can derive from the rest
/// of a trace.
#[derive(Clone, Default, Debug)]
#[non_exhaustive]
pub struct Remarks {
    /// Set if the run is unreliable because its programs did not form a cluster.
    pub failed_set_up: Option<FailedSetUp>,
    /// Reasons why the run cannot count as a pass. A failure still counts.
    pub doubts: Vec<String>,
    /// A failure that the runner saw itself, such as an exit that no step caused.
    pub violation: Option<schism_history::verdict::Violation>,
    /// Lines for the report of a failure, each with a label of at most 9 characters.
    pub notes: Vec<(&'static str, String)>,
    /// The warnings of the run, whatever their levels are.
    pub warnings: Vec<Warning>,
    /// The output of each node.
    pub logs: Vec<(NodeId, String)>,
    /// When the host kept a run in real time waiting.
    pub stalls: Stalls,
    /// Why the nodes may not have had the whole settle time. Properties that need the end of the run
    /// cannot fail then.
    pub unsettled: Option<String>,
    /// The time that a message takes between the most distant nodes without faults; 0 if it is unknown.
    pub link_latency: std::time::Duration,
    /// Set if the nodes are programs, so that reports show their traffic and their output.
    pub programs: Option<ProgramRemarks>,
    /// The results of the user's assertions and test commands.
    pub own_checks: OwnChecks,
    /// How often each test command of a target file began and ended.
    pub account: crate::behaviour::Account,
    /// The facts of programs, as they were reported.
    pub fact_lines: Vec<schism_reference::fact::FactLine>,
    /// The reports about replication groups.
    pub groups: Groups,
    /// The version and the seed with which the schedule fails, if it passes and may be for an earlier release.
    pub failing_header: Option<(KernelVersion, Seed)>,
    pub clients: ClientRemarks,
    pub processes: ProcessRemarks,
    pub ending: EndingRemarks,
    pub symptoms: Symptoms,
    pub feedback: SearchRemarks,
}

/// Why programs did not form a cluster.
#[derive(Clone, Debug)]
pub struct FailedSetUp {
    /// The error, with the last output of the programs.
    pub cause: String,
    /// Whether the programs ran, and kept refusing a request. Real processes would only repeat their answers.
    pub is_refused: bool,
}

impl FailedSetUp {
    /// The end of its run.
    #[must_use]
    pub fn to_end(&self) -> End {
        End::Unreliable { reason: format!("the set-up failed: {}", self.cause) }
    }
}

/// The runner's observations of the processes of the nodes.
#[derive(Clone, Default, Debug)]
pub struct ProcessRemarks {
    /// Each time that a node went down or started again, in order.
    pub life_changes: Vec<LifeChange>,
    /// The nodes whose programs have ended although no step ended them.
    pub exited: Vec<NodeId>,
    /// The role, or else the name, of a node for each time that it ended by itself and was started again.
    pub restarts: Vec<String>,
    /// The last message of each process that has ended with an error, but has not failed the run. It may be empty.
    pub end_messages: Vec<String>,
    /// Whether a process has crashed, or has written a fatal line or report where real time does not see it.
    pub has_unprinted_defect: bool,
    /// The function in which a Rust node has panicked, if the build has debug information.
    pub panic_function: Option<String>,
    /// If all events are recorded, each node on the simulated kernel has an entry.
    pub output_times: std::collections::BTreeMap<NodeId, super::output_times::OutputTimes>,
    /// The number of system calls of watched programs, their clients and their tests, after the setup.
    pub system_calls: u64,
    /// The number of steps `crash` that had no effect, because their node had stopped at an error already.
    pub needless_crashes: usize,
    /// The threads that steps `stall` have delayed, in order.
    pub thread_delays: Vec<schism_core::fault::ThreadDelay>,
    /// Empty unless all events are recorded.
    pub split_writes: Vec<schism_core::fault::SplitWrite>,
    /// The metrics of nodes that are processes.
    pub scrapes: crate::scrape::ScrapeLog,
    /// The requests between the programs of an application.
    pub traffic: crate::traffic::TrafficRecord,
}

/// The records of the quiesce phase and of the steps `available`.
#[derive(Clone, Default, Debug)]
pub struct EndingRemarks {
    /// When the simulator has ended all faults.
    pub quiesced_at: Option<Time>,
    /// Whether the services have forgotten their data; see `RunOptions::forgets_data`.
    pub has_forgotten_data: bool,
    /// Whether a final test has failed, and a further run has shown that no pause before it helps.
    pub has_failed_after_pause: bool,
    /// The reads of the quiesce phase that a later round has replaced, by their indices in the history.
    pub repeated_reads: Vec<usize>,
    /// Whether final reads of replicas differed, although that alone is no failure of these nodes.
    pub has_uncompared_answers: bool,
    /// A failure of the quiesce phase, which the property `converges` reports.
    pub unconverged: Option<schism_history::verdict::Violation>,
    /// The last error of the `ready` or `health` check because of which `violation` was recorded.
    pub check_error: Option<String>,
    /// The leaders and the last output at the end of the run.
    pub last_activity: LastActivity,
    /// For each group of threads that wait at the end of a run, their node and a sentence.
    pub waiting_threads: Vec<(NodeId, String)>,
    pub missed_claim: Option<Box<crate::missed_claim::MissedClaim>>,
    /// The turning points of the steps `available`. Only fully recorded runs have them.
    pub availability_notes: Vec<(Moment, String)>,
}

/// The warnings that the detectors have looked for, and the findings that one run cannot decide.
#[derive(Clone, Default, Debug)]
pub struct Symptoms {
    /// The kinds of warnings that the simulator has looked for.
    pub checked_warnings: BTreeSet<WarningKind>,
    /// The kinds of growth that more repetitions of a fault may confirm.
    pub suspected_warnings: BTreeSet<WarningKind>,
    /// The findings that are no warnings yet, but show a bug if a longer run has them too.
    pub suspicions: Vec<Warning>,
    /// Those of each node at the end. Empty unless the cluster has recovered with the programs that it began with.
    pub workers: std::collections::BTreeMap<NodeId, schism_core::warning::Workers>,
    pub idle: super::idle_periods::IdleLog,
    /// See [`Survey::slowed_computation`](schism_core::warning::Survey::slowed_computation).
    pub slowed_computation: Option<String>,
}

/// The records that guide the search.
#[derive(Clone, Default, Debug)]
pub struct SearchRemarks {
    /// The faults that took effect, if the target has several roles or has actions.
    pub fault_hits: BTreeSet<FaultHit>,
    /// In the order of time. Only programs in virtual time have them.
    pub sightings: Vec<crate::sighting::Sighting>,
    /// In the order of time. Empty unless the options of the run ask for them.
    pub injection_points: Vec<crate::injection_point::InjectionPoint>,
}

impl Remarks {
    /// Records the end of a node's life with its cause, or else a start after the first.
    pub fn record_life(
        &mut self,
        at: Moment,
        node: NodeId,
        incarnation: u32,
        down: Option<&'static str>,
    ) {
        if down.is_some() || incarnation > 0 {
            self.processes.life_changes.push(LifeChange { at, node, incarnation, down });
        }
    }

    /// Whether the run could show this kind of warning.
    pub fn has_checked(&self, kind: WarningKind) -> bool {
        use WarningKind::{Exception, ForcedStop, HiddenCrash};
        self.symptoms.checked_warnings.contains(&kind)
            || self.warnings.iter().any(|warning| warning.kind == kind)
            || (self.programs.is_some() && matches!(kind, Exception | HiddenCrash | ForcedStop))
    }
    /// Whether a step `available` was missed, although the target file withdraws that claim.
    pub fn misses_withdrawn_claim(&self) -> bool {
        self.ending.missed_claim.is_some()
            && self.programs.as_ref().is_some_and(|programs| programs.withdraws_availability)
    }

    /// Whether reports may name the term of a node in this role. A program reports at most that of its leader.
    #[must_use]
    pub fn knows_term(&self, leads: bool) -> bool {
        self.programs.as_ref().is_none_or(|programs| leads && programs.has_real_terms)
    }
}

/// The property that a failed assertion of a program breaks.
pub const ASSERTION_PROPERTY: &str = "always";
/// The property of the `judge` of a target file.
pub const JUDGE_PROPERTY: &str = "judge";
/// The property that a failed test command breaks.
pub const TEST_PROPERTY: &str = "tests";

/// A fault, with the part of the system that it hits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct FaultHit {
    pub kind: schism_core::fault::FaultKind,
    /// The name of its action, or else the roles of its nodes. Empty if it can hit any role.
    pub targets: BTreeSet<String>,
}

/// A test in the report of a test command.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ListedTest {
    pub command: String,
    pub name: String,
    /// Whether it has not run, or its result does not count.
    pub is_skipped: bool,
}

/// The results of the assertions and the test commands of one run.
#[derive(Clone, Default, Debug)]
pub struct OwnChecks {
    /// The conditions that some run must reach, each with whether this one did.
    pub conditions: std::collections::BTreeMap<String, bool>,
    /// Number of different assertions that held.
    pub assertions: u64,
    /// Number of commands that succeeded.
    pub commands: u64,
    /// Number of nodes that were healthy in a run without tests.
    pub healthy_nodes: u64,
    /// The tests that the failed command names, if it is a test suite.
    pub failed_tests: Vec<String>,
    /// The tests in TAP or JUnit XML that have passed, have made their command fail, or were skipped.
    pub listed_tests: BTreeSet<ListedTest>,
    /// The kinds of request that tests have sent before the last fault, each with whether one had succeeded by then.
    pub early_requests: std::collections::BTreeMap<String, bool>,
    /// Whether such a request has made a service write a file or call another service.
    pub has_early_effect: bool,
}

impl OwnChecks {
    pub const fn add_to(&self, evidence: &mut schism_history::evidence::Evidence) {
        evidence.assertions += self.assertions;
        evidence.commands += self.commands;
        evidence.healthy_nodes += self.healthy_nodes;
    }
}

/// The label of the notes that name the changes which a power loss took.
pub const UNSYNCED_LABEL: &str = "unsynced";

/// The label of the notes on threads that wait on a half-open connection at the end of a run.
pub const HALF_OPEN_LABEL: &str = "half-open";

/// A request in the protocol of a server, with its answer. An operation can have several.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Exchange {
    /// Its position among the requests of all clients.
    pub order: u64,
    /// The node to which it was sent.
    pub node: NodeId,
    /// The request, without passwords.
    pub sent: String,
    /// `None` if no complete answer came.
    pub received: Option<String>,
}

/// The knowledge that a report needs about the record of programs.
#[derive(Clone, Debug)]
pub struct ProgramRemarks {
    /// Turns the recorded text of a message into its label. Only reports call it.
    pub label_message: fn(&str) -> MessageLabel,
    /// Sentences on what the record lacks, or has only roughly.
    pub caveats: Vec<String>,
    /// How the nodes and the clients start, without passwords. Each text has a label of at most 9 characters.
    pub settings: Vec<(&'static str, String)>,
    /// Whether leaders report their terms. Otherwise the terms of the record only count the leaders so far.
    pub has_real_terms: bool,
    /// One for each key of target files that adds a check without a property.
    pub detectors: Vec<Detector>,
    /// Whether the user could add `sync-setup` to a target file.
    pub offers_sync_setup: bool,
    /// Whether the target file has `available = "no"`.
    pub withdraws_availability: bool,
    /// The role of each node. Empty unless the target file has several roles.
    pub services: Vec<String>,
}

/// A key of target files, and the clause that only this key checks.
#[derive(Clone, Debug)]
pub struct Detector {
    pub key: &'static str,
    pub clause: &'static str,
    /// The places at which a file has the key, such as "`digest` at n1".
    pub uses: Vec<String>,
}

impl ProgramRemarks {
    /// The remarks on programs of which nothing more is known.
    #[must_use]
    pub fn new(label_message: fn(&str) -> MessageLabel, caveats: Vec<String>) -> ProgramRemarks {
        let settings = Vec::new();
        let (has_real_terms, offers_sync_setup) = (false, false);
        ProgramRemarks {
            label_message,
            caveats,
            settings,
            has_real_terms,
            detectors: Vec::new(),
            withdraws_availability: false,
            services: Vec::new(),
            offers_sync_setup,
        }
    }
}

/// A message as a timeline shows it.
#[derive(Clone, Debug)]
pub struct MessageLabel {
    /// One short line.
    pub text: String,
    /// `false` if it only opens, confirms or closes a connection.
    pub has_data: bool,
}

impl<N: Node<View: Clone>> Clone for Trace<N> {
    fn clone(&self) -> Self {
        self.copy_with_values(self.history.clone(), self.backups.clone(), self.views.clone())
    }
}

impl<N: Node> Trace<N> {
    /// An empty trace of a run that has just begun.
    #[must_use]
    pub fn new(recording: Recording) -> Trace<N> {
        Trace {
            digest: Digest::default(),
            history: History::default(),
            facts: Vec::new(),
            gauges: GaugeLog::default(),
            views: Vec::new(),
            steps: Vec::new(),
            noise_faults: Vec::new(),
            stable_leaders: Vec::new(),
            fault_timeline: FaultTimeline::default(),
            expectations: ExpectationLog::default(),
            recording,
            end: End::Open,
            ended: Moment::default(),
            counts: Counts::default(),
            behaviours: BehaviourSet::default(),
            links: Vec::new(),
            roles: Vec::new(),
            dependencies: Vec::new(),
            backups: Vec::new(),
            data_digests: Vec::new(),
            events: Vec::new(),
            remarks: Remarks::default(),
        }
    }

    /// Adds an operation, whose outcome is still unknown.
    pub fn begin_operation(
        &mut self,
        request: RequestId,
        node: NodeId,
        op: Op<N>,
        step: Option<usize>,
        at: Moment,
    ) {
        self.history.operations.push(Operation {
            request,
            node: Some(node),
            op,
            invoked: at,
            outcome: Outcome::Unknown,
            completed: at,
            was_resent: false,
            step,
        });
    }

    /// Records the outcome of an operation. Returns the fact that it was acknowledged, if it was.
    pub fn complete_operation(
        &mut self,
        operation: usize,
        outcome: Outcome<Ret<N>>,
        at: Moment,
    ) -> Option<Fact> {
        let operation = &mut self.history.operations[operation];
        (operation.outcome, operation.completed) = (outcome, at);
        let read = N::Spec::is_read(&operation.op);
        let is_acked = matches!(operation.outcome, Outcome::Ok(_));
        is_acked.then_some(Fact::Acked { request: operation.request, read })
    }

    /// Adds the name of a role to the distinct names.
    pub fn record_role(&mut self, role: &'static str) {
        if !role.is_empty() && !self.roles.contains(&role) {
            self.roles.push(role);
        }
    }
}

#[doc(hidden)]
impl<N: Node> Trace<N> {
    /// The same trace with the operations, answers and views of another type of node.
    pub fn with_values<M: Node>(
        self,
        history: History<M::Spec>,
        backups: Vec<BackupRecord<Op<M>, Ret<M>>>,
        views: Vec<ViewRecord<M::View>>,
    ) -> Trace<M> {
        Trace {
            history,
            backups,
            views,
            digest: self.digest,
            facts: self.facts,
            gauges: self.gauges,
            steps: self.steps,
            noise_faults: self.noise_faults,
            stable_leaders: self.stable_leaders,
            fault_timeline: self.fault_timeline,
            expectations: self.expectations,
            recording: self.recording,
            end: self.end,
            ended: self.ended,
            counts: self.counts,
            behaviours: self.behaviours,
            links: self.links,
            roles: self.roles,
            dependencies: self.dependencies,
            data_digests: self.data_digests,
            events: self.events,
            remarks: self.remarks,
        }
    }

    /// Like [`Trace::with_values`], for a copy.
    pub fn copy_with_values<M: Node>(
        &self,
        history: History<M::Spec>,
        backups: Vec<BackupRecord<Op<M>, Ret<M>>>,
        views: Vec<ViewRecord<M::View>>,
    ) -> Trace<M> {
        Trace {
            digest: self.digest,
            history,
            facts: self.facts.clone(),
            gauges: self.gauges.clone(),
            views,
            steps: self.steps.clone(),
            noise_faults: self.noise_faults.clone(),
            stable_leaders: self.stable_leaders.clone(),
            fault_timeline: self.fault_timeline.clone(),
            expectations: self.expectations.clone(),
            recording: self.recording,
            end: self.end.clone(),
            ended: self.ended,
            counts: self.counts,
            behaviours: self.behaviours.clone(),
            links: self.links.clone(),
            roles: self.roles.clone(),
            dependencies: self.dependencies.clone(),
            backups,
            data_digests: self.data_digests.clone(),
            events: self.events.clone(),
            remarks: self.remarks.clone(),
        }
    }

    /// Whether operations on real files were recorded. Writes and syncs then only repeat them.
    pub fn has_file_operations(&self) -> bool {
        self.events.iter().any(|record| matches!(record.kind, EventKind::FileOperation(_)))
    }

    /// The node at which the debugging of a failure of this run begins.
    #[must_use]
    pub fn suspect(&self, violation: &Violation) -> NodeId {
        if let End::Panicked(panic) = &self.end {
            return panic.node;
        }
        let wrong = violation.operations.last().and_then(|it| self.history.operations.get(*it));
        let named = wrong.and_then(|it| it.node).filter(|it| violation.nodes.contains(it));
        let asked = wrong.or(self.history.operations.last()).and_then(|it| it.node);
        named.or(violation.nodes.first().copied()).or(asked).unwrap_or(NodeId(1))
    }
}

/// The data that a run records in addition to what properties always need.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Recording {
    /// Record the view of a node after each of its events.
    pub views: bool,
    /// Record the intervals in which a leader was undisturbed.
    pub stable_leaders: bool,
    /// Record when the cluster had no leader and when faults were active.
    pub fault_timeline: bool,
    /// Record the detailed facts, such as each message sent or handled, if nodes report them.
    pub detailed_facts: bool,
    /// Record the gauges, if nodes report them. A run whose schedule expects something of a gauge
    /// always does.
    pub gauges: bool,
    /// Record every event with its cause, and what the nodes log.
    pub events: bool,
}

impl Recording {
    /// Records everything that properties can ask for. Only `events` is off, because only reports
    /// need it.
    pub const ALL: Recording = Recording {
        views: true,
        stable_leaders: true,
        fault_timeline: true,
        detailed_facts: true,
        gauges: true,
        events: false,
    };

    /// Returns a recording with everything that `self` or `other` records.
    #[must_use]
    pub const fn union(self, other: Recording) -> Recording {
        Recording {
            views: self.views || other.views,
            stable_leaders: self.stable_leaders || other.stable_leaders,
            fault_timeline: self.fault_timeline || other.fault_timeline,
            detailed_facts: self.detailed_facts || other.detailed_facts,
            gauges: self.gauges || other.gauges,
            events: self.events || other.events,
        }
    }
}

/// A hash of everything that happened in a run. It shows whether two runs were the same.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Digest(pub u64);

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The view of a node after one event.
#[derive(Clone, Debug)]
pub struct ViewRecord<View> {
    /// When the event happened.
    pub at: Moment,
    /// The node that the view belongs to.
    pub node: NodeId,
    /// How often the node had gone down before; 0 in its first life.
    pub incarnation: u32,
    /// The return value of [`Node::view`].
    pub view: View,
}

/// A node has gone down, or has started again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct LifeChange {
    /// When it happened.
    pub at: Moment,
    /// The node.
    pub node: NodeId,
    /// The life that has ended or begun; 0 is the first.
    pub incarnation: u32,
    /// Why it went down, such as `crashed` or `lost power`; `None` for a start.
    pub down: Option<&'static str>,
}

/// A backup of a node's data.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackupRecord<Op, Ret> {
    /// The node whose data was saved.
    pub node: NodeId,
    /// When the backup began.
    pub began: Moment,
    /// When the backup was complete.
    pub ended: Moment,
    /// The answers that clients got from a new cluster that was started with the backup. An error says
    /// why there was no such cluster.
    pub restored: Result<Vec<(Op, Ret)>, String>,
}

/// A digest of a node's data. Nodes with equal data have equal digests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DataDigest {
    /// The node that has the data.
    pub node: NodeId,
    /// The digest as the node reports it, such as a hash.
    pub text: String,
}

/// An interval in which nothing disturbs a leader: the leader and a quorum of voters are up and
/// healthy, the links between them deliver every message, no other running node can reach any of
/// them, and no fault begins or ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StableLeaderInterval {
    /// The node that reports itself as the leader.
    pub leader: NodeId,
    /// The term of the leader.
    pub term: u64,
    /// Start of the interval.
    pub from: Time,
    /// End of the interval.
    pub until: Time,
}

/// The result of one step of the schedule.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StepRecord {
    /// When the step ran; `None` if the event that it waited for never happened.
    pub ran_at: Option<Moment>,
    /// The node that the step affected, if it affected a single one. Roles such as `leader` are
    /// resolved to the node that held them.
    pub node: Option<NodeId>,
    /// Whether the step had an effect. If a fault had none, `note` says why.
    pub took_effect: bool,
    /// Why the step had no effect, such as `n2 is down already`.
    pub note: Option<String>,
}

/// How a run ended.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum End {
    /// A probe write succeeded in the quiesce phase.
    Settled {
        /// The node that acknowledged the probe write.
        node: NodeId,
        /// The voters that did not apply the probe write. Empty if nodes don't report
        /// applied entries.
        lagging: Vec<NodeId>,
        /// The members with a wrong view of the membership. Empty if nodes don't report it.
        disagreeing: Vec<NodeId>,
        /// Index in the history of a read that no voter answered, despite retries.
        unanswered_read: Option<usize>,
    },
    /// No probe write succeeded before the quiesce phase timed out.
    Unsettled {
        /// Length of the quiesce phase.
        waited: Duration,
    },
    /// The code under test panicked.
    Panicked(Panic),
    /// Too many events happened within a second of virtual time, or one event had too many effects.
    Runaway {
        /// The node, if a single one caused it.
        node: Option<NodeId>,
        /// A sentence that says what exceeded the limit.
        what: String,
    },
    /// The run was longer than the simulator allows, so it has no verdict.
    LimitReached {
        /// A sentence that names the limit.
        what: String,
    },
    /// A node could not be observed reliably, so the run has no verdict.
    Unreliable {
        /// Why, as a sentence or two.
        reason: String,
    },
    /// The trace was taken before the run ended.
    Open,
}

/// A panic in the code under test.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Panic {
    /// The node that panicked.
    pub node: NodeId,
    /// When the node panicked.
    pub at: Moment,
    /// The panic message.
    pub message: String,
    /// File and line of the panic, such as `raft_log.rs:412`.
    pub location: String,
}

impl Panic {
    /// The location if the process of a node ended by itself, without a panic.
    pub const EXIT: &str = EXIT_LOCATION;
    /// In the message of such an end, these words precede the last lines of the process, which ` | ` separates.
    pub const BEFORE_OUTPUT: &str = ", after it printed: ";

    /// The event in words, such as `panicked at raft_log.rs:412`.
    pub fn describe(&self) -> String {
        match self.location.as_str() {
            Panic::EXIT => "ended".to_owned(),
            location => format!("panicked at {location}"),
        }
    }
}

/// A message that random noise hit. It has all that is needed to write the same fault as an
/// explicit step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NoiseFault {
    /// When the message was sent.
    pub sent: Time,
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// Position among the messages sent on this link at the same time, from 1.
    pub nth: u32,
    /// The effect of the noise on the message.
    pub fault: MessageFault,
}

/// A fault on a single message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MessageFault {
    /// The message is lost.
    Lost,
    /// The message is delayed by this much, in addition to the normal latency.
    Delayed(Duration),
    /// The message is delivered twice, the second copy with this additional delay.
    Duplicated(Duration),
    /// The message is held until the next message on its link has been sent.
    Reordered,
    /// The bit with this index is flipped in the encoded message.
    Corrupted(u64),
}

/// Message counts of one link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LinkCount {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// Number of messages sent.
    pub sent: u64,
    /// Number of messages that never arrived, indexed like [`LossCause::ALL`].
    pub lost: [u64; LossCause::ALL.len()],
}

/// Why a message never arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum LossCause {
    /// The link was cut when the message was sent or when it should have arrived.
    Cut,
    /// A step, a lossy link or random noise dropped the message.
    Dropped,
    /// The queue of a link with limited bandwidth was full.
    Overflow,
    /// The message was corrupted and its checksum or codec rejected it.
    Corrupt,
    /// The receiver was down.
    ReceiverDown,
}

impl LossCause {
    /// All causes. Arrays of counts are indexed in this order.
    pub const ALL: [LossCause; 5] = [
        LossCause::Cut,
        LossCause::Dropped,
        LossCause::Overflow,
        LossCause::Corrupt,
        LossCause::ReceiverDown,
    ];

    /// A short description for reports.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            LossCause::Cut => "cut off",
            LossCause::Dropped => "dropped",
            LossCause::Overflow => "queue full",
            LossCause::Corrupt => "corrupt",
            LossCause::ReceiverDown => "nobody there",
        }
    }
}

/// Event, message and fault counts of one run.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Counts {
    /// Events that the simulator ran: arrivals, timers, timeouts and later actions of steps.
    pub events: u64,
    /// Messages sent.
    pub sent: u64,
    /// Messages that reached a node.
    pub delivered: u64,
    /// Messages that never arrived, indexed like [`LossCause::ALL`].
    pub lost: [u64; LossCause::ALL.len()],
    /// Faults that took effect, indexed like [`FaultKind::ALL`].
    pub faults: [u64; FaultKind::ALL.len()],
    /// Number of times the simulator broke a guarantee on purpose; 0 unless the run has a
    /// [`Sabotage`](schism_core::sabotage::Sabotage).
    pub broken_guarantees: u64,
}

/// One event of a fully recorded run.
#[derive(Clone, Debug)]
pub struct EventRecord {
    /// When it happened, and its position in the total order of the run.
    pub at: Moment,
    /// The order number of the event that caused this one. `None` if no cause is recorded, as for
    /// timers and steps of the schedule.
    pub cause: Option<u64>,
    /// The node where it happened, if it happened at one.
    pub node: Option<NodeId>,
    /// The kind of event, with its details.
    pub kind: EventKind,
}

/// The kinds of events in a fully recorded run. Texts are meant for people.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum EventKind {
    /// A step of the schedule ran. Holds its index.
    Step(usize),
    /// The quiesce phase began.
    Quiesce,
    /// A node started. Holds the number of times it had gone down before.
    Up(u32),
    /// A node began (`true`) or ended (`false`) its recovery. In between, it counts as down for the
    /// claim; see [`Node::is_recovering`].
    Recovering(bool),
    /// A node went down. Holds the reason, such as `crashed` or `lost power`.
    Down(&'static str),
    /// A node sent a message.
    Sent {
        /// The receiver.
        to: NodeId,
        /// The message as text, shortened.
        text: String,
        /// Why the message did not leave at once, such as `cut off`; `None` if it is on its way.
        lost: Option<&'static str>,
    },
    /// A message was lost after it was sent.
    Lost {
        /// The intended receiver.
        to: NodeId,
        /// The cause, such as `queue full`.
        why: &'static str,
    },
    /// A message arrived.
    Delivered {
        /// The sender.
        from: NodeId,
        /// The order number of the event that sent the message.
        sent: u64,
        /// The message as text, shortened.
        text: String,
    },
    /// A timer fired. Holds the timer's value as text, shortened.
    Timer(String),
    /// A request reached a node. Holds the index of the operation in the history.
    Request(usize),
    /// The answer of a node reached the client.
    Answer {
        /// Index of the operation in the history.
        operation: usize,
        /// The answer as text.
        text: String,
        /// Whether the client was still waiting. Late answers are dropped.
        accepted: bool,
    },
    /// A node wrote to a file. Holds the file name and the number of bytes.
    Wrote(String, usize),
    /// A node synced a file. Holds the file name.
    Synced(String),
    /// A node reported a fact.
    Fact(Fact),
    /// The return value of [`Node::role`] has changed.
    Role(Role),
    /// A gauge got another value. Holds its name and the value.
    Gauge(&'static str, u64),
    /// The node emitted a `tracing` event.
    Log {
        /// The log level.
        level: &'static str,
        /// The `tracing` target, usually a module path.
        target: String,
        /// The message and the fields.
        text: String,
    },
    /// A remark of the simulator, such as why a step had no effect.
    Note(String),
    /// A node changed or synced a real file. Holds the operation in words, such as ``removes `wal` ``.
    #[doc(hidden)]
    FileOperation(String),
    /// A node reported something about the replication group with this name.
    InGroup(&'static str, schism_core::group::GroupReport),
}

#[doc(hidden)]
impl EventKind {
    /// Whether it changed the state of a node, a client or the network, as far as the record shows.
    pub const fn changes_state(&self) -> bool {
        match self {
            EventKind::Fact(Fact::Member(MemberFact::Sent { .. })) => false,
            EventKind::Step(_)
            | EventKind::Up(_)
            | EventKind::Recovering(_)
            | EventKind::Down(_)
            | EventKind::Request(_)
            | EventKind::Answer { .. }
            | EventKind::Fact(_)
            | EventKind::InGroup(..)
            | EventKind::Role(_) => true,
            _ => false,
        }
    }
}
