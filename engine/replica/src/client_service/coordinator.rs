//! Tells a client which node coordinates its consumer group (FindCoordinator).

use super::broker::Broker;
use crate::replica::Replica;
use quorate_net::connection_set::Origin;
use quorate_raft::ErrorCode;
use quorate_wire::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse, KEY_TYPE_GROUP,
    KEY_TYPE_TRANSACTION,
};

/// The first FindCoordinator version that can look up several keys at once.
const MULTI_KEY_MIN_VERSION: i16 = 4;

impl Broker {
    pub(super) fn find_coordinator(
        &self,
        replica: &Replica,
        origin: Origin,
        request: FindCoordinatorRequest,
    ) -> FindCoordinatorResponse {
        if origin.version >= MULTI_KEY_MIN_VERSION {
            let keys = request.coordinator_keys.into_iter();
            return FindCoordinatorResponse {
                coordinators: keys
                    .map(|key| self.coordinator_for_key(replica, origin, request.key_type, key))
                    .collect(),
                ..Default::default()
            };
        }
        let found = self.coordinator_for_key(replica, origin, request.key_type, request.key);
        FindCoordinatorResponse {
            error_code: found.error_code,
            error_message: found.error_message,
            node_id: found.node_id,
            host: found.host,
            port: found.port,
            ..Default::default()
        }
    }
    fn coordinator_for_key(
        &self,
        replica: &Replica,
        origin: Origin,
        key_type: i8,
        key: String,
    ) -> Coordinator {
        let refused = |error_code, message: &str| Coordinator {
            key: key.clone(),
            node_id: -1,
            port: -1,
            error_code,
            error_message: Some(message.to_owned()),
            ..Default::default()
        };
        let node_id = if self.supports_consumer_groups(replica) {
            self.advertised_leader(&replica.raft().leader_for_clients())
                .unwrap_or(-1)
        } else {
            self.identity.node_id
        };
        match (key_type, self.node_endpoint_for_client(origin, node_id)) {
            (KEY_TYPE_GROUP, Some(endpoint)) => Coordinator {
                node_id,
                host: endpoint.host.to_string(),
                port: i32::from(endpoint.port),
                key,
                ..Default::default()
            },
            (KEY_TYPE_GROUP, None) => refused(
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
                "this node knows no leader with a listener of this name. Try again",
            ),
            (KEY_TYPE_TRANSACTION, _) => refused(
                ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                "Quorate does not support transactions. Remove transactional.id from the \
                 producer's configuration",
            ),
            _ => refused(
                ErrorCode::INVALID_REQUEST,
                "Quorate does not support this type of coordinator",
            ),
        }
    }
}
