//! The real guard of a simulated node. Its clients differ by their addresses.

use crate::world::queue::Nanos;
use crate::world::setup::{TOPIC, endpoint};
use quorate_net::connection_set::Origin;
use quorate_raft::NodeId;
use quorate_replica::client_service::Lane;
use quorate_security::{
    Access, ConnectionSecurity, Guard, ListenerSettings, NodeSettings, Protocol, Verdict,
};
use quorate_wire::{ApiRequest, ListenerKind};
use std::net::IpAddr;
use std::sync::Arc;

/// The connections of the guarded clients and of their administrator.
pub(crate) const GUARDED: Lane = Lane::Loop(3);

pub(crate) const CLIENTS: usize = 3;

pub(crate) fn host_of(client: usize) -> IpAddr {
    [10, 0, 0, client as u8].into()
}

/// The guard of one life of a node, and the connections to it.
pub(crate) struct Door {
    pub(crate) guard: Arc<Guard>,
    connections: [Option<ConnectionSecurity>; CLIENTS],
    /// Requests that have passed the guard, and wait as in the queue of a client loop.
    pub(crate) queued: Vec<(Nanos, Origin, ApiRequest)>,
    /// Its last full turn, and the end of its last pause.
    pub(crate) turned_at: Nanos,
    pub(crate) resumed_at: Nanos,
}

impl Door {
    /// The nodes are super users. No file has a rule.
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
            allows_without_rule: false,
            takes_plain_peers: false,
        };
        Self {
            guard: Guard::load(settings, Default::default(), None).expect("the settings are right"),
            connections: Default::default(),
            queued: Vec::new(),
            turned_at: 0,
            resumed_at: 0,
        }
    }

    /// The client's rights, if its request passes. `Err`: whether its connection was closed.
    pub(crate) fn check(
        &mut self,
        client: usize,
        origin: Origin,
        request: &ApiRequest,
    ) -> Result<Access, bool> {
        let place = &mut self.connections[client];
        let connection = place.get_or_insert_with(|| {
            let gate = &self.guard.gates(ListenerKind::Client)[0];
            let entered = ConnectionSecurity::enter(gate, host_of(client));
            entered.expect("no file is missing").0
        });
        match connection.authorize(origin.received, None, request, origin.version) {
            Verdict::Pass => Ok(connection.access()),
            Verdict::Answer(_) => Err(false),
            Verdict::HangUp(_) => Err(place.take().is_some()),
        }
    }
}
