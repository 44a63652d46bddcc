//! Gives `schism-linux-trap` kernels that misuse it. Each must get an error, or end only its own machine.

use schism_linux_trap::{Checkpoint, Context, Memory, ProcessGroup, Runner, Template};
use std::fs::File;
use std::hint::black_box;
use std::io::{self, Write};

/// Starts a machine with this kernel, and returns all that it sends.
fn run(kernel: fn(Runner)) -> (String, ProcessGroup) {
    let folder = tempfile::tempdir().unwrap();
    let mut template = Template::spawn(kernel, folder.path()).unwrap();
    let (hosts, from_kernel, _to_kernel) = template.fork().unwrap();
    // The template keeps the ends of the pipes that the test has opened.
    drop(template);
    (io::read_to_string(from_kernel).unwrap(), hosts)
}

fn send(runner: Runner, text: &str) {
    runner.pipes().1.write_all(text.as_bytes()).unwrap();
}

/// Compiles only if the type lacks the trait: otherwise two impls apply.
macro_rules! assert_lacks {
    ($bound:ident: $($kind:ty),+) => {
        const _: fn() = || {
            trait Ambiguous<Choice> {
                fn choose() {}
            }
            impl<T> Ambiguous<()> for T {}
            impl<T: $bound> Ambiguous<u8> for T {}
            $(<$kind as Ambiguous<_>>::choose();)+
        };
    };
}
assert_lacks!(Send: Runner, Memory, Context, Checkpoint);
assert_lacks!(Sync: Runner, Memory, Context, Checkpoint);

#[test]
fn a_kernel_cannot_start_a_thread() {
    let (sent, _) = run(|runner| {
        runner.serve_forks(|_| {});
        let result = std::thread::Builder::new().spawn(|| {});
        send(runner, &format!("{:?}", result.map(drop).map_err(|error| error.kind())));
    });
    assert_eq!(sent, "Err(PermissionDenied)");
}

#[test]
fn only_a_descriptor_that_still_has_its_saved_file_is_replaced() {
    let (sent, _) = run(|runner| {
        runner.serve_forks(|_| {});
        let file = File::open("/dev/null").unwrap();
        let checkpoint = Checkpoint::save(runner, None).unwrap();
        let replace = || {
            let result = checkpoint.replace_files(&mut |old| old.try_clone().map(Some));
            send(runner, &format!("{:?} ", result.map_err(|error| error.raw_os_error())));
        };
        replace();
        drop(file);
        replace();
        let _other_owners: Vec<File> = (0..8).map(|_| File::open("/dev/zero").unwrap()).collect();
        replace();
    });
    assert_eq!(sent, "Ok(()) Err(Some(9)) Err(Some(9)) ");
}

#[test]
fn a_kernel_that_overflows_its_stack_ends() {
    let (sent, _) = run(|runner| {
        #[inline(never)]
        fn use_more_than_the_stack() {
            black_box(&mut [0_u8; (1 << 20) + (8 << 10)]);
        }
        runner.serve_forks(|_| {});
        // The stack is shared from now on.
        Checkpoint::save(runner, None).unwrap();
        send(runner, "before");
        use_more_than_the_stack();
        send(runner, " and after");
    });
    assert_eq!(sent, "before");
}

#[test]
fn a_machine_waits_for_no_other_child_of_the_test() {
    let (_, hosts) = run(|runner| runner.serve_forks(|_| {}));
    let mut child = std::process::Command::new("true").spawn().unwrap();
    hosts.reap(child.id().try_into().unwrap());
    assert!(child.wait().unwrap().success());
}
