//! The sends and receives of accepted connections.

use super::callers::Caller;
use super::{ConnectionSet, OP_RECEIVE, OP_SEND, OpenConnection, SHARE_BYTES, USER_DATA_OP_SHIFT};
use quorate_raft::Instant;
use quorate_ring::Ring;
use quorate_wire::ListenerKind;
use std::io;

/// The size to which a connection's receive buffer grows after a receive has filled it.
///
/// Once half this many bytes of a large frame have arrived, the rest may be received directly into
/// a buffer for that frame.
const RECEIVE_BUFFER_BYTES_MAX: usize = 32 * 1024;

/// The size from which the delivery of a response to a voter is tracked. A leader that needs this
/// voter resigns if an untracked response takes longer than the progress timeout.
const TRACKED_VOTER_RESPONSE_BYTES_MIN: usize = 8 * 1024;

impl ConnectionSet {
    /// Returns the total bytes received and sent on the set's sockets.
    #[must_use]
    pub fn received_and_sent_bytes(&self) -> (u64, u64) {
        (self.received_bytes, self.sent_bytes)
    }

    pub(super) fn on_received(
        &mut self,
        now: Instant,
        index: u32,
        mut buf: Vec<u8>,
        result: io::Result<usize>,
    ) {
        let open = self.connections[index as usize]
            .connection
            .as_mut()
            .expect("it waited for this receive");
        open.is_receiving = false;
        match result {
            Ok(count) if count > 0 && !open.is_closing => {
                open.last_active_at = now;
                open.last_received_at = now;
                self.received_bytes += count as u64;
                open.traffic.counters.received_bytes.add(count);
                if open.protocol_state.is_request_arriving() {
                    open.partial_request_wait_ns +=
                        now.0.saturating_sub(open.receive_submitted_at.0);
                }
                if open.receive_buffer.is_some() {
                    open.protocol_state.input.return_large_frame_buffer(buf);
                    self.mark_ready(index);
                    return self.charge_memory_and_mark_dirty(index);
                }
                let taken = open
                    .security
                    .channel
                    .received(&buf, &mut open.protocol_state);
                if let Err(error) = taken {
                    self.close_unauthorized(index, &error);
                    return;
                }
                if open.protocol_state.waits_for_login() && open.security.is_excused() {
                    open.protocol_state.excuse_login();
                }
                if buf.len() == buf.capacity() && buf.capacity() < RECEIVE_BUFFER_BYTES_MAX {
                    buf = Vec::with_capacity(RECEIVE_BUFFER_BYTES_MAX);
                }
                buf.clear();
                open.receive_buffer = Some(buf);
                self.mark_ready(index);
                self.charge_memory_and_mark_dirty(index);
            }
            _ => self.close(index),
        }
    }

    pub(super) fn on_sent(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        index: u32,
        buf: Vec<u8>,
        result: io::Result<usize>,
    ) {
        let tag = self.completion_tag;
        let open = self.connections[index as usize]
            .connection
            .as_mut()
            .expect("it waited for this send");
        open.is_sending = false;
        match result {
            Ok(count) if count > 0 && !open.is_closing => {
                open.last_active_at = now;
                open.last_send_progress_at = now;
                self.sent_bytes += count as u64;
                open.traffic.counters.sent_bytes.add(count);
                open.undelivered_bytes += count;
                if buf.is_empty() {
                    open.protocol_state.on_vectored_bytes_sent(count);
                } else {
                    open.sent_bytes += count;
                    open.unsent_bytes -= count;
                }
                if open.sent_bytes < buf.len() {
                    open.is_sending = true;
                    ring.send(
                        &open.socket,
                        buf,
                        open.sent_bytes,
                        tag | OP_SEND << USER_DATA_OP_SHIFT | u64::from(index),
                    );
                    self.charge_memory_and_mark_dirty(index);
                    return;
                }
                if !buf.is_empty() {
                    open.security.channel.recycle(buf, &mut open.protocol_state);
                }
                // Freed output space may unblock buffered requests.
                if open.protocol_state.may_have_buffered_request() {
                    self.mark_ready(index);
                } else if open.is_receiving
                    && !open.protocol_state.has_output()
                    && !open.security.channel.is_encrypted()
                {
                    // There is nothing to start.
                    self.update_memory_accounting(index);
                    return;
                }
                self.charge_memory_and_mark_dirty(index);
            }
            _ => self.close(index),
        }
    }

    pub(super) fn start_io(&mut self, ring: &mut Ring) {
        if !self.waiting_for_memory.is_empty() || self.budget_exempt_connection.is_some() {
            self.resume_memory_waiters();
        }
        let is_short = self.limits.requests.is_exhausted();
        let is_tight = self.limits.answers.is_at_soft_limit();
        let mut large = Vec::new();
        let mut dirty = std::mem::take(&mut self.connections_to_flush);
        for &index in &dirty {
            let Some(open) = self.connections[index as usize].connection.as_mut() else {
                continue;
            };
            open.needs_flush = false;
            if open.is_closing {
                self.free_closed_connection(index);
                continue;
            }
            if open.is_login_rejection_delayed {
                continue;
            }
            let user = self.completion_tag | u64::from(index);
            let is_piece = open.protocol_state.is_streaming();
            let must_wait = open.is_sending || (is_piece && open.is_send_paused);
            if !must_wait
                && let Some(bytes) = open.start_send(ring, user | OP_SEND << USER_DATA_OP_SHIFT)
            {
                // The peer has read the earlier bytes, so the time for these begins.
                (open.is_sending, open.sent_bytes, open.last_send_progress_at) =
                    (true, 0, self.now);
                let tracked_bytes_min = match open.caller {
                    Caller::Voter(_) => TRACKED_VOTER_RESPONSE_BYTES_MIN,
                    _ => SHARE_BYTES,
                };
                if self.listener_kind == ListenerKind::Controller && bytes >= tracked_bytes_min {
                    large.push(index);
                }
                if is_piece {
                    self.response_pacer
                        .on_chunk_sent(index, open, bytes, self.now);
                }
            }
            let is_greedy = is_tight && open.charged_memory.response_bytes >= SHARE_BYTES;
            if open.is_receiving
                || open.is_in_ready_queue
                || open.is_waiting_for_memory
                || is_greedy
                || !open.protocol_state.wants_input()
            {
                continue;
            }
            let may_read = !is_short
                || open.charged_memory.request_bytes < SHARE_BYTES
                || (self.budget_exempt_connection == Some(index) && open.requests_in_flight == 0);
            if !may_read {
                self.pause_reading_for_memory(index);
                continue;
            }
            let is_plain = !open.security.channel.is_encrypted();
            let may_reserve = |arrived, length| {
                is_plain
                    && arrived >= RECEIVE_BUFFER_BYTES_MAX / 2
                    && self.limits.requests.may_preallocate(length)
            };
            let frame = open
                .protocol_state
                .input
                .take_large_frame_buffer(may_reserve);
            let is_in_place = frame.is_some();
            if let Some(buf) = frame.or_else(|| open.receive_buffer.take()) {
                (open.is_receiving, open.receive_submitted_at) = (true, self.now);
                ring.recv(&open.socket, buf, user | OP_RECEIVE << USER_DATA_OP_SHIFT);
            }
            if is_in_place {
                self.update_memory_accounting(index);
            }
        }
        dirty.clear();
        self.connections_to_flush = dirty;
        for index in large {
            self.track_response_delivery(index);
        }
    }
}

impl OpenConnection {
    /// Tries to send the pending output of a connection that is being refused.
    pub(super) fn flush_before_close(&mut self) {
        if let Some(last) = self.security.channel.take_output(&mut self.protocol_state) {
            // It is short, and the kernel has room for it: nothing large was sent before.
            let flags = rustix::net::SendFlags::DONTWAIT | rustix::net::SendFlags::NOSIGNAL;
            let _ = rustix::net::send(&self.socket, &last, flags);
        }
    }

    /// Starts a send if there is output, and returns its size.
    fn start_send(&mut self, ring: &mut Ring, user: u64) -> Option<usize> {
        if !self.security.channel.is_encrypted() {
            if !self.protocol_state.has_output() {
                return None;
            }
            if self.protocol_state.is_streaming()
                && let Some(parts) = self.protocol_state.next_vectored_chunk()
            {
                let bytes = parts.iter().map(|part| part.len()).sum();
                ring.send_vectored(&self.socket, parts, user);
                return Some(bytes);
            }
        }
        let output = self
            .security
            .channel
            .take_output(&mut self.protocol_state)?;
        self.unsent_bytes = output.len();
        ring.send_quietly(&self.socket, output, user);
        Some(self.unsent_bytes)
    }
}
