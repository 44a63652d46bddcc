//! The part of an account that says which services the tests of an application have reached, and how these responded.

use super::{Account, Entry, Topic};
use schism_core::fault::TestKind;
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
