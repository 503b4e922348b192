//! The records of Kafka 4.4's cluster metadata: number, name, newest version, fields. A field's
//! name is that in Kafka's JSON.

/// The layout of one type of record.
pub(super) struct RecordLayout {
    /// The record type's numeric ID.
    pub record_type_id: u64,
    /// The record type's display name.
    pub name: &'static str,
    /// Newest version; the oldest is 0.
    pub version_max: i16,
    /// All fields. Tagged fields are encoded last, regardless of their position here.
    pub fields: &'static [Field],
}

/// A field of a record.
pub(super) struct Field {
    pub name: &'static str,
    pub kind: FieldType,
    /// The first record version that includes the field.
    pub min_version: i16,
    /// The tag number, if this is an optional tagged field.
    pub tag: Option<u64>,
}

/// The type of a field. Strings and lists are nullable.
pub(super) enum FieldType {
    Bool,
    /// A signed integer with the given width in bytes.
    Int(u32),
    Port,
    Float,
    Uuid,
    Text,
    /// A byte string with credentials, which is redacted in the output.
    Secret,
    List(&'static FieldType),
    Struct(&'static [Field]),
}

use FieldType::{Bool, Float, Int, List, Port, Secret, Struct, Text, Uuid};

const fn field(name: &'static str, kind: FieldType) -> Field {
    Field {
        name,
        kind,
        min_version: 0,
        tag: None,
    }
}

impl Field {
    const fn since_version(self, since: i16) -> Self {
        Self {
            min_version: since,
            ..self
        }
    }

    const fn with_tag(self, tag: u64) -> Self {
        Self {
            tag: Some(tag),
            ..self
        }
    }
}

const fn record_layout(
    record_type_id: u64,
    name: &'static str,
    version_max: i16,
    fields: &'static [Field],
) -> RecordLayout {
    RecordLayout {
        record_type_id,
        name,
        version_max,
        fields,
    }
}

const ENDPOINT_FIELDS: &[Field] = &[
    field("name", Text),
    field("host", Text),
    field("port", Port),
    field("securityProtocol", Int(2)),
];

const FEATURE_FIELDS: &[Field] = &[
    field("name", Text),
    field("minSupportedVersion", Int(2)),
    field("maxSupportedVersion", Int(2)),
];

const QUOTA_ENTITY_FIELDS: &[Field] = &[field("entityType", Text), field("entityName", Text)];

/// The layouts of all known metadata record types.
pub(super) const LAYOUTS: &[RecordLayout] = &[
    record_layout(
        0,
        "REGISTER_BROKER_RECORD",
        4,
        &[
            field("brokerId", Int(4)),
            field("isMigratingZkBroker", Bool).since_version(2),
            field("incarnationId", Uuid),
            field("brokerEpoch", Int(8)),
            field("endPoints", List(&Struct(ENDPOINT_FIELDS))),
            field("features", List(&Struct(FEATURE_FIELDS))),
            field("rack", Text),
            field("fenced", Bool),
            field("inControlledShutdown", Bool).since_version(1),
            field("logDirs", List(&Uuid)).since_version(3).with_tag(0),
            field("cordonedLogDirs", List(&Uuid))
                .since_version(4)
                .with_tag(1),
        ],
    ),
    record_layout(
        1,
        "UNREGISTER_BROKER_RECORD",
        0,
        &[field("brokerId", Int(4)), field("brokerEpoch", Int(8))],
    ),
    record_layout(
        2,
        "TOPIC_RECORD",
        0,
        &[field("name", Text), field("topicId", Uuid)],
    ),
    record_layout(
        3,
        "PARTITION_RECORD",
        2,
        &[
            field("partitionId", Int(4)),
            field("topicId", Uuid),
            field("replicas", List(&Int(4))),
            field("isr", List(&Int(4))),
            field("removingReplicas", List(&Int(4))),
            field("addingReplicas", List(&Int(4))),
            field("leader", Int(4)),
            field("leaderRecoveryState", Int(1)).with_tag(0),
            field("leaderEpoch", Int(4)),
            field("partitionEpoch", Int(4)),
            field("directories", List(&Uuid)).since_version(1),
            field("eligibleLeaderReplicas", List(&Int(4)))
                .since_version(2)
                .with_tag(1),
            field("lastKnownElr", List(&Int(4)))
                .since_version(2)
                .with_tag(2),
        ],
    ),
    record_layout(
        4,
        "CONFIG_RECORD",
        0,
        &[
            field("resourceType", Int(1)),
            field("resourceName", Text),
            field("name", Text),
            field("value", Text),
        ],
    ),
    record_layout(
        5,
        "PARTITION_CHANGE_RECORD",
        2,
        &[
            field("partitionId", Int(4)),
            field("topicId", Uuid),
            field("isr", List(&Int(4))).with_tag(0),
            field("leader", Int(4)).with_tag(1),
            field("replicas", List(&Int(4))).with_tag(2),
            field("removingReplicas", List(&Int(4))).with_tag(3),
            field("addingReplicas", List(&Int(4))).with_tag(4),
            field("leaderRecoveryState", Int(1)).with_tag(5),
            field("directories", List(&Uuid))
                .since_version(1)
                .with_tag(8),
            field("eligibleLeaderReplicas", List(&Int(4)))
                .since_version(2)
                .with_tag(6),
            field("lastKnownElr", List(&Int(4)))
                .since_version(2)
                .with_tag(7),
        ],
    ),
    record_layout(
        7,
        "FENCE_BROKER_RECORD",
        0,
        &[field("id", Int(4)), field("epoch", Int(8))],
    ),
    record_layout(
        8,
        "UNFENCE_BROKER_RECORD",
        0,
        &[field("id", Int(4)), field("epoch", Int(8))],
    ),
    record_layout(9, "REMOVE_TOPIC_RECORD", 0, &[field("topicId", Uuid)]),
    record_layout(
        10,
        "DELEGATION_TOKEN_RECORD",
        0,
        &[
            field("owner", Text),
            field("requester", Text),
            field("renewers", List(&Text)),
            field("issueTimestamp", Int(8)),
            field("maxTimestamp", Int(8)),
            field("expirationTimestamp", Int(8)),
            field("tokenId", Text),
        ],
    ),
    record_layout(
        11,
        "USER_SCRAM_CREDENTIAL_RECORD",
        0,
        &[
            field("name", Text),
            field("mechanism", Int(1)),
            field("salt", Secret),
            field("storedKey", Secret),
            field("serverKey", Secret),
            field("iterations", Int(4)),
        ],
    ),
    record_layout(
        12,
        "FEATURE_LEVEL_RECORD",
        0,
        &[field("name", Text), field("featureLevel", Int(2))],
    ),
    record_layout(
        14,
        "CLIENT_QUOTA_RECORD",
        0,
        &[
            field("entity", List(&Struct(QUOTA_ENTITY_FIELDS))),
            field("key", Text),
            field("value", Float),
            field("remove", Bool),
        ],
    ),
    record_layout(
        15,
        "PRODUCER_IDS_RECORD",
        0,
        &[
            field("brokerId", Int(4)),
            field("brokerEpoch", Int(8)),
            field("nextProducerId", Int(8)),
        ],
    ),
    record_layout(
        17,
        "BROKER_REGISTRATION_CHANGE_RECORD",
        3,
        &[
            field("brokerId", Int(4)),
            field("brokerEpoch", Int(8)),
            field("fenced", Int(1)).with_tag(0),
            field("inControlledShutdown", Int(1))
                .since_version(1)
                .with_tag(1),
            field("logDirs", List(&Uuid)).since_version(2).with_tag(2),
            field("cordonedLogDirs", List(&Uuid))
                .since_version(3)
                .with_tag(3),
        ],
    ),
    record_layout(
        18,
        "ACCESS_CONTROL_ENTRY_RECORD",
        0,
        &[
            field("id", Uuid),
            field("resourceType", Int(1)),
            field("resourceName", Text),
            field("patternType", Int(1)),
            field("principal", Text),
            field("host", Text),
            field("operation", Int(1)),
            field("permissionType", Int(1)),
        ],
    ),
    record_layout(
        19,
        "REMOVE_ACCESS_CONTROL_ENTRY_RECORD",
        0,
        &[field("id", Uuid)],
    ),
    record_layout(20, "NO_OP_RECORD", 0, &[]),
    record_layout(
        21,
        "ZK_MIGRATION_STATE_RECORD",
        0,
        &[field("zkMigrationState", Int(1))],
    ),
    record_layout(
        22,
        "REMOVE_USER_SCRAM_CREDENTIAL_RECORD",
        0,
        &[field("name", Text), field("mechanism", Int(1))],
    ),
    record_layout(
        23,
        "BEGIN_TRANSACTION_RECORD",
        0,
        &[field("name", Text).with_tag(0)],
    ),
    record_layout(24, "END_TRANSACTION_RECORD", 0, &[]),
    record_layout(
        25,
        "ABORT_TRANSACTION_RECORD",
        0,
        &[field("reason", Text).with_tag(0)],
    ),
    record_layout(
        26,
        "REMOVE_DELEGATION_TOKEN_RECORD",
        0,
        &[field("tokenId", Text)],
    ),
    record_layout(
        27,
        "REGISTER_CONTROLLER_RECORD",
        0,
        &[
            field("controllerId", Int(4)),
            field("incarnationId", Uuid),
            field("zkMigrationReady", Bool),
            field("endPoints", List(&Struct(ENDPOINT_FIELDS))),
            field("features", List(&Struct(FEATURE_FIELDS))),
        ],
    ),
    record_layout(28, "CLEAR_ELR_RECORD", 0, &[field("topicName", Text)]),
    record_layout(
        29,
        "UNREGISTER_CONTROLLER_RECORD",
        0,
        &[field("controllerId", Int(4))],
    ),
];
