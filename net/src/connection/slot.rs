//! The facts about a request that its response needs.

use super::software::ClientSoftware;
use quorate_security::ConnectionAccess;
use quorate_wire::ApiKey;

/// A request's position in its connection's response order. Each slot must be responded to or
/// skipped exactly once, or it blocks all later responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[must_use]
pub struct Slot {
    pub(super) request_sequence: u64,
    pub(super) api: ApiKey,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    pub(super) client_software: ClientSoftware,
    pub(super) request_state: RequestState,
    pub(crate) connection_access: ConnectionAccess,
}

/// Whether a request was read in full, was discarded as too large, or has been answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum RequestState {
    Read,
    Discarded,
    Answered,
}

impl Slot {
    /// Creates a placeholder response handle for a request that did not arrive on a connection.
    pub fn nowhere(api: ApiKey, version: i16) -> Self {
        Self {
            request_sequence: 0,
            api,
            version,
            correlation_id: 0,
            client_software: ClientSoftware::Other,
            request_state: RequestState::Read,
            connection_access: ConnectionAccess::default(),
        }
    }

    /// Returns the API of the request.
    #[must_use]
    pub fn api(&self) -> ApiKey {
        self.api
    }

    /// Returns the request's version, in which the response must be encoded.
    #[must_use]
    pub fn version(&self) -> i16 {
        self.version
    }

    /// Returns whether the client identified itself as kafka-python in ApiVersions.
    #[must_use]
    pub fn is_kafka_python(&self) -> bool {
        self.client_software == ClientSoftware::KafkaPython
    }

    /// Returns whether the client has opened its connection as aiokafka does, which sends no name.
    #[must_use]
    pub fn may_be_aiokafka(&self) -> bool {
        self.client_software == ClientSoftware::PossibleAiokafka
    }

    /// Returns whether the client identified itself as librdkafka or one of its bindings.
    #[must_use]
    pub fn is_librdkafka(&self) -> bool {
        self.client_software == ClientSoftware::Librdkafka || self.is_librdkafka_admin()
    }

    /// Returns whether the client is librdkafka and has neither produced nor consumed on this
    /// connection.
    #[must_use]
    pub fn is_librdkafka_admin(&self) -> bool {
        self.client_software == ClientSoftware::LibrdkafkaAdmin
    }

    /// Returns whether the request comes from `quorate snapshot save` of a release before 0.4.0.
    pub(crate) fn is_backup_without_users(&self) -> bool {
        self.client_software == ClientSoftware::PossibleBackupWithoutUsers
            && matches!(self.api, ApiKey::ListGroups | ApiKey::FetchState)
    }

    /// Returns whether the request is part of a backup or an archive run by a command before 0.8.0.
    #[must_use]
    pub fn is_backup_without_expiry(&self) -> bool {
        use ClientSoftware::{PossibleBackupWithoutExpiry, PossibleBackupWithoutUsers};
        self.api == ApiKey::ListGroups
            && matches!(
                self.client_software,
                PossibleBackupWithoutExpiry | PossibleBackupWithoutUsers
            )
    }

    /// Returns a copy of this handle that marks the request as answered. The copy cannot be used to
    /// respond, only to close the request's connection if the connection is idle.
    pub fn into_answered(self) -> Self {
        let request_state = RequestState::Answered;
        Self {
            request_state,
            ..self
        }
    }

    /// Returns whether the request has its response.
    #[must_use]
    pub fn is_answered(&self) -> bool {
        self.request_state == RequestState::Answered
    }

    /// Returns the listener and permissions of the request's connection.
    #[must_use]
    pub fn access(&self) -> ConnectionAccess {
        self.connection_access
    }

    /// Sets the listener and permissions for a request that did not arrive on a real connection, as
    /// in the simulator.
    pub fn with_access(self, connection_access: ConnectionAccess) -> Self {
        Self {
            connection_access,
            ..self
        }
    }

    /// Returns whether this is a Produce request whose records were dropped for exceeding the size
    /// limit. Only the header of its record batch was kept.
    #[must_use]
    pub fn is_oversized_produce(&self) -> bool {
        self.request_state == RequestState::Discarded
    }
}
