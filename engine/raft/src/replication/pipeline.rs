//! Pipelined Fetch: a follower keeps several Fetches in flight, so that it receives new records
//! while it flushes earlier ones. KIP-595 ("On Performance") leaves this open.
//!
//! A *session* is a sequence of Fetches that the leader answers in order, each response starting
//! where the previous one ended. The follower offers a session in an ordinary Fetch, and the leader
//! accepts by returning the next offset. A leader that ignores the offer, such as Kafka, is fetched
//! from one request at a time.
//!
//! ```text
//! follower                           leader
//!    | -- Fetch(flushed 10) ------->   |
//!    | -- Fetch(flushed 10) ------->   |
//!    | <------- records 10..14 -----   |
//!    | <------- records 14..17 -----   |  sent before 10..14 is acknowledged
//!    | -- Fetch(flushed 14) ------->   |
//! ```
//!
//! A session is never repaired. Anything unexpected ends it, and the next Fetch opens a new one at
//! the flushed offset. Sessions do not change what is acknowledged: only the flushed offset in a
//! Fetch, validated against the leader's log. Separate acknowledgements would cost two more
//! messages for each write group.

use crate::message::{FetchRequest, FetchResponse, FetchSession};
use crate::mutant::Mutant;
use crate::output::{Outputs, RequestId, RequestToken};
use crate::raft::{Raft, State};
use alloc::collections::VecDeque;
use quorate_types::{BatchMeta, Instant, NodeId, Offset, ReplicaKey};

/// The maximum number of Fetch requests that one replica may have in flight, and so the upper limit
/// of `fetch.pipeline.depth`.
pub const FETCH_PIPELINE_DEPTH_MAX: usize = 16;

/// Returns the pipeline depth for a round-trip time. On a fast link, extra Fetches cost more CPU
/// time than they save.
fn depth_for_round_trip(round_trip_us: u64) -> usize {
    match usize::try_from(round_trip_us).unwrap_or(usize::MAX) {
        ..800 => 1,
        us => (2 + us / 400).min(FETCH_PIPELINE_DEPTH_MAX),
    }
}

/// The follower's side of a pipelined Fetch session.
#[derive(Clone, Debug)]
pub(crate) struct FollowerSession {
    id: i64,
    /// The limit on outstanding Fetches plus unflushed responses. It never shrinks, because each
    /// flush must free a slot for the Fetch that acknowledges it.
    pipeline_depth: usize,
    /// The number of responses received in this session.
    response_count: u64,
    /// The outstanding Fetch requests with their deadlines, oldest first.
    in_flight: VecDeque<(RequestId, Instant)>,
    /// The end offset of each response whose records are not flushed yet.
    unflushed_response_ends: VecDeque<Offset>,
}

impl FollowerSession {
    fn new(id: i64) -> Self {
        Self {
            id,
            pipeline_depth: 0,
            // The opening Fetch has already been answered.
            response_count: 1,
            in_flight: VecDeque::new(),
            unflushed_response_ends: VecDeque::new(),
        }
    }

    /// Returns the number of outstanding Fetches plus unflushed responses. Limiting this sum bounds
    /// the memory of a follower with a slow disk.
    fn used_window_slots(&self) -> usize {
        self.in_flight.len() + self.unflushed_response_ends.len()
    }

    fn is_request_in_flight(&self, id: RequestId) -> bool {
        self.in_flight.iter().any(|(waiting, _)| *waiting == id)
    }
}

/// The leader's side of a pipelined Fetch session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderSession {
    id: i64,
    /// The position at which the next response starts.
    next_send_position: NextSendPosition,
    /// The latest high watermark that the follower has received or is about to receive.
    pub(crate) sent_high_watermark: Option<Offset>,
    response_pacer: ResponsePacer,
    fetch_arrival_times: FetchArrivalTimes,
}

/// The arrival times of the most recent Fetches in a session.
#[derive(Clone, Copy, Debug)]
struct FetchArrivalTimes {
    count: u64,
    /// A ring buffer of arrival times, indexed by the Fetch's number in the session.
    recent_times: [Instant; FETCH_ARRIVAL_TIMES_MAX],
}

/// The number of Fetch arrival times kept per session, which exceeds the maximum number in flight.
const FETCH_ARRIVAL_TIMES_MAX: usize = 2 * FETCH_PIPELINE_DEPTH_MAX;

impl FetchArrivalTimes {
    fn from_first_fetch(now: Instant) -> Self {
        let mut arrivals = Self {
            count: 0,
            recent_times: [now; FETCH_ARRIVAL_TIMES_MAX],
        };
        arrivals.push(now);
        arrivals
    }

    fn push(&mut self, now: Instant) {
        self.count += 1;
        self.recent_times[arrival_ring_index(self.count)] = now;
    }

    /// Returns the arrival time of the Fetch with the given number, if it is still recorded.
    fn arrival_time(&self, number: u64) -> Option<Instant> {
        let age = self.count.checked_sub(number)?;
        (number > 0 && age < FETCH_ARRIVAL_TIMES_MAX as u64)
            .then(|| self.recent_times[arrival_ring_index(number)])
    }
}

fn arrival_ring_index(number: u64) -> usize {
    usize::try_from(number % FETCH_ARRIVAL_TIMES_MAX as u64).unwrap_or_default()
}

/// Paces the responses of a pipelined Fetch session.
///
/// Responding to each record immediately would use up all waiting Fetches at once, and the next
/// record would wait a full round trip. So the second half of the window is spread over the
/// round-trip time.
#[derive(Clone, Copy, Debug, Default)]
struct ResponsePacer {
    /// The number of Fetches awaiting a response.
    waiting_fetches: u32,
    /// The highest number of Fetches that have waited at once, as an estimate of the follower's
    /// pipeline depth.
    estimated_pipeline_depth: u32,
    last_sent_at: Instant,
    /// The end offset and send time of the response whose round trip is being measured.
    pending_round_trip_sample: Option<(Offset, Instant)>,
    /// The smoothed time from sending a response to receiving its acknowledgement.
    round_trip_ns: u64,
}

impl ResponsePacer {
    fn add_waiting_fetch(&mut self) {
        self.waiting_fetches += 1;
        self.estimated_pipeline_depth = self.estimated_pipeline_depth.max(self.waiting_fetches);
    }

    fn on_records_sent(&mut self, end: Offset) {
        self.pending_round_trip_sample
            .get_or_insert((end, self.last_sent_at));
    }

    fn on_acknowledged(&mut self, now: Instant, offset: Offset) {
        if let Some((_, sent_at)) = self
            .pending_round_trip_sample
            .take_if(|(end, _)| *end <= offset)
        {
            let round_ns = now.0.saturating_sub(sent_at.0);
            self.round_trip_ns = match self.round_trip_ns {
                0 => round_ns,
                before => before - before / 4 + round_ns / 4,
            };
        }
    }

    /// Returns the earliest send time for the next response while earlier ones are unacknowledged.
    fn next_send_at(&self) -> Instant {
        if self.waiting_fetches * 2 > self.estimated_pipeline_depth {
            return Instant::default();
        }
        Instant(
            self.last_sent_at.0
                + self.round_trip_ns / u64::from(self.estimated_pipeline_depth.max(1)),
        )
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextSendPosition {
    From(Offset),
    /// The next response starts where the response to this request ends. That end offset has not
    /// been reported with `on_records_sent` yet.
    After(RequestToken),
}

impl LeaderSession {
    pub(crate) fn new(now: Instant, id: i64, request: &FetchRequest) -> Self {
        Self {
            id,
            fetch_arrival_times: FetchArrivalTimes::from_first_fetch(now),
            next_send_position: NextSendPosition::From(request.fetch_offset),
            sent_high_watermark: request.high_watermark.filter(|known| *known >= Offset(0)),
            response_pacer: ResponsePacer::default(),
        }
    }

    pub(crate) fn has_same_id(&self, session: FetchSession) -> bool {
        self.id == session.id
    }

    /// Returns the offset at which the next response starts, if known.
    pub(crate) fn next_offset(&self) -> Option<Offset> {
        match self.next_send_position {
            NextSendPosition::From(offset) => Some(offset),
            NextSendPosition::After(_) => None,
        }
    }

    /// Keeps the previous session's send position, for the planted bug [`Mutant::SentOffsetKept`].
    pub(crate) fn inherit_send_position(&mut self, before: Self) {
        self.next_send_position = before.next_send_position;
    }

    /// Records that another Fetch is awaiting its response.
    pub(crate) fn add_waiting_fetch(&mut self) {
        self.response_pacer.add_waiting_fetch();
    }

    /// Records that a waiting Fetch is being answered.
    pub(crate) fn on_fetch_answered(
        &mut self,
        now: Instant,
        token: RequestToken,
        has_records: bool,
    ) {
        self.response_pacer.waiting_fetches = self.response_pacer.waiting_fetches.saturating_sub(1);
        if has_records {
            self.next_send_position = NextSendPosition::After(token);
            self.response_pacer.last_sent_at = now;
        }
    }

    /// Records the end offset of the response `token`. Reports from an earlier session are ignored.
    fn on_records_sent(&mut self, token: RequestToken, end: Offset) {
        if self.next_send_position == NextSendPosition::After(token) {
            self.next_send_position = NextSendPosition::From(end);
            self.response_pacer.on_records_sent(end);
        }
    }

    /// Records a Fetch. Returns the arrival time of the latest Fetch whose response the follower
    /// has received, which is a lower bound for its last contact with this leader.
    pub(crate) fn on_fetch(&mut self, now: Instant, request: &FetchRequest) -> Option<Instant> {
        self.response_pacer
            .on_acknowledged(now, request.fetch_offset);
        self.fetch_arrival_times.push(now);
        request
            .session
            .and_then(|session| self.fetch_arrival_times.arrival_time(session.answers))
    }

    /// Returns when to send new records to the follower. They are due immediately if it has
    /// acknowledged everything sent so far.
    pub(crate) fn next_records_send_at(&self, acknowledged: Option<Offset>) -> Instant {
        if acknowledged >= self.next_offset() {
            return Instant::default();
        }
        self.response_pacer.next_send_at()
    }
}

impl Raft {
    /// Adapts the Fetch pipeline depth to the round-trip time to the leader.
    ///
    /// Lowering the depth requires a new session and connection, so it is only lowered if twice the
    /// round-trip time would also lower it.
    pub fn on_round_trip(&mut self, round_trip_us: u64) {
        let depth = &mut self.config.fetch_pipeline_depth;
        let wanted = depth_for_round_trip(round_trip_us);
        if wanted > *depth || depth_for_round_trip(round_trip_us.saturating_mul(2)) < *depth {
            *depth = wanted;
        }
    }

    /// Reports the end offset (exclusive) of the records that the driver attached to a Fetch
    /// response. Only required for responses that have both records and a
    /// [`next_offset`](FetchResponse::next_offset).
    pub fn on_records_sent(&mut self, replica: ReplicaKey, token: RequestToken, end: Offset) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.replica_progress_mut(replica)
            && let Some(session) = &mut progress.pipeline_session
        {
            session.on_records_sent(token, end);
        }
    }

    /// Returns whether a pipelined Fetch is stale: its session has ended, or it acknowledges less
    /// than an earlier one. Its offset must be ignored, because the replica may have restarted
    /// since.
    pub(crate) fn is_stale_pipelined_fetch(&mut self, request: &FetchRequest) -> bool {
        let ended_counts = self.has_planted_bug(Mutant::EndedSessionCounts);
        let may_take_back = self.has_planted_bug(Mutant::AcknowledgementTakenBack);
        let (State::Leader(leader), Some(session)) = (&mut self.state, request.session) else {
            return false;
        };
        let serving = leader.replica_progress_mut(request.replica);
        let serving = serving.and_then(|progress| {
            Some((
                progress.pipeline_session.as_ref()?,
                progress.flushed_end_offset,
            ))
        });
        let is_current = serving.is_some_and(|(serving, end)| {
            let takes_back = Some(request.fetch_offset) < end;
            (serving.has_same_id(session) || ended_counts) && (!takes_back || may_take_back)
        });
        !session.is_first() && !is_current
    }

    /// Ends a replica's pipelining session on the leader. The session's remaining Fetches get empty
    /// responses.
    pub(crate) fn end_leader_session(&mut self, replica: ReplicaKey) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.replica_progress_mut(replica)
        {
            progress.pipeline_session = None;
        }
    }

    /// Creates the session to offer in the next Fetch, or returns `None` if pipelining is disabled.
    pub(crate) fn offer_pipeline_session(&mut self) -> Option<FetchSession> {
        if self.config.fetch_pipeline_depth < 2 {
            return None;
        }
        let id =
            i64::try_from(self.rng.next_below(i64::MAX.unsigned_abs())).unwrap_or_default() + 1;
        let State::Follower(follower) = &mut self.state else {
            return None;
        };
        follower.offered_session_id = Some(id);
        Some(FetchSession { id, answers: 0 })
    }

    /// Consumes response `id` and returns `true` if the pipelining session expects it next. An
    /// out-of-order response means that one was lost, and ends the session.
    pub(crate) fn accept_pipelined_response(&mut self, from: NodeId, id: RequestId) -> bool {
        let leader_id = self.leader_id();
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        let Some(session) = follower
            .pipeline_session
            .as_mut()
            .filter(|_| leader_id == Some(from))
        else {
            return false;
        };
        if session
            .in_flight
            .pop_front_if(|(waiting, _)| *waiting == id)
            .is_some()
        {
            session.response_count += 1;
            return true;
        }
        if session.is_request_in_flight(id) {
            follower.pipeline_session = None;
        }
        false
    }

    /// Ends the pipelining session if the failed request `id` belongs to it, and returns whether it
    /// did.
    pub(crate) fn end_session_on_failed_request(&mut self, from: NodeId, id: RequestId) -> bool {
        let is_leader = self.leader_id() == Some(from);
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        let session = follower
            .pipeline_session
            .take_if(|session| is_leader && session.is_request_in_flight(id));
        session.is_some()
    }

    pub(crate) fn end_follower_session(&mut self) {
        if let State::Follower(follower) = &mut self.state {
            follower.pipeline_session = None;
            follower.offered_session_id = None;
        }
    }

    pub(crate) fn is_pipelining(&self) -> bool {
        matches!(&self.state, State::Follower(follower) if follower.pipeline_session.is_some())
    }

    /// Returns whether pipelined batches do not start at the local log end. A response was then
    /// lost, and the records must be fetched again.
    pub(crate) fn has_gap_before_batches(&self, batches: &[BatchMeta]) -> bool {
        let first = batches.first().map(|batch| batch.base_offset);
        self.is_pipelining() && first.is_some_and(|first| first != self.log.end())
    }

    /// Updates the pipelining session after a Fetch response. The session ends if the leader's next
    /// offset differs from the local log end, or if the pipeline depth was lowered.
    pub(crate) fn update_session(&mut self, response: &FetchResponse, has_records: bool) {
        let end = self.log.end();
        let State::Follower(follower) = &mut self.state else {
            return;
        };
        if let Some(id) = follower.offered_session_id.take()
            && self.config.fetch_pipeline_depth > 1
        {
            follower.pipeline_session = Some(FollowerSession::new(id));
        }
        let goes_on = response.next_offset == Some(end);
        match &mut follower.pipeline_session {
            Some(session)
                if goes_on && session.pipeline_depth <= self.config.fetch_pipeline_depth =>
            {
                if has_records {
                    session.unflushed_response_ends.push_back(end);
                }
            }
            session => *session = None,
        }
    }

    /// Sends pipelined Fetches until the window is full. Each flush frees a slot, so it is
    /// acknowledged immediately.
    pub(crate) fn send_pipelined_fetches(&mut self, now: Instant, out: &mut Outputs) {
        let flushed = self.log.flushed_offset();
        let depth = self.config.fetch_pipeline_depth;
        loop {
            let State::Follower(follower) = &mut self.state else {
                return;
            };
            let Some(session) = &mut follower.pipeline_session else {
                return;
            };
            while session
                .unflushed_response_ends
                .pop_front_if(|end| *end <= flushed)
                .is_some()
            {}
            session.pipeline_depth = session.pipeline_depth.max(depth);
            if session.used_window_slots() >= session.pipeline_depth {
                return;
            }
            let session = FetchSession {
                id: session.id,
                answers: session.response_count,
            };
            let sent = self.send_pipelined_fetch(now, session, out);
            if let State::Follower(follower) = &mut self.state
                && let Some(session) = &mut follower.pipeline_session
            {
                session.in_flight.push_back(sent);
            }
        }
    }

    /// Returns the time at which the oldest pipelined Fetch times out.
    pub(crate) fn session_deadline(&self) -> Option<Instant> {
        let State::Follower(follower) = &self.state else {
            return None;
        };
        let oldest = follower.pipeline_session.as_ref()?.in_flight.front()?;
        Some(oldest.1)
    }

    /// Extends the deadlines of all pipelined Fetches to `from`, because a response is still
    /// arriving. Returns whether any are in flight.
    pub(crate) fn extend_session_deadlines(&mut self, now: Instant, from: NodeId) -> bool {
        let later = now.plus_ms(self.config.request_timeout_ms);
        let is_leader = self.leader_id() == Some(from);
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        let Some(session) = follower.pipeline_session.as_mut().filter(|_| is_leader) else {
            return false;
        };
        for (_, overdue_at) in &mut session.in_flight {
            *overdue_at = later;
        }
        !session.in_flight.is_empty()
    }

    /// Ends the pipelining session and backs off if its oldest Fetch has timed out.
    pub(crate) fn expire_session(&mut self, now: Instant) {
        if let Some(leader_id) = self.leader_id()
            && self
                .session_deadline()
                .is_some_and(|overdue| overdue <= now)
        {
            self.end_follower_session();
            self.requests.on_failure(now, leader_id, &mut self.rng);
        }
    }
}
