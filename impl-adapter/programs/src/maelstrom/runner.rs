//! Creates the check of nodes that speak the Maelstrom protocol, and the clusters on which its schedules run.

use super::checker::verify_trial;
use super::clients::{Clients, OperationSource, TypedClients};
use super::cluster::MaelstromCluster;
use super::dialect::LEGACY_TIMING;
use super::faults::fault_support;
use super::figures::Availability;
use super::options::Options;
use super::options::PRIMARY;
use super::protocol::{FollowsProtocol, ProtocolError};
use super::simulated::SimulatedMaelstrom;
use super::{MaelstromNode, Workload};
use crate::folder::new_folder;
use crate::platform;
use crate::typed_runner::{TypedRunner, Untyped};
use schism::check::Check;
use schism::history::History;
use schism::internal::{FaultSupport, env_var};
use schism::seed::Draws;
use schism::{Error, Nemesis};
use schism_core::fault::FaultKind;
use schism_core::gauge::GaugeLog;
use schism_core::schedule::{Schedule, Timing};
use schism_core::secrets::Secrets;
use schism_real_time::runner::quiesce::quiesce;
use schism_real_time::runner::schedule_run::ScheduleRun;
use schism_real_time::runner::{ClusterFactory, RealTimeRunner};
use schism_recording::trace::{Trace, ViewRecord};
use schism_search::any_node::{AnyNode, AnyOp, erase, restore_trace};
use schism_search::generate::{CaseStyle, Focus, Routing, Shape};
use schism_simulator::Recording;
use schism_target_file::search_path::{find_program, is_installed};
use schism_target_file::sources::CommandFiles;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Saves the clients' operations of a failing run, and returns a label and the path of each file.
pub type SaveHistory<W> = fn(&History<W>) -> Vec<(&'static str, PathBuf)>;

/// The faults that nodes must survive by default.
const CLAIM: [FaultKind; 3] = [FaultKind::Partitions, FaultKind::Delays, FaultKind::Overtaking];
/// The longest time between two steps of a short case.
const LONGEST_PAUSE: Duration = Duration::from_millis(40);

type GenerateOperation = Box<dyn Fn(&mut Draws, u64) -> AnyOp + Send + Sync>;

struct MaelstromFactory {
    /// The command that starts a node; empty if the user has given none.
    command: Vec<String>,
    options: Options,
    generate: GenerateOperation,
    clients: Box<dyn Fn() -> Box<dyn Clients> + Send + Sync>,
}

/// `command` starts a node, as Maelstrom's option `--bin` does. `options` are names and values of its other options,
/// such as `("rate", "100")`.
pub(crate) fn build_workload<W: Workload>(
    command: &[String],
    options: &[(&str, &str)],
    save_history: SaveHistory<W>,
) -> Result<BothTimes<W>, Error> {
    let options = Options::parse(W::NAME, options)?;
    Ok(build_check(source_of::<W>(), command, options, save_history, &W::add_properties))
}

/// The check of real processes, and the same nodes for the simulator.
pub(crate) struct BothTimes<W: Workload> {
    pub real: Check<MaelstromNode<W>>,
    simulated: SimulatedMaelstrom,
}

impl<W: Workload> BothTimes<W> {
    /// A check that can run in both kinds of time. Linearizability cannot be added later, so its checker is not compiled for `W`.
    pub(super) fn erase(self) -> Check<AnyNode> {
        self.real.erase().with_virtual_time(self.simulated)
    }
}

fn source_of<W: Workload>() -> OperationSource<W::Op> {
    OperationSource {
        name: W::NAME,
        first_read: W::first_read(),
        generate: W::generate,
        probe: W::probe,
    }
}

type AddProperties<'a, W> = &'a dyn Fn(Check<MaelstromNode<W>>) -> Check<MaelstromNode<W>>;

pub(super) fn build_check<W: Workload>(
    source: OperationSource<W::Op>,
    command: &[String],
    options: Options,
    save_history: SaveHistory<W>,
    add_properties: AddProperties<'_, W>,
) -> BothTimes<W> {
    let (shape, has_load) = (default_shape(source.name, &options), options.has_load());
    let availability = options.availability;
    let (generate, of_real_nodes) = (source.generate, source.clone());
    let factory = MaelstromFactory {
        command: command.to_vec(),
        options,
        generate: Box::new(move |draws, unique| (erase::<W>().op)(&generate(draws, unique))),
        clients: Box::new(move || new_clients::<W>(&of_real_nodes)),
    };
    let simulated = SimulatedMaelstrom {
        command: command.to_vec(),
        options: factory.options.clone(),
        case_style: factory.case_style(),
        clients: Box::new(move || new_clients::<W>(&source)),
    };
    let words = command.to_vec();
    let runner = Box::new(RealTimeRunner::new(factory));
    let new = schism::check::check_on(TypedRunner { runner, save_history: Box::new(save_history) });
    let find_files = move || files_of(&words);
    let mut new = new.with_programs(find_files.clone());
    new.subject.set_sources(CommandFiles(Box::new(find_files)));
    // A run under load is the whole test, as in Maelstrom.
    let mut new = add_properties(if has_load { new.cases(1) } else { new });
    (new.subject.shape, new.subject.recorded.records_measures) = (shape, has_load);
    new.subject.add_for_clients(Arc::new(FollowsProtocol));
    if let Some(share) = availability {
        new.subject.add(Arc::new(Availability(share)));
    }
    BothTimes { real: new, simulated }
}

/// The program of a command, and the files among its arguments, such as a script.
fn files_of(command: &[String]) -> Vec<PathBuf> {
    let path = env_var("PATH").unwrap_or_default();
    let program = command.first().and_then(|program| find_program(program, &path));
    let arguments = command.iter().skip(1).map(PathBuf::from);
    program.into_iter().chain(arguments).filter(|file| file.is_file()).collect()
}

fn new_clients<W: Workload>(source: &OperationSource<W::Op>) -> Box<dyn Clients> {
    Box::new(TypedClients::<W> { source: source.clone(), history: History::default() })
}

fn default_shape(workload: &str, options: &Options) -> Shape {
    // A short case has some latency, so that its few requests overlap.
    let (latency, claim) = match options.has_load() {
        true => (Duration::ZERO, Nemesis::new()),
        false => (LEGACY_TIMING.latency, CLAIM.into_iter().fold(Nemesis::new(), Nemesis::with)),
    };
    let latency = options.latency.unwrap_or(latency);
    // The timeouts of Maelstrom's clients.
    let client_timeout = match workload {
        "lin-kv" => (latency * 10).max(Duration::from_secs(1)),
        _ => Duration::from_secs(5),
    };
    let timing =
        Timing { latency, client_timeout, client_latency: Duration::ZERO, ..LEGACY_TIMING };
    let (nodes_min, operations, faults) = (Some(Shape::DEFAULT.nodes), 4..=30, 1..=3);
    Shape { nodes_min, operations, faults, long: false, claim, timing, ..Shape::DEFAULT }
}

/// Runs a schedule. Returns its record, and the violation of the protocol if there was one.
async fn run(
    mut cluster: MaelstromCluster,
    schedule: &Schedule<AnyOp>,
    secrets: &Secrets,
) -> std::io::Result<(Trace<AnyNode>, Option<ViewRecord<ProtocolError>>)> {
    ScheduleRun::new(&mut cluster, schedule).run().await?;
    quiesce(&mut cluster).await?;
    verify_trial(&cluster, &cluster.state.recorder.trace.end)?;
    let mut error = cluster.error.take();
    let mut trace = cluster.finish().await?;
    error.iter_mut().for_each(|record| record.view.hide_secrets(secrets));
    trace.hide_secrets(secrets);
    Ok((trace, error))
}

impl ClusterFactory for MaelstromFactory {
    type Node = Untyped<Option<ProtocolError>>;
    type Cluster = MaelstromCluster;

    fn fault_support(&self, kind: FaultKind) -> FaultSupport {
        fault_support(kind)
    }

    fn case_style(&self) -> CaseStyle {
        if self.options.has_load() {
            return CaseStyle::SteadyLoad(self.options.load());
        }
        CaseStyle::Focused(Focus {
            main_role: Some(PRIMARY),
            holds_elections: false,
            longest_pause: LONGEST_PAUSE,
            routing: Routing::AnyNode,
            overlaps_requests: true,
            takes_backups: false,
        })
    }

    fn generate_operation(&self, draws: &mut Draws, unique: u64) -> AnyOp {
        (self.generate)(draws, unique)
    }

    fn validate(&self, _: &Nemesis) -> Result<(), Error> {
        platform::require_linux("checking Maelstrom nodes")?;
        let Some(program) = self.command.first() else {
            let text = "add the command that starts a node after `--`, such as `-- ./my-node`";
            return Err(Error::new(text));
        };
        if !is_installed(program, &env_var("PATH").unwrap_or_default()) {
            return Err(Error::new(format!("there is no program `{program}`")));
        }
        Ok(())
    }

    fn validate_shape(&self, shape: &Shape) -> Result<(), Error> {
        self.options.validate_load(shape.clients.max(1))
    }

    async fn start(&self, schedule: &Schedule<AnyOp>) -> std::io::Result<MaelstromCluster> {
        let clients = (self.clients)();
        MaelstromCluster::start(&self.command, &new_folder(), schedule, &self.options, clients)
            .await
    }

    /// Leaves the figures out unless they are asked for, because reports show all gauges.
    async fn run(
        &self,
        cluster: MaelstromCluster,
        schedule: &Schedule<AnyOp>,
        wanted: Recording,
    ) -> std::io::Result<Trace<Self::Node>> {
        let secrets = Secrets::of_command(&self.command);
        let hide =
            |it: std::io::Error| std::io::Error::new(it.kind(), secrets.hidden(it.to_string()));
        let (erased, error) = run(cluster, schedule, &secrets).await.map_err(hide)?;
        let mut trace: Trace<Self::Node> = restore_trace(erased);
        if let Some(ViewRecord { at, node, incarnation, view }) = error {
            trace.views.push(ViewRecord { at, node, incarnation, view: Some(view) });
        }
        if !wanted.gauges {
            trace.gauges = GaugeLog::default();
            trace.recording.gauges = false;
        }
        Ok(trace)
    }
}
