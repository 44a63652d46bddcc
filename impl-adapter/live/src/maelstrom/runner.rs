//! Runs the schedules of a check on new clusters of nodes that speak the Maelstrom protocol.

use super::cluster::MaelstromCluster;
use super::generate::replace_steps;
use super::protocol::FollowsProtocol;
use super::{MaelstromNode, Workload};
use crate::platform;
use crate::processes::runner::new_folder;
use crate::processes::system::is_installed;
use crate::real_time::failing_runs::FailingRuns;
use crate::real_time::quiesce::quiesce;
use crate::real_time::run_case;
use crate::real_time::schedule_run::ScheduleRun;
use schism::check::{Check, Runner, env_var};
use schism::fault::FaultKind;
use schism::history::History;
use schism::schedule::{Schedule, Timing};
use schism::simulator::Recording;
use schism::trace::{End, Trace};
use schism::verdict::{Failure, Violation};
use schism::{Error, Nemesis, Seed};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Saves the clients' operations of a failing run, and returns a label and the path of each file.
pub type SaveHistory<W> = fn(&History<W>) -> Vec<(&'static str, PathBuf)>;

/// The faults that nodes must survive in Maelstrom's own tests.
const CLAIM: [FaultKind; 3] = [FaultKind::Partitions, FaultKind::Delays, FaultKind::Overtaking];
/// The faults that are possible.
const POSSIBLE: [FaultKind; 9] = [
    FaultKind::Partitions,
    FaultKind::Delays,
    FaultKind::Overtaking,
    FaultKind::Loss,
    FaultKind::Doubles,
    FaultKind::Holds,
    FaultKind::Pauses,
    FaultKind::Stops,
    FaultKind::Crashes,
];
const TIMING: Timing = Timing {
    linger: Duration::from_millis(20),
    settle: Duration::from_secs(10),
    ..Timing::DEFAULT
};
/// Number of cases by default. Each takes a good part of a second.
const CASES: u64 = 100;
/// How long shrinking may take, unless the user says otherwise.
const SHRINK_TIME_MAX: Duration = Duration::from_secs(180);

struct MaelstromRunner<W: Workload> {
    /// The command that starts a node; empty if the user has given none.
    command: Vec<String>,
    save_history: SaveHistory<W>,
    failing_runs: FailingRuns<MaelstromNode<W>>,
}

/// A check of a workload. `command` starts a node, as Maelstrom's option `--bin` does.
pub fn check<W: Workload>(
    command: &[String],
    save_history: SaveHistory<W>,
) -> Check<MaelstromNode<W>> {
    let (command, failing_runs) = (command.to_vec(), FailingRuns::default());
    let new = schism::check::check_on(MaelstromRunner { command, save_history, failing_runs })
        .survives(CLAIM.into_iter().fold(Nemesis::new(), Nemesis::with))
        .nodes(3..=3)
        .operations(4..=12)
        .timing(TIMING)
        .cases(CASES);
    let mut new = W::add_properties(new);
    new.subject.add_for_clients(Arc::new(FollowsProtocol));
    new.settings().shrink_time_max.get_or_insert(SHRINK_TIME_MAX);
    new
}

impl<W: Workload> Runner<MaelstromNode<W>> for MaelstromRunner<W> {
    fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        platform::require_linux("checking Maelstrom nodes")?;
        let Some(program) = self.command.first() else {
            let text = "add the command that starts a node after `--`, such as `-- ./my-node`";
            return Err(Error::new(text));
        };
        if !is_installed(program, &env_var("PATH").unwrap_or_default()) {
            return Err(Error::new(format!("there is no program `{program}`")));
        }
        match claim.kinds().find(|kind| !POSSIBLE.contains(kind)) {
            Some(kind) => {
                let possible: Vec<&str> = POSSIBLE.into_iter().map(FaultKind::word).collect();
                Err(Error::new(format!(
                    "the fault `{}` is impossible here; possible are: {}",
                    kind.word(),
                    possible.join(", ")
                )))
            }
            None => Ok(()),
        }
    }

    fn adapt(&self, mut schedule: Schedule<W::Op>) -> Schedule<W::Op> {
        let mut draws = schedule.seed.fork_by_hash("real time").draws();
        replace_steps::<W>(&mut schedule, &mut draws);
        // The nodes draw their own random numbers.
        (schedule.seed, schedule.noise) = (Seed(0), None);
        schedule
    }

    fn run(&self, schedule: &Schedule<W::Op>) -> Trace<MaelstromNode<W>> {
        self.run_or_fail(schedule).unwrap_or_else(|error| {
            let reason = error.to_string();
            Trace { end: End::Unreliable { reason }, ..Trace::new(Recording::ALL) }
        })
    }

    fn rate_runs(&self) -> u32 {
        RATE_RUNS
    }

    fn keep_failure(
        &self,
        schedule: &Schedule<W::Op>,
        violation: &Violation,
        trace: &Trace<MaelstromNode<W>>,
    ) {
        self.failing_runs.keep(schedule, violation, trace);
    }

    fn kept_failure(
        &self,
        schedule: &Schedule<W::Op>,
        failure: Option<&Failure>,
    ) -> Option<(Violation, Trace<MaelstromNode<W>>)> {
        self.failing_runs.find(schedule, failure)
    }

    fn save_record(&self, trace: &Trace<MaelstromNode<W>>) -> Vec<(&'static str, PathBuf)> {
        (self.save_history)(&trace.history)
    }
}

/// Number of runs that measure how often a schedule fails. If a value never arrives, each takes as long
/// as nodes may need to agree.
const RATE_RUNS: u32 = 5;

impl<W: Workload> MaelstromRunner<W> {
    fn run_or_fail(&self, schedule: &Schedule<W::Op>) -> std::io::Result<Trace<MaelstromNode<W>>> {
        run_case(|| async {
            let folder = new_folder();
            let mut cluster =
                MaelstromCluster::<W>::start(&self.command, &folder, schedule).await?;
            ScheduleRun::new(&mut cluster, schedule).run().await?;
            quiesce(&mut cluster).await?;
            cluster.finish().await
        })
    }
}
