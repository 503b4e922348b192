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

use crate::message::{BatchMeta, FetchRequest, FetchResponse, FetchSession};
use crate::mutant::Mutant;
use crate::output::{Outputs, RequestId, RequestToken};
use crate::raft::{Raft, State};
use crate::types::{Instant, NodeId, Offset, ReplicaKey};
use alloc::collections::VecDeque;

/// The maximum number of Fetch requests that one replica may have in flight, and so the upper limit
/// of `fetch.pipeline.depth`.
pub const FETCH_PIPELINE_DEPTH_MAX: usize = 16;

/// Returns the pipeline depth for a round-trip time. On a fast link, extra Fetches cost more CPU
/// time than they save.
fn depth_for(round_trip_us: u64) -> usize {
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
    depth: usize,
    /// The number of responses received in this session.
    response_count: u64,
    /// The outstanding Fetch requests with their deadlines, oldest first.
    in_flight: VecDeque<(RequestId, Instant)>,
    /// The end offset of each response whose records are not flushed yet.
    unflushed: VecDeque<Offset>,
}

impl FollowerSession {
    fn new(id: i64) -> Self {
        Self {
            id,
            depth: 0,
            // The opening Fetch has already been answered.
            response_count: 1,
            in_flight: VecDeque::new(),
            unflushed: VecDeque::new(),
        }
    }

    /// Returns the number of outstanding Fetches plus unflushed responses. Limiting this sum bounds
    /// the memory of a follower with a slow disk.
    fn in_window(&self) -> usize {
        self.in_flight.len() + self.unflushed.len()
    }

    fn is_awaiting(&self, id: RequestId) -> bool {
        self.in_flight.iter().any(|(waiting, _)| *waiting == id)
    }
}

/// The leader's side of a pipelined Fetch session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderSession {
    id: i64,
    /// The position at which the next response starts.
    next: Next,
    /// The latest high watermark that the follower has received or is about to receive.
    pub(crate) sent_high_watermark: Option<Offset>,
    pace: Pace,
    fetches: Arrivals,
}

/// The arrival times of the most recent Fetches in a session.
#[derive(Clone, Copy, Debug)]
struct Arrivals {
    count: u64,
    /// A ring buffer of arrival times, indexed by the Fetch's number in the session.
    at: [Instant; ARRIVALS_KEPT],
}

/// The number of Fetch arrival times kept per session, which exceeds the maximum number in flight.
const ARRIVALS_KEPT: usize = 2 * FETCH_PIPELINE_DEPTH_MAX;

impl Arrivals {
    fn of_first(now: Instant) -> Self {
        let mut arrivals = Self {
            count: 0,
            at: [now; ARRIVALS_KEPT],
        };
        arrivals.push(now);
        arrivals
    }

    fn push(&mut self, now: Instant) {
        self.count += 1;
        self.at[place_of(self.count)] = now;
    }

    /// Returns the arrival time of the Fetch with the given number, if it is still recorded.
    fn of(&self, number: u64) -> Option<Instant> {
        let age = self.count.checked_sub(number)?;
        (number > 0 && age < ARRIVALS_KEPT as u64).then(|| self.at[place_of(number)])
    }
}

fn place_of(number: u64) -> usize {
    usize::try_from(number % ARRIVALS_KEPT as u64).unwrap_or_default()
}

/// Paces the responses of a pipelined Fetch session.
///
/// Responding to each record immediately would use up all waiting Fetches at once, and the next
/// record would wait a full round trip. So the second half of the window is spread over the
/// round-trip time.
#[derive(Clone, Copy, Debug, Default)]
struct Pace {
    /// The number of Fetches awaiting a response.
    waiting: u32,
    /// The highest number of Fetches that have waited at once, as an estimate of the follower's
    /// pipeline depth.
    window: u32,
    sent_at: Instant,
    /// The end offset and send time of the response whose round trip is being measured.
    timed: Option<(Offset, Instant)>,
    /// The smoothed time from sending a response to receiving its acknowledgement.
    round_trip_ns: u64,
}

impl Pace {
    fn on_waiting(&mut self) {
        self.waiting += 1;
        self.window = self.window.max(self.waiting);
    }

    fn on_sent(&mut self, end: Offset) {
        self.timed.get_or_insert((end, self.sent_at));
    }

    fn on_acknowledged(&mut self, now: Instant, offset: Offset) {
        if let Some((_, sent_at)) = self.timed.take_if(|(end, _)| *end <= offset) {
            let round_ns = now.0.saturating_sub(sent_at.0);
            self.round_trip_ns = match self.round_trip_ns {
                0 => round_ns,
                before => before - before / 4 + round_ns / 4,
            };
        }
    }

    /// Returns the earliest send time for the next response while earlier ones are unacknowledged.
    fn next_at(&self) -> Instant {
        if self.waiting * 2 > self.window {
            return Instant::default();
        }
        Instant(self.sent_at.0 + self.round_trip_ns / u64::from(self.window.max(1)))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    From(Offset),
    /// The next response starts where the response to this request ends. That end offset has not
    /// been reported with `on_records_sent` yet.
    After(RequestToken),
}

impl LeaderSession {
    pub(crate) fn new(now: Instant, id: i64, request: &FetchRequest) -> Self {
        Self {
            id,
            fetches: Arrivals::of_first(now),
            next: Next::From(request.fetch_offset),
            sent_high_watermark: request.high_watermark.filter(|known| *known >= Offset(0)),
            pace: Pace::default(),
        }
    }

    pub(crate) fn is(&self, session: FetchSession) -> bool {
        self.id == session.id
    }

    /// Returns the offset at which the next response starts, if known.
    pub(crate) fn next_offset(&self) -> Option<Offset> {
        match self.next {
            Next::From(offset) => Some(offset),
            Next::After(_) => None,
        }
    }

    /// Keeps the previous session's send position, to inject the bug [`Mutant::SentOffsetKept`].
    pub(crate) fn keep_next(&mut self, before: Self) {
        self.next = before.next;
    }

    /// Records that another Fetch is awaiting its response.
    pub(crate) fn on_waiting(&mut self) {
        self.pace.on_waiting();
    }

    /// Records that a waiting Fetch is being answered.
    pub(crate) fn on_responding(&mut self, now: Instant, token: RequestToken, has_records: bool) {
        self.pace.waiting = self.pace.waiting.saturating_sub(1);
        if has_records {
            self.next = Next::After(token);
            self.pace.sent_at = now;
        }
    }

    /// Records the end offset of the response `token`. Reports from an earlier session are ignored.
    fn on_sent(&mut self, token: RequestToken, end: Offset) {
        if self.next == Next::After(token) {
            self.next = Next::From(end);
            self.pace.on_sent(end);
        }
    }

    /// Records a Fetch. Returns the arrival time of the latest Fetch whose response the follower
    /// has received, which is a lower bound for its last contact with this leader.
    pub(crate) fn on_fetch(&mut self, now: Instant, request: &FetchRequest) -> Option<Instant> {
        self.pace.on_acknowledged(now, request.fetch_offset);
        self.fetches.push(now);
        request
            .session
            .and_then(|session| self.fetches.of(session.answers))
    }

    /// Returns when to send new records to the follower. They are due immediately if it has
    /// acknowledged everything sent so far.
    pub(crate) fn records_due_at(&self, acknowledged: Option<Offset>) -> Instant {
        if acknowledged >= self.next_offset() {
            return Instant::default();
        }
        self.pace.next_at()
    }
}

impl Raft {
    /// Adapts the Fetch pipeline depth to the round-trip time to the leader.
    ///
    /// Lowering the depth requires a new session and connection, so it is only lowered if twice the
    /// round-trip time would also lower it.
    pub fn on_round_trip(&mut self, round_trip_us: u64) {
        let depth = &mut self.config.fetch_pipeline_depth;
        let wanted = depth_for(round_trip_us);
        if wanted > *depth || depth_for(round_trip_us.saturating_mul(2)) < *depth {
            *depth = wanted;
        }
    }

    /// Reports the end offset (exclusive) of the records that the driver attached to a Fetch
    /// response. Only required for responses that have both records and a
    /// [`next_offset`](FetchResponse::next_offset).
    pub fn on_records_sent(&mut self, replica: ReplicaKey, token: RequestToken, end: Offset) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.progress_of(replica)
            && let Some(session) = &mut progress.session
        {
            session.on_sent(token, end);
        }
    }

    /// Returns whether a pipelined Fetch is stale: its session has ended, or it acknowledges less
    /// than an earlier one. Its offset must be ignored, because the replica may have restarted
    /// since.
    pub(crate) fn is_of_ended_session(&mut self, request: &FetchRequest) -> bool {
        let ended_counts = self.is_mutant(Mutant::EndedSessionCounts);
        let may_take_back = self.is_mutant(Mutant::AcknowledgementTakenBack);
        let (State::Leader(leader), Some(session)) = (&mut self.state, request.session) else {
            return false;
        };
        let serving = leader.progress_of(request.replica);
        let serving = serving.and_then(|progress| Some((progress.session.as_ref()?, progress.end)));
        let is_current = serving.is_some_and(|(serving, end)| {
            let takes_back = Some(request.fetch_offset) < end;
            (serving.is(session) || ended_counts) && (!takes_back || may_take_back)
        });
        !session.is_first() && !is_current
    }

    /// Ends a replica's pipelining session on the leader. The session's remaining Fetches get empty
    /// responses.
    pub(crate) fn end_pipeline_session(&mut self, replica: ReplicaKey) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.progress_of(replica)
        {
            progress.session = None;
        }
    }

    /// Creates the session to offer in the next Fetch, or returns `None` if pipelining is disabled.
    pub(crate) fn offer_session(&mut self) -> Option<FetchSession> {
        if self.config.fetch_pipeline_depth < 2 {
            return None;
        }
        let id = i64::try_from(self.rng.below(i64::MAX.unsigned_abs())).unwrap_or_default() + 1;
        let State::Follower(follower) = &mut self.state else {
            return None;
        };
        follower.offered_session = Some(id);
        Some(FetchSession { id, answers: 0 })
    }

    /// Consumes response `id` and returns `true` if the pipelining session expects it next. An
    /// out-of-order response means that one was lost, and ends the session.
    pub(crate) fn is_of_session(&mut self, from: NodeId, id: RequestId) -> bool {
        let leader_id = self.leader_id();
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        let Some(session) = follower
            .session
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
        if session.is_awaiting(id) {
            follower.session = None;
        }
        false
    }

    /// Ends the pipelining session if the failed request `id` belongs to it, and returns whether it
    /// did.
    pub(crate) fn fails_session(&mut self, from: NodeId, id: RequestId) -> bool {
        let is_leader = self.leader_id() == Some(from);
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        let session = follower
            .session
            .take_if(|session| is_leader && session.is_awaiting(id));
        session.is_some()
    }

    pub(crate) fn end_session(&mut self) {
        if let State::Follower(follower) = &mut self.state {
            follower.session = None;
            follower.offered_session = None;
        }
    }

    pub(crate) fn is_pipelining(&self) -> bool {
        matches!(&self.state, State::Follower(follower) if follower.session.is_some())
    }

    /// Returns whether pipelined batches do not start at the local log end. A response was then
    /// lost, and the records must be fetched again.
    pub(crate) fn is_gap(&self, batches: &[BatchMeta]) -> bool {
        let first = batches.first().map(|batch| batch.base_offset);
        self.is_pipelining() && first.is_some_and(|first| first != self.log.end())
    }

    /// Returns whether the injected bug [`Mutant::GapAppended`] applies to these batches.
    pub(crate) fn appends_gap(&self, batches: &[BatchMeta]) -> bool {
        let first = batches.first().map(|batch| batch.base_offset);
        self.is_mutant(Mutant::GapAppended) && first > Some(self.log.end())
    }

    /// Updates the pipelining session after a Fetch response. The session ends if the leader's next
    /// offset differs from the local log end, or if the pipeline depth was lowered.
    pub(crate) fn update_session(&mut self, response: &FetchResponse, has_records: bool) {
        let end = self.log.end();
        let State::Follower(follower) = &mut self.state else {
            return;
        };
        if let Some(id) = follower.offered_session.take()
            && self.config.fetch_pipeline_depth > 1
        {
            follower.session = Some(FollowerSession::new(id));
        }
        let goes_on = response.next_offset == Some(end);
        match &mut follower.session {
            Some(session) if goes_on && session.depth <= self.config.fetch_pipeline_depth => {
                if has_records {
                    session.unflushed.push_back(end);
                }
            }
            session => *session = None,
        }
    }

    /// Sends pipelined Fetches until the window is full. Each flush frees a slot, so it is
    /// acknowledged immediately.
    pub(crate) fn fetch_ahead(&mut self, now: Instant, out: &mut Outputs) {
        let flushed = self.log.flushed();
        let depth = self.config.fetch_pipeline_depth;
        loop {
            let State::Follower(follower) = &mut self.state else {
                return;
            };
            let Some(session) = &mut follower.session else {
                return;
            };
            while session
                .unflushed
                .pop_front_if(|end| *end <= flushed)
                .is_some()
            {}
            session.depth = session.depth.max(depth);
            if session.in_window() >= session.depth {
                return;
            }
            let session = FetchSession {
                id: session.id,
                answers: session.response_count,
            };
            let sent = self.send_pipelined(now, session, out);
            if let State::Follower(follower) = &mut self.state
                && let Some(session) = &mut follower.session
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
        let oldest = follower.session.as_ref()?.in_flight.front()?;
        Some(oldest.1)
    }

    /// Extends the deadlines of all pipelined Fetches to `from`, because a response is still
    /// arriving. Returns whether any are in flight.
    pub(crate) fn extend_session(&mut self, now: Instant, from: NodeId) -> bool {
        let later = now.plus_ms(self.config.request_timeout_ms);
        let is_leader = self.leader_id() == Some(from);
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        let Some(session) = follower.session.as_mut().filter(|_| is_leader) else {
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
            self.end_session();
            self.requests.on_failure(now, leader_id, &mut self.rng);
        }
    }
}
