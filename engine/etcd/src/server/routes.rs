//! Dispatches an HTTP request to its handler, and runs the handler until it completes, times out or
//! is cancelled.

use super::admission::authorize_call;
use super::budget::{ConnectionBudget, ResourcePool};
use super::call::Call;
use super::call_metrics::CallMetrics;
use super::member::Member;
use super::outlet::HttpResponder;
use super::pages;
use super::sink::{PlainHttpResponse, ResponseSink};
use super::source::{RequestBody, RequestSource};
use super::table::{self, ROUTES};
use crate::api::error::{Error, NOT_FOUND, PERMISSION_DENIED, Result, UNIMPLEMENTED};
use crate::api::framing::{Framer, WireFormat, parse_grpc_timeout};
use crate::state::rights::Caller;
use bytes::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, ORIGIN};
use hyper::{Method, Request, Uri, Version};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The error message for calls that carry an `Origin` header. They are rejected because any web
/// page can make a browser send a POST.
const CROSS_ORIGIN_ERROR: &str =
    "quorate-etcd does not accept requests from web pages. Remove the Origin header";

/// The names of the gRPC headers that require a leader and carry the auth token.
const GRPC_METADATA_HEADERS: [&str; 2] = ["hasleader", "token"];
const JSON_METADATA_HEADERS: [&str; 2] = ["grpc-metadata-hasleader", "grpc-metadata-token"];

/// The amount by which a gRPC message may exceed `--max-request-bytes`.
const GRPC_OVERHEAD_BYTES: usize = 512 << 10;

/// The APIs that a port serves in addition to the health, version and metrics endpoints.
#[derive(Clone, Copy, PartialEq)]
pub struct EnabledApis {
    pub grpc: bool,
    pub json: bool,
}

/// The state shared by all calls on one client connection.
pub struct Connection {
    pub member: Arc<Member>,
    pub connection_budget: Arc<ConnectionBudget>,
    pub enabled_apis: EnabledApis,
    /// Whether the connection has received at least one request.
    pub has_received_request: AtomicBool,
    certificate_name: Bytes,
}

impl Connection {
    /// Creates the state of a connection. `certificate_name` is the user name for gRPC calls that
    /// carry no auth token.
    pub fn new(
        member: Arc<Member>,
        connection_budget: Arc<ConnectionBudget>,
        enabled_apis: EnabledApis,
        certificate_name: Option<Arc<str>>,
    ) -> Self {
        let name = certificate_name.as_deref().unwrap_or_default();
        Self {
            member,
            connection_budget,
            enabled_apis,
            has_received_request: AtomicBool::new(false),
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
    route_index: usize,
    timeout: Option<Duration>,
    auth_token: Option<HeaderValue>,
}

fn classify_request(connection: &Connection, request: &Request<RequestBody>) -> RequestKind {
    let path = request.uri().path();
    let headers = request.headers();
    let apis = connection.enabled_apis;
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
        let found =
            table::find_route(WireFormat::Grpc, path).filter(|_| request.uri().query().is_none());
        // Only gRPC trusts the certificate name, because a browser or proxy may present its
        // certificate on behalf of anyone.
        caller.name = connection.certificate_name.clone();
        (
            WireFormat::Grpc,
            found.ok_or_else(unknown),
            GRPC_METADATA_HEADERS,
        )
    } else if let Some(name) = in_gateway().filter(|_| apis.json) {
        let found = table::find_route(WireFormat::Json, name)
            .ok_or_else(|| Error::new(NOT_FOUND, "Not Found"));
        (WireFormat::Json, found, JSON_METADATA_HEADERS)
    } else {
        return RequestKind::Page(request.uri().clone().into());
    };
    if request.method() != Method::POST {
        return RequestKind::WrongMethod;
    }
    let call = Call {
        member: Arc::clone(&connection.member),
        connection_budget: Arc::clone(&connection.connection_budget),
        format,
        needs_leader: headers.get(leader_key).is_some_and(|value| value == "true"),
        caller,
        auth_token: None,
        login_error: None,
    };
    let order = found.and_then(|route_index| {
        if headers.contains_key(ORIGIN) {
            return Err(Error::new(PERMISSION_DENIED, CROSS_ORIGIN_ERROR));
        }
        let timeout =
            (headers.get("grpc-timeout")).map(|value| parse_grpc_timeout(value.as_bytes()));
        let token = headers.get(token_key).or(headers.get(AUTHORIZATION));
        Ok(RpcRequest {
            route_index,
            timeout: timeout.transpose()?,
            auth_token: token.cloned(),
        })
    });
    RequestKind::Call(call, order)
}

/// Returns a future that serves one HTTP request. The headers are parsed and dropped first, so that
/// a pending call does not keep them in memory.
pub fn serve(
    connection: &Connection,
    request: Request<RequestBody>,
    outlet: HttpResponder,
) -> impl Future<Output = ()> + Send {
    connection
        .has_received_request
        .store(true, Ordering::Relaxed);
    let asked = classify_request(connection, &request);
    let inlet = request.into_body();
    async move {
        let format = match &asked {
            RequestKind::Call(call, _) => call.format,
            _ => WireFormat::Json,
        };
        let sink = ResponseSink::new(outlet, Arc::clone(&connection.connection_budget), format);
        let unread = match asked {
            RequestKind::Call(_, Err(error)) => {
                sink.finish(Some(&error));
                inlet
            }
            RequestKind::Call(_, Ok(order)) if order.timeout == Some(Duration::ZERO) => {
                sink.finish(Some(&Error::DEADLINE_EXPIRED));
                inlet
            }
            RequestKind::Call(mut call, Ok(order)) => {
                let call_metrics = CallMetrics::begin(order.route_index);
                let pools = ROUTES[order.route_index].handler.resource_pools;
                let bytes_max = call.member.limits.request_bytes_max + GRPC_OVERHEAD_BYTES;
                let framer = Framer::new(format, bytes_max);
                let account = Arc::clone(&call.connection_budget);
                let source = RequestSource::new(inlet, framer, account, pools[1]);
                let result = tokio::select! {
                    biased;
                    result = run_rpc(&mut call, &order, &source, &sink) => result,
                    error = source.read_ahead() => Err(error),
                    () = sink.client_disconnected() => return,
                    () = wait_for_timeout(order.timeout) => Err(Error::DEADLINE_EXPIRED),
                };
                call_metrics.end(&result);
                sink.finish(result.err().as_ref());
                source.into_body()
            }
            RequestKind::Page(uri) => {
                // Nothing would read a body that arrives meanwhile.
                inlet.discard(&connection.connection_budget).await;
                match connection
                    .connection_budget
                    .try_reserve(ResourcePool::Calls, 1)
                {
                    Ok(place) => sink.hold_concurrency_slot(place),
                    Err(error) => return sink.finish(Some(&error)),
                }
                return sink.send_plain_response(
                    Box::pin(pages::serve(Some(&connection.member), &uri)).await,
                );
            }
            RequestKind::WrongMethod => {
                sink.send_plain_response(PlainHttpResponse {
                    status: 405,
                    content_type: "text/plain",
                    body: "use POST\n".to_owned(),
                });
                inlet
            }
        };
        drop(sink);
        // gRPC clients accept a reset that follows the response.
        if format == WireFormat::Json {
            unread.discard(&connection.connection_budget).await;
        }
    }
}

async fn run_rpc(
    call: &mut Call,
    order: &RpcRequest,
    source: &RequestSource,
    sink: &ResponseSink,
) -> Result<()> {
    let route = &ROUTES[order.route_index];
    sink.hold_concurrency_slot(
        call.connection_budget
            .try_reserve(route.handler.resource_pools[0], 1)?,
    );
    // A brief election must not trigger this error, because clients abandon their watches after it.
    Error::NO_LEADER.unless(!call.needs_leader || !call.member.health_state().is_leaderless)?;
    call.member.wait_until_ready().await?;
    authorize_call(call, route.required_permission, order.auth_token.as_ref()).await?;
    (route.handler.serve)(call, source, sink).await
}

async fn wait_for_timeout(timeout: Option<Duration>) {
    match timeout {
        Some(timeout) => tokio::time::sleep(timeout).await,
        None => std::future::pending().await,
    }
}
