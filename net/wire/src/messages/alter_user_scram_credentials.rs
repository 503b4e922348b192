//! AlterUserScramCredentials (api key 51): new users and passwords, and fewer of them (KIP-554).

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use bytes::Bytes;
use quorate_raft::ErrorCode;

message! {
    /// Changes users.
    pub struct AlterUserScramCredentialsRequest {
        /// What is removed.
        deletions: Vec<ScramDeletion> [0 +];
        /// What is added or replaced.
        upsertions: Vec<ScramUpsertion> [0 +];
        /// Whether the sender writes the users of every node by itself. Not part of Kafka's
        /// protocol.
        for_this_node: bool [0 +] [tag 10000] [ignorable];
        /// Whether `quorate user` or `quorate acl` sends it, which may change the entries of nodes
        /// and super users. Not part of Kafka's protocol.
        from_command: bool [0 +] [tag 10001] [ignorable];
        /// The client, if a node passes its request on.
        sender: Vec<super::common::RequestSender> [0 +] [tag 10002] [ignorable];
    }

    /// A user cannot log in any more by one mechanism.
    pub struct ScramDeletion {
        /// The user.
        name: String [0 +];
        /// 1: SCRAM-SHA-256. 2: SCRAM-SHA-512.
        mechanism: i8 [0 +];
    }

    /// A user can log in by one mechanism.
    pub struct ScramUpsertion {
        /// The user.
        name: String [0 +];
        /// 1: SCRAM-SHA-256. 2: SCRAM-SHA-512.
        mechanism: i8 [0 +];
        /// How often the password was hashed.
        iterations: i32 [0 +];
        /// What it was hashed with.
        salt: Option<Bytes> [0 +] [default Some(Bytes::new())];
        /// The hash.
        salted_password: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }

    /// Response to an AlterUserScramCredentials.
    pub struct AlterUserScramCredentialsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// By user.
        results: Vec<AlteredUser> [0 +];
    }

    /// What came of the changes of one user.
    pub struct AlteredUser {
        /// The user.
        user: String [0 +];
        /// NONE, or why nothing changed.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
    }
}

impl AlterUserScramCredentialsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> AlterUserScramCredentialsResponse {
        let removed = self.deletions.iter().map(|one| &one.name);
        let names = removed.chain(self.upsertions.iter().map(|one| &one.name));
        let mut names: Vec<&String> = names.collect();
        names.sort();
        names.dedup();
        let refused = names.into_iter().map(|name| AlteredUser {
            user: name.clone(),
            error_code: refusal.error,
            error_message: refusal.message(),
        });
        AlterUserScramCredentialsResponse {
            results: refused.collect(),
            ..Default::default()
        }
    }
}
