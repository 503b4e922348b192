//! The health of one node, as its leader sees it.

use quorate_raft::Offset;
use quorate_replica::replica::Fault;
use quorate_wire::propose::PeerState;

/// Nodes send a fault as its place here, from 1 on. Add new ones at the end.
const FAULTS: [Fault; 10] = [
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
    /// Its id. A voter that has returned empty is also listed as an observer.
    pub id: i32,
    /// Its vote counts. It is an observer otherwise.
    pub is_voter: bool,
    /// It is the leader.
    pub leads: bool,
    /// It has fetched from the leader in the last 2.5 s. The fields below are older otherwise.
    pub is_reachable: bool,
    /// The worst that is wrong with it, as in its own [`Health`](crate::Health).
    pub fault: Option<Fault>,
    /// Its log has the records before this offset. `None`: this leader has not heard of it.
    pub log_end: Option<u64>,
    /// Its state has applied the records before this offset.
    pub applied: Option<u64>,
    /// The [`VERSION`](crate::StateMachine::VERSION) of its program.
    pub version: Option<u16>,
}

impl Peer {
    pub(crate) fn of(sent: &PeerState) -> Self {
        let known = |offset: Offset| u64::try_from(offset.0).ok();
        let mut faults = (1..).zip(FAULTS);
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

pub(crate) fn number_of_fault(fault: Option<Fault>) -> i8 {
    let mut faults = (1..).zip(FAULTS);
    let found = faults.find(|(_, known)| Some(*known) == fault);
    found.map_or(0, |(number, _)| number)
}
