//! The `schism` command with all shipped targets: its demo, its list, and the known schedules of
//! its mutants.

use schism_commands::Streams;

/// Runs the command with these arguments. Returns its exit code, standard output and standard
/// error.
pub(crate) fn schism(words: &[&str]) -> (u8, String, String) {
    schism_with_input(words, "")
}

/// Like [`schism`], with this text as standard input.
pub(crate) fn schism_with_input(words: &[&str], input: &str) -> (u8, String, String) {
    let (mut out, mut err, mut input) = (Vec::new(), Vec::new(), input.as_bytes());
    let words = [&["schism"], words].concat();
    let mut streams = Streams { input: &mut input, out: &mut out, err: &mut err, terminal: false };
    let code = schism_cli::targets().run(&words, &mut streams);
    let text = |bytes| String::from_utf8(bytes).expect("all that is printed is text");
    (code, text(out), text(err))
}

#[test]
fn the_demo_finds_its_mutant_in_under_60_lines() {
    let (code, out, err) = schism(&[]);
    assert_eq!((code, err.as_str()), (0, ""), "{out}");
    assert!(out.contains("raft-rs: passed   2,000 cases"), "{out}");
    assert!(out.contains("mutant:leader-local-read: FAILED, stale read"), "{out}");
    assert!(out.lines().count() <= 40, "{} lines:\n{out}", out.lines().count());
}

#[test]
fn the_list_fits_on_half_a_screen_and_leads_to_the_rest() {
    let (code, out, _) = schism(&["list"]);
    assert!(code == 0 && out.lines().count() <= 25, "{out}");
    for line in out.lines().filter_map(|line| line.trim_start().strip_prefix("list ")) {
        let (topic, rest) = line.split_once(' ').expect("it says what there is");
        let (_, count) = rest.rsplit_once('(').expect("it says how much there is");
        let count: usize = count.trim_end_matches(')').parse().expect("a number");
        let (code, out, err) = schism(&["list", topic]);
        assert!(code == 0 && out.lines().count() > count, "{out}{err}");
    }
}

#[test]
fn each_mutant_is_listed_with_what_is_wrong_with_it_and_found_by_both_names() {
    let (_, out, _) = schism(&["list", "mutants"]);
    for card in schism_cli::mutants() {
        let row =
            out.lines().find(|line| line.trim_start().starts_with(&format!("{} ", card.name)));
        assert!(row.is_some_and(|row| row.ends_with(card.description)), "{}:\n{out}", card.name);
        let details = |name: &str| schism(&["list", &format!("mutant:{name}")]).1;
        assert!(details(card.name).starts_with(&format!("mutant:{}: ", card.name)));
        assert_eq!(details(card.id), details(card.name));
    }
}

#[test]
fn each_known_schedule_fails_on_its_mutant_and_passes_on_the_healthy_cluster() {
    // The tests of the two adapters and canaries.rs replay all of them, without the command.
    for card in schism_cli::mutants().step_by(schism_test_scale::by_scale(30, 9, 1)) {
        let target = format!("mutant:{}", card.id);
        let words = ["replay", "-", "--target", &target];
        let (code, out, err) = schism_with_input(&words, card.known_schedule);
        assert!(code == 1 && out.contains("\n  verdict   "), "{target}:\n{out}{err}");
        let healthy = match schism_raft::mutants::find(card.id) {
            Some(mutant) if mutant.correct_config().initial_voters.is_some() => "raft-rs-members",
            Some(_) => "raft-rs",
            None => "foca",
        };
        let mut words = vec!["replay", "-", "--target", healthy];
        if card.known_schedule.contains("refines(raft)") {
            words.extend(["--refines", "raft"]);
        }
        let (code, out, err) = schism_with_input(&words, card.known_schedule);
        assert!(code == 0 && out.contains("\n  verdict   passes now, "), "{target}:\n{out}{err}");
    }
}

#[test]
fn a_failure_that_a_client_sees_gets_no_advice_to_turn_its_rule_off() {
    let known = include_str!("../impl-adapter/raft/known/PM08.schedule");
    let search = ["check", "mutant:ack-on-propose", "--seed", "1", "--no-save"];
    for (code, out, err) in [schism(&search), schism_with_input(&["replay", "-"], known)] {
        assert!(code == 1 && out.contains("also      breaks linearizable"), "{out}{err}");
        assert!(out.contains("rule      A write that was acknowledged"), "{out}");
        assert!(!out.contains("reporting mistake") && !out.contains("skip_clause"), "{out}");
    }
}

#[test]
fn all_healthy_targets_pass_random_cases() {
    let targets = [
        "raft-rs",
        "raft-rs-compacts",
        "raft-rs-async",
        "raft-rs-tight",
        "raft-rs-batches",
        "raft-rs-plain",
        "raft-rs-members",
        "raft-rs-grows",
        "raft-rs-all",
        "foca",
        "foca-five",
        "foca-grows",
        "database-client",
    ];
    let how =
        ["--cases", schism_test_scale::by_scale("20", "100", "1000"), "--seed", "1", "--no-save"];
    let words = [&["check"], &targets[..], &how].concat();
    let (code, out, err) = schism(&words);
    assert_eq!((code, err.as_str()), (0, ""), "{out}");
}

#[test]
fn a_replay_counts_sent_and_lost_messages_of_each_link() {
    let text = "nodes 2  quiet  survives partitions\n@elected  cut n1 -> n2\n";
    let words = ["replay", "-", "--target", "raft-rs", "--json"];
    let (code, out, err) = schism_with_input(&words, text);
    assert_eq!(code, 0, "{out}{err}");
    let json: serde_json::Value = serde_json::from_str(&out).expect("it is JSON");
    let links = json["links"].as_array().expect("it lists the links");
    let lost = links.iter().map(|link| (&link["from"], &link["lost"]["cut off"]));
    let lost: Vec<_> = lost.map(|(from, lost)| (from.as_u64(), lost.as_u64() > Some(0))).collect();
    assert_eq!(lost, [(Some(1), true), (Some(2), false)], "{links:?}");
    assert!(links.iter().all(|link| link["sent"].as_u64() > Some(10)), "{links:?}");
}

#[test]
fn a_membership_failure_shows_how_beliefs_changed() {
    let card = schism_cli::mutants().find(|card| card.id == "PM25").expect("it is a mutant");
    let (_, out, _) =
        schism_with_input(&["replay", "-", "--target", "mutant:PM25"], card.known_schedule);
    let picture = out.lines().skip_while(|line| !line.contains("n1    "));
    let rows: Vec<&str> = picture.take_while(|line| !line.is_empty()).collect();
    let turned: Vec<String> = rows
        .iter()
        .filter(|line| line.contains("suspects") || line.contains("believes"))
        .map(|line| line.split_whitespace().skip(2).collect::<Vec<_>>().join(" "))
        .collect();
    // The picture leaves out that the members knew each other at first, and the message counts that
    // they reported.
    assert_eq!(
        turned,
        ["suspects n2", "suspects n1", "believes n2 down", "believes n1 down"],
        "{out}"
    );
    assert_eq!(out.matches("  sent ").count(), 1, "{out}");
}
