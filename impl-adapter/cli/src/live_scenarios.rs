//! Runs scenarios on real sockets, with real timers and files, for `schism check --live`.
//!
//! A live cluster is idle most of the time, so several run in parallel, each on its own thread.

use schism::check::Check;
use schism::{Error, Node};
use schism_commands::{
    Cli, LiveOptions, LiveResult, LiveScenario, create_temp_folder, registers_as_json_lines,
};
use schism_properties::judge::MetricWithinLimit;
use schism_protocols::Raft;
use schism_real_time::cluster::Wire;
use schism_real_time::cluster::runner::{self, HostedRun, Hosting};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[cfg(test)]
mod tests;

/// Registers live runs with a command line.
pub fn register(cli: Cli) -> Cli {
    cli.live(run_scenarios)
}

/// Runs these scenarios in parallel. `report` gets the index and the result of each as soon as
/// it ends, so not in order.
pub fn run_scenarios(
    plays: &[LiveScenario],
    live: &LiveOptions,
    report: &mut dyn FnMut(usize, Result<LiveResult, Error>),
) {
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let jobs = if live.jobs == 0 { cores() } else { live.jobs };
    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(jobs).build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            let error = Error::new(format!("cannot start a runtime: {error}"));
            (0..plays.len()).for_each(|place| report(place, Err(error.clone())));
            return;
        }
    };
    let (sender, receiver) = std::sync::mpsc::channel();
    for (place, play) in plays.iter().enumerate() {
        let (play, live, sender) = (play.clone(), live.clone(), sender.clone());
        runtime.spawn_blocking(move || {
            // After a request to stop, no further scenario is started.
            if !live.stop.is_requested() {
                // Ignore errors: the receiver may be gone.
                let _ = sender.send((place, run_scenario(&play, &live)));
            }
        });
    }
    drop(sender);
    receiver.into_iter().for_each(|(place, result)| report(place, result));
}

/// Runs one scenario on the target that it names. Only nodes whose messages can be encoded have a live form.
fn run_scenario(play: &LiveScenario, live: &LiveOptions) -> Result<LiveResult, Error> {
    let LiveScenario { target, .. } = play;
    if let Some((check, stall)) = schism_raft::targets::live_check(target, live.speed) {
        return run_with_check(check, &stall, play, live);
    }
    if let Some((check, stall)) = schism_foca::targets::live_check(target, live.speed) {
        return run_with_check(check, &stall, play, live);
    }
    let text = "cannot be run on real sockets; only raft-rs, foca and their mutants can";
    Err(Error::new(format!("{target} {text}")))
}

fn run_with_check<N: Node<Message: Wire, View: Clone + Send>>(
    check: Check<N>,
    allowed_stall: &dyn Fn(u32) -> Duration,
    play: &LiveScenario,
    live: &LiveOptions,
) -> Result<LiveResult, Error> {
    let check = if live.refines { check.refines(Raft) } else { check };
    let limits = live.limits.iter();
    let check = limits.fold(check, |check, limit| check.property(MetricWithinLimit::new(*limit)));
    let folder = create_temp_folder()
        .map_err(|error| Error::new(format!("cannot create a temporary folder: {error}")))?;
    let hosting = Hosting {
        uses_tcp: live.over == "tcp",
        speed: live.speed,
        folder: folder.path().to_owned(),
        stop: live.stop.clone(),
    };
    let HostedRun { result, trace, longest_stall, allowed_stall } =
        runner::run_scenario(check, allowed_stall, (&play.name, &play.text), hosting)?;
    let save = |folder| {
        let history = registers_as_json_lines(&trace.history);
        save_run(folder, play, result.checked.verdict.word(), history)
    };
    let files = live.save.as_deref().map_or(Ok(Vec::new()), save);
    Ok(LiveResult {
        files: files.map_err(|error| Error::new(format!("cannot save the run: {error}")))?,
        scenario: result,
        duration: Duration::from_micros(trace.ended.time.0),
        longest_delay: longest_stall,
        max_delay: allowed_stall,
        messages: [trace.counts.sent, trace.counts.delivered],
    })
}

/// Saves the scenario, which the simulator can run too, and the history of the clients.
fn save_run(
    folder: &Path,
    play: &LiveScenario,
    verdict: &str,
    history: Option<(String, usize)>,
) -> std::io::Result<Vec<(&'static str, PathBuf)>> {
    let name = play.name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "-");
    let folder = folder.join(name);
    fs::create_dir_all(&folder)?;
    let schedule = folder.join("played.schedule");
    let text = format!(
        "# {} on real sockets: {verdict}\n#\n# target  {}\n{}",
        play.name, play.target, play.text
    );
    schism_base::result_file::write(&schedule, text)?;
    let mut files = vec![("schedule", schedule)];
    let path = folder.join("history.jsonl");
    match history {
        Some((text, _)) => {
            schism_base::result_file::write(&path, text)?;
            files.push(("history", path));
        }
        // Remove the history of an earlier run, so that it isn't mistaken for this one's.
        None if path.exists() => fs::remove_file(path)?,
        None => {}
    }
    Ok(files)
}
