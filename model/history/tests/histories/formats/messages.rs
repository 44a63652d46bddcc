//! Tests the histories of Maelstrom's broadcast and Kafka workloads.

use super::{edn, name, source, workload};
use schism_history::eventual;
use schism_history::formats::{self, Options};

/// Expands `0 read nil -> [1]` into a call and its answer, and `-> info` or `-> fail` into that end.
fn operations(text: &str) -> String {
    let events = text.split(';').map(|operation| {
        let (call, answer) = operation.split_once(" -> ").unwrap_or((operation, ""));
        let words: Vec<&str> = call.trim().splitn(3, ' ').collect();
        let (kind, value) = match answer.trim() {
            "" => ("ok", words[2]),
            kind @ ("info" | "fail") => (kind, words[2]),
            value => ("ok", value),
        };
        format!("{0} invoke {1} {2}; {0} {kind} {1} {value}", words[0], words[1], words[2])
    });
    edn(&events.collect::<Vec<String>>().join(";"))
}

#[test]
fn a_broadcast_may_lag_until_the_final_reads() {
    for (rest, expected) in [
        ("1 read nil -> []; 1 read nil -> [1 1]", "holds"),
        ("1 read nil -> [1]; 1 read nil -> []", "lost element"),
        ("1 read nil :final? true -> []; 2 read nil :final? true -> [1]", "stale read"),
        ("1 read nil -> [1 2]; 1 read nil -> [1]", "unexpected element"),
        ("2 broadcast 2 -> fail; 1 read nil -> [1 2]", "unexpected element"),
        ("2 broadcast 2 -> fail; 1 read nil -> [2]; 1 read nil -> [1]", "unexpected element"),
        ("2 broadcast 2 -> fail; 2 broadcast 2 -> info; 1 read nil -> [1 2]", "holds"),
        ("2 broadcast 2 -> info; 1 read nil -> [1]", "holds"),
        ("2 broadcast 2 -> info; 1 read nil -> [2]; 1 read nil -> [1]", "lost element"),
        ("1 read nil -> [1]; 1 read nil :final? true -> info", "unknown"),
    ] {
        let text = operations(&format!("0 broadcast 1; {rest}"));
        assert!(formats::outline(&source(&text), &Options::default()).is_broadcast);
        let read = workload(&text);
        let history = &read.recorded.history;
        let finding = eventual::check(history, &eventual::final_reads(history), &read);
        assert_eq!(name(&finding), expected, "{rest}");
    }
}

#[test]
fn each_anomaly_of_a_log_is_found_and_legal_polls_pass() {
    let sends = "0 send [[:send :k 7]] -> [[:send :k [0 7]]]; \
                 0 send [[:send :k 8]] -> [[:send :k [2 8]]]; \
                 0 send [[:send :k 9]] -> [[:send :k [5 9]]]";
    const EARLY: &str = "a message was polled before it was sent";
    let rewind = "3 assign [:k] :seek-to-beginning? true";
    for (rest, expected) in [
        ("1 <[0 7]>; 1 <>; 1 <[2 8] [5 9]>; 2 <[5 9]>", "holds"),
        ("1 <[0 7] [2 8]>; 1 assign [:j]; 1 assign [:k]; 1 <[2 8] [5 9]>", "holds"),
        ("1 <[0 7] [2 8]>; 1 assign [:k :j]; 1 <[2 8] [5 9]>", "the offsets of a poll do not rise"),
        ("3 <[0 7] [2 8] [5 9]>; REWIND; 3 <[0 7]>", "holds"),
        ("1 <[0 7]>; 1 poll [[:poll]] -> fail; 1 <[5 9]>; 2 <[2 8]>", "holds"),
        ("1 <[0 7]>; 1 <[5 9]>; 2 <[2 8]>", "a poll skips a message"),
        ("1 <[0 7] [5 9] [2 8]>", "the offsets of a poll do not rise"),
        ("1 <[2 8] [5 9]>", "an acknowledged message is lost"),
        ("2 poll [[:poll]] -> info; 1 <[2 8] [5 9]>", "unknown"),
        ("2 poll [[:poll]] -> info; REWIND; 3 <[2 8] [5 9]>", "an acknowledged message is lost"),
        ("1 <[0 7] [2 8]>; 1 <>", "unknown"),
        ("REWIND; 3 <[0 7] [2 8]>", "unknown"),
        ("REWIND; 3 <[0 7] [2 8]>; 3 <>", "an acknowledged message is missing"),
        ("1 <[0 7] [2 8] [5 9]>; REWIND; 3 <[2 8] [5 9]>", "a poll skips a message"),
        ("1 <[0 7] [2 8] [5 9] [6 1]>; 2 send [[:send :k 1]] -> info", EARLY),
        ("1 <[0 8]>", "two messages have one offset"),
        ("1 <[0 7] [1 nil]>", "a message was never sent"),
        ("1 <[0 7] [2 8] [5 9] [6 7]>", "a message has two offsets"),
        ("1 <[2 8] [5 9] [6 7]>", "a message has two offsets"),
        ("2 send [[:send :k 1]] -> info; 1 <[0 7] [1 1] [2 8] [5 9]>", "holds"),
        ("2 send [[:send :k 1]] -> fail; 1 <[0 7] [1 1]>", "a refused message was appended"),
        ("0 send [[:send :k 1]] -> [[:send :k [1 1]]]", "the offsets of sends do not rise"),
        ("1 txn [[:poll] [:poll]] -> [[:poll] [:poll {:k [[0 7] [2 8] [5 9]]}]]", "unknown"),
    ] {
        let polls = rest.replace("->", "=").replace('<', "poll [[:poll]] = [[:poll {:k [");
        let polls = polls.replace('>', "]}]]").replace('=', "->").replace("REWIND", rewind);
        let text = operations(&format!("{sends}; {polls}"));
        assert!(formats::outline(&source(&text), &Options::default()).is_kafka);
        let read = formats::read_logs(source(&text), &Options::default()).expect(rest);
        assert_eq!(name(&read.check()), expected, "{rest}");
    }
}

#[test]
fn an_offset_must_be_a_number() {
    for operation in [
        "0 send [[:send :k 7]] -> [[:send :k [nil 7]]]",
        "0 poll [[:poll]] -> [[:poll {:k [[nil 7]]}]]",
    ] {
        let text = operations(operation);
        let error = formats::read_logs(source(&text), &Options::default()).err().expect(operation);
        assert_eq!(error.to_string(), "f:2: expected an offset, not `nil`");
    }
}
