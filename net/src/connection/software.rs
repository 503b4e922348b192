//! Identifies client libraries that need special handling, from their ApiVersions requests.

use crate::outbound::SOFTWARE_NAME;
use quorate_wire::ApiRequest;
use quorate_wire::api_versions::ApiVersionsRequest;

/// The releases whose backups omit the users and ACL rules that are stored in the log.
const VERSIONS_THAT_OMIT_USERS: [&str; 3] = ["0.1.", "0.2.", "0.3."];

/// The later releases whose backups still omit the setting `expiry=on`.
const VERSIONS_THAT_OMIT_EXPIRY: [&str; 4] = ["0.4.", "0.5.", "0.6.", "0.7."];

/// The client ID of the `quorate` CLI, which distinguishes it from other users of the client
/// library.
pub(super) const CLI_CLIENT_ID: &str = "quorate";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum ClientSoftware {
    KafkaPython,
    /// A client that has begun with version 0 of ApiVersions, as aiokafka does, and kafkajs not.
    PossibleAiokafka,
    /// A librdkafka client that has sent no producer or consumer requests so far.
    LibrdkafkaAdmin,
    Librdkafka,
    /// A `quorate` command of one of the [`VERSIONS_THAT_OMIT_USERS`].
    CommandWithoutUsers,
    /// Such a command after it has sent DescribeQuorum. If it goes on to send ListGroups or
    /// FetchState, it is taking a backup.
    PossibleBackupWithoutUsers,
    /// A `quorate` command of one of the [`VERSIONS_THAT_OMIT_EXPIRY`].
    CommandWithoutExpiry,
    /// Such a command after it has sent DescribeQuorum. If it goes on to send ListGroups, it is
    /// taking a backup.
    PossibleBackupWithoutExpiry,
    Other,
}

impl ClientSoftware {
    pub(super) fn update_from_request(
        &mut self,
        request: &ApiRequest,
        version: i16,
        client_id: Option<&str>,
    ) {
        match (*self, request) {
            (Self::Other, ApiRequest::ApiVersions(_)) if version == 0 => {
                *self = Self::PossibleAiokafka
            }
            (_, ApiRequest::ApiVersions(request)) => self.identify_client(request, client_id),
            (Self::CommandWithoutUsers, ApiRequest::DescribeQuorum(_)) => {
                *self = Self::PossibleBackupWithoutUsers;
            }
            (Self::CommandWithoutExpiry, ApiRequest::DescribeQuorum(_)) => {
                *self = Self::PossibleBackupWithoutExpiry;
            }
            (Self::LibrdkafkaAdmin, request) if is_producer_or_consumer_request(request) => {
                *self = Self::Librdkafka;
            }
            _ => {}
        }
    }

    /// Identifies the client from an ApiVersions request. An unrecognized name changes nothing.
    fn identify_client(&mut self, request: &ApiVersionsRequest, client_id: Option<&str>) {
        let name = &request.client_software_name;
        let version = &request.client_software_version;
        let is_command_of = |releases: &[&str]| {
            name == SOFTWARE_NAME
                && client_id == Some(CLI_CLIENT_ID)
                && releases.iter().any(|prefix| version.starts_with(prefix))
        };
        if name == "kafka-python" {
            *self = Self::KafkaPython;
        } else if name.contains("rdkafka") || name.starts_with("confluent-kafka") {
            *self = Self::LibrdkafkaAdmin;
        } else if is_command_of(&VERSIONS_THAT_OMIT_USERS) {
            *self = Self::CommandWithoutUsers;
        } else if is_command_of(&VERSIONS_THAT_OMIT_EXPIRY) {
            *self = Self::CommandWithoutExpiry;
        }
    }
}

fn is_producer_or_consumer_request(request: &ApiRequest) -> bool {
    match request {
        ApiRequest::Metadata(one) => one.topics.as_ref().is_some_and(|named| !named.is_empty()),
        ApiRequest::Produce(_)
        | ApiRequest::InitProducerId(_)
        | ApiRequest::Fetch(_)
        | ApiRequest::JoinGroup(_)
        | ApiRequest::Heartbeat(_)
        | ApiRequest::OffsetCommit(_) => true,
        _ => false,
    }
}
