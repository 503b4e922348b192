//! DescribeUserScramCredentials (api key 50): lists SCRAM users and their mechanisms (KIP-554).

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// A request to list SCRAM users and their mechanisms.
    pub struct DescribeUserScramCredentialsRequest {
        /// The users to describe, or `None` for all.
        users: Option<Vec<UserName>> [0 +] [nullable 0];
        /// Whether to return the node's users and ACL files instead of a listing. A Quorate
        /// extension.
        wants_files: bool [0 +] [tag 10000] [ignorable];
        /// Whether to report where users and ACL rules are stored instead of listing users. A
        /// Quorate extension.
        wants_status: bool [0 +] [tag 10001] [ignorable];
        /// Whether the response should include all users and ACL rules in the log, for a backup.
        /// Used together with `wants_status`.
        wants_tables: bool [0 +] [tag 10002] [ignorable];
        /// Whether the response should say what prevents moving users and ACL rules from files into
        /// the log. Used together with `wants_status`.
        wants_obstacle: bool [0 +] [tag 10003] [ignorable];
    }

    /// A user to describe.
    pub struct UserName {
        /// The user name.
        name: String [0 +];
    }

    /// The response to a DescribeUserScramCredentials request.
    pub struct DescribeUserScramCredentialsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, such as `NONE` or `CLUSTER_AUTHORIZATION_FAILED`.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The result for each user.
        results: Vec<DescribedUser> [0 +];
        /// The node's loaded users and ACL files, if requested.
        files: Vec<SecurityFiles> [0 +] [tag 10000] [ignorable];
        /// The storage status of users and ACL rules, if requested. Older releases omit it.
        status: Vec<AccessStatus> [0 +] [tag 10001] [ignorable];
    }

    /// A report on whether a node stores users and ACL rules in files or in the log. A Quorate
    /// extension.
    pub struct AccessStatus {
        /// Whether users and ACL rules are stored in the log.
        is_in_log: bool [0 +];
        /// Whether the log's users and ACL rules are missing because it was restored from a backup
        /// that omitted them. Importing users and rules from files clears this flag.
        is_withheld: bool [0 +];
        /// Whether `authorizer.class.name` is set on the node.
        has_authorizer: bool [0 +];
        /// A checksum of the node's users file, ACL file and authorizer settings.
        checksum: i64 [0 +];
        /// A problem with the node's security files, reported only on request.
        ///
        /// Before users and ACL rules are imported into the log, it says what prevents the import.
        /// Afterwards, it says why a file is not in effect.
        obstacle: Option<String> [0 +] [nullable 0];
        /// The encoded committed users and ACL rules, if requested.
        tables: Option<bytes::Bytes> [0 +] [nullable 0];
    }

    /// The contents of a node's users and ACL files. A Quorate extension.
    pub struct SecurityFiles {
        /// The contents of the users file, if it exists.
        users: Option<bytes::Bytes> [0 +] [nullable 0];
        /// The contents of the ACL file, if it exists.
        rules: Option<bytes::Bytes> [0 +] [nullable 0];
    }

    /// The SCRAM mechanisms of one user.
    pub struct DescribedUser {
        /// The user name.
        user: String [0 +];
        /// The error code, which is `RESOURCE_NOT_FOUND` for an unknown user.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// One entry for each of the user's SCRAM mechanisms.
        credential_infos: Vec<CredentialInfo> [0 +];
    }

    /// The non-secret parameters of a SCRAM credential.
    pub struct CredentialInfo {
        /// The SCRAM mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        mechanism: i8 [0 +];
        /// The PBKDF2 iteration count.
        iterations: i32 [0 +];
    }
}
