//! A plaintext or TLS transport without I/O. Listeners, peer links and the client library all use
//! it, so their protocol code is unaware of encryption.

use super::explain;
use super::trust::{ClientSide, Fingerprint, ListenerSide, VerifiedTrust};
use crate::SecurityError;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConnection, Connection, ServerConnection};
use std::io::{BufRead, Write};
use std::sync::Arc;

/// The protocol layer above a channel, which consumes and produces plaintext bytes.
pub trait Speaker {
    /// Consumes plaintext bytes received from the peer.
    fn received(&mut self, bytes: &[u8]);

    /// Takes the bytes that are ready to send, if any.
    fn take_output(&mut self) -> Option<Vec<u8>>;

    /// Accepts a buffer from [`Self::take_output`] for reuse.
    fn recycle(&mut self, buffer: Vec<u8>);
}

/// One end of a plaintext or TLS connection. The caller performs the socket I/O.
#[derive(Default)]
pub struct Channel {
    /// The TLS session, or `None` for plaintext.
    end: Option<Box<Encrypted>>,
    /// The TLS configuration to use if the peer's first byte turns out to start a handshake.
    config_if_tls: Option<Arc<ListenerSide>>,
}

/// The first byte of a TLS handshake. A Kafka frame starting with it would exceed the size limit.
const HANDSHAKE: u8 = 0x16;

struct Encrypted {
    session: Connection,
    spare: Vec<u8>,
    /// Whether this end has sent `close_notify`, after which it must send no data.
    is_closed: bool,
    basis: VerifiedTrust,
}

fn server_name(host: &str) -> Result<ServerName<'_>, SecurityError> {
    ServerName::try_from(host)
        .map_err(|_| SecurityError::new(format!("{host:?} is not a valid TLS server name")))
}

impl Channel {
    /// Creates the server side of a TLS connection.
    pub(crate) fn listener(side: &ListenerSide) -> Result<Self, SecurityError> {
        let session = ServerConnection::new(Arc::clone(&side.config));
        session
            .map(|session| Self::of(session, side.fingerprint))
            .map_err(|error| SecurityError::new(explain(&error)))
    }

    /// Creates a server-side channel that accepts either TLS or plaintext.
    pub(crate) fn either(side: &Arc<ListenerSide>) -> Self {
        Self {
            end: None,
            config_if_tls: Some(Arc::clone(side)),
        }
    }

    /// Creates the client side of a TLS connection to `host`.
    pub(crate) fn client(side: &ClientSide, host: &str) -> Result<Self, SecurityError> {
        let name = server_name(host)?.to_owned();
        let session = ClientConnection::new(Arc::clone(&side.config), name);
        session
            .map(|session| Self::of(session, side.fingerprint))
            .map_err(|error| SecurityError::new(explain(&error)))
    }

    fn of(session: impl Into<Connection>, fingerprint: Fingerprint) -> Self {
        let mut session = session.into();
        // The protocol layer already bounds its output.
        session.set_buffer_limit(None);
        Self {
            end: Some(Box::new(Encrypted {
                session,
                spare: Vec::new(),
                is_closed: false,
                basis: VerifiedTrust::new(fingerprint),
            })),
            config_if_tls: None,
        }
    }

    /// Returns whether the channel uses TLS.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.end.is_some()
    }

    /// Returns whether protocol detection and any TLS handshake have finished.
    #[must_use]
    pub fn is_open(&self) -> bool {
        let is_shaking = |end: &Encrypted| end.session.is_handshaking();
        self.config_if_tls.is_none() && !self.end.as_deref().is_some_and(is_shaking)
    }

    /// Returns the peer's certificate, if it presented one.
    pub(crate) fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.end.as_ref()?.session.peer_certificates()?.first()
    }

    /// Fails if the listener no longer trusts the certificate that the client has shown.
    pub(crate) fn revalidate_client(&mut self, side: &ListenerSide) -> Result<(), SecurityError> {
        self.peer_chain().map_or(Ok(()), |(basis, chain)| {
            basis
                .review_client(side, chain)
                .map_err(super::trust::no_longer_trusted)
        })
    }

    /// Fails if the client no longer trusts the certificate that `host` has shown.
    pub(crate) fn revalidate_server(
        &mut self,
        side: &ClientSide,
        host: &str,
    ) -> Result<(), SecurityError> {
        self.peer_chain().map_or(Ok(()), |(basis, chain)| {
            basis
                .review_server(side, &server_name(host)?, chain)
                .map_err(super::trust::no_longer_trusted)
        })
    }

    fn peer_chain(&mut self) -> Option<(&mut VerifiedTrust, &[CertificateDer<'static>])> {
        let end = self.end.as_deref_mut();
        let end = end.filter(|end| !end.session.is_handshaking())?;
        Some((&mut end.basis, end.session.peer_certificates()?))
    }

    /// Decrypts bytes from the socket if needed, and passes them to `speaker`.
    ///
    /// # Errors
    /// On a TLS error the connection must be closed. [`Self::take_output`] may still return an
    /// alert to send.
    pub fn received(
        &mut self,
        mut bytes: &[u8],
        speaker: &mut impl Speaker,
    ) -> Result<(), SecurityError> {
        if let Some(side) = self.config_if_tls.take()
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
                // Ignore data after the peer's close_notify.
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

    /// Takes the next bytes to write to the socket. Send buffers in order, then pass them to
    /// [`Self::recycle`].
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

    /// Accepts a buffer from [`Self::take_output`] for reuse.
    pub fn recycle(&mut self, mut buffer: Vec<u8>, speaker: &mut impl Speaker) {
        /// The capacity of the largest buffer that is kept for reuse.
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
