//! Dispatches an HTTP request to its handler, and runs the handler until it completes, times out or
//! is cancelled.

use super::admission::admit;
use super::budget::{Account, Pool};
use super::call::Call;
use super::call_metrics::CallMetrics;
use super::member::Member;
use super::outlet::Outlet;
use super::pages;
use super::sink::{Page, Sink};
use super::source::{RequestBody, Source};
use super::table::{self, ROUTES};
use crate::api::error::{Error, NOT_FOUND, PERMISSION_DENIED, Result, UNIMPLEMENTED};
use crate::api::framing::{Format, Framer, timeout_of};
use crate::state::rights::Caller;
use bytes::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, ORIGIN};
use hyper::{Method, Request, Uri, Version};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The error message for calls that carry an `Origin` header. They are rejected because any web
/// page can make a browser send a POST.
const FROM_WEB_PAGE: &str =
    "quorate-etcd does not accept requests from web pages. Remove the Origin header";

/// The names of the gRPC headers that require a leader and carry the auth token.
const GRPC_KEYS: [&str; 2] = ["hasleader", "token"];
const JSON_KEYS: [&str; 2] = ["grpc-metadata-hasleader", "grpc-metadata-token"];

/// The amount by which a gRPC message may exceed `--max-request-bytes`.
const OVERHEAD_BYTES: usize = 512 << 10;

/// The APIs that a port serves in addition to the health, version and metrics endpoints.
#[derive(Clone, Copy, PartialEq)]
pub struct Apis {
    pub grpc: bool,
    pub json: bool,
}

/// The state shared by all calls on one client connection.
pub struct Connection {
    pub member: Arc<Member>,
    pub account: Arc<Account>,
    pub apis: Apis,
    /// Whether the connection has received at least one request.
    pub is_used: AtomicBool,
    certificate_name: Bytes,
}

impl Connection {
    /// Creates the state of a connection. `certificate_name` is the user name for gRPC calls that
    /// carry no auth token.
    pub fn new(
        member: Arc<Member>,
        account: Arc<Account>,
        apis: Apis,
        certificate_name: Option<Arc<str>>,
    ) -> Self {
        let name = certificate_name.as_deref().unwrap_or_default();
        Self {
            member,
            account,
            apis,
            is_used: AtomicBool::new(false),
            certificate_name: Bytes::copy_from_slice(name.as_bytes()),
        }
    }
}

/// The classification of an HTTP request: an RPC, a plain HTTP endpoint, or an RPC with the wrong
/// HTTP method.
enum RequestKind {
    Call(Call, Result<RpcRequest>),
    Page(Box<Uri>),
    WrongMethod,
}

struct RpcRequest {
    /// The index of the RPC in [`ROUTES`].
    route: usize,
    timeout: Option<Duration>,
    token: Option<HeaderValue>,
}

fn classify(connection: &Connection, request: &Request<RequestBody>) -> RequestKind {
    let path = request.uri().path();
    let headers = request.headers();
    let apis = connection.apis;
    let is_grpc = request.version() == Version::HTTP_2
        && (headers.get(CONTENT_TYPE))
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
    let in_gateway = || path.strip_prefix("/v3/").or(path.strip_prefix("/v3beta/"));
    let mut caller = Caller::default();
    let (format, found, [leader_key, token_key]) = if is_grpc && apis.grpc {
        let unknown = || {
            Error::new(
                UNIMPLEMENTED,
                format!("quorate-etcd does not implement {path:.80}"),
            )
        };
        let found = table::find(Format::Grpc, path).filter(|_| request.uri().query().is_none());
        // Only gRPC trusts the certificate name, because a browser or proxy may present its
        // certificate on behalf of anyone.
        caller.name = connection.certificate_name.clone();
        (Format::Grpc, found.ok_or_else(unknown), GRPC_KEYS)
    } else if let Some(name) = in_gateway().filter(|_| apis.json) {
        let found =
            table::find(Format::Json, name).ok_or_else(|| Error::new(NOT_FOUND, "Not Found"));
        (Format::Json, found, JSON_KEYS)
    } else {
        return RequestKind::Page(request.uri().clone().into());
    };
    if request.method() != Method::POST {
        return RequestKind::WrongMethod;
    }
    let call = Call {
        member: Arc::clone(&connection.member),
        account: Arc::clone(&connection.account),
        format,
        needs_leader: headers.get(leader_key).is_some_and(|value| value == "true"),
        caller,
        token: None,
        login_error: None,
    };
    let order = found.and_then(|route| {
        if headers.contains_key(ORIGIN) {
            return Err(Error::new(PERMISSION_DENIED, FROM_WEB_PAGE));
        }
        let timeout = (headers.get("grpc-timeout")).map(|value| timeout_of(value.as_bytes()));
        let token = headers.get(token_key).or(headers.get(AUTHORIZATION));
        Ok(RpcRequest {
            route,
            timeout: timeout.transpose()?,
            token: token.cloned(),
        })
    });
    RequestKind::Call(call, order)
}

/// Returns a future that serves one HTTP request. The headers are parsed and dropped first, so that
/// a pending call does not keep them in memory.
pub fn serve(
    connection: &Connection,
    request: Request<RequestBody>,
    outlet: Outlet,
) -> impl Future<Output = ()> + Send {
    connection.is_used.store(true, Ordering::Relaxed);
    let asked = classify(connection, &request);
    let inlet = request.into_body();
    async move {
        let format = match &asked {
            RequestKind::Call(call, _) => call.format,
            _ => Format::Json,
        };
        let sink = Sink::new(outlet, Arc::clone(&connection.account), format);
        let unread = match asked {
            RequestKind::Call(_, Err(error)) => {
                sink.finish(Some(&error));
                inlet
            }
            RequestKind::Call(_, Ok(order)) if order.timeout == Some(Duration::ZERO) => {
                sink.finish(Some(&Error::DEADLINE));
                inlet
            }
            RequestKind::Call(mut call, Ok(order)) => {
                let call_metrics = CallMetrics::begin(order.route);
                let pools = ROUTES[order.route].function.pools;
                let bytes_max = call.member.limits.request_bytes + OVERHEAD_BYTES;
                let framer = Framer::new(format, bytes_max);
                let account = Arc::clone(&call.account);
                let source = Source::new(inlet, framer, account, pools[1]);
                let result = tokio::select! {
                    biased;
                    result = run(&mut call, &order, &source, &sink) => result,
                    error = source.buffer() => Err(error),
                    () = sink.client_disconnected() => return,
                    () = expiry(order.timeout) => Err(Error::DEADLINE),
                };
                call_metrics.end(&result);
                sink.finish(result.err().as_ref());
                source.into_body()
            }
            RequestKind::Page(uri) => {
                // Nothing would read a body that arrives meanwhile.
                inlet.discard(&connection.account).await;
                match connection.account.try_take(Pool::Calls, 1) {
                    Ok(place) => sink.hold(place),
                    Err(error) => return sink.finish(Some(&error)),
                }
                return sink
                    .send_page(Box::pin(pages::serve(Some(&connection.member), &uri)).await);
            }
            RequestKind::WrongMethod => {
                sink.send_page(Page {
                    status: 405,
                    content_type: "text/plain",
                    text: "use POST\n".to_owned(),
                });
                inlet
            }
        };
        drop(sink);
        // gRPC clients accept a reset that follows the response.
        if format == Format::Json {
            unread.discard(&connection.account).await;
        }
    }
}

async fn run(call: &mut Call, order: &RpcRequest, source: &Source, sink: &Sink) -> Result<()> {
    let route = &ROUTES[order.route];
    sink.hold(call.account.try_take(route.function.pools[0], 1)?);
    // A brief election must not trigger this error, because clients abandon their watches after it.
    Error::NO_LEADER.unless(!call.needs_leader || !call.member.condition().is_cut_off)?;
    call.member.ready().await?;
    admit(call, route.right, order.token.as_ref()).await?;
    (route.function.serve)(call, source, sink).await
}

async fn expiry(timeout: Option<Duration>) {
    match timeout {
        Some(timeout) => tokio::time::sleep(timeout).await,
        None => std::future::pending().await,
    }
}
