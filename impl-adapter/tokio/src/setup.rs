//! Builds a check from the two functions of a service, and holds the settings of its nodes.

use crate::faults::fault_support;
use crate::give_ups::GiveUps;
use crate::host::number_of;
use crate::{ClientError, Host, Service, program};
use schism::NodeId;
use schism::check::Check;
use schism::spec::Spec;
use schism_linux_kernel::{Boot, Machine};
use serde::{Serialize, de::DeserializeOwned};
use std::process::Termination;
use std::time::Duration;

/// The number of cases if the user sets none. A small service needs about a minute for them.
const CASES: u64 = 500;
/// Leaves time for a shutdown, a start, and the timeouts that are usual in services.
const SETTLE: Duration = Duration::from_secs(30);

/// Creates a check of a service with the default [`Setup`].
///
/// `main` runs at each start of a node, like the function under `#[tokio::main]`. The node ends when
/// it returns. `client` carries out one operation. It runs in the process of the node that is asked,
/// on a runtime of its own, and should have a timeout.
///
/// Both run in another process, so they must capture nothing. That process has fresh statics and an
/// empty environment; see [`Setup::env`].
pub fn check<S: Spec<Ret: Serialize + DeserializeOwned>>(
    main: impl Main,
    client: impl AsyncFn(Host, S::Op) -> Result<S::Ret, ClientError> + Copy + Send + Sync + 'static,
) -> Check<Service<S>> {
    Setup::new().check(main, client)
}

/// An `async` function or closure that takes a [`Host`], and returns what a `main` may return.
pub trait Main: AsyncFn(Host) -> <Self as Main>::Exit + Copy + Send + Sync + 'static {
    /// The result, such as `()` or `io::Result<()>`.
    type Exit: Termination;
}

impl<F: AsyncFn(Host) -> T + Copy + Send + Sync + 'static, T: Termination> Main for F {
    type Exit = T;
}

/// The settings of the nodes of a [`check`].
#[derive(Clone, Debug)]
#[must_use = "a setup does nothing until it is checked"]
pub struct Setup {
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) fatal_texts: Vec<String>,
    pub(crate) workers: usize,
    pub(crate) grace_period: Duration,
    pub(crate) aliases: Vec<(String, u8)>,
    pub(crate) without_clients: Vec<NodeId>,
    pub(crate) late_starts: Vec<(NodeId, Duration)>,
    pub(crate) restart_after: Option<Duration>,
    pub(crate) computing_limit: Option<Duration>,
    pub(crate) is_crash_test: bool,
}

impl Default for Setup {
    fn default() -> Setup {
        Setup::new()
    }
}

impl Setup {
    /// The defaults.
    pub const fn new() -> Setup {
        Setup {
            environment: Vec::new(),
            workers: 2,
            grace_period: Duration::from_secs(5),
            aliases: Vec::new(),
            without_clients: Vec::new(),
            late_starts: Vec::new(),
            fatal_texts: Vec::new(),
            restart_after: None,
            computing_limit: None,
            is_crash_test: false,
        }
    }

    /// Sets an environment variable on all nodes.
    ///
    /// # Panics
    /// The name is empty or contains `=`, or a text contains a zero byte.
    pub fn env(mut self, name: &str, value: impl std::fmt::Display) -> Setup {
        let value = value.to_string();
        let is_valid = !name.is_empty() && !name.contains(['=', '\0']) && !value.contains('\0');
        assert!(is_valid, "{name:?} with the value {value:?} cannot be an environment variable");
        self.environment.push((name.to_owned(), value));
        self
    }

    /// Number of worker threads of the service's runtime; 2 by default. 0 selects the current-thread
    /// runtime.
    pub const fn workers(mut self, workers: usize) -> Setup {
        self.workers = workers;
        self
    }

    /// The time from `SIGTERM` to `SIGKILL` when a node is stopped; 5 seconds by default.
    pub const fn grace_period(mut self, period: Duration) -> Setup {
        self.grace_period = period;
        self
    }

    /// Adds a supervisor that restarts a node after this delay if its process exits, with any status. A panic
    /// or a crash is still a failure.
    ///
    /// The delay doubles, up to a second, while the node exits within 10 seconds of its start. A node that
    /// keeps doing so after all faults have ended is a failure.
    pub const fn restart_after(mut self, delay: Duration) -> Setup {
        self.restart_after = Some(delay);
        self
    }

    /// Fails a run in which a node prints a line that contains this text. Each call adds a text.
    ///
    /// # Panics
    /// The text is empty, or has several lines.
    pub fn fatal_log(mut self, text: &str) -> Setup {
        assert!(!text.is_empty() && !text.contains('\n'), "`fatal_log` needs a part of one line");
        self.fatal_texts.push(text.to_owned());
        self
    }

    /// Makes a node join late: it is down until this time. Each run lasts until it has started.
    pub fn start_at(mut self, node: NodeId, time: Duration) -> Setup {
        self.late_starts.push((node, time));
        self
    }

    /// The CPU time for which a thread may compute without a system call; 3 seconds by default. After that,
    /// a loop is slowed down and reported as a [warning](schism::warning). The verdict is unknown if the thread is in
    /// no loop, or if the cluster does not recover.
    pub const fn computing_limit(mut self, time: Duration) -> Setup {
        self.computing_limit = Some(time);
        self
    }

    /// Adds a host name of a node, besides `n1`, `n2` and so on.
    ///
    /// # Panics
    /// The number of the node is above 254.
    pub fn alias(mut self, name: &str, node: NodeId) -> Setup {
        self.aliases.push((name.trim_end_matches('.').to_owned(), number_of(node)));
        self
    }

    /// Sends no requests to a node, because it stands in for a dependency such as a database.
    pub fn without_clients(mut self, node: NodeId) -> Setup {
        self.without_clients.push(node);
        self
    }

    /// Like [`check`], with these settings.
    pub fn check<S: Spec<Ret: Serialize + DeserializeOwned>>(
        self,
        main: impl Main,
        client: impl AsyncFn(Host, S::Op) -> Result<S::Ret, ClientError> + Copy + Send + Sync + 'static,
    ) -> Check<Service<S>> {
        self.check_program(move |boot| {
            Machine::start(boot, move || program::run::<S>(main, client))
        })
    }

    pub(crate) fn check_program<S: Spec<Ret: DeserializeOwned>>(
        self,
        start: impl Fn(&Boot) -> Result<Machine, String> + Send + Sync + 'static,
    ) -> Check<Service<S>> {
        let settle = SETTLE.max(self.grace_period.saturating_mul(2));
        // A node that keeps exiting shows only after several restarts.
        let settle = settle + self.restart_after.unwrap_or_default().saturating_mul(4);
        let give_ups = GiveUps::default();
        let mut check = schism::check(move |io| Service::boot(&self, &give_ups, &start, io));
        check.settings.suggest_cases(CASES);
        check.with_default_settle(settle).with_node_faults(fault_support).with_files().with_kernel()
    }
}
