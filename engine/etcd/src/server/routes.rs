//! Finds the function for a request of HTTP.

use super::budget::{Account, Pool};
use super::call::{Body, Call, Source, page};
use super::member::Member;
use super::{kv, leases, locks, maintenance, pages, watch};
use crate::api::checks::check_shape;
use crate::api::error::{Error, NOT_FOUND, Result, UNIMPLEMENTED};
use crate::api::framing::Format;
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request, Response};
use std::pin::Pin;
use std::sync::Arc;

const NO_MEMBER_CALLS: &str = "quorate-etcd has another way: start a new member with \
    --initial-cluster-state=existing, then run `quorate quorum reassign`. See docs/etcd.md";
const NO_USERS: &str = "quorate-etcd has no users and roles. Restrict clients by their \
    certificates, with --trusted-ca-file. See docs/etcd.md";

/// The calls that a port serves beside the pages.
#[derive(Clone, Copy)]
pub struct Offer {
    pub grpc: bool,
    pub json: bool,
}

type Served = Pin<Box<dyn Future<Output = Result<Response<Body>>> + Send>>;
type Route = (Pool, fn(Call, Source) -> Served);

macro_rules! unary {
    ($serve:path) => {
        unary!($serve, Calls, |_| Result::Ok(()))
    };
    ($serve:path, $pool:ident) => {
        unary!($serve, $pool, |_| Result::Ok(()))
    };
    ($serve:path, $pool:ident, $check:expr) => {
        (Pool::$pool, |call, mut source| {
            Box::pin(async move {
                let request = source.single().await?;
                (call.format == Format::Grpc)
                    .then_some(&*request)
                    .map_or(Ok(()), $check)?;
                call.respond($serve(&call, call.format.decode(request)?).await?)
            })
        })
    };
}

/// One request and many responses.
macro_rules! download {
    ($serve:path, holds_keys: $holds_keys:literal) => {
        (Pool::Streams, |call, mut source| {
            Box::pin(async move {
                let (request, own) = (call.format.decode(source.single().await?)?, call.clone());
                Ok(call.stream($holds_keys, |sink| async move {
                    let _counted = source;
                    $serve(own, request, sink).await
                }))
            })
        })
    };
}

macro_rules! dialogue {
    ($serve:path) => {
        (Pool::Streams, |call, source| {
            Box::pin(
                async move { Ok(call.stream(false, |sink| $serve(call.clone(), source, sink))) },
            )
        })
    };
}

/// `name` is a method of gRPC without its package, or a path of the gateway without its version.
fn route(name: &str, format: Format) -> Result<Route> {
    let refuse = |text: &str| Err(Error::new(UNIMPLEMENTED, text));
    Ok(match name {
        "KV/Range" | "kv/range" => unary!(kv::range),
        "KV/Put" | "kv/put" => unary!(kv::put),
        "KV/DeleteRange" | "kv/deleterange" => unary!(kv::delete),
        "KV/Txn" | "kv/txn" => unary!(kv::txn, Calls, check_shape),
        "KV/Compact" | "kv/compaction" => unary!(kv::compact),
        "KV/RangeStream" => download!(kv::range_stream, holds_keys: true),
        "Watch/Watch" | "watch" => dialogue!(watch::serve),
        "Lease/LeaseGrant" | "lease/grant" => unary!(leases::grant),
        "Lease/LeaseRevoke" | "lease/revoke" | "kv/lease/revoke" => unary!(leases::revoke),
        "Lease/LeaseKeepAlive" | "lease/keepalive" => dialogue!(leases::keep_alive),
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
            download!(maintenance::snapshot, holds_keys: true)
        }
        "Lock/Lock" | "lock/lock" => unary!(locks::lock, Streams),
        "Lock/Unlock" | "lock/unlock" => unary!(locks::unlock),
        "Election/Campaign" | "election/campaign" => unary!(locks::campaign, Streams),
        "Election/Proclaim" | "election/proclaim" => unary!(locks::proclaim),
        "Election/Resign" | "election/resign" => unary!(locks::resign),
        "Election/Leader" | "election/leader" => unary!(locks::leader),
        "Election/Observe" | "election/observe" => download!(locks::observe, holds_keys: false),
        "Health/Check" => unary!(maintenance::health),
        "Auth/AuthStatus" | "auth/status" => unary!(maintenance::nothing),
        "Auth/Authenticate" | "auth/authenticate" => return Err(Error::NO_AUTH),
        _ if name.starts_with("Auth/") || name.starts_with("auth/") => return refuse(NO_USERS),
        _ if name.starts_with("Cluster/") || name.starts_with("cluster/") => {
            return refuse(NO_MEMBER_CALLS);
        }
        _ if format == Format::Json => return Err(Error::new(NOT_FOUND, "Not Found")),
        _ => return refuse(&format!("quorate-etcd has no call {name:.80}")),
    })
}

pub async fn serve(
    member: Arc<Member>,
    account: Arc<Account>,
    offer: Offer,
    request: Request<Incoming>,
) -> Response<Body> {
    let (head, body) = request.into_parts();
    let (path, headers) = (head.uri.path(), &head.headers);
    let is_grpc = headers
        .get(CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
    let (format, name, leader_key) = match (
        path.rsplit_once('.'),
        path.strip_prefix("/v3/").or(path.strip_prefix("/v3beta/")),
    ) {
        (Some((_, name)), _) if is_grpc && offer.grpc => (Format::Grpc, name, "hasleader"),
        (_, Some(name)) if offer.json => (Format::Json, name, "grpc-metadata-hasleader"),
        _ => return Box::pin(pages::serve(&member, &head.uri)).await,
    };
    if head.method != Method::POST {
        return page(405, "text/plain", "use POST\n");
    }
    let call = Call {
        member,
        account,
        format,
        needs_leader: headers.get(leader_key).is_some_and(|value| value == "true"),
    };
    let found = route(name, format);
    drop(head);
    let served = async {
        let (pool, serve) = found?;
        let charge = call.account.try_take(pool, 1)?;
        Error::NO_LEADER
            .unless(!call.needs_leader || call.member.node.status().leader.is_some())?;
        call.member.ready().await?;
        let mut response = serve(call.clone(), Source::new(&call, body)).await?;
        response.body_mut().hold(charge);
        Ok(response)
    };
    served.await.unwrap_or_else(|error| call.refuse(&error))
}
