//! Sorts lists of generic types with little code. The standard sort is thousands of instructions, which
//! the compiler generates again for each type of item, and the simulator is compiled for each type of
//! node. This module sorts positions instead, which is slower, and then moves the items.

use std::cmp::Ordering;

/// Sorts a list by a key. Items with equal keys keep their order.
pub fn sort_by_key<T, K: Ord>(items: &mut [T], mut key: impl FnMut(&T) -> K) {
    let swaps = sorting_swaps(items.len(), &mut |a, b| key(&items[a]).cmp(&key(&items[b])));
    apply(&swaps, items);
}

/// Sorts a list.
pub fn sort<T: Ord>(items: &mut [T]) {
    let swaps = sorting_swaps(items.len(), &mut |a, b| items[a].cmp(&items[b]));
    apply(&swaps, items);
}

fn apply<T>(swaps: &[usize], items: &mut [T]) {
    for (place, from) in swaps.iter().enumerate() {
        items.swap(place, *from);
    }
}

/// For each position in turn, the one with which to swap it.
fn sorting_swaps(length: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..length).collect();
    order.sort_by(|a, b| compare(*a, *b));
    for place in 0..length {
        // The item that was there has been swapped with an earlier one.
        while order[place] < place {
            order[place] = order[order[place]];
        }
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seed::Seed;

    #[test]
    fn sorts_like_the_standard_library() {
        let mut draws = Seed(7).draws();
        for length in 0..60 {
            let mut items: Vec<(u64, usize)> = (0..length).map(|n| (draws.below(9), n)).collect();
            let mut expected = items.clone();
            expected.sort_by_key(|(key, _)| *key);
            sort_by_key(&mut items, |(key, _)| *key);
            assert_eq!(items, expected);
            items.reverse();
            sort(&mut items);
            assert_eq!(items, expected);
        }
    }
}
