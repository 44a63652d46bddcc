//! The keys of a target file that bring the user's own model: `judge` and `operations`.

use super::errors::{KeyErrors, missing};
use super::{ClientKind, Promise, RoleKeys, SystemKeys, Topology, invalid, time_limit};
use crate::own_operations::Patterns;
use crate::template::Template;
use schism::Error;
use schism_recording::trace::{End, FailedSetUp, Trace};
use std::path::PathBuf;
use std::time::Duration;

const JUDGE_TIMEOUT: Duration = Duration::from_secs(60);

/// A program that judges each run.
#[derive(Clone, Debug)]
pub struct JudgeCommand {
    pub command: Template,
    /// Whether one process judges many runs.
    pub stays_alive: bool,
    /// How long it may take for a run.
    pub timeout: Duration,
}

impl SystemKeys {
    /// Checks the keys as the user has written them.
    pub(super) fn verify_own_model(&self) -> Result<(), KeyErrors> {
        if self.operations.as_ref().is_some_and(Vec::is_empty) {
            return Err(invalid("operations", "expected at least one"));
        }
        match self.promise.as_deref() {
            _ if self.operations.is_none() => Ok(()),
            Some("recovers" | "eventual") => Ok(()),
            Some(promise) => Err(invalid(
                "promise",
                format!(
                    "only a `judge` knows what own `operations` do; expected `recovers`, found `{promise}`"
                ),
            )),
            None => Err(invalid("operations", "they need a `judge`, or `promise = \"recovers\"`")),
        }
    }

    /// The judge, with the variables of a role.
    pub(super) fn judge_command(&self, role: &RoleKeys) -> Result<Option<JudgeCommand>, KeyErrors> {
        let Some(command) = role.template("judge", &self.judge)? else { return Ok(None) };
        let text = self.judge.as_deref().unwrap_or_default();
        let has_setting = self.settings.keys().any(|name| text.contains(&format!("{{{name}}}")));
        if !command.is_constant() || has_setting {
            return Err(invalid("judge", "it serves all runs, so its only placeholder is {here}"));
        }
        let timeout = time_limit("judge-timeout", &self.judge_timeout, JUDGE_TIMEOUT)?;
        Ok(Some(JudgeCommand { command, stays_alive: self.judge_stays_alive, timeout }))
    }

    pub(super) fn operation_patterns(
        &self,
        client: &ClientKind,
    ) -> Result<Option<Patterns>, KeyErrors> {
        let Some(texts) = &self.operations else {
            return Ok(None);
        };
        let others = [("workload", self.workload.is_some()), ("writers", self.writers > 0)];
        if let Some((key, _)) = others.into_iter().find(|(_, is_set)| *is_set) {
            return Err(invalid(key, "it is impossible with operations of your own"));
        }
        if client.command().is_none() {
            return Err(invalid("client", "operations of your own need a client command"));
        }
        let patterns = Patterns::parse(texts, self.probe.as_deref());
        patterns.map(Some).map_err(|(key, error)| invalid(key, error))
    }
}

impl Topology {
    /// The same system for a specification in Rust, whose operations replace those of the file.
    pub fn with_operations_of_spec(&self) -> Result<Topology, Error> {
        if !matches!(
            self.claims.promise,
            Promise::Linearizable | Promise::Eventual | Promise::Recovers
        ) {
            let text = "with a `Spec` of your own, expected `linearizable` or `recovers`";
            return Err(invalid("promise", text).into());
        }
        if self.claims.judge.is_some() {
            return Err(
                invalid("judge", "it cannot read the answers of a `Spec` of your own").into()
            );
        }
        if !self.has_client() {
            return Err(missing("client").into());
        }
        let mut source = self.source.clone();
        (source.keys.operations, source.keys.probe) = (Some(Vec::new()), None);
        source.keys.mixed = false;
        Topology::from_source(&source)
    }

    /// Whether clients send other operations than `put` and `get`.
    pub const fn has_other_operations(&self) -> bool {
        self.load.workload.is_some() || self.load.operations.is_some() || self.load.has_streams
    }

    /// The set-up cannot try an own write, since the model would not know of it. So the first write of a run without
    /// steps belongs to the set-up.
    pub(super) fn blame_set_up<N: schism::Node>(&self, trace: &mut Trace<N>) {
        if self.load.operations.is_some()
            && trace.steps.is_empty()
            && matches!(trace.end, End::Unsettled { .. })
            && let Some((index, error)) = trace.remarks.clients.errors.last()
        {
            let op = &trace.history.operations[*index].op;
            let cause = format!("before any fault, no write succeeded: {op}: {error}");
            let failed = FailedSetUp { cause, is_refused: false };
            trace.end = failed.to_end();
            trace.remarks.failed_set_up = Some(failed);
        }
    }

    /// The files that the judge's command names.
    pub fn judge_files(&self) -> Vec<PathBuf> {
        let paths = self.claims.judge.iter().flat_map(|judge| judge.command.paths());
        paths.filter(|path| path.is_file()).collect()
    }
}
