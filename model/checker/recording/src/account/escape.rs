//! The ways in which a node can leave the simulation. Each prevents a pass, unless the check allows it.

use super::{Account, Entry, Topic};

/// A way in which a node bypasses its `Io`, so that virtual time and faults do not reach it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Escape {
    /// It calls `Instant::now` or `SystemTime::now`.
    Clock,
    /// It opens a real file for reading.
    Files,
    /// It opens a socket.
    Sockets,
    /// It starts a thread.
    Threads,
    /// It may do any of these, because Schism cannot detect them on this platform, or in this build.
    Undetected,
}

impl Escape {
    const ALL: [Escape; 5] =
        [Escape::Clock, Escape::Files, Escape::Sockets, Escape::Threads, Escape::Undetected];

    /// The name of its entry in an account.
    const fn word(self) -> &'static str {
        match self {
            Escape::Clock => "clock",
            Escape::Files => "files",
            Escape::Sockets => "sockets",
            Escape::Threads => "threads",
            Escape::Undetected => "undetected",
        }
    }
}

impl Account {
    /// Counts a run with this escape.
    pub fn add_escape(&mut self, escape: Escape, description: String) {
        let entry = Entry { note: Some(description), ..Entry::once(false) };
        self.add(Topic::Escape, escape.word(), &entry);
    }

    /// Lets runs with this escape pass.
    pub fn allow_escape(&mut self, escape: Escape) {
        self.add(Topic::Escape, escape.word(), &Entry::once(true));
    }

    /// Describes each escape that is not allowed, with the line that allows it.
    #[must_use]
    pub fn escape_gaps(&self) -> Vec<String> {
        let describe = |(name, entry): (&str, &Entry)| {
            let escape = Escape::ALL.into_iter().find(|escape| escape.word() == name)?;
            let note = entry.note.as_ref().filter(|_| entry.completed == 0)?;
            Some(format!(
                "{note}. To accept that, add `.allow_escape(schism::Escape::{escape:?})` to the check"
            ))
        };
        self.of(Topic::Escape).filter_map(describe).collect()
    }
}
