//! The bytes of one socket, plain or encrypted. Listeners, links between nodes and the client
//! library use it alike, and what speaks over it does not know which it has.

use super::explain;
use super::trust::{Basis, ClientSide, Fingerprint, ListenerSide};
use crate::SecurityError;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConnection, Connection, ServerConnection};
use std::io::{BufRead, Write};
use std::sync::Arc;

/// What speaks over a channel: takes bytes in, and gives bytes to send.
pub trait Speaker {
    /// Takes in bytes.
    fn received(&mut self, bytes: &[u8]);

    /// Bytes to send, if there are any.
    fn take_output(&mut self) -> Option<Vec<u8>>;

    /// Takes back a buffer of [`Self::take_output`].
    fn recycle(&mut self, buffer: Vec<u8>);
}

/// One end of a connection.
#[derive(Default)]
pub struct Channel {
    /// Nothing is encrypted without it.
    end: Option<Box<Encrypted>>,
    /// The other end decides by its first byte whether anything is encrypted.
    undecided: Option<Arc<ListenerSide>>,
}

/// The first byte of a TLS handshake. A frame of Kafka's protocol that begins so is too large.
const HANDSHAKE: u8 = 0x16;

struct Encrypted {
    session: Connection,
    spare: Vec<u8>,
    /// No data may follow this end's close_notify.
    is_closed: bool,
    basis: Basis,
}

fn server_name(host: &str) -> Result<ServerName<'_>, SecurityError> {
    ServerName::try_from(host)
        .map_err(|_| SecurityError::new(format!("{host:?} is no name that a certificate can have")))
}

impl Channel {
    /// The end of a listener.
    pub(crate) fn listener(side: &ListenerSide) -> Result<Self, SecurityError> {
        let session = ServerConnection::new(Arc::clone(&side.config));
        session
            .map(|session| Self::of(session, side.fingerprint))
            .map_err(|error| SecurityError::new(explain(&error)))
    }

    /// The end of a listener that takes plain connections as well.
    pub(crate) fn either(side: &Arc<ListenerSide>) -> Self {
        Self {
            end: None,
            undecided: Some(Arc::clone(side)),
        }
    }

    /// The end of a client that connects to `host`.
    pub(crate) fn client(side: &ClientSide, host: &str) -> Result<Self, SecurityError> {
        let name = server_name(host)?.to_owned();
        let session = ClientConnection::new(Arc::clone(&side.config), name);
        session
            .map(|session| Self::of(session, side.fingerprint))
            .map_err(|error| SecurityError::new(explain(&error)))
    }

    fn of(session: impl Into<Connection>, fingerprint: Fingerprint) -> Self {
        let mut session = session.into();
        // Whoever speaks bounds what is to be sent.
        session.set_buffer_limit(None);
        Self {
            end: Some(Box::new(Encrypted {
                session,
                spare: Vec::new(),
                is_closed: false,
                basis: Basis::new(fingerprint),
            })),
            undecided: None,
        }
    }

    /// Whether the bytes are encrypted.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.end.is_some()
    }

    /// Whether the two ends have agreed on how they speak.
    #[must_use]
    pub fn is_open(&self) -> bool {
        let is_shaking = |end: &Encrypted| end.session.is_handshaking();
        self.undecided.is_none() && !self.end.as_deref().is_some_and(is_shaking)
    }

    /// The certificate of the other end, if it has shown one.
    pub(crate) fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.end.as_ref()?.session.peer_certificates()?.first()
    }

    /// Fails if the listener no longer trusts the certificate that the client has shown.
    pub(crate) fn review_client(&mut self, side: &ListenerSide) -> Result<(), SecurityError> {
        self.shown()
            .map_or(Ok(()), |(basis, chain)| basis.review_client(side, chain))
    }

    /// Fails if the client no longer trusts the certificate that `host` has shown.
    pub(crate) fn review_server(
        &mut self,
        side: &ClientSide,
        host: &str,
    ) -> Result<(), SecurityError> {
        self.shown().map_or(Ok(()), |(basis, chain)| {
            basis.review_server(side, &server_name(host)?, chain)
        })
    }

    fn shown(&mut self) -> Option<(&mut Basis, &[CertificateDer<'static>])> {
        let end = self.end.as_deref_mut();
        let end = end.filter(|end| !end.session.is_handshaking())?;
        Some((&mut end.basis, end.session.peer_certificates()?))
    }

    /// Takes in bytes from the socket.
    ///
    /// # Errors
    /// The connection must be closed. [`Self::take_output`] may still have a last word.
    pub fn received(
        &mut self,
        mut bytes: &[u8],
        speaker: &mut impl Speaker,
    ) -> Result<(), SecurityError> {
        if let Some(side) = self.undecided.take()
            && bytes.first() == Some(&HANDSHAKE)
        {
            *self = Self::listener(&side)?;
        }
        let Some(end) = &mut self.end else {
            speaker.received(bytes);
            return Ok(());
        };
        while !bytes.is_empty() {
            match end.session.read_tls(&mut bytes) {
                // Nothing counts after the other end has said that it leaves.
                Ok(0) => return Ok(()),
                Ok(_) => {}
                Err(error) => return Err(SecurityError::new(error.to_string())),
            }
            let state = end.session.process_new_packets();
            let state = state.map_err(|error| SecurityError::new(explain(&error)))?;
            // Some clients wait for the reply before they close the socket.
            if state.peer_has_closed() {
                end.is_closed = true;
                end.session.send_close_notify();
            }
            let mut left = state.plaintext_bytes_to_read();
            let mut reader = end.session.reader();
            while left > 0 {
                let clear = reader.fill_buf();
                let clear = clear.map_err(|error| SecurityError::new(error.to_string()))?;
                let count = clear.len();
                speaker.received(clear);
                reader.consume(count);
                left = left.saturating_sub(count.max(1));
            }
        }
        Ok(())
    }

    /// Bytes for the socket, if there are any. Send what was taken before first, and give the
    /// buffer back to [`Self::recycle`] when it is sent.
    pub fn take_output(&mut self, speaker: &mut impl Speaker) -> Option<Vec<u8>> {
        let clear = speaker.take_output();
        let Some(end) = &mut self.end else {
            return clear;
        };
        if let Some(clear) = clear.filter(|_| !end.is_closed) {
            let written = end.session.writer().write_all(&clear);
            written.expect("there is no limit");
            speaker.recycle(clear);
        }
        if !end.session.wants_write() {
            return None;
        }
        let mut output = std::mem::take(&mut end.spare);
        while end.session.wants_write() {
            let written = end.session.write_tls(&mut output);
            written.expect("a Vec takes everything");
        }
        Some(output)
    }

    /// Takes back a buffer of [`Self::take_output`].
    pub fn recycle(&mut self, mut buffer: Vec<u8>, speaker: &mut impl Speaker) {
        /// A larger one is not worth its memory.
        const KEPT_BYTES_MAX: usize = 64 << 10;
        match &mut self.end {
            None => speaker.recycle(buffer),
            Some(end) if buffer.capacity() <= KEPT_BYTES_MAX => {
                buffer.clear();
                end.spare = buffer;
            }
            Some(_) => {}
        }
    }
}
