//! The clients of a workload without its types, so that the cluster is compiled only once.

use super::workload::{Workload, read_outcome};
use schism::NodeId;
use schism::history::{History, Operation, Outcome};
use schism::seed::Draws;
use schism_search::any_node::{AnyOp, AnyRet, AnySpec, erase, restore};
use serde_json::Value;

/// The functions of a [`Workload`] for one run. Operations are named by their index in its history.
pub(super) trait Clients: Send {
    /// Forgets all operations.
    fn clear(&mut self);
    /// Records that an operation has begun or ended.
    fn record(&mut self, index: usize, operation: &Operation<AnySpec>);
    fn request(&self, op: &AnyOp, node: NodeId, is_legacy: bool) -> Option<Value>;
    fn outcome(
        &self,
        index: usize,
        request: &Value,
        body: &Value,
    ) -> Result<Outcome<AnyRet>, String>;
    fn setup(&self, nodes: usize) -> Option<Value>;
    fn first_read(&self) -> AnyOp;
    fn generate(&self, draws: &mut Draws, unique: u64) -> AnyOp;
    fn probe(&self, unique: u64) -> AnyOp;
    fn next_final_read(&self, node: NodeId) -> Option<AnyOp>;
    fn is_eventual(&self) -> bool;
    fn elements(&self, index: usize) -> Option<Vec<u64>>;
}

/// Creates the operations of a workload. Several workloads with one type differ only in this.
#[derive(Clone)]
pub(super) struct OperationSource<Op> {
    pub name: &'static str,
    pub first_read: Op,
    pub generate: fn(&mut Draws, u64) -> Op,
    pub probe: fn(u64) -> Op,
}

/// Keeps a copy of the history with the types of `W`.
pub(super) struct TypedClients<W: Workload> {
    pub source: OperationSource<W::Op>,
    pub history: History<W>,
}

impl<W: Workload> Clients for TypedClients<W> {
    fn clear(&mut self) {
        self.history.operations.clear();
    }

    fn record(&mut self, index: usize, operation: &Operation<AnySpec>) {
        let typed = restore::<W>().history(&History { operations: vec![operation.clone()] });
        for operation in typed.operations {
            match self.history.operations.get_mut(index) {
                Some(known) => *known = operation,
                None => self.history.operations.push(operation),
            }
        }
    }

    fn request(&self, op: &AnyOp, node: NodeId, is_legacy: bool) -> Option<Value> {
        let mut body = W::request_to(&(restore::<W>().op)(op), &self.history, node)?;
        if !is_legacy {
            W::match_maelstrom(&mut body);
        }
        Some(body)
    }

    fn outcome(
        &self,
        index: usize,
        request: &Value,
        body: &Value,
    ) -> Result<Outcome<AnyRet>, String> {
        Ok(match read_outcome::<W>(&self.history.operations[index].op, request, body)? {
            Outcome::Ok(answer) => Outcome::Ok((erase::<W>().ret)(&answer)),
            Outcome::Refused => Outcome::Refused,
            Outcome::Unknown => Outcome::Unknown,
        })
    }

    fn setup(&self, nodes: usize) -> Option<Value> {
        W::setup(nodes)
    }

    fn first_read(&self) -> AnyOp {
        (erase::<W>().op)(&self.source.first_read)
    }

    fn generate(&self, draws: &mut Draws, unique: u64) -> AnyOp {
        (erase::<W>().op)(&(self.source.generate)(draws, unique))
    }

    fn probe(&self, unique: u64) -> AnyOp {
        (erase::<W>().op)(&(self.source.probe)(unique))
    }

    fn next_final_read(&self, node: NodeId) -> Option<AnyOp> {
        W::next_final_read(&self.history, node).as_ref().map(erase::<W>().op)
    }

    fn is_eventual(&self) -> bool {
        W::is_eventual(&self.source.first_read)
    }

    fn elements(&self, index: usize) -> Option<Vec<u64>> {
        let Operation { op, outcome: Outcome::Ok(answer), .. } = &self.history.operations[index]
        else {
            return None;
        };
        W::elements(op, answer)
    }
}
