//! What goes wrong in a run, and when. Decided before the run begins, and each fault by itself, so
//! that a run can be repeated with some of its faults left out.

use crate::checkers::OpId;
use crate::rng::Rng;
use crate::world::queue::{MS, Nanos, S};
use quorate_raft::Epoch;

/// How far a run is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Things go wrong.
    Faults,
    /// Only lasting faults are left for now. A batch from `first` on has to be committed.
    Lull { since: Nanos, first: OpId },
    /// They do not any more: nodes that are down or on their way down come back, and slow disks end
    /// what they began.
    Recovering { since: Nanos },
    /// All nodes run, but for one whose disk is to be replaced: a leader has to commit.
    Healed { since: Nanos, acknowledged: u64 },
    /// A leader commits. It has no reason to leave this epoch, unless another voter is preferred.
    Calm {
        since: Nanos,
        epoch: Epoch,
        is_preferred: bool,
    },
    /// Clients stopped: every node has to catch up.
    Settling { since: Nanos },
    /// All is well and at rest.
    Over,
}

/// Something that can go wrong. Where it says leader, it is whoever leads when it happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A process dies, most times with its machine.
    Crash,
    /// That of the leader.
    CrashLeader,
    /// All at once.
    CrashAll,
    /// Power fails in the middle of a disk operation.
    CrashInDiskOperation,
    /// Somebody stops a node gracefully.
    Shutdown,
    /// The leader.
    ShutdownLeader,
    /// Nothing gets from one node to another.
    CutLink,
    /// Nothing gets to a node, or from it, or both.
    CutOff,
    /// The same for the leader.
    CutOffLeader,
    /// Two sides do not reach each other.
    Split,
    /// All connections of a node break.
    BreakConnections,
    /// What is sent on the connections of a node vanishes, and neither end is told.
    HalfOpen,
    /// One direction of a node's links takes a hundred times as long.
    SlowLinks,
    /// One direction of a node's links lets few bytes through.
    ThinLinks,
    /// A request comes with a bit flipped in its epoch.
    EpochLeap,
    /// A process does nothing for a while.
    Pause,
    /// That of the leader.
    PauseLeader,
    /// A node's clocks jump: both ahead, or the wall clock back.
    JumpClock,
    /// A disk takes twenty times as long.
    SlowDisk,
    /// A disk fails a write or a flush.
    FailDisk,
    /// A byte of an old segment changes.
    Damage,
    /// Others take the room on a disk.
    FillDisk,
    /// On the leader's.
    FillLeadersDisk,
    /// A node and its disk are gone for good.
    LoseDisk,
    /// An operator orders the leader to hand over to somebody.
    Transfer,
    /// Clients send much more than the leader's disk takes.
    Overload,
    /// Another process runs with a voter's id: by a copied configuration, with a copy of its disk,
    /// or with another list of voters.
    Stray,
    /// A process hangs until the others have committed without it.
    Hang,
    /// That of the leader.
    HangLeader,
    /// The leader hangs just after it has added a voter.
    HangAtChange,
    /// The leader dies, and stays dead until the others have committed without it.
    KillLeader,
    /// The port of a running node refuses other nodes; mostly the leader's.
    RefusePort,
    /// Nodes restart at other addresses.
    Move,
    /// A node advertises an address that nobody reaches.
    WrongAddress,
    /// Somebody empties a disk and runs the node's first command again.
    Wipe,
    /// A node fails, and the operator asks at once for voters that need it.
    ChangeAfterFault,
    /// A policy that removes records is replaced while a node is down.
    MissPolicy,
    /// A wall clock is far ahead for some seconds.
    WallClockAhead,
    /// A byte of a snapshot changes.
    DamageSnapshot,
    /// A node runs an older release for some seconds.
    OlderRelease,
}

/// Faults that wait for their moment, as often as they stand here.
const WAITING: [Fault; 18] = [
    Fault::Hang,
    Fault::HangLeader,
    Fault::HangAtChange,
    Fault::HangAtChange,
    Fault::KillLeader,
    Fault::RefusePort,
    Fault::Move,
    Fault::WrongAddress,
    Fault::Wipe,
    Fault::Wipe,
    Fault::Wipe,
    Fault::ChangeAfterFault,
    Fault::ChangeAfterFault,
    Fault::MissPolicy,
    Fault::WallClockAhead,
    Fault::DamageSnapshot,
    Fault::OlderRelease,
    Fault::OlderRelease,
];

/// A run has one of them in each such time.
pub(crate) const WAITING_INTERVAL: Nanos = 4 * S;

/// As often as they stand here.
const ANY: [Fault; 39] = [
    Fault::Damage,
    Fault::Damage,
    Fault::Crash,
    Fault::Crash,
    Fault::CrashAll,
    Fault::CrashInDiskOperation,
    Fault::CrashInDiskOperation,
    Fault::CrashInDiskOperation,
    Fault::Shutdown,
    Fault::Shutdown,
    Fault::CutLink,
    Fault::CutLink,
    Fault::CutOff,
    Fault::CutOff,
    Fault::Split,
    Fault::Split,
    Fault::BreakConnections,
    Fault::HalfOpen,
    Fault::HalfOpen,
    Fault::SlowLinks,
    Fault::SlowLinks,
    Fault::ThinLinks,
    Fault::ThinLinks,
    Fault::ThinLinks,
    Fault::EpochLeap,
    Fault::Pause,
    Fault::Pause,
    Fault::JumpClock,
    Fault::JumpClock,
    Fault::SlowDisk,
    Fault::SlowDisk,
    Fault::FailDisk,
    Fault::FillDisk,
    Fault::LoseDisk,
    Fault::LoseDisk,
    Fault::Overload,
    Fault::Stray,
    Fault::Stray,
    Fault::Stray,
];

/// Those that a leader hardly survives in office.
const OF_LEADER: [Fault; 10] = [
    Fault::CrashLeader,
    Fault::CrashLeader,
    Fault::CrashLeader,
    Fault::ShutdownLeader,
    Fault::ShutdownLeader,
    Fault::CutOffLeader,
    Fault::PauseLeader,
    Fault::FillLeadersDisk,
    Fault::Transfer,
    Fault::Transfer,
];

/// One of them is so often of the second kind.
const LEADER_EVERY: usize = 3;

/// A fault to come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Planned {
    /// Its place in the seed's plan, by which it can be left out.
    pub number: usize,
    /// When it happens.
    pub at: Nanos,
    /// What.
    pub fault: Fault,
    /// Decides whom it hits and how long it lasts.
    pub seed: u64,
}

/// All faults of a simulated run, in order of time.
#[must_use]
pub fn plan(rng: &mut Rng, until: Nanos) -> Vec<Planned> {
    let mut all = plan_of(&ANY, &OF_LEADER, rng, until);
    for index in 0..(until - S) / WAITING_INTERVAL {
        all.push(Planned {
            number: 0,
            at: S + index * WAITING_INTERVAL + rng.below(WAITING_INTERVAL),
            fault: rng.pick(&WAITING),
            seed: rng.next_u64(),
        });
    }
    all.sort_by_key(|planned| planned.at);
    for (number, planned) in all.iter_mut().enumerate() {
        planned.number = number;
    }
    all
}

/// The same with other faults to choose from, every third one of the second kind.
///
/// # Panics
/// If there is none of a kind, or `until` is less than a second.
#[must_use]
pub fn plan_of(any: &[Fault], of_leader: &[Fault], rng: &mut Rng, until: Nanos) -> Vec<Planned> {
    let interval = rng.pick(&[800 * MS, 1500 * MS, 3 * S, 4 * S]);
    let first = S;
    let count = usize::try_from((until - first) / interval).expect("few faults");
    let planned = |number: usize| Planned {
        number,
        at: first + interval * number as u64 + rng.below(interval),
        fault: if number % LEADER_EVERY == LEADER_EVERY - 1 {
            rng.pick(of_leader)
        } else {
            rng.pick(any)
        },
        seed: rng.next_u64(),
    };
    (0..count).map(planned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn plans_have_faults_of_every_kind_and_enough_of_them() {
        let mut kinds = BTreeSet::new();
        for seed in 0..100 {
            let plan = plan(&mut Rng::new(seed), 50 * S);
            assert!(plan.len() >= 10, "{} faults", plan.len());
            assert!(plan.is_sorted_by_key(|planned| planned.at));
            kinds.extend(plan.iter().map(|planned| planned.fault));
        }
        let all: BTreeSet<Fault> = ANY.into_iter().chain(OF_LEADER).chain(WAITING).collect();
        assert_eq!(kinds, all);
    }
}
