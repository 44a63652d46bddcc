//! `--openmetrics`: writes the series and the faults of one run for Prometheus. There is one sample
//! a second, and the run begins at the timestamp 0.

use crate::console::{CliError, Console};
use crate::output_file::OutputFile;
use schism::{NodeId, Time};
use schism_core::gauge::CLUSTER;
use schism_properties::experiment::RunProfile;
use schism_recording::scrape::Changes;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

/// The file for the series.
pub(crate) struct OpenMetricsOutput(OutputFile);

impl OpenMetricsOutput {
    pub(crate) fn open(path: Option<&Path>) -> Result<OpenMetricsOutput, CliError> {
        OutputFile::open(path).map(OpenMetricsOutput)
    }

    /// Writes the file, if one was requested. An error is printed, and changes the exit code only if
    /// nothing failed.
    pub(crate) fn write(self, profile: Option<&RunProfile>, console: &mut Console<'_, '_>) {
        let Some(profile) = profile else { return };
        let text = || {
            let (mut families, mut bytes) = (Families::default(), Vec::new());
            families.add_service(profile);
            families.add_faults(profile);
            families.add_nodes(profile);
            families.write(&mut bytes).expect("writing to memory cannot fail");
            String::from_utf8_lossy(&bytes).into_owned()
        };
        self.0.write(text, console);
    }
}

/// The value of a series at the end of each second.
type Samples = Vec<Option<f64>>;

/// By the name of a metric: its description, and its series by their labels.
#[derive(Default)]
struct Families(BTreeMap<String, (&'static str, BTreeMap<String, Samples>)>);

impl Families {
    fn series(&mut self, name: &str, help: &'static str, labels: String) -> &mut Samples {
        let family = self.0.entry(name.to_owned()).or_insert((help, BTreeMap::new()));
        family.1.entry(labels).or_default()
    }

    fn add_service(&mut self, profile: &RunProfile) {
        let mut totals = [0; 3];
        for second in &profile.seconds {
            for (index, outcome) in ["ok", "refused", "unknown"].into_iter().enumerate() {
                totals[index] += second.operations[index];
                let (help, labels) = ("Requests of clients.", format!("outcome=\"{outcome}\""));
                self.series("schism_requests_total", help, labels).push(Some(totals[index] as f64));
            }
            for (index, statistic) in ["mean", "p50", "p99"].into_iter().enumerate() {
                let help = "Latency of the successful requests of the last second.";
                self.series("schism_latency_seconds", help, format!("statistic=\"{statistic}\""))
                    .push(second.latency.map(|latency| latency[index].as_secs_f64()));
            }
        }
    }

    fn add_faults(&mut self, profile: &RunProfile) {
        for fault in &profile.timeline.faults {
            let help = "1 if such a fault was active in the last second.";
            let samples =
                self.series("schism_fault", help, format!("kind=\"{}\"", fault.kind.word()));
            samples.resize(profile.seconds.len(), Some(0.0));
            let first = fault.span.from.0 / 1_000_000;
            let end = fault.span.until.0.div_ceil(1_000_000).max(first + 1);
            for sample in samples.iter_mut().take(end as usize).skip(first as usize) {
                *sample = Some(1.0);
            }
        }
    }

    fn add_nodes(&mut self, profile: &RunProfile) {
        let sample = |changes: &Changes| -> Samples {
            let value = |second: u64| {
                let end = changes.partition_point(|(at, _)| at.time < Time::millis(second * 1_000));
                changes[..end].last()?.1
            };
            (1..=profile.seconds.len() as u64).map(value).collect()
        };
        let mut gauges: BTreeMap<(&str, NodeId), Changes> = BTreeMap::new();
        for record in &profile.gauges {
            let change = (record.at, record.value.map(|value| value as f64));
            gauges.entry((record.name, record.node)).or_default().push(change);
        }
        for ((name, node), changes) in gauges {
            let name = name.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            let node = if node == CLUSTER { "cluster".to_owned() } else { node.to_string() };
            let labels = format!("instance=\"{node}\",name=\"{name}\"");
            *self.series("schism_reported", "A gauge of a node.", labels) = sample(&changes);
        }
        for (node, series, changes) in profile.scrapes.series() {
            let mut labels = format!("instance=\"{node}\"");
            for (label, value) in series.labels {
                // Prometheus resolves this conflict in the same way.
                let is_taken = label.trim_start_matches("exported_") == "instance";
                let prefix = if is_taken { "exported_" } else { "" };
                labels.push_str(&format!(",{prefix}{label}=\"{value}\""));
            }
            *self.series(series.name, "A metric of a node.", labels) = sample(changes);
        }
    }

    /// Leaves out types, so that the file is valid in the older text format of Prometheus too.
    fn write(&self, out: &mut impl Write) -> std::io::Result<()> {
        for (name, (help, series)) in &self.0 {
            writeln!(out, "# HELP {name} {help}")?;
            for (labels, samples) in series {
                for (second, value) in (1..).zip(samples) {
                    if let Some(value) = value {
                        let value = format_sample(*value);
                        writeln!(out, "{name}{{{labels}}} {value} {second}")?;
                    }
                }
            }
        }
        writeln!(out, "# EOF")?;
        out.flush()
    }
}

/// A number as OpenMetrics writes it.
fn format_sample(value: f64) -> String {
    match value {
        f64::INFINITY => "+Inf".to_owned(),
        f64::NEG_INFINITY => "-Inf".to_owned(),
        _ => value.to_string(),
    }
}
