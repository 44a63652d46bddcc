//! Gives all protocol models the same type, [`ModelEntry`], so that `schism explore` can list and
//! search any of them.

use schism::explorer::Explorer;
use schism_core::campaign::StopFlag;
use schism_protocols::families::{FAMILIES, Family, FamilyModel};
use schism_protocols::isr::Isr;
use schism_protocols::protocol_model::{Bound, ProtocolModel};
use schism_protocols::raft::Raft;
use schism_protocols::search::{
    ExplorationEnd, ExploreBuilder, LivenessProperty, LivenessResult, Packing, Path, Progress,
    PropertyResult, check_liveness_while,
};
use schism_protocols::swim::Swim;
use schism_protocols::symmetry::RenameNodes;
use stateright::Model;
use std::fmt::Debug;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// All models that `explore` knows.
pub static MODELS: [ModelEntry; 3 + FAMILIES.len()] = [
    ModelEntry::new::<Raft>(),
    ModelEntry::new::<Isr>(),
    ModelEntry::new::<Swim>(),
    ModelEntry::of_family::<0>(),
    ModelEntry::of_family::<1>(),
    ModelEntry::of_family::<2>(),
    ModelEntry::of_family::<3>(),
    ModelEntry::of_family::<4>(),
    ModelEntry::of_family::<5>(),
    ModelEntry::of_family::<6>(),
    ModelEntry::of_family::<7>(),
];

/// Searches the states of a model, and reports its progress to the callback.
type ExploreFn = fn(&SearchOptions, &mut dyn FnMut(&Progress)) -> SearchReport;

/// A protocol model with its Rust types hidden: its description, and functions that search it.
pub struct ModelEntry {
    pub name: &'static str,
    pub summary: &'static str,
    pub bounds: &'static [Bound],
    pub bugs: &'static [(&'static str, &'static str)],
    /// The default bounds. The argument is the index of the planted bug, or `None` without one.
    pub default_bounds: fn(Option<usize>) -> Vec<u8>,
    /// The default bounds for checking liveness; `None` if the model has no liveness property.
    pub default_liveness_bounds: fn(Option<usize>) -> Option<Vec<u8>>,
    pub explore: ExploreFn,
    /// Opens the browser view at a port.
    pub open: fn(&SearchOptions, u16) -> std::io::Result<Explorer>,
}

impl ModelEntry {
    const fn new<P: ProtocolModel>() -> ModelEntry {
        ModelEntry {
            name: P::NAME,
            summary: P::SUMMARY,
            bounds: P::BOUNDS,
            bugs: P::BUGS,
            default_bounds: P::default_bounds,
            default_liveness_bounds: |bug| P::liveness().map(|_| P::default_liveness_bounds(bug)),
            explore: explore::<P>,
            open: |options, port| Explorer::open(P::new(&options.bounds, options.bug), port),
        }
    }

    /// The entry for one of [`FAMILIES`]. Its functions are pointers, which cannot capture an index.
    const fn of_family<const INDEX: usize>() -> ModelEntry {
        let Family { name, summary, bounds, bugs, .. } = *FAMILIES[INDEX];
        ModelEntry {
            name,
            summary,
            bounds,
            bugs,
            default_bounds: |bug| FAMILIES[INDEX].default_bounds(bug),
            default_liveness_bounds: |_| None,
            explore: |options, progress| explore_family(FAMILIES[INDEX], options, progress),
            open: |options, port| {
                Explorer::open(FAMILIES[INDEX].model(&options.bounds, options.bug), port)
            },
        }
    }
}

/// Options of a search.
pub struct SearchOptions {
    /// A value for each of the model's bounds.
    pub bounds: Vec<u8>,
    /// Index of the mistake to plant.
    pub bug: Option<usize>,
    pub symmetry: bool,
    /// Whether to check liveness instead of each state.
    pub liveness: bool,
    pub time: Option<Duration>,
    pub states: Option<u64>,
    pub levels: Option<u64>,
    /// Number of threads; 0 for all cores.
    pub jobs: usize,
    pub stop: StopFlag,
}

/// The result of a search, as text and numbers.
pub struct SearchReport {
    pub model: &'static str,
    pub bug: Option<&'static str>,
    pub bounds: Vec<(&'static str, u8)>,
    pub symmetry: bool,
    /// The fairness assumption, if liveness was checked.
    pub fairness: Option<&'static str>,
    pub end: ExplorationEnd,
    pub progress: Progress,
    pub properties: Vec<PropertyReport>,
}

/// The result for one property.
pub struct PropertyReport {
    pub name: &'static str,
    pub finding: PropertyFinding,
    /// The property's sentence, and its source.
    pub rule: Option<(&'static str, &'static str)>,
}

/// [`PropertyResult`] as text.
pub enum PropertyFinding {
    Holds,
    /// The shortest path to the violation, and the last state.
    Violated(ModelPath, String),
    /// The state was reached after this number of steps.
    Reached(usize),
    Unreachable,
    Unknown,
    NotChecked,
}

/// A path through a model.
pub struct ModelPath {
    /// The description of each step.
    pub steps: Vec<String>,
    /// For liveness: the steps that repeat forever. Empty if the run ends there.
    pub forever: Option<Vec<String>>,
    /// Index of the initial state, and of each step among the possible ones. The browser view uses
    /// them.
    pub indices: Vec<usize>,
}

impl SearchReport {
    /// The violated property, or the first of several.
    pub fn violation(&self) -> Option<(&PropertyReport, &ModelPath, &str)> {
        self.properties.iter().find_map(|property| match &property.finding {
            PropertyFinding::Violated(path, last) => Some((property, path, last.as_str())),
            _ => None,
        })
    }

    pub fn verdict(&self) -> &'static str {
        match self.end {
            ExplorationEnd::PropertyViolated => "fail",
            ExplorationEnd::Complete => "pass",
            ExplorationEnd::TimeLimit
            | ExplorationEnd::StateLimit
            | ExplorationEnd::LevelLimit
            | ExplorationEnd::Stopped => "unknown",
        }
    }
}

fn explore<P: ProtocolModel>(
    options: &SearchOptions,
    progress: &mut dyn FnMut(&Progress),
) -> SearchReport {
    if let Some(live) = P::liveness().filter(|_| options.liveness) {
        return check_liveness(&live, options, progress);
    }
    let model = || P::new(&options.bounds, options.bug);
    let mut search = schism_protocols::search::explore(model());
    if let Some((pack, unpack)) = P::codec() {
        search = search.packed(Packing { pack, unpack });
    }
    if options.symmetry {
        search = search.symmetry(RenameNodes::representative);
    }
    run_search(P::NAME, &model(), search, P::rule, options, progress)
}

fn explore_family(
    family: &'static Family,
    options: &SearchOptions,
    progress: &mut dyn FnMut(&Progress),
) -> SearchReport {
    let model = family.model(&options.bounds, options.bug);
    let search = schism_protocols::search::explore(model.clone());
    let report = run_search(family.name, &model, search, FamilyModel::rule, options, progress);
    SearchReport { symmetry: false, ..report }
}

fn run_search<M>(
    name: &'static str,
    model: &M,
    search: ExploreBuilder<M>,
    rule: fn(&str) -> Option<(&'static str, &'static str)>,
    options: &SearchOptions,
    progress: &mut dyn FnMut(&Progress),
) -> SearchReport
where
    M: Model<State: Clone + Debug + Hash + PartialEq + Send + Sync, Action: Debug + PartialEq>
        + Sync,
{
    let mut search = search.jobs(options.jobs).stop(&options.stop);
    if let Some(time) = options.time {
        search = search.time(time);
    }
    if let Some(states) = options.states {
        search = search.states_max(states);
    }
    if let Some(levels) = options.levels {
        search = search.levels_max(levels);
    }
    let outcome = search.run(progress);
    let properties = outcome.findings.into_iter().map(|(name, finding)| {
        let finding = match finding {
            PropertyResult::Holds => PropertyFinding::Holds,
            PropertyResult::Violated(path) => violation(model, &path, None),
            PropertyResult::Reached(path) => PropertyFinding::Reached(path.steps.len()),
            PropertyResult::Unreachable => PropertyFinding::Unreachable,
            PropertyResult::Unknown => PropertyFinding::Unknown,
            PropertyResult::NotChecked => PropertyFinding::NotChecked,
        };
        PropertyReport { name, finding, rule: rule(name) }
    });
    new_report(name, options, outcome.end, outcome.progress, properties.collect())
}

fn new_report(
    name: &'static str,
    options: &SearchOptions,
    end: ExplorationEnd,
    progress: Progress,
    properties: Vec<PropertyReport>,
) -> SearchReport {
    let entry = MODELS.iter().find(|entry| entry.name == name).expect("each model has an entry");
    SearchReport {
        model: name,
        bug: options.bug.map(|index| entry.bugs[index].0),
        bounds: entry.bounds.iter().map(|bound| bound.name).zip(options.bounds.clone()).collect(),
        symmetry: options.symmetry,
        fairness: None,
        end,
        progress,
        properties,
    }
}

/// Describes a path to a violation, and the cycle behind it if liveness was checked.
fn violation<P: Model<State: Debug + PartialEq, Action: Debug + PartialEq>>(
    model: &P,
    path: &Path<P::State, P::Action>,
    cycle: Option<&[(P::Action, P::State)]>,
) -> PropertyFinding {
    let describe = |steps: &[(P::Action, P::State)]| {
        steps.iter().map(|(action, _)| model.format_action(action)).collect()
    };
    let path_texts = ModelPath {
        steps: describe(&path.steps),
        forever: cycle.map(describe),
        indices: path.action_indices(model),
    };
    PropertyFinding::Violated(path_texts, format!("{:#?}", path.last()))
}

/// Number of states between two checks of the time limit.
const TIME_CHECK_INTERVAL: u64 = 1 << 10;

#[expect(clippy::disallowed_methods, reason = "an exploration has a budget in real time")]
fn now() -> Instant {
    Instant::now()
}

/// Checks that something good keeps happening in every fair run. A counterexample is a path
/// followed by a cycle.
fn check_liveness<P: ProtocolModel>(
    property: &LivenessProperty<P>,
    options: &SearchOptions,
    report_progress: &mut dyn FnMut(&Progress),
) -> SearchReport {
    let model = P::new(&options.bounds, options.bug);
    let started = now();
    let (mut end, mut last, mut visited) = (ExplorationEnd::Complete, None, 0_u64);
    let result = check_liveness_while(&model, property, &mut |progress| {
        visited += 1;
        let due = visited % TIME_CHECK_INTERVAL == 1 || progress.frontier == 0;
        let time = if due {
            started.elapsed()
        } else {
            last.map_or(Duration::ZERO, |last: Progress| last.time)
        };
        let progress = Progress { time, ..*progress };
        last = Some(progress);
        if due {
            report_progress(&progress);
        }
        end = if options.stop.is_requested() {
            ExplorationEnd::Stopped
        } else if options.time.is_some_and(|most| time >= most) {
            ExplorationEnd::TimeLimit
        } else if options.states.is_some_and(|most| progress.distinct > most) {
            ExplorationEnd::StateLimit
        } else if options.levels.is_some_and(|most| progress.depth > most) {
            ExplorationEnd::LevelLimit
        } else {
            return true;
        };
        false
    });
    let finding = match result {
        LivenessResult::Holds => PropertyFinding::Holds,
        LivenessResult::Unknown => PropertyFinding::Unknown,
        LivenessResult::Violated(path, cycle) => {
            end = ExplorationEnd::PropertyViolated;
            violation(&model, &path, Some(&cycle))
        }
    };
    let last = last.expect("the first state is always reported");
    let progress = Progress { time: started.elapsed(), ..last };
    let properties = vec![PropertyReport { name: property.name, finding, rule: None }];
    let report = new_report(P::NAME, options, end, progress, properties);
    SearchReport { symmetry: false, fairness: Some(property.assumption), ..report }
}
