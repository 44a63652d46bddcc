//! Parsers for the values of options. Errors say what was expected.

use crate::matrix::Weights;
use crate::options::RefinementModel;
use schism::internal::ConstantFault;
use schism_core::campaign::Effort;
use schism_core::fault::{FaultKind, Nemesis};
use schism_core::metric::MetricLimit;
use schism_protocols::protocol_model::ProtocolModel;
use schism_protocols::raft::coverage::Coverage;
use schism_protocols::raft::{Bounds, Raft};
use std::ops::RangeInclusive;
use std::time::Duration;

/// Removes the separators of thousands from `20,000` or `20_000`. An ambiguous `1,5` stays as it is.
fn without_separators(text: &str) -> String {
    let groups: Vec<&str> = text.trim().split([',', '_']).collect();
    if groups[1..].iter().all(|group| group.len() == 3) { groups.concat() } else { text.to_owned() }
}

pub(crate) fn cases(text: &str) -> Result<u64, String> {
    match without_separators(text).parse() {
        Ok(0) => Err("expected at least 1 case".to_owned()),
        Ok(cases) if cases < Effort::NO_LIMIT => Ok(cases),
        _ => Err("expected a number of cases such as 20000".to_owned()),
    }
}

pub(super) fn limit(text: &str) -> Result<MetricLimit, String> {
    text.parse().map_err(|error: schism::Error| error.to_string())
}

pub(super) fn refinement_model(text: &str) -> Result<RefinementModel, String> {
    match &*text.to_lowercase() {
        "raft" => Ok(RefinementModel::Raft),
        "isr" => Ok(RefinementModel::InSync),
        _ => Err("expected the name of a protocol model: raft or isr".to_owned()),
    }
}

pub(super) fn schedules(text: &str) -> Result<u64, String> {
    let schedules = without_separators(text).parse().ok().filter(|n| *n < Effort::NO_LIMIT);
    schedules.ok_or_else(|| "expected a number of schedules such as 100000".to_owned())
}

/// Parses the value of an option such as `--seconds`: a number of seconds, or a time with its unit.
///
/// # Errors
/// The text is no time above 0.
pub fn seconds(text: &str) -> Result<Duration, String> {
    let micros = schism_core::schedule::parse_micros(text).ok();
    let seconds = text.parse().ok().or(micros.map(|micros| micros as f64 / 1e6));
    let seconds = seconds.filter(|seconds| *seconds > 0.0);
    let span = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    // Some clocks overflow with longer times. The limit is about 136 years.
    span.filter(|span| span.as_secs() < 1 << 32)
        .ok_or_else(|| "expected a number of seconds above 0, such as 60, 0.5 or 500ms".to_owned())
}

pub(super) fn speed(text: &str) -> Result<f64, String> {
    let speed =
        text.trim_end_matches('x').parse().ok().filter(|speed| (0.1..=20.0).contains(speed));
    speed.ok_or_else(|| "expected a factor from 0.1 to 20, such as 2".to_owned())
}

pub(super) fn seed(text: &str) -> Result<u64, String> {
    schism_core::schedule::parse_seed(text).ok_or_else(|| {
        "expected a number below 2^64, in decimal such as 42 or in hex such as 0x2a".to_owned()
    })
}

pub(crate) fn number(text: &str, most: u32, what: &str) -> Result<u32, String> {
    text.parse()
        .ok()
        .filter(|n| (1..=most).contains(n))
        .ok_or_else(|| format!("expected a number of {what} from 1 to {most}"))
}

/// Parses `3..5`, or `3` for exactly three nodes.
pub(super) fn nodes(text: &str) -> Result<RangeInclusive<u32>, String> {
    for end in text.split("..") {
        number(end.trim_start_matches('='), 2_000, "nodes")?;
    }
    range(text, "nodes")
}

/// The value of `--clients`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Clients {
    Total(u32),
    PerNode(u32),
}

pub(super) fn clients(text: &str) -> Result<Clients, String> {
    match text.strip_suffix('n') {
        Some(each) => number(each, 100, "clients for each node").map(Clients::PerNode),
        None => number(text, 1_000, "clients").map(Clients::Total),
    }
}

/// Parses `4..50`, or `20` for exactly 20.
pub(super) fn range(text: &str, what: &str) -> Result<RangeInclusive<u32>, String> {
    const MOST: u32 = 10_000;
    let (low, high) = text.split_once("..").unwrap_or((text, text));
    let high = high.strip_prefix('=').unwrap_or(high);
    let expected = || format!("expected a range of {what} from 0 to {MOST}, such as 4..50");
    let (low, high): (u32, u32) = match (low.parse(), high.parse()) {
        (Ok(low), Ok(high)) if high <= MOST => (low, high),
        _ => return Err(expected()),
    };
    if low > high {
        return Err(format!("the range {low}..{high} is empty: write the smaller number first"));
    }
    Ok(low..=high)
}

pub(super) fn nemesis(text: &str) -> Result<Nemesis, String> {
    text.parse().map_err(|error: schism::Error| {
        let words = FaultKind::ALL.map(FaultKind::word);
        let (some, others) = words.split_at(words.len() / 2);
        let error = error.to_string();
        // The parser appends a list of its own if it knows no similar word.
        let error = error.split(": expected one of").next().unwrap_or_default();
        format!(
            "{error}\nknown words are {},\n{},\n\
             lookups, moves, connections, link-resets, bad-replies, task-panics,\n\
             regions:N+N, down:N, everything, nothing",
            some.join(", "),
            others.join(", ")
        )
    })
}

/// Parses a share such as `10%`.
pub(super) fn share(text: &str) -> Result<f64, String> {
    let percent = text.strip_suffix('%').and_then(|percent| percent.parse::<f64>().ok());
    let share = percent.filter(|percent| (0.0..=1_000.0).contains(percent));
    share.map(|percent| percent / 100.0).ok_or_else(|| "expected a share such as 10%".to_owned())
}

/// Parses the weights of a score. A part that is not named has the weight 1.
pub(super) fn weights(text: &str) -> Result<Weights, String> {
    let mut weights = Weights::default();
    for word in text.split(',').map(str::trim).filter(|word| !word.is_empty()) {
        let (name, weight) = word.split_once(':').unwrap_or((word, ""));
        let part = match name {
            "health" => &mut weights.health,
            "performance" => &mut weights.performance,
            "integrity" => &mut weights.integrity,
            "recovery" => &mut weights.recovery,
            _ => return Err("the parts are health, performance, integrity, recovery".to_owned()),
        };
        let weight = weight.parse().ok().filter(|weight| (0.0..=1_000.0).contains(weight));
        *part = weight.ok_or_else(|| format!("expected a weight such as {name}:2"))?;
    }
    let Weights { health, performance, integrity, recovery } = weights;
    if health + performance + integrity + recovery <= 0.0 {
        return Err("at least one weight must be above 0".to_owned());
    }
    Ok(weights)
}

/// The value of `--sweep`: a fault, and its strength at each point of the curve.
#[derive(Clone, Debug)]
pub(crate) struct SweepOption {
    pub kind: FaultKind,
    pub points: Vec<(String, Option<ConstantFault>)>,
}

/// Parses a sweep such as `loss=0%,20%,40%`.
pub(super) fn sweep(text: &str) -> Result<SweepOption, String> {
    let known = ConstantFault::EXAMPLES;
    let (name, list) = text.split_once('=').unwrap_or((text, ""));
    let Some((kind, _)) = known.iter().find(|(kind, _)| kind.word() == name) else {
        let forms = known.map(|(kind, example)| format!("{}={example},...", kind.word()));
        return Err(format!("expected one of {}", forms.join(", ")));
    };
    let point = |strength: &str| {
        let fault = ConstantFault::parse(*kind, strength).map_err(|error| error.to_string())?;
        Ok((strength.to_owned(), fault))
    };
    let points: Result<Vec<_>, String> = list.split(',').map(str::trim).map(point).collect();
    Ok(SweepOption { kind: *kind, points: points? })
}

/// Parses a range of clients such as `1..50`.
pub(super) fn clients_range(text: &str) -> Result<RangeInclusive<u32>, String> {
    const MOST: u32 = 200;
    let clients = range(text, "clients")?;
    if *clients.start() == 0 || *clients.end() > MOST {
        return Err(format!("expected from 1 to {MOST} clients, such as 1..50"));
    }
    Ok(clients)
}

/// The bounds that `--paths` accepts. The model has others too, but real nodes cannot be made to
/// take the steps that those allow.
const NAMES: [&str; 5] = ["nodes", "terms", "requests", "messages", "restarts"];

/// Parses the value of `--paths`, such as `terms:2,requests:1`. A bound that is not named keeps its
/// value from [`Coverage::BOUNDS`].
pub(super) fn path_bounds(text: &str) -> Result<Bounds, String> {
    let mut bounds = Coverage::BOUNDS;
    for word in text.split(',').map(str::trim).filter(|word| !word.is_empty()) {
        let wrong = || {
            let names = NAMES.join(", ");
            format!("expected a list such as terms:2,requests:1; the bounds are {names}")
        };
        let (name, number) = word.split_once(':').ok_or_else(wrong)?;
        let number: u8 = number.trim().parse().map_err(|_| wrong())?;
        let name = NAMES.into_iter().find(|known| *known == name.trim()).ok_or_else(wrong)?;
        let limits = Raft::BOUNDS.iter().find(|bound| bound.name == name);
        let (least, most) = limits.map_or((0, u8::MAX), |bound| (bound.min, bound.max));
        if !(least..=most).contains(&number) {
            return Err(format!("{name}: expected from {least} to {most}"));
        }
        match name {
            "nodes" => bounds.nodes = number,
            "terms" => bounds.terms = number,
            "requests" => bounds.requests = number,
            "messages" => bounds.messages = number,
            _ => bounds.restarts = number,
        }
    }
    Ok(bounds)
}

/// The value of `--bounds`: the name and the value of each bound.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(crate) struct ModelBounds(pub Vec<(String, u8)>);

pub(super) fn model_bounds(text: &str) -> Result<ModelBounds, String> {
    let bound = |word: &str| {
        let (name, number) = word.trim().split_once(':')?;
        Some((name.trim().to_owned(), number.trim().parse().ok()?))
    };
    if text.trim().is_empty() {
        return Ok(ModelBounds::default());
    }
    let all: Option<Vec<_>> = text.split(',').map(bound).collect();
    all.map(ModelBounds).ok_or_else(|| "expected a list such as terms:3,requests:2".to_owned())
}

pub(super) fn states(text: &str) -> Result<u64, String> {
    let states = without_separators(text).parse().ok().filter(|states| *states > 0);
    states.ok_or_else(|| "expected a number above 0, such as 1000000".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_may_be_typed_with_units_separators_and_ranges() {
        for text in ["1.5", "1.5s", "1.5 S", "1500ms"] {
            assert_eq!(seconds(text), Ok(Duration::from_millis(1_500)), "{text}");
        }
        assert!(["0s", "-1s", "1 5s", "s", "inf"].iter().all(|text| seconds(text).is_err()));
        assert_eq!([cases("20,000"), cases("20_000")], [Ok(20_000), Ok(20_000)]);
        assert!(cases("1,5").is_err());
        assert_eq!([nodes("3"), nodes("3..5"), nodes("3..=5")], [Ok(3..=3), Ok(3..=5), Ok(3..=5)]);
        assert!(["0..3", "5..3", "3..", "3..4..5", "2001"].iter().all(|text| nodes(text).is_err()));
        assert_eq!(clients("2n"), Ok(Clients::PerNode(2)));
        assert_eq!(nemesis("partition"), nemesis("partitions"));
    }

    #[test]
    fn path_bounds_default_to_those_of_the_coverage_table() {
        assert_eq!(path_bounds(""), Ok(Coverage::BOUNDS));
        let less = Bounds { terms: 2, requests: 1, ..Coverage::BOUNDS };
        assert_eq!(path_bounds("terms:2, requests:1"), Ok(less));
        for wrong in ["terms", "terms:x", "terms:0", "terms:7", "snapshots:1", "nodes:6"] {
            assert!(path_bounds(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn bounds_are_names_with_numbers() {
        let two = ModelBounds(vec![("terms".to_owned(), 3), ("requests".to_owned(), 2)]);
        assert_eq!(model_bounds("terms:3, requests:2"), Ok(two));
        assert_eq!(model_bounds(""), Ok(ModelBounds::default()));
        for wrong in ["terms", "terms:", "terms:x", "terms:256", "terms=3", ",,"] {
            assert!(model_bounds(wrong).is_err(), "{wrong}");
        }
    }
}
