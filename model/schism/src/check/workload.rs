//! Adds the properties of the workloads in [`spec::workload`](crate::spec::workload) to a check.

use super::Check;
use schism_core::node::Node;
use schism_history::spec::Spec;
use schism_history::spec::stream;
use schism_history::spec::workload::{Op, Ret, Workload};
use schism_properties::judge::workload::{Delivery, Isolation, KeepsInvariants, Level, Order};
use std::sync::Arc;

impl<N: Node<Spec: Spec<Op = stream::Op, Ret = stream::Answer>>> Check<N> {
    /// Requires that a message broker keeps a delivery guarantee; see [`spec::stream`](crate::spec::stream).
    pub fn delivers(mut self, delivery: Delivery) -> Check<N> {
        self.subject.add_for_clients(Arc::new(delivery));
        self
    }
}

impl<N: Node<Spec: Spec<Op = Op, Ret = Ret>>> Check<N> {
    /// Requires that transactions satisfy an isolation level. A failure is shrunk to fewer
    /// transactions, and to fewer operations inside them.
    ///
    /// Most levels allow a store to lose commits; add [`Check::keeps_writes`] to forbid that.
    pub fn isolation(self, level: Level) -> Check<N> {
        self.ordered_isolation(level, Order::Any)
    }

    /// Like [`Check::isolation`], and transactions also keep the order of sessions or of real time.
    /// The property has Elle's name, such as `strong-session-snapshot-isolation`.
    pub fn ordered_isolation(mut self, level: Level, order: Order) -> Check<N> {
        self.subject.add_for_clients(Arc::new(Isolation::new(level, order)));
        self
    }

    /// Requires the invariants of a workload, such as the constant total of a bank.
    pub fn invariants(mut self, workload: Workload) -> Check<N> {
        self.subject.add_for_clients(Arc::new(KeepsInvariants::new(workload)));
        self
    }

    /// Like [`Check::invariants`], but reads of a set or a counter may be stale until the quiesce
    /// phase.
    pub fn eventual_invariants(mut self, workload: Workload) -> Check<N> {
        let mut property = KeepsInvariants::new(workload);
        property.options.stale_reads = true;
        self.subject.add_for_clients(Arc::new(property));
        self
    }
}
