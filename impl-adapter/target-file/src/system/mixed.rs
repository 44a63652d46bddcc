//! The key `mixed`, which adds counters to put and get, and plain commands to transactions.

use super::errors::{KeyErrors, invalid};
use super::{ClientKind, KEY_VALUE_WORKLOADS, Promise, Source, Topology};
use schism::spec::workload::Workload;

impl Topology {
    /// Checks that the client can mix the workload, if the file asks for that.
    pub(super) fn verify_mixed(&self) -> Result<(), KeyErrors> {
        let keys = &self.source.keys;
        let is_key_value = keys.operations.is_none()
            && keys.workload.as_deref().is_none_or(|name| KEY_VALUE_WORKLOADS.contains(&name));
        let has_transactions = self.load.workload.is_some_and(Workload::has_transactions);
        let reason = match self.clients.kind {
            _ if !keys.mixed => return Ok(()),
            _ if !is_key_value && !has_transactions => {
                "only put-get, put-get-delete and transactions can be mixed"
            }
            ClientKind::Redis(_) | ClientKind::Postgres(_) => return Ok(()),
            _ if has_transactions => {
                "only `redis` and `postgres` send plain commands among transactions"
            }
            ClientKind::Etcd(_) | ClientKind::Command(_) => return Ok(()),
            _ => "counters need the client `redis`, `postgres` or `etcd`, or a client command",
        };
        Err(invalid("mixed", reason))
    }

    /// Whether counters join put and get. The other promises can check only registers, or check nothing.
    pub fn mixes_counters(&self) -> bool {
        let is_checked = match self.claims.promise {
            Promise::Linearizable | Promise::KeepsWrites | Promise::DurableAfterFlush => true,
            Promise::Recovers => self.claims.judge.is_some(),
            _ => false,
        };
        self.source.keys.mixed && is_checked
    }

    /// Whether clients send a transaction with one access as a plain command.
    pub fn mixes_plain_commands(&self) -> bool {
        self.source.keys.mixed
    }
}

impl Source {
    /// Lets clients send only transactions, as old saved failures need it.
    pub fn remove_plain_commands(&mut self) {
        self.keys.mixed = false;
    }
}
