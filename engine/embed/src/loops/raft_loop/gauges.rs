//! Publishes the raft loop's metrics. Gauges are not refreshed on every iteration.

use super::{Log, RaftLoop};
use quorate_raft::Instant;
use quorate_replica::Now;
use quorate_replica::member::{Member, Stage};
use quorate_wire::describe_quorum::DescribeQuorumResponse;

impl RaftLoop {
    /// Records the iteration's timing. When due, also refreshes the gauges and answers status
    /// queries.
    pub(super) fn publish(&mut self, now: Now, worked: Instant, is_full: bool) {
        let Member {
            replica, service, ..
        } = &self.member;
        let observer = &mut self.observer;
        if is_full {
            observer.know_disk_free(self.background.disk_free());
            observer.on_worked(now.instant, worked, replica);
        } else {
            observer.on_short_turn(now.instant, worked, replica);
        }
        if !observer.wants_gauges(worked) {
            return;
        }
        let metrics = observer.metrics();
        metrics.raft.ring.publish(self.ring.counters());
        metrics.controllers.publish_set(&self.controllers);
        self.peers.count_accepted(self.controllers.bytes());
        if let Some(clients) = &self.clients {
            metrics.clients[0].publish_set(clients);
        }
        let raft = &metrics.raft;
        raft.waiting_appends.set_size(service.waiting_appends());
        raft.waiting_fetches.set_size(service.waiting_fetches());
        if let Log::Split { commands, .. } = &self.log {
            raft.log_commands.set_size(commands.waiting());
        }
        if !self.client_mailboxes.is_empty() {
            let waiting = self
                .client_mailboxes
                .iter()
                .map(|lane| lane.requests.waiting());
            raft.client_requests.set_size(waiting.sum());
        }
        let is_stopping = self.member.stage() != Stage::Running;
        let round_trip_us = |id| self.raft_service.round_trip_us(now.instant, id);
        observer.maybe_answer_with(now, replica, is_stopping, round_trip_us);
        self.ask_leader_for_page(now);
    }

    /// Adds the latency report to a DescribeQuorum response if this node leads.
    #[cold]
    pub(super) fn explain_latency(&self, response: &mut DescribeQuorumResponse) {
        let now = self.clock.instant();
        let raft = self.member.replica.raft();
        let round_trip_us = |id| self.raft_service.round_trip_us(now, id);
        if let Some(report) = self.observer.latency_report(now, raft, round_trip_us) {
            let partitions = response
                .topics
                .iter_mut()
                .flat_map(|topic| &mut topic.partitions);
            partitions.for_each(|partition| report.add_to(partition));
        }
    }
}
