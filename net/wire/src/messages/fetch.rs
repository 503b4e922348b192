//! Fetch (api key 1): reads records, for both consumers and replication (KIP-595).
//!
//! Topics are identified by name before version 13 and by ID from then on. Set both if the version
//! is not known yet.
//!
//! `request.rs` and `response.rs` have Kafka's two messages. Quorate's own client adds options to
//! the request (`options.rs`), and a node adds a report about its log to the response
//! (`reports.rs`).

mod options;
mod report_slot;
mod reports;
mod request;
mod response;

pub use options::{CommittedEnd, FetchOptions, KEY_PREFIX_BYTES_MAX, KeyFilter, ReadOptions};
pub use report_slot::ReportSlot;
pub use reports::{ConsumerReport, LeaderCleanup, ObserverLag, ReplicaReport};
pub use request::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic, ReplicaState};
pub use response::{
    AbortedTransaction, EpochEndOffset, FetchPartitionResponse, FetchResponse, FetchTopicResponse,
    SnapshotId,
};
