//! The clients of a sequence, which judge the nodes only by their answers.
//!
//! Each write appends a new number to the replicated list, and each linearizable read returns the
//! whole list. A read is wrong if it lacks a write that its quorum had acknowledged before the read
//! began, or has a write that was sent to another quorum. An acknowledgement is wrong if the write
//! has gone to the leader of another quorum.

use crate::bootstrap::site::BootstrapSim;
use crate::bootstrap::site_application::WriteList;
use crate::checkers::Violation;
use quorate_raft::{Raft, Role};
use quorate_state::driver::CallFactory;
use quorate_state::{Applied, Error, Pending, Proposal};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

enum PendingCall {
    Write(u32, Pending<Applied<()>>),
    /// A read, with the number of acknowledged writes that it must return.
    Read(usize, Pending<Vec<u32>>),
}

/// The writes of one quorum.
#[derive(Clone, Default)]
struct Ledger {
    /// The writes that the quorum may have, including those that failed or were rolled back.
    sent: BTreeSet<u32>,
    /// The writes that the quorum must have, in the order of their acknowledgement.
    acknowledged: Vec<u32>,
}

pub(super) struct Clients {
    call_factory: CallFactory,
    /// The host to which each write was sent. Write 1 has index 0.
    write_hosts: Vec<usize>,
    /// The ledgers by quorum index.
    ledgers: [Ledger; 2],
    /// The unanswered calls, each with its host.
    pending_calls: Vec<(usize, PendingCall)>,
    /// The newest write that a read of each host has returned.
    newest_read_writes: BTreeMap<usize, u32>,
    /// The hosts that have answered a call wrongly.
    pub(super) wrong_hosts: BTreeSet<usize>,
}

fn poll<T>(pending: &mut Pending<T>) -> Poll<Result<T, Error>> {
    Pin::new(pending).poll(&mut Context::from_waker(Waker::noop()))
}

/// Returns whether a write to `host` has been applied by a leader outside its quorum.
fn is_in_other_quorum(site: &BootstrapSim<'_>, host: usize, write: u32) -> bool {
    site.hosts.iter().enumerate().any(|(index, other)| {
        other.quorum_index != site.hosts[host].quorum_index
            && site.raft(index).map(Raft::role) == Some(Role::Leader)
            && (other.application.iter()).any(|one| one.applied_writes().contains(&write))
    })
}

impl Clients {
    pub(super) fn new() -> Self {
        Self {
            call_factory: CallFactory::new(usize::MAX / 2, usize::MAX),
            write_hosts: Vec::new(),
            ledgers: Default::default(),
            pending_calls: Vec::new(),
            newest_read_writes: BTreeMap::new(),
            wrong_hosts: BTreeSet::new(),
        }
    }

    /// Returns the number of the latest write. The numbers begin at 1.
    pub(super) fn write_count(&self) -> u32 {
        self.write_hosts.len() as u32
    }

    /// Returns whether a read of `host` has returned a write that was sent after write `number`.
    pub(super) fn has_read_beyond(&self, host: usize, number: u32) -> bool {
        self.newest_read_writes.get(&host) > Some(&number)
    }

    /// Returns whether `state` lacks a write that the quorum has acknowledged up to write `number`.
    pub(super) fn lacks_write(&self, quorum: usize, state: &[u32], number: u32) -> bool {
        let mut writes = self.ledgers[quorum].acknowledged.iter();
        writes.any(|write| *write <= number && !state.contains(write))
    }

    /// Gives up the writes after write `number`, which the operator discards on purpose.
    pub(super) fn roll_back_to(&mut self, number: u32) {
        self.ledgers[0]
            .acknowledged
            .retain(|write| *write <= number);
    }

    /// Begins the ledger of a separate quorum, whose directories have at least the writes `copied`.
    pub(super) fn fork(&mut self, copied: &[u32]) {
        self.ledgers[1] = self.ledgers[0].clone();
        (self.ledgers[1].acknowledged).retain(|write| copied.contains(write));
    }

    /// Sends a write of `records` records to `host`, if it runs.
    pub(super) fn write(
        &mut self,
        site: &mut BootstrapSim<'_>,
        host: usize,
        records: usize,
    ) -> Result<(), Violation> {
        if site.raft(host).is_none() {
            return Ok(());
        }
        self.write_hosts.push(host);
        let number = self.write_count();
        let own = &site.hosts[host];
        self.ledgers[own.quorum_index].sent.insert(number);
        let bytes = number.to_be_bytes();
        let time_ms = own.node.clocks(site.now).wall_ms;
        let mut proposal = Proposal::from(&bytes[..]);
        proposal
            .records
            .resize(records, proposal.records[0].clone());
        let made = self
            .call_factory
            .propose::<WriteList>(&proposal, 1, time_ms);
        let (call, pending) = made.expect("there is no limit");
        self.pending_calls
            .push((host, PendingCall::Write(number, pending)));
        site.call(host, call)
    }

    /// Sends a linearizable read to `host`, if it runs.
    pub(super) fn read(
        &mut self,
        site: &mut BootstrapSim<'_>,
        host: usize,
    ) -> Result<(), Violation> {
        if site.raft(host).is_none() {
            return Ok(());
        }
        let required = self.ledgers[site.hosts[host].quorum_index]
            .acknowledged
            .len();
        let made = (self.call_factory).read(false, |state: &WriteList| state.0.clone());
        let (call, pending) = made.expect("there is no limit");
        self.pending_calls
            .push((host, PendingCall::Read(required, pending)));
        site.call(host, call)
    }

    /// Forgets the unanswered calls of a host that has stopped.
    pub(super) fn abandon_calls(&mut self, host: usize) {
        self.pending_calls.retain(|(own, _)| *own != host);
    }

    /// Judges the calls that have been answered. A call that fails claims nothing.
    pub(super) fn collect_answers(&mut self, site: &BootstrapSim<'_>) {
        self.pending_calls.retain_mut(|(host, call)| {
            let ledger = &mut self.ledgers[site.hosts[*host].quorum_index];
            match call {
                PendingCall::Write(number, pending) => poll(pending).map(|result| {
                    if result.is_ok() && is_in_other_quorum(site, *host, *number) {
                        self.wrong_hosts.insert(*host);
                    } else {
                        ledger.acknowledged.extend(result.map(|_| *number));
                    }
                }),
                PendingCall::Read(required, pending) => poll(pending).map(|result| {
                    let Ok(state) = result else { return };
                    let mut required = ledger.acknowledged.iter().take(*required);
                    // A misled node, which is blamed for it, may have brought a foreign write.
                    let is_misled = |host: &usize| site.mixed_hosts.contains(host);
                    let belongs = |write: &u32| {
                        ledger.sent.contains(write)
                            || is_misled(&self.write_hosts[*write as usize - 1]) && !is_misled(host)
                    };
                    if !required.all(|write| state.contains(write)) || !state.iter().all(belongs) {
                        self.wrong_hosts.insert(*host);
                    }
                    let own = state.iter().filter(|write| ledger.sent.contains(write));
                    (self.newest_read_writes).insert(*host, own.max().copied().unwrap_or(0));
                }),
            }
            .is_pending()
        });
    }
}
