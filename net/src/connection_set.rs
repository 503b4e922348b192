//! The accepted connections of one loop: sockets on the ring, frames in, responses out.
//!
//! `connection.rs` makes typed requests of the bytes, and the raft loop takes them. Here are the
//! limits: connections, bytes of requests and of responses, idle time. A sender above a limit is
//! not read from until it is below; a stranger's bad frame costs its connection and nobody else
//! anything.
//!
//! Memory is bounded twice. Every connection has a small share of its own, so that nobody's
//! greed keeps another one's short question from getting its response; what goes beyond the share
//! comes out of a common budget. What is kept in memory at most is the budget and the shares:
//! `connections x` [`SHARE_BYTES`], and as much again for one receive each.

mod budget;
pub mod descriptors;
mod leaving;
#[cfg(test)]
mod one_client;
mod open;
mod origin;
mod pauses;
mod pressure;
mod responses;
mod review;
mod sockets;
mod starved;
mod waits;
mod warnings;

pub use budget::{AnswerBudget, AnswerRoom, ConnectionCount, RequestBudget};
use open::{Editor, Entry, Open};
pub use origin::{ConnectionId, Origin};

use crate::{Connection, ConnectionError, LastRequest, Limits};
use leaving::Leaving;
use pauses::Pauses;
use quorate_raft::Instant;
use quorate_ring::{CompletionKind, Ring};
use quorate_security::{ConnectionSecurity, Gate, Verdict};
use quorate_wire::{ApiRequest, ListenerKind};
use std::collections::VecDeque;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use warnings::Warnings;

/// Room for the first receives of a connection: small requests fit, and an idle connection is
/// cheap.
const RECEIVE_BYTES_MIN: usize = 4 * 1024;

/// A connection may keep so many bytes of requests, and as many of responses, even if the common
/// budget has no room.
pub const SHARE_BYTES: usize = 64 * 1024;

/// Pause before accepting again when the process is out of descriptors or memory.
const ACCEPT_RETRY_MS: u64 = 100;

/// How often idle connections are looked for, and under pressure those to be closed.
const SWEEP_MS: u64 = 1_000;

/// How soon requests that wait for another loop's responses to leave are looked at again.
const EXHAUSTED_RETRY_MS: u64 = 20;

/// Bounds of a set.
#[derive(Clone, Debug)]
pub struct SetLimits {
    /// Connections at a time, counted together with other sets; further ones are closed at once.
    pub connections: Arc<ConnectionCount>,
    /// Bytes of requests beyond the connections' shares, those that arrive and those that get no
    /// response; counted together with other sets.
    pub requests: Arc<RequestBudget>,
    /// Bytes of responses, counted together with other sets.
    pub answers: Arc<AnswerBudget>,
    /// A connection that neither sends nor waits for this long is closed, and so is one that does
    /// not take a response for this long.
    pub idle_ms: u64,
    /// Bounds of one connection.
    pub connection: Limits,
}

/// Counters for logs and metrics.
#[derive(Clone, Copy, Debug, Default)]
pub struct SetStats {
    /// Connections accepted.
    pub accepted: u64,
    /// Connections refused because of the limit.
    pub refused: u64,
    /// Connections closed for what they sent.
    pub broken: u64,
    /// Connections closed for being idle.
    pub idle_closed: u64,
    /// Connections closed because a request took too long to arrive.
    pub late_closed: u64,
    /// Connections closed because memory was short and they kept some without using it.
    pub shed: u64,
}

const ACCEPT: u64 = 0;
const RECEIVE: u64 = 1;
const SEND: u64 = 2;
const OP_SHIFT: u32 = 48;
const INDEX_MASK: u64 = (1 << OP_SHIFT) - 1;

/// All accepted connections of one kind on one loop.
pub struct ConnectionSet {
    kind: ListenerKind,
    tag: u64,
    limits: SetLimits,
    listeners: Vec<Arc<OwnedFd>>,
    /// What each listener asks for; nothing if there are none.
    pub(crate) gates: Vec<Gate>,
    pub(crate) editor: Option<Editor>,
    silent_listeners: Vec<(usize, Instant)>,
    slots: Vec<Entry>,
    free: Vec<u32>,
    open: usize,
    /// Bytes of requests, of all connections.
    request_bytes: usize,
    /// Connections that would be read from if there were memory for it, the oldest first.
    starved: VecDeque<u32>,
    /// The one of them that may finish its frame although there is none.
    favoured: Option<u32>,
    /// Closed connections with requests that get no response.
    abandoned: Vec<ConnectionId>,
    /// Connections whose input may hold a whole request.
    ready: VecDeque<u32>,
    /// Connections to look after at the end of the turn.
    dirty: Vec<u32>,
    /// The memory for a response that goes to many.
    shared_body: Vec<u8>,
    leaving: Leaving,
    pauses: Pauses,
    next_sweep: Instant,
    /// The slot at which a paused review goes on, so that frequent changes starve no connection.
    next_reviewed: usize,
    now: Instant,
    stats: SetStats,
    received_bytes: u64,
    sent_bytes: u64,
    warnings: Warnings,
    waits: waits::Waits,
}

impl ConnectionSet {
    /// A set for `listeners`, whose completions carry `tag` in the top byte of their user data.
    #[must_use]
    #[doc(hidden)]
    pub fn listen(
        kind: ListenerKind,
        tag: u8,
        listeners: Vec<Arc<OwnedFd>>,
        gates: Vec<Gate>,
        limits: SetLimits,
    ) -> Self {
        Self {
            kind,
            tag: u64::from(tag) << 56,
            limits,
            silent_listeners: (0..listeners.len()).map(|i| (i, Instant(0))).collect(),
            listeners,
            gates,
            editor: None,
            slots: Vec::new(),
            free: Vec::new(),
            open: 0,
            request_bytes: 0,
            starved: VecDeque::new(),
            favoured: None,
            abandoned: Vec::new(),
            ready: VecDeque::new(),
            dirty: Vec::new(),
            shared_body: Vec::new(),
            leaving: Leaving::default(),
            pauses: Pauses::default(),
            next_sweep: Instant(0),
            next_reviewed: 0,
            now: Instant(0),
            stats: SetStats::default(),
            received_bytes: 0,
            sent_bytes: 0,
            warnings: Warnings::default(),
            waits: waits::Waits::default(),
        }
    }

    /// Counters.
    #[must_use]
    pub fn stats(&self) -> SetStats {
        self.stats
    }

    /// Open connections.
    #[must_use]
    pub fn open(&self) -> usize {
        self.open
    }

    /// Bytes of requests that are arriving or get no response.
    #[must_use]
    pub fn request_bytes(&self) -> usize {
        self.request_bytes
    }

    /// Bytes of responses that clients have not taken, of all sets that share the budget.
    #[must_use]
    pub fn answer_bytes(&self) -> usize {
        self.limits.answers.used()
    }

    /// When [`Self::on_tick`] has something to do next.
    #[must_use]
    #[inline(always)]
    pub fn next_deadline(&self) -> Option<Instant> {
        let sweep = (self.open > 0).then_some(self.next_sweep);
        let timers = [
            self.pauses.end,
            self.waits.due,
            self.leaving.next_deadline(),
        ];
        // Another loop may make the room that these wait for.
        let waits = self.waits_for_answers() || !self.starved.is_empty();
        if !waits && timers == [None; 3] && self.silent_listeners.is_empty() {
            return sweep;
        }
        let accept = self.silent_listeners.iter().map(|(_, at)| *at).min();
        let retry = waits.then(|| self.now.plus_ms(EXHAUSTED_RETRY_MS));
        Instant::earliest([accept, sweep, retry, Instant::earliest(timers)])
    }

    /// Accepts on listeners that are silent, closes idle connections.
    #[inline]
    pub fn on_tick(&mut self, ring: &mut Ring, now: Instant) {
        self.now = now;
        if self.pauses.end.is_some_and(|end| end <= now) {
            self.end_pause();
        }
        if self.waits.due.is_some_and(|due| due <= now) {
            self.end_waits();
        }
        let is_waiting =
            !self.silent_listeners.is_empty() || self.leaving.next_deadline().is_some();
        if is_waiting || now >= self.next_sweep {
            self.fire_timers(ring, now);
        }
    }

    #[cold]
    fn fire_timers(&mut self, ring: &mut Ring, now: Instant) {
        let listeners = &self.listeners;
        let tag = self.tag;
        self.silent_listeners.retain(|(index, at)| {
            let due = *at <= now;
            if due {
                ring.accept(&listeners[*index], tag | ACCEPT << OP_SHIFT | *index as u64);
            }
            !due
        });
        self.check_leaving(now);
        if now >= self.next_sweep {
            self.next_sweep = now.plus_ms(SWEEP_MS);
            self.close_idle(now);
            self.close_late(now);
            self.relieve(now);
            self.review(now);
        }
    }

    /// Takes a completion that carries this set's tag.
    pub fn on_completion(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        user: u64,
        kind: CompletionKind,
    ) {
        // The last tick was before the wait. A login may have expired since.
        self.now = now;
        let index = (user & INDEX_MASK & !self.tag) as u32;
        match kind {
            CompletionKind::Accepted { socket } => self.on_accepted(now, index as usize, socket),
            CompletionKind::AcceptEnded { .. } => {
                self.silent_listeners
                    .push((index as usize, now.plus_ms(ACCEPT_RETRY_MS)));
            }
            CompletionKind::Received { buf, result } => self.on_received(now, index, buf, result),
            CompletionKind::Sent { buf, result } => self.on_sent(ring, now, index, buf, result),
            other => panic!("not a completion of a connection: {other:?}"),
        }
    }

    #[cold]
    #[inline(never)]
    fn on_accepted(&mut self, now: Instant, listener: usize, socket: OwnedFd) {
        if !self.limits.connections.try_enter() {
            self.stats.refused += 1;
            self.warnings.refused(now, &socket, self.open);
            return;
        }
        // Responses are small and awaited: never held back for more to come.
        let _ = rustix::net::sockopt::set_tcp_nodelay(&socket, true);
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Entry::default());
            (self.slots.len() - 1) as u32
        });
        self.stats.accepted += 1;
        self.open += 1;
        let protocol = Connection::new(self.kind, self.limits.connection).hashing_elsewhere();
        let gate = self.gates.get(listener);
        let entered = gate.map(|gate| ConnectionSecurity::enter(gate, warnings::host_of(&socket)));
        let (security, login, fault) = match entered {
            None => (ConnectionSecurity::default(), None, None),
            Some(Ok((security, login))) => (security, login, None),
            Some(Err(error)) => (ConnectionSecurity::default(), None, Some(error)),
        };
        let open = Open::new(socket, security, protocol.with_login(login), now);
        self.slots[index as usize].open = Some(open);
        self.mark_dirty(index);
        if let Some(error) = fault {
            self.refuse(index, &error);
        }
    }

    /// Whether [`Self::next_request`] may give one.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty() && !self.limits.answers.is_exhausted()
    }

    /// Whether clients wait because of responses that others have not taken.
    #[must_use]
    pub fn waits_for_answers(&self) -> bool {
        !self.ready.is_empty() && self.limits.answers.is_exhausted()
    }

    /// The next whole request, of each connection in turn, while the budget for responses lasts.
    pub fn next_request(&mut self) -> Option<(Origin, ApiRequest)> {
        self.read_request(&mut [LastRequest::single()])
            .map(|(origin, request)| (origin, request.take()))
    }

    /// As [`Self::next_request`], into one of `places`, which serve only this set.
    #[doc(hidden)]
    pub fn read_request<'a, const N: usize>(
        &mut self,
        places: &'a mut [LastRequest; N],
    ) -> Option<(Origin, &'a mut ApiRequest)> {
        while !self.limits.answers.is_exhausted() {
            let index = self.ready.pop_front()?;
            let is_tight = self.limits.answers.is_tight();
            let entry = &mut self.slots[index as usize];
            let Some(open) = entry.open.as_mut() else {
                continue;
            };
            open.is_ready = false;
            // What leaves makes it ready again.
            if open.closing || open.is_held || (is_tight && open.counted.answers >= SHARE_BYTES) {
                continue;
            }
            let last = &mut places[index as usize % N];
            match open.protocol.read_request(last) {
                Ok(true) => {
                    let inbound = &mut last.inbound;
                    open.frame_ns = 0;
                    let (login, version) = (open.protocol.login(), inbound.header.api_version);
                    match open
                        .security
                        .authorize(self.now, login, &inbound.request, version)
                    {
                        Verdict::Pass if inbound.slot.is_older_backup() => {
                            let refusal = open.security.refuse_backup(self.now, &inbound.request);
                            if let Some(refusal) = refusal {
                                self.respond_for_guard(index, std::mem::take(inbound), refusal);
                                continue;
                            }
                        }
                        Verdict::Pass => {}
                        Verdict::Answer(response) => {
                            self.respond_for_guard(index, std::mem::take(inbound), *response);
                            continue;
                        }
                        Verdict::HangUp(error) => {
                            *last = LastRequest::default();
                            match error {
                                Some(error) => self.refuse(index, &error),
                                None => self.close(index),
                            }
                            continue;
                        }
                    }
                    open.name_sender(inbound);
                    if let Some((edit, _)) = self.editor {
                        edit(&open.security, &mut inbound.request, version);
                        last.template.clear();
                    }
                    if let ApiRequest::Produce(_) = inbound.request {
                        self.pauses.on_produce(open.received, inbound.frame_bytes);
                    }
                    open.requests_open += 1;
                    open.in_flight_bytes += inbound.frame_bytes;
                    let origin = Origin {
                        connection: ConnectionId {
                            index,
                            generation: entry.generation,
                        },
                        slot: inbound.slot,
                        version: inbound.header.api_version,
                        frame_bytes: inbound.frame_bytes,
                        received: open.received,
                    };
                    if open.protocol.may_have_request() || open.protocol.login().is_some() {
                        self.mark_ready(index);
                    }
                    self.settle(index);
                    return Some((origin, &mut places[index as usize % N].inbound.request));
                }
                Ok(false) if open.protocol.is_checking_password() => self.wait_for_password(index),
                Ok(false) => {
                    open.security.note_login(self.now, open.protocol.login());
                    self.settle(index);
                }
                Err(ConnectionError::Login(error)) => self.refuse_login(index, error),
                Err(error) => {
                    *last = LastRequest::default();
                    self.warnings.broken(self.now, &*open.socket, &error);
                    self.stats.broken += 1;
                    self.close(index);
                }
            }
        }
        None
    }

    /// Whether [`Self::take_abandoned`] has something.
    #[doc(hidden)]
    #[must_use]
    pub fn has_abandoned(&self) -> bool {
        !self.abandoned.is_empty()
    }

    /// Connections that were closed with requests that wait, since the last time this was asked:
    /// whoever still works for them may stop.
    pub fn take_abandoned(&mut self) -> Vec<ConnectionId> {
        std::mem::take(&mut self.abandoned)
    }

    /// Brings the sums over all connections up to date with one of them, and has it looked after.
    fn settle(&mut self, index: u32) {
        if self
            .count(index)
            .is_some_and(|open| !std::mem::replace(&mut open.is_dirty, true))
        {
            self.dirty.push(index);
        }
    }

    #[inline(always)]
    fn count(&mut self, index: u32) -> Option<&mut Open> {
        let open = self.slots[index as usize].open.as_mut()?;
        let now = open.account();
        let before = std::mem::replace(&mut open.counted, now);
        self.request_bytes = self.request_bytes - before.requests + now.requests;
        if before.requests.max(now.requests) > SHARE_BYTES {
            self.limits
                .requests
                .change(before.request_excess(), now.request_excess());
        }
        if now.answers > before.answers {
            self.limits.answers.add(now.answers - before.answers);
        } else if now.answers < before.answers {
            self.limits.answers.sub(before.answers - now.answers);
        }
        Some(open)
    }

    /// Marks a request as done without a response (acks=0).
    pub fn skip(&mut self, origin: Origin) {
        let index = origin.connection.index;
        if let Some(open) = self.finish(origin) {
            open.protocol.skip(origin.slot);
            // No send will follow, so whole requests that wait behind it are looked for now.
            self.mark_ready(index);
            self.settle(index);
        }
    }

    /// Ends the connection of a request instead of responding to it.
    pub fn hang_up(&mut self, origin: Origin) {
        if origin.slot.is_answered() {
            self.close_idle_admin(origin.connection);
        } else if self.finish(origin).is_some() {
            self.close(origin.connection.index);
        }
    }

    fn finish(&mut self, origin: Origin) -> Option<&mut Open> {
        let ConnectionId { index, generation } = origin.connection;
        let entry = &mut self.slots[index as usize];
        let open = entry
            .open
            .as_mut()
            .filter(|_| entry.generation == generation)?;
        open.requests_open -= 1;
        open.in_flight_bytes -= origin.frame_bytes;
        Some(open)
    }

    /// The input of a connection may hold a whole request.
    fn mark_ready(&mut self, index: u32) {
        if let Some(open) = self.slots[index as usize].open.as_mut()
            && !open.is_ready
        {
            open.is_ready = true;
            self.ready.push_back(index);
        }
    }

    fn mark_dirty(&mut self, index: u32) {
        if let Some(open) = self.slots[index as usize].open.as_mut()
            && !open.is_dirty
        {
            open.is_dirty = true;
            self.dirty.push(index);
        }
    }

    fn close(&mut self, index: u32) {
        let entry = &mut self.slots[index as usize];
        let Some(open) = entry.open.as_mut() else {
            return;
        };
        if !open.closing {
            open.closing = true;
            // Whatever is in flight on the socket ends now.
            let _ = rustix::net::shutdown(&open.socket, rustix::net::Shutdown::Both);
            if open.requests_open > 0 {
                let generation = entry.generation;
                self.abandoned.push(ConnectionId { index, generation });
            }
        }
        self.mark_dirty(index);
    }

    /// Ends a turn: starts the sends and receives that are due. One pass over what changed.
    #[inline]
    pub fn flush(&mut self, ring: &mut Ring) {
        if !self.dirty.is_empty() || !self.starved.is_empty() || self.favoured.is_some() {
            self.start_io(ring);
        }
    }

    /// Frees a closing connection once nothing of it is in flight in the kernel.
    #[inline(never)]
    fn release(&mut self, index: u32) {
        let entry = &mut self.slots[index as usize];
        let Some(open) = &entry.open else { return };
        if open.receiving || open.sending {
            return;
        }
        let counted = open.counted;
        if open.is_starved {
            self.unstarve(index);
        }
        self.request_bytes -= counted.requests;
        self.limits.requests.change(counted.request_excess(), 0);
        self.limits.answers.sub(counted.answers);
        self.limits.connections.leave();
        let entry = &mut self.slots[index as usize];
        entry.open = None;
        entry.generation = entry.generation.wrapping_add(1);
        self.free.push(index);
        self.open -= 1;
    }
}
