//! Runs the parts of `arguments.c`, and compares them with Linux.

use super::{assert_as_in_linux, compile, finish};
use schism_linux_kernel::{Boot, Command, Machine};
use schism_linux_types::FOLDER;

#[test]
fn invalid_arguments_limits_settings_splice_and_openat2_behave_as_in_linux() {
    let (_folder, program) = compile("arguments.c", "-pie");
    for part in ["invalid", "limits", "settings", "refusals", "splicing", "lookups"] {
        for run in assert_as_in_linux(&program, part) {
            assert_eq!(run.hidden, [""; 0], "{part}");
        }
    }
}

#[test]
fn the_first_version_has_no_openat2() {
    let (_folder, program) = compile("arguments.c", "-pie");
    let boot = Boot { node: 1, version: Some(1), ..Boot::default() };
    let arguments = vec![program.into(), "lookups".into()];
    let command = Command { arguments, directory: FOLDER.into() };
    let run = finish(Machine::start_command(&boot, &command).unwrap());
    assert_eq!(run.hidden[0], "`openat2`");
    assert!(run.lines.iter().all(|line| line.ends_with("Function not implemented")), "{run:?}");
}
