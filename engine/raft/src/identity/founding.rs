//! How a quorum begins whose voters format themselves.
//!
//! Such a voter cannot tell its first start from a lost disk. So it begins no quorum before it has
//! listened for one, and none after it has heard of one. Its directory is a *newcomer* until the
//! log names the voters, or a leader of fixed voters counts it.
//!
//! With [`Founding::All`], a newcomer wins an election only with the votes of all listed voters,
//! and each of them must be a newcomer with the same list. The winner writes their directory ids
//! into the log before any other record can follow. No leader commits until each of them has
//! stored that. From then on only those directories vote, so an emptied voter observes. A crash in
//! between leaves either a log that names the voters, or newcomers that vote again. A newcomer may
//! also be a copy from before the founding, so its vote counts only if all voters agree.

use crate::identity::Holder;
use crate::identity::gap::Gap;
use crate::identity::stamp::Stamp;
use crate::message::VoteRequest;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::replication::quorum::Tally;
use crate::roles::leader::Leader;
use crate::types::{DirectoryId, Epoch, Instant, NodeId, Offset, Voter, VoterSet};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Processes whose lists are remembered.
const MET_MAX: usize = 64;

/// Which voters without records may begin a quorum.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Founding {
    /// A majority, at once: an operator has formatted each voter.
    #[default]
    Ordered,
    /// A majority that hears of no quorum.
    Majority,
    /// All listed voters together, if they hear of no quorum.
    All,
}

/// Why a node keeps a new quorum from beginning.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// It does not respond.
    Silent,
    /// It waits for other voters, or for other addresses.
    OtherList,
    /// It has records, knows of a quorum, or follows another rule.
    NotFounding,
}

/// A replica's knowledge of the beginning of its quorum.
#[derive(Debug, Default)]
pub(crate) struct Founders {
    pub(crate) rule: Founding,
    /// The hash of the configured name.
    pub(crate) name: Option<u64>,
    /// No older quorum can know the addresses of these voters, so they need not listen for one.
    has_new_addresses: bool,
    /// The directory was a newcomer at this start.
    was_newcomer: bool,
    /// A leader of fixed voters has said that it counts this directory.
    is_counted: bool,
    /// The checksum of the configured voters; never 0.
    list: u32,
    /// When each process was last heard, and the list in its stamp.
    met: BTreeMap<NodeId, (Instant, u32)>,
    /// The directories that have voted for this replica.
    voted: BTreeMap<NodeId, DirectoryId>,
}

impl Founders {
    pub(crate) fn new(rule: Founding, has_new_addresses: bool, listed: &VoterSet) -> Self {
        Self {
            rule,
            has_new_addresses,
            list: checksum(listed),
            ..Self::default()
        }
    }
}

/// FNV-1a of the ids and addresses. Host names are the same in any case of letters.
fn checksum(listed: &VoterSet) -> u32 {
    let mut sum = 0x811c_9dc5_u32;
    for Voter { key, endpoint } in listed.voters() {
        let host = endpoint.host.bytes().map(|byte| byte.to_ascii_lowercase());
        let bytes = key.id.to_be_bytes().into_iter().chain(host);
        for byte in bytes.chain(endpoint.port.to_be_bytes()) {
            sum = (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        }
    }
    sum.max(1)
}

/// Whether a voter has learnt of the first commit, which a later leader may have missed.
fn knows_of_commit(voter: &Progress) -> bool {
    voter.stamp.is_some_and(|stamp| {
        stamp.history.id != 0 || stamp.first_batch.is_some_and(|first| first.is_committed)
    })
}

impl Raft {
    /// Whether it formats itself, and has no record beyond a backup.
    pub(crate) fn listens_first(&self) -> bool {
        self.founders.rule != Founding::Ordered && self.is_at_origin() && !self.has_voters_in_log()
    }

    /// Whether no quorum has taken this directory in yet. Its log may hold the first records of a
    /// quorum, and lack the later one that names the voters.
    pub(crate) fn is_newcomer(&self) -> bool {
        self.founders.rule != Founding::Ordered
            && self.history.current.is_newcomer
            && !self.has_voters_in_log()
    }

    /// Whether it waits for all listed voters, to begin a quorum with them.
    pub(crate) fn founds_with_all(&self) -> bool {
        self.founders.rule == Founding::All && self.is_newcomer() && !self.knows_of_quorum()
    }

    /// Whether it has taken part in a founding by all voters since its start.
    #[doc(hidden)]
    #[must_use]
    pub fn is_founder(&self) -> bool {
        self.founders.rule == Founding::All && self.founders.was_newcomer && !self.knows_of_quorum()
    }

    /// Whether it is a founder that has not stored the end of the founding yet.
    #[doc(hidden)]
    #[must_use]
    pub fn is_in_founding(&self) -> bool {
        self.is_founder() && self.history.current.is_newcomer
    }

    /// Takes the first steps of a start, after the history is known.
    pub(crate) fn start_founding(&mut self, now: Instant) {
        if self.founders.rule == Founding::Ordered {
            return;
        }
        self.history.current.knows_of_quorum |= !self.is_voter();
        if self.listens_first() {
            self.history.current.is_newcomer = true;
            self.history.current.is_joiner |= !self.is_voter();
            self.state = self.restored_state(now);
        }
        self.note_lost_joined_epoch();
        self.founders.was_newcomer = self.history.current.is_newcomer;
    }

    /// A leader calls a silent voter within a fetch timeout.
    pub(crate) fn first_election_deadline(&mut self, now: Instant) -> Instant {
        if !self.listens_first() {
            return self.random_election_deadline(now);
        }
        if self.founders.has_new_addresses && self.other_voters().all(|id| id > self.local_id()) {
            return now;
        }
        let jitter_ms = self.rng.below(self.config.election_timeout_ms / 4 + 1);
        now.plus_ms(self.config.fetch_timeout_ms + jitter_ms)
    }

    /// The list for the stamp; 0 unless this replica waits for all voters.
    pub(crate) fn founding_list(&self) -> u32 {
        match self.founds_with_all() {
            true => self.founders.list,
            false => 0,
        }
    }

    /// A message came from the process `id`.
    ///
    /// A restored voter heeds only the quorum of its own backup: the lost one must not stop it.
    #[inline]
    pub(crate) fn on_peer_stamp(&mut self, now: Instant, id: NodeId, stamp: Option<Stamp>) {
        let may_found = self.listens_first() || self.founds_with_all();
        if !may_found || matches!(self.state, State::Leader(_)) {
            return;
        }
        let Stamp {
            history,
            founding_list,
            ..
        } = stamp.unwrap_or_default();
        self.history.current.knows_of_quorum |= match self.history().origin {
            0 => history.is_known(),
            own => history.origin == own && history.id != 0,
        };
        self.end_newcomer_if_counted();
        let met = &mut self.founders.met;
        if id >= 0 && (met.len() < MET_MAX || met.contains_key(&id)) {
            met.insert(id, (now, founding_list));
        }
    }

    /// Whether its quorum is older than this replica.
    pub(crate) fn knows_of_quorum(&self) -> bool {
        self.founders.rule != Founding::Ordered && self.history.current.knows_of_quorum
    }

    /// Whether this replica waits for the leader of a quorum that exists. The only voter of a list
    /// waits until it has read the real voters.
    #[doc(hidden)]
    #[must_use]
    pub fn awaits_existing_quorum(&self) -> bool {
        let is_alone = self.is_only_voter() && !self.has_voters_in_log();
        self.knows_of_quorum() && (self.listens_first() || self.is_newcomer() || is_alone)
            || self.is_behind_restored_quorum()
    }

    /// The nodes that keep this replica from beginning a quorum with all voters, by id.
    #[doc(hidden)]
    #[must_use]
    pub fn awaited_voters(&self, now: Instant) -> Vec<(NodeId, Awaited)> {
        if !self.founds_with_all() {
            let awaited = self.founders_without_record(now);
            return awaited.map(|id| (id, Awaited::Silent)).collect();
        }
        let mut awaited: BTreeMap<_, _> =
            (self.other_voters().map(|id| (id, Awaited::Silent))).collect();
        let recent_ms = self.config.fetch_timeout_ms + 2 * self.config.election_timeout_ms;
        for (id, (at, list)) in &self.founders.met {
            match *list {
                _ if now.ms_since(*at) >= recent_ms => {}
                0 => {
                    _ = awaited
                        .entry(*id)
                        .and_modify(|why| *why = Awaited::NotFounding)
                }
                list if list == self.founders.list => _ = awaited.remove(id),
                _ => _ = awaited.insert(*id, Awaited::OtherList),
            }
        }
        awaited.into_iter().collect()
    }

    /// Whether a node counts this one among other first voters. One of the lists is wrong.
    pub(crate) fn hears_other_list(&self, now: Instant) -> bool {
        let mut awaited = self.awaited_voters(now).into_iter();
        awaited.any(|(_, why)| why == Awaited::OtherList)
    }

    /// The votes of a new election.
    pub(crate) fn new_tally(&self) -> Tally {
        let tally = Tally::new(self.voters(), self.local_id());
        // The election on a gap founds nothing, and must do without a voter with a wrong clock.
        let founds = self.founds_with_all() && self.gap() == Gap::Settled;
        match founds && !self.is_mutant(Mutant::MajorityFounds) {
            true => tally.unanimous(),
            false => tally,
        }
    }

    /// Whether the founding allows a vote for the candidate of the present request.
    pub(crate) fn may_support(&self, now: Instant, request: &VoteRequest) -> bool {
        let candidate = self.history.incoming.unwrap_or_default();
        if candidate.founding_list != 0 {
            return candidate.founding_list == self.founding_list() && !self.hears_other_list(now);
        }
        let has_records = request.last.epoch > candidate.landmarks.origin_epoch.unwrap_or(Epoch(0));
        let joins = !self.is_voter() || self.history.current.is_joiner;
        let joins = joins && !self.is_mutant(Mutant::JoinerVotes);
        let is_careful = self.founders.rule == Founding::All || joins;
        if self.is_newcomer() && is_careful {
            // Only a log proves that this directory is the voter's. But each of two fixed voters
            // has all committed records, so it cannot lose any by a forgetful vote.
            let is_named = request
                .voter
                .is_some_and(|key| key.directory_id.is_defined());
            // The first commit waits for all founders. So a founder that lacks their record
            // beside an older quorum may be a copy from before the founding.
            let may_be_copy = self.founders.rule == Founding::All && self.knows_of_quorum();
            return match candidate.names_voters {
                true => is_named && !may_be_copy,
                false => has_records && self.voters().len() == 2,
            };
        }
        has_records || !self.awaits_existing_quorum()
    }

    /// Whether the vote that `from` has just granted counts. An older release grants it whatever
    /// its own list and its log are.
    pub(crate) fn takes_founding_vote(&mut self, from: NodeId) -> bool {
        let list = self.history.incoming.map_or(0, |stamp| stamp.founding_list);
        if list != 0 && self.has_voters_in_log() {
            match &mut self.state {
                State::Prospective(state) => state.tally.doubt(from),
                State::Candidate(state) => state.tally.doubt(from),
                _ => unreachable!("a vote without a request"),
            }
        }
        if self.founders.rule != Founding::All || !self.is_newcomer() {
            return true;
        }
        let voter = self.process_behind(from).map(|process| process.replica);
        let agrees = list != 0 && list == self.founding_list();
        let Some(voter) = voter.filter(|voter| agrees && voter.id == from) else {
            return false;
        };
        self.founders.voted.insert(from, voter.directory_id);
        true
    }

    /// A newcomer that all voters have elected writes their directories into the log.
    pub(crate) fn maybe_write_founders(&mut self, now: Instant, out: &mut Outputs) {
        if !self.founds_with_all() {
            return;
        }
        let local = self.config.local;
        self.founders.voted.insert(local.id, local.directory_id);
        let mut voters = self.voters().voters().to_vec();
        voters.retain(|voter| self.founders.voted.contains_key(&voter.key.id));
        assert!(
            voters.len() == self.voters().len() || self.is_mutant(Mutant::MajorityFounds),
            "a founder without all votes"
        );
        let State::Leader(leader) = &mut self.state else {
            unreachable!("only a leader writes the voters");
        };
        for Voter { key, .. } in &mut voters {
            key.directory_id = self.founders.voted[&key.id];
            if *key != local {
                leader.voters.insert(key.id, Progress::new(*key));
            }
        }
        self.append_voters(now, self.located(voters), None, &[], out);
    }

    /// A leader before the first commit of its quorum, and the offset of the founders' record.
    fn open_founding(&self) -> Option<(&Leader, Offset)> {
        match &self.state {
            State::Leader(leader) if leader.high_watermark.is_none() && self.is_founder() => {
                let is_open = self.stays_newcomer(self.committed.unwrap_or_default())
                    && !leader.voters.values().any(knows_of_commit);
                let record = self.voters_record().filter(|_| is_open);
                record.map(|record| (leader, record.offset))
            }
            _ => None,
        }
    }

    /// Whether the first commit waits for the disk of a founder. The leader is one of them.
    pub(crate) fn awaits_founders(&self, now: Instant) -> bool {
        self.open_founding().is_some_and(|(_, record)| {
            self.log.flushed() <= record || self.founders_without_record(now).next().is_some()
        })
    }

    /// The voters that a leader waits for before the first commit of its quorum. Each of them could
    /// still take part in a second founding. One that was emptied since its vote observes.
    pub(crate) fn founders_without_record(&self, now: Instant) -> impl Iterator<Item = NodeId> {
        let first = self.open_founding();
        first.into_iter().flat_map(move |(leader, record)| {
            let observes = move |id| leader.observers.active(now).any(|one| one.key.id == id);
            let voters = leader.voters.values();
            let behind = voters.filter(move |voter| voter.end <= Some(record));
            behind
                .map(|voter| voter.key.id)
                .filter(move |id| !observes(*id))
        })
    }

    /// A leader says which directories it counts. With fixed voters nothing else names them.
    pub(crate) fn on_holders_named(&mut self, holders: &[Holder]) {
        let local = self.config.local;
        let is_own = |one: &Holder| (one.id, one.directory_id) == (local.id, local.directory_id);
        let has_fixed_voters = !self.is_from_logged_voters();
        self.founders.is_counted |= has_fixed_voters && holders.iter().any(is_own);
        self.end_newcomer_if_counted();
    }

    /// A first voter may be counted before it hears that its quorum has begun without it.
    fn end_newcomer_if_counted(&mut self) {
        if self.knows_of_quorum() && self.founders.is_counted {
            self.history.current.is_newcomer = false;
        }
    }

    /// Whether the log of the present message's sender names the voters.
    pub(crate) fn is_from_logged_voters(&self) -> bool {
        let stamp = self.history.incoming;
        stamp.is_some_and(|stamp| stamp.names_voters)
    }

    /// Whether this directory is still a newcomer once the records before `end` are committed.
    pub(crate) fn stays_newcomer(&self, end: Offset) -> bool {
        let has_founded = self.founders.rule == Founding::Majority
            && !self.knows_of_quorum()
            && !self.listens_first()
            && end > self.log.start();
        self.history.current.is_newcomer && !has_founded && self.voters.record_before(end).is_none()
    }
}
