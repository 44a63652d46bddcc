//! Faults that a schedule can inject, and the claim: the faults that a system says it survives.
//!
//! A [`Fault`] is one fault in a schedule, and a [`Nemesis`] is the claim. A fault that the claim
//! does not name, or that exceeds its limits, has no effect and is noted in the trace. So neither
//! the shrinker nor a person who edits a schedule can turn a real bug into a run in which every
//! node is lost.

#[doc(hidden)]
pub use schism_core::fault::*;
pub use schism_core::fault::{
    Caller, ClockFault, CrashPoint, DamageKind, DiskCall, DiskFault, Disturbance, EffectKind,
    Endpoint, Fault, FaultKind, FileCall, FilePattern, FilePoint, Hazard, HostFault, Interception,
    KeptPages, LINK_RESETS, LinkFault, ManualStep, Nemesis, OLDEST_LEADER, OperatorStep, Overflow,
    REMOVE_MEMBER, RegionFault, ReplyLoss, Target,
};
