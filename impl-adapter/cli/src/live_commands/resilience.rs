//! `schism resilience`: runs the resilience trials on the chosen services, prints a table and saves
//! the report.

use super::{FAILED, PASSED, UNKNOWN, block_on, describe_error, print};
use clap::Parser;
use schism::Seed;
use schism_commands::{Streams, create_temp_folder};
use schism_real_time::resilience::services::{Echo, HttpTools, StdioTools, tools};
use schism_real_time::resilience::{
    Flaw, Policy, Report, Service, TrialKind, TrialResult, run_trial, table, timestamp,
    wait_for_cleanup,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::time::Instant;

/// Break the network between services and their clients, on real sockets
///
/// Runs eight trials on each service: its connection is lost, three in ten requests
/// are lost, every second one is lost, the service is partitioned, one of two
/// connections is lost, the connection comes and goes, every second answer is lost,
/// and many clients work while some are cut off. A trial passes if the service and
/// its client behave as expected.
///
/// Exit codes: 0 all trials passed; 1 one failed; 2 misuse, or an internal error;
/// 3 unknown: a trial did not pass, but this machine had stalled.
#[derive(Parser, Debug)]
#[command(verbatim_doc_comment)]
pub(super) struct Resilience {
    /// Services to test: echo (TCP), tools-stdio (JSON-RPC with
    /// a child process), tools-http (JSON-RPC over HTTP)
    /// [default: all]
    #[arg(value_name = "SERVICE", verbatim_doc_comment)]
    services: Vec<ServiceName>,
    /// Seed for the choice of lost requests
    #[arg(long, value_name = "S", default_value = "42", value_parser = seed)]
    seed: u64,
    /// Break the services on purpose, to see the trials fail:
    /// never-reconnects, loses-queued, couples, leaks
    #[arg(long, value_name = "KIND", value_parser = |word: &str| word.parse::<Flaw>())]
    #[arg(verbatim_doc_comment)]
    broken: Option<Flaw>,
    /// Directory for the result, which is named
    /// resilience-YYYYMMDD_HHMMSS.json
    #[arg(long, value_name = "DIR", default_value = "target/schism", verbatim_doc_comment)]
    save: PathBuf,
    /// Don't save the result
    #[arg(long, conflicts_with = "save")]
    no_save: bool,
    /// Run no trials, but print a saved result
    #[arg(long, value_name = "FILE", conflicts_with_all = ["services", "broken", "save"])]
    read: Option<PathBuf>,
    /// Run the tools server instead, with its notes in this file. The trials start it as a child
    /// process.
    #[arg(long, value_name = "NOTES", hide = true)]
    serve_tools: Option<PathBuf>,
}

#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum ServiceName {
    Echo,
    ToolsStdio,
    ToolsHttp,
}

fn seed(text: &str) -> Result<u64, String> {
    let number = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    number.map_err(|_| {
        "expected a number below 2^64, in decimal such as 42 or in hex such as 0x2a".to_owned()
    })
}

pub(super) fn run(options: &Resilience, streams: &mut Streams<'_>) -> Result<u8, String> {
    if let Some(notes) = &options.serve_tools {
        return run_tools_server(notes);
    }
    let report = match &options.read {
        Some(file) => Report::read(file)
            .map_err(|error| describe_error(format!("read {}", file.display()), error))?,
        None => run_all_trials(options, streams)?,
    };
    print(streams, &table(&report))?;
    if options.read.is_none() && !options.no_save {
        let failed =
            |error| describe_error(format!("write into {}", options.save.display()), error);
        let file = report.save(&options.save).map_err(failed)?;
        print(streams, &format!("  written  {}\n", file.display()))?;
    }
    Ok(if report.passed() {
        PASSED
    } else if report.is_inconclusive() {
        UNKNOWN
    } else {
        FAILED
    })
}

fn run_all_trials(options: &Resilience, streams: &mut Streams<'_>) -> Result<Report, String> {
    let all = [ServiceName::Echo, ServiceName::ToolsStdio, ServiceName::ToolsHttp];
    let chosen =
        |service: &&ServiceName| options.services.is_empty() || options.services.contains(service);
    let notes =
        create_temp_folder().map_err(|error| describe_error("create a temporary folder", error))?;
    block_on(async {
        let (started_at, mut results) = (Instant::now(), Vec::new());
        for service in all.iter().filter(chosen) {
            let describe = |error| describe_error("start a service", error);
            results.extend(match service {
                ServiceName::Echo => {
                    run_service_trials(Echo::start().await.map_err(describe)?, options, streams)
                        .await
                }
                ServiceName::ToolsHttp => {
                    run_service_trials(
                        HttpTools::start().await.map_err(describe)?,
                        options,
                        streams,
                    )
                    .await
                }
                ServiceName::ToolsStdio => {
                    let program = std::env::current_exe().map_err(describe)?;
                    let words = ["resilience", "--serve-tools"].map(Into::into).to_vec();
                    let service = StdioTools::new(program, words, notes.path().to_owned());
                    run_service_trials(service, options, streams).await
                }
            });
        }
        Ok(Report::new(timestamp(), options.seed, started_at.elapsed(), results))
    })?
}

async fn run_service_trials<S: Service>(
    service: S,
    options: &Resilience,
    streams: &mut Streams<'_>,
) -> Vec<TrialResult> {
    let service = Arc::new(service);
    let mut results = Vec::new();
    for kind in TrialKind::ALL {
        if streams.terminal {
            // Progress is optional: ignore write errors.
            let _ = writeln!(streams.err, "{}: {} ...", service.name(), kind.title());
        }
        let (seed, policy) = (Seed(options.seed), Policy::default());
        results.push(run_trial(&service, kind, seed, policy, options.broken).await);
        wait_for_cleanup().await;
    }
    results
}

fn run_tools_server(notes: &Path) -> Result<u8, String> {
    let mut tools = tools::Tools::open(notes)
        .map_err(|error| describe_error(format!("open {}", notes.display()), error))?;
    let (mut input, mut output) = (std::io::stdin().lock(), std::io::stdout().lock());
    tools::serve(&mut tools, &mut input, &mut output)
        .map_err(|error| describe_error("serve", error))?;
    Ok(PASSED)
}
