//! The HTTP front of a node: clients read and write keys, and the other nodes call openraft.

use crate::state_machine::StateMachine;
use crate::{Request, TypeConfig};
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Method, Response, StatusCode};
use hyper_util::rt::TokioIo;
use openraft::error::{InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, Raft};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::error::Error;
use std::io;
use tokio::net::{TcpListener, TcpStream};

type CallError<E = openraft::error::Infallible> = RPCError<u64, BasicNode, RaftError<u64, E>>;

/// A node of the service.
#[derive(Clone)]
pub struct Server {
    /// The node's part of the cluster.
    pub raft: Raft<TypeConfig>,
    /// The node's copy of the data.
    pub machine: StateMachine,
}

impl Server {
    /// Serves clients and other nodes until accepting a connection fails.
    ///
    /// # Errors
    /// The listener is broken.
    pub async fn serve(self, listener: TcpListener) -> io::Result<()> {
        loop {
            let (stream, _) = listener.accept().await?;
            let server = self.clone();
            let service = service_fn(move |request| {
                let server = server.clone();
                async move { server.answer(request).await }
            });
            tokio::spawn(async move {
                // Ignore errors: the other side may close the connection at any time.
                let connection = hyper::server::conn::http1::Builder::new();
                let _ = connection.serve_connection(TokioIo::new(stream), service).await;
            });
        }
    }

    async fn answer(
        &self,
        request: hyper::Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, io::Error> {
        let (method, path) = (request.method().clone(), request.uri().path().to_owned());
        let body = request.into_body().collect().await.map_err(io::Error::other)?.to_bytes();
        let raft = &self.raft;
        match (method, path.as_str()) {
            (Method::POST, "/raft/append") => {
                reply(&raft.append_entries(serde_json::from_slice(&body)?).await)
            }
            (Method::POST, "/raft/vote") => reply(&raft.vote(serde_json::from_slice(&body)?).await),
            (Method::POST, "/raft/snapshot") => {
                reply(&raft.install_snapshot(serde_json::from_slice(&body)?).await)
            }
            (Method::PUT, key) => {
                let value = String::from_utf8_lossy(&body).into_owned();
                let set = Request::Set { key: key.to_owned(), value };
                match raft.client_write(set).await {
                    Ok(_) => answer(StatusCode::NO_CONTENT, ""),
                    Err(error) => answer(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
                }
            }
            (Method::GET, key) => match raft.ensure_linearizable().await {
                Ok(_) => match self.machine.get(key) {
                    Some(value) => answer(StatusCode::OK, value),
                    None => answer(StatusCode::NOT_FOUND, ""),
                },
                Err(error) => answer(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
            },
            _ => answer(StatusCode::METHOD_NOT_ALLOWED, ""),
        }
    }
}

fn reply<T: Serialize, E: Serialize>(
    result: &Result<T, E>,
) -> Result<Response<Full<Bytes>>, io::Error> {
    answer(StatusCode::OK, serde_json::to_vec(result)?)
}

fn answer(status: StatusCode, body: impl Into<Bytes>) -> Result<Response<Full<Bytes>>, io::Error> {
    let response = Response::builder().status(status).body(Full::new(body.into()));
    response.map_err(io::Error::other)
}

/// Sends a request and returns the status and the body of the answer.
///
/// # Errors
/// The server cannot be reached, or the connection broke.
pub async fn send(
    address: &str,
    method: Method,
    path: &str,
    body: impl Into<Bytes>,
) -> Result<(StatusCode, Bytes), io::Error> {
    let stream = TokioIo::new(TcpStream::connect(address).await?);
    let handshake = hyper::client::conn::http1::handshake(stream).await;
    let (mut sender, connection) = handshake.map_err(io::Error::other)?;
    tokio::spawn(connection);
    let request = hyper::Request::builder().method(method).uri(path).header("host", address);
    let request = request.body(Full::new(body.into())).map_err(io::Error::other)?;
    let response = sender.send_request(request).await.map_err(io::Error::other)?;
    let status = response.status();
    let body = response.into_body().collect().await.map_err(io::Error::other)?;
    Ok((status, body.to_bytes()))
}

/// Creates connections to other nodes.
pub struct Network;

/// A connection to another node.
pub struct Connection {
    target: u64,
    address: String,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Connection {
        Connection { target, address: node.addr.clone() }
    }
}

impl Connection {
    #[expect(clippy::result_large_err, reason = "openraft chooses the type")]
    async fn call<T, E>(&self, path: &str, request: &impl Serialize) -> Result<T, CallError<E>>
    where
        T: DeserializeOwned,
        E: Error + DeserializeOwned,
    {
        let result: Result<Result<T, RaftError<u64, E>>, io::Error> = async {
            let body = serde_json::to_vec(request)?;
            let (_, answer) = send(&self.address, Method::POST, path, body).await?;
            Ok(serde_json::from_slice(&answer)?)
        }
        .await;
        match result {
            Ok(result) => result.map_err(|error| RemoteError::new(self.target, error).into()),
            Err(error) => Err(NetworkError::new(&error).into()),
        }
    }
}

impl RaftNetwork<TypeConfig> for Connection {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, CallError> {
        self.call("/raft/append", &request).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, CallError<InstallSnapshotError>> {
        self.call("/raft/snapshot", &request).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, CallError> {
        self.call("/raft/vote", &request).await
    }
}
