//! The content of a protocol model's log entry as one number, which is also its digest.
//!
//! 0 is an empty entry and a small number is a client's request, counted from 1. If the highest bit
//! is set, the entry is a configuration.

/// Marks a configuration: the lowest five bits are the voters, the next five the outgoing voters.
const VOTERS: u16 = 1 << 15;
const SET: u16 = (1 << 5) - 1;

/// The content of an entry that installs this configuration.
pub const fn of_voters(now: u8, outgoing: u8) -> u16 {
    VOTERS | now as u16 | (outgoing as u16) << 5
}

/// The voters and the outgoing voters, if the entry is a configuration.
pub const fn voters(content: u16) -> Option<(u8, u8)> {
    if content & VOTERS == 0 {
        return None;
    }
    Some(((content & SET) as u8, (content >> 5 & SET) as u8))
}

/// The number of the request, if the entry is one.
#[inline]
pub const fn request(content: u16) -> Option<u8> {
    if content == 0 || content & VOTERS != 0 { None } else { Some(content as u8) }
}

/// A short text for people.
pub fn describe(content: u16) -> String {
    match (voters(content), request(content)) {
        (Some((now, 0)), _) => format!("voters {now:03b}"),
        (Some((now, outgoing)), _) => format!("voters {now:03b} and {outgoing:03b}"),
        (None, Some(number)) => format!("c0#{}", number - 1),
        (None, None) => "empty".to_owned(),
    }
}
