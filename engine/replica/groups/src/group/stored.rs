//! Encodes a stable group for the log, so that the next leader can resume it without a rebalance.
//!
//! Integers are 4 bytes, big-endian. Strings, byte strings and lists are length-prefixed.
//!
//! ```text
//! group    = generation, protocol name, assignor id, [member]
//! member   = id, [instance id] (zero or one), client id, host, protocol type,
//!            session timeout, rebalance timeout, assignment, [protocol]
//! protocol = name, subscription
//! ```

use super::Group;
use crate::member::Member;
use bytes::{Buf, BufMut, Bytes};
use quorate_raft::Instant;
use quorate_wire::join_group::{JoinGroupProtocol, JoinGroupRequest};

fn put_length(out: &mut Vec<u8>, length: usize) {
    out.put_u32(u32::try_from(length).expect("a request is smaller"));
}

fn put(out: &mut Vec<u8>, bytes: impl AsRef<[u8]>) {
    put_length(out, bytes.as_ref().len());
    out.put_slice(bytes.as_ref());
}

fn take_bytes(rest: &mut &[u8]) -> Option<Bytes> {
    let length = usize::try_from(rest.try_get_u32().ok()?).ok()?;
    rest.split_off(..length).map(Bytes::copy_from_slice)
}

fn take_text(rest: &mut &[u8]) -> Option<String> {
    String::from_utf8(take_bytes(rest)?.into()).ok()
}

fn take_list<T>(rest: &mut &[u8], take: impl Fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
    (0..rest.try_get_u32().ok()?).map(|_| take(rest)).collect()
}

fn put_member<T>(out: &mut Vec<u8>, member: &Member<T>) {
    let request = &member.request;
    put(out, &request.member_id);
    put_length(out, request.group_instance_id.iter().len());
    request.group_instance_id.iter().for_each(|id| put(out, id));
    put(out, &request.client_id);
    put(out, &request.client_host);
    put(out, &request.protocol_type);
    out.put_i32(request.session_timeout_ms);
    out.put_i32(request.rebalance_timeout_ms);
    put(out, &member.assignment);
    put_length(out, request.protocols.len());
    for protocol in &request.protocols {
        put(out, &protocol.name);
        put(out, protocol.metadata.as_deref().unwrap_or_default());
    }
}

fn take_member<T>(now: Instant, rest: &mut &[u8]) -> Option<Member<T>> {
    let mut request = JoinGroupRequest {
        member_id: take_text(rest)?,
        group_instance_id: take_list(rest, take_text)?.pop(),
        client_id: take_text(rest)?,
        client_host: take_text(rest)?,
        protocol_type: take_text(rest)?,
        session_timeout_ms: rest.try_get_i32().ok()?,
        rebalance_timeout_ms: rest.try_get_i32().ok()?,
        ..Default::default()
    };
    let assignment = take_bytes(rest)?;
    request.protocols = take_list(rest, |rest| {
        Some(JoinGroupProtocol {
            name: take_text(rest)?,
            metadata: Some(take_bytes(rest)?),
        })
    })?;
    Some(Member::new(now, request, assignment))
}

impl<T> Group<T> {
    /// Encodes the group for the log. The result is empty if the group has no members.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        if self.has_members() {
            out.put_i32(self.generation);
            put(&mut out, &self.protocol);
            put(&mut out, &self.assignor);
            put_length(&mut out, self.members.len());
            self.members
                .values()
                .for_each(|member| put_member(&mut out, member));
        }
        out
    }

    /// Decodes a stored group, or returns `None` if it is invalid. Session timers start at `now`.
    pub(crate) fn decode(now: Instant, mut rest: &[u8]) -> Option<Self> {
        let rest = &mut rest;
        let mut group = Self {
            generation: rest.try_get_i32().ok()?,
            protocol: take_text(rest)?,
            assignor: take_text(rest)?,
            ..Self::default()
        };
        for member in take_list(rest, |rest| take_member(now, rest))? {
            // Rebalancing assumes that all members share a protocol.
            member.metadata(&group.protocol)?;
            group
                .members
                .insert(member.request.member_id.clone(), member);
        }
        Some(group)
    }
}
