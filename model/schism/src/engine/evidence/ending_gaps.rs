//! Counts what the quiesce phase of a run could not check, so that a pass can say so.

use schism_history::history::{Operation, Outcome};
use schism_history::id::NodeId;
use schism_history::spec::Spec;
use schism_recording::behaviour::Account;
use schism_recording::trace::{End, Trace};
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_simulator::ending::IDLE_TIME;
use std::collections::BTreeSet;

/// Counts a run in which a node has restarted.
pub(crate) fn count_idle_time(account: &mut Account, has_idled: bool) {
    let text =
        "a crash long after a restart, since no such run stayed idle; see the header word `idle`";
    account.count_detection("late crashes", has_idled, text);
}

/// Names a node that answered no final read, unless it only refused them in favour of a single leader.
fn count_silent_nodes(probes: &[Operation<AnySpec>], account: &mut Account) {
    let reads = || probes.iter().filter(|it| AnySpec::is_read(&it.op));
    let answered = reads().filter(|it| matches!(it.outcome, Outcome::Ok(_)));
    let serving: BTreeSet<NodeId> = answered.filter_map(|it| it.node).collect();
    let suspects = reads().filter(|it| serving.len() > 1 || it.outcome == Outcome::Unknown);
    let silent = suspects.filter_map(|it| it.node).find(|node| !serving.contains(node));
    if let Some(node) = silent {
        let text = format!("whether {node} has recovered: it answered no final read of a run");
        account.count_detection("silent nodes", false, &text);
    }
}

pub(super) fn count_ending_gaps(trace: &Trace<AnyNode>, account: &mut Account) {
    if !matches!(trace.end, End::Settled { .. }) {
        return;
    }
    let all = &trace.history.operations;
    let (steps, probes) =
        all.split_at(all.iter().position(Operation::is_probe).unwrap_or(all.len()));
    let began = probes.first().map(|it| it.invoked.time).or(trace.remarks.ending.quiesced_at);
    if let Some(began) = began.filter(|_| !trace.remarks.processes.life_changes.is_empty()) {
        // A smoke test always idles for half of the time.
        let needed = if all.is_empty() { IDLE_TIME / 2 } else { IDLE_TIME };
        count_idle_time(account, trace.ended.time.since(began) >= needed);
    }
    // The setup of programs finds out how many nodes must serve.
    if trace.remarks.programs.is_none() {
        count_silent_nodes(probes, account);
    }
    let is_write = |it: &&Operation<AnySpec>| !AnySpec::is_read(&it.op);
    let Some(last) = probes.iter().rfind(is_write) else { return };
    let is_left_out = |op: &AnyOp| {
        AnySpec::write_again(op, 0).is_empty()
            && AnySpec::read_back(op).is_some_and(|read| Some(read) != AnySpec::read_back(&last.op))
    };
    let mut writes = steps.iter().filter(is_write);
    if AnySpec::write_again(&last.op, 0).is_empty() && writes.any(|it| is_left_out(&it.op)) {
        let text = "whether each key takes writes after the faults; that needs `Spec::write_again`";
        account.count_detection("dead keys", false, text);
    }
    if let Outcome::Ok(answer) = &last.outcome
        && trace.remarks.programs.is_some()
        && AnySpec::read_back(&last.op).is_none()
        && trace.counts.faults.iter().any(|count| *count > 0)
    {
        let text =
            "whether a write succeeds after faults, since the `probe` got only the answer `false`";
        account.count_detection("declined probes", answer.to_string() != "false", text);
    }
    if trace.remarks.ending.has_uncompared_answers {
        let text = "whether the replicas agree: their final reads differ, which these operations or nodes may allow";
        account.count_detection("different replicas", false, text);
    }
}
