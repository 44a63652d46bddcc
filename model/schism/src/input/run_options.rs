//! The options of one run. They change what it costs and what is kept of it, but none of its events.

/// Tells the nodes and the harness of a run what it is for. Only programs on the simulated kernel use this.
#[derive(Clone, Copy, Default, Debug)]
pub struct RunOptions {
    /// Whether programs may skip the events that they have had in an earlier run on this thread. Otherwise they share
    /// only their set-up, so that the run shows whether its schedule repeats.
    pub shares_events: bool,
    /// Whether this is a replay, or the run that a report describes. A debugger must not stop in any other, such as the
    /// trial without steps with which a check begins.
    pub is_shown: bool,
    /// Whether programs report the places in their code that no earlier case has reached.
    pub has_probes: bool,
}
