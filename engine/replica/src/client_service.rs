//! Serves Kafka client requests: appends, reads, consumer groups and administration.
//!
//! The service runs on the raft loop together with the replica, and performs no I/O. Its driver
//! (the node or the simulator) passes in decoded requests and events, and sends the responses that
//! the service produces. A request that cannot be answered at once is parked in the component that
//! handles it, until a commit, a disk read, a worker's result or a timeout completes it.
//! `waiting.rs` lists these components.
//!
//! Two invariants hold. An append is acknowledged only after it is committed. A reader sees only
//! committed records, whatever replica id it claims.

mod access_changes;
mod access_feed;
mod access_import;
mod admission;
mod appends;
mod broker;
mod bulk_appends;
mod changes;
mod checks;
mod configs;
mod confirmations;
mod context;
mod coordinator;
mod describe;
mod epoch_ends;
mod final_errors;
mod forwards;
mod groups;
mod held;
mod idle_admins;
mod key_reads;
mod known_errors;
mod list_offsets;
mod pending_append;
mod produce;
mod produced_batch;
mod producer_ids;
mod promotions;
mod rack_redirects;
mod read_ahead;
mod reader;
mod reader_stats;
mod reads;
mod reassignments;
mod refusals;
mod rejection;
mod renewals;
mod replica_reads;
mod retry_search;
mod unknown_topics;
mod unsupported;
mod voters;
mod waiting;

use crate::now::Now;
use crate::replica::{ReadId, Replica};
use crate::work::batch_check::BatchJobResult;
pub use crate::work::batch_check::{BatchCheck, BatchChecked, BatchRules};
pub use crate::work::forward::Forward;
pub use crate::work::response::{Answer, Lane, Reply};
use appends::ProducePipeline;
use broker::Broker;
pub use broker::{NodeDescription, ServiceOptions};
use bytes::Bytes;
use context::{Context, PendingRequests, Requester};
pub use producer_ids::ProducerIds;
use quorate_net::connection_set::{AnswerRoom, ConnectionId, Origin};
use quorate_net::peers::directory::Directory;
use quorate_net::raft_wire::Identity;
use quorate_raft::{ErrorCode, Instant, Offset, Role};
use quorate_security::{SecurityError, answer_without_security};
use quorate_wire::fetch::FetchResponse;
use quorate_wire::{ApiRequest, ApiResponse};
pub use reader_stats::{READ_KINDS, ReaderStats};
use std::sync::Arc;
use unknown_topics::UnknownTopicLogger;
use waiting::Waiting;

/// Handles client requests for one replica, and tracks those that await a response.
pub struct ClientService {
    pub(crate) broker: Broker,
    producer_ids: ProducerIds,
    pending_requests: Waiting,
    unknown_topics: UnknownTopicLogger,
}

impl ClientService {
    /// Creates a service for the node and log described by `identity`.
    #[must_use]
    pub fn start(
        identity: Arc<Identity>,
        directory: Directory,
        producer_ids: ProducerIds,
        options: ServiceOptions,
    ) -> Self {
        let pending_requests = Waiting {
            appends: ProducePipeline::new(options.connection_allowance_bytes),
            ..Waiting::default()
        };
        Self {
            broker: Broker::new(identity, directory, options),
            producer_ids,
            pending_requests,
            unknown_topics: UnknownTopicLogger::default(),
        }
    }

    /// Sets the memory budget for responses that carry records. The default is unlimited.
    pub fn set_room(&mut self, room: AnswerRoom) {
        self.pending_requests.readers.response_budget = room;
    }

    /// Re-evaluates the leader's lease and an observer's lag. Call this before responding to reads.
    pub fn look_who_leads(&mut self, now: Now, replica: &Replica) {
        self.broker.check_lease(now, replica);
    }

    /// Passes the users and ACL rules in the log to access control. Call this before accepting
    /// client connections.
    pub fn sync_access_control(&mut self, now: Now, replica: &mut Replica) {
        let mut none = Vec::new();
        let (cx, waiting) = &mut self.context_and_pending_requests(now, replica, &mut none);
        waiting.access.advance_import(cx);
        self.broker.sync_access_control(now, replica);
    }

    /// Checks that this node has access control if its log has users or ACL rules.
    ///
    /// # Errors
    /// Returns the reason why the node must stop.
    pub fn check_access_control_enabled(&self, replica: &Replica) -> Result<(), SecurityError> {
        match (&self.broker.options.access_control, replica.derived_state()) {
            (Some(guard), Some(log)) => {
                guard.check_can_enforce_tables(log.access_tables.as_deref())
            }
            _ => Ok(()),
        }
    }

    /// Returns the nodes with a client endpoint that are in contact with the leader.
    #[must_use]
    pub fn nodes_in_contact(&self, now: Now, replica: &Replica) -> Vec<quorate_raft::NodeId> {
        self.broker.advertised_nodes(now, replica)
    }

    /// Returns the directory of the nodes' client endpoints.
    pub fn directory_mut(&mut self) -> &mut Directory {
        &mut self.broker.endpoint_directory
    }

    /// Replaces the node's identity after it has adopted its quorum's cluster id.
    pub fn set_identity(&mut self, identity: Arc<Identity>) {
        self.broker.identity = identity;
    }

    /// Rejects all further appends with `NOT_LEADER_OR_FOLLOWER`, in preparation for shutdown.
    pub fn refuse_appends(&mut self) {
        self.broker.refuses_appends = true;
    }

    /// Returns whether any appends are waiting to be committed.
    #[must_use]
    pub fn has_uncommitted(&self) -> bool {
        self.pending_requests.appends.has_uncommitted_appends()
    }

    /// Returns the number of appends that are waiting to be committed, for room in the bulk window,
    /// or for a leader to be elected.
    #[must_use]
    pub fn waiting_appends(&self) -> usize {
        self.pending_requests.appends.len()
    }

    /// Returns the number of fetches that are waiting for new records or for a disk read.
    #[must_use]
    pub fn waiting_fetches(&self) -> usize {
        self.pending_requests.readers.len()
    }

    /// Returns the statistics of the consumers that fetch from this node.
    #[inline]
    pub fn reader_stats(&mut self) -> &mut ReaderStats {
        &mut self.pending_requests.readers.stats
    }

    /// Returns when [`Self::on_tick`] should next be called.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        Instant::earliest([self.next_reader_share_at(), self.timer_deadline()])
    }

    /// Returns when the next share of readers is due, if any wait for their turn.
    #[inline]
    pub(crate) fn next_reader_share_at(&self) -> Option<Instant> {
        self.pending_requests.readers.next_share_at()
    }

    /// Ends a short iteration by serving the rest of its share of readers.
    pub(crate) fn serve_readers(
        &mut self,
        now: Now,
        replica: &mut Replica,
        responses: &mut Vec<Answer>,
    ) {
        self.broker.check_lease(now, replica);
        let (cx, waiting) = &mut self.context_and_pending_requests(now, replica, responses);
        waiting.readers.finish_iteration(cx);
    }

    /// Returns the earliest deadline that needs a full iteration.
    pub(crate) fn timer_deadline(&self) -> Option<Instant> {
        Instant::earliest([
            self.pending_requests.deadline(),
            self.pending_requests.readers.stats.deadline(),
            self.broker.access_table_publisher.deadline(),
        ])
    }

    /// Returns the earliest deadline among pending Produce and Fetch requests.
    pub(crate) fn produce_fetch_deadline(&self) -> Option<Instant> {
        Instant::earliest([
            self.pending_requests.appends.deadline(),
            self.pending_requests.readers.deadline(),
        ])
    }

    /// Renews the limits on the work of one loop iteration.
    #[inline]
    pub(crate) fn end_iteration(&mut self) {
        self.pending_requests.appends.end_iteration();
        self.pending_requests.key_reads.end_iteration();
    }

    pub(crate) fn needs_polling(&self) -> bool {
        self.pending_requests.needs_polling()
    }

    fn context_and_pending_requests<'a>(
        &'a mut self,
        now: Now,
        replica: &'a mut Replica,
        responses: &'a mut Vec<Answer>,
    ) -> (Context<'a>, &'a mut Waiting) {
        let broker = &self.broker;
        (
            Context {
                now,
                broker,
                replica,
                responses,
            },
            &mut self.pending_requests,
        )
    }

    pub(crate) fn recycle_fetch_response(
        &mut self,
        replica: &mut Replica,
        response: &mut FetchResponse,
    ) {
        self.pending_requests
            .readers
            .recycle_fetch_response(replica, response);
    }

    /// Handles a request by reference. Produce and Fetch requests are moved out of `request` only
    /// if they have to be queued.
    pub(crate) fn handle_request(
        &mut self,
        now: Now,
        replica: &mut Replica,
        connection_set: Lane,
        origin: Origin,
        request: &mut ApiRequest,
        responses: &mut Vec<Answer>,
    ) {
        let requester = Requester {
            connection_set,
            origin,
        };
        if let ApiRequest::InitProducerId(request) = &request {
            let response = self.producer_ids.issue_id(replica, request);
            return responses.push(requester.to_client_response(response.into()));
        }
        let (cx, waiting) = &mut self.context_and_pending_requests(now, replica, responses);
        if let ApiRequest::ListOffsets(_) = request {
            waiting.readers.end_wait_of_connection(cx, requester);
        }
        match request {
            ApiRequest::Produce(request) => waiting.appends.handle_produce(cx, requester, request),
            _ if cx.is_authorization_stale(requester) => cx.close_connection(requester),
            ApiRequest::Renewal(request) => waiting.renewals.handle_renewal(cx, requester, request),
            request if confirmations::needs_leadership_confirmation(cx, request) => {
                waiting
                    .confirmations
                    .start_confirmation(cx, requester, request.take());
                // A sole voter confirms its leadership immediately.
                serve_confirmed_requests(cx, waiting);
            }
            ApiRequest::Fetch(request) if waiting.redirects.redirect(cx, requester, request) => {}
            ApiRequest::Fetch(request) => waiting.readers.handle_fetch(cx, requester, request),
            ApiRequest::Metadata(request) => {
                waiting.admins.track_connection(cx, requester);
                let response = cx.broker.metadata(now, cx.replica, origin, request);
                let topic = &self.broker.identity.topic_name;
                self.unknown_topics
                    .log_unknown_topics(now.instant, topic, &response);
                responses.push(requester.to_client_response(response.into()));
            }
            request if waiting.forwards.should_forward(cx, requester, request) => waiting
                .forwards
                .enqueue_request(cx, requester, request.take()),
            request => dispatch_request(cx, waiting, requester, request.take()),
        }
    }

    /// Handles an advance of the high watermark: acknowledges committed appends and sends the new
    /// records to waiting readers.
    ///
    /// This also applies if the node has resigned since the advance, as happens in a leadership
    /// transfer, because the appends are committed regardless.
    pub fn on_commit(
        &mut self,
        now: Now,
        replica: &mut Replica,
        high_watermark: Offset,
        responses: &mut Vec<Answer>,
    ) {
        // A follower can learn of a removed permission and of later commits from one response.
        let publisher = &self.broker.access_table_publisher;
        if publisher.has_uncommitted_changes()
            || self.waiting_fetches() > 0 && !publisher.has_published_log(replica)
        {
            self.broker.sync_access_control(now, replica);
        }
        let (cx, waiting) = &mut self.context_and_pending_requests(now, replica, responses);
        waiting.appends.on_commit(cx, high_watermark);
        waiting.groups.on_commit(cx, high_watermark);
        waiting.readers.on_commit(cx);
        waiting.changes.retry_pending_changes(cx);
    }

    /// Passes the result of a disk read to the request that is waiting for it.
    pub fn on_read(
        &mut self,
        now: Now,
        replica: &mut Replica,
        id: ReadId,
        records: Result<Bytes, ErrorCode>,
        responses: &mut Vec<Answer>,
    ) {
        let (cx, waiting) = &mut self.context_and_pending_requests(now, replica, responses);
        if waiting.appends.awaits_disk_read(id) {
            return waiting
                .appends
                .on_disk_read(cx, records.unwrap_or_default());
        }
        if waiting.key_reads.awaits_disk_read(id) {
            return waiting.key_reads.on_disk_read(
                cx,
                &mut waiting.readers.response_budget,
                id,
                records,
            );
        }
        waiting.readers.on_disk_read(cx, id, records);
    }

    /// Returns the next validation or filter job for a worker thread, unless too many are in
    /// flight.
    pub fn next_check(&mut self) -> Option<BatchCheck> {
        let waiting = &mut self.pending_requests;
        (waiting.appends.next_validation_job())
            .or_else(|| waiting.key_reads.next_value_job())
            .or_else(|| waiting.readers.next_filter_job())
    }

    /// Handles a worker's result, resuming its request and any requests queued behind it.
    pub fn on_checked(
        &mut self,
        now: Now,
        replica: &mut Replica,
        checked: BatchChecked,
        responses: &mut Vec<Answer>,
    ) {
        let (cx, waiting) = &mut self.context_and_pending_requests(now, replica, responses);
        match checked.result {
            BatchJobResult::Request(request, validation) => waiting
                .appends
                .on_validated(cx, checked.id, request, validation),
            BatchJobResult::Keys(header, keys) => {
                cx.replica.on_keys_hashed(checked.id, &header, keys)
            }
            BatchJobResult::Value(value) => {
                let room = &mut waiting.readers.response_budget;
                (waiting.key_reads).on_value_job_done(cx, room, checked.id, value);
            }
            BatchJobResult::Filter(filtered) => {
                waiting.readers.on_filter_job_done(cx, checked.id, filtered)
            }
        }
    }

    /// Returns the next request to forward to the leader.
    pub fn next_forward(&mut self) -> Option<Forward> {
        self.pending_requests.forwards.next_unsent_request()
    }

    /// Completes a forwarded request. `response` is `None` if the leader did not respond.
    pub fn on_forwarded(
        &mut self,
        id: u64,
        response: Option<ApiResponse>,
        responses: &mut Vec<Answer>,
    ) {
        responses.extend(self.pending_requests.forwards.on_response(id, response));
    }

    /// Fails the pending requests that need a leader, so that their clients look for the new one.
    pub fn on_leadership_lost(&mut self, replica: &mut Replica, responses: &mut Vec<Answer>) {
        self.pending_requests
            .on_leadership_lost(&self.broker, replica, responses);
    }

    /// Drops the pending requests of closed connections. Records already appended stay in the log.
    pub fn forget(&mut self, lane: Lane, gone: &[ConnectionId]) {
        if !gone.is_empty() {
            self.pending_requests
                .forget(&|one| one.connection_set == lane && gone.contains(&one.origin.connection));
        }
    }

    /// Advances pending requests, and responds to those that have completed or timed out.
    pub fn on_tick(&mut self, now: Now, replica: &mut Replica, responses: &mut Vec<Answer>) {
        self.sync_access_control(now, replica);
        let (cx, waiting) = &mut self.context_and_pending_requests(now, replica, responses);
        waiting.appends.resume_bulk_appends(cx);
        waiting.appends.resume_held_appends(cx);
        // Appends that were committed in this iteration must not time out.
        if let Some(high_watermark) = cx.replica.raft().high_watermark()
            && cx.replica.raft().role() == Role::Leader
        {
            waiting.appends.on_commit(cx, high_watermark);
        }
        let is_round_free = waiting.confirmations.needs_polling();
        waiting.renewals.on_tick(cx, is_round_free);
        let is_stopping = cx.broker.refuses_appends;
        let may_delete = !is_stopping && !cx.broker.options.is_scratch_quorum;
        cx.replica.advance_expiry(now, may_delete, is_stopping);
        serve_confirmed_requests(cx, waiting);
        waiting
            .key_reads
            .on_tick(cx, &mut waiting.readers.response_budget);
        waiting.readers.on_tick(cx);
        waiting.appends.on_tick(cx);
        waiting.groups.on_tick(cx);
        waiting.searches.advance(cx);
        waiting.changes.on_tick(cx);
        waiting.access.on_tick(cx);
        waiting.forwards.on_tick(cx);
        waiting.admins.on_tick(cx);
    }
}

fn serve_confirmed_requests(cx: &mut Context, waiting: &mut Waiting) {
    while let Some((requester, request)) = waiting.confirmations.next_confirmed_request(cx) {
        dispatch_request(cx, waiting, requester, request);
    }
}

/// Responds to a request immediately, or dispatches it to the component that handles it.
#[inline(never)]
fn dispatch_request(
    cx: &mut Context,
    waiting: &mut Waiting,
    requester: Requester,
    request: ApiRequest,
) {
    let now = cx.now;
    let broker = cx.broker;
    let origin = requester.origin;
    let replica = &*cx.replica;
    let changes = &mut waiting.changes;
    waiting.readers.stats.count_lookup(&request);
    let response: ApiResponse = match request {
        ApiRequest::Fetch(request) => return waiting.readers.handle_fetch(cx, requester, &request),
        ApiRequest::ListOffsets(request) => {
            return waiting.searches.list_offsets(cx, requester, &request);
        }
        ApiRequest::GetKey(request) => {
            return waiting.key_reads.handle_get_key(
                cx,
                &mut waiting.readers.response_budget,
                requester,
                &request,
            );
        }
        ApiRequest::JoinGroup(_)
        | ApiRequest::SyncGroup(_)
        | ApiRequest::Heartbeat(_)
        | ApiRequest::LeaveGroup(_)
        | ApiRequest::OffsetCommit(_)
        | ApiRequest::OffsetFetch(_)
        | ApiRequest::OffsetDelete(_)
        | ApiRequest::DescribeGroups(_)
        | ApiRequest::ListGroups(_)
        | ApiRequest::DeleteGroups(_) => {
            return waiting.groups.handle_request(cx, requester, request);
        }
        ApiRequest::AddRaftVoter(one) => return changes.add_voter(cx, requester, &one),
        ApiRequest::RemoveRaftVoter(one) => return changes.remove_voter(cx, requester, &one),
        ApiRequest::UpdateFeatures(one) if let Some(import) = one.access_import() => {
            return waiting
                .access
                .handle_import_request(cx, requester, one, import);
        }
        ApiRequest::CreateAcls(_)
        | ApiRequest::DeleteAcls(_)
        | ApiRequest::AlterUserScramCredentials(_) => {
            return waiting.access.handle_request(cx, requester, request);
        }
        ApiRequest::UpdateFeatures(one) => return changes.update_features(cx, requester, &one),
        ApiRequest::AlterPartitionReassignments(one) => {
            return changes.alter_reassignment(cx, requester, one);
        }
        ApiRequest::IncrementalAlterConfigs(one) => {
            return changes.alter_configs(cx, requester, &one);
        }
        ApiRequest::ApiVersions(one) => {
            waiting.admins.track_connection(cx, requester);
            broker.api_versions(now, replica, requester, &one).into()
        }
        ApiRequest::FindCoordinator(one) => broker.find_coordinator(replica, origin, one).into(),
        ApiRequest::DescribeTopicPartitions(one) => {
            broker.describe_topic_partitions(now, replica, one).into()
        }
        ApiRequest::OffsetForLeaderEpoch(one) => {
            broker.offset_for_leader_epoch(replica, &one).into()
        }
        ApiRequest::DescribeQuorum(one) => broker.describe_quorum(now, replica, &one).into(),
        ApiRequest::DescribeCluster(one) => broker
            .describe_cluster(now, replica, requester, &one)
            .into(),
        ApiRequest::ListPartitionReassignments(one) => {
            broker.list_reassignments(now, replica, &one).into()
        }
        ApiRequest::DescribeConfigs(one) => broker.describe_configs(replica, &one).into(),
        ApiRequest::DescribeLogDirs(one) => broker.describe_log_dirs(replica, &one).into(),
        ApiRequest::UpdateRaftVoter(one) => broker.update_raft_voter(now, cx.replica, &one).into(),
        ApiRequest::CreateTopics(_)
        | ApiRequest::DeleteTopics(_)
        | ApiRequest::DeleteRecords(_)
        | ApiRequest::CreatePartitions(_)
        | ApiRequest::AlterConfigs(_)
        | ApiRequest::ElectLeaders(_) => broker.refuse_unsupported(requester, request),
        // On a node with a state machine, these requests never get here.
        ApiRequest::Propose(_) | ApiRequest::AskState(_) | ApiRequest::FetchState(_) => requester
            .error_response(
                &request,
                ErrorCode::INVALID_REQUEST,
                "the node has no state machine",
            ),
        // The raft loop has already responded if the node has measurements.
        ApiRequest::SpeedProbe(_) => requester.error_response(
            &request,
            ErrorCode::INVALID_REQUEST,
            "the node does not measure its speed",
        ),
        // Quorate has no client quotas. Traffic is reported by the connections, if there are any.
        ApiRequest::DescribeClientQuotas(_) | ApiRequest::DescribeTraffic(_) => {
            ApiResponse::empty(request.api())
        }
        // On a node with users or ACL rules, access control has already responded.
        ApiRequest::DescribeAcls(_) | ApiRequest::DescribeUserScramCredentials(_) => {
            answer_without_security(&request)
        }
        ApiRequest::Produce(_)
        | ApiRequest::Renewal(_)
        | ApiRequest::InitProducerId(_)
        | ApiRequest::Metadata(_)
        | ApiRequest::SaslHandshake(_)
        | ApiRequest::SaslAuthenticate(_)
        | ApiRequest::Vote(_)
        | ApiRequest::BeginQuorumEpoch(_)
        | ApiRequest::EndQuorumEpoch(_)
        | ApiRequest::FetchSnapshot(_) => unreachable!("{} is served earlier", request.api()),
    };
    cx.respond(requester, response);
}
