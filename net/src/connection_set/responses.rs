//! Queues responses: encoded individually, from a template, or encoded once for many connections.
//!
//! Consumers that wait at the end of the log share one encoded response, if the raft loop serves
//! their connections.

use super::{ConnectionSet, Origin};
use bytes::Bytes;
use quorate_wire::apis::refusals::denied_records;
use quorate_wire::frame::LARGE_FRAME_THRESHOLD_BYTES;
use quorate_wire::get_key::GetKeyResponse;
use quorate_wire::template::MessageTemplate;
use quorate_wire::{ApiResponse, ListenerKind, Writer};
use std::borrow::Cow;

impl ConnectionSet {
    /// Responds to a request. Does nothing if its connection is gone.
    ///
    /// A response that cannot be encoded in the request's version is a bug, but it only closes the
    /// connection, so that a client cannot crash the node.
    pub fn respond(&mut self, origin: Origin, response: &ApiResponse) {
        let index = origin.connection.index;
        let Some(open) = self.finish_request(origin) else {
            return;
        };
        let denied = open
            .denied_group_responses
            .iter()
            .position(|(slot, _)| *slot == origin.slot);
        let whole = denied.map(|at| {
            add_denied_groups_to_response(response, open.denied_group_responses.remove(at).1)
        });
        let response = whole.as_ref().unwrap_or(response);
        let revoked = || open.security.revoked_read_error(origin.slot.access());
        let response = &*match response {
            ApiResponse::Fetch(fetch) if let Some(error) = revoked() => {
                Cow::Owned(denied_records(fetch, error))
            }
            ApiResponse::GetKey(_) if let Some(error_code) = revoked() => {
                Cow::Owned(ApiResponse::GetKey(GetKeyResponse {
                    error_code,
                    ..Default::default()
                }))
            }
            ApiResponse::ListGroups(list) => Cow::Owned(open.security.visible_groups(list)),
            _ => Cow::Borrowed(response),
        };
        match open.protocol_state.respond_with(origin.slot, response) {
            Ok(()) => {
                // A request may have waited for this response.
                if open.protocol_state.buffered() > 0 {
                    self.mark_ready(index);
                }
                self.charge_memory_and_mark_dirty(index);
            }
            Err(error) => {
                let api = response.api();
                let version = origin.version;
                tracing::error!(
                    %error,
                    ?api,
                    version,
                    "cannot encode a response, so the connection is closed"
                );
                self.close(index);
            }
        }
    }

    /// Responds to a peer's Fetch by inserting `records` into the pre-encoded response `template`.
    /// Returns `false` if the caller must use [`Self::respond`] instead.
    #[inline]
    pub fn respond_from_template(
        &mut self,
        origin: Origin,
        template: &MessageTemplate,
        records: &[Bytes],
    ) -> bool {
        // Client responses need the full path, which rechecks permissions.
        let is_plain = self.listener_kind == ListenerKind::Controller
            && records.iter().map(Bytes::len).sum::<usize>() < LARGE_FRAME_THRESHOLD_BYTES;
        if is_plain {
            self.respond_encoded(origin, |out| template.write(records, out));
        }
        is_plain
    }

    /// Sends the same response to all `origins`, encoding it only once for those that use
    /// `version`.
    pub fn respond_to_all(
        &mut self,
        origins: impl Iterator<Item = Origin>,
        version: i16,
        response: &ApiResponse,
    ) {
        self.shared_response_buffer.clear();
        let mut body = Writer::appending_to(std::mem::take(&mut self.shared_response_buffer));
        let is_shared = response.encode(version, &mut body).is_ok();
        for origin in origins {
            let open = self.connection_by_index(origin.connection.index);
            let access = origin.slot.access();
            let may_read = open.is_some_and(|it| it.security.revoked_read_error(access).is_none());
            if is_shared && may_read && origin.version == version {
                self.respond_encoded(origin, |out| out.put(body.as_bytes()));
            } else {
                self.respond(origin, response);
            }
        }
        self.shared_response_buffer = body.into_bytes();
    }

    #[inline]
    fn respond_encoded(&mut self, origin: Origin, write: impl FnOnce(&mut Writer)) {
        let Some(open) = self.finish_request(origin) else {
            return;
        };
        let written = open.protocol_state.respond(origin.slot, |out| {
            write(out);
            Ok(())
        });
        written.expect("the body is encoded already");
        if open.protocol_state.buffered() > 0 {
            self.mark_ready(origin.connection.index);
        }
        self.charge_memory_and_mark_dirty(origin.connection.index);
    }
}

/// Adds the consumer groups that access control has removed from a request to its response.
#[cold]
fn add_denied_groups_to_response(response: &ApiResponse, denied: ApiResponse) -> ApiResponse {
    use ApiResponse::{DeleteGroups, DescribeGroups, OffsetFetch};
    let mut whole = response.clone();
    match (&mut whole, denied) {
        (DeleteGroups(whole), DeleteGroups(denied)) => whole.results.extend(denied.results),
        (DescribeGroups(whole), DescribeGroups(denied)) => whole.groups.extend(denied.groups),
        (OffsetFetch(whole), OffsetFetch(denied)) => whole.groups.extend(denied.groups),
        (whole, denied) => unreachable!("{} in response to {}", whole.api(), denied.api()),
    }
    whole
}
