//! The gate for formats: a leader writes nothing that an older release would misread until every
//! voter has locked such releases out of its directory.
//!
//! 1. Every voter fetches, and says that it reads the new log version. Until then nothing changes.
//! 2. The leader asks for that version. Each voter stores it durably, and says so in its Fetches.
//!    Older releases refuse the directory from then on, so no voter can go back unnoticed.
//! 3. The leader makes the switch. After that it serves only nodes that read the new version, so
//!    no other node can catch up and become a voter.

use crate::identity::stamp::{Mismatch, Stamp};
use crate::membership::VoterChangeError;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::types::{Instant, NodeId, Offset};
use alloc::vec::Vec;

/// The log version in which the log names the voters, and may begin with a snapshot.
pub(crate) const VOTERS_IN_LOG: u8 = 1;

/// The log version in which leaders check conditions, and the log has their refusals.
#[doc(hidden)]
pub const CONDITIONS_IN_LOG: u8 = 2;

/// The log version in which the log has the users and the access rules.
#[doc(hidden)]
pub const ACCESS_IN_LOG: u8 = 3;

/// The highest log version that this release reads.
#[doc(hidden)]
pub const LOG_VERSION_MAX: u8 = ACCESS_IN_LOG;

/// Kafka's nodes read the log versions up to this one. They have no directory of ours to lock.
const KAFKA_READS: u8 = VOTERS_IN_LOG;

/// The log versions of this replica.
#[derive(Debug)]
pub(crate) struct Formats {
    pub(crate) readable: u8,
    /// The version that its directory has.
    pub(crate) stored: u8,
    /// The highest version that a leader has asked for.
    wanted: u8,
    /// The highest version of the records that the core does not read.
    of_records: u8,
    /// The highest version that a node of this history has said to have stored.
    pub(crate) of_peers: u8,
}

impl Default for Formats {
    fn default() -> Self {
        Self {
            readable: LOG_VERSION_MAX,
            stored: 0,
            wanted: 0,
            of_records: 0,
            of_peers: 0,
        }
    }
}

impl Raft {
    /// Whether this leader may append a record that needs `version`. Call it until it succeeds.
    ///
    /// # Errors
    /// The reason to wait.
    #[doc(hidden)]
    pub fn prepare_log_version(
        &mut self,
        now: Instant,
        version: u8,
        out: &mut Outputs,
    ) -> Result<(), VoterChangeError> {
        self.check_may_change()?;
        if self.version_in_use() >= version {
            return Ok(());
        }
        self.pass_format_gate(now, version, &[], out)
            .map_err(VoterChangeError::Unsupported)
    }

    /// The voters and observers that follow this leader, and cannot read `version`.
    #[doc(hidden)]
    #[must_use]
    pub fn followers_below(&self, now: Instant, version: u8) -> Vec<NodeId> {
        let State::Leader(leader) = &self.state else {
            return Vec::new();
        };
        let readable = |one: &Progress| one.stamp.map_or(KAFKA_READS, |it| it.readable_version);
        let all = leader.voters.values().chain(leader.observers.active(now));
        let old = all.filter(|one| {
            one.is_there(now, self.config.fetch_timeout_ms) && readable(one) < version
        });
        old.map(|one| one.key.id).collect()
    }

    /// Whether the quorum may have switched to `version`, even if this log lacks such records.
    #[doc(hidden)]
    #[must_use]
    pub fn may_have_switched_to(&self, version: u8) -> bool {
        self.formats.stored.max(self.formats.of_peers) >= version
    }

    /// The records of the log need this version.
    #[doc(hidden)]
    #[inline]
    pub fn know_log_version(&mut self, version: u8) {
        self.formats.of_records = version;
    }

    /// Takes the next step of the gate for `version`. Call it again until it succeeds, and make the
    /// switch only then. The voters `left_out` never count after the switch, so it skips them.
    ///
    /// # Errors
    /// The voters that the leader waits for.
    pub(crate) fn pass_format_gate(
        &mut self,
        now: Instant,
        version: u8,
        left_out: &[NodeId],
        out: &mut Outputs,
    ) -> Result<(), Vec<NodeId>> {
        assert!(version <= self.formats.readable, "log version {version}");
        let State::Leader(leader) = &self.state else {
            unreachable!("only a leader switches formats");
        };
        if !self.history.is_active() || self.is_mutant(Mutant::GateSkipped) {
            return Ok(());
        }
        let voters_without = |has: &dyn Fn(Stamp) -> bool| -> Vec<NodeId> {
            let agrees = |voter: &Progress| {
                voter.is_there(now, self.config.fetch_timeout_ms)
                    && voter.stamp.map_or(version <= KAFKA_READS, has)
            };
            let lacking = leader
                .voters
                .iter()
                .filter(|(id, voter)| !agrees(voter) && !left_out.contains(id));
            lacking.map(|(id, _)| *id).collect()
        };
        let unable = voters_without(&|stamp| !stamp.is_older && stamp.readable_version >= version);
        if !unable.is_empty() {
            return Err(unable);
        }
        let is_too_old =
            |one: &&Progress| one.stamp.is_some_and(|it| it.readable_version < version);
        let too_old = leader.observers.active(now).filter(is_too_old);
        let too_old: Vec<NodeId> = too_old.map(|observer| observer.key.id).collect();
        let mut waiting = voters_without(&|stamp| stamp.stored_version >= version);
        self.formats.wanted = self.formats.wanted.max(version);
        if self.formats.stored < version {
            waiting.push(self.local_id());
        }
        if !waiting.is_empty() {
            return Err(waiting);
        }
        // Their parked Fetches would get the first records of the new format.
        for observer in too_old {
            self.respond_to_parked_of(now, observer, out);
        }
        Ok(())
    }

    /// The version that this replica asks the voters to store.
    pub(crate) fn wanted_version(&self) -> u8 {
        match self.state {
            State::Leader(_) => self.formats.wanted,
            _ => 0,
        }
    }

    /// The leader asks the voters to store this version.
    pub(crate) fn on_version_wanted(&mut self, version: u8) {
        if version > self.formats.wanted && version <= self.formats.readable && self.is_voter() {
            self.formats.wanted = version;
        }
    }

    /// Whether other logs may name other voters. A replica that has passed the gate may have
    /// missed the switch.
    pub(crate) fn may_voters_have_changed(&self) -> bool {
        self.has_voters_in_log()
            || self.formats.stored >= VOTERS_IN_LOG
            || self.awaits_existing_quorum()
    }

    /// The version that a node needs to read this log.
    fn version_in_use(&self) -> u8 {
        match self.has_voters_in_log() || self.log.start() > Offset(0) {
            true => self.formats.of_records.max(VOTERS_IN_LOG),
            false => self.formats.of_records,
        }
    }

    /// The version that the directory must get. A restore begins a log with a snapshot also where
    /// the voters are fixed, and no gate has come before that.
    pub(crate) fn unstored_version(&self) -> Option<u8> {
        // The log writer stores the version before a record that names the voters.
        let own = self.version_in_use() * u8::from(!self.has_voters_in_log());
        let wanted = self.formats.wanted.max(own).max(self.formats.of_records);
        (wanted > self.formats.stored).then_some(wanted)
    }

    /// Why a process with this stamp gets no records.
    pub(crate) fn too_old_to_serve(&self, stamp: Option<Stamp>) -> Option<Mismatch> {
        let needed = self.version_in_use();
        let readable = stamp.map_or(KAFKA_READS, |stamp| stamp.readable_version);
        (self.history.is_active() && readable < needed).then_some(Mismatch::Release { needed })
    }
}
