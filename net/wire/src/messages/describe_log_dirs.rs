//! DescribeLogDirs (api key 35): the data directories of a node and their sizes (KIP-113). Kafka's
//! reassignment tool asks each replica for it.

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// Asks a node for its data directories.
    pub struct DescribeLogDirsRequest {
        /// The topics to describe, or `None` for all.
        topics: Option<Vec<DescribeLogDirsTopic>> [0 +] [nullable 0];
    }

    /// A topic entry in a DescribeLogDirs request.
    pub struct DescribeLogDirsTopic {
        /// The topic name.
        topic: String [0 +];
        /// The partitions of this topic.
        partitions: Vec<i32> [0 +];
    }

    /// The response to a DescribeLogDirs request.
    pub struct DescribeLogDirsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The top-level error code, or `NONE` on success.
        error_code: ErrorCode [3 +] [ignorable];
        /// The node's data directories.
        results: Vec<LogDir> [0 +];
    }

    /// A data directory.
    pub struct LogDir {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The absolute path of the directory.
        log_dir: String [0 +];
        /// The topics stored in the directory.
        topics: Vec<LogDirTopic> [0 +];
        /// The size of the volume in bytes, or -1 if unknown.
        total_bytes: i64 [4 +] [default -1] [ignorable];
        /// The free space on the volume in bytes, or -1 if unknown.
        usable_bytes: i64 [4 +] [default -1] [ignorable];
        /// Whether the directory is closed to new partitions.
        is_cordoned: bool [5 +] [ignorable];
    }

    /// A topic in a data directory.
    pub struct LogDirTopic {
        /// The topic name.
        name: String [0 +];
        /// The partitions of this topic.
        partitions: Vec<LogDirPartition> [0 +];
    }

    /// A partition in a data directory.
    pub struct LogDirPartition {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The total size of the partition's segments in bytes.
        partition_size: i64 [0 +];
        /// The number of offsets by which this replica lags.
        offset_lag: i64 [0 +];
        /// Whether this is a future replica that will replace the one in another directory.
        is_future_key: bool [0 +];
    }
}
