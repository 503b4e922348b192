//! Finds the function for a request of HTTP, and runs it until it ends or must end.

use super::budget::{Account, Pool};
use super::call::Call;
use super::member::Member;
use super::outlet::Outlet;
use super::sink::{Page, Sink};
use super::source::{Inlet, Source};
use super::{health, kv, leases, locks, maintenance, pages, watch};
use crate::api::checks::check_shape;
use crate::api::error::{Error, NOT_FOUND, Result, UNIMPLEMENTED};
use crate::api::framing::{Format, Framer, timeout_of};
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request, Uri, Version};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const NO_MEMBER_CALLS: &str = "quorate-etcd has another way: start a new member with \
    --initial-cluster-state=existing, then run `quorate quorum reassign`. See docs/etcd.md";
const NO_USERS: &str = "quorate-etcd has no users and roles. Restrict clients by their \
    certificates, with --trusted-ca-file. See docs/etcd.md";

/// gRPC takes this much more than `--max-request-bytes`.
const OVERHEAD_BYTES: usize = 512 << 10;

/// The calls that a port serves beside the pages.
#[derive(Clone, Copy)]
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
}

type Served<'a> = Pin<Box<dyn Future<Output = Result<()>> + Send + 'a>>;

struct Route {
    /// The pool of the call itself, and that of its requests' bytes.
    pools: [Pool; 2],
    serve: for<'a> fn(&'a Call, &'a Source, &'a Sink) -> Served<'a>,
}

macro_rules! unary {
    ($serve:path) => {
        unary!($serve, Calls)
    };
    ($serve:path, $pool:ident) => {
        unary!($serve, $pool, |_| Result::Ok(()))
    };
    ($serve:path, $pool:ident, $check:expr) => {
        Route {
            pools: [Pool::$pool, Pool::Requests],
            serve: |call, source, sink| {
                Box::pin(async move {
                    let request = source.single().await?;
                    (call.format == Format::Grpc)
                        .then_some(&*request)
                        .map_or(Ok(()), $check)?;
                    let answer = $serve(call, call.format.decode(request)?).await?;
                    sink.respond(answer).await
                })
            },
        }
    };
}

/// One request and many responses. See [`Sink::open`].
macro_rules! download {
    ($serve:path, $pool:ident, is_patient: $is_patient:literal) => {
        Route {
            pools: [Pool::$pool, Pool::Backlog],
            serve: |call, source, sink| {
                Box::pin(async move {
                    let request = call.format.decode(source.single().await?)?;
                    sink.open($is_patient);
                    $serve(call, request, sink).await
                })
            },
        }
    };
}

macro_rules! dialogue {
    ($serve:path, $pool:ident) => {
        Route {
            pools: [Pool::$pool, Pool::Backlog],
            serve: |call, source, sink| {
                sink.open(true);
                Box::pin(call.until_interrupted($serve(call, source, sink)))
            },
        }
    };
}

/// The name of a method of gRPC without its package, if that is the package of its service.
fn method_of(path: &str) -> Option<&str> {
    let (package, name) = path.strip_prefix('/')?.rsplit_once('.')?;
    let own = match name.split_once('/')?.0 {
        "KV" | "Watch" | "Lease" | "Cluster" | "Maintenance" | "Auth" => "etcdserverpb",
        "Lock" => "v3lockpb",
        "Election" => "v3electionpb",
        "Health" => "grpc.health.v1",
        _ => return None,
    };
    (package == own).then_some(name)
}

/// `name` is a method of gRPC without its package, or a path of the gateway without its version.
fn route(name: &str) -> Option<Result<Route>> {
    let refuse = |text: &str| Some(Err(Error::new(UNIMPLEMENTED, text)));
    Some(Ok(match name {
        "KV/Range" | "kv/range" => unary!(kv::range),
        "KV/Put" | "kv/put" => unary!(kv::put),
        "KV/DeleteRange" | "kv/deleterange" => unary!(kv::delete),
        "KV/Txn" | "kv/txn" => unary!(kv::txn, Calls, check_shape),
        "KV/Compact" | "kv/compaction" => unary!(kv::compact),
        "KV/RangeStream" => download!(kv::range_stream, Streams, is_patient: false),
        "Watch/Watch" | "watch" => dialogue!(watch::serve, Streams),
        "Lease/LeaseGrant" | "lease/grant" => unary!(leases::grant),
        "Lease/LeaseRevoke" | "lease/revoke" | "kv/lease/revoke" => unary!(leases::revoke),
        "Lease/LeaseKeepAlive" | "lease/keepalive" => dialogue!(leases::keep_alive, Renewals),
        "Lease/LeaseTimeToLive" | "lease/timetolive" | "kv/lease/timetolive" => {
            unary!(leases::time_to_live)
        }
        "Lease/LeaseLeases" | "lease/leases" | "kv/lease/leases" => unary!(leases::list),
        "Cluster/MemberList" | "cluster/member/list" => unary!(maintenance::members),
        "Maintenance/Status" | "maintenance/status" => unary!(maintenance::status),
        "Maintenance/Alarm" | "maintenance/alarm" => unary!(maintenance::alarm),
        "Maintenance/Defragment" | "maintenance/defragment" => unary!(maintenance::nothing),
        "Maintenance/Hash" | "maintenance/hash" | "Maintenance/HashKV" | "maintenance/hashkv" => {
            unary!(maintenance::hash)
        }
        "Maintenance/MoveLeader" | "maintenance/transfer-leadership" => {
            unary!(maintenance::move_leader)
        }
        "Maintenance/Snapshot" | "maintenance/snapshot" => {
            download!(super::backups::snapshot, Backups, is_patient: false)
        }
        "Lock/Lock" | "lock/lock" => unary!(locks::lock, Streams),
        "Lock/Unlock" | "lock/unlock" => unary!(locks::unlock),
        "Election/Campaign" | "election/campaign" => unary!(locks::campaign, Streams),
        "Election/Proclaim" | "election/proclaim" => unary!(locks::proclaim),
        "Election/Resign" | "election/resign" => unary!(locks::resign),
        "Election/Leader" | "election/leader" => unary!(locks::leader),
        "Election/Observe" | "election/observe" => {
            download!(locks::observe, Streams, is_patient: true)
        }
        "Health/Check" => unary!(health::check),
        "Health/List" => unary!(health::list),
        "Health/Watch" => download!(health::watch, Renewals, is_patient: true),
        "Auth/AuthStatus" | "auth/status" => unary!(maintenance::nothing),
        "Auth/Authenticate" | "auth/authenticate" => return Some(Err(Error::NO_AUTH)),
        _ if name.starts_with("Auth/") || name.starts_with("auth/") => return refuse(NO_USERS),
        _ if name.starts_with("Cluster/") || name.starts_with("cluster/") => {
            return refuse(NO_MEMBER_CALLS);
        }
        _ => return None,
    }))
}

/// What a request asks for.
enum Asked {
    Call(Call, Result<(Route, Option<Duration>)>),
    Page(Box<Uri>),
    WrongMethod,
}

fn asked_by(connection: &Connection, request: &Request<Inlet>) -> Asked {
    let (path, headers, offer) = (request.uri().path(), request.headers(), connection.offer);
    let is_grpc = request.version() == Version::HTTP_2
        && (headers.get(CONTENT_TYPE))
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
    let in_gateway = || path.strip_prefix("/v3/").or(path.strip_prefix("/v3beta/"));
    let (format, found, leader_key) = if is_grpc && offer.grpc {
        let unknown = || {
            Error::new(
                UNIMPLEMENTED,
                format!("quorate-etcd has no call {path:.80}"),
            )
        };
        let found = method_of(path).filter(|_| request.uri().query().is_none());
        let found = found.and_then(route);
        (
            Format::Grpc,
            found.unwrap_or_else(|| Err(unknown())),
            "hasleader",
        )
    } else if let Some(name) = in_gateway().filter(|_| offer.json) {
        // The methods of gRPC begin with a capital.
        let found = route(name).filter(|_| name.starts_with(char::is_lowercase));
        let found = found.unwrap_or_else(|| Err(Error::new(NOT_FOUND, "Not Found")));
        (Format::Json, found, "grpc-metadata-hasleader")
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
    };
    let timeout = (headers.get("grpc-timeout")).map(|value| timeout_of(value.as_bytes()));
    Asked::Call(
        call,
        found.and_then(|route| Ok((route, timeout.transpose()?))),
    )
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
            Asked::Call(_, Ok((_, Some(Duration::ZERO)))) => sink.finish(Some(&Error::DEADLINE)),
            Asked::Call(call, Ok((route, timeout))) => {
                let bytes_max = call.member.limits.request_bytes + OVERHEAD_BYTES;
                let (framer, account) = (Framer::new(format, bytes_max), Arc::clone(&call.account));
                let source = Source::new(inlet, framer, account, route.pools[1]);
                let result = tokio::select! {
                    biased;
                    result = run(&call, &route, &source, &sink) => result,
                    error = source.buffer() => Err(error),
                    () = sink.left() => return,
                    () = expiry(timeout) => Err(Error::DEADLINE),
                };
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

async fn run(call: &Call, route: &Route, source: &Source, sink: &Sink) -> Result<()> {
    sink.hold(call.account.try_take(route.pools[0], 1)?);
    // An election is no reason: clients give a watch up after this error.
    Error::NO_LEADER.unless(!call.needs_leader || !call.member.condition().is_cut_off)?;
    call.member.ready().await?;
    (route.serve)(call, source, sink).await
}

async fn expiry(timeout: Option<Duration>) {
    match timeout {
        Some(timeout) => tokio::time::sleep(timeout).await,
        None => std::future::pending().await,
    }
}
