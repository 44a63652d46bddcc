//! Runs scenarios on real sockets, with real timers and files, for `schism check --live`.
//!
//! A live cluster is idle most of the time, so several run in parallel, each on its own thread.

use schism::check::Check;
use schism::expectation::ExpectationWindow;
use schism::fault::{Fault, LinkFault};
use schism::judge::MetricWithinLimit;
use schism::schedule::{Action, Timing, When};
use schism::simulator::Op;
use schism::time::{Time, micros};
use schism::{Error, Node, NodeId, Schedule};
use schism_commands::{
    Cli, LiveOptions, LiveResult, LiveScenario, create_temp_folder, registers_as_json_lines,
};
use schism_foca::{self as swim, targets as foca_targets};
use schism_live::cluster::{LiveCluster, Settings, Wire, unsupported_reason};
use schism_live::{TcpTransport, Transport, UdpTransport};
use schism_protocols::Raft;
use schism_raft::{Config, raft_rs, targets};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[cfg(test)]
mod tests;

/// Tick of live Raft servers. That of simulated ones is too short for real disks.
pub(super) const TICK: Duration = Duration::from_millis(30);

/// Registers live runs with a command line.
pub fn register(cli: Cli) -> Cli {
    cli.live(run_scenarios)
}

/// Runs these scenarios in parallel. `report` gets the index and the result of each as soon as
/// it ends, so not in order.
pub fn run_scenarios(
    plays: &[LiveScenario],
    live: &LiveOptions,
    report: &mut dyn FnMut(usize, Result<LiveResult, Error>),
) {
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let jobs = if live.jobs == 0 { cores() } else { live.jobs };
    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(jobs).build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            let error = Error::new(format!("cannot start a runtime: {error}"));
            (0..plays.len()).for_each(|place| report(place, Err(error.clone())));
            return;
        }
    };
    let (sender, receiver) = std::sync::mpsc::channel();
    for (place, play) in plays.iter().enumerate() {
        let (play, live, sender) = (play.clone(), live.clone(), sender.clone());
        runtime.spawn_blocking(move || {
            // After a request to stop, no further scenario is started.
            if !live.stop.is_requested() {
                // Ignore errors: the receiver may be gone.
                let _ = sender.send((place, run_scenario(&play, &live)));
            }
        });
    }
    drop(sender);
    receiver.into_iter().for_each(|(place, result)| report(place, result));
}

/// Runs one scenario on the target that it names.
fn run_scenario(play: &LiveScenario, live: &LiveOptions) -> Result<LiveResult, Error> {
    let swim = swim::Config::default();
    let swim = swim::Config { period: swim.period.div_f64(live.speed), ..swim };
    let tick = TICK.div_f64(live.speed);
    let raft = Config { tick, ..Config::default() };
    let name = play.target.strip_prefix("mutant:").unwrap_or_default();
    if let Some(mutant) = schism_raft::mutants::find(name) {
        return run_raft(targets::mutant_check(mutant, raft), raft, play, live);
    }
    if let Some(mutant) =
        schism_foca::mutants::all().iter().find(|mutant| mutant.info.is_called(name))
    {
        return run_swim(foca_targets::group_check(swim, mutant.boot(swim)), swim, play, live);
    }
    if play.target == "foca" {
        return run_swim(
            foca_targets::group_check(swim, schism_foca::member::boot(swim)),
            swim,
            play,
            live,
        );
    }
    match targets::raft_config(&play.target, raft) {
        Some(raft) => run_raft(targets::raft_check(raft), raft, play, live),
        None => Err(Error::new(format!(
            "{} cannot be run on real sockets; only raft-rs, foca and their mutants can",
            play.target
        ))),
    }
}

fn run_raft(
    check: Check<raft_rs::Server>,
    config: Config,
    play: &LiveScenario,
    live: &LiveOptions,
) -> Result<LiveResult, Error> {
    let stall = config.tick * config.election_ticks / 3;
    run_with_check(check, |_| stall, play, live)
}

fn run_swim(
    check: Check<schism_foca::member::Member>,
    config: swim::Config,
    play: &LiveScenario,
    live: &LiveOptions,
) -> Result<LiveResult, Error> {
    run_with_check(check, |nodes| config.suspicion(nodes) / 3, play, live)
}

/// Runs a scenario with these nodes. `stall` returns the longest stall of the host, for this number
/// of nodes, with which a missed time limit still counts as a failure.
fn run_with_check<N: Node<Message: Wire>>(
    check: Check<N>,
    stall: impl Fn(u32) -> Duration,
    play: &LiveScenario,
    live: &LiveOptions,
) -> Result<LiveResult, Error> {
    let schedule: Schedule<Op<N>> = play.text.parse()?;
    let schedule = speed_up(&schedule, live.speed);
    if let Some(why) = unsupported_reason(&schedule) {
        return Err(Error::new(format!("{why}; run it in the simulator, without --live")));
    }
    if schedule.nodes > NODES_MAX {
        let text = format!("{} nodes are too many for real sockets: at most", schedule.nodes);
        return Err(Error::new(format!("{text} {NODES_MAX}")));
    }
    let check = if live.refines { check.refines(Raft) } else { check };
    let limits = live.limits.iter();
    let check = limits.fold(check, |check, limit| check.property(MetricWithinLimit::new(*limit)));
    let check = check.nondeterministic();
    let settings = Settings { max_host_stall: stall(schedule.nodes), ..Settings::default() };
    let folder = create_temp_folder();
    let folder = folder.map_err(|error| describe_io_error("create a temporary folder", &error))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| describe_io_error("start a runtime", &error))?;
    let ran = runtime.block_on(async {
        let ids = (1..=schedule.nodes).map(NodeId);
        if live.over == "tcp" {
            run_cluster(
                &check,
                &schedule,
                TcpTransport::loopback(ids).await?,
                folder.path(),
                settings,
                live,
            )
            .await
        } else {
            run_cluster(
                &check,
                &schedule,
                UdpTransport::loopback(ids).await?,
                folder.path(),
                settings,
                live,
            )
            .await
        }
    });
    let LiveRun { trace, ruling, lasted, late } =
        ran.map_err(|error| describe_io_error("run the cluster", &error))?;
    let result = check.judge_recorded_scenario(&play.name, &schedule, &trace, ruling);
    let files = match &live.save {
        Some(folder) => save_run(
            folder,
            play,
            result.checked.verdict.word(),
            registers_as_json_lines(&trace.history),
        )
        .map_err(|error| describe_io_error("save the run", &error))?,
        None => Vec::new(),
    };
    let messages = [trace.counts.sent, trace.counts.delivered];
    Ok(LiveResult {
        scenario: result,
        duration: lasted,
        longest_delay: late,
        max_delay: settings.max_host_stall,
        messages,
        files,
    })
}

/// Maximum number of nodes. With more of them in one process, the result would depend mostly on the
/// speed of the machine.
const NODES_MAX: u32 = 64;

fn describe_io_error(what: &str, error: &std::io::Error) -> Error {
    Error::new(format!("cannot {what}: {error}"))
}

/// The result of a live run.
struct LiveRun<N: Node> {
    trace: schism::Trace<N>,
    ruling: schism::check::RunVerdict,
    lasted: Duration,
    late: Duration,
}

/// Runs a schedule on these endpoints, until it ends or the user stops it.
async fn run_cluster<N: Node<Message: Wire>, T: Transport>(
    check: &Check<N>,
    schedule: &Schedule<Op<N>>,
    endpoints: Vec<T>,
    disks: &Path,
    settings: Settings,
    live: &LiveOptions,
) -> std::io::Result<LiveRun<N>> {
    let mut cluster = LiveCluster::start(check.clone(), endpoints, disks, settings)?;
    tokio::select! {
        done = cluster.run_schedule(schedule) => done?,
        // All faults end first, and the cluster must recover.
        () = stop_requested(live) => cluster.quiesce().await?,
    }
    let (lasted, late) = (Duration::from_micros(cluster.now().0), cluster.stall().longest);
    let (trace, ruling) = cluster.finish();
    Ok(LiveRun { trace, ruling, lasted, late })
}

async fn stop_requested(live: &LiveOptions) {
    while !live.stop.is_requested() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Saves the scenario, which the simulator can run too, and the history of the clients.
fn save_run(
    folder: &Path,
    play: &LiveScenario,
    verdict: &str,
    history: Option<(String, usize)>,
) -> std::io::Result<Vec<(&'static str, PathBuf)>> {
    let name = play.name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "-");
    let folder = folder.join(name);
    fs::create_dir_all(&folder)?;
    let schedule = folder.join("played.schedule");
    let text = format!(
        "# {} on real sockets: {verdict}\n#\n# target  {}\n{}",
        play.name, play.target, play.text
    );
    fs::write(&schedule, text)?;
    let mut files = vec![("schedule", schedule)];
    let path = folder.join("history.jsonl");
    match history {
        Some((text, _)) => {
            fs::write(&path, text)?;
            files.push(("history", path));
        }
        // Remove the history of an earlier run, so that it isn't mistaken for this one's.
        None if path.exists() => fs::remove_file(path)?,
        None => {}
    }
    Ok(files)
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
