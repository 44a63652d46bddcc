//! The part of an account that says which services the tests of an application have reached, and how these responded.

use super::{Account, Entry, Topic};
use schism_core::fault::{BAD_REPLIES, TestKind};
use schism_history::numbers::format_number;
use std::collections::BTreeMap;

/// The entry of [`Topic::Reach`] for a target file with a `client`, whose operations are evidence of their own.
pub const CLIENTS: &str = "clients";

/// A pass names at most this number of kinds of request that never succeeded.
const FAILING_REQUESTS_MAX: usize = 3;

/// The end of a sentence on tests with these counts, if they have shown nothing.
pub(super) fn shortfall(reach: &Entry) -> Option<String> {
    match *reach {
        Entry { completed: 0, incomplete: 1.., note: None, .. } => {
            Some("got no response".to_owned())
        }
        Entry { completed: 0, incomplete: 1.., .. } => {
            Some(reach.with_note("got only".to_owned(), " "))
        }
        Entry { tried: tried @ 1.., skipped, .. } if skipped == tried => {
            Some("reached no service".to_owned())
        }
        _ => None,
    }
}

impl Account {
    /// The counts of the clients and of some kinds of test together.
    pub(super) fn reach_of(&self, is_included: fn(TestKind) -> bool) -> Entry {
        let mut sum = Entry::default();
        let is_counted =
            |name: &str| name == CLIENTS || TestKind::of(name).is_some_and(is_included);
        self.of(Topic::Reach).filter(|(name, _)| is_counted(name)).for_each(|(_, it)| sum.add(it));
        sum
    }

    /// The dependencies that never returned an injected error in a search, with the reasons.
    pub(super) fn dependency_notes(&self) -> Vec<(&'static str, String)> {
        let is_claimed = self.of(Topic::Fault).any(|(name, _)| name == BAD_REPLIES);
        let is_search = self.small_cases.single_faults.total > 0;
        let mut roles: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (role, entry) in self.of(Topic::Dependency) {
            let reason = match entry {
                Entry { completed: 1.., .. } => continue,
                _ if !is_search => continue,
                _ if !is_claimed => " (add `bad-replies` to `survives`)",
                _ if entry.skipped == entry.tried => {
                    " (encrypted or unknown protocol: replies can only be cut short or slowed)"
                }
                _ => " (search longer)",
            };
            roles.entry(reason).or_default().push(role);
        }
        let describe = |(reason, roles): (&str, Vec<&str>)| {
            ("left out", format!("error replies from {}{reason}", roles.join(", ")))
        };
        roles.into_iter().map(describe).collect()
    }

    /// The responses of each service, and the services, hosts and tests that need a look. Each text has a label.
    pub(super) fn service_notes(&self) -> Vec<(&'static str, String)> {
        let mut services: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (name, entry) in self.of(Topic::Response) {
            let (service, status) = name.split_once(' ').unwrap_or((name, ""));
            let count = format_number(entry.tried);
            services.entry(service).or_default().push(format!("{status} ×{count}"));
        }
        let responses =
            services.iter().map(|(name, counts)| format!("{name}: {}", counts.join(", ")));
        let unused = self.of(Topic::Service).filter(|(_, entry)| entry.completed == 0);
        let hosts = self.of(Topic::Host).map(|(name, _)| name);
        let tests = self
            .of(Topic::Reach)
            .filter_map(|(name, it)| Some(format!("{name} {}", shortfall(it)?)));
        let failing = self.of(Topic::Request).filter(|(_, entry)| entry.completed == 0);
        let failing =
            failing.map(|(name, it)| it.with_note(format!("`{name}` never succeeded"), ": "));
        let notes = [
            ("responses", "", Vec::from_iter(responses).join(" · ")),
            ("unused", "no request went to ", Vec::from_iter(unused.map(|it| it.0)).join(", ")),
            ("outside", "called, but unreachable: ", Vec::from_iter(hosts).join(", ")),
            ("unserved", "", Vec::from_iter(tests).join("; ")),
            ("unserved", "", Vec::from_iter(failing.take(FAILING_REQUESTS_MAX)).join("; ")),
        ];
        let notes = notes.into_iter().filter(|(.., list)| !list.is_empty());
        notes.map(|(label, start, list)| (label, format!("{start}{list}"))).collect()
    }
}
