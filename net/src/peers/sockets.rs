//! Starts the sends and receives of a link, and continues a partial send.

use super::{OP_SHIFT, Peers, RECEIVE, SEND};
use quorate_raft::RequestFailure;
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
            && let Some(buf) = link.spare.take()
        {
            link.receiving = true;
            link.busy += 1;
            ring.recv(socket, buf, tag | RECEIVE << OP_SHIFT | index as u64);
        }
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
