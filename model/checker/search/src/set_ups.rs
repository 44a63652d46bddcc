//! Chooses the size and the settings of the cluster in each case of a target file. Each pair of values comes early, and
//! most cases in a row have the same set-up, so that they can continue from one snapshot.

use schism_history::seed::Seed;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// The number of random cases in a block.
pub const BLOCK: u64 = 3;
/// The first block has the first value of each setting. The cases from there up to this number mostly have the last,
/// which is often a small limit. Then each batch draws its values.
const LAST_VALUES_UNTIL: u64 = 24;
/// Maximum number of set-ups that are planned for their pairs.
const ROWS_MAX: usize = 512;

/// For the number of nodes and then for each setting, the index of its value.
type Row = Vec<usize>;
/// Two entries of a row, each with its position. They are the same one if a single value is meant.
type Pair = [(usize, usize); 2];

/// The set-ups of a search.
pub struct SetUps {
    /// The largest first.
    sizes: Vec<u32>,
    settings: Vec<(String, Vec<String>)>,
    /// The rows that have the pairs which the first two blocks lack.
    rows: Vec<Row>,
}

fn pairs_of(row: &[Option<usize>]) -> impl Iterator<Item = Pair> {
    let entries =
        || row.iter().enumerate().filter_map(|(position, value)| Some((position, (*value)?)));
    entries().flat_map(move |first| {
        entries().filter(move |second| first <= *second).map(move |second| [first, second])
    })
}

/// Rows that have all pairs which `known` lacks, if each position has this number of values. Each takes a missing pair,
/// and then the values that add most others.
fn covering_rows(counts: &[usize], known: &[Row]) -> Vec<Row> {
    let values = || {
        counts
            .iter()
            .enumerate()
            .flat_map(|(position, count)| (0..*count).map(move |value| (position, value)))
    };
    let pairs = values().flat_map(|first| values().map(move |second| [first, second]));
    let mut missing: BTreeSet<Pair> =
        pairs.filter(|[first, second]| first.0 < second.0 || first == second).collect();
    for row in known {
        pairs_of(&row.iter().copied().map(Some).collect::<Vec<_>>())
            .for_each(|pair| _ = missing.remove(&pair));
    }
    let mut rows = Vec::new();
    while let Some(pair) = missing.first().copied().filter(|_| rows.len() < ROWS_MAX) {
        let mut row = vec![None; counts.len()];
        pair.into_iter().for_each(|(position, value)| row[position] = Some(value));
        for position in 0..counts.len() {
            let gain = |value: &usize| {
                let others =
                    row.iter().enumerate().filter_map(|(other, value)| Some((other, (*value)?)));
                let pairs = others
                    .map(|other| [other.min((position, *value)), other.max((position, *value))]);
                pairs.filter(|pair| missing.contains(pair)).count()
            };
            row[position] = row[position].or_else(|| (0..counts[position]).max_by_key(gain));
        }
        pairs_of(&row).for_each(|pair| _ = missing.remove(&pair));
        rows.push(row.into_iter().flatten().collect());
    }
    rows
}

impl SetUps {
    pub fn new(nodes: RangeInclusive<u32>, settings: Vec<(String, Vec<String>)>) -> SetUps {
        let mut set_ups = SetUps { sizes: nodes.rev().collect(), settings, rows: Vec::new() };
        let counts = set_ups.settings.iter().map(|(_, values)| values.len());
        let counts: Vec<usize> = std::iter::once(set_ups.sizes.len()).chain(counts).collect();
        set_ups.rows =
            covering_rows(&counts, &[0, 1].map(|block| set_ups.usual_row(block, Seed(0))));
        set_ups
    }

    fn usual_row(&self, block: u64, batch: Seed) -> Row {
        let mut draws = batch.draws();
        let value = |(_, values): &(String, Vec<String>)| match block * BLOCK {
            0 => 0,
            1..LAST_VALUES_UNTIL => values.len() - 1,
            _ => draws.below(values.len() as u64) as usize,
        };
        std::iter::once(block as usize % self.sizes.len())
            .chain(self.settings.iter().map(value))
            .collect()
    }

    /// The number of nodes of a case, and the settings that differ from their first values. All but the first case of a
    /// block go through the pairs.
    pub fn of_case(&self, number: u64, batch: Seed) -> (u32, Vec<(String, String)>) {
        let (block, nth) = (number / BLOCK, number % BLOCK);
        let turn = (block > 0 && nth > 0).then(|| (block - 1) * (BLOCK - 1) + nth - 1);
        let row = turn.and_then(|turn| self.rows.get(turn as usize)).cloned();
        let row = row.unwrap_or_else(|| self.usual_row(block, batch));
        let changed = self.settings.iter().zip(&row[1..]).filter(|(_, index)| **index > 0);
        (
            self.sizes[row[0]],
            changed.map(|((name, values), index)| (name.clone(), values[*index].clone())).collect(),
        )
    }

    /// The fewest choices of settings that have each value but the first ones. The first choice has the last values.
    pub fn unusual_values(settings: &[(String, Vec<String>)]) -> Vec<Vec<(String, String)>> {
        let choice = |nth: usize| {
            let values = settings.iter().filter_map(|(name, values)| {
                Some((name.clone(), values.iter().skip(1).nth_back(nth)?.clone()))
            });
            Some(Vec::from_iter(values)).filter(|choice| !choice.is_empty())
        };
        (0..).map_while(choice).collect()
    }

    /// Whether a search could have a cluster with these settings.
    pub fn allows(&self, settings: &[(String, String)]) -> bool {
        let is_known = |(name, value): &(String, String)| {
            self.settings.iter().any(|(known, values)| known == name && values.contains(value))
        };
        settings.iter().all(is_known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pair_of_values_comes_early() {
        let setting = |name: &str, count| {
            (name.to_owned(), (0..count).map(|it: u32| it.to_string()).collect())
        };
        let set_ups = SetUps::new(3..=4, vec![setting("a", 2), setting("b", 3), setting("c", 2)]);
        let mut pairs = BTreeSet::new();
        for number in 0..12 {
            let (nodes, settings) = set_ups.of_case(number, Seed(1));
            let value = |name| {
                settings
                    .iter()
                    .find(|it| it.0 == name)
                    .map_or(0, |it| it.1.parse().expect("it is a number"))
            };
            let row = [nodes as usize, value("a"), value("b"), value("c")];
            pairs.extend(pairs_of(&row.map(Some)).filter(|[first, second]| first != second));
        }
        assert_eq!(pairs.len(), 3 * 4 + 3 * 6);
        let last = ["a", "b", "c"]
            .into_iter()
            .zip(["1", "2", "1"])
            .map(|(name, value)| (name.into(), value.into()));
        assert_eq!(
            [0, 3].map(|number| set_ups.of_case(number, Seed(1))),
            [(4, vec![]), (3, last.collect())]
        );
    }
}
