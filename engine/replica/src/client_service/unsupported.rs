//! Rejects unsupported Kafka admin requests, with a message that names the Quorate alternative.

use super::broker::Broker;
use super::context::Requester;
use quorate_raft::ErrorCode;
use quorate_wire::elect_leaders::ElectionTopic;
use quorate_wire::{ApiRequest, ApiResponse};

impl Broker {
    pub(super) fn refuse_unsupported(
        &self,
        requester: Requester,
        mut request: ApiRequest,
    ) -> ApiResponse {
        let own = &self.identity.topic_name;
        let text = match &mut request {
            ApiRequest::AlterConfigs(_) => {
                "Quorate does not support AlterConfigs, which replaces all keys at once. Use \
                 kafka-configs.sh or IncrementalAlterConfigs"
            }
            ApiRequest::ElectLeaders(request) => {
                // Only a partition result has a field for the error message.
                let all = vec![ElectionTopic {
                    topic: own.clone(),
                    partitions: vec![0],
                }];
                request.topic_partitions.get_or_insert(all);
                "the voters elect the leader. Move leadership with quorate quorum transfer"
            }
            ApiRequest::DeleteTopics(_) | ApiRequest::DeleteRecords(_) => {
                "the topic of a quorum cannot be deleted. Set cleanup.policy to remove records"
            }
            _ => &format!("a quorum has one topic with one partition. Use the topic {own}"),
        };
        let mut response = requester.error_response(&request, ErrorCode::POLICY_VIOLATION, text);
        // Many applications create their topic at every start, and expect this error.
        if let ApiResponse::CreateTopics(created) = &mut response {
            for topic in created.topics.iter_mut().filter(|topic| topic.name == *own) {
                topic.error_code = ErrorCode::TOPIC_ALREADY_EXISTS;
                topic.error_message = Some(format!("the topic {own} exists already"));
            }
        }
        response
    }
}
