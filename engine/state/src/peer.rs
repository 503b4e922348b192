//! The health of one node, as its leader sees it.

use quorate_raft::Offset;
use quorate_replica::replica::Fault;
use quorate_wire::propose::PeerState;

/// The wire encoding of faults: each is sent as its 1-based position here. Add new ones at the end.
const FAULTS_IN_WIRE_ORDER: [Fault; 10] = [
    Fault::DiskFull,
    Fault::DiskStalled,
    Fault::NoLeader,
    Fault::NoMajority,
    Fault::Damaged,
    Fault::Behind,
    Fault::SnapshotsFail,
    Fault::MajorityFull,
    Fault::StateStalled,
    Fault::Stopped,
];

/// One node of the quorum, as its leader sees it. Each node reports to the leader once a second.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Peer {
    /// The node's id. A voter that restarted with an empty data directory is also listed as an
    /// observer.
    pub id: i32,
    /// Whether the node is a voter rather than an observer.
    pub is_voter: bool,
    /// Whether the node is the leader.
    pub leads: bool,
    /// Whether the node has fetched from the leader in the last 2.5 s. If not, its other details
    /// are stale.
    pub is_reachable: bool,
    /// The node's most severe fault, as in its own [`Health`](crate::Health).
    pub fault: Option<Fault>,
    /// The node's log end offset, or `None` if this leader has not heard from it.
    pub log_end: Option<u64>,
    /// The offset below which the node has applied all records, if known.
    pub applied: Option<u64>,
    /// The [`VERSION`](crate::StateMachine::VERSION) of the node's state machine, if known.
    pub version: Option<u16>,
}

impl Peer {
    pub(crate) fn from_peer_state(sent: &PeerState) -> Self {
        let known = |offset: Offset| u64::try_from(offset.0).ok();
        let mut faults = (1..).zip(FAULTS_IN_WIRE_ORDER);
        Self {
            id: sent.node_id,
            is_voter: sent.is_voter,
            leads: sent.leads,
            is_reachable: sent.is_reachable,
            fault: faults.find_map(|(number, fault)| (number == sent.fault).then_some(fault)),
            log_end: known(sent.log_end),
            applied: known(sent.applied),
            version: (sent.version > 0).then_some(sent.version),
        }
    }
}

pub(crate) fn fault_wire_code(fault: Option<Fault>) -> i8 {
    let mut faults = (1..).zip(FAULTS_IN_WIRE_ORDER);
    let found = faults.find(|(_, known)| Some(*known) == fault);
    found.map_or(0, |(number, _)| number)
}
