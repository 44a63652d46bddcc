//! The part of an account that says which services the tests of an application have reached, and how these responded.

use super::{Account, Entry, Topic};
use schism_core::fault::TestKind;
use schism_history::numbers::format_number;
use std::collections::BTreeMap;

/// The entry of [`Topic::Reach`] for a target file with a `client`, whose operations are evidence of their own.
pub const CLIENTS: &str = "clients";

/// The end of a sentence on tests with these counts, if they have shown nothing.
fn shortfall(reach: &Entry) -> Option<String> {
    match *reach {
        Entry { completed: 0, incomplete: 1.., note: None, .. } => {
            Some("got no response".to_owned())
        }
        Entry { completed: 0, incomplete: 1.., .. } => {
            Some(reach.with_note("got only server errors".to_owned(), ", such as "))
        }
        Entry { tried: tried @ 1.., skipped, .. } if skipped == tried => {
            Some("reached no service".to_owned())
        }
        _ => None,
    }
}

impl Account {
    fn gap_of_tests(&self, subject: &str, is_included: fn(TestKind) -> bool) -> Option<String> {
        let mut sum = Entry::default();
        let is_counted =
            |name: &str| name == CLIENTS || TestKind::of(name).is_some_and(is_included);
        self.of(Topic::Reach).filter(|(name, _)| is_counted(name)).for_each(|(_, it)| sum.add(it));
        let advice = match sum.incomplete {
            0 => "check their programs, hosts and ports",
            _ => "see the output of the services",
        };
        Some(format!("the {subject} {}; {advice}", shortfall(&sum)?))
    }

    /// A sentence if no test has reached a service, or no request got a response other than a server error.
    pub fn reach_gap(&self) -> Option<String> {
        self.gap_of_tests("tests", |_| true)
    }

    /// The same for the drivers of a search. Without their requests, the other tests check an idle system.
    pub(super) fn driver_gap(&self) -> Option<String> {
        self.gap_of_tests("drivers", TestKind::is_driver)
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
        let notes = [
            ("responses", "", Vec::from_iter(responses).join(" · ")),
            ("unused", "no request went to ", Vec::from_iter(unused.map(|it| it.0)).join(", ")),
            ("outside", "called, but unreachable: ", Vec::from_iter(hosts).join(", ")),
            ("unserved", "", Vec::from_iter(tests).join("; ")),
        ];
        let notes = notes.into_iter().filter(|(.., list)| !list.is_empty());
        notes.map(|(label, start, list)| (label, format!("{start}{list}"))).collect()
    }
}
