//! AlterUserScramCredentials (api key 51): sets and removes SCRAM credentials (KIP-554).

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use bytes::Bytes;
use quorate_types::ErrorCode;

message! {
    /// A request to set or remove SCRAM credentials.
    pub struct AlterUserScramCredentialsRequest {
        /// The credentials to remove.
        deletions: Vec<ScramDeletion> [0 +];
        /// The credentials to add or replace.
        upsertions: Vec<ScramUpsertion> [0 +];
        /// Whether the request comes from the `quorate user` or `quorate acl` command. Only these
        /// commands may change CLUSTER_ACTION rules, or the passwords of nodes and super users. A
        /// Quorate extension.
        from_command: bool [0 +] [tag 10001] [ignorable];
        /// The original client, if a node is forwarding this request. A Quorate extension.
        sender: Vec<super::common::RequestSender> [0 +] [tag 10002] [ignorable];
    }

    /// The removal of a user's credential for one mechanism.
    pub struct ScramDeletion {
        /// The user name.
        name: String [0 +];
        /// The SCRAM mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        mechanism: i8 [0 +];
    }

    /// A user's new credential for one mechanism.
    pub struct ScramUpsertion {
        /// The user name.
        name: String [0 +];
        /// The SCRAM mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        mechanism: i8 [0 +];
        /// The PBKDF2 iteration count.
        iterations: i32 [0 +];
        /// The salt with which the password was hashed.
        salt: Option<Bytes> [0 +] [default Some(Bytes::new())];
        /// The PBKDF2 hash of the password.
        salted_password: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }

    /// The response to an AlterUserScramCredentials request.
    pub struct AlterUserScramCredentialsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each user.
        results: Vec<AlteredUser> [0 +];
    }

    /// The result of changing one user's credentials.
    pub struct AlteredUser {
        /// The user name.
        user: String [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
    }
}

impl AlterUserScramCredentialsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(
        &self,
        refusal: &RequestRejection<'_>,
    ) -> AlterUserScramCredentialsResponse {
        let removed = self.deletions.iter().map(|one| &one.name);
        let names = removed.chain(self.upsertions.iter().map(|one| &one.name));
        let mut names: Vec<&String> = names.collect();
        names.sort();
        names.dedup();
        let refused = names.into_iter().map(|name| AlteredUser {
            user: name.clone(),
            error_code: refusal.error,
            error_message: refusal.error_message(),
        });
        AlterUserScramCredentialsResponse {
            results: refused.collect(),
            ..Default::default()
        }
    }
}
