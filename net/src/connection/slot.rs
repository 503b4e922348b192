//! The facts about a request that its response needs.

use super::software::Software;
use quorate_security::Access;
use quorate_wire::ApiKey;

/// The place of a response among the responses of its connection. Each gets a response or skipped
/// once; one that is forgotten blocks all responses behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[must_use]
pub struct Slot {
    pub(super) sequence: u64,
    pub(super) api: ApiKey,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    pub(super) software: Software,
    pub(super) stage: Stage,
    pub(crate) access: Access,
}

/// The state of the request in a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    Read,
    Discarded,
    Answered,
}

impl Slot {
    /// A place among the responses of no connection, for requests that came another way.
    pub fn nowhere(api: ApiKey, version: i16) -> Self {
        Self {
            sequence: 0,
            api,
            version,
            correlation_id: 0,
            software: Software::Other,
            stage: Stage::Read,
            access: Access::default(),
        }
    }

    /// API of the request.
    #[must_use]
    pub fn api(&self) -> ApiKey {
        self.api
    }

    /// Version of the request, in which the response must be written.
    #[must_use]
    pub fn version(&self) -> i16 {
        self.version
    }

    /// Whether the client named itself kafka-python in ApiVersions.
    #[doc(hidden)]
    #[must_use]
    pub fn is_kafka_python(&self) -> bool {
        self.software == Software::KafkaPython
    }

    /// The same for librdkafka and its bindings.
    #[doc(hidden)]
    #[must_use]
    pub fn is_librdkafka(&self) -> bool {
        self.software == Software::Librdkafka || self.is_librdkafka_admin()
    }

    /// The same, if it has neither produced nor consumed on this connection.
    #[doc(hidden)]
    #[must_use]
    pub fn is_librdkafka_admin(&self) -> bool {
        self.software == Software::LibrdkafkaAdmin
    }

    /// Whether the request belongs to `quorate snapshot save` of a release before 0.4.0.
    pub(crate) fn is_older_backup(&self) -> bool {
        self.software == Software::OlderCommandWithVoters
            && matches!(self.api, ApiKey::ListGroups | ApiKey::FetchState)
    }

    /// The same slot after its response. It can only end its connection, if that is idle.
    #[doc(hidden)]
    pub fn answered(self) -> Self {
        let stage = Stage::Answered;
        Self { stage, ..self }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn is_answered(&self) -> bool {
        self.stage == Stage::Answered
    }

    /// The listener and the rights of the connection.
    #[doc(hidden)]
    #[must_use]
    pub fn access(&self) -> Access {
        self.access
    }

    /// The same slot for a request that came without a connection set, as in the simulator.
    #[doc(hidden)]
    pub fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// Whether the request is a Produce above the limit. Only the header of its batch was kept.
    #[doc(hidden)]
    #[must_use]
    pub fn is_discarded(&self) -> bool {
        self.stage == Stage::Discarded
    }
}
