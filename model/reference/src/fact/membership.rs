//! Facts that a member of a gossip group reports about itself and the others, in the terms of SWIM,
//! with their text form.
//!
//! A member is identified by its node and a generation. A node that restarts, or rejoins after it
//! was declared down, has a new generation, and beliefs about the old one do not apply to it.

use schism_history::id::NodeId;
use std::fmt;
use std::str::FromStr;

/// One fact that a member reports.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum MemberFact {
    /// The node joined the group with this generation and announces itself until another member
    /// answers. Report it before the first message that carries the generation. A crash or a
    /// [`MemberFact::Left`] erases what the node believed about others.
    Joined {
        /// Higher than all earlier generations of the node.
        generation: u64,
    },
    /// The node left the group on purpose.
    Left,
    /// The node changed its belief about another member. Report each change.
    Believes {
        /// The other member.
        of: NodeId,
        /// Generation of the other member.
        generation: u64,
        /// Believed status of the other member.
        standing: MemberStatus,
        /// Incarnation of the other member that the belief refers to.
        incarnation: u64,
    },
    /// The node learned that it is suspected and answers with a new incarnation. Report it before
    /// the first message that carries the incarnation.
    Refutes {
        /// Higher than all earlier incarnations of the same generation.
        incarnation: u64,
    },
    /// A broadcast reached this node. The member that sends the broadcast reports it too.
    ReceivedBroadcast {
        /// The broadcast value.
        value: u64,
    },
    /// Number of messages that the node sent since it last reported this fact.
    Sent {
        /// Number of messages.
        messages: u64,
        /// Length of the period, in milliseconds.
        within_ms: u64,
    },
}

/// The belief of a member about the health of another one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum MemberStatus {
    /// The member answers.
    Alive,
    /// The member did not answer, neither directly nor through others.
    Suspect,
    /// The member did not refute the suspicion in time, or it left.
    Down,
}

impl MemberStatus {
    /// Whether a member with this status still counts as part of the group.
    #[must_use]
    pub const fn is_active(self) -> bool {
        !matches!(self, MemberStatus::Down)
    }
}

impl fmt::Display for MemberStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MemberStatus::Alive => "alive",
            MemberStatus::Suspect => "suspect",
            MemberStatus::Down => "down",
        })
    }
}

impl fmt::Display for MemberFact {
    /// Writes for example `believes n2.1 suspect (incarnation 3)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            MemberFact::Joined { generation } => write!(f, "joins as generation {generation}"),
            MemberFact::Left => f.write_str("leaves"),
            MemberFact::Believes { of, generation, standing, incarnation } => {
                write!(f, "believes {of}.{generation} {standing} (incarnation {incarnation})")
            }
            MemberFact::Refutes { incarnation } => {
                write!(f, "refutes with incarnation {incarnation}")
            }
            MemberFact::ReceivedBroadcast { value } => write!(f, "hears {value}"),
            MemberFact::Sent { messages, within_ms } => {
                write!(f, "sent {messages} messages in {within_ms} ms")
            }
        }
    }
}

const EXPECTED_FORMS: &str = "expected `joins as generation 1`, `leaves`, `believes n2.1 suspect \
                     (incarnation 3)`, `refutes with incarnation 4`, `hears 81` or `sent 7 \
                     messages in 100 ms`";

impl FromStr for MemberFact {
    type Err = String;

    fn from_str(text: &str) -> Result<MemberFact, String> {
        parse_fact(text).ok_or_else(|| EXPECTED_FORMS.to_owned())
    }
}

fn parse_fact(text: &str) -> Option<MemberFact> {
    let words: Vec<&str> = text.split_whitespace().collect();
    Some(match words[..] {
        ["joins", "as", "generation", n] => MemberFact::Joined { generation: n.parse().ok()? },
        ["leaves"] => MemberFact::Left,
        ["believes", member, status, "(incarnation", n] => {
            let (of, generation) = member.strip_prefix('n')?.split_once('.')?;
            MemberFact::Believes {
                of: NodeId(of.parse().ok()?),
                generation: generation.parse().ok()?,
                standing: match status {
                    "alive" => MemberStatus::Alive,
                    "suspect" => MemberStatus::Suspect,
                    "down" => MemberStatus::Down,
                    _ => return None,
                },
                incarnation: n.strip_suffix(')')?.parse().ok()?,
            }
        }
        ["refutes", "with", "incarnation", n] => {
            MemberFact::Refutes { incarnation: n.parse().ok()? }
        }
        ["hears", n] => MemberFact::ReceivedBroadcast { value: n.parse().ok()? },
        ["sent", messages, "messages", "in", ms, "ms"] => {
            MemberFact::Sent { messages: messages.parse().ok()?, within_ms: ms.parse().ok()? }
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_round_trip_through_text() {
        let believes = |standing| MemberFact::Believes {
            of: NodeId(12),
            generation: 3,
            standing,
            incarnation: 65_535,
        };
        for fact in [
            MemberFact::Joined { generation: 4_097 },
            MemberFact::Left,
            believes(MemberStatus::Alive),
            believes(MemberStatus::Suspect),
            believes(MemberStatus::Down),
            MemberFact::Refutes { incarnation: 1 },
            MemberFact::ReceivedBroadcast { value: 81 },
            MemberFact::Sent { messages: 7, within_ms: 100 },
        ] {
            assert_eq!(fact.to_string().parse(), Ok(fact));
        }
        assert_eq!(
            believes(MemberStatus::Suspect).to_string(),
            "believes n12.3 suspect (incarnation 65535)"
        );
        assert_eq!("believes n12 alive".parse::<MemberFact>(), Err(EXPECTED_FORMS.to_owned()));
    }
}
