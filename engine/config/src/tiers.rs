//! Sorts the configuration keys into the three tiers of docs/configuration.md, so that a new
//! operator can stop reading after the first tier.

use crate::keys::{self, Key};

/// A section of the configuration reference.
pub(crate) struct DocSection {
    pub title: &'static str,
    /// A Markdown paragraph that says who needs these keys.
    pub introduction: &'static str,
    pub keys: &'static [&'static Key],
}

/// All tiers, in documentation order.
pub(crate) static DOC_SECTIONS: [&DocSection; 3] =
    [&COMMON_SETTINGS, &SECURITY_SETTINGS, &EXPERT_SETTINGS];

static COMMON_SETTINGS: DocSection = DocSection {
    title: "Usual settings",
    introduction: "\
Most installations need only these settings. The flags of `quorate start` cover the first five.",
    keys: &[
        &keys::NODE_ID,
        &keys::METADATA_LOG_DIR,
        &keys::VOTERS,
        &keys::BOOTSTRAP_SERVERS,
        &keys::LISTENERS,
        &keys::ADVERTISED_LISTENERS,
        &keys::ADMIN_LISTENER,
        &keys::HTTP_LISTENER,
        &keys::QUORUM_NAME,
        &keys::RACK,
        &keys::TOPIC_NAME,
        &keys::LOG_BYTES_MAX,
        &keys::FETCH_TIMEOUT,
        &keys::ELECTION_TIMEOUT,
        &keys::LEADER_PRIORITIES,
        &keys::CONNECTIONS_MAX,
        &keys::COMMIT_SLOW,
    ],
};

static SECURITY_SETTINGS: DocSection = DocSection {
    title: "Security settings",
    introduction: "\
These settings configure TLS, authentication and ACLs. [security.md](security.md) shows how they
work together. To set an `ssl.` or `sasl.` key for one listener only, prefix the key with
`listener.name.NAME.`, where NAME is the name of the listener in lower case.",
    keys: &[
        &keys::SECRET_FILE,
        &keys::INSECURE,
        &keys::HOST_NAMES,
        &keys::LISTENER_SECURITY_PROTOCOL_MAP,
        &keys::SSL_KEYSTORE_LOCATION,
        &keys::SSL_TRUSTSTORE_LOCATION,
        &keys::SSL_CLIENT_AUTH,
        &keys::AUTHORIZER,
        &keys::SUPER_USERS,
        &keys::SSL_KEYSTORE_TYPE,
        &keys::SSL_KEYSTORE_PASSWORD,
        &keys::SSL_KEYSTORE_CHAIN,
        &keys::SSL_KEYSTORE_KEY,
        &keys::SSL_KEY_PASSWORD,
        &keys::SSL_TRUSTSTORE_TYPE,
        &keys::SSL_TRUSTSTORE_PASSWORD,
        &keys::SSL_TRUSTSTORE_CERTIFICATES,
        &keys::SSL_IDENTIFICATION,
        &keys::SSL_PROTOCOLS,
        &keys::SSL_CIPHER_SUITES,
        &keys::SSL_CRL,
        &keys::SSL_COMMON_NAMES,
        &keys::SSL_HOST_NAMES,
        &keys::SSL_CLIENT_KEYSTORE,
        &keys::SSL_SERVER_VERIFIED,
        &keys::SSL_PRINCIPAL_RULES,
        &keys::SASL_MECHANISMS,
        &keys::SASL_CONTROLLER_MECHANISM,
        &keys::SASL_JAAS,
        &keys::MAX_REAUTH,
        &keys::PLAINTEXT_PEERS,
        &keys::SECURITY_DOWNGRADE,
        &keys::USERS_FILE,
        &keys::ACLS_FILE,
        &keys::ALLOW_EVERYONE,
    ],
};

static EXPERT_SETTINGS: DocSection = DocSection {
    title: "Expert settings",
    introduction: "\
These settings tune elections, replication, storage, threads and memory, or exist for
compatibility with Kafka. Keep the defaults unless a measurement, an error message or another page
gives you a reason to change them.",
    keys: &[
        &keys::PROCESS_ROLES,
        &keys::CONTROLLER_LISTENER_NAMES,
        &keys::LOG_DIRS,
        &keys::ANY_FILE_SYSTEM,
        &keys::FOUNDING,
        &keys::NEW_ADDRESSES,
        &keys::SCRATCH,
        &keys::PROGRESS_TIMEOUT,
        &keys::OBSERVER_LAG_MAX,
        &keys::ELECTION_BACKOFF_MAX,
        &keys::ELECTION_EARLY_JITTER,
        &keys::LEADER_PREFER_FASTEST,
        &keys::LEADER_TERM_MIN,
        &keys::SLOW_DISK_MS,
        &keys::SLOW_DISK_GROUPS,
        &keys::SLOW_DISK_WINDOW,
        &keys::REQUEST_TIMEOUT,
        &keys::RETRY_BACKOFF,
        &keys::RETRY_BACKOFF_MAX,
        &keys::APPEND_LINGER,
        &keys::FETCH_MAX_BYTES,
        &keys::TOPIC_ID,
        &keys::CLUSTER_ID_STRICT,
        &keys::SEGMENT_BYTES,
        &keys::INTERNAL_SEGMENT_BYTES,
        &keys::FETCH_PIPELINE_DEPTH,
        &keys::FETCH_HW_LINGER,
        &keys::SNAPSHOT_INTERVAL,
        &keys::GROUP_BYTES_MAX,
        &keys::FLUSH_METHOD,
        &keys::UNFLUSHED_BYTES_MAX,
        &keys::CATCH_UP_BYTES,
        &keys::TAIL_BYTES,
        &keys::DECOMPRESSED_BYTES_MAX,
        &keys::RECORDS,
        &keys::PRODUCER_IDS_MAX,
        &keys::PRODUCER_ID_EXPIRATION,
        &keys::IO_ENGINE,
        &keys::IO_URING_WITHOUT,
        &keys::CORES,
        &keys::WAIT,
        &keys::PIN_CPUS,
        &keys::CLIENT_LOOPS,
        &keys::FRAME_BYTES_MAX,
        &keys::CONTROLLER_CONNECTIONS_MAX,
        &keys::IN_FLIGHT_BYTES_MAX,
        &keys::ANSWERS_BYTES_MAX,
        &keys::CONNECTION_IDLE,
    ],
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_config_key_is_in_exactly_one_doc_section() {
        for key in keys::ALL {
            let listed = DOC_SECTIONS.iter().flat_map(|tier| tier.keys);
            let count = listed.filter(|other| other.name == key.name).count();
            assert_eq!(count, 1, "{} must be in exactly one tier", key.name);
        }
    }
}
