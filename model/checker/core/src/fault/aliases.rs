//! The names that other tools and the literature use for faults. A fault model accepts them, and is always written
//! with the main names, so that earlier releases can read it.

/// The main name of a fault, and its aliases.
pub const FAULT_ALIASES: &[(&str, &[&str])] = &[
    ("crashes", &["crash", "kill"]),
    ("power-loss", &["power-failure"]),
    ("stops", &["stop", "shutdown"]),
    ("pauses", &["pause"]),
    ("partitions", &["partition", "network-partition", "network-partitions"]),
    ("holds", &["hold"]),
    ("loss", &["packet-loss", "message-loss", "drop"]),
    ("delays", &["delay", "latency"]),
    ("doubles", &["duplication", "duplicate", "duplicates"]),
    ("overtaking", &["reordering", "reorder"]),
    ("congestion", &["bandwidth"]),
    ("hurry", &["clock-jump", "clock-jumps"]),
    ("slowness", &["slow", "slowdown"]),
    ("disk-errors", &["io-errors"]),
    ("clocks", &["clock", "clock-skew", "clock-drift"]),
    ("disk-lies", &["lost-fsync"]),
    ("damage", &["disk-corruption", "file-corruption"]),
    ("corruption", &["packet-corruption", "message-corruption"]),
    ("lookups", &["dns"]),
];

/// The word in lowercase, or the main name if it is an alias.
pub(crate) fn main_fault_name(written: &str) -> String {
    let word = written.to_ascii_lowercase();
    let row = FAULT_ALIASES.iter().find(|(_, aliases)| aliases.contains(&word.as_str()));
    row.map_or(word, |(name, _)| (*name).to_owned())
}

#[cfg(test)]
mod tests {
    use super::FAULT_ALIASES;
    use crate::fault::Nemesis;

    #[test]
    fn an_alias_means_the_same_as_its_main_name() {
        let parse = |text: &str| text.parse::<Nemesis>().expect(text);
        for (name, aliases) in FAULT_ALIASES {
            for alias in *aliases {
                assert_eq!(parse(alias), parse(name), "{alias}");
            }
        }
        assert_eq!(parse("Kill of leader, reorder"), parse("crashes of leader, overtaking"));
    }
}
