//! Reads the keys of a target file that select the workload `stream` and its promise.

use super::errors::{KeyErrors, invalid};
use super::{ClientKind, Promise, SystemKeys};
use schism_properties::judge::workload::Delivery;

/// The name of the workload, and that of its counterpart in Jepsen and Maelstrom.
pub(super) const NAMES: [&str; 2] = ["stream", "kafka"];

impl SystemKeys {
    pub(super) fn has_streams(&self) -> bool {
        self.workload.as_deref().is_some_and(|name| NAMES.contains(&name))
    }

    /// Checks that the client fits the presence or absence of streams.
    pub(super) fn verify_stream_client(&self, client: &ClientKind) -> Result<(), KeyErrors> {
        match (client, self.has_streams()) {
            (ClientKind::Etcd(_) | ClientKind::Postgres(_) | ClientKind::Http { .. }, true) => {
                Err(invalid("workload", "this client has no streams; use a client command"))
            }
            (ClientKind::Nats(options), false) if options.is_work_queue => {
                Err(invalid("workload", "the client `nats work-queue` needs `stream`"))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn stream_promise(&self) -> Result<Promise, KeyErrors> {
        match self.promise.as_deref() {
            None | Some("recovers") => Ok(Promise::Recovers),
            Some("at-least-once") => Ok(Promise::Delivers(Delivery::AtLeastOnce)),
            Some("exactly-once") => Ok(Promise::Delivers(Delivery::ExactlyOnce)),
            Some(other) => Err(invalid(
                "promise",
                format!(
                    "expected `at-least-once`, `exactly-once` or `recovers` for a stream, found `{other}`"
                ),
            )),
        }
    }
}
