//! Carries the message of a panic of the kernel, such as a broken invariant, to the test, which reports a bug in Schism.
//! The message goes through a file, because the pipe may be in the middle of a reply.

use schism_base::invariant;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io, panic};

/// The cause of an [`io::Error`] of a machine whose kernel has panicked.
#[derive(Debug)]
struct KernelPanic(String);

impl fmt::Display for KernelPanic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for KernelPanic {}

fn message_path(folder: &Path) -> PathBuf {
    folder.with_extension("panic")
}

/// Lets each panic of this kernel leave its message beside the machine's folder, before it ends the machine.
pub(crate) fn save_messages(folder: &Path) {
    let (path, end_machine) = (message_path(folder), panic::take_hook());
    panic::set_hook(Box::new(move |info| {
        let message = invariant::message_of(info.payload());
        let text = message.map_or_else(
            || invariant::label(&format_args!("the simulated kernel {info}")),
            str::to_owned,
        );
        // Without the file, the test still reports that the kernel has crashed.
        let _ = fs::write(&path, text.replace('\n', " "));
        end_machine(info);
    }));
}

/// Replaces an error of the pipes of the machine with this folder, if its kernel has panicked.
pub(crate) fn explain(error: io::Error, folder: &Path) -> io::Error {
    let path = message_path(folder);
    let Ok(message) = fs::read_to_string(&path) else { return error };
    // Otherwise the file goes with the folder of all machines.
    let _ = fs::remove_file(path);
    io::Error::other(KernelPanic(message))
}

/// Reports a bug in Schism if a panic of the kernel has caused this error.
pub(crate) fn report(error: &io::Error) {
    if let Some(message) = error.get_ref().and_then(|cause| cause.downcast_ref::<KernelPanic>()) {
        panic!("{message}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packet::{Header, SegmentKind};
    use crate::{Boot, BootNetwork, Clocks, Command, Input, Machine, Output, Packet};
    use schism_linux_types::{FOLDER, address_of};

    #[test]
    fn a_broken_invariant_of_the_kernel_reaches_the_test() {
        let script = format!("exec 3<>/dev/tcp/{}/80", address_of(2));
        let arguments = ["/bin/bash", "-c", &script].map(Into::into).to_vec();
        let command = Command { arguments, directory: FOLDER.into() };
        let boot = Boot {
            node: 1,
            network: BootNetwork { names: vec![("n2".to_owned(), 2)], ..BootNetwork::default() },
            ..Boot::default()
        };
        let mut machine = Machine::start_command(&boot, &command).expect("it starts");
        let mut clocks = Clocks { now: 0, jumped: 0 };
        let syn = loop {
            let step = machine.step(clocks, &[]);
            let mut packets = step.outputs.into_iter().filter_map(|output| match output {
                Output::Packet(packet) => Some(packet),
                _ => None,
            });
            match packets.next() {
                Some(packet) => break packet,
                None => clocks.now = step.wake_at.expect("it goes on until it connects"),
            }
        };
        // No kernel acknowledges data that was never sent.
        let header = syn.header.expect("it is a segment");
        let (kind, receiver) = (SegmentKind::SynAck, header.sender);
        let header = Header { kind, sender: 1, receiver, received: 99, ..header };
        let input = Input::Packet(Packet::new(syn.to, syn.from, Some(header), Vec::new()));
        let result =
            panic::catch_unwind(panic::AssertUnwindSafe(|| drop(machine.step(clocks, &[input]))));
        let payload = result.expect_err("the kernel notices it");
        let message = invariant::message_of(&*payload).expect("it is a bug in Schism");
        assert!(message.contains("acknowledges data that was never written"), "{message}");
    }
}
