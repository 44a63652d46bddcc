//! Reads the names of the failed tests from the output of a test suite, so that each is a failure of its own.

use regex::Regex;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// The lines with which test runners report a failure, without indentation. The group is the name.
const FORMATS: [&str; 16] = [
    // pytest. The parameters of a test are left out, since they can be random.
    r"^FAILED ([\w./:-]+)(?:$|\[| - )",
    r"^ERROR (\S+\.py(?:::\w+)*)(?:$|\[| - )",
    r"^(\S+\.py(?:::\w+)+)(?:\[.*\])? (?:FAILED|ERROR)\b",
    // unittest
    r"^(?:FAIL|ERROR): (\w+ \(\w+\.[\w.]+\))",
    // go test
    r"^--- FAIL: (\S+)",
    // cargo test and nextest
    r"^test (\S+)(?: - should panic)? \.\.\. FAILED",
    r"^FAIL \[ *[0-9.]+s\] (?:\([ 0-9/]+\) )?(.+)",
    // JUnit 4, the console of JUnit 5, Maven and Gradle
    r"^[0-9]+\) (\S+\([\w.$]+\))$",
    r"^JUnit (?:Jupiter|Vintage):(\S.*)",
    r"^(?:\[ERROR\] )?(\S+) +(?:-- )?Time elapsed.*<<< (?:FAILURE|ERROR)!",
    r"^(\S.* > .+) FAILED$",
    // TAP, also that of Node and Bats
    r"^not ok(?: [0-9]+)?(?: -)? ([^#]+)",
    // Jest, Vitest and Node
    r"^(?:● (.+)|FAIL +(\S+ > .+))",
    r"^✖ (.+) \([0-9.]+ms\)$",
    // RSpec and GoogleTest
    r"^rspec \S+ # (.+)",
    r"^\[  FAILED  \] ([\w/]+\.\w+)",
];

/// Lines that have one of these formats, but report no failure.
const EXCEPTIONS: &str = r"# *(?i:todo|skip)|^● (?:Console|\w+ Warning:?)$";

/// The sorted names, since runners with several threads print them in any order.
pub(super) fn failed_tests(output: &str) -> Vec<String> {
    static PATTERNS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
        [&*FORMATS.join("|"), EXCEPTIONS].map(|text| Regex::new(text).expect("it is valid"))
    });
    let [formats, exceptions] = &*PATTERNS;
    let lines = output.lines().map(str::trim).filter(|line| !exceptions.is_match(line));
    let name = |line| Some(formats.captures(line)?.iter().flatten().nth(1)?.as_str().trim());
    let mut names: BTreeSet<&str> = lines.filter_map(name).collect();
    // With `--nocapture` or `--quiet`, only the last list of `cargo test` is reliable.
    if let Some((_, list)) = output.rsplit_once("\nfailures:\n").filter(|_| names.is_empty()) {
        names.extend(list.lines().map_while(|line| line.strip_prefix("    ")));
    }
    // In Go, a test fails along with each of its subtests.
    let parents: BTreeSet<&str> =
        names.iter().filter_map(|name| Some(name.rsplit_once('/')?.0)).collect();
    names.difference(&parents).map(|name| (*name).to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::failed_tests;

    #[test]
    fn each_runner_names_only_its_failed_tests() {
        for (output, expected) in [
            (
                "a.py::test_b PASSED\nFAILED t/a.py::Bank::test_a[7-x] - assert 1",
                "t/a.py::Bank::test_a",
            ),
            (
                "a.py::test_a FAILED [ 50%]\nFAILED a.py::test_a\nERROR b.py::test_b - OSError",
                "a.py::test_a, b.py::test_b",
            ),
            ("FAIL: test_a (bank.Bank.test_a)\nFAILED (failures=1)", "test_a (bank.Bank.test_a)"),
            (
                "--- FAIL: TestA (0.01s)\n    --- FAIL: TestA/put (0.00s)\nFAIL bank 0.1s",
                "TestA/put",
            ),
            ("test b ... FAILED\ntest m::a ... FAILED\ntest result: FAILED. 0 passed", "b, m::a"),
            ("test a ... boom\nFAILED\nfailures:\nfailures:\n    a\ntest result: FAILED.", "a"),
            ("     FAIL [   0.004s] (1/2) bank tests::a", "bank tests::a"),
            ("There was 1 failure:\n1) pays(org.BankTest)\nFAILURES!!!", "pays(org.BankTest)"),
            ("Failures (1):\n  JUnit Jupiter:BankTest:pays()", "BankTest:pays()"),
            ("[ERROR] org.BankTest.pays -- Time elapsed: 0.1 s <<< FAILURE!", "org.BankTest.pays"),
            ("BankTest > pays() FAILED\n> Task :test FAILED", "BankTest > pays()"),
            ("ok 1 - a\nnot ok 2 - b c # time=3ms\nnot ok 3 - d # TODO later", "b c"),
            ("FAIL ./a.test.js\n  ● Console\n  ● bank › pays", "bank › pays"),
            (" FAIL  a.test.ts > bank > pays", "a.test.ts > bank > pays"),
            ("✖ pays (1.25ms)\n✖ failing tests:", "pays"),
            ("rspec ./spec/a_spec.rb:4 # Bank pays", "Bank pays"),
            ("[  FAILED  ] Bank.Pays (0 ms)\n[  FAILED  ] 1 test, listed below:", "Bank.Pays"),
            ("ERROR: timeout (retrying)\nFAILED to connect\nERROR db - gone", ""),
        ] {
            assert_eq!(failed_tests(output).join(", "), expected, "{output}");
        }
    }
}
