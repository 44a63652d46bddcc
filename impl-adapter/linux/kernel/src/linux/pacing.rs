//! Decides how much time a thread takes, and when a thread that does not wait loses its turn.

pub(super) mod busy_loops;
pub(super) mod endless_loops;
pub(super) mod loops;
pub(super) mod pace;
pub(super) mod stalls;
pub(super) mod stepper;
pub(super) mod timed_loops;
pub(super) mod wake_ups;
