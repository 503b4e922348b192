//! A listener where strangers come in, plain or encrypted, and their sockets.

use quorate_security::{Channel, ClientSecurity, Speaker};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The name in the certificates of voters.
const HOST: &str = "localhost";

/// Where a listener is, and how it is spoken to.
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

/// What goes through an encrypted socket, in the clear.
#[derive(Default)]
struct Words {
    heard: Vec<u8>,
    said: Vec<u8>,
}

impl Speaker for Words {
    fn received(&mut self, bytes: &[u8]) {
        self.heard.extend_from_slice(bytes);
    }

    fn take_output(&mut self) -> Option<Vec<u8>> {
        (!self.said.is_empty()).then(|| std::mem::take(&mut self.said))
    }

    fn recycle(&mut self, _: Vec<u8>) {}
}

/// A socket behind a door.
pub struct Socket {
    pub stream: TcpStream,
    encrypted: Option<(Channel, Words)>,
}

impl Socket {
    /// Connects, and ends the handshake if there is one.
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
            encrypted: channel.map(|channel| (channel, Words::default())),
        };
        while !socket.is_open() {
            socket.flush()?;
            if !socket.is_open() && !socket.hear()? {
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
        if let Some((channel, words)) = &mut self.encrypted {
            while let Some(bytes) = channel.take_output(words) {
                self.stream.write_all(&bytes)?;
            }
        }
        Ok(())
    }

    /// Takes in what has come. Whether anything can still come.
    fn hear(&mut self) -> io::Result<bool> {
        let (channel, words) = self.encrypted.as_mut().expect("an encrypted socket");
        let mut bytes = [0; 16 << 10];
        let count = self.stream.read(&mut bytes)?;
        let taken = channel.received(&bytes[..count], words);
        taken.map_err(io::Error::other)?;
        Ok(count > 0)
    }

    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.encrypted {
            None => self.stream.write_all(bytes),
            Some((_, words)) => {
                words.said.extend_from_slice(bytes);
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
            let (_, words) = self.encrypted.as_mut().expect("an encrypted socket");
            if !words.heard.is_empty() {
                let count = into.len().min(words.heard.len());
                into[..count].copy_from_slice(&words.heard[..count]);
                words.heard.drain(..count);
                return Ok(count);
            }
            if !self.hear()? {
                return Ok(0);
            }
        }
    }
}
