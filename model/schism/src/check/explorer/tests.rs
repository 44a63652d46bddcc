//! Tests the Explorer over HTTP.

use super::simulation_model::tests::simulation_model;
use super::*;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

/// Requests a path with this `Host` header. Returns the status line, and all that follows it.
fn ask(port: u16, host: &str, path: &str) -> (String, String) {
    ask_by("GET", port, host, path)
}

fn ask_by(method: &str, port: u16, host: &str, path: &str) -> (String, String) {
    ask_with(port, &format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\nAccept: */*\r\n"))
}

/// Sends a request with this request line and these headers.
fn ask_with(port: u16, head: &str) -> (String, String) {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("it listens");
    write!(stream, "{head}\r\n").expect("it listens");
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("the answer is text, and ends");
    let (status, rest) = text.split_once("\r\n").expect("an answer has a status");
    (status.to_owned(), rest.to_owned())
}

#[test]
fn requests_for_other_hosts_are_rejected() {
    let (explorer, _) = simulation_model(false, "").open("it", 0).expect("there is a port");
    let port = served(explorer);
    let (status, page) = ask(port, &format!("localhost:{port}"), "/");
    assert_eq!(status, "HTTP/1.1 200 OK");
    assert!(page.contains("Stateright Explorer"), "{page}");
    for host in ["127.0.0.1", "127.0.0.1:3000", "[::1]:3000", "LOCALHOST"] {
        assert_eq!(ask(port, host, "/.status").0, "HTTP/1.1 200 OK", "{host}");
    }
    for host in ["example.org", "example.org:3000", "127.0.0.1.example.org", "", "10.0.0.1:1"] {
        assert_eq!(ask(port, host, "/.status").0, "HTTP/1.1 403 Forbidden", "{host}");
    }
    let (status, _) = ask_by("POST", port, "localhost", "/.runtocompletion");
    assert_eq!(status, "HTTP/1.1 405 Method Not Allowed");
}

#[test]
fn requests_from_other_sites_are_rejected() {
    let (explorer, _) = simulation_model(false, "").open("it", 0).expect("there is a port");
    let port = served(explorer);
    let own = format!("http://localhost:{port}");
    for (header, is_accepted) in [
        ("Sec-Fetch-Site: same-origin", true),
        ("sec-fetch-site: none", true),
        (&format!("Origin: {own}"), true),
        ("Sec-Fetch-Site: cross-site", false),
        ("Sec-Fetch-Site: same-site", false),
        ("Origin: http://localhost:1", false),
        ("Origin: https://example.org", false),
        ("Origin: null", false),
    ] {
        let head = format!("GET /.states/0 HTTP/1.1\r\nHost: localhost:{port}\r\n{header}\r\n");
        let status = if is_accepted { "HTTP/1.1 200 OK" } else { "HTTP/1.1 403 Forbidden" };
        assert_eq!(ask_with(port, &head).0, status, "{header}");
    }
}

#[test]
fn a_path_of_any_length_is_answered_with_bounded_work() {
    let (explorer, _) = simulation_model(false, "").open("it", 0).expect("there is a port");
    let port = served(explorer);
    let path = |steps: usize| "/0".repeat(steps);
    for kind in [".states", ".schedule"] {
        let (status, _) = ask(port, "localhost", &format!("/{kind}{}", path(5_000)));
        assert_eq!(status, "HTTP/1.1 414 URI Too Long");
    }
    assert_eq!(ask(port, "localhost", &format!("/.states{}", path(20))).0, "HTTP/1.1 200 OK");
}

#[test]
fn idle_connections_do_not_keep_others_out() {
    let (explorer, _) = simulation_model(false, "").open("it", 0).expect("there is a port");
    let port = served(explorer);
    let connect = |_| TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("it listens");
    let mut idle: Vec<TcpStream> = (0..300).map(connect).collect();
    assert_eq!(ask(port, "localhost", "/.status").0, "HTTP/1.1 200 OK");
    // The oldest were closed.
    assert_eq!(idle[0].read(&mut [0]).expect("it was closed in order"), 0);
}

#[test]
fn work_is_stopped_when_its_client_leaves_or_its_time_is_over() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("there is a port");
    let address = listener.local_addr().expect("it is bound");
    let client = TcpStream::connect(address).expect("it listens");
    let (server, _) = listener.accept().expect("it was called");
    let work = |limit: Duration| {
        let stop = StopFlag::default();
        let until_stopped = || {
            while !stop.is_requested() {
                thread::yield_now();
            }
        };
        connections::work_for(&server, &stop, limit, until_stopped).expect("it ends");
    };
    work(Duration::ZERO);
    assert!(connections::is_waiting(&server));
    drop(client);
    work(Duration::MAX);
}

/// Serves in the background, and returns the port.
#[expect(clippy::disallowed_methods, reason = "who asks and who answers are two")]
fn served(explorer: Explorer) -> u16 {
    let port = explorer.port().expect("it is bound");
    std::thread::spawn(move || explorer.serve());
    port
}

#[test]
fn a_recorded_failure_is_explored_over_http() {
    let steps = "\n@10ms c0 -> n1 put k1 7\n@13ms c1 -> n2 get k1";
    let (explorer, opened) =
        simulation_model(false, steps).open("<a store>", 0).expect("there is a port");
    assert_eq!(opened.failure.as_deref(), Some("linearizable: stale read: get k1"));
    let port = served(explorer);
    let get = |path: &str| ask(port, "localhost", path);
    assert_eq!(ask(port, "example.org", "/.schedule/0").0, "HTTP/1.1 403 Forbidden");

    // The page opens at the failure, and its list of properties contains it.
    let (_, page) = get("/");
    assert!(page.contains(&format!("location.replace('#/steps/{}')", opened.path)), "{page}");
    assert!(page.contains("<b>&lt;a store&gt;</b>"), "{page}");
    let (_, script) = get("/app.js");
    assert!(script.contains("No counterexample so far") && !script.contains("Searching"));
    let (_, status) = get("/.status");
    let known = format!("[\"Always\",\"linearizable\",\"{}\"]", opened.path);
    assert!(status.contains(&known), "{status}");
    let (before, last) = opened.path.rsplit_once('/').expect("a failure has a last step");
    let (status, states) = get(&format!("/.states/{before}"));
    assert_eq!(status, "HTTP/1.1 200 OK");
    let broken = states.matches("\"state\":\"LAST MOVE\\n  ▶ n2 -> c1  ok, nothing").count();
    assert_eq!((broken, last), (1, "0"), "{states}");
    assert!(states.contains("✗ BROKEN  linearizable: stale read: get k1"), "{states}");
    assert!(states.contains("<svg"), "{states}");

    // From there, a path can leave the recording.
    let (status, beyond) = get(&format!("/.states/{}", opened.path));
    assert_eq!(status, "HTTP/1.1 200 OK");
    assert!(beyond.contains("\"action\":\"crash n1: the process dies"), "{beyond}");
    let (status, schedule) = get(&format!("/.schedule/{}", opened.path));
    assert_eq!(status, "HTTP/1.1 200 OK");
    assert!(schedule.contains("c1 -> n2  get k1\n"), "{schedule}");
    for nowhere in ["/.schedule/0/99", "/.schedule/x", "/.states/0/99/1", "/.states/9", "/none"] {
        assert_eq!(get(nowhere).0, "HTTP/1.1 404 Not Found", "{nowhere}");
    }
}

#[test]
fn a_panic_in_the_code_under_test_does_not_end_the_server() {
    let (explorer, opened) =
        simulation_model(false, "\n@0ms c0 -> n1 put k13 7").open("it", 0).expect("a port");
    let failure = opened.failure.expect("it panics");
    assert!(failure.starts_with("no panic: panic: an unlucky key"), "{failure}");
    let port = served(explorer);
    let (before, _) = opened.path.rsplit_once('/').expect("a panic has a last step");
    let (_, states) = ask(port, "localhost", &format!("/.states/{before}"));
    assert!(states.contains("an unlucky key"), "{states}");
    let (status, after) = ask(port, "localhost", &format!("/.states/{}", opened.path));
    assert_eq!((status.as_str(), after.ends_with("\r\n\r\n[]")), ("HTTP/1.1 200 OK", true));
    assert_eq!(ask(port, "localhost", "/.status").0, "HTTP/1.1 200 OK");
}

/// Only paths of two steps have a schedule.
struct ShortPaths;

impl ExploredNodes for ShortPaths {
    fn begin_request(&self) -> StopFlag {
        StopFlag::default()
    }

    fn schedule(&self, indices: &[usize]) -> Option<String> {
        (indices.len() < 3).then(|| "x".to_owned())
    }
}

fn page() -> ExplorerPage {
    ExplorerPage {
        title: "<raft>".to_owned(),
        known_failure: Some(("is \"it\"".to_owned(), "it <is>".to_owned())),
        opening_path: vec![0, 4, 2],
        nodes: Some(Arc::new(ShortPaths)),
    }
}

#[test]
fn a_known_failure_is_added_to_the_property_list() {
    let list = r#"{"model":"a::B","properties":[["Always","is \"it\"",null]]}"#;
    let marked = r#"{"model":"<raft>","properties":[["Always","is \"it\"","0/4/2"]]}"#;
    assert_eq!(page().rewrite_response("/.status", list.to_owned()), marked);
}

#[test]
fn the_page_opens_at_the_failure_and_says_what_it_is() {
    let text = "<head><title>Stateright Explorer</title></head><main>".to_owned();
    let text = page().rewrite_response("/", text);
    assert!(text.contains("location.replace('#/steps/0/4/2')"), "{text}");
    assert!(text.contains("<b>&lt;raft&gt;</b>") && text.contains("✗ it &lt;is&gt;"), "{text}");
}

#[test]
fn a_schedule_is_found_by_its_path() {
    assert_eq!(page().schedule("/0/4").as_deref(), Some("x\n"));
    for none in ["/0/4/2", "/0/x", "/-1"] {
        assert_eq!(page().schedule(none), None, "{none}");
    }
}
