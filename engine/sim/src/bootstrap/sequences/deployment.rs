//! The machines of a sequence as the operator sees them: their start commands, directories and
//! names, and the waits between two actions.
//!
//! The operator keeps all start commands up to date, as the manual asks, but a node reads its
//! command only when it starts. Clients call every machine that runs, including the copies.

use super::action::OBSERVER;
use super::clients::Clients;
use super::mistakes::Mistakes;
use crate::bootstrap::site::BootstrapSim;
use crate::checkers::Violation;
use crate::trace::EventSource;
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{NodeConfig, empty_disk};
use quorate_raft::{Endpoint, NodeId, Raft, ReplicaKey, Role};
use quorate_storage::sim_disk::SimDisk;
use std::collections::{BTreeMap, BTreeSet};

/// The index of the quorum that a sequence begins with.
pub(super) const ORIGINAL: usize = 0;
/// The index of the quorum that the copy of a sole voter, or the copies of all voters, form.
pub(super) const SEPARATE: usize = 1;
/// The index of an unrelated quorum, which has no clients.
pub(super) const STRANGER: usize = 2;

/// The time for which the clients wait for an answer before they go on.
const CALL_TIME: Nanos = 30 * MS;
/// The pause between two rounds of calls.
const ROUND_PAUSE: Nanos = 1_200 * MS;
/// The rounds after which the operator gives up waiting for an action, and takes the next one.
pub(super) const ACTION_ROUNDS_MAX: usize = 8;

/// The records that follow a backup at once. After a rollback, the quorum stays below these
/// offsets, so a node that still has them is ahead of every read index.
const RECORDS_AFTER_BACKUP: usize = 200;

/// The contents of a data directory.
pub(super) struct Directory {
    replica: ReplicaKey,
    disk: SimDisk,
    recorded_address: Option<Endpoint>,
    is_clone: bool,
}

/// A snapshot of a node's volume, from before the first action.
pub(super) struct Backup {
    pub(super) directory: Directory,
    /// The number of the last write before the snapshot.
    pub(super) write_count: u32,
}

/// A quorum as the start commands describe it.
#[derive(Default)]
pub(super) struct Quorum {
    pub(super) voters: Vec<NodeId>,
    /// The host of each node.
    pub(super) hosts: BTreeMap<NodeId, usize>,
}

pub(super) struct Deployment<'a> {
    pub(super) site: BootstrapSim<'a>,
    pub(super) clients: Clients,
    /// The quorums by their index.
    pub(super) quorums: [Quorum; 3],
    /// The hosts that run a copy of a single node of the original quorum.
    pub(super) copies: Vec<usize>,
    pub(super) backups: BTreeMap<NodeId, Backup>,
    /// The hosts to which their former names still lead, by the port of the name's address.
    pub(super) aliases: BTreeMap<u16, usize>,
    /// The hosts whose directory is outdated, because it was rolled back alone.
    pub(super) outdated: BTreeSet<usize>,
    /// The hosts that have not followed a leader since their directory was replaced.
    pub(super) refilling: BTreeSet<usize>,
    pub(super) mistakes: Mistakes,
    address_count: u16,
    directory_count: u8,
}

impl<'a> Deployment<'a> {
    /// Starts a quorum with an observer, and takes the backups. Node 1 leads in the end.
    ///
    /// With three voters, the backups of nodes 3 and 4 are newer than those of nodes 1 and 2 by an
    /// election and some writes.
    pub(super) fn start(site: BootstrapSim<'a>, voters: NodeId) -> Result<Self, Violation> {
        let mut this = Self {
            site,
            clients: Clients::new(),
            quorums: Default::default(),
            copies: Vec::new(),
            backups: BTreeMap::new(),
            aliases: BTreeMap::new(),
            outdated: BTreeSet::new(),
            refilling: BTreeSet::new(),
            mistakes: Mistakes::default(),
            address_count: 0,
            directory_count: 0,
        };
        this.quorums[ORIGINAL].voters = (1..=voters).collect();
        let ids = (1..=voters).chain([OBSERVER]);
        let hosts = Vec::from_iter(ids.map(|id| this.add_node(ORIGINAL, id)));
        this.start_all(&hosts)?;
        this.site.run_for(2 * S)?;
        this.settle(ACTION_ROUNDS_MAX)?;
        if voters == 1 {
            this.take_backups([OBSERVER, 1])?;
        } else {
            this.transfer_leadership(1)?;
            this.take_backups([1, 2])?;
            this.transfer_leadership(3)?;
            this.take_backups([OBSERVER, 3])?;
            this.transfer_leadership(1)?;
        }
        this.mistakes.original_history_id = this.history_id(hosts[0]);
        let leads = this.leader(ORIGINAL) == Some(hosts[0]);
        assert!(leads && this.await_following(1)?, "the quorum is not ready");
        Ok(this)
    }

    fn take_backups(&mut self, ids: [NodeId; 2]) -> Result<(), Violation> {
        self.call_all()?;
        // The nodes store their committed offset meanwhile.
        self.site.run_for(ROUND_PAUSE)?;
        for id in ids {
            let backup = Backup {
                directory: self.copy_directory(self.host(id)),
                write_count: self.clients.write_count(),
            };
            self.backups.insert(id, backup);
        }
        let leader = self.leader(ORIGINAL).expect("the quorum has settled");
        (self.clients).write(&mut self.site, leader, RECORDS_AFTER_BACKUP)?;
        self.site.run_for(CALL_TIME)
    }

    fn transfer_leadership(&mut self, id: NodeId) -> Result<(), Violation> {
        let leader = self.leader(ORIGINAL).expect("the quorum has settled");
        if leader == self.host(id) {
            return Ok(());
        }
        self.site.transfer_leadership(leader, self.host(id))
    }

    /// Returns the host of a node of the original quorum.
    pub(super) fn host(&self, id: NodeId) -> usize {
        self.quorums[ORIGINAL].hosts[&id]
    }

    /// Returns the hosts that clients call.
    pub(super) fn serving_hosts(&self) -> Vec<usize> {
        let members = self.quorums[..STRANGER]
            .iter()
            .flat_map(|one| one.hosts.values());
        members.chain(&self.copies).copied().collect()
    }

    /// Returns the reachable leader of the highest epoch in a quorum.
    pub(super) fn leader(&self, quorum: usize) -> Option<usize> {
        let hosts = self.serving_hosts().into_iter().filter(|host| {
            let own = &self.site.hosts[*host];
            own.quorum_index == quorum && !own.is_isolated && self.leads(*host)
        });
        hosts.max_by_key(|host| self.site.raft(*host).map(Raft::epoch))
    }

    /// Returns the history id of a host's log, or 0 if the host is stopped or knows none.
    pub(super) fn history_id(&self, host: usize) -> u64 {
        self.site.raft(host).map_or(0, |raft| raft.history_id().id)
    }

    fn leads(&self, host: usize) -> bool {
        self.site.raft(host).map(Raft::role) == Some(Role::Leader)
    }

    /// Returns the name of a host in an outcome.
    pub(super) fn name(&self, host: usize) -> String {
        let own = &self.site.hosts[host];
        let id = own.node.id;
        match own.quorum_index {
            ORIGINAL if self.copies.contains(&host) => format!("the copy of node {id}"),
            ORIGINAL => format!("node {id}"),
            SEPARATE => format!("node {id} of the copy"),
            _ => "the unrelated node".to_owned(),
        }
    }

    /// Adds a stopped node with an empty directory to a quorum, and returns its host.
    pub(super) fn add_node(&mut self, quorum: usize, id: NodeId) -> usize {
        let host = self.add_host(quorum, id);
        self.quorums[quorum].hosts.insert(id, host);
        host
    }

    /// Adds a stopped host with an empty directory and a new address, which no command lists.
    pub(super) fn add_host(&mut self, quorum: usize, id: NodeId) -> usize {
        let config = NodeConfig::new(&self.site.scenario, id, 0);
        let host = self.site.add_host(quorum, config, empty_disk());
        self.empty_directory(host);
        self.assign_new_address(host);
        let text = format_args!("host {} is a new machine for node {id}", host + 1);
        (self.site.trace).print_line(self.site.now, EventSource::World, text);
        host
    }

    /// Gives a host a new name, which it advertises from its next start on.
    pub(super) fn assign_new_address(&mut self, host: usize) {
        self.address_count += 1;
        self.site.hosts[host].node.address = Endpoint {
            host: format!("machine-{}", self.address_count).into(),
            port: self.address_count,
        };
    }

    pub(super) fn copy_directory(&self, host: usize) -> Directory {
        let own = &self.site.hosts[host];
        Directory {
            replica: own.node.node_config.replica,
            disk: own.node.disk.duplicate(),
            recorded_address: own.recorded_address.clone(),
            is_clone: own.is_clone,
        }
    }

    /// Replaces the directory of a stopped host with its backup.
    pub(super) fn restore_backup(&mut self, host: usize) {
        let backup = &self.backups[&self.site.hosts[host].node.id].directory;
        let directory = Directory {
            disk: backup.disk.duplicate(),
            recorded_address: backup.recorded_address.clone(),
            ..*backup
        };
        self.put_directory(host, directory);
    }

    /// Replaces the directory of a stopped host with an empty one.
    pub(super) fn empty_directory(&mut self, host: usize) {
        self.directory_count += 1;
        let id = self.site.hosts[host].node.id;
        let directory = Directory {
            replica: NodeConfig::new(&self.site.scenario, id, self.directory_count).replica,
            disk: empty_disk(),
            recorded_address: None,
            is_clone: false,
        };
        self.put_directory(host, directory);
    }

    pub(super) fn put_directory(&mut self, host: usize, directory: Directory) {
        self.outdated.remove(&host);
        self.refilling.insert(host);
        let own = &mut self.site.hosts[host];
        own.node.node_config.replica = directory.replica;
        own.node.disk = directory.disk;
        (own.recorded_address, own.is_clone) = (directory.recorded_address, directory.is_clone);
    }

    pub(super) fn stop(&mut self, host: usize) {
        self.clients.collect_answers(&self.site);
        self.clients.abandon_calls(host);
        self.site.kill(host);
    }

    /// Starts stopped hosts with their current commands: `--voters` for a voter, and `--join` for
    /// an observer. Clients call each of them at once.
    pub(super) fn start_all(&mut self, hosts: &[usize]) -> Result<(), Violation> {
        // The last messages of the previous processes arrive meanwhile.
        self.site.run_for(CALL_TIME)?;
        for &host in hosts {
            let own = &self.site.hosts[host];
            let quorum = &self.quorums[own.quorum_index];
            let address = |id: &NodeId| match quorum.hosts.get(id) {
                Some(other) if *id != own.node.id => self.site.hosts[*other].node.address.clone(),
                _ => own.node.address.clone(),
            };
            let mut config = own.node.node_config.clone();
            config.endpoint = own.node.address.clone();
            config.addresses = (1..=OBSERVER).map(|id| address(&id)).collect();
            (config.voters, config.bootstrap_servers) = if quorum.voters.contains(&own.node.id) {
                (quorum.voters.clone(), Vec::new())
            } else {
                (Vec::new(), quorum.voters.iter().map(address).collect())
            };
            let has_clients = own.quorum_index != STRANGER;
            self.site.hosts[host].node.node_config = config;
            self.site.start_host(host)?;
            if has_clients {
                self.clients.read(&mut self.site, host)?;
                self.clients.write(&mut self.site, host, 1)?;
            }
        }
        Ok(())
    }

    /// Writes to each node that takes itself for a leader, and then reads from all nodes.
    fn call_all(&mut self) -> Result<(), Violation> {
        let hosts = self.serving_hosts();
        let before = self.clients.write_count();
        for &host in &hosts {
            if self.leads(host) {
                self.clients.write(&mut self.site, host, 1)?;
            }
        }
        self.site.run_for(CALL_TIME)?;
        self.clients.collect_answers(&self.site);
        for &host in &hosts {
            self.clients.read(&mut self.site, host)?;
        }
        self.site.run_for(CALL_TIME)?;
        self.clients.collect_answers(&self.site);
        (self.refilling).retain(|host| !self.clients.has_read_beyond(*host, before));
        Ok(())
    }

    /// Runs one round of calls, and the pause after it.
    pub(super) fn run_round(&mut self) -> Result<(), Violation> {
        self.call_all()?;
        self.site.run_for(ROUND_PAUSE)
    }

    /// Runs for more than a fetch timeout, and then works like [`Self::await_following`].
    pub(super) fn settle(&mut self, rounds_max: usize) -> Result<bool, Violation> {
        self.run_round()?;
        self.run_round()?;
        self.await_following(rounds_max)
    }

    /// Runs until each reachable node has read a new write, and each listed voter votes. Returns
    /// `false` if `rounds_max` rounds are not enough.
    pub(super) fn await_following(&mut self, rounds_max: usize) -> Result<bool, Violation> {
        let before = self.clients.write_count();
        for _ in 0..rounds_max {
            self.call_all()?;
            let is_done = |host: usize| {
                let own = &self.site.hosts[host];
                let is_listed = self.quorums[own.quorum_index].voters.contains(&own.node.id);
                let raft = self.site.raft(host).filter(|_| !own.is_isolated);
                raft.is_none_or(|raft| {
                    self.clients.has_read_beyond(host, before) && (raft.is_voter() || !is_listed)
                })
            };
            if self.serving_hosts().into_iter().all(is_done) {
                return Ok(true);
            }
            self.site.run_for(ROUND_PAUSE)?;
        }
        Ok(false)
    }
}
