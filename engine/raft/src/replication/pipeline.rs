//! Pipelined Fetch: a follower keeps several Fetches in flight, so that records come while it
//! flushes those before them (KIP-595, "On Performance", leaves this open).
//!
//! A session is a row of Fetches that the leader responds in order, each from where the response
//! before it ended. It begins with an ordinary Fetch that offers it; a leader that takes the offer
//! says where it goes on, and one that does not, such as Kafka's, leaves things as they are.
//! Whatever does not fit ends the session, and the next Fetch begins a new one at the flushed end:
//! nothing is ever repaired within it. What counts as acknowledged, and when, is the same with and
//! without sessions: the flushed end that a Fetch carries, checked against the leader's log.

use crate::message::{BatchMeta, FetchRequest, FetchResponse, FetchSession};
use crate::mutant::Mutant;
use crate::output::{Outputs, RequestId, RequestToken};
use crate::raft::{Raft, State};
use crate::types::{Instant, NodeId, Offset, ReplicaKey};
use alloc::collections::VecDeque;

/// The most Fetches that one replica may have in flight: the largest `fetch.pipeline.depth`.
pub const FETCH_PIPELINE_DEPTH_MAX: usize = 16;

/// The depth for a round trip. On a short one, more Fetches cost more CPU time than they save.
fn depth_for(round_trip_us: u64) -> usize {
    match usize::try_from(round_trip_us).unwrap_or(usize::MAX) {
        ..800 => 1,
        us => (2 + us / 400).min(FETCH_PIPELINE_DEPTH_MAX),
    }
}

/// A session as the follower sees it.
#[derive(Clone, Debug)]
pub(crate) struct Following {
    id: i64,
    /// The size of its window. It never shrinks: a flush must always make room for a Fetch.
    depth: usize,
    /// How many responses it has brought.
    answers: u64,
    /// Without a response, oldest first, each with when its response is overdue.
    in_flight: VecDeque<(RequestId, Instant)>,
    /// The log ends after the responses whose records are not flushed yet.
    unflushed: VecDeque<Offset>,
}

impl Following {
    fn new(id: i64) -> Self {
        Self {
            id,
            depth: 0,
            // To the Fetch that opened it.
            answers: 1,
            in_flight: VecDeque::new(),
            unflushed: VecDeque::new(),
        }
    }

    /// What the window holds: Fetches without a response, and responses that are not flushed.
    /// Bounding both bounds what a follower with a slow disk keeps in memory.
    fn in_window(&self) -> usize {
        self.in_flight.len() + self.unflushed.len()
    }

    fn is_awaiting(&self, id: RequestId) -> bool {
        self.in_flight.iter().any(|(waiting, _)| *waiting == id)
    }
}

/// A session as the leader sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Serving {
    id: i64,
    /// Where the next response begins.
    next: Next,
    /// The high watermark that the replica knows, or that a response is about to tell it.
    pub(crate) told: Option<Offset>,
    pace: Pace,
    fetches: Arrivals,
}

/// When the last Fetches of a session came.
#[derive(Clone, Copy, Debug)]
struct Arrivals {
    count: u64,
    /// By their number.
    at: [Instant; ARRIVALS_KEPT],
}

/// More than can be without a response.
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

    /// When Fetch `number` came, if that is known.
    fn of(&self, number: u64) -> Option<Instant> {
        let age = self.count.checked_sub(number)?;
        (number > 0 && age < ARRIVALS_KEPT as u64).then(|| self.at[place_of(number)])
    }
}

fn place_of(number: u64) -> usize {
    usize::try_from(number % ARRIVALS_KEPT as u64).unwrap_or_default()
}

/// When the responses of a session leave.
///
/// A response for each record would use up all Fetches within a moment. The next record would then
/// wait for the first Fetch to come round again. So the second half of them is spread over that
/// time.
#[derive(Clone, Copy, Debug, Default)]
struct Pace {
    /// Fetches without a response, and the most that there have been: the replica's window.
    waiting: u32,
    window: u32,
    sent_at: Instant,
    /// A response that is being timed: where it ends, and when it left.
    timed: Option<(Offset, Instant)>,
    /// From a response to the Fetch that acknowledges it, smoothed.
    round_ns: u64,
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
            self.round_ns = match self.round_ns {
                0 => round_ns,
                before => before - before / 4 + round_ns / 4,
            };
        }
    }

    /// When the next response may leave while earlier ones are not acknowledged.
    fn next_at(&self) -> Instant {
        if self.waiting * 2 > self.window {
            return Instant::default();
        }
        Instant(self.sent_at.0 + self.round_ns / u64::from(self.window.max(1)))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    From(Offset),
    /// Where this response ends, which is not known yet.
    After(RequestToken),
}

impl Serving {
    pub(crate) fn new(now: Instant, id: i64, request: &FetchRequest) -> Self {
        Self {
            id,
            fetches: Arrivals::of_first(now),
            next: Next::From(request.fetch_offset),
            told: request.high_watermark.filter(|known| *known >= Offset(0)),
            pace: Pace::default(),
        }
    }

    pub(crate) fn is(&self, session: FetchSession) -> bool {
        self.id == session.id
    }

    /// Where the next response begins, if that is known.
    pub(crate) fn next_offset(&self) -> Option<Offset> {
        match self.next {
            Next::From(offset) => Some(offset),
            Next::After(_) => None,
        }
    }

    /// The mistake [`Mutant::SentOffsetKept`].
    pub(crate) fn keep_next(&mut self, before: Self) {
        self.next = before.next;
    }

    /// A Fetch waits for its response.
    pub(crate) fn on_waiting(&mut self) {
        self.pace.on_waiting();
    }

    /// It gets a response, `has_records`: with some.
    pub(crate) fn on_responding(&mut self, now: Instant, token: RequestToken, has_records: bool) {
        self.pace.waiting = self.pace.waiting.saturating_sub(1);
        if has_records {
            self.next = Next::After(token);
            self.pace.sent_at = now;
        }
    }

    /// The response with records ended at `end`. Another response's end, of a session before, says
    /// nothing.
    fn on_sent(&mut self, token: RequestToken, end: Offset) {
        if self.next == Next::After(token) {
            self.next = Next::From(end);
            self.pace.on_sent(end);
        }
    }

    /// Another Fetch came. Since when the replica has heard of this leader for sure: it has had the
    /// response to an earlier one, which left after that had come.
    pub(crate) fn on_fetch(&mut self, now: Instant, request: &FetchRequest) -> Option<Instant> {
        self.pace.on_acknowledged(now, request.fetch_offset);
        self.fetches.push(now);
        request
            .session
            .and_then(|session| self.fetches.of(session.answers))
    }

    /// When new records are to be sent to a replica that has flushed up to `acknowledged`: at once
    /// if it waits for nothing else.
    pub(crate) fn records_due_at(&self, acknowledged: Option<Offset>) -> Instant {
        if acknowledged >= self.next_offset() {
            return Instant::default();
        }
        self.pace.next_at()
    }
}

impl Raft {
    /// Fits the depth of the pipeline to the round trip to the leader.
    ///
    /// A lower depth needs a new session and a new connection. So the depth falls only if twice the
    /// round trip would lower it too.
    pub fn on_round_trip(&mut self, round_trip_us: u64) {
        let (depth, wanted) = (
            &mut self.config.fetch_pipeline_depth,
            depth_for(round_trip_us),
        );
        if wanted > *depth || depth_for(round_trip_us.saturating_mul(2)) < *depth {
            *depth = wanted;
        }
    }

    /// The records of a Fetch response end at `end` (exclusive), whoever attached them says. Only
    /// responses that have a [`next_offset`](FetchResponse::next_offset) need it.
    pub fn on_records_sent(&mut self, replica: ReplicaKey, token: RequestToken, end: Offset) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.progress_of(replica)
            && let Some(session) = &mut progress.session
        {
            session.on_sent(token, end);
        }
    }

    /// Whether a Fetch belongs to a session that is over: it says nothing then, not even what is
    /// flushed, for the replica may have started anew since. So is one that takes back what an
    /// earlier one acknowledged.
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

    /// Ends the session of a replica's Fetches: those that wait, or are still to come, get their
    /// responses without anything.
    pub(crate) fn end_serving(&mut self, replica: ReplicaKey) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.progress_of(replica)
        {
            progress.session = None;
        }
    }

    /// The session that a lone Fetch to the leader offers.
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

    /// Whether this is the response that the session waits for. They come in order, so one that
    /// comes out of turn says that another was lost, and ends it.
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
            session.answers += 1;
            return true;
        }
        if session.is_awaiting(id) {
            follower.session = None;
        }
        false
    }

    /// Whether no response will come to a Fetch of the session, which ends it.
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

    /// Whether records that came in a session begin elsewhere than where this log ends. Between
    /// them there was a response that did not arrive: they are asked for again.
    pub(crate) fn is_gap(&self, batches: &[BatchMeta]) -> bool {
        let first = batches.first().map(|batch| batch.base_offset);
        self.is_pipelining() && first.is_some_and(|first| first != self.log.end())
    }

    /// The mistake [`Mutant::GapAppended`].
    pub(crate) fn appends_gap(&self, batches: &[BatchMeta]) -> bool {
        let first = batches.first().map(|batch| batch.base_offset);
        self.is_mutant(Mutant::GapAppended) && first > Some(self.log.end())
    }

    /// A Fetch got a response, `has_records`: with some that were appended. The session goes on if
    /// the leader goes on where this log ends.
    pub(crate) fn go_on_with_session(&mut self, response: &FetchResponse, has_records: bool) {
        let end = self.log.end();
        let State::Follower(follower) = &mut self.state else {
            return;
        };
        if let Some(id) = follower.offered_session.take()
            && self.config.fetch_pipeline_depth > 1
        {
            follower.session = Some(Following::new(id));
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

    /// Fills the window. Each flush makes room in it, so it is told at once.
    pub(crate) fn fetch_ahead(&mut self, now: Instant, out: &mut Outputs) {
        let (flushed, depth) = (self.log.flushed(), self.config.fetch_pipeline_depth);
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
                answers: session.answers,
            };
            let sent = self.send_behind(now, session, out);
            if let State::Follower(follower) = &mut self.state
                && let Some(session) = &mut follower.session
            {
                session.in_flight.push_back(sent);
            }
        }
    }

    /// When [`Self::expire_session`] has something to do.
    pub(crate) fn session_deadline(&self) -> Option<Instant> {
        let State::Follower(follower) = &self.state else {
            return None;
        };
        let oldest = follower.session.as_ref()?.in_flight.front()?;
        Some(oldest.1)
    }

    /// The response to the oldest Fetch of the session is still arriving, and the others wait for
    /// it. False: there is no session with that leader.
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

    /// A session whose oldest Fetch gets no response in time has failed, and its leader with it.
    pub(crate) fn expire_session(&mut self, now: Instant) {
        if let Some(leader_id) = self.leader_id()
            && self
                .session_deadline()
                .is_some_and(|overdue| overdue <= now)
        {
            self.end_session();
            self.requests.failed(now, leader_id, &mut self.rng);
        }
    }
}
