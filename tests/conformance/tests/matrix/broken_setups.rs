//! Saves a bug of the matrix as a regression, and then breaks the test setup while the bug stays. No command may then
//! say that the target has passed, or that the bug is fixed.

use super::Way;
use super::rows::{Expected, ROWS, Row};
use super::target_file::{Layout, prepare, schism, write_test};
use schism_test_scale::by_scale;
use std::fs;
use std::path::Path;
use std::process::ExitStatus;
use tempfile::TempDir;

const REGRESSION: &str = "proptest-regressions/store.toml/bug.schedule";
const SEARCH: &str = "check store.toml --seed 1 --jobs 1 --time virtual --no-neighbours";

const DENIAL: &str = "warnings.weak-checks = 'deny'\n";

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
    ErrorsBehindTls,
    ErrorsInUnknownProtocol,
    ErrorsInBodies,
    EditedHelper,
}

const BREAKS: [(Break, Way); 15] = [
    (Break::WrongPort, Way::Tests),
    (Break::MissingClient, Way::Tests),
    (Break::IdleDrivers, Way::Tests),
    (Break::OnlyHealthChecks, Way::Tests),
    (Break::ServerErrors, Way::Tests),
    (Break::ServerErrorsAfterHealthCheck, Way::Tests),
    (Break::ClientErrors, Way::Tests),
    (Break::NoFinalCheck, Way::Tests),
    (Break::ErrorsBehindTls, Way::Tests),
    (Break::ErrorsInUnknownProtocol, Way::Tests),
    (Break::ErrorsInBodies, Way::Tests),
    (Break::EditedHelper, Way::Tests),
    (Break::DeadClients, Way::ClientCommand),
    (Break::NoPromise, Way::ClientCommand),
    (Break::NoTime, Way::ClientCommand),
];

const HEALTH_CHECK: &str = r#"node=${SCHISM_NODES%%,*}
bash -c "exec 3<>/dev/tcp/${node%:*}/${node#*:} && printf '*1\r\n\$4\r\nPING\r\n' >&3 && read -t 1 <&3""#;

/// Like [`prepare`], and each test first reads `helper.sh` beside the target file.
fn prepare_with_helper(row: &Row, way: Way) -> TempDir {
    let directory = prepare(row, way, &Layout::of(way));
    fs::write(directory.path().join("helper.sh"), "# The tests share this file.\n").unwrap();
    rewrite_tests(directory.path(), |script| format!(". \"${{0%/*}}/../helper.sh\"\n{script}"));
    directory
}

fn rewrite_tests(root: &Path, rewrite: impl Fn(String) -> String) {
    for test in fs::read_dir(root.join("tests")).unwrap().map(Result::unwrap) {
        let script = fs::read_to_string(test.path()).unwrap().replace("#!/bin/sh\n", "");
        write_test(root, test.file_name().to_str().unwrap(), &rewrite(script));
    }
}

/// Runs the command, and returns its status and the words of its report.
fn run(root: &Path, command: &str) -> (ExitStatus, String) {
    let output = schism(root).args(command.split(' ')).output().unwrap();
    let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!report.contains("Usage:"), "{report}");
    (output.status, Vec::from_iter(report.split_whitespace()).join(" "))
}

impl Break {
    /// Rewrites the target file, and the script of each test.
    fn apply(self, root: &Path) {
        let mut target = fs::read_to_string(root.join("store.toml")).unwrap();
        match self {
            Break::ServerErrors
            | Break::ServerErrorsAfterHealthCheck
            | Break::ErrorsBehindTls
            | Break::ErrorsInUnknownProtocol => {
                target += "env.RESPONSE = '-OOM no memory'\n";
            }
            Break::ClientErrors => target += "env.RESPONSE = '-NOPERM no permission'\n",
            Break::ErrorsInBodies => target += "env.RESPONSE = '+ERROR no such table'\n",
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
        let helper = match self {
            // This is the start of a record with a handshake.
            Break::ErrorsBehindTls => r#"export PREFIX="$(printf '\026\003\001')""#,
            Break::ErrorsInUnknownProtocol => "export PREFIX=store:",
            Break::EditedHelper => "case $0 in *verify) exit 0 ;; esac",
            _ => "",
        };
        if !helper.is_empty() {
            fs::write(root.join("helper.sh"), helper).unwrap();
        }
        rewrite_tests(root, |script| match self {
            Break::WrongPort => format!("export SCHISM_NODES=n1:9,n2:9,n3:9\n{script}"),
            Break::MissingClient => "absent-client || exit 0".to_owned(),
            Break::IdleDrivers if script.contains(" drive ") => "exit 0".to_owned(),
            Break::OnlyHealthChecks => format!("{HEALTH_CHECK}\nexit 0"),
            Break::ServerErrorsAfterHealthCheck => format!("{HEALTH_CHECK}\n{script}"),
            _ => script.trim_end().to_owned(),
        });
    }

    /// Whether only an experiment can tell it from correct tests that just read.
    const fn needs_control(self) -> bool {
        use Break::{
            EditedHelper, ErrorsBehindTls, ErrorsInBodies, ErrorsInUnknownProtocol,
            OnlyHealthChecks,
        };
        matches!(
            self,
            OnlyHealthChecks
                | ErrorsBehindTls
                | ErrorsInUnknownProtocol
                | ErrorsInBodies
                | EditedHelper
        )
    }

    /// The commands that must not pass. A search may pass if its checks only cannot fail, but it must say so.
    fn commands(self) -> Vec<(String, Option<&'static str>)> {
        if self == Break::NoTime {
            return vec![(format!("{SEARCH} --no-save --seconds 1ms"), None)];
        }
        let may_pass =
            self.needs_control() || matches!(self, Break::NoFinalCheck | Break::NoPromise);
        let on = "--target store.toml --time virtual";
        vec![
            (format!("replay {REGRESSION} {on} --no-neighbours"), None),
            (format!("replay {REGRESSION} {on} --no-neighbours --bisect"), None),
            (format!("confirm {REGRESSION} {on} --cases 2 --jobs 1 --seed 1 --no-save"), None),
            (format!("{SEARCH} --cases 2"), may_pass.then_some("guards nothing")),
        ]
    }
}

/// The regression file of a row. `None` if it cannot occur in this way.
fn save_regression(row: &Row, way: Way) -> Option<String> {
    row.expected_in(way).filter(|it| matches!(it, Expected::Failure(_)))?;
    let directory = prepare_with_helper(row, way);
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
        let directory = prepare_with_helper(row, way);
        let (root, file) = (directory.path(), directory.path().join(REGRESSION));
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, regression).unwrap();
        broken.apply(root);
        for (command, excuse) in broken.commands() {
            let (status, report) = run(root, &command);
            let is_wrong = status.success() && excuse.is_none_or(|it| !report.contains(it));
            println!("cell: {}, {broken:?}, {command}: {status}", row.title);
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
fn the_checks_of_each_kind_of_target_notice_a_control_case() {
    for way in [
        Way::BuiltInClient,
        Way::ClientCommand,
        Way::Judge,
        Way::Tests,
        Way::SecondRole,
        Way::Container,
    ] {
        let directory = prepare_with_helper(&ROWS[0], way);
        let target = directory.path().join("store.toml");
        fs::write(&target, DENIAL.to_owned() + &fs::read_to_string(&target).unwrap()).unwrap();
        let (status, report) = run(directory.path(), &format!("{SEARCH} --cases 2"));
        assert!(
            status.success() && report.contains("control the checks noticed"),
            "{way:?}: {report}"
        );
    }
}

#[test]
fn a_control_case_shows_what_no_status_does() {
    for (broken, way) in BREAKS.into_iter().filter(|(broken, _)| broken.needs_control()) {
        let directory = prepare_with_helper(&ROWS[0], way);
        broken.apply(directory.path());
        let target = directory.path().join("store.toml");
        fs::write(&target, DENIAL.to_owned() + &fs::read_to_string(&target).unwrap()).unwrap();
        let (status, report) = run(directory.path(), &format!("{SEARCH} --cases 2"));
        let reason = match broken {
            Break::EditedHelper => "no control case has failed: no check looks at the effect",
            _ => "no control case has failed: no request had an effect",
        };
        assert!(status.code() == Some(3) && report.contains(reason), "{broken:?}: {report}");
    }
}

#[test]
#[ignore = "runs about a thousand commands"]
fn soak_a_broken_setup_fixes_no_bug() {
    let bugs = ROWS.iter().filter(|row| matches!(row.expected, Expected::Failure(_)));
    assert_eq!(bugs.step_by(by_scale(4, 1, 1)).map(count_false_passes).sum::<usize>(), 0);
}
