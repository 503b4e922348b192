//! The sends and receives of a link.

use super::speed_probes::SPEED_PROBE_PEER_ID;
use super::{OP_RECEIVE, OP_SEND, PeerEvent, Peers, USER_DATA_OP_SHIFT};
use crate::outbound::LastResponse;
use quorate_raft::{Instant, RequestFailure};
use quorate_ring::Ring;
use std::io;

impl Peers {
    pub(super) fn start_io(&mut self, ring: &mut Ring, index: usize) {
        let tag = self.completion_tag;
        let Some(link) = self.links[index].as_mut() else {
            return;
        };
        let socket = link.socket.as_ref().expect("it is connected");
        if !link.is_sending
            && let Some(output) = link.channel.take_output(&mut link.protocol_state)
        {
            link.send_buffer_position = 0;
            link.is_sending = true;
            link.io_ops_in_flight += 1;
            ring.send_quietly(
                socket,
                output,
                tag | OP_SEND << USER_DATA_OP_SHIFT | index as u64,
            );
        }
        if !link.is_receiving
            && let Some(buf) = (link
                .protocol_state
                .input()
                .take_large_frame_buffer(|_, _| !link.channel.is_encrypted()))
            .or_else(|| link.receive_buffer.take())
        {
            link.is_receiving = true;
            link.io_ops_in_flight += 1;
            ring.recv(
                socket,
                buf,
                tag | OP_RECEIVE << USER_DATA_OP_SHIFT | index as u64,
            );
        }
    }

    pub(super) fn on_received(
        &mut self,
        now: Instant,
        index: usize,
        mut buf: Vec<u8>,
        result: io::Result<usize>,
    ) {
        let link = self.links[index].as_mut().expect("checked by the caller");
        let Ok(bytes @ 1..) = result else {
            self.reachability.on_connection_closed(now, link, result);
            self.fail_link(index, RequestFailure::Disconnected);
            return;
        };
        link.awaiting_data_since = now;
        if !link.is_handshake_processed {
            link.setup_timer.on_step_completed(now);
        }
        self.traffic.received_bytes.add(bytes);
        if link.receive_buffer.is_some() {
            link.protocol_state.input().return_large_frame_buffer(buf);
        } else if let Err(error) = link.channel.received(&buf, &mut link.protocol_state) {
            self.reachability
                .on_unreachable(now, &link.peer, error.to_string());
            self.fail_link(index, RequestFailure::Disconnected);
            return;
        } else {
            buf.clear();
            link.receive_buffer = Some(buf);
        }
        // Before the handshake is complete, the bytes may belong to another protocol.
        if link.protocol_state.is_ready() {
            self.reachability.mark_reachable(link.peer.id);
        }
        let is_forwarding = link.forward_queue.is_some();
        let mut last = self.decode_cache(is_forwarding).take().unwrap_or_default();
        loop {
            let link = self.links[index].as_mut().expect("still there");
            match link.protocol_state.read_response(&mut last) {
                Ok(Some(correlation)) => {
                    self.traffic.responses.add(1);
                    if !self.on_response(now, index, correlation, &mut last.response) {
                        return;
                    }
                }
                Ok(None) => {
                    if link.protocol_state.is_receiving() && !is_forwarding {
                        let from = link.peer.id;
                        self.pending_events
                            .push(PeerEvent::Arriving { from, bytes });
                    }
                    break;
                }
                Err(_)
                    if link.protocol_state.is_password_hash_pending()
                        || link.peer.id == SPEED_PROBE_PEER_ID =>
                {
                    return self.fail_link(index, RequestFailure::Disconnected);
                }
                Err(error) => {
                    if let Some(suppressed) = self.log_throttle.admit(self.now) {
                        tracing::warn!(
                            peer = link.peer.id,
                            %error,
                            suppressed,
                            "a peer refused this node or sent a malformed response"
                        );
                    }
                    let why = format!(
                        "it refuses this node or speaks another protocol: {error}. Compare the TLS \
                         and login settings of both nodes (listener.security.protocol.map)"
                    );
                    self.reachability.on_unreachable(now, &link.peer, why);
                    self.fail_link(index, RequestFailure::Disconnected);
                    return;
                }
            }
        }
        *self.decode_cache(is_forwarding) = Some(last);
        self.mark_dirty(index);
    }

    fn decode_cache(&mut self, is_forwarding: bool) -> &mut Option<Box<LastResponse>> {
        if is_forwarding {
            &mut self.forwarded_decode_cache
        } else {
            &mut self.response_decode_cache
        }
    }

    pub(super) fn on_sent(
        &mut self,
        ring: &mut Ring,
        index: usize,
        buf: Vec<u8>,
        result: io::Result<usize>,
    ) {
        let user = self.completion_tag | OP_SEND << USER_DATA_OP_SHIFT | index as u64;
        let link = self.links[index].as_mut().expect("checked by the caller");
        match result {
            Ok(count) if count > 0 => {
                link.send_buffer_position += count;
                self.traffic.sent_bytes.add(count);
                if link.send_buffer_position < buf.len() {
                    let socket = link.socket.as_ref().expect("it is connected");
                    ring.send(socket, buf, link.send_buffer_position, user);
                    link.is_sending = true;
                    link.io_ops_in_flight += 1;
                } else {
                    link.channel.recycle(buf, &mut link.protocol_state);
                    self.mark_dirty(index);
                }
            }
            _ => self.fail_link(index, RequestFailure::Disconnected),
        }
    }
}
