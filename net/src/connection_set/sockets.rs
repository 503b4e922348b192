//! The sends and receives of accepted connections.

use super::{ConnectionSet, OP_SHIFT, Open, RECEIVE, SEND, SHARE_BYTES};
use quorate_raft::Instant;
use quorate_ring::Ring;
use quorate_wire::ListenerKind;
use std::io;

/// The size to which a connection's receive buffer grows after a receive has filled it.
///
/// Once half this many bytes of a large frame have arrived, the rest may be received directly into
/// a buffer for that frame.
const RECEIVE_BYTES_MAX: usize = 32 * 1024;

impl ConnectionSet {
    /// Returns the total bytes received and sent on the set's sockets.
    #[doc(hidden)]
    #[must_use]
    pub fn bytes(&self) -> (u64, u64) {
        (self.received_bytes, self.sent_bytes)
    }

    pub(super) fn on_received(
        &mut self,
        now: Instant,
        index: u32,
        mut buf: Vec<u8>,
        result: io::Result<usize>,
    ) {
        let open = self.slots[index as usize]
            .open
            .as_mut()
            .expect("it waited for this receive");
        open.receiving = false;
        match result {
            Ok(count) if count > 0 && !open.closing => {
                open.last_active_at = now;
                open.received = now;
                self.received_bytes += count as u64;
                if open.protocol.is_request_arriving() {
                    open.frame_wait_ns += now.0.saturating_sub(open.receive_submitted_at.0);
                }
                if open.receive_buffer.is_some() {
                    open.protocol.input.give_back(buf);
                    self.mark_ready(index);
                    return self.account_and_mark_dirty(index);
                }
                let taken = open.security.channel.received(&buf, &mut open.protocol);
                if let Err(error) = taken {
                    self.refuse(index, &error);
                    return;
                }
                if open.security.is_excused() {
                    open.protocol.excuse_login();
                }
                if buf.len() == buf.capacity() && buf.capacity() < RECEIVE_BYTES_MAX {
                    buf = Vec::with_capacity(RECEIVE_BYTES_MAX);
                }
                buf.clear();
                open.receive_buffer = Some(buf);
                self.mark_ready(index);
                self.account_and_mark_dirty(index);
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
        let tag = self.tag;
        let open = self.slots[index as usize]
            .open
            .as_mut()
            .expect("it waited for this send");
        open.sending = false;
        match result {
            Ok(count) if count > 0 && !open.closing => {
                open.last_active_at = now;
                open.sent_at = now;
                self.sent_bytes += count as u64;
                if buf.is_empty() {
                    open.protocol.on_parts_sent(count);
                } else {
                    open.sent_bytes += count;
                    open.unsent -= count;
                }
                if open.sent_bytes < buf.len() {
                    open.sending = true;
                    ring.send(
                        &open.socket,
                        buf,
                        open.sent_bytes,
                        tag | SEND << OP_SHIFT | u64::from(index),
                    );
                    self.account_and_mark_dirty(index);
                    return;
                }
                if !buf.is_empty() {
                    open.security.channel.recycle(buf, &mut open.protocol);
                }
                // Freed output space may unblock buffered requests.
                if open.protocol.may_have_request() {
                    self.mark_ready(index);
                } else if open.receiving
                    && !open.protocol.has_output()
                    && !open.security.channel.is_encrypted()
                {
                    // There is nothing to start.
                    self.count(index);
                    return;
                }
                self.account_and_mark_dirty(index);
            }
            _ => self.close(index),
        }
    }

    pub(super) fn start_io(&mut self, ring: &mut Ring) {
        if !self.waiting_for_memory.is_empty() || self.budget_exempt.is_some() {
            self.resume_starved();
        }
        let is_short = self.limits.requests.is_used();
        let is_tight = self.limits.answers.is_tight();
        let mut large = Vec::new();
        let mut dirty = std::mem::take(&mut self.dirty);
        for &index in &dirty {
            let Some(open) = self.slots[index as usize].open.as_mut() else {
                continue;
            };
            open.is_dirty = false;
            if open.closing {
                self.release(index);
                continue;
            }
            if open.is_rejection_delayed {
                continue;
            }
            let user = self.tag | u64::from(index);
            let is_piece = open.protocol.is_streaming();
            let must_wait = open.sending || (is_piece && open.is_paused);
            if !must_wait && let Some(bytes) = open.send(ring, user | SEND << OP_SHIFT) {
                // The peer has read the earlier bytes, so the time for these begins.
                (open.sending, open.sent_bytes, open.sent_at) = (true, 0, self.now);
                if self.kind == ListenerKind::Controller && bytes >= SHARE_BYTES {
                    large.push(index);
                }
                if is_piece {
                    self.pauses.on_chunk_sent(index, open, bytes, self.now);
                }
            }
            let is_greedy = is_tight && open.charged_memory.answers >= SHARE_BYTES;
            if open.receiving
                || open.is_ready
                || open.is_starved
                || is_greedy
                || !open.protocol.wants_input()
            {
                continue;
            }
            let may_read = !is_short
                || open.charged_memory.requests < SHARE_BYTES
                || (self.budget_exempt == Some(index) && open.requests_open == 0);
            if !may_read {
                self.starve(index);
                continue;
            }
            let is_plain = !open.security.channel.is_encrypted();
            let may_reserve = |arrived, length| {
                is_plain
                    && arrived >= RECEIVE_BYTES_MAX / 2
                    && self.limits.requests.may_preallocate(length)
            };
            let frame = open.protocol.input.lend(may_reserve);
            let is_in_place = frame.is_some();
            if let Some(buf) = frame.or_else(|| open.receive_buffer.take()) {
                (open.receiving, open.receive_submitted_at) = (true, self.now);
                ring.recv(&open.socket, buf, user | RECEIVE << OP_SHIFT);
            }
            if is_in_place {
                self.count(index);
            }
        }
        dirty.clear();
        self.dirty = dirty;
        for index in large {
            self.track_delivery(index);
        }
    }
}

impl Open {
    /// Tries to send the pending output of a connection that is being refused.
    pub(super) fn send_last_output(&mut self) {
        if let Some(last) = self.security.channel.take_output(&mut self.protocol) {
            // It is short, and the kernel has room for it: nothing large was sent before.
            let flags = rustix::net::SendFlags::DONTWAIT | rustix::net::SendFlags::NOSIGNAL;
            let _ = rustix::net::send(&self.socket, &last, flags);
        }
    }

    /// Starts a send if there is output, and returns its size.
    fn send(&mut self, ring: &mut Ring, user: u64) -> Option<usize> {
        if !self.security.channel.is_encrypted() {
            if !self.protocol.has_output() {
                return None;
            }
            if self.protocol.is_streaming()
                && let Some(parts) = self.protocol.next_parts()
            {
                let bytes = parts.iter().map(|part| part.len()).sum();
                ring.send_parts(&self.socket, parts, user);
                return Some(bytes);
            }
        }
        let output = self.security.channel.take_output(&mut self.protocol)?;
        self.unsent = output.len();
        ring.send_quietly(&self.socket, output, user);
        Some(self.unsent)
    }
}
