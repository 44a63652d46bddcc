//! Judges histories with Stateright's `LinearizabilityTester`.

use schism::history::{History, Outcome};
use schism::spec::Spec;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};
use std::collections::BTreeMap;
use std::marker::PhantomData;

/// An object of ours as a sequential specification for Stateright.
struct SequentialObject<S: Spec> {
    parts: BTreeMap<Option<u64>, S::State>,
    divides: bool,
    spec: PhantomData<S>,
}

impl<S: Spec> Clone for SequentialObject<S> {
    fn clone(&self) -> Self {
        SequentialObject { parts: self.parts.clone(), divides: self.divides, spec: PhantomData }
    }
}

impl<S: Spec> SequentialSpec for SequentialObject<S> {
    type Op = S::Op;
    type Ret = S::Ret;

    fn invoke(&mut self, op: &S::Op) -> S::Ret {
        let part = S::part(op).filter(|_| self.divides);
        S::apply(self.parts.entry(part).or_insert_with(S::init), op)
    }
}

/// Whether Stateright finds a valid order. Each operation gets a thread of its own, because a
/// thread of Stateright's cannot continue after an operation without an answer.
pub(super) fn stateright_accepts<S: Spec>(history: &History<S>) -> bool {
    let kept = history.operations.iter().filter(|one| match one.outcome {
        Outcome::Ok(_) => true,
        Outcome::Refused => false,
        Outcome::Unknown => !S::is_read(&one.op),
    });
    let kept: Vec<_> = kept.collect();
    let divides = kept.iter().all(|one| S::part(&one.op).is_some());
    let object: SequentialObject<S> =
        SequentialObject { parts: BTreeMap::new(), divides, spec: PhantomData };
    let mut tester = LinearizabilityTester::new(object);
    let mut events = BTreeMap::new();
    for (thread, one) in kept.iter().enumerate() {
        events.insert(one.invoked.order, (thread, None));
        if let Outcome::Ok(ret) = &one.outcome {
            events.insert(one.completed.order, (thread, Some(ret.clone())));
        }
    }
    for (thread, ret) in events.into_values() {
        let told = match ret {
            None => tester.on_invoke(thread, kept[thread].op.clone()),
            Some(ret) => tester.on_return(thread, ret),
        };
        assert!(told.is_ok(), "each thread has one operation");
    }
    tester.is_consistent()
}
