//! DescribeUserScramCredentials (api key 50): who can log in, without secrets (KIP-554).

use crate::codec::message::message;
use quorate_raft::ErrorCode;

message! {
    /// Asks for users.
    pub struct DescribeUserScramCredentialsRequest {
        /// Their names; null for all.
        users: Option<Vec<UserName>> [0 +] [nullable 0];
        /// Asks for the files of users and rules instead. Not part of Kafka's protocol.
        wants_files: bool [0 +] [tag 10000] [ignorable];
        /// Asks where users and rules are kept instead. Not part of Kafka's protocol.
        wants_status: bool [0 +] [tag 10001] [ignorable];
        /// The status is to have all users and rules of the log, for a backup.
        wants_tables: bool [0 +] [tag 10002] [ignorable];
        /// The status is to say why the node cannot switch to the log.
        wants_obstacle: bool [0 +] [tag 10003] [ignorable];
    }

    /// A user.
    pub struct UserName {
        /// The name.
        name: String [0 +];
    }

    /// The users.
    pub struct DescribeUserScramCredentialsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE or 31.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// By user.
        results: Vec<DescribedUser> [0 +];
        /// The files that the node has loaded, if they were asked for.
        files: Vec<SecurityFiles> [0 +] [tag 10000] [ignorable];
        /// The status, if it was asked for. Older releases have none.
        status: Vec<AccessStatus> [0 +] [tag 10001] [ignorable];
    }

    /// Where a node keeps users and rules. Not part of Kafka's protocol.
    #[doc(hidden)]
    pub struct AccessStatus {
        /// They are records of the log.
        is_in_log: bool [0 +];
        /// The log began with a backup that lacked them, and no files were imported since.
        is_withheld: bool [0 +];
        /// The node has `authorizer.class.name`.
        has_authorizer: bool [0 +];
        /// The checksum of its files and of the settings of its authorizer.
        checksum: i64 [0 +];
        /// Why it cannot switch to the log, if that was asked for.
        obstacle: Option<String> [0 +] [nullable 0];
        /// The committed users and rules, if they were asked for.
        tables: Option<bytes::Bytes> [0 +] [nullable 0];
    }

    /// The texts of a node's files. Not part of Kafka's protocol.
    pub struct SecurityFiles {
        /// Its users; null if it has no such file.
        users: Option<bytes::Bytes> [0 +] [nullable 0];
        /// Its rules; null if it has no such file.
        rules: Option<bytes::Bytes> [0 +] [nullable 0];
    }

    /// How one user can log in.
    pub struct DescribedUser {
        /// The name.
        user: String [0 +];
        /// NONE, or 91 if there is no such user.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// By mechanism.
        credential_infos: Vec<CredentialInfo> [0 +];
    }

    /// What is stored for one mechanism.
    pub struct CredentialInfo {
        /// 1: SCRAM-SHA-256. 2: SCRAM-SHA-512.
        mechanism: i8 [0 +];
        /// How often the password was hashed.
        iterations: i32 [0 +];
    }
}
