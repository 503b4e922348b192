//! The stamp on each message between replicas: the history of the sender's log, and the formats
//! that the sender reads.
//!
//! Every message passes here before any other rule sees it. A message of another history changes
//! nothing, not even the epoch. `history` says how a log gets its id, `formats` how the voters
//! switch to a new format. Nothing here is active before [`Raft::know_history`].

use crate::config::RequestFailure;
use crate::identity::gap::Gap;
use crate::identity::history::HistoryId;
use crate::identity::name::Names;
use crate::identity::{Introduction, RefusalReason};
use crate::membership::voters::VotersRecord;
use crate::message::{BatchMeta, Request, Response};
use crate::mutant::Mutant;
use crate::output::{Outputs, RequestId, RequestToken};
use crate::raft::{Raft, State};
use crate::types::{Endpoint, Epoch, Instant, NodeId, Offset};
use alloc::vec::Vec;

/// Rejected processes that are remembered.
const REJECTED_MAX: usize = 16;

/// An only voter leads again after so many fetch timeouts without a call of another history.
const YIELD_FETCH_TIMEOUTS: u64 = 5;

/// The facts that a Quorate node adds to each request and response. Kafka's nodes add none.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stamp {
    /// The history of its log.
    pub history: HistoryId,
    /// It begins a new history, whose id it cannot name yet.
    pub is_founding: bool,
    /// The batch at offset 0, if its log has it.
    pub first_batch: Option<FirstBatch>,
    /// These points also tell its history from that of a log without an id.
    pub landmarks: Landmarks,
    /// Its release knows no histories and no gate for formats.
    pub is_older: bool,
    /// The highest log version that it reads.
    pub readable_version: u8,
    /// The log version that its directory has, durably.
    pub stored_version: u8,
    /// The log version that it wants all voters to store, if it leads.
    pub wanted_version: u8,
    /// Its node does not let it lead.
    pub is_locked: bool,
    /// Its log names the voters.
    pub names_voters: bool,
    /// The checksum of the voters with which it waits to begin a quorum; else 0.
    pub founding_list: u32,
    /// The name of its quorum.
    pub names: Names,
    /// How far it has come with the gap after its backup.
    pub gap: Gap,
    /// Its time of day in seconds since 1970, while that gap is open; else 0.
    pub clock_s: i64,
}

/// The first batch of a log. It holds the time of the first election, so it tells histories apart
/// that have no id yet.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstBatch {
    /// Its epoch.
    pub epoch: Epoch,
    /// Its checksum.
    pub crc: u32,
    /// Its replica knows that it is committed.
    pub is_committed: bool,
}

impl FirstBatch {
    /// In one history, two first batches differ only if one of them has lost to a later epoch.
    fn contradicts(self, other: Self) -> bool {
        match self.epoch == other.epoch {
            true => self.crc != other.crc,
            false => self.is_committed && other.is_committed,
        }
    }
}

/// Points of a log that no log of the same history lies on the wrong side of. A log with a known
/// history names the first two, and any other log the last two.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Landmarks {
    /// The epoch in which a restore or a recovery began the history.
    pub origin_epoch: Option<Epoch>,
    /// The offset of the record since which the replica is the only voter.
    pub alone_since: Option<Offset>,
    /// The epoch of its last record.
    pub last_epoch: Option<Epoch>,
    /// The offset of its last committed record of voters, if that names several.
    pub several_since: Option<Offset>,
}

impl Landmarks {
    /// No log of a history ends before its origin. And an only voter has all committed records.
    fn exclude(self, other: Self) -> bool {
        let (epochs, offsets) = (
            self.origin_epoch.zip(other.last_epoch),
            self.alone_since.zip(other.several_since),
        );
        epochs.is_some_and(|(origin, last)| last < origin)
            || offsets.is_some_and(|(alone, several)| several >= alone)
    }
}

impl Stamp {
    /// Stands for a release that sends no stamps and reads log versions up to this one.
    #[must_use]
    pub fn of_older_release(readable_version: u8) -> Self {
        Self {
            is_older: true,
            readable_version,
            ..Self::default()
        }
    }

    /// Whether its log surely has no record and no history.
    pub(crate) fn is_empty(&self) -> bool {
        let has_history = self.is_older || self.is_founding || self.history.is_known();
        !has_history && self.landmarks.last_epoch.is_none()
    }

    /// Whether the two logs surely have different histories, or their quorums different names.
    #[must_use]
    pub fn contradicts(&self, other: &Self) -> bool {
        let (own, its) = (self.history, other.history);
        let knows_origin = |stamp: &Self| stamp.history.is_known() || stamp.is_founding;
        let other_origin = knows_origin(self) && knows_origin(other) && own.origin != its.origin;
        let other_id = match (own.id, its.id) {
            (0, 0) => false,
            (0, _) => self.is_founding,
            (_, 0) => other.is_founding,
            (own, its) => own != its,
        };
        let firsts = self.first_batch.zip(other.first_batch);
        let agreed =
            |stamp: &Self| (stamp.landmarks.origin_epoch).filter(|_| stamp.gap != Gap::Open);
        let starts = agreed(self).zip(agreed(other));
        other_origin
            || other_id
            || starts.is_some_and(|(own, its)| own != its)
            || self.names.contradict(other.names)
            || firsts.is_some_and(|(own, its)| own.contradicts(its))
            || self.landmarks.exclude(other.landmarks)
            || other.landmarks.exclude(self.landmarks)
    }
}

/// Why a process is not heard, whatever its node id and directory are.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// Its log has another history.
    History {
        /// This replica's history.
        own: HistoryId,
        /// The history of the process.
        other: HistoryId,
    },
    /// It leads, and lacks committed records that this replica has.
    LacksCommitted {
        /// This replica knows all records before this offset to be committed.
        committed: Offset,
    },
    /// Its quorum has another name.
    Name,
    /// Its release cannot read the log.
    Release {
        /// The log version that the quorum uses.
        needed: u8,
    },
}

/// A process that this replica does not hear.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejected {
    /// Its node id; below 0 if it is only known as a bootstrap server.
    pub id: NodeId,
    /// Its controller listener, if known.
    pub endpoint: Option<Endpoint>,
    /// Why.
    pub mismatch: Mismatch,
    /// When it was rejected last.
    pub at: Instant,
}

impl Raft {
    /// The stamp for each message that leaves now; `None` before [`Raft::know_history`].
    #[doc(hidden)]
    #[must_use]
    pub fn stamp(&self) -> Option<Stamp> {
        if let Some(readable_version) = self.older_release() {
            return Some(Stamp::of_older_release(readable_version));
        }
        self.history.is_active().then(|| Stamp {
            history: self.history.announced(),
            is_founding: self.is_founding(),
            first_batch: self.first_batch(),
            landmarks: self.landmarks(),
            is_older: false,
            readable_version: self.formats.readable,
            stored_version: self.formats.stored,
            wanted_version: self.wanted_version(),
            is_locked: !self.may_lead,
            names_voters: self.has_voters_in_log(),
            founding_list: self.founding_list(),
            names: self.names(),
            gap: self.gap(),
            clock_s: self.stamped_clock_s(),
        })
    }

    /// A request came in with `stamp`, from a process that may have introduced itself as `sender`.
    /// It gets a response under `token`, at once or later.
    ///
    /// Its cluster id, topic and partition have been checked; everything else is checked here.
    #[doc(hidden)]
    pub fn on_stamped_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        sender: Option<&Introduction>,
        stamp: Option<Stamp>,
        request: &Request,
        out: &mut Outputs,
    ) {
        let (id, wants_records) = match request {
            Request::Vote(vote) => (vote.replica.id, false),
            Request::BeginQuorumEpoch(begin) => (begin.leader_id, false),
            Request::EndQuorumEpoch(end) => (end.leader_id, false),
            Request::Fetch(fetch) => (fetch.replica.id, true),
            Request::FetchSnapshot(fetch) => (fetch.replica.id, true),
        };
        let id = sender.map_or(id, |sender| sender.replica.id);
        let endpoint = sender.map(|sender| &sender.endpoint);
        if self.has_other_name(stamp) {
            self.reject(now, id, endpoint.cloned(), Mismatch::Name, out);
            self.refuse_request(token, request, RefusalReason::OtherVoters, out);
            return self.settle(now, out);
        }
        self.on_peer_stamp(now, id, stamp);
        let too_old = || self.too_old_to_serve(stamp).filter(|_| wants_records);
        if let Some(mismatch) = self.other_history(stamp).or_else(too_old) {
            self.reject(now, id, endpoint.cloned(), mismatch, out);
            if !wants_records {
                let origin = stamp.map_or(0, |stamp| stamp.history.origin);
                self.yield_to_quorum_of(now, origin, out);
            }
            // This response names no leader, so the sender does not join by it either.
            self.refuse_request(token, request, RefusalReason::OtherVoters, out);
            return self.settle(now, out);
        }
        self.accept(id, endpoint);
        if !self.is_as_far_as(id, stamp, out) {
            self.refuse_request(token, request, RefusalReason::OtherVoters, out);
            return self.settle(now, out);
        }
        self.history.incoming = stamp;
        self.admit_request(now, token, sender, request, out);
        self.history.incoming = None;
    }

    /// A response came with `stamp`. It is dropped unless `id` is outstanding to `from`.
    ///
    /// `batches` are the whole, CRC-checked batches of a Fetch response, in order. `voters` are the
    /// records in them that name the voters.
    #[doc(hidden)]
    pub fn on_stamped_response(
        &mut self,
        now: Instant,
        (from, id): (NodeId, RequestId),
        stamp: Option<Stamp>,
        response: &Response,
        batches: &[BatchMeta],
        voters: Vec<VotersRecord>,
        out: &mut Outputs,
    ) {
        if self.has_other_name(stamp) {
            self.reject_peer(now, from, Mismatch::Name, out);
            return self.on_request_failed(now, from, id, RequestFailure::Refused, out);
        }
        self.on_peer_stamp(now, from, stamp);
        if let Some(mismatch) = self.other_history(stamp) {
            self.reject_peer(now, from, mismatch, out);
            // For this quorum, nobody listens at that address.
            return self.on_request_failed(now, from, id, RequestFailure::Refused, out);
        }
        if !self.is_as_far_as(from, stamp, out) {
            return self.on_request_failed(now, from, id, RequestFailure::Disconnected, out);
        }
        let stored = stamp.map_or(0, |stamp| stamp.stored_version);
        self.formats.of_peers = self.formats.of_peers.max(stored);
        if let Response::Vote(vote) = response
            && vote.leader.leader_id.is_none()
            && self.is_other_directory_at(from)
        {
            // It cannot vote, and its own elections must not end this one.
            return self.on_request_failed(now, from, id, RequestFailure::Refused, out);
        }
        self.history.incoming = stamp;
        self.take_response(now, (from, id), response, batches, voters, out);
        self.history.incoming = None;
    }

    pub(crate) fn take_response(
        &mut self,
        now: Instant,
        (from, id): (NodeId, RequestId),
        response: &Response,
        batches: &[BatchMeta],
        voters: Vec<VotersRecord>,
        out: &mut Outputs,
    ) {
        self.fetched_voters = voters;
        self.dispatch_response(now, from, id, response, batches, out);
        self.settle(now, out);
        self.fetched_voters.clear();
    }

    /// Processes that this replica does not hear, the latest last.
    #[doc(hidden)]
    #[must_use]
    pub fn rejected(&self) -> &[Rejected] {
        &self.rejected
    }

    fn other_history(&self, stamp: Option<Stamp>) -> Option<Mismatch> {
        let (own, other) = (self.stamp()?, stamp?);
        let is_other = own.contradicts(&other) && !self.is_mutant(Mutant::HistoryIgnored);
        is_other.then_some(Mismatch::History {
            own: own.history,
            other: other.history,
        })
    }

    /// Voters of another history count this node among them. If it has just begun a history of its
    /// own, somebody has most likely formatted their first voter again. It does not lead while
    /// they call, so that their clients do not append to it.
    ///
    /// `origin`: what their history began with. A restored node yields only to voters of its own
    /// backup: those of the lost history must not stop it.
    #[doc(hidden)]
    pub fn yield_to_quorum_of(&mut self, now: Instant, origin: u64, out: &mut Outputs) {
        if !self.is_lone_founder(origin) {
            return;
        }
        if let State::Leader(_) = self.state {
            let reason = "voters with another history count this node among them";
            self.resign(now, reason, out);
        }
        let later = now.plus_ms(YIELD_FETCH_TIMEOUTS * self.config.fetch_timeout_ms);
        if let State::Resigned(resigned) = &mut self.state {
            resigned.election_deadline = later;
        }
    }

    /// Rejects the process that responds where `peer` is expected.
    pub(crate) fn reject_peer(
        &mut self,
        now: Instant,
        peer: NodeId,
        mismatch: Mismatch,
        out: &mut Outputs,
    ) {
        let (id, endpoint) = match self.process_behind(peer) {
            Some(process) => (process.replica.id, Some(process.endpoint.clone())),
            None => (peer, None),
        };
        self.reject(now, id, endpoint, mismatch, out);
    }

    fn reject(
        &mut self,
        now: Instant,
        id: NodeId,
        endpoint: Option<Endpoint>,
        mismatch: Mismatch,
        out: &mut Outputs,
    ) {
        let endpoint = endpoint.or_else(|| self.voter_endpoint(id));
        self.rejected
            .retain(|known| (known.id, &known.endpoint) != (id, &endpoint));
        if self.rejected.len() >= REJECTED_MAX {
            self.rejected.remove(0);
        }
        self.rejected.push(Rejected {
            id,
            endpoint,
            mismatch,
            at: now,
        });
        let what = match mismatch {
            Mismatch::History { .. } => "a process whose log has another history",
            Mismatch::LacksCommitted { .. } => "a divergence below the high watermark",
            Mismatch::Name => "a process whose quorum has another name",
            Mismatch::Release { .. } => "a process whose release cannot read the log",
        };
        self.conflict(what, Some(id), out);
    }

    /// The process at this address may have been rejected before it was formatted or upgraded.
    fn accept(&mut self, id: NodeId, endpoint: Option<&Endpoint>) {
        self.rejected.retain(|known| {
            let is_elsewhere = known.endpoint.is_some() && known.endpoint.as_ref() != endpoint;
            // Only its responses show what a leader lacks.
            let is_leader = matches!(known.mismatch, Mismatch::LacksCommitted { .. });
            known.id != id || is_elsewhere || is_leader
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(origin: u64, id: u64, is_founding: bool) -> Stamp {
        Stamp {
            history: HistoryId { origin, id },
            is_founding,
            ..Stamp::default()
        }
    }

    #[test]
    fn first_batches_tell_histories_without_an_id_apart() {
        let first = |epoch, crc, is_committed| Stamp {
            first_batch: Some(FirstBatch {
                epoch: Epoch(epoch),
                crc,
                is_committed,
            }),
            ..Stamp::default()
        };
        let leader = Stamp {
            history: HistoryId { origin: 0, id: 5 },
            ..first(2, 7, true)
        };
        for (other, contradicts) in [
            (first(2, 7, false), false),
            (first(2, 8, false), true),
            (first(1, 8, false), false),
            (first(1, 8, true), true),
        ] {
            assert_eq!(leader.contradicts(&other), contradicts, "{other:?}");
        }
    }

    #[test]
    fn log_without_an_id_belongs_to_no_history_that_began_or_went_on_without_it() {
        let stamp = |landmarks| Stamp {
            landmarks,
            ..Stamp::default()
        };
        let known = stamp(Landmarks {
            origin_epoch: Some(Epoch(100)),
            alone_since: Some(Offset(50)),
            ..Landmarks::default()
        });
        for (last, several, is_other) in [(100, 49, false), (99, 49, true), (100, 50, true)] {
            let unknown = stamp(Landmarks {
                last_epoch: Some(Epoch(last)),
                several_since: Some(Offset(several)),
                ..Landmarks::default()
            });
            assert_eq!(known.contradicts(&unknown), is_other, "{unknown:?}");
            assert_eq!(unknown.contradicts(&known), is_other, "{unknown:?}");
        }
    }

    #[test]
    fn stamps_contradict_each_other_only_where_both_know_better() {
        let (unknown, named, founding) =
            (stamp(0, 0, false), stamp(0, 5, false), stamp(0, 0, true));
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
            (Stamp::of_older_release(1), named, false),
        ] {
            assert_eq!(one.contradicts(&other), contradicts, "{one:?} {other:?}");
            assert_eq!(other.contradicts(&one), contradicts, "{other:?} {one:?}");
        }
    }
}
