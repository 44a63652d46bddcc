//! Names every public path of the released libraries, those of hidden modules included.

#![allow(unused_imports, reason = "the test is that the paths resolve")]

#[rustfmt::skip]
const _: () = {
    { use schism::{CallFaults, ClientId, Disk, DiskError, Error, Event, Fact, Io, Metric, Nemesis,
        Node, NodeId, Property, RequestId, Role, Schedule, Seed, Spec, SyncToken, Time, TimerId,
        Trace, Verdict, behaviour, campaign, check, counterexample, dependency, diagram, error,
        expectation, experiment, explain, explorer, fact, fault, fault_timeline, gauge, generate,
        history, html_report, id, judge, measurements, metric, node, observation, reference,
        sabotage, saved_failure, scenario, schedule, seed, shrink, simulator, spec, time, trace,
        verdict}; }
    { use schism::DiskError::{Failed, Full}; }
    { use schism::behaviour::{BehaviourSet, BehaviourTally}; }
    { use schism::campaign::{CaseTimeout, Effort, StopFlag, StuckIn, run, run_with_timeout}; }
    { use schism::campaign::StuckIn::{Node, Property, Other}; }
    { use schism::check::{Cases, Check, CheckReport, CheckVerdict, Cluster, ClusterSize,
        Confirmation, ConstantFault, CounterexampleSummary, CoverageModel, Evaluation, FailureRate,
        FalseAlarms, Finding, HuntResult, KeptExpectations, LOAD_DURATION, NeighbourStats,
        PropertyTally, ReplayResult, RunVerdict, Runner, SavedShrinkResult, ScenarioResult,
        ScheduleOf, ScheduleSize, ScheduleTree, Schedules, Settings, Stopwatch, Subject,
        Thoroughness, Trial, TrialFailure, check, env_var, internal, schedules}; }
    { use schism::check::CheckVerdict::{Pass, Fail, Unknown}; }
    { use schism::check::ConstantFault::{Links, SlowNodes}; }
    { use schism::check::Finding::{Nothing, Failure, Nondeterminism}; }
    { use schism::check::ReplayResult::{SameFailure, OtherFailure, Passes, Unknown, Unreadable}; }
    { use schism::check::RunVerdict::{Held, Broken, Unknown}; }
    { use schism::check::Thoroughness::{Off, Short, Full}; }
    { use schism::check::internal::{ScheduleSource, Subject, WorkerResults, not_reproduced}; }
    { use schism::counterexample::{Confidence, Cost, Counterexample, DecisiveMoment, PathStats,
        PathStop, Tally}; }
    { use schism::dependency::{Call, Dependency, Service, Timer, WithDependency, dependency}; }
    { use schism::dependency::Call::{Request, Answer}; }
    { use schism::dependency::Timer::{Application, CarryOut, Answer}; }
    { use schism::dependency::WithDependency::{Application, Dependency}; }
    { use schism::diagram::{Arrow, Mark, Row, TextStyle, escape_xml, render_svg}; }
    { use schism::diagram::Mark::{Event, Down, Up}; }
    { use schism::diagram::TextStyle::{Plain, Scheduled, Violation}; }
    { use schism::expectation::{ActiveExpectation, ClusterView, Expectation, ExpectationLog,
        ExpectationResult, ExpectationWindow, ExpectedCondition, GaugeRange, Load, NodeStatus,
        StatusChange}; }
    { use schism::expectation::ExpectationWindow::{Now, Within, For, WithinOrAbort}; }
    { use schism::expectation::ExpectedCondition::{SeeMembers, OneLeader, NoLeader, Leads,
        NewLeader, LeaderStepsDown, Writes, CatchUp, Baseline, WriteShare, Gauge}; }
    { use schism::expectation::GaugeRange::{Is, Below, Above, Back}; }
    { use schism::experiment::{Experiment, Service}; }
    { use schism::explain::{NextCommands, expectations_report, failure_report, format_count,
        format_duration, format_number, full_run, join_lines, labelled, measurements_report,
        model_paths_report, pass_report, scenario_measurements_report, shell_quoted, summary,
        wrapped}; }
    { use schism::explorer::{ExploredNodes, Explorer, ExplorerOpening, ExplorerPage,
        SimulationModel}; }
    { use schism::fact::{Config, Entry, Fact, FactRecord, MemberFact, MemberStatus, NodeSet,
        ProtocolMessage}; }
    { use schism::fact::Fact::{Booted, Term, Appended, Elected, Committed, Applied, Acked,
        Configured, Snapshot, BecameCandidate, LeaderAppended, Sent, Handled, Custom, Member}; }
    { use schism::fact::MemberFact::{Joined, Left, Believes, Refutes, ReceivedBroadcast, Sent}; }
    { use schism::fact::MemberStatus::{Alive, Suspect, Down}; }
    { use schism::fact::ProtocolMessage::{VoteRequest, VoteResponse, Append, Heartbeat,
        AppendAccepted, AppendRejected, Snapshot, Committed, TermOnly}; }
    { use schism::fault::{ClockFault, CrashPoint, DiskCall, DiskFault, Disturbance, EffectKind,
        Endpoint, Fault, FaultKind, LinkFault, ManualStep, Nemesis, Overflow, Target}; }
    { use schism::fault::ClockFault::{Drifts, Wobbles, Jitters, Freezes}; }
    { use schism::fault::CrashPoint::{Before, AfterEffect}; }
    { use schism::fault::DiskCall::{Write, Sync}; }
    { use schism::fault::DiskFault::{Fails, Full, Slow, Lies, Tears, Misdirects, Flips, Loses,
        Wiped, Reverted}; }
    { use schism::fault::EffectKind::{Sync, Send, Answer}; }
    { use schism::fault::Endpoint::{Node, Client}; }
    { use schism::fault::Fault::{Crash, PowerLoss, Stop, Restart, Pause, Resume, Partition, Isolate,
        Cut, Heal, Hold, Release, Drop, Delay, Hurry, Disturb, CrashLoop, RestartAll,
        RollingRestart, Slow, Disk, Clock, Ring, Bridge, Flap, Double, Swap, Corrupt, Link, Retry,
        DoubleRequest, Manual, Mend, Backup, Clear}; }
    { use schism::fault::FaultKind::{Crashes, PowerLoss, Stops, Pauses, Partitions, Holds, Loss,
        Delays, Doubles, Overtaking, Congestion, Hurry, Slowness, DiskErrors, Clocks, DiskLies,
        Damage, Corruption, Retries, Disturbances}; }
    { use schism::fault::LinkFault::{Loses, Late, Narrow}; }
    { use schism::fault::ManualStep::{Begin, End, Next, Deliver, Repeat, Lose, Fire, Sync, GiveUp};
        }
    { use schism::fault::Overflow::{DropNewest, DropOldest, Block}; }
    { use schism::fault::Target::{Node, Role}; }
    { use schism::fault_timeline::{FaultInterval, FaultTimeline, Recovery, Span, recorder}; }
    { use schism::fault_timeline::recorder::{ObservedCluster, TimelineRecorder, find_stable_leader};
        }
    { use schism::gauge::{GaugeLog, GaugeRecord}; }
    { use schism::generate::{Shape, generate, random_node, vary}; }
    { use schism::html_report::{Article, OperationBar, conflict_data, history_data, page}; }
    { use schism::judge::{Agree, Always, Available, Consistent, Converges, ExpectationsMet,
        KeepsWrites, Linearizable, Membership, MetricWithinLimit, NoPanic, Property, Reach, Refines,
        RestoresBackups, Terminates, availability, backup, consistency, convergence, expectations,
        membership, metric_limit, refines, replication, termination, view_properties}; }
    { use schism::judge::availability::Available; }
    { use schism::judge::backup::RestoresBackups; }
    { use schism::judge::consistency::{ConsistencyModel, Consistent, KeepsWrites, Linearizable}; }
    { use schism::judge::convergence::Converges; }
    { use schism::judge::expectations::{ClusterState, ExpectationsMet, PROPERTY, StateCheck, aborts,
        expectation_results, format_short, named_nodes}; }
    { use schism::judge::membership::{BrokenClause, FaultFreePeriods, Membership, MembershipBounds,
        MembershipChecker}; }
    { use schism::judge::metric_limit::{MetricWithinLimit, format_millis, format_percent}; }
    { use schism::judge::refines::{Divergence, Model, RefinementResult, Refines, describe_accepted};
        }
    { use schism::judge::refines::RefinementResult::{Conforms, Diverges, Unknown}; }
    { use schism::judge::replication::{Reference, RefusalExplainer, describe_entry}; }
    { use schism::judge::termination::{NoPanic, Terminates}; }
    { use schism::judge::view_properties::{Agree, Always, Reach}; }
    { use schism::measurements::{AckedWrites, DurationHistogram, GaugeMeasurements,
        GroupMeasurements, Measurements, RecoveryTimes, add_run, count_acked_writes, measure,
        measure_group, rank, share}; }
    { use schism::metric::{Bound, METRIC_DESCRIPTIONS, Metric, MetricLimit}; }
    { use schism::metric::Bound::{Time, Share, Count}; }
    { use schism::metric::Metric::{Latency, Recovery, Leaderless, LeaderlessShare, Refused, Unknown,
        Outage, LostWrites, Gauge}; }
    { use schism::node::{ComponentAnswer, Event, Io, Node, Role, Runaway, Unreliable, Wire}; }
    { use schism::node::Event::{Request, Message, Timer, Synced, Stop}; }
    { use schism::observation::{Observation, observe}; }
    { use schism::reference::{CheckerState, Clause, Contradiction, FastLogChecker, InlineList,
        LogChecker, PersistentLogChecker, Refusal, Timeline, bit_packing, inline_list, list,
        log_checker, membership, packed, recall, symmetry}; }
    { use schism::reference::Clause::{OneLeader, TermNeverGoesBack, VoteNeverChanges,
        LeaderOnlyAppends, LogsMatch, LeaderIsComplete, CommitNeedsQuorum, DurableEntriesStay,
        CommitNeverGoesBack, OnlyCommittedIsApplied, AppliedInOrder, OneEntryAtAnIndex,
        ExecutedOnce, NoAcknowledgedWriteIsLost, ElectionNeedsQuorum, OneConfiguration,
        QuorumsIntersect, SnapshotIsApplied}; }
    { use schism::reference::Contradiction::{Leader, Term, Vote, Log, Durable, Predecessor,
        Committed, Quorum, Applied, Voters, Configuration, Snapshot, Index, MissingRequest}; }
    { use schism::reference::bit_packing::{BitPack, BitReader, BitWriter}; }
    { use schism::reference::inline_list::InlineList; }
    { use schism::reference::list::InlineList; }
    { use schism::reference::log_checker::{FastLogChecker, INDEX_MAX, LogChecker, NodeRecord,
        PersistentLogChecker, checker_state, entry_content, timeline}; }
    { use schism::reference::log_checker::checker_state::{CheckerState, VisibleState, request}; }
    { use schism::reference::log_checker::entry_content::{describe, of_voters, renamed, request,
        voters}; }
    { use schism::reference::log_checker::timeline::Timeline; }
    { use schism::reference::membership::{Belief, Clause, Group, Refusal}; }
    { use schism::reference::membership::Clause::{GenerationIsNew, BeliefsMoveForward,
        OwnIncarnation, RefutesHigher, DownStaysDown, RefutedSuspicionEnds, LiveMemberIsNotDown,
        FailureIsDetected, NewsSpread, BroadcastsReachAll, LoadIsBounded, AllAgree}; }
    { use schism::reference::packed::{BitPack, BitReader, BitWriter}; }
    { use schism::reference::recall::{CheckerState, VisibleState, content, request}; }
    { use schism::reference::recall::content::{describe, of_voters, renamed, request, voters}; }
    { use schism::reference::symmetry::{NodePermutation, RenameNodes, renamed_number, renamed_set};
        }
    { use schism::sabotage::{Sabotage, SabotageResult}; }
    { use schism::sabotage::Sabotage::{NoSync, EarlyAnswers, StaleDisk, EmptyDisk,
        EveryMessageTwice, TimersNeverFire}; }
    { use schism::saved_failure::{SavedFailure, failure_path, folder_name, list_saved, read}; }
    { use schism::scenario::{EndAction, ExpectationBuilder, GaugeSelection, InjectedFault,
        NodeSelection, Scenario, ScenarioTarget, all, baseline, crash, cut, disturb, flap, gauge,
        isolate, latency, leader, leader_among, leader_steps_down, lose, millis, new_leader,
        no_leader, no_leader_among, nodes, partition, pause, power_loss, restart_all,
        rolling_restart, secs, share_of_writes, stop}; }
    { use schism::scenario::EndAction::{Nothing, Heal, Restart, Resume}; }
    { use schism::schedule::{Action, Anchor, Noise, Schedule, Step, Timing, When, nearest_word,
        parse_micros, parse_seed}; }
    { use schism::schedule::Action::{Request, Fault, Expect, Load}; }
    { use schism::schedule::Anchor::{Elected, Acked, Answered, Down}; }
    { use schism::schedule::When::{At, After, On}; }
    { use schism::shrink::{Shrinker, keeps_expectations}; }
    { use schism::simulator::{Boot, ClientRequests, LoopIteration, NOTE_NOT_TRIGGERED, NodeState,
        Op, PausedRun, PendingMessage, Recording, Ret, RunState, catch_panic_text, execute,
        execute_continuation, execute_sabotaged, hosted_node, list_iterations, run_and_pause,
        run_to_state}; }
    { use schism::simulator::LoopIteration::{Step, Event}; }
    { use schism::simulator::hosted_node::{BootContext, HostEffect, HostedNode, SavedFile}; }
    { use schism::simulator::hosted_node::HostEffect::{Send, Answer, Arm, Disarm, Write, Sync,
        RecordFact, Gauge}; }
    { use schism::trace::{BackupRecord, Counts, DataDigest, Digest, End, EventKind, EventRecord,
        LinkCount, LossCause, MessageFault, NoiseFault, Panic, StableLeaderInterval, StepRecord,
        Trace, ViewRecord}; }
    { use schism::trace::End::{Settled, Unsettled, Panicked, Runaway, LimitReached, Unreliable,
        Open}; }
    { use schism::trace::EventKind::{Step, Quiesce, Up, Recovering, Down, Sent, Lost, Delivered,
        Timer, Request, Answer, Wrote, Synced, Fact, Role, Gauge, Log, Note}; }
    { use schism::trace::LossCause::{Cut, Dropped, Overflow, Corrupt, ReceiverDown}; }
    { use schism::trace::MessageFault::{Lost, Delayed, Duplicated, Reordered, Corrupted}; }
};

#[rustfmt::skip]
const _: () = {
    { use schism_cli::{command, experiments, find_scenario, live_commands, live_scenarios, mutants,
        scenarios, systems, targets}; }
    { use schism_cli::live_commands::register; }
    { use schism_cli::live_scenarios::{register, run_scenarios}; }
    { use schism_cli::systems::register; }
};

#[rustfmt::skip]
const _: () = {
    { use schism_commands::{Cli, LiveOptions, LiveResult, LiveScenario, Scenario, Streams, cli,
        create_temp_folder, matrix, mutant, mutants, registers_as_json_lines, scenarios}; }
    { use schism_commands::matrix::{ExperimentPhases, Figures, Matrix, MatrixGroup, MatrixRow,
        MatrixTarget, PromiseResult, PromiseVerdict, Score, Sweep, SweepPoint, Weights}; }
    { use schism_commands::matrix::PromiseVerdict::{Pass, Fail, Unknown}; }
    { use schism_commands::mutant::{MutantInfo, register_mutant}; }
};

#[rustfmt::skip]
const _: () = {
    { use schism_foca::{Config, Status, Timer, member, mutants, targets}; }
    { use schism_foca::Timer::{Library, Announce}; }
    { use schism_foca::member::{ContactState, EventRuntime, Hooks, Member, Packet, boot}; }
    { use schism_foca::mutants::{Mutant, all}; }
    { use schism_foca::targets::{NOTICED, SCENARIOS, bounds, group_check, group_claim, load,
        register, register_mutants}; }
};

#[rustfmt::skip]
const _: () = {
    { use schism_history::{ClientId, Error, History, NodeId, RequestId, Seed, Spec, SyncToken, Time,
        TimerId, Verdict, consistency, error, history, id, linearizability, recorder, seed, spec,
        stream, testing, time, verdict}; }
    { use schism_history::consistency::{ConsistencyFinding, ConsistencyModel, ConsistencyViolation,
        SEQUENTIAL, check, check_with_initial}; }
    { use schism_history::consistency::ConsistencyFinding::{Satisfied, Violated, Unknown}; }
    { use schism_history::consistency::ConsistencyModel::{Sequential, Session, ReadYourWrites,
        MonotonicReads, MonotonicWrites, WritesFollowReads}; }
    { use schism_history::error::Error; }
    { use schism_history::history::{History, Moment, Operation, Outcome}; }
    { use schism_history::history::Outcome::{Ok, Refused, Unknown}; }
    { use schism_history::id::{ClientId, NodeId, RequestId, SyncToken, TimerId}; }
    { use schism_history::linearizability::{BYTES_PER_STEP, Finding, PROPERTY, Refutation, Tail,
        UniqueRegisterPrecheck, check, explain_tail, is_linearizable, witness}; }
    { use schism_history::linearizability::Finding::{Linearizable, Refuted, Unknown}; }
    { use schism_history::recorder::Recorder; }
    { use schism_history::seed::{Draws, Ratio, Seed, StableHasher}; }
    { use schism_history::spec::{RegisterAccess, Spec, access, counter, group, kv, map, object}; }
    { use schism_history::spec::access::{ChangePosition, ChangePositions, ChangePositionsHint,
        CollectionAccess, CollectionHint, Hinted, Hints, ListAccess, OpAndAnswer, RegisterAccess,
        RemovalOrder}; }
    { use schism_history::spec::access::ChangePosition::{Change, Between, AfterNumbered, Anywhere,
        Irrelevant}; }
    { use schism_history::spec::access::CollectionAccess::{Put, Take, FoundEmpty, UnknownTake}; }
    { use schism_history::spec::access::ListAccess::{Append, Scan}; }
    { use schism_history::spec::access::RegisterAccess::{Write, Read, Swap, FailedSwap}; }
    { use schism_history::spec::access::RemovalOrder::{Oldest, Newest, Smallest}; }
    { use schism_history::spec::counter::{Add, Counter, Op, Total}; }
    { use schism_history::spec::counter::Op::{Add, Total}; }
    { use schism_history::spec::group::{Broadcast, Group, Join, Leave, Members, Op, Ret}; }
    { use schism_history::spec::group::Op::{Join, Leave, Broadcast, Members}; }
    { use schism_history::spec::group::Ret::{Done, Members}; }
    { use schism_history::spec::kv::{Answer, Get, Op, Put, PutGet}; }
    { use schism_history::spec::kv::Op::{Put, Get}; }
    { use schism_history::spec::map::{Append, Cas, Delete, Get, Map, Op, Put, Ret, Scan, State}; }
    { use schism_history::spec::map::Op::{Put, Get, Cas, Delete, Append, Scan}; }
    { use schism_history::spec::map::Ret::{Done, Value, Swapped, Length, Lists}; }
    { use schism_history::spec::object::{Object, ObjectKind, Op, Ret, State, TransactionPart, Value,
        etcd}; }
    { use schism_history::spec::object::ObjectKind::{Register, MultiRegister, Counter, Set, Queue,
        Stack, PriorityQueue, Log, ListAppend, Lock, Semaphore, Etcd}; }
    { use schism_history::spec::object::Op::{Read, Write, Cas, Append, Transaction, Add, Count,
        Insert, Remove, Contains, Members, Enqueue, Dequeue, Push, Pop, Offer, Poll, Publish, Fetch,
        Extend, List, Acquire, Release, Take, Give, Etcd}; }
    { use schism_history::spec::object::Ret::{Done, Value, Flag}; }
    { use schism_history::spec::object::State::{Single, Keyed, Sequence, Set, Heap, Lock, Store}; }
    { use schism_history::spec::object::TransactionPart::{Read, Write, Extend}; }
    { use schism_history::spec::object::Value::{Nil, Number, Text, List}; }
    { use schism_history::spec::object::etcd::{Comparison, EtcdRequest, Field, Store}; }
    { use schism_history::spec::object::etcd::EtcdRequest::{Range, Put, Delete, Txn}; }
    { use schism_history::spec::object::etcd::Field::{Value, Modified, Created, Version}; }
    { use schism_history::stream::{Halt, HaltOf, StreamChecker, StreamSnapshot}; }
    { use schism_history::stream::Halt::{Refuted, BudgetSpent, MemorySpent, TooManyPending,
        InvalidInput}; }
    { use schism_history::testing::{ParseAnswer, at, history}; }
    { use schism_history::time::{DurationText, Time, micros}; }
    { use schism_history::verdict::{Failure, Verdict, Violation}; }
    { use schism_history::verdict::Verdict::{Pass, Fail, Unknown}; }
};

#[rustfmt::skip]
const _: () = {
    { use schism_live::{Direction, FaultyTransport, LineTransport, LinkFaults, MemoryTransport,
        PartitionState, Task, TcpProxy, TcpTransport, Transport, UdpTransport, cluster,
        control_socket, faulty_transport, maelstrom, processes, random_secret, resilience}; }
    { use schism_live::cluster::{HostStall, IncomingFrame, LiveCluster, LiveNode, NodeFiles,
        Settings, Wire, unsupported_reason}; }
    { use schism_live::control_socket::{ControlRequest, ControlSocket, send_command}; }
    { use schism_live::faulty_transport::{CounterValues, Counters, Direction, FaultyTransport,
        LinkFaults, PartitionState, Phase, sleep_until_due}; }
    { use schism_live::faulty_transport::Direction::{To, From}; }
    { use schism_live::faulty_transport::PartitionState::{Connected, Partitioned, Recovering}; }
    { use schism_live::faulty_transport::Phase::{Before, During, After}; }
    { use schism_live::maelstrom::{Broadcast, Echo, GCounter, Kafka, LinKv, MaelstromNode,
        ProtocolError, SaveHistory, Workload, WrongAnswer, check}; }
    { use schism_live::processes::{Process, SaveHistory, System}; }
    { use schism_live::resilience::{CallError, Calls, CallsByPhase, Client, ClientCounters,
        Criterion, Flags, Flaw, GRACEFUL_TARGET, Operation, Policy, Report, SERVER, Service,
        TestedClient, TrialKind, TrialResult, WriteResult, client_trials, run_trial, services,
        table, timestamp, trials, wait_for_cleanup}; }
    { use schism_live::resilience::CallError::{Unreachable, Refused}; }
    { use schism_live::resilience::Flaw::{NeverReconnects, LosesQueued, Couples, Leaks}; }
    { use schism_live::resilience::Operation::{Write, Read}; }
    { use schism_live::resilience::TrialKind::{Loss, Intermittent, Partial, Recovery, Cascade,
        Reconnect, LostAnswers, ManyClients}; }
    { use schism_live::resilience::WriteResult::{Stored, Queued, Failed}; }
    { use schism_live::resilience::services::{Echo, HttpTools, StdioTools, http, stdio, tools}; }
    { use schism_live::resilience::services::http::{HttpTools, HttpTransport}; }
    { use schism_live::resilience::services::stdio::{ChildTransport, StdioTools}; }
    { use schism_live::resilience::services::tools::{Tools, answer, expected, handshake, request,
        serve}; }
};

#[rustfmt::skip]
const _: () = {
    { use schism_protocols::{CustomModel, InSync, Raft, RaftCoverage, coverage_report, follow_paths,
        isr, protocol_model, raft, refinement, reports_raft, search, swim}; }
    { use schism_protocols::isr::{Action, Body, Bounds, Bug, Controller, Entry, Isr, Message,
        Replica, State, refines}; }
    { use schism_protocols::isr::Action::{Request, Fetch, Deliver, Lose, Shrink, RemoveLeader,
        Elect, LearnDecision, Restart, LosePower}; }
    { use schism_protocols::isr::Body::{Fetch, Records, Diverged}; }
    { use schism_protocols::isr::Bug::{UncleanElection, TruncatedToWatermark, AckedAlone,
        LastReplica, OutForGood}; }
    { use schism_protocols::isr::refines::{InSync, steps}; }
    { use schism_protocols::isr::refines::steps::{DECISION, FETCHED, JOINS, PRODUCED, REPLICATED,
        TRUNCATED}; }
    { use schism_protocols::protocol_model::{Bound, ProtocolModel, StateCodec}; }
    { use schism_protocols::raft::{Action, Body, Bounds, Bug, ConfigActivation, Content, Entry,
        EventCounts, LOG_MAX, MESSAGES_MAX, Message, NODES_MAX, REQUESTS_MAX, Raft, Role, Rules,
        Server, SnapshotMeta, State, TERMS_MAX, Voters, conformance, coverage, guards, refines}; }
    { use schism_protocols::raft::Action::{Timeout, RequestVote, Request, Replicate, Deliver, Lose,
        Restart, Compact, ChangeVoters, LeaveJoint}; }
    { use schism_protocols::raft::Body::{Vote, Voted, Append, Appended, Refused, Install}; }
    { use schism_protocols::raft::Bug::{VoteForgotten, OldTermCommitted, AckedAlone, LogNotCompared,
        TwoChanges, SuffixKept, RefusalIgnored}; }
    { use schism_protocols::raft::ConfigActivation::{OnAppend, OnApply}; }
    { use schism_protocols::raft::Content::{Empty, Request, Voters}; }
    { use schism_protocols::raft::Role::{Follower, Candidate, Leader}; }
    { use schism_protocols::raft::conformance::{Conformance, ConformanceFailure, ConformanceRefusal,
        ModelStep, NODES_MAX, POSSIBLE_STATES_MAX, PossibleState, ReportedState}; }
    { use schism_protocols::raft::conformance::ConformanceFailure::{Refused, TooManyStates}; }
    { use schism_protocols::raft::coverage::{Coverage, CoverageRow, CoveringPaths, Edge, PathStep,
        RaftCoverage, RelativeState, StepCause, coverage_digests, coverage_report}; }
    { use schism_protocols::raft::coverage::StepCause::{Campaign, VoteRequest, VoteReply, NewEntry,
        Append, Answer, Snapshot, Restart}; }
    { use schism_protocols::raft::guards::{Guard, GuardResult, Voter, accepts_after, can_campaign,
        can_commit, can_lead, can_vote, committed_after_append, is_quorum, must_write,
        require_leader}; }
    { use schism_protocols::raft::guards::Guard::{LeaderDoesNotCampaign, NextTerm, OnlyCandidate,
        Quorum, OnlyLeader, CurrentTerm, OneVote, UpToDateLog, AppendAtEnd, LogContent,
        OwnTermCommit, KnownToNode, AnswersRequest, DurableFirst, CommittedBeforeApplied,
        ApplyOrder, MessageWasSent, DurableAfterRestart}; }
    { use schism_protocols::raft::refines::Raft; }
    { use schism_protocols::refinement::{CustomModel, RefinementCheck, RefinementFailure,
        RefinementModel, STATES_MAX, UNREPORTED_STEPS_MAX}; }
    { use schism_protocols::refinement::RefinementFailure::{Refused, TooManyStates}; }
    { use schism_protocols::search::{Canonicalize, Exploration, ExplorationEnd, ExploreBuilder,
        Fairness, LivenessProperty, LivenessResult, Packing, Path, Progress, PropertyResult,
        PropertyResults, check_liveness, check_liveness_while, explore}; }
    { use schism_protocols::search::ExplorationEnd::{Complete, PropertyViolated, TimeLimit,
        StateLimit, LevelLimit, Stopped}; }
    { use schism_protocols::search::Fairness::{Unfair, Weakly, Strongly}; }
    { use schism_protocols::search::LivenessResult::{Holds, Violated, Unknown}; }
    { use schism_protocols::search::PropertyResult::{Holds, Violated, Reached, Unreachable, Unknown,
        NotChecked}; }
    { use schism_protocols::swim::{Action, Bounds, Bug, Member, Message, State, Status, Swim, View};
        }
    { use schism_protocols::swim::Action::{Suspect, Gossip, Deliver, Lose, Expire, Crash}; }
    { use schism_protocols::swim::Bug::{RefutedWithoutNewIncarnation, DownForgotten,
        OldNewsBelieved}; }
    { use schism_protocols::swim::Status::{Alive, Suspect, Down}; }
};

#[rustfmt::skip]
const _: () = {
    { use schism_raft::{Config, Message, Status, Timer, mutants, raft_rs, targets}; }
    { use schism_raft::Timer::{Tick, Reads, Sync, Apply}; }
    { use schism_raft::mutants::{Mutant, all, find}; }
    { use schism_raft::raft_rs::{Server, boot, membership}; }
    { use schism_raft::raft_rs::membership::{config_fact, decode_change, membership_change,
        node_argument, with_admin_requests}; }
    { use schism_raft::targets::{EXPERIMENTS, MAX_APPLY_STALL_MS, MAX_SYNC_DELAY, SCENARIOS,
        WRITE_TIME_LIMIT, mutant_check, raft_check, raft_claim, raft_config, register,
        register_mutants, with_apply_stalls, write_time_limit}; }
};
