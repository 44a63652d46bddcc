//! Saves a bug of the matrix as a regression, and then breaks the test setup while the bug stays. No command may then
//! say that the target has passed, or that the bug is fixed.

use super::Way;
use super::rows::{Expected, ROWS, Row};
use super::target_file::{Layout, prepare, schism, write_test};
use schism_test_scale::by_scale;
use std::fs;
use std::path::Path;

const REGRESSION: &str = "proptest-regressions/store.toml/bug.schedule";
const SEARCH: &str = "check store.toml --seed 1 --jobs 1 --time virtual --no-neighbours";

/// One way to break a setup.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Break {
    WrongPort,
    MissingClient,
    IdleDrivers,
    OnlyHealthChecks,
    ServerErrors,
    ServerErrorsAfterHealthCheck,
    ClientErrors,
    NoFinalCheck,
    DeadClients,
    NoPromise,
    NoTime,
}

const BREAKS: [(Break, Way); 11] = [
    (Break::WrongPort, Way::Tests),
    (Break::MissingClient, Way::Tests),
    (Break::IdleDrivers, Way::Tests),
    (Break::OnlyHealthChecks, Way::Tests),
    (Break::ServerErrors, Way::Tests),
    (Break::ServerErrorsAfterHealthCheck, Way::Tests),
    (Break::ClientErrors, Way::Tests),
    (Break::NoFinalCheck, Way::Tests),
    (Break::DeadClients, Way::ClientCommand),
    (Break::NoPromise, Way::ClientCommand),
    (Break::NoTime, Way::ClientCommand),
];

const HEALTH_CHECK: &str = r#"node=${SCHISM_NODES%%,*}
bash -c "exec 3<>/dev/tcp/${node%:*}/${node#*:} && printf '*1\r\n\$4\r\nPING\r\n' >&3 && read -t 1 <&3""#;

impl Break {
    /// Rewrites the target file, and the script of each test.
    fn apply(self, root: &Path) {
        let mut target = fs::read_to_string(root.join("store.toml")).unwrap();
        match self {
            Break::ServerErrors | Break::ServerErrorsAfterHealthCheck => {
                target += "env.RESPONSE = '-OOM no memory'\n";
            }
            Break::ClientErrors => target += "env.RESPONSE = '-NOPERM no permission'\n",
            Break::DeadClients => target = target.replace("'client',", "'absent',"),
            Break::NoPromise => {
                let detectors = ["promise", "available", "warnings", "fatal-log"];
                let lines =
                    target.lines().filter(|line| !detectors.iter().any(|it| line.starts_with(it)));
                target = format!("promise = 'recovers'\n{}", Vec::from_iter(lines).join("\n"));
            }
            Break::NoFinalCheck => fs::remove_file(root.join("tests/finally_verify")).unwrap(),
            _ => {}
        }
        fs::write(root.join("store.toml"), target).unwrap();
        for test in fs::read_dir(root.join("tests")).unwrap().map(Result::unwrap) {
            let script = fs::read_to_string(test.path()).unwrap().replace("#!/bin/sh\n", "");
            let script = match self {
                Break::WrongPort => format!("export SCHISM_NODES=n1:9,n2:9,n3:9\n{script}"),
                Break::MissingClient => "absent-client || exit 0".to_owned(),
                Break::IdleDrivers if script.contains(" drive ") => "exit 0".to_owned(),
                Break::OnlyHealthChecks => format!("{HEALTH_CHECK}\nexit 0"),
                Break::ServerErrorsAfterHealthCheck => format!("{HEALTH_CHECK}\n{script}"),
                _ => script,
            };
            write_test(root, test.file_name().to_str().unwrap(), &script);
        }
    }

    /// The commands that must not pass. A search has passed rightly if the user has removed a detector, but it must say so.
    fn commands(self) -> Vec<(String, Option<&'static str>)> {
        if self == Break::NoTime {
            return vec![(format!("{SEARCH} --no-save --seconds 1ms"), None)];
        }
        let removes_detector = matches!(self, Break::NoFinalCheck | Break::NoPromise);
        let on = "--target store.toml --time virtual";
        vec![
            (format!("replay {REGRESSION} {on} --no-neighbours"), None),
            (format!("replay {REGRESSION} {on} --no-neighbours --bisect"), None),
            (format!("confirm {REGRESSION} {on} --cases 2 --jobs 1 --seed 1 --no-save"), None),
            (format!("{SEARCH} --cases 2"), removes_detector.then_some("guards nothing")),
        ]
    }
}

/// The regression file of a row. `None` if it cannot occur in this way.
fn save_regression(row: &Row, way: Way) -> Option<String> {
    row.expected_in(way).filter(|it| matches!(it, Expected::Failure(_)))?;
    let directory = prepare(row, way, &Layout::of(way));
    let shrink =
        "shrink row.schedule --target store.toml --time virtual --cases 1 --out bug.schedule";
    let output = schism(directory.path()).args(shrink.split(' ')).output().unwrap();
    let saved = fs::read_to_string(directory.path().join("bug.schedule"));
    Some(saved.unwrap_or_else(|_| panic!("{}: {output:?}", row.title)))
}

/// Prints each cell that has passed, and returns their number.
fn count_false_passes(row: &Row) -> usize {
    let regressions = [Way::Tests, Way::ClientCommand].map(|way| save_regression(row, way));
    let mut count = 0;
    for (broken, way) in BREAKS {
        let Some(regression) = &regressions[usize::from(way != Way::Tests)] else { continue };
        let directory = prepare(row, way, &Layout::of(way));
        let (root, file) = (directory.path(), directory.path().join(REGRESSION));
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, regression).unwrap();
        broken.apply(root);
        for (command, excuse) in broken.commands() {
            let output = schism(root).args(command.split(' ')).output().unwrap();
            let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(!report.contains("Usage:"), "{report}");
            let words = Vec::from_iter(report.split_whitespace()).join(" ");
            let is_wrong = output.status.success() && excuse.is_none_or(|it| !words.contains(it));
            println!("cell: {}, {broken:?}, {command}: {}", row.title, output.status);
            if is_wrong {
                println!("wrong cell: {}, {broken:?}, {command}\n{report}", row.title);
                count += 1;
            }
        }
    }
    count
}

#[test]
fn a_broken_setup_does_not_fix_a_lost_write() {
    let row = ROWS.iter().find(|row| row.title == "a restart loses writes").unwrap();
    assert_eq!(count_false_passes(row), 0);
}

#[test]
#[ignore = "runs about a thousand commands"]
fn soak_a_broken_setup_fixes_no_bug() {
    let bugs = ROWS.iter().filter(|row| matches!(row.expected, Expected::Failure(_)));
    assert_eq!(bugs.step_by(by_scale(4, 1, 1)).map(count_false_passes).sum::<usize>(), 0);
}
