//! The sends and receives of a link.

use super::{OP_SHIFT, PeerEvent, Peers, RECEIVE, SEND};
use quorate_raft::{Instant, RequestFailure};
use quorate_ring::Ring;
use std::io;

impl Peers {
    pub(super) fn start_io(&mut self, ring: &mut Ring, index: usize) {
        let tag = self.tag;
        let Some(link) = self.links[index].as_mut() else {
            return;
        };
        let socket = link.socket.as_ref().expect("it is connected");
        if !link.sending
            && let Some(output) = link.channel.take_output(&mut link.outbound)
        {
            link.sent = 0;
            link.sending = true;
            link.busy += 1;
            ring.send_quietly(socket, output, tag | SEND << OP_SHIFT | index as u64);
        }
        if !link.receiving
            && let Some(buf) = (link
                .outbound
                .input()
                .lend(|_, _| !link.channel.is_encrypted()))
            .or_else(|| link.receive_buffer.take())
        {
            link.receiving = true;
            link.busy += 1;
            ring.recv(socket, buf, tag | RECEIVE << OP_SHIFT | index as u64);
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
            self.fail(index, RequestFailure::Disconnected);
            return;
        };
        link.waiting_since = now;
        self.traffic.received_bytes.add(bytes);
        if link.receive_buffer.is_some() {
            link.outbound.input().give_back(buf);
        } else if let Err(error) = link.channel.received(&buf, &mut link.outbound) {
            self.reachability
                .on_unreachable(now, &link.peer, error.to_string());
            self.fail(index, RequestFailure::Disconnected);
            return;
        } else {
            buf.clear();
            link.receive_buffer = Some(buf);
        }
        // Before the handshake is complete, the bytes may belong to another protocol.
        if link.outbound.is_ready() {
            self.reachability.on_reached(link.peer.id);
        }
        let mut last = self.last_response.take().unwrap_or_default();
        loop {
            let link = self.links[index].as_mut().expect("still there");
            match link.outbound.read_response(&mut last) {
                Ok(Some(correlation)) => {
                    self.traffic.responses.add(1);
                    if !self.on_response(now, index, correlation, &mut last.response) {
                        return;
                    }
                }
                Ok(None) => {
                    if link.outbound.is_receiving() && link.forwards.is_none() {
                        let from = link.peer.id;
                        self.events.push(PeerEvent::Arriving { from, bytes });
                    }
                    break;
                }
                Err(_) if link.outbound.lacks_hash() => {
                    return self.fail(index, RequestFailure::Disconnected);
                }
                Err(error) => {
                    tracing::warn!(
                        peer = link.peer.id,
                        %error,
                        "a peer refused this node or sent a malformed response"
                    );
                    let why = format!(
                        "it refuses this node or speaks another protocol: {error}. Compare the TLS \
                         and login settings of both nodes (listener.security.protocol.map)"
                    );
                    self.reachability.on_unreachable(now, &link.peer, why);
                    self.fail(index, RequestFailure::Disconnected);
                    return;
                }
            }
        }
        self.last_response = Some(last);
        self.mark_dirty(index);
    }

    pub(super) fn on_sent(
        &mut self,
        ring: &mut Ring,
        index: usize,
        buf: Vec<u8>,
        result: io::Result<usize>,
    ) {
        let user = self.tag | SEND << OP_SHIFT | index as u64;
        let link = self.links[index].as_mut().expect("checked by the caller");
        match result {
            Ok(count) if count > 0 => {
                link.sent += count;
                self.traffic.sent_bytes.add(count);
                if link.sent < buf.len() {
                    let socket = link.socket.as_ref().expect("it is connected");
                    ring.send(socket, buf, link.sent, user);
                    link.sending = true;
                    link.busy += 1;
                } else {
                    link.channel.recycle(buf, &mut link.outbound);
                    self.mark_dirty(index);
                }
            }
            _ => self.fail(index, RequestFailure::Disconnected),
        }
    }
}
