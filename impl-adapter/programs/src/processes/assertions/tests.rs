//! Gives the reader of assertions messages in many forms.

use super::*;

fn api() -> Source {
    Source { name: "api".to_owned(), node: Some((NodeId(2), 0)), job: None }
}

fn line(fields: &str) -> String {
    format!("{{\"antithesis_assert\":{{\"message\":\"m\",{fields}}}}}\n").replace('\'', "\"")
}

#[test]
fn each_kind_of_assertion_follows_its_rule() {
    for (fields, fails, condition) in [
        ("'assert_type':'always','condition':true", false, Some(true)),
        ("'assert_type':'always','condition':false", true, Some(true)),
        ("'assert_type':'always','condition':false,'hit':false", false, Some(false)),
        ("'assert_type':'always','condition':false,'must_hit':false", true, None),
        ("'assert_type':'always','condition':false,'must_hit':false,'hit':false", false, None),
        ("'assert_type':'sometimes','condition':true", false, Some(true)),
        ("'assert_type':'sometimes','condition':false", false, Some(false)),
        ("'assert_type':'reachability'", false, Some(true)),
        ("'assert_type':'reachability','condition':true,'hit':false", false, Some(false)),
        ("'assert_type':'reachability','condition':false,'must_hit':false", true, None),
        ("'assert_type':'reachability','condition':true,'must_hit':false", true, None),
        ("'assert_type':'reachability','must_hit':false,'hit':false", false, None),
        ("'assert_type':'reachability','display_type':'Unreachable'", true, None),
        ("'assert_type':'Unreachable'", true, None),
    ] {
        let mut assertions = Assertions::default();
        assertions.take_bytes(&api(), 1, line(fields).as_bytes());
        assert_eq!(assertions.violation(Time::ZERO).is_some(), fails, "{fields}");
        let (checks, doubt) = assertions.finish();
        assert_eq!((checks.conditions.get("m").copied(), doubt), (condition, None), "{fields}");
    }
}

#[test]
fn messages_of_several_processes_can_come_in_pieces() {
    let failed = line(
        "'assert_type':'always','condition':false,'id':'i','details':{'n':1},
         'location':{'file':'a.c','begin_line':7}",
    );
    let mut assertions = Assertions::default();
    for byte in failed.bytes() {
        assertions.take_bytes(&api(), 1, &[byte]);
        assertions.take_bytes(&api(), 2, b"{\"event\":{}}\nno message\n");
    }
    let found = assertions.violation(Time::ZERO).expect("it has failed");
    assert_eq!(found.failure.to_string(), "always: i");
    assert_eq!(
        found.explanation,
        "The assertion `m` failed in api, at a.c:7. Its details:\n{\"n\":1}"
    );
    assert_eq!(assertions.finish().1, None);
}

/// The verdict after these writes, each with its process.
fn verdict(writes: &[(i32, &[u8])], is_killed: bool) -> String {
    let mut assertions = Assertions::default();
    writes.iter().for_each(|(process, bytes)| assertions.take_bytes(&api(), *process, bytes));
    assertions.end_all(is_killed);
    match (assertions.violation(Time::ZERO), assertions.finish()) {
        (Some(found), _) => format!("{} fails", found.failure.clause),
        (None, (_, Some(doubt))) => doubt,
        (None, (checks, None)) => format!("{} held", checks.assertions),
    }
}

#[test]
fn the_form_of_a_message_does_not_change_its_verdict() {
    for (condition, expected) in [("true", "1 held"), ("false", "m fails")] {
        let with =
            |more: &str| line(&format!("{more}'assert_type':'always','condition':{condition}"));
        let plain = with("");
        let value: serde_json::Value = serde_json::from_str(&plain).expect("it is JSON");
        let mut forms = Vec::from(
            [
                with("'details':{'a':-nan,'b':Infinity,'c':1e999,'d':,'e':[1,],},"),
                with("'details':{'text':'a\tb\nc \\ud800 \\x } \\'antithesis_assert\\':'},"),
                with(&format!("'details':{}{},", "[".repeat(500), "]".repeat(500))),
                format!("\u{feff}{}", plain.replace('\n', "\r\n")),
                format!(
                    "{{\"event\":{{}}}} {} {plain}",
                    line("'assert_type':'always','hit':false").trim()
                ),
                format!("[{}]", plain.trim()),
                format!("{value:#}"),
                plain.replace("}}\n", "}"),
                plain.replace('"', "'").replace("true", "True").replace("false", "False"),
                plain.replace(condition, &format!("\"{condition}\"")).replace("always", "Always"),
            ]
            .map(String::into_bytes),
        );
        forms.push(
            with("'details':'?',").bytes().map(|it| if it == b'?' { 0xff } else { it }).collect(),
        );
        forms.push(format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect());
        for form in forms {
            let text = String::from_utf8_lossy(&form);
            assert_eq!(verdict(&[(1, &form)], false), expected, "{text}");
            let pieces: Vec<(i32, &[u8])> = form.chunks(1).map(|piece| (1, piece)).collect();
            assert_eq!(verdict(&pieces, false), expected, "{text}");
        }
    }
}

#[test]
fn a_child_may_write_a_part_of_a_message() {
    for (condition, expected) in [("true", "1 held"), ("false", "m fails")] {
        let text =
            line(&format!("'assert_type':'always','condition':{condition},'details':{{'a':1}}"));
        let start = text.find(':').expect("it has a key");
        for first in start..text.len() {
            for second in first..text.len() - 1 {
                let [a, b, c] =
                    [&text[..first], &text[first..second], &text[second..]].map(str::as_bytes);
                assert_eq!(verdict(&[(1, a), (2, b), (1, c)], false), expected, "{first} {second}");
            }
        }
    }
}

#[test]
fn a_broken_message_fails_or_leaves_a_doubt() {
    let plain = line("'assert_type':'always','condition':false");
    for (text, expected) in [
        (plain.replace("}}", ",\"details\":{\"a\":\"5\" tall\"}}}"), "m fails"),
        (plain.replace("}}", ""), "m fails"),
        (plain.replace("_assert", "_asert"), "m fails"),
        (plain.replace("\"m\"", "\"\""), "(no message) fails"),
        (plain.replace("false}}", "true") + &plain, "m fails"),
        (plain.replace("false}}", "true"), "it has no end"),
        (plain.replace("_assert", "_asert").replace("false", "true"), "lacks the key"),
        (serde_json::json!(plain).to_string() + "\n", "no object follows"),
        (plain.replace("false", "0"), "must be true or false, not `0`"),
        (plain.replace("false", ""), "must be true or false"),
        (plain.replace("false", "null"), "missing field `condition`"),
        (plain.replace("false", "false,\"condition\":true"), "two values of `condition`"),
        (plain.replace("always", "never"), "must be always, sometimes or reachability"),
    ] {
        for is_killed in [false, true] {
            let found = verdict(&[(1, text.as_bytes())], is_killed);
            assert!(found.contains(expected), "{text}: {found}");
        }
    }
}

#[test]
fn only_a_kill_excuses_a_part_of_a_message() {
    let declared = line("'assert_type':'always','condition':false,'details':{},'hit':false");
    let start = declared.find(':').expect("it has a key");
    for length in start..declared.len() - 2 {
        let part = [(1, &declared.as_bytes()[..length])];
        assert_eq!(verdict(&part, true), "0 held", "{length}");
        assert!(verdict(&part, false).contains("it has no end"), "{length}");
    }
    let failed = line("'assert_type':'always','condition':false,'hit':true,'details':{'a':1}");
    assert_eq!(verdict(&[(1, &failed.as_bytes()[..failed.len() - 8])], true), "m fails");
}

#[test]
fn the_greeting_of_an_sdk_is_no_output() {
    let output = format!("{GREETING}\"/a/b\"\n\n7\n\n");
    assert_eq!(without_sdk_greetings(&output), "7\n\n");
}
