//! The routing table of all RPCs. Every entry must state its required permission, and unlisted RPCs
//! are rejected.

use super::admission::RequiredPermission;
use super::budget::ResourcePool;
use super::call::Call;
use super::sink::ResponseSink;
use super::source::RequestSource;
use super::{auth, backups, health, kv, leases, locks, maintenance, members, watch};
use crate::api::checks::check_txn_size;
use crate::api::error::Result;
use crate::api::framing::WireFormat;
use foldhash::HashMap;
use std::pin::Pin;
use std::sync::LazyLock;

type HandlerFuture<'a> = Pin<Box<dyn Future<Output = Result<()>> + Send + 'a>>;

pub struct Route {
    /// The gRPC path of the RPC, such as `/etcdserverpb.KV/Put`.
    pub grpc_path: &'static str,
    /// The JSON gateway paths of the RPC, without the `/v3/` prefix.
    json_paths: &'static [&'static str],
    pub required_permission: RequiredPermission,
    pub handler: RpcHandler,
}

pub struct RpcHandler {
    /// The RPC's type as reported in the `grpc_type` metric label, such as `unary`.
    pub grpc_type: &'static str,
    /// The two resource pools that the RPC is charged to: one for the call itself and one for its
    /// request bytes.
    pub resource_pools: [ResourcePool; 2],
    pub serve: for<'a> fn(&'a Call, &'a RequestSource, &'a ResponseSink) -> HandlerFuture<'a>,
}

macro_rules! unary {
    ($serve:path) => {
        unary!($serve, Calls)
    };
    ($serve:path, $pool:ident) => {
        unary!($serve, $pool, |_| Result::Ok(()))
    };
    ($serve:path, $pool:ident, $check:expr) => {
        RpcHandler {
            grpc_type: "unary",
            resource_pools: [ResourcePool::$pool, ResourcePool::Requests],
            serve: |call, source, sink| {
                Box::pin(async move {
                    let request = source.read_single_message().await?;
                    (call.format == WireFormat::Grpc)
                        .then_some(&*request)
                        .map_or(Ok(()), $check)?;
                    let answer = $serve(call, call.format.decode(request)?).await?;
                    sink.send_unary_response(answer).await
                })
            },
        }
    };
}

/// Defines the handler of a server-streaming RPC. See [`ResponseSink::start_stream`] for
/// `waits_forever`.
macro_rules! server_stream {
    ($serve:path, $pool:ident, waits_forever: $waits_forever:literal) => {
        RpcHandler {
            grpc_type: "server_stream",
            resource_pools: [ResourcePool::$pool, ResourcePool::Backlog],
            serve: |call, source, sink| {
                Box::pin(async move {
                    let request = call.format.decode(source.read_single_message().await?)?;
                    sink.start_stream($waits_forever);
                    $serve(call, request, sink).await
                })
            },
        }
    };
}

macro_rules! bidi_stream {
    ($serve:path, $pool:ident) => {
        RpcHandler {
            grpc_type: "bidi_stream",
            resource_pools: [ResourcePool::$pool, ResourcePool::Backlog],
            serve: |call, source, sink| {
                sink.start_stream(true);
                Box::pin(call.run_until_interrupted($serve(call, source, sink)))
            },
        }
    };
}

macro_rules! routes {
    ($($service:literal { $($method:literal $paths:tt $right:ident $function:expr;)* })*) => {
        pub static ROUTES: &[Route] = &[$($(Route {
            grpc_path: concat!("/", $service, "/", $method),
            json_paths: &$paths,
            required_permission: RequiredPermission::$right,
            handler: $function,
        },)*)*];
    };
}

routes! {
    "etcdserverpb.KV" {
        "Range" ["kv/range"] Keys unary!(kv::range);
        "Put" ["kv/put"] Keys unary!(kv::put);
        "DeleteRange" ["kv/deleterange"] Keys unary!(kv::delete);
        "Txn" ["kv/txn"] KeysIfAny unary!(kv::txn, Calls, check_txn_size);
        "Compact" ["kv/compaction"] Root unary!(kv::compact);
        "RangeStream" [] Keys server_stream!(kv::range_stream, Streams, waits_forever: false);
    }
    "etcdserverpb.Watch" {
        "Watch" ["watch"] Watches bidi_stream!(watch::serve, Streams);
    }
    "etcdserverpb.Lease" {
        "LeaseGrant" ["lease/grant"] Login unary!(leases::grant);
        "LeaseRevoke" ["lease/revoke", "kv/lease/revoke"] Keys unary!(leases::revoke);
        "LeaseKeepAlive" ["lease/keepalive"] Login bidi_stream!(leases::keep_alive, Renewals);
        "LeaseTimeToLive" ["lease/timetolive", "kv/lease/timetolive"] Login
            unary!(leases::time_to_live);
        "LeaseLeases" ["lease/leases", "kv/lease/leases"] Login unary!(leases::list);
    }
    "etcdserverpb.Cluster" {
        "MemberList" ["cluster/member/list"] Login unary!(members::list);
        "MemberAdd" ["cluster/member/add"] Root unary!(members::add);
        "MemberPromote" ["cluster/member/promote"] Root unary!(members::promote);
        "MemberRemove" ["cluster/member/remove"] Root unary!(members::remove);
        "MemberUpdate" ["cluster/member/update"] Root unary!(members::update);
    }
    "etcdserverpb.Maintenance" {
        "Status" ["maintenance/status"] Login unary!(maintenance::status);
        "Alarm" ["maintenance/alarm"] Login unary!(maintenance::alarm);
        "Defragment" ["maintenance/defragment"] Root unary!(maintenance::respond_with_header_only);
        "Hash" ["maintenance/hash"] Root unary!(maintenance::hash);
        "HashKV" ["maintenance/hashkv"] Root unary!(maintenance::hash);
        "MoveLeader" ["maintenance/transfer-leadership"] Root unary!(maintenance::move_leader);
        "Snapshot" ["maintenance/snapshot"] Root
            server_stream!(backups::snapshot, Backups, waits_forever: false);
    }
    "quorate.Quorate" {
        "Upgrade" [] Root unary!(maintenance::upgrade_state_version);
    }
    "etcdserverpb.Auth" {
        "AuthStatus" ["auth/status"] Nothing unary!(auth::status);
        "Authenticate" ["auth/authenticate"] Nothing unary!(auth::log_in);
        "AuthEnable" ["auth/enable"] Root unary!(auth::enable);
        "AuthDisable" ["auth/disable"] Root unary!(auth::disable);
        "UserAdd" ["auth/user/add"] Root unary!(auth::add_user);
        "UserGet" ["auth/user/get"] Login unary!(auth::get_user);
        "UserList" ["auth/user/list"] Root unary!(auth::list_users);
        "UserDelete" ["auth/user/delete"] Root unary!(auth::delete_user);
        "UserChangePassword" ["auth/user/changepw"] Root unary!(auth::set_password);
        "UserGrantRole" ["auth/user/grant"] Root unary!(auth::grant_role);
        "UserRevokeRole" ["auth/user/revoke"] Root unary!(auth::revoke_role);
        "RoleAdd" ["auth/role/add"] Root unary!(auth::add_role);
        "RoleGet" ["auth/role/get"] Login unary!(auth::get_role);
        "RoleList" ["auth/role/list"] Root unary!(auth::list_roles);
        "RoleDelete" ["auth/role/delete"] Root unary!(auth::delete_role);
        "RoleGrantPermission" ["auth/role/grant"] Root unary!(auth::grant_permission);
        "RoleRevokePermission" ["auth/role/revoke"] Root unary!(auth::revoke_permission);
    }
    "v3lockpb.Lock" {
        "Lock" ["lock/lock"] Keys unary!(locks::lock, Streams);
        "Unlock" ["lock/unlock"] Keys unary!(locks::unlock);
    }
    "v3electionpb.Election" {
        "Campaign" ["election/campaign"] Keys unary!(locks::campaign, Streams);
        "Proclaim" ["election/proclaim"] Keys unary!(locks::proclaim);
        "Resign" ["election/resign"] Keys unary!(locks::resign);
        "Leader" ["election/leader"] Keys unary!(locks::get_election_leader);
        "Observe" ["election/observe"] Keys
            server_stream!(locks::observe, Streams, waits_forever: true);
    }
    "grpc.health.v1.Health" {
        "Check" [] Nothing unary!(health::check);
        "List" [] Nothing unary!(health::list);
        "Watch" [] Nothing server_stream!(health::watch, Renewals, waits_forever: true);
    }
}

/// Returns the index in [`ROUTES`] of the RPC at `path`. JSON paths are given without their version
/// prefix.
pub fn find_route(format: WireFormat, path: &str) -> Option<usize> {
    static PLACES: LazyLock<[HashMap<&str, usize>; 2]> = LazyLock::new(|| {
        let places = || ROUTES.iter().zip(0..);
        let paths = places()
            .flat_map(|(route, place)| route.json_paths.iter().map(move |path| (*path, place)));
        let methods = places().map(|(route, place)| (route.grpc_path, place));
        [methods.collect(), paths.collect()]
    });
    PLACES[usize::from(format == WireFormat::Json)]
        .get(path)
        .copied()
}
