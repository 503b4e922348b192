//! Answers clients: appends that wait for their commit, reads of committed records, and questions
//! about the quorum.
//!
//! Runs on the raft loop, beside the replica. An append is answered after its commit and never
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
use crate::replica::{ReadId, Replica};
use checks::Checks;
pub use checks::{BatchCheck, BatchChecked, BatchRules};
pub use configs::NodeDescription;
pub use forwards::Forward;
use held::Held;
pub use leader_says::LeaderQuestion;
use produce::Append;
pub use producer_ids::{ProducerIds, random_u64};
use quorate_net::apis::api_versions_response;
use quorate_net::apis::refusals::with_error;
use quorate_net::connection_set::{AnswerRoom, ConnectionId, ConnectionSet, Origin};
use quorate_net::peers::directory::Directory;
use quorate_net::problems::Problems;
use quorate_net::raft_wire::Identity;
use quorate_net::raft_wire::process_to_wire;
use quorate_net::security::answer_without_security;
use quorate_net::throttle::Throttle;
use quorate_net::wire::api_versions::{ApiVersionsRequest, ApiVersionsResponse, FinalizedFeature};
use quorate_net::wire::{BrokerEndpoint, LeaderIdAndEpoch, Uuid};
use quorate_net::{ApiRequest, ApiResponse, KRAFT_VERSION_FEATURE, ListenerKind};
use quorate_raft::{ErrorCode, Instant, LeaderInfo, NodeId, Offset, Role};
use reader::Reader;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// The client's addresses are those of another cluster or node (Kafka's REBOOTSTRAP_REQUIRED).
const REBOOTSTRAP_REQUIRED: ErrorCode = ErrorCode(129);

/// How often the log names a client that wants to join a consumer group.
const REFUSED_MEMBERS_INTERVAL_MS: u64 = 60_000;

/// Which set of connections a request came in on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// The controller listener's.
    Controllers,
    /// Clients that the raft loop serves itself.
    Clients,
    /// A client loop's.
    Loop(usize),
}

/// An answer on its way to the connection it belongs to.
#[derive(Debug)]
pub struct Answer {
    /// Whose set of connections.
    pub lane: Lane,
    /// Which request.
    pub origin: Origin,
    /// What is said.
    pub reply: Reply,
}

/// What a client hears.
#[derive(Debug)]
pub enum Reply {
    /// This.
    Response(ApiResponse),
    /// Nothing: done, and as the protocol has it never answered (acks=0).
    Silence,
    /// The connection is closed: the only way to tell who wants no answer (acks=0) that a batch was
    /// refused, with this error. It looks for the leader then, as it does with Kafka.
    HangUp(ErrorCode),
}

impl Answer {
    /// The response, if there is one.
    #[must_use]
    pub fn response(&self) -> Option<&ApiResponse> {
        match &self.reply {
            Reply::Response(response) => Some(response),
            Reply::Silence | Reply::HangUp(_) => None,
        }
    }

    /// Hands the answer to the set it belongs to.
    pub fn give(self, connections: &mut ConnectionSet) {
        match self.reply {
            Reply::Response(response) => connections.respond(self.origin, &response),
            Reply::Silence => connections.skip(self.origin),
            Reply::HangUp(_) => connections.hang_up(self.origin),
        }
    }
}

/// Who asked.
#[derive(Clone, Copy, Debug)]
struct Asker {
    lane: Lane,
    origin: Origin,
}

/// A connection in its lane.
type LineId = (Lane, ConnectionId);

impl Asker {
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
    node: NodeDescription,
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
    is_in_office: bool,
    refuses_appends: bool,
    /// How long an observer may lack committed records and still serve reads.
    observer_lag_max_ms: Option<u64>,
    /// This node is an observer that lacks them for longer.
    lags: bool,
    refused_members: Throttle,
    next_sweep: Instant,
    problems: Problems,
}

impl ClientService {
    /// A service for the log of `identity` that takes batches by these `rules`.
    #[must_use]
    pub fn new(
        identity: Arc<Identity>,
        directory: Directory,
        producer_ids: ProducerIds,
        rules: BatchRules,
    ) -> Self {
        Self {
            identity,
            directory,
            producer_ids,
            checks: Checks::new(rules),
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
            node: NodeDescription::default(),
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
            is_in_office: true,
            refuses_appends: false,
            observer_lag_max_ms: None,
            lags: false,
            refused_members: Throttle::new(1, REFUSED_MEMBERS_INTERVAL_MS),
            next_sweep: Instant(0),
            problems: Problems::default(),
        }
    }

    /// Names the problems of this list to whoever asks how the quorum is.
    pub fn set_problems(&mut self, problems: Problems) {
        self.problems = problems;
    }

    /// Has an observer refuse reads while it has lacked committed records for longer.
    pub fn set_observer_lag_max(&mut self, ms: Option<u64>) {
        self.observer_lag_max_ms = ms;
    }

    /// Says how much memory there is for answers with records. Without a word there is no bound.
    pub fn set_room(&mut self, room: AnswerRoom) {
        self.room = room;
    }

    /// Looks whether a leader is still one for sure. To be called before readers are answered:
    /// until then it counts what was found last.
    pub fn look_who_leads(&mut self, now: Now, replica: &Replica) {
        let raft = replica.raft();
        self.is_in_office = raft.leads_for_sure(now.instant);
        self.lags = self.observer_lag_max_ms.is_some_and(|max_ms| {
            let behind_ms = raft.behind_ms(now.instant);
            !raft.is_voter() && behind_ms.is_none_or(|ms| ms > max_ms)
        });
    }

    /// Where clients find the nodes.
    pub fn directory_mut(&mut self) -> &mut Directory {
        &mut self.directory
    }

    /// From now on appends are answered NOT_LEADER_OR_FOLLOWER: this node is about to leave.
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

    /// A request came in. Its answer goes into `answers`, now or later.
    pub fn on_request(
        &mut self,
        now: Now,
        replica: &mut Replica,
        lane: Lane,
        origin: Origin,
        request: ApiRequest,
        answers: &mut Vec<Answer>,
    ) {
        let asker = Asker { lane, origin };
        let response = match request {
            ApiRequest::Produce(request) => {
                return self.take_produce(now, replica, asker, request, answers);
            }
            request if self.needs_confirmation(replica, &request) => {
                return self.confirm(now, replica, asker, request, answers);
            }
            ApiRequest::Fetch(request) => {
                return self.fetch(now, replica, asker, &request, answers);
            }
            ApiRequest::ApiVersions(request) => {
                let kind = match lane {
                    Lane::Controllers => ListenerKind::Controller,
                    Lane::Clients | Lane::Loop(_) => ListenerKind::Client,
                };
                let mut response = self.api_versions(replica, kind, origin.version, &request);
                // Only a node says who it is, and only nodes need to know who answers.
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
                return self.list_offsets(replica, asker, &request, answers);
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
                return self.serve_group(now, replica, asker, request, answers);
            }
            ApiRequest::CreateTopics(_)
            | ApiRequest::DeleteTopics(_)
            | ApiRequest::DeleteRecords(_)
            | ApiRequest::CreatePartitions(_)
            | ApiRequest::AlterConfigs(_)
            | ApiRequest::ElectLeaders(_) => self.refuse_unsupported(asker, request),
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
                return self.wait_for_leader(asker, request);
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
                return self.forward(replica, asker, request);
            }
            ApiRequest::AddRaftVoter(request) => {
                return self.add_voter(now, replica, asker, &request, answers);
            }
            ApiRequest::RemoveRaftVoter(request) => {
                return self.remove_voter(now, replica, asker, &request, answers);
            }
            ApiRequest::UpdateFeatures(request) => {
                return self.update_features(now, replica, asker, &request, answers);
            }
            ApiRequest::AlterPartitionReassignments(request) => {
                return self.alter_reassignment(now, replica, asker, request, answers);
            }
            ApiRequest::ListPartitionReassignments(request) => {
                self.list_reassignments(now, replica, &request).into()
            }
            ApiRequest::IncrementalAlterConfigs(ref altered)
                if lane != Lane::Controllers
                    && self.changes_policy(altered)
                    && self.can_forward(replica) =>
            {
                return self.forward(replica, asker, request);
            }
            ApiRequest::IncrementalAlterConfigs(request) => {
                return self.alter_configs(now, replica, asker, &request, answers);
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
        answers.push(asker.answer(response));
    }

    /// The high watermark rose to here: appends below it are answered, readers get what is new.
    ///
    /// That counts also if this node led when it rose and has resigned since, as every leader does
    /// that hands over: what it took is committed.
    pub fn on_commit(
        &mut self,
        now: Now,
        replica: &mut Replica,
        high_watermark: Offset,
        answers: &mut Vec<Answer>,
    ) {
        self.answer_committed(high_watermark, answers);
        self.groups.release(replica, high_watermark, answers);
        self.wake_readers(now, replica, answers);
        self.retry_changes(now, replica, answers);
    }

    /// This node does not lead any more: whoever waits is told to look for the leader.
    pub fn on_leadership_lost(&mut self, replica: &mut Replica, answers: &mut Vec<Answer>) {
        self.fail_appends(replica, answers);
        self.fail_readers(replica, answers);
        self.fail_changes(answers);
        self.confirmations.close(answers);
        self.groups.close(answers);
    }

    /// Connections of this lane are gone: nothing that waits for them is done or answered any more.
    /// What is appended stays appended.
    pub fn forget(&mut self, lane: Lane, gone: &[ConnectionId]) {
        if gone.is_empty() {
            return;
        }
        let is_gone = |asker: Asker| asker.lane == lane && gone.contains(&asker.origin.connection);
        self.appends.retain(|append| !is_gone(append.asker()));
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
    pub fn on_tick(&mut self, now: Now, replica: &mut Replica, answers: &mut Vec<Answer>) {
        self.serve_held(now, replica, answers);
        // What was committed in this turn is not late.
        if let Some(high_watermark) = replica.raft().high_watermark()
            && replica.raft().role() == Role::Leader
        {
            self.answer_committed(high_watermark, answers);
        }
        self.serve_confirmed(now, replica, answers);
        self.sweep_readers(now, replica, answers);
        self.ahead.on_tick(now.instant, replica);
        self.sweep_appends(now, replica, answers);
        self.groups
            .on_tick(now, replica, &self.identity.topic_name, answers);
        self.searches.advance(replica, answers);
        if self.are_changes_due(now) {
            self.retry_changes(now, replica, answers);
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
        asker: Asker,
        name: &str,
        topic_id: Uuid,
        partition: i32,
    ) -> Option<ErrorCode> {
        let by_id = asker.origin.version >= 13;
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
            Role::Leader => self.is_in_office || raft.high_watermark().is_none(),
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
