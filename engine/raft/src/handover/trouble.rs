//! The trouble of a replica's disk, by which a leader compares itself with the voters.
//!
//! Each Fetch tells the leader. A leader in trouble hands over only to a voter in less trouble, so
//! that leadership never goes round among voters that are all alike.

use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::types::{Instant, Offset};

/// Offsets from `first` to `end` (exclusive).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetRange {
    /// The first of them.
    pub first: Offset,
    /// The first that is not among them.
    pub end: Offset,
}

/// What is wrong with the disk of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskTrouble {
    /// There is no room for new records.
    pub is_full: bool,
    /// Records that cannot be read: the first ones, if there are several ranges.
    pub damaged: Option<OffsetRange>,
}

/// How much is wrong. A full disk stops all writers, a damaged record only the readers that come
/// to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    Sound,
    Damaged,
    Full,
}

impl DiskTrouble {
    pub(crate) fn severity(&self) -> Severity {
        match self {
            Self { is_full: true, .. } => Severity::Full,
            Self {
                damaged: Some(_), ..
            } => Severity::Damaged,
            _ => Severity::Sound,
        }
    }
}

impl Raft {
    /// What is wrong with the disk of this replica.
    #[must_use]
    pub fn disk_trouble(&self) -> DiskTrouble {
        DiskTrouble {
            is_full: self.is_disk_full,
            damaged: self.damaged,
        }
    }

    /// Records of the log cannot be read from the disk. The replica acknowledges and votes as
    /// before; a leader hands over to a voter without such records.
    pub fn on_log_damaged(&mut self, now: Instant, range: OffsetRange, out: &mut Outputs) {
        let before = self.damaged;
        if before.is_none_or(|known| range.first < known.first) {
            self.damaged = Some(range);
        }
        if before.is_none() {
            self.on_trouble_changed(now, out);
        }
        self.settle(now, out);
    }

    /// Records that could not be read are whole again. `rest`: those that are not.
    pub fn on_log_repaired(&mut self, now: Instant, rest: Option<OffsetRange>, out: &mut Outputs) {
        let before = core::mem::replace(&mut self.damaged, rest);
        if before.is_some() && rest.is_none() {
            self.on_trouble_changed(now, out);
        }
        self.settle(now, out);
    }

    /// The records that this replica cannot read, if there are any.
    #[must_use]
    pub fn damaged_records(&self) -> Option<OffsetRange> {
        self.damaged
    }

    /// Whether this replica leads, and another voter reports a disk without any trouble. It may be
    /// able to read what this one cannot.
    #[must_use]
    pub fn has_sounder_voter(&self) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let mut voters = leader.voters.values();
        voters.any(|voter| voter.end.is_some() && voter.trouble.severity() == Severity::Sound)
    }

    /// Has a leader in trouble look for a better one, and one without it stay.
    pub(crate) fn on_trouble_changed(&mut self, now: Instant, out: &mut Outputs) {
        let is_ailing = self.disk_trouble().severity() > Severity::Sound;
        self.has_led_ailing &= is_ailing;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let is_due = is_ailing && !leader.voters.is_empty();
        leader.hand_over_deadline = is_due.then_some(now);
        self.has_led_ailing |= is_due;
        if !is_ailing {
            leader.has_tried_transfer = false;
            let transfer = leader.transfer.as_ref();
            if transfer.is_some_and(|transfer| transfer.cause.is_trouble()) {
                self.give_up_transfer(out);
            }
        }
    }
}
