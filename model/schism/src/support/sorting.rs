//! Sorts lists of generic types with little code. The standard sort is thousands of instructions, which
//! the compiler generates again for each type of item, and the simulator is compiled for each type of
//! node. This module sorts keys and positions instead, and then moves the items.

/// Sorts a list by a key. Items with equal keys keep their order.
pub(crate) fn sort_by_key<T, K: Ord>(items: &mut [T], mut key: impl FnMut(&T) -> K) {
    let mut order = Vec::with_capacity(items.len());
    for (position, item) in items.iter().enumerate() {
        order.push((key(item), position));
    }
    order.sort_unstable();
    for place in 0..items.len() {
        let mut from = order[place].1;
        // The item that was there has been swapped with an earlier one.
        while from < place {
            from = order[from].1;
        }
        items.swap(place, from);
    }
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
        }
    }
}
