//! Metrics of a run that can be limited, and the text format of these limits: `latency.p99=200ms`.

#[cfg(test)]
mod tests;

use schism_history::error::Error;
use schism_history::internal::text::DurationText;
use schism_history::time::micros;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// A metric of one run.
#[derive(Clone, Copy, PartialEq, Debug)]
#[non_exhaustive]
pub enum Metric {
    /// The latency that this percentage of the clients' successful operations does not exceed:
    /// `99.0`. 100 is the longest latency.
    Latency(f64),
    /// The longest time without service after a fault, as defined by
    /// `Recovery::unavailable`. It counts even if no write was
    /// acknowledged before the next fault or the end of the run.
    Recovery,
    /// The longest time without a leader, as defined by
    /// `FaultTimeline`.
    Leaderless,
    /// The share of the run without a leader.
    LeaderlessShare,
    /// The share of the clients' operations that are refused.
    Refused,
    /// The share of the clients' operations whose outcome is unknown.
    Unknown,
    /// The longest time without an acknowledged write, as defined by
    /// `FaultTimeline::outages`. This is what a
    /// recovery time objective limits.
    Outage,
    /// The number of acknowledged writes that were lost. This is what a recovery point objective
    /// limits. Needs nodes that name the requests in their log entries.
    LostWrites,
    /// The highest value of a gauge that nodes report with [`Io::gauge`](crate::node::Io::gauge), by its
    /// name.
    Gauge(&'static str),
    /// The share of the clients' operations that succeed. Its bound is the lowest allowed value.
    Availability,
    /// The share of the seconds with requests in which at least 90% of them succeed. For an experiment,
    /// it is `Phases::stability`. Its bound is the lowest allowed
    /// value.
    Stability,
}

/// The highest value that is allowed for a metric. Durations are in virtual time.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Bound {
    /// For a metric that is a duration.
    Time(Duration),
    /// For a metric that is a share, from 0 to 1.
    Share(f64),
    /// For a gauge, or for a number of writes.
    Count(u64),
}

/// A metric with the highest value that is allowed for it.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct MetricLimit {
    /// The metric that is limited.
    pub metric: Metric,
    /// The highest allowed value.
    pub bound: Bound,
}

impl From<Duration> for Bound {
    fn from(time: Duration) -> Bound {
        Bound::Time(time)
    }
}

impl From<f64> for Bound {
    fn from(share: f64) -> Bound {
        Bound::Share(share)
    }
}

impl From<u64> for Bound {
    fn from(count: u64) -> Bound {
        Bound::Count(count)
    }
}

impl Metric {
    /// The kind of the metric, with an example of a limit.
    const fn describe_bound(self) -> &'static str {
        match self {
            Metric::Latency(_) | Metric::Recovery | Metric::Leaderless | Metric::Outage => {
                "a time: use a limit such as 200ms"
            }
            Metric::LeaderlessShare
            | Metric::Refused
            | Metric::Unknown
            | Metric::Availability
            | Metric::Stability => "a share: use a limit from 0 to 1 (0% to 100%)",
            Metric::Gauge(_) => "a number: use a limit such as 100",
            Metric::LostWrites => "a number of writes: use a limit such as 10",
        }
    }
}

impl MetricLimit {
    /// Limits a metric.
    ///
    /// # Errors
    /// The bound is of another type than the metric, the share is not between 0 and 1, or the
    /// percentile is not above 0 and at most 100.
    pub fn new(metric: Metric, bound: impl Into<Bound>) -> Result<MetricLimit, Error> {
        let bound = bound.into();
        if let Metric::Latency(percent) = metric
            && !(percent > 0.0 && percent <= 100.0)
        {
            let text =
                format!("there is no percentile {percent}: expected a number above 0, up to 100");
            return Err(Error::new(text));
        }
        let is_valid = match (metric, bound) {
            (
                Metric::Latency(_) | Metric::Recovery | Metric::Leaderless | Metric::Outage,
                Bound::Time(_),
            )
            | (Metric::Gauge(_) | Metric::LostWrites, Bound::Count(_)) => true,
            (
                Metric::LeaderlessShare
                | Metric::Refused
                | Metric::Unknown
                | Metric::Availability
                | Metric::Stability,
                Bound::Share(share),
            ) => (0.0..=1.0).contains(&share),
            _ => false,
        };
        if !is_valid {
            return Err(Error::new(format!("{metric} is {}", metric.describe_bound())));
        }
        Ok(MetricLimit { metric, bound })
    }
}

impl fmt::Display for Metric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Metric::Latency(100.0) => f.write_str("latency.max"),
            Metric::Latency(percent) => write!(f, "latency.p{percent}"),
            Metric::Recovery => f.write_str("recovery"),
            Metric::Leaderless => f.write_str("leaderless"),
            Metric::LeaderlessShare => f.write_str("leaderless.share"),
            Metric::Refused => f.write_str("refused"),
            Metric::Unknown => f.write_str("unknown"),
            Metric::Availability => f.write_str("availability"),
            Metric::Stability => f.write_str("stability"),
            Metric::Outage => f.write_str("outage"),
            Metric::LostWrites => f.write_str("rpo"),
            Metric::Gauge(name) => write!(f, "gauge.{name}"),
        }
    }
}

impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Bound::Time(time) => DurationText(micros(*time)).fmt(f),
            // Round, so that a percentage is printed as it was parsed.
            Bound::Share(share) => write!(f, "{}%", (share * 1e12).round() / 1e10),
            Bound::Count(count) => count.fmt(f),
        }
    }
}

impl fmt::Display for MetricLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.metric, self.bound)
    }
}

/// The names of the metrics, each with a description. Other percentiles than the 99th are allowed
/// too.
pub const METRIC_DESCRIPTIONS: [(&str, &str); 10] = [
    ("latency.p99", "latency that 99% of successful operations stay below"),
    ("latency.max", "longest latency of a successful operation"),
    ("recovery", "longest time from the end of a fault to the next successful write"),
    ("outage", "longest time without a successful write; also `rto`"),
    ("rpo", "number of acknowledged writes that were lost"),
    ("leaderless", "longest time without a leader"),
    ("leaderless.share", "share of a run without a leader"),
    ("refused", "share of client operations that are refused"),
    ("unknown", "share of client operations that got no answer"),
    ("gauge.NAME", "highest value of a gauge that nodes report, such as gauge.queue=100"),
];

/// The metrics whose bound is the lowest allowed value, each with a description.
pub const MINIMUM_DESCRIPTIONS: [(&str, &str); 2] = [
    ("availability", "least share of client operations that succeed, such as 99.9%"),
    ("stability", "least share of the seconds in which 90% of client operations succeed"),
];

const METRIC_NAMES: &str = "latency.p99 (or any percentile), latency.max, recovery, outage, \
                       rto, rpo, leaderless, leaderless.share, refused, unknown, \
                       availability, stability, gauge.NAME";

impl FromStr for Metric {
    type Err = Error;

    fn from_str(word: &str) -> Result<Metric, Error> {
        let unknown = || {
            let word = word.escape_debug();
            Error::new(format!("unknown metric `{word}`\nknown metrics are {METRIC_NAMES}"))
        };
        Ok(match word {
            "latency.max" => Metric::Latency(100.0),
            "recovery" => Metric::Recovery,
            "leaderless" => Metric::Leaderless,
            "leaderless.share" => Metric::LeaderlessShare,
            "availability" => Metric::Availability,
            "stability" => Metric::Stability,
            "refused" => Metric::Refused,
            "unknown" => Metric::Unknown,
            // A recovery time objective limits the longest outage.
            "outage" | "rto" => Metric::Outage,
            "rpo" => Metric::LostWrites,
            _ if word.strip_prefix("gauge.").is_some_and(|name| !name.is_empty()) => {
                // Leaked, so that metrics stay `Copy`. There is one for each option of a command.
                Metric::Gauge(word["gauge.".len()..].to_owned().leak())
            }
            _ => {
                let percent = word.strip_prefix("latency.p").ok_or_else(unknown)?;
                Metric::Latency(number(percent).ok_or_else(unknown)?)
            }
        })
    }
}

impl FromStr for MetricLimit {
    type Err = Error;

    /// Parses a limit such as `latency.p99=200ms`, `refused=5%` or `rpo=10`.
    fn from_str(text: &str) -> Result<MetricLimit, Error> {
        let Some((metric, bound)) = text.rsplit_once('=') else {
            let text = text.escape_debug();
            let how = "expected a metric and its limit, such as latency.p99=200ms or refused=5%";
            return Err(Error::new(format!("{how}, found `{text}`")));
        };
        let metric: Metric = metric.parse()?;
        let bound = match bound.strip_suffix('%').map(number) {
            None if matches!(metric, Metric::Gauge(_) | Metric::LostWrites) => {
                match bound.parse() {
                    Ok(count) if bound.bytes().all(|byte| byte.is_ascii_digit()) => {
                        Bound::Count(count)
                    }
                    _ => {
                        return Err(Error::new(format!("{metric} is {}", metric.describe_bound())));
                    }
                }
            }
            Some(Some(percent)) => Bound::Share(percent / 100.0),
            Some(None) => {
                let bound = bound.escape_debug();
                return Err(Error::new(format!("expected a share such as 5%, found `{bound}`")));
            }
            None => {
                let us = crate::schedule::parse_micros(bound).map_err(Error::new)?;
                Bound::Time(Duration::from_micros(us))
            }
        };
        MetricLimit::new(metric, bound)
    }
}

/// Parses a plain decimal number: `99` or `99.9`. Other forms that Rust accepts, such as `inf` or
/// `1e3`, are rejected.
fn number(text: &str) -> Option<f64> {
    let plain = |c: char| c.is_ascii_digit() || c == '.';
    text.parse().ok().filter(|_| text.chars().all(plain))
}
