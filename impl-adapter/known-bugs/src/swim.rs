//! A membership group on the crate `foca`, in two releases. A member accepts a write only if it sees
//! all other members.
//!
//! Both use the same source: `swim/member.rs` is compiled twice, each time with another crate under
//! the name `foca`.

use schism::check::Check;
use schism::{Nemesis, Node};
use schism_core::schedule::Timing;
use std::time::Duration;

pub mod v0_11;
pub mod v0_12;

/// Time between two probes. All times are a tenth of those in `Config::simple`, so that a short run
/// has the effect of a longer one.
pub const PROBE_PERIOD: Duration = Duration::from_millis(150);
/// Timeout for the answer to a probe.
pub const PROBE_RTT: Duration = Duration::from_millis(50);
/// How long a suspect has time to refute the suspicion.
pub const SUSPECT_TO_DOWN: Duration = Duration::from_millis(300);
/// How often a member announces itself to others that it misses.
pub const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(500);

/// Limit for the messages that a member sends in one second: twice the maximum that was ever seen
/// with three members without the bug.
pub const MAX_SENT_PER_SECOND: usize = 80;

/// The view of a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Status {
    /// Number of other members that it knows.
    pub member_count: usize,
    /// Number of messages that it sent within the last second.
    pub sent: usize,
}

/// The requirement that a check focuses on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Requirement {
    /// No member floods the network.
    Load,
    /// All members find each other again after a partition.
    Convergence,
}

/// A check that a partition neither floods the network nor separates the members for good.
pub fn group_check<N: Node<View = Status>>(requirement: Requirement, check: Check<N>) -> Check<N> {
    // Long enough for both sides to notice a partition that is the last step.
    let timing = Timing { linger: Duration::from_secs(2), ..Timing::DEFAULT };
    let check = check.survives(Nemesis::new().partitions()).timing(timing);
    match requirement {
        Requirement::Convergence => check,
        Requirement::Load => {
            let name =
                format!("no member sends more than {MAX_SENT_PER_SECOND} messages in a second");
            check.always(&name, |member| member.sent <= MAX_SENT_PER_SECOND)
        }
    }
}
