//! Pre-encoded Fetch requests and responses, in which only a few numbers are patched.
//!
//! Each template keeps the message it was encoded from. It is reused only if that message, with the
//! patched fields updated, equals the new one. So a newly added field cannot be overlooked here.

use super::Identity;
use super::requests::{request_to_wire, say_worked};
use super::responses::response_to_wire;
use super::stamps::{stamp_request, stamp_response};
use quorate_raft::{FetchRequest, FetchResponse, Peer, Request, Response, Stamp};
use quorate_wire::ApiResponse;
use quorate_wire::template::Template;

/// The lowest Fetch version that has all the fields that Quorate nodes use.
const VERSION_MIN: i16 = 18;

/// A cached encoding of a Fetch request or response. It is valid for one [`Identity`] only.
#[derive(Debug)]
pub struct FetchTemplate<M> {
    last: Option<(M, i16, Option<Stamp>)>,
    template: Template,
}

impl<M> Default for FetchTemplate<M> {
    fn default() -> Self {
        Self {
            last: None,
            template: Template::default(),
        }
    }
}

impl FetchTemplate<FetchRequest> {
    /// Encodes a Fetch request to a Quorate node, by patching the cached bytes of the previous
    /// request where possible. Returns `None` if the regular encoder must be used.
    #[inline]
    pub fn of(
        &mut self,
        identity: &Identity,
        (peer, version): (&Peer, i16),
        request: &FetchRequest,
        stamp: &Option<Stamp>,
        worked_us: Option<u64>,
    ) -> Option<&Template> {
        let answers = request.session.map_or(0, |session| session.answers);
        let wall_ms = request.cleanup.map_or(0, |said| said.wall_ms);
        let is_like = self
            .last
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
            (version >= VERSION_MIN).then_some(())?;
            let mut wire = request_to_wire(identity, peer, &Request::Fetch(request.clone()));
            stamp_request(&mut wire, *stamp);
            say_worked(&mut wire, 0);
            self.template
                .keep_body(|out| wire.encode(version, out))
                .ok()?;
            self.last = Some((request.clone(), version, *stamp));
        }
        let high_watermark = request.high_watermark.map_or(i64::MAX, |offset| offset.0);
        let worked_us = worked_us
            .and_then(|us| i32::try_from(us).ok())
            .unwrap_or(-1);
        let set = self.template.set_request(
            [
                request.fetch_offset.0,
                high_watermark,
                answers.cast_signed(),
                wall_ms,
            ],
            worked_us,
        );
        self.last.take_if(|_| set.is_none());
        set
    }
}

impl FetchTemplate<FetchResponse> {
    /// Encodes a Fetch response to a Quorate voter, by patching the cached bytes of the previous
    /// response where possible. Returns `None` if the regular encoder must be used.
    #[inline]
    pub fn of(
        &mut self,
        identity: &Identity,
        version: i16,
        response: &FetchResponse,
        stamp: &Option<Stamp>,
        held_us: i32,
    ) -> Option<&Template> {
        let is_like = self
            .last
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
            (version >= VERSION_MIN && response.lag.is_none() && response.error.is_none())
                .then_some(())?;
            let mut wire = response_to_wire(
                identity,
                version,
                Response::Fetch(response.clone()),
                Vec::new(),
            );
            stamp_response(&mut wire, *stamp);
            if let ApiResponse::Fetch(fetch) = &mut wire {
                fetch.held_us = 0;
            }
            self.template
                .keep_body(|out| wire.encode(version, out))
                .ok()?;
            self.last = Some((response.clone(), version, *stamp));
        }
        let offsets = [response.high_watermark, response.next_offset]
            .map(|offset| offset.map_or(-1, |offset| offset.0));
        let set = self.template.set_response(offsets, held_us);
        self.last.take_if(|_| set.is_none());
        set
    }
}
