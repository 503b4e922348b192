//! Runs the real access control code on a simulated node. Clients are identified by IP address.

use crate::world::queue::Nanos;
use crate::world::setup::{TOPIC, endpoint};
use quorate_net::connection_set::Origin;
use quorate_raft::NodeId;
use quorate_replica::client_service::Lane;
use quorate_security::{
    ConnectionAccess, ConnectionSecurity, Guard, ListenerSettings, NodeSettings, Protocol, Verdict,
};
use quorate_wire::{ApiRequest, ListenerKind};
use std::net::IpAddr;
use std::sync::Arc;

/// The client loop that serves the access-controlled clients and their administrator.
pub(crate) const ACL_CLIENT_LOOP: Lane = Lane::Loop(3);

pub(crate) const ACL_CLIENT_COUNT: usize = 3;

pub(crate) fn client_ip_address(client: usize) -> IpAddr {
    [10, 0, 0, client as u8].into()
}

/// The access control state of a running node and its client connections.
pub(crate) struct AccessControl {
    pub(crate) authorizer: Arc<Guard>,
    connections: [Option<ConnectionSecurity>; ACL_CLIENT_COUNT],
    /// Authorized requests with their delivery times. Models the queue of a client loop.
    pub(crate) queued_requests: Vec<(Nanos, Origin, ApiRequest)>,
    /// The time of the node's last full iteration.
    pub(crate) last_iteration_at: Nanos,
    /// The time at which the node's last pause ended.
    pub(crate) last_pause_ended_at: Nanos,
}

impl AccessControl {
    /// Sets up access control with the nodes as super users and no ACL rules.
    pub(crate) fn new(id: NodeId) -> Self {
        let listener = |name: &str, kind, protocol| ListenerSettings {
            name: name.to_owned(),
            kind,
            protocol,
            advertised: endpoint(id),
        };
        let login = r#"PlainLoginModule required username="node" password="secret";"#;
        let values = [
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("sasl.jaas.config", login),
        ];
        let settings = NodeSettings {
            node_id: id,
            topic: TOPIC.to_owned(),
            listeners: vec![
                listener("CLIENT", ListenerKind::Client, Protocol::Plaintext),
                listener("PEERS", ListenerKind::Controller, Protocol::SaslPlaintext),
            ],
            values: values.map(|(key, value)| (key.into(), value.into())).into(),
            users_file: "/dev/null".into(),
            rules_file: Some("/dev/null".into()),
            super_users: vec!["User:node".to_owned()],
            ..Default::default()
        };
        Self {
            authorizer: Guard::load(settings, Default::default(), None)
                .expect("the settings are right"),
            connections: Default::default(),
            queued_requests: Vec::new(),
            last_iteration_at: 0,
            last_pause_ended_at: 0,
        }
    }

    /// Returns whether the connection layer would still send records to `client`.
    pub(crate) fn may_receive_records(&self, client: usize) -> bool {
        let connection = self.connections[client].as_ref();
        connection
            .is_some_and(|connection| connection.revoked_read_error(connection.access()).is_none())
    }

    /// Authorizes a request and returns the client's permissions. A denial is `Err(true)` if it
    /// closed the connection, and `Err(false)` otherwise.
    pub(crate) fn authorize_request(
        &mut self,
        client: usize,
        origin: Origin,
        request: &ApiRequest,
    ) -> Result<ConnectionAccess, bool> {
        let place = &mut self.connections[client];
        let connection = place.get_or_insert_with(|| {
            let gate = &self.authorizer.gates(ListenerKind::Client)[0];
            let entered = ConnectionSecurity::enter(gate, client_ip_address(client));
            entered.expect("no file is missing").0
        });
        match connection.authorize(origin.received, None, request, origin.version) {
            Verdict::Pass => Ok(connection.access()),
            Verdict::Answer(_) => Err(false),
            Verdict::HangUp(_) => Err(place.take().is_some()),
        }
    }
}
