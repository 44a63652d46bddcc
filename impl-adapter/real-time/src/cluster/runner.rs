//! Runs scenarios on hosted nodes with real sockets, timers and files, for `schism check --live`.

use super::{LiveCluster, Settings, Wire, unsupported_reason};
use crate::runner::{ClusterFactory, RealTimeRunner};
use crate::transport::Loopback;
use crate::{lock, new_folder_in};
use schism::check::{Check, ScenarioResult};
use schism::internal::FaultSupport;
use schism::internal::FaultSupport::{Full, Impossible, Partial};
use schism::internal::Runner;
use schism::time::{Time, micros};
use schism::{Error, Node, Schedule};
use schism_core::campaign::StopFlag;
use schism_core::expectation::ExpectationWindow;
use schism_core::fault::{Fault, FaultKind, LinkFault};
use schism_core::schedule::{Action, Timing, When};
use schism_recording::trace::{End, Trace};
use schism_search::any_node::{erase_trace, restore_trace};
use schism_simulator::{Op, Recording};
use std::io;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

/// Maximum number of nodes. With more of them in one process, the result would depend mostly on the
/// speed of the machine.
const NODES_MAX: u32 = 64;
/// Time between two looks at whether the user wants to stop.
const STOP_POLL: Duration = Duration::from_millis(50);

/// How the nodes of a scenario are hosted.
#[derive(Clone, Debug)]
pub struct Hosting {
    /// Whether the nodes are connected by TCP instead of UDP.
    pub uses_tcp: bool,
    /// All times of the scenario are divided by this. The check must divide those of its nodes.
    pub speed: f64,
    /// The folder for the files of the nodes. The caller deletes it.
    pub folder: PathBuf,
    /// Ends all faults early. The cluster must still recover.
    pub stop: StopFlag,
}

/// The result of a scenario on hosted nodes.
pub struct HostedRun<N: Node> {
    /// The verdict and the report.
    pub result: ScenarioResult,
    /// The record of the run.
    pub trace: Trace<N>,
    /// The longest time that the host kept nodes waiting.
    pub longest_stall: Duration,
    /// The longest such time with which a missed time limit counts as a failure.
    pub allowed_stall: Duration,
}

/// Runs a scenario once on real sockets. `allowed_stall` returns [`Settings::max_host_stall`] for a number
/// of nodes.
///
/// # Errors
/// The text is no schedule, a real cluster cannot run it, or this machine prevented the run.
pub fn run_scenario<N: Node<Message: Wire, View: Clone + Send>>(
    check: Check<N>,
    allowed_stall: &dyn Fn(u32) -> Duration,
    (name, text): (&str, &str),
    hosting: Hosting,
) -> Result<HostedRun<N>, Error> {
    let schedule = speed_up(&text.parse()?, hosting.speed);
    if let Some(why) = unsupported_reason(&schedule) {
        return Err(Error::new(format!("{why}; run it in the simulator, without --live")));
    }
    let nodes = schedule.nodes;
    if nodes > NODES_MAX {
        let text = format!("{nodes} nodes are too many for real sockets: at most {NODES_MAX}");
        return Err(Error::new(text));
    }
    let check = check.nondeterministic();
    let allowed_stall = allowed_stall(nodes);
    let settings = Settings { max_host_stall: allowed_stall, ..Settings::default() };
    let longest_stall = Mutex::default();
    let factory = HostedFactory { check: check.clone(), settings, hosting, longest_stall };
    let runner = RealTimeRunner::new(factory);
    let trace = erase_trace(runner.run(&schedule));
    let longest_stall = *lock(&runner.factory.longest_stall);
    if let End::Unreliable { reason } = &trace.end {
        return Err(Error::new(format!("cannot run the cluster: {reason}")));
    }
    let verdict = check.erase().judge(&trace, nodes, !matches!(trace.end, End::Open));
    let trace = restore_trace(trace);
    let result = check.judge_recorded_scenario(name, &schedule, &trace, verdict);
    Ok(HostedRun { result, trace, longest_stall, allowed_stall })
}

/// Whether hosted nodes can have a kind of fault.
pub const fn fault_support(kind: FaultKind) -> FaultSupport {
    match kind {
        FaultKind::Stops | FaultKind::Partitions => Full,
        FaultKind::Crashes => Partial("no crash points"),
        FaultKind::Delays => Partial("only a delay per link (`latency`)"),
        FaultKind::Loss => Partial("only a loss rate per link (`lose`)"),
        FaultKind::Congestion => Partial("no `drop-oldest`"),
        _ => Impossible("it needs the simulator"),
    }
}

struct HostedFactory<N: Node> {
    check: Check<N>,
    settings: Settings,
    hosting: Hosting,
    /// The longest stall of the host in the last run.
    longest_stall: Mutex<Duration>,
}

impl<N: Node<Message: Wire, View: Clone + Send>> ClusterFactory for HostedFactory<N> {
    type Node = N;
    type Cluster = LiveCluster<N, Loopback>;

    const STARTS_PROGRAMS: bool = false;

    fn fault_support(&self, kind: FaultKind) -> FaultSupport {
        fault_support(kind)
    }

    async fn start(&self, schedule: &Schedule<Op<N>>) -> io::Result<Self::Cluster> {
        let endpoints = Loopback::connect(schedule.nodes, self.hosting.uses_tcp).await?;
        let folder = new_folder_in(&self.hosting.folder);
        LiveCluster::start(self.check.clone(), endpoints, &folder, self.settings)
    }

    async fn run(
        &self,
        mut cluster: Self::Cluster,
        schedule: &Schedule<Op<N>>,
        _: Recording,
    ) -> io::Result<Trace<N>> {
        let stop_requested = async {
            while !self.hosting.stop.is_requested() {
                tokio::time::sleep(STOP_POLL).await;
            }
        };
        tokio::select! {
            done = cluster.run_schedule(schedule) => done?,
            () = stop_requested => cluster.quiesce().await?,
        }
        *lock(&self.longest_stall) = cluster.stall().longest;
        Ok(cluster.into_trace())
    }
}

/// The same schedule with all times divided by `speed`. Faults that a real cluster cannot have stay
/// unchanged.
fn speed_up<Op: Clone>(schedule: &Schedule<Op>, speed: f64) -> Schedule<Op> {
    let mut faster = schedule.clone();
    let divide = |divide: &mut Duration| *divide = divide.div_f64(speed);
    let Timing { client_timeout, linger, .. } = &mut faster.timing;
    [client_timeout, linger].into_iter().for_each(divide);
    for step in &mut faster.steps {
        match &mut step.when {
            When::At(time) => *time = Time(micros(Duration::from_micros(time.0).div_f64(speed))),
            When::After(after) | When::On(_, after) => divide(after),
        }
        match &mut step.action {
            Action::Expect(expect) => match &mut expect.window {
                ExpectationWindow::Now => {}
                ExpectationWindow::Within(time)
                | ExpectationWindow::For(time)
                | ExpectationWindow::WithinOrAbort(time) => divide(time),
            },
            Action::Load(load) => [&mut load.every, &mut load.lasts].into_iter().for_each(divide),
            Action::Fault(fault) => speed_up_fault(fault, speed),
            Action::Request { .. } => {}
        }
    }
    faster
}

fn speed_up_fault(fault: &mut Fault, speed: f64) {
    let divide = |divide: &mut Duration| *divide = divide.div_f64(speed);
    match fault {
        Fault::RollingRestart { every } => divide(every),
        Fault::Flap { every, lasts, .. } => [every, lasts].into_iter().for_each(divide),
        Fault::Link { what, lasts, .. } => {
            divide(lasts);
            match what {
                LinkFault::Late { by } => divide(by),
                LinkFault::Narrow { per_second, .. } => {
                    *per_second = (f64::from(*per_second) * speed) as u32;
                }
                _ => {}
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_times_of_a_scenario_are_divided() {
        let slow: Schedule<schism::spec::kv::Op> =
            "nodes 3  quiet  linger 6s  survives loss partitions stops delays
  @0ms   load c0 -> leader every 50ms for 20s
  @1s    expect a leader within 10s
  @2s    latency n1 -> n2 by 60ms for 10s
  @4s    flap n1 | n2 every 400ms for 2s
  @+2s   rolling-restart every 1s
"
            .parse()
            .expect("it is a schedule");
        let fast: Schedule<schism::spec::kv::Op> =
            "nodes 3  quiet  client-timeout 500ms  linger 3s  \
         survives loss partitions stops delays
  @0ms   load c0 -> leader every 25ms for 10s
  @500ms expect a leader within 5s
  @1s    latency n1 -> n2 by 30ms for 5s
  @2s    flap n1 | n2 every 200ms for 1s
  @+1s   rolling-restart every 500ms
"
            .parse()
            .expect("it is a schedule");
        assert_eq!(speed_up(&slow, 2.0).to_string(), fast.to_string());
        assert_eq!(speed_up(&slow, 1.0), slow);
    }
}
