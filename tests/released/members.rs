//! Names the fields of documented types, and those of their functions that have no type parameters.

use super::store::{Registers, Store};
use schism::spec::kv::Op;

/// Compiles only if the type has these fields and, after the second semicolon, these functions.
macro_rules! has {
    ($type:ty; $($field:ident)*; $($function:ident)*) => {
        const _: () = {
            fn _members(_value: &$type) {
                $(let _ = &_value.$field;)*
                $(let _ = <$type>::$function;)*
            }
        };
    };
}

has! { schism::check::FalseAlarms; cases failures unknown elapsed; TWO_TRACES }
has! { schism::check::Trial; seed schedules cpu found; }
has! { schism::check::TrialFailure; failure original_steps steps shrink_runs shrink_cpu; }
has! { schism::check::Stopwatch; ; start elapsed }
has! { schism::check::Confirmation; name verdict replayed seed neighbours elapsed stopped
counterexample report; }
has! { schism::check::NeighbourStats; tried same_failure other_failure unknown idle failures;
failure_rate_bound }
has! { schism::check::ConstantFault; ; EXAMPLES kind parse }
has! { schism::check::Evaluation; runs faults measures properties experiment; merge }
has! { schism::check::PropertyTally; name is_safety held broken unknown first_broken first_unknown;
}
has! { schism::check::Cluster<Store>; ; from_check now advance partition heal kill restart
slow_network inject current_leader node_status wait_for_leader_change gauge request schedule judge
shrink save }
has! { schism::check::ReplayResult; ; is_stale }
has! { schism::check::CheckReport; name verdict property clause seed nodes tally vacuous
counterexample replayed report summary; new article add_line }
has! { schism::check::CheckVerdict; ; word }
has! { schism::check::CounterexampleSummary; file steps nodes faults original_steps shrink_runs
shrink_time digest schedule; }
has! { schism::check::KeptExpectations; cases_with_all cases always expectations; }
has! { schism::check::ScenarioResult; checked answers idle_expectations idle_steps measures
experiment digest; }
has! { schism::check::FailureRate; failures runs; share interval }
has! { schism::check::Settings; effort seed shrink_runs_max shrink_time_max save corpus time_min
replay_saved_first aliases replay stop sabotage command node_command page proptest; from_environment
is_full tests_sabotage base_seed }
has! { schism::check::SavedShrinkResult; before after failure minimal removed_lines changed
neighbour summary saved report; }
has! { schism::check::ScheduleSize; steps nodes faults; }
has! { schism::check::Check<Store>; subject settings; find_false_alarms confirm open_explorer
explore report_failure to_saved_failure run try_run replay vary_scenario run_scenario
judge_recorded_scenario count_kept_expectations shrink_saved survives linearizable keeps_writes
consistent available nondeterministic measure clients operations faults timing cases seed named
judge recording host settings into_cases }
has! { schism::check::Cases<Store>; ; trial hunt_once evaluate evaluate_schedule steady_load
schedule judge digest shrink }
has! { schism::dependency::Dependency<Registers>; ; named at }
has! { schism::fact::MemberStatus; ; is_active }
has! { schism::fact::Fact; ; is_detail }
has! { schism::fact::FactRecord; time order node incarnation fact; }
has! { schism::fact::Entry; term digest request; }
has! { schism::fact::Config; voters outgoing learners; }
has! { schism::fact::NodeSet; ; contains len is_empty iter }
has! { schism::fault::ManualStep; ; NEXT_MAX kind is_within }
has! { schism::fault::Disturbance; name arguments is_lasting; }
has! { schism::fault::FaultKind; ; ALL NOISE word description is_general }
has! { schism::fault::Nemesis; ; dependency_faults stale_dependency NONE new everything with without
only_of crashes power_loss stops pauses partitions holds loss delays doubles overtaking congestion
corruption retries hurry slowness disk_errors clocks disk_lies damage damaged_at_most disturbance
lasting_disturbance down_at_most includes roles down_limit damage_limit smallest_cluster
disturbances kinds }
has! { schism::fault::Fault; ; TIMES_MAX kind targets targets_mut }
has! { schism::fault::DiskFault; ; kind }
has! { schism::fault::ClockFault; ; SLOWEST FASTEST SWING_MAX SLICE }
has! { schism::fault::LinkFault; ; kind }
has! { schism::fault::Overflow; ; ALL word }
has! { schism::gauge::GaugeRecord; at node name value; }
has! { schism::gauge::GaugeLog; records; set clear }
has! { schism::judge::availability::Available; ; within }
has! { schism::judge::backup::RestoresBackups; budget; }
has! { schism::judge::consistency::Linearizable; budget; }
has! { schism::judge::consistency::Consistent; model budget; new }
has! { schism::judge::expectations::ClusterState; ; undecidable_reason check }
has! { schism::judge::expectations::StateCheck; actual nodes; }
has! { schism::judge::membership::Membership; ; within }
has! { schism::judge::membership::MembershipBounds; period suspicion spread_time fanout
max_messages; suspicion_window detection_time aftereffect_time join_time }
has! { schism::judge::membership::MembershipChecker<'_>; ; process_fact finish disagreement }
has! { schism::judge::membership::FaultFreePeriods<'_>; ; is_fault_free is_up long_outages }
has! { schism::judge::metric_limit::MetricWithinLimit; ; new }
has! { schism::judge::refines::Divergence; record guard source headline why table nodes; }
has! { schism::judge::replication::RefusalExplainer<'_, Registers>; ; position headline explain
explain_voters }
has! { schism::metric::MetricLimit; metric bound; }
has! { schism::node::Role; name term; NONE named leader follower candidate leads }
has! { schism::node::Io<Store>; read_clock detailed_facts; id peers incarnation now seed disk after
every cancel record_fact gauge wants_detailed_facts }
has! { schism::observation::Observation<'_, Store>; nodes history facts expectations backups
data_digests end ended; views stable_leaders fault_timeline detailed_facts gauges }
has! { schism::scenario::Scenario<Op>; ; named nodes lasting seed survives after schedule to_text }
has! { schism::scenario::InjectedFault; ; lasting }
has! { schism::scenario::EndAction; ; faults }
has! { schism::scenario::NodeSelection; ; see_each_other follow_one_leader follow_nobody take_writes
take_no_writes catch_up }
has! { schism::scenario::ExpectationBuilder; ; within within_or_abort throughout }
has! { schism::scenario::GaugeSelection; ; is below above back }
has! { schism::explorer::ExplorerOpening; failure path; }
has! { schism::explorer::SimulationModel<Store>; subject; moves draw_path new path_to_failure open }
has! { schism::explorer::Explorer; ; with_page port serve }
has! { schism::explorer::ExplorerPage; title known_failure opening_path nodes; opening_url_path
schedule rewrite_response }
has! { schism::saved_failure::SavedFailure; target failure digest effective_steps explanation origin
text; parse to_text write }
has! { schism::schedule::Schedule<Op>; nodes seed noise claim timing steps; one_line header new
has_expectations expects_gauges fault_count filter_steps without_step without_steps step_keys }
has! { schism::schedule::Noise; seed rate; }
has! { schism::schedule::Timing; latency client_latency client_timeout linger settle; DEFAULT }
has! { schism::schedule::Step<Op>; when action; }
has! { schism::schedule::When; ; absolute_time }
has! { schism::schedule::Action<Op>; ; targets targets_mut }
has! { schism::Disk<'_, Store>; ; append try_append put try_put sync try_sync sync_later read get }
has! { schism::Trace<Store>; digest history facts gauges views steps noise_faults stable_leaders
fault_timeline expectations recording end ended counts behaviours links roles dependencies backups
data_digests events; new begin_operation complete_operation record_role }
has! { schism_commands::matrix::ExperimentPhases; baseline during degradation recovered_after_us
survived; }
has! { schism_commands::matrix::Figures; ok refused unknown ok_per_second fast latency_p50_us
latency_p99_us outage_p50_us outage_p99_us rto_us acked_writes rpo leaderless; }
has! { schism_commands::matrix::Matrix; version seed runs targets groups stopped seconds; }
has! { schism_commands::matrix::MatrixGroup; name cases; }
has! { schism_commands::matrix::MatrixRow; name sentence group scenario runs faults figures
experiment promises command; }
has! { schism_commands::matrix::MatrixTarget; target sentence rows not_claimed score sweeps; }
has! { schism_commands::matrix::PromiseResult; case promise safety verdict broken_runs reason; }
has! { schism_commands::matrix::Score; health performance integrity recovery total weights; }
has! { schism_commands::matrix::Sweep; name points; }
has! { schism_commands::matrix::SweepPoint; value figures promises; }
has! { schism_commands::matrix::Weights; health performance integrity recovery; }
has! { schism_commands::mutant::MutantInfo; id name description caught_by nodes known_steps
known_schedule; is_called is_revealed_by }
has! { schism_commands::Streams<'_>; input out err terminal; }
has! { schism_commands::LiveOptions; over speed jobs save limits refines stop; }
has! { schism_commands::LiveResult; scenario duration longest_delay max_delay messages files; }
has! { schism_commands::LiveScenario; target name text; }
has! { schism_commands::Scenario; target name text; }
has! { schism_commands::Cli; ; modelled alias missing scenario demo canary main }
has! { schism_foca::member::ContactState; connected announce_scheduled; new }
has! { schism_foca::member::EventRuntime<'_>; io shared contact config hooks generation;
report_facts announce_later }
has! { schism_foca::mutants::Mutant; info; boot }
has! { schism_foca::Config; period size contacts joins_at_start min_transmissions
announce_to_down_every announce_every; lan suspicion }
has! { schism_foca::Status; id generation joined connected member_count members; }
has! { schism_history::consistency::ConsistencyViolation; clause why operations minimal; }
has! { schism_history::history::Operation<Registers>; request node op invoked outcome completed
was_resent step; pending precedes is_probe }
has! { schism_history::history::Moment; order time; }
has! { schism_history::history::History<Registers>; operations; }
has! { schism_history::id::NodeId; ; index from_index }
has! { schism_history::id::ClientId; ; PROBE }
has! { schism_history::id::RequestId; client number; }
has! { schism_history::linearizability::UniqueRegisterPrecheck; ; new is_unsupported memory_bytes
explains_all }
has! { schism_history::linearizability::Refutation; violation minimal prefix earlier_operations
right_answers knows_all_right_answers; }
has! { schism_history::linearizability::Tail<Registers>; history begins starts moment returned
was_right; }
has! { schism_history::recorder::Recorder<Registers>; ; new into_history }
has! { schism_history::seed::Seed; ; fork draws is_hit }
has! { schism_history::seed::Draws; ; bits below between chance weighted }
has! { schism_history::seed::Ratio; numerator denominator; new }
has! { schism_history::seed::StableHasher; ; new write_word }
has! { schism_history::spec::access::ChangePositions; positions explain_all_answers; }
has! { schism_history::spec::access::Hints<Registers>; register_access collection_access list_access
change_positions heap_bytes; NONE }
has! { schism_history::spec::object::etcd::EtcdRequest; ; parse to_name_and_args }
has! { schism_history::spec::object::etcd::Comparison; key field expected negated value; }
has! { schism_history::spec::object::Op; ; kind }
has! { schism_history::stream::StreamChecker<Registers>; ; new with_memory work snapshot set_initial
push finish }
has! { schism_history::stream::StreamSnapshot<Registers>; at starts calls returned; }
has! { schism_history::time::Time; ; ZERO millis since }
has! { schism_history::verdict::Violation; failure headline explanation rule at nodes operations; }
has! { schism_history::verdict::Failure; property clause; }
has! { schism_live::cluster::HostStall; longest ended_at; record_wait record_work
inconclusive_reason }
has! { schism_live::cluster::NodeFiles; ; open read write sync }
has! { schism_live::cluster::Settings; seed client_timeout quiesce_timeout max_host_stall; }
has! { schism_live::control_socket::ControlRequest; line reply; }
has! { schism_live::control_socket::ControlSocket; ; open next }
has! { schism_live::faulty_transport::Direction; ; both peer }
has! { schism_live::faulty_transport::LinkFaults; frame_rate; NONE loss breaks delay duplicate
reorder bandwidth frame_rate }
has! { schism_live::faulty_transport::Counters; ; state phase values count_refused frame_arrived }
has! { schism_live::faulty_transport::CounterValues; requests failed queued cut_count sent_while_cut
lost; }
has! { schism_live::maelstrom::WrongAnswer; clause explanation operations; }
has! { schism_live::processes::System; description install; check parse restart_with_rights
missing_program }
has! { schism_live::resilience::services::http::HttpTools; ; start address }
has! { schism_live::resilience::services::stdio::StdioTools; ; new }
has! { schism_live::resilience::services::tools::Tools; ; open handle }
has! { schism_live::resilience::services::Echo; ; start }
has! { schism_live::resilience::ClientCounters; retries queued delivered cached; }
has! { schism_live::resilience::Policy; attempt_timeout retries retry_pause queues_undelivered
reconnect_time; max_call_time }
has! { schism_live::resilience::Calls; requests ok failed; }
has! { schism_live::resilience::CallsByPhase; before during after; }
has! { schism_live::resilience::Criterion; what held; }
has! { schism_live::resilience::Flags; connection_lost recovered data_lost cascading_failure
graceful_degradation; named }
has! { schism_live::resilience::Report; version stamp seed duration_ms graceful target target_met
tests; new save read passed }
has! { schism_live::resilience::TrialResult; name kind service passed duration_ms flags expected
criteria retries queued delivered cached error metrics throughput; is_graceful }
has! { schism_live::resilience::Flaw; ; ALL word }
has! { schism_live::resilience::TrialKind; ; ALL word title expected }
has! { schism_live::LineTransport; ; new }
has! { schism_live::TcpTransport; ; listen address connections }
has! { schism_live::TcpProxy; ; start address cut is_cut lose_requests lose_answers heal }
has! { schism_live::UdpTransport; ; new address }
has! { schism_protocols::isr::Controller; epoch leader in_sync eligible; }
has! { schism_protocols::isr::Entry; epoch request; }
has! { schism_protocols::isr::Message; from to epoch body; }
has! { schism_protocols::isr::Isr; bounds bug; step }
has! { schism_protocols::isr::Bounds; nodes epochs requests messages restarts losses; }
has! { schism_protocols::isr::Bug; ; ALL }
has! { schism_protocols::protocol_model::Bound; name description default_value min max; }
has! { schism_protocols::raft::conformance::PossibleState; term vote role votes commit log; at last
}
has! { schism_protocols::raft::conformance::ConformanceRefusal; record guard accepted model
possible_states reported actions; }
has! { schism_protocols::raft::conformance::ModelStep; action guard nearest; }
has! { schism_protocols::raft::conformance::ReportedState; up term vote elected_term log commit
applied; }
has! { schism_protocols::raft::conformance::Conformance; ; new accepted possible_states nodes
may_lead known_commit check_fact }
has! { schism_protocols::raft::coverage::CoveringPaths; paths edges; compute }
has! { schism_protocols::raft::coverage::PathStep; action edge; }
has! { schism_protocols::raft::coverage::StepCause; ; ALL description }
has! { schism_protocols::raft::coverage::Coverage; ; numbers from_numbers add contains common_edges
edges table BOUNDS SNAPSHOTS CHANGES JOINT reachable add_run }
has! { schism_protocols::raft::coverage::CoverageRow; cause states edges outside_search; }
has! { schism_protocols::raft::guards::Guard; ; description source }
has! { schism_protocols::raft::guards::Voter; term can_choose role last_entry; }
has! { schism_protocols::raft::Bounds; nodes terms requests messages restarts snapshots changes
joint voters; PLAIN DEFAULT }
has! { schism_protocols::raft::Bug; ; ALL bounds }
has! { schism_protocols::raft::Rules; config_activation empty_entry; ETCD }
has! { schism_protocols::raft::Voters; current outgoing; simple is_joint all contains }
has! { schism_protocols::raft::Entry; term content; }
has! { schism_protocols::raft::EventCounts; restarts snapshots changes joint; }
has! { schism_protocols::raft::Message; from to term body; }
has! { schism_protocols::raft::Server; term vote role votes commit snapshot log next matched; }
has! { schism_protocols::raft::SnapshotMeta; index term voters; }
has! { schism_protocols::raft::State; servers network event_counts checker_state broken_clause; }
has! { schism_protocols::raft::Raft; bounds rules bug; with_bounds with_rules first_state step }
has! { schism_protocols::search::Progress; generated distinct depth frontier memory time; }
has! { schism_protocols::swim::Swim; bounds bug; }
has! { schism_protocols::swim::Bounds; nodes suspicions messages crashes; }
has! { schism_protocols::swim::Bug; ; ALL }
has! { schism_protocols::swim::State; members network suspicions crashes revived; }
has! { schism_protocols::swim::Member; crashed incarnation views; }
has! { schism_protocols::swim::View; status incarnation answered; }
has! { schism_protocols::swim::Message; from to about status incarnation answers; }
has! { schism_raft::mutants::Mutant; info; boot correct_config claim needs_raft_model }
has! { schism_raft::raft_rs::Server; ; applied_value }
has! { schism_raft::Message; ; with_flipped_bit }
has! { schism_raft::Config; pre_vote check_quorum lease_reads tick election_ticks heartbeat_ticks
initial_voters snapshot_every max_sync_delay low_limits every_tick; may_lag }
has! { schism_raft::Status; id term role vote leader commit applied last_index pending; leads }
