//! Every runner runs the steps of a schedule in the same order, and skips the same steps.

use super::{FIRST_TERM, on_hosted_nodes, on_maelstrom, on_processes_with, relays, run};
use crate::processes::Process;
use schism::{Node, Seed, Trace};
use std::collections::BTreeSet;

/// Schedules whose steps do not run in written order, each with the steps that run. Times are in units.
const EXAMPLES: [(&str, &[usize]); 3] = [
    ("@<5> restart n1; @<1> crash n1", &[2, 1]),
    ("@<1> crash n1; @down n1 isolate n2", &[1]),
    ("@down n3 isolate n1; @+<1> crash n2; @<2> crash n1", &[3]),
];

/// Adds the header, and replaces each `<N>` with N times `unit` milliseconds.
fn in_units(steps: &str, unit: u64) -> String {
    let mut text = format!(
        "nodes 3 quiet client-timeout {}ms linger 0ms settle {unit}ms survives crashes partitions\n{steps}",
        3 * unit
    );
    for count in 1..=STEPS as u64 {
        text = text.replace(&format!("<{count}>"), &format!("{}ms", count * unit));
    }
    text
}

const STEPS: usize = 8;

/// Only n3 crashes, and it gets no requests: a request to a crashed node ends sooner in real execution.
fn generate(seed: u64, has_roles: bool) -> String {
    let draws = &mut Seed(seed).draws();
    let (mut lines, mut requests) = (Vec::new(), Vec::new());
    for step in 1..=STEPS as u64 {
        let (delay, node) = (draws.between(1, 2), draws.between(1, 2));
        let when = match (draws.below(10), requests.last()) {
            (0, _) if step > 1 => format!("elected +<{delay}>"),
            (1, _) if step > 1 => format!("elected n{node} +<{delay}>"),
            (2, _) if step > 1 => format!("down n3 +<{delay}>"),
            (3, Some(request)) => format!("acked {request} +<{delay}>"),
            (4, Some(request)) => format!("answered {request} +<{delay}>"),
            (5 | 6, _) => format!("+<{delay}>"),
            _ => format!("<{}>", draws.between(1, STEPS as u64)),
        };
        let action = match draws.below(5) {
            0 | 1 => {
                requests.push(step);
                let key = if has_roles { FIRST_TERM + step } else { step };
                format!("c{step} -> n{node} put k{key} 1")
            }
            2 => "crash n3".to_owned(),
            3 => "restart n3".to_owned(),
            _ => "heal".to_owned(),
        };
        lines.push(format!("@{when} {action}"));
    }
    lines.join("\n")
}

/// The numbers of the steps that ran, in the order in which they ran.
fn order<N: Node>(trace: &Trace<N>) -> Vec<usize> {
    let ran =
        (1..).zip(&trace.steps).filter_map(|(number, step)| Some((step.ran_at?.order, number)));
    ran.collect::<BTreeSet<_>>().into_iter().map(|(_, number)| number).collect()
}

/// Generated schedules in which no two steps run in the same unit of time, since latency would decide their order.
fn schedules(has_roles: bool) -> impl Iterator<Item = String> {
    (0..).map(move |seed| generate(seed, has_roles)).filter(|steps| {
        let trace = run(&relays(), &in_units(steps, 1_000));
        let seconds = trace.steps.iter().filter_map(|step| Some(step.ran_at?.time.0 / 1_000_000));
        let count = seconds.clone().count();
        count >= STEPS / 2 && seconds.collect::<BTreeSet<_>>().len() == count
    })
}

/// Whether no node is elected in a term below one that it has reached. Log patterns take such a line for a late one.
fn has_rising_terms(steps: &str) -> bool {
    let (lines, ran) =
        (Vec::from_iter(steps.lines()), order(&run(&relays(), &in_units(steps, 1_000))));
    ["-> n1", "-> n2"]
        .iter()
        .all(|to| ran.iter().filter(|number| lines[*number - 1].contains(to)).is_sorted())
}

fn on_processes(text: &str) -> Trace<Process> {
    on_processes_with("{id}", r"facts.elected = 'leads in term (?<term>\d+)'", text)
}

/// On a busy machine an event can be late, so a difference must persist with longer units.
fn assert_same_order<N: Node>(steps: &str, units: &[u64], runner: impl Fn(&str) -> Trace<N>) {
    let expected = order(&run(&relays(), &in_units(steps, 1_000)));
    let mut found = Vec::new();
    for unit in units {
        found = order(&runner(&in_units(steps, *unit)));
        if found == expected {
            break;
        }
    }
    assert_eq!(found, expected, "{steps}");
}

#[test]
fn hosted_nodes_run_steps_in_the_order_of_the_simulator() {
    for (steps, expected) in EXAMPLES {
        assert_eq!(order(&run(&relays(), &in_units(steps, 100))), expected, "{steps}");
        assert_same_order(steps, &[100], on_hosted_nodes);
    }
    let mut forms = BTreeSet::new();
    for steps in schedules(true).take(60) {
        assert_same_order(&steps, &[100], on_hosted_nodes);
        for number in order(&run(&relays(), &in_units(&steps, 100))) {
            let line = steps.lines().nth(number - 1).expect("each step has a line");
            let start = line.split('<').next().expect("each step has a time");
            forms.insert(start.replace(|it: char| it.is_ascii_digit() || it == ' ', ""));
        }
    }
    let all = ["@", "@+", "@acked+", "@answered+", "@downn+", "@elected+", "@electedn+"];
    assert_eq!(Vec::from_iter(forms), all, "the forms of the steps that ran");
}

#[test]
#[ignore = "needs real time and python3"]
fn programs_run_steps_in_the_order_of_the_simulator() {
    let units = [150, 600, 3_000];
    for steps in
        EXAMPLES.map(|(steps, _)| steps.to_owned()).into_iter().chain(schedules(true).take(2))
    {
        assert_same_order(&steps, &units, on_processes);
    }
    for steps in schedules(false).take(2) {
        assert_same_order(&steps, &units, on_maelstrom);
    }
}

#[test]
#[ignore = "needs real time, python3 and minutes"]
fn soak_programs_run_steps_in_the_order_of_the_simulator() {
    let units = [150, 600, 3_000];
    let rising = schedules(true).filter(|steps| has_rising_terms(steps));
    rising.take(30).for_each(|steps| assert_same_order(&steps, &units, on_processes));
    schedules(false).take(30).for_each(|steps| assert_same_order(&steps, &units, on_maelstrom));
}
