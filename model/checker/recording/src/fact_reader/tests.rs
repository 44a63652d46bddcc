//! Tests the reader together with the reference model, on lines of three nodes.

use super::*;
use schism_history::spec::kv::PutGet;
use schism_history::time::Time;
use schism_reference::FastLogChecker;
use schism_reference::fact::FactRecord;

/// Reads lines such as `n1 term term=3 vote=2`. `n1 restarts` begins a life, `n1 is-replaced` takes its data, and a `!`
/// before the name of a fact takes it from a pattern. Returns the broken clause, or else the doubt, or else the roles.
fn judge(script: &str) -> String {
    let is_logged = script.contains('!');
    let mut reader = FactReader::new([None; 3].into_iter(), &[], Accuracy::Exact);
    (1..=3).for_each(|node| reader.begin_life(NodeId(node), 0, is_logged));
    let (mut checker, mut remarks) = (FastLogChecker::new(3), Remarks::default());
    let mut lives = [0; 3];
    for text in script.split(';') {
        let words: Vec<&str> = text.split_whitespace().collect();
        let node = NodeId(words[0][1..].parse().expect("a node"));
        let life = &mut lives[node.index()];
        if ["restarts", "is-replaced"].contains(&words[1]) {
            if words[1] == "is-replaced" {
                reader.replace_node(node);
            }
            *life += 1;
            reader.begin_life(node, *life, is_logged);
            continue;
        }
        let field = |word: &&str| {
            let (key, value) = word.split_once('=').expect("a field");
            (
                key.to_owned(),
                if value == "null" { Field::Null } else { Field::Text(value.to_owned()) },
            )
        };
        let line = ReportedFact {
            name: words[1].trim_start_matches('!').to_owned(),
            fields: words[2..].iter().map(field).collect(),
            text: words[1..].join(" "),
            is_logged,
        };
        let record = Record { history: &History::<PutGet>::default(), remarks: &mut remarks };
        for fact in reader.read_line(node, Ok(&line), record).facts {
            let record = FactRecord { time: Time::ZERO, order: 0, node, incarnation: *life, fact };
            if let Err(refusal) = checker.check_fact(&record) {
                return refusal.clause.name().to_owned();
            }
        }
    }
    let roles = (1..=3).filter_map(|node| reader.role(NodeId(node)));
    let roles: Vec<String> = roles.map(|role| format!("{} {}", role.name, role.term)).collect();
    let mut unknown = remarks.account.untried(|_| true);
    unknown.extend(remarks.account.warnings().into_iter().map(|(_, text)| text));
    remarks.doubts.first().or(unknown.first()).cloned().unwrap_or_else(|| roles.join(", "))
}

#[test]
fn a_logged_vote_binds_a_restarted_node_only_if_a_candidate_has_received_it() {
    let again = "n1 restarts; n1 !term term=3 vote=3";
    assert_eq!(judge(&format!("n1 !term term=3 vote=2; {again}")), "follower 3");
    assert_eq!(
        judge(&format!("n1 term term=3 vote=2; {}", again.replace('!', ""))),
        "a vote never changes"
    );
    let granted = "n2 !granted term=3 from=1";
    assert_eq!(judge(&format!("{granted}; {again}")), "a vote never changes");
    assert_eq!(
        judge(&format!("{granted}; n1 restarts; n1 !term term=2")),
        "a term never goes back"
    );
    assert_eq!(judge(&format!("{granted}; n1 restarts; n1 !term term=3")), "follower 3");
    assert_eq!(judge(&format!("{granted}; n3 !granted term=3 from=1")), "a vote never changes");
    // The lines of the voter are late.
    assert_eq!(judge(&format!("n1 restarts; {granted}; n1 !term term=2")), "follower 2");
    assert_eq!(judge(&format!("{granted}; n1 is-replaced; n1 !term term=0")), "follower 0");
    assert_eq!(judge("n1 !granted term=3 from=1; n1 restarts; n1 !term term=2"), "follower 2");
}

#[test]
fn a_line_without_a_vote_keeps_it_and_null_forgets_it() {
    assert_eq!(judge("n1 term term=3 vote=2; n1 restarts; n1 term term=3"), "follower 3");
    assert_eq!(judge("n1 term term=3 vote=2; n1 term term=3 vote=null"), "a vote never changes");
}

#[test]
fn only_exact_facts_prove_a_missing_quorum() {
    let boot =
        |node| format!("{node} booted applied=0 last=0; {node} configured index=0 voters=1,2,3");
    let commit = "n1 term term=1 vote=1; n1 appended index=1 term=1; n1 committed index=1";
    let script = format!("{}; {}; {}; {commit}", boot("n1"), boot("n2"), boot("n3"));
    assert_eq!(judge(&script), "follower 1");
    assert_eq!(judge(&format!("n1 exact; n2 exact; {script}")), "follower 1");
    let unreadable = script.replace("n1 committed", "n2 appended index=1; n1 committed");
    let doubt = judge(&format!("n1 exact; n2 exact; n3 exact; {unreadable}"));
    assert!(doubt.starts_with("a fact of n2 cannot be read"), "{doubt}");
    assert_eq!(
        judge(&format!("n1 exact; n2 exact; n3 exact; {script}")),
        "a commit needs a quorum"
    );
}

#[test]
fn entries_differ_only_in_the_parts_that_both_lines_have() {
    let first = "n1 applied index=1 term=2 digest=abc";
    assert_eq!(judge(&format!("{first}; n2 applied index=1; n3 applied index=1 term=2")), "");
    assert_eq!(judge(&format!("{first}; n2 applied index=1 digest=abd")), "one entry at one index");
    let late = "n1 applied index=1; n2 applied index=1 term=2; n3 applied index=1 term=3";
    assert_eq!(judge(late), "one entry at one index");
}

#[test]
fn roles_follow_from_facts() {
    assert_eq!(judge("n1 !elected term=2; n2 !follows leader=1 term=2"), "leader 2, follower 2");
    assert_eq!(judge("n1 !elected term=2; n1 !term term=2; n1 !follows leader=1"), "leader 2");
    assert_eq!(judge("n1 !elected term=2; n1 !term term=3"), "follower 3");
    assert_eq!(
        judge("n1 !elected; n2 !elected; n1 !follows"),
        "elections without a `term`, which give only a role"
    );
    let both = "n1 !candidate term=4; n2 !candidate term=4; n1 !elected; n2 !elected";
    assert_eq!(judge(both), "one leader in a term");
}

#[test]
fn nodes_have_names_of_their_own() {
    let names = "n1 name name=0; n2 name name=1; n3 name name=2";
    assert_eq!(judge(&format!("{names}; n2 term term=1 vote=1; n2 elected term=1")), "leader 1");
    assert_eq!(judge("n1 term term=1 vote=n1:8300; n1 elected term=1"), "leader 1");
    assert_eq!(judge("n1 term term=1 vote=bob"), "a node with the name `bob`, which facts use");
    assert_eq!(
        judge("n1 term term=1 vote=bob; n2 name name=bob"),
        "facts that name `bob` while no node has that name"
    );
    let same = "a fact of n2 cannot be read: n1 has the same name: name name=a";
    assert_eq!(judge("n1 name name=a; n2 name name=a"), same);
}

#[test]
fn a_wrong_field_is_named() {
    let doubt = |why: &str| format!("a fact of n1 cannot be read: {why}");
    assert_eq!(judge("n1 committed idx=1"), doubt("`index` is missing: committed idx=1"));
    assert_eq!(judge("n1 applied index=0"), doubt("indexes begin at 1: applied index=0"));
    let unused = "the field `voted_for`, which the fact `term` does not have";
    assert_eq!(judge("n1 term term=1 voted_for=2"), unused);
    assert_eq!(judge("n1 elected Term=2; n2 elected Term=2"), "one leader in a term");
    let negative = doubt("`term` must be a whole number from 0 on: elected term=-1");
    assert_eq!(judge("n1 elected term=-1"), negative);
    assert_eq!(judge("n1 elected term=0x10; n2 elected term=16.0"), "one leader in a term");
}

#[test]
fn a_fact_of_a_slot_needs_its_fields_and_is_otherwise_the_users_own() {
    let doubt = |why: &str| format!("a fact of n1 cannot be read: {why}");
    let no_op = "n1 accepted slot=1 epoch=1 value=null";
    assert_eq!(
        judge(&format!("{no_op}; n2 accepted slot=1 epoch=1 value=x")),
        "one value in an epoch"
    );
    assert_eq!(judge("n1 accepted order=5; n1 released lock=2; n1 chosen"), "");
    assert_eq!(
        judge(&format!("{no_op}; n1 accepted slot=2 ballot=1")),
        doubt("only some lines have the fields of the fact `accepted`: accepted slot=2 ballot=1")
    );
    assert_eq!(judge("n1 chosen slot=0 value=1"), doubt("slots begin at 1: chosen slot=0 value=1"));
    assert_eq!(judge("n1 quorums voters=1,2,3 commit=1"), "quorums intersect");
    assert_eq!(
        judge("n1 quorums voters=1,2 elect=3"),
        doubt("`elect` must be between 1 and the number of voters: quorums voters=1,2 elect=3")
    );
}
