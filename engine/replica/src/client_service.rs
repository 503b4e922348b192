//! Responds to clients: appends that wait for their commit, reads of committed records, and
//! questions about the quorum.
//!
//! Runs on the raft loop, beside the replica. An append gets a response after its commit and never
//! before; a reader sees committed records and nothing else, whatever replica id it claims.

mod changes;
mod checks;
mod configs;
mod confirmations;
mod describe;
mod epoch_ends;
mod final_errors;
mod forwards;
mod groups;
mod held;
mod known_errors;
mod leader_says;
mod list_offsets;
mod produce;
mod producer_ids;
mod read_ahead;
mod reader;
mod reads;
mod reassignments;
mod refusals;
mod repair_reads;
mod unsupported;
mod voters;

use crate::now::Now;
#[doc(hidden)]
pub use crate::released::random_u64;
use crate::replica::{ReadId, Replica};
pub use crate::work::answer::{Answer, Lane, Reply};
pub use crate::work::batch_check::{BatchCheck, BatchChecked, BatchRules};
pub use crate::work::for_leader::{Forward, LeaderQuestion};
use checks::Checks;
pub use configs::NodeDescription;
use held::Held;
use produce::Append;
pub use producer_ids::ProducerIds;
use quorate_net::connection_set::{AnswerRoom, ConnectionId, Origin};
use quorate_net::peers::directory::Directory;
use quorate_net::raft_wire::{Identity, process_to_wire};
use quorate_problems::Problems;
use quorate_problems::throttle::Throttle;
use quorate_raft::{ErrorCode, Instant, LeaderInfo, NodeId, Offset, Role};
use quorate_security::answer_without_security;
use quorate_wire::api_versions::{ApiVersionsRequest, ApiVersionsResponse, FinalizedFeature};
use quorate_wire::apis::api_versions_response;
use quorate_wire::apis::refusals::with_error;
use quorate_wire::{
    ApiRequest, ApiResponse, BrokerEndpoint, KRAFT_VERSION_FEATURE, LeaderIdAndEpoch, ListenerKind,
    Uuid,
};
use reader::Reader;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// The client's addresses are those of another cluster or node (Kafka's REBOOTSTRAP_REQUIRED).
const REBOOTSTRAP_REQUIRED: ErrorCode = ErrorCode(129);

/// How often the log names a client that wants to join a consumer group.
const REFUSED_MEMBERS_INTERVAL_MS: u64 = 60_000;

/// Who asked.
#[derive(Clone, Copy, Debug)]
struct Requester {
    lane: Lane,
    origin: Origin,
}

/// A connection in its lane.
type LineId = (Lane, ConnectionId);

impl Requester {
    fn line(self) -> LineId {
        (self.lane, self.origin.connection)
    }

    fn answer(self, response: ApiResponse) -> Answer {
        self.reply(Reply::Response(response))
    }

    /// The response that refuses all of `request`, which is no Produce.
    fn refusal(self, request: &ApiRequest, error: ErrorCode, text: &str) -> ApiResponse {
        with_error(request, self.origin.version, error, text)
            .expect("only a Produce can lack a response")
    }

    fn reply(self, reply: Reply) -> Answer {
        Answer {
            lane: self.lane,
            origin: self.origin,
            reply,
        }
    }
}

/// The settings of a [`ClientService`].
#[doc(hidden)]
pub struct ServiceOptions {
    /// Which batches it takes.
    pub rules: BatchRules,
    /// What DescribeConfigs and DescribeLogDirs report about this node.
    pub node: NodeDescription,
    /// How long an observer may lack committed records and still serve reads.
    pub observer_lag_max_ms: Option<u64>,
    /// The list that DescribeQuorum reports.
    pub problems: Problems,
}

impl ServiceOptions {
    /// For a member without a node around it.
    #[must_use]
    pub fn with_rules(rules: BatchRules) -> Self {
        Self {
            rules,
            node: NodeDescription::default(),
            observer_lag_max_ms: None,
            problems: Problems::default(),
        }
    }
}

/// Serves clients.
pub struct ClientService {
    identity: Arc<Identity>,
    directory: Directory,
    producer_ids: ProducerIds,
    checks: Checks,
    describing: leader_says::Waiting,
    changes: changes::Changes,
    confirmations: confirmations::Confirmations,
    forwards: forwards::Forwards,
    appends: VecDeque<Append>,
    refused: final_errors::RefusedBatches,
    open: final_errors::OpenBatches,
    held: Held,
    groups: groups::Groups,
    searches: list_offsets::Searches,
    pub(crate) node: NodeDescription,
    parked: Vec<Reader>,
    /// No parked reader is due before then.
    parked_until: Option<Instant>,
    ahead: read_ahead::ReadAhead,
    reading: HashMap<ReadId, Reader>,
    /// Readers whose records are on the disk, and who wait for their turn to be read for.
    busy: VecDeque<Reader>,
    busy_retry: Instant,
    /// What readers may be given until the loop says anew.
    room: AnswerRoom,
    /// If this node leads: its lease runs, as the loop said last.
    has_lease: bool,
    refuses_appends: bool,
    /// How long an observer may lack committed records and still serve reads.
    pub(crate) observer_lag_max_ms: Option<u64>,
    /// This node is an observer that lacks them for longer.
    lags: bool,
    refused_members: Throttle,
    next_sweep: Instant,
    pub(crate) problems: Problems,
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
            identity,
            directory,
            producer_ids,
            checks: Checks::new(options.rules),
            describing: leader_says::Waiting::default(),
            changes: changes::Changes::default(),
            confirmations: confirmations::Confirmations::default(),
            forwards: forwards::Forwards::default(),
            appends: VecDeque::new(),
            refused: final_errors::RefusedBatches::default(),
            open: final_errors::OpenBatches::default(),
            held: Held::default(),
            groups: groups::Groups::default(),
            searches: list_offsets::Searches::default(),
            node: options.node,
            parked: Vec::new(),
            parked_until: None,
            ahead: read_ahead::ReadAhead::default(),
            reading: HashMap::new(),
            busy: VecDeque::new(),
            busy_retry: Instant(0),
            room: AnswerRoom {
                plenty: usize::MAX,
                last: usize::MAX,
            },
            has_lease: true,
            refuses_appends: false,
            observer_lag_max_ms: options.observer_lag_max_ms,
            lags: false,
            refused_members: Throttle::new(1, REFUSED_MEMBERS_INTERVAL_MS),
            next_sweep: Instant(0),
            problems: options.problems,
        }
    }

    /// Says how much memory there is for responses with records. Without a word there is no bound.
    pub fn set_room(&mut self, room: AnswerRoom) {
        self.room = room;
    }

    /// Looks whether a leader is still one for sure. To be called before readers get their
    /// responses: until then it counts what was found last.
    pub fn look_who_leads(&mut self, now: Now, replica: &Replica) {
        let raft = replica.raft();
        self.has_lease = raft.leads_for_sure(now.instant);
        self.lags = self.observer_lag_max_ms.is_some_and(|max_ms| {
            let behind_ms = raft.behind_ms(now.instant);
            !raft.is_voter() && behind_ms.is_none_or(|ms| ms > max_ms)
        });
    }

    /// Where clients find the nodes.
    pub fn directory_mut(&mut self) -> &mut Directory {
        &mut self.directory
    }

    /// From now on appends get their responses NOT_LEADER_OR_FOLLOWER: this node is about to leave.
    pub fn refuse_appends(&mut self) {
        self.refuses_appends = true;
    }

    /// Whether appends wait for their commit.
    #[must_use]
    pub fn has_uncommitted(&self) -> bool {
        !self.appends.is_empty()
    }

    /// Appends that wait for their commit, or for a leader.
    #[must_use]
    pub fn waiting_appends(&self) -> usize {
        self.appends.len() + self.held.len()
    }

    /// Fetches that wait for records or for the disk.
    #[must_use]
    pub fn waiting_fetches(&self) -> usize {
        self.parked.len() + self.reading.len() + self.busy.len()
    }

    /// When [`Self::on_tick`] has something to do next.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        let sweep = (!self.appends.is_empty()).then_some(self.next_sweep);
        let busy = (!self.busy.is_empty()).then_some(self.busy_retry);
        let held = self.held.deadline();
        Instant::earliest([
            self.parked_until,
            self.ahead.deadline(),
            sweep,
            busy,
            held,
            self.changes.deadline(),
            self.confirmations.deadline(),
            self.groups.deadline(),
        ])
    }

    /// A request came in. Its response goes into `answers`, now or later.
    pub fn on_request(
        &mut self,
        now: Now,
        replica: &mut Replica,
        lane: Lane,
        origin: Origin,
        request: ApiRequest,
        responses: &mut Vec<Answer>,
    ) {
        let requester = Requester { lane, origin };
        let response = match request {
            ApiRequest::Produce(request) => {
                return self.take_produce(now, replica, requester, request, responses);
            }
            request if self.needs_confirmation(replica, &request) => {
                return self.confirm(now, replica, requester, request, responses);
            }
            ApiRequest::Fetch(request) => {
                return self.fetch(now, replica, requester, &request, responses);
            }
            ApiRequest::ApiVersions(request) => {
                let kind = match lane {
                    Lane::Controllers => ListenerKind::Controller,
                    Lane::Clients | Lane::Loop(_) => ListenerKind::Client,
                };
                let mut response = self.api_versions(replica, kind, origin.version, &request);
                // Only a node says who it is, and only nodes need to know who responds.
                if lane == Lane::Controllers && !request.process.is_empty() {
                    let own = replica.raft().introduction().map(process_to_wire);
                    response.process = own.into_iter().collect();
                }
                ApiResponse::ApiVersions(response)
            }
            ApiRequest::Metadata(request) => {
                ApiResponse::Metadata(self.metadata(now, replica, origin.version, &request))
            }
            ApiRequest::ListOffsets(request) => {
                return self.list_offsets(replica, requester, &request, responses);
            }
            ApiRequest::FindCoordinator(request) => ApiResponse::FindCoordinator(
                self.find_coordinator(replica, origin.version, request),
            ),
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
                return self.serve_group(now, replica, requester, request, responses);
            }
            ApiRequest::CreateTopics(_)
            | ApiRequest::DeleteTopics(_)
            | ApiRequest::DeleteRecords(_)
            | ApiRequest::CreatePartitions(_)
            | ApiRequest::AlterConfigs(_)
            | ApiRequest::ElectLeaders(_) => self.refuse_unsupported(requester, request),
            ApiRequest::DescribeTopicPartitions(request) => {
                self.describe_topic_partitions(now, replica, request).into()
            }
            ApiRequest::InitProducerId(request) => {
                ApiResponse::InitProducerId(self.init_producer_id(replica, &request))
            }
            ApiRequest::OffsetForLeaderEpoch(request) => {
                ApiResponse::OffsetForLeaderEpoch(self.offset_for_leader_epoch(replica, &request))
            }
            // A controller listener is asked by those who look for the leader themselves.
            ApiRequest::DescribeQuorum(request)
                if lane != Lane::Controllers && self.must_ask_leader(replica) =>
            {
                return self.wait_for_leader(requester, request);
            }
            ApiRequest::DescribeQuorum(request) => {
                let describe = || self.describe_partition(now, replica);
                ApiResponse::DescribeQuorum(self.describe_quorum(replica, &request, describe))
            }
            ApiRequest::DescribeCluster(request) => {
                ApiResponse::DescribeCluster(self.describe_cluster(now, replica, lane, &request))
            }
            ApiRequest::AddRaftVoter(_) | ApiRequest::RemoveRaftVoter(_)
                if lane != Lane::Controllers && self.can_forward(replica) =>
            {
                return self.forward(replica, requester, request);
            }
            ApiRequest::AddRaftVoter(request) => {
                return self.add_voter(now, replica, requester, &request, responses);
            }
            ApiRequest::RemoveRaftVoter(request) => {
                return self.remove_voter(now, replica, requester, &request, responses);
            }
            ApiRequest::UpdateFeatures(request) => {
                return self.update_features(now, replica, requester, &request, responses);
            }
            ApiRequest::AlterPartitionReassignments(request) => {
                return self.alter_reassignment(now, replica, requester, request, responses);
            }
            ApiRequest::ListPartitionReassignments(request) => {
                self.list_reassignments(now, replica, &request).into()
            }
            ApiRequest::IncrementalAlterConfigs(ref altered)
                if lane != Lane::Controllers
                    && self.changes_policy(altered)
                    && self.can_forward(replica) =>
            {
                return self.forward(replica, requester, request);
            }
            ApiRequest::IncrementalAlterConfigs(request) => {
                return self.alter_configs(now, replica, requester, &request, responses);
            }
            ApiRequest::DescribeConfigs(request) => self.describe_configs(replica, &request).into(),
            ApiRequest::DescribeLogDirs(request) => {
                self.describe_log_dirs(replica, &request).into()
            }
            ApiRequest::UpdateRaftVoter(request) => {
                ApiResponse::UpdateRaftVoter(self.update_raft_voter(now, replica, &request))
            }
            // A node that has users or rules answers before this.
            ApiRequest::DescribeAcls(_)
            | ApiRequest::CreateAcls(_)
            | ApiRequest::DeleteAcls(_)
            | ApiRequest::DescribeUserScramCredentials(_)
            | ApiRequest::AlterUserScramCredentials(_) => answer_without_security(&request),
            ApiRequest::SaslHandshake(_) | ApiRequest::SaslAuthenticate(_) => {
                unreachable!("connections answer these themselves")
            }
            ApiRequest::Vote(_)
            | ApiRequest::BeginQuorumEpoch(_)
            | ApiRequest::EndQuorumEpoch(_)
            | ApiRequest::FetchSnapshot(_) => {
                unreachable!("raft requests are offered on controller listeners only")
            }
        };
        responses.push(requester.answer(response));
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
        self.respond_to_committed(high_watermark, responses);
        self.groups.release(replica, high_watermark, responses);
        self.wake_readers(now, replica, responses);
        self.retry_changes(now, replica, responses);
    }

    /// This node does not lead any more: whoever waits is told to look for the leader.
    pub fn on_leadership_lost(&mut self, replica: &mut Replica, responses: &mut Vec<Answer>) {
        self.fail_appends(replica, responses);
        self.fail_readers(replica, responses);
        self.fail_changes(responses);
        self.confirmations.close(responses);
        self.groups.close(responses);
    }

    /// Connections of this lane are gone: nothing that waits for them is done or answered any more.
    /// What is appended stays appended.
    pub fn forget(&mut self, lane: Lane, gone: &[ConnectionId]) {
        if gone.is_empty() {
            return;
        }
        let is_gone = |requester: Requester| {
            requester.lane == lane && gone.contains(&requester.origin.connection)
        };
        self.appends.retain(|append| !is_gone(append.requester()));
        self.held.forget(&is_gone);
        self.forget_readers(&is_gone);
        self.checks.forget(&is_gone);
        self.describing.forget(&is_gone);
        self.changes.forget(&is_gone);
        self.confirmations.forget(&is_gone);
        self.forwards.forget(&is_gone);
        self.groups.forget(&is_gone);
        self.searches.forget(&is_gone);
    }

    /// Answers what has waited long enough.
    pub fn on_tick(&mut self, now: Now, replica: &mut Replica, responses: &mut Vec<Answer>) {
        self.serve_held(now, replica, responses);
        // What was committed in this turn is not late.
        if let Some(high_watermark) = replica.raft().high_watermark()
            && replica.raft().role() == Role::Leader
        {
            self.respond_to_committed(high_watermark, responses);
        }
        self.serve_confirmed(now, replica, responses);
        self.sweep_readers(now, replica, responses);
        self.ahead.on_tick(now.instant, replica);
        self.sweep_appends(now, replica, responses);
        self.groups
            .on_tick(now, replica, &self.identity.topic_name, responses);
        self.searches.advance(replica, responses);
        if self.are_changes_due(now) {
            self.retry_changes(now, replica, responses);
        }
    }

    /// 129 if the client looks for another cluster or node: it has old addresses (KIP-1242).
    fn api_versions(
        &self,
        replica: &Replica,
        kind: ListenerKind,
        version: i16,
        request: &ApiVersionsRequest,
    ) -> ApiVersionsResponse {
        let mut response = api_versions_response(kind, version, request);
        if let Some(record) = replica.raft().voters_record() {
            // Kafka's tools show nothing while the epoch is -1.
            response.finalized_features_epoch = record.offset.0.max(0);
            response.finalized_features = vec![FinalizedFeature {
                name: KRAFT_VERSION_FEATURE.to_owned(),
                max_version_level: 1,
                min_version_level: 1,
            }];
        }
        let expected = request.cluster_id.as_ref();
        let is_other = expected.is_some_and(|id| {
            self.identity.is_other_cluster(id) || request.node_id != self.identity.node_id
        });
        if is_other && response.error_code.is_none() {
            response = ApiVersionsResponse {
                error_code: REBOOTSTRAP_REQUIRED,
                ..Default::default()
            };
        }
        response
    }

    /// This node has taken the cluster id of its quorum.
    #[doc(hidden)]
    pub fn set_identity(&mut self, identity: Arc<Identity>) {
        self.identity = identity;
    }

    /// The id of the cluster as far as it is known.
    fn cluster_id(&self, replica: &Replica) -> String {
        let known = self.identity.known_cluster_id();
        known
            .or(replica.cluster_id())
            .unwrap_or_default()
            .to_owned()
    }

    // ---- what answers share --------------------------------------------------------------------

    /// Whether a partition of a request is not the one log that is here. From version 13 on Fetch
    /// and Produce name a topic by id only.
    fn topic_fault(
        &self,
        requester: Requester,
        name: &str,
        topic_id: Uuid,
        partition: i32,
    ) -> Option<ErrorCode> {
        let by_id = requester.origin.version >= 13;
        if by_id && topic_id != Uuid(self.identity.topic_id) {
            return Some(ErrorCode::UNKNOWN_TOPIC_ID);
        }
        if (!by_id && name != self.identity.topic_name) || partition != 0 {
            return Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        }
        None
    }

    /// Where clients are sent, if they can be told.
    fn host(&self, leader: &LeaderInfo) -> Option<NodeId> {
        leader.leader_id.and_then(|id| self.directory.host_of(id))
    }

    /// Whether this node is where clients read: it leads within its lease, or it follows a
    /// leader that serves none.
    /// Appends it takes only if it leads.
    fn serves_reads(&self, replica: &Replica) -> bool {
        let raft = replica.raft();
        match raft.role() {
            // Who knows nothing to be committed has nothing to be wrong about: its readers wait.
            Role::Leader => self.has_lease || raft.high_watermark().is_none(),
            Role::Follower => {
                !self.lags && self.host(&raft.leader_info()) == Some(self.identity.node_id)
            }
            _ => false,
        }
    }

    fn leader_id_and_epoch(&self, leader: &LeaderInfo) -> LeaderIdAndEpoch {
        LeaderIdAndEpoch {
            leader_id: self.host(leader).unwrap_or(-1),
            leader_epoch: leader.epoch,
        }
    }

    fn broker_endpoint(&self, leader: &LeaderInfo) -> Vec<BrokerEndpoint> {
        let host = self.host(leader);
        let endpoint = host.and_then(|id| self.directory.get(id).map(|endpoint| (id, endpoint)));
        endpoint
            .map(|(node_id, endpoint)| BrokerEndpoint {
                node_id,
                host: endpoint.host.to_string(),
                port: i32::from(endpoint.port),
                rack: None,
            })
            .into_iter()
            .collect()
    }
}

fn positive_ms(ms: i32) -> u64 {
    u64::try_from(ms).unwrap_or(0)
}
