//! Pre-encoded Fetch requests and responses, in which only a few numbers are patched.
//!
//! Each template keeps the message it was encoded from. It is reused only if that message, with the
//! patched fields updated, equals the new one. So a newly added field cannot be overlooked here.

use super::Identity;
use super::requests::{request_to_wire, say_worked};
use super::responses::response_to_wire;
use super::stamps::{set_request_compatibility_stamp, set_response_compatibility_stamp};
use quorate_raft::{FetchRequest, FetchResponse, Peer, Request, Response, SenderMetadata};
use quorate_wire::ApiResponse;
use quorate_wire::template::MessageTemplate;

/// The lowest Fetch version that has all the fields that Quorate nodes use.
const FETCH_VERSION_MIN: i16 = 18;

/// A cached encoding of a Fetch request or response. It is valid for one [`Identity`] only.
#[derive(Debug)]
pub struct FetchTemplate<M> {
    last_message: Option<(M, i16, Option<SenderMetadata>)>,
    cached_encoding: MessageTemplate,
}

impl<M> Default for FetchTemplate<M> {
    fn default() -> Self {
        Self {
            last_message: None,
            cached_encoding: MessageTemplate::default(),
        }
    }
}

impl FetchTemplate<FetchRequest> {
    /// Encodes a Fetch request to a Quorate node, by patching the cached bytes of the previous
    /// request where possible. Returns `None` if the regular encoder must be used.
    #[inline]
    pub fn encode(
        &mut self,
        identity: &Identity,
        (peer, version): (&Peer, i16),
        request: &FetchRequest,
        stamp: &Option<SenderMetadata>,
        worked_us: Option<u64>,
    ) -> Option<&MessageTemplate> {
        let answers = request.session.map_or(0, |session| session.answers);
        let wall_ms = request.cleanup.map_or(0, |said| said.wall_ms);
        let is_like = self
            .last_message
            .as_mut()
            .is_some_and(|(last, its_version, its_stamp)| {
                (last.fetch_offset, last.high_watermark) =
                    (request.fetch_offset, request.high_watermark);
                last.session
                    .iter_mut()
                    .for_each(|session| session.answers = answers);
                last.cleanup
                    .iter_mut()
                    .for_each(|said| said.wall_ms = wall_ms);
                last == request && *its_version == version && its_stamp == stamp
            });
        if !is_like {
            (version >= FETCH_VERSION_MIN).then_some(())?;
            let mut wire = request_to_wire(identity, peer, &Request::Fetch(request.clone()));
            set_request_compatibility_stamp(&mut wire, *stamp);
            say_worked(&mut wire, 0);
            self.cached_encoding
                .cache_encoded_body(|out| wire.encode(version, out))
                .ok()?;
            self.last_message = Some((request.clone(), version, *stamp));
        }
        let high_watermark = request.high_watermark.map_or(i64::MAX, |offset| offset.0);
        let worked_us = worked_us
            .and_then(|us| i32::try_from(us).ok())
            .unwrap_or(-1);
        let set = self.cached_encoding.patch_fetch_request(
            [
                request.fetch_offset.0,
                high_watermark,
                answers.cast_signed(),
                wall_ms,
            ],
            worked_us,
        );
        self.last_message.take_if(|_| set.is_none());
        set
    }
}

impl FetchTemplate<FetchResponse> {
    /// Encodes a Fetch response to a Quorate voter, by patching the cached bytes of the previous
    /// response where possible. Returns `None` if the regular encoder must be used.
    #[inline]
    pub fn encode(
        &mut self,
        identity: &Identity,
        version: i16,
        response: &FetchResponse,
        stamp: &Option<SenderMetadata>,
        held_us: i32,
    ) -> Option<&MessageTemplate> {
        let is_like = self
            .last_message
            .as_mut()
            .is_some_and(|(last, its_version, its_stamp)| {
                (last.high_watermark, last.next_offset, last.records_from) = (
                    response.high_watermark,
                    response.next_offset,
                    response.records_from,
                );
                last == response && *its_version == version && its_stamp == stamp
            });
        if !is_like {
            (version >= FETCH_VERSION_MIN && response.lag.is_none() && response.error.is_none())
                .then_some(())?;
            let mut wire = response_to_wire(
                identity,
                version,
                Response::Fetch(response.clone()),
                Vec::new(),
            );
            set_response_compatibility_stamp(&mut wire, *stamp);
            if let ApiResponse::Fetch(fetch) = &mut wire {
                fetch.held_us = 0;
            }
            self.cached_encoding
                .cache_encoded_body(|out| wire.encode(version, out))
                .ok()?;
            self.last_message = Some((response.clone(), version, *stamp));
        }
        let offsets = [response.high_watermark, response.next_offset]
            .map(|offset| offset.map_or(-1, |offset| offset.0));
        let set = self.cached_encoding.patch_fetch_response(offsets, held_us);
        self.last_message.take_if(|_| set.is_none());
        set
    }
}
