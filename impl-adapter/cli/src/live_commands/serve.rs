//! `schism serve`: runs a cluster on real sockets, prints the state of its nodes as it changes, and
//! judges the run at the end.

use super::{FAILED, PASSED, block_on, describe_error, fault, print};
use clap::Parser;
use schism::check::{Check, RunVerdict};
use schism::history::Outcome;
use schism::{ClientId, Node, NodeId, Role, Seed, Spec};
use schism_commands::{Streams, create_temp_folder};
use schism_core::quote;
use schism_foca as swim;
use schism_foca::member::Member;
use schism_foca::targets as foca_targets;
use schism_raft::raft_rs::Server;
use schism_raft::{Config, raft_rs, targets};
use schism_real_time::cluster::{LiveCluster, Settings, Wire};
use schism_real_time::control_socket::{ControlRequest, ControlSocket};
use schism_real_time::transport::Loopback;
use schism_recording::trace::Trace;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

/// Run a cluster on real sockets, timers and files, until Ctrl-C
///
/// Prints the state of each node whenever it changes, while clients write and read.
/// Use `schism fault` in another terminal to break the network. At the end the run
/// is checked for the same properties as simulated runs. A live run cannot be
/// replayed: use `schism check` to find a failure again.
///
/// Exit codes: 0 all properties held; 1 one failed; 2 misuse, or an internal error;
/// 3 unknown: a time limit was missed, but this machine had stalled.
#[derive(Parser, Debug)]
#[command(verbatim_doc_comment)]
pub(super) struct Serve {
    /// System to run
    #[arg(value_name = "TARGET")]
    target: ServeTarget,
    /// Number of nodes
    #[arg(long, value_name = "N", default_value = "3")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=64))]
    nodes: u32,
    /// Kind of sockets
    #[arg(long, value_name = "KIND", default_value = "udp")]
    over: SocketKind,
    /// End after this number of seconds, once all faults have
    /// ended and all nodes have recovered [default: run until
    /// Ctrl-C]
    #[arg(long, value_name = "S", value_parser = seconds, verbatim_doc_comment)]
    seconds: Option<Duration>,
    /// Number of client requests per second
    #[arg(long, value_name = "N", default_value = "5")]
    #[arg(value_parser = clap::value_parser!(u32).range(0..=1000))]
    rate: u32,
    /// Directory for the files of the nodes, which recover from
    /// what an earlier cluster left there [default: a temporary
    /// one]
    #[arg(long, value_name = "DIR", verbatim_doc_comment)]
    disks: Option<PathBuf>,
    /// File for the address of the control socket, which `schism fault` reads
    #[arg(long, value_name = "FILE", default_value = super::DEFAULT_CONTROL_FILE)]
    control: PathBuf,
}

#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum ServeTarget {
    Foca,
    RaftRs,
}

#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum SocketKind {
    Udp,
    Tcp,
}

/// Protocol period of served SWIM nodes: longer than in the simulator, so that people can follow
/// the output.
const PROBE_PERIOD: Duration = Duration::from_millis(200);

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds: Option<f64> = text.parse().ok().filter(|seconds| *seconds > 0.0 && *seconds < 1e6);
    let span = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    span.ok_or_else(|| "expected a number of seconds above 0, such as 60 or 0.5".to_owned())
}

pub(super) fn run(options: &Serve, streams: &mut Streams<'_>) -> Result<u8, String> {
    let temporary =
        create_temp_folder().map_err(|error| describe_error("create a temporary folder", error))?;
    let disks = options.disks.as_deref().unwrap_or(temporary.path());
    match options.target {
        ServeTarget::Foca => {
            let config = swim::Config { period: PROBE_PERIOD, ..swim::Config::default() };
            let stall = config.suspicion(options.nodes) / 3;
            let settings = Settings { max_host_stall: stall, ..Settings::default() };
            let check = foca_targets::group_check(config, schism_foca::member::boot(config))
                .named("foca")
                .nondeterministic();
            serve_cluster::<schism_foca::member::Member>(&check, options, disks, settings, streams)
        }
        ServeTarget::RaftRs => {
            let config = Config { tick: schism_raft::targets::LIVE_TICK, ..Config::default() };
            let stall = config.tick * config.election_ticks / 3;
            let settings = Settings { max_host_stall: stall, ..Settings::default() };
            let check = targets::raft_check(config).named("raft-rs").nondeterministic();
            serve_cluster::<raft_rs::Server>(&check, options, disks, settings, streams)
        }
    }
}

fn serve_cluster<N: TerminalView<Message: Wire>>(
    check: &Check<N>,
    options: &Serve,
    disks: &std::path::Path,
    settings: Settings,
    streams: &mut Streams<'_>,
) -> Result<u8, String> {
    let failed = |error| describe_error("run the cluster", error);
    block_on(async {
        let uses_tcp = matches!(options.over, SocketKind::Tcp);
        let endpoints = Loopback::connect(options.nodes, uses_tcp).await.map_err(failed)?;
        let cluster = LiveCluster::start(check.clone(), endpoints, disks, settings);
        Session::new(cluster.map_err(failed)?, options, streams).run().await
    })?
}

/// Waits for Ctrl-C or, on Unix, for another signal that stops a command.
///
/// # Errors
/// No signal handler can be installed.
async fn shutdown_signal() -> std::io::Result<()> {
    #[cfg(unix)]
    {
        use std::task::Poll;
        use tokio::signal::unix::{SignalKind, signal};
        let numbers = schism_commands::stop_signals().into_iter();
        let signals = numbers.map(|number| signal(SignalKind::from_raw(number)));
        let mut signals = signals.collect::<std::io::Result<Vec<_>>>()?;
        std::future::poll_fn(|context| {
            let has_arrived = signals.iter_mut().any(|it| it.poll_recv(context).is_ready());
            if has_arrived { Poll::Ready(Ok(())) } else { Poll::Pending }
        })
        .await
    }
    #[cfg(not(unix))]
    tokio::signal::ctrl_c().await
}

/// A served cluster with its clients and its terminal output.
struct Session<'a, 's, N: TerminalView<Message: Wire>> {
    cluster: LiveCluster<N, Loopback>,
    options: &'a Serve,
    streams: &'a mut Streams<'s>,
    /// Last printed state of each node.
    printed_states: Vec<String>,
    /// Last printed line about the whole cluster.
    printed_agreement: Option<String>,
    /// Number of client requests so far.
    requests_sent: u64,
}

/// Why a session ended.
#[derive(PartialEq, Eq)]
enum EndReason {
    TimeUp,
    CtrlC,
    NodeEnded,
}

impl<'a, 's, N: TerminalView<Message: Wire>> Session<'a, 's, N> {
    fn new(
        cluster: LiveCluster<N, Loopback>,
        options: &'a Serve,
        streams: &'a mut Streams<'s>,
    ) -> Self {
        let printed_states = vec![String::new(); options.nodes as usize];
        Session {
            cluster,
            options,
            streams,
            printed_states,
            printed_agreement: None,
            requests_sent: 0,
        }
    }

    async fn run(mut self) -> Result<u8, String> {
        let failed = |error| describe_error("run the cluster", error);
        let mut control = ControlSocket::open(&self.options.control).await.map_err(failed)?;
        let no_signal = |error| describe_error("listen for Ctrl-C", error);
        let shutdown = shutdown_signal();
        tokio::pin!(shutdown);
        self.print_intro()?;
        let deadline = self.options.seconds.map(|span| Instant::now() + span);
        let mut end_reason = loop {
            self.print_changes()?;
            if self.cluster.is_over() {
                break EndReason::NodeEnded;
            }
            let next = self.next_request();
            tokio::select! {
                biased;
                result = &mut shutdown => {
                    result.map_err(no_signal)?;
                    break EndReason::CtrlC;
                }
                () = schism_real_time::faulty_transport::sleep_until_due(deadline) => break EndReason::TimeUp,
                Some(options) = control.next() => self.handle_command(options)?,
                () = schism_real_time::faulty_transport::sleep_until_due(next) => self.request().map_err(failed)?,
                handled = self.cluster.handle_next_event() => handled.map_err(failed)?,
            }
        };
        if end_reason == EndReason::TimeUp {
            tokio::select! {
                result = &mut shutdown => {
                    result.map_err(no_signal)?;
                    end_reason = EndReason::CtrlC;
                }
                settled = self.cluster.quiesce() => settled.map_err(failed)?,
            }
        }
        drop(control);
        self.print_verdict(&end_reason)
    }

    /// Prints what is running and how to break it.
    fn print_intro(&mut self) -> Result<(), String> {
        let Serve { nodes, over, target, rate, control, .. } = self.options;
        let over = if *over == SocketKind::Udp { "UDP" } else { "TCP" };
        let what = match target {
            ServeTarget::Foca => "let members join, leave and broadcast",
            ServeTarget::RaftRs => "write and read",
        };
        let clients = match rate {
            0 => String::new(),
            _ => format!("; clients {what}, {rate} times per second"),
        };
        let control = match control.to_str() {
            Some(super::DEFAULT_CONTROL_FILE) => String::new(),
            _ => format!(" --control {}", quote::shell(&control.display().to_string())),
        };
        print(
            self.streams,
            &format!(
                "{nodes} nodes on {over}, on this machine{clients}\nin another terminal: \
                 schism fault partition 0 1{control}   (Ctrl-C to stop)\n"
            ),
        )
    }

    /// When the next client request is due; `None` if the rate is 0.
    fn next_request(&self) -> Option<Instant> {
        let rate = u64::from(self.options.rate);
        let since = (self.requests_sent + 1).saturating_mul(1_000_000).checked_div(rate)?;
        Some(self.cluster.started_at() + Duration::from_micros(since))
    }

    fn request(&mut self) -> std::io::Result<()> {
        self.requests_sent += 1;
        let mut draws = Seed(self.requests_sent).fork_by_hash("serve").draws();
        let client = ClientId(draws.below(3) as u32);
        let node = NodeId::from_index(draws.below(u64::from(self.options.nodes)) as usize);
        let op = N::Spec::generate(&mut draws, self.requests_sent);
        self.cluster.request(client, node, op).map(|_| ())
    }

    fn handle_command(
        &mut self,
        ControlRequest { line, reply }: ControlRequest,
    ) -> Result<(), String> {
        let result = if line == "status" {
            Ok(self.status())
        } else {
            let result = fault::run_fault_command(&line, &mut self.cluster);
            let result = result.map_err(|error| describe_error("run the cluster", error))?;
            if let Ok(result) = &result {
                self.print_line(&format!("** {result}"))?;
            }
            result
        };
        // Ignore errors: the command that asked may have exited.
        let _ = reply.send(fault::format_reply(&result));
        Ok(())
    }

    fn status(&self) -> String {
        let line = |node: NodeId| match self.cluster.role_and_view(node) {
            Some((role, view)) => format!("{node}  {}", N::describe_node(role, &view)),
            None => format!("{node}  down"),
        };
        self.cluster.nodes().map(line).collect::<Vec<_>>().join("\n")
    }

    /// Prints the nodes whose state has changed since the last call.
    fn print_changes(&mut self) -> Result<(), String> {
        let mut views = Vec::new();
        for node in self.cluster.nodes() {
            let state = self.cluster.role_and_view(node);
            let text = match &state {
                Some((role, view)) => N::describe_node(*role, view),
                None => "down".to_owned(),
            };
            if self.printed_states[node.index()] != text {
                self.print_line(&format!("{node}  {text}"))?;
                self.printed_states[node.index()] = text;
            }
            views.extend(state.map(|(role, view)| (node, role, view)));
        }
        let agreement = N::describe_agreement(&views, self.options.nodes as usize);
        if self.printed_agreement != agreement {
            if let Some(agreement) = &agreement {
                self.print_line(&format!("== {agreement}"))?;
            }
            self.printed_agreement = agreement;
        }
        Ok(())
    }

    fn print_line(&mut self, text: &str) -> Result<(), String> {
        let line = format!("{:>12}  {text}\n", self.cluster.now().to_string());
        print(self.streams, &line)
    }

    fn print_verdict(self, end_reason: &EndReason) -> Result<u8, String> {
        let (late, lasted) = (self.cluster.stall().longest, self.cluster.now());
        let (trace, ruling) = self.cluster.finish();
        let (code, head) = match &ruling {
            RunVerdict::Held if *end_reason == EndReason::CtrlC => {
                (PASSED, "passed until it was stopped".to_owned())
            }
            RunVerdict::Held => (PASSED, "passed".to_owned()),
            RunVerdict::Broken(violation) => (FAILED, format!("FAILED, {}", violation.headline)),
            RunVerdict::Unknown(why) => (super::UNKNOWN, format!("unknown: {why}")),
        };
        let name = clap::ValueEnum::to_possible_value(&self.options.target);
        let name = name.map_or_else(String::new, |name| name.get_name().to_owned());
        let mut text = format!("\n{name}: {head}\n");
        if let RunVerdict::Broken(violation) = &ruling {
            text.push_str(&format!(
                "\n  {}\n\n  rule      {}\n",
                violation.explanation, violation.rule
            ));
            text.push_str("  evidence  seen in 1 of 1 runs; a live run cannot be replayed\n");
        }
        text.push_str(&summary(&trace, lasted, late));
        print(self.streams, &text)?;
        Ok(code)
    }
}

/// Totals of the run: duration, requests, messages, facts and the longest stall of the host.
fn summary<N: Node>(trace: &Trace<N>, lasted: schism::Time, late: Duration) -> String {
    let operations = &trace.history.operations;
    let ok =
        operations.iter().filter(|operation| matches!(operation.outcome, Outcome::Ok(_))).count();
    format!(
        "  ran       {lasted} live, {} requests, {ok} ok; {} messages sent, {} arrived\n  recorded  \
         {} facts; the host delayed nodes by at most {} ms\n",
        operations.len(),
        trace.counts.sent,
        trace.counts.delivered,
        trace.facts.len(),
        late.as_millis()
    )
}

/// A node type whose state `schism serve` can print.
pub(crate) trait TerminalView: Node {
    /// The state of one node. It is printed on every change, so it must not contain counters.
    fn describe_node(role: Role, view: &Self::View) -> String;

    /// The state that all nodes agree on; `None` as long as they don't.
    fn describe_agreement(all: &[(NodeId, Role, Self::View)], nodes: usize) -> Option<String>;
}

impl TerminalView for Server {
    fn describe_node(role: Role, view: &Self::View) -> String {
        match view.leader {
            _ if role.leads() => format!("leads term {}", role.term),
            Some(leader) => format!("follows {leader} in term {}", role.term),
            None => format!("knows no leader in term {}", role.term),
        }
    }

    fn describe_agreement(all: &[(NodeId, Role, Self::View)], nodes: usize) -> Option<String> {
        let (leader, role, _) = all.iter().find(|(_, role, _)| role.leads())?;
        let agrees = |view: &Self::View| view.leader == Some(*leader) && view.term == role.term;
        (all.len() == nodes && all.iter().all(|(_, _, view)| agrees(view)))
            .then(|| format!("all {nodes} follow {leader} in term {}", role.term))
    }
}

impl TerminalView for Member {
    fn describe_node(_: Role, view: &Self::View) -> String {
        let text = format!("{view:?}");
        // Drop the node's name: the caller prints it in front.
        text.split_once(' ').map_or(text.clone(), |(_, rest)| rest.to_owned())
    }

    fn describe_agreement(all: &[(NodeId, Role, Self::View)], nodes: usize) -> Option<String> {
        let is_complete = |view: &Self::View| view.member_count as usize + 1 == nodes;
        (all.len() == nodes && all.iter().all(|(_, _, view)| is_complete(view)))
            .then(|| format!("all {nodes} see each other"))
    }
}
