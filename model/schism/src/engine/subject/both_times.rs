//! Checks of programs that can run as real processes and in the simulator: chooses the kind of time, and
//! records it with the programs in saved failures.
//!
//! Only a second cluster shows whether the setup repeats. A search postpones that run until it forms one anyway, for
//! its probes or for another worker, or else until its first case has ended.

use super::cache::CacheEntry;
use super::debug::parse_gdb_variable;
use super::inspect::Sources;
use super::runner::Runner;
use super::{RunVerdict, Subject};
use crate::engine::settings::{Settings, env_var};
use schism_base::kernel_version::KernelVersion;
use schism_core::campaign::{CancelScope, CaseTimeout, StopFlag, is_cancelled};
use schism_core::fault::Nemesis;
use schism_core::node::Node;
use schism_core::run_options::RunOptions;
use schism_core::schedule::{Schedule, parse_duration, with_version};
use schism_core::warning::WarningKind;
use schism_history::error::Error;
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use schism_properties::judge::Property;
use schism_recording::trace::{ASSERTION_PROPERTY, Digest, End, FailedSetUp, Recording, Trace};
use schism_reference::fact::are_exact;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::saved_failure::conditions::{ProgramFile, comments};
use schism_search::saved_failure::migrate::format_comment;
use schism_search::saved_failure::{SavedFailure, TimeKind};
use std::env::consts::ARCH;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// Checks that the steps of a schedule can be simulated.
type ValidateSchedule = dyn Fn(&Schedule<AnyOp>) -> Result<(), Error> + Send + Sync;

/// See [`SimulatedSystem::serving_nodes`](crate::check::SimulatedSystem::serving_nodes).
type ServingNodes = dyn Fn(&Schedule<AnyOp>, Option<Vec<u32>>) -> Option<Vec<u32>> + Send + Sync;

/// The runners of programs that have both kinds of time. A check uses one of them.
pub(crate) struct RunnerChoice {
    pub real: Arc<dyn Runner<AnyNode>>,
    pub simulated: Arc<dyn Runner<AnyNode>>,
    /// The kind of time that the description of the system asks for.
    pub preferred_time: Option<TimeKind>,
    pub validate_simulated: Box<ValidateSchedule>,
    pub serving_nodes: Box<ServingNodes>,
    pub diagnosis: Diagnosis,
    /// The result of [`Diagnosis::count_exhaustions`] before the first run of these programs.
    pub earlier_exhaustions: u64,
    /// Linearizability with the types of the operations, if they have a specification.
    pub linearizable: Option<Arc<dyn Property<AnyNode>>>,
    /// The trial whose second run is postponed.
    pub postponed: Mutex<Option<FirstRun>>,
    /// Set if such a run has failed.
    pub late_obstacle: OnceLock<Error>,
}

/// The reason why programs cannot run in virtual time.
struct Obstacle {
    error: Error,
    /// Set if they did not form a cluster, for which the programs may be to blame.
    set_up: Option<FailedSetUp>,
}

impl From<Error> for Obstacle {
    fn from(error: Error) -> Obstacle {
        Obstacle { error, set_up: None }
    }
}

/// The result of a trial that has run once.
pub(crate) struct FirstRun {
    schedule: Schedule<AnyOp>,
    digest: Digest,
    has_doubt: bool,
    entry: CacheEntry,
}

impl FirstRun {
    fn numbers(&self) -> [u64; 2] {
        [self.digest.0, self.has_doubt.into()]
    }
}

impl RunnerChoice {
    fn postponed(&self) -> MutexGuard<'_, Option<FirstRun>> {
        self.postponed.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// Says that an error concerns virtual time, unless real time has the same one or was never an option.
    fn blame_simulator(&self, error: Error) -> Error {
        let has_only_virtual = self.preferred_time == Some(TimeKind::Virtual);
        match self.real.validate(&Nemesis::NONE) {
            Err(of_real) if has_only_virtual || of_real == error => error,
            _ => error.with_context("it cannot run in virtual time"),
        }
    }

    /// Checks that real processes can replace a simulation that has met this obstacle.
    fn verify_fallback(&self, found: &Obstacle) -> Result<(), Error> {
        let obstacle = &found.error;
        match self.real.validate(&Nemesis::NONE) {
            Err(_) if self.preferred_time == Some(TimeKind::Virtual) => Err(obstacle.clone()),
            Err(_) if found.set_up.is_some() => Err(obstacle.clone()),
            _ if found.set_up.as_ref().is_some_and(|it| it.is_refused) => {
                Err(Error::new(format!("{obstacle}\n`--time real` tries real processes instead")))
            }
            Err(error) if error != *obstacle => {
                Err(Error::new(format!("{error}\nIt needs real time: {obstacle}")))
            }
            _ if (self.diagnosis.count_exhaustions)() > self.earlier_exhaustions => {
                let context = "real processes could exhaust this computer, so none is started";
                Err(obstacle.clone().with_context(context))
            }
            _ => Ok(()),
        }
    }
}

/// The functions with which a simulated kernel watches a trial, and explains one that went wrong.
#[derive(Clone, Copy)]
pub struct Diagnosis {
    /// Calls a function twice, and describes the first difference between its machines.
    pub find_difference: fn(&dyn Fn()) -> Option<String>,
    /// The number of times that a simulated program has done what would exhaust a real computer.
    pub count_exhaustions: fn() -> u64,
    /// Calls a function whose runs form their clusters anew.
    pub with_cold_starts: fn(&mut dyn FnMut()),
    /// Calls a function, and reports on its slow runs. Returns an error if one has exceeded the limit.
    pub watch_trial: fn(TrialLimit, &mut dyn FnMut()) -> Option<String>,
}

/// The limit for each run of a trial.
#[derive(Clone)]
pub struct TrialLimit {
    /// For all programs together.
    pub cpu_time: Duration,
    /// Cancels the trial.
    pub stop: StopFlag,
    /// Prints a line of progress.
    pub print: Option<fn(&str)>,
}

/// The programs that the nodes of a check run.
#[derive(Clone)]
pub(crate) struct Programs {
    find: Arc<dyn Fn() -> Vec<PathBuf> + Send + Sync>,
    /// They are read when they are first needed.
    files: OnceLock<Vec<ProgramFile>>,
    images: Vec<ProgramFile>,
    pub choice: Option<Arc<RunnerChoice>>,
    pub sources: Option<Arc<dyn Sources>>,
}

impl Programs {
    pub(crate) fn new(find: Arc<dyn Fn() -> Vec<PathBuf> + Send + Sync>) -> Programs {
        Programs { find, files: OnceLock::new(), images: Vec::new(), choice: None, sources: None }
    }

    pub(crate) fn set_images(&mut self, images: &[(String, u64)]) {
        let image = |(name, digest): &(String, u64)| ProgramFile::new(name, Digest(*digest));
        self.images = images.iter().map(image).collect();
    }

    pub(crate) fn files(&self) -> &[ProgramFile] {
        self.files.get_or_init(|| {
            let mut paths = (self.find)();
            paths.sort();
            paths.dedup();
            let files = paths.iter().filter_map(|path| ProgramFile::read(path));
            self.images.iter().cloned().chain(files).collect()
        })
    }
}

/// The facts that decide the kind of time of a check. Earlier fields take precedence.
#[derive(Clone, Copy, Default)]
pub struct TimeRequest<'a> {
    /// The choice of the user.
    pub wanted: Option<TimeKind>,
    /// The schedule to run; `None` for a search.
    pub saved: Option<&'a SavedFailure>,
    /// Why real time suits the task better, as a clause after "because".
    pub reason_for_real: Option<&'a str>,
    /// Whether a search follows, and then a call of [`Subject::finish_trial`].
    pub may_postpone: bool,
}

impl<N: Node> Subject<N> {
    pub(crate) fn runner_choice(&self) -> Option<&Arc<RunnerChoice>> {
        self.programs.as_ref()?.choice.as_ref()
    }

    /// The version of the simulated kernel on which a text was saved, if it was.
    pub(crate) fn saved_kernel(&self, text: &str) -> Result<Option<KernelVersion>, Error> {
        let is_service = self.capabilities().has_kernel;
        if !is_service && self.programs.is_none() && text.contains("power-loss") {
            let saved = SavedFailure::parse(text).kernel().ok();
            return Ok(saved.filter(|it| it.has_first_disk_rules()));
        }
        let saved = (is_service || self.programs.is_some()).then(|| SavedFailure::parse(text));
        let saved = saved.filter(|saved| is_service || saved.time() != Some(TimeKind::Real));
        saved.map(|saved| saved.kernel()).transpose()
    }
}

/// Whether real time may lack the check that has found this failure, so that a move there would hide it.
fn is_hidden_in_real_time(failure: &Failure, trace: &Trace<AnyNode>) -> bool {
    use WarningKind::{Exception, ForcedStop, HiddenCrash};
    let mut simulated = WarningKind::ALL
        .iter()
        .filter(|kind| !matches!(kind, Exception | HiddenCrash | ForcedStop));
    failure.property == ASSERTION_PROPERTY
        || trace.remarks.processes.has_unprinted_defect
        || simulated.any(|kind| kind.property() == failure.property)
        || failure.property == "reference" && are_exact(&trace.facts)
}

impl Subject<AnyNode> {
    pub(crate) fn time(&self) -> TimeKind {
        if self.capabilities().is_real_time { TimeKind::Real } else { TimeKind::Virtual }
    }

    /// Does nothing unless the check has both kinds of time.
    pub(crate) fn set_time(&mut self, time: TimeKind) {
        if let Some(choice) = self.runner_choice() {
            let runner = if time == TimeKind::Real { &choice.real } else { &choice.simulated };
            (self.own_runner, self.runner) = (runner.clone(), None);
            self.promises.deterministic = time == TimeKind::Virtual;
        }
    }

    /// See [`Check::choose_time`](crate::check::Check::choose_time).
    pub(crate) fn choose_time(
        &mut self,
        request: TimeRequest<'_>,
        settings: &Settings,
    ) -> Result<Option<String>, Error> {
        let Some(choice) = self.runner_choice().cloned() else {
            return match request.wanted.filter(|wanted| *wanted != self.time()) {
                Some(_) => Err(Error::new(format!("it runs only in {} time", self.time()))),
                None => Ok(None),
            };
        };
        // As an error of the trial, an invalid variable would count as a reason for real time.
        self.case_timeout(settings)?;
        self.set_time(TimeKind::Virtual);
        // The caller reports a schedule that cannot be parsed.
        let schedule = request.saved.and_then(|saved| self.parse(&saved.text).ok());
        let saved_time = request.saved.and_then(SavedFailure::time);
        let is_possible = self.validate_virtual(&choice, schedule.as_ref());
        let try_virtual = || -> Result<Option<Error>, Obstacle> {
            choice.late_obstacle.get().cloned().map_or(Ok(()), Err)?;
            let run = || self.try_virtual(schedule.as_ref(), request.may_postpone, settings);
            self.watch_trial(settings, run)?
        };
        let reason = match request.wanted.or(choice.preferred_time.filter(|_| saved_time.is_none()))
        {
            Some(TimeKind::Virtual) => {
                is_possible.map_err(|error| choice.blame_simulator(error))?;
                return try_virtual().map(|_| None).map_err(|obstacle| obstacle.error);
            }
            Some(TimeKind::Real) => None,
            None => {
                let is_possible = is_possible.map_err(Obstacle::from);
                let obstacle = match (saved_time, request.reason_for_real) {
                    (Some(TimeKind::Real), _) => {
                        Err(Error::new("the failure was saved in real time").into())
                    }
                    (Some(TimeKind::Virtual), _) => is_possible.map(|()| {
                        schedule.iter().for_each(|it| self.find_serving_nodes(it, settings));
                    }),
                    (None, Some(reason)) => Err(Error::new(reason).into()),
                    (None, None) => is_possible
                        .and_then(|()| try_virtual()?.map_or(Ok(()), |doubt| Err(doubt.into()))),
                };
                let Err(obstacle) = obstacle else { return Ok(None) };
                choice.verify_fallback(&obstacle)?;
                Some(obstacle)
            }
        };
        // If the programs cannot run at all, the error about that is enough.
        let reason = reason.filter(|_| choice.real.validate(&Nemesis::NONE).is_ok());
        self.choose_real_time(reason, schedule.as_ref(), settings)
    }

    /// Returns the reason for real time in one line, unless a trial shows that the real set-up fails, too.
    fn choose_real_time(
        &mut self,
        obstacle: Option<Obstacle>,
        like: Option<&Schedule<AnyOp>>,
        settings: &Settings,
    ) -> Result<Option<String>, Error> {
        let is_in_set_up = obstacle.as_ref().is_some_and(|it| it.set_up.is_some());
        let reason =
            obstacle.map(|it| it.set_up.map_or_else(|| it.error.to_string(), |it| it.cause));
        let summary = reason.as_deref().map(first_sentence);
        let may_fail = is_in_set_up || reason.is_some_and(|it| it.contains('\n'));
        if may_fail {
            self.print_phase(
                settings,
                "trial",
                "the same with real processes, since that one failed",
            );
        }
        self.set_time(TimeKind::Real);
        if may_fail
            && let End::Unreliable { reason } =
                self.run(&self.trial(like), Recording::default()).end
        {
            return Err(Error::new(reason));
        }
        // Now only the simulation can be to blame.
        Ok(summary.map(|it| if is_in_set_up { in_trial(it).to_string() } else { it }))
    }

    /// A schedule without steps, for a cluster like that of another schedule.
    fn trial(&self, like: Option<&Schedule<AnyOp>>) -> Schedule<AnyOp> {
        let nodes = like.map_or(self.shape.nodes, |schedule| schedule.nodes);
        let timing = like.map_or(self.shape.timing, |schedule| schedule.timing);
        let mut trial = Schedule { timing, ..Schedule::new(nodes) };
        trial.set_kernel(like.map(Schedule::kernel).unwrap_or_default());
        trial
    }

    /// Checks that the simulator has all that a schedule or the claim needs.
    fn validate_virtual(
        &self,
        choice: &RunnerChoice,
        schedule: Option<&Schedule<AnyOp>>,
    ) -> Result<(), Error> {
        let claim: &Nemesis = schedule.map_or(&self.shape.claim, |schedule| &schedule.claim);
        choice.simulated.validate(claim)?;
        match schedule {
            // Its header may claim more than its steps use.
            Some(schedule) => (choice.validate_simulated)(schedule),
            None => self.capabilities().validate(claim),
        }
    }

    /// Finds the nodes that serve clients in a cluster like that of the schedule, unless an earlier command has.
    fn find_serving_nodes(&self, like: &Schedule<AnyOp>, settings: &Settings) {
        let Some(choice) = self.runner_choice() else { return };
        let name = format!("serving-{}-{}", like.nodes, like.kernel().number());
        let entry = CacheEntry::new(self, settings, &name, ());
        let known = entry.read().map(|nodes| nodes.into_iter().map(|node| node as u32).collect());
        let is_new = known.is_none();
        if let Some(nodes) = (choice.serving_nodes)(like, known).filter(|_| is_new) {
            entry.write(&nodes.into_iter().map(u64::from).collect::<Vec<u64>>());
        }
    }

    /// Runs a cluster like that of the schedule twice without steps. Returns the reason why real time is safer, if there
    /// is one. The trial of an earlier command can stand for both runs. A search makes the first one anyway, because it
    /// needs its trace.
    fn try_virtual(
        &self,
        like: Option<&Schedule<AnyOp>>,
        may_postpone: bool,
        settings: &Settings,
    ) -> Result<Option<Error>, Obstacle> {
        let mut quiet = self.trial(like);
        if !(1..=NODES_MAX).contains(&quiet.nodes) {
            return Err(Error::new(format!("that needs 1 to {NODES_MAX} nodes")).into());
        }
        let name = format!("trial-{:016x}", Seed(0).fork_by_hash(quiet.to_string()).0);
        let entry = CacheEntry::new(self, settings, &name, self.property_names());
        // The digest, and the number of doubts.
        let earlier = entry.read();
        if like.is_some() && matches!(earlier.as_deref(), Some([_, 0])) {
            self.find_serving_nodes(&quiet, settings);
            return Ok(None);
        }
        self.print_phase(settings, "trial", "a cluster without faults, in virtual time");
        self.find_serving_nodes(&quiet, settings);
        // It then leaves the snapshots from which all later runs start.
        let mut sharing = self.clone();
        sharing.options.shares_events |= self.policy().has_costly_programs;
        let (mut first, mut verdict) = sharing.run_and_judge(&quiet);
        if like.is_none() && !self.has_chosen_settle() && self.lags_beyond_settle(&first.history) {
            quiet.timing.settle = super::STARTUP_MAX;
            (first, verdict) = sharing.run_and_judge(&quiet);
        }
        let doubt = match (verdict, &first.end) {
            (_, End::Unreliable { reason }) if first.remarks.failed_set_up.is_some() => {
                let set_up = first.remarks.failed_set_up;
                return Err(Obstacle { error: Error::new(reason), set_up });
            }
            (_, End::Unreliable { reason }) => return Err(in_trial(reason.clone()).into()),
            (RunVerdict::Broken(found), _) if is_hidden_in_real_time(&found.failure, &first) => {
                None
            }
            // The simulation may be to blame, as for nodes that share files.
            (RunVerdict::Broken(found), _) => Some(in_trial(found.headline)),
            (_, end) => verify_settled(end).err().map(in_trial),
        };
        let has_doubt = doubt.is_some();
        let first = FirstRun { schedule: quiet, digest: first.digest, has_doubt, entry };
        match self.runner_choice() {
            _ if earlier.as_deref() == Some(&first.numbers()) => {}
            Some(choice) if may_postpone && !has_doubt && self.policy().has_costly_programs => {
                *choice.postponed() = Some(first);
            }
            _ => self.repeat_trial(&first, settings)?,
        }
        Ok(doubt)
    }

    /// Checks that a new cluster gives the same trace.
    fn repeat_trial(&self, first: &FirstRun, settings: &Settings) -> Result<(), Error> {
        self.print_phase(settings, "trial", "the same again, to see whether it repeats");
        let plain = Subject { options: RunOptions::default(), ..self.clone() };
        let run = || plain.run(&first.schedule, Recording::default());
        let second = self.with_cold_starts(run);
        if let End::Unreliable { reason } = second.end
            && is_cancelled()
        {
            return Err(in_trial(reason));
        }
        if second.digest != first.digest {
            let run = || drop(run());
            let found = self.runner_choice().and_then(|it| (it.diagnosis.find_difference)(&run));
            let detail = found.unwrap_or_else(|| "though two further runs did not".to_owned());
            return Err(in_trial(format!("two runs differed, {detail}")));
        }
        first.entry.write(&first.numbers());
        Ok(())
    }

    pub(crate) fn has_postponed_trial(&self) -> bool {
        self.runner_choice().is_some_and(|choice| choice.postponed().is_some())
    }

    /// Takes a run with cold starts for the postponed one, if it has the same result.
    pub(crate) fn offer_second_run(&self, digest: Digest) {
        let is_same = |first: &mut FirstRun| first.digest == digest;
        if let Some(first) = self.runner_choice().and_then(|it| it.postponed().take_if(is_same)) {
            first.entry.write(&first.numbers());
        }
    }

    /// Makes the postponed run of the trial, unless another thread has begun it.
    ///
    /// # Errors
    /// That run has failed, now or earlier. Choosing the time again then avoids virtual time.
    pub fn finish_trial(&self, settings: &Settings) -> Result<(), Error> {
        let choice = self.runner_choice().filter(|_| self.time() == TimeKind::Virtual);
        let Some(choice) = choice.filter(|_| !settings.stop.is_requested()) else { return Ok(()) };
        let first = choice.postponed().take();
        if let Some(first) = first {
            let _scope = CancelScope::new(&settings.stop, None);
            let result = self.watch_trial(settings, || self.repeat_trial(&first, settings));
            match result {
                Ok(Ok(())) => {}
                _ if is_cancelled() => *choice.postponed() = Some(first),
                Ok(Err(error)) | Err(error) => _ = choice.late_obstacle.set(error),
            }
        }
        choice.late_obstacle.get().cloned().map_or(Ok(()), Err)
    }

    /// Calls `run`, whose programs then use no snapshots.
    pub(crate) fn with_cold_starts<T>(&self, run: impl Fn() -> T) -> T {
        let Some(choice) = self.runner_choice() else { return run() };
        let mut result = None;
        (choice.diagnosis.with_cold_starts)(&mut || result = Some(run()));
        result.expect("the function was called")
    }

    /// Calls `run`. Each of its runs of simulated programs on this thread has the time limit of a case.
    pub(crate) fn watch_trial<T>(
        &self,
        settings: &Settings,
        run: impl Fn() -> T,
    ) -> Result<T, Error> {
        let Some(choice) = self.runner_choice() else { return Ok(run()) };
        let (cpu_time, print) = (self.case_timeout(settings)?, settings.invocation.rerun_output);
        let limit = TrialLimit { cpu_time, print, stop: StopFlag::default() };
        let (_scope, mut result) = (CancelScope::new(&limit.stop, None), None);
        match (choice.diagnosis.watch_trial)(limit, &mut || result = Some(run())) {
            Some(error) => Err(Error::new(error).with_context("in a simulated trial")),
            None => Ok(result.expect("the function was called")),
        }
    }

    /// How long one case or trial may take.
    pub(crate) fn case_timeout(&self, settings: &Settings) -> Result<Duration, Error> {
        let usual = CaseTimeout::new(!self.policy().is_external).limit;
        if let Some(text) = env_var("SCHISM_GDB") {
            parse_gdb_variable(&text).map_err(Error::new)?;
            return Ok(Duration::MAX);
        }
        match env_var("SCHISM_CASE_TIMEOUT").map(|text| parse_duration(text.trim())) {
            Some(time) => time.map_err(|error| Error::new(format!("SCHISM_CASE_TIMEOUT: {error}"))),
            None => Ok(settings.case_timeout.unwrap_or(usual)),
        }
    }

    /// The comments with the format, the kind of time and the programs, for a saved failure.
    pub(crate) fn conditions(&self) -> String {
        let is_simulated = self.policy().has_kernel || self.capabilities().controls_events;
        let programs = self.programs.as_ref().map(|it| comments(self.time(), it.files()));
        is_simulated.then(format_comment).into_iter().chain(programs).collect()
    }

    /// Adds the version to the text of a schedule that gets no comments, if runs of these nodes depend on it.
    pub(crate) fn pin_version(&self, text: String) -> String {
        let has_versions =
            self.time() == TimeKind::Virtual && matches!(self.saved_kernel(&text), Ok(Some(_)));
        if has_versions { with_version(&text) } else { text }
    }

    /// The architectures of a failure that runs on the simulated kernel as it did then, if this is none of them.
    pub(crate) fn other_architectures<'a>(&self, saved: &'a SavedFailure) -> Option<Vec<&'a str>> {
        let was_simulated =
            self.capabilities().has_kernel || saved.time() == Some(TimeKind::Virtual);
        saved.other_architectures().filter(|_| was_simulated && self.policy().has_kernel)
    }

    /// A sentence for each program of a saved failure that this check does not run. On another architecture, even the
    /// same release of a program has other content.
    pub(crate) fn changed_programs(&self, saved: &SavedFailure) -> Vec<String> {
        let Some(programs) = &self.programs else { return Vec::new() };
        match saved.other_architectures().filter(|_| saved.time() == Some(TimeKind::Virtual)) {
            Some(names) => {
                vec![format!("the failure was saved on {}, and this is {ARCH}", names[0])]
            }
            None => saved.missing_programs(programs.files()),
        }
    }
}

/// The simulated kernel gives each node an address in one network of this size.
const NODES_MAX: u32 = 250;

/// The first line of a reason, and the second one if the first announces it.
fn first_sentence(reason: &str) -> String {
    let mut lines = reason.lines();
    let first = lines.next().unwrap_or_default();
    let second = lines.next().filter(|_| first.ends_with(':'));
    second.map_or_else(|| first.to_owned(), |line| format!("{first} {line}"))
}

fn in_trial(what: String) -> Error {
    Error::new(what).with_context("in a simulated trial without faults")
}

#[deny(clippy::wildcard_enum_match_arm)]
fn verify_settled(end: &End) -> Result<(), String> {
    Err(match end {
        End::Settled { lagging, disagreeing, unanswered_read: None, .. }
            if lagging.is_empty() && disagreeing.is_empty() =>
        {
            return Ok(());
        }
        End::Settled { .. } => "the nodes did not settle".to_owned(),
        End::Unsettled { .. } => "no write succeeded".to_owned(),
        End::Panicked(panic) => format!("{} {}: {}", panic.node, panic.describe(), panic.message),
        End::Runaway { what, .. } | End::LimitReached { what } => what.clone(),
        End::Unreliable { reason } => reason.clone(),
        End::Open => "a node failed".to_owned(),
        _ => unreachable!(),
    })
}
