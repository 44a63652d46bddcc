//! The tools server over HTTP: each request is a POST, and its answer is the body of the response.
//! Only this module uses hyper.

use super::tools::{self, Tools};
use crate::resilience::{Operation, SERVER, Service};
use crate::transport::{transport_closed, unknown_peer};
use crate::{Task, Transport, lock};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::SendRequest;
use hyper::header::{ACCEPT, CONTENT_TYPE, HOST, ORIGIN};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use schism::NodeId;
use std::convert::Infallible;
use std::io::{Error, Result};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;

/// Longest accepted body, in bytes.
const BODY_MAX: usize = 1 << 20;

/// Path that the server answers on.
const PATH: &str = "/mcp";

/// A running tools server on HTTP.
pub struct HttpTools {
    address: SocketAddr,
    _server: Task,
}

impl HttpTools {
    /// Starts the server on loopback.
    ///
    /// # Errors
    /// Loopback is unavailable, or no port is free.
    pub async fn start() -> Result<HttpTools> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        Ok(HttpTools { address, _server: Task::spawn(listen(listener)) })
    }

    /// The address of the server.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }
}

async fn listen(listener: TcpListener) {
    let tools = Arc::new(Mutex::new(Tools::default()));
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((stream, _)) = accepted else { continue };
                let tools = Arc::clone(&tools);
                let answer = service_fn(move |request| answer(Arc::clone(&tools), request));
                // With a timer, hyper closes connections on which no request arrives for 30
                // seconds.
                let mut http = hyper::server::conn::http1::Builder::new();
                http.timer(TokioTimer::new());
                connections.spawn(http.serve_connection(TokioIo::new(stream), answer));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn answer(
    tools: Arc<Mutex<Tools>>,
    request: Request<Incoming>,
) -> std::result::Result<Response<Full<Bytes>>, Infallible> {
    let plain = |status, text: String| {
        let mut response = Response::new(Full::from(text));
        *response.status_mut() = status;
        response
    };
    // Only browsers send `Origin`, and no web page may use this server.
    if request.headers().contains_key(ORIGIN) {
        return Ok(plain(StatusCode::FORBIDDEN, String::new()));
    }
    if request.uri().path() != PATH {
        return Ok(plain(StatusCode::NOT_FOUND, String::new()));
    }
    if request.method() != Method::POST {
        return Ok(plain(StatusCode::METHOD_NOT_ALLOWED, String::new()));
    }
    let Ok(body) = Limited::new(request.into_body(), BODY_MAX).collect().await else {
        return Ok(plain(StatusCode::BAD_REQUEST, String::new()));
    };
    let answer = lock(&tools).handle(&body.to_bytes());
    Ok(match answer {
        Some(answer) => {
            let mut response = plain(StatusCode::OK, answer);
            let json = hyper::header::HeaderValue::from_static("application/json");
            response.headers_mut().insert(CONTENT_TYPE, json);
            response
        }
        None => plain(StatusCode::ACCEPTED, String::new()),
    })
}

impl Service for HttpTools {
    type Transport = HttpTransport;

    fn name(&self) -> &'static str {
        "tools-http"
    }

    async fn connect(&self) -> Result<HttpTransport> {
        let (arrived, inbox) = unbounded_channel();
        let inbox = tokio::sync::Mutex::new(inbox);
        Ok(HttpTransport { address: self.address, idle: Mutex::default(), arrived, inbox })
    }

    tools::tools_service_methods!();
}

/// A client's transport: each frame is sent as a POST, and the body of the response comes back as a
/// frame.
pub struct HttpTransport {
    address: SocketAddr,
    /// Open connections without a request, and the number of calls of `disconnect`. A connection is
    /// not put back here if `disconnect` was called during its request.
    idle: Mutex<(Vec<Connection>, u64)>,
    arrived: UnboundedSender<Vec<u8>>,
    inbox: tokio::sync::Mutex<UnboundedReceiver<Vec<u8>>>,
}

struct Connection {
    sender: SendRequest<Full<Bytes>>,
    _driver: Task,
}

impl Connection {
    async fn dial(address: SocketAddr) -> Result<Connection> {
        let stream = TcpStream::connect(address).await?;
        let (sender, driver) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .map_err(Error::other)?;
        let _driver = Task::spawn(async move {
            // Connection errors also reach the request that is in progress.
            let _ = driver.await;
        });
        let mut connection = Connection { sender, _driver };
        for frame in tools::handshake() {
            connection.post(address, frame).await?;
        }
        Ok(connection)
    }

    /// Sends a frame and returns the body of the response, which may be empty.
    async fn post(&mut self, address: SocketAddr, frame: Vec<u8>) -> Result<Vec<u8>> {
        let request = Request::post(PATH)
            .header(HOST, address.to_string())
            .header(CONTENT_TYPE, "application/json")
            .header(ACCEPT, "application/json, text/event-stream")
            .body(Full::from(frame))
            .map_err(Error::other)?;
        self.sender.ready().await.map_err(Error::other)?;
        let response = self.sender.send_request(request).await.map_err(Error::other)?;
        let status = response.status();
        if !status.is_success() {
            return Err(Error::other(format!("the server answered {status}")));
        }
        let body = Limited::new(response.into_body(), BODY_MAX).collect().await;
        Ok(body.map_err(Error::other)?.to_bytes().to_vec())
    }
}

impl Transport for HttpTransport {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        if to != SERVER {
            return Err(unknown_peer(to));
        }
        let (idle, ended) = {
            let mut idle = lock(&self.idle);
            (idle.0.pop(), idle.1)
        };
        let open = idle.filter(|connection| !connection.sender.is_closed());
        // Cancelling this future drops the connection, which ends the request.
        let mut connection = match open {
            Some(connection) => connection,
            None => Connection::dial(self.address).await?,
        };
        let answer = connection.post(self.address, frame).await?;
        let mut idle = lock(&self.idle);
        if idle.1 == ended {
            idle.0.push(connection);
        }
        drop(idle);
        if !answer.is_empty() {
            self.arrived.send(answer).map_err(|_| transport_closed())?;
        }
        Ok(())
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        let frame = self.inbox.lock().await.recv().await.ok_or_else(transport_closed)?;
        Ok((SERVER, frame))
    }

    fn is_connection_oriented(&self) -> bool {
        true
    }

    fn disconnect(&self, peer: NodeId) {
        if peer == SERVER {
            let mut idle = lock(&self.idle);
            idle.0.clear();
            idle.1 += 1;
        }
    }
}
