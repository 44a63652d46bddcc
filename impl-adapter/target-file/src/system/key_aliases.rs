//! The names that Jepsen, Compose and the literature use for keys of target files.

/// The key for which a canonical name is an alias, or else the name itself.
pub(super) fn main_key_name(name: &str) -> &str {
    match name {
        "faults" | "fault-model" | "nemesis" => "survives",
        "consistency" | "consistency-model" => "promise",
        "checker" => "judge",
        "command" => "start",
        "node-count" | "replicas" => "nodes",
        "environment" => "env",
        "healthcheck" | "health-check" => "health",
        "readiness" => "ready",
        "working-dir" => "workdir",
        name => name,
    }
}
