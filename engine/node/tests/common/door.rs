//! Blocking sockets that hide whether a listener uses plaintext or TLS.

use quorate_security::{Channel, ClientSecurity, Speaker};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The host name in the voters' certificates.
const HOST: &str = "localhost";

/// The address of a listener, and the security settings that a client needs for it.
#[derive(Clone)]
pub struct Door {
    pub address: String,
    pub security: Option<ClientSecurity>,
}

impl From<&Door> for Door {
    fn from(door: &Door) -> Self {
        door.clone()
    }
}

impl From<&str> for Door {
    fn from(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            security: None,
        }
    }
}

impl From<&String> for Door {
    fn from(address: &String) -> Self {
        address.as_str().into()
    }
}

/// The plaintext buffers of an encrypted socket.
#[derive(Default)]
struct Plaintext {
    incoming: Vec<u8>,
    outgoing: Vec<u8>,
}

impl Speaker for Plaintext {
    fn received(&mut self, bytes: &[u8]) {
        self.incoming.extend_from_slice(bytes);
    }

    fn take_output(&mut self) -> Option<Vec<u8>> {
        (!self.outgoing.is_empty()).then(|| std::mem::take(&mut self.outgoing))
    }

    fn recycle(&mut self, _: Vec<u8>) {}
}

/// A blocking connection to a listener, which may be encrypted.
pub struct Socket {
    pub stream: TcpStream,
    encrypted: Option<(Channel, Plaintext)>,
}

impl Socket {
    /// Connects to a listener and completes any handshake. `limit` is the timeout of each
    /// operation.
    pub fn connect(door: &Door, limit: Duration) -> io::Result<Self> {
        let address: SocketAddr = door.address.parse().map_err(io::Error::other)?;
        let stream = TcpStream::connect_timeout(&address, limit)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(limit))?;
        stream.set_write_timeout(Some(limit))?;
        let channel = door
            .security
            .as_ref()
            .map(|security| security.channel(HOST));
        let channel = channel.transpose().map_err(io::Error::other)?;
        let mut socket = Self {
            stream,
            encrypted: channel.map(|channel| (channel, Plaintext::default())),
        };
        while !socket.is_open() {
            socket.flush()?;
            if !socket.is_open() && !socket.receive()? {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        socket.flush()?;
        Ok(socket)
    }

    fn is_open(&self) -> bool {
        let channel = self.encrypted.as_ref().map(|(channel, _)| channel);
        channel.is_none_or(Channel::is_open)
    }

    fn flush(&mut self) -> io::Result<()> {
        if let Some((channel, plaintext)) = &mut self.encrypted {
            while let Some(bytes) = channel.take_output(plaintext) {
                self.stream.write_all(&bytes)?;
            }
        }
        Ok(())
    }

    /// Reads and decrypts more bytes. Returns false if the peer has closed the connection.
    fn receive(&mut self) -> io::Result<bool> {
        let (channel, plaintext) = self.encrypted.as_mut().expect("an encrypted socket");
        let mut bytes = [0; 16 << 10];
        let count = self.stream.read(&mut bytes)?;
        let taken = channel.received(&bytes[..count], plaintext);
        taken.map_err(io::Error::other)?;
        Ok(count > 0)
    }

    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.encrypted {
            None => self.stream.write_all(bytes),
            Some((_, plaintext)) => {
                plaintext.outgoing.extend_from_slice(bytes);
                self.flush()
            }
        }
    }
}

impl Read for Socket {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.encrypted.is_none() {
            return self.stream.read(into);
        }
        loop {
            let (_, plaintext) = self.encrypted.as_mut().expect("an encrypted socket");
            if !plaintext.incoming.is_empty() {
                let count = into.len().min(plaintext.incoming.len());
                into[..count].copy_from_slice(&plaintext.incoming[..count]);
                plaintext.incoming.drain(..count);
                return Ok(count);
            }
            if !self.receive()? {
                return Ok(0);
            }
        }
    }
}
