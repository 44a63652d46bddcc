//! Tests that a user-defined property gets all data that it reads.

use schism::check::CheckVerdict;
use schism::judge::Property;
use schism::observation::Observation;
use schism::verdict::{Failure, Verdict, Violation};
use schism::{Nemesis, check};
use schism_raft::raft_rs::{self, Server};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A property that reads every kind of data that a run can record, and fails if any is missing. No
/// other property of the check needs that data. Counts the runs that passed.
struct ReadsEverything(Arc<AtomicU64>);

impl Property<Server> for ReadsEverything {
    fn name(&self) -> &str {
        "reads everything"
    }

    fn judge(&self, observation: &Observation<'_, Server>) -> Verdict {
        let complete = !observation.views().is_empty()
            && !observation.stable_leaders().is_empty()
            && !observation.fault_timeline().leaderless.is_empty()
            && observation.detailed_facts().iter().any(|record| record.fact.is_detail());
        if complete {
            self.0.fetch_add(1, Ordering::Relaxed);
            return Verdict::Pass;
        }
        Verdict::Fail(Violation {
            failure: Failure { property: self.name().to_owned(), clause: "incomplete".to_owned() },
            headline: "data is missing".to_owned(),
            explanation: String::new(),
            rule: String::new(),
            at: observation.ended.time,
            nodes: Vec::new(),
            operations: Vec::new(),
        })
    }
}

#[test]
fn a_property_gets_all_data_that_it_reads() {
    let judged = Arc::new(AtomicU64::new(0));
    let mut check = check(raft_rs::boot(schism_raft::Config::default()))
        .survives(Nemesis::new().crashes())
        .property(ReadsEverything(judged.clone()))
        .seed(1)
        .cases(50);
    check.settings().save = None;
    let report = check.try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(report.verdict, CheckVerdict::Pass, "{}", report.report);
    assert!(judged.load(Ordering::Relaxed) >= 50);
}
