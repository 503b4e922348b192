//! Publishes the raft loop's metrics. Gauges are not refreshed on every iteration.

use super::{Log, RaftLoop};
use quorate_raft::Instant;
use quorate_replica::Now;
use quorate_replica::member::{Member, Stage};
use quorate_wire::describe_quorum::DescribeQuorumResponse;

impl RaftLoop {
    /// Records the iteration's timing. When due, also refreshes the gauges and answers status
    /// queries.
    pub(super) fn publish_metrics(&mut self, now: Now, worked: Instant, is_full: bool) {
        let Member {
            replica, service, ..
        } = &mut self.quorum_member;
        let observer = &mut self.telemetry;
        observer.record_reader_delays(service.reader_stats());
        if is_full {
            observer.know_disk_free(self.background_jobs.disk_free());
            observer.on_worked(now.instant, worked, replica);
        } else {
            observer.finish_fast_path_iteration(now.instant, worked, replica);
        }
        if !observer.wants_gauges(worked) {
            return;
        }
        observer.publish_readers(service.reader_stats());
        let metrics = observer.metrics();
        metrics.raft.ring.publish(self.ring.counters());
        metrics
            .controllers
            .publish_set(&self.controller_connections);
        self.peers
            .publish_listener_traffic(self.controller_connections.received_and_sent_bytes());
        if let Some(clients) = &self.client_connections {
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
        let is_stopping = self.quorum_member.stage() != Stage::Running;
        let round_trip_us = |id| self.raft_service.round_trip_us(now.instant, id);
        let replica = &self.quorum_member.replica;
        observer.maybe_answer_with(now, replica, is_stopping, round_trip_us);
        self.request_leader_quorum_view(now);
    }

    /// Adds the latency report to a DescribeQuorum response if this node leads.
    #[cold]
    pub(super) fn attach_latency_report(&self, response: &mut DescribeQuorumResponse) {
        let now = self.clock.instant();
        let raft = self.quorum_member.replica.raft();
        let round_trip_us = |id| self.raft_service.round_trip_us(now, id);
        if let Some(report) = self.telemetry.latency_report(now, raft, round_trip_us) {
            let partitions = response
                .topics
                .iter_mut()
                .flat_map(|topic| &mut topic.partitions);
            partitions.for_each(|partition| report.attach_to_response(partition));
        }
    }
}
