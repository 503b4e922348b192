//! APIs kept only for compatibility with release 0.2.0.

use crate::{ConnectionSecurity, Gate, Guard, Login, NodeSettings, SecurityError, Verdict};
use quorate_types::{ErrorCode, Instant, NodeId};
use quorate_wire::apis::refusals::denied_records;
use quorate_wire::metadata::{MetadataRequest, MetadataTopicRequest};
use quorate_wire::problems::Problems;
use quorate_wire::{ApiRequest, ApiResponse, BrokerEndpoint, Uuid};
use std::borrow::Cow;
use std::sync::Arc;

#[doc(hidden)]
impl Guard {
    pub fn compare(&self, now: Instant, node: NodeId, address: &str, checksum: i64) {
        self.compare_both(now, node, address, (checksum, 0));
    }

    pub fn open(settings: NodeSettings, problems: Problems) -> Result<Arc<Self>, SecurityError> {
        Self::load(settings, problems, None)
    }
}

#[doc(hidden)]
impl ConnectionSecurity {
    pub fn judge(
        &mut self,
        now: Instant,
        login: Option<&Login>,
        request: &mut ApiRequest,
        version: i16,
    ) -> Verdict {
        let verdict = self.authorize(now, login, request, version);
        self.edit_request(request, version);
        verdict
    }

    pub fn edit_request(&self, request: &mut ApiRequest, version: i16) {
        match request {
            ApiRequest::ApiVersions(request) if !self.speaks_for_node() => request.process.clear(),
            ApiRequest::Metadata(request) if self.access().hides_topics => {
                hide_topics(request, version)
            }
            _ => {}
        }
    }

    #[must_use]
    pub fn edit<'a>(&self, response: &'a ApiResponse) -> Cow<'a, ApiResponse> {
        let (Some(Gate { guard, .. }), access) = (self.gate(), self.access()) else {
            return Cow::Borrowed(response);
        };
        let mut response = Cow::Borrowed(response);

        match &*response {
            ApiResponse::Metadata(_) if access.hides_topics => {
                let ApiResponse::Metadata(metadata) = response.to_mut() else {
                    unreachable!("it was one")
                };
                let is_hidden = |name: &Option<String>| name.as_deref() == Some(NO_TOPIC);
                metadata.topics.retain(|topic| !is_hidden(&topic.name));
                for topic in &mut metadata.topics {
                    topic.error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
                    topic.topic_id = Uuid::ZERO;
                    topic.partitions.clear();
                }
            }
            ApiResponse::Fetch(fetch) if self.has_lost_read() => {
                response = Cow::Owned(denied_records(fetch))
            }
            ApiResponse::DescribeCluster(_) if access.is_node => {
                let ApiResponse::DescribeCluster(cluster) = response.to_mut() else {
                    unreachable!("it was one")
                };
                cluster.security_checksum = guard.checksum();
                cluster.authorizer_checksum = guard.authorizer_checksum;
                cluster.security_files = guard.reported_files();
                for node in &mut cluster.brokers {
                    node.listeners = guard.listeners_of(node.broker_id);
                }
            }
            ApiResponse::ApiVersions(versions) if !versions.process.is_empty() => {
                let ApiResponse::ApiVersions(versions) = response.to_mut() else {
                    unreachable!("it was one")
                };
                for process in &mut versions.process {
                    process.client_listeners = guard.own_listeners();
                    process.security_files = guard.reported_files();
                }
            }
            _ => {}
        }
        match access.further_listener {
            Some(listener) => translate(guard, listener, response),
            None => response,
        }
    }
}

/// A placeholder name that matches no topic.
const NO_TOPIC: &str = "\0";

/// A placeholder ID that matches no topic.
const NO_ID: Uuid = Uuid([0xff; 16]);

/// Rewrites a Metadata request so that the response reveals no topic name that the client did not
/// supply.
fn hide_topics(request: &mut MetadataRequest, version: i16) {
    let no_topic = MetadataTopicRequest {
        name: Some(NO_TOPIC.to_owned()),
        ..Default::default()
    };
    let topics = request.topics.get_or_insert_default();
    for topic in &mut *topics {
        if topic.name.is_none() {
            topic.topic_id = NO_ID;
        }
    }
    if version == 0 && topics.is_empty() {
        // Here an empty list means all topics.
        topics.push(no_topic);
    }
}

fn translate<'a>(
    guard: &Guard,
    listener: u16,
    response: Cow<'a, ApiResponse>,
) -> Cow<'a, ApiResponse> {
    let move_to = |node: NodeId, host: &mut String, port: &mut i32| {
        let found = guard.address_of(node, Some(listener));
        let is_there = found.is_some();
        if let Some(found) = found {
            (*host, *port) = (found.host.to_string(), i32::from(found.port));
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
