//! Samples the CPU time, the memory and the Prometheus metrics of each node during a run.

use super::{Change, Hosts, ProcessCluster};
use crate::processes::process_tree::descendants;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::{HeaderMap, Request};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use schism::NodeId;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::{PROBE_PAUSE, run_for};
use schism_recording::scrape::{CPU_SECONDS, MEMORY_BYTES, Scrape, parse_scrape};
use schism_search::any_node::AnyNode;
use std::collections::BTreeMap;
use std::error::Error;
use std::fs::read_to_string;
use std::time::Duration;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

/// Pause between two samples of a node.
const INTERVAL: Duration = Duration::from_millis(200);
/// A node that takes longer to answer has no values, and `up` is 0.
const SCRAPE_MAX: Duration = Duration::from_secs(2);
/// How long a node that serves clients may take to publish its metrics.
const START_MAX: Duration = Duration::from_secs(5);
const PAGE_BYTES_MAX: usize = 16 << 20;
/// The unit of CPU times in `/proc`, `USER_HZ`.
const TICKS_PER_SECOND: f64 = 100.0;

/// The samples that are being taken. It is empty if nobody needs any.
#[derive(Default)]
pub(super) struct Monitor(BTreeMap<NodeId, Sampler>);

struct Sampler {
    /// The life of the node to which the sample belongs.
    incarnation: u32,
    /// The sample from before the first step, until it is recorded.
    first: Option<Scrape>,
    /// At most one task.
    next: JoinSet<Scrape>,
}

/// The address of a node's metrics, and the headers of the request.
pub(super) type Endpoint = (String, HeaderMap);

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Takes the first sample of each node. Further ones follow during the run.
    ///
    /// # Errors
    /// The key `metrics` of the target file does not lead to metrics.
    pub(in crate::processes) async fn start_monitor(&mut self) -> std::io::Result<()> {
        for node in self.state.ids() {
            let deadline = Instant::now() + START_MAX.min(self.system.times.start_timeout);
            let mut first = Scrape::new();
            let endpoint = self.metrics_endpoint(node).filter(|_| self.is_present(node));
            while let Some(endpoint) = endpoint.as_ref().filter(|_| first.is_empty()) {
                match scrape(endpoint).await {
                    Ok(scrape) => first = scrape,
                    Err(_) if Instant::now() < deadline => run_for(self, PROBE_PAUSE).await?,
                    Err(why) => {
                        let text = format!("`metrics`: {} of {node}: {why}", endpoint.0);
                        return Err(std::io::Error::other(text));
                    }
                }
            }
            if let Some(supervisor) = self.hosts.supervisor(node) {
                add_resources(supervisor, &mut first);
            }
            let incarnation = self.state.node(node).incarnation;
            let sampler = Sampler { incarnation, first: Some(first), next: JoinSet::new() };
            self.monitor.0.insert(node, sampler);
        }
        Ok(())
    }

    pub(super) fn metrics_endpoint(&self, node: NodeId) -> Option<Endpoint> {
        let url = self.fill(self.spec_of(node).monitoring.metrics.as_ref()?, node).concat();
        Some((url, self.system.clients.login.headers.clone()))
    }

    /// Records the samples that have arrived, and asks for the next ones.
    pub(super) fn update_monitor(&mut self) {
        if !self.state.has_begun {
            return;
        }
        let mut monitor = std::mem::take(&mut self.monitor);
        for (&node, sampler) in &mut monitor.0 {
            let incarnation = self.state.node(node).incarnation;
            let sample = if incarnation == sampler.incarnation {
                sampler.first.take().or_else(|| sampler.next.try_join_next()?.ok())
            } else {
                *sampler = Sampler { incarnation, first: None, next: JoinSet::new() };
                Some(
                    self.spec_of(node)
                        .monitoring
                        .metrics
                        .as_ref()
                        .map(|_| failed_scrape())
                        .unwrap_or_default(),
                )
            };
            if let Some(sample) = sample {
                let at = self.state.recorder.next_moment(self.state.now());
                self.hosts.publish(Change::Scrape(node, &sample));
                self.state.recorder.trace.remarks.processes.scrapes.record(at, node, sample);
            }
            if self.state.node(node).is_up && sampler.next.is_empty() {
                sampler
                    .next
                    .spawn(next_sample(self.hosts.supervisor(node), self.metrics_endpoint(node)));
            }
        }
        self.monitor = monitor;
    }
}

fn failed_scrape() -> Scrape {
    Scrape::from([("up".to_owned(), 0.0)])
}

async fn next_sample(supervisor: Option<u32>, endpoint: Option<Endpoint>) -> Scrape {
    sleep(INTERVAL).await;
    let mut sample = match endpoint {
        Some(endpoint) => scrape(&endpoint).await.unwrap_or_else(|_| failed_scrape()),
        None => Scrape::new(),
    };
    if let Some(supervisor) = supervisor {
        add_resources(supervisor, &mut sample);
    }
    sample
}

/// The body of a page, if its status is one of success.
pub(super) async fn download(
    url: &str,
    headers: &HeaderMap,
) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
    let mut request = Request::get(url).body(Full::<Bytes>::default())?;
    request.headers_mut().clone_from(headers);
    let client = Client::builder(TokioExecutor::new()).build_http();
    let response = client.request(request).await;
    let response = response.map_err(|error| error.source().unwrap_or(&error).to_string())?;
    if !response.status().is_success() {
        return Err(response.status().to_string().into());
    }
    Ok(Limited::new(response.into_body(), PAGE_BYTES_MAX).collect().await?.to_bytes())
}

pub(super) async fn scrape(
    (url, headers): &Endpoint,
) -> Result<Scrape, Box<dyn Error + Send + Sync>> {
    let page =
        timeout(SCRAPE_MAX, download(url, headers)).await.map_err(|_| "no answer in time")??;
    // On this thread, a long page would add to the latencies of clients.
    let mut scrape =
        spawn_blocking(move || parse_scrape(&String::from_utf8_lossy(&page))).await??;
    scrape.insert("up".to_owned(), 1.0);
    Ok(scrape)
}

/// Adds the resources that the descendants of a supervisor use; see proc(5).
fn add_resources(supervisor: u32, sample: &mut Scrape) {
    let kilobytes = |process: &u32| -> Option<f64> {
        let status = read_to_string(format!("/proc/{process}/status")).ok()?;
        status.split_once("\nVmRSS:")?.1.split_whitespace().next()?.parse().ok()
    };
    // Fields 14 and 15 have the times of a process, and 16 and 17 those of its children that have ended.
    let ticks = |process: u32, first_field: usize| -> f64 {
        let stat = read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
        let from_third = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        let times = from_third.take(15).skip(first_field - 3);
        times.filter_map(|ticks| ticks.parse::<f64>().ok()).sum()
    };
    let ended = ticks(supervisor, 16);
    let all = descendants(supervisor);
    if let Some(kilobytes) = all.iter().filter_map(kilobytes).reduce(|sum, one| sum + one) {
        let running: f64 = all.iter().map(|process| ticks(*process, 14)).sum();
        sample.insert(CPU_SECONDS.to_owned(), (ended + running) / TICKS_PER_SECOND);
        sample.insert(MEMORY_BYTES.to_owned(), kilobytes * 1024.0);
    }
}
