//! Finds the first difference between two runs that should be equal, by logging all calls of their machines.

use crate::linux::host::instance::encode;
use crate::{Nanoseconds, Output, Step};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;

/// The number of characters of an output that are kept.
const TEXT_LENGTH_MAX: usize = 160;

thread_local! {
    static COMPARISON: RefCell<Option<Comparison>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct Comparison {
    /// The outputs of the first run, each as its hash and in words.
    first: Vec<(u64, String)>,
    /// The number of outputs of the second run so far, once that has begun.
    compared: Option<usize>,
    /// The last size and time of each real file that a program has looked at.
    real_files: BTreeMap<String, [i64; 3]>,
    /// The last of them that was different from the time before.
    changed_file: Option<String>,
    result: Option<String>,
}

/// Whether the machines of this thread must log their calls.
pub(crate) fn is_running() -> bool {
    COMPARISON.with_borrow(Option::is_some)
}

/// Takes the outputs of a machine, and removes those that only the comparison has asked for.
pub(crate) fn add_step(machine: &str, step: &mut Step) {
    COMPARISON.with_borrow_mut(|comparison| {
        let Some(comparison) = comparison else { return };
        step.outputs.iter().for_each(|output| comparison.add(machine, step.now, output));
        step.outputs.retain(|it| !matches!(it, Output::Call { .. }));
    });
}

fn describe(output: &Output) -> String {
    let text = match output {
        Output::Call { text, .. } => format!("called `{text}"),
        Output::Log(line) => format!("printed `{line}"),
        Output::Printed(_, bytes) | Output::ToolPrinted(_, _, bytes) => {
            format!("printed `{}", bytes.escape_ascii())
        }
        Output::Packet(packet) => format!("sent `{packet:?}"),
        Output::File(_) => return "changed a file".to_owned(),
        _ => return "reported something".to_owned(),
    };
    text.chars().take(TEXT_LENGTH_MAX).chain(['`']).collect()
}

fn contrast(one: &str, other: &str) -> String {
    match one == other {
        true => format!("it {one}, with different data"),
        false => format!("in one it {one}, and in the other it {other}"),
    }
}

fn in_seconds(time: Nanoseconds) -> String {
    format!("{:.6} s", time as f64 / crate::linux::SECOND as f64)
}

/// The error for two results of the same event. It says where they first differ.
pub(crate) fn error_of_steps(one: &Step, other: &Step) -> io::Error {
    let is_equal = |(one, other): &(&Output, &Output)| encode(one).ok() == encode(other).ok();
    let same = one.outputs.iter().zip(&other.outputs).take_while(is_equal).count();
    let describe_end = |step: &Step| match step.wake_at {
        _ if step.ending.is_some() => "ended".to_owned(),
        _ if one.now != other.now => format!("ran until {}", in_seconds(step.now)),
        Some(time) => format!("waited until {}", in_seconds(time)),
        None => "waited for an input".to_owned(),
    };
    let [first, second] = [one, other]
        .map(|step| step.outputs.get(same).map_or_else(|| describe_end(step), describe));
    let (time, difference) = (in_seconds(one.now.min(other.now)), contrast(&first, &second));
    io::Error::new(io::ErrorKind::InvalidData, format!("first after {time}: {difference}"))
}

impl Comparison {
    fn add(&mut self, machine: &str, now: Nanoseconds, output: &Output) {
        if self.result.is_some() {
            return;
        }
        if let Output::RealFile(path, stamp) = output {
            if self.real_files.insert(path.clone(), *stamp).is_some_and(|old| old != *stamp) {
                self.changed_file = Some(path.clone());
            }
            return;
        }
        let mut hasher = DefaultHasher::new();
        encode(output).ok().hash(&mut hasher);
        let Some(compared) = &mut self.compared else {
            return self.first.push((hasher.finish(), describe(output)));
        };
        let expected = self.first.get(*compared);
        *compared += 1;
        if expected.is_some_and(|(hash, _)| *hash == hasher.finish()) {
            return;
        }
        let (one, other) = (expected.map_or("did nothing", |(_, text)| text), describe(output));
        let difference = contrast(one, &other);
        let cause = match &self.changed_file {
            Some(path) => format!("the real file `{path}` keeps changing"),
            None => "an instruction that is not simulated, such as `cpuid` with the number of the core, \
                     or `rdrand` in generated code".to_owned(),
        };
        let time = in_seconds(now);
        self.result = Some(format!(
            "first at {machine} after {time}: {difference}. The likely cause: {cause}"
        ));
    }
}

/// Calls `run` twice, and describes the first difference between the machines that it starts on this thread.
pub fn find_difference(run: &dyn Fn()) -> Option<String> {
    COMPARISON.set(Some(Comparison::default()));
    run();
    COMPARISON.with_borrow_mut(|it| it.iter_mut().for_each(|it| it.compared = Some(0)));
    run();
    COMPARISON.take()?.result
}

#[cfg(test)]
mod tests {
    use super::{Output, Step, error_of_steps};

    #[test]
    fn two_results_of_an_event_are_described_from_their_first_difference() {
        let step = |lines: &[&str]| Step {
            now: 1_500_000,
            outputs: lines.iter().map(|line| Output::Log((*line).to_owned())).collect(),
            ..Step::default()
        };
        assert_eq!(
            error_of_steps(&step(&["same", "core 1"]), &step(&["same"])).to_string(),
            "first after 0.001500 s: in one it printed `core 1`, and in the other it waited for an input"
        );
    }
}
