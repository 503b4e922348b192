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
use crate::groups::member::Member;
use bytes::{Buf, BufMut, Bytes};
use quorate_raft::Instant;
use quorate_wire::join_group::{JoinGroupProtocol, JoinGroupRequest};

fn encode_length(out: &mut Vec<u8>, length: usize) {
    out.put_u32(u32::try_from(length).expect("a request is smaller"));
}

fn encode_bytes(out: &mut Vec<u8>, bytes: impl AsRef<[u8]>) {
    encode_length(out, bytes.as_ref().len());
    out.put_slice(bytes.as_ref());
}

fn decode_bytes(rest: &mut &[u8]) -> Option<Bytes> {
    let length = usize::try_from(rest.try_get_u32().ok()?).ok()?;
    rest.split_off(..length).map(Bytes::copy_from_slice)
}

fn decode_string(rest: &mut &[u8]) -> Option<String> {
    String::from_utf8(decode_bytes(rest)?.into()).ok()
}

fn decode_list<T>(rest: &mut &[u8], take: impl Fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
    (0..rest.try_get_u32().ok()?).map(|_| take(rest)).collect()
}

fn encode_member<T>(out: &mut Vec<u8>, member: &Member<T>) {
    let request = &member.join_request;
    encode_bytes(out, &request.member_id);
    encode_length(out, request.group_instance_id.iter().len());
    request
        .group_instance_id
        .iter()
        .for_each(|id| encode_bytes(out, id));
    encode_bytes(out, &request.client_id);
    encode_bytes(out, &request.client_host);
    encode_bytes(out, &request.protocol_type);
    out.put_i32(request.session_timeout_ms);
    out.put_i32(request.rebalance_timeout_ms);
    encode_bytes(out, &member.assignment);
    encode_length(out, request.protocols.len());
    for protocol in &request.protocols {
        encode_bytes(out, &protocol.name);
        encode_bytes(out, protocol.metadata.as_deref().unwrap_or_default());
    }
}

fn decode_member<T>(now: Instant, rest: &mut &[u8]) -> Option<Member<T>> {
    let mut request = JoinGroupRequest {
        member_id: decode_string(rest)?,
        group_instance_id: decode_list(rest, decode_string)?.pop(),
        client_id: decode_string(rest)?,
        client_host: decode_string(rest)?,
        protocol_type: decode_string(rest)?,
        session_timeout_ms: rest.try_get_i32().ok()?,
        rebalance_timeout_ms: rest.try_get_i32().ok()?,
        ..Default::default()
    };
    let assignment = decode_bytes(rest)?;
    request.protocols = decode_list(rest, |rest| {
        Some(JoinGroupProtocol {
            name: decode_string(rest)?,
            metadata: Some(decode_bytes(rest)?),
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
            encode_bytes(&mut out, &self.protocol);
            encode_bytes(&mut out, &self.leader_member_id);
            encode_length(&mut out, self.members.len());
            self.members
                .values()
                .for_each(|member| encode_member(&mut out, member));
        }
        out
    }

    /// Decodes a stored group, or returns `None` if it is invalid. Session timers start at `now`.
    pub(crate) fn decode(now: Instant, mut rest: &[u8]) -> Option<Self> {
        let rest = &mut rest;
        let mut group = Self {
            generation: rest.try_get_i32().ok()?,
            protocol: decode_string(rest)?,
            leader_member_id: decode_string(rest)?,
            ..Self::default()
        };
        for member in decode_list(rest, |rest| decode_member(now, rest))? {
            // Rebalancing assumes that all members share a protocol.
            member.protocol_metadata(&group.protocol)?;
            group
                .members
                .insert(member.join_request.member_id.clone(), member);
        }
        Some(group)
    }
}
