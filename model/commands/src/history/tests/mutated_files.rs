//! Reads randomly mutated histories of each format. No reader may panic, and the verdict must not
//! depend on whether a file is read at once, in small pieces, or checked while it is read.
//! `model/commands/fuzz` does the same with a coverage-guided fuzzer.

use super::options;
use super::{SAMPLES, check};
use crate::history::check_file::{Loaded, ReadOptions, load};
use schism::seed::{Draws, Seed};
use schism::spec::object::Value;
use schism_history::formats::{Format, Source};
use schism_history::linearizability::Finding;
use schism_history::stream::Halt;

const FORMATS: [Format; 6] = [
    Format::Hist,
    Format::Edn,
    Format::PorcupineKv,
    Format::JepsenLog,
    Format::JsonLines,
    Format::Rows,
];

/// Whether a file is linearizable and its number of operations, or the error.
fn said(bytes: &[u8], manner: &ReadOptions, piece: usize) -> Result<(Option<bool>, u64), String> {
    let source = Source::new(bytes, "f").map_err(|error| error.to_string())?.in_pieces_of(piece);
    Ok(match load(source, manner).map_err(|error| error.to_string())? {
        Loaded::Whole(recorded) => {
            let holds = match check(&recorded.history, 10_000) {
                Finding::Linearizable => Some(true),
                Finding::Refuted(_) => Some(false),
                Finding::Unknown => None,
            };
            (holds, recorded.operations as u64)
        }
        Loaded::Streamed(followed) => {
            let holds = match followed.halt {
                None => Some(true),
                Some(Halt::Refuted { .. }) => Some(false),
                Some(_) => None,
            };
            (holds, followed.summary.operations)
        }
    })
}

fn mutated(draws: &mut Draws) -> Vec<u8> {
    let sample = SAMPLES[draws.below(SAMPLES.len() as u64) as usize];
    let mut bytes = sample.as_bytes().to_vec();
    for _ in 0..draws.below(4) {
        let at = draws.below(bytes.len() as u64) as usize;
        let to = (at + draws.below(40) as usize).min(bytes.len());
        match draws.below(5) {
            0 => bytes[at] = draws.below(256) as u8,
            1 => bytes.insert(at, draws.below(128) as u8),
            2 => drop(bytes.drain(at..to)),
            3 => bytes.extend_from_within(at..to),
            _ => bytes.truncate(at),
        }
        if bytes.is_empty() {
            bytes.push(b'\n');
        }
    }
    bytes
}

#[test]
fn the_verdict_does_not_depend_on_the_size_of_the_read_pieces() {
    let (mut read_well, mut followed) = (0, 0);
    for case in 0..12_000_u64 {
        let mut draws = Seed(6).fork(case).draws();
        let bytes = mutated(&mut draws);
        let format = draws.chance(1, 2).then(|| FORMATS[draws.below(6) as usize]);
        let init = draws.chance(1, 4).then_some(Value::Number(0));
        let mut whole = options(format, u64::MAX);
        whole.reader.init = init;
        let at_once = said(&bytes, &whole, 1 << 12);
        let told = || format!("{case} {format:?}: {}", String::from_utf8_lossy(&bytes));
        let piece = 1 + draws.below(64) as usize;
        assert_eq!(said(&bytes, &whole, piece), at_once, "in pieces of {piece}, {}", told());
        whole.reader.memory = Some(0);
        let streamed = said(&bytes, &whole, 1 << 12);
        match (&at_once, &streamed) {
            (Ok((Some(holds), _)), Ok((Some(follows), _))) => {
                assert_eq!(holds, follows, "{}", told());
                followed += 1;
            }
            (Ok(_), Ok(_)) => {}
            _ => assert_eq!(at_once, streamed, "{}", told()),
        }
        read_well += u64::from(at_once.is_ok());
    }
    assert!((1_000..11_000).contains(&read_well), "{read_well}");
    assert!(followed > 500, "{followed}");
}
