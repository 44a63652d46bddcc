//! The versions of the simulated kernel, and the behaviours in which they differ. A saved failure runs on the
//! version that found it, because it may depend on that version's timing. A hand-written schedule can name one
//! in its header.
//!
//! Add a behaviour only together with a stored failure that needs the old one. New calls and corrected errors
//! apply to all versions.
//!
//! The kernel does not depend on the simulator, so its crate has a link to this file.

/// For each version from 1, the format of the schedules that were saved on it. Older formats mean version 1.
const FORMATS: &[u32] = &[4, 5, 6, 7, 8];

macro_rules! behaviours {
    ($($(#[$comment:meta])+ $version:literal => $name:ident,)+) => {
        /// A behaviour that the kernel has since one of its versions.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum KernelBehaviour {
            $($(#[$comment])+ $name,)+
        }

        impl KernelBehaviour {
            /// The latest version that does not have this behaviour.
            #[must_use]
            pub const fn last_version_without(self) -> KernelVersion {
                KernelVersion(self.first_version() - 1)
            }

            const fn first_version(self) -> u8 {
                match self {
                    $(KernelBehaviour::$name => $version,)+
                }
            }
        }
    };
}

behaviours! {
    /// A sync takes time, blocks only its thread, and covers the changes before its start.
    2 => TimedSyncs,
    /// A failed write may leave some of its bytes.
    2 => PartialWrites,
    /// A loop that waits or watches the clock takes time.
    2 => TimedLoops,
    /// A periodic timer that is set to a past time counts the periods since then.
    2 => LateTimers,
    /// A crash keeps temporary files, and a reboot resets the monotonic clocks.
    2 => Reboots,
    /// A connection knows how many others went to the same server before it.
    2 => NumberedConnections,
    /// `MSG_ERRQUEUE` returns the datagrams that were refused.
    2 => ErrorQueue,
    /// `splice`, `tee`, `vmsplice` and `openat2` exist.
    2 => SpliceAndOpenat2,
    /// Calls refuse invalid flags, ranges, addresses and levels of options.
    2 => ArgumentChecks,
    /// The limits of CPU time, sizes, queued signals, priorities and core files apply.
    2 => ResourceLimits,
    /// `mlock` marks regions, and `/proc` shows them.
    2 => MemoryLocks,
    /// Each thread has its own priority and processors.
    2 => ThreadScheduling,
    /// The standard streams are `/dev/console`, and `/dev/tty` cannot be opened.
    2 => NoTerminal,
    /// `{here}` and the current folder have paths that do not depend on the computer.
    2 => FixedPaths,
    /// Programs get the library and the variables for assertions.
    2 => Assertions,
    /// The operator asks for the leader less often while nothing changes.
    2 => RarerPolls,
    /// The `path` of a target file is searched first, also for tests and in files without roles.
    3 => PathFirst,
    /// A sync saves only the names of its own file or folder and those related to them, and not all names.
    3 => OwnNames,
    /// A power loss keeps a share of the calls and tears a write at a sector or a page, and not at any byte.
    3 => WholeSectors,
    /// Programs get `$SCHISM_FACTS`, and the operator does not ask for a leader that facts report.
    3 => Facts,
    /// A thread that reads the clock while it loads many files is not taken for a loop that watches the clock.
    3 => QuickImports,
    /// Clients and tests in Python and Node continue from an image of their start, which the set-up rehearses.
    3 => WarmStarts,
    /// The operator runs `ready` less often while nothing changes.
    3 => RarerChecks,
    /// `/proc/self/environ` exists, so sanitizers read their options.
    4 => Environ,
    /// A run ends at the crash of any process, at a sanitizer's report and at a fatal line.
    4 => EndsAtDefects,
    /// A thread that stalls at a lock goes on when its step or all faults end.
    4 => EndedStalls,
    /// Containers start, are checked and resolve names as in Docker, and the addresses of a name vary in their order.
    4 => DockerRules,
    /// Tests and containers get `$ANTITHESIS_STOP_FAULTS`.
    4 => QuietPeriods,
    /// The clocks start at a date at which the certificates of the system are valid.
    4 => CertificateDates,
    /// A disk error excuses only an exit soon after it or during a recovery, and no segmentation fault.
    4 => NarrowExcuses,
    /// Locks, owners and permissions in a volume count as changes that other containers must see.
    4 => SharedAttributes,
    /// With `mixed`, clients send a transaction that has one access as a plain command.
    4 => PlainCommands,
    /// A loop that watches the clock takes time after a few long rounds, and that counts as CPU time.
    4 => TimedBenchmarks,
    /// Replicas that lag are watched beyond the settle time. The probe follows a read of what it overwrites, and is
    /// repeated after the answer `false`.
    4 => Overtime,
    /// A step `available` reads and writes several keys, and needs most of its probes to succeed.
    4 => WideProbes,
    /// A run does not end while a node is shutting down.
    4 => AwaitsShutdowns,
    /// Equal `run` steps, and a cluster that is restored from a backup, get their own random numbers. The process ids
    /// of tests lie far apart.
    4 => DistinctStreams,
    /// The inputs of a pause are ready together. The seed decides whether those of one instant are, whether TCP
    /// goes on during a pause, whether it has Nagle's algorithm, and whether threads switch after any call.
    4 => InputsTogether,
    /// In some incarnations, the send buffer of a connection starts small and grows.
    4 => GrowingBuffers,
    /// A TCP listener whose backlog is full ignores new connections.
    4 => Backlogs,
    /// The first write of a TCP connection is split only between frames.
    4 => WholeFirstWrites,
    /// The setup repeats a failing request or command less and less often, and says what it waits for.
    5 => SetupBackoff,
    /// The setup and catching up also try the workload's own operations, and followers may refuse reads.
    5 => OwnSetupRequests,
    /// Each machine has its own `/run`.
    5 => OwnRunDirectory,
    /// A tight loop between two readings of the clock takes time, and so does `getcpu`.
    5 => SelfTimedLoops,
    /// The owners and permissions of the files in a volume are enforced.
    5 => VolumePermissions,
    /// The accounts and directories of packaged daemons exist.
    5 => PackagedDaemons,
}

/// A version of the simulated kernel. The default is the latest.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct KernelVersion(u8);

impl KernelVersion {
    /// The version of new runs.
    pub const LATEST: KernelVersion = KernelVersion(FORMATS.len() as u8);

    /// All versions, the oldest first.
    pub fn all() -> impl Iterator<Item = KernelVersion> {
        (1..=KernelVersion::LATEST.0).map(KernelVersion)
    }

    /// `None` if no version has this number.
    #[must_use]
    pub fn new(number: u8) -> Option<KernelVersion> {
        KernelVersion::all().find(|version| version.0 == number)
    }

    /// The version on which schedules of this format were saved. `None` for the format of a later release.
    #[must_use]
    pub fn of_format(format: u32) -> Option<KernelVersion> {
        KernelVersion::all().find(|version| format <= version.format())
    }

    /// The number in the word `version` of a header.
    #[must_use]
    pub const fn number(self) -> u8 {
        self.0
    }

    /// The number in the comment `# format` of a schedule that was saved on this version.
    #[must_use]
    pub const fn format(self) -> u32 {
        FORMATS[self.0 as usize - 1]
    }

    /// Whether this version has a behaviour.
    #[must_use]
    pub const fn has(self, behaviour: KernelBehaviour) -> bool {
        self.0 >= behaviour.first_version()
    }
}

impl Default for KernelVersion {
    fn default() -> KernelVersion {
        KernelVersion::LATEST
    }
}
