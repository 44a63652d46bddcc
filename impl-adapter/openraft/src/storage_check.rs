//! Checks a log store and a state machine against the contract of openraft's storage traits, without
//! a cluster: random calls, a power loss at every moment, and all that it may leave.

use crate::open_storage::{LogOf, MachineOf, OpenFunction, Storage, open_function};
use crate::storage_runtime::SNAPSHOT_HINT;
use crate::write_order;
use call::{Call, Step};
use contract::{Contract, LogEntry, Moment, Violation};
use openraft::RaftTypeConfig;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use schism::Seed;
use schism::check::CheckVerdict;
use schism::internal::TestProgress;
use schism::internal::{Settings, Stopwatch};
use schism_core::campaign;
use schism_core::campaign::{CaseTimeout, Effort, StopFlag};
use schism_files::{Disk, Guarantees, Image, Operation, RecordedFolder};
use std::fmt::Write;
use std::future::Future;
use std::io;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use store::Store;
use version::{Types, Version};

mod call;
mod contract;
mod store;
#[cfg(feature = "v0_10")]
pub mod v0_10;
mod v0_9;
mod version;

pub(crate) use store::Opener;

/// Begins a check of a log store and a state machine against the contract of openraft's storage
/// traits.
///
/// `open` opens both in a folder, as for [`check()`](crate::check()). The check calls them as
/// openraft would, in random order. After each change of a file, it opens the storage with what a
/// power loss could have left at that moment, and compares the result with the documentation of the
/// traits. For each call, it tries at most [`IMAGES_MAX`] different states of the files, or four for
/// each change if there are many.
pub fn storage<C, O, F>(open: O) -> StorageCheck<C, LogOf<F>, MachineOf<F>>
where
    C: RaftTypeConfig,
    O: Fn(PathBuf) -> F + Send + Sync + 'static,
    F: Future<Output: Storage<Log: RaftLogStorage<C>, Machine: RaftStateMachine<C>>> + 'static,
{
    StorageCheck::new(open_function(open))
}

/// The highest number of states of the files that are tried for one call.
pub const IMAGES_MAX: usize = 64;
/// The number that is tried at least at each moment: none or all of the unsynced names and data.
const IMAGES_MIN: usize = 4;

/// A check of a storage without a cluster.
#[must_use = "a check does nothing until it is run"]
pub struct StorageCheck<C, L, M> {
    open: OpenFunction<L, M>,
    cases: Option<u64>,
    seed: Option<u64>,
    has_snapshots: bool,
    _types: PhantomData<C>,
}

/// One run of a [`StorageCheck`].
struct Search<C, L, M> {
    opener: Opener<L, M>,
    shrink_time_max: Duration,
    seed: u64,
    has_snapshots: bool,
    _types: PhantomData<fn() -> C>,
}

/// The results of the cases so far.
#[derive(Default)]
struct Tally {
    cases: u64,
    power_losses: u64,
    /// Why the last case ended the search.
    stop: Option<Stop>,
}

/// The result of a [`StorageCheck`].
#[derive(Clone, Debug)]
pub struct StorageReport {
    /// Unknown if the storage changes files in a way that cannot be recorded, or a call does not end.
    pub verdict: CheckVerdict,
    /// The number of cases that were run before the verdict.
    pub cases: u64,
    /// The number of times that the storage was opened after a power loss.
    pub power_losses: u64,
    /// The number of calls that are needed to see the failure; 0 without one.
    pub calls: usize,
    /// The text of the report.
    pub report: String,
}

/// A failed case.
struct Failure {
    /// All calls so far, as text.
    calls: Vec<String>,
    /// When the failure was seen.
    moment: String,
    violation: Violation,
}

/// The files and the state of one case.
struct Case<'a, C: Types, L, M> {
    check: &'a Search<C, L, M>,
    /// The files of the storage, with all changes so far.
    disk: Disk,
    folder: Option<Rc<RecordedFolder>>,
    contract: Contract<C>,
    calls: Vec<String>,
    power_losses: u64,
}

/// One state that a power loss or a crash may leave, and the contract at that moment.
struct Outcome<C: Types> {
    image: Image,
    /// The disk with its unsynced changes, if only the process has ended.
    disk: Option<Disk>,
    contract: Rc<Contract<C>>,
    moment: String,
}

/// Why a case ended early.
enum Stop {
    Broken(Failure),
    /// The storage cannot be checked, for this reason.
    Unknown(String),
    /// The files of the test could not be written.
    NoFiles(io::Error),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Stop {
        Stop::NoFiles(error)
    }
}

const DEFAULT_CASES: u64 = 250;
/// Real time after which a case counts as blocked.
const CASE_TIMEOUT: Duration = Duration::from_secs(300);
const STEPS_MAX: u64 = 12;
/// The folder is verified in the first cases, and then in one of `VERIFIED_EVERY`.
const FIRST_VERIFIED: u64 = 8;
const VERIFIED_EVERY: u64 = 64;
/// How often a failure is repeated, to see whether it depends on chance.
const REPEATS: usize = 10;

impl<C, L, M> StorageCheck<C, L, M> {
    fn new(open: OpenFunction<L, M>) -> Self {
        StorageCheck { open, cases: None, seed: None, has_snapshots: true, _types: PhantomData }
    }

    /// Sets the number of cases. Each has up to 12 steps.
    pub fn cases(mut self, cases: u64) -> Self {
        self.cases = Some(cases);
        self
    }

    /// Sets the seed. Equal seeds give equal cases.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Declares that the application never takes snapshots. None is built or installed, and the log is
    /// not purged.
    pub fn without_snapshots(mut self) -> Self {
        self.has_snapshots = false;
        self
    }
}

#[expect(private_bounds, reason = "it holds for each storage whose node ids implement `From<u32>`")]
impl<C: Version<L, M>, L: 'static, M: 'static> StorageCheck<C, L, M> {
    /// Runs the check as a test, with the default time budget and the progress lines of
    /// [`Check::run`](schism::check::Check::run).
    ///
    /// # Panics
    /// The storage breaks the contract, or cannot be observed. The message is the report.
    pub fn run(&self) {
        let mut settings = Settings::from_environment();
        if self.cases.is_none() && self.seed.is_none() {
            settings.use_default_time_budget();
        }
        let effort = self.effort(settings.effort.time);
        let progress =
            TestProgress::start(std::thread::current().name().unwrap_or("storage"), effort);
        let report = self.search(&effort, Some(&progress));
        let report = report.unwrap_or_else(|error| panic!("no folder for files: {error}"));
        assert!(report.verdict == CheckVerdict::Pass, "{}", report.report);
        progress.report_pass(report.cases);
        println!("{}", report.report);
    }

    /// Runs the check and returns its result.
    ///
    /// # Errors
    /// The folders for the files cannot be created or written.
    pub fn try_run(&self) -> io::Result<StorageReport> {
        self.search(&self.effort(None), None)
    }

    fn effort(&self, time: Option<Duration>) -> Effort {
        Effort { cases: self.cases.unwrap_or(DEFAULT_CASES), time, jobs: 1 }
    }

    fn search(
        &self,
        effort: &Effort,
        progress: Option<&TestProgress>,
    ) -> io::Result<StorageReport> {
        let search = Arc::new(Search::<C, L, M> {
            opener: Opener::new(self.open.clone()),
            shrink_time_max: effort.time.unwrap_or(Duration::MAX),
            seed: self.seed.unwrap_or(1),
            has_snapshots: self.has_snapshots,
            _types: PhantomData,
        });
        let shared = search.clone();
        let case = move |tally: &mut Tally, number| shared.run_case(number, tally);
        let error = |number: u64, limit: Duration, _: &_| {
            schism::error::Error::new(format!(
                "case {} has not ended after {} s",
                number + 1,
                limit.as_secs()
            ))
        };
        let (stop, timeout) = (StopFlag::default(), CaseTimeout { limit: CASE_TIMEOUT, error });
        let update = &mut |done| progress.into_iter().for_each(|progress| progress.update(done));
        let ran = campaign::run_with_timeout(effort, &stop, &timeout, Tally::default, case, update);
        let tally = match ran {
            Ok((mut workers, _)) => workers.pop().unwrap_or_default(),
            Err(error) => {
                let reason = format!("{error}; the last call was `{}`", search.opener.last_call());
                Tally { stop: Some(Stop::Unknown(reason)), ..Tally::default() }
            }
        };
        if let (Some(progress), Some(Stop::Broken(_))) = (progress, &tally.stop) {
            progress.announce("found a failure; shrinking it");
        }
        search.report(tally)
    }
}

impl<C: Version<L, M>, L, M> Search<C, L, M> {
    fn steps(&self, number: u64) -> Vec<Step> {
        let mut draws = Seed(self.seed).fork(number).draws();
        let length = draws.between(1, STEPS_MAX);
        let steps = (0..length).map(|_| Step::random(&mut draws));
        steps.filter(|step| self.has_snapshots || !step.needs_snapshots()).collect()
    }

    /// Returns whether the case ends the search.
    fn run_case(&self, number: u64, tally: &mut Tally) -> bool {
        let mut case = Case::new(self);
        tally.stop = case.run(&self.steps(number)).err();
        tally.cases += 1;
        tally.power_losses += case.power_losses;
        let is_verified = match tally.stop {
            None => number < FIRST_VERIFIED || number.is_multiple_of(VERIFIED_EVERY),
            Some(Stop::Broken(_)) => true,
            Some(_) => false,
        };
        if is_verified && let Err(error) = case.verify() {
            tally.stop = Some(Stop::Unknown(error.to_string()));
        }
        tally.stop.is_some()
    }

    fn report(&self, tally: Tally) -> io::Result<StorageReport> {
        let Tally { cases, power_losses, stop } = tally;
        let (verdict, calls, report) = match stop {
            None => {
                let opened = format!("the storage was opened after {power_losses} power losses");
                (CheckVerdict::Pass, 0, format!("pass: {cases} cases, and {opened}"))
            }
            Some(Stop::NoFiles(error)) => return Err(error),
            Some(Stop::Unknown(reason)) => {
                let report = format!("unknown: the storage cannot be checked, because {reason}");
                (CheckVerdict::Unknown, 0, report)
            }
            Some(Stop::Broken(failure)) => {
                let (steps, failure) = self.shrink(self.steps(cases - 1), failure)?;
                (
                    CheckVerdict::Fail,
                    failure.calls.len(),
                    self.describe(&steps, &failure, cases - 1)?,
                )
            }
        };
        Ok(StorageReport { verdict, cases, power_losses, calls, report })
    }

    /// Removes steps and simplifies them, as long as the same rule is broken.
    fn shrink(
        &self,
        mut steps: Vec<Step>,
        mut failure: Failure,
    ) -> io::Result<(Vec<Step>, Failure)> {
        let clock = Stopwatch::start();
        loop {
            let without = (0..steps.len()).rev().map(|index| {
                let mut fewer = steps.clone();
                fewer.remove(index);
                fewer
            });
            let simpler = steps.iter().enumerate().flat_map(|(index, step)| {
                let steps = &steps;
                step.simpler().map(move |step| {
                    let mut simpler = steps.clone();
                    simpler[index] = step;
                    simpler
                })
            });
            let mut smaller = None;
            for candidate in
                without.chain(simpler).take_while(|_| clock.elapsed() < self.shrink_time_max)
            {
                if let Some(found) = Case::new(self).find_failure(&candidate)?
                    && found.violation.rule == failure.violation.rule
                {
                    smaller = Some((candidate, found));
                    break;
                }
            }
            let Some(found) = smaller else { return Ok((steps, failure)) };
            (steps, failure) = found;
        }
    }

    fn describe(&self, steps: &[Step], failure: &Failure, number: u64) -> io::Result<String> {
        let Failure { calls, moment, violation } = failure;
        let mut text =
            "the storage breaks the contract of openraft's storage traits\n\n".to_owned();
        for (index, call) in calls.iter().enumerate() {
            let _ = writeln!(text, "  {}. {call}", index + 1);
        }
        let _ = writeln!(text, "\n{moment}:");
        let _ = writeln!(text, "  expected  {}", violation.expected);
        let _ = writeln!(text, "  found     {}", violation.found);
        let _ = writeln!(text, "\nopenraft's rule\n  {}", violation.rule);
        let lacks_snapshot = violation.expected.contains("snapshot")
            && (violation.rule == contract::CALL_SUCCEEDS || violation.found == "none");
        if self.has_snapshots && lacks_snapshot {
            let _ = writeln!(text, "\n{SNAPSHOT_HINT}.");
        }
        let mut failed = 0;
        for _ in 0..REPEATS {
            failed += usize::from(Case::new(self).find_failure(steps)?.is_some());
        }
        if failed < REPEATS && self.opener.obstacle.get().is_none() {
            let _ = writeln!(
                text,
                "\nThe storage behaves differently each time: this failed in \
                {failed} of {REPEATS} runs."
            );
        }
        let _ = write!(text, "\ncase {} of seed {}", number + 1, self.seed);
        Ok(text)
    }
}

impl<'a, C: Version<L, M>, L, M> Case<'a, C, L, M> {
    fn new(check: &'a Search<C, L, M>) -> Self {
        let (disk, contract) = (Disk::default(), Contract::new());
        Case { check, disk, folder: None, contract, calls: Vec::new(), power_losses: 0 }
    }

    fn find_failure(&mut self, steps: &[Step]) -> io::Result<Option<Failure>> {
        match self.run(steps) {
            Ok(()) | Err(Stop::Unknown(_)) => Ok(None),
            Err(Stop::Broken(failure)) => Ok(Some(failure)),
            Err(Stop::NoFiles(error)) => Err(error),
        }
    }

    /// Makes the calls of all steps.
    fn run(&mut self, steps: &[Step]) -> Result<(), Stop> {
        let empty = Disk::default().after_crash();
        let first = Outcome {
            image: empty,
            disk: None,
            contract: Rc::new(Contract::new()),
            moment: String::new(),
        };
        let mut store = self.restart(&first)?;
        if let Some(reason) = self.check.opener.obstacle.get() {
            return Err(Stop::Unknown(reason.clone()));
        }
        for step in steps {
            let calls = step.calls(&mut self.contract);
            let number = calls.len();
            for (index, call) in calls.into_iter().enumerate() {
                self.calls.push(call.to_string());
                if let Call::Restart = call {
                    drop(store);
                    let files = self.end_of_process();
                    store = self.restart(&files)?;
                    continue;
                }
                let choice =
                    step.interruption.map(usize::from).filter(|choice| choice % number == index);
                let outcomes = self.call(&mut store, &call, choice.is_some())?;
                if let Some(choice) = choice {
                    let outcome = &outcomes[choice / number % outcomes.len()];
                    drop(store);
                    if let Some(call) = self.calls.last_mut() {
                        *call = format!("{call}; {}; restart", outcome.moment);
                    }
                    store = self.restart(outcome)?;
                    break;
                }
            }
        }
        Ok(())
    }

    /// Makes a call and checks its result, and everything that a power loss may leave of it.
    fn call(
        &mut self,
        store: &mut Store<L, M>,
        call: &Call<C>,
        with_crashes: bool,
    ) -> Result<Vec<Outcome<C>>, Stop> {
        self.contract.begin(call);
        let during = Rc::new(self.contract.clone());
        let returned = match call {
            Call::InstallSnapshot(history) => self.install_snapshot(store, history)?,
            _ => store.call(call),
        };
        self.contract.finish(call);
        let outcomes = self.outcomes("the call", &during, with_crashes);
        let checked = returned.and_then(|()| self.check_running(store));
        checked.map_err(|violation| self.failure("after the call", violation))?;
        self.try_all(&outcomes)?;
        Ok(outcomes)
    }

    fn check_running(&mut self, store: &mut Store<L, M>) -> Result<(), Violation> {
        let state = C::observe(store.parts())?;
        self.contract.note_committed(&state);
        self.contract.check(&state, Moment::Running)?;
        store.check_ranges(&state)
    }

    /// Installs the snapshot of another node with the same storage.
    fn install_snapshot(
        &self,
        store: &mut Store<L, M>,
        history: &[LogEntry<C>],
    ) -> io::Result<Result<(), Violation>> {
        let mut other = match self.check.opener.open(&Disk::default().after_crash())? {
            Ok(other) => other,
            Err(violation) => return Ok(Err(violation)),
        };
        Ok(C::apply(other.parts(), history).and_then(|()| {
            let (meta, snapshot) = C::build_snapshot(other.parts())?;
            self.contract.check_snapshot_meta(&meta)?;
            C::install_snapshot(store.parts(), snapshot)
        }))
    }

    /// Takes the changes of files since the last call, and returns what a power loss may leave after
    /// each of them. `during` is the contract until the last one. `with_crashes` adds what a crash leaves.
    fn outcomes(
        &mut self,
        what: &str,
        during: &Rc<Contract<C>>,
        with_crashes: bool,
    ) -> Vec<Outcome<C>> {
        let mut operations = self.take_operations();
        let is_sorted = self.check.opener.has_unordered_writes::<C>();
        if is_sorted {
            write_order::sort(&mut operations);
        }
        let mut crashes = Vec::new();
        let images = (IMAGES_MAX / operations.len().max(1)).max(IMAGES_MIN);
        let mut outcomes: Vec<Outcome<C>> = Vec::new();
        for (index, operation) in operations.iter().enumerate() {
            self.disk.apply(operation);
            if index + 1 < operations.len() {
                let (number, all) = (index + 1, operations.len());
                let when = format!("after {number} of {all} file operations of {what}");
                self.add_outcomes(0, images, during, &format!("power loss {when}"), &mut outcomes);
                let splits_batch =
                    is_sorted && write_order::is_same_batch(operation, &operations[number]);
                if with_crashes && !splits_batch {
                    crashes.push(self.crash(during.clone(), format!("crash {when}")));
                }
            }
        }
        let after = Rc::new(self.contract.clone());
        let moment = format!("power loss after {what}");
        self.add_outcomes(outcomes.len(), images, &after, &moment, &mut outcomes);
        if with_crashes {
            crashes.push(self.crash(after, format!("crash after {what}")));
        }
        outcomes.extend(crashes);
        outcomes
    }

    /// Adds the images that are not among the outcomes from `known` on.
    fn add_outcomes(
        &self,
        known: usize,
        images: usize,
        contract: &Rc<Contract<C>>,
        moment: &str,
        outcomes: &mut Vec<Outcome<C>>,
    ) {
        for image in self.disk.legal_images(images) {
            if outcomes[known..].iter().all(|outcome| outcome.image != image) {
                let (contract, moment) = (contract.clone(), moment.to_owned());
                outcomes.push(Outcome { image, disk: None, contract, moment });
            }
        }
    }

    /// Opens the storage with the outcome of each power loss.
    fn try_all(&mut self, outcomes: &[Outcome<C>]) -> Result<(), Stop> {
        for outcome in outcomes.iter().filter(|outcome| outcome.disk.is_none()) {
            self.power_losses += 1;
            let opened = self
                .check
                .opener
                .open(&outcome.image)?
                .and_then(|mut store| store.start(&outcome.contract));
            opened.map_err(|violation| {
                let files = outcome.image.files();
                let files = files
                    .iter()
                    .map(|(path, content)| format!("{} ({} bytes)", path.display(), content.len()));
                let files = files.collect::<Vec<_>>().join(", ");
                let left = if files.is_empty() { "no files".to_owned() } else { files };
                self.failure(&format!("{}, which leaves {left}", outcome.moment), violation)
            })?;
        }
        Ok(())
    }

    /// The files after the process has ended, without a power loss.
    fn end_of_process(&mut self) -> Outcome<C> {
        self.apply_operations();
        self.crash(Rc::new(self.contract.clone()), String::new())
    }

    fn crash(&self, contract: Rc<Contract<C>>, moment: String) -> Outcome<C> {
        Outcome { image: self.disk.after_crash(), disk: Some(self.disk.clone()), contract, moment }
    }

    /// Continues with what a power loss or the end of the process has left.
    fn restart(&mut self, outcome: &Outcome<C>) -> Result<Store<L, M>, Stop> {
        let durable = || Disk::from_image(&outcome.image, Guarantees::default());
        self.disk = outcome.disk.clone().unwrap_or_else(durable);
        self.contract = (*outcome.contract).clone();
        self.folder = None;
        let opened = self.check.opener.open(&outcome.image)?.and_then(|mut store| {
            self.folder = Some(store.folder.clone());
            store.start(&self.contract)?;
            self.contract.restart(&C::observe(store.parts())?, outcome.disk.is_none());
            self.check_running(&mut store)?;
            Ok(store)
        });
        let store = opened.map_err(|violation| self.failure("after the restart", violation))?;
        let outcomes = self.outcomes("the restart", &outcome.contract, false);
        // After a power loss during the creation of a storage, the user can delete it and begin again.
        if !self.calls.is_empty() {
            self.try_all(&outcomes)?;
        }
        Ok(store)
    }

    fn failure(&self, moment: &str, violation: Violation) -> Stop {
        if let Some(reason) = self.check.opener.obstacle.get() {
            return Stop::Unknown(reason.clone());
        }
        Stop::Broken(Failure { calls: self.calls.clone(), moment: moment.to_owned(), violation })
    }

    fn take_operations(&self) -> Vec<Operation> {
        self.folder.as_ref().map_or_else(Vec::new, |folder| folder.take_operations())
    }

    /// Returns whether there were operations.
    fn apply_operations(&mut self) -> bool {
        let operations = self.take_operations();
        operations.iter().for_each(|operation| self.disk.apply(operation));
        !operations.is_empty()
    }

    /// Checks that all changes of files were recorded. Other threads may still write.
    fn verify(&mut self) -> io::Result<()> {
        self.apply_operations();
        while let Some(Err(error)) = self.folder.as_ref().map(|folder| folder.verify(&self.disk)) {
            if !self.apply_operations() {
                return Err(error);
            }
        }
        Ok(())
    }
}
