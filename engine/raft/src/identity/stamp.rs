//! The [`SenderMetadata`] on every message between replicas, which identifies the sender's log and
//! the formats that it reads. Messages carry it in their `stamp` field.
//!
//! Every message passes through this module before any Raft rule sees it. A message from a
//! different history is rejected without even changing the epoch. See `history` for how a log gets
//! its id, and `formats` for how voters switch to a new log version.

use crate::config::RequestFailure;
use crate::identity::Introduction;
use crate::identity::gap::RestoreGapState;
use crate::identity::name::QuorumNameHashes;
use crate::identity::quorum_identity::QuorumIdentity;
use crate::identity::rollback::EpochChecksum;
use crate::membership::voters::VotersRecord;
use crate::message::{Request, Response};
use crate::mutant::Mutant;
use crate::output::{Outputs, RequestId, RequestToken};
use crate::raft::{Raft, State};
use alloc::vec::Vec;
use quorate_types::{
    BatchMeta, Endpoint, Epoch, ErrorCode, HistoryId, Instant, NodeId, Offset, OffsetAndEpoch,
    combine_log_versions,
};

/// The maximum number of rejected processes that are remembered.
const REJECTED_PEERS_MAX: usize = 16;

/// The number of fetch timeouts that a sole voter waits before leading again after voters of a
/// different quorum contacted it.
const FETCH_TIMEOUTS_AFTER_STEP_DOWN: u64 = 5;

/// Metadata about the sender that a Quorate node attaches to each request and response. Kafka nodes
/// send none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SenderMetadata {
    /// The identifier that all replicas of the sender's log share, and that no unrelated log has.
    pub history_id: HistoryId,
    /// Whether the sender is starting the log of a new quorum, and cannot announce that log's id
    /// yet.
    pub is_bootstrapping: bool,
    /// The batch at offset 0, if the sender's log contains it.
    pub first_batch: Option<FirstBatchFingerprint>,
    /// The checksum of the first batch of the epoch from which the sender fetches, if it is known.
    pub fetched_epoch_checksum: Option<EpochChecksum>,
    /// The same for the epoch of the sender's last known commit, if that is an earlier epoch.
    pub committed_epoch_checksum: Option<EpochChecksum>,
    /// Log positions that help to detect unrelated logs when one side has no
    /// [history id](crate#history-id).
    pub log_lineage: LogLineage,
    /// Whether the sender runs a release before 0.8.0. The receiver's transport sets this field.
    pub is_unsupported_release: bool,
    /// The highest log format version that the sender can read.
    pub readable_log_version: u8,
    /// The log format version persisted in the sender's data directory.
    pub stored_log_version: u8,
    /// The log format version that the sender, as leader, asks all voters to persist.
    pub requested_log_version: u8,
    /// The position of the sender's last committed voters record, if that lists several voters.
    /// Leaders and observers send none.
    pub committed_voters_position: Option<OffsetAndEpoch>,
    /// The checksum of the members of the sender's voter set, or 0 unless its log defines it.
    pub voter_keys_checksum: u32,
    /// The checksum of the address at which that voter set lists the receiver of a request, or 0.
    /// The transport sets this field for each connection.
    pub listed_address_checksum: u32,
    /// Whether the sender is currently not allowed to become leader.
    pub is_ineligible_to_lead: bool,
    /// Whether the sender is building its key index, so that it could not serve keys as a leader.
    pub is_building_key_index: bool,
    /// Whether the sender serves readers as a follower or an observer.
    pub has_readers: bool,
    /// Whether the sender is the leader.
    pub is_leader: bool,
    /// The checksum of the address at which the sender, as an observer, has reached its leader. 0
    /// if there is none.
    pub leader_address_checksum: u32,
    /// Whether the sender's voter set comes from its log instead of its configuration.
    pub has_voters_in_log: bool,
    /// The checksum of the sender's configured voter list while the sender waits to create a new
    /// quorum with all of those voters. 0 at any other time.
    pub bootstrap_voters_checksum: u32,
    /// The sender's stored and configured quorum names.
    pub quorum_name_hashes: QuorumNameHashes,
    /// The sender's progress in choosing the [offset gap](crate#offset-gap) after a restore.
    pub restore_gap: RestoreGapState,
    /// The sender's Unix time in seconds while the [offset gap](crate#offset-gap) after a restore
    /// is being chosen, and 0 otherwise.
    pub unix_time_s: i64,
}

/// A fingerprint of a log's first batch. The batch contains the time of the first election, so it
/// distinguishes logs that have no [history id](crate#history-id) yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstBatchFingerprint {
    /// The leader epoch of the batch.
    pub epoch: Epoch,
    /// The checksum of the batch.
    pub crc: u32,
    /// Whether the replica knows that the batch is committed.
    pub is_committed: bool,
}

impl FirstBatchFingerprint {
    /// Returns whether two first batches prove that their logs are unrelated. In related logs they
    /// differ only if an uncommitted one was superseded in a later epoch.
    pub(super) fn contradicts(self, other: Self) -> bool {
        if self.epoch == other.epoch {
            self.crc != other.crc
        } else {
            self.is_committed && other.is_committed
        }
    }
}

/// Log positions that can prove two logs unrelated when only one has a
/// [history id](crate#history-id).
///
/// A log whose id or originating backup is known sets `restore_epoch` and
/// `sole_voter_since_offset`. Any other log sets `last_epoch` and `multi_voter_record_offset`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogLineage {
    /// The epoch at which the log started after a restore from a backup or a recovery.
    pub restore_epoch: Option<Epoch>,
    /// The offset of the record that made the replica the only voter.
    pub sole_voter_since_offset: Option<Offset>,
    /// The epoch of the last record in the log.
    pub last_epoch: Option<Epoch>,
    /// The offset of the last committed voters record, if it lists more than one voter.
    pub multi_voter_record_offset: Option<Offset>,
}

impl LogLineage {
    /// Returns whether `other` must belong to an unrelated log. A related log cannot end before the
    /// restore point, or have a committed voter change that the sole voter lacks.
    pub(super) fn proves_logs_unrelated(self, other: Self) -> bool {
        let epochs = self.restore_epoch.zip(other.last_epoch);
        let offsets = self
            .sole_voter_since_offset
            .zip(other.multi_voter_record_offset);
        epochs.is_some_and(|(origin, last)| last < origin)
            || offsets.is_some_and(|(alone, several)| several >= alone)
    }
}

impl SenderMetadata {
    /// Returns whether the sender's log is known to have no records and no
    /// [history id](crate#history-id).
    pub(crate) fn has_empty_log(&self) -> bool {
        let has_history = self.is_bootstrapping || self.history_id.is_known();
        !has_history && self.log_lineage.last_epoch.is_none()
    }

    /// Returns whether the metadata of two nodes proves that they have unrelated logs or different
    /// quorum names.
    #[must_use]
    pub fn proves_different_quorum(&self, other: &Self) -> bool {
        self.quorum_identity()
            .proves_different_quorum(&other.quorum_identity())
    }

    fn quorum_identity(&self) -> QuorumIdentity {
        QuorumIdentity {
            history_id: self.history_id,
            is_bootstrapping: self.is_bootstrapping,
            first_batch: self.first_batch,
            log_lineage: self.log_lineage,
            quorum_name_hashes: self.quorum_name_hashes,
            restore_gap: self.restore_gap,
        }
    }
}

/// The reason why a process is rejected regardless of its node id and directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerRejectionReason {
    /// The process's log is unrelated to the local log, so the process belongs to another quorum.
    History {
        /// The identifier of the local log.
        own: HistoryId,
        /// The identifier of the rejected process's log.
        other: HistoryId,
    },
    /// The process is a leader that lacks committed records which this replica has.
    LacksCommitted {
        /// This replica knows all records before this offset to be committed.
        committed: Offset,
    },
    /// The process belongs to a quorum with a different name.
    Name,
    /// The process belongs to an existing quorum, under a host name that this new node does not
    /// list.
    UnlistedAddress,
    /// The process has other voters, and has called an address that is foreign to this quorum.
    Misdirected,
    /// The process shows that this sole voter is an outdated copy, which must stop.
    Outgrown,
    /// The process has voters that this sole voter lacks, but its log does not list this node's
    /// address. So it belongs to a clone of this quorum.
    GrownClone,
    /// The process leads, but the bootstrap servers of this observer lead to another leader.
    NotJoined,
    /// The process runs a release before 0.8.0.
    UnsupportedRelease,
    /// The process cannot read the log, because it is a Kafka node or its release is too old.
    UnreadableLog {
        /// The log format version that the quorum uses.
        needed: u8,
    },
}

/// A process whose messages this replica rejects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedPeer {
    /// The node id of the process. Negative if it is only known as a bootstrap server.
    pub id: NodeId,
    /// The controller listener of the process, if known.
    pub endpoint: Option<Endpoint>,
    /// The reason for the rejection.
    pub mismatch: PeerRejectionReason,
    /// The time of the latest rejection.
    pub last_rejected_at: Instant,
}

impl Raft {
    /// Returns the metadata to attach to outgoing messages.
    #[must_use]
    pub fn sender_metadata(&self) -> SenderMetadata {
        let identity = self.quorum_identity();
        SenderMetadata {
            history_id: identity.history_id,
            is_bootstrapping: identity.is_bootstrapping,
            first_batch: identity.first_batch,
            fetched_epoch_checksum: self.fetched_epoch_checksum(),
            committed_epoch_checksum: self.committed_epoch_checksum(),
            log_lineage: identity.log_lineage,
            is_unsupported_release: false,
            readable_log_version: self.log_versions.readable_version,
            stored_log_version: self.log_versions.stored_version,
            requested_log_version: self.requested_log_version(),
            committed_voters_position: self.committed_voters_position(),
            voter_keys_checksum: self.voter_keys_checksum(),
            listed_address_checksum: 0,
            is_ineligible_to_lead: !self.leader_eligibility.may_lead(),
            is_building_key_index: self.is_building_key_index(),
            has_readers: self.has_readers,
            is_leader: matches!(self.state, State::Leader(_)),
            leader_address_checksum: self.reached_leader_address_checksum(),
            has_voters_in_log: self.has_voters_in_log(),
            bootstrap_voters_checksum: self.bootstrap_voters_checksum(),
            quorum_name_hashes: identity.quorum_name_hashes,
            restore_gap: identity.restore_gap,
            unix_time_s: self.advertised_unix_time_s(),
        }
    }

    /// Handles a request from a peer. The response is emitted with `token`, immediately or later.
    ///
    /// The caller must have validated the cluster id, topic and partition. Everything else,
    /// including `sender` and `stamp`, is validated here.
    pub fn on_peer_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        sender: Option<&Introduction>,
        stamp: Option<SenderMetadata>,
        request: &Request,
        out: &mut Outputs,
    ) {
        let id = match request {
            Request::Vote(vote) => vote.replica.id,
            Request::BeginQuorumEpoch(begin) => begin.leader_id,
            Request::EndQuorumEpoch(end) => end.leader_id,
            Request::Fetch(fetch) => fetch.replica.id,
            Request::FetchSnapshot(fetch) => fetch.replica.id,
        };
        let id = sender.map_or(id, |sender| sender.replica.id);
        let endpoint = sender.map(|sender| &sender.endpoint);
        if let Some(reason) = self.check_sender_quorum(now, id, endpoint, stamp, request, out) {
            self.record_rejection(now, id, endpoint.cloned(), reason, out);
        } else {
            self.clear_rejection(id, endpoint);
            if self.check_peer_restore_gap(id, stamp, out) {
                return self.admit_request(now, token, sender, request, stamp.as_ref(), out);
            }
        }
        // Kafka and all releases know this code. It names no leader, so the sender cannot join.
        self.refuse_request(token, request, ErrorCode::INCONSISTENT_VOTER_SET, out);
        self.run_after_input(now, out);
    }

    /// Applies the guards that compare the sender's quorum with this one, in their order. Returns
    /// the first reason to reject the request.
    #[inline]
    fn check_sender_quorum(
        &mut self,
        now: Instant,
        id: NodeId,
        endpoint: Option<&Endpoint>,
        stamp: Option<SenderMetadata>,
        request: &Request,
        out: &mut Outputs,
    ) -> Option<PeerRejectionReason> {
        if let Some(reason) = self.reason_to_ignore_quorum(now, endpoint, stamp) {
            return Some(reason);
        }
        self.update_bootstrap_from_peer(now, id, stamp);
        let is_fetch = matches!(request, Request::Fetch(_) | Request::FetchSnapshot(_));
        if let Some(mismatch) = self.history_mismatch(stamp) {
            if !is_fetch {
                self.step_down_for_existing_quorum(now, stamp?.history_id.restore_origin_id, out);
            }
            return Some(mismatch);
        }
        if let Some(reason) = check_release(stamp) {
            return Some(reason);
        }
        if is_fetch && let Some(reason) = self.check_peer_can_read_log(stamp) {
            return Some(reason);
        }
        let stamp = stamp.as_ref()?;
        if self.is_misdirected(stamp) && !self.has_planted_bug(Mutant::MisdirectedVoterHeard) {
            return Some(PeerRejectionReason::Misdirected);
        }
        self.check_sole_voter_is_current(stamp, request)
    }

    /// Handles a response from a peer. It is dropped unless request `id` to `from` is outstanding.
    ///
    /// `batches` are the complete, CRC-checked batches of a Fetch response, in order. `voters` are
    /// the voters records in those batches.
    pub fn on_peer_response(
        &mut self,
        now: Instant,
        (from, id): (NodeId, RequestId),
        stamp: Option<SenderMetadata>,
        response: &Response,
        batches: &[BatchMeta],
        voters: Vec<VotersRecord>,
        out: &mut Outputs,
    ) {
        let responder = self
            .may_be_drawn_into_other_quorum()
            .then(|| Some(self.process_at_address(from)?.endpoint.clone()));
        if let Some(reason) = self.reason_to_ignore_quorum(now, responder.flatten().as_ref(), stamp)
        {
            self.reject_peer(now, from, reason, out);
            return self.on_request_failed(now, from, id, RequestFailure::Refused, out);
        }
        self.update_bootstrap_from_peer(now, from, stamp);
        let not_joined = self.check_joined_quorum(now, from, stamp.as_ref(), response);
        if let Some(reason) = (self.history_mismatch(stamp).or(check_release(stamp))).or(not_joined)
        {
            self.reject_peer(now, from, reason, out);
            // Treat the rejected node like a closed port.
            return self.on_request_failed(now, from, id, RequestFailure::Refused, out);
        }
        if !self.check_peer_restore_gap(from, stamp, out) {
            return self.on_request_failed(now, from, id, RequestFailure::Disconnected, out);
        }
        let stored = stamp.map_or(0, |stamp| stamp.stored_log_version);
        let highest = &mut self.log_versions.highest_peer_version;
        *highest = combine_log_versions(*highest, stored);
        if let Response::Vote(vote) = response
            && vote.leader.leader_id.is_none()
            && self.has_wrong_directory_id(from)
        {
            // That directory cannot vote, and its epoch must not disrupt this election.
            return self.on_request_failed(now, from, id, RequestFailure::Refused, out);
        }
        let stamp = stamp.as_ref();
        self.dispatch_response(now, from, id, response, batches, &voters, stamp, out);
        self.run_after_input(now, out);
    }

    /// Returns the processes whose messages this replica rejects, with the most recent last.
    #[must_use]
    pub fn rejected_peers(&self) -> &[RejectedPeer] {
        &self.rejected_peers
    }

    /// Returns why the quorum of a peer that advertises `endpoint` cannot be this node's, if its
    /// name or its address shows that.
    #[inline]
    fn reason_to_ignore_quorum(
        &mut self,
        now: Instant,
        endpoint: Option<&Endpoint>,
        stamp: Option<SenderMetadata>,
    ) -> Option<PeerRejectionReason> {
        if self.has_different_quorum_name(stamp) {
            return Some(PeerRejectionReason::Name);
        }
        let is_unlisted = self.may_be_drawn_into_other_quorum()
            && !self.has_planted_bug(Mutant::UnlistedQuorumHeard)
            && self.ignore_if_unlisted_quorum(now, endpoint?, stamp.unwrap_or_default());
        is_unlisted.then_some(PeerRejectionReason::UnlistedAddress)
    }

    fn history_mismatch(&self, stamp: Option<SenderMetadata>) -> Option<PeerRejectionReason> {
        let other = stamp?.quorum_identity();
        let own = self.quorum_identity();
        let is_other =
            own.proves_different_quorum(&other) && !self.has_planted_bug(Mutant::HistoryIgnored);
        is_other.then_some(PeerRejectionReason::History {
            own: own.history_id,
            other: other.history_id,
        })
    }

    /// Steps down if this node just created a single-voter quorum, but voters of a different quorum
    /// treat it as a member.
    ///
    /// Most likely this node was their first voter and has been reformatted. It does not lead while
    /// they keep contacting it, so that their clients do not append to the wrong log.
    ///
    /// `origin` identifies the backup from which their log started. A restored node steps down only
    /// for voters restored from the same backup, because survivors of the original quorum must not
    /// block the restore.
    pub fn step_down_for_existing_quorum(&mut self, now: Instant, origin: u64, out: &mut Outputs) {
        if !self.bootstrapped_as_sole_voter(origin) {
            return;
        }
        if let State::Leader(_) = self.state {
            let reason = "voters with another history count this node among them";
            self.resign(now, reason, out);
        }
        let later = now.plus_ms(FETCH_TIMEOUTS_AFTER_STEP_DOWN * self.config.fetch_timeout_ms);
        if let State::Resigned(resigned) = &mut self.state {
            resigned.election_deadline = later;
        }
    }

    /// Records the process at the address of `peer` as rejected.
    pub(crate) fn reject_peer(
        &mut self,
        now: Instant,
        peer: NodeId,
        mismatch: PeerRejectionReason,
        out: &mut Outputs,
    ) {
        self.note_refusal(peer);
        let (id, endpoint) = match self.process_at_address(peer) {
            Some(process) => (process.replica.id, Some(process.endpoint.clone())),
            None => (peer, None),
        };
        self.record_rejection(now, id, endpoint, mismatch, out);
    }

    fn record_rejection(
        &mut self,
        now: Instant,
        id: NodeId,
        endpoint: Option<Endpoint>,
        mismatch: PeerRejectionReason,
        out: &mut Outputs,
    ) {
        let endpoint = endpoint.or_else(|| self.voter_endpoint(id));
        self.rejected_peers
            .retain(|known| (known.id, &known.endpoint) != (id, &endpoint));
        if self.rejected_peers.len() >= REJECTED_PEERS_MAX {
            self.rejected_peers.remove(0);
        }
        self.rejected_peers.push(RejectedPeer {
            id,
            endpoint,
            mismatch,
            last_rejected_at: now,
        });
        let what = match mismatch {
            PeerRejectionReason::History { .. } => "a process whose log has another history",
            PeerRejectionReason::LacksCommitted { .. } => "a divergence below the high watermark",
            // A stale host name causes these for some seconds. They are reported as problems.
            PeerRejectionReason::Name
            | PeerRejectionReason::UnlistedAddress
            | PeerRejectionReason::Misdirected
            | PeerRejectionReason::NotJoined
            | PeerRejectionReason::GrownClone => return,
            PeerRejectionReason::Outgrown => {
                "a voter that was added after this directory was copied"
            }
            // This is no conflict between logs, and its problem says what to do.
            PeerRejectionReason::UnsupportedRelease => return,
            PeerRejectionReason::UnreadableLog { .. } => {
                "a process whose release cannot read the log"
            }
        };
        self.report_conflict(what, Some(id), out);
    }

    /// Clears an earlier rejection of a process, which may have been reformatted or upgraded since.
    fn clear_rejection(&mut self, id: NodeId, endpoint: Option<&Endpoint>) {
        self.rejected_peers.retain(|known| {
            let is_elsewhere = known.endpoint.is_some() && known.endpoint.as_ref() != endpoint;
            // Only a leader's responses show whether it lacks committed records.
            let is_leader = matches!(known.mismatch, PeerRejectionReason::LacksCommitted { .. });
            known.id != id || is_elsewhere || is_leader
        });
    }
}

/// Rejects a node of a release before 0.8.0.
///
/// This guard runs after those for the bootstrap and the history, so that even a rejected node
/// keeps an empty one from starting a second quorum.
fn check_release(stamp: Option<SenderMetadata>) -> Option<PeerRejectionReason> {
    (stamp?.is_unsupported_release).then_some(PeerRejectionReason::UnsupportedRelease)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(restore_origin_id: u64, id: u64, is_bootstrapping: bool) -> SenderMetadata {
        SenderMetadata {
            history_id: HistoryId {
                restore_origin_id,
                id,
            },
            is_bootstrapping,
            ..SenderMetadata::default()
        }
    }

    #[test]
    fn first_batch_checksum_detects_unrelated_logs_that_have_no_history_id() {
        let first = |epoch, crc, is_committed| SenderMetadata {
            first_batch: Some(FirstBatchFingerprint {
                epoch: Epoch(epoch),
                crc,
                is_committed,
            }),
            ..SenderMetadata::default()
        };
        let leader = SenderMetadata {
            history_id: HistoryId {
                restore_origin_id: 0,
                id: 5,
            },
            ..first(2, 7, true)
        };
        for (other, contradicts) in [
            (first(2, 7, false), false),
            (first(2, 8, false), true),
            (first(1, 8, false), false),
            (first(1, 8, true), true),
        ] {
            assert_eq!(
                leader.proves_different_quorum(&other),
                contradicts,
                "{other:?}"
            );
        }
    }

    #[test]
    fn log_without_a_history_id_is_unrelated_if_it_contradicts_a_restore_or_voter_change() {
        let stamp = |log_lineage| SenderMetadata {
            log_lineage,
            ..SenderMetadata::default()
        };
        let known = stamp(LogLineage {
            restore_epoch: Some(Epoch(100)),
            sole_voter_since_offset: Some(Offset(50)),
            ..LogLineage::default()
        });
        for (last, several, is_other) in [(100, 49, false), (99, 49, true), (100, 50, true)] {
            let unknown = stamp(LogLineage {
                last_epoch: Some(Epoch(last)),
                multi_voter_record_offset: Some(Offset(several)),
                ..LogLineage::default()
            });
            assert_eq!(
                known.proves_different_quorum(&unknown),
                is_other,
                "{unknown:?}"
            );
            assert_eq!(
                unknown.proves_different_quorum(&known),
                is_other,
                "{unknown:?}"
            );
        }
    }

    #[test]
    fn sender_metadata_comparison_ignores_fields_unknown_to_either_side() {
        let unknown = stamp(0, 0, false);
        let named = stamp(0, 5, false);
        let founding = stamp(0, 0, true);
        let restored = stamp(7, 0, false);
        for (one, other, contradicts) in [
            (named, named, false),
            (named, stamp(0, 6, false), true),
            (named, founding, true),
            (named, restored, true),
            (founding, founding, false),
            (founding, restored, true),
            (restored, stamp(7, 5, false), false),
            (restored, stamp(7, 0, true), false),
            (restored, stamp(8, 0, false), true),
            (stamp(7, 5, false), stamp(7, 0, true), true),
            (stamp(7, 5, false), named, true),
            (unknown, named, false),
            (unknown, founding, false),
            (unknown, restored, false),
        ] {
            assert_eq!(
                one.proves_different_quorum(&other),
                contradicts,
                "{one:?} {other:?}"
            );
            assert_eq!(
                other.proves_different_quorum(&one),
                contradicts,
                "{other:?} {one:?}"
            );
        }
    }
}
