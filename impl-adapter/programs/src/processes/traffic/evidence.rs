//! Decides what the statuses of the responses to a test command prove. They can prove that its requests failed. A
//! success proves less, since a service that cannot do its work still completes handshakes and health checks. Control
//! cases and the effects of requests show the rest.

use schism::{NodeId, Time};
use schism_core::secrets::Secrets;
use schism_recording::behaviour::{Account, Entry, Topic};
use std::collections::{BTreeMap, BTreeSet};

/// A run of a test counts further kinds of request as one.
const KINDS_MAX: usize = 32;
const OTHER_KINDS: &str = "other requests";

/// The purpose of a kind of request, as far as the protocol itself defines it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Intent {
    /// It has a safe method of HTTP (RFC 9110, section 9.2.1). A status such as 404 is then an answer, too.
    Read,
    /// It has another method of HTTP.
    Change,
    Unspecified,
}

impl Intent {
    fn of(kind: &str) -> Intent {
        match kind.split_once(" /").map(|(method, _)| method) {
            Some("GET" | "HEAD" | "OPTIONS" | "TRACE") => Intent::Read,
            Some("gRPC") | None => Intent::Unspecified,
            Some(_) => Intent::Change,
        }
    }
}

/// Whether a status of HTTP, gRPC, PostgreSQL or Redis says that the request was carried out.
fn is_success(status: &str) -> bool {
    // These redirections ask the client to repeat the request elsewhere.
    let is_done = |code: u16| code < 400 && ![301, 307, 308].contains(&code);
    status.parse().map_or(["ok", "gRPC OK"].contains(&status), is_done)
}

/// The knowledge about a run and its target file that decides what responses show.
pub(in crate::processes) struct Judging<'a> {
    pub name_of: &'a dyn Fn(NodeId) -> String,
    pub secrets: &'a Secrets,
    /// The key `expected-errors`.
    pub expected_errors: &'a [String],
    pub first_fault: Option<Time>,
    pub last_fault: Option<Time>,
}

impl Judging<'_> {
    fn name_of_kind(&self, kind: &str) -> String {
        let mut name = kind.to_owned();
        self.secrets.hide_in_name(&mut name);
        name
    }

    fn name_of_request(&self, kind: &str, server: NodeId) -> String {
        format!("{} at {}", self.name_of_kind(kind), (self.name_of)(server))
    }

    fn precedes_faults(&self, time: Time) -> bool {
        self.first_fault.is_none_or(|fault| time < fault)
    }

    pub(super) fn precedes_last_fault(&self, time: Time) -> bool {
        self.last_fault.is_some_and(|fault| time <= fault)
    }

    fn is_served(&self, kind: &str, status: &str) -> bool {
        let forms = [kind, status, &format!("{kind} {status}")];
        is_success(status) || self.expected_errors.iter().any(|it| forms.contains(&it.trim()))
    }
}

/// One response to a test.
pub(super) struct Response<'a> {
    pub status: &'a str,
    pub is_server_error: bool,
    /// Whether the server has written a file or called another node since the request.
    pub has_effect: bool,
    pub at: Time,
}

/// The responses with one status to one kind of request at one node.
struct Responses {
    count: u64,
    first: Time,
    /// The position of the last one among all responses to its test.
    last: u64,
    is_server_error: bool,
    has_effect: bool,
}

/// The traffic of one run of a test command.
#[derive(Default)]
pub(super) struct TestRequests {
    pub has_connected: bool,
    /// Whether it has exchanged data that is no request with a response, or that could not be decoded.
    pub has_other_data: bool,
    pub has_undecoded_data: bool,
    /// By the server, the kind of request and the status.
    responses: BTreeMap<(NodeId, String, String), Responses>,
    response_count: u64,
    /// For each server and kind of request, the time of the first one, and whether any has had a response.
    requests: BTreeMap<(NodeId, String), (Time, bool)>,
}

impl TestRequests {
    pub(super) fn has_asked(&self) -> bool {
        self.has_other_data || !self.requests.is_empty()
    }

    pub(super) fn note_request(&mut self, server: NodeId, kind: &str, at: Time) {
        if self.requests.len() < KINDS_MAX {
            self.requests.entry((server, kind.to_owned())).or_insert((at, false));
        }
    }

    /// Notes that a request has had a response of any form.
    pub(super) fn note_answer(&mut self, server: NodeId, kind: String) {
        self.requests.entry((server, kind)).and_modify(|(_, is_answered)| *is_answered = true);
    }

    pub(super) fn note_response(&mut self, server: NodeId, kind: String, response: &Response<'_>) {
        let Response { status, is_server_error, has_effect, at } = *response;
        self.note_answer(server, kind.clone());
        let mut key = (server, kind, status.to_owned());
        if key.1.is_empty()
            || self.responses.len() >= KINDS_MAX && !self.responses.contains_key(&key)
        {
            OTHER_KINDS.clone_into(&mut key.1);
        }
        self.response_count += 1;
        let new = Responses { count: 0, first: at, last: 0, is_server_error, has_effect };
        let responses = self.responses.entry(key).or_insert(new);
        responses.count += 1;
        responses.last = self.response_count;
        responses.has_effect |= has_effect;
    }

    /// See [`OwnChecks::early_requests`](schism::trace::OwnChecks::early_requests).
    pub(super) fn add_early_requests(
        &self,
        all: &mut BTreeMap<String, bool>,
        judging: &Judging<'_>,
    ) {
        for ((_, kind, status), responses) in &self.responses {
            if judging.precedes_last_fault(responses.first) {
                *all.entry(judging.name_of_kind(kind)).or_default() |=
                    judging.is_served(kind, status);
            }
        }
    }

    /// Whether a success shows that the test was served. If some kind of request has always failed, the others may
    /// only have prepared it. They count then if they have changed something, or if the test has gone on with them.
    fn is_served(&self, judging: &Judging<'_>) -> bool {
        let all = self
            .responses
            .iter()
            .map(|((_, kind, status), it)| (kind, judging.is_served(kind, status), it));
        let successes = all.clone().filter(|(_, is_served, _)| *is_served);
        let served_kinds: BTreeSet<&String> = successes.clone().map(|(kind, ..)| kind).collect();
        let failures = all.filter(|(kind, _, it)| match it.is_server_error {
            _ if served_kinds.contains(kind) => false,
            true => judging.precedes_faults(it.first),
            false => Intent::of(kind) != Intent::Read,
        });
        let last_failure = failures.map(|(.., it)| it.last).max();
        successes.into_iter().any(|(kind, _, it)| match Intent::of(kind) {
            Intent::Read => last_failure.is_none(),
            Intent::Change => true,
            Intent::Unspecified => it.has_effect || Some(it.last) > last_failure,
        })
    }

    /// Adds the counts of [`Topic::Request`] and [`Topic::Reach`] for the test with this name.
    pub(super) fn add_to(self, account: &mut Account, name: &str, judging: &Judging<'_>) {
        // A request may wait for an event by design, so this is only a caution.
        for ((server, kind), (first, is_answered)) in &self.requests {
            if !is_answered && judging.precedes_faults(*first) {
                let entry = Entry { note: Some("no response".to_owned()), ..Entry::once(false) };
                account.add(Topic::Request, &judging.name_of_request(kind, *server), &entry);
            }
        }
        let has_succeeded = self.has_other_data || self.is_served(judging);
        let has_waited = self.requests.values().any(|(_, is_answered)| !is_answered);
        let mut shortfalls = BTreeMap::new();
        for ((server, kind, status), responses) in self.responses {
            let Responses { count, first, is_server_error, .. } = responses;
            let is_served = judging.is_served(&kind, &status);
            if !is_served {
                let errors = if is_server_error { "server errors" } else { "errors" };
                let text = format!("{errors}, such as {status} from {}", (judging.name_of)(server));
                shortfalls.insert(!is_server_error, text);
            }
            let is_unexcused = is_server_error && judging.precedes_faults(first);
            let entry = Entry {
                tried: count,
                completed: if is_served { count } else { 0 },
                incomplete: (is_unexcused && !is_served).into(),
                skipped: if is_served || is_server_error { 0 } else { count },
                note: (!is_served).then_some(status),
            };
            account.add(Topic::Request, &judging.name_of_request(&kind, server), &entry);
        }
        let note = shortfalls.into_values().next().filter(|_| !has_succeeded);
        let entry = Entry {
            incomplete: (!has_succeeded && (has_waited || note.is_some())).into(),
            skipped: (!has_succeeded && !self.has_connected).into(),
            note,
            ..Entry::once(has_succeeded)
        };
        account.add(Topic::Reach, name, &entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A test with these exchanges. An empty status is no response, and a status with `!` has had an effect.
    fn test_with(exchanges: &[(&str, &str)]) -> TestRequests {
        let mut test = TestRequests { has_connected: true, ..TestRequests::default() };
        for (at, (kind, status)) in (0..).map(Time).zip(exchanges) {
            test.note_request(NodeId(1), kind, at);
            if !status.is_empty() {
                let is_server_error = status.starts_with('5') || status.ends_with("OOM");
                let (has_effect, status) = (status.ends_with('!'), status.trim_end_matches('!'));
                let response = Response { status, is_server_error, has_effect, at };
                test.note_response(NodeId(1), (*kind).to_owned(), &response);
            }
        }
        test
    }

    /// A fault comes between the third exchange and the fourth.
    fn judge<T>(expected_errors: &[String], use_it: impl FnOnce(&Judging<'_>) -> T) -> T {
        use_it(&Judging {
            name_of: &|_| "api".to_owned(),
            secrets: &Secrets::default(),
            expected_errors,
            first_fault: Some(Time(3)),
            last_fault: Some(Time(2)),
        })
    }

    fn account(exchanges: &[(&str, &str)], expected_errors: &[String]) -> Account {
        let mut account = Account::default();
        judge(expected_errors, |it| {
            test_with(exchanges).add_to(&mut account, "parallel_driver_a", it);
        });
        account
    }

    #[test]
    fn a_request_without_any_response_is_named() {
        let list = ("GET /orders/*", "200");
        let account = account(&[list, list, ("POST /orders", ""), ("POST /late", "")], &[]);
        let failing = account.of(Topic::Request).filter(|(_, entry)| entry.completed == 0);
        assert_eq!(Vec::from_iter(failing.map(|(name, _)| name)), ["POST /orders at api"]);
        assert!(account.gaps().is_empty());
    }

    #[test]
    fn a_success_that_only_prepares_a_failing_request_is_no_evidence() {
        let (list, order) = (("GET /orders", "200"), ("POST /orders", "500"));
        let missing = ("INSERT t", "error 42P01");
        for (exchanges, gap) in [
            (&[list][..], ""),
            (&[list, ("GET /orders/*", "404")], ""),
            (&[list, list, list, order], ""),
            (&[list, order], "got only server errors"),
            (&[("GET /how-are-you", "200!"), ("POST /orders", "401")], "got only errors"),
            (&[("POST /orders", "401"), list], "got only errors"),
            (&[("POST /orders", "307")], "got only errors"),
            (&[("POST /orders", "")], "got no response"),
            (&[list, order, ("POST /orders", "201")], ""),
            (&[("POST /orders", "201"), ("POST /invalid", "400")], ""),
            (&[("GET /orders", "404")], "got only errors"),
            (&[("POST /token/issue", "200"), ("POST /token/refresh", "500")], "always got"),
            (&[("HELLO", "ok"), ("SET", "error OOM")], "only server errors"),
            (&[("CLIENT", "error ERR"), ("SET", "ok")], ""),
            (&[("INCR", "ok"), ("INCR", "error ERR")], ""),
            (&[("SELECT", "ok"), ("BEGIN", "ok"), missing], "42P01"),
            (&[("INSERT orders", "ok!"), missing], ""),
        ] {
            let found = account(exchanges, &[]).gaps().join("\n");
            assert!(
                found.contains(gap) && found.is_empty() == gap.is_empty(),
                "{exchanges:?}: {found}"
            );
        }
    }

    #[test]
    fn requests_after_the_last_fault_are_not_early() {
        let test = test_with(&[
            ("PUT /a", "201"),
            ("PUT /b", "403"),
            ("PUT /a", "500"),
            ("GET /a", "200"),
        ]);
        let mut early = BTreeMap::new();
        judge(&[], |judging| test.add_early_requests(&mut early, judging));
        assert_eq!(
            Vec::from_iter(early),
            [("PUT /a".to_owned(), true), ("PUT /b".to_owned(), false)]
        );
    }

    #[test]
    fn an_expected_error_counts_as_a_success() {
        for (expected, is_enough) in [
            ("POST /crash", true),
            ("500", true),
            ("POST /crash 500", true),
            ("POST /crash 502", false),
        ] {
            let found = account(&[("POST /crash", "500")], &[expected.to_owned()]).gaps();
            assert_eq!(found.is_empty(), is_enough, "{expected}: {found:?}");
        }
    }
}
