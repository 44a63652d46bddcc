//! Reads randomly mutated histories of each format. No reader may panic, and the verdict must not
//! depend on whether a file is read at once, in small pieces, or checked while it is read.
//! `model/commands/fuzz` does the same with a coverage-guided fuzzer.

use super::options;
use super::{SAMPLES, check};
use schism::seed::{Draws, Seed};
use schism::spec::object::Value;
use schism_analyses::streaming::{Loaded, ReadOptions, load};
use schism_history::formats::{self, Format, Options, Source};
use schism_history::linearizability::Finding;
use schism_history::stream::Halt;
use schism_history::{Error, eventual, invariants};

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

fn mutated(samples: &[&str], draws: &mut Draws) -> Vec<u8> {
    let sample = samples[draws.below(samples.len() as u64) as usize];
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
        let bytes = mutated(&SAMPLES, &mut draws);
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

const WORKLOAD_SAMPLES: [&str; 7] = [
    "w(1,5,0,0)\nr(1,5,1,1)\nw(2,6,0,0)\r\nw(2,7,1,-1)\nr(2,0,1,1)\nw(1,0,2,2)\n",
    "w 1 5\n-----\nr 1 5\nw x a\n=====\nr x nil\n",
    "{:type :ok :value [[:r :x] [:append :y 1]]}\n{:process 1 :type :info :value [[:append :x 2]]}",
    "0 :invoke :txn nil\n1 :invoke :txn [[:w 1 nil]]\n2 :invoke :txn [[:w 1 nil]]\n\
     2 :ok :txn [[:r 1 4] [:w 1 5]]\n",
    "Run\nclient;op;value;start;end;error\r\na;add; \"1;\";1,5;2;\nb;add;2;3;4;\"x\n\"\"y\"\nc;read;[2];5;6;\n",
    "0 :invoke :broadcast 1\n0 :ok :broadcast 1\n1 :invoke :read nil\n1 :ok :read [1]\n",
    "0 :invoke :send [[:send 1 7]]\n0 :ok :send [[:send 1 [0 7]]]\n1 :invoke :assign [1]\n\
     1 :ok :assign [1]\n1 :invoke :poll [[:poll]]\n1 :ok :poll [[:poll {1 [[0 7] [2 8]]}]]\n",
];

/// The finding on the workload of a file, if it has one.
fn judged(bytes: &[u8], piece: usize) -> Result<Option<String>, Error> {
    let source = Source::new(bytes, "f")?.in_pieces_of(piece);
    let options = Options::default();
    let outline = formats::outline(&source, &options);
    if outline.is_kafka {
        return Ok(Some(format!("{:?}", formats::read_logs(source, &options)?.check())));
    }
    let Some(workload) = formats::recognise_workload(&source, &options) else { return Ok(None) };
    let read = formats::read_workload(source, workload, &options)?;
    let history = &read.recorded.history;
    let finding = if outline.is_broadcast {
        eventual::check(history, &eventual::final_reads(history), &read)
    } else {
        invariants::check(history, read.workload, &invariants::Options::default(), &read)
    };
    Ok(Some(format!("{:?} {:?} {history:?}", read.qualify(finding), read.recorded.lines)))
}

#[test]
fn the_finding_on_a_workload_does_not_depend_on_the_size_of_the_read_pieces() {
    for sample in WORKLOAD_SAMPLES {
        assert!(matches!(judged(sample.as_bytes(), 1 << 12), Ok(Some(_))), "{sample}");
    }
    let mut refused = 0;
    for case in 0..2_000 {
        let mut draws = Seed(7).fork(case).draws();
        let bytes = mutated(&WORKLOAD_SAMPLES, &mut draws);
        let at_once = judged(&bytes, 1 << 12);
        let piece = 1 + draws.below(64) as usize;
        let text = String::from_utf8_lossy(&bytes);
        assert_eq!(judged(&bytes, piece), at_once, "{case} in pieces of {piece}: {text}");
        refused += u32::from(at_once.is_err());
    }
    assert!((200..1_500).contains(&refused), "{refused}");
}
