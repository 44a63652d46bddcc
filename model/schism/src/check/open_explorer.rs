//! Opens a check in Stateright's Explorer, in the browser, instead of running it: at a given
//! schedule, or at a failure that is searched for first.

use crate::engine::execute::Engine;
use crate::engine::hunt::begin_hunt;
use crate::engine::run::hunt_and_save;
use crate::engine::saved::{FailureSaver, replay_saved};
use crate::engine::settings::print_to_stderr;
use crate::engine::subject::Subject;
use crate::engine::subject::hunt_result::Finding;
use crate::explorer::{Explorer, ExplorerOpening, SimulationModel};
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::saved_failure::SavedFailure;

/// The page lists every link and every possible step, so more nodes would not fit.
const NODES_MAX: u32 = 9;
/// The preferred port. If it is taken, the system chooses another.
const PORT: u16 = 3000;

pub(super) fn open_explorer(
    subject: &Subject<AnyNode>,
    saved: Option<&SavedFailure>,
    nodes: Option<u32>,
    port: u16,
) -> Result<(Explorer, ExplorerOpening), Error> {
    let schedule = match saved {
        Some(saved) => subject.schedule_of(saved)?,
        None => quiet_schedule(subject, nodes),
    };
    let failed = |error| Error::new(format!("cannot listen on port {port}: {error}"));
    explorer_model(subject, schedule)?.open(&subject.name, port).map_err(failed)
}

/// A run without requests and faults, except those that the user adds by hand.
fn quiet_schedule(subject: &Subject<AnyNode>, nodes: Option<u32>) -> Schedule<AnyOp> {
    let shape = &subject.shape;
    let claim = shape.claim.clone();
    let nodes = nodes.unwrap_or(shape.nodes);
    Schedule { timing: shape.timing, claim, ..Schedule::new(nodes) }
}

fn explorer_model(
    subject: &Subject<AnyNode>,
    schedule: Schedule<AnyOp>,
) -> Result<SimulationModel<AnyNode>, Error> {
    if !subject.capabilities().controls_events() {
        return Err(Error::new(
            "the Explorer needs the simulator, and this target consists of real processes; \
             `replay FILE --log` prints a run",
        ));
    }
    if !(1..=NODES_MAX).contains(&schedule.nodes) {
        let text =
            format!("{} nodes are too many for the Explorer: at most {NODES_MAX}", schedule.nodes);
        return Err(Error::new(text));
    }
    Ok(SimulationModel::new(subject.clone(), schedule))
}

pub(crate) fn explore(mut engine: Engine) -> Result<(), Error> {
    engine.settings.seed = Some(engine.settings.base_seed());
    engine.subject.prepare()?;
    let name = engine.subject.name.clone();
    let mut print = |line: &str| print_to_stderr(line);
    let schedule = match schedule_to_explore(&engine, &mut print)? {
        Some(schedule) => schedule,
        None => quiet_schedule(&engine.subject, None),
    };
    let opened = explorer_model(&engine.subject, schedule.clone())?.open(&name, PORT);
    let opened = match opened {
        Err(_) => explorer_model(&engine.subject, schedule)?.open(&name, 0),
        opened => opened,
    };
    let failed = |error| Error::new(format!("cannot listen: {error}"));
    let (explorer, ExplorerOpening { failure, path }) = opened.map_err(failed)?;
    let address = format!("http://127.0.0.1:{}/", explorer.port().map_err(failed)?);
    match failure {
        Some(failure) => print_to_stderr(format_args!(
            "\n{name}: FAILED, {failure}\n  open      {address}\n  opens at  \
             {address}#/steps/{path}\n  Ctrl-C ends"
        )),
        None => print_to_stderr(format_args!(
            "\n{name}: passed\n  open      {address}\n  opens at the start of a quiet run; \
             Ctrl-C ends"
        )),
    }
    explorer.serve().map_err(failed)
}

/// The schedule to open: the one that was given, the saved one that a report would be about, or
/// one that a hunt finds and saves. `None` if nothing fails. `print` receives messages for the
/// user, a line each.
fn schedule_to_explore(
    engine: &Engine,
    print: &mut dyn FnMut(&str),
) -> Result<Option<Schedule<AnyOp>>, Error> {
    let (subject, settings) = (&engine.subject, &engine.settings);
    if let Some(text) = &settings.replay {
        let schedule = engine.subject.schedule_of(&SavedFailure::parse(text));
        return schedule.map(Some).map_err(|error: Error| error.with_context("SCHISM_REPLAY"));
    }
    let saved_results = replay_saved(engine);
    for (path, result) in &saved_results.replayed {
        if let Some((topic, text)) = result.report_line(path) {
            print(&topic.format_line(&text));
        }
    }
    if let Some(first) = saved_results.failing.first() {
        let schedule = engine.subject.parse(&first.saved.text)?;
        let neighbour = first
            .neighbours
            .as_ref()
            .and_then(|it| engine.subject.failing_variation(&schedule, it));
        return Ok(neighbour.or(Some(schedule)));
    }
    print(&format!("\n{}: searching for a failure to step through", subject.name));
    let mut saver = FailureSaver::new(settings.save.as_deref());
    let hunt = &mut begin_hunt(engine, saved_results.known.clone())?;
    let hunted = hunt_and_save(engine, hunt, &saved_results, &mut saver, &mut |_| {}, &mut |_| {})?;
    if let Some(path) = saver.path() {
        print(&format!("  saved     {}", path.display()));
    }
    if let Some(error) = &saver.error {
        print(&format!("  not saved  {error}"));
    }
    match hunted.finding {
        Finding::Failure(found) => Ok(Some(found.schedule)),
        Finding::Nondeterminism { .. } => Err(Error::new(
            "the same schedule gave two different traces, so its steps cannot be repeated",
        )),
        Finding::Nothing => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::check;
    use crate::engine::subject::hunt_result::HuntResult;
    use crate::internal::{Settings, Subject};
    use crate::{Event, Io, Node};
    use schism_history::seed::Seed;
    use schism_history::spec::kv::{Op as KvOp, PutGet};
    use schism_history::verdict::Violation;
    use schism_search::counterexample::{Cost, Tally};
    use std::path::{Path, PathBuf};
    use std::sync::Arc;

    /// Panics at every put, and at gets of `k2`.
    struct Fragile;

    impl Node for Fragile {
        type Spec = PutGet;
        type Message = ();
        type Timer = ();
        type View = ();

        fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
            match event {
                Event::Request { op: KvOp::Put(..), .. } => panic!("a put"),
                Event::Request { op: KvOp::Get(2), .. } => panic!("a get"),
                Event::Request { id, .. } => io.ok(id, None),
                _ => {}
            }
        }

        fn view(&self) {}
    }

    /// The only schedule that is run.
    const ONLY: &str = "nodes 1  quiet\n@7ms  c0 -> n1  get k2";

    /// Runs [`ONLY`].
    struct OneSchedule;

    impl crate::internal::ScheduleSource<Fragile> for OneSchedule {
        fn hunt(
            &self,
            subject: &Subject<Fragile>,
            settings: &Settings,
            _: &mut dyn FnMut(u64),
            on_failure: &mut dyn FnMut(&Schedule<KvOp>, &Violation),
        ) -> Result<HuntResult<KvOp>, Error> {
            let schedule = ONLY.parse()?;
            let found = subject.counterexample(schedule, &Cost::default(), settings, on_failure);
            let finding = Finding::Failure(Box::new(found.expect("it fails")));
            Ok(HuntResult { seed: Seed(0), tally: Tally::default(), finding })
        }
    }

    /// The schedule that `SCHISM=explore` opens, and the printed lines.
    fn explored(save: &Path) -> (String, String) {
        let mut check = check(|_| Fragile).nodes(1).named("explored");
        check.subject.source = Some(Arc::new(OneSchedule));
        check.settings.save = Some(save.to_owned());
        let mut lines = String::new();
        let mut print = |line: &str| lines.push_str(&format!("{line}\n"));
        let schedule = schedule_to_explore(&check.engine(), &mut print).expect("it can be checked");
        (schedule.expect("it fails").to_string(), lines)
    }

    fn temporary_folder(name: &str) -> PathBuf {
        std::env::temp_dir().join(format!("schism-{name}-{}", std::process::id()))
    }

    #[test]
    fn the_explorer_opens_what_a_test_reports() {
        let folder = temporary_folder("explored");
        let (schedule, lines) = explored(&folder);
        assert!(schedule.contains("get k2"), "it comes from the source of schedules: {schedule}");
        assert!(lines.contains("\n  saved     "), "{lines}");
        // Of two saved failures, it opens the one that the report is about: the smallest.
        let save = |name: &str, text: &str| {
            std::fs::write(folder.join("explored").join(name), text).expect("it can be written");
        };
        save("00000000.schedule", "nodes 1 quiet\n@1ms c0 -> n1 put k1 1\n@1ms heal\n");
        save("11111111.schedule", "<<<<<<< HEAD\n");
        let (again, lines) = explored(&folder);
        assert_eq!(again, schedule);
        assert!(
            lines.contains("11111111.schedule: line 1, column 1: expected a header"),
            "{lines}"
        );
        let mut check = check(|_| Fragile).nodes(1).named("explored");
        check.settings.save = Some(folder.clone());
        let checked = check.try_run(&mut |_| {}).expect("it can be checked");
        assert_eq!(checked.counterexample.map(|found| found.schedule), Some(schedule));
        std::fs::remove_dir_all(folder).expect("it was made above");
    }

    #[test]
    fn a_failure_that_cannot_be_saved_is_named_before_it_is_explored() {
        // No folder can be created below a file, not even by root.
        let (_, lines) = explored(&std::env::current_exe().expect("a test runs from a file"));
        assert!(lines.contains("\n  not saved  cannot make the folder "), "{lines}");
    }
}
