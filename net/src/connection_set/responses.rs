//! Writes responses to their connections: with the codec, from a template, or one for many.

use super::{ConnectionSet, Origin};
use bytes::Bytes;
use quorate_wire::apis::refusals::denied_records;
use quorate_wire::frame::LARGE_FRAME_BYTES;
use quorate_wire::template::Template;
use quorate_wire::{ApiResponse, ListenerKind, Writer};
use std::borrow::Cow;

impl ConnectionSet {
    /// Responds to a request; nothing happens if its connection is gone.
    ///
    /// A response that its version can't express is a bug of ours, but never a stranger's way to
    /// stop the node: it costs its connection.
    pub fn respond(&mut self, origin: Origin, response: &ApiResponse) {
        let (index, editor) = (origin.connection.index, self.editor);
        let Some(open) = self.finish(origin) else {
            return;
        };
        let response = &*match (response, editor) {
            (_, Some((_, edit))) => edit(&open.security, response),
            (ApiResponse::Fetch(fetch), _) if open.security.has_lost_read() => {
                Cow::Owned(denied_records(fetch))
            }
            (ApiResponse::ListGroups(list), _) => Cow::Owned(open.security.visible_groups(list)),
            _ => Cow::Borrowed(response),
        };
        match open.protocol.respond_with(origin.slot, response) {
            Ok(()) => {
                // A request may have waited for this response.
                if open.protocol.buffered() > 0 {
                    self.mark_ready(index);
                }
                self.settle(index);
            }
            Err(error) => {
                let (api, version) = (response.api(), origin.version);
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

    /// Responds to the Fetch of a peer from a template. Returns false if that needs
    /// [`Self::respond`].
    #[doc(hidden)]
    #[inline]
    pub fn respond_like(&mut self, origin: Origin, template: &Template, records: &[Bytes]) -> bool {
        // A client may have lost its rights meanwhile.
        let is_plain = self.kind == ListenerKind::Controller
            && self.editor.is_none()
            && records.iter().map(Bytes::len).sum::<usize>() < LARGE_FRAME_BYTES;
        if is_plain {
            self.respond_encoded(origin, |out| template.write(records, out));
        }
        is_plain
    }

    /// As [`Self::respond`] for each origin. Those with `version` share one encoded body.
    #[doc(hidden)]
    pub fn respond_to_all(
        &mut self,
        origins: impl Iterator<Item = Origin>,
        version: i16,
        response: &ApiResponse,
    ) {
        self.shared_body.clear();
        let mut body = Writer::appending_to(std::mem::take(&mut self.shared_body));
        let is_shared = self.editor.is_none() && response.encode(version, &mut body).is_ok();
        for origin in origins {
            let open = self.open_at(origin.connection.index);
            let may_read = open.is_some_and(|open| !open.security.has_lost_read());
            match is_shared && may_read && origin.version == version {
                true => self.respond_encoded(origin, |out| out.put(body.as_bytes())),
                false => self.respond(origin, response),
            }
        }
        self.shared_body = body.into_bytes();
    }

    #[inline]
    fn respond_encoded(&mut self, origin: Origin, write: impl FnOnce(&mut Writer)) {
        let Some(open) = self.finish(origin) else {
            return;
        };
        let written = open.protocol.respond(origin.slot, |out| {
            write(out);
            Ok(())
        });
        written.expect("the body is encoded already");
        if open.protocol.buffered() > 0 {
            self.mark_ready(origin.connection.index);
        }
        self.settle(origin.connection.index);
    }
}
