//! Tests of the descriptions of faults and operations.

use super::*;
use schism_history::id::NodeId;
use schism_history::spec::kv;

#[test]
fn counts_have_commas_and_durations_one_fraction() {
    assert_eq!(format_number(999), "999");
    assert_eq!(format_number(1_204), "1,204");
    assert_eq!(format_number(1_061_240), "1,061,240");
    assert_eq!(format_count(1, "case"), "1 case");
    assert_eq!(format_duration(Duration::from_millis(12)), "12 ms");
    assert_eq!(format_duration(Duration::from_millis(940)), "0.9 s");
    assert_eq!(format_duration(Duration::from_secs(200)), "3 min 20 s");
}

#[test]
fn ordinals_have_english_endings() {
    assert_eq!([1, 2, 3, 4, 11, 22].map(ordinal), ["1st", "2nd", "3rd", "4th", "11th", "22nd"]);
}

fn said(text: &str) -> String {
    let schedule: schism_core::schedule::Schedule<kv::Op> =
        format!("nodes 3\n@0ms {text}").parse().expect("it is written well");
    let schism_core::schedule::Action::Fault(what) = &schedule.steps[0].action else {
        panic!("{text} is a fault");
    };
    match describe_link_fault(what, Target::to_string).expect("it has words") {
        FaultText::OnNode(said) | FaultText::AcrossColumns(said) => said,
    }
}

#[test]
fn link_faults_are_described_in_english() {
    for (text, words) in [
        ("bridge n3", "two halves cut off from each other; both still reach n3"),
        (
            "flap n1 -- n2 every 50ms for 400ms",
            "links fail and recover every 50ms for 400ms: n1 | n2",
        ),
        (
            "double the 2nd n1 -> n3 from here by 5ms",
            "the 2nd message from here, n1 to n3, arrives twice, 5ms apart",
        ),
        (
            "swap the 1st n1 -> n3 from here",
            "the 1st message from here, n1 to n3, is overtaken by the next one",
        ),
        (
            "corrupt the 1st n1 -> n3 from here bit 7",
            "a bit of the 1st message from here, n1 to n3, is flipped",
        ),
        ("lose 1 in 1 n1 -> n2 for 50ms", "all messages from n1 to n2 are lost for 50ms"),
        ("lose 1 in 3 n1 -> n2 for 50ms", "1 in 3 messages from n1 to n2 are lost for 50ms"),
        ("latency n1 -> n2 by 50ms for 500ms", "messages from n1 to n2 take 50ms longer for 500ms"),
        (
            "congest n1 -> n2 to 100/s queue 4 drop-newest for 500ms",
            "100 messages a second get from n1 to n2, 4 wait, newer ones are lost, for 500ms",
        ),
        ("c0 again -> n2", "c0 sends its request again, to this node"),
        ("double the 2nd request of c0 from here", "the 2nd request of c0 from here arrives twice"),
    ] {
        assert_eq!(said(text), words);
    }
}

#[test]
fn link_counts_list_sent_and_lost_messages() {
    let lost = [4, 1, 0, 0, 0];
    let link = LinkCount { from: NodeId(1), to: NodeId(3), sent: 112, lost };
    assert_eq!(link_counts(&[link]), "  n1 -> n3  112 sent  4 cut off  1 dropped\n");
}
