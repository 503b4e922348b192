//! A `floor` member that reads, forwards, writes, flushes and responds with blocking system calls
//! on one thread.
//!
//! Because the thread blocks in its flush, the leader's own flush is always part of the majority.

use super::quorum::Quorum;
use super::{FRAME_BYTES, RESPONSE_BYTES, disk};
use crate::clients::wait_until_readable;
use crate::measure::Outcome;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// A member's listener and its connections to the followers.
pub(crate) struct Sockets {
    pub(crate) listener: TcpListener,
    pub(crate) followers: Vec<TcpStream>,
}

impl Sockets {
    /// Prints the listening address to signal readiness, then accepts the single upstream
    /// connection.
    pub(crate) fn accept(&self) -> io::Result<TcpStream> {
        println!("{}", self.listener.local_addr()?);
        let upstream = self.listener.accept()?.0;
        upstream.set_nodelay(true)?;
        Ok(upstream)
    }
}

/// Connects to the followers and binds a listener.
pub(crate) fn connect(listen: SocketAddr, followers: &[SocketAddr]) -> io::Result<Sockets> {
    let connect = |address| -> io::Result<TcpStream> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        Ok(stream)
    };
    let followers = followers.iter().map(connect).collect::<io::Result<_>>()?;
    Ok(Sockets {
        listener: TcpListener::bind(listen)?,
        followers,
    })
}

/// Serves frames until the upstream connection closes, which is returned as an I/O error.
pub(crate) fn serve(sockets: Sockets, dir: &Path) -> Outcome<()> {
    let file = disk::create_file(dir)?;
    let mut upstream = sockets.accept()?;
    let mut followers = sockets.followers;
    let mut quorum = Quorum::new(1 + followers.len());
    let mut frame = [0; FRAME_BYTES];
    loop {
        upstream.read_exact(&mut frame)?;
        for follower in &mut followers {
            follower.write_all(&frame)?;
        }
        let number = u64::from_le_bytes(frame[..8].try_into()?);
        file.write_all_at(&disk::build_block(number), disk::block_position(number))?;
        file.sync_data()?;
        quorum.on_flushed(0, number);
        while quorum.committed_frame() < number {
            read_follower_acks(&mut followers, &mut quorum)?;
        }
        upstream.write_all(&number.to_le_bytes())?;
    }
}

/// Waits for responses and takes one from each follower that has sent any.
fn read_follower_acks(followers: &mut [TcpStream], quorum: &mut Quorum) -> Outcome<()> {
    let is_readable = wait_until_readable(followers.iter(), None)?;
    for index in (0..followers.len()).filter(|index| is_readable[*index]) {
        let mut response = [0; RESPONSE_BYTES];
        followers[index].read_exact(&mut response)?;
        quorum.on_flushed(1 + index, u64::from_le_bytes(response));
    }
    Ok(())
}
