//! The versions of the simulated kernel, and the behaviours in which they differ. A saved failure runs on the
//! version that found it, because it may depend on that version's timing. A hand-written schedule can name one
//! in its header.
//!
//! Add a behaviour only together with a stored failure that needs the old one. New calls and corrected errors
//! apply to all versions.

/// How a behaviour relates to the one that it has replaced.
enum Change {
    /// A real machine can show the old behaviour too, so a failure that needs it is a bug of the target.
    Timing,
    /// The old behaviour was a defect of the simulator, so a correct target can fail because of it.
    Correction,
}

macro_rules! behaviours {
    ($($(#[$comment:meta])+ $version:literal => $change:ident $name:ident,)+) => {
        /// A behaviour that the kernel has since one of its versions.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum KernelBehaviour {
            $($(#[$comment])+ $name,)+
        }

        impl KernelBehaviour {
            /// The latest version that does not have this behaviour.
            #[must_use]
            pub const fn last_version_without(self) -> KernelVersion {
                KernelVersion::released(self.first_version() - 1)
            }

            const fn first_version(self) -> u8 {
                match self {
                    $(KernelBehaviour::$name => $version,)+
                }
            }

            const fn change(self) -> Change {
                match self {
                    $(KernelBehaviour::$name => Change::$change,)+
                }
            }
        }
    };
}

behaviours! {
    /// A sync takes time, blocks only its thread, and covers the changes before its start.
    2 => Timing TimedSyncs,
    /// A failed write may leave some of its bytes.
    2 => Timing PartialWrites,
    /// A loop that waits or watches the clock takes time.
    2 => Correction TimedLoops,
    /// A periodic timer that is set to a past time counts the periods since then.
    2 => Correction LateTimers,
    /// A crash keeps temporary files, and a reboot resets the monotonic clocks.
    2 => Correction Reboots,
    /// A connection knows how many others went to the same server before it.
    2 => Timing NumberedConnections,
    /// `MSG_ERRQUEUE` returns the datagrams that were refused.
    2 => Correction ErrorQueue,
    /// `splice`, `tee`, `vmsplice` and `openat2` exist.
    2 => Correction SpliceAndOpenat2,
    /// Calls refuse invalid flags, ranges, addresses and levels of options.
    2 => Correction ArgumentChecks,
    /// The limits of CPU time, sizes, queued signals, priorities and core files apply.
    2 => Correction ResourceLimits,
    /// `mlock` marks regions, and `/proc` shows them.
    2 => Correction MemoryLocks,
    /// Each thread has its own priority and processors.
    2 => Correction ThreadScheduling,
    /// The standard streams are `/dev/console`, and `/dev/tty` cannot be opened.
    2 => Correction NoTerminal,
    /// `{here}` and the current folder have paths that do not depend on the computer.
    2 => Correction FixedPaths,
    /// Programs get the library and the variables for assertions.
    2 => Correction Assertions,
    /// The operator asks for the leader less often while nothing changes.
    2 => Timing RarerPolls,
    /// The `path` of a target file is searched first, also for tests and in files without roles.
    3 => Correction PathFirst,
    /// A sync saves only the names of its own file or folder and those related to them, and not all names.
    3 => Timing OwnNames,
    /// A power loss keeps a share of the calls and tears a write at a sector or a page, and not at any byte.
    3 => Correction WholeSectors,
    /// Programs get `$SCHISM_FACTS`, and the operator does not ask for a leader that facts report.
    3 => Correction Facts,
    /// A thread that reads the clock while it loads many files is not taken for a loop that watches the clock.
    3 => Timing QuickImports,
    /// Clients and tests in Python and Node continue from an image of their start, which the set-up rehearses.
    3 => Timing WarmStarts,
    /// The operator runs `ready` less often while nothing changes.
    3 => Timing RarerChecks,
    /// `/proc/self/environ` exists, so sanitizers read their options.
    4 => Correction Environ,
    /// A run ends at the crash of any process, at a sanitizer's report and at a fatal line.
    4 => Correction EndsAtDefects,
    /// A thread that stalls at a lock goes on when its step or all faults end.
    4 => Correction EndedStalls,
    /// Containers start, are checked and resolve names as in Docker, and the addresses of a name vary in their order.
    4 => Correction DockerRules,
    /// Tests and containers get `$ANTITHESIS_STOP_FAULTS`.
    4 => Correction QuietPeriods,
    /// The clocks start at a date at which the certificates of the system are valid.
    4 => Correction CertificateDates,
    /// A disk error excuses only an exit soon after it or during a recovery, and no segmentation fault.
    4 => Correction NarrowExcuses,
    /// Locks, owners and permissions in a volume count as changes that other containers must see.
    4 => Correction SharedAttributes,
    /// With `mixed`, clients send a transaction that has one access as a plain command.
    4 => Timing PlainCommands,
    /// A loop that watches the clock takes time after a few long rounds, and that counts as CPU time.
    4 => Correction TimedBenchmarks,
    /// Replicas that lag are watched beyond the settle time. The probe follows a read of what it overwrites, and is
    /// repeated after the answer `false`.
    4 => Correction Overtime,
    /// A step `available` reads and writes several keys, and needs most of its probes to succeed.
    4 => Correction WideProbes,
    /// A run does not end while a node is shutting down.
    4 => Correction AwaitsShutdowns,
    /// Equal `run` steps, and a cluster that is restored from a backup, get their own random numbers. The process ids
    /// of tests lie far apart.
    4 => Correction DistinctStreams,
    /// The inputs of a pause are ready together. The seed decides whether those of one instant are, whether TCP
    /// goes on during a pause, whether it has Nagle's algorithm, and whether threads switch after any call.
    4 => Timing InputsTogether,
    /// In some incarnations, the send buffer of a connection starts small and grows.
    4 => Timing GrowingBuffers,
    /// A TCP listener whose backlog is full ignores new connections.
    4 => Correction Backlogs,
    /// The first write of a TCP connection is split only between frames.
    4 => Correction WholeFirstWrites,
    /// The setup repeats a failing request or command less and less often, and says what it waits for.
    5 => Timing SetupBackoff,
    /// The setup and catching up also try the workload's own operations, and followers may refuse reads.
    5 => Correction OwnSetupRequests,
    /// Each machine has its own `/run`.
    5 => Correction OwnRunDirectory,
    /// A tight loop between two readings of the clock takes time, and so does `getcpu`.
    5 => Correction SelfTimedLoops,
    /// The owners and permissions of the files in a volume are enforced.
    5 => Correction VolumePermissions,
    /// The accounts and directories of packaged daemons exist.
    5 => Correction PackagedDaemons,
    /// TCP acknowledges data when Linux does, and not after 120 ms.
    6 => Timing QuickAcknowledgements,
    /// A machine stops repeating the FIN of a process that has ended when Linux does.
    6 => Correction AbandonedOrphans,
    /// A final read is repeated after the settle time if a replica that lags would give the same answer.
    6 => Correction RecurringAnswers,
    /// Only the sync of a directory counts as one, and not that of a file which also makes the file's name durable.
    /// A crash after the sync of a file follows that part, too.
    6 => Timing DirectorySyncs,
    /// A node can change the files of the real machine, in an overlay of its own.
    6 => Correction HostOverlay,
    /// The facts `change-proposed`, `follower-matched` and `log-truncated` belong to the reference model.
    6 => Correction LogFacts,
    /// The quiesce phase waits for the followers before its first write, and asks for progress beyond the final writes
    /// and reads.
    6 => Timing ProgressRules,
    /// A judge and the final test commands get a wait for replicas that lag.
    7 => Correction LagWaits,
    /// On a `Disk`, only the sync of a log makes its truncation durable, and not the sync of any name.
    7 => Timing UnsavedTruncations,
    /// A crash test ends with the test's `teardown`.
    7 => Correction Teardown,
}

/// A version of the simulated kernel. The default is the latest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct KernelVersion {
    number: u8,
    /// Whether it also has the corrections of later versions.
    is_corrected: bool,
}

impl KernelVersion {
    /// The version of new runs.
    pub const LATEST: KernelVersion = KernelVersion::released(7);
    const CORRECTED_BIT: u8 = 0x80;

    const fn released(number: u8) -> KernelVersion {
        KernelVersion { number, is_corrected: false }
    }

    /// All versions, the oldest first.
    pub fn all() -> impl Iterator<Item = KernelVersion> {
        (1..=KernelVersion::LATEST.number).map(KernelVersion::released)
    }

    /// The timing of this version, with all corrections of later ones. No header can name it.
    #[must_use]
    pub const fn corrected(self) -> KernelVersion {
        KernelVersion { is_corrected: self.number < KernelVersion::LATEST.number, ..self }
    }

    /// Its encoding for another process. That is its number, unless it is [corrected](KernelVersion::corrected).
    #[must_use]
    pub const fn to_byte(self) -> u8 {
        if self.is_corrected { self.number | KernelVersion::CORRECTED_BIT } else { self.number }
    }

    /// The inverse of [`KernelVersion::to_byte`]. Other bytes mean the latest version.
    #[must_use]
    pub fn from_byte(byte: u8) -> KernelVersion {
        let version = KernelVersion::new(byte & !KernelVersion::CORRECTED_BIT).unwrap_or_default();
        if byte & KernelVersion::CORRECTED_BIT == 0 { version } else { version.corrected() }
    }

    /// `None` if no version has this number.
    #[must_use]
    pub fn new(number: u8) -> Option<KernelVersion> {
        KernelVersion::all().find(|version| version.number == number)
    }

    /// The number in the word `version` of a header.
    #[must_use]
    pub const fn number(self) -> u8 {
        self.number
    }

    /// Whether a `Disk` has the rules of the one version that added truncations and renames. There, a truncation makes
    /// the bytes of its log durable, and the sync of a new file covers no earlier rename.
    #[must_use]
    pub const fn has_first_disk_rules(self) -> bool {
        self.number == 5
    }

    /// Whether this version has a behaviour.
    #[must_use]
    pub const fn has(self, behaviour: KernelBehaviour) -> bool {
        self.number >= behaviour.first_version()
            || (self.is_corrected && matches!(behaviour.change(), Change::Correction))
    }
}

impl Default for KernelVersion {
    fn default() -> KernelVersion {
        KernelVersion::LATEST
    }
}
