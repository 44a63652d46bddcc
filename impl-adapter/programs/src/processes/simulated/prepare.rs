//! Runs `prepare` once for all nodes and runs, on a machine of its own.

use crate::output::keep_line;
use crate::processes::assertions::Assertions;
use crate::processes::command_result::{command_result, too_long};
use schism::Time;
use schism_files_core::{Disk, Operation};
use schism_linux_kernel::{Boot, Clocks, Command, Ending, FileEffect, Machine, Output};
use schism_linux_types::FOLDER;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The encoded operations that create the files which the command leaves.
pub(super) fn run_once(
    boot: Boot,
    words: &[String],
    time_max: Duration,
) -> Result<Vec<u8>, String> {
    let command =
        Command { arguments: words.iter().map(Into::into).collect(), directory: FOLDER.into() };
    let mut machine = Machine::start_command(&Boot { node: 1, ..boot }, &command)?;
    let limit = time_max.as_nanos() as u64;
    let mut operations = Vec::new();
    let mut log = String::new();
    let mut assertions = Assertions::default();
    let mut now = 0;
    loop {
        let step = machine.run_until(Clocks { now, jumped: 0 }, &[], limit);
        for output in step.outputs {
            assertions.observe(&output, None, |_| "`prepare`".to_owned());
            match output {
                Output::File(FileEffect::Operations(bytes)) => {
                    let mut rest = &bytes[..];
                    operations.extend(std::iter::from_fn(|| Operation::decode(&mut rest)));
                }
                Output::Log(line) => keep_line(&mut log, &line, false),
                Output::Unsupported(reason) | Output::Spins(reason) => {
                    return Err(format!("`prepare` {reason}"));
                }
                _ => {}
            }
        }
        if let Some(ending) = step.ending {
            assertions.end_all(false);
            let failure = assertions.violation(Time::ZERO).map(|found| found.explanation);
            failure.or(assertions.finish().1).map_or(Ok(()), Err)?;
            let result = command_result(words, ending == Ending::Status(0), &[], log.as_bytes());
            return result.map(|_| encode_needed(&operations)).map_err(|error| error.to_string());
        }
        now = step
            .wake_at
            .filter(|at| *at <= limit)
            .ok_or_else(|| too_long(words, time_max).to_string())?;
    }
}

/// Keeps the changes of names, and the last content of the files that remain. Each run and each restart
/// repeats the result, and a database overwrites its first pages many times.
fn encode_needed(operations: &[Operation]) -> Vec<u8> {
    let mut disk = Disk::default();
    let mut needed = Vec::new();
    let mut modified = BTreeMap::new();
    let mut time = None;
    for operation in operations {
        disk.apply(operation);
        // A time belongs to the change after it.
        let own_time = std::mem::replace(&mut time, operation.marked_time());
        match operation {
            _ if time.is_some() => {}
            Operation::Write { file, .. } | Operation::SetLength { file, .. } => {
                modified.extend(own_time.map(|time| (*file, time)));
            }
            Operation::SyncFile { .. } | Operation::SyncDirectory { .. } | Operation::SyncAll => {}
            _ => needed
                .extend(own_time.map(Operation::time_mark).into_iter().chain([operation.clone()])),
        }
    }
    let files: BTreeSet<u64> = disk.current().paths().into_values().collect();
    for (file, time) in modified.into_iter().filter(|(file, _)| files.contains(file)) {
        let Some(content) = disk.current().content(file) else { continue };
        needed.push(Operation::time_mark(time));
        needed.push(Operation::SetLength { file, length: content.length() });
        let runs = content.runs().into_iter();
        needed.extend(runs.map(|(offset, bytes)| Operation::Write { file, offset, bytes }));
    }
    needed.iter().map(Operation::encode).collect::<Vec<_>>().concat()
}
