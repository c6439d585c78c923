//! The HTTP/1.1 server on loopback.
//!
//! Every local user can connect to the port, and the API serves Secrets. So a request without the
//! secret gets an empty 401 before its path or body is looked at, and loses its connection.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HeaderValue, WARNING};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::runtime::{self, Runtime};
use tokio::time::{Sleep, sleep};

use super::handler::{Api, ListResponse, Reply};
use super::kubeconfig::Password;
use super::request::Status;
use crate::host::terminal::logging;
use crate::host::terminal::message::Message;

/// The maximum size in bytes of a request's line and headers, and of a body that is read.
const MAX_REQUEST: usize = 64 << 10;
/// The time after which a connection without a complete request is closed.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after `accept` has failed, usually for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A listening socket on 127.0.0.1. Clients can connect at once, and are answered during
/// [`serve_until`](Self::serve_until).
pub struct HttpServer {
    listener: TcpListener,
    runtime: Runtime,
}

impl HttpServer {
    /// Listens on a port that the kernel chooses.
    pub fn bind() -> io::Result<HttpServer> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))?;
        Ok(HttpServer { listener, runtime })
    }

    /// Returns the address of the socket.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves `api` on this thread until `end` completes, and then closes every connection.
    pub fn serve_until<T>(self, api: Api, secret: Password, end: impl Future<Output = T>) -> T {
        self.runtime.spawn(accept_connections(self.listener, Arc::new(Shared { api, secret })));
        self.runtime.block_on(end)
    }
}

/// The state that all connections share.
struct Shared {
    api: Api,
    secret: Password,
}

async fn accept_connections(listener: TcpListener, shared: Arc<Shared>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        // Without this, the end of a response can wait 40 ms for an ACK.
        let _ = stream.set_nodelay(true);
        let shared = Arc::clone(&shared);
        let service = service_fn(move |request| {
            let shared = Arc::clone(&shared);
            async move { Ok::<_, Infallible>(respond(&shared.api, &shared.secret, request).await) }
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .max_buf_size(MAX_REQUEST)
            .serve_connection(TokioIo::new(stream), service);
        tokio::spawn(connection);
    }
}

async fn respond(api: &Api, secret: &Password, request: Request<Incoming>) -> Response<Chunks> {
    let (request, body) = request.into_parts();
    let authorization = request.headers.get(AUTHORIZATION);
    if !authorization.is_some_and(|value| secret.is_in(value.as_bytes())) {
        let mut response = build_response(Reply::new(StatusCode::UNAUTHORIZED, ""));
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
        return response;
    }
    let body = read_body(body, Api::needs_body(&request)).await;
    let reply = body.and_then(|body| api.answer(&request, &body)).unwrap_or_else(Reply::from);
    log::debug!("{} {}: {}", request.method, request.uri, reply.code);
    build_response(reply)
}

/// Reads a body, or discards it unless it `is_needed`. A client that is cut off while it sends a
/// manifest reports a broken connection instead of the refusal.
async fn read_body(mut body: Incoming, is_needed: bool) -> Result<Vec<u8>, Status> {
    /// kube-apiserver's limit for a request body.
    const MAX_DISCARDED: usize = 3 << 20;
    let limit = if is_needed { MAX_REQUEST } else { MAX_DISCARDED };
    let too_large_error = || {
        let message = format!("the request body is larger than {limit} bytes");
        Status::new(StatusCode::PAYLOAD_TOO_LARGE, message)
    };
    if body.size_hint().lower() > limit as u64 {
        return Err(too_large_error());
    }
    let mut content = Vec::new();
    let mut len = 0;
    while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
        let data = frame.map_err(Status::bad_request)?.into_data().unwrap_or_default();
        len += data.len();
        if len > limit {
            return Err(too_large_error());
        }
        if is_needed {
            content.extend_from_slice(&data);
        }
    }
    Ok(content)
}

fn build_response(reply: Reply) -> Response<Chunks> {
    let mut response = Response::new(Chunks {
        first_chunk: reply.first_chunk.into(),
        later_chunks: reply.later_chunks,
        idle_timer: reply.idle_time.map(|time| Box::pin(sleep(time))),
    });
    *response.status_mut() = reply.code;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(reply.content_type));
    for warning in reply.warnings {
        let words: Vec<&str> = warning.split_whitespace().collect();
        let quoted = words.join(" ").replace('\\', "\\\\").replace('"', "\\\"");
        // RFC 7234: the code of a persistent warning, no agent, and a quoted string.
        if let Ok(value) = HeaderValue::from_bytes(format!("299 - \"{quoted}\"").as_bytes()) {
            headers.append(WARNING, value);
        }
    }
    response
}

/// The body of a [`Reply`]. A chunk is computed only when the client has taken the one before.
struct Chunks {
    first_chunk: Bytes,
    later_chunks: Option<Box<ListResponse>>,
    idle_timer: Option<Pin<Box<Sleep>>>,
}

impl Body for Chunks {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if !self.first_chunk.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(std::mem::take(&mut self.first_chunk)))));
        }
        if let Some(listing) = self.later_chunks.as_mut().filter(|listing| !listing.is_finished()) {
            // The status is sent already, so an error can only break the connection.
            let chunk = listing
                .next_chunk()
                .inspect_err(|e| logging::warn(Message::error(format!("a list was cut off: {e}"))));
            return Poll::Ready(Some(chunk.map(|chunk| Frame::data(chunk.into()))));
        }
        if let Some(idle_timer) = &mut self.idle_timer {
            ready!(idle_timer.as_mut().poll(context));
        }
        Poll::Ready(None)
    }

    fn size_hint(&self) -> SizeHint {
        match (&self.later_chunks, &self.idle_timer) {
            (None, None) => SizeHint::with_exact(self.first_chunk.len() as u64),
            _ => SizeHint::default(),
        }
    }
}
