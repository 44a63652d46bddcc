//! Compares the verdicts on histories from other projects with the known ones. The histories are
//! not part of the repository: the variable `HISTORIES` names their folder.

use crate::cli::schism;

#[test]
#[ignore = "needs a folder of histories with a verdicts.tsv, named by HISTORIES"]
fn external_histories_get_their_known_verdicts() {
    let folder = schism::internal::env_var("HISTORIES").expect("HISTORIES should name a folder");
    let table = format!("{folder}/verdicts.tsv");
    let rows = std::fs::read_to_string(&table).expect("the table can be read").lines().count() - 1;
    let (code, out, err) = schism(&["history", "--expect", &table]);
    assert_eq!(out, format!("{rows} as expected, 0 different, 0 unknown, 0 not read\n"));
    assert_eq!((code, err.as_str()), (0, ""));
}
