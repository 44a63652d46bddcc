//! Opens a storage in a recorded folder, and runs calls to it. An error or a panic breaks the contract.

use super::call::Call;
use super::contract::{self, Contract, Moment, Observation, Violation, broken, count};
use super::version::Version;
use crate::open_storage::OpenFunction;
use crate::storage_runtime::{Obstacle, StorageRuntime};
use crate::write_order;
use schism_files::{Disk, Image, RecordedFolder};
use schism_simulator::catch_panic_text;
use std::fmt::Display;
use std::io;
use std::rc::Rc;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// The application's function that opens its storage, and what a check has learned about the storage.
pub(crate) struct Opener<L, M> {
    pub open: OpenFunction<L, M>,
    pub obstacle: Obstacle,
    last_call: Arc<Mutex<&'static str>>,
    has_unordered_writes: OnceLock<bool>,
}

/// Number of runs whose writes are compared, and the number of appends in each.
const ORDER_RUNS: usize = 4;

impl<L, M> Opener<L, M> {
    pub(crate) fn new(open: OpenFunction<L, M>) -> Self {
        let (obstacle, last_call, has_unordered_writes) = Default::default();
        Opener { open, obstacle, last_call, has_unordered_writes }
    }

    /// Opens the storage with these files. The outer error is one of this machine.
    pub(super) fn open(&self, files: &Image) -> io::Result<Result<Store<L, M>, Violation>> {
        let folder = Rc::new(RecordedFolder::create()?);
        folder.restore(files)?;
        let runtime = StorageRuntime::new(&self.obstacle);
        let caller = Caller { runtime, last_call: self.last_call.clone() };
        let opened = caller.call("open", async { (self.open)(folder.path().to_owned()).await });
        Ok(opened
            .map(|(log, machine)| Store { parts: Some(Parts { log, machine, caller }), folder }))
    }

    /// The name of the call to a [`Store`] that began last.
    pub(super) fn last_call(&self) -> &'static str {
        *self.last_call.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the same calls make the storage write in different orders. This is tried only once.
    pub(crate) fn has_unordered_writes<C: Version<L, M>>(&self) -> bool {
        let run = |_| {
            let mut store = self.open(&Disk::default().after_crash()).ok()?.ok()?;
            let mut contract = Contract::<C>::new();
            for _ in 0..ORDER_RUNS {
                let entries = contract.next_entries(1);
                for call in [Call::Append(entries.clone()), Call::Apply(entries)] {
                    contract.begin(&call);
                    store.call(&call).ok()?;
                }
            }
            Some(store.folder.take_operations())
        };
        // The check itself reports a call that fails.
        let compare =
            || (0..ORDER_RUNS).map(run).collect::<Option<_>>().is_some_and(write_order::differs);
        // On another thread, the log lines and panics of these calls do not belong to a node.
        *self.has_unordered_writes.get_or_init(|| {
            std::thread::scope(|scope| scope.spawn(compare).join().unwrap_or(false))
        })
    }
}

/// Runs calls to their end.
pub(crate) struct Caller {
    runtime: StorageRuntime,
    last_call: Arc<Mutex<&'static str>>,
}

impl Caller {
    pub(super) fn call<T>(
        &self,
        name: &'static str,
        call: impl Future<Output = T>,
    ) -> Result<T, Violation> {
        *self.last_call.lock().unwrap_or_else(PoisonError::into_inner) = name;
        catch_panic_text(|| self.runtime.finish(name, call)).map_err(|panic| failed(name, panic))
    }

    pub(super) fn try_call<T, E: Display>(
        &self,
        name: &'static str,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Violation> {
        self.call(name, call)?.map_err(|error| failed(name, error.to_string()))
    }
}

fn failed(name: &str, found: String) -> Violation {
    broken(contract::CALL_SUCCEEDS, format!("no error from `{name}`"), found)
}

/// A log store and a state machine with their runtime.
pub(crate) struct Parts<L, M> {
    pub log: L,
    pub machine: M,
    pub caller: Caller,
}

/// An opened storage. Its folder is not used again, because threads of a closed storage may still write
/// to it.
pub(super) struct Store<L, M> {
    /// `None` only while the storage is dropped.
    parts: Option<Parts<L, M>>,
    pub folder: Rc<RecordedFolder>,
}

impl<L, M> Drop for Store<L, M> {
    fn drop(&mut self) {
        if let Some(Parts { log, machine, caller }) = self.parts.take() {
            // Ignore panics: the contract says nothing about the end of a process.
            let _ = caller.call("drop", async move { drop((log, machine)) });
        }
    }
}

impl<L, M> Store<L, M> {
    pub(super) fn parts(&mut self) -> &mut Parts<L, M> {
        self.parts.as_mut().expect("they are taken only when this is dropped")
    }

    /// Makes a call that needs no other node, and waits until it is complete.
    pub(super) fn call<C: Version<L, M>>(&mut self, call: &Call<C>) -> Result<(), Violation> {
        C::change_log(self.parts(), call)?;
        match call {
            Call::Apply(entries) => C::apply(self.parts(), entries),
            Call::BuildSnapshot => C::build_snapshot(self.parts()).map(drop),
            _ => Ok(()),
        }
    }

    /// Checks a storage that was just opened, and starts openraft on it.
    pub(super) fn start<C: Version<L, M>>(
        &mut self,
        contract: &Contract<C>,
    ) -> Result<(), Violation> {
        if C::RESTORES_SNAPSHOT {
            C::start(self.parts())?;
            return contract.check(&C::observe(self.parts())?, Moment::Opened);
        }
        contract.check(&C::observe(self.parts())?, Moment::Opened)?;
        C::start(self.parts())
    }

    /// Reads parts of the log as the replication to other nodes does.
    pub(super) fn check_ranges<C: Version<L, M>>(
        &mut self,
        state: &Observation<C>,
    ) -> Result<(), Violation> {
        let [start, end] = [&state.purged, &state.last].map(|id| count::<C>(id.as_ref()) as u64);
        if start >= end {
            return Ok(());
        }
        // It is the last entry if there is only one.
        let middle = start.midpoint(end - 1);
        let differ = |rule, expected: Vec<u64>, found: Vec<u64>| {
            Err(broken(rule, format!("the indexes {expected:?}"), format!("{found:?}")))
        };
        let read = C::read(self.parts(), start..middle + 1)?;
        let expected: Vec<u64> = (start..=middle).collect();
        if read != expected {
            return differ(contract::RANGE, expected, read);
        }
        let one = C::read(self.parts(), middle..=middle)?;
        if one != [middle] {
            return differ(contract::RANGE, vec![middle], one);
        }
        let limited = C::read_limited(self.parts(), start, end)?;
        let expected: Vec<u64> = (start..end).collect();
        if limited.is_empty() || !expected.starts_with(&limited) {
            return differ(contract::LIMITED, expected, limited);
        }
        Ok(())
    }
}
