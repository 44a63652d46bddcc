//! Replays all saved failures of a check before its hunt, and saves a new one as soon as it is found.

pub(crate) mod confirm;
pub(crate) mod neighbours;
pub(crate) mod recovery_time;
pub(crate) mod replay;
pub(crate) mod shrink_saved;
mod variations;

use super::execute::Engine;
use super::execute::time_limits::{Reruns, case_time_limit};
use super::explain::report::ReplayResult;
use super::explain::{SPEC_TYPE, to_saved_failure};
use super::settings::Settings;
use super::shrink::size;
use super::subject::Subject;
use neighbours::{FixVerdict, ReplayedRun, verify_fix};
use recovery_time::judge_with_enough_time;
use schism_core::campaign;
use schism_core::fault::FaultKind;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::internal::sorting::sort_by_key;
use schism_history::verdict::{Failure, Violation};
use schism_report::explain::ReportTopic;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::{Counterexample, Tally};
use schism_search::failures::{DistinctFailure, FailureStatus};
use schism_search::identity::{FaultKinds, Identity, lacks_test_name};
use schism_search::saved_failure::orphans::describe_namesake;
use schism_search::saved_failure::owner::Owner;
use schism_search::saved_failure::{KNOWN, NeighbourResult, SavedFailure, fields, message_comment};
use std::path::{Path, PathBuf};

const NAMES_ADVICE: &str = "to tell its tests apart, let it print JUnit XML";

/// The saved failures of a test, and the results of replaying them before its hunt.
#[derive(Default)]
pub(crate) struct SavedResults {
    /// All files, each with its result.
    pub replayed: Vec<(PathBuf, ReplayResult)>,
    /// The files whose neighbours have run.
    pub neighbours: Vec<(PathBuf, NeighbourResult)>,
    /// Those that still fail, the most telling first.
    pub failing: Vec<FailingFile>,
    /// The failures that files mark as known.
    pub known: Vec<DistinctFailure>,
    /// Lines about files whose programs have changed, or that show a known failure.
    pub changes: Vec<(ReportTopic, String)>,
    /// Lines about files that seem to belong to another test, or that have another extension.
    pub skipped: Vec<(ReportTopic, String)>,
    /// The files with [`FixVerdict::lacks_check`]. They give a warning, and leave the verdict of the search alone.
    unchecked: Vec<PathBuf>,
}

/// A file with a failure that was just seen.
pub(crate) struct FailingFile {
    pub path: PathBuf,
    pub saved: SavedFailure,
    /// How it fails now.
    pub failure: Failure,
    /// The other parts of its [`Identity`].
    faults: FaultKinds,
    message: Option<u64>,
    /// Set if it passes, and one of its neighbours fails.
    pub neighbours: Option<NeighbourResult>,
    /// The rank of the broken property, and the size of the schedule.
    pub priority: (usize, Size),
}

impl FailingFile {
    pub(crate) fn identity(&self) -> Identity {
        let (failure, faults) = (self.failure.clone(), self.faults.clone());
        Identity { failure, faults, message: self.message }
    }

    /// Orders the failures of a test. The report is about the one whose property is judged first;
    /// among these, about the one with the smallest schedule. `SCHISM=explore` opens the same one.
    pub(crate) fn order(&self) -> impl Ord + use<> {
        (self.priority, self.path.clone())
    }
}

impl SavedResults {
    /// Leaves out the failures of which nothing is known, so that no report says that they are gone.
    pub(crate) fn with_evidence(&self, failures: &[DistinctFailure]) -> Vec<DistinctFailure> {
        failures.iter().filter(|it| !is_undecided(it, &self.replayed)).cloned().collect()
    }

    /// Whether a mark is for this failure of a schedule.
    fn is_known(&self, run: &Identity) -> bool {
        self.known.iter().any(|known| known.covers(run))
    }

    /// A line that says why a mark with the name of this failure does not hide it.
    pub(crate) fn describe_namesake_mark(&self, run: &Identity) -> Option<String> {
        let known = self.known.iter().find(|known| run.failure.is_named_by(&known.failure))?;
        let (mark, file) = (known.identity.as_ref()?, known.file.as_ref()?.display());
        let reason = match mark.faults.occur_in(&run.faults) {
            true => format!("the test has failed with another message; {NAMES_ADVICE}"),
            false => format!("it needs {}, and this run has {}", mark.faults, run.faults),
        };
        (!self.is_known(run))
            .then(|| format!("a known failure has this name, but {reason}:\n            {file}"))
    }

    /// Whether a saved schedule fails like this.
    pub(crate) fn contains(&self, failure: &Failure) -> bool {
        self.failing.iter().any(|file| file.failure == *failure)
    }

    /// Counts the files that pass and those without a verdict.
    pub(crate) fn count(&self, tally: &mut Tally) {
        for (path, result) in &self.replayed {
            match result {
                _ if self.unchecked.contains(path) => {}
                ReplayResult::SameFailure(_) | ReplayResult::OtherFailure(_) => {}
                ReplayResult::Passes { .. } => tally.saved.passing_saved_failures += 1,
                ReplayResult::Unknown(_) | ReplayResult::Unreadable(_) => {
                    tally.saved.undecided_saved_failures += 1;
                }
            }
        }
    }
}

/// The numbers of steps, faults and nodes of a schedule.
type Size = (usize, usize, u32);

/// The replay of a file in the folder of saved failures.
struct FileReplay {
    result: ReplayResult,
    /// `None` if the file cannot be parsed, or its run has not ended.
    size: Option<Size>,
    /// Those of its run if that has failed, and otherwise those of its steps.
    faults: FaultKinds,
    neighbours: Option<NeighbourResult>,
    lacks_check: bool,
}

impl FileReplay {
    /// `None` unless the file or one of its neighbours has failed.
    fn identity(&self) -> Option<Identity> {
        match &self.result {
            ReplayResult::SameFailure(now) | ReplayResult::OtherFailure(now) => {
                Some(Identity::new(now, self.faults.clone()))
            }
            _ => None,
        }
    }
}

/// A mark must say why the failure is known.
fn validate_mark(saved: SavedFailure) -> Result<SavedFailure, Error> {
    match saved.known_reason() {
        Some("") => Err(Error::new(format!("`# {KNOWN}` needs a reason on the same line"))),
        _ => Ok(saved),
    }
}

/// Whether no run has shown a failure, and its file had no verdict.
fn is_undecided(failure: &DistinctFailure, replayed: &[(PathBuf, ReplayResult)]) -> bool {
    let lacks_verdict = |(path, result): &(PathBuf, ReplayResult)| {
        failure.file.as_ref() == Some(path) && matches!(result, ReplayResult::Unknown(_))
    };
    failure.cases == 0 && !failure.file_fails && replayed.iter().any(lacks_verdict)
}

/// Reads the saved failures of the check and of its aliases, if it replays them.
pub(crate) fn read_saved_files(
    subject: &Subject<AnyNode>,
    settings: &Settings,
) -> Vec<(PathBuf, Result<SavedFailure, Error>)> {
    owners(subject, settings).flat_map(|(owner, root)| owner.read_saved(root)).collect()
}

/// The check and its aliases, each with the root of its saved failures; none if it does not replay those.
fn owners<'a>(
    subject: &'a Subject<AnyNode>,
    settings: &'a Settings,
) -> impl Iterator<Item = (Owner, &'a Path)> {
    let root = settings.save.as_deref().filter(|_| settings.replay_saved_first);
    let names = std::iter::once(&subject.name).chain(&settings.aliases);
    names.filter_map(move |name| root.map(|root| (Owner::new(name, subject.origin.is_test), root)))
}

/// Replays the failures that were saved under the name of the test or one of its aliases. No
/// file keeps the others or the hunt from running, whatever is in it.
pub(crate) fn replay_saved(engine: &Engine) -> SavedResults {
    let settings = &engine.settings;
    let mut results = SavedResults::default();
    let mut files = Vec::new();
    for (path, saved) in read_saved_files(&engine.subject, &engine.settings) {
        match saved.as_ref().ok().and_then(|it| describe_foreign(&engine.subject, &path, it)) {
            Some(message) => results.skipped.push((ReportTopic::Other("skipped"), message)),
            None => files.push((saved.and_then(validate_mark), path)),
        }
    }
    for path in owners(&engine.subject, settings).flat_map(|(it, root)| it.misnamed_files(root)) {
        let message =
            format!("{} is not replayed: its name must end with `.schedule`", path.display());
        results.skipped.push((ReportTopic::Other("skipped"), message));
    }
    // Another file may show a known failure, too.
    files.sort_by_key(|(saved, _)| {
        !saved.as_ref().is_ok_and(|saved| saved.known_reason().is_some())
    });
    let mut engine = engine.clone();
    let mut marked = Vec::new();
    let mut reruns = Reruns::unlimited(settings, "replay the saved failures");
    for (saved, path) in files.into_iter().take_while(|_| !settings.stop.is_requested()) {
        match saved {
            Err(error) => results.replayed.push((path, ReplayResult::Unreadable(error))),
            Ok(saved) if saved.known_reason().is_some() => {
                marked.extend(replay_marked_file(&engine, path, saved, &mut results));
                engine.subject.failures.known_failures =
                    results.known.iter().map(|it| it.failure.clone()).collect();
            }
            Ok(saved) => replay_file(&engine, path, saved, &mut results),
        }
        reruns.count();
    }
    for (path, saved) in marked {
        // Without a failure to look for, a replay prefers one that is not known.
        let replay = replay_with_limit(&engine, &SavedFailure { failure: None, ..saved.clone() });
        add_failing_file(&engine.subject, &path, saved, &replay, &mut results);
    }
    // A later file can mark the failure of an earlier one.
    let mut failing = std::mem::take(&mut results.failing);
    failing.retain(|file| !results.is_known(&file.identity()));
    results.changes.extend(failing.iter().filter_map(advice_for_mark));
    sort_by_key(&mut failing, FailingFile::order);
    results.changes.extend(failing.iter().filter_map(|it| unclaimed_faults(&engine.subject, it)));
    // A search of programs takes long, and only then reports this.
    let is_slow = engine.policy().has_costly_programs && settings.effort.cases > 0;
    if let Some((file, print)) =
        failing.first().zip(settings.invocation.rerun_output).filter(|_| is_slow)
    {
        print(&format!(
            "  saved     {} still fails; searching for other failures",
            file.path.display()
        ));
    }
    results.failing = failing;
    results
}

/// A line about a marked file that fails in a way that it does not mark.
fn advice_for_mark(file: &FailingFile) -> Option<(ReportTopic, String)> {
    file.saved.known_reason()?;
    let mut lines = format!("the line\n            # fails  {}", file.failure);
    if lacks_test_name(&file.failure) {
        let message = message_comment(file.message);
        lines = format!("{lines}\n            and the line\n            {}", message.trim_end());
    }
    let path = file.path.display();
    Some((
        ReportTopic::Other("marked"),
        format!("{path} marks another failure; if this is the same bug, add {lines}"),
    ))
}

/// A message if a file cannot be parsed, and seems to belong to another check of this test or to another test.
fn describe_foreign(
    subject: &Subject<AnyNode>,
    path: &Path,
    saved: &SavedFailure,
) -> Option<String> {
    subject.parse(&saved.text).err()?;
    let Some(spec) = fields(&saved.text, SPEC_TYPE).find(|it| *it != subject.origin.spec_name)
    else {
        return describe_namesake(&subject.owner(), path);
    };
    Some(format!(
        "{} has the operations of `{spec}`, so only a check of that specification replays it. \
         `.named(..)` gives each check of a test its own directory",
        path.display()
    ))
}

/// A line about a file that was saved with kinds of fault which the check does not have.
fn unclaimed_faults(
    subject: &Subject<AnyNode>,
    file: &FailingFile,
) -> Option<(ReportTopic, String)> {
    let claim = subject.parse(&file.saved.text).ok()?.claim;
    let kinds = claim.kinds().filter(|kind| !subject.shape.claim.includes(*kind));
    let words: Vec<&str> = kinds.map(FaultKind::word).collect();
    (!words.is_empty()).then(|| {
        (
            ReportTopic::Other("saved"),
            format!(
                "the current fault model lacks `{}`; if that is intended, delete\n            {}",
                words.join(" "),
                file.path.display()
            ),
        )
    })
}

/// Adds the failure that a file marks. Returns the file if it fails, since its run may break other properties.
fn replay_marked_file(
    engine: &Engine,
    path: PathBuf,
    saved: SavedFailure,
    results: &mut SavedResults,
) -> Option<(PathBuf, SavedFailure)> {
    let replay = replay_with_limit(engine, &saved);
    // A file of an earlier release can have a wider name, which no run has now.
    let own = match &replay.result {
        ReplayResult::SameFailure(now) if saved.is_own_bug(now, replay.neighbours.is_some()) => {
            Some(now)
        }
        _ => None,
    };
    let status = FailureStatus::Known(saved.known_reason().unwrap_or_default().to_owned());
    let migration = saved.migration();
    let marked_faults = migration.marks_any_target.then(|| replay.faults.clone());
    let covered =
        marked_faults.clone().map_or_else(|| replay.faults.clone(), |it| it.with_hits([]));
    for identity in saved.marked_identities(own, &covered) {
        let (file_fails, is_marked_by_name) = (own.is_some(), migration.marks_by_name);
        let is_same = |known: &&mut DistinctFailure| {
            known.identity.as_ref().is_some_and(|it| it.covers(&identity) && identity.covers(it))
        };
        if let Some(known) = results.known.iter_mut().find(is_same) {
            known.file_fails |= file_fails;
            known.is_marked_by_name |= is_marked_by_name;
            known.marked_faults.take_if(|own| Some(&*own) != marked_faults.as_ref());
        } else {
            let (steps, file) = (replay.size.map(|size| size.0), Some(path.clone()));
            let known = DistinctFailure::of_identity(identity, status.clone());
            results.known.push(DistinctFailure {
                steps,
                file,
                file_fails,
                is_marked_by_name,
                marked_faults: marked_faults.clone(),
                ..known
            });
        }
    }
    if replay.neighbours.is_some() {
        add_failing_file(&engine.subject, &path, saved.clone(), &replay, results);
    }
    let FileReplay { result, neighbours, lacks_check, .. } = replay;
    results.unchecked.extend(lacks_check.then(|| path.clone()));
    results.neighbours.extend(neighbours.map(|neighbours| (path.clone(), neighbours)));
    let fails = matches!(result, ReplayResult::SameFailure(_) | ReplayResult::OtherFailure(_));
    results.replayed.push((path.clone(), result));
    fails.then_some((path, saved))
}

fn replay_file(engine: &Engine, path: PathBuf, saved: SavedFailure, results: &mut SavedResults) {
    let changes = engine.subject.changed_programs(&saved).into_iter();
    results.changes.extend(
        changes.map(|text| (ReportTopic::Other("changed"), format!("{}: {text}", path.display()))),
    );
    let mut replay = replay_with_limit(engine, &saved);
    results.neighbours.extend(replay.neighbours.clone().map(|it| (path.clone(), it)));
    if let Some(now) = replay.identity().filter(|now| results.is_known(now)) {
        results.changes.push((
            ReportTopic::Other("known"),
            format!("{} shows a known failure, {}", path.display(), now.failure),
        ));
        replay = replay_with_limit(engine, &SavedFailure { failure: None, ..saved.clone() });
    }
    add_failing_file(&engine.subject, &path, saved, &replay, results);
    results.unchecked.extend(replay.lacks_check.then(|| path.clone()));
    results.replayed.push((path, replay.result));
}

/// Does nothing unless the file has a failure that is not known.
fn add_failing_file(
    subject: &Subject<AnyNode>,
    path: &Path,
    saved: SavedFailure,
    replay: &FileReplay,
    results: &mut SavedResults,
) {
    let now = replay.identity().filter(|now| !results.is_known(now));
    if let Some((Identity { failure, faults, message }, size)) = now.zip(replay.size) {
        let priority = (subject.rank(&failure), size);
        let (path, neighbours) = (path.to_owned(), replay.neighbours.clone());
        let file = FailingFile { path, saved, failure, faults, message, neighbours, priority };
        results.failing.push(file);
    }
}

/// Replays a file with the time limit of a case, and then its neighbours if it needs them.
fn replay_with_limit(engine: &Engine, saved: &SavedFailure) -> FileReplay {
    let in_time = engine.for_saved(saved);
    let limit =
        case_time_limit(&in_time.subject, &in_time.settings).map_err(|error| error.to_string());
    let (other, copy) = (in_time.clone(), saved.clone());
    let replay = move || {
        let _scope = campaign::CancelScope::new(&other.settings.stop, None);
        let schedule = other.subject.parse(&copy.text)?;
        let (schedule, result, trace) = judge_with_enough_time(&other, &copy, &schedule);
        let run = ReplayedRun::new(&other.subject, (&copy, &schedule), &trace);
        let faults = match result {
            ReplayResult::SameFailure(_) | ReplayResult::OtherFailure(_) => {
                FaultKinds::of_run(&trace)
            }
            _ => FaultKinds::of_schedule(&schedule),
        };
        Ok((schedule, result, run, faults))
    };
    let run = |limit| match in_time.policy().has_costly_programs {
        true => Ok(replay()),
        false => campaign::run_one(&engine.settings.stop, limit, replay),
    };
    let result = match limit.and_then(run) {
        Ok(Ok((schedule, result, run, faults))) => {
            let FixVerdict { result, neighbours, lacks_check } =
                verify_fix(&in_time, (saved, &schedule), None, result, run);
            let size = Some(size(&schedule));
            return FileReplay { result, size, faults, neighbours, lacks_check };
        }
        Ok(Err(error)) => ReplayResult::Unreadable(error),
        Err(reason) => ReplayResult::Unknown(reason),
    };
    FileReplay {
        result,
        size: None,
        faults: FaultKinds::default(),
        neighbours: None,
        lacks_check: false,
    }
}

/// Manages the file of the failure that a hunt is shrinking. The file is written as soon as the
/// failure is found and replaced as it shrinks, so that Ctrl-C loses nothing.
pub(crate) struct FailureSaver<'a> {
    folder: Option<&'a Path>,
    /// The scenario under whose name the file is saved. A search of its target does not run it then.
    pub scenario: Option<&'a str>,
    pub file: Option<FailingFile>,
    pub error: Option<Error>,
}

impl<'a> FailureSaver<'a> {
    pub(crate) fn new(folder: Option<&'a Path>) -> FailureSaver<'a> {
        FailureSaver { folder, scenario: None, file: None, error: None }
    }

    /// The path of the file, if there is one.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.file.as_ref().map(|file| file.path.as_path())
    }

    /// Changes the origin that the file names, if there is a file.
    pub(crate) fn set_origin(&mut self, origin: String) {
        if let Some(mut file) = self.file.take() {
            file.saved.origin = origin;
            self.error = file.saved.write(&file.path, None).err();
            self.file = Some(file);
        }
    }
}

/// Saves a failing schedule in place of the one that the saver wrote before.
pub(crate) fn save_failure(
    engine: &Engine,
    saver: &mut FailureSaver<'_>,
    schedule: &Schedule<AnyOp>,
    violation: &Violation,
    origin: &str,
) {
    if saver.folder.is_some() {
        let saved = to_saved_failure(engine, schedule, violation, origin);
        replace_file(&engine.subject, saver, saved, (schedule, violation));
    }
}

/// Like [`save_failure`], with the number of its neighbours that fail.
pub(crate) fn save_counterexample(
    engine: &Engine,
    saver: &mut FailureSaver<'_>,
    found: &Counterexample<AnyOp>,
    origin: &str,
) {
    let Counterexample { schedule, violation, confidence, .. } = found;
    if saver.folder.is_some() {
        let saved = to_saved_failure(engine, schedule, violation, origin);
        replace_file(
            &engine.subject,
            saver,
            saved.with_neighbour_rate(confidence),
            (schedule, violation),
        );
    }
}

fn replace_file(
    subject: &Subject<AnyNode>,
    saver: &mut FailureSaver<'_>,
    mut saved: SavedFailure,
    (schedule, violation): (&Schedule<AnyOp>, &Violation),
) {
    let Some(folder) = saver.folder else { return };
    let owner = saver.scenario.map_or_else(|| subject.owner(), |it| Owner::Named(it.to_owned()));
    match owner.save(folder, (&mut saved, &schedule.to_string()), saver.path()) {
        Ok(path) => {
            let Identity { failure, faults, message } =
                Identity::new(violation, FaultKinds::of_schedule(schedule));
            let priority = (subject.rank(&failure), size(schedule));
            saver.file = Some(FailingFile {
                path,
                saved,
                failure,
                faults,
                message,
                neighbours: None,
                priority,
            });
            saver.error = None;
        }
        Err(error) => saver.error = Some(error),
    }
}
