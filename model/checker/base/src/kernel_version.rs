//! The versions of the simulator's timing. A saved failure runs on the version that found it, because it may depend on
//! that timing. A hand-written schedule can name a version in its header.
//!
//! Add a behaviour only if a real machine can show the old one too, and a stored failure needs it. A correction of the
//! simulator applies to all versions.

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
    /// A connection knows how many others went to the same server before it.
    2 => NumberedConnections,
    /// The operator asks for the leader less often while nothing changes.
    2 => RarerPolls,
    /// A sync saves only the names of its own file or folder and those related to them, and not all names.
    3 => OwnNames,
    /// A power loss keeps a share of the calls and tears a write at a sector or a page, and not at any byte.
    3 => WholeSectors,
    /// A thread that reads the clock while it loads many files is not taken for a loop that watches the clock.
    3 => QuickImports,
    /// Clients and tests in Python and Node continue from an image of their start, which the set-up rehearses.
    3 => WarmStarts,
    /// The operator runs `ready` less often while nothing changes.
    3 => RarerChecks,
    /// With `mixed`, clients send a transaction that has one access as a plain command.
    4 => PlainCommands,
    /// The inputs of a pause are ready together. The seed decides whether those of one instant are, whether TCP
    /// goes on during a pause, whether it has Nagle's algorithm, and whether threads switch after any call.
    4 => InputsTogether,
    /// In some incarnations, the send buffer of a connection starts small and grows.
    4 => GrowingBuffers,
    /// The setup repeats a failing request or command less and less often, and says what it waits for.
    5 => SetupBackoff,
    /// TCP acknowledges data when Linux does, and not after 120 ms.
    6 => QuickAcknowledgements,
    /// Only the sync of a directory counts as one, and not that of a file which also makes the file's name durable.
    /// A crash after the sync of a file follows that part, too.
    6 => DirectorySyncs,
    /// The quiesce phase waits for the followers before its first write, and asks for progress beyond the final writes
    /// and reads.
    6 => ProgressRules,
    /// On a `Disk`, only the sync of a log makes its truncation durable, and not the sync of any name.
    7 => UnsavedTruncations,
    /// After a failed sync of a real file, another one saves nothing unless the file was written in between.
    7 => CleanAfterFailedSync,
    /// In `smaps`, the data of a process counts as shared from its `fork` to its `exec`.
    7 => SharedAfterFork,
}

/// A version of the simulated kernel. The default is the latest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct KernelVersion(u8);

impl KernelVersion {
    /// The version of new runs.
    pub const LATEST: KernelVersion = KernelVersion(7);

    /// All versions, the oldest first.
    pub fn all() -> impl Iterator<Item = KernelVersion> {
        (1..=KernelVersion::LATEST.0).map(KernelVersion)
    }

    /// Its encoding for another process.
    #[must_use]
    pub const fn to_byte(self) -> u8 {
        self.0
    }

    /// The inverse of [`KernelVersion::to_byte`]. Other bytes mean the latest version.
    #[must_use]
    pub fn from_byte(byte: u8) -> KernelVersion {
        KernelVersion::new(byte).unwrap_or_default()
    }

    /// `None` if no version has this number.
    #[must_use]
    pub fn new(number: u8) -> Option<KernelVersion> {
        KernelVersion::all().find(|version| version.0 == number)
    }

    /// The number in the word `version` of a header.
    #[must_use]
    pub const fn number(self) -> u8 {
        self.0
    }

    /// Whether a `Disk` has the rules of the one version that added truncations and renames. There, a truncation makes
    /// the bytes of its log durable, and the sync of a new file covers no earlier rename.
    #[must_use]
    pub const fn has_first_disk_rules(self) -> bool {
        self.0 == 5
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
