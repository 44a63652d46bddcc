//! Tests the text format and the files of saved failures.

use super::*;
use schism_reference::membership::Clause;

fn example() -> SavedFailure {
    SavedFailure {
        target: Some("mutant:PM09".to_owned()),
        failure: Some(Failure {
            property: "linearizable".to_owned(),
            clause: "stale read".to_owned(),
        }),
        digest: Some(Digest(0x7f3a_91c4)),
        effective_steps: Some(3),
        explanation: "c1 read nothing at n1.\nIt must be 81.".to_owned(),
        origin: "case 12 of seed 0x2a".to_owned(),
        text: "nodes 3  quiet\n@0ms  heal\n".to_owned(),
    }
}

#[test]
fn a_saved_failure_round_trips_through_text() {
    let saved = example();
    let text = saved.to_text();
    let read = SavedFailure::parse(&text);
    assert_eq!(read, SavedFailure { explanation: String::new(), text: text.clone(), ..saved });
    assert_eq!(text.lines().next(), Some("# c1 read nothing at n1."));
    assert!(
        text.parse::<schism_core::schedule::Schedule<schism_history::spec::kv::Op>>().is_ok(),
        "{text}"
    );
}

#[test]
fn a_smaller_failure_replaces_the_previous_file() {
    let folder = std::env::temp_dir().join(format!("schism-persist-{}", std::process::id()));
    let (one, two) = (failure_path(&folder, "a::b", "one"), failure_path(&folder, "a::b", "two"));
    example().write(&one, None).expect("a temporary folder can be written");
    example().write(&two, Some(&one)).expect("a temporary folder can be written");
    assert_eq!(list_saved(&folder, "a::b"), Ok(vec![two]));
    assert_eq!(list_saved(&folder, "another"), Ok(Vec::new()));
    fs::remove_dir_all(&folder).expect("it was made above");
}

#[test]
fn files_that_another_process_is_writing_are_left_alone() {
    let folder = std::env::temp_dir().join(format!("schism-parallel-{}", std::process::id()));
    let path = failure_path(&folder, "a", "one");
    fs::create_dir_all(folder.join("a")).expect("a temporary folder can be made");
    let others = ["part", "0.part", "1.part"].map(|ending| path.with_extension(ending));
    for other in &others {
        fs::write(other, "half a fail").expect("a temporary folder can be written");
    }
    // The other process has also removed the file that this one replaces.
    let replaced = failure_path(&folder, "a", "two");
    assert_eq!(example().write(&path, Some(&replaced)), Ok(()));
    assert_eq!(read(&path).map(|saved| saved.digest), Ok(example().digest));
    for other in &others {
        assert_eq!(fs::read_to_string(other).ok().as_deref(), Some("half a fail"), "{other:?}");
    }
    fs::remove_dir_all(&folder).expect("it was made above");
}

#[test]
fn a_byte_order_mark_hides_nothing() {
    let text = format!("\u{feff}# target store\n{}", "nodes 3  quiet\n");
    assert_eq!(SavedFailure::parse(&text).target.as_deref(), Some("store"));
}

#[test]
fn a_folder_that_cannot_be_created_is_an_error() {
    let error = example().write(Path::new("/dev/null/x/y.schedule"), None).expect_err("no folder");
    assert!(error.to_string().starts_with("cannot make the folder /dev/null/x: "), "{error}");
}

#[test]
fn an_earlier_name_of_a_clause_means_the_same_clause() {
    let saved = SavedFailure::parse("# fails   membership: who is down stays down\nnodes 3\n");
    let failure = saved.failure.expect("the file says how it fails");
    assert_eq!(failure.clause, Clause::DownStaysDown.name());
    // Membership clauses are the last entries of the table, and all of them exist.
    for (_, now) in &migrate::RENAMED_CLAUSES[7..] {
        assert!(Clause::ALL.iter().any(|clause| clause.name() == *now), "{now}");
    }
}

#[test]
fn lines_may_end_with_a_carriage_return_alone() {
    let text = "# target store\n# time virtual\nnodes 1\n@0ms crash n1\n";
    let saved = SavedFailure::parse(&text.replace('\n', "\r"));
    assert_eq!((saved.target.as_deref(), saved.text.as_str()), (Some("store"), text));
}
