//! Compares the verdicts of the precheck with those on the whole history in memory.

use super::holds;
use super::options;
use schism::seed::{Draws, Seed};
use schism::spec::object::Value;
use schism_analyses::streaming::{PrecheckResult, precheck};
use schism_history::formats::Source;
use std::fmt::Write as _;

/// Generates a `hist` file with two registers that are 0 at first, and returns it with its number
/// of operations. Each write has its own value, but one in `again` writes 1 instead. Some
/// operations have no answer, and in half of the files some reads have a wrong one.
fn made_up(draws: &mut Draws, again: u64) -> (String, u64) {
    let mut registers = [0, 0];
    let mut busy: [Option<(u64, usize, Option<u64>)>; 3] = [None; 3];
    let (mut text, mut asked) = ("# init=0\n".to_owned(), 0);
    let lies = draws.chance(1, 2);
    for _ in 0..60 {
        let client = draws.below(3) as usize;
        let Some((id, key, wrote)) = busy[client].take() else {
            let key = draws.below(2) as usize;
            asked += 1;
            let value = if draws.chance(1, again) { 1 } else { asked };
            let wrote = draws.chance(1, 2).then_some(value);
            busy[client] = Some((asked, key, wrote));
            let f = if wrote.is_some() { 'w' } else { 'r' };
            let _ = writeln!(text, "I {client} {asked} {f} {key} {} 0", wrote.unwrap_or(0));
            continue;
        };
        if let Some(value) = wrote {
            registers[key] = value;
        }
        if draws.chance(1, 12) {
            continue;
        }
        let lie = lies && wrote.is_none() && draws.chance(1, 8);
        let answer = if lie { draws.below(asked + 1) } else { registers[key] };
        let _ = writeln!(text, "R {client} {id} {answer}");
    }
    (text, asked)
}

/// The number of operations of a linearizable history.
fn operations(result: PrecheckResult) -> Option<u64> {
    match result {
        PrecheckResult::Linearizable(summary) => Some(summary.operations),
        PrecheckResult::Refuted => None,
        PrecheckResult::Unsupported => panic!("no verdict"),
    }
}

#[test]
fn the_quick_check_agrees_with_the_full_check() {
    let manner = options(None, 1 << 20);
    let mut counts = [0, 0];
    for case in 0..3_000 {
        let mut draws = Seed(71).fork(case).draws();
        let (text, asked) = made_up(&mut draws, 1_000_000);
        let piece = 16 + draws.below(400) as usize;
        let source = Source::new(text.as_bytes(), "f").expect("it can be read").in_pieces_of(piece);
        let said = precheck(source, &manner);
        let held = holds(&text, Some(Value::Number(0)));
        assert_eq!(said.map(operations), Some(held.then_some(asked)), "{case}:\n{text}");
        counts[usize::from(held)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 500), "{counts:?}");
}

#[test]
fn the_quick_check_skips_histories_that_it_does_not_support() {
    let manner = options(None, 1 << 20);
    let mut lost = 0;
    for case in 0..500 {
        let (text, asked) = made_up(&mut Seed(72).fork(case).draws(), 8);
        let source = Source::new(text.as_bytes(), "f").expect("it can be read");
        let held = holds(&text, Some(Value::Number(0)));
        match precheck(source, &manner).expect("it can be read") {
            PrecheckResult::Unsupported => lost += 1,
            said => {
                assert_eq!(operations(said), held.then_some(asked), "{case}:\n{text}");
            }
        }
    }
    assert!(lost > 250, "{lost}");
    // A history that needs more memory than allowed is unsupported too.
    let source = Source::new("I 0 0 w 0 5 0\nR 0 0 0\n".as_bytes(), "f").expect("it can be read");
    assert_eq!(precheck(source, &options(None, 8)), Some(PrecheckResult::Unsupported));
}
