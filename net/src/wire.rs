//! Codecs of Kafka's protocol, one file per API, both directions, all versions that are served.
//!
//! Each API's file is a table of its fields: name, type, versions, default, the same that Kafka's
//! schemas say. `message!` turns a table into a struct with `decode` and `encode`. Nothing here
//! judges values; nothing here allocates what the received bytes do not pay for.

pub mod add_raft_voter;
pub mod alter_configs;
pub mod alter_partition_reassignments;
pub mod alter_user_scram_credentials;
pub mod api_versions;
pub mod begin_quorum_epoch;
pub mod create_acls;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_acls;
pub mod delete_groups;
pub mod delete_records;
pub mod delete_topics;
pub mod describe_acls;
pub mod describe_cluster;
pub mod describe_configs;
pub mod describe_groups;
pub mod describe_log_dirs;
pub mod describe_quorum;
pub mod describe_topic_partitions;
pub mod describe_user_scram_credentials;
pub mod elect_leaders;
pub mod end_quorum_epoch;
pub mod fetch;
pub mod fetch_snapshot;
pub mod find_coordinator;
pub mod heartbeat;
pub mod incremental_alter_configs;
pub mod init_producer_id;
pub mod join_group;
pub mod leave_group;
pub mod list_groups;
pub mod list_offsets;
pub mod list_partition_reassignments;
pub mod metadata;
pub mod offset_commit;
pub mod offset_delete;
pub mod offset_fetch;
pub mod offset_for_leader_epoch;
pub mod produce;
pub mod remove_raft_voter;
pub mod sasl_authenticate;
pub mod sasl_handshake;
pub mod sync_group;
pub mod update_features;
pub mod update_raft_voter;
pub mod vote;

mod api_key;
mod common;
mod error;
mod field;
mod header;
mod message;
mod reader;
mod uuid;
mod writer;

#[cfg(test)]
mod tests;

pub use api_key::ApiKey;
pub use common::{
    BrokerEndpoint, LeaderEndpoint, LeaderIdAndEpoch, NodeEndpoint, NodeStamp, RequestSender,
    TargetError,
};
pub use error::{DecodeError, EncodeError};
pub use field::{Few, Name};
pub use header::{RequestHeader, ResponseHeader};
pub use reader::{ELEMENTS_MAX, Reader};
pub use uuid::Uuid;
pub use writer::Writer;
