//! The mutants of SWIM. Each is a hook that changes the library's configuration or its messages.

use crate::Config;
use crate::codec::{self, read_header};
use crate::member::{Hooks, Member};
use crate::shared_state::SharedState;
use foca::Message;
use schism::Io;
use schism_core::built_in::MutantInfo;
use std::time::Duration;

#[cfg(test)]
mod tests;

/// A mutant of the SWIM member.
#[derive(Clone, Copy)]
pub struct Mutant {
    /// Its description.
    pub info: MutantInfo,
    hooks: fn() -> Box<dyn Hooks>,
}

impl Mutant {
    /// Returns a function that starts members with this bug.
    pub fn boot(&self, config: Config) -> impl Fn(&mut Io<Member>) -> Member + Send + Sync + Clone {
        let hooks = self.hooks;
        move |io| Member::open(config, Some(hooks()), io)
    }
}

/// All mutants of SWIM, sorted by id.
#[must_use]
pub fn all() -> &'static [Mutant] {
    MUTANTS
}

const MUTANTS: &[Mutant] = schism_core::mutants! {
    "PM23" "refuted-too-weakly": "a suspicion is refuted without a higher incarnation",
        bug: RefutedWithoutIncarnation, nodes: 3, known_steps: 1,
        caught_by: ["membership: a refuted suspicion ends",
            "membership: a responsive member is not declared down", "membership"];
    "PM24" "dead-forgotten": "members that are down are forgotten at once",
        bug: DownForgotten, nodes: 3, known_steps: 1,
        caught_by: ["membership: a member that is down stays down", "membership"];
    "PM25" "down-notice-ignored": "a member ignores notices that it was declared down",
        bug: DownNoticeIgnored, nodes: 3, known_steps: 1,
        caught_by: ["membership: no member floods the network",
            "membership: all members agree in the end", "membership", "converges"];
    "PM26" "updates-not-sent": "membership updates are not attached to messages",
        bug: UpdatesNotAttached, nodes: 3, known_steps: 1,
        caught_by: ["membership: news of a failure spreads",
            "membership: all members agree in the end", "membership"];
};

/// PM23: all messages carry the first incarnation, even after a refutation.
struct RefutedWithoutIncarnation;

impl Hooks for RefutedWithoutIncarnation {
    fn alter_outgoing(&self, bytes: &mut Vec<u8>) {
        rewrite_header(bytes, |header| header.src_incarnation = 0);
    }
}

/// PM24: members that are down are forgotten almost at once.
struct DownForgotten;

impl Hooks for DownForgotten {
    fn configure(&self, config: &mut foca::Config) {
        config.remove_down_after = Some(Duration::from_millis(1));
    }
}

/// PM25: if a member that is considered down reports that this one is down, the notice is treated
/// as gossip. Both then send each other the same notice forever.
struct DownNoticeIgnored;

impl Hooks for DownNoticeIgnored {
    fn alter_incoming(&self, bytes: &mut Vec<u8>, shared: &SharedState) {
        rewrite_header(bytes, |header| {
            let known = shared.known(header.src.node());
            let down = known.is_some_and(|known| !known.status.is_active());
            if down && header.message == Message::TurnUndead {
                header.message = Message::Gossip;
            }
        });
    }
}

/// PM26: messages carry no updates, except for the feed that a joining member gets.
struct UpdatesNotAttached;

impl Hooks for UpdatesNotAttached {
    fn alter_outgoing(&self, bytes: &mut Vec<u8>) {
        let mut rest = &bytes[..];
        let Ok(header) = read_header(&mut rest) else { return };
        if matches!(header.message, Message::Feed | Message::Broadcast) {
            return;
        }
        let Some((count, updates)) = rest.split_first_chunk::<2>() else { return };
        let length = usize::from(u16::from_be_bytes(*count)) * codec::MEMBER_SIZE;
        let broadcasts = updates.get(length..).unwrap_or_default().to_vec();
        let header = bytes.len() - rest.len();
        bytes.truncate(header);
        bytes.extend_from_slice(&[0, 0]);
        bytes.extend_from_slice(&broadcasts);
    }
}

/// Changes the header of an encoded message.
fn rewrite_header(
    bytes: &mut Vec<u8>,
    change: impl FnOnce(&mut foca::Header<crate::codec::MemberId>),
) {
    let mut rest = &bytes[..];
    let Ok(mut header) = read_header(&mut rest) else { return };
    let body = rest.to_vec();
    change(&mut header);
    bytes.clear();
    codec::write_header(&header, bytes);
    bytes.extend_from_slice(&body);
}
