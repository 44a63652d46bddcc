//! The options of Maelstrom's command line that change how nodes are run and judged.

use super::topology::Topology;
use schism::Error;
use schism::seed::Draws;
use schism_core::expectation::Load;
use schism_core::schedule::parse_micros;
use schism_properties::judge::workload::Isolation;
use schism_search::generate::SteadyLoad;
use std::time::Duration;

/// The role of the node that answered the last write.
pub(super) const PRIMARY: &str = "primary";

/// The parsed options. `None` stands for an option that was not given.
#[derive(Clone, Default, Debug)]
pub(super) struct Options {
    pub counts_from_zero: Option<bool>,
    pub topology: Option<Topology>,
    pub latency: Option<Duration>,
    pub distribution: Distribution,
    /// Requests of all clients per second.
    pub rate: Option<f64>,
    pub time_limit: Option<Duration>,
    pub nemesis_interval: Option<Duration>,
    /// The share of the requests that must succeed.
    pub availability: Option<f64>,
    pub levels: Vec<Isolation>,
}

impl Options {
    /// Parses the names and values of options for the workload with this name.
    pub(super) fn parse(workload: &str, given: &[(&str, &str)]) -> Result<Options, Error> {
        let topology = (workload == "broadcast").then_some(Topology::Grid);
        let mut options = Options { topology, ..Options::default() };
        for (name, value) in given {
            let result = options.set(workload, name, &value.trim().to_lowercase());
            result
                .map_err(|why| Error::new(format!("--{name} {}: {why}", value.escape_debug())))?;
        }
        if options.nemesis_interval.is_some() && !options.has_load() {
            return Err(Error::new("--nemesis-interval needs --time-limit or --rate"));
        }
        Ok(options)
    }

    /// Whether a case is one long run under steady load, as in Maelstrom.
    pub(super) const fn has_load(&self) -> bool {
        self.rate.is_some() || self.time_limit.is_some()
    }

    /// The size of such a run, with the defaults of Maelstrom.
    pub(super) fn load(&self) -> SteadyLoad {
        SteadyLoad {
            rate: self.rate.unwrap_or(5.0),
            lasts: self.time_limit.unwrap_or(Duration::from_secs(60)),
            fault_interval: self.nemesis_interval.unwrap_or(Duration::from_secs(10)),
            main_role: Some(PRIMARY),
        }
    }

    /// Refuses a load whose schedule could not be read again, or whose values would not be unique.
    pub(super) fn validate_load(&self, clients: u32) -> Result<(), Error> {
        let SteadyLoad { rate, lasts, .. } = self.load();
        let most = (Load::REQUESTS_MAX * 9 / 10 * u64::from(clients)).min(700_000);
        if rate * lasts.as_secs_f64() > most as f64 {
            let text = format!("--rate and --time-limit allow at most {most} requests");
            return Err(Error::new(text));
        }
        Ok(())
    }

    fn set(&mut self, workload: &str, name: &str, value: &str) -> Result<(), String> {
        let number = value.parse::<f64>().ok();
        match (name, value) {
            ("first-node", "n0" | "n1") => self.counts_from_zero = Some(value == "n0"),
            ("first-node", _) => return Err("expected n0 or n1".to_owned()),
            ("topology", _) if workload == "broadcast" => self.topology = Some(value.parse()?),
            ("latency", _) => self.latency = Some(duration(value, "ms")?),
            ("latency-dist", "constant") => self.distribution = Distribution::Constant,
            ("latency-dist", "uniform") => self.distribution = Distribution::Uniform,
            ("latency-dist", "exponential") => self.distribution = Distribution::Exponential,
            ("latency-dist", _) => return Err("expected constant, uniform or exponential".into()),
            ("rate", _) => {
                let rate = number.filter(|rate| (0.01..=100_000.0).contains(rate));
                self.rate = Some(rate.ok_or("expected from 0.01 to 100000 requests a second")?);
            }
            ("time-limit", _) => self.time_limit = Some(seconds(value)?),
            ("nemesis-interval", _) => self.nemesis_interval = Some(seconds(value)?),
            ("availability", "total") => self.availability = Some(1.0),
            ("availability", _) => {
                let percent = value.strip_suffix('%').and_then(|text| text.parse::<f64>().ok());
                let share = number.or(percent.map(|percent| percent / 100.0));
                let share = share.filter(|share| (0.0..=1.0).contains(share));
                self.availability = Some(share.ok_or("expected `total`, or a share such as 0.9")?);
            }
            ("consistency-models", _) if workload.starts_with("txn-") => {
                let levels = value.split(',').map(|level| level.trim().parse());
                self.levels = levels.collect::<Result<_, String>>()?;
            }
            _ => return Err(format!("the workload {workload} has no such option")),
        }
        Ok(())
    }
}

/// Parses a time. A number alone has this unit.
fn duration(text: &str, unit: &str) -> Result<Duration, String> {
    let unit = if text.parse::<f64>().is_ok() { unit } else { "" };
    let time = Duration::from_micros(parse_micros(&format!("{text}{unit}"))?);
    if time.as_secs() > 3_600 { Err("expected at most one hour".to_owned()) } else { Ok(time) }
}

fn seconds(text: &str) -> Result<Duration, String> {
    let time = duration(text, "s")?;
    if time.as_millis() < 100 { Err("expected at least 0.1 seconds".to_owned()) } else { Ok(time) }
}

/// How the latencies of messages are distributed.
#[derive(Clone, Copy, Default, Debug)]
pub(super) enum Distribution {
    #[default]
    Constant,
    Uniform,
    Exponential,
}

impl Distribution {
    pub(super) fn draw(self, mean: Duration, draws: &mut Draws) -> Duration {
        let mut share = || draws.between(1, 10_000) as f64 / 10_000.0;
        match self {
            Distribution::Constant => mean,
            Distribution::Uniform => mean.mul_f64(2.0 * share()),
            Distribution::Exponential => mean.mul_f64(share().ln().abs()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_the_units_of_maelstrom() {
        let given = [("latency", "100"), ("time-limit", "20"), ("nemesis-interval", "500ms")];
        let options = Options::parse("echo", &given).expect("they are valid");
        let times = [options.latency, options.time_limit, options.nemesis_interval];
        assert_eq!(times, [100, 20_000, 500].map(|ms| Some(Duration::from_millis(ms))));
    }

    #[test]
    fn options_that_cannot_be_honoured_are_refused() {
        for (name, value) in [
            ("topology", "line"),
            ("consistency-models", "serializable"),
            ("nemesis-interval", "1"),
            ("rate", "0"),
            ("rate", "nan"),
            ("latency", "-1"),
            ("availability", "2"),
        ] {
            let error = Options::parse("echo", &[(name, value)]).expect_err("it is invalid");
            assert!(error.to_string().contains(name), "{error}");
        }
    }

    #[test]
    fn each_distribution_has_the_given_mean() {
        let mut draws = schism::Seed(1).draws();
        for kind in [Distribution::Constant, Distribution::Uniform, Distribution::Exponential] {
            let all = (0..10_000).map(|_| kind.draw(Duration::from_millis(10), &mut draws));
            assert!((95..105).contains(&all.sum::<Duration>().as_secs()), "{kind:?}");
        }
    }
}
