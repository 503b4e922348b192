//! Finds the function for a request of HTTP, and runs it until it ends or must end.

use super::admission::admit;
use super::budget::{Account, Pool};
use super::call::Call;
use super::member::Member;
use super::outlet::Outlet;
use super::pages;
use super::sink::{Page, Sink};
use super::source::{Inlet, Source};
use super::table::{self, ROUTES};
use super::tally::Tally;
use crate::api::error::{Error, NOT_FOUND, PERMISSION_DENIED, Result, UNIMPLEMENTED};
use crate::api::framing::{Format, Framer, timeout_of};
use crate::state::rights::Caller;
use bytes::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, ORIGIN};
use hyper::{Method, Request, Uri, Version};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Any page can make a browser send a POST. The browser then names that page's origin.
const FROM_WEB_PAGE: &str = "quorate-etcd takes no calls from web pages. Remove the header Origin";

/// The headers that ask for a leader, and that have a token.
const GRPC_KEYS: [&str; 2] = ["hasleader", "token"];
const JSON_KEYS: [&str; 2] = ["grpc-metadata-hasleader", "grpc-metadata-token"];

/// gRPC takes this much more than `--max-request-bytes`.
const OVERHEAD_BYTES: usize = 512 << 10;

/// The calls that a port serves beside the pages.
#[derive(Clone, Copy, PartialEq)]
pub struct Offer {
    pub grpc: bool,
    pub json: bool,
}

/// What the calls of one connection share.
pub struct Connection {
    pub member: Arc<Member>,
    pub account: Arc<Account>,
    pub offer: Offer,
    /// It has had a request.
    pub is_used: AtomicBool,
    certificate_name: Bytes,
}

impl Connection {
    /// `certificate_name` is the user of the calls that have no token.
    pub fn new(
        member: Arc<Member>,
        account: Arc<Account>,
        offer: Offer,
        certificate_name: Option<Arc<str>>,
    ) -> Self {
        let name = certificate_name.as_deref().unwrap_or_default();
        Self {
            member,
            account,
            offer,
            is_used: AtomicBool::new(false),
            certificate_name: Bytes::copy_from_slice(name.as_bytes()),
        }
    }
}

/// What a request asks for.
enum Asked {
    Call(Call, Result<Order>),
    Page(Box<Uri>),
    WrongMethod,
}

struct Order {
    /// Its place in [`ROUTES`].
    route: usize,
    timeout: Option<Duration>,
    token: Option<HeaderValue>,
}

fn asked_by(connection: &Connection, request: &Request<Inlet>) -> Asked {
    let (path, headers, offer) = (request.uri().path(), request.headers(), connection.offer);
    let is_grpc = request.version() == Version::HTTP_2
        && (headers.get(CONTENT_TYPE))
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
    let in_gateway = || path.strip_prefix("/v3/").or(path.strip_prefix("/v3beta/"));
    let mut caller = Caller::default();
    let (format, found, [leader_key, token_key]) = if is_grpc && offer.grpc {
        let unknown = || {
            Error::new(
                UNIMPLEMENTED,
                format!("quorate-etcd has no call {path:.80}"),
            )
        };
        let found = table::find(Format::Grpc, path).filter(|_| request.uri().query().is_none());
        // Only here: a browser or a proxy may show its certificate on behalf of anyone.
        caller.name = connection.certificate_name.clone();
        (Format::Grpc, found.ok_or_else(unknown), GRPC_KEYS)
    } else if let Some(name) = in_gateway().filter(|_| offer.json) {
        let found =
            table::find(Format::Json, name).ok_or_else(|| Error::new(NOT_FOUND, "Not Found"));
        (Format::Json, found, JSON_KEYS)
    } else {
        return Asked::Page(request.uri().clone().into());
    };
    if request.method() != Method::POST {
        return Asked::WrongMethod;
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
        Ok(Order {
            route,
            timeout: timeout.transpose()?,
            token: token.cloned(),
        })
    });
    Asked::Call(call, order)
}

/// A call that waits keeps none of its headers.
pub fn serve(
    connection: &Connection,
    request: Request<Inlet>,
    outlet: Outlet,
) -> impl Future<Output = ()> + Send {
    connection.is_used.store(true, Ordering::Relaxed);
    let (asked, inlet) = (asked_by(connection, &request), request.into_body());
    async move {
        let format = match &asked {
            Asked::Call(call, _) => call.format,
            _ => Format::Json,
        };
        let sink = Sink::new(outlet, Arc::clone(&connection.account), format);
        match asked {
            Asked::Call(_, Err(error)) => sink.finish(Some(&error)),
            Asked::Call(_, Ok(order)) if order.timeout == Some(Duration::ZERO) => {
                sink.finish(Some(&Error::DEADLINE));
            }
            Asked::Call(mut call, Ok(order)) => {
                let (tally, pools) = (
                    Tally::begin(order.route),
                    ROUTES[order.route].function.pools,
                );
                let bytes_max = call.member.limits.request_bytes + OVERHEAD_BYTES;
                let (framer, account) = (Framer::new(format, bytes_max), Arc::clone(&call.account));
                let source = Source::new(inlet, framer, account, pools[1]);
                let result = tokio::select! {
                    biased;
                    result = run(&mut call, &order, &source, &sink) => result,
                    error = source.buffer() => Err(error),
                    () = sink.left() => return,
                    () = expiry(order.timeout) => Err(Error::DEADLINE),
                };
                tally.end(&result);
                sink.finish(result.err().as_ref());
            }
            Asked::Page(uri) => {
                // Nothing would read a body that arrives meanwhile.
                drop(inlet);
                match connection.account.try_take(Pool::Calls, 1) {
                    Ok(place) => sink.hold(place),
                    Err(error) => return sink.finish(Some(&error)),
                }
                sink.show(Box::pin(pages::serve(&connection.member, &uri)).await);
            }
            Asked::WrongMethod => sink.show(Page {
                status: 405,
                content_type: "text/plain",
                text: "use POST\n".to_owned(),
            }),
        }
    }
}

async fn run(call: &mut Call, order: &Order, source: &Source, sink: &Sink) -> Result<()> {
    let route = &ROUTES[order.route];
    sink.hold(call.account.try_take(route.function.pools[0], 1)?);
    // An election is no reason: clients give a watch up after this error.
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
