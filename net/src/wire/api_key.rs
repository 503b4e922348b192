//! The APIs that Quorate speaks, and what framing must know of each.

use std::fmt;

/// An API of Kafka's protocol that this package has a codec for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i16)]
pub enum ApiKey {
    /// Append records.
    Produce = 0,
    /// Read records; between replicas also the acknowledgement.
    Fetch = 1,
    /// First or last offset, or the one at a timestamp.
    ListOffsets = 2,
    /// Brokers, topics and their leaders.
    Metadata = 3,
    /// Store how far a consumer group has read.
    OffsetCommit = 8,
    /// How far a consumer group has read.
    OffsetFetch = 9,
    /// The node that looks after a consumer group.
    FindCoordinator = 10,
    /// Become a member of a consumer group.
    JoinGroup = 11,
    /// Stay in a consumer group.
    Heartbeat = 12,
    /// Leave a consumer group.
    LeaveGroup = 13,
    /// Distribute the partitions in a consumer group.
    SyncGroup = 14,
    /// State and members of consumer groups.
    DescribeGroups = 15,
    /// The names of consumer groups.
    ListGroups = 16,
    /// Begin a login.
    SaslHandshake = 17,
    /// What the server speaks.
    ApiVersions = 18,
    /// New topics.
    CreateTopics = 19,
    /// Fewer topics.
    DeleteTopics = 20,
    /// Remove the records before an offset.
    DeleteRecords = 21,
    /// An id for a producer.
    InitProducerId = 22,
    /// Where an epoch ended.
    OffsetForLeaderEpoch = 23,
    /// The rules that say who may do what.
    DescribeAcls = 29,
    /// More such rules.
    CreateAcls = 30,
    /// Fewer such rules.
    DeleteAcls = 31,
    /// Configuration keys and their values.
    DescribeConfigs = 32,
    /// Replace all configuration keys of a resource.
    AlterConfigs = 33,
    /// The data directories of a node.
    DescribeLogDirs = 35,
    /// Go on with a login.
    SaslAuthenticate = 36,
    /// More partitions.
    CreatePartitions = 37,
    /// Remove consumer groups.
    DeleteGroups = 42,
    /// Elect the leaders of partitions.
    ElectLeaders = 43,
    /// Other values of configuration keys.
    IncrementalAlterConfigs = 44,
    /// Other replicas of a partition.
    AlterPartitionReassignments = 45,
    /// The partitions whose replicas change.
    ListPartitionReassignments = 46,
    /// Remove committed offsets.
    OffsetDelete = 47,
    /// Who can log in.
    DescribeUserScramCredentials = 50,
    /// Other users and passwords.
    AlterUserScramCredentials = 51,
    /// Ask for a vote.
    Vote = 52,
    /// A new leader announces itself.
    BeginQuorumEpoch = 53,
    /// A leader resigns.
    EndQuorumEpoch = 54,
    /// State of the quorum as its leader sees it.
    DescribeQuorum = 55,
    /// Other levels of features.
    UpdateFeatures = 57,
    /// Read a piece of a snapshot.
    FetchSnapshot = 59,
    /// Nodes of the cluster and its controller.
    DescribeCluster = 60,
    /// Topics and their leaders, page by page.
    DescribeTopicPartitions = 75,
    /// A new voter.
    AddRaftVoter = 80,
    /// A voter becomes an observer.
    RemoveRaftVoter = 81,
    /// A voter says what it is.
    UpdateRaftVoter = 82,
}

impl ApiKey {
    /// All of them, ascending.
    pub const ALL: [Self; 47] = [
        Self::Produce,
        Self::Fetch,
        Self::ListOffsets,
        Self::Metadata,
        Self::OffsetCommit,
        Self::OffsetFetch,
        Self::FindCoordinator,
        Self::JoinGroup,
        Self::Heartbeat,
        Self::LeaveGroup,
        Self::SyncGroup,
        Self::DescribeGroups,
        Self::ListGroups,
        Self::SaslHandshake,
        Self::ApiVersions,
        Self::CreateTopics,
        Self::DeleteTopics,
        Self::DeleteRecords,
        Self::InitProducerId,
        Self::OffsetForLeaderEpoch,
        Self::DescribeAcls,
        Self::CreateAcls,
        Self::DeleteAcls,
        Self::DescribeConfigs,
        Self::AlterConfigs,
        Self::DescribeLogDirs,
        Self::SaslAuthenticate,
        Self::CreatePartitions,
        Self::DeleteGroups,
        Self::ElectLeaders,
        Self::IncrementalAlterConfigs,
        Self::AlterPartitionReassignments,
        Self::ListPartitionReassignments,
        Self::OffsetDelete,
        Self::DescribeUserScramCredentials,
        Self::AlterUserScramCredentials,
        Self::Vote,
        Self::BeginQuorumEpoch,
        Self::EndQuorumEpoch,
        Self::DescribeQuorum,
        Self::UpdateFeatures,
        Self::FetchSnapshot,
        Self::DescribeCluster,
        Self::DescribeTopicPartitions,
        Self::AddRaftVoter,
        Self::RemoveRaftVoter,
        Self::UpdateRaftVoter,
    ];

    /// The API with this number, if there is a codec for it.
    #[must_use]
    pub fn from_code(code: i16) -> Option<Self> {
        Self::ALL.into_iter().find(|api| api.code() == code)
    }

    /// Its number on the wire.
    #[must_use]
    pub fn code(self) -> i16 {
        self as i16
    }

    /// First version with compact lengths and tagged fields (`flexibleVersions` in Kafka).
    #[must_use]
    pub fn flexible_since(self) -> i16 {
        match self {
            Self::Produce | Self::Metadata => 9,
            Self::Fetch => 12,
            Self::ListOffsets | Self::OffsetFetch | Self::JoinGroup => 6,
            Self::DescribeGroups | Self::CreateTopics => 5,
            Self::OffsetCommit => 8,
            Self::FindCoordinator | Self::ApiVersions | Self::ListGroups => 3,
            Self::SaslHandshake | Self::OffsetDelete => i16::MAX,
            Self::InitProducerId
            | Self::DescribeLogDirs
            | Self::SaslAuthenticate
            | Self::DescribeAcls
            | Self::CreateAcls
            | Self::DeleteAcls
            | Self::DeleteRecords
            | Self::AlterConfigs
            | Self::CreatePartitions
            | Self::DeleteGroups
            | Self::ElectLeaders => 2,
            Self::OffsetForLeaderEpoch
            | Self::DescribeConfigs
            | Self::Heartbeat
            | Self::LeaveGroup
            | Self::SyncGroup
            | Self::DeleteTopics => 4,
            Self::IncrementalAlterConfigs | Self::BeginQuorumEpoch | Self::EndQuorumEpoch => 1,
            Self::AlterPartitionReassignments
            | Self::ListPartitionReassignments
            | Self::DescribeUserScramCredentials
            | Self::AlterUserScramCredentials
            | Self::Vote
            | Self::DescribeQuorum
            | Self::UpdateFeatures
            | Self::FetchSnapshot
            | Self::DescribeCluster
            | Self::AddRaftVoter
            | Self::RemoveRaftVoter
            | Self::UpdateRaftVoter
            | Self::DescribeTopicPartitions => 0,
        }
    }

    /// Whether the request header of `version` ends in a tagged section (header version 2).
    #[must_use]
    pub fn request_header_has_tags(self, version: i16) -> bool {
        version >= self.flexible_since()
    }

    /// Whether the response header of `version` ends in a tagged section (header version 1).
    ///
    /// Never for ApiVersions: a client that does not know what the server speaks must be able to
    /// read its answer (KIP-511).
    #[must_use]
    pub fn response_header_has_tags(self, version: i16) -> bool {
        self != Self::ApiVersions && version >= self.flexible_since()
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
