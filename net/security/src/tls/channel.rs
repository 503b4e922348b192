//! A plaintext or TLS transport without I/O. Listeners, peer links and the client library all use
//! it, so their protocol code is unaware of encryption.

use super::describe_tls_error;
use super::trust::{ClientTlsConfig, Fingerprint, ListenerTlsConfig, PeerVerification};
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
    tls_session: Option<Box<TlsSession>>,
    /// The TLS configuration to use if the peer's first byte turns out to start a handshake.
    tls_autodetect_config: Option<Arc<ListenerTlsConfig>>,
}

/// The first byte of a TLS handshake. A Kafka frame starting with it would exceed the size limit.
const TLS_HANDSHAKE_FIRST_BYTE: u8 = 0x16;

struct TlsSession {
    connection: Connection,
    spare_buffer: Vec<u8>,
    /// Whether this end has sent `close_notify`, after which it must send no data.
    has_sent_close_notify: bool,
    peer_verification: PeerVerification,
}

fn server_name(host: &str) -> Result<ServerName<'_>, SecurityError> {
    ServerName::try_from(host)
        .map_err(|_| SecurityError::new(format!("{host:?} is not a valid TLS server name")))
}

impl Channel {
    /// Creates the server side of a TLS connection.
    pub(crate) fn new_tls_server(side: &ListenerTlsConfig) -> Result<Self, SecurityError> {
        let session = ServerConnection::new(Arc::clone(&side.config));
        session
            .map(|session| Self::from_tls_connection(session, side.fingerprint))
            .map_err(|error| SecurityError::new(describe_tls_error(&error)))
    }

    /// Creates a server-side channel that accepts either TLS or plaintext.
    pub(crate) fn new_tls_or_plaintext_server(side: &Arc<ListenerTlsConfig>) -> Self {
        Self {
            tls_session: None,
            tls_autodetect_config: Some(Arc::clone(side)),
        }
    }

    /// Creates the client side of a TLS connection to `host`.
    pub(crate) fn new_tls_client(
        side: &ClientTlsConfig,
        host: &str,
    ) -> Result<Self, SecurityError> {
        let name = server_name(host)?.to_owned();
        let session = ClientConnection::new(Arc::clone(&side.config), name);
        session
            .map(|session| Self::from_tls_connection(session, side.fingerprint))
            .map_err(|error| SecurityError::new(describe_tls_error(&error)))
    }

    fn from_tls_connection(session: impl Into<Connection>, fingerprint: Fingerprint) -> Self {
        let mut connection = session.into();
        // The protocol layer already bounds its output.
        connection.set_buffer_limit(None);
        Self {
            tls_session: Some(Box::new(TlsSession {
                connection,
                spare_buffer: Vec::new(),
                has_sent_close_notify: false,
                peer_verification: PeerVerification::new(fingerprint),
            })),
            tls_autodetect_config: None,
        }
    }

    /// Returns whether the channel uses TLS.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.tls_session.is_some()
    }

    /// Returns whether protocol detection and any TLS handshake have finished.
    #[must_use]
    pub fn is_open(&self) -> bool {
        let is_shaking = |end: &TlsSession| end.connection.is_handshaking();
        self.tls_autodetect_config.is_none() && !self.tls_session.as_deref().is_some_and(is_shaking)
    }

    /// Returns the peer's certificate, if it presented one.
    pub(crate) fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        self.tls_session
            .as_ref()?
            .connection
            .peer_certificates()?
            .first()
    }

    /// Fails if the listener no longer trusts the certificate that the client has shown.
    pub(crate) fn revalidate_client(
        &mut self,
        side: &ListenerTlsConfig,
    ) -> Result<(), SecurityError> {
        self.peer_chain().map_or(Ok(()), |(basis, chain)| {
            basis
                .revalidate_client(side, chain)
                .map_err(super::trust::no_longer_trusted_error)
        })
    }

    /// Fails if the client no longer trusts the certificate that `host` has shown.
    pub(crate) fn revalidate_server(
        &mut self,
        side: &ClientTlsConfig,
        host: &str,
    ) -> Result<(), SecurityError> {
        self.peer_chain().map_or(Ok(()), |(basis, chain)| {
            basis
                .revalidate_server(side, &server_name(host)?, chain)
                .map_err(super::trust::no_longer_trusted_error)
        })
    }

    fn peer_chain(&mut self) -> Option<(&mut PeerVerification, &[CertificateDer<'static>])> {
        let end = self.tls_session.as_deref_mut();
        let end = end.filter(|end| !end.connection.is_handshaking())?;
        Some((
            &mut end.peer_verification,
            end.connection.peer_certificates()?,
        ))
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
        if let Some(side) = self.tls_autodetect_config.take()
            && bytes.first() == Some(&TLS_HANDSHAKE_FIRST_BYTE)
        {
            *self = Self::new_tls_server(&side)?;
        }
        let Some(end) = &mut self.tls_session else {
            speaker.received(bytes);
            return Ok(());
        };
        while !bytes.is_empty() {
            match end.connection.read_tls(&mut bytes) {
                // Ignore data after the peer's close_notify.
                Ok(0) => return Ok(()),
                Ok(_) => {}
                Err(error) => return Err(SecurityError::new(error.to_string())),
            }
            let state = end.connection.process_new_packets();
            let state = state.map_err(|error| SecurityError::new(describe_tls_error(&error)))?;
            // Some clients wait for the reply before they close the socket.
            if state.peer_has_closed() {
                end.has_sent_close_notify = true;
                end.connection.send_close_notify();
            }
            let mut left = state.plaintext_bytes_to_read();
            let mut reader = end.connection.reader();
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
        let Some(end) = &mut self.tls_session else {
            return clear;
        };
        if let Some(clear) = clear.filter(|_| !end.has_sent_close_notify) {
            let written = end.connection.writer().write_all(&clear);
            written.expect("there is no limit");
            speaker.recycle(clear);
        }
        if !end.connection.wants_write() {
            return None;
        }
        let mut output = std::mem::take(&mut end.spare_buffer);
        while end.connection.wants_write() {
            let written = end.connection.write_tls(&mut output);
            written.expect("a Vec takes everything");
        }
        Some(output)
    }

    /// Accepts a buffer from [`Self::take_output`] for reuse.
    pub fn recycle(&mut self, mut buffer: Vec<u8>, speaker: &mut impl Speaker) {
        /// The capacity of the largest buffer that is kept for reuse.
        const KEPT_BYTES_MAX: usize = 64 << 10;
        match &mut self.tls_session {
            None => speaker.recycle(buffer),
            Some(end) if buffer.capacity() <= KEPT_BYTES_MAX => {
                buffer.clear();
                end.spare_buffer = buffer;
            }
            Some(_) => {}
        }
    }
}
