//! Runs the membership library foca (SWIM) as a node that Schism can check, together with variants
//! that contain known bugs ([`mutants`]).

use schism::NodeId;
use schism_reference::fact::NodeSet;
use std::fmt;
use std::time::Duration;

mod codec;
pub mod member;
pub mod mutants;
mod rules;
mod shared_state;
pub mod targets;
#[cfg(test)]
mod tests;

/// Configuration of a member, the same on every node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Config {
    /// In each of these periods a member probes one other. All other times scale with it, based on
    /// the library's configuration for a local network, where it is one second.
    pub period: Duration,
    /// Group size for which the library is configured; `None` for the number of nodes.
    pub size: Option<u32>,
    /// Number of contacts: the nodes with the lowest ids, to which others announce themselves.
    pub contacts: u32,
    /// Whether a node joins when it starts, and not only when a client asks it to.
    pub joins_at_start: bool,
    /// Minimum number of messages that carry each update.
    pub min_transmissions: u8,
    /// Number of periods between two announcements to members that are down.
    pub announce_to_down_every: u32,
    /// Number of periods between two announcements of a member that has had no answer yet.
    pub announce_every: u32,
    /// Whether gauges report the steps in which the library breaks a rule of SWIM. This makes a run slower.
    pub checks_library: bool,
}

impl Default for Config {
    /// Ten times faster than on a local network, so that a short run covers much of the protocol.
    /// Lost members are contacted more often, as tests need it.
    fn default() -> Config {
        Config {
            period: Duration::from_millis(100),
            min_transmissions: 10,
            announce_to_down_every: 10,
            announce_every: 2,
            ..Config::lan()
        }
    }
}

impl Config {
    /// The library's configuration for a local network: one probe per second, and a single contact.
    #[must_use]
    pub const fn lan() -> Config {
        Config {
            period: Duration::from_secs(1),
            size: None,
            contacts: 1,
            joins_at_start: true,
            min_transmissions: 1,
            announce_to_down_every: 65,
            announce_every: 1,
            checks_library: false,
        }
    }

    /// How long a member is suspected before it is declared down, in a group of this size.
    #[must_use]
    pub fn suspicion(&self, nodes: u32) -> Duration {
        member::library_config(*self, nodes).suspect_to_down_after
    }
}

/// Timers that a member sets.
#[derive(Clone, Debug)]
pub enum Timer {
    /// A timer of the library, with the generation of the node when it was set.
    Library(::foca::Timer<codec::MemberId>, u32),
    /// Time to announce itself again, because nobody has answered.
    Announce,
}

/// The view of a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Status {
    /// The node's id.
    pub id: NodeId,
    /// Its current generation, which grows each time it rejoins.
    pub generation: u32,
    /// Whether it is a member or tries to become one.
    pub joined: bool,
    /// Whether it is in contact with other members.
    pub connected: bool,
    /// Number of other members it knows, including suspects.
    pub member_count: u32,
    /// The other members that it knows, limited to the first 64 nodes.
    pub members: NodeSet,
}

impl fmt::Debug for Status {
    /// Formats like `n1.2 sees n2 n3`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.id, self.generation)?;
        if !self.joined {
            return f.write_str(" is no member");
        }
        if self.member_count == 0 {
            return f.write_str(" sees nobody");
        }
        f.write_str(" sees")?;
        for node in self.members.iter() {
            write!(f, " {node}")?;
        }
        let more = self.member_count.saturating_sub(self.members.len());
        if more > 0 { write!(f, " and {more} more") } else { Ok(()) }
    }
}
