//! Offsets, epochs, and the identities and addresses of replicas. Their names follow Kafka's.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

/// Id of a node, as `node.id` in the configuration. Never negative for a replica; negative ids
/// (-2, -3, ...) stand for bootstrap servers whose real id is not known.
pub type NodeId = i32;

/// A position in the log, in records. An "end" (log end offset, high watermark) is exclusive:
/// the first offset that is not included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Offset(pub i64);

/// A leader epoch (Raft's term). Never negative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Epoch(pub i32);

/// A log position: an end offset and the epoch of the record before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct OffsetAndEpoch {
    /// The end offset (exclusive).
    pub offset: Offset,
    /// Epoch of the last record below `offset`; 0 for an empty log.
    pub epoch: Epoch,
}

impl OffsetAndEpoch {
    /// Creates a position from an end offset and an epoch.
    #[must_use]
    pub fn new(offset: Offset, epoch: Epoch) -> Self {
        Self { offset, epoch }
    }
}

/// The id of a data directory (`directory.id` in meta.properties). All zeros means undefined.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DirectoryId(pub [u8; 16]);

/// A replica: node id and directory id. In kraft.version 0 voter sets the directory is undefined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaKey {
    /// The node id (`node.id`), or -1 for an anonymous observer.
    pub id: NodeId,
    /// The id of the replica's data directory, or all zeros if undefined.
    pub directory_id: DirectoryId,
}

/// Host and port. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Endpoint {
    /// Host name or address, without brackets.
    pub host: Arc<str>,
    /// TCP port.
    pub port: u16,
}

/// The destination of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    /// Node id, or a negative number for a bootstrap server.
    pub id: NodeId,
    /// The address of the peer's controller listener.
    pub endpoint: Endpoint,
}

/// One member of the voter set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    /// The replica; its directory id is undefined in kraft.version 0.
    pub key: ReplicaKey,
    /// The voter's address on the default controller listener.
    pub endpoint: Endpoint,
}

/// The voters of a quorum, sorted by their unique node ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VoterSet {
    voters: Vec<Voter>,
}

impl DirectoryId {
    /// The all-zero value, which means that the directory id is unknown.
    pub const UNDEFINED: Self = Self([0; 16]);

    /// Returns whether the directory id is set.
    #[must_use]
    pub fn is_defined(self) -> bool {
        self != Self::UNDEFINED
    }
}

impl Endpoint {
    /// Stores a clone of this endpoint in `place`, unless it already holds one.
    pub fn clone_into_option(&self, place: &mut Option<Self>) {
        let is_clone = |old: &Self| Arc::ptr_eq(&old.host, &self.host) && old.port == self.port;
        if !place.as_ref().is_some_and(is_clone) {
            *place = Some(self.clone());
        }
    }

    /// Creates an endpoint for `host:port`.
    #[must_use]
    pub fn new(host: &str, port: u16) -> Self {
        Self {
            host: host.into(),
            port,
        }
    }

    /// Returns the placeholder endpoint for a voter that is configured without an address.
    #[must_use]
    pub fn unknown() -> Self {
        Self {
            host: "".into(),
            port: 0,
        }
    }

    /// Returns whether this is a real address instead of the placeholder with port 0.
    #[must_use]
    pub fn is_known(&self) -> bool {
        self.port != 0
    }

    /// Returns a checksum of the address, which is never 0.
    #[must_use]
    pub fn checksum(&self) -> u32 {
        nonzero_checksum(self.host.bytes().chain(self.port.to_be_bytes()))
    }
}

/// Returns the FNV-1a hash of `bytes`, or 1 if that is 0.
fn nonzero_checksum(bytes: impl Iterator<Item = u8>) -> u32 {
    let step = |sum: u32, byte| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    bytes.fold(0x811c_9dc5, step).max(1)
}

impl ReplicaKey {
    /// Creates a key from a node id and a directory id.
    #[must_use]
    pub fn new(id: NodeId, directory_id: DirectoryId) -> Self {
        Self { id, directory_id }
    }

    /// Creates a key with an undefined directory id.
    #[must_use]
    pub fn of(id: NodeId) -> Self {
        Self {
            id,
            directory_id: DirectoryId::UNDEFINED,
        }
    }

    /// Returns whether `other` has the same node id and directory id. If this key has no directory
    /// id, as in kraft.version 0, only the node ids are compared.
    #[must_use]
    pub fn matches(self, other: Self) -> bool {
        self.id == other.id
            && (!self.directory_id.is_defined() || self.directory_id == other.directory_id)
    }
}

impl VoterSet {
    /// Creates a voter set, sorting the voters by id.
    ///
    /// # Panics
    /// Panics if an id occurs twice. Configuration must be validated beforehand.
    #[must_use]
    pub fn new(mut voters: Vec<Voter>) -> Self {
        voters.sort_by_key(|voter| voter.key.id);
        assert!(
            voters
                .windows(2)
                .all(|pair| pair[0].key.id != pair[1].key.id),
            "voter id twice"
        );
        Self { voters }
    }

    /// Returns the voters, ascending by id.
    #[must_use]
    pub fn voters(&self) -> &[Voter] {
        &self.voters
    }

    /// Returns the number of voters.
    #[must_use]
    pub fn len(&self) -> usize {
        self.voters.len()
    }

    /// Returns whether the set has no voters.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.voters.is_empty()
    }

    /// Returns the number of voters that form a majority.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Returns the voter with the given node id, if any.
    #[must_use]
    pub fn get(&self, id: NodeId) -> Option<&Voter> {
        self.voters.iter().find(|voter| voter.key.id == id)
    }

    /// Returns whether `key` is a voter.
    #[must_use]
    pub fn contains(&self, key: ReplicaKey) -> bool {
        self.get(key.id).is_some_and(|voter| voter.key.matches(key))
    }

    /// Returns a checksum of the node ids and directory ids, which is never 0.
    #[must_use]
    pub fn keys_checksum(&self) -> u32 {
        let bytes_of = |voter: &Voter| {
            let ReplicaKey { id, directory_id } = voter.key;
            id.to_be_bytes().into_iter().chain(directory_id.0)
        };
        nonzero_checksum(self.voters.iter().flat_map(bytes_of))
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl core::str::FromStr for Offset {
    type Err = core::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

impl core::ops::Add<i64> for Offset {
    type Output = Self;

    fn add(self, records: i64) -> Self {
        Self(self.0 + records)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for DirectoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for byte in self.0 {
            write!(f, "{byte:02x}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}
