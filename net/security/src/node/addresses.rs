//! Where clients find each node. A client that came by one listener is sent to the listeners of the
//! same name.

use quorate_raft::NodeId;
use quorate_wire::{ApiResponse, BrokerEndpoint, LeaderEndpoint};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The client listeners of the nodes.
#[derive(Debug, Default)]
pub(super) struct Addresses(BTreeMap<NodeId, Vec<LeaderEndpoint>>);

impl Addresses {
    /// A node said which listeners it has.
    pub(super) fn learn(&mut self, node: NodeId, listeners: &[LeaderEndpoint]) {
        if !listeners.is_empty() {
            self.0.insert(node, listeners.to_vec());
        }
    }

    /// Another node said it of `node`, which may know better.
    pub(super) fn hear(&mut self, node: NodeId, listeners: &[LeaderEndpoint]) {
        if !listeners.is_empty() {
            self.0.entry(node).or_insert_with(|| listeners.to_vec());
        }
    }

    pub(super) fn get(&self, node: NodeId) -> &[LeaderEndpoint] {
        self.0.get(&node).map_or(&[], Vec::as_slice)
    }

    fn find(&self, node: NodeId, listener: &str) -> Option<(String, i32)> {
        let mut listeners = self.get(node).iter();
        let found = listeners.find(|one| one.name.eq_ignore_ascii_case(listener))?;
        Some((found.host.clone(), i32::from(found.port)))
    }

    /// The response with the addresses of `listener`. Nodes without such a listener are left out.
    pub(super) fn translate<'a>(
        &self,
        listener: &str,
        response: Cow<'a, ApiResponse>,
    ) -> Cow<'a, ApiResponse> {
        let move_to = |node: NodeId, host: &mut String, port: &mut i32| {
            let found = self.find(node, listener);
            let is_there = found.is_some();
            if let Some(found) = found {
                (*host, *port) = found;
            }
            is_there
        };
        let move_all = |nodes: &mut Vec<BrokerEndpoint>| {
            nodes.retain_mut(|node| move_to(node.node_id, &mut node.host, &mut node.port));
        };
        let has_address = match &*response {
            ApiResponse::Metadata(_) | ApiResponse::FindCoordinator(_) => true,
            ApiResponse::DescribeCluster(_) => true,
            ApiResponse::Fetch(fetch) => !fetch.node_endpoints.is_empty(),
            ApiResponse::Produce(produce) => !produce.node_endpoints.is_empty(),
            _ => false,
        };
        if !has_address {
            return response;
        }
        let mut response = response.into_owned();
        match &mut response {
            ApiResponse::Metadata(metadata) => {
                let nodes = &mut metadata.brokers;
                nodes.retain_mut(|node| move_to(node.node_id, &mut node.host, &mut node.port));
            }
            ApiResponse::DescribeCluster(cluster) => {
                let nodes = &mut cluster.brokers;
                nodes.retain_mut(|node| move_to(node.broker_id, &mut node.host, &mut node.port));
            }
            ApiResponse::FindCoordinator(found) => {
                move_to(found.node_id, &mut found.host, &mut found.port);
                for one in &mut found.coordinators {
                    move_to(one.node_id, &mut one.host, &mut one.port);
                }
            }
            ApiResponse::Fetch(fetch) => move_all(&mut fetch.node_endpoints),
            ApiResponse::Produce(produce) => move_all(&mut produce.node_endpoints),
            _ => {}
        }
        Cow::Owned(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_wire::metadata::{MetadataBroker, MetadataResponse};

    #[test]
    fn a_client_is_sent_to_listeners_like_its_own() {
        let listener = |name: &str, port| LeaderEndpoint {
            name: name.to_owned(),
            host: "h".to_owned(),
            port,
        };
        let mut addresses = Addresses::default();
        addresses.learn(1, &[listener("CLIENT", 1), listener("SECURE", 2)]);
        addresses.hear(1, &[listener("SECURE", 9)]);
        let broker = |node_id, port| MetadataBroker {
            node_id,
            host: "h".to_owned(),
            port,
            ..Default::default()
        };
        let response: ApiResponse = MetadataResponse {
            brokers: vec![broker(1, 1), broker(2, 5)],
            ..Default::default()
        }
        .into();
        let moved = addresses
            .translate("secure", Cow::Borrowed(&response))
            .into_owned();
        let ApiResponse::Metadata(moved) = moved else {
            panic!("another response")
        };
        assert_eq!(moved.brokers, [broker(1, 2)]);
    }
}
