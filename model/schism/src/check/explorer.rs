//! Serves Stateright's Explorer for a model to browsers on this machine only.
//!
//! Stateright's Explorer answers every request, and any page that is open in the browser could send
//! one, also through a host name that resolves to this machine (DNS rebinding). A proxy in front of
//! it therefore rejects requests whose headers name another host or another site. It limits the
//! work that a request causes, and forwards the rest. Stateright's Explorer itself listens on a
//! random port, and on a random loopback address if the system allows that.

mod connections;
mod simulation_model;
#[cfg(test)]
mod tests;

pub use simulation_model::{ExplorerOpening, SimulationModel};

use schism_core::campaign::StopFlag;
use schism_core::quote;
use schism_history::seed::Seed;
use stateright::Model;
use std::fmt::{Debug, Write as _};
use std::hash::Hash;
use std::io::{Error, ErrorKind, Read as _, Result, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, SystemTime};

/// Maximum number of steps by which a path can be longer than the one at which the page opens. The
/// time and the memory for a state grow with its path.
const STEPS_MAX: usize = 500;

/// Real time after which the work for a request is stopped.
const WORK_TIME_MAX: Duration = Duration::from_secs(30);

/// How long to wait for the Explorer to start.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Stateright's Explorer for a model, listening on loopback.
pub struct Explorer {
    listener: TcpListener,
    stateright_address: SocketAddr,
    page: Arc<ExplorerPage>,
}

impl Explorer {
    /// Starts the Explorer on this port of loopback; 0 chooses a free port.
    ///
    /// # Errors
    /// The port is taken, there is no loopback, or the Explorer does not start in time.
    pub fn open<M>(model: M, port: u16) -> Result<Explorer>
    where
        M: Model + Send + Sync + 'static,
        M::Action: Debug + Clone + PartialEq + Send + Sync,
        M::State: Debug + Hash + Clone + PartialEq + Send + Sync,
    {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        let stateright_address = random_loopback_address()?;
        #[expect(clippy::disallowed_methods, reason = "a server needs a thread of its own")]
        thread::spawn(move || model.checker().serve(stateright_address));
        let mut waited = Duration::ZERO;
        while TcpStream::connect(stateright_address).is_err() {
            if waited > START_TIMEOUT {
                return Err(Error::new(ErrorKind::TimedOut, "the Explorer did not come up"));
            }
            thread::park_timeout(Duration::from_millis(5));
            waited += Duration::from_millis(5);
        }
        let page =
            Arc::new(ExplorerPage { title: "a model".to_owned(), ..ExplorerPage::default() });
        Ok(Explorer { listener, stateright_address, page })
    }

    /// Sets what the page shows besides the model.
    #[must_use]
    pub fn with_page(mut self, page: ExplorerPage) -> Explorer {
        self.page = Arc::new(page);
        self
    }

    /// The port that it listens on.
    ///
    /// # Errors
    /// The system does not report the address.
    pub fn port(&self) -> Result<u16> {
        Ok(self.listener.local_addr()?.port())
    }

    /// Answers requests until the process ends.
    ///
    /// # Errors
    /// No more connections can be accepted.
    pub fn serve(&self) -> Result<()> {
        let (address, page, turn) =
            (self.stateright_address, Arc::clone(&self.page), Mutex::new(()));
        connections::serve(&self.listener, move |client, head| {
            handle_request(client, head, address, &page, &turn)
        })
    }
}

/// A free port, on Linux on a random one of the many loopback addresses.
#[expect(clippy::disallowed_methods, reason = "the address must not be guessed")]
fn random_loopback_address() -> Result<SocketAddr> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let bits = Seed(now.as_nanos() as u64).fork(u64::from(std::process::id())).0.to_le_bytes();
    let loopback = Ipv4Addr::new(127, bits[0], bits[1], bits[2].clamp(2, 254));
    let free = |ip: Ipv4Addr| TcpListener::bind((ip, 0))?.local_addr();
    free(loopback).or_else(|_| free(Ipv4Addr::LOCALHOST))
}

/// Answers a request, by forwarding it to Stateright's Explorer unless it is rejected.
fn handle_request(
    client: &TcpStream,
    head: &str,
    stateright_address: SocketAddr,
    page: &ExplorerPage,
    turn: &Mutex<()>,
) -> Result<()> {
    if let Err(reason) = check_origin(head) {
        return send_response(client, "403 Forbidden", PLAIN, reason);
    }
    let mut words = head.split(' ');
    let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    if method != "GET" {
        return send_response(
            client,
            "405 Method Not Allowed",
            PLAIN,
            "only GET requests are allowed\n",
        );
    }
    if path.matches('/').count() > STEPS_MAX + page.opening_path.len() {
        let text = format!("a path has at most {STEPS_MAX} steps more than the opening one\n");
        return send_response(client, "414 URI Too Long", PLAIN, &text);
    }
    // States are computed for one request at a time, which limits the memory.
    let _turn = turn.lock().unwrap_or_else(PoisonError::into_inner);
    if !connections::is_waiting(client) {
        return Ok(());
    }
    let stop = page.nodes.as_ref().map_or_else(StopFlag::default, |nodes| nodes.begin_request());
    let work = || match (path.strip_prefix("/.schedule"), &page.nodes) {
        (Some(indices), Some(_)) => Ok(match page.schedule(indices) {
            Some(text) => ("200 OK".to_owned(), PLAIN.to_owned(), text),
            None => ("404 Not Found".to_owned(), PLAIN.to_owned(), "no such path\n".to_owned()),
        }),
        _ => forward(stateright_address, path, page),
    };
    let (status, headers, body) = connections::work_for(client, &stop, WORK_TIME_MAX, work)??;
    if stop.is_requested() {
        let seconds = WORK_TIME_MAX.as_secs();
        let text = format!(
            "the states were not computed within {seconds} s; those that were are kept, so try again\n"
        );
        return send_response(client, "503 Service Unavailable", PLAIN, &text);
    }
    send_response(client, &status, &headers, &body)
}

/// Checks that no page of another site has sent the request. Returns the reason if it is rejected.
fn check_origin(head: &str) -> std::result::Result<(), &'static str> {
    let header = |wanted: &str| {
        head.lines().skip(1).find_map(|line| {
            let (name, value) = line.split_once(':')?;
            name.eq_ignore_ascii_case(wanted).then(|| value.trim())
        })
    };
    let host = header("host").filter(|host| is_loopback(host));
    let host = host.ok_or("the Host header must name this machine\n")?;
    // Browsers send the origin of a request in this header. `none` means that the user entered the
    // address.
    let is_own_site =
        header("sec-fetch-site").is_none_or(|site| ["same-origin", "none"].contains(&site));
    let is_own_origin = header("origin")
        .is_none_or(|origin| origin.strip_prefix("http://").is_some_and(|from| from == host));
    if is_own_site && is_own_origin {
        return Ok(());
    }
    Err("other pages cannot open the Explorer: paste its address into the address bar\n")
}

/// The status, the headers and the body of an answer.
type Response = (String, String, String);

/// Forwards a request to Stateright's Explorer, and adapts the answer.
fn forward(stateright_address: SocketAddr, path: &str, page: &ExplorerPage) -> Result<Response> {
    let mut explorer = TcpStream::connect(stateright_address)?;
    // The Explorer answers an HTTP/1.0 request in one piece, without chunks.
    write!(
        explorer,
        "GET {path} HTTP/1.0\r\nHost: {stateright_address}\r\nConnection: close\r\n\
         Content-Length: 0\r\n\r\n"
    )?;
    let mut response = Vec::new();
    explorer.read_to_end(&mut response)?;
    let response = String::from_utf8(response).map_err(|_| ErrorKind::InvalidData)?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or(ErrorKind::InvalidData)?;
    let (status, headers) = head.split_once("\r\n").unwrap_or((head, ""));
    let status = status.split_once(' ').map_or("502 Bad Gateway", |(_, status)| status);
    let kind = headers.lines().find(|line| line.to_ascii_lowercase().starts_with("content-type"));
    let kind = match (path, kind) {
        ("/", _) => "Content-Type: text/html; charset=utf-8\r\n".to_owned(),
        (_, Some(kind)) => format!("{kind}\r\n"),
        (_, None) => String::new(),
    };
    Ok((status.to_owned(), kind, page.rewrite_response(path, body.to_owned())))
}

fn send_response(mut client: &TcpStream, status: &str, headers: &str, body: &str) -> Result<()> {
    let length = body.len();
    write!(
        client,
        "HTTP/1.1 {status}\r\n{headers}Cache-Control: no-store\r\nConnection: close\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    )
}

const PLAIN: &str = "Content-Type: text/plain\r\n";

/// Whether a `Host` header names loopback: `localhost`, or a loopback address.
fn is_loopback(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').map_or(host, |(name, _)| name),
    };
    let address = name.parse::<IpAddr>();
    name.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

/// Real nodes whose states the page shows. Computing these states takes time and memory.
pub trait ExploredNodes: Send + Sync {
    /// Prepares for the next request. If the returned flag is set later, no new states are computed
    /// until the call for another request.
    fn begin_request(&self) -> StopFlag;

    /// The schedule of a path, given by the indices of its steps, or `None` if there is no such
    /// path.
    fn schedule(&self, indices: &[usize]) -> Option<String>;

    /// The number of states computed so far, the number of different ones, and the length of the longest path.
    fn counters(&self) -> Option<[usize; 3]> {
        None
    }
}

/// The contents of the page besides the model.
#[derive(Default)]
pub struct ExplorerPage {
    /// The name of the system or model that is explored.
    pub title: String,
    /// The failure that is already known: the property's name, and a one-line description.
    pub known_failure: Option<(String, String)>,
    /// Indices of the steps to the state at which the page opens; empty for the start.
    pub opening_path: Vec<usize>,
    /// The nodes, if the model consists of real ones.
    pub nodes: Option<Arc<dyn ExploredNodes>>,
}

impl ExplorerPage {
    /// The path at which the page opens, as the Explorer writes it: `0/3/1`. Empty for the start.
    pub fn opening_url_path(&self) -> String {
        let indices: Vec<String> = self.opening_path.iter().map(ToString::to_string).collect();
        indices.join("/")
    }

    /// The schedule of a path such as `/0/3/1`.
    pub fn schedule(&self, path: &str) -> Option<String> {
        let indices = path.split('/').filter(|part| !part.is_empty());
        let indices: Option<Vec<usize>> = indices.map(|part| part.parse().ok()).collect();
        self.nodes.as_ref()?.schedule(&indices?).map(|text| text + "\n")
    }

    /// Changes the Explorer's answer to a request for `request_path`.
    pub fn rewrite_response(&self, request_path: &str, body: String) -> String {
        match request_path {
            "/" => self.rewrite_main_page(&body),
            // The Explorer only visits the states that a reader opens.
            "/app.js" => body.replace("'🔎 Searching: '", NOT_FOUND),
            "/.status" => {
                self.replace_counters(self.replace_model_name(&self.add_known_failure(&body)))
            }
            _ if request_path.starts_with("/.states") => self.add_known_failure(&body),
            _ => body,
        }
    }

    /// Adds a line to the main page, with the title, the known failure and links.
    fn rewrite_main_page(&self, page: &str) -> String {
        let mut line = String::from("<div class='schism'>");
        let path = self.opening_url_path();
        // Writing to a string cannot fail.
        let _ = write!(line, "<b>{}</b> ", quote::html(&self.title));
        if let Some((_, failure_line)) = &self.known_failure {
            let _ = write!(line, "<span class='broken'>✗ {}</span> ", quote::html(failure_line));
        }
        line.push_str("<a href='#/steps/0'>the start</a> ");
        if !path.is_empty() {
            let label = if self.known_failure.is_some() { "the failure" } else { "the end" };
            let _ = write!(line, "<a href='#/steps/{path}'>{label}</a> ");
        }
        if self.nodes.is_some() {
            line.push_str("<a id='schism-schedule' download='path.schedule' href='#'>");
            line.push_str("save the schedule of this path</a>");
        }
        line.push_str("</div>");
        let opens = match path.as_str() {
            "" => "#/steps/0".to_owned(),
            path => format!("#/steps/{path}"),
        };
        let head = format!(
            "<style>{STYLE}</style><script>if(!location.hash)location.replace('{opens}');\
             {SCRIPT}</script></head>"
        );
        let title = format!("<title>{} · Schism</title>", quote::html(&self.title));
        page.replacen("<title>Stateright Explorer</title>", &title, 1)
            .replacen("</head>", &head, 1)
            .replacen("<main", &format!("{line}<main"), 1)
    }

    /// Adds the known failure to the Explorer's list of properties.
    fn add_known_failure(&self, body: &str) -> String {
        let Some((name, _)) = &self.known_failure else { return body.to_owned() };
        let name = name.replace('\\', "\\\\").replace('"', "\\\"");
        let (entry, path) = (format!("[\"Always\",\"{name}\","), self.opening_url_path());
        body.replace(&format!("{entry}null]"), &format!("{entry}\"{path}\"]"))
    }

    /// Replaces the counters of the Explorer's own search, which never starts, with those of the states that were shown.
    fn replace_counters(&self, mut body: String) -> String {
        let counters = self.nodes.as_ref().and_then(|nodes| nodes.counters()).into_iter().flatten();
        for (key, count) in
            ["\"state_count\":", "\"unique_state_count\":", "\"max_depth\":"].iter().zip(counters)
        {
            if let Some((before, rest)) = body.split_once(key) {
                body = format!(
                    "{before}{key}{count}{}",
                    rest.trim_start_matches(|it: char| it.is_ascii_digit())
                );
            }
        }
        body
    }

    /// Replaces the model's name in the Explorer's status, a Rust type, with the title.
    fn replace_model_name(&self, body: &str) -> String {
        let begin = "\"model\":\"";
        let Some((before, rest)) = body.split_once(begin) else { return body.to_owned() };
        let Some((_, after)) = rest.split_once('"') else { return body.to_owned() };
        let title = self.title.replace(['"', '\\'], "'");
        format!("{before}{begin}{title}\"{after}")
    }
}

/// The words before a property without an example, as an expression of the Explorer's script.
const NOT_FOUND: &str =
    "expectation == 'Sometimes' ? '○ No example so far: ' : '○ No counterexample so far: '";

/// Styles the line that `rewrite_main_page` adds, and gives the text of a state more room than the
/// list of actions.
const STYLE: &str = ".schism{padding:6px 10px;background:#fff9d1;color:#222}\
    .schism a{color:#1f5fa8;margin-left:14px;text-decoration:underline}\
    .schism .broken{color:#b3261e;font-weight:bold;margin-left:14px}\
    .header-links-container,.heading-with-controls button{display:none}\
    .main-flex-left{flex:1 1 34%;min-width:22em}.main-flex-right{flex:2 1 62%;min-width:22em;\
    display:flex;flex-direction:column}.main-flex-right .hscroll{order:3;width:auto}\
    .main-flex-left li{margin:2px 0}.font-small{font-size:13px;line-height:1.35}";

/// Updates the link to the schedule whenever another state is shown.
const SCRIPT: &str = "function schismPath(){\
    const [path,query]=location.hash.replace(/^#\\/steps/,'').split('?');\
    const back=parseInt((/offset=(\\d+)/.exec(query||'')||[0,0])[1]);\
    const places=path.split('/');\
    return places.slice(0,Math.max(places.length-back,2)).join('/')}\
    function schismLink(){const link=document.getElementById('schism-schedule');\
    if(link)link.href='/.schedule'+schismPath()}\
    addEventListener('hashchange',schismLink);addEventListener('DOMContentLoaded',schismLink);";
