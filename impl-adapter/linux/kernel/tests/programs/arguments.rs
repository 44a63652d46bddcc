//! Runs the parts of `arguments.c`, and compares them with Linux.

use super::{assert_as_in_linux, compile};

#[test]
fn invalid_arguments_limits_settings_splice_and_openat2_behave_as_in_linux() {
    let (_folder, program) = compile("arguments.c", "-pie");
    for part in ["invalid", "limits", "settings", "refusals", "splicing", "lookups"] {
        for run in assert_as_in_linux(&program, part) {
            assert_eq!(run.hidden, [""; 0], "{part}");
        }
    }
}
