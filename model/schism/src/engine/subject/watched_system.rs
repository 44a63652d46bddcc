//! The interface through which a search learns what a target file allows, and which code its programs run.

use super::{RunVerdict, Subject};
use schism_core::campaign::is_cancelled;
use schism_core::fault::ThreadTraits;
use schism_core::node::Node;
use schism_recording::trace::{End, Trace};
use schism_search::generate::whole_system::SystemParts;
use std::mem::discriminant;

/// Tells a search about the programs of a target file, and lets it see which code they run.
pub trait Watcher: Send + Sync {
    /// The facts that the target file states.
    fn traits(&self) -> ProgramTraits;

    /// The points at which threads can be preempted, after [`Watcher::add_probes`].
    fn thread_traits(&self) -> ThreadTraits;

    /// A digest of the keys of the target file, and of the folder and the variables that decide what they mean.
    fn target_digest(&self) -> u64;

    /// Lets later runs with [`RunOptions::has_probes`](schism_core::run_options::RunOptions) report the probes that they reach in the program of the nodes. `None` if that is impossible.
    fn add_probes(&self) -> Option<WatchedCode>;

    /// Lets runs no longer report these probes.
    fn remove_probes(&self, probes: &[u32]);

    /// Whether the program has probes.
    fn has_probes(&self) -> bool;

    /// Lets no later run have probes or stalls.
    fn give_up_probes(&self);

    /// Whether probes have changed the result of a run, as they do if a program checks its own code.
    fn notices_probes(&self) -> bool;

    /// Describes the real files that the runs so far have used.
    fn describe_used_files(&self) -> Vec<u8>;

    /// Returns whether all files of such a description are unchanged. They then count as used.
    fn adopt_used_files(&self, description: &[u8]) -> bool;
}

/// The facts about a system that shape its cases.
#[derive(Clone, Debug)]
pub struct ProgramTraits {
    /// The largest size of a value; `None` if a trial is to find it.
    pub value_size_max: Option<u32>,
    /// Maximum number of requests that may wait for an answer.
    pub open_requests_max: u32,
    /// The name of each setting that a command uses, and its values.
    pub settings: Vec<(String, Vec<String>)>,
    /// Whether a run without steps asks the nodes for their metrics.
    pub has_metrics: bool,
    /// Whether the file has `largest-value = 0`.
    pub refuses_large_values: bool,
    /// Whether the files of the set-up count as synced.
    pub syncs_setup: bool,
    /// Its roles and tests.
    pub parts: SystemParts,
}

/// The program whose code is watched.
#[derive(Clone, Debug)]
pub struct WatchedCode {
    /// `None` for an interpreter.
    pub executable: Option<WatchedFile>,
    /// Its shared libraries under test.
    pub libraries: Vec<WatchedFile>,
}

/// The name of a file, and for each of its functions the probe at its start and its area.
type WatchedFile = (String, Vec<(u32, String)>);

impl<N: Node> Subject<N> {
    /// Calls `run`. If that goes wrong only in a run with probes, the result is that of a second run without them.
    pub(crate) fn rule_out_probes(
        &self,
        run: impl Fn(&Subject<N>) -> (Trace<N>, RunVerdict),
    ) -> (Trace<N>, RunVerdict) {
        let watcher = self
            .active_runner()
            .watcher()
            .filter(|watcher| self.options.has_probes && watcher.has_probes());
        let first = run(self);
        let has_gone_wrong = match &first.1 {
            RunVerdict::Broken(found) => !self
                .failures
                .known_failures
                .iter()
                .chain(&self.failures.reported_failures)
                .any(|it| found.failure.is_named_by(it)),
            _ => matches!(first.0.end, End::Unreliable { .. }),
        };
        let Some(watcher) = watcher.filter(|_| has_gone_wrong && !is_cancelled()) else {
            return first;
        };
        let mut subject = self.clone();
        subject.options.has_probes = false;
        let second = run(&subject);
        let differs = match (&first.1, &second.1) {
            (RunVerdict::Broken(one), RunVerdict::Broken(two)) => one.failure != two.failure,
            (one, two) => discriminant(one) != discriminant(two),
        };
        if !differs || is_cancelled() {
            return first;
        }
        watcher.give_up_probes();
        second
    }
}
