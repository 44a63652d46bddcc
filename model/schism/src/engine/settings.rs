//! The settings of a check that do not depend on its nodes: how much to try, and where to save
//! failures. The `PROPTEST_*` variables keep their meaning; Schism's own begin with `SCHISM_`.

use proptest::test_runner::{Config, RngSeed, TestRunner};
use schism_core::campaign::{Effort, ReplayRuns, Shard, StopFlag};
use schism_history::history::History;
use schism_history::seed::Seed;
use schism_report::explain::SuggestedCommand;
use schism_search::any_node::AnySpec;
use schism_search::saved_failure::owner::default_root;
use schism_search::saved_failure::{self, folder_name};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// The settings of a check that do not depend on its nodes. [`Settings::from_environment`] reads
/// the environment variables, which override [`Check::cases`](crate::check::Check::cases) and
/// [`Check::seed`](crate::check::Check::seed).
#[derive(Clone, Debug)]
pub struct Settings {
    /// Number of cases, time limit, and number of threads.
    pub effort: Effort,
    /// Seed from which the cases are generated. If `None`, each run of the check chooses a new one.
    pub seed: Option<Seed>,
    /// Maximum number of runs for shrinking, if the user limits it.
    pub shrink_runs_max: Option<u64>,
    /// Maximum real time for shrinking. `None` means 60 s outside of the simulator. In it, the
    /// default limits count runs and events, so that they do not depend on the machine.
    pub shrink_time_max: Option<Duration>,
    /// The folder in which failures are saved. If `None`, they are not saved.
    pub save: Option<PathBuf>,
    /// The folder with unusual schedules of earlier runs, near which the hunt begins. If `None`, it
    /// runs only its own cases.
    pub corpus: Option<PathBuf>,
    /// Minimum real time of a hunt that uses such a folder: it goes on if its cases end earlier.
    pub time_min: Duration,
    /// Whether to replay the failures that are saved there before the hunt.
    pub replay_saved_first: bool,
    /// Whether a saved failure that passes with another trace counts as fixed only if its neighbours pass, too.
    pub tries_neighbours: bool,
    /// Earlier names of the test: failures that were saved under them run too.
    pub aliases: Vec<String>,
    /// See [`Check::warm_up`](crate::check::Check::warm_up).
    pub(crate) warm_up: Duration,
    /// See [`Check::case_timeout`](crate::check::Check::case_timeout).
    pub(crate) case_timeout: Option<Duration>,
    /// A schedule to run instead of hunting.
    pub replay: Option<String>,
    /// Stops the check early. The result then covers what was tried by then.
    pub stop: StopFlag,
    /// How thoroughly to test whether the check would notice a simulator that breaks its
    /// guarantees.
    pub sabotage: Thoroughness,
    /// The configuration of proptest, for its random generator.
    pub proptest: Config,
    #[doc(hidden)]
    pub invocation: Invocation,
    pub(crate) budget: Budget,
}

/// The settings that only a command or the test harness makes.
#[derive(Clone, Default, Debug)]
pub struct Invocation {
    /// Prints the phases of a check of programs, and the progress of slow reruns.
    pub(crate) rerun_output: Option<fn(&str)>,
    /// After this time, confirming a fix runs only as many neighbours as a replay would.
    pub confirm_time: Option<Duration>,
    /// Whether the results of costly runs are kept for later commands.
    pub has_cache: bool,
    /// Whether the report on a failure of a target file lacks what needs further runs.
    pub skips_reruns: bool,
    /// The real time that a check of programs has taken already.
    pub time_spent: Duration,
    /// Whether the search goes on after a failure, and reports each distinct one.
    pub keeps_going: bool,
    /// How often a schedule is replayed if runs do not repeat.
    pub replay_runs: ReplayRuns,
    /// The number of cases that the search has planned, with those that it adds to the default. 0 until it begins.
    pub planned_cases: Arc<AtomicU64>,
    /// The command that replays a saved file, such as `schism replay`, for the report. If `None`,
    /// the report suggests `cargo test`.
    pub command: Option<SuggestedCommand>,
    /// The command that starts the nodes, if the user chose it. Saved failures and suggested commands
    /// repeat it after `--`.
    pub node_command: Option<String>,
    /// Options of the target, each after a space. They are repeated before that command.
    pub node_options: String,
    /// The file for the page on the result. The caller writes it from
    /// [`CheckReport::article`](crate::check::CheckReport::article).
    pub page: Option<PathBuf>,
    /// Whether the result gets its page and the files for a [folder](crate::run_folder).
    pub has_run_folder: bool,
    /// Formats a history as JSON lines, for that folder.
    pub format_history: Option<FormatHistory>,
    /// Width of the terminal, for diagrams.
    pub columns: usize,
    /// Whether the code or the command line has set the number of cases.
    pub has_chosen_cases: bool,
}

/// The origin of the effort and of the seed, and the part of the search that runs here.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    /// The part of the search that runs here.
    pub(crate) shard: Shard,
    /// Whether the corpus is only read, so that all shards and repetitions see the same one.
    pub(crate) is_corpus_shared: bool,
    /// Number of cases that the check itself asks for, whatever the environment says.
    pub(crate) full_cases: u64,
    /// Whether a search that ends with its time did all that the check asks for.
    has_time_budget: bool,
    pub(crate) has_env_cases: bool,
    has_env_seed: bool,
    /// Whether neither the code nor the environment chose the cases.
    pub(crate) has_default_cases: bool,
}

type FormatHistory = fn(&History<AnySpec>) -> Option<String>;

/// Seed of all checks where the environment variable `CI` is set. Without it, an unrelated change
/// could turn a build red.
const CI_SEED: Seed = Seed(1);

/// Default minimum time of a test that chooses its own cases.
const TIME_MIN: Duration = Duration::from_secs(2);

/// Default maximum time for the search of such a test, and the least for shrinking in a test that sets its time.
const TIME_BUDGET: Duration = Duration::from_secs(60);

/// Default number of cases.
pub(crate) const DEFAULT_CASES: u64 = 5_000;

impl Settings {
    /// Reads the environment variables, and uses defaults for the rest.
    #[must_use]
    pub fn from_environment() -> Settings {
        let is_set = |name| env_var(name).is_some();
        // This reads proptest's own variables, and warns if one is invalid.
        let config = Config { failure_persistence: None, ..Config::default() };
        let (runs, time) = (config.max_shrink_iters, config.max_shrink_time);
        let has_env_cases = is_set("PROPTEST_CASES");
        let env_seed = match config.rng_seed {
            RngSeed::Fixed(seed) => Some(Seed(seed)),
            RngSeed::Random => None,
        };
        // For proptest, any value disables it, even an empty one.
        let persists = std::env::var_os("PROPTEST_DISABLE_FAILURE_PERSISTENCE").is_none();
        let is_ci = env_var("CI").is_some_and(|value| means_yes(&value));
        Settings {
            effort: Effort {
                cases: if has_env_cases { config.cases.into() } else { DEFAULT_CASES },
                time: None,
                jobs: 0,
            },
            seed: env_seed.or(is_ci.then_some(CI_SEED)),
            shrink_runs_max: is_set("PROPTEST_MAX_SHRINK_ITERS").then_some(runs.into()),
            shrink_time_max: is_set("PROPTEST_MAX_SHRINK_TIME").then(|| shrink_time(time)),
            save: persists.then(default_root),
            corpus: None,
            time_min: TIME_MIN,
            replay_saved_first: true,
            tries_neighbours: env_var("SCHISM_NEIGHBOURS").is_none_or(|value| means_yes(&value)),
            aliases: Vec::new(),
            warm_up: Duration::ZERO,
            case_timeout: None,
            replay: env_var("SCHISM_REPLAY"),
            sabotage: match env_var("SCHISM_SABOTAGE").as_deref() {
                None => Thoroughness::Short,
                Some(value) if means_yes(value) => Thoroughness::Full,
                Some(_) => Thoroughness::Off,
            },
            stop: StopFlag::default(),
            invocation: Invocation::default(),
            budget: Budget {
                shard: Shard::WHOLE,
                is_corpus_shared: false,
                full_cases: DEFAULT_CASES,
                has_time_budget: false,
                has_env_seed: env_seed.is_some(),
                has_default_cases: !is_ci && !has_env_cases && env_seed.is_none(),
                has_env_cases,
            },
            proptest: config,
        }
    }

    pub(crate) fn default_cases(&mut self, cases: u64) {
        (self.budget.has_default_cases, self.invocation.has_chosen_cases) = (false, true);
        self.suggest_cases(cases);
    }

    /// Whether nobody has chosen the number of cases.
    pub(crate) const fn has_default_limit(&self) -> bool {
        !self.invocation.has_chosen_cases
            && !self.budget.has_env_cases
            && self.effort.cases == self.budget.full_cases
    }

    /// Replaces the default of 5,000 cases, for an adapter whose cases are slow. Unlike
    /// [`Check::cases`](crate::check::Check::cases), this keeps the default time budget and the corpus.
    pub fn suggest_cases(&mut self, cases: u64) {
        self.budget.full_cases = cases;
        if !self.budget.has_env_cases {
            self.effort.cases = cases;
        }
    }

    pub(crate) fn set_time_budget(&mut self, time: Duration) {
        if !self.budget.has_env_cases {
            self.effort.time = Some(time);
            self.budget.has_time_budget = true;
            self.time_min = self.time_min.min(time);
            self.shrink_time_max.get_or_insert(time.max(TIME_BUDGET));
        }
    }

    /// Limits the time of the search of a test, unless the code or the environment chose its cases or its time. So in
    /// CI the verdict does not depend on the speed of the machine.
    pub fn use_default_time_budget(&mut self) {
        let is_unchanged =
            self.effort.cases == self.budget.full_cases && self.effort.time.is_none();
        if self.budget.has_default_cases && is_unchanged {
            let shrink_time_max = self.shrink_time_max;
            self.set_time_budget(TIME_BUDGET.max(self.time_min));
            self.shrink_time_max = shrink_time_max;
        }
    }

    pub(crate) fn default_seed(&mut self, seed: u64) {
        self.budget.has_default_cases = false;
        if !self.budget.has_env_seed {
            self.seed = Some(Seed(seed));
        }
    }

    /// Counts the time of a phase before the search as a part of the search.
    pub(crate) fn spend(&mut self, time: Duration) {
        self.invocation.time_spent += time;
        self.effort.time = self.effort.time.map(|limit| limit.saturating_sub(time));
    }

    /// Whether the result needs the data of a page.
    pub(crate) const fn has_page(&self) -> bool {
        self.invocation.page.is_some() || self.invocation.has_run_folder
    }

    /// Whether a hunt of `cases` cases did all that the check itself asks for.
    pub fn is_full(&self, cases: u64) -> bool {
        self.budget.has_time_budget || cases >= self.budget.full_cases
    }

    /// Whether sabotage is tested after a hunt of `cases` cases.
    pub fn tests_sabotage(&self, cases: u64) -> bool {
        match self.sabotage {
            Thoroughness::Off => false,
            Thoroughness::Short => self.is_full(cases),
            Thoroughness::Full => true,
        }
    }

    /// The seed that was set, or else a new random one.
    pub fn base_seed(&self) -> Seed {
        self.seed.unwrap_or_else(|| {
            use proptest::prelude::Rng;
            // Only 32 bits, so that it is short enough to type.
            Seed(u64::from(TestRunner::new(self.proptest.clone()).rng().next_u32()))
        })
    }
}

#[doc(hidden)]
impl Settings {
    /// Prints the phases of a check of programs, and the progress of slow reruns, on standard error.
    pub fn show_reruns(&mut self) {
        self.invocation.rerun_output.get_or_insert(|text| print_to_stderr(text));
    }

    /// Runs only one shard of the search. Its cases depend neither on this machine nor on chance:
    /// without a seed, all shards take that of CI.
    pub fn set_shard(&mut self, shard: Shard) {
        self.budget.shard = shard;
        self.seed.get_or_insert(CI_SEED);
        self.budget.has_default_cases = false;
    }

    /// Begins the search near the schedules that `schism report --corpus` has merged in `folder` for
    /// the target with this name.
    pub fn set_shared_corpus(&mut self, folder: &Path, name: &str) {
        self.corpus = Some(folder.join(target_folder(name)));
        self.budget.is_corpus_shared = true;
        self.time_min = Duration::ZERO;
    }

    /// The effort, with only the cases of the shard.
    #[must_use]
    pub fn own_effort(&self) -> Effort {
        let range = self.effort.limit().map(|limit| self.budget.shard.range(limit));
        let cases = range.map_or(self.effort.cases, |range| range.end - range.start);
        Effort { cases, ..self.effort }
    }
}

fn means_yes(value: &str) -> bool {
    !["0", "false", "no", "off"].iter().any(|no| value.trim().eq_ignore_ascii_case(no))
}

/// Whether the environment lets each check pass although the escapes of its nodes cannot be detected.
pub(crate) fn allows_undetected() -> bool {
    env_var("SCHISM_ALLOW_UNDETECTED").is_some_and(|value| means_yes(&value))
}

/// The limit for proptest's `max_shrink_time`, in which 0 means none.
fn shrink_time(millis: u32) -> Duration {
    if millis == 0 { Duration::MAX } else { Duration::from_millis(millis.into()) }
}

/// The value of an environment variable, if it is set and not empty.
#[expect(clippy::disallowed_methods, reason = "drivers read the environment, and only they")]
pub fn env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Prints to stderr at once. The normal output of a test is held back until it ends.
pub(crate) fn print_to_stderr(text: impl std::fmt::Display) {
    // Ignore write errors: stderr may be closed.
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// The name of the running test, which libtest gives to its thread.
pub(crate) fn running_test() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// The folder for the last report of a test and its unusual schedules, below `target/schism`.
pub(crate) fn report_folder(name: &str) -> Option<PathBuf> {
    let package = env_var("CARGO_MANIFEST_DIR").map(PathBuf::from)?;
    let root = package.ancestors().find(|folder| folder.join("Cargo.lock").is_file());
    let target = env_var("CARGO_TARGET_DIR").map(PathBuf::from);
    let target = target.or_else(|| root.map(|root| root.join("target")))?;
    Some(target.join("schism").join(saved_failure::folder_name(name)))
}

pub(crate) const LATEST: &str = "latest";

/// The name of the folder for a target in a store or a corpus. It is never hidden, `..` or `latest`.
#[must_use]
pub fn target_folder(target: &str) -> String {
    let name = folder_name(target);
    let is_special = name.is_empty() || name.starts_with('.') || name == LATEST;
    if is_special { format!("_{name}") } else { name }
}

/// How thoroughly sabotage is tested.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub enum Thoroughness {
    /// Not at all.
    Off,
    /// With a tenth of the hunt's cases in total, if a full hunt passed.
    #[default]
    Short,
    /// With as many cases for each sabotage as the hunt has.
    Full,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_test_that_chose_nothing_gets_the_default_time_budget() {
        let budget = |choose: fn(&mut Settings)| {
            let mut settings = Settings::from_environment();
            (settings.budget.has_default_cases, settings.budget.has_env_cases) = (true, false);
            settings.suggest_cases(300);
            choose(&mut settings);
            settings.use_default_time_budget();
            (settings.effort.time.map(|time| time.as_secs()), settings.is_full(10))
        };
        assert_eq!(budget(|_| ()), (Some(60), true));
        assert_eq!(budget(|settings| settings.default_cases(300)), (None, false));
        assert_eq!(budget(|settings| settings.default_seed(1)), (None, false));
        assert_eq!(budget(|settings| settings.effort.cases = 9_000), (None, false));
        assert_eq!(budget(|settings| settings.set_time_budget(TIME_MIN)), (Some(2), true));
    }

    #[test]
    fn values_of_variables_mean_what_they_mean_elsewhere() {
        assert_eq!(
            ["true", "1", "woodpecker", "False", "0"].map(means_yes),
            [true, true, true, false, false]
        );
        assert_eq!([0, 5].map(shrink_time), [Duration::MAX, Duration::from_millis(5)]);
    }
}
