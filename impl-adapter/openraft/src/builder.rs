//! Builds a check of an openraft application from its functions.

use crate::faults::fault_support;
use crate::open_storage::{LogOf, MachineOf, OpenFunction, Storage, open_function};
use crate::server::{Application, Commands, Server};
use crate::storage_check::Opener;
use crate::storage_runtime::StorageRuntime;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{Config, RaftTypeConfig};
use schism::Spec;
use schism::check::Check;
use schism::spec::kv::{Answer, Get, Op, Put};
use std::future::Future;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::sync::Arc;

/// Begins a check of an openraft application.
///
/// `open` opens the application's own storage in a folder: its log store and its state machine. It
/// is called when a node starts, and again after each crash with the files that are left. If it returns a
/// third value, reads get that instead of the state machine.
pub fn check<C, O, F>(open: O) -> OpenedStorage<C, LogOf<F>, MachineOf<F>>
where
    C: RaftTypeConfig,
    O: Fn(PathBuf) -> F + Send + Sync + 'static,
    F: Future<Output: Storage<Log: RaftLogStorage<C>, Machine: RaftStateMachine<C>>> + 'static,
{
    OpenedStorage {
        open: open_function(open),
        config: None,
        has_snapshots: true,
        _types: PhantomData,
    }
}

/// A check that knows how to open the application's storage. [`write`](OpenedStorage::write) or
/// [`commands`](OpenedStorage::commands) comes next.
#[must_use = "a check does nothing until it is run"]
pub struct OpenedStorage<C, L, M> {
    open: OpenFunction<L, M>,
    config: Option<Config>,
    has_snapshots: bool,
    _types: PhantomData<C>,
}

impl<C: RaftTypeConfig, L: 'static, M: 'static> OpenedStorage<C, L, M> {
    /// Sets openraft's configuration. By default it has openraft's own times, and each node takes
    /// snapshots after a random number of entries.
    pub fn config(mut self, config: Config) -> Self {
        self.config = Some(config);
        self
    }

    /// Declares that the application never takes snapshots, so its storage need not implement them.
    pub fn without_snapshots(mut self) -> Self {
        self.has_snapshots = false;
        self
    }

    /// Sets the function that creates the application's request to write a value under a key.
    pub fn write(
        self,
        write: impl Fn(u64, u64) -> C::D + Send + Sync + 'static,
    ) -> WritableStorage<C, L, M> {
        WritableStorage { storage: self, write: Arc::new(write) }
    }
}

impl<C, L, M> OpenedStorage<C, L, M>
where
    C: RaftTypeConfig<NodeId: From<u32>, Entry: Clone>,
    L: RaftLogStorage<C>,
    M: RaftStateMachine<C>,
{
    /// Lets clients send the operations of `S` instead of puts and gets.
    ///
    /// `request` creates the application's request for an operation, and `answer` translates the response
    /// of the state machine. For a read that does not go through the log, `request` returns `None`. Then
    /// `read` answers it, after the leader has confirmed that the state machine is up to date.
    pub fn commands<S: Spec>(
        self,
        request: impl Fn(&S::Op) -> Option<C::D> + Send + Sync + 'static,
        answer: impl Fn(&S::Op, C::R) -> S::Ret + Send + Sync + 'static,
        read: impl AsyncFn(&M, &S::Op) -> S::Ret + Send + Sync + 'static,
    ) -> Check<Server<C, M, S>> {
        self.build(Commands {
            request: Box::new(request),
            answer: Box::new(answer),
            read: Box::new(move |machine, op, runtime| runtime.finish("read", read(machine, op))),
        })
    }

    fn build<S: Spec>(self, commands: Commands<C, M, S>) -> Check<Server<C, M, S>> {
        let application = Application {
            opener: Opener::new(self.open),
            commands: Arc::new(commands),
            random_snapshots: self.config.is_none(),
            config: self.config.unwrap_or_default(),
            has_snapshots: self.has_snapshots,
            reliability: Arc::default(),
        };
        schism::check(move |io| Server::boot(&application, io))
            .with_node_faults(fault_support)
            .with_files()
            .with_kernel()
            .protocol(schism::Protocol::Raft)
            // openraft stores any greater vote that it hears of, also one that it has not granted.
            .warning(
                schism_core::warning::WarningKind::StaleVote,
                schism_core::warning::WarningLevel::Allow,
            )
    }
}

/// A check that also knows how to write. [`read`](WritableStorage::read) comes next.
#[must_use = "a check does nothing until it is run"]
pub struct WritableStorage<C: RaftTypeConfig, L, M> {
    storage: OpenedStorage<C, L, M>,
    write: Arc<dyn Fn(u64, u64) -> C::D + Send + Sync>,
}

impl<C, L, M> WritableStorage<C, L, M>
where
    C: RaftTypeConfig<NodeId: From<u32>, Entry: Clone>,
    L: RaftLogStorage<C>,
    M: RaftStateMachine<C>,
{
    /// Sets the function that reads the value under a key from the state machine. It is called
    /// after the leader has confirmed that the state machine is up to date.
    ///
    /// The result is a check like any other: add the faults that the application survives, and
    /// its properties.
    pub fn read(
        self,
        read: impl Fn(&M, u64) -> Option<u64> + Send + Sync + 'static,
    ) -> Check<Server<C, M>> {
        self.build(move |machine, key, _| read(machine, key))
    }

    /// Like [`read`](WritableStorage::read), for a function that awaits: `async |machine, key| ..`.
    pub fn read_async(
        self,
        read: impl AsyncFn(&M, u64) -> Option<u64> + Send + Sync + 'static,
    ) -> Check<Server<C, M>> {
        self.build(move |machine, key, runtime| runtime.finish("read", read(machine, key)))
    }

    fn build(
        self,
        read: impl Fn(&M, u64, &StorageRuntime) -> Option<u64> + Send + Sync + 'static,
    ) -> Check<Server<C, M>> {
        let WritableStorage { storage, write } = self;
        storage.build(Commands {
            request: Box::new(move |op: &Op| match *op {
                Put(key, value) => Some(write(key, value)),
                Get(_) => None,
            }),
            answer: Box::new(|_, _| Answer(None)),
            read: Box::new(move |machine, op: &Op, runtime| {
                let (Put(key, _) | Get(key)) = *op;
                Answer(read(machine, key, runtime))
            }),
        })
    }
}
