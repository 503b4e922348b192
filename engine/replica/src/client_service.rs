//! Responds to clients: appends that wait for their commit, reads of committed records, and
//! questions about the quorum.
//!
//! Runs on the raft loop, beside the replica. An append gets a response after its commit and never
//! before; a reader sees committed records and nothing else, whatever replica id it claims.

mod access_changes;
mod access_feed;
mod access_import;
mod admission;
mod appends;
mod broker;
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
mod produce;
mod producer_ids;
mod read_ahead;
mod reader;
mod reads;
mod reassignments;
mod refusals;
mod unsupported;
mod voters;
mod waiting;

use crate::now::Now;
#[doc(hidden)]
pub use crate::released::{LeaderQuestion, random_u64};
use crate::replica::{ReadId, Replica};
use crate::work::batch_check::CheckResult;
pub use crate::work::batch_check::{BatchCheck, BatchChecked, BatchRules};
pub use crate::work::forward::Forward;
pub use crate::work::response::{Answer, Lane, Reply};
use broker::Broker;
pub use broker::{NodeDescription, ServiceOptions};
use bytes::Bytes;
use context::{Context, Requester, Waits};
pub use producer_ids::ProducerIds;
use quorate_net::connection_set::{AnswerRoom, ConnectionId, Origin};
use quorate_net::peers::directory::Directory;
use quorate_net::raft_wire::Identity;
use quorate_raft::{ErrorCode, Instant, Offset, Role};
use quorate_security::answer_without_security;
use quorate_wire::fetch::FetchResponse;
use quorate_wire::{ApiRequest, ApiResponse};
use std::sync::Arc;
use waiting::Waiting;

/// Serves clients.
pub struct ClientService {
    pub(crate) broker: Broker,
    producer_ids: ProducerIds,
    waiting: Waiting,
}

impl ClientService {
    /// A service for the log of `identity`.
    #[doc(hidden)]
    #[must_use]
    pub fn start(
        identity: Arc<Identity>,
        directory: Directory,
        producer_ids: ProducerIds,
        options: ServiceOptions,
    ) -> Self {
        Self {
            broker: Broker::new(identity, directory, options),
            producer_ids,
            waiting: Waiting::default(),
        }
    }

    /// Says how much memory there is for responses with records. Until then there is no bound.
    pub fn set_room(&mut self, room: AnswerRoom) {
        self.waiting.readers.room = room;
    }

    /// Checks the lease of a leader. Call it before readers get their responses.
    pub fn look_who_leads(&mut self, now: Now, replica: &Replica) {
        self.broker.check_lease(now, replica);
    }

    /// Passes the log's users and rules to the guard. Call it before clients can connect.
    #[doc(hidden)]
    pub fn follow_access(&mut self, now: Now, replica: &mut Replica) {
        let mut none = Vec::new();
        let (cx, waiting) = &mut self.parts(now, replica, &mut none);
        waiting.access.follow_import(cx);
        self.broker.follow_access(now, replica);
    }

    /// Where clients find the nodes.
    pub fn directory_mut(&mut self) -> &mut Directory {
        &mut self.broker.directory
    }

    /// This node has taken the cluster id of its quorum.
    #[doc(hidden)]
    pub fn set_identity(&mut self, identity: Arc<Identity>) {
        self.broker.identity = identity;
    }

    /// From now on appends get NOT_LEADER_OR_FOLLOWER: this node is about to leave.
    pub fn refuse_appends(&mut self) {
        self.broker.refuses_appends = true;
    }

    /// Whether appends wait for their commit.
    #[must_use]
    pub fn has_uncommitted(&self) -> bool {
        self.waiting.appends.has_uncommitted()
    }

    /// Appends that wait for their commit, or for a leader.
    #[must_use]
    pub fn waiting_appends(&self) -> usize {
        self.waiting.appends.len()
    }

    /// Fetches that wait for records or for the disk.
    #[must_use]
    pub fn waiting_fetches(&self) -> usize {
        self.waiting.readers.len()
    }

    /// When [`Self::on_tick`] has something to do next.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        Instant::earliest([self.waiting.deadline(), self.broker.access.deadline()])
    }

    /// The deadlines that a Produce or a Fetch can set.
    pub(crate) fn deadline_of_records(&self) -> Option<Instant> {
        Instant::earliest([
            self.waiting.appends.deadline(),
            self.waiting.readers.deadline(),
        ])
    }

    pub(crate) fn needs_each_turn(&self) -> bool {
        self.waiting.needs_each_turn()
    }

    fn parts<'a>(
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
            &mut self.waiting,
        )
    }

    /// A request came in. Its response goes into `responses`, now or later.
    pub fn on_request(
        &mut self,
        now: Now,
        replica: &mut Replica,
        lane: Lane,
        origin: Origin,
        mut request: ApiRequest,
        responses: &mut Vec<Answer>,
    ) {
        self.take_request(now, replica, lane, origin, &mut request, responses);
    }

    pub(crate) fn recycle(&mut self, replica: &mut Replica, response: &mut FetchResponse) {
        self.waiting.readers.recycle(replica, response);
    }

    /// A Produce or Fetch stays in its place if it need not wait as a whole.
    pub(crate) fn take_request(
        &mut self,
        now: Now,
        replica: &mut Replica,
        lane: Lane,
        origin: Origin,
        request: &mut ApiRequest,
        responses: &mut Vec<Answer>,
    ) {
        let requester = Requester { lane, origin };
        if let ApiRequest::InitProducerId(request) = &request {
            let response = self.producer_ids.hand_out(replica, request);
            return responses.push(requester.answer(response.into()));
        }
        let (cx, waiting) = &mut self.parts(now, replica, responses);
        match request {
            ApiRequest::Produce(request) => waiting.appends.take(cx, requester, request),
            _ if cx.is_outdated(requester) => cx.hang_up(requester),
            request if confirmations::is_needed(cx, request) => {
                waiting.confirmations.take(cx, requester, request.take());
                // An only voter is its own majority.
                serve_confirmed(cx, waiting);
            }
            ApiRequest::Fetch(request) => waiting.readers.fetch(cx, requester, request),
            request if waiting.forwards.wants(cx, requester, request) => {
                waiting.forwards.take(cx, requester, request.take())
            }
            request => serve(cx, waiting, requester, request.take()),
        }
    }

    /// The high watermark rose to here: appends below it get their responses, readers get what is
    /// new.
    ///
    /// That counts also if this node led when it rose and has resigned since, as every leader does
    /// that hands over: what it took is committed.
    pub fn on_commit(
        &mut self,
        now: Now,
        replica: &mut Replica,
        high_watermark: Offset,
        responses: &mut Vec<Answer>,
    ) {
        if self.broker.access.awaits_commit() {
            self.broker.follow_access(now, replica);
        }
        let (cx, waiting) = &mut self.parts(now, replica, responses);
        waiting.appends.on_commit(cx, high_watermark);
        waiting.groups.on_commit(cx, high_watermark);
        waiting.readers.on_commit(cx);
        waiting.changes.retry(cx);
    }

    /// A read of the disk is done.
    pub fn on_read(
        &mut self,
        now: Now,
        replica: &mut Replica,
        id: ReadId,
        records: Result<Bytes, ErrorCode>,
        responses: &mut Vec<Answer>,
    ) {
        let (cx, waiting) = &mut self.parts(now, replica, responses);
        if waiting.key_reads.awaits(id) {
            return waiting
                .key_reads
                .on_read(cx, &mut waiting.readers.room, id, records);
        }
        waiting.readers.on_read(cx, id, records);
    }

    /// The next check for the thread that does them, while it has not too many.
    pub fn next_check(&mut self) -> Option<BatchCheck> {
        let waiting = &mut self.waiting;
        (waiting.appends.next_check()).or_else(|| waiting.readers.next_filter())
    }

    /// A check is done: its request is served, and those in line behind it.
    pub fn on_checked(
        &mut self,
        now: Now,
        replica: &mut Replica,
        checked: BatchChecked,
        responses: &mut Vec<Answer>,
    ) {
        let (cx, waiting) = &mut self.parts(now, replica, responses);
        match checked.result {
            CheckResult::Request(request, verdicts) => waiting
                .appends
                .on_checked(cx, checked.id, request, &verdicts),
            CheckResult::Keys(header, keys) => cx.replica.on_keys_hashed(checked.id, &header, keys),
            CheckResult::Filter(filtered) => waiting.readers.on_filtered(cx, checked.id, filtered),
        }
    }

    /// The next request for the leader.
    pub fn next_forward(&mut self) -> Option<Forward> {
        self.waiting.forwards.next()
    }

    /// The leader has responded, or not.
    pub fn on_forwarded(
        &mut self,
        id: u64,
        response: Option<ApiResponse>,
        responses: &mut Vec<Answer>,
    ) {
        responses.extend(self.waiting.forwards.on_response(id, response));
    }

    /// This node does not lead any more: waiting clients are told to look for the leader.
    pub fn on_leadership_lost(&mut self, replica: &mut Replica, responses: &mut Vec<Answer>) {
        self.waiting
            .on_leadership_lost(&self.broker, replica, responses);
    }

    /// Connections of this lane are gone, so their requests are dropped. What is appended stays
    /// appended.
    pub fn forget(&mut self, lane: Lane, gone: &[ConnectionId]) {
        if !gone.is_empty() {
            self.waiting
                .forget(&|one| one.lane == lane && gone.contains(&one.origin.connection));
        }
    }

    /// Responds to the requests that have waited long enough.
    pub fn on_tick(&mut self, now: Now, replica: &mut Replica, responses: &mut Vec<Answer>) {
        self.follow_access(now, replica);
        let (cx, waiting) = &mut self.parts(now, replica, responses);
        waiting.appends.serve_held(cx);
        // What was committed in this turn is not late.
        if let Some(high_watermark) = cx.replica.raft().high_watermark()
            && cx.replica.raft().role() == Role::Leader
        {
            waiting.appends.on_commit(cx, high_watermark);
        }
        serve_confirmed(cx, waiting);
        waiting.key_reads.on_tick(cx, &mut waiting.readers.room);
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

fn serve_confirmed(cx: &mut Context, waiting: &mut Waiting) {
    while let Some((requester, request)) = waiting.confirmations.next_confirmed(cx) {
        serve(cx, waiting, requester, request);
    }
}

/// Responds to a request at once, or passes it to the part in which it waits.
#[inline(never)]
fn serve(cx: &mut Context, waiting: &mut Waiting, requester: Requester, request: ApiRequest) {
    let (now, broker, origin) = (cx.now, cx.broker, requester.origin);
    let (replica, changes) = (&*cx.replica, &mut waiting.changes);
    let response: ApiResponse = match request {
        ApiRequest::Fetch(request) => return waiting.readers.fetch(cx, requester, &request),
        ApiRequest::ListOffsets(request) => {
            return waiting.searches.list_offsets(cx, requester, &request);
        }
        ApiRequest::GetKey(request) => {
            return waiting
                .key_reads
                .get(cx, &mut waiting.readers.room, requester, &request);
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
        | ApiRequest::DeleteGroups(_) => return waiting.groups.serve(cx, requester, request),
        ApiRequest::AddRaftVoter(one) => return changes.add_voter(cx, requester, &one),
        ApiRequest::RemoveRaftVoter(one) => return changes.remove_voter(cx, requester, &one),
        ApiRequest::UpdateFeatures(one) if access_changes::is_switch(&one) => {
            return waiting.access.switch(cx, requester, one);
        }
        ApiRequest::CreateAcls(_)
        | ApiRequest::DeleteAcls(_)
        | ApiRequest::AlterUserScramCredentials(_) => {
            return waiting.access.take(cx, requester, request);
        }
        ApiRequest::UpdateFeatures(one) => return changes.update_features(cx, requester, &one),
        ApiRequest::AlterPartitionReassignments(one) => {
            return changes.alter_reassignment(cx, requester, one);
        }
        ApiRequest::IncrementalAlterConfigs(one) => {
            return changes.alter_configs(cx, requester, &one);
        }
        ApiRequest::ApiVersions(one) => {
            waiting.admins.note(cx, requester);
            broker.api_versions(replica, requester, &one).into()
        }
        ApiRequest::Metadata(one) => {
            waiting.admins.note(cx, requester);
            broker.metadata(now, replica, origin, &one).into()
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
        // A node with a state machine has served these before.
        ApiRequest::Propose(_) | ApiRequest::AskState(_) | ApiRequest::FetchState(_) => requester
            .refusal(
                &request,
                ErrorCode::INVALID_REQUEST,
                "the node has no state machine",
            ),
        // On a node with users or rules, the guard has responded before.
        ApiRequest::DescribeAcls(_) | ApiRequest::DescribeUserScramCredentials(_) => {
            answer_without_security(&request)
        }
        ApiRequest::Produce(_)
        | ApiRequest::InitProducerId(_)
        | ApiRequest::SaslHandshake(_)
        | ApiRequest::SaslAuthenticate(_)
        | ApiRequest::Vote(_)
        | ApiRequest::BeginQuorumEpoch(_)
        | ApiRequest::EndQuorumEpoch(_)
        | ApiRequest::FetchSnapshot(_) => unreachable!("{} is served earlier", request.api()),
    };
    cx.respond(requester, response);
}
