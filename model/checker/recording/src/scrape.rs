//! The metrics that the nodes of a running system publish in the text format of Prometheus. A node
//! can have thousands of series, so one becomes a gauge only when a check asks for it.

use schism_core::gauge::GaugeRecord;
use schism_core::schedule::nearest_word;
use schism_history::history::Moment;
use schism_history::id::NodeId;
use std::collections::BTreeMap;

/// The CPU time of a node's processes since they started.
pub const CPU_SECONDS: &str = "schism_cpu_seconds_total";
/// The resident memory of a node's processes.
pub const MEMORY_BYTES: &str = "schism_memory_bytes";

/// The values of a node at one moment, by series: `requests_total{code="200"}`.
pub type Scrape = BTreeMap<String, f64>;

/// The changes of a series, in order. It has no value while scrapes fail or leave it out.
pub type Changes = Vec<(Moment, Option<f64>)>;

/// All scrapes of a run.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct ScrapeLog {
    nodes: BTreeMap<NodeId, BTreeMap<String, Changes>>,
}

impl ScrapeLog {
    /// Replaces all values of a node.
    pub fn record(&mut self, at: Moment, node: NodeId, mut scrape: Scrape) {
        let known = self.nodes.entry(node).or_default();
        for (series, changes) in known.iter_mut() {
            let value = scrape.remove(series);
            // Bits are compared, because NaN is not equal to itself.
            let bits = value.map(f64::to_bits);
            if changes.last().is_none_or(|(_, last)| last.map(f64::to_bits) != bits) {
                changes.push((at, value));
            }
        }
        known.extend(scrape.into_iter().map(|(series, value)| (series, vec![(at, Some(value))])));
    }

    /// Every series of every node.
    pub fn series(&self) -> impl Iterator<Item = (NodeId, Series<'_>, &Changes)> {
        self.nodes.iter().flat_map(|(node, all)| {
            all.iter().filter_map(|(text, changes)| Some((*node, Series::parse(text)?.0, changes)))
        })
    }

    /// The changes of a series without labels, for each node that has it.
    pub fn changes_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Changes> {
        self.nodes.values().filter_map(move |all| all.get(name))
    }

    /// For each node, the sum of the series that have the name and at least the labels of `selector`.
    /// The records have no name. A sum that is too large for them, such as `+Inf`, is [`u64::MAX`].
    ///
    /// # Errors
    /// There is no such series, or `round` does not turn each sum into the value of a gauge.
    pub fn gauge(&self, selector: &str, round: fn(f64) -> f64) -> Result<Vec<GaugeRecord>, String> {
        let wanted = Series::parse_selector(selector)?;
        let mut updates: BTreeMap<_, Vec<(usize, Option<f64>)>> = BTreeMap::new();
        for (index, (node, series, changes)) in self.series().enumerate() {
            if wanted.selects(&series) {
                for (at, value) in changes {
                    updates.entry((*at, node)).or_default().push((index, *value));
                }
            }
        }
        if updates.is_empty() {
            let names: Vec<&str> = self.series().map(|(_, series, _)| series.name).collect();
            let hint = match nearest_word(wanted.name, &names) {
                _ if !names.contains(&"up") => "; the target file has no key `metrics`".to_owned(),
                Some(near) => format!("; did you mean `{near}`?"),
                None => String::new(),
            };
            return Err(format!("no node reports {selector}{hint}"));
        }
        let mut current: BTreeMap<NodeId, BTreeMap<usize, Option<f64>>> = BTreeMap::new();
        let mut records = Vec::new();
        for ((at, node), update) in updates {
            let values = current.entry(node).or_default();
            values.extend(update);
            let sum = values.values().flatten().copied().reduce(|sum, value| sum + value);
            let is_valid =
                |sum: f64| sum == f64::INFINITY || sum >= 0.0 && round(sum).fract() == 0.0;
            if let Some(sum) = sum.filter(|sum| !is_valid(*sum)) {
                return Err(format!("{selector} of {node} was {sum}, not a whole number from 0"));
            }
            let value = sum.map(|sum| round(sum) as u64);
            records.push(GaugeRecord { at, node, name: "", value });
        }
        Ok(records)
    }

    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }
}

/// The name of a metric with its labels.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Series<'a> {
    /// Name of the metric.
    pub name: &'a str,
    /// The name and the value of each label. Values keep their escapes.
    pub labels: Vec<(&'a str, &'a str)>,
}

/// The sum of the series that a selector such as `requests{code="500"}` matches; `None` if it matches none.
///
/// # Errors
/// The selector is invalid.
pub fn sum_of(scrape: &Scrape, selector: &str) -> Result<Option<f64>, String> {
    let wanted = Series::parse_selector(selector)?;
    let is_selected = |text| Series::parse(text).is_some_and(|(series, _)| wanted.selects(&series));
    let values = scrape.iter().filter(|(text, _)| is_selected(text)).map(|(_, value)| *value);
    Ok(values.reduce(|sum, value| sum + value))
}

impl<'a> Series<'a> {
    fn parse_selector(text: &'a str) -> Result<Series<'a>, String> {
        match Series::parse(text) {
            Some((series, "")) => Ok(series),
            _ => Err(format!("expected NAME or NAME{{label=\"value\"}}, found `{text}`")),
        }
    }

    fn selects(&self, series: &Series<'_>) -> bool {
        series.name == self.name && self.labels.iter().all(|label| series.labels.contains(label))
    }

    /// Parses the series at the start of a text, and returns the rest too.
    fn parse(text: &'a str) -> Option<(Series<'a>, &'a str)> {
        let (name, rest) = split_name(text)?;
        let mut series = Series { name, labels: Vec::new() };
        let Some(mut rest) = rest.trim_start().strip_prefix('{') else {
            return Some((series, rest));
        };
        loop {
            rest = rest.trim_start_matches([',', ' ', '\t']);
            if let Some(rest) = rest.strip_prefix('}') {
                return Some((series, rest));
            }
            let (label, value) = split_name(rest)?;
            let value = value.trim_start().strip_prefix('=')?.trim_start().strip_prefix('"')?;
            let mut end = 0;
            while *value.as_bytes().get(end)? != b'"' {
                end += if value.as_bytes()[end] == b'\\' { 2 } else { 1 };
            }
            series.labels.push((label, &value[..end]));
            rest = &value[end + 1..];
        }
    }
}

fn split_name(text: &str) -> Option<(&str, &str)> {
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b':');
    let length = text.bytes().take_while(is_part).count();
    (length > 0 && !text.as_bytes()[0].is_ascii_digit()).then(|| text.split_at(length))
}

/// Parses a page of metrics. Timestamps and exemplars are left out.
///
/// # Errors
/// A line is neither a comment nor a sample.
pub fn parse_scrape(text: &str) -> Result<Scrape, String> {
    let mut scrape = Scrape::new();
    for (number, line) in (1..).zip(schism_base::text::without_mark(text).lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let sample = Series::parse(line).and_then(|(_, rest)| {
            let value: f64 = rest.split_whitespace().next()?.parse().ok()?;
            Some((&line[..line.len() - rest.len()], value))
        });
        let Some((series, value)) = sample else {
            let start: String = line.chars().take(60).collect();
            return Err(format!("line {number} is not in the format of Prometheus: {start:?}"));
        };
        scrape.insert(series.to_owned(), value);
    }
    Ok(scrape)
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::internal::testing::at;

    #[test]
    fn a_value_that_is_not_finite_is_above_every_limit_or_an_error() {
        let values = |last: &str| {
            let mut log = ScrapeLog::default();
            for (ms, value) in [(1, "0"), (2, last), (3, last)] {
                let scrape = parse_scrape(&format!("lag {value}\n")).expect("it is valid");
                log.record(at(ms), NodeId(1), scrape);
            }
            let records = log.gauge("lag", f64::ceil)?;
            Ok(records.iter().filter_map(|record| record.value).collect::<Vec<u64>>())
        };
        assert_eq!(values("1e+09"), Ok(vec![0, 1_000_000_000]));
        assert_eq!(values("+Inf"), Ok(vec![0, u64::MAX]));
        assert_eq!(values("NaN"), Err("lag of n1 was NaN, not a whole number from 0".to_owned()));
        assert_eq!(values("-Inf"), Err("lag of n1 was -inf, not a whole number from 0".to_owned()));
    }
}
