//! Drives the members' life cycle with random calls and faults, on a model of the engine.
//!
//! The roster and all decisions are the real ones. The model supplies what the engine guarantees: a
//! vote belongs to one data directory, and nothing commits without a majority of those directories.

use crate::common::random::Random;
use quorate_etcd::api::messages::MemberInfo;
use quorate_etcd::state::ids::{choose_new_member_id, member_id, node_id};
use quorate_etcd::state::life_cycle::{
    MemberObservation, MemberPhase, Membership, ReconcileAction,
};
use quorate_etcd::state::roster::{RosterChange, Seat, wish};
use std::collections::BTreeMap;

const HOSTS: usize = 6;

#[derive(Clone, Copy, Debug, Default)]
struct Host {
    /// The member ID in the host's data directory, or `None` while that directory is empty.
    id: Option<u64>,
    /// The number of wipes, which stands for the directory ID.
    directory: u32,
    is_running: bool,
    is_cut_off: bool,
    /// Whether the operator has removed this host's member, and not added it again.
    is_removed: bool,
}

#[derive(Debug, Default)]
struct Model {
    hosts: [Host; HOSTS],
    view: Membership,
    /// The host and the directory that hold each vote.
    votes: BTreeMap<u64, (usize, u32)>,
    replaced_directories: usize,
}

fn name(host: usize) -> String {
    format!("m{host}")
}

fn address(host: usize) -> String {
    format!("host{host}:2380")
}

fn urls(host: usize) -> Vec<String> {
    vec![format!("http://{}", address(host))]
}

impl Model {
    fn new() -> Self {
        let mut model = Self::default();
        for host in 0..3 {
            let id = member_id(node_id(&name(host)));
            (model.hosts[host].id, model.hosts[host].is_running) = (Some(id), true);
            model.votes.insert(id, (host, 0));
            model.view.voters.push(id);
            model.register(host);
        }
        model
    }

    fn fetches(&self, host: usize) -> bool {
        self.hosts[host].is_running && !self.hosts[host].is_cut_off
    }

    fn holds_vote(&self, host: usize) -> bool {
        self.votes
            .values()
            .any(|vote| *vote == (host, self.hosts[host].directory))
    }

    /// Returns how many more voters can fail. A negative number means that there is no majority.
    fn tolerance(&self) -> isize {
        let counted = (0..HOSTS).filter(|host| self.fetches(*host) && self.holds_vote(*host));
        failure_tolerance(counted.count(), self.votes.len())
    }

    /// Returns the tolerance that an installer concludes from the list and the health checks.
    fn shown_tolerance(&self) -> isize {
        let voters = Vec::from_iter(self.view.list().into_iter().filter(|one| !one.is_learner));
        let is_healthy = |host: &usize| {
            let own = voters
                .iter()
                .find(|one| Some(one.id) == self.hosts[*host].id);
            self.fetches(*host)
                && own
                    .is_some_and(|own| !self.view.is_pending_voter(own.id, self.holds_vote(*host)))
        };
        failure_tolerance((0..HOSTS).filter(is_healthy).count(), voters.len())
    }

    fn listed_id(&self, host: usize) -> Option<u64> {
        let own = self
            .view
            .list()
            .into_iter()
            .find(|one| one.peer_urls == urls(host));
        own.map(|own| own.id)
    }

    /// Commits a change. A repeated or conflicting one may be refused.
    fn commit(&mut self, change: &RosterChange) {
        let _ = self
            .view
            .roster
            .apply(change, &mut self.view.announced_members);
    }

    /// Lets a host find its ID if it has none, and announce itself.
    fn register(&mut self, host: usize) {
        let derived = [name(host), address(host)].map(|text| member_id(node_id(&text)));
        let is_banned = derived
            .iter()
            .any(|id| self.view.roster.removed.contains(id));
        let id = self.hosts[host].id.or(self.listed_id(host));
        let Some(id) = id.or((!is_banned).then_some(derived[0])) else {
            return;
        };
        self.hosts[host].id = Some(id);
        let own = MemberInfo {
            id,
            name: name(host),
            peer_urls: urls(host),
            is_learner: !self.holds_vote(host),
            ..MemberInfo::default()
        };
        self.view
            .roster
            .record_announcement(&own, false, &mut self.view.announced_members);
    }

    /// Adds, promotes or removes the member of a host, depending on `role`.
    fn call(&mut self, host: usize, role: i32, random: u64) {
        match self.listed_id(host) {
            Some(id)
                if role == wish::STAY_LEARNER
                    && self.view.member_phase(id) != MemberPhase::Guest => {}
            Some(id) => self.commit(&RosterChange::request_role(id, role)),
            None if role == wish::LEAVE_CLUSTER => {}
            None => {
                self.wipe(host);
                self.hosts[host].is_removed = false;
                let seat = Seat {
                    id: choose_new_member_id(random, 3),
                    peer_urls: urls(host),
                    wish: role,
                };
                self.commit(&RosterChange {
                    add: Some(seat),
                    learners_max: 2,
                    ..RosterChange::default()
                });
            }
        }
    }

    fn wipe(&mut self, host: usize) {
        self.hosts[host].id = None;
        self.hosts[host].directory += 1;
    }

    /// Takes the leader's next step for a host. With `hears_old`, a lost directory still fetches.
    fn lead(&mut self, host: usize, hears_old: bool, is_removal_overdue: bool) {
        let Some(id) = self
            .listed_id(host)
            .filter(|id| self.view.members_needing_action().contains(id))
        else {
            return;
        };
        let fetches = self.fetches(host) && self.hosts[host].id == Some(id);
        let is_heard = hears_old || fetches && self.holds_vote(host);
        let contact = MemberObservation {
            has_voter_stopped_fetching: self.votes.contains_key(&id) && !is_heard,
            is_fetching_as_observer: fetches && !self.holds_vote(host),
            is_removal_overdue,
        };
        let phase = self.view.member_phase(id);
        let before = self.votes.clone();
        match self.view.next_reconcile_action(id, contact) {
            Some(ReconcileAction::Propose(change)) => self.commit(&change),
            Some(ReconcileAction::AddVoter) => {
                assert!(phase == MemberPhase::Joining && fetches);
                assert_eq!(
                    self.votes.insert(id, (host, self.hosts[host].directory)),
                    None
                );
            }
            Some(ReconcileAction::RemoveVoter) => {
                assert!(
                    phase == MemberPhase::Leaving || !is_heard,
                    "a live voter lost its vote"
                );
                self.replaced_directories += usize::from(phase != MemberPhase::Leaving);
                self.votes.remove(&id).unwrap();
            }
            Some(ReconcileAction::Invite) | None => {}
        }
        // The engine refuses a change that would leave no majority.
        if self.tolerance() < 0 {
            self.votes = before;
        }
        self.view.voters = self.votes.keys().copied().collect();
        self.hosts[host].is_removed = self.view.member_phase(id) == MemberPhase::Removed;
    }

    fn step(&mut self, random: &mut Random) {
        let host = random.below(HOSTS as i64) as usize;
        match random.below(24) {
            0 => self.hosts[host].is_running = false,
            1 => self.hosts[host].is_cut_off = true,
            2..=7 => (self.hosts[host].is_running, self.hosts[host].is_cut_off) = (true, false),
            // The operator trusts the list and the health checks.
            8 if self.shown_tolerance() > 0 => self.wipe(host),
            _ if self.tolerance() < 0 => {}
            9 | 10 => {
                let role = [
                    wish::STAY_LEARNER,
                    wish::BECOME_VOTER,
                    wish::BECOME_VOTER,
                    wish::LEAVE_CLUSTER,
                ][random.below(4) as usize];
                for _ in 0..=random.below(2) {
                    self.call(host, role, random.seed);
                }
            }
            11..=15 if self.fetches(host) => self.register(host),
            _ => self.lead(host, random.below(4) == 0, random.below(8) == 0),
        }
    }

    fn check(&self) {
        assert!(self.shown_tolerance() <= self.tolerance(), "{self:?}");
        for host in (0..HOSTS).filter(|host| self.hosts[*host].is_removed) {
            assert_eq!(self.listed_id(host), None, "a removed member has returned");
        }
    }

    /// Ends all faults, and asserts that exactly the listed voters then vote and are healthy.
    fn heal(&mut self) {
        for host in &mut self.hosts {
            (host.is_running, host.is_cut_off) = (true, false);
        }
        for host in (0..HOSTS).cycle().take(10 * HOSTS) {
            assert!(self.tolerance() >= 0, "{self:?}");
            self.register(host);
            self.lead(host, false, false);
            self.check();
        }
        let voters = self.view.list().into_iter().filter(|one| !one.is_learner);
        assert_eq!(Vec::from_iter(voters.map(|one| one.id)), self.view.voters);
        assert_eq!(
            self.shown_tolerance(),
            failure_tolerance(self.votes.len(), self.votes.len()),
            "{self:?}"
        );
    }
}

fn failure_tolerance(healthy: usize, voters: usize) -> isize {
    healthy.cast_signed() - (voters / 2 + 1).cast_signed()
}

#[test]
fn reported_fault_tolerance_never_exceeds_and_converges_to_the_actual_tolerance() {
    let mut replaced_directories = 0;
    for seed in 0..100 {
        println!("seed {seed}");
        let mut model = Model::new();
        let mut random = Random { seed, revision: 0 };
        for _ in 0..4 {
            for _ in 0..200 {
                model.step(&mut random);
                model.check();
            }
            model.heal();
        }
        replaced_directories += model.replaced_directories;
    }
    assert!(replaced_directories > 100, "{replaced_directories}");
}
