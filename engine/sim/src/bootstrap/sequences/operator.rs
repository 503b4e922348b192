//! Carries out each action on the machines, in the way that the manual describes it.

use super::action::{Action, OBSERVER};
use super::deployment::{ACTION_ROUNDS_MAX, Deployment, ORIGINAL, SEPARATE, STRANGER};
use crate::checkers::Violation;
use crate::world::queue::{MS, S};
use quorate_raft::{NodeId, Raft, VotersRecord};

impl Deployment<'_> {
    /// Carries out `action`, and waits until the quorums have recovered from it, if they do. An
    /// action does nothing if its object is missing because an earlier one has failed.
    pub(super) fn act(&mut self, action: Action) -> Result<(), Violation> {
        let original = &self.quorums[ORIGINAL];
        let all = Vec::from_iter(original.hosts.values().copied());
        let voters = Vec::from_iter(original.voters.iter().map(|id| self.host(*id)));
        let first_of_copy = self.quorums[SEPARATE].hosts.get(&1).copied();
        self.note_mistake(action);
        match action {
            Action::Restart(id) => self.restart(&[self.host(id)], |_, _| {})?,
            Action::RestartAll => self.restart(&all, |_, _| {})?,
            Action::Partition(id) => {
                let host = self.host(id);
                self.site.hosts[host].is_isolated = true;
            }
            Action::Wipe(id) => self.restart(&[self.host(id)], Self::empty_directory)?,
            Action::RollBack(id) => self.roll_back(id)?,
            Action::RollBackAll => self.roll_back_all()?,
            Action::Move(id) => self.move_hosts(&[self.host(id)], &voters)?,
            Action::MoveAll => self.move_hosts(&voters, &voters)?,
            Action::RenameAll => self.rename(&voters)?,
            Action::Copy(id) => self.copy(id)?,
            Action::CopyAll => self.copy_as_separate_quorum(&voters)?,
            Action::Grow if voters.len() == 1 => self.reassign(ORIGINAL, &[1, 2, 3])?,
            Action::Grow => self.reassign(ORIGINAL, &[1, 2, 3, OBSERVER])?,
            Action::GrowCopy if first_of_copy.is_some() => self.reassign(SEPARATE, &[1, 2, 3])?,
            Action::GrowCopy => {}
            Action::Shrink => self.reassign(ORIGINAL, &[1])?,
            Action::MisdirectToStranger => {
                self.quorums[STRANGER].voters = vec![1];
                let stranger = self.add_node(STRANGER, 1);
                self.start_all(&[stranger])?;
                self.site.run_for(3 * S)?;
                self.misdirect(self.host(1), stranger);
            }
            Action::MisdirectToCopy | Action::MisdirectToOriginal => match first_of_copy {
                Some(copy) if action == Action::MisdirectToCopy => {
                    self.misdirect(self.host(1), copy);
                }
                Some(copy) => self.misdirect(copy, self.host(1)),
                None => {}
            },
        }
        self.note_consequences();
        self.settle(ACTION_ROUNDS_MAX).map(drop)
    }

    /// Ends all partitions, and corrects all names.
    pub(super) fn repair_network(&mut self) {
        self.site.stale_names = self.aliases.clone();
        for host in &mut self.site.hosts {
            host.is_isolated = false;
        }
    }

    /// Stops `hosts`, applies `change` to each, and starts them again.
    pub(super) fn restart(
        &mut self,
        hosts: &[usize],
        change: impl Fn(&mut Self, usize),
    ) -> Result<(), Violation> {
        for &host in hosts {
            self.stop(host);
            change(self, host);
        }
        self.start_all(hosts)
    }

    fn roll_back(&mut self, id: NodeId) -> Result<(), Violation> {
        let host = self.host(id);
        self.stop(host);
        // For a sole voter, this is a rollback of all voters.
        if self.quorums[ORIGINAL].voters == [id] {
            self.clients.roll_back_to(self.backups[&id].write_count);
        }
        self.restore_backup(host);
        self.outdated.insert(host);
        self.start_all(&[host])
    }

    /// Returns all nodes to their backups, and deletes the machines that have been added since. The
    /// voter with the newest backup is part of the first majority.
    fn roll_back_all(&mut self) -> Result<(), Violation> {
        let members = self.quorums[ORIGINAL].hosts.values().copied();
        for host in Vec::from_iter(members.chain(self.copies.drain(..))) {
            self.stop(host);
        }
        self.clients.roll_back_to(self.backups[&1].write_count);
        let quorum = &mut self.quorums[ORIGINAL];
        quorum.hosts.retain(|id, _| self.backups.contains_key(id));
        quorum.voters = Vec::from_iter(self.backups.keys().copied().filter(|id| *id != OBSERVER));
        let mut hosts = Vec::from_iter(quorum.hosts.values().copied());
        let late = quorum.hosts.get(&2).copied();
        hosts.iter().for_each(|host| self.restore_backup(*host));
        hosts.retain(|host| Some(*host) != late);
        self.start_all(&hosts)?;
        if let Some(late) = late {
            self.settle(1)?;
            self.start_all(&[late])?;
        }
        Ok(())
    }

    /// Moves directories to machines with new names. The observers get the new addresses by a
    /// restart if none of the `voters` stays.
    fn move_hosts(&mut self, hosts: &[usize], voters: &[usize]) -> Result<(), Violation> {
        self.restart(hosts, |this, host| {
            this.aliases.retain(|_, named| *named != host);
            this.site.stale_names.retain(|_, named| *named != host);
            this.assign_new_address(host);
        })?;
        if hosts == voters {
            let members = self.quorums[ORIGINAL].hosts.values().copied();
            let observers = Vec::from_iter(members.filter(|host| !voters.contains(host)));
            self.restart(&observers, |_, _| {})?;
        }
        Ok(())
    }

    /// Gives the voters new names in a rolling restart. Their old names keep leading to them.
    fn rename(&mut self, voters: &[usize]) -> Result<(), Violation> {
        for &host in voters {
            let port = self.site.hosts[host].node.address.port;
            self.aliases.insert(port, host);
            self.site.stale_names.entry(port).or_insert(host);
            self.assign_new_address(host);
        }
        for &host in voters {
            self.restart(&[host], |_, _| {})?;
            self.await_following(3)?;
        }
        Ok(())
    }

    /// Starts a snapshot of a node's directory on a new machine.
    fn copy(&mut self, id: NodeId) -> Result<(), Violation> {
        let source = self.host(id);
        let is_alone = |raft: &Raft| raft.is_voter() && raft.voters().voters().len() == 1;
        if self.site.raft(source).is_some_and(is_alone) {
            return self.copy_as_separate_quorum(&[source]);
        }
        let copy = self.add_host(ORIGINAL, id);
        self.put_directory(copy, self.copy_directory(source));
        self.copies.push(copy);
        self.start_all(&[copy])
    }

    /// Starts snapshots of all voters on new machines that list only each other. Several copies
    /// begin in a network of their own, because each would otherwise find its original.
    fn copy_as_separate_quorum(&mut self, sources: &[usize]) -> Result<(), Violation> {
        if !self.quorums[SEPARATE].hosts.is_empty() {
            return Ok(());
        }
        self.clients.collect_answers(&self.site);
        let applications = sources
            .iter()
            .flat_map(|host| &self.site.hosts[*host].application);
        let states = applications.map(|application| application.applied_writes());
        (self.clients).fork(states.min_by_key(|state| state.len()).unwrap_or_default());
        let mut copies = Vec::new();
        for &source in sources {
            let id = self.site.hosts[source].node.id;
            let copy = self.add_node(SEPARATE, id);
            self.put_directory(copy, self.copy_directory(source));
            if self.outdated.contains(&source) {
                self.outdated.insert(copy);
            }
            self.quorums[SEPARATE].voters.push(id);
            self.site.hosts[copy].network = u8::from(sources.len() > 1);
            copies.push(copy);
        }
        self.start_all(&copies)?;
        if sources.len() > 1 {
            self.settle(ACTION_ROUNDS_MAX)?;
            for copy in copies {
                self.site.hosts[copy].network = 0;
            }
        }
        Ok(())
    }

    /// Adds the nodes of `ids` that the quorum lacks, and makes `ids` its voters. The start
    /// commands stay as they are if that does not succeed in time.
    fn reassign(&mut self, quorum: usize, ids: &[NodeId]) -> Result<(), Violation> {
        for id in ids {
            if !self.quorums[quorum].hosts.contains_key(id) {
                let host = self.add_node(quorum, *id);
                self.start_all(&[host])?;
            }
        }
        let key = |id| {
            let host = self.quorums[quorum].hosts[id];
            self.site.hosts[host].node.node_config.replica
        };
        let target = Vec::from_iter(ids.iter().map(key));
        let is_reached = |record: &VotersRecord| {
            let voters = record.voters.voters().iter().map(|voter| voter.key);
            record.reassignment.is_none() && voters.eq(target.iter().copied())
        };
        let mut is_accepted = false;
        for _ in 0..ACTION_ROUNDS_MAX {
            // The first request only makes the leader check which nodes respond.
            for _ in 0..2 {
                if let Some(leader) = self.leader(quorum).filter(|_| !is_accepted) {
                    self.site.call_replica(leader, |replica, now| {
                        is_accepted = replica.reassign_voters(now, &target).is_ok();
                    })?;
                }
                self.site.run_for(20 * MS)?;
            }
            self.run_round()?;
            let leader = self.leader(quorum).and_then(|host| self.site.raft(host));
            if leader.and_then(Raft::voters_record).is_some_and(is_reached) {
                self.quorums[quorum].voters = ids.to_vec();
                break;
            }
        }
        Ok(())
    }

    /// Lets the name of the host `named` lead to the host `reached`, also on open connections.
    fn misdirect(&mut self, named: usize, reached: usize) {
        let port = self.site.hosts[named].node.address.port;
        self.site.stale_names.insert(port, reached);
    }
}
