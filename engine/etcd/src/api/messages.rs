//! The protobuf messages of etcd 3.7. Messages with the same fields share one type, and each
//! `oneof` is flattened into optional fields.

use super::schema::messages;
use bytes::Bytes;

/// The etcd version that this server reports. It has no suffix, because clients use it for feature
/// detection.
pub const ETCD_VERSION: &str = "3.7.4";
/// The reported cluster and storage version. As in etcd, the patch number is always 0.
pub const CLUSTER_VERSION: &str = "3.7.0";

macro_rules! enumeration {
    ($module:ident, $names:ident: $($number:literal $name:ident),*) => {
        pub mod $module {
            $(pub const $name: i32 = $number;)*
        }
        const $names: &[&str] = &[$(stringify!($name)),*];
    };
}

enumeration!(order, ORDERS: 0 NONE, 1 ASCEND, 2 DESCEND);
enumeration!(sort, SORTS: 0 KEY, 1 VERSION, 2 CREATE, 3 MOD, 4 VALUE);
enumeration!(result, RESULTS: 0 EQUAL, 1 GREATER, 2 LESS, 3 NOT_EQUAL);
enumeration!(target, TARGETS: 0 VERSION, 1 CREATE, 2 MOD, 3 VALUE, 4 LEASE);
enumeration!(event, EVENTS: 0 PUT, 1 DELETE);
enumeration!(filter, FILTERS: 0 NOPUT, 1 NODELETE);
enumeration!(action, ACTIONS: 0 GET, 1 ACTIVATE, 2 DEACTIVATE);
enumeration!(alarm, ALARMS: 0 NONE, 1 NOSPACE, 2 CORRUPT);
enumeration!(access, ACCESSES: 0 READ, 1 WRITE, 2 READWRITE);

messages! {
    Empty {}
    Header { 1 cluster_id: uint64, 2 member_id: uint64, 3 revision: int64, 4 raft_term: uint64 }
    /// A response that contains only a header.
    Done { 1 header: one(Header) }
    KeyValue {
        1 key: bytes, 2 create_revision: int64, 3 mod_revision: int64, 4 version: int64,
        5 value: bytes, 6 lease: int64
    }

    RangeRequest {
        1 key: bytes, 2 range_end: bytes, 3 limit: int64, 4 revision: int64,
        5 sort_order: int32[ORDERS], 6 sort_target: int32[SORTS], 7 serializable: bool,
        8 keys_only: bool, 9 count_only: bool, 10 min_mod_revision: int64,
        11 max_mod_revision: int64, 12 min_create_revision: int64, 13 max_create_revision: int64
    }
    RangeResponse { 1 header: one(Header), 2 kvs: many(KeyValue), 3 more: bool, 4 count: int64 }
    RangeStreamResponse { 1 range_response: one(RangeResponse) }
    PutRequest {
        1 key: bytes, 2 value: bytes, 3 lease: int64, 4 prev_kv: bool, 5 ignore_value: bool,
        6 ignore_lease: bool
    }
    PutResponse { 1 header: one(Header), 2 prev_kv: one(KeyValue) }
    DeleteRequest { 1 key: bytes, 2 range_end: bytes, 3 prev_kv: bool }
    DeleteResponse { 1 header: one(Header), 2 deleted: int64, 3 prev_kvs: many(KeyValue) }
    Compare {
        1 result: int32[RESULTS], 2 target: int32[TARGETS], 3 key: bytes, 4 version: one(int64),
        5 create_revision: one(int64), 6 mod_revision: one(int64), 7 value: one(bytes),
        8 lease: one(int64), 64 range_end: bytes
    }
    RequestOp {
        1 request_range: boxed(RangeRequest), 2 request_put: boxed(PutRequest),
        3 request_delete_range: boxed(DeleteRequest), 4 request_txn: boxed(TxnRequest)
    }
    ResponseOp {
        1 response_range: one(RangeResponse), 2 response_put: one(PutResponse),
        3 response_delete_range: one(DeleteResponse), 4 response_txn: one(TxnResponse)
    }
    TxnRequest { 1 compare: many(Compare), 2 success: many(RequestOp), 3 failure: many(RequestOp) }
    TxnResponse { 1 header: one(Header), 2 succeeded: bool, 3 responses: many(ResponseOp) }
    /// The request message of the Compact and HashKV RPCs.
    Revision { 1 revision: int64 }

    WatchRequest {
        1 create_request: one(WatchCreate), 2 cancel_request: one(WatchCancel),
        3 progress_request: one(Empty)
    }
    WatchCreate {
        1 key: bytes, 2 range_end: bytes, 3 start_revision: int64, 4 progress_notify: bool,
        5 filters: many(int32)[FILTERS], 6 prev_kv: bool, 7 watch_id: int64, 8 fragment: bool
    }
    WatchCancel { 1 watch_id: int64 }
    WatchResponse {
        1 header: one(Header), 2 watch_id: int64, 3 created: bool, 4 canceled: bool,
        5 compact_revision: int64, 6 cancel_reason: string, 7 fragment: bool, 11 events: many(Event)
    }
    Event { 1 kind "type": int32[EVENTS], 2 kv: one(KeyValue), 3 prev_kv: one(KeyValue) }

    GrantRequest { 1 ttl "TTL": int64, 2 id "ID": int64 }
    /// The request message of LeaseRevoke, LeaseKeepAlive and LeaseTimeToLive. Also used as a list
    /// item in the LeaseLeases response.
    LeaseId { 1 id "ID": int64, 2 keys: bool }
    /// The response message of LeaseGrant, LeaseKeepAlive and LeaseTimeToLive. Only LeaseTimeToLive
    /// sets `granted_ttl` and `keys`.
    LeaseResponse {
        1 header: one(Header), 2 id "ID": int64, 3 ttl "TTL": int64,
        4 granted_ttl "grantedTTL": int64, 5 keys: many(bytes)
    }
    LeasesResponse { 1 header: one(Header), 2 leases: many(LeaseId) }

    MemberInfo {
        1 id "ID": uint64, 2 name: string, 3 peer_urls "peerURLs": many(string),
        4 client_urls "clientURLs": many(string), 5 is_learner "isLearner": bool
    }
    MemberListRequest { 1 linearizable: bool }
    MemberAddRequest { 1 peer_urls "peerURLs": many(string), 2 is_learner "isLearner": bool }
    MemberAddResponse {
        1 header: one(Header), 2 member: one(MemberInfo), 3 members: many(MemberInfo)
    }
    /// The request message of MemberRemove, MemberPromote and MemberUpdate. Only MemberUpdate uses
    /// `peer_urls`.
    MemberRequest { 1 id "ID": uint64, 2 peer_urls "peerURLs": many(string) }
    /// The response message of MemberList, MemberRemove, MemberPromote and MemberUpdate.
    MemberListResponse { 1 header: one(Header), 2 members: many(MemberInfo) }
    /// The request and response of Quorate's own Upgrade RPC.
    Upgrade { 1 header: one(Header), 2 version: uint32 }
    MoveLeaderRequest { 1 target_id "targetID": uint64 }
    AlarmRequest {
        1 action: int32[ACTIONS], 2 member_id "memberID": uint64, 3 alarm: int32[ALARMS]
    }
    Alarm { 1 member_id "memberID": uint64, 2 alarm: int32[ALARMS] }
    AlarmResponse { 1 header: one(Header), 2 alarms: many(Alarm) }
    StatusResponse {
        1 header: one(Header), 2 version: string, 3 db_size "dbSize": int64, 4 leader: uint64,
        5 raft_index "raftIndex": uint64, 6 raft_term "raftTerm": uint64,
        7 raft_applied_index "raftAppliedIndex": uint64, 8 errors: many(string),
        9 db_size_in_use "dbSizeInUse": int64, 10 is_learner "isLearner": bool,
        11 storage_version "storageVersion": string, 12 db_size_quota "dbSizeQuota": int64,
        13 downgrade_info "downgradeInfo": one(Empty)
    }
    HashResponse {
        1 header: one(Header), 2 hash: uint32, 3 compact_revision: int64, 4 hash_revision: int64
    }
    SnapshotResponse { 2 remaining_bytes: uint64, 3 blob: bytes, 4 version: string }
    HealthRequest { 1 service: string }
    HealthResponse { 1 status: int32 }
    HealthListResponse { 1 statuses: many(ServiceHealth) }
    ServiceHealth { 1 service: string, 2 health: one(HealthResponse) }

    LoginRequest { 1 name: string, 2 password: string }
    LoginResponse { 1 header: one(Header), 2 token: string }
    AuthStatusResponse {
        1 header: one(Header), 2 enabled: bool, 3 auth_revision "authRevision": uint64
    }
    UserOptions { 1 no_password: bool }
    UserAddRequest {
        1 name: string, 2 password: string, 3 options: one(UserOptions), 4 hashed_password: string
    }
    PasswordRequest { 1 name: string, 2 password: string, 3 hashed_password: string }
    /// The request message of the UserGet, UserDelete and RoleAdd RPCs.
    Name { 1 name: string }
    /// The request message of the RoleGet and RoleDelete RPCs.
    RoleName { 1 role: string }
    RoleGrant { 1 user: string, 2 role: string }
    RoleRevoke { 1 name: string, 2 role: string }
    Permission { 1 access "permType": int32[ACCESSES], 2 key: bytes, 3 range_end: bytes }
    PermissionGrant { 1 name: string, 2 perm: one(Permission) }
    PermissionRevoke { 1 role: string, 2 key: bytes, 3 range_end: bytes }
    UsersResponse { 1 header: one(Header), 2 users: many(string) }
    /// The response message of the RoleList and UserGet RPCs.
    RolesResponse { 1 header: one(Header), 2 roles: many(string) }
    RoleResponse { 1 header: one(Header), 2 perm: many(Permission) }

    /// The request message of the Lock, Campaign, Leader and Observe RPCs.
    Claim { 1 name: bytes, 2 lease: int64, 3 value: bytes }
    LockResponse { 1 header: one(Header), 2 key: bytes }
    UnlockRequest { 1 key: bytes }
    LeaderKey { 1 name: bytes, 2 key: bytes, 3 rev: int64, 4 lease: int64 }
    CampaignResponse { 1 header: one(Header), 2 leader: one(LeaderKey) }
    LeaderResponse { 1 header: one(Header), 2 kv: one(KeyValue) }
    /// The request message of the Proclaim and Resign RPCs.
    Proclamation { 1 leader: one(LeaderKey), 2 value: bytes }
}

/// A borrowed key-value operation: Range, Put, DeleteRange or Txn.
#[derive(Clone, Copy)]
pub enum Op<'a> {
    Range(&'a RangeRequest),
    Put(&'a PutRequest),
    Delete(&'a DeleteRequest),
    Txn(&'a TxnRequest),
}

impl RequestOp {
    pub fn op(&self) -> Option<Op<'_>> {
        (self.request_txn.as_deref().map(Op::Txn))
            .or(self.request_delete_range.as_deref().map(Op::Delete))
            .or(self.request_put.as_deref().map(Op::Put))
            .or(self.request_range.as_deref().map(Op::Range))
    }
}

impl From<Op<'_>> for RequestOp {
    fn from(op: Op<'_>) -> Self {
        let mut request = Self::default();
        match op {
            Op::Range(range) => request.request_range = Some(range.clone().into()),
            Op::Put(put) => request.request_put = Some(put.clone().into()),
            Op::Delete(delete) => request.request_delete_range = Some(delete.clone().into()),
            Op::Txn(txn) => request.request_txn = Some(txn.clone().into()),
        }
        request
    }
}
