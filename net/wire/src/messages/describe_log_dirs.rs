//! DescribeLogDirs (api key 35): the data directories of a node and their sizes (KIP-113). Kafka's
//! reassignment tool asks each replica for it.

use crate::codec::message::message;
use quorate_raft::ErrorCode;

message! {
    /// Asks a node for its data directories.
    pub struct DescribeLogDirsRequest {
        /// The topics; null for all.
        topics: Option<Vec<DescribeLogDirsTopic>> [0 +] [nullable 0];
    }

    /// A topic of the request.
    pub struct DescribeLogDirsTopic {
        /// Its name.
        topic: String [0 +];
        /// Its partitions.
        partitions: Vec<i32> [0 +];
    }

    /// Response to a DescribeLogDirs.
    pub struct DescribeLogDirsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE, or what is wrong with the request as a whole.
        error_code: ErrorCode [3 +] [ignorable];
        /// The directories.
        results: Vec<LogDir> [0 +];
    }

    /// A data directory.
    pub struct LogDir {
        /// NONE, or what is wrong with the directory.
        error_code: ErrorCode [0 +];
        /// Its absolute path.
        log_dir: String [0 +];
        /// The topics in it.
        topics: Vec<LogDirTopic> [0 +];
        /// Size of its volume in bytes; -1 if unknown.
        total_bytes: i64 [4 +] [default -1] [ignorable];
        /// Free bytes of its volume; -1 if unknown.
        usable_bytes: i64 [4 +] [default -1] [ignorable];
        /// Whether new partitions avoid it.
        is_cordoned: bool [5 +] [ignorable];
    }

    /// A topic in a data directory.
    pub struct LogDirTopic {
        /// Its name.
        name: String [0 +];
        /// Its partitions.
        partitions: Vec<LogDirPartition> [0 +];
    }

    /// A partition in a data directory.
    pub struct LogDirPartition {
        /// The partition.
        partition_index: i32 [0 +];
        /// Size of its segments in bytes.
        partition_size: i64 [0 +];
        /// Records that it lacks.
        offset_lag: i64 [0 +];
        /// Whether it is a copy that is to replace the partition in another directory.
        is_future_key: bool [0 +];
    }
}
